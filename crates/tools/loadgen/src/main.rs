//! A load generator. It pushes real profiles with shifted timestamps, runs the standard queries, and prints the figures that we publish.
//!
//! The load is the one in docs/benchmarks.md, so each figure can be compared with the one measured for Grafana Pyroscope. The tool knows
//! only the server's URL, process ids and data folder.

#![expect(clippy::disallowed_methods, reason = "it measures and waits for real processes")]
#![expect(clippy::print_stdout, clippy::print_stderr, reason = "a command-line tool")]

mod fleet;
mod push;
mod process;
mod queries;
mod report;

use std::path::PathBuf;
use std::time::Duration;

use anyhow::Context as _;
use clap::Parser;

use crate::fleet::Load;
use crate::process::ServerProcess;
use crate::report::Report;

/// Pushes the standard load to a server and runs the standard queries.
#[derive(Debug, Parser)]
struct Args {
    /// Base URL of the server.
    #[arg(long, default_value = "http://127.0.0.1:4040")]
    url: String,
    /// Process id of the server; repeat the flag for several. CPU and memory are read from /proc and summed. Without this flag, they are
    /// not reported.
    #[arg(long)]
    pid: Vec<u32>,
    /// Data folder of the server. Its size is reported as bytes at rest.
    #[arg(long)]
    data: Option<PathBuf>,
    /// Multiplier for the load: 1 = 2,800 profiles, 4 = 11,200.
    #[arg(long, default_value_t = 1)]
    scale: usize,
    /// Number of services that send profiles, an even number. Each has its own pods.
    #[arg(long, default_value_t = 2)]
    services: usize,
    /// Spread the profiles evenly over the last hours [default: each pod sends one every 15 s]
    #[arg(long)]
    hours: Option<u32>,
    /// Age of the last profile in hours, such as 0.25.
    #[arg(long, default_value_t = 0.0)]
    age: f64,
    /// Number of connections that push at the same time.
    #[arg(long, default_value_t = 64)]
    connections: usize,
    /// `X-Scope-OrgID` of every request.
    #[arg(long, default_value = "load")]
    tenant: String,
    /// Seconds to wait between the last push and the queries.
    #[arg(long, default_value_t = 0)]
    settle: u64,
    /// Write all heads to blocks (POST /ingester/flush) before the queries.
    #[arg(long)]
    flush: bool,
    /// Do not push, and query the data of an earlier run. Give the `now` that this run printed, in nanoseconds.
    #[arg(long)]
    now: Option<i64>,
    /// Only push, and run no queries.
    #[arg(long)]
    push_only: bool,
    /// Number of runs of each query. The median is reported.
    #[arg(long, default_value_t = 7)]
    runs: usize,
    /// Also write all figures to this file as JSON.
    #[arg(long)]
    json: Option<PathBuf>,
}

impl Args {
    fn load(&self) -> Load {
        Load { scale: self.scale, services: self.services, hours: self.hours }
    }
}

#[tokio::main]
async fn main() -> anyhow::Result<()> {
    let args = Args::parse();
    let server = ServerProcess::new(args.pid.clone());
    let mut report = Report::new(args.scale);
    let now_ns = match args.now {
        Some(now_ns) => now_ns,
        None => push(&args, server.as_ref(), &mut report).await?,
    };
    if args.flush {
        push::post(&args.url, "/ingester/flush").await.context("flush")?;
    }
    tokio::time::sleep(Duration::from_secs(args.settle)).await;
    if let Some(folder) = &args.data {
        report.figure("bytes at rest", process::folder_bytes(folder)? as f64 / 1e6, "MB");
    }
    if args.push_only {
        print!("{}", report.table());
        return Ok(());
    }
    queries::run_all(&args.url, &args.tenant, &args.load(), args.runs, now_ns, server.as_ref(), &mut report).await?;
    if let Some(memory) = server.as_ref().and_then(|s| s.resident_bytes().ok()) {
        report.figure("resident memory after the questions", memory as f64 / 1e6, "MB");
    }
    print!("{}", report.table());
    if let Some(file) = &args.json {
        std::fs::write(file, report.json()).with_context(|| format!("write {}", file.display()))?;
    }
    Ok(())
}

/// Pushes the fleet's profiles. Returns the `now` that their timestamps lead up to.
async fn push(args: &Args, server: Option<&ServerProcess>, report: &mut Report) -> anyhow::Result<i64> {
    let now_ns = fleet::now_ns() - (args.age * fleet::HOUR_NS as f64) as i64;
    let requests = fleet::requests(&args.load(), now_ns)?;
    eprintln!("{} profiles, {:.1} MB; now {now_ns}", requests.len(), requests.bytes() as f64 / 1e6);
    if let Some(server) = server {
        report.figure("resident memory: idle", server.resident_bytes()? as f64 / 1e6, "MB");
    }
    let outcome = push::push_all(&args.url, &args.tenant, args.connections, requests, server).await?;
    outcome.report(report);
    Ok(now_ns)
}
