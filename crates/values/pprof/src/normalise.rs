//! The rules of docs/compatibility/ingest.md#normalisation over a validated profile: which samples stay, and which are one.
//!
//! Rules 2 and 3 decide per sample; rule 4 merges by hash table with an equality check, in order of first appearance. Rules 5
//! to 7 and 10 (drop what nothing uses, renumber, clear) happen when `split` writes a frame, so that no table is copied twice.
//!
//! Where rules 3, 8 and 9 drop whole samples, we do not: a negative value counts as 0, and what a stack lacks is a [`Stub`], so that the
//! total is that of the file.

use crate::firsts::Firsts;
use crate::id_map::{ABSENT, IdMap};
use crate::scan::{RawLocation, RawProfile, RawSample};

/// Locations that no table has. Their indexes follow those of the profile's own.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Stub {
    /// A stack names a location that is not there.
    Unknown,
    /// The sample has no stack.
    NoStack,
    /// Stands for the middle of a stack that is too deep.
    Truncated,
}

impl Stub {
    /// How many there are.
    pub(crate) const COUNT: usize = 3;

    /// The stub that an index behind the profile's locations means.
    pub(crate) fn of(at: usize, locations: usize) -> Option<Self> {
        at.checked_sub(locations).map(|stub| [Self::Unknown, Self::NoStack, Self::Truncated][stub])
    }
}

/// What remains of the samples. All arrays are reused.
#[derive(Clone, Debug, Default)]
pub(crate) struct Normalised {
    mapping_ids: IdMap,
    function_ids: IdMap,
    /// Index of each line's function, [`ABSENT`] for unknown ones.
    pub(crate) line_functions: Vec<u32>,
    /// Index of each location's mapping, the number of mappings for the shared empty one.
    pub(crate) location_mappings: Vec<u32>,
    /// Where each distinct stack lies in the profile's `stack_locations`: indexes, leaf first; see [`Stub`].
    pub(crate) stack_ranges: Vec<(u32, u32)>,
    /// String indexes (key, value) of all label sets, sorted; set 0 is empty.
    pub(crate) label_pairs: Vec<[u32; 2]>,
    pub(crate) label_set_ends: Vec<u32>,
    pub(crate) sample_stacks: Vec<u32>,
    pub(crate) sample_sets: Vec<u32>,
    pub(crate) sample_values: Vec<i64>,
    stacks: Firsts,
    label_sets: Firsts,
    samples: Firsts,
    /// The values at hand where some are negative.
    positive: Vec<i64>,
    /// Values that counted as 0.
    pub(crate) negatives: u64,
    /// Locations of a stack.
    depth_max: usize,
}

impl Normalised {
    /// Replaces the content by what remains of a profile. Of stacks deeper than `depth_max` both ends stay; 0 = all stay. Stacks that need
    /// a [`Stub`] are added to the profile.
    pub(crate) fn run(&mut self, profile: &mut RawProfile, depth_max: usize) {
        self.clear();
        self.negatives = 0;
        self.depth_max = if depth_max == 0 { usize::MAX } else { depth_max };
        self.resolve(profile);
        mend_stacks(profile, self.depth_max);
        let profile = &*profile;
        let with_labels = profile.labels.iter().any(|label| label.str > 0);
        self.stacks.reset(profile.samples.len());
        if with_labels {
            self.label_sets.reset(profile.samples.len());
            self.samples.reset(profile.samples.len());
        }
        let columns = profile.sample_types.len();
        for sample in &profile.samples {
            let values = &profile.values[sample.values()];
            // One pass: negative if any sign bit is set, nothing if no bit is.
            let bits = values.iter().fold(0, |bits, value| bits | value);
            if bits == 0 || values.len() != columns {
                continue;
            }
            if bits > 0 {
                self.sample(profile, sample, with_labels, values);
            } else {
                self.with_negatives(profile, sample, with_labels, values);
            }
        }
    }

    #[inline(always)]
    fn sample(&mut self, profile: &RawProfile, sample: &RawSample, with_labels: bool, values: &[i64]) {
        let (stack, is_new) = self.stack(&profile.stack_locations, sample);
        if !with_labels {
            self.add(stack, stack, 0, is_new, values);
            return;
        }
        let set = self.label_set(profile, sample.labels());
        let new = self.sample_stacks.len() as u32;
        let (stacks, sets) = (&self.sample_stacks, &self.sample_sets);
        let is_same = |at: u32| stacks[at as usize] == stack && sets[at as usize] == set;
        let at = self.samples.intern(&[stack, set], new, is_same);
        self.add(at, stack, set, at == new, values);
    }

    /// The difference of two heap profiles has them wherever more was freed than allocated; its other columns are good.
    #[cold]
    fn with_negatives(&mut self, profile: &RawProfile, sample: &RawSample, with_labels: bool, values: &[i64]) {
        let mut positive = std::mem::take(&mut self.positive);
        positive.clear();
        positive.extend(values.iter().map(|value| (*value).max(0)));
        self.negatives += values.iter().filter(|value| **value < 0).count() as u64;
        if positive.iter().any(|value| *value > 0) {
            self.sample(profile, sample, with_labels, &positive);
        }
        self.positive = positive;
    }

    /// Number of samples that remain.
    pub(crate) fn sample_count(&self) -> usize {
        self.sample_stacks.len()
    }

