//! Says what a stack frame is, such as the kernel, a library or a garbage collector. Filters and detectors all use this module.
//!
//! `table.rs` has the facts, and this file compares a frame with them. [`FunctionSymbol::origin`](crate::package::FunctionSymbol::origin)
//! combines the answers for a function's name, file and binary.

mod table;

use std::sync::{LazyLock, OnceLock};

use aho_corasick::{AhoCorasick, MatchKind};
use regex_automata::meta::Regex;

pub use self::table::FrameKind;
pub(crate) use self::table::MatchMode;
use self::table::{Row, TABLE};

/// The folder that a decoder puts before the binary of a frame that its sender has declared to be in the kernel.
pub const KERNEL_FOLDER: &str = "[kernel]/";

/// These are the last variants of their enums.
const KINDS: usize = FrameKind::GoParking as usize + 1;
const SIGNS: usize = MatchMode::Program as usize + 1;

/// The rows of the table, by kind and sign.
static CELLS: LazyLock<[[Cell; SIGNS]; KINDS]> = LazyLock::new(|| {
    let mut cells: [[Cell; SIGNS]; KINDS] = Default::default();
    for Row { kind, mode, texts } in TABLE {
        let cell = &mut cells[*kind as usize][*mode as usize];
        cell.sorted = texts.to_vec();
        cell.sorted.sort_unstable();
        let count_below = |byte| cell.sorted.partition_point(|text| usize::from(text.as_bytes()[0]) < byte) as u16;
        cell.starts = (0..=256).map(count_below).collect();
    }
    cells
});

/// The texts of one row, prepared for searching. Every function of a program is tested, so no test may go through a long list.
#[derive(Default)]
struct Cell {
    sorted: Vec<&'static str>,
    /// For each first byte, where its texts begin in `sorted`. One more entry marks the end.
    starts: Vec<u16>,
    parts: OnceLock<AhoCorasick>,
    pattern: OnceLock<Regex>,
}

impl Cell {
    /// Lists the texts that have the same first byte as `text`, which is not empty.
    fn list_alike(&self, text: &str) -> impl Iterator<Item = &'static str> {
        let first = usize::from(text.as_bytes()[0]);
        self.sorted[self.starts[first].into()..self.starts[first + 1].into()].iter().copied()
    }

    /// Whether `text` contains one of the texts.
    fn has_part_of(&self, text: &str) -> bool {
        // Only the leftmost kinds of search use vector instructions.
        let build = || AhoCorasick::builder().match_kind(MatchKind::LeftmostFirst).build(&self.sorted);
        self.parts.get_or_init(|| build().expect("a test compiles every row")).is_match(text)
    }

    /// Whether one of the texts, as a regular expression, matches `text`.
    fn has_pattern_for(&self, text: &str) -> bool {
        let build = || Regex::new(&self.sorted.join("|")).expect("a test compiles every row");
        self.pattern.get_or_init(build).is_match(text)
    }
}

impl FrameKind {
    /// Whether the name of a function alone shows that it is of this kind.
    pub fn includes(self, function: &str) -> bool {
        self.is_shown_by(MatchMode::NameStart, function)
            || self.is_shown_by(MatchMode::NamePart, function)
            || self.is_shown_by(MatchMode::NameEnd, function)
            || self.is_shown_by(MatchMode::Function, function)
            || self.is_shown_by(MatchMode::Pattern, function)
    }

    /// Whether the path or file name of a binary shows that its code is of this kind.
    pub fn includes_binary(self, binary: &str) -> bool {
        let file = &binary[memchr::memrchr2(b'/', b'\\', binary.as_bytes()).map_or(0, |slash| slash + 1)..];
        let program = file.trim_end_matches(|char: char| char.is_ascii_digit() || char == '.');
        self.is_shown_by(MatchMode::BinaryPathStart, binary)
            || self.is_shown_by(MatchMode::BinaryStart, file)
            || self.is_shown_by(MatchMode::BinaryPart, file)
            || self.is_shown_by(MatchMode::Program, program)
    }

    /// Lists the functions of this kind that the table has with their whole names.
    pub const fn functions(self) -> &'static [&'static str] {
        self.texts(MatchMode::Function)
    }

    /// Returns the regular expression that the table has for this kind, or an empty string.
    pub const fn pattern(self) -> &'static str {
        match self.texts(MatchMode::Pattern) {
            [pattern] => pattern,
            _ => "",
        }
    }

    pub(crate) const fn texts(self, mode: MatchMode) -> &'static [&'static str] {
        let mut rows = TABLE;
        while let [row, rest @ ..] = rows {
            if row.kind as usize == self as usize && row.mode as usize == mode as usize {
                return row.texts;
            }
            rows = rest;
        }
        &[]
    }

    /// Whether `text`, the part of a frame that `mode` names, shows that the frame is of this kind.
    #[inline(always)]
    pub(crate) fn is_shown_by(self, mode: MatchMode, text: &str) -> bool {
        let cell = &CELLS[self as usize][mode as usize];
        if cell.sorted.is_empty() || text.is_empty() {
            return false;
        }
        match mode {
            MatchMode::Function => is_one_of_functions(text, &cell.sorted),
            MatchMode::NameStart | MatchMode::PackageStart => {
                cell.list_alike(text).any(|start| starts_with_path(text, start))
            }
            MatchMode::BareMethodStart | MatchMode::PathStart | MatchMode::BinaryPathStart | MatchMode::BinaryStart => {
                cell.list_alike(text).any(|start| text.starts_with(start))
            }
            MatchMode::NameEnd => cell.sorted.iter().any(|end| text.ends_with(end)),
            MatchMode::NamePart | MatchMode::PathPart | MatchMode::InstallFolder | MatchMode::BinaryPart => {
                cell.has_part_of(text)
            }
            MatchMode::Pattern => cell.has_pattern_for(text),
            MatchMode::PackageRoot
            | MatchMode::PythonModule
            | MatchMode::RubyModule
            | MatchMode::PhpVendor
            | MatchMode::BeamModule
            | MatchMode::Program => cell.list_alike(text).any(|known| known == text),
        }
    }
}

