//! Tests the episodes that have left the live document.

use super::*;

/// Stores an incident in each of `count` services, and lets them end. Returns the one of `s0`.
async fn end_incidents(world: &World, findings: &FindingsService, count: usize) -> Finding {
    let now_ms = findings.now_ms();
    let to_verdict = |number| Verdict::Fault(Box::new(incident(&format!("s{number}"), "secret", now_ms, now_ms)));
    let open = world.store(findings, &(0..count).map(to_verdict).collect::<Vec<_>>()).await;
    let ends: Vec<_> = open.findings.iter().map(|it| Verdict::recovered(&it.finding, now_ms + MINUTE_MS)).collect();
    world.store(findings, &ends).await;
    world.clock.advance(20 * MINUTE);
    world.store(findings, &[]).await;
    open.findings.into_iter().map(|stored| stored.finding).find(|it| it.service == "s0").unwrap()
}

#[tokio::test]
async fn ended_episodes_are_read_only_by_those_who_ask_for_them() {
    let world = World::new();
    let findings = world.start("", true);
    let first = end_incidents(&world, &findings, 300).await;
    end_incidents(&world, &findings, 1).await;
    assert_eq!(findings.store.load(&world.tenant).await.unwrap().findings.len(), 1);

    let list = async |filter| {
        let before = world.count_requests();
        let total = findings.list_findings(&world.tenant, filter).await.unwrap().total;
        (total, (world.count_requests() - before) / 2)
    };
    let lately = Some(TimeRange::half_open(NOW_MS + 10 * MINUTE_MS, i64::MAX));
    assert_eq!(list(FindingFilter { state: Some(FindingState::Open), ..EVERYTHING }).await, (0, 1));
    assert_eq!(list(FindingFilter { active: lately, ..EVERYTHING }).await, (1, 1));
    assert_eq!(list(EVERYTHING).await, (301, 2));
    assert_eq!(list(FindingFilter { id: Some(&first.id), ..EVERYTHING }).await, (1, 2));
    assert_eq!(list(FindingFilter { key: Some(&first.key), ..EVERYTHING }).await, (2, 2));
}

#[tokio::test]
async fn an_episode_of_the_history_can_be_dismissed_for_good_and_restored() {
    let world = World::new();
    let findings = world.start("", true);
    let first = end_incidents(&world, &findings, 30).await;
    let dismissed = FindingFilter { state: Some(FindingState::Dismissed), ..EVERYTHING };
    assert_eq!(findings.dismiss(&world.tenant, &first.id, &for_good()).await.unwrap().state, FindingState::Dismissed);
    assert_eq!(findings.list_findings(&world.tenant, dismissed).await.unwrap().total, 1);
    assert_eq!(end_incidents(&world, &findings, 1).await.state, FindingState::Dismissed);
    findings.restore(&world.tenant, &first.id, "").await.unwrap();
    assert_eq!(findings.list_findings(&world.tenant, dismissed).await.unwrap().total, 0);
}

#[tokio::test]
async fn a_delete_and_the_retention_reach_the_history() {
    let world = World::new();
    let findings = world.start("", true);
    end_incidents(&world, &findings, 30).await;
    findings.store.erase(&world.tenant, &delete_from("1", "s7")).await.unwrap();
    assert!(!world.has_stored(r#""s7""#).await);
    assert_eq!(findings.list_findings(&world.tenant, EVERYTHING).await.unwrap().total, 29);

    // The retention is 30 days, and the grace period two more.
    let mut schedule = WatchState::default();
    for day in 0..36 {
        assert!(day > 32 || world.has_stored("secret").await, "day {day}");
        findings.visit_owned_tenants(&mut schedule).await.unwrap();
        world.clock.advance(DAY);
    }
    assert!(!world.has_stored("secret").await);
}

#[tokio::test]
async fn nothing_moves_while_a_member_of_the_previous_release_runs() {
    let world = World::new();
    let findings = world.start("", true);
    world.queriers.has_previous_release.store(true, Ordering::Relaxed);
    end_incidents(&world, &findings, 30).await;
    assert_eq!(world.store(&findings, &[]).await.findings.len(), 30);
    world.queriers.has_previous_release.store(false, Ordering::Relaxed);
    assert_eq!(world.store(&findings, &[]).await.findings.len(), 0);
}
