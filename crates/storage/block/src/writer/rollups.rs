//! Computes rollups: the sums of a series over 5 minutes, an hour, 6 hours and a day, for queries that cover whole periods
//! (docs/formats/block.md, *rollups*).

use arrow_array::{Int64Array, UInt32Array, UInt64Array};
use flamelake_model::SECOND_NS;

use super::column::{Column, part_column, values};
use crate::table::{ROLLUP_STEPS_S, SHORT_ROLLUP_S_MAX};

/// A rollup is written only if it reduces the number of sample rows by at least this factor.
const REDUCTION_MIN: usize = 4;

/// Collects the rollups of a partition. Profiles must be added series by series, in order of time.
pub(super) struct RollupWriter {
    /// Row number in the file of the partition's first rollup sample.
    first_sample: u64,
    /// The rollups of all finished series.
    done: Rows,
    /// One entry per interval length for which samples are summed, such as 5 minutes or an hour, with the shortest first. Each entry has
    /// the running sums of the current interval, and the finished sums of the current series. A longer interval is computed from the sums
    /// of the next shorter length.
    levels: Vec<(PeriodSums, Rows)>,
}

/// Rollups and their samples.
#[derive(Default)]
pub(super) struct Rows {
    series: Vec<u32>,
    step_s: Vec<u32>,
    time_ns: Vec<i64>,
    profiles: Vec<u32>,
    /// Number of samples in each rollup.
    count: Vec<u32>,
    stacks: Vec<u32>,
    values: Vec<i64>,
}

/// The running sum per stack for one period, which is the time interval of one rollup.
#[derive(Default)]
struct PeriodSums {
    step_s: u32,
    /// How many shorter intervals with profiles have been added to these sums. For an hour, this counts its 5-minute intervals that have
    /// profiles.
    parts: u32,
    /// The index of the summed time interval, counted from the Unix epoch. It is the interval's start time divided by its length.
    number: i64,
    profiles: u32,
    /// Total number of samples in the summed profiles.
    samples: usize,
    /// The sums, indexed by stack. `touched` lists the stacks whose sum is not 0.
    dense: Vec<i64>,
    touched: Vec<u32>,
    /// Set if a value is not positive or a sum overflows. Readers would then get different results from the rollup and from the samples.
    is_inexact: bool,
}

impl RollupWriter {
    /// Creates a writer for one partition. Unless `has_long` is set, no rollup is longer than an hour.
    pub(super) fn new(first_sample: u64, has_long: bool) -> Self {
        let steps = ROLLUP_STEPS_S.into_iter().rev().filter(|step_s| has_long || *step_s <= SHORT_ROLLUP_S_MAX);
        let levels = steps.map(|step_s| (PeriodSums { step_s, ..PeriodSums::default() }, Rows::default())).collect();
        Self { first_sample, done: Rows::default(), levels }
    }

    /// Adds the next profile of the current series. The values are the stored ones, already divided by `scale`.
    pub(super) fn add(&mut self, time_ns: i64, scale: i64, stacks: &[u32], values: &[i64]) {
        for level in 0..self.levels.len() {
            let number = time_ns.div_euclid(step_ns(self.levels[level].0.step_s));
            if number != self.levels[level].0.number {
                self.end_period(level, scale);
            }
            self.levels[level].0.number = number;
        }
        let shortest = &mut self.levels[0].0;
        shortest.profiles += 1;
        shortest.samples += stacks.len();
        shortest.add(stacks.iter().copied().zip(values.iter().copied()));
    }

    /// Finishes the current series.
    pub(super) fn end_series(&mut self, series: u32, scale: i64) {
        for level in 0..self.levels.len() {
            self.end_period(level, scale);
        }
        for (_, rows) in self.levels.iter_mut().rev() {
            self.done.append(rows);
        }
        self.done.end_series(series);
    }

    /// Finishes the current time interval of `self.levels[level]`, and adds its sums to the next longer interval. For example, the sums of
    /// a finished hour are added to the current 6 hours.
    fn end_period(&mut self, level: usize, scale: i64) {
        let Some(((period, rows), longer)) = self.levels[level..].split_first_mut() else { return };
        if let Some((whole, _)) = longer.first_mut().filter(|_| period.profiles > 0) {
            whole.parts += 1;
            whole.profiles += period.profiles;
            whole.samples += period.samples;
            whole.is_inexact |= period.is_inexact;
            whole.add(period.touched.iter().map(|stack| (*stack, period.dense[*stack as usize])));
        }
        period.end(scale, rows);
    }

