//! Formats the result of a CI check of two builds: its outcome, a row for each benchmark, and which files were read.

use std::fmt::Write as _;

use flamelake_readings::amount::format_count_with_noun;
use flamelake_readings::percent::format_percent_change;

use super::{BenchmarkCheckReport, BenchmarkReport};
use crate::compare::{Comparison, RegressionCheckOutcome, describe_ceiling};
use crate::markup::{format_code, format_text, format_words};

/// A comment on a pull request has a limited length. `ROWS_MAX` limits its rows of benchmarks, and `NAMES_MAX` the
/// names in each list.
const ROWS_MAX: usize = 200;
const NAMES_MAX: usize = 20;

impl BenchmarkCheckReport {
    /// Whether there is more than one benchmark, so that the output must name each of them.
    pub fn has_several_benchmarks(&self) -> bool {
        self.benchmarks.len() + self.unjudged_benchmarks > 1
    }

    /// Describes the outcome of the CI check over all benchmarks. `quote_name` escapes names for the output format.
    pub fn describe_overall_outcome(&self, quote_name: impl Fn(&str) -> String) -> String {
        let Some(worst) = self.benchmarks.first() else {
            return "Cannot tell: the builds have no benchmark in common.".to_owned();
        };
        let outcome = worst.comparison.check_and_describe_regression(self.bound, &quote_name);
        if !self.has_several_benchmarks() {
            return outcome;
        }
        let count = |outcome: &str| self.benchmarks.iter().filter(|it| it.outcome == outcome).count();
        let all = format_count_with_noun(self.benchmarks.len(), "benchmark");
        let name = quote_name(&worst.name);
        match worst.comparison.check_for_regression(self.bound) {
            RegressionCheckOutcome::Slower(_) => format!("{} of {all} got slower. {name}: {outcome}", count("slower")),
            RegressionCheckOutcome::NotSlower(_) => {
                let highs = self.benchmarks.iter().filter_map(|it| it.comparison.ceiling).map(|ceiling| ceiling.high);
                let unjudged = self.describe_unjudged().map(|text| format!(" But {text}.")).unwrap_or_default();
                let faster = self.describe_faster(&quote_name).unwrap_or_default();
                format!("{} in any of {all}.{unjudged}{faster}", describe_ceiling(highs.fold(0.0, f64::max)))
            }
            _ => format!(
                "{} of {all} could not be decided, and none is clearly slower. {name}: {outcome}",
                count("cannot tell")
            ),
        }
    }

    /// Lists the benchmarks that are faster, each with its saving.
    fn list_faster(&self) -> impl Iterator<Item = (&BenchmarkReport, f64)> {
        self.benchmarks.iter().filter_map(|benchmark| Some((benchmark, benchmark.comparison.find_saving(self.bound)?)))
    }

    /// Returns sentences on the faster benchmarks, each after a space.
    fn describe_faster(&self, quote_name: impl Fn(&str) -> String) -> Option<String> {
        let (best, _) = self.list_faster().max_by(|left, right| left.1.total_cmp(&right.1))?;
        let outcome = best.comparison.check_and_describe_regression(self.bound, &quote_name);
        Some(format!(" {} got faster. {}: {outcome}", self.list_faster().count(), quote_name(&best.name)))
    }

    fn describe_unjudged(&self) -> Option<String> {
        let count = self.unjudged_benchmarks;
        let verb = if count == 1 { "was" } else { "were" };
        (count > 0).then(|| format!("{} {verb} not judged", format_count_with_noun(count, "benchmark")))
    }

    /// Returns one sentence each for the files that were read, and for the added, removed and skipped benchmarks.
    pub fn describe_runs_and_uncompared_benchmarks(&self, quote_name: impl Fn(&str) -> String) -> Vec<String> {
        let [old, new] = self.files;
        let mut facts =
            vec![format!("Read {} of the old build, and {new} of the new one.", format_count_with_noun(old, "run"))];
        let list = |names: &mut dyn ExactSizeIterator<Item = String>| {
            let more = names.len().saturating_sub(NAMES_MAX);
            let shown = names.take(NAMES_MAX).collect::<Vec<_>>().join(", ");
            if more > 0 { format!("{shown} and {more} more") } else { shown }
        };
        for (build, names) in [("new", &self.added), ("old", &self.removed)] {
            if !names.is_empty() {
                let names = list(&mut names.iter().map(|name| quote_name(name)));
                facts.push(format!("Only in the {build} build, and not judged: {names}."));
            }
        }
        if !self.skipped.is_empty() {
            let mut skipped = self.skipped.iter().map(|it| format!("{} ({})", quote_name(&it.name), it.reason));
            facts.push(format!("Skipped: {}.", list(&mut skipped)));
        }
        facts
    }

