//! The queries that the tools need, as requests to the public API.
//!
//! A point of a time series covers the step that ends at its timestamp. To get one value for a whole range, request a single point at the
//! end of the range, with a step as long as the range.

use std::collections::BTreeMap;
use std::sync::{Arc, OnceLock};

use flamelake_analysis::call_tree::CallTree;
use flamelake_analysis::compare::Comparison;
use flamelake_analysis::type_name::is_state;
use flamelake_api::google::v1::Profile;
use flamelake_api::querier::v1::{
    ProfileFormat, SelectMergeStacktracesRequest, SelectMergeStacktracesResponse, SelectSeriesRequest,
    SelectSeriesResponse, SeriesRequest, SeriesResponse,
};
use flamelake_api::types::v1::{Series, TimeSeriesAggregationType};
use flamelake_client::functions::FunctionIndex;
use flamelake_client::query::{Group, sum};
use flamelake_model::function_series::FunctionValue;
use flamelake_model::tree::Tree;
use prost::Message;
use serde::Deserialize;
use serde::de::DeserializeOwned;
use serde_json::json;
use url::form_urlencoded::Serializer;

use crate::api::{Api, ApiError, Call, Reply};
use crate::profiles::Profiles;

/// Maximum number of nodes in the profile that is fetched for source locations. It is enough for all functions that an answer can name.
const SOURCE_NODES_MAX: i64 = 4_096;

/// Runs the queries of one tool call.
pub(crate) struct Queries {
    api: Arc<dyn Api>,
    /// The data that the first partial result omitted.
    missing: OnceLock<String>,
}

/// Selects the functions to list.
#[derive(Clone, Debug)]
pub(crate) enum Functions<'a> {
    All,
    Named(Vec<&'a str>),
    /// An RE2 expression that must match the whole name.
    Matching(&'a str),
}

/// Evenly spaced timestamps in Unix milliseconds. Each covers the step before it.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Grid {
    pub(crate) first: i64,
    pub(crate) last: i64,
    pub(crate) step_ms: i64,
}

impl Grid {
    /// A single step that covers the whole range.
    pub(crate) fn single_step([start, end]: [i64; 2]) -> Self {
        Self { first: end, last: end, step_ms: end - start }
    }

    /// At most `points` complete steps, the last of which ends at the end of the range.
    pub(crate) fn of([start, end]: [i64; 2], points: i64, step_min_ms: i64) -> Self {
        let step_ms = ((end - start) / points.max(1)).max(step_min_ms).max(1);
        let count = ((end - start) / step_ms).max(1);
        Self { first: end - (count - 1) * step_ms, last: end, step_ms }
    }

    fn seconds(&self) -> f64 {
        // The server truncates to milliseconds. Add a little, because the floating-point value may be just below the exact one.
        self.step_ms as f64 / 1000.0 + 0.000_1
    }
}

/// The response of `/api/v1/functions/series`.
#[derive(Clone, Debug, Default, Deserialize)]
pub(crate) struct FunctionCosts {
    pub(crate) timestamps: Vec<i64>,
    pub(crate) totals: Vec<i64>,
    #[serde(default)]
    pub(crate) groups: Vec<GroupTotals>,
    pub(crate) functions: Vec<FunctionCost>,
    /// Number of matching functions before the limit was applied.
    pub(crate) found: usize,
}

#[derive(Clone, Debug, Deserialize)]
pub(crate) struct GroupTotals {
    pub(crate) group: BTreeMap<String, String>,
    pub(crate) totals: Vec<i64>,
}

#[derive(Clone, Debug, Deserialize)]
pub(crate) struct FunctionCost {
    pub(crate) function: String,
    #[serde(default)]
    pub(crate) group: BTreeMap<String, String>,
    #[serde(rename = "self")]
    own: Vec<i64>,
    total: Vec<i64>,
}

impl FunctionCosts {
    pub(crate) fn total(&self) -> i64 {
        self.totals.iter().sum()
    }
}

impl FunctionCost {
    pub(crate) fn own(&self) -> i64 {
        self.own.iter().sum()
    }

    pub(crate) fn total(&self) -> i64 {
        self.total.iter().sum()
    }

    pub(crate) fn totals(&self) -> &[i64] {
        &self.total
    }
}

impl Queries {
    pub(crate) fn new(api: Arc<dyn Api>) -> Self {
        Self { api, missing: OnceLock::new() }
    }

    /// The data that was reported as missing, if any result so far was partial.
    pub(crate) fn missing(&self) -> Option<&str> {
        self.missing.get().map(String::as_str)
    }

