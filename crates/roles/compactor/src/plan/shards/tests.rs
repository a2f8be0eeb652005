//! Tests the planning of shards by simulating the merges on blocks that have only metadata.

use flamelake_block::meta::PartitionMeta;
use proptest::prelude::*;

use super::*;

const HOUR: i64 = 3_600_000_000_000;
const LIMITS: MergePlanLimits = MergePlanLimits {
    windows_ns: [2 * HOUR, 24 * HOUR],
    grace_ns: 0,
    blocks_max: 4,
    bytes_max: 1 << 30,
    services_max: 64,
    may_cut: true,
    retention_ns: None,
    range_bytes_max: u64::MAX,
};

#[derive(Default)]
struct Store {
    live: BTreeMap<Ulid, BlockMeta>,
    written: u128,
    jobs_by_compactor: [usize; 3],
}

impl Store {
    /// Adds a block with the given size in bytes for each service. The size is stored in the partition's `samples` field.
    fn add(&mut self, services: impl IntoIterator<Item = (String, u64)>, meta: BlockMeta) {
        let partition = |(service_name, samples)| PartitionMeta {
            part: 0,
            service_name,
            profile_types: Vec::new(),
            min_time_ns: 0,
            max_time_ns: 0,
            series: 1,
            profiles: 1,
            samples,
            native_build_ids: Vec::new(),
            origins: Vec::new(),
            tables: Default::default(),
        };
        self.written += 1;
        let meta =
            BlockMeta { ulid: Ulid(self.written), partitions: services.into_iter().map(partition).collect(), ..meta };
        self.live.insert(meta.ulid, BlockMeta { bytes: meta.sample_count(), ..meta });
    }

    fn flush(&mut self, hour: i64, services: std::ops::Range<usize>, bytes: u64) {
        let meta = BlockMeta { min_time_ns: hour * HOUR, max_time_ns: hour * HOUR, ..BlockMeta::default() };
        self.add(services.map(|number| (number.to_string(), bytes)), meta);
    }

    fn plan(&self, hour: i64) -> Vec<MergeTask> {
        plan_sharded_merges(self.live.values(), &BTreeSet::new(), &LIMITS, 3, hour * HOUR)
    }

    fn run(&mut self, MergeTask { job, split_bits, lane, .. }: MergeTask) {
        self.jobs_by_compactor[lane % 3] += 1;
        // The `unwrap` fails if two tasks share a block.
        let sources: Vec<BlockMeta> = job.blocks.iter().map(|block| self.live.remove(block).unwrap()).collect();
        assert!(sources.iter().all(|source| source.shard == sources[0].shard) && sources.len() <= LIMITS.blocks_max);
        assert!(sources.len() == 1 || sources.iter().map(|source| source.bytes).sum::<u64>() <= LIMITS.bytes_max);
        assert!(split_bits <= SPLIT_BITS_MAX && (split_bits > 0 || sources.len() > 1));
        let min_time_ns = sources.iter().map(|source| source.min_time_ns).min().unwrap();
        let max_time_ns = sources.iter().map(|source| source.max_time_ns).max().unwrap();
        for shard in sources[0].shard.split(split_bits) {
            let mut services = BTreeMap::new();
            for part in sources.iter().flat_map(|source| &source.partitions) {
                if shard.contains(Shard::for_service(&part.service_name)) {
                    *services.entry(part.service_name.clone()).or_default() += part.samples;
                }
            }
            let level = job.level;
            let is_split = split_bits > 0;
            self.add(services, BlockMeta { level, shard, is_split, min_time_ns, max_time_ns, ..BlockMeta::default() });
        }
    }

    fn settle(&mut self, hour: i64) {
        for _ in 0..100 {
            let tasks = self.plan(hour);
            if tasks.is_empty() {
                return;
            }
            for task in tasks {
                self.run(task);
            }
        }
        panic!("the planner keeps returning new tasks");
    }

    /// Returns the number of live blocks and their total number of partitions.
    fn counts(&self) -> (usize, usize) {
        (self.live.len(), self.live.values().map(BlockMeta::partition_count).sum())
    }
}

