//! The columns in which the terminal, MCP and Slack show a finding, and the rule by which one cause gets one row.

use flamelake_model::{HOUR_MS, is_gauge_profile_type};

use super::{Finding, FindingKind};

/// A regression or an outlier that began this long before an incident does not explain it. Something has made it worse since.
const EXPLAINED_WITHIN_MS: i64 = 3 * HOUR_MS;

impl Finding {
    /// Returns the cause in one line: `releases · release_json, app.py:34 · CPU 0.58 → 1.6 cores · since 14:05`. The caller formats the
    /// `title` and the time `since`.
    pub fn write_row(&self, title: &str, since: &str) -> String {
        let place = self.place.as_ref().map(ToString::to_string).unwrap_or_default();
        let file_and_line = place.rsplit(['/', '\\']).next().unwrap_or_default();
        let code =
            Vec::from_iter([&self.function, file_and_line].into_iter().filter(|part| !part.is_empty())).join(", ");
        let since = format!("since {}{since}", if self.is_onset_known { "" } else { "before " });
        Vec::from_iter([title, &code, &self.change, &since].into_iter().filter(|column| !column.is_empty())).join(" · ")
    }

    /// Whether this regression, leak or outlier has the same cause as a stored `incident`.
    pub fn explains(&self, incident: &Self) -> bool {
        let functions = [&incident.function].into_iter().chain(&incident.other_functions);
        let since_ms = incident.is_onset_known.then_some(incident.since_ms);
        let has_outlasted =
            self.resolved_ms.is_none_or(|at_ms| incident.resolved_ms.is_some() && at_ms >= incident.since_ms);
        self.service == incident.service
            && self.since_ms <= incident.seen_ms
            && has_outlasted
            && self.explains_cost(functions, is_gauge_profile_type(&incident.profile_type), since_ms)
    }

    /// Whether the finding explains a cost in one of the `functions`. `is_held` says whether that is memory or goroutines.
    pub(crate) fn explains_cost<'a>(
        &self,
        mut functions: impl Iterator<Item = &'a String>,
        is_held: bool,
        since_ms: Option<i64>,
    ) -> bool {
        let is_named = !self.function.is_empty() && functions.any(|function| *function == self.function);
        match self.kind {
            FindingKind::Leak => is_held && (is_named || self.function.is_empty()),
            FindingKind::Regression | FindingKind::Outlier => {
                is_named && since_ms.is_none_or(|since_ms| since_ms < self.since_ms + EXPLAINED_WITHIN_MS)
            }
            FindingKind::Advice | FindingKind::Incident | FindingKind::Restarts => false,
        }
    }
}

#[cfg(test)]
mod tests {
    use flamelake_readings::report::SourceFileLine;

    use super::*;

    #[test]
    fn a_row_has_the_cause_first_and_no_empty_columns() {
        let finding = Finding {
            function: "release_json".to_owned(),
            place: Some(SourceFileLine { file: "/srv/app.py".to_owned(), line: 34 }),
            change: "CPU 0.580 → 1.60 cores".to_owned(),
            is_onset_known: true,
            ..Finding::default()
        };
        assert_eq!(
            finding.write_row("releases", "14:05"),
            "releases · release_json, app.py:34 · CPU 0.580 → 1.60 cores · since 14:05"
        );
        let silence = Finding { change: "No profiles".to_owned(), ..Finding::default() };
        assert_eq!(silence.write_row("cart", "11:00"), "cart · No profiles · since before 11:00");
    }

    #[test]
    fn a_finding_that_an_older_release_stored_has_a_known_onset() {
        assert!(serde_json::from_str::<Finding>(r#"{"since_ms": 5}"#).unwrap().is_onset_known);
    }
}
