//! Tests which catalog versions are queried, what makes the querier plan again, and when it gives up.

use std::collections::BTreeSet;
use std::sync::atomic::{AtomicUsize, Ordering};

use async_trait::async_trait;
use flamelake_api::roles::{
    ClusterMemberClient, IngesterMembershipSnapshot, IngesterQuery, IngesterQueryApi, QueryIngesterLocator,
    StandaloneIngester, StoreGatewayQuery, TenantReadLimits,
};
use flamelake_catalog::{CatalogState, Ulid};
use flamelake_model::function_selector::FunctionRegex;
use flamelake_model::selector::Selector;
use flamelake_model::{TimeRange, TimestampMs, TimestampNs};
use flamelake_query_model::function_index::{FUNCTION_SEARCH_MATCHES_MAX, FunctionOccurrence, FunctionSearchResult};
use flamelake_query_model::query::{PartialResult, QueryStats, Selection, kind};
use flamelake_runtime::clock::SystemClock;
use flamelake_runtime::health::Severity;
use parking_lot::Mutex;
use prometheus::Registry;

use super::*;

/// A catalog that returns version 1 first, and the next version on each further call, up to `last`.
struct AdvancingCatalog {
    given: AtomicUsize,
    last: u64,
}

#[async_trait]
impl Catalog for AdvancingCatalog {
    async fn load(&self, _tenant: &TenantId) -> Result<Arc<CatalogState>, StatusError> {
        Ok(Arc::new(state((self.given.fetch_add(1, Ordering::Relaxed) as u64 + 1).min(self.last))))
    }

    fn cached_state(&self, _tenant: &TenantId) -> Option<Arc<CatalogState>> {
        None
    }
}

/// A catalog with a cached state and a newest state, which may be the same.
struct CachedCatalog {
    known: Arc<CatalogState>,
    newest: Arc<CatalogState>,
}

#[async_trait]
impl Catalog for CachedCatalog {
    async fn load(&self, _tenant: &TenantId) -> Result<Arc<CatalogState>, StatusError> {
        Ok(Arc::clone(&self.newest))
    }

    fn cached_state(&self, _tenant: &TenantId) -> Option<Arc<CatalogState>> {
        Some(Arc::clone(&self.known))
    }

    /// The cached state is half a minute old.
    fn recent_state(&self, _tenant: &TenantId, age_max: Duration) -> Option<Arc<CatalogState>> {
        (Duration::from_secs(30) < age_max).then(|| Arc::clone(&self.known))
    }
}

/// A state with one block, named after its version, and one watermark.
fn state(version: u64) -> CatalogState {
    let mut state = CatalogState { version, ..CatalogState::default() };
    let block = format!(
        r#"{{"version":1,"ulid":"{}","tenant":"t","min_time_ns":0,"max_time_ns":1000000000,"bytes":1,"level":0,
        "log_ranges":[],"sources":[],"partitions":[{{"part":0,"service_name":"a","profile_types":["x:y:z:p:q"],
        "min_time_ns":0,"max_time_ns":1000000000,"series":1,"profiles":1,"samples":1}}]}}"#,
        ulid(version)
    );
    state.blocks.insert(Ulid::from_string(&ulid(version)).unwrap(), Arc::new(serde_json::from_str(&block).unwrap()));
    state.covered.insert("ingester-0/e".to_owned(), version * 10);
    state
}

fn ulid(version: u64) -> String {
    format!("0000000000000000000000000{version}")
}

/// A fake ingester or store-gateway. It records each request, fails the first `failures` of them, and then answers with its name.
struct FakeSource {
    name: &'static str,
    failures: AtomicUsize,
    code: ErrorCode,
    asked: Mutex<Vec<String>>,
}

impl FakeSource {
    fn new(name: &'static str, failures: usize, code: ErrorCode) -> Arc<Self> {
        Arc::new(Self { name, failures: AtomicUsize::new(failures), code, asked: Mutex::default() })
    }

    fn steady(name: &'static str) -> Arc<Self> {
        Self::new(name, 0, ErrorCode::Internal)
    }

