//! Tests which blocks an ingester answers for, and when their rows leave its memory.

use flamelake_api::roles::{FlushedBlock, IngesterQuery, WalFlushWatermark};
use flamelake_call_tree::tree::Tree;
use flamelake_model::selector::Selector;
use flamelake_model::{ErrorCode, ProfileType, TenantId, TimeRange, TimestampMs, TimestampNs};
use flamelake_query_model::query::{Query, Selection, kind};
use flamelake_runtime::query_memory::QueryMemoryAccount;

use super::*;
use crate::flush_all::flush_all;
use crate::query::query;
use crate::test_world::{GIB, World};

const MINUTE: Duration = Duration::from_secs(60);

impl World {
    async fn push_and_flush(&mut self, tenant: &str, services: usize) {
        self.push(tenant, services).await;
        flush_all(&self.shared).await.unwrap();
    }

    fn wait(&self, time: Duration) {
        self.clock.advance(time);
        drop_retained(&self.shared);
    }

    /// Plans a flame graph on the newest catalog, and offers all blocks.
    async fn plan(&self, tenant: &str) -> IngesterQuery {
        let tenant = TenantId::parse(tenant).unwrap();
        let state = self.shared.catalog.load(&tenant).await.unwrap();
        let selection = Selection {
            profile_type: ProfileType::parse("process_cpu:cpu:nanoseconds:cpu:nanoseconds").ok(),
            selector: Selector::all(),
            range: TimeRange::new(TimestampMs(0), TimestampMs(1)).unwrap(),
        };
        let watermarks = state.covered.iter().map(|(log, to)| WalFlushWatermark { log: log.clone(), through: *to });
        let blocks = state.blocks.keys().map(|id| FlushedBlock { id: id.to_string(), log: String::new() });
        IngesterQuery {
            tenant,
            catalog_version: state.version,
            watermarks: watermarks.collect(),
            offered_blocks: blocks.collect(),
            query: Query::new(selection, kind::CallTree::default()),
            is_background: false,
            memory: QueryMemoryAccount::default(),
        }
    }

    /// Returns the number of blocks and of profiles in the answer.
    async fn ask(&self, request: &IngesterQuery) -> Result<(usize, i64), ErrorCode> {
        let answer = query(&self.shared, request.clone()).await.map_err(|error| error.code)?;
        Ok((answer.stats.answered_blocks.len(), Tree::try_from(answer.result).unwrap().total()))
    }

    async fn count_answered_blocks(&self, tenant: &str) -> usize {
        self.ask(&self.plan(tenant).await).await.unwrap().0
    }
}

#[tokio::test]
async fn the_last_hour_of_a_service_is_one_sum() {
    let mut world = World::new(GIB, GIB).await;
    for _ in 0..6 {
        world.push_and_flush("t", 1).await;
        world.wait(15 * MINUTE);
    }
    world.push("t", 1).await;
    assert_eq!(world.ask(&world.plan("t").await).await, Ok((4, 5)), "two blocks are older than 70 minutes");
    assert_eq!(world.shared.metrics.sums_computed.get(), 1);
    world.wait(70 * MINUTE);
    assert_eq!(world.ask(&world.plan("t").await).await, Ok((0, 1)));
    assert_eq!(world.shared.head.memory.retained_bytes(), 0);
}

#[tokio::test]
async fn without_addresses_our_views_and_grafana_share_a_sum() {
    for order in [[false, true, true], [true, false, true]] {
        let mut world = World::new(GIB, GIB).await;
        world.push("t", 1).await;
        for joins_addresses in order {
            let mut request = world.plan("t").await;
            request.query.filter.joins_addresses = joins_addresses;
            assert_eq!(world.ask(&request).await, Ok((0, 1)));
        }
        assert_eq!(world.shared.metrics.sums_computed.get(), 1, "{order:?}");
    }
}

