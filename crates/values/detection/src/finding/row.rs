//! The columns in which the terminal, MCP and Slack show a finding.

use flamelake_readings::report::SourceFileLine;

use super::{Finding, Harm};

/// Says when a trouble showed: `since 14:05`, or `from 14:05 to 14:20` if it is over.
pub fn describe_period(since: &str, end: Option<&str>) -> String {
    end.map_or_else(|| format!("since {since}"), |end| format!("from {since} to {end}"))
}

/// Joins the frames of a call path, with the line of its `function`: `get_releases › release_json, app.py:34 › execute`. Without a
/// path, it writes the function alone.
pub fn write_path(path: &[String], function: &str, place: Option<&SourceFileLine>) -> String {
    let place = place.map(ToString::to_string).unwrap_or_default();
    let file_and_line = place.rsplit(['/', '\\']).next().unwrap_or_default();
    let code = [function, file_and_line].into_iter().filter(|part| !part.is_empty()).collect::<Vec<_>>().join(", ");
    if !path.iter().any(|frame| frame == function) {
        return code;
    }
    let frames = path.iter().map(|frame| if frame == function { code.as_str() } else { frame.as_str() });
    frames.collect::<Vec<_>>().join(" › ")
}

impl Finding {
    /// Returns the cause in one line: `releases · release_json, app.py:34 · CPU 0.58 → 1.6 cores per pod · since 14:05`. The caller formats
    /// the `title` and the times.
    pub fn write_row(&self, title: &str, format_time: impl Fn(i64) -> String) -> String {
        let code = write_path(&self.path, &self.function, self.place.as_ref());
        let since = format!("{}{}", if self.is_onset_known { "" } else { "before " }, format_time(self.since_ms));
        let period = describe_period(&since, self.resolved_ms.map(format_time).as_deref());
        let harm = self.harm.filter(|_| self.resolved_ms.is_none());
        let columns = [title, harm.map_or("", Harm::describe), &code, &self.change, &period];
        columns.into_iter().filter(|column| !column.is_empty()).collect::<Vec<_>>().join(" · ")
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_row_has_the_cause_first_and_no_empty_columns() {
        let time = |minute: i64| format!("14:{minute:02}");
        let finding = Finding {
            since_ms: 5,
            function: "release_json".to_owned(),
            place: Some(SourceFileLine { file: "/srv/app.py".to_owned(), line: 34 }),
            change: "CPU 0.580 → 1.60 cores".to_owned(),
            is_onset_known: true,
            ..Finding::default()
        };
        assert_eq!(
            finding.write_row("releases", time),
            "releases · release_json, app.py:34 · CPU 0.580 → 1.60 cores · since 14:05"
        );
        let path = ["get_releases", "release_json", "execute"].map(str::to_owned).to_vec();
        let row = Finding { path, ..finding.clone() }.write_row("releases", time);
        assert!(row.starts_with("releases · get_releases › release_json, app.py:34 › execute · CPU"), "{row}");
        let harmful = Finding { harm: Some(Harm::PileUp), ..finding };
        assert!(harmful.write_row("releases", time).starts_with("releases · harm: requests pile up · release_json"));
        assert_eq!(
            Finding { resolved_ms: Some(20), ..harmful }.write_row("releases", time),
            "releases · release_json, app.py:34 · CPU 0.580 → 1.60 cores · from 14:05 to 14:20"
        );
        let silence = Finding { change: "No profiles".to_owned(), ..Finding::default() };
        assert_eq!(silence.write_row("cart", time), "cart · No profiles · since before 14:00");
    }

    #[test]
    fn a_finding_that_an_older_release_stored_has_a_known_onset() {
        assert!(serde_json::from_str::<Finding>(r#"{"since_ms": 5}"#).unwrap().is_onset_known);
    }
}
