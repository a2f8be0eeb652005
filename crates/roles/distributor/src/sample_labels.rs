//! The sample labels that would make too many series (docs/compatibility/ingest.md#active-series).
//!
//! Some profilers put the thread or the core on every sample, so one process makes hundreds of series. Without such labels, all totals stay
//! the same.

use flamelake_model::label_meaning::Meaning;
use flamelake_model::label_name;

use crate::labels::{self, Pairs};

/// Selects the sample labels of one profile by their meaning, such as those that name a thread.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct SampleLabels<'a> {
    meanings: &'static [Meaning],
    push_labels: &'a [(String, String)],
}

impl<'a> SampleLabels<'a> {
    /// The labels that are left out when a tenant comes near its limit of series.
    pub(crate) fn dispensable(push_labels: &'a [(String, String)]) -> Self {
        Self { meanings: &[Meaning::ThreadId, Meaning::Detail], push_labels }
    }

    /// The labels that are never stored.
    pub(crate) fn unwanted(push_labels: &'a [(String, String)], drops_threads: bool) -> Self {
        Self {
            meanings: if drops_threads { &[Meaning::Noise, Meaning::ThreadId] } else { &[Meaning::Noise] },
            push_labels,
        }
    }

    /// A label of the whole push distinguishes processes, so it is never selected, whatever its name.
    pub(crate) fn contains(&self, name: &str) -> bool {
        let is_of_push = || self.push_labels.iter().any(|(own, _)| own == name || own.replace('.', "_") == name);
        self.meanings.iter().any(|meaning| meaning.has(name)) && !is_of_push()
    }

    pub(crate) fn remove_from(&self, labels: &mut Pairs) {
        labels.retain(|(name, _)| !self.contains(name));
    }
}

/// Cuts the values that a profiler has taken from the program, such as the message of an exception. One that is too long would get the whole
/// profile refused, and its sender cannot shorten it.
pub(crate) fn cut_long_values(labels: &mut Pairs, push_labels: &[(String, String)], bytes_max: usize) {
    for (name, value) in labels.iter_mut().filter(|(_, value)| value.len() > bytes_max) {
        let is_of_profiler =
            Meaning::Detail.has(name) || labels::get(push_labels, label_name::PYROSCOPE_SPY) == "datadog";
        if is_of_profiler && labels::get(push_labels, name).is_empty() {
            value.truncate(value.floor_char_boundary(bytes_max));
        }
    }
}
