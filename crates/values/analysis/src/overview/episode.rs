//! Finds the *episodes* of a time series: the periods in which it leaves the level of the calm hour before them.
//!
//! The level follows slow changes, such as the course of a day. It stands still during an episode, so trouble never becomes the level.

use flamelake_model::{HOUR_MS, MINUTE_MS};

use super::level::{CalmBand, Levels, VALUES_MIN};
use crate::watch::{TimeSpan, WARM_UP_MS};

/// An episode lasts if it has at least `LASTING_MS` and `LASTING_STEPS`. A rise can only follow as much calm time.
pub(super) const LASTING_MS: i64 = 3 * MINUTE_MS;
const LASTING_STEPS: i64 = 3;
/// A shorter episode is a spike if it exceeds the level by this multiple of the margin for noise.
const SPIKE_FACTOR: f64 = 4.0;
/// A value has fallen if the level is at least this multiple of it. A smaller drop is less work, which is harmless.
pub(super) const FALL_FACTOR: f64 = 10.0;
/// A fall counts only from a level of this many times the smallest reportable change. A nearly idle service often has no samples.
pub(super) const BUSY_FACTOR: f64 = 5.0;
/// An episode goes on after a pause of up to a quarter of its length, within these bounds.
const PAUSE_MIN_MS: i64 = MINUTE_MS;
const PAUSE_MAX_MS: i64 = 5 * MINUTE_MS;
/// The level is recomputed after this many calm steps, because that needs a sort.
const STEPS_PER_LEVEL: usize = 4;

/// A period in which a time series is clearly above or far below its calm level.
#[derive(Clone, Copy, Debug, PartialEq)]
pub(super) struct Episode {
    pub(super) span: TimeSpan,
    pub(super) is_fall: bool,
    /// The mean value in the period, or `None` if it has no profiles.
    pub(super) value: Option<f64>,
    pub(super) calm: CalmBand,
    pub(super) is_lasting: bool,
    /// Whether a step exceeds the level by so much that even a short episode is worth a look.
    pub(super) is_steep: bool,
}

impl Episode {
    /// Returns by how much the episode exceeds the calm level. It is negative for a fall.
    pub(super) fn excess(&self) -> f64 {
        self.value.unwrap_or_default() - self.calm.level
    }
}

/// The episodes of a time series, oldest first.
#[derive(Debug, Default)]
pub(super) struct Episodes {
    pub(super) all: Vec<Episode>,
    /// The calm level at the end of the series. `None` if the series is too short to have one.
    pub(super) last_level: Option<f64>,
}

impl Episodes {
    /// `least` is the smallest change that is worth reporting.
    pub(super) fn find(levels: &Levels, least: f64) -> Self {
        let count_steps = |ms: i64| ((ms / levels.step_ms.max(1)) as usize).max(VALUES_MIN);
        let mut calm_values = Vec::new();
        let mut band = None::<CalmBand>;
        let mut all = Vec::new();
        for (step, value) in levels.list_steps() {
            // A short run, such as a benchmark, is meant to end.
            let may_fall = calm_values.len() >= count_steps(WARM_UP_MS);
            match (band.and_then(|band| classify(step, value, band, may_fall, least)), value) {
                (Some(episode), _) => add_step(&mut all, episode),
                (None, Some(value)) => {
                    calm_values.push(value);
                    if calm_values
                        .len()
                        .checked_sub(count_steps(LASTING_MS))
                        .is_some_and(|more| more % STEPS_PER_LEVEL == 0)
                    {
                        let last_hour = &calm_values[calm_values.len().saturating_sub(count_steps(HOUR_MS))..];
                        band = Some(CalmBand::from_values(last_hour, least));
                    }
                }
                (None, None) => {}
            }
        }
        for episode in &mut all {
            episode.value = levels.mean(episode.span);
            episode.is_lasting = episode.span.length_ms() >= LASTING_MS.max(LASTING_STEPS * levels.step_ms);
        }
        Self { all, last_level: band.map(|band| band.level) }
    }
}

/// Returns an episode of one step, if the step is not calm.
fn classify(span: TimeSpan, value: Option<f64>, calm: CalmBand, may_fall: bool, least: f64) -> Option<Episode> {
    let is_busy = calm.level >= BUSY_FACTOR * least;
    let is_fall = may_fall && value.is_none_or(|value| is_busy && value * FALL_FACTOR <= calm.level);
    let excess = value.unwrap_or_default() - calm.level;
    let is_steep = excess > SPIKE_FACTOR * calm.margin;
    (is_fall || excess > calm.margin).then_some(Episode { span, is_fall, value, calm, is_lasting: false, is_steep })
}

fn add_step(episodes: &mut Vec<Episode>, step: Episode) {
    let goes_on = |last: &&mut Episode| {
        let pause_max_ms = if step.is_fall { 0 } else { (last.span.length_ms() / 4).clamp(PAUSE_MIN_MS, PAUSE_MAX_MS) };
        last.is_fall == step.is_fall && step.span.from_ms - last.span.until_ms <= pause_max_ms
    };
    match episodes.last_mut().filter(goes_on) {
        Some(last) => {
            last.span.until_ms = step.span.until_ms;
            last.is_steep |= step.is_steep;
        }
        None => episodes.push(step),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Returns the first minute, the end, and whether it lasts, for each episode that lasts or is steep.
    fn find(change: impl Fn(i64) -> f64) -> Vec<(i64, i64, bool)> {
        let values = (0..60).map(|at| Some((1.0 + 0.02 * (at * 7 % 5) as f64) * change(at))).collect();
        let episodes = Episodes::find(&Levels { from_ms: 0, step_ms: MINUTE_MS, values }, 0.01).all;
        let notable = episodes.iter().filter(|it| it.is_lasting || it.is_steep);
        notable.map(|it| (it.span.from_ms / MINUTE_MS, it.span.until_ms / MINUTE_MS, it.is_lasting)).collect()
    }

    #[test]
    fn spikes_and_new_levels_are_marked_and_noise_is_not() {
        assert_eq!(find(|_| 1.0), []);
        assert_eq!(find(|at| if at == 30 { 1.6 } else { 1.0 }), []);
        assert_eq!(find(|at| if at == 59 { 0.05 } else { 1.0 }), []);
        assert_eq!(find(|at| if at == 5 { 4.0 } else { 1.0 }), [(5, 6, false)]);
        assert_eq!(find(|at| if at >= 40 { 1.6 } else { 1.0 }), [(40, 60, true)]);
        assert_eq!(find(|at| if at >= 40 { 0.02 } else { 1.0 }), [(40, 60, true)]);
    }

    #[test]
    fn trouble_never_becomes_the_level_and_less_work_does() {
        assert_eq!(find(|at| if at >= 5 { 3.0 } else { 1.0 }), [(5, 60, true)]);
        assert_eq!(find(|at| if at >= 20 { 0.3 } else { 1.0 }), []);
        assert_eq!(find(|at| 1.0 + at as f64 / 200.0), []);
    }
}
