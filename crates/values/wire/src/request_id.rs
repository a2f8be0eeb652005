//! Reads the id of a request as people paste it from a tracing system, a header, a log or an address.

use std::cmp::Reverse;

use flamelake_model::StatusError;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

/// A shorter word is not taken for an id whose leading zeros were removed, because it is more likely a time or a count.
const DIGITS_MIN: usize = 14;
/// How many ids of one text are searched. Each costs several queries.
const SEARCHED_IDS_MAX: usize = 3;

/// A trace id or a span id, in lower-case hexadecimal digits.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum TraceOrSpanId {
    /// A trace id, which has 32 digits.
    Trace(String),
    /// A span id, which has 16 digits.
    Span(String),
}

/// The response of `/api/v1/traces/ids`: the ids in a text, each in its most likely reading.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct RequestIds {
    /// The trace ids, each with 32 hex digits.
    pub traces: Vec<String>,
    /// The span ids, each with 16 hex digits.
    pub spans: Vec<String>,
}

/// A word that can be an id.
struct IdWord {
    /// The digits, in lower case.
    digits: String,
    role: IdRole,
    is_uuid: bool,
}

/// What the text around an id says about it. The ids of a text are searched in this order.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum IdRole {
    Trace,
    Span,
    Unknown,
    /// The id of something else, as in `request_id=` or `parent_span_id=`. Some systems use it as the trace id too.
    Other,
}

impl RequestIds {
    /// Finds all ids in a text.
    pub fn find(text: &str) -> Self {
        let mut ids = Self::default();
        for word in list_id_words(text) {
            let (list, id) = match word.list_readings().swap_remove(0) {
                TraceOrSpanId::Trace(id) => (&mut ids.traces, id),
                TraceOrSpanId::Span(id) => (&mut ids.spans, id),
            };
            if !list.contains(&id) {
                list.push(id);
            }
        }
        ids
    }
}

impl TraceOrSpanId {
    /// Returns the most likely reading of a text.
    pub fn parse(text: &str) -> Result<Self, StatusError> {
        Ok(Self::list_readings(text)?.swap_remove(0))
    }

    /// Lists the ids that a text can mean, the most likely first. The list is never empty.
    ///
    /// A line of a log can have several ids. One that is marked as a trace id comes first, and then one that is marked as a span id.
    pub fn list_readings(text: &str) -> Result<Vec<Self>, StatusError> {
        let mut words = list_id_words(text);
        // Among equals, a UUID is more likely a request id, and a decimal number a time.
        words.sort_by_key(|word| {
            (word.role, word.is_uuid, word.digits.parse::<u64>().is_ok(), Reverse(word.digits.len()))
        });
        let mut readings = Vec::new();
        for reading in words.iter().take(SEARCHED_IDS_MAX).flat_map(IdWord::list_readings) {
            if !readings.contains(&reading) {
                readings.push(reading);
            }
        }
        if readings.is_empty() {
            return Err(StatusError::invalid_argument(
                "invalid trace or span id: the id must be a trace id (32 hex digits), a span id (16 hex digits) or a W3C traceparent \
                 header, and must not be all zeros",
            ));
        }
        Ok(readings)
    }

    /// Returns the name and the value of the label that selects the samples of this request.
    pub fn label_name_and_value(&self) -> (&'static str, &str) {
        match self {
            Self::Trace(id) => ("trace_id", id),
            Self::Span(id) => ("span_id", id),
        }
    }
}

impl IdWord {
    /// Lists the ids that this word can mean, the most likely first.
    fn list_readings(&self) -> Vec<TraceOrSpanId> {
        let mut readings = list_readings_of_word(&self.digits);
        match self.role {
            IdRole::Trace => readings.sort_by_key(|id| matches!(id, TraceOrSpanId::Span(_))),
            IdRole::Span => readings.sort_by_key(|id| matches!(id, TraceOrSpanId::Trace(_))),
            IdRole::Unknown | IdRole::Other => {}
        }
        readings
    }
}

impl IdRole {
    /// Reads the key at the end of the words `before` an id: `trace_id`, `traceId`, `X-B3-SpanId`, `dd.span_id` or `/traces/`.
    fn from_key(before: &[&str]) -> Self {
        let key = match before {
            [.., "parent", "span", "id"] => return Self::Other,
            [.., name, "id"] => format!("{name}id"),
            [.., name] => (*name).to_owned(),
            [] => return Self::Unknown,
        };
        if key.contains("trace") {
            Self::Trace
        } else if key.contains("span") && !key.contains("parent") {
            Self::Span
        } else if key.ends_with("id") || key.contains("parent") {
            Self::Other
        } else {
            Self::Unknown
        }
    }
}

