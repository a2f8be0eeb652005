//! Formats the values of profiles for people, in the unit of their profile type.

/// The words for less than a thousandth of a core or a thread.
const ALMOST_NOTHING: &str = "almost nothing";

/// Formats a number with its noun: `1 profile`, `2 profiles`.
pub fn format_count_with_noun(number: impl std::fmt::Display, noun: &str) -> String {
    let number = number.to_string();
    format!("{number} {noun}{}", if number == "1" { "" } else { "s" })
}

/// Formats a value with a suitable multiple of its unit: `1.25s`, `35.1 min`, `64.0 MiB`, `12.3k`.
pub fn format_value(value: f64, unit: &str) -> String {
    let scale: &[(f64, &str)] = match crate::type_name::spell_out_unit(unit) {
        // Minutes are written `min`, because `35.1m` could be read as thousandths or as metres.
        "nanoseconds" => &[(3.6e12, " h"), (6e10, " min"), (1e9, "s"), (1e6, "ms"), (1e3, "µs"), (1.0, "ns")],
        "microseconds" => &[(3.6e9, " h"), (6e7, " min"), (1e6, "s"), (1e3, "ms"), (1.0, "µs")],
        "milliseconds" => &[(3.6e6, " h"), (6e4, " min"), (1e3, "s"), (1.0, "ms")],
        "bytes" => {
            &[(1099511627776.0, " TiB"), (1073741824.0, " GiB"), (1048576.0, " MiB"), (1024.0, " KiB"), (1.0, " B")]
        }
        _ => &[(1e12, "T"), (1e9, "G"), (1e6, "M"), (1e3, "k"), (1.0, "")],
    };
    let last = scale[scale.len() - 1];
    let (size, name) = scale.iter().find(|(size, _)| value.abs() >= *size).copied().unwrap_or(last);
    let scaled = value / size;
    let digits = if size <= 1.0 && scaled.fract() == 0.0 {
        0
    } else if scaled.abs() < 10.0 {
        2
    } else {
        1
    };
    format!("{scaled:.digits$}{name}")
}

/// Formats a rate, an average or a sum in its `value_unit`: `6.65 cores`, `12.0 MiB/s`, `9000`. Seconds per second are the number of threads
/// that spend them.
///
/// The web UI has the same function. Both are tested with the cases of `testdata/amounts.json`.
pub fn format_aggregated_value(value: f64, value_unit: &str) -> String {
    match (value_unit, value_unit.strip_suffix("/s")) {
        ("cores" | "seconds/s", _) if is_tiny(value) => ALMOST_NOTHING.to_owned(),
        ("cores", _) => format!("{} cores", format_significant(value)),
        ("seconds/s", _) => format!("{} threads waiting", format_significant(value)),
        ("bytes/s", _) if value.abs() < 1024.0 => format!("{} B/s", format_significant(value)),
        ("bytes/s", _) => format!("{}/s", format_value(value, "bytes")),
        (_, Some(unit)) if is_count(unit) => format!("{}/s", format_multiple(value)),
        ("bytes" | "nanoseconds" | "microseconds" | "milliseconds", _) => format_value(value.round() + 0.0, value_unit),
        (unit, _) if is_count(unit) => format_count(value),
        (unit, _) => format!("{} {unit}", format_multiple(value)),
    }
}

/// Puts a sign before a formatted value. Words such as `almost nothing` stay as they are.
pub fn add_sign(sign: &str, text: &str) -> String {
    if text.starts_with(ALMOST_NOTHING) { text.to_owned() } else { format!("{sign}{text}") }
}

/// Formats two values of one `value_unit`, and names a multiple that both have only once: `0.580 → 1.60 cores`.
pub fn format_change(before: f64, now: f64, value_unit: &str) -> String {
    // Beside a value that is a thousand times as large, a few stray samples would only bring in another unit.
    let is_stray = |value: f64| {
        value < before.max(now) / 1000.0 && (is_tiny(value) || !matches!(value_unit, "cores" | "seconds/s"))
    };
    let [before, now] =
        [before, now].map(|value| format_aggregated_value(if is_stray(value) { 0.0 } else { value }, value_unit));
    let unit = now.find(' ').filter(|_| now != ALMOST_NOTHING).map_or("", |at| &now[at..]);
    format!("{} → {now}", before.strip_suffix(unit).unwrap_or(&before))
}

/// Whether a rate has so many zeros after the point that it is hard to picture. What is left of a rounding error stays zero.
fn is_tiny(value: f64) -> bool {
    (5e-10..0.000_999_5).contains(&value.abs())
}

