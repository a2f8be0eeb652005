//! The shop in Rust. scripts/real/agents/README.md describes its endpoints and faults.

use std::env::var;
use std::hint::black_box;
use std::io::{BufRead, BufReader, Write};
use std::net::{TcpListener, TcpStream};
use std::sync::Mutex;
use std::time::Duration;

use pyroscope::backend::{BackendConfig, PprofConfig, pprof_backend};
use pyroscope::pyroscope::PyroscopeAgentBuilder;

static STOCK: Mutex<()> = Mutex::new(());
static ORDERS: Mutex<Vec<Vec<u8>>> = Mutex::new(Vec::new());
/// The SDK has no extension for tracing, so its profiles never have the id with which the shop answers.
const TRACE: &str = "4bf92f3577b34da6a3ce929d0e0e4736";

#[inline(never)]
fn match_items() {
    black_box((0..2_000_000).fold(0.0, |sum, item| sum + (f64::from(item) + sum).sqrt()));
}

#[inline(never)]
fn rank_items(is_faulty: bool) {
    let count = if is_faulty { 3_500_000 } else { 500_000 };
    black_box((0..count).fold(0.0, |sum, item| sum + (f64::from(item) + sum).sqrt())); // fault: slower
}

fn reserve_stock(is_faulty: bool) {
    let _stock = STOCK.lock(); // fault: wait
    std::thread::sleep(Duration::from_millis(if is_faulty { 200 } else { 1 }));
}

fn remember_order(is_faulty: bool) {
    let mut orders = ORDERS.lock().expect("no thread panics");
    orders.retain(|_| is_faulty);
    orders.push(vec![1; 1 << 18]); // fault: leak
}

#[inline(never)]
fn price_coupons() {
    black_box((0..120_000_000).fold(0.0, |sum, item| sum + (f64::from(item) + sum).sqrt())); // fault: request
}

fn serve(mut connection: TcpStream, is_faulty: bool) -> std::io::Result<()> {
    let lines = BufReader::new(&connection).lines().map_while(Result::ok);
    let head: String = lines.take_while(|line| !line.is_empty()).collect();
    match head.split(' ').nth(1) {
        Some("/search") => {
            match_items();
            rank_items(is_faulty);
        }
        Some("/reserve") => reserve_stock(is_faulty),
        Some("/order") => remember_order(is_faulty),
        _ => price_coupons(),
    }
    write!(connection, "HTTP/1.0 200 OK\r\n\r\n{TRACE}")
}

fn main() -> Result<(), Box<dyn std::error::Error>> {
    let (pod, version) = (var("POD")?, var("VERSION")?);
    let backend = pprof_backend(PprofConfig::default(), BackendConfig::default());
    let _agent = PyroscopeAgentBuilder::new(var("SERVER")?, var("SERVICE")?, 100, "pyroscope-rs", "2.1.5", backend)
        .tags(vec![("pod", &pod), ("version", &version)])
        .build()?
        .start()?;
    let is_faulty = version == "1.1";
    for connection in TcpListener::bind(format!("127.0.0.1:{}", var("PORT")?))?.incoming().flatten() {
        std::thread::spawn(move || serve(connection, is_faulty));
    }
    Ok(())
}
