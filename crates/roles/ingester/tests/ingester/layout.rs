//! Tests that each profile is counted once, wherever it is stored (promises P2 and P8). Random flushes, restarts and retries spread the
//! same profiles over head and blocks in different ways. Every result must equal a plain sum of what was pushed.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use flamelake_api::roles::{
    AppendRequest, Budget, FlushedBlock, IngesterAdminApi as _, IngesterAppendApi as _, IngesterQuery,
    IngesterQueryApi as _, WalFlushWatermark,
};
use flamelake_block::reader::BlockReader;
use flamelake_call_tree::tree::Tree;
use flamelake_catalog::{CatalogConfig, CatalogStore};
use flamelake_config::ByteSize;
use flamelake_ingester::{Ingester, IngesterConfig, IngesterDeps, NoopRingRegistrar};
use flamelake_journal::{JournalConfig, JournalError, LogStore, open_log_store};
use flamelake_model::function_selector::FunctionSelector;
use flamelake_model::selector::Selector;
use flamelake_model::{ProfileType, TenantId, TimeRange, TimestampMs};
use flamelake_object_storage::Bucket;
use flamelake_pprof::frame::ProfileFrame;
use flamelake_query_engine::execute_query;
use flamelake_query_model::query::{
    ExemplarKind, FunctionSeriesPoint, FunctionSeriesResult, PartialAnswer, PartialResult, Query, Selection, kind,
};
use flamelake_runtime::clock::{SharedClock, SystemClock};
use flamelake_runtime::query_memory::QueryMemoryAccount;
use flamelake_testkit::{FakeClock, ProfileFrameBuilder, seeded_rng};
use prometheus::Registry;
use rand::RngExt;
use rand::rngs::StdRng;

const TYPE: &str = "process_cpu:cpu:nanoseconds:cpu:nanoseconds";
const START_MS: i64 = 1_700_000_000_000;

/// An ingester with its own log folder, and everything needed to restart it.
struct World {
    folder: tempfile::TempDir,
    bucket: Bucket,
    clock: SharedClock,
    config: IngesterConfig,
    ingester: Option<Ingester>,
    catalog: Arc<CatalogStore>,
}

impl World {
    async fn new() -> Self {
        Self::with(SystemClock::shared(), IngesterConfig::default()).await
    }

    async fn with(clock: SharedClock, config: IngesterConfig) -> Self {
        let bucket = Bucket::in_memory();
        let catalog = catalog(&bucket, &clock);
        let folder = tempfile::tempdir().unwrap();
        let mut world = Self { folder, bucket, clock, config, ingester: None, catalog };
        world.start().await;
        world
    }

    async fn start(&mut self) {
        self.catalog = catalog(&self.bucket, &self.clock);
        let url = format!("file://{}", self.folder.path().join("log").display());
        let journal = JournalConfig { url, ..JournalConfig::default() };
        let deps = IngesterDeps {
            symboliser: None,
            bucket: self.bucket.clone(),
            logs: self.logs(&journal).await,
            catalog: Arc::clone(&self.catalog),
            registrar: Arc::new(NoopRingRegistrar),
            clock: Arc::clone(&self.clock),
            registry: Registry::new(),
            budget: Budget::without_memory_limit(),
        };
        let ingester = Ingester::start("one", self.config.clone(), journal, deps).await.unwrap();
        self.ingester = Some(ingester);
    }

    /// Opens the log store, with retries. The folder stays locked until the last thread of the stopped log has released it.
    async fn logs(&self, journal: &JournalConfig) -> Arc<dyn LogStore> {
        for _ in 0..1000 {
            match open_log_store(journal, &self.bucket, Arc::clone(&self.clock), &Registry::new()) {
                Ok(logs) => return logs,
                Err(JournalError::Locked { .. }) => tokio::time::sleep(std::time::Duration::from_millis(5)).await,
                Err(error) => panic!("{error}"),
            }
        }
        panic!("the stopped ingester never released the lock on its log");
    }

    async fn restart(&mut self) {
        self.ingester.take().unwrap().stop().await;
        self.start().await;
    }

    fn ingester(&self) -> &Ingester {
        self.ingester.as_ref().unwrap()
    }