    pub(crate) fn label_set_at(&self, set: u32) -> &[[u32; 2]] {
        range(&self.label_pairs, &self.label_set_ends, set)
    }

    fn clear(&mut self) {
        self.line_functions.clear();
        self.location_mappings.clear();
        self.stack_ranges.clear();
        self.label_pairs.clear();
        self.label_set_ends.clear();
        self.sample_stacks.clear();
        self.sample_sets.clear();
        self.sample_values.clear();
        self.label_set_ends.push(0);
    }

    /// Ids to indexes.
    fn resolve(&mut self, profile: &RawProfile) {
        self.mapping_ids.build(profile.mappings.iter().map(|mapping| mapping.id));
        self.function_ids.build(profile.functions.iter().map(|function| function.id));
        let functions = &self.function_ids;
        self.line_functions.extend(profile.lines.iter().map(|line| functions.get(line.function_id)));
        let (mappings, none) = (&self.mapping_ids, profile.mappings.len() as u32);
        // An unknown mapping (also [`ABSENT`]) is none.
        let mapping_of = |location: &RawLocation| match location.mapping_id {
            0 => none,
            id => mappings.get(id).min(none),
        };
        self.location_mappings.extend(profile.locations.iter().map(mapping_of));
    }

    /// The stack's index and whether it is new.
    #[inline(always)]
    fn stack(&mut self, locations: &[u32], sample: &RawSample) -> (u32, bool) {
        let stack = &locations[sample.locations()];
        let new = self.stack_ranges.len() as u32;
        let ranges = &self.stack_ranges;
        let is_same = |at: u32| {
            let (start, end) = ranges[at as usize];
            locations[start as usize..end as usize] == *stack
        };
        let at = self.stacks.intern(stack, new, is_same);
        if at == new {
            self.stack_ranges.push((sample.locations_start, sample.locations_end));
        }
        (at, at == new)
    }

    /// The index of a sample's text labels (rule 2 drops the others); the order of labels does not matter.
    fn label_set(&mut self, profile: &RawProfile, labels: std::ops::Range<usize>) -> u32 {
        let start = self.label_pairs.len();
        let texts = profile.labels[labels].iter().filter(|label| label.str > 0);
        self.label_pairs.extend(texts.map(|label| [label.key, label.str]));
        if self.label_pairs.len() == start {
            return 0;
        }
        self.label_pairs[start..].sort_unstable();
        let (known, pairs) = self.label_pairs.split_at(start);
        let new = self.label_set_ends.len() as u32;
        let ends = &self.label_set_ends;
        let at = self.label_sets.intern(pairs.as_flattened(), new, |at| range(known, ends, at) == pairs);
        if at == new {
            self.label_set_ends.push(self.label_pairs.len() as u32);
        } else {
            self.label_pairs.truncate(start);
        }
        at
    }

    /// A new sample, or more of sample `at`.
    #[inline(always)]
    fn add(&mut self, at: u32, stack: u32, set: u32, is_new: bool, values: &[i64]) {
        if is_new {
            self.sample_stacks.push(stack);
            self.sample_sets.push(set);
            self.sample_values.extend_from_slice(values);
            return;
        }
        let start = at as usize * values.len();
        add_values(&mut self.sample_values[start..start + values.len()], values);
    }
}

/// Puts stubs into stacks without locations, with unknown ones, and with more than `depth_max`.
fn mend_stacks(profile: &mut RawProfile, depth_max: usize) {
    // Without a way out of the loop several are compared at a time.
    let has_unknown = profile.stack_locations.iter().fold(false, |has, at| has | (*at == ABSENT));
    let stub = |stub: Stub| profile.locations.len() as u32 + stub as u32;
    let (unknown, no_stack, truncated) = (stub(Stub::Unknown), stub(Stub::NoStack), stub(Stub::Truncated));
    let stacks = &mut profile.stack_locations;
    if has_unknown {
        stacks.iter_mut().filter(|at| **at == ABSENT).for_each(|at| *at = unknown);
    }
    for sample in &mut profile.samples {
        let stack = sample.locations();
        if !stack.is_empty() && stack.len() <= depth_max {
            continue;
        }
        let start = stacks.len();
        if stack.is_empty() {
            stacks.push(no_stack);
        } else {
            // The leaf says what the value is for, the root what it belongs to: recursion lies between.
            let leaf = (depth_max / 2).max(1);
            let root = depth_max.saturating_sub(leaf + 1);
            stacks.extend_from_within(stack.start..stack.start + leaf);
            stacks.push(truncated);
            stacks.extend_from_within(stack.end - root..stack.end);
        }
        let Ok(end) = u32::try_from(stacks.len()) else { return };
        (sample.locations_start, sample.locations_end) = (start as u32, end);
    }
}

/// Adds column by column. Sums stop at the largest number: a value never turns negative.
pub(crate) fn add_values(sums: &mut [i64], values: &[i64]) {
    sums.iter_mut().zip(values).for_each(|(sum, value)| *sum = sum.saturating_add(*value));
}

/// Item `at` of lists that lie back to back.
#[inline(always)]
fn range<'a, T>(items: &'a [T], ends: &[u32], at: u32) -> &'a [T] {
    let at = at as usize;
    let start = if at == 0 { 0 } else { ends[at - 1] as usize };
    &items[start..ends[at] as usize]
}
