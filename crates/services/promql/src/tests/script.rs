//! Parses and runs test scripts in this format:
//!
//! ```text
//! load 1m                                     # then one line per series, with one value per step (_ for no value)
//!   PROFILE{pod="a"} 1 2 _ 4
//! eval [ours] instant at 90s EXPRESSION       # then one line per series, in any order unless `ordered` is given
//!   {pod="a"} 3
//! eval [ours] range from 0 to 2m step 1m EXPRESSION
//!   {pod="a"} 1 2 _
//! fail instant at 90s EXPRESSION              # then a part of the error message
//!   many-to-many
//! ```

use flamelake_model::{Labels, StatusError, label_name};

use super::memory::MemorySource;
use crate::document::QueryResult;
use crate::parse::{parse_duration_ms, parse_promql_query};
use crate::plan::DEFAULT_LOOKBACK_MS;
use crate::query::{PromqlEvaluationRequest, execute};
use crate::values::{EvaluationTimes, Series};

/// One `eval` or `fail` command with its expected result.
#[derive(Clone, Debug)]
pub(super) struct Case {
    pub(super) line: usize,
    pub(super) steps: EvaluationTimes,
    pub(super) instant: bool,
    pub(super) query: String,
    pub(super) expected: Expected,
    /// The result intentionally differs from Prometheus, so promtool does not check it.
    pub(super) ours: bool,
}

#[derive(Clone, Debug)]
pub(super) enum Expected {
    /// The expected series: name and labels as written in the script, and the values.
    Series {
        ordered: bool,
        series: Vec<(String, Vec<Option<f64>>)>,
    },
    Error(String),
}

#[derive(Clone, Debug, Default)]
pub(super) struct Script {
    pub(super) step_ms: i64,
    /// The loaded series: name and labels as written in the script, and the values.
    pub(super) series: Vec<(String, Vec<Option<f64>>)>,
    pub(super) cases: Vec<Case>,
}

impl Script {
    pub(super) fn memory(&self) -> MemorySource {
        let series = self.series.iter().map(|(text, values)| {
            let times = (0..).map(|step| step * self.step_ms);
            (metric(text), times.zip(values).filter_map(|(at, value)| Some((at, (*value)?))).collect())
        });
        MemorySource(series.collect())
    }
}

/// Parses the scripts in a text. Each `load` starts a new script.
pub(super) fn read(text: &str) -> Vec<Script> {
    let mut scripts: Vec<Script> = Vec::new();
    for (number, line) in text.lines().enumerate() {
        let words: Vec<&str> = line.split_whitespace().collect();
        match words.as_slice() {
            [] => {}
            [first, ..] if first.starts_with('#') => {}
            ["load", step] => {
                scripts.push(Script { step_ms: parse_duration_ms(step).expect("a step"), ..Script::default() });
            }
            ["eval" | "fail", ..] => scripts.last_mut().expect("a load").cases.push(case(number + 1, line)),
            _ => row(scripts.last_mut().expect("a load"), line.trim()),
        }
    }
    scripts
}

pub(super) fn moment(text: &str) -> i64 {
    if text == "0" { 0 } else { parse_duration_ms(text).expect("a moment") }
}

fn case(line: usize, text: &str) -> Case {
    let mut words = text.split_whitespace().peekable();
    let fails = words.next() == Some("fail");
    let mut flag = |flag: &str| words.next_if(|word| *word == flag).is_some();
    let ours = flag("ours");
    let ordered = flag("ordered");
    let mut word = || words.next().expect("a word");
    let instant = word() == "instant";
    let steps = if instant {
        word();
        EvaluationTimes::single(moment(word()))
    } else {
        let [_, start, _, end, _, step] = std::array::from_fn(|_| word());
        EvaluationTimes::new(moment(start), moment(end), moment(step))
    };
    let query = words.collect::<Vec<_>>().join(" ");
    let series = Expected::Series { ordered, series: Vec::new() };
    let expected = if fails { Expected::Error(String::new()) } else { series };
    Case { line, steps, instant, query, expected, ours }
}

/// Adds an indented line: a series to load, or part of the last case's expected result.
fn row(script: &mut Script, line: &str) {
    match script.cases.last_mut().map(|case| &mut case.expected) {
        None => script.series.push(series(line)),
        Some(Expected::Series { series: all, .. }) => all.push(series(line)),
        Some(Expected::Error(text)) => line.clone_into(text),
    }
}

fn series(line: &str) -> (String, Vec<Option<f64>>) {
    let split = line.rfind('}').map_or_else(|| line.find(' ').unwrap_or(0), |at| at + 1);
    let (metric, values) = line.split_at(split);
    let value = |text: &str| (text != "_").then(|| text.parse::<f64>().expect("a value"));
    (metric.to_owned(), values.split_whitespace().map(value).collect())
}

