//! Exact arithmetic for the decimal numbers in sizes, durations and times, such as `1.5GiB` or `1.5h`.

/// Multiplies `decimal_text` (digits with at most one decimal point) by `factor` exactly, and rounds down. Returns `None` if the text is
/// not a number or the product is too large.
pub fn multiply_decimal_floor(decimal_text: &str, factor: u64) -> Option<u64> {
    let (whole, fraction) = decimal_text.split_once('.').unwrap_or((decimal_text, ""));
    let digits = |text: &str| text.bytes().all(|byte| byte.is_ascii_digit());
    if (whole.is_empty() && fraction.is_empty()) || !digits(whole) || !digits(fraction) || fraction.len() > 18 {
        return None;
    }
    let whole: u64 = if whole.is_empty() { 0 } else { whole.parse().ok()? };
    let fraction_digits = u32::try_from(fraction.len()).ok()?;
    let fraction: u64 = if fraction.is_empty() { 0 } else { fraction.parse().ok()? };
    let part = u128::from(fraction) * u128::from(factor) / 10_u128.pow(fraction_digits);
    whole.checked_mul(factor)?.checked_add(u64::try_from(part).ok()?)
}