    fn answer(&self, asked: String) -> Result<PartialAnswer, StatusError> {
        self.asked.lock().push(asked);
        let left = self.failures.load(Ordering::Relaxed);
        if left > 0 {
            self.failures.store(left - 1, Ordering::Relaxed);
            return Err(StatusError::new(self.code, format!("{} cannot", self.name)));
        }
        let found = BTreeSet::from([self.name.to_owned()]);
        Ok(PartialAnswer {
            result: PartialResult::Strings(found),
            stats: QueryStats { profiles: 1, ..QueryStats::default() },
        })
    }

    fn asked(&self) -> Vec<String> {
        self.asked.lock().clone()
    }
}

#[async_trait]
impl IngesterQueryApi for FakeSource {
    async fn query(&self, request: IngesterQuery) -> Result<PartialAnswer, StatusError> {
        let marks = request.watermarks.iter().map(|mark| format!("{}={}", mark.log, mark.through)).collect::<Vec<_>>();
        let mut answer = self.answer(format!("{} v{} {}", request.tenant, request.catalog_version, marks.join(",")))?;
        // The ingester has the rows of only the first block that it is offered.
        answer.stats.answered_blocks.extend(request.offered_blocks.first().map(|block| block.id.clone()));
        Ok(answer)
    }

    async fn query_for(&self, _missing: &str, request: IngesterQuery) -> Result<PartialAnswer, StatusError> {
        IngesterQueryApi::query(self, request).await
    }
}

#[async_trait]
impl StoreGatewayApi for FakeSource {
    async fn query(&self, request: StoreGatewayQuery) -> Result<PartialAnswer, StatusError> {
        let mode = if request.exclude_missing { " or excluded" } else { "" };
        self.answer(format!("{} {}{mode}", request.tenant, request.blocks.join(",")))
    }
}

fn query(selector: &str, start: i64, end: i64) -> Query {
    Query::new(
        Selection {
            profile_type: None,
            selector: Selector::parse(selector).unwrap(),
            range: TimeRange::new(TimestampMs(start), TimestampMs(end)).unwrap(),
        },
        kind::LabelNames,
    )
}

fn allow(tenants: &str) -> ExecutionLimits {
    let without_limits = |tenant| TenantReadLimits { tenant, samples_max: 0, oldest: None };
    let tenants = TenantId::parse_list(tenants).unwrap().into_iter().map(without_limits).collect();
    ExecutionLimits { tenants, ..ExecutionLimits::default() }
}

fn everything() -> Query {
    query("{}", 1, 1000)
}

async fn ask(
    tenants: &str,
    ingesters: &Arc<FakeSource>,
    gateways: &Arc<FakeSource>,
    query: &Query,
) -> Result<Vec<String>, StatusError> {
    ask_on(AdvancingCatalog { given: AtomicUsize::new(0), last: u64::MAX }, tenants, ingesters, gateways, query).await
}

async fn ask_on(
    catalog: impl Catalog + 'static,
    tenants: &str,
    ingesters: &Arc<FakeSource>,
    gateways: &Arc<FakeSource>,
    query: &Query,
) -> Result<Vec<String>, StatusError> {
    let fan_out = FanOut {
        seen_ring: Arc::default(),
        copies: Arc::default(),
        catalog: Arc::new(catalog),
        ingesters: Arc::new(StandaloneIngester(ClusterMemberClient {
            name: "one".to_owned(),
            api: Arc::clone(ingesters) as Arc<dyn IngesterQueryApi>,
        })),
        gateways: Arc::clone(gateways) as Arc<dyn StoreGatewayApi>,
        partial: false,
        clock: SystemClock::shared(),
        failover_timeout: Duration::from_secs(60),
        metrics: Metrics::register(&Registry::new()),
    };
    let answer = fan_out.query(&RequestState::default(), query, &CorrectionsByTenant::new(), &allow(tenants)).await?;
    match answer.result {
        PartialResult::Strings(found) => Ok(found.into_iter().collect()),
        other => panic!("unexpected {other:?}"),
    }
}

#[tokio::test]
async fn both_sides_are_asked_on_one_version() {
    let ingesters = FakeSource::steady("head");
    let gateways = FakeSource::steady("block");
    let found = ask("t", &ingesters, &gateways, &everything()).await.unwrap();
    assert_eq!(found, ["block", "head"]);
    assert_eq!(ingesters.asked(), ["t v1 ingester-0/e=10"]);
    assert_eq!(gateways.asked(), [format!("t {}", ulid(1))]);
}

