//! Finds known locations and stacks by a hash of their content.
//!
//! A service sends the same code again and again. With a fingerprint, a known location costs one lookup instead of one per string and
//! function, and no row of the table is read. With 128 bits, collisions are rare enough to skip the equality check; 64 bits would not be
//! enough.

use flamelake_pprof::frame::{Line, Location, Mapping, ProfileFrame};
use xxhash_rust::xxh3::xxh3_128;

use super::UNKNOWN;

/// A 128-bit hash. It is stored as bytes, because the alignment of a `u128` would make an entry of [`FingerprintIndex`] 60 % larger.
pub(super) type Fingerprint = [u8; 16];

/// Odd numbers, so that multiplying a hash by one of them loses no bit.
const ODD_FACTORS: [u128; 3] = [1, 0x9e37_79b9_7f4a_7c13, 0xc2b2_ae3d_27d4_eb4f];

/// The fingerprints of the locations and stacks of one profile. They depend on no symbol table, so they can be computed while the profile
/// is still in the CPU's cache, and without the table's lock.
#[derive(Debug)]
pub struct ProfileFingerprints {
    pub(super) locations: Vec<Fingerprint>,
    pub(super) stacks: Vec<Fingerprint>,
}

impl ProfileFingerprints {
    /// Computes the fingerprints of a profile.
    pub fn of(frame: &ProfileFrame) -> Self {
        let locations = of_locations(frame);
        let stacks = of_stacks(frame, &locations);
        Self { locations, stacks }
    }
}

/// Computes the fingerprint of some bytes.
#[inline(always)]
fn of(bytes: &[u8]) -> Fingerprint {
    xxh3_128(bytes).to_le_bytes()
}

#[inline(always)]
fn pair(low: u64, high: u64) -> [u8; 16] {
    (u128::from(low) | u128::from(high) << 64).to_le_bytes()
}

/// Hashes the content of a mapping. `strings` has the hashes of the profile's strings.
fn of_mapping(mapping: &Mapping, strings: &[u128]) -> u128 {
    let Mapping {
        memory_start,
        memory_limit,
        file_offset,
        filename,
        build_id,
        has_functions,
        has_filenames,
        has_line_numbers,
        has_inline_frames,
    } = *mapping;
    let flags = u32::from_le_bytes([has_functions, has_filenames, has_line_numbers, has_inline_frames].map(u8::from));
    let [filename, build_id] = [filename, build_id].map(|at| strings[at as usize].to_le_bytes());
    xxh3_128([pair(memory_start, memory_limit), pair(file_offset, flags.into()), filename, build_id].as_flattened())
}

/// Computes the fingerprint of each location of a profile.
fn of_locations(frame: &ProfileFrame) -> Vec<Fingerprint> {
    let strings: Vec<u128> = frame.strings.iter_bytes().map(xxh3_128).collect();
    let mappings: Vec<_> = frame.mappings.iter().map(|mapping| of_mapping(mapping, &strings)).collect();
    // The hashes of strings are random already, so a sum with a different factor for each is as good as hashing them again.
    let functions: Vec<_> = frame
        .functions
        .iter()
        .map(|function| {
            let texts = [function.name, function.system_name, function.filename].map(|at| strings[at as usize]);
            let terms = texts.into_iter().zip(ODD_FACTORS).map(|(text, factor)| text.wrapping_mul(factor));
            terms.fold(0, u128::wrapping_add) ^ u128::from(function.start_line as u64) << 64
        })
        .collect();
    let of_location = |location: &Location| {
        let address = u128::from_le_bytes(pair(location.address, location.is_folded.into()));
        let place = (mappings[location.mapping as usize] ^ address).to_le_bytes();
        match frame.location_lines(location) {
            [] => of(&place),
            lines => lines.iter().fold(place, |before, &Line { function, line }| {
                // The start line is in the upper half of a function's hash, so the two numbers cannot cancel out.
                let line = functions[function as usize] ^ u128::from(line as u64);
                of([before, line.to_le_bytes()].as_flattened())
            }),
        }
    };
    frame.locations.iter().map(of_location).collect()
}

/// Computes the fingerprint of each stack of a profile from those of its locations.
fn of_stacks(frame: &ProfileFrame, locations: &[Fingerprint]) -> Vec<Fingerprint> {
    let print = |location: u32| u128::from_le_bytes(locations[location as usize]);
    // The fingerprints are random already, so each step only has to lose no bit and to depend on the order.
    let mix = |before: u128, more: u128| (before.rotate_left(64) ^ more).wrapping_mul(ODD_FACTORS[1]);
    let of_stack = |stack: u32| {
        let stack = frame.locations_of_stack(stack);
        // Each step waits for the one before, so it takes two locations.
        let (pairs, last) = stack.as_chunks();
        let pair = |[one, other]: &[u32; 2]| print(*one).wrapping_add(print(*other).wrapping_mul(ODD_FACTORS[2]));
        let parts = pairs.iter().map(pair).chain(last.iter().copied().map(print));
        parts.fold(stack.len() as u128, mix).to_le_bytes()
    };
    (0..frame.stack_ends.len() as u32).map(of_stack).collect()
}

