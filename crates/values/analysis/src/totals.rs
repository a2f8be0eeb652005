//! The total, the groups and the series of a report, with or without a filter on samples.
//!
//! Readings come from whole profiles. A filter on samples keeps only a part of each profile, which this module accounts for.

use flamelake_model::coverage::Group;

use crate::amount::format_reading;
use crate::cost::Cost;
use crate::reading::{Measure, Note, Reading, Readings};
use crate::report::GroupRow;
use crate::step_costs::{StepCosts, apportion};

/// The samples that a report is about.
#[derive(Debug)]
pub enum Samples {
    /// All samples of the selected profiles.
    All,
    /// The samples below a call site. They are measured like the whole profiles.
    CallSite {
        /// The weighted costs of these samples.
        kept: StepCosts,
        /// The weighted costs of all samples.
        all: StepCosts,
    },
    /// The samples of some spans or traces. A request has no rate, so they are summed.
    Spans {
        /// The sums of these samples.
        kept: StepCosts,
        /// The unit of the sums.
        unit: String,
    },
}

/// The readings of a selection, restricted to some of its samples.
#[derive(Debug)]
pub struct Totals {
    /// The readings of the whole profiles.
    pub readings: Readings,
    /// The samples that count.
    pub samples: Samples,
}

impl Totals {
    /// The reading of the whole selection.
    pub fn total(&self) -> Reading {
        self.restrict(None, self.readings.total())
    }

    /// The groups, largest value first. With a filter on samples, a group without such samples is left out.
    pub fn groups(&self, group_by: &[String]) -> Vec<(Group, GroupRow)> {
        let restrict = |(group, reading): (Group, Reading)| {
            let reading = self.restrict(Some(&group), reading);
            (matches!(self.samples, Samples::All) || reading.sum != 0).then_some((group, reading))
        };
        let mut groups: Vec<(Group, Reading)> = self.readings.groups().into_iter().filter_map(restrict).collect();
        // A group without durations has a sum, which cannot be compared with the rates of the others.
        let is_sum = |reading: &Reading| reading.measure == Measure::Sum;
        groups.sort_by(|(_, one), (_, other)| is_sum(one).cmp(&is_sum(other)).then(other.value.total_cmp(&one.value)));
        // Averages of different processes do not add up, but what they have together does.
        let by_sums = groups.iter().any(|(_, reading)| is_sum(reading) && reading.sum != 0);
        let part = |reading: &Reading| if by_sums { reading.sum as f64 } else { reading.together };
        let whole: f64 = groups.iter().map(|(_, reading)| part(reading)).sum();
        let row = |(group, reading): (Group, Reading)| {
            let labels = group_by.iter().zip(&group).filter_map(|(name, value)| Some((name.clone(), value.clone()?)));
            let share = if whole == 0.0 { 0.0 } else { part(&reading) / whole };
            let row = GroupRow { labels: labels.collect(), reading, share, series: Vec::new(), sums: Vec::new() };
            (group, row)
        };
        groups.into_iter().map(row).collect()
    }

    /// The value of a group, or of the whole selection, in each step.
    pub fn series(&self, group: Option<&Group>) -> Vec<Option<f64>> {
        let series = group.map_or_else(|| self.readings.series(), |group| self.readings.group_series(group));
        match &self.samples {
            Samples::All => series,
            Samples::CallSite { kept, all } => apportion(&series, kept.by_step(group).into_iter(), &all.by_step(group)),
            Samples::Spans { .. } => self.sums(group).into_iter().map(|sum| sum.map(|sum| sum as f64)).collect(),
        }
    }

    /// The sum of a group, or of the whole selection, in each step.
    pub fn sums(&self, group: Option<&Group>) -> Vec<Option<i64>> {
        let sums = group.map_or_else(|| self.readings.sums(), |group| self.readings.group_sums(group));
        let (Samples::CallSite { kept, .. } | Samples::Spans { kept, .. }) = &self.samples else { return sums };
        let restrict = |(sum, kept): (Option<i64>, Cost)| (sum.is_some() || kept.sum != 0).then_some(kept.sum);
        sums.into_iter().zip(kept.by_step(group)).map(restrict).collect()
    }

    /// What a person must know about the rate or average. The sum of some spans does not depend on it.
    pub fn notes(&self) -> Vec<Note> {
        if matches!(self.samples, Samples::Spans { .. }) { Vec::new() } else { self.readings.notes() }
    }

    fn restrict(&self, group: Option<&Group>, whole: Reading) -> Reading {
        let part = match &self.samples {
            Samples::All => return whole,
            Samples::CallSite { kept, all } => {
                let (kept, all) = (kept.total(group), all.total(group));
                let share = if all.value > 0.0 { kept.value / all.value } else { 0.0 };
                let [value, per_process, together] =
                    [whole.value, whole.per_process, whole.together].map(|of| of * share);
                Reading { sum: kept.sum, value, per_process, together, ..whole }
            }
            Samples::Spans { kept, unit } => {
                let (sum, value_unit) = (kept.total(group).sum, unit.clone());
                let (value, measure) = (sum as f64, Measure::Sum);
                Reading { sum, measure, value, value_unit, per_process: value, together: value, ..whole }
            }
        };
        Reading { text: format_reading(part.value, &part.value_unit), ..part }
    }
}
