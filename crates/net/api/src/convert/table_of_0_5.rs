//! How release 0.5.0 asks for a table of functions, and sends one. This file serves only a rolling upgrade from that release, and back.
//!
//! It asks with a function series that has flags, and whose range is in the filter. In a table by service, each name is
//! `LENGTH:SERVICEFUNCTION`, with the length of the service's name.

use std::collections::BTreeMap;

use flamelake_call_tree::table::{FunctionTable, PackedRows};
use flamelake_model::StatusError;
use flamelake_query_model::query::{Query, kind};

use super::function_series::{function_match, malformed_columns};
use crate::flamelake::query::v1;
use crate::flamelake::query::v1::partial_query::{FunctionSeries, Kind};

/// The form in which a table of functions is sent to a querier.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum TableEncoding {
    /// With a column for the service.
    ByService,
    /// The form of release 0.5.0.
    OneColumn,
}

impl TableEncoding {
    /// Returns the form that the sender of `query` reads.
    pub fn accepted_by(query: Option<&v1::PartialQuery>) -> Self {
        let Some(query) = query else { return Self::OneColumn };
        if let Some(Kind::Filtered(filtered)) = &query.kind {
            return Self::accepted_by(filtered.query.as_deref());
        }
        if query.table.is_some() { Self::ByService } else { Self::OneColumn }
    }
}

/// Returns the kind that release 0.5.0 understands, and adds to `filter` what that needs.
pub(super) fn encode_query(table: &kind::Table, query: &Query, filter: &mut v1::SampleFilter) -> Kind {
    let range = query.selection.range;
    filter.within = Some(v1::sample_filter::Within { start_ms: range.start().0, end_ms: range.end().0 });
    let series = kind::FunctionSeries { functions: table.functions.clone(), group_by: Vec::new(), step_ms: 1 };
    Kind::FunctionSeries(FunctionSeries {
        as_sums: !table.is_by_service,
        as_sums_by_service: table.is_by_service,
        packs_sums: true,
        ..(&series).into()
    })
}

pub(super) fn asks_for_table(series: &FunctionSeries) -> bool {
    series.as_sums || series.as_sums_by_service
}

pub(super) fn decode_query(series: FunctionSeries) -> Result<kind::Table, StatusError> {
    if !series.packs_sums {
        return Err(StatusError::unimplemented(
            "a querier of release 0.4.0 or older asked for a table of functions: upgrade one minor release at a time",
        ));
    }
    Ok(kind::Table { functions: function_match(series.functions)?, is_by_service: series.as_sums_by_service })
}

/// Moves the range of a table from the filter to the selection.
pub(super) fn restore_range(query: &mut Query) {
    query.selection.range = query.filter.within.take().unwrap_or(query.selection.range);
}

pub(super) fn encode_table(table: FunctionTable) -> Vec<u8> {
    let mut all = PackedRows::default();
    let mut renamed = Vec::new();
    for (service, rows) in table.into_rows() {
        match service {
            None => all.merge(rows),
            Some(service) => renamed.extend(
                rows.unpack().iter().map(|(name, values)| (format!("{}:{service}{name}", service.len()), values)),
            ),
        }
    }
    all.merge(renamed.iter().map(|(name, values)| (name.as_str(), *values)).collect());
    all.into_bytes()
}

pub(super) fn decode_table(bytes: Vec<u8>, is_by_service: bool) -> Result<FunctionTable, StatusError> {
    let rows = PackedRows::try_from_bytes(bytes)?;
    if !is_by_service {
        return Ok(rows.into());
    }
    let rows = rows.unpack();
    let mut by_service = BTreeMap::<&str, Vec<_>>::new();
    for (name, values) in rows.iter() {
        let (service, function) = split_name(name).ok_or_else(malformed_columns)?;
        by_service.entry(service).or_default().push((function, values));
    }
    let mut table = FunctionTable::default();
    by_service.into_iter().for_each(|(service, rows)| table.add_rows(Some(service.into()), rows.into_iter().collect()));
    Ok(table)
}

fn split_name(name: &str) -> Option<(&str, &str)> {
    let (length, names) = name.split_once(':')?;
    names.split_at_checked(length.parse().ok()?)
}
