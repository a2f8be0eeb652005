//! `flamelake token`: generates a request token. It needs no server, because access is granted by adding the token's line to
//! `auth.tokens-file`.

use anyhow::Error;
use clap::Args;
use flamelake_auth::{TokenGrant, generate_datadog_token, generate_token};

use crate::output::terminal::{print_to_stderr, print_to_stdout};

#[derive(Debug, Args)]
pub(crate) struct Token {
    /// Tenant that the token gives access to; a pattern such as `~ns-*` for many, or `*` for all. Can be repeated.
    #[arg(long = "for", required = true, value_name = "TENANT")]
    tenants: Vec<String>,
    /// Permission of the token: push, query, delete, write-settings, admin. Can be repeated.
    #[arg(long = "right", required = true, value_name = "PERMISSION")]
    rights: Vec<String>,
    /// Name of the token's user. It is written as a note at the end of the line for auth.tokens-file.
    #[arg(long, default_value = "")]
    name: String,
    /// Make a token of 32 hexadecimal digits, which Datadog's profiler for Java requires of DD_API_KEY.
    #[arg(long)]
    datadog: bool,
}

impl Token {
    pub(crate) fn run(self) -> anyhow::Result<()> {
        let grant = TokenGrant::parse(&self.tenants.join(","), &self.rights.join(",")).map_err(Error::msg)?;
        for warning in &grant.tenants.list_warnings() {
            print_to_stderr(warning);
        }
        let generate = if self.datadog { generate_datadog_token } else { generate_token };
        let drawn = generate(&grant, &self.name).map_err(Error::msg)?;
        print_to_stdout(&format!("{}\n{}\n", drawn.token.expose(), drawn.line))
    }
}
