//! Counts the requests that a query sends to a high-latency bucket when the cache is cold, and the sequential rounds that they take.
//!
//! Every request has the same latency, and the paused clock advances only when all tasks are waiting. The elapsed time divided by the
//! latency is therefore the number of rounds, on any machine.

mod background;
mod selected_bytes;

use std::sync::Arc;
use std::time::Duration;

use flamelake_api::roles::{Budget, StoreGatewayApi as _, StoreGatewayQuery};
use flamelake_block::meta::Ulid;
use flamelake_block::partition::InMemoryPartition;
use flamelake_block::reader::{BlockReader, READ_AHEAD_BYTES_MAX};
use flamelake_block::writer::{BlockProvenance, BlockWriter, FinishedBlock, block_folder};
use flamelake_call_tree::tree::Tree;
use flamelake_config::ByteSize;
use flamelake_model::function_selector::FunctionRegex;
use flamelake_model::rows::{ProfileRow, ProfilesOfOneSeries};
use flamelake_model::selector::Selector;
use flamelake_model::{Labels, ProfileId, ProfileType, TenantId, TimeRange, TimestampMs};
use flamelake_object_storage::faulty::{FaultyStore, StorageFault, StorageFaults, StorageOperation};
use flamelake_object_storage::{Bucket, BucketDependencies, RetryPolicy};
use flamelake_query_engine::{BlockReadPlan, execute_query};
use flamelake_query_model::heatmap::HeatmapDotKind;
use flamelake_query_model::query::{
    ExemplarKind, HeatmapQuery, Kind, PartialAnswer, PartialResult, Query, SampleFilter, Selection, kind,
};
use flamelake_runtime::clock::SystemClock;
use flamelake_runtime::memory::MemoryPressure;
use flamelake_runtime::query_memory::QueryMemoryAccount;
use flamelake_store_gateway::{StoreGateway, StoreGatewayConfig, StoreGatewayDeps};
use flamelake_symbols::SymbolTable;
use flamelake_testkit::{ProfileFrameBuilder, seeded_rng};
use object_store::memory::InMemory;
use prometheus::Registry;
use rand::RngExt as _;

const CPU: &str = "process_cpu:cpu:nanoseconds:cpu:nanoseconds";
const LATENCY: Duration = Duration::from_millis(30);
/// Maximum number of requests per block: one for `block.json`, and one for each of the nine tables.
const GETS_MAX: u64 = 10;
const ROUNDS_MAX: u32 = 3;
const HOUR_MS: i64 = 3_600_000;
/// The time of the first profile. It is on the hour, so rollups start here.
const START_MS: i64 = 1_699_920_000_000;
const HOURS: i64 = 6;
const SERVICE_WITH_SPANS: usize = 7;

/// The size of a test block.
#[derive(Clone, Copy)]
struct Shape {
    services: usize,
    profiles: usize,
    /// Samples per profile.
    samples: usize,
}

const SMALL: Shape = Shape { services: 100, profiles: 20, samples: 5 };
/// A block whose profile and sample tables are too large to be fetched whole.
const LARGE: Shape = Shape { services: 30, profiles: 2_000, samples: 6 };

fn partition(service: usize, shape: Shape) -> InMemoryPartition {
    let service_name = format!("service-{service:03}");
    let mut random = seeded_rng(&service_name);
    let stacks: String = (0..48).map(|leaf| format!("main;{service_name}.step{};leaf{leaf} 1\n", leaf % 5)).collect();
    let mut table = SymbolTable::new();
    let mut stacks_of = Vec::new();
    table.intern_profile_symbols(
        &ProfileFrameBuilder::cpu(&service_name).folded_stacks(&stacks).build(),
        &mut stacks_of,
    );
    let labels = [("service_name", &*service_name), ("__profile_type__", CPU), ("pod", &format!("pod-{service}"))];
    let mut series = ProfilesOfOneSeries { labels: Labels::from_pairs(labels), ..ProfilesOfOneSeries::default() };
    for profile in 0..shape.profiles as i64 {
        let start = series.stacks.len();
        let mut used: Vec<u32> =
            (0..shape.samples).map(|_| stacks_of[random.random_range(0..stacks_of.len())]).collect();
        used.sort_unstable();
        series.values.extend(used.iter().map(|_| random.random_range(1..1_i64 << 40)));
        if service == SERVICE_WITH_SPANS {
            series.spans.extend(used.iter().map(|_| random.random_range(1..u64::MAX)));
            series.traces.extend(used.iter().map(|_| [1; 16]));
        }
        series.stacks.extend(used);
        series.profiles.push(ProfileRow {
            time_ns: (START_MS + profile * HOURS * HOUR_MS / shape.profiles as i64) * 1_000_000,
            id: ProfileId(random.random()),
            duration_ns: 0,
            period: 1,
            received_bytes: 0,
            total: series.values[start..].iter().sum(),
            samples_start: start as u32,
            samples_end: series.stacks.len() as u32,
        });
    }
    InMemoryPartition { service_name, symbols: Arc::new(table.snapshot()), series: vec![series] }
}