    async fn call(&self, call: Call) -> Result<Reply, ApiError> {
        let reply = self.api.call(call).await?;
        if let Some(missing) = &reply.missing {
            let _ = self.missing.set(missing.clone());
        }
        Ok(reply)
    }

    async fn querier<A: Message + Default>(&self, method: &'static str, request: &impl Message) -> Result<A, ApiError> {
        let reply = self.call(Call::Querier(method, request.encode_to_vec())).await?;
        A::decode(reply.body).map_err(|_| decode_error(method))
    }

    async fn json<A: DeserializeOwned>(&self, what: &str, call: Call) -> Result<A, ApiError> {
        serde_json::from_slice(&self.call(call).await?.body).map_err(|_| decode_error(what))
    }

    /// Returns the distinct combinations of values of these labels, sorted. If `names` is empty, all labels are included.
    pub(crate) async fn label_sets(
        &self,
        profiles: &Profiles,
        names: &[&str],
    ) -> Result<Vec<BTreeMap<String, String>>, ApiError> {
        let request = SeriesRequest {
            matchers: vec![profiles.selector.clone()],
            label_names: names.iter().map(|name| (*name).to_owned()).collect(),
            start: profiles.range[0],
            end: profiles.range[1],
        };
        let answer: SeriesResponse = self.querier("Series", &request).await?;
        let pairs = answer.labels_set.into_iter().map(|set| set.labels.into_iter().map(|pair| (pair.name, pair.value)));
        let mut sets: Vec<BTreeMap<String, String>> = pairs.map(Iterator::collect).collect();
        sets.sort();
        sets.dedup();
        Ok(sets)
    }

    /// Returns time series with the sum of each step or, if `is_average` is set, its average per profile.
    pub(crate) async fn series(
        &self,
        profiles: &Profiles,
        group_by: Option<&str>,
        grid: Grid,
        is_average: bool,
    ) -> Result<Vec<Series>, ApiError> {
        let request = SelectSeriesRequest {
            profile_type_id: profiles.type_id.clone(),
            label_selector: profiles.selector.clone(),
            start: grid.first,
            end: grid.last,
            group_by: group_by.into_iter().map(str::to_owned).collect(),
            step: grid.seconds(),
            aggregation: is_average.then_some(TimeSeriesAggregationType::Average as i32),
            ..SelectSeriesRequest::default()
        };
        let answer: SelectSeriesResponse = self.querier("SelectSeries", &request).await?;
        Ok(answer.series)
    }

    /// Ranks the values of a label by their cost in the whole range, highest first. Without a label, all series form one group. Profiles
    /// are counted only for states.
    pub(crate) async fn groups(&self, profiles: &Profiles, label: Option<&str>) -> Result<Vec<Group>, ApiError> {
        let grid = Grid::single_step(profiles.range);
        let name = |series: &Series| series.labels.first().map(|label| label.value.clone()).unwrap_or_default();
        let sums = self.series(profiles, label, grid, false).await?;
        let mut groups: Vec<Group> =
            sums.iter().map(|one| Group { name: name(one), value: sum(one), profiles: 0 }).collect();
        if is_state(&profiles.type_id) {
            let averages = self.series(profiles, label, grid, true).await?;
            let averages: BTreeMap<String, f64> = averages.iter().map(|one| (name(one), sum(one))).collect();
            for group in &mut groups {
                let average = averages.get(&group.name).copied().unwrap_or_default();
                group.profiles = if average > 0.0 { (group.value / average).round() as i64 } else { 0 };
                group.value = average;
            }
        }
        groups.sort_by(|one, other| other.value.total_cmp(&one.value));
        Ok(groups)
    }

    /// The divisor of sums: the number of profiles for a state, and 1 for other types.
    pub(crate) async fn count(&self, profiles: &Profiles) -> Result<i64, ApiError> {
        if !is_state(&profiles.type_id) {
            return Ok(1);
        }
        Ok(self.groups(profiles, None).await?.iter().map(|group| group.profiles).sum())
    }

