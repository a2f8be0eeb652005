//! Access control: every kind of caller tries every kind of route, with and without request tokens, on the public port and on the admin
//! port.

use std::net::TcpListener;
use std::process::Command;

use anyhow::{Context as _, ensure};
use flamelake_integration_tests::{Server, ServerOptions, now_ns, push_cpu, server};
use flamelake_testkit::free_port;
use reqwest::{Method, StatusCode};

/// Each route with the permission that it requires. Routes that would stop or remove something are called with GET, so that an authorised
/// caller only gets an error about the HTTP method.
const ROUTES: &[(&str, &str)] = &[
    ("GET /ready", "open"),
    ("GET /healthz", "open"),
    ("GET /metrics", "open"),
    ("GET /", "open"),
    ("POST /grpc.health.v1.Health/Check", "open"),
    ("GET /api/v1/status/buildinfo", "any"),
    ("POST /status.v1.StatusService/GetBuildInfo", "any"),
    ("POST /capabilities.v1.FeatureFlagsService/GetFeatureFlags", "any"),
    ("POST /version.v1.Version/Version", "any"),
    ("POST /push.v1.PusherService/Push", "push"),
    ("POST /ingest", "push"),
    ("POST /v1development/profiles", "push"),
    ("POST /querier.v1.QuerierService/ProfileTypes", "query"),
    ("GET /pyroscope/label-names", "query"),
    ("GET /prometheus/api/v1/labels", "query"),
    ("GET /api/v1/discarded", "query"),
    ("GET /api/v1/cardinality", "query"),
    ("GET /api/v1/tenant_limits", "query or admin"),
    ("GET /api/v1/overview", "query"),
    ("GET /api/v1/overview/changes", "query"),
    ("GET /api/v1/overview/marks", "query"),
    ("GET /api/v1/times", "query"),
    ("GET /api/v1/traces", "query"),
    ("GET /api/v1/traces/ids", "query"),
    ("GET /api/v1/readings/why-empty", "query"),
    ("GET /api/v1/readings", "query"),
    ("POST /api/v1/readings", "query"),
    ("GET /api/v1/readings/types", "query"),
    ("GET /api/v1/pprof", "query"),
    ("GET /api/v1/findings", "query"),
    ("GET /api/v1/releases", "query"),
    ("GET /api/v1/findings/explanation", "query"),
    ("POST /api/v1/findings/alerts", "write-settings"),
    ("POST /api/v1/findings/refresh", "write-settings"),
    ("POST /api/v1/findings/dismiss", "write-settings"),
    ("POST /api/v1/findings/dismiss-service", "write-settings"),
    ("POST /api/v1/findings/restore-service", "write-settings"),
    ("POST /api/v1/findings/test-receivers", "write-settings"),
    ("GET /api/v1/findings/receivers", "query"),
    ("PUT /api/v1/findings/receivers/chat", "write-settings"),
    ("DELETE /api/v1/findings/receivers/chat", "write-settings"),
    ("POST /api/v1/findings/receivers/chat/test", "write-settings"),
    ("POST /api/v1/findings/restore", "write-settings"),
    ("POST /settings.v1.SettingsService/Get", "query"),
    ("POST /adhocprofiles.v1.AdHocProfileService/List", "query"),
    ("POST /settings.v1.SettingsService/Set", "write-settings"),
    ("POST /settings.v1.SettingsService/Delete", "write-settings"),
    ("POST /adhocprofiles.v1.AdHocProfileService/Upload", "write-settings"),
    ("POST /adhocprofiles.v1.AdHocProfileService/Delete", "write-settings"),
    ("GET /api/v1/delete", "delete"),
    ("POST /api/v1/delete", "delete"),
    ("GET /api/v1/admin/queries", "admin"),
    ("GET /config", "admin"),
    ("GET /api/v1/status/config", "admin"),
    ("POST /status.v1.StatusService/GetConfig", "admin"),
    ("GET /ring", "admin"),
    ("GET /ring/forget", "admin"),
    ("GET /compactor/status", "admin"),
    ("GET /ingester/flush", "admin"),
    ("GET /ingester/shutdown", "admin"),
    ("GET /ingester/prepare-shutdown", "admin"),
    ("GET /debug/pprof/", "admin"),
];
const OPERATOR_RIGHTS: [&str; 2] = ["delete", "admin"];

