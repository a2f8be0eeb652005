//! Answers as text for a terminal. Pure: values in, text out.

use std::collections::HashSet;
use std::fmt::Write as _;

use flamelake_analysis::amount::cores;
pub(super) use flamelake_analysis::amount::value;
use flamelake_analysis::call_tree::{CallTree, Frame, FunctionCost, TieOrder};
use flamelake_api::types::v1::Series;
use flamelake_client::query::{Group, sum};
use flamelake_model::function_series::FunctionValue;
use serde_json::json;

use super::output::Rows;
use crate::terminal::Screen;

/// Columns of the bars, where there is room and where there is little.
const BAR_COLUMNS: [usize; 2] = [20, 10];
const ROOMY: usize = 100;
const EIGHTHS: [char; 8] = ['▏', '▎', '▍', '▌', '▋', '▊', '▉', '█'];
const SPARKS: [char; 8] = ['▁', '▂', '▃', '▄', '▅', '▆', '▇', '█'];
const SPARKS_ASCII: [char; 8] = ['_', '.', ':', '-', '=', '+', '*', '#'];
/// Frames below this share of the total are left out unless somebody says otherwise.
const MIN_PERCENT: f64 = 0.5;
/// What a line of a flame graph has before its bar, and of a top before its name.
const FLAMEGRAPH_COLUMNS: usize = 17;
const TOP_COLUMNS: usize = 35;

/// What values are, and what they are drawn on.
#[derive(Clone, Copy, Debug)]
pub(super) struct Canvas<'a> {
    pub(super) screen: Screen,
    pub(super) unit: &'a str,
    /// Length of the range if values are CPU time: their sum is a number of cores then.
    pub(super) cpu_ms: Option<i64>,
}

impl Canvas<'_> {
    fn value(&self, number: f64) -> String {
        value(number, self.unit).replace('µ', self.screen.sign("µ", "u"))
    }

    /// `, 0.028 cores`, if it is CPU time.
    fn cores(&self, number: f64) -> String {
        self.cpu_ms.map_or_else(String::new, |ms| format!(", {}", cores(number, ms)))
    }
}

fn percent(part: i64, whole: i64) -> f64 {
    if whole == 0 { 0.0 } else { part as f64 * 100.0 / whole as f64 }
}

/// A bar of up to so many columns, to the eighth of a column where the locale has such characters.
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

fn colour(percent: f64) -> &'static str {
    match percent {
        50.0.. => "\x1b[31m",
        10.0.. => "\x1b[33m",
        2.0.. => "\x1b[32m",
        _ => "\x1b[2m",
    }
}

/// Which frames of a flame graph are drawn.
#[derive(Clone, Copy, Debug)]
pub(super) struct Cut {
    /// Smaller shares of the total are left out. Without it, a terminal gets what fits.
    pub(super) min_percent: Option<f64>,
    pub(super) depth_max: usize,
}

