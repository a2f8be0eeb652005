//! The client for `/api/v1/readings`, which returns cost reports such as the cost per function. Also has helpers that select rows of the
//! call trees in those reports.

use flamelake_config::mask_url_credentials;
use flamelake_query_model::function_series::SelfOrTotal;
use flamelake_readings::report::{AggregatedProfileReport, CallerOrCalleeRow};
use flamelake_runtime::boxed;
pub use flamelake_wire::parameters::ProfileReportSection;
use flamelake_wire::parameters::{ProfileReportParameters, SampleFilterParameters, to_urlencoded_form};
use reqwest::Method;

use crate::http::{FORM_TYPE, READINGS_PATH, content_type};
use crate::{CallError, Client};

/// Maximum number of rows that the server returns for a table.
pub const TABLE_ROWS_MAX: usize = 100_000;
/// The error message for a server that lacks the route.
const NO_READINGS: &str = "the server has no route /api/v1/readings, which computes rates, averages and tables: check \
    that this is the public port of a Flamelake server";

/// The parameters of a request to `/api/v1/readings`. Unset parameters get the server's defaults.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct ProfileReportRequest {
    /// A type ID, or a name such as `memory` that the server resolves.
    pub profile_type: String,
    /// The label selector, in braces.
    pub selector: String,
    /// The time range in Unix milliseconds, both ends included.
    pub range: [i64; 2],
    /// The labels to group the profiles by. Each combination of their values forms one group in the report.
    pub group_by: Vec<String>,
    /// The step length of the time series, in milliseconds.
    pub step_ms: Option<i64>,
    /// Maximum number of groups and of functions.
    pub limit: Option<usize>,
    /// The cost by which functions are ranked.
    pub by: SelfOrTotal,
    /// The parts that the report must contain.
    pub include: Vec<ProfileReportSection>,
    /// The exact names of the functions to list. If the report includes callers or callees, they are those of the first function.
    pub functions: Vec<String>,
    /// A regular expression that the whole name of a listed function must match.
    pub regex: Option<String>,
    /// Maximum number of levels of callers and callees.
    pub depth: Option<usize>,
    /// Maximum number of rows of callers and callees.
    pub nodes_max: Option<usize>,
    /// The stack filter, in its text form.
    pub stacks: String,
}

impl ProfileReportRequest {
    /// Creates a request for only the total cost of the selected profiles, without tables or time series.
    pub fn new(profile_type: &str, selector: &str, range_ms: [i64; 2]) -> Self {
        Self {
            profile_type: profile_type.to_owned(),
            selector: selector.to_owned(),
            range: range_ms,
            ..Self::default()
        }
    }

    /// Encodes the body of the POST request.
    pub(crate) fn form(&self) -> String {
        let stacks: Vec<_> = (!self.stacks.is_empty()).then(|| self.stacks.clone()).into_iter().collect();
        to_urlencoded_form(&ProfileReportParameters {
            query: format!("{}{}", self.profile_type, self.selector),
            from: format_time(self.range[0]),
            until: format_time(self.range[1]),
            group_by: self.group_by.clone(),
            include: self.include.iter().map(|part| part.parameter_value()).collect(),
            step: self.step_ms.map(|ms| format!("{ms}ms")).unwrap_or_default(),
            limit: self.limit.map(|limit| limit.min(TABLE_ROWS_MAX).to_string()).unwrap_or_default(),
            by: if self.by == SelfOrTotal::Own { "self" } else { "total" }.to_owned(),
            function: self.functions.clone(),
            regex: self.regex.clone().unwrap_or_default(),
            depth: self.depth.map(|depth| depth.to_string()).unwrap_or_default(),
            max_nodes: self.nodes_max.map(|nodes| nodes.to_string()).unwrap_or_default(),
            samples: SampleFilterParameters { stacks, ..Default::default() },
        })
    }
}

