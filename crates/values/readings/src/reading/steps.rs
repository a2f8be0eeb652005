//! Divides a time range into the time steps of a chart. Each step is further divided into *cells*, the intervals in which a query
//! summarises the pushes of a process.

use flamelake_model::TimeRange;

/// Unless the request sets the step length, it is chosen so that the range has at most this many steps.
const STEPS_MAX: i64 = 300;
/// The step lengths that are chosen automatically, in seconds. Each divides a day evenly, so the step boundaries stay at the same times of
/// day when the range moves.
const ROUND_STEPS: [i64; 18] =
    [1, 2, 5, 10, 15, 30, 60, 120, 300, 600, 900, 1800, 3600, 7200, 10_800, 21_600, 43_200, 86_400];

/// The division of a time range into the equally long time steps of a chart. Each step starts at a multiple of the step length, and
/// excludes its end.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct TimeSteps {
    range: TimeRange,
    step_ms: i64,
    /// The number of steps from the epoch to the first one.
    first_step: i64,
}

impl TimeSteps {
    /// Creates the steps for a range. If `step_ms` is `None`, a round length that suits the range is chosen.
    pub fn new(range: TimeRange, step_ms: Option<i64>) -> Self {
        let step_ms = step_ms.unwrap_or_else(|| round_step_ms(range)).max(1);
        Self { range, step_ms, first_step: range.start().0.div_euclid(step_ms) }
    }

    /// The range that the steps cover.
    pub fn range(self) -> TimeRange {
        self.range
    }

    /// The duration of one time step, in milliseconds.
    pub fn step_ms(self) -> i64 {
        self.step_ms
    }

    /// Returns the time resolution at which a query records when each process pushed, in milliseconds. The pushes within one interval of
    /// this length are summarised together. Each time step of the chart consists of a whole number of these intervals.
    ///
    /// The length is close to the step length that would be chosen automatically for the range. The total over the range therefore does not
    /// depend on the step length that a client requests.
    pub fn push_summary_resolution_ms(self) -> i64 {
        const TRIES_MAX: i64 = 1000;
        let parts = (self.step_ms / round_step_ms(self.range)).max(1);
        (parts..parts.saturating_add(TRIES_MAX))
            .find(|parts| self.step_ms % parts == 0)
            .map_or(self.step_ms, |parts| self.step_ms / parts)
    }

    /// Number of steps.
    pub fn count(self) -> usize {
        self.index(self.range.end().0) + 1
    }

    /// Returns the start of each time step, in Unix milliseconds.
    pub fn timestamps(self) -> Vec<i64> {
        (0..self.count()).map(|at| self.start_ms(at)).collect()
    }

    /// Returns the index of the time step that contains `time_ms`. A time outside the range gets the first or last step.
    pub(crate) fn index(self, time_ms: i64) -> usize {
        let start = self.range.start().0;
        let end = self.range.end().0;
        time_ms.clamp(start, end).div_euclid(self.step_ms).abs_diff(self.first_step) as usize
    }

    fn start_ms(self, at: usize) -> i64 {
        (self.first_step + at as i64).saturating_mul(self.step_ms)
    }

    /// Distributes an amount over the time steps that a time span overlaps. `values` has one entry per step. Each entry grows by `per_ms`
    /// for every millisecond of its step that is within the span.
    pub(super) fn spread(self, values: &mut [f64], (from_ms, until_ms): (i64, i64), per_ms: f64) {
        let first = self.index(from_ms);
        for (at, value) in values.iter_mut().enumerate().skip(first) {
            let start_ms = self.start_ms(at);
            if start_ms >= until_ms {
                break;
            }
            let shared_ms = until_ms.min(start_ms.saturating_add(self.step_ms)) - from_ms.max(start_ms);
            *value += shared_ms.max(0) as f64 * per_ms;
        }
    }
}

fn round_step_ms(range: TimeRange) -> i64 {
    const DAY_MS: i64 = 86_400_000;
    let least_ms = range.end().0.saturating_sub(range.start().0) / STEPS_MAX;
    let round = ROUND_STEPS.iter().map(|seconds| seconds * 1000).find(|step_ms| *step_ms >= least_ms);
    round.unwrap_or((least_ms / DAY_MS + 1) * DAY_MS)
}
