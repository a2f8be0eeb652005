//! Estimates the memory that the JSON of a source map takes once it is parsed, so that it can be reserved first.
//!
//! A factor on the file's size cannot do that. Three bytes of a list can become a hundred, while `mappings` is not copied at all.

/// An entry of a list, with its allocation and the spare room of a list that grows by doubling.
const VALUE_BYTES: usize = 160;
/// A section of an index map.
const OBJECT_BYTES: usize = 512;
/// The start of a line in a source text.
const LINE_BYTES: usize = 8;

/// Returns an upper bound of the memory, in bytes.
pub(super) fn estimate_parsed_bytes(json: &[u8]) -> usize {
    let mut bytes = 0;
    let mut rest = json;
    let mut is_mappings = false;
    while let Some((first, after)) = rest.split_first() {
        rest = after;
        match first {
            b',' | b'[' => bytes += VALUE_BYTES,
            b'{' => bytes += OBJECT_BYTES,
            b'"' => {
                let (length, escapes) = measure_string(rest);
                // A string with escapes is decoded into a buffer first, and then copied.
                let copies = if escapes > 0 { 2 } else { usize::from(!is_mappings) };
                bytes += copies * length + escapes * LINE_BYTES;
                rest = rest.get(length + 1..).unwrap_or_default();
                is_mappings = &after[..length] == b"mappings" && rest.trim_ascii_start().starts_with(b":");
            }
            _ => {}
        }
    }
    bytes
}

/// Returns the length of a string up to its closing quote, and the number of its escapes.
fn measure_string(text: &[u8]) -> (usize, usize) {
    let mut length = 0;
    let mut escapes = 0;
    while let Some(byte) = text.get(length).filter(|byte| **byte != b'"') {
        let is_escape = usize::from(*byte == b'\\');
        escapes += is_escape;
        length += 1 + is_escape;
    }
    (length.min(text.len()), escapes)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn lists_count_by_their_entries_and_mappings_cost_nothing() {
        let map = |sources: usize, segments: usize| {
            let sources = vec![r#""a""#; sources].join(",");
            format!(r#"{{"sources": [{sources}], "mappings": "{}"}}"#, "AAAA,".repeat(segments))
        };
        let estimate = |json: String| estimate_parsed_bytes(json.as_bytes());
        assert_eq!(estimate(map(1, 100_000)), estimate(map(1, 1)));
        assert!(estimate(map(1000, 1)) > 1000 * VALUE_BYTES);
        assert_eq!(estimate(r#""a\"b\"#.to_owned()), 2 * 5 + 2 * LINE_BYTES, "a file may end anywhere");
    }
}
