//! Uploads the files of a merged block while they are being encoded, so that memory use does not grow with the size of the block.

use std::collections::BTreeMap;

use flamelake_block::writer::{FinishedBlock, UploadPart};
use flamelake_model::{ErrorCode, HasErrorCode as _};
use flamelake_object_storage::{Bucket, ObjectUpload, SpacePurpose, StorageError};
use tracing::warn;

use crate::error::MergeError;

/// The multipart uploads in progress, by file name. Small files do not need one; they are written whole at the end.
#[derive(Debug)]
pub(crate) struct Uploads {
    bucket: Bucket,
    /// The block's folder, ending in `/`.
    folder: String,
    begun: BTreeMap<String, ObjectUpload>,
}

impl Uploads {
    pub(super) fn new(bucket: Bucket, folder: String) -> Self {
        Self { bucket, folder, begun: BTreeMap::new() }
    }

    /// Uploads the finished parts of multipart uploads. The parts of each file must be in order.
    pub(super) async fn add(&mut self, parts: Vec<UploadPart>) -> Result<(), MergeError> {
        for UploadPart { file_name: file, bytes: part } in parts {
            let key = format!("{}{file}", self.folder);
            let failed = |source| MergeError::Upload { key: key.clone(), source };
            self.check_free_space(&key, &part)?;
            if !self.begun.contains_key(&file) {
                let upload = self.bucket.start_upload(&key).await.map_err(failed)?;
                self.begun.insert(file.clone(), upload);
            }
            if let Some(upload) = self.begun.get_mut(&file) {
                upload.write(part).await.map_err(failed)?;
            }
        }
        Ok(())
    }

    /// Uploads the remainder of every file. The block is complete once this succeeds.
    pub(super) async fn finish(mut self, block: &FinishedBlock) -> Result<(), MergeError> {
        let stored = self.store_rest(block).await;
        if let Err(MergeError::Upload { source, .. }) = &stored
            && source.code() == ErrorCode::ResourceExhausted
        {
            // Delete the uploaded files now, because the sweeper (the task that deletes unused files) would leave them on the full disk for
            // a day. `block.json` is deleted first, so that an interruption does not leave a block that looks damaged.
            for (file, _) in block.files.iter().rev() {
                if self.bucket.delete(&format!("{}{file}", self.folder)).await.is_err() {
                    break;
                }
            }
        }
        if stored.is_err() {
            self.abort().await;
        }
        stored
    }

    async fn store_rest(&mut self, block: &FinishedBlock) -> Result<(), MergeError> {
        for (file, rest) in &block.files {
            let key = format!("{}{file}", self.folder);
            self.check_free_space(&key, rest)?;
            let done: Result<(), StorageError> = match self.begun.remove(file) {
                None => self.bucket.put(&key, rest.clone()).await,
                Some(mut upload) => match upload.write(rest.clone()).await {
                    Ok(()) => upload.finish().await,
                    Err(error) => {
                        self.begun.insert(file.clone(), upload);
                        Err(error)
                    }
                },
            };
            done.map_err(|source| MergeError::Upload { key, source })?;
        }
        Ok(())
    }

    fn check_free_space(&self, key: &str, bytes: &[u8]) -> Result<(), MergeError> {
        let checked = self.bucket.check_free_space_for_block(bytes.len() as u64, SpacePurpose::Replacement);
        checked.map_err(|source| MergeError::Upload { key: key.to_owned(), source })
    }

    /// Aborts the unfinished uploads.
    pub(super) async fn abort(self) {
        for (file, upload) in self.begun {
            if let Err(error) = upload.abort().await {
                let error = &error as &dyn std::error::Error;
                warn!(folder = %self.folder, %file, error, "cannot abort an unfinished multipart upload; it stays until a lifecycle rule of the bucket removes it");
            }
        }
    }
}
