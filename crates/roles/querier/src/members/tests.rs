//! Tests which members a query reaches when some of them fail.

use std::collections::BTreeSet;
use std::sync::Arc;

use async_trait::async_trait;
use flamelake_api::roles::{
    ClusterMemberClient, IngesterQuery, IngesterQueryApi, StoreGatewayApi, StoreGatewayLocator, StoreGatewayQuery,
};
use flamelake_model::selector::Selector;
use flamelake_model::{TenantId, TimeRange, TimestampMs};
use flamelake_query_model::query::{PartialResult, Query, QueryStats, Selection, kind};
use flamelake_runtime::clock::SystemClock;
use flamelake_runtime::query_memory::QueryMemoryAccount;
use parking_lot::Mutex;

use super::*;
use crate::ShardedStoreGatewayClient;

const HEAD_START_MS: i64 = 100;

/// Returns the queued failures first. Then it answers with its name, and as a store-gateway also with the requested blocks.
struct Fake {
    name: &'static str,
    failures: Mutex<Vec<ErrorCode>>,
}

impl Fake {
    fn answer(&self, found: impl Iterator<Item = String>) -> Result<PartialAnswer, StatusError> {
        match self.failures.lock().pop() {
            Some(code) => Err(StatusError::new(code, "down")),
            None => Ok(PartialAnswer {
                result: PartialResult::Strings(found.collect()),
                stats: QueryStats {
                    profiles: 1,
                    head_start: Some(TimestampMs(HEAD_START_MS).to_ns()),
                    ..QueryStats::default()
                },
            }),
        }
    }
}

#[async_trait]
impl IngesterQueryApi for Fake {
    async fn query(&self, _: IngesterQuery) -> Result<PartialAnswer, StatusError> {
        self.answer(std::iter::once(self.name.to_owned()))
    }

    async fn query_for(&self, _missing: &str, request: IngesterQuery) -> Result<PartialAnswer, StatusError> {
        IngesterQueryApi::query(self, request).await
    }
}

#[async_trait]
impl StoreGatewayApi for Fake {
    async fn query(&self, request: StoreGatewayQuery) -> Result<PartialAnswer, StatusError> {
        self.answer(request.blocks.iter().map(|block| format!("{}:{block}", self.name)))
    }
}

struct Members(Vec<Arc<Fake>>);

impl Members {
    fn ingesters(&self) -> Vec<ClusterMemberClient<dyn IngesterQueryApi>> {
        let member = |fake: &Arc<Fake>| ClusterMemberClient {
            name: fake.name.to_owned(),
            api: Arc::clone(fake) as Arc<dyn IngesterQueryApi>,
        };
        self.0.iter().map(member).collect()
    }
}

/// Store-gateway `n` owns block `n`, and the following ones are its fallbacks.
impl StoreGatewayLocator for Members {
    fn for_block(&self, block: &str) -> Vec<ClusterMemberClient<dyn StoreGatewayApi>> {
        let member = |fake: &Arc<Fake>| ClusterMemberClient {
            name: fake.name.to_owned(),
            api: Arc::clone(fake) as Arc<dyn StoreGatewayApi>,
        };
        let mut all: Vec<_> = self.0.iter().map(member).collect();
        let owner = block.parse::<usize>().unwrap() % all.len().max(1);
        all.rotate_left(owner);
        all
    }
}

