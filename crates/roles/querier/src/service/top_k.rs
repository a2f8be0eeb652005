//! Fetches only the nodes that a flame graph shows, in several rounds if needed, until the heaviest nodes are known exactly
//! (docs/design/queries.md#a-flame-graph-costs-what-it-shows).
//!
//! Each round is a separate query, and the answer comes from the last round alone. So ingesters and store-gateways keep no state between
//! rounds, and rows may move from one to the other in the meantime.

use std::sync::Arc;

use flamelake_model::StatusError;
use flamelake_model::query::{PartialQuery, SampleFilter, Selection};
use flamelake_model::top_k::{CompleteTreeConditions, GlobalTopK, TopKOutcome, TopKRequest, TreeSet};
use flamelake_runtime::query_memory::{MemoryReservation, QueryMemoryAccount};
use futures::future::try_join_all;

use super::{Caller, Querier};
use crate::budget::{charge_drawing, hold_until_sent, try_charge_drawing};
use crate::merge::run_blocking;

/// The maximum number of query rounds per flame graph. Three rounds always suffice unless the data changes in the meantime.
const ROUNDS_MAX: usize = 4;

/// The samples of a flame graph, or of one of the two flame graphs in a diff. Each entry has a selection, a filter, and a positive weight.
pub(crate) type WeightedSelections = Vec<(Selection, SampleFilter, i64)>;

/// The result of one round of the search for the heaviest nodes. It is either the rendered flame graph, or the outcome of the search if
/// rendering was not possible yet.
enum Round<const SIDES: usize, T> {
    Drawing(T, MemoryReservation),
    Verdict(TopKOutcome<SIDES>),
}

impl Querier {
    /// Finds the `max_nodes` heaviest nodes over all sources, and passes them to `draw` on a blocking thread. Returns `None` if the caller
    /// must fetch whole trees instead, which is always the case without a node limit.
    pub(crate) async fn top_k<const SIDES: usize, T: Send + 'static>(
        &self,
        caller: &Caller,
        sides: [WeightedSelections; SIDES],
        max_nodes: Option<usize>,
        draw: impl Fn(GlobalTopK<SIDES>) -> T + Copy + Send + 'static,
    ) -> Result<Option<T>, StatusError> {
        let Some(max_nodes) = max_nodes.filter(|max| *max > 0) else { return Ok(None) };
        // A query that is short of memory merges its trees early. Searching for the heaviest nodes would copy the merged tree once more, so
        // let the caller use the whole tree.
        if QueryMemoryAccount::current().should_save_memory() {
            return Ok(None);
        }
        let mut demand = TopKRequest::for_first_round(max_nodes);
        for _ in 0..ROUNDS_MAX {
            let mut tree_sets = Vec::new();
            let mut charges = Vec::new();
            let parts = || (0..SIDES).flat_map(|side| sides[side].iter().map(move |part| (side, part)));
            let asked: Vec<_> = parts().map(|(_, part)| self.charged_part(caller, part, &demand, max_nodes)).collect();
            for ((answer, charge), (side, (.., weight))) in try_join_all(asked).await?.into_iter().zip(parts()) {
                tree_sets.push((side, answer, *weight));
                charges.push(charge);
            }
            let mut drawing = MemoryReservation::empty();
            let find = move || {
                let mut sums: [TreeSet; SIDES] = std::array::from_fn(|_| TreeSet::default());
                tree_sets.into_iter().for_each(|(side, trees, weight)| sums[side].append_weighted(trees, weight));
                let verdict = GlobalTopK::find(sums, max_nodes, &demand);
                drop(charges);
                match verdict {
                    // Render on this thread at once. That saves a thread switch, and the selected nodes are still in the CPU's cache.
                    TopKOutcome::Exact(top_k) if try_charge_drawing(&mut drawing, top_k.node_count() * SIDES) => {
                        Round::Drawing(draw(top_k), drawing)
                    }
                    verdict => Round::Verdict(verdict),
                }
            };
            match run_blocking(find).await? {
                Round::Drawing(value, drawing) => {
                    hold_until_sent(drawing);
                    return Ok(Some(value));
                }
                // The nodes are certain, but the memory for drawing was not free. Wait for it here rather than on a blocking thread.
                Round::Verdict(TopKOutcome::Exact(top_k)) => {
                    charge_drawing(top_k.node_count() * SIDES).await;
                    return Ok(Some(run_blocking(move || draw(top_k)).await?));
                }
                Round::Verdict(TopKOutcome::NeedsAnotherRound(next)) => demand = next,
                Round::Verdict(TopKOutcome::NeedsWholeTrees) => break,
            }
            self.shared.metrics.later_rounds.inc();
        }
        self.shared.metrics.whole_trees.inc();
        Ok(None)
    }

    /// Queries the call trees of one selection with its filter and weight, and reserves the memory that holding and merging them needs.
    async fn charged_part(
        &self,
        caller: &Caller,
        part: &(Selection, SampleFilter, i64),
        demand: &TopKRequest,
        max_nodes: usize,
    ) -> Result<(TreeSet, MemoryReservation), StatusError> {
        // `demand.floor` is the smallest node value to send, after weighting. Ingesters and store-gateways compare it with unweighted sums,
        // so divide it by the weight.
        let (selection, filter, weight) = part.clone();
        let demand = TopKRequest {
            floor: if demand.floor == i64::MAX { i64::MAX } else { demand.floor / weight },
            ..demand.clone()
        };
        let answer = self.tree_set(caller, selection, filter, demand).await?;
        let charge = MemoryReservation::reserve(answer.memory_bytes() + answer.estimate_search_bytes(max_nodes)).await;
        Ok((answer, charge))
    }

    /// Fetches call trees that contain at least the nodes that `demand` asks for. If the call paths of a tree are already cached here,
    /// other processes send only its values.
    pub(crate) async fn tree_set(
        &self,
        caller: &Caller,
        selection: Selection,
        filter: SampleFilter,
        demand: TopKRequest,
    ) -> Result<TreeSet, StatusError> {
        // All trees of the answer must fit into the cache. The ingesters share one half of it, and the store-gateways the other.
        let bytes_max = self.shared.config.cache_bytes_max.as_usize() / 2 / caller.tenants.len().max(1);
        let known = Arc::new(self.shared.tries.known_tries(&caller.tenants));
        let demand = TopKRequest { whole: Some(CompleteTreeConditions { bytes_max, known }), ..demand };
        let answer: TreeSet = self.execute(caller, PartialQuery::TreeSet { selection, filter, demand }).await?;
        self.shared.tries.insert_from(&caller.tenants, &answer);
        Ok(answer)
    }
}
