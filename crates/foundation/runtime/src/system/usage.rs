//! The resources that this process uses, in the same units on every system.

/// One measurement of this process. A value is `None` if the system does not report it.
#[derive(Clone, Copy, Debug, Default)]
pub struct Usage {
    /// User and system CPU time since the start.
    pub cpu_seconds: Option<f64>,
    /// The start of the process, in Unix seconds.
    pub start_seconds: Option<f64>,
    /// Resident memory, including pages that are backed by files.
    pub resident_bytes: Option<u64>,
    /// Virtual memory.
    pub virtual_bytes: Option<u64>,
    /// The number of open file descriptors.
    pub open_files: Option<usize>,
    /// The number of threads.
    pub threads: Option<usize>,
}
