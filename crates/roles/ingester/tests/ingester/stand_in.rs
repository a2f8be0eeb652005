//! Tests that one ingester can answer queries from the log of another, whether that ingester is dead, alive, flushing or restarted. Every
//! row above the watermarks must be counted once.

use std::sync::Arc;
use std::time::Duration;

use flamelake_api::roles::{
    AppendRequest, Budget, IngesterAdminApi as _, IngesterAppendApi as _, IngesterQuery, IngesterQueryApi as _,
    WalFlushWatermark,
};
use flamelake_catalog::{CatalogConfig, CatalogStore, Commit};
use flamelake_config::ByteSize;
use flamelake_ingester::{Ingester, IngesterConfig, IngesterDeps, NoopRingRegistrar};
use flamelake_journal::{JournalConfig, open_log_store};
use flamelake_model::function_selector::FunctionRegex;
use flamelake_model::selector::Selector;
use flamelake_model::{ErrorCode, StatusError, TenantId, TimeRange, TimestampMs};
use flamelake_object_storage::faulty::{FaultyStore, StorageFault, StorageFaults, StorageOperation};
use flamelake_object_storage::{Bucket, BucketDependencies, RetryPolicy};
use flamelake_query_model::query::{PartialResult, Query, Selection, kind};
use flamelake_runtime::clock::SystemClock;
use flamelake_runtime::memory::MemoryPressure;
use flamelake_runtime::query_memory::{QueryMemoryAccount, QueryMemoryBudget};
use flamelake_testkit::ProfileFrameBuilder;
use object_store::memory::InMemory;
use prometheus::Registry;

pub(crate) struct Process {
    catalog: Arc<CatalogStore>,
    pub(crate) ingester: Arc<Ingester>,
    registry: Registry,
}

pub(crate) fn tenant() -> TenantId {
    TenantId::parse("t").unwrap()
}

impl Process {
    async fn start(name: &str, bucket: &Bucket, log_url: &str, head_bytes_max: u64) -> Self {
        Self::with_budget(name, bucket, log_url, head_bytes_max, Budget::without_memory_limit()).await
    }

    async fn with_budget(name: &str, bucket: &Bucket, log_url: &str, head_bytes_max: u64, budget: Budget) -> Self {
        let clock = SystemClock::shared();
        let registry = Registry::new();
        let flush_interval = Duration::from_millis(1);
        let journal = JournalConfig { url: log_url.to_owned(), flush_interval, ..JournalConfig::default() };
        let config = CatalogConfig::default();
        let catalog = Arc::new(CatalogStore::new(bucket.clone(), Arc::clone(&clock), config, &registry));
        let deps = IngesterDeps {
            symboliser: None,
            bucket: bucket.clone(),
            logs: open_log_store(&journal, bucket, Arc::clone(&clock), &registry).unwrap(),
            catalog: Arc::clone(&catalog),
            registrar: Arc::new(NoopRingRegistrar),
            clock,
            registry: registry.clone(),
            budget,
        };
        let config = IngesterConfig { head_bytes_max: ByteSize(head_bytes_max), ..IngesterConfig::default() };
        let ingester = Arc::new(Ingester::start(name, config, journal, deps).await.unwrap());
        Self { catalog, ingester, registry }
    }

    pub(crate) async fn in_bucket(name: &str, bucket: &Bucket) -> Self {
        Self::start(name, bucket, "bucket", 64 << 20).await
    }

    pub(crate) async fn push(&self, service: &str) {
        self.push_function(service, "work").await;
    }

    async fn push_function(&self, service: &str, function: &str) {
        let id = service
            .bytes()
            .chain(function.bytes())
            .fold(7, |id: u128, byte| id.wrapping_mul(31).wrapping_add(byte.into()));
        let frame = ProfileFrameBuilder::cpu(service)
            .folded_stacks(&format!("main;{function} 1"))
            .id_from_number(id)
            .time_ns(500_000_000)
            .build();
        let mut bytes = Vec::new();
        frame.encode(&mut bytes);
        let request = AppendRequest::new(tenant(), vec![bytes.into()]);
        self.ingester.append(request).await.unwrap().remove(0).unwrap();
    }

