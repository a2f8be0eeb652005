//! Profiles this process itself: its CPU time with a sampling timer, and its heap with jemalloc's samples. Operators can fetch the profiles
//! at `/debug/pprof/`. If `self-profiling.push-url` is set, they are also pushed to that server, which may be this one.
//!
//! The sampling timer runs only while a profile is being taken.

mod stacks;
mod own_symbols;
mod cpu;
mod heap;
mod push;
mod routes;

use std::sync::Arc;

use flamelake_rpc::RouterBuilder;

use crate::contribution::Contribution;
use crate::process::Process;
use cpu::CpuProfiler;
use push::{ProcessLabels, Pusher};
use routes::routes;

/// Returns the routes and the push task. `instance` is the name of this process in the ring.
pub(crate) fn contribution(process: &Process, instance: String) -> anyhow::Result<Contribution> {
    let Process { settings, clock, registry, .. } = process;
    let profiler = Arc::new(CpuProfiler::new(Arc::clone(clock)));
    let operators = RouterBuilder::new().with_http_routes(routes(Arc::clone(&profiler), Arc::clone(clock)));
    let contribution = Contribution { operators, ..Contribution::default() };
    let origin = ProcessLabels { role: settings.target.to_string(), instance };
    Ok(match Pusher::new(&settings.self_profiling, origin, profiler, Arc::clone(clock), registry)? {
        Some(pusher) => contribution.with_task("self-profiling", |stop| pusher.run(stop)),
        None => contribution,
    })
}
