//! Finds the services that run a function. It reads no samples, only the tables of functions and, if the selector requires it, the series.

use std::collections::BTreeSet;

use flamelake_model::label_name;
use flamelake_query_model::function_index::{FunctionOccurrence, FunctionSearchResult};
use flamelake_query_model::query::{Query, kind};
use flamelake_runtime::yield_to_other_tasks;

use crate::select::{SelectedPartition, SeriesFilter, select_series};
use crate::{PartitionInfo, ProfileSource, ProfileSourceError};

/// Returns the functions whose names match, each with the services, profile types and time range of the partitions that contain it.
pub(crate) async fn search_functions(
    source: &dyn ProfileSource,
    query: &Query,
    search: &kind::FunctionSearch,
) -> Result<FunctionSearchResult, ProfileSourceError> {
    // The list of found functions stops growing at the query's limit on functions. Other limits on the size of the result are checked
    // later, after the results of all blocks and ingesters are merged.
    let mut index = FunctionSearchResult::new(search.limit);
    for place in partition_details(source, query).await? {
        let mut sink = |name: &str, file: &str| {
            if search.functions.is_match(name) {
                if !index.has_room_for(name) {
                    index.more = true;
                    return;
                }
                let mut at = place.at.clone();
                at.add_file(file.to_owned());
                index.record_function_in_service(name, &place.service, at);
            }
        };
        source.functions(place.part, &mut sink).await?;
        yield_to_other_tasks().await;
    }
    Ok(index)
}

/// A partition of a function search, with the service, profile types and time range that are reported for each function found in it.
struct PartitionDetails {
    part: u32,
    service: String,
    at: FunctionOccurrence,
}

async fn partition_details(
    source: &dyn ProfileSource,
    query: &Query,
) -> Result<Vec<PartitionDetails>, ProfileSourceError> {
    let filter = SeriesFilter::for_labels(query);
    let partitions = source.partitions();
    if filter.matches_whole_partitions() {
        return Ok(partitions
            .iter()
            .filter(|partition| filter.may_match_partition(partition))
            .map(details_from_summary)
            .collect());
    }
    let selected = select_series(source, &filter).await?;
    Ok(selected.iter().map(details_from_series).collect())
}

fn details_from_summary(partition: &PartitionInfo) -> PartitionDetails {
    let at = FunctionOccurrence {
        profile_types: partition.profile_types.iter().map(ToString::to_string).collect(),
        files: BTreeSet::new(),
        first: partition.min_time,
        last: partition.max_time,
    };
    PartitionDetails { part: partition.part, service: partition.service_name.to_string(), at }
}

/// Computes a partition's profile types and time range from only those series that match the selector.
fn details_from_series(partition: &SelectedPartition) -> PartitionDetails {
    let entries = || partition.series.iter().map(|series| &partition.entries[*series as usize]);
    let at = FunctionOccurrence {
        profile_types: entries()
            .map(|entry| entry.labels.value_or_empty(label_name::PROFILE_TYPE))
            .filter(|id| !id.is_empty())
            .map(str::to_owned)
            .collect(),
        files: BTreeSet::new(),
        first: entries().map(|entry| entry.min_time).min().unwrap_or_default(),
        last: entries().map(|entry| entry.max_time).max().unwrap_or_default(),
    };
    PartitionDetails { part: partition.part, service: partition.service.to_string(), at }
}
