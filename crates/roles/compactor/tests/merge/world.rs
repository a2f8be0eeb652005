//! The test fixture: blocks of random rows in a bucket with fault injection, their catalog, a compactor, and queries of all kinds.

use std::collections::BTreeMap;
use std::pin::Pin;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicI64, AtomicU32, AtomicU64, Ordering};
use std::time::Duration;

use flamelake_api::roles::{ClusterMemberClient, IngesterAdminApi, StandaloneIngester};
use flamelake_block::meta::{BLOCK_VERSION_MAX, BlockMeta, WriteAheadLogRange};
use flamelake_block::partition::InMemoryPartition;
use flamelake_block::reader::BlockReader;
use flamelake_block::writer::{BlockProvenance, block_folder, write_block};
use flamelake_call_tree::top_k::{HeaviestCallTreeNodes, HeaviestNodesSearch as _, TopKDemand, TopKSearchOutcome};
use flamelake_catalog::{CatalogCommitOutcome, CatalogConfig, CatalogState, CatalogStore, Commit};
use flamelake_compactor::{
    Compactor, CompactorConfig, CompactorDeps, MergeInputs, MergeOutcome, SingleCompactorOwnership, TenantOwnership,
};
use flamelake_config::{ByteSize, Limits, LimitsSource};
use flamelake_model::function_selector::FunctionSelector;
use flamelake_model::rows::{ProfileRow, ProfilesOfOneSeries};
use flamelake_model::selector::Selector;
use flamelake_model::{Labels, ProfileType, StatusError, TenantId, TimeRange, TimestampMs, TimestampNs};
use flamelake_object_storage::faulty::{FaultyStore, StorageFaults};
use flamelake_object_storage::{Bucket, BucketDependencies, RetryPolicy};
use flamelake_query_engine::{PartialAnswerMerger, execute_query};
use flamelake_query_model::query::kind::GoPgoOptions;
use flamelake_query_model::query::{ExemplarKind, PartialResult, Query, SampleFilter, Selection, kind};
use flamelake_runtime::clock::{Clock, SharedClock, SystemClock};
use flamelake_symbols::SymbolTable;
use flamelake_testkit::ProfileFrameBuilder;
use object_store::memory::InMemory;
use prometheus::Registry;
use rand::RngExt;
use rand::rngs::StdRng;

pub(crate) const TYPES: [&str; 2] =
    ["process_cpu:cpu:nanoseconds:cpu:nanoseconds", "memory:inuse_space:bytes:space:bytes"];
pub(crate) const START_MS: i64 = 1_700_000_000_000;
const SPAN: u64 = 1;

pub(crate) struct World {
    pub(crate) tenant: TenantId,
    pub(crate) bucket: Bucket,
    pub(crate) faults: StorageFaults,
    pub(crate) compactor: Arc<Compactor>,
    pub(crate) ingester: Arc<FakeIngester>,
    /// The compactor's own catalog store, which tracks the grace period of each block.
    pub(crate) catalog: Arc<CatalogStore>,
    /// Holds the metrics of the bucket's requests.
    registry: Registry,
    clock: OffsetClock,
    logged: AtomicU64,
}

/// The system clock plus an adjustable offset in nanoseconds.
#[derive(Clone, Debug)]
struct OffsetClock {
    by: Arc<AtomicI64>,
    system: SharedClock,
}

impl OffsetClock {
    fn by(&self) -> i64 {
        self.by.load(Ordering::Relaxed)
    }
}

impl Clock for OffsetClock {
    fn unix_nanos(&self) -> i64 {
        self.system.unix_nanos() + self.by()
    }

    fn monotonic(&self) -> Duration {
        self.system.monotonic() + Duration::from_nanos(self.by() as u64)
    }

    fn sleep(&self, duration: Duration) -> Pin<Box<dyn Future<Output = ()> + Send>> {
        self.system.sleep(duration)
    }
}

