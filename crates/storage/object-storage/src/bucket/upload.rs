//! A multipart upload: an object that is stored while it is still being produced.

use std::fmt;

use bytes::Bytes;
use flamelake_runtime::boxed;
use object_store::{MultipartUpload, WriteMultipart};

use crate::bucket::Bucket;
use crate::error::StorageError;

/// Size of a part. Object stores require at least this size, and equal sizes for all parts but the last.
const PART_BYTES: usize = 5 * 1024 * 1024;
/// Maximum number of parts in flight. Each stays in memory until the store has received it.
const PARTS_IN_FLIGHT_MAX: usize = 2;

/// Uploads the parts of one object, in order. If it is dropped without [`finish`](Self::finish) or [`abort`](Self::abort), the store may
/// keep the parts invisibly until its lifecycle rule for incomplete uploads removes them.
pub struct ObjectUpload {
    bucket: Bucket,
    key: String,
    parts: WriteMultipart,
}

impl fmt::Debug for ObjectUpload {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Upload").field("bucket", &self.bucket).field("key", &self.key).finish_non_exhaustive()
    }
}

impl ObjectUpload {
    pub(crate) fn new(bucket: Bucket, key: &str, upload: Box<dyn MultipartUpload>) -> Self {
        Self { bucket, key: key.to_owned(), parts: WriteMultipart::new_with_chunk_size(upload, PART_BYTES) }
    }

    /// Appends bytes. Pieces of 5 MiB are best, because they are not copied. Waits while too many parts are in flight.
    ///
    /// An error may also come from an earlier part. The upload is then unusable, so [abort](Self::abort) it.
    #[boxed]
    pub async fn write(&mut self, part: Bytes) -> Result<(), StorageError> {
        let bytes = part.len();
        let room = self.parts.wait_for_capacity(PARTS_IN_FLIGHT_MAX);
        self.bucket.request_once("upload_part", &self.key, bytes as u64, room).await?;
        self.parts.put(part);
        self.bucket.count_bytes("written", bytes);
        Ok(())
    }

    /// Completes the upload. On success, the whole object exists.
    #[boxed]
    pub async fn finish(self) -> Result<(), StorageError> {
        let Self { bucket, key, parts } = self;
        let in_flight = (PARTS_IN_FLIGHT_MAX * PART_BYTES) as u64;
        bucket.request_once("upload_finish", &key, in_flight, parts.finish()).await?;
        bucket.note_change(&key);
        Ok(())
    }

    /// Cancels the upload and discards the parts that were stored.
    pub async fn abort(self) -> Result<(), StorageError> {
        let Self { bucket, key, parts } = self;
        bucket.request_once("upload_abort", &key, 0, parts.abort()).await
    }
}
