//! Tests of flame graphs, rankings and sparklines against their exact text.

use std::collections::BTreeMap;

use flamelake_readings::amount::format_aggregated_value;
use flamelake_readings::reading::{AggregatedProfileValue, AggregationMethod};
use flamelake_readings::report::{
    AggregatedProfileReport, CallerOrCalleeRow, CostWithShareOfTotal, FunctionRow, GroupByResultRow,
};
use serde_json::{Value, json};

use super::flamegraph::{FrameLimits, flamegraph, flamegraph_rows};
use super::rows::{CliOutputFormat, Rows};
use super::series::{series, series_rows};
use super::terminal::Screen;
use super::top::{group_rows, groups, top, top_rows};

fn reading(measure: AggregationMethod, sum: i64, value: f64, value_unit: &str) -> AggregatedProfileValue {
    let text = format_aggregated_value(value, value_unit);
    let value_unit = value_unit.to_owned();
    AggregatedProfileValue {
        measure,
        sum,
        value,
        text,
        value_unit,
        profiles: 2,
        processes: 1.0,
        ..AggregatedProfileValue::default()
    }
}

fn report(unit: &str, total: AggregatedProfileValue) -> AggregatedProfileReport {
    AggregatedProfileReport::new(Vec::new(), unit.to_owned(), (0, 4000), total)
}

/// An example report with the stacks `a;b;c 1, a;b 2, a;d 300, e 4`. Each value is the sum multiplied by `factor`.
fn example_in(measure: AggregationMethod, unit: &str, factor: f64, value_unit: &str) -> AggregatedProfileReport {
    let mut report = report(unit, reading(measure, 307, 307.0 * factor, value_unit));
    let whole = report.total.clone();
    let amount = |sum: i64| CostWithShareOfTotal::new(sum, sum as f64 * factor, &whole);
    for (depth, name, own, total) in
        [(0, "total", 0, 307), (1, "a", 0, 303), (2, "d", 300, 300), (2, "b", 2, 3), (3, "c", 1, 1), (1, "e", 4, 4)]
    {
        let function = name.to_owned();
        let own = amount(own);
        let total = amount(total);
        if depth > 0 {
            let function = function.clone();
            let own = own.clone();
            let total = total.clone();
            report.functions.push(FunctionRow { function, own, total, ..FunctionRow::default() });
        }
        report.callees.push(CallerOrCalleeRow { depth, function, own, total, other: false });
    }
    report.functions.sort_by_key(|row| -row.own.sum);
    report.functions_found = 5;
    report
}

fn example() -> AggregatedProfileReport {
    example_in(AggregationMethod::Sum, "count", 1.0, "count")
}

const PIPE: Screen = Screen::PIPE;

/// A terminal of the given size.
fn terminal(columns: usize, lines: usize) -> Screen {
    Screen { is_terminal: true, size: Some((columns, lines)), ..PIPE }
}

fn as_json(rows: &Rows) -> Value {
    serde_json::from_str(&rows.text(CliOutputFormat::Json).unwrap()).unwrap()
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
    assert_eq!(flamegraph(&example().callees, cut(0.5, 9), &PIPE, 0), expected);
    assert_eq!(flamegraph(&example().callees, cut(50.0, 1), &PIPE, 0).lines().count(), 2);
    let mut colours = PIPE;
    colours.has_colours = true;
    assert!(flamegraph(&example().callees, cut(0.0, 9), &colours, 0).contains("\x1b[31m"));
    assert_eq!(flamegraph(&[], cut(0.0, 9), &PIPE, 0), "no samples\n");
}

#[test]
fn a_terminal_gets_the_frames_that_fit() {
    let fitting =
        |min_percent| flamegraph(&example().callees, FrameLimits { min_percent, depth_max: 9 }, &terminal(40, 5), 0);
    let expected = "\
100.0%      307 ██████████ total
 98.7%      303 █████████▉  a
 97.7%      300 █████████▊   d
… and 2 smaller frames: a pipe (| less) or --min-percent 0.5 shows them
";
    assert_eq!(fitting(None), expected);
    assert_eq!(fitting(Some(0.5)).lines().count(), 5, "an explicit --min-percent overrides the terminal height");
    let mut ascii = terminal(40, 9);
    ascii.has_unicode = false;
    assert!(flamegraph(&example().callees, cut(0.5, 9), &ascii, 0).is_ascii());
}

#[test]
fn the_rest_of_a_cut_tree_is_not_a_function() {
    let mut report = example();
    report.callees[5].function = "other".to_owned();
    report.callees[5].other = true;
    assert!(flamegraph(&report.callees, cut(0.5, 9), &PIPE, 0).ends_with(" (smaller frames together)\n"));
    let rows = as_json(&flamegraph_rows(&report.callees, cut(0.5, 9), &report.total));
    assert_eq!((&rows[3]["other"], &rows[4]["other"], &rows[4]["total"]), (&json!(false), &json!(true), &json!(4)));
}

