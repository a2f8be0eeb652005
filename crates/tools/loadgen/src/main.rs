//! A load generator. It pushes distinct generated profiles, runs the standard queries, and prints the benchmark results that we publish.
//!
//! The load is described in docs/benchmarks.md. The tool needs only a server's URL, process ids and data folder, so it can measure any
//! server that implements the API.

#![expect(clippy::disallowed_methods, reason = "it measures and waits for real processes")]
#![expect(clippy::print_stdout, clippy::print_stderr, reason = "a command-line tool")]

mod args;
mod recording;
mod population;
mod program;
mod fleet;
mod server;
mod process;
mod push;
mod queries;
mod timing;
mod report;

use std::sync::Arc;
use std::time::Duration;

use anyhow::Context as _;
use clap::Parser as _;
use futures::future::try_join_all;
use prost::bytes::Bytes;

use crate::args::Args;
use crate::fleet::{HOUR_NS, Request, STANDARD_PROFILES};
use crate::process::ServerProcess;
use crate::push::PushRun;
use crate::queries::{ALL_SERVICES_QUERY, Query};
use crate::report::Report;
use crate::server::{PROTOBUF, Server};

#[tokio::main]
async fn main() -> anyhow::Result<()> {
    let args = Args::parse();
    let queries = queries::select_by_name(&args.query)?;
    let mut servers = args.servers();
    let now_ns = args.now.unwrap_or_else(|| fleet::now_ns() - (args.age * HOUR_NS as f64) as i64);
    let pushes = if args.now.is_none() { push(&args, now_ns, &mut servers).await? } else { Vec::new() };
    store(&args, &pushes, &mut servers).await?;
    if !args.push_only {
        query(&args, &queries, now_ns, &pushes, &mut servers).await?;
    }
    let mut figures = servers.into_iter().map(|server| server.figures);
    let ours = figures.next().unwrap_or_default();
    let reference = figures.next().unwrap_or_default();
    let report = Report::new(args.scale.get(), now_ns, ours, reference);
    print!("{}", report.table());
    if let Some(file) = &args.json {
        std::fs::write(file, report.json())
            .with_context(|| format!("cannot write the report to {}", file.display()))?;
    }
    Ok(())
}

/// Pushes the load to all servers at the same time. Generating and pushing alternate, so that they do not compete for the cores and a large
/// load fits into memory.
async fn push(args: &Args, now_ns: i64, servers: &mut [Server]) -> anyhow::Result<Vec<PushRun>> {
    let fleet = args.fleet()?;
    let slots = args.load().schedule(now_ns);
    let mut pushes = Vec::<PushRun>::new();
    let mut bytes = 0_usize;
    for batch in slots.chunks(STANDARD_PROFILES) {
        let requests: Arc<[Request]> = fleet.generate_requests(batch).into();
        bytes += requests.iter().map(|request| request.body.len()).sum::<usize>();
        if pushes.is_empty() {
            eprintln!("{} profiles; now {now_ns}", slots.len());
            for server in servers.iter_mut() {
                server.report_memory("resident memory: idle", ServerProcess::resident_bytes)?;
                pushes.push(PushRun::new(server, args.connections)?);
            }
        }
        for _ in 0..args.repeat.get() {
            try_join_all(pushes.iter_mut().map(|pushes| pushes.send(Arc::clone(&requests)))).await?;
        }
    }
    for (pushes, server) in pushes.iter().zip(servers) {
        pushes.report(server)?;
        server.figures.add("bytes sent per profile", bytes as f64 / slots.len() as f64, "");
    }
    Ok(pushes)
}

/// Applies `--flush` and `--settle`, and then reports the CPU time, memory and disk space that storing the profiles took.
async fn store(args: &Args, pushes: &[PushRun], servers: &mut [Server]) -> anyhow::Result<()> {
    if args.flush {
        let flushes = servers.iter().map(|server| async move {
            server
                .connect()?
                .post("/ingester/flush", PROTOBUF, Bytes::new())
                .await
                .context("cannot make the server write its profiles to blocks: POST /ingester/flush failed")
        });
        try_join_all(flushes).await?;
    }
    tokio::time::sleep(Duration::from_secs(args.settle)).await;
    for (at, server) in servers.iter_mut().enumerate() {
        let pushes = pushes.get(at);
        if let Some(pushes) = pushes.filter(|_| args.flush || args.settle > 0) {
            pushes.report_efficiency("profiles per CPU second, until stored", server)?;
            server.report_memory("resident memory: peak until stored", ServerProcess::peak_bytes)?;
        }
        server.report_bytes_at_rest(pushes.map_or(args.load().profiles, PushRun::accepted))?;
    }
    Ok(())
}

/// Runs the benchmark queries. If this run also pushed the profiles, it checks each server for lost data. It reports the total of the flame
/// graph of all services as a percentage of the CPU time in the acknowledged profiles.
async fn query(
    args: &Args,
    queries: &[Query],
    now_ns: i64,
    pushes: &[PushRun],
    servers: &mut [Server],
) -> anyhow::Result<()> {
    let (start, end) = args.load().range_ms(now_ns);
    let start = args.last.map_or(start, |hours| end - (hours * HOUR_NS as f64 / 1e6) as i64);
    for query in queries {
        let summaries = timing::measure_query(query, (start, end), args.runs, servers).await?;
        if query.name == ALL_SERVICES_QUERY && args.last.is_none() {
            for ((server, pushes), summary) in servers.iter_mut().zip(pushes).zip(summaries) {
                let share = summary.total.unwrap_or(0) as f64 / pushes.cpu_ns().max(1) as f64;
                server.figures.add("acknowledged CPU time in that flame graph", 100.0 * share, "%");
            }
        }
    }
    for server in servers {
        server.report_memory("resident memory after the queries", ServerProcess::resident_bytes)?;
        server.report_memory("resident memory: peak with queries", ServerProcess::peak_bytes)?;
    }
    Ok(())
}
