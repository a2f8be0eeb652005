//! Decodes OTLP profiles (`opentelemetry.proto.collector.profiles.v1development`) into series (docs/compatibility/ingest.md#otlp).
//!
//! The specification is still in development, and has changed its protobuf field numbers without changing its package name. Each numbering
//! is called a *layout* here. A request can declare the newest layout in a header. Otherwise `layout.rs` detects the layout from the wire
//! types of the fields. Older layouts are first converted to the newest, so the rest of the code handles only that one.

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
pub use self::wire::{OtlpExportResponse, OtlpPartialSuccess, UndecodedExportRequest};
use crate::DecodedRequestBody;

/// Decodes all profiles of an OTLP request. `force_schema_v1_10` is true if a header of the request declares the newest version of the
/// OTLP profiles schema, 1.10. Otherwise the version is inferred from the request.
///
/// # Errors
/// `invalid_argument` with the cause. A request is refused as a whole.
pub fn decode_export_request(
    request: &UndecodedExportRequest,
    force_schema_v1_10: bool,
    now_ns: i64,
    budget: &impl MemoryBudget,
) -> Result<DecodedRequestBody, StatusError> {
    read(request, force_schema_v1_10, budget)
        .and_then(|export| convert::series(&export, now_ns))
        .map_err(|error| StatusError::invalid_argument(format!("invalid OTLP profiles: {error}")))
}

/// Decodes the request in the version of the OTLP schema that it declares, or that its fields indicate. If the version is unclear, 1.10 and
/// 1.9 are tried. If both fail, the error for 1.10 is returned.
fn read(raw: &UndecodedExportRequest, is_newest: bool, budget: &impl MemoryBudget) -> Result<Export, String> {
    if raw.resource_profiles.is_empty() {
        return Err("the request has no resource profiles: its field `resource_profiles` is empty".to_owned());
    }
    if raw.dictionary.is_none() {
        return Err("the OTLP request has no dictionary. Use an exporter that sends the `dictionary` field, which holds the profiles' strings and stacks"
            .to_owned());
    }
    if is_newest && raw.json_layout == wire::JSON_LAYOUT_1_7 {
        return Err("the request uses the field names of opentelemetry-proto 1.7, but the header \
             OTLP-Profiles-Development-Version selects a newer schema: remove that header, or update the exporter"
            .to_owned());
    }
    let evidence = match raw.json_layout {
        _ if is_newest => Evidence::Certain(Layout::V1_10),
        wire::JSON_LAYOUT_1_7 => Evidence::Certain(Layout::V1_7),
        wire::JSON_LAYOUT_1_10 => Evidence::Certain(Layout::V1_10),
        _ => layout::evidence(raw),
    };
    match evidence {
        Evidence::Certain(Layout::V1_7) => older::v1_7(raw, budget),
        Evidence::Certain(Layout::V1_9) => older::v1_9(raw, budget),
        Evidence::Certain(Layout::V1_10) => decode_newest(raw, budget),
        Evidence::None => decode_ambiguous(raw, budget),
    }
}

/// Decodes a request that could be in either opentelemetry-proto 1.10 or 1.9. Field 2 of a sample holds attribute indexes in 1.10, but
/// values in 1.9.
///
/// A request's dictionary contains only attributes that are used. If some attribute is not used by any mapping, location or profile, a
/// sample must refer to it, so the request is 1.10.
fn decode_ambiguous(raw: &UndecodedExportRequest, budget: &impl MemoryBudget) -> Result<Export, String> {
    match decode_newest(raw, budget) {
        Ok(export) if are_attributes_used_elsewhere(&export) => older::v1_9(raw, budget).or(Ok(export)),
        Ok(export) => Ok(export),
        Err(error) => older::v1_9(raw, budget).map_err(|_| error),
    }
}

/// Whether every entry of the attribute table is referenced by a mapping, a location or a profile. If not, the samples must be what refers
/// to the remaining entries.
fn are_attributes_used_elsewhere(export: &Export) -> bool {
    let Some(tables) = &export.dictionary else { return false };
    let mut referenced = vec![false; tables.attribute_table.len()];
    let profiles = export.resource_profiles.iter().flat_map(|resource| &resource.scope_profiles);
    let lists = (tables.mapping_table.iter().map(|mapping| &mapping.attribute_indices))
        .chain(tables.location_table.iter().map(|location| &location.attribute_indices))
        .chain(profiles.flat_map(|scope| &scope.profiles).map(|profile| &profile.attribute_indices));
    for index in lists.flatten() {
        if let Some(referenced) = usize::try_from(*index).ok().and_then(|index| referenced.get_mut(index)) {
            *referenced = true;
        }
    }
    // Skip entry 0 of the attribute table. In OTLP, that entry is a placeholder for "not set", so it may be unused.
    referenced.iter().skip(1).all(|referenced| *referenced)
}

fn decode_newest(raw: &UndecodedExportRequest, budget: &impl MemoryBudget) -> Result<Export, String> {
    let dictionary = raw
        .dictionary
        .clone()
        .ok_or("the OTLP request has no dictionary. Use an exporter that sends the `dictionary` field, which holds the profiles' strings and stacks")?;
    let export = assemble(raw, budget.decode(dictionary)?, |_, bytes| Ok(vec![budget.decode::<Profile>(bytes)?]))?;
    check(&export, budget)?;
    Ok(export)
}

#[cfg(test)]
mod tests;
