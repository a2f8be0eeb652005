//! Coding assistants query the server with the permissions of their token and for one tenant, over both MCP transports. The clients are the
//! official Python SDK and the MCP Inspector. A test reports a skip if its client is not installed.
#![expect(clippy::disallowed_methods, reason = "it waits for real clients")]

use std::io::Write as _;
use std::path::PathBuf;
use std::process::{Command, Output, Stdio};

use anyhow::{Context as _, ensure};
use flamelake_integration_tests::server::{binary_path, clients_dir};
use flamelake_integration_tests::{Server, ServerOptions, cpu_profile, now_ns, push_cpu};
use flamelake_testkit::tools;
use serde_json::{Value, json};

use crate::tenants::auth::generate_token;

const TOOLS: [&str; 12] = [
    "list_services",
    "service_overview",
    "rank_changes",
    "find_trace",
    "find_hotspots",
    "explore_flame_graph",
    "callers_and_callees",
    "compare",
    "find_function",
    "label_values",
    "cost_over_time",
    "list_findings",
];

fn client(name: &str) -> PathBuf {
    flamelake_testkit::cargo_package_dir().join("clients").join(name)
}

fn text(output: &Output) -> String {
    format!("{}{}", String::from_utf8_lossy(&output.stdout), String::from_utf8_lossy(&output.stderr))
}

/// Runs the Python MCP client, which makes these tool calls and prints the results as JSON.
async fn assistant(
    python: &PathBuf,
    mode: &str,
    headers: Value,
    words: &[&str],
    calls: Value,
) -> anyhow::Result<Output> {
    let mut command = Command::new(python);
    command.arg(client("mcp/ask.py")).arg(mode).arg(headers.to_string()).args(words).env("NO_PROXY", "*");
    command.stdin(Stdio::piped()).stdout(Stdio::piped()).stderr(Stdio::piped());
    let run = move || {
        let mut child = command.spawn()?;
        child.stdin.take().context("it is piped")?.write_all(calls.to_string().as_bytes())?;
        anyhow::Ok(child.wait_with_output()?)
    };
    tokio::task::spawn_blocking(run).await?
}

fn parse_output(output: &Output) -> anyhow::Result<Value> {
    ensure!(output.status.success(), "{}", text(output));
    serde_json::from_slice(&output.stdout).with_context(|| text(output))
}

#[tokio::test]
async fn assistants_see_what_their_token_allows() -> anyhow::Result<()> {
    let Some(python) = tools::find_python_with_module("assistants_see_what_their_token_allows", "mcp") else {
        return Ok(());
    };
    let folder = tempfile::tempdir()?;
    let file = folder.path().join("tokens");
    let [query_a, query_b, push_a, push_b] =
        [("team-a", "query"), ("team-b", "query"), ("team-a", "push"), ("team-b", "push")]
            .map(|(tenant, right)| generate_token(&file, tenant, right));
    let query_a = query_a?;
    let query_b = query_b?;
    let push_a = push_a?;
    let push_b = push_b?;
    let server =
        Server::start(ServerOptions::new().multitenant().flag(&format!("auth.tokens-file={}", file.display()))).await?;
    for (token, service) in [(&push_a, "shop-of-a"), (&push_b, "shop-of-b")] {
        let client = server.client().with_authorization(&format!("Bearer {token}"));
        push_cpu(&client, service, "main;handle;work 300000000\nmain;idle 100000000", now_ns()).await?;
    }
    let url = format!("{}/mcp", server.url());
    let calls = json!([["list_services", {}], ["find_hotspots", {"service": "shop-of-a"}]]);
    for mode in ["legacy", "auto"] {
        for (token, own, other) in [(&query_a, "shop-of-a", "shop-of-b"), (&query_b, "shop-of-b", "shop-of-a")] {
            let headers = json!({ "Authorization": format!("Bearer {token}") });
            let found = parse_output(&assistant(&python, mode, headers, &[&url], calls.clone()).await?)?;
            ensure!(found["server"] == "flamelake" && found["tools"] == json!(TOOLS), "{mode}: {found}");
            ensure!(found["resources"][0].as_str().is_some_and(|text| text.contains("Own cost")), "{mode}: {found}");
            ensure!(found["prompts"].as_array().is_some_and(|prompts| prompts.len() == 2), "{mode}: {found}");
            let [services, hotspots] = [0, 1].map(|at| found["answers"][at].clone());
            let text = services["text"].as_str().context("a text")?;
            ensure!(text.contains(own) && !text.contains(other), "{mode}: {text}");
            ensure!(text.contains(&format!("{}/?", server.url())) && text.contains("tenant=team-"), "{mode}: {text}");
            let is_own = own == "shop-of-a";
            ensure!(hotspots["failed"] == !is_own, "{mode}: {hotspots}");
            if is_own {
                ensure!(hotspots["structured"]["functions"][0]["function"] == "work", "{mode}: {hotspots}");
            } else {
                ensure!(hotspots["text"].as_str().is_some_and(|text| text.contains("did you mean")), "{hotspots}");
            }
        }
    }
    for headers in [json!({}), json!({ "Authorization": format!("Bearer {push_a}") })] {
        let refused = assistant(&python, "legacy", headers, &[&url], json!([])).await?;
        ensure!(!refused.status.success() && refused.stdout.is_empty(), "{}", text(&refused));
    }
    // Repeat over stdio with `flamelake mcp`, which reads the token from a file so that the assistant never sees it.
    let token_file = folder.path().join("token");
    std::fs::write(&token_file, &query_a)?;
    let binary = binary_path()?;
    let url = server.url();
    let program = binary.to_string_lossy();
    let token_file = token_file.to_string_lossy();
    let words = [&*program, "mcp", "--url", &url, "--token-file", &token_file, "--tenant", "team-a"];
    let found = parse_output(&assistant(&python, "legacy", json!({}), &words, calls).await?)?;
    let services = found["answers"][0]["text"].as_str().context("a text")?;
    ensure!(services.contains("shop-of-a") && !services.contains("shop-of-b"), "{services}");
    ensure!(found["answers"][1]["structured"]["functions"][0]["function"] == "work", "{found}");
    Ok(())
}

