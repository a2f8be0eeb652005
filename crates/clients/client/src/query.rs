//! Queries for one selector and one time range. If an operator has set a maximum query length, a longer range is split, and the
//! results are merged.

mod limits;
mod merge;

use std::collections::{BTreeMap, BTreeSet};

use anyhow::Context as _;
use bytes::Bytes;
use flamelake_api::querier::v1::{
    ProfileFormat, ProfileTypesRequest, ProfileTypesResponse, SelectMergeProfileRequest, SelectMergeStacktracesRequest,
    SelectMergeStacktracesResponse, SeriesRequest, SeriesResponse,
};
use flamelake_api::types::v1::{
    LabelNamesRequest, LabelNamesResponse, LabelValuesRequest, LabelValuesResponse, Labels, StackTraceSelector,
};
use flamelake_model::{HOUR_MS, label_name};
use flamelake_query_model::stack_filter::StackFilter;
use flamelake_readings::joined_report::join_consecutive_reports;
use flamelake_readings::kind::{group_equivalent_profile_types, is_well_known_kind, resolve_profile_types};
use flamelake_readings::report::AggregatedProfileReport;
use flamelake_readings::type_name::is_full_profile_type_id;
use flamelake_runtime::boxed;
use flamelake_runtime::clock::SystemClock;
use prost::Message as _;
use url::form_urlencoded::Serializer;

pub use self::limits::TimeRangeLimits;
use self::merge::merge_pieces;
use crate::functions::{FunctionSearch, FunctionSearchResponse};
use crate::http::FORM_TYPE;
use crate::overview::format_reason_for_empty_result;
use crate::readings::{ProfileReportRequest, ProfileReportSection, TABLE_ROWS_MAX, escape_regex};
use crate::{CallError, Client, InvalidQueryError};

/// The Connect service that answers queries.
pub const QUERIER_SERVICE: &str = "querier.v1.QuerierService";

/// A client that is bound to a selector, a profile type and a time range.
#[derive(Clone, Debug)]
pub struct QueryClient {
    client: Client,
    /// The label selector, in braces.
    pub selector: String,
    /// The profile type as the user wrote it: a complete ID, a part of one, or nothing.
    pub wanted_type: Option<String>,
    /// The time range in Unix milliseconds, both ends included. If the range is too long for one request, any part that is older than the
    /// server allows has been cut off.
    pub range: [i64; 2],
    /// The stack filter for reports, comparisons and exports.
    pub stacks: StackFilter,
    limits: TimeRangeLimits,
}

fn now_ms() -> i64 {
    SystemClock::shared().unix_nanos() / 1_000_000
}

impl QueryClient {
    /// Creates a query client. For ranges longer than an hour, this fetches the tenant's limits, to know whether to
    /// split the range.
    #[boxed]
    pub async fn new(
        client: Client,
        label_selector: String,
        requested_profile_type: Option<String>,
        range_ms: [i64; 2],
    ) -> Self {
        // Fetch the limits only for ranges longer than an hour. If the server's maximum query length is even shorter, the query itself
        // fails with an explanation.
        let limits = if range_ms[1].saturating_sub(range_ms[0]) > HOUR_MS {
            fetch_time_range_limits(&client).await
        } else {
            TimeRangeLimits::default()
        };
        Self {
            client,
            selector: label_selector,
            wanted_type: requested_profile_type,
            range: limits.within_lookback(range_ms, now_ms()),
            stacks: StackFilter::default(),
            limits,
        }
    }

    /// Sets the stack filter.
    #[must_use]
    pub fn with_stack_filter(self, stacks: StackFilter) -> Self {
        Self { stacks, ..self }
    }

    /// Returns a client that selects all series and profile types in the time range `range_ms`. It reuses the server limits that this
    /// client has fetched, but does not shorten `range_ms` to fit them.
    pub fn with_all_series_selected(&self, range_ms: [i64; 2]) -> Self {
        Self { selector: "{}".to_owned(), wanted_type: None, range: range_ms, ..self.clone() }
    }

    /// The underlying HTTP client.
    pub fn client(&self) -> &Client {
        &self.client
    }

