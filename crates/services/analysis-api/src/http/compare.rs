//! `POST /api/v1/compare` reports how the cost of two sets of profiles differs, as JSON, Markdown or SVG.

use std::sync::Arc;

use axum::body::Body;
use axum::extract::{RawQuery, State};
use axum::response::{IntoResponse as _, Response};
use flamelake_comparison::compare::{Comparison, ProfileComparisonOptions};
use flamelake_model::{StatusError, TimestampMs};
use flamelake_query_frontend::check::{FunctionSeriesInput, SampleFilterInput};
use flamelake_query_frontend::describe::Describe as _;
use flamelake_query_frontend::http::{Params, answer, json, time};
use flamelake_query_frontend::notices::RequestHead;
use flamelake_query_frontend::owners::NarrowedRequest;
use flamelake_query_frontend::request::Request;
use flamelake_rpc::HttpError;
use flamelake_wire::compare::{CompareRequest, ComparisonSideRequest, TimestampOrTimeExpression};
use http::header;

use super::Routes;
use crate::AnalysisApi;

/// The maximum size of the request body.
const BODY_BYTES_MAX: usize = 256 * 1024;
/// The largest `limit` that a request may set. With `all_functions`, `LIMIT_OF_ALL_MAX` applies instead.
const LIMIT_MAX: usize = 1_000;
const LIMIT_OF_ALL_MAX: usize = 100_000;
/// The maximum number of time ranges in the baseline, and also in the candidate.
const RANGES_MAX: usize = 400;

/// The format of the response.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum OutputFormat {
    Json,
    Markdown,
    Svg,
}

pub(super) async fn compare(
    State(routes): State<Arc<Routes>>,
    head: RequestHead,
    RawQuery(query): RawQuery,
    body: Body,
) -> Result<Response, HttpError> {
    let request = routes.request(&head)?;
    let params = Params::new(query);
    let api = &routes.api;
    let form = form(params.get("format"))?;
    let body = axum::body::to_bytes(body, BODY_BYTES_MAX).await.map_err(|_| {
        StatusError::invalid_argument(format!(
            "the request body could not be read, or is larger than {BODY_BYTES_MAX} bytes"
        ))
    })?;
    let message = parse(&body)?;
    let options = check_options(&message)?;
    let now = api.frontend.now().0;
    let baseline = list_inputs(&message, &message.baseline, "baseline", now)?;
    let candidate = list_inputs(&message, &message.candidate, "candidate", now)?;
    let work = compare_by_owner(api, &request, [&baseline, &candidate], options);
    let description = candidate.add_to(baseline.describe("compare"));
    let mut found = Box::pin(api.frontend.run(&request, description, work)).await?;
    // If the garbage collector has become more expensive, compare the allocations too, to find the code that causes its work.
    if found.value.is_garbage_collection_regression() {
        let [before, after] = [baseline, candidate].map(|ranges| {
            ranges
                .into_iter()
                .map(|it| FunctionSeriesInput { profile_type: "alloc".to_owned(), ..it })
                .collect::<Vec<_>>()
        });
        let work = compare_by_owner(
            api,
            &request,
            [&before, &after],
            ProfileComparisonOptions { all_functions: false, ..options },
        );
        let description = after.add_to(before.describe("compare"));
        // Most services have no allocation profiles. The comparison is valid without them, so an error is ignored.
        if let Ok(allocations) = Box::pin(api.frontend.run(&request, description, work)).await {
            found.value.add_garbage_collection_note(&allocations.value);
        }
    }
    let (kind, write): (&'static str, fn(&Comparison) -> String) = match form {
        OutputFormat::Json => return json(found.map(|found| move || Ok(found))).await,
        OutputFormat::Markdown => ("text/markdown; charset=utf-8", Comparison::to_markdown),
        OutputFormat::Svg => ("image/svg+xml", Comparison::to_svg_chart),
    };
    let text = flamelake_rpc::large_answers::run_blocking(move || found.map(|found| write(&found))).await?;
    Ok(answer(text, |text| ([(header::CONTENT_TYPE, kind)], text).into_response()))
}

