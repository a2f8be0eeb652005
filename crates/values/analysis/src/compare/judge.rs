//! Decides for each function what it should cost in the candidate, and whether it differs from that by more than its noise.

use std::collections::BTreeMap;

use flamelake_model::function_series::FunctionValue;

use super::noise::Variance;
use super::observations::{Observations, Sums};
use super::series::{Scale, Series};
use super::shuffle::{Shuffles, is_doubtful};
use super::spread::{Gauge, SameLoadNoise, Spread, Tiers};
use super::welch::{Sample, TestResult, holm};
use super::work::{ANCHORS_MAX, Anchor, Work};

/// Minimum number of profiles for a test. Both sides need this many, and the function must occur in this many on at least one side.
pub const PROFILES_MIN: usize = 5;

/// The fraction of the significance level that is held back, because the tests are only approximate.
const RESERVE: f64 = 0.2;
/// The fraction of the significance level that is divided among the functions by their cost. The rest is divided evenly.
const BY_COST: f64 = 0.75;
/// No function counts with more than this share there. Otherwise one hot function would take what the others need.
const COST_CAP: f64 = 0.05;
/// The fraction of the significance level that is spent on growth, because a missed regression costs more than a missed improvement.
const FOR_GROWTH: f64 = 0.7;
/// A function says nothing about the work if its relative standard error is larger than this.
const ANCHOR_ERROR_MAX: f64 = 0.4;
/// It must also be in this fraction of the steps, or in this many steps of the shorter side.
const ANCHOR_PRESENCE: f64 = 0.8;
const ANCHOR_STEPS_MIN: f64 = 12.0;
/// Without enough profiles to measure it, a function with this share is assumed to have this relative standard error from sampling.
const ASSUMED_SHARE: f64 = 0.1;
const ASSUMED_ERROR: f64 = 0.01;
/// The fraction of a change of the mix that may be mistaken, because the factors are estimated from few periods.
const MIX_ERROR: f64 = 0.05;
/// A kind of work with about this share is too small to be learnt, but changes as much as the others.
const UNKNOWN_KIND_SHARE: f64 = 5e-4;
/// A function with this share has twice the pooled variance. Small functions depend on rare requests, and so stray further than others.
const SMALL_SHARE: f64 = 0.003;
/// A regression takes its regressors as exact. The loadings are not, so its variances are too small by about this factor.
const WORK_ERROR_FACTOR: f64 = 2.0;
/// The degrees of freedom of variances that rest on many functions or on an assumption.
const ASSUMED_FREEDOM: f64 = 100.0;

/// What a function costs for the same work.
#[derive(Clone, Copy, Debug)]
pub(super) struct Estimate {
    /// Its cost in the baseline, as a fraction of the baseline's total.
    pub(super) before: f64,
    /// Its cost in the candidate at the baseline's work, in the same unit.
    pub(super) after: f64,
    /// The factor by which the work changes its cost on the common scale.
    growth: f64,
}

/// A function with the result of its test.
pub(super) struct Verdict<'a> {
    pub(super) function: &'a str,
    pub(super) estimate: Estimate,
    pub(super) result: TestResult,
    /// The p-value, corrected for the number of functions.
    pub(super) p_adjusted: f64,
}

/// The outcome for all functions of one kind of cost.
#[derive(Default)]
pub(super) struct Verdicts<'a> {
    pub(super) tested: Vec<Verdict<'a>>,
    /// Each with the reason.
    pub(super) untested: Vec<(&'a str, Estimate, String)>,
    /// Number of functions that were not chosen for the test.
    pub(super) left_out: usize,
}

