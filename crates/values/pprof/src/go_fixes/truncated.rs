//! Completes stacks that the Go runtime truncated at the root, using other stacks of the same profile. The rule is in
//! docs/compatibility/ingest.md#go-profiles.
//!
//! The 16 outermost locations of a truncated stack are searched for near the root of the other stacks. If another stack contains that
//! sequence, its locations between the sequence and its root are the missing callers. They are added to the truncated stack.

use std::ops::{Range, RangeInclusive};

use crate::id_map::ABSENT;
use crate::list_interner::ListInterner;
use crate::scan::{RawSample, ScannedProfile};
use crate::texts::StringBuffers;

/// The number of outermost locations by which stacks are grouped. Stacks that agree in these locations are completed in the same way.
const WINDOW: usize = 24;
/// Number of consecutive locations that two stacks must share to match.
const KEY: usize = 16;
/// Maximum number of missing callers that are copied from one other stack to complete a truncated stack. The search for matching locations
/// therefore skips at most this many locations at the root of the other stack.
const SHIFT_MAX: usize = WINDOW - KEY;
/// Maximum number of other stacks that are chained together to complete one stack.
const LINKS_MAX: usize = 56;

const HEAP_TYPES: [&[u8]; 4] = [b"alloc_objects", b"alloc_space", b"inuse_objects", b"inuse_space"];
const OTHER_DEEP_TYPES: [&[u8]; 4] = [b"contentions", b"delay", b"goroutine", b"goroutines"];
/// Since Go 1.23, all profiles but that of the CPU are truncated at 128 frames. The runtime then hides a few frames of its own.
const DEEP_CUT_FRAMES: RangeInclusive<usize> = 120..=130;
/// Inlined calls share a location, but hardly so many that a stack of [`DEEP_CUT_FRAMES`] has fewer locations than this.
const DEEP_CUT_LOCATIONS_MIN: usize = 40;

/// Completes the truncated stacks of a Go profile.
pub(crate) fn repair(profile: &mut ScannedProfile, texts: StringBuffers<'_>) {
    if let Some(frames_min) = find_frames_of_shortest_cut(profile, texts) {
        Windows::new(profile).into_missing().append_to(profile, frames_min);
    }
}

/// Returns how many frames a stack must have to count as truncated. Returns `None` if the deepest stack is not near a depth at which Go
/// truncates this kind of profile.
fn find_frames_of_shortest_cut(profile: &ScannedProfile, texts: StringBuffers<'_>) -> Option<usize> {
    let deepest = profile.samples.iter().map(|sample| sample.locations().len()).max()?;
    let has = |wanted: &[&[u8]]| {
        let kinds = profile.sample_types.iter().filter_map(|t| profile.strings.get(usize::try_from(t.kind).ok()?));
        kinds.map(|span| texts.get(*span)).any(|kind| wanted.contains(&kind))
    };
    // Go truncates stacks at depth 64 in CPU profiles, and before Go 1.23 at 32 in heap profiles. Accept slightly smaller depths too,
    // because frames may have been dropped after the truncation.
    let is_heap = has(&HEAP_TYPES);
    if (is_heap && (28..33).contains(&deepest)) || (!is_heap && has(&[b"cpu"]) && deepest >= 60) {
        return Some(0);
    }
    if !is_heap && !has(&OTHER_DEEP_TYPES) {
        return None;
    }
    let deep_samples = profile.samples.iter().filter(|sample| sample.locations().len() >= DEEP_CUT_LOCATIONS_MIN);
    let frames = deep_samples.map(|sample| count_frames(profile, sample)).max()?;
    DEEP_CUT_FRAMES.contains(&frames).then_some(*DEEP_CUT_FRAMES.start())
}

/// Counts the frames of a stack as Go does, including the inlined ones.
fn count_frames(profile: &ScannedProfile, sample: &RawSample) -> usize {
    let lines_of = |location: &u32| profile.locations.get(*location as usize).map_or(0, |own| own.lines().len());
    profile.stack_locations[sample.locations()].iter().map(|location| lines_of(location).max(1)).sum()
}

/// Where the missing callers of a truncated stack can be copied from. `group` is the index of a group of stacks that are identical near the
/// root. The `shift` outermost locations of those stacks are the missing callers.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
struct Owner {
    group: u32,
    shift: usize,
}

/// The outermost locations of a stack, with the root last.
type Window = [u32; WINDOW];
type Key = [u32; KEY];

