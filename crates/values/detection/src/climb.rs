//! Decides whether memory or a number of goroutines keeps rising. The background check asks this about the hours between two restarts, and
//! the overview of a service about the last minutes.
//!
//! The values are cut into equal parts. The *floor* of a part is its lower quartile, which ignores peaks and the garbage between two
//! collections.

use flamelake_comparison::judge::noise::quantile;

/// The number of parts into which the values are cut. A climb needs at least as many values.
pub(crate) const PARTS: usize = 6;
/// The whole rise must be at least this multiple of the usual change between consecutive values.
const JITTERS_MIN: f64 = 5.0;
/// A part has clearly risen or fallen if its floor has moved by this fraction of the mean rise per part.
const CLEAR_STEP: f64 = 0.3;
/// At least this many parts must have clearly risen. A single jump is not a climb.
const RISING_PARTS_MIN: usize = 3;

/// The floors of a series of snapshots.
#[derive(Clone, Debug, Default)]
pub(crate) struct Climb {
    /// The floor of each part. Empty if there are too few values.
    floors: Vec<f64>,
    /// The factor that extrapolates the rise from the first to the last floor to the whole time. Each floor stands for one point of its
    /// part, so the time of one part is missing.
    stretch: f64,
    jitter: f64,
}

/// Returns the median absolute change between consecutive values.
pub(crate) fn measure_jitter(values: &[f64]) -> f64 {
    quantile(values.windows(2).map(|pair| (pair[1] - pair[0]).abs()), 0.5)
}

/// Whether some climbs, each with its duration, slow down like a filling cache. A leak keeps its pace. The pace of a cache falls at
/// least as fast as an exponential decay with the time constant `filling_ms`.
pub(crate) fn levels_off<'a>(climbs: impl IntoIterator<Item = (&'a Climb, i64)>, filling_ms: i64) -> bool {
    let beyond_cache = |(climb, length_ms): (&Climb, i64)| {
        // The late parts are half of the time after the early ones.
        climb.late_rise() - climb.early_rise() * (-(length_ms as f64) / 2.0 / filling_ms as f64).exp()
    };
    climbs.into_iter().map(beyond_cache).sum::<f64>() < 0.0
}

impl Climb {
    /// Measures the floors of `values`. The first value is left out, because a process may still have been starting.
    pub(crate) fn measure(values: &[f64], jitter: f64) -> Self {
        let Some(warm) = values.get(1..).filter(|warm| warm.len() >= PARTS) else { return Self::default() };
        let floor = |part: usize| {
            let of_part = &warm[warm.len() * part / PARTS..warm.len() * (part + 1) / PARTS];
            quantile(of_part.iter().copied(), 0.25)
        };
        let stretch = values.len() as f64 / (warm.len() * (PARTS - 1) / PARTS) as f64;
        Self { floors: (0..PARTS).map(floor).collect(), stretch, jitter }
    }

    /// Returns the floor of the first part, or `None` if there were too few values.
    pub(crate) fn first_floor(&self) -> Option<f64> {
        self.floors.first().copied()
    }

    /// Returns by how much the floor rose from the part with the index `from` to that with the index `to`.
    fn rise_between(&self, from: usize, to: usize) -> f64 {
        self.floors.get(to).map_or(0.0, |floor| floor - self.floors[from])
    }

    /// Returns by how much the floor rose in the whole time.
    pub(crate) fn rise(&self) -> f64 {
        self.rise_between(0, PARTS - 1) * self.stretch
    }

    /// Returns by how much the last floor is above the first, without any extrapolation.
    pub(crate) fn measured_rise(&self) -> f64 {
        self.rise_between(0, PARTS - 1)
    }

    /// Returns the rise over the first three parts.
    fn early_rise(&self) -> f64 {
        self.rise_between(0, 2)
    }

    /// Returns the rise over the last three parts. For a cache that fills, it is clearly below the early rise.
    fn late_rise(&self) -> f64 {
        self.rise_between(PARTS - 3, PARTS - 1)
    }

    /// Whether the floor rises as it would with a leak. It must rise by at least `least` in total, and never clearly fall. It must also
    /// rise in most parts, including the last.
    pub(crate) fn keeps_rising(&self, least: f64) -> bool {
        let usual = self.rise() / PARTS as f64;
        let steps = || (1..PARTS).map(|to| self.rise_between(to - 1, to));
        self.rise() >= least.max(JITTERS_MIN * self.jitter)
            && steps().all(|step| step > -CLEAR_STEP * usual)
            && steps().filter(|step| *step >= CLEAR_STEP * usual).count() >= RISING_PARTS_MIN
            && self.rise_between(PARTS - 2, PARTS - 1) >= CLEAR_STEP / 2.0 * usual
    }

    /// Whether the floor rose noticeably in the second half of the time. A tenth of the whole rise is enough, because a leak may pause at
    /// night. The late rise must also reach a quarter of `least`.
    pub(crate) fn has_risen_lately(&self, least: f64) -> bool {
        self.rise_between(PARTS / 2 - 1, PARTS - 1) >= (0.1 * self.rise()).max(least / 4.0)
    }
}
