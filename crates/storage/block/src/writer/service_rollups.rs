//! Computes the rollups of a whole service: for each profile type, the sums of all its series over a day, 6 hours, an hour and 5 minutes.
//!
//! The code calls such a length a *step*, and one concrete interval, such as 10:00 to 11:00, a *period*. The sums of one length are stored
//! only if they have far fewer rows than the original samples.

use std::collections::BTreeMap;

use flamelake_model::{Labels, SECOND_NS, label_name};

use super::rollups::Rows;

const STEPS_S: [u32; 4] = [86_400, 21_600, 3600, 300];
/// The number of entries in `STEPS_S` that are longer than an hour: the first two, a day and 6 hours. If hourly sums are stored, the sums
/// over 6 hours are left out.
const LONG_STEPS: usize = 2;
/// A service's precomputed sums must have at least this many times fewer rows than its samples. If they have too many rows, the sums with
/// the shortest time interval are dropped first.
const REDUCTION_MIN: usize = 16;
/// If a service has only sums over a day and over 6 hours, they must have at least this many times fewer rows than its samples. This is
/// less strict than `REDUCTION_MIN`, because these sums matter most. Without them, a query of a long time range would have to read the
/// partition's individual profiles.
const LONG_REDUCTION_MIN: usize = 4;

/// The sums for each profile type and time interval. The key is the first series of the profile type, and the index of the interval. The
/// value is the number of profiles, and their stacks with values.
type Periods = BTreeMap<(u32, i64), (u32, Vec<(u32, i64)>)>;

/// Sums the samples of a whole service per time interval. It uses the shortest interval length that may still be worth storing.
#[derive(Default)]
pub(super) struct ServiceRollups {
    /// The interval lengths in seconds for which rollups may still be stored, longest first. Empty if none is worth storing, or if a rollup
    /// would not equal the exact sum of its samples.
    steps_s: &'static [u32],
    first_of_type: BTreeMap<String, u32>,
    /// The index of the first series that has the same profile type as the series being written. It identifies the sums to which that
    /// series is added. `None` if the series is not added to any sums.
    current: Option<u32>,
    periods: Periods,
    rows: usize,
    samples: usize,
    /// Scratch space for `add_up`, indexed by stack. All entries are 0 between calls.
    dense: Vec<i64>,
}

impl ServiceRollups {
    pub(super) fn new(samples: u64) -> Self {
        Self { steps_s: &STEPS_S, samples: samples as usize, ..Self::default() }
    }

    pub(super) fn start_series(&mut self, series: u32, labels: &Labels) {
        let id =
            labels.get(label_name::PROFILE_TYPE).filter(|_| labels.get(label_name::TOTALS_ONLY_LABEL) != Some("true"));
        self.current = id.map(|id| *self.first_of_type.entry(id.to_owned()).or_insert(series));
    }

    /// Adds a profile of the current series. The values are the stored ones, already divided by `scale`.
    pub(super) fn add(&mut self, time_ns: i64, scale: i64, stacks: &[u32], values: &[i64]) {
        if time_ns.unsigned_abs() > u64::MAX / 4 || values.iter().any(|value| *value <= 0) {
            self.steps_s = &[];
        }
        let (Some(series), Some(step_s)) = (self.current, self.steps_s.last()) else { return };
        let (profiles, sums) =
            self.periods.entry((series, time_ns.div_euclid(i64::from(*step_s) * SECOND_NS))).or_default();
        *profiles += 1;
        sums.extend(stacks.iter().zip(values).map(|(stack, value)| (*stack, value * scale)));
        self.rows += stacks.len();
        // Limit the memory: merge the rows of equal stacks, and switch to longer time intervals while there are still too many rows.
        if self.rows > 2 * self.rows_max(self.steps_s.len()) {
            self.add_up();
            while self.rows > self.rows_max(self.steps_s.len()) {
                self.lengthen();
            }
        }
    }

