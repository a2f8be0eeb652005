//! Tests that a query gives either an answer that lists the excluded blocks, or an error. Covers damaged and missing blocks, too many
//! blocks, blocks of another tenant, and cancelled queries.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use flamelake_api::roles::{Budget, StoreGatewayApi as _, StoreGatewayQuery};
use flamelake_block::meta::Ulid;
use flamelake_block::partition::InMemoryPartition;
use flamelake_block::writer::{BlockProvenance, FinishedBlock, block_folder, write_block};
use flamelake_call_tree::tree::Tree;
use flamelake_config::ByteSize;
use flamelake_model::function_selector::FunctionSelector;
use flamelake_model::rows::{ProfileRow, ProfilesOfOneSeries};
use flamelake_model::selector::Selector;
use flamelake_model::{ErrorCode, Labels, ProfileId, ProfileType, StatusError, TenantId, TimeRange, TimestampMs};
use flamelake_object_storage::faulty::{FaultyStore, StorageFault, StorageFaults, StorageOperation};
use flamelake_object_storage::{Bucket, BucketDependencies, RetryPolicy};
use flamelake_pprof::frame::ProfileFrame;
use flamelake_query_model::query::{
    FunctionSeriesQuery, PartialAnswer, PartialResult, Query, SampleFilter, Selection, kind,
};
use flamelake_query_model::stack_filter::StackFilter;
use flamelake_runtime::memory::MemoryPressure;
use flamelake_runtime::query_memory::QueryMemoryAccount;
use flamelake_store_gateway::{StoreGateway, StoreGatewayConfig, StoreGatewayDeps};
use flamelake_symbols::SymbolTable;
use flamelake_testkit::{FakeClock, ProfileFrameBuilder};
use futures::FutureExt as _;
use object_store::memory::InMemory;
use prometheus::Registry;

const CPU: &str = "process_cpu:cpu:nanoseconds:cpu:nanoseconds";

/// A store-gateway on an in-memory bucket with fault injection.
struct World {
    bucket: Bucket,
    faults: StorageFaults,
    registry: Registry,
    gateway: StoreGateway,
}

impl World {
    fn new(config: StoreGatewayConfig) -> Self {
        let faults = StorageFaults::default();
        let registry = Registry::new();
        let store = FaultyStore::new(Arc::new(InMemory::new()), faults.clone());
        let bucket = Bucket::from_store(Arc::new(store), RetryPolicy::single_attempt(), BucketDependencies::default());
        let clock = FakeClock::at_unix_nanos(0).to_shared_clock();
        let deps = StoreGatewayDeps {
            symboliser: None,
            memory: MemoryPressure::disabled(),
            bucket: bucket.clone(),
            clock,
            registry: registry.clone(),
            budget: Budget::without_memory_limit(),
        };
        Self { bucket, faults, registry, gateway: StoreGateway::new(config, deps) }
    }

    /// Writes block number `number` of tenant `a` with one profile.
    async fn block(&self, number: u64, folded: &str) -> FinishedBlock {
        let block = block(&tenant("a"), number, folded);
        self.store(&tenant("a"), &block).await;
        block
    }

    async fn store(&self, owner: &TenantId, block: &FinishedBlock) {
        for (name, bytes) in &block.files {
            self.put(owner, block.meta.ulid, name, bytes.clone()).await;
        }
    }

    async fn put(&self, owner: &TenantId, block: Ulid, name: &str, bytes: Bytes) {
        self.bucket.put(&format!("{}{name}", block_folder(owner, block)), bytes).await.unwrap();
    }

    async fn run_query(&self, owner: &str, blocks: &[u64]) -> Result<PartialAnswer, StatusError> {
        self.gateway.query(request(owner, blocks)).await
    }

    /// Queries tenant `a`'s blocks. Returns the folded stacks and the notes about excluded blocks.
    async fn folded(&self, blocks: &[u64]) -> (String, Vec<String>) {
        let answer = self.run_query("a", blocks).await.unwrap();
        let tree = Tree::try_from(answer.result).unwrap();
        let lines: Vec<String> =
            tree.folded_stacks().into_iter().map(|(stack, value)| format!("{stack} {value}")).collect();
        (lines.join("\n"), answer.stats.excluded)
    }

