//! Packs the stacks and values of a profile into about a third of their size, so that more profiles fit into the ingester's memory.
//!
//! The bytes are varints. The first is the greatest common divisor of the values. Then each sample has the difference from the previous
//! stack id, and its value divided by that divisor. This works well because the values of a CPU profile are small multiples of its period.

use flamelake_model::greatest_common_divisor;
use flamelake_model::varint::VarintWriter;
use flamelake_pprof::reader::ProtobufReader;

/// A profile with fewer samples is small. Its differences are raised by [`TWO_BYTES_MIN`], so that nearly all of them take two bytes. That
/// costs little beside the profile's row, and the CPU can predict where each sample begins.
const LARGE_SAMPLES_MIN: usize = 32;
/// The smallest number whose varint has two bytes.
const TWO_BYTES_MIN: u32 = 0x80;

/// Encodes the samples and appends them to `out`. The encoding is smallest if the stack ids are sorted.
pub(super) fn pack(stacks: &[u32], values: &[i64], out: &mut Vec<u8>) {
    let unit = greatest_common_divisor(values.iter().copied());
    // Divide a value by the common divisor `unit`. Division is slow, so skip it in the two most common cases.
    let in_units = |value: i64| match value {
        _ if unit == 1 => value,
        _ if value == unit => 1,
        _ => value / unit,
    };
    let raise = if stacks.len() < LARGE_SAMPLES_MIN { TWO_BYTES_MIN } else { 0 };
    VarintWriter::append(out, |out| {
        out.put(unit as u64);
        let mut before = 0_u32;
        for (stack, value) in stacks.iter().zip(values) {
            out.put_short(stack.wrapping_sub(before).wrapping_add(raise).into());
            out.put(in_units(*value) as u64);
            before = *stack;
        }
    });
}

/// Reads the samples that one call of [`pack`] has written. `stacks` and `values` have one place for each.
#[inline]
pub(super) fn unpack(bytes: &mut ProtobufReader<'_>, stacks: &mut [u32], values: &mut [i64]) {
    let unit = bytes.varint().unwrap_or(1) as i64;
    if stacks.len() >= LARGE_SAMPLES_MIN {
        *bytes = unpack_large(*bytes, unit, stacks, values);
        return;
    }
    let mut before = 0_u32;
    for (stack, value) in stacks.iter_mut().zip(values) {
        let raised = bytes.varint().unwrap_or_default() as u32;
        before = before.wrapping_add(raised.wrapping_sub(TWO_BYTES_MIN));
        *stack = before;
        *value = bytes.varint().unwrap_or_default() as i64 * unit;
    }
}

/// Reads the samples of a profile that is not small, and returns the bytes after them.
#[inline(never)]
fn unpack_large<'a>(
    mut bytes: ProtobufReader<'a>,
    unit: i64,
    stacks: &mut [u32],
    values: &mut [i64],
) -> ProtobufReader<'a> {
    let mut stack = 0_u32;
    let mut decode = |distance: u64, value: u64| {
        stack = stack.wrapping_add(distance as u32);
        (stack, value as i64 * unit)
    };
    let values = &mut values[..stacks.len()];
    let mut at = 0;
    // Most varints have one or two bytes, in no pattern that the CPU could predict.
    while at < stacks.len() {
        if at + 2 <= stacks.len()
            && let Some([distance, value, next_distance, next_value]) = bytes.try_read_four_short_varints()
        {
            (stacks[at], values[at]) = decode(distance, value);
            (stacks[at + 1], values[at + 1]) = decode(next_distance, next_value);
            at += 2;
        } else {
            let distance = bytes.short_varint().unwrap_or_default();
            (stacks[at], values[at]) = decode(distance, bytes.varint().unwrap_or_default());
            at += 1;
        }
    }
    bytes
}

#[cfg(test)]
mod tests {
    use super::*;

    fn round_trip(stacks: &[u32], values: &[i64]) -> usize {
        let mut bytes = Vec::new();
        let mut found = (vec![0; stacks.len()], vec![0; values.len()]);
        pack(stacks, values, &mut bytes);
        unpack(&mut ProtobufReader::new(&bytes), &mut found.0, &mut found.1);
        assert_eq!((&found.0[..], &found.1[..]), (stacks, values));
        bytes.len()
    }

    #[test]
    fn all_samples_come_back() {
        let values = [0, 1, -1, 6, -9, 10_000_000, 1 << 62, i64::MAX, i64::MIN];
        for (first, second) in values.into_iter().flat_map(|first| values.map(|second| (first, second))) {
            round_trip(&[u32::MAX, 0, 0], &[first, second, first]);
        }
        for count in 0..100 {
            let stacks: Vec<_> = (0..count).map(|number: u32| number.pow(4)).collect();
            round_trip(&stacks, &(0..count).map(|number| i64::from(number % 7).pow(6) + 1).collect::<Vec<_>>());
        }
    }

    #[test]
    fn a_sample_of_a_cpu_profile_takes_two_or_three_bytes() {
        assert_eq!(round_trip(&[5, 100, 1000], &[30_000_000, 10_000_000, 20_000_000]), 4 + 3 * 3);
        assert_eq!(round_trip(&(0..100).collect::<Vec<_>>(), &[10_000_000; 100]), 4 + 100 * 2);
    }
}
