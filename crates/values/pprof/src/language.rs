//! Detects the language of a profile (docs/compatibility/ingest.md#languages). Go profiles need extra repairs.

/// The language of the profiled program.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
#[allow(missing_docs, reason = "names of languages")]
pub enum Language {
    Go,
    Java,
    Ruby,
    NodeJs,
    Dotnet,
    Php,
    Python,
    Rust,
    /// The language was not recognised.
    Unknown,
}

/// Prefixes and suffixes that reveal a language. They are tried in this order for each string.
const MARKS: [(Language, &str); 13] = [
    (Language::Go, ".go"),
    (Language::Go, "/usr/local/go/"),
    (Language::Java, "java/"),
    (Language::Java, "sun/"),
    (Language::Ruby, ".rb"),
    (Language::Ruby, "gems/"),
    (Language::NodeJs, "./node_modules/"),
    (Language::NodeJs, ".js"),
    (Language::Dotnet, "System."),
    (Language::Dotnet, "Microsoft."),
    (Language::Python, ".py"),
    (Language::Rust, "main.rs"),
    (Language::Rust, "core.rs"),
];
/// A lookup table that quickly rules out strings which reveal no language. For each byte value, it has a bit mask of the entries in `MARKS`
/// (typical prefixes and suffixes) that start with that byte. `ENDS` does the same for the last byte.
const STARTS: [u16; 256] = marks_by_byte(true);
const ENDS: [u16; 256] = marks_by_byte(false);

const fn marks_by_byte(is_first: bool) -> [u16; 256] {
    let mut bits = [0; 256];
    let mut at = 0;
    while at < MARKS.len() {
        let mark = MARKS[at].1.as_bytes();
        bits[mark[if is_first { 0 } else { mark.len() - 1 }] as usize] |= 1 << at;
        at += 1;
    }
    bits
}

impl Language {
    /// The name used in metrics and log messages.
    pub fn as_str(self) -> &'static str {
        match self {
            Self::Go => "go",
            Self::Java => "java",
            Self::Ruby => "ruby",
            Self::NodeJs => "nodejs",
            Self::Dotnet => "dotnet",
            Self::Php => "php",
            Self::Python => "python",
            Self::Rust => "rust",
            Self::Unknown => "unknown",
        }
    }

    /// Maps a value of the label `pyroscope_spy` to a language. `None` if the value is unknown.
    pub(crate) fn from_pyroscope_spy_label(spy: &str) -> Option<Self> {
        Some(match spy {
            "gospy" => Self::Go,
            "dotnetspy" => Self::Dotnet,
            "phpspy" => Self::Php,
            "pyspy" => Self::Python,
            "rbspy" => Self::Ruby,
            "nodespy" => Self::NodeJs,
            "javaspy" | "grafana-agent.java" => Self::Java,
            "pyroscope-rs" => Self::Rust,
            _ => return None,
        })
    }

    /// Detects the language from the first string that has a prefix or suffix which is typical of a language.
    pub(crate) fn from_texts<'a>(mut texts: impl Iterator<Item = &'a [u8]>) -> Self {
        texts.find_map(Self::of_text).unwrap_or(Self::Unknown)
    }

    fn of_text(text: &[u8]) -> Option<Self> {
        let mut marks = STARTS[usize::from(*text.first()?)] | ENDS[usize::from(*text.last()?)];
        while marks != 0 {
            let (language, mark) = MARKS[marks.trailing_zeros() as usize];
            if text.starts_with(mark.as_bytes()) || text.ends_with(mark.as_bytes()) {
                return Some(language);
            }
            marks &= marks - 1;
        }
        None
    }
}
