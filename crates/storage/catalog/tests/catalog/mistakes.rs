//! Promise P9: however much of a catalog is lost, and however wrong the clock is, the sweeper never destroys the only copy of a row.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use flamelake_block::meta::{BlockMeta, FileMeta, WriteAheadLogRange};
use flamelake_catalog::{
    BlockRemovalCondition, CatalogCommitOutcome, CatalogConfig, CatalogState, CatalogStore, CleanupOnset, Commit,
    GarbageCollectionReport, IngestersToQuery, OrphanBlockKeepReason, RemovalReason, Ulid,
};
use flamelake_model::TenantId;
use flamelake_object_storage::faulty::{FaultyStore, StorageFault, StorageFaults, StorageOperation};
use flamelake_object_storage::{Bucket, BucketDependencies, RetryPolicy};
use flamelake_runtime::clock::{Clock as _, SystemClock};
use flamelake_testkit::{FakeClock, seeded_rng};
use object_store::memory::InMemory;
use prometheus::Registry;
use rand::RngExt;

const LOG: &str = "one/01ARZ3NDEKTSV4RRFFQ69G5FAV";
const HOUR: Duration = Duration::from_secs(3600);
const DAY: Duration = Duration::from_secs(24 * 3600);
const YEAR_NS: i64 = 365 * 86_400_000_000_000;

fn tenant() -> TenantId {
    TenantId::parse("t").unwrap()
}

/// A test installation: a bucket, a fake clock, and the catalog store of one process.
struct Installation {
    bucket: Bucket,
    faults: StorageFaults,
    clock: FakeClock,
    catalog: CatalogStore,
}

impl Installation {
    fn new() -> Self {
        let faults = StorageFaults::default();
        let store = FaultyStore::new(Arc::new(InMemory::new()), faults.clone());
        let bucket = Bucket::from_store(Arc::new(store), RetryPolicy::single_attempt(), BucketDependencies::default());
        // The in-memory store timestamps objects with the system clock.
        let clock = FakeClock::at_unix_nanos(SystemClock::shared().unix_nanos());
        Self { catalog: open(&bucket, &clock), bucket, faults, clock }
    }

    /// Simulates `days` days, each with two flushes, their merge and a sweep. The rows are numbered from 1 to `2 * days`.
    async fn after_days(days: u64) -> Self {
        let installation = Self::new();
        for _ in 0..days {
            let sources = [installation.flush().await, installation.flush().await];
            installation.merge(&sources).await;
            installation.clock.advance(DAY);
            installation.catalog.sweep_garbage(&tenant()).await.unwrap();
        }
        installation
    }

    fn restart(&mut self) {
        self.catalog = open(&self.bucket, &self.clock);
    }

    async fn state(&self) -> Arc<CatalogState> {
        self.catalog.load(&tenant()).await.unwrap()
    }

    async fn upload(&self, from: u64, to: u64, sources: &[Ulid]) -> Arc<BlockMeta> {
        let ulid = self.catalog.generate_replacement_block_id(&*self.state().await, sources);
        let table = FileMeta {
            name: "samples.parquet".to_owned(),
            bytes: 1,
            checksum_chunk_bytes: 1,
            crc32c: "00000000".to_owned(),
            ..FileMeta::default()
        };
        let meta = BlockMeta {
            version: 1,
            ulid,
            tenant: "t".to_owned(),
            min_time_ns: 0,
            max_time_ns: 1,
            bytes: 1,
            level: u32::from(!sources.is_empty()),
            log_ranges: vec![WriteAheadLogRange::new(LOG, from, to)].into(),
            sources: sources.to_vec(),
            files: vec![table],
            ..BlockMeta::default()
        };
        self.bucket.put(&file(ulid, "samples.parquet"), Bytes::from_static(b"x")).await.unwrap();
        self.bucket.put(&file(ulid, "block.json"), meta.to_json().into()).await.unwrap();
        Arc::new(meta)
    }

    async fn commit(&self, commit: Commit) {
        let outcome = self.catalog.commit(&tenant(), commit).await.unwrap();
        assert!(matches!(outcome, CatalogCommitOutcome::Committed(_)), "{outcome:?}");
    }

    async fn flush(&self) -> Arc<BlockMeta> {
        let from = self.state().await.last_flushed_segment(LOG);
        let meta = self.upload(from, from + 1, &[]).await;
        let covered = BTreeMap::from([(LOG.to_owned(), (from, from + 1))]);
        self.commit(Commit { add: vec![Arc::clone(&meta)], covered, ..Commit::default() }).await;
        meta
    }

