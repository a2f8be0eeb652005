//! Integer arithmetic that several encodings need.

/// Returns the greatest common divisor. That of 0 and a number is the number.
#[inline]
fn gcd(mut one: u64, mut other: u64) -> u64 {
    // The values of a CPU profile are often equal, and comparing is much cheaper than dividing.
    while other != 0 && other != one {
        (one, other) = (other, one % other);
    }
    one
}

/// Returns the largest positive number that divides all values, or 1 if they are all 0.
#[inline]
pub fn common_divisor(values: impl IntoIterator<Item = i64>) -> i64 {
    let mut divisor = 0;
    for value in values {
        divisor = gcd(divisor, value.unsigned_abs());
        if divisor == 1 {
            break;
        }
    }
    i64::try_from(divisor).unwrap_or(1).max(1)
}

/// Appends an unsigned LEB128 number.
#[inline]
pub fn put_varint(bytes: &mut Vec<u8>, mut value: u64) {
    while value >= 0x80 {
        bytes.push(value as u8 | 0x80);
        value >>= 7;
    }
    bytes.push(value as u8);
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_common_divisor_is_positive_for_all_values() {
        let cases: [(&[i64], i64); 6] =
            [(&[], 1), (&[0, 0], 1), (&[0, -12, 18], 6), (&[7, 7], 7), (&[i64::MIN], 1), (&[i64::MIN, 6], 2)];
        for (values, divisor) in cases {
            assert_eq!(common_divisor(values.iter().copied()), divisor, "{values:?}");
        }
    }
}
