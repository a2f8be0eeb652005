//! Mutual TLS between the members of a cluster, from the cluster's secret and the operator's own files (`docs/design/members.md`).

use std::sync::Arc;

use super::config::{GrpcTlsConfig, ListenerTlsFiles, PeerTlsConfig};
use super::files::TlsError;
use super::listen::ListenerTlsAcceptor;
use super::peer::PeerTlsConnector;
use super::secret::ClusterSecret;
use super::trust::Trust;

/// The TLS state of the internal port and of the calls to other members. Cheap to clone.
#[derive(Clone, Debug)]
pub struct MemberTls {
    /// For the internal port.
    pub acceptor: Arc<ListenerTlsAcceptor>,
    /// For calls to other members.
    pub connector: Arc<PeerTlsConnector>,
    trust: Arc<Trust>,
}

impl MemberTls {
    /// Reads the configured files. Until [`set_secret`](Self::set_secret) is called, it has a secret that no other process knows.
    pub fn open(port: &GrpcTlsConfig, calls: &PeerTlsConfig) -> Result<Self, TlsError> {
        let trust = Arc::new(Trust::new(ClusterSecret::generate()?));
        let files = ListenerTlsFiles::for_internal_port(port, calls)?;
        // A port without a client CA could not verify the operator's client certificate, so the secret takes its place.
        let verifies_own_clients = files.as_ref().is_some_and(|files| files.client_ca.is_some());
        let acceptor = ListenerTlsAcceptor::for_members(files, &trust)?;
        let connector = PeerTlsConnector::open(calls, verifies_own_clients, &trust)?;
        Ok(Self { acceptor: Arc::new(acceptor), connector: Arc::new(connector), trust })
    }

    /// Uses `secret` for new connections. If a certificate is no longer trusted, the port also ends its open connections.
    pub fn set_secret(&self, secret: &ClusterSecret) -> Result<(), TlsError> {
        if *secret == self.trust.secret() {
            return Ok(());
        }
        // Check the secret first, so that an invalid one does not block the reloading of files.
        secret.certified_key()?;
        secret.extend_roots(rustls::RootCertStore::empty())?;
        let previous = self.trust.replace_secret(secret.clone());
        self.acceptor.reload_secret()?;
        self.connector.reload_secret()?;
        if previous.trusted.iter().any(|certificate| !secret.trusted.contains(certificate)) {
            self.trust.revoke_connections();
        }
        Ok(())
    }

    /// Sets whether peers without a certificate are accepted and called. When that ends, the port also ends its open connections.
    pub fn set_admits_unauthenticated(&self, admits: bool) {
        self.trust.set_admits_unauthenticated(admits);
    }
}
