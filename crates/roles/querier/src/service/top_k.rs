//! Asks for the nodes that a flame graph shows, in rounds until they are certain
//! (docs/design/queries.md#a-flame-graph-costs-what-it-shows).
//!
//! Each round is a query of its own, and the answer comes from the last one alone. So members keep no state, and rows may move between
//! rounds.

use flamelake_model::StatusError;
use flamelake_model::query::{PartialQuery, SampleFilter, Selection};
use flamelake_model::top_k::{Demand, GlobalTopK, TreeSet, Verdict};
use flamelake_runtime::query_memory::{Charge, QueryMemory};
use futures::future::try_join_all;

use super::{Answer, Caller, Querier, merge_excluded};
use crate::budget::{charge_drawing, hold_until_sent, try_charge_drawing};
use crate::error::QuerierError;
use crate::merge::off_reactor;

/// Three rounds always suffice if no rows change.
const ROUNDS_MAX: usize = 4;

/// The samples of one side, or `None` if it is empty.
pub(crate) type Side = Option<(Selection, SampleFilter)>;

/// How far a round has come on its blocking thread.
enum Round<const SIDES: usize, T> {
    Drawing(T, Charge),
    Verdict(Verdict<SIDES>),
}

impl Querier {
    /// Finds the global top-k, and returns what `draw` makes of it on a blocking thread. Returns `None` if the caller must ask for whole
    /// trees, which it always must without a limit on nodes.
    pub(crate) async fn top_k<const SIDES: usize, T: Send + 'static>(
        &self,
        caller: &Caller,
        sides: [Side; SIDES],
        max_nodes: Option<usize>,
        draw: impl Fn(GlobalTopK<SIDES>) -> T + Copy + Send + 'static,
    ) -> Result<Option<Answer<T>>, StatusError> {
        let Some(max_nodes) = max_nodes.filter(|max| *max > 0) else { return Ok(None) };
        // A tree set that was merged to save memory would be copied once more for the lazy merge.
        if QueryMemory::current().is_frugal() {
            return Ok(None);
        }
        let mut demand = Demand::first(max_nodes);
        for _ in 0..ROUNDS_MAX {
            let (mut tree_sets, mut charges, mut excluded) = (Vec::new(), Vec::new(), Vec::new());
            for (answer, charge) in
                try_join_all(sides.iter().map(|side| self.tree_set(caller, side, &demand, max_nodes))).await?
            {
                tree_sets.push(answer.value);
                charges.push(charge);
                excluded = merge_excluded(excluded, answer.excluded);
            }
            let tree_sets = tree_sets.try_into().map_err(|_| StatusError::from_coded(&QuerierError::Mismatch))?;
            let mut drawing = Charge::empty();
            let find = move || {
                let verdict = GlobalTopK::<SIDES>::find(tree_sets, max_nodes, &demand);
                drop(charges);
                match verdict {
                    // Drawing at once saves a change of thread, and the global top-k is still in the CPU's cache.
                    Verdict::Exact(top_k) if try_charge_drawing(&mut drawing, top_k.node_count() * SIDES) => {
                        Round::Drawing(draw(top_k), drawing)
                    }
                    verdict => Round::Verdict(verdict),
                }
            };
            match off_reactor(find).await? {
                Round::Drawing(value, drawing) => {
                    hold_until_sent(drawing);
                    return Ok(Some(Answer { value, excluded }));
                }
                Round::Verdict(Verdict::Exact(top_k)) => {
                    charge_drawing(top_k.node_count() * SIDES).await;
                    return Ok(Some(Answer { value: off_reactor(move || draw(top_k)).await?, excluded }));
                }
                Round::Verdict(Verdict::Open(next)) => demand = next,
                Round::Verdict(Verdict::NeedsWholeTrees) => break,
            }
            self.shared.metrics.later_rounds.inc();
        }
        self.shared.metrics.whole_trees.inc();
        Ok(None)
    }

    async fn tree_set(
        &self,
        caller: &Caller,
        side: &Side,
        demand: &Demand,
        max_nodes: usize,
    ) -> Result<(Answer<TreeSet>, Charge), StatusError> {
        let answer: Answer<TreeSet> = match side.clone() {
            Some((selection, filter)) => {
                self.execute(caller, PartialQuery::TreeSet { selection, filter, demand: demand.clone() }).await?
            }
            None => Answer::default(),
        };
        let charge = Charge::of(answer.value.memory_bytes() + answer.value.merge_bytes(max_nodes)).await;
        Ok((answer, charge))
    }
}
