//! Lists the stacks and functions that some samples use, in the order of their ids. Symbols are stored in that order, so copying them in it
//! avoids most misses of the CPU's caches.

use crate::SymbolSource;

/// A node of the location tree other than the root.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct UsedStack {
    /// The id of the stack.
    pub id: u32,
    /// The id of the stack without its leaf.
    pub parent: u32,
    /// The id of the leaf location.
    pub location: u32,
}

/// The part of a partition's symbols that some stacks use.
#[derive(Debug)]
pub struct UsedSymbols {
    /// The stacks and their callers in ascending order, so parents come first.
    pub stacks: Vec<UsedStack>,
    /// The ids of their functions in ascending order.
    pub functions: Vec<u32>,
}

impl UsedSymbols {
    /// Finds what `stacks` use. The symbols must have been read with their locations.
    pub fn new(symbols: &dyn SymbolSource, stacks: impl Iterator<Item = u32>) -> Self {
        let mut is_stack_used = vec![false; symbols.stack_count() as usize];
        for stack in stacks {
            is_stack_used[stack as usize] = true;
        }
        let mut stacks = Vec::new();
        let mut is_location_used = Vec::new();
        for id in (1..symbols.stack_count()).rev() {
            if is_stack_used[id as usize] {
                let stack = UsedStack { id, parent: symbols.stack_parent(id), location: symbols.stack_location(id) };
                is_stack_used[stack.parent as usize] = true;
                mark(&mut is_location_used, stack.location);
                stacks.push(stack);
            }
        }
        stacks.reverse();
        let mut is_function_used = Vec::new();
        for line in list_marked(&is_location_used).flat_map(|location| symbols.location(location).lines) {
            mark(&mut is_function_used, line.function);
        }
        Self { stacks, functions: list_marked(&is_function_used).collect() }
    }
}

fn mark(marks: &mut Vec<bool>, id: u32) {
    if marks.len() <= id as usize {
        marks.resize(id as usize + 1, false);
    }
    marks[id as usize] = true;
}

fn list_marked(marks: &[bool]) -> impl Iterator<Item = u32> {
    (0..).zip(marks).filter_map(|(id, is_marked)| is_marked.then_some(id))
}
