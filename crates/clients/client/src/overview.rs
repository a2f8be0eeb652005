//! The requests for the overview of a service, the samples of a trace, and the reason for an empty result.

use bytes::Bytes;
use flamelake_config::mask_url_credentials;
use flamelake_detection::incident::changes::ChangeRanking;
use flamelake_detection::overview::{EmptyResultReason, ProfileQueryDescription, ServiceOverviewResponse, TraceReport};
use flamelake_model::selector::{Matcher, Selector};
use flamelake_readings::shell::quote_for_shell;
use flamelake_runtime::boxed;
use reqwest::Method;
use serde::de::DeserializeOwned;
use url::form_urlencoded::Serializer;

use crate::http::{content_type, has_json_content_type};
use crate::readings::{format_time, lacks_route};
use crate::{CallError, Client};

impl Client {
    /// Fetches the overview of a service. The selector must name exactly one service.
    #[boxed]
    pub async fn fetch_service_overview(
        &self,
        selector: &str,
        range_ms: [i64; 2],
    ) -> Result<ServiceOverviewResponse, CallError> {
        self.fetch_in_range("overview", &[("query", selector)], range_ms).await
    }

    /// Fetches what has changed in a service around `since_ms`. The server chooses the times that are not given.
    #[boxed]
    pub async fn rank_changes(
        &self,
        selector: &str,
        since_ms: Option<i64>,
        until_ms: Option<i64>,
    ) -> Result<ChangeRanking, CallError> {
        let [since, until] = [since_ms, until_ms].map(|ms| ms.map(format_time).unwrap_or_default());
        self.fetch_route("overview/changes", &[("query", selector), ("since", &since), ("until", &until)]).await
    }

    /// Searches the profiles that `selector` matches for the samples of a traced request. The request is identified by a trace id, a span
    /// id or a `traceparent`.
    #[boxed]
    pub async fn find_trace(
        &self,
        trace_or_span_id: &str,
        selector: &str,
        range_ms: [i64; 2],
    ) -> Result<TraceReport, CallError> {
        self.fetch_in_range("traces", &[("id", trace_or_span_id), ("query", selector)], range_ms).await
    }

    /// Asks the server why a query found nothing. Returns `None` if the request fails or the server has no explanation.
    #[boxed]
    pub async fn fetch_reason_for_empty_result(
        &self,
        profile_type: &str,
        selector: &str,
        range_ms: [i64; 2],
    ) -> Option<EmptyResultReason> {
        let query = format!("{profile_type}{selector}");
        let found: EmptyResultReason =
            self.fetch_in_range("readings/why-empty", &[("query", &query)], range_ms).await.ok()?;
        (!found.reason.is_empty()).then_some(found)
    }

    async fn fetch_in_range<T: DeserializeOwned>(
        &self,
        route: &str,
        parameters: &[(&str, &str)],
        [from, until]: [i64; 2],
    ) -> Result<T, CallError> {
        let [from, until] = [from, until].map(format_time);
        self.fetch_route(route, &[parameters, &[("from", from.as_str()), ("until", until.as_str())]].concat()).await
    }

    async fn fetch_route<T: DeserializeOwned>(&self, route: &str, parameters: &[(&str, &str)]) -> Result<T, CallError> {
        let query = Serializer::new(String::new()).extend_pairs(parameters).finish();
        let response = self.send(Method::GET, &format!("api/v1/{route}?{query}"), &[], Bytes::new()).await?;
        if !has_json_content_type(&response) && lacks_route(response.status().as_u16(), content_type(&response)) {
            let server = mask_url_credentials(self.base_url());
            let message = format!("{server} does not serve {route}: check that it is the public port of a querier");
            return Err(CallError::Refused { code: "unimplemented".to_owned(), message });
        }
        self.decode_json_response(response)
    }
}

/// Returns a `flamelake top` or `flamelake diff` command line that the user can run to see the profiles selected by `query`.
pub fn shell_command_for_query(query: &ProfileQueryDescription) -> String {
    let mut words = vec!["flamelake", if query.is_comparison() { "diff" } else { "top" }];
    words.extend([&query.service, &query.labels].map(String::as_str).into_iter().filter(|word| !word.is_empty()));
    let [from, until] = [query.from_ms / 1000, (query.until_ms + 999) / 1000].map(|seconds| seconds.to_string());
    let [base_from, base_until] = [query.baseline_from_ms, query.baseline_until_ms]
        .map(|ms| ms.map(|ms| (ms / 1000).to_string()).unwrap_or_default());
    let flags = [
        ("--against", &query.baseline),
        ("--base-from", &base_from),
        ("--base-until", &base_until),
        ("-t", &query.kind),
        ("--stacks", &query.stacks),
        ("--from", &from),
        ("--until", &until),
    ];
    words.extend(
        flags.into_iter().filter(|(_, value)| !value.is_empty()).flat_map(|(flag, value)| [flag, value.as_str()]),
    );
    words.into_iter().map(quote_for_shell).collect::<Vec<_>>().join(" ")
}

/// Formats the reason for an empty result, with a command for each suggested alternative. `escape` is applied to
/// untrusted text to keep it on one line.
pub fn format_reason_for_empty_result(reason: &EmptyResultReason, escape: impl Fn(&str) -> String) -> String {
    let steps = reason
        .steps
        .iter()
        .map(|step| format!("\n  {}: {}", escape(&step.text), escape(&shell_command_for_query(&step.to))));
    escape(&reason.text) + &steps.into_iter().collect::<String>()
}

/// Whether a selector filters by trace ID or span ID. These filters apply to samples, so such a query can count profiles and still find no
/// samples.
pub fn filters_by_trace_or_span(selector: &str) -> bool {
    let is_id = |matcher: &Matcher| ["trace_id", "span_id"].contains(&matcher.name());
    Selector::parse(selector).is_ok_and(|selector| selector.matchers().iter().any(is_id))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_destination_is_a_command() {
        let to = ProfileQueryDescription {
            service: "shop".to_owned(),
            kind: "mutex".to_owned(),
            labels: r#"pod="a b""#.to_owned(),
            from_ms: 1_500,
            until_ms: 2_500,
            ..ProfileQueryDescription::default()
        };
        assert_eq!(shell_command_for_query(&to), r#"flamelake top shop 'pod="a b"' -t mutex --from 1 --until 3"#);
        let to = ProfileQueryDescription {
            labels: String::new(),
            baseline_from_ms: Some(0),
            baseline_until_ms: Some(1_000),
            ..to
        };
        assert_eq!(
            shell_command_for_query(&to),
            "flamelake diff shop --base-from 0 --base-until 1 -t mutex --from 1 --until 3"
        );
    }
}
