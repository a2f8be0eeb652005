//! Tests of submitting and polling queries, across tenants and queriers, and when a querier stops or crashes.

use std::sync::Arc;

use flamelake_config::Limits;
use flamelake_object_storage::faulty::{FaultyStore, StorageFault, StorageFaults, StorageOperation};
use flamelake_object_storage::{BucketDependencies, RetryPolicy};
use flamelake_runtime::clock::SystemClock;
use flamelake_testkit::FakeClock;
use object_store::memory::InMemory;
use tokio::sync::Semaphore;

use super::*;

/// A fake querier that answers one query for each permit that the test adds.
struct GatedQuerier(Semaphore);

#[async_trait]
impl StacktraceMerger for GatedQuerier {
    async fn merge_stacktraces(
        &self,
        tenants: &[TenantId],
        _caller: &str,
        request: v1::SelectMergeStacktracesRequest,
    ) -> Result<PossiblyIncompleteAnswer<v1::SelectMergeStacktracesResponse>, StatusError> {
        assert_eq!(request.r#async, None, "it is to be answered at once");
        if request.label_selector == "{x=" {
            return Err(StatusError::invalid_argument("no selector"));
        }
        self.0.acquire().await.unwrap().forget();
        if request.label_selector.contains("broken") {
            return Err(StatusError::internal("broken"));
        }
        let names = tenants.iter().map(ToString::to_string).chain([request.label_selector]).collect();
        let flamegraph = Some(v1::FlameGraph { names, total: 3, ..v1::FlameGraph::default() });
        let value = v1::SelectMergeStacktracesResponse { flamegraph, ..v1::SelectMergeStacktracesResponse::default() };
        Ok(PossiblyIncompleteAnswer { value, excluded: vec!["block X: cut".to_owned()] })
    }
}

struct World {
    queries: AsyncQueries,
    querier: Arc<GatedQuerier>,
    clock: FakeClock,
    bucket: Bucket,
    faults: StorageFaults,
}

impl World {
    fn new() -> Self {
        Self::with(2, ByteSize(1 << 20))
    }

    /// Limits the number of concurrent queries per tenant and the size of a result.
    fn with(concurrency: usize, result_bytes_max: ByteSize) -> Self {
        let faults = StorageFaults::default();
        let store = FaultyStore::new(Arc::new(InMemory::new()), faults.clone());
        let bucket = Bucket::from_store(Arc::new(store), RetryPolicy::single_attempt(), BucketDependencies::default());
        // Start at the real time, because the in-memory store uses the system clock.
        let now = SystemClock::shared().unix_nanos();
        let clock = FakeClock::at_unix_nanos(now);
        let querier = Arc::new(GatedQuerier(Semaphore::new(0)));
        let queries = Self::another(concurrency, result_bytes_max, &bucket, &clock, &querier);
        Self { queries, querier, clock, bucket, faults }
    }

    /// Another querier with the same bucket and clock.
    fn another(
        concurrency: usize,
        result_bytes_max: ByteSize,
        bucket: &Bucket,
        clock: &FakeClock,
        querier: &Arc<GatedQuerier>,
    ) -> AsyncQueries {
        let limits = Limits { max_async_query_concurrency: concurrency, ..Limits::default() };
        AsyncQueries::new(AsyncQueriesDeps {
            querier: Arc::clone(querier) as Arc<dyn StacktraceMerger>,
            bucket: bucket.clone(),
            limits: Arc::new(Arc::new(limits)),
            result_bytes_max,
            clock: clock.to_shared_clock(),
            registry: Registry::new(),
        })
    }

