//! Tests that the server's address opens a web UI that works in a browser and sends no requests to other hosts.

use std::process::Command;

use anyhow::ensure;
use flamelake_integration_tests::{Server, ServerOptions, server};
use flamelake_testkit::tools::{has_real_clock_or_report_skip, skip_test_for_missing_tool};

/// The test runner, relative to the folder `web`.
const PLAYWRIGHT: &str = "node_modules/@playwright/test/cli.js";

#[tokio::test]
async fn the_page_is_served_under_a_strict_policy() -> anyhow::Result<()> {
    // The UI's own files need no tenant, even on a multi-tenant server. The UI asks for one after it has loaded.
    let server = Server::start(ServerOptions::new().multitenant()).await?;
    let http = reqwest::Client::new();
    let accept = "text/html,application/xhtml+xml,application/xml;q=0.9,image/avif,image/webp,*/*;q=0.8";
    let page = http.get(server.url()).header("accept", accept).send().await?;
    ensure!(page.status() == 200, "{page:?}");
    let header =
        |name: &str| page.headers().get(name).and_then(|value| value.to_str().ok()).unwrap_or_default().to_owned();
    if header("content-type").starts_with("text/plain") {
        skip_test_for_missing_tool("the policy of the web UI", "npm", "the web UI is not built (make web)");
        ensure!(page.text().await?.contains("make web"));
        return Ok(());
    }
    let policy = header("content-security-policy");
    ensure!(policy.starts_with("default-src 'none'") && !policy.contains("unsafe-inline"), "{policy}");
    ensure!(header("x-content-type-options") == "nosniff" && header("cache-control") == "no-cache");
    let tag = header("etag");
    let again = http.get(server.url()).header("if-none-match", &tag).send().await?;
    ensure!(again.status() == 304 && again.headers().get("etag").is_some_and(|etag| *etag == *tag), "{again:?}");
    let html = page.text().await?;
    let script = html.split('"').find(|part| part.ends_with(".js")).unwrap_or_default();
    let script = reqwest::Url::parse(&server.url())?.join(script)?;
    let script = http.get(script).header("accept-encoding", "gzip").send().await?;
    ensure!(script.headers().get("content-encoding").is_some_and(|encoding| encoding == "gzip"), "{script:?}");
    ensure!(
        script
            .headers()
            .get("cache-control")
            .is_some_and(|cache| cache.to_str().is_ok_and(|text| text.contains("immutable")))
    );
    // Unknown paths must get 404, not the UI.
    for path in ["/querier.v1.QuerierService/Nothing", "/pyroscope/nothing", "/nothing"] {
        let answer = http.get(format!("{}{path}", server.url())).send().await?;
        ensure!(answer.status() == 404, "{path}: {answer:?}");
    }
    Ok(())
}

/// Tests the views that show a service's profiles, on a server with 1,200 services, or 10,000 in `make test-release`.
#[test]
fn the_page_works_in_a_browser() -> anyhow::Result<()> {
    run_browser_tests("many-services")
}

/// Also runs every test file that no other project names.
#[test]
fn first_steps_links_keys_and_errors_work_in_a_browser() -> anyhow::Result<()> {
    run_browser_tests("basics")
}

#[test]
fn every_control_of_the_page_does_something() -> anyhow::Result<()> {
    run_browser_tests("controls")
}

#[test]
fn the_page_is_accessible_and_fits_a_phone() -> anyhow::Result<()> {
    run_browser_tests("accessibility")
}

#[test]
fn uploaded_files_and_the_flame_graph_work_in_a_browser() -> anyhow::Result<()> {
    run_browser_tests("files")
}

#[test]
fn real_profiles_are_uploaded_in_a_browser() -> anyhow::Result<()> {
    run_browser_tests("corpus")
}

#[test]
fn incidents_lead_to_their_lines_of_code() -> anyhow::Result<()> {
    run_browser_tests("incidents")
}

#[test]
fn findings_and_verdicts_show_their_evidence() -> anyhow::Result<()> {
    run_browser_tests("findings")
}

#[test]
fn operators_see_tenants_usage_and_refusals() -> anyhow::Result<()> {
    run_browser_tests("operators")
}

/// Checks that common tasks need no more than a set number of clicks, and that every view shows the same value for a known load.
#[test]
fn engineers_need_few_clicks_and_read_one_number() -> anyhow::Result<()> {
    run_browser_tests("tasks")
}

#[test]
fn a_fleet_has_exact_numbers_in_every_view() -> anyhow::Result<()> {
    run_browser_tests("fleet")
}

#[test]
fn a_page_of_another_site_changes_nothing() -> anyhow::Result<()> {
    run_browser_tests("cross-site")
}

#[test]
fn a_page_of_another_site_cannot_use_a_stored_password() -> anyhow::Result<()> {
    run_browser_tests("cross-site-password")
}

#[test]
fn the_page_shows_only_the_data_of_its_caller_and_selection() -> anyhow::Result<()> {
    run_browser_tests("callers")
}

#[test]
fn people_sign_in_at_their_provider() -> anyhow::Result<()> {
    run_browser_tests("sign-on")
}

/// Runs one project of `web/e2e/projects.mjs`. The project starts its own servers from the binary under test.
///
/// `web/test/projects.test.mjs` checks that each project has a test in this file.
fn run_browser_tests(project: &str) -> anyhow::Result<()> {
    if !has_real_clock_or_report_skip(project) {
        return Ok(());
    }
    let web = flamelake_testkit::cargo_package_dir().join("../web");
    let node = || {
        let mut command = Command::new("node");
        command.current_dir(&web);
        command
    };
    if !web.join(PLAYWRIGHT).is_file() || node().arg("--version").output().is_err() {
        skip_test_for_missing_tool(project, "npm", "the packages of the web UI are not installed (make web)");
        return Ok(());
    }
    let find_chromium = "import { executable } from './e2e/browser.mjs'; process.stdout.write(executable() ?? '');";
    let chromium = node().args(["--input-type=module", "--eval", find_chromium]).output()?;
    ensure!(chromium.status.success(), "{}", String::from_utf8_lossy(&chromium.stderr));
    if chromium.stdout.is_empty() {
        skip_test_for_missing_tool(project, "apt-get", "Chromium is not installed");
        return Ok(());
    }
    // Playwright empties its output folder when it starts, so concurrent runs cannot share one.
    let output = tempfile::tempdir()?;
    let status = node()
        .args([PLAYWRIGHT, "test", "--project", project, "--output"])
        .arg(output.path())
        // The tests are plain JavaScript, so Playwright does not have to start its compiler in each process.
        .env("PW_DISABLE_TS_ESM", "1")
        .env("FLAMELAKE_BIN", std::path::absolute(server::binary_path()?)?)
        .status()?;
    ensure!(status.success(), "the browser tests of the project {project} failed: see their output");
    Ok(())
}
