//! Derives the package of a function from its name. Profiles do not state the language, so the form of the name decides.

mod origin;
mod unlisted;
mod class;

use std::borrow::Cow;

use flamelake_frame_names::source_file::{
    is_interpreted, is_script_extension, is_script_file, normalise_path, split_around,
};

pub use self::class::FunctionClass;
pub use self::origin::{is_application_code, is_system_binary, origin_of};
pub use self::unlisted::{CallRole, NameRole, StackContext, UnlistedLibraries, organisation_of};
use crate::frame_kind::{FrameKind, MatchMode};

/// The placeholder package for names that do not contain a package, such as C functions and raw addresses.
pub const NO_PACKAGE: &str = "(no package)";

/// The suffixes that C compilers give to copies and parts of a function.
const C_SUFFIXES: [&str; 7] = ["part", "isra", "constprop", "cold", "llvm", "lto_priv", "localalias"];

/// A function as a profile describes it. The file and the binary can be empty.
#[derive(Clone, Copy, Debug, Default)]
pub struct FunctionSymbol<'a> {
    /// The name of the function.
    pub name: &'a str,
    /// The path of the function's source file.
    pub file: &'a str,
    /// The path of the executable or shared library that contains the function.
    pub binary: &'a str,
}

impl<'a> FunctionSymbol<'a> {
    /// Returns the function's package. Unlike [`package_of`], it also uses the source file, which some profilers of scripting languages
    /// report separately from the name.
    pub fn package(&self) -> Cow<'a, str> {
        let of_file = || {
            let frozen = self.file.strip_prefix("<frozen ").and_then(|module| module.split(['.', '>']).next());
            let path = self.path();
            frozen
                .or_else(|| node_module(&path))
                .or_else(|| is_interpreted(&path).then(|| folder_package(&path)))
                .map(str::to_owned)
        };
        // A function name such as `run (main.py:7)` contains only the end of the file's path. The full path in `file` therefore takes
        // precedence.
        let of_name = script_package(self.name.trim())
            .filter(|_| !(self.name.ends_with(')') && is_script_file(self.file)))
            .map(Cow::Borrowed);
        of_name.or_else(|| of_file().map(Cow::Owned)).unwrap_or_else(|| package_of(self.plain_name()).into())
    }

    /// Returns the source file's path with forward slashes, and without a scheme such as `file://`.
    pub fn path(&self) -> Cow<'a, str> {
        normalise_path(self.file)
    }

    /// Returns the name without the source location that some Rust profilers put before it, as in `main.rs:90 - shop::main`.
    fn plain_name(&self) -> &'a str {
        split_around(self.name, " - ").filter(|(place, _)| place.contains(".rs:")).map_or(self.name, |(_, name)| name)
    }
}

/// Returns the package, crate, namespace, folder or library of a function, or [`NO_PACKAGE`].
pub fn package_of(function: &str) -> &str {
    let name = function.trim();
    script_in(name).filter(|_| node_module(name).is_none()).map_or_else(|| package_without_script(name), script_folder)
}

fn script_folder(file: &str) -> &str {
    Some(folder_package(file)).filter(|package| !package.is_empty()).unwrap_or(NO_PACKAGE)
}

/// Like [`package_of`], for a trimmed name whose package is not that of a script file in it.
fn package_without_script(name: &str) -> &str {
    let package = node_module(name)
        .or_else(|| library(name))
        .or_else(|| php_namespace(name))
        .or_else(|| beam_module(name))
        .or_else(|| namespace(name))
        .or_else(|| dotted(name));
    package.filter(|package| !package.is_empty()).unwrap_or(NO_PACKAGE)
}

/// Returns the package of a Python, JavaScript, Ruby or PHP function whose name contains its file, as in `lib/json/decoder.py decode` or
/// `run (app/main.py:7)`.
fn script_package(name: &str) -> Option<&str> {
    node_module(name).or_else(|| script_in(name).map(folder_package))
}

fn node_module(name: &str) -> Option<&str> {
    let module = name.strip_prefix("node:")?;
    Some(&name[.."node:".len() + module.find([':', '/', ' ']).unwrap_or(module.len())])
}

/// Returns the script file that is embedded in a function name, if there is one.
fn script_in(name: &str) -> Option<&str> {
    let bytes = name.as_bytes();
    let is_separator = |byte: &u8| matches!(byte, b' ' | b':' | b'(' | b')');
    // Every function of a program is tested. Names have few dots, so searching for those is much faster than splitting them into words.
    let end = memchr::memchr_iter(b'.', bytes).find_map(|dot| {
        let end = dot + 1 + bytes[dot + 1..].iter().take_while(|byte| byte.is_ascii_lowercase()).count();
        let ends_word = bytes.get(end).is_none_or(is_separator);
        (end > dot + 1 && ends_word && is_script_extension(&name[dot + 1..end])).then_some(end)
    })?;
    let start = bytes[..end].iter().rposition(is_separator).map_or(0, |separator| separator + 1);
    Some(&name[start..end]).filter(|file| *file != "Node.js" && (!file.starts_with('.') || file.contains('/')))
}