/// One line a frame, indented by depth, the heaviest sibling first. `lines_before` are on the screen already.
pub(super) fn flamegraph(tree: &CallTree, cut: Cut, canvas: &Canvas<'_>, lines_before: usize) -> String {
    let (total, screen) = (tree.total(), &canvas.screen);
    if total == 0 {
        return "no samples\n".to_owned();
    }
    let mut frames = shown(tree, cut);
    let rows = screen.rows(lines_before + 1).filter(|rows| cut.min_percent.is_none() && *rows < frames.len());
    let left_out = rows.map_or(0, |rows| keep_heaviest(&mut frames, rows));
    let columns = screen.size.map(|(columns, _)| columns);
    let bar_columns = BAR_COLUMNS[usize::from(columns.is_some_and(|columns| columns < ROOMY))];
    let before = FLAMEGRAPH_COLUMNS + bar_columns;
    // Deep stacks would leave no room for names: from there on a number tells the depth.
    let indent_max = columns.map_or(usize::MAX, |columns| columns.saturating_sub(before) / 2);
    let mut out = String::new();
    for Frame { depth, node } in frames {
        let share = percent(node.total, total);
        let bar = screen.painted(colour(share), &format!("{:bar_columns$}", bar(share, bar_columns, screen)));
        let indent = depth.min(indent_max);
        let deep = if depth > indent { format!("{depth}: ") } else { String::new() };
        let name = screen.name(&node.name, before + indent + deep.len());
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
fn shown(tree: &CallTree, cut: Cut) -> Vec<Frame<'_>> {
    let min_percent = cut.min_percent.unwrap_or(MIN_PERCENT);
    tree.frames(cut.depth_max, TieOrder::LastAddedFirst, |total| percent(total, tree.total()) >= min_percent)
}

/// The same frames for programs.
pub(super) fn flamegraph_rows(tree: &CallTree, cut: Cut) -> Rows {
    let mut rows = Rows::new(&["depth", "function", "self", "total"]);
    if tree.total() > 0 {
        for Frame { depth, node } in shown(tree, cut) {
            rows.push(vec![json!(depth), json!(node.name), json!(node.own), json!(node.total)]);
        }
    }
    rows
}

/// The costliest functions for programs.
pub(super) fn top_rows(tree: &CallTree, rows: usize, cumulative: bool) -> Rows {
    let mut out = Rows::new(&["function", "self", "total"]);
    for FunctionCost { name, own, total: all } in rank(tree, cumulative).into_iter().take(rows) {
        out.push(vec![json!(name), json!(own), json!(all)]);
    }
    out
}

fn rank(tree: &CallTree, cumulative: bool) -> Vec<FunctionCost<'_>> {
    tree.top(if cumulative { FunctionValue::Total } else { FunctionValue::Own })
}

/// The costliest functions.
pub(super) fn top(tree: &CallTree, rows: usize, cumulative: bool, canvas: &Canvas<'_>) -> String {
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
        let shares = canvas.screen.painted(
            if by >= 10.0 { colour(by) } else { "" },
            &format!("{own_text:>9} {own_share:5.1}% {all_text:>9} {all_share:5.1}%"),
        );
        let _ = writeln!(out, "{shares}  {}", canvas.screen.name(name, TOP_COLUMNS));
    }
    if functions.len() > rows {
        out += &canvas.screen.more(functions.len() - rows);
    }
    out
}

/// The groups that have most.
pub(super) fn groups(groups: &[Group], rows: usize, label: &str, canvas: &Canvas<'_>) -> String {
    let mut out = format!("{:>9}  {}\n", "VALUE", label.to_uppercase());
    for group in groups.iter().take(rows) {
        let name = canvas.screen.name(if group.name.is_empty() { "-" } else { &group.name }, 11);
        let cores = canvas.cpu_ms.map_or_else(String::new, |ms| format!("  ({})", cores(group.value, ms)));
        let _ = writeln!(out, "{:>9}  {name}{cores}", canvas.value(group.value));
    }
    if groups.len() > rows {
        out += &canvas.screen.more(groups.len() - rows);
    }
    out
}

/// The same for programs.
pub(super) fn group_rows(groups: &[Group]) -> Rows {
    let mut rows = Rows::new(&["name", "value", "profiles"]);
    groups.iter().for_each(|group| rows.push(vec![json!(group.name), json!(group.value), json!(group.profiles)]));
    rows
}

/// The steps of a series: each point stands for the one that it ends.
#[derive(Clone, Copy, Debug)]
pub(super) struct Grid {
    pub(super) start: i64,
    pub(super) end: i64,
    pub(super) step_ms: i64,
    /// Bars that have room.
    pub(super) columns: usize,
}

impl Grid {
    fn steps(&self) -> usize {
        usize::try_from((self.end - self.start + self.step_ms - 1) / self.step_ms).unwrap_or(0).max(1)
    }

    /// Of so many steps a bar is the highest.
    fn steps_a_bar(&self) -> usize {
        self.steps().div_ceil(self.columns.max(1))
    }

    fn bars(&self) -> usize {
        self.steps().div_ceil(self.steps_a_bar())
    }

    fn bar_of(&self, timestamp: i64) -> usize {
        let step = (timestamp - self.start - 1).max(0) / self.step_ms;
        usize::try_from(step).unwrap_or(0) / self.steps_a_bar()
    }
}

/// The mean of a series' points.
pub(super) fn mean(series: &Series) -> f64 {
    sum(series) / series.points.len().max(1) as f64
}

