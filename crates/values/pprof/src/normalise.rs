//! Applies the rules of docs/compatibility/ingest.md#normalisation to a validated profile: which samples are kept, and which are merged.
//!
//! Equal samples are merged in order of first appearance, using a hash table with an equality check. Unused symbols are not removed here.
//! The module `split` drops them when it writes the result, so that no table is copied twice.
//!
//! A flawed sample is repaired rather than dropped, so that the total matches the file's. A negative value counts as 0, and a
//! [`StubLocation`] replaces missing parts of a stack.

use crate::id_map::{ABSENT, IdMap};
use crate::list_interner::ListInterner;
use crate::scan::{RawLocation, RawSample, ScannedProfile};

/// Placeholder locations that are not in the profile's table. Their indexes follow those of the real locations.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum StubLocation {
    /// The stack refers to a location that does not exist.
    Unknown,
    /// The sample has no stack.
    NoStack,
    /// Replaces the middle of a stack that is too deep.
    Truncated,
}

impl StubLocation {
    /// Number of variants.
    pub(crate) const COUNT: usize = 3;

    /// Returns the placeholder that the location index `at` denotes, or `None` if it denotes a real location. `locations` is the number of
    /// real locations in the profile.
    pub(crate) fn from_index(at: usize, locations: usize) -> Option<Self> {
        at.checked_sub(locations).map(|stub| [Self::Unknown, Self::NoStack, Self::Truncated][stub])
    }
}

/// The samples after normalisation. All arrays are reused between profiles.
#[derive(Clone, Debug, Default)]
pub(crate) struct NormalisedSamples {
    mapping_ids: IdMap,
    function_ids: IdMap,
    /// Index of each line's function, [`ABSENT`] for unknown ones.
    pub(crate) line_functions: Vec<u32>,
    /// The index of each location's mapping. Locations without a valid mapping refer to an empty placeholder mapping, whose index follows
    /// those of the real mappings.
    pub(crate) location_mappings: Vec<u32>,
    /// The range of each distinct stack in the profile's `stack_locations`. A stack is leaf first and may contain a [`StubLocation`].
    pub(crate) stack_ranges: Vec<(u32, u32)>,
    /// The (key, value) string indexes of all label sets, concatenated. The pairs of each set are sorted, and set 0 is the empty set.
    pub(crate) label_pairs: Vec<[u32; 2]>,
    pub(crate) label_set_ends: Vec<u32>,
    pub(crate) sample_stacks: Vec<u32>,
    pub(crate) sample_sets: Vec<u32>,
    pub(crate) sample_values: Vec<i64>,
    stacks: ListInterner,
    label_sets: ListInterner,
    samples: ListInterner,
    /// Scratch buffer for a sample's values, with negative ones replaced by 0.
    positive: Vec<i64>,
    /// Number of negative values that were replaced by 0.
    pub(crate) negatives: u64,
    /// Maximum number of locations in a stack. Deeper stacks lose their middle.
    depth_max: usize,
}

