//! Chooses the *lead*: the function that a finding or a comparison reports as the cause of a regression.
//!
//! When one function gets slower, all its callers grow too, and so do the library functions that it calls. Many functions therefore show a
//! significant growth, and are called *suspects*. The lead is chosen in two steps:
//!
//! 1. Find the *source*: the suspect that has most of the additional cost and little other cost. It is often a library function.
//! 2. Find the deepest function of the application itself (its *own code*) that includes this additional cost. That is the lead.
//!
//! Application code is preferred because a developer can change it. The lead need not be a suspect itself, so the choice does not depend on
//! thresholds.
//!
//! There is one exception. If only a small part deep within a library call grew, the library has changed and not its use. The source is
//! then the lead, and the explanation names its caller in the application.
//!
//! If the growth is spread over several callers and gathers in one library, that library is the lead, and the explanation names its
//! callers. Proxies and other frames that only pass a call on are never the lead while anything else has grown.

use std::collections::BTreeMap;
use std::ops::Range;

use flamelake_frame_kinds::frame_kind::is_dispatching;
use flamelake_frame_kinds::package::organisation_of;

use super::call_paths::{CallPaths, CostColumn, Function, contains, intersect};
use super::cause::{
    LibraryCall, are_in_same_library, find_innermost_library, find_real_caller, is_primitive, list_library_calls,
};
use super::controls::ExpectedCost;
use super::explanation::CostGrowthExplanation;
use super::growth::CostGrowth;
use super::names::is_nameless;
use super::own_code::ApplicationFunctions;
use super::replaced::Replacements;
use super::runtime_work::{COLLECTOR, LanguageRuntimeActivity};

/// Functions are scored by how well they explain the additional cost. All that reach this fraction of the best score count as equally good.
const ALIKE: f64 = 0.9;
/// A single function is held responsible for a growth if it contains at least this fraction of the additional cost.
const NEARLY_ALL: f64 = 0.8;
/// A function has "most" of the additional cost if it has more than this fraction of it.
const MOST: f64 = 0.5;
/// An application function is blamed for the growth of a library if its calls have more than this fraction of that growth. One half would
/// be too low: if two callers grew equally, one of them exceeds half by chance.
const CALLER_SHARE_MIN: f64 = 2.0 / 3.0;
/// A caller counts as large if its expected cost is more than this many times its additional cost. Blaming such a caller would say little
/// about which code changed.
const CALLER_SIZE_MAX: f64 = 3.0;
/// If both the runtime and an application function grew, the application function is probably the cause: more allocations make the garbage
/// collector busier. So it is reported first if its additional cost is at least this fraction of the runtime's additional cost.
pub(crate) const OWN_CODE_SHARE_MIN: f64 = 1.0 / 3.0;
/// At most this many functions are reported as the causes of a regression.
const LEADS_MAX: usize = 4;
/// An explanation lists at most `CALLERS_MAX` callers of a shared library, each of which has at least `LISTED_CALLER_SHARE` of its growth.
const CALLERS_MAX: usize = 3;
const LISTED_CALLER_SHARE: f64 = 0.05;
/// A deeper library is named in place of a function's direct callee if its growth factor is at least this multiple of the callee's.
const STEEPER: f64 = 2.0;

/// A function that costs more in the candidate than the change in traffic explains. Its actual and its expected cost are both numbers of
/// samples.
#[derive(Clone, Copy, Debug)]
pub(crate) struct SuspectFunction<'a> {
    pub(crate) function: &'a Function,
    pub(crate) growth: CostGrowth,
}

impl SuspectFunction<'_> {
    /// Scores how well this function explains a regression. The score is high if the function has much additional cost and little other
    /// cost. It is the squared z-score of the additional cost, considering only sampling noise.
    fn score(&self) -> f64 {
        self.growth.actual_minus_expected().powi(2) / (self.growth.actual + self.growth.expected)
    }

    /// Whether the paths `inside`, a subset of the function's paths, have most of its additional cost.
    pub(crate) fn is_mostly_in(&self, inside: &[Range<usize>], [before, after]: [&CostColumn; 2]) -> bool {
        let share_inside =
            before.cost_of_paths(inside) / before.cost_of_paths(&self.function.paths).max(f64::MIN_POSITIVE);
        let excess_inside = after.cost_of_paths(inside) - share_inside * self.growth.expected;
        excess_inside > MOST * self.growth.actual_minus_expected()
    }
}