/// Whether a function only passes a call on to another one. Such a frame contains all the cost of its callee, but is never its cause.
pub fn is_dispatching(function: &str) -> bool {
    FrameKind::Generated.includes(function) || FrameKind::Dispatcher.includes(function)
}

/// Whether a function is one of the `listed` ones.
///
/// The comparison allows for differences between profilers. Java packages may be separated by `/` or by `.`, and the arguments may be
/// appended. C++ functions, `<init>` and `<clinit>` may be prefixed with the name of their library or class.
pub fn is_one_of_functions(function: &str, listed: &[&str]) -> bool {
    let without_arguments = &function[..memchr::memchr(b'(', function.as_bytes()).unwrap_or(function.len())];
    let ends_prefix = |char: char| !char.is_alphanumeric() && char != ':';
    let is_same = |(own, wanted): (u8, u8)| own == wanted || (own, wanted) == (b'.', b'/');
    let may_have_prefix = |wanted: &str| wanted.contains("::") || wanted.starts_with('<');
    listed.iter().any(|wanted| {
        let has_same_end = without_arguments.as_bytes().last() == wanted.as_bytes().last();
        if has_same_end && may_have_prefix(wanted) {
            let prefix = without_arguments.strip_suffix(wanted);
            return prefix.is_some_and(|prefix| prefix.is_empty() || prefix.ends_with(ends_prefix));
        }
        let ends = || matches!(function.as_bytes().get(wanted.len()), None | Some(b'('));
        function.bytes().zip(wanted.bytes()).all(is_same) && function.len() >= wanted.len() && ends()
    })
}

/// Whether a name begins with `start`, in which a `/` also matches a `.` or the end.
fn starts_with_path(name: &str, start: &str) -> bool {
    let mut own = name.bytes().chain(*b"/");
    start.bytes().all(|wanted| own.next().is_some_and(|byte| byte == wanted || (byte, wanted) == (b'.', b'/')))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::package::is_application_code;

    #[test]
    fn each_row_is_the_only_one_of_its_kind_and_sign_and_finds_its_own_texts() {
        for Row { kind, mode, texts } in TABLE {
            assert_eq!(kind.texts(*mode), *texts, "{kind:?} by {mode:?}");
            for text in *texts {
                let is_found = kind.is_shown_by(*mode, text);
                assert!(is_found || *mode == MatchMode::Pattern, "{text}");
            }
        }
    }

    #[test]
    fn a_word_within_another_one_does_not_dispatch_a_request() {
        for name in [
            "net/http.HandlerFunc.ServeHTTP",
            "rack/builder.rb",
            "/gems/rack-3.0/lib/rack/etag.rb",
            "BaseHandler._get_response",
            "javax/servlet/http/HttpServlet.service",
            "google.golang.org/grpc.(*Server).handleStream",
        ] {
            assert!(FrameKind::RequestEntry.includes(name), "{name}");
        }
        for name in ["acme.com/track/parcel.Find", "metrics.ObserveHTTPRequest", "budget_response"] {
            assert!(!FrameKind::RequestEntry.includes(name), "{name}");
        }
    }

    #[test]
    fn proxies_and_reflection_only_pass_calls_on_and_are_not_own_code() {
        for name in [
            "jdk/proxy2/$Proxy112.findWithLines",
            "com/acme/orders/$Proxy_.find",
            "com/acme/orders/OrderService$$SpringCGLIB$$_.recent",
            "com.acme.orders.Order$HibernateProxy$_.getLines",
            "com/acme/orders/Cart$$Lambda_.run",
            "com/acme/orders/Cart_ClientProxy.add",
            "org/springframework/aop/framework/JdkDynamicAopProxy.invoke",
            "java.lang.reflect.Method.invoke",
            "reflect.Value.Call",
            "Castle.Proxies.CartProxy.Add",
        ] {
            assert!(is_dispatching(name) && !is_application_code(name), "{name}");
        }
        for name in
            ["com/acme/Cart.lambda$add$0", "com/acme/Http$ProxySettings.load", "reflect.DeepEqual", "main.proxy"]
        {
            assert!(!is_dispatching(name), "{name}");
        }
    }
}
