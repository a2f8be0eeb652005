//! Lists the functions that a filter hides. For a filter that does nothing else, a table of functions can be computed from this list and the
//! unfiltered call tree, without building a filtered one.

use flamelake_model::tree::NameInterner;

use super::locations::{TESTS_PER_STEP, is_hidden};
use super::{StackFilterLocationMatcher, StackFilterProgress};

/// Says for the name of each function in a symbol table whether a stack filter hides it.
#[derive(Clone, Debug, Default)]
pub struct HiddenFunctions {
    names: NameInterner,
    is_hidden: Vec<bool>,
    /// The number of locations that were examined. A symbol table only grows, so the work can go on from there.
    locations: u32,
    is_ambiguous: bool,
}

impl HiddenFunctions {
    /// Whether the names of the call tree do not tell what the filter hides. That is the case if it hides only some of the functions that
    /// have the same name, or if the symbols have addresses without a name.
    pub fn is_ambiguous(&self) -> bool {
        self.is_ambiguous
    }

    /// Whether the first `location_count` locations need no further examination.
    pub fn covers(&self, location_count: u32) -> bool {
        self.is_ambiguous || self.locations >= location_count
    }

    /// Examines the next few of the first `location_count` locations. Call it until it returns [`StackFilterProgress::Finished`].
    pub fn examine_more(
        &mut self,
        matcher: &mut StackFilterLocationMatcher<'_>,
        location_count: u32,
    ) -> StackFilterProgress {
        let symbols = matcher.symbols;
        matcher.tests = 0;
        while !self.covers(location_count) {
            if matcher.tests >= TESTS_PER_STEP {
                return StackFilterProgress::Unfinished;
            }
            let location = symbols.location(self.locations);
            self.locations += 1;
            self.is_ambiguous |= location.lines.is_empty();
            for line in location.lines {
                if matcher.recall_frame(line.function, location.mapping).is_none() {
                    let flags = matcher.match_frame(line.function, location.mapping, location.address);
                    self.record(symbols.function(line.function).name, is_hidden(flags));
                }
            }
        }
        StackFilterProgress::Finished
    }

    fn record(&mut self, function: &str, is_hidden: bool) {
        match self.is_hidden.get(self.names.intern(function) as usize) {
            Some(known) => self.is_ambiguous |= *known != is_hidden,
            None => self.is_hidden.push(is_hidden),
        }
    }

    /// Whether the filter hides the function.
    pub fn contains(&self, function: &str) -> bool {
        self.names.find(function).is_some_and(|name| self.is_hidden[name as usize])
    }

    /// Returns the memory of the list in bytes.
    pub fn memory_bytes(&self) -> usize {
        self.names.memory_bytes() + self.is_hidden.len()
    }
}
