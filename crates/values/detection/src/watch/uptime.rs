//! Splits the memory usage of a process into *uptimes*, the periods between restarts, and measures how it climbs in each.

use flamelake_model::{HOUR_MS, TimeRange};

use crate::climb::{Climb, measure_jitter};
use crate::reset::{Fall, FallContext};

/// The shortest uptime that is examined. In a shorter one, a filling cache cannot be distinguished from a leak.
pub(super) const UPTIME_MIN_MS: i64 = 3 * HOUR_MS / 2;
/// A drop is noise up to this share of the usage before it.
const LOST_OF_LEVEL: f64 = 0.1;
/// It is also noise up to this multiple of the median change between consecutive points.
const LOST_OF_JITTER: f64 = 6.0;

/// The time span of one ten-minute interval, and the memory or goroutine usage of a process within it.
pub(super) type CellLevel = (TimeRange, f64);

/// The time between two restarts of a process, with measurements of how its memory or goroutine usage grew.
#[derive(Clone, Debug)]
pub(super) struct Uptime {
    /// The index of the process in the list of examined processes.
    pub(super) process: usize,
    pub(super) span: TimeRange,
    /// Whether the uptime begins with a restart, and whether it ends with one. False means that the profiles begin or
    /// end there.
    pub(super) restarts: [bool; 2],
    /// How the usage climbed. It has no floors if the uptime is too short.
    pub(super) climb: Climb,
}

/// Splits the usage of one process into uptimes, at the drops that indicate a restart.
pub(super) fn cut_uptimes(process: usize, levels: &[CellLevel]) -> Vec<Uptime> {
    let jitter = measure_jitter(&list_values(levels));
    let mut uptimes = Vec::new();
    let mut start = 0;
    let mut lowest = f64::INFINITY;
    for at in 0..levels.len() {
        let value = |at: usize| levels[at.min(levels.len() - 1)].1;
        // Find the usage before a possible restart at index `at`. Skip the point at `at - 1`, which can mix profiles from before and after
        // the restart. Use the lower of the points at `at - 2` and `at - 3`, so that the end of a single spike does not look like a
        // restart.
        let high = value(at.saturating_sub(2).max(start)).min(value(at.saturating_sub(3).max(start)));
        let fall = Fall { from: high, to: value(at), context: FallContext::Gain(high - lowest) };
        let noise = (LOST_OF_LEVEL * high).max(LOST_OF_JITTER * jitter);
        // The next point must be low too, so that a single dip does not count.
        if at > start + 1 && fall.is_reset(noise) && value(at + 1) < f64::midpoint(fall.from, fall.to) {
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

fn list_values(levels: &[CellLevel]) -> Vec<f64> {
    levels.iter().map(|(_, value)| *value).collect()
}

impl Uptime {
    fn new(process: usize, levels: &[CellLevel], restarts: [bool; 2], jitter: f64) -> Self {
        let span = TimeRange::half_open(levels[0].0.from_ms, levels[levels.len() - 1].0.until_ms);
        let is_long = span.length_ms() >= UPTIME_MIN_MS;
        let climb = if is_long { Climb::measure(&list_values(levels), jitter) } else { Climb::default() };
        Self { process, span, restarts, climb }
    }

    pub(super) fn is_long(&self) -> bool {
        self.climb.first_floor().is_some()
    }

    /// Returns by how much the usage rose over this whole period between restarts.
    pub(super) fn rise(&self) -> f64 {
        self.climb.rise()
    }
}
