//! Finds well-known kinds of wasted CPU time in the call tree of a service (docs/money.md#known-waste).

mod rules;

use std::collections::{BTreeMap, HashMap};

use flamelake_call_tree::tree::Tree;
use flamelake_frame_kinds::frame_kind::{FrameKind, is_one_of_functions};
use flamelake_frame_kinds::package::origin_of;
use flamelake_frame_names::code_origin::CodeOrigin;
use flamelake_readings::amount::format_aggregated_value;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use self::rules::{Blame, PARSERS, RULES, Rule};

/// Waste below this number of cores is not worth an engineer's time.
pub const REPORTABLE_WASTED_CORES_MIN: f64 = 0.1;
/// A report of wasted CPU time names at most `CALLERS_MAX` callers. Each must cause at least the fraction `CALLER_SHARE_MIN` of the waste.
const CALLERS_MAX: usize = 3;
const CALLER_SHARE_MIN: f64 = 0.05;

/// One well-known way in which a service wastes CPU time, such as compiling regular expressions repeatedly.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, JsonSchema)]
#[schemars(rename = "Waste")]
pub struct CpuWaste {
    /// The name of the rule, which never changes: `regexp-compile`.
    pub rule: String,
    /// What the service does, as a phrase that follows the service's name: `compiles regular expressions`.
    pub title: String,
    /// How to fix the waste, in two sentences.
    pub remedy: String,
    /// The costliest function of the runtime or library that the rule matched. A flame graph can be searched for it.
    pub function: String,
    /// The cores that the matched functions use.
    pub cores: f64,
    /// The share of the matched functions in the service's CPU time, from 0 to 1.
    pub share: f64,
    /// The functions of the service's own code (not libraries) that are closest to the wasteful calls, costliest first. Empty if the
    /// profiles show none.
    pub callers: Vec<FunctionShareOfCpuWaste>,
}

/// A function in the service's own code, as opposed to libraries, that causes wasted CPU time.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, JsonSchema)]
#[schemars(rename = "Caller")]
pub struct FunctionShareOfCpuWaste {
    /// The name of the function.
    pub function: String,
    /// The function's share of the waste, from 0 to 1.
    pub share: f64,
}

/// Applies all rules, and returns the costliest waste first.
///
/// `cpu_tree` holds the CPU time of all processes of a service, which together use `cores`. `allocation_tree` holds their
/// allocated bytes, and is used to find the code that causes garbage collection.
pub fn find_cpu_waste(cpu_tree: &Tree, cores: f64, allocation_tree: Option<&Tree>) -> Vec<CpuWaste> {
    if cores < REPORTABLE_WASTED_CORES_MIN {
        return Vec::new();
    }
    let calls = Calls::new(cpu_tree);
    let apply = |rule: &Rule| {
        let own = calls.cost_below(rule.functions, rule.blame == Blame::Creators);
        let share = own.total / calls.total;
        if !(share > rule.share_min && share * cores > REPORTABLE_WASTED_CORES_MIN) {
            return None;
        }
        let callers = match rule.blame {
            Blame::CallersOr(others) if own.rank_callers().is_empty() => calls.cost_below(others, false).rank_callers(),
            Blame::Callers | Blame::CallersOr(_) | Blame::Creators => own.rank_callers(),
            Blame::Allocations => allocation_tree.map(|tree| Calls::new(tree).rank_allocators()).unwrap_or_default(),
        };
        Some(CpuWaste {
            rule: rule.name.to_owned(),
            title: rule.title.to_owned(),
            remedy: rule.remedy.to_owned(),
            function: rank(&own.functions, own.total)
                .into_iter()
                .next()
                .map(|first| first.function)
                .unwrap_or_default(),
            cores: share * cores,
            share,
            callers,
        })
    };
    let mut found: Vec<CpuWaste> = RULES.iter().filter_map(apply).collect();
    found.sort_by(|one, other| other.cores.total_cmp(&one.cores));
    found
}

/// Finds well-known kinds of wasted CPU time in a single profile file, and returns advice for each. A file does not show how many cores the
/// program uses in production. So [`REPORTABLE_WASTED_CORES_MIN`] does not apply, and only each rule's minimum share of CPU time counts.
pub fn list_cpu_waste_advice(cpu_tree: &Tree) -> Vec<String> {
    find_cpu_waste(cpu_tree, f64::MAX, None)
        .iter()
        .map(|waste| format!("The program {}. {}", waste.describe(""), waste.remedy))
        .collect()
}

impl CpuWaste {
    /// The function to look at first: the costliest caller, or else the function that the rule matched.
    pub fn function_to_investigate(&self) -> &str {
        self.callers.first().map_or(&self.function, |caller| &caller.function)
    }

    /// Describes the waste as a phrase that follows the service's name, such as "compiles regular expressions with 12 % of its CPU time …".
    /// The phrase contains [`function_to_investigate`](Self::function_to_investigate).
    pub fn summary(&self) -> String {
        self.describe(&format!(" ({})", format_aggregated_value(self.cores, "cores")))
    }

