//! Greatest common divisors and fast exact division. Encodings divide values by their common divisor, which makes them smaller without
//! loss.

/// A divisor that is prepared for fast division of its own multiples. Such a division needs only a shift and a multiplication, whereas a
/// division instruction costs ten times as much.
///
/// The shift removes the divisor's factors of two. The remaining odd number has an inverse modulo 2⁶⁴, and multiplying by that inverse
/// gives the exact quotient (Warren, *Hacker's Delight*, 10-16 and 10-17).
#[derive(Clone, Copy, Debug)]
pub struct FastDivisorForMultiples {
    divisor: i64,
    shift: u32,
    inverse: i64,
}

impl FastDivisorForMultiples {
    /// Prepares a divisor, which must be positive.
    pub fn new(divisor: i64) -> Self {
        let shift = divisor.trailing_zeros();
        let odd = divisor >> shift;
        // Newton's method: an odd number is its own inverse in the lowest three bits, and each step doubles the number of correct bits.
        let mut inverse = odd;
        for _ in 0..5 {
            inverse = inverse.wrapping_mul(2_i64.wrapping_sub(odd.wrapping_mul(inverse)));
        }
        Self { divisor, shift, inverse }
    }

    /// Returns the divisor as a plain number.
    #[inline]
    pub fn value(self) -> i64 {
        self.divisor
    }

    /// Returns the quotient. The result is meaningless unless `multiple` is a multiple of the divisor.
    #[inline]
    pub fn divide_exact(self, multiple: i64) -> i64 {
        (multiple >> self.shift).wrapping_mul(self.inverse)
    }

    /// Whether `value` is a multiple of the divisor.
    #[inline]
    pub(crate) fn divides(self, value: i64) -> bool {
        let low = value & ((1_i64 << self.shift) - 1);
        low == 0 && self.divide_exact(value).checked_mul(self.divisor) == Some(value)
    }
}

/// Returns the greatest common divisor, by Euclid's algorithm. If one number is 0, the result is the other number.
fn gcd(mut one: u64, mut other: u64) -> u64 {
    while other != 0 {
        let remainder = one % other;
        one = other;
        other = remainder;
    }
    one
}

/// Returns the largest positive number that divides all values, or 1 if they are all 0.
#[inline]
pub fn greatest_common_divisor(values: impl IntoIterator<Item = i64>) -> i64 {
    let mut divisor = 0;
    let mut prepared: Option<FastDivisorForMultiples> = None;
    for value in values {
        // The common divisor usually stops changing after a few values. All later values are then multiples of it, which this test confirms
        // without a division.
        if prepared.is_some_and(|prepared| prepared.divides(value)) {
            continue;
        }
        divisor = gcd(divisor, value.unsigned_abs());
        if divisor == 1 {
            break;
        }
        prepared = i64::try_from(divisor).ok().filter(|divisor| *divisor > 0).map(FastDivisorForMultiples::new);
    }
    i64::try_from(divisor).unwrap_or(1).max(1)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_common_divisor_is_positive_for_all_values() {
        let cases: [(&[i64], i64); 6] =
            [(&[], 1), (&[0, 0], 1), (&[0, -12, 18], 6), (&[7, 7], 7), (&[i64::MIN], 1), (&[i64::MIN, 6], 2)];
        for (values, divisor) in cases {
            assert_eq!(greatest_common_divisor(values.iter().copied()), divisor, "{values:?}");
        }
    }

    #[test]
    fn it_divides_as_division_does() {
        let numbers = [1, 2, 3, 6, 7, 10, 255, 256, 10_000_000, 1 << 61, 1 << 62, i64::MAX / 2, i64::MAX];
        for divisor in numbers {
            let exact = FastDivisorForMultiples::new(divisor);
            for factor in [0, 1, -1, 2, 3, -7, 1_000, i64::MAX, i64::MIN] {
                let Some(multiple) = factor.checked_mul(divisor) else { continue };
                assert_eq!(exact.divide_exact(multiple), factor, "{multiple} / {divisor}");
                for value in [multiple, multiple.wrapping_add(1), multiple.wrapping_sub(1), multiple ^ (1 << 62)] {
                    assert_eq!(exact.divides(value), value % divisor == 0, "{value} % {divisor}");
                }
            }
        }
    }
}
