//! Queries the operator's Prometheus for the request rate of a service. An answer that may be incomplete is not used, because too few
//! requests would make the code look slower per request.

use flamelake_detection::watch::{RequestRateSeries, USAGE_HISTORY_STEP_MS};
use flamelake_model::label_meaning::WellKnownLabelKind;
use flamelake_model::{Labels, TenantId, TimeRange};
use flamelake_outgoing::read_body_within_limit;
use flamelake_runtime::format_error_chain;
use reqwest::header::{AUTHORIZATION, HeaderMap, HeaderValue};
use reqwest::{StatusCode, Url};
use serde_json::Value;

use crate::client::SharedClient;
use crate::config::{FindingsConfig, parse_url};
use crate::error::FindingsConfigError;

/// Maximum size of a Prometheus response. That is enough for about 150 series that each cover one week. A service needs only one series per
/// environment.
const ANSWER_BYTES_MAX: usize = 4 << 20;

/// The Prometheus server that is queried for request counts.
#[derive(Clone)]
pub(crate) struct Prometheus {
    /// The URL at startup.
    url: Url,
    configured_url: flamelake_config::Secret,
    token: flamelake_config::Secret,
    tenant: String,
}

impl std::fmt::Debug for Prometheus {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("Prometheus").finish_non_exhaustive()
    }
}

impl Prometheus {
    /// Creates the client settings from the configuration. Returns `None` if no URL is set.
    pub(crate) fn new(config: &FindingsConfig) -> Result<Option<Self>, FindingsConfigError> {
        let parse = |key, text: &str| HeaderValue::from_str(text).map_err(|_| FindingsConfigError::Header { key });
        let token = config.prometheus_bearer_token.expose().trim();
        let tenant = config.prometheus_tenant.trim().to_owned();
        parse("findings.prometheus-bearer-token", token)?;
        parse("findings.prometheus-tenant", &tenant)?;
        let url = parse_url("findings.prometheus-url", config.prometheus_url.expose())?;
        Ok(url.map(|url| Self {
            url,
            configured_url: config.prometheus_url.clone(),
            token: config.prometheus_bearer_token.clone(),
            tenant,
        }))
    }

    fn list_headers(&self, tenant: &str) -> HeaderMap {
        let mut headers = HeaderMap::new();
        let token = self.token.latest();
        let token = Some(token.expose().trim()).filter(|token| !token.is_empty());
        if let Some(mut bearer) = token.and_then(|token| HeaderValue::from_str(&format!("Bearer {token}")).ok()) {
            bearer.set_sensitive(true);
            headers.insert(AUTHORIZATION, bearer);
        }
        if let Some(name) =
            HeaderValue::from_str(&self.tenant.replace("$tenant", tenant)).ok().filter(|it| !it.is_empty())
        {
            headers.insert("x-scope-orgid", name);
        }
        headers
    }

    /// Queries the request rate of a service for each ten-minute interval of a time range. The error is a message for the server logs.
    pub(crate) async fn count_requests(
        &self,
        http: &SharedClient,
        tenant: &TenantId,
        query: &str,
        service: &str,
        span: TimeRange,
    ) -> Result<Vec<RequestRateSeries>, String> {
        let latest = parse_url("findings.prometheus-url", self.configured_url.latest().expose());
        let mut url = latest.ok().flatten().unwrap_or_else(|| self.url.clone());
        url.set_path(&format!("{}/api/v1/query_range", url.path().trim_end_matches('/')));
        let seconds = [span.from_ms, span.until_ms, USAGE_HISTORY_STEP_MS]
            .map(|ms| (ms / USAGE_HISTORY_STEP_MS * USAGE_HISTORY_STEP_MS / 1000).to_string());
        url.query_pairs_mut()
            .append_pair("query", &fill_in(query, service))
            .extend_pairs(["start", "end", "step"].iter().zip(seconds));
        let failed = |error: reqwest::Error| format_error_chain(&error.without_url()).to_string();
        let request = http.open().map_err(failed)?.get(url).headers(self.list_headers(tenant.as_str()));
        let mut response = request.send().await.map_err(failed)?;
        let body = read_body_within_limit(&mut response, ANSWER_BYTES_MAX).await.map_err(failed)?;
        parse_answer(
            response.status(),
            &body.ok_or("the Prometheus response exceeds 4 MiB: make findings.requests-query sum by environment")?,
        )
    }
}