    async fn merge(&self, [first, second]: &[Arc<BlockMeta>; 2]) -> Arc<BlockMeta> {
        let remove = vec![first.ulid, second.ulid];
        let meta = self.upload(first.log_ranges[0].from, second.log_ranges[0].to, &remove).await;
        self.commit(Commit {
            add: vec![Arc::clone(&meta)],
            remove,
            reason: Some(RemovalReason::Merged),
            ..Commit::default()
        })
        .await;
        meta
    }

    /// Deletes the objects below a prefix that `is_lost` selects, and returns them.
    async fn lose(&self, prefix: &str, mut is_lost: impl FnMut(&str) -> bool) -> Vec<(String, Bytes)> {
        let mut lost = Vec::new();
        for entry in self.bucket.list(prefix).await.unwrap().into_iter().filter(|entry| is_lost(&entry.key)) {
            lost.push((entry.key.clone(), self.bucket.get(&entry.key).await.unwrap()));
            self.bucket.delete(&entry.key).await.unwrap();
        }
        lost
    }

    async fn restore(&self, objects: &[(String, Bytes)]) {
        for (key, bytes) in objects {
            self.bucket.put(key, bytes.clone()).await.unwrap();
        }
    }

    /// Sweeps daily for three days, and returns the last report.
    async fn sweep_for_days(&self) -> GarbageCollectionReport {
        for _ in 0..3 {
            self.catalog.sweep_garbage(&tenant()).await.unwrap();
            self.clock.advance(DAY);
        }
        self.catalog.sweep_garbage(&tenant()).await.unwrap()
    }

    /// Returns the rows of the live blocks whose files exist, as a newly started process sees them.
    async fn rows(&self) -> Vec<u64> {
        let state = open(&self.bucket, &self.clock).load(&tenant()).await.unwrap();
        let mut rows = Vec::new();
        for meta in state.blocks.values() {
            if self.bucket.get_object_metadata(&file(meta.ulid, "samples.parquet")).await.unwrap().is_some() {
                rows.extend(meta.log_ranges[0].from + 1..=meta.log_ranges[0].to);
            }
        }
        rows.sort_unstable();
        rows
    }

    async fn stored(&self) -> BTreeSet<Ulid> {
        self.catalog.stored_blocks(&tenant()).await.unwrap()
    }
}

fn open(bucket: &Bucket, clock: &FakeClock) -> CatalogStore {
    let config = CatalogConfig { checkpoint_every: 4, ..CatalogConfig::default() };
    CatalogStore::new(bucket.clone(), clock.to_shared_clock(), config, &Registry::new())
}

fn file(block: Ulid, name: &str) -> String {
    format!("tenants/t/blocks/{block}/{name}")
}

fn up_to(last: u64) -> Vec<u64> {
    (1..=last).collect()
}

#[tokio::test]
async fn a_lost_catalog_is_found_by_verify_and_repaired_by_the_first_reader() {
    let mut old = Installation::after_days(5).await;
    old.lose("tenants/t/catalog/", |_| true).await;
    old.restart();
    let found = old.catalog.verify(&tenant()).await.unwrap();
    assert_eq!((found.damage.len(), found.adoptable.len()), (1, 5), "{found:?}");
    assert!(old.bucket.list("tenants/t/catalog/").await.unwrap().is_empty(), "verify writes nothing");
    assert_eq!(old.rows().await, up_to(10));
    assert!(old.catalog.verify(&tenant()).await.unwrap().damage.is_empty());
    old.sweep_for_days().await;
    assert_eq!(old.rows().await, up_to(10));
}

#[tokio::test]
async fn any_objects_of_a_catalog_may_be_lost_or_cut() {
    let mut rng = seeded_rng("any_objects_of_a_catalog_may_be_lost_or_cut");
    for round in 0..150 {
        let days = rng.random_range(1..7);
        let mut old = Installation::after_days(days).await;
        old.merge(&[old.flush().await, old.flush().await]).await;
        let share = rng.random_range(0.1..1.0);
        for (key, bytes) in old.lose("tenants/t/catalog/", |_| rng.random_bool(share)).await {
            if round % 3 == 0 {
                old.bucket.put(&key, bytes.slice(..20)).await.unwrap();
            }
        }
        if round % 2 == 0 {
            old.restart();
        }
        let report = old.sweep_for_days().await;
        assert_eq!(old.rows().await, up_to(2 * days + 2), "round {round}");
        let state = old.state().await;
        assert_eq!((report.kept, &state.lost[..]), (0, &[][..]), "round {round}");
        assert_eq!(old.stored().await, state.blocks.keys().copied().collect(), "round {round}");
    }
}