    async fn submit(&self, tenant: &str) -> Result<String, StatusError> {
        self.send(tenant, "{}", "").await.map(|answer| {
            let state = answer.value.r#async.clone().unwrap();
            assert_eq!(state.status, v1::AsyncQueryStatus::InProgress as i32);
            let r#async = Some(state.clone());
            let only = v1::SelectMergeStacktracesResponse { r#async, ..v1::SelectMergeStacktracesResponse::default() };
            assert_eq!(answer.value, only);
            state.request_id
        })
    }

    async fn send(
        &self,
        tenant: &str,
        selector: &str,
        id: &str,
    ) -> Result<PossiblyIncompleteAnswer<v1::SelectMergeStacktracesResponse>, StatusError> {
        let tenant = TenantId::parse(tenant).unwrap();
        let wanted = v1::AsyncQueryRequest { request_id: id.to_owned(), r#type: v1::AsyncQueryType::Force as i32 };
        let request = v1::SelectMergeStacktracesRequest { r#async: Some(wanted), ..request(selector) };
        self.queries.merge_stacktraces(&[tenant], "", request).await
    }

    async fn poll(
        &self,
        tenant: &str,
        id: &str,
    ) -> (v1::AsyncQueryStatus, PossiblyIncompleteAnswer<v1::SelectMergeStacktracesResponse>) {
        let answer = self.send(tenant, "not looked at", id).await.unwrap();
        let state = answer.value.r#async.clone().unwrap();
        assert_eq!(state.request_id, id);
        (v1::AsyncQueryStatus::try_from(state.status).unwrap(), answer)
    }

    async fn error(&self, tenant: &str, id: &str) -> String {
        let (status, answer) = self.poll(tenant, id).await;
        assert_eq!(status, v1::AsyncQueryStatus::Failure);
        answer.value.r#async.unwrap().error_message
    }

    /// Lets one query answer, and waits until its task has ended.
    async fn release(&self) {
        let before = self.queries.shared.tasks.len();
        self.querier.0.add_permits(1);
        while self.queries.shared.tasks.len() == before {
            tokio::task::yield_now().await;
        }
    }

    async fn objects(&self) -> usize {
        self.bucket.list(store::ROOT).await.unwrap().len()
    }
}

fn request(selector: &str) -> v1::SelectMergeStacktracesRequest {
    v1::SelectMergeStacktracesRequest { label_selector: selector.to_owned(), ..Default::default() }
}

async fn code_of(answer: impl Future<Output = Result<String, StatusError>>) -> ErrorCode {
    answer.await.unwrap_err().code
}

#[tokio::test]
async fn a_query_is_answered_later_as_it_would_be_now_and_to_its_tenant_alone() {
    let world = World::new();
    let id = world.submit("a").await.unwrap();
    assert_eq!(world.poll("a", &id).await.0, v1::AsyncQueryStatus::InProgress);
    world.release().await;
    let (status, answer) = world.poll("a", &id).await;
    assert_eq!(status, v1::AsyncQueryStatus::Success);
    assert_eq!(answer.excluded, ["block X: cut"]);

    world.querier.0.add_permits(1);
    let now = world.queries.merge_stacktraces(&[TenantId::parse("a").unwrap()], "", request("{}")).await.unwrap();
    assert_eq!(answer.value.flamegraph, now.value.flamegraph);
    assert!(answer.value.flamegraph.unwrap().names.contains(&"a".to_owned()));

    for (tenant, id) in [("b", id.as_str()), ("a", "01J00000000000000000000000"), ("a", "x"), ("a", "../b/x")] {
        assert_eq!(world.send(tenant, "{}", id).await.unwrap_err().code, ErrorCode::NotFound, "{id}");
    }
    assert_eq!(world.send("a", "{}", &id.to_lowercase()).await.unwrap_err().code, ErrorCode::NotFound);
}

#[tokio::test]
async fn a_tenant_runs_so_many_over_all_queriers() {
    let world = World::new();
    let queries = World::another(2, ByteSize(1 << 20), &world.bucket, &world.clock, &world.querier);
    let other = World {
        queries,
        querier: Arc::clone(&world.querier),
        clock: world.clock.clone(),
        bucket: world.bucket.clone(),
        faults: world.faults.clone(),
    };
    world.submit("a").await.unwrap();
    other.submit("a").await.unwrap();
    assert_eq!(code_of(world.submit("a")).await, ErrorCode::ResourceExhausted);
    assert_eq!(code_of(other.submit("a")).await, ErrorCode::ResourceExhausted);
    assert_eq!(world.objects().await, 2, "what was refused leaves nothing");
    world.submit("b").await.unwrap();
    world.querier.0.add_permits(3);
    while world.queries.shared.tasks.len() + other.queries.shared.tasks.len() > 0 {
        tokio::task::yield_now().await;
    }
    other.submit("a").await.unwrap();
    other.submit("a").await.unwrap();
    assert_eq!(code_of(world.submit("a")).await, ErrorCode::ResourceExhausted);
    let off = World::with(0, ByteSize(1 << 20));
    assert_eq!(code_of(off.submit("a")).await, ErrorCode::Unimplemented);
}

#[tokio::test]
async fn a_query_that_fails_says_why() {
    let world = World::new();
    let id_of =
        |answer: PossiblyIncompleteAnswer<v1::SelectMergeStacktracesResponse>| answer.value.r#async.unwrap().request_id;
    let broken = id_of(world.send("a", "{x=\"broken\"}", "").await.unwrap());
    world.release().await;
    assert_eq!(world.error("a", &broken).await, "internal: broken");
    let wrong = id_of(world.send("a", "{x=", "").await.unwrap());
    while !world.queries.shared.tasks.is_empty() {
        tokio::task::yield_now().await;
    }
    assert!(world.error("a", &wrong).await.starts_with("invalid_argument: "));

    let small = World::with(2, ByteSize(10));
    let id = small.submit("a").await.unwrap();
    small.release().await;
    assert!(small.error("a", &id).await.contains("query-frontend.async-result-bytes-max"));
}

#[tokio::test]
async fn a_query_runs_as_long_as_its_querier_says_so() {
    let world = World::new();
    let id = world.submit("a").await.unwrap();
    for _ in 0..12 {
        world.clock.wait_for_pending_sleeps(1).await;
        world.clock.advance(HEARTBEAT_EVERY);
    }
    world.clock.wait_for_pending_sleeps(1).await;
    assert_eq!(world.poll("a", &id).await.0, v1::AsyncQueryStatus::InProgress);

    // From now on, its heartbeats fail.
    world.faults.inject_for_matching_keys(StorageOperation::Put, ".run", 0, 1_000, StorageFault::Fail);
    for _ in 0..7 {
        world.clock.wait_for_pending_sleeps(1).await;
        world.clock.advance(HEARTBEAT_EVERY);
    }
    world.clock.wait_for_pending_sleeps(1).await;
    assert_eq!(world.error("a", &id).await, GONE);
    world.release().await;
    assert_eq!(world.error("a", &id).await, GONE, "what was told once stays so");
}

#[tokio::test]
async fn a_query_whose_querier_died_counts_for_a_minute_and_fails_then() {
    let world = World::new();
    let tenant = TenantId::parse("a").unwrap();
    let left = [
        world.queries.shared.store.begin(&tenant).await.unwrap(),
        world.queries.shared.store.begin(&tenant).await.unwrap(),
    ];
    assert_eq!(world.poll("a", &left[0].to_string()).await.0, v1::AsyncQueryStatus::InProgress);
    assert_eq!(code_of(world.submit("a")).await, ErrorCode::ResourceExhausted);
    world.clock.advance(ABANDONED_AFTER + Duration::from_secs(1));
    world.submit("a").await.unwrap();
    assert_eq!(world.error("a", &left[0].to_string()).await, GONE);
}

#[tokio::test]
async fn a_stop_marks_what_runs() {
    let world = World::new();
    let stop = CancellationToken::new();
    let running = tokio::spawn(world.queries.clone().run(stop.clone()));
    let id = world.submit("a").await.unwrap();
    stop.cancel();
    running.await.unwrap();
    assert_eq!(world.error("a", &id).await, STOPPED);
    let late = world.submit("a").await.unwrap();
    while !world.queries.shared.tasks.is_empty() {
        tokio::task::yield_now().await;
    }
    assert_eq!(world.error("a", &late).await, STOPPED);
}

#[tokio::test]
async fn results_are_kept_for_half_an_hour() {
    let world = World::new();
    let ended = world.submit("a").await.unwrap();
    world.release().await;
    world.queries.shared.store.begin(&TenantId::parse("b").unwrap()).await.unwrap();
    world.clock.advance(RETENTION - Duration::from_secs(60));
    world.queries.sweep().await;
    assert_eq!(world.objects().await, 3);
    assert_eq!(world.poll("a", &ended).await.0, v1::AsyncQueryStatus::Success);
    world.clock.advance(Duration::from_secs(120));
    world.queries.sweep().await;
    assert_eq!(world.objects().await, 0);
    assert_eq!(world.send("a", "{}", &ended).await.unwrap_err().code, ErrorCode::NotFound);
}

#[tokio::test]
async fn what_is_stored_is_read_for_ever() {
    let world = World::new();
    let a = TenantId::parse("a").unwrap();
    let id = "01KAW0Z3ZSXQ8G7X7G2Z0Q3K4M";
    let put = async |suffix: &str, bytes: &[u8]| {
        world.bucket.put(&format!("async-queries/a/{id}{suffix}"), bytes.to_vec().into()).await.unwrap();
    };
    put(".run", br#"{"format":1,"beat_at_ms":1795359600000}"#).await;
    let parsed = Id::parse(id).unwrap();
    assert_eq!(world.queries.shared.store.heartbeat(&a, &parsed).await.unwrap(), Some(1_795_359_600_000));
    // The body is a protobuf message with field 3, `dot`.
    put(".end", b"{\"format\":1,\"status\":\"success\",\"set_aside\":[\"block X: cut\"]}\n\x1a\x03dot").await;
    let (status, answer) = world.poll("a", id).await;
    assert_eq!((status, answer.value.dot.as_str()), (v1::AsyncQueryStatus::Success, "dot"));
    assert_eq!(answer.excluded, ["block X: cut"]);
    put(".end", b"{\"format\":1,\"status\":\"failure\",\"error\":\"unavailable: no\"}\n").await;
    assert_eq!(world.error("a", id).await, "unavailable: no");
    for damaged in [
        &b""[..],
        b"{}\n",
        b"{\"format\":2,\"status\":\"success\"}\n",
        b"{\"format\":1,\"status\":\"success\"}\n\x1a\x09x",
    ] {
        put(".end", damaged).await;
        assert_eq!(world.send("a", "{}", id).await.unwrap_err().code, ErrorCode::DataLoss);
    }
}
