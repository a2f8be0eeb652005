//! Draws the result of `flamelake diff` as a table or as rows.

use flamelake_analysis::compare::{Change, Comparison};
use serde_json::json;

use super::rows::Rows;
use super::share_changes::colour;
use super::terminal::Screen;

/// Columns of a line before the name of the function.
const COLUMNS: usize = 58;

/// Returns the changed functions as rows for CSV.
pub(crate) fn rows(changed: &[Change]) -> Rows {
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
    ]);
    for change in changed {
        let numbers = [change.baseline, change.candidate, change.change, change.change_low, change.change_high];
        let mut row = vec![json!(change.function)];
        row.extend(numbers.map(|number| json!(number)));
        row.extend([json!(change.relative), json!(change.p), json!(change.p_adjusted)]);
        rows.push(row);
    }
    rows
}

/// Draws the result as a table for the terminal.
pub(crate) fn table(found: &Comparison, screen: &Screen) -> String {
    let mut out = found.headline() + "\n";
    if !found.changed.is_empty() {
        out += &format!(
            "\n{:>8} {:>8} {:>8}  {:>9}  {:>17}  FUNCTION\n",
            "CHANGE", "BEFORE", "AFTER", "RELATIVE", "INTERVAL"
        );
    }
    for change in &found.changed {
        let relative = change.relative.map_or_else(|| "new".to_owned(), |part| format!("{:+.1}%", part * 100.0));
        let to = screen.sign("…", "..");
        let interval = format!("{:+.2} {to} {:+.2}", change.change_low * 100.0, change.change_high * 100.0);
        let points = change.change * 100.0;
        out += &format!(
            "{} {:>7.2}% {:>7.2}%  {relative:>9}  {interval:>17}  {}\n",
            screen.paint(colour(points), &format!("{points:>+7.2}%")),
            change.baseline * 100.0,
            change.candidate * 100.0,
            screen.fit_name(&change.function, COLUMNS)
        );
    }
    if found.changed_count > found.changed.len() {
        out += &screen.more_rows(found.changed_count - found.changed.len());
    }
    out + "\n" + &found.footer()
}
