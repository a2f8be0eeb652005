//! Tests that a tree set gives the same flame graphs as one merged tree, however its stacks are spread over sources and processes.

mod work;

use std::collections::{BTreeMap, BTreeSet};

use flamelake_model::function_selector::FunctionSelector;
use proptest::prelude::*;

pub(super) use self::work::count_visit;
use super::*;
use crate::flamegraph::FlameGraph;
use crate::flamegraph_diff::FlameGraphDiff;

const NAMES: [&str; 5] = ["a", "b", "c", "other", ""];

/// A stack with its value, and the source that holds it.
type Stack = (Vec<usize>, i64, usize);

/// How the trees of a process are passed to the querier.
#[derive(Clone, Copy, Debug)]
enum Link {
    InMemory,
    Detached,
    Shrunk,
    Remote,
    /// A remote process that may send complete trees of up to this many bytes.
    Whole(usize),
    OldRelease,
}

fn tree<'a>(stacks: impl IntoIterator<Item = &'a Stack>) -> Tree {
    let mut tree = Tree::new();
    for (path, value, _) in stacks {
        tree.add(path.iter().map(|name| NAMES[*name]), *value);
    }
    tree
}

/// Puts the tree on a call trie that has additional paths, and splits each value into two entries. With `is_sparse`, the trie has all paths
/// of five names.
fn on_shared_trie(source: &Tree, is_sparse: bool) -> TrieSum {
    let mut all = source.clone();
    let paths = if is_sparse { 5_usize.pow(5) } else { 7 };
    for number in 0..paths {
        all.add((0..5).map(|digit| NAMES[number / 5_usize.pow(digit) % 5]), 0);
    }
    let mut nodes: Vec<(u32, i64)> = (1..).zip(all.iter().map(|(_, _, value)| value)).collect();
    let trie = CallTrie::from_tree_subset(
        &mut nodes,
        all.len() + 1,
        |node| all.parent_and_name(node).0,
        |node| all.parent_and_name(node).1,
        |name| all.name_text(name),
    );
    nodes.retain(|(_, value)| *value != 0);
    let halves = nodes.into_iter().flat_map(|(node, value)| [(node, value / 2), (node, value - value / 2)]);
    TrieSum::from_self_values(Arc::new(trie), halves.collect())
}

/// Puts the tree on a call trie whose name ids are in sort order, as in a block.
fn on_sorted_names(source: &Tree) -> TrieSum {
    let mut names = NAMES;
    names.sort_unstable();
    let own = TrieSum::from(source);
    let name = |id: u32| names.binary_search(&own.trie().name_text(id)).unwrap() as u32;
    let mut parents = vec![0];
    let mut node_names = vec![0];
    let mut values = Vec::new();
    for (id, parent, their_name, value) in own.walk() {
        parents.push(parent);
        node_names.push(name(their_name));
        values.push((id, value));
    }
    let ends = (1..=names.len()).map(|count| names[..count].concat().len()).collect();
    TrieSum::from_self_values(
        Arc::new(CallTrie::from_preorder(parents, node_names, names.concat(), ends).unwrap()),
        values,
    )
}

fn top_k_of(source: TrieSum, max_nodes: usize) -> Option<HeaviestCallTreeNodes<1>> {
    let mut sum_set = SumSet::default();
    sum_set.add(source);
    match HeaviestCallTreeNodes::search_server_results([sum_set], max_nodes, &TopKDemand::for_first_round(max_nodes)) {
        TopKSearchOutcome::Exact(top_k) => Some(top_k),
        TopKSearchOutcome::NeedsWholeTrees => None,
        TopKSearchOutcome::NeedsAnotherRound(_) => panic!("a whole tree leaves nothing open"),
    }
}

fn receive(tree: &TrieSum) -> TrieSum {
    let trie = CallTrie::decode(&tree.trie().encode()).unwrap();
    assert_eq!((trie.id(), trie.is_received_from_peer()), (tree.trie().id(), true));
    TrieSum::from_self_values(Arc::new(trie), tree.node_values().collect())
}