/// An ingester with no rows and no log, which can be made unavailable.
#[derive(Debug, Default)]
pub(crate) struct FakeIngester {
    pub(crate) is_dead: AtomicBool,
}

impl FakeIngester {
    fn answer(&self) -> Result<(), StatusError> {
        if self.is_dead.load(Ordering::Relaxed) { Err(StatusError::unavailable("dead")) } else { Ok(()) }
    }
}

#[async_trait::async_trait]
impl IngesterAdminApi for FakeIngester {
    async fn flush(&self, _: Option<TenantId>) -> Result<(), StatusError> {
        self.answer()
    }

    async fn purge_log(&self) -> Result<(), StatusError> {
        self.answer()
    }
}

/// The rows of one partition, with stacks as text instead of ids.
#[derive(Clone, Debug)]
pub(crate) struct Rows {
    service: &'static str,
    /// The profiles. Each of their samples is (stack, value, span).
    profiles: Vec<Profile>,
}

#[derive(Clone, Debug)]
struct Profile {
    labels: Labels,
    time_ns: i64,
    id: [u8; 16],
    samples: Vec<(String, i64, u64)>,
}

/// Removes the rows that match a type, a pod and a range. Returns the remaining rows, and the numbers of profiles and samples removed.
pub(crate) fn remove_matching_rows(block: &[Rows], kind: &str, pod: &str, range: &TimeRange) -> (Vec<Rows>, u64, u64) {
    let mut rest = Vec::new();
    let mut profiles = 0;
    let mut samples = 0;
    for rows in block {
        let goes = |profile: &Profile| {
            profile.labels.get("pod") == Some(pod)
                && profile.labels.get("__profile_type__") == Some(kind)
                && range.contains(TimestampNs(profile.time_ns))
        };
        let gone = rows.profiles.iter().filter(|profile| goes(profile));
        let gone: Vec<u64> = gone.map(|profile| profile.samples.len() as u64).collect();
        profiles += gone.len() as u64;
        samples += gone.iter().sum::<u64>();
        let stays: Vec<Profile> = rows.profiles.iter().filter(|profile| !goes(profile)).cloned().collect();
        if !stays.is_empty() {
            rest.push(Rows { service: rows.service, profiles: stays });
        }
    }
    (rest, profiles, samples)
}

impl World {
    pub(crate) fn new(memory_bytes_max: u64) -> Self {
        let faults = StorageFaults::default();
        let clock = OffsetClock { by: Arc::default(), system: SystemClock::shared() };
        let ingester: Arc<FakeIngester> = Arc::default();
        let store = FaultyStore::new(Arc::new(InMemory::new()), faults.clone());
        let registry = Registry::new();
        let bucket = Bucket::from_store(
            Arc::new(store),
            RetryPolicy::single_attempt(),
            BucketDependencies::new(SystemClock::shared(), &registry),
        )
        .with_soft_delete();
        let config = CompactorConfig { memory_bytes_max: ByteSize(memory_bytes_max), ..CompactorConfig::default() };
        let catalog = Arc::new(catalog(&bucket, &clock));
        let deps = CompactorDeps {
            bucket: bucket.clone(),
            catalog: Arc::clone(&catalog),
            ownership: Arc::new(SingleCompactorOwnership),
            ingesters: Arc::new(StandaloneIngester::<dyn IngesterAdminApi>(ClusterMemberClient {
                name: "one".to_owned(),
                api: Arc::clone(&ingester) as _,
            })),
            limits: Arc::new(Arc::new(Limits::default())),
            clock: Arc::new(clock.clone()),
            registry: Registry::new(),
        };
        let compactor = Arc::new(Compactor::new(config, deps));
        Self {
            tenant: TenantId::parse("t").unwrap(),
            bucket,
            registry,
            faults,
            compactor,
            catalog,
            ingester,
            clock,
            logged: AtomicU64::new(0),
        }
    }

