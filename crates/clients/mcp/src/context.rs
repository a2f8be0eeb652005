//! Everything that a tool needs besides its arguments.

use std::collections::BTreeMap;

use flamelake_client::Client;
use flamelake_client::readings::{ProfileReportRequest, ProfileReportSection};
use flamelake_readings::report::AggregatedProfileReport;
use futures::future::try_join_all;

use crate::error::ToolError;
use crate::profiles::Profiles;
use crate::source_locations::SourceLocations;

/// Maximum number of functions whose source locations are fetched. This is more than any answer can list.
const PLACES_MAX: usize = 4_096;
/// Maximum number of reports that one tool call requests at once, so that it does not fill the tenant's queue.
const REPORTS_AT_ONCE: usize = 16;

/// Settings of the MCP tools that depend on the queried server. They say how to link to its web UI, where time ranges start by default, and
/// whether to mention gaps in the data.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct McpToolSettings {
    /// Address of the web UI, with a trailing slash.
    pub page: String,
    /// The tenant to put in links. The web UI sends it as `X-Scope-OrgID`.
    pub tenant: Option<String>,
    /// The default start of a time range.
    pub from: &'static str,
    /// Whether profiles are collected continuously, so that gaps in a range are worth a note. This is false for profiles from files.
    pub is_continuous: bool,
}

impl Default for McpToolSettings {
    fn default() -> Self {
        Self { page: "/".to_owned(), tenant: None, from: "now-1h", is_continuous: true }
    }
}

/// What a tool needs for one call besides its arguments: the API client, the settings and the current time.
pub(crate) struct Context {
    /// The API client. It records only the warnings of this tool call.
    pub(crate) client: Client,
    pub(crate) site: McpToolSettings,
    pub(crate) now_ms: i64,
}

impl Context {
    /// Lists the distinct combinations of values that the labels in `names` have in the selected profiles, sorted. If `names` is empty, all
    /// labels are included.
    pub(crate) async fn label_sets(
        &self,
        profiles: &Profiles,
        names: &[&str],
    ) -> Result<Vec<BTreeMap<String, String>>, ToolError> {
        let sets = self.client.fetch_series_labels(&profiles.selector, names, profiles.range).await?;
        let pairs = sets.into_iter().map(|set| set.labels.into_iter().map(|pair| (pair.name, pair.value)));
        let mut sets: Vec<BTreeMap<String, String>> = pairs.map(Iterator::collect).collect();
        sets.sort();
        sets.dedup();
        Ok(sets)
    }

    /// Fetches a cost report from the server: the total cost of the selected profiles, and the tables that `request` asks for.
    pub(crate) async fn report(&self, request: &ProfileReportRequest) -> Result<AggregatedProfileReport, ToolError> {
        Ok(self.client.fetch_profile_report(request).await?)
    }

    /// Returns the report for each request, in the same order.
    pub(crate) async fn reports(
        &self,
        requests: Vec<ProfileReportRequest>,
    ) -> Result<Vec<AggregatedProfileReport>, ToolError> {
        let mut reports = Vec::new();
        for some in requests.chunks(REPORTS_AT_ONCE) {
            reports.extend(try_join_all(some.iter().map(|request| self.report(request))).await?);
        }
        Ok(reports)
    }

    /// Returns the files and lines of the functions in the most expensive stacks. An answer is still useful without them, so a failed
    /// request is ignored.
    pub(crate) async fn locations(&self, profiles: &Profiles) -> SourceLocations {
        let request = ProfileReportRequest {
            include: vec![ProfileReportSection::Places],
            limit: Some(PLACES_MAX),
            ..profiles.request()
        };
        SourceLocations(self.report(&request).await.map(|report| report.places).unwrap_or_default())
    }
}
