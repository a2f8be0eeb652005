//! Measures the noise of each function, and pools it over functions that are similarly noisy. `noise` has the formulas.

use super::algebra::{dot, least_squares, median};
use super::mix::{Explanation, Mix};
use super::noise::Variance;
use super::observations::{Observations, ProcessCost};
use super::series::{Scale, Series};
use super::work::MEDIAN_SQUARE;

/// The steadiest tier has this many functions, and each further tier twice as many as the one before.
const FIRST_TIER: usize = 64;
/// Profiles evidently depend on each other if drift and processes add this fraction to the variance of the steps.
const DEPENDENCE_MIN: f64 = 0.5;
/// Under the same load, processes differ by at most this fraction by chance. A larger difference is an uneven distribution of that load.
const MACHINE_SPREAD_MAX: f64 = 0.1;

/// One function's own estimates of the variance of its difference between the sides.
pub(super) struct Spread {
    pub(super) series: Series,
    /// How strongly it follows each factor of the mix.
    pub(super) loadings: Vec<f64>,
    /// The variance of each loading.
    pub(super) of_loadings: f64,
    /// What the similarity of neighbouring periods adds to `steps`. It is only measured where the factors hide drift.
    pub(super) of_persistence: f64,
    /// The deviations that `steps` is computed from: those of the steps, or what the mix leaves unexplained in each period.
    pub(super) rows: [Vec<f64>; 2],
    pub(super) steps: Variance,
    /// From longer periods. It is large for a burst, which spans many steps but few periods.
    pub(super) periods: Variance,
    pub(super) drift: Variance,
    pub(super) processes: Variance,
}

/// What it takes to measure the spread of any function.
pub(super) struct Gauge {
    mix: Mix,
    /// For each sampled process of each side, how its mix differs from that of the side.
    process_mixes: [Vec<Vec<f64>>; 2],
}

impl Gauge {
    /// `functions` are those from which the mix is learnt.
    pub(super) fn learn(scale: &Scale<'_>, functions: &[&Series]) -> Self {
        let mix = Mix::learn(scale, functions);
        if mix.count_factors() == 0 {
            return Self { mix, process_mixes: Default::default() };
        }
        // Processes get different requests, and live at different times. That is not a difference between their machines.
        let fitted: Vec<(Vec<f64>, f64)> = functions
            .iter()
            .map(|series| {
                let Explanation { loadings, rest, .. } = mix.explain(series);
                let variance = Variance::of_rows(&rest, &mix.periods, [0.0; 2]).value / series.size().powi(2);
                ([&[series.size()], &loadings[..]].concat(), variance)
            })
            .collect();
        let typical = median(fitted.iter().map(|(_, variance)| *variance)).max(1e-12);
        let fit = |side: usize, process: usize| {
            let rows = fitted.iter().zip(functions).map(|((regressors, variance), series)| {
                (
                    regressors.as_slice(),
                    series.processes[side][process],
                    1.0 / (variance + typical) / series.size().powi(2),
                )
            });
            least_squares(mix.count_factors() + 1, rows).coefficients.split_off(1)
        };
        let process_mixes =
            [0, 1].map(|side| (0..scale.processes[side].len()).map(|process| fit(side, process)).collect());
        Self { mix, process_mixes }
    }

    /// Each period's fraction of its side's base.
    pub(super) fn periods(&self, side: usize) -> &[f64] {
        &self.mix.periods[side]
    }

    pub(super) fn measure(&self, scale: &Scale<'_>, mut series: Series) -> Spread {
        let Explanation { loadings, error, persistence, rest } = self.mix.explain(&series);
        let periods = Variance::of_rows(&rest, &self.mix.periods, self.mix.freedom_used());
        let drift = Variance::of_drift(&rest, &self.mix.periods);
        for (deviations, mixes) in series.processes.iter_mut().zip(&self.process_mixes) {
            deviations.iter_mut().zip(mixes).for_each(|(deviation, mix)| *deviation -= dot(mix, &loadings));
        }
        let processes = Variance::of_process(&series.processes, &scale.processes).times(scale.process_weight);
        let (rows, steps) = match loadings.is_empty() {
            true => (series.steps.clone(), Variance::of_rows(&series.steps, &scale.steps, [0.0; 2])),
            false => (rest, periods),
        };
        let (of_loadings, of_persistence) = (error.value * persistence, 2.0 * error.value * (persistence - 1.0));
        Spread { series, loadings, of_loadings, of_persistence, rows, steps, periods, drift, processes }
    }
}

impl Spread {
    /// The variance from the steps, relative to the function's cost.
    pub(super) fn noisiness(&self) -> f64 {
        self.relative(self.steps).value
    }

    fn relative(&self, variance: Variance) -> Variance {
        variance.times(self.series.size().powi(-2))
    }
}

/// The pooled variances of some functions, relative to their cost.
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct Tier {
    /// The noisiness of the noisiest function.
    bound: f64,
    pub(super) drift: Variance,
    pub(super) processes: Variance,
    pub(super) scatter: Variance,
}

impl Tier {
    /// The variance that the tier adds to that of the steps.
    pub(super) fn sum(&self) -> Variance {
        self.drift.plus(self.processes).plus(self.scatter)
    }
}

/// Tiers from the steadiest to the noisiest. Functions that are noisy within a side also differ more between the sides.
pub(super) struct Tiers(Vec<Tier>);