    /// Creates another compactor in a cluster in which all members can read the catalog format stored in `format`.
    pub(crate) fn compactor_with_cluster_format(&self, format: &Arc<AtomicU32>) -> Compactor {
        let format = Arc::clone(format);
        let catalog = catalog(&self.bucket, &self.clock)
            .with_automatic_format_upgrades(move || Some(format.load(Ordering::Relaxed)), drop);
        self.compactor_on(
            catalog,
            CompactorConfig::default(),
            Arc::new(SingleCompactorOwnership),
            Arc::new(Arc::new(Limits::default())),
        )
    }

    /// Creates another compactor that has these limits, and may write every format.
    pub(crate) fn compactor_with_limits_and_newest_format(&self, limits: Limits) -> Compactor {
        let catalog =
            catalog(&self.bucket, &self.clock).with_automatic_format_upgrades(|| Some(BLOCK_VERSION_MAX), drop);
        let limits = Arc::new(Arc::new(limits));
        self.compactor_on(catalog, CompactorConfig::default(), Arc::new(SingleCompactorOwnership), limits)
    }

    /// Creates a second compactor that behaves like a separate process: it shares only the bucket and the clock with the first.
    pub(crate) fn another_compactor(
        &self,
        config: CompactorConfig,
        ownership: Arc<dyn TenantOwnership>,
        limits: Arc<dyn LimitsSource>,
    ) -> Compactor {
        self.compactor_on(catalog(&self.bucket, &self.clock), config, ownership, limits)
    }

    fn compactor_on(
        &self,
        catalog: CatalogStore,
        config: CompactorConfig,
        ownership: Arc<dyn TenantOwnership>,
        limits: Arc<dyn LimitsSource>,
    ) -> Compactor {
        let ingester = ClusterMemberClient { name: "one".to_owned(), api: Arc::clone(&self.ingester) as _ };
        let deps = CompactorDeps {
            bucket: self.bucket.clone(),
            catalog: Arc::new(catalog),
            ownership,
            ingesters: Arc::new(StandaloneIngester::<dyn IngesterAdminApi>(ingester)),
            limits,
            clock: Arc::new(self.clock.clone()),
            registry: Registry::new(),
        };
        Compactor::new(config, deps)
    }

    pub(crate) fn advance(&self, time: Duration) {
        self.clock.by.fetch_add(time.as_nanos() as i64, Ordering::Relaxed);
    }

    /// Advances the clock and deletes the files that are no longer needed.
    pub(crate) async fn sweep_after(&self, time: Duration) {
        self.advance(time);
        self.catalog.sweep_garbage(&self.tenant).await.unwrap();
    }

    /// Deletes every object of the catalog, and returns them.
    pub(crate) async fn lose_catalog(&self) -> Vec<(String, bytes::Bytes)> {
        let mut objects = Vec::new();
        for entry in self.bucket.list(&format!("tenants/{}/catalog/", self.tenant)).await.unwrap() {
            objects.push((entry.key.clone(), self.bucket.get(&entry.key).await.unwrap()));
            self.bucket.delete(&entry.key).await.unwrap();
        }
        objects
    }

    /// Returns a fixture for another tenant that uses the same bucket and compactor.
    pub(crate) fn with_tenant(&self, tenant: &str) -> Self {
        Self {
            tenant: TenantId::parse(tenant).unwrap(),
            bucket: self.bucket.clone(),
            registry: self.registry.clone(),
            faults: self.faults.clone(),
            compactor: Arc::clone(&self.compactor),
            catalog: Arc::clone(&self.catalog),
            ingester: Arc::clone(&self.ingester),
            clock: self.clock.clone(),
            logged: AtomicU64::new(0),
        }
    }

    /// The newest catalog state, as a newly started process would read it.
    pub(crate) async fn state(&self) -> Arc<CatalogState> {
        catalog(&self.bucket, &self.clock).load(&self.tenant).await.unwrap()
    }

