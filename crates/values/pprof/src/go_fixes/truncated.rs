//! Completes stacks that the Go runtime truncated at the root, using other stacks of the same profile.
//!
//! This implements the rule in docs/compatibility/ingest.md#go-profiles. If the 16 outermost locations of a stack also occur in another
//! stack, a few positions before its root, then the locations from there to that root are the missing ones.

use std::ops::Range;

use crate::id_map::ABSENT;
use crate::list_interner::ListInterner;
use crate::scan::{RawProfile, RawSample};
use crate::texts::StringBuffers;

/// Stacks whose outermost `WINDOW` locations are equal form one group.
const WINDOW: usize = 24;
/// Number of consecutive locations that two stacks must share to match.
const KEY: usize = 16;
/// Maximum number of locations between a matching sequence (a key) and the root of its stack.
const SHIFT_MAX: usize = WINDOW - KEY;
/// Maximum number of other stacks that are chained together to complete one stack.
const LINKS_MAX: usize = 56;

const HEAP_TYPES: [&[u8]; 4] = [b"alloc_objects", b"alloc_space", b"inuse_objects", b"inuse_space"];

/// Completes the truncated stacks of a Go heap or CPU profile. Other profiles are left unchanged.
pub(crate) fn repair(profile: &mut RawProfile, texts: StringBuffers<'_>) {
    if is_candidate(profile, texts) {
        Windows::new(profile).into_missing().append_to(profile);
    }
}

fn is_candidate(profile: &RawProfile, texts: StringBuffers<'_>) -> bool {
    let deepest = profile.samples.iter().map(|sample| sample.locations().len()).max().unwrap_or(0);
    let has = |wanted: &[&[u8]]| {
        let kinds = profile.sample_types.iter().filter_map(|t| profile.strings.get(usize::try_from(t.kind).ok()?));
        kinds.map(|span| texts.get(*span)).any(|kind| wanted.contains(&kind))
    };
    // Go truncates stacks at depth 32 in heap profiles and 64 in CPU profiles. The lower bounds allow for frames that were dropped later.
    if has(&HEAP_TYPES) { (28..33).contains(&deepest) } else { has(&[b"cpu"]) && deepest >= 60 }
}

/// The source of the missing part of a truncated stack: the `shift` outermost locations of the
/// stacks in `group`.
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
    /// The window of each group, in order of first appearance.
    windows: Vec<&'a Window>,
    /// Group of each sample, or [`ABSENT`].
    of_sample: Vec<u32>,
}

impl<'a> Windows<'a> {
    fn new(profile: &'a RawProfile) -> Self {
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

    /// Whether `a` takes precedence over `b` as the owner of a key. The larger shift wins. Ties are broken by comparing the windows from
    /// the root.
    fn is_before(&self, a: Owner, b: Owner) -> bool {
        let from_root = |owner: Owner| self.windows[owner.group as usize].iter().rev();
        a.shift > b.shift || (a.shift == b.shift && from_root(a).lt(from_root(b)))
    }

    /// For each group, finds the group that continues its outermost [`KEY`] locations towards the
    /// root. `None` if the group is not truncated.
    fn owners(&self) -> Vec<Option<Owner>> {
        // Only keys at root ends are looked up. Each distinct key gets one entry, identified by the first group that ends in it.
        let mut wanted = ListInterner::new(self.windows.len());
        let ends_in = |end| move |group: u32| key(self.windows[group as usize], 0) == end;
        let groups = || (0u32..).zip(&self.windows);
        let first_of: Vec<u32> =
            groups().map(|(group, window)| wanted.intern(key(window, 0), group, ends_in(key(window, 0)))).collect();
        let mut owners: Vec<Option<Owner>> = vec![None; self.windows.len()];
        for shift in (1..=SHIFT_MAX).rev() {
            for (group, window) in groups() {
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
        // For each group, the last group whose chain visited it. This detects cycles without clearing the array between chains.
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

/// The key that ends `shift` locations before the root.
fn key(window: &Window, shift: usize) -> &Key {
    window[..WINDOW - shift].last_chunk().expect("a shift leaves room for a key")
}

/// The missing locations of each group, from the point of truncation towards the root.
struct MissingRoots {
    locations: Vec<u32>,
    of_group: Vec<Range<usize>>,
    /// Group of each sample, or [`ABSENT`].
    of_sample: Vec<u32>,
}

impl MissingRoots {
    fn append_to(&self, profile: &mut RawProfile) {
        for (sample, group) in profile.samples.iter_mut().zip(&self.of_sample) {
            let Some(missing) = self.of_group.get(*group as usize).filter(|missing| !missing.is_empty()) else {
                continue;
            };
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

    fn profile_of(stacks: &[Vec<u32>]) -> RawProfile {
        let mut profile = RawProfile::default();
        for stack in stacks {
            let start = profile.stack_locations.len() as u32;
            profile.stack_locations.extend(stack);
            let end = profile.stack_locations.len() as u32;
            profile.samples.push(RawSample { locations_start: start, locations_end: end, ..RawSample::default() });
        }
        profile
    }

    fn stacks_of(profile: &RawProfile) -> Vec<Vec<u32>> {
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
            Windows::new(&profile).into_missing().append_to(&mut profile);
            prop_assert_eq!(stacks_of(&profile), by_the_rule(&stacks));
        }
    }
}
