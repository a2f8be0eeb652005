//! Fuzzes encoded trees. Input must either be rejected, or decode to a tree that survives a round trip.

use flamelake_call_tree::flamegraph::FlameGraph;
use flamelake_call_tree::flamegraph_diff::FlameGraphDiff;
use flamelake_call_tree::tree::Tree;
use flamelake_testkit::fuzz;

fn tree(folded: &[(&str, i64)]) -> Tree {
    let mut tree = Tree::new();
    for (stack, value) in folded {
        tree.add(stack.split(';'), *value);
    }
    tree
}

fn trees() -> [Tree; 4] {
    [
        Tree::new(),
        tree(&[("main;a;b", 3), ("main;a", 2), ("main;other", 1), ("other", 9)]),
        tree(&[("ü;z z", i64::MAX), ("ü", i64::MIN), ("x", -1), ("x;y;x;y;x;y", 5)]),
        tree(&[("a;a;a;a;a;a;a;a;a;a;a;a", 1), ("b", 1), ("c", 1), ("d;e;f", 7)]),
    ]
}

/// Runs every operation that the server performs on a decoded tree.
fn use_tree(tree: &Tree) {
    for max_nodes in [None, Some(2)] {
        let view = tree.truncated_view(max_nodes);
        view.to_bytes();
        FlameGraph::new(&view);
    }
    // Rejecting negative values is fine; only a panic is a failure.
    let _ = FlameGraphDiff::new(tree, &trees()[1], None);
}

#[test]
fn fuzz_tree() {
    let corpus: Vec<Vec<u8>> = trees().iter().map(Tree::encode).collect();
    let before = trees()[1].clone();
    fuzz::fuzz_with_mutations("tree", &corpus, |bytes| {
        let mut merged = before.clone();
        let done = merged.merge_encoded(bytes);
        let Ok(tree) = Tree::decode(bytes) else {
            assert!(done.is_err());
            assert_eq!(merged, before, "an error changes nothing");
            return;
        };
        let mut same = before.clone();
        same.merge(&tree);
        assert_eq!((done, &merged), (Ok(()), &same));
        assert_eq!(Tree::decode(&tree.encode()).as_ref(), Ok(&tree));
        use_tree(&tree);
    });
}

#[test]
fn fuzz_tree_bytes() {
    let corpus: Vec<Vec<u8>> = trees().iter().map(|tree| tree.truncated_view(None).to_bytes()).collect();
    fuzz::fuzz_with_mutations("tree bytes", &corpus, |bytes| {
        let Ok(tree) = Tree::from_bytes(bytes) else { return };
        assert_eq!(Tree::decode(&tree.encode()).as_ref(), Ok(&tree));
        use_tree(&tree);
    });
}
