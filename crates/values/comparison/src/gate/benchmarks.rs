//! Sorts the runs of two builds into benchmarks: first by the paths of their files, and then by Go's benchmark functions.

use std::collections::{BTreeMap, BTreeSet};

use flamelake_call_tree::tree::{ROOT_NODE, Tree};

use super::go_frames::{OUTSIDE, list_benchmarks, remove_package, split_by_benchmark};
use super::{BenchmarkRun, SkippedBenchmark};
use crate::judge::names::stable_name;

/// A Go benchmark is judged separately only if it averages at least this many samples per run, in the old or the new build. A benchmark
/// with fewer samples is often missing from a profile by chance.
const SAMPLES_PER_RUN_MIN: f64 = 2.0;
/// Two files count as runs of the same benchmark if at least this fraction of their cost is in the same functions.
const OVERLAP_MIN: f64 = 0.3;
const COMPRESSIONS: [&str; 3] = [".gz", ".zst", ".lz4"];
const SEPARATORS: [char; 5] = ['-', '_', '.', ' ', '/'];

/// The runs of one benchmark in the old and in the new build.
pub(super) struct Benchmark {
    pub(super) name: String,
    pub(super) runs: [Vec<BenchmarkRun>; 2],
    /// Whether the profiles of this benchmark also contain the cost of other benchmarks that exist in only one of the two builds.
    pub(super) is_mixed: bool,
}

impl Benchmark {
    /// Sorts the runs by the numbers in their paths. Returns whether both builds have the same numbers, so that their runs form pairs.
    pub(super) fn sort_into_pairs(&mut self) -> bool {
        let number_of = |run: &BenchmarkRun| run.path.chars().filter(char::is_ascii_digit).collect::<String>();
        for runs in &mut self.runs {
            runs.sort_by_cached_key(number_of);
        }
        let [old, new] = self.runs.each_ref().map(|runs| runs.iter().map(number_of).collect::<Vec<_>>());
        old == new && old.windows(2).all(|pair| pair[0] != pair[1])
    }
}

/// Removes files that were parsed as folded stacks but are not profiles, such as the output of `time`, and returns them as skipped. They
/// are recognised by having only stacks of one frame. Nothing is removed if most files are like that.
pub(super) fn drop_stray_files(builds: &mut [Vec<BenchmarkRun>; 2]) -> Vec<SkippedBenchmark> {
    let has_calls = |run: &BenchmarkRun| {
        run.whole.is_empty() || run.whole.iter_with_name_ids().any(|(parent, ..)| parent != ROOT_NODE)
    };
    let all = || builds.iter().flatten();
    if all().filter(|run| has_calls(run)).count() * 2 < all().count() {
        return Vec::new();
    }
    let strays = builds.iter_mut().flat_map(|runs| runs.extract_if(.., |run| !has_calls(run)));
    let paths: BTreeSet<_> = strays.map(|run| run.path).collect();
    paths
        .into_iter()
        .map(|name| SkippedBenchmark { name, reason: "it has no stacks, unlike the other files" })
        .collect()
}

/// Groups the runs of the old and the new build into benchmarks. `sample` is the value that the profiler records for one sample, such as 10
/// ms.
pub(super) fn sort_into_benchmarks(builds: [Vec<BenchmarkRun>; 2], sample: f64) -> Vec<Benchmark> {
    let name_of = choose_naming(&builds);
    let mut by_name: BTreeMap<String, [Vec<BenchmarkRun>; 2]> = BTreeMap::new();
    for (side, runs) in builds.into_iter().enumerate() {
        for run in runs {
            by_name.entry(name_of(remove_extension(&run.path))).or_default()[side].push(run);
        }
    }
    by_name.into_iter().flat_map(|(name, runs)| split_go_benchmarks(name, runs, sample)).collect()
}

/// Turns the path of a file, without its extension, into the name of its benchmark.
type Naming = fn(&str) -> String;

/// Chooses how to derive a benchmark's name from the path of a file. The files of one benchmark usually differ in a run number, which must
/// be removed. But the name can contain numbers too, as in `sha256-1.pb`, so as few numbers as possible are removed.
fn choose_naming(builds: &[Vec<BenchmarkRun>; 2]) -> Naming {
    let without_last_number: Naming = |path| remove_numbers(path, |position, count| position + 1 == count);
    let without_first_number: Naming = |path| remove_numbers(path, |position, _| position == 0);
    let without_numbers: Naming = |path| remove_numbers(path, |_, _| true);
    let folder: Naming = |path| path.rsplit_once('/').map_or("", |(folder, _)| folder).to_owned();
    let by_numbers = [without_last_number, without_first_number, without_numbers];
    if let Some(naming) = by_numbers.into_iter().find(|naming| finds_repeated_runs(*naming, builds)) {
        return naming;
    }
    // Names such as `a.pb` and `b.pb` can be two runs or two benchmarks, so compare the contents of the files.
    if builds.iter().all(|runs| are_alike_within_folders(runs, folder)) { folder } else { str::to_owned }
}

/// Whether the rule `naming` recognises repeated runs of the same benchmark. Most files must get the same benchmark name as another file of
/// their build. Also, at least one benchmark must have several runs in both builds.
fn finds_repeated_runs(naming: Naming, builds: &[Vec<BenchmarkRun>; 2]) -> bool {
    let mut counts: BTreeMap<String, [usize; 2]> = BTreeMap::new();
    for (side, runs) in builds.iter().enumerate() {
        for run in runs {
            counts.entry(naming(remove_extension(&run.path))).or_default()[side] += 1;
        }
    }
    let repeated: usize = counts.values().flatten().filter(|count| **count > 1).sum();
    repeated * 2 > builds[0].len() + builds[1].len() && counts.values().any(|[old, new]| *old > 1 && *new > 1)
}

