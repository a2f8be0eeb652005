//! Step 1 of a stack filter: matches the rules against each location. A location is a code address with its inlined functions. This step
//! determines which of the location's frames are kept. It also sets flags, such as "an `ignore` rule matches", which apply to every stack
//! that contains the location.
//!
//! One thing depends on the stack: a JVM method that looks like own code can be a library on some stacks. Its location is then matched a
//! second time, as a library.

use std::ops::Range;

use flamelake_frame_kinds::package::{CallRole, FunctionSymbol, StackContext, UnlistedLibraries};
use flamelake_frame_names::code_origin::CodeOrigin;
use flamelake_query_model::stack_filter::{FOCUS_RULES_MAX, StackFilter, StackRuleAction};
use flamelake_symbols::{FunctionAndLineNumber, SymbolSource, is_same_text, unsymbolised_frame_name};
use foldhash::HashMap;

use crate::rules::{correct_code_origin, matches, matches_ignoring_argument_list};

/// Flag: an `ignore` rule matches. The bits below this flag record which `focus` rules match.
pub(super) const IGNORED: u32 = 1 << FOCUS_RULES_MAX;
/// Flag: the visible part of a stack can start at this frame. A `show_from` rule hides all callers above the frame that it matches, so the
/// flag is set where such a rule matches. If the filter has no such rule, all frames have the flag.
pub(super) const STARTS: u32 = IGNORED << 1;
/// Flag: a `prune_from` rule matches, so the frames that this frame calls are removed.
pub(super) const PRUNES: u32 = IGNORED << 2;
/// Flag: the location has at least one function, and is not just an address.
pub(super) const NAMED: u32 = IGNORED << 3;
/// Flag: the frame is hidden. Either a `hide` rule matches, or the filter shows only the user's own code and the frame is from a library or
/// runtime.
const HIDDEN: u32 = IGNORED << 4;
/// Flag: the filter's `show` rules, which keep only the frames that they match, allow this frame. If there is no such rule, all frames have
/// the flag.
const SHOWN: u32 = IGNORED << 5;
/// Flag: the rules have been evaluated. Without it, a cached result with no other flags would look like an unused cache slot.
const TESTED: u32 = IGNORED << 6;

/// The function id that is used for a location that has only an address, and no function or line.
pub(super) const UNNAMED: u32 = u32::MAX;
/// Approximate number of rule evaluations in one call of [`StackFilterLocationMatcher::match_more_locations`].
pub(super) const TESTS_PER_STEP: usize = 512;

#[derive(Clone, Debug, Default)]
pub(super) struct MatchedLocation {
    pub(super) flags: u32,
    /// The frames of this location that the stack filter keeps, as indexes into `StackFilterLocationMatcher::frames`.
    pub(super) frames: Range<u32>,
    /// The role of the location's innermost function.
    role: CallRole,
}

/// The result of the rules for one function.
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct MatchedFrame {
    pub(super) flags: u32,
    pub(super) role: CallRole,
}

/// Whether a stack filter has been matched against all locations.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum StackFilterProgress {
    /// Some locations may be left, so another batch is needed.
    Unfinished,
    /// All locations have been matched.
    Finished,
}

/// Matches the rules of a stack filter against all locations. It works incrementally, so that the caller can cancel
/// between steps.
pub struct StackFilterLocationMatcher<'a> {
    pub(super) symbols: &'a dyn SymbolSource,
    pub(super) filter: &'a StackFilter,
    service: &'a str,
    needs_origins: bool,
    /// The flags that every frame gets by default. For example, without a `show` rule all frames are shown.
    given: u32,
    /// For each stack that was processed so far, the id of its parent stack and the id of its leaf location.
    pub(super) stacks: Vec<(u32, u32)>,
    locations: Vec<MatchedLocation>,
    /// The result for a location on those stacks on which it is an unlisted library.
    as_libraries: HashMap<u32, MatchedLocation>,
    pub(super) libraries: UnlistedLibraries,
    /// The context of each stack. It stays empty unless the filter needs origins, and the stacks have JVM methods.
    contexts: Vec<StackContext>,
    /// The kept frames of all locations. The frames of one location are ordered from the caller to the innermost
    /// inlined function.
    pub(super) frames: Vec<FunctionAndLineNumber>,
    /// Caches which rules match each function, as bit flags indexed by function id. Rules can also match on the binary that contains the
    /// function, so each result is stored with the id of that binary's mapping.
    functions: Vec<(MatchedFrame, u32)>,
    /// The number of rules that the current step has evaluated.
    pub(super) tests: usize,
}

impl std::fmt::Debug for StackFilterLocationMatcher<'_> {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(f, "StackFilterLocationMatcher of {}", self.filter)
    }
}

impl<'a> StackFilterLocationMatcher<'a> {
    /// Estimated working memory per stack, over all steps of a filter.
    pub const SCRATCH_BYTES_PER_STACK: usize = 64 + size_of::<StackContext>();

