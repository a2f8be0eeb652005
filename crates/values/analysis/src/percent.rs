//! Formats changes as percentages.

/// Fractions smaller than this are formatted as 0 %.
pub(crate) const NEGLIGIBLE_FRACTION: f64 = 0.0005;

/// Formats a fraction with its sign: `+30 %`, `−3.6 %`, `0 %`.
pub fn format_change(fraction: f64) -> String {
    format!("{}{}", sign(if fraction.abs() < NEGLIGIBLE_FRACTION { 0.0 } else { fraction }), format_percent(fraction))
}

pub(crate) fn sign(value: f64) -> &'static str {
    match value {
        0.0 => "",
        ..0.0 => "−",
        _ => "+",
    }
}

/// Formats the size of a fraction, with one decimal below 10 %.
pub(crate) fn format_percent(fraction: f64) -> String {
    let percent = fraction.abs() * 100.0;
    let text = if percent < 10.0 { format!("{percent:.1}") } else { format!("{percent:.0}") };
    format!("{} %", text.strip_suffix(".0").unwrap_or(&text))
}
