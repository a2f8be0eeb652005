//! Tests that an ingester returns the same results over gRPC as in memory, and that calls are cancelled with their caller.

use std::net::SocketAddr;
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::Duration;

use async_trait::async_trait;
use flamelake_api::roles::{
    AppendRequest, Budget, IngesterAdminApi, IngesterApi, IngesterAppendApi, IngesterQuery, IngesterQueryApi,
};
use flamelake_catalog::{CatalogConfig, CatalogStore};
use flamelake_config::ByteSize;
use flamelake_ingester::{
    Ingester, IngesterConfig, IngesterDeps, NoopRingRegistrar, RemoteIngester, ingester_grpc_service,
};
use flamelake_journal::{JournalConfig, open_log_store};
use flamelake_model::selector::Selector;
use flamelake_model::{ErrorCode, ProfileType, StatusError, TenantId, TimeRange, TimestampMs};
use flamelake_object_storage::Bucket;
use flamelake_query_model::query::{PartialAnswer, PartialResult, Query, Selection, kind};
use flamelake_rpc::peer::{PeerChannels, PeerConfig};
use flamelake_rpc::{RouterBuilder, Server, ServerConfig, ServerMetrics, TenancyMode};
use flamelake_runtime::clock::SystemClock;
use flamelake_runtime::query_memory::QueryMemoryAccount;
use flamelake_testkit::{ProfileFrameBuilder, free_port};
use prometheus::Registry;
use tokio_util::sync::CancellationToken;

async fn ingester(folder: &tempfile::TempDir) -> Arc<Ingester> {
    let clock = SystemClock::shared();
    let registry = Registry::new();
    let bucket = Bucket::in_memory();
    let journal = JournalConfig { url: format!("file://{}", folder.path().display()), ..JournalConfig::default() };
    let deps = IngesterDeps {
        symboliser: None,
        bucket: bucket.clone(),
        logs: open_log_store(&journal, &bucket, Arc::clone(&clock), &registry).unwrap(),
        catalog: Arc::new(CatalogStore::new(bucket, Arc::clone(&clock), CatalogConfig::default(), &registry)),
        registrar: Arc::new(NoopRingRegistrar),
        clock,
        registry,
        budget: Budget::without_memory_limit(),
    };
    Arc::new(Ingester::start("one", IngesterConfig::default(), journal, deps).await.unwrap())
}

async fn serve(ingester: Arc<dyn IngesterApi>) -> SocketAddr {
    let metrics = ServerMetrics::register(&Registry::new(), SystemClock::shared());
    let config = ServerConfig::default();
    let server = Server::bind("127.0.0.1:0", config.clone(), metrics.clone()).await.unwrap();
    let address = server.local_addr();
    let app = RouterBuilder::new()
        .with_grpc_service(ingester_grpc_service(ingester, 64 << 20))
        .build(&config, TenancyMode::Single, &metrics)
        .unwrap();
    tokio::spawn(server.run(app, CancellationToken::new()));
    address
}

fn remote(address: impl ToString, config: PeerConfig) -> RemoteIngester {
    RemoteIngester::new(&address.to_string(), PeerChannels::new(config))
}

fn tenant() -> TenantId {
    TenantId::parse("t").unwrap()
}

fn query_request() -> IngesterQuery {
    let selection = Selection {
        profile_type: Some(ProfileType::parse("process_cpu:cpu:nanoseconds:cpu:nanoseconds").unwrap()),
        selector: Selector::all(),
        range: TimeRange::new(TimestampMs(0), TimestampMs(1_000)).unwrap(),
    };
    let query = Query::new(selection, kind::CallTree::default());
    IngesterQuery {
        tenant: tenant(),
        catalog_version: 0,
        watermarks: Vec::new(),
        offered_blocks: vec![flamelake_api::roles::FlushedBlock {
            id: "01JD00000000000000000000AA".to_owned(),
            log: "one/e".to_owned(),
        }],
        query,
        is_background: false,
        memory: QueryMemoryAccount::default(),
    }
}

fn tree(answer: &PartialAnswer) -> Vec<u8> {
    match &answer.result {
        PartialResult::Sums(sums) => sums.clone().into_merged_tree().encode(),
        other => panic!("{other:?}"),
    }
}

#[tokio::test]
async fn a_remote_ingester_is_as_good_as_a_local_one() {
    let folder = tempfile::tempdir().unwrap();
    let local = ingester(&folder).await;
    let remote = remote(serve(Arc::clone(&local) as _).await, PeerConfig::default());
    let frame = ProfileFrameBuilder::cpu("api")
        .id_from_number(1)
        .time_ns(5)
        .start_series(&[("pod", "a")])
        .add_sample("main;work", &[7])
        .build();
    let mut bytes = Vec::new();
    frame.encode(&mut bytes);
    let frames = vec![bytes.into(), "no frame".into()];
    let outcomes = remote.append(AppendRequest::new(tenant(), frames)).await.unwrap();
    assert_eq!(outcomes[0], Ok(()));
    assert_eq!(outcomes[1].as_ref().unwrap_err().code, ErrorCode::InvalidArgument);

    let near = local.query(query_request()).await.unwrap();
    let far = remote.query(query_request()).await.unwrap();
    assert_eq!((tree(&near), &near.stats), (tree(&far), &far.stats));
    assert_eq!(far.stats.samples, 1);

    remote.flush(Some(tenant())).await.unwrap();
    // A query planned before the flush is still answered from memory, both locally and remotely.
    assert_eq!(tree(&remote.query(query_request()).await.unwrap()), tree(&near));
    local.stop().await;
}