#[test]
fn names_cannot_draw() {
    let mut report = example();
    report.callees[1].function = "\x1b[2J\nfake".to_owned();
    report.functions[1].function = "\x1b[2J\nfake".to_owned();
    let seen = |screen: &Screen| flamegraph(&report.callees, cut(50.0, 1), screen, 0);
    assert!(seen(&PIPE).ends_with(" \x1b[2J\\u000afake\n"), "a pipe gets the bytes, on one line");
    assert!(seen(&terminal(200, 50)).ends_with(" \\u001b[2J\\u000afake\n"));
    assert_eq!(top(&report, 9, false, &PIPE).lines().count(), 7);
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
    assert_eq!(top(&example(), 2, false, &PIPE), expected);
    assert!(top(&example(), 9, true, &PIPE).contains("303  98.7%  a"));
    // The two profiles cover a microsecond.
    let cpu = example_in(AggregationMethod::Rate, "nanoseconds", 1e-3, "cores");
    let expected = "\
total 0.307 cores (307ns in 2 profiles)
       SELF              TOTAL         FUNCTION
0.300 cores  97.7% 0.300 cores  97.7%  d
… and 4 more
";
    assert_eq!(top(&cpu, 1, false, &PIPE), expected);
}

#[test]
fn programs_get_sums_of_amounts_and_averages_of_states() {
    let cpu = &as_json(&top_rows(&example_in(AggregationMethod::Rate, "nanoseconds", 0.5, "cores")))[0];
    assert_eq!(
        (&cpu["self"], &cpu["self_reading"], &cpu["reading_unit"]),
        (&json!(300), &json!(150.0), &json!("cores"))
    );
    let heap = &as_json(&top_rows(&example_in(AggregationMethod::Average, "bytes", 0.5, "bytes")))[0];
    assert_eq!((&heap["self"], &heap["measure"]), (&json!(150), &json!("average")));
}

fn group(label: &str, value: &str, reading: AggregatedProfileValue, share: f64) -> GroupByResultRow {
    let labels: BTreeMap<String, String> =
        [(label.to_owned(), value.to_owned())].into_iter().filter(|_| !value.is_empty()).collect();
    GroupByResultRow { labels, reading, share, series: Vec::new(), sums: Vec::new() }
}

#[test]
fn groups_are_a_table() {
    let heap = |value: f64| reading(AggregationMethod::Average, 2 * value as i64, value, "bytes");
    let mut found = report("bytes", heap(2e9));
    found.groups = vec![group("service_name", "billing", heap(4e9), 0.9), group("service_name", "", heap(1e6), 0.1)];
    found.groups_found = 2;
    let expected = "    VALUE  SERVICE_NAME\n 3.73 GiB  billing\n… and 1 more\n";
    assert_eq!(groups(&found, 1, "service_name", &PIPE), expected);
    assert!(groups(&found, 2, "pod", &PIPE).ends_with("\n976.6 KiB  -\n"));
    assert_eq!(as_json(&group_rows(&found))[0]["value"], 4e9);
    found.groups[0].reading = AggregatedProfileValue { processes: 3.0, together: 12e9, ..heap(4e9) };
    assert!(
        groups(&found, 1, "pod", &PIPE).contains("3.73 GiB  billing  per process (11.2 GiB in 3 processes together)\n")
    );
    found.groups[0].reading = reading(AggregationMethod::Rate, 1, 1.8, "cores");
    assert!(groups(&found, 1, "pod", &PIPE).contains("\n1.80 cores  billing  (90.0%)\n"));
}

#[test]
fn a_series_is_a_line() {
    let of = |whole: AggregatedProfileValue| {
        let mut found = report("count", whole.clone());
        let series = vec![Some(1.0), Some(8.0), None, Some(4.0)];
        let sums = vec![Some(2), Some(16), None, Some(8)];
        found.groups = vec![GroupByResultRow { series, sums, ..group("pod", "a", whole, 1.0) }];
        found.step_ms = 1000;
        found.timestamps = vec![0, 1000, 2000, 3000];
        found.from_ms = 500;
        found
    };
    let sums = of(reading(AggregationMethod::Sum, 13, 13.0, "count"));
    let states = of(reading(AggregationMethod::Average, 26, 13.0 / 3.0, "count"));
    let expected = "1970-01-01 00:00:00 to 1970-01-01 00:00:04 UTC, peak 8\n▂█ ▅        13  {pod=\"a\"}\n";
    let head = "1970-01-01 00:00:00 to 1970-01-01 00:00:04 UTC";
    assert_eq!(series(&sums, 60, head, &PIPE), expected);
    assert_eq!(series(&states, 60, head, &PIPE), expected.replace("      13 ", "       4 "));
    assert_eq!(series(&report("count", AggregatedProfileValue::default()), 60, head, &PIPE), "no samples\n");
    assert!(series(&sums, 3, head, &PIPE).contains("\n█▅        13"), "a bar for two steps");
    let csv =
        series_rows(&of(reading(AggregationMethod::Rate, 26, 4.3, "count/s"))).text(CliOutputFormat::Csv).unwrap();
    let lines: Vec<&str> = csv.lines().collect();
    assert_eq!(lines[1], r#"1000,2.0,"{pod=""a""}",500,1.0,count/s,rate"#);
    assert_eq!(lines.len(), 4, "a step without profiles has no row");
    assert_eq!(as_json(&series_rows(&states))[1]["value"], 8.0);
}
