//! Tests catalogs of format 2: the upgrade to that format, splitting into shards, sharing merges among compactors, and deletes, retention
//! and repair of sharded blocks.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::sync::atomic::{AtomicU32, Ordering};
use std::time::Duration;

use flamelake_catalog::{CatalogState, Shard, Ulid};
use flamelake_compactor::{
    Compactor, CompactorConfig, CompactorIndexAndCount, DeleteRequest, MergeInputs, MergeOutcome, MergeTask,
    SingleCompactorOwnership, TenantOwnership,
};
use flamelake_config::Limits;
use flamelake_model::TenantId;
use flamelake_object_storage::faulty::{StorageFault, StorageOperation};
use flamelake_testkit::seeded_rng;

use crate::check;
use crate::deletes::{KIND, LONG, POD, finish, range, request};
use crate::world::{Rows, World, block_of_many, remove_matching_rows};

const MINUTE: Duration = Duration::from_secs(60);
/// More services than a block's catalog entry lists by name.
const SERVICES: [&str; 20] =
    ["a", "b", "c", "d", "e", "f", "g", "h", "i", "j", "k", "l", "m", "n", "o", "p", "q", "r", "s", "t"];

pub(crate) fn blocks(seed: &str, count: usize) -> Vec<Vec<Rows>> {
    let mut rng = seeded_rng(seed);
    (0..count).map(|_| block_of_many(&SERVICES, &mut rng)).collect()
}

/// Creates a tenant whose blocks were written in format 1, and whose catalog was then upgraded to format 2.
pub(crate) async fn world_with_blocks(blocks: &[Vec<Rows>]) -> World {
    let world = World::new(1 << 30);
    for block in blocks {
        world.add(block.clone(), 0).await;
    }
    world.upgrade().await;
    world
}

/// A compactor that divides the services among 8 shards.
fn compactor(world: &World, ownership: impl TenantOwnership + 'static) -> Compactor {
    let config = CompactorConfig { block_services_max: 12, blocks_per_merge_max: 2, ..CompactorConfig::default() };
    let limits = Limits { retention_period: Duration::from_secs(86_400), ..Limits::default() };
    world.another_compactor(config, Arc::new(ownership), Arc::new(Arc::new(limits)))
}

fn split(state: &CatalogState, split_bits: u8) -> MergeTask {
    MergeTask { split_bits, ..MergeInputs { level: 1, blocks: state.blocks.keys().copied().collect() }.into() }
}

fn shards(state: &CatalogState) -> Vec<Shard> {
    let mut shards: Vec<Shard> = state.blocks.values().map(|meta| meta.shard).collect();
    shards.sort();
    shards
}

/// Sweeps until all grace periods have passed, and checks that exactly the live blocks have files.
pub(crate) async fn expect_no_garbage(world: &World) {
    for _ in 0..3 {
        world.sweep_after(LONG).await;
    }
    let stored = world.bucket.list_folders("tenants/t/blocks/").await.unwrap();
    assert_eq!(stored, world.state().await.blocks.keys().map(Ulid::to_string).collect::<Vec<_>>());
}

#[tokio::test]
async fn the_format_switches_when_all_members_have_been_new_for_the_delay() {
    let world = World::new(1 << 30);
    let format = Arc::new(AtomicU32::new(1));
    for block in blocks("the_format_switches", 2) {
        world.add(block, 0).await;
    }
    let compactor = world.compactor_with_cluster_format(&format);
    let before = world.some_answers().await;
    // A rollback of one member starts the delay again.
    for (common, minutes, expected) in
        [(1, 0, 1), (1, 90, 1), (2, 1, 1), (2, 50, 1), (1, 1, 1), (2, 50, 1), (2, 59, 1), (2, 2, 2), (1, 1, 2)]
    {
        format.store(common, Ordering::Relaxed);
        world.advance(minutes * MINUTE);
        compactor.compact_all_owned_tenants().await;
        let state = world.state().await;
        let block = state.blocks.values().next().unwrap();
        assert_eq!(
            (state.format, block.summary.is_some()),
            (expected, expected == 2),
            "{common} after {minutes} minutes"
        );
        assert_eq!((block.version, block.service_count()), (1, SERVICES.len()), "merged before the switch");
    }
    check(&world.some_answers().await, &before, "after the upgrade");
}

