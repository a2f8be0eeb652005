//! Measures the work for a flame graph of many services: the number of partitions that are summed, and the bytes that are sent. Every
//! answer is compared with that of an engine without a cache.

use std::sync::Arc;

use flamelake_api::flamelake::query::v1;
use flamelake_api::roles::{Budget, StoreGatewayApi as _, StoreGatewayQuery};
use flamelake_api::{QueryAnswerChunkAssembler, encode_answer_as_chunks};
use flamelake_block::meta::Ulid;
use flamelake_block::partition::InMemoryPartition;
use flamelake_block::reader::BlockReader;
use flamelake_block::writer::{BlockProvenance, block_folder, write_block};
use flamelake_call_tree::flamegraph::FlameGraph;
use flamelake_call_tree::table::FunctionTable;
use flamelake_call_tree::top_k::{
    CallTrie, HeaviestCallTreeNodes, HeaviestNodesSearch as _, KnownTries, SumSet, TopKDemand, TopKSearchOutcome,
    WholeSums,
};
use flamelake_call_tree::tree::Tree;
use flamelake_config::ByteSize;
use flamelake_model::function_selector::{FunctionRegex, FunctionSelector};
use flamelake_model::process::{ProcessFilter, SampleLabelNamesByService, fingerprint_process};
use flamelake_model::rows::{ProfileRow, ProfilesOfOneSeries};
use flamelake_model::selector::Selector;
use flamelake_model::{HOUR_MS, Labels, MINUTE_MS, ProfileId, ProfileType, TenantId, TimeRange, TimestampMs};
use flamelake_object_storage::{Bucket, BucketDependencies, RetryPolicy};
use flamelake_query_engine::{PartialAnswerMerger, execute_query};
use flamelake_query_model::query::{FunctionSeriesQuery, PartialResult, Query, SampleFilter, Selection, kind};
use flamelake_query_model::stack_filter::StackFilter;
use flamelake_runtime::memory::MemoryPressure;
use flamelake_runtime::query_memory::QueryMemoryAccount;
use flamelake_store_gateway::{StoreGateway, StoreGatewayConfig, StoreGatewayDeps};
use flamelake_symbols::SymbolTable;
use flamelake_testkit::{FakeClock, ProfileFrameBuilder, seeded_rng};
use object_store::memory::InMemory;
use prometheus::Registry;
use rand::RngExt;
use rand::seq::IndexedRandom as _;

const CPU: &str = "process_cpu:cpu:nanoseconds:cpu:nanoseconds";
const MAX_NODES: usize = 64;
const PODS: usize = 2;
/// Each test block covers one hour, and has a profile of each pod at these minutes.
const MINUTES: [i64; 3] = [10, 30, 50];

#[derive(Clone, Copy, Debug)]
struct Fleet {
    services: usize,
    stacks: usize,
    blocks: usize,
    /// The size of the store-gateway's cache.
    cache_bytes: usize,
    /// The maximum size of unpruned trees that the querier accepts in an answer.
    offer_bytes: usize,
    level: u32,
}

const SMALL: Fleet =
    Fleet { services: 4, stacks: 700, blocks: 3, cache_bytes: 64 << 20, offer_bytes: 64 << 20, level: 0 };

fn labels(service: usize, pod: usize) -> Labels {
    let names = [format!("s{service}"), format!("p{pod}"), CPU.to_owned()];
    Labels::from_pairs(["service_name", "pod", "__profile_type__"].into_iter().zip(names))
}