    fn describe(&self, cores: &str) -> String {
        let is_garbage = RULES.iter().any(|rule| rule.name == self.rule && rule.blame == Blame::Allocations);
        let place = match self.callers.first() {
            Some(FunctionShareOfCpuWaste { function, .. }) if is_garbage => format!("and {function} allocates most"),
            Some(FunctionShareOfCpuWaste { function, share }) if *share < 0.95 => format!("most of all in {function}"),
            _ => format!("in {}", self.function_to_investigate()),
        };
        format!("{} with {:.0} % of its CPU time{cores}, {place}", self.title, self.share * 100.0)
    }
}

/// A call tree in which each node stores its nearest caller in the service's own code. Node 0 is the root.
struct Calls<'a> {
    nodes: Vec<Node>,
    names: Vec<&'a str>,
    total: f64,
}

#[derive(Clone, Copy, Default)]
struct Node {
    parent: usize,
    name: usize,
    value: f64,
    /// The function to blame for this node's cost, as its origin (such as application or library) and its index in `names`. It is the
    /// innermost application function on the stack. If the stack has none, a library function is used, because the profiled service may
    /// itself be that library.
    owner: Option<(CodeOrigin, usize)>,
}

/// The cost of the functions that a rule matched, including their callees. It is stored as a total, per matched function, and per caller.
#[derive(Default)]
struct Shares<'a> {
    total: f64,
    functions: BTreeMap<&'a str, f64>,
    callers: BTreeMap<&'a str, f64>,
}

impl<'a> Calls<'a> {
    fn new(tree: &'a Tree) -> Self {
        let mut calls = Self { nodes: vec![Node::default()], names: Vec::new(), total: 0.0 };
        let mut known = HashMap::new();
        for (parent, text, value) in tree.iter() {
            let (name, origin) = *known.entry(text).or_insert_with(|| {
                calls.names.push(text);
                (calls.names.len() - 1, origin_of(text))
            });
            let above = calls.nodes[parent as usize].owner;
            let is_owner = origin > CodeOrigin::Runtime && above.is_none_or(|(nearest, _)| origin >= nearest);
            let owner = if is_owner { Some((origin, name)) } else { above };
            let value = value.max(0) as f64;
            calls.nodes.push(Node { parent: parent as usize, name, value, owner });
            calls.total += value;
        }
        calls
    }

    /// Adds up the cost of `functions` and their callees. A stack that contains several of them counts once, for the
    /// outermost.
    fn cost_below(&self, functions: &[&str], skips_constructors: bool) -> Shares<'a> {
        #[derive(Clone, Copy)]
        enum NodeState {
            Outside,
            /// The node is inside a call to one of `functions`. The first field is the index in `names` of the outermost such function on
            /// the stack. The second is the index of the node that called it.
            Below(usize, usize),
            Excused,
        }
        let is_excused = |name: &str| FrameKind::Startup.includes(name) || is_one_of_functions(name, PARSERS);
        let kind = |name: &&str| (is_one_of_functions(name, functions), is_excused(name));
        let kinds: Vec<(bool, bool)> = self.names.iter().map(kind).collect();
        let is_skipped: Vec<bool> =
            self.names.iter().map(|name| skips_constructors && is_one_of_functions(name, &["<init>"])).collect();
        // `callers[n]` is the node that counts as the caller of the children of node `n`. Normally that is `n` itself. If `n` is a
        // constructor that must be skipped, it is the nearest ancestor that is not skipped.
        let mut shares = Shares::default();
        let mut places = vec![NodeState::Outside];
        let mut callers = vec![0];
        for (at, node) in self.nodes.iter().enumerate().skip(1) {
            let caller = callers[node.parent];
            callers.push(if is_skipped[node.name] { caller } else { at });
            let place = match (places[node.parent], kinds[node.name]) {
                (_, (_, true)) => NodeState::Excused,
                (NodeState::Outside, (true, _)) => NodeState::Below(node.name, caller),
                (above, _) => above,
            };
            places.push(place);
            let NodeState::Below(function, caller) = place else { continue };
            shares.total += node.value;
            *shares.functions.entry(self.names[function]).or_default() += node.value;
            if let Some((_, owner)) = self.nodes[caller].owner {
                *shares.callers.entry(self.names[owner]).or_default() += node.value;
            }
        }
        shares
    }

    fn rank_allocators(&self) -> Vec<FunctionShareOfCpuWaste> {
        let mut costs = BTreeMap::new();
        for (owner, value) in self.nodes.iter().filter_map(|node| Some((node.owner?.1, node.value))) {
            *costs.entry(self.names[owner]).or_default() += value;
        }
        rank(&costs, self.total)
    }
}

impl Shares<'_> {
    fn rank_callers(&self) -> Vec<FunctionShareOfCpuWaste> {
        rank(&self.callers, self.total)
    }
}

fn rank(costs: &BTreeMap<&str, f64>, total: f64) -> Vec<FunctionShareOfCpuWaste> {
    let mut ranked: Vec<(&str, f64)> = costs.iter().map(|(name, cost)| (*name, cost / total)).collect();
    ranked.retain(|(_, share)| *share >= CALLER_SHARE_MIN);
    ranked.sort_by(|one, other| other.1.total_cmp(&one.1));
    ranked
        .into_iter()
        .take(CALLERS_MAX)
        .map(|(name, share)| FunctionShareOfCpuWaste { function: name.to_owned(), share })
        .collect()
}

#[cfg(test)]
mod tests;
