//! The metadata queries of the Prometheus API: label names, label values, and the series that match a selector.

use std::collections::BTreeSet;

use flamelake_model::selector::{Matcher, Selector};
use flamelake_model::{Labels, StatusError, TimeRange, TimestampMs, label_name};
use flamelake_promql::{EvaluationTimes, LabelsToKeep, SampleLoadRequest, SelectorUsage, SeriesWithSamples, document};
use flamelake_query_frontend::request::Request;
use flamelake_query_model::query::{Query, Selection, kind};
use flamelake_rpc::large_answers::run_blocking;

use crate::PrometheusApi;
use crate::metrics::{FUNCTION, Metric, SelectedMetric, select};
use crate::params::{Params, selectors};
use crate::source::{ProfileSource, selection_of};

/// The number of time buckets into which a metadata query divides its range when it looks for the functions that have samples.
const BUCKETS: i64 = 8;

/// The selectors and the time range of a metadata query.
#[derive(Debug)]
pub(crate) struct MetadataQuery {
    /// The selectors from `match[]`. A series must match at least one of them. An empty list matches all series.
    pub(crate) selectors: Vec<Vec<Matcher>>,
    start: i64,
    end: i64,
}

impl MetadataQuery {
    /// Reads the query from the parameters. The range defaults to the last hour.
    pub(crate) fn new(api: &PrometheusApi, params: &Params) -> Result<Self, StatusError> {
        let now = api.frontend.now();
        let end = params.time("end", now.0)?;
        let start = params.time("start", TimestampMs(end.min(now.0.0).saturating_sub(3_600_000)))?;
        // Keep the start and the end above 0, because 0 means "not set".
        Ok(Self { selectors: selectors(params)?, start: start.max(1), end: end.max(1) })
    }

    pub(crate) fn range(&self) -> (i64, i64) {
        (self.start, self.end)
    }

    /// Returns each selected metric with the profiles to read for it, or `None` if the range is older than the look-back limit.
    async fn selected(
        &self,
        api: &PrometheusApi,
        request: &Request,
    ) -> Result<Option<Vec<(SelectedMetric, Selection)>>, StatusError> {
        let selectors = self.selectors.iter().map(|matchers| Selector::from_matchers(matchers.clone()).to_string());
        let request = &request.narrow_to_any(&selectors.into_iter().collect::<Vec<_>>());
        let Some(range) = api.frontend.checked_range(request, self.start, self.end).await? else { return Ok(None) };
        let mut all = Vec::new();
        for selector in &self.selectors {
            all.extend(select(selector)?);
        }
        if self.selectors.is_empty() {
            all.push(SelectedMetric { metric: Metric::Profile, selector: Selector::all(), function: Vec::new() });
        }
        Ok(Some(all.into_iter().map(|one| with_selection(one, range)).collect()))
    }
}

fn with_selection(selected: SelectedMetric, range: TimeRange) -> (SelectedMetric, Selection) {
    let selection = selection_of(&selected, range);
    (selected, selection)
}

/// Returns the sorted label names.
pub(crate) async fn names(
    api: &PrometheusApi,
    request: &Request,
    message: &MetadataQuery,
) -> Result<Vec<String>, StatusError> {
    let mut names = BTreeSet::new();
    for (selected, selection) in message.selected(api, request).await?.unwrap_or_default() {
        let found: BTreeSet<String> = api.frontend.execute(request, Query::new(selection, kind::LabelNames)).await?;
        if !found.is_empty() {
            names.insert(label_name::NAME.to_owned());
            names.extend(selected.metric.has_function().then(|| FUNCTION.to_owned()));
        }
        names.extend(found.iter().filter_map(|stored| selected.metric.exposed_name(stored)));
    }
    Ok(names.into_iter().collect())
}

