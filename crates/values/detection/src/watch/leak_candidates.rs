//! Attributes the memory or goroutines of a snapshot to the functions that hold them, and to short call paths through those functions.

use std::collections::BTreeMap;

use flamelake_call_tree::top_k::TrieSum;
use flamelake_call_tree::tree::Tree;
use flamelake_frame_kinds::frame_kind::FrameKind;
use flamelake_frame_kinds::package::is_application_code;
use flamelake_model::function_selector::FunctionSelector;

use crate::finding::list_path_through;

/// A function that holds memory or goroutines.
#[derive(Clone, Debug, PartialEq)]
pub struct LeakCandidate {
    /// The function to which the memory or goroutines are attributed. It is the innermost function in their stacks that is the service's
    /// own code, as opposed to a library.
    pub function: String,
    /// The bytes or goroutines in the stacks that are attributed to `function`, averaged over the pushed profiles.
    pub own: f64,
    /// The bytes or goroutines in all stacks that contain `function`, averaged over the pushed profiles.
    pub(super) total: f64,
    /// `own`, divided among the short call paths through `function`.
    own_by_path: BTreeMap<Vec<String>, f64>,
}

/// The functions that hold memory or goroutines at three times between two restarts of a process. Each list is a result of
/// [`list_leak_candidates`].
#[derive(Clone, Debug)]
pub struct LeakCandidateSnapshots {
    /// The functions near the start of the period.
    pub start: Vec<LeakCandidate>,
    /// The functions in the middle of the period.
    pub middle: Vec<LeakCandidate>,
    /// The functions near the end of the period.
    pub end: Vec<LeakCandidate>,
}

impl LeakCandidate {
    /// Returns the call path through the function that holds the most. It can be empty.
    pub fn find_largest_path(&self) -> Vec<String> {
        choose_largest(self.own_by_path.iter().map(|(path, own)| (path, *own)))
    }
}

/// Returns the call path through `function` that grew the most from the start to the end of the periods. It can be empty.
///
/// That need not be the largest path, because a function can fill a cache through one callee and leak through another.
pub fn find_growing_path(function: &str, periods: &[LeakCandidateSnapshots]) -> Vec<String> {
    let mut growths = BTreeMap::<&Vec<String>, f64>::new();
    for (candidates, sign) in periods.iter().flat_map(|period| [(&period.start, -1.0), (&period.end, 1.0)]) {
        let candidate = candidates.iter().find(|candidate| candidate.function == function);
        for (path, own) in candidate.into_iter().flat_map(|candidate| &candidate.own_by_path) {
            *growths.entry(path).or_default() += sign * own;
        }
    }
    choose_largest(growths.into_iter())
}

fn choose_largest<'a>(amounts: impl Iterator<Item = (&'a Vec<String>, f64)>) -> Vec<String> {
    let largest = amounts.filter(|(_, amount)| *amount > 0.0).max_by(|left, right| left.1.total_cmp(&right.1));
    largest.map(|(path, _)| path.clone()).unwrap_or_default()
}

/// Whose code a function is. A stack is attributed to its innermost function of the highest rank.
#[derive(Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord)]
struct CodeRank {
    is_own_code: bool,
    is_outside_runtime: bool,
}

impl CodeRank {
    fn of(name: &str) -> Self {
        Self { is_own_code: is_application_code(name), is_outside_runtime: !FrameKind::GoRuntime.includes(name) }
    }
}

/// The function to which a stack is attributed, with its neighbours in the call path.
#[derive(Clone, Copy, Default)]
struct Attribution<'a> {
    function: &'a str,
    rank: CodeRank,
    /// The nearest other function of the service's own code that calls `function`, or empty.
    caller: &'a str,
    /// The innermost function outside the runtime that `function` calls, or empty.
    callee: &'a str,
}

impl<'a> Attribution<'a> {
    /// Returns the attribution of the stack that has one more call.
    fn call(self, name: &'a str, rank: CodeRank) -> Self {
        if rank < self.rank {
            return Self { callee: if rank.is_outside_runtime { name } else { self.callee }, ..self };
        }
        let caller = if self.rank.is_own_code && name != self.function { self.function } else { self.caller };
        Self { function: name, rank, caller, callee: "" }
    }
}

