//! Repairs the text in a JSON document, so that one broken name does not cost the whole document.
//!
//! A name that was cut inside a character arrives as invalid UTF-8, or as the escape of half a UTF-16 surrogate pair. The JSON parser
//! refuses both.

use std::borrow::Cow;

use crate::text_repair::repair_text;

/// The length of an escape such as `\ud83d`.
const ESCAPE_BYTES: usize = 6;

/// [Repairs](repair_text) invalid UTF-8, and replaces unpaired surrogates by U+FFFD.
pub fn repair_json(json: &[u8]) -> Cow<'_, str> {
    replace_unpaired_surrogates(repair_text(json))
}

/// Replaces each escape of an unpaired surrogate by that of U+FFFD.
pub fn replace_unpaired_surrogates(mut json: Cow<'_, str>) -> Cow<'_, str> {
    let mut from = 0;
    while let Some(distance) = json.as_bytes().get(from..).and_then(|rest| memchr::memchr(b'\\', rest)) {
        let at = from + distance;
        from = match read_escape(&json, at) {
            Some(0xd800..0xdc00) if matches!(read_escape(&json, at + ESCAPE_BYTES), Some(0xdc00..0xe000)) => {
                at + 2 * ESCAPE_BYTES
            }
            Some(0xd800..0xe000) => {
                json.to_mut().replace_range(at..at + ESCAPE_BYTES, r"\ufffd");
                at + ESCAPE_BYTES
            }
            // The escaped character can be another backslash.
            _ => at + 2,
        };
    }
    json
}

fn read_escape(json: &str, at: usize) -> Option<u16> {
    let digits = json.get(at..at + ESCAPE_BYTES)?.strip_prefix(r"\u")?;
    u16::from_str_radix(digits, 16).ok()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn broken_characters_are_replaced_and_whole_ones_stay() {
        for (json, text) in [
            (&b"\"pool-\xe8\xae\""[..], "pool-%E8%AE"),
            (br#""a\ud83d""#, "a\u{fffd}"),
            (br#""\uDCE8\ud83d\ud83d\ude00""#, "\u{fffd}\u{fffd}\u{1f600}"),
            (br#""C:\\ud83d\u00e4""#, "C:\\ud83dä"),
        ] {
            assert_eq!(serde_json::from_str::<String>(&repair_json(json)).unwrap(), text);
        }
        assert_eq!(repair_json("\\ä\\".as_bytes()), "\\ä\\");
    }
}
