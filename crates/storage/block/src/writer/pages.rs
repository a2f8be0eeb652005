//! Builds column chunks from pages that we encode ourselves, together with their footer metadata.

use std::sync::Arc;

use bytes::Bytes;
use flamelake_model::varint::put_varint;
use parquet::basic::{BoundaryOrder, Compression, Encoding, Type};
use parquet::column::page::{CompressedPage, Page, PageWriter};
use parquet::column::writer::ColumnCloseResult;
use parquet::errors::Result;
use parquet::file::metadata::{ColumnChunkMetaData, ColumnIndexBuilder, OffsetIndexBuilder};
use parquet::file::statistics::Statistics;
use parquet::file::writer::{SerializedPageWriter, TrackedWrite};
use parquet::schema::types::ColumnDescPtr;

/// An encoded column chunk.
pub(super) struct PageChunk {
    pub(super) bytes: Bytes,
    pub(super) close: ColumnCloseResult,
}

/// Collects the pages of one column chunk. Write the dictionary first, if there is one. Then, for each page, add its index entry and write
/// its body. The pages are not compressed, because they have no redundancy left.
pub(super) struct ChunkWriter {
    sink: TrackedWrite<Vec<u8>>,
    column_index: ColumnIndexBuilder,
    offset_index: OffsetIndexBuilder,
    /// Size of the dictionary page, which precedes the data pages.
    dictionary_bytes: Option<u64>,
    rows: u64,
    bytes: u64,
}

impl ChunkWriter {
    pub(super) fn new(kind: Type) -> Self {
        Self {
            sink: TrackedWrite::new(Vec::new()),
            column_index: ColumnIndexBuilder::new(kind),
            offset_index: OffsetIndexBuilder::new(),
            dictionary_bytes: None,
            rows: 0,
            bytes: 0,
        }
    }

    /// Writes the dictionary page, with the distinct values in plain encoding. It must be the first page.
    pub(super) fn write_dictionary(&mut self, values: Vec<u8>, count: u32) -> Result<()> {
        let page = |buf| Page::DictionaryPage { buf, num_values: count, encoding: Encoding::PLAIN, is_sorted: false };
        self.write(values, page)?;
        self.dictionary_bytes = Some(self.bytes);
        Ok(())
    }

    /// Records the minimum and maximum of the next page in the column index.
    pub(super) fn index_values<const N: usize>(&mut self, low: [u8; N], high: [u8; N]) {
        self.column_index.append(false, low.to_vec(), high.to_vec(), 0, None);
    }

    /// Records in the column index that the next page has only nulls.
    pub(super) fn index_nulls(&mut self, rows: u32) {
        self.column_index.append(true, Vec::new(), Vec::new(), i64::from(rows), None);
    }

    pub(super) fn set_boundary_order(&mut self, order: BoundaryOrder) {
        self.column_index.set_boundary_order(order);
    }

    /// Writes a data page.
    pub(super) fn write_data(&mut self, body: Vec<u8>, rows: u32, encoding: Encoding) -> Result<()> {
        let start = self.bytes;
        let page = |buf| Page::DataPage {
            buf,
            num_values: rows,
            encoding,
            def_level_encoding: Encoding::RLE,
            rep_level_encoding: Encoding::RLE,
            statistics: None,
        };
        self.write(body, page)?;
        self.offset_index.append_offset_and_size(start as i64, (self.bytes - start) as i32);
        self.offset_index.append_row_count(i64::from(rows));
        self.rows += u64::from(rows);
        Ok(())
    }

    fn write(&mut self, body: Vec<u8>, page: impl FnOnce(Bytes) -> Page) -> Result<()> {
        let bytes = body.len();
        let page = CompressedPage::new(page(body.into()), bytes);
        self.bytes += SerializedPageWriter::new(&mut self.sink).write_page(page)?.bytes_written;
        Ok(())
    }

    pub(super) fn close(self, column: &ColumnDescPtr, statistics: Statistics) -> Result<PageChunk> {
        let mut encodings = vec![Encoding::PLAIN, Encoding::RLE];
        encodings.extend(self.dictionary_bytes.map(|_| Encoding::RLE_DICTIONARY));
        let metadata = ColumnChunkMetaData::builder(Arc::clone(column))
            .set_compression(Compression::UNCOMPRESSED)
            .set_encodings(encodings)
            .set_total_compressed_size(self.bytes as i64)
            .set_total_uncompressed_size(self.bytes as i64)
            .set_num_values(self.rows as i64)
            .set_dictionary_page_offset(self.dictionary_bytes.map(|_| 0))
            .set_data_page_offset(self.dictionary_bytes.unwrap_or_default() as i64)
            .set_statistics(statistics)
            .build()?;
        let close = ColumnCloseResult {
            bytes_written: self.bytes,
            rows_written: self.rows,
            metadata,
            bloom_filter: None,
            column_index: Some(self.column_index.build()?),
            offset_index: Some(self.offset_index.build()),
        };
        Ok(PageChunk { bytes: Bytes::from(self.sink.into_inner()?), close })
    }
}

/// Returns the number of bits that an index into a dictionary of this size needs.
pub(super) fn dictionary_index_bits(entries: usize) -> u32 {
    usize::BITS - entries.saturating_sub(1).leading_zeros()
}

/// Appends `rows` repetitions of `value` in Parquet's RLE/bit-packing hybrid encoding. The header is `rows << 1` as a varint. The value
/// follows, with its `width` bits padded to whole bytes.
pub(super) fn put_run(out: &mut Vec<u8>, rows: u32, value: u32, width: u32) {
    put_varint(out, u64::from(rows) << 1);
    out.extend_from_slice(&value.to_le_bytes()[..width.div_ceil(8) as usize]);
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_run_is_its_length_and_its_value() {
        let bytes = |rows, value, width| {
            let mut out = Vec::new();
            put_run(&mut out, rows, value, width);
            out
        };
        assert_eq!(bytes(1, 0, 0), [2], "of one value nothing needs to be said");
        assert_eq!(bytes(64, 5, 3), [0x80, 1, 5]);
        assert_eq!(bytes(3, 0x1_2345, 17), [6, 0x45, 0x23, 0x01]);
    }
}