#[tokio::test]
async fn shards_give_the_same_answers_and_hold_repeated_pushes_once() {
    let blocks = blocks("shards_give_the_same_answers", 3);
    let once = world_with_blocks(&blocks).await.some_answers().await;
    let world = world_with_blocks(&blocks).await;
    let compactor = compactor(&world, SingleCompactorOwnership);
    compactor.compact_all_owned_tenants().await;
    check(&world.some_answers().await, &once, "in shards");
    // The duplicate block arrives after the original has already been split into shards.
    world.add(blocks[0].clone(), 0).await;
    assert_ne!(world.some_answers().await, once);
    world.advance(MINUTE);
    compactor.compact_tenant(&world.tenant).await.unwrap();
    check(&world.some_answers().await, &once, "without the copy");
    let state = world.state().await;
    assert_eq!(shards(&state), Shard::ALL_SERVICES.split(3).collect::<Vec<_>>());
    assert_eq!(state.blocks.values().map(|meta| meta.partition_count()).sum::<usize>(), SERVICES.len());

    compactor.compact_all_owned_tenants().await;
    let list = world.bucket.get("tenants/t/live/blocks.json").await.unwrap();
    let lines = serde_json::Deserializer::from_slice(&list).into_iter::<serde_json::Value>();
    let listed: Vec<String> = lines.map(|line| line.unwrap()["block"].as_str().unwrap().to_owned()).collect();
    let with_rows = state.blocks.values().filter(|meta| meta.profile_count() > 0);
    assert_eq!(listed, with_rows.map(|meta| meta.ulid.to_string()).collect::<Vec<_>>());
}

#[derive(Debug)]
struct OneOfThree(usize);

impl TenantOwnership for OneOfThree {
    fn owns(&self, _: &TenantId) -> bool {
        self.0 == 0
    }

    fn position(&self) -> Option<CompactorIndexAndCount> {
        Some(CompactorIndexAndCount { index: self.0, count: 3 })
    }
}

#[tokio::test]
async fn compactors_share_a_tenant_and_take_over_from_one_that_is_stuck() {
    for working in [3, 2] {
        let world = world_with_blocks(&blocks("compactors_share_a_tenant", 4)).await;
        let before = world.some_answers().await;
        let compactors = [0, 1, 2].map(|index| compactor(&world, OneOfThree(index)));
        let mut has_merged = BTreeSet::new();
        for _ in 0..30 {
            for (index, compactor) in compactors.iter().enumerate().take(working) {
                let version = world.state().await.version;
                compactor.compact_all_owned_tenants().await;
                has_merged.extend((world.state().await.version > version).then_some(index));
            }
            // Hours of simulated time are needed only when a compactor is stuck and its jobs must be taken over.
            world.advance(if working == 3 { MINUTE } else { 61 * MINUTE });
        }
        assert_eq!((has_merged.len(), world.state().await.blocks.len()), (working, 8));
        assert!(world.bucket.list("shared-merges/").await.unwrap().is_empty());
        check(&world.some_answers().await, &before, "after shared merges");
    }
}

#[tokio::test]
async fn a_split_that_fails_at_any_write_loses_and_doubles_nothing_even_without_the_catalog() {
    let blocks = blocks("a_split_that_fails", 2);
    for (operation, skip) in
        [0, 9, 10, 19].map(|skip| (StorageOperation::Put, skip)).into_iter().chain([(StorageOperation::Create, 0)])
    {
        let world = world_with_blocks(&blocks).await;
        let state = world.state().await;
        let before = world.some_answers().await;
        world.faults.inject_for_matching_keys(
            operation,
            "",
            skip,
            if operation == StorageOperation::Put { 1 } else { 5 },
            StorageFault::Fail,
        );
        assert!(
            world.compactor.try_run_merge_task(&world.tenant, &state, &split(&state, 1)).await.is_err(),
            "{operation:?} {skip}"
        );
        world.faults.clear();
        check(&world.some_answers().await, &before, "after a failed split");
        world.lose_catalog().await;
        world.advance(LONG);
        check(&world.some_answers().await, &before, &format!("without the catalog, {operation:?} {skip}"));
        for _ in 0..3 {
            world.sweep_after(LONG).await;
        }
        // After a repair, a folder without `block.json` is kept for the operator. Complete shards of the failed split are destroyed.
        let files = world.bucket.list("tenants/t/blocks/").await.unwrap();
        assert_eq!(files.iter().filter(|file| file.key.ends_with("block.json")).count(), 2, "{operation:?} {skip}");
        check(&world.some_answers().await, &before, "after a sweep");
    }
}

