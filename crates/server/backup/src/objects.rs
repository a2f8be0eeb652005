//! Copies single objects, in pieces if they are large.

use anyhow::{anyhow, ensure};
use bytes::Bytes;
use flamelake_block::meta::FileMeta;
use flamelake_block::verify::verify_piece;
use flamelake_object_storage::StorageError;

use crate::Transfer;
use crate::progress::count;

const PIECE_BYTES: u64 = 8 << 20;

impl Transfer<'_> {
    /// Copies an object of about `bytes`. With `checksums`, it is not written if the source is damaged.
    pub(crate) async fn copy_object(&self, key: &str, bytes: u64, checksums: Option<&FileMeta>) -> anyhow::Result<()> {
        let check = |offset: u64, piece: Bytes| match checksums.and_then(|file| verify_piece(file, offset, &piece)) {
            Some(fault) => Err(anyhow!(fault)),
            None => Ok(piece),
        };
        if bytes <= PIECE_BYTES {
            let whole = check(0, self.source.bucket.get(key).await?)?;
            ensure!(
                checksums.is_none() || whole.len() as u64 == bytes,
                "{key} has {} bytes instead of {bytes}",
                whole.len()
            );
            return self.put_object(key, whole).await;
        }
        let step = PIECE_BYTES.next_multiple_of(checksums.map_or(1, |file| file.checksum_chunk_bytes.max(1)));
        let mut upload = self.target.bucket.upload(key).await?;
        let write_pieces = async {
            for start in (0..bytes).step_by(step as usize) {
                for piece in self.source.bucket.get_ranges(key, &[start..bytes.min(start + step)]).await? {
                    count(&self.progress.bytes, piece.len() as u64);
                    upload.write(check(start, piece)?).await?;
                }
            }
            anyhow::Ok(())
        };
        if let Err(error) = write_pieces.await {
            // The first error is the one that explains the failure.
            let _ = upload.abort().await;
            return Err(error);
        }
        count(&self.progress.objects, 1);
        Ok(upload.finish().await?)
    }

    pub(crate) async fn put_object(&self, key: &str, bytes: Bytes) -> anyhow::Result<()> {
        count(&self.progress.bytes, bytes.len() as u64);
        count(&self.progress.objects, 1);
        Ok(self.target.bucket.put(key, bytes).await?)
    }
}

/// Whether an object was deleted before it could be read.
pub(crate) fn is_gone(error: &anyhow::Error) -> bool {
    matches!(error.downcast_ref(), Some(StorageError::NotFound { .. }))
}
