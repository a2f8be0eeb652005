//! Plans an import: which series to copy, and how to divide the time range into steps of length `--step`.

use std::collections::{BTreeMap, BTreeSet};

use anyhow::Context as _;
use flamelake_api::types::v1::Labels;
use flamelake_model::selector::Selector;

/// The label that holds a series' profile type.
const PROFILE_TYPE: &str = "__profile_type__";

/// One series of one profile type on the source server. An import copies such series and records its progress for each.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Unit {
    /// The full ID of the profile type, such as `process_cpu:cpu:nanoseconds:cpu:nanoseconds`.
    pub(super) profile_type: String,
    /// The labels that do not start with `__`.
    labels: BTreeMap<String, String>,
    /// The labels that other series of the same profile type have, but this one lacks. Its selector requires them to be empty, so that it
    /// does not match those other series.
    absent: BTreeSet<String>,
}

impl std::fmt::Display for Unit {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        let labels: Vec<String> = self.labels.iter().map(|(name, value)| format!("{name}={value:?}")).collect();
        write!(f, "{}{{{}}}", self.profile_type, labels.join(","))
    }
}

/// Lists the series to import, from the label sets in a `Series` response. Labels that start with `__` are internal to a server. Apart from
/// the profile type they are ignored, so label sets that differ only in them are imported together.
pub(super) fn units(sets: Vec<Labels>) -> anyhow::Result<Vec<Unit>> {
    let mut names: BTreeMap<String, BTreeSet<String>> = BTreeMap::new();
    let mut found: BTreeSet<(String, BTreeMap<String, String>)> = BTreeSet::new();
    for set in sets {
        let profile_type = set.labels.iter().find(|label| label.name == PROFILE_TYPE);
        let profile_type =
            profile_type.context("the source server returned a series without a profile type")?.value.clone();
        let visible = set.labels.into_iter().filter(|label| !label.name.starts_with("__"));
        let labels: BTreeMap<String, String> = visible.map(|label| (label.name, label.value)).collect();
        names.entry(profile_type.clone()).or_default().extend(labels.keys().cloned());
        found.insert((profile_type, labels));
    }
    let unit = |(profile_type, labels): (String, BTreeMap<String, String>)| {
        let all = names.get(&profile_type).cloned().unwrap_or_default();
        let absent = all.into_iter().filter(|name| !labels.contains_key(name)).collect();
        Unit { profile_type, labels, absent }
    };
    Ok(found.into_iter().map(unit).collect())
}

/// Divides a time range into batches of at most `points_max` timestamps that are `step_ms` apart. Yields the first and last timestamp of
/// each batch.
pub(super) fn windows(start: i64, end: i64, step_ms: i64, points_max: usize) -> impl Iterator<Item = (i64, i64)> {
    let length = step_ms.saturating_mul(i64::try_from(points_max).unwrap_or(i64::MAX));
    let first = (0..).map(move |number: i64| start.saturating_add(number.saturating_mul(length)));
    // If the range ends in the middle of a time step, leave that step for a later import.
    let last = start + (end - start) / step_ms * step_ms;
    first
        .take_while(move |first| *first <= last)
        .map(move |first| (first, last.min(first.saturating_add(length - step_ms))))
}

impl Unit {
    /// Returns a selector that matches this series only, and not those with additional labels.
    pub(super) fn selector(&self) -> String {
        let has = self.labels.iter().map(|(name, value)| (name, value.as_str()));
        let has_not = self.absent.iter().map(|name| (name, ""));
        has.chain(has_not).fold(Selector::all(), |selector, (name, value)| selector.with_equal(name, value)).to_string()
    }

    /// The labels with which this series is pushed to the target server. They include `__delta__=false`, which stops the server from
    /// subtracting the previous profile. The imported values are already differences.
    pub(super) fn push_labels(&self) -> impl Iterator<Item = (&str, &str)> {
        let name = self.profile_type.split(':').next().unwrap_or_default();
        let own = [("__name__", name), ("__delta__", "false")];
        own.into_iter().chain(self.labels.iter().map(|(name, value)| (name.as_str(), value.as_str())))
    }