fn block(number: u64, shape: Shape, has_rollups: bool) -> FinishedBlock {
    let ulid = Ulid::from_parts(number, 1);
    let mut writer = BlockWriter::new(ulid).unwrap();
    if has_rollups {
        writer = writer.with_rollups().unwrap();
    }
    for service in 0..shape.services {
        writer.write_partition(partition(service, shape)).unwrap();
    }
    let log_ranges = Vec::new();
    let sources = Vec::new();
    writer.finish(BlockProvenance { ulid, tenant: TenantId::anonymous(), level: 1, log_ranges, sources }).unwrap()
}

/// The number of requests, and the number of sequential rounds that they took.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
struct Cost {
    gets: u64,
    rounds: u32,
}

struct World {
    bucket: Bucket,
    registry: Registry,
    blocks: Vec<String>,
}

impl World {
    async fn new(blocks: &[FinishedBlock]) -> Self {
        let faults = StorageFaults::default();
        let registry = Registry::new();
        let store = FaultyStore::new(Arc::new(InMemory::new()), faults.clone());
        let deps = BucketDependencies::new(SystemClock::shared(), &registry);
        let bucket = Bucket::from_store(Arc::new(store), RetryPolicy::single_attempt(), deps);
        for block in blocks {
            for (name, bytes) in &block.files {
                let folder = block_folder(&TenantId::anonymous(), block.meta.ulid);
                bucket.put(&format!("{folder}{name}"), bytes.clone()).await.unwrap();
            }
        }
        faults.inject_for_matching_keys(StorageOperation::Get, "", 0, 1_000_000, StorageFault::Delay(LATENCY));
        Self { bucket, registry, blocks: blocks.iter().map(|block| block.meta.ulid.to_string()).collect() }
    }

    /// A new store-gateway with an empty cache.
    fn gateway(&self, config: StoreGatewayConfig) -> StoreGateway {
        self.gateway_with(config, MemoryPressure::disabled())
    }

    fn gateway_with(&self, config: StoreGatewayConfig, memory: MemoryPressure) -> StoreGateway {
        StoreGateway::new(config, StoreGatewayDeps { memory, ..self.deps() })
    }

    fn deps(&self) -> StoreGatewayDeps {
        StoreGatewayDeps {
            bucket: self.bucket.clone(),
            symboliser: None,
            memory: MemoryPressure::disabled(),
            clock: SystemClock::shared(),
            registry: Registry::new(),
            budget: Budget::without_memory_limit(),
        }
    }

    fn request(&self, query: &Query) -> StoreGatewayQuery {
        StoreGatewayQuery {
            tenant: TenantId::anonymous(),
            blocks: self.blocks.clone(),
            query: query.clone(),
            exclude_missing: false,
            is_background: false,
            memory: QueryMemoryAccount::default(),
        }
    }

    #[expect(clippy::disallowed_methods, reason = "tokio's clock is paused and moves by itself")]
    async fn run_query(&self, gateway: &StoreGateway, query: &Query) -> (PartialAnswer, Cost) {
        let before = self.gets();
        let started = tokio::time::Instant::now();
        let answer = gateway.query(self.request(query)).await.unwrap();
        assert!(answer.stats.excluded.is_empty(), "{:?}", answer.stats);
        let rounds = started.elapsed().as_millis() / LATENCY.as_millis();
        (answer, Cost { gets: self.gets() - before, rounds: rounds as u32 })
    }

