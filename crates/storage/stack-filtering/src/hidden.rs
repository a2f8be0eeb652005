//! Lists the functions that a filter hides. For a filter that does nothing else, a table of functions can be computed from this list and the
//! unfiltered call tree, without building a filtered one.

use flamelake_call_tree::top_k::{RowsOfTrie, TrieSum};
use flamelake_call_tree::tree::{NameId, NameInterner};
use flamelake_frame_kinds::package::{CallRole, StackContext, UnlistedLibraries};
use flamelake_symbols::SymbolSource;

use crate::locations::{TESTS_PER_STEP, is_hidden, slot};
use crate::{StackFilterLocationMatcher, StackFilterProgress};

/// The number of locations whose functions are listed in one step.
const LOCATIONS_PER_STEP: u32 = 1 << 16;

/// What a filter does with the frames of one name.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
struct Treatment {
    is_hidden: bool,
    /// The same on a stack that reveals the function as an unlisted library.
    is_hidden_as_library: bool,
    role: CallRole,
}

/// Says for the name of each function in a symbol table whether a stack filter hides it.
#[derive(Clone, Debug, Default)]
pub struct HiddenFunctions {
    names: NameInterner,
    treatments: Vec<Treatment>,
    /// The number of locations whose functions were listed. A symbol table only grows, so the work can go on from there.
    locations: u32,
    /// The listed functions that are still to be tested, each with the mapping of its binary. The last is the next.
    untested: Vec<(u32, u32)>,
    is_ambiguous: bool,
    /// Whether a name has several roles, or a location has several names. The roles of a stack then do not follow from its names.
    has_unclear_roles: bool,
    /// Numbers the organisations in `treatments`. It outlives each matcher, so that the numbers stay the same while a symbol table grows.
    libraries: UnlistedLibraries,
    has_libraries: bool,
}

impl HiddenFunctions {
    /// Whether the names of the call tree do not tell what the filter hides. That is the case if it hides only some of the functions that
    /// have the same name, or if the symbols have addresses without a name. It is also the case if unclear roles matter.
    pub fn is_ambiguous(&self) -> bool {
        self.is_ambiguous || (self.has_unclear_roles && self.depends_on_callers())
    }

    /// Whether stacks can reveal an unlisted library. That takes a known library, and two organisations that look like own code.
    fn depends_on_callers(&self) -> bool {
        self.has_libraries && self.libraries.has_several_organisations()
    }

    /// Whether the first `location_count` locations need no further examination.
    pub fn covers(&self, location_count: u32) -> bool {
        self.is_ambiguous() || (self.locations >= location_count && self.untested.is_empty())
    }

    /// Examines the next few of the first `location_count` locations. Call it until it returns [`StackFilterProgress::Finished`].
    pub fn examine_more(
        &mut self,
        matcher: &mut StackFilterLocationMatcher<'_>,
        location_count: u32,
    ) -> StackFilterProgress {
        std::mem::swap(&mut matcher.libraries, &mut self.libraries);
        self.test_more_functions(matcher, location_count);
        std::mem::swap(&mut matcher.libraries, &mut self.libraries);
        if !self.covers(location_count) {
            return StackFilterProgress::Unfinished;
        }
        self.untested = Vec::new();
        StackFilterProgress::Finished
    }

    fn test_more_functions(&mut self, matcher: &mut StackFilterLocationMatcher<'_>, location_count: u32) {
        let symbols = matcher.symbols;
        matcher.tests = 0;
        while !self.covers(location_count) && matcher.tests < TESTS_PER_STEP {
            let Some((function, mapping)) = self.untested.pop() else {
                self.list_functions(symbols, location_count.min(self.locations.saturating_add(LOCATIONS_PER_STEP)));
                return;
            };
            if matcher.recall_frame(function, mapping).is_none() {
                // Only a frame without a function needs its address.
                let frame = matcher.match_frame(function, mapping, 0);
                let as_library = match frame.role {
                    CallRole::Presumed(_) => matcher.match_frame_as_library(function, mapping, 0),
                    _ => frame,
                };
                let [is_hidden, is_hidden_as_library] = [frame.flags, as_library.flags].map(is_hidden);
                self.record(
                    symbols.function(function).name,
                    Treatment { is_hidden, is_hidden_as_library, role: frame.role },
                );
            }
        }
    }

    /// Lists the functions of the locations up to `end`. They are tested in the order of their ids, in which their names are stored.
    fn list_functions(&mut self, symbols: &dyn SymbolSource, end: u32) {
        let mut first_mappings = Vec::new();
        for location in (self.locations..end).map(|location| symbols.location(location)) {
            self.is_ambiguous |= location.lines.is_empty();
            self.has_unclear_roles |= location.lines.len() > 1;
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

    fn record(&mut self, function: &str, treatment: Treatment) {
        self.has_libraries |= treatment.role == CallRole::Library;
        let Some(known) = self.treatments.get(self.names.intern(function) as usize) else {
            return self.treatments.push(treatment);
        };
        self.is_ambiguous |= known.is_hidden != treatment.is_hidden;
        self.has_unclear_roles |= *known != treatment;
    }

    fn find_treatment(&self, function: &str) -> Treatment {
        self.names.find(function).map(|name| self.treatments[name as usize]).unwrap_or_default()
    }

    /// Returns the sums that the functions of an unfiltered tree have once the filter is applied. The list must not be ambiguous.
    pub fn sum_shown_functions(&self, tree: &TrieSum) -> RowsOfTrie {
        if !self.depends_on_callers() {
            return tree.sum_functions_except(|name| self.find_treatment(name).is_hidden);
        }
        let trie = tree.trie();
        let treatments: Vec<_> =
            (0..trie.name_count() as NameId).map(|name| self.find_treatment(trie.name_text(name))).collect();
        let mut libraries = UnlistedLibraries::default();
        tree.sum_shown_calls(|caller: StackContext, name| {
            let Treatment { is_hidden, is_hidden_as_library, role } = treatments[name as usize];
            let context = libraries.enter(caller, role);
            (context, !if context.is_unlisted_library() { is_hidden_as_library } else { is_hidden })
        })
    }

    /// Returns the memory of the list in bytes.
    pub fn memory_bytes(&self) -> usize {
        self.names.memory_bytes() + size_of_val(&self.treatments[..])
    }
}