    /// The name of the service. Empty if the series has none.
    pub(super) fn service(&self) -> &str {
        self.labels.get("service_name").map_or("", String::as_str)
    }

    /// Returns a copy of this series without the labels in `names`. For example, removing all sample labels (those set on single samples)
    /// gives a selector for the whole process.
    pub(super) fn without(&self, names: &BTreeSet<String>) -> Self {
        let mut process = self.clone();
        process.labels.retain(|name, _| !names.contains(name));
        process.absent.retain(|name| !names.contains(name));
        process
    }

    /// Returns the labels of this series that `other` lacks or has with a different value.
    pub(super) fn labels_beyond<'a>(&'a self, other: &'a Self) -> impl Iterator<Item = (&'a str, &'a str)> {
        let own = self.labels.iter().filter(|(name, value)| other.labels.get(*name) != Some(value));
        own.map(|(name, value)| (name.as_str(), value.as_str()))
    }

    /// The names of the labels in which two series differ.
    pub(super) fn differences<'a>(&'a self, other: &'a Self) -> impl Iterator<Item = &'a str> {
        self.labels_beyond(other).chain(other.labels_beyond(self)).map(|(name, _)| name)
    }
}

#[cfg(test)]
mod tests {
    use flamelake_api::types::v1::LabelPair;

    use super::*;

    const CPU: &str = "process_cpu:cpu:nanoseconds:cpu:nanoseconds";

    fn set(labels: &[(&str, &str)]) -> Labels {
        let pair = |(name, value): &(&str, &str)| LabelPair { name: (*name).to_owned(), value: (*value).to_owned() };
        Labels { labels: labels.iter().map(pair).collect() }
    }

    #[test]
    fn a_series_is_found_by_what_it_has_and_has_not() {
        let sets = vec![
            set(&[(PROFILE_TYPE, CPU), ("service_name", "a"), ("__session_id__", "1")]),
            set(&[(PROFILE_TYPE, CPU), ("service_name", "a"), ("__session_id__", "2")]),
            set(&[(PROFILE_TYPE, CPU), ("service_name", "a"), ("pod", "x\"y")]),
        ];
        let selectors: Vec<String> = units(sets).unwrap().iter().map(Unit::selector).collect();
        assert_eq!(selectors, [r#"{pod="x\"y",service_name="a"}"#, r#"{service_name="a",pod=""}"#]);
        assert!(units(vec![set(&[("service_name", "a")])]).is_err());
    }

    #[test]
    fn a_label_name_with_dots_is_quoted() {
        let sets = vec![set(&[(PROFILE_TYPE, CPU), ("otel.scope.name", "python")]), set(&[(PROFILE_TYPE, CPU)])];
        let selectors: Vec<String> = units(sets).unwrap().iter().map(Unit::selector).collect();
        assert_eq!(selectors, [r#"{"otel.scope.name"=""}"#, r#"{"otel.scope.name"="python"}"#]);
    }

    #[test]
    fn windows_cover_every_step_once() {
        assert_eq!(windows(0, 0, 10, 3).collect::<Vec<_>>(), [(0, 0)]);
        assert_eq!(windows(0, 60, 10, 3).collect::<Vec<_>>(), [(0, 20), (30, 50), (60, 60)]);
        assert_eq!(windows(0, 69, 10, 3).last(), Some((60, 60)), "the next step is not over");
    }

    #[test]
    fn a_process_is_pushed_and_selected_without_its_sample_labels() {
        let sets =
            [("handler", "x"), ("pod", "p")].map(|label| set(&[(PROFILE_TYPE, CPU), ("service_name", "a"), label]));
        let unit = units(sets.into()).unwrap().remove(0);
        let process = unit.without(&BTreeSet::from(["handler".to_owned()]));
        assert_eq!(process.selector(), r#"{service_name="a",pod=""}"#);
        assert_eq!(unit.labels_beyond(&process).collect::<Vec<_>>(), [("handler", "x")]);
        let names: Vec<String> = process.push_labels().map(|(name, value)| format!("{name}={value}")).collect();
        assert_eq!(names, ["__name__=process_cpu", "__delta__=false", "service_name=a"]);
    }
}