    /// The server's limits on the time range of a query. They are fetched only if this client's range is longer than an hour, and are
    /// otherwise unset.
    pub fn time_range_limits(&self) -> &TimeRangeLimits {
        &self.limits
    }

    /// Splits the range into pieces that each fit the server's maximum query length.
    pub(crate) fn split_range_by_max_query_length(&self) -> anyhow::Result<Vec<[i64; 2]>> {
        Ok(self.limits.pieces(self.range, 1).map_err(InvalidQueryError)?)
    }

    /// Lists the profile types of all series, ignoring the selector.
    #[boxed]
    pub async fn all_profile_types(&self) -> anyhow::Result<Vec<String>> {
        let mut types = BTreeSet::new();
        for [start, end] in self.split_range_by_max_query_length()? {
            let request = ProfileTypesRequest { start, end };
            let answer: ProfileTypesResponse =
                self.client.call_connect_method(&format!("{QUERIER_SERVICE}/ProfileTypes"), &request).await?;
            types.extend(answer.profile_types.into_iter().map(|profile_type| profile_type.id));
        }
        Ok(types.into_iter().collect())
    }

    /// Lists the profile types of the selected series.
    #[boxed]
    pub async fn list_profile_types_of_selected_series(&self) -> anyhow::Result<Vec<String>> {
        if self.selector.trim() == "{}" {
            return self.all_profile_types().await;
        }
        let mut types = BTreeSet::new();
        for range in self.split_range_by_max_query_length()? {
            let sets = self.client.fetch_series_labels(&self.selector, &[label_name::PROFILE_TYPE], range).await?;
            let labels = sets.into_iter().flat_map(|set| set.labels);
            types.extend(labels.filter(|label| label.name == label_name::PROFILE_TYPE).map(|label| label.value));
        }
        Ok(types.into_iter().collect())
    }

    /// Lists the profile types of the selected series that match `wanted_type`.
    #[boxed]
    pub async fn matching_profile_types(&self) -> anyhow::Result<Vec<String>> {
        let types = self.list_profile_types_of_selected_series().await?;
        Ok(match self.wanted_type.as_deref() {
            None => types,
            Some(name) if is_full_profile_type_id(name) => types.into_iter().filter(|one| one == name).collect(),
            Some(name) => resolve_profile_types(name, &types)
                .unwrap_or_else(|error| error.candidates.into_iter().flat_map(|kind| kind.types).collect()),
        })
    }

    /// Returns the IDs of the stored profile types that `wanted_type` refers to. There are several if different types measure the same
    /// thing. Without `wanted_type`, the result is CPU time, or the only measurement that the profiles have. The list is empty if no
    /// profiles are selected.
    #[boxed]
    pub async fn resolve_profile_type_ids(&self) -> anyhow::Result<Vec<String>> {
        let name = self.wanted_type.as_deref().unwrap_or_default();
        let types = if is_full_profile_type_id(name) {
            Vec::new()
        } else {
            self.list_profile_types_of_selected_series().await?
        };
        let all = types.join("\n  ");
        let message = match resolve_profile_types(name, &types) {
            Ok(found) if !found.is_empty() || types.is_empty() => return Ok(found),
            _ if name.is_empty() => format!("there are no CPU profiles: specify another type with --type:\n  {all}"),
            Ok(_) => format!("no profile type is called {name:?}: specify one of these with --type:\n  {all}"),
            Err(error) => {
                several_types(name, &error.candidates.into_iter().flat_map(|kind| kind.types).collect::<Vec<_>>())
            }
        };
        // Ask the server why no profiles of this type were found. For example, only series with other labels may have the type, or the
        // service's SDK may not be configured to send it.
        let escape = |text: &str| text.replace(char::is_control, " ");
        Err(InvalidQueryError(
            match self.client.fetch_reason_for_empty_result(name, &self.selector, self.range).await {
                Some(found) if found.reason == "no_type" => format!("{message}\n{}", escape(&found.text)),
                Some(found) => format_reason_for_empty_result(&found, escape),
                None => message,
            },
        )
        .into())
    }

