//! Runs Prometheus' own tests if the folder `../shared/promql` contains them. A result may differ only for one of the reasons in [`Reason`].

mod format;

use std::collections::{BTreeMap, BTreeSet};
use std::path::Path;

use async_trait::async_trait;
use flamelake_model::{Labels, StatusError};
use flamelake_testkit::shared::shared_test_data_dir_or_skip;
use parking_lot::Mutex;

use self::format::{Case, Command, Expected, Rows, Value};
use super::memory::{MemorySource, matches};
use crate::document::QueryResult;
use crate::parse::parse_promql_query;
use crate::plan::DEFAULT_LOOKBACK_MS;
use crate::query::{PromqlEvaluationRequest, execute};
use crate::source::{SampleLoadRequest, SeriesSource};
use crate::values::SeriesWithSamples;

/// Why a result differs from Prometheus on purpose.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
enum Reason {
    /// `rate` and `increase` add up amounts. They neither extrapolate nor detect counter resets (`docs/promql.md`).
    Amounts,
    /// The function is not supported. The error message names an alternative.
    Refused,
    /// The query reads native histograms. Values of profiles are plain numbers.
    Histograms,
    /// The query reads a stale marker. Series of profiles have none.
    StaleMarkers,
}

/// The loaded series, and which of them contain histograms or stale markers.
#[derive(Debug, Default)]
struct Store {
    numbers: MemorySource,
    special: BTreeMap<(String, Labels), Reason>,
    /// The reasons for a permitted difference that apply to the series that the current query has read.
    seen: Mutex<BTreeSet<Reason>>,
}

impl Store {
    fn add(&mut self, series: BTreeMap<(String, Labels), Vec<(i64, Value)>>) {
        for (name, values) in series {
            let points = self.numbers.0.entry(name.clone()).or_default();
            for (at, value) in values {
                let reason = match value {
                    Value::Number(value) => {
                        // Prometheus ignores a second sample at the same time.
                        if let Err(place) = points.binary_search_by_key(&at, |(at, _)| *at) {
                            points.insert(place, (at, value));
                        }
                        continue;
                    }
                    Value::Histogram => Reason::Histograms,
                    Value::Stale => Reason::StaleMarkers,
                };
                self.special.insert(name.clone(), reason);
            }
        }
    }
}

#[async_trait]
impl SeriesSource for Store {
    async fn load(&self, load: &SampleLoadRequest) -> Result<Vec<SeriesWithSamples>, StatusError> {
        let touched = self.special.iter().filter(|((name, labels), _)| matches(&load.matchers, name, labels));
        self.seen.lock().extend(touched.map(|(_, reason)| *reason));
        self.numbers.load(load).await
    }
}

fn rows(case: &Case, answer: QueryResult) -> Rows {
    let name = |name: Option<&str>| name.unwrap_or_default().to_owned();
    let nameless = |values| vec![((String::new(), Labels::default()), values)];
    match answer {
        QueryResult::Scalar(_, value) => nameless(vec![Some(value)]),
        QueryResult::Numbers(_, values) => nameless(values.into_iter().map(Some).collect()),
        QueryResult::Text(_, text) => vec![((text, Labels::default()), Vec::new())],
        QueryResult::Vector(_, vector) | QueryResult::Matrix(_, vector) => {
            let row =
                |one: &crate::values::Series| ((name(one.name.as_deref()), one.labels.clone()), one.values.clone());
            vector.series.iter().map(row).collect()
        }
        QueryResult::Samples(all) => {
            let at =
                |one: &SeriesWithSamples, at: i64| one.points.iter().find(|point| point.0 == at).map(|point| point.1);
            let row = |one: &SeriesWithSamples| {
                let values = case.shown.iter().map(|moment| at(one, moment)).collect();
                ((name(one.name.as_deref()), one.labels.clone()), values)
            };
            all.iter().map(row).collect()
        }
    }
}

fn play(store: &Store, case: &Case) -> Result<Rows, StatusError> {
    let Case { steps, instant, .. } = *case;
    let query = parse_promql_query(&case.query)?;
    let lookback_ms = DEFAULT_LOOKBACK_MS;
    let samples_max = 1_000_000;
    // Push-down is off, because it is exact only for whole numbers below 2^53, and these files add 1 to 1e100. The module `laws` tests
    // push-down.
    let question =
        PromqlEvaluationRequest { query, steps, instant, lookback_ms, samples_max, range_ms_max: 0, push_down: false };
    let runtime = tokio::runtime::Builder::new_current_thread().build().unwrap();
    let shown = case.clone();
    runtime.block_on(execute(store, question, move |answer| rows(&shown, answer)))
}

