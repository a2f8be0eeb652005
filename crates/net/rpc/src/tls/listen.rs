//! Server-side TLS. It performs the handshake on accepted connections, with a timeout and a limit on concurrent handshakes.

use std::fmt;
use std::io;
use std::sync::Arc;
use std::time::Duration;

use rustls::server::danger::ClientCertVerifier;
use rustls::server::{ClientHello, ResolvesServerCert, WebPkiClientVerifier};
use rustls::sign::CertifiedKey;
use rustls::{RootCertStore, ServerConfig};
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::net::TcpStream;
use tokio::sync::Semaphore;
use tokio_rustls::TlsAcceptor;
use tokio_rustls::server::TlsStream;
use tokio_util::either::Either;

use super::config::{ClientAuth, ListenerTlsFiles};
use super::files::{Pem, TlsError, invalid_config, provider};
use super::reloadable::{Reloadable, Sources};
use super::secret::{ClusterSecret, SECRET_SERVER_NAME};
use super::trust::{Revocations, Trust};
use super::validity::{CertificateKind, CertificateValidity};

/// The timeout for a whole handshake, including the wait for a free slot.
const HANDSHAKE_TIMEOUT: Duration = Duration::from_secs(10);
/// The maximum number of concurrent handshakes. Each costs a signature and tens of kilobytes. Further handshakes wait.
const HANDSHAKES_MAX: usize = 256;
/// The response to a client that speaks plain HTTP. It is sent unencrypted, so that the client can read it.
const PLAIN_TEXT_ANSWER: &[u8] = b"HTTP/1.1 400 Bad Request\r\nContent-Type: text/plain; charset=utf-8\r\nConnection: close\r\nContent-Length: 41\r\n\r\nThis port speaks TLS only: use https://.\n";
/// How much of a plain-HTTP request to a TLS port is read and discarded, so that the client gets to see the response.
const PLAIN_TEXT_BYTES_MAX: usize = 64 << 10;
const PLAIN_TEXT_TIMEOUT: Duration = Duration::from_secs(1);
/// The first byte of every TLS connection: the type of a handshake record.
const HANDSHAKE_RECORD: u8 = 22;

/// The TLS configuration of a port: its certificate, and the clients that it accepts.
pub struct ListenerTlsAcceptor {
    /// `None` for an internal port that has only the cluster's secret.
    files: Option<ListenerTlsFiles>,
    /// `None` if the files alone decide which clients are accepted.
    trust: Option<Arc<Trust>>,
    current: Reloadable<ServerConfig>,
    handshakes: Semaphore,
}

impl ListenerTlsAcceptor {
    /// Reads the files at startup. Fails if one of them is invalid.
    pub fn open(files: ListenerTlsFiles) -> Result<Self, TlsError> {
        Self::new(Some(files), None)
    }

    /// Opens the internal port, which always authenticates its clients: by the cluster's secret, unless `files` require a certificate.
    pub(super) fn for_members(files: Option<ListenerTlsFiles>, trust: &Arc<Trust>) -> Result<Self, TlsError> {
        let uses_secret = !files.as_ref().is_some_and(ListenerTlsFiles::requires_client_certificate);
        Self::new(files, uses_secret.then(|| Arc::clone(trust)))
    }

    fn new(files: Option<ListenerTlsFiles>, trust: Option<Arc<Trust>>) -> Result<Self, TlsError> {
        let sources = Sources { files: read(files.as_ref())?, secret: trust.as_deref().map(Trust::secret) };
        let current = Reloadable::new(sources, |sources| config(files.as_ref(), sources))?;
        Ok(Self { files, trust, current, handshakes: Semaphore::new(HANDSHAKES_MAX) })
    }

    /// Whether the operator has configured files for this port.
    pub fn has_files(&self) -> bool {
        self.files.is_some()
    }

    /// Reloads the files for new connections, and returns whether they have changed. On an error, the last valid version stays in use.
    pub fn reload_if_changed(&self) -> Result<bool, TlsError> {
        let files = read(self.files.as_ref())?;
        self.rebuild(|sources| sources.files = files)
    }

    pub(super) fn reload_secret(&self) -> Result<bool, TlsError> {
        self.rebuild(|sources| sources.secret = self.trust.as_deref().map(Trust::secret))
    }

    fn rebuild(&self, edit: impl FnOnce(&mut Sources)) -> Result<bool, TlsError> {
        self.current.rebuild_if_changed(edit, |sources| config(self.files.as_ref(), sources))
    }

    pub(crate) fn revocations(&self) -> Revocations {
        self.trust.as_deref().map_or_else(Revocations::none, Trust::revocations)
    }

    fn accepts_plain_text(&self) -> bool {
        let is_optional = self.files.as_ref().is_none_or(|files| files.is_optional);
        is_optional && self.trust.as_deref().is_some_and(Trust::admits_unauthenticated)
    }

    /// Returns the validity periods of the certificates in use.
    pub fn certificate_validity_periods(&self) -> Vec<(CertificateKind, CertificateValidity)> {
        let files = self.current.files();
        let [certificate, _key, authorities @ ..] = &files[..] else { return Vec::new() };
        let used = std::iter::once((CertificateKind::Own, certificate));
        let used = used.chain(authorities.iter().map(|file| (CertificateKind::Authorities, file)));
        used.filter_map(|(used_as, file)| Some((used_as, CertificateValidity::from_pem(file, used_as).ok()??)))
            .collect()
    }