#[test]
fn a_day_of_many_ingesters_ends_with_one_partition_per_service() {
    for (services, bytes, blocks) in [(6, 1, 1), (60, 1, 1), (600, 1, 64), (60, 3 << 20, 16)] {
        let mut store = Store::default();
        for (hour, ingester) in (0..24).flat_map(|hour| (0..6).map(move |ingester| (hour, ingester))) {
            store.flush(hour, ingester * services / 6..(ingester + 1) * services / 6, bytes);
        }
        store.settle(30);
        assert_eq!(store.counts(), (blocks, services), "{services} services of {bytes} bytes");
        let jobs: usize = store.jobs_by_compactor.iter().sum();
        assert!(store.jobs_by_compactor.iter().all(|own| own * 5 >= jobs), "{:?}", store.jobs_by_compactor);
    }
}

#[test]
fn one_huge_service_is_divided_by_time() {
    let mut store = Store::default();
    for hour in 0..24 {
        store.flush(hour, 0..1, 200 << 20);
    }
    store.settle(30);
    assert_eq!(store.counts(), (6, 6));
}

#[test]
fn an_open_window_waits_for_full_groups() {
    for services in [8, 600] {
        let mut store = Store::default();
        for _ in 0..3 {
            store.flush(0, 0..services / 3, 1);
        }
        assert_eq!(store.plan(1), []);
        for _ in 0..9 {
            store.flush(0, 0..services / 3, 1);
        }
        assert_eq!(store.plan(1).iter().map(|task| task.job.blocks.len()).collect::<Vec<_>>(), [4; 3]);
    }
}

#[test]
fn the_day_so_far_has_few_blocks_and_takes_no_more_jobs() {
    // These blocks share no symbols, so that a merge saves no bytes. That is the most expensive case.
    for (bytes, blocks_max) in [(1000, 2), (100 << 20, 11)] {
        let mut store = Store::default();
        let mut most = 0;
        let mut read = 0;
        for hour in (0..22).step_by(2) {
            store.flush(hour, 0..1, bytes);
            store.flush(hour + 1, 0..1, bytes);
            let [task] = <[MergeTask; 1]>::try_from(store.plan(hour + 2)).unwrap();
            read += task.job.blocks.iter().map(|block| store.live[block].bytes).sum::<u64>();
            store.run(task);
            assert_eq!(store.plan(hour + 2), []);
            most = most.max(store.live.len());
        }
        assert_eq!(most, blocks_max);
        assert!(read <= 4 * 22 * bytes, "{read} bytes were read for 22 blocks of {bytes}");
    }
}

#[test]
fn windows_stay_apart_if_a_retention_needs_small_blocks() {
    let mut store = Store::default();
    for hour in 0..4 {
        store.flush(hour, 0..1, 1);
    }
    for (retention_ns, range_bytes_max, jobs) in [(None, 16, 1), (Some(6 * HOUR), 16, 2), (None, 15, 2)] {
        let limits = MergePlanLimits { retention_ns, range_bytes_max, ..LIMITS };
        assert_eq!(plan_sharded_merges(store.live.values(), &BTreeSet::new(), &limits, 1, 4 * HOUR).len(), jobs);
    }
}

#[test]
fn a_large_day_rests_before_late_rows_are_merged_into_it() {
    let mut store = Store::default();
    let day = BlockMeta { ulid: Ulid::from_parts(30 * 3_600_000, 0), level: 2, bytes: 1 << 29, ..BlockMeta::default() };
    store.live.insert(day.ulid, day);
    store.flush(5, 0..1, 1);
    assert_eq!((store.plan(31).len(), store.plan(32).len()), (0, 1));
    assert_eq!(next_change_ns(store.live.values(), &LIMITS, 31 * HOUR), 32 * HOUR);
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(32))]

    /// The tenant grows and shrinks, so windows get different numbers of shards. Blocks arrive late too.
    #[test]
    fn plans_end_and_keep_every_byte(
        flushes in proptest::collection::vec((0..50_i64, 0..100_usize, 0..150_usize, 0..25_u32, any::<bool>()), 0..20),
    ) {
        let mut store = Store::default();
        let mut bytes = 0;
        for (step, (hour, first, count, size, merges)) in (0..).zip(flushes) {
            store.flush(hour, first..first + count, 1 << size);
            bytes += (count as u64) << size;
            if merges {
                store.settle(step * 4);
            }
        }
        store.settle(100);
        prop_assert_eq!(store.live.values().map(|block| block.bytes).sum::<u64>(), bytes);
        let bits: BTreeSet<_> = store.live.values().map(|block| (block.max_time_ns / (24 * HOUR), block.shard.hash_prefix_length())).collect();
        prop_assert_eq!(bits.iter().map(|(day, _)| day).collect::<BTreeSet<_>>().len(), bits.len(), "one number of shards per day");
    }
}
