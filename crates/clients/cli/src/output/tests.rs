//! Tests of flame graphs, rankings and sparklines against their exact text.

use flamelake_analysis::call_tree::CallTree;
use flamelake_api::types::v1::{LabelPair, Point, Series};
use flamelake_client::query::Group;

use super::canvas::Canvas;
use super::flamegraph::{FrameLimits, flamegraph};
use super::series::{Grid, series};
use super::terminal::Screen;
use super::top::{groups, top};

/// The flame graph of the stacks `a;b;c 1, a;b 2, a;d 300, e 4`.
fn example() -> CallTree {
    let levels: [&[i64]; 4] =
        [&[0, 307, 0, 0], &[0, 303, 0, 2, 0, 4, 4, 1], &[0, 3, 2, 4, 0, 300, 300, 3], &[2, 1, 1, 5]];
    CallTree::from_levels(&["total", "e", "a", "d", "b", "c"].map(str::to_owned), levels).unwrap()
}

const COUNTS: Canvas<'_> = Canvas { screen: Screen::PIPE, unit: "count", cpu_ms: None };

/// A canvas for a terminal of the given size.
fn terminal(columns: usize, lines: usize) -> Canvas<'static> {
    let screen = Screen { is_terminal: true, size: Some((columns, lines)), ..Screen::PIPE };
    Canvas { screen, ..COUNTS }
}

fn cut(min_percent: f64, depth_max: usize) -> FrameLimits {
    FrameLimits { min_percent: Some(min_percent), depth_max }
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
    let fitting = |min_percent| flamegraph(&example(), FrameLimits { min_percent, depth_max: 9 }, &terminal(40, 5), 0);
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