/// Lists the ids that some digits can mean, the most likely first.
fn list_readings_of_word(word: &str) -> Vec<TraceOrSpanId> {
    use TraceOrSpanId::{Span, Trace};
    // Tempo and Jaeger remove leading zeros, and Zipkin's trace ids have only 64 bits.
    let mut readings: Vec<_> = (word.len() <= 16).then(|| Span(format!("{word:0>16}"))).into_iter().collect();
    readings.push(Trace(format!("{word:0>32}")));
    // Datadog writes its ids in decimal. Its profilers send no trace id, but most send the id of a request's first span, which is stored
    // in its place. Its tracers for Go and Node.js use that id as the lower half of the trace id.
    if let Some(number) = word.parse::<u64>().ok().filter(|_| !word.starts_with('0')) {
        let at = if word.len() == 16 { readings.len() } else { 0 };
        readings.splice(at..at, [Trace(format!("{number:032x}")), Span(format!("{number:016x}"))]);
    } else if word.trim_start_matches('0').len() > 16 {
        let lower_half = &word[word.len() - 16..];
        if lower_half.contains(|char| char != '0') {
            readings.extend([Trace(format!("{lower_half:0>32}")), Span(lower_half.to_owned())]);
        }
    }
    readings
}

/// Lists the words of a text that can be an id, in the order of the text. It removes `0x`, and joins the parts of a UUID or an id of AWS
/// X-Ray.
fn list_id_words(text: &str) -> Vec<IdWord> {
    let text = remove_escapes(&text.to_ascii_lowercase());
    let groups =
        text.split(|char: char| !char.is_ascii_alphanumeric() && char != '-').filter(|group| !group.is_empty());
    let groups: Vec<_> = groups.into_iter().collect();
    let mut words = Vec::new();
    for (at, group) in groups.iter().enumerate() {
        let stated = IdRole::from_key(&groups[..at]);
        let parts: Vec<_> = group.split('-').map(|part| part.strip_prefix("0x").unwrap_or(part)).collect();
        let word = |digits: String, role: IdRole| IdWord { digits, role, is_uuid: false };
        match parts.iter().map(|part| part.len()).collect::<Vec<_>>()[..] {
            [8, 4, 4, 4, 12] => words.push(IdWord { is_uuid: true, ..word(parts.concat(), stated) }),
            [1, 8, 24] => words.push(word(parts[1..].concat(), IdRole::Trace)),
            // Spring Boot logs the trace and the span that has written the line.
            [32, 16] if !groups[..at].ends_with(&["b3"]) => {
                words.extend([word(parts[0].to_owned(), IdRole::Trace), word(parts[1].to_owned(), IdRole::Span)]);
            }
            // The span in a `traceparent` or a `b3` header belongs to the caller, and has no samples.
            [2, 32, 16, ..] => words.push(word(parts[1].to_owned(), IdRole::Trace)),
            [32, 16, ..] => words.push(word(parts[0].to_owned(), IdRole::Trace)),
            _ => words.extend(parts.into_iter().map(|part| word(part.to_owned(), stated))),
        }
    }
    words.retain(|IdWord { digits, .. }| {
        (DIGITS_MIN..=32).contains(&digits.len())
            && digits.bytes().all(|byte| byte.is_ascii_hexdigit())
            && digits.contains(|char| char != '0')
    });
    words
}

/// Replaces the escapes of addresses, such as `%22`, with spaces.
fn remove_escapes(text: &str) -> String {
    let pieces = text.split('%').enumerate().map(|(at, piece)| match piece.split_at_checked(2) {
        Some((code, rest)) if at > 0 && code.bytes().all(|byte| byte.is_ascii_hexdigit()) => rest,
        _ => piece,
    });
    pieces.into_iter().collect::<Vec<_>>().join(" ")
}

#[cfg(test)]
mod tests {
    use super::*;

    const TRACE: &str = "0af7651916cd43dd8448eb211c80319c";

