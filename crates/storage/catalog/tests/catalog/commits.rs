//! Tests each rule of the catalog separately.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use flamelake_block::meta::{BlockMeta, WriteAheadLogRange};
use flamelake_catalog::{
    CatalogCommitOutcome, CatalogConfig, CatalogState, CatalogStore, Commit, GarbageCollectionReport,
    InvalidCommitError, Ulid,
};
use flamelake_model::{ErrorCode, HasErrorCode, TenantId};
use flamelake_object_storage::faulty::{FaultyStore, StorageFault, StorageFaults, StorageOperation};
use flamelake_object_storage::{Bucket, BucketDependencies, RetryPolicy};
use flamelake_runtime::clock::{SharedClock, SystemClock};
use flamelake_testkit::FakeClock;
use object_store::memory::InMemory;
use prometheus::Registry;

const LOG: &str = "one/01ARZ3NDEKTSV4RRFFQ69G5FAV";

fn tenant() -> TenantId {
    TenantId::parse("t").unwrap()
}

fn store_on(bucket: &Bucket, clock: SharedClock) -> CatalogStore {
    let config = CatalogConfig { checkpoint_every: 4, ..CatalogConfig::default() };
    CatalogStore::new(bucket.clone(), clock, config, &Registry::new())
}

fn faulty_bucket() -> (Bucket, StorageFaults) {
    let faults = StorageFaults::default();
    let store = FaultyStore::new(Arc::new(InMemory::new()), faults.clone());
    (Bucket::from_store(Arc::new(store), RetryPolicy::single_attempt(), BucketDependencies::default()), faults)
}

fn block(ulid: Ulid, from: u64, to: u64) -> Arc<BlockMeta> {
    let ranges = vec![serde_json::to_value(WriteAheadLogRange::new(LOG, from, to)).unwrap()];
    let meta = serde_json::json!({
        "version": 1, "ulid": ulid, "tenant": "t", "min_time_ns": from, "max_time_ns": to, "bytes": 0, "level": 0,
        "log_ranges": ranges, "sources": [], "partitions": [], "files": [],
    });
    Arc::new(serde_json::from_value(meta).unwrap())
}

/// Builds a commit that flushes the rows in `(from, to]` as one block.
fn flush(catalog: &CatalogStore, state: &CatalogState, from: u64, to: u64) -> Commit {
    let covered = BTreeMap::from([(LOG.to_owned(), (from, to))]);
    Commit { add: vec![block(catalog.generate_block_id(state), from, to)], covered, ..Commit::default() }
}

pub(crate) async fn flushed(catalog: &CatalogStore, from: u64, to: u64) -> Arc<CatalogState> {
    let state = catalog.load(&tenant()).await.unwrap();
    let outcome = catalog.commit(&tenant(), flush(catalog, &state, from, to)).await.unwrap();
    assert!(matches!(outcome, CatalogCommitOutcome::Committed(_)), "{outcome:?}");
    Arc::clone(outcome.state())
}

#[tokio::test]
async fn a_catalog_without_a_delete_delay_can_be_read() {
    let config = CatalogConfig { delete_delay: Duration::ZERO, ..CatalogConfig::default() };
    let catalog = CatalogStore::new(Bucket::in_memory(), SystemClock::shared(), config, &Registry::new());
    let written = flushed(&catalog, 0, 10).await;
    assert_eq!(catalog.load(&tenant()).await.unwrap(), written);
}

#[tokio::test]
async fn what_one_commits_another_loads() {
    let bucket = Bucket::in_memory();
    let one = store_on(&bucket, SystemClock::shared());
    let two = store_on(&bucket, SystemClock::shared());
    assert_eq!(*one.load(&tenant()).await.unwrap(), CatalogState::default());
    for step in 0..11 {
        let written = flushed(&one, step * 10, step * 10 + 10).await;
        assert_eq!(two.load(&tenant()).await.unwrap(), written);
        assert_eq!(written.last_flushed_segment(LOG), step * 10 + 10);
    }
    let fresh = store_on(&bucket, SystemClock::shared());
    let loaded = fresh.load(&tenant()).await.unwrap();
    assert_eq!((loaded.version, loaded.blocks.len()), (11, 11));
    assert_eq!(loaded, one.cached_state(&tenant()).unwrap());
    assert_eq!(fresh.tenants().await.unwrap(), [tenant()]);
    assert_eq!(bucket.list("tenants/t/catalog/checkpoints/").await.unwrap().len(), 2);
}

