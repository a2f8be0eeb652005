//! The call graph of a large real profile, that of the Go compiler, has the boxes and arrows of `go tool pprof -dot`.

use std::collections::BTreeSet;
use std::path::Path;
use std::process::Command;

use anyhow::{Context as _, ensure};
use flamelake_integration_tests::server::binary_path;
use flamelake_integration_tests::{Server, ServerOptions};
use flamelake_testkit::tools;
use serde_json::Value;

fn run(command: &mut Command) -> anyhow::Result<String> {
    let output = command.output().with_context(|| format!("{command:?}"))?;
    ensure!(output.status.success(), "{command:?}: {}", String::from_utf8_lossy(&output.stderr));
    Ok(String::from_utf8(output.stdout)?)
}

/// Returns pprof's boxes and arrows, such as `a`, `a -> b`, and `a ... c` for an indirect call.
fn read_tooltips(dot: &str) -> BTreeSet<String> {
    let boxes_and_arrows = dot.lines().filter(|line| line.starts_with('N'));
    let tooltips = boxes_and_arrows.filter_map(|line| line.split(" tooltip=\"").nth(1)?.split('"').next());
    tooltips.filter_map(|tooltip| Some(tooltip.rsplit_once(" (")?.0.to_owned())).collect()
}

/// Writes our graph in the same way.
fn write_tooltips(graph: &Value) -> Option<BTreeSet<String>> {
    let name_at = |index: &Value| graph["functions"][index.as_u64()? as usize]["function"].as_str();
    let mut tooltips = BTreeSet::new();
    for function in graph["functions"].as_array()? {
        tooltips.insert(function["function"].as_str()?.to_owned());
    }
    for call in graph["calls"].as_array()? {
        let caller = name_at(&call["caller"])?;
        let callee = name_at(&call["callee"])?;
        let arrow = if call["indirect"].as_bool()? { "..." } else { "->" };
        tooltips.insert(format!("{caller} {arrow} {callee}"));
    }
    Some(tooltips)
}

#[tokio::test]
async fn the_go_compiler_has_the_call_graph_of_pprof() -> anyhow::Result<()> {
    if tools::find_program_or_skip_test("the_go_compiler_has_the_call_graph_of_pprof", "go", &["version"]).is_none() {
        return Ok(());
    }
    let root = run(Command::new("go").args(["env", "GOROOT"]))?;
    let profile = Path::new(root.trim()).join("src/cmd/compile/default.pgo");
    let server = Server::start(ServerOptions::new()).await?;
    let push = ["push", "--now", "--label", "service_name=compile", "--url", &server.url()];
    run(Command::new(binary_path()?).args(push).arg(&profile))?;

    // The server merges generic functions and repairs truncated stacks, which changes the heaviest functions. So pprof gets the export.
    let export = tempfile::NamedTempFile::new()?;
    let query = ["query", "pprof", "compile", "--url", &server.url(), "-o"];
    run(Command::new(binary_path()?).args(query).arg(export.path()))?;
    let expected = read_tooltips(&run(Command::new("go").args(["tool", "pprof", "-dot"]).arg(export.path()))?);
    ensure!(expected.len() > 160, "{expected:?}");

    // A limit on the nodes of flame graphs must not change the call graph.
    let path = "/api/v1/readings?query=cpu%7B%7D&include=call_graph,inverted_tree,functions&limit=1&maxNodes=16";
    let report: Value = serde_json::from_str(&server.client().get_text(path).await?)?;
    let found = write_tooltips(&report["call_graph"]).context("the call graph lacks a field")?;
    ensure!(found == expected, "{:#?}", found.symmetric_difference(&expected).collect::<Vec<_>>());

    let costliest = &report["functions"][0];
    let inverted = &report["inverted_tree"]["flamebearer"];
    let first_level = inverted["levels"][1].as_array().context("no inverted tree")?;
    let is_costliest = |bar: &[Value; 4]| {
        let name = bar[3].as_u64().map(|index| &inverted["names"][index as usize]);
        name == Some(&costliest["function"]) && bar[1] == costliest["self"]["sum"]
    };
    ensure!(first_level.as_chunks().0.iter().any(is_costliest), "{costliest} is not in {inverted}");
    Ok(())
}