/// Runs one round of a query on every process, each of which has two sources. Returns the querier's tree set, and the number of nodes that
/// were sent.
fn ask(stacks: &[Stack], links: &[Link], demand: &TopKDemand) -> (SumSet, usize) {
    let mut all = SumSet::default();
    let mut sent = 0;
    for (process, link) in links.iter().enumerate() {
        let whole =
            if let Link::Whole(bytes_max) = *link { Some(WholeSums { bytes_max, ..Default::default() }) } else { None };
        let mut sum_set = SumSet::new(TopKDemand { whole, ..demand.clone() });
        let sources =
            [0, 1].map(|half| tree(stacks.iter().filter(|stack| stack.2 % (2 * links.len()) == 2 * process + half)));
        // One source is like a head, and the other like a block, whose call trie also has the paths of other queries.
        sum_set.add((&sources[0]).into());
        sum_set.add(on_shared_trie(&sources[1], matches!(link, Link::Detached | Link::Whole(5000..))));
        match link {
            Link::InMemory => all.append(sum_set, usize::MAX),
            Link::Detached => {
                for tree in sum_set.trees.iter_mut() {
                    tree.detach();
                }
                all.append(sum_set, usize::MAX);
            }
            Link::Shrunk => {
                sum_set.merge_complete_trees();
                all.append(sum_set, usize::MAX);
            }
            Link::Remote | Link::Whole(_) => match sum_set.into_response() {
                SentSums::Top(top) => {
                    sent += top.nodes().len();
                    let checked = PartialTopK::new(
                        top.function_names().to_vec(),
                        top.nodes().to_vec(),
                        top.max_total_of_omitted_node(),
                    )
                    .unwrap();
                    all.add((&checked).into());
                }
                SentSums::Trees(trees, _) => {
                    sent += trees.iter().map(TrieSum::len).sum::<usize>();
                    for tree in &trees {
                        all.add(receive(tree));
                    }
                }
                SentSums::Whole(whole) => all.add_merged_tree(whole),
            },
            Link::OldRelease => {
                for source in sources {
                    all.add_merged_tree(source);
                }
            }
        }
    }
    (all, sent)
}

/// Repeats the query until it has a final outcome. `sides` returns the stacks that exist in a given round. Also returns the number of the
/// last round.
fn settle<const SIDES: usize>(
    sides: impl Fn(usize) -> [Vec<Stack>; SIDES],
    links: &[Link],
    max_nodes: usize,
) -> (Option<HeaviestCallTreeNodes<SIDES>>, usize)
where
    HeaviestCallTreeNodes<SIDES>: HeaviestNodesSearch<SIDES>,
{
    let mut demand = TopKDemand::for_first_round(max_nodes);
    for round in 0..8 {
        match HeaviestCallTreeNodes::search_server_results(
            sides(round).map(|stacks| ask(&stacks, links, &demand).0),
            max_nodes,
            &demand,
        ) {
            TopKSearchOutcome::Exact(top_k) => return (Some(top_k), round),
            TopKSearchOutcome::NeedsAnotherRound(next) => demand = next,
            TopKSearchOutcome::NeedsWholeTrees => return (None, round),
        }
    }
    panic!("the rounds do not end");
}

/// Generates random stacks. They have few distinct values, so that many nodes tie.
fn stacks() -> impl Strategy<Value = Vec<Stack>> {
    let value = prop_oneof![3 => 1..4_i64, 1 => 1..1000_i64].prop_map(|value| value * 1000);
    prop::collection::vec((prop::collection::vec(0..NAMES.len(), 1..6), value, 0..24_usize), 0..150)
}

/// Adds long runs of single children, self values in the middle of them, and totals that differ but share a band.
fn stacks_with_runs() -> impl Strategy<Value = Vec<Stack>> {
    let path = (0..NAMES.len(), 1..80_usize).prop_map(|(name, depth)| vec![name; depth]);
    let runs = prop::collection::vec((path, prop_oneof![1..40_i64, 1000..1040_i64], 0..2_usize), 0..12);
    (stacks(), runs).prop_map(|(stacks, runs)| [stacks, runs].concat())
}

