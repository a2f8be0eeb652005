//! Reads the pprof labels of a goroutine, which Go prints as `{"worker":"cart", "id":"7"}` with the escapes of its string literals.

use flamelake_pprof::DecodeError;

use crate::rows::{Label, Rows};

/// Parses labels up to the end of the list, or up to the first invalid entry.
pub(super) fn read(list: &str, rows: &mut Rows) -> Result<Vec<Label>, DecodeError> {
    let mut labels = Vec::new();
    let mut rest = list.trim_start().strip_prefix('{');
    while let Some((name, value, after)) = rest.and_then(pair) {
        labels.push(rows.label(&name, &value)?);
        rest = after.strip_prefix(',');
    }
    Ok(labels)
}

fn pair(text: &str) -> Option<(String, String, &str)> {
    let (name, rest) = word(text)?;
    let (value, rest) = word(rest.strip_prefix(':')?)?;
    Some((name, value, rest))
}

/// Reads a word, with or without quotes, and returns it with the rest of the text.
fn word(text: &str) -> Option<(String, &str)> {
    let text = text.trim_start();
    let Some(mut rest) = text.strip_prefix('"') else {
        let (bare, rest) = text.split_at(text.find([':', ',', '}'])?);
        return Some((bare.trim_end().to_owned(), rest));
    };
    let mut word = String::new();
    loop {
        let (plain, after) = rest.split_at(rest.find(['"', '\\'])?);
        word.push_str(plain);
        let Some(escape) = after.strip_prefix('\\') else { return Some((word, after[1..].trim_start())) };
        let letter = escape.chars().next()?;
        let digits = [('x', 2), ('u', 4), ('U', 8)].iter().find(|(own, _)| *own == letter).map_or(0, |(_, n)| *n);
        let (code, after) = escape[letter.len_utf8()..].split_at_checked(digits)?;
        word.push(match letter {
            _ if digits > 0 => char::from_u32(u32::from_str_radix(code, 16).ok()?)?,
            'n' => '\n',
            'r' => '\r',
            't' => '\t',
            other => other,
        });
        rest = after;
    }
}
