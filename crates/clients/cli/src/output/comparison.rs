//! Formats the result of `flamelake diff` as a table or as rows. `flamelake query diff` shares the heading, summary and
//! notes.

use flamelake_client::query::QueryClient;
use flamelake_comparison::compare::{Comparison, FunctionCostChange, format_percent_change};
use flamelake_comparison::gate::BenchmarkCheckReport;
use flamelake_readings::type_name::short_profile_type_name;
use serde_json::json;

use super::canvas::{VALUE_COLUMNS, value_columns};
use super::rows::Rows;
use super::share_changes::colour;
use super::terminal::{Screen, print_to_stderr};
use crate::time::show_range;

/// Number of characters in a table row before the function name, if the table shows no confidence intervals.
const COLUMNS: usize = 50;
const COLUMNS_WITH_INTERVAL: usize = 67;
/// Minimum terminal width for showing confidence intervals. Narrower terminals need the room for function names.
const INTERVAL_COLUMNS_MIN: usize = 100;

/// Returns a two-line heading that names the candidate and the baseline.
pub(crate) fn heading(types: &[String], base: &QueryClient, queries: &QueryClient, screen: &Screen) -> String {
    let mut names: Vec<String> = types.iter().map(|id| short_profile_type_name(id)).collect();
    names.dedup();
    let first = format!("{} of {}, {}", names.join(" + "), queries.selector, show_range(queries.range));
    let second = format!("against {}, {}", base.selector, show_range(base.range));
    format!("{}\n{}\n", screen.fit_name(&first, 0), screen.fit_name(&second, 0))
}

/// Formats the one-paragraph summary of a comparison.
pub(crate) fn summary(found: &Comparison, screen: &Screen) -> String {
    screen.paragraph(&found.summarise(|name| screen.fit_name(name, 0).into_owned()), 0)
}

/// Writes the server's notes to standard error.
pub(crate) fn show_notes(found: &Comparison, screen: &Screen) {
    for note in &found.notes {
        print_to_stderr(&format!("note: {}", screen.escape_sentence(&note.text)));
    }
}

/// Returns the changed functions as rows for CSV.
pub(crate) fn rows(changed: &[FunctionCostChange]) -> Rows {
    let mut rows = Rows::new(&[
        "function",
        "baseline",
        "candidate",
        "change",
        "change_low",
        "change_high",
        "relative",
        "p",
        "p_adjusted",
        "same_work_change",
        "same_work_low",
        "same_work_high",
        "same_work_relative",
        "same_work_amount",
    ]);
    for change in changed {
        let numbers = [change.baseline, change.candidate, change.change, change.change_low, change.change_high];
        let mut row = vec![json!(change.function)];
        row.extend(numbers.map(|number| json!(number)));
        row.extend([json!(change.relative), json!(change.p), json!(change.p_adjusted)]);
        let same_work = &change.same_work;
        row.extend([same_work.change, same_work.low, same_work.high].map(|number| json!(number)));
        row.extend([json!(same_work.relative), json!(same_work.amount)]);
        rows.push(row);
    }
    rows
}

/// Draws the result as a table for the terminal, with at most `rows` changed functions.
pub(crate) fn table(found: &Comparison, rows: usize, screen: &Screen) -> String {
    let changed = &found.changed[..found.changed.len().min(rows)];
    let mut out = format!("{}\n{}\n{}", summary(found, screen), found.format_headline(), draw_changes(changed, screen));
    if found.changed_count > changed.len() {
        out += &screen.more_rows(found.changed_count - changed.len());
    }
    if !found.uncertain.is_empty() {
        out += "\nThese differ too, but may be chance, because they vary as much between pods or over time\n";
        out += &draw_changes(&found.uncertain, screen);
    }
    format!("{out}\n{}\n", screen.escape_sentence(found.format_totals_footer().trim_end()))
}

/// Draws the result of `flamelake gate`: one line per benchmark, the function table of the worst benchmark, and notes
/// about the input files.
pub(crate) fn draw_gate(report: &BenchmarkCheckReport, rows: usize, screen: &Screen) -> String {
    let quote = |name: &str| screen.fit_name(name, 0).into_owned();
    let mut out = String::new();
    if report.has_several_benchmarks() {
        out += &format!("{:>8}  {:<26}  BENCHMARK\n", "CHANGE", "OUTCOME");
        for benchmark in &report.benchmarks {
            let change =
                screen.escape_sentence(&format_percent_change(benchmark.comparison.total_change.unwrap_or_default()));
            let outcome = screen.escape_sentence(&benchmark.describe_outcome(report.bound));
            out += &format!("{change:>8}  {outcome:<26}  {}\n", screen.escape_name(&benchmark.name));
        }
        out += &format!("\n{}", screen.paragraph(&report.describe_overall_outcome(quote), 0));
    }
    out.extend(report.worst_benchmark_comparison().map(|deciding| table(deciding, rows, screen)));
    out + &screen.paragraph(&report.describe_runs_and_uncompared_benchmarks(quote).join(" "), 0)
}

fn draw_changes(changes: &[FunctionCostChange], screen: &Screen) -> String {
    if changes.is_empty() {
        return String::new();
    }
    let has_interval = screen.size.is_none_or(|(columns, _)| columns >= INTERVAL_COLUMNS_MIN);
    let texts = changes.iter().flat_map(|it| [&it.same_work.before, &it.same_work.after]);
    let width = value_columns(texts).max(VALUE_COLUMNS);
    let columns = 2 * (width - VALUE_COLUMNS) + if has_interval { COLUMNS_WITH_INTERVAL } else { COLUMNS };
    let cells = |[relative, before, after, interval]: [&str; 4]| {
        let [relative, before, after] = [relative, before, after].map(|text| screen.escape_sentence(text));
        let interval = if has_interval { format!("  {interval:>15}") } else { String::new() };
        format!("  {relative:>8}  {before:>width$}  {after:>width$}{interval}  ")
    };
    let mut out = format!("\nOF TOTAL{}FUNCTION\n", cells(["RELATIVE", "BEFORE", "AFTER", "INTERVAL"]));
    for FunctionCostChange { function, same_work, .. } in changes {
        let interval =
            format!("{:+.2} {} {:+.2}", same_work.low * 100.0, screen.symbol("…", ".."), same_work.high * 100.0);
        let points = same_work.change * 100.0;
        out += &screen.paint(colour(points), &format!("{points:>+7.2}%"));
        out += &cells([&same_work.format_relative_change(), &same_work.before, &same_work.after, &interval]);
        out += &screen.fit_name(function, columns);
        out.push('\n');
    }
    out
}
