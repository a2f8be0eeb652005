//! Buffers the rows of a row group until it is encoded.
//!
//! Each partition adds a batch, and even a tiny batch costs several kilobytes. Batches are therefore concatenated as
//! they arrive, so that memory use depends on the size of the rows and not on the number of services.

use std::sync::Arc;

use arrow_array::builder::FixedSizeBinaryBuilder;
use arrow_array::cast::AsArray;
use arrow_array::types::{ArrowPrimitiveType, Int64Type, UInt8Type, UInt16Type, UInt32Type, UInt64Type};
use arrow_array::{Array, ArrayRef, BooleanArray, PrimitiveArray, StringArray};
use arrow_schema::{DataType, Fields};
use parquet::errors::{ParquetError, Result};

use super::column::{Column, labels_builder};

/// When this many batches have accumulated, they are concatenated into one. A large partition fills its row group with fewer batches, so it
/// avoids this copy.
const LOOSE_BATCHES_MAX: usize = 64;

/// The batches of one row group. Each batch has all columns.
#[derive(Debug, Default)]
pub(super) struct PendingRows {
    joined: Vec<Vec<Column>>,
    /// The batches that have not been concatenated yet.
    loose: Vec<Vec<Column>>,
    rows: u64,
    bytes: usize,
}

impl PendingRows {
    pub(super) fn rows(&self) -> u64 {
        self.rows
    }

    /// Returns the memory of all batches in bytes.
    pub(super) fn bytes(&self) -> usize {
        self.bytes
    }

    /// Adds a batch whose columns match `fields`.
    pub(super) fn push(&mut self, batch: Vec<Column>, fields: &Fields) -> Result<()> {
        if self.loose.len() == LOOSE_BATCHES_MAX {
            self.join_loose(fields)?;
        }
        self.rows += batch.first().map_or(0, Column::rows) as u64;
        self.bytes += batch_bytes(&batch);
        self.loose.push(batch);
        Ok(())
    }

    /// Returns the buffered data by column. Each column is a list of parts, in row order.
    pub(super) fn into_columns(self, fields: &Fields) -> Vec<Vec<Column>> {
        by_column(self.joined.into_iter().chain(self.loose), fields)
    }

    fn join_loose(&mut self, fields: &Fields) -> Result<()> {
        self.bytes -= self.loose.iter().map(|batch| batch_bytes(batch)).sum::<usize>();
        let columns = by_column(self.loose.drain(..), fields);
        let joined = columns.iter().zip(fields).map(|(pieces, field)| join(pieces, field.data_type()));
        let joined = joined.collect::<Result<Vec<_>>>()?;
        self.bytes += batch_bytes(&joined);
        self.joined.push(joined);
        Ok(())
    }
}

fn batch_bytes(batch: &[Column]) -> usize {
    batch.iter().map(Column::memory_bytes).sum()
}

fn by_column(batches: impl Iterator<Item = Vec<Column>>, fields: &Fields) -> Vec<Vec<Column>> {
    let mut columns: Vec<Vec<Column>> = fields.iter().map(|_| Vec::new()).collect();
    for batch in batches {
        for (column, piece) in columns.iter_mut().zip(batch) {
            column.push(piece);
        }
    }
    columns
}

