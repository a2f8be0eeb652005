//! Follows the processes of one pod by their ids, to find where one took the place of another.

use std::collections::{BTreeMap, BTreeSet};
use std::hash::{BuildHasher as _, BuildHasherDefault, DefaultHasher};

use flamelake_model::label_meaning::{CONTAINER_ID_LABELS, PROCESS_RUN_LABELS, WellKnownLabelKind};
use flamelake_model::sender::SenderKind;
use flamelake_model::{MINUTE_MS, TimeRange};
use flamelake_readings::reading::ProcessPushHistory;

use super::grid::Gap;
use super::{GAP_SLACK_MS, STEADY};

/// A server replaces a dead worker at once. But the last profile of that worker, which can be a minute long, is lost with it.
const REPLACED_WITHIN_MS: i64 = 2 * MINUTE_MS;

/// The processes of a pod. One process can have both kinds of id, and a label's id can outlast a restart.
#[derive(Clone, Debug, Default)]
pub(super) struct Runs {
    /// By the ids in their labels.
    labelled: Lifetimes,
    /// By the ids that the distributor has derived from their profiles.
    derived: Lifetimes,
    /// The time in which they reported a full heap.
    full_heaps: Lifetimes,
}

/// A time of each process, by the hash of its id.
#[derive(Clone, Debug, Default)]
struct Lifetimes(BTreeMap<u64, TimeRange>);

/// Processes that took each other's place, as those of one worker do.
struct Succession {
    first: TimeRange,
    /// The starts of all but the first.
    starts_ms: Vec<i64>,
}

impl Runs {
    pub(super) fn from_processes(processes: &[&ProcessPushHistory]) -> Self {
        let mut runs = Self::default();
        for process in processes {
            for run in &process.runs {
                // The periods are finer in a short query. In whole minutes, the runs of all queries fit together.
                let to_minute_ms = |at_ms: i64| at_ms - at_ms.rem_euclid(MINUTE_MS);
                let minutes = TimeRange::half_open(to_minute_ms(run.starts.from_ms), to_minute_ms(run.starts.until_ms));
                runs.derived.add(hash_id(&run.id), minutes);
                if run.is_heap_full {
                    runs.full_heaps.add(hash_id(&run.id), minutes);
                }
            }
            let Some(id) = find_id(process).map(hash_id) else { continue };
            // The last report of an old container can also be the first of its successor.
            let is_report = process.sender == SenderKind::Machine;
            for period in &process.periods {
                let until_ms = if is_report { period.last_ms } else { period.end_ms };
                runs.labelled.add(id, TimeRange::half_open(period.first_ms, until_ms));
            }
        }
        runs
    }

    /// Adds the `newer` runs, and forgets those that ended before `from_ms`.
    pub(super) fn advance(&mut self, from_ms: i64, newer: Self) {
        self.labelled.advance(from_ms, newer.labelled);
        self.derived.advance(from_ms, newer.derived);
        self.full_heaps.advance(from_ms, newer.full_heaps);
    }

    pub(super) fn memory_bytes(&self) -> usize {
        let count = self.labelled.0.len() + self.derived.0.len() + self.full_heaps.0.len();
        2 * count * size_of::<(u64, TimeRange)>()
    }

    /// Marks the restarts and the full heaps in the `gaps`, which are those of the minutes of `span`.
    pub(super) fn mark_minutes(&self, span: TimeRange, gaps: &mut [Gap]) {
        let count = gaps.len();
        let to_minute =
            |at_ms: i64| usize::try_from((at_ms - span.from_ms).div_euclid(MINUTE_MS)).ok().filter(|at| *at < count);
        let [labelled, derived] = [&self.labelled, &self.derived].map(Lifetimes::list_restarts_ms);
        for minute in std::cmp::max_by_key(derived, labelled, Vec::len).into_iter().filter_map(to_minute) {
            gaps[minute].is_new_process = true;
        }
        for minute in self.full_heaps.0.values().filter_map(|time| to_minute(time.until_ms)) {
            gaps[minute].is_heap_full = true;
        }
    }
}