fn links() -> impl Strategy<Value = Vec<Link>> {
    let link = prop_oneof![1 => Just(Link::InMemory), 1 => Just(Link::Detached), 1 => Just(Link::Shrunk), 6 => Just(Link::Remote), 4 => (0..7000_usize).prop_map(Link::Whole), 1 => Just(Link::OldRelease)];
    prop::collection::vec(link, 1..5)
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(1000))]

    #[test]
    fn a_flame_graph_is_that_of_the_merged_tree(stacks in stacks(), links in links(), max_nodes in 1..14_usize) {
        let (top_k, last_round) = settle(|_| [stacks.clone()], &links, max_nodes);
        prop_assert!(last_round < 3);
        let top_k = top_k.unwrap();
        let whole = tree(&stacks);
        prop_assert_eq!(top_k.view().to_bytes(), whole.truncated_view(Some(max_nodes)).to_bytes());
        prop_assert_eq!(FlameGraph::new(&top_k.view()), FlameGraph::new(&whole.truncated_view(Some(max_nodes))));
        prop_assert_eq!(top_k.flame_graph(), FlameGraph::new(&whole.truncated_view(Some(max_nodes))));
    }

    #[test]
    fn a_single_tree_gives_its_flame_graph(stacks in stacks_with_runs(), layout in 0..4_u8, max_nodes in 1..120_usize) {
        let whole = tree(&stacks);
        let source = match layout {
            0 => TrieSum::from(&whole),
            1 => on_sorted_names(&whole),
            _ => on_shared_trie(&whole, layout == 2),
        };
        let top_k = top_k_of(source, max_nodes).unwrap();
        let view = whole.truncated_view(Some(max_nodes));
        prop_assert_eq!(top_k.view().to_bytes(), view.to_bytes());
        prop_assert_eq!(top_k.flame_graph(), FlameGraph::new(&view));
        prop_assert_eq!((top_k.node_count(), top_k.root_total()), (whole.count_nodes_after_truncation(Some(max_nodes)), whole.total()));
        let sent = settle(|_| [stacks.iter().map(|(path, value, _)| (path.clone(), *value, 0)).collect()], &[Link::Remote], max_nodes);
        prop_assert_eq!(sent.0.unwrap().flame_graph(), FlameGraph::new(&view));
        // The list for an export has the same paths as that of a lazy merge over two trees.
        let halves = settle(|_| [stacks.clone()], &[Link::InMemory], max_nodes).0.unwrap();
        prop_assert_eq!((top_k.visible_paths_within_size_limit(), top_k.smallest_visible_node_total()), (halves.visible_paths_within_size_limit(), halves.smallest_visible_node_total()));
    }

    #[test]
    fn a_diff_is_that_of_the_merged_trees(left in stacks(), right in stacks(), links in links(), max_nodes in 1..14_usize) {
        let (top_k, last_round) = settle(|_| [left.clone(), right.clone()], &links, max_nodes);
        prop_assert!(last_round < 3);
        prop_assert_eq!(top_k.unwrap().to_flame_graph_diff(), FlameGraphDiff::new(&tree(&left), &tree(&right), Some(max_nodes)));
    }

    #[test]
    fn a_function_has_the_values_of_the_stacks_that_contain_it(stacks in stacks_with_runs(), layout in 0..3_u8) {
        let mut model = BTreeMap::<&str, [i64; 2]>::new();
        for (path, value, _) in &stacks {
            model.entry(NAMES[path[path.len() - 1]]).or_default()[0] += value;
            for name in path.iter().collect::<BTreeSet<_>>() {
                model.entry(NAMES[*name]).or_default()[1] += value;
            }
        }
        let source = match layout {
            0 => TrieSum::from(&tree(&stacks)),
            1 => on_sorted_names(&tree(&stacks)),
            _ => on_shared_trie(&tree(&stacks), false),
        };
        let sums = source.fold_rows(&FunctionSelector::All);
        prop_assert_eq!(sums.iter().collect::<Vec<_>>(), model.into_iter().collect::<Vec<_>>());
        let mut doubled = source.clone();
        doubled.multiply(2);
        let expected = sums.iter().map(|(name, sums)| (name, sums.map(|sum| 2 * sum)));
        prop_assert!(doubled.fold_rows(&FunctionSelector::All).iter().eq(expected));
        prop_assert_eq!(source.fold_rows(&FunctionSelector::All), sums);
    }

    #[test]
    fn common_paths_give_each_tree_its_own_stacks(parts in prop::collection::vec((stacks(), links()), 1..4)) {
        let mut common = CallPathInterner::default();
        let mut renamed = CallPathInterner::default();
        let mut ids = Vec::new();
        // Add each part twice, so that the second pass uses the cached id mappings of the call tries.
        for (stacks, links) in parts.iter().chain(&parts) {
            let mut trees = ask(stacks, links, &TopKDemand::default()).0;
            let mut found = Tree::new();
            for (mut node, value) in common.intern_trees(&trees) {
                let mut path = Vec::new();
                while node != 0 {
                    path.extend(common.calls_of(node).iter().rev().map(|name| common.names().get(*name)));
                    node = common.parent_of(node);
                }
                found.add(path.into_iter().rev(), value);
            }
            prop_assert_eq!(&found, &tree(stacks));
            let names = (0..common.names().len() as u32).map(|name| renamed.intern_name(common.names().get(name))).collect::<Vec<_>>();
            renamed.add_renamed(&common, &names, &mut ids);
            common.forget_unused_tries();
            prop_assert_eq!((renamed.count_calls(), ids.len()), (common.count_calls(), common.list_in_preorder().len() + 1));
            prop_assert!(trees.try_merge_into_single_tree(usize::MAX));
            prop_assert!(trees.call_tries().count() <= 1);
            prop_assert_eq!(trees.into_merged_tree(), found);
        }
    }

    #[test]
    fn a_damaged_call_trie_is_refused_or_can_be_walked(stacks in stacks(), at: prop::sample::Index, byte: u8, is_cut: bool) {
        let mut bytes = TrieSum::from(&tree(&stacks)).trie().encode();
        let at = at.index(bytes.len());
        if is_cut { bytes.truncate(at) } else { bytes[at] = byte }
        if let Ok(trie) = CallTrie::decode(&bytes) {
            let count = trie.node_count() as u32;
            let mut merged = Tree::new();
            TrieSum::from_self_values(Arc::new(trie), (1..count).map(|node| (node, 1)).collect()).merge_into(&mut merged);
            prop_assert_eq!(merged.total(), i64::from(count) - 1);
        }
    }

    /// Stacks appear, disappear and move to other processes between the rounds.
    #[test]
    fn the_answer_is_exact_for_the_stacks_of_the_last_round(
        rounds in [stacks(), stacks(), stacks()], links in links(), max_nodes in 1..14_usize,
    ) {
        let (top_k, last_round) = settle(|round| [rounds[round.min(2)].clone()], &links, max_nodes);
        let whole = tree(&rounds[last_round.min(2)]);
        prop_assert_eq!(FlameGraph::new(&top_k.unwrap().view()), FlameGraph::new(&whole.truncated_view(Some(max_nodes))));
    }
}