    /// Resolves `wanted_type` to exactly one stored type. Returns `None` if the selection has no profiles.
    #[boxed]
    pub async fn resolve_single_profile_type(&self) -> anyhow::Result<Option<String>> {
        let mut types = self.resolve_profile_type_ids().await?;
        if types.len() > 1 {
            return Err(InvalidQueryError(several_types(self.wanted_type.as_deref().unwrap_or("cpu"), &types)).into());
        }
        Ok(types.pop())
    }

    /// Returns a request to `/api/v1/readings` with this client's selector, profile type, time range and stack filter. The profile type is
    /// sent as the user wrote it, for the server to resolve.
    pub fn new_cost_report_request(&self) -> ProfileReportRequest {
        let request =
            ProfileReportRequest::new(self.wanted_type.as_deref().unwrap_or_default(), &self.selector, self.range);
        ProfileReportRequest { stacks: self.stacks.to_string(), ..request }
    }

    /// Fetches rates, averages and tables from `/api/v1/readings`. Fails with a [`InvalidQueryError`] if the server rejects the request as
    /// invalid, or if the selected series lack the profile type.
    #[boxed]
    pub async fn fetch_profile_report(
        &self,
        request: &ProfileReportRequest,
    ) -> anyhow::Result<AggregatedProfileReport> {
        let pieces = self.limits.pieces(request.range, request.step_ms.unwrap_or(1)).map_err(InvalidQueryError)?;
        let report = if pieces.len() == 1 {
            self.single_report(request).await?
        } else {
            self.joined_report(request, pieces).await?
        };
        if report.profile_types.is_empty() {
            self.resolve_profile_type_ids().await?;
        }
        Ok(report)
    }

    async fn single_report(&self, request: &ProfileReportRequest) -> anyhow::Result<AggregatedProfileReport> {
        match self.client.fetch_profile_report(request).await {
            Err(CallError::Refused { code, message }) if code == "invalid_argument" => {
                // The server rejected the request, perhaps because of the profile type. Resolve the type on the client too. If that fails,
                // return the client's error, because it names the command-line flag to use.
                let about_type =
                    self.resolve_profile_type_ids().await.err().filter(anyhow::Error::is::<InvalidQueryError>);
                Err(about_type.unwrap_or_else(|| InvalidQueryError(message).into()))
            }
            other => Ok(other?),
        }
    }

    async fn joined_report(
        &self,
        request: &ProfileReportRequest,
        pieces: Vec<[i64; 2]>,
    ) -> anyhow::Result<AggregatedProfileReport> {
        let mut complete = ProfileReportRequest { limit: Some(TABLE_ROWS_MAX), ..request.clone() };
        if complete.profile_type.is_empty() {
            // Choose the default profile type here, once. The time range is split into several requests, and the server could choose a
            // different type for each.
            let kind = group_equivalent_profile_types(&self.resolve_profile_type_ids().await?).pop();
            complete.profile_type = kind.map_or_else(|| "cpu".to_owned(), |kind| kind.name);
        }
        // The server refuses a name that it does not find in one of the pieces, but it accepts every type ID.
        if !is_well_known_kind(&complete.profile_type)
            && let [id] = &self.resolve_profile_type_ids().await?[..]
        {
            complete.profile_type.clone_from(id);
        }
        if complete.include.contains(&ProfileReportSection::Series)
            && !complete.include.contains(&ProfileReportSection::Sums)
        {
            complete.include.push(ProfileReportSection::Sums);
        }
        let mut reports = Vec::new();
        for range in pieces {
            reports.push(self.single_report(&ProfileReportRequest { range, ..complete.clone() }).await?);
        }
        join_consecutive_reports(&reports, request.by, request.limit.unwrap_or(TABLE_ROWS_MAX))
            .context("internal error: splitting the time range produced no requests")
    }

    /// Returns the label selector with an added matcher for the profile type in `wanted_type`. It is for requests that list labels or
    /// series. Returns `None` if `wanted_type` is set but the selector matches no profiles.
    async fn typed_selector(&self) -> anyhow::Result<Option<String>> {
        if self.wanted_type.is_none() {
            return Ok(Some(self.selector.clone()));
        }
        let types = self.resolve_profile_type_ids().await?;
        Ok((!types.is_empty()).then(|| with_types(&self.selector, &types)))
    }

