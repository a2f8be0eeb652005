//! The rows of a table with whole names, in three flat arrays. A large program has tens of thousands of functions, so a row has no
//! allocation of its own.

use super::SelfAndTotalPair;

/// Rows that can be read in any order. A function whose values are both 0 is left out.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct UnpackedRows {
    /// All function names, sorted and concatenated.
    text: String,
    /// Where each name ends in `text`.
    ends: Vec<usize>,
    pub(super) sums: Vec<SelfAndTotalPair>,
}

impl UnpackedRows {
    pub(super) fn with_capacity(rows: usize, text_bytes: usize) -> Self {
        Self { text: String::with_capacity(text_bytes), ends: Vec::with_capacity(rows), sums: Vec::with_capacity(rows) }
    }

    pub(super) fn shrink_to_fit(&mut self) {
        self.text.shrink_to_fit();
        self.ends.shrink_to_fit();
        self.sums.shrink_to_fit();
    }

    /// Appends a row, whose name must sort after all others.
    #[inline]
    pub(crate) fn push(&mut self, name: &str, sums: SelfAndTotalPair) {
        if sums != [0; 2] {
            self.text.push_str(name);
            self.ends.push(self.text.len());
            self.sums.push(sums);
        }
    }

    /// Number of functions.
    pub fn len(&self) -> usize {
        self.sums.len()
    }

    /// Whether no function has a value.
    pub fn is_empty(&self) -> bool {
        self.sums.is_empty()
    }

    /// The memory that the table uses, in bytes.
    pub fn memory_bytes(&self) -> usize {
        self.text.len() + size_of_val(&self.ends[..]) + size_of_val(&self.sums[..])
    }

    /// Lists the functions in the order of their names, each with its self value and its total.
    pub fn iter(&self) -> impl ExactSizeIterator<Item = (&str, SelfAndTotalPair)> {
        (0..self.len()).map(|at| self.row(at))
    }

    /// Returns the name and the sums of the function at this position.
    #[inline]
    pub fn row(&self, index: usize) -> (&str, SelfAndTotalPair) {
        (self.name(index), self.sums[index])
    }

    #[inline]
    fn name(&self, index: usize) -> &str {
        &self.text[self.name_start(index)..self.ends[index]]
    }

    /// Like [`Self::name`], but without the check of character boundaries.
    #[inline]
    pub(super) fn name_bytes(&self, index: usize) -> &[u8] {
        &self.text.as_bytes()[self.name_start(index)..self.ends[index]]
    }

    #[inline]
    fn name_start(&self, index: usize) -> usize {
        index.checked_sub(1).map_or(0, |previous| self.ends[previous])
    }
}
