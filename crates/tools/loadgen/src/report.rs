//! Reports the figures as a table and as JSON. There are ratios only if a second server was measured in the same run.

use std::fmt::Write as _;

use serde::Serialize;

/// One measured value, which is one row of the report.
#[derive(Clone, Debug, Default, Serialize)]
pub(crate) struct Measurement {
    pub(crate) name: String,
    pub(crate) value: f64,
    pub(crate) unit: &'static str,
    /// The same measurement on the reference server, if there is one.
    pub(crate) reference: Option<f64>,
    /// How many times better the value is than that of the reference server. Below 1 means worse.
    pub(crate) times_better: Option<f64>,
    /// The median of the server's CPU time per query, in milliseconds.
    pub(crate) cpu_ms: Option<f64>,
    /// The reference server's CPU time for the query, divided by this server's. With 2, this server needs half as much.
    pub(crate) cpu_times_better: Option<f64>,
    /// The response time of the first (cold) run in milliseconds. This run is excluded from the median.
    pub(crate) first_ms: Option<f64>,
    /// The server's CPU time for the first (cold) run of the query, in milliseconds.
    pub(crate) first_cpu_ms: Option<f64>,
    /// A summary of the query's first answer.
    pub(crate) answer: Option<String>,
    /// The size of the query's first response, in bytes.
    pub(crate) answer_bytes: Option<usize>,
}

impl Measurement {
    pub(crate) fn new(name: &str, value: f64, unit: &'static str) -> Self {
        Self { name: name.to_owned(), value, unit, ..Self::default() }
    }

    fn compare(&mut self, reference: &Self) {
        let ratio = |above: f64, below: f64| (below > 0.0).then(|| above / below);
        self.reference = Some(reference.value);
        self.times_better = match self.unit {
            "1/s" => ratio(self.value, reference.value),
            "ms" | "MB" | "B" => ratio(reference.value, self.value),
            _ => None,
        };
        self.cpu_times_better = reference.cpu_ms.zip(self.cpu_ms).and_then(|(theirs, ours)| ratio(theirs, ours));
    }
}

/// The measurements of one server.
#[derive(Debug, Default, Serialize)]
pub(crate) struct Measurements(Vec<Measurement>);

impl Measurements {
    pub(crate) fn add(&mut self, name: &str, value: f64, unit: &'static str) {
        self.push(Measurement::new(name, value, unit));
    }

    pub(crate) fn push(&mut self, figure: Measurement) {
        self.0.push(figure);
    }

    fn find(&self, name: &str) -> Option<&Measurement> {
        self.0.iter().find(|figure| figure.name == name)
    }
}

/// All measurements of one run of the load generator.
#[derive(Debug, Serialize)]
pub(crate) struct Report {
    scale: usize,
    /// The end of the load's time range, in nanoseconds since the Unix epoch.
    now: i64,
    figures: Measurements,
    /// The measurements of the reference server. The list is empty if there is no such server.
    reference_figures: Measurements,
}

impl Report {
    pub(crate) fn new(scale: usize, now: i64, mut figures: Measurements, reference_figures: Measurements) -> Self {
        for figure in &mut figures.0 {
            if let Some(reference) = reference_figures.find(&figure.name) {
                figure.compare(reference);
            }
        }
        Self { scale, now, figures, reference_figures }
    }

    /// Formats the report as a Markdown table.
    pub(crate) fn table(&self) -> String {
        let mut table = format!("scale {}\n\n", self.scale);
        table.push_str(
            "| figure | reference | ours | times better | CPU | answer | CPU of the reference | times better |\n",
        );
        table.push_str("|---|---|---|---|---|---|---|---|\n");
        let number = |value: Option<f64>| value.map_or_else(String::new, round);
        let millis = |value: Option<f64>| value.map_or_else(String::new, |ms| format!("{} ms", round(ms)));
        for figure in &self.figures.0 {
            let reference = self.reference_figures.find(&figure.name);
            let mut answer = figure.answer.clone().unwrap_or_default();
            if let Some(other) = reference.and_then(|other| other.answer.as_ref()).filter(|other| **other != answer) {
                answer = format!("{answer}; reference: {other}");
            }
            let cells = [
                figure.name.clone(),
                number(figure.reference),
                format!("{} {}", round(figure.value), figure.unit),
                number(figure.times_better),
                millis(figure.cpu_ms),
                answer,
                millis(reference.and_then(|reference| reference.cpu_ms)),
                number(figure.cpu_times_better),
            ];
            writeln!(table, "| {} |", cells.join(" | ")).expect("writing to a String");
        }
        table
    }

    /// Formats the report as JSON.
    pub(crate) fn json(&self) -> String {
        serde_json::to_string_pretty(self).expect("the report can be serialised as JSON")
    }
}

/// Returns a percentile of the values, or zero if the slice is empty. `part` is a fraction, so 0.99 gives the 99th percentile.
pub(crate) fn percentile(values: &[f64], part: f64) -> f64 {
    let mut sorted = values.to_vec();
    sorted.sort_unstable_by(f64::total_cmp);
    let at = (sorted.len() as f64 * part).ceil() as usize;
    sorted.get(at.saturating_sub(1)).copied().unwrap_or_default()
}

/// Formats a value with about three significant digits.
fn round(value: f64) -> String {
    let digits = if value >= 100.0 {
        0
    } else if value >= 10.0 {
        1
    } else {
        2
    };
    format!("{value:.digits$}")
}

#[cfg(test)]
mod tests {
    use super::*;

    fn figures(per_second: f64, ms: f64) -> Measurements {
        let mut figures = Measurements::default();
        figures.add("profiles per CPU second", per_second, "1/s");
        figures.push(Measurement { cpu_ms: Some(ms / 2.0), ..Measurement::new("flame graph", ms, "ms") });
        figures.add("pushes refused", 0.0, "");
        figures
    }

    #[test]
    fn more_or_less_is_better() {
        let report = Report::new(1, 0, figures(254.0, 50.0), figures(127.0, 500.0));
        let times: Vec<_> = report.figures.0.iter().map(|figure| figure.times_better).collect();
        assert_eq!(times, [Some(2.0), Some(10.0), None]);
        let row = "| flame graph | 500 | 50.0 ms | 10.0 | 25.0 ms |  | 250 ms | 10.0 |";
        assert!(report.table().contains(row), "{}", report.table());
    }

    #[test]
    fn one_server_has_no_ratios() {
        let report = Report::new(1, 0, figures(254.0, 50.0), Measurements::default());
        for figure in report.figures.0 {
            assert_eq!((figure.reference, figure.times_better, figure.cpu_times_better), (None, None, None));
        }
    }
}
