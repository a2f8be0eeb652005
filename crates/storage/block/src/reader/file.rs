//! One file of a block. Byte ranges are fetched in whole checksum chunks and verified before use.
//!
//! The ranges that a query needs can be prefetched for all partitions at once. As long as the [`Prefetch`] is held, reads of these ranges
//! are served from memory, and concurrent queries share it.

use std::io;
use std::ops::Range;
use std::sync::{Arc, Weak};

use bytes::buf::Reader;
use bytes::{Buf, Bytes};
use flamelake_object_storage::{Bucket, StorageError};
use futures::future::try_join_all;
use parking_lot::Mutex;
use parquet::errors::ParquetError;
use parquet::file::reader::{ChunkReader, Length};
use tokio::sync::OnceCell;

use super::downloads::{Download, DownloadPlan, Downloads};
use super::{ReadCounter, ReadError};
use crate::checksum::{align_to_chunks, verify};
use crate::meta::{FileMeta, Ulid, WHOLE_FILE_BYTES_MAX};

/// If `block.json` lacks the footer of a file, the file is fetched whole up to this size. Transferring the unneeded bytes takes less time
/// than a round trip for the footer.
const WITHOUT_FOOTER_BYTES_MAX: u64 = 1024 * 1024;

/// The location of a file in the bucket, and the metadata to verify its bytes.
#[derive(Debug)]
pub(super) struct BlockFile {
    bucket: Bucket,
    block: Ulid,
    /// Folder of the block, with a slash at the end.
    folder: String,
    pub(super) meta: FileMeta,
    /// The bytes from `footer_start` to the end, if they are embedded in `block.json`.
    footer: Option<Bytes>,
    ahead: Mutex<Vec<Weak<Prefetch>>>,
    downloads: Downloads,
}

/// Ranges of a file that are prefetched because a query will read them soon.
#[derive(Debug)]
pub(super) struct Prefetch {
    /// The prefetched byte ranges, sorted and disjoint. See [`merge`].
    ranges: Vec<Range<u64>>,
    /// The first reader that needs the bytes fetches them. If it fails or is cancelled, the next reader does. Their download is held, so
    /// that queries of other ranges can share it.
    bytes: OnceCell<(FetchedBytes, Arc<Download>)>,
}

impl BlockFile {
    pub(super) fn new(bucket: Bucket, block: Ulid, folder: String, meta: FileMeta, footer: Option<Bytes>) -> Self {
        Self { bucket, block, folder, meta, footer, ahead: Mutex::default(), downloads: Downloads::default() }
    }

    /// Whether the file is small enough to be prefetched whole.
    pub(super) fn is_small(&self) -> bool {
        self.meta.bytes <= if self.footer.is_some() { WHOLE_FILE_BYTES_MAX } else { WITHOUT_FOOTER_BYTES_MAX }
    }

    /// Returns the page indexes and the footer.
    pub(super) async fn footer(&self) -> Result<FetchedBytes, ReadError> {
        match &self.footer {
            Some(footer) => Ok(FetchedBytes::new(vec![(self.meta.footer_start, footer.clone())], self.meta.bytes)),
            None => self.fetch([self.meta.footer_start..self.meta.bytes]).await,
        }
    }

    /// Returns the verified bytes of some ranges, which may be unordered and adjacent.
    pub(super) async fn fetch(&self, ranges: impl IntoIterator<Item = Range<u64>>) -> Result<FetchedBytes, ReadError> {
        let wanted = self.chunks(ranges)?;
        let prefetched = self.ahead.lock().iter().filter_map(Weak::upgrade).find(|ahead| ahead.covers(&wanted));
        match prefetched {
            Some(ahead) => self.bytes_of(&ahead).await,
            None => self.fetch_chunks(&wanted).await,
        }
    }