#[test]
fn sums_that_overflow_need_whole_trees() {
    for link in [Link::InMemory, Link::Shrunk, Link::Remote] {
        for sources in [[0, 0], [0, 1], [0, 2]] {
            let stacks = vec![(vec![0, 1], i64::MAX, sources[0]), (vec![0, 2], 2, sources[1])];
            assert!(settle(|_| [stacks.clone()], &[link, link], 5).0.is_none(), "{link:?} {sources:?}");
        }
    }
}

#[test]
fn a_single_tree_with_too_many_ties_or_equal_siblings_needs_whole_trees() {
    let source = |parents: &[u32], values: Vec<(u32, i64)>| {
        let trie = CallTrie::from_preorder(parents.to_vec(), vec![0; parents.len()], "a".to_owned(), vec![1]).unwrap();
        TrieSum::from_self_values(Arc::new(trie), values)
    };
    let run = |len: u32| source(&(0..=len).map(|node| node.saturating_sub(1)).collect::<Vec<_>>(), vec![(len, 1)]);
    assert_eq!(top_k_of(run(200_000), 5).map(|top_k| top_k.node_count()), Some(200_000));
    assert!(top_k_of(run(300_000), 5).is_none());
    assert_eq!(top_k_of(source(&[0, 0, 1], vec![(2, 0)]), 5).map(|top_k| top_k.node_count()), Some(0));
    assert!(top_k_of(source(&[0, 0, 0], vec![(1, 1), (2, 1)]), 5).is_none());
}

