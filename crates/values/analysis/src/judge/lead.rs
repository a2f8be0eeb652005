//! Chooses the *lead*: the function that a finding or a comparison names.
//!
//! When one function gets slower, all its callers grow too, and so do the library functions that it calls. Many functions therefore
//! pass a test. The choice among them has two steps:
//!
//! 1. The *source* is the tested function that has most of the additional cost and little else. It is often a library function.
//! 2. The lead is the deepest function of own code that has the source's additional cost below it, because a person can change that.
//!    It need not have passed a test itself, so the name does not depend on thresholds. If only a small part deep within a library
//!    call has grown, the library has changed and not its use. The source then leads, and the own caller explains it.

use std::collections::BTreeMap;
use std::ops::Range;

use super::call_paths::{CallPaths, Column, Function, contains, intersect};
use super::controls::Expectation;
use super::explanation::Explanation;
use super::growth::Growth;
use super::own_code::OwnCode;
use super::replaced::Replacements;
use super::runtime_work::{COLLECTOR, RuntimeWork};

/// Functions whose scores reach this fraction of the best explain the cost equally well.
const ALIKE: f64 = 0.9;
/// A function has "the" additional cost if it has this fraction of it.
const NEARLY_ALL: f64 = 0.8;
/// A function has "most" of the additional cost if it has more than this fraction of it.
const MOST: f64 = 0.5;
/// An own caller is responsible if it has this fraction of the growth. Of two callers that grew alike, one has more than half by chance.
const CALLER_SHARE_MIN: f64 = 2.0 / 3.0;
/// A caller is *large* if its expected cost exceeds its additional cost by this factor. Its name then says little about the change.
const CALLER_SIZE_MAX: f64 = 3.0;
/// Own code that adds this fraction of what the runtime adds is named first. Allocating more also makes the runtime busier.
pub(crate) const OWN_CODE_FIRST: f64 = 1.0 / 3.0;
/// At most this many leads are chosen.
const LEADS_MAX: usize = 4;

/// A function that costs more than expected. The growth is in samples of the candidate.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Suspect<'a> {
    pub(crate) function: &'a Function,
    pub(crate) growth: Growth,
}

impl Suspect<'_> {
    /// The square of the additional cost in standard errors of sampling. It is high if the function has much of it, and little else.
    fn score(&self) -> f64 {
        self.growth.excess().powi(2) / (self.growth.actual + self.growth.expected)
    }

    /// Whether some of the function's paths have most of its additional cost.
    pub(crate) fn is_mostly_in(&self, inside: &[Range<usize>], [before, after]: [&Column; 2]) -> bool {
        let share_inside = before.of_all(inside) / before.of_all(&self.function.paths).max(f64::MIN_POSITIVE);
        let excess_inside = after.of_all(inside) - share_inside * self.growth.expected;
        excess_inside > MOST * self.growth.excess()
    }
}

/// A function to name, with the evidence against it.
#[derive(Clone, Debug)]
pub(crate) struct Lead<'a> {
    /// The function that a person should look at.
    pub(crate) function: &'a Function,
    /// The suspect whose growth is stated. It is the same function if that passed the test, and otherwise the source.
    pub(crate) measured: Suspect<'a>,
    /// The suspect that has most of the additional cost and little else.
    pub(crate) source: Suspect<'a>,
    pub(crate) explanation: Explanation,
    /// Whether the named function is own code.
    pub(crate) is_own: bool,
}

impl Lead<'_> {
    /// Whether the stated growth is that of the named function itself.
    pub(crate) fn is_measured(&self) -> bool {
        self.function.name == self.measured.function.name
    }

    /// Whether it is work of the runtime that no own code was found to be responsible for.
    pub(crate) fn is_side_effect(&self) -> bool {
        !self.is_own && (self.explanation.cause.is_some() || self.function.name.starts_with("runtime."))
    }
}

