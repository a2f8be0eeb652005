//! Reads the format of Prometheus' tests. Expectations about warnings are ignored, because our evaluator has no warnings.

use std::collections::BTreeMap;

use flamelake_model::Labels;
use flamelake_model::selector::unquote;

use super::super::script::{metric, moment};
use crate::parse::parse_duration_ms;
use crate::values::EvaluationTimes;

/// A value in a test file.
#[derive(Clone, Copy, Debug, PartialEq)]
pub(super) enum Value {
    Number(f64),
    Histogram,
    Stale,
}

/// Names, labels and values of a result.
pub(super) type Rows = Vec<((String, Labels), Vec<Option<f64>>)>;

#[derive(Clone, Debug)]
pub(super) enum Expected {
    Series(Rows),
    /// The expected result contains histograms.
    Unknown,
    Failure,
}

#[derive(Clone, Debug)]
pub(super) struct Case {
    pub(super) line: usize,
    pub(super) query: String,
    pub(super) steps: EvaluationTimes,
    pub(super) instant: bool,
    pub(super) expected: Expected,
    pub(super) is_ordered: bool,
    /// Time steps of the expected values. Differs from `steps` if the result is a range vector.
    pub(super) shown: EvaluationTimes,
}

#[derive(Clone, Debug)]
pub(super) enum Command {
    Clear,
    Load(BTreeMap<(String, Labels), Vec<(i64, Value)>>),
    Eval(Case),
}

/// Parses a test file.
pub(super) fn read(text: &str) -> Vec<Command> {
    let mut commands = Vec::new();
    let mut step_ms = 0;
    for (number, line) in text.lines().enumerate() {
        let line = line.trim();
        let (first, rest) = word(line);
        match first {
            "" => {}
            _ if first.starts_with('#') => {}
            "clear" => commands.push(Command::Clear),
            // The native histograms that `load_with_nhcb` derives from these series are not created.
            "load" | "load_with_nhcb" => {
                step_ms = parse_duration_ms(rest).expect("a step");
                commands.push(Command::Load(BTreeMap::new()));
            }
            "eval" | "eval_fail" => commands.push(Command::Eval(case(number + 1, first, rest))),
            _ => match commands.last_mut().expect("a command") {
                Command::Clear => panic!("line {}: {line}", number + 1),
                Command::Load(series) => {
                    let (name, values) = series_of(line);
                    let times = (0..).map(|step| step * step_ms);
                    let points = times.zip(values).filter_map(|(at, value)| Some((at, value?)));
                    // If a series is listed twice, the last line counts.
                    series.insert(name, points.collect());
                }
                Command::Eval(case) if first == "expect" => expect(case, rest),
                Command::Eval(case) => row(case, line),
            },
        }
    }
    commands
}

/// Splits off the first word.
fn word(text: &str) -> (&str, &str) {
    let text = text.trim_start();
    text.split_once(char::is_whitespace).map_or((text, ""), |(word, rest)| (word, rest.trim_start()))
}

/// Splits off a range such as `from 10s to 1m step 10s`.
fn range(text: &str) -> (EvaluationTimes, &str) {
    let mut rest = text;
    let mut next = || {
        let (found, after) = word(rest);
        rest = after;
        found
    };
    let [_, start, _, end, _, step] = std::array::from_fn(|_| next());
    (EvaluationTimes::new(moment(start), moment(end), moment(step)), rest)
}

fn case(line: usize, command: &str, text: &str) -> Case {
    let (kind, rest) = word(text);
    let instant = kind == "instant";
    let (steps, query) = if instant {
        let (at, query) = word(word(rest).1);
        (EvaluationTimes::single(moment(at)), query)
    } else {
        range(rest)
    };
    let expected = if command == "eval_fail" { Expected::Failure } else { Expected::Series(Vec::new()) };
    Case { line, query: query.to_owned(), steps, instant, expected, is_ordered: false, shown: steps }
}

fn expect(case: &mut Case, text: &str) {
    match word(text) {
        ("ordered", _) => case.is_ordered = true,
        ("fail", _) => case.expected = Expected::Failure,
        ("string", text) => {
            let text = unquote(text).expect("a string").text;
            case.expected = Expected::Series(vec![((text, Labels::default()), Vec::new())]);
        }
        ("range", vector) => case.shown = range(word(vector).1).0,
        ("warn" | "info" | "no_warn" | "no_info", _) => {}
        other => panic!("line {}: {other:?}", case.line),
    }
}

