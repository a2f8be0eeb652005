//! The configuration keys of single sign-on.

use std::time::Duration;

use anyhow::{Context as _, ensure};
use flamelake_config::Secret;
use flamelake_outgoing::HttpClientCertificates;

flamelake_config::section! {
    /// Single sign-on: users sign in to the web UI and the command line through an OpenID Connect provider (`docs/sign-on.md`).
    pub struct SignOnConfig {
        /// Issuer of the OpenID Connect provider, for example `https://sso.example.org/realms/main`. Requires `auth.tokens-file`, in which
        /// lines of the form `group:NAME TENANTS PERMISSIONS` define what each group may do. Empty: single sign-on is disabled.
        "auth.oidc.issuer-url" => pub issuer_url: String = String::new(),
        /// Client ID of Flamelake at the provider.
        "auth.oidc.client-id" => pub client_id: String = String::new(),
        /// Client secret of Flamelake at the provider. Empty: the provider treats Flamelake as a public client.
        "auth.oidc.client-secret" => pub client_secret: Secret = Secret::default(),
        /// URL of the web UI as browsers see it, for example `https://profiles.example.org`. Register it at the provider as redirect URL,
        /// followed by `/auth/callback`.
        "auth.oidc.external-url" => pub external_url: String = String::new(),
        /// PEM file with the CA certificates that the provider's certificate is checked against. Empty: the CA certificates of the
        /// machine.
        "auth.oidc.tls-ca-path" => pub tls_ca_path: String = String::new(),
        /// Scopes to request from the provider; `openid` is always added. Empty: `openid`, `profile` and `email`, and also `groups` if the
        /// provider lists that scope.
        "auth.oidc.scopes" => pub scopes: Vec<String> = Vec::new(),
        /// Claim that contains the list of a user's groups. Dots lead into a nested claim, as in `realm_access.roles`.
        "auth.oidc.groups-claim" => pub groups_claim: String = "groups".to_owned(),
        /// Secret that encrypts sessions: at least 32 characters, and the same in all processes that serve the web UI. Changing it ends all
        /// sessions.
        "auth.oidc.session-secret" => pub session_secret: Secret = Secret::default(),
        /// How long a user stays signed in.
        "auth.oidc.session-lifetime" => pub session_lifetime: Duration = Duration::from_secs(12 * 3600),
    }
}

impl SignOnConfig {
    /// Checks that the keys are consistent, without contacting the provider. `has_tokens_file` says whether `auth.tokens-file` is set.
    pub fn validate(&self, has_tokens_file: bool) -> anyhow::Result<()> {
        if self.issuer_url.is_empty() {
            return Ok(());
        }
        ensure!(
            has_tokens_file,
            "auth.oidc.issuer-url needs auth.tokens-file to be set too, because that file defines the permissions of each group of users"
        );
        ensure!(!self.client_id.is_empty(), "auth.oidc.issuer-url needs auth.oidc.client-id to be set too");
        for (key, text) in [("issuer-url", &self.issuer_url), ("external-url", &self.external_url)] {
            let is_url =
                url::Url::parse(text).is_ok_and(|url| matches!(url.scheme(), "http" | "https") && url.has_host());
            ensure!(is_url, "auth.oidc.{key} is not an http or https URL");
        }
        self.read_ca_certificates().map(drop)
    }

    /// Reads the file of `auth.oidc.tls-ca-path`, if the key is set.
    pub(crate) fn read_ca_certificates(&self) -> anyhow::Result<HttpClientCertificates> {
        let path = &self.tls_ca_path;
        let pem = (!path.is_empty()).then(|| std::fs::read(path)).transpose();
        let pem = pem.with_context(|| format!("cannot read auth.oidc.tls-ca-path {path}"))?;
        HttpClientCertificates::from_pem(pem.as_deref(), None)
            .with_context(|| format!("auth.oidc.tls-ca-path {path} does not contain a certificate in PEM format"))
    }
}
