//! Draws the result of `flamelake query diff`: how the share of each function differs between two trees.

use std::fmt::Write as _;

use flamelake_analysis::call_tree::ShareChange;
use serde_json::json;

use super::rows::Rows;
use super::terminal::Screen;

/// Columns of a line before the name of the function.
const COLUMNS: usize = 47;

/// The colour of a change: red for an increase, green for a decrease, and none if it rounds to zero.
pub(crate) fn colour(percentage_points: f64) -> &'static str {
    match percentage_points {
        0.005.. => "\x1b[31m",
        ..=-0.005 => "\x1b[32m",
        _ => "",
    }
}

/// Returns the changes as rows for JSON and CSV.
pub(crate) fn rows(changes: &[ShareChange]) -> Rows {
    let mut rows = Rows::new(&[
        "function",
        "self_percent_before",
        "self_percent_after",
        "self_change",
        "total_percent_before",
        "total_percent_after",
    ]);
    for change in changes {
        rows.push(vec![
            json!(change.function),
            json!(change.own[0]),
            json!(change.own[1]),
            json!(change.growth()),
            json!(change.total[0]),
            json!(change.total[1]),
        ]);
    }
    rows
}

/// Draws the first `rows` changes as a table for the terminal.
pub(crate) fn table(changes: &[ShareChange], rows: usize, screen: &Screen) -> String {
    let mut out = format!("{:>8} {:>8} {:>8}  {:>8} {:>8}  FUNCTION\n", "SELF", "BEFORE", "AFTER", "TOTAL", "AFTER");
    for change in changes.iter().take(rows) {
        let ShareChange { function, own, total } = change;
        let _ = writeln!(
            out,
            "{} {:>7.2}% {:>7.2}%  {:>7.2}% {:>7.2}%  {}",
            screen.paint(colour(change.growth()), &format!("{:>+7.2}%", change.growth())),
            own[0],
            own[1],
            total[0],
            total[1],
            screen.fit_name(function, COLUMNS)
        );
    }
    if changes.len() > rows {
        out += &screen.more_rows(changes.len() - rows);
    }
    out
}

#[cfg(test)]
mod tests {
    use flamelake_analysis::call_tree::{CallTree, share_changes};

    use super::*;

    fn tree(bars: &[(&str, i64)]) -> CallTree {
        let mut tree = flamelake_model::tree::Tree::new();
        bars.iter().for_each(|(name, value)| tree.add([*name], *value));
        CallTree::from(&tree)
    }

    #[test]
    fn shares_are_compared_not_sums() {
        let changes = share_changes(&tree(&[("a", 50), ("b", 50)]), &tree(&[("a", 300), ("b", 600), ("c", 100)]));
        let told: Vec<String> =
            changes.iter().map(|change| format!("{} {:+.0}", change.function, change.growth())).collect();
        assert_eq!(told, ["a -20", "b +10", "c +10"]);
        assert_eq!(
            table(&changes, 1, &Screen::PIPE),
            "    SELF   BEFORE    AFTER     TOTAL    AFTER  FUNCTION
 -20.00%   50.00%   30.00%    50.00%   30.00%  a
… and 2 more
"
        );
        let coloured = table(&changes, 2, &Screen { has_colours: true, ..Screen::PIPE });
        assert!(
            coloured.contains("\x1b[32m -20.00%\x1b[0m") && coloured.contains("\x1b[31m +10.00%\x1b[0m"),
            "{coloured:?}"
        );
        assert!(share_changes(&CallTree::default(), &CallTree::default()).is_empty());
    }
}