/// Describes how the result differs from the expectation. Returns `None` if they match.
fn difference(case: &Case, found: &Result<Rows, StatusError>) -> Option<String> {
    match (&case.expected, found) {
        (Expected::Failure, Err(_)) => None,
        (_, Err(error)) => Some(error.message.clone()),
        (Expected::Series(expected), Ok(found)) => {
            let mut expected = expected.clone();
            let mut found = found.clone();
            // The files omit missing values at the end of a row.
            for (_, values) in expected.iter_mut().chain(&mut found) {
                values.truncate(values.iter().rposition(Option::is_some).map_or(0, |last| last + 1));
            }
            if !case.is_ordered {
                expected.sort_by(|one, other| one.0.cmp(&other.0));
                found.sort_by(|one, other| one.0.cmp(&other.0));
            }
            let same = expected.len() == found.len()
                && expected.iter().zip(&found).all(|(one, other)| one.0 == other.0 && same_values(&one.1, &other.1));
            (!same).then(|| format!("expected {expected:?}\n      found    {found:?}"))
        }
        (Expected::Failure | Expected::Unknown, Ok(found)) => Some(format!("found {found:?}")),
    }
}

fn same_values(one: &[Option<f64>], other: &[Option<f64>]) -> bool {
    let close = |one: f64, other: f64| {
        one == other
            || (one.is_nan() && other.is_nan())
            || (one != 0.0 && other != 0.0 && (one - other).abs() < 1e-6 * (one.abs() + other.abs()).min(f64::MAX))
    };
    one.len() == other.len()
        && one.iter().zip(other).all(|pair| match pair {
            (Some(one), Some(other)) => close(*one, *other),
            (one, other) => one.is_none() && other.is_none(),
        })
}

/// Returns the reason that permits this difference, if there is one.
fn reason(store: &Store, case: &Case, found: &Result<Rows, StatusError>) -> Option<Reason> {
    if found.as_ref().is_err_and(|error| error.message.contains("is not supported: ")) {
        return Some(Reason::Refused);
    }
    if matches!(case.expected, Expected::Unknown) {
        return Some(Reason::Histograms);
    }
    if let Some(reason) = store.seen.lock().first() {
        return Some(*reason);
    }
    ["rate(", "increase("].iter().any(|call| case.query.contains(call)).then_some(Reason::Amounts)
}

/// Number of results per reason. `None` counts the results that match.
type Counts = BTreeMap<Option<Reason>, usize>;

fn play_file(path: &Path, counts: &mut Counts, wrong: &mut Vec<String>) {
    let text = std::fs::read_to_string(path).unwrap();
    let mut store = Store::default();
    for command in format::read(&text) {
        let case = match command {
            Command::Clear => {
                store = Store::default();
                continue;
            }
            Command::Load(series) => {
                store.add(series);
                continue;
            }
            Command::Eval(case) => case,
        };
        store.seen.lock().clear();
        let found = play(&store, &case);
        let difference = difference(&case, &found);
        let reason = difference.as_ref().and_then(|_| reason(&store, &case, &found));
        match difference {
            Some(difference) if reason.is_none() => {
                let file = path.file_name().unwrap_or_default().display();
                wrong.push(format!("{file}:{} {}\n      {difference}", case.line, case.query));
            }
            _ => *counts.entry(reason).or_default() += 1,
        }
    }
}

#[test]
fn prometheus_own_tests_pass_but_for_what_differs_on_purpose() {
    const WHO: &str = "prometheus_own_tests_pass_but_for_what_differs_on_purpose";
    let Some(folder) = shared_test_data_dir_or_skip(WHO).map(|shared| shared.join("promql")) else { return };
    let files = std::fs::read_dir(&folder).into_iter().flatten().map(|entry| entry.unwrap().path());
    let mut files: Vec<_> =
        files.filter(|path| path.extension().is_some_and(|extension| extension == "test")).collect();
    files.sort();
    if files.is_empty() {
        flamelake_testkit::report_skipped_test(
            WHO,
            flamelake_testkit::MissingTestPrerequisite::SharedData,
            "the shared folder has no promql/*.test",
        );
        return;
    }
    let mut counts = Counts::new();
    let mut wrong = Vec::new();
    for file in &files {
        play_file(file, &mut counts, &mut wrong);
    }
    assert!(
        wrong.is_empty(),
        "{} results differ without a reason, others: {counts:?}:\n  {}",
        wrong.len(),
        wrong.join("\n  ")
    );
    let expected = counts.get(&None).copied().unwrap_or_default();
    assert!(expected > counts.values().sum::<usize>() / 2, "most results must match: {counts:?}");
}
