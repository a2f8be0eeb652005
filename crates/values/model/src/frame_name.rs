//! Takes the name of a frame apart. Some profilers write a line or an address into it, so it would differ between runs.

use std::borrow::Cow;

use crate::package::is_script;

/// What the name of a frame says.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct FrameName<'a> {
    /// The name without its place and addresses.
    pub function: Cow<'a, str>,
    /// Empty if the name has none.
    pub file: &'a str,
    /// 0 if the name has none.
    pub line: i64,
}

impl<'a> FrameName<'a> {
    /// Reads the forms of py-spy, rbspy, yappi, Hermes, cProfile and jeprof. Any other name is all function.
    pub fn parse(name: &'a str) -> Self {
        let bracketed = || name.strip_suffix(')')?.rsplit_once('(');
        let appended = || {
            name.ends_with(|it: char| it.is_ascii_digit())
                .then(|| name.split_once(" - ").or_else(|| name.split_once(' ')))?
        };
        let placed = bracketed().or_else(appended).and_then(|(function, place)| {
            let (file, line) = split_line(place);
            let is_file = is_script(file) || file.starts_with("<frozen ") || file == "<string>";
            (is_file && !function.trim_end().is_empty()).then(|| (function.trim_end(), file, line))
        });
        let (function, file, line) = placed.unwrap_or((name, "", 0));
        Self { function: remove_addresses(function), file, line }
    }
}

/// A column may follow the line.
fn split_line(place: &str) -> (&str, i64) {
    fn split(text: &str) -> Option<(&str, i64)> {
        let (file, line) = text.rsplit_once(':')?;
        Some((file, line.parse::<u32>().ok()?.into()))
    }
    split(place).map_or((place, 0), |last| split(last.0).unwrap_or(last))
}

fn remove_addresses(name: &str) -> Cow<'_, str> {
    let (mut kept, mut start, mut end) = (String::new(), 0, 0);
    for part in name.split_inclusive('>') {
        end += part.len();
        let Some(inner) = part.strip_suffix('>') else { continue };
        let head = inner.trim_end_matches(|it: char| it.is_ascii_hexdigit());
        let cut = match (inner.len() - head.len(), head.strip_suffix(" at 0x").or_else(|| head.strip_suffix(":0x"))) {
            (6.., Some(head)) => (head.len(), ">"),
            // A number in a template of C++ has no leading zero.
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

    #[test]
    fn places_and_addresses_leave_the_name() {
        for (name, function, file, line) in [
            ("größe (app/cart.py:20)", "größe", "app/cart.py", 20),
            ("draw(cart.js:4:2)", "draw", "cart.js", 4),
            ("block in add - /app/cart.rb:7", "block in add", "/app/cart.rb", 7),
            ("Cart.add cart.py:4", "Cart.add", "cart.py", 4),
            (
                "<built-in method __new__ of type object at 0x7f00c245ea00>",
                "<built-in method __new__ of type object>",
                "",
                0,
            ),
            ("#<Class:0x000055d7f07fd1c2>#call", "#<Class>#call", "", 0),
            ("fill<int><00000000000011e0>", "fill<int>", "", 0),
        ] {
            assert_eq!(FrameName::parse(name), FrameName { function: function.into(), file, line });
        }
        for name in
            ["", "(a.py:1)", "add(int)", "array<1000000000000000>", "<00000000000011e0>", "thread 7", "a.py:3 - add"]
        {
            assert_eq!(FrameName::parse(name).function, name);
        }
    }
}
