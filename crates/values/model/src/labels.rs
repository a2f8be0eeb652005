//! Sorted label sets of series.

use std::borrow::Cow;
use std::fmt;
use std::ops::Deref;
use std::sync::Arc;

/// Names of the labels that Flamelake interprets (docs/compatibility/ingest.md#labels-with-a-meaning).
pub mod label_name {
    /// The profile's name, first part of the profile type.
    pub const NAME: &str = "__name__";
    /// The service that a profile comes from. Stored data is partitioned by this label.
    pub const SERVICE_NAME: &str = "service_name";
    /// Copy of `service_name`, set by the server.
    pub const SERVICE_NAME_COPY_LABEL: &str = "__service_name__";
    /// The five-part profile type id, set by the server.
    pub const PROFILE_TYPE: &str = "__profile_type__";
    /// The sample type of a profile, such as `cpu`.
    pub const SAMPLE_TYPE: &str = "__type__";
    /// The unit of a profile's sample values, such as `nanoseconds`.
    pub const SAMPLE_UNIT: &str = "__unit__";
    /// The type of a profile's sampling period, such as `cpu`.
    pub const PERIOD_TYPE: &str = "__period_type__";
    /// The unit of a profile's sampling period, such as `nanoseconds`.
    pub const PERIOD_UNIT: &str = "__period_unit__";
    /// `true` if the values of a pushed profile are cumulative, and `false` if they are already differences. The label is never stored.
    pub const CONVERT_TO_DELTAS_LABEL: &str = "__delta__";
    /// `true` on profiles that arrived through OTLP.
    pub const LABEL_MARKING_OTLP_ORIGIN: &str = "__otel__";
    /// A label that some clients send as an ordering hint. The server accepts and removes it.
    pub const CLIENT_ORDER_HINT: &str = "__order__";
    /// The id that a profiling client sends to identify its session. Ingestion removes it, unless the limit `max_sessions_per_series` is
    /// above 0.
    pub const SESSION_ID: &str = "__session_id__";
    /// `true` on profiles that a sampling rule did not select for full storage. Only their totals are stored, without stacks.
    pub const TOTALS_ONLY_LABEL: &str = "__sampled__";
    /// Names the sampling rule under which a profile was kept. A sampling rule stores only a share of the pushed profiles. Clients see the
    /// value as an annotation, not as a label.
    pub const SAMPLING_RULE_LABEL: &str = "__sampled_by__";
    /// The profile type id of a series of empty profiles, set by the server (see [`crate::empty_profile`]). Hidden from clients.
    pub const EMPTY_PROFILE_TYPE_LABEL: &str = "__empty__";
    /// Lists the sample types that a client declares to be snapshots, such as memory in use. The names are separated by colons, and `*`
    /// means all types. Hidden from clients.
    pub const GAUGE_SAMPLE_TYPES_LABEL: &str = "__states__";
    /// `true` if the stacks of a series are estimates, because the profiler recorded only the costs between direct callers and callees.
    pub const HAS_ESTIMATED_STACKS_LABEL: &str = "__estimated__";
    /// The event that async-profiler has sampled. If it is `wall`, the CPU time of the recording is only an estimate.
    pub const JFR_EVENT: &str = "jfr_event";
    /// Marks a series of [hourly sums](crate::hourly), each of which combines one hour of profiles from many processes. The value is a
    /// weight in percent that compensates for gaps between those profiles. For example, it is 600 if they measured 10 of every 60 seconds.
    /// Hidden from clients.
    pub const HOURLY_SUM_WEIGHT_LABEL: &str = "__hourly__";
    /// `true` on profiles from a [profiler of a whole machine](crate::sender). Hidden from clients.
    pub const MACHINE_PROFILER_LABEL: &str = "__machine__";
    /// Tells a process from the earlier ones with the same labels. It is derived from the profile, such as from a JVM's start time. It is
    /// not among the labels that identify a process in rates and averages. Hidden from clients.
    pub const RUN_LABEL: &str = "__run__";
    /// `true` if the heap of the process was still full after its last garbage collection. Hidden from clients.
    pub const FULL_HEAP_LABEL: &str = "__full_heap__";
    /// The tenant of a series in the answer to a query. Never stored.
    pub const TENANT_ID: &str = "__tenant_id__";
    /// The SDK that sent the profile. Used for language detection.
    pub const PYROSCOPE_SPY: &str = "pyroscope_spy";
    /// Not a label name: the value of `service_name` for profiles that lack it.
    pub const UNKNOWN_SERVICE: &str = "unknown_service";
}

/// Up to this many labels, [`Labels::get`] uses a linear search.
const SCAN_MAX: usize = 64;

/// A name or a value in the labels of a push. A push owns its labels, and the series into which it is split borrow them.
pub trait LabelText: Deref<Target = str> + From<String> + PartialEq<str> + Ord + fmt::Display + fmt::Debug {}