/// A hash table from fingerprints to ids, with linear probing. The tables of many services do not fit in the CPU's
/// caches. With linear probing, a lookup usually causes only one cache miss.
#[derive(Debug, Default)]
pub(super) struct FingerprintIndex {
    /// The slots of the table. Their number is a power of two, and at most three quarters of them are used.
    slots: Vec<(Fingerprint, u32)>,
    used: usize,
}

impl FingerprintIndex {
    /// Looks up each fingerprint, and appends its id to `ids`. For a fingerprint that is not in the index, it appends [`UNKNOWN`].
    pub(super) fn find_all(&self, prints: &[Fingerprint], ids: &mut Vec<u32>) {
        let start = ids.len();
        let mask = self.slots.len().saturating_sub(1);
        // First read the initial slot of every fingerprint. This loop does not branch on the values that it reads, so the CPU can overlap
        // many cache misses. The next loop then finds the exact slots.
        ids.extend(
            prints.iter().map(|print| self.slots.get(hash(*print) as usize & mask).map_or(UNKNOWN, |slot| slot.1)),
        );
        for (id, print) in ids[start..].iter_mut().zip(prints).filter(|(id, _)| **id != UNKNOWN) {
            *id = self.slots[self.find_slot(*print)].1;
        }
    }

    #[inline(always)]
    fn find_slot(&self, print: Fingerprint) -> usize {
        let mask = self.slots.len() - 1;
        let mut at = hash(print) as usize & mask;
        while self.slots[at].0 != print && self.slots[at].1 != UNKNOWN {
            at = (at + 1) & mask;
        }
        at
    }

    /// Stores the id for a fingerprint, replacing any existing entry. An entry can exist if a new fingerprint occurred twice in one call of
    /// [`find_all`](Self::find_all), which then reported both as unknown.
    pub(super) fn insert(&mut self, print: Fingerprint, id: u32) {
        if self.used * 4 >= self.slots.len() * 3 {
            let larger = Self { slots: vec![([0; 16], UNKNOWN); (self.slots.len() * 2).max(4)], used: 0 };
            let known = std::mem::replace(self, larger).slots.into_iter().filter(|slot| slot.1 != UNKNOWN);
            for (print, id) in known {
                self.insert(print, id);
            }
        }
        let at = self.find_slot(print);
        self.used += usize::from(self.slots[at].1 == UNKNOWN);
        self.slots[at] = (print, id);
    }

    pub(super) fn memory_bytes(&self) -> usize {
        size_of_val(&self.slots[..])
    }
}

fn hash(print: Fingerprint) -> u64 {
    u128::from_le_bytes(print) as u64
}

#[cfg(test)]
mod tests {
    use std::collections::HashSet;

    use flamelake_testkit::ProfileFrameBuilder;

    use super::*;

    fn frame(stack: &str) -> ProfileFrame {
        ProfileFrameBuilder::cpu("shop").start_series(&[]).add_sample(stack, &[1]).build()
    }

    #[test]
    fn indexes_of_the_frame_do_not_count() {
        let alone = frame("main");
        let second = frame("main;work");
        assert_eq!(of_locations(&alone)[0], of_locations(&second)[second.locations_of_stack(0)[1] as usize]);
    }

    #[test]
    fn all_short_stacks_of_three_functions_differ() {
        let mut stacks = vec!["a".to_owned()];
        for at in 0..1 + 3 + 9 + 27 + 81 + 243 {
            stacks.extend(["a", "b", "c"].map(|name| format!("{};{name}", stacks[at])));
        }
        let empty = ProfileFrameBuilder::cpu("shop").start_series(&[]);
        let frame = stacks.iter().fold(empty, |frame, stack| frame.add_sample(stack, &[1])).build();
        let prints = ProfileFingerprints::of(&frame).stacks;
        // The index finds a slot by the lower half.
        assert_eq!(prints.into_iter().map(hash).collect::<HashSet<u64>>().len(), stacks.len());
    }

    #[test]
    fn every_field_of_a_location_counts() {
        let changes: [fn(&mut ProfileFrame); 20] = [
            |_| {},
            |frame| frame.mappings[0].memory_start += 1,
            |frame| frame.mappings[0].memory_limit += 1,
            |frame| frame.mappings[0].file_offset += 1,
            |frame| frame.mappings[0].filename = frame.strings.push("other"),
            |frame| frame.mappings[0].build_id = frame.strings.push("other"),
            |frame| frame.mappings[0].has_functions ^= true,
            |frame| frame.mappings[0].has_filenames ^= true,
            |frame| frame.mappings[0].has_line_numbers ^= true,
            |frame| frame.mappings[0].has_inline_frames ^= true,
            |frame| frame.locations[0].address += 1,
            |frame| frame.locations[0].is_folded = true,
            |frame| frame.locations[0].lines_end = 0,
            |frame| frame.locations[0].lines_end = 2,
            |frame| {
                frame.locations[0].lines_end = 2;
                frame.lines.swap(0, 1);
            },
            |frame| frame.lines[0].line += 1,
            |frame| frame.functions[0].name = frame.strings.push("other"),
            |frame| frame.functions[0].system_name = frame.strings.push("other"),
            |frame| frame.functions[0].filename = frame.strings.push("other"),
            |frame| frame.functions[0].start_line += 1,
        ];
        let prints = changes.map(|change| {
            let mut frame = frame("main;work");
            change(&mut frame);
            of_locations(&frame)[0]
        });
        assert_eq!(HashSet::from(prints).len(), changes.len());
    }
}
