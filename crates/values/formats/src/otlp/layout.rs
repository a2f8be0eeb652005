//! Which layout a request has that does not say it: its wire types do.
//!
//! The specification gave new meanings to old numbers (`Sample` field 2: a length in 1.7, values in 1.8 and 1.9, attributes in 1.10), so a
//! request can decode under a layout that it does not have. The same number has another *wire type* in most, which is what is looked at
//! here. But a list of numbers may come packed or, as async-profiler writes it, number by number, and looks like a single number then. So
//! 1.7 is told by the fields of profiles, which differ in type however lists are written, and of the others only what holds for both
//! ways of writing counts. What stays open ([`Evidence::None`]) is settled by what the indexes point at.

use bytes::{Buf as _, Bytes};
use prost::encoding::{DecodeContext, WireType, decode_key, decode_varint, skip_field};

use super::wire::RawExport;

/// Field numbers of opentelemetry-proto's `profiles/v1development`, as tagged.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Layout {
    /// 1.7: no table of stacks, several types of values.
    V1_7,
    /// 1.8 and 1.9: `values = 2, attribute_indices = 3, link_index = 4`.
    V1_9,
    /// 1.10: `attribute_indices = 2, link_index = 3, values = 4`.
    V1_10,
}

/// What the wire types of a request say.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Evidence {
    /// Nothing, or this and that: 1.7 is ruled out if any sample was seen.
    None,
    Sure(Layout),
}

/// Looks at all profiles until one tells.
pub(super) fn evidence(raw: &RawExport) -> Evidence {
    let scopes = raw.resource_profiles.iter().flat_map(|resource| &resource.scope_profiles);
    let told = scopes.flat_map(|scope| &scope.profiles).find_map(|profile| of_profile(profile.clone()));
    told.map_or(Evidence::None, Evidence::Sure)
}

/// The profile's own fields count before those of its samples.
fn of_profile(mut bytes: Bytes) -> Option<Layout> {
    let mut by_samples = None;
    while bytes.has_remaining() {
        let (tag, wire_type) = decode_key(&mut bytes).ok()?;
        match (tag, wire_type) {
            // Indexes of locations, the duration and the type of the period of 1.7. Later 3 is a fixed time, 5 and 6 are the period.
            (3, WireType::LengthDelimited | WireType::Varint)
            | (5, WireType::Varint)
            | (6, WireType::LengthDelimited) => {
                return Some(Layout::V1_7);
            }
            (2, WireType::LengthDelimited) => {
                let sample = message(&mut bytes)?;
                by_samples = by_samples.or_else(|| Fields::of(sample)?.layout());
            }
            _ => skip_field(wire_type, tag, &mut bytes, DecodeContext::default()).ok()?,
        }
    }
    by_samples
}

/// How a field of a sample came.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
enum Came {
    #[default]
    Not,
    /// As a number.
    Once,
    /// As a number, again and again: a list that is not packed.
    Often,
    Packed,
}

impl Came {
    fn again(self, wire_type: WireType) -> Self {
        match (wire_type, self) {
            (WireType::LengthDelimited, _) => Self::Packed,
            (_, Self::Not) => Self::Once,
            _ => Self::Often,
        }
    }

    fn is_list(self) -> bool {
        matches!(self, Self::Often | Self::Packed)
    }
}

/// The fields 2 to 6 of a sample.
#[derive(Default)]
struct Fields([Came; 5]);

impl Fields {
    fn of(mut bytes: Bytes) -> Option<Self> {
        let mut fields = Self::default();
        while bytes.has_remaining() {
            let (tag, wire_type) = decode_key(&mut bytes).ok()?;
            if let Some(came) = (tag as usize).checked_sub(2).and_then(|at| fields.0.get_mut(at)) {
                *came = came.again(wire_type);
            }
            skip_field(wire_type, tag, &mut bytes, DecodeContext::default()).ok()?;
        }
        Some(fields)
    }

    fn layout(&self) -> Option<Layout> {
        let [two, three, four, five, six] = self.0;
        // Only 1.7 has a sixth; where its profile named no locations, only moments tell.
        if six != Came::Not {
            return Some(Layout::V1_7);
        }
        // A link is one number, however lists are written.
        if three.is_list() {
            return Some(Layout::V1_9);
        }
        if four.is_list() {
            return Some(Layout::V1_10);
        }
        // A sample without moments has values, in 2 or in 4.
        match (two, four) {
            (Came::Not, Came::Once) if five == Came::Not => return Some(Layout::V1_10),
            (Came::Once | Came::Often | Came::Packed, Came::Not) if five == Came::Not => return Some(Layout::V1_9),
            _ => {}
        }
        // Who packs one list packs all: a single number is a link then.
        let packs = two == Came::Packed || five == Came::Packed;
        match (three, four) {
            (Came::Once, _) if packs => Some(Layout::V1_10),
            (_, Came::Once) if packs => Some(Layout::V1_9),
            _ => None,
        }
    }
}

fn message(bytes: &mut Bytes) -> Option<Bytes> {
    let length = usize::try_from(decode_varint(bytes).ok()?).ok()?;
    (length <= bytes.remaining()).then(|| bytes.split_to(length))
}
