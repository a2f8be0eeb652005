//! Reads the curly quotes that chat programs and word processors put in place of straight ones.

const CURLY_QUOTES: [char; 8] = ['“', '”', '„', '‘', '’', '‚', '«', '»'];

/// If `text` begins with a value in curly quotes, returns that value and the text after it. A missing closing quote ends with the text.
pub fn split_curly_quoted(text: &str) -> Option<(&str, &str)> {
    let inside = text.strip_prefix(CURLY_QUOTES)?;
    // An apostrophe within a word is the same character as a closing quote.
    let is_end = |(at, quote): &(usize, &str)| !inside[at + quote.len()..].starts_with(char::is_alphanumeric);
    let end = inside.match_indices(|char| CURLY_QUOTES.contains(&char) || char == '"').find(is_end);
    Some(end.map_or((inside, ""), |(at, quote)| (&inside[..at], &inside[at + quote.len()..])))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_quotes_of_several_languages_enclose_a_value() {
        for text in ["“a b”,c", "„a b“,c", "‘a b’,c", "«a b»,c", "“a b\",c"] {
            assert_eq!(split_curly_quoted(text), Some(("a b", ",c")), "{text}");
        }
        assert_eq!(split_curly_quoted("“o’clock”"), Some(("o’clock", "")));
        assert_eq!(split_curly_quoted("\"a\""), None);
    }
}
