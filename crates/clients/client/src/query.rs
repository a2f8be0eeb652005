//! Queries for one selector and one time range. A range that exceeds the server's maximum query length is split, and the results are
//! merged.

mod limits;
mod merge;

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use anyhow::Context as _;
use bytes::Bytes;
use flamelake_analysis::call_tree::CallTree;
use flamelake_analysis::type_name::{default_type, is_full_id, is_state, resolve_type};
use flamelake_api::google::v1::Profile;
use flamelake_api::querier::v1::{
    ProfileFormat, ProfileTypesRequest, ProfileTypesResponse, SelectMergeProfileRequest, SelectMergeStacktracesRequest,
    SelectMergeStacktracesResponse, SelectSeriesRequest, SelectSeriesResponse, SeriesRequest, SeriesResponse,
};
use flamelake_api::types::v1::{
    LabelNamesRequest, LabelNamesResponse, LabelValuesRequest, LabelValuesResponse, Labels, Series, StackTraceSelector,
    TimeSeriesAggregationType,
};
use flamelake_model::label_name;
use flamelake_runtime::clock::SystemClock;
use prost::Message as _;

pub use self::limits::Limits;
use self::limits::PointsRequest;
use self::merge::merge_profiles;
use crate::functions::{FunctionIndex, FunctionSearch};
use crate::{Client, UsageError};

/// The Connect service that answers queries.
pub const QUERIER: &str = "querier.v1.QuerierService";
const HOUR_MS: i64 = 3_600_000;

/// A client that is bound to a selector, a profile type and a time range.
#[derive(Clone, Debug)]
pub struct QueryClient {
    client: Client,
    /// The label selector, in braces.
    pub selector: String,
    /// The profile type as the user wrote it: a complete ID, a part of one, or nothing.
    pub wanted_type: Option<String>,
    /// The part of the requested range that is within the server's look-back, in Unix milliseconds, both ends included.
    pub range: [i64; 2],
    limits: Limits,
}

/// A value of a label, with the cost of its profiles.
#[derive(Clone, Debug, PartialEq)]
pub struct Group {
    /// The value of the label. It is empty for profiles without the label.
    pub name: String,
    /// The sum over all profiles. For a state, such as memory in use, it is the average per profile.
    pub value: f64,
    /// The number of profiles, or 0 if it was not determined.
    pub profiles: i64,
}

/// Adds up the points of a time series.
pub fn sum(series: &Series) -> f64 {
    series.points.iter().map(|point| point.value).sum()
}

fn now_ms() -> i64 {
    SystemClock::shared().unix_nanos() / 1_000_000
}

impl QueryClient {
    /// Fetches the tenant's limits if they may matter, and cuts the range to the look-back of the server.
    pub async fn new(client: Client, selector: String, wanted_type: Option<String>, range: [i64; 2]) -> Self {
        // Short ranges save the request for the limits. A server that allows less than an hour reports that when it is queried.
        let limits =
            if range[1].saturating_sub(range[0]) > HOUR_MS { fetch_limits(&client).await } else { Limits::default() };
        Self { client, selector, wanted_type, range: limits.within_lookback(range, now_ms()), limits }
    }

    /// Returns a client for all series and profile types in another range. It reuses the limits and does not cut the range.
    pub fn for_all_series(&self, range: [i64; 2]) -> Self {
        Self { selector: "{}".to_owned(), wanted_type: None, range, ..self.clone() }
    }

    /// The underlying HTTP client.
    pub fn client(&self) -> &Client {
        &self.client
    }

    /// The limits that apply to the range. They are empty if the range is too short to need them.
    pub fn limits(&self) -> &Limits {
        &self.limits
    }

    /// Splits the range into pieces that each fit the server's maximum query length.
    pub fn pieces(&self) -> anyhow::Result<Vec<[i64; 2]>> {
        Ok(self.limits.pieces(self.range).map_err(UsageError)?)
    }

    /// Lists the profile types of all series, ignoring the selector.
    pub async fn all_profile_types(&self) -> anyhow::Result<Vec<String>> {
        let mut types = BTreeSet::new();
        for [start, end] in self.pieces()? {
            let request = ProfileTypesRequest { start, end };
            let answer: ProfileTypesResponse = self.client.call(&format!("{QUERIER}/ProfileTypes"), &request).await?;
            types.extend(answer.profile_types.into_iter().map(|profile_type| profile_type.id));
        }
        Ok(types.into_iter().collect())
    }