    /// Lists the label names of the selected series.
    #[boxed]
    pub async fn label_names(&self) -> anyhow::Result<Vec<String>> {
        let mut names = BTreeSet::new();
        let Some(selector) = self.typed_selector().await? else { return Ok(Vec::new()) };
        for [start, end] in self.split_range_by_max_query_length()? {
            let request = LabelNamesRequest { matchers: vec![selector.clone()], start, end };
            let answer: LabelNamesResponse =
                self.client.call_connect_method(&format!("{QUERIER_SERVICE}/LabelNames"), &request).await?;
            names.extend(answer.names);
        }
        Ok(names.into_iter().collect())
    }

    /// Lists the values of a label in the selected series.
    #[boxed]
    pub async fn label_values(&self, label_name: &str) -> anyhow::Result<Vec<String>> {
        let mut values = BTreeSet::new();
        let Some(selector) = self.typed_selector().await? else { return Ok(Vec::new()) };
        for [start, end] in self.split_range_by_max_query_length()? {
            let request =
                LabelValuesRequest { name: label_name.to_owned(), matchers: vec![selector.clone()], start, end };
            let answer: LabelValuesResponse =
                self.client.call_connect_method(&format!("{QUERIER_SERVICE}/LabelValues"), &request).await?;
            values.extend(answer.names);
        }
        Ok(values.into_iter().collect())
    }

    /// Lists the label sets of the selected series.
    #[boxed]
    pub async fn fetch_series_labels(&self) -> anyhow::Result<Vec<Labels>> {
        let mut all = BTreeMap::new();
        let Some(selector) = self.typed_selector().await? else { return Ok(Vec::new()) };
        for range in self.split_range_by_max_query_length()? {
            let sets = self.client.fetch_series_labels(&selector, &[], range).await?;
            all.extend(sets.into_iter().map(|set| (set.encode_to_vec(), set)));
        }
        Ok(all.into_values().collect())
    }

    /// Finds functions by name, with the services that run them.
    #[boxed]
    pub async fn search_functions(
        &self,
        name_pattern: &str,
        is_regex: bool,
        limit: usize,
    ) -> anyhow::Result<FunctionSearchResponse> {
        let types = if self.wanted_type.is_some() { self.resolve_profile_type_ids().await? } else { Vec::new() };
        let mut found = FunctionSearchResponse::default();
        for range in self.split_range_by_max_query_length()? {
            let search = FunctionSearch { text: name_pattern, is_regex, limit, selector: &self.selector, range };
            found.merge(self.client.search_functions(&search, &types).await?);
        }
        Ok(found)
    }

    async fn stacktraces(
        &self,
        profile_type: &str,
        [start, end]: [i64; 2],
        format: ProfileFormat,
    ) -> anyhow::Result<SelectMergeStacktracesResponse> {
        let request = SelectMergeStacktracesRequest {
            profile_type_id: profile_type.to_owned(),
            label_selector: self.selector.clone(),
            start,
            end,
            format: format as i32,
            ..SelectMergeStacktracesRequest::default()
        };
        Ok(self.client.call_connect_method(&format!("{QUERIER_SERVICE}/SelectMergeStacktraces"), &request).await?)
    }

    /// Returns the merged profile as pprof, including the time and duration of the merged profiles. For servers that cannot return pprof
    /// from the stack trace query, it falls back to `SelectMergeProfile`.
    #[boxed]
    pub async fn fetch_pprof_including_time_metadata(&self, profile_type: &str) -> anyhow::Result<Bytes> {
        if !self.stacks.is_empty() {
            return self.filtered_pprof(profile_type).await;
        }
        let mut profiles = Vec::new();
        for range in self.split_range_by_max_query_length()? {
            let answer = self.stacktraces(profile_type, range, ProfileFormat::Pprof).await?;
            profiles.push(match answer.pprof.and_then(|pprof| pprof.profile) {
                Some(profile) => profile.encode_to_vec().into(),
                None => self.select_merge_profile(profile_type, range, None).await?,
            });
        }
        merge_pieces(profiles)
    }

