//! Tests the receivers that a tenant sets for itself. All hosts that get a request are mocks on the loopback address.

use axum::response::Redirect;
use flamelake_model::ErrorCode;
use flamelake_object_storage::faulty::{StorageFault, StorageOperation};
use flamelake_wire::receivers::OwnReceiverRequest;

use super::*;

const SECRET: &str = "password123";

fn allowing(url: &str) -> Limits {
    let hosts = ConfigValueType::from_text(url.trim_start_matches("http://")).unwrap();
    Limits { findings_receiver_hosts: hosts, ..Limits::default() }
}

fn leak(service: &str) -> Verdict {
    found(FindingKind::Leak, service, "keep", NOW_MS)
}

async fn set(findings: &FindingsService, name: &str, url: &str, kinds: &[&str]) -> Result<(), StatusError> {
    let kinds = kinds.iter().map(|kind| (*kind).to_owned()).collect();
    let request = OwnReceiverRequest { url: url.to_owned(), kinds, ..OwnReceiverRequest::default() };
    findings.set_own_receiver(&TenantId::parse("shop").unwrap(), name, &request, "ann").await
}

#[tokio::test]
async fn an_own_receiver_gets_the_kinds_that_it_wants_until_it_is_removed() {
    let world = World::new();
    let chat = TestReceiver::start().await;
    let findings = world.start_with_limits("", true, allowing(&chat.url));
    set(&findings, "chat", &format!("{}/{SECRET}", chat.url), &["regression"]).await.unwrap();
    world.store(&findings, &[leak("cart")]).await;
    send(&findings).await;
    assert_eq!(chat.list_messages(), [""; 0]);

    // Without a URL, the receiver keeps its own.
    set(&findings, "chat", "", &[" LEAK", "leak"]).await.unwrap();
    world.store(&findings, &[leak("till")]).await;
    send(&findings).await;
    assert_eq!(chat.count_lines(), [[2, 0]]);
    assert_eq!(chat.received.lock().last.0.path(), format!("/{SECRET}"));
    let listed = serde_json::to_value(findings.list_own_receivers(&world.tenant).await.unwrap().receivers).unwrap();
    let expected = serde_json::json!([
        {"name": "chat", "format": "slack", "kinds": ["leak"], "changed_at_ms": NOW_MS, "changed_by": "ann", "problem": ""}
    ]);
    assert_eq!(listed, expected);

    // This finding is already queued when the receiver is removed.
    world.store(&findings, &[leak("search")]).await;
    findings.remove_own_receiver(&world.tenant, "chat").await.unwrap();
    world.clock.advance(2 * MINUTE);
    send(&findings).await;
    assert_eq!(chat.count_lines(), [[2, 0]]);
    assert_eq!(findings.remove_own_receiver(&world.tenant, "chat").await.unwrap_err().code, ErrorCode::NotFound);
}

#[tokio::test]
async fn a_wrong_receiver_is_refused_with_its_cause_and_without_its_url() {
    let world = World::new();
    let [chat, other] = [TestReceiver::start().await, TestReceiver::start().await];
    let url = format!("{}/{SECRET}", chat.url);
    let refusal = set(&world.start("", false), "chat", &url, &[]).await.unwrap_err();
    assert!(refusal.message.contains("ask the operator to allow"), "no host is allowed by default: {refusal}");

    let findings = world.start_with_limits(&other.url, true, allowing(&chat.url));
    set(&findings, "first", &url, &[]).await.unwrap();
    let other_host = other.url.trim_start_matches("http://");
    for (name, url, kind, expected) in [
        ("a", format!("{}/{SECRET}", other.url), "leak", "its host is not allowed"),
        ("a", format!("{}@{other_host}/{SECRET}", chat.url), "leak", "its host is not allowed"),
        ("a", format!("{}\\@{}", other.url, url.trim_start_matches("http://")), "leak", "its host is not allowed"),
        ("a", format!("{url},{}", other.url), "leak", "several URLs"),
        ("a", url.replace("http", "ftp"), "leak", "must begin with http"),
        ("a", String::new(), "leak", "needs a URL"),
        ("a", format!("{url}/{}", "x".repeat(2048)), "leak", "at most 2048 bytes"),
        ("a", format!("{url}/a"), "leek", "is not one of the kinds"),
        ("a", url.clone(), "leak", "\"first\" has the same URL"),
        ("webhook", format!("{url}/a"), "leak", "the operator has set a receiver of that name"),
        (&url, url.clone(), "leak", "the name of a receiver"),
        ("..", url.clone(), "leak", "the name of a receiver"),
    ] {
        let message = set(&findings, name, &url, &[kind]).await.unwrap_err().message;
        assert!(message.contains(expected) && !message.contains(SECRET), "{url}: {message}");
    }
    for number in 2..=10 {
        set(&findings, &format!("#größe {number}"), &format!("{url}/{number}"), &[]).await.unwrap();
    }
    assert!(set(&findings, "more", &format!("{url}/11"), &[]).await.unwrap_err().message.contains("at most 10"));
    set(&findings, "first", &format!("{url}/11"), &[]).await.unwrap();
}

#[tokio::test]
async fn a_host_that_leaves_the_list_gets_nothing_more() {
    let world = World::new();
    let [chat, other] = [TestReceiver::start().await, TestReceiver::start().await];
    set(&world.start_with_limits("", false, allowing(&chat.url)), "chat", &chat.url, &[]).await.unwrap();
    for limits in [allowing(&other.url), Limits::default()] {
        let findings = world.start_with_limits("", true, limits);
        world.store(&findings, &[leak("cart")]).await;
        send(&findings).await;
        assert_eq!(findings.test_named_receiver(&world.tenant, "chat").await.unwrap_err().code, ErrorCode::NotFound);
        let listed = findings.list_own_receivers(&world.tenant).await.unwrap();
        assert!(listed.receivers[0].problem.contains("ask the operator to allow"), "{listed:?}");
    }
    assert_eq!(chat.received.lock().requests, 0);
}

#[tokio::test]
async fn a_redirect_is_not_followed() {
    let world = World::new();
    let unlisted = TestReceiver::start().await;
    let target = unlisted.url.clone();
    let listener = tokio::net::TcpListener::bind("127.0.0.1:0").await.unwrap();
    let url = format!("http://{}", listener.local_addr().unwrap());
    let redirect = move || std::future::ready(Redirect::temporary(&target));
    tokio::spawn(async move { axum::serve(listener, axum::Router::new().fallback(redirect)).await });
    let findings = world.start_with_limits("", true, allowing(&url));
    set(&findings, "chat", &url, &[]).await.unwrap();

    world.store(&findings, &[leak("cart")]).await;
    send(&findings).await;
    let answer = findings.test_named_receiver(&world.tenant, "chat").await.unwrap().receivers.remove(0);
    assert!(!answer.is_accepted && answer.answer.contains("redirects are not followed"), "{answer:?}");
    assert_eq!(unlisted.received.lock().requests, 0);
}

#[tokio::test]
async fn alerts_go_on_while_the_receivers_cannot_be_read() {
    let world = World::new();
    let pager = TestReceiver::start().await;
    let findings = world.start_with_limits("", true, allowing(&pager.url));
    set(&findings, "pager", &format!("{}{ALERTS}", pager.url), &[]).await.unwrap();
    world.store(&findings, &[leak("cart")]).await;
    send(&findings).await;
    world.faults.inject_into_next_requests(StorageOperation::List, 10_000, StorageFault::Fail);
    for _ in 0..3 {
        world.clock.advance(MINUTE);
        send(&findings).await;
    }
    assert_eq!(pager.list_bodies().len(), 4);
}