    async fn push(&self, frames: &[ProfileFrame]) {
        let frames = frames.iter().map(encode).collect();
        let outcomes = self.ingester().append(AppendRequest::new(tenant(), frames)).await.unwrap();
        assert!(outcomes.iter().all(Result::is_ok), "{outcomes:?}");
    }

    /// Queries the head and all blocks, as a querier would. The ingester is offered about half of the blocks.
    async fn query_all(&self, query: &Query) -> Vec<PartialResult> {
        let state = self.catalog.load(&tenant()).await.unwrap();
        let watermarks = state
            .covered
            .iter()
            .map(|(log, through)| WalFlushWatermark { log: log.clone(), through: *through })
            .collect();
        let offered = state.blocks.keys().skip(state.version as usize % 2).step_by(2);
        let request = IngesterQuery {
            tenant: tenant(),
            catalog_version: state.version,
            watermarks,
            offered_blocks: offered.map(|id| FlushedBlock { id: id.to_string(), log: String::new() }).collect(),
            query: query.clone(),
            is_background: false,
            memory: QueryMemoryAccount::default(),
        };
        let PartialAnswer { result, stats } = self.ingester().query(request).await.unwrap();
        let mut parts = vec![result];
        for ulid in state.blocks.keys().filter(|id| !stats.answered_blocks.contains(&id.to_string())) {
            let reader = BlockReader::open(self.bucket.clone(), &tenant(), *ulid).await.unwrap();
            parts.push(execute_query(&reader, query).await.unwrap().result);
        }
        parts
    }
}

fn catalog(bucket: &Bucket, clock: &SharedClock) -> Arc<CatalogStore> {
    Arc::new(CatalogStore::new(bucket.clone(), Arc::clone(clock), CatalogConfig::default(), &Registry::new()))
}

fn tenant() -> TenantId {
    TenantId::parse("t").unwrap()
}

fn encode(frame: &ProfileFrame) -> Bytes {
    let mut bytes = Vec::new();
    frame.encode(&mut bytes);
    bytes.into()
}

fn random_frame(rng: &mut StdRng, number: u128) -> ProfileFrame {
    let mut builder = ProfileFrameBuilder::cpu(["api", "web"][rng.random_range(0..2)])
        .id_from_number(number + 1)
        .time_ns((START_MS + rng.random_range(0..=60_000)) * 1_000_000 + rng.random_range(0..1_000_000))
        .sample_types(&[("samples", "count"), ("cpu", "nanoseconds")]);
    for pod in 0..rng.random_range(1..3) {
        builder = builder.start_series(&[("pod", &format!("p{pod}"))]);
        for _ in 0..rng.random_range(1..6) {
            let depth = rng.random_range(1..5);
            let stack: Vec<String> = (0..depth).map(|_| format!("f{}", rng.random_range(0..4))).collect();
            let count = rng.random_range(0..5);
            builder = builder.add_sample(&stack.join(";"), &[count, count * 10_000_000 + 1]);
        }
    }
    builder.build()
}

/// Sums the second value column of the pushed frames by stack.
fn expected(frames: &[ProfileFrame]) -> BTreeMap<String, i64> {
    let mut sums = BTreeMap::new();
    for frame in frames {
        for (sample, stack) in frame.sample_stacks.iter().enumerate() {
            let names: Vec<&str> = frame
                .locations_of_stack(*stack)
                .iter()
                .rev()
                .flat_map(|location| frame.location_lines(&frame.locations[*location as usize]).iter().rev())
                .map(|line| frame.strings.get(frame.functions[line.function as usize].name))
                .collect();
            *sums.entry(names.join(";")).or_insert(0) += frame.sample_values[sample * 2 + 1];
        }
    }
    sums
}

fn selection() -> Selection {
    Selection {
        profile_type: Some(ProfileType::parse(TYPE).unwrap()),
        selector: Selector::parse("{}").unwrap(),
        range: TimeRange::new(TimestampMs(START_MS), TimestampMs(START_MS + 60_000)).unwrap(),
    }
}