    #[test]
    fn ids_are_found_as_people_paste_them() {
        for text in [
            &TRACE.to_uppercase(),
            &format!("traceparent: 00-{TRACE}-00f067aa0ba902b7-01"),
            &TRACE[1..],
            &format!("0x{TRACE}"),
            &format!(
                "https://grafana.example/explore?panes=%7B%22query%22:%22{TRACE}%22,%22from%22:%221795359600000%22%7D"
            ),
            "0af76519-16cd-43dd-8448-eb211c80319c",
            "Root=1-0af76519-16cd43dd8448eb211c80319c;Parent=53995c3f42cd8ad8;Sampled=1",
        ] {
            assert_eq!(TraceOrSpanId::parse(text).unwrap().label_name_and_value(), ("trace_id", TRACE), "{text}");
        }
        for text in ["", "checkout", "0000000000000000", "1795359600000"] {
            assert!(TraceOrSpanId::parse(text).is_err(), "{text}");
        }
    }

    #[test]
    fn a_line_of_a_log_says_which_id_is_the_trace() {
        let uuid = "0b7f3c52-91de-4a68-b3c4-5e2d8a907f11";
        let other = uuid.replace('-', "");
        for text in [
            format!(r#"level=warn msg="slow" request_id={uuid} trace_id={TRACE}"#),
            format!(r#"{{"requestId":"{other}","spanId":"b7ad6b7169203331","traceId":"{TRACE}"}}"#),
            format!("cpu=100% trace.id={TRACE} session={other}"),
            format!("etag {other} X-B3-TraceId: {TRACE}"),
            format!("{other} projects/shop/traces/{TRACE}"),
            format!("{other} 00-{TRACE}-00f067aa0ba902b7-01"),
            format!("TRACE {uuid} trace_id={TRACE}"),
            format!("1795359600123456789 {uuid} [shop,{TRACE},b7ad6b7169203331] slow"),
            format!("user_id={other} {TRACE}"),
        ] {
            assert_eq!(TraceOrSpanId::parse(&text).unwrap().label_name_and_value(), ("trace_id", TRACE), "{text}");
        }
    }

    #[test]
    fn a_key_counts_more_than_the_length_of_an_id() {
        let first = |text: String| TraceOrSpanId::parse(&text).unwrap();
        let span = TraceOrSpanId::Span("b7ad6b7169203331".to_owned());
        assert_eq!(first(format!("request_id={TRACE} parent_span_id=00f067aa0ba902b7 span_id=b7ad6b7169203331")), span);
        let short_trace = TraceOrSpanId::Trace(format!("{:0>32}", "f067aa0ba902b7"));
        assert_eq!(first(format!("request_id={TRACE} traceId=00f067aa0ba902b7")), short_trace);
        assert_eq!(first(format!("request_id={TRACE} dd.trace_id=67667974448284343")), short_trace);
        let readings = TraceOrSpanId::list_readings(&format!("span_id=b7ad6b7169203331 trace_id={TRACE}")).unwrap();
        assert!(readings[1..].contains(&span), "some profilers send only span ids");
    }

    #[test]
    fn a_line_of_spring_boot_keeps_its_span() {
        let span = TraceOrSpanId::Span("b7ad6b7169203331".to_owned());
        let read = |text: String| TraceOrSpanId::list_readings(&text).unwrap();
        let readings = read(format!("WARN 8 --- [shop] [nio-8080-exec-5] [{TRACE}-b7ad6b7169203331] Cart : slow"));
        assert!(readings[0] == TraceOrSpanId::Trace(TRACE.to_owned()) && readings.contains(&span), "{readings:?}");
        assert!(!read(format!("b3: {TRACE}-b7ad6b7169203331")).contains(&span), "a header has the caller's span");
    }

    #[test]
    fn all_ids_of_a_text_are_listed_once() {
        let ids = RequestIds::find(&format!("trace={} span b7ad6b7169203331, b7ad6b7169203331", TRACE.to_uppercase()));
        assert_eq!(ids, RequestIds { traces: vec![TRACE.to_owned()], spans: vec!["b7ad6b7169203331".to_owned()] });
        assert_eq!(
            RequestIds::find(&format!("00-{TRACE}-b7ad6b7169203331-01")),
            RequestIds { spans: Vec::new(), ..ids }
        );
        assert_eq!(RequestIds::find("deadbeef"), RequestIds::default());
    }

    #[test]
    fn a_short_id_can_be_a_span_or_a_trace() {
        let span = TraceOrSpanId::Span("00f067aa0ba902b7".to_owned());
        let trace = TraceOrSpanId::Trace("000000000000000000f067aa0ba902b7".to_owned());
        assert_eq!(TraceOrSpanId::list_readings(" 00f067aa0ba902b7\n").unwrap(), [span.clone(), trace.clone()]);
        assert_eq!(TraceOrSpanId::list_readings("67667974448284343").unwrap()[..2], [trace, span]);
    }
}
