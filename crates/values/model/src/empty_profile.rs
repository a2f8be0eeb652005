//! Series of empty profiles, and the hidden labels that describe the values of a series.
//!
//! A sample type without a non-zero value, such as the CPU time of an idle process, is stored as a profile with total 0 and no samples.
//! Without these empty profiles, rates and averages would keep using the last value of the process. Their series has the label `__empty__`
//! in place of `__profile_type__`. A query for a profile type therefore never matches it, even in a release that does not support the
//! label.

use crate::{Labels, LabelsBuilder, label_name};

/// The profile type id of a series, whether or not its profiles are empty.
pub fn type_of(labels: &Labels) -> Option<&str> {
    labels.get(label_name::PROFILE_TYPE).or_else(|| labels.get(label_name::EMPTY))
}

/// Whether this is one of the hidden labels that describe the values of a series. The API does not return these labels.
pub fn is_marker(name: &str) -> bool {
    matches!(name, label_name::EMPTY | label_name::STATES | label_name::HOURLY)
}

/// Whether the series holds empty profiles.
pub fn is_empty_series(labels: &Labels) -> bool {
    labels.get(label_name::PROFILE_TYPE).is_none() && labels.get(label_name::EMPTY).is_some()
}

/// The labels under which the empty profiles of a series are stored.
pub fn mark(labels: &Labels) -> Labels {
    rename(labels, label_name::PROFILE_TYPE, label_name::EMPTY)
}

/// The labels that a series would have if its profiles had samples. Match selectors against these.
pub fn unmark(labels: &Labels) -> Labels {
    if is_empty_series(labels) { rename(labels, label_name::EMPTY, label_name::PROFILE_TYPE) } else { labels.clone() }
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
        let idle = mark(&busy);
        assert_eq!(idle.to_string(), format!(r#"{{__empty__="{id}", pod="a"}}"#));
        assert_eq!((type_of(&busy), type_of(&idle)), (Some(id), Some(id)));
        assert_eq!((is_empty_series(&busy), is_empty_series(&idle)), (false, true));
        assert_eq!((unmark(&busy), unmark(&idle)), (busy.clone(), busy));
        assert_eq!(idle.filtered(|label| !is_marker(&label.name)).to_string(), r#"{pod="a"}"#);
    }
}