impl Lifetimes {
    fn add(&mut self, id: u64, span: TimeRange) {
        self.0.entry(id).and_modify(|known| *known = known.join(span)).or_insert(span);
    }

    fn advance(&mut self, from_ms: i64, newer: Self) {
        for (id, span) in newer.0 {
            self.add(id, span);
        }
        self.0.retain(|_, span| span.until_ms >= from_ms);
    }

    /// Lists the restarts of the process that was replaced most often. A reload replaces each worker once, which is not a loop.
    fn list_restarts_ms(&self) -> Vec<i64> {
        let all = self.list_successions();
        // The children that a steady process forks for its tasks are short-lived from the start.
        let is_alone = all.len() == 1;
        let of_workers = all.into_iter().filter(|it| is_alone || it.first.length_ms() >= STEADY as i64 * MINUTE_MS);
        of_workers.map(|it| it.starts_ms).max_by_key(Vec::len).unwrap_or_default()
    }

    fn list_successions(&self) -> Vec<Succession> {
        let mut runs: Vec<_> = self.0.values().copied().collect();
        runs.sort();
        let mut all = Vec::<Succession>::new();
        // The successions by their ends.
        let mut ends = BTreeSet::<(i64, usize)>::new();
        for run in runs {
            let latest = ends.range(..=(run.from_ms + GAP_SLACK_MS, usize::MAX)).next_back().copied();
            // Beside running processes, one that begins much later is an addition.
            let is_replaced =
                |end: &(i64, usize)| Some(end) == ends.last() || run.from_ms <= end.0 + REPLACED_WITHIN_MS;
            let place = match latest.filter(is_replaced) {
                Some((until_ms, place)) => {
                    ends.remove(&(until_ms, place));
                    all[place].starts_ms.push(run.from_ms);
                    place
                }
                None => {
                    all.push(Succession { first: run, starts_ms: Vec::new() });
                    all.len() - 1
                }
            };
            ends.insert((run.until_ms, place));
        }
        all
    }
}

fn hash_id(id: &str) -> u64 {
    BuildHasherDefault::<DefaultHasher>::default().hash_one(id)
}

/// Outside of a pod, the containers of a service come and go without replacing each other.
fn find_id(process: &ProcessPushHistory) -> Option<&str> {
    let find = |names: &[&str]| names.iter().find_map(|name| process.labels.get(name));
    let of_container = WellKnownLabelKind::Pod.find_label_value(&process.labels).and(find(&CONTAINER_ID_LABELS));
    match process.sender {
        SenderKind::Process => find(&PROCESS_RUN_LABELS).or(of_container),
        SenderKind::Machine => of_container,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Takes the first and the last minute of each process.
    fn list_restarts(lives: &[[i64; 2]]) -> Vec<i64> {
        let spans = lives.iter().map(|[from, until]| TimeRange::half_open(from * MINUTE_MS, until * MINUTE_MS));
        Lifetimes((0..).zip(spans).collect()).list_restarts_ms().into_iter().map(|at_ms| at_ms / MINUTE_MS).collect()
    }

    #[test]
    fn a_restart_is_a_process_in_the_place_of_another() {
        assert_eq!(list_restarts(&[[0, 1], [2, 3], [30, 60]]), [2, 30]);
        assert_eq!(list_restarts(&[[0, 60], [0, 20], [20, 27], [27, 60]]), [20, 27], "one of two workers");
        assert_eq!(list_restarts(&[[0, 20], [0, 21], [0, 22], [20, 60], [21, 60], [22, 60]]).len(), 1, "a reload");
        assert_eq!(list_restarts(&[[0, 60], [20, 22], [22, 24], [24, 26]]), [0; 0], "children for tasks");
        assert_eq!(list_restarts(&[[0, 60], [0, 20], [40, 60]]), [0; 0], "scaled down and up");
    }
}