/// Formats a length of time for a sentence, without zeros after the point: `1 h`, `3.33 min`, `20 s`.
pub fn format_duration(nanoseconds: f64) -> String {
    let text = format_value(nanoseconds, "nanoseconds");
    let (number, unit) = text.split_at(text.find(|char: char| char == ' ' || char.is_alphabetic()).unwrap_or(0));
    let number = if number.contains('.') { number.trim_end_matches('0').trim_end_matches('.') } else { number };
    format!("{number} {}", unit.trim_start())
}

fn is_count(unit: &str) -> bool {
    matches!(unit, "" | "count" | "objects" | "samples" | "goroutines")
}

/// Formats a count as a whole number. A positive value that would round to zero, such as an average of 0.3 objects, is shown as `<1`.
fn format_count(value: f64) -> String {
    match value.round() {
        0.0 if value > 0.0 => "<1".to_owned(),
        whole if whole.abs() < 1e6 => format!("{:.0}", whole + 0.0),
        whole => format_multiple(whole),
    }
}

/// Formats a number with three significant digits and a decimal prefix: `12.3k`.
fn format_multiple(value: f64) -> String {
    let prefixes = [(1e12, "T"), (1e9, "G"), (1e6, "M"), (1e3, "k")];
    // A number that rounds up to 1000 takes the next prefix.
    let (size, prefix) = prefixes.into_iter().find(|(size, _)| value.abs() >= size * 0.9995).unwrap_or((1.0, ""));
    format!("{}{prefix}", format_significant(value / size))
}

/// Formats a number with three significant digits, or with all digits before the point if it has more.
fn format_significant(value: f64) -> String {
    const DECIMALS_MAX: i32 = 9;
    // Halves are rounded away from zero, as in JavaScript.
    let digits = |decimals: i32| (value * 10_f64.powi(decimals)).round();
    let decimals = (1..=DECIMALS_MAX).rev().find(|decimals| digits(*decimals).abs() < 1000.0).unwrap_or(0);
    match digits(decimals) {
        0.0 => "0".to_owned(),
        rounded => format!("{:.*}", decimals as usize, rounded / 10_f64.powi(decimals)),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn readings_are_written_as_in_the_shared_cases() {
        #[derive(serde::Deserialize)]
        struct AmountCase {
            value: f64,
            unit: String,
            text: String,
        }
        let cases: Vec<AmountCase> = serde_json::from_str(include_str!("../testdata/amounts.json")).unwrap();
        assert!(cases.len() > 30);
        for AmountCase { value, unit, text } in cases {
            assert_eq!(format_aggregated_value(value, &unit), text, "{value} {unit}");
        }
    }

    #[test]
    fn a_change_names_a_common_unit_once() {
        assert_eq!(format_change(0.58, 1.6, "cores"), "0.580 → 1.60 cores");
        assert_eq!(format_change(0.0841, 10.2, "seconds/s"), "0.0841 → 10.2 threads waiting");
        assert_eq!(format_change(0.000_022_2, 0.02, "cores"), "almost nothing → 0.0200 cores");
        assert_eq!(format_change(0.000_5, 0.000_1, "cores"), "almost nothing → almost nothing");
        assert_eq!(format_change(0.0099, 14.6, "seconds/s"), "0.00990 → 14.6 threads waiting");
        assert_eq!(format_change(3e7, 3e9, "bytes"), "28.6 MiB → 2.79 GiB");
        assert_eq!(format_change(0.000_013_9, 0.583, "cores"), "0 → 0.583 cores");
        assert_eq!(format_change(40.0, 900.0, "count"), "40 → 900");
    }

    #[test]
    fn values_are_short() {
        let check = |number: f64, unit: &str, expected: &str| assert_eq!(format_value(number, unit), expected);
        check(1.25e9, "nanoseconds", "1.25s");
        check(15e6, "nanoseconds", "15.0ms");
        check(7.0, "nanoseconds", "7ns");
        check(2.106e12, "nanoseconds", "35.1 min");
        check(64.0 * 1024.0 * 1024.0, "bytes", "64.0 MiB");
        check(12_345.0, "count", "12.3k");
        check(307.0, "count", "307");
        check(0.0, "bytes", "0 B");
    }

    #[test]
    fn durations_have_no_needless_zeros() {
        assert_eq!([3.6e12, 2e11, 2e10, 100.0].map(format_duration), ["1 h", "3.33 min", "20 s", "100 ns"]);
    }

    #[test]
    fn cpu_time_is_a_number_of_cores() {
        for (seconds, expected) in [
            (100.0, "0.0278 cores"),
            (3600.0, "1.00 cores"),
            (46_800.0, "13.0 cores"),
            (0.0, "0 cores"),
            (0.1, "almost nothing"),
        ] {
            assert_eq!(format_aggregated_value(seconds / 3600.0, "cores"), expected);
        }
    }
}
