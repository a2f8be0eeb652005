//! `/prometheus/federate` returns current values in the Prometheus text format, so that a Prometheus can scrape, store and alert on them.
//!
//! As in Prometheus, `match[]` accepts selectors. It also accepts any expression whose results have metric names.

use std::collections::BTreeMap;
use std::fmt::{self, Write as _};
use std::sync::Arc;

use axum::extract::{RawQuery, State};
use axum::response::{IntoResponse as _, Response};
use flamelake_model::selector::quote;
use flamelake_model::{Labels, PossiblyIncompleteAnswer, StatusError};
use flamelake_promql::document::PlainDecimalFormatter;
use flamelake_promql::{self as promql, EvaluationTimes, ParsedPromqlQuery, promql_execution_error};
use flamelake_query_frontend::notices::{PARTIAL_HEADER, RequestHead, partial_header};
use flamelake_rpc::large_answers::run_blocking;
use http::header;

use crate::call::{ApiError, Prometheus};
use crate::params::invalid;
use crate::source::ProfileSource;

/// The value of a sample, and its timestamp if it has one.
type Sample = (f64, Option<i64>);

/// Samples, keyed by metric name and labels.
type Samples = BTreeMap<(Arc<str>, Labels), Sample>;

pub(super) async fn federate(
    State(state): State<Arc<Prometheus>>,
    head: RequestHead,
    RawQuery(query_string): RawQuery,
) -> Result<Response, ApiError> {
    let call = state.call(&head, query_string.as_deref(), &[])?;
    let steps = EvaluationTimes::single(state.api.frontend.now().0.0);
    let mut requests = Vec::new();
    for text in call.params.all("match[]") {
        let query = promql::parse_promql_query(text).map_err(|error| invalid("match[]", &error.message))?;
        requests.push(state.build_request(&call, query, steps, true)?);
    }
    let description = call.describe_matches("promql-federate", (steps.start, steps.start));
    let source = ProfileSource::new(&state.api, &call.request);
    let work = async {
        let mut samples = Samples::new();
        for request in requests {
            let query = request.query.clone();
            let part = promql::evaluate_instant_query(&source, request).await?;
            let add = move || {
                samples.extend(named(&query, part)?);
                Ok::<_, StatusError>(samples)
            };
            samples = run_blocking(add).await??;
        }
        Ok(samples)
    };
    let PossiblyIncompleteAnswer { value: samples, excluded } = state.run(&call, description, Box::pin(work)).await?;
    let accepted = head.headers.get(header::ACCEPT).and_then(|accept| accept.to_str().ok()).unwrap_or_default();
    let utf8 = accepted.replace(' ', "").contains("escaping=allow-utf-8");
    let kind = if utf8 {
        "text/plain; version=1.0.0; charset=utf-8; escaping=allow-utf-8"
    } else {
        "text/plain; version=0.0.4; charset=utf-8"
    };
    let text = run_blocking(move || text(&samples, utf8).unwrap_or_default()).await?;
    let mut response = ([(header::CONTENT_TYPE, kind)], text).into_response();
    if let Some(value) = partial_header(&excluded) {
        response.headers_mut().insert(PARTIAL_HEADER, value);
    }
    Ok(response)
}

/// Converts the results of a PromQL query to a map by metric name and labels. Fails if a result has no metric name.
fn named(query: &ParsedPromqlQuery, found: Vec<promql::InstantSample>) -> Result<Samples, StatusError> {
    let named = |sample: promql::InstantSample| {
        let promql::InstantSample { name, labels, value, time_ms } = sample;
        let name = name.ok_or_else(|| {
            promql_execution_error(format!(
                "the result of {query} has no name: set a metric name, for example with label_replace({query}, \"__name__\", \"my_metric\", \"\", \"\")"
            ))
        })?;
        Ok(((name, labels), (value, time_ms)))
    };
    found.into_iter().map(named).collect()
}