#[tokio::test]
async fn store_gateways_read_the_blocks_that_no_ingester_has_answered_for() {
    let mut catalog = state(1);
    // Block 1 was merged, and block 2 rewritten by a delete. An ingester has written the other two.
    for (number, level, sources) in [(1, 1, 2), (2, 0, 1), (3, 0, 0), (4, 0, 0)] {
        let mut block = Arc::unwrap_or_clone(state(number).blocks.pop_first().unwrap().1);
        block.level = level;
        block.sources = vec![Ulid::nil(); sources];
        block.log_ranges = vec![WriteAheadLogRange::new("ingester-0/e", number, number + 1)].into();
        catalog.blocks.insert(block.ulid, Arc::new(block));
    }
    let catalog = Arc::new(catalog);
    let gateways = FakeSource::steady("block");
    let seen = CachedCatalog { known: Arc::clone(&catalog), newest: Arc::clone(&catalog) };
    ask_on(seen, "t", &FakeSource::steady("head"), &gateways, &everything()).await.unwrap();
    let asked: BTreeSet<_> = gateways.asked().into_iter().collect();
    assert_eq!(asked, [format!("t {},{}", ulid(1), ulid(2)), format!("t {}", ulid(4))].into());
}

#[tokio::test]
async fn the_state_seen_last_is_asked_on_while_the_catalog_confirms_it() {
    let ingesters = FakeSource::steady("head");
    let gateways = FakeSource::steady("block");
    let state = Arc::new(state(1));
    let seen = CachedCatalog { known: Arc::clone(&state), newest: state };
    assert_eq!(ask_on(seen, "t", &ingesters, &gateways, &everything()).await.unwrap(), ["block", "head"]);
    assert_eq!((ingesters.asked().len(), gateways.asked().len()), (1, 1));
}

/// The result for the outdated state is discarded, whether it is an answer or an error because the head has already dropped the rows.
#[tokio::test]
async fn an_older_state_answers_nothing() {
    for failures in [0, 1] {
        let ingesters = FakeSource::new("head", failures, ErrorCode::FailedPrecondition);
        let gateways = FakeSource::steady("block");
        let seen = CachedCatalog { known: Arc::new(state(1)), newest: Arc::new(state(2)) };
        assert_eq!(ask_on(seen, "t", &ingesters, &gateways, &everything()).await.unwrap(), ["block", "head"]);
        assert_eq!(ingesters.asked().last().unwrap(), "t v2 ingester-0/e=20", "{failures} failures");
        assert_eq!(gateways.asked().last(), Some(&format!("t {}", ulid(2))));
    }
}

#[tokio::test]
async fn the_queries_of_a_request_share_a_catalog_until_data_moves() {
    let catalog = AdvancingCatalog { given: AtomicUsize::new(0), last: u64::MAX };
    let tenant = TenantId::anonymous();
    let view = RequestView::default();
    let version =
        async |view: &RequestView, ring_epoch| view.load(&catalog, &tenant, ring_epoch).await.unwrap().version;
    assert_eq!(futures::join!(version(&view, 1), version(&view, 1)), (1, 1));
    assert_eq!(version(&view, 2).await, 2, "an ingester may have left");
    view.forget(&tenant);
    assert_eq!([version(&view, 2).await, version(&view, 2).await], [3, 3]);
    assert_eq!(version(&RequestView::default(), 2).await, 4, "the next request must see what was committed before it");
}

#[tokio::test]
async fn blocks_that_cannot_match_are_not_asked() {
    for (selector, start, end) in [("{}", 2000, 3000), ("{service_name=\"b\"}", 1, 1000)] {
        let ingesters = FakeSource::steady("head");
        let gateways = FakeSource::steady("block");
        let found = ask("t", &ingesters, &gateways, &query(selector, start, end)).await.unwrap();
        assert_eq!(found, ["head"]);
        assert!(gateways.asked().is_empty(), "{selector}");
    }
    let ingesters = FakeSource::steady("head");
    let gateways = FakeSource::steady("block");
    let found = ask("t", &ingesters, &gateways, &query("{service_name=~\"a|b\"}", 1, 1)).await.unwrap();
    assert_eq!(found, ["block", "head"]);
}