    /// Uploads a block of these rows without committing it. The block covers the ten log positions after `from`.
    pub(crate) async fn upload(&self, rows: &[Rows], level: u32, from: u64) -> BlockMeta {
        let identity = BlockProvenance {
            ulid: self.catalog.generate_block_id(&*self.state().await),
            tenant: self.tenant.clone(),
            level,
            log_ranges: vec![WriteAheadLogRange::new("one/01ARZ3NDEKTSV4RRFFQ69G5FAV", from, from + 10)],
            sources: Vec::new(),
        };
        let block = write_block(identity, rows.iter().map(partition)).unwrap();
        for (file, bytes) in block.files {
            let key = format!("{}{file}", block_folder(&self.tenant, block.meta.ulid));
            self.bucket.put(&key, bytes).await.unwrap();
        }
        block.meta
    }

    /// Moves the tenant's catalog to format 2.
    pub(crate) async fn upgrade(&self) {
        self.catalog.upgrade_catalog_to_format_2(&self.tenant).await.unwrap();
    }

    /// Commits a block of these rows, which covers the next ten log rows.
    pub(crate) async fn add(&self, rows: Vec<Rows>, level: u32) {
        let catalog = catalog(&self.bucket, &self.clock);
        catalog.load(&self.tenant).await.unwrap();
        let meta = self.upload(&rows, level, self.logged.fetch_add(10, Ordering::Relaxed)).await;
        let WriteAheadLogRange { log, from, to, .. } = meta.log_ranges[0].clone();
        let commit =
            Commit { add: vec![Arc::new(meta)], covered: BTreeMap::from([(log, (from, to))]), ..Commit::default() };
        let outcome = catalog.commit(&self.tenant, commit).await.unwrap();
        assert!(matches!(outcome, CatalogCommitOutcome::Committed(_)), "{outcome:?}");
    }

    /// The number of GET requests that the bucket has served.
    pub(crate) fn gets(&self) -> u64 {
        self.requests("get")
    }

    /// The number of requests whose operation begins with `prefix`.
    pub(crate) fn requests(&self, prefix: &str) -> u64 {
        let families = self.registry.gather();
        let requests = families.iter().find(|family| family.name() == "flamelake_object_storage_request_seconds");
        let is_wanted = |metric: &&prometheus::proto::Metric| {
            metric.get_label().iter().any(|label| label.name() == "operation" && label.value().starts_with(prefix))
        };
        let metrics = requests.map(|family| family.get_metric()).unwrap_or_default();
        metrics.iter().filter(is_wanted).map(|metric| metric.get_histogram().get_sample_count()).sum()
    }

    /// Merges all blocks into one, however large they are.
    pub(crate) async fn merge_all(&self) {
        let state = self.state().await;
        let level = state.blocks.values().map(|block| block.level).max().unwrap() + 1;
        let job = MergeInputs { level, blocks: state.blocks.keys().copied().collect() };
        assert_eq!(
            self.compactor.try_merge_into_one_block(&self.tenant, &state, &job).await.unwrap(),
            MergeOutcome::Committed
        );
        assert_eq!(self.state().await.blocks.len(), 1);
    }

    /// The answers to all test queries, as lines of text.
    pub(crate) async fn answers(&self) -> Vec<String> {
        self.answers_to(queries()).await
    }

    /// Returns the answers to the label queries and to one query of each kind. With many services, this is much faster than running all
    /// queries.
    pub(crate) async fn some_answers(&self) -> Vec<String> {
        self.answers_to(queries().into_iter().take(7).chain(queries().into_iter().skip(56).take(4)).collect()).await
    }