fn folder_package(file: &str) -> &str {
    const INSTALL_FOLDERS: &[&str] = FrameKind::Library.texts(MatchMode::InstallFolder);
    let installed = INSTALL_FOLDERS.iter().find_map(|folder| file.rsplit_once(folder));
    if let Some((_, inside)) = installed {
        // The name of a scoped npm package has two path segments, as in `@scope/name`.
        let end = inside.match_indices('/').nth(usize::from(inside.starts_with('@')));
        return end.map_or(inside, |(at, _)| &inside[..at]);
    }
    let file = file.trim_start_matches("./");
    let folder = || file.rsplit_once('/').map(|(folder, _)| folder).filter(|folder| !folder.is_empty());
    standard_module(file).or_else(folder).unwrap_or(file)
}

/// Returns the module of a file in the standard library of Python or Ruby: `json` for `lib/python3.11/json/decoder.py`.
fn standard_module(file: &str) -> Option<&str> {
    let (_, versioned) = file.rsplit_once("lib/python").or_else(|| file.rsplit_once("lib/ruby/"))?;
    versioned.split_once('/').filter(|(version, _)| starts_with_digit(version))?.1.split(['/', '.']).next()
}

/// Returns the binary as the package of a frame that is named after its binary: `libc.so.6+0x2a1ca`, `[vdso]`,
/// `System.Private.CoreLib!System.String.Concat`.
fn library(name: &str) -> Option<&str> {
    let first = &name[..memchr::memchr3(b' ', b'+', b'!', name.as_bytes()).unwrap_or(name.len())];
    let is_library =
        first.ends_with(".so") || first.contains(".so.") && first.split(".so.").nth(1).is_some_and(starts_with_digit);
    let is_module = name[first.len()..].starts_with('!') && !first.contains("::") && !first.contains("operator");
    let is_bracketed = first.starts_with('[') && first.ends_with(']');
    (is_library || is_module || is_bracketed).then(|| first.rsplit('/').next().unwrap_or(first))
}

/// Returns the namespace of a PHP function: `Doctrine\ORM` for `Doctrine\ORM\UnitOfWork::commit`.
fn php_namespace(name: &str) -> Option<&str> {
    memchr::memchr(b'\\', name.as_bytes())?;
    let path = name
        .trim_start_matches('\\')
        .split(|char: char| !char.is_alphanumeric() && !matches!(char, '_' | '\\'))
        .next()?;
    path.rsplit_once('\\').map(|(namespace, _)| namespace)
}

/// Returns the module of a function of Elixir or Erlang, which ends with its number of arguments: `Shop.Cart.price/1`, `lists:foldl/3`.
fn beam_module(name: &str) -> Option<&str> {
    let head = name.trim_end_matches(|char: char| char.is_ascii_digit());
    let head = head.strip_suffix('/').filter(|_| (1..=2).contains(&(name.len() - head.len())))?;
    // A closure is called `anonymous fn/2 in Shop.Cart.price/1`, or `Shop.Cart.-price/1-fun-0-/2`.
    let path = head.rsplit(' ').next()?.split('/').next()?;
    let (module, function) = path.rsplit_once(['.', ':'])?;
    let module = module.trim_matches(['$', ':', '\'']);
    let module = module.strip_prefix("Elixir.").unwrap_or(module);
    let is_module = module.chars().all(|char| char.is_ascii_alphanumeric() || matches!(char, '_' | '.'));
    (is_module && !module.is_empty() && !starts_with_digit(function)).then_some(module)
}

/// Returns the package of a Rust or C++ function, which is the first part of its `::` path. Examples of such names are `<alloc::vec::Vec<T>
/// as Drop>::drop` and `void std::sort<int*>(…)`.
fn namespace(name: &str) -> Option<&str> {
    if !name.contains("::") {
        return None;
    }
    let is_word = |char: char| char.is_alphanumeric() || char == '_';
    let name = name.strip_prefix("_<").unwrap_or(name);
    // Search only the qualified name of a C++ function for `::`, because its return type and arguments can contain other namespaces.
    let path = if name.starts_with('<') { name } else { cpp_path(name) };
    let before = path.split_once("::").map_or("", |(before, _)| before);
    let before = if name.starts_with('<') { before } else { before.split('<').next().unwrap_or(before) };
    Some(before.rsplit(|char| !is_word(char)).next().unwrap_or_default())
}