/// Parses a name and labels. A line with only values has neither.
pub(super) fn metric(text: &str) -> (String, Labels) {
    if text.is_empty() || text == "{}" {
        return (String::new(), Labels::default());
    }
    let crate::ast::Expr::Instant(selector) = parse_promql_query(text).expect("a series").root else {
        panic!("{text} is no series")
    };
    let pairs: Vec<(String, String)> =
        selector.matchers.iter().map(|matcher| (matcher.name().to_owned(), matcher.value().to_owned())).collect();
    let labels = Labels::from_pairs(pairs);
    let name = labels.value_or_empty(label_name::NAME).to_owned();
    (name, labels.without(&[label_name::NAME]))
}

/// A result in the same form as an expectation.
type Rows = Vec<((String, Labels), Vec<Option<f64>>)>;

pub(super) fn rows(answer: QueryResult) -> Rows {
    let one = |series: &Series| {
        let name = series.name.as_deref().unwrap_or_default().to_owned();
        ((name, series.labels.clone()), series.values.clone())
    };
    match answer {
        QueryResult::Scalar(_, value) => vec![((String::new(), Labels::default()), vec![Some(value)])],
        QueryResult::Numbers(_, values) => {
            vec![((String::new(), Labels::default()), values.into_iter().map(Some).collect())]
        }
        QueryResult::Vector(_, vector) | QueryResult::Matrix(_, vector) => vector.series.iter().map(one).collect(),
        QueryResult::Text(_, text) => vec![((text, Labels::default()), Vec::new())],
        QueryResult::Samples(all) => all
            .into_iter()
            .map(|series| {
                let name = series.name.as_deref().unwrap_or_default().to_owned();
                ((name, series.labels), series.points.iter().map(|(_, value)| Some(*value)).collect())
            })
            .collect(),
    }
}

fn question(case: &Case, push_down: bool) -> Result<PromqlEvaluationRequest, StatusError> {
    Ok(PromqlEvaluationRequest {
        query: parse_promql_query(&case.query)?,
        steps: case.steps,
        instant: case.instant,
        lookback_ms: DEFAULT_LOOKBACK_MS,
        samples_max: 100_000,
        range_ms_max: 0,
        push_down,
    })
}

pub(super) fn run(memory: &MemorySource, question: PromqlEvaluationRequest) -> Result<Rows, StatusError> {
    let runtime = tokio::runtime::Builder::new_current_thread().build().unwrap();
    runtime.block_on(execute(memory, question, rows))
}

/// Runs every case with and without push-down.
pub(super) fn check(text: &str) {
    for script in read(text) {
        let memory = script.memory();
        for case in &script.cases {
            for push_down in [true, false] {
                check_case(case, question(case, push_down).and_then(|question| run(&memory, question)));
            }
        }
    }
}

fn check_case(case: &Case, found: Result<Rows, StatusError>) {
    let at = format!("line {}: {}", case.line, case.query);
    match (&case.expected, found) {
        (Expected::Error(part), Err(error)) => assert!(error.message.contains(part), "{at}: {}", error.message),
        (Expected::Error(_), Ok(rows)) => panic!("{at}: {rows:?}"),
        (Expected::Series { .. }, Err(error)) => panic!("{at}: {}", error.message),
        (Expected::Series { ordered, series }, Ok(mut found)) => {
            let mut expected: Rows = series.iter().map(|(text, values)| (metric(text), values.clone())).collect();
            if !ordered {
                expected.sort_by(|one, other| one.0.cmp(&other.0));
                found.sort_by(|one, other| one.0.cmp(&other.0));
            }
            assert!(same(&expected, &found), "{at}:\nexpected {expected:?}\nfound    {found:?}");
        }
    }
}

/// Compares results, treating NaN as equal to itself and ignoring differences in the last bits.
pub(super) fn same(one: &Rows, other: &Rows) -> bool {
    let close = |one: f64, other: f64| {
        one == other || (one.is_nan() && other.is_nan()) || (one - other).abs() <= 1e-12 * one.abs().max(other.abs())
    };
    let values = |one: &[Option<f64>], other: &[Option<f64>]| {
        one.len() == other.len()
            && one.iter().zip(other).all(|pair| match pair {
                (Some(one), Some(other)) => close(*one, *other),
                (one, other) => one.is_none() && other.is_none(),
            })
    };
    one.len() == other.len() && one.iter().zip(other).all(|(one, other)| one.0 == other.0 && values(&one.1, &other.1))
}
