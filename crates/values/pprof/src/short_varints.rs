//! Decodes sequences of one- and two-byte varints: the locations in stacks, which make up most of a large profile.
//!
//! The lengths follow no pattern, so a branch per varint is often mispredicted. Instead, vector instructions first assume that a varint
//! ends at every byte, and compute its value. They then discard the values for the bytes at which no varint ends.

use fearless_simd::prelude::*;
use fearless_simd::{Level, dispatch, u8x16};

/// The number of bytes that are decoded per loop iteration. Most stacks need only one iteration, so the CPU can predict when the loop ends.
const RUN: usize = 64;
/// Maximum number of unpacked fields that one call reads.
const FIELDS_MAX: usize = 32;

/// Decodes the varints in `bytes[1..=len]` and appends them to `out`. Returns false and appends nothing if a varint is longer than two
/// bytes or is truncated.
///
/// `bytes[0]` must be the last byte of a varint, such as the length prefix of a packed field. The function reads ahead, so it also returns
/// false unless at least [`RUN`] bytes follow the varints. The content of those bytes is ignored.
#[inline(always)]
pub(crate) fn read(level: Level, bytes: &[u8], len: usize, out: &mut Vec<u32>) -> bool {
    bytes.len() > len + RUN && bytes[len] < 0x80 && dispatch!(level, simd => read_runs(simd, bytes, len, out))
}

#[inline(always)]
fn read_runs<S: Simd>(simd: S, bytes: &[u8], len: usize, out: &mut Vec<u32>) -> bool {
    let first = out.len();
    for at in (0..len).step_by(RUN) {
        let run = bytes[at..].first_chunk().expect("the caller has checked the length");
        let start = out.len();
        out.extend_from_slice(&[0; RUN]);
        let more = decode(simd, run, out.last_chunk_mut().expect("added above"));
        let used = u64::MAX >> (at + RUN).saturating_sub(len);
        if more & (more << 1 | u64::from(run[0] >> 7)) & used != 0 {
            out.truncate(first);
            return false;
        }
        out.truncate(start + (!more & used).count_ones() as usize);
    }
    true
}

/// Decodes up to `count` varints from `bytes[1..]`, and appends them to `out`. It stops before a varint of more than two bytes, and near the
/// end of `bytes` or of the count. Returns the number of bytes that it has read. `bytes[0]` must be the last byte of a varint.
pub(crate) fn read_up_to(level: Level, bytes: &[u8], count: usize, out: &mut Vec<u32>) -> usize {
    dispatch!(level, simd => read_runs_up_to(simd, bytes, count, out))
}

#[inline(always)]
fn read_runs_up_to<S: Simd>(simd: S, bytes: &[u8], mut count: usize, out: &mut Vec<u32>) -> usize {
    let mut read = 0;
    while count > 0
        && let Some(run) = bytes[read..].first_chunk()
    {
        let start = out.len();
        out.extend_from_slice(&[0; RUN]);
        let more = decode(simd, run, out.last_chunk_mut().expect("added above"));
        // A long varint begins where two bytes in a row have the continuation bit. No byte holds more than one varint.
        let long = more & more >> 1;
        let ends = !more & !long & long.wrapping_sub(1) & u64::MAX >> RUN.saturating_sub(count);
        let taken = ends.count_ones() as usize;
        out.truncate(start + taken);
        count -= taken;
        read += RUN - ends.leading_zeros() as usize;
        if long != 0 || taken == 0 {
            break;
        }
    }
    read
}

/// Decodes one batch of one- and two-byte varints into `numbers`. `run[0]` is the byte before the batch, in case a varint starts there.
/// Returns the continuation bits of the batch's bytes, `run[1..]`, as a mask.
#[inline(always)]
fn decode<S: Simd>(simd: S, run: &[u8; 1 + RUN], numbers: &mut [u32; RUN]) -> u64 {
    let mut more = 0;
    let mut count = 0;
    for at in [0, 16, 32, 48] {
        let before = u8x16::from_slice(simd, &run[at..][..16]).widen();
        let own = u8x16::from_slice(simd, &run[at + 1..][..16]);
        more |= own.cast_signed().simd_lt(0).to_bitmask() << at;
        let own = own.widen();
        for (before, own) in [(before.0, own.0), (before.1, own.1)] {
            let ends = own.cast_signed().simd_lt(0x80);
            let ending = before.cast_signed().simd_lt(0x80).select(own, before & 0x7f | own << 7);
            let (low, high) = ending.compress(ends).widen();
            low.combine(high).store_slice(&mut numbers[count..count + 8]);
            count += ends.to_bitmask().count_ones() as usize;
        }
    }
    more
}

