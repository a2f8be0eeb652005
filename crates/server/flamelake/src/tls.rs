//! The certificates of this process, for its ports and for its calls to other processes.

use std::sync::Arc;

use flamelake_rpc::tls::{ListenTls, ListenTlsFiles, PeerTls, TlsError};

use crate::config::ServerSettings;

/// The TLS state of each port and of outgoing calls. `None` means plain text.
#[derive(Debug)]
pub(crate) struct Tls {
    pub(crate) http: Option<Arc<ListenTls>>,
    pub(crate) grpc: Option<Arc<ListenTls>>,
    pub(crate) admin: Option<Arc<ListenTls>>,
    pub(crate) peers: Option<Arc<PeerTls>>,
}

impl Tls {
    /// Reads all configured files. Fails if one of them is invalid.
    pub(crate) fn open(settings: &ServerSettings) -> Result<Self, TlsError> {
        let port = |files: Option<ListenTlsFiles>| files.map(ListenTls::open).transpose().map(|tls| tls.map(Arc::new));
        Ok(Self {
            http: port(ListenTlsFiles::for_public_port(&settings.http_tls)?)?,
            grpc: port(ListenTlsFiles::for_internal_port(&settings.grpc_tls)?)?,
            admin: port(ListenTlsFiles::for_admin_port(&settings.admin_tls)?)?,
            peers: PeerTls::open(&settings.peers.tls)?.map(Arc::new),
        })
    }
}