fn remove_extension(path: &str) -> &str {
    let path = COMPRESSIONS.iter().find_map(|ending| path.strip_suffix(ending)).unwrap_or(path);
    path.rsplit_once('.').filter(|(_, extension)| !extension.contains('/')).map_or(path, |(stem, _)| stem)
}

/// Removes the numbers in `path` for which `is_removed` returns true. Its arguments are the index of a number and the
/// count of numbers in the path.
fn remove_numbers(path: &str, is_removed: fn(usize, usize) -> bool) -> String {
    let characters: Vec<_> = path.chars().collect();
    let pieces: Vec<_> = characters.chunk_by(|left, right| left.is_ascii_digit() == right.is_ascii_digit()).collect();
    let count = pieces.iter().filter(|piece| piece[0].is_ascii_digit()).count();
    let mut name = String::new();
    let mut position = 0;
    for piece in pieces {
        let is_number = piece[0].is_ascii_digit();
        if !is_number || !is_removed(position, count) {
            name.extend(piece);
        }
        position += usize::from(is_number);
    }
    name.trim_matches(SEPARATORS).to_owned()
}

fn are_alike_within_folders(runs: &[BenchmarkRun], folder: Naming) -> bool {
    let mut first_of_folder = BTreeMap::new();
    runs.iter().all(|run| {
        let shares = list_own_shares(&run.whole);
        let first = first_of_folder.entry(folder(&run.path)).or_insert_with(|| shares.clone());
        let overlap: f64 = shares.iter().filter_map(|(name, share)| Some(first.get(name)?.min(*share))).sum();
        overlap >= OVERLAP_MIN
    })
}

fn list_own_shares(tree: &Tree) -> BTreeMap<String, f64> {
    let total = tree.total() as f64;
    let mut shares = BTreeMap::new();
    for (_, name, value) in tree.iter().filter(|(.., value)| *value > 0) {
        *shares.entry(stable_name(name).into_owned()).or_default() += value as f64 / total;
    }
    shares
}

/// Splits runs whose profiles contain several Go benchmarks into one entry per benchmark. If there is only one benchmark, it keeps the
/// whole profile, including the cost of garbage collection.
fn split_go_benchmarks(name: String, runs: [Vec<BenchmarkRun>; 2], sample: f64) -> Vec<Benchmark> {
    let all: BTreeSet<_> = runs.iter().flatten().flat_map(|run| list_benchmarks(&run.whole)).collect();
    if all.len() < 2 || runs.iter().any(Vec::is_empty) {
        return vec![Benchmark { name, runs, is_mixed: false }];
    }
    let large = list_large(&runs, &all, sample);
    let mut by_function: BTreeMap<&str, [Vec<BenchmarkRun>; 2]> = BTreeMap::new();
    for (side, runs) in runs.iter().enumerate() {
        for run in runs {
            let mut whole = split_by_benchmark(&run.whole, &large);
            let mut filtered = split_by_benchmark(&run.filtered, &large);
            // A run without samples of a benchmark still counts as a run of that benchmark, with a cost of zero.
            for function in large.iter().copied().chain([OUTSIDE]) {
                by_function.entry(function).or_default()[side].push(BenchmarkRun {
                    path: run.path.clone(),
                    whole: whole.remove(function).unwrap_or_default(),
                    filtered: filtered.remove(function).unwrap_or_default(),
                });
            }
        }
    }
    let has_samples = |runs: &Vec<BenchmarkRun>| runs.iter().any(|run| run.whole.total() > 0);
    let mut outside = by_function.remove(OUTSIDE);
    outside.take_if(|sides| !large.is_empty() && !sides.iter().all(has_samples));
    for runs in by_function.values_mut().flatten().filter(|runs| !has_samples(runs)) {
        runs.clear();
    }
    let sets_differ = by_function.values().flatten().any(Vec::is_empty);

    let qualify = |function: &str| match &*name {
        "" => function.to_owned(),
        files => format!("{files}: {function}"),
    };
    let to_benchmark = |(function, runs)| Benchmark { name: qualify(remove_package(function)), runs, is_mixed: false };
    let outside = outside.map(|runs| Benchmark { name: qualify(OUTSIDE), runs, is_mixed: sets_differ });
    by_function.into_iter().map(to_benchmark).chain(outside).collect()
}

/// Returns the Go benchmarks among `all` that have enough samples to be judged separately, in the old or the new build.
fn list_large<'a>(builds: &[Vec<BenchmarkRun>; 2], all: &BTreeSet<&'a str>, sample: f64) -> BTreeSet<&'a str> {
    let mut large = BTreeSet::new();
    for runs in builds {
        let mut sums: BTreeMap<&'a str, f64> = BTreeMap::new();
        for (function, tree) in runs.iter().flat_map(|run| split_by_benchmark(&run.whole, all)) {
            *sums.entry(function).or_default() += tree.total() as f64;
        }
        sums.retain(|function, sum| *function != OUTSIDE && *sum >= SAMPLES_PER_RUN_MIN * sample * runs.len() as f64);
        large.extend(sums.into_keys());
    }
    large
}
