//! Exact division by a shift and a multiplication. A real division would cost ten times as much per sample.

/// A divisor that is prepared for fast exact division and divisibility tests.
///
/// An odd number has an inverse modulo 2⁶⁴, and multiplying a multiple by it gives the exact quotient (Warren, *Hacker's Delight*, 10-16
/// and 10-17).
#[derive(Clone, Copy, Debug)]
pub(super) struct ExactDivisor {
    divisor: i64,
    shift: u32,
    inverse: i64,
}

impl ExactDivisor {
    /// Prepares a divisor, which must be positive.
    pub(super) fn new(divisor: i64) -> Self {
        let shift = divisor.trailing_zeros();
        let odd = divisor >> shift;
        // Newton's method: an odd number is its own inverse in the lowest three bits, and each step doubles the number of correct bits.
        let mut inverse = odd;
        for _ in 0..5 {
            inverse = inverse.wrapping_mul(2_i64.wrapping_sub(odd.wrapping_mul(inverse)));
        }
        Self { divisor, shift, inverse }
    }

    pub(super) fn get(self) -> i64 {
        self.divisor
    }

    /// Returns the quotient. The result is meaningless unless `multiple` is a multiple of the divisor.
    pub(super) fn divide(self, multiple: i64) -> i64 {
        (multiple >> self.shift).wrapping_mul(self.inverse)
    }

    /// Whether `value` is a multiple of the divisor.
    pub(super) fn divides(self, value: i64) -> bool {
        let low = value & ((1_i64 << self.shift) - 1);
        low == 0 && self.divide(value).checked_mul(self.divisor) == Some(value)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn it_divides_as_division_does() {
        let numbers = [1, 2, 3, 6, 7, 10, 255, 256, 10_000_000, 1 << 61, 1 << 62, i64::MAX / 2, i64::MAX];
        for divisor in numbers {
            let exact = ExactDivisor::new(divisor);
            for factor in [0, 1, -1, 2, 3, -7, 1_000, i64::MAX, i64::MIN] {
                let Some(multiple) = factor.checked_mul(divisor) else { continue };
                assert_eq!(exact.divide(multiple), factor, "{multiple} / {divisor}");
                for value in [multiple, multiple.wrapping_add(1), multiple.wrapping_sub(1), multiple ^ (1 << 62)] {
                    assert_eq!(exact.divides(value), value % divisor == 0, "{value} % {divisor}");
                }
            }
        }
    }
}
