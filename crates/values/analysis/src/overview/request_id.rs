//! Reads the id of a request as people paste it: a trace id, a span id or a W3C `traceparent`.

use flamelake_model::StatusError;

/// A trace id or a span id, in lower-case hexadecimal digits.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum TraceOrSpanId {
    /// A trace id, which has 32 digits.
    Trace(String),
    /// A span id, which has 16 digits.
    Span(String),
}

impl TraceOrSpanId {
    /// Finds a trace id or span id among the words of a text. If the text has both, as a `traceparent` does, the trace id is used. The span
    /// id in a `traceparent` belongs to the calling service, and has no samples.
    pub fn parse(text: &str) -> Result<Self, StatusError> {
        let find = |digits: usize| {
            let is_id = |word: &&str| word.len() == digits && word.bytes().all(|byte| byte.is_ascii_hexdigit());
            let word = text.split(|char: char| !char.is_ascii_alphanumeric()).find(is_id)?;
            word.contains(|char| char != '0').then(|| word.to_ascii_lowercase())
        };
        find(32).map(Self::Trace).or_else(|| find(16).map(Self::Span)).ok_or_else(|| {
            StatusError::invalid_argument(
                "invalid trace or span id: the id must be a trace id (32 hex digits), a span id (16 hex digits) or a W3C traceparent \
                 header, and must not be all zeros",
            )
        })
    }

    /// Returns the name and the value of the label that selects the samples of this request.
    pub fn label_name_and_value(&self) -> (&'static str, &str) {
        match self {
            Self::Trace(id) => ("trace_id", id),
            Self::Span(id) => ("span_id", id),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn ids_are_found_as_people_paste_them() {
        let trace = "4bf92f3577b34da6a3ce929d0e0e4736";
        for text in [trace.to_uppercase(), format!("traceparent: 00-{trace}-00f067aa0ba902b7-01")] {
            assert_eq!(TraceOrSpanId::parse(&text).unwrap().label_name_and_value(), ("trace_id", trace));
        }
        assert_eq!(
            TraceOrSpanId::parse(" 00f067aa0ba902b7\n").unwrap().label_name_and_value(),
            ("span_id", "00f067aa0ba902b7")
        );
        for text in ["", "checkout", "0000000000000000", &trace[1..]] {
            assert!(TraceOrSpanId::parse(text).is_err(), "{text}");
        }
    }
}