/// Formats Unix milliseconds for a request. The server recognises milliseconds by their 13 digits. So a time before September 2001, which
/// has fewer digits, is raised to the smallest 13-digit value.
pub(crate) fn format_time(ms: i64) -> String {
    ms.max(1_000_000_000_000).to_string()
}

impl Client {
    /// Sends one request to `/api/v1/readings`. A server that lacks the route gives the code `unimplemented`.
    #[boxed]
    pub async fn fetch_profile_report(
        &self,
        request: &ProfileReportRequest,
    ) -> Result<AggregatedProfileReport, CallError> {
        let response =
            self.send(Method::POST, READINGS_PATH, &[("content-type", FORM_TYPE)], request.form().into()).await?;
        if lacks_route(response.status().as_u16(), content_type(&response)) {
            let message = format!("{}: {NO_READINGS}", mask_url_credentials(self.base_url()));
            return Err(CallError::Refused { code: "unimplemented".to_owned(), message });
        }
        self.decode_json_response(response)
    }
}

/// Whether a response means that the server does not know the route. Some servers answer every unknown path with their web page.
pub(crate) fn lacks_route(status: u16, content_type: &[u8]) -> bool {
    matches!(status, 404 | 405 | 501) || (status == 200 && content_type.starts_with(b"text/html"))
}

/// Escapes a text, so that a regular expression matches it literally.
pub fn escape_regex(text: &str) -> String {
    let is_special = |char: char| r"\.+*?()|[]{}^$".contains(char);
    text.chars().flat_map(|char| is_special(char).then_some('\\').into_iter().chain([char])).collect()
}

/// Returns a row's total cost as a fraction of the root's, from 0 to 1.
pub fn fraction_of_tree_total(row: &CallerOrCalleeRow, rows_in_preorder: &[CallerOrCalleeRow]) -> f64 {
    rows_in_preorder
        .first()
        .filter(|root| root.total.value != 0.0)
        .map_or(0.0, |root| row.total.value / root.total.value)
}

/// Lists the rows of a tree in preorder. A row is omitted with all below it if it is deeper than `depth_max`, or if its share of the root
/// is less than `fraction_of_root_min`. A tree without cost has no rows.
pub fn prune_call_tree(
    rows_in_preorder: &[CallerOrCalleeRow],
    depth_max: usize,
    fraction_of_root_min: f64,
) -> Vec<&CallerOrCalleeRow> {
    // Tolerance for floating-point rounding, so that a row with exactly the minimum share is kept.
    const SLACK: f64 = 1e-12;
    let mut omitted_at = None;
    let is_within = |row: &&CallerOrCalleeRow| {
        if omitted_at.is_some_and(|depth| row.depth > depth) {
            return false;
        }
        let is_within = match row.depth {
            0 => row.total.value != 0.0,
            depth => {
                depth <= depth_max && fraction_of_tree_total(row, rows_in_preorder) + SLACK >= fraction_of_root_min
            }
        };
        omitted_at = (!is_within).then_some(row.depth);
        is_within
    };
    rows_in_preorder.iter().filter(is_within).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn requests_are_forms() {
        let request = ProfileReportRequest {
            group_by: vec!["pod".to_owned()],
            step_ms: Some(1_500),
            limit: Some(usize::MAX),
            include: vec![ProfileReportSection::Series, ProfileReportSection::Callers],
            regex: Some(escape_regex("a.(*b)<c>")),
            ..ProfileReportRequest::new("cpu", "{}", [1, 1_795_359_600_000])
        };
        let expected = "by=self&from=1000000000000&groupBy=pod&include=series&include=callers&limit=100000&query=cpu%7B%7D\
            &regex=a%5C.%5C%28%5C*b%5C%29%3Cc%3E&step=1500ms&until=1795359600000";
        assert_eq!(request.form(), expected);
    }

    #[test]
    fn a_web_page_is_not_the_route() {
        assert!(lacks_route(404, b"text/plain") && lacks_route(200, b"text/html; charset=utf-8"));
        assert!(!lacks_route(200, b"application/json") && !lacks_route(502, b"text/html"));
    }
}
