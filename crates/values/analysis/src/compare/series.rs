//! Puts both sides on one scale, and takes the load out of each row.
//!
//! Costs are divided by a *base* that rises and falls with the load. The total would be a poor base, because a function that holds half of
//! it would pass its own noise and its own change on to all others. So the base is the total with every large function scaled down.
//!
//! The unit of all results is the baseline's total. The candidate is scaled so that its base equals the baseline's.

use flamelake_model::function_series::FunctionValue;

use super::observations::{Observations, Table};

/// No function counts for more than this share of the total in the base.
const SHARE_CAP: f64 = 0.03;

/// The bases of both sides.
pub(super) struct Scale<'a> {
    sides: [&'a Observations; 2],
    /// The large functions, each with the fraction of its cost that is left out of the base.
    discounts: Vec<(&'a str, f64)>,
    /// The base of each side as a fraction of its total.
    bases: [f64; 2],
    /// Each step's fraction of its side's base.
    pub(super) steps: [Vec<f64>; 2],
    /// Each sampled process's fraction of the base of all sampled processes of its side.
    pub(super) processes: [Vec<f64>; 2],
    /// The bases of all steps and of all sampled processes, in the units of their tables.
    table_bases: [[f64; 2]; 2],
    /// See [`Observations::process_weight`]. It is the sum of both sides.
    pub(super) process_weight: f64,
}

/// One function on both sides.
pub(super) struct Series {
    /// Its cost on each side.
    pub(super) means: [f64; 2],
    /// For each step, its cost minus what its mean and the step's base predict. These sum to 0 on each side.
    pub(super) steps: [Vec<f64>; 2],
    /// The same for each sampled process.
    pub(super) processes: [Vec<f64>; 2],
    /// In how many steps of each side it has any cost.
    pub(super) seen: [usize; 2],
}

impl<'a> Scale<'a> {
    /// `ranked` lists the functions by their own cost.
    pub(super) fn of(sides: [&'a Observations; 2], ranked: &[&'a str]) -> Self {
        let share = |side: usize, name: &str| sides[side].sums.share(name, FunctionValue::Own);
        let discounts: Vec<(&str, f64)> = ranked
            .iter()
            .map(|name| (*name, 1.0 - SHARE_CAP / share(0, name).max(share(1, name))))
            .take_while(|(_, discount)| *discount > 0.0)
            .collect();
        let bases = [0, 1].map(|side| {
            let left_out: f64 = discounts.iter().map(|(name, discount)| discount * share(side, name)).sum();
            (1.0 - left_out).max(SHARE_CAP)
        });
        let [steps, processes] = [sides.map(|side| &side.steps), sides.map(|side| &side.by_process)]
            .map(|tables| tables.map(|table| row_bases(table, &discounts)));
        let table_bases = [&steps, &processes].map(|rows| [0, 1].map(|side| rows[side].iter().sum::<f64>()));
        let fractions = |rows: &[Vec<f64>; 2], sums: [f64; 2]| {
            [0, 1].map(|side| rows[side].iter().map(|base| base / sums[side]).collect())
        };
        Self {
            sides,
            discounts,
            bases,
            steps: fractions(&steps, table_bases[0]),
            processes: fractions(&processes, table_bases[1]),
            table_bases,
            process_weight: sides[0].process_weight(sides[1]) + sides[1].process_weight(sides[0]),
        }
    }

    /// The candidate's total on this scale.
    pub(super) fn candidate_total(&self) -> f64 {
        self.bases[0] / self.bases[1]
    }

    /// The cost of a function on each side.
    pub(super) fn means(&self, name: &str, by: FunctionValue) -> [f64; 2] {
        [self.sides[0].sums.share(name, by), self.sides[1].sums.share(name, by) * self.candidate_total()]
    }

    /// The fraction of the baseline's base that is a function's own cost.
    pub(super) fn part_of_base(&self, name: &str) -> f64 {
        let discount = self.discounts.iter().find(|(large, _)| *large == name).map_or(0.0, |(_, discount)| *discount);
        self.sides[0].sums.share(name, FunctionValue::Own) * (1.0 - discount) / self.bases[0]
    }

    /// Whether the function was chosen for the test.
    pub(super) fn has_rows(&self, name: &str) -> bool {
        self.sides.iter().any(|side| side.steps.column(name, FunctionValue::Own).is_some())
    }

    pub(super) fn series(&self, name: &str, by: FunctionValue) -> Series {
        let steps = self.sides.map(|side| side.steps.column(name, by));
        let processes = self.sides.map(|side| side.by_process.column(name, by));
        let deviations = |columns: [Option<&[f64]>; 2], weights: &[Vec<f64>; 2], bases: [f64; 2]| {
            [0, 1].map(|side| {
                let Some(column) = columns[side] else { return vec![0.0; weights[side].len()] };
                let (sum, unit) = (column.iter().sum::<f64>(), self.bases[0] / bases[side]);
                column.iter().zip(&weights[side]).map(|(cost, weight)| (cost - sum * weight) * unit).collect()
            })
        };
        Series {
            means: self.means(name, by),
            steps: deviations(steps, &self.steps, self.table_bases[0]),
            processes: deviations(processes, &self.processes, self.table_bases[1]),
            seen: steps.map(|column| column.unwrap_or_default().iter().filter(|cost| **cost > 0.0).count()),
        }
    }
}

impl Series {
    /// What the function's cost on a side would be if all steps were like each of them.
    pub(super) fn levels(&self, scale: &Scale<'_>, side: usize) -> Vec<f64> {
        let steps = self.steps[side].iter().zip(&scale.steps[side]);
        steps.map(|(deviation, weight)| self.means[side] + deviation / weight).collect()
    }

    /// The function's cost, averaged over both sides.
    pub(super) fn size(&self) -> f64 {
        f64::midpoint(self.means[0], self.means[1])
    }
}

fn row_bases(table: &Table, discounts: &[(&str, f64)]) -> Vec<f64> {
    let mut bases = table.totals().to_vec();
    for (name, discount) in discounts {
        let column = table.column(name, FunctionValue::Own).unwrap_or_default();
        bases.iter_mut().zip(column).for_each(|(base, cost)| *base -= discount * cost);
    }
    // Only sums that have wrapped around can break this bound. It keeps every base positive.
    bases.iter().zip(table.totals()).map(|(base, total)| base.max(SHARE_CAP * total)).collect()
}
