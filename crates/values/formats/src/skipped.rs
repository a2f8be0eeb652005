//! What a body held and is not stored: told to whoever sent it, and kept with the refusals of the tenant.

/// Nothing, mostly.
#[derive(Clone, Debug, Default)]
pub(crate) struct Skipped {
    /// Without a count.
    pub(crate) lines: usize,
    first: usize,
    others: Vec<String>,
}

impl Skipped {
    /// Leaves out a line, numbered from 1.
    pub(crate) fn line(&mut self, at: usize) {
        if self.lines == 0 {
            self.first = at;
        }
        self.lines += 1;
    }

    /// Leaves out something else; `what` is a sentence.
    pub(crate) fn tell(&mut self, what: impl Into<String>) {
        self.others.push(what.into());
    }

    /// A sentence for each kind.
    pub(crate) fn messages(self) -> Vec<String> {
        let lines = match self.lines {
            0 => None,
            1 => Some(format!("line {} has no count and was left out", self.first)),
            lines => Some(format!("{lines} lines have no count and were left out; the first is line {}", self.first)),
        };
        lines.into_iter().chain(self.others).collect()
    }
}
