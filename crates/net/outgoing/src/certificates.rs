//! TLS configuration with custom certificates. As in curl, a trusted certificate is accepted both as a CA and as a
//! server's own self-signed certificate.

use std::sync::Arc;

use anyhow::ensure;
use reqwest::{ClientBuilder, Identity};
use rustls::client::danger::{HandshakeSignatureValid, ServerCertVerified, ServerCertVerifier};
use rustls::client::{WebPkiServerVerifier, verify_server_name};
use rustls::pki_types::pem::PemObject as _;
use rustls::pki_types::{CertificateDer, PrivateKeyDer, ServerName, UnixTime};
use rustls::server::ParsedCertificate;
use rustls::{CertificateError, ClientConfig, DigitallySignedStruct, Error, RootCertStore, SignatureScheme};

/// The TLS certificates of an HTTP client. By default, the client trusts the system's CA certificates and has no client
/// certificate.
#[derive(Clone, Debug, Default)]
pub struct HttpClientCertificates {
    /// The TLS configuration that trusts custom CA certificates, if any are set. It also contains the client certificate, because reqwest
    /// ignores its other TLS settings when it gets this configuration.
    own_trust: Option<ClientConfig>,
    identity: Option<Identity>,
}

impl HttpClientCertificates {
    /// Parses PEM data. `trusted_ca_pem` replaces the system's CA certificates. `client_cert_and_key_pem` contains a client certificate and
    /// its private key.
    pub fn from_pem(trusted_ca_pem: Option<&[u8]>, client_cert_and_key_pem: Option<&[u8]>) -> anyhow::Result<Self> {
        let own_trust =
            trusted_ca_pem.map(|trusted_ca_pem| configure(trusted_ca_pem, client_cert_and_key_pem)).transpose()?;
        Ok(Self { own_trust, identity: client_cert_and_key_pem.map(Identity::from_pem).transpose()? })
    }

    pub(crate) fn apply(&self, builder: ClientBuilder) -> ClientBuilder {
        match (&self.own_trust, &self.identity) {
            (Some(config), _) => builder.tls_backend_preconfigured(config.clone()),
            (None, Some(identity)) => builder.identity(identity.clone()),
            (None, None) => builder,
        }
    }
}

#[derive(Debug)]
struct Verifier {
    trusted: Vec<CertificateDer<'static>>,
    usual: Arc<WebPkiServerVerifier>,
}

fn configure(trusted: &[u8], identity: Option<&[u8]>) -> anyhow::Result<ClientConfig> {
    let read = |pem| CertificateDer::pem_slice_iter(pem).collect::<Result<Vec<_>, _>>();
    let trusted = read(trusted)?;
    let mut roots = RootCertStore::empty();
    let provider = Arc::new(rustls::crypto::aws_lc_rs::default_provider());
    ensure!(
        roots.add_parsable_certificates(trusted.clone()).0 > 0,
        "the CA file contains no PEM certificate that can be parsed: use a file with a valid `-----BEGIN CERTIFICATE-----` block"
    );
    let usual = WebPkiServerVerifier::builder_with_provider(roots.into(), Arc::clone(&provider)).build()?;
    let builder = ClientConfig::builder_with_provider(provider).with_safe_default_protocol_versions()?;
    let builder = builder.dangerous().with_custom_certificate_verifier(Arc::new(Verifier { trusted, usual }));
    Ok(match identity {
        Some(pem) => builder.with_client_auth_cert(read(pem)?, PrivateKeyDer::from_pem_slice(pem)?)?,
        None => builder.with_no_client_auth(),
    })
}

impl ServerCertVerifier for Verifier {
    fn verify_server_cert(
        &self,
        own: &CertificateDer<'_>,
        chain: &[CertificateDer<'_>],
        name: &ServerName<'_>,
        ocsp: &[u8],
        now: UnixTime,
    ) -> Result<ServerCertVerified, Error> {
        match self.usual.verify_server_cert(own, chain, name, ocsp, now) {
            // Accept a self-signed server certificate that the user explicitly trusts. OpenSSL marks such certificates as CAs, and the
            // verifier, webpki, rejects a CA as a server certificate. webpki has already checked the validity period when it returns this
            // error.
            Err(Error::InvalidCertificate(CertificateError::Other(why)))
                if format!("{why:?}").contains("CaUsedAsEndEntity") && self.trusted.iter().any(|it| it == own) =>
            {
                verify_server_name(&ParsedCertificate::try_from(own)?, name).map(|()| ServerCertVerified::assertion())
            }
            verdict => verdict,
        }
    }

    fn verify_tls12_signature(
        &self,
        message: &[u8],
        own: &CertificateDer<'_>,
        signed: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        self.usual.verify_tls12_signature(message, own, signed)
    }

    fn verify_tls13_signature(
        &self,
        message: &[u8],
        own: &CertificateDer<'_>,
        signed: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        self.usual.verify_tls13_signature(message, own, signed)
    }

    fn supported_verify_schemes(&self) -> Vec<SignatureScheme> {
        self.usual.supported_verify_schemes()
    }
}
