//! The columns in which the terminal, MCP and Slack show a finding.

use flamelake_comparison::judge::explanation::CostGrowthExplanation;
use flamelake_readings::report::SourceFileLine;

use super::{Finding, Harm};

/// Says when a trouble showed: `since 14:05`, or `from 14:05 to 14:20` if it is over.
pub fn describe_period(since: &str, end: Option<&str>) -> String {
    end.map_or_else(|| format!("since {since}"), |end| format!("from {since} to {end}"))
}

/// Lists the call path of a `function` that a comparison blames: the own code that calls it, the function, and where its additional cost
/// is spent. The path is empty if the comparison names no other function.
pub fn list_blamed_path(function: &str, explanation: &CostGrowthExplanation) -> Vec<String> {
    let CostGrowthExplanation { called_by, calls, spent_in, .. } = explanation;
    list_path_through(function, &[called_by.as_str(), function, calls.as_str(), spent_in.as_str()])
}

/// Lists `frames` without empty and repeated ones. The path is empty if it would say no more than `function` does.
pub(crate) fn list_path_through(function: &str, frames: &[&str]) -> Vec<String> {
    let mut path: Vec<_> = frames.iter().copied().filter(|frame| !frame.is_empty()).map(str::to_owned).collect();
    path.dedup();
    if function.is_empty() || path.len() == 1 { Vec::new() } else { path }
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
    fn a_blamed_function_stands_between_its_caller_and_its_costly_callees() {
        for (function, [called_by, calls, spent_in], expected) in [
            ("price", ["", "", "json.Marshal"], "price json.Marshal"),
            ("price", ["", "audit", "log.Print"], "price audit log.Print"),
            ("price", ["", "log.Print", "log.Print"], "price log.Print"),
            ("json.indent", ["price", "", ""], "price json.indent"),
            ("price", ["", "", ""], ""),
            ("", ["", "audit", "log.Print"], ""),
        ] {
            let [called_by, calls, spent_in] = [called_by, calls, spent_in].map(str::to_owned);
            let explanation = CostGrowthExplanation { called_by, calls, spent_in, ..CostGrowthExplanation::default() };
            assert_eq!(list_blamed_path(function, &explanation).join(" "), expected);
        }
    }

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
