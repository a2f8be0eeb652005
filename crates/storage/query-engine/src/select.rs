//! Selects the partitions and series that a query touches, by time, profile type and labels. It reads only metadata.

#![deny(clippy::wildcard_enum_match_arm)]

use std::sync::Arc;

use flamelake_block::sums::{BucketedTimeRange, PrecomputedSumsKind, ProcessPooling};
use flamelake_model::process::{ProcessFilter, SampleLabelNamesByService};
use flamelake_model::rows::SeriesLabelsAndTimeRange;
use flamelake_model::sample_ids::{CorrelationIdMatcher, may_have_matching_samples};
use flamelake_model::selector::Matcher;
use flamelake_model::series_properties::ProfileTypeHash;
use flamelake_model::{TimestampNs, empty_profile, label_name};
use flamelake_query_model::query::{Query, Reads, Selection, SumDetail, kind};
use flamelake_runtime::yield_to_other_tasks;

use crate::sample_filter::RowFilter;
use crate::{PartitionContentId, PartitionInfo, ProfileSource, ProfileSourceError};

/// Number of series that are read from a block or an ingester's memory in one call. Between calls, the query yields to other tasks.
pub(crate) const SERIES_PER_CALL: usize = 256;
/// Number of series that are tested against the selector before the query yields to other tasks. Opening a partition counts as much work as
/// testing [`PARTITION_SERIES`] series.
const SERIES_BETWEEN_PAUSES: usize = 2048;
const PARTITION_SERIES: usize = 64;
/// The shortest time bucket for which a query uses rollups (precomputed sums): ten minutes.
///
/// The shortest rollups cover five minutes, but a five-minute bucket cannot use them. A rollup from 12:00 to 12:05 includes the instant
/// 12:00, while a bucket with the same bounds excludes it. The rollup therefore spans two buckets.
const ROLLUP_STEP_MS: i64 = 600_000;

/// The time range, profile type and label selector of a query, prepared for testing many series.
pub(crate) struct SeriesFilter<'a> {
    selection: &'a Selection,
    /// The profile type as it appears in the label `__profile_type__`.
    type_id: Option<String>,
    type_hash: Option<ProfileTypeHash>,
    /// Whether to include series with the label `__sampled__="true"`, whose stacks were removed at ingestion by a sampling rule. By
    /// default, only label queries include them.
    stripped: bool,
    /// The names of the labels that differ within one push, such as `handler`. It is set only for coverage queries, which find when each
    /// process pushed. Such queries must see whole pushes. So they ignore matchers on these labels, and also select profiles without
    /// samples.
    sample_labels: Option<&'a SampleLabelNamesByService>,
    /// Whether the query needs the partitions that have only profiles without samples.
    needs_empty_profiles: bool,
    processes: Option<&'a ProcessFilter>,
    /// Which kind of a block's precomputed sums can answer the query. `None` if the query cannot use any of them.
    pub(crate) sums: Option<PrecomputedSumsKind>,
    pub(crate) from: TimestampNs,
    pub(crate) to: TimestampNs,
}

impl<'a> SeriesFilter<'a> {
    /// Creates the filter for a label query. It includes the series whose stacks were removed at ingestion by a sampling rule.
    pub(crate) fn for_labels(query: &'a Query) -> Self {
        let selection = &query.selection;
        let (mut from, mut to) = query.scan_time_range();
        if let Some(within) = query.filter.within {
            from = from.max(within.start_ns());
            to = to.min(within.end_ns());
        }
        let type_id = selection.profile_type.as_ref().map(ToString::to_string);
        let type_hash = type_id.as_deref().map(ProfileTypeHash::new);
        Self {
            selection,
            type_id,
            type_hash,
            stripped: true,
            sample_labels: None,
            needs_empty_profiles: false,
            processes: None,
            sums: None,
            from,
            to,
        }
    }

