//! Identifies the process that a series comes from.
//!
//! A stored series has two kinds of label: those of the whole push, such as the pod, and *sample labels*, such as a thread name. The series
//! does not record which label is of which kind. If two series of one push differ in a label, it must be a sample label, and is recorded as
//! such for the service. All other labels identify the process.

use std::collections::{BTreeMap, BTreeSet};

use xxhash_rust::xxh3::xxh3_64;

use crate::{Label, Labels, label_name};

/// The label that marks a *pool*: several processes of one service that are reported as a single process. They are profiled without pauses,
/// or by a profiler of machines.
///
/// The label's value is the pool's weight times 1,000,000. The weight compensates for gaps between profiles. For example, if each process
/// is profiled for 10 of every 60 seconds, the weight is 6. Without gaps it is 1.
pub const POOLED_PROCESSES_WEIGHT_LABEL: &str = "__pool__";
/// The factor by which the number in the label [`POOLED_PROCESSES_WEIGHT_LABEL`] is scaled. That number is a weight that compensates for the gaps
/// between profiles, and a weight of 1 is written as 1,000,000.
pub const POOL_WEIGHT_LABEL_MULTIPLIER: f64 = 1e6;

/// For each service, the names of its *sample labels*: labels that can differ between the samples of one push, such as a thread name. They
/// do not identify a process.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash)]
pub struct SampleLabelNamesByService(BTreeMap<String, BTreeSet<String>>);

/// The names of the sample labels of one service.
#[derive(Clone, Copy, Debug)]
pub struct ServiceSampleLabels<'a> {
    /// The name of the service.
    pub service: &'a str,
    /// The names of the labels that can differ between the samples of one push.
    pub label_names: &'a BTreeSet<String>,
}

impl SampleLabelNamesByService {
    /// Records that `label_name` is a sample label of the service.
    pub fn insert(&mut self, service: &str, label_name: &str) {
        self.0.entry(service.to_owned()).or_default().insert(label_name.to_owned());
    }

    /// Adds all sample labels of `other`.
    pub fn merge(&mut self, other: Self) {
        for (service, names) in other.0 {
            self.0.entry(service).or_default().extend(names);
        }
    }

    /// Whether no service has a sample label.
    pub fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    /// Whether `label_name` is known to be a sample label of the service.
    pub fn contains(&self, service: &str, label_name: &str) -> bool {
        self.0.get(service).is_some_and(|names| names.contains(label_name))
    }

    /// Iterates over the services, each with the names of its sample labels.
    pub fn iter(&self) -> impl Iterator<Item = ServiceSampleLabels<'_>> {
        self.0.iter().map(|(service, label_names)| ServiceSampleLabels { service, label_names })
    }

    /// The names that are sample labels of any service.
    pub fn names(&self) -> BTreeSet<&str> {
        self.0.values().flatten().map(String::as_str).collect()
    }

    /// Returns those labels of a series that identify the process that sent it. Labels that vary between samples, such as a thread name,
    /// are omitted. So are all labels that begin with `__`, except `__session_id__` and `__hourly__`.
    pub fn process_labels(&self, series: &Labels) -> Labels {
        series.filtered(self.identifies_process_of(series.value_or_empty(label_name::SERVICE_NAME)))
    }

    /// Returns a test of whether a label of this service is among the [labels of its process](Self::process_labels).
    pub fn identifies_process_of(&self, service: &str) -> impl Fn(&Label) -> bool + Copy + use<'_> {
        let names = self.0.get(service);
        move |label| {
            let is_internal = label.name.starts_with("__")
                && !matches!(&*label.name, label_name::SESSION_ID | label_name::HOURLY_SUM_WEIGHT_LABEL);
            !is_internal && !names.is_some_and(|names| names.contains(&*label.name))
        }
    }
}

/// A time range as `(start, end)` in milliseconds. It includes both ends.
pub type InclusiveRangeMs = (i64, i64);

/// Time ranges in which profiles were pushed. They are sorted and do not overlap.
pub type PushTimeRangesMs = Vec<InclusiveRangeMs>;

/// Restricts a query to certain processes, and for each of them to the profiles that it pushed within certain time ranges.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash)]
pub struct ProcessFilter {
    /// The labels that are known to describe individual samples. They are removed from the labels of a series to identify its process.
    pub sample_labels: SampleLabelNamesByService,
    /// For each selected process, the time ranges of the pushes to include. The key is a hash of the process's labels, from
    /// [`fingerprint_process`], because the hash is far smaller than the labels.
    pub ranges: BTreeMap<u64, PushTimeRangesMs>,
}

