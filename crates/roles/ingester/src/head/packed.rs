//! Packs the stacks and values of a profile into about a third of their size, so that more profiles fit into the ingester's memory.
//!
//! The bytes are varints. The first is the greatest common divisor of the values. Then each sample has the difference from the previous
//! stack id, and its value divided by that divisor. This works well because the values of a CPU profile are small multiples of its period.

use flamelake_model::greatest_common_divisor;
use flamelake_model::varint::VarintWriter;
use flamelake_pprof::reader::ProtobufReader;

/// Samples are read in pairs while this many remain. In a small profile, the change to single samples would cost more than pairs save.
const PAIRED_SAMPLES_MIN: usize = 32;

/// Encodes the samples and appends them to `out`. The encoding is smallest if the stack ids are sorted.
pub(super) fn pack(stacks: &[u32], values: &[i64], out: &mut Vec<u8>) {
    let unit = greatest_common_divisor(values.iter().copied());
    // Divide a value by the common divisor `unit`. Division is slow, so skip it in the two most common cases.
    let in_units = |value: i64| match value {
        _ if unit == 1 => value,
        _ if value == unit => 1,
        _ => value / unit,
    };
    VarintWriter::append(out, |out| {
        out.put(unit as u64);
        let mut before = 0_u32;
        for (stack, value) in stacks.iter().zip(values) {
            out.put_short(stack.wrapping_sub(before).into());
            out.put(in_units(*value) as u64);
            before = *stack;
        }
    });
}

/// Reads the samples that one call of [`pack`] has written. `stacks` and `values` have one place for each.
#[inline]
pub(super) fn unpack(bytes: &mut ProtobufReader<'_>, stacks: &mut [u32], values: &mut [i64]) {
    let unit = bytes.varint().unwrap_or(1) as i64;
    let mut stack = 0_u32;
    let mut decode = |distance: u64, value: u64| {
        stack = stack.wrapping_add(distance as u32);
        (stack, value as i64 * unit)
    };
    let values = &mut values[..stacks.len()];
    let mut at = 0;
    // Most varints have one or two bytes, in no pattern that the CPU could predict.
    while at < stacks.len() {
        if at + PAIRED_SAMPLES_MIN <= stacks.len()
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
        round_trip(&[], &[]);
        let stacks = Vec::from_iter((0..100).map(|number: u32| number.pow(4)));
        round_trip(&stacks, &Vec::from_iter((0..100).map(|number: i64| (number % 7).pow(6) + 1)));
    }

    #[test]
    fn a_sample_of_a_cpu_profile_takes_two_or_three_bytes() {
        assert_eq!(round_trip(&[5, 100, 1000], &[30_000_000, 10_000_000, 20_000_000]), 4 + 2 + 2 + 3);
    }
}
