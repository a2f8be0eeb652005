//! The cache of decoded samples holds only what was read, respects its limit, and does not change results.

use std::collections::BTreeMap;

use flamelake_block::reader::BlockReader;
use flamelake_model::TimestampNs;
use flamelake_model::rows::{OptionalSampleColumns, SampleBatch};

use crate::rollups::with_rollups;
use crate::support::{Shape, open, partition, store, write};

const SHAPE: Shape = Shape { series: 8, profiles: 40, samples: 700, spans: false };

/// The sum of the values for each pair of series and stack.
type Sums = BTreeMap<(u32, u32), i64>;

async fn sums(reader: &BlockReader, series: &[u32], rolled: bool) -> Sums {
    let mut sums = Sums::new();
    let mut sink = |batch: SampleBatch<'_>| {
        for (stack, value) in batch.stacks.iter().zip(batch.values) {
            *sums.entry((batch.series, *stack)).or_default() += value;
        }
    };
    let from = TimestampNs(0);
    let to = TimestampNs(i64::MAX);
    match rolled {
        true => reader.read_samples_using_rollups(0, series, from, to, &mut sink).await.unwrap(),
        false => {
            reader.read_sample_batches(0, series, from, to, OptionalSampleColumns::default(), &mut sink).await.unwrap()
        }
    }
    sums
}

#[tokio::test]
async fn a_type_is_kept_without_the_others() {
    for (rolled, block) in
        [(false, write(vec![partition("a", 3, SHAPE)])), (true, with_rollups(vec![partition("a", 3, SHAPE)]))]
    {
        let bucket = store(&block.files).await;
        let reader = open(&bucket).await.unwrap().with_sample_cache(64 << 20);
        let all = reader.read_partition_series(0).await.unwrap();
        let of_type = |wanted: &str| -> Vec<u32> {
            let is_wanted = |at: &u32| all[*at as usize].labels.value_or_empty("__profile_type__").starts_with(wanted);
            (0..all.len() as u32).filter(is_wanted).collect()
        };
        let cpu = of_type("process_cpu");
        let memory = of_type("memory");
        assert!(!cpu.is_empty() && !memory.is_empty());
        let mut found = sums(&reader, &cpu, rolled).await;
        let with_cpu = reader.memory_bytes();
        // A part of what was read needs no more memory.
        assert_eq!(
            sums(&reader, &cpu[1..2], rolled).await,
            found.clone().into_iter().filter(|((series, _), _)| *series == cpu[1]).collect()
        );
        assert_eq!(reader.memory_bytes(), with_cpu);
        found.extend(sums(&reader, &memory, rolled).await);
        assert!(reader.memory_bytes() > with_cpu, "heap profiles were not read before");

        let none_kept = open(&bucket).await.unwrap().with_sample_cache(0);
        let both: Vec<u32> = (0..all.len() as u32).collect();
        assert_eq!(sums(&none_kept, &both, rolled).await, found);
        assert!(none_kept.memory_bytes() < with_cpu);
    }
}
