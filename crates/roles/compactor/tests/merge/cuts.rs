//! Tests blocks that are cut by time: query results, deletes and catalog repairs.

use flamelake_compactor::{DeleteRequest, MergeInputs, MergeTask};
use flamelake_model::TimestampMs;
use flamelake_object_storage::faulty::{StorageFault, StorageOperation};

use crate::deletes::finish;
use crate::shards::{blocks, expect_no_garbage, world_with_blocks};
use crate::world::{START_MS, World};

/// Cuts all blocks into three. The rows span one minute, so the first and the last of the five periods are empty.
async fn cut(world: &World) -> bool {
    let state = world.state().await;
    let cuts = [-5, 20, 40, 70].map(|second| (START_MS + second * 1000) * 1_000_000).to_vec();
    let task = MergeTask { cuts, ..MergeInputs { level: 1, blocks: state.blocks.keys().copied().collect() }.into() };
    world.compactor.try_run_merge_task(&world.tenant, &state, &task).await.is_ok()
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_cut_changes_no_answer_even_if_it_is_interrupted_and_the_catalog_is_lost() {
    let world = world_with_blocks(&blocks("a_cut_changes_no_answer", 2)).await;
    let before = world.some_answers().await;
    world.faults.inject_for_matching_keys(StorageOperation::Put, "block.json", 1, 1, StorageFault::Fail);
    assert!(!cut(&world).await);
    world.lose_catalog().await;
    assert_eq!(world.some_answers().await, before);
    // Run a sweep, as the next cleanup would, so that the compactor notices the catalog repair.
    world.catalog.sweep_garbage(&world.tenant).await.unwrap();
    world.upgrade().await;
    assert!(cut(&world).await);
    for _ in 0..2 {
        assert_eq!((world.state().await.format, world.state().await.blocks.len()), (3, 3));
        assert_eq!(world.some_answers().await, before);
        world.lose_catalog().await;
    }
    world.catalog.sweep_garbage(&world.tenant).await.unwrap();
    world.merge_all().await;
    assert!(world.state().await.blocks.values().all(|meta| meta.version == 2 && meta.log_ranges.len() == 1));
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_delete_that_empties_one_period_spares_the_others() {
    let blocks = blocks("a_delete_that_empties_one_period", 2);
    let whole = world_with_blocks(&blocks).await;
    let world = world_with_blocks(&blocks).await;
    assert!(cut(&world).await);
    let request = DeleteRequest::parse("{}", None, None, Some(TimestampMs(START_MS + 25_000))).unwrap();
    for world in [&whole, &world] {
        let id = world.compactor.create_delete_request(&world.tenant, &request).await.unwrap().id;
        world.compactor.process_tenant_deletes(&world.tenant).await.unwrap();
        world.lose_catalog().await;
        finish(world, id).await;
    }
    expect_no_garbage(&world).await;
    assert_eq!((world.state().await.blocks.len(), world.some_answers().await), (2, whole.some_answers().await));
}