/// The function that is named as the cause of a regression, with the evidence for that choice.
#[derive(Clone, Debug)]
pub(crate) struct LeadFunction<'a> {
    /// The function that a person should look at.
    pub(crate) function: &'a Function,
    /// The function whose cost figures the report shows. This is the blamed `function` if its own growth was significant. Otherwise it is
    /// `source`, in which the growth shows most clearly.
    pub(crate) measured: SuspectFunction<'a>,
    /// The function in which the growth shows most clearly: it has most of the additional cost and little other cost. It is often a library
    /// function.
    pub(crate) source: SuspectFunction<'a>,
    pub(crate) explanation: CostGrowthExplanation,
    /// Whether `function` is application code, as opposed to a library or the runtime.
    pub(crate) is_own: bool,
}

impl LeadFunction<'_> {
    /// Whether the reported growth was measured in the blamed function itself, and not in a related one such as its callee.
    pub(crate) fn is_measured(&self) -> bool {
        self.function.name == self.measured.function.name
    }

    /// Whether the blamed function belongs to the runtime, such as the garbage collector, and no application code was found that causes its
    /// growth.
    pub(crate) fn is_side_effect(&self) -> bool {
        // A lock inside a library, such as a logger, is a cause of its own.
        let is_in_library =
            self.explanation.cause == Some(LanguageRuntimeActivity::Locks) && !is_primitive(&self.function.name);
        !self.is_own
            && !is_in_library
            && (self.explanation.cause.is_some() || self.function.name.starts_with("runtime."))
    }
}

/// Chooses the functions to report as the causes of a growth in cost from the baseline to the candidate.
pub(crate) struct LeadFinder<'a, 'b> {
    pub(crate) call_paths: &'a CallPaths,
    /// The sample counts per call path of the baseline and of the candidate, in this order.
    pub(crate) sides: [&'b CostColumn; 2],
    pub(crate) replaced: &'b Replacements,
    pub(crate) own_code: &'b ApplicationFunctions,
    /// The organisations whose functions are in `own_code`, although the call paths show that they are libraries.
    pub(crate) unlisted_libraries: Vec<&'a str>,
    /// Whether the cost includes time spent waiting.
    pub(crate) may_wait: bool,
    /// Returns the prediction of what a function would cost if its code were unchanged.
    pub(crate) expect: &'b dyn Fn(&Function) -> ExpectedCost,
}

impl<'a> LeadFinder<'a, '_> {
    /// Returns the functions to report as the causes, the most important first. `suspects` are all functions that cost more than expected,
    /// which includes the callers and callees of the real causes.
    pub(crate) fn choose(&self, mut suspects: Vec<SuspectFunction<'a>>) -> Vec<LeadFunction<'a>> {
        // A function without a name, or one that only passes calls on, is reported only if nothing else grew.
        let says_little = |suspect: &SuspectFunction<'_>| {
            let name = &suspect.function.name;
            is_nameless(name) || is_dispatching(name)
        };
        if !suspects.iter().all(says_little) {
            suspects.retain(|suspect| !says_little(suspect));
        }
        let mut leads: Vec<LeadFunction<'a>> = Vec::new();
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
        if let Some(library) = self.find_shared_library(&leads) {
            // The figures remain those of a function whose growth is proven.
            let lead = LeadFunction { measured: leads[0].measured, ..self.trace(library, &[]) };
            leads.retain(|caller| !self.is_spent_in(caller, library.function));
            leads.insert(0, lead);
        }
        leads
    }

