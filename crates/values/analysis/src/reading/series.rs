//! Readings over time: one value for each step.

use super::{GroupTally, Measure, Process, Readings, Steps};

impl Readings {
    /// The steps of all series.
    pub fn steps(&self) -> Steps {
        self.steps
    }

    /// The length of a step.
    pub fn step_ms(&self) -> i64 {
        self.steps.step_ms()
    }

    /// The start of each step.
    pub fn timestamps(&self) -> Vec<i64> {
        self.steps.timestamps()
    }

    /// Returns the number of steps within which every process pushes at least once, ignoring slower processes that
    /// together have little of the value. A shorter window would contain the samples of only some processes, and so
    /// give wrong shares. For a single process, the result is 1.
    pub fn steps_per_round(&self) -> usize {
        const LEFT_OUT_PART: f64 = 0.05;
        // An interval that exceeds a whole number of steps by less than this fraction is treated as jitter.
        const JITTER_PART: f64 = 0.1;
        if self.processes.len() < 2 {
            return 1;
        }
        let interval_and_value = |process: &Process| {
            let (held_ms, pushes) =
                process.periods.iter().fold((0, 0), |(ms, pushes), it| (ms + it.held_ms(), pushes + it.pushes));
            let value: f64 =
                process.periods.iter().map(|period| (period.sum as f64 * self.weight(process, period)).abs()).sum();
            (if pushes > 1 { held_ms as f64 / pushes as f64 } else { 0.0 }, value)
        };
        let mut processes: Vec<(f64, f64)> = self.processes.iter().map(interval_and_value).collect();
        processes.sort_by(|left, right| right.0.total_cmp(&left.0));
        let mut spare = processes.iter().map(|(_, value)| value).sum::<f64>() * LEFT_OUT_PART;
        let slowest = processes.into_iter().find(|(_, value)| {
            spare -= value;
            spare < 0.0
        });
        let steps = slowest.map_or(0.0, |(interval_ms, _)| interval_ms / self.step_ms() as f64);
        (if steps - steps.floor() <= steps * JITTER_PART { steps.round() } else { steps.ceil() }).max(1.0) as usize
    }

    /// The value of the whole selection in each step. `None` where it has no profiles.
    pub fn series(&self) -> Vec<Option<f64>> {
        self.values_by_step(&self.total)
    }

    /// The value of a group in each step. `None` where its processes have no profiles.
    pub fn group_series(&self, group: &[Option<String>]) -> Vec<Option<f64>> {
        self.values_by_step(self.find_group(group))
    }

    /// The plain sum of the profiles that begin in each step. `None` where none begins.
    pub fn sums(&self) -> Vec<Option<i64>> {
        self.sums_by_step(&self.total)
    }

    /// Like [`sums`](Self::sums), for a group.
    pub fn group_sums(&self, group: &[Option<String>]) -> Vec<Option<i64>> {
        self.sums_by_step(self.find_group(group))
    }

    fn find_group(&self, group: &[Option<String>]) -> &GroupTally {
        static NOTHING: GroupTally = GroupTally::new();
        self.groups.get(group).unwrap_or(&NOTHING)
    }

    fn sums_by_step(&self, tally: &GroupTally) -> Vec<Option<i64>> {
        let mut sums = vec![None; self.steps.count()];
        for (_, period, sum) in self.contributions(tally) {
            let step = sums[self.steps.index(period.first_ms)].get_or_insert(0_i64);
            *step = step.wrapping_add(sum);
        }
        sums
    }

    fn values_by_step(&self, tally: &GroupTally) -> Vec<Option<f64>> {
        let measure = self.measure_of(tally);
        if measure == Measure::Sum {
            return self.sums_by_step(tally).into_iter().map(|sum| sum.map(|sum| sum as f64)).collect();
        }
        let mut values = vec![0.0; self.steps.count()];
        for (_, period, sum) in self.contributions(tally) {
            let per_ms = match (measure, period.held_ms()) {
                (Measure::Average, _) => sum as f64 / period.pushes as f64 * period.count_processes(),
                (_, 0) => {
                    values[self.steps.index(period.first_ms)] += sum as f64;
                    continue;
                }
                (_, held_ms) => sum as f64 * period.weight / held_ms as f64,
            };
            self.steps.spread(&mut values, (period.from_ms, period.until_ms), per_ms);
        }
        let mut process_ms = vec![0.0; values.len()];
        for cohort in &tally.cohorts {
            process_ms.iter_mut().zip(self.process_ms_by_step(*cohort)).for_each(|(all, own)| *all += own);
        }
        // All groups divide by the same time, so that their rates add up in each step too.
        let covered_ms = self.covered_ms_by_step.get_or_init(|| {
            let mut covered_ms = vec![0.0; values.len()];
            self.spans.iter().for_each(|span| self.steps.spread(&mut covered_ms, *span, 1.0));
            covered_ms
        });
        let value = |((value, process_ms), covered_ms): ((f64, f64), &f64)| match measure {
            _ if process_ms == 0.0 => None,
            Measure::Average => Some(value / process_ms),
            _ => Some(value / covered_ms * 1000.0 * self.rate_scale),
        };
        values.into_iter().zip(process_ms).zip(covered_ms).map(value).collect()
    }

    /// The time for which the processes of a cohort ran in each step, added up.
    fn process_ms_by_step(&self, cohort: usize) -> &[f64] {
        let cohort = &self.cohorts[cohort];
        cohort.process_ms_by_step.get_or_init(|| {
            let mut process_ms = vec![0.0; self.steps.count()];
            for period in cohort.processes.iter().flat_map(|process| &self.processes[*process].periods) {
                self.steps.spread(&mut process_ms, (period.from_ms, period.until_ms), period.count_processes());
            }
            process_ms
        })
    }
}
