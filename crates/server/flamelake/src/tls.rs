//! The certificates of this process, for its ports and for its calls to other processes.

use std::sync::Arc;

use flamelake_rpc::tls::{ListenerTlsAcceptor, ListenerTlsFiles, PeerTlsConnector, TlsError};

use crate::config::ServerSettings;

/// The TLS state of each port and of outgoing calls. `None` means plain text.
#[derive(Debug)]
pub(crate) struct Tls {
    pub(crate) http: Option<Arc<ListenerTlsAcceptor>>,
    pub(crate) grpc: Option<Arc<ListenerTlsAcceptor>>,
    pub(crate) admin: Option<Arc<ListenerTlsAcceptor>>,
    pub(crate) peers: Option<Arc<PeerTlsConnector>>,
}

impl Tls {
    /// Reads all configured files. Fails if one of them is invalid.
    pub(crate) fn open(settings: &ServerSettings) -> Result<Self, TlsError> {
        let port = |files: Option<ListenerTlsFiles>| {
            files.map(ListenerTlsAcceptor::open).transpose().map(|tls| tls.map(Arc::new))
        };
        Ok(Self {
            http: port(ListenerTlsFiles::for_public_port(&settings.http_tls)?)?,
            grpc: port(ListenerTlsFiles::for_internal_port(&settings.grpc_tls, &settings.peers.tls)?)?,
            admin: port(ListenerTlsFiles::for_admin_port(&settings.admin_tls)?)?,
            peers: PeerTlsConnector::open(&settings.peers.tls)?.map(Arc::new),
        })
    }
}
