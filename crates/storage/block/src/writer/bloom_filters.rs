//! Writes the Bloom filters of the span ids and trace ids in the table `samples` (docs/formats/block.md#finding-an-id).
//!
//! The Parquet library would alternate between the filters of the two columns. A search needs only one column, so this module stores the
//! filters of each column together, and adds their positions to the footer itself.

use std::io::Write as _;

use arrow_array::cast::AsArray;
use arrow_array::types::UInt64Type;
use arrow_array::{Array, ArrayRef};
use parquet::bloom_filter::Sbbf;
use parquet::errors::{ParquetError, Result};
use parquet::file::metadata::{ParquetMetaData, ParquetMetaDataWriter};
use parquet::file::writer::SerializedFileWriter;

use super::column::Column;
use super::spool::Spool;

/// The share of absent ids that a filter may let through. It takes 10 bits per id, and the size is then rounded up to a power of two.
const FALSE_POSITIVE_RATE: f64 = 0.01;
/// A Parquet file ends with the length of its footer in four bytes, and four magic bytes.
const TAIL_BYTES: usize = 8;

/// The filters of one file, which stay in memory until it is finished. They take at most a third of the size of the ids.
#[derive(Default)]
pub(super) struct BloomFilters(Vec<ChunkFilter>);

struct ChunkFilter {
    column: usize,
    group: usize,
    /// The header and the bits, as they are stored.
    bytes: Vec<u8>,
}

impl BloomFilters {
    /// Adds the filter of one column of a row group, unless the column has only nulls.
    pub(super) fn add(&mut self, column: usize, group: usize, pieces: &[Column]) -> Result<()> {
        let arrays =
            pieces.iter().filter_map(|piece| if let Column::Values(array) = piece { Some(array) } else { None });
        let id_count: usize = arrays.clone().map(|array| array.len() - array.null_count()).sum();
        if id_count == 0 {
            return Ok(());
        }
        let mut filter = Sbbf::new_with_ndv_fpp(id_count as u64, FALSE_POSITIVE_RATE)?;
        for array in arrays {
            insert_ids(&mut filter, array);
        }
        // Most ids occur in several samples, so the filter is larger than it has to be.
        filter.fold_to_target_fpp(FALSE_POSITIVE_RATE);
        let mut bytes = Vec::with_capacity(filter.num_blocks() * 32 + 32);
        filter.write(&mut bytes)?;
        self.0.push(ChunkFilter { column, group, bytes });
        Ok(())
    }

    /// Ends a file with the filters, the page indexes and the footer. Returns its content, and the offset of the page indexes.
    pub(super) fn finish_file(mut self, mut file: SerializedFileWriter<Spool>) -> Result<(Spool, u64)> {
        self.0.sort_by_key(|filter| (filter.column, filter.group));
        let mut positions = Vec::new();
        for ChunkFilter { column, group, bytes } in self.0 {
            positions.push((column, group, file.bytes_written(), bytes.len()));
            file.write_all(&bytes)?;
        }
        let footer_start = file.bytes_written() as u64;
        if positions.is_empty() {
            file.finish()?;
            return Ok((std::mem::take(file.inner_mut()), footer_start));
        }

        // Let the library finish the file into a new buffer. Its page indexes are kept, and its footer is replaced.
        file.flush()?;
        let mut content = std::mem::take(file.inner_mut());
        let metadata = file.finish()?;
        let (.., ending) = std::mem::take(file.inner_mut()).finish();
        content.write_all(strip_footer(&ending)?)?;
        let mut groups = metadata.row_groups().to_vec();
        for (column, group, start, length) in positions {
            let chunk = &mut groups[group].columns_mut()[column];
            let builder = chunk.clone().into_builder().set_bloom_filter_offset(Some(start as i64));
            *chunk = builder.set_bloom_filter_length(Some(length as i32)).build()?;
        }
        let metadata = ParquetMetaData::new(metadata.file_metadata().clone(), groups);
        let mut footer = Vec::new();
        ParquetMetaDataWriter::new(&mut footer, &metadata).with_preserve_page_index_locations(true).finish()?;
        content.write_all(&footer)?;
        Ok((content, footer_start))
    }
}

/// Inserts each id in its plain encoding, as the Parquet format requires.
fn insert_ids(filter: &mut Sbbf, ids: &ArrayRef) {
    for span in ids.as_primitive_opt::<UInt64Type>().into_iter().flatten().flatten() {
        filter.insert(span.to_le_bytes().as_slice());
    }
    for trace in ids.as_fixed_size_binary_opt().into_iter().flatten().flatten() {
        filter.insert(trace);
    }
}

/// Returns the bytes before the footer with which `ending` ends.
fn strip_footer(ending: &[u8]) -> Result<&[u8]> {
    let without_footer = ending.split_last_chunk::<TAIL_BYTES>().and_then(|(rest, tail)| {
        let footer_bytes = u32::from_le_bytes(*tail.first_chunk()?) as usize;
        rest.get(..rest.len().checked_sub(footer_bytes)?)
    });
    without_footer.ok_or_else(|| ParquetError::General("internal error: the file has no footer".to_owned()))
}
