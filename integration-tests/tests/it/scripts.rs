//! Runs the suites that are written in other languages. As tests of the same runner, they share the cores with the tests that wait.

use std::process::Command;

use anyhow::ensure;
use flamelake_integration_tests::server;
use flamelake_testkit::tools::has_real_clock_or_report_skip;
use flamelake_testkit::{cargo_package_dir, shared_test_data_dir_or_skip};

#[test]
fn the_scorecard_of_incidents_holds() -> anyhow::Result<()> {
    run(&["scripts/check/scorecard.py"])
}

#[test]
fn the_scorecard_holds_for_the_shared_recordings() -> anyhow::Result<()> {
    let Some(shared) = shared_test_data_dir_or_skip("the scorecard of the shared recordings") else { return Ok(()) };
    run(&[
        "scripts/check/scorecard.py",
        "--shared",
        &std::path::absolute(shared)?.to_string_lossy(),
        "^(oncall|traffic)-",
    ])
}

#[test]
fn the_check_for_incidents_reads_only_what_is_new() -> anyhow::Result<()> {
    run(&["scripts/check/minute-test.py", "alone"])
}

#[test]
fn three_queriers_share_the_check_for_incidents() -> anyhow::Result<()> {
    run(&["scripts/check/minute-test.py", "shared"])
}

#[test]
fn the_recordings_of_real_agents_lead_to_their_faults() -> anyhow::Result<()> {
    run(&["scripts/check/agents-check.py"])
}

#[test]
fn the_answers_agree_with_the_openapi_document() -> anyhow::Result<()> {
    run(&["scripts/check/api-test.py"])
}

#[test]
fn strangers_get_only_what_the_manual_lists() -> anyhow::Result<()> {
    run(&["scripts/check/strangers-test.py"])
}

#[test]
fn two_clusters_on_one_etcd_stay_apart() -> anyhow::Result<()> {
    run(&["scripts/check/members-test.py", "apart"])
}

#[test]
fn the_secret_of_a_running_cluster_is_replaced() -> anyhow::Result<()> {
    run(&["scripts/check/members-test.py", "rotation"])
}

#[test]
fn the_unit_tests_of_the_web_ui_pass() -> anyhow::Result<()> {
    run(&["scripts/check/test-web.sh"])
}

#[test]
fn the_tests_of_the_scripts_library_pass() -> anyhow::Result<()> {
    run(&["PYTHONPATH=scripts/lib", "python3", "-m", "unittest", "cluster.tests", "skips_tests"])
}

/// Runs a command in the root of the repository. It may begin with variables, as in a shell.
fn run(words: &[&str]) -> anyhow::Result<()> {
    let command = words.join(" ");
    if !has_real_clock_or_report_skip(&command) {
        return Ok(());
    }
    let status = Command::new("env")
        .args(words)
        .current_dir(cargo_package_dir().join(".."))
        .env("FLAMELAKE_BIN", std::path::absolute(server::binary_path()?)?)
        .status()?;
    ensure!(status.success(), "`{command}` failed: see its output");
    Ok(())
}
