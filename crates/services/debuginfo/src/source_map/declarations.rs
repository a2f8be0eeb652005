//! Finds the name of a function in the source text that is embedded in a source map.
//!
//! This is needed because the minifier of Next.js drops the name of a function that is used only once. The map's list of positions then
//! lacks that name too.

/// Only this many bytes of a line are searched for a declaration, so that long minified lines stay cheap.
const WIDTH_MAX: usize = 200;

/// The start of a function in the source text, with its name.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Declaration<'a> {
    /// A function with the keyword `function`. V8 reports its start as a position after the keyword.
    Keyword(&'a str),
    /// An arrow function that is assigned to a variable. V8 reports its start as exactly this position.
    Arrow(&'a str),
}

/// The text of a source file.
#[derive(Debug, Default)]
pub(super) struct SourceText {
    text: String,
    line_starts: Vec<u32>,
}

impl SourceText {
    pub(super) fn new(text: String) -> Self {
        let later_starts = text.match_indices('\n').map(|(at, _)| at as u32 + 1);
        Self { line_starts: std::iter::once(0).chain(later_starts).collect(), text }
    }

    /// Returns the named function that starts at a zero-based line and column, if there is one.
    pub(super) fn find_declaration(&self, line: u32, column: u32) -> Option<Declaration<'_>> {
        let text = &self.text[*self.line_starts.get(line as usize)? as usize..];
        let (before, rest) = text[..text.floor_char_boundary(WIDTH_MAX)].split_at_checked(column as usize)?;
        // `column` counts UTF-16 code units, but was used as a byte offset. That is correct only if the text before it is ASCII and on the
        // same line.
        if !before.is_ascii() || before.contains('\n') {
            return None;
        }
        let after_async = strip_word(rest, "async").unwrap_or(rest);
        if let Some(after) = strip_word(after_async, "function") {
            let (name, after) = split_name(after.trim_start_matches(['*', ' ']));
            let is_whole = !name.is_empty() && !after.is_empty();
            return is_whole.then_some(name).or_else(|| find_variable(before)).map(Declaration::Keyword);
        }
        let is_arrow = after_async.starts_with(['(', '<']) || split_name(after_async).1.starts_with("=>");
        if is_arrow { find_variable(before).map(Declaration::Arrow) } else { None }
    }
}

/// Returns the variable's name if the text ends in a declaration such as `const name =`, optionally with a type annotation.
fn find_variable(before: &str) -> Option<&str> {
    let declaration = before.trim_end().strip_suffix('=')?.trim_start();
    let declaration = strip_word(declaration, "export").unwrap_or(declaration);
    let (name, after) = split_name(["const", "let", "var"].iter().find_map(|word| strip_word(declaration, word))?);
    let has_only_type = after.starts_with(':') && !after.replace("=>", "").contains('=');
    (!name.is_empty() && (after.is_empty() || has_only_type)).then_some(name)
}

fn strip_word<'a>(text: &'a str, word: &str) -> Option<&'a str> {
    let (first, rest) = split_name(text);
    (first == word).then_some(rest)
}

/// Returns the identifier that starts a text, and what follows it after any spaces.
fn split_name(text: &str) -> (&str, &str) {
    let end = text.find(|it: char| !(it.is_alphanumeric() || it == '_' || it == '$')).unwrap_or(text.len());
    (&text[..end], text[end..].trim_start_matches(' '))
}

#[cfg(test)]
mod tests {
    use super::Declaration::{Arrow, Keyword};
    use super::*;

    #[test]
    fn a_function_has_the_name_of_its_declaration() {
        for (marked, expected) in [
            ("export |function tax(item) {", Some(Keyword("tax"))),
            ("|async function* größe<T>() {", Some(Keyword("größe"))),
            ("  var tax = |function (item) {", Some(Keyword("tax"))),
            ("export const tax = |async (item) => {", Some(Arrow("tax"))),
            ("let tax: (a: A) => B = |item => {", Some(Arrow("tax"))),
            ("const tax = items.map(|(item) => 1)", None),
            ("const tax = |functionOf(item)", None),
            ("const a: A = 1, tax = |() => 1", None),
            ("const { tax } = |(() => 1)()", None),
            ("run(|function () {", None),
        ] {
            let text = SourceText::new(format!("// first\r\n{}\n", marked.replace('|', "")));
            assert_eq!(text.find_declaration(1, marked.find('|').unwrap() as u32), expected, "{marked}");
        }
    }
}
