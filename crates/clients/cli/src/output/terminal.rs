//! Writes text to standard output and standard error.
//!
//! Names and labels come from profiles and are untrusted. Their control characters are escaped for a terminal, so that it shows them
//! instead of interpreting them. Files and pipes get the bytes unchanged, except that tables escape the line breaks in names.

use std::borrow::Cow;
use std::fmt::Write as _;
use std::io::{ErrorKind, IsTerminal, Write};

/// Names are never shortened to fewer columns than this, however narrow the terminal is.
const NAME_COLUMNS_MIN: usize = 16;

/// What standard output can display: whether it is a terminal, its size, and its support for colours and Unicode.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Screen {
    /// Whether standard output is a terminal. Output to files and pipes is not cut to fit a screen.
    pub(crate) is_terminal: bool,
    /// Columns and lines of the terminal, if they are known.
    pub(crate) size: Option<(usize, usize)>,
    pub(crate) has_colours: bool,
    /// Whether the terminal supports cursor movement.
    pub(crate) has_cursor: bool,
    /// Whether the locale supports characters beyond ASCII.
    pub(crate) has_unicode: bool,
}

impl Screen {
    /// The capabilities of standard output when it is a file or a pipe, for tests.
    #[cfg(test)]
    pub(crate) const PIPE: Self =
        Self { is_terminal: false, size: None, has_colours: false, has_cursor: false, has_unicode: true };

    /// Detects the capabilities of this process's standard output.
    pub(crate) fn for_stdout() -> Self {
        let is_terminal = std::io::stdout().is_terminal();
        let size = if is_terminal { console::Term::stdout().size_checked() } else { None };
        Self::new(is_terminal, size, |name| std::env::var_os(name).map(|value| value.to_string_lossy().into_owned()))
    }

    /// Derives the capabilities from the terminal size and the environment variables. `size` is (lines, columns), as
    /// terminals report it.
    fn new(is_terminal: bool, size: Option<(u16, u16)>, variable: impl Fn(&str) -> Option<String>) -> Self {
        let is_dumb = variable("TERM").is_some_and(|name| name == "dumb");
        let locale = ["LC_ALL", "LC_CTYPE", "LANG"].into_iter().filter_map(&variable).find(|value| !value.is_empty());
        // Assume UTF-8 if no locale is set. Containers have none, but their output goes to the user's own terminal.
        let has_unicode = locale.is_none_or(|name| {
            let name = name.to_ascii_lowercase();
            name.contains("utf-8") || name.contains("utf8")
        });
        Self {
            is_terminal,
            size: size.map(|(lines, columns)| (columns.into(), lines.into())),
            has_colours: is_terminal && !is_dumb && variable("NO_COLOR").is_none(),
            has_cursor: is_terminal && !is_dumb,
            has_unicode,
        }
    }

    /// Chooses the Unicode or the ASCII form of a symbol, depending on the locale.
    pub(crate) fn symbol<'a>(&self, unicode: &'a str, ascii: &'a str) -> &'a str {
        if self.has_unicode { unicode } else { ascii }
    }

    /// Colours a text if the screen supports colours.
    pub(crate) fn paint(&self, colour: &str, text: &str) -> String {
        if self.has_colours && !colour.is_empty() { format!("{colour}{text}\x1b[0m") } else { text.to_owned() }
    }