fn partition(service: usize, hour: usize, stacks: usize) -> InMemoryPartition {
    let service_name = format!("s{service}");
    let line = |stack: usize| {
        format!("main;lib.f{};s{service}.f{};s{service}.g{stack};lib.a;lib.b 1\n", stack % 3, stack % 17)
    };
    let frame =
        ProfileFrameBuilder::cpu(&service_name).folded_stacks(&(0..stacks).map(line).collect::<String>()).build();
    let mut table = SymbolTable::new();
    let mut ids = Vec::new();
    table.intern_profile_symbols(&frame, &mut ids);
    let mut ids: Vec<_> = frame.sample_stacks.iter().map(|stack| ids[*stack as usize]).collect();
    ids.sort_unstable();
    let series = |pod: usize| {
        let mut rows = ProfilesOfOneSeries { labels: labels(service, pod), ..ProfilesOfOneSeries::default() };
        for minute in MINUTES {
            let start = rows.stacks.len();
            let salt = 7 * service + 13 * hour + 29 * pod + minute as usize;
            rows.stacks.extend(&ids);
            rows.values.extend((0..ids.len()).map(|at| ((100_000 + 100 * ((at + salt) % 100)) / (at + 1)) as i64));
            rows.profiles.push(ProfileRow {
                time_ns: (hour as i64 * HOUR_MS + minute * MINUTE_MS) * 1_000_000,
                id: ProfileId((salt as u128).to_be_bytes()),
                duration_ns: 0,
                period: 1,
                received_bytes: 0,
                total: rows.values[start..].iter().sum(),
                samples_start: start as u32,
                samples_end: rows.stacks.len() as u32,
            });
        }
        rows
    };
    InMemoryPartition { service_name, symbols: Arc::new(table.snapshot()), series: (0..PODS).map(series).collect() }
}

/// A store-gateway, together with the state that a querier in another process keeps for it.
struct World {
    fleet: Fleet,
    registry: Registry,
    gateway: StoreGateway,
    blocks: Vec<BlockReader>,
    known_tries: Vec<Arc<CallTrie>>,
    bytes_sent: usize,
}

impl World {
    async fn new(fleet: Fleet) -> Self {
        let bucket =
            Bucket::from_store(Arc::new(InMemory::new()), RetryPolicy::single_attempt(), BucketDependencies::default());
        let tenant = TenantId::anonymous();
        let mut services: Vec<_> = (0..fleet.services).collect();
        services.sort_by_key(ToString::to_string);
        let mut blocks = Vec::new();
        for hour in 0..fleet.blocks {
            let ulid = Ulid::from_parts(hour as u64 + 1, 1);
            let identity = BlockProvenance {
                ulid,
                tenant: tenant.clone(),
                level: fleet.level,
                log_ranges: vec![],
                sources: vec![],
            };
            let partitions = services.iter().map(|service| partition(*service, hour, fleet.stacks));
            for (name, bytes) in write_block(identity, partitions).unwrap().files {
                bucket.put(&format!("{}{name}", block_folder(&tenant, ulid)), bytes).await.unwrap();
            }
            blocks.push(BlockReader::open(bucket.clone(), &tenant, ulid).await.unwrap());
        }
        let registry = Registry::new();
        let deps = StoreGatewayDeps {
            bucket,
            symboliser: None,
            memory: MemoryPressure::disabled(),
            clock: FakeClock::default().to_shared_clock(),
            registry: registry.clone(),
            budget: Budget::without_memory_limit(),
        };
        let cache_bytes_max = ByteSize(fleet.cache_bytes as u64);
        let config = StoreGatewayConfig { cache_bytes_max, blocks_concurrent_max: 1, ..StoreGatewayConfig::default() };
        Self { fleet, registry, gateway: StoreGateway::new(config, deps), blocks, known_tries: vec![], bytes_sent: 0 }
    }

    fn metric(&self, name: &str) -> usize {
        let name = format!("flamelake_store_gateway_{name}");
        let family = self.registry.gather().into_iter().find(|family| family.name() == name).unwrap();
        let metric = &family.get_metric()[0];
        (metric.get_counter().get_value() + metric.get_gauge().get_value()) as usize
    }

    fn computed_sums(&self) -> usize {
        self.metric("partition_sums_computed_total")
    }

    /// Runs a query, encoding and decoding both the query and its answer as gRPC would.
    async fn query(&mut self, query: &Query) -> PartialResult {
        let request = StoreGatewayQuery {
            tenant: TenantId::anonymous(),
            blocks: self.blocks.iter().map(|block| block.meta().ulid.to_string()).collect(),
            query: v1::PartialQuery::from(query).try_into().unwrap(),
            exclude_missing: false,
            is_background: false,
            memory: QueryMemoryAccount::default(),
        };
        let mut assembler = QueryAnswerChunkAssembler::new(query, usize::MAX);
        for chunk in encode_answer_as_chunks(self.gateway.query(request).await.unwrap()) {
            self.bytes_sent += chunk.data.len();
            assembler.add_chunk(chunk).unwrap();
        }
        assembler.finish().unwrap().result
    }

