//! Records what was pushed and checks query results against it. This verifies the guarantees P1 to P4, P9 and P10.

use std::collections::{BTreeMap, BTreeSet};

use serde::Deserialize;

use crate::step::Delete;
use crate::world::World;

/// The state of every pushed frame, by tenant and frame name.
#[derive(Debug, Default)]
pub(crate) struct Ledger {
    frames: BTreeMap<String, BTreeMap<String, FrameState>>,
    /// Each delete, with the names of the frames that it must remove.
    deletes: Vec<(Delete, Vec<String>)>,
    /// True after an operator's mistake. From then on, answers may lack rows for a while, but all rows must eventually reappear.
    pub(crate) has_mistake: bool,
    pub(crate) acknowledged: u64,
    pub(crate) refused: u64,
    pub(crate) answered: u64,
    pub(crate) unanswered: u64,
}

#[derive(Clone, Copy, Debug, Default)]
struct FrameState {
    number: u32,
    service: &'static str,
    /// Whether a delete may remove the frame: the delete matches it, and had no fence yet when the frame was pushed.
    may_be_deleted: bool,
    /// At least one push of the frame was acknowledged.
    acknowledged: bool,
    /// At least one answer contained the frame.
    seen: bool,
}

/// The prefix of failure messages about missing data after an operator's mistake. Such a failure fails the run only if it persists until
/// the end.
pub(crate) const DATA_LOSS_PREFIX: &str = "P9";

/// The frames that a query's answer must and must not contain, as of the time at which the query begins.
pub(crate) struct ExpectedFrames {
    /// The frames that the answer must contain, because they were acknowledged or were in an earlier answer.
    pub(crate) present: BTreeSet<String>,
    /// The frames that the answer must not contain, because their delete has finished rewriting blocks.
    absent: BTreeSet<String>,
}

impl Ledger {
    /// Records that a frame is being pushed, and returns the frame's name.
    pub(crate) fn record_push(&mut self, world: &World, tenant: &str, number: u32, service: &'static str) -> String {
        let mut matching = self.deletes.iter().filter(|(delete, _)| delete.matches(tenant, number, service));
        let may_be_deleted = matching.any(|(delete, _)| !delete.has_stored(world, "fence.json"));
        let name = format!("{tenant}-{number}");
        let state = FrameState { number, service, may_be_deleted, ..FrameState::default() };
        self.frames.entry(tenant.to_owned()).or_default().insert(name.clone(), state);
        name
    }

    pub(crate) fn record_delete(&mut self, delete: Delete) {
        let mut acknowledged = Vec::new();
        for (name, state) in self.frames.get_mut(delete.tenant).into_iter().flatten() {
            if delete.matches(delete.tenant, state.number, state.service) {
                state.may_be_deleted = true;
                acknowledged.extend(state.acknowledged.then(|| name.clone()));
            }
        }
        self.deletes.push((delete, acknowledged));
    }

    /// Returns a delete that was stored and has no receipt.
    pub(crate) fn unfinished_delete(&self, world: &World) -> Option<Delete> {
        let mut stored = self.deletes.iter().filter(|(delete, _)| delete.has_stored(world, "request.json"));
        // After catalog damage, files without a `block.json` are kept for an operator. The receipt is then expected to wait for them.
        let may_wait = |delete: &Delete| self.has_mistake && world.objects.lock().has_unfinished_block(delete.tenant);
        let last_object = |delete: &Delete| if may_wait(delete) { "rewritten.json" } else { "receipt.json" };
        stored.find(|(delete, _)| !delete.has_stored(world, last_object(delete))).map(|(delete, _)| delete.clone())
    }

    pub(crate) fn record_outcome(&mut self, tenant: &str, frame: &str, acknowledged: bool) {
        if acknowledged {
            self.acknowledged += 1;
            if let Some(state) = self.frames.get_mut(tenant).and_then(|frames| frames.get_mut(frame)) {
                state.acknowledged = true;
            }
        } else {
            self.refused += 1;
        }
    }

    /// Returns what a query starting now must find. With `include_seen`, this includes unacknowledged frames of earlier answers.
    ///
    /// An unacknowledged frame can disappear for a while. An ingester that answers for another serves every durable segment of that
    /// ingester's log. The log's owner, if it is still alive, serves a segment only after it has acknowledged it.
    pub(crate) fn expected(&self, world: &World, tenant: &str, include_seen: bool) -> ExpectedFrames {
        let frames = self.frames.get(tenant).into_iter().flatten();
        let is_owed = |state: &FrameState| state.acknowledged || (include_seen && state.seen);
        let present = frames.filter(|(_, state)| is_owed(state)).map(|(name, _)| name.clone()).collect();
        let rewritten = self.deletes.iter().filter(|(delete, _)| delete.has_stored(world, "rewritten.json"));
        ExpectedFrames { present, absent: rewritten.flat_map(|(_, frames)| frames.clone()).collect() }
    }

    /// Checks an answer and returns a description of each violated guarantee.
    pub(crate) fn check_answer(&mut self, tenant: &str, expected: &ExpectedFrames, answer: &[u8]) -> Vec<String> {
        self.answered += 1;
        let found = match self_values(answer) {
            Ok(found) => found,
            Err(reason) => return vec![format!("the answer to a query of tenant {tenant} cannot be parsed: {reason}")],
        };
        let mut wrong = Vec::new();
        for name in expected.present.iter().filter(|name| !found.contains_key(*name)) {
            let state = self.frames.get(tenant).and_then(|frames| frames.get(name)).copied().unwrap_or_default();
            if state.may_be_deleted {
                continue;
            }
            let was = if state.acknowledged { "was acknowledged" } else { "was seen" };
            wrong.push(format!(
                "{}: {name} of {tenant} {was} and is missing",
                if self.has_mistake { DATA_LOSS_PREFIX } else { "P1" }
            ));
        }
        for name in expected.absent.iter().filter(|name| found.contains_key(*name)) {
            // Until a process notices that commits are lost, queries read an older version of the catalog.
            let prefix = if self.has_mistake { "P9, P10" } else { "P10" };
            wrong.push(format!("{prefix}: {name} of {tenant} was deleted but has reappeared"));
        }
        for (name, count) in &found {
            match self.frames.get_mut(tenant).and_then(|frames| frames.get_mut(name)) {
                None => wrong.push(format!(
                    "P4: the answer for tenant {tenant} contains frame {name}, which that tenant never pushed"
                )),
                Some(_) if *count != 1 => wrong.push(format!("P2: {name} of {tenant} is counted {count} times")),
                Some(state) => state.seen = true,
            }
        }
        wrong
    }
}

#[derive(Deserialize)]
struct Document {
    flamebearer: Flamebearer,
}

#[derive(Deserialize)]
struct Flamebearer {
    names: Vec<String>,
    levels: Vec<Vec<i64>>,
}

/// Returns the self value of each function in a flame graph. Every frame contributes one leaf with the value 1.
fn self_values(answer: &[u8]) -> Result<BTreeMap<String, i64>, String> {
    let Document { flamebearer } = serde_json::from_slice(answer).map_err(|error| error.to_string())?;
    let mut self_values = BTreeMap::new();
    for bar in flamebearer.levels.iter().flat_map(|level| level.chunks(4)) {
        let &[_, _, own, name] = bar else {
            return Err("a node of the flame graph does not have four numbers".to_owned());
        };
        if own != 0 {
            let name = usize::try_from(name).ok().and_then(|name| flamebearer.names.get(name));
            *self_values
                .entry(name.ok_or("a node of the flame graph refers to a missing name")?.clone())
                .or_default() += own;
        }
    }
    Ok(self_values)
}
