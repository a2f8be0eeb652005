//! Tests which tenants a round flushes.

use futures::FutureExt as _;

use super::*;
use crate::test_world::{GIB, World};

impl World {
    /// Runs a round, and returns the tenants that still have uncommitted rows.
    async fn round(&self) -> Vec<String> {
        flush_due(&self.shared).await;
        backlogs(&self.shared, Duration::ZERO).iter().map(|backlog| backlog.head.tenant.to_string()).collect()
    }

    fn is_round_wanted(&self) -> bool {
        self.shared.flush_requested.notified().now_or_never().is_some()
    }
}

#[tokio::test]
async fn one_round_flushes_as_many_tenants_as_memory_requires() {
    let mut world = World::new(1 << 20, GIB).await;
    let memory = Arc::clone(&world.shared.head.memory);
    world.push("wide", 3).await;
    let mut tenants = 1;
    while !memory.is_near_full() {
        assert!(!world.is_round_wanted());
        world.push(&format!("t{tenants}"), 1).await;
        tenants += 1;
    }
    assert!(world.is_round_wanted(), "low memory must trigger a flush round at once");
    let left = world.round().await;
    assert!(memory.used_bytes() <= memory.max() / 8 * 5, "{} bytes are held", memory.used_bytes());
    assert!(!left.contains(&"wide".to_owned()), "the largest tenant goes first");
    assert!((tenants * 3 / 4..tenants - 5).contains(&left.len()), "{} of {tenants} are left", left.len());
    assert_eq!(world.round().await, left);
}

#[tokio::test]
async fn a_full_log_flushes_the_tenants_in_its_oldest_segments() {
    const LOG_BYTES_MAX: u64 = 32 << 10;
    let mut world = World::new(GIB, LOG_BYTES_MAX).await;
    let journal = world.shared.journal().unwrap();
    world.push("quiet-1", 1).await;
    world.push("quiet-2", 1).await;
    while journal.unflushed_bytes() < LOG_BYTES_MAX / 8 * 3 {
        world.push("busy", 1).await;
    }
    assert_eq!(world.round().await, ["busy", "quiet-1", "quiet-2"]);
    while journal.unflushed_bytes() <= LOG_BYTES_MAX / 2 {
        world.push("busy", 1).await;
    }
    world.push("recent", 20).await;
    assert_eq!(world.round().await, ["recent"]);
}

#[tokio::test]
async fn many_due_tenants_take_several_rounds_without_a_pause() {
    let mut world = World::new(GIB, GIB).await;
    for number in 0..ROUND_TENANTS_MAX {
        world.push(&format!("t{number}"), 1).await;
    }
    world.clock.advance(Duration::from_secs(1));
    world.push("newest", 1).await;
    world.clock.advance(world.shared.config.flush_interval);
    assert_eq!(world.round().await, ["newest"]);
    assert!(world.is_round_wanted());
    assert!(world.round().await.is_empty());
    assert!(!world.is_round_wanted());
}

/// Pushes and flushes once for each tenant, because the first flush of a tenant is never postponed.
async fn flush_first_blocks(world: &mut World, tenants: &[&str]) {
    for tenant in tenants {
        world.push(tenant, 1).await;
    }
    world.clock.advance(world.shared.config.flush_interval);
    assert!(world.round().await.is_empty());
}

#[tokio::test]
async fn a_small_tenant_gets_six_blocks_a_day_and_raises_no_alert() {
    let mut world = World::new(GIB, GIB).await;
    flush_first_blocks(&mut world, &["small"]).await;
    for _ in 0..24 * 12 {
        world.push("small", 3).await;
        world.clock.advance(Duration::from_secs(300));
        let is_waiting = !world.round().await.is_empty();
        assert!(!is_waiting || world.shared.metrics.oldest_unflushed_seconds.get() < 900);
    }
    assert_eq!(world.shared.metrics.flushes_total.get(), 1 + 6);
}

#[tokio::test]
async fn only_small_heads_wait_and_only_within_their_share_of_memory() {
    for (head_bytes_max, services) in [(GIB, 1500), (1 << 20, 40)] {
        let mut world = World::new(head_bytes_max, GIB).await;
        flush_first_blocks(&mut world, &["large", "small"]).await;
        world.push("large", services).await;
        world.push("small", 10).await;
        assert_eq!(world.round().await, ["large", "small"]);
        world.clock.advance(world.shared.config.flush_interval);
        assert_eq!(world.round().await, ["small"]);
    }
}

#[tokio::test]
async fn a_small_head_stops_waiting_when_it_keeps_too_much_of_the_log() {
    const LOG_BYTES_MAX: u64 = 64 << 10;
    let mut world = World::new(GIB, LOG_BYTES_MAX).await;
    let journal = world.shared.journal().unwrap();
    flush_first_blocks(&mut world, &["early", "late"]).await;
    world.push("early", 1).await;
    world.clock.advance(world.shared.config.flush_interval);
    assert_eq!(world.round().await, ["early"]);
    while journal.unflushed_bytes() < LOG_BYTES_MAX / 4 {
        world.push("busy", 1).await;
    }
    world.push("late", 1).await;
    world.clock.advance(world.shared.config.flush_interval);
    assert_eq!(world.round().await, ["late"]);
}
