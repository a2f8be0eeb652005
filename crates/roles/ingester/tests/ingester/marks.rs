//! Tests the invariant of catalog marks: a log with acknowledged rows above its watermark has an open mark, and unneeded marks are closed
//! in time.

use std::sync::Arc;
use std::time::Duration;

use async_trait::async_trait;
use flamelake_api::roles::{AppendRequest, Budget, IngesterAdminApi as _, IngesterAppendApi as _};
use flamelake_catalog::{CatalogConfig, CatalogState, CatalogStore};
use flamelake_config::ByteSize;
use flamelake_ingester::{Ingester, IngesterConfig, IngesterDeps, RingRegistrar};
use flamelake_journal::{JournalConfig, open_log_store};
use flamelake_model::{StatusError, TenantId};
use flamelake_object_storage::faulty::{FaultyStore, StorageFault, StorageFaults, StorageOperation};
use flamelake_object_storage::{Bucket, BucketDependencies, RetryPolicy};
use flamelake_runtime::clock::{SharedClock, SystemClock};
use flamelake_testkit::{FakeClock, ProfileFrameBuilder};
use object_store::memory::InMemory;
use prometheus::Registry;

const MINUTE: Duration = Duration::from_secs(60);

#[derive(Debug)]
struct Ring {
    needs_marks: bool,
}

#[async_trait]
impl RingRegistrar for Ring {
    async fn register_again(&self) {}

    fn needs_marks(&self) -> bool {
        self.needs_marks
    }
}

struct Cluster {
    bucket: Bucket,
    faults: StorageFaults,
    clock: FakeClock,
}

fn tenant() -> TenantId {
    TenantId::parse("t").unwrap()
}

impl Cluster {
    fn new() -> Self {
        let faults = StorageFaults::default();
        let store = FaultyStore::new(Arc::new(InMemory::new()), faults.clone());
        let bucket = Bucket::from_store(Arc::new(store), RetryPolicy::single_attempt(), BucketDependencies::default());
        // Small heads are flushed early when a day ends, so the clock starts at 01:00 UTC of the next day.
        let hour_ns = 3_600_000_000_000;
        let morning_ns = (SystemClock::shared().unix_nanos() / (24 * hour_ns) * 24 + 25) * hour_ns;
        Self { bucket, faults, clock: FakeClock::at_unix_nanos(morning_ns) }
    }

    /// Creates a catalog store with an empty cache, as a new process would have.
    fn catalog(&self, clock: SharedClock) -> CatalogStore {
        CatalogStore::new(self.bucket.clone(), clock, CatalogConfig::default(), &Registry::new())
    }

    /// Starts an ingester. Its log uses the system clock, so that pushes complete while the fake clock for flushes and marks is stopped.
    async fn start(&self, name: &str, needs_marks: bool) -> Ingester {
        let registry = Registry::new();
        let journal = JournalConfig {
            url: "bucket".to_owned(),
            flush_interval: Duration::from_millis(1),
            ..JournalConfig::default()
        };
        let deps = IngesterDeps {
            symboliser: None,
            bucket: self.bucket.clone(),
            logs: open_log_store(&journal, &self.bucket, SystemClock::shared(), &registry).unwrap(),
            catalog: Arc::new(self.catalog(SystemClock::shared())),
            registrar: Arc::new(Ring { needs_marks }),
            clock: self.clock.to_shared_clock(),
            registry,
            budget: Budget::without_memory_limit(),
        };
        let config = IngesterConfig { head_bytes_max: ByteSize(64 << 20), ..IngesterConfig::default() };
        Ingester::start(name, config, journal, deps).await.unwrap()
    }

    async fn state(&self) -> Arc<CatalogState> {
        self.catalog(SystemClock::shared()).load(&tenant()).await.unwrap()
    }

    /// Returns the ingester name of each open mark, or `*` for the mark that a catalog repair creates.
    async fn marks(&self) -> Vec<String> {
        self.state().await.marks.iter().map(|mark| mark.ingester().unwrap_or("*").to_owned()).collect()
    }

