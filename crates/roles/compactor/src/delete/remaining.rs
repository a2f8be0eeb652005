//! Finds the profiles that may match a delete but cannot be removed, so that the receipt (the final report of the delete) can report them
//! (docs/design/hourly-sums.md#deletes).

use std::collections::BTreeSet;

use flamelake_block::meta::Ulid;
use flamelake_block::reader::{BlockReader, PartitionDataToRead, ReadError};
use flamelake_catalog::delete_objects::LogPositionsAtDeleteStart;
use flamelake_catalog::{CatalogState, DeletePredicate, SeriesMatchOutcome, ServiceNamesInSelector};
use flamelake_model::rows::ProfileRow;
use flamelake_model::sample_ids::CorrelationIdMatcher;
use flamelake_model::selector::{MatchOp, Matcher, Selector};
use flamelake_model::{HOUR_MS, TenantId, TimestampMs, TimestampNs, hourly, label_name};
use flamelake_wire::deletes::{HourlySumsDeleteRequest, UndeletedDataNotice};

use crate::Compactor;
use crate::error::MergeError;

/// If a delete request cannot remove some hourly sums, its final report suggests a selector that would delete them. This is the maximum
/// total length of the service names in that selector. Above it, the selector names no services, so that it still fits into a request.
const SERVICE_BYTES_MAX: usize = 4 << 10;

/// A summary of the hourly sums that may match a delete but were kept.
#[derive(Debug, Default)]
struct KeptSums {
    profiles: u64,
    /// The start times of the first and the last affected hour, in Unix milliseconds.
    hours: Option<(i64, i64)>,
    services: BTreeSet<String>,
    /// The labels that the delete's selector uses, but that were dropped when some of the hourly sums were created.
    lost_labels: BTreeSet<String>,
    /// Whether the delete's time range covers only a part of an affected hour.
    is_hour_cut: bool,
}

fn hour_of(ms: i64) -> i64 {
    ms.saturating_sub(ms.rem_euclid(HOUR_MS))
}

impl Compactor {
    /// Describes the profiles that may match the delete request but could not be removed, if there are any. Such profiles have been added
    /// into hourly sums together with others. Call it after the matching rows have been removed from the blocks of `state`.
    pub(super) async fn find_remaining(
        &self,
        tenant: &TenantId,
        state: &CatalogState,
        fence: &LogPositionsAtDeleteStart,
        predicate: &DeletePredicate,
    ) -> Result<Option<UndeletedDataNotice>, MergeError> {
        let mut kept = KeptSums::default();
        let services = ServiceNamesInSelector::from_selector(&predicate.selector);
        let sums: Vec<_> =
            state.blocks.values().filter(|meta| meta.is_hourly && fence.may_cover_any_rows(&meta.log_ranges)).collect();
        for meta in sums {
            let (from, to) = times_of_sums(predicate);
            if from.0 <= meta.max_time_ns && meta.min_time_ns <= to.0 && services.any_may_be_in_block(meta) {
                let read = self.read_kept_sums(tenant, meta.ulid, predicate, &mut kept).await;
                read.map_err(|source| MergeError::Read { block: meta.ulid, source })?;
            }
        }
        let by_id = predicate.selector.matchers().iter().find(|matcher| CorrelationIdMatcher::new(matcher).is_some());
        let by_id = by_id.map(|matcher| {
            format!(
                "Profiles and samples with this {} were kept, because a delete matches only labels, not ids.",
                matcher.name()
            )
        });
        let reason = kept.describe().into_iter().chain(by_id).reduce(|sums, ids| format!("{sums} {ids}"));
        Ok(reason.map(|reason| UndeletedDataNotice { reason, whole_hours: kept.whole_hours(&predicate.selector) }))
    }

