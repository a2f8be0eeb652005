//! The ways in which a task can bring down its process.

/// Why a process ended without being told to stop.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum SupervisorError {
    /// A task returned an error.
    #[error("{part} failed: {message}")]
    Failed {
        /// The name of the task.
        part: &'static str,
        /// Its error with all causes.
        message: String,
    },
    /// A task panicked.
    #[error("{part} panicked: {message}")]
    Panicked {
        /// The name of the task.
        part: &'static str,
        /// The panic message.
        message: String,
    },
    /// A task returned before it was told to stop.
    #[error("{part} ended by itself")]
    Ended {
        /// The name of the task.
        part: &'static str,
    },
}
