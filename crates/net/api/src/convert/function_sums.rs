//! Converts tables of functions to and from `flamelake.query.v1`.

use flamelake_model::StatusError;
use flamelake_model::function_sums::{PackedFunctionSums, SelfAndTotalByFunction};

use super::function_series::malformed_columns;
use crate::flamelake::query::v1;
use crate::flamelake::query::v1::partial_query::Kind;
use crate::flamelake::query::v1::partial_result;

/// The form in which a table of functions is sent to a querier.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum FunctionSumsEncoding {
    /// Columns with whole names. Queriers up to release 0.4.0 read only these.
    Columns,
    /// The bytes of [`PackedFunctionSums`].
    Packed,
}

impl FunctionSumsEncoding {
    /// Returns the best encoding that the sender of `query` can read.
    pub fn accepted_by(query: Option<&v1::PartialQuery>) -> Self {
        match query.and_then(|query| query.kind.as_ref()) {
            Some(Kind::FunctionSeries(series)) if series.packs_sums => Self::Packed,
            Some(Kind::Filtered(filtered)) => Self::accepted_by(filtered.query.as_deref()),
            _ => Self::Columns,
        }
    }

    pub(super) fn encode(self, table: PackedFunctionSums) -> partial_result::Result {
        match self {
            Self::Columns => partial_result::Result::FunctionSums((&table.unpack()).into()),
            Self::Packed => partial_result::Result::PackedFunctionSums(table.into_bytes().into()),
        }
    }
}

impl From<&SelfAndTotalByFunction> for partial_result::FunctionSums {
    fn from(table: &SelfAndTotalByFunction) -> Self {
        Self {
            names: table.iter().map(|(name, _)| name).collect(),
            name_lengths: table.iter().map(|(name, _)| name.len() as u32).collect(),
            self_values: table.iter().map(|(_, [own, _])| own).collect(),
            totals: table.iter().map(|(_, [_, total])| total).collect(),
        }
    }
}

impl TryFrom<partial_result::FunctionSums> for SelfAndTotalByFunction {
    type Error = StatusError;

    fn try_from(columns: partial_result::FunctionSums) -> Result<Self, StatusError> {
        let partial_result::FunctionSums { names, name_lengths, self_values, totals } = columns;
        let mut rest = names.as_str();
        let mut rows = Vec::with_capacity(name_lengths.len());
        if [self_values.len(), totals.len()] != [name_lengths.len(); 2] {
            return Err(malformed_columns());
        }
        for (length, (own, total)) in name_lengths.into_iter().zip(self_values.into_iter().zip(totals)) {
            let name;
            (name, rest) = rest.split_at_checked(length as usize).ok_or_else(malformed_columns)?;
            rows.push((name, [own, total]));
        }
        Self::try_from_sorted(rows.into_iter())
    }
}
