//! The call paths of a program, together with the stable form of their names.
//!
//! Matching the paths and names of several blocks is the largest part of a comparison, and does not depend on any value. So a repeated
//! comparison goes on with the paths of the last one, and matches only what is new. A path without a value changes no result.

use std::cell::OnceCell;

use flamelake_call_tree::top_k::{CallPathId, CallPathInterner};
use flamelake_call_tree::tree::{NameId, NameInterner};

use super::anonymous::{AnonymousFunctions, AnonymousName};
use super::names::is_overhead;

/// The memory for one stored name in the lists of [`StablePaths`], in bytes.
const NAME_BYTES: usize = 2 * size_of::<NameId>() + 1;

/// Call paths under the names that profiles store, and under their stable names, which are the same in every build.
#[derive(Debug, Default)]
pub struct StablePaths {
    pub(crate) stored: CallPathInterner,
    /// The stored names that are those of anonymous functions, sorted.
    anonymous_names: Vec<(AnonymousName, NameId)>,
    /// The number of stored names that were examined for `anonymous_names`.
    examined_names: usize,
    /// The anonymous functions that keep separate names.
    anonymous: AnonymousFunctions,
    /// Has all stable names. It gets paths only if several stored names have the same stable name.
    stable: CallPathInterner,
    /// The id in `stable` of each stored name.
    stable_names: Vec<NameId>,
    /// The id in `stable` of each stored path.
    stable_paths: Vec<CallPathId>,
    /// Whether each stored name belongs to the profiler. Few names are ever tested.
    is_overhead: Vec<OnceCell<bool>>,
    /// The stored names, sorted by their stable names.
    order: Vec<NameId>,
    /// The number of calls when the first comparison ended.
    first_calls: Option<usize>,
}

impl StablePaths {
    /// Matches the anonymous functions of two builds. `is_in_build` tells whether the build 0 or 1 has a stored name.
    pub(crate) fn match_anonymous(&mut self, is_in_build: impl Fn(NameId, usize) -> bool) {
        let names = self.stored.names();
        let known = self.anonymous_names.len();
        let new_ids = self.examined_names as NameId..names.len() as NameId;
        self.anonymous_names.extend(new_ids.filter_map(|id| Some((AnonymousName::parse(names.get(id))?, id))));
        self.examined_names = names.len();
        if self.anonymous_names.len() > known {
            // The stable sort is faster here, because the known names are sorted.
            self.anonymous_names.sort();
        }
        let sorted: Vec<_> = self.anonymous_names.iter().map(|(name, id)| (name, *id)).collect();
        self.set_anonymous(AnonymousFunctions::match_sorted(&sorted, 2, is_in_build));
    }

    /// Sets the anonymous functions that keep separate names. If these have changed, all stable names must be found again.
    pub(crate) fn set_anonymous(&mut self, anonymous: AnonymousFunctions) {
        if anonymous != self.anonymous {
            self.anonymous = anonymous;
            self.stable = CallPathInterner::default();
            self.stable_names.clear();
            self.stable_paths.clear();
            self.order.clear();
        }
    }

    pub(super) fn anonymous(&self) -> &AnonymousFunctions {
        &self.anonymous
    }

    /// Finds the stable form of the names that `stored` has got since the last call.
    pub(crate) fn stabilise_names(&mut self) {
        let names = self.stored.names();
        for name in self.stable_names.len() as NameId..names.len() as NameId {
            self.stable_names.push(self.stable.intern_name(&self.anonymous.stabilise(names.get(name))));
        }
        self.is_overhead.resize(names.len(), OnceCell::new());
    }

    pub(crate) fn stable_names(&self) -> &NameInterner {
        self.stable.names()
    }

    /// Returns the id of the stable form of a stored name.
    pub(crate) fn stable_name_of(&self, stored: NameId) -> NameId {
        self.stable_names[stored as usize]
    }

    pub(crate) fn is_overhead(&self, stored: NameId) -> bool {
        *self.is_overhead[stored as usize].get_or_init(|| is_overhead(self.stored.names().get(stored)))
    }

    /// Returns the stored names, sorted by their stable names.
    pub(crate) fn sort_names(&mut self) -> Vec<NameId> {
        if self.order.len() < self.stable_names.len() {
            self.order.extend(self.order.len() as NameId..self.stable_names.len() as NameId);
            // The stable sort is faster here, because the names of a block come in sorted runs.
            self.order.sort_by_key(|name| self.stable.names().get(self.stable_names[*name as usize]));
        }
        self.order.clone()
    }

    /// Adds up the weights of the stored paths that have the same stable names. Returns the merged paths with their weights, and the names
    /// of their calls.
    pub(crate) fn merge_weights(&mut self, weights: Vec<i64>) -> (&CallPathInterner, Vec<i64>, &NameInterner) {
        // If no two names have become one, each has kept its id, and no paths merge.
        if self.stable.names().len() == self.stable_names.len() {
            return (&self.stored, weights, self.stable.names());
        }
        self.stable.add_renamed(&self.stored, &self.stable_names, &mut self.stable_paths);
        let mut merged = vec![0; self.stable.count_paths()];
        for (path, weight) in self.stable_paths.iter().zip(weights) {
            merged[*path as usize] += weight;
        }
        (&self.stable, merged, self.stable.names())
    }

    /// Prepares the paths for the next comparison. Returns `None` if they have grown by half since the first one. That way, the paths of
    /// earlier versions do not stay.
    pub(crate) fn keep_if_current(mut self) -> Option<Self> {
        let first_calls = *self.first_calls.get_or_insert(self.stored.count_calls());
        self.stored.forget_unused_tries();
        (self.stored.count_calls() <= first_calls + first_calls / 2).then_some(self)
    }

    /// Estimates the memory in bytes.
    pub fn memory_bytes(&self) -> usize {
        let lists = self.stable_names.len() * NAME_BYTES + size_of_val(&self.stable_paths[..]);
        let texts: usize = self.anonymous_names.iter().map(|(name, _)| name.text_bytes()).sum();
        let anonymous = size_of_val(&self.anonymous_names[..]) + texts;
        self.stored.memory_bytes() + self.stable.memory_bytes() + lists + anonymous
    }
}
