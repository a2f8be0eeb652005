//! Recognises a cost that falls back towards its baseline by itself, as while a cache fills or a runtime compiles. Both checks use it.

/// A cost fades if it loses half of its excess within this many minutes. A slower one would stay high for most of an hour.
const HALF_LIFE_MAX: f64 = 10.0;
/// A cost reaches its peak within this many minutes. It begins in the middle of the first one, and requests then pile up.
const BUILD_UP: usize = 3;
/// Over this many minutes, a fall is no longer a dip of the traffic.
const LATE_FALL_MIN: usize = 10;
/// A single step from the peak shows a fall only if it leaves less than this share.
const LEFT_AFTER_STEP_MAX: f64 = 2.0 / 3.0;

/// Like [`is_fading`], for the minutes since a cost began. A warm-up falls from the start. A cost that first stayed level also dips with
/// the traffic, so its fall counts only over a longer time.
pub(crate) fn is_fading_since_onset(excesses: &[f64], step_minutes: f64) -> bool {
    let fell_at_once = is_past_peak(&excesses[..excesses.len().min(BUILD_UP)], step_minutes);
    (fell_at_once || excesses.len() >= LATE_FALL_MIN) && is_past_peak(excesses, step_minutes)
}

fn is_past_peak(excesses: &[f64], step_minutes: f64) -> bool {
    let first = excesses.iter().take(BUILD_UP).enumerate();
    let peak = first.max_by(|left, right| left.1.total_cmp(right.1)).map_or(0, |(minute, _)| minute);
    match excesses[peak..] {
        [peak, next] => next < LEFT_AFTER_STEP_MAX * peak,
        ref since_peak => is_fading(since_peak, step_minutes),
    }
}

/// Whether the `excesses` over a baseline, which are `step_minutes` apart, have fallen and still do. Their thirds are compared, so that a
/// long series is not judged by the noise of single values.
pub(crate) fn is_fading(excesses: &[f64], step_minutes: f64) -> bool {
    let length = excesses.len() / 3;
    let thirds = excesses.rchunks_exact(length.max(1)).take(3).map(|third| third.iter().sum());
    let [last, middle, first] = thirds.into_iter().collect::<Vec<f64>>()[..] else { return false };
    let left_after_third = 0.5_f64.powf(length as f64 * step_minutes / HALF_LIFE_MAX);
    // Each step needs half of the pace, so that neither a burst at the start nor a dip at the end is enough.
    let has_fallen = |from: f64, to: f64| to <= left_after_third.sqrt() * from;
    first > 0.0 && last <= left_after_third.powi(2) * first && has_fallen(first, middle) && has_fallen(middle, last)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_cost_fades_only_while_it_keeps_falling() {
        for (excesses, fades) in [
            (&[100, 87, 76][..], true),
            (&[30, 100, 60, 50], true),
            (&[100, 70, 60, 40, 45, 20], true),
            (&[90, 100, 100, 60, 30], false),
            (&[90, 100, 100, 80, 70, 60, 50, 40, 30, 20], true),
            (&[10, 100, 50], true),
            (&[10, 100, 80], false),
            (&[100, 98, 96], false),
            (&[100, 99, 99, 50], false),
            (&[400, 200, 100, 100, 100, 100], false),
        ] {
            assert_eq!(
                is_fading_since_onset(&excesses.iter().copied().map(f64::from).collect::<Vec<_>>(), 1.0),
                fades,
                "{excesses:?}"
            );
        }
    }
}