impl LabelText for String {}
impl LabelText for Cow<'_, str> {}

/// A label: a name and its value.
#[derive(Clone, Debug, PartialEq, Eq, Hash, PartialOrd, Ord)]
pub struct Label {
    /// The name, which is never empty.
    pub name: Arc<str>,
    /// The value. It is never empty, because an empty value means that the label is absent.
    pub value: Arc<str>,
}

/// A label set sorted by name bytes, names unique. Cheap to clone.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash, PartialOrd, Ord)]
pub struct Labels(Arc<[Label]>);

impl Labels {
    /// Builds a set from pairs in any order. If a name is repeated, the last value wins. Empty values are dropped.
    pub fn from_pairs<N: AsRef<str>, V: AsRef<str>>(pairs: impl IntoIterator<Item = (N, V)>) -> Self {
        let mut builder = LabelsBuilder::default();
        for (name, value) in pairs {
            builder.set(name.as_ref(), value.as_ref());
        }
        builder.build()
    }

    /// The value of a label; `None` when absent.
    pub fn get(&self, name: &str) -> Option<&str> {
        // For a few dozen labels, a linear search is faster than a binary one. It tests names only for equality, and so does not read a
        // name of another length.
        let at = if self.0.len() <= SCAN_MAX {
            self.0.iter().position(|label| *label.name == *name)
        } else {
            self.0.binary_search_by(|label| label.name.as_ref().cmp(name)).ok()
        };
        at.map(|at| self.0[at].value.as_ref())
    }

    /// Returns the labels for which `keep` returns true.
    #[must_use]
    pub fn filtered(&self, mut keep: impl FnMut(&Label) -> bool) -> Self {
        if self.iter().all(&mut keep) {
            return self.clone();
        }
        Self(self.iter().filter(|label| keep(label)).cloned().collect())
    }

    /// Returns only the labels with these names.
    #[must_use]
    pub fn only<N: AsRef<str>>(&self, names: &[N]) -> Self {
        self.filtered(|label| names.iter().any(|name| *label.name == *name.as_ref()))
    }

    /// All labels except those with these names.
    #[must_use]
    pub fn without<N: AsRef<str>>(&self, names: &[N]) -> Self {
        self.filtered(|label| !names.iter().any(|name| *label.name == *name.as_ref()))
    }

    /// Labels that both sets have with the same value.
    #[must_use]
    pub fn intersection(&self, other: &Self) -> Self {
        self.filtered(|label| other.get(&label.name) == Some(&*label.value))
    }

    /// The value of a label, or the empty string if it is absent. This is how selectors treat missing labels.
    pub fn value_or_empty(&self, name: &str) -> &str {
        self.get(name).unwrap_or_default()
    }

    /// Iterates over the labels, sorted by name.
    pub fn iter(&self) -> std::slice::Iter<'_, Label> {
        self.0.iter()
    }

    /// The labels as a slice, sorted by name.
    pub fn as_slice(&self) -> &[Label] {
        &self.0
    }

    /// The memory of the list of labels. The strings can be shared with other sets.
    pub fn memory_bytes_without_texts(&self) -> usize {
        size_of_val(self.as_slice()) + 32
    }

    /// Number of labels.
    pub fn len(&self) -> usize {
        self.0.len()
    }

    /// Whether the set has no labels.
    pub fn is_empty(&self) -> bool {
        self.0.is_empty()
    }
}

impl<'a> IntoIterator for &'a Labels {
    type Item = &'a Label;
    type IntoIter = std::slice::Iter<'a, Label>;
    fn into_iter(self) -> Self::IntoIter {
        self.iter()
    }
}

impl fmt::Display for Labels {
    /// Writes `{a="b", c="d"}` with escaped values, for error messages.
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("{")?;
        for (i, label) in self.iter().enumerate() {
            write!(f, "{}{}={:?}", if i > 0 { ", " } else { "" }, label.name, &*label.value)?;
        }
        f.write_str("}")
    }
}

/// Builds label sets whose names and values are interned. Such sets use less memory, and a search through many of them finds the shared
/// names in the CPU cache.
#[derive(Debug, Default)]
pub struct LabelInterner {
    texts: hashbrown::HashSet<Arc<str>, foldhash::fast::RandomState>,
    text_bytes: usize,
}

impl LabelInterner {
    /// Builds a label set like [`Labels::from_pairs`], but with interned strings.
    pub fn intern_labels<'a>(&mut self, pairs: impl IntoIterator<Item = (&'a str, &'a str)>) -> Labels {
        let pairs = pairs.into_iter();
        let mut builder = LabelsBuilder(Vec::with_capacity(pairs.size_hint().0));
        for (name, value) in pairs {
            builder.set_with(name, value, |text| self.intern(text));
        }
        builder.build()
    }

    fn intern(&mut self, text: &str) -> Arc<str> {
        let add = |text: &str| {
            self.text_bytes += text.len();
            Arc::from(text)
        };
        Arc::clone(self.texts.get_or_insert_with(text, add))
    }

    /// Estimates the memory of the strings, with their reference counts and their entries in the set.
    pub fn memory_bytes(&self) -> usize {
        self.text_bytes + self.texts.len() * 56
    }
}

