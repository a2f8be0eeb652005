//! Series of empty profiles, and the hidden labels that describe the values of a series.
//!
//! If all values of a sample type are 0, as for the CPU time of an idle process, an empty profile is stored. It has no samples and a total
//! of 0. Without it, rates and averages would keep using the last value of the process.
//!
//! A series of empty profiles has the label `__empty__` in place of `__profile_type__`. A query for a profile type therefore never matches
//! it, even in an older release that does not know the label.

use crate::{Labels, LabelsBuilder, label_name};

/// The profile type id of a series, whether or not its profiles are empty.
pub fn profile_type_from_labels(labels: &Labels) -> Option<&str> {
    labels.get(label_name::PROFILE_TYPE).or_else(|| labels.get(label_name::EMPTY_PROFILE_TYPE_LABEL))
}

/// Whether `name` is a hidden label such as `__empty__`. These labels describe the values of a series or their sender, and the API does
/// not return them.
pub fn is_storage_marker_label(name: &str) -> bool {
    matches!(
        name,
        label_name::EMPTY_PROFILE_TYPE_LABEL
            | label_name::GAUGE_SAMPLE_TYPES_LABEL
            | label_name::HOURLY_SUM_WEIGHT_LABEL
            | label_name::MACHINE_PROFILER_LABEL
            | label_name::RUN_LABEL
            | label_name::FULL_HEAP_LABEL
    )
}

/// Whether the series holds empty profiles.
pub fn has_empty_profile_marker(labels: &Labels) -> bool {
    labels.get(label_name::PROFILE_TYPE).is_none() && labels.get(label_name::EMPTY_PROFILE_TYPE_LABEL).is_some()
}

/// Returns the labels under which the empty profiles of a series are stored: `__profile_type__` is renamed to `__empty__`.
pub fn with_empty_profile_marker(labels: &Labels) -> Labels {
    rename(labels, label_name::PROFILE_TYPE, label_name::EMPTY_PROFILE_TYPE_LABEL)
}

/// For a series of empty profiles, renames the label `__empty__` back to `__profile_type__`. Other series are returned unchanged. Match
/// selectors against the result.
pub fn without_empty_profile_marker(labels: &Labels) -> Labels {
    if has_empty_profile_marker(labels) {
        rename(labels, label_name::EMPTY_PROFILE_TYPE_LABEL, label_name::PROFILE_TYPE)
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
        let idle = with_empty_profile_marker(&busy);
        assert_eq!(idle.to_string(), format!(r#"{{__empty__="{id}", pod="a"}}"#));
        assert_eq!((profile_type_from_labels(&busy), profile_type_from_labels(&idle)), (Some(id), Some(id)));
        assert_eq!((has_empty_profile_marker(&busy), has_empty_profile_marker(&idle)), (false, true));
        assert_eq!((without_empty_profile_marker(&busy), without_empty_profile_marker(&idle)), (busy.clone(), busy));
        assert_eq!(idle.filtered(|label| !is_storage_marker_label(&label.name)).to_string(), r#"{pod="a"}"#);
    }
}
