//! Formats the text that explains a rate, average or sum, so that the command line and the MCP tools use the same wording.

use crate::amount::{format_aggregated_value, format_count_with_noun, format_value};
use crate::reading::{AggregatedProfileValue, AggregationMethod};

/// If at most this many processes ran at once on average, a value such as memory in use is presented as that of one process. The limit is
/// above 1 because processes overlap briefly during a restart.
const ONE_PROCESS_MAX: f64 = 1.05;

/// Returns a suffix that explains a formatted value: ` (30.0 min in 360 profiles)` after a rate, and
/// ` per process (3.00 GiB in 6 processes together)` after the average of several processes. `sample_unit` is the unit of the
/// sum.
pub fn format_aggregation_details(aggregate: &AggregatedProfileValue, sample_unit: &str) -> String {
    match aggregate.measure {
        AggregationMethod::Rate => {
            format!(
                " ({} in {})",
                format_value(aggregate.sum as f64, sample_unit),
                format_count_with_noun(aggregate.profiles, "profile")
            )
        }
        AggregationMethod::Average if is_average_of_several_processes(aggregate) => {
            let together = format_aggregated_value(aggregate.together, &aggregate.value_unit);
            format!(" per process ({together} in {} processes together)", (aggregate.processes * 10.0).round() / 10.0)
        }
        AggregationMethod::Average | AggregationMethod::Sum => String::new(),
    }
}

/// Whether a value is the average of several processes, which users may mistake for their sum.
pub fn is_average_of_several_processes(value: &AggregatedProfileValue) -> bool {
    value.measure == AggregationMethod::Average && value.processes > ONE_PROCESS_MAX
}

/// Returns the words that say whose cost a value is: ` per process` or ` for all pods`. They are empty for a single process.
pub fn describe_scope(value: &AggregatedProfileValue) -> &'static str {
    match value.measure {
        _ if value.processes <= ONE_PROCESS_MAX => "",
        AggregationMethod::Average => " per process",
        AggregationMethod::Rate | AggregationMethod::Sum => " for all pods",
    }
}

/// Says what the `total` of a range is, such as `mean 16.3 cores for all pods`. The mean of a state such as memory in use would be taken
/// for its present size, so the last value of its `series` comes first.
pub fn summarise_range(total: &AggregatedProfileValue, series: &[Option<f64>]) -> String {
    let (text, scope) = (&total.text, describe_scope(total));
    match (total.measure, series.iter().flatten().next_back()) {
        (AggregationMethod::Sum, _) => format!("sum {text}{scope}"),
        (AggregationMethod::Average, Some(last)) => {
            format!("latest {}, mean {text}{scope}", format_aggregated_value(*last, &total.value_unit))
        }
        _ => format!("mean {text}{scope}"),
    }
}

/// Returns the whole number that represents a result in the profile type's own unit, such as bytes or nanoseconds. For an average, such as
/// memory in use, it is `aggregated_value` rounded. For a rate or a sum, it is `sample_sum`, the sum of the stored sample values.
pub fn value_in_sample_unit(measure: AggregationMethod, sample_sum: i64, aggregated_value: f64) -> i64 {
    if measure == AggregationMethod::Average { aggregated_value.round() as i64 } else { sample_sum }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_summary_of_a_state_begins_with_its_latest_value() {
        let summarise = |measure, processes, value, unit: &str| {
            let text = format_aggregated_value(value, unit);
            let total =
                AggregatedProfileValue { measure, processes, text, value_unit: unit.to_owned(), ..Default::default() };
            summarise_range(&total, &[Some(100.0), Some(900.0), None])
        };
        assert_eq!(summarise(AggregationMethod::Average, 3.0, 500.0, "bytes"), "latest 900 B, mean 500 B per process");
        assert_eq!(summarise(AggregationMethod::Rate, 3.0, 500.0, "cores"), "mean 500 cores for all pods");
        assert_eq!(summarise(AggregationMethod::Sum, 1.0, 1000.0, "bytes"), "sum 1000 B");
    }

    #[test]
    fn rates_name_their_sum_and_averages_their_processes() {
        let cpu = AggregatedProfileValue {
            measure: AggregationMethod::Rate,
            sum: 1_800_000_000_000,
            profiles: 360,
            ..AggregatedProfileValue::default()
        };
        assert_eq!(format_aggregation_details(&cpu, "nanoseconds"), " (30.0 min in 360 profiles)");
        let heap = |processes: f64| AggregatedProfileValue {
            measure: AggregationMethod::Average,
            value_unit: "bytes".to_owned(),
            together: 1024.0 * processes,
            processes,
            ..AggregatedProfileValue::default()
        };
        assert_eq!(format_aggregation_details(&heap(1.01), "bytes"), "");
        assert_eq!(format_aggregation_details(&heap(2.0), "bytes"), " per process (2.00 KiB in 2 processes together)");
        assert_eq!(
            format_aggregation_details(&heap(2.5), "bytes"),
            " per process (2.50 KiB in 2.5 processes together)"
        );
        assert_eq!(
            [AggregationMethod::Rate, AggregationMethod::Average, AggregationMethod::Sum]
                .map(|of| value_in_sample_unit(of, 40, 9.9)),
            [40, 10, 40]
        );
    }
}