    /// Prefetches ranges, which stay in memory while the result is held. Returns `None` if there is nothing to fetch.
    pub(super) async fn fetch_ahead(
        &self,
        ranges: impl IntoIterator<Item = Range<u64>>,
    ) -> Result<Option<Arc<Prefetch>>, ReadError> {
        let mut wanted = self.chunks(ranges)?;
        if wanted.is_empty() {
            return Ok(None);
        }
        if self.is_small() {
            wanted = self.chunks([0..self.meta.bytes])?;
        }
        let ahead = self.register_prefetch(wanted);
        self.bytes_of(&ahead).await?;
        Ok(Some(ahead))
    }

    /// Returns how many bytes are transferred to fetch these ranges.
    pub(super) fn bytes_to_fetch(&self, ranges: Vec<Range<u64>>) -> Result<u64, ReadError> {
        Ok(self.bucket.download_size_including_gaps(&self.chunks(ranges)?))
    }

    /// Reads the whole file, and returns the byte ranges of the chunks that are damaged or missing, ascending.
    pub(super) async fn find_damaged_chunks(&self) -> Result<Vec<Range<u64>>, ReadError> {
        let chunk_bytes = self.meta.checksum_chunk_bytes;
        let mut damaged = Vec::new();
        for number in 0..self.meta.bytes.div_ceil(chunk_bytes) {
            let start = number * chunk_bytes;
            let chunk = start..start.saturating_add(chunk_bytes).min(self.meta.bytes);
            match self.fetch_chunks(std::slice::from_ref(&chunk)).await {
                Err(error) if error.is_missing_or_damaged() => damaged.push(chunk),
                fetched => drop(fetched?),
            }
        }
        Ok(damaged)
    }

    /// Returns an existing prefetch that covers the ranges, or registers a new one that other queries can share.
    fn register_prefetch(&self, wanted: Vec<Range<u64>>) -> Arc<Prefetch> {
        let mut announced = self.ahead.lock();
        announced.retain(|ahead| ahead.strong_count() > 0);
        if let Some(known) = announced.iter().filter_map(Weak::upgrade).find(|ahead| ahead.covers(&wanted)) {
            return known;
        }
        let ahead = Arc::new(Prefetch { ranges: wanted, bytes: OnceCell::new() });
        announced.push(Arc::downgrade(&ahead));
        ahead
    }

    async fn bytes_of(&self, ahead: &Prefetch) -> Result<FetchedBytes, ReadError> {
        let (bytes, _) = ahead.bytes.get_or_try_init(|| self.fetch_shared_chunks(&ahead.ranges)).await?;
        Ok(bytes.clone())
    }

    /// Widens ranges to whole checksum chunks and merges them.
    fn chunks(&self, ranges: impl IntoIterator<Item = Range<u64>>) -> Result<Vec<Range<u64>>, ReadError> {
        let mut wanted = Vec::new();
        for range in ranges.into_iter().filter(|range| !range.is_empty()) {
            if range.end > self.meta.bytes {
                return Err(self.damaged(format!(
                    "the byte range {range:?} is beyond the end of the file, which has {} bytes",
                    self.meta.bytes
                )));
            }
            wanted.push(align_to_chunks(&range, self.meta.checksum_chunk_bytes, self.meta.bytes));
        }
        Ok(merge(wanted))
    }

    async fn fetch_chunks(&self, wanted: &[Range<u64>]) -> Result<FetchedBytes, ReadError> {
        self.verify_or_fetch_again(wanted, self.download(wanted).await).await
    }

    /// Like [`Self::fetch_chunks`], but requests only the bytes that no other query is fetching.
    async fn fetch_shared_chunks(&self, wanted: &[Range<u64>]) -> Result<(FetchedBytes, Arc<Download>), ReadError> {
        let plan = self.downloads.plan(wanted, |missing| self.bucket.list_transferred_ranges(missing));
        let parts = self.download_planned(&plan, wanted).await;
        Ok((self.verify_or_fetch_again(wanted, parts).await?, plan.own))
    }

