//! The TLS configuration keys: `server.{http,grpc,admin}-tls-*` for ports and `rpc.tls-*` for calls to other processes. Also
//! `server.path-prefix`, for a proxy in front of the public port.

use std::path::PathBuf;

use flamelake_config::CaseInsensitiveKeyword;

use super::files::TlsError;

flamelake_config::section! {
    /// TLS of the public port: certificate files, and the path behind a proxy. The server checks certificate files every 10 s. If a file is
    /// invalid, the last valid version stays in use.
    pub struct HttpTlsConfig {
        /// PEM file with the certificate and its chain. Empty: no TLS.
        "server.http-tls-cert-path" => pub cert_path: String = String::new(),
        /// PEM file with the key of the certificate.
        "server.http-tls-key-path" => pub key_path: String = String::new(),
        /// PEM file with the CA certificates of clients.
        "server.http-tls-client-ca" | "server.http-tls-ca-path" => pub client_ca: String = String::new(),
        /// Client certificates: `none` = not requested, `request` = checked if the client sends one, `require` = required.
        "server.http-tls-client-auth" => pub client_auth: CaseInsensitiveKeyword = "none".into(),
        /// Path below which a reverse proxy serves this server, for example `/profiles`, if the proxy passes the path on unchanged. The
        /// public and the admin port then serve every route with and without this prefix. Not needed if the proxy removes the prefix.
        "server.path-prefix" => pub path_prefix: String = String::new(),
    }
}

flamelake_config::section! {
    /// TLS of the internal gRPC port: certificate files of the members of a cluster.
    pub struct GrpcTlsConfig {
        /// PEM file with the certificate and its chain. Empty: the cluster's secret, which the members share through the bucket.
        "server.grpc-tls-cert-path" => pub cert_path: String = String::new(),
        /// PEM file with the key of the certificate.
        "server.grpc-tls-key-path" => pub key_path: String = String::new(),
        /// PEM file with the CA certificates of clients.
        "server.grpc-tls-client-ca" | "server.grpc-tls-ca-path" => pub client_ca: String = String::new(),
        /// What a client must present: `none` = the cluster's secret, `require` = a certificate from these CAs (`rpc.tls-cert-path`),
        /// `request` = one of the two.
        "server.grpc-tls-client-auth" => pub client_auth: CaseInsensitiveKeyword = "none".into(),
    }
}

flamelake_config::section! {
    /// TLS of the admin port: certificate files.
    pub struct AdminTlsConfig {
        /// PEM file with the certificate and its chain. Empty: no TLS.
        "server.admin-tls-cert-path" => pub cert_path: String = String::new(),
        /// PEM file with the key of the certificate.
        "server.admin-tls-key-path" => pub key_path: String = String::new(),
        /// PEM file with the CA certificates of clients.
        "server.admin-tls-client-ca" | "server.admin-tls-ca-path" => pub client_ca: String = String::new(),
        /// Client certificates: `none` = not requested, `request` = checked if the client sends one, `require` = required.
        "server.admin-tls-client-auth" => pub client_auth: CaseInsensitiveKeyword = "none".into(),
    }
}

flamelake_config::section! {
    /// TLS of calls between processes: certificate files.
    pub struct PeerTlsConfig {
        /// If true, the other members present certificates of their own instead of the cluster's secret. This also applies if one of the
        /// files below is set.
        "rpc.tls-enabled" => pub enabled: bool = false,
        /// PEM file with the CA certificates of the internal ports. Empty: the CA certificates of the machine.
        "rpc.tls-ca-path" => pub ca_path: String = String::new(),
        /// PEM file with the client certificate of this process. Empty: the cluster's secret.
        "rpc.tls-cert-path" => pub cert_path: String = String::new(),
        /// PEM file with the key of the client certificate.
        "rpc.tls-key-path" => pub key_path: String = String::new(),
        /// Name that the certificates of all other processes must contain. Empty: the host under which each of them is called.
        "rpc.tls-server-name" => pub server_name: String = String::new(),
        /// If true, a process with its own certificates also works with members that use the cluster's secret. Set this while you add or
        /// remove certificates in a running cluster.
        "rpc.tls-optional" => pub optional: bool = false,
    }
}

/// Whether a port requests client certificates.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ClientAuth {
    /// No certificate is requested.
    None,
    /// A certificate is optional, but verified if the client sends one.
    Request,
    /// A valid certificate is required.
    Require,
}