/// Appends up to [`FIELDS_MAX`] short varints from consecutive unpacked fields with this field number, which must be below 16. Returns the
/// remaining bytes.
#[inline(never)]
pub(crate) fn read_unpacked<'a>(mut bytes: &'a [u8], field: u8, out: &mut Vec<u32>) -> &'a [u8] {
    let start = out.len();
    out.extend_from_slice(&[0; FIELDS_MAX]);
    let mut count = 0;
    for number in &mut out[start..] {
        (*number, bytes) = match bytes {
            [tag, ..] if *tag != field << 3 => break,
            [_, a @ ..0x80, rest @ ..] => ((*a).into(), rest),
            [_, a, b @ ..0x80, rest @ ..] => (u32::from(a & 0x7f) | u32::from(*b) << 7, rest),
            _ => break,
        };
        count += 1;
    }
    out.truncate(start + count);
    bytes
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    fn packed(numbers: &[u32]) -> Vec<u8> {
        let mut bytes = Vec::new();
        for number in numbers {
            prost::encoding::encode_varint((*number).into(), &mut bytes);
        }
        bytes
    }

    /// Decodes with both the best and the baseline instruction set, and checks that the results agree.
    fn decoded(packed: &[u8], behind: &[u8]) -> Option<Vec<u32>> {
        let [best, oldest] = [Level::new(), Level::baseline()].map(|level| {
            let mut out = vec![7];
            let is_read = read(level, &[&[0x7f], packed, behind].concat(), packed.len(), &mut out);
            assert!(out[0] == 7 && (is_read || out.len() == 1));
            is_read.then(|| out.split_off(1))
        });
        assert_eq!(best, oldest);
        best
    }

    #[test]
    fn a_number_may_lie_across_two_runs() {
        for before in 0..=2 * RUN {
            let numbers = |last: u32| [vec![1; before], vec![last]].concat();
            assert_eq!(decoded(&packed(&numbers(300)), &[0xff; RUN]), Some(numbers(300)));
            assert_eq!(decoded(&packed(&numbers(1 << 14)), &[0; RUN]), None);
        }
    }

    proptest! {
        #[test]
        fn single_fields_are_read_up_to_another_one(
            numbers in prop::collection::vec(prop_oneof![0u32..128, 0u32..1 << 14], 0..50),
            behind in prop::sample::select(vec![&[][..], &[8], &[8, 0x80], &[8, 0x80, 0x80, 1], &[16, 1]]),
        ) {
            let fields = |numbers: &[u32]| {
                [&numbers.iter().flat_map(|number| packed(&[8, *number])).collect::<Vec<u8>>(), behind].concat()
            };
            let bytes = fields(&numbers);
            let mut out = Vec::new();
            let (taken, left) = numbers.split_at(numbers.len().min(FIELDS_MAX));
            prop_assert_eq!(read_unpacked(&bytes, 1, &mut out), fields(left));
            prop_assert_eq!(out, taken);
        }

        #[test]
        fn a_count_of_numbers_is_read_up_to_a_long_one(
            numbers in prop::collection::vec(prop_oneof![50 => 0u32..128, 50 => 0u32..1 << 14, 1 => any::<u32>()], 0..300),
            count in 0..300_usize,
        ) {
            let count = count.min(numbers.len());
            let short = numbers[..count].iter().take_while(|number| **number < 1 << 14).count();
            for level in [Level::new(), Level::baseline()] {
                let mut out = Vec::new();
                let bytes = read_up_to(level, &[&[0], &packed(&numbers)[..], &[0; RUN]].concat(), count, &mut out);
                prop_assert!(out.len() == short || count - out.len() < RUN);
                prop_assert!(numbers[..short].starts_with(&out));
                prop_assert_eq!(bytes, packed(&out).len());
            }
        }

        #[test]
        fn short_numbers_are_read_and_others_left(
            mut numbers in prop::collection::vec(prop_oneof![0u32..128, 0u32..1 << 14], 0..80),
            behind: [u8; RUN],
            place: prop::sample::Index,
        ) {
            prop_assert_eq!(decoded(&packed(&numbers), &behind), Some(numbers.clone()));
            prop_assert_eq!(decoded(&packed(&numbers), &[]), None);
            prop_assert_eq!(decoded(&[packed(&numbers), vec![0x80]].concat(), &behind), None);
            numbers.insert(place.index(numbers.len() + 1), 1 << 14);
            prop_assert_eq!(decoded(&packed(&numbers), &behind), None);
        }
    }
}