#[tokio::test]
async fn a_dropped_row_is_asked_for_on_the_next_version() {
    let ingesters = FakeSource::new("head", 1, ErrorCode::FailedPrecondition);
    let gateways = FakeSource::steady("block");
    let found = ask("t", &ingesters, &gateways, &everything()).await.unwrap();
    assert_eq!(found, ["block", "head"]);
    assert_eq!(ingesters.asked(), ["t v1 ingester-0/e=10", "t v2 ingester-0/e=20"]);
    assert_eq!(gateways.asked().last(), Some(&format!("t {}", ulid(2))));
}

#[tokio::test]
async fn a_missing_block_is_planned_around() {
    let ingesters = FakeSource::steady("head");
    let gateways = FakeSource::new("block", 3, ErrorCode::NotFound);
    assert_eq!(ask("t", &ingesters, &gateways, &everything()).await.unwrap(), ["block", "head"]);
    assert_eq!(gateways.asked().len(), 4);
}

/// A block that is still missing at the same catalog version cannot have been merged or deleted, so it counts as damaged.
#[tokio::test]
async fn a_block_that_stays_missing_is_excluded() {
    let ingesters = FakeSource::steady("head");
    let gateways = FakeSource::new("block", 2, ErrorCode::NotFound);
    let versions = AdvancingCatalog { given: AtomicUsize::new(0), last: 2 };
    assert_eq!(ask_on(versions, "t", &ingesters, &gateways, &everything()).await.unwrap(), ["block", "head"]);
    assert_eq!(
        gateways.asked(),
        [format!("t {}", ulid(1)), format!("t {}", ulid(2)), format!("t {} or excluded", ulid(2))]
    );
}

#[tokio::test]
async fn after_three_times_more_it_is_unavailable() {
    let ingesters = FakeSource::steady("head");
    let gateways = FakeSource::new("block", 99, ErrorCode::NotFound);
    let error = ask("t", &ingesters, &gateways, &everything()).await.unwrap_err();
    assert_eq!(error.code, ErrorCode::Unavailable);
    assert!(error.message.contains("block cannot"), "{}", error.message);
    assert_eq!(gateways.asked().len(), 4);
}

#[tokio::test]
async fn other_errors_are_told_at_once() {
    let ingesters = FakeSource::new("head", 1, ErrorCode::Internal);
    let gateways = FakeSource::steady("block");
    let error = ask("t", &ingesters, &gateways, &everything()).await.unwrap_err();
    assert_eq!(error, StatusError::internal("head cannot"));
    assert_eq!(ingesters.asked().len(), 1);
}

#[tokio::test]
async fn several_tenants_are_a_union() {
    let ingesters = FakeSource::steady("head");
    let gateways = FakeSource::steady("block");
    ask("b|a", &ingesters, &gateways, &everything()).await.unwrap();
    let asked: BTreeSet<String> = ingesters.asked().iter().map(|asked| asked[..1].to_owned()).collect();
    assert_eq!(asked.into_iter().collect::<String>(), "ab");
}

/// A ring that advances its epoch when it is told to catch up. Its only ingester reports the epoch `noted`.
struct AdvancingRing {
    known: AtomicUsize,
    noted: u64,
    side: Arc<FakeSource>,
}

struct EpochReporter(Arc<FakeSource>, u64);

#[async_trait]
impl IngesterQueryApi for EpochReporter {
    async fn query(&self, request: IngesterQuery) -> Result<PartialAnswer, StatusError> {
        let mut answer = IngesterQueryApi::query(&*self.0, request).await?;
        answer.stats.ring_epoch = self.1;
        Ok(answer)
    }

    async fn query_for(&self, _missing: &str, request: IngesterQuery) -> Result<PartialAnswer, StatusError> {
        IngesterQueryApi::query(self, request).await
    }
}

#[async_trait]
impl QueryIngesterLocator for AdvancingRing {
    fn all(&self) -> IngesterMembershipSnapshot {
        let api: Arc<dyn IngesterQueryApi> = Arc::new(EpochReporter(Arc::clone(&self.side), self.noted));
        let members = vec![ClusterMemberClient { name: "one".to_owned(), api }];
        IngesterMembershipSnapshot {
            epoch: self.known.load(Ordering::Relaxed) as u64,
            members,
            marking: Default::default(),
        }
    }

