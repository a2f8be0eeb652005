//! Checks call tries against a model that walks a tree node by node.

use proptest::prelude::*;
use proptest::sample::Index;

use super::*;

/// The parent of each node. Some trees consist mostly of chains, and others have none.
fn trees(nodes_max: usize) -> impl Strategy<Value = Vec<u32>> {
    let choices = prop::collection::vec((0..8, any::<Index>()), 0..nodes_max);
    (0..8, choices).prop_map(|(chained, choices)| {
        let parent = |(before, (draw, other)): (usize, &(i32, Index))| {
            (if *draw < chained { before } else { other.index(before + 1) }) as u32
        };
        std::iter::once(0).chain(choices.iter().enumerate().map(parent)).collect()
    })
}

fn list_children(parents: &[u32], node: u32) -> Vec<u32> {
    (1..parents.len() as u32).filter(|child| parents[*child as usize] == node).collect()
}

/// Lists the nodes from `node` down that lead to a kept one, in preorder.
fn walk(parents: &[u32], kept: &[u32], node: u32) -> Vec<u32> {
    let mut nodes = vec![node];
    nodes.extend(list_children(parents, node).into_iter().flat_map(|child| walk(parents, kept, child)));
    if node == 0 || nodes.len() > 1 || kept.contains(&node) { nodes } else { Vec::new() }
}

fn assert_forks(trie: &CallTrie, parents: &[u32], place: Place) {
    let is_fork = |node: &u32| list_children(parents, *node).len() > 1;
    assert_eq!(trie.next_fork(place), (place.node..parents.len() as u32).find(is_fork).unwrap_or(NONE));
    let expected = list_children(parents, place.node);
    let children = if expected.len() == 1 { vec![trie.skip(place, 1)] } else { trie.fork_children(place).to_vec() };
    assert_eq!(children.iter().map(|child| child.node).collect::<Vec<_>>(), expected);
    for child in children {
        assert_eq!(child.name, trie.name_id_of(child.node));
        assert_eq!(trie.parent_of(child.node), place.node);
        assert_forks(trie, parents, child);
    }
}

proptest! {
    #[test]
    fn a_subset_has_the_kept_paths_in_preorder(parents in trees(100), kept in prop::collection::vec(any::<Index>(), 0..30)) {
        let kept = kept.iter().map(|node| node.index(parents.len()) as u32).collect::<Vec<_>>();
        let texts = (0..parents.len()).map(|node| node.to_string()).collect::<Vec<_>>();
        let mut renumbered = kept.iter().map(|node| (*node, *node)).collect::<Vec<_>>();
        let parent_of = |node: u32| parents[node as usize];
        let built = CallTrie::from_tree_subset(&mut renumbered, parents.len(), parent_of, |node| node, |name| &texts[name as usize]);

        let order = walk(&parents, &kept, 0);
        let new_id = |old: u32| order.iter().position(|node| *node == old).unwrap() as u32;
        prop_assert!(renumbered.iter().all(|(new, old)| *new == new_id(*old)));
        let new_parents = order.iter().map(|old| new_id(parent_of(*old))).collect::<Vec<_>>();
        for trie in [CallTrie::decode(&built.encode()).unwrap(), built] {
            prop_assert_eq!(trie.node_count(), order.len());
            assert_forks(&trie, &new_parents, trie.root());
            for old in &order[1..] {
                prop_assert_eq!(trie.name_text(trie.name_id_of(new_id(*old))), old.to_string());
            }
        }
    }

    #[test]
    fn only_nodes_in_preorder_are_accepted(parents in trees(12)) {
        let all = (0..parents.len() as u32).collect::<Vec<_>>();
        let trie = CallTrie::from_preorder(parents.clone(), vec![0; parents.len()], "a".to_owned(), vec![1]);
        prop_assert_eq!(trie.is_some(), walk(&parents, &all, 0) == all);
        if let Some(trie) = trie {
            assert_forks(&trie, &parents, trie.root());
        }
    }
}

#[test]
fn a_jump_that_is_repeated_or_follows_its_parent_is_refused() {
    let three_nodes = [1, 1, b'a', 3, 0, 0, 0, 0, 0, 0];
    let is_accepted = |jumps: &[u8]| CallTrie::decode(&[&three_nodes, jumps].concat()).is_ok();
    assert!(is_accepted(&[3, 2]));
    assert!(!is_accepted(&[3, 2, 0, 3]));
    assert!(!is_accepted(&[3, 1]));
}
