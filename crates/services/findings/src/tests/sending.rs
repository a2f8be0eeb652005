//! Tests receivers that are slow, failing or particular.

use flamelake_detection::finding::Harm;
use flamelake_object_storage::faulty::{StorageFault, StorageOperation};
use tokio_util::sync::CancellationToken;

use super::*;

fn leak(service: &str) -> Verdict {
    found(FindingKind::Leak, service, "keep", NOW_MS)
}

fn pile_up(service: &str) -> Verdict {
    let mut fault = incident(service, "main.reserve", NOW_MS, NOW_MS);
    fault.finding.harm = Some(Harm::PileUp);
    Verdict::Fault(Box::new(fault))
}

async fn start_chat() -> (World, TestReceiver, FindingsService) {
    let world = World::new();
    let chat = TestReceiver::start().await;
    let findings = world.start_with_limits(&format!("{}/hooks/password123", chat.url), true, asking_for_incidents());
    (world, chat, findings)
}

async fn send_for(world: &World, findings: &FindingsService, seconds: u32) {
    for _ in 0..seconds {
        send(findings).await;
        world.clock.advance(Duration::from_secs(1));
    }
}

#[tokio::test]
async fn a_chat_gets_its_first_message_at_once_and_then_one_a_minute() {
    let (world, chat, findings) = start_chat().await;
    for service in ["a", "b", "c"] {
        world.store(&findings, &[leak(service)]).await;
        send_for(&world, &findings, 20).await;
        assert_eq!(chat.count_lines(), [[1, 0]]);
    }
    send_for(&world, &findings, 1).await;
    assert_eq!(chat.count_lines(), [[1, 0], [2, 0]]);
}

#[tokio::test]
async fn harm_does_not_wait_for_the_pause_after_milder_findings() {
    let (world, chat, findings) = start_chat().await;
    for verdict in [leak("a"), leak("b"), pile_up("c")] {
        world.store(&findings, &[verdict]).await;
        send_for(&world, &findings, 1).await;
    }
    assert_eq!(chat.count_lines(), [[1, 0], [2, 0]]);
    world.store(&findings, &[leak("d")]).await;
    send_for(&world, &findings, 59).await;
    assert_eq!(chat.list_messages().len(), 2);
    send(&findings).await;
    assert_eq!(chat.count_lines(), [[1, 0], [2, 0], [1, 0]]);
}

#[tokio::test]
async fn nothing_is_posted_during_a_retry_after() {
    for time in ["300", "Fri, 15 Jan 2027 08:05:00 GMT"] {
        let (world, chat, findings) = start_chat().await;
        chat.set(Mood::RetryAfter(time));
        world.store(&findings, &[leak("cart")]).await;
        send_for(&world, &findings, 10).await;
        world.store(&findings, &[pile_up("mail")]).await;
        send_for(&world, &findings, 290).await;
        assert_eq!(chat.received.lock().requests, 1);
        chat.set(Mood::Up);
        send(&findings).await;
        assert_eq!(chat.count_lines(), [[2, 0]]);
    }
}

#[tokio::test]
async fn long_names_are_shortened_and_a_chat_with_a_low_limit_gets_every_row() {
    let (world, chat, findings) = start_chat().await;
    chat.set(Mood::LengthMax(2000));
    let name = format!("shop::Cache<{}>::find", "std::größe<char>, ".repeat(300));
    let to_verdict = |number| Verdict::Fault(Box::new(incident(&format!("s{number}"), &name, NOW_MS, NOW_MS)));
    world.store(&findings, &(0..40).map(to_verdict).collect::<Vec<_>>()).await;
    send_for(&world, &findings, 5).await;
    assert!(chat.list_messages()[0].ends_with("more will follow."));
    send_for(&world, &findings, 600).await;
    let text = chat.list_messages().concat();
    assert_eq!(text.matches("::find · CPU 1 → 2 cores per pod · since 2027-01-15 08:00 UTC").count(), 40, "{text}");
}

#[tokio::test]
async fn a_failing_receiver_is_shown_without_its_secret_until_it_works() {
    let (world, chat, findings) = start_chat().await;
    chat.set(Mood::Down);
    world.store(&findings, &[leak("cart")]).await;
    send_for(&world, &findings, 2).await;
    let notes = async || findings.list_findings(&world.tenant, EVERYTHING).await.unwrap().notes;
    let reason = "410 Gone: channel_is_archived at /hooks/********";
    assert_eq!(notes().await[0].text, format!("Findings do not reach the receiver \"webhook\": {reason}"));
    assert_eq!(findings.metrics.receivers_failing.get(), 1);
    let answer = findings.test_receivers(&world.tenant).await.unwrap().receivers.remove(0);
    assert_eq!((answer.is_accepted, &*answer.answer), (false, reason));

    chat.set(Mood::Up);
    send_for(&world, &findings, 60).await;
    assert_eq!((notes().await.len(), findings.metrics.receivers_failing.get()), (0, 0));
    assert_eq!(findings.test_receivers(&world.tenant).await.unwrap().receivers[0].answer, "200 OK: ok");
}