    /// Returns the rollups and the length of their shortest time interval in seconds, or `None` if no rollups are worth storing.
    pub(super) fn finish(mut self) -> Option<(Rows, u32)> {
        self.add_up();
        let mut levels = Vec::new();
        while let Some(&step_s) = self.steps_s.last() {
            levels.insert(0, (step_s, self.rows, self.periods.clone()));
            self.lengthen();
        }
        levels.first().filter(|level| level.0 == STEPS_S[0] && level.1 > 0)?;
        let is_stored = |at: usize, steps: usize| at != LONG_STEPS - 1 || steps <= LONG_STEPS;
        let rows_of =
            |steps: usize| (0..steps).filter(|at| is_stored(*at, steps)).map(|at| levels[at].1).sum::<usize>();
        let steps = (1..=levels.len()).rev().find(|steps| rows_of(*steps) <= self.rows_max(*steps))?;
        let levels: Vec<_> =
            (0..steps).zip(levels).filter(|(at, _)| is_stored(*at, steps)).map(|(_, level)| level).collect();
        let shortest_s = levels.last()?.0;
        let mut rows = Rows::default();
        let mut all: Vec<_> = levels
            .into_iter()
            .flat_map(|(step_s, _, own)| own.into_iter().map(move |period| (step_s, period)))
            .collect();
        all.sort_by_key(|(_, ((series, _), _))| *series);
        for (step_s, ((series, number), (profiles, mut sums))) in all {
            sums.sort_unstable();
            rows.push(step_s, number * i64::from(step_s) * SECOND_NS, profiles, sums.into_iter());
            rows.end_series(series);
        }
        Some((rows, shortest_s))
    }

    /// Returns the maximum total number of rows for the service's precomputed sums. `steps` is the number of interval lengths in use. For
    /// example, 2 means a day and 6 hours.
    fn rows_max(&self, steps: usize) -> usize {
        self.samples / if steps > LONG_STEPS { REDUCTION_MIN } else { LONG_REDUCTION_MIN }
    }

    /// Adds up the rows of equal stacks, so that each period has one row per stack.
    fn add_up(&mut self) {
        for (_, sums) in self.periods.values_mut() {
            sums.retain(|&(stack, value)| {
                self.dense.resize(self.dense.len().max(stack as usize + 1), 0);
                let before = self.dense[stack as usize];
                self.dense[stack as usize] = before.saturating_add(value);
                before == 0
            });
            for (stack, sum) in sums.iter_mut() {
                *sum = std::mem::take(&mut self.dense[*stack as usize]);
            }
            sums.shrink_to_fit();
            // A saturated sum is not exact, so discard all service rollups of this partition.
            if sums.iter().any(|(_, sum)| *sum == i64::MAX) {
                self.steps_s = &[];
            }
        }
        self.rows = self.periods.values().map(|(_, sums)| sums.len()).sum();
    }

    /// Switches the sums to the next longer time interval. For example, twelve sums over 5 minutes become one sum over an hour.
    fn lengthen(&mut self) {
        let shorter = std::mem::take(&mut self.periods);
        if let [.., long_s, short_s] = self.steps_s {
            for ((series, number), (profiles, sums)) in shorter {
                let whole = self.periods.entry((series, number.div_euclid((long_s / short_s).into()))).or_default();
                whole.0 += profiles;
                whole.1.extend(sums);
            }
        }
        self.steps_s = &self.steps_s[..self.steps_s.len().saturating_sub(1)];
        self.add_up();
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Returns the shortest step that is stored for one day of profiles. Each profile has 100 stacks, chosen from
    /// `stacks` different ones.
    fn shortest_step(stacks: u32, profiles_per_hour: i64) -> Option<u32> {
        let mut rollups = ServiceRollups::new(24 * 100 * profiles_per_hour as u64);
        rollups.start_series(0, &Labels::from_pairs([(label_name::PROFILE_TYPE, "cpu")]));
        for at in 0..24 * profiles_per_hour {
            let own: Vec<_> = (0..100).map(|stack| (stack + 100 * at as u32) % stacks).collect();
            rollups.add(at * 3600 / profiles_per_hour * SECOND_NS, 1, &own, &[1; 100]);
        }
        rollups.finish().map(|(_, step_s)| step_s)
    }

    #[test]
    fn long_steps_need_to_save_less_than_shorter_ones() {
        assert_eq!([shortest_step(600, 1), shortest_step(700, 1)], [Some(86_400), None]);
        assert_eq!([shortest_step(100, 12), shortest_step(100, 17)], [Some(21_600), Some(3600)]);
    }
}
