//! Verifies every byte of a block against `block.json`. This is a tool for operators; queries never use it.

use flamelake_model::TenantId;
use flamelake_object_storage::Bucket;
use flamelake_runtime::boxed;

use crate::checksum;
use crate::meta::{BlockMeta, FileMeta};
use crate::reader::{BlockReader, ReadError};
use crate::writer::block_folder;

/// Returns a description of each fault in a block. The list is empty if the block is intact.
///
/// # Errors
///
/// Fails if the block does not exist, its `block.json` cannot be read, or the object store is unavailable.
#[boxed]
pub async fn verify_block(
    bucket: &Bucket,
    tenant: &TenantId,
    ulid: crate::meta::Ulid,
) -> Result<Vec<String>, ReadError> {
    // Opening checks `block.json`, including the sizes of the footers that it embeds.
    let reader = BlockReader::open(bucket.clone(), tenant, ulid).await?;
    let mut faults = Vec::new();
    for file in &reader.meta().files {
        faults.extend(verify_file(bucket, tenant, reader.meta(), file).await);
    }
    Ok(faults)
}

async fn verify_file(bucket: &Bucket, tenant: &TenantId, meta: &BlockMeta, file: &FileMeta) -> Option<String> {
    let name = &file.name;
    let bytes = match bucket.get(&format!("{}{name}", block_folder(tenant, meta.ulid))).await {
        Ok(bytes) => bytes,
        Err(error) => return Some(format!("{name}: {error}")),
    };
    if bytes.len() as u64 != file.bytes {
        return Some(format!("{name}: the file has {} bytes instead of {}", bytes.len(), file.bytes));
    }
    find_checksum_mismatch(file, 0, &bytes)
}

/// Verifies the checksums of a part of a file, and returns a description of the first mismatch. The part begins at
/// `offset`, and must consist of whole checksum chunks.
pub fn find_checksum_mismatch(file: &FileMeta, offset: u64, bytes: &[u8]) -> Option<String> {
    let name = &file.name;
    let chunk = file.checksum_chunk_bytes;
    match checksum::verify(bytes, offset, chunk, &file.crc32c) {
        Ok(()) => None,
        Err(at) => Some(format!("{name}: checksum differs in bytes {} to {}", at * chunk, (at + 1) * chunk)),
    }
}
