//! Estimates how the amount and the mix of work differ between the sides, from the functions that did not change.
//!
//! Which functions these are is not known in advance. The estimate starts from the ratio on which most functions agree, and is refined by
//! a regression that gives outliers no weight. The outliers are the functions whose code changed.

use super::algebra::{Fit, dot, least_squares, median};

/// The work is estimated from at most this many functions.
pub(super) const ANCHORS_MAX: usize = 256;
/// With fewer functions than this, their scatter cannot be told from changes of single functions.
pub(super) const SCATTER_ANCHORS_MIN: usize = 8;
/// The median of the square of a standard normal value.
pub(super) const MEDIAN_SQUARE: f64 = 0.4549;
/// Ratios that differ by this fraction agree, however exact they are.
const AGREEMENT: f64 = 0.01;
/// A load that differs by this fraction is half as plausible as an unchanged load.
const LOAD_TOLERANCE: f64 = 0.07;
/// A function has no weight from this many standard errors on. It is the usual constant of Tukey's biweight.
const OUTLIER: f64 = 4.685;
const ROUNDS: usize = 12;
/// A factor shifts by at most this much, which is about ten times as far as it varies within the sides. The callees of any function vary
/// together a little, and that must not explain why all of them doubled.
const SHIFT_MAX: f64 = 7.0;
/// The mix explains at most this factor in the cost of a function, because it is extrapolated linearly.
const MIX_FACTOR_MAX: f64 = 5.0;
/// The inclusive fit weighs functions as for a large shift, with this [`Work::extrapolation`]. So exact loadings count most.
const INCLUSIVE_EXTRAPOLATION: f64 = 10.0;
/// Its weights depend on its predictions only slightly, so a few rounds are enough.
const INCLUSIVE_ROUNDS: usize = 3;
/// A function that determines its own prediction cannot be left out entirely.
const LEVERAGE_MAX: f64 = 0.9;

/// A function that has cost of its own on both sides.
pub(super) struct Anchor {
    /// Its cost in the baseline, followed by its loadings.
    pub(super) regressors: Vec<f64>,
    /// Its cost in the candidate.
    pub(super) after: f64,
    /// The variance of the difference between the sides, relative to its cost. It is positive.
    pub(super) variance: f64,
    /// The variance of each loading, relative to its cost.
    pub(super) of_loadings: f64,
}

impl Anchor {
    /// The variance of its residual. The further the mix shifted, the more the errors of the loadings count.
    fn variance_at(&self, extrapolation: f64) -> f64 {
        self.variance + extrapolation * self.of_loadings
    }
}

/// The candidate's work in terms of the baseline's.
#[derive(Clone)]
pub(super) struct Work {
    /// The factor of the amount, followed by the shift of each factor of the mix.
    coefficients: Vec<f64>,
    /// Each anchor's fraction of the weight in the estimate. It is 0 for outliers.
    pub(super) weights: Vec<f64>,
    covariances: Vec<Vec<f64>>,
}

impl Work {
    /// Work that is known to have changed by `amount`, with the same mix.
    pub(super) fn known(amount: f64, anchors: usize) -> Self {
        Self { coefficients: vec![amount], weights: vec![0.0; anchors], covariances: Vec::new() }
    }

    /// Estimates the work. `unchanged` is the amount that an unchanged load would give. There must be at least one anchor.
    pub(super) fn estimate(anchors: &[Anchor], unchanged: f64) -> Self {
        let size = anchors.first().map_or(1, |anchor| anchor.regressors.len());
        let mut work = Self::known(vote(anchors, unchanged), anchors.len());
        work.coefficients.resize(size, 0.0);
        // No single function may dominate because it happens to be steady.
        let typical = median(anchors.iter().map(|anchor| anchor.variance));
        if size > 1 {
            // Least absolute deviations come first. They also find a small kind of request that changed a lot, which the biweight
            // would discard as outliers.
            for _ in 0..2 * ROUNDS {
                let extrapolation = work.extrapolation();
                let weight = |anchor: &Anchor| {
                    let error = (anchor.variance_at(extrapolation) + typical).sqrt();
                    1.0 / (error * work.residual(anchor).abs().max(0.3 * error))
                };
                let weights = anchors.iter().map(weight).collect();
                work.refit(anchors, weights);
            }
        }
        for _ in 0..ROUNDS {
            let extrapolation = work.extrapolation();
            let excess = anchors
                .iter()
                .map(|anchor| work.residual(anchor).powi(2) / MEDIAN_SQUARE - anchor.variance_at(extrapolation));
            let scatter = if anchors.len() < SCATTER_ANCHORS_MIN { 0.0 } else { median(excess).max(0.0) };
            let weight = |anchor: &Anchor| {
                let variance = anchor.variance_at(extrapolation) + scatter;
                let distance = work.residual(anchor).powi(2) / variance / OUTLIER.powi(2);
                (1.0 - distance).max(0.0).powi(2) / variance.max(typical + scatter)
            };
            let weights = anchors.iter().map(weight).collect();
            work.refit(anchors, weights);
        }
        work
    }

