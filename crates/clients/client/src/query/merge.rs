//! Merges pprof profiles of one type, for ranges that have to be queried in several pieces.

use std::collections::HashMap;

use flamelake_api::google::v1::{Label, Profile, Sample, ValueType};
use prost::Message as _;

/// Adds up the profiles. The first one determines the sample types and the period.
pub(super) fn merge_profiles(profiles: Vec<Profile>) -> Profile {
    let mut all = ProfileMerger::default();
    all.text("");
    for profile in profiles {
        all.add(profile);
    }
    all.profile
}

/// The result so far, with indexes that deduplicate its entries. The key of an entry is its encoding with the ID set to 0.
#[derive(Default)]
struct ProfileMerger {
    profile: Profile,
    texts: HashMap<String, i64>,
    mappings: HashMap<Vec<u8>, u64>,
    functions: HashMap<Vec<u8>, u64>,
    locations: HashMap<Vec<u8>, u64>,
    samples: HashMap<Vec<u8>, usize>,
}

impl ProfileMerger {
    fn text(&mut self, text: &str) -> i64 {
        if let Some(known) = self.texts.get(text) {
            return *known;
        }
        let index = self.profile.string_table.len() as i64;
        self.profile.string_table.push(text.to_owned());
        self.texts.insert(text.to_owned(), index);
        index
    }

    fn add(&mut self, other: Profile) {
        let texts: Vec<i64> = other.string_table.iter().map(|text| self.text(text)).collect();
        let text = |index: i64| usize::try_from(index).ok().and_then(|index| texts.get(index)).copied().unwrap_or(0);
        let value_type = |one: ValueType| ValueType { r#type: text(one.r#type), unit: text(one.unit) };
        if self.profile.sample_type.is_empty() {
            self.profile.sample_type = other.sample_type.into_iter().map(value_type).collect();
            self.profile.period_type = other.period_type.map(value_type);
            self.profile.period = other.period;
            self.profile.default_sample_type = text(other.default_sample_type);
            self.profile.time_nanos = other.time_nanos;
        }
        self.profile.duration_nanos = self.profile.duration_nanos.saturating_add(other.duration_nanos);
        let mut mappings = HashMap::from([(0, 0)]);
        for mut one in other.mapping {
            let id = std::mem::take(&mut one.id);
            (one.filename, one.build_id) = (text(one.filename), text(one.build_id));
            let new = self.mappings.len() as u64 + 1;
            let known = *self.mappings.entry(one.encode_to_vec()).or_insert(new);
            if known == new {
                one.id = new;
                self.profile.mapping.push(one);
            }
            mappings.insert(id, known);
        }
        let mut functions = HashMap::from([(0, 0)]);
        for mut one in other.function {
            let id = std::mem::take(&mut one.id);
            (one.name, one.system_name, one.filename) = (text(one.name), text(one.system_name), text(one.filename));
            let new = self.functions.len() as u64 + 1;
            let known = *self.functions.entry(one.encode_to_vec()).or_insert(new);
            if known == new {
                one.id = new;
                self.profile.function.push(one);
            }
            functions.insert(id, known);
        }
        let mut locations = HashMap::new();
        for mut one in other.location {
            let id = std::mem::take(&mut one.id);
            one.mapping_id = mappings.get(&one.mapping_id).copied().unwrap_or(0);
            for line in &mut one.line {
                line.function_id = functions.get(&line.function_id).copied().unwrap_or(0);
            }
            let new = self.locations.len() as u64 + 1;
            let known = *self.locations.entry(one.encode_to_vec()).or_insert(new);
            if known == new {
                one.id = new;
                self.profile.location.push(one);
            }
            locations.insert(id, known);
        }
        for one in other.sample {
            let location_id = one.location_id.iter().filter_map(|id| locations.get(id).copied()).collect();
            let label = one.label.into_iter().map(|label| Label {
                key: text(label.key),
                str: text(label.str),
                num_unit: text(label.num_unit),
                ..label
            });
            let mut sample = Sample { location_id, label: label.collect(), value: Vec::new() };
            let new = self.profile.sample.len();
            let known = *self.samples.entry(sample.encode_to_vec()).or_insert(new);
            if known == new {
                sample.value = one.value;
                self.profile.sample.push(sample);
            } else {
                let sums = self.profile.sample[known].value.iter_mut();
                sums.zip(one.value).for_each(|(sum, value)| *sum = sum.saturating_add(value));
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use flamelake_api::google::v1::{Function, Line, Location};

    use super::*;

    /// Builds a profile with one single-frame stack per function. Each profile numbers its IDs and strings independently.
    fn profile(functions: &[(&str, i64)], duration_nanos: i64) -> Profile {
        let mut string_table = vec![String::new(), "cpu".to_owned()];
        string_table.extend(functions.iter().map(|(name, _)| (*name).to_owned()));
        let ids = 1..=functions.len() as u64;
        let line = |id| vec![Line { function_id: id, ..Line::default() }];
        Profile {
            string_table,
            sample_type: vec![ValueType { r#type: 1, unit: 0 }],
            function: ids.clone().map(|id| Function { id, name: id as i64 + 1, ..Function::default() }).collect(),
            location: ids.clone().map(|id| Location { id, line: line(id), ..Location::default() }).collect(),
            sample: ids
                .zip(functions)
                .map(|(id, (_, value))| Sample { location_id: vec![id], value: vec![*value], label: Vec::new() })
                .collect(),
            duration_nanos,
            ..Profile::default()
        }
    }

    #[test]
    fn equal_stacks_add_up() {
        let all = merge_profiles(vec![profile(&[("a", 1), ("b", 2)], 10), profile(&[("b", 4), ("c", 8)], 5)]);
        let name = |sample: &Sample| {
            let location = &all.location[sample.location_id[0] as usize - 1];
            let function = &all.function[location.line[0].function_id as usize - 1];
            all.string_table[function.name as usize].clone()
        };
        let found: Vec<(String, i64)> = all.sample.iter().map(|sample| (name(sample), sample.value[0])).collect();
        assert_eq!(found, [("a".to_owned(), 1), ("b".to_owned(), 6), ("c".to_owned(), 8)]);
        assert_eq!((all.duration_nanos, all.sample_type.len()), (15, 1));
        assert_eq!(
            merge_profiles(vec![profile(&[("a", 1)], 10)]),
            profile(&[("a", 1)], 10),
            "one profile stays what it is"
        );
        assert_eq!(merge_profiles(Vec::new()).string_table, [""]);
    }
}
