//! Tests that a tenant has one writer, which joins changes and is fenced when the tenant moves.

use super::*;

fn leak(service: &str) -> Verdict {
    found(FindingKind::Leak, service, "keep", NOW_MS)
}

#[tokio::test]
async fn changes_that_arrive_together_at_any_querier_share_their_writes() {
    let world = World::new();
    let queriers = ["a", "b", "c"].map(|name| world.start_member(name, ""));
    let nothing = FindingsDocument::default();
    let leaks: Vec<_> = (0..100).map(|number| [leak(&number.to_string())]).collect();
    let commits = leaks.iter().zip(queriers.iter().cycle());
    let commits = commits.map(|(leak, querier)| querier.commit(&world.tenant, &nothing, leak, CheckSummary::default()));
    assert!(join_all(commits).await.iter().all(Result::is_ok));
    let requests = world.count_requests();
    assert!(requests <= 25, "{requests} requests to the bucket");
    assert_eq!(queriers[1].store.load(&world.tenant).await.unwrap().findings.len(), 100);
}

#[tokio::test]
async fn a_refused_change_does_not_spoil_those_beside_it() {
    let world = World::new();
    let [owner, other] = ["a", "b"].map(|name| world.start_member(name, ""));
    let dismissal = Dismissal::default();
    owner.dismiss_service(&world.tenant, "cart", &dismissal).await.unwrap();
    let (wrong, right) = tokio::join!(
        other.restore_service(&world.tenant, "Cart", "", ""),
        other.dismiss_service(&world.tenant, "mail", &dismissal)
    );
    assert_eq!(wrong.unwrap_err().message, r#"the service "Cart" is not dismissed, but "cart" is"#);
    right.unwrap();
    assert_eq!(owner.list_findings(&world.tenant, EVERYTHING).await.unwrap().dismissals.len(), 2);
}

#[tokio::test]
async fn only_the_owner_sends_and_a_former_owner_is_fenced() {
    let world = World::new();
    let chat = TestReceiver::start().await;
    let [old, new] = ["old", "new"].map(|name| world.start_member(name, &chat.url));
    world.store(&new, &[leak("cart")]).await;
    send(&new).await;
    assert_eq!(chat.count_lines(), [[0; 2]; 0]);

    // The old owner has queued the message, and does not know yet that the tenant has moved.
    world.queriers.owners.lock().insert("new".to_owned(), "new".to_owned());
    world.store(&new, &[leak("mail")]).await;
    tokio::join!(send(&new), send(&old));
    assert_eq!(chat.count_lines(), [[0; 2]; 0]);

    world.queriers.hand_over("new");
    for _ in 0..4 {
        world.clock.advance(MINUTE);
        tokio::join!(send(&old), send(&new));
    }
    assert_eq!(chat.count_lines(), [[2, 0]]);
}

#[tokio::test]
async fn a_user_can_dismiss_while_the_owner_is_dead() {
    let world = World::new();
    let [owner, other] = ["a", "b"].map(|name| world.start_member(name, ""));
    let id = world.store(&other, &[leak("cart")]).await.findings[0].finding.id.clone();
    drop(owner);
    assert_eq!(other.dismiss(&world.tenant, &id, &for_good()).await.unwrap().state, FindingState::Dismissed);
}

#[tokio::test]
async fn a_querier_reads_the_document_again_only_after_it_has_changed() {
    let world = World::new();
    let [owner, other] = ["a", "b"].map(|name| world.start_member(name, ""));
    world.set_faults(Vec::new());
    let count_minute = async || {
        let before = world.count_requests();
        world.clock.advance(MINUTE);
        owner.check_for_incidents().await;
        other.check_for_incidents().await;
        world.count_requests() - before
    };
    for _ in 0..3 {
        count_minute().await;
    }
    assert_eq!(count_minute().await, 0);
    world.store(&owner, &[leak("cart")]).await;
    assert_eq!([count_minute().await, count_minute().await], [2, 0]);
}
