//! Tests put-if-absent on stores that overwrite: the conformance suite, a crash or suspension at every step, and races on a real store.

use std::collections::BTreeMap;
use std::fmt::Debug;
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::Duration;

use async_trait::async_trait;
use bytes::Bytes;
use flamelake_config::Secret;
use flamelake_object_storage::faulty::{FaultyStore, StorageFaults};
use flamelake_object_storage::suite::{self, AlwaysOverwritingStore};
use flamelake_object_storage::{
    Bucket, BucketDependencies, ConcurrentWriteArbiter, ConcurrentWriteArbiterError, InterruptedWriteCleanupReport,
    PutOutcome, RetryPolicy, S3Config, StorageConfig,
};
use flamelake_ring::{EtcdConfig, EtcdUniqueNameRegistry, RingConfig};
use flamelake_runtime::clock::SystemClock;
use flamelake_testkit::EtcdProcess;
use flamelake_testkit::s3_server::{S3Server, TEST_S3_ACCESS_KEY, TEST_S3_BUCKET_NAME, TEST_S3_SECRET_KEY};
use flamelake_testkit::s3_without_create::AlwaysOverwritingS3Proxy;
use futures::future::join_all;
use parking_lot::Mutex;

const NAME: &str = "log/a/1";

/// An in-memory arbiter.
#[derive(Debug, Default)]
pub(crate) struct MemoryArbiter(Mutex<BTreeMap<String, String>>);

#[async_trait]
impl ConcurrentWriteArbiter for MemoryArbiter {
    async fn bind(&self, name: &str, holder: &str) -> Result<String, ConcurrentWriteArbiterError> {
        Ok(self.0.lock().entry(name.to_owned()).or_insert_with(|| holder.to_owned()).clone())
    }

    async fn release(&self, name: &str, holder: &str) -> Result<(), ConcurrentWriteArbiterError> {
        let mut names = self.0.lock();
        if names.get(name).is_some_and(|bound| bound == holder) {
            names.remove(name);
        }
        Ok(())
    }

    async fn bindings(&self) -> Result<Vec<(String, String)>, ConcurrentWriteArbiterError> {
        Ok(self.0.lock().iter().map(|(name, holder)| (name.clone(), holder.clone())).collect())
    }
}

/// Where a process stalls: at its n-th call to the arbiter, or its n-th request to the store.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Stall {
    /// Before its n-th request to the store takes effect.
    Store(usize),
    /// Before its n-th call to the arbiter takes effect.
    Before(usize),
    /// After its n-th call to the arbiter has taken effect.
    After(usize),
    /// The process does not stall.
    None,
}

#[derive(Debug)]
struct StallingArbiter {
    names: Arc<MemoryArbiter>,
    stall: Stall,
    calls: AtomicUsize,
    /// How long the process stalls. A very long stall simulates a crash.
    pause: Duration,
}

impl StallingArbiter {
    async fn around<T>(&self, work: impl Future<Output = T>) -> T {
        let calls = self.calls.fetch_add(1, Ordering::Relaxed) + 1;
        if self.stall == Stall::Before(calls) {
            tokio::time::sleep(self.pause).await;
        }
        let done = work.await;
        if self.stall == Stall::After(calls) {
            tokio::time::sleep(self.pause).await;
        }
        done
    }
}

#[async_trait]
impl ConcurrentWriteArbiter for StallingArbiter {
    async fn bind(&self, name: &str, holder: &str) -> Result<String, ConcurrentWriteArbiterError> {
        self.around(self.names.bind(name, holder)).await
    }

    async fn release(&self, name: &str, holder: &str) -> Result<(), ConcurrentWriteArbiterError> {
        self.around(self.names.release(name, holder)).await
    }

    async fn bindings(&self) -> Result<Vec<(String, String)>, ConcurrentWriteArbiterError> {
        self.names.bindings().await
    }
}

/// One store and one arbiter, shared by simulated processes.
#[derive(Default)]
struct World {
    store: Arc<AlwaysOverwritingStore>,
    names: Arc<MemoryArbiter>,
}

