//! Encodes non-nullable integer columns with the Parquet library's low-level column writer. Its general path for Arrow arrays would first
//! copy the non-null values.

use std::sync::Arc;

use arrow_array::cast::AsArray;
use arrow_array::types::{ArrowPrimitiveType, Int64Type, UInt32Type, UInt64Type};
use arrow_array::{Array, ArrayRef};
use arrow_buffer::{ArrowNativeType, ScalarBuffer};
use arrow_schema::{DataType, Field};
use parquet::column::writer::{ColumnWriter, get_column_writer};
use parquet::errors::{ParquetError, Result};
use parquet::file::properties::WriterPropertiesPtr;
use parquet::file::writer::{SerializedPageWriter, TrackedWrite};
use parquet::schema::types::ColumnDescPtr;

use super::pages::PageChunk;

/// Whether [`encode_numbers`] supports the column.
pub(super) fn is_plain_number(field: &Field) -> bool {
    !field.is_nullable() && matches!(field.data_type(), DataType::UInt32 | DataType::UInt64 | DataType::Int64)
}

/// Encodes one column chunk with the encoding that `properties` specifies.
pub(super) fn encode_numbers(
    column: &ColumnDescPtr,
    properties: &WriterPropertiesPtr,
    arrays: &[ArrayRef],
) -> Result<PageChunk> {
    let mut sink = TrackedWrite::new(Vec::new());
    let pages = Box::new(SerializedPageWriter::new(&mut sink));
    let close = match get_column_writer(Arc::clone(column), Arc::clone(properties), pages) {
        ColumnWriter::Int32ColumnWriter(mut writer) => {
            for array in arrays {
                writer.write_batch(&as_signed::<UInt32Type, i32>(array)?, None, None)?;
            }
            writer.close()?
        }
        ColumnWriter::Int64ColumnWriter(mut writer) => {
            for array in arrays {
                let values = match array.data_type() {
                    DataType::Int64 => as_signed::<Int64Type, i64>(array)?,
                    _ => as_signed::<UInt64Type, i64>(array)?,
                };
                writer.write_batch(&values, None, None)?;
            }
            writer.close()?
        }
        _ => {
            return Err(ParquetError::General(
                "internal error: the integer encoder was given a column of an unsupported type".to_owned(),
            ));
        }
    };
    Ok(PageChunk { bytes: sink.into_inner()?.into(), close })
}

/// Reinterprets the values as signed without copying. Parquet stores unsigned integers as signed ones, with an annotation on the column.
fn as_signed<From: ArrowPrimitiveType, To: ArrowNativeType>(array: &ArrayRef) -> Result<ScalarBuffer<To>> {
    let numbers = array.as_primitive_opt::<From>();
    let numbers = numbers.ok_or_else(|| {
        ParquetError::General(format!(
            "internal error: the integer encoder was given an array of the unexpected type {}",
            array.data_type()
        ))
    })?;
    Ok(ScalarBuffer::from(numbers.values().inner().clone()))
}
