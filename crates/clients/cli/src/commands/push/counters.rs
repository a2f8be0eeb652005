//! Reads and subtracts the cumulative values of Go's heap, mutex and block profiles, which count from the start of their process.

use std::collections::HashMap;
use std::hash::{DefaultHasher, Hash as _, Hasher as _};

use flamelake_api::google::v1::{Function, Location, Profile};

/// The sample types of Go's heap profiles (first entry) and of its mutex and block profiles (second entry). The number says how many of the
/// types, counted from the start, are cumulative. For example, 2 covers `alloc_objects` and `alloc_space`.
const SHAPES: [(&[&str], usize); 2] =
    [(&["alloc_objects", "alloc_space", "inuse_objects", "inuse_space"], 2), (&["contentions", "delay"], 2)];

/// The cumulative values of one profile. The key is a hash of a sample's stack and labels.
#[derive(Debug, Default)]
pub(crate) struct Counters {
    sums: HashMap<u64, Vec<i64>>,
    /// The sampling period of the profile. Profiles with different periods cannot be subtracted from each other.
    pub(crate) period: i64,
}

/// Returns the names of a profile's cumulative sample types, which always come first. A profile with a duration has
/// none, because Go sets the duration only on delta profiles, as with `?seconds=`.
pub(crate) fn cumulative_types(profile: &Profile) -> &'static [&'static str] {
    let types: Vec<&str> = profile.sample_type.iter().map(|column| text(profile, column.r#type)).collect();
    let shape = SHAPES.iter().find(|(shape, _)| *shape == types && profile.duration_nanos <= 0);
    shape.map_or(&[], |(shape, cumulative)| &shape[..*cumulative])
}

impl Counters {
    pub(crate) fn from_profile(profile: &Profile) -> Self {
        let columns = cumulative_types(profile).len();
        let mut counters = Self { period: profile.period, ..Self::default() };
        for (key, sample) in sample_keys(profile).into_iter().zip(&profile.sample) {
            let sums = counters.sums.entry(key).or_insert_with(|| vec![0; columns]);
            for (sum, value) in sums.iter_mut().zip(&sample.value) {
                *sum = sum.saturating_add((*value).max(0));
            }
        }
        counters
    }

    /// The sum of all cumulative values. It grows while the profiled process runs, apart from small errors in Go's estimates.
    pub(crate) fn total(&self) -> i64 {
        self.sums.values().flatten().fold(0, |total, value| total.saturating_add(*value))
    }

    /// Whether these counters can come from the same process as `earlier`, because no value has fallen and nearly all stacks are still
    /// there.
    pub(crate) fn continues(&self, earlier: &Self) -> bool {
        self.keeps_stacks_of(earlier) && self.pair_with(earlier).all(|(_, before, now)| now >= before)
    }

    /// Like [`Self::continues`], but tolerates decreases of up to 1 % of each total. Go estimates its values, so they
    /// can fall slightly.
    pub(crate) fn nearly_continues(&self, earlier: &Self) -> bool {
        let mut slack = [0.0; 2];
        for (column, before, now) in self.pair_with(earlier) {
            slack[column] += before as f64 / 100.0 - (before - now).max(0) as f64;
        }
        self.keeps_stacks_of(earlier) && slack.iter().all(|slack| *slack >= 0.0)
    }

    /// Yields `(column, earlier value, current value)` for each stack that is in both sets of counters.
    fn pair_with<'a>(&'a self, earlier: &'a Self) -> impl Iterator<Item = (usize, i64, i64)> + 'a {
        let both = earlier.sums.iter().filter_map(|(key, before)| Some(before.iter().zip(self.sums.get(key)?)));
        both.flat_map(|values| values.enumerate().map(|(column, (before, now))| (column, *before, *now)))
    }

    /// Whether this profile still has nearly all stacks of `earlier`. That means 90 % of the stacks, or stacks that make up 99 % of each
    /// cumulative value.
    ///
    /// A running process can drop a few stacks from its profile. If that were mistaken for a restart, everything since the start of the
    /// process would be counted again.
    fn keeps_stacks_of(&self, earlier: &Self) -> bool {
        let used = || earlier.sums.iter().filter(|(_, values)| values.iter().any(|value| *value > 0));
        let gone = || used().filter(|(key, _)| !self.sums.contains_key(*key));
        let is_light = |column: usize| {
            let value = |(_, values): (&u64, &Vec<i64>)| values[column] as f64;
            gone().map(value).sum::<f64>() * 100.0 <= used().map(value).sum::<f64>()
        };
        gone().count() * 10 <= used().count() || (0..2).all(is_light)
    }

    pub(crate) fn clear(&mut self) {
        self.sums.clear();
    }

    /// Subtracts these earlier counters from the cumulative values of `profile`. Returns a profile that holds only the increase.
    pub(crate) fn subtract_from(mut self, profile: &Profile) -> Profile {
        let mut increase = keep_columns(profile, 0..cumulative_types(profile).len());
        for (key, sample) in sample_keys(profile).into_iter().zip(&mut increase.sample) {
            // Several samples can have the same stack and labels, but the earlier profile has only one total for all of them. Subtract that
            // total from these samples in turn until nothing is left of it.
            for (value, left) in sample.value.iter_mut().zip(self.sums.get_mut(&key).into_iter().flatten()) {
                let part = (*left).min(*value).max(0);
                (*value, *left) = (*value - part, *left - part);
            }
        }
        increase.sample.retain(|sample| sample.value.iter().any(|value| *value != 0));
        increase
    }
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
        assert!(Counters::from_profile(&after).continues(&Counters::from_profile(&before)));
        assert!(!Counters::from_profile(&before).continues(&Counters::from_profile(&after)));
        assert_eq!(values(&Counters::from_profile(&before).subtract_from(&after)), [[1, 7], [1, 10]]);
        assert_eq!(values(&states(&after).unwrap()), [[1, 7], [2, 20], [0, 0], [0, 0]]);
    }

    #[test]
    fn a_stack_that_vanishes_is_no_restart_unless_much_is_gone() {
        let names: Vec<_> = (0..50).map(|stack| format!("lock{stack}")).collect();
        let counters = |stacks: usize, bytes| {
            Counters::from_profile(&heap(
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