#[tokio::test]
async fn a_repeated_flush_changes_nothing() {
    let bucket = Bucket::in_memory();
    let one = store_on(&bucket, SystemClock::shared());
    let two = store_on(&bucket, SystemClock::shared());
    let empty = CatalogState::default();
    let commit = flush(&one, &empty, 0, 10);
    let own = commit.add[0].ulid;
    assert!(matches!(one.commit(&tenant(), commit.clone()).await.unwrap(), CatalogCommitOutcome::Committed(_)));
    let again = one.commit(&tenant(), commit).await.unwrap();
    assert!(matches!(&again, CatalogCommitOutcome::AlreadyDone(state) if state.blocks.contains_key(&own)));
    // A peer that recovers the same rows gets `AlreadyDone`, and its own block is not added.
    let peers = flush(&two, &empty, 0, 10);
    let theirs = peers.add[0].ulid;
    let outcome = two.commit(&tenant(), peers).await.unwrap();
    assert!(matches!(&outcome, CatalogCommitOutcome::AlreadyDone(state) if !state.blocks.contains_key(&theirs)));
    // The commit extends beyond the watermark, so the remaining rows need a new block.
    let outcome = two.commit(&tenant(), flush(&two, &empty, 0, 15)).await.unwrap();
    assert!(
        matches!(&outcome, CatalogCommitOutcome::Rebuild { watermarks, .. } if watermarks[LOG] == 10),
        "{outcome:?}"
    );
    // A commit must not leave a gap above the watermark.
    let outcome = two.commit(&tenant(), flush(&two, &empty, 12, 15)).await.unwrap();
    assert!(
        matches!(&outcome, CatalogCommitOutcome::Invalid { why: InvalidCommitError::Watermark { at: 10, .. }, .. }),
        "{outcome:?}"
    );
    assert_eq!(two.load(&tenant()).await.unwrap().version, 1);
}

#[tokio::test]
async fn a_lost_compaction_race_is_told() {
    let bucket = Bucket::in_memory();
    let catalog = store_on(&bucket, SystemClock::shared());
    flushed(&catalog, 0, 10).await;
    let state = flushed(&catalog, 10, 20).await;
    let sources: Vec<Ulid> = state.blocks.keys().copied().collect();
    let merge = |id| Commit { add: vec![block(id, 0, 20)], remove: sources.clone(), ..Commit::default() };
    let first = catalog.generate_block_id(&state);
    let second = catalog.generate_block_id(&state);
    let merged = catalog.commit(&tenant(), merge(first)).await.unwrap();
    assert_eq!(merged.state().blocks.keys().copied().collect::<Vec<_>>(), [first]);
    assert_eq!(merged.state().removed.len(), 2);
    assert!(matches!(catalog.commit(&tenant(), merge(first)).await.unwrap(), CatalogCommitOutcome::AlreadyDone(_)));
    let lost = catalog.commit(&tenant(), merge(second)).await.unwrap();
    assert!(matches!(lost, CatalogCommitOutcome::Invalid { why: InvalidCommitError::NotLive { .. }, .. }));
}

#[tokio::test]
async fn unclear_answers_are_judged_by_what_is_stored() {
    for fault in [StorageFault::Fail, StorageFault::LoseAnswer, StorageFault::Conflict] {
        let (bucket, faults) = faulty_bucket();
        let catalog = store_on(&bucket, SystemClock::shared());
        for step in 0..6 {
            faults.inject_into_next_requests(StorageOperation::Create, step as usize % 3, fault.clone());
            let state = catalog.load(&tenant()).await.unwrap();
            let outcome = catalog.commit(&tenant(), flush(&catalog, &state, step, step + 1)).await.unwrap();
            assert!(matches!(outcome, CatalogCommitOutcome::Committed(_)), "{fault:?}: {outcome:?}");
        }
        let fresh = store_on(&bucket, SystemClock::shared()).load(&tenant()).await.unwrap();
        assert_eq!((fresh.version, fresh.blocks.len(), fresh.last_flushed_segment(LOG)), (6, 6, 6), "{fault:?}");
    }
}