/// What the choice of leads needs to know about two sides.
pub(crate) struct LeadFinder<'a, 'b> {
    pub(crate) call_paths: &'a CallPaths,
    /// The baseline and the candidate.
    pub(crate) sides: [&'b Column; 2],
    pub(crate) replaced: &'b Replacements,
    pub(crate) own_code: &'b OwnCode,
    /// Finds the controls of a function.
    pub(crate) expect: &'b dyn Fn(&Function) -> Expectation,
}

impl<'a> LeadFinder<'a, '_> {
    /// Returns the leads that explain all suspects, the most important first.
    pub(crate) fn choose(&self, mut suspects: Vec<Suspect<'a>>) -> Vec<Lead<'a>> {
        let mut leads: Vec<Lead<'a>> = Vec::new();
        while leads.len() < LEADS_MAX
            && let Some(source) = self.choose_source(&suspects)
        {
            let lead = self.trace(source, &suspects);
            suspects.retain(|other| !self.is_explained_by(&lead, other));
            if leads.iter().all(|known| known.function.name != lead.function.name) {
                leads.push(lead);
            }
        }
        put_own_code_first(&mut leads);
        leads
    }

    /// Whether a suspect grew only because it is a caller or a callee of a lead.
    fn is_explained_by(&self, lead: &Lead<'_>, other: &Suspect<'_>) -> bool {
        let shared = |function: &Function| self.sides[1].of_all(&intersect(&other.function.paths, &function.paths));
        let shared_cost = shared(lead.measured.function).max(shared(lead.source.function));
        // The runtime is below nearly all functions, so a little of it does not explain the growth of own code.
        if lead.is_side_effect() && self.own_code.contains(other.function) {
            return shared_cost > MOST * other.growth.excess();
        }
        shared_cost > 0.0 || other.function.name == lead.source.function.name
    }

    fn choose_source(&self, suspects: &[Suspect<'a>]) -> Option<Suspect<'a>> {
        let best_score = suspects.iter().map(Suspect::score).fold(0.0, f64::max);
        let equals = || suspects.iter().filter(|suspect| suspect.score() >= ALIKE * best_score);
        let deepest_own = equals()
            .filter(|suspect| self.own_code.contains(suspect.function))
            .max_by_key(|suspect| suspect.function.depth);
        // The outermost function of a library is the one that its users know.
        let best = deepest_own.or_else(|| equals().min_by_key(|suspect| suspect.function.depth))?;
        // The inner functions of the garbage collector mean little to a reader.
        let is_its_collector = |suspect: &&Suspect<'_>| {
            suspect.function.name == COLLECTOR
                && self.sides[1].of_all(&intersect(&suspect.function.paths, &best.function.paths))
                    > MOST * best.growth.actual
        };
        Some(*suspects.iter().find(is_its_collector).unwrap_or(best))
    }

    /// Finds the function of own code that is responsible for the growth of `source`.
    fn trace(&self, source: Suspect<'a>, suspects: &[Suspect<'a>]) -> Lead<'a> {
        let excess = self.spread_excess(&source);
        let mut distant_caller = None;
        let responsible = if source.function.name == COLLECTOR {
            None
        } else if self.own_code.is_unknown(source.function) && !self.is_leaf(source.function) {
            find_caller_of_new(&source, suspects, &excess)
        } else if let Some(inner) = self.find_own_code_within(&source, &excess) {
            Some(inner)
        } else {
            let mut caller = self.find_own_caller(&excess);
            distant_caller = caller.take_if(|caller| self.is_change_within_library(&source, caller));
            caller
        };
        let function = responsible.unwrap_or(source.function);
        let tested = suspects.iter().find(|suspect| suspect.function.name == function.name);
        let measured = tested.copied().unwrap_or(source);
        let mut explanation = self.explain(function, &measured, &excess);
        explanation.called_by = distant_caller.map(|caller| caller.name.clone()).unwrap_or_default();
        Lead { function, measured, source, explanation, is_own: self.own_code.contains(function) }
    }

    /// Whether the library itself seems to have changed, and not its use by `caller`.
    ///
    /// More or larger calls make a whole library call grow. If only a small inner part of that call grew, and the caller as a whole hardly
    /// did, the caller's name would send a person to a large function that has not changed.
    fn is_change_within_library(&self, source: &Suspect<'_>, caller: &Function) -> bool {
        let [before, after] = self.sides;
        // Own code can cause new work, or work of the runtime, anywhere below it.
        if source.growth.is_new() || self.find_cause(source).is_some() {
            return false;
        }
        let excess = source.growth.excess();
        let is_caller_large = after.of_all(&caller.paths) - excess > CALLER_SIZE_MAX * excess;

        let mut cost_of_calls = 0.0;
        let mut cost_of_source = 0.0;
        for node in 1..self.call_paths.count_nodes() {
            if self.call_paths.name(self.call_paths.parent(node)) != caller.name || self.is_own_call(node) {
                continue;
            }
            let call = [self.call_paths.below(node)];
            let source_in_call = before.of_all(&intersect(&call, &source.function.paths));
            if source_in_call > 0.0 {
                cost_of_calls += before.of_all(&call);
                cost_of_source += source_in_call;
            }
        }
        is_caller_large && cost_of_source < MOST * cost_of_calls
    }