#[test]
fn the_values_of_a_source_add_up_by_node_in_any_order() {
    let trie = CallTrie::from_preorder(vec![0, 0, 1, 1], vec![0, 0, 0, 1], "ab".to_owned(), vec![1, 2]).unwrap();
    let values = vec![(3, i64::MAX), (1, 4), (2, -1), (3, 2), (1, 1)];
    let mut merged = Tree::new();
    TrieSum::from_self_values(Arc::new(trie), values).merge_into(&mut merged);
    let sums = [("a", 5), ("a;a", -1), ("a;b", i64::MIN + 1)].map(|(path, sum)| (path.to_owned(), sum));
    assert_eq!(merged.folded_stacks(), sums.into());
}

#[test]
fn what_is_sent_depends_on_the_answer_and_not_on_the_tree() {
    let sent = |count: usize| {
        let path = |number: usize| (0..7).map(|digit| number / 5_usize.pow(digit) % 5).collect();
        let stacks: Vec<Stack> = (0..count).map(|at| (path(at), (1_000_000_000 / (at + 1)) as i64, at / 7)).collect();
        ask(&stacks, &[Link::Remote; 3], &TopKDemand::for_first_round(50)).1
    };
    let few = sent(2000);
    let many = sent(20_000);
    assert!(few >= 300 && many < 330, "{few} and {many} nodes");
}

/// Small parts are sent whole, so the random cases above seldom need a later round.
#[test]
fn parts_that_are_too_large_to_send_whole_give_the_flame_graph_in_later_rounds() {
    let mut rng = flamelake_testkit::seeded_rng("later_rounds");
    let mut later_rounds = 0;
    for _ in 0..40 {
        let mut stack = || {
            let path = (0..rng.random_range(3..8)).map(|_| rng.random_range(0..NAMES.len())).collect();
            (path, 1000 / rng.random_range(1..1000_i64), rng.random_range(0..24))
        };
        let stacks: Vec<Stack> = (0..3000).map(|_| stack()).collect();
        let max_nodes = rng.random_range(10..60);
        let (top_k, last_round) = settle(|_| [stacks.clone()], &[Link::Remote; 4], max_nodes);
        assert_eq!(top_k.unwrap().flame_graph(), FlameGraph::new(&tree(&stacks).truncated_view(Some(max_nodes))));
        later_rounds += last_round;
    }
    assert!(later_rounds >= 20, "{later_rounds} later rounds");
}

#[test]
fn a_malformed_local_top_k_is_refused() {
    let node = |parent, name, value, rest| PartialTopKNode { parent, name, value, rest };
    let check = |child: PartialTopKNode| {
        PartialTopK::new(vec!["a".to_owned()], vec![PartialTopKNode::default(), child], 1).is_ok()
    };
    assert!(check(node(0, 0, 1, 1)) && PartialTopK::new(Vec::new(), Vec::new(), 0).is_err());
    assert!(![node(1, 0, 1, 1), node(0, 1, 1, 1), node(0, 0, -1, 1), node(0, 0, i64::MAX, 1)].into_iter().any(check));
}

