//! Which language a profile comes from (docs/compatibility/ingest.md#languages): Go profiles get repairs of their own.

/// A language that can be told.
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
    /// None of them.
    Unknown,
}

/// Asked in this order for each text.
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
/// Hardly any text has a mark, and a profile has many texts: for each byte, a bit for each mark that begins or ends with it.
const STARTS: [u16; 256] = marks_by_byte(true);
const ENDS: [u16; 256] = marks_by_byte(false);

const fn marks_by_byte(is_first: bool) -> [u16; 256] {
    let (mut bits, mut at) = ([0; 256], 0);
    while at < MARKS.len() {
        let mark = MARKS[at].1.as_bytes();
        bits[mark[if is_first { 0 } else { mark.len() - 1 }] as usize] |= 1 << at;
        at += 1;
    }
    bits
}

impl Language {
    /// As metrics and logs write it.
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

    /// From the label `pyroscope_spy`; `None` if it says nothing known.
    pub fn from_spy(spy: &str) -> Option<Self> {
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

    /// From the first text that starts or ends with a mark.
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
