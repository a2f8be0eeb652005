//! Series of empty profiles, and the hidden labels that describe the values of a series.
//!
//! If all values of a sample type are 0, as for the CPU time of an idle process, an empty profile is stored. It has no samples and a total
//! of 0. Without it, rates and averages would keep using the last value of the process.
//!
//! A series of empty profiles has the label `__empty__` in place of `__profile_type__`. A query for a profile type therefore never matches
//! it, even in an older release that does not know the label.

use crate::{Labels, LabelsBuilder, label_name};

/// The profile type id of a series, whether or not its profiles are empty.
pub fn profile_type_of_series(labels: &Labels) -> Option<&str> {
    labels.get(label_name::PROFILE_TYPE).or_else(|| labels.get(label_name::TYPE_LABEL_FOR_EMPTY_PROFILES))
}

/// Whether `name` is `__empty__`, `__states__` or `__hourly__`. These hidden labels describe how to interpret the values of a series, and
/// the API does not return them.
pub fn is_storage_marker_label(name: &str) -> bool {
    matches!(
        name,
        label_name::TYPE_LABEL_FOR_EMPTY_PROFILES
            | label_name::LABEL_LISTING_GAUGE_TYPES
            | label_name::LABEL_MARKING_HOURLY_SUMS
    )
}

/// Whether the series holds empty profiles.
pub fn is_series_of_empty_profiles(labels: &Labels) -> bool {
    labels.get(label_name::PROFILE_TYPE).is_none() && labels.get(label_name::TYPE_LABEL_FOR_EMPTY_PROFILES).is_some()
}

/// Returns the labels under which the empty profiles of a series are stored: `__profile_type__` is renamed to `__empty__`.
pub fn labels_for_empty_profiles(labels: &Labels) -> Labels {
    rename(labels, label_name::PROFILE_TYPE, label_name::TYPE_LABEL_FOR_EMPTY_PROFILES)
}

/// For a series of empty profiles, renames the label `__empty__` back to `__profile_type__`. Other series are returned unchanged. Match
/// selectors against the result.
pub fn restore_profile_type_label(labels: &Labels) -> Labels {
    if is_series_of_empty_profiles(labels) {
        rename(labels, label_name::TYPE_LABEL_FOR_EMPTY_PROFILES, label_name::PROFILE_TYPE)
    } else {
        labels.clone()
    }
}

fn rename(labels: &Labels, from: &str, to: &str) -> Labels {
    let mut renamed = LabelsBuilder::from_labels(labels);
    if let Some(value) = renamed.remove(from) {
        renamed.set(to, &value);
    }
    renamed.build()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_marked_series_keeps_its_type_where_no_selector_of_types_finds_it() {
        let id = "process_cpu:cpu:nanoseconds:cpu:nanoseconds";
        let busy = Labels::from_pairs([(label_name::PROFILE_TYPE, id), ("pod", "a")]);
        let idle = labels_for_empty_profiles(&busy);
        assert_eq!(idle.to_string(), format!(r#"{{__empty__="{id}", pod="a"}}"#));
        assert_eq!((profile_type_of_series(&busy), profile_type_of_series(&idle)), (Some(id), Some(id)));
        assert_eq!((is_series_of_empty_profiles(&busy), is_series_of_empty_profiles(&idle)), (false, true));
        assert_eq!((restore_profile_type_label(&busy), restore_profile_type_label(&idle)), (busy.clone(), busy));
        assert_eq!(idle.filtered(|label| !is_storage_marker_label(&label.name)).to_string(), r#"{pod="a"}"#);
    }
}