#[test]
fn a_trie_must_be_in_preorder() {
    let forks = |parents: &[u32]| {
        let trie = CallTrie::from_preorder(parents.to_vec(), vec![0; parents.len()], "a".to_owned(), vec![1])?;
        let mut forks = vec![Vec::new(); parents.len()];
        let mut open = vec![trie.root()];
        while let Some(place) = open.pop() {
            let children = trie.fork_children(place);
            forks[place.node as usize] = children.iter().skip(1).map(|child| child.node).collect();
            open.extend(children);
            if children.is_empty() && parents.get(place.node as usize + 1) == Some(&place.node) {
                open.push(trie.skip(place, 1));
            }
        }
        Some(forks)
    };
    assert_eq!(forks(&[0]), Some(vec![vec![]]));
    assert_eq!(forks(&[0, 0, 1, 2, 1, 0, 0]), Some(vec![vec![5, 6], vec![4], vec![], vec![], vec![], vec![], vec![]]));
    assert_eq!(forks(&[0, 0, 1, 2, 2]), Some(vec![vec![], vec![], vec![4], vec![], vec![]]));
    assert_eq!(forks(&[0, 0, 0, 1]), None);
}

#[test]
fn a_large_source_gives_the_flame_graph_of_its_tree() {
    let path = |number: usize| (0..number % 9 + 1).map(|digit| number / 5_usize.pow(digit as u32) % 5).collect();
    let stacks: Vec<Stack> = (0..20_000).map(|at| (path(at * 7919), at as i64 % 13 + 1, at % 2)).collect();
    let top_k = settle(|_| [stacks.clone()], &[Link::InMemory], 3000).0.unwrap();
    assert_eq!(FlameGraph::new(&top_k.view()), FlameGraph::new(&tree(&stacks).truncated_view(Some(3000))));
}

#[test]
fn a_full_tree_set_gives_up_shared_tries_and_then_merges_only_the_excess() {
    let sparse = on_shared_trie(&tree(&[(vec![0, 1, 2], 5, 0)]), true);
    let fill = |tree: &TrieSum, bytes_max: usize| {
        let mut sum_set = SumSet::new(TopKDemand::for_first_round(10));
        for _ in 0..3 {
            sum_set.add_or_merge(tree.clone(), bytes_max);
        }
        assert!(sum_set.bytes <= bytes_max && sum_set.total_sample_value() == 15);
        (sum_set.trees.iter().map(TrieSum::len).collect::<Vec<_>>(), sum_set.merged.total())
    };
    let detached_bytes = sparse.copy_paths().own_bytes();
    assert_eq!(fill(&sparse, 3 * sparse.own_bytes()), (vec![sparse.len(); 3], 0));
    assert_eq!(fill(&sparse, 3 * detached_bytes), (vec![3; 3], 0));
    assert_eq!(fill(&sparse, 2 * detached_bytes), (vec![3; 2], 5));
    assert_eq!(fill(&sparse, 0), (Vec::new(), 15));
    let kept = sparse.clone().with_trie_owned_by_cache(Arc::new(()));
    assert_eq!(
        fill(&kept, 3 * kept.memory_bytes_without_trie()),
        (vec![sparse.len(); 3], 0),
        "a cache accounts for its trie"
    );
}

#[test]
fn a_few_named_functions_are_found_among_many() {
    let mut wide = Tree::new();
    for name in 0..100 {
        wide.add(["main", name.to_string().as_str()], name);
    }
    let wanted = FunctionSelector::Names(["7", "main", "0", "absent"].map(str::to_owned).into());
    let sums = TrieSum::from(&wide).fold_rows(&wanted);
    assert_eq!(sums.iter().collect::<Vec<_>>(), [("7", [7, 7]), ("main", [0, 4950])]);
}