/// Lists the functions that hold memory or goroutines, the largest first. Values are divided by `merged_profile_count`.
///
/// Each stack is attributed to its innermost function that is the service's own code, as opposed to a library. If it has none, its
/// innermost function outside the runtime is used.
pub fn list_leak_candidates(merged_profiles: &Tree, merged_profile_count: u64) -> Vec<LeakCandidate> {
    let profile_count = merged_profile_count.max(1) as f64;
    let ranks: Vec<_> = merged_profiles.names().map(CodeRank::of).collect();
    // `calls` and `attributions` have one entry for each node of the tree, beginning with its root.
    let mut calls = vec![(0, 0)];
    let mut attributions = vec![Attribution::default()];
    let mut own_by_function = BTreeMap::<&str, BTreeMap<(&str, &str), f64>>::new();
    let mut values = Vec::new();
    for (node, (parent, name, value)) in (1..).zip(merged_profiles.iter_with_name_ids()) {
        let attribution = attributions[parent as usize].call(merged_profiles.name_text(name), ranks[name as usize]);
        calls.push((parent, name));
        attributions.push(attribution);
        if value > 0 {
            let own_by_neighbours = own_by_function.entry(attribution.function).or_default();
            *own_by_neighbours.entry((attribution.caller, attribution.callee)).or_default() += value as f64;
            values.push((node, value));
        }
    }
    let stacks = TrieSum::new(values, calls.len(), |node| calls[node as usize], |name| merged_profiles.name_text(name));
    let sums = stacks.fold_rows(&FunctionSelector::All);
    let to_candidate = |(function, [_, total]): (&str, [i64; 2])| {
        let own_by_neighbours = own_by_function.get(function)?;
        let own_by_path = own_by_neighbours.iter().map(|(&(caller, callee), own)| {
            (list_path_through(function, &[caller, function, callee]), own / profile_count)
        });
        Some(LeakCandidate {
            function: function.to_owned(),
            own: own_by_neighbours.values().sum::<f64>() / profile_count,
            total: total as f64 / profile_count,
            own_by_path: own_by_path.collect(),
        })
    };
    let mut candidates: Vec<LeakCandidate> = sums.iter().filter_map(to_candidate).collect();
    candidates.sort_by(|left, right| right.own.total_cmp(&left.own));
    candidates
}

#[cfg(test)]
mod tests {
    use super::*;

    fn list_candidates(stacks: &[(&str, i64)]) -> Vec<LeakCandidate> {
        let mut tree = Tree::new();
        for (stack, value) in stacks {
            tree.add(stack.split(' '), *value);
        }
        list_leak_candidates(&tree, 1)
    }

    #[test]
    fn a_path_has_the_own_caller_and_the_innermost_callee_outside_the_runtime() {
        for (stack, expected) in [
            ("main.get sort.Slice main.keep io.Copy bytes.Clone runtime.mallocgc", "main.get main.keep bytes.Clone"),
            ("main.get main.keep main.keep runtime.gopark", "main.get main.keep"),
            ("net/http.serve main.keep bytes.Clone", "main.keep bytes.Clone"),
            ("net/http.serve main.keep runtime.gopark", ""),
        ] {
            let candidates = list_candidates(&[(stack, 1)]);
            assert_eq!(candidates[0].function, "main.keep");
            assert_eq!(candidates[0].find_largest_path().join(" "), expected);
        }
    }

    #[test]
    fn the_path_of_a_leak_is_the_one_that_grows() {
        let snapshot = |leaked| list_candidates(&[("main.keep io.ReadAll", 900), ("main.keep bytes.Clone", leaked)]);
        let periods = [LeakCandidateSnapshots { start: snapshot(10), middle: snapshot(200), end: snapshot(400) }];
        assert_eq!(periods[0].end[0].find_largest_path(), ["main.keep", "io.ReadAll"]);
        assert_eq!(find_growing_path("main.keep", &periods), ["main.keep", "bytes.Clone"]);
        assert!(find_growing_path("main.other", &periods).is_empty());
    }
}
