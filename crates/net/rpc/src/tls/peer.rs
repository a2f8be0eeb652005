//! Client-side TLS for calls to other processes. All channels share one connector, so that each new connection uses the latest files.

use std::fmt;
use std::io;
use std::path::PathBuf;
use std::sync::Arc;

use http::Uri;
use hyper_util::rt::TokioIo;
use rustls::pki_types::ServerName;
use rustls::sign::{CertifiedKey, SingleCertAndKey};
use rustls::{ClientConfig, InvalidMessage, RootCertStore};
use tokio::net::TcpStream;
use tokio_rustls::TlsConnector;
use tokio_rustls::client::TlsStream;
use tokio_util::either::Either;

use super::config::PeerTlsConfig;
use super::files::{Pem, TlsError, invalid_config, provider};
use super::reloadable::{Reloadable, Sources};
use super::secret::SECRET_SERVER_NAME;
use super::trust::Trust;
use super::validity::{CertificateKind, CertificateValidity};

/// The certificates that this process trusts, and the one that it presents to other processes.
pub struct PeerTlsConnector {
    /// `None` if the operator has configured no certificates.
    files: Option<Files>,
    trust: Arc<Trust>,
    current: Reloadable<Configs>,
    server_name: Option<ServerName<'static>>,
    /// Whether members without certificates of their own are called.
    calls_with_secret: bool,
}

#[derive(Debug)]
struct Files {
    authorities: Option<PathBuf>,
    /// The client certificate and its key.
    own: Option<[PathBuf; 2]>,
    /// If false, the cluster's secret is presented in place of `own`.
    presents_own: bool,
}

/// One configuration for each kind of certificate that a server can present.
struct Configs {
    own: Option<Arc<ClientConfig>>,
    secret: Arc<ClientConfig>,
}

impl PeerTlsConnector {
    /// Reads the files at startup, and fails if one is invalid.
    pub(super) fn open(config: &PeerTlsConfig, presents_own: bool, trust: &Arc<Trust>) -> Result<Self, TlsError> {
        let PeerTlsConfig { enabled, ca_path, cert_path, key_path, server_name, optional } = config;
        if cert_path.is_empty() != key_path.is_empty() {
            return Err(invalid_config("rpc.tls-cert-path and rpc.tls-key-path must be set together"));
        }
        let has_files = *enabled || [ca_path, cert_path, server_name].iter().any(|text| !text.is_empty());
        let name = (!server_name.is_empty()).then(|| ServerName::try_from(server_name.clone())).transpose();
        let server_name = name.map_err(|_| invalid_config("rpc.tls-server-name is not a host name"))?;
        let files = has_files.then(|| Files {
            authorities: (!ca_path.is_empty()).then(|| ca_path.into()),
            own: (!cert_path.is_empty()).then(|| [cert_path.into(), key_path.into()]),
            presents_own,
        });
        let sources = Sources { files: read(files.as_ref())?, secret: Some(trust.secret()) };
        let current = Reloadable::new(sources, |sources| configs(files.as_ref(), sources))?;
        Ok(Self { files, trust: Arc::clone(trust), current, server_name, calls_with_secret: !has_files || *optional })
    }

    /// Whether the operator has configured certificates for these calls.
    pub fn has_files(&self) -> bool {
        self.files.is_some()
    }

    /// Reloads the files for new connections, and returns whether they have changed. On an error, the last valid version stays in use.
    pub fn reload_if_changed(&self) -> Result<bool, TlsError> {
        let files = read(self.files.as_ref())?;
        self.rebuild(|sources| sources.files = files)
    }

    pub(super) fn reload_secret(&self) -> Result<bool, TlsError> {
        self.rebuild(|sources| sources.secret = Some(self.trust.secret()))
    }

    fn rebuild(&self, edit: impl FnOnce(&mut Sources)) -> Result<bool, TlsError> {
        self.current.rebuild_if_changed(edit, |sources| configs(self.files.as_ref(), sources))
    }

    /// Returns the validity periods of the certificate files in use, except for the machine's own CA certificates.
    pub fn certificate_validity_periods(&self) -> Vec<(CertificateKind, CertificateValidity)> {
        let Some(paths) = &self.files else { return Vec::new() };
        let files = self.current.files();
        let (authorities, own) = paths.split(&files);
        let used = authorities.map(|file| (CertificateKind::Authorities, file)).into_iter();
        // `own` holds this process's certificate file and then its key file. Use only the first, because a key has no validity period.
        let used = used.chain(own.first().map(|file| (CertificateKind::Own, file)));
        used.filter_map(|(used_as, file)| Some((used_as, CertificateValidity::from_pem(file, used_as).ok()??)))
            .collect()
    }

