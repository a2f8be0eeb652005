//! The client for `/api/v1/compare`, which reports whether code became more expensive.

use flamelake_comparison::compare::{Comparison, LanguageRuntimeActivity, ProfileComparisonOptions};
use flamelake_query_model::stack_filter::{StackFilter, format_filter_term};
use flamelake_readings::kind::group_equivalent_profile_types;
use flamelake_runtime::boxed;
use flamelake_wire::compare::{CompareRequest, ComparisonSideRequest, TimeRange, TimestampOrTimeExpression};
use reqwest::Method;
use serde_json::json;

use crate::http::JSON_TYPE;
use crate::query::QueryClient;
use crate::{CallError, Client};

/// A comparison, with the profile types that it covers.
#[derive(Debug)]
pub struct ComparedProfiles {
    /// The IDs of the compared profile types.
    pub profile_type_ids: Vec<String>,
    /// How the candidate differs from the baseline.
    pub comparison: Comparison,
}

/// Selects the profiles of the baseline or of the candidate.
#[derive(Debug)]
pub struct ComparisonSide {
    /// The label selector, in braces.
    pub selector: String,
    /// The start and end of each time range, in Unix milliseconds and in ascending order.
    pub ranges_ms: Vec<[i64; 2]>,
}

/// Compares the profiles that `baseline` selects with those that `candidate` selects. The request goes to the server of `candidate`.
/// Returns `None` if neither selects any profiles.
#[boxed]
pub async fn compare_if_any_profiles(
    baseline: &QueryClient,
    candidate: &QueryClient,
    options: &ProfileComparisonOptions,
) -> anyhow::Result<Option<ComparedProfiles>> {
    let mut types = candidate.resolve_profile_type_ids().await?;
    if types.is_empty() {
        types = baseline.resolve_profile_type_ids().await?;
    }
    let Some(kind) = group_equivalent_profile_types(&types).pop() else { return Ok(None) };
    // Send the name of the measurement, such as `cpu`, instead of a profile type ID. The baseline and the candidate may store the same
    // measurement under different IDs.
    let profile_type = candidate.wanted_type.clone().unwrap_or(kind.name);
    let stacks = format_filter_keeping_gc(&candidate.stacks);
    let before =
        ComparisonSide { selector: baseline.selector.clone(), ranges_ms: baseline.split_range_by_max_query_length()? };
    let after = ComparisonSide {
        selector: candidate.selector.clone(),
        ranges_ms: candidate.split_range_by_max_query_length()?,
    };
    let comparison =
        candidate.client().fetch_profile_comparison(&profile_type, &before, &after, &stacks, options).await?;
    Ok(Some(ComparedProfiles { profile_type_ids: types, comparison }))
}

/// Formats a stack filter for a comparison request. If the filter hides libraries and keeps only the service's own code, this adds a term
/// that keeps the garbage collector visible. Otherwise the collector's cost would be hidden, or charged to the functions that it
/// interrupts.
pub fn format_filter_keeping_gc(filter: &StackFilter) -> String {
    let collectors =
        filter.is_own_only.then(|| format_filter_term("as_own", &LanguageRuntimeActivity::gc_function_name_regex()));
    format!("{} {filter}", collectors.unwrap_or_default()).trim_start().to_owned()
}

impl Client {
    /// Sends one request to `/api/v1/compare`.
    #[boxed]
    pub async fn fetch_profile_comparison(
        &self,
        profile_type: &str,
        baseline: &ComparisonSide,
        candidate: &ComparisonSide,
        stack_filter: &str,
        options: &ProfileComparisonOptions,
    ) -> Result<Comparison, CallError> {
        let ProfileComparisonOptions { by, confidence, change_min, limit, same_load, all_functions } = *options;
        let body = json!(CompareRequest {
            profile_type: profile_type.to_owned(),
            baseline: side(&baseline.selector, &baseline.ranges_ms),
            candidate: side(&candidate.selector, &candidate.ranges_ms),
            by,
            confidence: Some(confidence),
            min_change: Some(change_min),
            limit: Some(limit),
            same_load,
            all_functions,
            stacks: stack_filter.to_owned(),
        });
        let response =
            self.send(Method::POST, "api/v1/compare", &[("content-type", JSON_TYPE)], body.to_string().into()).await?;
        self.decode_json_response(response)
    }
}

/// Builds the part of the request that selects the baseline or the candidate. Times are sent as Unix milliseconds; the server infers that
/// unit from their 13 digits.
fn side(selector: &str, ranges: &[[i64; 2]]) -> ComparisonSideRequest {
    let to_moments = |range: &[i64; 2]| range.map(|ms| TimestampOrTimeExpression::Text(ms.to_string()));
    let [from, until] = to_moments(ranges.first().unwrap_or(&[0; 2]));
    let more = ranges.iter().skip(1).map(to_moments).map(|[from, until]| TimeRange { from, until }).collect();
    ComparisonSideRequest { query: selector.to_owned(), profile_type: None, from, until: Some(until), more }
}
