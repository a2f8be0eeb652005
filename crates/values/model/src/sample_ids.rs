//! The labels that hold the id of a span, a trace or a profile, and how selectors match them (docs/compatibility/query.md#selectors).
//!
//! Such a label has a new value for each request, so it is stored with the samples and does not create a series. A series can still have a
//! label of the same name, for example in old data. If the series has the label, a matcher tests that label. Otherwise it tests the id of
//! each sample.

use std::fmt::Write as _;

use hex::FromHex;

use crate::selector::{MatchOp, Matcher, Selector};
use crate::{Labels, ProfileId};

/// A label that holds the id of a span, a trace or a profile. Its value is stored with the samples instead of creating a series.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum CorrelationIdLabel {
    /// `span_id`: 16 hex digits.
    Span,
    /// `trace_id`: 32 hex digits.
    Trace,
    /// The label `profile_id`, in which older SDKs send the span id. In a selector, its value can also be the UUID of a stored profile.
    Profile,
    /// The label `span id` of Datadog's tracers, which holds the span's id in decimal.
    DatadogSpan,
    /// The label `local root span id` of Datadog's tracers, in decimal. It identifies a request within one service, so it is stored as the
    /// sample's trace id.
    DatadogRoot,
}

/// The value of a [`CorrelationIdLabel`], in the form in which it is stored.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum CorrelationId {
    /// A span id. Its 16 hex digits are decoded to 8 bytes, which are read as a little-endian number.
    Span(u64),
    /// A trace id. Its 32 hex digits are decoded to 16 bytes.
    Trace([u8; 16]),
    /// The id of a stored profile.
    Profile(ProfileId),
}

/// The ids of one sample. Zero means that the sample has no span or no trace.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct CorrelationIds {
    /// The profile that holds the sample.
    pub profile: ProfileId,
    /// The span id, encoded as in [`CorrelationId::Span`].
    pub span: u64,
    /// The trace id, encoded as in [`CorrelationId::Trace`].
    pub trace: [u8; 16],
}

impl CorrelationIdLabel {
    /// Returns the label with this name, or `None` for an ordinary label.
    pub fn from_name(name: &[u8]) -> Option<Self> {
        match name {
            b"span_id" => Some(Self::Span),
            b"trace_id" => Some(Self::Trace),
            b"profile_id" => Some(Self::Profile),
            b"span id" => Some(Self::DatadogSpan),
            b"local root span id" => Some(Self::DatadogRoot),
            _ => None,
        }
    }

    /// Parses a value of the label. Returns `None` if it is not an id, or is zero.
    pub fn parse_value(self, text: &[u8]) -> Option<CorrelationId> {
        let span = || FromHex::from_hex(text).ok().map(|bytes| CorrelationId::Span(u64::from_le_bytes(bytes)));
        let id = match self {
            Self::Span => span(),
            Self::Trace => FromHex::from_hex(text).ok().map(CorrelationId::Trace),
            Self::Profile => {
                span().or_else(|| ProfileId::parse(str::from_utf8(text).ok()?).map(CorrelationId::Profile))
            }
            Self::DatadogSpan => decimal(text).map(|number| CorrelationId::Span(number.swap_bytes())),
            Self::DatadogRoot => decimal(text).map(|number| CorrelationId::Trace(u128::from(number).to_be_bytes())),
        };
        id.filter(|id| *id != CorrelationId::Span(0) && *id != CorrelationId::Trace([0; 16]))
    }

    /// Returns the value that a sample has for the label, which is empty if the sample lacks the id.
    fn text(self, ids: &CorrelationIds) -> String {
        let span = ids.span.swap_bytes();
        let trace = u128::from_be_bytes(ids.trace);
        let mut text = String::new();
        let written = match self {
            Self::Span | Self::Profile if span != 0 => write!(text, "{span:016x}"),
            Self::Trace if trace != 0 => write!(text, "{trace:032x}"),
            Self::DatadogSpan if span != 0 => write!(text, "{span}"),
            Self::DatadogRoot if trace != 0 && trace >> 64 == 0 => write!(text, "{trace}"),
            _ => Ok(()),
        };
        written.expect("writing to a String");
        text
    }
}

/// Parses a decimal id. It rejects a sign and leading zeros, so that [`CorrelationIdLabel::text`] later reproduces exactly the text that the
/// client sent. Regular expressions are matched against that text.
fn decimal(text: &[u8]) -> Option<u64> {
    text.first().filter(|digit| (b'1'..=b'9').contains(digit))?;
    str::from_utf8(text).ok()?.parse().ok()
}

/// A matcher on a span id, trace id or profile id. Unlike an ordinary label matcher, it can accept some samples of a series and reject
/// others.
#[derive(Clone, Debug)]
pub struct CorrelationIdMatcher {
    matcher: Matcher,
    label: CorrelationIdLabel,
    /// The id that a `=` or `!=` matcher compares with, in parsed form. It avoids formatting the id of each sample as text.
    id: Option<CorrelationId>,
}

impl CorrelationIdMatcher {
    /// Creates a matcher that tests the ids of samples. Returns `None` if `matcher` is not on a span, trace or profile id, or gives the
    /// same result for all samples.
    pub fn new(matcher: &Matcher) -> Option<Self> {
        let label = CorrelationIdLabel::from_name(matcher.name().as_bytes())?;
        let value = matcher.value();
        let id = match matcher.op() {
            MatchOp::Matches | MatchOp::MatchesNot if value == ".*" => return None,
            MatchOp::Equal | MatchOp::NotEqual if !value.is_empty() => Some(label.parse_value(value.as_bytes())?),
            _ => None,
        };
        Some(Self { matcher: matcher.clone(), label, id })
    }

