//! Converts text files to UTF-8 for all formats. It handles byte-order marks, UTF-16 and UTF-32, and all kinds of line ending.

use std::borrow::Cow;

use flamelake_model::text_repair::repair_text;

/// Number of leading bytes that are inspected to decide whether a body without a byte-order mark is
/// text, and in which encoding.
const INSPECTED_BYTES: usize = 4096;
/// Minimum number of code units for detecting UTF-16. Fewer could match by accident.
const UTF16_UNITS_MIN: usize = 3;

/// Decodes a file as text. Invalid bytes are replaced.
pub(crate) fn text(body: &[u8]) -> Cow<'_, str> {
    match body {
        [0xff, 0xfe, 0, 0, rest @ ..] => utf32(rest, u32::from_le_bytes),
        [0, 0, 0xfe, 0xff, rest @ ..] => utf32(rest, u32::from_be_bytes),
        [0xff, 0xfe, rest @ ..] => utf16(rest, u16::from_le_bytes),
        [0xfe, 0xff, rest @ ..] => utf16(rest, u16::from_be_bytes),
        [0xef, 0xbb, 0xbf, rest @ ..] => repair_text(rest),
        _ if is_utf16(body, u16::from_le_bytes) => utf16(body, u16::from_le_bytes),
        _ if is_utf16(body, u16::from_be_bytes) => utf16(body, u16::from_be_bytes),
        _ => repair_text(body),
    }
}

/// Whether a body is text in a supported encoding. Binary formats have zeros or other control characters in their first length fields.
pub(crate) fn is_text(body: &[u8]) -> bool {
    if body.starts_with(&[0xff, 0xfe]) || body.starts_with(&[0xfe, 0xff]) || body.starts_with(&[0, 0, 0xfe, 0xff]) {
        return true;
    }
    if is_utf16(body, u16::from_le_bytes) || is_utf16(body, u16::from_be_bytes) {
        return true;
    }
    let start = &body[..body.len().min(INSPECTED_BYTES)];
    // Tolerate some control characters. Captured output may contain terminal colours and form feeds, and a name may contain a stray byte.
    let odd = start.iter().filter(|byte| is_control(**byte)).count();
    !start.contains(&0) && odd * 64 <= start.len()
}

fn is_control(byte: u8) -> bool {
    (byte < b' ' && !matches!(byte, b'\t' | b'\n' | b'\r' | 0x0c | 0x1b)) || byte == 0x7f
}

/// Detects UTF-16 without a byte-order mark. It accepts only Latin-1 characters, which covers nearly all source code.
fn is_utf16(body: &[u8], unit: fn([u8; 2]) -> u16) -> bool {
    // In UTF-16 text with only Latin-1 characters, one byte of each pair is zero. Any other input nearly always fails this check within two
    // pairs.
    let (pairs, _) = body[..body.len().min(INSPECTED_BYTES)].as_chunks();
    pairs.len() >= UTF16_UNITS_MIN
        && pairs.iter().all(|pair| matches!(unit(*pair), 0x09 | 0x0a | 0x0d | 0x20..=0x7e | 0xa0..=0xff))
}

fn utf16(body: &[u8], unit: fn([u8; 2]) -> u16) -> Cow<'static, str> {
    let (pairs, rest) = body.as_chunks();
    let units = char::decode_utf16(pairs.iter().map(|pair| unit(*pair)));
    let mut text: String = units.map(|c| c.unwrap_or(char::REPLACEMENT_CHARACTER)).collect();
    text.extend((!rest.is_empty()).then_some(char::REPLACEMENT_CHARACTER));
    Cow::Owned(text)
}

fn utf32(body: &[u8], unit: fn([u8; 4]) -> u32) -> Cow<'static, str> {
    let (units, _) = body.as_chunks();
    let chars = units.iter().map(|four| char::from_u32(unit(*four)).unwrap_or(char::REPLACEMENT_CHARACTER));
    Cow::Owned(chars.collect())
}

/// Iterates over lines with their numbers from 1, without trailing blanks. A line ends with LF, CR LF or CR. Any line may start with a
/// byte-order mark, because files get concatenated.
pub(crate) fn lines(text: &str) -> impl Iterator<Item = (usize, &str)> {
    let bytes = text.as_bytes();
    let mut start = 0;
    let next = move || {
        if start >= bytes.len() {
            return None;
        }
        let end = memchr::memchr2(b'\n', b'\r', &bytes[start..]).map_or(bytes.len(), |found| start + found);
        let line = &text[start..end];
        start = end + if bytes[end..].starts_with(b"\r\n") { 2 } else { 1 };
        Some(line.strip_prefix('\u{feff}').unwrap_or(line).trim_end_matches([' ', '\t']))
    };
    (1..).zip(std::iter::from_fn(next))
}

/// Truncates user input to a length that an error message can quote.
pub(crate) fn truncate_for_error(text: &str) -> &str {
    &text[..text.floor_char_boundary(64)]
}

#[cfg(test)]
mod tests {
    use super::*;

    fn with_mark(text: &str, le: bool) -> Vec<u8> {
        let bytes = |unit: u16| if le { unit.to_le_bytes() } else { unit.to_be_bytes() };
        format!("\u{feff}{text}").encode_utf16().flat_map(bytes).collect()
    }

    #[test]
    fn every_encoding_is_the_same_text() {
        const TEXT: &str = "main;wörk 5\r\nmain 3";
        let utf32 = |bytes: fn(u32) -> [u8; 4]| -> Vec<u8> {
            format!("\u{feff}{TEXT}").chars().flat_map(|c| bytes(c.into())).collect()
        };
        let le = with_mark(TEXT, true);
        let be = with_mark(TEXT, false);
        let bodies = [
            TEXT.as_bytes().to_vec(),
            format!("\u{feff}{TEXT}").into_bytes(),
            le[2..].to_vec(),
            be[2..].to_vec(),
            le,
            be,
            utf32(u32::to_le_bytes),
            utf32(u32::to_be_bytes),
        ];
        for body in bodies {
            assert!(is_text(&body), "{body:?}");
            assert_eq!(text(&body), TEXT, "{body:?}");
        }
        assert_eq!(text(b"caf\xe9;a 1"), "caf%E9;a 1");
        assert_eq!(text(&with_mark("a", true)[..3]), "\u{fffd}");
    }

    #[test]
    fn formats_of_bytes_are_no_text() {
        for body in [&b"\x00\x00\x01\x01a\x00\x00"[..], b"\x0a\x04\x08\x01\x10\x02", b"\x07text", b"FLR\0"] {
            assert!(!is_text(body), "{body:?}");
        }
        assert!(is_text(b"main;\x1b[31mred\x1b[0m 5\n"));
    }

    #[test]
    fn lines_end_in_many_ways() {
        let seen: Vec<_> = lines("a 1\r\nb 2  \r\u{feff}c 3\t\n\n d").collect();
        assert_eq!(seen, [(1, "a 1"), (2, "b 2"), (3, "c 3"), (4, ""), (5, " d")]);
        assert_eq!(lines("").count(), 0);
    }
}
