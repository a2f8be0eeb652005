//! Compares a profile with the previous one of its process (docs/design/pushes.md#the-previous-profile).
//!
//! - Cumulative values are replaced by their increase.
//! - The time since the previous profile becomes the duration. For snapshots, that shows how many processes share their labels.
//!
//! An ingester does this, because all profiles of a series come to it, whichever distributor has received them.

use std::collections::HashMap;
use std::hash::BuildHasher as _;
use std::sync::Arc;
use std::time::Duration;

use flamelake_api::roles::{ProfileLineage, ProfileToAppend};
use flamelake_model::TenantId;
use flamelake_pprof::Counters;
use flamelake_pprof::frame::ProfileFrame;
use foldhash::quality::RandomState;
use parking_lot::Mutex;

/// A process that has been silent for longer may be forgotten. The value allows for one scrape per hour.
const SILENCE_MAX: Duration = Duration::from_mins(75);
/// Maximum number of processes that are told apart by their values alone.
const PROCESSES_MAX: usize = 64;
/// A snapshot keeps the duration that it states, unless the push interval exceeds it by more than this factor.
const JITTER_FACTOR: f64 = 1.1;
/// The memory for one process, besides its counters.
const PROCESS_BYTES: usize = 256;

/// The newest profile of one process.
#[derive(Debug)]
struct Previous {
    time_ns: i64,
    /// The time of the first profile of the process that this ingester has seen.
    first_ns: i64,
    /// The time since the profile before it, or 0.
    interval_ns: i64,
    /// Empty unless the values may be cumulative.
    counters: Counters,
    /// Whether the client has declared the values as cumulative, or they have been seen to grow. Until then, two equal profiles can be two
    /// equal differences.
    is_cumulative: bool,
}

/// The processes of each sender. Workers without a session id share a sender.
type Senders = HashMap<u64, Vec<Arc<Previous>>, RandomState>;

/// The newest profile of each process whose next profile may depend on it.
#[derive(Debug)]
pub(crate) struct PreviousProfiles {
    bytes_max: usize,
    hasher: RandomState,
    generations: Mutex<Generations>,
}

/// When `current` is full or old, it becomes `older`. A sender that is only in `older` is forgotten with it.
#[derive(Debug, Default)]
struct Generations {
    current: Senders,
    older: Senders,
    current_bytes: usize,
    began: Duration,
}

/// Records that a profile has replaced the previous one of its process.
#[derive(Debug)]
pub(crate) struct Step {
    sender: u64,
    before: Option<Arc<Previous>>,
    after: Arc<Previous>,
}

impl PreviousProfiles {
    pub(crate) fn new(bytes_max: usize) -> Self {
        Self { bytes_max, hasher: RandomState::default(), generations: Mutex::default() }
    }

    /// Rewrites a profile that has a lineage, and remembers it. If the profile is then not stored, the step must be undone.
    pub(crate) fn follow(&self, tenant: &TenantId, profile: &mut ProfileToAppend, now: Duration) -> Option<Step> {
        let lineage = profile.lineage?;
        let mut frame = match profile.decoded.take() {
            Some(decoded) => Arc::unwrap_or_clone(decoded),
            None => ProfileFrame::decode(&profile.encoded).ok()?,
        };
        let sender = self.identify(tenant, lineage, &frame);
        let processes = self.generations.lock().list(sender, now, self.bytes_max / 2);
        let step = rewrite(&mut frame, lineage, &processes).map(|(before, after)| Step { sender, before, after });
        if let Some(step) = &step {
            self.generations.lock().replace(sender, step.before.as_ref(), Some(&step.after));
        }
        let mut encoded = Vec::new();
        frame.encode(&mut encoded);
        profile.encoded = encoded.into();
        profile.decoded = Some(Arc::new(frame));
        step
    }

    /// Forgets profiles that could not be stored, so that their retries or the next profiles bring their increase.
    pub(crate) fn undo(&self, steps: Vec<Step>) {
        for Step { sender, before, after } in steps.into_iter().rev() {
            self.generations.lock().replace(sender, Some(&after), before.as_ref());
        }
    }

    /// Profiles with different sampling periods cannot be subtracted from each other, because Go rescales old samples too.
    fn identify(&self, tenant: &TenantId, lineage: ProfileLineage, frame: &ProfileFrame) -> u64 {
        let kinds = frame.sample_types.iter().map(|column| column.kind).chain([frame.service_name]);
        let texts: Vec<_> = kinds.map(|text| frame.strings.get(text)).collect();
        self.hasher.hash_one((tenant.as_str(), lineage.sender, texts, frame.period))
    }
}

