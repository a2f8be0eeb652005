//! Splits a frame name into function, file and line. Some profilers put a line number or an address into the name, which would make the
//! same function look different in each run.

use std::borrow::Cow;

use crate::java_name;
use crate::source_file::is_script_file;

/// The parts of a frame name.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct FrameName<'a> {
    /// The function name, without the source location and without memory addresses.
    pub function: Cow<'a, str>,
    /// The source file, or an empty string if the name does not contain one.
    pub file: &'a str,
    /// The line number, or 0 if the name does not contain one.
    pub line: i64,
}

impl<'a> FrameName<'a> {
    /// A quick test that rules out most of the names which [`Self::parse`] returns unchanged.
    pub fn may_have_parts(name: &[u8]) -> bool {
        // Without an early exit, the compiler tests many bytes at once.
        let has_number_or_class = name.iter().fold(false, |has, byte| has | byte.is_ascii_digit() | (*byte == b'$'));
        has_number_or_class || matches!(name, [b'|', ..] | [.., b')' | b']'])
    }

    /// Parses the name formats of py-spy, rbspy, yappi, Hermes, cProfile, Python's sampling profiler, tracing-flame, jeprof, Rails,
    /// async-profiler and Datadog's .NET profiler. Any other name is returned unchanged as the function.
    pub fn parse(name: &'a str) -> Self {
        if let Some(function) = join_dotnet_parts(name) {
            return Self { function: function.into(), file: "", line: 0 };
        }
        let (java, line) = java_name::parse_frame(name);
        if java != name {
            return Self { function: java, file: "", line };
        }
        let bracketed = || name.strip_suffix(')')?.rsplit_once('(');
        let appended = || {
            (name.ends_with(|it: char| it.is_ascii_digit()) && name.contains(' '))
                .then(|| name.split_once(" - ").or_else(|| name.split_once(' ')))?
        };
        let placed = bracketed().or_else(appended).and_then(|(function, place)| {
            let (file, line) = split_line(place);
            let is_file = is_script_file(file) || is_python_source(file);
            (is_file && !function.trim_end().is_empty()).then(|| (function.trim_end(), file, line))
        });
        let (function, file, line) = placed.or_else(|| split_colons(name)).unwrap_or((name, "", 0));
        Self { function: remove_addresses(trim_view_numbers(function)), file, line }
    }
}

fn is_python_source(file: &str) -> bool {
    file.starts_with("<frozen ") || matches!(file, "<string>" | "<stdin>") || file.strip_suffix(".py").is_some()
}

/// Returns the function, file and line of Python's `shop.py:price:4`, and of tracing-flame's `shop::price:src/cart.rs:12`. The SDK for
/// Node.js also writes the first form, but its names stay as they are.
fn split_colons(name: &str) -> Option<(&str, &str, i64)> {
    let (rest, line) = name.rsplit_once(':')?;
    // Python gives the line -1 to code that has none.
    let line = line.parse::<i64>().ok()?.max(0);
    let (first, second) = rest.rsplit_once(':').filter(|(first, second)| !first.is_empty() && !second.is_empty())?;
    if is_python_source(first) {
        return Some((second, first, line));
    }
    second.strip_suffix(".rs").map(|_| (first, second, line))
}

/// Turns `|lm:Shop |ns:Shop.Orders |ct:Cart |fn:Add |sg:(int)` into `Shop.Orders.Cart.Add`.
fn join_dotnet_parts(name: &str) -> Option<String> {
    let parts = name.strip_prefix("|lm:")?.split(" |");
    let find = |mark: &str| {
        parts.clone().find_map(|part| part.strip_prefix(mark)).map(str::trim).filter(|part| !part.is_empty())
    };
    Some([find("ns:"), find("ct:"), Some(find("fn:")?)].into_iter().flatten().collect::<Vec<_>>().join("."))
}

/// Removes the hash and the object id that Rails appends to the method name of a compiled view. Both differ in each process.
fn trim_view_numbers(name: &str) -> &str {
    fn trim_number(text: &str, digits_min: usize) -> Option<&str> {
        let head = text.trim_end_matches(|it: char| it.is_ascii_digit());
        head.strip_suffix('_').filter(|_| text.len() - head.len() >= digits_min)
    }
    let method = trim_number(name, 1).and_then(|name| trim_number(name, 10)).filter(|name| name.ends_with('_'));
    method.map(|name| name.trim_end_matches('_')).filter(|name| !name.is_empty()).unwrap_or(name)
}