fn members<const N: usize>(members: [(&'static str, &[ErrorCode]); N]) -> Arc<Members> {
    let fake = |(name, failures): (&'static str, &[ErrorCode])| {
        Arc::new(Fake { name, failures: Mutex::new(failures.to_vec()) })
    };
    Arc::new(Members(members.into_iter().map(fake).collect()))
}

fn query() -> Query {
    Query::new(
        Selection {
            profile_type: None,
            selector: Selector::all(),
            range: TimeRange::new(TimestampMs(0), TimestampMs(1)).unwrap(),
        },
        kind::LabelNames,
    )
}

fn found(answer: PartialAnswer) -> (String, u64) {
    let PartialResult::Strings(found) = answer.result else { panic!("strings were asked for") };
    (BTreeSet::into_iter(found).collect::<Vec<_>>().join(" "), answer.stats.profiles)
}

async fn ask_ingesters(members: Arc<Members>) -> Result<(String, u64), StatusError> {
    let tenant = TenantId::parse("t").unwrap();
    let request = IngesterQuery {
        tenant,
        catalog_version: 1,
        watermarks: Vec::new(),
        offered_blocks: Vec::new(),
        query: query(),
        is_background: false,
        memory: QueryMemoryAccount::default(),
    };
    AllIngesters { members: members.ingesters(), marking: BTreeSet::new(), partial: false, failover: None }
        .query(&request, &MarkedIngesters::Unknown, &RequestView::default())
        .await
        .map(found)
}

async fn ask_gateways(members: Arc<dyn StoreGatewayLocator>, blocks: &[&str]) -> Result<(String, u64), StatusError> {
    let blocks = blocks.iter().map(|block| (*block).to_owned()).collect();
    let request = StoreGatewayQuery {
        tenant: TenantId::parse("t").unwrap(),
        blocks,
        query: query(),
        exclude_missing: false,
        is_background: false,
        memory: QueryMemoryAccount::default(),
    };
    ShardedStoreGatewayClient::new(members, false, SystemClock::shared()).query(request).await.map(found)
}

const DOWN: ErrorCode = ErrorCode::Unavailable;

#[tokio::test]
async fn every_ingester_is_heard_or_the_question_fails() {
    assert_eq!(ask_ingesters(members([("a", &[]), ("b", &[DOWN])])).await.unwrap(), ("a b".to_owned(), 2));
    let error = ask_ingesters(members([("a", &[]), ("b", &[DOWN, DOWN])])).await.unwrap_err();
    assert_eq!((error.code, error.message.as_str()), (DOWN, "ingester b: down"));
    // This error makes the querier plan again, so the request is not retried here.
    let error = ask_ingesters(members([("a", &[ErrorCode::FailedPrecondition])])).await.unwrap_err();
    assert_eq!(error.code, ErrorCode::FailedPrecondition);
    assert_eq!(ask_ingesters(members([])).await.unwrap_err().code, DOWN);
}

#[tokio::test]
async fn blocks_go_to_their_owners_and_on_to_the_next() {
    let ask = |failures: [&'static [ErrorCode]; 3]| async move {
        ask_gateways(members([("a", failures[0]), ("b", failures[1]), ("c", failures[2])]), &["0", "1", "3"]).await
    };
    assert_eq!(ask([&[], &[], &[]]).await.unwrap(), ("a:0 a:3 b:1".to_owned(), 2));
    assert_eq!(ask([&[DOWN], &[], &[]]).await.unwrap(), ("b:0 b:1 b:3".to_owned(), 2));
    assert_eq!(ask([&[DOWN; 3], &[DOWN; 3], &[]]).await.unwrap(), ("c:0 c:1 c:3".to_owned(), 2));
    assert_eq!(ask([&[DOWN; 3], &[DOWN; 3], &[DOWN; 3]]).await.unwrap_err().code, DOWN);
    // Another store-gateway would not find the block either, so the error is returned and the querier plans again.
    assert_eq!(ask([&[ErrorCode::NotFound], &[], &[]]).await.unwrap_err().code, ErrorCode::NotFound);
    assert_eq!(ask_gateways(members([]), &[]).await.unwrap().1, 0);
}

#[tokio::test]
async fn partial_results_name_who_was_not_reached() {
    let request = IngesterQuery {
        tenant: TenantId::parse("t").unwrap(),
        catalog_version: 1,
        watermarks: Vec::new(),
        offered_blocks: Vec::new(),
        query: query(),
        is_background: false,
        memory: QueryMemoryAccount::default(),
    };
    let reached = members([("a", &[]), ("b", &[DOWN, DOWN])]);
    let asked = AllIngesters { members: reached.ingesters(), marking: BTreeSet::new(), partial: true, failover: None }
        .query(&request, &MarkedIngesters::Unknown, &RequestView::default())
        .await
        .unwrap();
    assert_eq!(asked.stats.excluded, ["ingester b: down"]);
    assert_eq!(found(asked).0, "a");
    // Partial results tolerate only unreachable members. Other errors still fail the query.
    let damaged = members([("a", &[ErrorCode::Internal])]);
    let asked = AllIngesters { members: damaged.ingesters(), marking: BTreeSet::new(), partial: true, failover: None }
        .query(&request, &MarkedIngesters::Unknown, &RequestView::default())
        .await;
    assert_eq!(asked.unwrap_err().code, ErrorCode::Internal);

    let request = StoreGatewayQuery {
        tenant: TenantId::parse("t").unwrap(),
        blocks: vec!["0".to_owned(), "1".to_owned()],
        query: query(),
        exclude_missing: false,
        is_background: false,
        memory: QueryMemoryAccount::default(),
    };
    let gateways = ShardedStoreGatewayClient::new(members([("a", &[DOWN; 3])]), true, SystemClock::shared());
    let asked = gateways.query(request).await.unwrap();
    assert_eq!(asked.stats.excluded, ["no store-gateway answers for block 0, 1: down"]);
}

/// A ring that has no store-gateway until a query waits for one.
#[derive(Default)]
struct LateGateways(std::sync::OnceLock<Arc<Members>>);

#[async_trait]
impl StoreGatewayLocator for LateGateways {
    fn for_block(&self, block: &str) -> Vec<ClusterMemberClient<dyn StoreGatewayApi>> {
        self.0.get().map_or_else(Vec::new, |members| members.for_block(block))
    }

    async fn wait_until_readable(&self) {
        self.0.get_or_init(|| members([("a", &[])]));
    }
}

#[tokio::test]
async fn a_query_waits_for_the_first_gateway() {
    assert_eq!(ask_gateways(Arc::new(LateGateways::default()), &["0"]).await.unwrap(), ("a:0".to_owned(), 1));
}

/// Queries three ingesters: `a` and `b`, which record marks in the catalog, and `old`, which does not.
async fn ask_marked(marked: MarkedIngesters) -> String {
    let request = IngesterQuery {
        tenant: TenantId::anonymous(),
        catalog_version: 1,
        watermarks: Vec::new(),
        offered_blocks: Vec::new(),
        query: query(),
        is_background: false,
        memory: QueryMemoryAccount::default(),
    };
    let members = members([("a", &[]), ("b", &[]), ("old", &[])]).ingesters();
    let marking = ["a".to_owned(), "b".to_owned()].into();
    found(
        AllIngesters { members, marking, partial: false, failover: None }
            .query(&request, &marked, &RequestView::default())
            .await
            .unwrap(),
    )
    .0
}

#[tokio::test]
async fn only_marked_ingesters_and_those_without_marks_are_asked() {
    let marked = |names: &[&str]| MarkedIngesters::Known(names.iter().map(|name| (*name).to_owned()).collect());
    assert_eq!(ask_marked(marked(&[])).await, "old");
    assert_eq!(ask_marked(marked(&["b"])).await, "b old");
    assert_eq!(ask_marked(marked(&["b", "stranger"])).await, "a b old");
    assert_eq!(ask_marked(MarkedIngesters::Unknown).await, "a b old");
}

#[test]
fn an_ingester_gets_only_its_own_watermarks() {
    let mark = |log: &str| flamelake_api::roles::WalFlushWatermark { log: log.to_owned(), through: 1 };
    let watermarks = vec![mark("i1/a"), mark("i1/b"), mark("i10/a"), mark("i2/a")];
    let request = IngesterQuery {
        tenant: TenantId::anonymous(),
        catalog_version: 1,
        watermarks,
        offered_blocks: Vec::new(),
        query: query(),
        is_background: false,
        memory: QueryMemoryAccount::default(),
    };
    assert_eq!(request_for_ingester("i1", &request).watermarks, [mark("i1/a"), mark("i1/b")]);
}

#[tokio::test]
async fn a_request_does_not_ask_an_ingester_twice_for_times_before_its_head() {
    let tenant = TenantId::parse("t").unwrap();
    let members = members([("a", &[])]).ingesters();
    let ingesters = AllIngesters { members, marking: BTreeSet::new(), partial: false, failover: None };
    let is_asked = async |view: &RequestView, catalog_version, selector, end_ms| {
        let mut query = query();
        query.selection.selector = Selector::parse(selector).unwrap();
        query.selection.range = TimeRange::new(TimestampMs(0), TimestampMs(end_ms)).unwrap();
        let request = IngesterQuery {
            tenant: tenant.clone(),
            catalog_version,
            watermarks: Vec::new(),
            offered_blocks: Vec::new(),
            query,
            is_background: false,
            memory: QueryMemoryAccount::default(),
        };
        ingesters.query(&request, &MarkedIngesters::Unknown, view).await.unwrap().stats.profiles == 1
    };
    for _request in 0..2 {
        let view = RequestView::default();
        assert!(is_asked(&view, 1, "{}", 1).await, "each request looks once");
        assert!(!is_asked(&view, 1, "{}", HEAD_START_MS - 1).await);
        assert!(is_asked(&view, 1, "{}", HEAD_START_MS).await);
        assert!(is_asked(&view, 2, "{}", 1).await, "another catalog leaves other rows to the ingester");
        assert!(is_asked(&view, 1, r#"{service_name="shop"}"#, 1).await);
        view.forget(&tenant);
        assert!(is_asked(&view, 1, "{}", 1).await);
    }
}
