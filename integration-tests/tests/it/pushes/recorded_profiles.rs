//! Real profiles of Go, Java, Node and Python keep the cost of every function, whether they are sent to `/ingest` or with `flamelake push`.
//!
//! The files are in `testdata/profiles`, so these tests need neither `../shared` nor those languages. The expected figures do not come from
//! Flamelake: `scripts/generate/record-profiles.py` takes them from `go tool pprof`, from `jfr print`, or from its own count.

use std::collections::{BTreeMap, BTreeSet};
use std::path::PathBuf;
use std::process::Command;

use anyhow::{Context as _, ensure};
use flamelake_integration_tests::answers::{TimeRange, query_cpu_tree, query_sum, query_tree, tree_total};
use flamelake_integration_tests::{CallTree, Client, Server, ServerOptions, server};
use flamelake_testkit::ProfileBuilder;
use serde::Deserialize;
use serde_json::json;

/// An entry of `expected.json`.
#[derive(Deserialize)]
struct Recording {
    /// The figures for each profile type that the file contains.
    types: BTreeMap<String, Figures>,
}

#[derive(Clone, Deserialize)]
struct Figures {
    total: i64,
    functions: FunctionCosts,
}

/// The self and total cost of each function.
type FunctionCosts = BTreeMap<String, (i64, i64)>;

fn path(file: &str) -> PathBuf {
    flamelake_testkit::cargo_package_dir().join("testdata/profiles").join(file)
}

/// A recursive function counts once per stack in its total.
fn function_costs(tree: &CallTree) -> FunctionCosts {
    let mut costs = FunctionCosts::new();
    for (stack, (_, own)) in tree.iter().filter(|(_, (_, own))| *own != 0) {
        // Flamelake adds the allocated class as a last frame, but Java's tools attribute an allocation to the method, so remove that frame.
        let stack = stack.rsplit_once(";new ").map_or(&**stack, |(methods, _)| methods);
        let stack = if stack.starts_with("new ") { "[no stack]" } else { stack };
        // Flamelake appends the file to distinguish functions with the same name. Remove it, because the expected figures are by name only.
        let names = || stack.split(';').map(|name| name.split_once(" (").map_or(name, |(name, _)| name));
        let leaf = names().next_back().unwrap_or_default();
        costs.entry(leaf.to_owned()).or_default().0 += own;
        for function in names().collect::<BTreeSet<_>>() {
            costs.entry(function.to_owned()).or_default().1 += own;
        }
    }
    costs
}

async fn ingest(client: &Client, file: &str) -> anyhow::Result<()> {
    let (status, _, answer) = client.post("/ingest?name=app&now=true", &[], std::fs::read(path(file))?).await?;
    // The response has a body only if a part of the file was left out.
    ensure!(status == 200 && answer.is_empty(), "{file}: {status} {}", String::from_utf8_lossy(&answer));
    Ok(())
}

fn push(server: &Server, tenant: &str, file: &str) -> anyhow::Result<()> {
    let arguments = ["push", "--now", "--url", &server.url(), "--tenant", tenant, "--label", "service_name=app"];
    let output = Command::new(server::binary_path()?).args(arguments).arg(path(file)).output()?;
    ensure!(output.status.success(), "{file}: {}", String::from_utf8_lossy(&output.stderr));
    Ok(())
}

/// Checks that the tenant has exactly these profile types, each with these figures.
async fn check(client: &Client, expected: &BTreeMap<String, Figures>) -> anyhow::Result<()> {
    let range = TimeRange::around_now();
    let request = json!({"start": range.start_ms, "end": range.end_ms});
    let (_, answer) = client.json("querier.v1.QuerierService/ProfileTypes", &request).await?;
    let types = answer["profileTypes"].as_array().into_iter().flatten();
    let types: BTreeSet<&str> = types.filter_map(|each| each["ID"].as_str()).collect();
    ensure!(types.iter().copied().eq(expected.keys()), "the profile types are {types:?}, not {:?}", expected.keys());

    for (profile_type, Figures { total, functions }) in expected {
        let tree = query_tree(client, profile_type, "{}", range).await?;
        ensure!(*total > 0 && tree_total(&tree) == *total, "{profile_type}: {}, not {total}", tree_total(&tree));
        let series = query_sum(client, profile_type, "{}", range).await?;
        ensure!(series == *total as f64, "{profile_type}: the time series has {series}, not {total}");
        let found = function_costs(&tree);
        for name in found.keys().chain(functions.keys()) {
            let found = found.get(name);
            let expected = functions.get(name);
            ensure!(found == expected, "{profile_type}: self and total of {name} are {found:?}, not {expected:?}");
        }
    }
    Ok(())
}

