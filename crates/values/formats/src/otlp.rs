//! Decodes OTLP profiles (`opentelemetry.proto.collector.profiles.v1development`) into series (docs/compatibility/ingest.md#otlp).
//!
//! The specification is still in development, and has changed its protobuf field numbers without changing its package name. Each numbering
//! is called a *layout* here. A request can declare the newest layout in a header. Otherwise `layout.rs` detects the layout from the wire
//! types of the fields. Older layouts are first converted to the newest, so the rest of the code handles only that one.

mod budget;
mod wire;
mod layout;
mod index;
mod dictionary;
mod profile;
mod check;
mod assemble;
mod older;
mod json;
mod json_request;
mod attributes;
mod kind;
mod named_lines;
mod copies;
mod convert;

use std::cmp::Ordering;

use flamelake_model::StatusError;

use self::assemble::{Export, assemble};
pub use self::budget::MemoryBudget;
use self::check::check;
use self::dictionary::Dictionary;
use self::layout::{Evidence, Layout};
use self::profile::{FieldNumbers, Profile};
pub use self::wire::{OtlpExportResponse, OtlpPartialSuccess, UndecodedExportRequest};
use crate::DecodedRequestBody;

/// Decodes all profiles of an OTLP request. `force_schema_v1_10` is true if a header of the request declares the newest version of the
/// OTLP profiles schema, 1.10. Otherwise the version is inferred from the request.
///
/// An invalid resource is listed in the result, and does not affect the others.
///
/// # Errors
/// `invalid_argument` with the cause, if the request as a whole is invalid or too large, or if all its resources are invalid.
pub fn decode_export_request(
    request: &UndecodedExportRequest,
    force_schema_v1_10: bool,
    now_ns: i64,
    budget: &impl MemoryBudget,
) -> Result<DecodedRequestBody, StatusError> {
    let mut scopes = request.resource_profiles.iter().flat_map(|resource| &resource.scope_profiles);
    if scopes.all(|scope| scope.profiles.is_empty()) {
        return Ok(DecodedRequestBody::default());
    }
    let invalid = |error: &str| StatusError::invalid_argument(format!("invalid OTLP profiles: {error}"));
    let decoded = read(request, force_schema_v1_10, budget).and_then(|export| convert::series(&export, now_ns));
    let decoded = decoded.map_err(|error| invalid(&error))?;
    match decoded.refused.first() {
        Some(first) if decoded.series.is_empty() && decoded.idle.is_empty() => Err(invalid(&first.message)),
        _ => Ok(decoded),
    }
}

/// Decodes the request in the version of the OTLP schema that it declares, or that its fields indicate. If the version is unclear, 1.10 and
/// 1.9 are tried. If both fail, the error for 1.10 is returned.
fn read<'a>(
    raw: &'a UndecodedExportRequest,
    is_newest: bool,
    budget: &impl MemoryBudget,
) -> Result<Export<'a>, String> {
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
        Evidence::Certain(Layout::V1_9) => scan(raw, FieldNumbers::V1_9, budget),
        Evidence::Certain(Layout::V1_10) => scan(raw, FieldNumbers::V1_10, budget),
        Evidence::None => decode_ambiguous(raw, budget),
    }
}

/// Decodes a request that could be in either opentelemetry-proto 1.10 or 1.9. Field 2 of a sample holds attribute indexes in 1.10, but
/// values in 1.9.
///
/// A request's dictionary contains only attributes that are used. If some attribute is not used by any mapping, location or profile, a
/// sample must refer to it, so the request is 1.10.
fn decode_ambiguous<'a>(raw: &'a UndecodedExportRequest, budget: &impl MemoryBudget) -> Result<Export<'a>, String> {
    let newest = scan(raw, FieldNumbers::V1_10, budget)?;
    let may_be_older = are_attributes_used_elsewhere(&newest);
    if newest.count_refused() == 0 && !may_be_older {
        return Ok(newest);
    }
    // One broken resource must not change how the others are read, so 1.9 wins a tie only if the attributes indicate it.
    let is_better = |older: &Export<'_>| match older.count_refused().cmp(&newest.count_refused()) {
        Ordering::Less => true,
        Ordering::Equal => may_be_older && older.count_refused() < older.resources.len(),
        Ordering::Greater => false,
    };
    Ok(scan(raw, FieldNumbers::V1_9, budget).ok().filter(is_better).unwrap_or(newest))
}

/// Whether every entry of the attribute table is referenced by a mapping, a location or a profile. If not, the samples must be what refers
/// to the remaining entries.
fn are_attributes_used_elsewhere(export: &Export<'_>) -> bool {
    let tables = &export.dictionary;
    let mut referenced = vec![false; tables.attribute_table.len()];
    let profiles = export.resources.iter().flat_map(|resource| resource.scopes.iter().flatten());
    let lists = (tables.mapping_table.iter().map(|mapping| &mapping.attribute_indices[..]))
        .chain(tables.locations().map(|location| location.attribute_indices))
        .chain(profiles.flat_map(|scope| &scope.profiles).map(|profile| &profile.attribute_indices[..]));
    for index in lists.flatten() {
        if let Some(referenced) = usize::try_from(*index).ok().and_then(|index| referenced.get_mut(index)) {
            *referenced = true;
        }
    }
    // Skip entry 0 of the attribute table. In OTLP, that entry is a placeholder for "not set", so it may be unused.
    referenced.iter().skip(1).all(|referenced| *referenced)
}

/// Decodes and validates a request of opentelemetry-proto 1.8 or later.
fn scan<'a>(
    raw: &'a UndecodedExportRequest,
    numbers: FieldNumbers,
    budget: &impl MemoryBudget,
) -> Result<Export<'a>, String> {
    let dictionary = Dictionary::scan(raw.dictionary_bytes(), budget)?;
    check(assemble(raw, dictionary, |_, bytes| Ok(vec![Profile::scan(&bytes, numbers, budget)?])), budget)
}

#[cfg(test)]
mod tests;