    /// Lists the matchers of a selector that test the span id, trace id or profile id of each sample.
    pub fn from_selector(selector: &Selector) -> Vec<Self> {
        selector.matchers().iter().filter_map(Self::new).collect()
    }

    /// Whether the matcher must be tested on each sample of this series. It need not be if the series itself has the label, because that
    /// value applies to all its samples.
    pub fn needs_per_sample_check(&self, series_labels: &Labels) -> bool {
        series_labels.get(self.matcher.name()).is_none()
    }

    /// Whether a sample with these ids satisfies the matcher.
    pub fn accepts(&self, ids: &CorrelationIds) -> bool {
        let is_positive = matches!(self.matcher.op(), MatchOp::Equal | MatchOp::Matches);
        let names = |text: &str| self.matcher.matches_value(text) == is_positive;
        let is_named = match self.id {
            Some(CorrelationId::Span(span)) => ids.span == span,
            Some(CorrelationId::Trace(trace)) => ids.trace == trace,
            Some(CorrelationId::Profile(profile)) => ids.profile == profile,
            None => {
                names(&self.label.text(ids))
                    || (self.label == CorrelationIdLabel::Profile && names(&ids.profile.to_string()))
            }
        };
        is_named == is_positive
    }
}

/// Whether a series can have samples that pass the matcher. Use this instead of comparing the series' label directly: span, trace and
/// profile ids may be stored with the samples and not as labels.
pub fn may_have_matching_samples(matcher: &Matcher, series_labels: &Labels) -> bool {
    match series_labels.get(matcher.name()) {
        Some(value) => matcher.matches_value(value),
        None => matcher.matches_value("") || CorrelationIdMatcher::new(matcher).is_some(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const TRACE: &str = "0af7651916cd43dd8448eb211c80319c";
    const UUID: &str = "0f5ac8f2-4d9c-4b1a-9d41-2f6d3c0f0001";

    /// Returns the names of the samples that pass, in a series without any of these labels.
    fn passing(selector: &str) -> String {
        let none = CorrelationIds { profile: ProfileId([7; 16]), span: 0, trace: [0; 16] };
        let trace = u128::from_str_radix(TRACE, 16).unwrap().to_be_bytes();
        let samples = [
            ("otel", CorrelationIds { span: 0xb7ad_6b71_6920_3331_u64.swap_bytes(), trace, ..none }),
            ("dd", CorrelationIds { span: 255_u64.swap_bytes(), trace: 52_u128.to_be_bytes(), ..none }),
            ("plain", CorrelationIds { profile: ProfileId::parse(UUID).unwrap(), ..none }),
        ];
        let selector = Selector::parse(selector).unwrap();
        let is_admitted =
            selector.matchers().iter().all(|matcher| may_have_matching_samples(matcher, &Labels::default()));
        let matchers = CorrelationIdMatcher::from_selector(&selector);
        let passing = samples.iter().filter(|(_, ids)| is_admitted && matchers.iter().all(|one| one.accepts(ids)));
        passing.map(|(name, _)| *name).collect::<Vec<_>>().join(" ")
    }

    #[test]
    fn every_operator_tests_the_samples() {
        for (selector, expected) in [
            (r#"{span_id="B7AD6B7169203331"}"#, "otel"),
            (r#"{span_id!="b7ad6b7169203331"}"#, "dd plain"),
            (r#"{span_id=~"b7ad6b7169203331|00000000000000ff"}"#, "otel dd"),
            (r#"{span_id!~"b7.*"}"#, "dd plain"),
            (r#"{span_id!=""}"#, "otel dd"),
            (r#"{span_id=""}"#, "plain"),
            (r#"{span_id=~".*"}"#, "otel dd plain"),
            (r#"{span_id="junk"}"#, ""),
            (r#"{span_id!="junk"}"#, "otel dd plain"),
            (&format!(r#"{{trace_id="{TRACE}"}}"#), "otel"),
            (&format!(r#"{{trace_id="{TRACE}",span_id="00000000000000ff"}}"#), ""),
            (r#"{profile_id="b7ad6b7169203331"}"#, "otel"),
            (&format!(r#"{{profile_id="{UUID}"}}"#), "plain"),
            (&format!(r#"{{profile_id=~"{UUID}|b7ad6b7169203331"}}"#), "otel plain"),
            (r#"{profile_id!=""}"#, "otel dd"),
            (r#"{"span id"="255"}"#, "dd"),
            (r#"{"span id"=~"25[0-9]"}"#, "dd"),
            (r#"{"local root span id"="52"}"#, "dd"),
            (r#"{"local root span id"!=""}"#, "dd"),
        ] {
            assert_eq!(passing(selector), expected, "{selector}");
        }
    }

    #[test]
    fn a_label_of_the_series_decides_for_all_its_samples() {
        let series = Labels::from_pairs([("span id", "255")]);
        let matcher = |value| Matcher::new("span id", MatchOp::Equal, value).unwrap();
        assert!(
            may_have_matching_samples(&matcher("255"), &series) && !may_have_matching_samples(&matcher("256"), &series)
        );
        assert!(!CorrelationIdMatcher::new(&matcher("255")).unwrap().needs_per_sample_check(&series));
    }
}
