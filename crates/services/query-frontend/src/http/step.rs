//! Chooses the step of a chart for a request that names none.

use flamelake_model::TimestampMs;

/// The shortest step, in seconds.
const STEP_MIN: i64 = 15;
/// The table for rounding the length of a timeline bar, in seconds. For example, `(25.0, 20)` means that lengths above the previous bound
/// and up to 25 become 20. Lengths above the last bound become [`STEP_MAX`].
const STEPS: [(f64, i64); 19] = [
    (12.5, 10),
    (17.5, 15),
    (25.0, 20),
    (45.0, 30),
    (90.0, 60),
    (210.0, 120),
    (450.0, 300),
    (750.0, 600),
    (1_050.0, 900),
    (1_500.0, 1_200),
    (2_700.0, 1_800),
    (5_400.0, 3_600),
    (9_000.0, 7_200),
    (16_200.0, 10_800),
    (32_400.0, 21_600),
    (86_400.0, 43_200),
    (604_800.0, 86_400),
    (1_814_400.0, 604_800),
    (3_628_800.0, 2_592_000),
];
/// The longest step: one year, in seconds.
const STEP_MAX: i64 = 31_536_000;

/// Chooses a round step, in seconds, that divides the range into roughly `bars` bars.
pub fn step_seconds(from: TimestampMs, until: TimestampMs, bars: i64) -> i64 {
    let per_bar = until.0.saturating_sub(from.0) as f64 / 1_000.0 / bars as f64;
    let step = STEPS.iter().find(|(most, _)| per_bar <= *most).map_or(STEP_MAX, |(_, step)| *step);
    step.max(STEP_MIN)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn steps_suit_the_range() {
        let hour = 3_600;
        for (range, step) in [
            (0, 15),
            (hour, 15),
            (6 * hour, 15),
            (12 * hour, 30),
            (24 * hour, 60),
            (7 * 24 * hour, 300),
            (30 * 24 * hour, 1_800),
            (365 * 24 * hour, 21_600),
            (i64::MAX / 1_000, STEP_MAX),
        ] {
            assert_eq!(step_seconds(TimestampMs(0), TimestampMs(range * 1_000), 1500), step, "{range}");
        }
    }
}