    /// Lists the profile types of the selected series.
    pub async fn selected_types(&self) -> anyhow::Result<Vec<String>> {
        if self.selector.trim() == "{}" {
            return self.all_profile_types().await;
        }
        let mut types = BTreeSet::new();
        for [start, end] in self.pieces()? {
            let label_names = vec![label_name::PROFILE_TYPE.to_owned()];
            let request = SeriesRequest { matchers: vec![self.selector.clone()], label_names, start, end };
            let answer: SeriesResponse = self.client.call(&format!("{QUERIER}/Series"), &request).await?;
            let labels = answer.labels_set.into_iter().flat_map(|set| set.labels);
            types.extend(labels.filter(|label| label.name == label_name::PROFILE_TYPE).map(|label| label.value));
        }
        Ok(types.into_iter().collect())
    }

    /// Lists the profile types of the selected series that match `wanted_type`.
    pub async fn profile_types(&self) -> anyhow::Result<Vec<String>> {
        let types = self.selected_types().await?;
        Ok(match self.wanted_type.as_deref() {
            None => types,
            Some(name) if is_full_id(name) => types.into_iter().filter(|one| one == name).collect(),
            Some(name) => resolve_type(name, &types).map_or_else(|several| several, |one| vec![one]),
        })
    }

    /// Resolves `wanted_type` to one type ID. The default is CPU time, or the only type that exists. Returns `None` if the selection has no
    /// profiles.
    pub async fn profile_type(&self) -> anyhow::Result<Option<String>> {
        if let Some(whole) = self.wanted_type.as_deref().filter(|name| is_full_id(name)) {
            return Ok(Some(whole.to_owned()));
        }
        let types = self.selected_types().await?;
        let found = match self.wanted_type.as_deref() {
            _ if types.is_empty() => return Ok(None),
            Some(name) => resolve_type(name, &types).map_err(|several| match &several[..] {
                [] => format!(
                    "no profile type is called {name:?}: specify one of these with --type:\n  {}",
                    types.join("\n  ")
                ),
                _ => {
                    format!("--type {name} matches several types: write more of the name:\n  {}", several.join("\n  "))
                }
            }),
            None => default_type(&types).ok_or_else(|| {
                format!("there are no CPU profiles: specify another type with --type:\n  {}", types.join("\n  "))
            }),
        };
        Ok(Some(found.map_err(UsageError)?))
    }

    /// The matchers for label and series requests. Returns `None` if a type is specified but the selection has no profiles.
    async fn matchers(&self) -> anyhow::Result<Option<Vec<String>>> {
        if self.wanted_type.is_none() {
            return Ok(Some(vec![self.selector.clone()]));
        }
        let profile_type = self.profile_type().await?;
        Ok(profile_type.map(|profile_type| vec![with_type(&self.selector, Some(&profile_type))]))
    }

    /// Lists the label names of the selected series.
    pub async fn label_names(&self) -> anyhow::Result<Vec<String>> {
        let mut names = BTreeSet::new();
        let Some(matchers) = self.matchers().await? else { return Ok(Vec::new()) };
        for [start, end] in self.pieces()? {
            let request = LabelNamesRequest { matchers: matchers.clone(), start, end };
            let answer: LabelNamesResponse = self.client.call(&format!("{QUERIER}/LabelNames"), &request).await?;
            names.extend(answer.names);
        }
        Ok(names.into_iter().collect())
    }

    /// Lists the values of a label in the selected series.
    pub async fn label_values(&self, name: &str) -> anyhow::Result<Vec<String>> {
        let mut values = BTreeSet::new();
        let Some(matchers) = self.matchers().await? else { return Ok(Vec::new()) };
        for [start, end] in self.pieces()? {
            let request = LabelValuesRequest { name: name.to_owned(), matchers: matchers.clone(), start, end };
            let answer: LabelValuesResponse = self.client.call(&format!("{QUERIER}/LabelValues"), &request).await?;
            values.extend(answer.names);
        }
        Ok(values.into_iter().collect())
    }

    /// Lists the label sets of the selected series.
    pub async fn series(&self) -> anyhow::Result<Vec<Labels>> {
        let mut all = BTreeMap::new();
        let Some(matchers) = self.matchers().await? else { return Ok(Vec::new()) };
        for [start, end] in self.pieces()? {
            let request = SeriesRequest { matchers: matchers.clone(), label_names: Vec::new(), start, end };
            let answer: SeriesResponse = self.client.call(&format!("{QUERIER}/Series"), &request).await?;
            all.extend(answer.labels_set.into_iter().map(|set| (set.encode_to_vec(), set)));
        }
        Ok(all.into_values().collect())
    }

