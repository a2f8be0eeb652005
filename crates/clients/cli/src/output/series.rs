//! Draws time series as sparklines.

use std::collections::BTreeMap;
use std::fmt::Write as _;

use flamelake_readings::amount::format_aggregated_value;
use flamelake_readings::reading::AggregatedProfileValue;
use flamelake_readings::reading_text::value_in_sample_unit;
use flamelake_readings::report::AggregatedProfileReport;
use serde_json::json;

use super::canvas::{value_columns, value_text};
use super::rows::Rows;
use super::terminal::Screen;

const SPARKS: [char; 8] = ['▁', '▂', '▃', '▄', '▅', '▆', '▇', '█'];
const SPARKS_ASCII: [char; 8] = ['_', '.', ':', '-', '=', '+', '*', '#'];

/// The time series for one line of the output. It covers one `--group-by` group, or all selected profiles if the query has no grouping.
struct Line<'a> {
    labels: BTreeMap<String, String>,
    reading: &'a AggregatedProfileValue,
    values: &'a [Option<f64>],
    sums: &'a [Option<i64>],
}

fn lines(report: &AggregatedProfileReport) -> Vec<Line<'_>> {
    if report.groups.is_empty() && report.total.profiles > 0 {
        let AggregatedProfileReport { total: reading, series: values, sums, .. } = report;
        return vec![Line { labels: BTreeMap::new(), reading, values, sums }];
    }
    let groups = report.groups.iter();
    groups
        .map(|one| Line { labels: one.labels.clone(), reading: &one.reading, values: &one.series, sums: &one.sums })
        .collect()
}

/// Draws one line per series, with a sparkline of at most `columns` bars, its value in the whole range, and its labels. `head` is the
/// heading.
pub(crate) fn series(report: &AggregatedProfileReport, columns: usize, head: &str, screen: &Screen) -> String {
    let lines = lines(report);
    if lines.is_empty() {
        return "no samples\n".to_owned();
    }
    let peak = lines.iter().flat_map(|line| line.values).flatten().copied().fold(0.0, f64::max);
    let mut out =
        format!("{head}, peak {}\n", value_text(&format_aggregated_value(peak, &report.total.value_unit), screen));
    let width = value_columns(lines.iter().map(|line| &line.reading.text));
    for line in &lines {
        let spark = spark(line.values, columns, peak, screen);
        let labels: Vec<String> = line.labels.iter().map(|(name, value)| format!("{name}={value:?}")).collect();
        let labels = format!("{{{}}}", labels.join(", "));
        let labels = screen.fit_name(&labels, spark.chars().count() + width + 3);
        let _ = writeln!(out, "{spark} {:>width$}  {labels}", value_text(&line.reading.text, screen));
    }
    if report.groups_found > lines.len() {
        out += &screen.more_rows(report.groups_found - lines.len());
    }
    out
}

/// Returns the time series as rows for JSON and CSV, with one row per time step that has profiles. The first and last time steps are
/// clipped to the query range.
pub(crate) fn series_rows(report: &AggregatedProfileReport) -> Rows {
    let mut rows = Rows::new(&["timestamp_ms", "value", "labels", "from_ms", "reading", "reading_unit", "measure"]);
    for Line { labels, reading, values, sums } in lines(report) {
        for (at, start) in report.timestamps.iter().enumerate() {
            let value = values.get(at).copied().flatten();
            let sum = sums.get(at).copied().flatten();
            if value.is_none() && sum.is_none() {
                continue;
            }
            rows.push(vec![
                json!(start.saturating_add(report.step_ms).min(report.until_ms)),
                json!(value_in_sample_unit(reading.measure, sum.unwrap_or(0), value.unwrap_or(0.0)) as f64),
                json!(labels),
                json!(report.from_ms.max(*start)),
                json!(value),
                json!(reading.value_unit),
                json!(reading.measure),
            ]);
        }
    }
    rows
}

/// Draws a sparkline. If there are more steps than columns, several steps share a bar, which shows their maximum.
fn spark(values: &[Option<f64>], columns: usize, peak: f64, screen: &Screen) -> String {
    let sparks = if screen.has_unicode { SPARKS } else { SPARKS_ASCII };
    let bar = |steps: &[Option<f64>]| {
        steps.iter().flatten().copied().reduce(f64::max).map_or(' ', |value| sparks[level(value, peak)])
    };
    values.chunks(values.len().div_ceil(columns.max(1)).max(1)).map(bar).collect()
}

fn level(value: f64, peak: f64) -> usize {
    let level = if peak > 0.0 { (value / peak * (SPARKS.len() - 1) as f64).round() } else { 0.0 };
    (level.max(0.0) as usize).min(SPARKS.len() - 1)
}
