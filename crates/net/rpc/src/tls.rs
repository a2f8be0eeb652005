//! TLS for ports and for calls between processes. Certificates come from PEM files, which are reloaded when they change
//! (`docs/security.md`).
//!
//! Open connections keep the certificates with which they were established, and new ones use the latest valid files. rustls provides TLS
//! 1.2 and 1.3, with the same cryptography provider as the rest of the program.

mod config;
mod files;
mod validity;
mod listen;
mod peer;

pub use config::{AdminTlsConfig, ClientAuth, GrpcTlsConfig, HttpTlsConfig, ListenerTlsFiles, PeerTlsConfig};
pub use files::TlsError;
pub use listen::ListenerTlsAcceptor;
pub use peer::PeerTlsConnector;
pub use validity::{CertificateKind, CertificateValidity};
