//! The full label set of a stored series (docs/compatibility/ingest.md#series-and-their-types).

use flamelake_model::{LabelInterner, Labels, label_name};
use xxhash_rust::xxh3::xxh3_128;

use crate::frame::{ProfileFrame, SameLabelSampleRange};
use crate::type_id::sanitise_profile_type_part;

/// Returns the labels of the series that stores the value column `sample_type_index` of a group of samples. They are the group's labels
/// plus `__type__`, `__unit__` and `__profile_type__`.
///
/// # Panics
/// If the group is not from this profile frame, or the column does not exist.
pub fn series_labels(profile: &ProfileFrame, samples: &SameLabelSampleRange, sample_type_index: usize) -> Labels {
    intern_series_labels(profile, samples, sample_type_index, &mut LabelInterner::default())
}

/// Like [`series_labels`], but takes the strings from `texts`.
///
/// # Panics
/// In the same cases as [`series_labels`].
pub fn intern_series_labels(
    profile: &ProfileFrame,
    samples: &SameLabelSampleRange,
    sample_type_index: usize,
    texts: &mut LabelInterner,
) -> Labels {
    let text = |at| profile.strings.get(at);
    let column = profile.sample_types[sample_type_index];
    let kind = sanitise_profile_type_part(text(column.kind));
    let unit = sanitise_profile_type_part(text(column.unit));
    let period_kind = sanitise_profile_type_part(text(profile.period_type.kind));
    let period_unit = sanitise_profile_type_part(text(profile.period_type.unit));
    let name = sanitise_profile_type_part(group_name(profile, samples));
    let id = format!("{name}:{kind}:{unit}:{period_kind}:{period_unit}");
    // The label `__states__` lists the sample types that measure a current state, such as memory in use: `inuse_space:inuse_objects`. This
    // series has only one sample type. If the label lists that type, reduce the label to it. Otherwise remove the label.
    let own = samples.labels.iter().map(|(name, value)| match (text(*name), text(*value)) {
        (name @ label_name::GAUGE_SAMPLE_TYPES_LABEL, states) => {
            (name, states.split(':').find(|state| *state == kind).unwrap_or_default())
        }
        label => label,
    });
    let of_type =
        [(label_name::SAMPLE_TYPE, &*kind), (label_name::SAMPLE_UNIT, &*unit), (label_name::PROFILE_TYPE, &*id)];
    texts.intern_labels(own.chain(of_type))
}

/// A hash of everything that [`series_labels`] reads, so equal fingerprints mean equal labels. It is much cheaper than building the labels.
///
/// # Panics
/// In the same cases as [`series_labels`].
pub fn series_fingerprint(profile: &ProfileFrame, samples: &SameLabelSampleRange, sample_type_index: usize) -> u128 {
    let column = profile.sample_types[sample_type_index];
    let period = profile.period_type;
    let labels = samples.labels.iter().flat_map(|(name, value)| [*name, *value]);
    let mut texts = Vec::with_capacity(1024);
    for at in [profile.name, column.kind, column.unit, period.kind, period.unit].into_iter().chain(labels) {
        texts.extend_from_slice(profile.strings.get(at).as_bytes());
        // End each string with 0xff, so that "ab", "c" and "a", "bc" hash differently. This byte never occurs in UTF-8.
        texts.push(0xff);
    }
    xxh3_128(&texts)
}

/// Returns the `__name__` label of a group of samples, which a relabel rule may have changed. If the group lacks it, returns the name of
/// the whole profile.
fn group_name<'a>(frame: &'a ProfileFrame, group: &SameLabelSampleRange) -> &'a str {
    let own = group.labels.iter().find(|(name, _)| frame.strings.get(*name) == label_name::NAME);
    own.map_or_else(|| frame.strings.get(frame.name), |(_, value)| frame.strings.get(*value))
}
