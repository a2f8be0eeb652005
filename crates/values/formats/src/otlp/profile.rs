//! One profile of an OTLP request. Its samples are scanned into flat lists, because decoding would allocate up to three lists for each.

use std::ops::Range;

use bytes::Bytes;
use flamelake_pprof::reader::{ProtobufErrorMessage, ProtobufReader, WIRE_TYPE_FIXED64};
use prost::Message;

use super::budget::MemoryBudget;
use super::wire::ValueType;

const SAMPLES: u32 = 2;
const STACK_INDEX: u32 = 1;
const TIMESTAMPS: u32 = 5;
/// The most memory that one byte of a list of indexes can need, because lists grow by doubling.
const BYTES_PER_LIST_BYTE: usize = 2 * size_of::<i32>();

/// The numbers of the fields that have moved since opentelemetry-proto 1.8.
#[derive(Clone, Copy)]
pub(super) struct FieldNumbers {
    /// The attributes of a profile serve only to tell the versions apart, so they are read only in the newest.
    profile_attributes: Option<u32>,
    attributes: u32,
    link_index: u32,
    values: u32,
}

impl FieldNumbers {
    pub(super) const V1_9: Self = Self { profile_attributes: None, values: 2, attributes: 3, link_index: 4 };
    pub(super) const V1_10: Self = Self { profile_attributes: Some(11), attributes: 2, link_index: 3, values: 4 };
}

/// The fields that apply to all samples of a profile.
#[derive(Clone, PartialEq, Message)]
pub(super) struct Header {
    #[prost(message, optional, tag = "1")]
    pub(super) sample_type: Option<ValueType>,
    #[prost(fixed64, tag = "3")]
    pub(super) time_unix_nano: u64,
    #[prost(uint64, tag = "4")]
    pub(super) duration_nano: u64,
    #[prost(message, optional, tag = "5")]
    pub(super) period_type: Option<ValueType>,
    #[prost(int64, tag = "6")]
    pub(super) period: i64,
}

/// A profile whose indexes are not checked yet.
#[derive(Debug, Default, PartialEq)]
pub(super) struct Profile {
    pub(super) header: Header,
    pub(super) attribute_indices: Vec<i32>,
    pub(super) samples: Vec<Sample>,
    /// The attributes of all samples.
    sample_attributes: Vec<i32>,
}

#[derive(Debug, PartialEq)]
pub(super) struct Sample {
    pub(super) stack_index: i32,
    pub(super) link_index: i32,
    pub(super) events: Events,
    attributes: Range<usize>,
}

/// What is kept of the events of a sample. Each has a value, a timestamp, or both.
#[derive(Clone, Copy, Debug, Default, PartialEq)]
pub(super) struct Events {
    sum: Option<i64>,
    timestamps: i64,
    pub(super) first_unix_nano: Option<u64>,
}

impl Events {
    pub(super) fn new(values: &[i64], timestamps: &[u64]) -> Self {
        let mut events = Self::default();
        for value in values {
            events.add_value(*value);
        }
        for timestamp in timestamps {
            events.add_timestamp(*timestamp);
        }
        events
    }

    /// Returns the sum of the values. Without values, each timestamp counts as 1. `None` if there is no event.
    pub(super) fn total(&self) -> Option<i64> {
        self.sum.or((self.timestamps > 0).then_some(self.timestamps))
    }

    fn add_value(&mut self, value: i64) {
        self.sum = Some(self.sum.unwrap_or_default().saturating_add(value));
    }

    fn add_timestamp(&mut self, unix_nano: u64) {
        self.timestamps += 1;
        self.first_unix_nano = Some(self.first_unix_nano.map_or(unix_nano, |first| first.min(unix_nano)));
    }
}

impl Profile {
    /// Creates a profile without samples.
    pub(super) fn new(header: Header) -> Self {
        Self { header, ..Self::default() }
    }

    /// Reads a message `Profile` of opentelemetry-proto 1.8 or later.
    pub(super) fn scan(bytes: &Bytes, numbers: FieldNumbers, budget: &impl MemoryBudget) -> Result<Self, String> {
        let describe = |error: ProtobufErrorMessage| format!("cannot decode a profile: {error}");
        let mut profile = Self::new(budget.decode(bytes.clone())?);
        let (samples, list_bytes) = measure_lists(bytes, numbers).map_err(describe)?;
        budget.take(samples * size_of::<Sample>() + list_bytes * BYTES_PER_LIST_BYTE)?;
        profile.samples.reserve_exact(samples);
        profile.sample_attributes.reserve_exact(list_bytes / 4);
        profile.scan_lists(bytes, numbers).map_err(describe)?;
        Ok(profile)
    }

    fn scan_lists(&mut self, bytes: &[u8], numbers: FieldNumbers) -> Result<(), ProtobufErrorMessage> {
        let mut reader = ProtobufReader::new(bytes);
        while !reader.is_empty() {
            match reader.read_tag()? {
                (SAMPLES, wire_type) => self.scan_sample(reader.nested_message(wire_type)?, numbers)?,
                (field, wire_type) if Some(field) == numbers.profile_attributes => {
                    reader.repeated_varints(wire_type, |index| self.attribute_indices.push(index as i32))?
                }
                (field, wire_type) => reader.skip(field, wire_type)?,
            }
        }
        Ok(())
    }

