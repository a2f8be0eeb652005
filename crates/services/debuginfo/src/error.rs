//! Errors in converting a binary or reading its symbol table.

use flamelake_model::{ErrorCode, HasErrorCode, StatusError};

/// Why a binary cannot be converted to a symbol table.
#[derive(Debug, thiserror::Error)]
pub enum SymbolTableConversionError {
    /// The file is not a valid ELF file.
    #[error("not a readable ELF file: {0}")]
    Elf(#[from] object::Error),
    /// The file has a different build id than the uploader stated.
    #[error(
        "the file has the build id {found}, not {claimed}: upload the file that the process runs, or its debug file"
    )]
    OtherBinary {
        /// The build id that the uploader stated.
        claimed: String,
        /// The build id in the file.
        found: String,
    },
    /// The file contains no names for any address.
    #[error(
        "the file has neither debug information nor function symbols: upload the unstripped binary, or its debug file"
    )]
    NoSymbols,
    /// The file is JSON, but not a valid source map.
    #[error("not a readable source map: {0}")]
    SourceMap(String),
    /// A size limit was exceeded.
    #[error("cannot convert the debug information, because it has too many {what}: {found}, but the limit is {max}")]
    TooLarge {
        /// The quantity that is too large.
        what: &'static str,
        /// The actual value of the quantity.
        found: u64,
        /// The maximum allowed value.
        max: u64,
    },
    /// The request could not get more memory.
    #[error("{0}")]
    Memory(StatusError),
    /// The Parquet writer failed.
    #[error("cannot write the symbol table: {0}")]
    Table(#[from] parquet::errors::ParquetError),
    /// Building the Arrow arrays failed.
    #[error("cannot write the symbol table: {0}")]
    Arrow(#[from] arrow_schema::ArrowError),
}

impl HasErrorCode for SymbolTableConversionError {
    fn code(&self) -> ErrorCode {
        match self {
            Self::Elf(_) | Self::OtherBinary { .. } | Self::NoSymbols | Self::SourceMap(_) => {
                ErrorCode::InvalidArgument
            }
            Self::TooLarge { .. } => ErrorCode::ResourceExhausted,
            Self::Memory(error) => error.code,
            Self::Table(_) | Self::Arrow(_) => ErrorCode::Internal,
        }
    }
}

/// The error for a stored object that is corrupt.
pub(crate) fn damaged(key: &str, why: impl std::fmt::Display) -> StatusError {
    StatusError::damaged_object(key, why)
}
