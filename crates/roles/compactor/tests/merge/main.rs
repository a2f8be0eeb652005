//! Tests that merging loses no profile, counts none twice and changes no query result (promises P1, P2 and P8). This must hold for any
//! order of merges, and wherever a merge is interrupted.
#![allow(missing_docs)]

mod cuts;
mod deletes;
mod marks;
mod rounds;
mod shards;
mod unknown_data;
mod world;

use std::time::Duration;

use flamelake_compactor::{MergeInputs, MergeOutcome};
use flamelake_object_storage::faulty::{StorageFault, StorageOperation};
use flamelake_testkit::seeded_rng;
use rand::RngExt;
use rand::seq::SliceRandom;

use crate::world::{World, block_of_many, random_block};

/// Compares answers and shows only the differences, because the full answers would fill the screen.
#[track_caller]
fn check(now: &[String], before: &[String], when: &str) {
    let missing = |from: &[String], all: &[String]| from.iter().filter(|line| !all.contains(line)).cloned().collect();
    let new: Vec<String> = missing(now, before);
    let gone: Vec<String> = missing(before, now);
    assert_eq!((new, gone), (Vec::new(), Vec::new()), "unexpected and missing answers {when}");
    assert_eq!(now.len(), before.len(), "{when}");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn any_merges_give_the_same_answers() {
    let mut rng = seeded_rng("any_merges_give_the_same_answers");
    for memory_bytes_max in [64, 4_000, 32_000, 1 << 30, 1 << 30] {
        let world = World::new(memory_bytes_max);
        for _ in 0..rng.random_range(2..8) {
            world.add(random_block(&mut rng), 0).await;
        }
        let before = world.answers().await;
        assert!(before.len() > 300, "the test data gives too few answers");
        loop {
            let state = world.state().await;
            let mut live: Vec<_> = state.blocks.keys().copied().collect();
            live.shuffle(&mut rng);
            if live.len() < 2 {
                break;
            }
            let count = rng.random_range(2..=live.len());
            let blocks: Vec<_> = live.iter().take(count).copied().collect();
            let level = blocks.iter().map(|block| state.blocks[block].level).max().unwrap() + 1;
            assert_eq!(
                world
                    .compactor
                    .try_merge_into_one_block(&world.tenant, &state, &MergeInputs { level, blocks })
                    .await
                    .unwrap(),
                MergeOutcome::Committed
            );
            assert_eq!(world.state().await.covered, state.covered);
            check(&world.answers().await, &before, "after a merge");
        }
        let state = world.state().await;
        let (_, last) = state.blocks.first_key_value().unwrap();
        assert_eq!(
            last.log_ranges.len(),
            1,
            "blocks from one log must merge into one log range: {:?}",
            last.log_ranges
        );
    }
}

#[tokio::test]
async fn a_service_with_more_rows_than_fit_into_memory_is_still_one_partition() {
    const ROWS_BYTES_MAX: u64 = 12_000;
    let mut rng = seeded_rng("a_service_with_more_rows");
    let world = World::new(8 * ROWS_BYTES_MAX);
    // Rows take 80 bytes per profile and 24 per sample.
    let mut bytes = 0;
    let mut blocks = Vec::new();
    while bytes <= 2 * ROWS_BYTES_MAX {
        world.add(block_of_many(&["api"], &mut rng), 0).await;
        let state = world.state().await;
        blocks = state.blocks.keys().copied().collect();
        let partitions = state.blocks.values().flat_map(|block| block.partitions.clone());
        bytes = partitions.map(|partition| 80 * partition.profiles + 24 * partition.samples).sum();
    }
    let before = world.answers().await;
    let state = world.state().await;
    assert_eq!(
        world
            .compactor
            .try_merge_into_one_block(&world.tenant, &state, &MergeInputs { level: 1, blocks })
            .await
            .unwrap(),
        MergeOutcome::Committed
    );
    let state = world.state().await;
    assert_eq!(state.blocks.values().map(|block| block.partitions.len()).collect::<Vec<_>>(), [1]);
    check(&world.answers().await, &before, "after a merge");
}

/// On a high-latency bucket, every thousand sequential requests would add half a minute to a merge.
#[tokio::test]
async fn a_merge_asks_the_bucket_as_often_whatever_the_number_of_services() {
    let mut rng = seeded_rng("a_merge_asks_the_bucket_as_often_whatever_the_number_of_services");
    const SERVICES: [&str; 6] = ["api", "cart", "db", "queue", "search", "web"];
    let mut gets = Vec::new();
    for services in [&SERVICES[..1], &SERVICES] {
        let world = World::new(1 << 30);
        for _ in 0..3 {
            world.add(block_of_many(services, &mut rng), 0).await;
        }
        let before = world.answers().await;
        let asked = world.gets();
        world.merge_all().await;
        gets.push(world.gets() - asked);
        check(&world.answers().await, &before, "after a merge");
    }
    assert_eq!(gets[0], gets[1], "requests for one service and for six");
}

#[tokio::test]
async fn what_two_ingesters_stored_is_kept_once() {
    let mut rng = seeded_rng("what_two_ingesters_stored_is_kept_once");
    let one = random_block(&mut rng);
    let two = random_block(&mut rng);
    let three = random_block(&mut rng);
    let world = World::new(1 << 30);
    world.add(one.clone(), 0).await;
    world.add(two.clone(), 0).await;
    let once = world.answers().await;
    world.add(three.clone(), 0).await;
    let with_late = world.answers().await;
    // With little memory, every series is split by time.
    for memory_bytes_max in [64, 1 << 30] {
        let again = World::new(memory_bytes_max);
        again.add([one.clone(), two.clone()].concat(), 0).await;
        again.add(two.clone(), 0).await;
        again.add(one.clone(), 0).await;
        assert_ne!(again.answers().await, once);
        again.merge_all().await;
        check(&again.answers().await, &once, "without duplicates");
        // A late block is merged in unchanged.
        again.add(three.clone(), 0).await;
        again.merge_all().await;
        check(&again.answers().await, &with_late, "with a late block");
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_failure_at_any_write_loses_and_doubles_nothing() {
    let mut rng = seeded_rng("a_failure_at_any_write_loses_and_doubles_nothing");
    for (operation, writes) in [(StorageOperation::Put, 8), (StorageOperation::Create, 1)] {
        for skip in 0..writes {
            for fault in [StorageFault::Fail, StorageFault::LoseAnswer] {
                let world = World::new(1 << 30);
                for _ in 0..3 {
                    world.add(random_block(&mut rng), 0).await;
                }
                let before = world.answers().await;
                let times = if operation == StorageOperation::Create { 5 } else { 1 };
                world.faults.inject_for_matching_keys(operation, "", skip, times, fault.clone());
                // This may fail, or discover that the commit succeeded after all.
                let _ = world.compactor.compact_tenant(&world.tenant).await;
                world.faults.clear();
                check(&world.answers().await, &before, &format!("{operation:?} {skip} {fault:?}"));
                world.compactor.compact_tenant(&world.tenant).await.unwrap();
                check(&world.answers().await, &before, &format!("{operation:?} {skip} {fault:?}, then again"));
                assert_eq!(world.state().await.blocks.len(), 1);
            }
        }
    }
}

#[tokio::test(start_paused = true)]
async fn a_merge_dropped_at_any_write_loses_and_doubles_nothing() {
    let mut rng = seeded_rng("a_merge_dropped_at_any_write_loses_and_doubles_nothing");
    for (operation, skip) in (0..8).map(|skip| (StorageOperation::Put, skip)).chain([(StorageOperation::Create, 0)]) {
        let world = World::new(1 << 30);
        for _ in 0..3 {
            world.add(random_block(&mut rng), 0).await;
        }
        let before = world.answers().await;
        world.faults.inject_for_matching_keys(operation, "", skip, 1, StorageFault::Hang);
        // The paused clock advances only when the merge hangs.
        let dropped = tokio::time::timeout(Duration::from_secs(1), world.compactor.compact_tenant(&world.tenant)).await;
        assert!(dropped.is_err(), "{operation:?} {skip} hangs");
        check(&world.answers().await, &before, &format!("{operation:?} {skip}"));
        world.compactor.compact_tenant(&world.tenant).await.unwrap();
        check(&world.answers().await, &before, &format!("{operation:?} {skip}, then again"));
        assert_eq!(world.state().await.blocks.len(), 1);
    }
}

#[tokio::test]
async fn a_lost_race_deletes_nothing() {
    let mut rng = seeded_rng("a_lost_race_deletes_nothing");
    let world = World::new(1 << 30);
    for _ in 0..3 {
        world.add(random_block(&mut rng), 0).await;
    }
    let before = world.answers().await;
    let old = world.state().await;
    let ids: Vec<_> = old.blocks.keys().copied().collect();
    let job = |blocks: &[flamelake_catalog::Ulid]| MergeInputs { level: 1, blocks: blocks.to_vec() };
    assert_eq!(
        world.compactor.try_merge_into_one_block(&world.tenant, &old, &job(&ids[..2])).await.unwrap(),
        MergeOutcome::Committed
    );
    assert_eq!(
        world.compactor.try_merge_into_one_block(&world.tenant, &old, &job(&ids[1..])).await.unwrap(),
        MergeOutcome::Conflict
    );
    check(&world.answers().await, &before, "after a merge");
    assert_eq!(world.state().await.blocks.len(), 2);
}

#[tokio::test]
async fn a_damaged_block_is_excluded() {
    let mut rng = seeded_rng("a_damaged_block_is_excluded");
    let world = World::new(1 << 30);
    for _ in 0..4 {
        world.add(random_block(&mut rng), 0).await;
    }
    let damaged = *world.state().await.blocks.keys().nth(1).unwrap();
    let key = format!("tenants/{}/blocks/{damaged}/samples.parquet", world.tenant);
    let size = world.bucket.get(&key).await.unwrap().len();
    world.bucket.put(&key, vec![7; size].into()).await.unwrap();
    world.compactor.compact_all_owned_tenants().await;
    let state = world.state().await;
    assert_eq!(state.blocks.len(), 2);
    assert_eq!(state.blocks[&damaged].level, 0);
    let status = world.compactor.status();
    assert_eq!(status.excluded.iter().map(|it| &it.block).collect::<Vec<_>>(), [&damaged.to_string()]);
    assert!(status.merges.is_empty() && status.last_merge_round_ms == 0, "the round had a failure");
    world.compactor.compact_all_owned_tenants().await;
    assert!(world.compactor.status().last_merge_round_ms > 1_700_000_000_000);
}

#[tokio::test]
async fn tenants_are_never_mixed() {
    let mut rng = seeded_rng("tenants_are_never_mixed");
    let world = World::new(1 << 30);
    let other = world.with_tenant("other");
    for tenant in [&world, &other, &world, &other] {
        tenant.add(random_block(&mut rng), 0).await;
    }
    let before = (world.answers().await, other.answers().await);
    world.compactor.compact_all_owned_tenants().await;
    assert_eq!((world.state().await.blocks.len(), other.state().await.blocks.len()), (1, 1));
    check(&world.answers().await, &before.0, "of the first tenant");
    check(&other.answers().await, &before.1, "of the second tenant");
}

/// A block that was written from a log with missing segments lists log ranges whose rows it does not hold, so equal ranges do not prove
/// that two blocks are duplicates.
#[tokio::test]
async fn a_block_is_a_duplicate_by_its_profiles_and_not_only_by_its_ranges() {
    let mut rng = seeded_rng("a_block_is_a_duplicate_by_its_profiles");
    let world = World::new(1 << 30);
    let rows = random_block(&mut rng);
    world.add(rows.clone(), 0).await;
    let same = world.upload(&rows, 0, 0).await.ulid;
    let other = world.upload(&random_block(&mut rng), 0, 0).await.ulid;
    for _ in 0..3 {
        world.sweep_after(Duration::from_secs(25 * 3600)).await;
    }
    let stored = world.bucket.list_folders(&format!("tenants/{}/blocks/", world.tenant)).await.unwrap();
    assert!(!stored.contains(&same.to_string()) && stored.contains(&other.to_string()), "{stored:?}");
}