    async fn filtered_pprof(&self, profile_type: &str) -> anyhow::Result<Bytes> {
        let pieces = self.split_range_by_max_query_length()?;
        let mut profiles = Vec::new();
        let too_long = || {
            InvalidQueryError(
                "--label requires a time range within the server's max_query_length: use a shorter range".to_owned(),
            )
        };
        anyhow::ensure!(pieces.len() == 1 || self.stacks.labels.is_empty(), too_long());
        for range in pieces {
            let form =
                ProfileReportRequest { profile_type: profile_type.to_owned(), range, ..self.new_cost_report_request() }
                    .form();
            let form = Serializer::for_suffix(form, 0)
                .extend_pairs(self.stacks.labels.iter().map(|name| ("label", name)))
                .finish();
            profiles.push(self.client.post_body("api/v1/pprof", FORM_TYPE, form.into()).await?);
        }
        merge_pieces(profiles)
    }

    /// Returns the merged pprof profile of the selected stacks.
    #[boxed]
    pub async fn fetch_merged_pprof(&self, profile_type: &str, stacks: StackTraceSelector) -> anyhow::Result<Bytes> {
        let mut profiles = Vec::new();
        for range in self.split_range_by_max_query_length()? {
            profiles.push(self.select_merge_profile(profile_type, range, Some(stacks.clone())).await?);
        }
        merge_pieces(profiles)
    }

    async fn select_merge_profile(
        &self,
        profile_type: &str,
        [start, end]: [i64; 2],
        stack_trace_selector: Option<StackTraceSelector>,
    ) -> anyhow::Result<Bytes> {
        let request = SelectMergeProfileRequest {
            profile_type_id: profile_type.to_owned(),
            label_selector: self.selector.clone(),
            start,
            end,
            stack_trace_selector,
            ..SelectMergeProfileRequest::default()
        };
        Ok(self
            .client
            .call_connect_method_with_bytes(&format!("{QUERIER_SERVICE}/SelectMergeProfile"), request.encode_to_vec())
            .await?)
    }
}

impl Client {
    /// Lists the distinct combinations of values of some labels, or of all labels if `wanted_label_names` is empty.
    #[boxed]
    pub async fn fetch_series_labels(
        &self,
        selector: &str,
        wanted_label_names: &[&str],
        range_ms: [i64; 2],
    ) -> Result<Vec<Labels>, CallError> {
        let label_names = wanted_label_names.iter().map(|name| (*name).to_owned()).collect();
        let request =
            SeriesRequest { matchers: vec![selector.to_owned()], label_names, start: range_ms[0], end: range_ms[1] };
        Ok(self.call_connect_method::<SeriesResponse>(&format!("{QUERIER_SERVICE}/Series"), &request).await?.labels_set)
    }
}

fn several_types(name: &str, types: &[String]) -> String {
    format!("--type {name} matches several types: write more of the name:\n  {}", types.join("\n  "))
}

/// Fetches the limits of the tenant. A server that does not report any is treated as having no limits.
pub async fn fetch_time_range_limits(client: &Client) -> TimeRangeLimits {
    client.get_json("api/v1/tenant_limits").await.unwrap_or_default()
}

/// Narrows a selector to some profile types, if any are given.
fn with_types(selector: &str, types: &[String]) -> String {
    let (operator, value) = match types {
        [] => return selector.to_owned(),
        [one] => ("=", one.clone()),
        several => ("=~", several.iter().map(|id| escape_regex(id)).collect::<Vec<_>>().join("|")),
    };
    let selector = selector.trim();
    let inner = selector.strip_prefix('{').and_then(|rest| rest.strip_suffix('}')).unwrap_or(selector).trim();
    let inner = inner.trim_end_matches(',');
    let comma = if inner.is_empty() { "" } else { "," };
    format!("{{{inner}{comma}{}{operator}{value:?}}}", label_name::PROFILE_TYPE)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn types_narrow_selectors() {
        for (selector, expected) in
            [("{}", "{__profile_type__=\"a:b\"}"), (" {x=\"}\", } ", "{x=\"}\",__profile_type__=\"a:b\"}")]
        {
            assert_eq!(with_types(selector, &["a:b".to_owned()]), expected);
            assert_eq!(with_types(selector, &[]), selector);
        }
        assert_eq!(with_types("{}", &["a.b".to_owned(), "c".to_owned()]), r#"{__profile_type__=~"a\\.b|c"}"#);
    }
}