    async fn query_without_cache(&self, query: &Query) -> PartialResult {
        let mut merger = PartialAnswerMerger::new(query, u64::MAX);
        for block in &self.blocks {
            merger.add(execute_query(block, query).await.unwrap()).unwrap();
        }
        merger.finish().unwrap().result
    }

    /// Queries the flame graph in rounds, as a querier does.
    async fn check_flame_graph(&mut self, selection: &Selection, filter: &SampleFilter) {
        let whole = Query::new(selection.clone(), kind::CallTree::default()).with_filter(filter.clone());
        let expected = Tree::try_from(self.query_without_cache(&whole).await).unwrap();
        let mut demand = TopKDemand::for_first_round(MAX_NODES);
        for _ in 0..3 {
            let known = Arc::new(KnownTries::from_tries(self.known_tries.clone()));
            demand.whole = Some(WholeSums { bytes_max: self.fleet.offer_bytes, known });
            let query =
                Query::new(selection.clone(), kind::CallTree { demand: demand.clone() }).with_filter(filter.clone());
            let trees = *Box::<SumSet>::try_from(self.query(&query).await).unwrap();
            self.known_tries.extend(trees.call_tries().filter(|trie| trie.is_received_from_peer()).cloned());
            match HeaviestCallTreeNodes::search_server_results([trees], MAX_NODES, &demand) {
                TopKSearchOutcome::Exact(top_k) => {
                    return assert_eq!(
                        top_k.flame_graph(),
                        FlameGraph::new(&expected.truncated_view(Some(MAX_NODES))),
                        "{whole:?}"
                    );
                }
                TopKSearchOutcome::NeedsAnotherRound(next) => demand = next,
                TopKSearchOutcome::NeedsWholeTrees => break,
            }
        }
        panic!("three rounds were not enough for an exact flame graph of {whole:?}");
    }

    /// Returns the number of partitions that were summed for the flame graph from this minute on.
    async fn refresh(&mut self, selector: &str, first_minute: i64) -> usize {
        let before = self.computed_sums();
        self.check_flame_graph(&select(selector, first_minute, 100_000 + first_minute), &SampleFilter::default()).await;
        self.computed_sums() - before
    }
}

fn select(selector: &str, first_minute: i64, last_minute: i64) -> Selection {
    let [start, end] = [first_minute, last_minute].map(|minute| TimestampMs(minute * MINUTE_MS + 1));
    Selection {
        profile_type: Some(ProfileType::parse(CPU).unwrap()),
        selector: Selector::parse(selector).unwrap(),
        range: TimeRange::new(start, end).unwrap(),
    }
}

fn by_service(selection: Selection, filter: SampleFilter, functions: FunctionSelector) -> FunctionSeriesQuery {
    FunctionSeriesQuery {
        selection,
        filter,
        kind: kind::FunctionSeries { functions, group_by: vec!["service_name".to_owned()], step_ms: 1 },
    }
}