/// Returns the sorted values of a label.
pub(crate) async fn values(
    api: &PrometheusApi,
    request: &Request,
    message: &MetadataQuery,
    name: &str,
) -> Result<Vec<String>, StatusError> {
    let mut values = BTreeSet::new();
    for (selected, selection) in message.selected(api, request).await?.unwrap_or_default() {
        let metric = selected.metric;
        if metric.has_function() && name == FUNCTION {
            let labels = LabelsToKeep::Only(vec![FUNCTION.to_owned()]);
            let found = load_function_series(api, request, selected, selection.range, labels).await?;
            values.extend(found.iter().map(|series| series.labels.value_or_empty(FUNCTION).to_owned()));
            continue;
        }
        let stored = metric.stored_name(name).to_owned();
        let query = match name {
            label_name::NAME => Query::new(selection, kind::LabelNames),
            _ if metric.exposed_name(&stored).is_none() => continue,
            _ => Query::new(selection, kind::LabelValues { name: stored }),
        };
        let found: BTreeSet<String> = api.frontend.execute(request, query).await?;
        if name != label_name::NAME {
            values = extended(values, found.into_iter()).await?;
        } else if !found.is_empty() {
            let all = message.selectors.is_empty();
            values.extend(Metric::ALL.into_iter().filter(|one| all || *one == metric).map(|one| one.name().to_owned()));
        }
    }
    Ok(values.into_iter().collect())
}

/// Returns the sorted label sets of the matching series, each as a JSON object.
pub(crate) async fn series(
    api: &PrometheusApi,
    request: &Request,
    message: &MetadataQuery,
) -> Result<Vec<String>, StatusError> {
    let mut sets = BTreeSet::<(&'static str, Labels)>::new();
    for (selected, selection) in message.selected(api, request).await?.unwrap_or_default() {
        let metric = selected.metric;
        if metric.has_function() {
            let found = load_function_series(api, request, selected, selection.range, LabelsToKeep::All).await?;
            sets = extended(sets, found.into_iter().map(move |series| (metric.name(), series.labels))).await?;
            continue;
        }
        let query = Query::new(selection, kind::LabelSets { names: Vec::new() });
        let found: BTreeSet<Labels> = api.frontend.execute(request, query).await?;
        let exposed = found.into_iter().map(move |stored| (metric.name(), metric.exposed_labels(&stored)));
        sets = extended(sets, exposed).await?;
    }
    run_blocking(move || sets.iter().map(|(name, labels)| document::labels_to_json(Some(name), labels)).collect()).await
}

/// Adds items to a set on a blocking thread, because a tenant can have millions of them.
async fn extended<T: Ord + Send + 'static>(
    mut set: BTreeSet<T>,
    items: impl Iterator<Item = T> + Send + 'static,
) -> Result<BTreeSet<T>, StatusError> {
    run_blocking(move || {
        set.extend(items);
        set
    })
    .await
}

/// Loads the series of the selected functions that have samples in the range.
async fn load_function_series(
    api: &PrometheusApi,
    request: &Request,
    selected: SelectedMetric,
    range: TimeRange,
    labels: LabelsToKeep,
) -> Result<Vec<SeriesWithSamples>, StatusError> {
    // The loader always reads one extra time bucket before the range. Use several short buckets instead of one long one, so that it reads
    // little extra data.
    let start = range.start().0;
    let end = range.end().0;
    let bucket_ms = (end - start) / BUCKETS + 1;
    let load = SampleLoadRequest {
        matchers: Vec::new(),
        labels,
        after: end - bucket_ms * BUCKETS,
        until: end,
        bucket_ms,
        ends: EvaluationTimes::single(end),
        usage: SelectorUsage::default(),
    };
    ProfileSource::new(api, request).load_metric(&selected, &load).await
}

/// Decodes a label name that was escaped for a URL path. `U__a_2e_b` becomes `a.b`, and `__` within it becomes one underscore.
pub(crate) fn unescape(name: &str) -> String {
    let Some(mut rest) = name.strip_prefix("U__") else { return name.to_owned() };
    let mut plain = String::new();
    while let Some(char) = rest.chars().next() {
        rest = &rest[char.len_utf8()..];
        if char != '_' {
            plain.push(char);
            continue;
        }
        if let Some(after) = rest.strip_prefix('_') {
            plain.push('_');
            rest = after;
            continue;
        }
        let Some((hex, after)) = rest.split_once('_') else { return name.to_owned() };
        let Some(char) = u32::from_str_radix(hex, 16).ok().and_then(char::from_u32) else { return name.to_owned() };
        plain.push(char);
        rest = after;
    }
    plain
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn escaped_names_are_read() {
        for (escaped, plain) in [
            ("pod", "pod"),
            ("U__a_2e_b", "a.b"),
            ("U__a__b", "a_b"),
            ("U___e9_", "é"),
            ("U__a_b", "U__a_b"),
            ("U__", ""),
        ] {
            assert_eq!(unescape(escaped), plain, "{escaped}");
        }
    }
}
