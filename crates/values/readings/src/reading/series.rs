//! Computes rates, averages and sums over time, with one value for each time step of a chart.

use flamelake_model::sender::SenderKind;

use super::pools::list_sampled_lifetimes;
use super::tally::{GroupTally, ProcessTally};
use super::{AggregationMethod, ProcessPushHistory, ProfileAggregator, ProfilingPeriod, TimeSteps};

impl ProfileAggregator {
    /// The time steps that the series of the total and of all groups share.
    pub fn time_steps(&self) -> TimeSteps {
        self.steps
    }

    /// The duration of one time step, in milliseconds.
    pub fn step_ms(&self) -> i64 {
        self.steps.step_ms()
    }

    /// The start of each time step, in Unix milliseconds.
    pub fn timestamps(&self) -> Vec<i64> {
        self.steps.timestamps()
    }

    /// Returns how many time steps it takes until every process has pushed at least once. For example, it is 4 for steps of 15 s if the
    /// slowest process pushes once a minute. For a single process, it is 1.
    ///
    /// A function's share must be computed over this many steps, because fewer would contain the samples of only some processes. The
    /// slowest processes are ignored if together they have at most 5 % of the total value.
    pub fn steps_per_push_interval(&self) -> usize {
        const LEFT_OUT_PART: f64 = 0.05;
        // If the push interval exceeds a whole number of steps by at most this fraction, the excess is timing jitter and does not add a
        // step.
        const JITTER_PART: f64 = 0.1;
        if self.processes.iter().map(|process| process.members.len().max(1)).sum::<usize>() < 2 {
            return 1;
        }
        let interval_and_value = |process: &ProcessPushHistory| {
            let ProcessTally { represented_ms, process_ms, pushes, sum, extrapolated_sum, .. } = process.tally;
            // The members of a pool push at the same time.
            let pushing_ms = if process.members.is_empty() { represented_ms as f64 } else { process_ms };
            let is_average = self.measure == AggregationMethod::Average;
            let value = if is_average { sum * process.snapshot_weight } else { extrapolated_sum };
            (if pushes > 1 { pushing_ms / pushes as f64 } else { 0.0 }, value.abs())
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

    /// The rate, average or sum of all selected profiles in each time step. `None` for a step that no profile covers.
    pub(crate) fn total_value_series(&self) -> Vec<Option<f64>> {
        self.values_by_step(&self.total)
    }

    /// The rate, average or sum of one group in each time step. `None` for a step in which the group's processes have no profiles.
    pub(crate) fn value_series_for_group(&self, group_by_values: &[Option<String>]) -> Vec<Option<f64>> {
        self.values_by_step(self.find_group(group_by_values))
    }

    /// Returns by how many processes the value of each time step must be divided to give that of one process. An average is per process
    /// already.
    pub(crate) fn count_sharing_processes_by_step(&self) -> Vec<f64> {
        let mut counts = vec![0.0; self.steps.count()];
        match self.measure {
            AggregationMethod::Average => {}
            AggregationMethod::Sum => {
                for process in &self.processes {
                    let mut steps: Vec<_> = process.periods.iter().map(|it| self.steps.index(it.first_ms)).collect();
                    steps.dedup();
                    for step in steps {
                        counts[step] += 1.0;
                    }
                }
            }
            AggregationMethod::Rate => {
                let pushing = self.processes.iter().filter(|process| process.sender == SenderKind::Process);
                for period in pushing.flat_map(|process| &process.periods) {
                    self.steps.spread(&mut counts, (period.from_ms, period.until_ms), period.count_processes());
                }
                for lifetime in list_sampled_lifetimes(&self.processes) {
                    self.steps.spread(&mut counts, lifetime, 1.0);
                }
                for (count, ms) in counts.iter_mut().zip(self.covered_ms_by_step()) {
                    *count /= ms.max(1.0);
                }
            }
        }
        counts.into_iter().map(|count| count.max(1.0)).collect()
    }

    /// The plain sum of the profiles that begin in each step. `None` where none begins.
    pub fn raw_sums_by_step(&self) -> Vec<Option<i64>> {
        self.sums_by_step(&self.total)
    }

    /// Like [`raw_sums_by_step`](Self::raw_sums_by_step), but only for the samples whose group-by labels have
    /// the values in `group_by_values`.
    pub(crate) fn sample_sum_series_for_group(&self, group_by_values: &[Option<String>]) -> Vec<Option<i64>> {
        self.sums_by_step(self.find_group(group_by_values))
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
        if measure == AggregationMethod::Sum {
            return self.sums_by_step(tally).into_iter().map(|sum| sum.map(|sum| sum as f64)).collect();
        }
        let mut values = vec![0.0; self.steps.count()];
        for (process, period, sum) in self.contributions(tally) {
            let (from_ms, until_ms) = self.place_in_chart(process, period);
            let per_ms = match (measure, until_ms - from_ms) {
                (AggregationMethod::Average, _) => sum as f64 / period.pushes as f64 * period.count_processes(),
                (_, 0) => {
                    values[self.steps.index(period.first_ms)] += sum as f64;
                    continue;
                }
                (_, held_ms) => sum as f64 * period.weight / held_ms as f64,
            };
            self.steps.spread(&mut values, (from_ms, until_ms), per_ms);
        }
        let mut process_ms = vec![0.0; values.len()];
        for cohort in &tally.cohorts {
            for (all, own) in process_ms.iter_mut().zip(self.process_ms_by_step(*cohort)) {
                *all += own;
            }
        }
        // Every group-by group is divided by this same time, so that the rates of the groups add up to the total rate.
        let covered_ms = self.covered_ms_by_step();
        let value = |((value, process_ms), covered_ms): ((f64, f64), &f64)| match measure {
            _ if process_ms == 0.0 => None,
            AggregationMethod::Average => Some(value / process_ms),
            _ => Some(value / covered_ms * 1000.0 * self.rate_scale),
        };
        values.into_iter().zip(process_ms).zip(covered_ms).map(value).collect()
    }

    /// Returns how many milliseconds of each time step the selected profiles cover.
    fn covered_ms_by_step(&self) -> &[f64] {
        self.covered_ms_by_step.get_or_init(|| {
            let mut covered_ms = vec![0.0; self.steps.count()];
            for span in &self.spans {
                self.steps.spread(&mut covered_ms, *span, 1.0);
            }
            covered_ms
        })
    }

    /// Returns the time over which a period's value is spread. A profile from a machine can reach a little beyond the sampled time, and is
    /// then squeezed into it.
    fn place_in_chart(&self, process: &ProcessPushHistory, period: &ProfilingPeriod) -> (i64, i64) {
        let Some((start_ms, end_ms)) = self.sampled_time.filter(|_| process.sender == SenderKind::Machine) else {
            return (period.from_ms, period.until_ms);
        };
        let from_ms = period.from_ms.clamp(start_ms, end_ms - 1);
        (from_ms, period.until_ms.clamp(from_ms + 1, end_ms))
    }

    /// Returns, for each time step, the total running time of the processes in the cohort with this index. A cohort is a set of processes
    /// with the same group-by values.
    fn process_ms_by_step(&self, cohort: usize) -> &[f64] {
        let cohort = &self.cohorts[cohort];
        cohort.process_ms_by_step.get_or_init(|| {
            let mut process_ms = vec![0.0; self.steps.count()];
            if let Some(sampled_time) = self.sampled_time.filter(|_| cohort.has_machine_sender) {
                self.steps.spread(&mut process_ms, sampled_time, 1.0);
            }
            let processes = cohort.processes.iter().map(|process| &self.processes[*process]);
            for period in processes.filter(|it| it.sender == SenderKind::Process).flat_map(|it| &it.periods) {
                self.steps.spread(&mut process_ms, (period.from_ms, period.until_ms), period.count_processes());
            }
            process_ms
        })
    }
}
