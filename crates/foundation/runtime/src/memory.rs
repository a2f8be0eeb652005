//! Finds out how much memory this process may use, and whether it is close to that limit.
//!
//! The limits of single components rest on estimates, so their sum can be wrong. The kernel kills a process for its actual usage, so that
//! is checked as well.

use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};

/// The process is measured again after this many bytes have been requested.
const MEASURE_EVERY_BYTES: u64 = 1 << 20;

static LIMIT: AtomicU64 = AtomicU64::new(u64::MAX);

/// Sets `memory.limit`. Call it once, at startup.
pub fn set_limit(bytes: u64) {
    LIMIT.store(bytes, Ordering::Relaxed);
}

/// `memory.limit` in bytes, from which the maximum sizes of query results are derived.
pub fn limit() -> u64 {
    LIMIT.load(Ordering::Relaxed)
}

/// The memory limit of the container or service, or else the machine's memory. `None` if the system reports neither.
pub fn available_bytes() -> Option<u64> {
    let limits = cgroup_limits(Path::new("/proc/self/cgroup"), Path::new("/sys/fs/cgroup"));
    limits.into_iter().chain(machine_bytes()).min()
}

fn machine_bytes() -> Option<u64> {
    kib(&std::fs::read_to_string("/proc/meminfo").ok()?, "MemTotal:")
}

/// The resident memory of the process that is not backed by files. `None` if the system does not report it.
pub fn resident_bytes() -> Option<u64> {
    let status = std::fs::read_to_string("/proc/self/status").ok()?;
    kib(&status, "RssAnon:").or_else(|| kib(&status, "VmRSS:"))
}

/// Parses a line such as `MemTotal:       24683136 kB` and returns bytes.
fn kib(text: &str, name: &str) -> Option<u64> {
    let value = text.lines().find_map(|line| line.strip_prefix(name))?;
    value.trim().strip_suffix("kB")?.trim().parse::<u64>().ok()?.checked_mul(1024)
}

/// The memory limits of the process's cgroups and their ancestors, for cgroup v1 and v2. The root of the mount is checked too: in a
/// container it is often the process's own group, whatever path the kernel reports.
fn cgroup_limits(groups: &Path, mounted: &Path) -> Vec<u64> {
    let text = std::fs::read_to_string(groups).unwrap_or_default();
    let mut limits = Vec::new();
    for line in text.lines() {
        let mut parts = line.splitn(3, ':');
        let (Some(_), Some(controllers), Some(path)) = (parts.next(), parts.next(), parts.next()) else { continue };
        let (root, files): (PathBuf, &[&str]) = if controllers.is_empty() {
            (mounted.to_owned(), &["memory.max", "memory.high"])
        } else if controllers.split(',').any(|one| one == "memory") {
            (mounted.join("memory"), &["memory.limit_in_bytes"])
        } else {
            continue;
        };
        // A path with `..` is outside this cgroup namespace, so only the root is visible.
        let relative = Path::new(path.trim_start_matches('/'));
        let is_plain = relative.components().all(|part| matches!(part, std::path::Component::Normal(_)));
        let group = if is_plain { root.join(relative) } else { root.clone() };
        for folder in group.ancestors().take_while(|folder| folder.starts_with(&root)) {
            let read = |file: &&str| std::fs::read_to_string(folder.join(file)).ok()?.trim().parse::<u64>().ok();
            limits.extend(files.iter().filter_map(read));
        }
    }
    limits
}

/// Reports when the process is close to its memory limit. Clones share the last measurement.
#[derive(Clone)]
pub struct MemoryPressure(Option<Arc<Monitor>>);

struct Monitor {
    max: u64,
    resident: Box<dyn Fn() -> Option<u64> + Send + Sync>,
    /// The bytes requested since the last measurement.
    requested: AtomicU64,
    is_high: AtomicBool,
}

impl MemoryPressure {
    /// Never reports pressure.
    pub fn never() -> Self {
        Self(None)
    }

    /// Reports pressure when the process uses more than `max` bytes.
    pub fn above(max: u64) -> Self {
        Self::of(max, resident_bytes)
    }

