//! Tests that after a delete, queries answer as if the rows had never existed and no stored copy remains, whatever fails along the way.

use std::sync::atomic::Ordering;
use std::time::Duration;

use flamelake_block::reader::BlockReader;
use flamelake_catalog::Ulid;
use flamelake_compactor::{DeleteRequest, MergeOutcome};
use flamelake_model::{TimeRange, TimestampMs};
use flamelake_object_storage::faulty::{StorageFault, StorageOperation};
use flamelake_testkit::seeded_rng;
use flamelake_wire::deletes::{DeleteRequestState, DeleteRequestStatus};
use rand::rngs::StdRng;

use crate::check;
use crate::world::{Rows, START_MS, TYPES, World, random_block, remove_matching_rows};

pub(crate) const KIND: &str = TYPES[0];
pub(crate) const POD: &str = "p1";
pub(crate) const LONG: Duration = Duration::from_secs(25 * 3600);

pub(crate) fn range() -> TimeRange {
    TimeRange::new(TimestampMs(START_MS + 10_000), TimestampMs(START_MS + 50_000)).unwrap()
}

pub(crate) fn request() -> DeleteRequest {
    let range = range();
    let selector = format!("{{pod={POD:?}}}");
    DeleteRequest::parse(&selector, Some(KIND), Some(range.start()), Some(range.end())).unwrap()
}

/// Returns random blocks, the answers of a tenant that never had the matching rows, and the numbers of profiles and samples to delete.
async fn blocks(rng: &mut StdRng, count: usize) -> (Vec<Vec<Rows>>, Vec<String>, (u64, u64)) {
    let blocks: Vec<Vec<Rows>> = (0..count).map(|_| random_block(rng)).collect();
    let rest = World::new(1 << 30);
    let mut gone = (0, 0);
    for block in &blocks {
        let (stays, profiles, samples) = remove_matching_rows(block, KIND, POD, &range());
        gone = (gone.0 + profiles, gone.1 + samples);
        if !stays.is_empty() {
            rest.add(stays, 0).await;
        }
    }
    (blocks, rest.answers().await, gone)
}

