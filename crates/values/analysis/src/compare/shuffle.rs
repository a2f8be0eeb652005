//! A permutation test that double-checks Welch's test when the values are skewed and the sides differ in size.
//!
//! Welch's test is unreliable in that case. If a function occurs in one profile in twenty, a side of twenty profiles may not contain it at
//! all, and then appears to show, without any error, that the function costs nothing. So the profiles are shuffled between the sides, and
//! the test counts how often a shuffle looks at least as unlikely as the observed result. Beyond the rarest shuffles, the p-value is
//! extrapolated: it falls like Welch's, but at the slower rate that the rarest shuffles show.
//!
//! The test is studentised, so the sides may have different variances. The shuffles are the same in every run.

use std::cmp::Reverse;

use xxhash_rust::xxh3::xxh3_64;

use super::student;
use super::welch::{Sample, Statistic};

/// The number of profiles that all shuffles together visit for one function. It determines the number of shuffles, within the bounds below.
const STEPS: usize = 2_000_000;
const SHUFFLES_MIN: usize = 999;
const SHUFFLES_MAX: usize = 4_999;
/// The rarest one in this many shuffles form the tail from which smaller p-values are extrapolated.
const TAIL_ONE_IN: usize = 20;
/// Welch's p-value is double-checked if its estimated relative error exceeds this.
const RELATIVE_ERROR_MAX: f64 = 0.25;

/// The profiles that end up on the smaller side in each shuffle, as a bit set with one bit per profile. The baseline's profiles come first.
pub(super) struct Shuffles {
    counts: [usize; 2],
    /// Number of 64-bit words per shuffle.
    words: usize,
    bits: Vec<u64>,
}

impl Shuffles {
    /// Generates the shuffles for two sides with these numbers of profiles.
    pub(super) fn new(counts: [usize; 2]) -> Self {
        let (all, smaller) = (counts[0] + counts[1], counts[0].min(counts[1]));
        let words = all.div_ceil(64);
        let mut bits = vec![0; words * (STEPS / all.max(1)).clamp(SHUFFLES_MIN, SHUFFLES_MAX)];
        let mut profiles: Vec<usize> = (0..all).collect();
        let mut drawn = 0_u64;
        for shuffle in bits.chunks_mut(words.max(1)) {
            for at in 0..smaller {
                drawn += 1;
                // The modulo bias is of the order of 2⁻⁵⁰, which is negligible.
                profiles.swap(at, at + (xxh3_64(&drawn.to_le_bytes()) % (all - at) as u64) as usize);
                shuffle[profiles[at] / 64] |= 1 << (profiles[at] % 64);
            }
        }
        Self { counts, words, bits }
    }

    /// Returns the probability that shuffled profiles differ as much as the samples do. `values` holds the non-zero values of each side.
    pub(super) fn probability(&self, values: [&[f64]; 2], samples: &[Sample; 2]) -> f64 {
        let centred = CentredValues::of(values, self.counts);
        let mut found: Vec<Statistic> =
            self.bits.chunks(self.words.max(1)).map(|smaller| self.statistic(&centred, smaller)).collect();
        found.sort_by_cached_key(|statistic| Reverse(statistic.rarity().to_bits()));
        let probability =
            |statistic: &Statistic| student::two_sided(statistic.t, statistic.freedom).max(f64::MIN_POSITIVE);
        let p = probability(&statistic(&samples[0], &samples[1]));
        // The tolerance makes a shuffle that equals the observed split count as equally rare, despite rounding errors.
        let as_rare = found.partition_point(|statistic| probability(statistic) <= p * (1.0 + 1e-6));
        let counted = (as_rare + 1) as f64 / (found.len() + 1) as f64;
        let rarest = found.len() / TAIL_ONE_IN;
        if as_rare >= rarest {
            return counted;
        }
        let depth = |statistic: &Statistic| -probability(statistic).ln();
        let edge = depth(&found[rarest]);
        let mean = found[..rarest].iter().map(|statistic| depth(statistic) - edge).sum::<f64>() / rarest as f64;
        let beyond = rarest as f64 / found.len() as f64 * ((p.ln() + edge) / mean.max(1.0)).exp();
        if as_rare > 0 { beyond.max(counted) } else { beyond }
    }

    fn statistic(&self, centred: &CentredValues<'_>, smaller: &[u64]) -> Statistic {
        let mut sums = Sums::default();
        let mut start = 0;
        for (side, values) in centred.values.iter().enumerate() {
            for (at, value) in values.iter().enumerate() {
                let at = start + at;
                if smaller[at / 64] >> (at % 64) & 1 == 1 {
                    sums.add(value - centred.mean);
                }
            }
            start = self.counts[side];
        }
        let (few, many) = (self.counts[0].min(self.counts[1]), self.counts[0].max(self.counts[1]));
        sums.add_zeros(few - sums.count, centred.mean);
        statistic(&sums.sample(few), &centred.sums.minus(&sums).sample(many))
    }
}

/// Welch's statistic, with the variance of each side shrunk towards the pooled variance. Otherwise, the shuffles that leave one side with
/// only zeros would always be the rarest.
fn statistic(left: &Sample, right: &Sample) -> Statistic {
    Statistic::of(&left.shrunk_towards(right), &right.shrunk_towards(left))
}

/// The values of both sides with their overall mean, and the sums of their deviations from that mean.
struct CentredValues<'a> {
    values: [&'a [f64]; 2],
    mean: f64,
    sums: Sums,
}

impl<'a> CentredValues<'a> {
    fn of(values: [&'a [f64]; 2], counts: [usize; 2]) -> Self {
        let all = counts[0] + counts[1];
        let mean = values.iter().copied().flatten().sum::<f64>() / all as f64;
        let mut sums = Sums::default();
        values.iter().copied().flatten().for_each(|value| sums.add(value - mean));
        sums.add_zeros(all - sums.count, mean);
        Self { values, mean, sums }
    }
}

#[derive(Clone, Copy, Debug, Default)]
struct Sums {
    count: usize,
    values: f64,
    squares: f64,
}

impl Sums {
    fn add(&mut self, value: f64) {
        self.count += 1;
        self.values += value;
        self.squares += value * value;
    }

    fn add_zeros(&mut self, count: usize, mean: f64) {
        self.count += count;
        self.values -= count as f64 * mean;
        self.squares += count as f64 * mean * mean;
    }

    fn minus(&self, other: &Self) -> Self {
        let (values, squares) = (self.values - other.values, self.squares - other.squares);
        Self { count: self.count - other.count, values, squares }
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
        let zeros = (sample.count - values.len()) as f64;
        squares += zeros * sample.mean.powi(2) + values.iter().map(|value| (value - sample.mean).powi(2)).sum::<f64>();
        cubes += values.iter().map(|value| (value - sample.mean).powi(3)).sum::<f64>() - zeros * sample.mean.powi(3);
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