    async fn catch_up(&self, epoch: u64) -> Result<(), StatusError> {
        self.known.store(epoch as usize, Ordering::Relaxed);
        Ok(())
    }
}

async fn ask_ring(known: u64, noted: u64, side: &Arc<FakeSource>) -> Result<usize, StatusError> {
    let ring = AdvancingRing { known: AtomicUsize::new(known as usize), noted, side: Arc::clone(side) };
    let fan_out = FanOut {
        seen_ring: Arc::default(),
        copies: Arc::default(),
        catalog: Arc::new(AdvancingCatalog { given: AtomicUsize::new(0), last: u64::MAX }),
        ingesters: Arc::new(ring),
        gateways: FakeSource::steady("block"),
        partial: false,
        clock: SystemClock::shared(),
        failover_timeout: Duration::from_secs(60),
        metrics: Metrics::register(&Registry::new()),
    };
    fan_out.query(&RequestState::default(), &everything(), &CorrectionsByTenant::new(), &allow("t")).await?;
    Ok(side.asked().len())
}

/// If an ingester reports a newer ring, another ingester may have joined that was not queried.
#[tokio::test]
async fn an_answer_from_a_newer_ring_is_asked_for_again() {
    assert_eq!(ask_ring(7, 7, &FakeSource::steady("head")).await.unwrap(), 1);
    assert_eq!(ask_ring(9, 7, &FakeSource::steady("head")).await.unwrap(), 1);
    assert_eq!(ask_ring(7, 9, &FakeSource::steady("head")).await.unwrap(), 2);
}

#[tokio::test]
async fn a_background_request_trusts_a_cached_catalog_until_the_ring_changes_or_an_ingester_objects() {
    let clock = flamelake_testkit::FakeClock::at_unix_nanos(0);
    let head = FakeSource::new("head", 0, ErrorCode::FailedPrecondition);
    let ring = Arc::new(AdvancingRing { known: AtomicUsize::new(7), noted: 0, side: Arc::clone(&head) });
    let fan_out = FanOut {
        catalog: Arc::new(CachedCatalog { known: Arc::new(state(1)), newest: Arc::new(state(2)) }),
        ingesters: Arc::clone(&ring) as Arc<dyn QueryIngesterLocator>,
        gateways: FakeSource::steady("block"),
        partial: false,
        clock: clock.to_shared_clock(),
        failover_timeout: Duration::from_secs(60),
        seen_ring: Arc::default(),
        copies: Arc::default(),
        metrics: Metrics::register(&Registry::new()),
    };
    let ask_for_version = async |is_background: bool| {
        let request = RequestState { is_background, ..RequestState::default() };
        fan_out.query(&request, &everything(), &CorrectionsByTenant::new(), &allow("t")).await.unwrap();
        clock.advance(Duration::from_secs(60));
        head.asked().pop().unwrap().split(' ').nth(1).unwrap().to_owned()
    };
    assert_eq!(
        [ask_for_version(true).await, ask_for_version(true).await, ask_for_version(false).await],
        ["v2", "v1", "v2"]
    );
    head.failures.store(1, Ordering::Relaxed);
    assert_eq!(ask_for_version(true).await, "v2");
    ring.known.store(8, Ordering::Relaxed);
    assert_eq!([ask_for_version(true).await, ask_for_version(true).await], ["v2", "v1"]);
}

/// An ingester with one profile that is not in any block.
struct Head;

#[async_trait]
impl IngesterQueryApi for Head {
    async fn query(&self, _request: IngesterQuery) -> Result<PartialAnswer, StatusError> {
        let at = TimestampNs(2_000_000_000);
        let result = PartialResult::TimeSpan(Some(TimeRange::covering(at, at)));
        Ok(PartialAnswer { result, stats: QueryStats::default() })
    }

    async fn query_for(&self, _missing: &str, request: IngesterQuery) -> Result<PartialAnswer, StatusError> {
        IngesterQueryApi::query(self, request).await
    }
}

