//! Says the result of a comparison in one sentence with at most one figure. The summary has the rest.

use flamelake_readings::amount::format_aggregated_value;
use flamelake_readings::percent::{format_percent, format_percent_change};

use super::result::{Comparison, RegressionVerdict, SuspectedRegression};
use super::summary::WORK_NOTED;
use crate::judge::cause::is_primitive;
use crate::judge::explanation::CostGrowthExplanation;
use crate::judge::growth::describe_doubt;
use crate::verdict::ReleaseVerdict;

impl Comparison {
    /// Returns the sentence for [`Self::headline`].
    pub(super) fn write_headline(&self) -> String {
        match (self.baseline.profiles, self.candidate.profiles) {
            (0, 0) => return "Neither side has profiles.".to_owned(),
            (0, _) => return "The baseline has no profiles.".to_owned(),
            (_, 0) => return "The candidate has no profiles.".to_owned(),
            _ => {}
        }
        let regression = self.release.as_ref().filter(|release| release.verdict == ReleaseVerdict::Fail);
        // Every wait ends in a primitive of the runtime. The suspect says who waited, and for what.
        let is_telling = |function: &str| self.value_unit != "seconds/s" || !is_primitive(function);
        let is_proven = self.tested > 0 && self.regressions.first().is_some_and(|it| is_telling(&it.function));
        let suspicion = self.suspicion.as_ref().filter(|_| !is_proven);
        regression
            .map(describe_regression)
            .or_else(|| suspicion.map(|suspicion| self.describe_suspicion(suspicion)))
            .or_else(|| self.describe_largest_change())
            .or_else(|| self.doubt.as_ref().map(|doubt| describe_doubt(&doubt.function, doubt.relative)))
            .unwrap_or_else(|| self.describe_total())
    }

    fn describe_suspicion(&self, suspicion: &SuspectedRegression) -> String {
        let SuspectedRegression { function, text, explanation, .. } = suspicion;
        let is_certain = self.total_changed || self.total_change.is_none();
        let caveat = if is_certain { "" } else { ", which is not a proven regression," };
        let condition = if self.work_change.is_some() { self.name_condition() } else { "as measured" };
        let cause = describe_cause(explanation, function);
        format!("The largest growth{caveat} is in {function}, {text} {condition}{cause}.")
    }

    /// Describes the function that the summary names first, unless its change is untested or does not count.
    fn describe_largest_change(&self) -> Option<String> {
        let (named, _) = self.choose_named(self.confirmed());
        let counts = |name: &str| self.excused.iter().all(|excused| excused.function != name);
        let (function, cost) = named.into_iter().find(|(name, _)| counts(name))?;
        if self.tested == 0 || self.is_traffic_change_unknown() {
            return None;
        }
        let condition = self.name_condition();
        Some(match cost.relative {
            None => {
                let share = self.changed.iter().find(|row| row.function == function)?.candidate;
                let measured = format_aggregated_value(share * self.candidate.value, &self.value_unit);
                format!("{function} is new and costs {measured}{}.", self.cost_scope_suffix())
            }
            Some(..=-1.0) => format!("{function} is gone."),
            Some(saving @ ..0.0) => format!("{function} costs {} less {condition}.", format_percent(saving)),
            Some(growth) => format!("{function} costs {} more {condition}.", format_percent(growth)),
        })
    }

    fn describe_total(&self) -> String {
        let Some(change) = self.total_change else { return "The baseline has no cost.".to_owned() };
        let scope = if self.per_profile || self.per_process { self.cost_scope_suffix() } else { "" };
        let total = format!("Total {}{scope}", format_percent_change(change));
        let is_small = change.abs() < WORK_NOTED;
        match () {
            () if self.tested == 0 => format!("{total}, with too few profiles to rule out chance."),
            () if self.total_changed => format!("{total} for the same load, which no single function explains."),
            () if self.is_traffic_change_unknown() => format!("{total}, which can be other work or other code."),
            () if !self.excused.is_empty() => format!("{total}, and no function has regressed."),
            () if is_small || self.same_load => format!("{total}, and no function changed beyond the noise."),
            () => format!("{total}, but no function changed beyond the noise {}.", self.name_condition()),
        }
    }
}

fn describe_regression(RegressionVerdict { function, figure, explanation, .. }: &RegressionVerdict) -> String {
    format!("{function} {figure}{}.", describe_cause(explanation, function))
}

/// Leaves the callers of a shared library to the summary, because their names would fill several lines.
fn describe_cause(explanation: &CostGrowthExplanation, function: &str) -> String {
    CostGrowthExplanation { callers: Vec::new(), ..explanation.clone() }.describe_without_place(function)
}