    /// Returns the costs of functions, highest first. The server ranks them, so the result is exact even if a flame graph would be
    /// truncated.
    pub(crate) async fn functions(
        &self,
        profiles: &Profiles,
        which: &Functions<'_>,
        by: FunctionValue,
        limit: usize,
        grid: Grid,
        group_by: Option<&str>,
    ) -> Result<FunctionCosts, ApiError> {
        let mut pairs = vec![
            ("query", format!("{}{}", profiles.type_id, profiles.selector)),
            ("from", grid.first.to_string()),
            ("until", grid.last.to_string()),
            ("step", grid.seconds().to_string()),
            ("by", if by == FunctionValue::Own { "self" } else { "total" }.to_owned()),
            ("limit", limit.to_string()),
        ];
        match which {
            Functions::All => {}
            Functions::Named(names) => pairs.extend(names.iter().map(|name| ("function", (*name).to_owned()))),
            Functions::Matching(regex) => pairs.push(("regex", (*regex).to_owned())),
        }
        pairs.extend(group_by.map(|label| ("groupBy", label.to_owned())));
        self.json("functions over time", Call::Get(with_query("/api/v1/functions/series?", &pairs))).await
    }

    /// Finds functions by name, with the services that run them.
    pub(crate) async fn index(
        &self,
        profiles: &Profiles,
        regex: &str,
        limit: usize,
    ) -> Result<FunctionIndex, ApiError> {
        let pairs = [
            ("regex", regex.to_owned()),
            ("query", format!("{}{}", profiles.type_id, profiles.selector)),
            ("from", profiles.range[0].to_string()),
            ("until", profiles.range[1].to_string()),
            ("limit", limit.to_string()),
        ];
        self.json("functions by name", Call::Get(with_query("/api/v1/functions?", &pairs))).await
    }

    /// Returns the merged call tree, truncated to the tenant's node limit for flame graphs.
    pub(crate) async fn tree(&self, profiles: &Profiles) -> Result<CallTree, ApiError> {
        let answer = self.stacktraces(profiles, ProfileFormat::Tree, None).await?;
        let tree = Tree::from_bytes(&answer.tree).map_err(|_| decode_error("the flame graph"))?;
        Ok(CallTree::from(&tree))
    }

    /// Returns the most expensive stacks with their files and lines.
    pub(crate) async fn pprof(&self, profiles: &Profiles) -> Result<Profile, ApiError> {
        let answer = self.stacktraces(profiles, ProfileFormat::Pprof, Some(SOURCE_NODES_MAX)).await?;
        Ok(answer.pprof.and_then(|pprof| pprof.profile).unwrap_or_default())
    }

    async fn stacktraces(
        &self,
        profiles: &Profiles,
        format: ProfileFormat,
        max_nodes: Option<i64>,
    ) -> Result<SelectMergeStacktracesResponse, ApiError> {
        let request = SelectMergeStacktracesRequest {
            profile_type_id: profiles.type_id.clone(),
            label_selector: profiles.selector.clone(),
            start: profiles.range[0],
            end: profiles.range[1],
            max_nodes,
            format: format as i32,
            ..SelectMergeStacktracesRequest::default()
        };
        self.querier("SelectMergeStacktraces", &request).await
    }

    /// Finds the functions that changed, with the statistical test of `/api/v1/compare`.
    pub(crate) async fn compare(
        &self,
        [before, after]: [&Profiles; 2],
        by: FunctionValue,
        limit: usize,
    ) -> Result<Comparison, ApiError> {
        let side = |of: &Profiles| json!({ "query": of.selector, "from": of.range[0].to_string(), "until": of.range[1].to_string() });
        let body = json!({
            "profile_type": after.type_id, "baseline": side(before), "candidate": side(after), "by": by, "limit": limit,
        });
        self.json("the comparison", Call::Post("/api/v1/compare", body.to_string())).await
    }
}

/// Appends an encoded query string to a path.
fn with_query(path: &str, pairs: &[(&str, String)]) -> String {
    Serializer::for_suffix(path.to_owned(), path.len()).extend_pairs(pairs).finish()
}

fn decode_error(what: &str) -> ApiError {
    ApiError(format!("the server's answer is not understood ({what}): is it of another version?"))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn grids_end_with_the_range() {
        let hour = [0, 3_600_000];
        let whole = Grid::single_step(hour);
        assert_eq!((whole.first, whole.last, whole.step_ms), (3_600_000, 3_600_000, 3_600_000));
        let minutes = Grid::of(hour, 12, 15_000);
        assert_eq!((minutes.first, minutes.step_ms), (300_000, 300_000));
        let short = Grid::of([0, 60_000], 24, 15_000);
        assert_eq!((short.first, short.last, short.step_ms), (15_000, 60_000, 15_000));
        assert_eq!((Grid::single_step([0, 3_600_001]).seconds() * 1000.0) as i64, 3_600_001);
    }
}