    /// Opens a connection. A failed handshake is reported as `ConnectionRefused`, which tells callers that no request was sent.
    pub(crate) async fn connect(&self, uri: Uri) -> io::Result<TokioIo<Either<TlsStream<TcpStream>, TcpStream>>> {
        let host = uri.host().unwrap_or_default().trim_start_matches('[').trim_end_matches(']');
        let port = uri.port_u16().unwrap_or(443);
        let admits_plain_text = self.calls_with_secret && self.trust.admits_unauthenticated();
        let stream = match self.shake_hands(host, port).await? {
            Ok(encrypted) => Either::Left(encrypted),
            Err(error) if admits_plain_text && is_plain_text_answer(&error) => {
                Either::Right(connect_tcp(host, port).await?)
            }
            Err(error) => return Err(io::Error::new(io::ErrorKind::ConnectionRefused, error)),
        };
        Ok(TokioIo::new(stream))
    }

    /// Asks for the server's own certificate if the operator has configured some, and otherwise for the cluster's secret. The inner error
    /// is that of the handshake.
    async fn shake_hands(&self, host: &str, port: u16) -> io::Result<io::Result<TlsStream<TcpStream>>> {
        let configs = self.current.get();
        if let Some(own) = &configs.own {
            let name = self.server_name.clone().map_or_else(|| ServerName::try_from(host.to_owned()), Ok);
            let socket = connect_tcp(host, port).await?;
            let outcome = TlsConnector::from(Arc::clone(own)).connect(name.map_err(io::Error::other)?, socket).await;
            // A server without a certificate of its own sends an alert. A wrong certificate remains an error, so that the operator sees it.
            let has_none = matches!(outcome.as_ref().err().and_then(tls_error), Some(rustls::Error::AlertReceived(_)));
            if !(has_none && self.calls_with_secret) {
                return Ok(outcome);
            }
        }
        let name = ServerName::try_from(SECRET_SERVER_NAME).map_err(io::Error::other)?;
        let socket = connect_tcp(host, port).await?;
        Ok(TlsConnector::from(Arc::clone(&configs.secret)).connect(name, socket).await)
    }
}

async fn connect_tcp(host: &str, port: u16) -> io::Result<TcpStream> {
    let socket = TcpStream::connect((host, port)).await?;
    socket.set_nodelay(true)?;
    Ok(socket)
}

/// A port without TLS responds to a handshake with HTTP's status 400, whose first byte is not the type of any TLS record.
fn is_plain_text_answer(error: &io::Error) -> bool {
    matches!(tls_error(error), Some(rustls::Error::InvalidMessage(InvalidMessage::InvalidContentType)))
}

fn tls_error(error: &io::Error) -> Option<&rustls::Error> {
    error.get_ref()?.downcast_ref()
}

impl Files {
    /// Divides what [`read`] has returned into the CA certificates, and the client certificate with its key.
    fn split<'a>(&self, read: &'a [Pem]) -> (Option<&'a Pem>, &'a [Pem]) {
        let (authorities, own) = read.split_at(usize::from(self.authorities.is_some()));
        (authorities.first(), own)
    }

    fn config(&self, read: &[Pem], secret: &Arc<CertifiedKey>) -> Result<Arc<ClientConfig>, TlsError> {
        let (authorities, own) = self.split(read);
        let roots = authorities.map_or_else(|| Ok(machine_roots()), Pem::roots)?;
        let own = match own {
            [certificate, key] => Some(certificate.certified_key(key)?),
            _ => None,
        };
        client_config(roots, own.filter(|_| self.presents_own).unwrap_or_else(|| Arc::clone(secret)))
    }
}

fn read(files: Option<&Files>) -> Result<Vec<Pem>, TlsError> {
    let Some(files) = files else { return Ok(Vec::new()) };
    files.authorities.iter().chain(files.own.iter().flatten()).map(|path| Pem::read(path)).collect()
}

fn configs(files: Option<&Files>, sources: &Sources) -> Result<Configs, TlsError> {
    let secret = sources.secret.as_ref().expect("a connector always has the cluster's secret");
    let presented = secret.certified_key()?;
    Ok(Configs {
        own: files.map(|files| files.config(&sources.files, &presented)).transpose()?,
        secret: client_config(secret.extend_roots(RootCertStore::empty())?, presented)?,
    })
}

fn client_config(roots: RootCertStore, presented: Arc<CertifiedKey>) -> Result<Arc<ClientConfig>, TlsError> {
    let builder = ClientConfig::builder_with_provider(provider()).with_safe_default_protocol_versions();
    let builder = builder.map_err(invalid_config)?.with_root_certificates(roots);
    let mut config = builder.with_client_cert_resolver(Arc::new(SingleCertAndKey::from(presented)));
    config.alpn_protocols = vec![b"h2".to_vec()];
    Ok(Arc::new(config))
}

/// Loads the machine's CA certificates. Unreadable ones are skipped, as other programs do.
fn machine_roots() -> RootCertStore {
    let mut roots = RootCertStore::empty();
    roots.add_parsable_certificates(rustls_native_certs::load_native_certs().certs);
    roots
}

impl fmt::Debug for PeerTlsConnector {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("PeerTlsConnector").field("files", &self.files).finish_non_exhaustive()
    }
}
