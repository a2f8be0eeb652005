//! Truncates the quotations in error messages. Errors quote the invalid part of a request, which can be megabytes long.

/// Maximum number of characters that an error message keeps of each quoted string, and of each word outside quotes.
const QUOTED_CHARS_MAX: usize = 200;

/// Truncates long quotations and words with an ellipsis, and leaves the rest of the message unchanged.
pub(crate) fn excerpt(message: String) -> String {
    if message.len() <= QUOTED_CHARS_MAX {
        return message;
    }
    let mut out = String::with_capacity(message.len().min(4 * QUOTED_CHARS_MAX));
    let mut quote = None;
    let mut is_escaped = false;
    let mut chars = 0;
    for char in message.chars() {
        let ends = match quote {
            Some(quote) => char == quote && !is_escaped,
            None => char.is_whitespace() || is_quote(char),
        };
        is_escaped = quote.is_some() && char == '\\' && !is_escaped;
        if ends {
            quote = if quote.is_none() && is_quote(char) { Some(char) } else { None };
            chars = 0;
            out.push(char);
            continue;
        }
        chars += 1;
        match chars {
            ..=QUOTED_CHARS_MAX => out.push(char),
            _ if chars == QUOTED_CHARS_MAX + 1 => out.push('…'),
            _ => {}
        }
    }
    out
}

fn is_quote(char: char) -> bool {
    matches!(char, '"' | '`')
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn quotations_are_cut_and_words_around_them_stay() {
        let long = "x".repeat(300);
        let cut = format!("{}…", "x".repeat(200));
        for (message, expected) in [
            (format!("selector {long:?}: no {{"), format!("selector \"{cut}\": no {{")),
            (format!("unknown field `{long}`, expected `a`"), format!("unknown field `{cut}`, expected `a`")),
            (format!("unknown method /{long} here"), format!("unknown method /{}… here", "x".repeat(199))),
            (format!("{:?} is no name", format!("\"{long}")), format!("\"\\\"{}…\" is no name", "x".repeat(198))),
            (
                format!("{} and {:?}", "words ".repeat(99), "a b ".repeat(50)),
                format!("{} and {:?}", "words ".repeat(99), "a b ".repeat(50)),
            ),
        ] {
            let once = excerpt(message);
            assert_eq!(once, expected);
            assert_eq!(excerpt(once.clone()), once);
        }
    }
}
