//! Formats the values of profiles for people, in the unit of their profile type.

/// Formats a value with a suitable multiple of its unit: `1.25s`, `35.1 min`, `64.0MiB`, `12.3k`.
pub fn format_value(value: f64, unit: &str) -> String {
    let scale: &[(f64, &str)] = match unit {
        // Minutes are written `min`, because `35.1m` could be read as thousandths or as metres.
        "nanoseconds" => &[(3.6e12, "h"), (6e10, " min"), (1e9, "s"), (1e6, "ms"), (1e3, "µs"), (1.0, "ns")],
        "microseconds" => &[(3.6e9, "h"), (6e7, " min"), (1e6, "s"), (1e3, "ms"), (1.0, "µs")],
        "milliseconds" => &[(3.6e6, "h"), (6e4, " min"), (1e3, "s"), (1.0, "ms")],
        "bytes" => &[(1099511627776.0, "TiB"), (1073741824.0, "GiB"), (1048576.0, "MiB"), (1024.0, "KiB"), (1.0, "B")],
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

/// Formats CPU time as the average number of cores that it kept busy during the range: `0.028 cores`.
pub fn format_cores(cpu_ns: f64, range_ms: i64) -> String {
    let cores = cpu_ns / 1e6 / range_ms.max(1) as f64;
    // Show two significant digits.
    let digits = if cores <= 0.0 { 0 } else { (1 - cores.log10().floor() as i64).clamp(0, 6) as usize };
    format!("{cores:.digits$} cores")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn values_are_short() {
        let check = |number: f64, unit: &str, expected: &str| assert_eq!(format_value(number, unit), expected);
        check(1.25e9, "nanoseconds", "1.25s");
        check(15e6, "nanoseconds", "15.0ms");
        check(7.0, "nanoseconds", "7ns");
        check(2.106e12, "nanoseconds", "35.1 min");
        check(64.0 * 1024.0 * 1024.0, "bytes", "64.0MiB");
        check(12_345.0, "count", "12.3k");
        check(307.0, "count", "307");
        check(0.0, "bytes", "0B");
    }

    #[test]
    fn cpu_time_is_a_number_of_cores() {
        for (seconds, expected) in [
            (100.0, "0.028 cores"),
            (3600.0, "1.0 cores"),
            (46_800.0, "13 cores"),
            (0.0, "0 cores"),
            (0.1, "0.000028 cores"),
        ] {
            assert_eq!(format_cores(seconds * 1e9, 3_600_000), expected);
        }
    }
}