#[tokio::test]
async fn a_store_that_is_away_is_said_so_and_the_same_commit_may_come_again() {
    let (bucket, faults) = faulty_bucket();
    let catalog = store_on(&bucket, SystemClock::shared());
    let commit = flush(&catalog, &CatalogState::default(), 0, 1);
    faults.inject_into_next_requests(StorageOperation::Create, 100, StorageFault::LoseAnswer);
    // The first attempt is stored, and the second attempt finds it in the chain.
    assert!(matches!(catalog.commit(&tenant(), commit.clone()).await.unwrap(), CatalogCommitOutcome::Committed(_)));
    faults.clear();
    faults.inject_into_next_requests(StorageOperation::Get, 100, StorageFault::Fail);
    let error = catalog.commit(&tenant(), commit.clone()).await.unwrap_err();
    assert_eq!(error.code(), ErrorCode::Unavailable);
    faults.clear();
    assert!(matches!(catalog.commit(&tenant(), commit).await.unwrap(), CatalogCommitOutcome::AlreadyDone(_)));
}

fn key(version: u64) -> String {
    format!("tenants/t/catalog/{version:020}.json")
}

/// Commits six flushes of one row each, and stores each block's `block.json`.
async fn six_flushes(bucket: &Bucket) -> CatalogState {
    let catalog = store_on(bucket, SystemClock::shared());
    for step in 0..6 {
        let state = flushed(&catalog, step, step + 1).await;
        for (block, meta) in &state.blocks {
            bucket.put(&format!("tenants/t/blocks/{block}/block.json"), meta.to_json().into()).await.unwrap();
        }
    }
    CatalogState::clone(&*catalog.load(&tenant()).await.unwrap())
}

#[tokio::test]
async fn a_checkpoint_stands_above_damage() {
    let bucket = Bucket::in_memory();
    let before = six_flushes(&bucket).await;
    bucket.put(&key(2), Bytes::from_static(b"{broken")).await.unwrap();
    assert_eq!(*store_on(&bucket, SystemClock::shared()).load(&tenant()).await.unwrap(), before);
}

#[tokio::test]
async fn what_a_later_version_wrote_is_not_damage() {
    let bucket = Bucket::in_memory();
    six_flushes(&bucket).await;
    bucket.put(&key(6), Bytes::from_static(b"{\"format\": 5}")).await.unwrap();
    let error = store_on(&bucket, SystemClock::shared()).load(&tenant()).await.unwrap_err();
    assert_eq!(error.code(), ErrorCode::DataLoss);
    assert!(error.to_string().contains(&key(6)) && error.to_string().contains("upgrade"), "{error}");
}

/// Whichever commit is deleted, truncated or has a flipped bit, its content is recovered from the blocks.
#[tokio::test]
async fn a_lost_commit_is_mended_from_the_blocks() {
    for version in 1..=6 {
        for cut in [None, Some(0), Some(40), Some(60)] {
            let bucket = Bucket::in_memory();
            let before = six_flushes(&bucket).await;
            bucket.delete(&format!("tenants/t/catalog/checkpoints/{:020}.json", 4)).await.unwrap();
            let whole = bucket.get(&key(version)).await.unwrap();
            bucket.delete(&key(version)).await.unwrap();
            if let Some(cut) = cut {
                let mut damaged = whole.to_vec();
                if cut == 0 {
                    damaged[whole.len() / 2] ^= 1;
                } else {
                    damaged.truncate(cut);
                }
                bucket.put(&key(version), damaged.into()).await.unwrap();
            }
            // If the last commit is deleted, only its block remains as evidence, and only the log's owner may decide about it.
            let is_gone = version == 6 && cut.is_none();
            let catalog = store_on(&bucket, SystemClock::shared());
            let state = catalog.load(&tenant()).await.unwrap();
            assert_eq!((state.blocks.len(), state.last_flushed_segment(LOG)), if is_gone { (5, 5) } else { (6, 6) });
            assert_eq!(catalog.list_uncommitted_uploads(&tenant(), &state).await.unwrap().len(), usize::from(is_gone));
            assert!(state.lost.is_empty(), "{version} {cut:?}: {:?}", state.lost);
            if !is_gone {
                assert_eq!(state.blocks, before.blocks, "{version} {cut:?}");
                assert_eq!(store_on(&bucket, SystemClock::shared()).load(&tenant()).await.unwrap(), state);
                // The chain continues, both for the process that saw the damage and for a new one.
                flushed(&catalog, 6, 7).await;
                let fresh = store_on(&bucket, SystemClock::shared()).load(&tenant()).await.unwrap();
                assert_eq!((fresh.version, fresh.last_flushed_segment(LOG)), (state.version + 1, 7));
            }
        }
    }
}

