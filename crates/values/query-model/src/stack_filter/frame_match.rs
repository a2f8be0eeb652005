//! Patterns that select the frames to which a stack filter rule applies.

use std::hash::{Hash, Hasher};

use flamelake_frame_names::code_origin::CodeOrigin;
use flamelake_frame_names::roles::{IDLE_PATTERN, REQUEST_ENTRY_PATTERN};
use flamelake_frame_names::source_file::normalise_path;
use flamelake_model::selector::compile_search;
use regex_automata::meta::Regex;

const REGEX_BYTES_MAX: usize = 4096;
/// Maximum size of a compiled regular expression. It runs on every function of a service, so the limit is lower than for a label matcher.
const PROGRAM_BYTES_MAX: usize = 256 << 10;
/// Names for regular expressions. A name is replaced while it is parsed, so the processes of a cluster need not all know it.
const ROLES: [(&str, &str); 2] = [("role:request", REQUEST_ENTRY_PATTERN), ("role:idle", IDLE_PATTERN)];

/// A pattern for frames: `name:…`, `package:…`, `file:…`, `origin:…`, `role:…`, or a regular expression.
#[derive(Clone, Debug)]
pub struct FramePattern {
    text: String,
    test: FrameTest,
}

/// What a [`FramePattern`] requires of a frame.
#[derive(Clone, Debug)]
pub enum FrameTest {
    /// Matches the whole name of the function.
    Name(String),
    /// Matches the whole name of the package.
    Package(String),
    /// Matches the whole path of the source file, or a suffix that starts after a slash.
    File(String),
    /// Matches all code of this origin.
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
        let text = ROLES.iter().find(|(name, _)| text.eq_ignore_ascii_case(name)).map_or(text, |(_, pattern)| *pattern);
        let (kind, value) = text.split_once(':').unwrap_or_default();
        let test = match kind.to_ascii_lowercase().as_str() {
            _ if text.is_empty() => {
                return Err(
                    "the value is missing from the filter term: add a function name or a pattern after =".to_owned()
                );
            }
            "name" => FrameTest::Name(value.to_owned()),
            "regex" if !value.starts_with(':') => compile(value)?,
            // A double colon, as in `file::open`, is part of a Rust or C++ name and does not introduce a kind of pattern.
            _ if value.starts_with(':') => compile(text)?,
            "package" => FrameTest::Package(value.to_owned()),
            "file" => FrameTest::File(normalise_path(value).into_owned()),
            "origin" => FrameTest::Origin(match value.to_ascii_lowercase().as_str() {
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

    /// Returns what a frame is compared with.
    pub fn test(&self) -> &FrameTest {
        &self.test
    }

    pub(super) fn is_by_origin(&self) -> bool {
        matches!(self.test, FrameTest::Origin(_))
    }
}

fn compile(pattern: &str) -> Result<FrameTest, String> {
    if pattern.len() > REGEX_BYTES_MAX {
        return Err(format!(
            "the regular expression is {} bytes long, but at most {REGEX_BYTES_MAX} bytes are allowed",
            pattern.len()
        ));
    }
    let explain =
        |cause| format!("the regular expression cannot be used ({cause}); for a function's exact name, write name:…");
    compile_search(pattern, PROGRAM_BYTES_MAX).map(FrameTest::Regex).map_err(explain)
}
