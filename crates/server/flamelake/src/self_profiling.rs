//! Profiles of this process itself: of its CPU by a sampling timer, of its heap by jemalloc's own samples. An operator fetches them at
//! `/debug/pprof/`, and they are pushed to a server, be it this one, where `self-profiling.push-url` names one.
//!
//! Nothing is sampled while nobody asks.

mod stacks;
mod own_symbols;
mod cpu;
mod heap;
mod push;
mod routes;

use std::sync::Arc;

use flamelake_rpc::App;

use crate::contribution::Contribution;
use crate::process::Process;
use cpu::CpuProfiler;
use push::{Origin, Pusher};
use routes::routes;

/// `instance` is the name of this process in the ring.
pub(crate) fn contribution(process: &Process, instance: String) -> anyhow::Result<Contribution> {
    let Process { settings, clock, registry, .. } = process;
    let profiler = Arc::new(CpuProfiler::new(Arc::clone(clock)));
    let operators = App::new().plain(routes(Arc::clone(&profiler), Arc::clone(clock)));
    let contribution = Contribution { operators, ..Contribution::default() };
    let origin = Origin { role: settings.target.to_string(), instance };
    Ok(match Pusher::new(&settings.self_profiling, origin, profiler, Arc::clone(clock), registry)? {
        Some(pusher) => contribution.task("self-profiling", |stop| pusher.run(stop)),
        None => contribution,
    })
}
