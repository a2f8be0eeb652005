//! Turns requests into validated queries. It runs every check of the public API in the documented order (docs/compatibility/query.md).
//!
//! `Ok(None)` means that the whole range is older than the look-back limit. The answer is then empty, and the remaining checks are skipped.

mod range;
mod filter;
mod heatmap;
mod functions;

use flamelake_config::FlameGraphNodeLimit;
use flamelake_model::selector::Selector;
use flamelake_model::{ErrorCode, ProfileType, StatusError, TimeRange, TimestampMs};
use flamelake_query_model::query::kind::GoPgoOptions;
use flamelake_query_model::query::{ExemplarKind, SampleFilter, Selection, TimeSeriesQuery, kind};

pub use self::filter::SampleFilterInput;
pub(crate) use self::filter::check_selected_ids;
pub use self::functions::{FunctionIndexInput, FunctionSeriesInput, FunctionsInput, NameInput};
pub use self::heatmap::{CheckedHeatmap, HeatmapInput};
pub use self::range::Now;
use crate::hourly_sums::HourlySums;
use crate::limits::{QueryLimits, TenantLimits, name_tenant};
use crate::notices::Notices;
use crate::range_clamp::RangeClamp;

/// The maximum number of distinct names in `group_by`.
const GROUP_BY_MAX: usize = 64;

/// The maximum number of entries in `matchers` of a label query.
const MATCHERS_MAX: usize = 1024;

/// Validates one request against the limits of its tenants and the current time.
#[derive(Clone, Copy, Debug)]
pub struct Checker<'a> {
    /// The widest limits of the tenants.
    pub limits: &'a QueryLimits,
    /// The limits of each tenant, if there may be several.
    pub tenants: &'a [TenantLimits],
    /// The current time.
    pub now: Now,
    /// The hours for which only hourly sums are stored.
    pub sums: &'a HourlySums,
    /// Where a range that was cut is recorded.
    pub notices: &'a Notices,
}

/// A request for merged stack traces, before validation.
#[derive(Clone, Debug, Default)]
pub struct StacktracesInput {
    /// The profile type, as the client wrote it.
    pub profile_type: String,
    /// The selector, as the client wrote it.
    pub label_selector: String,
    /// The start of the range, in Unix milliseconds.
    pub start: i64,
    /// The end of the range, in Unix milliseconds.
    pub end: i64,
    /// The requested limit on nodes. 0 selects the default.
    pub max_nodes: i64,
    /// The filters on samples.
    pub filter: SampleFilterInput,
}

/// A request for time series, before validation.
#[derive(Clone, Debug, Default)]
pub struct SeriesInput {
    /// The profile type, as the client wrote it.
    pub profile_type: String,
    /// The selector, as the client wrote it.
    pub label_selector: String,
    /// The start of the range, in Unix milliseconds.
    pub start: i64,
    /// The end of the range, in Unix milliseconds.
    pub end: i64,
    /// The labels by whose values the profiles are grouped.
    pub group_by: Vec<String>,
    /// The step in seconds.
    pub step: f64,
    /// If true, each point is the average of the profiles in its step, instead of their sum.
    pub average: bool,
    /// The filters on samples.
    pub filter: SampleFilterInput,
    /// The requested limit on series. 0 returns all.
    pub limit: i64,
    /// The requested exemplars, as a value of the protobuf enum `types.v1.ExemplarType`.
    pub exemplar_type: i32,
}

/// A validated request for a flame graph or a tree.
#[derive(Clone, Debug)]
pub struct CheckedTree {
    /// The profiles to read.
    pub selection: Selection,
    /// The samples that count.
    pub filter: SampleFilter,
    /// The limit on nodes.
    pub max_nodes: FlameGraphNodeLimit,
}

/// A validated request for a merged pprof profile.
#[derive(Clone, Debug)]
pub struct CheckedPprof {
    /// The profiles to read.
    pub selection: Selection,
    /// The selected profile type.
    pub profile_type: ProfileType,
    /// The samples that count.
    pub filter: SampleFilter,
    /// Set if the profile is for Go's profile-guided optimisation.
    pub go_pgo: Option<GoPgoOptions>,
    /// The limit on nodes.
    pub max_nodes: FlameGraphNodeLimit,
}

