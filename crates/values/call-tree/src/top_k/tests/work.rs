//! Counts the nodes that the members and the querier visit to build a flame graph of many services. The count must grow no faster than the
//! data.

use std::cell::Cell;

use super::*;

const MAX_NODES: usize = 64;
const MEMBERS: usize = 2;

thread_local! {
    static VISITS: Cell<usize> = const { Cell::new(0) };
}

/// Records that a merge, lazy or by name, has visited a node of a source.
pub(in crate::top_k) fn count_visit() {
    VISITS.set(VISITS.get() + 1);
}

#[derive(Clone, Copy, Debug)]
struct Fleet {
    services: usize,
    stacks: usize,
    days: usize,
    /// Maximum size of the complete trees that a member may send.
    offer_bytes: usize,
}

/// Builds the tree of one service on one day. Every fifth stack is in a library that all services share. Later stacks cost less, and costs
/// vary slightly by day.
fn partition(service: usize, day: usize, stacks: usize) -> Tree {
    let mut tree = Tree::new();
    for stack in 0..stacks {
        let owner = if stack % 5 == 0 { "library".to_owned() } else { format!("service{service}") };
        let path: Vec<_> =
            [3, 17, 101, usize::MAX].map(|width| format!("{owner}.f{}", stack % width)).into_iter().collect();
        let cost = (1_000_000 + 1000 * ((stack * 7 + day * 13 + service * 29) % 100)) / (stack + 1);
        tree.add(path.iter().map(String::as_str), cost as i64);
    }
    tree
}

/// Returns the number of nodes that were visited or sent, over all rounds.
fn count_work(fleet: Fleet) -> usize {
    let mut members = vec![Vec::new(); MEMBERS];
    let mut whole = Tree::new();
    for (service, day) in (0..fleet.services).flat_map(|service| (0..fleet.days).map(move |day| (service, day))) {
        let tree = partition(service, day, fleet.stacks);
        members[day % MEMBERS].push(TrieSum::from(&tree));
        whole.merge(&tree);
    }
    let offer = Some(WholeSums { bytes_max: fleet.offer_bytes, ..WholeSums::default() });
    let mut demand = TopKDemand::for_first_round(MAX_NODES);
    let mut sent = 0;
    VISITS.set(0);
    for _ in 0..3 {
        let mut all = SumSet::default();
        for trees in &members {
            let mut own = SumSet::new(TopKDemand { whole: offer.clone(), ..demand.clone() });
            for tree in trees {
                own.add(tree.clone());
            }
            let received = match own.into_response() {
                SentSums::Top(top) => vec![TrieSum::from(&top)],
                SentSums::Trees(trees, _) => trees,
                SentSums::Whole(_) => panic!("{fleet:?} was merged by name"),
            };
            sent += received.iter().map(TrieSum::len).sum::<usize>();
            for tree in received {
                all.add(tree);
            }
        }
        match HeaviestCallTreeNodes::search_server_results([all], MAX_NODES, &demand) {
            TopKSearchOutcome::Exact(top_k) => {
                assert_eq!(top_k.flame_graph(), FlameGraph::new(&whole.truncated_view(Some(MAX_NODES))), "{fleet:?}");
                return VISITS.get() + sent;
            }
            TopKSearchOutcome::NeedsAnotherRound(next) => demand = next,
            TopKSearchOutcome::NeedsWholeTrees => break,
        }
    }
    panic!("three rounds do not decide {fleet:?}");
}

/// Each sequence of fleets crosses the size at which members stop sending complete trees.
#[test]
fn twice_the_fleet_or_half_the_memory_costs_at_most_two_and_a_half_times_the_work() {
    let small = Fleet { services: 4, stacks: 2000, days: 2, offer_bytes: 2 << 20 };
    let changes: [fn(Fleet) -> Fleet; 4] = [
        |fleet| Fleet { services: 2 * fleet.services, ..fleet },
        |fleet| Fleet { stacks: 2 * fleet.stacks, ..fleet },
        |fleet| Fleet { days: 2 * fleet.days, ..fleet },
        |fleet| Fleet { offer_bytes: fleet.offer_bytes / 2, ..fleet },
    ];
    for change in changes {
        let fleets: Vec<_> = std::iter::successors(Some(small), |fleet| Some(change(*fleet))).take(3).collect();
        let work: Vec<_> = fleets.iter().copied().map(count_work).collect();
        assert!(work.windows(2).all(|pair| 2 * pair[1] <= 5 * pair[0]), "{work:?} up to {:?}", fleets[2]);
    }
}

#[test]
fn the_work_for_a_service_grows_far_slower_than_its_stacks() {
    let fleet = Fleet { services: 16, stacks: 500, days: 2, offer_bytes: 0 };
    let [small, large] = [500, 4000].map(|stacks| count_work(Fleet { stacks, ..fleet }));
    assert!(large < 3 * small, "{small} nodes for small services, and {large} for services of eight times the size");
}