    fn bytes_read(&self) -> u64 {
        let families = self.registry.gather();
        let bytes = families.iter().find(|family| family.name() == "flamelake_object_storage_bytes_total").unwrap();
        let read = bytes.get_metric().iter().filter(|metric| metric.get_label()[0].value() == "read");
        read.map(|metric| metric.get_counter().get_value() as u64).sum()
    }

    fn gets(&self) -> u64 {
        let families = self.registry.gather();
        let requests = families.iter().find(|family| family.name() == "flamelake_object_storage_request_seconds");
        let is_get = |metric: &&prometheus::proto::Metric| {
            metric.get_label().iter().any(|label| label.name() == "operation" && label.value().starts_with("get"))
        };
        let metrics = requests.map(|family| family.get_metric()).unwrap_or_default();
        metrics.iter().filter(is_get).map(|metric| metric.get_histogram().get_sample_count()).sum()
    }
}

fn selection(selector: &str, minutes: (i64, i64)) -> Selection {
    let at = |minutes: i64| TimestampMs(START_MS + minutes * 60_000);
    Selection {
        profile_type: Some(ProfileType::parse(CPU).unwrap()),
        selector: Selector::parse(selector).unwrap(),
        range: TimeRange::new(at(minutes.0), at(minutes.1)).unwrap(),
    }
}