    /// Returns time series with the sum of each step or, if `is_average` is set, its average per profile. `limit` keeps the groups with the
    /// largest sums.
    pub async fn points(
        &self,
        profile_type: &str,
        group_by: &[String],
        step: Duration,
        limit: Option<usize>,
        is_average: bool,
    ) -> anyhow::Result<Vec<Series>> {
        let step_ms = i64::try_from(step.as_millis()).unwrap_or(i64::MAX).max(1);
        let requests = self.limits.steps(self.range, step_ms).map_err(UsageError)?;
        if let [points] = requests[..] {
            return self.select_series(points, profile_type, group_by, limit, is_average).await;
        }
        let mut all: BTreeMap<Vec<(String, String)>, Series> = BTreeMap::new();
        for points in requests {
            for mut one in self.select_series(points, profile_type, group_by, None, is_average).await? {
                one.points.retain(|point| !points.skips_first || point.timestamp > points.range[0]);
                if one.points.is_empty() {
                    continue;
                }
                let key = one.labels.iter().map(|label| (label.name.clone(), label.value.clone())).collect();
                match all.get_mut(&key) {
                    Some(known) => known.points.extend(one.points),
                    None => drop(all.insert(key, one)),
                }
            }
        }
        let mut all: Vec<Series> = all.into_values().collect();
        if let Some(limit) = limit {
            all.sort_by(|one, other| sum(other).total_cmp(&sum(one)));
            all.truncate(limit);
        }
        Ok(all)
    }

    async fn select_series(
        &self,
        PointsRequest { range: [start, end], step_ms, .. }: PointsRequest,
        profile_type: &str,
        group_by: &[String],
        limit: Option<usize>,
        is_average: bool,
    ) -> anyhow::Result<Vec<Series>> {
        let aggregation = is_average.then_some(TimeSeriesAggregationType::Average as i32);
        let request = SelectSeriesRequest {
            profile_type_id: profile_type.to_owned(),
            label_selector: self.selector.clone(),
            start,
            end,
            group_by: group_by.to_vec(),
            step: step_ms as f64 / 1000.0,
            aggregation,
            limit: limit.map(|limit| i64::try_from(limit).unwrap_or(i64::MAX)),
            ..SelectSeriesRequest::default()
        };
        let answer: SelectSeriesResponse = self.client.call(&format!("{QUERIER}/SelectSeries"), &request).await?;
        Ok(answer.series)
    }

    /// Ranks the values of a label by their cost in the whole range, highest first. Without a label, all series form one group.
    pub async fn groups(&self, profile_type: &str, label: Option<&str>) -> anyhow::Result<Vec<Group>> {
        let group_by: Vec<String> = label.map(str::to_owned).into_iter().collect();
        let mut all: BTreeMap<String, Group> = BTreeMap::new();
        for [start, end] in self.pieces()? {
            // A single point covers the step that ends at it, including both edges. With this step, that is exactly the range.
            let whole = PointsRequest { range: [end, end], step_ms: (end - start).max(1), skips_first: false };
            let of = |is_average| self.select_series(whole, profile_type, &group_by, None, is_average);
            let (sums, averages) = tokio::try_join!(of(false), of(true))?;
            let name = |series: &Series| series.labels.first().map(|label| label.value.clone()).unwrap_or_default();
            let averages: BTreeMap<String, f64> = averages.iter().map(|series| (name(series), sum(series))).collect();
            for series in sums {
                let (name, whole) = (name(&series), sum(&series));
                let average = averages.get(&name).copied().unwrap_or_default();
                let new = || Group { name: name.clone(), value: 0.0, profiles: 0 };
                let group = all.entry(name.clone()).or_insert_with(new);
                group.value += whole;
                group.profiles += if average > 0.0 { (whole / average).round() as i64 } else { 0 };
            }
        }
        let mut all: Vec<Group> = all.into_values().collect();
        if is_state(profile_type) {
            all.iter_mut().for_each(|group| group.value /= group.profiles.max(1) as f64);
        }
        all.sort_by(|one, other| other.value.total_cmp(&one.value));
        Ok(all)
    }

