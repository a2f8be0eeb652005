//! Converts the layout of opentelemetry-proto 1.7 to the newest. It differs in these ways:
//!
//! - It has no stack table. A sample refers to a range of the profile's location indexes.
//! - Attributes have their keys inline.
//! - Index 0 is a real link, mapping or function. A missing link or mapping is an absent field.
//! - A profile may have several sample types.

use bytes::Bytes;
use prost::Message;

use super::assemble::{Export, assemble};
use super::budget::MemoryBudget;
use super::check::{LOCATIONS_MAX, check};
use super::dictionary::Dictionary;
use super::profile::{Events, Header, Profile};
use super::wire::{Attribute, Function, KeyValue, Line, Link, Mapping, UndecodedExportRequest, ValueType};

/// Maximum number of sample types in one profile.
const TYPES_MAX: usize = 32;

#[derive(Clone, PartialEq, Message)]
#[prost(prost_path = "flamelake_pprof::repairing_prost")]
pub(super) struct Dictionary7 {
    #[prost(message, repeated, tag = "1")]
    pub(super) mapping_table: Vec<Mapping>,
    #[prost(message, repeated, tag = "2")]
    pub(super) location_table: Vec<Location7>,
    #[prost(message, repeated, tag = "3")]
    pub(super) function_table: Vec<Function>,
    #[prost(message, repeated, tag = "4")]
    pub(super) link_table: Vec<Link>,
    #[prost(string, repeated, tag = "5")]
    pub(super) string_table: Vec<String>,
    #[prost(message, repeated, tag = "6")]
    pub(super) attribute_table: Vec<KeyValue>,
}

#[derive(Clone, PartialEq, Message)]
pub(super) struct Location7 {
    #[prost(int32, optional, tag = "1")]
    pub(super) mapping_index: Option<i32>,
    #[prost(uint64, tag = "2")]
    pub(super) address: u64,
    #[prost(message, repeated, tag = "3")]
    pub(super) lines: Vec<Line>,
}

#[derive(Clone, PartialEq, Message)]
pub(super) struct Profile7 {
    #[prost(message, repeated, tag = "1")]
    pub(super) sample_types: Vec<ValueType>,
    #[prost(message, repeated, tag = "2")]
    pub(super) samples: Vec<Sample7>,
    #[prost(int32, repeated, tag = "3")]
    pub(super) location_indices: Vec<i32>,
    #[prost(uint64, tag = "4")]
    pub(super) time_nanos: u64,
    #[prost(uint64, tag = "5")]
    pub(super) duration_nanos: u64,
    #[prost(message, optional, tag = "6")]
    pub(super) period_type: Option<ValueType>,
    #[prost(int64, tag = "7")]
    pub(super) period: i64,
}

#[derive(Clone, PartialEq, Message)]
pub(super) struct Sample7 {
    #[prost(int32, tag = "1")]
    pub(super) locations_start_index: i32,
    #[prost(int32, tag = "2")]
    pub(super) locations_length: i32,
    #[prost(int64, repeated, tag = "3")]
    pub(super) values: Vec<i64>,
    #[prost(int32, repeated, tag = "4")]
    pub(super) attribute_indices: Vec<i32>,
    #[prost(int32, optional, tag = "5")]
    pub(super) link_index: Option<i32>,
    #[prost(uint64, repeated, tag = "6")]
    pub(super) timestamps_unix_nano: Vec<u64>,
}

/// Decodes and validates a request that uses the field numbers of OTLP 1.7.
pub(super) fn v1_7<'a>(raw: &'a UndecodedExportRequest, budget: &impl MemoryBudget) -> Result<Export<'a>, String> {
    let dictionary = budget.decode(raw.dictionary_bytes().clone())?;
    let mut locations = 0_usize;
    let export =
        assemble(raw, dictionary7(dictionary), |tables, bytes| profiles7(tables, bytes, &mut locations, budget));
    check(export, budget)
}