    /// Fits the work again without discarding outliers. Also returns how far each anchor pulls its own prediction towards itself.
    ///
    /// The errors of the loadings make a large shift look unlikely to most functions. So the robust estimate can outvote a small kind of
    /// request, and discard all its functions. In the inclusive fit, they speak for each other.
    pub(super) fn fit_inclusively(&self, anchors: &[Anchor]) -> (Self, Vec<f64>) {
        let typical = median(anchors.iter().map(|anchor| anchor.variance));
        let weights: Vec<f64> =
            anchors.iter().map(|anchor| 1.0 / (anchor.variance_at(INCLUSIVE_EXTRAPOLATION) + typical)).collect();
        let mut work = self.clone();
        for _ in 0..INCLUSIVE_ROUNDS {
            work.refit(anchors, weights.clone());
        }
        let pull = |(anchor, weight): (&Anchor, &f64)| {
            let (before, loadings) = (anchor.regressors[0], &anchor.regressors[1..]);
            let expected = work.predict(before, loadings);
            let size = f64::midpoint(expected, anchor.after);
            let leverage = (work.variance_of_prediction(before, loadings) * weight / size.powi(2)).min(LEVERAGE_MAX);
            (anchor.after - expected) * leverage / (1.0 - leverage)
        };
        let pulls = anchors.iter().zip(&weights).map(pull).collect();
        (work, pulls)
    }

    fn refit(&mut self, anchors: &[Anchor], weights: Vec<f64>) {
        let rows = anchors.iter().zip(&weights).map(|(anchor, weight)| {
            let size = f64::midpoint(self.predict(anchor.regressors[0], &anchor.regressors[1..]), anchor.after);
            (anchor.regressors.as_slice(), anchor.after, weight / size.powi(2))
        });
        let Fit { mut coefficients, covariances } = least_squares(self.coefficients.len(), rows);
        coefficients[1..].iter_mut().for_each(|shift| *shift = shift.clamp(-SHIFT_MAX, SHIFT_MAX));
        if coefficients[0] > 0.0 && coefficients.iter().all(|value| value.is_finite()) {
            let sum: f64 = weights.iter().sum();
            *self = Self { coefficients, weights: weights.iter().map(|one| one / sum).collect(), covariances };
        }
    }

    /// The factor by which the amount of work changed.
    pub(super) fn amount(&self) -> f64 {
        self.coefficients[0]
    }

    /// How far the mix shifted, as the factor by which that multiplies the variance of a loading.
    pub(super) fn extrapolation(&self) -> f64 {
        dot(&self.coefficients[1..], &self.coefficients[1..])
    }

    /// What a function with this cost in the baseline should cost in the candidate if its code is the same.
    pub(super) fn predict(&self, before: f64, loadings: &[f64]) -> f64 {
        let plain = self.amount() * before;
        (plain + dot(&self.coefficients[1..], loadings)).clamp(plain / MIX_FACTOR_MAX, plain * MIX_FACTOR_MAX)
    }

    /// The variance of [`Self::predict`] that is due to the errors of the estimate.
    pub(super) fn variance_of_prediction(&self, before: f64, loadings: &[f64]) -> f64 {
        let regressors = [&[before], loadings].concat();
        self.covariances
            .iter()
            .zip(&regressors)
            .map(|(row, regressor)| regressor * dot(row, &regressors))
            .sum::<f64>()
            .max(0.0)
    }