#[tokio::test]
async fn a_running_process_notices_within_a_minute_and_all_agree_afterwards() {
    let old = Installation::after_days(3).await;
    let other = open(&old.bucket, &old.clock);
    other.load(&tenant()).await.unwrap();
    old.lose("tenants/t/catalog/", |_| true).await;
    // This flush extends the chain that was lost.
    old.flush().await;
    old.clock.advance(Duration::from_secs(60));
    assert_eq!(other.load(&tenant()).await.unwrap().last_flushed_segment(LOG), 7);
    old.flush().await;
    assert_eq!(other.load(&tenant()).await.unwrap(), old.state().await);
    assert_eq!(old.rows().await, up_to(8));
}

#[tokio::test]
async fn a_process_notices_a_lost_commit_although_its_cache_has_evicted_the_catalog() {
    let mut old = Installation::new();
    let config = CatalogConfig { cached_tenants_max: 1, ..CatalogConfig::default() };
    old.catalog = CatalogStore::new(old.bucket.clone(), old.clock.to_shared_clock(), config, &Registry::new());
    for _ in 0..3 {
        old.flush().await;
    }
    old.catalog.load(&TenantId::parse("other").unwrap()).await.unwrap();
    assert_eq!(old.catalog.cached_state(&tenant()), None);
    assert_eq!(old.lose("tenants/t/catalog/", |key| key.ends_with("003.json")).await.len(), 1);
    assert_eq!(old.rows().await, up_to(2), "a new process cannot notice the loss");
    assert_eq!(old.state().await.last_flushed_segment(LOG), 3);
    assert_eq!(old.rows().await, up_to(3));
}

#[tokio::test]
async fn a_restore_may_copy_in_any_order_beside_a_running_server() {
    let mut rng = seeded_rng("a_restore_may_copy_in_any_order_beside_a_running_server");
    for round in 0..60 {
        let mut old = Installation::after_days(4).await;
        old.merge(&[old.flush().await, old.flush().await]).await;
        let mut backup = old.lose("tenants/", |_| true).await;
        old.restart();
        while !backup.is_empty() {
            old.restore(&[backup.swap_remove(rng.random_range(0..backup.len()))]).await;
            if rng.random_bool(0.2) {
                old.catalog.sweep_garbage(&tenant()).await.unwrap();
                old.clock.advance(HOUR / 4);
            }
        }
        old.sweep_for_days().await;
        assert_eq!(old.rows().await, up_to(10), "round {round}");
        assert_eq!(old.state().await.lost, [], "round {round}");
    }
}

#[tokio::test]
async fn the_sources_of_a_merge_stand_in_for_its_missing_result() {
    let old = Installation::after_days(1).await;
    let merged = old.merge(&[old.flush().await, old.flush().await]).await;
    old.lose(&file(merged.ulid, ""), |_| true).await;
    old.clock.advance(DAY);
    old.sweep_for_days().await;
    assert_eq!(old.rows().await, up_to(4));
}

#[tokio::test]
async fn what_cannot_be_judged_is_kept_and_named() {
    let mut old = Installation::after_days(4).await;
    let live: Vec<Ulid> = old.state().await.blocks.keys().copied().collect();
    old.bucket.put(&file(live[0], "block.json"), Bytes::from_static(b"{")).await.unwrap();
    old.bucket.delete(&file(live[1], "block.json")).await.unwrap();
    old.bucket.delete(&file(live[2], "samples.parquet")).await.unwrap();
    old.lose("tenants/t/catalog/", |_| true).await;
    old.restart();
    old.state().await;
    let overlapping = old.upload(7, 20, &[]).await.ulid;
    assert_eq!(old.sweep_for_days().await, GarbageCollectionReport { kept: 4, ..GarbageCollectionReport::default() });
    let kept = old.catalog.verify(&tenant()).await.unwrap().kept;
    assert!(matches!(kept[&live[0]], OrphanBlockKeepReason::Unreadable(_)), "{kept:?}");
    let others = [live[1], live[2], overlapping].map(|block| kept[&block].clone());
    assert_eq!(
        others,
        [OrphanBlockKeepReason::Unexplained, OrphanBlockKeepReason::Incomplete, OrphanBlockKeepReason::PartlyHeld]
    );
    assert_eq!(old.stored().await.len(), 5);
}