impl World {
    fn process(&self, stall: Stall, pause: Duration) -> Bucket {
        let faults = StorageFaults::default();
        let store = Arc::clone(&self.store) as Arc<dyn object_store::ObjectStore>;
        let store: Arc<dyn object_store::ObjectStore> = match stall {
            Stall::Store(nth) => {
                let rule = format!("any * delay:{}s nth:{nth}", pause.as_secs());
                Arc::new(FaultyStore::new(store, StorageFaults::parse(&rule, 0).unwrap()))
            }
            _ => Arc::new(FaultyStore::new(store, faults)),
        };
        let policy = RetryPolicy { attempt_timeout: Duration::from_secs(1_000_000), ..RetryPolicy::single_attempt() };
        let names = StallingArbiter { names: Arc::clone(&self.names), stall, calls: AtomicUsize::new(0), pause };
        Bucket::from_store(store, policy, BucketDependencies::default()).with_put_if_absent_arbiter(Arc::new(names))
    }

    /// Returns the outcome of a put-if-absent, or `None` if the process crashed during it.
    async fn create(&self, stall: Stall, bytes: &'static str) -> Option<PutOutcome> {
        let bucket = self.process(stall, Duration::from_secs(10_000));
        let put = bucket.put_if_absent(NAME, Bytes::from_static(bytes.as_bytes()));
        tokio::time::timeout(Duration::from_secs(100), put).await.ok().map(Result::unwrap)
    }

    async fn read(&self) -> Bytes {
        self.process(Stall::None, Duration::ZERO).get(NAME).await.unwrap()
    }

    /// Checks that a sweep leaves only the one object, and no bindings.
    async fn expect_clean(&self, context: &impl Debug) {
        let bucket = self.process(Stall::None, Duration::ZERO);
        // Object timestamps are in milliseconds of the system clock. After this pause, all objects are older than now.
        std::thread::sleep(Duration::from_millis(2));
        bucket.clean_up_after_interrupted_puts(Duration::ZERO).await.unwrap();
        let left: Vec<String> = bucket.list("").await.unwrap().into_iter().map(|entry| entry.key).collect();
        assert_eq!(left, [NAME], "{context:?}");
        assert!(self.names.0.lock().is_empty(), "{context:?}");
    }
}

/// Returns every step at which a process can crash. The list has far more steps than a put really takes.
fn stalls() -> Vec<Stall> {
    (1..=7).flat_map(|n| [Stall::Store(n), Stall::Before(n), Stall::After(n)]).collect()
}

fn won(outcome: Option<PutOutcome>) -> bool {
    outcome == Some(PutOutcome::Created)
}

#[tokio::test(start_paused = true)]
async fn memory_passes_the_suite_by_an_arbiter_and_is_refused_without() {
    let store = Arc::new(AlwaysOverwritingStore::default());
    let bucket = Bucket::from_store(store, RetryPolicy::single_attempt(), BucketDependencies::default());
    assert!(bucket.probe_put_if_absent().await.unwrap_err().to_string().contains("set log.arbiter: etcd"));
    suite::run_conformance_suite(&bucket.with_put_if_absent_arbiter(Arc::new(MemoryArbiter::default()))).await;
}

#[tokio::test(start_paused = true)]
async fn two_that_die_anywhere_leave_one_object_that_stays() {
    let mut died = [0, 0];
    for first in stalls() {
        for second in stalls() {
            let world = World::default();
            let context = (first, second);
            let one = world.create(first, "one").await;
            let two = world.create(second, "two").await;
            let early = match (one, two) {
                (None, None) => None,
                _ => Some(world.read().await),
            };
            let three = world.create(Stall::None, "three").await;
            let found = world.read().await;
            assert!(three.is_some(), "{context:?}");
            assert!(early.is_none_or(|early| early == found), "{context:?}: what was told once stays");
            for (outcome, bytes) in [(one, "one"), (two, "two"), (three, "three")] {
                assert!(!won(outcome) || found == bytes, "{context:?}: {bytes} won, {found:?} is there");
            }
            world.expect_clean(&context).await;
            died = [died[0] + usize::from(one.is_none()), died[1] + usize::from(two.is_none())];
        }
    }
    // Ensure that crashes really happened, so that a change of the protocol cannot make this test vacuous.
    assert!(died.iter().all(|died| *died >= 100), "{died:?}");
}

#[tokio::test(start_paused = true)]
async fn who_sleeps_at_any_step_and_wakes_when_all_is_done_harms_nothing() {
    for stall in stalls() {
        let world = World::default();
        let sleeper = world.process(stall, Duration::from_secs(50));
        let slow = async { sleeper.put_if_absent(NAME, Bytes::from_static(b"slow")).await.unwrap() };
        let quick = async {
            tokio::time::sleep(Duration::from_secs(1)).await;
            let outcome = world.create(Stall::None, "quick").await;
            (outcome, world.read().await)
        };
        let (slow, (quick, found)) = tokio::join!(slow, quick);
        assert_eq!(world.read().await, found, "{stall:?}: it changed when the sleeper woke");
        assert!(!(won(Some(slow)) && won(quick)), "{stall:?}");
        assert!(!won(Some(slow)) || found == "slow", "{stall:?}");
        assert!(!won(quick) || found == "quick", "{stall:?}");
        world.expect_clean(&stall).await;
    }
}

