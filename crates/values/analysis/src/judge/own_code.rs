//! Identifies a program's *own code*: the functions that its authors wrote, as opposed to libraries and the runtime.
//!
//! A function's name alone is weak evidence. A little-known library looks like own code, and names from Node.js and Python do not include
//! the file. Queries have a more reliable stack filter, `own`, which also uses files, binaries and the tenant's corrections. So users of
//! this module first query for the functions that pass that filter. Own code is guessed from names only if no function passes.

use std::collections::BTreeMap;
use std::sync::OnceLock;

use flamelake_model::package::{CodeOrigin, NO_PACKAGE, is_dispatching, origin_of, package_of};
use foldhash::HashSet;

use super::call_paths::{CallPaths, CostColumn, Function};
use super::names::{find_organisation, is_nameless, is_task_frame, stable_name};

/// Parts of the names of the JVM's servers. What a server calls is own code, even if other unknown code, such as a filter, calls the server.
const SERVERS: [&str; 3] = ["servlet", "grpc", "netty"];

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
        let names = HashSet::from_iter(names.into_iter().map(|name| stable_name(name).into_owned()));
        Self { names, has_bare_names: OnceLock::new() }
    }

    pub(crate) fn contains(&self, function: &Function) -> bool {
        let is_listed = if self.names.is_empty() { function.looks_own } else { self.names.contains(&function.name) };
        // Functions of the runtime never count as application code, even if they are in `names`. They can be listed there because the CLI
        // adds the garbage collector, so that its samples are not filtered out.
        is_listed && function.work.is_none() && !is_task_frame(&function.name) && !is_nameless(&function.name)
    }

    /// Lists the organisations, such as `org/h2`, whose code looks like own code only because it is not in the list of known libraries.
    ///
    /// Java's profiles have no file paths, but the stacks give such a library away: the service calls a known library, such as a pool of
    /// connections, and that calls the unknown one. Most of its cost in `costs` must come about in this way.
    pub(crate) fn find_unlisted_libraries<'a>(&self, call_paths: &'a CallPaths, costs: &CostColumn) -> Vec<&'a str> {
        // For each node, the organisation of the nearest own code on its stack.
        let mut owners = vec![None; call_paths.count_nodes()];
        // For each organisation, the cost of the calls from a known library, minus that of all other calls.
        let mut balances = BTreeMap::<&str, f64>::new();
        for node in 1..owners.len() {
            let Some(function) = call_paths.function_of(node) else { continue };
            let parent = call_paths.parent(node);
            let outer = owners[parent];
            let Some(organisation) = self.contains(function).then(|| find_organisation(&function.name)).flatten()
            else {
                owners[node] = outer.filter(|_| !SERVERS.iter().any(|server| function.name.contains(server)));
                continue;
            };
            owners[node] = Some(organisation);
            if outer != Some(organisation) {
                let caller = call_paths.name(parent);
                let is_behind_library =
                    outer.is_some() && origin_of(caller) == CodeOrigin::Library && !is_dispatching(caller);
                let cost = costs.cost_of(&call_paths.subtree(node));
                *balances.entry(organisation).or_default() += if is_behind_library { cost } else { -cost };
            }
        }
        balances.into_iter().filter(|(_, balance)| *balance > 0.0).map(|(organisation, _)| organisation).collect()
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
