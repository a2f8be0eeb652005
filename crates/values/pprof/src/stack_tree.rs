//! The stacks of a merged profile, as a tree of locations with a value for each node.
//!
//! pprof lists every stack in full. In a tree, shared callers are stored, hashed and merged only once.

use crate::interner::Interner;

/// The id of the stack without locations, which is the root of the tree.
pub const EMPTY_STACK: u32 = 0;

/// A stack: a shorter stack, and one more location at its leaf end.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Stack {
    pub(crate) parent: u32,
    pub(crate) location: u32,
}

/// A parent has a smaller id than its children. A stack is a sample if its value is not 0.
#[derive(Clone, Debug)]
pub(crate) struct StackTree {
    pub(crate) stacks: Vec<Stack>,
    pub(crate) values: Vec<i64>,
    /// Finds the stacks that are not stored directly after their parent. Most are, and need no index.
    branches: Interner,
    /// The location and the stack at each depth of the last call of [`Self::intern_path`]. The next call usually has the same callers.
    last_path: Vec<(u32, u32)>,
}

impl Default for StackTree {
    fn default() -> Self {
        let root = Stack { parent: EMPTY_STACK, location: 0 };
        Self { stacks: vec![root], values: vec![0], branches: Interner::default(), last_path: Vec::new() }
    }
}

impl StackTree {
    /// Returns the id of the stack that extends `parent` by `location`.
    #[inline]
    pub(crate) fn intern_child(&mut self, parent: u32, location: u32) -> u32 {
        let stack = Stack { parent, location };
        let new = self.stacks.len() as u32;
        let next = parent + 1;
        if next < new {
            if self.stacks[next as usize] == stack {
                return next;
            }
            let hash = self.branches.hash(u64::from(parent) << 32 | u64::from(location));
            if let Some(known) = self.branches.find(hash, |id| self.stacks[id as usize] == stack) {
                return known;
            }
            self.branches.insert(hash, new);
        }
        self.stacks.push(stack);
        self.values.push(0);
        new
    }

    /// Returns the id of the stack with these locations, which are listed leaf first.
    pub(crate) fn intern_path(&mut self, locations: &[u32]) -> u32 {
        let from_root = locations.iter().rev();
        let shared = from_root.clone().zip(&self.last_path).take_while(|(own, (last, _))| *own == last).count();
        self.last_path.truncate(shared);
        let mut stack = self.last_path.last().map_or(EMPTY_STACK, |(_, stack)| *stack);
        for &location in from_root.skip(shared) {
            stack = self.intern_child(stack, location);
            self.last_path.push((location, stack));
        }
        stack
    }

    #[inline]
    pub(crate) fn add_value(&mut self, stack: u32, value: i64) {
        let sum = &mut self.values[stack as usize];
        *sum = sum.wrapping_add(value);
    }

    /// Adds the samples of another tree. `locations` has this tree's id for each of its locations.
    pub(crate) fn merge(&mut self, other: &Self, locations: &[u32]) {
        let mut ids = Vec::with_capacity(other.stacks.len());
        ids.push(EMPTY_STACK);
        for stack in &other.stacks[1..] {
            ids.push(self.intern_child(ids[stack.parent as usize], locations[stack.location as usize]));
        }
        for (id, value) in ids.into_iter().zip(&other.values).filter(|(_, value)| **value != 0) {
            self.add_value(id, *value);
        }
    }

    /// Says for each stack whether it is a sample, or the start of one.
    pub(crate) fn mark_used(&self) -> Vec<bool> {
        let mut is_used: Vec<bool> = self.values.iter().map(|value| *value != 0).collect();
        for (id, stack) in self.stacks.iter().enumerate().skip(1).rev() {
            is_used[stack.parent as usize] |= is_used[id];
        }
        is_used
    }

    /// Lists the locations of a stack, leaf first.
    pub(crate) fn list_locations(&self, mut id: u32) -> impl Iterator<Item = u32> {
        std::iter::from_fn(move || {
            let stack = (id != EMPTY_STACK).then(|| self.stacks[id as usize])?;
            id = stack.parent;
            Some(stack.location)
        })
    }

    /// Counts the locations of all samples, as pprof lists them.
    pub(crate) fn count_frames(&self) -> usize {
        let mut depths = vec![0_u32; self.stacks.len()];
        let mut frames = 0;
        for (id, stack) in self.stacks.iter().enumerate().skip(1) {
            depths[id] = depths[stack.parent as usize] + 1;
            frames += usize::from(self.values[id] != 0) * depths[id] as usize;
        }
        frames
    }

    /// Lists the stacks that `is_used` marks, so that each is directly followed by its descendants. The root comes first.
    pub(crate) fn list_in_preorder(&self, is_used: &[bool]) -> Vec<u32> {
        let mut sizes: Vec<u32> = is_used.iter().map(|is_used| u32::from(*is_used)).collect();
        for (id, stack) in self.stacks.iter().enumerate().skip(1).rev() {
            sizes[stack.parent as usize] += sizes[id];
        }
        let mut order = vec![EMPTY_STACK; sizes[0] as usize];
        // Once a stack is placed, its entry holds the position of its next child.
        let mut next_positions = sizes;
        next_positions[0] = 1;
        for (id, stack) in self.stacks.iter().enumerate().skip(1).filter(|(id, _)| is_used[*id]) {
            let position = next_positions[stack.parent as usize];
            let size = std::mem::replace(&mut next_positions[id], position + 1);
            next_positions[stack.parent as usize] += size;
            order[position as usize] = id as u32;
        }
        order
    }

    pub(crate) fn memory_bytes(&self) -> usize {
        size_of_val(&self.stacks[..]) + size_of_val(&self.values[..]) + self.branches.memory_bytes()
    }
}
