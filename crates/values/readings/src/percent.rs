//! Formats changes as percentages.

/// A relative change smaller than this is shown as `0 %`, without a sign.
pub const NEGLIGIBLE_FRACTION: f64 = 0.0005;

/// Formats a fraction with its sign: `+30 %`, `−3.6 %`, `0 %`.
pub fn format_percent_change(fraction: f64) -> String {
    format!("{}{}", sign(if fraction.abs() < NEGLIGIBLE_FRACTION { 0.0 } else { fraction }), format_percent(fraction))
}

/// Returns the sign of `value` for display, or nothing for zero.
pub fn sign(value: f64) -> &'static str {
    match value {
        0.0 => "",
        ..0.0 => "−",
        _ => "+",
    }
}

/// Formats the absolute value of a fraction as a percentage, such as `30 %`. Values below 10 % get one decimal, as in `3.6 %`.
/// A trailing `.0` is left out.
pub fn format_percent(fraction: f64) -> String {
    let percent = fraction.abs() * 100.0;
    let text = if percent < 10.0 { format!("{percent:.1}") } else { format!("{percent:.0}") };
    format!("{} %", text.strip_suffix(".0").unwrap_or(&text))
}
