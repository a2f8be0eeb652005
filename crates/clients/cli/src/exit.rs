//! The exit codes of the commands: 0 success, 1 failure, 2 wrong usage (as in clap), 3 nothing found, 4 a check failed,
//! 5 a delete left profiles behind, and 128 plus the number of a signal.

use std::process::ExitCode;

use flamelake_client::InvalidQueryError;

/// An error that has its own exit code instead of 1.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum ErrorWithExitCode {
    /// An argument is invalid.
    #[error("{0}")]
    Usage(String),
    /// A query found nothing, or a check such as `flamelake release` could not decide whether there is a regression.
    #[error("{0}")]
    Empty(String),
    /// The check of `--fail-over` failed, or a release has a regression.
    #[error("{0}")]
    Check(String),
    /// A delete has finished, but some profiles that may match its selector are still stored.
    #[error("{0}")]
    Kept(String),
    /// The signal with this number ended the command.
    #[error("flamelake was stopped by signal {0} before it finished")]
    Signal(u8),
}

impl ErrorWithExitCode {
    /// Returns the exit code for an error.
    pub fn exit_code_of(error: &anyhow::Error) -> ExitCode {
        match error.downcast_ref::<Self>() {
            Some(Self::Usage(_)) => ExitCode::from(2),
            Some(Self::Empty(_)) => ExitCode::from(3),
            Some(Self::Check(_)) => ExitCode::from(4),
            Some(Self::Kept(_)) => ExitCode::from(5),
            // Shells report an exit by signal as 128 plus the signal number.
            Some(Self::Signal(number)) => ExitCode::from(128 + number),
            None if error.is::<InvalidQueryError>() => ExitCode::from(2),
            None => ExitCode::FAILURE,
        }
    }

    /// Wraps a message as a usage error, for use with `map_err`.
    pub fn usage_error(error: impl std::fmt::Display) -> anyhow::Error {
        Self::Usage(error.to_string()).into()
    }
}
