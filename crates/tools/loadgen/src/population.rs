//! Generates profiles by drawing random samples from the stacks of a recorded profile, as a profiler would. Every generated profile is
//! different.
//!
//! A short CPU recording shows only a part of a program's stacks. In the Go compiler's profile, two thirds of the samples have a stack that
//! occurs only once. By the Good-Turing estimate, the next sample would therefore have a new stack with a probability of two thirds. So new
//! stacks are generated, and they share the total probability of the rarest recorded stacks.
//!
//! A new stack has the callers of one recorded stack and the callees of another, joined at a location that both contain. Every call in it
//! has therefore been recorded.

use std::collections::{BTreeMap, HashSet};

use anyhow::{Context as _, ensure};
use rand::RngExt;
use rand::distr::Distribution as _;
use rand::distr::weighted::WeightedIndex;

use crate::recording::{Recording, Stack};

/// The CPU time that one sample represents.
pub(crate) const CPU_PERIOD_NS: i64 = 10_000_000;
/// The allocated bytes that one sample represents.
pub(crate) const HEAP_PERIOD_BYTES: i64 = 512 * 1024;
/// The median number of samples in a CPU profile of 15 seconds. On average, a profile then shows a quarter of a CPU core in use.
const CPU_SAMPLES: f64 = 330.0;
/// The number of sampled allocations in a heap profile.
const HEAP_SAMPLES: usize = 300;
/// Maximum depth of a generated stack, which equals the maximum depth that Go records.
const DEPTH_MAX: usize = 128;
/// The search for new stacks stops after this many consecutive attempts that yield no new stack.
const MISSES_MAX: usize = 10_000;

/// The samples of one profile, each as a stack and its values.
pub(crate) type Samples<'a> = Vec<(&'a Stack, Vec<i64>)>;

/// The stacks on which a program spends CPU time, with the probability of sampling each one.
#[derive(Debug)]
pub(crate) struct CpuPopulation {
    pub(crate) recording: Recording,
    stacks: Vec<Stack>,
    weights: WeightedIndex<f64>,
}

impl CpuPopulation {
    /// Builds a set of `size` stacks to sample from, by dropping the rarest recorded stacks or by generating new ones. The set is smaller
    /// if no more stacks can be generated. A size of 0 keeps exactly the recorded stacks.
    ///
    /// A recorded stack is sampled in proportion to its value in the recording. If the recording has several sample types, the last one is
    /// used.
    pub(crate) fn new(recording: Recording, size: usize, rng: &mut impl RngExt) -> anyhow::Result<Self> {
        let weighed =
            recording.stacks.iter().map(|(stack, values)| (stack.clone(), values.last().map_or(0, |last| *last)));
        let mut weighed: Vec<_> = weighed.filter(|(_, weight)| *weight > 0).collect();
        weighed.sort_by_key(|(_, weight)| -weight);
        let rarest = weighed
            .last()
            .context(
                "the recorded CPU profile has no sample with a positive value: pass another pprof file with --cpu-recording",
            )?
            .1;
        let frequent = weighed.iter().take_while(|(_, weight)| *weight > rarest).count();
        let rare_weight = rarest as f64 * (weighed.len() - frequent) as f64;

        let (mut stacks, recorded): (Vec<_>, Vec<_>) = weighed.into_iter().unzip();
        if size > 0 {
            stacks.truncate(size);
            grow(&mut stacks, size, recording.locations.len(), rng);
        }
        let weight = |at: usize| {
            if at < frequent { recorded[at] as f64 } else { rare_weight / (stacks.len() - frequent) as f64 }
        };
        let weights = WeightedIndex::new((0..stacks.len()).map(weight))?;
        Ok(Self { recording, stacks, weights })
    }

    pub(crate) fn len(&self) -> usize {
        self.stacks.len()
    }

    /// Generates the samples of one CPU profile. Each stack has two values: its number of samples and its CPU time in nanoseconds.
    pub(crate) fn sample(&self, rng: &mut impl RngExt) -> Samples<'_> {
        let count = (CPU_SAMPLES * log_normal(0.5, rng)).ceil() as usize;
        let hits = count_hits(&self.weights, count, rng);
        hits.into_iter().map(|(at, hits)| (&self.stacks[at], vec![hits, hits * CPU_PERIOD_NS])).collect()
    }
}

/// The stacks at which a program allocates memory.
#[derive(Debug)]
pub(crate) struct HeapPopulation {
    pub(crate) recording: Recording,
    allocated_bytes: WeightedIndex<f64>,
}

impl HeapPopulation {
    /// Builds the set of allocation stacks to sample from. The recorded profile must have the four sample types of a Go heap profile.
    pub(crate) fn new(recording: Recording) -> anyhow::Result<Self> {
        ensure!(
            recording.stacks.iter().all(|(_, values)| values.len() == 4),
            "the file of --heap-recording must be a Go heap profile with the four sample types alloc_objects, alloc_space, inuse_objects and inuse_space"
        );
        let allocated_bytes = WeightedIndex::new(recording.stacks.iter().map(|(_, values)| values[1] as f64))
            .context("the file of --heap-recording has no usable allocations: its alloc_space values must not be negative or all zero")?;
        Ok(Self { recording, allocated_bytes })
    }