#[tokio::test]
async fn an_unreachable_ingester_is_unavailable() {
    let address = std::net::SocketAddr::from(([127, 0, 0, 1], free_port()));
    let error = remote(address, PeerConfig::default()).query(query_request()).await.unwrap_err();
    assert_eq!(error.code, ErrorCode::Unavailable, "{error}");
    assert!(error.message.contains(&address.to_string()), "{error}");
    // The frames were certainly not stored, so a distributor may try another ingester.
    let append = AppendRequest::new(tenant(), Vec::new());
    let error = remote(address, PeerConfig::default()).append(append).await.unwrap_err();
    assert_eq!(error.code, ErrorCode::FailedPrecondition, "{error}");
    let error = remote("not an address", PeerConfig::default()).query(query_request()).await.unwrap_err();
    assert_eq!(error.code, ErrorCode::InvalidArgument, "{error}");
}

/// An ingester that never answers. It counts the queries that were started and those that were cancelled.
#[derive(Default)]
struct HangingIngester {
    asked: Arc<AtomicUsize>,
    given_up: Arc<AtomicUsize>,
}

struct Guard(Arc<AtomicUsize>);

impl Drop for Guard {
    fn drop(&mut self) {
        self.0.fetch_add(1, Ordering::SeqCst);
    }
}

#[async_trait]
impl IngesterAppendApi for HangingIngester {
    async fn append(&self, _: AppendRequest) -> Result<Vec<Result<(), StatusError>>, StatusError> {
        Ok(Vec::new())
    }
}

#[async_trait]
impl IngesterQueryApi for HangingIngester {
    async fn query(&self, _: IngesterQuery) -> Result<PartialAnswer, StatusError> {
        self.asked.fetch_add(1, Ordering::SeqCst);
        let _guard = Guard(Arc::clone(&self.given_up));
        std::future::pending().await
    }

    async fn query_for(&self, _missing: &str, request: IngesterQuery) -> Result<PartialAnswer, StatusError> {
        IngesterQueryApi::query(self, request).await
    }
}

#[async_trait]
impl IngesterAdminApi for HangingIngester {
    async fn flush(&self, _: Option<TenantId>) -> Result<(), StatusError> {
        Ok(())
    }

    async fn purge_log(&self) -> Result<(), StatusError> {
        Ok(())
    }
}

async fn until(count: &AtomicUsize, wanted: usize) {
    let reached = async {
        while count.load(Ordering::SeqCst) < wanted {
            tokio::time::sleep(Duration::from_millis(1)).await;
        }
    };
    tokio::time::timeout(Duration::from_secs(20), reached)
        .await
        .expect("the counter did not reach the expected value in time");
}

#[tokio::test]
async fn a_call_that_nobody_waits_for_stops() {
    let slow = HangingIngester::default();
    let asked = Arc::clone(&slow.asked);
    let given_up = Arc::clone(&slow.given_up);
    let address = serve(Arc::new(slow)).await;
    let patient = remote(address, PeerConfig::default());
    let call = tokio::spawn(async move { patient.query(query_request()).await });
    until(&asked, 1).await;
    call.abort();
    until(&given_up, 1).await;

    // The query must reach the ingester before it times out, even on a busy machine.
    let hasty = remote(address, PeerConfig { query_timeout: Duration::from_secs(2), ..PeerConfig::default() });
    let error = hasty.query(query_request()).await.unwrap_err();
    assert!(matches!(error.code, ErrorCode::DeadlineExceeded | ErrorCode::Unavailable), "{error}");
    until(&given_up, 2).await;
}

#[tokio::test]
async fn too_much_is_refused() {
    let folder = tempfile::tempdir().unwrap();
    let local = ingester(&folder).await;
    let address = serve(Arc::clone(&local) as _).await;
    let small = remote(address, PeerConfig { message_bytes_max: ByteSize(1), ..PeerConfig::default() });
    let error = small.query(query_request()).await.unwrap_err();
    assert!(matches!(error.code, ErrorCode::ResourceExhausted | ErrorCode::OutOfRange), "{error}");
    // An append fails if the response has the wrong number of outcomes.
    let outcomes = remote(serve(Arc::new(HangingIngester::default())).await, PeerConfig::default())
        .append(AppendRequest::new(tenant(), vec!["x".into()]))
        .await;
    assert_eq!(outcomes.unwrap_err().code, ErrorCode::Internal);
    local.stop().await;
}