fn parse_answer(status: StatusCode, body: &[u8]) -> Result<Vec<RequestRateSeries>, String> {
    let answer: Value = serde_json::from_slice(body).unwrap_or_default();
    let series = answer["data"]["result"].as_array().filter(|_| status.is_success() && answer["status"] == "success");
    match series.ok_or_else(|| format!("{status}: {}", answer["error"]))? {
        // If one of their sources is down, Thanos, Mimir and remote reads add a warning, and VictoriaMetrics sets
        // `isPartial`.
        _ if !answer["warnings"][0].is_null() => {
            Err(format!("the Prometheus response has a warning and may be incomplete: {}", answer["warnings"][0]))
        }
        _ if answer["isPartial"] == true => Err("Prometheus marked its response to findings.requests-query as incomplete, so profiles are analysed without request rates. \
         Check whether one of its data sources is down".to_owned()),
        series if series.is_empty() => {
            Err("the Prometheus query returned no series: check findings.requests-query".to_owned())
        }
        series => Ok(series.iter().map(to_series).collect()),
    }
}

/// Replaces `$service` in a PromQL query. Every character except ASCII letters, digits and `-` is escaped, so the name
/// cannot break out of its quotes.
fn fill_in(query: &str, service: &str) -> String {
    let escape = |it: char| {
        if it.is_ascii_alphanumeric() || it == '-' { it.to_string() } else { format!("\\U{:08x}", u32::from(it)) }
    };
    query.replace("$service", &service.chars().map(escape).collect::<String>())
}

fn to_series(series: &Value) -> RequestRateSeries {
    let labels = WellKnownLabelKind::list_label_names(&WellKnownLabelKind::DEPLOYMENT_LOCATION_KINDS)
        .filter_map(|name| Some((name, series["metric"][name].as_str()?)));
    // Convert a Prometheus sample to the index of its ten-minute interval and its rate. A rate covers the time before its timestamp, so the
    // sample belongs to the interval that ends at that timestamp.
    let to_cell = |point: &Value| {
        Some(((point[0].as_f64()? * 1000.0) as i64 / USAGE_HISTORY_STEP_MS - 1, point[1].as_str()?.parse().ok()?))
    };
    RequestRateSeries {
        labels: Labels::from_pairs(labels),
        cells: series["values"].as_array().into_iter().flatten().filter_map(to_cell).collect(),
    }
}

#[cfg(test)]
mod tests {
    use flamelake_config::Secret;
    use serde_json::json;

    use super::*;

    #[test]
    fn only_a_whole_answer_counts() {
        let whole = json!({"status": "success", "data": {"result": [{"metric": {}, "values": [[1200, "5"]]}]}});
        let parse = |field: &str, value: Value| {
            let mut answer = whole.clone();
            answer[field] = value;
            parse_answer(StatusCode::OK, answer.to_string().as_bytes()).map(|series| series[0].cells.clone())
        };
        for (field, value) in
            [("warnings", json!([])), ("infos", json!(["metric might not be a counter"])), ("isPartial", json!(false))]
        {
            assert_eq!(parse(field, value), Ok([(1, 5.0)].into()));
        }
        for (field, value, reason) in [
            ("warnings", json!(["a store is down"]), "a store is down"),
            ("isPartial", json!(true), "incomplete"),
            ("data", json!({"result": []}), "no series"),
            ("status", json!("error"), "200 OK"),
        ] {
            assert!(parse(field, value).unwrap_err().contains(reason), "{field}");
        }
        assert!(parse_answer(StatusCode::UNAUTHORIZED, b"<html>").unwrap_err().starts_with("401"));
    }

    #[test]
    fn the_token_and_the_tenant_are_those_of_the_configuration() {
        let headers = |token: &str, tenant: &str| {
            let prometheus_url = Secret::new("http://127.0.0.1:9090");
            let prometheus_bearer_token = Secret::new(token);
            let config = FindingsConfig {
                prometheus_url,
                prometheus_bearer_token,
                prometheus_tenant: tenant.to_owned(),
                ..Default::default()
            };
            let headers = Prometheus::new(&config).ok()??.list_headers("shop");
            Some(
                ["authorization", "x-scope-orgid"]
                    .map(|name| headers.get(name).map_or("", |it| it.to_str().unwrap()))
                    .join("|"),
            )
        };
        assert_eq!(headers("", &FindingsConfig::default().prometheus_tenant).unwrap(), "|shop");
        assert_eq!(headers("abc\n", "metrics-$tenant").unwrap(), "Bearer abc|metrics-shop");
        assert_eq!(headers("", "").unwrap(), "|");
        assert_eq!((headers("a\nb", ""), headers("", "a\nb")), (None, None));
    }

    #[test]
    fn a_name_cannot_leave_its_quotes() {
        assert_eq!(fill_in(r#"up{job="$service"}"#, "a-1\"}"), r#"up{job="a-1\U00000022\U0000007d"}"#);
    }
}
