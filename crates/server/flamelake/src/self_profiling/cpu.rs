//! The CPU profiler. A kernel timer interrupts the running thread, and the handler records its stack.
//!
//! A process has only one such timer, so profiles are taken one at a time. Continuous profiling yields to a request from an operator. A
//! second request waits for the first, and further ones are rejected.

use std::sync::Arc;
use std::time::Duration;

use flamelake_model::StatusError;
use flamelake_runtime::clock::SharedClock;
use flamelake_runtime::spawn_blocking;
use tokio::sync::{Mutex, Notify, Semaphore};

use super::own_symbols::OwnSymbols;
use super::stacks::{Line, ProfileTiming, Stacks};

/// The rate is not 100, so that samples do not synchronise with work that runs every 10 ms.
const SAMPLES_PER_SECOND: i32 = 99;
const PERIOD_NANOS: i64 = 1_000_000_000 / SAMPLES_PER_SECOND as i64;
/// Maximum number of concurrent requests: one that is being served, and one that waits.
const REQUESTS_MAX: usize = 2;
/// A CPU sample is dropped if the thread was running in one of these libraries, because their code may hold locks that unwinding needs.
const NOT_UNWOUND: [&str; 4] = ["libc.so", "libgcc", "pthread", "vdso"];

/// Records CPU profiles of this process. It records one at a time, because a process has only one profiling timer.
#[derive(Debug)]
pub(crate) struct CpuProfiler {
    clock: SharedClock,
    recording: Mutex<()>,
    requests: Semaphore,
    /// Notifies continuous profiling that a request is waiting.
    request_waiting: Notify,
    symbols: Arc<OwnSymbols>,
}

impl CpuProfiler {
    pub(crate) fn new(clock: SharedClock) -> Self {
        let recording = Mutex::new(());
        let requests = Semaphore::new(REQUESTS_MAX);
        let request_waiting = Notify::new();
        Self { clock, recording, requests, request_waiting, symbols: Arc::default() }
    }

    /// Takes a CPU profile for a request, and returns it as gzipped pprof. If continuous self-profiling is recording, that recording ends
    /// early.
    pub(crate) async fn profile(&self, time: Duration) -> Result<Vec<u8>, StatusError> {
        let Ok(_request) = self.requests.try_acquire() else {
            let message = "too many CPU profiles of this process are being recorded: try again later";
            return Err(StatusError::resource_exhausted(message));
        };
        self.request_waiting.notify_one();
        let _guard = self.recording.lock().await;
        Ok(self.sample(self.clock.sleep(time)).await?.bytes)
    }

    /// Records one CPU profile for continuous self-profiling. The recording lasts for `time`, or until an operator requests a CPU profile.
    /// Returns `None` if there were no samples.
    pub(super) async fn slice(&self, time: Duration) -> Result<Option<Vec<u8>>, StatusError> {
        let _guard = self.recording.lock().await;
        let until = async {
            tokio::select! {
                () = self.clock.sleep(time) => {}
                () = self.request_waiting.notified() => {}
            }
        };
        let profile = self.sample(until).await?;
        Ok((!profile.is_empty).then_some(profile.bytes))
    }

    /// Samples until the future `until` completes. Dropping the returned future stops the timer.
    async fn sample(&self, until: impl Future<Output = ()>) -> Result<CpuProfile, StatusError> {
        let failed = |what: &str, error: String| {
            StatusError::internal(format!("cannot {what} a CPU profile of this process: {error}"))
        };
        let time_nanos = self.clock.unix_nanos();
        let began = self.clock.monotonic();
        let start =
            || pprof::ProfilerGuardBuilder::default().frequency(SAMPLES_PER_SECOND).blocklist(&NOT_UNWOUND).build();
        let guard = spawn_blocking(start).await.map_err(|error| failed("begin", error.to_string()))?;
        let guard = guard.map_err(|error| failed("begin", error.to_string()))?;
        until.await;
        let duration_nanos = self.clock.monotonic().saturating_sub(began).as_nanos() as i64;
        let timing = ProfileTiming { time_nanos, duration_nanos, period: PERIOD_NANOS };
        let symbols = Arc::clone(&self.symbols);
        let finish = move || {
            let report = guard.report().build().map_err(|error| error.to_string())?;
            drop(guard);
            encode_report(&report, &symbols, timing).map_err(|error| error.to_string())
        };
        let finished = spawn_blocking(finish).await.map_err(|error| failed("write", error.to_string()))?;
        finished.map_err(|error| failed("write", error))
    }
}

/// Gzipped pprof, which is valid even if it has no samples.
struct CpuProfile {
    bytes: Vec<u8>,
    is_empty: bool,
}

fn encode_report(report: &pprof::Report, symbols: &OwnSymbols, timing: ProfileTiming) -> std::io::Result<CpuProfile> {
    let locations = || report.data.keys().flat_map(|frames| &frames.frames);
    let names = symbols.names(locations().filter_map(|location| address(location)));
    let mut stacks = Stacks::new(&[("samples", "count"), ("cpu", "nanoseconds")], ("cpu", "nanoseconds"));
    for (frames, count) in &report.data {
        let stack = frames.frames.iter().map(|location| {
            let mut lines: Vec<Line> = location.iter().map(line).collect();
            // A code location has one entry for each inlined function. The last entry is the function into which the others were inlined,
            // and only its full name is in the symbol table.
            if let (Some(last), Some(name)) = (lines.last_mut(), address(location).and_then(|at| names.get(&at))) {
                last.function = name.to_string();
            }
            lines
        });
        let count = *count as i64;
        stacks.add(stack, vec![count, count.saturating_mul(PERIOD_NANOS)]);
    }
    let is_empty = stacks.is_empty();
    Ok(CpuProfile { bytes: stacks.finish(timing)?, is_empty })
}

/// The code address of a location, which is the same for all of its symbols.
fn address(location: &[pprof::Symbol]) -> Option<usize> {
    location.last()?.addr.map(|address| address as usize)
}

fn line(symbol: &pprof::Symbol) -> Line {
    let file = symbol.filename.as_ref().map(|file| file.to_string_lossy().into_owned()).unwrap_or_default();
    Line { function: symbol.name(), file, line: i64::from(symbol.lineno.unwrap_or(0)) }
}
