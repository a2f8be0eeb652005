//! Tests of decoding, merging and the costs of functions on small trees.

use super::*;

fn decode(names: &[&str], levels: &[&[i64]]) -> Result<CallTree, LevelsError> {
    let names: Vec<String> = names.iter().map(|name| (*name).to_owned()).collect();
    CallTree::from_levels(&names, levels.iter().copied())
}

/// The flame graph of the stacks `a;b;c 1, a;b 2, a;d 300, e 4`.
fn example() -> CallTree {
    let levels: [&[i64]; 4] =
        [&[0, 307, 0, 0], &[0, 303, 0, 2, 0, 4, 4, 1], &[0, 3, 2, 4, 0, 300, 300, 3], &[2, 1, 1, 5]];
    decode(&["total", "e", "a", "d", "b", "c"], &levels).unwrap()
}

/// Parses folded stacks that are separated by commas.
fn tree(text: &str) -> CallTree {
    let mut tree = Tree::new();
    for line in text.split(", ") {
        let (path, value) = line.rsplit_once(' ').unwrap();
        tree.add(path.split(';'), value.parse().unwrap());
    }
    CallTree::from(&tree)
}

fn edges(tree: &CallTree) -> Vec<String> {
    let mut edges: Vec<String> = tree
        .nodes
        .iter()
        .flat_map(|node| node.children.iter().map(|child| (&node.name, &tree.nodes[*child])))
        .map(|(parent, node)| format!("{parent}>{} {}", node.name, node.total))
        .collect();
    edges.sort();
    edges
}

#[test]
fn bars_find_their_parents() {
    let tree = example();
    let edges: Vec<_> = tree
        .nodes
        .iter()
        .flat_map(|node| node.children.iter().map(|child| format!("{}>{}", node.name, tree.nodes[*child].name)))
        .collect();
    assert_eq!(edges, ["total>a", "total>e", "a>b", "a>d", "b>c"]);
}

#[test]
fn nonsense_is_an_error() {
    for values in [&[1, 2, 3][..], &[0, 1, 1, 9], &[0, 1, 1, -1]] {
        assert!(decode(&["total"], &[values]).is_err());
    }
    assert_eq!(decode(&["total"], &[&[0, 1, 0, 0], &[1, 1, 1, 0]]).unwrap_err(), LevelsError::MissingParent);
}

#[test]
fn both_wire_formats_give_the_same_tree() {
    let converted = tree("a;b;c 1, a;b 2, a;d 300, e 4");
    assert_eq!(edges(&converted), edges(&example()));
    assert_eq!(converted.functions(), example().functions());
}

#[test]
fn recursion_counts_once() {
    let tree = decode(&["total", "a", "b"], &[&[0, 6, 0, 0], &[0, 6, 1, 1], &[1, 5, 2, 2], &[3, 3, 3, 1]]).unwrap();
    let cost = |name, own, total| FunctionCost { name, own, total };
    assert_eq!(tree.functions(), [cost("a", 4, 6), cost("b", 2, 5)]);
}

#[test]
fn trees_add_up() {
    let mut tree = CallTree::default();
    for _ in 0..2 {
        tree.merge(&example());
    }
    tree.merge(&CallTree::default());
    assert_eq!(tree.total(), 614);
    assert_eq!(edges(&tree), ["a>b 6", "a>d 600", "b>c 2", "total>a 606", "total>e 8"]);
}
