//! The full label set of a stored series (docs/compatibility/ingest.md#series-and-their-types).

use std::borrow::Cow;

use flamelake_model::{Labels, LabelsBuilder, label_name};
use xxhash_rust::xxh3::xxh3_128;

use crate::frame::{Frame, Group};

/// Labels of the series that holds value column `sample_type` of a group: the group's own plus `__type__`, `__unit__` and
/// `__profile_type__`.
///
/// # Panics
/// If the group is not the frame's, or there is no such column.
pub fn series_labels(frame: &Frame, group: &Group, sample_type: usize) -> Labels {
    let text = |at| frame.strings.get(at);
    let own = group.labels.iter().map(|(name, value)| (text(*name), text(*value)));
    let mut labels = LabelsBuilder::from_labels(&Labels::from_pairs(own));
    let column = frame.sample_types[sample_type];
    let (kind, unit) = (type_word(text(column.kind)), type_word(text(column.unit)));
    let (period_kind, period_unit) = (type_word(text(frame.period_type.kind)), type_word(text(frame.period_type.unit)));
    let name = type_word(group_name(frame, group));
    labels.set(label_name::TYPE, &kind);
    labels.set(label_name::UNIT, &unit);
    labels.set(label_name::PROFILE_TYPE, &format!("{name}:{kind}:{unit}:{period_kind}:{period_unit}"));
    labels.build()
}

/// A hash of everything that [`series_labels`] reads: equal fingerprints mean equal labels. It costs much less than the labels.
///
/// # Panics
/// As [`series_labels`].
pub fn series_fingerprint(frame: &Frame, group: &Group, sample_type: usize) -> u128 {
    let (column, period) = (frame.sample_types[sample_type], frame.period_type);
    let labels = group.labels.iter().flat_map(|(name, value)| [*name, *value]);
    let mut texts = Vec::with_capacity(1024);
    for at in [frame.name, column.kind, column.unit, period.kind, period.unit].into_iter().chain(labels) {
        texts.extend_from_slice(frame.strings.get(at).as_bytes());
        // UTF-8 never has this byte.
        texts.push(0xff);
    }
    xxh3_128(&texts)
}

/// A relabel rule may have given a group another name than the frame's.
fn group_name<'a>(frame: &'a Frame, group: &Group) -> &'a str {
    let own = group.labels.iter().find(|(name, _)| frame.strings.get(*name) == label_name::NAME);
    own.map_or_else(|| frame.strings.get(frame.name), |(_, value)| frame.strings.get(*value))
}

/// A word as the id of a profile type can hold it: colons part its words, a brace ends it in a query. `cycles:u` of perf becomes `cycles_u`.
pub(crate) fn type_word(text: &str) -> Cow<'_, str> {
    let is_other = |char: char| matches!(char, ':' | '{' | '}') || char.is_control();
    let text = text.trim();
    if text.contains(is_other) { text.replace(is_other, "_").into() } else { text.into() }
}