    /// Escapes a name so that it stays on one line. For a terminal, all control characters are escaped.
    pub(crate) fn escape_name<'a>(&self, name: &'a str) -> Cow<'a, str> {
        let name = escape_line_breaks(name);
        if !self.is_terminal {
            return name;
        }
        let changed = match escape_for_terminal(&name, self.has_unicode) {
            Cow::Borrowed(_) => None,
            Cow::Owned(seen) => Some(seen),
        };
        changed.map_or(name, Cow::Owned)
    }

    /// Like [`Self::escape_name`], and also shortens the name in the middle if it does not fit into the rest of the line.
    pub(crate) fn fit_name<'a>(&self, name: &'a str, columns_before: usize) -> Cow<'a, str> {
        let name = self.escape_name(name);
        let Some((columns, _)) = self.size else { return name };
        let room = columns.saturating_sub(columns_before).max(NAME_COLUMNS_MIN);
        if console::measure_text_width(&name) <= room {
            return name;
        }
        Cow::Owned(shorten(&name, room, self.symbol("…", "~")))
    }

    /// Escapes a sentence from the server, which may contain untrusted names. Replaces the Unicode minus sign if the
    /// locale lacks it.
    pub(crate) fn escape_sentence(&self, text: &str) -> String {
        self.escape_name(&text.replace('−', self.symbol("−", "-"))).into_owned()
    }

    /// Escapes and indents a text from the server. On a terminal, the text is word-wrapped.
    pub(crate) fn paragraph(&self, text: &str, indent: usize) -> String {
        let text = self.escape_sentence(text);
        let margin = " ".repeat(indent);
        let Some((columns, _)) = self.size.filter(|_| self.is_terminal) else { return format!("{margin}{text}\n") };
        let mut out = margin.clone();
        let mut used = 0;
        let line_break = format!("\n{margin}");
        // Keep a number and its percent sign on one line by replacing " %" with NUL. The escaped text cannot contain
        // NUL otherwise.
        for word in text.replace(" %", "\0").split(' ').map(|word| word.replace('\0', " %")) {
            let width = console::measure_text_width(&word);
            let (gap, start) = match used {
                0 => ("", 0),
                _ if indent + used + 1 + width > columns => (line_break.as_str(), 0),
                _ => (" ", used + 1),
            };
            out.extend([gap, &word]);
            used = start + width;
        }
        out + "\n"
    }

    /// Returns how many rows fit on the terminal besides `other_lines` and the next prompt.
    pub(crate) fn rows(&self, other_lines: usize) -> Option<usize> {
        let (_, lines) = self.size?;
        Some(lines.saturating_sub(other_lines + 1).max(3))
    }

    /// Returns the line that reports how many rows are not shown.
    pub(crate) fn more_rows(&self, rows: usize) -> String {
        format!("{} and {rows} more\n", self.symbol("…", "..."))
    }
}

/// Shortens a name in the middle. The end is more specific than the beginning, so it gets two thirds of the space.
fn shorten(name: &str, columns: usize, mark: &str) -> String {
    let room = columns.saturating_sub(1);
    let head = first_columns(name.chars(), room / 3);
    let tail = first_columns(name.chars().rev(), room - room / 3);
    format!("{}{mark}{}", head.iter().collect::<String>(), tail.iter().rev().collect::<String>())
}

fn first_columns(chars: impl Iterator<Item = char>, columns: usize) -> Vec<char> {
    let mut used = 0;
    chars
        .take_while(|char| {
            used += console::measure_text_width(char.encode_utf8(&mut [0; 4]));
            used <= columns
        })
        .collect()
}

/// Writes to standard output. It is not an error if the reader closes the pipe early, as `| head` does.
pub fn print_to_stdout(text: &str) -> anyhow::Result<()> {
    let screen = Screen::for_stdout();
    let text = if screen.is_terminal { escape_for_terminal(text, screen.has_unicode) } else { Cow::Borrowed(text) };
    print_drawn(&text)
}

/// Writes text to standard output without escaping it, unlike [`print_to_stdout()`]. Use it for text that was drawn for the [`Screen`] and
/// whose untrusted parts are already escaped.
pub(crate) fn print_drawn(text: &str) -> anyhow::Result<()> {
    print_bytes(text.as_bytes())
}

/// Writes raw bytes to standard output.
pub(crate) fn print_bytes(bytes: &[u8]) -> anyhow::Result<()> {
    let mut out = std::io::stdout().lock();
    match out.write_all(bytes).and_then(|()| out.flush()) {
        Err(error) if error.kind() == ErrorKind::BrokenPipe => Ok(()),
        other => Ok(other?),
    }
}

/// Writes a line to standard error, where it does not mix with the result.
pub fn print_to_stderr(text: &str) {
    let mut out = std::io::stderr();
    let text = if out.is_terminal() { escape_controls(text) } else { Cow::Borrowed(text) };
    let _ = writeln!(out, "{text}");
}

/// Writes an error and its causes to standard error.
pub fn print_error(error: &anyhow::Error) {
    print_to_stderr(&format!("flamelake: {error:#}"));
}

fn escape_for_terminal(text: &str, has_unicode: bool) -> Cow<'_, str> {
    match escape_controls(text) {
        seen if has_unicode => seen,
        seen => Cow::Owned(escape_where(&seen, |char, _| !char.is_ascii()).into_owned()),
    }
}

/// Escapes control characters in JSON's notation, so that JSON stays valid. Line endings and tabs are kept. Bidirectional overrides are
/// escaped too, because they can make one name look like another.
pub(crate) fn escape_controls(text: &str) -> Cow<'_, str> {
    let ends_line = |rest: &str| rest.starts_with("\r\n");
    escape_where(text, |char, rest| !matches!(char, '\n' | '\t') && is_control(char) && !ends_line(rest))
}