    /// Performs the handshake and returns the encrypted connection. Calls `on_begin` when the client has begun the handshake. If the port
    /// also accepts plain text and the client sends that, it returns the connection as it is.
    pub(crate) async fn accept(
        &self,
        stream: TcpStream,
        on_begin: impl FnOnce(),
    ) -> io::Result<Either<TlsStream<TcpStream>, TcpStream>> {
        let handshake = async {
            // Wait for the first byte before taking one of the limited handshake slots, so that a silent client cannot block other
            // handshakes.
            let mut first = [0];
            if stream.peek(&mut first).await? == 1 && first[0] != HANDSHAKE_RECORD {
                if self.accepts_plain_text() {
                    return Ok(Either::Right(stream));
                }
                return Err(refuse_plain_text(stream, first[0]).await);
            }
            on_begin();
            let _permit = self.handshakes.acquire().await.map_err(io::Error::other)?;
            let encrypted = TlsAcceptor::from(self.current.get()).accept(stream).await?;
            let has_certificate = encrypted.get_ref().1.peer_certificates().is_some();
            if !has_certificate && self.trust.as_deref().is_some_and(|trust| !trust.admits_unauthenticated()) {
                let problem = "the client has no certificate, and only members of the cluster may call this port";
                return Err(io::Error::new(io::ErrorKind::PermissionDenied, problem));
            }
            Ok(Either::Left(encrypted))
        };
        let late = |_| io::Error::new(io::ErrorKind::TimedOut, "the TLS handshake timed out");
        tokio::time::timeout(HANDSHAKE_TIMEOUT, handshake).await.map_err(late)?
    }
}

impl fmt::Debug for ListenerTlsAcceptor {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("ListenerTlsAcceptor").field("files", &self.files).finish_non_exhaustive()
    }
}

/// Responds with 400 to a client that seems to speak HTTP, and just closes any other connection.
async fn refuse_plain_text(mut stream: TcpStream, first: u8) -> io::Error {
    let answer = async {
        if first.is_ascii_uppercase() {
            stream.write_all(PLAIN_TEXT_ANSWER).await?;
            stream.shutdown().await?;
            // Read and discard the rest of the request. Closing a socket with unread bytes resets the connection, and the client could lose
            // the response.
            let mut rest = stream.take(PLAIN_TEXT_BYTES_MAX as u64);
            tokio::io::copy(&mut rest, &mut tokio::io::sink()).await?;
        }
        io::Result::Ok(())
    };
    let _ = tokio::time::timeout(PLAIN_TEXT_TIMEOUT, answer).await;
    io::Error::new(io::ErrorKind::InvalidData, "the client sent plain text to a port that requires TLS")
}

/// Reads the certificate, the key and, if client certificates are requested, the CA certificates, in this order.
fn read(files: Option<&ListenerTlsFiles>) -> Result<Vec<Pem>, TlsError> {
    let Some(files) = files else { return Ok(Vec::new()) };
    [Some(&files.cert), Some(&files.key), files.client_ca.as_ref()]
        .into_iter()
        .flatten()
        .map(|path| Pem::read(path))
        .collect()
}

fn config(files: Option<&ListenerTlsFiles>, sources: &Sources) -> Result<ServerConfig, TlsError> {
    let (own, authorities) = match &sources.files[..] {
        [certificate, key, authorities @ ..] => (Some(certificate.certified_key(key)?), authorities.first()),
        _ => (None, None),
    };
    let secret = sources.secret.as_ref();
    let is_required = files.is_some_and(|files| files.client_auth == ClientAuth::Require);
    let verifier = client_verifier(authorities, is_required, secret)?;
    let certificates = ServerCertificates { own, secret: secret.map(ClusterSecret::certified_key).transpose()? };
    let builder = ServerConfig::builder_with_provider(provider()).with_safe_default_protocol_versions();
    let builder = builder.map_err(invalid_config)?.with_client_cert_verifier(verifier);
    let mut config = builder.with_cert_resolver(Arc::new(certificates));
    config.alpn_protocols = vec![b"h2".to_vec(), b"http/1.1".to_vec()];
    Ok(config)
}

fn client_verifier(
    authorities: Option<&Pem>,
    is_required: bool,
    secret: Option<&ClusterSecret>,
) -> Result<Arc<dyn ClientCertVerifier>, TlsError> {
    let mut roots = authorities.map_or_else(|| Ok(RootCertStore::empty()), Pem::roots)?;
    if let Some(secret) = secret {
        roots = secret.extend_roots(roots)?;
    }
    if roots.is_empty() {
        return Ok(WebPkiClientVerifier::no_client_auth());
    }
    let mut verifier = WebPkiClientVerifier::builder_with_provider(Arc::new(roots), provider());
    // With the secret, `accept` decides about clients without a certificate, because the answer changes while the process runs.
    if !is_required || secret.is_some() {
        verifier = verifier.allow_unauthenticated();
    }
    verifier.build().map_err(invalid_config)
}

/// Presents the cluster's secret to a client that asks for its name, and the operator's certificate to all others.
#[derive(Debug)]
struct ServerCertificates {
    own: Option<Arc<CertifiedKey>>,
    secret: Option<Arc<CertifiedKey>>,
}

impl ResolvesServerCert for ServerCertificates {
    fn resolve(&self, hello: ClientHello<'_>) -> Option<Arc<CertifiedKey>> {
        if hello.server_name() == Some(SECRET_SERVER_NAME) { self.secret.clone() } else { self.own.clone() }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_answer_to_plain_text_is_as_long_as_it_says() {
        let text = std::str::from_utf8(PLAIN_TEXT_ANSWER).unwrap();
        let (head, body) = text.split_once("\r\n\r\n").unwrap();
        assert!(head.ends_with(&format!("Content-Length: {}", body.len())), "{} bytes", body.len());
    }
}
