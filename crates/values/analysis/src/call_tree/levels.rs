//! Decodes the levels of a flame graph (docs/compatibility/query.md#flame-graph-encoding) into a call tree.

use std::ops::Range;

use super::CallTree;

/// Number of values per bar: the gap to the end of the previous bar, the total, the own cost, and the index of the name.
const VALUES_PER_BAR: usize = 4;

/// Why the levels of a flame graph do not form a tree.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum LevelsError {
    /// The number of values in a level is not a multiple of four.
    #[error("a level has {0} values")]
    IncompleteBar(usize),
    /// The name index of a bar is out of range.
    #[error("a bar has no name")]
    MissingName,
    /// No bar of the previous level covers the start of a bar.
    #[error("a bar has no parent")]
    MissingParent,
}

impl CallTree {
    /// Builds the tree of a flame graph. The nodes keep the order of the bars, level by level.
    pub fn from_levels<'a>(names: &[String], levels: impl IntoIterator<Item = &'a [i64]>) -> Result<Self, LevelsError> {
        let (mut tree, mut ends, mut parents) = (Self::default(), Vec::new(), 0..0);
        for values in levels {
            let first = tree.nodes.len();
            tree.add_level(values, names, parents, &mut ends)?;
            parents = first..tree.nodes.len();
        }
        Ok(tree)
    }

    /// `parents` are the nodes of the previous level. `ends` holds the x position at which the bar of each node ends.
    fn add_level(
        &mut self,
        values: &[i64],
        names: &[String],
        mut parents: Range<usize>,
        ends: &mut Vec<i64>,
    ) -> Result<(), LevelsError> {
        if !values.len().is_multiple_of(VALUES_PER_BAR) {
            return Err(LevelsError::IncompleteBar(values.len()));
        }
        let mut end = 0_i64;
        for bar in values.chunks_exact(VALUES_PER_BAR) {
            let start = end.saturating_add(bar[0]);
            end = start.saturating_add(bar[1]);
            let name = usize::try_from(bar[3]).ok().and_then(|name| names.get(name)).ok_or(LevelsError::MissingName)?;
            let id = if self.nodes.is_empty() {
                *self = Self::with_root(name);
                0
            } else {
                // Bars are in the order of their parents, so the search never has to go back.
                parents.start = parents.clone().find(|id| ends[*id] > start).ok_or(LevelsError::MissingParent)?;
                self.push_child(parents.start, name)
            };
            (self.nodes[id].total, self.nodes[id].own) = (bar[1], bar[2]);
            ends.push(end);
        }
        Ok(())
    }
}
