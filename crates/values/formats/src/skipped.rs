//! Tracks the parts of a request body that are not stored. They are reported to the client, and added to the tenant's list of recently
//! refused data.

/// Collects messages about the parts of one body that were skipped. Usually empty.
#[derive(Clone, Debug, Default)]
pub(crate) struct SkippedParts {
    /// Number of lines that were skipped because they have no count.
    pub(crate) lines: usize,
    first: usize,
    others: Vec<String>,
}

impl SkippedParts {
    /// Records a skipped line by its number, counted from 1.
    pub(crate) fn add_line(&mut self, at: usize) {
        if self.lines == 0 {
            self.first = at;
        }
        self.lines += 1;
    }

    /// Records any other skipped data. `what` is a complete sentence.
    pub(crate) fn report(&mut self, what: impl Into<String>) {
        self.others.push(what.into());
    }

    /// One message for each kind of skipped data.
    pub(crate) fn messages(self) -> Vec<String> {
        let lines = match self.lines {
            0 => None,
            1 => Some(format!("line {} has no count and was left out", self.first)),
            lines => Some(format!("{lines} lines have no count and were left out; the first is line {}", self.first)),
        };
        lines.into_iter().chain(self.others).collect()
    }
}