impl Tiers {
    /// Pools the spreads of functions. If their residuals are known, each with the relative variance of its steps, the scatter is included.
    pub(super) fn pool(spreads: &[Spread], residuals: Option<&[(f64, f64)]>) -> Self {
        let mut order: Vec<usize> = (0..spreads.len()).collect();
        order.sort_by(|left, right| spreads[*left].noisiness().total_cmp(&spreads[*right].noisiness()));
        let (mut tiers, mut rest, mut size) = (Vec::<Tier>::new(), order.as_slice(), FIRST_TIER);
        while !rest.is_empty() {
            let members;
            (members, rest) = rest.split_at(if rest.len() < size + FIRST_TIER / 2 { rest.len() } else { size });
            size *= 2;
            let pool = |own: fn(&Spread) -> Variance| {
                let one = |at: &usize| (spreads[*at].relative(own(&spreads[*at])), spreads[*at].noisiness());
                Variance::pool(&members.iter().map(one).collect::<Vec<_>>())
            };
            let mut tier = Tier {
                bound: members.last().map_or(0.0, |at| spreads[*at].noisiness()),
                drift: pool(|spread| spread.drift),
                processes: pool(|spread| spread.processes),
                scatter: Variance::default(),
            };
            if let Some(residuals) = residuals {
                let known = |at: &usize| (residuals[*at].0, residuals[*at].1 + tier.sum().value);
                let is_expected =
                    tier.sum().value > DEPENDENCE_MIN * median(members.iter().map(|at| spreads[*at].noisiness()));
                tier.scatter = Variance::of_scatter(&members.iter().map(known).collect::<Vec<_>>(), is_expected);
            }
            // The noise of small functions hides the effects that the steadier ones show.
            let steadier = tiers.last().filter(|steadier| steadier.sum().value > tier.sum().value);
            tiers.push(steadier.map_or(tier, |steadier| Tier { bound: tier.bound, ..*steadier }));
        }
        Self(tiers)
    }

    pub(super) fn of(&self, spread: &Spread) -> Tier {
        let noisiness = spread.noisiness();
        self.0.iter().find(|tier| noisiness <= tier.bound).or(self.0.last()).copied().unwrap_or_default()
    }
}

/// The noise that remains if both sides did the same work.
pub(super) struct SameLoadNoise {
    /// The relative variance of the difference of the totals.
    pub(super) total: Variance,
    /// The variance per cost that sampling causes at least. Jitter alone misses it in a function that most profiles lack.
    sampling: f64,
    /// The largest relative variance that processes can cause.
    processes_max: f64,
}

impl SameLoadNoise {
    pub(super) fn measure(sides: [&Observations; 2], scale: &Scale<'_>, functions: &[&Series]) -> Self {
        let mean = |process: &ProcessCost| process.levels.iter().sum::<f64>() / process.levels.len().max(1) as f64;
        let mut total = Variance::default();
        for side in sides {
            let whole: f64 = side.processes.iter().map(|process| process.cost).sum();
            for process in side.processes.iter().filter(|process| process.cost > 0.0 && mean(process) > 0.0) {
                let part = process.cost / whole / mean(process);
                total = total.plus(Variance::of_jitter(&process.levels).times(part * part));
            }
        }
        let levels: [Vec<f64>; 2] =
            [0, 1].map(|side| sides[side].own_processes(sides[1 - side]).into_iter().map(mean).collect());
        let deviations = levels.each_ref().map(|levels| {
            let (sum, count) = (levels.iter().sum::<f64>().max(f64::MIN_POSITIVE), levels.len() as f64);
            levels.iter().map(|level| level / sum - 1.0 / count).collect()
        });
        let weights = levels.each_ref().map(|levels| vec![1.0 / levels.len() as f64; levels.len()]);
        let processes_max = MACHINE_SPREAD_MAX.powi(2) * scale.process_weight;
        let processes = Variance::of_process(&deviations, &weights).times(scale.process_weight);
        // The baseline alone is used, because a job that is new in the candidate disturbs all shares there.
        let present = functions.iter().filter(|series| series.seen[0] > 0);
        let quantum = median(present.map(|series| estimate_quantum(&series.levels(scale, 0))));
        Self {
            total: total.plus(processes.at_most(processes_max)),
            sampling: quantum * scale.steps.iter().map(|weights| dot(weights, weights)).sum::<f64>(),
            processes_max,
        }
    }

    /// The variance of a function's difference. `size` is its cost.
    pub(super) fn of_function(&self, scale: &Scale<'_>, spread: &Spread, tier: Tier, size: f64) -> Variance {
        let [before, after] = [0, 1].map(|side| Variance::of_jitter(&spread.series.levels(scale, side)));
        let jitter = before.plus(after).at_most(spread.steps.value);
        let sampling = self.sampling * spread.series.means[0].max(spread.series.means[1]);
        let steps = if jitter.value > sampling { jitter } else { Variance { value: sampling, ..spread.steps } };
        let pooled = tier.processes.times(size * size);
        let processes = pooled.plus(spread.processes.beyond(steps.value + pooled.value));
        steps.plus(processes.at_most(self.processes_max * size * size)).plus(self.total.times(size * size))
    }
}

/// Estimates the value of one sample as the variance per level, from the steps in which a function has any cost and their neighbours.
fn estimate_quantum(levels: &[f64]) -> f64 {
    let zero = 0.01 * levels.iter().sum::<f64>() / levels.len() as f64;
    let pairs = levels.windows(2).filter(|pair| pair[0].max(pair[1]) > zero);
    median(pairs.map(|pair| (pair[1] - pair[0]).powi(2) / (pair[0] + pair[1]) / MEDIAN_SQUARE))
}
