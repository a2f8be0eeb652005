//! A service with idle threads, a steady load and 64 MiB in use, under a recipe of docs/agents.md: `service THREADS URL [cpu|heap]`.

use std::hint::black_box;
use std::thread;
use std::time::Duration;

use pyroscope::backend::jemalloc::jemalloc_backend;
use pyroscope::backend::{BackendConfig, PprofConfig, pprof_backend};
use pyroscope::pyroscope::PyroscopeAgentBuilder;

#[global_allocator]
static ALLOCATOR: tikv_jemallocator::Jemalloc = tikv_jemallocator::Jemalloc;

fn main() -> Result<(), Box<dyn std::error::Error>> {
    let arguments: Vec<String> = std::env::args().skip(1).collect();
    let [threads, url, recipe @ ..] = &arguments[..] else {
        return Err("usage: service THREADS URL [cpu|heap]".into());
    };
    let backend = recipe.first().map(|recipe| match recipe.as_str() {
        "heap" => jemalloc_backend(),
        _ => pprof_backend(PprofConfig::default(), BackendConfig::default()),
    });
    let start =
        |backend| PyroscopeAgentBuilder::new(url, "shop", 100, "pyroscope-rs", "2.1.5", backend).build()?.start();
    let _agent = backend.map(start).transpose()?;
    for _ in 0..threads.parse()? {
        thread::spawn(|| thread::sleep(Duration::MAX));
    }
    let carts = remember_carts();
    loop {
        black_box((checkout(), &carts));
        thread::sleep(Duration::from_millis(100));
    }
}

#[inline(never)]
fn remember_carts() -> Vec<Vec<u8>> {
    (0..16).map(|_| vec![1; 4 << 20]).collect()
}

#[inline(never)]
fn checkout() -> usize {
    let mut items: Vec<String> = (0..20_000).map(|item| format!("item-{}", item * 7919 % 20_000)).collect();
    items.sort();
    items.concat().len()
}
