//! The certificates of this process, for its ports and for its calls to other processes.

use std::sync::Arc;

use flamelake_rpc::peer::PeerChannels;
use flamelake_rpc::tls::{ListenerTlsAcceptor, ListenerTlsFiles, MemberTls, PeerTlsConnector, TlsError};

use crate::config::ServerSettings;

/// The TLS state of each port and of outgoing calls.
#[derive(Debug)]
pub(crate) struct Tls {
    /// `None` means plain text.
    pub(crate) http: Option<Arc<ListenerTlsAcceptor>>,
    /// `None` means plain text.
    pub(crate) admin: Option<Arc<ListenerTlsAcceptor>>,
    /// `None` outside a cluster.
    pub(crate) members: Option<MemberTls>,
}

impl Tls {
    /// Reads all configured files. Fails if one of them is invalid.
    pub(crate) fn open(settings: &ServerSettings) -> Result<Self, TlsError> {
        let port = |files: Option<ListenerTlsFiles>| {
            files.map(ListenerTlsAcceptor::open).transpose().map(|tls| tls.map(Arc::new))
        };
        let members = || MemberTls::open(&settings.grpc_tls, &settings.peers.tls);
        Ok(Self {
            http: port(ListenerTlsFiles::for_public_port(&settings.http_tls)?)?,
            admin: port(ListenerTlsFiles::for_admin_port(&settings.admin_tls)?)?,
            members: settings.has_peers().then(members).transpose()?,
        })
    }

    /// Returns the TLS state of the internal port.
    pub(crate) fn internal(&self) -> Option<Arc<ListenerTlsAcceptor>> {
        self.members.as_ref().map(|members| Arc::clone(&members.acceptor))
    }

    /// Creates a set of channels to other members.
    pub(crate) fn peer_channels(&self, settings: &ServerSettings) -> PeerChannels {
        PeerChannels::new(settings.peers.clone()).with_tls(self.connector())
    }

    /// Lists the ports that have certificate files, each with its value of the metric label `file`.
    pub(crate) fn ports_with_files(&self) -> Vec<(&'static str, Arc<ListenerTlsAcceptor>)> {
        let ports = [("tls-http", self.http.clone()), ("tls-grpc", self.internal()), ("tls-admin", self.admin.clone())];
        ports.into_iter().filter_map(|(name, port)| Some((name, port.filter(|port| port.has_files())?))).collect()
    }

    /// Returns the TLS state of the calls to other members, if they have certificate files.
    pub(crate) fn connector_with_files(&self) -> Option<Arc<PeerTlsConnector>> {
        self.connector().filter(|connector| connector.has_files())
    }

    fn connector(&self) -> Option<Arc<PeerTlsConnector>> {
        self.members.as_ref().map(|members| Arc::clone(&members.connector))
    }
}
