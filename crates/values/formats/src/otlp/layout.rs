//! Detects which *layout* an OTLP request uses, that is, which version's numbering of protobuf fields.
//!
//! The specification has reused field numbers. For example, field 2 of `Sample` is a length in 1.7, values in 1.8 and 1.9, and attributes
//! in 1.10. A request may therefore decode without error under the wrong layout. In most cases, however, the field has a different protobuf
//! *wire type*, which reveals the version.
//!
//! A list of numbers may be packed, or written number by number as async-profiler does. A short unpacked list looks like a single number.
//! So 1.7 is detected by the fields of `Profile`, whose wire types differ from later versions whether or not lists are packed. The later
//! layouts are distinguished only by rules that hold for both packed and unpacked lists. If that is inconclusive ([`Evidence::None`]), the
//! caller decides by checking which table entries the indexes would refer to in each layout.

use flamelake_pprof::reader::{ProtobufReader, WIRE_TYPE_LENGTH_DELIMITED, WIRE_TYPE_VARINT};

use super::wire::UndecodedExportRequest;

/// The field numbering of `profiles/v1development` in a release of opentelemetry-proto.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Layout {
    /// The field numbering of OTLP 1.7, which has no stack table and allows several sample types per profile.
    V1_7,
    /// The field numbering of OTLP 1.8 and 1.9. The fields of a sample are `values = 2, attribute_indices = 3, link_index = 4`.
    V1_9,
    /// The field numbering of OTLP 1.10 and later. The fields of a sample are `attribute_indices = 2, link_index = 3, values = 4`.
    V1_10,
}

/// What the protobuf wire types in a request reveal about the OTLP version that the request was written in.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Evidence {
    /// The wire types fit more than one OTLP version. If the request has at least one sample, it is not version 1.7, which would have been
    /// detected.
    None,
    Certain(Layout),
}

/// Detects which OTLP version's field numbers a request uses. The first profile whose protobuf wire types fit only one version decides.
pub(super) fn evidence(raw: &UndecodedExportRequest) -> Evidence {
    let scopes = raw.resource_profiles.iter().flat_map(|resource| &resource.scope_profiles);
    let layout =
        scopes.flat_map(|scope| &scope.profiles).find_map(|profile| profile_layout(ProtobufReader::new(profile)));
    layout.map_or(Evidence::None, Evidence::Certain)
}

/// Detects which OTLP version's field numbers one encoded profile uses. The fields of the `Profile` message take precedence over the fields
/// of its samples.
fn profile_layout(mut profile: ProtobufReader<'_>) -> Option<Layout> {
    let mut by_samples = None;
    while !profile.is_empty() {
        let (tag, wire_type) = profile.read_tag().ok()?;
        match (tag, wire_type) {
            // In 1.7, fields 3, 5 and 6 are the location indexes, the duration and the period type.
            // In later versions they are a fixed64 time, the period type and the period, which have
            // other wire types.
            (3, WIRE_TYPE_LENGTH_DELIMITED | WIRE_TYPE_VARINT)
            | (5, WIRE_TYPE_VARINT)
            | (6, WIRE_TYPE_LENGTH_DELIMITED) => {
                return Some(Layout::V1_7);
            }
            (2, WIRE_TYPE_LENGTH_DELIMITED) => {
                let sample = profile.nested_message(wire_type).ok()?;
                by_samples = by_samples.or_else(|| SampleFields::of(sample)?.layout());
            }
            _ => profile.skip(tag, wire_type).ok()?,
        }
    }
    by_samples
}

/// How a field of a sample is encoded.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
enum FieldEncoding {
    #[default]
    Absent,
    /// A single number.
    Single,
    /// Several separate numbers, which form an unpacked list.
    Repeated,
    Packed,
}

impl FieldEncoding {
    fn add_occurrence(self, wire_type: u8) -> Self {
        match (wire_type, self) {
            (WIRE_TYPE_LENGTH_DELIMITED, _) => Self::Packed,
            (_, Self::Absent) => Self::Single,
            _ => Self::Repeated,
        }
    }

    fn is_list(self) -> bool {
        matches!(self, Self::Repeated | Self::Packed)
    }
}

/// The encodings of fields 2 to 6 of a sample.
#[derive(Default)]
struct SampleFields([FieldEncoding; 5]);

impl SampleFields {
    fn of(mut sample: ProtobufReader<'_>) -> Option<Self> {
        let mut fields = Self::default();
        while !sample.is_empty() {
            let (tag, wire_type) = sample.read_tag().ok()?;
            if let Some(encoding) = (tag as usize).checked_sub(2).and_then(|at| fields.0.get_mut(at)) {
                *encoding = encoding.add_occurrence(wire_type);
            }
            sample.skip(tag, wire_type).ok()?;
        }
        Some(fields)
    }

    fn layout(&self) -> Option<Layout> {
        let [two, three, four, five, six] = self.0;
        // Only the samples of OTLP 1.7 have a field 6, the timestamps. A 1.7 profile is usually recognised earlier, by its location
        // indexes. This check catches one that has no location indexes.
        if six != FieldEncoding::Absent {
            return Some(Layout::V1_7);
        }
        // The link index is field 4 in OTLP 1.9 and field 3 in 1.10, and it is never a list. A list in either field therefore rules out one
        // version.
        if three.is_list() {
            return Some(Layout::V1_9);
        }
        if four.is_list() {
            return Some(Layout::V1_10);
        }
        // A sample without timestamps must have values, which are field 2 in 1.9 and field 4 in 1.10.
        match (two, four) {
            (FieldEncoding::Absent, FieldEncoding::Single) if five == FieldEncoding::Absent => {
                return Some(Layout::V1_10);
            }
            (FieldEncoding::Single | FieldEncoding::Repeated | FieldEncoding::Packed, FieldEncoding::Absent)
                if five == FieldEncoding::Absent =>
            {
                return Some(Layout::V1_9);
            }
            _ => {}
        }
        // An encoder that packs one list packs all lists. If this sample has a packed list, a field with a single unpacked number is
        // therefore not a list. It must be the link index, whose field number reveals the OTLP version.
        let packs = two == FieldEncoding::Packed || five == FieldEncoding::Packed;
        match (three, four) {
            (FieldEncoding::Single, _) if packs => Some(Layout::V1_10),
            (_, FieldEncoding::Single) if packs => Some(Layout::V1_9),
            _ => None,
        }
    }
}
