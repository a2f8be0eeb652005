//! Tests that the rounds of a compactor cost little for a tenant that does not change, and that its work is still done in time.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use flamelake_compactor::{Compactor, CompactorConfig, DeleteRequest, DeleteRequestFilter, TenantOwnership};
use flamelake_config::{Limits, LimitsSource};
use flamelake_model::TenantId;
use flamelake_object_storage::faulty::{StorageFault, StorageOperation};
use flamelake_testkit::seeded_rng;
use flamelake_wire::deletes::DeleteRequestState;

use crate::world::{World, random_block};

const HOUR: u64 = 60;
const DAY: u64 = 24 * HOUR;

/// Test settings that can change while a compactor runs: tenant ownership, ring membership and retention.
#[derive(Debug, Default)]
struct Switches {
    is_owned_by_another: AtomicBool,
    is_joining: AtomicBool,
    /// If true, the retention is one day, so all test blocks are expired. Otherwise blocks are kept for ever.
    is_retention_short: AtomicBool,
}

impl TenantOwnership for Switches {
    fn owns(&self, _: &TenantId) -> bool {
        self.is_ready() && !self.is_owned_by_another.load(Ordering::Relaxed)
    }

    fn is_ready(&self) -> bool {
        !self.is_joining.load(Ordering::Relaxed)
    }
}

impl LimitsSource for Switches {
    fn for_tenant(&self, _: &TenantId) -> Arc<Limits> {
        self.default_limits()
    }

    fn tenants_with_overrides(&self) -> Vec<TenantId> {
        Vec::new()
    }

    fn default_limits(&self) -> Arc<Limits> {
        let days = u64::from(self.is_retention_short.load(Ordering::Relaxed));
        Arc::new(Limits { retention_period: Duration::from_secs(days * DAY * 60), ..Limits::default() })
    }
}

/// A compactor with the default intervals, and a tenant whose blocks another process writes.
struct Owner {
    world: World,
    switches: Arc<Switches>,
    compactor: Compactor,
}

impl Owner {
    async fn of_one_block(seed: &str) -> Self {
        let world = World::new(1 << 30);
        let switches = Arc::new(Switches::default());
        world.add(random_block(&mut seeded_rng(seed)), 0).await;
        let compactor =
            world.another_compactor(CompactorConfig::default(), Arc::clone(&switches) as _, Arc::clone(&switches) as _);
        Self { world, switches, compactor }
    }

    /// Simulates the compactor's rounds for `minutes`, which must be a multiple of 15. Returns the cost of their bucket requests in dollars
    /// per month, without the listings that all tenants share.
    async fn pass(&self, minutes: u64) -> f64 {
        let dollars = || {
            let count = |operation| self.world.requests(operation) as f64;
            (count("put") + count("list") - count("list_folders")) * 5e-6 + (count("get") + count("head")) * 0.4e-6
        };
        let before = dollars();
        for minute in 0..minutes {
            if minute % 15 == 0 {
                self.compactor.clean_up_all_tenants().await;
                self.compactor.process_delete_requests(DeleteRequestFilter::AllOwnedTenants).await;
            }
            self.compactor.compact_all_owned_tenants().await;
            self.world.advance(Duration::from_secs(60));
        }
        let notices = (minutes / 15) as f64 * 5e-6;
        (dollars() - before - notices) * (30 * DAY) as f64 / minutes as f64
    }

    async fn live_blocks(&self) -> usize {
        self.world.state().await.blocks.len()
    }

    fn shorten_retention(&self, is_short: bool) {
        self.switches.is_retention_short.store(is_short, Ordering::Relaxed);
    }
}

async fn files(world: &World) -> Vec<String> {
    world.bucket.list("tenants/t/blocks/").await.unwrap().into_iter().map(|entry| entry.key).collect()
}

#[tokio::test]
async fn a_tenant_that_has_stopped_costs_little_and_less_when_its_data_is_gone() {
    let owner = Owner::of_one_block("a_tenant_that_has_stopped_costs_little").await;
    owner.pass(2 * DAY).await;
    let stopped = owner.pass(2 * DAY).await;
    owner.shorten_retention(true);
    owner.pass(14 * DAY).await;
    assert!(files(&owner.world).await.is_empty());
    let empty = owner.pass(7 * DAY).await;
    assert!(stopped < 0.0025 && empty < 0.0005, "{stopped} and {empty} dollars a month");
}

#[tokio::test]
async fn a_tenant_of_another_compactor_causes_no_requests() {
    let owner = Owner::of_one_block("a_tenant_of_another_compactor").await;
    owner.switches.is_owned_by_another.store(true, Ordering::Relaxed);
    assert!(owner.pass(HOUR).await.abs() < 1e-9);
}

#[tokio::test(start_paused = true)]
async fn the_first_round_waits_until_the_compactor_has_joined() {
    let owner = Owner::of_one_block("the_first_round_waits").await;
    owner.switches.is_joining.store(true, Ordering::Relaxed);
    let mut running = owner.compactor.run(tokio_util::sync::CancellationToken::new());
    tokio::time::timeout(Duration::from_secs(1), &mut running).await.unwrap_err();
    assert_eq!(owner.compactor.status().last_cleanup_round_ms, 0);
    owner.switches.is_joining.store(false, Ordering::Relaxed);
    tokio::time::timeout(Duration::from_secs(1), &mut running).await.unwrap_err();
    assert_ne!(owner.compactor.status().last_cleanup_round_ms, 0);
}

