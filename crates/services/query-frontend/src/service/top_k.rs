//! Fetches only the call tree nodes that a flame graph shows, which are those with the largest values
//! (docs/design/queries.md#a-flame-graph-costs-what-it-shows). Finding them exactly can take several rounds of queries.
//!
//! Each round is a separate query, and the answer comes from the last round alone. So ingesters and store-gateways keep no state between
//! rounds, and it does no harm if rows are flushed to blocks in between.

use flamelake_call_tree::top_k::{HeaviestCallTreeNodes, HeaviestNodesSearch, SumSet, TopKDemand, TopKSearchOutcome};
use flamelake_model::StatusError;
use flamelake_query_model::query::{Query, SampleFilter, Selection, kind};
use flamelake_rpc::large_answers::run_blocking;
use flamelake_runtime::query_memory::MemoryReservation;
use futures::future::try_join_all;

use super::{QueryFrontend, Request};
use crate::budget::{charge_drawing, hold_until_sent, try_charge_drawing};

/// The maximum number of query rounds per flame graph. Three rounds always suffice unless the data changes in the meantime.
const ROUNDS_MAX: usize = 4;

/// The samples of a flame graph, or of one of the two flame graphs in a diff. Each entry has a selection, a filter, and a positive weight.
pub type WeightedSelections = Vec<(Selection, SampleFilter, i64)>;

/// The result of one round of queries for the largest nodes of a flame graph. `Drawing` holds the finished flame graph. `Verdict` means
/// that it could not be rendered yet, and says what the round has found.
enum Round<const SIDES: usize, T> {
    Drawing(T, MemoryReservation),
    Verdict(TopKSearchOutcome<SIDES>),
}

impl QueryFrontend {
    /// Finds the `max_nodes` call tree nodes with the largest values across all ingesters and store-gateways. It passes them to `draw` on a
    /// blocking thread. Returns `None` if the caller must fetch whole trees instead, which is always the case without a node limit.
    pub async fn top_k<const SIDES: usize, T: Send + 'static>(
        &self,
        request: &Request,
        sides: [WeightedSelections; SIDES],
        max_nodes: Option<usize>,
        draw: impl Fn(HeaviestCallTreeNodes<SIDES>) -> T + Copy + Send + 'static,
    ) -> Result<Option<T>, StatusError>
    where
        HeaviestCallTreeNodes<SIDES>: HeaviestNodesSearch<SIDES>,
    {
        let Some(max_nodes) = max_nodes.filter(|max| *max > 0) else { return Ok(None) };
        // Skip the search for the largest nodes if the query is short of memory, and let the caller use the whole tree. Such a query merges
        // its trees as they arrive, and the search would make another copy of the merged tree.
        if request.memory.should_minimise_memory_use() {
            return Ok(None);
        }
        let mut demand = TopKDemand::for_first_round(max_nodes);
        for _ in 0..ROUNDS_MAX {
            let mut sum_sets = Vec::new();
            let mut charges = Vec::new();
            let parts = || (0..SIDES).flat_map(|side| sides[side].iter().map(move |part| (side, part)));
            let asked: Vec<_> = parts().map(|(_, part)| self.charged_part(request, part, &demand, max_nodes)).collect();
            for ((answer, charge), (side, (.., weight))) in try_join_all(asked).await?.into_iter().zip(parts()) {
                sum_sets.push((side, answer, *weight));
                charges.push(charge);
            }
            let mut drawing = request.memory.reserve_nothing();
            let find = move || {
                let mut sums: [SumSet; SIDES] = std::array::from_fn(|_| SumSet::default());
                for (side, trees, weight) in sum_sets {
                    sums[side].append_weighted(trees, weight);
                }
                let verdict = HeaviestCallTreeNodes::search_server_results(sums, max_nodes, &demand);
                drop(charges);
                match verdict {
                    // Render on this thread at once. That saves a thread switch, and the selected nodes are still in the CPU's cache.
                    TopKSearchOutcome::Exact(top_k) if try_charge_drawing(&mut drawing, top_k.node_count() * SIDES) => {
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
                // The largest nodes are known, but there was not enough free memory to render them. Wait for the memory here, so that no
                // blocking thread is held while waiting.
                Round::Verdict(TopKSearchOutcome::Exact(top_k)) => {
                    charge_drawing(&request.memory, top_k.node_count() * SIDES).await;
                    return Ok(Some(run_blocking(move || draw(top_k)).await?));
                }
                Round::Verdict(TopKSearchOutcome::NeedsAnotherRound(next)) => demand = next,
                Round::Verdict(TopKSearchOutcome::NeedsWholeTrees) => break,
            }
            self.shared.metrics.later_rounds.inc();
        }
        self.shared.metrics.whole_trees.inc();
        Ok(None)
    }

    /// Queries the call trees of one selection with its filter and weight, and reserves the memory that holding and merging them needs.
    async fn charged_part(
        &self,
        request: &Request,
        part: &(Selection, SampleFilter, i64),
        demand: &TopKDemand,
        max_nodes: usize,
    ) -> Result<(SumSet, MemoryReservation), StatusError> {
        // Ingesters and store-gateways send only the nodes whose value is at least `demand.floor`. That threshold refers to weighted
        // values, but they compare it with plain sums. So divide it by the weight.
        let (selection, filter, weight) = part.clone();
        let demand = TopKDemand {
            floor: if demand.floor == i64::MAX { i64::MAX } else { demand.floor / weight },
            ..demand.clone()
        };
        let answer = self.sum_set(request, selection, filter, demand).await?;
        let charge =
            request.memory.reserve(answer.memory_bytes() + answer.estimate_top_k_search_bytes(max_nodes)).await;
        Ok((answer, charge))
    }

    /// Fetches call trees that contain at least the nodes that `demand` asks for.
    pub async fn sum_set(
        &self,
        request: &Request,
        selection: Selection,
        filter: SampleFilter,
        demand: TopKDemand,
    ) -> Result<SumSet, StatusError> {
        let query = Query::new(selection, kind::CallTree { demand }).with_filter(filter);
        self.execute(request, query).await.map(|sums: Box<SumSet>| *sums)
    }
}
