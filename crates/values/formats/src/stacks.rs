//! A tree of stack frames with one value per stack. Equal stacks are merged as they are added.

use flamelake_pprof::{DecodeError, LocationId, ProfileHeader, ProfileTables};
use hashbrown::HashMap;

use crate::frame_table::{FrameTable, SourcePosition};
use crate::{DecodeLimits, FormatError};

/// The name of the placeholder frame for samples that have no stack. The pprof decoder uses the same name.
pub(crate) const NO_STACK: &str = "[no stack]";
/// The root node, which is the parent of all stacks.
pub(crate) const ROOT: u32 = 0;
/// Maximum number of children that a node keeps in a linked list, which is enough for most nodes.
/// Further children go into a hash map.
const LISTED_MAX: usize = 8;
/// The estimated number of input bytes per distinct stack frame. The input size is divided by it to reserve capacity, for at most
/// [`FRAMES_RESERVED_MAX`] frames.
const FRAME_BYTES: usize = 40;
const FRAMES_RESERVED_MAX: usize = 1 << 16;

#[derive(Clone, Copy, Debug)]
struct Node {
    parent: u32,
    frame: u32,
    depth: u32,
    /// The first child of this node. Further children are linked through `sibling`. [`ROOT`] marks the end of the list, because the root is
    /// never a child.
    child: u32,
    sibling: u32,
    value: i64,
}

/// Accumulates stacks and converts them to [`ProfileTables`]. It enforces the limits for the resulting profile while it grows, so its
/// memory is bounded too.
#[derive(Debug)]
pub(crate) struct Stacks {
    limits: DecodeLimits,
    nodes: Vec<Node>,
    /// The children that do not fit into their parent's linked list, keyed by parent node and frame id.
    children: HashMap<(u32, u32), u32, foldhash::fast::RandomState>,
    pub(crate) frames: FrameTable,
    stacks: usize,
    /// The number of frames in all stacks together.
    locations: usize,
    /// The text of the folded stack that was added last. `last_nodes` holds the end offset and the tree node of each of its frames.
    /// Consecutive stacks often share a prefix, whose nodes can then be reused.
    last: Vec<u8>,
    last_nodes: Vec<(usize, u32)>,
}

impl Stacks {
    /// Creates an empty tree, with capacity estimated from the size of the body in bytes.
    pub(crate) fn new(limits: DecodeLimits, body: usize) -> Self {
        let mut table = FrameTable::new(limits.bytes_max);
        let frames = (body / FRAME_BYTES).min(FRAMES_RESERVED_MAX);
        table.tables.reserve(frames, frames * FRAME_BYTES);
        let mut nodes = Vec::with_capacity(frames + 1);
        nodes.push(Node { parent: ROOT, frame: 0, depth: 0, child: ROOT, sibling: ROOT, value: 0 });
        Self {
            limits,
            nodes,
            children: HashMap::default(),
            frames: table,
            stacks: 0,
            locations: 0,
            last: Vec::new(),
            last_nodes: Vec::new(),
        }
    }

    /// Returns the child node of `parent` for a frame name. At the depth limit it returns `parent` itself, so a stack that is too deep
    /// loses its innermost frames.
    pub(crate) fn child(&mut self, parent: u32, frame: &[u8]) -> Result<u32, DecodeError> {
        let frame = self.frame(frame)?;
        self.child_by_frame_id(parent, frame)
    }

    /// Like [`child`](Self::child), for a frame id.
    pub(crate) fn child_by_frame_id(&mut self, parent: u32, frame: u32) -> Result<u32, DecodeError> {
        let Node { depth, child, .. } = self.nodes[parent as usize];
        if depth as usize >= self.limits.depth_max {
            return Ok(parent);
        }
        let mut at = child;
        let mut listed = 0;
        while at != ROOT {
            let node = &self.nodes[at as usize];
            if node.frame == frame {
                return Ok(at);
            }
            at = node.sibling;
            listed += 1;
        }
        if listed == LISTED_MAX
            && let Some(node) = self.children.get(&(parent, frame))
        {
            return Ok(*node);
        }
        if self.nodes.len() >= self.limits.bytes_max {
            return Err(self.too_large());
        }
        let new = self.nodes.len() as u32;
        let mut node = Node { parent, frame, depth: depth + 1, child: ROOT, sibling: ROOT, value: 0 };
        if listed < LISTED_MAX {
            node.sibling = child;
            self.nodes[parent as usize].child = new;
        } else {
            self.children.insert((parent, frame), new);
        }
        self.nodes.push(node);
        Ok(new)
    }

    pub(crate) fn parent(&self, node: u32) -> u32 {
        self.nodes[node as usize].parent
    }

    /// Adds a value to the stack that ends at `node`. Empty stacks and values below 1 are ignored.
    pub(crate) fn add(&mut self, node: u32, value: i64) -> Result<(), DecodeError> {
        let Node { depth, value: before, .. } = self.nodes[node as usize];
        if value <= 0 || depth == 0 {
            return Ok(());
        }
        if before == 0 {
            self.stacks += 1;
            self.locations += depth as usize;
            if self.locations > self.limits.bytes_max {
                return Err(self.too_large());
            }
            if self.stacks > self.limits.samples_max {
                return Err(DecodeError::TooManySamples { samples: self.stacks, limit: self.limits.samples_max });
            }
        }
        self.nodes[node as usize].value = before.saturating_add(value);
        Ok(())
    }

