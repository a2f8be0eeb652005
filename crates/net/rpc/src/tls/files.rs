//! Reads PEM files within a size limit.

use std::io::Read as _;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use flamelake_model::{ErrorCode, HasErrorCode};
use rustls::RootCertStore;
use rustls::crypto::CryptoProvider;
use rustls::pki_types::pem::PemObject as _;
use rustls::pki_types::{CertificateDer, PrivateKeyDer};
use rustls::sign::CertifiedKey;

/// Maximum size of a PEM file. A file with all public CA certificates is about a quarter of this size.
const FILE_BYTES_MAX: u64 = 1 << 20;

/// Why TLS cannot be set up as configured.
#[derive(Debug, thiserror::Error)]
pub enum TlsError {
    /// The configuration keys are inconsistent.
    #[error("{problem}")]
    Config {
        /// A message that names the keys and the conflict.
        problem: String,
    },
    /// A file cannot be read.
    #[error("cannot read {path}")]
    Read {
        /// The path of the unreadable file.
        path: PathBuf,
        /// The I/O error.
        #[source]
        source: std::io::Error,
    },
    /// A file does not have the expected content.
    #[error("{path}: {problem}")]
    Pem {
        /// The path of the invalid PEM file.
        path: PathBuf,
        /// What is wrong with the file's content.
        problem: String,
    },
    /// The files are readable, but rustls rejects them. For example, the key belongs to another certificate.
    #[error("{path}: the certificate, its key or the CA certificates cannot be used for TLS")]
    Refused {
        /// The rejected certificate file or CA file.
        path: PathBuf,
        /// The error from rustls.
        #[source]
        source: rustls::Error,
    },
}

impl HasErrorCode for TlsError {
    fn code(&self) -> ErrorCode {
        ErrorCode::FailedPrecondition
    }
}

/// Returns the aws-lc-rs provider. It is chosen explicitly, so that nothing depends on a process-wide default.
pub(super) fn provider() -> Arc<CryptoProvider> {
    Arc::new(rustls::crypto::aws_lc_rs::default_provider())
}

/// The path and the content of a PEM file.
#[derive(Clone, PartialEq, Eq)]
pub(super) struct Pem {
    path: PathBuf,
    bytes: Vec<u8>,
}

impl Pem {
    pub(super) fn read(path: &Path) -> Result<Self, TlsError> {
        let read = |source| TlsError::Read { path: path.to_owned(), source };
        let mut bytes = Vec::new();
        let file = std::fs::File::open(path).map_err(read)?;
        file.take(FILE_BYTES_MAX + 1).read_to_end(&mut bytes).map_err(read)?;
        let pem = Self { path: path.to_owned(), bytes };
        if pem.bytes.len() as u64 > FILE_BYTES_MAX {
            return Err(pem.invalid(format!("the file is larger than {FILE_BYTES_MAX} bytes")));
        }
        Ok(pem)
    }

    pub(super) fn certificates(&self) -> Result<Vec<CertificateDer<'static>>, TlsError> {
        let found = CertificateDer::pem_slice_iter(&self.bytes).collect::<Result<Vec<_>, _>>();
        let found =
            found.map_err(|error| self.invalid(format!("cannot parse the file as PEM certificates: {error}")))?;
        if found.is_empty() {
            return Err(self.invalid("the file contains no certificate in PEM format".to_owned()));
        }
        Ok(found)
    }

    /// Returns these certificates with their `key`.
    pub(super) fn certified_key(&self, key: &Self) -> Result<Arc<CertifiedKey>, TlsError> {
        let certified = CertifiedKey::from_der(self.certificates()?, key.key()?, &provider());
        certified.map(Arc::new).map_err(|source| self.refused(source))
    }

    fn key(&self) -> Result<PrivateKeyDer<'static>, TlsError> {
        // Drop the parser's error, because it may quote the private key.
        PrivateKeyDer::from_pem_slice(&self.bytes)
            .map_err(|_| self.invalid("the file contains no private key in PEM format".to_owned()))
    }

    pub(super) fn roots(&self) -> Result<RootCertStore, TlsError> {
        let mut roots = RootCertStore::empty();
        for certificate in self.certificates()? {
            roots.add(certificate).map_err(|source| self.refused(source))?;
        }
        Ok(roots)
    }

    fn refused(&self, source: rustls::Error) -> TlsError {
        TlsError::Refused { path: self.path.clone(), source }
    }

    fn invalid(&self, problem: String) -> TlsError {
        TlsError::Pem { path: self.path.clone(), problem }
    }
}

/// Omits the content, which may be a private key.
impl std::fmt::Debug for Pem {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_tuple("Pem").field(&self.path).finish()
    }
}

/// Converts an error of rustls that concerns no particular file.
pub(super) fn invalid_config(error: impl std::fmt::Display) -> TlsError {
    TlsError::Config { problem: error.to_string() }
}
