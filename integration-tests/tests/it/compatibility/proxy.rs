//! Flamelake behind a real nginx. Pushes, queries and the web UI work below a path prefix, and the proxy's users are not operators.

use std::path::Path;
use std::process::{Child, Command, Stdio};
use std::time::Duration;

use anyhow::{Context as _, ensure};
use flamelake_integration_tests::answers::{TimeRange, query_cpu_tree, tree_total};
use flamelake_integration_tests::{Client, Server, ServerOptions, now_ns, push_cpu, server};
use flamelake_testkit::{free_port, tools};
use reqwest::Url;

const WHO: &str = "routes_work_below_a_path";

/// An nginx in front of the server.
struct Nginx {
    child: Child,
    port: u16,
}

impl Nginx {
    async fn start(locations: &str, program: &Path, folder: &Path) -> anyhow::Result<Self> {
        for _ in 0..5 {
            let port = free_port();
            std::fs::write(folder.join("nginx.conf"), configuration(locations, port))?;
            let child = Command::new(program)
                .arg("-p")
                .arg(folder)
                .args(["-c", "nginx.conf", "-e", "errors"])
                .stdin(Stdio::null())
                .stderr(Stdio::null())
                .spawn()?;
            let mut nginx = Self { child, port };
            while nginx.child.try_wait()?.is_none() {
                if tokio::net::TcpStream::connect(("127.0.0.1", port)).await.is_ok() {
                    return Ok(nginx);
                }
                tokio::time::sleep(Duration::from_millis(10)).await;
            }
        }
        anyhow::bail!("nginx does not start: {}", std::fs::read_to_string(folder.join("errors"))?)
    }
}

impl Drop for Nginx {
    fn drop(&mut self) {
        let _ = self.child.kill();
        let _ = self.child.wait();
    }
}

fn configuration(locations: &str, port: u16) -> String {
    let temporary =
        ["client_body", "proxy", "fastcgi", "uwsgi", "scgi"].map(|name| format!("{name}_temp_path {name};"));
    format!(
        "daemon off;\nmaster_process off;\npid pid;\nerror_log errors;\nevents {{}}\nhttp {{\n{}\naccess_log off;\n\
         server {{\nlisten 127.0.0.1:{port};\n{locations}\n}}\n}}\n",
        temporary.join("\n")
    )
}

#[tokio::test]
async fn routes_work_below_a_path() -> anyhow::Result<()> {
    let Some(program) = tools::find_program_or_skip_test(WHO, "nginx", &["-v"]) else { return Ok(()) };
    let folder = tempfile::tempdir()?;
    let server = Server::start(ServerOptions::new().flag("server.path-prefix=/kept")).await?;
    let url = server.url();
    // The prefix `/kept` is forwarded unchanged, and `/removed` is stripped.
    let locations = format!(
        "proxy_set_header Host $http_host;\nlocation /kept {{ proxy_pass {url}; }}\nlocation /removed/ {{ proxy_pass {url}/; }}"
    );
    let nginx = Nginx::start(&locations, &program, folder.path()).await?;
    for prefix in ["kept", "removed"] {
        let base = format!("http://127.0.0.1:{}/{prefix}", nginx.port);
        let client = Client::new(&base);
        push_cpu(&client, prefix, "main;work 3", now_ns()).await?;
        let folded =
            reqwest::Client::new().post(format!("{base}/ingest?name={prefix}&format=folded")).body("main;work 4\n");
        let answer = folded.send().await?;
        ensure!(answer.status() == 200, "{base}: {answer:?}");
        let tree = query_cpu_tree(&client, &format!("{{service_name=\"{prefix}\"}}"), TimeRange::around_now()).await?;
        ensure!(tree_total(&tree) > 0, "{base}: {tree:#?}");
        ensure!(client.get_text("/ready").await?.contains("ready"), "{base}");
        expect_web_ui(&base).await?;
    }
    let logged_errors = server.logged_errors();
    ensure!(logged_errors.is_empty(), "{logged_errors:#?}");
    Ok(())
}

/// Checks that the web UI loads from the address without a trailing slash, and from the addresses that older links use.
async fn expect_web_ui(base: &str) -> anyhow::Result<()> {
    for address in [base.to_owned(), format!("{base}/ui/explore"), format!("{base}/comparison")] {
        let page = reqwest::get(&address).await?;
        ensure!(page.status() == 200 && page.url().as_str().starts_with(&format!("{base}/")), "{address}: {page:?}");
        let found = page.url().clone();
        let html = page.text().await?;
        let Some(script) = html.split('"').find(|part| part.ends_with(".js")) else {
            tools::skip_test_for_missing_tool(WHO, "npm", "the web UI is not built (make web)");
            return Ok(());
        };
        let script: Url = found.join(script).context("the address of the script")?;
        let answer = reqwest::get(script.clone()).await?;
        ensure!(answer.status() == 200, "{script}: {answer:?}");
    }
    Ok(())
}