/// Advances the delete and sweeps until its receipt exists, and returns the final status.
pub(crate) async fn finish(world: &World, id: Ulid) -> DeleteRequestStatus {
    for _ in 0..10 {
        let left = world.compactor.process_tenant_deletes(&world.tenant).await.unwrap();
        let status = world.compactor.delete_request_status(&world.tenant, id).await.unwrap().unwrap();
        assert_eq!(left == 0, status.state == DeleteRequestState::Done);
        if left == 0 {
            return status;
        }
        assert_eq!(status.state, DeleteRequestState::Purging);
        world.sweep_after(LONG).await;
    }
    panic!("the delete is not done after 10 rounds");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn what_is_deleted_was_never_there() {
    let mut rng = seeded_rng("what_is_deleted_was_never_there");
    for memory_bytes_max in [64, 16_000, 1 << 30, 1 << 30] {
        let world = World::new(memory_bytes_max);
        let (blocks, expected, (profiles, samples)) = blocks(&mut rng, 5).await;
        for block in blocks {
            world.add(block, 0).await;
        }
        let old: Vec<Ulid> = world.state().await.blocks.keys().copied().collect();
        let status = world.compactor.create_delete_request(&world.tenant, &request()).await.unwrap();
        assert_eq!(status.state, DeleteRequestState::Rewriting);
        let status = finish(&world, status.id).await;
        check(&world.answers().await, &expected, "after a delete");
        let receipt = status.receipt.unwrap();
        assert_eq!((receipt.profiles, receipt.samples), (profiles, samples));
        assert!(receipt.kept.unwrap().contains("seven days"));
        // The files of all blocks that contained a match are gone.
        let live = world.state().await;
        let mut rewritten = 0;
        for block in old {
            let files = world.bucket.list(&format!("tenants/{}/blocks/{block}/", world.tenant)).await.unwrap();
            assert_eq!(files.is_empty(), !live.blocks.contains_key(&block));
            rewritten += u64::from(files.is_empty());
        }
        assert_eq!(receipt.blocks, rewritten);
        // Merging still works after the delete.
        world.compactor.compact_tenant(&world.tenant).await.unwrap();
        check(&world.answers().await, &expected, "after a merge");
    }
}

#[tokio::test]
async fn everything_of_a_tenant_goes_and_nothing_of_others() {
    let mut rng = seeded_rng("everything_of_a_tenant_goes_and_nothing_of_others");
    let world = World::new(1 << 30);
    let other = world.with_tenant("other");
    for tenant in [&world, &other, &world] {
        tenant.add(random_block(&mut rng), 0).await;
    }
    let before = other.answers().await;
    let all = DeleteRequest::parse("{}", None, None, None).unwrap();
    let status = world.compactor.create_delete_request(&world.tenant, &all).await.unwrap();
    finish(&world, status.id).await;
    assert!(world.state().await.blocks.is_empty());
    assert!(world.bucket.list(&format!("tenants/{}/blocks/", world.tenant)).await.unwrap().is_empty());
    check(&other.answers().await, &before, "of the other tenant");
    assert!(other.compactor.delete_request_status(&other.tenant, status.id).await.unwrap().is_none());
    assert!(other.compactor.list_delete_requests(&other.tenant, 10).await.unwrap().is_empty());
}

#[tokio::test]
async fn symbols_that_only_deleted_rows_used_go_too() {
    let mut rng = seeded_rng("symbols_that_only_deleted_rows_used_go_too");
    let world = World::new(1 << 30);
    let mut kept = Vec::new();
    for _ in 0..3 {
        let block = random_block(&mut rng);
        kept.push(remove_matching_rows(&block, KIND, POD, &range()).0);
        world.add(block, 0).await;
    }
    let status = world.compactor.create_delete_request(&world.tenant, &request()).await.unwrap();
    finish(&world, status.id).await;
    let fresh = World::new(1 << 30);
    for block in kept.into_iter().filter(|block| !block.is_empty()) {
        fresh.add(block, 0).await;
    }
    let rows = async |world: &World| {
        let mut counts = Vec::new();
        for block in world.state().await.blocks.keys() {
            let reader = BlockReader::open(world.bucket.clone(), &world.tenant, *block).await.unwrap();
            let tables = reader.meta().partitions.iter().map(|part| part.tables);
            counts.push(tables.map(|t| (t.series.count, t.stacks.count, t.functions.count)).collect::<Vec<_>>());
        }
        counts.sort();
        counts
    };
    assert_eq!(rows(&world).await, rows(&fresh).await);
}

#[tokio::test]
async fn what_is_pushed_after_the_fence_stays_and_is_not_merged_with_what_goes() {
    let mut rng = seeded_rng("what_is_pushed_after_the_fence_stays");
    let world = World::new(1 << 30);
    let (old, _, _) = blocks(&mut rng, 3).await;
    for block in old {
        world.add(block, 0).await;
    }
    // Nothing is merged while a delete has no fence.
    world.ingester.is_dead.store(true, Ordering::Relaxed);
    let status = world.compactor.create_delete_request(&world.tenant, &request()).await.unwrap();
    assert_eq!(status.state, DeleteRequestState::Accepted);
    assert_eq!(world.compactor.compact_tenant(&world.tenant).await.unwrap(), 0);
    assert!(world.compactor.process_tenant_deletes(&world.tenant).await.is_err());
    world.ingester.is_dead.store(false, Ordering::Relaxed);
    // Set the fence but fail the rewrite. Then add blocks and merge before the rewrite runs.
    world.faults.inject_for_matching_keys(StorageOperation::Put, "blocks/", 0, 1, StorageFault::Fail);
    let _ = world.compactor.process_tenant_deletes(&world.tenant).await;
    world.faults.clear();
    for _ in 0..2 {
        world.add(random_block(&mut rng), 0).await;
    }
    world.compactor.compact_tenant(&world.tenant).await.unwrap();
    finish(&world, status.id).await;
    // Rebuild the expected state: the first three blocks without the deleted rows, and the other two in full.
    let both = World::new(1 << 30);
    let mut rng = seeded_rng("what_is_pushed_after_the_fence_stays");
    for block in (0..3).map(|_| random_block(&mut rng)).collect::<Vec<_>>() {
        let stays = remove_matching_rows(&block, KIND, POD, &range()).0;
        if !stays.is_empty() {
            both.add(stays, 0).await;
        }
    }
    for _ in 0..2 {
        both.add(random_block(&mut rng), 0).await;
    }
    check(&world.answers().await, &both.answers().await, "with late rows");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_failure_at_any_write_of_a_delete_loses_and_doubles_nothing() {
    let mut rng = seeded_rng("a_failure_at_any_write_of_a_delete");
    for (operation, writes) in [(StorageOperation::Put, 19), (StorageOperation::Create, 7)] {
        for skip in 0..writes {
            for fault in [StorageFault::Fail, StorageFault::LoseAnswer] {
                let when = format!("{operation:?} {skip} {fault:?}");
                let world = World::new(1 << 30);
                let (blocks, expected, gone) = blocks(&mut rng, 2).await;
                for block in blocks {
                    world.add(block, 0).await;
                }
                world.faults.inject_for_matching_keys(operation, "", skip, 1, fault.clone());
                let created = world.compactor.create_delete_request(&world.tenant, &request()).await;
                let _ = world.compactor.process_tenant_deletes(&world.tenant).await;
                world.sweep_after(LONG).await;
                let _ = world.compactor.process_tenant_deletes(&world.tenant).await;
                world.faults.clear();
                let accepted = world.compactor.list_delete_requests(&world.tenant, 10).await.unwrap();
                // Even if the call failed, the delete may have been accepted.
                assert!(created.is_err() || accepted.len() == 1, "{when}");
                let id = match accepted.first() {
                    Some(status) => status.id,
                    None => world.compactor.create_delete_request(&world.tenant, &request()).await.unwrap().id,
                };
                let status = finish(&world, id).await;
                check(&world.answers().await, &expected, &when);
                let receipt = status.receipt.unwrap();
                assert_eq!((receipt.profiles, receipt.samples), gone, "{when}");
                let blocks = world.bucket.list_folders(&format!("tenants/{}/blocks/", world.tenant)).await.unwrap();
                assert_eq!(blocks.len(), world.state().await.blocks.len(), "{when}: only live blocks have files");
            }
        }
    }
}

#[tokio::test]
async fn a_merge_under_the_rewrite_hides_nothing() {
    let mut rng = seeded_rng("a_merge_under_the_rewrite_hides_nothing");
    let world = World::new(1 << 30);
    let (blocks, expected, _) = blocks(&mut rng, 3).await;
    for block in blocks {
        world.add(block, 0).await;
    }
    // This merge was planned before the delete, and commits after its fence.
    let before = world.state().await;
    let status = world.compactor.create_delete_request(&world.tenant, &request()).await.unwrap();
    let job = flamelake_compactor::MergeInputs { level: 1, blocks: before.blocks.keys().copied().take(2).collect() };
    assert_eq!(
        world.compactor.try_merge_into_one_block(&world.tenant, &before, &job).await.unwrap(),
        MergeOutcome::Committed
    );
    finish(&world, status.id).await;
    check(&world.answers().await, &expected, "after merge and delete");
}

/// The files of a merge's source blocks still exist and contain the deleted rows, so a catalog repair must not make them live again.
#[tokio::test]
async fn a_delete_survives_the_loss_of_the_catalog_and_the_restore_of_an_older_one() {
    let mut rng = seeded_rng("a_delete_survives_the_loss_of_the_catalog");
    for (deletes_all, restores) in [(false, false), (false, true), (true, false), (true, true)] {
        let when = format!("deletes all: {deletes_all}, restores: {restores}");
        let world = World::new(1 << 30);
        let (blocks, some_left, _) = blocks(&mut rng, 3).await;
        for block in blocks {
            world.add(block, 0).await;
        }
        let backup = world.lose_catalog().await;
        let restore = async || {
            for (key, bytes) in &backup {
                world.bucket.put(key, bytes.clone()).await.unwrap();
            }
        };
        restore().await;
        world.merge_all().await;
        let request = if deletes_all { DeleteRequest::parse("{}", None, None, None).unwrap() } else { request() };
        let expected = if deletes_all { World::new(1 << 30).answers().await } else { some_left };
        let id = world.compactor.create_delete_request(&world.tenant, &request).await.unwrap().id;
        assert_eq!(world.compactor.process_tenant_deletes(&world.tenant).await.unwrap(), 1);
        let covered = world.state().await.covered.clone();
        world.lose_catalog().await;
        if restores {
            restore().await;
            world.sweep_after(Duration::ZERO).await;
        }
        check(&world.answers().await, &expected, &when);
        world.sweep_after(Duration::ZERO).await;
        assert_eq!(world.state().await.covered, covered, "{when}: the rows must not be read from a log again");
        finish(&world, id).await;
        check(&world.answers().await, &expected, &when);
        let stored = world.bucket.list_folders(&format!("tenants/{}/blocks/", world.tenant)).await.unwrap();
        assert_eq!(stored.len(), usize::from(!deletes_all), "{when}");
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn old_blocks_that_are_restored_alone_give_back_only_what_was_not_deleted() {
    let (blocks, expected, _) = blocks(&mut seeded_rng("old_blocks_that_are_restored"), 4).await;
    let world = World::new(1 << 30);
    let mut old = Vec::new();
    for block in blocks {
        world.add(block, 0).await;
    }
    for entry in world.bucket.list("tenants/t/blocks/").await.unwrap() {
        old.push((world.bucket.get(&entry.key).await.unwrap(), entry.key));
    }
    // Merge and sweep first, so that the records of the delete do not mention the old blocks.
    world.merge_all().await;
    world.sweep_after(LONG).await;
    finish(&world, world.compactor.create_delete_request(&world.tenant, &request()).await.unwrap().id).await;
    for entry in world.bucket.list("tenants/t/blocks/").await.unwrap() {
        world.bucket.delete(&entry.key).await.unwrap();
    }
    world.lose_catalog().await;
    for (bytes, key) in old {
        world.bucket.put(&key, bytes).await.unwrap();
    }
    for _ in 0..3 {
        world.compactor.clean_up_all_tenants().await;
    }
    assert_eq!(world.answers().await, expected);
    crate::shards::expect_no_garbage(&world).await;
}