#[tokio::test]
async fn empty_shards_are_blocks_and_a_lost_catalog_finds_all_shards() {
    let world = World::new(1 << 30);
    world.add(block_of_many(&SERVICES[..2], &mut seeded_rng("empty_shards")), 0).await;
    world.upgrade().await;
    let state = world.state().await;
    let before = world.answers().await;
    assert_eq!(
        world.compactor.try_run_merge_task(&world.tenant, &state, &split(&state, 2)).await.unwrap(),
        MergeOutcome::Committed
    );
    for when in ["beside their source", "alone"] {
        world.lose_catalog().await;
        let repaired = world.state().await;
        assert_eq!((repaired.format, shards(&repaired)), (2, Shard::ALL_SERVICES.split(2).collect()), "{when}");
        assert_eq!((&repaired.covered, &repaired.lost), (&state.covered, &state.lost));
        check(&world.answers().await, &before, when);
        expect_no_garbage(&world).await;
    }
}

#[tokio::test]
async fn a_delete_reaches_all_shards_and_survives_the_catalog() {
    let blocks = blocks("a_delete_reaches_all_shards", 2);
    let rest: Vec<Vec<Rows>> = blocks.iter().map(|block| remove_matching_rows(block, KIND, POD, &range()).0).collect();
    let expected = world_with_blocks(&rest).await.some_answers().await;
    // Cover three cases: no split, a split that commits before the delete's rewrite, and a split that comes too late.
    for (splits_before, splits_after) in [(false, false), (true, false), (false, true)] {
        let world = world_with_blocks(&blocks).await;
        let old = world.state().await;
        let status = world.compactor.create_delete_request(&world.tenant, &request()).await.unwrap();
        if splits_before {
            assert_eq!(
                world.compactor.try_run_merge_task(&world.tenant, &old, &split(&old, 2)).await.unwrap(),
                MergeOutcome::Committed
            );
        }
        world.compactor.process_tenant_deletes(&world.tenant).await.unwrap();
        if splits_after {
            assert_eq!(
                world.compactor.try_run_merge_task(&world.tenant, &old, &split(&old, 2)).await.unwrap(),
                MergeOutcome::Conflict
            );
        }
        world.lose_catalog().await;
        world.advance(LONG);
        // After the repair, the shards of the late split can be live for a moment. The delete finds them through their source blocks.
        world.compactor.process_tenant_deletes(&world.tenant).await.unwrap();
        check(&world.some_answers().await, &expected, "without the catalog");
        finish(&world, status.id).await;
        expect_no_garbage(&world).await;
        check(&world.some_answers().await, &expected, "after the receipt");
    }
}

#[tokio::test]
async fn an_emptied_shard_stays_empty_and_the_others_expire() {
    let world = world_with_blocks(&blocks("an_emptied_shard", 2)).await;
    let state = world.state().await;
    assert_eq!(
        world.compactor.try_run_merge_task(&world.tenant, &state, &split(&state, 1)).await.unwrap(),
        MergeOutcome::Committed
    );
    let first = Shard::new(1, 0).unwrap();
    let second = Shard::new(1, 1).unwrap();
    let names: Vec<&str> = SERVICES.into_iter().filter(|name| first.contains(Shard::for_service(name))).collect();
    let request = DeleteRequest::parse(&format!("{{service_name=~{:?}}}", names.join("|")), None, None, None).unwrap();
    let status = world.compactor.create_delete_request(&world.tenant, &request).await.unwrap();
    world.compactor.process_tenant_deletes(&world.tenant).await.unwrap();
    world.lose_catalog().await;
    assert_eq!(shards(&*world.state().await), [second], "the sources still have files, and do not come back");
    finish(&world, status.id).await;

    let compactor = compactor(&world, SingleCompactorOwnership);
    for live in [1, 1, 0] {
        compactor.clean_up_all_tenants().await;
        assert_eq!(world.state().await.blocks.len(), live, "the grace period is two days");
        world.advance(LONG);
    }
    expect_no_garbage(&world).await;
}