    /// The value of a counter or gauge of the gateway.
    fn metric(&self, name: &str) -> f64 {
        let name = format!("flamelake_store_gateway_{name}");
        let family = self.registry.gather().into_iter().find(|family| family.name() == name).unwrap();
        family.get_metric().iter().map(|series| series.get_counter().get_value() + series.get_gauge().get_value()).sum()
    }
}

fn tenant(name: &str) -> TenantId {
    TenantId::parse(name).unwrap()
}

fn ulid(number: u64) -> Ulid {
    Ulid::from_parts(number, 1)
}

fn request(owner: &str, blocks: &[u64]) -> StoreGatewayQuery {
    let selection = Selection {
        profile_type: Some(ProfileType::parse(CPU).unwrap()),
        selector: Selector::all(),
        range: TimeRange::new(TimestampMs(0), TimestampMs(1_000)).unwrap(),
    };
    let blocks = blocks.iter().map(|number| ulid(*number).to_string()).collect();
    let query = Query::new(selection, kind::CallTree::default());
    StoreGatewayQuery {
        tenant: tenant(owner),
        blocks,
        query,
        exclude_missing: false,
        is_background: false,
        memory: QueryMemoryAccount::default(),
    }
}

fn block(owner: &TenantId, number: u64, folded: &str) -> FinishedBlock {
    block_of_frame(owner, number, &ProfileFrameBuilder::cpu("shop").folded_stacks(folded).build(), 0, 1)
}

fn block_of_frame(owner: &TenantId, number: u64, frame: &ProfileFrame, level: u32, time_ms: i64) -> FinishedBlock {
    let mut table = SymbolTable::new();
    let mut stacks = Vec::new();
    table.intern_profile_symbols(frame, &mut stacks);
    let mut samples: Vec<(u32, i64)> = frame
        .sample_stacks
        .iter()
        .zip(&frame.sample_values)
        .map(|(stack, value)| (stacks[*stack as usize], *value))
        .collect();
    samples.sort_unstable();
    let profile = ProfileRow {
        time_ns: time_ms * 1_000_000,
        id: ProfileId(u128::from(number).to_be_bytes()),
        duration_ns: 0,
        period: 1,
        received_bytes: 0,
        total: samples.iter().map(|(_, value)| value).sum(),
        samples_start: 0,
        samples_end: samples.len() as u32,
    };
    let series = ProfilesOfOneSeries {
        labels: Labels::from_pairs([("service_name", "shop"), ("__profile_type__", CPU)]),
        profiles: vec![profile],
        stacks: samples.iter().map(|(stack, _)| *stack).collect(),
        values: samples.iter().map(|(_, value)| *value).collect(),
        ..ProfilesOfOneSeries::default()
    };
    let rows = InMemoryPartition {
        service_name: "shop".to_owned(),
        symbols: Arc::new(table.snapshot()),
        series: vec![series],
    };
    let log_ranges = Vec::new();
    let sources = Vec::new();
    let identity = BlockProvenance { ulid: ulid(number), tenant: owner.clone(), level, log_ranges, sources };
    write_block(identity, std::iter::once(rows)).unwrap()
}

fn flipped(bytes: &[u8]) -> Bytes {
    let mut bytes = bytes.to_vec();
    let middle = bytes.len() / 2;
    bytes[middle] ^= 1;
    bytes.into()
}

/// Yields often enough for every runnable task to make all the progress it can.
async fn let_run() {
    for _ in 0..1_000 {
        tokio::task::yield_now().await;
    }
}

#[tokio::test]
async fn named_blocks_are_read_once_and_added_up() {
    let world = World::new(StoreGatewayConfig::default());
    for (number, folded) in [(1, "main;a 1\nmain 2"), (2, "main;a 10"), (3, "never 100")] {
        world.block(number, folded).await;
    }
    let expected = ("main 2\nmain;a 11".to_owned(), Vec::new());
    assert_eq!(world.folded(&[1, 2, 1]).await, expected);
    assert_eq!(world.folded(&[2, 1]).await, expected);
    assert_eq!(world.folded(&[]).await, (String::new(), Vec::new()));
    assert_eq!((world.metric("blocks_read_total"), world.metric("blocks_opened_total")), (4.0, 2.0));
}