impl NormalisedSamples {
    /// Normalises a profile, replacing the previous result. Stacks deeper than `depth_max` lose their middle; 0 = no limit. Stacks that
    /// need a [`StubLocation`] are rewritten in the profile.
    pub(crate) fn run(&mut self, profile: &mut ScannedProfile, depth_max: usize) {
        self.clear();
        self.negatives = 0;
        self.depth_max = if depth_max == 0 { usize::MAX } else { depth_max };
        self.resolve(profile);
        insert_stubs(profile, self.depth_max);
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
            // OR all values together to make two checks in one pass: the result is negative if any
            // value is negative, and 0 if all values are 0.
            let bits = values.iter().fold(0, |bits, value| bits | value);
            if bits == 0 || values.len() != columns {
                continue;
            }
            if bits > 0 {
                self.sample(profile, sample, with_labels, values);
            } else {
                self.add_clamped_sample(profile, sample, with_labels, values);
            }
        }
    }

    #[inline(always)]
    fn sample(&mut self, profile: &ScannedProfile, sample: &RawSample, with_labels: bool, values: &[i64]) {
        let (stack, is_new) = self.stack(&profile.stack_locations, sample);
        if !with_labels {
            self.add(stack, stack, 0, is_new, values);
            return;
        }
        let set = self.label_set(profile, sample.labels());
        let new = self.sample_stacks.len() as u32;
        let stacks = &self.sample_stacks;
        let sets = &self.sample_sets;
        let is_same = |at: u32| stacks[at as usize] == stack && sets[at as usize] == set;
        let at = self.samples.intern(&[stack, set], new, is_same);
        self.add(at, stack, set, at == new, values);
    }

    /// Adds a sample with its negative values replaced by 0. The difference of two heap profiles is negative wherever more was freed than
    /// allocated, but the sample's other columns are still valid.
    #[cold]
    fn add_clamped_sample(&mut self, profile: &ScannedProfile, sample: &RawSample, with_labels: bool, values: &[i64]) {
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
        // Set 0 is always the empty set, for samples without labels.
        self.label_set_ends.push(0);
    }

    /// Resolves function and mapping ids to indexes.
    fn resolve(&mut self, profile: &ScannedProfile) {
        self.mapping_ids.build(profile.mappings.iter().map(|mapping| mapping.id));
        self.function_ids.build(profile.functions.iter().map(|function| function.id));
        let functions = &self.function_ids;
        self.line_functions.extend(profile.lines.iter().map(|line| functions.get(line.function_id)));
        let mappings = &self.mapping_ids;
        let none = profile.mappings.len() as u32;
        // A location with an unknown mapping id gets `none`, the index of an empty placeholder mapping. The lookup returns `u32::MAX` for
        // such an id, and `min` lowers that to `none`.
        let mapping_of = |location: &RawLocation| match location.mapping_id {
            0 => none,
            id => mappings.get(id).min(none),
        };
        self.location_mappings.extend(profile.locations.iter().map(mapping_of));
    }

    /// Interns a sample's stack. Returns its index and whether it is new.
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

    /// Interns a sample's string labels, in any order, and returns the index of the set. Numeric labels are dropped.
    fn label_set(&mut self, profile: &ScannedProfile, labels: std::ops::Range<usize>) -> u32 {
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
            // The set is already known, so remove the copy that was appended for the lookup.
            self.label_pairs.truncate(start);
        }
        at
    }

    /// If `is_new` is true, appends a sample with this stack and label set. Otherwise adds the values to the existing sample with the index
    /// `at`.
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

/// Inserts placeholder locations into stacks that are empty, refer to unknown locations, or are deeper than `depth_max`.
fn insert_stubs(profile: &mut ScannedProfile, depth_max: usize) {
    // Unlike `any`, `fold` has no early exit, so the compiler can vectorise it.
    let has_unknown = profile.stack_locations.iter().fold(false, |has, at| has | (*at == ABSENT));
    let stub = |stub: StubLocation| profile.locations.len() as u32 + stub as u32;
    let unknown = stub(StubLocation::Unknown);
    let no_stack = stub(StubLocation::NoStack);
    let truncated = stub(StubLocation::Truncated);
    let stacks = &mut profile.stack_locations;
    if has_unknown {
        for at in stacks.iter_mut().filter(|at| **at == ABSENT) {
            *at = unknown;
        }
    }
    for sample in &mut profile.samples {
        let stack = sample.locations();
        if !stack.is_empty() && stack.len() <= depth_max {
            continue;
        }
        // Append the repaired stack instead of editing it in place, so that the other samples' ranges stay valid.
        let start = stacks.len();
        if stack.is_empty() {
            stacks.push(no_stack);
        } else {
            // Keep both ends: the leaf shows where the cost arose, and the root shows which task
            // caused it. The middle is usually recursion.
            let leaf = (depth_max / 2).max(1);
            let root = depth_max.saturating_sub(leaf + 1);
            stacks.extend_from_within(stack.start..stack.start + leaf);
            stacks.push(truncated);
            stacks.extend_from_within(stack.end - root..stack.end);
        }
        let Ok(end) = u32::try_from(stacks.len()) else { return };
        sample.locations_start = start as u32;
        sample.locations_end = end;
    }
}

/// Adds column by column. Sums saturate, so a value never becomes negative.
pub(crate) fn add_values(sums: &mut [i64], values: &[i64]) {
    for (sum, value) in sums.iter_mut().zip(values) {
        *sum = sum.saturating_add(*value);
    }
}

/// Returns the list with index `at` from lists that are concatenated in `items` and end at the
/// offsets in `ends`.
#[inline(always)]
fn range<'a, T>(items: &'a [T], ends: &[u32], at: u32) -> &'a [T] {
    let at = at as usize;
    let start = if at == 0 { 0 } else { ends[at - 1] as usize };
    &items[start..ends[at] as usize]
}