    /// Adds a folded stack: root first, with frames separated by `;` and any spaces after it.
    pub(crate) fn add_folded(&mut self, stack: &[u8], value: i64) -> Result<(), DecodeError> {
        let same = common_prefix(&self.last, stack);
        // The common prefix may end in the middle of a frame name, as in `a;bc` and `a;bcd`. Reuse a frame only if its name ends at the
        // same offset in the new stack.
        let ends_at = |text: &[u8], end: usize| text.get(end).is_none_or(|byte| *byte == b';');
        let mut known = self.last_nodes.partition_point(|(end, _)| *end <= same);
        if known > 0 && !ends_at(stack, self.last_nodes[known - 1].0) {
            known -= 1;
        }
        self.last_nodes.truncate(known);
        let (mut start, mut node) = self.last_nodes.last().map_or((0, ROOT), |(end, node)| (end + 1, *node));
        while start <= stack.len() && self.last_nodes.len() < self.limits.depth_max {
            let rest = &stack[start..];
            let end = start + memchr::memchr(b';', rest).unwrap_or(rest.len());
            node = self.child(node, stack[start..end].trim_ascii_start())?;
            self.last_nodes.push((end, node));
            start = end + 1;
        }
        self.last.truncate(same);
        self.last.extend_from_slice(&stack[same..]);
        self.add(node, value)
    }

    /// Converts the stacks to the tables of a profile, multiplying each value by `factor`. Returns `None` if there are no stacks.
    pub(crate) fn into_tables(self, head: &ProfileHeader, factor: i64) -> Result<Option<ProfileTables>, FormatError> {
        self.into_tables_with_divisor(head, factor, 1)
    }

    /// Like [`into_tables`](Self::into_tables), but also divides each value by `parts`. Rounding errors carry over to the next stack, so
    /// the sum stays correct.
    pub(crate) fn into_tables_with_divisor(
        mut self,
        head: &ProfileHeader,
        factor: i64,
        parts: i64,
    ) -> Result<Option<ProfileTables>, FormatError> {
        if self.stacks == 0 {
            return Ok(None);
        }
        let sum: i128 = self.nodes.iter().map(|node| i128::from(node.value)).sum();
        if sum * i128::from(factor) / i128::from(parts) > i128::from(i64::MAX) {
            let text = "the sum of the scaled counts overflows 64 bits: if the counts are already nanoseconds, set the sample rate to 1000000000";
            return Err(FormatError::malformed(text));
        }
        self.frames.tables.reserve_samples(self.stacks, self.locations, 0);
        let mut stack = Vec::new();
        let mut left_over = 0;
        for node in self.nodes.iter().filter(|node| node.value > 0) {
            stack.clear();
            let mut at = *node;
            while at.depth > 0 {
                stack.push(LocationId(at.frame));
                at = self.nodes[at.parent as usize];
            }
            let value = if parts == 1 {
                node.value.saturating_mul(factor)
            } else {
                let exact = i128::from(node.value) * i128::from(factor) + left_over;
                // Round to the nearest integer.
                let whole = (exact + i128::from(parts / 2)).div_euclid(i128::from(parts));
                left_over = exact - whole * i128::from(parts);
                i64::try_from(whole).unwrap_or(i64::MAX)
            };
            self.frames.tables.add_sample(stack.iter().copied(), &[value], std::iter::empty())?;
        }
        Ok(Some(self.frames.finish(head)?))
    }

    /// The sum of all values.
    #[cfg(test)]
    pub(crate) fn sum(&self) -> i64 {
        self.nodes.iter().map(|node| node.value).sum()
    }

    /// Interns a frame by name and returns its id.
    pub(crate) fn frame(&mut self, name: &[u8]) -> Result<u32, DecodeError> {
        self.frames.intern_name(name)
    }

    /// Interns a frame with a source position.
    pub(crate) fn frame_at(&mut self, position: SourcePosition<'_>) -> Result<u32, DecodeError> {
        self.frames.intern_position(position)
    }

    fn too_large(&self) -> DecodeError {
        DecodeError::TooLarge { limit: self.limits.bytes_max }
    }
}

/// Length of the common prefix of two byte strings.
fn common_prefix(a: &[u8], b: &[u8]) -> usize {
    const STRIDE: usize = 16;
    let (a_strides, _) = a.as_chunks::<STRIDE>();
    let (b_strides, _) = b.as_chunks::<STRIDE>();
    let strides = a_strides.iter().zip(b_strides).take_while(|(a, b)| a == b).count() * STRIDE;
    strides + a[strides..].iter().zip(&b[strides..]).take_while(|(a, b)| a == b).count()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::tests::limits;

    fn nodes(stacks: &[&str]) -> Vec<u32> {
        let mut tree = Stacks::new(limits(), 0);
        stacks
            .iter()
            .map(|stack| {
                tree.add_folded(stack.as_bytes(), 1).unwrap();
                tree.last_nodes.last().map_or(ROOT, |(_, node)| *node)
            })
            .collect()
    }

    #[test]
    fn stacks_that_start_alike_share_their_nodes() {
        assert_eq!(nodes(&["a;b;c", "a;b;d", "a;bc", "a;b", "a", "ab;b", "a;b;c"]), [3, 4, 5, 2, 1, 7, 3]);
        assert_eq!(nodes(&["", "a", "", ";a", ";;"]), [1, 2, 1, 3, 5]);
        let names: Vec<String> = (0..3 * LISTED_MAX).map(|at| at.to_string()).collect();
        let wide: Vec<&str> = names.iter().chain(&names).map(String::as_str).collect();
        let expected: Vec<u32> = (1..=names.len() as u32).collect();
        assert_eq!(nodes(&wide), expected.repeat(2));
        let long = "f".repeat(40);
        assert_eq!(nodes(&[&format!("{long};x"), &format!("{long};y"), &format!("{long}x"), &long]), [2, 3, 4, 1]);
    }
}