    /// Creates a matcher. The symbols must have been read with their [locations](flamelake_symbols::SymbolDetailLevel::Locations).
    /// `profiled_service` is the name of the service, which is needed to recognise its own code.
    pub fn new(symbols: &'a dyn SymbolSource, filter: &'a StackFilter, profiled_service: &'a str) -> Self {
        let unless = |action: StackRuleAction, flag: u32| {
            if filter.rules.iter().any(|rule| rule.0 == action) { 0 } else { flag }
        };
        let given = TESTED | unless(StackRuleAction::Show, SHOWN) | unless(StackRuleAction::ShowFrom, STARTS);
        let mut stacks = Vec::with_capacity(symbols.stack_count() as usize);
        stacks.push((0, 0));

        Self {
            symbols,
            filter,
            service: profiled_service,
            needs_origins: filter.depends_on_code_origin(),
            given,
            stacks,
            locations: Vec::new(),
            as_libraries: HashMap::default(),
            libraries: UnlistedLibraries::default(),
            contexts: Vec::new(),
            frames: Vec::new(),
            functions: Vec::new(),
            tests: 0,
        }
    }

    /// Matches the next batch of locations. Call it until it returns [`StackFilterProgress::Finished`].
    pub fn match_more_locations(&mut self) -> StackFilterProgress {
        self.tests = 0;
        for stack in self.stacks.len() as u32..self.symbols.stack_count() {
            let location = self.symbols.stack_location(stack);
            let parent = self.symbols.stack_parent(stack);
            self.stacks.push((parent, location));
            if slot(&mut self.locations, location).flags == 0 {
                self.locations[location as usize] = self.match_location(location, Self::match_frame);
            }
            if self.libraries.has_organisations() {
                self.follow_stack(stack, parent, location);
            }
            if self.tests >= TESTS_PER_STEP {
                return StackFilterProgress::Unfinished;
            }
        }
        StackFilterProgress::Finished
    }

    /// Finds out whether the leaf `location` of a stack is an unlisted library there, and if so matches it as one.
    fn follow_stack(&mut self, stack: u32, parent: u32, location: u32) {
        let caller = *slot(&mut self.contexts, parent);
        let context = self.libraries.enter(caller, self.locations[location as usize].role);
        *slot(&mut self.contexts, stack) = context;
        if context.is_unlisted_library() && !self.as_libraries.contains_key(&location) {
            let as_library = self.match_location(location, Self::match_frame_as_library);
            self.as_libraries.insert(location, as_library);
        }
    }

    /// Returns the result for the leaf location of a stack.
    pub(super) fn leaf_of(&self, stack: usize) -> &MatchedLocation {
        let (_, location) = self.stacks[stack];
        match self.contexts.get(stack).is_some_and(|context| context.is_unlisted_library()) {
            true => &self.as_libraries[&location],
            false => &self.locations[location as usize],
        }
    }

    /// Whether the filter keeps any frame of the leaf location of a stack.
    pub(super) fn shows_leaf_of(&self, stack: usize) -> bool {
        !self.leaf_of(stack).frames.is_empty()
    }

    /// Applies the filter's rules to the frames of one location. As in pprof, `focus` and `ignore` rules are tested on all frames, even on
    /// hidden ones. In contrast, `show_from` and `prune_from` rules apply only to the frames that `hide` and `show` rules have kept.
    fn match_location(
        &mut self,
        location: u32,
        match_frame: impl Fn(&mut Self, u32, u32, u64) -> MatchedFrame,
    ) -> MatchedLocation {
        let view = self.symbols.location(location);
        let (lines, mut flags) = if view.lines.is_empty() {
            (&[FunctionAndLineNumber { function: UNNAMED, line: 0 }][..], 0)
        } else {
            (view.lines, NAMED)
        };
        let start = self.frames.len();
        let mut pruned_end = None;
        let mut role = CallRole::Other;
        for line in lines.iter().rev() {
            let frame = match_frame(self, line.function, view.mapping, view.address);
            let of_frame = frame.flags;
            // Only a whole location can count as a library. The JVM's profilers give each frame its own location.
            role = if lines.len() == 1 { frame.role } else { frame.role.confirm() };
            flags |= of_frame & !(STARTS | PRUNES);
            if is_hidden(of_frame) {
                continue;
            }
            if of_frame & !flags & STARTS != 0 {
                self.frames.truncate(start);
                flags |= STARTS;
                pruned_end = None;
            }
            self.frames.push(*line);
            if of_frame & PRUNES != 0 {
                pruned_end = Some(self.frames.len());
            }
        }
        if let Some(end) = pruned_end {
            self.frames.truncate(end);
            flags |= PRUNES;
        }
        MatchedLocation { flags, frames: start as u32..self.frames.len() as u32, role }
    }