async fn compare_by_owner(
    api: &AnalysisApi,
    request: &Request,
    sides: [&[FunctionSeriesInput]; 2],
    options: ProfileComparisonOptions,
) -> Result<Comparison, StatusError> {
    let NarrowedRequest { request, note } = Box::pin(api.frontend.narrow_comparison(request, sides)).await?;
    let mut comparison = Box::pin(api.compare(&request, sides, options)).await?;
    comparison.notes.splice(0..0, note);
    Ok(comparison)
}

/// Parses the request body. Malformed input gives an error with an example of a valid request.
fn parse(body: &[u8]) -> Result<CompareRequest, StatusError> {
    serde_json::from_slice(body).map_err(|error| {
        StatusError::invalid_argument(format!(
            "{error}: send {{\"profile_type\": …, \"baseline\": {{\"query\": \"{{version=\\\"1\\\"}}\", \"from\": \"now-2h\", \
             \"until\": \"now-1h\"}}, \"candidate\": {{\"query\": …, \"from\": \"now-1h\"}}}}"
        ))
    })
}

fn form(text: &str) -> Result<OutputFormat, StatusError> {
    match text {
        "" | "json" => Ok(OutputFormat::Json),
        "markdown" => Ok(OutputFormat::Markdown),
        "svg" => Ok(OutputFormat::Svg),
        other => Err(StatusError::invalid_argument(format!("format must be json, markdown or svg, not {other:?}"))),
    }
}

fn check_options(message: &CompareRequest) -> Result<ProfileComparisonOptions, StatusError> {
    let usual = ProfileComparisonOptions::default();
    let confidence = message.confidence.unwrap_or(usual.confidence);
    if !(0.5..1.0).contains(&confidence) {
        return Err(StatusError::invalid_argument("the field confidence must be at least 0.5 and below 1"));
    }
    let change_min = message.min_change.unwrap_or(usual.change_min);
    if !(0.0..=1.0).contains(&change_min) {
        return Err(StatusError::invalid_argument(
            "the field min_change must be from 0 to 1, because it is a fraction of the total cost",
        ));
    }
    let limit = message.limit.unwrap_or(usual.limit);
    let limit_max = if message.all_functions { LIMIT_OF_ALL_MAX } else { LIMIT_MAX };
    if !(1..=limit_max).contains(&limit) {
        return Err(StatusError::invalid_argument(format!("limit must be a number from 1 to {limit_max}")));
    }
    let CompareRequest { by, same_load, all_functions, .. } = *message;
    Ok(ProfileComparisonOptions { by, confidence, change_min, limit, same_load, all_functions })
}

/// Builds one query input per time range of the baseline or the candidate. `name` says which of the two it is, for error messages.
fn list_inputs(
    message: &CompareRequest,
    side: &ComparisonSideRequest,
    name: &str,
    now: TimestampMs,
) -> Result<Vec<FunctionSeriesInput>, StatusError> {
    let at = |what: &str, moment: &TimestampOrTimeExpression| {
        let text = match moment {
            TimestampOrTimeExpression::Number(number) => number.to_string(),
            TimestampOrTimeExpression::Text(text) => text.clone(),
        };
        time::parse(&format!("{name}.{what}"), &text, now)
    };
    let until = side.until.as_ref().map_or(Ok(now), |until| at("until", until))?;
    let mut ranges = vec![(at("from", &side.from)?, until)];
    for range in &side.more {
        ranges.push((at("more.from", &range.from)?, at("more.until", &range.until)?));
    }
    if ranges.len() > RANGES_MAX {
        let text =
            format!("{name} has {} ranges, but at most {RANGES_MAX} time ranges are allowed per side", ranges.len());
        return Err(StatusError::invalid_argument(text));
    }
    if ranges.iter().zip(&ranges[1..]).any(|((_, until), (from, _))| from <= until) {
        let text = format!("{name}.more: each range must start after the end of the one before it");
        return Err(StatusError::invalid_argument(text));
    }
    let input = |(start, end): (TimestampMs, TimestampMs)| FunctionSeriesInput {
        profile_type: side.profile_type.as_deref().unwrap_or(&message.profile_type).to_owned(),
        filter: SampleFilterInput { stacks: message.stacks.clone(), ..SampleFilterInput::default() },
        label_selector: if side.query.is_empty() { "{}".to_owned() } else { side.query.clone() },
        start: start.0,
        end: end.0,
        // This value is not used, because the comparison chooses the time between points itself.
        step: 1.0,
        ..FunctionSeriesInput::default()
    };
    Ok(ranges.into_iter().map(input).collect())
}