#[tokio::test]
async fn what_no_block_holds_is_noted_as_lost() {
    let bucket = Bucket::in_memory();
    let before = six_flushes(&bucket).await;
    bucket.delete(&format!("tenants/t/catalog/checkpoints/{:020}.json", 4)).await.unwrap();
    bucket.delete(&key(3)).await.unwrap();
    let third = before.blocks.values().find(|meta| meta.log_ranges[0].from == 2).unwrap();
    bucket.delete(&format!("tenants/t/blocks/{}/block.json", third.ulid)).await.unwrap();
    for _ in 0..2 {
        let state = store_on(&bucket, SystemClock::shared()).load(&tenant()).await.unwrap();
        assert_eq!(state.lost, [WriteAheadLogRange::new(LOG, 2, 3)]);
        assert_eq!((state.blocks.len(), state.last_flushed_segment(LOG)), (5, 6));
    }
}

/// The only checkpoint is unreadable and the commits below it are deleted, so the state must come from the blocks.
#[tokio::test]
async fn a_catalog_without_a_beginning_is_built_from_the_blocks() {
    let bucket = Bucket::in_memory();
    let before = six_flushes(&bucket).await;
    bucket.put(&format!("tenants/t/catalog/checkpoints/{:020}.json", 4), Bytes::from_static(b"[]")).await.unwrap();
    for version in 1..=4 {
        bucket.delete(&key(version)).await.unwrap();
    }
    let state = store_on(&bucket, SystemClock::shared()).load(&tenant()).await.unwrap();
    assert_eq!((&state.blocks, &state.covered), (&before.blocks, &before.covered));
    assert!(state.version > before.version);
}

#[tokio::test]
async fn a_broken_checkpoint_is_skipped() {
    let bucket = Bucket::in_memory();
    let catalog = store_on(&bucket, SystemClock::shared());
    for step in 0..9 {
        flushed(&catalog, step, step + 1).await;
    }
    bucket.put(&format!("tenants/t/catalog/checkpoints/{:020}.json", 8), Bytes::from_static(b"[]")).await.unwrap();
    let loaded = store_on(&bucket, SystemClock::shared()).load(&tenant()).await.unwrap();
    assert_eq!(loaded, catalog.load(&tenant()).await.unwrap());
}

