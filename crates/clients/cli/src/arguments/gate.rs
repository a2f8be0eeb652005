//! The flags that make `gate` and both `diff` commands fail a CI pipeline on a regression.

use anyhow::bail;
use clap::Args;
use flamelake_comparison::compare::{Comparison, ExcessiveCostGrowth, RegressionCheckOutcome, format_percent_change};

use super::percent;
use crate::exit::ErrorWithExitCode;
use crate::output::terminal::{escape_line_breaks, print_to_stderr};

/// The flags that define which cost increase counts as a regression.
#[derive(Clone, Debug, Default, Args)]
pub(crate) struct GateArgs {
    /// End with exit code 4 if a function's cost grows by more than this percentage of the baseline's total cost. Write 2 or 2%. Growth
    /// that comes from more requests does not count.
    #[arg(long, value_name = "PERCENT", value_parser = percent)]
    pub(crate) fail_over: Option<f64>,
    /// End with exit code 3 if the profiles can neither confirm nor rule out growth above --fail-over.
    #[arg(long, requires = "fail_over")]
    pub(crate) fail_undecided: bool,
    /// Assume that the baseline and the candidate had the same load, as in a benchmark, so any higher cost counts. --fail-over then also
    /// applies to the total cost.
    #[arg(long)]
    pub(crate) same_load: bool,
}

impl GateArgs {
    /// Returns an error if the candidate is slower than the baseline. Otherwise, prints the outcome to standard error.
    pub(crate) fn check(&self, found: &Comparison) -> anyhow::Result<()> {
        for line in &self.decide(found)? {
            print_to_stderr(&escape_line_breaks(line));
        }
        Ok(())
    }

    /// Checks a comparison against `--fail-over`, the allowed growth in cost. Returns the lines to print if the check passes, or an error
    /// that carries the exit code.
    pub(crate) fn decide(&self, found: &Comparison) -> anyhow::Result<Vec<String>> {
        let Some(most) = self.fail_over else { return Ok(Vec::new()) };
        let outcome = found.check_and_describe_regression(most / 100.0, str::to_owned);
        match found.check_for_regression(most / 100.0) {
            RegressionCheckOutcome::Slower(ExcessiveCostGrowth { function, growth }) => {
                let growth = growth * 100.0;
                let same = if self.same_load { "load" } else { "work" };
                let caveat = if found.tested == 0 { "; with so few profiles, chance was not ruled out" } else { "" };
                bail!(ErrorWithExitCode::Check(match function {
                    Some(function) => format!(
                        "the cost of {function} grew by {growth:.2} % of the baseline's total for the same {same}, more than {most} %{caveat}"
                    ),
                    None => format!("the total grew by {growth:.2} % for the same load, more than {most} %{caveat}"),
                }));
            }
            undecided if undecided.is_inconclusive() && self.fail_undecided => bail!(ErrorWithExitCode::Empty(outcome)),
            _ => {}
        }
        let work = found.work_change.zip(found.total_change).filter(|(work, total)| work.min(*total) * 100.0 > most);
        let hint = work.map(|(work, _)| {
            format!(
                "note: --fail-over does not count more work ({}). If both sides did the same work, add --same-load.",
                format_percent_change(work)
            )
        });
        Ok(std::iter::once(outcome).chain(hint).collect())
    }
}