/// The stacks of a profile, grouped by their outermost [`WINDOW`] locations.
struct Windows<'a> {
    /// For each group of stacks, the outermost locations that all its stacks share. Groups are in order of first appearance.
    windows: Vec<&'a Window>,
    /// For each sample, the index of the group of stacks with the same outermost locations. [`ABSENT`] if its stack is too short to be
    /// grouped.
    of_sample: Vec<u32>,
}

impl<'a> Windows<'a> {
    fn new(profile: &'a ScannedProfile) -> Self {
        let mut windows: Vec<&Window> = Vec::with_capacity(profile.samples.len());
        let mut known = ListInterner::new(profile.samples.len());
        let group_of = |sample: &RawSample| {
            let Some(window) = profile.stack_locations[sample.locations()].last_chunk::<WINDOW>() else {
                return ABSENT;
            };
            let new = windows.len() as u32;
            let group = known.intern(window, new, |group| windows[group as usize] == window);
            if group == new {
                windows.push(window);
            }
            group
        };
        let of_sample = profile.samples.iter().map(group_of).collect();
        Self { windows, of_sample }
    }

    /// Compares two groups of stacks that could both supply the missing callers of a truncated stack, and returns whether `a` is preferred.
    /// The group that supplies more callers is preferred. In a tie, the groups' locations are compared, starting at the root.
    fn is_before(&self, a: Owner, b: Owner) -> bool {
        let from_root = |owner: Owner| self.windows[owner.group as usize].iter().rev();
        a.shift > b.shift || (a.shift == b.shift && from_root(a).lt(from_root(b)))
    }

    /// For each group of stacks that are identical near the root, finds another group that supplies its missing callers. That other group
    /// must contain this group's outermost [`KEY`] locations, with further callers above them. The entry is `None` if no such group exists,
    /// and the stacks are then treated as complete.
    fn owners(&self) -> Vec<Option<Owner>> {
        // Build a hash table of the sequences to search for, which are the outermost `KEY` locations of each group of stacks. Groups with
        // the same sequence share one entry, which is identified by the first of those groups.
        let mut wanted = ListInterner::new(self.windows.len());
        let ends_in = |end| move |group: u32| key(self.windows[group as usize], 0) == end;
        let groups = || (0u32..).zip(&self.windows);
        let first_of: Vec<u32> =
            groups().map(|(group, window)| wanted.intern(key(window, 0), group, ends_in(key(window, 0)))).collect();
        let mut owners: Vec<Option<Owner>> = vec![None; self.windows.len()];
        // Few different locations are outermost in a stack. Ruling out the others by their lowest bits saves hashing most sequences.
        let mut may_be_outermost = [false; 1024];
        let slot = |key: &Key| key[KEY - 1] as usize % 1024;
        for window in &self.windows {
            may_be_outermost[slot(key(window, 0))] = true;
        }
        for shift in (1..=SHIFT_MAX).rev() {
            for (group, window) in groups().filter(|(_, window)| may_be_outermost[slot(key(window, shift))]) {
                let Some(first) = wanted.find(key(window, shift), ends_in(key(window, shift))) else { continue };
                let owner = &mut owners[first as usize];
                let claim = Owner { group, shift };
                if owner.is_none_or(|owner| self.is_before(claim, owner)) {
                    *owner = Some(claim);
                }
            }
        }
        (0..).zip(first_of).map(|(group, first)| owners[first as usize].filter(|owner| owner.group != group)).collect()
    }

    fn into_missing(self) -> MissingRoots {
        let owners = self.owners();
        let mut locations = Vec::new();
        // The missing callers of a group of stacks can come from a chain of other groups, and that chain can form a cycle. To detect
        // cycles, mark each visited group with the index of the group that is being completed. The marks then need no clearing between
        // chains.
        let mut visited_by = vec![usize::MAX; owners.len()];
        let follow = |group: usize| {
            let start = locations.len();
            let mut at = group;
            for _ in 0..LINKS_MAX {
                visited_by[at] = group;
                let Some(owner) = owners[at].filter(|owner| visited_by[owner.group as usize] != group) else { break };
                at = owner.group as usize;
                locations.extend_from_slice(&self.windows[at][WINDOW - owner.shift..]);
            }
            start..locations.len()
        };
        let of_group = (0..owners.len()).map(follow).collect();
        MissingRoots { locations, of_group, of_sample: self.of_sample }
    }
}

/// Returns `KEY` consecutive locations of a stack, after skipping its `shift` outermost locations.
fn key(window: &Window, shift: usize) -> &Key {
    window[..WINDOW - shift].last_chunk().expect("a shift leaves room for a key")
}