    /// Returns the columns of `rollups` and of `rollup_samples`.
    pub(super) fn finish(self, part: u16) -> (Vec<Column>, Vec<Column>) {
        self.done.into_columns(part, self.first_sample)
    }
}

fn step_ns(step_s: u32) -> i64 {
    i64::from(step_s) * SECOND_NS
}

impl Rows {
    pub(super) fn push(
        &mut self,
        step_s: u32,
        time_ns: i64,
        profiles: u32,
        sums: impl ExactSizeIterator<Item = (u32, i64)>,
    ) {
        self.step_s.push(step_s);
        self.time_ns.push(time_ns);
        self.profiles.push(profiles);
        self.count.push(sums.len() as u32);
        for (stack, value) in sums {
            self.stacks.push(stack);
            self.values.push(value);
        }
    }

    /// Records that the rollups pushed since the last call belong to `series`.
    pub(super) fn end_series(&mut self, series: u32) {
        self.series.resize(self.step_s.len(), series);
    }

    /// Returns the columns of the rollups and of their samples, which begin at the row `first_sample` of their file.
    pub(super) fn into_columns(self, part: u16, first_sample: u64) -> (Vec<Column>, Vec<Column>) {
        let first = self.count.iter().scan(first_sample, |next, count| {
            let first = *next;
            *next += u64::from(*count);
            Some(first)
        });
        let first = UInt64Array::from_iter_values(first);
        let rollups = vec![
            part_column(part, self.series.len()),
            values(UInt32Array::from(self.series)),
            values(UInt32Array::from(self.step_s)),
            values(Int64Array::from(self.time_ns)),
            values(UInt32Array::from(self.profiles)),
            values(first),
            values(UInt32Array::from(self.count)),
        ];
        let samples = vec![
            part_column(part, self.stacks.len()),
            values(UInt32Array::from(self.stacks)),
            values(Int64Array::from(self.values)),
        ];
        (rollups, samples)
    }

    fn append(&mut self, more: &mut Self) {
        self.step_s.append(&mut more.step_s);
        self.time_ns.append(&mut more.time_ns);
        self.profiles.append(&mut more.profiles);
        self.count.append(&mut more.count);
        self.stacks.append(&mut more.stacks);
        self.values.append(&mut more.values);
    }
}

impl PeriodSums {
    fn add(&mut self, samples: impl Iterator<Item = (u32, i64)>) {
        for (stack, value) in samples {
            let at = stack as usize;
            if at >= self.dense.len() {
                self.dense.resize(at + 1, 0);
            }
            let sum = &mut self.dense[at];
            if *sum == 0 {
                self.touched.push(stack);
            }
            match sum.checked_add(value) {
                Some(next) if value > 0 => *sum = next,
                _ => self.is_inexact = true,
            }
        }
    }

    /// Appends the rollup to `out` if it is worth storing, and resets the sums for the next period.
    fn end(&mut self, scale: i64, out: &mut Rows) {
        let step_s = self.step_s;
        if let Some(start) = self.start(step_s).filter(|_| self.is_worth_it(scale)) {
            self.touched.sort_unstable();
            out.push(
                step_s,
                start,
                self.profiles,
                self.touched.iter().map(|stack| (*stack, self.dense[*stack as usize])),
            );
        }
        // Reset only the stacks that were used, because a period usually has few of the partition's stacks.
        for stack in self.touched.drain(..) {
            self.dense[stack as usize] = 0;
        }
        self.parts = 0;
        self.profiles = 0;
        self.samples = 0;
        self.is_inexact = false;
    }

    /// Returns the start of the summed time interval in nanoseconds, or `None` if the interval extends beyond the range of `i64`.
    fn start(&self, step_s: u32) -> Option<i64> {
        let start = self.number.checked_mul(step_ns(step_s))?;
        start.checked_add(step_ns(step_s)).map(|_| start)
    }