#[tokio::test]
async fn names_and_their_number_are_checked() {
    let world = World::new(StoreGatewayConfig { blocks_per_query_max: 2, ..StoreGatewayConfig::default() });
    let mut bad = request("a", &[1]);
    bad.blocks.push("../b".to_owned());
    let error = world.gateway.query(bad).await.unwrap_err();
    assert_eq!(error.code, ErrorCode::InvalidArgument, "{error}");
    let error = world.run_query("a", &[1, 2, 3]).await.unwrap_err();
    assert_eq!(error.code, ErrorCode::ResourceExhausted, "{error}");
    assert_eq!(world.metric("blocks_opened_total"), 0.0);
}

#[tokio::test]
async fn a_damaged_block_is_excluded_and_named_until_it_is_repaired() {
    let files = block(&tenant("a"), 2, "main;b 10").files;
    for (name, bytes) in &files {
        let world = World::new(StoreGatewayConfig::default());
        world.block(1, "main;a 1").await;
        world.block(2, "main;b 10").await;
        world.put(&tenant("a"), ulid(2), name, flipped(bytes)).await;
        // A flame graph does not read `frames.parquet`, so damage to it goes unnoticed.
        let is_needed = name != "frames.parquet";
        let (folded, excluded) = world.folded(&[1, 2]).await;
        assert_eq!(folded, if is_needed { "main;a 1" } else { "main;a 1\nmain;b 10" }, "{name}");
        assert_eq!(excluded.len(), usize::from(is_needed), "{name}: {excluded:?}");
        let start = format!("block {}: {name}: ", ulid(2));
        assert!(excluded.iter().all(|note| note.starts_with(&start)), "{excluded:?}");
        assert_eq!(world.metric("blocks_set_aside_total"), f64::from(is_needed));
        world.put(&tenant("a"), ulid(2), name, bytes.clone()).await;
        let repaired = ("main;a 1\nmain;b 10".to_owned(), Vec::new());
        assert_eq!(world.folded(&[1, 2]).await, repaired, "{name} has been repaired");
    }
}

#[tokio::test]
async fn a_missing_block_or_file_fails_the_question_by_name() {
    for name in ["block.json", "samples.parquet", "functions.parquet"] {
        let world = World::new(StoreGatewayConfig::default());
        world.block(1, "main;a 1").await;
        let block = world.block(2, "main;b 10").await;
        world.bucket.delete(&format!("{}{name}", block_folder(&tenant("a"), ulid(2)))).await.unwrap();
        let error = world.run_query("a", &[1, 2]).await.unwrap_err();
        assert_eq!(error.code, ErrorCode::NotFound, "{name}: {error}");
        assert!(error.message.contains(&ulid(2).to_string()) && error.message.contains(name), "{error}");
        assert_eq!((world.metric("blocks_missing_total"), world.metric("blocks_set_aside_total")), (1.0, 0.0));
        // The failure is not cached, so the block is readable as soon as its files are there.
        world.store(&tenant("a"), &block).await;
        assert_eq!(world.folded(&[2]).await, ("main;b 10".to_owned(), Vec::new()), "{name}");
    }
}

#[tokio::test]
async fn a_store_that_does_not_answer_is_no_damage() {
    let world = World::new(StoreGatewayConfig::default());
    world.block(1, "main;a 1").await;
    for file in ["block.json", "series.parquet"] {
        world.faults.inject_for_matching_keys(StorageOperation::Get, file, 0, 2, StorageFault::Fail);
        let error = world.run_query("a", &[1]).await.unwrap_err();
        assert!(![ErrorCode::NotFound, ErrorCode::DataLoss].contains(&error.code), "{file}: {error:?}");
        assert!(error.message.contains(file), "{error}");
        world.faults.clear();
    }
    assert_eq!((world.metric("blocks_missing_total"), world.metric("blocks_set_aside_total")), (0.0, 0.0));
    assert_eq!(world.folded(&[1]).await, ("main;a 1".to_owned(), Vec::new()));
}

