//! Server-side TLS. It performs the handshake on accepted connections, with a timeout and a limit on concurrent handshakes.

use std::fmt;
use std::io;
use std::sync::Arc;
use std::time::Duration;

use rustls::ServerConfig;
use rustls::server::WebPkiClientVerifier;
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::net::TcpStream;
use tokio::sync::Semaphore;
use tokio_rustls::TlsAcceptor;
use tokio_rustls::server::TlsStream;
use tokio_util::either::Either;

use super::config::{ClientAuth, ListenerTlsFiles};
use super::files::{Pem, Reloadable, TlsError, provider};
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
    files: ListenerTlsFiles,
    current: Reloadable<ServerConfig>,
    handshakes: Semaphore,
}

impl ListenerTlsAcceptor {
    /// Reads the files at startup. Fails if one of them is invalid.
    pub fn open(files: ListenerTlsFiles) -> Result<Self, TlsError> {
        let read = read(&files)?;
        let config = config(&files, &read)?;
        Ok(Self { current: Reloadable::new(read, config), files, handshakes: Semaphore::new(HANDSHAKES_MAX) })
    }

    /// Reloads the files for new connections, and returns whether they have changed. On an error, the last valid version stays in use.
    pub fn reload_if_changed(&self) -> Result<bool, TlsError> {
        self.current.rebuild_if_changed(read(&self.files)?, |read| config(&self.files, read))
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
                if self.files.accepts_plain_text {
                    return Ok(Either::Right(stream));
                }
                return Err(refuse_plain_text(stream, first[0]).await);
            }
            on_begin();
            let _permit = self.handshakes.acquire().await.map_err(io::Error::other)?;
            TlsAcceptor::from(self.current.get()).accept(stream).await.map(Either::Left)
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
fn read(files: &ListenerTlsFiles) -> Result<Vec<Pem>, TlsError> {
    [Some(&files.cert), Some(&files.key), files.client_ca.as_ref()]
        .into_iter()
        .flatten()
        .map(|path| Pem::read(path))
        .collect()
}

fn config(files: &ListenerTlsFiles, read: &[Pem]) -> Result<ServerConfig, TlsError> {
    let [certificate, key, authorities @ ..] = read else {
        return Err(TlsError::Config { problem: format!("{}-cert-path and its key are not given", files.prefix) });
    };
    let builder = ServerConfig::builder_with_provider(provider()).with_safe_default_protocol_versions();
    let builder = builder.map_err(|source| certificate.refused(source))?;
    let builder = match authorities.first() {
        None => builder.with_no_client_auth(),
        Some(authorities) => {
            let roots = Arc::new(authorities.roots()?);
            let verifier = WebPkiClientVerifier::builder_with_provider(roots, provider());
            let verifier =
                if files.client_auth == ClientAuth::Require { verifier } else { verifier.allow_unauthenticated() };
            let refused = |error: rustls::server::VerifierBuilderError| {
                authorities.refused(rustls::Error::General(error.to_string()))
            };
            builder.with_client_cert_verifier(verifier.build().map_err(refused)?)
        }
    };
    let config = builder.with_single_cert(certificate.certificates()?, key.key()?);
    let mut config = config.map_err(|source| certificate.refused(source))?;
    config.alpn_protocols = vec![b"h2".to_vec(), b"http/1.1".to_vec()];
    Ok(config)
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
