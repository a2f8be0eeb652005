//! Decides which rows a delete request matches, and finds them in a block.

use flamelake_block::meta::{BlockMeta, Ulid};
use flamelake_block::reader::{BlockReader, PartitionDataToRead, ReadError};
use flamelake_model::hourly::HourlySumsBlock as _;
use flamelake_model::selector::Selector;
use flamelake_model::{
    HOUR_MS, Labels, ProfileType, StatusError, TenantId, TimeRange, TimestampMs, TimestampNs, empty_profile, hourly,
    label_name,
};
use futures::future::BoxFuture;

use crate::{CatalogStore, ServiceNamesInSelector};

/// Decides whether a row is to be deleted.
#[derive(Clone, Debug)]
pub struct DeletePredicate {
    /// The label selector of the series to delete from.
    pub selector: Selector,
    pub(crate) profile_type: Option<String>,
    /// The time range of the rows to delete.
    pub range: TimeRange,
}

/// Whether a series matches the selector and the profile type of a delete request.
#[derive(Debug, PartialEq, Eq)]
pub enum SeriesMatchOutcome<'a> {
    /// The series matches.
    Yes,
    /// The series does not match.
    No,
    /// The result depends on labels that the series may have lost when its profiles were replaced by hourly sums.
    Unknown {
        /// The names of those labels. Never empty.
        lost_labels: Vec<&'a str>,
    },
}

impl DeletePredicate {
    /// Parses and validates the selector, profile type and time range of a delete request. Both ends of the range are inclusive.
    pub fn parse(
        selector: &str,
        profile_type: Option<&str>,
        start: TimestampMs,
        end: TimestampMs,
    ) -> Result<Self, StatusError> {
        if let Some(profile_type) = profile_type {
            ProfileType::parse(profile_type).map_err(|error| StatusError::invalid_argument(error.to_string()))?;
        }
        let range = TimeRange::new(start, end).map_err(|_| {
            StatusError::invalid_argument(format!(
                "invalid delete request: the start of the time range ({start}) is after its end ({end})"
            ))
        })?;
        Ok(Self { selector: Selector::parse(selector)?, profile_type: profile_type.map(str::to_owned), range })
    }

    /// Returns the time range in which the rows of a series are deleted, or `None` if the series is not affected.
    ///
    /// In old blocks, one row can be the sum of an hour of profiles. Such a row is deleted only if all of those profiles are known to
    /// match.
    pub fn time_range_to_delete(&self, block: &BlockMeta, labels: &Labels) -> Option<TimeRange> {
        let range = (self.match_series(block, labels) == SeriesMatchOutcome::Yes).then_some(self.range)?;
        if hourly::is_series_of_hourly_sums(labels) { self.whole_hours() } else { Some(range) }
    }

    fn whole_hours(&self) -> Option<TimeRange> {
        let range = self.range;
        let floor = |ms: i64| ms.saturating_sub(ms.rem_euclid(HOUR_MS));
        let start = floor(range.start().0.saturating_add(HOUR_MS - 1));
        let end = floor(range.end().0.saturating_add(1)).saturating_sub(1);
        TimeRange::new(TimestampMs(start), TimestampMs(end)).ok()
    }

    /// Tests the selector against a series that may have lost labels, as happens when old profiles are replaced by hourly sums.
    pub fn match_series(&self, block: &BlockMeta, labels: &Labels) -> SeriesMatchOutcome<'_> {
        // A profile without samples is stored with a special label that marks it as empty. Restore its normal labels, including the profile
        // type, so that the delete matches such profiles too.
        let labels = empty_profile::without_empty_profile_marker(labels);
        let mut lost = Vec::new();
        for matcher in self.selector.matchers() {
            match labels.get(matcher.name()) {
                None if block.may_have_dropped_matcher_label(matcher) => lost.push(matcher.name()),
                value if matcher.matches_value(value.unwrap_or_default()) => {}
                _ => return SeriesMatchOutcome::No,
            }
        }
        let is_type = |wanted: &str| labels.get(label_name::PROFILE_TYPE) == Some(wanted);
        if !self.profile_type.as_deref().is_none_or(is_type) {
            return SeriesMatchOutcome::No;
        }
        if lost.is_empty() { SeriesMatchOutcome::Yes } else { SeriesMatchOutcome::Unknown { lost_labels: lost } }
    }

    /// Whether the block may contain rows that this delete matches, judged by the block's catalog entry alone. Only the time range and the
    /// service are checked. The profile type is not, because the entry omits the types of profiles that have no samples.
    pub fn may_match(&self, meta: &BlockMeta) -> bool {
        if meta.summary.is_some() {
            return self.range.overlaps(TimestampNs(meta.min_time_ns), TimestampNs(meta.max_time_ns))
                && ServiceNamesInSelector::from_selector(&self.selector).any_may_be_in_block(meta);
        }
        meta.partitions.iter().any(|part| {
            self.range.overlaps(TimestampNs(part.min_time_ns), TimestampNs(part.max_time_ns))
                && self.selector.may_match_series_with_label(label_name::SERVICE_NAME, &part.service_name)
        })
    }
}

impl CatalogStore {
    /// Whether the block has any row that `predicate` matches. Reads series and profiles, but no samples.
    pub fn block_has_matching_rows<'a>(
        &'a self,
        tenant: &'a TenantId,
        block: Ulid,
        predicate: &'a DeletePredicate,
    ) -> BoxFuture<'a, Result<bool, ReadError>> {
        Box::pin(async move {
            let predicates = [predicate];
            let found = self.which_predicates_match(tenant, block, &predicates).await?;
            Ok(found[0])
        })
    }

    /// Returns, for each predicate, whether it matches any row of the block. Reads series and profiles, but no samples.
    pub(crate) fn which_predicates_match<'a>(
        &'a self,
        tenant: &'a TenantId,
        block: Ulid,
        predicates: &'a [&'a DeletePredicate],
    ) -> BoxFuture<'a, Result<Vec<bool>, ReadError>> {
        Box::pin(async move {
            let mut reader = BlockReader::open(self.inner.bucket.clone(), tenant, block).await?;
            let parts: Vec<u16> = (0..reader.meta().partitions.len() as u16).collect();
            let needs = PartitionDataToRead { profiles: true, ..PartitionDataToRead::default() };
            let mut found = vec![false; predicates.len()];
            for run in reader.group_partitions_for_read_ahead(&parts, needs)? {
                let _ahead = reader.read_ahead(run, needs).await?;
                for &part in run {
                    let entries = reader.read_partition_series(part).await?;
                    for (predicate, found) in predicates.iter().zip(&mut found) {
                        let mut series: Vec<u32> = (0..entries.len() as u32).collect();
                        // All matching series of a block have the same time range to delete, so one variable is enough.
                        let mut range = predicate.range;
                        series.retain(|at| {
                            predicate
                                .time_range_to_delete(reader.meta(), &entries[*at as usize].labels)
                                .inspect(|own| range = *own)
                                .is_some()
                        });
                        let from = range.start_ns();
                        let to = range.end_ns();
                        reader.read_profile_rows(part, &series, from, to, &mut |_, _| *found = true).await?;
                    }
                    if !found.contains(&false) {
                        return Ok(found);
                    }
                    reader.evict_partition(part);
                }
            }
            Ok(found)
        })
    }
}
