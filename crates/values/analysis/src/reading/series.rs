//! Readings over time: one value for each step.

use super::{GroupTally, Measure, Readings, Steps};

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
        for (_, stint, sum) in self.contributions(tally) {
            let step = sums[self.steps.index(stint.first_ms)].get_or_insert(0_i64);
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
        for (_, stint, sum) in self.contributions(tally) {
            let per_ms = match (measure, stint.held_ms()) {
                (Measure::Average, _) => sum as f64 / stint.pushes as f64,
                (_, 0) => {
                    values[self.steps.index(stint.first_ms)] += sum as f64;
                    continue;
                }
                (_, held_ms) => sum as f64 * stint.weight / held_ms as f64,
            };
            self.steps.spread(&mut values, (stint.from_ms, stint.until_ms), per_ms);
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
            for stint in cohort.processes.iter().flat_map(|process| &self.processes[*process].stints) {
                self.steps.spread(&mut process_ms, (stint.from_ms, stint.until_ms), 1.0);
            }
            process_ms
        })
    }
}