    /// Returns the work of the runtime that has most of a suspect's additional cost.
    fn find_cause(&self, suspect: &Suspect<'_>) -> Option<RuntimeWork> {
        let has_most = |work: &RuntimeWork| {
            let paths_of_work = intersect(&suspect.function.paths, &self.call_paths.paths_of(*work));
            suspect.is_mostly_in(&paths_of_work, self.sides)
        };
        RuntimeWork::ALL.into_iter().find(has_most)
    }

    /// Routines in C or assembly, such as `memcpy`, have bare names too, but nearly all their cost is their own.
    fn is_leaf(&self, function: &Function) -> bool {
        let own_cost: f64 = function.paths.iter().map(|path| self.sides[1].own(path.start)).sum();
        own_cost >= NEARLY_ALL * self.sides[1].of_all(&function.paths)
    }

    /// Returns the additional samples of a suspect in each of its nodes. All other nodes have 0.
    fn spread_excess(&self, suspect: &Suspect<'_>) -> Column {
        let [before, after] = self.sides;
        let paths = &suspect.function.paths;
        let expected = (self.expect)(suspect.function).expect_nodes(before, after);
        // The test may have had other evidence about the work, such as a known load. Scale the expected costs so that their sum agrees with
        // the test.
        let expected_by_test = after.of_all(paths) * suspect.growth.expected / suspect.growth.actual.max(1e-9);
        let correction = expected_by_test / expected.of_all(paths).max(1e-9);
        let excess_of = |node: usize| match contains(paths, node) {
            true => after.own(node) - correction * expected.own(node),
            false => 0.0,
        };
        Column::of_nodes((0..self.call_paths.count_nodes()).map(excess_of))
    }

    /// Whether a node is a call of own code. A renamed function has all its cost as growth, so replaced callees do not count.
    fn is_own_call(&self, node: usize) -> bool {
        self.call_paths.function_of(node).is_some_and(|function| self.own_code.contains(function))
            && !contains(&self.replaced.paths, node)
    }

    /// Returns the deepest function of own code that is the source or is called by it, and that has nearly all of its growth.
    fn find_own_code_within(&self, source: &Suspect<'_>, excess: &Column) -> Option<&'a Function> {
        let depth_if_it_has_growth = |function: &Function| {
            let is_within = |path: &&Range<usize>| contains(&source.function.paths, path.start);
            let calls = || function.paths.iter().filter(is_within).filter(|path| self.is_own_call(path.start));
            let growth: f64 = calls().map(|path| excess.of(path)).sum();
            let main_call = calls().max_by(|left, right| excess.of(left).total_cmp(&excess.of(right)))?;
            (growth >= NEARLY_ALL * excess.total()).then(|| self.call_paths.depth(main_call.start))
        };
        let own = self.call_paths.functions.iter().filter(|function| self.own_code.contains(function));
        let candidates = own.filter_map(|function| Some((depth_if_it_has_growth(function)?, function)));
        candidates.max_by_key(|(depth, _)| *depth).map(|(_, function)| function)
    }

    /// Charges the growth of each node to its nearest caller in own code, and returns the caller that gets clearly most of it.
    ///
    /// If a library became slower for all its callers, there is no such caller.
    fn find_own_caller(&self, excess: &Column) -> Option<&'a Function> {
        // The root stands for "no caller".
        let mut owners = vec![0; self.call_paths.count_nodes()];
        // Parents are numbered before their children, so one pass finds each node's nearest caller in own code.
        for node in 1..owners.len() {
            let parent = self.call_paths.parent(node);
            // A caller of unknown origin may be own code itself, so the search must not pass it.
            let is_unknown = |caller: &Function| self.own_code.is_unknown(caller) && !self.is_leaf(caller);
            if self.is_own_call(node) {
                owners[node] = node;
            } else if owners[parent] != 0 && !self.call_paths.function_of(parent).is_some_and(is_unknown) {
                owners[node] = owners[parent];
            }
        }
        let charges = owners.iter().enumerate().map(|(node, owner)| (*owner, excess.own(node)));
        self.find_largest_above(charges, CALLER_SHARE_MIN * excess.total())
    }