/// The work and the noise of two sides.
pub(super) struct Judge<'a> {
    sides: [&'a Observations; 2],
    scale: Scale<'a>,
    gauge: Gauge,
    tiers: Tiers,
    work: Work,
    /// The fraction of the weight that each function has in the estimate of the work.
    weights: BTreeMap<&'a str, f64>,
    /// The fit that discards no function, if the mix varies. See [`Work::fit_inclusively`].
    inclusive: Option<Work>,
    /// How far each function pulls its own prediction in that fit.
    pulls: BTreeMap<&'a str, f64>,
    same_load: Option<SameLoadNoise>,
    /// States may rise steadily on both sides, which is a change and not slow noise.
    is_state: bool,
    /// The fraction of the cost that the mix moved from some functions to others.
    pub(super) mix_change: f64,
    /// The function to which the mix added most cost, with the fraction of its own cost that this is.
    pub(super) mix_gainer: Option<(&'a str, f64)>,
}

impl<'a> Judge<'a> {
    /// `ratio` is the candidate's total over the baseline's.
    pub(super) fn new(sides: [&'a Observations; 2], ratio: f64, same_load: bool, is_state: bool) -> Self {
        let ranked = Sums::rank(sides.map(|side| &side.sums), FunctionValue::Own);
        let scale = Scale::of(sides, &ranked);
        let is_testable = explain_too_few(sides).is_none();
        let largest: Vec<(&str, Series)> =
            ranked.iter().take(ANCHORS_MAX).map(|name| (*name, scale.series(name, FunctionValue::Own))).collect();
        let all: Vec<&Series> = largest.iter().map(|(_, series)| series).collect();
        let is_common =
            |series: &Series| series.means.iter().all(|mean| *mean > 0.0) && (!is_testable || is_frequent(series));
        let has_overlap = all.iter().any(|series| series.means.iter().all(|mean| *mean > 0.0));
        let has_mix = is_testable && !same_load && !is_state;
        let common: Vec<&Series> = all.iter().copied().filter(|series| has_mix && is_common(series)).collect();
        let gauge = Gauge::learn(&scale, &common);
        let same_load = same_load.then(|| SameLoadNoise::measure(sides, &scale, &all));
        let (names, spreads): (Vec<&str>, Vec<Spread>) = largest
            .into_iter()
            .filter(|(_, series)| is_common(series))
            .map(|(name, series)| (name, gauge.measure(&scale, series)))
            .filter(|(_, spread)| !is_testable || spread.noisiness() <= ANCHOR_ERROR_MAX.powi(2))
            .unzip();
        let tiers = Tiers::pool(&spreads, None);
        let unchanged = scale.candidate_total() / ratio;
        let anchors = to_anchors(&spreads, &tiers, is_testable);
        let work = match (&same_load, spreads.is_empty()) {
            (Some(_), _) => Work::known(unchanged, spreads.len()),
            // The functions are too rare to tell the work one by one, but their sum in the base can.
            (None, true) if has_overlap => Work::known(1.0, 0),
            // The sides have nothing in common, so only their shares can be compared.
            (None, true) => Work::known(scale.candidate_total(), 0),
            (None, false) => Work::estimate(&anchors, unchanged),
        };
        let weights = names.iter().copied().zip(work.weights.iter().copied()).collect();
        let has_factors = spreads.iter().any(|spread| !spread.loadings.is_empty());
        let (inclusive, pulls) = has_factors.then(|| work.fit_inclusively(&anchors)).unzip();
        let pulls = names.iter().copied().zip(pulls.unwrap_or_default()).collect();
        let mut judge = Self {
            sides,
            scale,
            gauge,
            tiers,
            work,
            weights,
            inclusive,
            pulls,
            same_load,
            is_state,
            mix_change: 0.0,
            mix_gainer: None,
        };
        let gain = |spread: &Spread| judge.predict(spread) / judge.work.amount() - spread.series.means[0];
        let gains: Vec<f64> = spreads.iter().map(gain).collect();
        let largest = (0..gains.len()).max_by(|left, right| gains[*left].total_cmp(&gains[*right]));
        judge.mix_gainer = largest.map(|at| (names[at], gains[at] / spreads[at].series.means[0]));
        judge.mix_change = gains.iter().map(|gain| gain.abs()).sum::<f64>() / 2.0;
        let residual = |(name, spread): (&&str, &Spread)| {
            let (expected, after) = (judge.predict(spread), spread.series.means[1]);
            let size = f64::midpoint(expected, after);
            let known = judge.variance_of_steps(name, spread).value + judge.variance_of_mix(spread);
            ((after - expected) / size, known / size.powi(2))
        };
        let residuals: Vec<(f64, f64)> = names.iter().zip(&spreads).map(residual).collect();
        judge.tiers = Tiers::pool(&spreads, Some(&residuals));
        judge
    }

    /// Number of functions on which the estimate of the work rests.
    pub(super) fn count_witnesses(&self) -> usize {
        self.weights.values().filter(|weight| **weight > 0.0).count()
    }

    /// Whether the spread between processes is unknown, although the sides have different ones.
    pub(super) fn lacks_peers(&self) -> bool {
        self.scale.process_weight > 0.0 && self.scale.processes.iter().all(|processes| processes.len() < 2)
    }

    /// Under the same load, the probability that chance alone makes the totals differ by this ratio.
    pub(super) fn test_total(&self, ratio: f64) -> Option<f64> {
        let Variance { value, freedom } = self.same_load.as_ref()?.total;
        Some(TestResult::of([1.0, ratio], value.sqrt() * f64::midpoint(1.0, ratio), freedom).p)
    }

    fn predict(&self, spread: &Spread) -> f64 {
        self.work.predict(spread.series.means[0], &spread.loadings)
    }

    /// Estimates the cost of any function, without a test.
    pub(super) fn estimate(&self, name: &str, by: FunctionValue) -> Estimate {
        match self.scale.has_rows(name) {
            true => self.estimate_from(&self.gauge.measure(&self.scale, self.scale.series(name, by))),
            false => to_estimate(self.scale.means(name, by), self.work.amount()),
        }
    }

    fn estimate_from(&self, spread: &Spread) -> Estimate {
        let means = spread.series.means;
        to_estimate(means, if means[0] > 0.0 { self.predict(spread) / means[0] } else { self.work.amount() })
    }

    /// Tests all functions that have rows. The probability of any false alarm among them is at most `level`.
    pub(super) fn test_all(&self, by: FunctionValue, level: f64) -> Verdicts<'a> {
        let (mut verdicts, mut spreads, too_few) = (Verdicts::default(), Vec::new(), explain_too_few(self.sides));
        for function in Sums::rank(self.sides.map(|side| &side.sums), by) {
            if !self.scale.has_rows(function) {
                verdicts.left_out += 1;
                continue;
            }
            let spread = self.gauge.measure(&self.scale, self.scale.series(function, by));
            let estimate = self.estimate_from(&spread);
            if let Some(reason) = too_few.clone().or_else(|| self.explain_rare(&spread.series)) {
                verdicts.untested.push((function, estimate, reason));
                continue;
            }
            let Variance { value, freedom } = self.variance(function, &spread, by);
            let result = TestResult::of([estimate.before, estimate.after], value.sqrt() / estimate.growth, freedom);
            verdicts.tested.push(Verdict { function, estimate, result, p_adjusted: 1.0 });
            spreads.push(spread);
        }
        correct_p_values(&mut verdicts.tested);
        if self.same_load.is_none() {
            self.shuffle_doubtful(&mut verdicts.tested, &spreads, level);
            correct_p_values(&mut verdicts.tested);
        }
        verdicts
    }

    /// Under the same load, even a job that ran once counts.
    fn explain_rare(&self, series: &Series) -> Option<String> {
        (self.same_load.is_none() && series.seen.iter().all(|seen| *seen < PROFILES_MIN)).then(|| {
            let of = [0, 1].map(|side| format!("{} of {}", series.seen[side], self.scale.steps[side].len()));
            format!("it is in {} and {} profiles only, {PROFILES_MIN} are the fewest", of[0], of[1])
        })
    }

    /// The variance that the steps cause, directly and through the errors of the loadings.
    fn variance_of_steps(&self, name: &str, spread: &Spread) -> Variance {
        // A function is a part of its own base, which hides some of its noise. As far as it also sets the work, it hides as much of its
        // difference.
        let hidden = (1.0 - self.weights.get(name).unwrap_or(&0.0)) / (1.0 - self.scale.part_of_base(name).min(0.5));
        let own = spread.steps.times(hidden.max(1.0).powi(2));
        // Both come from the same deviations, so their degrees of freedom do not add up.
        Variance { value: own.value + spread.of_persistence + spread.of_loadings * self.work.extrapolation(), ..own }
    }

    /// The variance that remains because the mix is known only roughly.
    fn variance_of_mix(&self, spread: &Spread) -> f64 {
        let ([before, after], expected) = (spread.series.means, self.predict(spread));
        let of_known_kinds = MIX_ERROR * (expected - self.work.amount() * before);
        of_known_kinds.powi(2) + UNKNOWN_KIND_SHARE * f64::midpoint(expected, after) * self.mix_change.powi(2)
    }

    /// The square of the part of a function's difference that the inclusive fit explains from the other functions. If those that rise
    /// and fall with it moved in the same direction, the difference may be a change of the mix.
    fn variance_of_outvoted(&self, name: &str, spread: &Spread) -> f64 {
        let Some(inclusive) = &self.inclusive else { return 0.0 };
        let ([before, after], expected) = (spread.series.means, self.predict(spread));
        let explained = inclusive.predict(before, &spread.loadings) - self.pulls.get(name).unwrap_or(&0.0) - expected;
        if explained * (after - expected) > 0.0 { explained.powi(2) } else { 0.0 }
    }

    fn variance(&self, name: &str, spread: &Spread, by: FunctionValue) -> Variance {
        let (expected, tier) = (self.predict(spread), self.tiers.of(spread));
        let size = f64::midpoint(expected, spread.series.means[1]);
        if let Some(noise) = &self.same_load {
            return noise.of_function(&self.scale, spread, tier, size);
        }
        let steps = self.variance_of_steps(name, spread);
        let [drift, processes, scatter] =
            [tier.drift, tier.processes, tier.scatter].map(|one| one.times(size * (size + SMALL_SHARE)));
        let periods = spread.periods.beyond(steps.value + drift.value);
        let mut variance = steps.plus(periods).plus(drift).plus(processes).plus(scatter);
        if !self.is_state {
            variance = variance.plus(spread.drift.beyond(variance.value - processes.value));
        }
        variance = variance.plus(spread.processes.beyond(steps.value + processes.value + scatter.value));
        let of_mix = self.variance_of_mix(spread) + self.variance_of_outvoted(name, spread);
        // With a constant mix, the base already carries the error of the work. The exception is a function near the root, which follows
        // the base so closely that it shows no noise at all.
        let of_work = match by == FunctionValue::Own && spread.loadings.is_empty() {
            true => 0.0,
            false => WORK_ERROR_FACTOR * self.work.variance_of_prediction(spread.series.means[0], &spread.loadings),
        };
        variance.plus(Variance { value: of_mix + of_work, freedom: ASSUMED_FREEDOM })
    }

    /// Returns one value per row, so that each side has the mean that was tested. The values are deviations from the mean of both sides
    /// together, because a row must have the same value on whichever side a shuffle puts it.
    fn to_exchangeable(&self, spread: &Spread) -> [Vec<f64>; 2] {
        let (means, counts) =
            ([self.predict(spread), spread.series.means[1]], spread.rows.each_ref().map(|rows| rows.len() as f64));
        let pooled = (means[0] * counts[0] + means[1] * counts[1]) / (counts[0] + counts[1]);
        [0, 1].map(|side| {
            let weights = if spread.loadings.is_empty() { &self.scale.steps[side] } else { self.gauge.periods(side) };
            let value = |(deviation, weight): (&f64, &f64)| {
                pooled + counts[side] * (deviation + (means[side] - pooled) * weight)
            };
            spread.rows[side].iter().zip(weights).map(value).collect()
        })
    }

    /// Tests a significant function again by permutation if its values are too skewed for the t distribution.
    fn shuffle_doubtful(&self, verdicts: &mut [Verdict<'_>], spreads: &[Spread], level: f64) {
        let mut shuffles = None;
        for (verdict, spread) in verdicts.iter_mut().zip(spreads).filter(|(verdict, _)| verdict.p_adjusted < level) {
            let values = self.to_exchangeable(spread);
            let values = values.each_ref().map(Vec::as_slice);
            let samples = values.map(|values| Sample::of(values, values.len()));
            if is_doubtful(values, &samples, verdict.result.p) {
                let shuffles = shuffles.get_or_insert_with(|| Shuffles::new(values.map(<[f64]>::len)));
                verdict.result.p = verdict.result.p.max(shuffles.probability(values, &samples));
            }
        }
    }
}

impl Estimate {
    pub(super) fn change(&self) -> f64 {
        self.after - self.before
    }
}

/// Whether a function is in enough steps to show the work. The longer side tells how frequent it is. Counting on the shorter side would
/// prefer the functions that are frequent there by luck.
fn is_frequent(series: &Series) -> bool {
    let counts = series.steps.each_ref().map(|steps| steps.len() as f64);
    let (longer, shorter) = if counts[0] >= counts[1] { (0, 1) } else { (1, 0) };
    let presence = series.seen[longer] as f64 / counts[longer];
    presence >= ANCHOR_PRESENCE || presence * counts[shorter] >= ANCHOR_STEPS_MIN
}

fn to_estimate([before, after]: [f64; 2], growth: f64) -> Estimate {
    Estimate { before, after: after / growth, growth }
}

fn to_anchors(spreads: &[Spread], tiers: &Tiers, is_testable: bool) -> Vec<Anchor> {
    let anchor = |spread: &Spread| {
        let [before, after] = spread.series.means;
        let variance = match is_testable {
            true => spread.noisiness() + tiers.of(spread).sum().value,
            false => ASSUMED_ERROR.powi(2) * (ASSUMED_SHARE / before).max(1.0),
        };
        let (regressors, of_loadings) =
            ([&[before], &spread.loadings[..]].concat(), spread.of_loadings / spread.series.size().powi(2));
        Anchor { regressors, after, variance: variance.max(1e-12), of_loadings }
    };
    spreads.iter().map(anchor).collect()
}

/// Returns why no function can be tested, if that is so.
pub(super) fn explain_too_few(sides: [&Observations; 2]) -> Option<String> {
    let count_steps = |side: &Observations| side.steps.totals().len();
    let (name, side) =
        ["baseline", "candidate"].into_iter().zip(sides).find(|(_, side)| count_steps(side) < PROFILES_MIN)?;
    Some(match side.reading.as_ref().map_or(0, |reading| reading.profiles) {
        few if few < PROFILES_MIN as u64 => format!("the {name} has {few} profiles, {PROFILES_MIN} are the fewest"),
        _ => format!("the {name} has cost at {} different times, {PROFILES_MIN} are the fewest", count_steps(side)),
    })
}

/// Applies Holm's correction. Dividing the significance level mostly by cost makes changes of expensive functions easier to detect.
fn correct_p_values(verdicts: &mut [Verdict<'_>]) {
    // Both sides are pooled, so that the weight does not depend on the difference that is being tested.
    let cost = |verdict: &Verdict<'_>| f64::midpoint(verdict.estimate.before, verdict.estimate.after).min(COST_CAP);
    let (sum, count) = (verdicts.iter().map(cost).sum::<f64>(), verdicts.len() as f64);
    let weight = |verdict: &Verdict<'_>| {
        // By chance both directions are equally likely, so the mean of this factor is 1.
        let direction = 2.0 * if verdict.result.difference > 0.0 { FOR_GROWTH } else { 1.0 - FOR_GROWTH };
        (1.0 - RESERVE) * direction * (BY_COST * cost(verdict) / sum + (1.0 - BY_COST) / count)
    };
    let weights: Vec<f64> = verdicts.iter().map(weight).collect();
    let adjusted = holm(&verdicts.iter().map(|verdict| verdict.result.p).collect::<Vec<_>>(), &weights);
    verdicts.iter_mut().zip(adjusted).for_each(|(verdict, p_adjusted)| verdict.p_adjusted = p_adjusted);
}