#[cfg(test)]
mod tests {
    use flamelake_query_model::function_series::SelfOrTotal;
    use flamelake_wire::compare::TimeRange;

    use super::*;

    fn message(more: &str) -> Result<CompareRequest, StatusError> {
        parse(
            format!(r#"{{"profile_type": "a:b:c:d:e", "baseline": {{"from": 1795359600}}, "candidate": {{"from": "now-1h"}}{more}}}"#)
                .as_bytes(),
        )
    }

    #[test]
    fn requests_have_defaults() {
        let message = message("").unwrap();
        let expected = ProfileComparisonOptions {
            by: SelfOrTotal::Own,
            confidence: 0.95,
            change_min: 0.0,
            limit: 50,
            same_load: false,
            all_functions: false,
        };
        assert_eq!(check_options(&message).unwrap(), expected);
        let now = TimestampMs(1_795_363_200_000);
        let sides = list_inputs(&message, &message.baseline, "baseline", now).unwrap();
        let side = &sides[0];
        assert_eq!((side.start, side.end, side.label_selector.as_str()), (1_795_359_600_000, now.0, "{}"));
        let sides = list_inputs(&message, &message.candidate, "candidate", now).unwrap();
        let side = &sides[0];
        assert_eq!((side.start, side.profile_type.as_str()), (now.0 - 3_600_000, "a:b:c:d:e"));
    }

    #[test]
    fn a_side_may_have_several_ranges() {
        let ranges = |more: &[(u64, u64)]| {
            let range = |(from, until): &(u64, u64)| TimeRange {
                from: TimestampOrTimeExpression::Number(*from),
                until: TimestampOrTimeExpression::Number(*until),
            };
            let from = TimestampOrTimeExpression::Number(1);
            let until = Some(TimestampOrTimeExpression::Number(2));
            let side = ComparisonSideRequest {
                query: String::new(),
                profile_type: None,
                from,
                until,
                more: more.iter().map(range).collect(),
            };
            let inputs =
                list_inputs(&message("").unwrap(), &side, "baseline", TimestampMs(1)).map_err(|error| error.message)?;
            Ok::<_, String>(inputs.iter().map(|input| (input.start, input.end)).collect::<Vec<_>>())
        };
        assert_eq!(ranges(&[(3, 4), (5, 9)]).unwrap(), [(1000, 2000), (3000, 4000), (5000, 9000)]);
        assert!(ranges(&[(2, 4)]).unwrap_err().contains("baseline.more"));
        let many: Vec<(u64, u64)> = (2..=RANGES_MAX as u64 + 1).map(|at| (at * 2, at * 2 + 1)).collect();
        assert!(ranges(&many).unwrap_err().contains("401 ranges") && ranges(&many[1..]).is_ok());
    }

    #[test]
    fn mistakes_are_named() {
        let options = |more: &str| message(more).and_then(|message| check_options(&message)).unwrap_err().message;
        assert!(options(r#", "confidence": 1"#).contains("confidence"));
        assert!(options(r#", "min_change": -0.1"#).contains("min_change"));
        assert!(options(r#", "limit": 0"#).contains("limit"));
        assert!(options(r#", "limit": 1001"#).ends_with("to 1000"));
        assert!(options(r#", "limit": 100001, "all_functions": true"#).ends_with("to 100000"));
        assert!(options(r#", "by": "cost""#).contains("unknown variant `cost`"));
        assert!(options(r#", "selektor": 1"#).contains("unknown field `selektor`"));
        let from = TimestampOrTimeExpression::Text("soon".to_owned());
        let side =
            ComparisonSideRequest { query: String::new(), profile_type: None, from, until: None, more: Vec::new() };
        let error = list_inputs(&message("").unwrap(), &side, "baseline", TimestampMs(1)).unwrap_err();
        assert_eq!(
            error.message,
            "baseline.from \"soon\" is not a time: write now-1h, '2h ago', 10:30, yesterday, 2026-11-22T15:00:00Z or Unix seconds"
        );
        assert!(form("pdf").is_err());
    }
}