    /// Plans a query on the current catalog, as a querier would. It lists the services with rows that are not yet in a block.
    pub(crate) async fn plan(&self) -> IngesterQuery {
        let range = TimeRange::new(TimestampMs(0), TimestampMs(1_000)).unwrap();
        let selection = Selection { profile_type: None, selector: Selector::all(), range };
        let query = Query::new(selection, kind::LabelValues { name: "service_name".to_owned() });
        let state = self.catalog.load(&tenant()).await.unwrap();
        let mark = |(log, through): (&String, &u64)| WalFlushWatermark { log: log.clone(), through: *through };
        let watermarks = state.covered.iter().map(mark).collect();
        IngesterQuery {
            tenant: tenant(),
            catalog_version: state.version,
            watermarks,
            offered_blocks: Vec::new(),
            query,
            is_background: false,
            memory: QueryMemoryAccount::default(),
        }
    }

    async fn query_for_peer(&self, missing: &str, request: IngesterQuery) -> Result<String, StatusError> {
        let answer = self.ingester.query_for(missing, request).await?;
        let PartialResult::Strings(found) = answer.result else { panic!("expected strings") };
        Ok(found.into_iter().collect::<Vec<_>>().join(" "))
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn answers_for_the_living_and_the_dead() {
    let bucket = Bucket::in_memory();
    let one = Process::in_bucket("one", &bucket).await;
    let two = Process::in_bucket("two", &bucket).await;
    two.push("own").await;
    assert_eq!(two.query_for_peer("one", two.plan().await).await.unwrap(), "");
    for service in ["a", "b"] {
        one.push(service).await;
    }
    let before = two.plan().await;
    assert_eq!(two.query_for_peer("one", before.clone()).await.unwrap(), "a b", "what is acknowledged is seen");
    assert_eq!(two.query_for_peer("one", before.clone()).await.unwrap(), "a b", "and is read once");
    // The owner is alive and flushes, so its log may no longer have the rows that the old plan needs.
    one.ingester.flush(None).await.unwrap();
    assert_eq!(two.query_for_peer("one", before).await.unwrap_err().code, ErrorCode::FailedPrecondition);
    assert_eq!(two.query_for_peer("one", two.plan().await).await.unwrap(), "");
    one.push("c").await;
    assert_eq!(two.query_for_peer("one", two.plan().await).await.unwrap(), "c");
    // The owner dies, and comes back with a second log.
    drop(one);
    assert_eq!(two.query_for_peer("one", two.plan().await).await.unwrap(), "c");
    let one = Process::in_bucket("one", &bucket).await;
    one.push("d").await;
    let three = Process::in_bucket("three", &bucket).await;
    for stand_in in [&two, &three] {
        assert_eq!(stand_in.query_for_peer("one", stand_in.plan().await).await.unwrap(), "c d");
    }
    drop(one);
    // A third ingester recovers the log while the second still has its rows in a stand-in head.
    three.ingester.recover_dead_ingester("one").await.unwrap();
    assert_eq!(two.query_for_peer("one", two.plan().await).await.unwrap(), "");
    assert_eq!(two.catalog.load(&tenant()).await.unwrap().blocks.len(), 2);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_search_does_not_find_the_functions_of_rows_that_may_have_been_deleted() {
    let bucket = Bucket::in_memory();
    let one = Process::in_bucket("one", &bucket).await;
    let two = Process::in_bucket("two", &bucket).await;
    let search = async || {
        let mut request = two.plan().await;
        request.query.kind = kind::FunctionSearch { functions: FunctionRegex::new(".*").unwrap(), limit: 10 }.into();
        let answers = [one.ingester.query(request.clone()).await, two.ingester.query_for("one", request).await];
        answers.map(|answer| format!("{:?}", answer.unwrap().result).contains("secret"))
    };
    one.push_function("shop", "secret").await;
    assert_eq!(search().await, [true; 2]);
    one.ingester.flush(Some(tenant())).await.unwrap();
    one.push("shop").await;
    assert_eq!(search().await, [false; 2]);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn concurrent_queries_read_the_log_together() {
    let bucket = Bucket::in_memory();
    let one = Process::in_bucket("one", &bucket).await;
    let two = Process::in_bucket("two", &bucket).await;
    let mut expected = Vec::new();
    for round in 0..20 {
        let service = format!("s{round:02}");
        one.push(&service).await;
        expected.push(service);
        let plan = two.plan().await;
        let answers = futures::future::join_all((0..8).map(|_| two.query_for_peer("one", plan.clone()))).await;
        for answer in answers {
            assert_eq!(answer.unwrap(), expected.join(" "));
        }
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn an_ingester_that_cannot_answer_returns_an_error() {
    let bucket = Bucket::in_memory();
    let one = Process::in_bucket("one", &bucket).await;
    for number in 0..50 {
        one.push(&format!("service-{number}")).await;
    }
    let small = Process::start("small", &bucket, "bucket", 20_000).await;
    for _ in 0..2 {
        let error = small.query_for_peer("one", small.plan().await).await.unwrap_err();
        assert_eq!(error.code, ErrorCode::ResourceExhausted, "{error}");
    }
    let dir = tempfile::tempdir().unwrap();
    let on_disk = Process::start("disk", &bucket, &format!("file://{}", dir.path().display()), 64 << 20).await;
    let error = on_disk.query_for_peer("one", on_disk.plan().await).await.unwrap_err();
    assert_eq!(error.code, ErrorCode::Unimplemented, "an empty answer would be wrong: {error}");
}

#[tokio::test]
async fn the_rows_of_another_ingester_give_way_when_the_process_is_short_of_memory() {
    const SERVICES: usize = 40;
    const NAME_BYTES: usize = 50_000;
    for is_short in [false, true] {
        let bucket = Bucket::in_memory();
        let one = Process::in_bucket("one", &bucket).await;
        for number in 0..SERVICES {
            one.push_function(&format!("service-{number}"), &"f".repeat(NAME_BYTES)).await;
        }
        drop(one);
        let pressure = MemoryPressure::with_limit_and_usage_probe(1 << 40, move || Some(u64::from(is_short) << 40));
        let budget = Budget::new(QueryMemoryBudget::new(u64::MAX, pressure, SystemClock::shared()));
        // The names alone take nearly a third of what the rows of another ingester may use.
        let head_bytes_max = (4 * SERVICES * NAME_BYTES) as u64 * 7 / 2;
        let two = Process::with_budget("two", &bucket, "bucket", head_bytes_max, budget).await;

        let answer = two.query_for_peer("one", two.plan().await).await;
        let expected = if is_short { Err(ErrorCode::ResourceExhausted) } else { Ok(SERVICES) };
        assert_eq!(answer.map(|services| services.split(' ').count()).map_err(|error| error.code), expected);

        assert_eq!(two.ingester.recover_orphaned_logs("one").await.unwrap(), SERVICES as u64);
        let blocks = two.catalog.load(&tenant()).await.unwrap().blocks.len();
        assert!(if is_short { (2..=4).contains(&blocks) } else { blocks == 1 }, "{blocks} blocks");
    }
}

#[tokio::test]
async fn rows_of_a_log_that_is_gone_are_not_answered_twice() {
    let bucket = Bucket::in_memory();
    let one = Process::in_bucket("one", &bucket).await;
    let two = Process::in_bucket("two", &bucket).await;
    one.push("a").await;
    assert_eq!(two.query_for_peer("one", two.plan().await).await.unwrap(), "a");
    one.ingester.stop_pushes_and_flush().await.unwrap();
    // Days later, the last object of the log is deleted and the catalog drops its watermark.
    for object in bucket.list("log/one/").await.unwrap() {
        bucket.delete(&object.key).await.unwrap();
    }
    let drop_logs = one.catalog.load(&tenant()).await.unwrap().covered.keys().cloned().collect();
    one.catalog.commit(&tenant(), Commit { drop_logs, ..Commit::default() }).await.unwrap();

    assert_eq!(two.query_for_peer("one", two.plan().await).await.unwrap_err().code, ErrorCode::FailedPrecondition);
    assert_eq!(two.query_for_peer("one", two.plan().await).await.unwrap(), "", "the rows are in a block");
}

#[tokio::test]
async fn a_lost_commit_neither_hides_rows_nor_looks_like_a_damaged_log() {
    for has_late_put in [false, true] {
        let bucket = Bucket::in_memory();
        let one = Process::in_bucket("one", &bucket).await;
        let two = Process::in_bucket("two", &bucket).await;
        one.push("a").await;
        one.ingester.flush(None).await.unwrap();
        let before = two.plan().await;
        assert_eq!(two.query_for_peer("one", before.clone()).await.unwrap(), "");
        one.push("b").await;
        let segment = bucket.list("log/one/").await.unwrap().pop().unwrap().key;
        let bytes = bucket.get(&segment).await.unwrap();
        for service in ["c", "d"] {
            one.push(service).await;
            one.ingester.flush(None).await.unwrap();
        }
        one.push("e").await;
        if has_late_put {
            // A put that timed out arrives after all. The deleted segments are now a gap in the middle of the log.
            bucket.put(&segment, bytes).await.unwrap();
        }
        // The answering ingester has read catalog version 1 of 3. Without version 2, only a listing finds the newer blocks.
        bucket.delete(&bucket.list("tenants/t/catalog/").await.unwrap()[1].key).await.unwrap();

        let error = two.query_for_peer("one", before).await.unwrap_err();
        assert_eq!(error.code, ErrorCode::FailedPrecondition, "{error}");
        assert_eq!(two.query_for_peer("one", two.plan().await).await.unwrap(), "e");
    }
}

#[tokio::test]
async fn a_former_member_counts_as_lost_only_if_it_left_profiles_behind() {
    let bucket = Bucket::in_memory();
    let successor = Process::in_bucket("heir", &bucket).await;
    let count_lost = || {
        let families = successor.registry.gather();
        let family = families.iter().find(|family| family.name() == "flamelake_ingester_peers_recovered_total");
        family.unwrap().get_metric()[0].get_counter().get_value()
    };

    let clean = Process::in_bucket("clean", &bucket).await;
    clean.push("a").await;
    clean.ingester.flush_and_delete_write_ahead_logs().await.unwrap();
    assert_eq!(successor.ingester.recover_orphaned_logs("clean").await.unwrap(), 0);
    assert_eq!(count_lost(), 0.0);

    let dead = Process::in_bucket("dead", &bucket).await;
    dead.push("b").await;
    drop(dead);
    for profiles in [1, 0] {
        assert_eq!(successor.ingester.recover_orphaned_logs("dead").await.unwrap(), profiles);
        assert_eq!(count_lost(), 1.0, "the same death is counted once");
    }
}

/// Another ingester may recover a log, and delete it, just as its owner comes back. No catalog counts a segment without rows as flushed.
#[tokio::test(start_paused = true)]
async fn an_ingester_starts_although_an_empty_segment_is_deleted_during_its_replay() {
    let faults = StorageFaults::default();
    let store = FaultyStore::new(Arc::new(InMemory::new()), faults.clone());
    let bucket = Bucket::from_store(Arc::new(store), RetryPolicy::single_attempt(), BucketDependencies::default());
    let dead = Process::in_bucket("one", &bucket).await;
    dead.push("a").await;
    dead.ingester.stop().await;
    drop(dead);

    let keys = bucket.list("").await.unwrap().into_iter().map(|object| object.key);
    let empty_segment = keys.filter(|key| key.contains("/one/")).min().unwrap();
    let delay = StorageFault::Delay(Duration::from_secs(2));
    faults.inject_for_matching_keys(StorageOperation::Get, &empty_segment, 0, 1, delay);
    let delete = async {
        tokio::time::sleep(Duration::from_secs(1)).await;
        bucket.delete(&empty_segment).await.unwrap();
    };
    let (back, ()) = tokio::join!(Process::in_bucket("one", &bucket), delete);

    let answer = back.ingester.query(back.plan().await).await.unwrap();
    let PartialResult::Strings(services) = answer.result else { panic!("expected strings") };
    assert_eq!((services.into_iter().collect::<Vec<_>>(), answer.stats.excluded), (vec!["a".to_owned()], Vec::new()));
}