    /// Generates the samples of one heap profile: new random allocations, and the recorded memory in use varied by about 20%.
    pub(crate) fn sample(&self, rng: &mut impl RngExt) -> Samples<'_> {
        let hits = count_hits(&self.allocated_bytes, HEAP_SAMPLES, rng);
        let mut samples = Vec::new();
        for (at, (stack, recorded)) in self.recording.stacks.iter().enumerate() {
            let hits = hits.get(&at).copied().unwrap_or(0);
            if hits > 0 || recorded[3] > 0 {
                let objects = (HEAP_PERIOD_BYTES.saturating_mul(recorded[0]) / recorded[1].max(1)).max(1);
                let factor = log_normal(0.2, rng);
                let in_use = |value: i64| (value as f64 * factor) as i64;
                let allocated = [hits.saturating_mul(objects), hits * HEAP_PERIOD_BYTES];
                samples.push((stack, [allocated, [in_use(recorded[2]), in_use(recorded[3])]].concat()));
            }
        }
        samples
    }
}

/// Adds new stacks to `stacks` until there are `size` distinct ones, or no more are found. A new stack joins the callers of one recorded
/// stack with the callees of another, at a location that both contain.
fn grow(stacks: &mut Vec<Stack>, size: usize, locations: usize, rng: &mut impl RngExt) {
    let recorded = stacks.len();
    let mut occurrences = vec![Vec::new(); locations];
    for (at, stack) in stacks.iter().enumerate() {
        for (depth, location) in stack.iter().enumerate() {
            occurrences[*location].push((at, depth));
        }
    }
    let mut known: HashSet<Stack> = stacks.iter().cloned().collect();
    let mut misses = 0;
    while stacks.len() < size && misses < MISSES_MAX {
        // Combine only recorded stacks. Combining generated stacks again would favour recursion, and make stacks deeper and deeper.
        let outer = &stacks[rng.random_range(0..recorded)];
        let cut = rng.random_range(0..outer.len());
        let others = &occurrences[outer[cut]];
        let (inner, depth) = others[rng.random_range(0..others.len())];
        let joined = [&stacks[inner][..depth], &outer[cut..]].concat();
        misses += 1;
        if joined.len() <= DEPTH_MAX && known.insert(joined.clone()) {
            stacks.push(joined);
            misses = 0;
        }
    }
}

/// Takes `count` samples, and returns how often each index was hit.
fn count_hits(weights: &WeightedIndex<f64>, count: usize, rng: &mut impl RngExt) -> BTreeMap<usize, i64> {
    let mut hits = BTreeMap::new();
    for _ in 0..count {
        *hits.entry(weights.sample(rng)).or_default() += 1;
    }
    hits
}

/// Returns a log-normal random factor with median 1, whose logarithm has the standard deviation `sigma`. It uses the Box-Muller transform.
fn log_normal(sigma: f64, rng: &mut impl RngExt) -> f64 {
    let radius = (-2.0 * (1.0 - rng.random::<f64>()).ln()).sqrt();
    (sigma * radius * (std::f64::consts::TAU * rng.random::<f64>()).cos()).exp()
}

#[cfg(test)]
mod tests {
    use flamelake_testkit::ProfileBuilder;
    use rand::SeedableRng as _;
    use rand::rngs::StdRng;

    use super::*;

    fn population(size: usize) -> CpuPopulation {
        let stacks = [("main;idle", 2), ("main;a;sort;less", 1), ("main;b;sort;swap", 1)];
        let profile =
            stacks.iter().fold(ProfileBuilder::cpu(), |profile, (stack, value)| profile.add_sample(stack, &[*value]));
        CpuPopulation::new(
            Recording::decode(&profile.encode_uncompressed()).unwrap(),
            size,
            &mut StdRng::seed_from_u64(1),
        )
        .unwrap()
    }

    fn folded(recording: &Recording, stack: &Stack) -> String {
        let name = |location: &usize| recording.functions[recording.locations[*location].lines[0].0].name.as_str();
        stack.iter().rev().map(name).collect::<Vec<_>>().join(";")
    }

    #[test]
    fn new_stacks_contain_only_recorded_calls() {
        let population = population(100);
        let mut stacks: Vec<_> = population.stacks.iter().map(|stack| folded(&population.recording, stack)).collect();
        stacks.sort();
        assert_eq!(
            stacks,
            ["main;a;sort;less", "main;a;sort;swap", "main;b;sort;less", "main;b;sort;swap", "main;idle"]
        );
    }

    #[test]
    fn a_frequent_stack_keeps_its_share() {
        for (size, stacks, share) in [(0, 3, 0.5), (1, 1, 1.0), (2, 2, 0.5), (5, 5, 0.5)] {
            let population = population(size);
            assert_eq!(population.len(), stacks);
            assert_eq!(folded(&population.recording, &population.stacks[0]), "main;idle");
            assert_eq!(population.weights.weight(0).unwrap() / population.weights.total_weight(), share);
        }
    }

    #[test]
    fn a_cpu_recording_is_refused_as_a_heap_recording() {
        let error = HeapPopulation::new(population(0).recording).unwrap_err();
        assert!(error.to_string().contains("inuse_space"), "{error}");
    }
}
