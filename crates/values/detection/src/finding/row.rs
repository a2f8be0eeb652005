//! The columns in which the terminal, MCP and Slack show a finding.

use super::{Finding, Harm};

impl Finding {
    /// Returns the cause in one line: `releases · release_json, app.py:34 · CPU 0.58 → 1.6 cores · since 14:05`. The caller formats the
    /// `title` and the time `since`.
    pub fn write_row(&self, title: &str, since: &str) -> String {
        let place = self.place.as_ref().map(ToString::to_string).unwrap_or_default();
        let file_and_line = place.rsplit(['/', '\\']).next().unwrap_or_default();
        let code =
            Vec::from_iter([&self.function, file_and_line].into_iter().filter(|part| !part.is_empty())).join(", ");
        let since = format!("since {}{since}", if self.is_onset_known { "" } else { "before " });
        let columns = [title, self.harm.map_or("", Harm::describe), &code, &self.change, &since];
        Vec::from_iter(columns.into_iter().filter(|column| !column.is_empty())).join(" · ")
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
        let harmful = Finding { harm: Some(Harm::PileUp), ..finding };
        assert!(harmful.write_row("releases", "14:05").starts_with("releases · harm: requests pile up · release_json"));
        let silence = Finding { change: "No profiles".to_owned(), ..Finding::default() };
        assert_eq!(silence.write_row("cart", "11:00"), "cart · No profiles · since before 11:00");
    }

    #[test]
    fn a_finding_that_an_older_release_stored_has_a_known_onset() {
        assert!(serde_json::from_str::<Finding>(r#"{"since_ms": 5}"#).unwrap().is_onset_known);
    }
}
