//! Cuts the time range of a comparison's baseline or candidate into slices.

use flamelake_comparison::compare::TIME_SLICES_MAX;
use flamelake_model::{DAY_MS, HOUR_MS, MINUTE_MS};

/// Cuts `spans`, the periods that have profiles, into time slices of equal length. Returns the inclusive range of each slice.
///
/// The length is the shortest round duration, such as one hour, that gives at most [`TIME_SLICES_MAX`] slices. Round lengths let queries
/// use the precomputed sums in blocks. Slices without profiles are left out and do not count towards the limit. So two one-minute benchmark
/// runs get slices of a few seconds, even if they are days apart.
pub(super) fn cut_slices(mut spans: Vec<(i64, i64)>) -> Vec<(i64, i64)> {
    spans.sort_unstable();
    let cut = |step_ms: i64| {
        let mut steps: Vec<i64> = Vec::new();
        for (from_ms, to_ms) in &spans {
            let first = from_ms.div_euclid(step_ms).max(steps.last().map_or(i64::MIN, |last| last + 1));
            steps.extend((first..=to_ms.div_euclid(step_ms)).take(TIME_SLICES_MAX + 1));
            if steps.len() > TIME_SLICES_MAX {
                return None;
            }
        }
        Some(steps.into_iter().map(|step| (step * step_ms, (step + 1) * step_ms - 1)).collect())
    };
    let short = [1000, MINUTE_MS].into_iter().flat_map(|unit| [1, 2, 5, 10, 15, 30].map(|count| count * unit));
    // The slice lengths skip 12 hours and go from 6 hours to one day. Slices of whole days are cheaper, because blocks have precomputed
    // sums per day.
    let long = [1, 2, 3, 6].map(|hours| hours * HOUR_MS).into_iter().chain((0..24).map(|shift| DAY_MS << shift));
    [1, 3, 10, 30, 100, 300].into_iter().chain(short).chain(long).find_map(cut).unwrap_or_default()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_step_follows_the_time_that_has_profiles() {
        let step = |spans| cut_slices(spans).first().map(|(from_ms, to_ms)| to_ms - from_ms + 1);
        assert_eq!(step(vec![(0, 0), (7, 7), (HOUR_MS, HOUR_MS)]), Some(1), "each profile can have a slice of its own");
        assert_eq!(step(vec![(0, HOUR_MS - 1); 500]), Some(2 * MINUTE_MS), "the number of pods does not matter");
        assert_eq!(step(vec![(10 * DAY_MS, 10 * DAY_MS + 59_999), (0, 59_999)]), Some(5_000));
        assert_eq!(step(vec![(0, 30 * DAY_MS - 1)]), Some(DAY_MS));
        assert_eq!(step(Vec::new()), None);
    }
}