/// Finds the process of a profile among `processes`, and rewrites the profile. Returns that process before and after, or `None` if the
/// profile has arrived too late to change it.
fn rewrite(
    frame: &mut ProfileFrame,
    lineage: ProfileLineage,
    processes: &[Arc<Previous>],
) -> Option<(Option<Arc<Previous>>, Arc<Previous>)> {
    let time_ns = frame.time_ns;
    let counters = if lineage.may_be_cumulative { frame.to_counters() } else { Counters::default() };
    let near = processes.iter().filter(|known| u128::from(known.time_ns.abs_diff(time_ns)) <= SILENCE_MAX.as_nanos());
    let (earlier, later): (Vec<_>, Vec<_>) = near.partition(|known| known.time_ns < time_ns);
    let mut next =
        Previous { time_ns, first_ns: time_ns, interval_ns: 0, counters, is_cumulative: lineage.is_declared };

    let Some(previous) = find_predecessor(&next.counters, earlier) else {
        // A profile with the time of a first one is that profile again, for example after a delete.
        let includes_profile = |known: &&Arc<Previous>| {
            known.time_ns > time_ns
                && known.first_ns != time_ns
                && known.counters.continues(&next.counters)
                && (known.is_cumulative || known.counters != next.counters)
        };
        if lineage.may_be_cumulative && later.iter().any(includes_profile) {
            frame.subtract(next.counters);
            return None;
        }
        return Some((None, Arc::new(next)));
    };

    next.first_ns = previous.first_ns;
    next.interval_ns = time_ns - previous.time_ns;
    next.is_cumulative |= previous.is_cumulative || previous.counters != next.counters;
    if next.is_cumulative {
        frame.subtract(previous.counters.clone());
        frame.duration_ns = next.interval_ns;
    } else if !lineage.may_be_cumulative {
        // After a missed push, the longer interval would overlap the next snapshot, as if it came from another process.
        let interval_ns =
            if previous.interval_ns > 0 { next.interval_ns.min(previous.interval_ns) } else { next.interval_ns };
        if interval_ns as f64 > frame.duration_ns as f64 * JITTER_FACTOR {
            frame.duration_ns = interval_ns;
        }
    }
    Some((Some(Arc::clone(previous)), Arc::new(next)))
}

/// Returns the process whose values `counters` continue most closely. `None` means that a process has started.
fn find_predecessor<'a>(counters: &Counters, mut earlier: Vec<&'a Arc<Previous>>) -> Option<&'a Arc<Previous>> {
    earlier.retain(|known| counters.nearly_continues(&known.counters));
    // A process has ended if a later one has pushed twice since its last profile.
    let restart_ns = earlier.iter().filter(|known| known.interval_ns > 0).map(|known| known.first_ns).max();
    earlier.retain(|known| restart_ns.is_none_or(|restart_ns| known.time_ns >= restart_ns));
    earlier.into_iter().max_by_key(|known| (counters.continues(&known.counters), known.counters.total(), known.time_ns))
}

impl Generations {
    /// Lists the processes of a sender, and moves them to the current generation.
    fn list(&mut self, sender: u64, now: Duration, generation_bytes_max: usize) -> Vec<Arc<Previous>> {
        if self.current_bytes > generation_bytes_max || now.saturating_sub(self.began) > SILENCE_MAX {
            self.older = std::mem::take(&mut self.current);
            self.current_bytes = 0;
            self.began = now;
        }
        if let Some(processes) = self.older.remove(&sender) {
            self.current_bytes += measure(&processes);
            self.current.insert(sender, processes);
        }
        self.current.get(&sender).cloned().unwrap_or_default()
    }

    fn replace(&mut self, sender: u64, old: Option<&Arc<Previous>>, new: Option<&Arc<Previous>>) {
        let mut processes = match self.current.remove(&sender) {
            Some(processes) => {
                self.current_bytes -= measure(&processes);
                processes
            }
            None => self.older.remove(&sender).unwrap_or_default(),
        };
        processes.retain(|known| !old.is_some_and(|old| Arc::ptr_eq(known, old)));
        processes.extend(new.cloned());
        processes.drain(..processes.len().saturating_sub(PROCESSES_MAX));
        if !processes.is_empty() {
            self.current_bytes += measure(&processes);
            self.current.insert(sender, processes);
        }
    }
}

fn measure(processes: &[Arc<Previous>]) -> usize {
    processes.iter().map(|known| PROCESS_BYTES + known.counters.memory_bytes()).sum()
}

#[cfg(test)]
mod tests {
    use flamelake_testkit::ProfileFrameBuilder;

    use super::*;

    const SECOND: i64 = 1_000_000_000;
    const DECLARED: ProfileLineage = ProfileLineage { sender: 1, may_be_cumulative: true, is_declared: true };
    const UNDECLARED: ProfileLineage = ProfileLineage { is_declared: false, ..DECLARED };