/// A validated request for time series.
#[derive(Clone, Debug)]
pub struct CheckedSeries {
    /// The query for the sums.
    pub query: TimeSeriesQuery,
    /// If true, each point is the average of the profiles in its step, instead of their sum.
    pub average: bool,
    /// The maximum number of series to return. `None` returns all.
    pub limit: Option<usize>,
    /// The milliseconds to add to the timestamp of each returned point: 1 if old profiles in the range are stored as one sum per hour,
    /// otherwise 0. Such a query starts 1 ms early, so that each hour's sum falls into the right point. See [`HourlySums::align`].
    pub shift_ms: i64,
}

impl Checker<'_> {
    /// Validates a query for label names, label values or series. `before_matchers` is an extra check, which runs after the range is
    /// checked and before the matchers are parsed.
    pub fn labels(
        &self,
        start: i64,
        end: i64,
        matchers: &[String],
        before_matchers: impl FnOnce() -> Result<(), StatusError>,
    ) -> Result<Option<Selection>, StatusError> {
        let Some(range) = self.range(start, end)? else { return Ok(None) };
        before_matchers()?;
        if matchers.len() > MATCHERS_MAX {
            return Err(StatusError::invalid_argument(format!(
                "the request has {} matchers, but at most {MATCHERS_MAX} are allowed: combine them with regular expressions",
                matchers.len()
            )));
        }
        let selector = matchers.iter().try_fold(Selector::default(), |all, text| {
            let parsed = parse_selector("failed to parse label selector", text)?;
            Ok::<_, StatusError>(all.and(parsed))
        })?;
        Ok(Some(Selection { profile_type: None, selector, range }))
    }

    /// Validates a request for profile types. The range defaults to the last hour.
    pub fn profile_types(&self, start: i64, end: i64) -> Result<Option<Selection>, StatusError> {
        let (start, end) = if (start, end) == (0, 0) { self.now.last_hour() } else { (start, end) };
        self.labels(start, end, &[], || Ok(()))
    }

    /// Validates a request for a flame graph or a tree.
    pub fn tree(&self, input: &StacktracesInput) -> Result<Option<CheckedTree>, StatusError> {
        input.filter.check_combination()?;
        let Some(range) = self.range(input.start, input.end)? else { return Ok(None) };
        let max_nodes = self.limits.max_nodes(input.max_nodes)?;
        let selection = select(parse_type(&input.profile_type)?, &input.label_selector, range)?;
        let filter = input.filter.check()?;
        Ok(Some(CheckedTree { selection, filter, max_nodes }))
    }

    /// Validates a request for a pprof profile. The default and the cap of `max_nodes` apply only if the tenant's limits enable them.
    pub fn pprof(&self, input: &StacktracesInput) -> Result<Option<CheckedPprof>, StatusError> {
        input.filter.check_combination()?;
        let Some(range) = self.range(input.start, input.end)? else { return Ok(None) };
        let profile_type = parse_type(&input.profile_type)?;
        let max_nodes = if self.limits.nodes_on_merge_profile {
            self.limits.max_nodes(input.max_nodes)?
        } else {
            FlameGraphNodeLimit::unlimited_unless_positive(input.max_nodes)
        };
        let selection = select(profile_type.clone(), &input.label_selector, range)?;
        let go_pgo = input.filter.go_pgo;
        let filter = input.filter.check()?;
        Ok(Some(CheckedPprof { selection, profile_type, filter, go_pgo, max_nodes }))
    }

    /// Validates a request for time series.
    pub fn series(&self, input: &SeriesInput) -> Result<Option<CheckedSeries>, StatusError> {
        let Some(mut range) = self.range(input.start, input.end)? else { return Ok(None) };
        let profile_type = parse_type(&input.profile_type)?;
        let mut step_ms = step_ms(input.step)?;
        let shift_ms = self.sums.align(&mut range, &mut step_ms);
        let selection = select(profile_type, &input.label_selector, range)?;
        let exemplars = exemplar_kind(input.exemplar_type)?;
        let group_by = unique(&input.group_by)?;
        let filter = self.hide_expired(input.filter.check()?, range, step_ms);
        let query = TimeSeriesQuery { selection, filter, kind: kind::TimeSeries { group_by, step_ms, exemplars } };
        let limit = usize::try_from(input.limit).ok().filter(|limit| *limit > 0);
        Ok(Some(CheckedSeries { query, average: input.average, limit, shift_ms }))
    }

    /// Validates the profile types of the two flame graphs that a diff compares. This check comes before all others.
    pub fn diff_types(left: &StacktracesInput, right: &StacktracesInput) -> Result<(), StatusError> {
        parse_type(&left.profile_type)?;
        parse_type(&right.profile_type)?;
        Ok(())
    }

    /// Returns the maximum number of nodes in a diff. It applies to each of the two compared trees and to the result.
    pub fn diff_nodes(
        &self,
        left: &StacktracesInput,
        right: &StacktracesInput,
    ) -> Result<FlameGraphNodeLimit, StatusError> {
        self.limits.max_nodes(left.max_nodes.max(right.max_nodes))
    }

    /// Keeps expired profiles out of the first time bucket, which covers the step before `range`.
    fn hide_expired(&self, filter: SampleFilter, range: TimeRange, step_ms: i64) -> SampleFilter {
        let retained = self.now.retained_range(self.limits.retention);
        let reaches_expired = range.start().0.saturating_sub(step_ms) < retained.start().0;
        SampleFilter { within: reaches_expired.then_some(retained), ..filter }
    }

    /// Validates only the time range.
    pub fn range(&self, start: i64, end: i64) -> Result<Option<TimeRange>, StatusError> {
        self.notices.record_cut(RangeClamp::check_tenants(start, end, self.now.0, self.limits, self.tenants));
        let asked = range::parse(TimestampMs(start), TimestampMs(end))?;
        for own in self.tenants {
            range::fit(asked, self.now, &own.limits, &HourlySums::default())
                .map_err(|error| name_tenant(&own.tenant, error))?;
        }
        range::fit(asked, self.now, self.limits, self.sums)
    }
}