#[tokio::test]
async fn a_late_block_lies_below_the_floor_and_is_built_again() {
    let bucket = Bucket::in_memory();
    let clock = FakeClock::at_unix_nanos(1_700_000_000_000_000_000);
    let catalog = store_on(&bucket, clock.to_shared_clock());
    let late = flush(&catalog, &CatalogState::default(), 0, 10);
    let folder = format!("tenants/t/blocks/{}/", late.add[0].ulid);
    bucket.put(&format!("{folder}series.parquet"), Bytes::from_static(b"x")).await.unwrap();
    clock.advance(Duration::from_secs(25 * 3600));
    assert_eq!(
        catalog.sweep_garbage(&tenant()).await.unwrap(),
        GarbageCollectionReport::default(),
        "the grace begins when it is seen"
    );
    clock.advance(Duration::from_secs(24 * 3600));
    let report = catalog.sweep_garbage(&tenant()).await.unwrap();
    assert_eq!(report, GarbageCollectionReport { orphans: 1, ..GarbageCollectionReport::default() });
    assert!(bucket.list("tenants/t/blocks/").await.unwrap().is_empty());
    let outcome = catalog.commit(&tenant(), late).await.unwrap();
    assert!(matches!(outcome, CatalogCommitOutcome::Invalid { why: InvalidCommitError::BelowFloor { .. }, .. }));
    // Even if the clock is set far back, new ids are above the floor.
    clock.jump_to_unix_nanos(1_600_000_000_000_000_000);
    let state = catalog.load(&tenant()).await.unwrap();
    assert!(catalog.generate_block_id(&state) > state.floor);
    flushed(&catalog, 0, 10).await;
}

#[tokio::test]
async fn removed_blocks_stay_for_a_while_and_live_ones_stay() {
    let bucket = Bucket::in_memory();
    let clock = FakeClock::at_unix_nanos(1_700_000_000_000_000_000);
    let catalog = store_on(&bucket, clock.to_shared_clock());
    flushed(&catalog, 0, 10).await;
    let state = flushed(&catalog, 10, 20).await;
    for block in state.blocks.keys() {
        bucket.put(&format!("tenants/t/blocks/{block}/block.json"), Bytes::from_static(b"{}")).await.unwrap();
    }
    let old = state.blocks.values().find(|meta| meta.max_time_ns < 15).unwrap().ulid;
    let retention = Commit { remove: vec![old], ..Commit::default() };
    let outcome = catalog.commit(&tenant(), retention.clone()).await.unwrap();
    assert_eq!(outcome.state().blocks.len(), 1);
    let again = catalog.commit(&tenant(), retention).await.unwrap();
    assert_eq!(again.state().version, outcome.state().version, "{again:?}");
    clock.advance(Duration::from_secs(3600));
    assert_eq!(catalog.sweep_garbage(&tenant()).await.unwrap(), GarbageCollectionReport::default());
    clock.advance(Duration::from_secs(3600));
    assert_eq!(catalog.sweep_garbage(&tenant()).await.unwrap().removed, 1);
    let state = catalog.load(&tenant()).await.unwrap();
    assert!(state.removed.is_empty());
    clock.advance(Duration::from_secs(48 * 3600));
    assert_eq!(catalog.sweep_garbage(&tenant()).await.unwrap().orphans, 0);
    assert_eq!(bucket.list("tenants/t/blocks/").await.unwrap().len(), 1);
}

#[tokio::test]
async fn old_commits_go_and_a_sleeper_starts_anew() {
    let bucket = Bucket::in_memory();
    // The in-memory store timestamps objects with the system clock.
    let clock = FakeClock::at_unix_nanos(SystemClock::shared().unix_nanos());
    let catalog = store_on(&bucket, clock.to_shared_clock());
    let sleeper = store_on(&bucket, clock.to_shared_clock());
    flushed(&catalog, 0, 1).await;
    assert_eq!(sleeper.load(&tenant()).await.unwrap().version, 1);
    for step in 1..13 {
        flushed(&catalog, step, step + 1).await;
    }
    assert_eq!(catalog.sweep_garbage(&tenant()).await.unwrap().commits, 0, "too young");
    clock.advance(Duration::from_secs(3 * 3600));
    // There are checkpoints at 4, 8 and 12. Everything up to version 8 is deleted, except for checkpoint 8.
    assert_eq!(catalog.sweep_garbage(&tenant()).await.unwrap().commits, 9);
    // Version 2 has been deleted, so its key is free again. The suspended writer must still commit at the end of the
    // chain.
    let late = flush(&sleeper, &sleeper.cached_state(&tenant()).unwrap(), 13, 14);
    let outcome = sleeper.commit(&tenant(), late).await.unwrap();
    assert!(matches!(&outcome, CatalogCommitOutcome::Committed(state) if state.version == 14), "{outcome:?}");
    assert_eq!(store_on(&bucket, clock.to_shared_clock()).load(&tenant()).await.unwrap().last_flushed_segment(LOG), 14);
}