#[tokio::test]
async fn a_hanging_receiver_delays_no_other() {
    let world = World::new();
    let [hanging, working] = [TestReceiver::start().await, TestReceiver::start().await];
    hanging.set(Mood::Hanging);
    let findings = world.start(&format!("{0}/chat {0}{ALERTS} {1}{ALERTS}", hanging.url, working.url), true);
    let senders = tokio::spawn(findings.clone().run_senders(CancellationToken::new()));
    for count in 1..=3 {
        world.store(&findings, &[leak(&count.to_string())]).await;
        while working.list_alerts().len() < count || hanging.received.lock().requests < 2 {
            tokio::task::yield_now().await;
        }
    }
    assert_eq!(
        findings.metrics.notifications.with_label_values(&["unknown"]).get(),
        0,
        "a request has timed out first"
    );
    senders.abort();
}

#[tokio::test]
async fn a_failing_bucket_neither_repeats_a_message_nor_stops_an_alert() {
    for (path, requests) in [("", 1), (ALERTS, 10)] {
        let world = World::new();
        let receiver = TestReceiver::start().await;
        let findings = world.start(&format!("{}{path}", receiver.url), true);
        let faults = world.faults.clone();
        let fail = move || faults.inject_into_next_requests(StorageOperation::List, 10_000, StorageFault::Fail);
        receiver.received.lock().on_request = Some(Box::new(fail));
        world.store(&findings, &[leak("cart")]).await;
        send_for(&world, &findings, 300).await;
        world.faults.clear();
        send_for(&world, &findings, 300).await;
        assert_eq!(receiver.list_bodies().len(), requests);
        assert!(world.has_stored(r#""sent""#).await);
    }
}

#[tokio::test]
async fn a_message_of_a_querier_that_died_while_posting_is_sent_by_the_next() {
    let (world, chat, findings) = start_chat().await;
    let (arrived, has_arrived) = tokio::sync::oneshot::channel();
    chat.set(Mood::Hanging);
    chat.received.lock().on_request = Some(Box::new(move || arrived.send(()).unwrap()));
    world.store(&findings, &[leak("cart")]).await;
    tokio::select! {
        () = send(&findings) => {}
        _ = has_arrived => {}
    }
    chat.set(Mood::Up);
    let next = world.start_member("next", &chat.url);
    world.store(&next, &[]).await;
    send_for(&world, &next, 30).await;
    assert!(chat.list_messages().is_empty());
    send_for(&world, &next, 120).await;
    assert_eq!(chat.count_lines(), [[1, 0]]);
}

#[tokio::test]
async fn each_receiver_gets_its_kinds_with_its_credentials() {
    let world = World::new();
    let [pager, chat] = [TestReceiver::start().await, TestReceiver::start().await];
    let folder = tempfile::tempdir().unwrap();
    std::fs::write(folder.path().join("token"), "sesame\r\n").unwrap();
    std::fs::write(folder.path().join("url"), format!("\u{feff}{}\n", chat.url)).unwrap();
    let limits = with_receivers(&format!(
        "[{{name: pager, url: '{0}/mimir/', format: Alertmanager, kinds: [Incident], tenant: of-$tenant, token_file: {1}/token}},
          {{name: chat, url_file: {1}/url}}, {{name: broken, url: nowhere}}]",
        pager.url,
        folder.path().display()
    ));
    let findings = world.start_with_limits("", true, limits);
    let mut fault = incident("cart", "loop", NOW_MS, NOW_MS);
    fault.finding.labels.insert("k8s.namespace.name".to_owned(), "store".to_owned());
    world.store(&findings, &[leak("mail"), Verdict::Fault(Box::new(fault))]).await;
    send(&findings).await;

    let alerts = pager.list_alerts();
    assert_eq!(alerts.len(), 1);
    assert_eq!(
        ["service", "namespace", "k8s_namespace_name"].map(|name| &alerts[0]["labels"][name]),
        ["cart", "store", "store"]
    );
    let (uri, headers) = pager.received.lock().last.clone();
    assert_eq!(uri, "/mimir/api/v2/alerts");
    assert_eq!([&headers["authorization"], &headers["x-scope-orgid"]], ["Bearer sesame", "of-shop"]);
    assert_eq!(chat.list_messages(), ["Flamelake found something in tenant shop:\n• mail: keeps more in keep"]);
}

#[test]
fn mistakes_in_receivers_are_named() {
    for (yaml, words) in [
        ("[{url: 'http://a'}]", "give it a name"),
        ("[{name: a, url: 'http://a'}, {name: a, url: 'http://b'}]", "give it a name"),
        ("[{name: a}]", "either url or url_file"),
        ("[{name: a, url: 'a:9093'}]", "url is not a URL"),
        ("[{name: a, url: 'http://a', format: teams}]", "slack or alertmanager"),
        ("[{name: a, url: 'http://a', kinds: [leaks]}]", "not one of the kinds"),
        ("[{name: a, url: 'http://a', token_file: missing}]", "cannot read the file that token_file names"),
    ] {
        let mistakes = FindingsService::list_receiver_mistakes(&with_receivers(yaml));
        assert!(mistakes.len() == 1 && mistakes[0].contains(words), "{yaml}: {mistakes:?}");
    }
    let own = Limits { findings_webhook_url: Secret::new("a:9093"), ..Limits::default() };
    assert!(FindingsService::list_receiver_mistakes(&own)[0].contains("findings.tenant-webhook-url"));
}
