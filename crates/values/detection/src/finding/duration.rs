//! The words with which a sentence says how long a trouble has lasted, such as `for 6 minutes so far`.
//!
//! The detector writes a sentence only while it sees the trouble. A finding lives longer, so these words are renewed when it is read.

use flamelake_model::{HOUR_MS, MINUTE_MS};
use flamelake_readings::amount::format_count_with_noun;

use super::Finding;

const START: &str = " for ";

/// Formats a length of time in whole minutes, or from two hours on in whole hours.
pub(crate) fn format_length(ms: i64) -> String {
    match ms < 2 * HOUR_MS {
        true => format_count_with_noun(ms / MINUTE_MS, "minute"),
        false => format_count_with_noun(ms / HOUR_MS, "hour"),
    }
}

/// Returns the words for a trouble of this length. They must end their sentence, or they are not renewed.
pub(crate) fn describe_duration(length_ms: i64, is_onset_known: bool, is_ongoing: bool) -> String {
    let length = format_length(length_ms);
    match (is_onset_known, is_ongoing) {
        (false, _) => format!("for at least {length}"),
        (true, true) => format!("for {length} so far"),
        (true, false) => format!("for {length}"),
    }
}

/// Returns what follows a duration at the start of `text`, which comes after [`START`].
fn skip_duration(text: &str) -> Option<&str> {
    let number = text.strip_prefix("at least ").unwrap_or(text);
    let noun =
        number.strip_prefix(|char: char| char.is_ascii_digit())?.trim_start_matches(|it: char| it.is_ascii_digit());
    let rest = [" minutes", " minute", " hours", " hour"].into_iter().find_map(|unit| noun.strip_prefix(unit))?;
    Some(rest.strip_prefix(" so far").unwrap_or(rest)).filter(|rest| rest.starts_with('.'))
}

impl Finding {
    /// Makes the summary of an incident state the finding's own duration.
    pub(super) fn renew_duration(&mut self) {
        if !self.kind.is_incident() {
            return;
        }
        let length_ms = (self.resolved_ms.unwrap_or(self.seen_ms) - self.since_ms).max(0);
        let words = describe_duration(length_ms, self.is_onset_known, self.resolved_ms.is_none());
        let mut parts = self.summary.split(START);
        let first = parts.next().unwrap_or_default().to_owned();
        self.summary = parts.fold(first, |text, part| match skip_duration(part) {
            Some(rest) => format!("{text} {words}{rest}"),
            None => format!("{text}{START}{part}"),
        });
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::finding::FindingKind;

    #[test]
    fn a_summary_has_the_duration_of_its_finding() {
        let renew = |summary: &str, resolved_ms: Option<i64>| {
            let mut finding = Finding {
                kind: FindingKind::Incident,
                summary: summary.to_owned(),
                is_onset_known: true,
                seen_ms: 40 * MINUTE_MS,
                resolved_ms,
                ..Finding::default()
            };
            finding.renew_duration();
            finding.summary
        };
        for (is_onset_known, is_ongoing) in [(true, true), (true, false), (false, true)] {
            let written =
                format!("It waits for 2 locks, {}. Why?", describe_duration(MINUTE_MS, is_onset_known, is_ongoing));
            assert_eq!(renew(&written, None), "It waits for 2 locks, for 40 minutes so far. Why?");
            assert_eq!(renew(&written, Some(3 * HOUR_MS)), "It waits for 2 locks, for 3 hours. Why?");
        }
    }
}
