//! One agent sends the profiles of many teams, and patterns name many tenants (docs/design/teams.md).

mod ways_in;
mod patterns;
mod rules;
mod whole;
mod added_up;
mod changes;
mod kills;
mod alerts;
mod dismissals;

use std::collections::BTreeMap;

use anyhow::{Context as _, ensure};
use flamelake_api::push::v1::PushRequest;
use flamelake_integration_tests::answers::{TimeRange, query_cpu_tree, tree_total};
use flamelake_integration_tests::server::flamelake_command;
use flamelake_integration_tests::{Client, Server, ServerOptions, cpu_profile, push_request};
use serde_json::Value;
use tempfile::TempDir;

/// The line of the limits file that splits the pushes of the tenant `pods`.
const SPLIT: &str = "pods: {tenant_from_label: namespace, tenant_prefix: ns-}";

/// A server that requires tokens.
struct Platform {
    server: Server,
    /// The secret of each token, by its name.
    tokens: BTreeMap<&'static str, String>,
    folder: TempDir,
}

impl Platform {
    /// `limits` are the lines below `overrides`. Each token has a name, tenants and permissions. The token `operator` always exists.
    async fn start(limits: &[&str], grants: &[(&'static str, &str, &str)]) -> anyhow::Result<Self> {
        Self::start_with(ServerOptions::new(), limits, grants).await
    }

    async fn start_with(
        options: ServerOptions,
        limits: &[&str],
        grants: &[(&'static str, &str, &str)],
    ) -> anyhow::Result<Self> {
        let folder = tempfile::tempdir()?;
        let (mut tokens, mut lines) = (BTreeMap::new(), String::new());
        for &(name, tenants, rights) in grants.iter().chain(&[("operator", "*", "admin,push,query")]) {
            let drawn =
                flamelake_command()?.args(["token", "--for", tenants, "--right", rights, "--name", name]).output()?;
            let (token, line) = str::from_utf8(&drawn.stdout)?.split_once('\n').context("a token and its line")?;
            tokens.insert(name, token.to_owned());
            lines.push_str(line);
        }
        let [limits_file, tokens_file] = ["limits.yaml", "tokens"].map(|name| folder.path().join(name));
        std::fs::write(&limits_file, format!("overrides:\n  {}\n", limits.join("\n  ")))?;
        std::fs::write(&tokens_file, lines)?;
        let options = options
            .multitenant()
            .flag("validation.reject-older-than=0")
            .flag(&format!("runtime-config.file={}", limits_file.display()))
            .flag(&format!("auth.tokens-file={}", tokens_file.display()));
        Ok(Self { server: Server::start(options).await?, tokens, folder })
    }

    /// An empty `tenant` sends no header.
    fn client(&self, token: &str, tenant: &str) -> Client {
        let client = if tenant.is_empty() { self.server.client() } else { self.server.tenant(tenant) };
        client.with_authorization(&format!("Bearer {}", self.tokens[token]))
    }

    /// Runs `flamelake admin WORDS` with a token. Returns its output, or fails with it.
    fn admin(&self, token: &str, words: &str) -> anyhow::Result<String> {
        self.run(token, &format!("admin {words}"))
    }

    /// Like [`Self::admin`], for any command.
    fn run(&self, token: &str, words: &str) -> anyhow::Result<String> {
        let mut command = flamelake_command()?;
        command.args(words.split(' '));
        let output =
            command.env("FLAMELAKE_URL", self.server.url()).env("FLAMELAKE_TOKEN", &self.tokens[token]).output()?;
        ensure!(output.status.success(), "{}", String::from_utf8_lossy(&output.stderr));
        Ok(String::from_utf8(output.stdout)?)
    }

    /// The CPU time that the tenants have stored, as the operator sees it.
    async fn stored(&self, tenants: &str) -> anyhow::Result<i64> {
        total(&self.client("operator", tenants)).await
    }
}

async fn total(client: &Client) -> anyhow::Result<i64> {
    Ok(tree_total(&query_cpu_tree(client, "{}", TimeRange::around_now()).await?))
}

/// Sends a GET request with encoded parameters, and fails with the response unless it is a success.
async fn get(client: &Client, path: &str, parameters: &[(&str, &str)]) -> anyhow::Result<Value> {
    let url = reqwest::Url::parse_with_params("http://localhost", parameters)?;
    let response =
        client.request(reqwest::Method::GET, &format!("{path}?{}", url.query().unwrap_or_default())).send().await?;
    let status = response.status();
    let text = response.text().await?;
    ensure!(status.is_success(), "{status} {text}");
    Ok(serde_json::from_str(&text)?)
}

/// Like [`get`], for a POST request with a JSON body.
async fn post(client: &Client, path: &str, body: &Value) -> anyhow::Result<Value> {
    let (status, answer) = client.json(path, body).await?;
    ensure!((200..300).contains(&status), "{status} {answer}");
    Ok(answer)
}

/// Iterates over a JSON array. Responses leave out empty arrays.
fn items(array: &Value) -> impl Iterator<Item = &Value> {
    array.as_array().into_iter().flatten()
}

/// Builds a request with one profile of the service `web` for each namespace, with the given value.
fn request(profiles: &[(&str, i64)], time_ns: i64) -> PushRequest {
    let series = profiles.iter().flat_map(|(namespace, value)| {
        let labels = [("__name__", "process_cpu"), ("service_name", "web"), ("namespace", *namespace)];
        push_request(&labels, vec![(cpu_profile(&format!("main;work {value}"), time_ns), "")]).series
    });
    PushRequest { series: series.collect() }
}

/// Fails unless `outcome` is an error whose message contains `words`.
fn expect_refusal<T: std::fmt::Debug>(outcome: anyhow::Result<T>, words: &str) -> anyhow::Result<()> {
    ensure!(
        outcome.as_ref().is_err_and(|error| format!("{error:#}").contains(words)),
        "expected {words:?}: {outcome:?}"
    );
    Ok(())
}
