//! The flags with which both `diff` commands decide whether a pipeline may go on.

use anyhow::bail;
use clap::Args;
use flamelake_analysis::compare::{Comparison, Regression, format_change};

use super::percent;
use crate::exit::Exit;

/// What counts as a regression.
#[derive(Clone, Debug, Default, Args)]
pub(crate) struct GateArgs {
    /// End with exit code 4 if a function costs more for the same work, by more than this share of the baseline's total: 2 or 2%.
    #[arg(long, value_name = "PERCENT", value_parser = percent)]
    pub(crate) fail_over: Option<f64>,
    /// Both sides did the same work, as in a benchmark, so any higher cost counts. --fail-over then also applies to the total.
    #[arg(long)]
    pub(crate) same_load: bool,
}

impl GateArgs {
    /// Fails if `find` returns growth above the bound. If the gate passes although the total exceeds the bound, it returns a hint.
    pub(crate) fn check(
        &self,
        found: &Comparison,
        find: fn(&Comparison, f64) -> Option<Regression<'_>>,
    ) -> anyhow::Result<Option<String>> {
        let Some(most) = self.fail_over else { return Ok(None) };
        if let Some(Regression { function, growth }) = find(found, most / 100.0) {
            let (growth, same) = (growth * 100.0, if self.same_load { "load" } else { "work" });
            bail!(Exit::Check(match function {
                Some(function) => format!(
                    "the cost of {function} grew by {growth:.2} % of the baseline's total for the same {same}, more than {most} %"
                ),
                None => format!("the total grew by {growth:.2} % for the same load, more than {most} %"),
            }));
        }
        let work = found.work_change.zip(found.total_change).filter(|(work, total)| work.min(*total) * 100.0 > most);
        Ok(work.map(|(work, _)| {
            format!(
                "note: --fail-over does not count more work ({}). If both sides did the same work, add --same-load.",
                format_change(work)
            )
        }))
    }
}
