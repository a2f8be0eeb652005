//! OTLP profiles (`opentelemetry.proto.collector.profiles.v1development`) to series of tables (docs/compatibility/ingest.md#otlp).
//!
//! The specification is in development and has changed its field numbers without changing its name. A request may say by a header that it has
//! the newest layout; else its wire types tell (`layout.rs`). The older ones are then brought into the newest, and only that one
//! is converted.

mod budget;
mod wire;
mod layout;
mod index;
mod check;
mod assemble;
mod older;
mod json;
mod json_request;
mod attributes;
mod kind;
mod convert;

use flamelake_model::StatusError;

use self::assemble::assemble;
pub use self::budget::MemoryBudget;
use self::check::check;
use self::layout::{Evidence, Layout};
use self::wire::{Export, Profile};
pub use self::wire::{ExportResponse, PartialSuccess, RawExport};
use crate::Decoded;

/// Decodes all profiles of a request. `is_newest` is true if the request's header states the newest layout.
///
/// # Errors
/// `invalid_argument` with the cause. A request is refused as a whole.
pub fn decode(
    raw: &RawExport,
    is_newest: bool,
    now_ns: i64,
    budget: &impl MemoryBudget,
) -> Result<Decoded, StatusError> {
    let series = read(raw, is_newest, budget).and_then(|export| convert::series(&export, now_ns));
    series.map(Decoded::from).map_err(|error| StatusError::invalid_argument(format!("invalid OTLP profiles: {error}")))
}

/// The layout that the wire types tell, or the newest that fits; the error is that of the one that was meant.
fn read(raw: &RawExport, is_newest: bool, budget: &impl MemoryBudget) -> Result<Export, String> {
    if raw.resource_profiles.is_empty() {
        return Err("the request has no resource profiles".to_owned());
    }
    if raw.dictionary.is_none() {
        return Err("the request has no dictionary".to_owned());
    }
    if is_newest && raw.told == wire::TOLD_1_7 {
        return Err("its names are those of opentelemetry-proto 1.7, not of version 1 as its header says".to_owned());
    }
    let evidence = match raw.told {
        _ if is_newest => Evidence::Sure(Layout::V1_10),
        wire::TOLD_1_7 => Evidence::Sure(Layout::V1_7),
        wire::TOLD_1_10 => Evidence::Sure(Layout::V1_10),
        _ => layout::evidence(raw),
    };
    match evidence {
        Evidence::Sure(Layout::V1_7) => older::v1_7(raw, budget),
        Evidence::Sure(Layout::V1_9) => older::v1_9(raw, budget),
        Evidence::Sure(Layout::V1_10) => newest(raw, budget),
        Evidence::None => undecided(raw, budget),
    }
}

/// Field 2 of the samples are attributes of 1.10, or values of 1.9, and nothing else tells. A dictionary holds what is used, so they are
/// attributes if without them some attribute would be nobody's.
fn undecided(raw: &RawExport, budget: &impl MemoryBudget) -> Result<Export, String> {
    match newest(raw, budget) {
        Ok(export) if attributes_elsewhere(&export) => older::v1_9(raw, budget).or(Ok(export)),
        Ok(export) => Ok(export),
        Err(error) => older::v1_9(raw, budget).map_err(|_| error),
    }
}

/// Whether mappings, locations and profiles name every attribute, so that samples need name none.
fn attributes_elsewhere(export: &Export) -> bool {
    let Some(tables) = &export.dictionary else { return false };
    let mut named = vec![false; tables.attribute_table.len()];
    let profiles = export.resource_profiles.iter().flat_map(|resource| &resource.scope_profiles);
    let lists = (tables.mapping_table.iter().map(|mapping| &mapping.attribute_indices))
        .chain(tables.location_table.iter().map(|location| &location.attribute_indices))
        .chain(profiles.flat_map(|scope| &scope.profiles).map(|profile| &profile.attribute_indices));
    for index in lists.flatten() {
        if let Some(named) = usize::try_from(*index).ok().and_then(|index| named.get_mut(index)) {
            *named = true;
        }
    }
    named.iter().skip(1).all(|named| *named)
}

fn newest(raw: &RawExport, budget: &impl MemoryBudget) -> Result<Export, String> {
    let dictionary = raw.dictionary.clone().ok_or("the request has no dictionary")?;
    let export = assemble(raw, budget.decode(dictionary)?, |_, bytes| Ok(vec![budget.decode::<Profile>(bytes)?]))?;
    check(&export, budget)?;
    Ok(export)
}

#[cfg(test)]
mod tests;
