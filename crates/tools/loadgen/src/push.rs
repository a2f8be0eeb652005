//! Pushes requests to one server over many connections, and measures its resource use.

use std::convert::Infallible;
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::{Duration, Instant};

use anyhow::{Context as _, ensure};

use crate::fleet::Request;
use crate::process::{CpuReading, ServerProcess};
use crate::report::percentile;
use crate::server::{Connection, PROTOBUF, Server};

const PUSH: &str = "/push.v1.PusherService/Push";
const SAMPLE_EVERY: Duration = Duration::from_millis(50);

/// The connections that push to one server, and the measurements of these pushes.
#[derive(Debug)]
pub(crate) struct PushRun {
    connections: Vec<Connection>,
    process: Option<ServerProcess>,
    cpu_before: Option<CpuReading>,
    elapsed: Duration,
    resident_peak: u64,
    outcome: Outcome,
}

/// The latencies and errors of a set of pushes.
#[derive(Debug, Default)]
struct Outcome {
    latencies_ms: Vec<f64>,
    refused: Vec<String>,
    /// The total CPU time that the samples of the acknowledged profiles report, in nanoseconds.
    cpu_ns: i64,
}

impl PushRun {
    /// Creates the clients for a server, and records the server's CPU time as the baseline.
    pub(crate) fn new(server: &Server, connections: usize) -> anyhow::Result<Self> {
        // Create the clients before the clock starts. Each one loads the system's certificates, which would delay the first responses and
        // make the server look slow.
        Ok(Self {
            connections: (0..connections.max(1)).map(|_| server.connect()).collect::<anyhow::Result<_>>()?,
            process: server.process.clone(),
            cpu_before: server.read_cpu_time()?,
            elapsed: Duration::ZERO,
            resident_peak: 0,
            outcome: Outcome::default(),
        })
    }

    /// Sends every request once. Rejected requests are counted and not retried.
    pub(crate) async fn send(&mut self, requests: Arc<[Request]>) -> anyhow::Result<()> {
        let begun = Instant::now();
        let next = Arc::new(AtomicUsize::new(0));
        let workers = self.connections.iter().cloned();
        let workers =
            workers.map(|connection| tokio::spawn(work(connection, Arc::clone(&requests), Arc::clone(&next))));
        let outcomes = tokio::select! {
            outcomes = futures::future::try_join_all(workers) => outcomes.context("internal error: a task of the load generator panicked while it was sending pushes")?,
            never = watch_memory(self.process.as_ref(), &mut self.resident_peak) => match never {},
        };
        self.elapsed += begun.elapsed();
        for outcome in outcomes {
            self.outcome.latencies_ms.extend(outcome.latencies_ms);
            self.outcome.refused.extend(outcome.refused);
            self.outcome.cpu_ns += outcome.cpu_ns;
        }
        ensure!(
            self.accepted() > 0,
            "the server rejected every push; the first error was: {}",
            self.outcome.refused.first().map_or("", String::as_str)
        );
        Ok(())
    }

    /// The number of acknowledged profiles.
    pub(crate) fn accepted(&self) -> usize {
        self.outcome.latencies_ms.len()
    }

    /// Returns the total CPU time in the acknowledged profiles. A flame graph of all services must show the same total.
    pub(crate) fn cpu_ns(&self) -> i64 {
        self.outcome.cpu_ns
    }

    /// Adds the measurements of these pushes to the report of `server`.
    pub(crate) fn report(&self, server: &mut Server) -> anyhow::Result<()> {
        self.report_efficiency("profiles per CPU second", server)?;
        let figures = &mut server.figures;
        let Outcome { latencies_ms, refused, .. } = &self.outcome;
        figures.add("profiles per second", self.accepted() as f64 / self.elapsed.as_secs_f64(), "1/s");
        figures.add("acknowledgement p50", percentile(latencies_ms, 0.50), "ms");
        figures.add("acknowledgement p99", percentile(latencies_ms, 0.99), "ms");
        if self.process.is_some() {
            figures.add("resident memory: peak while pushing", self.resident_peak as f64 / 1e6, "MB");
        }
        figures.add("pushes refused", refused.len() as f64, "");
        if let Some(first) = refused.first() {
            eprintln!(
                "{} of {} pushes were refused; the first error was: {first}",
                refused.len(),
                refused.len() + self.accepted()
            );
        }
        Ok(())
    }

    /// Reports the number of accepted profiles per second of CPU time that the server has used since the first push.
    pub(crate) fn report_efficiency(&self, name: &str, server: &mut Server) -> anyhow::Result<()> {
        let seconds =
            server.read_cpu_time()?.zip(self.cpu_before.as_ref()).map(|(now, before)| now.seconds_since(before));
        if let Some(seconds) = seconds.filter(|seconds| *seconds > 0.0) {
            server.figures.add(name, self.accepted() as f64 / seconds, "1/s");
        }
        Ok(())
    }
}

/// Sends requests from the shared list over one connection, until all have been taken.
async fn work(connection: Connection, requests: Arc<[Request]>, next: Arc<AtomicUsize>) -> Outcome {
    let mut outcome = Outcome::default();
    while let Some(request) = requests.get(next.fetch_add(1, Ordering::Relaxed)) {
        let begun = Instant::now();
        match connection.post(PUSH, PROTOBUF, request.body.clone()).await {
            Ok(_) => {
                outcome.latencies_ms.push(begun.elapsed().as_secs_f64() * 1e3);
                outcome.cpu_ns += request.cpu_ns;
            }
            Err(error) => outcome.refused.push(format!("{error:#}")),
        }
    }
    outcome
}

async fn watch_memory(process: Option<&ServerProcess>, peak: &mut u64) -> Infallible {
    loop {
        *peak = (*peak).max(process.and_then(|process| process.resident_bytes().ok()).unwrap_or(0));
        tokio::time::sleep(SAMPLE_EVERY).await;
    }
}