#[tokio::test(start_paused = true)]
async fn a_name_bound_to_bytes_that_are_gone_is_free() {
    let world = World::default();
    world.names.bind(NAME, "arbiter/gone").await.unwrap();
    assert_eq!(world.create(Stall::None, "new").await, Some(PutOutcome::Created));
    assert_eq!(world.read().await, "new");
    world.expect_clean(&"gone").await;
}

/// The etcd arbiter, as the server uses it.
#[derive(Debug)]
struct EtcdArbiter(EtcdUniqueNameRegistry);

#[async_trait]
impl ConcurrentWriteArbiter for EtcdArbiter {
    async fn bind(&self, name: &str, holder: &str) -> Result<String, ConcurrentWriteArbiterError> {
        Ok(self.0.claim_or_get_owner(name, holder).await?)
    }

    async fn release(&self, name: &str, holder: &str) -> Result<(), ConcurrentWriteArbiterError> {
        Ok(self.0.release_name(name, holder).await?)
    }

    async fn bindings(&self) -> Result<Vec<(String, String)>, ConcurrentWriteArbiterError> {
        Ok(self.0.list_names_and_claimants().await?)
    }
}

fn names(etcd: &EtcdProcess) -> Arc<dyn ConcurrentWriteArbiter> {
    let etcd = EtcdConfig { endpoints: vec![etcd.endpoint()], ..EtcdConfig::default() };
    let config = RingConfig { etcd, ..RingConfig::default() };
    Arc::new(EtcdArbiter(EtcdUniqueNameRegistry::new(&config, SystemClock::shared()).unwrap()))
}

fn bucket(endpoint: &str, prefix: &str) -> Bucket {
    let s3 = S3Config {
        endpoint: endpoint.to_owned(),
        bucket_name: TEST_S3_BUCKET_NAME.to_owned(),
        access_key_id: flamelake_config::Secret::new(TEST_S3_ACCESS_KEY),
        secret_access_key: Secret::new(TEST_S3_SECRET_KEY),
        insecure: true,
        force_path_style: true,
        ..S3Config::default()
    };
    let config = StorageConfig { backend: "s3".into(), prefix: prefix.to_owned(), s3, ..StorageConfig::default() };
    Bucket::open(&config, BucketDependencies::default()).unwrap()
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_real_store_without_creates_passes_the_suite_by_etcd() {
    let folder = tempfile::tempdir().unwrap();
    let Some(s3) = S3Server::start("arbiter", folder.path()).unwrap() else { return };
    let Some(etcd) = EtcdProcess::start("arbiter") else { return };
    let proxy = AlwaysOverwritingS3Proxy::start_in_front_of(&s3.endpoint()).unwrap();
    let refused = bucket(proxy.endpoint(), "").probe_put_if_absent().await.unwrap_err().to_string();
    assert!(refused.contains("more than one create") && refused.contains("set log.arbiter: etcd"), "{refused}");
    suite::run_conformance_suite(&bucket(proxy.endpoint(), "deep").with_put_if_absent_arbiter(names(&etcd))).await;

    // Use separate clients, as separate processes would.
    let processes: Vec<Bucket> =
        (0..6).map(|_| bucket(proxy.endpoint(), "race").with_put_if_absent_arbiter(names(&etcd))).collect();
    for round in 0..10 {
        let name = format!("{round}");
        let creates = processes.iter().enumerate().map(|(writer, bucket)| {
            let bytes = Bytes::from(vec![writer as u8; 4096]);
            let name = &name;
            async move { bucket.put_if_absent(name, bytes).await.unwrap() }
        });
        let outcomes = join_all(creates).await;
        let winners: Vec<u8> = (0..6).filter(|at| outcomes[usize::from(*at)] == PutOutcome::Created).collect();
        let stored = processes[0].get(&name).await.unwrap();
        assert!(winners.is_empty() || winners == [stored[0]], "round {round}: {winners:?}, {} is stored", stored[0]);
    }
    assert!(processes[0].list("arbiter/").await.unwrap().is_empty());
    let report = processes[0].clean_up_after_interrupted_puts(Duration::ZERO).await.unwrap();
    assert_eq!(report, InterruptedWriteCleanupReport::default(), "no name is left");
}