    /// Returns a comment for a pull request in GitHub's Markdown.
    pub fn to_markdown(&self) -> String {
        let mut title = self.benchmarks.first().map_or("cannot tell", |worst| worst.outcome).to_owned();
        let has_passed = title == "not slower";
        if has_passed && self.list_faster().next().is_some() {
            "faster".clone_into(&mut title);
        }
        if let Some(unjudged) = self.describe_unjudged().filter(|_| has_passed) {
            let _ = write!(title, ", but {unjudged}");
        }
        let comparisons = self.benchmarks.iter().map(|benchmark| &benchmark.comparison);
        let most_filtered = comparisons.max_by(|left, right| left.filtered_out.total_cmp(&right.filtered_out));
        if let Some(filter) = most_filtered.and_then(|comparison| comparison.describe_filter()) {
            let place = if self.has_several_benchmarks() { " of a benchmark" } else { "" };
            let _ = write!(title, " (the {filter}{place})");
        }
        let mut out = format!("### Flamelake: {title}\n\n{}\n\n", self.describe_overall_outcome(format_code));
        let worst = self.benchmarks.first();
        let heading = worst.filter(|_| self.has_several_benchmarks()).map(|it| format!("{}: ", format_code(&it.name)));
        if let Some(worst) = worst {
            let summary = worst.comparison.summarise(format_code);
            let _ = writeln!(out, "{}{summary}\n", heading.as_deref().unwrap_or_default());
        }
        if heading.is_some() {
            out += &self.write_rows();
        }
        let _ = writeln!(out, "{}\n", self.describe_runs_and_uncompared_benchmarks(format_code).join(" "));
        if let Some(worst) = worst {
            for note in &worst.comparison.notes {
                let _ = writeln!(out, "{}\n", format_words(&note.text));
            }
            out += "<details><summary>Functions and statistics</summary>\n\n";
            if heading.is_some() {
                let _ = writeln!(out, "#### {}\n", format_code(&worst.name));
            }
            out += &Comparison { notes: Vec::new(), ..worst.comparison.clone() }.write_details();
            out += "\n</details>\n";
        }
        out
    }

    fn write_rows(&self) -> String {
        let mut out =
            "| Benchmark | Before | After | Change | Outcome | Function |\n|---|---:|---:|---:|---|---|\n".to_owned();
        for benchmark in self.benchmarks.iter().take(ROWS_MAX) {
            let comparison = &benchmark.comparison;
            let improved = comparison.find_saving(self.bound).and_then(|_| comparison.name_improved_function());
            let function = improved.unwrap_or(&benchmark.function);
            let function = if function.is_empty() { String::new() } else { format_code(function) };
            let cells = [
                format_code(&benchmark.name),
                format_text(&comparison.baseline.text),
                format_text(&comparison.candidate.text),
                format_percent_change(comparison.total_change.unwrap_or_default()),
                benchmark.describe_outcome(self.bound),
                function,
            ];
            let _ = writeln!(out, "| {} |", cells.join(" | "));
        }
        if self.benchmarks.len() > ROWS_MAX {
            let _ = writeln!(out, "\n… and {} more", self.benchmarks.len() - ROWS_MAX);
        }
        out + "\n"
    }
}

impl BenchmarkReport {
    /// Returns the outcome in a few words, for an allowed growth of `allowed_growth_fraction`. If noise prevents a decision, the text
    /// includes the largest growth that is still possible.
    pub fn describe_outcome(&self, allowed_growth_fraction: f64) -> String {
        match self.comparison.check_for_regression(allowed_growth_fraction) {
            RegressionCheckOutcome::TooNoisy { high, .. } => {
                format!("cannot tell, up to {}", format_percent_change(high))
            }
            _ if self.comparison.find_saving(allowed_growth_fraction).is_some() => "faster".to_owned(),
            outcome => outcome.name().to_owned(),
        }
    }
}