/// The queries that Grafana's pages send.
fn queries(minutes: (i64, i64)) -> Vec<(&'static str, Query)> {
    let one = || selection(r#"{service_name="service-007"}"#, minutes);
    let all = || selection("{}", minutes);
    let filter = SampleFilter::default;
    let names = |names: &[&str]| names.iter().map(|name| (*name).to_owned()).collect::<Vec<_>>();
    let series = |selection: Selection, group_by: &[&str]| {
        Query::new(
            selection,
            kind::TimeSeries { group_by: names(group_by), step_ms: 15_000, exemplars: ExemplarKind::None },
        )
        .with_filter(filter())
    };
    let spans = Query::new(
        one(),
        kind::Heatmap { group_by: Vec::new(), step_ms: 15_000, dots: HeatmapDotKind::Span, labels: false },
    );
    let anything = Selection { profile_type: None, ..all() };
    vec![
        (
            "services and types",
            Query::new(anything.clone(), kind::LabelSets { names: names(&["service_name", "__profile_type__"]) }),
        ),
        ("all series", Query::new(anything.clone(), kind::LabelSets { names: Vec::new() })),
        ("label names", Query::new(anything, kind::LabelNames)),
        ("pods", Query::new(one(), kind::LabelValues { name: "pod".to_owned() })),
        ("totals of a service", series(one(), &[])),
        ("totals of all services", series(all(), &["service_name"])),
        ("flame graph of a service", Query::new(one(), kind::CallTree::default()).with_filter(filter())),
        (
            "flame graph of a pod",
            Query::new(selection(r#"{pod="pod-7"}"#, minutes), kind::CallTree::default()).with_filter(filter()),
        ),
        ("flame graph of all services", Query::new(all(), kind::CallTree::default()).with_filter(filter())),
        ("pprof of a service", Query::new(one(), kind::Pprof::default()).with_filter(filter())),
        ("pprof of all services", Query::new(all(), kind::Pprof::default()).with_filter(filter())),
        ("spans of a service", spans),
    ]
}

/// The stacks of a flame graph answer; empty for other answers.
fn stacks(answer: &PartialAnswer) -> std::collections::BTreeMap<String, i64> {
    let Ok(tree) = Tree::try_from(answer.result.clone()) else { return Default::default() };
    tree.folded_stacks()
}

/// Runs each query on a new store-gateway, first with a cold and then with a warm cache.
async fn check(blocks: &[FinishedBlock], minutes: (i64, i64)) {
    check_with(StoreGatewayConfig::default(), blocks, minutes, 1).await;
}

/// Like `check`, with a given configuration. `again_max` is the maximum number of request rounds with a warm cache.
async fn check_with(config: StoreGatewayConfig, blocks: &[FinishedBlock], minutes: (i64, i64), again_max: u32) {
    let world = World::new(blocks).await;
    let mut report = String::new();
    let mut is_good = true;
    for (name, query) in queries(minutes) {
        let gateway = world.gateway(config.clone());
        let (cold, cost) = world.run_query(&gateway, &query).await;
        let (warm, again) = world.run_query(&gateway, &query).await;
        assert_eq!((cold.stats.profiles, cold.stats.samples), (warm.stats.profiles, warm.stats.samples), "{name}");
        assert_eq!(stacks(&cold), stacks(&warm), "{name}");
        let nothing = format!("{:?}", query.empty_result());
        assert_ne!(format!("{:?}", cold.result), nothing, "{name}: there is something to find");
        is_good &=
            cost.rounds <= ROUNDS_MAX && cost.gets <= GETS_MAX * blocks.len() as u64 && again.rounds <= again_max;
        report += &format!("{name}: {cost:?}, again {again:?}\n");
    }
    assert!(
        is_good,
        "expected at most {ROUNDS_MAX} rounds and {GETS_MAX} requests per block, and {again_max} rounds with a warm cache:\n{report}"
    );
}

#[tokio::test(start_paused = true)]
async fn the_number_of_services_does_not_matter() {
    let blocks = [block(1, SMALL, true), block(2, SMALL, true), block(3, SMALL, false)];
    check(&blocks, (0, 360)).await;
    check(&blocks, (7, 181)).await;
}

#[tokio::test(start_paused = true)]
async fn large_blocks_take_as_few_rounds() {
    for has_rollups in [true, false] {
        let blocks = [block(1, LARGE, has_rollups)];
        let large = blocks[0].meta.files.iter().filter(|file| file.bytes > 1 << 20).count();
        assert!(large >= 1, "{:?}", blocks[0].meta.files);
        check(&blocks, (0, 360)).await;
        check(&blocks, (7, 181)).await;
    }
}

/// Covers the common case of a query for the last 24 hours, whose range ends in the middle of an hour.
#[tokio::test(start_paused = true)]
async fn a_range_that_ends_after_the_last_profile_is_answered_from_memory() {
    let world = World::new(&[block(1, LARGE, true)]).await;
    let gateway = world.gateway(StoreGatewayConfig::default());
    let some = |first_ms: i64, last_ms: i64| {
        let range = TimeRange::new(TimestampMs(START_MS + first_ms), TimestampMs(START_MS + last_ms)).unwrap();
        Selection { range, ..selection("{}", (0, 1)) }
    };
    let run_query = async |first_ms: i64, last_ms: i64| {
        let query = Query::new(some(first_ms, last_ms), kind::CallTree::default());
        world.run_query(&gateway, &query).await
    };
    let (all, _) = run_query(0, HOURS * HOUR_MS).await;
    let (cut, cost) = run_query(0, HOURS * HOUR_MS - 5_000).await;
    assert_eq!(cost, Cost { gets: 0, rounds: 0 });
    assert!(stacks(&cut) == stacks(&all), "nothing is cut");
    // A range that excludes the last or the first profile must give a different result.
    for (first_ms, last_ms) in [(0, HOURS * HOUR_MS - 60_000), (1, HOURS * HOUR_MS)] {
        assert!(stacks(&run_query(first_ms, last_ms).await.0) != stacks(&all), "{first_ms} to {last_ms}");
    }
    // A pprof export also costs the same and gives the same result when its range ends after the last profile.
    let export = async |last_ms: i64| {
        let selection = some(0, last_ms);
        let query = Query::new(selection, kind::Pprof::default());
        let (answer, cost) = world.run_query(&world.gateway(StoreGatewayConfig::default()), &query).await;
        let PartialResult::Pprof(profile) = answer.result else { panic!("{:?}", answer.result) };
        (profile.encode(), cost)
    };
    let (all, of_all) = export(HOURS * HOUR_MS).await;
    let (cut, of_cut) = export(HOURS * HOUR_MS - 5_000).await;
    assert_eq!(of_cut, of_all);
    assert!(cut == all, "nothing is cut");
}

fn flame_graph(minutes: (i64, i64)) -> Query {
    Query::new(selection("{}", minutes), kind::CallTree::default())
}

/// The sum of a flame graph of all services, calculated from the profiles that were written.
fn total(shape: Shape, minutes: (i64, i64)) -> i64 {
    let at = |minutes: i64| (START_MS + minutes * 60_000) * 1_000_000;
    let profiles = (0..shape.services).flat_map(|service| partition(service, shape).series.remove(0).profiles);
    profiles.filter(|row| (at(minutes.0)..=at(minutes.1)).contains(&row.time_ns)).map(|row| row.total).sum()
}

/// The block has enough profiles to be divided between cores, also for queries that read no samples.
#[tokio::test(start_paused = true)]
async fn queries_without_samples_are_divided_by_profiles_and_add_up() {
    let blocks = [block(1, LARGE, true)];
    let world = World::new(&blocks).await;
    let reader = BlockReader::open(world.bucket.clone(), &TenantId::anonymous(), blocks[0].meta.ulid).await.unwrap();
    let all = || selection("{}", (0, 360));
    let step_ms = 60_000;
    let totals = |group_by: &[&str]| {
        let group_by = group_by.iter().map(|name| (*name).to_owned()).collect();
        let filter = SampleFilter::default();
        let exemplars = ExemplarKind::None;
        Query::new(all(), kind::TimeSeries { group_by, step_ms, exemplars }).with_filter(filter)
    };
    let dots = HeatmapQuery {
        selection: all(),
        filter: SampleFilter::default(),
        kind: kind::Heatmap { group_by: Vec::new(), step_ms, dots: HeatmapDotKind::Profile, labels: false },
    };
    for query in [totals(&[]), totals(&["service_name"]), Query::from(dots)] {
        let plan = BlockReadPlan::for_query(&reader, &reader, &query).await.unwrap().unwrap();
        assert!(plan.estimate_partition_cost(&reader, 0) > (LARGE.profiles * LARGE.samples) as u64, "{query:?}");
        let (divided, _) = world.run_query(&world.gateway(StoreGatewayConfig::default()), &query).await;
        let whole = execute_query(&reader, &query).await.unwrap();
        assert!(format!("{:?}", divided.result) == format!("{:?}", whole.result), "{query:?}");
        assert_eq!((divided.stats.profiles, divided.stats.samples), (whole.stats.profiles, whole.stats.samples));
        let sum: i64 = match divided.result {
            PartialResult::TimeSeries(series) => series.iter().flat_map(|one| &one.points).map(|point| point.sum).sum(),
            PartialResult::Heatmap(groups) => groups.iter().flat_map(|group| &group.dots).map(|dot| dot.value).sum(),
            other => panic!("{other:?}"),
        };
        assert_eq!(sum, total(LARGE, (0, 360)), "{query:?}");
    }
}

#[tokio::test(start_paused = true)]
async fn profiles_that_no_rollup_covers_are_read_once() {
    let world = World::new(&[block(1, LARGE, true)]).await;
    let gateway = world.gateway(StoreGatewayConfig::default());
    world.run_query(&gateway, &flame_graph((7, 181))).await;
    for (minutes, rounds) in [((7, 181), 0), ((8, 181), 0), ((9, 185), 1), ((7, 183), 0)] {
        let (answer, cost) = world.run_query(&gateway, &flame_graph(minutes)).await;
        assert_eq!((stacks(&answer).values().sum(), cost.rounds), (total(LARGE, minutes), rounds), "{minutes:?}");
    }
}

/// The cache has room for the samples of one range, but not of two.
#[tokio::test(start_paused = true)]
async fn a_full_cache_makes_room_for_the_latest_range() {
    let world = World::new(&[block(1, LARGE, false)]).await;
    // An eighth of the cache is for background queries.
    let cache_bytes_max = ByteSize(12_000_000 / 7 * 8);
    let gateway = world.gateway(StoreGatewayConfig { cache_bytes_max, ..Default::default() });
    let mut queries = 0;
    // Give each query a unique filter that changes nothing. Otherwise it would reuse the cached sums of an earlier query and read no
    // samples.
    let mut new_query = |minutes| {
        queries += 1;
        let leaf_skips = vec![FunctionRegex::new(&format!("absent{queries}")).unwrap()];
        let filter = SampleFilter { leaf_skips, ..SampleFilter::default() };
        Query::new(selection("{}", minutes), kind::CallTree::default()).with_filter(filter)
    };
    for minutes in [(10, 100), (200, 290), (10, 100)] {
        let (_, first) = world.run_query(&gateway, &new_query(minutes)).await;
        let (answer, again) = world.run_query(&gateway, &new_query(minutes)).await;
        assert!((1..=ROUNDS_MAX).contains(&first.rounds), "{minutes:?}: {first:?}");
        assert_eq!((stacks(&answer).values().sum(), again.gets), (total(LARGE, minutes), 0), "{minutes:?}");
    }
}

/// The query needs few profiles of each service, but together with the gaps between them they span the whole samples file.
#[tokio::test(start_paused = true)]
async fn scattered_samples_are_fetched_in_steps_of_limited_size() {
    let shape = Shape { services: 100, profiles: 400, samples: 200 };
    let minutes = (7, 181);
    let world = World::new(&[block(1, shape, true)]).await;
    let gateway = world.gateway(StoreGatewayConfig::default());
    let query = flame_graph(minutes);
    let mut running = std::pin::pin!(world.run_query(&gateway, &query));
    let mut read = vec![0];
    let answer = loop {
        let done = tokio::time::timeout(LATENCY / 4, &mut running).await;
        read.push(world.bytes_read());
        if let Ok((answer, _)) = done {
            break answer;
        }
    };
    read.dedup();
    assert!(world.bytes_read() > READ_AHEAD_BYTES_MAX / 4 * 5, "{read:?}");
    assert!(read.windows(2).all(|pair| pair[1] - pair[0] <= READ_AHEAD_BYTES_MAX), "{read:?}");
    assert_eq!(stacks(&answer).values().sum::<i64>(), total(shape, minutes));
}

/// Data that does not fit into the cache is fetched for each query, for all services together.
#[tokio::test(start_paused = true)]
async fn a_small_cache_takes_as_few_rounds() {
    let config = StoreGatewayConfig { cache_bytes_max: ByteSize(200_000), ..StoreGatewayConfig::default() };
    for shape in [SMALL, LARGE] {
        check_with(config.clone(), &[block(1, shape, true)], (0, 360), ROUNDS_MAX).await;
        check_with(config.clone(), &[block(1, shape, true)], (7, 181), ROUNDS_MAX).await;
    }
}

#[tokio::test(start_paused = true)]
async fn after_a_warm_up_series_and_totals_need_no_request() {
    let blocks = [block(1, SMALL, true), block(2, SMALL, false)];
    let world = World::new(&blocks).await;
    let names: Vec<_> = blocks.iter().map(|block| (TenantId::anonymous(), block.meta.ulid)).collect();
    let gateway = world.gateway(StoreGatewayConfig::default());
    let gone = (TenantId::anonymous(), Ulid::from_parts(9, 9));
    assert_eq!(gateway.preload_block_indexes([vec![gone], names.clone()].concat()).await, 2);
    for (name, query) in queries((0, 360)) {
        let has_index = matches!(
            query.kind,
            Kind::LabelSets(_) | Kind::LabelNames(_) | Kind::LabelValues(_) | Kind::FunctionSearch(_)
        );
        if has_index {
            assert_eq!(world.run_query(&gateway, &query).await.1, Cost { gets: 0, rounds: 0 }, "{name}");
        }
    }
    // The warm-up loads only what fits into its share of the cache.
    let config = StoreGatewayConfig { cache_bytes_max: ByteSize(200_000), ..StoreGatewayConfig::default() };
    let many = world.gateway(config).preload_block_indexes(names.clone()).await;
    assert_eq!(many, 0);
}

#[tokio::test(start_paused = true)]
async fn with_little_memory_left_fewer_blocks_are_read_at_once() {
    let world = World::new(&[1, 2, 3, 4].map(|number| block(number, SMALL, true))).await;
    let (_, query) = queries((0, 360)).into_iter().find(|(_, query)| matches!(query.kind, Kind::CallTree(_))).unwrap();
    let (whole, at_once) = world.run_query(&world.gateway(StoreGatewayConfig::default()), &query).await;
    for (used_mib, permits) in [(50, 1), (130, 2), (190, 4), (250, 4)] {
        let memory = MemoryPressure::with_limit_and_usage_probe(200 << 20, move || Some(used_mib << 20));
        let (answer, cost) = world.run_query(&world.gateway_with(StoreGatewayConfig::default(), memory), &query).await;
        assert_eq!((stacks(&answer), cost.rounds), (stacks(&whole), permits * at_once.rounds), "{used_mib} MiB used");
    }
}