#[tokio::test]
async fn watermarks_of_gone_logs_leave() {
    let bucket = Bucket::in_memory();
    let catalog = store_on(&bucket, SystemClock::shared());
    flushed(&catalog, 0, 10).await;
    let drop_logs = vec![LOG.to_owned(), "unknown/log".to_owned()];
    catalog.commit(&tenant(), Commit { drop_logs, ..Commit::default() }).await.unwrap();
    assert!(catalog.load(&tenant()).await.unwrap().covered.is_empty());
}

#[tokio::test]
async fn confirming_costs_one_request() {
    let bucket = Bucket::in_memory();
    let registry = Registry::new();
    let catalog = CatalogStore::new(bucket, SystemClock::shared(), CatalogConfig::default(), &registry);
    flushed(&catalog, 0, 1).await;
    for _ in 0..10 {
        catalog.load(&tenant()).await.unwrap();
    }
    let listings =
        registry.gather().into_iter().find(|family| family.name() == "flamelake_catalog_listings_total").unwrap();
    assert_eq!(listings.get_metric()[0].get_counter().get_value() as u64, 1, "listed once, when the tenant was met");
}

#[tokio::test]
async fn memory_is_bounded() {
    let bucket = Bucket::in_memory();
    let config = CatalogConfig { cached_tenants_max: 3, ..CatalogConfig::default() };
    let catalog = CatalogStore::new(bucket, SystemClock::shared(), config, &Registry::new());
    let tenants: Vec<_> = (0..10).map(|number| TenantId::parse(&format!("t{number}")).unwrap()).collect();
    for tenant in &tenants {
        catalog.load(tenant).await.unwrap();
    }
    assert_eq!(tenants.iter().filter(|tenant| catalog.cached_state(tenant).is_some()).count(), 3);
}

#[tokio::test(start_paused = true)]
#[expect(clippy::disallowed_methods, reason = "tokio's clock is paused and moves by itself")]
async fn a_catalog_that_was_never_read_takes_two_rounds() {
    const LATENCY: Duration = Duration::from_millis(30);
    let (bucket, faults) = faulty_bucket();
    let open = || CatalogStore::new(bucket.clone(), SystemClock::shared(), CatalogConfig::default(), &Registry::new());
    let writer = open();
    let reader = open();
    for at in 0..100 {
        flushed(&writer, at, at + 1).await;
    }
    for operation in [StorageOperation::List, StorageOperation::Get] {
        faults.inject_for_matching_keys(operation, "", 0, 10_000, StorageFault::Delay(LATENCY));
    }
    let rounds = async |catalog: &CatalogStore, version: u64| {
        let started = tokio::time::Instant::now();
        assert_eq!(catalog.load(&tenant()).await.unwrap().version, version);
        started.elapsed().as_millis() / LATENCY.as_millis()
    };
    assert_eq!(rounds(&reader, 100).await, 2, "the listing, and all that it names");
    assert_eq!(rounds(&reader, 100).await, 1, "nothing new");
    for at in 100..130 {
        flushed(&writer, at, at + 1).await;
    }
    assert_eq!(rounds(&reader, 130).await, 5, "1, 2, 4, 8, and 16 with the question for more");
}

#[tokio::test]
async fn the_newest_blocks_are_those_with_the_newest_profiles() {
    let bucket = Bucket::in_memory();
    let catalog = store_on(&bucket, SystemClock::shared());
    let mut blocks = Vec::new();
    for at in 0..6 {
        let state = flushed(&catalog, at, at + 1).await;
        let newest = state.blocks.values().max_by_key(|block| block.max_time_ns).unwrap();
        blocks.push((tenant(), newest.ulid));
    }
    blocks.reverse();
    let another = store_on(&bucket, SystemClock::shared());
    assert_eq!(another.newest_blocks(4, |_| true).await.unwrap(), blocks[..4]);
    let (_, not_ours) = blocks.remove(1);
    assert_eq!(another.newest_blocks(100, |block| block != not_ours).await.unwrap(), blocks);
}
