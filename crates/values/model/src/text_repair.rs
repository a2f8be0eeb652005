//! The one rule for text in profiles that is not UTF-8.
//!
//! The real encoding is unknown. If all invalid bytes became U+FFFD, two names of equal length in Windows-1251 would be one function.

use std::borrow::Cow;
use std::fmt::Write as _;

/// Reads bytes as UTF-8, and writes each invalid byte in hexadecimal, as in `%E9`. That form needs no escaping in JSON or in selectors.
///
/// If the only fault is that the last character is cut off, as in a thread name of Linux, that character becomes U+FFFD.
#[inline]
pub fn repair_text(bytes: &[u8]) -> Cow<'_, str> {
    match str::from_utf8(bytes) {
        Ok(text) => Cow::Borrowed(text),
        Err(error) if error.error_len().is_none() => String::from_utf8_lossy(bytes),
        Err(_) => Cow::Owned(escape_invalid_bytes(bytes)),
    }
}

#[cold]
fn escape_invalid_bytes(bytes: &[u8]) -> String {
    let mut text = String::with_capacity(bytes.len());
    for chunk in bytes.utf8_chunks() {
        text.push_str(chunk.valid());
        for byte in chunk.invalid() {
            write!(text, "%{byte:02X}").expect("writing to a String");
        }
    }
    text
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn other_encodings_keep_their_bytes_and_a_cut_character_is_replaced() {
        assert_eq!(repair_text("größe 5%".as_bytes()), "größe 5%");
        assert_eq!(repair_text(b"gr\xf6\xdfe"), "gr%F6%DFe");
        assert_eq!(repair_text(b"\xf6\xe5\xed\xe0"), "%F6%E5%ED%E0");
        assert_eq!(repair_text(&"größe".as_bytes()[..5]), "grö\u{fffd}");
    }
}
