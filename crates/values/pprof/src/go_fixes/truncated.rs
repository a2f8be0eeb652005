//! Stacks that the Go runtime cut off at the root side, completed from other stacks of the same profile.
//!
//! The rule of docs/compatibility/ingest.md#go-profiles. A stack that was cut shows 16 consecutive locations at its root end which
//! another stack has a few places before its own root; what stands behind them there is what is missing here.

use std::ops::Range;

use crate::firsts::Firsts;
use crate::id_map::ABSENT;
use crate::scan::{RawProfile, RawSample};
use crate::texts::Texts;

/// Root-side locations that put stacks into one group.
const WINDOW: usize = 24;
/// Locations that recognise a place.
const KEY: usize = 16;
/// How far before the root a key may end.
const SHIFT_MAX: usize = WINDOW - KEY;
const LINKS_MAX: usize = 56;

const HEAP_TYPES: [&[u8]; 4] = [b"alloc_objects", b"alloc_space", b"inuse_objects", b"inuse_space"];

pub(crate) fn repair(profile: &mut RawProfile, texts: Texts<'_>) {
    if is_candidate(profile, texts) {
        Windows::new(profile).into_missing().append_to(profile);
    }
}

fn is_candidate(profile: &RawProfile, texts: Texts<'_>) -> bool {
    let deepest = profile.samples.iter().map(|sample| sample.locations().len()).max().unwrap_or(0);
    let has = |wanted: &[&[u8]]| {
        let kinds = profile.sample_types.iter().filter_map(|t| profile.strings.get(usize::try_from(t.kind).ok()?));
        kinds.map(|span| texts.get(*span)).any(|kind| wanted.contains(&kind))
    };
    // The depths at which runtimes cut: 32 in heap profiles, 64 in CPU profiles; some frames may have been dropped since.
    if has(&HEAP_TYPES) { (28..33).contains(&deepest) } else { has(&[b"cpu"]) && deepest >= 60 }
}

/// Where a truncated group's missing part starts: `shift` root-most locations of `group`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
struct Owner {
    group: u32,
    shift: usize,
}

/// Leaf side first.
type Window = [u32; WINDOW];
type Key = [u32; KEY];

/// Groups of stacks by window.
struct Windows<'a> {
    /// Of each group, in order of first appearance.
    windows: Vec<&'a Window>,
    /// Group of each sample, or [`ABSENT`].
    of_sample: Vec<u32>,
}

impl<'a> Windows<'a> {
    fn new(profile: &'a RawProfile) -> Self {
        let mut windows: Vec<&Window> = Vec::with_capacity(profile.samples.len());
        let mut known = Firsts::new(profile.samples.len());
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

    /// Has `a` the better claim to a key? The largest shift comes first, then group order: by location from the root towards the leaf.
    fn is_before(&self, a: Owner, b: Owner) -> bool {
        let from_root = |owner: Owner| self.windows[owner.group as usize].iter().rev();
        a.shift > b.shift || (a.shift == b.shift && from_root(a).lt(from_root(b)))
    }

    /// The owner of the key that each group's root end is; `None` for whole groups.
    fn owners(&self) -> Vec<Option<Owner>> {
        // Only root ends are ever looked for: one entry for each distinct one, named by the first group that has it.
        let mut wanted = Firsts::new(self.windows.len());
        let ends_in = |end| move |group: u32| key(self.windows[group as usize], 0) == end;
        let groups = || (0u32..).zip(&self.windows);
        let first_of: Vec<u32> =
            groups().map(|(group, window)| wanted.intern(key(window, 0), group, ends_in(key(window, 0)))).collect();
        let mut owners: Vec<Option<Owner>> = vec![None; self.windows.len()];
        for shift in (1..=SHIFT_MAX).rev() {
            for (group, window) in groups() {
                let Some(first) = wanted.find(key(window, shift), ends_in(key(window, shift))) else { continue };
                let (owner, claim) = (&mut owners[first as usize], Owner { group, shift });
                if owner.is_none_or(|owner| self.is_before(claim, owner)) {
                    *owner = Some(claim);
                }
            }
        }
        (0..).zip(first_of).map(|(group, first)| owners[first as usize].filter(|owner| owner.group != group)).collect()
    }

    fn into_missing(self) -> Missing {
        let owners = self.owners();
        let mut locations = Vec::new();
        // The last group whose chain has passed each group.
        let mut passed_by = vec![usize::MAX; owners.len()];
        let follow = |group: usize| {
            let (start, mut at) = (locations.len(), group);
            for _ in 0..LINKS_MAX {
                passed_by[at] = group;
                let Some(owner) = owners[at].filter(|owner| passed_by[owner.group as usize] != group) else { break };
                at = owner.group as usize;
                locations.extend_from_slice(&self.windows[at][WINDOW - owner.shift..]);
            }
            start..locations.len()
        };
        let of_group = (0..owners.len()).map(follow).collect();
        Missing { locations, of_group, of_sample: self.of_sample }
    }
}

/// The key that ends `shift` locations before the root.
fn key(window: &Window, shift: usize) -> &Key {
    window[..WINDOW - shift].last_chunk().expect("a shift leaves room for a key")
}

/// What each group misses, from where it was cut towards the root.
struct Missing {
    locations: Vec<u32>,
    of_group: Vec<Range<usize>>,
    /// Group of each sample, or [`ABSENT`].
    of_sample: Vec<u32>,
}

impl Missing {
    fn append_to(&self, profile: &mut RawProfile) {
        for (sample, group) in profile.samples.iter_mut().zip(&self.of_sample) {
            let Some(missing) = self.of_group.get(*group as usize).filter(|missing| !missing.is_empty()) else {
                continue;
            };
            let start = profile.stack_locations.len();
            let Ok(end) = u32::try_from(start + sample.locations().len() + missing.len()) else { return };
            profile.stack_locations.extend_from_within(sample.locations());
            profile.stack_locations.extend_from_slice(&self.locations[missing.clone()]);
            (sample.locations_start, sample.locations_end) = (start as u32, end);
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

    /// The numbered rule of docs/compatibility/ingest.md#go-profiles, word by word.
    fn by_the_rule(stacks: &[Vec<u32>]) -> Vec<Vec<u32>> {
        let window = |stack: &Vec<u32>| stack.len().checked_sub(WINDOW).map(|from| stack[from..].to_vec());
        // Rule 1, by window from the root.
        let mut groups: Vec<Vec<u32>> = stacks.iter().filter_map(window).collect();
        groups.sort_by(|a, b| a.iter().rev().cmp(b.iter().rev()));
        groups.dedup();
        // Rule 2.
        let mut owners: BTreeMap<&[u32], (usize, usize)> = BTreeMap::new();
        for shift in (1..=SHIFT_MAX).rev() {
            for (number, group) in groups.iter().enumerate() {
                owners.entry(&group[WINDOW - shift - KEY..WINDOW - shift]).or_insert((number, shift));
            }
        }
        // Rules 3 and 4.
        let missing = |mut at: usize| {
            let (mut chain, mut missing) = (vec![at], Vec::new());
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

    /// Parts of a few long call paths, with repeats: what truncation makes, and recursion.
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
