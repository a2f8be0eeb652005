//! Reads and copies objects, in pieces if they are large. A copy is never written if its source is damaged.

use aws_lc_rs::digest::{Context, SHA256, digest};
use bytes::Bytes;
use flamelake_block::meta::FileMeta;
use flamelake_block::reader::ReadError;
use flamelake_block::verify::find_checksum_mismatch;
use flamelake_object_storage::{Bucket, ObjectUpload, StorageError};

use crate::ProgressReporter;
use crate::progress::count;

const PIECE_BYTES: u64 = 8 << 20;

/// The error for an object whose content does not match its checksum or size.
#[derive(Debug, thiserror::Error)]
#[error("{0}")]
pub(crate) struct DamagedObject(pub(crate) String);

/// An object to read or copy, with its expected size and content.
#[derive(Clone, Copy, Debug)]
pub(crate) struct SourceObject<'a> {
    pub(crate) bucket: &'a Bucket,
    pub(crate) key: &'a str,
    pub(crate) bytes: u64,
    pub(crate) expected: ExpectedContent<'a>,
}

/// The checksum against which the content of an object is verified, if one is known.
#[derive(Clone, Copy, Debug)]
pub(crate) enum ExpectedContent<'a> {
    Anything,
    Sha256(&'a str),
    BlockFile(&'a FileMeta),
}

/// The size and SHA-256 checksum of an object's content.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Digest {
    pub(crate) bytes: u64,
    pub(crate) sha256: String,
}

impl Digest {
    pub(crate) fn from_content(content: &[u8]) -> Self {
        Self { bytes: content.len() as u64, sha256: hex::encode(digest(&SHA256, content)) }
    }
}

impl SourceObject<'_> {
    /// Reads the object, and checks it against the expected size and checksum.
    pub(crate) async fn verify(self) -> anyhow::Result<Digest> {
        if self.bytes <= PIECE_BYTES { Ok(self.read_whole().await?.1) } else { self.read_pieces(None).await }
    }

    pub(crate) async fn copy_to(
        self,
        bucket: &Bucket,
        key: &str,
        report: ProgressReporter<'_>,
    ) -> anyhow::Result<Digest> {
        if self.bytes <= PIECE_BYTES {
            let (content, digest) = self.read_whole().await?;
            return put(bucket, key, content, report).await.map(|()| digest);
        }
        let mut upload = bucket.start_upload(key).await?;
        match self.read_pieces(Some((&mut upload, report))).await {
            Ok(digest) => {
                count(&report.progress.objects, 1);
                Ok(upload.finish().await.map(|()| digest)?)
            }
            Err(error) => {
                // Ignore a failed abort, because the original error explains the failure.
                let _ = upload.abort().await;
                Err(error)
            }
        }
    }

    pub(crate) async fn read_whole(self) -> anyhow::Result<(Bytes, Digest)> {
        let content = self.bucket.get(self.key).await?;
        let digest = Digest::from_content(&content);
        self.check_whole(&digest)?;
        self.check_piece(0, &content)?;
        Ok((content, digest))
    }

    async fn read_pieces(
        self,
        mut upload: Option<(&mut ObjectUpload, ProgressReporter<'_>)>,
    ) -> anyhow::Result<Digest> {
        // Check the size first. Reading beyond the end of a truncated object would be reported as an error of the object store, not as
        // damage.
        if let Some(found) = self.bucket.get_object_metadata(self.key).await?.filter(|found| found.bytes != self.bytes)
        {
            return Err(self.wrong_size(found.bytes).into());
        }
        let chunk =
            if let ExpectedContent::BlockFile(file) = self.expected { file.checksum_chunk_bytes.max(1) } else { 1 };
        // A block file has one checksum per `chunk` bytes. Round the size of each read up to whole chunks, so that each read can be
        // verified on its own.
        let step = PIECE_BYTES.next_multiple_of(chunk);
        let mut context = Context::new(&SHA256);
        for start in (0..self.bytes).step_by(step as usize) {
            for piece in self.bucket.get_ranges(self.key, &[start..self.bytes.min(start + step)]).await? {
                self.check_piece(start, &piece)?;
                context.update(&piece);
                if let Some((upload, report)) = &mut upload {
                    count(&report.progress.bytes, piece.len() as u64);
                    upload.write(piece).await?;
                }
            }
        }
        let digest = Digest { bytes: self.bytes, sha256: hex::encode(context.finish()) };
        Ok(self.check_whole(&digest).map(|()| digest)?)
    }

    fn check_piece(self, offset: u64, piece: &[u8]) -> Result<(), DamagedObject> {
        let ExpectedContent::BlockFile(file) = self.expected else { return Ok(()) };
        find_checksum_mismatch(file, offset, piece).map_or(Ok(()), |fault| Err(DamagedObject(fault)))
    }

    fn check_whole(self, digest: &Digest) -> Result<(), DamagedObject> {
        match self.expected {
            ExpectedContent::Sha256(sha256) if sha256 != digest.sha256 => {
                Err(DamagedObject(format!("{}: the checksum differs from the recorded value", self.key)))
            }
            ExpectedContent::BlockFile(_) if self.bytes != digest.bytes => Err(self.wrong_size(digest.bytes)),
            _ => Ok(()),
        }
    }

    fn wrong_size(self, found: u64) -> DamagedObject {
        DamagedObject(format!("{} has {found} bytes instead of {}", self.key, self.bytes))
    }
}

pub(crate) async fn put(
    bucket: &Bucket,
    key: &str,
    content: Bytes,
    report: ProgressReporter<'_>,
) -> anyhow::Result<()> {
    count(&report.progress.bytes, content.len() as u64);
    count(&report.progress.objects, 1);
    Ok(bucket.put(key, content).await?)
}

pub(crate) async fn delete_folder(bucket: &Bucket, folder: &str) -> anyhow::Result<()> {
    let keys: Vec<_> = bucket.list(folder).await?.into_iter().map(|file| file.key).collect();
    Ok(bucket.delete_all(&keys).await?)
}

/// Whether `error` says that an object does not exist, for example because it was deleted after it was listed.
pub(crate) fn is_not_found(error: &anyhow::Error) -> bool {
    let storage_error = match error.downcast_ref() {
        Some(ReadError::Storage { source, .. }) => Some(source),
        _ => error.downcast_ref(),
    };
    matches!(storage_error, Some(StorageError::NotFound { .. }))
}

pub(crate) fn is_disk_full(error: &anyhow::Error) -> bool {
    matches!(error.downcast_ref(), Some(StorageError::OutOfSpace { .. } | StorageError::OnlyReserveLeft))
}

/// Whether an object is missing or damaged, so that trying again would not help.
pub(crate) fn is_missing_or_damaged(error: &anyhow::Error) -> bool {
    is_not_found(error)
        || error.is::<DamagedObject>()
        || error.downcast_ref().is_some_and(ReadError::is_missing_or_damaged)
}
