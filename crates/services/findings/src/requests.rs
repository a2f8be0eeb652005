//! Asks the operator's Prometheus for the requests of a service.

use flamelake_analysis::watch::{CELL_MS, ENVIRONMENT_LABELS, RequestSeries, Span};
use flamelake_model::Labels;
use flamelake_runtime::with_causes;
use serde_json::Value;
use tracing::warn;

use crate::reader::Reader;

/// That is about 150 series of a week, and a service needs one for each environment.
const ANSWER_BYTES_MAX: usize = 4 << 20;

impl Reader {
    /// Returns no series if requests are not counted. After a failure, the profiles are judged alone.
    pub(crate) async fn read_requests(&self, service: &str, span: Span) -> Vec<RequestSeries> {
        self.ask_prometheus(service, span).await.unwrap_or_else(|error| {
            warn!(tenant = %self.tenant, service, error, "cannot count requests: check findings.requests-query and findings.prometheus-url");
            Vec::new()
        })
    }

    async fn ask_prometheus(&self, service: &str, span: Span) -> Result<Vec<RequestSeries>, String> {
        let query = self.limits.findings_requests_query.trim();
        if query.is_empty() {
            return Ok(Vec::new());
        }
        let mut url = self.prometheus.clone().ok_or("no URL is set")?;
        url.set_path(&format!("{}/api/v1/query_range", url.path().trim_end_matches('/')));
        let seconds = [span.from_ms, span.until_ms, CELL_MS].map(|ms| (ms / CELL_MS * CELL_MS / 1000).to_string());
        url.query_pairs_mut()
            .append_pair("query", &fill_in(query, service))
            .extend_pairs(["start", "end", "step"].iter().zip(seconds));
        let failed = |error: reqwest::Error| with_causes(&error.without_url()).to_string();
        let request = self.webhook.client().map_err(failed)?.get(url).header("x-scope-orgid", self.tenant.to_string());
        let (mut response, mut body) = (request.send().await.map_err(failed)?, Vec::new());
        while let Some(chunk) = response.chunk().await.map_err(failed)? {
            body.extend(chunk);
            if body.len() > ANSWER_BYTES_MAX {
                return Err("the answer has more than 4 MiB: sum by environment".to_owned());
            }
        }
        let answer: Value = serde_json::from_slice(&body).unwrap_or_default();
        let series =
            answer["data"]["result"].as_array().ok_or_else(|| format!("{}: {}", response.status(), answer["error"]))?;
        Ok(series.iter().map(to_series).collect())
    }
}

/// The name stays text within any quotes, because only letters, digits and `-` are not escaped.
fn fill_in(query: &str, service: &str) -> String {
    let escape = |it: char| {
        if it.is_ascii_alphanumeric() || it == '-' { it.to_string() } else { format!("\\U{:08x}", u32::from(it)) }
    };
    query.replace("$service", &service.chars().map(escape).collect::<String>())
}

fn to_series(series: &Value) -> RequestSeries {
    let labels = ENVIRONMENT_LABELS.into_iter().filter_map(|name| Some((name, series["metric"][name].as_str()?)));
    // A rate is that of the time before its point.
    let to_cell =
        |point: &Value| Some(((point[0].as_f64()? * 1000.0) as i64 / CELL_MS - 1, point[1].as_str()?.parse().ok()?));
    RequestSeries {
        labels: Labels::from_pairs(labels),
        cells: series["values"].as_array().into_iter().flatten().filter_map(to_cell).collect(),
    }
}

#[cfg(test)]
mod tests {
    #[test]
    fn a_name_cannot_leave_its_quotes() {
        assert_eq!(super::fill_in(r#"up{job="$service"}"#, "a-1\"}"), r#"up{job="a-1\U00000022\U0000007d"}"#);
    }
}