#[tokio::test]
async fn the_catalog_knows_how_old_blocks_are() {
    let gateways = FakeSource::steady("block");
    let fan_out = FanOut {
        seen_ring: Arc::default(),
        copies: Arc::default(),
        catalog: Arc::new(AdvancingCatalog { given: AtomicUsize::new(0), last: 1 }),
        ingesters: Arc::new(StandaloneIngester(ClusterMemberClient {
            name: "one".to_owned(),
            api: Arc::new(Head) as Arc<dyn IngesterQueryApi>,
        })),
        gateways: Arc::clone(&gateways) as Arc<dyn StoreGatewayApi>,
        partial: false,
        clock: SystemClock::shared(),
        failover_timeout: Duration::from_secs(60),
        metrics: Metrics::register(&Registry::new()),
    };
    for (since, expected) in [(0, 0), (1, 0), (1_001, 2_000_000_000)] {
        let range = TimeRange::since(TimestampMs(since));
        let selection = Selection { profile_type: None, selector: Selector::default(), range };
        let answer = fan_out
            .query(
                &RequestState::default(),
                &Query::new(selection, kind::TimeSpan),
                &CorrectionsByTenant::new(),
                &allow("t"),
            )
            .await
            .unwrap();
        let PartialResult::TimeSpan(Some(span)) = answer.result else { panic!("{answer:?}") };
        assert_eq!((span.start_ns().0, span.end().0), (expected, 2_000), "{since}");
    }
    assert!(gateways.asked().is_empty(), "no store-gateway is asked");
}

/// A source in which one function occurs in a range of numbered services.
struct Services(std::ops::Range<usize>);

impl Services {
    fn answer(&self) -> PartialAnswer {
        let no_files = BTreeSet::new();
        let at = TimestampNs(0);
        let place = FunctionOccurrence { profile_types: no_files.clone(), files: no_files, first: at, last: at };
        let mut index = FunctionSearchResult::new(10);
        for service in self.0.clone() {
            index.record_function_in_service("main", &service.to_string(), place.clone());
        }
        PartialAnswer { result: PartialResult::Functions(index), stats: QueryStats::default() }
    }
}

#[async_trait]
impl IngesterQueryApi for Services {
    async fn query(&self, _request: IngesterQuery) -> Result<PartialAnswer, StatusError> {
        Ok(self.answer())
    }

    async fn query_for(&self, _missing: &str, request: IngesterQuery) -> Result<PartialAnswer, StatusError> {
        IngesterQueryApi::query(self, request).await
    }
}

#[async_trait]
impl StoreGatewayApi for Services {
    async fn query(&self, _request: StoreGatewayQuery) -> Result<PartialAnswer, StatusError> {
        Ok(self.answer())
    }
}

/// The limit applies to the merged answer, whether the rows are all recent, all committed, or half of each.
#[tokio::test]
async fn bounds_hold_for_the_whole_wherever_its_rows_are() {
    let selection = everything().selection;
    let functions = FunctionRegex::containing("").unwrap();
    let query = Query::new(selection, kind::FunctionSearch { functions, limit: 10 });
    let ask = async |recent: std::ops::Range<usize>, committed| {
        let ingester: Arc<dyn IngesterQueryApi> = Arc::new(Services(recent));
        let fan_out = FanOut {
            seen_ring: Arc::default(),
            copies: Arc::default(),
            catalog: Arc::new(AdvancingCatalog { given: AtomicUsize::new(0), last: 1 }),
            ingesters: Arc::new(StandaloneIngester(ClusterMemberClient { name: "one".to_owned(), api: ingester })),
            gateways: Arc::new(Services(committed)),
            partial: false,
            clock: SystemClock::shared(),
            failover_timeout: Duration::from_secs(60),
            metrics: Metrics::register(&Registry::new()),
        };
        fan_out.query(&RequestState::default(), &query, &CorrectionsByTenant::new(), &allow("t")).await
    };
    for (services, fits) in [(FUNCTION_SEARCH_MATCHES_MAX, true), (FUNCTION_SEARCH_MATCHES_MAX + 1, false)] {
        for recent in [0, services / 2, services] {
            match ask(0..recent, recent..services).await {
                Ok(answer) => {
                    let PartialResult::Functions(index) = answer.result else { panic!("not about functions") };
                    assert!(fits && index.count_function_service_pairs() == services);
                }
                Err(error) => {
                    assert!(!fits);
                    let refusal = "the query result is too large. It has more than 100000 (function, service) pairs: use a more specific function name, a smaller \
                                   limit or a selector";
                    assert_eq!(error, StatusError::resource_exhausted(refusal));
                }
            }
        }
    }
}