#[tokio::test]
async fn a_whole_block_is_summed_once_for_flame_graphs_tables_and_totals() {
    let mut world = World::new(SMALL).await;
    assert_eq!(world.refresh("{}", 15).await, SMALL.services * SMALL.blocks);
    assert_eq!(world.refresh("{}", 16).await, SMALL.services, "only the block that the range cuts is summed again");
    assert_eq!(world.refresh(r#"{service_name=~"s1|s2"}"#, 16).await, 0, "other selections have the same rows");
    let before = world.computed_sums();
    let selection = select("{}", 16, 999);
    let filter = SampleFilter::default();
    let totals = by_service(selection.clone(), filter.clone(), FunctionSelector::All).with_one_step_covering_range();
    let table = Query::new(selection, kind::Table { functions: FunctionSelector::All, is_by_service: false })
        .with_filter(filter);
    for query in [table, Query::from(totals)] {
        world.query(&query).await;
        let reused = world.metric("partition_sums_reused_total");
        world.query(&query).await;
        assert_eq!(
            world.metric("partition_sums_reused_total") - reused,
            SMALL.services,
            "whole blocks have one answer"
        );
    }
    assert_eq!(world.computed_sums(), before);
}

#[tokio::test]
async fn a_moving_filter_of_processes_reuses_the_answer_of_the_blocks_that_it_does_not_cut() {
    let mut world = World::new(SMALL).await;
    world.refresh("{}", 15).await;
    let table_since = |minute: i64| {
        let sample_labels = SampleLabelNamesByService::default();
        let process = fingerprint_process(&sample_labels.process_labels(&labels(1, 0)));
        let ranges = [(process, vec![(minute * MINUTE_MS, i64::MAX)])].into();
        let processes = Some(Arc::new(ProcessFilter { sample_labels, ranges }));
        Query::new(select("{}", 60, 999), kind::Table { functions: FunctionSelector::All, is_by_service: false })
            .with_filter(SampleFilter { processes, ..SampleFilter::default() })
    };
    // The first block is outside the range, and is opened each time. The profiles of the second begin at minute 70.
    for (minute, expected_blocks) in [(61, 3), (62, 1), (80, 3), (100, 2)] {
        let query = table_since(minute);
        let blocks_read = world.metric("blocks_read_total");
        let found = FunctionTable::try_from(world.query(&query).await).unwrap();
        assert_eq!(found, world.query_without_cache(&query).await.try_into().unwrap(), "{minute}");
        assert_eq!(world.metric("blocks_read_total") - blocks_read, expected_blocks, "{minute}");
    }
}

#[tokio::test]
async fn a_removed_tenant_leaves_the_caches() {
    let mut world = World::new(SMALL).await;
    world.refresh("{}", 0).await;
    let held = |world: &World| ["cache_bytes", "result_cache_bytes"].map(|name| world.metric(name));
    let before = held(&world);
    world.gateway.evict_tenant_caches(&TenantId::parse("other").unwrap()).await;
    assert!(held(&world) == before && !before.contains(&0), "{before:?}");
    world.gateway.evict_tenant_caches(&TenantId::anonymous()).await;
    assert_eq!(held(&world), [0, 0]);
}

/// Whether each count of the second measurement is at most two and a half times that of the first.
fn grows_slowly(pair: &[[usize; 2]]) -> bool {
    (0..2).all(|kind| 2 * pair[1][kind] <= 5 * pair[0][kind])
}

/// The test doubles the load until whole trees no longer fit into an answer. The sums always fit into the cache.
#[tokio::test]
async fn twice_the_fleet_or_half_the_memory_costs_at_most_two_and_a_half_times_the_work() {
    let small = Fleet { services: 2, offer_bytes: 3 << 20, ..SMALL };
    let changes: [fn(Fleet) -> Fleet; 4] = [
        |fleet| Fleet { services: 2 * fleet.services, ..fleet },
        |fleet| Fleet { stacks: 2 * fleet.stacks, ..fleet },
        |fleet| Fleet { blocks: 2 * fleet.blocks, ..fleet },
        |fleet| Fleet { offer_bytes: fleet.offer_bytes / 2, ..fleet },
    ];
    for change in changes {
        let mut work = Vec::new();
        for fleet in std::iter::successors(Some(small), |fleet| Some(change(*fleet))).take(3) {
            let mut world = World::new(fleet).await;
            let sums = world.refresh("{}", 15).await + world.refresh("{}", 16).await;
            work.push([sums * fleet.stacks, world.bytes_sent]);
        }
        assert!(work.windows(2).all(grows_slowly), "stacks summed and bytes sent: {work:?}, from {:?}", change(small));
    }
}

#[tokio::test]
async fn a_cache_that_is_too_small_costs_only_the_sums_that_do_not_fit() {
    let fleet = Fleet { services: 8, stacks: 200, ..SMALL };
    let mut large = World::new(fleet).await;
    let all = large.refresh("{}", 0).await;
    // The result cache gets four ninths of a cache of this size.
    let needed_bytes = large.metric("result_cache_bytes") / 4 * 9;
    for quarters in [3, 2, 1] {
        let mut world = World::new(Fleet { cache_bytes: needed_bytes / 4 * quarters, ..fleet }).await;
        world.refresh("{}", 0).await;
        let missing = all / 4 * (4 - quarters);
        for _ in 0..2 {
            let summed = world.refresh("{}", 0).await;
            assert!((missing..=missing + 2).contains(&summed), "{summed} of {all} with {quarters} quarters");
        }
        assert!(world.metric("result_cache_bytes") <= world.fleet.cache_bytes.div_ceil(9) * 4 + 4);
    }
}

/// The cache and the querier's limit for whole trees are halved together, starting from a size that just holds all sums.
#[tokio::test]
async fn half_the_memory_costs_at_most_two_and_a_half_times_the_work_also_beyond_the_cache() {
    let mut fleet = Fleet { services: 8, offer_bytes: 3 << 20, ..SMALL };
    let mut large = World::new(fleet).await;
    large.refresh("{}", 15).await;
    // The result cache gets four ninths of a cache of this size.
    fleet.cache_bytes = large.metric("result_cache_bytes") / 2 * 5;
    let mut work = Vec::new();
    for _ in 0..4 {
        let mut world = World::new(fleet).await;
        let sums = world.refresh("{}", 15).await + world.refresh("{}", 16).await;
        work.push([sums * fleet.stacks, world.bytes_sent]);
        fleet.cache_bytes /= 2;
        fleet.offer_bytes /= 2;
    }
    assert!(work.windows(2).all(grows_slowly), "stacks summed and bytes sent: {work:?}");
}

fn random_filter(random: &mut impl RngExt) -> SampleFilter {
    let mut filter = SampleFilter::default();
    match random.random_range(0..9) {
        0 => filter.call_site = vec!["main".to_owned(), format!("lib.f{}", random.random_range(0..2))],
        1 => filter.leaf_skips = vec![FunctionRegex::new(["lib.b", "lib.*"].choose(random).unwrap()).unwrap()],
        2 => filter.through = Some(format!("s1.f{}", random.random_range(0..2))),
        3 | 4 => {
            let text = ["hide=lib", "focus=f1", "granularity=package", "own"].choose(random).unwrap();
            let mut stacks = StackFilter::parse(text).unwrap();
            if random.random() {
                stacks.corrections.insert("s1".to_owned(), StackFilter::parse("as_library=f1").unwrap());
            }
            filter.stacks = Some(Arc::new(stacks));
        }
        5 | 6 => {
            let sample_labels = SampleLabelNamesByService::default();
            let process = fingerprint_process(&sample_labels.process_labels(&labels(1, random.random_range(0..PODS))));
            let ranges = [(process, vec![(random.random_range(0..6) * 20 * MINUTE_MS, i64::MAX)])].into();
            filter.processes = Some(Arc::new(ProcessFilter { sample_labels, ranges }));
        }
        _ => {}
    }
    filter
}

/// The random queries differ only slightly, so if a cache key omitted a field, some query would get another query's sums.
#[tokio::test]
async fn no_query_gets_the_sums_of_another() {
    let mut random = seeded_rng("no_query_gets_the_sums_of_another");
    for (level, cache_bytes) in [(0, 64 << 20), (2, 64 << 20), (2, 200 << 10)] {
        let mut world = World::new(Fleet { services: 3, stacks: 30, blocks: 7, cache_bytes, level, ..SMALL }).await;
        for _ in 0..40 {
            let selectors = ["{}", r#"{service_name="s1"}"#, r#"{pod="p0"}"#, r#"{service_name="s1",pod="p1"}"#];
            let first_minute = *[0, 15, 35, 75].choose(&mut random).unwrap();
            let last_minute = *[100, 400, 999].choose(&mut random).unwrap();
            let selection = select(selectors.choose(&mut random).unwrap(), first_minute, last_minute);
            let filter = random_filter(&mut random);
            world.check_flame_graph(&selection, &filter).await;
            let filter = SampleFilter { through: None, ..filter };
            let table =
                Query::new(selection.clone(), kind::Table { is_by_service: false, functions: FunctionSelector::All })
                    .with_filter(filter.clone());
            let names: Vec<_> =
                ["lib.a", "s1.f1"].map(str::to_owned).into_iter().take(random.random_range(0..3)).collect();
            let totals = by_service(selection, filter, FunctionSelector::Names(names.into_iter().collect()));
            for query in [table, Query::from(totals.with_one_step_covering_range())] {
                let expected = format!("{:?}", world.query_without_cache(&query).await);
                assert_eq!(format!("{:?}", world.query(&query).await), expected, "{query:?}");
            }
        }
        assert!(world.metric("partition_sums_reused_total") > 40, "the cache is hardly used");
    }
}
