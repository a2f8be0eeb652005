//! Rebuilds one profile of a process from several series. The source server stores a process as one series per combination of sample
//! labels. Joining the series puts those labels back on the samples.

use std::collections::HashMap;

use flamelake_api::google::v1::{Function, Label, Line, Location, Mapping, Profile, Sample, ValueType};
use flamelake_model::ProfileType;
use prost::Message;

/// A profile with one sample type, built by adding other profiles to it. Each string, mapping, function and location is
/// stored once.
#[derive(Debug, Default)]
pub(super) struct MergedProfile {
    profile: Profile,
    strings: HashMap<String, i64>,
    mappings: Ids,
    functions: Ids,
    locations: Ids,
}

/// Deduplicates the entries of one pprof table. Maps the encoded entry, without its ID, to the assigned ID.
#[derive(Debug, Default)]
struct Ids(HashMap<Vec<u8>, u64>);

impl Ids {
    /// Returns the id of an entry. A new entry is appended to `table`, and its id is its position, counted from 1.
    fn intern<T: Message>(&mut self, table: &mut Vec<T>, entry: T) -> u64 {
        *self.0.entry(entry.encode_to_vec()).or_insert_with(|| {
            table.push(entry);
            table.len() as u64
        })
    }
}

impl MergedProfile {
    /// Creates an empty profile of type `kind`. The types of the profiles that are added later are ignored.
    pub(super) fn new(kind: &ProfileType) -> Self {
        let mut joint = Self::default();
        joint.intern("");
        let sample = ValueType { r#type: joint.intern(&kind.sample_type), unit: joint.intern(&kind.sample_unit) };
        let period = ValueType { r#type: joint.intern(&kind.period_type), unit: joint.intern(&kind.period_unit) };
        joint.profile.sample_type = vec![sample];
        joint.profile.period_type = (period != ValueType::default()).then_some(period);
        joint
    }

    /// Adds the samples of `merged`, a profile from the source server, and puts `labels` on each of them.
    pub(super) fn add<'a>(
        &mut self,
        merged: &Profile,
        labels: impl Iterator<Item = (&'a str, &'a str)>,
    ) -> anyhow::Result<()> {
        let types = merged.sample_type.len();
        anyhow::ensure!(
            types <= 1,
            "the source server returned a merged profile with {types} sample types instead of one"
        );
        let label: Vec<Label> = labels
            .map(|(name, value)| Label { key: self.intern(name), str: self.intern(value), ..Label::default() })
            .collect();
        let locations = self.add_locations(merged);
        for sample in &merged.sample {
            let location_id = sample.location_id.iter().map(|id| translate(&locations, *id)).collect();
            self.profile.sample.push(Sample { location_id, value: sample.value.clone(), label: label.clone() });
        }
        self.profile.period = self.profile.period.max(merged.period);
        Ok(())
    }

    /// Finishes the profile, with its values divided by `divisor`. Each rounding error is carried over to the next sample, so that the
    /// total stays right.
    pub(super) fn finish(self, time_nanos: i64, duration_nanos: i64, divisor: u64) -> Profile {
        let mut profile = Profile { time_nanos, duration_nanos, ..self.profile };
        for (id, mapping) in (1..).zip(&mut profile.mapping) {
            mapping.id = id;
        }
        for (id, function) in (1..).zip(&mut profile.function) {
            function.id = id;
        }
        for (id, location) in (1..).zip(&mut profile.location) {
            location.id = id;
        }
        let divisor = i128::from(divisor.max(1));
        let mut rest = divisor / 2;
        for value in profile.sample.iter_mut().flat_map(|sample| &mut sample.value) {
            let exact = i128::from(*value) + rest;
            (*value, rest) = (exact.div_euclid(divisor) as i64, exact.rem_euclid(divisor));
        }
        profile
    }

    /// Adds the symbols of a profile, and returns the new id of each of its locations.
    fn add_locations(&mut self, merged: &Profile) -> HashMap<u64, u64> {
        let strings: Vec<i64> = merged.string_table.iter().map(|text| self.intern(text)).collect();
        let text = |at: i64| usize::try_from(at).ok().and_then(|at| strings.get(at)).copied().unwrap_or_default();
        let mut mappings = HashMap::new();
        let mut functions = HashMap::new();
        let mut locations = HashMap::new();
        for old in &merged.mapping {
            let new = Mapping { id: 0, filename: text(old.filename), build_id: text(old.build_id), ..*old };
            mappings.insert(old.id, self.mappings.intern(&mut self.profile.mapping, new));
        }
        for old in &merged.function {
            let [name, system_name, filename] = [old.name, old.system_name, old.filename].map(text);
            let new = Function { id: 0, name, system_name, filename, ..*old };
            functions.insert(old.id, self.functions.intern(&mut self.profile.function, new));
        }
        for old in &merged.location {
            let line = |line: &Line| Line { function_id: translate(&functions, line.function_id), ..*line };
            let mapping_id = translate(&mappings, old.mapping_id);
            let line = old.line.iter().map(line).collect();
            let new = Location { id: 0, mapping_id, line, ..*old };
            locations.insert(old.id, self.locations.intern(&mut self.profile.location, new));
        }
        locations
    }

    fn intern(&mut self, text: &str) -> i64 {
        *self.strings.entry(text.to_owned()).or_insert_with(|| {
            self.profile.string_table.push(text.to_owned());
            self.profile.string_table.len() as i64 - 1
        })
    }
}

/// Maps an ID of a source profile to its new ID. An unknown ID becomes 0, which means "none" in pprof.
fn translate(ids: &HashMap<u64, u64>, id: u64) -> u64 {
    ids.get(&id).copied().unwrap_or_default()
}

#[cfg(test)]
mod tests {
    use flamelake_testkit::ProfileBuilder;

