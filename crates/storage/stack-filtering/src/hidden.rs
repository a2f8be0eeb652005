//! Lists the functions that a filter hides. For a filter that does nothing else, a table of functions can be computed from this list and the
//! unfiltered call tree, without building a filtered one.

use flamelake_call_tree::tree::NameInterner;
use flamelake_frame_kinds::package::{CallRole, organisation_of};
use flamelake_symbols::SymbolSource;

use crate::locations::{TESTS_PER_STEP, is_hidden, slot};
use crate::{StackFilterLocationMatcher, StackFilterProgress};

/// The number of locations whose functions are listed in one step.
const LOCATIONS_PER_STEP: u32 = 1 << 16;

/// Says for the name of each function in a symbol table whether a stack filter hides it.
#[derive(Clone, Debug, Default)]
pub struct HiddenFunctions {
    names: NameInterner,
    is_hidden: Vec<bool>,
    /// The number of locations whose functions were listed. A symbol table only grows, so the work can go on from there.
    locations: u32,
    /// The listed functions that are still to be tested, each with the mapping of its binary. The last is the next.
    untested: Vec<(u32, u32)>,
    is_ambiguous: bool,
    /// The first organisation whose JVM methods count as own code.
    organisation: Option<String>,
    has_other_organisations: bool,
    has_libraries: bool,
}

impl HiddenFunctions {
    /// Whether the names of the call tree do not tell what the filter hides. That is the case if it hides only some of the functions that
    /// have the same name, or if the symbols have addresses without a name. It is also the case if stacks can reveal an unlisted library.
    pub fn is_ambiguous(&self) -> bool {
        self.is_ambiguous
    }

    /// Whether the first `location_count` locations need no further examination.
    pub fn covers(&self, location_count: u32) -> bool {
        self.is_ambiguous || (self.locations >= location_count && self.untested.is_empty())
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
            let Some((function, mapping)) = self.untested.pop() else {
                self.list_functions(symbols, location_count.min(self.locations.saturating_add(LOCATIONS_PER_STEP)));
                return StackFilterProgress::Unfinished;
            };
            if matcher.recall_frame(function, mapping).is_none() {
                // Only a frame without a function needs its address.
                let frame = matcher.match_frame(function, mapping, 0);
                let name = symbols.function(function).name;
                self.record(name, is_hidden(frame.flags));
                self.record_role(name, frame.role);
            }
        }
        self.untested = Vec::new();
        StackFilterProgress::Finished
    }

    /// Lists the functions of the locations up to `end`. They are tested in the order of their ids, in which their names are stored.
    fn list_functions(&mut self, symbols: &dyn SymbolSource, end: u32) {
        let mut first_mappings = Vec::new();
        for location in (self.locations..end).map(|location| symbols.location(location)) {
            self.is_ambiguous |= location.lines.is_empty();
            for line in location.lines {
                if *slot::<Option<u32>>(&mut first_mappings, line.function).get_or_insert(location.mapping)
                    != location.mapping
                {
                    self.untested.push((line.function, location.mapping));
                }
            }
        }
        self.names.reserve(first_mappings.iter().flatten().count());
        let first = first_mappings.into_iter().enumerate().rev();
        self.untested.extend(first.filter_map(|(function, mapping)| Some((function as u32, mapping?))));
        self.locations = end;
    }

    fn record(&mut self, function: &str, is_hidden: bool) {
        match self.is_hidden.get(self.names.intern(function) as usize) {
            Some(known) => self.is_ambiguous |= *known != is_hidden,
            None => self.is_hidden.push(is_hidden),
        }
    }

    /// An unlisted library takes a known library, and two organisations that look like own code.
    fn record_role(&mut self, function: &str, role: CallRole) {
        self.has_libraries |= role == CallRole::Library;
        if let CallRole::Presumed(_) | CallRole::Confirmed(_) = role
            && let Some(organisation) = organisation_of(function)
        {
            let first = self.organisation.get_or_insert_with(|| organisation.to_owned());
            self.has_other_organisations |= first != organisation;
        }
        self.is_ambiguous |= self.has_libraries && self.has_other_organisations;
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