    fn is_worth_it(&self, scale: i64) -> bool {
        let fits = |stack: &u32| self.dense[*stack as usize].checked_mul(scale).is_some();
        let saves = !self.touched.is_empty() && self.touched.len() * REDUCTION_MIN <= self.samples;
        // Do not store the sum of an interval longer than an hour if only one of its shorter intervals has profiles. It would only repeat
        // the sum of that shorter interval.
        let is_new = self.step_s <= SHORT_ROLLUP_S_MAX || self.parts > 1;
        self.profiles > 1 && is_new && saves && !self.is_inexact && self.touched.iter().all(fits)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const MINUTE: i64 = 60 * SECOND_NS;

    /// One rollup: step, start in minutes, profiles, samples.
    type Rollup = (u32, i64, u32, Vec<(u32, i64)>);

    /// Returns the rollups of one series whose profiles are given as pairs of minute and samples.
    fn rollups(profiles: &[(i64, &[(u32, i64)])]) -> Vec<Rollup> {
        scaled(profiles, 1, false)
    }

    fn scaled(profiles: &[(i64, &[(u32, i64)])], scale: i64, has_long: bool) -> Vec<Rollup> {
        let mut writer = RollupWriter::new(100, has_long);
        for (minute, samples) in profiles {
            let (stacks, values): (Vec<u32>, Vec<i64>) = samples.iter().copied().unzip();
            writer.add(minute * MINUTE, scale, &stacks, &values);
        }
        writer.end_series(0, scale);
        let rows = writer.done;
        let mut samples = rows.stacks.into_iter().zip(rows.values);
        (0..rows.series.len())
            .map(|at| {
                let samples = samples.by_ref().take(rows.count[at] as usize).collect();
                (rows.step_s[at], rows.time_ns[at] / MINUTE, rows.profiles[at], samples)
            })
            .collect()
    }

    /// Returns `count` profiles with the same samples, one per minute.
    fn each_minute(from: i64, count: i64, samples: &[(u32, i64)]) -> Vec<(i64, &[(u32, i64)])> {
        (from..from + count).map(|minute| (minute, samples)).collect()
    }

    #[test]
    fn buckets_are_summed_where_that_saves_rows() {
        let same: &[(u32, i64)] = &[(3, 10), (7, 1)];
        let mut profiles = each_minute(60, 6, same);
        profiles.push((66, &[(9, 1)]));
        assert_eq!(
            rollups(&profiles),
            [(3600, 60, 7, vec![(3, 60), (7, 6), (9, 1)]), (300, 60, 5, vec![(3, 50), (7, 5)])],
            "the second five minutes have little in common"
        );
        assert!(rollups(&each_minute(60, 3, same)).is_empty(), "a third of the rows is too much");
        assert_eq!(rollups(&each_minute(-4, 4, same))[1], (300, -5, 4, vec![(3, 40), (7, 4)]));
    }

    #[test]
    fn profiles_that_repeat_only_over_hours_get_long_rollups() {
        let samples: Vec<[(u32, i64); 1]> = (0..60).map(|stack| [(stack, 1)]).collect();
        let profiles: Vec<(i64, &[(u32, i64)])> = (0..1500).map(|at| (at, &samples[at as usize % 60][..])).collect();
        let heads = |rollups: Vec<Rollup>| -> Vec<_> {
            rollups
                .into_iter()
                .map(|(step_s, start, profiles, samples)| (step_s, start, profiles, samples[59]))
                .collect()
        };
        let quarters = (0..4).map(|at| (21_600, at * 360, 360, (59, 6)));
        let expected: Vec<_> = [(86_400, 0, 1440, (59, 24))].into_iter().chain(quarters).collect();
        assert_eq!(heads(scaled(&profiles, 1, true)), expected);
        assert!(rollups(&profiles).is_empty());
        let one_hour = each_minute(0, 60, &[(1, 1)]);
        assert_eq!(scaled(&one_hour, 1, true), rollups(&one_hour));
    }

    #[test]
    fn values_that_are_not_above_zero_and_sums_that_do_not_fit_stay_as_they_are() {
        for odd in [0, -5, i64::MAX] {
            let mut profiles = each_minute(0, 4, &[(1, 5), (2, 5)]);
            let odd: &[(u32, i64)] = &[(1, odd), (2, 5)];
            profiles.push((4, odd));
            assert!(rollups(&profiles).is_empty(), "{odd:?}");
        }
        let quarter = each_minute(0, 4, &[(1, 1)]);
        assert_eq!(scaled(&quarter, 1 << 60, false).len(), 2);
        assert!(scaled(&quarter, 1 << 61, false).is_empty(), "readers multiply by the scale");
        let mut profiles = each_minute(6, 4, &[(1, 2)]);
        profiles.insert(0, (1, &[(1, -1)]));
        assert_eq!(rollups(&profiles), [(300, 5, 4, vec![(1, 8)])], "an odd bucket leaves nothing behind");
    }
}