    /// Finds functions by name, with the services that run them.
    pub async fn functions(&self, text: &str, is_regex: bool, limit: usize) -> anyhow::Result<FunctionIndex> {
        let profile_type = match self.wanted_type {
            Some(_) => self.profile_type().await?,
            None => None,
        };
        let mut found = FunctionIndex::default();
        for range in self.pieces()? {
            let query = FunctionSearch {
                text,
                is_regex,
                limit,
                selector: &self.selector,
                profile_type: profile_type.as_deref(),
                range,
            };
            found.merge(FunctionIndex::parse(&self.client.get_text(&query.path()).await?)?);
        }
        Ok(found)
    }

    /// Merges all profiles of a type into one tree. For a state, such as memory in use, the tree holds the average per profile.
    pub async fn tree(&self, profile_type: &str) -> anyhow::Result<CallTree> {
        if !is_state(profile_type) {
            return self.sums(profile_type).await;
        }
        let (mut tree, groups) = tokio::try_join!(self.sums(profile_type), self.groups(profile_type, None))?;
        tree.divide(groups.iter().map(|group| group.profiles).sum());
        Ok(tree)
    }

    /// Adds up all profiles of a type, even if it is a state.
    pub async fn sums(&self, profile_type: &str) -> anyhow::Result<CallTree> {
        let mut all = CallTree::default();
        for range in self.pieces()? {
            let graph = self.stacktraces(profile_type, range, ProfileFormat::Unspecified).await?.flamegraph;
            let graph = graph.unwrap_or_default();
            let levels = graph.levels.iter().map(|level| level.values.as_slice());
            let tree = CallTree::from_levels(&graph.names, levels).context("cannot read the server's flame graph")?;
            all.merge(&tree);
        }
        Ok(all)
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
        Ok(self.client.call(&format!("{QUERIER}/SelectMergeStacktraces"), &request).await?)
    }

    /// Returns the merged profile as pprof, with the time and duration of the profiles in it. For servers that do not support this format,
    /// it falls back to `SelectMergeProfile`.
    pub async fn pprof(&self, profile_type: &str) -> anyhow::Result<Bytes> {
        let mut profiles = Vec::new();
        for range in self.pieces()? {
            let answer = self.stacktraces(profile_type, range, ProfileFormat::Pprof).await?;
            profiles.push(match answer.pprof.and_then(|pprof| pprof.profile) {
                Some(profile) => profile.encode_to_vec().into(),
                None => self.select_merge_profile(profile_type, range, None).await?,
            });
        }
        merge_pieces(profiles)
    }

    /// Returns the merged pprof profile of the selected stacks.
    pub async fn merged(&self, profile_type: &str, stacks: StackTraceSelector) -> anyhow::Result<Bytes> {
        let mut profiles = Vec::new();
        for range in self.pieces()? {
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
        Ok(self.client.call_raw(&format!("{QUERIER}/SelectMergeProfile"), request.encode_to_vec()).await?)
    }
}

/// Fetches the limits of the tenant. A server that does not report any is treated as having no limits.
pub async fn fetch_limits(client: &Client) -> Limits {
    let response = client.get_text("api/v1/tenant_limits").await.ok();
    response.and_then(|text| serde_json::from_str(&text).ok()).unwrap_or_default()
}

/// Merges the profiles of the pieces of a range. A single profile is returned unchanged.
fn merge_pieces(mut profiles: Vec<Bytes>) -> anyhow::Result<Bytes> {
    if profiles.len() == 1 {
        return Ok(profiles.remove(0));
    }
    let profiles: Result<Vec<Profile>, _> = profiles.into_iter().map(Profile::decode).collect();
    Ok(merge_profiles(profiles.context("cannot read the server's profile")?).encode_to_vec().into())
}

/// Narrows a selector to one profile type, if a type is given.
fn with_type(selector: &str, profile_type: Option<&str>) -> String {
    let Some(profile_type) = profile_type else { return selector.to_owned() };
    let selector = selector.trim();
    let inner = selector.strip_prefix('{').and_then(|rest| rest.strip_suffix('}')).unwrap_or(selector).trim();
    let inner = inner.trim_end_matches(',');
    let comma = if inner.is_empty() { "" } else { "," };
    format!("{{{inner}{comma}{}={profile_type:?}}}", label_name::PROFILE_TYPE)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn types_narrow_selectors() {
        for (selector, expected) in
            [("{}", "{__profile_type__=\"a:b\"}"), (" {x=\"}\", } ", "{x=\"}\",__profile_type__=\"a:b\"}")]
        {
            assert_eq!(with_type(selector, Some("a:b")), expected);
            assert_eq!(with_type(selector, None), selector);
        }
    }
}