    use super::*;

    fn cpu() -> MergedProfile {
        MergedProfile::new(&ProfileType::parse("process_cpu:cpu:nanoseconds:cpu:nanoseconds").unwrap())
    }

    fn merged(folded: &str) -> Profile {
        Profile::decode(&ProfileBuilder::new(&[("other", "count")]).folded_stacks(folded).encode_uncompressed()[..])
            .unwrap()
    }

    #[test]
    fn a_merged_profile_gets_back_its_type_and_a_time() {
        let mut joint = cpu();
        joint
            .add(
                &Profile { string_table: vec![String::new(), "main".to_owned()], ..Profile::default() },
                [].into_iter(),
            )
            .unwrap();
        let two = Profile { sample_type: vec![ValueType::default(); 2], ..Profile::default() };
        assert!(joint.add(&two, [].into_iter()).is_err());
        let profile = joint.finish(7, 9, 1);
        assert_eq!(profile.string_table, ["", "cpu", "nanoseconds", "main"]);
        let cpu = ValueType { r#type: 1, unit: 2 };
        assert_eq!((profile.sample_type, profile.period_type), (vec![cpu], Some(cpu)));
        assert_eq!((profile.time_nanos, profile.duration_nanos), (7, 9));
    }

    #[test]
    fn series_share_their_symbols_and_an_average_keeps_its_total() {
        let mut joint = cpu();
        joint.add(&merged("main;a 1\nmain;b 1"), [("handler", "x")].into_iter()).unwrap();
        joint.add(&merged("main;b 1\nmain;c 41"), [("handler", "y")].into_iter()).unwrap();
        let profile = joint.finish(0, 0, 4);
        let show = |sample: &Sample| {
            let leaf = &profile.location[sample.location_id[0] as usize - 1];
            let name = profile.function[leaf.line[0].function_id as usize - 1].name;
            let [name, handler] = [name, sample.label[0].str].map(|at| &profile.string_table[at as usize]);
            format!("{handler} {name} {}", sample.value[0])
        };
        assert_eq!(profile.sample.iter().map(show).collect::<Vec<_>>(), ["x a 0", "x b 1", "y b 0", "y c 10"]);
        assert_eq!((profile.function.len(), profile.location.len()), (4, 4));
    }
}
