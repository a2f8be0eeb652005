//! Chooses the step at which a side of a comparison is read over time.

/// The maximum number of steps with profiles. Together with the number of functions, it keeps a query below the limit on points.
const STEPS_MAX: u64 = 480;
/// Round steps in milliseconds, which the rollups of blocks can answer. Longer steps are doubled.
const ROUND_STEPS: [i64; 16] = [
    1, 10, 100, 1_000, 2_000, 5_000, 10_000, 15_000, 30_000, 60_000, 120_000, 300_000, 600_000, 1_200_000, 1_800_000,
    3_600_000,
];

/// Returns the finest round step at which at most [`STEPS_MAX`] steps have profiles. `spans` are inclusive ranges that hold all of them.
///
/// Only the spans count, so that short benchmarks on different days are still read profile by profile.
pub(super) fn choose_step(mut spans: Vec<(i64, i64)>, profiles: u64) -> i64 {
    spans.sort_unstable();
    let count_steps = |step_ms: i64| {
        let (mut count, mut last) = (0_u64, i64::MIN);
        for (from_ms, to_ms) in &spans {
            let (first, end) = (from_ms.div_euclid(step_ms).max(last.saturating_add(1)), to_ms.div_euclid(step_ms));
            if first <= end {
                (count, last) = (count.saturating_add(end.abs_diff(first) + 1), end);
            }
        }
        count.min(profiles)
    };
    let longer = std::iter::successors(Some(ROUND_STEPS[ROUND_STEPS.len() - 1]), |step_ms| step_ms.checked_mul(2));
    ROUND_STEPS.into_iter().chain(longer).find(|step_ms| count_steps(*step_ms) <= STEPS_MAX).unwrap_or(i64::MAX)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_step_follows_the_time_that_has_profiles() {
        const HOUR: i64 = 3_600_000;
        assert_eq!(choose_step(vec![(0, HOUR - 1)], 360), 1, "each profile can have a step of its own");
        assert_eq!(choose_step(vec![(0, HOUR - 1); 500], 180_000), 10_000, "the number of pods does not matter");
        assert_eq!(choose_step(vec![(240 * HOUR, 240 * HOUR + 59_999), (0, 59_999)], 6_000), 1_000);
        assert_eq!(choose_step(vec![(0, 720 * HOUR - 1)], 1_000_000), 2 * HOUR);
        assert_eq!(choose_step(Vec::new(), 0), 1);
    }
}
