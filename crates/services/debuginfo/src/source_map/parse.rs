//! Reads the positions of a source map (ECMA-426).
//!
//! Only the fields that describe positions are validated. Bundlers add other content, such as source files with invalid characters, which
//! must not cause a map to be refused.

use hashbrown::HashMap;
use serde::Deserialize;
use serde_json::Value;
use serde_json::value::RawValue;

use super::declarations::{Declaration, SourceText};
use crate::error::SymbolTableConversionError;

/// Marks a position without a source, or without a name.
const NONE: u32 = u32::MAX;

/// The JSON form of a source map, or of an index map that consists of sections.
#[derive(Deserialize)]
struct RawMap<'a> {
    #[serde(rename = "sourceRoot")]
    source_root: Option<String>,
    sources: Option<Vec<Option<String>>>,
    #[serde(borrow, rename = "sourcesContent")]
    sources_content: Option<&'a RawValue>,
    /// The names are untyped values, because some tools write numbers instead of strings.
    names: Option<Vec<Value>>,
    mappings: Option<String>,
    #[serde(borrow)]
    sections: Option<Vec<Section<'a>>>,
}

#[derive(Deserialize)]
struct Section<'a> {
    offset: Offset,
    #[serde(borrow)]
    map: RawMap<'a>,
}

#[derive(Clone, Copy, Default, Deserialize)]
struct Offset {
    line: u32,
    column: u32,
}

impl Offset {
    /// Converts a position within a section to a position in the whole script. The column offset applies only to the section's first line.
    fn shift(self, line: u32, column: u32) -> Self {
        let column = if line == 0 { column.saturating_add(self.column) } else { column };
        Self { line: line.saturating_add(self.line), column }
    }
}

/// A position in the generated script, with the source position that it maps to. Lines and columns count from 0.
#[derive(Clone, Copy, Debug)]
pub(super) struct Position {
    pub(super) line: u32,
    pub(super) column: u32,
    pub(super) source_line: u32,
    source_column: u32,
    source: u32,
    name: u32,
}

/// A parsed source map, with all its sections merged.
#[derive(Debug, Default)]
pub(super) struct SourceMap {
    /// The positions, sorted by line and column.
    pub(super) positions: Vec<Position>,
    sources: Vec<String>,
    /// The text of each source that has one, by its index.
    texts: HashMap<usize, SourceText>,
    names: Vec<String>,
}

impl SourceMap {
    pub(super) fn parse(file: &[u8]) -> Result<Self, SymbolTableConversionError> {
        // Skip the optional `)]}` line before the JSON, which contains no opening brace.
        let start = file.iter().position(|byte| *byte == b'{').unwrap_or(0);
        let raw = serde_json::from_slice(&file[start..])
            .map_err(|error| SymbolTableConversionError::SourceMap(error.to_string()))?;
        let mut map = Self::default();
        map.add(raw, Offset::default()).map_err(|why| SymbolTableConversionError::SourceMap(why.to_owned()))?;
        map.positions.sort_by_key(|position| (position.line, position.column));
        Ok(map)
    }

    pub(super) fn source_of(&self, position: &Position) -> Option<&str> {
        self.sources.get(position.source as usize).map(String::as_str).filter(|path| !path.is_empty())
    }

    pub(super) fn name_of(&self, position: &Position) -> Option<&str> {
        self.names.get(position.name as usize).map(String::as_str)
    }

