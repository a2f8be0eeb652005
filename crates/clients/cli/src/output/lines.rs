//! Draws the source of a function with the cost of each line.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt::Write as _;

use flamelake_readings::reading_text::value_in_sample_unit;
use flamelake_readings::report::{AggregatedProfileReport, CostWithShareOfTotal, SourceLineCost};
use serde_json::json;

use super::canvas::{value_columns, value_text};
use super::rows::Rows;
use super::terminal::Screen;

/// The number of lines of source around each line with a cost.
const CONTEXT: i64 = 5;

/// A callback that returns the source lines for the rows of one file, or a message that explains why they are
/// unavailable.
type ReadSource<'a> = dyn Fn(&[SourceLineCost]) -> Result<Vec<String>, String> + 'a;

/// The per-line costs of one function, optionally with those of a baseline.
pub(crate) struct Listing<'a> {
    pub(crate) function: &'a str,
    pub(crate) report: &'a AggregatedProfileReport,
    pub(crate) before: Option<&'a AggregatedProfileReport>,
}

impl Listing<'_> {
    fn sides(&self) -> impl Iterator<Item = (&'static str, &AggregatedProfileReport)> {
        self.before.map(|before| ("baseline", before)).into_iter().chain([("candidate", self.report)])
    }

    /// Returns the lines as rows for JSON and CSV.
    pub(crate) fn rows(&self) -> Rows {
        let mut rows = Rows::new(&[
            "side",
            "function",
            "file",
            "line",
            "self",
            "total",
            "self_reading",
            "total_reading",
            "reading_unit",
        ]);
        for (side, report) in self.sides() {
            for SourceLineCost { place, own, total, .. } in &report.lines {
                let mut row = vec![json!(side), json!(self.function), json!(place.file), json!(place.line)];
                row.extend(
                    [own, total]
                        .map(|amount| json!(value_in_sample_unit(report.total.measure, amount.sum, amount.value))),
                );
                row.extend([json!(own.value), json!(total.value), json!(report.total.value_unit)]);
                rows.push(row);
            }
        }
        rows
    }

    /// Draws the annotated source. The baseline and the candidate are listed one after the other, because line numbers
    /// change between versions.
    pub(crate) fn draw(&self, screen: &Screen, read_source: &ReadSource<'_>) -> String {
        let mut out = String::new();
        for (side, report) in self.sides() {
            let side = if self.before.is_some() { format!("{side}: ") } else { String::new() };
            let cost = report.functions.first().map_or("no cost".to_owned(), |row| {
                format!(
                    "{} by itself, {} in total ({:.1}% of all)",
                    row.own.text,
                    row.total.text,
                    row.total.share * 100.0
                )
            });
            let _ = writeln!(out, "{}", screen.escape_name(&format!("{side}{}: {cost}", self.function)));
            for rows in report.lines.chunk_by(|one, other| one.place.file == other.place.file) {
                let source = read_source(rows);
                draw_file(&mut out, rows, source.as_deref().unwrap_or_default(), screen);
                out.extend(source.err().map(|why| format!("{}\n", screen.escape_name(&why))));
            }
        }
        out
    }
}

fn draw_file(out: &mut String, rows: &[SourceLineCost], source: &[String], screen: &Screen) {
    let by_line: BTreeMap<i64, &SourceLineCost> = rows.iter().map(|row| (row.place.line, row)).collect();
    let start = rows[0].start_line;
    let around =
        by_line.keys().flat_map(|line| (line - CONTEXT).max(start)..=line.saturating_add(CONTEXT)).chain([start]);
    let shown: BTreeSet<i64> =
        around.filter(|line| (1..=source.len() as i64).contains(line)).chain(by_line.keys().copied()).collect();
    let amounts = rows.iter().flat_map(|row| [&row.own, &row.total].into_iter().chain(row.inlined.values()));
    let width = value_columns(amounts.map(|amount| &amount.text));
    let cell = |amount: Option<&CostWithShareOfTotal>| {
        amount.filter(|amount| amount.sum != 0).map_or(".".to_owned(), |amount| value_text(&amount.text, screen))
    };
    let mut put = |own: &str, total: &str, number: &str, text: &str| {
        let line =
            format!("{own:>width$} {total:>width$} {number:>5}  {}", screen.escape_name(&text.replace('\t', "    ")));
        let _ = writeln!(out, "{}", line.trim_end());
    };
    put("SELF", "TOTAL", "LINE", &rows[0].place.file);
    for number in shown {
        let row = by_line.get(&number);
        let text = (number as usize).checked_sub(1).and_then(|at| source.get(at));
        let label = if number > 0 { number.to_string() } else { "?".to_owned() };
        put(&cell(row.map(|row| &row.own)), &cell(row.map(|row| &row.total)), &label, text.map_or("", String::as_str));
        for (name, amount) in row.into_iter().flat_map(|row| &row.inlined) {
            put("", &cell(Some(amount)), "", &format!("    (inlined: {name})"));
        }
    }
}