/// Generates a token. Returns it and its line for the tokens file.
fn generate_token(right: &str) -> anyhow::Result<(String, String)> {
    let output = Command::new(server::binary_path()?)
        .args(["token", "--for", "anonymous", "--right", right, "--name", "the tester"])
        .output()?;
    let text = String::from_utf8(output.stdout)?;
    let (token, line) = text.trim_end().split_once('\n').context("a token and a line")?;
    Ok((token.to_owned(), line.to_owned()))
}

async fn status_of(base: &str, route: &str, headers: &[(&str, &str)]) -> anyhow::Result<StatusCode> {
    let (method, path) = route.split_once(' ').context("method and path")?;
    let http = reqwest::Client::builder().no_proxy().build()?;
    let mut request = http.request(method.parse::<Method>()?, format!("{base}{path}"));
    if method == "POST" {
        request = request.header("content-type", "application/json").body("{}");
    }
    for (name, value) in headers {
        request = request.header(*name, *value);
    }
    Ok(request.send().await?.status())
}

/// Whether the request passed authentication and authorisation, even if it failed later.
fn is_authorised(status: StatusCode) -> bool {
    status != StatusCode::UNAUTHORIZED && status != StatusCode::FORBIDDEN
}

#[tokio::test]
async fn each_token_opens_its_routes() -> anyhow::Result<()> {
    let folder = tempfile::tempdir()?;
    let file = folder.path().join("tokens");
    let mut tokens = Vec::new();
    let mut lines = String::new();
    for right in ["push", "query", "write-settings", "delete", "admin"] {
        let (token, line) = generate_token(right)?;
        lines += &format!("{line}\n");
        tokens.push((token, vec![right]));
    }
    // Lines in the format of an older release keep the wider permissions that they had in that release.
    for (right, rights) in [("query", vec!["query", "write-settings"]), ("admin", vec!["admin", "delete"])] {
        let (token, line) = generate_token(right)?;
        lines += &format!("{}\n", line.strip_prefix("sha256:").context("the mark of today's lines")?);
        tokens.push((token, rights));
    }
    std::fs::write(&file, lines)?;
    let server = Server::start(ServerOptions::new().flag(&format!("auth.tokens-file={}", file.display()))).await?;
    for (route, right) in ROUTES {
        let nobody = status_of(&server.url(), route, &[]).await?;
        ensure!(is_authorised(nobody) == (*right == "open"), "{route} without a token: {nobody}");
        for (token, rights) in &tokens {
            let status = status_of(&server.url(), route, &[("authorization", &format!("Bearer {token}"))]).await?;
            let expected = ["open", "any"].contains(right) || right.split(" or ").any(|it| rights.contains(&it));
            ensure!(is_authorised(status) == expected, "{route} by a token for {rights:?}: {status}");
        }
    }
    // Every request for a change is logged with the name of its token.
    let log = server.log();
    let line = log.lines().find(|line| line.contains("a change was requested") && line.contains("SettingsService/Set"));
    ensure!(line.is_some_and(|line| line.contains("the tester") && line.contains("127.0.0.1:")), "{line:?}");
    ensure!(!log.lines().any(|line| line.contains("a change was requested") && line.contains("PusherService")));
    Ok(())
}

#[tokio::test]
async fn without_tokens_operators_are_on_this_machine() -> anyhow::Result<()> {
    let options = ServerOptions::new().flag("server.allowed-hosts=profiles.example");
    let server = Server::start(options.clone()).await?;
    let open = Server::start(options.flag("auth.open-admin=true")).await?;
    for (route, right) in ROUTES {
        let here = status_of(&server.url(), route, &[]).await?;
        ensure!(is_authorised(here), "{route} from here: {here}");
        let needs_operator = OPERATOR_RIGHTS.contains(right);
        // These requests come from the server's user, but each header shows that a proxy has forwarded them.
        for header in [("x-forwarded-for", "192.0.2.7"), ("forwarded", "for=192.0.2.7"), ("host", "profiles.example")] {
            let there = status_of(&server.url(), route, &[header]).await?;
            ensure!(is_authorised(there) != needs_operator, "{route} with {header:?}: {there}");
            let there = status_of(&open.url(), route, &[header]).await?;
            ensure!(is_authorised(there), "{route} with {header:?} and auth.open-admin: {there}");
        }
    }
    Ok(())
}