    pub(super) fn declaration_at(&self, position: &Position) -> Option<Declaration<'_>> {
        self.texts.get(&(position.source as usize))?.find_declaration(position.source_line, position.source_column)
    }

    fn add_texts(&mut self, first_source: usize, list: &RawValue) {
        let list: Vec<&RawValue> = serde_json::from_str(list.get()).unwrap_or_default();
        let read = |(at, json): (usize, &RawValue)| Some((at, SourceText::new(serde_json::from_str(json.get()).ok()?)));
        self.texts.extend((first_source..self.sources.len()).zip(list).filter_map(read));
    }

    /// Adds a map at `offset`, and recurses into its sections. The JSON parser limits the depth of the recursion.
    fn add(&mut self, raw: RawMap<'_>, offset: Offset) -> Result<(), &'static str> {
        if let Some(sections) = raw.sections {
            return sections
                .into_iter()
                .try_for_each(|it| self.add(it.map, offset.shift(it.offset.line, it.offset.column)));
        }
        let mappings = raw
            .mappings
            .ok_or("the source map has neither mappings nor sections: it needs the field `mappings` or `sections`")?;
        let first_source = self.sources.len();
        let first_name = self.names.len();
        let root = raw.source_root.filter(|root| root.len() <= super::TEXT_BYTES_MAX).unwrap_or_default();
        self.sources.extend(raw.sources.into_iter().flatten().map(|path| below_root(&root, path.unwrap_or_default())));
        self.names.extend(raw.names.into_iter().flatten().map(|name| name.as_str().unwrap_or_default().to_owned()));
        if let Some(list) = raw.sources_content {
            self.add_texts(first_source, list);
        }
        // A segment of `mappings` has up to five numbers: generated column, source file, source line, source column and name. Each is a
        // delta to the previous value of the same field, so keep running sums.
        let mut sums = [0_i64; 5];
        for (line, segments) in (0..).zip(mappings.split(';')) {
            sums[0] = 0;
            for segment in segments.split(',').filter(|segment| !segment.is_empty()) {
                let count = add_numbers(segment, &mut sums)?;
                let number = |at: usize| u32::try_from(sums[at]).map_err(|_| "a position is negative or too large");
                let Offset { line, column } = offset.shift(line, number(0)?);
                let mut position =
                    Position { line, column, source_line: 0, source_column: 0, source: NONE, name: NONE };
                if count >= 4 {
                    position.source = to_index(number(1)?, first_source, &self.sources)?;
                    position.source_line = number(2)?;
                    position.source_column = number(3).unwrap_or(u32::MAX);
                }
                if count == 5 {
                    position.name = to_index(number(4)?, first_name, &self.names)?;
                }
                self.positions.push(position);
            }
        }
        Ok(())
    }
}

fn below_root(root: &str, path: String) -> String {
    let is_absolute = path.starts_with('/') || path.contains("://");
    if root.is_empty() || path.is_empty() || is_absolute {
        return path;
    }
    format!("{}/{path}", root.strip_suffix('/').unwrap_or(root))
}

fn to_index(number: u32, first: usize, list: &[String]) -> Result<u32, &'static str> {
    let index = first + number as usize;
    if index < list.len() {
        Ok(index as u32)
    } else {
        Err("an entry of `mappings` refers to a source or name that is not listed in `sources` or `names`")
    }
}

/// Decodes the Base64 VLQ numbers of a segment, adds them to `sums`, and returns their count. Each digit holds five bits of a number,
/// lowest first, and a continuation bit. The lowest bit of a number is its sign.
fn add_numbers(segment: &str, sums: &mut [i64; 5]) -> Result<usize, &'static str> {
    const WRONG_COUNT: &str = "a segment of mappings does not have 1, 4 or 5 numbers";
    let mut count = 0;
    let mut bits = 0_i64;
    let mut shift = 0_u32;
    for byte in segment.bytes() {
        let digit = base64_digit(byte).ok_or("the field `mappings` has a character that is not Base64")?;
        // Check for overflow only if the digit is not zero, because a number may be padded with any number of zero digits.
        if digit & 31 != 0 {
            bits |= (shift <= 30)
                .then(|| i64::from(digit & 31) << shift)
                .ok_or("a number in the source map's `mappings` field is too large: generate the source map again")?;
        }
        shift = shift.saturating_add(5);
        if digit < 32 {
            let sum = sums.get_mut(count).ok_or(WRONG_COUNT)?;
            *sum = sum.saturating_add(if bits & 1 == 1 { -(bits >> 1) } else { bits >> 1 });
            count += 1;
            bits = 0;
            shift = 0;
        }
    }
    if shift == 0 && matches!(count, 1 | 4 | 5) { Ok(count) } else { Err(WRONG_COUNT) }
}