/// The files of a port with TLS: the certificate, its key and, for mutual TLS, the CA certificates of clients.
#[derive(Clone, Debug)]
pub struct ListenerTlsFiles {
    pub(super) cert: PathBuf,
    pub(super) key: PathBuf,
    pub(super) client_ca: Option<PathBuf>,
    pub(super) client_auth: ClientAuth,
    /// Whether members without certificates of their own are accepted too.
    pub(super) is_optional: bool,
}

impl ListenerTlsFiles {
    /// Whether the port accepts only clients with a certificate from one of its CAs.
    pub(super) fn requires_client_certificate(&self) -> bool {
        self.client_auth == ClientAuth::Require && !self.is_optional
    }

    /// Returns the files of the public port, or `None` if it uses plain text.
    pub fn for_public_port(config: &HttpTlsConfig) -> Result<Option<Self>, TlsError> {
        let HttpTlsConfig { cert_path, key_path, client_ca, client_auth, path_prefix: _ } = config;
        Self::from_keys("server.http-tls", [cert_path, key_path, client_ca], client_auth)
    }

    /// Returns the files of the internal port, or `None` if it has only the cluster's secret.
    pub(super) fn for_internal_port(config: &GrpcTlsConfig, peers: &PeerTlsConfig) -> Result<Option<Self>, TlsError> {
        let GrpcTlsConfig { cert_path, key_path, client_ca, client_auth } = config;
        let files = Self::from_keys("server.grpc-tls", [cert_path, key_path, client_ca], client_auth)?;
        Ok(files.map(|files| Self { is_optional: peers.optional, ..files }))
    }

    /// Returns the files of the admin port, or `None` if it uses plain text.
    pub fn for_admin_port(config: &AdminTlsConfig) -> Result<Option<Self>, TlsError> {
        let AdminTlsConfig { cert_path, key_path, client_ca, client_auth } = config;
        Self::from_keys("server.admin-tls", [cert_path, key_path, client_ca], client_auth)
    }

    /// Checks that the TLS configuration keys of a port are consistent. Returns `None` for plain text. The error names the invalid key.
    fn from_keys(
        prefix: &'static str,
        [cert, key, client_ca]: [&String; 3],
        client_auth: &CaseInsensitiveKeyword,
    ) -> Result<Option<Self>, TlsError> {
        let wrong = |problem: &str| Err(TlsError::Config { problem: format!("{prefix}-{problem}") });
        let client_auth = match client_auth.as_str() {
            "none" | "" => ClientAuth::None,
            "request" => ClientAuth::Request,
            "require" => ClientAuth::Require,
            other => return wrong(&format!("client-auth is {other:?}: use none, request or require")),
        };
        if cert.is_empty() != key.is_empty() {
            return wrong(&format!("cert-path and {prefix}-key-path must be set together"));
        }
        if (client_auth == ClientAuth::None) != client_ca.is_empty() {
            return wrong(&format!("client-auth (request or require) and {prefix}-client-ca must be set together"));
        }
        if cert.is_empty() {
            // Without a server certificate, the port uses plain text. If a client CA is configured, that is an error, because the operator
            // expects TLS.
            return if client_ca.is_empty() {
                Ok(None)
            } else {
                wrong(&format!("client-ca requires {prefix}-cert-path too"))
            };
        }
        let client_ca = (!client_ca.is_empty()).then(|| client_ca.into());
        Ok(Some(Self { cert: cert.into(), key: key.into(), client_ca, client_auth, is_optional: false }))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn half_a_configuration_is_refused_by_its_keys() {
        let of = |texts: [&str; 4]| {
            let texts = texts.map(str::to_owned);
            let found =
                ListenerTlsFiles::from_keys("server.http-tls", [&texts[0], &texts[1], &texts[2]], &(&*texts[3]).into());
            found.map(|files| files.map(|files| files.client_auth)).map_err(|error| error.to_string())
        };
        assert_eq!(of(["", "", "", "none"]), Ok(None));
        assert_eq!(of(["c", "k", "", "none"]), Ok(Some(ClientAuth::None)));
        assert_eq!(of(["c", "k", "ca", "Require"]), Ok(Some(ClientAuth::Require)));
        for (texts, message) in [
            (["c", "", "", "none"], "server.http-tls-key-path must be set together"),
            (["", "k", "", "none"], "server.http-tls-cert-path and"),
            (["c", "k", "", "require"], "server.http-tls-client-ca must be set together"),
            (["c", "k", "ca", "none"], "server.http-tls-client-auth (request or require)"),
            (["", "", "ca", "require"], "server.http-tls-client-ca requires server.http-tls-cert-path"),
            (["c", "k", "ca", "always"], "use none, request or require"),
        ] {
            assert!(of(texts).unwrap_err().contains(message), "{texts:?}: {:?}", of(texts));
        }
    }
}