/// Splits `file:line` or `file:line:column` into the file and the line. The line is 0 if there is no number.
fn split_line(place: &str) -> (&str, i64) {
    fn split(text: &str) -> Option<(&str, i64)> {
        let (file, line) = text.rsplit_once(':')?;
        Some((file, line.parse::<u32>().ok()?.into()))
    }
    split(place).map_or((place, 0), |last| split(last.0).unwrap_or(last))
}

fn remove_addresses(name: &str) -> Cow<'_, str> {
    let mut kept = String::new();
    let mut start = 0;
    let mut end = 0;
    for part in name.split_inclusive('>') {
        end += part.len();
        let Some(inner) = part.strip_suffix('>') else { continue };
        let head = inner.trim_end_matches(|it: char| it.is_ascii_hexdigit());
        let cut = match (inner.len() - head.len(), head.strip_suffix(" at 0x").or_else(|| head.strip_suffix(":0x"))) {
            (6.., Some(head)) => (head.len(), ">"),
            // A hex number in angle brackets could be a memory address or a C++ template argument. A template argument has no leading zero,
            // so 16 digits that start with 0 are an address.
            (16, None) if head.ends_with('<') && inner[head.len()..].starts_with('0') && name.len() > 18 => {
                (head.len() - 1, "")
            }
            _ => continue,
        };
        kept.extend([&name[start..end - part.len() + cut.0], cut.1]);
        start = end;
    }
    if start == 0 { name.into() } else { (kept + &name[start..]).into() }
}

#[cfg(test)]
mod tests {
    use super::*;

    proptest::proptest! {
        #[test]
        fn a_name_without_parts_stays_as_it_is(
            name in r"(\|lm:| \|fn:|GeneratedAccessor|\$\$Lambda|_\[j\]| \(a\.py\)| - a\.rb| at 0x|/0x0000|abcdef|[1:_./<> ]){0,5}",
        ) {
            let unchanged = FrameName { function: name.as_str().into(), file: "", line: 0 };
            assert!(FrameName::may_have_parts(name.as_bytes()) || FrameName::parse(&name) == unchanged);
        }
    }

    #[test]
    fn places_and_addresses_leave_the_name() {
        for (name, function, file, line) in [
            ("größe (app/cart.py:20)", "größe", "app/cart.py", 20),
            ("draw(cart.js:4:2)", "draw", "cart.js", 4),
            ("block in add - /app/cart.rb:7", "block in add", "/app/cart.rb", 7),
            ("Cart.add cart.py:4", "Cart.add", "cart.py", 4),
            ("shop.py:Cart.price:7", "Cart.price", "shop.py", 7),
            ("<frozen runpy>:_run_code:87", "_run_code", "<frozen runpy>", 87),
            ("shop::price:src/cart.rs:12", "shop::price", "src/cart.rs", 12),
            (
                "<built-in method __new__ of type object at 0x7f00c245ea00>",
                "<built-in method __new__ of type object>",
                "",
                0,
            ),
            ("#<Class:0x000055d7f07fd1c2>#call", "#<Class>#call", "", 0),
            (
                "#<Class:0x000055d7f07fd1c2>#_app_views_show_html_erb___2345644702512216986_120",
                "#<Class>#_app_views_show_html_erb",
                "",
                0,
            ),
            ("_app_show_haml__3922659158106249628_4620 - app/show.haml:2", "_app_show_haml", "app/show.haml", 2),
            ("|lm:Shop |ns:Shop.Orders |ct:Cart |cg: |fn:Add |fg: |sg:(int count)", "Shop.Orders.Cart.Add", "", 0),
            ("|lm:[native] GC |ns: |ct: |cg: |fn:Garbage Collector |fg: |sg:", "Garbage Collector", "", 0),
            ("fill<int><00000000000011e0>", "fill<int>", "", 0),
        ] {
            assert_eq!(FrameName::parse(name), FrameName { function: function.into(), file, line });
        }
        for name in [
            "",
            "(a.py:1)",
            "add(int)",
            "array<1000000000000000>",
            "<00000000000011e0>",
            "thread 7",
            "step__2_1",
            "|lm:x",
            "a.py:3 - add",
            "./index.js:search:44",
            "tid:71",
        ] {
            assert_eq!(FrameName::parse(name).function, name);
        }
    }
}