    /// Creates the filter for a query that reads profile values. It excludes series with `__sampled__="true"`, unless the selector has a
    /// matcher for that label.
    pub(crate) fn for_values(query: &'a Query) -> Self {
        let selection = &query.selection;
        let stripped =
            selection.selector.matchers().iter().any(|matcher| matcher.name() == label_name::TOTALS_ONLY_LABEL);
        let sample_labels =
            if let Reads::Pushes(coverage) = query.reads() { Some(&coverage.sample_labels) } else { None };
        let needs_empty_profiles = matches!(query.reads(), Reads::Pushes(_) | Reads::Rows { .. });
        let filter = Self {
            stripped,
            sample_labels,
            needs_empty_profiles,
            processes: query.process_filter(),
            ..Self::for_labels(query)
        };
        Self { sums: filter.choose_sums(query), ..filter }
    }

    /// Decides which precomputed sums of a block give the same result as reading the individual rows.
    fn choose_sums(&self, query: &Query) -> Option<PrecomputedSumsKind> {
        self.type_id
            .as_ref()
            .filter(|_| !self.stripped && CorrelationIdMatcher::from_selector(&self.selection.selector).is_empty())?;
        let cells = |cell_ms: i64| BucketedTimeRange::new(self.from, self.to, cell_ms);
        let is_by_service = |group_by: &[String], or: &str| {
            self.selects_only_by_service() && group_by.iter().all(|name| name == label_name::SERVICE_NAME || name == or)
        };
        let has_whole_profiles = RowFilter::new(&query.filter).accepts_all();
        match query.reads() {
            Reads::Pushes(coverage) => {
                let is_pooled = coverage.may_pool && is_by_service(&coverage.group_by, label_name::SAMPLING_RULE_LABEL);
                let kind = if is_pooled { PrecomputedSumsKind::Pools } else { PrecomputedSumsKind::Pushes };
                has_whole_profiles.then(|| kind(cells(coverage.cell_ms)))
            }
            // The sums of a service do not say from which series a sample came, so they cannot give it labels.
            Reads::Sums(SumDetail::Locations) if query.stack_filter().is_some_and(|it| !it.labels.is_empty()) => None,
            Reads::Sums(_) => (self.selects_only_by_service() && has_whole_profiles)
                .then(|| PrecomputedSumsKind::Stacks(cells(i64::MAX))),
            Reads::SumsOverTime(series) => {
                let is_round = query.selection.range.start().0.rem_euclid(series.step_ms) == series.step_ms - 1;
                let has_one_point = series.find_only_point(&query.selection).is_some();
                let cell_ms = if has_one_point { Some(i64::MAX) } else { is_round.then_some(series.step_ms) };
                let is_exact = reads_rollups(query, series) && is_by_service(&series.group_by, "");
                cell_ms.filter(|_| is_exact).map(cells).map(PrecomputedSumsKind::Stacks)
            }
            Reads::Metadata | Reads::Labels { .. } | Reads::FunctionNames => None,
            Reads::Rows { .. } | Reads::Totals | Reads::SpanIds | Reads::StacksOfEachProfile => None,
        }
    }

    /// Whether a pool may stand for its processes.
    pub(crate) fn pooling(&self) -> ProcessPooling {
        self.sums.map_or(ProcessPooling::Forbidden, PrecomputedSumsKind::process_pooling)
    }

    /// Whether the query selects only by service name, and not even by profile type. A partition holds one service, so it then matches
    /// completely or not at all.
    pub(crate) fn matches_whole_partitions(&self) -> bool {
        self.type_id.is_none() && self.selects_only_by_service()
    }

    /// Whether the query filters by no label other than the service name, and not by process. A partition's metadata is then enough to tell
    /// whether its series match, except for their time ranges.
    pub(crate) fn selects_only_by_service(&self) -> bool {
        self.processes.is_none()
            && self.selection.selector.matchers().iter().all(|matcher| matcher.name() == label_name::SERVICE_NAME)
    }

    /// Whether the partition can have a matching series.
    pub(crate) fn may_match_partition(&self, partition: &PartitionInfo) -> bool {
        // A partition's metadata lists only the types that have samples.
        let types = &partition.profile_types;
        let has_type = !types.is_empty() && self.type_id.as_ref().is_none_or(|id| holds(types, id));
        self.overlaps(partition.min_time, partition.max_time)
            && (has_type || self.needs_empty_profiles)
            && self.selection.selector.may_match_series_with_label(label_name::SERVICE_NAME, &partition.service_name)
    }