fn base64_digit(byte: u8) -> Option<u8> {
    match byte {
        b'A'..=b'Z' => Some(byte - b'A'),
        b'a'..=b'z' => Some(byte - b'a' + 26),
        b'0'..=b'9' => Some(byte - b'0' + 52),
        b'+' => Some(62),
        b'/' => Some(63),
        _ => None,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Writes each position as `line:column source:line name`.
    fn read(json: &str) -> Result<Vec<String>, String> {
        let map = SourceMap::parse(json.as_bytes()).map_err(|error| error.to_string())?;
        let show = |at: &Position| {
            let [source, name] = [map.source_of(at), map.name_of(at)].map(|text| text.unwrap_or("-"));
            format!("{}:{} {source}:{} {name}", at.line, at.column, at.source_line)
        };
        Ok(map.positions.iter().map(show).collect())
    }

    fn with_mappings(mappings: &str) -> String {
        format!(r#"{{"version": 3, "sources": ["a.ts", null], "names": ["f"], "mappings": "{mappings}"}}"#)
    }

    #[test]
    fn every_valid_form_of_positions_is_read() {
        let padded = format!("i{}A", "g".repeat(2000));
        for (mappings, expected) in [
            ("", &[][..]),
            (";;;", &[]),
            ("E", &["0:2 -:0 -"]),
            (&padded, &["0:1 -:0 -"]),
            ("AAEAA,gBADA;;CCAA", &["0:0 a.ts:2 f", "0:16 a.ts:1 -", "2:1 -:1 -"]),
            ("KAAA,HACA", &["0:2 a.ts:1 -", "0:5 a.ts:0 -"]),
            ("+/////DA+/////DA", &["0:2147483647 a.ts:2147483647 -"]),
        ] {
            assert_eq!(read(&with_mappings(mappings)).unwrap(), expected, "{mappings}");
        }
    }

    #[test]
    fn sections_are_joined() {
        let section =
            |line, column, map: &str| format!(r#"{{"offset": {{"line": {line}, "column": {column}}}, "map": {map}}}"#);
        let index = |sections: &[String]| format!(r#"{{"version": 3, "sections": [{}]}}"#, sections.join(","));
        let second = r#"{"sourceRoot": "src/", "sources": ["b.ts"], "names": ["g"], "mappings": "CAAAA;CACA"}"#;
        let nested = index(&[section(0, 5, second)]);
        let whole =
            index(&[section(0, 0, &with_mappings("AAAAA")), section(1, 0, &index(&[])), section(3, 10, &nested)]);
        assert_eq!(read(&whole).unwrap(), ["0:0 a.ts:0 f", "3:16 src/b.ts:0 g", "4:1 src/b.ts:1 -"]);
    }

    #[test]
    fn other_fields_are_not_judged() {
        let map =
            r#"{"sources": ["a.ts"], "sourcesContent": ["\ud83d"], "debugId": "x", "file": 1, "mappings": "AAAA"}"#;
        assert_eq!(read(&format!(")]}}'\n{map}")).unwrap(), ["0:0 a.ts:0 -"]);
    }

    #[test]
    fn a_damaged_map_is_refused_with_its_fault() {
        for (mappings, why) in [
            ("AA", "1, 4 or 5"),
            ("AAAAAA", "1, 4 or 5"),
            ("Ag", "1, 4 or 5"),
            ("D", "negative"),
            ("AEAA", "not listed"),
            ("AAAAC", "not listed"),
            ("gggggggC", "too large"),
            ("A=", "not Base64"),
        ] {
            assert!(read(&with_mappings(mappings)).unwrap_err().contains(why), "{mappings}");
        }
        assert!(read(r#"{"name": "package"}"#).unwrap_err().contains("neither mappings nor sections"));
    }
}