    async fn download_planned(&self, plan: &DownloadPlan, wanted: &[Range<u64>]) -> Result<Vec<Bytes>, ReadError> {
        let mut fetches = Vec::new();
        for download in plan.downloads() {
            fetches.push(download.parts.get_or_try_init(|| self.download(&download.ranges)));
        }
        try_join_all(fetches).await?;
        Ok(wanted.iter().map(|range| plan.extract(range)).collect())
    }

    /// Returns the bytes of each range. They are complete, but not verified.
    async fn download(&self, ranges: &[Range<u64>]) -> Result<Vec<Bytes>, ReadError> {
        if ranges.is_empty() {
            return Ok(Vec::new());
        }
        let key = self.key();
        let parts = match self.bucket.get_immutable_ranges(&key, self.meta.bytes, ranges).await {
            Ok(parts) => parts,
            Err(source) => return Err(self.classify_failure(&key, source).await),
        };
        match ranges.iter().zip(&parts).find(|(range, bytes)| bytes.len() as u64 != range.end - range.start) {
            Some((range, _)) => Err(self.damaged(format!("the file is truncated: bytes {range:?} are incomplete"))),
            None => Ok(parts),
        }
    }

    async fn verify_or_fetch_again(
        &self,
        wanted: &[Range<u64>],
        parts: Result<Vec<Bytes>, ReadError>,
    ) -> Result<FetchedBytes, ReadError> {
        match parts.and_then(|parts| self.verify(wanted, parts)) {
            // The copy in the local disk cache may be damaged while the block is intact. Evict it and try once more.
            Err(ReadError::Damaged { .. })
                if self.bucket.try_evict_from_disk_cache(&self.key(), self.meta.bytes).await =>
            {
                self.verify(wanted, self.download(wanted).await?)
            }
            verified => verified,
        }
    }

    fn verify(&self, wanted: &[Range<u64>], parts: Vec<Bytes>) -> Result<FetchedBytes, ReadError> {
        let chunk = self.meta.checksum_chunk_bytes;
        let mut segments = Vec::with_capacity(parts.len());
        for (range, bytes) in wanted.iter().zip(parts) {
            verify(&bytes, range.start, chunk, &self.meta.crc32c).map_err(|at| {
                self.damaged(format!("checksum differs in bytes {} to {}", at * chunk, (at + 1) * chunk))
            })?;
            ReadCounter::add_to_current(bytes.len());
            segments.push((range.start, bytes));
        }
        Ok(FetchedBytes::new(segments, self.meta.bytes))
    }

    fn key(&self) -> String {
        format!("{}{}", self.folder, self.meta.name)
    }

    pub(super) fn damaged(&self, reason: String) -> ReadError {
        ReadError::Damaged { file: self.meta.name.clone(), block: self.block, reason }
    }

    /// Classifies a failed read. A file of the wrong size is damaged: the object store is not at fault, and a retry will not help.
    async fn classify_failure(&self, key: &str, source: StorageError) -> ReadError {
        match self.bucket.get_object_metadata(key).await {
            Ok(Some(found)) if found.bytes != self.meta.bytes => self
                .damaged(format!("the file has {} bytes, but block.json lists {} bytes", found.bytes, self.meta.bytes)),
            _ => ReadError::Storage { file: self.meta.name.clone(), block: self.block, source },
        }
    }
}

impl Prefetch {
    fn covers(&self, wanted: &[Range<u64>]) -> bool {
        wanted.iter().all(|range| {
            let after = self.ranges.partition_point(|known| known.start <= range.start);
            after.checked_sub(1).is_some_and(|at| range.end <= self.ranges[at].end)
        })
    }
}

/// Sorts ranges and merges those that overlap or touch.
fn merge(mut ranges: Vec<Range<u64>>) -> Vec<Range<u64>> {
    ranges.sort_by_key(|range| range.start);
    let mut out: Vec<Range<u64>> = Vec::new();
    for range in ranges {
        match out.last_mut() {
            Some(last) if range.start <= last.end => last.end = last.end.max(range.end),
            _ => out.push(range),
        }
    }
    out
}

