//! Writes the sentences about the levels of a service. What they say about functions comes from the comparison.

use flamelake_model::{HOUR_MS, MINUTE_MS};

use super::difference::{Difference, DifferenceKind};
use super::history::LevelHistory;
use crate::amount::{format_aggregated_value, format_count_with_noun};

impl Difference {
    /// Returns a sentence with the figures and the duration of the difference. `title` names the kind of measurement.
    ///
    /// It gives no time of day, because only the client knows the reader's time zone.
    pub fn describe(&self, title: &str, value_unit: &str) -> String {
        let [value, usual] = [self.value, self.usual].map(|value| format_aggregated_value(value, value_unit));
        let place = self.pod.as_ref().map(|pod| format!(" on {pod}")).unwrap_or_default();
        let length = format_length(self.span.until_ms - self.since_ms.unwrap_or(self.span.from_ms));
        let time = match (self.since_ms, self.is_ongoing) {
            (None, _) => format!("for at least {length}"),
            (Some(_), true) => format!("for {length} so far"),
            (Some(_), false) => format!("for {length}"),
        };
        match self.kind {
            DifferenceKind::Silence => format!("The service sent no profiles {time}. {title}: {usual} is usual."),
            DifferenceKind::Growth => {
                let scope = if self.pod.is_some() { "" } else { " per process" };
                format!("{title}{place}: steady growth from {usual} to {value}{scope}, {time}.")
            }
            _ if self.baseline.is_none() => {
                format!("{title}{place}: {value} where the other pods have {usual}, {time}.")
            }
            _ => format!("{title}{place}: {value} where {usual} is usual, {time}."),
        }
    }
}

impl LevelHistory {
    /// Whether there are enough profiles to say what is usual.
    pub fn has_usual_level(&self) -> bool {
        !self.days.is_empty() || self.find_last_calm_level().is_some()
    }
}

/// Returns the sentence that says what an overview has compared with what. Each entry has the title of a kind of measurement.
pub fn describe_what_was_compared(kinds: &[(String, &LevelHistory)]) -> String {
    let compared = Vec::from_iter(kinds.iter().filter(|(_, history)| history.has_usual_level()));
    let Some((_, first)) = compared.first() else {
        return "Nothing could be compared yet, because that needs more than three minutes of profiles.".to_owned();
    };
    let before_ms = first.today.total.lifetime().map_or(0, |life| first.range.from_ms - life.from_ms);
    let mut references = vec![match before_ms {
        ..MINUTE_MS => "the earlier part of the range".to_owned(),
        _ => format!("the {} before the range", format_length(before_ms)),
    }];
    match Vec::from_iter(first.days.keys())[..] {
        [] => {}
        [1] => references.push("the same time yesterday".to_owned()),
        ref days => references.push(format!("the same time on {}", format_count_with_noun(days.len(), "earlier day"))),
    }
    let titles = Vec::from_iter(compared.iter().map(|(title, _)| title.as_str())).join(", ");
    let pods = if first.today.pods.len() > 1 { ", and each pod with the others" } else { "" };
    format!("Compared {titles} with {}{pods}.", references.join(" and "))
}

fn format_length(ms: i64) -> String {
    match ms {
        ..MINUTE_MS => "under a minute".to_owned(),
        _ if ms < 2 * HOUR_MS => format_count_with_noun((ms + MINUTE_MS / 2) / MINUTE_MS, "minute"),
        _ => format_count_with_noun((ms + HOUR_MS / 2) / HOUR_MS, "hour"),
    }
}
