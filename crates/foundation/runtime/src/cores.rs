//! The number of CPU cores that the process may use.

use std::sync::LazyLock;

/// Returns the number of usable CPU cores, at least 1. The result is cached, because computing it reads cgroup files.
pub fn usable_cpu_cores() -> usize {
    static CORES: LazyLock<usize> = LazyLock::new(|| std::thread::available_parallelism().map_or(1, usize::from));
    *CORES
}
