//! Formats the text that explains a rate, average or sum, so that the command line and the MCP tools use the same wording.

use crate::amount::{format_count_with_noun, format_rate_or_amount, format_value};
use crate::reading::{Measure, Reading};

/// If at most this many processes ran at once on average, a value such as memory in use is presented as that of one process. The limit is
/// above 1 because processes overlap briefly during a restart.
const ONE_PROCESS_MAX: f64 = 1.05;

/// Returns a suffix that explains a formatted value: ` (30.0 min in 360 profiles)` after a rate, and
/// ` per process (3.00GiB in 6 processes together)` after the average of several processes. `sample_unit` is the unit of the
/// sum.
pub fn format_explanation_suffix(reading: &Reading, sample_unit: &str) -> String {
    match reading.measure {
        Measure::Rate => {
            format!(
                " ({} in {})",
                format_value(reading.sum as f64, sample_unit),
                format_count_with_noun(reading.profiles, "profile")
            )
        }
        Measure::Average if is_average_of_several(reading) => {
            let together = format_rate_or_amount(reading.together, &reading.value_unit);
            format!(" per process ({together} in {} processes together)", (reading.processes * 10.0).round() / 10.0)
        }
        Measure::Average | Measure::Sum => String::new(),
    }
}

/// Whether a value is the average of several processes, which users may mistake for their sum.
pub fn is_average_of_several(reading: &Reading) -> bool {
    reading.measure == Measure::Average && reading.processes > ONE_PROCESS_MAX
}

/// Returns an aggregated value as a whole number in the unit of the profile type, such as bytes or nanoseconds. If `measure` is an average,
/// as for memory in use, the result is `aggregated_value` rounded. If it is a rate or a sum, the result is `sample_sum`, the sum of the
/// stored sample values.
pub fn value_in_profile_unit(measure: Measure, sample_sum: i64, aggregated_value: f64) -> i64 {
    if measure == Measure::Average { aggregated_value.round() as i64 } else { sample_sum }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn rates_name_their_sum_and_averages_their_processes() {
        let cpu = Reading { measure: Measure::Rate, sum: 1_800_000_000_000, profiles: 360, ..Reading::default() };
        assert_eq!(format_explanation_suffix(&cpu, "nanoseconds"), " (30.0 min in 360 profiles)");
        let heap = |processes: f64| Reading {
            measure: Measure::Average,
            value_unit: "bytes".to_owned(),
            together: 1024.0 * processes,
            processes,
            ..Reading::default()
        };
        assert_eq!(format_explanation_suffix(&heap(1.01), "bytes"), "");
        assert_eq!(format_explanation_suffix(&heap(2.0), "bytes"), " per process (2.00KiB in 2 processes together)");
        assert_eq!(format_explanation_suffix(&heap(2.5), "bytes"), " per process (2.50KiB in 2.5 processes together)");
        assert_eq!(
            [Measure::Rate, Measure::Average, Measure::Sum].map(|of| value_in_profile_unit(of, 40, 9.9)),
            [40, 10, 40]
        );
    }
}
