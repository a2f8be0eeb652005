//! Reads and subtracts the cumulative values of Go's heap, mutex and block profiles, which count from the start of their process.

use std::collections::HashMap;
use std::hash::{DefaultHasher, Hash as _, Hasher as _};

use flamelake_api::google::v1::{Function, Location, Profile};
use flamelake_formats::Counters;

/// The sample types of Go's heap profiles (first entry) and of its mutex and block profiles (second entry). The number says how many of the
/// types, counted from the start, are cumulative. For example, 2 covers `alloc_objects` and `alloc_space`.
const SHAPES: [(&[&str], usize); 2] =
    [(&["alloc_objects", "alloc_space", "inuse_objects", "inuse_space"], 2), (&["contentions", "delay"], 2)];

/// Returns the names of a profile's cumulative sample types, which always come first. A profile with a duration has
/// none, because Go sets the duration only on delta profiles, as with `?seconds=`.
pub(crate) fn cumulative_types(profile: &Profile) -> &'static [&'static str] {
    let types: Vec<&str> = profile.sample_type.iter().map(|column| text(profile, column.r#type)).collect();
    let shape = SHAPES.iter().find(|(shape, _)| *shape == types && profile.duration_nanos <= 0);
    shape.map_or(&[], |(shape, cumulative)| &shape[..*cumulative])
}

/// Reads the cumulative values of a profile.
pub(crate) fn read_counters(profile: &Profile) -> Counters {
    let columns = cumulative_types(profile).len();
    let mut counters = Counters::default();
    for (key, sample) in sample_keys(profile).into_iter().zip(&profile.sample) {
        counters.add(key, sample.value.get(..columns).unwrap_or_default());
    }
    counters
}

/// Subtracts the `earlier` counters from the cumulative values of `profile`. Returns a profile that holds only the increase.
pub(crate) fn subtract(mut earlier: Counters, profile: &Profile) -> Profile {
    let mut increase = keep_columns(profile, 0..cumulative_types(profile).len());
    for (key, sample) in sample_keys(profile).into_iter().zip(&mut increase.sample) {
        earlier.subtract_from(key, &mut sample.value);
    }
    increase.sample.retain(|sample| sample.value.iter().any(|value| *value != 0));
    increase
}

/// Whether a heap profile is evidently the difference between two profiles. The sign is a stack with memory in use but no allocations,
/// which is impossible in an ordinary heap profile.
pub(crate) fn is_difference(profile: &Profile) -> bool {
    profile.sample.iter().any(|sample| matches!(sample.value[..], [0, 0, _, held] if held > 0))
}

/// Returns a copy of the profile with only its non-cumulative sample types, such as `inuse_space`. Returns `None` if it has no such types.
pub(crate) fn states(profile: &Profile) -> Option<Profile> {
    let columns = cumulative_types(profile).len()..profile.sample_type.len();
    (!columns.is_empty()).then(|| keep_columns(profile, columns))
}

fn keep_columns(profile: &Profile, columns: std::ops::Range<usize>) -> Profile {
    let mut kept = Profile { default_sample_type: 0, ..profile.clone() };
    kept.sample_type = kept.sample_type[columns.clone()].to_vec();
    for sample in &mut kept.sample {
        // If a sample has too few values, leave it with an empty list. It is then still malformed, and the server rejects it as usual.
        sample.value = sample.value.get(columns.clone()).unwrap_or_default().to_vec();
    }
    kept
}

/// Identifies each sample by its contents, because ids and string indexes differ from file to file.
fn sample_keys(profile: &Profile) -> Vec<u64> {
    let functions: HashMap<u64, &Function> = profile.function.iter().map(|function| (function.id, function)).collect();
    let place = |location: &Location| {
        let mut hasher = DefaultHasher::new();
        location.line.is_empty().then_some(location.address).hash(&mut hasher);
        for line in &location.line {
            let name = functions.get(&line.function_id).map(|function| text(profile, function.name));
            (name, line.line).hash(&mut hasher);
        }
        (location.id, hasher.finish())
    };
    let places: HashMap<u64, u64> = profile.location.iter().map(place).collect();
    let keys = profile.sample.iter().map(|sample| {
        let mut hasher = DefaultHasher::new();
        for id in &sample.location_id {
            places.get(id).hash(&mut hasher);
        }
        // Leave numeric labels out of a sample's identity, as the server does. For example, the label with the allocation size is an
        // average that can change between files.
        let texts = sample.label.iter().filter(|label| label.str != 0);
        let mut labels: Vec<_> = texts.map(|label| (text(profile, label.key), text(profile, label.str))).collect();
        labels.sort_unstable();
        labels.hash(&mut hasher);
        hasher.finish()
    });
    keys.collect()
}

fn text(profile: &Profile, index: i64) -> &str {
    usize::try_from(index).ok().and_then(|index| profile.string_table.get(index)).map_or("", String::as_str)
}

#[cfg(test)]
mod tests {
    use flamelake_testkit::ProfileBuilder;
    use prost::Message as _;

    use super::*;

    fn heap(samples: &[(&str, [i64; 4])]) -> Profile {
        let builder = samples.iter().fold(ProfileBuilder::heap(), |all, (stack, values)| all.add_sample(stack, values));
        Profile::decode(&builder.duration_ns(0).encode_uncompressed()[..]).unwrap()
    }

    fn values(profile: &Profile) -> Vec<&[i64]> {
        profile.sample.iter().map(|sample| &sample.value[..]).collect()
    }

    #[test]
    fn the_increase_does_not_depend_on_the_order_of_samples() {
        let before = heap(&[("main;start", [5, 500, 0, 0]), ("main;serve", [3, 30, 1, 10])]);
        let after = heap(&[
            ("main;new", [1, 7, 1, 7]),
            ("main;serve", [2, 20, 2, 20]),
            ("main;serve", [2, 20, 0, 0]),
            ("main;start", [5, 500, 0, 0]),
        ]);
        assert!(read_counters(&after).continues(&read_counters(&before)));
        assert!(!read_counters(&before).continues(&read_counters(&after)));
        assert_eq!(values(&subtract(read_counters(&before), &after)), [[1, 7], [1, 10]]);
        assert_eq!(values(&states(&after).unwrap()), [[1, 7], [2, 20], [0, 0], [0, 0]]);
    }

    #[test]
    fn a_stack_that_vanishes_is_no_restart_unless_much_is_gone() {
        let names: Vec<_> = (0..50).map(|stack| format!("lock{stack}")).collect();
        let counters = |stacks: usize, bytes| {
            read_counters(&heap(
                &names[..stacks].iter().map(|name| (name.as_str(), [1, bytes, 0, 0])).collect::<Vec<_>>(),
            ))
        };
        for (later, continues) in [(counters(49, 1002), true), (counters(30, 1002), false), (counters(49, 900), false)]
        {
            assert_eq!(
                [later.continues(&counters(50, 1000)), later.nearly_continues(&counters(50, 1000))],
                [continues; 2]
            );
        }
    }

    #[test]
    fn a_profile_with_a_duration_is_a_difference_already() {
        let profile = heap(&[("main", [1, 1, 1, 1])]);
        assert_eq!(cumulative_types(&profile), ["alloc_objects", "alloc_space"]);
        assert!(cumulative_types(&Profile { duration_nanos: 30, ..profile }).is_empty());
    }
}
