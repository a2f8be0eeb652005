//! Tests promise P4 of `ARCHITECTURE.md`: no response to one tenant contains any data of another, whatever the request.

use anyhow::ensure;
use flamelake_api::METHODS;
use flamelake_api::push::v1::PushRequest;
use flamelake_integration_tests::answers::{CPU, TimeRange, query_cpu_tree, tree_total};
use flamelake_integration_tests::pushes::push;
use flamelake_integration_tests::{Client, Server, ServerOptions, cpu_profile, now_ns, push_request};
use serde_json::json;

/// Every string that the other tenant pushes contains this word.
const SECRET: &str = "bravo";
/// The plain HTTP routes that a tenant can call.
const ROUTES: [&str; 17] = [
    "/",
    "/ready",
    "/healthz",
    "/metrics",
    "/config",
    "/ring",
    "/api/v1/status/config",
    "/api/v1/status/buildinfo",
    "/api/v1/discarded",
    "/api/v1/costs",
    "/api/v1/cardinality",
    "/pyroscope/render?query=process_cpu:cpu:nanoseconds:cpu:nanoseconds{}&from=now-1h&until=now",
    "/pyroscope/render-diff?leftQuery=process_cpu:cpu:nanoseconds:cpu:nanoseconds{}&leftFrom=now-1h&rightQuery=process_cpu:cpu:nanoseconds:cpu:nanoseconds{}",
    "/pyroscope/label-names",
    "/pyroscope/label-values?label=service_name",
    "/render?query=process_cpu:cpu:nanoseconds:cpu:nanoseconds{}",
    "/querier.v1.QuerierService/ProfileTypes?message=%7B%7D&encoding=json",
];

fn request_with_word(namespace: &str, word: &str, number: usize) -> PushRequest {
    let service = format!("{word}-service");
    let pod = format!("{word}-pod");
    let labels = [
        ("__name__", "process_cpu"),
        ("service_name", service.as_str()),
        ("pod", pod.as_str()),
        ("namespace", namespace),
    ];
    let folded = format!("{word}_main;{word}_work{number} 7");
    push_request(&labels, vec![(cpu_profile(&folded, now_ns()), "")])
}

#[tokio::test]
async fn no_method_and_no_route_tells_of_another_tenant() -> anyhow::Result<()> {
    check_isolation(false).await
}

#[tokio::test]
async fn split_pushes_tell_no_tenant_of_another() -> anyhow::Result<()> {
    check_isolation(true).await
}

/// If `is_split`, one agent sends the profiles of both tenants in the same requests.
async fn check_isolation(is_split: bool) -> anyhow::Result<()> {
    let flags = ["distributor.tenant-from-label=namespace", "distributor.tenant-prefix=team-"];
    let server =
        Server::start(ServerOptions::new().multitenant().flags(flags.into_iter().filter(|_| is_split))).await?;
    let a = server.tenant("team-a");
    let b = server.tenant("team-b");
    // Put half of the data in blocks and half in heads.
    for number in 0..2 {
        let [mut of_a, of_b] = [request_with_word("a", "alpha", number), request_with_word("b", SECRET, number)];
        if is_split {
            of_a.series.extend(of_b.series);
            push(&server.tenant("agent"), &of_a).await??;
        } else {
            push(&a, &of_a).await??;
            push(&b, &of_b).await??;
        }
        if number == 0 {
            server.flush().await?;
        }
    }
    // Each tenant also has a rejected profile.
    for (client, word) in [(&a, "alpha"), (&b, SECRET)] {
        let service = format!("{word}-refused");
        let labels = [("__name__", "process_cpu"), ("service_name", service.as_str()), ("b\u{7f}ad", word)];
        ensure!(push(client, &push_request(&labels, vec![(cpu_profile("main 1", 1), "")])).await?.is_err());
        let discarded = client.get_text("/api/v1/discarded").await?;
        // The service must appear exactly twice: once in the list of discarded profiles, and once in that list's summary.
        ensure!(discarded.matches(&service).count() == 2 && discarded.matches("reason").count() == 2, "{discarded}");
    }
    let range = TimeRange::around_now();
    let mut answered = 0;
    let mut own = 0;
    for method in METHODS {
        // This request has every field that any method needs. Each method ignores or rejects the fields that it does not know.
        let all = json!({
            "profileTypeID": CPU, "labelSelector": "{}", "start": range.start_ms, "end": range.end_ms, "maxNodes": 1000,
            "groupBy": ["service_name", "pod"], "step": 15, "name": "service_name", "matchers": ["{}"], "labelNames": ["pod"],
            "spanSelector": ["0000000000000000"], "query": format!("{CPU}{{}}"),
            "left": {"profileTypeID": CPU, "labelSelector": "{}", "start": range.start_ms, "end": range.end_ms},
            "right": {"profileTypeID": CPU, "labelSelector": "{}", "start": range.start_ms, "end": range.end_ms},
        });
        let bare = json!({});
        let times = json!({"start": range.start_ms, "end": range.end_ms});
        let select = json!({
            "profileTypeID": CPU, "labelSelector": "{}", "start": range.start_ms, "end": range.end_ms,
        });
        for request in [all, bare, times, select] {
            let headers = [("content-type", "application/json")];
            let (status, _, body) = a.post(method.path, &headers, request.to_string().into_bytes()).await?;
            let body = String::from_utf8_lossy(&body);
            ensure!(!body.contains(SECRET), "{}: {status} {body}", method.path);
            answered += usize::from(status == 200);
            own += usize::from(body.contains("alpha"));
        }
    }
    ensure!(answered >= 9 && own >= 5, "{answered} answered, {own} with the tenant's own data: the test asks nothing");
    for route in ROUTES {
        let body = a.get_text(route).await?;
        ensure!(!body.contains(SECRET), "{route}: {body}");
    }
    // Settings are isolated too, and the other tenant does see its own data.
    let settings = |client: Client| async move { client.json("settings.v1.SettingsService/Get", &json!({})).await };
    let set = json!({"setting": {"name": "pluginSettings", "value": SECRET}});
    ensure!(b.json("settings.v1.SettingsService/Set", &set).await?.0 == 200);
    ensure!(!settings(a.clone()).await?.1.to_string().contains(SECRET));
    ensure!(settings(b.clone()).await?.1["settings"][0]["value"] == SECRET);
    ensure!(tree_total(&query_cpu_tree(&b, "{}", range).await?) == 14);
    Ok(())
}

