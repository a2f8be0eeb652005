//! The error that ends a process when one of its supervised tasks fails, panics or returns early.

/// Why a process stopped although no shutdown was requested.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum SupervisorError {
    /// A task returned an error.
    #[error("{part} failed: {message}")]
    Failed {
        /// The name of the task.
        part: &'static str,
        /// The task's error message, including all causes.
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
    /// A task returned although it had not been asked to stop.
    #[error(
        "the internal task {part} stopped unexpectedly, without an error: restart Flamelake, and report this as a bug"
    )]
    Ended {
        /// The name of the task.
        part: &'static str,
    },
}
