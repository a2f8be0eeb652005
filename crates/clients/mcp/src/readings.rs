//! Formats the server's rates, averages and sums for an answer, so that the text and the structured content agree.

use flamelake_readings::reading::{AggregatedProfileValue, AggregationMethod};
use flamelake_readings::reading_text::{
    format_aggregation_details, is_average_of_several_processes, value_in_sample_unit,
};
use flamelake_readings::report::{AggregatedProfileReport, CostWithShareOfTotal};
use serde_json::{Value, json};

use crate::context::McpToolSettings;
use crate::page::Page;
use crate::quote::escape;
use crate::times::show;

/// Number of significant digits of a value in structured content. More digits would only use up the size budget.
const DIGITS: usize = 4;

/// Formats a rate, average or sum with an explanation: `0.500 cores (30.0 min in 360 profiles)`, `64.0 MiB on average`.
pub(crate) fn explain(whole: &AggregatedProfileValue, unit: &str) -> String {
    let average = if whole.measure == AggregationMethod::Average { " on average" } else { "" };
    escape(&format!("{}{average}{}", whole.text, format_aggregation_details(whole, unit)))
}

/// Formats a part of the total `whole`, such as the cost of one function. If the total is an average, appends "on average per process".
pub(crate) fn explain_part(part: &CostWithShareOfTotal, whole: &AggregatedProfileValue) -> String {
    let average = if whole.measure == AggregationMethod::Average { " on average per process" } else { "" };
    format!("{}{average}", escape(&part.text))
}

/// Converts a cost to a JSON number in the profile type's own unit, such as bytes or nanoseconds. For an average it is `value`, rounded.
/// For a rate or a sum it is `sum`, the sum of the sample values.
pub(crate) fn cost(measure: AggregationMethod, sum: i64, value: f64) -> Value {
    json!(value_in_sample_unit(measure, sum, value) as f64)
}

/// Rounds a rate, an average or a sum for structured content. Digits before the decimal point are always kept.
pub(crate) fn reading(value: f64) -> Value {
    let short = format!("{value:.*e}", DIGITS - 1).parse::<f64>().unwrap_or(value);
    json!(if short.abs() >= 1e3 { value.round() } else { short })
}

/// Adds the fields that are needed to interpret the cost in one JSON row. `group` is the cost of that row, and `whole` is the total cost of
/// all rows. To save space, fields are added only in these cases:
///
/// - If the row's unit or its aggregation (rate, average or sum) differs from the total's, both are added.
/// - If the row's cost is an average over several processes, their number and their combined cost are added.
pub(crate) fn qualify_row(row: &mut Value, group: &AggregatedProfileValue, whole: &AggregatedProfileValue) {
    if (group.measure, &group.value_unit) != (whole.measure, &whole.value_unit) {
        row["measure"] = json!(group.measure);
        row["reading_unit"] = json!(escape(&group.value_unit));
    }
    if is_average_of_several_processes(group) {
        row["processes"] = reading(group.processes);
        row["together"] = reading(group.together);
    }
}

/// Adds the fields that every answer with costs contains. They state the units, whether values are rates, averages or sums, and which
/// profiles were read. The server's notes are added too.
pub(crate) fn write_facts(page: &mut Page, report: &AggregatedProfileReport, site: &McpToolSettings) {
    let whole = &report.total;
    page.fact("unit", json!(escape(&report.unit)));
    page.fact("measure", json!(whole.measure));
    page.fact("reading_unit", json!(escape(&whole.value_unit)));
    let mut selection = json!({
        "types": report.profile_types.iter().map(|id| escape(id)).collect::<Vec<_>>(),
        "from": show(report.from_ms), "until": show(report.until_ms), "reading": reading(whole.value),
        "profiles": whole.profiles, "seconds": reading(whole.seconds), "processes": reading(whole.processes),
    });
    qualify_row(&mut selection, whole, whole);
    page.fact("selection", selection);
    write_notes(page, report, site);
}

/// Adds the server's notes to the answer, except the one about omitted rows. The tools write that note themselves,
/// naming their own arguments.
pub(crate) fn write_notes(page: &mut Page, report: &AggregatedProfileReport, site: &McpToolSettings) {
    let is_relevant = |kind: &str| match kind {
        "rows_left_out" => false,
        "partial_coverage" => site.is_continuous,
        _ => true,
    };
    for note in report.notes.iter().filter(|note| is_relevant(&note.kind)) {
        page.notes(std::slice::from_ref(note));
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn states_are_averages_and_cpu_time_is_cores() {
        let of = |measure, text: &str, sum| AggregatedProfileValue {
            measure,
            text: text.to_owned(),
            sum,
            profiles: 4,
            ..AggregatedProfileValue::default()
        };
        assert_eq!(explain(&of(AggregationMethod::Average, "1.00 MiB", 4 << 20), "bytes"), "1.00 MiB on average");
        let cpu = of(AggregationMethod::Rate, "0.500 cores", 1_800_000_000_000);
        assert_eq!(explain(&cpu, "nanoseconds"), "0.500 cores (30.0 min in 4 profiles)");
        assert_eq!(explain(&of(AggregationMethod::Sum, "1.00 KiB", 1024), "bytes"), "1.00 KiB");
    }

    #[test]
    fn readings_are_short_and_large_ones_whole() {
        assert_eq!(
            [1.0 / 36.0, 6.654_32, 67_108_864.4, 0.0].map(reading),
            [0.02778, 6.654, 67_108_864.0, 0.0].map(|x| json!(x))
        );
    }
}
