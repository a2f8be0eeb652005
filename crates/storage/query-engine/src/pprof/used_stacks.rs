//! Lists the stacks that have a value as a tree in preorder, so that an export translates each shared caller once.
//!
//! An ingester numbers stacks as they arrive, so walking from each stack to its root would miss the CPU's caches at every step. The passes
//! here read the symbols in the order of their ids.

use flamelake_symbols::SymbolSource;

use crate::call_site::CallSite;
use crate::stack_sums::StackSums;

/// The stacks with a value and their callers, in preorder. The root comes first.
pub(super) struct UsedStacks(Vec<Node>);

/// A stack. Its parent is the last earlier node with a smaller depth.
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct Node {
    /// The number of locations in the stack.
    pub(super) depth: u32,
    /// The leaf location, unless this is the root.
    pub(super) location: u32,
    pub(super) sum: i64,
}

/// Where a stack goes in the list.
#[derive(Clone, Copy, Default)]
struct Place {
    /// The number of nodes in the stack's subtree, or 0 if the stack is not used.
    size: u32,
    /// The position that follows the children which have been placed so far.
    end: u32,
    depth: u32,
}

impl UsedStacks {
    /// Lists the stacks of `sums` that start with the call path in `site`.
    pub(super) fn new(symbols: &dyn SymbolSource, sums: &StackSums, site: &CallSite) -> Self {
        let mut values = Vec::new();
        sums.for_each_sum(|stack, sum| values.extend(site.accepts_stack(symbols, stack).then_some((stack, sum))));

        let mut places = vec![Place::default(); symbols.stack_count() as usize];
        places[0] = Place { size: 1, end: 1, depth: 0 };
        for (stack, _) in &values {
            places[*stack as usize].size = 1;
        }
        // A parent has a smaller id than its children.
        for stack in (1..symbols.stack_count()).rev() {
            let size = places[stack as usize].size;
            if size > 0 {
                let parent = &mut places[symbols.stack_parent(stack) as usize];
                parent.size = parent.size.max(1) + size;
            }
        }

        let mut nodes = vec![Node::default(); places[0].size as usize];
        for stack in 1..symbols.stack_count() {
            let size = places[stack as usize].size;
            if size > 0 {
                let parent = &mut places[symbols.stack_parent(stack) as usize];
                let position = parent.end;
                let depth = parent.depth + 1;
                parent.end += size;
                places[stack as usize] = Place { size, end: position + 1, depth };
                nodes[position as usize] = Node { depth, location: symbols.stack_location(stack), sum: 0 };
            }
        }

        for (stack, sum) in values {
            let Place { size, end, .. } = places[stack as usize];
            let node = &mut nodes[(end - size) as usize];
            node.sum = node.sum.wrapping_add(sum);
        }
        Self(nodes)
    }

    pub(super) fn nodes(&self) -> &[Node] {
        &self.0
    }

    pub(super) fn depth_max(&self) -> usize {
        self.0.iter().map(|node| node.depth as usize).max().unwrap_or(0)
    }

    /// Counts the locations of all stacks that have a value, as pprof lists them.
    pub(super) fn count_frames(&self) -> usize {
        self.0.iter().filter(|node| node.sum != 0).map(|node| node.depth as usize).sum()
    }
}

#[cfg(test)]
mod tests {
    use flamelake_symbols::SymbolTable;
    use flamelake_testkit::ProfileFrameBuilder;

    use super::*;

    #[test]
    fn stacks_that_arrived_apart_are_listed_below_their_callers() {
        let folded = "a;b;c 1\nx;y 1\nu;v 1\na;d 1\nx 1\na;b;e 1";
        let mut table = SymbolTable::new();
        let mut stacks = Vec::new();
        table.intern_profile_symbols(&ProfileFrameBuilder::cpu("shop").folded_stacks(folded).build(), &mut stacks);
        let mut sums = vec![0; table.stack_count() as usize];
        sums[0] = 9;
        for (stack, sum) in stacks.into_iter().zip([1, 2, 0, 3, 4, 5]) {
            sums[stack as usize] = sum;
        }
        let symbols = table.snapshot();

        let used = UsedStacks::new(&symbols, &StackSums::Dense(sums), &CallSite::Everything);
        let name = |node: &Node| symbols.function(symbols.location(node.location).lines[0].function).name;
        let listed: Vec<_> = used.nodes()[1..].iter().map(|node| (node.depth, name(node), node.sum)).collect();
        assert_eq!(listed, [(1, "a", 0), (2, "b", 0), (3, "c", 1), (3, "e", 5), (2, "d", 3), (1, "x", 4), (2, "y", 2)]);
        assert_eq!((used.nodes()[0].sum, used.depth_max(), used.count_frames()), (9, 3, 11));
    }
}