    async fn answers_to(&self, queries: Vec<Query>) -> Vec<String> {
        let state = self.state().await;
        let mut readers = Vec::new();
        for block in state.blocks.keys() {
            readers.push(BlockReader::open(self.bucket.clone(), &self.tenant, *block).await.unwrap());
        }
        let mut lines = Vec::new();
        for (number, query) in queries.into_iter().enumerate() {
            let mut merger = PartialAnswerMerger::new(&query, u64::MAX);
            for reader in &readers {
                merger.add(execute_query(reader, &query).await.unwrap()).unwrap();
            }
            lines.extend(text(merger.finish().unwrap().result).into_iter().map(|line| format!("{number}: {line}")));
        }
        lines
    }
}

fn catalog(bucket: &Bucket, clock: &OffsetClock) -> CatalogStore {
    CatalogStore::new(bucket.clone(), Arc::new(clock.clone()), CatalogConfig::default(), &Registry::new())
}

/// The rows of a block with a random set of services.
pub(crate) fn random_block(rng: &mut StdRng) -> Vec<Rows> {
    let services: Vec<&str> = ["api", "db", "web"].into_iter().filter(|_| rng.random_range(0..3) > 0).collect();
    let services = if services.is_empty() { vec!["api"] } else { services };
    services.into_iter().map(|service| Rows { service, profiles: random_profiles(service, rng) }).collect()
}