    async fn pass_minutes(&self, minutes: u32) {
        for _ in 0..minutes {
            // With paused time, this returns once all other tasks are idle.
            tokio::time::sleep(Duration::from_secs(1)).await;
            self.clock.advance(MINUTE);
        }
        tokio::time::sleep(Duration::from_secs(1)).await;
    }
}

async fn push(ingester: &Ingester, id: u128) -> Result<(), StatusError> {
    let mut bytes = Vec::new();
    ProfileFrameBuilder::cpu("shop")
        .folded_stacks("main;work 1")
        .id_from_number(id)
        .time_ns(500_000_000)
        .build()
        .encode(&mut bytes);
    ingester.append(AppendRequest::new(tenant(), vec![bytes.into()])).await?.remove(0)
}

#[tokio::test(start_paused = true)]
async fn a_mark_is_open_from_the_first_push_until_the_rows_are_in_blocks() {
    let cluster = Cluster::new();
    let ingester = cluster.start("one", true).await;
    for id in 0..4 {
        push(&ingester, id).await.unwrap();
        assert_eq!(cluster.marks().await, ["one"]);
        ingester.flush(None).await.unwrap();
        cluster.pass_minutes(10).await;
    }
    assert_eq!(cluster.state().await.version, 5, "a tenant that keeps pushing needs one commit besides its flushes");
    push(&ingester, 4).await.unwrap();
    cluster.pass_minutes(120).await;
    assert_eq!(cluster.marks().await, ["one"], "a small head waits");
    cluster.pass_minutes(140).await;
    assert_eq!((cluster.marks().await.len(), cluster.state().await.blocks.len()), (0, 5));
    push(&ingester, 5).await.unwrap();
    assert_eq!(cluster.marks().await, ["one"]);
    ingester.stop_pushes_and_flush().await.unwrap();
    assert_eq!((cluster.marks().await.len(), cluster.state().await.blocks.len()), (0, 6));
}

#[tokio::test(start_paused = true)]
async fn no_push_is_acknowledged_without_its_mark() {
    let cluster = Cluster::new();
    let ingester = cluster.start("one", true).await;
    cluster.faults.inject_for_matching_keys(StorageOperation::Create, "tenants/", 0, usize::MAX, StorageFault::Fail);
    assert!(push(&ingester, 1).await.is_err());
    cluster.faults.clear();
    push(&ingester, 1).await.unwrap();
    assert_eq!(cluster.marks().await, ["one"]);
}

#[tokio::test(start_paused = true)]
async fn rows_of_an_earlier_release_are_marked_at_the_start() {
    let cluster = Cluster::new();
    let old = cluster.start("one", false).await;
    push(&old, 1).await.unwrap();
    old.stop().await;
    assert_eq!(cluster.state().await.version, 0);
    let _new = cluster.start("one", true).await;
    assert_eq!(cluster.marks().await, ["one"]);
}

#[tokio::test(start_paused = true)]
async fn marks_of_a_dead_process_are_closed_by_its_successor_or_its_heir() {
    for has_successor in [true, false] {
        let cluster = Cluster::new();
        let dead = cluster.start("one", true).await;
        let successor = cluster.start("two", true).await;
        push(&dead, 1).await.unwrap();
        dead.stop().await;
        assert_eq!(cluster.marks().await, ["one"]);
        if has_successor {
            let _successor = cluster.start("one", true).await;
            cluster.pass_minutes(5).await;
            assert_eq!(cluster.marks().await, ["one"]);
            cluster.pass_minutes(30).await;
        } else {
            successor.recover_dead_ingester("one").await.unwrap();
        }
        assert_eq!((cluster.marks().await.len(), cluster.state().await.blocks.len()), (0, 1), "{has_successor}");
    }
}

#[tokio::test(start_paused = true)]
async fn a_lost_mark_is_opened_again() {
    let cluster = Cluster::new();
    let ingester = cluster.start("one", true).await;
    push(&ingester, 1).await.unwrap();
    ingester.flush(None).await.unwrap();
    push(&ingester, 2).await.unwrap();
    for entry in cluster.bucket.list("tenants/t/catalog/").await.unwrap() {
        cluster.bucket.delete(&entry.key).await.unwrap();
    }
    cluster.pass_minutes(16).await;
    assert_eq!(cluster.marks().await, ["*", "one"]);
}