    /// The difference between an anchor's cost and its prediction, relative to their mean.
    fn residual(&self, anchor: &Anchor) -> f64 {
        let expected = self.predict(anchor.regressors[0], &anchor.regressors[1..]);
        (anchor.after - expected) / f64::midpoint(anchor.after, expected)
    }
}

/// Returns the ratio of candidate to baseline on which most functions agree.
///
/// A function's vote is the root of its cost, so that neither the hot function nor a crowd of tiny ones decides alone. The largest vote is
/// cut to the second largest. An unchanged load has a vote too, which decides when there are only two or three functions.
fn vote(anchors: &[Anchor], unchanged: f64) -> f64 {
    let ratios: Vec<f64> = anchors.iter().map(|anchor| (anchor.after / anchor.regressors[0]).ln()).collect();
    let mut votes: Vec<f64> = anchors.iter().map(|anchor| anchor.regressors[0].sqrt()).collect();
    let mut sorted = votes.clone();
    sorted.sort_by(|left, right| right.total_cmp(left));
    let Some(&cap) = sorted.get(1).or(sorted.first()) else { return unchanged };
    votes.iter_mut().for_each(|vote| *vote = vote.min(cap));
    let support = |(ratio, anchor): (&f64, &Anchor)| -> f64 {
        let agreement = |((other, voter), vote): ((&f64, &Anchor), &f64)| {
            let variance = anchor.variance + voter.variance + AGREEMENT.powi(2);
            vote * (1.0 - (ratio - other).powi(2) / variance / OUTLIER.powi(2)).max(0.0).powi(2)
        };
        ratios.iter().zip(anchors).zip(&votes).map(agreement).sum()
    };
    let supports: Vec<f64> = ratios.iter().zip(anchors).map(support).collect();
    let best = |score: &dyn Fn(usize) -> f64| {
        (0..ratios.len()).max_by(|left, right| score(*left).total_cmp(&score(*right))).map_or(0.0, |at| ratios[at])
    };
    let plausibility = |ratio: f64| 1.0 / (1.0 + ((ratio - unchanged.ln()) / LOAD_TOLERANCE).powi(2));
    let favourite = best(&|at| supports[at]);
    // If most functions became cheaper and the others cost what they did, the code probably became faster. The alternative is that the
    // load fell, and that the others became slower by exactly as much.
    let is_improvement = |ratio: f64| ratio > favourite && plausibility(favourite) < 0.5;
    let vote_of_load = |ratio: f64| cap * plausibility(ratio) * if is_improvement(ratio) { 1.5 } else { 0.5 };
    best(&|at| supports[at] + vote_of_load(ratios[at])).exp()
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Returns the fractions of the first function's growth that the robust fit explains, and the inclusive fit without that function.
    /// Of 65 functions, the first five follow a factor, and the first `grown` cost 60 % more. The loadings of the others are errors.
    fn explain_growth(grown: usize) -> [f64; 2] {
        let anchor = |at: usize| Anchor {
            regressors: vec![1.0, if at < 5 { 0.15 } else { [0.02, -0.02][at % 2] }],
            after: if at < grown { 1.6 } else { 1.0 },
            variance: 0.04 * 0.04,
            of_loadings: 0.02 * 0.02,
        };
        let anchors: Vec<Anchor> = (0..65).map(anchor).collect();
        let robust = Work::estimate(&anchors, 1.0);
        let (inclusive, pulls) = robust.fit_inclusively(&anchors);
        [robust.predict(1.0, &[0.15]), inclusive.predict(1.0, &[0.15]) - pulls[0]].map(|cost| (cost - 1.0) / 0.6)
    }

    #[test]
    fn the_functions_of_an_outvoted_kind_speak_for_each_other() {
        let [robust, inclusive] = explain_growth(5);
        assert!(robust.abs() < 0.01 && inclusive > 0.5, "{robust} {inclusive}");
    }

    #[test]
    fn a_function_that_grew_alone_does_not_speak_for_itself() {
        let explained = explain_growth(1);
        assert!(explained.iter().all(|part| part.abs() < 0.01), "{explained:?}");
    }
}
