//! A permutation test that double-checks Welch's test when the values are skewed and the sides differ in size.
//!
//! Welch's test is unreliable in that case. If a function occurs in one profile in twenty, a side of twenty profiles may not contain it at
//! all, and then appears to show, without any error, that the function costs nothing. So the profiles are shuffled between the sides, and
//! the test counts how often a shuffle looks at least as unlikely as the observed result. Beyond the rarest shuffles, the p-value is
//! extrapolated: it falls like Welch's, but at the slower rate that the rarest shuffles show.
//!
//! The test is studentised, so the sides may have different variances. The shuffles are the same in every run.

use xxhash_rust::xxh3::xxh3_64;

use super::student;
use super::welch::{Sample, Statistic};

/// The number of profiles that all shuffles together visit for one function. It determines the number of shuffles, within the bounds below.
const STEPS: usize = 2_000_000;
const SHUFFLES_MIN: usize = 999;
const SHUFFLES_MAX: usize = 4_999;
/// The test ends once this many shuffles are as rare as the observed result, because the p-value is then precise enough.
const AS_RARE_MAX: usize = 12;
/// The rarest one in this many shuffles form the tail from which smaller p-values are extrapolated.
const TAIL_ONE_IN: usize = 20;
/// Welch's p-value is double-checked if its estimated relative error exceeds this.
const RELATIVE_ERROR_MAX: f64 = 0.25;

/// The profiles that end up on the smaller side in each shuffle. The baseline's profiles are numbered first.
pub(super) struct Shuffles {
    /// The numbers of profiles of the smaller and of the larger side.
    counts: [usize; 2],
    /// All profiles, in the order that the last shuffle left.
    profiles: Vec<usize>,
    /// The shuffles so far, one after the other. They are generated on demand, because most tests end early.
    chosen: Vec<usize>,
}

impl Shuffles {
    /// Prepares the shuffles for two sides with these numbers of profiles.
    pub(super) fn new([before, after]: [usize; 2]) -> Self {
        Self {
            counts: [before.min(after), before.max(after)],
            profiles: (0..before + after).collect(),
            chosen: Vec::new(),
        }
    }

    fn smaller_side(&mut self, shuffle: usize) -> &[usize] {
        let (few, all) = (self.counts[0], self.profiles.len());
        while self.chosen.len() < (shuffle + 1) * few {
            let (drawn, at) = (self.chosen.len() as u64 + 1, self.chosen.len() % few);
            // The modulo bias is of the order of 2⁻⁵⁰, which is negligible.
            self.profiles.swap(at, at + (xxh3_64(&drawn.to_le_bytes()) % (all - at) as u64) as usize);
            self.chosen.push(self.profiles[at]);
        }
        &self.chosen[shuffle * few..][..few]
    }

    /// Returns the probability that shuffled profiles differ as much as the samples do. `values` holds all values of each side.
    pub(super) fn probability(&mut self, values: [&[f64]; 2], samples: &[Sample; 2]) -> f64 {
        let [few, many] = self.counts;
        let mean = values.iter().copied().flatten().sum::<f64>() / (few + many) as f64;
        let centred: Vec<f64> = values.iter().copied().flatten().map(|value| value - mean).collect();
        let all = Sums::of(centred.iter().copied());
        let observed = statistic(&samples[0], &samples[1]);
        // The tolerance makes a shuffle that equals the observed split count as equally rare, despite rounding errors.
        let rarity_min = observed.rarity() * (1.0 - 1e-6);
        let (mut found, mut as_rare) = (Vec::new(), 0);
        for shuffle in 0..(STEPS / few.max(1)).clamp(SHUFFLES_MIN, SHUFFLES_MAX) {
            let sums = Sums::of(self.smaller_side(shuffle).iter().map(|at| centred[*at]));
            let statistic = statistic(&sums.sample(few), &all.minus(&sums).sample(many));
            let rarity = statistic.rarity();
            found.push((rarity, statistic));
            as_rare += usize::from(rarity >= rarity_min);
            if as_rare == AS_RARE_MAX {
                return as_rare as f64 / found.len() as f64;
            }
        }
        let rarest = found.len() / TAIL_ONE_IN;
        found.select_nth_unstable_by(rarest, |(left, _), (right, _)| right.total_cmp(left));
        let depth =
            |statistic: &Statistic| -student::two_sided(statistic.t, statistic.freedom).max(f64::MIN_POSITIVE).ln();
        let edge = depth(&found[rarest].1);
        let mean = found[..rarest].iter().map(|(_, statistic)| depth(statistic) - edge).sum::<f64>() / rarest as f64;
        let beyond = rarest as f64 / found.len() as f64 * ((edge - depth(&observed)) / mean.max(1.0)).exp();
        if as_rare > 0 { beyond.max((as_rare + 1) as f64 / (found.len() + 1) as f64) } else { beyond }
    }
}

/// Welch's statistic, with the variance of each side shrunk towards the pooled variance. Otherwise, the shuffles that leave one side with
/// only zeros would always be the rarest.
fn statistic(left: &Sample, right: &Sample) -> Statistic {
    Statistic::of(&left.shrunk_towards(right), &right.shrunk_towards(left))
}

#[derive(Clone, Copy, Debug, Default)]
struct Sums {
    values: f64,
    squares: f64,
}

impl Sums {
    fn of(values: impl Iterator<Item = f64>) -> Self {
        values.fold(Self::default(), |sums, value| Self {
            values: sums.values + value,
            squares: sums.squares + value * value,
        })
    }

    fn minus(&self, other: &Self) -> Self {
        Self { values: self.values - other.values, squares: self.squares - other.squares }
    }

    fn sample(&self, count: usize) -> Sample {
        let mean = self.values / count as f64;
        let variance = ((self.squares - self.values * mean) / (count as f64 - 1.0)).max(0.0);
        Sample { count, mean, variance }
    }
}

/// Whether Welch's p-value may be too inaccurate. The error is estimated from the first term of the Edgeworth series, which depends on the
/// skewness of the difference. Only skewness beyond what a normal sample of this size has by chance counts. For sides of equal size, the
/// term cancels out.
pub(super) fn is_doubtful(values: [&[f64]; 2], samples: &[Sample; 2], p: f64) -> bool {
    let (mut squares, mut cubes, mut all) = (0.0, 0.0, 0.0);
    for (values, sample) in values.iter().zip(samples) {
        squares += values.iter().map(|value| (value - sample.mean).powi(2)).sum::<f64>();
        cubes += values.iter().map(|value| (value - sample.mean).powi(3)).sum::<f64>();
        all += sample.count as f64;
    }
    if squares <= 0.0 {
        return false;
    }
    let skewness = cubes / all / (squares / all).powf(1.5);
    let skewness = (skewness.abs() - 2.0 * (6.0 / all).sqrt()).max(0.0);
    let [before, after] = [0, 1].map(|side| 1.0 / samples[side].count as f64);
    let of_difference = skewness * (before.powi(2) - after.powi(2)).abs() / (before + after).powf(1.5);
    // Roughly the number of standard errors that `p` corresponds to. It is capped at four, because the series is inaccurate in the far
    // tail.
    let errors = (-2.0 * p.max(f64::MIN_POSITIVE).ln() - 2.0).clamp(4.0, 16.0).sqrt();
    of_difference * errors.powi(3) / 6.0 > RELATIVE_ERROR_MAX
}
