//! Draws rankings of functions and of label values.

use std::fmt::Write as _;

use flamelake_analysis::reading::Measure;
use flamelake_analysis::reading_text::{explain_value, in_stored_unit};
use flamelake_analysis::report::{FunctionRow, GroupRow, Report};
use serde_json::json;

use super::canvas::{colour, value_columns, value_text};
use super::rows::Rows;
use super::terminal::Screen;

/// Columns of a line before the name of the function, not counting the two values.
const TOP_COLUMNS: usize = 17;

/// Returns the functions as rows for JSON and CSV.
pub(crate) fn top_rows(report: &Report) -> Rows {
    let measure = report.total.measure;
    let mut rows = Rows::new(&[
        "function",
        "self",
        "total",
        "self_reading",
        "total_reading",
        "reading_unit",
        "measure",
        "self_share",
        "total_share",
    ]);
    for FunctionRow { function, own, total, .. } in &report.functions {
        rows.push(vec![
            json!(function),
            json!(in_stored_unit(measure, own.sum, own.value)),
            json!(in_stored_unit(measure, total.sum, total.value)),
            json!(own.value),
            json!(total.value),
            json!(report.total.value_unit),
            json!(measure),
            json!(own.share),
            json!(total.share),
        ]);
    }
    rows
}

/// Draws the first `rows` functions as a table. `cumulative` means that they are ranked by their total cost.
pub(crate) fn top(report: &Report, rows: usize, cumulative: bool, screen: &Screen) -> String {
    let shown = &report.functions[..rows.min(report.functions.len())];
    let width = value_columns(shown.iter().flat_map(|row| [&row.own.text, &row.total.text]));
    let whole = format!("{}{}", report.total.text, explain_value(&report.total, &report.unit));
    let mut out = format!("total {}\n", value_text(&whole, screen));
    let _ = writeln!(out, "{:>width$} {:>6} {:>width$} {:>6}  FUNCTION", "SELF", "", "TOTAL", "");
    for FunctionRow { function, own, total, .. } in shown {
        let [own_text, total_text] = [own, total].map(|amount| value_text(&amount.text, screen));
        let [own_share, total_share] = [own, total].map(|amount| amount.share * 100.0);
        let by = if cumulative { total_share } else { own_share };
        let shares = screen.paint(
            if by >= 10.0 { colour(by) } else { "" },
            &format!("{own_text:>width$} {own_share:5.1}% {total_text:>width$} {total_share:5.1}%"),
        );
        let _ = writeln!(out, "{shares}  {}", screen.fit_name(function, TOP_COLUMNS + 2 * width));
    }
    if report.functions_found > shown.len() {
        out += &screen.more_rows(report.functions_found - shown.len());
    }
    out
}

/// The value of the only label of a group. It is empty for the profiles that lack the label.
fn group_name(group: &GroupRow) -> &str {
    group.labels.values().next().map_or("", String::as_str)
}

/// Draws the first `rows` groups as a table.
pub(crate) fn groups(report: &Report, rows: usize, label: &str, screen: &Screen) -> String {
    let shown = &report.groups[..rows.min(report.groups.len())];
    let width = value_columns(shown.iter().map(|group| &group.reading.text));
    let mut out = format!("{:>width$}  {}\n", "VALUE", label.to_uppercase());
    for group in shown {
        // The averages of different processes do not add up to the total, so they get no share.
        let detail = match group.reading.measure {
            Measure::Average => value_text(explain_value(&group.reading, &report.unit).trim_start(), screen),
            Measure::Rate | Measure::Sum => format!("({:.1}%)", group.share * 100.0),
        };
        let name = Some(group_name(group)).filter(|name| !name.is_empty()).unwrap_or("-");
        let detail = if detail.is_empty() { detail } else { format!("  {detail}") };
        let name = screen.fit_name(name, width + 2 + detail.chars().count());
        let _ = writeln!(out, "{:>width$}  {name}{detail}", value_text(&group.reading.text, screen));
    }
    if report.groups_found > shown.len() {
        out += &screen.more_rows(report.groups_found - shown.len());
    }
    out
}

/// Returns the groups as rows for JSON and CSV.
pub(crate) fn group_rows(report: &Report) -> Rows {
    let mut rows = Rows::new(&[
        "name",
        "value",
        "profiles",
        "reading",
        "reading_unit",
        "measure",
        "share",
        "seconds",
        "processes",
        "per_process",
        "together",
    ]);
    for group in &report.groups {
        let reading = &group.reading;
        rows.push(vec![
            json!(group_name(group)),
            json!(in_stored_unit(reading.measure, reading.sum, reading.value) as f64),
            json!(reading.profiles),
            json!(reading.value),
            json!(reading.value_unit),
            json!(reading.measure),
            json!(group.share),
            json!(reading.seconds),
            json!(reading.processes),
            json!(reading.per_process),
            json!(reading.together),
        ]);
    }
    rows
}