/// For each group of truncated stacks, the locations of its missing callers, ordered from the point of truncation towards the root.
struct MissingRoots {
    locations: Vec<u32>,
    of_group: Vec<Range<usize>>,
    /// For each sample, the index of the group of stacks with the same outermost locations. [`ABSENT`] if its stack is too short to be
    /// grouped.
    of_sample: Vec<u32>,
}

impl MissingRoots {
    /// Completes the stacks that have at least `frames_min` frames.
    fn append_to(&self, profile: &mut ScannedProfile, frames_min: usize) {
        for (at, group) in self.of_sample.iter().enumerate() {
            let Some(missing) = self.of_group.get(*group as usize).filter(|missing| !missing.is_empty()) else {
                continue;
            };
            if frames_min > 0 && count_frames(profile, &profile.samples[at]) < frames_min {
                continue;
            }
            let sample = &mut profile.samples[at];
            let start = profile.stack_locations.len();
            let Ok(end) = u32::try_from(start + sample.locations().len() + missing.len()) else { return };
            profile.stack_locations.extend_from_within(sample.locations());
            profile.stack_locations.extend_from_slice(&self.locations[missing.clone()]);
            sample.locations_start = start as u32;
            sample.locations_end = end;
        }
    }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeMap;

    use proptest::prelude::*;

    use super::*;

    fn profile_of(stacks: &[Vec<u32>]) -> ScannedProfile {
        let mut profile = ScannedProfile::default();
        for stack in stacks {
            let start = profile.stack_locations.len() as u32;
            profile.stack_locations.extend(stack);
            let end = profile.stack_locations.len() as u32;
            profile.samples.push(RawSample { locations_start: start, locations_end: end, ..RawSample::default() });
        }
        profile
    }

    fn stacks_of(profile: &ScannedProfile) -> Vec<Vec<u32>> {
        profile.samples.iter().map(|sample| profile.stack_locations[sample.locations()].to_vec()).collect()
    }

    /// A literal implementation of the numbered rules in docs/compatibility/ingest.md#go-profiles.
    fn by_the_rule(stacks: &[Vec<u32>]) -> Vec<Vec<u32>> {
        let window = |stack: &Vec<u32>| stack.len().checked_sub(WINDOW).map(|from| stack[from..].to_vec());
        // Rule 1: groups are ordered by their window, compared from the root.
        let mut groups: Vec<Vec<u32>> = stacks.iter().filter_map(window).collect();
        groups.sort_by(|a, b| a.iter().rev().cmp(b.iter().rev()));
        groups.dedup();
        // Rule 2: each key belongs to the first group that contains it at the largest shift.
        let mut owners: BTreeMap<&[u32], (usize, usize)> = BTreeMap::new();
        for shift in (1..=SHIFT_MAX).rev() {
            for (number, group) in groups.iter().enumerate() {
                owners.entry(&group[WINDOW - shift - KEY..WINDOW - shift]).or_insert((number, shift));
            }
        }
        // Rules 3 and 4: follow the owners of the keys to collect the missing locations.
        let missing = |mut at: usize| {
            let mut chain = vec![at];
            let mut missing = Vec::new();
            while let Some((owner, shift)) = owners.get(&groups[at][WINDOW - KEY..]) {
                if chain.contains(owner) || chain.len() > LINKS_MAX {
                    break;
                }
                missing.extend_from_slice(&groups[*owner][WINDOW - shift..]);
                chain.push(*owner);
                at = *owner;
            }
            missing
        };
        let repaired = |stack: &Vec<u32>| {
            let group = window(stack).and_then(|window| groups.iter().position(|group| *group == window));
            [stack.clone(), group.map(missing).unwrap_or_default()].concat()
        };
        stacks.iter().map(repaired).collect()
    }

    /// Generates overlapping slices of a few long, repetitive call paths, which resemble truncated and recursive stacks.
    fn stacks() -> impl Strategy<Value = Vec<Vec<u32>>> {
        let path = (1u32..4, 1u32..6)
            .prop_map(|(seed, period)| (0..60u32).map(|at| 1 + (at * seed) % (7 * period + 20)).collect::<Vec<u32>>());
        let part = (path, 0usize..20, 20usize..34)
            .prop_map(|(path, from, len)| path[from..(from + len).min(path.len())].to_vec());
        prop::collection::vec(part, 1..25)
    }

    proptest! {
        #[test]
        fn repairs_by_the_rule(stacks in stacks()) {
            let mut profile = profile_of(&stacks);
            Windows::new(&profile).into_missing().append_to(&mut profile, 0);
            prop_assert_eq!(stacks_of(&profile), by_the_rule(&stacks));
        }
    }
}
