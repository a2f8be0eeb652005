//! Draws a call tree as indented text with a bar for each frame.

use std::collections::HashSet;
use std::fmt::Write as _;

use flamelake_client::readings::{fraction_of_tree_total, prune_call_tree};
use flamelake_readings::reading::AggregatedProfileValue;
use flamelake_readings::reading_text::value_in_sample_unit;
use flamelake_readings::report::CallerOrCalleeRow;
use serde_json::json;

use super::canvas::{colour, value_text};
use super::rows::Rows;
use super::terminal::Screen;

/// Width of the bars on a wide and on a narrow terminal.
const BAR_COLUMNS: [usize; 2] = [20, 10];
/// A terminal with at least this many columns counts as wide.
const WIDE_COLUMNS: usize = 100;
const EIGHTHS: [char; 8] = ['▏', '▎', '▍', '▌', '▋', '▊', '▉', '█'];
/// By default, frames below this percentage of the total are omitted.
const MIN_PERCENT: f64 = 0.5;
/// Number of characters per line that the percentage and the spaces between the columns take up.
const FLAMEGRAPH_COLUMNS: usize = 9;
/// Minimum width of the column of values.
const VALUE_COLUMNS_MIN: usize = 8;
/// The label of the row that sums up the small frames that the server omitted.
const REST: &str = "(smaller frames together)";

/// The limits that decide which frames of a flame graph are drawn.
#[derive(Clone, Copy, Debug)]
pub(crate) struct FrameLimits {
    /// Frames below this percentage of the total are omitted. If it is not set, a terminal shows as many frames as fit.
    pub(crate) min_percent: Option<f64>,
    pub(crate) depth_max: usize,
}

/// Draws one line per frame of a tree in preorder, indented by depth. `lines_before` is the number of lines already on the screen.
pub(crate) fn flamegraph(tree: &[CallerOrCalleeRow], cut: FrameLimits, screen: &Screen, lines_before: usize) -> String {
    let mut frames = visible_frames(tree, cut);
    if frames.is_empty() {
        return "no samples\n".to_owned();
    }
    let rows = screen.rows(lines_before + 1).filter(|rows| cut.min_percent.is_none() && *rows < frames.len());
    let left_out = rows.map_or(0, |rows| keep_heaviest(&mut frames, rows));
    let columns = screen.size.map(|(columns, _)| columns);
    let bar_columns = BAR_COLUMNS[usize::from(columns.is_some_and(|columns| columns < WIDE_COLUMNS))];
    let width = frames.iter().map(|frame| frame.total.text.chars().count()).fold(VALUE_COLUMNS_MIN, usize::max);
    let before = FLAMEGRAPH_COLUMNS + width + bar_columns;
    // The maximum indentation, so that deep stacks leave room for function names. A deeper frame is not indented further, but is prefixed
    // with its depth.
    let indent_max = columns.map_or(usize::MAX, |columns| columns.saturating_sub(before) / 2);
    let mut out = String::new();
    for frame in frames {
        let share = fraction_of_tree_total(frame, tree) * 100.0;
        let bar = screen.paint(colour(share), &format!("{:bar_columns$}", bar(share, bar_columns, screen)));
        let indent = frame.depth.min(indent_max);
        let deep = if frame.depth > indent { format!("{}: ", frame.depth) } else { String::new() };
        let name = screen.fit_name(if frame.other { REST } else { &frame.function }, before + indent + deep.len());
        let value = value_text(&frame.total.text, screen);
        let _ = writeln!(out, "{share:5.1}% {value:>width$} {bar} {:indent$}{deep}{name}", "");
    }
    if left_out > 0 {
        let dots = screen.symbol("…", "...");
        let _ = writeln!(
            out,
            "{dots} and {left_out} smaller frames: a pipe (| less) or --min-percent {MIN_PERCENT} shows them"
        );
    }
    out
}

/// Keeps the `rows` frames with the highest total cost, and returns how many frames were removed. The parent of a kept frame is always kept
/// too. A parent costs at least as much as its child, and the stable sort keeps it first in a tie.
fn keep_heaviest(frames: &mut Vec<&CallerOrCalleeRow>, rows: usize) -> usize {
    let mut order: Vec<usize> = (0..frames.len()).collect();
    order.sort_by(|one, other| frames[*other].total.value.total_cmp(&frames[*one].total.value));
    let kept: HashSet<usize> = order.into_iter().take(rows).collect();
    let all = frames.len();
    *frames = (0..all).filter(|line| kept.contains(line)).map(|line| frames[line]).collect();
    all - frames.len()
}

/// Lists the frames that are drawn: those within the maximum depth and above the minimum percentage of `cut`.
fn visible_frames(tree: &[CallerOrCalleeRow], cut: FrameLimits) -> Vec<&CallerOrCalleeRow> {
    prune_call_tree(tree, cut.depth_max, cut.min_percent.unwrap_or(MIN_PERCENT) / 100.0)
}

/// Returns the frames of a flame graph as rows for JSON and CSV. `whole` is the total cost of all selected profiles, from which the unit of
/// the values is taken.
pub(crate) fn flamegraph_rows(tree: &[CallerOrCalleeRow], cut: FrameLimits, whole: &AggregatedProfileValue) -> Rows {
    let mut rows = Rows::new(&[
        "depth",
        "function",
        "self",
        "total",
        "self_reading",
        "total_reading",
        "reading_unit",
        "measure",
        "other",
    ]);
    for CallerOrCalleeRow { depth, function, own, total, other } in visible_frames(tree, cut) {
        rows.push(vec![
            json!(depth),
            json!(function),
            json!(value_in_sample_unit(whole.measure, own.sum, own.value)),
            json!(value_in_sample_unit(whole.measure, total.sum, total.value)),
            json!(own.value),
            json!(total.value),
            json!(whole.value_unit),
            json!(whole.measure),
            json!(other),
        ]);
    }
    rows
}

/// Draws a bar that is `columns` wide at 100 %. With Unicode, it has a resolution of an eighth of a column.
fn bar(percent: f64, columns: usize, screen: &Screen) -> String {
    let eighths = (percent.clamp(0.0, 100.0) / 100.0 * (columns * 8) as f64).round() as usize;
    if !screen.has_unicode {
        return "#".repeat(eighths.div_ceil(8));
    }
    let mut bar: String = std::iter::repeat_n('█', eighths / 8).collect();
    if !eighths.is_multiple_of(8) {
        bar.push(EIGHTHS[eighths % 8 - 1]);
    }
    bar
}