/// One line for each series: its line of bars, its sum (its mean, if it is a state), its labels. `head` tells what it is, and of when.
pub(super) fn series(series: &[Series], grid: &Grid, head: &str, is_state: bool, canvas: &Canvas<'_>) -> String {
    if series.is_empty() {
        return "no samples\n".to_owned();
    }
    let peak = series.iter().flat_map(|one| &one.points).map(|point| point.value).fold(0.0, f64::max);
    let of_step = Canvas { cpu_ms: canvas.cpu_ms.map(|_| grid.step_ms), ..*canvas };
    let mut out = format!("{head}, peak {}{}\n", canvas.value(peak), of_step.cores(peak));
    for one in series {
        let whole = if is_state { mean(one) } else { sum(one) };
        let labels: Vec<String> = one.labels.iter().map(|label| format!("{}={:?}", label.name, label.value)).collect();
        let labels = format!("{{{}}}", labels.join(", "));
        let labels = canvas.screen.name(&labels, grid.bars() + 12);
        let _ = writeln!(out, "{} {:>9}  {labels}", spark(one, grid, peak, &canvas.screen), canvas.value(whole));
    }
    out
}

/// One row a point, for programs.
pub(super) fn series_rows(series: &[Series]) -> Rows {
    let mut rows = Rows::new(&["timestamp_ms", "value", "labels"]);
    for one in series {
        let labels = one.labels.iter().map(|label| (label.name.clone(), json!(label.value)));
        let labels = serde_json::Value::Object(labels.collect());
        one.points.iter().for_each(|point| rows.push(vec![json!(point.timestamp), json!(point.value), labels.clone()]));
    }
    rows
}

fn spark(series: &Series, grid: &Grid, peak: f64, screen: &Screen) -> String {
    let mut columns = vec![None; grid.bars()];
    for point in &series.points {
        if let Some(column) = columns.get_mut(grid.bar_of(point.timestamp)) {
            *column = Some(column.map_or(point.value, |known: f64| known.max(point.value)));
        }
    }
    let sparks = if screen.has_unicode { SPARKS } else { SPARKS_ASCII };
    columns.into_iter().map(|value| value.map_or(' ', |value| sparks[level(value, peak)])).collect()
}

fn level(value: f64, peak: f64) -> usize {
    let level = if peak > 0.0 { (value / peak * (SPARKS.len() - 1) as f64).round() } else { 0.0 };
    (level.max(0.0) as usize).min(SPARKS.len() - 1)
}

#[cfg(test)]
mod tests {
    use flamelake_api::types::v1::{LabelPair, Point};

    use super::*;

    /// The flame graph of the stacks `a;b;c 1, a;b 2, a;d 300, e 4`.
    fn example() -> CallTree {
        let levels: [&[i64]; 4] =
            [&[0, 307, 0, 0], &[0, 303, 0, 2, 0, 4, 4, 1], &[0, 3, 2, 4, 0, 300, 300, 3], &[2, 1, 1, 5]];
        CallTree::from_levels(&["total", "e", "a", "d", "b", "c"].map(str::to_owned), levels).unwrap()
    }

    const COUNTS: Canvas<'_> = Canvas { screen: Screen::PIPE, unit: "count", cpu_ms: None };

