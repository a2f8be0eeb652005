//! The number of CPU cores that the process may use.

use std::sync::LazyLock;

/// At least 1. It is determined once, because that reads the files of the control group.
pub fn cores() -> usize {
    static CORES: LazyLock<usize> = LazyLock::new(|| std::thread::available_parallelism().map_or(1, usize::from));
    *CORES
}
