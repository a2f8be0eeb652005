//! Client-side TLS for calls to other processes. All channels share one connector, so that each new connection uses the latest files.

use std::fmt;
use std::io;
use std::path::PathBuf;

use http::Uri;
use hyper_util::rt::TokioIo;
use rustls::pki_types::ServerName;
use rustls::{ClientConfig, InvalidMessage, RootCertStore};
use tokio::net::TcpStream;
use tokio_rustls::TlsConnector;
use tokio_rustls::client::TlsStream;
use tokio_util::either::Either;

use super::config::PeerTlsConfig;
use super::files::{Pem, Reloadable, TlsError, provider};
use super::validity::{CertificateKind, CertificateValidity};

/// The CAs that this process trusts, and the certificate that it presents to other processes.
pub struct PeerTlsConnector {
    files: Files,
    current: Reloadable<ClientConfig>,
    server_name: Option<ServerName<'static>>,
    is_optional: bool,
}

#[derive(Debug)]
struct Files {
    authorities: Option<PathBuf>,
    /// The client certificate and its key.
    own: Option<[PathBuf; 2]>,
}

impl PeerTlsConnector {
    /// Reads the files at startup. Returns `None` if calls use plain text, and fails if a file is invalid.
    pub fn open(config: &PeerTlsConfig) -> Result<Option<Self>, TlsError> {
        let PeerTlsConfig { enabled, ca_path, cert_path, key_path, server_name, optional } = config;
        let wrong = |problem: &str| TlsError::Config { problem: problem.to_owned() };
        if cert_path.is_empty() != key_path.is_empty() {
            return Err(wrong("rpc.tls-cert-path and rpc.tls-key-path must be set together"));
        }
        if !enabled && [ca_path, cert_path, server_name].into_iter().all(String::is_empty) {
            return Ok(None);
        }
        let name = (!server_name.is_empty()).then(|| ServerName::try_from(server_name.clone())).transpose();
        let server_name = name.map_err(|_| wrong("rpc.tls-server-name is not a host name"))?;
        let files = Files {
            authorities: (!ca_path.is_empty()).then(|| ca_path.into()),
            own: (!cert_path.is_empty()).then(|| [cert_path.into(), key_path.into()]),
        };
        let read = files.read()?;
        let config = files.config(&read)?;
        Ok(Some(Self { current: Reloadable::new(read, config), files, server_name, is_optional: *optional }))
    }

    /// Reloads the files for new connections, and returns whether they have changed. On an error, the last valid version stays in use.
    pub fn reload_if_changed(&self) -> Result<bool, TlsError> {
        self.current.rebuild_if_changed(self.files.read()?, |read| self.files.config(read))
    }

    /// Returns the validity periods of the certificates in use, except for the machine's own CA certificates.
    pub fn certificate_validity_periods(&self) -> Vec<(CertificateKind, CertificateValidity)> {
        let files = self.current.files();
        let (authorities, own) = files.split_at(usize::from(self.files.authorities.is_some()));
        let used = authorities.iter().map(|file| (CertificateKind::Authorities, file));
        // `own` holds this process's certificate file and then its key file. Use only the first, because a key has no validity period.
        let used = used.chain(own.first().map(|file| (CertificateKind::Own, file)));
        used.filter_map(|(used_as, file)| Some((used_as, CertificateValidity::from_pem(file, used_as).ok()??)))
            .collect()
    }

    /// Opens a TLS connection. A failed handshake is reported as `ConnectionRefused`, which tells callers that no request was sent.
    ///
    /// If TLS is optional and the peer does not speak it, the connection is in plain text. A wrong certificate remains an error, so that
    /// the operator sees it before TLS is required.
    pub(crate) async fn connect(&self, uri: Uri) -> io::Result<TokioIo<Either<TlsStream<TcpStream>, TcpStream>>> {
        let host = uri.host().unwrap_or_default().trim_start_matches('[').trim_end_matches(']').to_owned();
        let name = match &self.server_name {
            Some(name) => name.clone(),
            None => ServerName::try_from(host.clone()).map_err(io::Error::other)?,
        };
        let port = uri.port_u16().unwrap_or(443);
        let socket = connect_tcp(&host, port).await?;
        let stream = match TlsConnector::from(self.current.get()).connect(name, socket).await {
            Ok(encrypted) => Either::Left(encrypted),
            Err(error) if self.is_optional && is_plain_text_answer(&error) => {
                Either::Right(connect_tcp(&host, port).await?)
            }
            Err(error) => return Err(io::Error::new(io::ErrorKind::ConnectionRefused, error)),
        };
        Ok(TokioIo::new(stream))
    }
}

async fn connect_tcp(host: &str, port: u16) -> io::Result<TcpStream> {
    let socket = TcpStream::connect((host, port)).await?;
    socket.set_nodelay(true)?;
    Ok(socket)
}

/// A port without TLS responds to a handshake with HTTP's status 400, whose first byte is not the type of any TLS record.
fn is_plain_text_answer(error: &io::Error) -> bool {
    let cause = error.get_ref().and_then(|cause| cause.downcast_ref::<rustls::Error>());
    matches!(cause, Some(rustls::Error::InvalidMessage(InvalidMessage::InvalidContentType)))
}

impl Files {
    fn read(&self) -> Result<Vec<Pem>, TlsError> {
        self.authorities.iter().chain(self.own.iter().flatten()).map(|path| Pem::read(path)).collect()
    }

    fn config(&self, read: &[Pem]) -> Result<ClientConfig, TlsError> {
        let (authorities, own) = read.split_at(usize::from(self.authorities.is_some()));
        let roots = match authorities.first() {
            Some(authorities) => authorities.roots()?,
            None => machine_roots(),
        };
        let builder = ClientConfig::builder_with_provider(provider()).with_safe_default_protocol_versions();
        let builder = builder.map_err(|error| TlsError::Config { problem: error.to_string() })?;
        let builder = builder.with_root_certificates(roots);
        let mut config = match own {
            [certificate, key] => builder
                .with_client_auth_cert(certificate.certificates()?, key.key()?)
                .map_err(|source| certificate.refused(source))?,
            _ => builder.with_no_client_auth(),
        };
        config.alpn_protocols = vec![b"h2".to_vec()];
        Ok(config)
    }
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
