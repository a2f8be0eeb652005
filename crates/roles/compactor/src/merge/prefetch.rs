//! Prefetches the data of many services together. On a high-latency bucket, a small request takes as long as a large one.

use std::collections::BTreeMap;

use flamelake_block::reader::{BlockReader, PartitionDataToRead, PrefetchedBuffers, SampleGranularity};
use flamelake_model::TimestampNs;
use flamelake_model::rows::OptionalSampleColumns;
use flamelake_symbols::SymbolDetailLevel;
use futures::future::try_join_all;

use super::Input;
use crate::error::MergeError;

/// Selects the data to prefetch: the profiles, symbols and samples of each service. Span and trace ids are rare, so they are fetched later
/// with their rows.
const NEEDS: PartitionDataToRead = PartitionDataToRead {
    sums: None,
    profiles: true,
    symbols: Some(SymbolDetailLevel::Locations),
    functions: false,
    samples: Some(SampleGranularity::Each(OptionalSampleColumns { spans: false, traces: false })),
    range_of_whole_services: Some((TimestampNs(i64::MIN), TimestampNs(i64::MAX))),
};

/// Consecutive services that are prefetched together, with their partitions in the source blocks.
#[derive(Debug, Default)]
pub(super) struct PrefetchRun {
    pub(super) services: Vec<(String, Vec<Input>)>,
    /// An estimate of the bytes to read for these services.
    bytes: u64,
}

/// Groups consecutive services for prefetching. Each group (a run) either reads at most `bytes_max` or has a single service.
pub(super) fn runs(
    readers: &[BlockReader],
    services: BTreeMap<String, Vec<Input>>,
    bytes_max: u64,
) -> Result<Vec<PrefetchRun>, MergeError> {
    let mut runs: Vec<PrefetchRun> = Vec::new();
    for (service, inputs) in services {
        let mut bytes = 0_u64;
        for input in &inputs {
            let reader = &readers[input.source];
            let of_part = reader.estimate_read_ahead_bytes(input.part, NEEDS);
            let of_part = of_part.map_err(|source| MergeError::Read { block: reader.meta().ulid, source })?;
            bytes = bytes.saturating_add(of_part);
        }
        match runs.last_mut().filter(|run| run.bytes.saturating_add(bytes) <= bytes_max) {
            Some(run) => {
                run.services.push((service, inputs));
                run.bytes += bytes;
            }
            None => runs.push(PrefetchRun { services: vec![(service, inputs)], bytes }),
        }
    }
    Ok(runs)
}

/// Fetches the tables of a group of services from all source blocks concurrently. The tables stay in memory until the returned guards are
/// dropped. A service larger than `bytes_max` is not prefetched, because it is read in large requests anyway.
pub(super) async fn fetch(
    readers: &[BlockReader],
    run: &PrefetchRun,
    bytes_max: u64,
) -> Result<Vec<PrefetchedBuffers>, MergeError> {
    if run.bytes > bytes_max {
        return Ok(Vec::new());
    }
    let mut parts: BTreeMap<usize, Vec<u16>> = BTreeMap::new();
    for input in run.services.iter().flat_map(|(_, inputs)| inputs) {
        parts.entry(input.source).or_default().push(input.part);
    }
    let fetched = parts.into_iter().map(async |(source, mut parts)| {
        let reader = &readers[source];
        parts.sort_unstable();
        let ahead = reader.read_ahead(&parts, NEEDS).await;
        ahead.map_err(|source| MergeError::Read { block: reader.meta().ulid, source })
    });
    try_join_all(fetched).await
}
