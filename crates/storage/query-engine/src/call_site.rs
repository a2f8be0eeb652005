//! The call-site filter, which keeps only the stacks that start with a given path of function names.
//!
//! The path is resolved once per partition, in one pass over the function tree. After that, testing a stack takes one lookup of its
//! function node. Names are compared only along the path.

use flamelake_frame_names::position::SourceLineInFunction;
use flamelake_symbols::SymbolSource;

/// A call-site filter that has been resolved against the function tree of one partition.
pub(crate) enum CallSite {
    /// The query does not restrict the call path, so every stack passes.
    Everything,
    /// For each node of the function tree, whether its call path starts with the path that the query requires.
    Below(Vec<bool>),
}

impl CallSite {
    /// Resolves a call path, given as function names starting at the root. An empty path matches every stack.
    pub(crate) fn resolve(symbols: &dyn SymbolSource, path: &[String]) -> Self {
        if path.is_empty() {
            return Self::Everything;
        }
        // For each node, the number of leading names of `path` that its call path matches, or -1 after a mismatch.
        let mut matched: Vec<i32> = vec![-1; symbols.function_node_count() as usize];
        if let Some(root) = matched.first_mut() {
            *root = 0;
        }
        let whole = i32::try_from(path.len()).unwrap_or(i32::MAX);
        for node in 1..symbols.function_node_count() {
            let above = matched[symbols.function_node_parent(node) as usize];
            matched[node as usize] = match above {
                -1 => -1,
                _ if above == whole => whole,
                _ => match find_called_function(symbols.name(symbols.function_node_name(node))) {
                    None => above,
                    Some(function) if function == path[above as usize] => above + 1,
                    Some(_) => -1,
                },
            };
        }
        Self::Below(matched.into_iter().map(|count| count == whole).collect())
    }

    /// Narrows the filter to the stacks that contain a call of `function`. With `None`, the filter is unchanged.
    pub(crate) fn require_function(self, symbols: &dyn SymbolSource, function: Option<&str>) -> Self {
        let Some(function) = function else { return self };
        let names: Vec<u32> = (0..symbols.name_count()).filter(|name| symbols.name(*name) == function).collect();
        let mut below = vec![false; if names.is_empty() { 0 } else { symbols.function_node_count() as usize }];
        for node in 1..below.len() as u32 {
            below[node as usize] =
                below[symbols.function_node_parent(node) as usize] || names.contains(&symbols.function_node_name(node));
        }
        Self::Below((0..).zip(below).map(|(node, is_below)| is_below && self.accepts(node)).collect())
    }

    /// Whether a stack that ends in this function node passes the filter.
    pub(crate) fn accepts(&self, function_node: u32) -> bool {
        match self {
            Self::Everything => true,
            Self::Below(below) => below.get(function_node as usize).copied().unwrap_or(false),
        }
    }

    /// Whether a stack passes the filter. If the query does not restrict the call path, this returns true without looking up the stack.
    pub(crate) fn accepts_stack(&self, symbols: &dyn SymbolSource, stack: u32) -> bool {
        matches!(self, Self::Everything) || self.accepts(symbols.function_node(stack))
    }

    /// Whether the filter rejects every stack.
    pub(crate) fn rejects_all(&self) -> bool {
        matches!(self, Self::Below(below) if !below.contains(&true))
    }
}

/// Returns the function that a frame stands for. In a query for lines, frames are positions within functions. Those that only mark an
/// inlined call are not a step of the call path, so they have no function.
fn find_called_function(frame: &str) -> Option<&str> {
    match SourceLineInFunction::decode_from_frame_name(frame) {
        Some(position) => position.inlined.is_empty().then_some(position.function),
        None => Some(frame),
    }
}