    /// Like [`above`](Self::above), with a custom function that measures the process.
    pub fn of(max: u64, resident: impl Fn() -> Option<u64> + Send + Sync + 'static) -> Self {
        let requested = AtomicU64::new(0);
        let is_high = AtomicBool::new(false);
        Self(Some(Arc::new(Monitor { max, resident: Box::new(resident), requested, is_high })))
    }

    /// How many more bytes the process may use now. `None` if there is no limit or the system does not report the usage.
    pub fn room_bytes(&self) -> Option<u64> {
        let Monitor { max, resident, .. } = self.0.as_deref()?;
        Some(max.saturating_sub(resident()?))
    }

    /// Returns the limit if the process is above it. `bytes` is the amount that the caller is about to allocate. Measuring takes a few
    /// microseconds, so it is done only occasionally while the process is below the limit.
    pub fn exceeded(&self, bytes: u64) -> Option<u64> {
        let Monitor { max, resident, requested, is_high } = self.0.as_deref()?;
        let due = requested.fetch_add(bytes, Ordering::Relaxed).saturating_add(bytes) >= MEASURE_EVERY_BYTES;
        if due || is_high.load(Ordering::Relaxed) {
            requested.store(0, Ordering::Relaxed);
            is_high.store(resident().is_some_and(|resident| resident > *max), Ordering::Relaxed);
        }
        is_high.load(Ordering::Relaxed).then_some(*max)
    }
}

impl std::fmt::Debug for MemoryPressure {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_tuple("MemoryPressure").field(&self.0.as_ref().map(|monitor| monitor.max)).finish()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn file(path: PathBuf, text: &str) {
        std::fs::create_dir_all(path.parent().unwrap()).unwrap();
        std::fs::write(path, text).unwrap();
    }

    #[test]
    fn the_smallest_limit_of_the_groups_above_counts() {
        let folder = tempfile::tempdir().unwrap();
        let groups = folder.path().join("cgroup");
        let mounted = folder.path().join("fs");
        let smallest = |text: &str| {
            file(groups.clone(), text);
            cgroup_limits(&groups, &mounted).into_iter().min()
        };
        file(mounted.join("system.slice/memory.max"), "5000\n");
        file(mounted.join("system.slice/one.service/memory.max"), "max\n");
        file(mounted.join("system.slice/one.service/memory.high"), "7000\n");
        file(mounted.join("memory/docker/abc/memory.limit_in_bytes"), "4000\n");
        file(mounted.join("memory/memory.limit_in_bytes"), "9223372036854771712\n");
        assert_eq!(smallest("0::/system.slice/one.service\n"), Some(5000), "version 2");
        assert_eq!(smallest("5:cpu,cpuacct:/x\n4:memory:/docker/abc\n"), Some(4000), "version 1");
        assert_eq!(smallest("4:memory:/docker/of-the-host\n"), Some(9_223_372_036_854_771_712), "the root");
        assert_eq!(smallest("0::/../other\n"), None);
        file(mounted.join("memory.max"), "3000\n");
        assert_eq!(smallest("0::/../other\n"), Some(3000), "in a container");
        assert_eq!(smallest("nonsense"), None);
    }

    #[test]
    fn pressure_is_seen_and_ends() {
        let resident = Arc::new(AtomicU64::new(50));
        let seen = Arc::clone(&resident);
        let pressure = MemoryPressure::of(100, move || Some(seen.load(Ordering::Relaxed)));
        resident.store(101, Ordering::Relaxed);
        assert_eq!(pressure.exceeded(1), None, "not looked at yet");
        assert_eq!(pressure.exceeded(MEASURE_EVERY_BYTES), Some(100));
        assert_eq!(pressure.exceeded(1), Some(100));
        resident.store(99, Ordering::Relaxed);
        assert_eq!(pressure.exceeded(1), None, "looked at each time while it is high");
        assert_eq!(MemoryPressure::never().exceeded(u64::MAX), None);
    }

    #[test]
    fn this_machine_has_memory() {
        assert!(available_bytes().is_some_and(|bytes| bytes > 1 << 20));
        assert!(resident_bytes().is_some_and(|bytes| bytes > 1 << 10));
    }
}