#[tokio::test]
async fn the_admin_port_is_the_operators() -> anyhow::Result<()> {
    let port = free_port();
    let flags = [format!("server.admin-listen-port={port}"), "server.admin-listen-address=127.0.0.1".to_owned()];
    let options = ServerOptions::new().multitenant().flags(flags.iter().map(String::as_str));
    let server = Server::start(options.flag("distributor.tenant-metrics-max=2")).await?;
    let admin = format!("http://127.0.0.1:{port}");
    let from_afar = [("x-forwarded-for", "192.0.2.7"), ("x-scope-orgid", "team-a")];
    for (route, right) in ROUTES.iter().filter(|(_, right)| OPERATOR_RIGHTS.contains(right)) {
        let here = status_of(&admin, route, &from_afar[1..]).await?;
        ensure!(is_authorised(here) && here != StatusCode::NOT_FOUND, "{route} ({right}) on the admin port: {here}");
        let there = status_of(&admin, route, &from_afar).await?;
        ensure!(there == StatusCode::FORBIDDEN, "{route} ({right}) through a proxy: {there}");
        let moved = status_of(&server.url(), route, &[]).await?;
        let expected = [StatusCode::NOT_FOUND, StatusCode::NOT_IMPLEMENTED];
        ensure!(expected.contains(&moved), "{route} on the public port: {moved}");
    }
    for tenant in ["team-a", "team-b", "team-c", "team-d"] {
        push_cpu(&server.tenant(tenant), "s", "main;a 1", now_ns()).await?;
    }
    let shown = async |base: &str, header: (&str, &str)| {
        let text = reqwest::Client::new().get(format!("{base}/metrics")).header(header.0, header.1).send().await?;
        let text = text.text().await?;
        let name = "flamelake_distributor_received_profiles_total{tenant=";
        anyhow::Ok(text.lines().filter_map(|line| line.strip_prefix(name)).map(str::to_owned).collect::<Vec<_>>())
    };
    let named = ["\"other\"} 2", "\"team-a\"} 1", "\"team-b\"} 1"];
    ensure!(shown(&admin, from_afar[0]).await? == named, "more tenants than have metrics of their own");
    ensure!(shown(&server.url(), from_afar[0]).await? == ["\"other\"} 4"]);
    ensure!(shown(&server.url(), ("accept", "*/*")).await? == named, "this machine may see them");
    Ok(())
}

#[tokio::test]
async fn only_listed_hosts_are_served() -> anyhow::Result<()> {
    let server = Server::start(ServerOptions::new().flag("server.allowed-hosts=profiles.example,*.corp")).await?;
    for (host, expected) in [
        ("profiles.example", StatusCode::OK),
        ("a.corp:4040", StatusCode::OK),
        ("127.0.0.1:1", StatusCode::OK),
        ("localhost", StatusCode::OK),
        ("rebound.example", StatusCode::FORBIDDEN),
    ] {
        let status = status_of(&server.url(), "GET /pyroscope/label-names", &[("host", host)]).await?;
        ensure!(status == expected, "{host}: {status}");
    }
    Ok(())
}

#[test]
fn a_cluster_with_tokens_needs_no_setting_for_its_members() -> anyhow::Result<()> {
    let folder = tempfile::tempdir()?;
    let file = folder.path().join("tokens");
    std::fs::write(&file, generate_token("query")?.1)?;
    let check = |flags: &[&str]| -> anyhow::Result<(bool, String)> {
        let mut command = Command::new(server::binary_path()?);
        command.arg("--config.check").arg(format!("--auth.tokens-file={}", file.display())).args(flags);
        let output = command.output()?;
        Ok((output.status.success(), String::from_utf8_lossy(&output.stderr).into_owned()))
    };
    ensure!(check(&[])?.0);
    let cluster = "--ring.etcd.endpoints=127.0.0.1:1";
    for flags in [&[cluster][..], &[cluster, "--rpc.allow-insecure=true"]] {
        let (ok, output) = check(flags)?;
        ensure!(ok, "{output}");
    }
    Ok(())
}

#[tokio::test]
async fn a_process_alone_has_no_internal_port() -> anyhow::Result<()> {
    let server = Server::start(ServerOptions::new()).await?;
    // Binding succeeds only if nothing listens on the internal port.
    drop(TcpListener::bind(server.internal_endpoint())?);
    let mode = std::os::unix::fs::PermissionsExt::mode(&std::fs::metadata(server.data_folder())?.permissions());
    ensure!(mode & 0o777 == 0o700, "{mode:o}");
    Ok(())
}
