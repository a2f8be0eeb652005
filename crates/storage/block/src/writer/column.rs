//! The writer's input columns: either arrays, or runs of equal values, which have no cost per row.

use std::sync::Arc;

use arrow_array::builder::{MapBuilder, MapFieldNames, StringBuilder};
use arrow_array::{Array, ArrayRef, UInt16Array, UInt32Array, new_null_array};
use arrow_schema::{DataType, Field};

use crate::table::MAP_NAMES;

/// Some rows of one column.
#[derive(Debug)]
pub(super) enum Column {
    /// One value per row.
    Values(ArrayRef),
    /// Runs of equal values, for a `UInt16` or `UInt32` column.
    Runs(Vec<Run>),
    /// The given number of rows, all of which are null.
    Nulls(usize),
}

/// A run of consecutive rows with the same value.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Run {
    pub(super) value: u32,
    pub(super) rows: u32,
}

/// Builds a column with one value per row.
pub(super) fn values(array: impl Array + 'static) -> Column {
    Column::Values(Arc::new(array))
}

/// Builds a column with the same value in all rows.
pub(super) fn repeated(value: u32, rows: usize) -> Column {
    Column::Runs(vec![Run { value, rows: rows as u32 }])
}

/// Builds the column `part`, which every table has.
pub(super) fn part_column(part: u16, rows: usize) -> Column {
    repeated(u32::from(part), rows)
}

/// Creates a builder for the column `labels`.
pub(super) fn labels_builder() -> MapBuilder<StringBuilder, StringBuilder> {
    let [entry, key, value] = MAP_NAMES.map(str::to_owned);
    MapBuilder::new(Some(MapFieldNames { entry, key, value }), StringBuilder::new(), StringBuilder::new())
}

impl Column {
    /// Returns the allocated memory of the column in bytes, including unused capacity.
    pub(super) fn memory_bytes(&self) -> usize {
        match self {
            Self::Values(array) => array.get_array_memory_size(),
            Self::Runs(runs) => runs.capacity() * size_of::<Run>(),
            Self::Nulls(_) => 0,
        }
    }

    pub(super) fn rows(&self) -> usize {
        match self {
            Self::Values(array) => array.len(),
            Self::Runs(runs) => runs.iter().map(|run| run.rows as usize).sum(),
            Self::Nulls(rows) => *rows,
        }
    }

    /// Whether the column is valid for this field of the schema.
    pub(super) fn matches_field(&self, field: &Field) -> bool {
        match self {
            Self::Values(array) => array.data_type() == field.data_type(),
            Self::Runs(_) => matches!(field.data_type(), DataType::UInt16 | DataType::UInt32),
            Self::Nulls(_) => field.is_nullable(),
        }
    }

    /// Expands the column to one value per row.
    pub(super) fn to_array(&self, kind: &DataType) -> ArrayRef {
        match self {
            Self::Values(array) => Arc::clone(array),
            Self::Nulls(rows) => new_null_array(kind, *rows),
            Self::Runs(runs) => {
                let each = runs.iter().flat_map(|run| std::iter::repeat_n(run.value, run.rows as usize));
                match kind {
                    DataType::UInt16 => Arc::new(UInt16Array::from_iter_values(each.map(|value| value as u16))),
                    _ => Arc::new(UInt32Array::from_iter_values(each)),
                }
            }
        }
    }
}

/// Extends the last run if it has the same value, and otherwise starts a new run.
pub(super) fn push_run(runs: &mut Vec<Run>, value: u32, rows: usize) {
    match runs.last_mut() {
        Some(last) if last.value == value => last.rows += rows as u32,
        _ if rows == 0 => {}
        _ => runs.push(Run { value, rows: rows as u32 }),
    }
}