    /// Adds up amounts by the function of their node, and returns the function with the largest sum if that exceeds `least`.
    fn find_largest_above(&self, amounts: impl Iterator<Item = (usize, f64)>, least: f64) -> Option<&'a Function> {
        let mut sums: BTreeMap<&str, (&'a Function, f64)> = BTreeMap::new();
        for (node, amount) in amounts.filter(|(_, amount)| *amount != 0.0) {
            if let Some(function) = self.call_paths.function_of(node) {
                sums.entry(&function.name).or_insert((function, 0.0)).1 += amount;
            }
        }
        let (function, sum) = sums.into_values().max_by(|left, right| left.1.total_cmp(&right.1))?;
        (sum > least).then_some(function)
    }

    fn explain(&self, function: &Function, measured: &Suspect<'_>, excess: &Column) -> Explanation {
        let call_paths = self.call_paths;
        let cause = self.find_cause(measured);

        let cost = |node: usize| self.sides[1].of(&call_paths.below(node));
        // A callee that was only renamed is new too, but it adds nothing.
        let [before, after] = self.sides;
        let growth_of_work = match before.of_all(&measured.function.paths) {
            cost_before if cost_before > 0.0 => measured.growth.expected / cost_before,
            _ => after.total() / before.total().max(1e-9),
        };
        let new_callees = self.replaced.new.iter().filter(|(new, old)| {
            let saved = old.map_or(0.0, |old| before.of(&call_paths.below(old)) * growth_of_work);
            contains(&function.paths, call_paths.parent(*new)) && cost(*new) - saved > MOST * measured.growth.excess()
        });
        let new_callee = new_callees.max_by(|left, right| cost(left.0).total_cmp(&cost(right.0)));
        let name_of = |node: Option<usize>| node.map_or("", |node| call_paths.name(node)).to_owned();

        let is_library_call = |node: &usize| {
            call_paths.name(call_paths.parent(*node)) == function.name
                && call_paths
                    .function_of(*node)
                    .is_some_and(|callee| !self.own_code.contains(callee) && callee.name != function.name)
                && !contains(&self.replaced.paths, *node)
        };
        let library_calls = (1..call_paths.count_nodes()).filter(is_library_call);
        let growths = library_calls.map(|node| (node, excess.of(&call_paths.below(node))));
        let library = self.find_largest_above(growths, MOST * measured.growth.excess());

        Explanation {
            cause,
            calls: name_of(new_callee.map(|(new, _)| *new)),
            in_place_of: name_of(new_callee.and_then(|(_, old)| *old)),
            spent_in: library.map(|callee| callee.name.clone()).unwrap_or_default(),
            called_by: String::new(),
            place: None,
        }
    }
}

/// If the first lead is only work of the runtime, moves the own code that probably causes it to the front.
fn put_own_code_first(leads: &mut [Lead<'_>]) {
    let Some(first) = leads.first().filter(|first| first.is_side_effect()) else { return };
    let least = OWN_CODE_FIRST * first.measured.growth.excess();
    let is_cause =
        |lead: &Lead<'_>| lead.is_own && lead.explanation.cause.is_none() && lead.measured.growth.excess() >= least;
    if let Some(position) = leads.iter().position(is_cause) {
        leads[..=position].rotate_right(1);
    }
}

/// Some profilers give bare names, which do not show whose code a function is. A new function may then be that of a library, so its
/// deepest caller that existed before is the safer choice.
fn find_caller_of_new<'a>(source: &Suspect<'_>, suspects: &[Suspect<'a>], excess: &Column) -> Option<&'a Function> {
    if !source.growth.is_new() {
        return None;
    }
    let is_close_caller = |other: &&Suspect<'a>| {
        let calls_from_outside =
            other.function.paths.iter().filter(|path| !contains(&source.function.paths, path.start));
        let growth_below: f64 = calls_from_outside.map(|path| excess.of(path)).sum();
        !other.growth.is_new()
            && growth_below >= NEARLY_ALL * excess.total()
            && other.growth.expected <= CALLER_SIZE_MAX * other.growth.excess()
    };
    suspects.iter().filter(is_close_caller).map(|caller| caller.function).max_by_key(|function| function.depth)
}
