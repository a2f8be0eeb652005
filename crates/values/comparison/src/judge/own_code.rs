//! Identifies a program's *own code*: the functions that its authors wrote, as opposed to libraries and the runtime.
//!
//! A function's name alone is weak evidence. A little-known library looks like own code, and names from Node.js and Python do not include
//! the file. Queries have a more reliable stack filter, `own`, which also uses files, binaries and the tenant's corrections. So users of
//! this module first query for the functions that pass that filter. Own code is guessed from names only if no function passes.

use std::collections::BTreeMap;
use std::sync::OnceLock;

use flamelake_frame_kinds::package::{
    CallRole, NO_PACKAGE, StackContext, UnlistedLibraries, organisation_of, origin_of, package_of,
};
use foldhash::{HashMap, HashSet};

use super::anonymous::family_of;
use super::call_paths::{CallPaths, CostColumn, Function};
use super::names::{POSITION_MARK, is_nameless, is_task_frame, stable_name};

/// The set of functions that a program's authors wrote, as opposed to libraries and the runtime. The default value guesses this from
/// function names.
#[derive(Clone, Debug, Default)]
pub struct ApplicationFunctions {
    names: HashSet<String>,
    /// The result of [`Self::has_bare_names`], which parses all names and is seldom needed.
    has_bare_names: OnceLock<bool>,
}

impl ApplicationFunctions {
    /// Creates the set from the names of the functions that pass the stack filter `own`.
    pub fn from_names<'a>(names: impl IntoIterator<Item = &'a str>) -> Self {
        // Anonymous functions that cannot be told apart are judged under the name of their family.
        let variants = |name| family_of(name).into_iter().chain([stable_name(name).into_owned()]);
        let names: HashSet<_> = names.into_iter().flat_map(variants).collect();
        Self { names, has_bare_names: OnceLock::new() }
    }

    pub(crate) fn contains(&self, function: &Function) -> bool {
        let is_listed = match &function.name {
            _ if self.names.is_empty() => function.looks_own,
            name if name.contains(POSITION_MARK) => self.names.contains(&*stable_name(name)),
            name => self.names.contains(name),
        };
        // Functions of the runtime never count as application code, even if they are in `names`. They can be listed there because the CLI
        // adds the garbage collector, so that its samples are not filtered out.
        is_listed && function.work.is_none() && !is_task_frame(&function.name) && !is_nameless(&function.name)
    }

    /// Lists the organisations, such as `org/tinydb`, that are unlisted libraries on the stacks with most of their cost in `costs`.
    ///
    /// The filter `own` applies the same rule to each stack. So a library's function still passes it if the function also occurs in a
    /// thread of that library, or in a truncated stack.
    pub(crate) fn find_unlisted_libraries<'a>(&self, call_paths: &'a CallPaths, costs: &CostColumn) -> Vec<&'a str> {
        let mut libraries = UnlistedLibraries::default();
        let mut roles = HashMap::<&str, CallRole>::default();
        let mut contexts = vec![StackContext::default(); call_paths.count_nodes()];
        // For each node, the organisation of the nearest frame that looks like own code.
        let mut nearest = vec![None; contexts.len()];
        // For each organisation, the cost of its calls as a library, minus that of all other calls.
        let mut balances = BTreeMap::<&str, f64>::new();
        // If the filter has hidden nothing of an organisation, the tenant has corrected the rule.
        let mut hidden = HashSet::default();
        for node in 1..contexts.len() {
            let name = call_paths.name(node);
            let parent = call_paths.parent(node);
            let role = *roles.entry(name).or_insert_with(|| libraries.classify(name, origin_of(name)));
            contexts[node] = libraries.enter(contexts[parent], role);
            nearest[node] = nearest[parent];
            let CallRole::Presumed(_) = role else { continue };
            let Some(organisation) = organisation_of(name) else { continue };
            let is_library = contexts[node].is_unlisted_library();
            if is_library && !self.names.contains(name) {
                hidden.insert(organisation);
            }
            if nearest[node].replace(organisation) != Some(organisation) {
                let cost = costs.cost_of(&call_paths.subtree(node));
                *balances.entry(organisation).or_default() += if is_library { cost } else { -cost };
            }
        }
        balances.retain(|organisation, balance| *balance > 0.0 && hidden.contains(organisation));
        balances.into_keys().collect()
    }

    /// Whether there is no way to tell if a function is application code or a library. That is the case for names without a package, as in
    /// folded stacks.
    pub(crate) fn is_unknown(&self, function: &Function) -> bool {
        package_of(&function.name) == NO_PACKAGE && !self.has_bare_names()
    }

    /// Whether any of these application functions has a name without a package. If so, the stack filter `own` was able to classify such
    /// names by their source files. Any other name without a package must then belong to a library.
    fn has_bare_names(&self) -> bool {
        *self.has_bare_names.get_or_init(|| self.names.iter().any(|name| package_of(name) == NO_PACKAGE))
    }
}