/// Escapes line breaks, so that a name cannot end its row in a table.
pub(crate) fn escape_line_breaks(name: &str) -> Cow<'_, str> {
    escape_where(name, |char, _| matches!(char, '\n' | '\r' | '\u{b}' | '\u{c}' | '\u{85}' | '\u{2028}' | '\u{2029}'))
}

fn is_control(char: char) -> bool {
    char.is_control() || matches!(char, '\u{202a}'..='\u{202e}' | '\u{2066}'..='\u{2069}')
}

/// Escapes the characters of `text` for which `needs_escape` returns true. That callback gets each character, and the rest of the text from
/// that character on.
fn escape_where(text: &str, needs_escape: impl Fn(char, &str) -> bool) -> Cow<'_, str> {
    let Some(first) = text.char_indices().position(|(at, char)| needs_escape(char, &text[at..])) else {
        return Cow::Borrowed(text);
    };
    let mut out: String = text.chars().take(first).collect();
    for (at, char) in text.char_indices().skip(first) {
        if needs_escape(char, &text[at..]) {
            for unit in char.encode_utf16(&mut [0; 2]) {
                let _ = write!(out, "\\u{unit:04x}");
            }
        } else {
            out.push(char);
        }
    }
    Cow::Owned(out)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn control_characters_are_seen() {
        for (text, expected) in [
            ("plain ü\tx\r\ny\n", "plain ü\tx\r\ny\n"),
            ("a\x1b[2Jb", "a\\u001b[2Jb"),
            ("a\u{9b}31mb\x7f", "a\\u009b31mb\\u007f"),
            ("over\rwritten\x08", "over\\u000dwritten\\u0008"),
            ("\u{202e}gnp.exe", "\\u202egnp.exe"),
        ] {
            assert_eq!(escape_controls(text), expected);
        }
        assert_eq!(escape_line_breaks("a\nb\rc\x1bd"), "a\\u000ab\\u000dc\x1bd");
        let json = serde_json::json!(["a\u{9b}b 🔥"]).to_string();
        for has_unicode in [true, false] {
            assert_eq!(
                serde_json::from_str::<Vec<String>>(&escape_for_terminal(&json, has_unicode)).unwrap(),
                ["a\u{9b}b 🔥"]
            );
        }
        assert!(escape_for_terminal("ü 🔥", false).is_ascii());
    }

    fn screen(is_terminal: bool, variables: &[(&str, &str)]) -> Screen {
        let value =
            |name: &str| variables.iter().find(|(known, _)| *known == name).map(|(_, value)| (*value).to_owned());
        Screen::new(is_terminal, is_terminal.then_some((24, 80)), value)
    }

    #[test]
    fn variables_say_what_a_terminal_shows() {
        let seen = |variables: &[(&str, &str)]| {
            let screen = screen(true, variables);
            (screen.has_colours, screen.has_cursor, screen.has_unicode)
        };
        assert_eq!(seen(&[]), (true, true, true));
        assert_eq!(seen(&[("NO_COLOR", "1")]), (false, true, true));
        assert_eq!(seen(&[("TERM", "dumb"), ("LANG", "de_DE.UTF-8")]), (false, false, true));
        assert_eq!(seen(&[("LC_ALL", "C"), ("LANG", "C.utf8")]), (true, true, false));
        assert_eq!(seen(&[("LC_ALL", ""), ("LANG", "C.utf8")]), (true, true, true));
        assert_eq!(screen(false, &[]), Screen::PIPE);
    }

    #[test]
    fn long_names_keep_both_ends() {
        let screen = screen(true, &[]);
        let name = "github.com/acme/shop/internal/cart.(*Service).AddItemToCart";
        assert_eq!(screen.fit_name(name, 50), "github.co…rvice).AddItemToCart");
        assert_eq!(screen.fit_name(name, 20), name);
        assert_eq!(screen.fit_name("\x1b[2J", 20), "\\u001b[2J");
        assert_eq!(Screen::PIPE.fit_name(name, 500), name);
        assert_eq!(
            screen.fit_name("日本語日本語日本語日本語", 64),
            "日本…本語日本語",
            "wide characters have two columns"
        );
        let plain = Screen { has_unicode: false, ..screen };
        assert!(plain.fit_name(name, 50).is_ascii());
        assert_eq!((screen.rows(2), Screen::PIPE.rows(2)), (Some(21), None));
    }
}