#[tokio::test]
async fn hostile_tenant_names_are_refused() -> anyhow::Result<()> {
    let server = Server::start(ServerOptions::new().multitenant()).await?;
    let long = "x".repeat(151);
    for name in ["", ".", "..", "a/b", "../../etc", "a\\b", "a%2fb", "a b", "a\"b", "a\tb", long.as_str()] {
        let client = server.tenant(name);
        let request = push_request(
            &[("__name__", "process_cpu"), ("service_name", "s")],
            vec![(cpu_profile("main 1", now_ns()), "")],
        );
        let refused = push(&client, &request).await;
        ensure!(!matches!(refused, Ok(Ok(()))), "tenant {name:?} may push");
        let (status, _) = client.json("querier.v1.QuerierService/ProfileTypes", &json!({})).await.unwrap_or_default();
        ensure!(status != 200, "tenant {name:?} may ask");
    }
    // A request with the tenant header `a|b` can query both tenants, but cannot push.
    let request = push_request(
        &[("__name__", "process_cpu"), ("service_name", "s")],
        vec![(cpu_profile("main 1", now_ns()), "")],
    );
    ensure!(push(&server.tenant("a|b"), &request).await?.is_err());
    for tenant in ["a", "b"] {
        push(&server.tenant(tenant), &request).await??;
    }
    server.flush().await?;
    let mut folders: Vec<_> = std::fs::read_dir(server.data_folder().join("tenants"))?
        .map(|entry| Ok(entry?.file_name().to_string_lossy().into_owned()))
        .collect::<std::io::Result<_>>()?;
    folders.sort();
    ensure!(folders == ["a", "b"], "{folders:?}");
    ensure!(tree_total(&query_cpu_tree(&server.tenant("a|b"), "{}", TimeRange::around_now()).await?) == 2);
    Ok(())
}

#[tokio::test]
async fn two_different_tenant_headers_are_refused() -> anyhow::Result<()> {
    let server = Server::start(ServerOptions::new().multitenant()).await?;
    let TimeRange { start_ms, end_ms } = TimeRange::around_now();
    let query = json!({"start": start_ms, "end": end_ms}).to_string();
    let requests = [
        ("/ingest?name=shop", "text/plain", "main;work 1"),
        ("/querier.v1.QuerierService/LabelNames", "application/json", query.as_str()),
    ];
    for (path, content_type, body) in requests {
        for (first, second, expected) in [("a", "b", 401), ("", "b", 401), ("a", "a", 200)] {
            let headers = [("content-type", content_type), ("x-scope-orgid", first), ("x-scope-orgid", second)];
            let (status, _, answer) = server.client().post(path, &headers, body.into()).await?;
            let answer = String::from_utf8(answer)?;
            ensure!(status == expected, "{path} as {first:?} and {second:?}: {status} {answer}");
            ensure!(status == 200 || answer.contains("several different X-Scope-OrgID headers"), "{answer}");
        }
    }
    Ok(())
}
