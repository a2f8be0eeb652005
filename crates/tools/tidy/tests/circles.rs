//! Within a crate, modules depend on each other in one direction. A file counts with the folder of its name as one module, so a parent and its
//! children may know each other; neighbours may not, neither directly nor over others.

use std::collections::{BTreeMap, BTreeSet};
use std::path::Path;

/// `["eval", "binary"]` of `eval/binary.rs`; empty for the root of a crate.
type Module = Vec<String>;

/// A path that a module names, from the root of its crate.
#[derive(Clone, Debug)]
struct Named {
    path: Vec<String>,
    /// Under which name others find it here, if it is passed on.
    passed_on_as: Option<String>,
}

type Modules = BTreeMap<Module, Vec<Named>>;

/// `a::{b, c::d as e}` to `a::b` and `a::c::d as e`.
fn unfolded(tree: &str) -> Vec<String> {
    let tree = tree.trim();
    let Some((before, group)) = tree.split_once('{') else { return vec![tree.to_owned()] };
    let group = group.rsplit_once('}').map_or(group, |(group, _)| group);
    let (mut parts, mut depth) = (vec![String::new()], 0);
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
    parts.flat_map(|part| unfolded(&format!("{before}{}", part.trim()))).collect()
}

/// The path from the root of the crate; `None` if it leads out of the crate.
fn from_root(own: &[String], path: &str, children: impl Fn(&str) -> bool) -> Option<Vec<String>> {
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

/// What a file names of its own crate.
fn names(own: &[String], text: &str, children: impl Fn(&str) -> bool) -> Vec<Named> {
    // Tests in the file may know everything.
    let code = text.split("#[cfg(test)]\nmod ").next().unwrap_or_default();
    let code: Vec<&str> = code.lines().map(|line| line.split("//").next().unwrap_or_default()).collect();
    let code = code.join(" ");
    let mut named = Vec::new();
    for statement in code.split(';') {
        let (is_public, tree) = match statement.rsplit_once("use ") {
            Some((before, tree)) if before.trim().is_empty() => (false, tree),
            Some((before, tree)) if before.ends_with(' ') && before.trim_end().ends_with(['b', ')', '}', ']']) => {
                (before.trim_end().ends_with("pub") || before.contains("pub("), tree)
            }
            _ => {
                named.extend(
                    inline(statement)
                        .filter_map(|path| Some(Named { path: from_root(own, path, &children)?, passed_on_as: None })),
                );
                continue;
            }
        };
        for path in unfolded(tree) {
            let (path, alias) = path.split_once(" as ").unwrap_or((&path, ""));
            let Some(path) = from_root(own, path, &children) else { continue };
            let name =
                if alias.is_empty() { path.last().cloned().unwrap_or_default() } else { alias.trim().to_owned() };
            named.push(Named { path, passed_on_as: is_public.then_some(name) });
        }
    }
    named
}

/// Paths in the middle of code, such as `crate::retry::later()`.
fn inline(code: &str) -> impl Iterator<Item = &str> {
    let is_path = |char: char| char.is_ascii_alphanumeric() || matches!(char, '_' | ':');
    code.split(move |char| !is_path(char)).filter(|word| word.starts_with("crate::") || word.starts_with("super::"))
}

/// The module that a path leads to, through what others pass on.
fn module_of(modules: &Modules, path: &[String]) -> Module {
    let mut path = path.to_vec();
    // Each turn follows one `pub use`.
    for _ in 0..8 {
        let length = (0..=path.len()).rev().find(|length| modules.contains_key(&path[..*length])).unwrap_or_default();
        let (module, rest) = path.split_at(length);
        let passed_on = rest.first().and_then(|name| {
            modules.get(module)?.iter().find(|named| named.passed_on_as.as_ref() == Some(name)).map(|named| &named.path)
        });
        match passed_on {
            Some(target) if *target != path => path = target.iter().chain(&rest[1..]).cloned().collect(),
            _ => return module.to_vec(),
        }
    }
    path
}

/// Neighbours that lead back to themselves, each with the neighbours that it knows.
fn circles(modules: &Modules) -> Vec<String> {
    let mut knows: BTreeMap<Module, BTreeSet<Module>> = BTreeMap::new();
    for (module, named) in modules {
        for named in named {
            let target = module_of(modules, &named.path);
            let common = module.iter().zip(&target).take_while(|(own, other)| own == other).count();
            if common < module.len() && common < target.len() {
                knows.entry(module[..=common].to_vec()).or_default().insert(target[..=common].to_vec());
            }
        }
    }
    let reachable = |from: &Module| {
        let (mut found, mut open) = (BTreeSet::new(), vec![from]);
        while let Some(module) = open.pop() {
            open.extend(knows.get(module).into_iter().flatten().filter(|next| found.insert((*next).clone())));
        }
        found
    };
    let in_circles = knows.keys().filter(|module| reachable(module).contains(*module));
    in_circles
        .map(|module| {
            let back = knows[module].iter().filter(|next| reachable(next).contains(module));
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
    let named = |own: &Module, text: &str| {
        if is_test(own) { Vec::new() } else { names(own, text, |name| is_child(own, name)) }
    };
    files.iter().map(|(own, text)| (own.clone(), named(own, text))).collect()
}

#[test]
fn modules_of_a_crate_know_each_other_in_one_direction() {
    let files = flamelake_tidy::rust_files().unwrap();
    let mut found = Vec::new();
    for one in flamelake_tidy::crates().unwrap() {
        let source = one.folder.join("src");
        let own = files.iter().filter_map(|(path, text)| Some((path.strip_prefix(&source).ok()?, text.as_str())));
        found.extend(circles(&modules(own)).into_iter().map(|circle| format!("{}: {circle}", one.name)));
    }
    assert!(found.is_empty(), "these lead back to themselves:\n{}", found.join("\n"));
}

#[test]
fn circles_are_found() {
    let of = |files: &[(&str, &str)]| circles(&modules(files.iter().map(|(path, text)| (Path::new(path), *text))));
    let root = ("lib.rs", "mod a;\nmod b;\nmod c;\n\npub use b::Thing;\n");
    assert!(
        of(&[root, ("a.rs", "use crate::{Thing, c};"), ("b.rs", ""), ("c.rs", "use super::b::{self, Other as O};")])
            .is_empty()
    );
    // Over a third, through what the root passes on, and in the middle of code.
    let circle = of(&[
        root,
        ("a.rs", "use crate::Thing;"),
        ("b.rs", "fn f() { crate::c::g() }"),
        ("c.rs", "use crate::{x, a::Y};"),
    ]);
    assert_eq!(circle, ["a -> b", "b -> c", "c -> a"]);
    // A file and its folder are one, and tests may know everything.
    let parent = ("a.rs", "mod d;\nuse d::D;\n#[cfg(test)]\nmod tests { use crate::b; }");
    assert!(of(&[root, parent, ("a/d.rs", "use super::A;"), ("b.rs", "use crate::a::A;"), ("c.rs", "")]).is_empty());
}