/// Sends each file whose name starts with `prefix` in both ways, each time as a new tenant, and checks it in memory and in a block.
async fn check_recordings(prefix: &str, count: usize) -> anyhow::Result<()> {
    let mut recordings: BTreeMap<String, Recording> = serde_json::from_slice(&std::fs::read(path("expected.json"))?)?;
    recordings.retain(|file, _| file.starts_with(prefix));
    ensure!(recordings.len() == count, "expected.json has {:?}", recordings.keys());

    let mut server = Server::start(ServerOptions::new().multitenant()).await?;
    let mut tenants = Vec::new();
    for (file, Recording { types }) in recordings {
        let ingested = format!("ingest-{file}");
        let pushed = format!("push-{file}");
        ingest(&server.tenant(&ingested), &file).await?;
        push(&server, &pushed, &file)?;
        // Go's block and mutex profiles look the same. Only `flamelake push` can tell them apart, by the file name.
        let as_mutex = types.iter().map(|(id, figures)| (id.replace("block:", "mutex:"), figures.clone())).collect();
        tenants.extend([(ingested, as_mutex), (pushed, types)]);
    }
    for source in ["memory", "a block"] {
        if source == "a block" {
            server.flush().await?;
            server.restart().await?;
        }
        for (tenant, expected) in &tenants {
            check(&server.tenant(tenant), expected).await.with_context(|| format!("{tenant}, from {source}"))?;
        }
    }
    ensure!(server.logged_errors().is_empty(), "{:#?}", server.logged_errors());
    Ok(())
}

#[tokio::test]
async fn go_profiles_have_the_figures_of_go_tool_pprof() -> anyhow::Result<()> {
    check_recordings("go-", 5).await
}

#[tokio::test]
async fn a_flight_recording_has_the_figures_of_jfr_print() -> anyhow::Result<()> {
    check_recordings("java.", 1).await
}

#[tokio::test]
async fn node_profiles_have_the_sums_of_their_samples() -> anyhow::Result<()> {
    check_recordings("node.", 2).await
}

#[tokio::test]
async fn python_profiles_have_the_sums_of_their_samples() -> anyhow::Result<()> {
    check_recordings("py", 3).await
}

/// Runs a command against the server. Returns whether it succeeded, and all that it printed.
fn run(server: &Server, arguments: &[&str]) -> anyhow::Result<(bool, String)> {
    let output = Command::new(server::binary_path()?).args(arguments).args(["--url", &server.url()]).output()?;
    Ok((output.status.success(), String::from_utf8([output.stdout, output.stderr].concat())?))
}

fn push_bytes(server: &Server, bytes: &[u8]) -> anyhow::Result<(bool, String)> {
    let file = tempfile::NamedTempFile::new()?;
    std::fs::write(&file, bytes)?;
    run(server, &["push", "--now", "--label", "service_name=app", &file.path().to_string_lossy()])
}

#[tokio::test]
async fn a_method_of_java_has_one_name_however_it_was_compiled() -> anyhow::Result<()> {
    let server = Server::start(ServerOptions::new()).await?;
    let stacks = "shop/Main$$Lambda$7/0x0000000800c01200.run_[j];shop/Cart.add_[j] 3\n\
                  shop/Main$$Lambda$9/0x0000000800c04a00.run_[i];shop/Cart.add_[1] 2\n\
                  shop/Main$$Lambda.0x00007f3c1c001a00.run_[0];shop/Cart.add_[0] 1\n";
    let (is_stored, printed) = push_bytes(&server, stacks.as_bytes())?;
    ensure!(is_stored, "{printed}");
    let costs = function_costs(&query_cpu_tree(&server.client(), "{}", TimeRange::around_now()).await?);
    let expected = [("shop/Cart.add", (60_000_000, 60_000_000)), ("shop/Main$$Lambda_.run", (0, 60_000_000))];
    ensure!(costs == expected.map(|(name, cost)| (name.to_owned(), cost)).into(), "{costs:?}");
    Ok(())
}

#[tokio::test]
async fn allocations_show_their_class_and_do_not_pass_for_memory_in_use() -> anyhow::Result<()> {
    let server = Server::start(ServerOptions::new()).await?;
    ingest(&server.client(), "java.jfr.gz").await?;
    for (kind, has_note) in [("memory", true), ("alloc", false)] {
        let (_, printed) = run(&server, &["top", "app", "-t", kind])?;
        ensure!(printed.contains("new byte[]") && printed.contains("not memory in use") == has_note, "{printed}");
    }
    Ok(())
}

#[tokio::test]
async fn a_difference_does_not_pass_for_a_profile() -> anyhow::Result<()> {
    let server = Server::start(ServerOptions::new()).await?;
    let after = || ProfileBuilder::cpu().add_sample("main;price", &[240]);
    let compared =
        after().add_sample_with_labels("main;price", &[-360], |sample| _ = sample.label("pprof::base", "true"));
    let (is_stored, printed) = push_bytes(&server, &compared.gzip())?;
    ensure!(!is_stored && printed.contains("-diff_base"), "{printed}");
    let (is_stored, printed) = push_bytes(&server, &after().add_sample("main;tax", &[-360]).gzip())?;
    ensure!(is_stored && printed.contains("negative values"), "{printed}");
    Ok(())
}
