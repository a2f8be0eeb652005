//! Reads text files that users edit, such as settings, tokens and passwords.

use std::io::{Error, ErrorKind, Result};
use std::path::Path;

/// Reads a file as UTF-8, or as UTF-16 with a byte-order mark, which is what PowerShell writes. A line that ends in CR alone gets LF
/// instead.
pub fn read_text(path: &Path) -> Result<String> {
    let text = decode(&std::fs::read(path)?)?;
    Ok(text.split("\r\n").map(|part| part.replace('\r', "\n")).collect::<Vec<_>>().join("\r\n"))
}

/// Removes the blank lines around a secret that was read from a file, and the final line break that editors add. Spaces on the lines of the
/// secret are kept.
pub fn trim_blank_lines(text: &str) -> &str {
    let first = text.len() - text.trim_start().len();
    let start = text[..first].rfind('\n').map_or(0, |at| at + 1);
    let last = text.trim_end().len().max(start);
    let end = text[last..].find(['\r', '\n']).map_or(text.len(), |at| last + at);
    &text[start..end]
}

fn decode(bytes: &[u8]) -> Result<String> {
    match bytes {
        [0xff, 0xfe, rest @ ..] => utf16(rest, u16::from_le_bytes),
        [0xfe, 0xff, rest @ ..] => utf16(rest, u16::from_be_bytes),
        [0xef, 0xbb, 0xbf, rest @ ..] => utf8(rest),
        all => utf8(all),
    }
}

fn utf8(bytes: &[u8]) -> Result<String> {
    match std::str::from_utf8(bytes) {
        Ok(text) => Ok(text.to_owned()),
        Err(error) => {
            let line = 1 + bytes[..error.valid_up_to()].iter().filter(|byte| **byte == b'\n').count();
            Err(not_text(format!("line {line} is not UTF-8: save the file as UTF-8")))
        }
    }
}

fn utf16(bytes: &[u8], unit: fn([u8; 2]) -> u16) -> Result<String> {
    let (pairs, rest) = bytes.as_chunks();
    let text: std::result::Result<String, _> = char::decode_utf16(pairs.iter().map(|pair| unit(*pair))).collect();
    match text {
        Ok(text) if rest.is_empty() => Ok(text),
        _ => {
            Err(not_text("the file has a UTF-16 byte-order mark but is not valid UTF-16: save it as UTF-8".to_owned()))
        }
    }
}

fn not_text(why: String) -> Error {
    Error::new(ErrorKind::InvalidData, why)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn read(bytes: &[u8]) -> std::result::Result<String, String> {
        let path = std::env::temp_dir().join(format!("flamelake-text-{}-{:p}", std::process::id(), bytes));
        std::fs::write(&path, bytes).unwrap();
        let text = read_text(&path).map_err(|error| error.to_string());
        std::fs::remove_file(&path).unwrap();
        text
    }

    #[test]
    fn encodings_of_windows_are_read() {
        let text = "target: all # Größe 📈\r\n";
        let marked = format!("\u{feff}{text}");
        assert_eq!(read(text.as_bytes()).unwrap(), text);
        assert_eq!(read(marked.as_bytes()).unwrap(), text);
        assert_eq!(read(&marked.encode_utf16().flat_map(u16::to_le_bytes).collect::<Vec<_>>()).unwrap(), text);
        assert_eq!(read(&marked.encode_utf16().flat_map(u16::to_be_bytes).collect::<Vec<_>>()).unwrap(), text);
    }

    #[test]
    fn a_line_can_end_in_cr() {
        assert_eq!(read(b"# tokens\ra\r\nb\r\r").unwrap(), "# tokens\na\r\nb\n\n");
    }

    #[test]
    fn blank_lines_are_not_part_of_a_secret() {
        for (text, secret) in
            [("a\n  \n", "a"), (" \r\n a b \r\n\t", " a b "), ("a\n\nb\n", "a\n\nb"), ("\n", ""), ("", "")]
        {
            assert_eq!(trim_blank_lines(text), secret, "{text:?}");
        }
    }

    #[test]
    fn other_encodings_are_refused_with_the_line() {
        assert_eq!(read(b"a: 1\nb: Gr\xf6\xdfe\n").unwrap_err(), "line 2 is not UTF-8: save the file as UTF-8");
        assert!(read(b"\xff\xfea\0b").unwrap_err().contains("save it as UTF-8"));
    }
}