#[tokio::test]
async fn a_sum_is_reused_while_a_moving_range_has_the_same_profiles() {
    let mut world = World::new(GIB, GIB).await;
    for time_ms in [10, 20, 30, 40] {
        world.profile_time_ns = TimestampMs(time_ms).to_ns().0;
        world.push("t", 1).await;
    }
    flush_all(&world.shared).await.unwrap();
    let mut request = world.plan("t").await;
    for (from_ms, profiles, sums) in [(11, 2, 1), (14, 2, 1), (20, 3, 2), (21, 2, 3), (41, 0, 3)] {
        request.query.selection.range = TimeRange::new(TimestampMs(from_ms), TimestampMs(from_ms + 25)).unwrap();
        assert_eq!(world.ask(&request).await, Ok((1, profiles)), "from {from_ms}");
        assert_eq!(world.shared.metrics.sums_computed.get(), sums, "from {from_ms}");
    }
}

#[tokio::test]
async fn only_offered_blocks_are_answered() {
    let mut world = World::new(GIB, GIB).await;
    world.push_and_flush("t", 2).await;
    let mut request = world.plan("t").await;
    assert_eq!(world.ask(&request).await, Ok((1, 2)));
    // A merge or a delete has replaced the block.
    request.offered_blocks[0].id = "01JD00000000000000000000AA".to_owned();
    assert_eq!(world.ask(&request).await, Ok((0, 0)));
    let start = query(&world.shared, request).await.unwrap().stats.head_start;
    assert_eq!(start, Some(TimestampNs(1)), "another query of the request may offer the block");
}

#[tokio::test]
async fn a_plan_without_the_block_is_answered_only_briefly() {
    let mut world = World::new(GIB, GIB).await;
    world.push("t", 1).await;
    let older = world.plan("t").await;
    world.push_and_flush("t", 1).await;
    world.wait(OLDER_PLANS_GRACE / 2);
    assert_eq!(world.ask(&older).await, Ok((0, 2)));
    world.wait(OLDER_PLANS_GRACE / 2);
    assert_eq!(world.ask(&older).await, Err(ErrorCode::FailedPrecondition));
    assert_eq!(world.ask(&world.plan("t").await).await, Ok((1, 2)));
}

#[tokio::test]
async fn a_late_retry_of_an_unflushed_profile_is_not_stored() {
    let mut world = World::new(GIB, GIB).await;
    world.push("t", 1).await;
    world.wait(2 * world.shared.config.dedup_window);
    // Storing another profile makes the ingester forget the old id.
    world.push("other", 1).await;
    world.pushes = 0;
    world.push("t", 1).await;
    assert_eq!(world.ask(&world.plan("t").await).await, Ok((0, 1)));
    flush_all(&world.shared).await.unwrap();
    assert_eq!(world.ask(&world.plan("t").await).await, Ok((1, 1)));
}

#[tokio::test]
async fn a_plan_that_would_read_two_copies_from_one_head_is_refused() {
    let mut world = World::new(GIB, GIB).await;
    world.push("t", 1).await;
    let older = world.plan("t").await;
    flush_all(&world.shared).await.unwrap();
    world.shared.dedup.forget_tenant(&older.tenant);
    world.pushes = 0;
    world.push("t", 1).await;
    assert_eq!(world.ask(&older).await, Err(ErrorCode::FailedPrecondition));
}

#[tokio::test]
async fn the_oldest_rows_of_all_tenants_leave_when_memory_gets_short() {
    let mut world = World::new(1 << 20, GIB).await;
    for tenant in ["old", "new"] {
        world.push_and_flush(tenant, 10).await;
        world.wait(MINUTE);
    }
    while world.shared.head.memory.excess_bytes() == 0 {
        world.push("growing", 1).await;
    }
    world.wait(Duration::ZERO);
    assert_eq!([world.count_answered_blocks("old").await, world.count_answered_blocks("new").await], [0, 1]);
}

#[tokio::test]
async fn committed_rows_make_room_for_a_push() {
    let mut world = World::new(1 << 20, GIB).await;
    world.push_and_flush("t", 50).await;
    let memory = &world.shared.head.memory;
    let free = memory.max() - memory.used_bytes();
    assert!(reserve_memory(&world.shared, free).is_ok());
    assert_eq!(world.count_answered_blocks("t").await, 1);
    assert!(reserve_memory(&world.shared, memory.max()).is_ok());
    assert_eq!(world.count_answered_blocks("t").await, 0);
}
