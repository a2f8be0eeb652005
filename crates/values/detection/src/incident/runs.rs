//! Follows the processes of one pod by their ids, to find where one took the place of another.

use std::collections::{BTreeMap, BTreeSet};
use std::hash::{BuildHasher as _, BuildHasherDefault, DefaultHasher};

use flamelake_model::label_meaning::{CONTAINER_ID_LABELS, PROCESS_RUN_LABELS, WellKnownLabelKind};
use flamelake_model::sender::SenderKind;
use flamelake_model::{MINUTE_MS, TimeRange};
use flamelake_readings::reading::ProcessPushHistory;

use super::{GAP_SLACK_MS, STEADY};

/// A server replaces a dead worker at once. But the last profile of that worker, which can be a minute long, is lost with it.
const REPLACED_WITHIN_MS: i64 = 2 * MINUTE_MS;

/// The time in which each process of a pod ran, by the hash of its id.
#[derive(Clone, Debug, Default)]
pub(super) struct Runs(BTreeMap<u64, TimeRange>);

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
            let Some(id) = find_id(process) else { continue };
            let id = BuildHasherDefault::<DefaultHasher>::default().hash_one(id);
            // The last report of an old container can also be the first of its successor.
            let is_report = process.sender == SenderKind::Machine;
            for period in &process.periods {
                runs.add(
                    id,
                    TimeRange::half_open(period.first_ms, if is_report { period.last_ms } else { period.end_ms }),
                );
            }
        }
        runs
    }

    fn add(&mut self, id: u64, span: TimeRange) {
        self.0.entry(id).and_modify(|known| *known = known.join(span)).or_insert(span);
    }

    /// Adds the `newer` runs, and forgets those that ended before `from_ms`.
    pub(super) fn advance(&mut self, from_ms: i64, newer: Self) {
        for (id, span) in newer.0 {
            self.add(id, span);
        }
        self.0.retain(|_, span| span.until_ms >= from_ms);
    }

    pub(super) fn memory_bytes(&self) -> usize {
        2 * self.0.len() * size_of::<(u64, TimeRange)>()
    }

    /// Lists the restarts of the process that was replaced most often. A reload replaces each worker once, which is not a loop.
    pub(super) fn list_restarts_ms(&self) -> Vec<i64> {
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
        Runs((0..).zip(spans).collect()).list_restarts_ms().into_iter().map(|at_ms| at_ms / MINUTE_MS).collect()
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