/// A block of many small services.
pub(crate) fn block_of_many(services: &[&'static str], rng: &mut StdRng) -> Vec<Rows> {
    let mut rows: Vec<Rows> =
        services.iter().map(|service| Rows { service, profiles: random_profiles(service, rng) }).collect();
    for sample in rows.iter_mut().flat_map(|rows| &mut rows.profiles).flat_map(|profile| &mut profile.samples) {
        sample.2 = 0;
    }
    rows
}

fn random_profiles(service: &str, rng: &mut StdRng) -> Vec<Profile> {
    let mut profiles = Vec::new();
    for _ in 0..rng.random_range(1..20) {
        let pod = format!("p{}", rng.random_range(0..4));
        let kind = TYPES[rng.random_range(0..2)];
        let labels = Labels::from_pairs([("service_name", service), ("pod", pod.as_str()), ("__profile_type__", kind)]);
        let scale = [1, 10_000_000][rng.random_range(0..2)];
        let samples = (0..rng.random_range(0..8)).map(|_| {
            let depth = rng.random_range(1..6);
            let stack: Vec<String> = (0..depth).map(|_| format!("f{}", rng.random_range(0..5))).collect();
            (stack.join(";"), rng.random_range(0..9) * scale, rng.random_range(0..4))
        });
        let samples = samples.collect();
        let time_ns = (START_MS + rng.random_range(0..60_000)) * 1_000_000;
        profiles.push(Profile { labels, time_ns, id: rng.random(), samples });
    }
    profiles
}

fn partition(rows: &Rows) -> InMemoryPartition {
    let stacks = rows.profiles.iter().flat_map(|profile| &profile.samples).map(|(stack, _, _)| stack.as_str());
    let distinct: std::collections::BTreeSet<&str> = stacks.collect();
    let mut frame = ProfileFrameBuilder::cpu(rows.service).start_series(&[]);
    for stack in &distinct {
        frame = frame.add_sample(stack, &[1]);
    }
    let frame = frame.build();
    let mut table = SymbolTable::new();
    let mut ids = Vec::new();
    table.intern_profile_symbols(&frame, &mut ids);
    let stack_names = |stack: u32| {
        let locations = frame.locations_of_stack(stack).iter().rev();
        let lines = locations.flat_map(|at| frame.location_lines(&frame.locations[*at as usize]).iter().rev());
        lines.map(|line| frame.strings.get(frame.functions[line.function as usize].name)).collect::<Vec<_>>().join(";")
    };
    let by_name: BTreeMap<String, u32> = (0..).zip(&ids).map(|(stack, id)| (stack_names(stack), *id)).collect();
    let mut series: BTreeMap<&Labels, ProfilesOfOneSeries> = BTreeMap::new();
    for profile in &rows.profiles {
        let to = series.entry(&profile.labels).or_default();
        to.labels = profile.labels.clone();
        let samples_start = to.stacks.len() as u32;
        for (stack, value, span) in &profile.samples {
            to.stacks.push(by_name[stack]);
            to.values.push(*value);
            to.spans.push(*span);
            to.traces.push([*span as u8; 16]);
        }
        to.profiles.push(ProfileRow {
            time_ns: profile.time_ns,
            id: flamelake_model::ProfileId(profile.id),
            duration_ns: 7,
            period: 100,
            received_bytes: 0,
            total: profile.samples.iter().map(|(_, value, _)| value).sum(),
            samples_start,
            samples_end: to.stacks.len() as u32,
        });
    }
    InMemoryPartition {
        service_name: rows.service.to_owned(),
        symbols: Arc::new(table.snapshot()),
        series: series.into_values().collect(),
    }
}

fn queries() -> Vec<Query> {
    // Label queries use the whole time range. They select a series by the times of its first and last profile, so in a narrower range a
    // merge could change their answer.
    let everything = || Selection {
        profile_type: None,
        selector: Selector::parse("{}").unwrap(),
        range: TimeRange::new(TimestampMs(START_MS), TimestampMs(START_MS + 60_000)).unwrap(),
    };
    let selection = |kind: Option<&str>, selector: &str| Selection {
        profile_type: kind.map(|kind| ProfileType::parse(kind).unwrap()),
        selector: Selector::parse(selector).unwrap(),
        range: TimeRange::new(TimestampMs(START_MS + 5_000), TimestampMs(START_MS + 55_000)).unwrap(),
    };
    let mut all = vec![
        Query::new(everything(), kind::LabelNames),
        Query::new(everything(), kind::LabelValues { name: "pod".to_owned() }),
        Query::new(everything(), kind::LabelSets { names: Vec::new() }),
    ];
    let filters = [
        SampleFilter::default(),
        SampleFilter { span_ids: vec![SPAN], ..SampleFilter::default() },
        SampleFilter { trace_ids: vec![[2; 16]], ..SampleFilter::default() },
        SampleFilter { call_site: vec!["f1".to_owned()], ..SampleFilter::default() },
    ];
    for (kind, selector) in TYPES.into_iter().flat_map(|kind| [(kind, "{}"), (kind, r#"{pod="p1"}"#)]) {
        let selection = || selection(Some(kind), selector);
        for filter in &filters {
            all.push(Query::new(selection(), kind::CallTree::default()).with_filter(filter.clone()));
            all.push(
                Query::new(selection(), kind::CallTree { demand: TopKDemand::default() }).with_filter(filter.clone()),
            );
            all.push(
                Query::new(selection(), kind::Table { is_by_service: false, functions: FunctionSelector::All })
                    .with_filter(filter.clone()),
            );
            all.push(Query::new(selection(), kind::Pprof::default()).with_filter(filter.clone()));
            all.push(
                Query::new(
                    selection(),
                    kind::TimeSeries {
                        group_by: vec!["pod".to_owned()],
                        step_ms: 10_000,
                        exemplars: ExemplarKind::Individual,
                    },
                )
                .with_filter(filter.clone()),
            );
            // The long step gives so few buckets that rollups may be used.
            for (step_ms, functions) in [(10_000, FunctionSelector::All), (600_000, named(&["f1", "f2"]))] {
                all.push(
                    Query::new(
                        selection(),
                        kind::FunctionSeries { functions, group_by: vec!["pod".to_owned()], step_ms },
                    )
                    .with_filter(filter.clone()),
                );
            }
        }
        let go_pgo = Some(GoPgoOptions { keep_locations: 2, aggregate_callees: true });
        all.push(Query::new(selection(), kind::Pprof { go_pgo, shown: None }));
    }
    all
}

fn named(names: &[&str]) -> FunctionSelector {
    FunctionSelector::Names(names.iter().map(|name| (*name).to_owned()).collect())
}

fn text(result: PartialResult) -> Vec<String> {
    match result {
        PartialResult::Sums(sums) => {
            let stacks = sums.clone().into_merged_tree().folded_stacks();
            let verdict = HeaviestCallTreeNodes::search_server_results([*sums], 3, &TopKDemand::default());
            let TopKSearchOutcome::Exact(top_k) = verdict else { panic!("{verdict:?}") };
            stacks
                .into_iter()
                .map(|stack| format!("{stack:?}"))
                .chain([format!("{:?}", top_k.view().nodes())])
                .collect()
        }
        PartialResult::Pprof(profile) => pprof_text(&profile.encode()),
        PartialResult::Strings(all) => all.into_iter().collect(),
        PartialResult::LabelSets(all) => all.into_iter().map(|labels| format!("{labels:?}")).collect(),
        PartialResult::TimeSeries(all) => all.into_iter().map(|series| format!("{series:?}")).collect(),
        PartialResult::FunctionSeries(all) => vec![format!("{all:?}")],
        PartialResult::Table(all) => vec![format!("{all:?}")],
        PartialResult::Functions(index) => vec![format!("{:?}", index.occurrences_by_function())],
        PartialResult::Heatmap(all) => all.into_iter().map(|dots| format!("{dots:?}")).collect(),
        PartialResult::HeatmapCells(all) => vec![format!("{all:?}")],
        PartialResult::Coverage(all) => vec![format!("{all:?}")],
        PartialResult::TimeSpan(span) => vec![format!("{span:?}")],
        PartialResult::Rows(rows) => vec![format!("{rows:?}")],
    }
}

/// The fields of a pprof message that are needed to describe its samples.
#[derive(Clone, PartialEq, prost::Message)]
struct Pprof {
    #[prost(message, repeated, tag = "2")]
    sample: Vec<Sample>,
    #[prost(message, repeated, tag = "4")]
    location: Vec<Location>,
    #[prost(message, repeated, tag = "5")]
    function: Vec<Function>,
    #[prost(string, repeated, tag = "6")]
    strings: Vec<String>,
}

#[derive(Clone, PartialEq, prost::Message)]
struct Sample {
    #[prost(uint64, repeated, tag = "1")]
    location: Vec<u64>,
    #[prost(int64, repeated, tag = "2")]
    value: Vec<i64>,
}

#[derive(Clone, PartialEq, prost::Message)]
struct Location {
    #[prost(uint64, tag = "1")]
    id: u64,
    #[prost(message, repeated, tag = "4")]
    line: Vec<Line>,
}

#[derive(Clone, PartialEq, prost::Message)]
struct Line {
    #[prost(uint64, tag = "1")]
    function: u64,
    #[prost(int64, tag = "2")]
    line: i64,
}

#[derive(Clone, PartialEq, prost::Message)]
struct Function {
    #[prost(uint64, tag = "1")]
    id: u64,
    #[prost(int64, tag = "2")]
    name: i64,
}

fn pprof_text(bytes: &[u8]) -> Vec<String> {
    let profile = <Pprof as prost::Message>::decode(bytes).unwrap();
    let names: BTreeMap<u64, &str> = profile
        .function
        .iter()
        .map(|function| (function.id, profile.strings[function.name as usize].as_str()))
        .collect();
    let locations: BTreeMap<u64, String> = profile
        .location
        .iter()
        .map(|location| {
            let lines = location.line.iter().map(|line| format!("{}:{}", names[&line.function], line.line));
            (location.id, lines.collect::<Vec<_>>().join(","))
        })
        .collect();
    let stack = |sample: &Sample| sample.location.iter().map(|at| locations[at].as_str()).collect::<Vec<_>>().join(";");
    let mut lines: Vec<String> =
        profile.sample.iter().map(|sample| format!("{} {:?}", stack(sample), sample.value)).collect();
    lines.sort();
    lines
}