/// Returns the qualified name in a C++ signature, which is the last word before the arguments.
fn cpp_path(signature: &str) -> &str {
    let mut start = 0;
    let mut depth = 0_usize;
    for (at, char) in signature.char_indices() {
        match char {
            _ if depth == 0 && signature[..at].ends_with("operator") => return &signature[start..at],
            '<' => depth += 1,
            '>' => depth = depth.saturating_sub(1),
            ' ' if depth == 0 => start = at + 1,
            '(' if depth == 0 && signature[at..].starts_with("(anonymous namespace)") => return &signature[start..at],
            '(' | '{' if depth == 0 => return &signature[start..at],
            _ => {}
        }
    }
    &signature[start..]
}

/// Returns the package of a Go, JVM or .NET function, such as `net/http.(*conn).serve`, `java/util/HashMap.put` or `org.acme.Cart.add`.
fn dotted(name: &str) -> Option<&str> {
    // Find the qualified function name: cut off the arguments, and skip the return type that can precede a Java method.
    let head = &name[..memchr::memchr3(b'(', b'[', b'<', name.as_bytes()).unwrap_or(name.len())];
    let head = split_around(head, "$").map_or(head, |(before, _)| before);
    let has_separator = |word: &&str| word.bytes().any(|byte| matches!(byte, b'.' | b'/'));
    let path = match split_around(head, " ") {
        Some(_) => head.rsplit(' ').find(has_separator),
        None => Some(head).filter(has_separator),
    }?;
    let Some(slash) = memchr::memrchr(b'/', path.as_bytes()) else { return without_folder(path) };
    let (folder, last) = (&path[..slash], &path[slash + 1..]);
    let has_host = || folder.split('/').next().is_some_and(|first| first.contains('.'));
    if starts_with_capital(last) && !has_host() {
        return Some(folder);
    }
    let Some((package, rest)) = last.split_once('.') else { return Some(folder) };
    // The last part of a Go import path can have a version: `gopkg.in/yaml.v3`.
    let version = rest.split_once('.').map(|(version, _)| version);
    let version = version.filter(|version| version.strip_prefix('v').is_some_and(starts_with_digit));
    Some(&path[..folder.len() + 1 + package.len() + version.map_or(0, |version| version.len() + 1)])
}

fn without_folder(path: &str) -> Option<&str> {
    let parts: Vec<&str> = path.split('.').collect();
    // A C function can have several suffixes, as in `get_sigframe.constprop.0.isra.0`.
    let is_suffix = |part: &&str| C_SUFFIXES.contains(part) || starts_with_digit(part);
    if parts.get(1).is_some_and(|part| starts_with_digit(part) || parts[1..].iter().all(is_suffix)) {
        return None;
    }
    let is_closure = |part: &&str| {
        ["func", "gowrap", "deferwrap"].iter().any(|start| part.strip_prefix(start).is_some_and(starts_with_digit))
    };
    let count = match parts.iter().position(|part| starts_with_capital(part)) {
        _ if matches!(parts[0], "main" | "runtime") || parts.iter().any(is_closure) => 1,
        // In .NET, namespaces are capitalised like classes, so case does not show where the namespace ends. Assume that the last two parts
        // are the class and the method.
        Some(0) => parts.len().saturating_sub(2).max(1),
        // A method of an unexported Go type, such as `io.discard.Write`, looks like a Java class in the package `io.discard`. Treat it as
        // Go, where the package is only the first part.
        Some(2) if parts.len() == 3 && matches!(parts[0], "io" | "net") => 1,
        Some(class) => class,
        None => 1,
    };
    Some(&path[..parts[..count].iter().map(|part| part.len() + 1).sum::<usize>() - 1])
}

fn starts_with_capital(text: &str) -> bool {
    text.starts_with(char::is_uppercase)
}

fn starts_with_digit(text: &str) -> bool {
    text.starts_with(|char: char| char.is_ascii_digit())
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    #[test]
    fn each_language_has_its_packages() {
        #[derive(serde::Deserialize)]
        struct Case {
            function: String,
            package: String,
        }
        // The tests of the web UI read the same file.
        let cases: Vec<Case> = serde_json::from_str(include_str!("../testdata/packages.json")).unwrap();
        assert!(cases.len() > 30);
        for Case { function, package } in cases {
            assert_eq!(package_of(&function), package, "{function}");
        }
    }

    proptest! {
        #[test]
        fn any_name_has_a_package(name in r"(node:|\.py|::|operator|\.so|v1|[aAä./ <>()\[\]!@$]){0,12}") {
            let package = package_of(&name);
            prop_assert!(package == NO_PACKAGE || !package.is_empty() && name.contains(package));
        }
    }
}