fn parse_type(id: &str) -> Result<ProfileType, StatusError> {
    ProfileType::parse(id).map_err(|error| StatusError::from_error_with_code(&error))
}

fn select(profile_type: ProfileType, selector: &str, range: TimeRange) -> Result<Selection, StatusError> {
    let selector = parse_selector("parsing label selector", selector)?;
    Ok(Selection { profile_type: Some(profile_type), selector, range })
}

fn parse_selector(what: &str, text: &str) -> Result<Selector, StatusError> {
    Selector::parse(text)
        .map_err(|error| StatusError::new(ErrorCode::InvalidArgument, format!("{what} {text:?}: {}", error.message)))
}

fn step_ms(seconds: f64) -> Result<i64, StatusError> {
    if seconds.is_nan() || seconds < 0.001 {
        return Err(StatusError::invalid_argument("step must be >= 1ms"));
    }
    // The cast rounds down and saturates instead of overflowing. So a huge step is valid, and puts the whole time range into one point.
    Ok(((seconds * 1000.0) as i64).max(1))
}

fn exemplar_kind(number: i32) -> Result<ExemplarKind, StatusError> {
    match number {
        0 | 1 => Ok(ExemplarKind::None),
        2 => Ok(ExemplarKind::Individual),
        3 => Err(StatusError::unimplemented(
            "span exemplars are not implemented for time series queries: set `exemplar_type` to `EXEMPLAR_TYPE_INDIVIDUAL` to get example profiles instead",
        )),
        other => Err(StatusError::invalid_argument(format!(
            "unknown exemplar type {other}: set `exemplar_type` to `EXEMPLAR_TYPE_NONE` or `EXEMPLAR_TYPE_INDIVIDUAL`"
        ))),
    }
}

fn unique(names: &[String]) -> Result<Vec<String>, StatusError> {
    let mut unique: Vec<String> = Vec::new();
    for name in names {
        if !unique.contains(name) {
            unique.push(name.clone());
        }
        if unique.len() > GROUP_BY_MAX {
            return Err(StatusError::invalid_argument(format!(
                "group_by exceeds the limit of {GROUP_BY_MAX} labels: group by fewer labels"
            )));
        }
    }
    Ok(unique)
}

#[cfg(test)]
mod tests;