/// A catalog whose bucket is down. It refuses each load, or hangs if its sickness is known.
struct CatalogInOutage {
    cached: Arc<CatalogState>,
    age: Duration,
    sickness: Option<Severity>,
}

#[async_trait]
impl Catalog for CatalogInOutage {
    async fn load(&self, _tenant: &TenantId) -> Result<Arc<CatalogState>, StatusError> {
        match self.sickness {
            Some(_) => std::future::pending().await,
            None => Err(StatusError::unavailable("the bucket is down")),
        }
    }

    fn cached_state(&self, _tenant: &TenantId) -> Option<Arc<CatalogState>> {
        None
    }

    fn recent_state(&self, _tenant: &TenantId, age_max: Duration) -> Option<Arc<CatalogState>> {
        (self.age < age_max).then(|| Arc::clone(&self.cached))
    }

    fn bucket_sickness(&self) -> Option<Severity> {
        self.sickness
    }
}

/// An ingester whose answers have these statistics.
struct ReportingIngester(Result<QueryStats, ErrorCode>);

#[async_trait]
impl IngesterQueryApi for ReportingIngester {
    async fn query(&self, request: IngesterQuery) -> Result<PartialAnswer, StatusError> {
        let stats = self.0.clone().map_err(|code| StatusError::new(code, "refused"))?;
        Ok(PartialAnswer { result: request.query.empty_result(), stats })
    }

    async fn query_for(&self, _missing: &str, request: IngesterQuery) -> Result<PartialAnswer, StatusError> {
        IngesterQueryApi::query(self, request).await
    }
}

#[tokio::test(start_paused = true)]
async fn without_the_bucket_a_query_is_answered_only_if_that_is_certainly_right() {
    let minutes = |count: u64| Duration::from_secs(60 * count);
    let deleted = |ago| Ok(QueryStats { time_since_delete: Some(minutes(ago)), ..QueryStats::default() });
    let cases = [
        (5, Ok(QueryStats::default()), None),
        (5, deleted(6), None),
        (5, deleted(4), Some("profiles may have been deleted")),
        (5, Err(ErrorCode::FailedPrecondition), Some("profiles have moved into blocks")),
        (5, Ok(QueryStats { ring_epoch: 1, ..QueryStats::default() }), Some("servers have joined or left")),
        (11, Ok(QueryStats::default()), Some("servers have joined or left")),
        (25 * 60, Ok(QueryStats::default()), Some("no recent list")),
    ];
    for sickness in [None, Some(Severity::Failing)] {
        for (catalog_minutes, stats, expected) in cases.clone() {
            let catalog = CatalogInOutage { cached: Arc::new(state(1)), age: minutes(catalog_minutes), sickness };
            let api: Arc<dyn IngesterQueryApi> = Arc::new(ReportingIngester(stats));
            let fan_out = FanOut {
                seen_ring: Arc::default(),
                copies: Arc::default(),
                catalog: Arc::new(catalog),
                ingesters: Arc::new(StandaloneIngester(ClusterMemberClient { name: "one".to_owned(), api })),
                gateways: FakeSource::steady("block"),
                partial: false,
                clock: flamelake_testkit::TokioClock::shared(),
                failover_timeout: Duration::from_secs(60),
                metrics: Metrics::register(&Registry::new()),
            };
            fan_out.seen_ring.record(0, &fan_out.clock);
            fan_out.clock.sleep(minutes(10)).await;
            let answer =
                fan_out.query(&RequestState::default(), &everything(), &CorrectionsByTenant::new(), &allow("t")).await;
            match (answer, expected) {
                (Ok(_), None) => {}
                (Err(error), Some(why)) if error.code == ErrorCode::Unavailable && error.message.contains(why) => {}
                (answer, expected) => panic!("expected {expected:?}, got {answer:?}"),
            }
        }
    }
}
