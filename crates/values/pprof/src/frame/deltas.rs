//! Delta encoding of the location indexes of all stacks. These indexes make up most of an encoded heap profile.
//!
//! Nearly all deltas take one or two bytes, in no predictable pattern. A branch per delta would often be mispredicted, so they are
//! processed in batches.

use fearless_simd::prelude::*;
use fearless_simd::{Level, dispatch, u16x8};
use flamelake_model::varint::{VarintWriter, unzigzag};

use crate::reader::{ProtobufErrorMessage, ProtobufReader};
use crate::short_varints;

/// Number of items that are written in one batch.
const RUN: usize = 64;
const OUT_OF_RANGE: ProtobufErrorMessage = "a stack refers to a location that does not exist";

/// Appends the items to `out`, each as a zigzag-encoded delta from the previous one.
pub(super) fn write(level: Level, out: &mut Vec<u8>, items: &[u32]) {
    let Some((first, rest)) = items.split_first() else { return };
    write_any(out, &[*first], &[0]);
    for (items, before) in rest.chunks(RUN).zip(items.chunks(RUN)) {
        if !dispatch!(level, simd => write_short(simd, out, items, before)) {
            write_any(out, items, before);
        }
    }
}

fn write_any(out: &mut Vec<u8>, items: &[u32], before: &[u32]) {
    VarintWriter::append(out, |out| {
        for (item, before) in items.iter().zip(before) {
            out.put_signed(i64::from(*item) - i64::from(*before));
        }
    });
}

/// Appends the deltas of the first [`RUN`] items to `out`. Returns false and appends nothing if there are fewer items, or if a delta needs
/// more than two bytes. The compiler vectorises the first loop.
#[inline(always)]
fn write_short<S: Simd>(simd: S, out: &mut Vec<u8>, items: &[u32], before: &[u32]) -> bool {
    let (Some(items), Some(before)) = (items.first_chunk::<RUN>(), before.first_chunk::<RUN>()) else { return false };
    let mut pairs = [0u16; RUN];
    let mut too_far = 0;
    for at in 0..RUN {
        let delta = items[at].wrapping_sub(before[at]);
        too_far |= delta.wrapping_add(1 << 13) >> 14 | (items[at] | before[at]) >> 31;
        let delta = (delta as i16) << 1 ^ delta as i16 >> 15;
        pairs[at] = delta.wrapping_add(delta & 0x3f80) as u16 | u16::from(delta >= 0x80) << 7;
    }
    if too_far != 0 {
        return false;
    }
    let start = out.len();
    out.extend_from_slice(&[0; 2 * RUN]);
    let bytes = &mut out[start..];
    let mut len = 0;
    for pairs in pairs.as_chunks::<8>().0 {
        let pairs = u16x8::from_slice(simd, pairs);
        // Each delta was written as two bytes. Keep the first byte, and keep the second only if it is not 0, so that small deltas become
        // one-byte varints.
        let kept = (pairs | 1).to_bytes().simd_ne(0);
        pairs.to_bytes().compress(kept).store_slice(&mut bytes[len..len + 16]);
        len += kept.to_bitmask().count_ones() as usize;
    }
    out.truncate(start + len);
    true
}

/// Reads `count` items and checks that each is below `len`.
pub(super) fn read(
    reader: &mut ProtobufReader<'_>,
    count: usize,
    len: usize,
) -> Result<Vec<u32>, ProtobufErrorMessage> {
    // Each item takes at least one byte, so a forged count cannot cause a large allocation.
    let mut items = Vec::with_capacity(count.min(reader.rest.len()) + RUN);
    let mut last = 0u64;
    while items.len() < count {
        // The first delta of a batch may have any length. The others are decoded together, and then turned into items in place.
        let before = reader.rest;
        last = last.wrapping_add_signed(unzigzag(reader.varint()?));
        let mut highest = last;
        items.push(last as u32);

        let start = items.len();
        let from_last_byte = &before[before.len() - reader.rest.len() - 1..];
        let bytes = short_varints::read_up_to(Level::new(), from_last_byte, count - start, &mut items);
        reader.rest = &reader.rest[bytes..];
        for item in &mut items[start..] {
            last = last.wrapping_add_signed(unzigzag((*item).into()));
            highest = highest.max(last);
            *item = last as u32;
        }
        if highest >= len as u64 || highest > u32::MAX.into() {
            return Err(OUT_OF_RANGE);
        }
    }
    Ok(items)
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    proptest! {
        #[test]
        fn distances_of_any_size_come_back(
            items in prop_oneof![
                proptest::collection::vec(prop_oneof![0u32..40, 0u32..9_000, 0u32..u32::MAX], 0..300),
                proptest::collection::vec(prop_oneof![0u32..40, 0u32..8_300], 0..300),
                proptest::collection::vec(prop_oneof![0u32..40, u32::MAX - 40..u32::MAX], 0..300),
            ]
        ) {
            let mut bytes = Vec::new();
            write_any(&mut bytes, &items, &[&[0], &items[..]].concat());
            for level in [Level::new(), Level::baseline()] {
                let mut in_runs = Vec::new();
                write(level, &mut in_runs, &items);
                prop_assert_eq!(&in_runs, &bytes);
            }
            let mut reader = ProtobufReader::new(&bytes);
            prop_assert_eq!(read(&mut reader, items.len(), u32::MAX as usize), Ok(items.clone()));
            prop_assert!(reader.is_empty());
            if let Some(most) = items.iter().max() {
                prop_assert_eq!(read(&mut ProtobufReader::new(&bytes), items.len(), *most as usize), Err(OUT_OF_RANGE));
                prop_assert!(read(&mut ProtobufReader::new(&bytes[..bytes.len() - 1]), items.len(), u32::MAX as usize).is_err());
            }
        }
    }
}