    /// Returns the library in which the first lead and at least one other spend their growth. It is their cause even if it is not a suspect:
    /// a library that was cheap in the baseline has a noisy cost there, so that its test can fail while those of its callers pass.
    fn find_shared_library(&self, leads: &[LeadFunction<'a>]) -> Option<SuspectFunction<'a>> {
        let first = leads.first().filter(|lead| lead.is_own)?;
        let excess = self.spread_excess(&first.measured);
        let calls = list_library_calls(self.call_paths, &excess, MOST * excess.total(), |node| self.is_own_call(node));
        let function = calls.first()?.function;
        let callers: Vec<_> = leads.iter().filter(|lead| self.is_spent_in(lead, function)).collect();
        let growths = callers.iter().map(|lead| lead.measured.growth.actual_minus_expected());
        let growth: f64 = growths.clone().sum();
        let is_spread = growths.fold(0.0, f64::max) < CALLER_SHARE_MIN * growth;
        let actual = self.sides[1].cost_of_paths(&function.paths);
        let growth = CostGrowth { actual, expected: (actual - growth).max(0.0) };
        (is_spread && self.is_spent_in(first, function)).then_some(SuspectFunction { function, growth })
    }

    /// Whether `lead` is own code, and most of its growth is in its calls of `library`.
    fn is_spent_in(&self, lead: &LeadFunction<'_>, library: &Function) -> bool {
        let calls = intersect(&lead.measured.function.paths, &library.paths);
        lead.is_own && lead.measured.is_mostly_in(&calls, self.sides)
    }

    fn is_own(&self, function: &Function) -> bool {
        let is_of = |library: &&str| organisation_of(&function.name) == Some(*library);
        self.own_code.contains(function) && !self.unlisted_libraries.iter().any(is_of)
    }

    /// Whether the function `other` grew only because it is a caller or a callee of `lead`, a cause that was already chosen.
    fn is_explained_by(&self, lead: &LeadFunction<'_>, other: &SuspectFunction<'_>) -> bool {
        let shared =
            |function: &Function| self.sides[1].cost_of_paths(&intersect(&other.function.paths, &function.paths));
        let shared_cost = shared(lead.measured.function).max(shared(lead.source.function));
        // Decide whether the chosen cause already explains the growth of `other`. Normally it does if any stack contains both functions;
        // `shared_cost` is the cost of those stacks. But nearly all functions call into the runtime. So if the cause is in the runtime and
        // `other` is application code, `shared_cost` must be most of the additional cost of `other`.
        if lead.is_side_effect() && self.is_own(other.function) {
            return shared_cost > MOST * other.growth.actual_minus_expected();
        }
        shared_cost > 0.0 || other.function.name == lead.source.function.name
    }

    fn choose_source(&self, suspects: &[SuspectFunction<'a>]) -> Option<SuspectFunction<'a>> {
        let best_score = suspects.iter().map(SuspectFunction::score).fold(0.0, f64::max);
        let equals = || suspects.iter().filter(|suspect| suspect.score() >= ALIKE * best_score);
        let deepest_own =
            equals().filter(|suspect| self.is_own(suspect.function)).max_by_key(|suspect| suspect.function.depth);
        // If no application function is among those with the best score, choose the outermost library function. It is the one that the
        // application calls.
        let best = deepest_own.or_else(|| equals().min_by_key(|suspect| suspect.function.depth))?;
        // Name the garbage collector as a whole, because its internal functions mean little to users.
        let is_its_collector = |suspect: &&SuspectFunction<'_>| {
            suspect.function.name == COLLECTOR
                && self.sides[1].cost_of_paths(&intersect(&suspect.function.paths, &best.function.paths))
                    > MOST * best.growth.actual
        };
        Some(*suspects.iter().find(is_its_collector).unwrap_or(best))
    }

    /// Chooses the function to blame for the growth that was found in `source`, which is often a library function. The choice is the
    /// responsible application function if there is one, and otherwise `source` itself.
    fn trace(&self, source: SuspectFunction<'a>, suspects: &[SuspectFunction<'a>]) -> LeadFunction<'a> {
        let excess = self.spread_excess(&source);
        let callers = self.list_own_callers(&excess);
        let libraries =
            list_library_calls(self.call_paths, &excess, MOST * excess.total(), |node| self.is_own_call(node));
        // All callers of a lock or a pool suffer from it, so one of them is blamed only if it is nearly alone.
        let caller_share_min = if self.may_wait { NEARLY_ALL } else { CALLER_SHARE_MIN };
        let mut distant_caller = None;
        let mut sharing_callers = Vec::new();
        let responsible = if source.function.name == COLLECTOR {
            None
        } else if self.own_code.is_unknown(source.function) && !self.is_leaf(source.function) {
            find_caller_of_new(&source, suspects, &excess)
        } else if let Some(inner) = self.find_own_code_within(&source, &excess) {
            Some(inner)
        } else if let Some(&(caller, _)) = callers.first().filter(|(_, paid)| *paid > caller_share_min * excess.total())
        {
            let mut caller = Some(caller);
            distant_caller = caller.take_if(|caller| self.is_change_within_library(&source, caller));
            caller
        } else {
            let listed = callers.iter().filter(|(_, paid)| *paid >= LISTED_CALLER_SHARE * excess.total());
            sharing_callers.extend(listed.take(CALLERS_MAX).map(|(caller, _)| caller.name.clone()));
            find_innermost_library(&libraries).filter(|_| self.may_wait)
        };
        let function = responsible.unwrap_or(source.function);
        let tested = suspects.iter().find(|suspect| suspect.function.name == function.name);
        // Several suspects can share one function of the call tree, as namesakes in several files do.
        let measured = tested.copied().filter(|_| function.name != source.function.name).unwrap_or(source);
        let is_own = self.is_own(function);
        let mut explanation = self.explain(function, &measured, &excess);
        if let Some(library) = self.find_deeper_cause(&explanation, &source, &libraries, &excess) {
            explanation.name_library(if library.name == function.name { "" } else { &library.name });
        }
        explanation.called_by = distant_caller.map(|caller| caller.name.clone()).unwrap_or_default();
        explanation.callers = if is_own { Vec::new() } else { sharing_callers };
        LeadFunction { function, measured, source, explanation, is_own }
    }

    /// Returns the library that explains a growth better than the direct callee in `explanation` does. For a wait, that is the innermost
    /// library. Otherwise it is one in which the growth gathers from several callers, such as a logger.
    fn find_deeper_cause(
        &self,
        explanation: &CostGrowthExplanation,
        source: &SuspectFunction<'_>,
        libraries: &[LibraryCall<'a>],
        excess: &CostColumn,
    ) -> Option<&'a Function> {
        // That a callee has replaced another one says more than where its time goes.
        if !explanation.in_place_of.is_empty() {
            return None;
        }
        if self.may_wait {
            return find_innermost_library(libraries);
        }
        let growth_factor = |function: &Function| {
            let actual = self.sides[1].cost_of_paths(&function.paths);
            actual / (actual - excess.cost_of_paths(&function.paths)).max(1.0)
        };
        let direct = self.call_paths.find(explanation.callee());
        let is_better = |library: &&Function| {
            direct.is_none_or(|direct| {
                let is_steeper = growth_factor(library) >= STEEPER * growth_factor(direct);
                !are_in_same_library(library, direct) && (is_steeper || library.name == source.function.name)
            })
        };
        libraries.iter().filter(|call| call.gathers_growth()).map(|call| call.function).find(is_better)
    }

    /// Whether the library itself seems to have changed, and not the way in which the application function `caller` uses it.
    ///
    /// If `caller` made more or larger calls, the whole library call would grow. If only a small inner part of that call grew, and `caller`
    /// as a whole hardly did, the library is blamed. Naming `caller` would send a developer to a large function that has not changed.
    fn is_change_within_library(&self, source: &SuspectFunction<'_>, caller: &Function) -> bool {
        let [before, after] = self.sides;
        // Do not blame the library for a new call, or for activity of the runtime such as garbage collection. Application code can cause
        // both, however deep in the library they appear.
        if source.growth.is_new() || self.find_cause(source).is_some() {
            return false;
        }
        let excess = source.growth.actual_minus_expected();
        let is_caller_large = after.cost_of_paths(&caller.paths) - excess > CALLER_SIZE_MAX * excess;

        let mut cost_of_calls = 0.0;
        let mut cost_of_source = 0.0;
        for node in 1..self.call_paths.count_nodes() {
            if self.call_paths.name(self.call_paths.parent(node)) != caller.name || self.is_own_call(node) {
                continue;
            }
            let call = [self.call_paths.subtree(node)];
            let source_in_call = before.cost_of_paths(&intersect(&call, &source.function.paths));
            if source_in_call > 0.0 {
                cost_of_calls += before.cost_of_paths(&call);
                cost_of_source += source_in_call;
            }
        }
        is_caller_large && cost_of_source < MOST * cost_of_calls
    }

    /// Returns the activity of the runtime, such as garbage collection, that has most of a function's additional cost, if there is one.
    fn find_cause(&self, suspect: &SuspectFunction<'_>) -> Option<LanguageRuntimeActivity> {
        let has_most = |work: &LanguageRuntimeActivity| {
            let paths_of_work = intersect(&suspect.function.paths, &self.call_paths.paths_of(*work));
            suspect.is_mostly_in(&paths_of_work, self.sides)
        };
        LanguageRuntimeActivity::ALL.into_iter().find(has_most)
    }

    /// Whether nearly all of a function's cost is self cost. Among the names without a package, this identifies routines in C or assembly,
    /// such as `memcpy`.
    fn is_leaf(&self, function: &Function) -> bool {
        let own_cost: f64 = function.paths.iter().map(|path| self.sides[1].own(path.start)).sum();
        own_cost >= NEARLY_ALL * self.sides[1].cost_of_paths(&function.paths)
    }

    /// Returns where in the call tree the additional samples of `suspect` are. Each node of the function or of its callees gets its actual
    /// samples minus its expected samples. All other nodes get 0.
    fn spread_excess(&self, suspect: &SuspectFunction<'_>) -> CostColumn {
        let [before, after] = self.sides;
        let paths = &suspect.function.paths;
        let expected = (self.expect)(suspect.function).expect_nodes(before, after);
        // `expected` and `suspect.growth` can be based on different estimates of the traffic, for example if the user said that the load
        // was the same. Scale the expected costs of the nodes so that their sum agrees with `suspect.growth`.
        let expected_by_test = after.cost_of_paths(paths) * suspect.growth.expected / suspect.growth.actual.max(1e-9);
        let correction = expected_by_test / expected.cost_of_paths(paths).max(1e-9);
        let excess_of = |node: usize| match contains(paths, node) {
            true => after.own(node) - correction * expected.own(node),
            false => 0.0,
        };
        CostColumn::from_node_costs((0..self.call_paths.count_nodes()).map(excess_of))
    }

    /// Whether a node is a call of application code, as opposed to a library. Renamed or replaced functions are excluded, because their
    /// whole cost would look like growth.
    fn is_own_call(&self, node: usize) -> bool {
        self.call_paths.function_of(node).is_some_and(|function| self.is_own(function))
            && !contains(&self.replaced.paths, node)
    }

    /// Searches the function `source` and its direct and indirect callees for application code. Returns the deepest application function
    /// that contains nearly all of the additional cost of `source`.
    fn find_own_code_within(&self, source: &SuspectFunction<'_>, excess: &CostColumn) -> Option<&'a Function> {
        let depth_if_it_has_growth = |function: &Function| {
            let is_within = |path: &&Range<usize>| contains(&source.function.paths, path.start);
            let calls = || function.paths.iter().filter(is_within).filter(|path| self.is_own_call(path.start));
            let growth: f64 = calls().map(|path| excess.cost_of(path)).sum();
            let main_call = calls().max_by(|left, right| excess.cost_of(left).total_cmp(&excess.cost_of(right)))?;
            (growth >= NEARLY_ALL * excess.total()).then(|| self.call_paths.depth(main_call.start))
        };
        let own = self.call_paths.functions.iter().filter(|function| self.is_own(function));
        let candidates = own.filter_map(|function| Some((depth_if_it_has_growth(function)?, function)));
        candidates.max_by_key(|(depth, _)| *depth).map(|(_, function)| function)
    }

    /// Attributes the growth of each call tree node to its nearest caller in application code. Returns these callers with their additional
    /// samples, the largest first.
    fn list_own_callers(&self, excess: &CostColumn) -> Vec<(&'a Function, f64)> {
        // For each node, the node itself if it is application code, or else its nearest caller that is. The value 0 means that there is no
        // such caller.
        let mut owners = vec![0; self.call_paths.count_nodes()];
        // Parents are numbered before their children, so one pass finds each node's nearest caller in application code.
        for node in 1..owners.len() {
            let parent = self.call_paths.parent(node);
            // Stop searching upwards at a caller that could be either a library or application code. That caller may be the cause, so a
            // function further up must not be blamed.
            let is_unknown = |caller: &Function| self.own_code.is_unknown(caller) && !self.is_leaf(caller);
            if self.is_own_call(node) {
                owners[node] = node;
            } else if owners[parent] != 0 && !self.call_paths.function_of(parent).is_some_and(is_unknown) {
                owners[node] = owners[parent];
            }
        }
        let charges = owners.iter().enumerate().map(|(node, owner)| (*owner, excess.own(node)));
        self.rank_functions(charges)
    }

    /// Adds up `amounts`, which are pairs of a call tree node and a cost, per function. The largest sum comes first.
    fn rank_functions(&self, amounts: impl Iterator<Item = (usize, f64)>) -> Vec<(&'a Function, f64)> {
        let mut sums: BTreeMap<&str, (&'a Function, f64)> = BTreeMap::new();
        for (node, amount) in amounts.filter(|(_, amount)| *amount != 0.0) {
            if let Some(function) = self.call_paths.function_of(node) {
                sums.entry(&function.name).or_insert((function, 0.0)).1 += amount;
            }
        }
        let mut ranked: Vec<_> = sums.into_values().collect();
        ranked.sort_by(|left, right| right.1.total_cmp(&left.1));
        ranked
    }

    fn explain(
        &self,
        function: &Function,
        measured: &SuspectFunction<'_>,
        excess: &CostColumn,
    ) -> CostGrowthExplanation {
        let call_paths = self.call_paths;
        let cause = self.find_cause(measured);

        let cost = |node: usize| self.sides[1].cost_of(&call_paths.subtree(node));
        // A renamed callee also looks new but adds no cost, so subtract the cost of the callee that it replaced.
        let [before, after] = self.sides;
        let growth_of_work = match before.cost_of_paths(&measured.function.paths) {
            cost_before if cost_before > 0.0 => measured.growth.expected / cost_before,
            _ => after.total() / before.total().max(1e-9),
        };
        let new_callees = self.replaced.new.iter().filter(|(new, old)| {
            let saved = old.map_or(0.0, |old| before.cost_of(&call_paths.subtree(old)) * growth_of_work);
            contains(&function.paths, call_paths.parent(*new))
                && !is_dispatching(call_paths.name(*new))
                && cost(*new) - saved > MOST * measured.growth.actual_minus_expected()
        });
        let new_callee = new_callees.max_by(|left, right| cost(left.0).total_cmp(&cost(right.0)));
        let name_of = |node: Option<usize>| node.map_or("", |node| call_paths.name(node)).to_owned();

        let is_library_call = |node: &usize| {
            contains(&function.paths, *node)
                && call_paths.name(find_real_caller(call_paths, *node)) == function.name
                && call_paths.function_of(*node).is_some_and(|callee| {
                    !self.is_own(callee) && callee.name != function.name && !is_dispatching(&callee.name)
                })
                && !contains(&self.replaced.paths, *node)
        };
        let library_calls = (1..call_paths.count_nodes()).filter(is_library_call);
        let growths = library_calls.map(|node| (node, excess.cost_of(&call_paths.subtree(node))));
        let largest = self.rank_functions(growths).into_iter().next();
        let library = largest.filter(|(_, growth)| *growth > MOST * measured.growth.actual_minus_expected());

        CostGrowthExplanation {
            cause,
            calls: name_of(new_callee.map(|(new, _)| *new)),
            in_place_of: name_of(new_callee.and_then(|(_, old)| *old)),
            spent_in: library.map(|(callee, _)| callee.name.clone()).unwrap_or_default(),
            ..CostGrowthExplanation::default()
        }
    }
}

/// Reorders the causes of a regression if the first one is only an activity of the runtime, such as garbage collection. The application
/// function that probably triggers this activity is moved to the front.
fn put_own_code_first(leads: &mut [LeadFunction<'_>]) {
    let Some(first) = leads.first().filter(|first| first.is_side_effect()) else { return };
    let least = OWN_CODE_SHARE_MIN * first.measured.growth.actual_minus_expected();
    let is_cause = |lead: &LeadFunction<'_>| {
        lead.is_own && lead.explanation.cause.is_none() && lead.measured.growth.actual_minus_expected() >= least
    };
    if let Some(position) = leads.iter().position(is_cause) {
        leads[..=position].rotate_right(1);
    }
}

/// If `source` is a new function, returns its deepest caller that already existed in the baseline. This is used if function names have no
/// package, so that application code cannot be distinguished from libraries. The new function might belong to a library, so it is safer to
/// blame its caller.
fn find_caller_of_new<'a>(
    source: &SuspectFunction<'_>,
    suspects: &[SuspectFunction<'a>],
    excess: &CostColumn,
) -> Option<&'a Function> {
    if !source.growth.is_new() {
        return None;
    }
    let is_close_caller = |other: &&SuspectFunction<'a>| {
        let calls_from_outside =
            other.function.paths.iter().filter(|path| !contains(&source.function.paths, path.start));
        let growth_below: f64 = calls_from_outside.map(|path| excess.cost_of(path)).sum();
        !other.growth.is_new()
            && growth_below >= NEARLY_ALL * excess.total()
            && other.growth.expected <= CALLER_SIZE_MAX * other.growth.actual_minus_expected()
    };
    suspects.iter().filter(is_close_caller).map(|caller| caller.function).max_by_key(|function| function.depth)
}
