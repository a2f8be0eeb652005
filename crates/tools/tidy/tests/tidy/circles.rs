//! Checks that the modules of a crate have no dependency cycles.
//!
//! A file and the folder of the same name count as one module, so a parent and its children may depend on each other. Sibling modules may
//! not, either directly or through other modules.

use std::collections::{BTreeMap, BTreeSet};
use std::path::Path;

/// The path of a module: `["eval", "binary"]` for `eval/binary.rs`. It is empty for the crate root.
type Module = Vec<String>;

/// A path that a module refers to, resolved from the crate root.
#[derive(Clone, Debug)]
struct Reference {
    path: Vec<String>,
    /// The name under which the module re-exports the item, if it does.
    reexported_as: Option<String>,
}

type Modules = BTreeMap<Module, Vec<Reference>>;

/// Expands a use tree. For example, `a::{b, c::d as e}` becomes `a::b` and `a::c::d as e`.
fn expand_use_tree(tree: &str) -> Vec<String> {
    let tree = tree.trim();
    let Some((before, group)) = tree.split_once('{') else { return vec![tree.to_owned()] };
    let group = group.rsplit_once('}').map_or(group, |(group, _)| group);
    let mut parts = vec![String::new()];
    let mut depth = 0;
    for char in group.chars() {
        match char {
            ',' if depth == 0 => parts.push(String::new()),
            _ => {
                depth += i32::from(char == '{') - i32::from(char == '}');
                parts.last_mut().unwrap().push(char);
            }
        }
    }
    let parts = parts.iter().filter(|part| !part.trim().is_empty());
    parts.flat_map(|part| expand_use_tree(&format!("{before}{}", part.trim()))).collect()
}

/// Resolves a path used in the module `own` from the crate root. Returns `None` if it belongs to another crate.
fn resolve_path(own: &[String], path: &str, children: impl Fn(&str) -> bool) -> Option<Vec<String>> {
    let mut words: Vec<&str> = path.split("::").map(str::trim).collect();
    let mut base: Vec<String> = match words[0] {
        "crate" => Vec::new(),
        "self" | "super" => own.to_vec(),
        first if children(first) => {
            return Some(own.iter().cloned().chain(words.iter().map(|word| (*word).to_owned())).collect());
        }
        _ => return None,
    };
    while matches!(words.first(), Some(&("crate" | "self" | "super"))) {
        if words.remove(0) == "super" {
            base.pop();
        }
    }
    base.extend(words.into_iter().map(str::to_owned));
    Some(base)
}

/// Collects the references of a file to items of its own crate.
fn find_references(own: &[String], text: &str, children: impl Fn(&str) -> bool) -> Vec<Reference> {
    // Skip the unit tests, which may depend on any module.
    let code = text.split("#[cfg(test)]\nmod ").next().unwrap_or_default();
    let code: Vec<&str> = code.lines().map(|line| line.split("//").next().unwrap_or_default()).collect();
    let code = code.join(" ");
    let mut references = Vec::new();
    for statement in code.split(';') {
        let (is_public, tree) = match statement.rsplit_once("use ") {
            Some((before, tree)) if before.trim().is_empty() => (false, tree),
            Some((before, tree)) if before.ends_with(' ') && before.trim_end().ends_with(['b', ')', '}', ']']) => {
                (before.trim_end().ends_with("pub") || before.contains("pub("), tree)
            }
            _ => {
                references.extend(inline_paths(statement).filter_map(|path| {
                    Some(Reference { path: resolve_path(own, path, &children)?, reexported_as: None })
                }));
                continue;
            }
        };
        for path in expand_use_tree(tree) {
            let (path, alias) = path.split_once(" as ").unwrap_or((&path, ""));
            let Some(path) = resolve_path(own, path, &children) else { continue };
            let name =
                if alias.is_empty() { path.last().cloned().unwrap_or_default() } else { alias.trim().to_owned() };
            references.push(Reference { path, reexported_as: is_public.then_some(name) });
        }
    }
    references
}

/// Finds paths outside of `use` statements, such as `crate::retry::later()`.
fn inline_paths(code: &str) -> impl Iterator<Item = &str> {
    let is_path = |char: char| char.is_ascii_alphanumeric() || matches!(char, '_' | ':');
    code.split(move |char| !is_path(char)).filter(|word| word.starts_with("crate::") || word.starts_with("super::"))
}

