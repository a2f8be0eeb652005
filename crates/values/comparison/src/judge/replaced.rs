//! Finds the callers whose callees differ between two builds. Renamed or replaced functions cannot be compared one by
//! one, so their caller is judged with everything below it. The new and the vanished callees then explain the change.

use std::ops::Range;

use super::call_paths::{CallPaths, CostColumn, join_ranges};

/// Threshold for treating a call path as absent from the baseline or from the candidate. For example, a path is absent from the baseline if
/// its share of the cost there is less than this fraction of its share in the candidate.
const TRACE: f64 = 0.02;
/// A rarely sampled call path can be missing from the baseline or from the candidate by pure chance. A missing path counts as really added
/// or removed only if the probability of such a coincidence is below this value.
const CHANCE: f64 = 0.001;
/// New callees count as replacing the vanished callees only if they cost at most this many times as much. Otherwise they are treated as
/// added code.
const REPLACES_MAX: f64 = 5.0;
/// Minifiers generate names of up to `SHORT_CHARS` characters, which change with each build. Such renaming is assumed if at least
/// `SHORT_NAMES_MIN` short names appeared, and at least as many disappeared.
const SHORT_CHARS: usize = 3;
const SHORT_NAMES_MIN: usize = 3;

/// The call paths that were added, renamed or replaced between the baseline and the candidate.
#[derive(Debug, Default)]
pub(crate) struct Replacements {
    /// The call subtrees of callees that have vanished in the candidate, and of the new callees that replace them. Each subtree is a range
    /// of node numbers, and the ranges are in ascending order.
    pub(crate) paths: Vec<Range<usize>>,
    /// One entry for each call tree node that calls new functions in the candidate. The first number is the node of its costliest new
    /// callee. The second is the node of its costliest callee that has vanished, if there is one.
    pub(crate) new: Vec<(usize, Option<usize>)>,
    /// The subtrees of `paths` for each caller, after the node of its costliest new callee.
    pub(crate) groups: Vec<(usize, Vec<Range<usize>>)>,
    is_minified: bool,
}

impl Replacements {
    /// `are_waits` says whether the costs are waits. These show no replacements: a call appears only once it waits, and a long wait dwarfs
    /// the others as if they had vanished.
    pub(crate) fn find(call_paths: &CallPaths, sides: [&CostColumn; 2], are_waits: bool) -> Self {
        if are_waits {
            return Self::default();
        }
        let totals = sides.map(|side| side.total().max(f64::MIN_POSITIVE));
        let share = |side: usize, paths: &[Range<usize>]| sides[side].cost_of_paths(paths) / totals[side];
        let is_only_on = |side: usize, paths: &[Range<usize>]| share(1 - side, paths) < TRACE * share(side, paths);
        let is_clearly_only_on = |side: usize, paths: &[Range<usize>]| {
            is_only_on(side, paths)
                && (totals[side] / (totals[0] + totals[1])).powf(sides[side].cost_of_paths(paths)) < CHANCE
        };
        let short = || call_paths.functions.iter().filter(|it| is_short(&it.name, &[' ']));
        let is_minified =
            (0..2).all(|side| short().filter(|it| is_clearly_only_on(side, &it.paths)).count() >= SHORT_NAMES_MIN);
        let mut found = Self { is_minified, ..Self::default() };
        let mut callers = vec![0];
        while let Some(caller) = callers.pop() {
            // Compare the callees of `caller`. In both arrays, index 0 is the baseline and index 1 the candidate. `costliest[0]` is the
            // costliest callee that clearly occurs only in the baseline. `shares[0]` is the share of the total cost of all callees that
            // occur only in the baseline.
            let mut costliest = [None::<usize>; 2];
            let mut shares = [0.0; 2];
            let mut differing = Vec::new();
            for callee in call_paths.callees(caller) {
                let path = [call_paths.subtree(callee)];
                let is_arbitrary = found.is_arbitrary(call_paths.name(callee));
                let own = [0, 1].map(|side| is_arbitrary || is_only_on(side, &path));
                if own == [false; 2] {
                    callers.push(callee);
                    continue;
                }
                for side in (0..2).filter(|side| own[*side]) {
                    shares[side] += share(side, &path);
                    let known = costliest[side].map_or(0.0, |other| share(side, &[call_paths.subtree(other)]));
                    // A renamed function with many callers can have too few samples below any one caller to prove that it appeared or
                    // vanished. So also check all its calls together.
                    let is_clear_overall =
                        || call_paths.function_of(callee).is_some_and(|it| is_clearly_only_on(side, &it.paths));
                    if share(side, &path) > known
                        && (is_arbitrary || is_clearly_only_on(side, &path) || is_clear_overall())
                    {
                        costliest[side] = Some(callee);
                    }
                }
                differing.extend(path);
            }
            found.new.extend(costliest[1].map(|new| (new, costliest[0])));
            if let [Some(_), Some(new)] = costliest
                && shares[1] <= REPLACES_MAX * shares[0]
            {
                found.groups.push((new, differing.clone()));
                found.paths.append(&mut differing);
            }
        }
        Self { paths: join_ranges(found.paths), ..found }
    }

    /// Whether a minifier generated the name, so that it can mean different functions in the baseline and in the candidate.
    pub(crate) fn is_arbitrary(&self, name: &str) -> bool {
        self.is_minified && is_short(name, &[' ', '.'])
    }
}

fn is_short(name: &str, ends: &[char]) -> bool {
    name.split(ends).next().is_some_and(|start| (1..=SHORT_CHARS).contains(&start.len()))
}