#[tokio::test]
async fn a_duplicate_goes_when_it_has_been_seen_for_the_grace_whatever_the_wall_clock_says() {
    let mut old = Installation::after_days(1).await;
    let duplicate = old.upload(0, 1, &[]).await.ulid;
    for years in 0..3 {
        old.clock.jump_to_unix_nanos(old.clock.unix_nanos() + years * YEAR_NS);
        assert_eq!(old.catalog.sweep_garbage(&tenant()).await.unwrap().orphans, 0);
    }
    // A server that is restarted every hour makes progress too.
    for _ in 0..24 {
        assert!(old.stored().await.contains(&duplicate));
        old.restart();
        old.catalog.sweep_garbage(&tenant()).await.unwrap();
        old.clock.advance(HOUR);
        old.catalog.sweep_garbage(&tenant()).await.unwrap();
    }
    assert!(!old.stored().await.contains(&duplicate));
    assert_eq!(old.rows().await, up_to(2));
}

#[tokio::test]
async fn a_grace_period_starts_from_zero_after_an_interruption_and_skips_downtime() {
    let mut old = Installation::new();
    let block = Ulid::from_parts(1, 1);
    let observe = async |old: &Installation, is_expired: bool| {
        let seen = is_expired.then_some((block, CleanupOnset::Normal)).into_iter().collect();
        let waits =
            old.catalog.track_grace_periods(&tenant(), BlockRemovalCondition::Expired, seen, 2 * DAY).await.unwrap();
        waits.get(&block).map(|wait| wait.elapsed())
    };
    assert_eq!(observe(&old, true).await, Some(Duration::ZERO));
    old.clock.advance(DAY);
    assert_eq!(observe(&old, true).await, Some(DAY));
    old.clock.advance(9 * DAY);
    old.restart();
    assert_eq!(observe(&old, true).await, Some(DAY));
    old.restart();
    assert_eq!(observe(&old, false).await, None);
    assert!(old.bucket.list("tenants/").await.unwrap().is_empty());
    old.restart();
    assert_eq!(observe(&old, true).await, Some(Duration::ZERO));
}

#[tokio::test]
async fn blocks_that_were_removed_while_the_clock_was_ahead_do_not_wait_for_that_date() {
    let old = Installation::new();
    let now_ns = old.clock.unix_nanos();
    old.clock.jump_to_unix_nanos(now_ns + YEAR_NS);
    let merged = old.merge(&[old.flush().await, old.flush().await]).await;
    old.clock.jump_to_unix_nanos(now_ns);
    old.sweep_for_days().await;
    assert_eq!(old.stored().await, [merged.ulid].into());
}

#[tokio::test]
async fn a_flush_in_progress_is_left_alone_and_adopted_if_its_commit_never_comes() {
    for days in [0, 1] {
        let old = Installation::after_days(days).await;
        old.upload(2 * days, 2 * days + 1, &[]).await;
        let before = old.state().await;
        old.catalog.sweep_garbage(&tenant()).await.unwrap();
        assert_eq!(old.state().await, before);
        old.clock.advance(HOUR / 4);
        old.catalog.sweep_garbage(&tenant()).await.unwrap();
        assert_eq!(old.rows().await, up_to(2 * days + 1));
    }
}

#[tokio::test]
async fn a_repair_that_cannot_be_stored_answers_queries_and_commits_nothing() {
    for creates_that_succeed in [0, 1] {
        let mut old = Installation::after_days(2).await;
        old.lose("tenants/t/catalog/", |_| true).await;
        old.restart();
        old.faults.inject_for_matching_keys(
            StorageOperation::Create,
            "",
            creates_that_succeed,
            1000,
            StorageFault::Fail,
        );
        assert_eq!(old.state().await.blocks.len(), 2);
        assert!(old.catalog.sweep_garbage(&tenant()).await.is_err());
        old.faults.clear();
        old.clock.advance(HOUR / 60);
        old.flush().await;
        assert_eq!(old.rows().await, up_to(5));
    }
}

/// MinIO and SeaweedFS list empty folders if versioning is on, and so does a local file system.
#[tokio::test]
async fn empty_folders_are_no_blocks() {
    let folder = tempfile::tempdir().unwrap();
    let bucket = Bucket::open_filesystem(folder.path(), "", BucketDependencies::default()).unwrap();
    let old = Installation::new();
    let old = Installation { catalog: open(&bucket, &old.clock), bucket, ..old };
    let live = old.flush().await.ulid;
    std::fs::create_dir(folder.path().join(file(Ulid::from_parts(1, 1), ""))).unwrap();
    assert_eq!(old.bucket.list_folders("tenants/t/blocks/").await.unwrap().len(), 2);
    assert_eq!(old.sweep_for_days().await, GarbageCollectionReport::default());
    assert_eq!((old.state().await.version, old.stored().await), (1, [live].into()));
}