    /// Pushes a heap profile with the bytes that two functions have allocated. Returns the stored bytes, the duration and the step.
    fn push(all: &PreviousProfiles, lineage: ProfileLineage, second: i64, bytes: [i64; 2]) -> (i64, i64, Option<Step>) {
        let frame = ProfileFrameBuilder::new("shop", "memory")
            .sample_types(&[("alloc_space", "bytes"), ("inuse_space", "bytes")])
            .time_ns(second * SECOND)
            .duration_ns(0)
            .add_sample("main;start", &[bytes[0], 0])
            .add_sample("main;serve", &[bytes[1], 7])
            .build();
        let mut encoded = Vec::new();
        frame.encode(&mut encoded);
        let mut profile =
            ProfileToAppend { encoded: encoded.into(), shard_key: 0, decoded: None, lineage: Some(lineage) };
        let step = all.follow(&TenantId::anonymous(), &mut profile, Duration::ZERO);
        let stored = ProfileFrame::decode(&profile.encoded).unwrap();
        let sum = |column: usize| stored.sample_values.iter().skip(column).step_by(2).sum::<i64>();
        assert_eq!(sum(1), 7, "memory in use is never subtracted");
        (sum(0), stored.duration_ns / SECOND, step)
    }

    fn store(lineage: ProfileLineage, profiles: &[(i64, [i64; 2])]) -> Vec<(i64, i64)> {
        let all = PreviousProfiles::new(1 << 20);
        let stored = profiles.iter().map(|(second, bytes)| push(&all, lineage, *second, *bytes));
        stored.map(|(bytes, seconds, _)| (bytes, seconds)).collect()
    }

    #[test]
    fn only_the_increase_is_stored_until_the_process_restarts() {
        let profiles = [(10, [50, 10]), (25, [50, 30]), (55, [50, 35]), (70, [50, 5]), (85, [50, 25]), (100, [50, 45])];
        for lineage in [DECLARED, UNDECLARED] {
            assert_eq!(store(lineage, &profiles), [(60, 0), (20, 15), (5, 30), (55, 0), (20, 15), (20, 15)]);
        }
    }

    #[test]
    fn equal_profiles_are_differences_unless_the_values_are_known_to_be_cumulative() {
        let profiles = [(10, [5, 5]), (20, [5, 5]), (30, [5, 6]), (40, [5, 6])];
        assert_eq!(store(UNDECLARED, &profiles), [(10, 0), (10, 0), (1, 10), (0, 10)]);
        assert_eq!(store(DECLARED, &profiles), [(10, 0), (0, 10), (1, 10), (0, 10)]);
    }

    #[test]
    fn workers_with_the_same_labels_are_told_apart_by_their_values() {
        let profiles = [(10, [90, 10]), (11, [10, 90]), (20, [95, 10]), (21, [10, 97])];
        assert_eq!(store(DECLARED, &profiles), [(100, 0), (100, 0), (5, 10), (7, 10)]);
    }

    #[test]
    fn a_late_profile_is_part_of_the_one_that_has_overtaken_it() {
        let profiles = [(10, [1, 10]), (30, [1, 30]), (20, [1, 20]), (40, [1, 40])];
        assert_eq!(store(DECLARED, &profiles), [(11, 0), (20, 20), (0, 0), (10, 10)]);
    }

    #[test]
    fn the_retry_of_a_failed_write_brings_the_same_increase() {
        let all = PreviousProfiles::new(1 << 20);
        push(&all, DECLARED, 10, [1, 10]);
        all.undo(
            [(20, [1, 20]), (30, [1, 30])]
                .into_iter()
                .filter_map(|(at, bytes)| push(&all, DECLARED, at, bytes).2)
                .collect(),
        );
        assert_eq!(push(&all, DECLARED, 20, [1, 20]).0, 10);
    }

    #[test]
    fn a_snapshot_gets_the_interval_of_its_session() {
        let session = ProfileLineage { may_be_cumulative: false, ..UNDECLARED };
        let profiles = [10, 25, 55, 70].map(|second| (second, [1, second]));
        assert_eq!(store(session, &profiles), [(11, 0), (26, 15), (56, 15), (71, 15)]);
    }

    #[test]
    fn memory_is_limited_and_a_sender_that_keeps_pushing_is_remembered() {
        let all = PreviousProfiles::new(10_000);
        for second in 1..500 {
            push(&all, ProfileLineage { sender: 100 + second as u64, ..DECLARED }, second, [1, 1]);
            assert_eq!(push(&all, DECLARED, second, [1, second]).0, if second == 1 { 2 } else { 1 });
        }
        let generations = all.generations.lock();
        assert!(generations.current.len() + generations.older.len() < 30);
    }
}
