//! Draws rankings of functions and of label values.

use std::fmt::Write as _;

use flamelake_analysis::amount::format_cores;
use flamelake_analysis::call_tree::{CallTree, FunctionCost};
use flamelake_client::query::Group;
use flamelake_model::function_series::FunctionValue;
use serde_json::json;

use super::canvas::{Canvas, colour, percent};
use super::rows::Rows;

/// Columns of a line before the name of the function.
const TOP_COLUMNS: usize = 35;

/// Returns the most expensive functions as rows for JSON and CSV.
pub(crate) fn top_rows(tree: &CallTree, rows: usize, cumulative: bool) -> Rows {
    let mut out = Rows::new(&["function", "self", "total"]);
    for FunctionCost { name, own, total: all } in rank(tree, cumulative).into_iter().take(rows) {
        out.push(vec![json!(name), json!(own), json!(all)]);
    }
    out
}

fn rank(tree: &CallTree, cumulative: bool) -> Vec<FunctionCost<'_>> {
    tree.top(if cumulative { FunctionValue::Total } else { FunctionValue::Own })
}

/// Draws the most expensive functions as a table.
pub(crate) fn top(tree: &CallTree, rows: usize, cumulative: bool, canvas: &Canvas<'_>) -> String {
    let total = tree.total();
    let functions = rank(tree, cumulative);
    let mut out = format!(
        "total {}{}\n{:>9} {:>6} {:>9} {:>6}  FUNCTION\n",
        canvas.value(total as f64),
        canvas.cores(total as f64),
        "SELF",
        "",
        "TOTAL",
        ""
    );
    for FunctionCost { name, own, total: all } in functions.iter().take(rows) {
        let (own_text, all_text) = (canvas.value(*own as f64), canvas.value(*all as f64));
        let (own_share, all_share) = (percent(*own, total), percent(*all, total));
        let by = if cumulative { all_share } else { own_share };
        let shares = canvas.screen.paint(
            if by >= 10.0 { colour(by) } else { "" },
            &format!("{own_text:>9} {own_share:5.1}% {all_text:>9} {all_share:5.1}%"),
        );
        let _ = writeln!(out, "{shares}  {}", canvas.screen.fit_name(name, TOP_COLUMNS));
    }
    if functions.len() > rows {
        out += &canvas.screen.more_rows(functions.len() - rows);
    }
    out
}

/// Draws the first `rows` groups as a table.
pub(crate) fn groups(groups: &[Group], rows: usize, label: &str, canvas: &Canvas<'_>) -> String {
    let mut out = format!("{:>9}  {}\n", "VALUE", label.to_uppercase());
    for group in groups.iter().take(rows) {
        let name = canvas.screen.fit_name(if group.name.is_empty() { "-" } else { &group.name }, 11);
        let cores = canvas.cpu_ms.map_or_else(String::new, |ms| format!("  ({})", format_cores(group.value, ms)));
        let _ = writeln!(out, "{:>9}  {name}{cores}", canvas.value(group.value));
    }
    if groups.len() > rows {
        out += &canvas.screen.more_rows(groups.len() - rows);
    }
    out
}

/// Returns the groups as rows for JSON and CSV.
pub(crate) fn group_rows(groups: &[Group]) -> Rows {
    let mut rows = Rows::new(&["name", "value", "profiles"]);
    groups.iter().for_each(|group| rows.push(vec![json!(group.name), json!(group.value), json!(group.profiles)]));
    rows
}
