//! Draws the result of `flamelake query diff`. For each function, it shows the cost change after correcting for the number of requests, and
//! the share of the total before and after.

use std::fmt::Write as _;

use flamelake_comparison::compare::{Comparison, FunctionCostShares};
use serde_json::json;

use super::rows::Rows;
use super::terminal::Screen;

/// Width of the part of a row that precedes the function name.
const COLUMNS: usize = 58;

/// The colour of a change: red for an increase, green for a decrease, and none if it rounds to zero.
pub(crate) fn colour(percentage_points: f64) -> &'static str {
    match percentage_points {
        0.005.. => "\x1b[31m",
        ..=-0.005 => "\x1b[32m",
        _ => "",
    }
}

/// Returns the changes as rows for JSON and CSV.
pub(crate) fn rows(changes: &[FunctionCostShares]) -> Rows {
    let mut rows = Rows::new(&[
        "function",
        "self_percent_before",
        "self_percent_after",
        "self_change",
        "total_percent_before",
        "total_percent_after",
        "same_work_change_percent",
        "same_work_amount",
    ]);
    for FunctionCostShares { function, own, total, same_work } in changes {
        let percents =
            [own[0], own[1], own[1] - own[0], total[0], total[1], same_work.change].map(|part| json!(part * 100.0));
        rows.push([&[json!(function)], &percents[..], &[json!(same_work.amount)]].concat());
    }
    rows
}

/// Draws the first `rows` functions as a table for the terminal. Only the first column, the change in a function's cost, is coloured. The
/// other columns show the function's share of the total cost, which can change even if its own cost does not.
pub(crate) fn table(found: &Comparison, rows: usize, screen: &Screen) -> String {
    let same = if found.same_load { "SAME LOAD" } else { "SAME WORK" };
    let mut out =
        format!("{same}  {:>8} {:>8} {:>8}  {:>8} {:>8}  FUNCTION\n", "SHARE", "BEFORE", "AFTER", "TOTAL", "AFTER");
    for FunctionCostShares { function, own, total, same_work } in found.functions.iter().take(rows) {
        let [own, total] = [own, total].map(|shares| shares.map(|share| share * 100.0));
        let points = same_work.change * 100.0;
        let _ = writeln!(
            out,
            "{}  {:>+7.2}% {:>7.2}% {:>7.2}%  {:>7.2}% {:>7.2}%  {}",
            screen.paint(colour(points), &format!("{points:>+8.2}%")),
            own[1] - own[0],
            own[0],
            own[1],
            total[0],
            total[1],
            screen.fit_name(function, COLUMNS)
        );
    }
    if found.functions.len() > rows {
        out += &screen.more_rows(found.functions.len() - rows);
    }
    out
}

#[cfg(test)]
mod tests {
    use flamelake_comparison::compare::TrafficAdjustedCostChange;

    use super::super::rows::CliOutputFormat;
    use super::*;

    #[test]
    fn the_change_for_the_same_work_leads_and_shares_follow() {
        let shares = |function: &str, own, change| FunctionCostShares {
            function: function.to_owned(),
            own,
            total: own,
            same_work: TrafficAdjustedCostChange { change, ..TrafficAdjustedCostChange::default() },
        };
        let functions =
            vec![shares("a", [0.5, 0.25], -0.375), shares("c", [0.0, 0.125], 0.0625), shares("b", [0.5, 0.625], 0.0)];
        let found = Comparison { functions, ..Comparison::default() };
        assert_eq!(
            table(&found, 1, &Screen::PIPE),
            "SAME WORK     SHARE   BEFORE    AFTER     TOTAL    AFTER  FUNCTION
  -37.50%   -25.00%   50.00%   25.00%    50.00%   25.00%  a
… and 2 more
"
        );
        let coloured = table(&found, 3, &Screen { has_colours: true, ..Screen::PIPE });
        assert!(
            coloured.contains("\x1b[32m  -37.50%\x1b[0m") && coloured.contains("\x1b[31m   +6.25%\x1b[0m"),
            "{coloured:?}"
        );
        assert!(
            coloured.contains("\n   +0.00%   +12.50%"),
            "a share that only grew because another fell has no colour"
        );
        let csv = rows(&found.functions).text(CliOutputFormat::Csv).unwrap();
        assert!(
            csv.starts_with("function,self_percent_before,self_percent_after,self_change,") && csv.lines().count() == 4,
            "{csv}"
        );
    }
}
