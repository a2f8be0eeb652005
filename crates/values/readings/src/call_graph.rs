//! Reduces a call tree to a graph of its most telling functions and the calls between them.
//!
//! The graph has the boxes and arrows that `go tool pprof -dot` draws, so that Go developers see what they know. The result does not
//! depend on the order of the tree's nodes.

mod stacks;
mod trim;
mod dot;

use flamelake_call_tree::tree::{NameId, Tree};
use foldhash::HashMap;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

pub use self::dot::render_dot_graph;
use self::stacks::{CallCost, FunctionCost, Stacks};

/// Functions and the calls between them.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize, JsonSchema)]
pub struct CallGraph {
    /// The cost of all stacks. All costs are in the unit of the response.
    pub total: f64,
    /// The functions that are shown, the most telling first.
    pub functions: Vec<CallGraphFunction>,
    /// The number of functions before any were left out.
    pub functions_found: usize,
    /// The calls between the functions that are shown.
    pub calls: Vec<CallGraphCall>,
}

/// A box of a call graph. Its costs include the stacks of functions that are not shown.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, JsonSchema)]
pub struct CallGraphFunction {
    /// The name of the function.
    pub function: String,
    /// The cost of the function itself.
    #[serde(rename = "self")]
    pub own: f64,
    /// The cost including callees. A stack that contains the function several times counts once.
    pub total: f64,
}

/// An arrow of a call graph.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, JsonSchema)]
pub struct CallGraphCall {
    /// The index of the calling function in `functions`.
    pub caller: usize,
    /// The index of the called function in `functions`.
    pub callee: usize,
    /// The cost of the stacks that contain this call. A stack that repeats the call counts once.
    pub value: f64,
    /// Whether the call leads through functions that are not shown, in at least one stack.
    pub indirect: bool,
}

/// What a call graph leaves out.
#[derive(Clone, Copy, Debug)]
pub struct CallGraphLimits {
    /// The maximum number of functions.
    pub functions_max: usize,
    /// The smallest total cost of a function, as a share of all stacks.
    pub function_share_min: f64,
    /// The smallest cost of a call, as a share of all stacks.
    pub call_share_min: f64,
}

impl Default for CallGraphLimits {
    /// The defaults of pprof's `-nodecount`, `-nodefraction` and `-edgefraction`.
    fn default() -> Self {
        Self { functions_max: 80, function_share_min: 0.005, call_share_min: 0.001 }
    }
}

impl CallGraph {
    /// Builds the call graph of a tree that has not been truncated. `scale` converts the tree's integers to the unit of the result.
    pub fn new(tree: &Tree, scale: f64, limits: CallGraphLimits) -> Self {
        let total = tree.total();
        let part_of_total = |share: f64| (total as f64 * share) as i64;
        let stacks = Stacks::new(tree);

        let mut functions = stacks.sum_functions();
        let functions_found = functions.len();
        functions.retain(|function| function.total >= part_of_total(limits.function_share_min));

        let mut calls = stacks.sum_calls_between(&functions);
        trim::sort_by_interest(&mut functions, &calls, tree);
        if functions.len() > limits.functions_max {
            // Calls that led through the dropped functions now join their callers and callees.
            functions.truncate(limits.functions_max);
            calls = stacks.sum_calls_between(&functions);
            trim::sort_by_interest(&mut functions, &calls, tree);
        }

        calls.retain(|call| call.value >= part_of_total(limits.call_share_min));
        trim::drop_shortcuts(&functions, &mut calls, tree);

        Self {
            total: total as f64 * scale,
            functions: functions.iter().map(|function| CallGraphFunction::new(function, tree, scale)).collect(),
            functions_found,
            calls: number_calls(&calls, &functions, scale),
        }
    }
}

impl CallGraphFunction {
    fn new(cost: &FunctionCost, tree: &Tree, scale: f64) -> Self {
        let function = tree.name_text(cost.name).to_owned();
        Self { function, own: cost.own as f64 * scale, total: cost.total as f64 * scale }
    }
}

/// Lists all functions of a tree that have a cost, in no particular order. `scale` converts the tree's integers.
pub fn list_function_costs(tree: &Tree, scale: f64) -> Vec<CallGraphFunction> {
    Stacks::new(tree).sum_functions().iter().map(|function| CallGraphFunction::new(function, tree, scale)).collect()
}

/// Refers to the ends of each call by their index in `functions`, and sorts the calls by these.
fn number_calls(calls: &[CallCost], functions: &[FunctionCost], scale: f64) -> Vec<CallGraphCall> {
    let indexes: HashMap<NameId, usize> = functions.iter().map(|function| function.name).zip(0..).collect();
    let number = |call: &CallCost| CallGraphCall {
        caller: indexes[&call.caller],
        callee: indexes[&call.callee],
        value: call.value as f64 * scale,
        indirect: call.is_indirect,
    };
    let mut numbered: Vec<CallGraphCall> = calls.iter().map(number).collect();
    numbered.sort_by_key(|call| (call.caller, call.callee));
    numbered
}

#[cfg(test)]
pub(crate) mod tests;