/// Returns the module that defines the item at `path`, following re-exports.
fn module_of(modules: &Modules, path: &[String]) -> Module {
    let mut path = path.to_vec();
    // Each iteration follows one `pub use`.
    for _ in 0..8 {
        let length = (0..=path.len()).rev().find(|length| modules.contains_key(&path[..*length])).unwrap_or_default();
        let (module, rest) = path.split_at(length);
        let reexported = rest.first().and_then(|name| {
            modules
                .get(module)?
                .iter()
                .find(|references| references.reexported_as.as_ref() == Some(name))
                .map(|references| &references.path)
        });
        match reexported {
            Some(target) if *target != path => path = target.iter().chain(&rest[1..]).cloned().collect(),
            _ => return module.to_vec(),
        }
    }
    path
}

/// Returns one line for each module in a cycle, with the siblings through which the cycle continues.
fn find_cycles(modules: &Modules) -> Vec<String> {
    let mut dependencies: BTreeMap<Module, BTreeSet<Module>> = BTreeMap::new();
    for (module, references) in modules {
        for references in references {
            let target = module_of(modules, &references.path);
            let common = module.iter().zip(&target).take_while(|(own, other)| own == other).count();
            if common < module.len() && common < target.len() {
                dependencies.entry(module[..=common].to_vec()).or_default().insert(target[..=common].to_vec());
            }
        }
    }
    let reachable = |from: &Module| {
        let mut found = BTreeSet::new();
        let mut open = vec![from];
        while let Some(module) = open.pop() {
            open.extend(dependencies.get(module).into_iter().flatten().filter(|next| found.insert((*next).clone())));
        }
        found
    };
    let in_cycles = dependencies.keys().filter(|module| reachable(module).contains(*module));
    in_cycles
        .map(|module| {
            let back = dependencies[module].iter().filter(|next| reachable(next).contains(module));
            format!("{} -> {}", module.join("::"), back.map(|next| next.join("::")).collect::<Vec<_>>().join(", "))
        })
        .collect()
}

fn modules<'a>(files: impl IntoIterator<Item = (&'a Path, &'a str)>) -> Modules {
    let module = |path: &Path| -> Module {
        let path = path.with_extension("");
        let parts = path.iter().map(|part| part.to_string_lossy().into_owned());
        parts.filter(|part| !matches!(part.as_str(), "lib" | "main")).collect()
    };
    let is_test = |module: &Module| module.iter().any(|part| matches!(part.as_str(), "tests" | "laws" | "fixture"));
    let files: BTreeMap<Module, &str> = files.into_iter().map(|(path, text)| (module(path), text)).collect();
    let is_child = |own: &Module, name: &str| {
        files.contains_key(&own.iter().cloned().chain([name.to_owned()]).collect::<Vec<_>>())
    };
    let references = |own: &Module, text: &str| {
        if is_test(own) { Vec::new() } else { find_references(own, text, |name| is_child(own, name)) }
    };
    files.iter().map(|(own, text)| (own.clone(), references(own, text))).collect()
}

#[test]
fn modules_of_a_crate_know_each_other_in_one_direction() {
    let files = flamelake_tidy::rust_files().unwrap();
    let mut found = Vec::new();
    for one in flamelake_tidy::list_workspace_crates().unwrap() {
        let source = one.folder.join("src");
        let own = files.iter().filter_map(|(path, text)| Some((path.strip_prefix(&source).ok()?, text.as_str())));
        found.extend(find_cycles(&modules(own)).into_iter().map(|circle| format!("{}: {circle}", one.name)));
    }
    assert!(found.is_empty(), "these modules are part of a dependency cycle:\n{}", found.join("\n"));
}

#[test]
fn circles_are_found() {
    let of = |files: &[(&str, &str)]| find_cycles(&modules(files.iter().map(|(path, text)| (Path::new(path), *text))));
    let root = ("lib.rs", "mod a;\nmod b;\nmod c;\n\npub use b::Thing;\n");
    assert!(
        of(&[root, ("a.rs", "use crate::{Thing, c};"), ("b.rs", ""), ("c.rs", "use super::b::{self, Other as O};")])
            .is_empty()
    );
    // This cycle runs through a third module, a re-export of the crate root, and a path outside of a `use` statement.
    let circle = of(&[
        root,
        ("a.rs", "use crate::Thing;"),
        ("b.rs", "fn f() { crate::c::g() }"),
        ("c.rs", "use crate::{x, a::Y};"),
    ]);
    assert_eq!(circle, ["a -> b", "b -> c", "c -> a"]);
    // A file and its folder count as one module, and tests may depend on any module.
    let parent = ("a.rs", "mod d;\nuse d::D;\n#[cfg(test)]\nmod tests { use crate::b; }");
    assert!(of(&[root, parent, ("a/d.rs", "use super::A;"), ("b.rs", "use crate::a::A;"), ("c.rs", "")]).is_empty());
}
