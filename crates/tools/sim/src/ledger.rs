//! Records what was pushed, and checks query results against the promises in ARCHITECTURE.md. Acknowledged profiles must be visible,
//! counted once, and seen only by their tenant (P1 to P4). An operator's mistakes must not destroy rows (P9), and deleted rows must not
//! return (P10).

use std::collections::{BTreeMap, BTreeSet};

use serde::Deserialize;

use crate::agent::name_profile;
use crate::step::Delete;
use crate::world::World;

/// Records every pushed profile and every delete request, so that query results can be checked against them. `frames` holds the state of
/// each profile, by tenant and by the profile's unique name.
#[derive(Debug, Default)]
pub(crate) struct Ledger {
    frames: BTreeMap<String, BTreeMap<String, FrameState>>,
    /// Each delete request, with the names of the pushed profiles that it must remove.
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
    /// Whether this profile may be missing because of a delete request. A delete first stores its *fence*, a position in the write-ahead
    /// log, and removes only earlier pushes. The flag is true if the profile matches a delete and was pushed before that delete stored its
    /// fence.
    may_be_deleted: bool,
    /// At least one push of this profile was acknowledged.
    acknowledged: bool,
    /// At least one query result contained this profile.
    seen: bool,
    /// The number of attempts to push it that have not been acknowledged. Each can still be stored at any time.
    open_attempts: u32,
}

/// One attempt to push a profile.
pub(crate) struct Attempt {
    /// Identifies the profile in query results.
    pub(crate) name: String,
    /// The number of deletes so far, if none of them can remove what this attempt stores.
    outlasts_deletes: Option<usize>,
}

/// The prefix of failure messages about data that is missing after a simulated operator mistake. Data may be missing for a while after such
/// a mistake. So the run fails only if the data is still missing at its end.
pub(crate) const DATA_LOSS_PREFIX: &str = "P9";

/// The pushed profiles that a query's answer must and must not contain, as of the time at which the query begins.
pub(crate) struct ExpectedFrames {
    /// The profiles that the answer must contain, because they were acknowledged or were in an earlier answer.
    pub(crate) present: BTreeSet<String>,
    /// The profiles that the answer must not contain, because their delete has finished rewriting blocks.
    absent: BTreeSet<String>,
}

impl Ledger {
    /// Records that a profile is being pushed, for the first time or again.
    pub(crate) fn record_push(&mut self, world: &World, tenant: &str, number: u32, service: &'static str) -> Attempt {
        let name = name_profile(tenant, number);
        let mut may_be_deleted = false;
        for (delete, removed) in &mut self.deletes {
            may_be_deleted |= delete.matches(tenant, number, service) && !delete.has_stored(world, "fence.json");
            // No server can tell a retry that follows a delete from a new push.
            removed.retain(|removed| *removed != name);
        }
        let new = FrameState { number, service, ..FrameState::default() };
        let state = self.frames.entry(tenant.to_owned()).or_default().entry(name.clone()).or_insert(new);
        state.may_be_deleted |= may_be_deleted;
        state.open_attempts += 1;
        Attempt { name, outlasts_deletes: (!may_be_deleted).then_some(self.deletes.len()) }
    }

    /// Whether an attempt to push each of these profiles was acknowledged.
    pub(crate) fn is_acknowledged(&self, tenant: &str, names: &[String]) -> bool {
        let Some(frames) = self.frames.get(tenant) else { return false };
        names.iter().all(|name| frames.get(name).is_some_and(|state| state.acknowledged))
    }

    pub(crate) fn record_delete(&mut self, delete: Delete) {
        let mut acknowledged = Vec::new();
        for (name, state) in self.frames.get_mut(delete.tenant).into_iter().flatten() {
            if delete.matches(delete.tenant, state.number, state.service) {
                state.may_be_deleted = true;
                acknowledged.extend((state.open_attempts == 0).then(|| name.clone()));
            }
        }
        self.deletes.push((delete, acknowledged));
    }

    /// Returns a delete request that was accepted, but has not stored its receipt (the record that it has finished).
    pub(crate) fn unfinished_delete(&self, world: &World) -> Option<Delete> {
        let mut stored = self.deletes.iter().filter(|(delete, _)| delete.has_stored(world, "request.json"));
        // A delete normally ends by storing `receipt.json`. It cannot do so while the tenant has block files without a `block.json`, which
        // are kept for inspection after damage to the catalog. In that case, accept `rewritten.json`, which shows that the delete has
        // rewritten its blocks.
        let may_wait = |delete: &Delete| self.has_mistake && world.objects.lock().has_unfinished_block(delete.tenant);
        let last_object = |delete: &Delete| if may_wait(delete) { "rewritten.json" } else { "receipt.json" };
        stored.find(|(delete, _)| !delete.has_stored(world, last_object(delete))).map(|(delete, _)| delete.clone())
    }

    pub(crate) fn record_outcome(&mut self, tenant: &str, attempt: &Attempt, acknowledged: bool) {
        if acknowledged {
            self.acknowledged += 1;
            if let Some(state) = self.frames.get_mut(tenant).and_then(|frames| frames.get_mut(&attempt.name)) {
                state.acknowledged = true;
                state.open_attempts -= 1;
                // A deleted profile that is pushed again must be stored again.
                state.may_be_deleted &= attempt.outlasts_deletes != Some(self.deletes.len());
            }
        } else {
            self.refused += 1;
        }
    }

    /// Returns the profiles that a query starting now must find, and those that it must not find. With `include_seen`, the query must also
    /// find unacknowledged profiles that earlier answers contained.
    ///
    /// An unacknowledged profile can appear and then disappear for a while. While its ingester is unreachable, another ingester reads that
    /// ingester's log, and returns every durable profile. When the original ingester answers again, it returns only the profiles that it
    /// has acknowledged.
    pub(crate) fn expected(&self, world: &World, tenant: &str, include_seen: bool) -> ExpectedFrames {
        let frames = self.frames.get(tenant).into_iter().flatten();
        let is_owed =
            |state: &FrameState| !state.may_be_deleted && (state.acknowledged || (include_seen && state.seen));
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
        let is_still_deleted = |name: &&String| self.deletes.iter().any(|(_, removed)| removed.contains(name));
        for name in expected.absent.iter().filter(|name| found.contains_key(*name)).filter(is_still_deleted) {
            // After a simulated operator mistake, deleted profiles may reappear for a while: a process reads an older catalog until it
            // notices that commits were lost. So start the message with `P9` in that case. The prefix marks a failure that counts only if
            // it persists until the end of the run.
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

/// Returns the self value of each function in a flame graph. Every pushed profile contributes one leaf function with the value 1.
fn self_values(answer: &[u8]) -> Result<BTreeMap<String, i64>, String> {
    let Document { flamebearer } = serde_json::from_slice(answer).map_err(|error| error.to_string())?;
    let mut self_values = BTreeMap::new();
    for bar in flamebearer.levels.iter().flat_map(|level| level.chunks(4)) {
        let &[_, _, own, name] = bar else {
            return Err("the flame graph in the query response is malformed: a node does not have four numbers (offset, total, self and name)".to_owned());
        };
        if own != 0 {
            let name = usize::try_from(name).ok().and_then(|name| flamebearer.names.get(name));
            *self_values
                .entry(
                    name.ok_or("the flame graph in the query response is malformed: a node refers to a missing name")?
                        .clone(),
                )
                .or_default() += own;
        }
    }
    Ok(self_values)
}