#[tokio::test]
async fn a_tenant_that_returns_is_merged_and_swept_in_time() {
    let owner = Owner::of_one_block("a_tenant_that_returns").await;
    owner.pass(2 * DAY).await;
    owner.world.add(random_block(&mut seeded_rng("a_tenant_that_returns_again")), 0).await;
    owner.pass(30).await;
    assert_eq!(owner.live_blocks().await, 1);
    assert_eq!(owner.world.state().await.removed.len(), 2);
    owner.pass(2 * HOUR + 15).await;
    assert_eq!(files(&owner.world).await.iter().filter(|key| key.ends_with("block.json")).count(), 1);
}

#[tokio::test]
async fn a_grace_period_begins_with_a_shorter_retention_and_again_after_a_longer_one() {
    let owner = Owner::of_one_block("a_grace_period_begins").await;
    owner.pass(2 * DAY).await;
    owner.shorten_retention(true);
    owner.pass(47 * HOUR).await;
    // The first attempt to delete the stored progress of the grace period fails. It must be retried, or a later owner would resume that
    // grace period.
    owner.world.faults.inject_into_next_requests(StorageOperation::Delete, 1, StorageFault::Fail);
    owner.shorten_retention(false);
    owner.pass(30).await;
    assert!(owner.world.bucket.list("tenants/t/grace/").await.unwrap().is_empty());
    owner.shorten_retention(true);
    owner.pass(47 * HOUR + 45).await;
    assert_eq!(owner.live_blocks().await, 1);
    owner.pass(30).await;
    assert_eq!(owner.live_blocks().await, 0);
}

#[tokio::test]
async fn a_grace_period_does_not_count_the_time_without_ownership() {
    let owner = Owner::of_one_block("a_grace_period_does_not_count").await;
    owner.shorten_retention(true);
    owner.pass(DAY).await;
    owner.switches.is_owned_by_another.store(true, Ordering::Relaxed);
    owner.pass(2 * DAY).await;
    owner.switches.is_owned_by_another.store(false, Ordering::Relaxed);
    owner.pass(DAY).await;
    assert_eq!(owner.live_blocks().await, 1);
    owner.pass(7 * HOUR).await;
    assert_eq!(owner.live_blocks().await, 0);
}

#[tokio::test]
async fn the_lost_catalog_of_an_idle_tenant_is_repaired_within_an_hour() {
    let owner = Owner::of_one_block("the_lost_catalog_of_an_idle_tenant").await;
    owner.pass(2 * DAY).await;
    owner.world.lose_catalog().await;
    owner.pass(HOUR + 15).await;
    assert!(!owner.world.bucket.list("tenants/t/catalog/checkpoints/").await.unwrap().is_empty());
    assert_eq!(owner.live_blocks().await, 1);
}

#[tokio::test]
async fn the_owner_completes_a_delete_that_another_process_has_accepted() {
    for (has_notice, minutes) in [(true, 2 * HOUR + 30), (false, DAY + 3 * HOUR)] {
        let owner = Owner::of_one_block("the_owner_completes_a_delete").await;
        owner.pass(2 * DAY).await;
        let world = &owner.world;
        if !has_notice {
            world.faults.inject_for_matching_keys(StorageOperation::Put, "pending-deletes", 0, 1, StorageFault::Fail);
        }
        let request = DeleteRequest::parse(r#"{service_name=~".+"}"#, None, None, None).unwrap();
        world.compactor.create_delete_request(&world.tenant, &request).await.unwrap();
        owner.pass(minutes).await;
        assert_eq!(
            world.compactor.list_delete_requests(&world.tenant, 1).await.unwrap()[0].state,
            DeleteRequestState::Done
        );
        assert!(files(world).await.is_empty() && world.bucket.list("pending-deletes/").await.unwrap().is_empty());
    }
}

#[tokio::test]
async fn a_backlog_does_not_keep_the_round_from_ending() {
    let mut rng = seeded_rng("a_backlog_does_not_keep_the_round_from_ending");
    let busy = World::new(1 << 30);
    let small = busy.with_tenant("u");
    for world in [&busy, &busy, &busy, &busy, &small, &small] {
        world.add(random_block(&mut rng), 0).await;
    }
    // A tenant's turn lasts one compaction interval. With an interval of zero, each turn is a single merge.
    let config =
        CompactorConfig { compaction_interval: Duration::ZERO, blocks_per_merge_max: 2, ..CompactorConfig::default() };
    let switches = Arc::new(Switches::default());
    let compactor = busy.another_compactor(config, Arc::clone(&switches) as _, switches);
    for blocks in [3, 2, 1] {
        compactor.compact_all_owned_tenants().await;
        assert_eq!((busy.state().await.blocks.len(), small.state().await.blocks.len()), (blocks, 1));
    }
}

#[tokio::test]
async fn blocks_are_destroyed_together_and_their_descriptions_first() {
    let mut rng = seeded_rng("blocks_are_destroyed_together");
    let owner = Owner::of_one_block("blocks_are_destroyed_together_first").await;
    let world = &owner.world;
    for _ in 0..4 {
        world.add(random_block(&mut rng), 0).await;
    }
    world.merge_all().await;
    world.advance(Duration::from_secs(3 * 3600));
    let all = files(world).await;
    world.faults.inject_for_matching_keys(StorageOperation::Delete, "block.json", 2, 1, StorageFault::Fail);
    owner.compactor.clean_up_all_tenants().await;
    let tables = |keys: &[String]| keys.iter().filter(|key| !key.ends_with("block.json")).count();
    assert_eq!(tables(&files(world).await), tables(&all), "no other file may be deleted while a block.json remains");
    let before = world.requests("delete");
    owner.compactor.clean_up_all_tenants().await;
    assert_eq!(world.requests("delete") - before, 2);
    let live = world.state().await.blocks.keys().next().unwrap().to_string();
    assert!(files(world).await.iter().all(|key| key.contains(&live)));
}