async fn check(world: &World, pushed: &[ProfileFrame]) {
    let mut tree = Tree::default();
    for part in world.query_all(&Query::new(selection(), kind::CallTree::default())).await {
        let part = Tree::try_from(part).unwrap();
        tree.merge(&part);
    }
    let mut want = Tree::default();
    for (stack, value) in expected(pushed) {
        want.add(stack.split(';'), value);
    }
    assert_eq!(
        flamelake_call_tree::flamegraph::FlameGraph::new(&tree.truncated_view(None)),
        flamelake_call_tree::flamegraph::FlameGraph::new(&want.truncated_view(None))
    );
    let query = Query::new(
        selection(),
        kind::TimeSeries { group_by: Vec::new(), step_ms: 60_000, exemplars: ExemplarKind::None },
    );
    let mut sum = 0;
    for part in world.query_all(&query).await {
        let PartialResult::TimeSeries(series) = part else { panic!("expected a time series") };
        sum += series.iter().flat_map(|series| &series.points).map(|point| point.sum).sum::<i64>();
    }
    assert_eq!(sum, want.total());
    check_functions(world, &want).await;
}

/// Checks that the function totals, merged over all partial results, match those of the tree.
async fn check_functions(world: &World, want: &Tree) {
    let query = Query::new(
        selection(),
        kind::FunctionSeries { functions: FunctionSelector::All, group_by: Vec::new(), step_ms: 60_000 },
    );
    let mut all = FunctionSeriesResult::default();
    for part in world.query_all(&query).await {
        let PartialResult::FunctionSeries(part) = part else { panic!("expected function series") };
        all.merge(part);
    }
    let mut functions: BTreeMap<String, (i64, i64)> = BTreeMap::new();
    for (stack, value) in want.folded_stacks() {
        let names: Vec<&str> = stack.split(';').collect();
        for name in names.iter().collect::<BTreeSet<_>>() {
            functions.entry((*name).to_owned()).or_default().1 += value;
        }
        functions.entry(names[names.len() - 1].to_owned()).or_default().0 += value;
    }
    let sums = all.functions.iter().map(|series| {
        let sum = |of: fn(&FunctionSeriesPoint) -> i64| series.points.iter().map(of).sum::<i64>();
        (series.function.clone(), (sum(|point| point.self_value), sum(|point| point.total)))
    });
    assert_eq!(sums.collect::<BTreeMap<_, _>>(), functions);
    let total: i64 = all.totals.iter().flat_map(|totals| &totals.points).map(|point| point.value).sum();
    assert_eq!(total, want.total());
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn any_layout_gives_the_same_answers() {
    let mut rng = seeded_rng("any_layout_gives_the_same_answers");
    for _ in 0..6 {
        let mut world = World::new().await;
        let mut pushed: Vec<ProfileFrame> = Vec::new();
        let mut before_restart = 0;
        for number in 0..30 {
            match rng.random_range(0..10) {
                0 | 1 => world.ingester().flush(None).await.unwrap(),
                2 => {
                    world.restart().await;
                    before_restart = pushed.len();
                }
                // A retry, which must be stored only once. One of a profile from before a restart can be left to the querier.
                3 if before_restart < pushed.len() => {
                    world.push(&[pushed[rng.random_range(before_restart..pushed.len())].clone()]).await;
                }
                _ => {
                    let frames = vec![random_frame(&mut rng, number * 2), random_frame(&mut rng, number * 2 + 1)];
                    world.push(&frames).await;
                    pushed.extend(frames);
                }
            }
            if rng.random_range(0..4) == 0 {
                check(&world, &pushed).await;
            }
        }
        check(&world, &pushed).await;
    }
}

#[tokio::test]
async fn rows_beyond_the_limit_become_a_block_at_once() {
    // The clock never advances, so the periodic check cannot be what triggers the flush.
    let clock = FakeClock::at_unix_nanos(START_MS * 1_000_000).to_shared_clock();
    let config = IngesterConfig { flush_bytes: ByteSize(1), ..IngesterConfig::default() };
    let world = World::with(clock, config).await;
    world.push(&[random_frame(&mut seeded_rng("rows_beyond_the_limit"), 0)]).await;
    let flushed = async {
        while world.catalog.load(&tenant()).await.unwrap().blocks.is_empty() {
            tokio::time::sleep(Duration::from_millis(1)).await;
        }
    };
    tokio::time::timeout(Duration::from_secs(60), flushed).await.expect("no block was written");
}
