//! The flags that every command shares: which server to use, and with which tenant, token and certificates.

use std::path::{Path, PathBuf};

use anyhow::{Context as _, ensure};
use clap::{Args, Parser};
use flamelake_client::findings::{web_ui_tenant_parameters, web_ui_url_parameters};
use flamelake_client::{Client, ClientOptions};
use flamelake_config::{Secret, read_text, trim_blank_lines};
use flamelake_detection::finding::Finding;
use url::Url;
use url::form_urlencoded::Serializer;

use crate::session;

/// The flags that select the server and the credentials for it.
#[derive(Clone, Debug, Default, Args)]
#[command(next_help_heading = "Server")]
pub(crate) struct Target {
    /// Address of the server's public port.
    #[arg(long, global = true, env = "FLAMELAKE_URL", default_value = "http://127.0.0.1:4040")]
    pub(crate) url: String,
    /// Tenant. Required if multi-tenancy is on.
    #[arg(long, global = true, env = "FLAMELAKE_TENANT")]
    pub(crate) tenant: Option<String>,
    /// Request token. Required if the server has auth.tokens-file. Prefer the environment variable, because other users of this machine can
    /// see command lines.
    #[arg(long, global = true, env = "FLAMELAKE_TOKEN", hide_env_values = true, value_parser = secret)]
    pub(crate) token: Option<Secret>,
    /// File that contains the request token, for example a mounted secret.
    #[arg(long, global = true, env = "FLAMELAKE_TOKEN_FILE", value_name = "FILE")]
    pub(crate) token_file: Option<PathBuf>,
    /// PEM file with the CA certificates that signed the server's certificate. Default: the CA certificates of this machine.
    #[arg(long, global = true, env = "FLAMELAKE_TLS_CA", value_name = "FILE")]
    pub(crate) tls_ca: Option<PathBuf>,
    /// PEM file with a client certificate, if the server requires one. The private key is in the same file or in --tls-key.
    #[arg(long, global = true, env = "FLAMELAKE_TLS_CERT", value_name = "FILE")]
    pub(crate) tls_cert: Option<PathBuf>,
    /// PEM file with the private key of --tls-cert.
    #[arg(long, global = true, env = "FLAMELAKE_TLS_KEY", value_name = "FILE")]
    pub(crate) tls_key: Option<PathBuf>,
}

pub(crate) fn secret(text: &str) -> Result<Secret, std::convert::Infallible> {
    Ok(Secret::new(text))
}

/// Returns the secret from the command line, or else reads it from the file, without the blank lines around it.
pub(crate) fn secret_or_file(given: Option<Secret>, file: Option<&Path>, flag: &str) -> anyhow::Result<Option<Secret>> {
    let (None, Some(file)) = (&given, file) else { return Ok(given) };
    // The error leaves out the path, because the secret itself may be written there by mistake.
    let text = read_text(file).with_context(|| format!("cannot read the file that {flag} names"))?;
    let text = trim_blank_lines(&text);
    ensure!(
        !text.is_empty(),
        "{flag} {}: the file is empty, but it must contain the token or password",
        file.display()
    );
    Ok(Some(Secret::new(text)))
}

/// Like [`secret_or_file`], for a token. Trims whitespace, and rejects a token with several lines.
pub(crate) fn token_or_file(given: Option<Secret>, file: Option<&Path>, flag: &str) -> anyhow::Result<Option<Secret>> {
    let Some(secret) = secret_or_file(given, file, flag)? else { return Ok(None) };
    let token = secret.expose().trim();
    ensure!(!token.contains('\n'), "{flag}: the token has several lines: keep only the line with the token itself");
    Ok(Some(Secret::new(token)))
}

impl Target {
    pub(crate) fn client(&self) -> anyhow::Result<Client> {
        let token = token_or_file(self.token.clone(), self.token_file.as_deref(), "--token-file")?;
        let token = token.or_else(|| session::load(&self.url));
        let Self { url, tenant, tls_ca, tls_cert, tls_key, .. } = self.clone();
        Client::new(&ClientOptions { url, tenant, token, tls_ca, tls_cert, tls_key })
    }

    /// The address of a service's flame graph in the web UI.
    pub(crate) fn service_link(&self, client: &Client, service: &str) -> String {
        self.link(client, &[("service", service)])
    }

    /// Returns a link to the web UI with the given query parameters and the tenant.
    pub(crate) fn link(&self, client: &Client, parameters: &[(&str, &str)]) -> String {
        self.link_in_tenant(client, parameters, "")
    }

    /// The address of a finding's evidence in the web UI.
    pub(crate) fn finding_link(&self, client: &Client, finding: &Finding) -> String {
        self.link_in_tenant(client, &web_ui_url_parameters(finding), &finding.tenant)
    }

    fn link_in_tenant(&self, client: &Client, parameters: &[(&str, &str)], owner: &str) -> String {
        let mut query = Serializer::new(String::new());
        query.extend_pairs(parameters).extend_pairs(web_ui_tenant_parameters(self.tenant.as_deref(), owner));
        format!("{}?{}", page(client.base_url()), query.finish())
    }
}

/// A parser for only the flags that select the server and the credentials, such as `--url`. It also reads their environment variables.
#[derive(Debug, Parser)]
pub(crate) struct ServerFlags {
    #[command(flatten)]
    target: Target,
}

impl ServerFlags {
    pub(crate) fn client(flags: Vec<String>) -> anyhow::Result<Client> {
        Self::try_parse_from(std::iter::once("flamelake".to_owned()).chain(flags))?.target.client()
    }
}

/// Makes a server write a tenant's recent profiles to blocks.
pub async fn flush_tenant(url: &str, tenant: &str) -> anyhow::Result<()> {
    let client = ServerFlags::client(vec![format!("--url={url}"), format!("--tenant={tenant}")])?;
    client.post_form(&format!("ingester/flush?tenant={tenant}"), "").await.map(|_| ())
}

/// Returns the address of the web UI for links, without any user name or password.
pub(crate) fn page(base: &str) -> String {
    let Ok(mut url) = Url::parse(&format!("{base}/")) else { return "/".to_owned() };
    // Ignore the results: removing the user name and the password fails only for URLs that cannot contain them.
    let _ = (url.set_username(""), url.set_password(None));
    url.to_string()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn links_tell_no_password() {
        assert_eq!(page("http://127.0.0.1:4040"), "http://127.0.0.1:4040/");
        assert_eq!(page("https://me:secret@a.example/profiles"), "https://a.example/profiles/");
    }
}