/// Converts the dictionary of an OTLP 1.7 request to the newest form. The indexes of functions, links and mappings grow by one, because
/// later versions reserve index 0 for "not set".
fn dictionary7(tables: Dictionary7) -> Dictionary<'static> {
    let Dictionary7 { mapping_table, location_table, function_table, link_table, mut string_table, attribute_table } =
        tables;
    let mut attribute = |attribute: KeyValue| {
        string_table.push(attribute.key);
        Attribute { key_strindex: index(string_table.len() - 1), value: attribute.value }
    };
    let attribute_table = attribute_table.into_iter().map(&mut attribute).collect();
    let nameless = |index: i32| {
        let function = usize::try_from(index).ok().and_then(|index| function_table.get(index));
        function.is_some_and(|function| function.name_strindex == 0)
    };
    let line = |line: Line| Line {
        function_index: if nameless(line.function_index) { 0 } else { line.function_index.saturating_add(1) },
        ..line
    };
    let mut tables = Dictionary::default();
    for Location7 { mapping_index, address, lines } in location_table {
        let mapping_index = mapping_index.map_or(0, |index| index.saturating_add(1));
        tables.add_location(mapping_index, address, lines.into_iter().map(line));
    }
    tables.add_stack(&[]);
    tables.mapping_table = std::iter::once(Mapping::default()).chain(mapping_table).collect();
    tables.function_table = std::iter::once(Function::default()).chain(function_table).collect();
    tables.link_table = std::iter::once(Link::default()).chain(link_table).collect();
    tables.string_table = string_table.into_iter().map(Into::into).collect();
    tables.attribute_table = attribute_table;
    tables
}

/// Converts a 1.7 profile into one profile per sample type.
fn profiles7(
    tables: &mut Dictionary<'_>,
    bytes: Bytes,
    locations: &mut usize,
    budget: &impl MemoryBudget,
) -> Result<Vec<Profile>, String> {
    let profile: Profile7 = budget.decode(bytes)?;
    let stacks = profile.samples.iter().map(|sample| add_stack7(tables, &profile, sample, locations));
    let stacks = stacks.collect::<Result<Vec<i32>, String>>()?;
    let types = profile.sample_types.len();
    let one = |(at, sample_type): (usize, &ValueType)| {
        let mut of_type = Profile::new(Header {
            sample_type: Some(sample_type.clone()),
            time_unix_nano: profile.time_nanos,
            duration_nano: profile.duration_nanos,
            period_type: profile.period_type.clone(),
            period: profile.period,
        });
        for (sample, stack_index) in profile.samples.iter().zip(&stacks) {
            let values = if types == 1 { &sample.values[..] } else { sample.values.get(at..=at).unwrap_or_default() };
            let events = Events::new(values, &sample.timestamps_unix_nano);
            let link_index = sample.link_index.map_or(0, |index| index.saturating_add(1));
            of_type.add_sample(*stack_index, link_index, &sample.attribute_indices, events);
        }
        of_type
    };
    if types == 0 {
        return Err("sample type is missing: each OTLP profile must set `sample_type`".to_owned());
    }
    if types > TYPES_MAX {
        return Err(format!(
            "an OTLP profile has {types} sample types, the limit is {TYPES_MAX}: send fewer sample types per profile"
        ));
    }
    Ok(profile.sample_types.iter().enumerate().map(one).collect())
}

/// Adds the stack of a sample to the dictionary, and returns its index.
fn add_stack7(
    tables: &mut Dictionary<'_>,
    profile: &Profile7,
    sample: &Sample7,
    locations: &mut usize,
) -> Result<i32, String> {
    let range = usize::try_from(sample.locations_start_index).ok().zip(usize::try_from(sample.locations_length).ok());
    let range = range.and_then(|(start, length)| profile.location_indices.get(start..start.checked_add(length)?));
    let range =
        range.ok_or("a sample of an OTLP 1.7 profile refers to a range outside the profile's `location_indices`")?;
    *locations += range.len();
    if *locations > LOCATIONS_MAX {
        return Err(format!(
            "the samples of the OTLP request have more than {LOCATIONS_MAX} locations in total: send smaller requests"
        ));
    }
    Ok(index(tables.add_stack(range)))
}

/// Converts a table index to `i32`. It always fits, because a table has fewer entries than the request has bytes.
fn index(index: usize) -> i32 {
    i32::try_from(index).unwrap_or(i32::MAX)
}