    fn scan_sample(
        &mut self,
        mut entry: ProtobufReader<'_>,
        numbers: FieldNumbers,
    ) -> Result<(), ProtobufErrorMessage> {
        let first = self.sample_attributes.len();
        let (mut stack_index, mut link_index) = (0, 0);
        let mut events = Events::default();
        while !entry.is_empty() {
            let (field, wire_type) = entry.read_tag()?;
            match field {
                STACK_INDEX => stack_index = entry.varint_field(wire_type)? as i32,
                TIMESTAMPS => scan_timestamps(&mut entry, wire_type, &mut events)?,
                _ if field == numbers.attributes => {
                    entry.repeated_varints(wire_type, |index| self.sample_attributes.push(index as i32))?
                }
                _ if field == numbers.link_index => link_index = entry.varint_field(wire_type)? as i32,
                _ if field == numbers.values => entry.repeated_varints(wire_type, |it| events.add_value(it as i64))?,
                _ => entry.skip(field, wire_type)?,
            }
        }
        self.samples.push(Sample { stack_index, link_index, events, attributes: first..self.sample_attributes.len() });
        Ok(())
    }

    pub(super) fn add_sample(&mut self, stack_index: i32, link_index: i32, attributes: &[i32], events: Events) {
        let first = self.sample_attributes.len();
        self.sample_attributes.extend_from_slice(attributes);
        self.samples.push(Sample { stack_index, link_index, events, attributes: first..self.sample_attributes.len() });
    }

    /// Returns the indexes of the attributes of one of this profile's samples.
    pub(super) fn attributes_of(&self, sample: &Sample) -> &[i32] {
        &self.sample_attributes[sample.attributes.clone()]
    }
}

/// Returns the number of a profile's samples, and the bytes of the fields that can hold indexes.
fn measure_lists(bytes: &[u8], numbers: FieldNumbers) -> Result<(usize, usize), ProtobufErrorMessage> {
    let mut reader = ProtobufReader::new(bytes);
    let (mut samples, mut list_bytes) = (0, 0);
    while !reader.is_empty() {
        let (field, wire_type) = reader.read_tag()?;
        let before = reader.rest.len();
        reader.skip(field, wire_type)?;
        samples += usize::from(field == SAMPLES);
        if field == SAMPLES || Some(field) == numbers.profile_attributes {
            list_bytes += before - reader.rest.len();
        }
    }
    Ok((samples, list_bytes))
}

/// Reads one timestamp, or a packed list of them.
fn scan_timestamps(
    entry: &mut ProtobufReader<'_>,
    wire_type: u8,
    events: &mut Events,
) -> Result<(), ProtobufErrorMessage> {
    let bytes = if wire_type == WIRE_TYPE_FIXED64 { entry.take(8)? } else { entry.nested_message(wire_type)?.rest };
    let (timestamps, []) = bytes.as_chunks::<8>() else { return Err("a timestamp is cut off") };
    for timestamp in timestamps {
        events.add_timestamp(u64::from_le_bytes(*timestamp));
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use proptest::collection::vec;
    use proptest::prelude::*;

    use super::*;
    use crate::otlp::tests::Unlimited;
    use crate::otlp::wire;

    fn any_profile() -> impl Strategy<Value = wire::Profile> {
        let lists = (vec(any::<i32>(), 0..3), vec(any::<i64>(), 0..3), vec(any::<u64>(), 0..3));
        let sample = (any::<(i32, i32)>(), lists).prop_map(
            |((stack_index, link_index), (attribute_indices, values, timestamps_unix_nano))| wire::Sample {
                stack_index,
                attribute_indices,
                link_index,
                values,
                timestamps_unix_nano,
            },
        );
        (vec(sample, 0..5), vec(any::<i32>(), 0..3), any::<(u64, i64)>()).prop_map(
            |(samples, attribute_indices, (time_unix_nano, period))| wire::Profile {
                samples,
                attribute_indices,
                time_unix_nano,
                period,
                ..wire::Profile::default()
            },
        )
    }

    fn from_message(message: wire::Profile) -> Profile {
        let wire::Profile {
            sample_type,
            samples,
            time_unix_nano,
            duration_nano,
            period_type,
            period,
            attribute_indices,
        } = message;
        let header = Header { sample_type, time_unix_nano, duration_nano, period_type, period };
        let mut profile = Profile { attribute_indices, ..Profile::new(header) };
        for sample in samples {
            let events = Events {
                sum: sample.values.into_iter().reduce(i64::saturating_add),
                timestamps: sample.timestamps_unix_nano.len() as i64,
                first_unix_nano: sample.timestamps_unix_nano.into_iter().min(),
            };
            profile.add_sample(sample.stack_index, sample.link_index, &sample.attribute_indices, events);
        }
        profile
    }

    proptest! {
        #[test]
        fn the_scan_agrees_with_prost_also_after_a_byte_has_changed(
            sent in any_profile(),
            change in proptest::option::of(any::<(prop::sample::Index, u8)>()),
        ) {
            let mut bytes = sent.encode_to_vec();
            if let Some((at, byte)) = change.filter(|_| !bytes.is_empty()) {
                *at.get_mut(&mut bytes) = byte;
            }
            let bytes = Bytes::from(bytes);
            let scanned = Profile::scan(&bytes, FieldNumbers::V1_10, &Unlimited);
            if let Ok(decoded) = wire::Profile::decode(bytes) {
                prop_assert_eq!(scanned, Ok(from_message(decoded)));
            }
        }
    }
}
