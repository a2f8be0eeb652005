//! Parts of a tree of functions: what a function calls, who calls it, and the frames that are worth a line.

use flamelake_model::tree::{Tree, TreeView, ViewNode};

/// A line of a drawn tree.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Frame {
    pub(crate) depth: usize,
    pub(crate) function: String,
    pub(crate) own: i64,
    pub(crate) total: i64,
}

/// The tree that begins with a function: all of its calls together. Recursion counts once.
pub(crate) fn below(tree: &Tree, function: &str) -> Tree {
    let mut found = Tree::new();
    let mut is_inside = vec![false];
    let nodes = tree.iter().zip(1_u32..).map(|((parent, name, value), id)| {
        let inside_parent = is_inside[parent as usize];
        is_inside.push(inside_parent || name == function);
        // What hangs below an unknown parent is left out: so is all that is outside of the function.
        let parent = match (inside_parent, name == function) {
            (true, _) => parent,
            (false, true) => 0,
            (false, false) => u32::MAX,
        };
        (id, parent, name, value)
    });
    let inside: Vec<_> = nodes.filter(|(_, parent, ..)| *parent != u32::MAX).collect();
    found.merge_nodes(inside.into_iter());
    found
}

/// The tree that begins with a function and goes on with its callers, the nearest first. Recursion counts once.
pub(crate) fn above(tree: &Tree, function: &str) -> Tree {
    let nodes: Vec<(u32, &str, i64)> = tree.iter().collect();
    let at = |id: u32| nodes[id as usize - 1];
    // Nodes stand after their parents: from the back, each is complete before it is added to its parent.
    let mut totals: Vec<i64> = std::iter::once(0).chain(nodes.iter().map(|node| node.2)).collect();
    for (id, (parent, ..)) in nodes.iter().enumerate().rev() {
        totals[*parent as usize] = totals[*parent as usize].wrapping_add(totals[id + 1]);
    }
    let mut found = Tree::new();
    for (id, (parent, name, _)) in (1_u32..).zip(&nodes) {
        if *name != function {
            continue;
        }
        let callers =
            std::iter::successors(Some(*parent).filter(|id| *id > 0), |id| Some(at(*id).0).filter(|id| *id > 0));
        let callers: Vec<&str> = callers.map(|id| at(id).1).collect();
        if !callers.contains(&function) {
            found.add(std::iter::once(*name).chain(callers), totals[id as usize]);
        }
    }
    found
}

/// Lines from the root down, the heaviest sibling first, without what is deeper or smaller.
pub(crate) fn frames(tree: &Tree, depth_max: usize, total_min: i64) -> Vec<Frame> {
    let view = tree.view(None);
    let mut frames = Vec::new();
    let mut todo = children(&view, &view.nodes()[0], 0);
    while let Some((node, depth)) = todo.pop() {
        if node.total < total_min {
            continue;
        }
        frames.push(Frame { depth, function: node.name.to_owned(), own: node.value, total: node.total });
        if depth + 1 < depth_max {
            todo.extend(children(&view, node, depth + 1));
        }
    }
    frames
}

/// The lightest first: the last is taken next.
fn children<'a, 'b>(view: &'b TreeView<'a>, node: &ViewNode<'_>, depth: usize) -> Vec<(&'b ViewNode<'a>, usize)> {
    let mut children: Vec<_> = view.children(node).iter().map(|child| (child, depth)).collect();
    // Of equal ones the first by name comes first.
    children.reverse();
    children.sort_by_key(|(child, _)| child.total);
    children
}

#[cfg(test)]
mod tests {
    use super::*;

    fn tree(text: &str) -> Tree {
        let mut tree = Tree::new();
        for line in text.split(", ") {
            let (path, value) = line.rsplit_once(' ').unwrap();
            tree.add(path.split(';'), value.parse().unwrap());
        }
        tree
    }

    fn lines(tree: &Tree) -> Vec<String> {
        let frames = frames(tree, 9, 1);
        frames.iter().map(|frame| format!("{}{} {}", " ".repeat(frame.depth), frame.function, frame.total)).collect()
    }

    const EXAMPLE: &str = "main;a;f;x 1, main;b;f;x 2, main;b;f;y 4, main;b;f;g;f;x 8, main;b 16, main;c 32";

    #[test]
    fn a_function_has_one_tree_of_calls() {
        assert_eq!(lines(&below(&tree(EXAMPLE), "f")), ["f 15", " g 8", "  f 8", "   x 8", " y 4", " x 3"]);
        assert!(below(&tree(EXAMPLE), "nobody").is_empty());
    }

    #[test]
    fn callers_are_a_tree_too() {
        assert_eq!(lines(&above(&tree(EXAMPLE), "f")), ["f 15", " b 14", "  main 14", " a 1", "  main 1"]);
        assert_eq!(lines(&above(&tree(EXAMPLE), "main")), ["main 63"]);
    }

    #[test]
    fn small_and_deep_frames_are_cut() {
        let tree = tree(EXAMPLE);
        let names =
            |depth, least| frames(&tree, depth, least).into_iter().map(|frame| frame.function).collect::<Vec<_>>();
        assert_eq!(names(2, 1), ["main", "c", "b", "a"]);
        assert_eq!(names(9, 16), ["main", "c", "b"]);
    }
}
