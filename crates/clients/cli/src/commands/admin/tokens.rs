//! `flamelake admin tokens`: creates, lists and revokes request tokens.

use std::path::PathBuf;

use anyhow::bail;
use axum::http::Method;
use clap::{Args, Subcommand};
use flamelake_auth::{TenantScope, hash_token};
use flamelake_runtime::clock::SystemClock;
use flamelake_wire::admin::CreateTokenRequest;
use serde_json::json;

use super::api::ApiArgs;
use crate::exit::ErrorWithExitCode;
use crate::output::rows::CliOutputFormat;
use crate::output::terminal::{print_to_stderr, print_to_stdout};
use crate::target::token_or_file;
use crate::time;

const COLUMNS: [&str; 10] = [
    "name",
    "state",
    "tenants",
    "rights",
    "source",
    "expires_at_ms",
    "last_used_at_ms",
    "last_used_from",
    "id",
    "created_by",
];
/// Minimum length of a user-supplied token. A shorter token could be recovered from its hash by brute force.
const SECRET_BYTES_MIN: usize = 32;

#[derive(Debug, Args)]
#[command(after_help = "Example:
  flamelake admin tokens create acme-agents-2027 --for acme --right push --expires 365d")]
pub(crate) struct Tokens {
    #[command(subcommand)]
    command: Option<Command>,
    #[command(flatten)]
    api: ApiArgs,
}

#[derive(Debug, Subcommand)]
enum Command {
    /// List the tokens, or those of --tenant, and when and from where each was last used.
    List,
    /// Create a token and print it. The server stores only its hash.
    Create(Create),
    /// Make all processes refuse a token.
    Revoke {
        /// Name of the token.
        name: String,
        /// Tenant that the token belongs to. Needed if several tenants have a token of this name. Repeat the flag if the token is for
        /// several tenants.
        #[arg(long = "for", value_name = "TENANT")]
        tenants: Vec<String>,
    },
}

#[derive(Debug, Args)]
struct Create {
    /// Name of the token in lists and audit logs. It cannot be used for another token of the same tenants.
    name: String,
    /// Tenant that the token gives access to; a pattern such as `~ns-*` for many, or `*` for all. Can be repeated.
    #[arg(long = "for", required = true, value_name = "TENANT")]
    tenants: Vec<String>,
    /// Permission of the token: push, query, delete, write-settings, admin. Can be repeated.
    #[arg(long = "right", required = true, value_name = "PERMISSION")]
    rights: Vec<String>,
    /// How long the token is valid, or until when: 90d, 2027-06-30. Default: until it is revoked.
    #[arg(long, value_name = "WHEN")]
    expires: Option<String>,
    /// Use the token in this file instead of generating one. You can then run the command again, for example to change the expiry.
    #[arg(long, value_name = "FILE")]
    from_file: Option<PathBuf>,
}

impl Tokens {
    pub(super) async fn run(self) -> anyhow::Result<()> {
        let api = self.api.open()?;
        let answer = match &self.command {
            None | Some(Command::List) => {
                api.get(&["tokens"], &[("tenant", self.api.target.tenant.as_deref())]).await?["tokens"].take()
            }
            Some(Command::Revoke { name, tenants }) => {
                let tenants = (!tenants.is_empty()).then(|| tenants.join(","));
                api.call(Method::DELETE, &["tokens", name], &[("tenants", tenants.as_deref())], None).await?
            }
            Some(Command::Create(create)) => {
                // Without `--from-file`, creating a token that already exists is an error, and must leave that token unchanged. The
                // parameter `keep` tells the server not to update its expiry.
                let keep = [("keep", create.from_file.is_none().then_some("true"))];
                let answer = api.call(Method::PUT, &["tokens", &create.name], &keep, Some(create.to_body()?)).await?;
                let scope = TenantScope::parse(&create.tenants.join(","));
                for warning in scope.iter().flat_map(TenantScope::list_warnings) {
                    print_to_stderr(&warning);
                }
                match answer["token"].as_str() {
                    _ if self.api.output == CliOutputFormat::Json || create.from_file.is_some() => answer,
                    Some(token) => return print_to_stdout(&format!("{token}\n")),
                    // The token already existed, so the server did not return its secret. Fail, so that a script does not use the empty
                    // output as a token.
                    None => bail!(
                        "the token {} exists already, and its secret was shown only when it was created: choose another name",
                        create.name
                    ),
                }
            }
        };
        self.api.print(&answer, &COLUMNS)
    }
}

impl Create {
    fn to_body(&self) -> anyhow::Result<serde_json::Value> {
        let now_ms = SystemClock::shared().unix_nanos() / 1_000_000;
        let parse = |text: &str| {
            time::duration(text)
                .map(|span| now_ms.saturating_add(span.as_millis() as i64))
                .or_else(|_| time::parse_time_ms(text, now_ms))
        };
        let expires_at_ms = self.expires.as_deref().map(parse).transpose().map_err(ErrorWithExitCode::usage_error)?;
        let secret = token_or_file(None, self.from_file.as_deref(), "--from-file")?;
        let secret = secret.as_ref().map(|secret| secret.expose().trim());
        if secret.is_some_and(|text| text.len() < SECRET_BYTES_MIN || !text.bytes().all(|byte| byte.is_ascii_graphic()))
        {
            bail!(ErrorWithExitCode::Usage(format!(
                "the token in --from-file is invalid: the file needs one line of at least {SECRET_BYTES_MIN} ASCII characters without spaces"
            )));
        }
        let sha256 = secret.map(|text| hash_token(text.as_bytes()));
        Ok(json!(CreateTokenRequest {
            tenants: self.tenants.clone(),
            rights: self.rights.clone(),
            expires_at_ms,
            sha256
        }))
    }
}
