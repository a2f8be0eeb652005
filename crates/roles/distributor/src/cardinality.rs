//! Combines the counts of active series, services and label values from several distributors. The distributors mostly see the same series,
//! so their counts cannot simply be added.

use std::collections::BTreeMap;

use flamelake_wire::pushes::{CardinalityUsage, IngestionCardinalityReport};
use serde::{Deserialize, Serialize};

use crate::label_values::ValueSample;

/// One distributor's summary of a tenant's active series, services and label values. It holds a subset of their hashes, from which totals
/// over all distributors are estimated.
#[derive(Debug, Default, Serialize, Deserialize)]
pub(crate) struct CardinalitySample {
    /// Summaries of four sets: services, series, series with labels such as `thread.id`, and series that have only empty profiles. Each
    /// summary has a sample of the set's hashes, and the exact size of the set.
    pub(crate) sets: [(ValueSample, usize); 4],
    /// The tenant's limits on services and on series, in that order.
    pub(crate) limits: [usize; 2],
    pub(crate) labels: Vec<(String, ValueSample)>,
}

/// Merges the summaries of all distributors into one report of active series and label values. `parts` has one list per distributor, with
/// one entry per tenant. Limits are reported only for a single tenant.
pub(crate) fn merge_samples(
    parts: Vec<Vec<CardinalitySample>>,
    distributors_missing: usize,
) -> IngestionCardinalityReport {
    let limits = if let Some([only]) = parts.first().map(Vec::as_slice) { only.limits } else { [0; 2] };
    let [services, series, thread_series, empty_series] = std::array::from_fn(|set| {
        let of_tenant = |tenant: usize| {
            count_union(&parts.iter().filter_map(|own| Some(&own.get(tenant)?.sets[set])).collect::<Vec<_>>())
        };
        (0..parts.first().map_or(0, Vec::len)).map(of_tenant).sum()
    });
    let mut values = BTreeMap::<String, ValueSample>::new();
    for (name, own) in parts.into_iter().flatten().flat_map(|seen| seen.labels) {
        values.entry(name).or_default().merge(&own);
    }
    let mut labels: Vec<_> = values.iter().map(|(name, own)| own.count_for(name)).collect();
    labels.sort_by_key(|label| std::cmp::Reverse(label.values));
    let services = CardinalityUsage { active: services, limit: limits[0] };
    let series = CardinalityUsage { active: series, limit: limits[1] };
    IngestionCardinalityReport { services, series, thread_series, empty_series, labels, distributors_missing }
}

/// Estimates the size of the union of several sets. The size of the largest set is exact, and the sampled hashes estimate how much the
/// other sets add.
fn count_union(sets: &[&(ValueSample, usize)]) -> usize {
    let Some((largest, exact)) = sets.iter().max_by_key(|set| set.1) else { return 0 };
    let mut all = ValueSample::default();
    for set in sets {
        all.merge(&set.0);
    }
    exact + all.count_without(largest) as usize
}