#[tokio::test]
async fn open_blocks_are_kept_and_their_bytes_are_bounded() {
    let numbers: Vec<u64> = (1..=20).collect();
    let folded: String = (0..200).map(|n| format!("main;function_{n};leaf 1\n")).collect();
    let run = async |cache_bytes_max: u64| {
        let cache_bytes_max = ByteSize(cache_bytes_max);
        let world = World::new(StoreGatewayConfig { cache_bytes_max, ..StoreGatewayConfig::default() });
        for number in &numbers {
            world.block(*number, &folded).await;
        }
        for _ in 0..5 {
            let (folded, excluded) = world.folded(&numbers).await;
            assert!(folded.contains("main;function_7;leaf 20") && excluded.is_empty());
        }
        (world.metric("blocks_opened_total"), world.metric("cache_bytes"))
    };
    let (opened, held) = run(1 << 30).await;
    assert_eq!(opened, 20.0, "a large cache opens each block once");
    let one = held / 20.0;
    assert!(one > 10_000.0, "{held} bytes for 20 blocks");
    let bound = (one * 6.0) as u64;
    let (opened, held) = run(bound).await;
    assert!(opened >= 60.0, "a small cache opens again: {opened}");
    assert!(held <= bound as f64, "{held} bytes of at most {bound}");
}

#[tokio::test]
async fn tenants_have_their_own_blocks_even_under_one_name() {
    let world = World::new(StoreGatewayConfig::default());
    let of_a = world.block(1, "main;secret 1").await;
    assert_eq!(world.folded(&[1]).await.0, "main;secret 1");
    // The block is cached for its owner, but the other tenant still cannot find it.
    let error = world.run_query("b", &[1]).await.unwrap_err();
    assert_eq!(error.code, ErrorCode::NotFound, "{error}");
    // A copy in the other tenant's folder is rejected, because the block's metadata names its owner.
    world.store(&tenant("b"), &of_a).await;
    let answer = world.run_query("b", &[1]).await.unwrap();
    assert!(Tree::try_from(answer.result.clone()).unwrap().is_empty(), "{:?}", answer.result);
    assert!(answer.stats.excluded[0].contains("the metadata belongs to block"), "{:?}", answer.stats);
    world.store(&tenant("b"), &block(&tenant("b"), 1, "main;own 2")).await;
    let tree = Tree::try_from(world.run_query("b", &[1]).await.unwrap().result).unwrap();
    assert_eq!(tree.total(), 2);
    assert_eq!(world.folded(&[1]).await.0, "main;secret 1");
}

#[tokio::test]
async fn a_query_that_is_given_up_reads_no_further_and_frees_its_turns() {
    let config = StoreGatewayConfig { blocks_concurrent_max: 3, ..StoreGatewayConfig::default() };
    let world = World::new(config);
    let numbers: Vec<u64> = (1..=10).collect();
    for number in &numbers {
        world.block(*number, "main 1").await;
    }
    world.faults.inject_for_matching_keys(StorageOperation::Get, "block.json", 0, 3, StorageFault::Hang);
    let mut running = Box::pin(world.run_query("a", &numbers));
    assert!((&mut running).now_or_never().is_none());
    let_run().await;
    assert!((&mut running).now_or_never().is_none());
    assert_eq!(world.metric("blocks_opened_total"), 3.0, "no more than three at a time");
    drop(running);
    let_run().await;
    assert_eq!(world.metric("blocks_opened_total"), 3.0, "what waited is not read any more");
    let again = tokio::time::timeout(Duration::from_secs(60), world.folded(&numbers)).await;
    assert_eq!(again.expect("every turn is free again").0, "main 10");
}

#[tokio::test]
async fn a_query_waits_for_the_turns_of_another() {
    let config = StoreGatewayConfig { blocks_concurrent_max: 1, ..StoreGatewayConfig::default() };
    let world = World::new(config);
    world.block(1, "main 1").await;
    world.block(2, "main 2").await;
    world.faults.inject_for_matching_keys(StorageOperation::Get, &ulid(1).to_string(), 0, 1, StorageFault::Hang);
    let mut first = Box::pin(world.run_query("a", &[1]));
    assert!((&mut first).now_or_never().is_none());
    let_run().await;
    let mut second = Box::pin(world.folded(&[2]));
    assert!((&mut second).now_or_never().is_none());
    let_run().await;
    assert!((&mut second).now_or_never().is_none());
    assert_eq!(world.metric("blocks_opened_total"), 1.0);
    drop(first);
    let second = tokio::time::timeout(Duration::from_secs(60), second).await;
    assert_eq!(second.expect("the turn is free again").0, "main 2");
}