/// Writes the text exposition format. Unless the scraper accepts UTF-8 names, invalid characters in names become underscores.
fn text(samples: &Samples, utf8: bool) -> Result<String, fmt::Error> {
    let mut out = String::new();
    let mut last = None;
    for ((name, labels), (value, time)) in samples {
        let plain = plain_name(name, utf8, true);
        if last != Some(name) {
            writeln!(out, "# TYPE {} untyped", plain.as_deref().map_or_else(|| quote(name), str::to_owned))?;
            last = Some(name);
        }
        let mut inside: Vec<String> = if plain.is_none() { vec![quote(name)] } else { Vec::new() };
        inside.extend(exposed(labels, utf8).iter().map(|(name, value)| format!("{name}={}", quote(value))));
        out.push_str(&plain.unwrap_or_default());
        if !inside.is_empty() {
            write!(out, "{{{}}}", inside.join(","))?;
        }
        write!(out, " {}", PlainDecimalFormatter(*value))?;
        if let Some(time) = time {
            write!(out, " {time}")?;
        }
        out.push('\n');
    }
    Ok(out)
}

/// Returns the labels as they are written in the exposition.
///
/// Names that become equal through escaping, such as `service.name` and `service_name`, are merged, because scrapers reject duplicate
/// names. Different values are joined with `;`, as OpenTelemetry does for Prometheus.
fn exposed(labels: &Labels, utf8: bool) -> Vec<(String, String)> {
    let mut exposed: Vec<(String, String)> = Vec::new();
    for label in labels.iter() {
        let name = plain_name(&label.name, utf8, false).unwrap_or_else(|| quote(&label.name));
        match exposed.iter_mut().find(|(known, _)| *known == name) {
            None => exposed.push((name, (*label.value).to_owned())),
            Some((_, value)) if value.split(';').any(|part| part == &*label.value) => {}
            Some((_, value)) => {
                value.push(';');
                value.push_str(&label.value);
            }
        }
    }
    exposed
}

/// Returns the name for use without quotes, or `None` if it must be quoted. Without `utf8`, invalid characters become underscores instead.
/// `colons` allows colons, which are valid only in metric names.
fn plain_name(name: &str, utf8: bool, colons: bool) -> Option<String> {
    let fits = |at: usize, char: char| {
        char.is_ascii_alphabetic() || char == '_' || (colons && char == ':') || (at > 0 && char.is_ascii_digit())
    };
    if !name.is_empty() && name.chars().enumerate().all(|(at, char)| fits(at, char)) {
        return Some(name.to_owned());
    }
    let plain = || name.chars().enumerate().map(|(at, char)| if fits(at, char) { char } else { '_' }).collect();
    (!utf8).then(plain)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn names_that_become_alike_are_one_label() {
        let text = |pairs: &[(&str, &str)], utf8| {
            text(&Samples::from([(("m".into(), Labels::from_pairs(pairs.iter().copied())), (1.0, None))]), utf8)
                .unwrap()
        };
        let otlp = [("service.name", "shop"), ("service_name", "shop"), ("k8s.pod", "a"), ("k8s_pod", "b")];
        assert_eq!(text(&otlp, false), "# TYPE m untyped\nm{k8s_pod=\"a;b\",service_name=\"shop\"} 1\n");
        assert!(text(&otlp, true).contains("\"service.name\"=\"shop\",service_name=\"shop\""));
    }

    #[test]
    fn samples_are_exposed_as_text() {
        let labels = Labels::from_pairs([("a.b", "x\"\n"), ("c", "1")]);
        let samples = Samples::from([
            (("m".into(), labels.clone()), (1.5, Some(12))),
            (("m".into(), Labels::default()), (f64::NAN, None)),
            (("job:m".into(), Labels::default()), (1.0, None)),
            (("my metric".into(), labels), (1e22, None)),
        ]);
        assert_eq!(
            text(&samples, true).unwrap(),
            "# TYPE job:m untyped\njob:m 1\n# TYPE m untyped\nm NaN\nm{\"a.b\"=\"x\\\"\\n\",c=\"1\"} 1.5 12\n# TYPE \"my metric\" untyped\n\
             {\"my metric\",\"a.b\"=\"x\\\"\\n\",c=\"1\"} 10000000000000000000000\n"
        );
        assert_eq!(
            text(&samples, false).unwrap(),
            "# TYPE job:m untyped\njob:m 1\n# TYPE m untyped\nm NaN\nm{a_b=\"x\\\"\\n\",c=\"1\"} 1.5 12\n# TYPE my_metric untyped\n\
             my_metric{a_b=\"x\\\"\\n\",c=\"1\"} 10000000000000000000000\n"
        );
    }
}
