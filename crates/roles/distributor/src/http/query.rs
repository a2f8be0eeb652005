//! Parses the query string of `/ingest` (docs/compatibility/ingest.md#post-ingest).

use std::borrow::Cow;
use std::collections::HashMap;

use flamelake_formats::{
    AppName, IngestQueryParams, ProfileFileFormat, format_declared_by_request, is_average_aggregation,
};
use flamelake_wire::moment::parse_time_to_unix_ns;
use url::form_urlencoded;

const RATE_DEFAULT: u32 = 100;

/// Returns the parameters and the declared format. Only an invalid `name` is an error; other parameters fall back to defaults.
pub(crate) fn parse(
    query: &str,
    content_type: &str,
    now_ns: i64,
) -> Result<(IngestQueryParams, Option<ProfileFileFormat>), String> {
    let mut values: HashMap<String, String> = HashMap::new();
    for (key, value) in form_urlencoded::parse(query.as_bytes()) {
        values.entry(key.into_owned()).or_insert_with(|| value.into_owned());
    }
    let get = |key: &str| values.get(key).map_or("", String::as_str);
    let is_now = get("now") == "true";
    let time_param = |key: &str| if is_now { "" } else { get(key) };
    // Use the current time if a time is missing or invalid, because a profile at an inexact time is better than a lost one.
    let time = |key: &str| {
        Some(time_param(key)).filter(|text| !text.is_empty()).and_then(|text| parse_time_to_unix_ns(text, now_ns).ok())
    };
    let from_ns = time("from").unwrap_or(now_ns);
    // Give the profile a duration only if both `from` and `until` are valid. A guessed duration would give a wrong rate.
    let until_ns = time("from").and(time("until")).unwrap_or(from_ns);
    let source = IngestQueryParams {
        app: AppName::parse(get("name"))?,
        from_ns,
        until_ns,
        is_now,
        has_time: is_now || !get("from").is_empty(),
        sample_rate: sample_rate(get("sampleRate")),
        is_default_rate: get("sampleRate").is_empty(),
        spy: Some(get("spyName")).filter(|spy| !spy.is_empty()).unwrap_or("unknown").to_owned(),
    };
    Ok((source, format_declared_by_request(get("format"), content_type)))
}

/// Whether the client declares that its values are averaged over time instead of added up.
pub(crate) fn declares_average(query: &str) -> bool {
    find(query, "aggregationType").is_some_and(|aggregation| is_average_aggregation(&aggregation))
}

/// Returns the first value of a parameter.
pub(crate) fn find<'a>(query: &'a str, name: &str) -> Option<Cow<'a, str>> {
    form_urlencoded::parse(query.as_bytes()).find(|(key, _)| key == name).map(|(_, value)| value)
}

/// Parses a rate in samples per second, in any number notation. Returns the default if it is missing or invalid.
fn sample_rate(text: &str) -> u32 {
    let rate = text.trim().parse::<f64>().ok().filter(|rate| (0.0..=f64::from(u32::MAX)).contains(rate));
    // Do not round a small positive sample rate down to 0, because the decoders treat a rate of exactly 0 as a special case.
    rate.map_or(RATE_DEFAULT, |rate| if rate > 0.0 { rate.round().max(1.0) as u32 } else { 0 })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn rates() {
        for (text, rate) in [
            ("99", 99),
            ("0", 0),
            ("1e3", 1000),
            ("49.5", 50),
            ("10.1", 10),
            ("0.2", 1),
            ("100.0", 100),
            ("", 100),
            ("-5", 100),
            ("nan", 100),
        ] {
            assert_eq!(sample_rate(text), rate, "{text}");
        }
    }

    #[test]
    fn times() {
        const NOW: i64 = 1_000_000_000_000_000_000;
        let s = |text: &str| parse(&format!("name=a&from={text}"), "", NOW).unwrap().0.from_ns / 1_000_000_000;
        assert_eq!(s("1795359600"), 1_795_359_600);
        assert_eq!(s("1795359600000"), 1_795_359_600);
        assert_eq!(s("1795359600000000"), 1_795_359_600);
        assert_eq!(s("1795359600000000000"), 1_795_359_600);
        assert_eq!(s("20261122"), 1_795_305_600);
        assert_eq!(s("19700101"), 0);
        assert_eq!(s("99999999"), 99_999_999);
        assert_eq!(s("now-1h30min"), 1_000_000_000 - 5400);
        assert_eq!(s("now%2B1M"), 1_000_000_000 + 30 * 86_400);
        assert_eq!(s("2026-11-22T15:00:00Z"), 1_795_359_600);
        assert_eq!(s("garbage"), 1_000_000_000);
        assert_eq!(s("99999999999999999999999"), 1_000_000_000);
        assert_eq!(s("now-ö"), 1_000_000_000);
    }

    #[test]
    fn formats() {
        let format = |query: &str, content_type| parse(query, content_type, 7).unwrap().1;
        assert_eq!(format("name=a&format=nope", ""), None);
        assert_eq!(format("name=a", "binary/octet-stream+tree"), Some(ProfileFileFormat::Tree));
        assert_eq!(format("name=a&format=pprof", "multipart/form-data; boundary=x"), Some(ProfileFileFormat::Pprof));
        assert_eq!(format("name=a", "multipart/form-data; boundary=x"), None);
        assert_eq!(format("name=a&format=groups", ""), Some(ProfileFileFormat::Folded));
    }

    #[test]
    fn what_is_not_said_has_a_default() {
        let (source, format) = parse("name=a.b%7Bc=d%7D&sampleRate=-1&name=x", "", 7).unwrap();
        assert_eq!((source.from_ns, source.until_ns, source.sample_rate, format), (7, 7, 100, None));
        assert_eq!(
            (source.spy.as_str(), source.app.app.as_str(), source.app.labels["c"].as_str()),
            ("unknown", "a.b", "d")
        );
    }

    #[test]
    fn a_duration_needs_both_ends() {
        for (times, seconds) in [("from=5&until=15", 10), ("from=5", 0), ("from=5&until=x", 0), ("until=150", 0)] {
            let (source, _) = parse(&format!("name=a&{times}"), "", 100_000_000_000).unwrap();
            assert_eq!(source.until_ns - source.from_ns, seconds * 1_000_000_000, "{times}");
        }
    }

    #[test]
    fn now_is_now() {
        let (source, _) = parse("name=a&now=true&from=5&until=6", "", 7).unwrap();
        assert_eq!((source.from_ns, source.until_ns, source.is_now), (7, 7, true));
        assert!(!parse("name=a", "", 7).unwrap().0.is_now);
    }

    #[test]
    fn fuzz_query() {
        let corpus = [b"name=a.cpu{b=c}&from=now-1h&until=1795359600&sampleRate=100&format=tree".to_vec()];
        flamelake_testkit::fuzz::fuzz_with_mutations("query", &corpus, |input| {
            let text = String::from_utf8_lossy(input);
            let _ = parse(&text, &text, 7);
        });
    }
}