#[tokio::test]
async fn a_query_over_many_blocks_leaves_turns_for_a_small_one() {
    let world = World::new(StoreGatewayConfig { blocks_concurrent_max: 16, ..StoreGatewayConfig::default() });
    let numbers: Vec<u64> = (1..=40).collect();
    for number in &numbers {
        world.block(*number, "main 1").await;
        world.faults.inject_for_matching_keys(
            StorageOperation::Get,
            &ulid(*number).to_string(),
            0,
            1,
            StorageFault::Hang,
        );
    }
    world.block(41, "main 2").await;
    world.block(42, "main 3").await;
    let mut large = Box::pin(world.run_query("a", &numbers));
    assert!((&mut large).now_or_never().is_none());
    let_run().await;
    assert_eq!(world.metric("blocks_opened_total"), 12.0, "three quarters of the 16 turns");
    let small = tokio::time::timeout(Duration::from_secs(60), world.folded(&[41, 42])).await;
    assert_eq!(small.expect("it has a turn").0, "main 5");
}

const DAYS: u64 = 10;

/// Stores one compacted block for each day. Each day has a different build of the service, in which one function has moved and another has
/// been renamed.
async fn store_daily_builds(world: &World, value: i64) -> Vec<FinishedBlock> {
    let mut blocks = Vec::new();
    for day in 1..=DAYS {
        let folded =
            format!("main;lib.a;v{} {day}\nmain;lib.a;lib.b 3\nmain;work;lib.a;work {value}\nlib.b 7", day / 3);
        let mut frame = ProfileFrameBuilder::cpu("shop").folded_stacks(&folded).build();
        frame.mappings[0].build_id = frame.strings.push(&format!("{day:040x}"));
        frame.lines[0].line = 10 + day as i64 / 2;
        blocks.push(block_of_frame(&tenant("a"), day, &frame, 2, 10 * day as i64));
        world.store(&tenant("a"), &blocks[blocks.len() - 1]).await;
    }
    blocks
}