/// Concatenates the parts of a column. If all parts are runs of equal values, or all are nulls, the result keeps that compact form.
fn join(pieces: &[Column], kind: &DataType) -> Result<Column> {
    if pieces.iter().all(|piece| matches!(piece, Column::Nulls(_))) {
        return Ok(Column::Nulls(pieces.iter().map(Column::rows).sum()));
    }
    let runs = pieces.iter().map(|piece| if let Column::Runs(runs) = piece { Some(runs.as_slice()) } else { None });
    if let Some(runs) = runs.collect::<Option<Vec<_>>>() {
        return Ok(Column::Runs(runs.concat()));
    }
    let arrays: Vec<ArrayRef> = pieces.iter().map(|piece| piece.to_array(kind)).collect();
    let mut joined: ArrayRef = match kind {
        DataType::UInt8 => join_numbers::<UInt8Type>(&arrays),
        DataType::UInt16 => join_numbers::<UInt16Type>(&arrays),
        DataType::UInt32 => join_numbers::<UInt32Type>(&arrays),
        DataType::UInt64 => join_numbers::<UInt64Type>(&arrays),
        DataType::Int64 => join_numbers::<Int64Type>(&arrays),
        DataType::Boolean => {
            let flags: Vec<bool> = arrays.iter().flat_map(|array| array.as_boolean().values().iter()).collect();
            Arc::new(BooleanArray::from(flags))
        }
        DataType::Utf8 => {
            Arc::new(arrays.iter().flat_map(|array| array.as_string::<i32>().iter()).collect::<StringArray>())
        }
        DataType::FixedSizeBinary(width) => join_ids(&arrays, *width)?,
        DataType::Map(..) => join_labels(&arrays)?,
        other => {
            return Err(ParquetError::General(format!(
                "internal error: the block writer cannot concatenate columns of type {other}"
            )));
        }
    };
    if let Some(array) = Arc::get_mut(&mut joined) {
        array.shrink_to_fit();
    }
    Ok(Column::Values(joined))
}

fn join_numbers<T: ArrowPrimitiveType>(arrays: &[ArrayRef]) -> ArrayRef {
    let arrays = || arrays.iter().map(|array| array.as_primitive::<T>());
    if arrays().any(|array| array.null_count() > 0) {
        return Arc::new(arrays().flat_map(|array| array.iter()).collect::<PrimitiveArray<T>>());
    }
    Arc::new(PrimitiveArray::<T>::from_iter_values(arrays().flat_map(|array| array.values().iter().copied())))
}

fn join_ids(arrays: &[ArrayRef], width: i32) -> Result<ArrayRef> {
    let mut builder = FixedSizeBinaryBuilder::with_capacity(arrays.iter().map(|array| array.len()).sum(), width);
    for id in arrays.iter().flat_map(|array| array.as_fixed_size_binary().iter()) {
        match id {
            Some(id) => builder.append_value(id)?,
            None => builder.append_null(),
        }
    }
    Ok(Arc::new(builder.finish()))
}

fn join_labels(arrays: &[ArrayRef]) -> Result<ArrayRef> {
    let mut builder = labels_builder();
    for map in arrays.iter().map(|array| array.as_map()) {
        let names = map.keys().as_string::<i32>();
        let values = map.values().as_string::<i32>();
        for ends in map.value_offsets().windows(2) {
            for at in ends[0] as usize..ends[1] as usize {
                builder.keys().append_value(names.value(at));
                builder.values().append_value(values.value(at));
            }
            builder.append(true)?;
        }
    }
    Ok(Arc::new(builder.finish()))
}

#[cfg(test)]
mod tests {
    use arrow_array::builder::StringBuilder;
    use arrow_schema::Field;

    use super::super::column::{part_column, values};
    use super::*;

    #[test]
    fn memory_follows_the_rows_and_not_the_batches() {
        let fields =
            Fields::from(vec![Field::new("part", DataType::UInt16, false), Field::new("name", DataType::Utf8, false)]);
        let mut pending = PendingRows::default();
        for part in 0..10_000 {
            let mut names = StringBuilder::new();
            names.append_value("main");
            pending.push(vec![part_column(part, 1), values(names.finish())], &fields).unwrap();
        }
        assert_eq!(pending.rows(), 10_000);
        assert!(pending.bytes() < 10_000 * 64, "{} bytes", pending.bytes());
        let columns = pending.into_columns(&fields);
        assert!(columns.iter().all(|pieces| pieces.iter().map(Column::rows).sum::<usize>() == 10_000));
    }
}
