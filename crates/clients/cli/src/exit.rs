//! Exit codes of the commands, for scripts: 0 good, 1 failed, 2 wrong usage (as clap has it), 3 nothing found, 4 a check that did not hold,
//! above 128 a signal.

use std::process::ExitCode;

use flamelake_client::UsageError;

/// An exit code other than 0 although the command did its work.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum Exit {
    /// An argument that cannot be understood.
    #[error("{0}")]
    Usage(String),
    /// Nothing was found.
    #[error("{0}")]
    Empty(String),
    /// `--fail-over`.
    #[error("{0}")]
    Check(String),
    /// A signal, by its number.
    #[error("ended by a signal")]
    Signal(u8),
}

impl Exit {
    /// The code of an error.
    pub fn code(error: &anyhow::Error) -> ExitCode {
        match error.downcast_ref::<Self>() {
            Some(Self::Usage(_)) => ExitCode::from(2),
            Some(Self::Empty(_)) => ExitCode::from(3),
            Some(Self::Check(_)) => ExitCode::from(4),
            // As shells tell it.
            Some(Self::Signal(number)) => ExitCode::from(128 + number),
            None if error.is::<UsageError>() => ExitCode::from(2),
            None => ExitCode::FAILURE,
        }
    }

    /// Wrong usage, for `map_err`.
    pub fn usage(error: impl std::fmt::Display) -> anyhow::Error {
        Self::Usage(error.to_string()).into()
    }
}
