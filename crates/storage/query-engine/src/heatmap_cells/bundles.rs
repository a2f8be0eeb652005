//! Divides the series of a large service into *bundles*, between which no span is split.
//!
//! Samples are stored by series, so a short time slice of a thousand pods would decode each page many times. But two series can have
//! samples of the same dot only if they have profiles of the same nanosecond. Usually only the series of one process do.

use flamelake_model::rows::ProfileRow;
use flamelake_runtime::query_memory::QueryMemoryAccount;
use foldhash::HashMap;

use crate::select::SeriesFilter;
use crate::service_series::ServiceSeries;
use crate::{ProfileSource, ProfileSourceError};

/// Maximum number of samples that are read together. Tests use a tiny limit, so that even small inputs are divided.
pub(super) const SLICE_SAMPLES_MAX: usize = if cfg!(test) { 6 } else { 256 * 1024 };
/// Estimated memory per entry in the hash table of times, including the table's unused capacity.
const TIME_BYTES: usize = 40;

pub(super) fn count_samples(profiles: &[ProfileRow]) -> usize {
    profiles.iter().map(|profile| profile.samples_end.saturating_sub(profile.samples_start) as usize).sum()
}

/// Returns bundles that have no time in common. Small ones are joined as far as they fit into one slice.
pub(super) async fn split_into_bundles(
    source: &dyn ProfileSource,
    filter: &SeriesFilter<'_>,
    service: ServiceSeries,
    memory: &QueryMemoryAccount,
) -> Result<Vec<ServiceSeries>, ProfileSourceError> {
    let whole = service.find_whole_slice(filter);
    let mut rows = 0;
    let mut samples = 0;
    for partition in &service.partitions {
        let mut sink = |_: u32, profiles: &[ProfileRow]| {
            rows += profiles.len();
            samples += count_samples(profiles);
        };
        partition.read_profiles(source, whole, &mut sink).await?;
    }
    if samples <= SLICE_SAMPLES_MAX {
        return Ok(vec![service]);
    }

    let _charge = memory.reserve(rows * TIME_BYTES).await;
    // The series are numbered through all partitions.
    let mut sets = SeriesSets::new(service.count_series());
    let mut first_at_time = HashMap::<i64, usize>::default();
    let mut first_number = 0;
    for partition in &service.partitions {
        let mut sink = |series: u32, profiles: &[ProfileRow]| {
            let Some(position) = partition.find_position(series) else { return };
            let series = first_number + position;
            sets.add_samples(series, count_samples(profiles));
            for profile in profiles {
                sets.join(*first_at_time.entry(profile.time_ns).or_insert(series), series);
            }
        };
        partition.read_profiles(source, whole, &mut sink).await?;
        first_number += partition.selected.series.len();
    }
    Ok(split(&service, &sets.number_bundles()))
}

/// `bundle_of` has the number of each series' bundle.
fn split(service: &ServiceSeries, mut bundle_of: &[usize]) -> Vec<ServiceSeries> {
    let count = bundle_of.iter().max().map_or(0, |last| last + 1);
    let mut bundles: Vec<_> = (0..count).map(|_| ServiceSeries::default()).collect();
    for partition in &service.partitions {
        let own;
        (own, bundle_of) = bundle_of.split_at(partition.selected.series.len());
        let mut positions: Vec<_> = (0..own.len()).collect();
        positions.sort_by_key(|at| own[*at]);
        for positions in positions.chunk_by(|one, next| own[*one] == own[*next]) {
            bundles[own[positions[0]]].partitions.push(partition.restrict(positions));
        }
    }
    bundles
}

/// Disjoint sets of series (union-find). The root of a set is its first series, and has the samples of the whole set.
struct SeriesSets {
    parents: Vec<usize>,
    samples: Vec<usize>,
}

impl SeriesSets {
    fn new(count: usize) -> Self {
        Self { parents: (0..count).collect(), samples: vec![0; count] }
    }

    fn find_root(&mut self, mut series: usize) -> usize {
        while self.parents[series] != series {
            self.parents[series] = self.parents[self.parents[series]];
            series = self.parents[series];
        }
        series
    }

    fn add_samples(&mut self, series: usize, samples: usize) {
        let root = self.find_root(series);
        self.samples[root] += samples;
    }

    fn join(&mut self, one: usize, other: usize) {
        let one = self.find_root(one);
        let other = self.find_root(other);
        let first = one.min(other);
        let last = one.max(other);
        if first != last {
            self.parents[last] = first;
            self.samples[first] += self.samples[last];
        }
    }

    /// Returns the number of each series' bundle.
    fn number_bundles(mut self) -> Vec<usize> {
        let mut bundle_of = Vec::with_capacity(self.parents.len());
        let mut bundle = 0;
        let mut filled = 0;
        for series in 0..self.parents.len() {
            let root = self.find_root(series);
            if root != series {
                bundle_of.push(bundle_of[root]);
                continue;
            }
            if filled > 0 && filled + self.samples[root] > SLICE_SAMPLES_MAX {
                (bundle, filled) = (bundle + 1, 0);
            }
            filled += self.samples[root];
            bundle_of.push(bundle);
        }
        bundle_of
    }
}