#[test]
fn a_small_part_of_a_large_trie_is_sent_whole() {
    let source = tree(&(0..5).map(|name| (vec![0, name, 0, 0], 1 + name as i64, 0)).collect::<Vec<_>>());
    let bound = |max_nodes: usize| {
        let mut sum_set = SumSet::new(TopKDemand::for_first_round(max_nodes));
        sum_set.add(on_shared_trie(&source, true));
        let SentSums::Top(top) = sum_set.into_response() else { panic!("the values are positive") };
        top.max_total_of_omitted_node()
    };
    assert_eq!((bound(1), bound(2)), (4, 0));
}

#[test]
fn a_part_that_ties_make_nearly_whole_is_sent_whole() {
    let sent = |light: usize| {
        let heavy = (0..5).map(|name| (vec![0, name], 9, 0));
        let source = tree(&heavy.chain([(vec![1; light], 1, 0)]).collect::<Vec<_>>());
        let mut sum_set = SumSet::new(TopKDemand::for_first_round(1));
        sum_set.add((&source).into());
        let SentSums::Top(top) = sum_set.into_response() else { panic!("the values are positive") };
        (top.nodes().len(), top.max_total_of_omitted_node())
    };
    assert_eq!((sent(15), sent(16)), ((22, 0), (7, 1)));
}

#[test]
fn a_call_trie_with_many_names_survives_its_encoding() {
    for count in [1 << 16, (1 << 16) + 1] {
        let mut wide = Tree::new();
        for name in 0..count {
            wide.add([name.to_string().as_str()], name + 1);
        }
        let mut received = Tree::new();
        receive(&TrieSum::from(&wide)).merge_into(&mut received);
        assert!(received == wide, "{count} names");
    }
}

#[test]
fn whole_trees_are_sent_if_they_fit_and_are_merged_only_if_all_nodes_are_demanded() {
    let source = tree(&(0..5).map(|name| (vec![0, name, 0, 0], 1 + name as i64, 0)).collect::<Vec<_>>());
    let dense = on_shared_trie(&source, false);
    let sparse = on_shared_trie(&source, true);
    let sizes = |tree: &TrieSum, demand: TopKDemand, bytes_max: usize, known: KnownTries| {
        let whole = Some(WholeSums { bytes_max, known: Arc::new(known) });
        let mut sum_set = SumSet::new(TopKDemand { whole, ..demand });
        for _ in 0..3 {
            sum_set.add(tree.clone());
        }
        let SentSums::Trees(trees, _) = sum_set.into_response() else { return None };
        Some(trees.iter().map(TrieSum::len).collect::<Vec<_>>())
    };
    let unknown = KnownTries::default;
    for max_nodes in [1, 1000] {
        assert_eq!(
            sizes(&dense, TopKDemand::for_first_round(max_nodes), 10_000, unknown()),
            Some(vec![dense.len(); 3])
        );
        assert_eq!(sizes(&dense, TopKDemand::for_first_round(max_nodes), 1000, unknown()), None);
    }
    assert_eq!(sizes(&dense, TopKDemand::default(), 1000, unknown()), Some(vec![16]));
    assert_eq!(
        sizes(&sparse, TopKDemand::for_first_round(9), 1 << 20, unknown()),
        Some(vec![16; 3]),
        "only the paths in use are sent"
    );
    let known = KnownTries::from_hashes([sparse.trie().id()]);
    assert_eq!(sizes(&sparse, TopKDemand::for_first_round(9), 1 << 20, known), Some(vec![sparse.len(); 3]));
}

/// Members of the release before must be able to decode a call trie, and must compute the same id for it.
#[test]
fn the_encoding_of_a_call_trie_does_not_change() {
    let trie = CallTrie::from_preorder(vec![0, 0, 1, 1, 0], vec![9, 0, 1, 0, 1], "ab".to_owned(), vec![1, 2]).unwrap();
    assert_eq!(trie.encode(), [2, 1, b'a', 1, b'b', 4, 0, 0, 1, 0, 0, 0, 1, 0, 3, 2, 1, 4]);
    assert_eq!([0, 1, 2, 3, 4].map(|node| trie.parent_of(node)), [0, 0, 1, 1, 0]);
}