/// Builds a [`Labels`] set from labels that are added in any order.
#[derive(Clone, Debug, Default)]
pub struct LabelsBuilder(Vec<Label>);

impl LabelsBuilder {
    /// Starts from an existing set.
    pub fn from_labels(labels: &Labels) -> Self {
        Self(labels.0.to_vec())
    }

    /// Sets a label; an empty value removes it.
    pub fn set(&mut self, name: &str, value: &str) -> &mut Self {
        self.set_with(name, value, |text| Arc::from(text))
    }

    fn set_with(&mut self, name: &str, value: &str, mut keep: impl FnMut(&str) -> Arc<str>) -> &mut Self {
        // Labels are often set in the order of their names, and then need no search.
        let is_last = self.0.last().is_none_or(|last| *last.name < *name);
        let found = if is_last { Err(self.0.len()) } else { self.0.binary_search_by(|label| (*label.name).cmp(name)) };
        match found {
            Ok(at) if value.is_empty() => drop(self.0.remove(at)),
            Ok(at) => self.0[at].value = keep(value),
            Err(_) if value.is_empty() => {}
            Err(at) => self.0.insert(at, Label { name: keep(name), value: keep(value) }),
        }
        self
    }

    /// Removes a label and returns its value, if it was set.
    pub fn remove(&mut self, name: &str) -> Option<Arc<str>> {
        let at = self.0.binary_search_by(|label| label.name.as_ref().cmp(name)).ok()?;
        Some(self.0.remove(at).value)
    }

    /// The current value of a label.
    pub fn get(&self, name: &str) -> Option<&str> {
        self.0.binary_search_by(|label| label.name.as_ref().cmp(name)).ok().map(|at| self.0[at].value.as_ref())
    }

    /// Keeps only the labels for which `keep` returns true.
    pub fn retain(&mut self, keep: impl FnMut(&Label) -> bool) -> &mut Self {
        self.0.retain(keep);
        self
    }

    /// Returns the finished label set.
    pub fn build(self) -> Labels {
        Labels(self.0.into())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn sets_are_sorted_unique_and_without_empty_values() {
        let labels = Labels::from_pairs([("b", "1"), ("a", "2"), ("b", "3"), ("c", "")]);
        assert_eq!(labels.to_string(), r#"{a="2", b="3"}"#);
        assert_eq!(labels.get("c"), None);
    }

    #[test]
    fn sets_are_reduced() {
        let labels = Labels::from_pairs([("a", "1"), ("b", "2"), ("c", "3")]);
        assert_eq!(labels.only(&["c", "a", "x"]).to_string(), r#"{a="1", c="3"}"#);
        assert_eq!(labels.without(&["c", "x"]).to_string(), r#"{a="1", b="2"}"#);
        let other = Labels::from_pairs([("a", "1"), ("b", "9"), ("d", "4")]);
        assert_eq!(labels.intersection(&other).to_string(), r#"{a="1"}"#);
        let mut builder = LabelsBuilder::from_labels(&labels);
        assert_eq!(
            (builder.remove("b").as_deref(), builder.remove("b"), builder.get("a")),
            (Some("2"), None, Some("1"))
        );
        assert_eq!(builder.retain(|label| &*label.name != "a").clone().build().to_string(), r#"{c="3"}"#);
    }

    #[test]
    fn sets_with_shared_texts_equal_the_others() {
        let mut texts = LabelInterner::default();
        let pairs = [("b", "1"), ("a", "2"), ("b", "3"), ("c", "")];
        let first = texts.intern_labels(pairs);
        let second = texts.intern_labels([("a", "9")]);
        assert_eq!(first, Labels::from_pairs(pairs));
        assert!(Arc::ptr_eq(&first.as_slice()[0].name, &second.as_slice()[0].name));
    }

    #[test]
    fn large_sets_are_searched_alike() {
        let pairs: Vec<(String, String)> = (1..=2 * SCAN_MAX).map(|at| (format!("n{at}"), format!("v{at}"))).collect();
        for count in [1, SCAN_MAX, SCAN_MAX + 1, 2 * SCAN_MAX] {
            let labels = Labels::from_pairs(pairs[..count].iter().map(|(name, value)| (name, value)));
            assert!(pairs[..count].iter().all(|(name, value)| labels.get(name) == Some(value.as_str())), "{count}");
            assert_eq!(labels.get("n0"), None);
        }
    }
}
