//! Measures the server's resource use from the outside, through /proc and the size of its data folder.

use std::collections::HashMap;
use std::ffi::OsString;
use std::path::Path;

use anyhow::Context as _;

/// Clock ticks per second in `/proc/<pid>/stat`. This is `USER_HZ`, which is 100 on every Linux that Rust supports.
const TICKS_PER_SECOND: f64 = 100.0;

/// The operating system processes that make up one server. Their CPU time and memory are added up.
#[derive(Clone, Debug)]
pub(crate) struct ServerProcess {
    pids: Vec<u32>,
}

impl ServerProcess {
    /// Creates a handle for measuring the processes with these ids. Returns `None` if the list is empty.
    pub(crate) fn new(pids: Vec<u32>) -> Option<Self> {
        (!pids.is_empty()).then_some(Self { pids })
    }

    /// Returns the CPU time that the processes have used so far.
    pub(crate) fn read_cpu_time(&self) -> anyhow::Result<CpuReading> {
        let mut reading = CpuReading::default();
        for pid in &self.pids {
            reading.processes.push(cpu_seconds(*pid)?);
            reading.threads_ns.extend(threads_ns(*pid));
        }
        Ok(reading)
    }

    /// Returns the current resident memory of all processes, in bytes.
    pub(crate) fn resident_bytes(&self) -> anyhow::Result<u64> {
        self.pids.iter().map(|pid| status_bytes(*pid, "VmRSS:")).sum()
    }

    /// The highest resident memory since the processes started.
    pub(crate) fn peak_bytes(&self) -> anyhow::Result<u64> {
        self.pids.iter().map(|pid| status_bytes(*pid, "VmHWM:")).sum()
    }
}

/// The user and system CPU time of a server at one moment, from two sources. The per-process counter is complete, but its resolution of 10
/// ms is too coarse for many queries. The per-thread counters have nanosecond resolution, but are lost when a thread exits.
#[derive(Debug, Default)]
pub(crate) struct CpuReading {
    processes: Vec<f64>,
    threads_ns: HashMap<OsString, u64>,
}

impl CpuReading {
    /// Returns the CPU seconds that the server has used since the measurement `earlier`. It uses the precise per-thread counters if
    /// possible. If the per-process counters show more time, for example because a thread has exited, it uses those instead.
    pub(crate) fn seconds_since(&self, earlier: &Self) -> f64 {
        let used_ns = |(id, now): (&OsString, &u64)| now.saturating_sub(earlier.threads_ns.get(id).map_or(0, |ns| *ns));
        let by_threads = self.threads_ns.iter().map(used_ns).sum::<u64>() as f64 / 1e9;
        let by_ticks = self.processes.iter().sum::<f64>() - earlier.processes.iter().sum::<f64>();
        // The largest rounding error of `by_ticks`, in seconds: two clock ticks per process, because the kernel rounds user time and system
        // time separately.
        let rounding = 2.0 * self.processes.len() as f64 / TICKS_PER_SECOND;
        if self.threads_ns.is_empty() || by_ticks - rounding > by_threads { by_ticks } else { by_threads }
    }
}

/// Returns the CPU time of each thread in nanoseconds, by thread id. The list is empty if the kernel does not provide `schedstat`.
fn threads_ns(pid: u32) -> impl Iterator<Item = (OsString, u64)> {
    std::fs::read_dir(format!("/proc/{pid}/task")).into_iter().flatten().flatten().filter_map(|thread| {
        let statistics = std::fs::read_to_string(thread.path().join("schedstat")).ok()?;
        Some((thread.file_name(), statistics.split_whitespace().next()?.parse().ok()?))
    })
}

fn cpu_seconds(pid: u32) -> anyhow::Result<f64> {
    let stat = read(pid, "stat")?;
    // Count fields from after the name in parentheses, because it can contain spaces. `utime` is field 14 and `stime` is field 15.
    let (_, fields) = stat
        .rsplit_once(')')
        .context("cannot measure CPU time: /proc/<pid>/stat has no process name in parentheses")?;
    let ticks = fields.split_whitespace().skip(11).take(2).map(str::parse::<u64>).sum::<Result<u64, _>>()?;
    Ok(ticks as f64 / TICKS_PER_SECOND)
}

fn status_bytes(pid: u32, key: &str) -> anyhow::Result<u64> {
    let status = read(pid, "status")?;
    let line = status
        .lines()
        .find_map(|line| line.strip_prefix(key))
        .with_context(|| format!("cannot measure the memory of the server process {pid}, because it has exited"))?;
    let kib: u64 = line
        .split_whitespace()
        .next()
        .context("cannot measure memory use: a line in /proc/<pid>/status has no value")?
        .parse()?;
    Ok(kib * 1024)
}

fn read(pid: u32, file: &str) -> anyhow::Result<String> {
    let path = format!("/proc/{pid}/{file}");
    std::fs::read_to_string(&path).with_context(|| format!("cannot read {path}"))
}

/// The disk space used by all files below a folder. The unwritten part of a sparse, preallocated log does not count.
pub(crate) fn folder_bytes(folder: &Path) -> anyhow::Result<u64> {
    use std::os::unix::fs::MetadataExt as _;
    let mut bytes = 0;
    let mut folders = vec![folder.to_owned()];
    while let Some(folder) = folders.pop() {
        for entry in
            std::fs::read_dir(&folder).with_context(|| format!("cannot list the folder {}", folder.display()))?
        {
            let entry = entry?;
            // The server may delete files during the scan.
            let Ok(metadata) = entry.metadata() else { continue };
            if metadata.is_dir() {
                folders.push(entry.path());
            } else {
                bytes += metadata.len().min(metadata.blocks() * 512);
            }
        }
    }
    Ok(bytes)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn reading(seconds: f64, threads_ms: &[(&str, u64)]) -> CpuReading {
        let threads_ns = threads_ms.iter().map(|(id, ms)| (OsString::from(id), ms * 1_000_000)).collect();
        CpuReading { processes: vec![seconds], threads_ns }
    }

    #[test]
    fn time_is_finer_than_a_tick_and_includes_threads_that_ended() {
        let before = reading(1.0, &[("1", 400), ("2", 600)]);
        assert_eq!(reading(1.01, &[("1", 402), ("3", 1)]).seconds_since(&before), 0.003);
        assert_eq!(reading(3.0, &[("1", 500)]).seconds_since(&before), 2.0);
    }
}