    /// A terminal of so many columns and lines.
    fn terminal(columns: usize, lines: usize) -> Canvas<'static> {
        let screen = Screen { is_terminal: true, size: Some((columns, lines)), ..Screen::PIPE };
        Canvas { screen, ..COUNTS }
    }

    fn cut(min_percent: f64, depth_max: usize) -> Cut {
        Cut { min_percent: Some(min_percent), depth_max }
    }

    #[test]
    fn a_flame_graph_is_indented_text() {
        let expected = "\
100.0%      307 ████████████████████ total
 98.7%      303 ███████████████████▊  a
 97.7%      300 ███████████████████▌   d
  1.0%        3 ▎                      b
  1.3%        4 ▎                     e
";
        assert_eq!(flamegraph(&example(), cut(0.5, 9), &COUNTS, 0), expected);
        assert_eq!(flamegraph(&example(), cut(50.0, 1), &COUNTS, 0).lines().count(), 2);
        let mut colours = COUNTS;
        colours.screen.has_colours = true;
        assert!(flamegraph(&example(), cut(0.0, 9), &colours, 0).contains("\x1b[31m"));
        assert_eq!(flamegraph(&CallTree::default(), cut(0.0, 9), &COUNTS, 0), "no samples\n");
    }

    #[test]
    fn a_terminal_gets_the_frames_that_fit() {
        let fitting = |min_percent| flamegraph(&example(), Cut { min_percent, depth_max: 9 }, &terminal(40, 5), 0);
        let expected = "\
100.0%      307 ██████████ total
 98.7%      303 █████████▉  a
 97.7%      300 █████████▊   d
… and 2 smaller frames: a pipe (| less) or --min-percent 0.5 shows them
";
        assert_eq!(fitting(None), expected);
        assert_eq!(fitting(Some(0.5)).lines().count(), 5, "who says which frames gets them");
        let mut ascii = terminal(40, 9);
        ascii.screen.has_unicode = false;
        assert!(flamegraph(&example(), cut(0.5, 9), &ascii, 0).is_ascii());
    }

    #[test]
    fn names_cannot_draw() {
        let mut tree = example();
        tree.nodes[1].name = "\x1b[2J\nfake".to_owned();
        let seen = |canvas: &Canvas<'_>| flamegraph(&tree, cut(50.0, 1), canvas, 0);
        assert!(seen(&COUNTS).ends_with(" \x1b[2J\\u000afake\n"), "a pipe gets the bytes, on one line");
        assert!(seen(&terminal(200, 50)).ends_with(" \\u001b[2J\\u000afake\n"));
        assert_eq!(top(&tree, 9, false, &COUNTS).lines().count(), 7);
    }

    #[test]
    fn the_top_is_a_table() {
        let expected = "\
total 307
     SELF            TOTAL         FUNCTION
      300  97.7%       300  97.7%  d
        4   1.3%         4   1.3%  e
… and 3 more
";
        assert_eq!(top(&example(), 2, false, &COUNTS), expected);
        assert!(top(&example(), 1, true, &COUNTS).contains("303  98.7%  a"));
        let cpu = Canvas { unit: "nanoseconds", cpu_ms: Some(1), ..COUNTS };
        assert!(top(&example(), 1, true, &cpu).starts_with("total 307ns, 0.00031 cores\n"));
    }

    #[test]
    fn groups_are_a_table() {
        let of = |name: &str, value| Group { name: name.to_owned(), value, profiles: 1 };
        let found = [of("billing", 4e9), of("", 1e6)];
        let canvas = Canvas { unit: "bytes", ..COUNTS };
        let expected = "    VALUE  SERVICE_NAME\n  3.73GiB  billing\n… and 1 more\n";
        assert_eq!(groups(&found, 1, "service_name", &canvas), expected);
        assert!(groups(&found, 2, "pod", &canvas).ends_with("\n 976.6KiB  -\n"));
    }

    #[test]
    fn a_series_is_a_line() {
        let point = |timestamp, value| Point { timestamp, value, ..Point::default() };
        let labels = vec![LabelPair { name: "pod".to_owned(), value: "a".to_owned() }];
        let one = Series { labels, points: vec![point(1000, 1.0), point(2000, 8.0), point(4000, 4.0)] };
        let grid = Grid { start: 0, end: 4000, step_ms: 1000, columns: 60 };
        let expected = "1970-01-01 00:00:00 to 1970-01-01 00:00:04 UTC, peak 8\n▂█ ▅        13  {pod=\"a\"}\n";
        let (one, head) = ([one], "1970-01-01 00:00:00 to 1970-01-01 00:00:04 UTC");
        assert_eq!(series(&one, &grid, head, false, &COUNTS), expected);
        assert_eq!(series(&one, &grid, head, true, &COUNTS), expected.replace("      13 ", "    4.33 "));
        assert_eq!(series(&[], &grid, head, false, &COUNTS), "no samples\n");
        let narrow = Grid { columns: 3, end: 3500, ..grid };
        assert!(series(&one, &narrow, head, false, &COUNTS).contains("\n█▅        13"), "a bar for two steps");
    }
}
