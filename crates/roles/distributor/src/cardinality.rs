//! Counts the active series, services and label values of several distributors, which have mostly seen the same ones.

use std::collections::BTreeMap;

use flamelake_wire::pushes::{ActiveCount, Cardinality};
use serde::{Deserialize, Serialize};

use crate::label_values::ValueSample;

/// What one distributor has seen of one tenant.
#[derive(Debug, Default, Serialize, Deserialize)]
pub(crate) struct Seen {
    /// Services, series, series of threads and empty series, each with its exact number.
    pub(crate) sets: [(ValueSample, usize); 4],
    /// Those of services and of series.
    pub(crate) limits: [usize; 2],
    pub(crate) labels: Vec<(String, ValueSample)>,
}

/// The input has one list per distributor, with one entry per tenant. With several tenants there is no common limit to report.
pub(crate) fn join(parts: Vec<Vec<Seen>>, distributors_missing: usize) -> Cardinality {
    let limits = if let Some([only]) = parts.first().map(Vec::as_slice) { only.limits } else { [0; 2] };
    let [services, series, thread_series, empty_series] = std::array::from_fn(|set| {
        let of_tenant = |tenant: usize| {
            count_union(&Vec::from_iter(parts.iter().filter_map(|own| Some(&own.get(tenant)?.sets[set]))))
        };
        (0..parts.first().map_or(0, Vec::len)).map(of_tenant).sum()
    });
    let mut values = BTreeMap::<String, ValueSample>::new();
    parts
        .into_iter()
        .flatten()
        .flat_map(|seen| seen.labels)
        .for_each(|(name, own)| values.entry(name).or_default().unite(&own));
    let mut labels = Vec::from_iter(values.iter().map(|(name, own)| own.count_for(name)));
    labels.sort_by_key(|label| std::cmp::Reverse(label.values));
    let services = ActiveCount { active: services, limit: limits[0] };
    let series = ActiveCount { active: series, limit: limits[1] };
    Cardinality { services, series, thread_series, empty_series, labels, distributors_missing }
}

/// Estimates the size of the union. The size of the largest set is exact, and the sampled hashes show how much the others add.
fn count_union(sets: &[&(ValueSample, usize)]) -> usize {
    let Some((largest, exact)) = sets.iter().max_by_key(|set| set.1) else { return 0 };
    let mut all = ValueSample::default();
    sets.iter().for_each(|set| all.unite(&set.0));
    exact + all.count_without(largest) as usize
}
