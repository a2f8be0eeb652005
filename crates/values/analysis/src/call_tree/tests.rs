//! Tests of decoding, merging, top functions, callers and callees on small trees.

use super::*;

const RECURSIVE: &str = "main;a;f;x 1, main;b;f;x 2, main;b;f;y 4, main;b;f;g;f;x 8, main;b 16, main;c 32";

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

fn lines(tree: &CallTree) -> Vec<String> {
    let frames = tree.frames(9, TieOrder::ByName, |total| total > 0);
    frames.iter().map(|Frame { depth, node }| format!("{}{} {}", " ".repeat(*depth), node.name, node.total)).collect()
}

fn names_below_root<'a>(frames: &[Frame<'a>]) -> Vec<&'a str> {
    frames[1..].iter().map(|frame| frame.node.name.as_str()).collect()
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
    assert_eq!(lines(&converted), lines(&example()));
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

#[test]
fn callers_are_a_tree_from_the_function_up() {
    let callers = |function| example().callers(function, Recursion::Innermost);
    assert_eq!((callers("b").total(), edges(&callers("b"))), (3, vec!["b>a 3".to_owned()]));
    assert_eq!(edges(&callers("c")), ["b>a 1", "c>b 1"]);
    assert_eq!(callers("x").total(), 0);
}

#[test]
fn a_recursive_function_calls_itself() {
    let tree = tree("main;f;g;f 10, main;f 5, main;f;g 2, main;other 1, main;f;f;f 3");
    let callers = tree.callers("f", Recursion::Innermost);
    assert_eq!((callers.total(), callers.nodes[0].own), (20, 18));
    assert_eq!(edges(&callers), ["f>g 10", "f>main 10", "f>main 10", "g>f 10"]);
}

#[test]
fn callers_are_a_tree_too() {
    let callers = |function| lines(&tree(RECURSIVE).callers(function, Recursion::Outermost));
    assert_eq!(callers("f"), ["f 15", " b 14", "  main 14", " a 1", "  main 1"]);
    assert_eq!(callers("main"), ["main 63"]);
}

#[test]
fn a_function_has_one_tree_of_calls() {
    assert_eq!(lines(&tree(RECURSIVE).callees("f")), ["f 15", " g 8", "  f 8", "   x 8", " y 4", " x 3"]);
    assert_eq!(lines(&tree(RECURSIVE).callees("nobody")), ["nobody 0"]);
}

#[test]
fn small_and_deep_frames_are_cut() {
    let tree = tree(RECURSIVE);
    let names = |depth, least| names_below_root(&tree.frames(depth, TieOrder::ByName, |total| total >= least));
    assert_eq!(names(2, 1), ["main", "c", "b", "a"]);
    assert_eq!(names(9, 16), ["main", "c", "b"]);
}

#[test]
fn siblings_of_equal_cost_follow_the_tie_order() {
    let tree = tree("z 1, other 1, a 1, b 1, heavy 2");
    let names = |ties| names_below_root(&tree.frames(1, ties, |_| true));
    assert_eq!(names(TieOrder::ByName), ["heavy", "a", "b", "z", "other"]);
    assert_eq!(names(TieOrder::LastAddedFirst), ["heavy", "b", "a", "other", "z"]);
}

#[test]
fn a_function_is_found_by_a_part_of_its_name() {
    let mut tree = example();
    tree.nodes[1].name = "json.Marshal".to_owned();
    tree.nodes[2].name = "xml.Marshal".to_owned();
    tree.nodes[4].name = "reMarshalled".to_owned();
    for (text, expected) in [
        ("xml.Marshal", &["xml.Marshal"][..]),
        ("Marshal", &["json.Marshal", "xml.Marshal"]),
        ("marsh", &["json.Marshal", "reMarshalled", "xml.Marshal"]),
        ("nothing", &[]),
    ] {
        assert_eq!(tree.find_functions(text), expected, "{text}");
    }
}
