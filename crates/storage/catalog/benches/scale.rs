//! Benchmarks catalogs of different sizes, from a few blocks to years of blocks. Measures the size of a commit and of
//! the whole catalog, and the time to commit and to load. Uses the real formats and an in-memory bucket.
#![expect(clippy::print_stdout, reason = "a table is what it is for")]
#![expect(clippy::disallowed_methods, reason = "it measures")]

use std::sync::Arc;
use std::time::Instant;

use flamelake_block::meta::{BlockMeta, FileMeta, PartitionMeta, PartitionRowRanges, Ulid, WriteAheadLogRange};
use flamelake_catalog::{CatalogConfig, CatalogStore, Commit, Shard};
use flamelake_model::TenantId;
use flamelake_object_storage::Bucket;
use flamelake_runtime::clock::SystemClock;
use prometheus::Registry;

const TYPES: [&str; 5] = [
    "memory:alloc_objects:count:space:bytes",
    "memory:alloc_space:bytes:space:bytes",
    "memory:inuse_objects:count:space:bytes",
    "memory:inuse_space:bytes:space:bytes",
    "process_cpu:cpu:nanoseconds:cpu:nanoseconds",
];
const FILES: usize = 7;

fn block(number: u64, services: usize) -> BlockMeta {
    let partition = |part: usize| PartitionMeta {
        native_build_ids: Vec::new(),
        origins: Vec::new(),
        part: part as u16,
        service_name: format!("team-{}/service-{part}", part % 40),
        profile_types: TYPES.map(str::to_owned).to_vec(),
        min_time_ns: 1_800_000_000_000_000_000 + number as i64,
        max_time_ns: 1_800_000_900_000_000_000 + number as i64,
        series: 50,
        profiles: 3_000,
        samples: 300_000,
        tables: PartitionRowRanges::default(),
    };
    let file = |number: usize| FileMeta {
        name: format!("file-{number}.parquet"),
        bytes: 1 << 20,
        rows: 1 << 16,
        footer_start: 1 << 19,
        checksum_chunk_bytes: 1 << 20,
        crc32c: "0123abcd".to_owned(),
    };
    BlockMeta {
        version: 1,
        ulid: Ulid::from_parts(1_800_000_000_000 + number, 1),
        tenant: "anonymous".to_owned(),
        min_time_ns: 1_800_000_000_000_000_000,
        max_time_ns: 1_800_000_900_000_000_000,
        bytes: 7 << 20,
        level: 2,
        partitions: (0..services).map(partition).collect(),
        files: (0..FILES).map(file).collect(),
        ..BlockMeta::default()
    }
}

fn main() {
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build().expect("a runtime");
    // Measure only one size per process. Memory that one measurement has freed would hide the memory use of the next.
    let ingesters = std::env::var("INGESTERS").map_or(30, |text| text.parse().expect("INGESTERS is a number"));
    println!("| ingesters | blocks | checkpoint | load from scratch | memory |\n|---|---|---|---|---|");
    runtime.block_on(measure_shards(ingesters));
    println!(
        "\n| services | blocks | bytes of one block's entry | bytes in the bucket | a commit | load from scratch |\n|---|---|---|---|---|---|"
    );
    for (services, blocks) in [(10, 30), (100, 30), (1_000, 30), (100, 365), (1_000, 365)] {
        runtime.block_on(measure(services, blocks));
    }
}

/// Writes 395 days of 10,000 services in format 2, with 64 shards a day, and measures how a new process loads them.
async fn measure_shards(ingesters: u64) {
    let bucket = Bucket::in_memory();
    let tenant = TenantId::anonymous();
    let open = || CatalogStore::new(bucket.clone(), SystemClock::shared(), CatalogConfig::default(), &Registry::new());
    let writer = open();
    let all = block(0, 10_000);
    let of_shard = |shard: Shard| {
        let own = all.partitions.iter().filter(|part| shard.contains(Shard::for_service(&part.service_name)));
        BlockMeta { version: 2, shard, partitions: own.cloned().collect(), ..block(0, 0) }.abridge_for_catalog(0)
    };
    let shards: Vec<BlockMeta> = Shard::ALL_SERVICES.split(6).map(of_shard).collect();
    for day in 0..395 {
        let id = |number: u64| Ulid::from_parts(1_800_000_000_000 + day, number.into());
        let range =
            |at| WriteAheadLogRange::new(format!("ingester-{at}/{}", all.ulid), day * 345_600, (day + 1) * 345_600);
        let entry = |(number, shard): (u64, &BlockMeta)| {
            let log_ranges = (0..ingesters).map(range).collect::<Vec<_>>().into();
            let sources = (100..112).map(id).collect();
            Arc::new(BlockMeta { ulid: id(number), log_ranges, sources, ..shard.clone() })
        };
        let commit = Commit { add: (0..).zip(&shards).map(entry).collect(), ..Commit::default() };
        writer.commit(&tenant, commit).await.expect("valid");
    }
    writer.checkpoint_newest_state(&tenant).await.expect("memory");
    // Keep the writer alive. Otherwise the reader would reuse its freed memory, and the measurement would be too low.
    let objects = bucket.list("tenants/").await.expect("memory");
    let checkpoint = objects.iter().map(|object| object.bytes).max().unwrap_or(0);
    let started = Instant::now();
    let before = resident_bytes();
    let state = open().load(&tenant).await.expect("whole");
    let load = started.elapsed();
    let memory = resident_bytes().saturating_sub(before);
    let blocks = state.blocks.len();
    let [checkpoint, memory] = [checkpoint, memory].map(|bytes| bytes / 1_000_000);
    println!("| {ingesters} | {blocks} | {checkpoint} MB | {load:.0?} | {memory} MB |");
}

/// Returns the resident memory of this process in bytes on Linux, and 0 on other systems.
fn resident_bytes() -> u64 {
    let status = std::fs::read_to_string("/proc/self/status").unwrap_or_default();
    let line = status.lines().find_map(|line| line.strip_prefix("RssAnon:"));
    line.and_then(|line| line.trim_end_matches("kB").trim().parse::<u64>().ok()).unwrap_or(0) * 1024
}

async fn measure(services: usize, blocks: u64) {
    let bucket = Bucket::in_memory();
    let tenant = TenantId::anonymous();
    let open = || CatalogStore::new(bucket.clone(), SystemClock::shared(), CatalogConfig::default(), &Registry::new());
    let writer = open();
    let started = Instant::now();
    for number in 0..blocks {
        let commit = Commit { add: vec![Arc::new(block(number, services))], ..Commit::default() };
        writer.commit(&tenant, commit).await.expect("valid");
    }
    let commit = started.elapsed() / blocks as u32;
    let entry = serde_json::to_vec(&block(0, services)).expect("JSON").len();
    let objects = bucket.list("tenants/").await.expect("memory");
    let bytes: u64 = objects.iter().map(|object| object.bytes).sum();
    let started = Instant::now();
    let state = open().load(&tenant).await.expect("whole");
    let load = started.elapsed();
    assert_eq!(state.blocks.len() as u64, blocks);
    println!(
        "| {services} | {blocks} | {} kB | {:.1} MB | {commit:.1?} | {load:.1?} |",
        entry / 1000,
        bytes as f64 / 1e6
    );
}