/// Returns the queries for the service's flame graph, function table and total, each with the given stack filter.
fn readings(stacks: &str) -> [Query; 3] {
    let selector = Selector::parse(r#"{service_name="shop"}"#).unwrap();
    let selection = Selection { selector, ..request("a", &[]).query.selection.clone() };
    let stacks = (!stacks.is_empty()).then(|| Arc::new(StackFilter::parse(stacks).unwrap()));
    let filter = SampleFilter { stacks, ..SampleFilter::default() };
    let functions = FunctionSelector::Names(Default::default());
    let group_by = Vec::new();
    let total = FunctionSeriesQuery {
        selection: selection.clone(),
        filter: filter.clone(),
        kind: kind::FunctionSeries { functions, group_by, step_ms: 1 },
    };
    [
        Query::new(selection.clone(), kind::CallTree::default()).with_filter(filter.clone()),
        Query::new(selection, kind::Table { functions: FunctionSelector::All, is_by_service: false })
            .with_filter(filter),
        Query::from(total.with_one_step_covering_range()),
    ]
}

/// Adds the numbers of an answer to `sums`, and returns its number of excluded blocks.
async fn add_answer(world: &World, query: &Query, blocks: &[u64], sums: &mut BTreeMap<String, i64>) -> usize {
    let answer = world.gateway.query(StoreGatewayQuery { query: query.clone(), ..request("a", blocks) }).await.unwrap();
    let rows: Vec<(String, i64)> = match answer.result {
        PartialResult::Sums(sums) => sums.into_merged_tree().folded_stacks().into_iter().collect(),
        PartialResult::Table(table) => table
            .into_rows()
            .next()
            .map(|(_, rows)| rows)
            .unwrap_or_default()
            .unpack()
            .iter()
            .flat_map(|(name, [own, total])| [(name.to_owned(), own), (format!("{name} total"), total)])
            .collect(),
        PartialResult::FunctionSeries(series) => {
            series.totals.iter().flat_map(|it| &it.points).map(|it| (it.timestamp.0.to_string(), it.value)).collect()
        }
        other => panic!("{other:?}"),
    };
    for (name, value) in rows.into_iter().chain([("samples".to_owned(), answer.stats.samples as i64)]) {
        let sum = sums.entry(name).or_default();
        *sum = sum.wrapping_add(value);
    }
    answer.stats.excluded.len()
}

#[tokio::test]
async fn many_days_of_a_service_are_summed_once_and_answer_as_each_day_does() {
    let days: Vec<_> = (1..=DAYS).collect();
    // Also cover a cache that has no room for a service sum, and a value that makes the sum overflow.
    for (cache_bytes, value) in [(64 << 20, 5), (1 << 10, 5), (64 << 20, i64::MAX / 6)] {
        let world = World::new(StoreGatewayConfig { cache_bytes_max: ByteSize(cache_bytes), ..Default::default() });
        store_daily_builds(&world, value).await;
        let mut blocks_read = Vec::new();
        for query in
            ["", "hide=lib", "focus=work", "granularity=line", "ignore=v1 granularity=line"].map(readings).concat()
        {
            let mut expected = BTreeMap::new();
            let mut found = BTreeMap::new();
            for day in &days {
                add_answer(&world, &query, &[*day], &mut expected).await;
            }
            let before = world.metric("blocks_read_total");
            add_answer(&world, &query, &days, &mut found).await;
            blocks_read.push((world.metric("blocks_read_total") - before) as u64);
            assert_eq!(found, expected, "{query:?}");
        }
        // The first query with a filter builds the sum. The oldest and the newest block are left out of it, and so are always read.
        let later = if cache_bytes > 1 << 20 { 2 } else { DAYS };
        assert_eq!(blocks_read, [&[DAYS; 4][..], &[later; 11]].concat());
    }
}

#[tokio::test]
async fn the_trees_of_many_days_are_merged_only_for_a_query_that_comes_again() {
    let days: Vec<_> = (1..=DAYS).collect();
    let [tree, table, _] = readings("");
    // It makes no difference whether another query has opened the blocks.
    for earlier in [None, Some(&table)] {
        let world = World::new(StoreGatewayConfig::default());
        store_daily_builds(&world, 5).await;
        if let Some(query) = earlier {
            add_answer(&world, query, &days, &mut BTreeMap::new()).await;
        }
        let mut blocks_read = Vec::new();
        for _ in 0..3 {
            let before = world.metric("blocks_read_total");
            add_answer(&world, &tree, &days, &mut BTreeMap::new()).await;
            blocks_read.push((world.metric("blocks_read_total") - before) as u64);
        }
        assert_eq!(blocks_read, [DAYS, DAYS, 2]);
    }
}

#[tokio::test]
async fn a_sum_that_lacks_a_damaged_block_is_not_kept() {
    let world = World::new(StoreGatewayConfig::default());
    let days: Vec<_> = (1..=DAYS).collect();
    let blocks = store_daily_builds(&world, 5).await;
    let [tree, ..] = readings("granularity=line");
    // Run a label query first, which opens the blocks without reading samples.
    let labels = Query::new(tree.selection.clone(), kind::LabelNames);
    world.gateway.query(StoreGatewayQuery { query: labels, ..request("a", &days) }).await.unwrap();
    let (name, bytes) = blocks[4].files.iter().find(|(name, _)| name == "samples.parquet").unwrap();
    world.put(&tenant("a"), ulid(5), name, flipped(bytes)).await;
    let mut damaged = BTreeMap::new();
    let mut repaired = BTreeMap::new();
    assert_eq!(add_answer(&world, &tree, &days, &mut damaged).await, 1);
    world.put(&tenant("a"), ulid(5), name, bytes.clone()).await;
    assert_eq!(add_answer(&world, &tree, &days, &mut repaired).await, 0);
    assert_eq!([damaged["samples"], repaired["samples"]], [36, 40]);
}
