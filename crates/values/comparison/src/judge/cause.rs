//! Finds the library in which a growth is spent, such as the logger, the pool of connections or the client of a backend.
//!
//! A growth has two ends: the own function that pays for it, and the code in which the time is spent. `lead` finds the first, and this
//! module the second. Between the two there can be many layers of frameworks, each of which contains the whole growth.

use std::collections::BTreeMap;

use flamelake_frame_kinds::frame_kind::{FrameKind, is_dispatching};
use flamelake_frame_kinds::package::{organisation_of, origin_of, package_of};
use flamelake_frame_names::code_origin::CodeOrigin;

use super::call_paths::{CallPaths, CostColumn, Function};

/// A growth gathers in a function if none of its callers has more than this fraction of it.
const CALLER_SHARE_MAX: f64 = 0.8;

/// A library function that has much of a growth, without own code below it.
#[derive(Debug)]
pub(super) struct LibraryCall<'a> {
    pub(super) function: &'a Function,
    /// The additional samples that come from each caller.
    by_caller: BTreeMap<&'a str, f64>,
    /// The additional samples of all callers.
    excess: f64,
    /// The mean depth of the calls, weighted by their additional samples.
    depth: f64,
}

impl LibraryCall<'_> {
    /// Whether the growth comes from several callers.
    pub(super) fn gathers_growth(&self) -> bool {
        self.by_caller.values().all(|excess| *excess <= CALLER_SHARE_MAX * self.excess)
    }
}

/// Lists the library functions that have more than `least` of the additional samples in `excess`, the outermost first. Primitives and
/// dispatching frames are left out. `is_own` says whether a node is a call of own code.
pub(super) fn list_library_calls<'a>(
    call_paths: &'a CallPaths,
    excess: &CostColumn,
    least: f64,
    is_own: impl Fn(usize) -> bool,
) -> Vec<LibraryCall<'a>> {
    // A web server also contains the growth of its handlers. So the growth is passed up the tree only until it reaches own code.
    let mut below: Vec<_> = (0..call_paths.count_nodes()).map(|node| excess.own(node)).collect();
    for node in (1..below.len()).rev() {
        if is_own(node) {
            below[node] = 0.0;
        }
        below[call_paths.parent(node)] += below[node];
    }
    let describe = |function: &'a Function| {
        let nodes = || function.paths.iter().map(|path| path.start);
        let excess: f64 = nodes().map(|node| below[node]).sum();
        if excess <= least.max(0.0) || is_primitive(&function.name) || is_dispatching(&function.name) {
            return None;
        }
        let mut by_caller = BTreeMap::<&str, f64>::new();
        for node in nodes() {
            *by_caller.entry(call_paths.name(find_real_caller(call_paths, node))).or_default() += below[node];
        }
        let depth = nodes().map(|node| call_paths.depth(node) as f64 * below[node]).sum::<f64>() / excess;
        Some(LibraryCall { function, by_caller, excess, depth })
    };
    let mut calls: Vec<_> = call_paths.functions.iter().filter_map(describe).collect();
    calls.sort_by(|left, right| left.depth.total_cmp(&right.depth));
    calls
}

/// Returns the function through which the innermost library of `calls` is entered. A thread waits in that library, and the layers above it
/// only wait for their callee.
pub(super) fn find_innermost_library<'a>(calls: &[LibraryCall<'a>]) -> Option<&'a Function> {
    let innermost = calls.last()?.function;
    calls.iter().map(|call| call.function).find(|function| are_in_same_library(function, innermost))
}

/// Returns the nearest caller of `node` that does more than pass the call on, or else the root.
pub(super) fn find_real_caller(call_paths: &CallPaths, node: usize) -> usize {
    let mut caller = call_paths.parent(node);
    while caller != 0 && is_dispatching(call_paths.name(caller)) {
        caller = call_paths.parent(caller);
    }
    caller
}

pub(super) fn are_in_same_library(one: &Function, other: &Function) -> bool {
    let [one, other] = [&one.name, &other.name].map(|name| organisation_of(name).unwrap_or_else(|| package_of(name)));
    one == other
}

/// Whether a function is a building block of the runtime, which says little about why it was called.
pub(crate) fn is_primitive(function: &str) -> bool {
    origin_of(function) == CodeOrigin::Runtime && !FrameKind::StandardService.includes(function)
}
