//! TLS for ports and for calls between processes. Certificates come from PEM files, which are reloaded when they change
//! (`docs/security.md`). The members of a cluster need no files, because they share a secret (`docs/design/members.md`).
//!
//! Open connections keep the certificates with which they were established, and new ones use the latest valid files. rustls provides TLS
//! 1.2 and 1.3, with the same cryptography provider as the rest of the program.

mod config;
mod files;
mod validity;
mod secret;
mod reloadable;
mod trust;
mod listen;
mod peer;
mod members;

pub use config::{AdminTlsConfig, ClientAuth, GrpcTlsConfig, HttpTlsConfig, ListenerTlsFiles, PeerTlsConfig};
pub use files::TlsError;
pub use listen::ListenerTlsAcceptor;
pub use members::MemberTls;
pub use peer::PeerTlsConnector;
pub use secret::{ClusterSecret, SecretCertificate};
pub(crate) use trust::Revocations;
pub use validity::{CertificateKind, CertificateValidity};