#[tokio::test]
async fn a_repair_says_that_marks_were_lost() {
    let mut installation = Installation::after_days(2).await;
    let mark = installation.catalog.generate_mark(LOG);
    installation.commit(Commit::from_mark_changes(std::slice::from_ref(&mark), &[])).await;
    for _ in 0..4 {
        installation.flush().await;
    }
    installation.restart();
    let state = installation.state().await;
    assert_eq!(
        state.ingesters_with_unflushed_rows(),
        IngestersToQuery::Only(["one"].into()),
        "the mark is in a checkpoint"
    );
    assert_eq!(state.covered.keys().collect::<Vec<_>>(), [LOG]);
    installation.lose("tenants/t/catalog/", |_| true).await;
    installation.restart();
    assert_eq!(installation.state().await.ingesters_with_unflushed_rows(), IngestersToQuery::All);
}

#[tokio::test]
async fn a_reader_notices_that_another_commit_has_taken_its_version() {
    for has_later_commit in [false, true] {
        let installation = Installation::new();
        installation.flush().await;
        let [lost, kept] =
            ["lost/1", "kept/1"].map(|log| Commit::from_mark_changes(&[installation.catalog.generate_mark(log)], &[]));
        installation.commit(lost).await;
        installation.lose("tenants/t/catalog/", |key| key.ends_with("02.json")).await;
        let other = open(&installation.bucket, &installation.clock);
        other.commit(&tenant(), kept).await.unwrap();
        if has_later_commit {
            other.commit(&tenant(), Commit { forget: vec![Ulid::nil()], ..Commit::default() }).await.unwrap();
        } else {
            installation.clock.advance(Duration::from_secs(60));
        }
        assert_eq!(
            installation.state().await.ingesters_with_unflushed_rows(),
            IngestersToQuery::Only(["kept"].into()),
            "{has_later_commit}"
        );
    }
}

/// The fake clock does not advance, so all repairs have the same timestamp. They must still get different versions.
#[tokio::test]
async fn a_second_repair_is_not_taken_for_a_lost_first_one() {
    let installation = Installation::after_days(2).await;
    let mut versions = BTreeSet::new();
    for _ in 0..3 {
        installation.lose("tenants/t/catalog/", |_| true).await;
        versions.insert(open(&installation.bucket, &installation.clock).load(&tenant()).await.unwrap().version);
    }
    assert!(versions.len() > 1, "{versions:?}");
}

/// After a loss, two processes continued different copies of the catalog, and both flushed row 2. One copy of it has been merged since.
#[tokio::test]
async fn the_sources_of_a_merge_return_if_another_block_repeats_a_part_of_it() {
    let installation = Installation::new();
    let sources = [installation.flush().await, installation.flush().await];
    let merged = installation.merge(&sources).await;
    installation.clock.advance(Duration::from_secs(1));
    let add = vec![installation.upload(1, 3, &[]).await];
    let covered = BTreeMap::from([(LOG.to_owned(), (2, 3))]);
    installation.commit(Commit { add, covered, ..Commit::default() }).await;
    installation.lose("tenants/t/catalog/", |key| key.ends_with("02.json") || key.contains("checkpoints")).await;
    let (_, state) = installation.catalog.rebuild_from_stored_blocks(&tenant()).await.unwrap();
    assert_eq!((installation.rows().await, &state.lost), (up_to(3), &Vec::new()));
    assert!(state.blocks.contains_key(&sources[0].ulid) && !state.blocks.contains_key(&merged.ulid));
}

/// A process flushed rows 2 and 3, and its commit was lost. Another one flushed row 2 again, and that copy has been merged since.
#[tokio::test]
async fn a_merge_is_undone_for_a_block_that_fits_only_beside_its_sources() {
    for has_sources in [true, false] {
        let installation = Installation::new();
        let sources = [installation.flush().await, installation.flush().await];
        let merged = installation.merge(&sources).await;
        let unlisted = installation.upload(1, 3, &[]).await;
        if !has_sources {
            installation.lose(&file(sources[0].ulid, ""), |_| true).await;
        }
        let report = installation.sweep_for_days().await;
        let live: BTreeSet<Ulid> = installation.state().await.blocks.keys().copied().collect();
        if has_sources {
            assert_eq!((installation.rows().await, report.kept), (up_to(3), 0));
            assert_eq!(live, BTreeSet::from([sources[0].ulid, unlisted.ulid]));
        } else {
            assert_eq!((live, report.kept), (BTreeSet::from([merged.ulid]), 1));
        }
    }
}
