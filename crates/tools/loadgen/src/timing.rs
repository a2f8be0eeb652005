//! Times a query on all servers in turn, so that changes in the machine's speed affect all servers equally.
//!
//! The time range moves with every run, as it does when a user refreshes a view of the last 15 minutes. A server therefore cannot return
//! its previous response from a cache.

use std::time::Instant;

use anyhow::Context as _;

use crate::fleet::INTERVAL_NS;
use crate::process::CpuReading;
use crate::queries::{Query, ResponseSummary, TimeRangeMs};
use crate::report::{Measurement, percentile};
use crate::server::{Connection, Server};

/// Runs a query once over `range`, and then `runs` more times with the range shifted forward. Adds the timings to the report of each
/// server, and returns a summary of each server's first answer.
pub(crate) async fn measure_query(
    query: &Query,
    range: TimeRangeMs,
    runs: usize,
    servers: &mut [Server],
) -> anyhow::Result<Vec<ResponseSummary>> {
    let mut timings = servers.iter().map(Timing::new).collect::<anyhow::Result<Vec<_>>>()?;
    for run in 0..=runs.max(1) {
        for (timing, server) in timings.iter_mut().zip(servers.iter()) {
            timing.run(query, moved(range, run), server).await.with_context(|| query.name)?;
        }
    }
    timings.into_iter().zip(servers).map(|(timing, server)| timing.report(query, server)).collect()
}

/// Shifts a query's time range forward by 15 s per run, which is the interval between a pod's profiles. The shift wraps around at half of
/// the range's length, so that the range still covers data.
fn moved((start, end): TimeRangeMs, run: usize) -> TimeRangeMs {
    let shift = run as i64 * (INTERVAL_NS / 1_000_000) % ((end - start) / 2).max(1);
    (start + shift, end + shift)
}

/// The runs of one query on one server.
struct Timing {
    connection: Connection,
    times_ms: Vec<f64>,
    /// The server's accumulated CPU time before each run of the query. The difference between two entries is the cost of one run, including
    /// any work that the server does after its response.
    readings: Vec<CpuReading>,
    first_answer: Option<prost::bytes::Bytes>,
}

impl Timing {
    fn new(server: &Server) -> anyhow::Result<Self> {
        Ok(Self { connection: server.connect()?, times_ms: Vec::new(), readings: Vec::new(), first_answer: None })
    }

    async fn run(&mut self, query: &Query, range: TimeRangeMs, server: &Server) -> anyhow::Result<()> {
        let request = (query.request)(range);
        self.readings.extend(server.read_cpu_time()?);
        let begun = Instant::now();
        let answer = self.connection.post(&query.path, query.content_type, request).await?;
        self.times_ms.push(begun.elapsed().as_secs_f64() * 1e3);
        self.first_answer.get_or_insert(answer);
        Ok(())
    }

    fn report(mut self, query: &Query, server: &mut Server) -> anyhow::Result<ResponseSummary> {
        self.readings.extend(server.read_cpu_time()?);
        let cpu_ms: Vec<f64> = self.readings.windows(2).map(|pair| pair[1].seconds_since(&pair[0]) * 1e3).collect();
        let answer = self.first_answer.unwrap_or_default();
        let answer_bytes = Some(answer.len());
        let summary = (query.summarise)(answer)
            .with_context(|| format!("cannot decode the response to the query '{}'", query.name))?;
        server.figures.push(Measurement {
            cpu_ms: cpu_ms.get(1..).map(|later| percentile(later, 0.5)),
            first_ms: self.times_ms.first().copied(),
            first_cpu_ms: cpu_ms.first().copied(),
            answer: Some(summary.text.clone()),
            answer_bytes,
            ..Measurement::new(query.name, percentile(&self.times_ms[1..], 0.5), "ms")
        });
        Ok(summary)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_range_moves_and_keeps_half_of_the_data() {
        let ranges: Vec<_> = (0..4).map(|run| moved((0, 80_000), run)).collect();
        assert_eq!(ranges, [(0, 80_000), (15_000, 95_000), (30_000, 110_000), (5_000, 85_000)]);
    }
}
