//! Sums the stacks of a call tree by function and by call. A stack that repeats a function or a call counts once for it.

use flamelake_call_tree::tree::{NameId, NodeId, ROOT_NODE, Tree};
use foldhash::{HashMap, HashSet};

/// The cost of a function in the integers of its tree.
#[derive(Clone, Copy, Debug)]
pub(super) struct FunctionCost {
    pub(super) name: NameId,
    pub(super) own: i64,
    pub(super) total: i64,
}

/// The cost of the stacks in which one function calls another.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct CallCost {
    pub(super) caller: NameId,
    pub(super) callee: NameId,
    pub(super) value: i64,
    pub(super) is_indirect: bool,
}

/// A node of the tree.
#[derive(Clone, Copy, Debug)]
struct Frame {
    name: NameId,
    /// The number of frames above this one.
    depth: usize,
    own: i64,
    total: i64,
}

/// The nodes of a tree that have a cost, in depth-first order. The callers of a frame are the latest frames of each lower depth.
#[derive(Debug)]
pub(super) struct Stacks {
    frames: Vec<Frame>,
    name_count: usize,
}

impl Stacks {
    pub(super) fn new(tree: &Tree) -> Self {
        let root = Frame { name: 0, depth: 0, own: 0, total: 0 };
        let mut nodes = vec![root];
        nodes.extend(tree.iter_with_name_ids().map(|(_, name, own)| Frame { name, depth: 0, own, total: own }));

        let mut first_child = vec![ROOT_NODE; nodes.len()];
        let mut next_sibling = vec![ROOT_NODE; nodes.len()];
        // Children are stored after their parents, so going backwards completes each total before it is passed on.
        for (node, (parent, ..)) in (1..nodes.len()).zip(tree.iter_with_name_ids()).rev() {
            let parent = parent as usize;
            if nodes[node].total != 0 {
                nodes[parent].total = nodes[parent].total.saturating_add(nodes[node].total);
                next_sibling[node] = first_child[parent];
                first_child[parent] = node as NodeId;
            }
        }

        let mut frames = Vec::new();
        let mut pending = vec![(first_child[ROOT_NODE as usize], 0)];
        while let Some((node, depth)) = pending.pop() {
            if node != ROOT_NODE {
                frames.push(Frame { depth, ..nodes[node as usize] });
                pending.push((next_sibling[node as usize], depth));
                pending.push((first_child[node as usize], depth + 1));
            }
        }
        Self { frames, name_count: tree.names().len() }
    }

    /// Returns the cost of each function that has one.
    pub(super) fn sum_functions(&self) -> Vec<FunctionCost> {
        let names = 0..self.name_count as NameId;
        let mut functions: Vec<FunctionCost> = names.map(|name| FunctionCost { name, own: 0, total: 0 }).collect();
        let mut times_on_stack = vec![0_u32; self.name_count];
        let mut stack: Vec<usize> = Vec::new();
        for frame in &self.frames {
            for returned in stack.drain(frame.depth..) {
                times_on_stack[returned] -= 1;
            }
            let name = frame.name as usize;
            let function = &mut functions[name];
            function.own = function.own.saturating_add(frame.own);
            if times_on_stack[name] == 0 {
                function.total = function.total.saturating_add(frame.total);
            }
            times_on_stack[name] += 1;
            stack.push(name);
        }
        functions.retain(|function| function.total != 0);
        functions
    }

    /// Returns the calls between the given functions. Other functions are skipped, which makes a call indirect.
    pub(super) fn sum_calls_between(&self, functions: &[FunctionCost]) -> Vec<CallCost> {
        let shown: HashSet<NameId> = functions.iter().map(|function| function.name).collect();
        let mut calls: HashMap<(NameId, NameId), CallCost> = HashMap::default();
        let mut calls_on_stack: HashSet<(NameId, NameId)> = HashSet::default();
        let mut stack: Vec<ShownFrame> = Vec::new();
        for frame in &self.frames {
            while let Some(returned) = stack.pop_if(|above| above.depth >= frame.depth) {
                if let Some(ends) = returned.counted_call {
                    calls_on_stack.remove(&ends);
                }
            }
            if !shown.contains(&frame.name) {
                continue;
            }
            let mut counted_call = None;
            if let Some(above) = stack.last().filter(|above| above.name != frame.name)
                && calls_on_stack.insert((above.name, frame.name))
            {
                let ends = (above.name, frame.name);
                let new = CallCost { caller: above.name, callee: frame.name, value: 0, is_indirect: false };
                let call = calls.entry(ends).or_insert(new);
                call.value = call.value.saturating_add(frame.total);
                call.is_indirect |= above.depth + 1 < frame.depth;
                counted_call = Some(ends);
            }
            stack.push(ShownFrame { name: frame.name, depth: frame.depth, counted_call });
        }
        calls.into_values().collect()
    }
}

/// A frame of the current stack whose function is in the graph.
struct ShownFrame {
    name: NameId,
    depth: usize,
    /// The caller and callee of the call into this frame, unless the stack has that call further up.
    counted_call: Option<(NameId, NameId)>,
}
