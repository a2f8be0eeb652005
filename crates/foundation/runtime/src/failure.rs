//! How a task of a process can fail it.

/// Why a process ended though nobody asked it to.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum SupervisorError {
    /// A task returned an error.
    #[error("{part} failed: {message}")]
    Failed {
        /// The task.
        part: &'static str,
        /// Its error with all causes.
        message: String,
    },
    /// A task panicked.
    #[error("{part} panicked: {message}")]
    Panicked {
        /// The task.
        part: &'static str,
        /// What the panic said.
        message: String,
    },
    /// A task returned, but it was not told to.
    #[error("{part} ended by itself")]
    Ended {
        /// The task.
        part: &'static str,
    },
}
