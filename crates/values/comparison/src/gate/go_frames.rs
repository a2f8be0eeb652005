//! Recognises Go's benchmarks in stacks. `go test -cpuprofile` writes all benchmarks of a package into one profile.

use std::collections::{BTreeMap, BTreeSet};

use flamelake_call_tree::tree::Tree;
use flamelake_frame_kinds::package::package_of;

use super::BenchmarkRun;

/// The name under which the cost outside of all benchmark functions is reported, such as that of garbage collection and of helper
/// goroutines.
pub(super) const OUTSIDE: &str = "(outside of the benchmarks)";
/// On these hosts, a Go module path has three parts, as in `github.com/owner/repository`. On other hosts it is assumed to have two.
const HOSTS_WITH_OWNERS: [&str; 5] = ["github.com", "gitlab.com", "bitbucket.org", "codeberg.org", "golang.org"];

/// Returns the benchmark function to which a frame belongs. For example, both `shop.BenchmarkCart` and its closure
/// `shop.BenchmarkCart.func1` give `shop.BenchmarkCart`.
fn find_benchmark_in(frame: &str) -> Option<&str> {
    let package = package_of(frame);
    let function = frame.strip_prefix(package)?.strip_prefix('.')?;
    let length = function.find(|char: char| !char.is_alphanumeric() && char != '_').unwrap_or(function.len());
    (function.starts_with("Benchmark") && package != "testing").then(|| &frame[..package.len() + 1 + length])
}

/// Lists the Go benchmark functions in a call tree. A function counts only if Go's test runner calls it, because other languages also have
/// names that start with `Benchmark`.
pub(super) fn list_benchmarks(tree: &Tree) -> BTreeSet<&str> {
    let names: Vec<_> = std::iter::once("").chain(tree.iter().map(|(_, name, _)| name)).collect();
    let called_by_runner = tree.iter().filter(|(parent, ..)| names[*parent as usize].starts_with("testing.(*B)."));
    called_by_runner.filter_map(|(_, name, _)| find_benchmark_in(name)).collect()
}

/// Removes the package from the name of a Go benchmark function, which gives the name that `go test` prints.
pub(super) fn remove_package(benchmark: &str) -> &str {
    benchmark.rsplit('.').next().unwrap_or(benchmark)
}

/// Splits a tree by the outermost of `benchmarks` in each stack. The other stacks are listed under [`OUTSIDE`].
pub(super) fn split_by_benchmark<'a>(tree: &Tree, benchmarks: &BTreeSet<&'a str>) -> BTreeMap<&'a str, Tree> {
    // Each entry holds a node's parent, its function name, and the benchmark that it belongs to. The first entry is the root.
    let mut nodes: Vec<(usize, &str, Option<&'a str>)> = vec![(0, "", None)];
    let mut parts = BTreeMap::new();
    for (parent, name, value) in tree.iter() {
        let benchmark = nodes[parent as usize].2.or_else(|| benchmarks.get(find_benchmark_in(name)?).copied());
        nodes.push((parent as usize, name, benchmark));
        if value > 0 {
            let leaf_to_root = std::iter::successors(Some(nodes.len() - 1), |node| Some(nodes[*node].0));
            let stack: Vec<_> = leaf_to_root.take_while(|node| *node > 0).map(|node| nodes[node].1).collect();
            parts.entry(benchmark.unwrap_or(OUTSIDE)).or_insert_with(Tree::new).add(stack.into_iter().rev(), value);
        }
    }
    parts
}

/// Returns a regular expression for each Go module whose benchmarks ran, which matches the functions of that module. With it, callers treat
/// the benchmarked module as the user's code, even if it is a well-known library.
pub fn function_regexes_for_benchmarked_modules(runs: &[BenchmarkRun]) -> BTreeSet<String> {
    let benchmarks = runs.iter().flat_map(|run| list_benchmarks(&run.whole));
    let to_pattern = |benchmark: &str| {
        let parts: Vec<_> = package_of(benchmark).trim_end_matches("_test").split('/').collect();
        let length = match parts[0] {
            host if HOSTS_WITH_OWNERS.contains(&host) => 3,
            host if host.contains('.') => 2,
            // The package has no host name, as in Go's standard library, so use its whole path.
            _ => parts.len(),
        };
        let module = parts[..length.min(parts.len())].join("/").replace('.', "[.]").replace('+', "[+]");
        format!("^{module}(_test)?[./]")
    };
    benchmarks.map(to_pattern).collect()
}
