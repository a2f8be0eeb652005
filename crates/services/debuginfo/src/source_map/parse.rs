//! Reads the positions of a source map (ECMA-426).
//!
//! Only the fields that describe positions are validated. Bundlers add other content, such as source files with invalid characters, which
//! must not cause a map to be refused.

use std::borrow::Cow;
use std::ops::Range;

use hashbrown::HashMap;
use serde::Deserialize;
use serde_json::Value;
use serde_json::value::RawValue;

use super::declarations::{Declaration, SourceText};
use super::footprint::estimate_parsed_bytes;
use crate::convert::charge_memory;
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
    #[serde(borrow)]
    mappings: Option<Mappings<'a>>,
    #[serde(borrow)]
    sections: Option<Vec<Section<'a>>>,
}

/// The encoded positions. They are most of a file, and are read from it without a copy.
#[derive(Debug, Deserialize)]
struct Mappings<'a>(#[serde(borrow)] Cow<'a, str>);

#[derive(Deserialize)]
struct Section<'a> {
    offset: Offset,
    #[serde(borrow)]
    map: RawMap<'a>,
}

#[derive(Clone, Copy, Debug, Default, Deserialize)]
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

/// Receives the positions of a map, one by one.
pub(super) type PositionVisitor<'a> = dyn FnMut(Position) -> Result<(), SymbolTableConversionError> + 'a;

/// A map, or one section of an index map.
#[derive(Debug)]
struct Part<'a> {
    mappings: Mappings<'a>,
    offset: Offset,
    /// The part's `sourceRoot`. It is not joined with the sources in advance, because it can be much longer than they are.
    root: String,
    sources: Range<usize>,
    names: Range<usize>,
}

/// A parsed source map, with all its sections. Its positions are decoded when they are visited, because there can be millions.
#[derive(Debug, Default)]
pub(super) struct SourceMap<'a> {
    parts: Vec<Part<'a>>,
    sources: Vec<String>,
    /// The text of each source that has one, by its index.
    texts: HashMap<usize, SourceText>,
    names: Vec<String>,
}

impl<'a> SourceMap<'a> {
    pub(super) fn parse(file: &'a [u8]) -> Result<Self, SymbolTableConversionError> {
        // Skip the optional `)]}` line before the JSON, which contains no opening brace.
        let json = &file[file.iter().position(|byte| *byte == b'{').unwrap_or(0)..];
        charge_memory(estimate_parsed_bytes(json) as u64)?;
        let raw = serde_json::from_slice(json).map_err(|error| unreadable(&error.to_string()))?;
        let mut map = Self::default();
        map.add(raw, Offset::default()).map_err(unreadable)?;
        Ok(map)
    }

    /// Visits the positions, sorted by line and column. Bundlers write them in that order. Only other maps need memory to sort them.
    pub(super) fn visit_positions(&self, visit: &mut PositionVisitor<'_>) -> Result<(), SymbolTableConversionError> {
        let place = |position: &Position| (position.line, position.column);
        let mut count = 0;
        let mut last_place = (0, 0);
        let mut is_sorted = true;
        self.decode_positions(&mut |position| {
            count += 1;
            is_sorted &= last_place <= place(&position);
            last_place = place(&position);
            Ok(())
        })?;
        if is_sorted {
            return self.decode_positions(visit);
        }
        // The sort needs a buffer of up to the same size.
        charge_memory((2 * count * size_of::<Position>()) as u64)?;
        let mut positions = Vec::with_capacity(count);
        self.decode_positions(&mut |position| {
            positions.push(position);
            Ok(())
        })?;
        positions.sort_by_key(place);
        positions.into_iter().try_for_each(visit)
    }

    /// Returns the path of a position's source, unless it has none or a very long one.
    pub(super) fn source_of(&self, position: &Position) -> Option<Cow<'_, str>> {
        let source = position.source as usize;
        let is_usable = |path: &str| (1..=super::TEXT_BYTES_MAX).contains(&path.len());
        let path = self.sources.get(source).filter(|path| is_usable(path))?;
        let part = &self.parts[self.parts.partition_point(|part| part.sources.end <= source)];
        Some(below_root(&part.root, path)).filter(|path| is_usable(path))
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
    fn add(&mut self, raw: RawMap<'a>, offset: Offset) -> Result<(), &'static str> {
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
        let to_text = |name: Value| if let Value::String(text) = name { text } else { String::new() };
        self.sources.extend(raw.sources.into_iter().flatten().map(Option::unwrap_or_default));
        self.names.extend(raw.names.into_iter().flatten().map(to_text));
        if let Some(list) = raw.sources_content {
            self.add_texts(first_source, list);
        }
        let sources = first_source..self.sources.len();
        let names = first_name..self.names.len();
        self.parts.push(Part { mappings, offset, root, sources, names });
        Ok(())
    }

    /// Visits the positions in the order of the file.
    fn decode_positions(&self, visit: &mut PositionVisitor<'_>) -> Result<(), SymbolTableConversionError> {
        for part in &self.parts {
            // A segment of `mappings` has up to five numbers: generated column, source file, source line, source column and name. Each is
            // a delta to the previous value of the same field, so keep running sums.
            let mut sums = [0_i64; 5];
            for (line, segments) in (0..).zip(part.mappings.0.split(';')) {
                sums[0] = 0;
                for segment in segments.split(',').filter(|segment| !segment.is_empty()) {
                    visit(part.decode_segment(line, segment, &mut sums).map_err(unreadable)?)?;
                }
            }
        }
        Ok(())
    }
}

impl Part<'_> {
    fn decode_segment(&self, line: u32, segment: &str, sums: &mut [i64; 5]) -> Result<Position, &'static str> {
        let count = add_numbers(segment, sums)?;
        let number = |at: usize| u32::try_from(sums[at]).map_err(|_| "a position is negative or too large");
        let Offset { line, column } = self.offset.shift(line, number(0)?);
        let mut position = Position { line, column, source_line: 0, source_column: 0, source: NONE, name: NONE };
        if count >= 4 {
            position.source = to_index(number(1)?, &self.sources)?;
            position.source_line = number(2)?;
            position.source_column = number(3).unwrap_or(u32::MAX);
        }
        if count == 5 {
            position.name = to_index(number(4)?, &self.names)?;
        }
        Ok(position)
    }
}

fn unreadable(why: &str) -> SymbolTableConversionError {
    SymbolTableConversionError::SourceMap(why.to_owned())
}

fn below_root<'a>(root: &str, path: &'a str) -> Cow<'a, str> {
    if root.is_empty() || path.starts_with('/') || path.contains("://") {
        return path.into();
    }
    [root.strip_suffix('/').unwrap_or(root), path].join("/").into()
}

/// Converts the number of a source or name within its part to its index in the whole map.
fn to_index(number: u32, own: &Range<usize>) -> Result<u32, &'static str> {
    let index = own.start + number as usize;
    if own.contains(&index) {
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
        let mut shown = Vec::new();
        let visited = map.visit_positions(&mut |at| {
            let source = map.source_of(&at).unwrap_or("-".into());
            shown.push(format!(
                "{}:{} {source}:{} {}",
                at.line,
                at.column,
                at.source_line,
                map.name_of(&at).unwrap_or("-")
            ));
            Ok(())
        });
        visited.map(|()| shown).map_err(|error| error.to_string())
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