    async fn read_kept_sums(
        &self,
        tenant: &TenantId,
        block: Ulid,
        predicate: &DeletePredicate,
        kept: &mut KeptSums,
    ) -> Result<(), ReadError> {
        let mut reader = BlockReader::open(self.deps.bucket.clone(), tenant, block).await?;
        let admitted = reader.meta().partitions.iter();
        let admitted = admitted.filter(|part| {
            predicate.selector.may_match_series_with_label(label_name::SERVICE_NAME, &part.service_name)
        });
        let parts: Vec<_> = admitted.map(|part| part.part).collect();
        let needs = PartitionDataToRead { profiles: true, ..PartitionDataToRead::default() };
        let (from, to) = times_of_sums(predicate);
        let start = predicate.range.start().0;
        let end = predicate.range.end().0;
        for run in reader.group_partitions_for_read_ahead(&parts, needs)? {
            let _ahead = reader.read_ahead(run, needs).await?;
            for &part in run {
                let entries = reader.read_partition_series(part).await?;
                let matches: Vec<_> =
                    entries.iter().map(|entry| predicate.match_series(reader.meta(), &entry.labels)).collect();
                let series: Vec<_> =
                    (0..entries.len() as u32).filter(|at| matches[*at as usize] != SeriesMatchOutcome::No).collect();
                let mut add = |at: u32, rows: &[ProfileRow]| {
                    for sum in rows.iter().map(|row| hourly::summarise_pushes_in_row(row, true)) {
                        // Skip hourly sums that end before the delete's time range. If the summed profiles had no duration, the end of the
                        // sum is unknown, so the sum is not skipped.
                        if sum.end_ms > sum.first_ms && sum.end_ms <= start {
                            continue;
                        }
                        let hour = hour_of(sum.first_ms);
                        let (first, last) = kept.hours.unwrap_or((hour, hour));
                        kept.hours = Some((first.min(hour), last.max(hour)));
                        kept.profiles += sum.pushes;
                        kept.is_hour_cut |= hour < start || end < hour + HOUR_MS - 1;
                        if let SeriesMatchOutcome::Unknown { lost_labels } = &matches[at as usize] {
                            kept.lost_labels.extend(lost_labels.iter().map(|name| (*name).to_owned()));
                        }
                        kept.services
                            .insert(entries[at as usize].labels.value_or_empty(label_name::SERVICE_NAME).to_owned());
                    }
                };
                reader.read_profile_rows(part, &series, from, to, &mut add).await?;
                reader.evict_partition(part);
            }
        }
        Ok(())
    }
}

/// Returns the time range in which to search for hourly sums that a delete request may affect. A sum has the timestamp of its first
/// profile, which can precede the request's range. The start is therefore rounded down to a whole hour.
fn times_of_sums(predicate: &DeletePredicate) -> (TimestampNs, TimestampNs) {
    (TimestampMs(hour_of(predicate.range.start().0)).to_ns(), predicate.range.end_ns())
}

impl KeptSums {
    fn describe(&self) -> Option<String> {
        self.hours?;
        let names = self.lost_labels.iter().map(|name| format!("{name:?}")).collect::<Vec<_>>().join(" or ");
        let causes = [
            (!names.is_empty()).then(|| format!("they were made without the label {names}")),
            self.is_hour_cut.then(|| "the range has only a part of their hour".to_owned()),
        ];
        Some(format!(
            "Hourly sums stay that hold {} profiles, any of which can match. They cannot be divided, and {}.",
            self.profiles,
            causes.into_iter().flatten().collect::<Vec<_>>().join(", or ")
        ))
    }

    fn whole_hours(&self, asked: &Selector) -> Option<HourlySumsDeleteRequest> {
        let (start, last) = self.hours?;
        let known = asked.matchers().iter().filter(|matcher| !self.lost_labels.contains(matcher.name()));
        let escape = |name: &String| -> String {
            name.chars()
                .flat_map(|char| r"\.+*?()|[]{}^$".contains(char).then_some('\\').into_iter().chain([char]))
                .collect()
        };
        let services = match self.services.iter().collect::<Vec<_>>()[..] {
            [only] => Matcher::new(label_name::SERVICE_NAME, MatchOp::Equal, only).ok(),
            ref all => Some(all.iter().copied().map(escape).collect::<Vec<_>>().join("|"))
                .filter(|pattern| pattern.len() <= SERVICE_BYTES_MAX)
                .and_then(|pattern| Matcher::new(label_name::SERVICE_NAME, MatchOp::Matches, &pattern).ok()),
        };
        let only_sums = Matcher::new(label_name::HOURLY_SUM_WEIGHT_LABEL, MatchOp::NotEqual, "").ok();
        let added = Selector::from_matchers(services.into_iter().chain(only_sums).collect());
        let selector = Selector::from_matchers(known.cloned().collect()).and(added).to_string();
        Some(HourlySumsDeleteRequest { selector, start, end: last + HOUR_MS - 1 })
    }
}
