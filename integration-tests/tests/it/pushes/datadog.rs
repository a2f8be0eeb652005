//! Sends requests in the form that Datadog's profiling libraries use. `scripts/real/datadog-test.py` tests the real libraries.

use std::process::Command;

use anyhow::{Context as _, ensure};
use flamelake_integration_tests::server::binary_path;
use flamelake_integration_tests::{Server, ServerOptions, now_ns};
use flamelake_testkit::ProfileBuilder;
use serde_json::{Value, json};

const FORM: (&str, &str) = ("content-type", "multipart/form-data; boundary=cut");
const MINUTE_NS: i64 = 60_000_000_000;

fn to_form(parts: &[(&str, Vec<u8>)]) -> Vec<u8> {
    let head = |name| format!("--cut\r\nContent-Disposition: form-data; name=\"{name}\"; filename=\"x\"\r\n\r\n");
    parts.iter().flat_map(|(name, part)| [head(name).as_bytes(), part, b"\r\n"].concat()).chain(*b"--cut--").collect()
}

#[tokio::test]
async fn a_token_is_taken_from_what_each_library_can_send() -> anyhow::Result<()> {
    let drawn = Command::new(binary_path()?)
        .args(["token", "--for", "a", "--right", "push,query", "--datadog"])
        .output()?
        .stdout;
    let (token, line) = str::from_utf8(&drawn)?.split_once('\n').context("a token and its line")?;
    ensure!(
        token.len() == 32 && token.bytes().all(|digit| digit.is_ascii_hexdigit()),
        "Java's library sends no other key"
    );
    let file = tempfile::NamedTempFile::new()?;
    std::fs::write(&file, line)?;
    let server =
        Server::start(ServerOptions::new().multitenant().flag(&format!("auth.tokens-file={}", file.path().display())))
            .await?;
    let cpu = ProfileBuilder::cpu().time_ns(now_ns() - MINUTE_NS).folded_stacks("work 1").encode_uncompressed();
    let body = to_form(&[("event", b"{}".to_vec()), ("cpu.pprof", cpu)]);
    for (header, value, status) in [
        ("dd-api-key", token.to_owned(), 200),
        ("dd-api-key", format!("a:{token}"), 200),
        ("datadog-external-env", format!("it-false, flamelake={token}"), 200),
        ("dd-api-key", format!("b:{token}"), 403),
        ("dd-api-key", "0".repeat(32), 401),
        ("datadog-external-env", token.to_owned(), 401),
    ] {
        let answer = server.client().post("/profiling/v1/input", &[FORM, (header, &value)], body.clone()).await?;
        ensure!(answer.0 == status, "{header}: {value}: {}", answer.0);
    }
    ensure!(
        server.client().get_with_headers("/api/v1/readings", &[("dd-api-key", token)]).await.is_err(),
        "only pushes take the header"
    );
    Ok(())
}

#[tokio::test]
async fn profiles_of_dotnet_and_node_have_their_names_series_and_times() -> anyhow::Result<()> {
    let server = Server::start(ServerOptions::new()).await?;
    let start_ns = (now_ns() / MINUTE_NS - 5) * MINUTE_NS;
    let frames = "|lm:Shop |ns:Shop.Orders |ct:Cart |fn:Add;|lm:System.Private.CoreLib |ns:System.Text |ct:StringBuilder |fn:Append";
    let message = "Invalid column name. ".repeat(120);
    // The profile's timestamp is the end of the profiled minute, as in the profiles of Datadog's Node.js library.
    let profile = ProfileBuilder::cpu().time_ns(start_ns + MINUTE_NS).duration_ns(MINUTE_NS);
    let profile = (0..50).fold(profile, |all, object| {
        all.add_sample_with_labels(frames, &[2], |one| {
            _ = one.label("object id", &object.to_string()).label("object lifetime", &object.to_string())
        })
    });
    let profile = profile.add_sample_with_labels(frames, &[1], |one| _ = one.label("exception message", &message));
    let start = jiff::Timestamp::from_nanosecond(start_ns.into()).unwrap().to_string();
    let event = json!({"tags_profiler": "service:shop", "start": start}).to_string().into_bytes();
    // Replace the builder's default file name `main.go`, which would make the server treat this as a Go profile.
    let mut bytes = profile.encode_uncompressed();
    let at = bytes.windows(7).position(|text| text == b"main.go").expect("the default file");
    bytes[at..at + 7].copy_from_slice(b"Cart.cs");
    let body = to_form(&[("event", event), ("auto.pprof", bytes)]);
    ensure!(server.client().post("/profiling/v1/input", &[FORM], body).await?.0 == 200);

    let report = server.client().get_text("/api/v1/readings?query=cpu{}&include=functions&stacks=own").await?;
    let report: Value = serde_json::from_str(&report)?;
    ensure!(report["total"]["first_ms"] == start_ns / 1_000_000, "{report}");
    let own = &report["functions"][0];
    ensure!(own["function"] == "Shop.Orders.Cart.Add" && own["self"]["sum"] == 101, "{report}");
    let report =
        server.client().get_text("/api/v1/readings?query=cpu{}&groupBy=object id&groupBy=exception message").await?;
    ensure!(serde_json::from_str::<Value>(&report)?["groups_found"] == 2, "{report}");
    Ok(())
}

#[tokio::test]
async fn tags_kinds_spans_and_the_tenant_arrive() -> anyhow::Result<()> {
    let server = Server::start(ServerOptions::new().multitenant()).await?;
    let profile = |types| ProfileBuilder::new(types).time_ns(now_ns() - 60_000_000_000);
    let cpu = profile(&[("cpu-time", "nanoseconds"), ("cpu-samples", "count")]).add_sample("other", &[30, 1]);
    let locks =
        |delay| profile(&[("contentions", "count"), ("delay", "nanoseconds")]).add_sample("lock", &[1, delay]).gzip();
    let parts = [
        ("metrics.json", b"[]".to_vec()),
        (
            "profile.pprof",
            cpu.add_sample_with_labels("work", &[70, 1], |sample| _ = sample.numeric_label("span id", -2))
                .encode_uncompressed(),
        ),
        ("delta-block.pprof", locks(5)),
        ("delta-mutex.pprof", locks(6)),
        ("event", br#"{"tags_profiler": "service:shop,version:1:2,profile_seq:7"}"#.to_vec()),
    ];
    let body = to_form(&parts);
    let form = [FORM];
    // `YTp4` is the Base64 encoding of `a:x`, where the user name `a` selects the tenant.
    for (client, status) in [(server.client(), 401), (server.client().with_authorization("Basic YTp4"), 200)] {
        ensure!(client.post("/profiling/v1/input", &form, body.clone()).await?.0 == status);
    }
    for (query, sum) in [
        (r#"cpu{service_name="shop",version="1:2",profile_seq=""}"#, 100),
        (r#"cpu{span_id="fffffffffffffffe"}"#, 70),
        ("block{}", 5),
        ("mutex{}", 6),
    ] {
        let report: Value =
            serde_json::from_str(&server.tenant("a").get_text(&format!("/api/v1/readings?query={query}")).await?)?;
        ensure!(report["total"]["sum"] == sum, "{query}: {report}");
    }
    ensure!(
        server.client().get_status("/info").await? == 200 && server.client().post_status("/v0.4/traces").await? == 200
    );
    Ok(())
}
