//! Profiles can be pulled without an agent: `curl …/debug/pprof/profile | flamelake push -` stores the profile of any Go service.
#![expect(clippy::disallowed_methods, reason = "it waits for a real process")]

use std::io::{BufRead as _, BufReader};
use std::process::{Child, Command, Stdio};

use anyhow::{Context as _, ensure};
use flamelake_integration_tests::answers::{CPU, TimeRange, query_tree};
use flamelake_integration_tests::server::binary_path;
use flamelake_integration_tests::{Server, ServerOptions};
use flamelake_testkit::tools;

/// How long the service runs at most. The test normally kills it much earlier.
const SECONDS_MAX: &str = "60";
const SECOND_NS: i64 = 1_000_000_000;

/// The Go service's process, which is killed on drop.
struct Service(Child);

impl Drop for Service {
    fn drop(&mut self) {
        // Errors are ignored, because the process may already have exited.
        let _ = self.0.kill();
        let _ = self.0.wait();
    }
}

/// Builds and starts a Go service, and returns it with its URL. If Go is missing, reports a skip and returns `None`.
fn service() -> anyhow::Result<Option<(Service, String)>> {
    let Some(go) = tools::find_program_or_skip_test("what_curl_pulls_is_pushed", "go", &["version"]) else {
        return Ok(None);
    };
    let folder = tempfile::tempdir()?;
    let program = folder.path().join("gopull");
    let sources = flamelake_testkit::cargo_package_dir().join("clients/go-pull");
    let built = Command::new(go).args(["build", "-o"]).arg(&program).arg(".").current_dir(sources).output()?;
    ensure!(built.status.success(), "not built: {}", String::from_utf8_lossy(&built.stderr));
    let mut child = Command::new(&program).arg(SECONDS_MAX).stdin(Stdio::null()).stdout(Stdio::piped()).spawn()?;
    let out = child.stdout.take().context("its output is a pipe")?;
    let service = Service(child);
    let mut url = String::new();
    BufReader::new(out).read_line(&mut url)?;
    Ok(Some((service, url.trim().to_owned())))
}

#[tokio::test]
async fn what_curl_pulls_is_pushed() -> anyhow::Result<()> {
    let Some((_service, url)) = tokio::task::spawn_blocking(service).await?? else { return Ok(()) };
    let server = Server::start(ServerOptions::new()).await?;
    let pipe = r#"set -o pipefail; curl -sSf "$0/debug/pprof/profile?seconds=1" | "$1" push - --url "$2" -l service_name=pulled"#;
    let mut command = Command::new("bash");
    command.args(["-c", pipe, &url]).arg(binary_path()?).arg(server.url());
    let output = tokio::task::spawn_blocking(move || command.output()).await??;
    let said = String::from_utf8_lossy(&output.stdout).into_owned() + &String::from_utf8_lossy(&output.stderr);
    ensure!(output.status.success() && said.contains("pprof"), "{said}");

    let tree = query_tree(&server.client(), CPU, r#"{service_name="pulled"}"#, TimeRange::around_now()).await?;
    let has = |path: &str| path.split(';').any(|frame| frame == "main.goPulledSpinHere");
    let spun: i64 = tree.iter().filter(|(path, _)| has(path)).map(|(_, (_, own))| own).sum();
    ensure!((SECOND_NS / 100..2 * SECOND_NS).contains(&spun), "one thread spins for the second: {spun} ns; {tree:?}");
    Ok(())
}