impl ProcessFilter {
    /// Returns the time ranges, in milliseconds, in which the profiles of a series pass the filter.
    pub fn time_ranges_to_include(&self, series_labels: &Labels) -> &[InclusiveRangeMs] {
        let identifies_process =
            self.sample_labels.identifies_process_of(series_labels.value_or_empty(label_name::SERVICE_NAME));
        let fingerprint = fingerprint_labels(series_labels.iter().filter(|label| identifies_process(label)));
        self.ranges.get(&fingerprint).map_or(&[], Vec::as_slice)
    }

    /// Whether the filter starts or stops passing some process between two times.
    pub fn changes_within(&self, (first_ms, last_ms): InclusiveRangeMs) -> bool {
        let is_inner = |ms: i64| first_ms < ms && ms <= last_ms;
        self.ranges.values().flatten().any(|(from_ms, to_ms)| is_inner(*from_ms) || is_inner(to_ms.saturating_add(1)))
    }

    /// Returns a filter that passes the same profiles between two times, and ends there. Filters that differ only outside these times
    /// become equal.
    #[must_use]
    pub fn clip(&self, (first_ms, last_ms): InclusiveRangeMs) -> Self {
        let clip_all = |(process, ranges): (&u64, &PushTimeRangesMs)| {
            let clipped = ranges.iter().map(|(from_ms, to_ms)| (first_ms.max(*from_ms), last_ms.min(*to_ms)));
            let clipped: Vec<_> = clipped.filter(|(from_ms, to_ms)| from_ms <= to_ms).collect();
            (!clipped.is_empty()).then_some((*process, clipped))
        };
        Self { sample_labels: self.sample_labels.clone(), ranges: self.ranges.iter().filter_map(clip_all).collect() }
    }
}

/// Hashes the labels that identify a process. All servers of a cluster must compute the same hash, so it must not change between releases.
pub fn fingerprint_process(process_labels: &Labels) -> u64 {
    let own = process_labels.iter().filter(|label| &*label.name != label_name::TENANT_ID);
    fingerprint_labels(own) ^ process_labels.get(label_name::TENANT_ID).map_or(0, tenant_fingerprint)
}

fn fingerprint_labels<'a>(labels: impl Iterator<Item = &'a Label>) -> u64 {
    let mut bytes = Vec::with_capacity(1024);
    for text in labels.flat_map(|label| [&label.name, &label.value]) {
        bytes.extend_from_slice(text.as_bytes());
        // Terminate each string with 0xff, which never occurs in UTF-8, so that different label sets give different input.
        bytes.push(0xff);
    }
    xxh3_64(&bytes)
}

/// Hashes a tenant name, for use in process fingerprints. [`fingerprint_process`] XORs this hash into its result if the process has a
/// tenant label.
///
/// Only the querier adds tenant labels, so the fingerprints that ingesters and store-gateways compute lack this hash. Before a querier
/// sends them a fingerprint, it removes the hash with a second XOR.
pub fn tenant_fingerprint(tenant: &str) -> u64 {
    xxh3_64(tenant.as_bytes())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_clipped_filter_keeps_only_what_is_between_its_times() {
        let filter = |ranges: &[(u64, &[InclusiveRangeMs])]| ProcessFilter {
            ranges: ranges.iter().map(|(process, ranges)| (*process, ranges.to_vec())).collect(),
            ..ProcessFilter::default()
        };
        let whole =
            filter(&[(1, &[(i64::MIN, i64::MAX)]), (2, &[(0, 9), (21, 30)]), (3, &[(0, 10), (15, 16), (20, 30)])]);
        assert_eq!(whole.clip((10, 20)), filter(&[(1, &[(10, 20)]), (3, &[(10, 10), (15, 16), (20, 20)])]));
    }

    #[test]
    fn a_sample_label_of_one_service_still_names_the_processes_of_another() {
        let mut sample_labels = SampleLabelNamesByService::default();
        sample_labels.insert("shop", "worker");
        let process = |service| {
            let series = [("service_name", service), ("worker", "1"), ("__type__", "cpu"), ("__session_id__", "7")];
            sample_labels.process_labels(&Labels::from_pairs(series)).to_string()
        };
        assert_eq!(process("shop"), r#"{__session_id__="7", service_name="shop"}"#);
        assert_eq!(process("bank"), r#"{__session_id__="7", service_name="bank", worker="1"}"#);
    }

    #[test]
    fn the_fingerprint_is_the_hash_of_terminated_names_and_values() {
        let expected = xxhash_rust::xxh3::xxh3_64(b"a\xffbc\xff");
        assert_eq!(fingerprint_process(&Labels::from_pairs([("a", "bc")])), expected);
        assert_ne!(fingerprint_process(&Labels::from_pairs([("ab", "c")])), expected);
    }
}
