//! Patterns that select the frames to which a stack filter rule applies.

use std::hash::{Hash, Hasher};

use regex_automata::meta::Regex;

use crate::frame_kind::FrameKind;
use crate::package::{CodeOrigin, FunctionSymbol};
use crate::selector::compile_search;
use crate::unnamed_frame::name_without_address;

const REGEX_BYTES_MAX: usize = 4096;
/// Maximum size of a compiled regular expression. It runs on every function of a service, so the limit is lower than for a label matcher.
const PROGRAM_BYTES_MAX: usize = 256 << 10;
/// Names for regular expressions. A name is replaced while it is parsed, so the processes of a cluster need not all know it.
const ROLES: [(&str, FrameKind); 2] = [("role:request", FrameKind::RequestEntry), ("role:idle", FrameKind::Idle)];

/// A pattern for frames: `name:…`, `package:…`, `file:…`, `origin:…`, `role:…`, or a regular expression.
#[derive(Clone, Debug)]
pub struct FramePattern {
    text: String,
    test: Test,
}

#[derive(Clone, Debug)]
enum Test {
    Name(String),
    Package(String),
    /// Matches the whole path of the source file, or a suffix that starts after a slash.
    File(String),
    Origin(CodeOrigin),
    /// Matches any part of the function name, the source file or the binary.
    Regex(Regex),
}

impl PartialEq for FramePattern {
    fn eq(&self, other: &Self) -> bool {
        self.text == other.text
    }
}

impl Eq for FramePattern {}

impl Hash for FramePattern {
    fn hash<H: Hasher>(&self, state: &mut H) {
        self.text.hash(state);
    }
}

impl FramePattern {
    pub(super) fn parse(text: &str) -> Result<Self, String> {
        let text =
            ROLES.iter().find(|(name, _)| text.eq_ignore_ascii_case(name)).map_or(text, |(_, kind)| kind.pattern());
        let (kind, value) = text.split_once(':').unwrap_or_default();
        let test = match kind.to_ascii_lowercase().as_str() {
            _ if text.is_empty() => {
                return Err(
                    "the value is missing from the filter term: add a function name or a pattern after =".to_owned()
                );
            }
            "name" => Test::Name(value.to_owned()),
            "regex" if !value.starts_with(':') => compile(value)?,
            // A double colon, as in `file::open`, is part of a Rust or C++ name and does not introduce a kind of pattern.
            _ if value.starts_with(':') => compile(text)?,
            "package" => Test::Package(value.to_owned()),
            "file" => Test::File(FunctionSymbol { file: value, ..FunctionSymbol::default() }.path().into_owned()),
            "origin" => Test::Origin(match value.to_ascii_lowercase().as_str() {
                "runtime" => CodeOrigin::Runtime,
                "library" => CodeOrigin::Library,
                "own" => CodeOrigin::Own,
                _ => {
                    return Err(
                        "unknown code origin in the filter term: use origin:runtime, origin:library or origin:own"
                            .to_owned(),
                    );
                }
            }),
            _ => compile(text)?,
        };
        Ok(Self { text: text.to_owned(), test })
    }

    pub(super) fn as_str(&self) -> &str {
        &self.text
    }

    pub(super) fn is_by_origin(&self) -> bool {
        matches!(self.test, Test::Origin(_))
    }

    /// Whether the pattern matches a function. `origin` says whether the function is the service's own code, library code or runtime code.
    pub fn matches(&self, symbol: FunctionSymbol<'_>, origin: CodeOrigin) -> bool {
        match &self.test {
            // Users see a binary's addresses under one name, and choose them by it.
            Test::Name(name) => symbol.name == name || name_without_address(symbol.name).as_ref() == Some(name),
            Test::Package(package) => symbol.package() == *package,
            Test::File(file) => {
                symbol.path().strip_suffix(file).is_some_and(|folder| folder.is_empty() || folder.ends_with('/'))
            }
            Test::Origin(wanted) => origin == *wanted,
            Test::Regex(regex) => [symbol.name, symbol.file, symbol.binary].iter().any(|text| regex.is_match(*text)),
        }
    }

    /// Like [`matches`](Self::matches), for `prune_from` rules. As in pprof, a regular expression is matched only against the function name
    /// without its argument list.
    pub fn matches_ignoring_argument_list(&self, symbol: FunctionSymbol<'_>, origin: CodeOrigin) -> bool {
        let Test::Regex(regex) = &self.test else { return self.matches(symbol, origin) };
        let name = symbol.name.strip_prefix('.').unwrap_or(symbol.name);
        let is_part_of_name = |at: usize| {
            name[at..].starts_with("(anonymous namespace)")
                || (name[..at].ends_with("operator") && name[at..].starts_with("()"))
        };
        let end = name.match_indices('(').map(|(at, _)| at).find(|at| !is_part_of_name(*at));
        regex.is_match(&name[..end.unwrap_or(name.len())])
    }
}

fn compile(pattern: &str) -> Result<Test, String> {
    if pattern.len() > REGEX_BYTES_MAX {
        return Err(format!(
            "the regular expression is {} bytes long, but at most {REGEX_BYTES_MAX} bytes are allowed",
            pattern.len()
        ));
    }
    let explain =
        |cause| format!("the regular expression cannot be used ({cause}); for a function's exact name, write name:…");
    compile_search(pattern, PROGRAM_BYTES_MAX).map(Test::Regex).map_err(explain)
}
