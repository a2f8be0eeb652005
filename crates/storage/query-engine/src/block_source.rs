//! Implements [`ProfileSource`] for a block. Only partition numbers and errors have to be translated.

use std::sync::Arc;

use async_trait::async_trait;
use flamelake_block::meta::{PartitionMeta, Ulid};
use flamelake_block::reader::{BlockReader, ReadError};
use flamelake_model::rows::{OptionalSampleColumns, ProfileRow, SampleBatch, SeriesLabelsAndTimeRange};
use flamelake_model::{ErrorCode, HasErrorCode, StatusError, TimestampNs};
use flamelake_symbols::{SymbolDetailLevel, SymbolSource};

use crate::{PartitionContentId, PartitionInfo, ProfileSource, ProfileSourceError};

#[async_trait]
impl ProfileSource for BlockReader {
    fn name(&self) -> String {
        self.meta().ulid.to_string()
    }

    fn sums(&self) -> Option<&BlockReader> {
        Some(self)
    }

    fn partitions(&self) -> Vec<PartitionInfo> {
        self.meta().partitions.iter().map(|partition| partition_info(self.meta().ulid, partition)).collect()
    }

    async fn series(&self, part: u32) -> Result<Arc<[SeriesLabelsAndTimeRange]>, ProfileSourceError> {
        Ok(Self::read_partition_series(self, block_part(part)?).await?)
    }

    async fn profiles(
        &self,
        part: u32,
        series: &[u32],
        from: TimestampNs,
        to: TimestampNs,
        sink: &mut (dyn for<'r> FnMut(u32, &'r [ProfileRow]) + Send),
    ) -> Result<(), ProfileSourceError> {
        Ok(Self::read_profile_rows(self, block_part(part)?, series, from, to, sink).await?)
    }

    async fn samples(
        &self,
        part: u32,
        series: &[u32],
        from: TimestampNs,
        to: TimestampNs,
        columns: OptionalSampleColumns,
        sink: &mut (dyn for<'r> FnMut(SampleBatch<'r>) + Send),
    ) -> Result<(), ProfileSourceError> {
        Ok(Self::read_sample_batches(self, block_part(part)?, series, from, to, columns, sink).await?)
    }

    async fn summed(
        &self,
        part: u32,
        series: &[u32],
        from: TimestampNs,
        to: TimestampNs,
        sink: &mut (dyn for<'r> FnMut(SampleBatch<'r>) + Send),
    ) -> Result<(), ProfileSourceError> {
        Ok(Self::read_samples_using_rollups(self, block_part(part)?, series, from, to, sink).await?)
    }

    async fn symbols(&self, part: u32, detail: SymbolDetailLevel) -> Result<Arc<dyn SymbolSource>, ProfileSourceError> {
        Ok(Self::read_partition_symbols(self, block_part(part)?, detail).await?)
    }

    async fn functions(
        &self,
        part: u32,
        sink: &mut (dyn for<'r> FnMut(&'r str, &'r str) + Send),
    ) -> Result<(), ProfileSourceError> {
        Ok(Self::read_function_names_and_files(self, block_part(part)?, sink).await?)
    }
}

/// Converts a partition number to the 16 bits that blocks use (docs/formats/block.md). The engine uses 32 bits, because the data in an
/// ingester's memory can have more partitions.
pub(crate) fn block_part(part: u32) -> Result<u16, ProfileSourceError> {
    u16::try_from(part)
        .map_err(|_| StatusError::internal(format!("internal error: a query requested partition {part} of a block, but blocks have only 16-bit partition numbers; please report this")).into())
}

pub(crate) fn partition_info(block: Ulid, partition: &PartitionMeta) -> PartitionInfo {
    PartitionInfo {
        part: partition.part.into(),
        rows_id: Some(PartitionContentId::Block(block, partition.part)),
        service_name: partition.service_name.as_str().into(),
        profile_types: partition.profile_types.iter().map(|id| id.as_str().into()).collect(),
        native_build_ids: partition.native_build_ids.iter().map(|id| id.as_str().into()).collect(),
        min_time: TimestampNs(partition.min_time_ns),
        max_time: TimestampNs(partition.max_time_ns),
    }
}

impl From<ReadError> for ProfileSourceError {
    fn from(error: ReadError) -> Self {
        Self::from(&error)
    }
}

impl From<&ReadError> for ProfileSourceError {
    /// Classifies a read error. A missing file may have been removed by a compaction, so the query is planned again. A damaged file
    /// excludes its block from the query result. Any other storage error is passed on, and the caller can retry.
    fn from(error: &ReadError) -> Self {
        match error {
            ReadError::Damaged { file, block, reason } => {
                Self::Damaged { name: block.to_string(), reason: format!("{file}: {reason}"), missing: false }
            }
            ReadError::Storage { file, block, source } if source.code() == ErrorCode::NotFound => {
                Self::Damaged { name: block.to_string(), reason: format!("{file} does not exist"), missing: true }
            }
            ReadError::Storage { source, .. } => {
                let mut status = StatusError::from_error_with_code(source);
                status.message = format!("{error}: {}", status.message);
                Self::Status(status)
            }
        }
    }
}