/// The fetched parts of a file, in a form that the Parquet library can read.
#[derive(Clone, Debug)]
pub(super) struct FetchedBytes {
    /// The fetched parts as pairs of file offset and bytes, ascending and disjoint.
    segments: Arc<[(u64, Bytes)]>,
    file_bytes: u64,
}

impl FetchedBytes {
    fn new(segments: Vec<(u64, Bytes)>, file_bytes: u64) -> Self {
        Self { segments: segments.into(), file_bytes }
    }

    pub(super) fn memory_bytes(&self) -> usize {
        self.segments.iter().map(|(_, bytes)| bytes.len()).sum()
    }

    /// Returns the bytes from the file offset `start` to the end of the fetched range that contains it.
    fn from(&self, start: u64) -> Result<Bytes, ParquetError> {
        let after = self.segments.partition_point(|(offset, _)| *offset <= start);
        let found = after.checked_sub(1).map(|at| &self.segments[at]);
        let rest = found.and_then(|(offset, bytes)| {
            let skip = usize::try_from(start - offset).ok()?;
            (skip <= bytes.len()).then(|| bytes.slice(skip..))
        });
        rest.ok_or_else(|| {
            ParquetError::General(format!(
                "the Parquet file refers to data at an unexpected position (byte {start}). Check the block with `flamelake admin blocks verify`; if it is intact, report this as a bug"
            ))
        })
    }
}

impl Length for FetchedBytes {
    fn len(&self) -> u64 {
        self.file_bytes
    }
}

impl ChunkReader for FetchedBytes {
    type T = Reader<Bytes>;

    fn get_read(&self, start: u64) -> Result<Self::T, ParquetError> {
        Ok(self.from(start)?.reader())
    }

    fn get_bytes(&self, start: u64, length: usize) -> Result<Bytes, ParquetError> {
        let rest = self.from(start)?;
        if rest.len() < length {
            return Err(ParquetError::External(Box::new(io::Error::from(io::ErrorKind::UnexpectedEof))));
        }
        Ok(rest.slice(..length))
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::checksum::{CHUNK_BYTES, chunk_checksums};

    const KEY: &str = "block/samples.parquet";

    fn chunk(number: u64) -> Range<u64> {
        number * CHUNK_BYTES..(number + 1) * CHUNK_BYTES
    }

    /// Stores a file that is too large to be fetched whole. Each byte is the number of its chunk, and chunk 3 is damaged.
    async fn store_file(bucket: &Bucket) -> BlockFile {
        let mut content: Vec<u8> = (0..64).flat_map(|number| [number; CHUNK_BYTES as usize]).collect();
        let bytes = content.len() as u64;
        let meta = FileMeta {
            name: "samples.parquet".to_owned(),
            bytes,
            rows: 1,
            footer_start: bytes,
            checksum_chunk_bytes: CHUNK_BYTES,
            crc32c: chunk_checksums(&content, CHUNK_BYTES),
        };
        content[chunk(3).start as usize] ^= 1;
        bucket.put(KEY, content.into()).await.unwrap();
        BlockFile::new(bucket.clone(), Ulid::nil(), "block/".to_owned(), meta, None)
    }

    #[tokio::test]
    async fn the_gaps_of_one_query_serve_another_and_their_damage_fails_only_its_reader() {
        let bucket = Bucket::in_memory();
        let file = store_file(&bucket).await;
        let first = file.fetch_ahead([chunk(0), chunk(4)]).await.unwrap();
        let damage = file.fetch_ahead([chunk(3)]).await.unwrap_err();
        assert!(damage.to_string().contains("checksum differs"), "{damage}");

        bucket.delete(KEY).await.unwrap();
        let second = file.fetch_ahead([chunk(1)]).await.unwrap();
        drop(first);
        let read = file.fetch([chunk(1)]).await.unwrap().from(chunk(1).start).unwrap();
        assert_eq!(read, [1; CHUNK_BYTES as usize][..]);
        assert!(file.fetch_ahead([chunk(2)]).await.is_err(), "the second query holds only its own bytes");
        drop(second);
    }
}