#[tokio::test]
async fn users_of_a_proxy_are_not_operators() -> anyhow::Result<()> {
    let Some(program) = tools::find_program_or_skip_test("users_of_a_proxy_are_not_operators", "nginx", &["-v"]) else {
        return Ok(());
    };
    let folder = tempfile::tempdir()?;
    let server = Server::start(ServerOptions::new().flag("server.allowed-hosts=profiles.example")).await?;
    let url = server.url();
    // The default version depends on the release of nginx: it is 1.0 before 1.29.7.
    let proxies = [
        ("old", "proxy_http_version 1.0;", "uses HTTP/1.0"),
        ("header", "proxy_http_version 1.1; proxy_set_header X-Forwarded-For $remote_addr;", "came through a proxy"),
        ("host", "proxy_http_version 1.1; proxy_set_header Host profiles.example;", "names another host"),
    ];
    let locations = proxies.map(|(name, lines, _)| format!("location /{name}/ {{ proxy_pass {url}/; {lines} }}"));
    let nginx = Nginx::start(&locations.join("\n"), &program, folder.path()).await?;
    let http = reqwest::Client::builder().no_proxy().build()?;
    for (name, _, reason) in proxies {
        let base = format!("http://127.0.0.1:{}/{name}", nginx.port);
        push_cpu(&Client::new(&base), name, "main;work 3", now_ns()).await?;
        for request in [http.get(format!("{base}/config")), http.post(format!("{base}/api/v1/delete")).body("{}")] {
            let answer = request.send().await?;
            let status = answer.status();
            let text = answer.text().await?;
            ensure!(status == 403 && text.contains(reason), "{name}: {status} {text}");
        }
        let metrics = http.get(format!("{base}/metrics")).send().await?.error_for_status()?.text().await?;
        ensure!(!metrics.contains("tenant=\"anonymous\""), "{name} shows the names of tenants");
    }
    let curl = |path: &str| Command::new("curl").args(["-fsS", "--noproxy", "*", &format!("{url}{path}")]).output();
    ensure!(curl("/config")?.status.success());
    ensure!(String::from_utf8(curl("/metrics")?.stdout)?.contains("tenant=\"anonymous\""));
    let ring = Command::new(server::binary_path()?).args(["ring", "--url", &url]).output()?;
    ensure!(ring.status.success(), "{ring:?}");
    Ok(())
}

/// nginx turns a refusal into 502 if the server closes the connection while nginx is still sending the body.
#[tokio::test]
async fn a_push_that_is_refused_unread_keeps_its_reason() -> anyhow::Result<()> {
    let Some(program) = tools::find_program_or_skip_test("a_push_that_is_refused_unread", "nginx", &["-v"]) else {
        return Ok(());
    };
    let folder = tempfile::tempdir()?;
    let server =
        Server::start(ServerOptions::new().multitenant().flag("distributor.ingestion-body-limit-mb=0.01")).await?;
    let url = server.url();
    let proxies = [("buffered", ""), ("streamed", "proxy_http_version 1.1; proxy_request_buffering off;")];
    let locations = proxies
        .map(|(name, lines)| format!("location /{name}/ {{ proxy_pass {url}/; client_max_body_size 0; {lines} }}"));
    let nginx = Nginx::start(&locations.join("\n"), &program, folder.path()).await?;
    for (name, _) in proxies {
        let nameless = Client::new(&format!("http://127.0.0.1:{}/{name}", nginx.port));
        let named = nameless.clone().with_tenant("a");
        let refusals = [
            (&nameless, "/ingest?name=shop", 401, "no org id"),
            (&named, "/ingest?name=shop", 413, "ingestion_body_limit_mb"),
            (&named, "/mistyped", 404, "not found"),
        ];
        for (client, path, expected, reason) in refusals {
            for kilobytes in [45, 300, 1000, 4000].repeat(5) {
                let (status, _, body) = client.post(path, &[], vec![b'x'; kilobytes * 1000]).await?;
                let body = String::from_utf8(body)?;
                ensure!(status == expected && body.contains(reason), "{name} {path}, {kilobytes} kB: {status} {body}");
            }
        }
    }
    Ok(())
}
