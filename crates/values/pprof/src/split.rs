//! Divides a profile's samples into series by their labels (docs/compatibility/ingest.md#sample-labels). Then it writes one profile frame,
//! the unit that is sent to an ingester, per service.
//!
//! There are two steps, so that the caller can relabel and validate each group of samples in between. [`split`] lists the groups.
//! `FrameWriter` then merges groups whose labels have become equal, and writes only the symbols that their samples use.

use std::borrow::Cow;
use std::collections::HashMap;

use flamelake_model::label_name;
use flamelake_model::sample_ids::{CorrelationId, CorrelationIdLabel};
use flamelake_model::text_repair::repair_text;

use crate::error::DecodeError;
use crate::normalise::NormalisedSamples;
use crate::scan::ScannedProfile;
use crate::texts::StringBuffers;

pub(crate) mod frames;
mod rebase;

/// Maximum total size of the labels of all series that one profile creates. A profile stores a string once and can use it in every sample,
/// whereas each series gets a copy. Without this limit, a small push could exhaust the memory that all tenants share.
const LABEL_BYTES_MAX: usize = 64 << 20;
/// The bytes that each label counts against [`LABEL_BYTES_MAX`] in addition to its name and value.
const LABEL_OVERHEAD_BYTES: usize = 16;

/// A profile's samples, grouped by labels. The caller may change labels and remove groups before the samples are written out for the
/// ingesters.
#[derive(Clone, Debug, Default)]
pub struct SamplesGroupedByLabels<'a> {
    /// The groups, in order of first appearance.
    pub groups: Vec<SameLabelSampleGroup<'a>>,
    /// For each distinct set of sample labels: the span id and trace id found in it, and the index in `groups` to which its samples belong.
    pub(crate) sets: Vec<SetIds>,
}

/// The name and the value of a label of a group of samples. Most are borrowed from the labels of the push.
pub type GroupLabel<'a> = (Cow<'a, str>, Cow<'a, str>);

/// Samples with equal labels.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct SameLabelSampleGroup<'a> {
    /// The series labels and the samples' string labels, sorted by name. A name occurs twice if the client repeated a series label.
    pub labels: Vec<GroupLabel<'a>>,
    pub(crate) number: u32,
}

/// The ids that all samples with the same labels share: their span id, their trace id, and the index of their group. A group holds the
/// samples whose labels are equal apart from span and trace ids.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct SetIds {
    pub(crate) group: u32,
    pub(crate) span: u64,
    pub(crate) trace: [u8; 16],
}

impl SetIds {
    /// Extracts the span id or trace id from a label's value, and stores it in `self`. Returns true if the label must be removed, and false
    /// if it remains a label of the series.
    fn take(&mut self, label: CorrelationIdLabel, value: &[u8]) -> bool {
        let is_datadog = matches!(label, CorrelationIdLabel::DatadogSpan | CorrelationIdLabel::DatadogRoot);
        match label.parse_value(value) {
            Some(CorrelationId::Span(span)) if !is_datadog || self.span == 0 || self.span == span => self.span = span,
            Some(CorrelationId::Trace(trace)) if !is_datadog || self.trace == [0; 16] || self.trace == trace => {
                self.trace = trace
            }
            // A sample can store only one span id and one trace id. If an id from Datadog's tracers cannot be stored, it stays a label, so
            // that selectors can still find it.
            _ => return !is_datadog,
        }
        true
    }
}

/// Reads a span id and a trace id from the labels of the whole push, where they apply to all samples. Returns these ids and the labels to
/// store, sorted.
///
/// The returned labels lack `profile_id` if it holds a span id, because SDKs send a new value with each push, and each would create a
/// series. All other labels are kept.
fn take_series_ids(series: &[(String, String)]) -> (SetIds, Vec<(&str, &str)>) {
    let mut ids = SetIds::default();
    let mut labels: Vec<_> = series.iter().map(|(name, value)| (name.as_str(), value.as_str())).collect();
    for (name, value) in series {
        let Some(label @ (CorrelationIdLabel::Span | CorrelationIdLabel::Trace | CorrelationIdLabel::Profile)) =
            CorrelationIdLabel::from_name(name.as_bytes())
        else {
            continue;
        };
        ids.take(label, value.as_bytes());
        if label == CorrelationIdLabel::Profile
            && matches!(label.parse_value(value.as_bytes()), Some(CorrelationId::Span(_)))
        {
            labels.retain(|(other, _)| other != name);
        }
    }
    labels.sort_unstable();
    (ids, labels)
}

