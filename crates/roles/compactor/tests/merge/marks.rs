//! Tests that the compactor closes the catalog marks of ingesters that are gone, and leaves all other marks open.

use std::sync::atomic::Ordering;
use std::time::Duration;

use flamelake_block::meta::{BlockMeta, WriteAheadLogRange, add_checksum_to_json};
use flamelake_catalog::{CatalogConfig, CatalogStore, Commit, IngestersToQuery, Ulid, delete_objects};
use flamelake_runtime::clock::SystemClock;
use flamelake_testkit::seeded_rng;
use prometheus::Registry;

use crate::world::{World, random_block};

#[tokio::test]
async fn marks_stay_while_their_ingester_is_a_member_or_has_a_log() {
    let world = World::new(1 << 30);
    let catalog =
        CatalogStore::new(world.bucket.clone(), SystemClock::shared(), CatalogConfig::default(), &Registry::new());
    let marks = ["one/1", "gone/1", "forgotten/1"].map(|log| catalog.generate_mark(log));
    catalog.commit(&world.tenant, Commit::from_mark_changes(&marks, &[])).await.unwrap();
    world.bucket.put("log/forgotten/1/2", "rows".into()).await.unwrap();
    world.compactor.clean_up_all_tenants().await;
    assert_eq!(
        world.state().await.ingesters_with_unflushed_rows(),
        IngestersToQuery::Only(["forgotten", "one"].into())
    );
}

#[tokio::test]
async fn lost_marks_count_until_every_ingester_has_answered() {
    let world = World::new(1 << 30);
    world.add(random_block(&mut seeded_rng("lost_marks")), 0).await;
    world.advance(Duration::from_secs(3600));
    world.lose_catalog().await;
    world.ingester.is_dead.store(true, Ordering::Relaxed);
    world.compactor.clean_up_all_tenants().await;
    assert_eq!(world.state().await.ingesters_with_unflushed_rows(), IngestersToQuery::All);
    world.ingester.is_dead.store(false, Ordering::Relaxed);
    world.compactor.clean_up_all_tenants().await;
    assert_eq!(world.state().await.ingesters_with_unflushed_rows(), IngestersToQuery::Only([].into()));
}

#[tokio::test]
async fn a_watermark_goes_when_nothing_else_of_its_ingester_is_left() {
    let world = World::new(1 << 30);
    let covered = ["one/A", "gone/A", "recovering/A"].map(|log| (log.to_owned(), (0, 5))).into();
    world.catalog.commit(&world.tenant, Commit { covered, ..Commit::default() }).await.unwrap();
    world.bucket.put("log/recovering/A/00000000000000000005", "rows".into()).await.unwrap();
    world.compactor.clean_up_all_tenants().await;
    assert_eq!(world.state().await.covered.keys().collect::<Vec<_>>(), ["one/A", "recovering/A"]);
}

#[tokio::test]
async fn watermarks_stay_while_the_record_of_an_emptied_block_is_damaged() {
    let world = World::new(1 << 30);
    let covered = [("gone/A".to_owned(), (0, 5))].into();
    world.catalog.commit(&world.tenant, Commit { covered, ..Commit::default() }).await.unwrap();
    let folder = delete_objects::delete_requests_folder(&world.tenant);
    let id = Ulid::from_parts(1, 1);
    world
        .bucket
        .put(&format!("{folder}{id}/{}{id}.json", delete_objects::EMPTIED_BLOCK_RECORD_PREFIX), "{".into())
        .await
        .unwrap();
    world
        .catalog
        .prune_obsolete_watermarks(&world.tenant, &*world.state().await, &["one"].into(), i64::MAX)
        .await
        .unwrap();
    assert_eq!(world.state().await.last_flushed_segment("gone/A"), 5);
}

#[tokio::test]
async fn a_restore_can_continue_its_log_after_all_its_blocks_have_expired() {
    let world = World::new(1 << 30);
    let restore_log = format!("{}d/A", flamelake_catalog::BACKUP_RESTORE_LOG_NAME_PREFIX);
    let covered = [(restore_log.clone(), (0, 1)), ("gone/A".to_owned(), (0, 5))].into();
    world.catalog.commit(&world.tenant, Commit { covered, ..Commit::default() }).await.unwrap();
    world
        .catalog
        .prune_obsolete_watermarks(&world.tenant, &*world.state().await, &["one"].into(), i64::MAX)
        .await
        .unwrap();
    let state = world.state().await;
    assert_eq!(state.last_flushed_segment("gone/A"), 0);
    let next = Commit { covered: [(restore_log, (1, 2))].into(), ..Commit::default() };
    assert_eq!(state.check_commit(&next), Ok(()));
}

#[tokio::test]
async fn the_watermark_of_an_emptied_block_stays_until_its_rows_would_have_expired() {
    let world = World::new(1 << 30);
    let covered = [("gone/A".to_owned(), (0, 5))].into();
    world.catalog.commit(&world.tenant, Commit { covered, ..Commit::default() }).await.unwrap();
    let folder = delete_objects::delete_requests_folder(&world.tenant);
    let id = Ulid::from_parts(1000, 1);
    let block = BlockMeta { log_ranges: vec![WriteAheadLogRange::new("gone/A", 0, 5)].into(), ..BlockMeta::default() };
    let record =
        add_checksum_to_json(&serde_json::to_vec(&delete_objects::BlockEmptiedByDelete::new(&block, id)).unwrap());
    world
        .bucket
        .put(&format!("{folder}{id}/{}{id}.json", delete_objects::EMPTIED_BLOCK_RECORD_PREFIX), record.into())
        .await
        .unwrap();
    for (expired_ms, watermark) in [(1000, 5), (1001, 0)] {
        let state = world.state().await;
        world.catalog.prune_obsolete_watermarks(&world.tenant, &state, &["one"].into(), expired_ms).await.unwrap();
        assert_eq!(world.state().await.last_flushed_segment("gone/A"), watermark);
    }
}
