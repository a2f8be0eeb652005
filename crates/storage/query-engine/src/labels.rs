//! Queries for label names, label values and label sets. They are answered from the metadata of the series. If the service name and profile
//! types of each partition are enough, no series is read.
//!
//! A series is included if its time span overlaps the query's range, even if none of its profiles is in that range
//! (docs/compatibility/query.md#time-ranges).

use std::collections::BTreeSet;

use flamelake_model::{Label, Labels, empty_profile, label_name};
use flamelake_query_model::query::{Query, Reads};
use flamelake_query_model::service_list::{labels_from_service_and_type, labels_if_query_lists_services};

use crate::bounds::{check_label_sets, check_label_strings};
use crate::groups::Groups;
use crate::select::{SeriesFilter, select_series};
use crate::{ProfileSource, ProfileSourceError};

/// Returns the label names of the matching series.
pub(crate) async fn query_label_names(
    source: &dyn ProfileSource,
    query: &Query,
) -> Result<BTreeSet<String>, ProfileSourceError> {
    collect_strings(source, query, |labels, found| {
        for label in labels.iter().filter(|label| !is_annotation(&label.name)) {
            insert(found, &label.name);
        }
    })
    .await
}

/// Returns the values of one label in the matching series.
pub(crate) async fn query_label_values(
    source: &dyn ProfileSource,
    query: &Query,
    name: &str,
) -> Result<BTreeSet<String>, ProfileSourceError> {
    if is_annotation(name) {
        return Ok(BTreeSet::new());
    }
    let filter = SeriesFilter::for_labels(query);
    if !needs_series(query) {
        let sets = summaries(source, &filter, &[name.to_owned()])?;
        return Ok(sets.iter().filter_map(|set| set.get(name)).map(str::to_owned).collect());
    }
    collect_strings(source, query, |labels, found| {
        if let Some(value) = labels.get(name) {
            insert(found, value);
        }
    })
    .await
}

/// Returns the distinct label sets of the matching series.
pub(crate) async fn query_label_sets(
    source: &dyn ProfileSource,
    query: &Query,
    label_names: &[String],
) -> Result<BTreeSet<Labels>, ProfileSourceError> {
    let filter = SeriesFilter::for_labels(query);
    if !needs_series(query) {
        return summaries(source, &filter, label_names);
    }
    let mut sets = BTreeSet::new();
    // Many series have the same values for the named labels, and only the first of them has to be reduced.
    let mut groups = Groups::new(label_names);
    for partition in select_series(source, &filter).await? {
        let mut next_group = groups.count() as u32;
        let group_of = groups.resolve(&partition);
        for &at in &partition.series {
            if !label_names.is_empty() && group_of.get(at) != Some(next_group) {
                continue;
            }
            next_group += 1;
            let set = reduce(&partition.entries[at as usize].labels, label_names);
            if !set.is_empty() {
                sets.insert(set);
            }
        }
        check_label_sets(sets.len())?;
    }
    Ok(sets)
}

/// Whether a label query has to read the labels of individual series. Some queries need only the service name and profile types, which are
/// in each partition's metadata.
pub(crate) fn needs_series(query: &Query) -> bool {
    let is_hidden = matches!(query.reads(), Reads::Labels { names: [name] } if is_annotation(name));
    !is_hidden && labels_if_query_lists_services(query).is_none()
}

async fn collect_strings(
    source: &dyn ProfileSource,
    query: &Query,
    mut take: impl FnMut(&Labels, &mut BTreeSet<String>),
) -> Result<BTreeSet<String>, ProfileSourceError> {
    let mut found = BTreeSet::new();
    for partition in select_series(source, &SeriesFilter::for_labels(query)).await? {
        for &at in &partition.series {
            take(&partition.entries[at as usize].labels, &mut found);
        }
        check_label_strings(found.len())?;
    }
    Ok(found)
}

fn insert(found: &mut BTreeSet<String>, text: &str) {
    if !found.contains(text) {
        found.insert(text.to_owned());
    }
}

fn reduce(labels: &Labels, names: &[String]) -> Labels {
    if names.is_empty() {
        return without_annotations(labels);
    }
    let names = names.iter().filter(|name| !is_annotation(name));
    Labels::from_pairs(names.filter_map(|name| labels.get(name).map(|value| (name, value))))
}

/// Builds the label sets of a label query without reading any series, from the service name and profile types in each partition's metadata.
/// This is the fast path for Grafana's frequent requests for services and profile types.
fn summaries(
    source: &dyn ProfileSource,
    filter: &SeriesFilter<'_>,
    names: &[String],
) -> Result<BTreeSet<Labels>, ProfileSourceError> {
    let mut sets = BTreeSet::new();
    for partition in source.partitions().iter().filter(|partition| filter.may_match_partition(partition)) {
        for type_id in &partition.profile_types {
            let set = labels_from_service_and_type(&partition.service_name, type_id, names);
            if !set.is_empty() {
                sets.insert(set);
            }
        }
        check_label_sets(sets.len())?;
    }
    Ok(sets)
}

/// Whether a label is internal, so that label queries hide it. One internal label names the ingestion sampling rule that kept a profile.
/// Others mark special profiles, such as those without samples.
fn is_annotation(name: &str) -> bool {
    name == label_name::SAMPLING_RULE_LABEL || empty_profile::is_storage_marker_label(name)
}

/// If a sampling rule kept the profiles of this series, returns that rule as the annotation `pyroscope.ingest.sampled`, which Pyroscope
/// clients expect.
pub(crate) fn sampling_annotation(labels: &Labels) -> Option<Label> {
    let value = labels.get(label_name::SAMPLING_RULE_LABEL)?;
    Some(Label { name: "pyroscope.ingest.sampled".into(), value: value.into() })
}

/// Returns a copy of `labels` without the internal annotation labels.
pub(crate) fn without_annotations(labels: &Labels) -> Labels {
    labels.filtered(|label| !is_annotation(&label.name))
}
