//! Asks for the nodes that a flame graph shows, in rounds until they are certain
//! (docs/design/queries.md#a-flame-graph-costs-what-it-shows).
//!
//! Each round is a query of its own, and the answer comes from the last one alone. So members keep no state, and rows may move between
//! rounds.

use flamelake_model::StatusError;
use flamelake_model::forest::{Crown, Demand, Forest, Verdict};
use flamelake_model::query::{PartialQuery, SampleFilter, Selection};
use flamelake_runtime::query_memory::{Charge, QueryMemory};
use futures::future::try_join_all;

use super::{Answer, Caller, Querier, merge_set_aside};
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
    /// Finds the crown, and returns what `draw` makes of it on a blocking thread. Returns `None` if the caller must ask for whole trees,
    /// which it always must without a limit on nodes.
    pub(crate) async fn crown<const SIDES: usize, T: Send + 'static>(
        &self,
        caller: &Caller,
        sides: [Side; SIDES],
        max_nodes: Option<usize>,
        draw: impl Fn(Crown<SIDES>) -> T + Copy + Send + 'static,
    ) -> Result<Option<Answer<T>>, StatusError> {
        let Some(max_nodes) = max_nodes.filter(|max| *max > 0) else { return Ok(None) };
        // A forest that was merged to save memory would be copied once more for the descent.
        if QueryMemory::current().is_frugal() {
            return Ok(None);
        }
        let mut demand = Demand::first(max_nodes);
        for _ in 0..ROUNDS_MAX {
            let (mut forests, mut charges, mut set_aside) = (Vec::new(), Vec::new(), Vec::new());
            for (answer, charge) in
                try_join_all(sides.iter().map(|side| self.forest(caller, side, &demand, max_nodes))).await?
            {
                forests.push(answer.value);
                charges.push(charge);
                set_aside = merge_set_aside(set_aside, answer.set_aside);
            }
            let forests = forests.try_into().map_err(|_| StatusError::from_coded(&QuerierError::Mismatch))?;
            let mut drawing = Charge::empty();
            let find = move || {
                let verdict = Crown::<SIDES>::find(forests, max_nodes, &demand);
                drop(charges);
                match verdict {
                    // Drawing at once saves a change of thread, and the crown is still in the CPU's cache.
                    Verdict::Exact(crown) if try_charge_drawing(&mut drawing, crown.node_count() * SIDES) => {
                        Round::Drawing(draw(crown), drawing)
                    }
                    verdict => Round::Verdict(verdict),
                }
            };
            match off_reactor(find).await? {
                Round::Drawing(value, drawing) => {
                    hold_until_sent(drawing);
                    return Ok(Some(Answer { value, set_aside }));
                }
                Round::Verdict(Verdict::Exact(crown)) => {
                    charge_drawing(crown.node_count() * SIDES).await;
                    return Ok(Some(Answer { value: off_reactor(move || draw(crown)).await?, set_aside }));
                }
                Round::Verdict(Verdict::Open(next)) => demand = next,
                Round::Verdict(Verdict::NeedsWholeTrees) => break,
            }
            self.shared.metrics.later_rounds.inc();
        }
        self.shared.metrics.whole_trees.inc();
        Ok(None)
    }

    async fn forest(
        &self,
        caller: &Caller,
        side: &Side,
        demand: &Demand,
        max_nodes: usize,
    ) -> Result<(Answer<Forest>, Charge), StatusError> {
        let answer: Answer<Forest> = match side.clone() {
            Some((selection, filter)) => {
                self.execute(caller, PartialQuery::Forest { selection, filter, demand: demand.clone() }).await?
            }
            None => Answer::default(),
        };
        let charge = Charge::of(answer.value.memory_bytes() + answer.value.descent_bytes(max_nodes)).await;
        Ok((answer, charge))
    }
}