#[tokio::test]
async fn an_assistant_reads_files_without_a_server() -> anyhow::Result<()> {
    let Some(python) = tools::find_python_with_module("an_assistant_reads_files_without_a_server", "mcp") else {
        return Ok(());
    };
    let folder = tempfile::tempdir()?;
    let file = |name: &str, folded: &str| {
        let path = folder.path().join(name);
        // The profile is a year old, but is stored with the current time.
        std::fs::write(&path, cpu_profile(folded, now_ns() - 365 * 86_400_000_000_000))
            .map(|()| path.to_string_lossy().into_owned())
    };
    let before = file("before.pb.gz", "main;parse 100000000\nmain;render 100000000")?;
    let after = file("after.pb.gz", "main;parse 100000000\nmain;render 300000000")?;
    let calls = json!([
        ["list_services", {}],
        ["find_hotspots", {"service": "after.pb"}],
        ["compare", {"service": "after.pb", "against": "service_name=\"before.pb\""}],
    ]);
    let binary = binary_path()?;
    let program = binary.to_string_lossy();
    let words = [&*program, "mcp", &before, &after];
    let found = parse_output(&assistant(&python, "auto", json!({}), &words, calls).await?)?;
    let [services, hotspots, compared] = [0, 1, 2].map(|at| found["answers"][at].clone());
    ensure!(services["structured"]["services"].as_array().is_some_and(|all| all.len() == 2), "{services}");
    let top = &hotspots["structured"]["functions"][0];
    ensure!(top["function"] == "render" && top["own"] == 300_000_000.0, "{hotspots}");
    let untested = compared["structured"]["untested"].as_array().cloned().unwrap_or_default();
    let render = untested.iter().find(|one| one["function"] == "render");
    let render = render.with_context(|| format!("one profile is no proof: {compared}"))?;
    ensure!(render["share_before"] == 0.5 && render["share_after"] == 0.75, "{compared}");
    Ok(())
}

#[tokio::test]
async fn the_inspector_calls_a_tool() -> anyhow::Result<()> {
    let program = clients_dir()?.join("inspector/node_modules/@modelcontextprotocol/inspector-cli/build/cli.js");
    if !program.is_file() {
        tools::skip_test_for_missing_tool("the_inspector_calls_a_tool", "npm", "the MCP Inspector is not installed");
        return Ok(());
    }
    let server = Server::start(ServerOptions::new()).await?;
    push_cpu(&server.client(), "shop", "main;work 300000000", now_ns()).await?;
    let url = format!("{}/mcp", server.url());
    let inspect = |arguments: &[&str]| {
        let mut command = Command::new("node");
        command.arg(&program).args(["--cli", &url, "--transport", "http"]).args(arguments).env("NO_PROXY", "*");
        // The Inspector looks up its own version relative to the working directory.
        command.current_dir(program.parent().unwrap_or(&program));
        tokio::task::spawn_blocking(move || command.output())
    };
    let listed = inspect(&["--method", "tools/list"]).await??;
    let found = parse_output(&listed)?;
    ensure!(found["tools"].as_array().is_some_and(|tools| tools.len() == TOOLS.len()), "{found}");
    let called =
        inspect(&["--method", "tools/call", "--tool-name", "find_hotspots", "--tool-arg", "service=shop"]).await??;
    ensure!(parse_output(&called)?["structuredContent"]["functions"][0]["function"] == "work", "{}", text(&called));
    Ok(())
}
