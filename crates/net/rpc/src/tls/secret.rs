//! The secret with which the members of a cluster authenticate each other: a self-signed certificate and its key.

use std::fmt;
use std::sync::Arc;

use rustls::RootCertStore;
use rustls::pki_types::{CertificateDer, PrivateKeyDer};
use rustls::sign::CertifiedKey;

use super::files::{TlsError, provider};

/// The name in the certificate. The domain `invalid` is reserved, so it is never the name of a host.
pub(super) const SECRET_SERVER_NAME: &str = "members.flamelake.invalid";

/// A self-signed certificate that does not expire, with its private key.
#[derive(Clone, PartialEq, Eq)]
pub struct SecretCertificate {
    /// X.509, as DER.
    pub certificate: Vec<u8>,
    /// PKCS #8, as DER.
    pub key: Vec<u8>,
}

impl SecretCertificate {
    /// Generates a key and its certificate.
    pub fn generate() -> Result<Self, TlsError> {
        let generated = rcgen::generate_simple_self_signed([SECRET_SERVER_NAME.to_owned()]).map_err(unusable)?;
        Ok(Self { certificate: generated.cert.der().to_vec(), key: generated.signing_key.serialize_der() })
    }
}

/// Omits the key.
impl fmt::Debug for SecretCertificate {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("SecretCertificate").finish_non_exhaustive()
    }
}

/// The certificates that are in force at one moment.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ClusterSecret {
    /// What this member presents, as a client and as a server.
    pub presented: SecretCertificate,
    /// What other members may present. While the secret is being replaced, there are several.
    pub trusted: Vec<SecretCertificate>,
}

impl ClusterSecret {
    /// Generates a secret that no other process has.
    pub fn generate() -> Result<Self, TlsError> {
        let presented = SecretCertificate::generate()?;
        Ok(Self { trusted: vec![presented.clone()], presented })
    }

    pub(super) fn certified_key(&self) -> Result<Arc<CertifiedKey>, TlsError> {
        let SecretCertificate { certificate, key } = self.presented.clone();
        let key = PrivateKeyDer::Pkcs8(key.into());
        CertifiedKey::from_der(vec![certificate.into()], key, &provider()).map(Arc::new).map_err(unusable)
    }

    /// Returns `roots` with the trusted certificates added.
    pub(super) fn extend_roots(&self, mut roots: RootCertStore) -> Result<RootCertStore, TlsError> {
        for trusted in &self.trusted {
            roots.add(CertificateDer::from_slice(&trusted.certificate)).map_err(unusable)?;
        }
        Ok(roots)
    }
}

fn unusable(error: impl fmt::Display) -> TlsError {
    TlsError::Config { problem: format!("the cluster's secret cannot be used for TLS: {error}") }
}
