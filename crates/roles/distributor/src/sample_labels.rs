//! Finds the sample labels that would create too many series (docs/compatibility/ingest.md#active-series).
//!
//! Some profilers put the thread or the CPU core on every sample, so one process creates hundreds of series. Removing such labels does not
//! change any total.

use std::borrow::Cow;

use flamelake_model::label_meaning::WellKnownLabelKind;
use flamelake_model::label_name;
use flamelake_pprof::GroupLabel;

use crate::labels;

/// A filter for the labels on a profile's samples. It selects labels by what they describe, for example all labels that identify a thread.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct SampleLabelFilter<'a> {
    meanings: &'static [WellKnownLabelKind],
    push_labels: &'a [(String, String)],
}

impl<'a> SampleLabelFilter<'a> {
    /// Selects the labels that are left out when a tenant comes near its limit of series.
    pub(crate) fn dispensable(push_labels: &'a [(String, String)]) -> Self {
        Self { meanings: &[WellKnownLabelKind::ThreadId, WellKnownLabelKind::Detail], push_labels }
    }

    /// Selects the labels that are never stored.
    pub(crate) fn unwanted(push_labels: &'a [(String, String)], drops_threads: bool) -> Self {
        Self {
            meanings: if drops_threads {
                &[WellKnownLabelKind::Noise, WellKnownLabelKind::ThreadId]
            } else {
                &[WellKnownLabelKind::Noise]
            },
            push_labels,
        }
    }

    /// Whether the label is selected. A label that is set on the whole push is never selected, whatever its name, because such a label may
    /// be needed to tell processes apart.
    pub(crate) fn contains(&self, (name, _): &GroupLabel<'_>) -> bool {
        // A borrowed name does not come from a sample.
        let Cow::Owned(name) = name else { return false };
        let is_sanitised = |own: &str| own.bytes().map(|byte| if byte == b'.' { b'_' } else { byte }).eq(name.bytes());
        let is_of_push =
            || self.push_labels.iter().any(|(own, _)| own.len() == name.len() && (own == name || is_sanitised(own)));
        self.meanings.iter().any(|meaning| meaning.includes_label_name(name)) && !is_of_push()
    }

    pub(crate) fn remove_from(&self, labels: &mut Vec<GroupLabel<'_>>) {
        labels.retain(|label| !self.contains(label));
    }
}

/// Truncates label values that a profiler has copied from the program, such as the message of an exception. An overlong value would cause
/// the whole profile to be refused, and the sender cannot shorten it.
pub(crate) fn truncate_long_values(labels: &mut [GroupLabel<'_>], push_labels: &[(String, String)], bytes_max: usize) {
    for (name, value) in labels.iter_mut().filter(|(_, value)| value.len() > bytes_max) {
        let is_of_profiler = WellKnownLabelKind::Detail.includes_label_name(name)
            || labels::get(push_labels, label_name::PYROSCOPE_SPY) == "datadog";
        if is_of_profiler && labels::get(push_labels, name).is_empty() {
            let end = value.floor_char_boundary(bytes_max);
            value.to_mut().truncate(end);
        }
    }
}