/// Groups the samples by their labels. Span and trace ids are ignored, so samples that differ only in them are in the same group.
pub(crate) fn split<'a>(
    profile: &ScannedProfile,
    texts: StringBuffers<'_>,
    normalised: &NormalisedSamples,
    series: &'a [(String, String)],
) -> Result<SamplesGroupedByLabels<'a>, DecodeError> {
    let text = |at: u32| texts.get(profile.strings.get(at as usize).copied().unwrap_or_default());
    let used = used_sets(normalised);
    let (of_series, series) = take_series_ids(series);
    let mut split = SamplesGroupedByLabels { groups: Vec::new(), sets: vec![of_series; used.len()] };
    let mut numbers: HashMap<Vec<(u32, u32)>, u32, foldhash::fast::RandomState> = HashMap::default();
    // The labels of the label set that is being processed, without span and trace ids. Samples that agree in these labels form one group.
    let mut own = Vec::new();
    let series_bytes = measure(series.iter().map(|(name, value)| (name.as_bytes(), value.as_bytes())));
    let mut label_bytes = 0;
    for (set, _) in used.iter().enumerate().filter(|(_, used)| **used) {
        own.clear();
        let ids = &mut split.sets[set];
        for [key, value] in normalised.label_set_at(set as u32) {
            match CorrelationIdLabel::from_name(text(*key)) {
                Some(label @ (CorrelationIdLabel::Span | CorrelationIdLabel::Trace | CorrelationIdLabel::Profile)) => {
                    _ = ids.take(label, text(*value))
                }
                _ => own.push((*key, *value)),
            }
        }
        // Now extract the ids from the labels that Datadog's tracers set. They come last, so that an id from a standard span or trace label
        // takes precedence.
        own.retain(|(key, value)| {
            !CorrelationIdLabel::from_name(text(*key)).is_some_and(|label| ids.take(label, text(*value)))
        });
        ids.group = match numbers.get(&own) {
            Some(number) => *number,
            None => {
                let number = split.groups.len() as u32;
                let pairs = own.iter().map(|(key, value)| (text(*key), text(*value)));
                // Each group becomes a series with all these labels. Check the size before it is built.
                label_bytes += series_bytes + measure(pairs.clone());
                if label_bytes > LABEL_BYTES_MAX {
                    return Err(DecodeError::TooManyLabelBytes { limit: LABEL_BYTES_MAX });
                }
                split.groups.push(SameLabelSampleGroup { labels: merged_labels(&series, pairs), number });
                numbers.insert(own.clone(), number);
                number
            }
        };
    }
    Ok(split)
}

fn measure<'a>(labels: impl Iterator<Item = (&'a [u8], &'a [u8])>) -> usize {
    labels.map(|(name, value)| name.len() + value.len() + LABEL_OVERHEAD_BYTES).sum()
}

/// Returns, for each label set, whether any sample still uses it after normalisation.
fn used_sets(normalised: &NormalisedSamples) -> Vec<bool> {
    let mut used = vec![false; normalised.label_set_ends.len()];
    for set in &normalised.sample_sets {
        used[*set as usize] = true;
    }
    // Even an empty profile gets one group of samples, which has only the labels of the push.
    if let Some(unlabelled) = used.first_mut() {
        *unlabelled |= normalised.sample_sets.is_empty();
    }
    used
}

/// Sorts the labels of one sample into the sorted labels of the whole push (`series`).
///
/// A label of the push overrides sample labels with the same name. An empty value removes all labels with that name. If a sample has
/// several labels with one name, their values are joined with commas.
fn merged_labels<'a, 'b>(
    series: &[(&'a str, &'a str)],
    sample: impl Iterator<Item = (&'b [u8], &'b [u8])>,
) -> Vec<GroupLabel<'a>> {
    // The caller may add a few more.
    let mut labels = Vec::with_capacity(series.len() + sample.size_hint().0 + 2);
    labels.extend(series.iter().map(|(name, value)| (Cow::Borrowed(*name), Cow::Borrowed(*value))));
    let own = |text: &[u8]| repair_text(text).into_owned();
    let is_new = |key: &str| !series.iter().any(|(name, _)| *name == key);
    let mut of_sample: Vec<(String, String)> =
        sample.map(|(key, value)| (own(key), own(value))).filter(|(key, _)| is_new(key)).collect();
    of_sample.sort();
    of_sample.dedup();
    for (name, value) in of_sample {
        let at = labels.partition_point(|(known, _)| **known <= *name);
        match labels[..at].last_mut() {
            Some((last, values)) if *last == name && !values.is_empty() => values.to_mut().extend([",", &value]),
            _ => labels.insert(at, (name.into(), value.into())),
        }
    }
    let empty: Vec<_> = labels.iter().filter(|(_, value)| value.is_empty()).map(|(name, _)| name.clone()).collect();
    if !empty.is_empty() {
        labels.retain(|(name, _)| !empty.contains(name));
    }
    labels
}

/// Labels that the server sets or removes. A client's values for them are not stored. All begin with `__`.
const SERVER_LABELS: [&str; 11] = [
    label_name::TENANT_ID,
    label_name::HOURLY_SUM_WEIGHT_LABEL,
    label_name::CONVERT_TO_DELTAS_LABEL,
    label_name::EMPTY_PROFILE_TYPE_LABEL,
    label_name::CLIENT_ORDER_HINT,
    label_name::SERVICE_NAME_COPY_LABEL,
    label_name::PERIOD_TYPE,
    label_name::PERIOD_UNIT,
    label_name::SAMPLE_TYPE,
    label_name::SAMPLE_UNIT,
    label_name::PROFILE_TYPE,
];