fn row(case: &mut Case, line: &str) {
    let (name, values) = series_of(line);
    let is_number = |value: &Option<Value>| !matches!(value, Some(Value::Histogram | Value::Stale));
    match &mut case.expected {
        Expected::Series(all) if values.iter().all(is_number) => {
            let number = |value| if let Some(Value::Number(number)) = value { Some(number) } else { None };
            all.push((name, values.into_iter().map(number).collect()));
        }
        expected => *expected = Expected::Unknown,
    }
}

/// Parses a series with its values.
fn series_of(line: &str) -> ((String, Labels), Vec<Option<Value>>) {
    let (name, values) = line.split_at(name_end(line));
    (metric(name.trim()), values_of(values))
}

/// Length of the name and labels at the start of a line; 0 if the line has only values.
fn name_end(line: &str) -> usize {
    let name = line.find(|char: char| !(char.is_ascii_alphanumeric() || "_:".contains(char))).unwrap_or(line.len());
    let is_number = line[..name].parse::<f64>().is_ok();
    if is_number || line[name..].starts_with("{{") || !line[name..].starts_with('{') {
        let has_name = line.starts_with(|char: char| char.is_ascii_alphabetic() || char == '_') && !is_number;
        return if has_name { name } else { 0 };
    }
    let mut quoted = false;
    let mut escaped = false;
    for (at, char) in line.char_indices().skip(name) {
        match char {
            _ if escaped => escaped = false,
            '\\' => escaped = true,
            '"' => quoted = !quoted,
            '}' if !quoted => return at + 1,
            _ => {}
        }
    }
    line.len()
}

/// Parses values such as `0+10x3 _ stale 7 {{count:1}}x2`. The number after `x` says how many values follow the first one.
fn values_of(text: &str) -> Vec<Option<Value>> {
    let mut values = Vec::new();
    let mut rest = text.trim();
    while !rest.is_empty() {
        let mut end = 0;
        while let Some(braces) = rest[end..].find("{{").filter(|at| !rest[end..end + at].contains(char::is_whitespace))
        {
            end += braces + rest[end + braces..].find("}}").expect("the end of a histogram") + 2;
        }
        end += rest[end..].find(char::is_whitespace).unwrap_or(rest.len() - end);
        values.extend(repeated(&rest[..end]));
        rest = rest[end..].trim_start();
    }
    values
}

fn repeated(text: &str) -> Vec<Option<Value>> {
    let (value, times) = text
        .rsplit_once('x')
        .and_then(|(value, times)| Some((value, times.parse::<usize>().ok()?)))
        .map_or((text, None), |(value, times)| (value, Some(times)));
    match value {
        "_" => return vec![None; times.unwrap_or(1)],
        "stale" => return vec![Some(Value::Stale)],
        _ if value.starts_with("{{") => return vec![Some(Value::Histogram); times.unwrap_or(0) + 1],
        _ => {}
    }
    // The increment starts at the first sign that is not part of an exponent.
    let signs = value
        .char_indices()
        .skip(1)
        .zip(value.chars())
        .filter(|((_, sign), before)| matches!(sign, '+' | '-') && !matches!(before, 'e' | 'E'));
    let split = signs.map(|((at, _), _)| at).next().unwrap_or(value.len());
    let (start, step) = value.split_at(split);
    let number = |text: &str| text.parse::<f64>().unwrap_or_else(|_| panic!("{text:?} is no value"));
    let step = if step.is_empty() { 0.0 } else { number(step) };
    let start = number(start);
    (0..=times.unwrap_or(0)).map(|at| Some(Value::Number(start + step * at as f64))).collect()
}

#[test]
fn values_are_written_in_short() {
    let numbers = |text: &str| -> Vec<f64> {
        values_of(text)
            .into_iter()
            .map(|value| if let Some(Value::Number(number)) = value { number } else { f64::NAN })
            .collect()
    };
    assert_eq!(numbers("0+10x2 7 1-2x1"), [0.0, 10.0, 20.0, 7.0, 1.0, -1.0]);
    assert_eq!(numbers("1e+3 -1e-1 0x1 -Inf"), [1000.0, -0.1, 0.0, 0.0, f64::NEG_INFINITY]);
    let histogram = Some(Value::Histogram);
    assert_eq!(
        values_of("_x2 {{sum:1 count:2}}+{{sum:1}}x1 stale"),
        [None, None, histogram, histogram, Some(Value::Stale)]
    );
    assert_eq!(series_of(r#"a:b{x="}", y="1"} 5"#).0.1.len(), 2);
    assert_eq!(series_of("NaN").0.0, "");
}
