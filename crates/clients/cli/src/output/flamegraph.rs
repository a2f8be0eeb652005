//! Draws a call tree as indented text with a bar for each frame.

use std::collections::HashSet;
use std::fmt::Write as _;

use flamelake_analysis::call_tree::{CallTree, Frame, TieOrder};
use serde_json::json;

use super::canvas::{Canvas, colour, percent};
use super::rows::Rows;
use super::terminal::Screen;

/// Width of the bars on a wide and on a narrow terminal.
const BAR_COLUMNS: [usize; 2] = [20, 10];
/// A terminal with at least this many columns counts as wide.
const WIDE_COLUMNS: usize = 100;
const EIGHTHS: [char; 8] = ['▏', '▎', '▍', '▌', '▋', '▊', '▉', '█'];
/// By default, frames below this percentage of the total are omitted.
const MIN_PERCENT: f64 = 0.5;
/// Columns of a line that are taken by the numbers and the spaces around the bar.
const FLAMEGRAPH_COLUMNS: usize = 17;

/// The limits on which frames of a flame graph are drawn.
#[derive(Clone, Copy, Debug)]
pub(crate) struct FrameLimits {
    /// Frames below this percentage of the total are omitted. If it is not set, a terminal shows as many frames as fit.
    pub(crate) min_percent: Option<f64>,
    pub(crate) depth_max: usize,
}

/// Draws one line per frame, indented by depth, starting with the heaviest sibling. `lines_before` is the number of lines already on the
/// screen.
pub(crate) fn flamegraph(tree: &CallTree, cut: FrameLimits, canvas: &Canvas<'_>, lines_before: usize) -> String {
    let (total, screen) = (tree.total(), &canvas.screen);
    if total == 0 {
        return "no samples\n".to_owned();
    }
    let mut frames = visible_frames(tree, cut);
    let rows = screen.rows(lines_before + 1).filter(|rows| cut.min_percent.is_none() && *rows < frames.len());
    let left_out = rows.map_or(0, |rows| keep_heaviest(&mut frames, rows));
    let columns = screen.size.map(|(columns, _)| columns);
    let bar_columns = BAR_COLUMNS[usize::from(columns.is_some_and(|columns| columns < WIDE_COLUMNS))];
    let before = FLAMEGRAPH_COLUMNS + bar_columns;
    // Deep stacks would leave no room for names. Beyond this indentation, show the depth as a number.
    let indent_max = columns.map_or(usize::MAX, |columns| columns.saturating_sub(before) / 2);
    let mut out = String::new();
    for Frame { depth, node } in frames {
        let share = percent(node.total, total);
        let bar = screen.paint(colour(share), &format!("{:bar_columns$}", bar(share, bar_columns, screen)));
        let indent = depth.min(indent_max);
        let deep = if depth > indent { format!("{depth}: ") } else { String::new() };
        let name = screen.fit_name(&node.name, before + indent + deep.len());
        let _ = writeln!(out, "{share:5.1}% {:>8} {bar} {:indent$}{deep}{name}", canvas.value(node.total as f64), "");
    }
    if left_out > 0 {
        let dots = screen.sign("…", "...");
        let _ = writeln!(
            out,
            "{dots} and {left_out} smaller frames: a pipe (| less) or --min-percent {MIN_PERCENT} shows them"
        );
    }
    out
}

/// Keeps the `rows` heaviest frames and returns how many were removed. No frame loses its parent, because a parent is at least as heavy as
/// its children, comes before them, and the sort is stable.
fn keep_heaviest(frames: &mut Vec<Frame<'_>>, rows: usize) -> usize {
    let mut order: Vec<usize> = (0..frames.len()).collect();
    order.sort_by_key(|line| std::cmp::Reverse(frames[*line].node.total));
    let kept: HashSet<usize> = order.into_iter().take(rows).collect();
    let all = frames.len();
    *frames = (0..all).filter(|line| kept.contains(line)).map(|line| frames[line]).collect();
    all - frames.len()
}

/// Lists the frames that are within the limits of `cut`.
fn visible_frames(tree: &CallTree, cut: FrameLimits) -> Vec<Frame<'_>> {
    let min_percent = cut.min_percent.unwrap_or(MIN_PERCENT);
    tree.frames(cut.depth_max, TieOrder::LastAddedFirst, |total| percent(total, tree.total()) >= min_percent)
}

/// Returns the frames as rows for JSON and CSV.
pub(crate) fn flamegraph_rows(tree: &CallTree, cut: FrameLimits) -> Rows {
    let mut rows = Rows::new(&["depth", "function", "self", "total"]);
    if tree.total() > 0 {
        for Frame { depth, node } in visible_frames(tree, cut) {
            rows.push(vec![json!(depth), json!(node.name), json!(node.own), json!(node.total)]);
        }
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
