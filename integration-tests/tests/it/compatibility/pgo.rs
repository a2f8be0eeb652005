//! Profile-guided optimisation: a Go program profiles itself and its profile is pushed. The profile that the server returns makes the
//! compiler inline the hot call.

use std::fs;
use std::path::Path;
use std::process::{Command, Output};

use anyhow::{Context as _, ensure};
use flamelake_integration_tests::pushes::push;
use flamelake_integration_tests::{Server, ServerOptions, push_request};
use flamelake_testkit::tools;

fn go(folder: &Path, arguments: &[&str]) -> anyhow::Result<Output> {
    Command::new("go").args(arguments).current_dir(folder).output().context("go")
}

fn expect_success(output: Output) -> anyhow::Result<String> {
    let text = format!("{}{}", String::from_utf8_lossy(&output.stdout), String::from_utf8_lossy(&output.stderr));
    ensure!(output.status.success(), "{text}");
    Ok(text)
}

/// Compiles the package `hot`, with or without a profile, and returns the compiler's inlining report. It takes the same steps as
/// `go build -pgo`, but only for this package.
fn inlining_report(program: &Path, profile: Option<&str>) -> anyhow::Result<String> {
    let mut arguments = vec!["tool", "compile", "-p", "example/hot", "-m", "-o", "/dev/null"];
    if let Some(profile) = profile {
        expect_success(go(program, &["tool", "preprofile", "-i", profile, "-o", "hot.pre"])?)?;
        arguments.extend(["-pgoprofile", "hot.pre"]);
    }
    arguments.push("hot/hot.go");
    expect_success(go(program, &arguments)?)
}

#[tokio::test]
async fn go_inlines_what_our_profile_says_is_hot() -> anyhow::Result<()> {
    let who = "go_inlines_what_our_profile_says_is_hot";
    if tools::find_program_or_skip_test(who, "go", &["version"]).is_none() {
        return Ok(());
    }
    let folder = tempfile::tempdir()?;
    let program = flamelake_testkit::cargo_package_dir().join("clients/go-hot");
    let built = folder.path().join("hot").display().to_string();
    expect_success(go(&program, &["build", "-o", &built, "."])?)?;
    let own = folder.path().join("cpu.pb.gz");
    expect_success(Command::new(&built).arg(&own).output()?)?;
    // Work on a copy of the source, because the Go tools write files next to it.
    fs::create_dir(folder.path().join("hot_source"))?;
    let source = folder.path().join("hot_source");
    fs::create_dir(source.join("hot"))?;
    fs::copy(program.join("hot/hot.go"), source.join("hot/hot.go"))?;

    let server = Server::start(ServerOptions::new()).await?;
    let labels = [("__name__", "process_cpu"), ("service_name", "hot")];
    push(&server.client(), &push_request(&labels, vec![(fs::read(&own)?, "")])).await??;
    for flushed in [false, true] {
        if flushed {
            server.flush().await?;
        }
        let profile = server.client().get_bytes("/api/v1/pgo/go?service=hot").await?;
        fs::write(source.join("default.pgo"), &profile)?;
        let report = inlining_report(&source, Some("default.pgo"))?;
        ensure!(report.contains("inlining call to mix"), "flushed: {flushed}: {report}");
    }
    ensure!(
        !inlining_report(&source, None)?.contains("inlining call to mix"),
        "it is inlined anyway: the test asks nothing"
    );
    ensure!(server.client().get_status("/api/v1/pgo/go?service=nobody").await? == 404);
    Ok(())
}
