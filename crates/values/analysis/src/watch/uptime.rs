//! Splits the memory usage of a process into *uptimes*, the periods between restarts, and measures how the *floor* rises in each. The floor
//! is the lower quartile of the usage, so it ignores short peaks.
//!
//! A pod keeps its labels when it is killed, so a restart is recognised by its effect: most of what was gained is lost at once.

use flamelake_model::HOUR_MS;

use super::fleet::TimeSpan;
use crate::judge::noise::quantile;

/// The shortest uptime that is examined. In a shorter one, a filling cache cannot be distinguished from a leak.
pub(super) const UPTIME_MIN_MS: i64 = 3 * HOUR_MS / 2;
const POINTS_MIN: usize = 7;
/// Each uptime (period between restarts) is divided into this many equal parts. Growth is measured by comparing the lower quartile of the
/// usage from part to part.
const PARTS: usize = 6;
/// A drop in usage counts as a restart if it exceeds all three of these thresholds:
///
/// - `LOST_OF_GAIN` times the growth since the last restart,
/// - `LOST_OF_LEVEL` times the usage before the drop,
/// - `LOST_OF_JITTER` times the median change between consecutive points.
const LOST_OF_GAIN: f64 = 0.6;
const LOST_OF_LEVEL: f64 = 0.1;
const LOST_OF_JITTER: f64 = 6.0;
/// The time constant that distinguishes a filling cache from a leak. A cache grows more and more slowly, while a leak keeps its pace.
/// Growth is attributed to a cache if its rate falls faster than an exponential decay with this time constant.
const LEVELLING_MS: f64 = 7.0 * HOUR_MS as f64;

/// The time span of one ten-minute interval, and the memory or goroutine usage of a process within it.
pub(super) type CellLevel = (TimeSpan, f64);

/// The time between two restarts of a process, with measurements of how its memory or goroutine usage grew.
#[derive(Clone, Debug)]
pub(super) struct Uptime {
    /// The index of the process in the list of examined processes.
    pub(super) process: usize,
    pub(super) span: TimeSpan,
    /// Whether the uptime begins with a restart, and whether it ends with one. False means that the profiles begin or
    /// end there.
    pub(super) restarts: [bool; 2],
    /// The lower quartile of the usage in each of the [`PARTS`] equal parts of the uptime. Empty if the uptime is too short.
    floors: Vec<f64>,
    /// The factor that extrapolates the measured rise in usage to the whole time between two restarts. It is above 1, because the rise is
    /// measured between the first and last entries of `floors`. Each entry represents the middle of its part of that time, so half a part
    /// is missing at each end.
    stretch: f64,
    /// The median absolute change in usage between consecutive ten-minute intervals.
    jitter: f64,
}

/// Splits the usage of one process into uptimes, at the drops that indicate a restart.
pub(super) fn cut_uptimes(process: usize, levels: &[CellLevel]) -> Vec<Uptime> {
    let jitter = quantile(levels.windows(2).map(|pair| (pair[1].1 - pair[0].1).abs()), 0.5);
    let mut uptimes = Vec::new();
    let mut start = 0;
    let mut lowest = f64::INFINITY;
    for at in 0..levels.len() {
        let value = |at: usize| levels[at.min(levels.len() - 1)].1;
        // Find the usage before a possible restart at index `at`. Skip the point at `at - 1`, which can mix profiles from before and after
        // the restart. Use the lower of the points at `at - 2` and `at - 3`, so that the end of a single spike does not look like a
        // restart.
        let high = value(at.saturating_sub(2).max(start)).min(value(at.saturating_sub(3).max(start)));
        let lost = high - value(at);
        let least = (LOST_OF_GAIN * (high - lowest)).max(LOST_OF_LEVEL * high).max(LOST_OF_JITTER * jitter);
        // The next point must be low too, so that a single dip does not count.
        if at > start + 1 && lost > least && high - value(at + 1) > lost / 2.0 {
            uptimes.push(Uptime::new(process, &levels[start..at], [start > 0, true], jitter));
            start = at;
            lowest = f64::INFINITY;
        }
        // Leave the first point after a restart out of the minimum, because the process is still warming up then.
        lowest = if at == start + 1 { value(at) } else { lowest.min(value(at)) };
    }
    uptimes.extend((!levels.is_empty()).then(|| Uptime::new(process, &levels[start..], [start > 0, false], jitter)));
    uptimes
}

impl Uptime {
    fn new(process: usize, levels: &[CellLevel], restarts: [bool; 2], jitter: f64) -> Self {
        let span = TimeSpan::new(levels[0].0.from_ms, levels[levels.len() - 1].0.until_ms);
        let warm = &levels[1..];
        let floor = |part: usize| {
            quantile(warm[warm.len() * part / PARTS..warm.len() * (part + 1) / PARTS].iter().map(|level| level.1), 0.25)
        };
        let is_long = span.length_ms() >= UPTIME_MIN_MS && levels.len() >= POINTS_MIN;
        let stretch = levels.len() as f64 / (warm.len() * (PARTS - 1) / PARTS).max(1) as f64;
        Self { process, span, restarts, stretch, floors: (0..PARTS).filter(|_| is_long).map(floor).collect(), jitter }
    }

    pub(super) fn is_long(&self) -> bool {
        !self.floors.is_empty()
    }

    /// Returns how much the floor of the usage (its lower quartile) rose between two of the equal parts of this uptime. `from` and `to` are
    /// indexes into `floors`.
    fn rise_between(&self, from: usize, to: usize) -> f64 {
        self.floors.get(to).map_or(0.0, |floor| floor - self.floors[from])
    }

    /// Returns how much the floor of the usage (its lower quartile) rose over this whole period between restarts.
    pub(super) fn rise(&self) -> f64 {
        self.rise_between(0, PARTS - 1) * self.stretch
    }

    /// Whether the floor of the usage (its lower quartile) rises as it would with a leak. It must rise by at least `least` in total, and
    /// never clearly fall. It must also rise in most parts of this period between restarts, including the last.
    pub(super) fn keeps_rising(&self, least: f64) -> bool {
        let usual = self.rise() / PARTS as f64;
        let steps = || (1..PARTS).map(|to| self.rise_between(to - 1, to));
        self.rise() >= least.max(5.0 * self.jitter)
            && steps().all(|step| step > -0.3 * usual)
            && steps().filter(|step| *step >= 0.3 * usual).count() >= 3
            && self.rise_between(PARTS - 2, PARTS - 1) >= 0.15 * usual
    }

    /// Whether the floor of the usage (its lower quartile) rose noticeably in the second half of this period between restarts. A tenth of
    /// the whole rise is enough, because a leak may pause at night. The late rise must also reach a quarter of `least`.
    pub(super) fn has_risen_lately(&self, least: f64) -> bool {
        self.rise_between(PARTS / 2 - 1, PARTS - 1) >= (0.1 * self.rise()).max(least / 4.0)
    }

    /// Returns two values that distinguish a leak from a filling cache. The first is how much the usage actually rose near the end of this
    /// period between restarts. The second is how much a cache would have risen there: the rise near the start, reduced by an exponential
    /// decay.
    pub(super) fn late_rises(&self) -> [f64; 2] {
        let decay = (-(self.span.length_ms() as f64) / 2.0 / LEVELLING_MS).exp();
        [self.rise_between(PARTS - 3, PARTS - 1), self.rise_between(0, 2) * decay]
    }
}
