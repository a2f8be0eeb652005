//! Recognises Go functions that have only moved to another package: to the external test package `…_test`, or to a new major version such
//! as `…/v2`.

use std::collections::{BTreeMap, BTreeSet};

use flamelake_call_tree::tree::{InputTreeNode, Tree};
use flamelake_frame_kinds::package::package_of;

use super::BenchmarkRun;

/// Gives each moved function of the old build the name that it has in the new one.
pub(super) fn rename_moved_packages([old_runs, new_runs]: &mut [Vec<BenchmarkRun>; 2]) {
    let [old_names, new_names] =
        [&*old_runs, &*new_runs].map(|runs| runs.iter().flat_map(|run| run.whole.names()).collect::<BTreeSet<_>>());
    let appeared: BTreeMap<_, _> =
        new_names.difference(&old_names).map(|name| (remove_package_suffixes(name), *name)).collect();
    let find_move =
        |name: &&str| Some(((*name).to_owned(), (*appeared.get(&remove_package_suffixes(name))?).to_owned()));
    let moves: BTreeMap<_, _> = old_names.difference(&new_names).filter_map(find_move).collect();
    if moves.is_empty() {
        return;
    }
    for run in old_runs {
        run.whole = rename(&run.whole, &moves);
        run.filtered = rename(&run.filtered, &moves);
    }
}

/// Turns `example.com/shop/v2_test.Parse` into `example.com/shop.Parse`.
fn remove_package_suffixes(name: &str) -> String {
    let package = package_of(name);
    let Some(function) = name.strip_prefix(package) else { return name.to_owned() };
    let is_version = |part: &&str| part.strip_prefix('v').is_some_and(|number| number.parse::<u8>().is_ok());
    let parts = package.trim_end_matches("_test").split('/').filter(|part| !is_version(part));
    parts.into_iter().collect::<Vec<_>>().join("/") + function
}

fn rename(tree: &Tree, moves: &BTreeMap<String, String>) -> Tree {
    let nodes = (1..).zip(tree.iter()).map(|(id, (parent, name, self_value))| InputTreeNode {
        id,
        parent,
        name: moves.get(name).map_or(name, String::as_str),
        self_value,
    });
    let mut renamed = Tree::new();
    renamed.merge_nodes(nodes);
    renamed
}
