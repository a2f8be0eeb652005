//! Replaces the cumulative values of a profile frame by their increase since an earlier profile.

use std::hash::{BuildHasher as _, Hash as _, Hasher as _};

use flamelake_model::{is_gauge_profile_type, label_name};
use foldhash::quality::FixedState;

use super::{Location, ProfileFrame};
use crate::{Counters, sanitise_profile_type_part};

impl ProfileFrame {
    /// Lists the indexes of the sample types that add up over time. The others are snapshots, such as memory in use.
    pub fn list_amount_columns(&self) -> Vec<usize> {
        let labels = self.groups.first().map_or(&[][..], |group| &group.labels);
        let declared = labels.iter().find(|(name, _)| self.strings.get(*name) == label_name::GAUGE_SAMPLE_TYPES_LABEL);
        let declared = declared.map_or("", |(_, kinds)| self.strings.get(*kinds));
        let is_amount = |column: &usize| {
            let kind = sanitise_profile_type_part(self.strings.get(self.sample_types[*column].kind));
            !is_gauge_profile_type(&format!("{}:{kind}", self.strings.get(self.name)))
                && !declared.split(':').any(|state| state == kind)
        };
        (0..self.sample_types.len()).filter(is_amount).collect()
    }

    /// Reads the amounts as cumulative values.
    pub fn to_counters(&self) -> Counters {
        let columns = self.list_amount_columns();
        let mut counters = Counters::default();
        for (key, values) in self.list_sample_keys().into_iter().zip(self.sample_values.chunks(self.count_columns())) {
            counters.add(key, &columns.iter().map(|column| values[*column]).collect::<Vec<_>>());
        }
        counters
    }

    /// Subtracts `earlier` from the amounts, and removes the samples of which nothing is left.
    pub fn subtract(&mut self, mut earlier: Counters) {
        let columns = self.list_amount_columns();
        let width = self.count_columns();
        for (key, values) in self.list_sample_keys().into_iter().zip(self.sample_values.chunks_mut(width)) {
            let mut amounts: Vec<_> = columns.iter().map(|column| values[*column]).collect();
            earlier.subtract_from(key, &mut amounts);
            for (column, increase) in columns.iter().zip(amounts) {
                values[*column] = increase;
            }
        }
        self.remove_samples_without_values();
    }

    fn count_columns(&self) -> usize {
        self.sample_types.len().max(1)
    }

    fn remove_samples_without_values(&mut self) {
        let width = self.count_columns();
        let has_value: Vec<_> =
            self.sample_values.chunks(width).map(|values| values.iter().any(|value| *value != 0)).collect();
        let mut end = 0;
        for group in &mut self.groups {
            let own = has_value.get(group.samples_start as usize..group.samples_end as usize).unwrap_or_default();
            group.samples_start = end;
            end += own.iter().filter(|has_value| **has_value).count() as u32;
            group.samples_end = end;
        }
        retain_rows(&mut self.sample_values, width, &has_value);
        retain_rows(&mut self.sample_stacks, 1, &has_value);
        retain_rows(&mut self.sample_spans, 1, &has_value);
        retain_rows(&mut self.sample_traces, 1, &has_value);
    }

    /// Identifies each sample by its stack and labels, because indexes differ from profile to profile.
    fn list_sample_keys(&self) -> Vec<u64> {
        let hash_location = |location: &Location| {
            let mut hasher = FixedState::default().build_hasher();
            let lines = self.location_lines(location);
            lines.is_empty().then_some(location.address).hash(&mut hasher);
            for line in lines {
                (self.strings.get(self.functions[line.function as usize].name), line.line).hash(&mut hasher);
            }
            hasher.finish()
        };
        let locations: Vec<_> = self.locations.iter().map(hash_location).collect();
        let mut keys = Vec::with_capacity(self.sample_stacks.len());
        for group in &self.groups {
            let labels = group.labels.iter().map(|(name, value)| (self.strings.get(*name), self.strings.get(*value)));
            let of_labels = FixedState::default().hash_one(labels.collect::<Vec<_>>());
            for stack in &self.sample_stacks[group.samples_start as usize..group.samples_end as usize] {
                let mut hasher = FixedState::with_seed(of_labels).build_hasher();
                for location in self.locations_of_stack(*stack) {
                    hasher.write_u64(locations[*location as usize]);
                }
                keys.push(hasher.finish());
            }
        }
        keys
    }
}

fn retain_rows<T>(cells: &mut Vec<T>, width: usize, is_kept: &[bool]) {
    let mut flags = is_kept.iter().flat_map(|is_kept| std::iter::repeat_n(*is_kept, width));
    cells.retain(|_| flags.next().unwrap_or_default());
}