    /// Returns the result for a function if it was already tested in this binary. Each build of a binary has a mapping of its own, but only
    /// the file's name matters.
    #[inline]
    pub(super) fn recall_frame(&mut self, function: u32, mapping: u32) -> Option<MatchedFrame> {
        let (frame, tested_in) = self.functions.get_mut(function as usize).filter(|(frame, _)| frame.flags != 0)?;
        let binary = |mapping: u32| self.symbols.mapping(mapping).filename;
        if *tested_in != mapping && !is_same_text(binary(*tested_in), binary(mapping)) {
            return None;
        }
        *tested_in = mapping;
        Some(*frame)
    }

    pub(super) fn match_frame(&mut self, function: u32, mapping: u32, address: u64) -> MatchedFrame {
        // A filter that only renames frames, such as that for source lines, does not depend on their symbols.
        if self.filter.rules.is_empty() && !self.needs_origins {
            return MatchedFrame { flags: self.given, role: CallRole::Other };
        }
        if let Some(frame) = self.recall_frame(function, mapping) {
            return frame;
        }
        let symbols = self.symbols;
        let binary = symbols.mapping(mapping).filename;
        if function == UNNAMED {
            return self.match_symbol(FunctionSymbol {
                name: &unsymbolised_frame_name(binary, address),
                file: "",
                binary,
            });
        }
        let view = symbols.function(function);
        let frame = self.match_symbol(FunctionSymbol { name: view.name, file: view.filename, binary });
        *slot(&mut self.functions, function) = (frame, mapping);
        frame
    }

    pub(super) fn match_frame_as_library(&mut self, function: u32, mapping: u32, _address: u64) -> MatchedFrame {
        let symbols = self.symbols;
        let view = symbols.function(function);
        let symbol = FunctionSymbol { name: view.name, file: view.filename, binary: symbols.mapping(mapping).filename };
        MatchedFrame { flags: self.test_rules(symbol, CodeOrigin::Library), role: CallRole::Library }
    }

    fn match_symbol(&mut self, symbol: FunctionSymbol<'_>) -> MatchedFrame {
        if !self.needs_origins {
            return MatchedFrame { flags: self.test_rules(symbol, CodeOrigin::Own), role: CallRole::Other };
        }
        let guess = symbol.classify();
        let (origin, role) = match correct_code_origin(self.filter, self.service, symbol, guess.origin) {
            Some(origin) => (origin, self.libraries.classify(symbol.name, origin).confirm()),
            None => (guess.origin, self.libraries.number_role(symbol.name, guess.role)),
        };
        MatchedFrame { flags: self.test_rules(symbol, origin), role }
    }

    fn test_rules(&mut self, symbol: FunctionSymbol<'_>, origin: CodeOrigin) -> u32 {
        self.tests += self.filter.rules.len().max(1);
        let mut flags = self.given;
        let mut focus_rules = 0;
        for (action, frames) in &self.filter.rules {
            focus_rules += u32::from(*action == StackRuleAction::Focus);
            flags |= match action {
                StackRuleAction::PruneFrom if matches_ignoring_argument_list(frames, symbol, origin) => PRUNES,
                StackRuleAction::PruneFrom | StackRuleAction::AsOwn | StackRuleAction::AsLibrary => 0,
                _ if !matches(frames, symbol, origin) => 0,
                StackRuleAction::Focus => 1 << (focus_rules - 1),
                StackRuleAction::Ignore => IGNORED,
                StackRuleAction::Hide => HIDDEN,
                StackRuleAction::Show => SHOWN,
                StackRuleAction::ShowFrom => STARTS,
            };
        }
        if self.filter.is_own_only && origin != CodeOrigin::Own { flags | HIDDEN } else { flags }
    }

    /// Returns the lines of a location that the filter keeps, innermost first.
    pub fn lines_kept_by_filter(&self, location: u32) -> impl Iterator<Item = FunctionAndLineNumber> {
        self.frames_of(location).iter().rev().copied().filter(|line| line.function != UNNAMED)
    }

    pub(super) fn frames_of(&self, location: u32) -> &[FunctionAndLineNumber] {
        let usual = &self.locations[location as usize];
        // A location that can be a library has one frame, so the two results differ only in whether they keep it.
        let as_library = usual.frames.is_empty().then(|| self.as_libraries.get(&location)).flatten();
        let Range { start, end } = as_library.unwrap_or(usual).frames;
        &self.frames[start as usize..end as usize]
    }
}

/// Whether a frame with these flags is removed from its stacks.
pub(super) fn is_hidden(flags: u32) -> bool {
    flags & (HIDDEN | SHOWN) != SHOWN
}

/// Returns the entry for `id`, and grows the vector with default values if necessary.
pub(super) fn slot<T: Clone + Default>(slots: &mut Vec<T>, id: u32) -> &mut T {
    if slots.len() <= id as usize {
        slots.resize(id as usize + 1, T::default());
    }
    &mut slots[id as usize]
}
