//! Reads the id of a request as people paste it from a tracing system, a header, a log or an address.

use flamelake_model::StatusError;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

/// A shorter word is not taken for an id whose leading zeros were removed, because it is more likely a time or a count.
const DIGITS_MIN: usize = 14;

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

impl RequestIds {
    /// Finds all ids in a text.
    pub fn find(text: &str) -> Self {
        let mut ids = Self::default();
        for word in list_id_words(text) {
            let (list, id) = match list_readings_of_word(&word).swap_remove(0) {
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
    /// Only the longest id in the text counts.
    pub fn list_readings(text: &str) -> Result<Vec<Self>, StatusError> {
        let word = list_id_words(text).into_iter().rev().max_by_key(String::len).ok_or_else(|| {
            StatusError::invalid_argument(
                "invalid trace or span id: the id must be a trace id (32 hex digits), a span id (16 hex digits) or a W3C traceparent \
                 header, and must not be all zeros",
            )
        })?;
        Ok(list_readings_of_word(&word))
    }

    /// Returns the name and the value of the label that selects the samples of this request.
    pub fn label_name_and_value(&self) -> (&'static str, &str) {
        match self {
            Self::Trace(id) => ("trace_id", id),
            Self::Span(id) => ("span_id", id),
        }
    }
}

/// Lists the ids that one word can mean, the most likely first.
fn list_readings_of_word(word: &str) -> Vec<TraceOrSpanId> {
    use TraceOrSpanId::{Span, Trace};
    // Tempo and Jaeger remove leading zeros, and Zipkin's trace ids have only 64 bits.
    let mut readings = Vec::from_iter((word.len() <= 16).then(|| Span(format!("{word:0>16}"))));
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

/// Lists the words of a text that can be an id, in lower case. It removes `0x` and the escapes of addresses, and joins the parts of a UUID or
/// an id of AWS X-Ray.
fn list_id_words(text: &str) -> Vec<String> {
    let text = text.to_ascii_lowercase();
    let unescaped =
        text.split('%').enumerate().map(|(at, piece)| if at == 0 { piece } else { piece.get(2..).unwrap_or_default() });
    let mut words = Vec::new();
    for group in unescaped.flat_map(|piece| piece.split(|char: char| !char.is_ascii_alphanumeric() && char != '-')) {
        let parts = Vec::from_iter(group.split('-').map(|part| part.strip_prefix("0x").unwrap_or(part)));
        match Vec::from_iter(parts.iter().map(|part| part.len()))[..] {
            [8, 4, 4, 4, 12] => words.push(parts.concat()),
            [1, 8, 24] => words.push(parts[1..].concat()),
            // The span in a `traceparent` or a `b3` header belongs to the caller, and has no samples.
            [2, 32, 16, ..] => words.push(parts[1].to_owned()),
            [32, 16, ..] => words.push(parts[0].to_owned()),
            _ => words.extend(parts.into_iter().map(str::to_owned)),
        }
    }
    words.retain(|word| {
        (DIGITS_MIN..=32).contains(&word.len())
            && word.bytes().all(|byte| byte.is_ascii_hexdigit())
            && word.contains(|char| char != '0')
    });
    words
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