    /// Whether a series of a matching partition matches the query's time range, profile type, selector and process filter.
    fn matches(&self, entry: &SeriesLabelsAndTimeRange) -> bool {
        let is_of_samples = |matcher: &Matcher| {
            let service = || entry.labels.value_or_empty(label_name::SERVICE_NAME);
            self.sample_labels.is_some_and(|names| names.contains(service(), matcher.name()))
        };
        self.has_type_and_time(entry)
            && self.matches_labels(entry, is_of_samples)
            && self.processes.is_none_or(|filter| !filter.time_ranges_to_include(&entry.labels).is_empty())
    }

    /// Whether a series matches the query's profile type and time range. The selector is not tested.
    pub(crate) fn has_type_and_time(&self, entry: &SeriesLabelsAndTimeRange) -> bool {
        let properties = entry.properties;
        self.overlaps(entry.min_time, entry.max_time)
            && self.has_type(entry)
            && (!properties.is_empty || self.sample_labels.is_some() && self.type_hash.is_some())
            && (!properties.is_totals_only || self.stripped)
    }

    /// Whether a series has the query's profile type, with or without samples.
    pub(crate) fn has_type(&self, entry: &SeriesLabelsAndTimeRange) -> bool {
        self.type_hash.is_none_or(|hash| hash == entry.properties.profile_type)
    }

    /// Whether a series satisfies every matcher of the selector, except those for which `is_ignored` returns true. The service is not
    /// tested again, because it is that of the partition.
    pub(crate) fn matches_labels(
        &self,
        entry: &SeriesLabelsAndTimeRange,
        is_ignored: impl Fn(&Matcher) -> bool,
    ) -> bool {
        let matchers = self.selection.selector.matchers().iter();
        matchers.filter(|matcher| matcher.name() != label_name::SERVICE_NAME && !is_ignored(matcher)).all(|matcher| {
            match entry.properties.is_empty {
                true => may_have_matching_samples(matcher, &empty_profile::without_empty_profile_marker(&entry.labels)),
                false => may_have_matching_samples(matcher, &entry.labels),
            }
        })
    }

    fn overlaps(&self, min: TimestampNs, max: TimestampNs) -> bool {
        self.from <= max && min <= self.to
    }
}

/// Whether a query for the time series of functions can read rollups (precomputed sums) instead of individual profiles. This requires time
/// buckets of at least ten minutes, and no filter on span, trace or profile ids.
pub(crate) fn reads_rollups(query: &Query, series: &kind::FunctionSeries) -> bool {
    series.step_ms >= ROLLUP_STEP_MS && RowFilter::new(&query.filter).accepts_all()
}

fn holds(sorted: &[Arc<str>], id: &str) -> bool {
    sorted.binary_search_by(|known| known.as_ref().cmp(id)).is_ok()
}

/// The matching series of one partition.
#[derive(Clone)]
pub(crate) struct SelectedPartition {
    pub(crate) part: u32,
    pub(crate) rows_id: Option<PartitionContentId>,
    pub(crate) service: Arc<str>,
    pub(crate) entries: Arc<[SeriesLabelsAndTimeRange]>,
    /// The matching series as indexes into `entries`, in ascending order. The list is never empty.
    pub(crate) series: Vec<u32>,
}

/// Returns the partitions that have at least one matching series.
pub(crate) async fn select_series(
    source: &dyn ProfileSource,
    filter: &SeriesFilter<'_>,
) -> Result<Vec<SelectedPartition>, ProfileSourceError> {
    let mut selected = Vec::new();
    let mut matched = 0;
    for partition in source.partitions().iter().filter(|partition| filter.may_match_partition(partition)) {
        let entries = source.series(partition.part).await?;
        let series: Vec<u32> =
            (0_u32..).zip(entries.iter()).filter(|(_, e)| filter.matches(e)).map(|(i, _)| i).collect();
        matched += PARTITION_SERIES + entries.len();
        if !series.is_empty() {
            selected.push(SelectedPartition {
                part: partition.part,
                rows_id: partition.rows_id,
                service: Arc::clone(&partition.service_name),
                entries,
                series,
            });
        }
        if matched >= SERIES_BETWEEN_PAUSES {
            matched = 0;
            yield_to_other_tasks().await;
        }
    }
    Ok(selected)
}
