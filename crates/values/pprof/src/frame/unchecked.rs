//! The string table of a normalised profile (`ProfileFrame`) while it is being built. UTF-8 is validated once at the end, which is several
//! times faster than validating each string.

use flamelake_model::text_repair::repair_text;

use super::{StringRef, StringTable};

/// Concatenated strings that may not be valid UTF-8.
#[derive(Clone, Debug, Default)]
pub(crate) struct UncheckedStrings {
    bytes: Vec<u8>,
    ends: Vec<u32>,
}

impl UncheckedStrings {
    /// Makes room for more strings and bytes.
    pub(crate) fn reserve(&mut self, strings: usize, bytes: usize) {
        self.ends.reserve(strings);
        self.bytes.reserve(bytes);
    }

    /// Appends a string and returns its index.
    #[inline]
    pub(crate) fn push(&mut self, text: impl AsRef<[u8]>) -> StringRef {
        self.bytes.extend_from_slice(text.as_ref());
        self.ends.push(self.bytes.len() as u32);
        (self.ends.len() - 1) as u32
    }

    /// Converts to a validated table with the same indexes. Invalid UTF-8 is replaced.
    pub(crate) fn check(self) -> StringTable {
        let Self { bytes, ends } = self;
        let bytes = match String::from_utf8(bytes) {
            Ok(text) if ends.iter().all(|end| text.is_char_boundary(*end as usize)) => {
                return StringTable { text, ends };
            }
            Ok(text) => text.into_bytes(),
            Err(error) => error.into_bytes(),
        };
        let mut table = StringTable::default();
        let mut start = 0;
        for end in ends {
            table.push(&repair_text(&bytes[start..end as usize]));
            start = end as usize;
        }
        table
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn check(texts: &[&[u8]], expected: &[&str]) {
        let mut strings = UncheckedStrings::default();
        for text in texts {
            strings.push(text);
        }
        assert_eq!(strings.check().iter().collect::<Vec<_>>(), expected);
    }

    #[test]
    fn each_text_is_utf8_by_itself() {
        check(&[b"", "größe".as_bytes(), b"a"], &["", "größe", "a"]);
        check(&[b"a\xff", b"b"], &["a%FF", "b"]);
        check(&[b"a\xc3", b"\xb6b"], &["a\u{fffd}", "%B6b"]);
    }
}
