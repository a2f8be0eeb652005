//! Gives the overview of a service the one function that a comparison names, or the reason why it names none.

use super::result::{Comparison, RegressionVerdict, SuspectedRegression, TrafficAdjustedCostChange};
use crate::amount::format_aggregated_value;
use crate::finding::ReleaseVerdict;
use crate::judge::cause::is_primitive;
use crate::judge::explanation::CostGrowthExplanation;
use crate::judge::growth::describe_doubt;

/// More work explains a rise of the total cost if it accounts for at least this fraction of it.
const WORK_SHARE_MIN: f64 = 0.5;

/// The function that a comparison names for a growth in cost.
#[derive(Clone, Debug, PartialEq)]
pub struct NamedGrowth {
    /// The name of the function.
    pub function: String,
    /// The additional cost, as a fraction of the baseline's total.
    pub growth: f64,
    /// The additional cost, as a fraction of the function's own cost in the baseline. `None` if the function is new, or is not listed.
    pub relative: Option<f64>,
    /// Whether a test has confirmed the growth as a regression.
    pub is_proven: bool,
    /// The likely cause of the growth.
    pub explanation: CostGrowthExplanation,
    /// The sentences that say all this, without the source line.
    pub text: String,
}

impl Comparison {
    /// Returns the function that the summary names for a growth: a regression, or else a suspect, or else the largest untested growth.
    pub fn name_growth(&self) -> Option<NamedGrowth> {
        self.name_regression().or_else(|| self.name_suspect()).or_else(|| self.name_untested_growth())
    }

    /// Whether more requests explain most of the rise of the total cost.
    pub fn is_more_work(&self) -> bool {
        self.work.zip(self.total_change).is_some_and(|(work, total)| work.change >= WORK_SHARE_MIN * total)
    }

    /// Returns a sentence on why the total cost rose although no function is to blame.
    pub fn explain_rise_without_culprit(&self) -> String {
        match &self.doubt {
            Some(doubt) => describe_doubt(&doubt.function, doubt.relative),
            None if self.is_more_work() => "All code grew alike, which means more work or a slower machine.".to_owned(),
            None if self.tested == 0 => "There are too few profiles to name a function.".to_owned(),
            None => "No function clearly explains that.".to_owned(),
        }
    }

    fn name_regression(&self) -> Option<NamedGrowth> {
        if let Some(RegressionVerdict {
            verdict: ReleaseVerdict::Fail, function, detail, growth, explanation, ..
        }) = &self.release
        {
            let text = format!("{function} {detail}{}.", explanation.describe_without_place(function));
            return Some(NamedGrowth {
                explanation: explanation.clone(),
                text,
                ..self.describe_growth(function, *growth, true)
            });
        }
        let first = self.regressions.iter().flatten().next().filter(|_| self.tested > 0)?;
        // Every wait ends in a primitive of the runtime. The suspect says who waited, and for what.
        if self.value_unit == "seconds/s" && self.suspicion.is_some() && is_primitive(&first.function) {
            return None;
        }
        Some(self.describe_growth(&first.function, first.growth, true))
    }

    fn name_suspect(&self) -> Option<NamedGrowth> {
        let suspicion = self.suspicion.as_ref()?;
        let SuspectedRegression { function, growth, explanation, .. } = suspicion;
        let mut shortened = suspicion.clone();
        shortened.explanation.place = None;
        let text = self.state_suspicion(&shortened, &str::to_owned);
        Some(NamedGrowth { explanation: explanation.clone(), text, ..self.describe_growth(function, *growth, false) })
    }

    fn name_untested_growth(&self) -> Option<NamedGrowth> {
        let is_measured_only = self.tested == 0 || self.work_change.is_none() && self.work.is_none();
        let untested = self.unjudged.iter().map(|row| (&row.function, &row.same_work));
        let rows = self.list_tested_rows().filter(|_| is_measured_only).chain(untested);
        let (function, cost) = rows.max_by(|left, right| left.1.change.total_cmp(&right.1.change))?;
        let condition = if self.has_other_traffic() { format!(" {}", self.name_condition()) } else { String::new() };
        let text =
            format!("The largest growth is in {function}, {}{}{condition}.", cost.text, self.cost_scope_suffix());
        (cost.change > 0.0).then(|| NamedGrowth { text, ..self.describe_growth(function, cost.change, false) })
    }

    fn list_tested_rows(&self) -> impl Iterator<Item = (&String, &TrafficAdjustedCostChange)> {
        self.changed.iter().chain(&self.uncertain).map(|row| (&row.function, &row.same_work))
    }

    fn describe_growth(&self, function: &str, growth: f64, is_proven: bool) -> NamedGrowth {
        let mut rows = self.list_tested_rows().chain(self.unjudged.iter().map(|row| (&row.function, &row.same_work)));
        let cost = rows.find(|(name, _)| *name == function).map(|(_, cost)| cost);
        let format = |value: f64| format_aggregated_value(value, &self.value_unit) + self.cost_scope_suffix();
        let condition = self.name_condition();
        let row = self.changed.iter().find(|row| row.function == function);
        let text = match row.map(|row| (row.same_work.relative, format(row.candidate * self.candidate.value))) {
            Some((None, measured)) => format!("{function} is new and costs {measured}."),
            Some((_, measured)) if self.has_other_traffic() => {
                format!("{function} costs more {condition}, now {measured} as measured.")
            }
            _ => format!("{function} costs more {condition}, +{}.", format(growth * self.baseline.value)),
        };
        let relative = cost.and_then(|cost| cost.relative);
        NamedGrowth {
            function: function.to_owned(),
            growth,
            relative,
            is_proven,
            explanation: CostGrowthExplanation::default(),
            text,
        }
    }
}
