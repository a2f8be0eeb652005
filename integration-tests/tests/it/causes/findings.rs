//! Tests that the background analysis reports the problems that are planted in pushed profiles. A finding must survive a kill and the move
//! of its tenant to another process, and must disappear when its profiles are deleted.

use std::process::Stdio;
use std::sync::LazyLock;

use anyhow::{Context as _, ensure};
use flamelake_integration_tests::cluster::Cluster;
use flamelake_integration_tests::faults::{list_files, none_if_not_found};
use flamelake_integration_tests::prometheus::Prometheus;
use flamelake_integration_tests::pushes::{push, push_cpu};
use flamelake_integration_tests::server::binary_path;
use flamelake_integration_tests::{Client, Server, ServerOptions, now_ns, push_request, wait_until};
use flamelake_testkit::ProfileBuilder;
use serde_json::{Value, json};
use tokio::io::{AsyncBufReadExt as _, BufReader};

const CELL_NS: i64 = 600_000_000_000;
const OLD_PROFILES: &str = "validation.reject-older-than=0";
static NOW_NS: LazyLock<i64> = LazyLock::new(|| now_ns() / CELL_NS * CELL_NS);

/// Pushes one profile for each ten-minute interval in `cells`. Interval 0 is the current one, and negative numbers are in the past.
async fn push_cells(
    client: &Client,
    labels: &[(&str, &str)],
    cells: std::ops::Range<i64>,
    make: impl Fn(i64) -> ProfileBuilder,
) -> anyhow::Result<()> {
    let profiles = cells.map(|cell| (make(cell).time_ns(*NOW_NS + cell * CELL_NS).duration_ns(CELL_NS).gzip(), ""));
    Ok(push(client, &push_request(labels, profiles.collect())).await??)
}

/// Pushes CPU profiles of three pods. `factors` multiplies the cost of the pricing function in each pod. The traffic of the two kinds of
/// request varies independently.
async fn push_version(
    client: &Client,
    [service, version]: [&str; 2],
    cells: std::ops::Range<i64>,
    factors: [f64; 3],
) -> anyhow::Result<()> {
    for (pod, factor) in factors.into_iter().enumerate() {
        let profile = |cell: i64| {
            let orders = 1.0 + 0.3 * (cell as f64 / 3.0).sin();
            let pages = 1.0 + 0.5 * (cell as f64 / 2.0).cos();
            let steps = [
                ("order;shop.parse", 2.0 * orders),
                ("order;shop.save", 3.0 * orders),
                ("order;shop.price", factor * orders),
            ];
            let steps = steps.into_iter().chain([("page;shop.load", pages), ("page;shop.render", 2.0 * pages)]);
            steps.fold(ProfileBuilder::cpu(), |all, (step, cost)| {
                all.add_sample(&format!("main.main;shop.{step}"), &[(cost * 3e3) as i64 * 10_000_000])
            })
        };
        let pod = format!("{service}-{pod}");
        let labels = [("__name__", "process_cpu"), ("service_name", service), ("version", version), ("pod", &pod)];
        push_cells(client, &labels, cells.clone(), profile).await?;
    }
    Ok(())
}

/// Pushes two versions of `shop`. Version 2 doubles the cost of the pricing function.
pub(crate) async fn push_regression(client: &Client) -> anyhow::Result<()> {
    push_version(client, ["shop", "1"], -40..-9, [1.0; 3]).await?;
    push_version(client, ["shop", "2"], -9..0, [2.0; 3]).await
}

async fn get(client: &Client, path: &str) -> anyhow::Result<Value> {
    let text = client.get_text(&format!("/api/v1/{path}")).await?;
    serde_json::from_str(&text).context(text)
}

/// Returns kind, state, title and function of each finding.
fn list(answer: &Value) -> Vec<String> {
    let line = |finding: &Value| {
        ["kind", "state", "title", "function"].map(|name| finding[name].as_str().unwrap_or_default()).join(" ")
    };
    let mut lines: Vec<String> = answer["findings"].as_array().into_iter().flatten().map(line).collect();
    lines.sort();
    lines
}

async fn refresh(client: &Client) -> anyhow::Result<Value> {
    let (status, answer) = client.json("api/v1/findings/refresh?from=now-2d&state=all", &json!({})).await?;
    ensure!(status == 200, "{status} {answer}");
    Ok(answer)
}

#[tokio::test]
async fn a_refresh_finds_what_was_planted_and_a_delete_removes_its_names() -> anyhow::Result<()> {
    let options = ServerOptions::new().high_rate_limits().flags([OLD_PROFILES, "findings.ignored-services=ign*"]);
    let mut server = Server::start(options.flags(crate::operations::delete::FLAGS)).await?;
    let client = server.client();
    push_regression(&client).await?;
    for (version, cells, factor) in [("1", -60..-30, 1.0), ("2", -30..-20, 2.0), ("3", -20..-3, 1.0), ("4", -3..0, 1.0)]
    {
        push_version(&client, ["mended", version], cells.clone(), [factor; 3]).await?;
        push_version(&client, ["ignored", version], cells, [factor; 3]).await?;
    }
    push_version(&client, ["search", "1"], -12..0, [1.0, 1.0, 9.0]).await?;
    for pod in ["a", "b"] {
        let heap = |cell: i64| {
            let heap = ProfileBuilder::new(&[("inuse_space", "bytes")]).period("space", "bytes", 1 << 19);
            heap.add_sample("main.main;store.cache", &[(cell + 151).min(40) << 22])
                .add_sample("main.main;store.remember", &[(cell + 151) << 20])
        };
        push_cells(&client, &[("__name__", "memory"), ("service_name", "sessions"), ("pod", pod)], -150..0, heap)
            .await?;
    }
    let blocked = |_| {
        ProfileBuilder::new(&[("goroutineleak", "count")])
            .period("goroutineleak", "count", 1)
            .add_sample("mail.send;runtime.gopark", &[2])
    };
    push_cells(&client, &[("__name__", "goroutine_leak"), ("service_name", "mail")], -2..0, blocked).await?;

    let answer = refresh(&client).await?;
    let mut expected = vec![
        "leak open mail mail.send",
        "leak open sessions store.remember",
        "outlier open search-2 shop.price",
        "regression open shop 2 shop.price",
        "regression resolved mended 2 shop.price",
    ];
    ensure!(list(&answer) == expected && answer["checked"]["services"] == 5, "{answer}");
    let find = |service: &str| {
        answer["findings"].as_array().into_iter().flatten().find(|it| it["service"] == service).context("finding")
    };
    ensure!(answer["checked"]["leaks_checked"] == 2 && answer["checked"]["releases_too_early"] == 1, "{answer}");
    let per_hour = find("sessions")?["amount"].as_f64().context("amount")? / f64::from(6 << 20);
    ensure!((per_hour - 1.0).abs() < 0.03, "{answer}");
    let regression = find("shop")?;
    let cores = regression["cores"].as_f64().context("cores")?;
    let cost = regression["cost_per_year"].as_f64().context("cost")?;
    let basis = regression["evidence"]["basis"].as_str().context("basis")?;
    ensure!(basis.starts_with("Measured per pod: shop.price cost ") && basis.contains("with 3 pods."), "{basis}");
    ensure!((0.1..0.2).contains(&cores) && (cost / cores - 372.3).abs() < 0.01, "{regression}");

    for (query, verdict) in [
        ("shop&version=2", "fail"),
        ("shop&version=1", "not_judged"),
        ("shop&version=9", "pending"),
        ("mended&version=3", "pass"),
        ("mended&version=4", "pending"),
        ("sessions&version=1", "not_judged"),
        ("ignored&version=2", "not_judged"),
    ] {
        let release = &get(&client, &format!("releases?service={query}")).await?["releases"][0];
        ensure!(
            release["verdict"] == verdict && release["reason"] != "" && release["markdown"] != "",
            "{query}: {release}"
        );
    }

    // Comparing the two selections that the finding gives as evidence must confirm the finding.
    let side = |name: &str| {
        let scope = &regression["evidence"][name];
        json!({"query": scope["selector"], "from": scope["from_ms"], "until": scope["until_ms"]})
    };
    let request = json!({"profile_type": "cpu", "baseline": side("baseline"), "candidate": side("candidate")});
    let (_, compared) = client.json("api/v1/compare", &request).await?;
    let release = &compared["release"];
    let cores = regression["cores"].as_f64().context("cores")?;
    let added =
        release["growth"].as_f64().zip(compared["baseline"]["value"].as_f64()).map(|(part, total)| part * total);
    ensure!(release["verdict"] == "fail" && release["function"] == regression["function"], "{compared}");
    // A comparison reports the added cost at the baseline's load, and a finding at the load of its last day, so scale by the change in
    // load.
    let work = 1.0 + compared["work_change"].as_f64().context("work")?;
    ensure!(added.is_some_and(|added| (added * work / cores - 1.0).abs() < 0.3), "{cores}: {compared}");

    let id = find("search")?["id"].as_str().context("id")?;
    ensure!(client.post_status(&format!("/api/v1/findings/dismiss?id={id}")).await? == 200);
    ensure!(client.post_status("/api/v1/findings/dismiss?id=0").await? == 404);
    ensure!(client.get_status("/api/v1/findings?state=new").await? == 400);
    ensure!(server.metric("flamelake_findings_open").await? == 3.0);
    server.kill_and_restart().await?;
    let client = server.client();
    expected[2] = "outlier dismissed search-2 shop.price";
    ensure!(list(&refresh(&client).await?) == expected);
    ensure!(list(&get(&client, "findings?service=shop").await?) == expected[3..4]);

    let delete = crate::operations::delete::delete(&client, r#"{service_name="sessions"}"#).await?;
    crate::operations::delete::wait_for_receipt(&client, &delete).await?;
    for file in list_files(&server.data_folder())? {
        let bytes = none_if_not_found(std::fs::read(&file))?.unwrap_or_default();
        ensure!(!String::from_utf8_lossy(&bytes).contains("store.remember"), "{}", file.display());
    }
    expected.remove(1);
    ensure!(list(&get(&client, "findings?state=all").await?) == expected);
    ensure!(server.logged_errors().is_empty(), "{:?}", server.logged_errors());
    Ok(())
}

#[tokio::test]
async fn one_querier_watches_a_tenant_and_another_takes_over() -> anyhow::Result<()> {
    let options = ServerOptions::new().high_rate_limits().flags([OLD_PROFILES, "findings.interval=200ms"]);
    let processes = [("write", "distributor,ingester,store-gateway"), ("one", "querier"), ("two", "querier")];
    let Some(mut cluster) = Cluster::start("findings", options, &processes).await? else { return Ok(()) };
    push_regression(&cluster.client("write")).await?;
    cluster.flush(&["write"]).await?;
    let reader = cluster.client("one");
    wait_until("a finding", async || Ok(!list(&get(&reader, "findings").await?).is_empty())).await?;
    let found = get(&reader, "findings").await?;
    ensure!(list(&found) == ["regression open shop 2 shop.price"], "{found}");

    let mut gauges = [0.0; 2];
    wait_until("one gauge", async || {
        gauges = [
            cluster.server("one").metric("flamelake_findings_open").await?,
            cluster.server("two").metric("flamelake_findings_open").await?,
        ];
        Ok(gauges[0] + gauges[1] == 1.0)
    })
    .await?;
    let (owner, successor) = if gauges[0] == 1.0 { ("one", "two") } else { ("two", "one") };
    cluster.server(owner).kill()?;
    wait_until("the successor's gauge", async || {
        Ok(cluster.server(successor).metric("flamelake_findings_open").await? == 1.0)
    })
    .await?;
    // Do not compare the finding's cost, because the server recomputes it once an hour, which may have just happened.
    let kept = get(&cluster.client(successor), "findings").await?;
    let is_kept = |name: &str| kept["findings"][0][name] == found["findings"][0][name];
    ensure!(list(&kept) == list(&found) && ["id", "found_ms", "evidence"].into_iter().all(is_kept), "{kept}");
    Ok(())
}

#[tokio::test]
async fn a_young_service_is_too_early_for_leaks_and_not_checked() -> anyhow::Result<()> {
    let server = Server::start(ServerOptions::new().high_rate_limits().flags([OLD_PROFILES])).await?;
    let client = server.client();
    let heap = |cell: i64| {
        let heap = ProfileBuilder::new(&[("inuse_space", "bytes")]).period("space", "bytes", 1 << 19);
        heap.add_sample("main.main;store.remember", &[(cell + 40) << 24])
    };
    let labels = [("__name__", "memory"), ("service_name", "sessions")];
    push_cells(&client, &labels, -2..0, heap).await?;
    let checked = refresh(&client).await?["checked"].take();
    let ready_ms = (*NOW_NS - 2 * CELL_NS) / 1_000_000 + 4 * 3_600_000;
    ensure!(checked["leaks_checked"] == 0 && checked["leaks_ready_ms"] == ready_ms, "{checked}");
    ensure!(
        checked["summary"].as_str().is_some_and(|it| it.contains("Leaks: too early for 1 service until 20")),
        "{checked}"
    );

    push_cells(&client, &labels, -30..-2, heap).await?;
    let checked = refresh(&client).await?["checked"].take();
    let expected = "Leaks: checked 1 service, 1 of them only for steep leaks.";
    ensure!(checked["summary"].as_str().is_some_and(|it| it.ends_with(expected)), "{checked}");
    Ok(())
}

/// The library's function name looks like application code. Only its file path shows that it belongs to a dependency.
#[tokio::test]
async fn a_finding_and_its_evidence_name_the_caller_of_a_little_known_library() -> anyhow::Result<()> {
    let server = Server::start(ServerOptions::new().high_rate_limits().flags([OLD_PROFILES])).await?;
    let client = server.client();
    for (version, cells, library_cost) in [("1", -40..-9, 1), ("2", -9..0, 6)] {
        let profile = |_| {
            let samples = |count: i64| [count * 3000 * 10_000_000];
            let own = ["parse", "save", "price"]
                .into_iter()
                .fold(ProfileBuilder::cpu().source_file("shop/order.go"), |all, step| {
                    all.add_sample(&format!("main.main;shop.{step}"), &samples(2))
                });
            own.source_file("example.org/rules@v1.2.0/run.go")
                .add_sample("main.main;shop.price;example.org/rules.Run", &samples(library_cost))
        };
        push_cells(
            &client,
            &[("__name__", "process_cpu"), ("service_name", "shop"), ("version", version)],
            cells,
            profile,
        )
        .await?;
    }
    let finding = refresh(&client).await?["findings"][0].take();
    let side = |name: &str| {
        let scope = &finding["evidence"][name];
        json!({"query": scope["selector"], "from": scope["from_ms"], "until": scope["until_ms"]})
    };
    let request = json!({"profile_type": "cpu", "baseline": side("baseline"), "candidate": side("candidate")});
    let (_, compared) = client.json("api/v1/compare", &request).await?;
    for summary in [&finding["summary"], &compared["summary"]] {
        let text = summary.as_str().unwrap_or_default();
        let explanation = "; most of that is in example.org/rules.Run; see shop/order.go";
        ensure!(text.contains("shop.price costs") && text.contains(explanation), "{text}");
    }
    Ok(())
}

#[tokio::test]
async fn profiles_that_arrive_after_the_round_of_their_time_are_watched() -> anyhow::Result<()> {
    let server =
        Server::start(ServerOptions::new().high_rate_limits().flags([OLD_PROFILES, "findings.interval=200ms"])).await?;
    let client = server.client();
    push_cpu(&client, "punctual", "main 1", now_ns() - CELL_NS / 5).await?;
    server.flush().await?;
    wait_until("a round", async || Ok(get(&client, "findings").await?["checked"]["services"] == 1)).await?;
    // These profiles arrive late: even the newest one began well before the analysis round that has just run.
    push_version(&client, ["shop", "1"], -42..-11, [1.0; 3]).await?;
    push_version(&client, ["shop", "2"], -11..-2, [2.0; 3]).await?;
    wait_until(
        "a finding",
        async || Ok(list(&get(&client, "findings").await?) == ["regression open shop 2 shop.price"]),
    )
    .await
}

/// Pushes the profiles of one pod with a constant load in one request. Each stack is given with its CPU seconds per ten-minute interval.
async fn push_steady(
    client: &Client,
    [service, version]: [&str; 2],
    cells: std::ops::Range<i64>,
    stacks: &[(&str, i64)],
) -> anyhow::Result<()> {
    let profile = |_| {
        stacks
            .iter()
            .fold(ProfileBuilder::cpu(), |all, (stack, seconds)| all.add_sample(stack, &[seconds * 1_000_000_000]))
    };
    push_cells(client, &[("__name__", "process_cpu"), ("service_name", service), ("version", version)], cells, profile)
        .await
}

const STEADY: [(&str, i64); 4] = [("main.parse", 100), ("main.check", 50), ("main.save", 150), ("main.log", 50)];

#[tokio::test]
async fn counted_requests_tell_slower_code_from_more_work() -> anyhow::Result<()> {
    let Some(mut prometheus) = Prometheus::start("findings").await? else { return Ok(()) };
    // Only `busy.shop` gets more requests, from the moment at which all three services cost 18 % more.
    let query = format!(
        r#"label_replace(100 + 18 * (vector(time()) > bool {}), "job", "busy.shop", "", "") and label_replace(vector(1), "job", "$service", "", "") or on() vector(100)"#,
        (*NOW_NS - 18 * CELL_NS) / 1_000_000_000
    );
    let flags = [format!("findings.prometheus-url={}/", prometheus.url()), format!("findings.requests-query={query}")];
    let server =
        Server::start(ServerOptions::new().high_rate_limits().flags([OLD_PROFILES, &flags[0], &flags[1]])).await?;
    let client = server.client();
    for (service, version) in [("busy.shop", "2"), ("slow", "2"), ("flag", "1")] {
        push_steady(&client, [service, "1"], -80..-18, &STEADY).await?;
        push_steady(&client, [service, version], -18..0, &STEADY.map(|(stack, seconds)| (stack, seconds * 118 / 100)))
            .await?;
    }
    let answer = refresh(&client).await?;
    let expected = ["regression open flag ", "regression open slow 2 "];
    ensure!(list(&answer) == expected, "{answer}");
    let summary = &get(&client, "findings?service=slow").await?["findings"][0]["summary"];
    ensure!(
        summary == "Per request, all code costs 18 % more for the same work, +0.105 cores for all pods",
        "{summary}"
    );
    prometheus.kill();
    ensure!(list(&refresh(&client).await?) == expected, "an outage resolves nothing");
    Ok(())
}

#[tokio::test]
async fn a_waiting_release_gets_its_verdict_from_the_watch_and_its_waste_counts_once() -> anyhow::Result<()> {
    let server =
        Server::start(ServerOptions::new().high_rate_limits().flags([OLD_PROFILES, "findings.interval=200ms"])).await?;
    let client = server.client();
    let wasteful = [&STEADY[..], &[("main.check;regexp.MustCompile;regexp.Compile;regexp.compile", 100)]].concat();
    for (service, stacks, code) in [("same", &STEADY[..], 0), ("slow", &wasteful, 4)] {
        push_steady(&client, [service, "1"], -40..-9, &STEADY).await?;
        // Flush first, because the background analysis discovers tenants by listing the bucket.
        client.post_status("/ingester/flush").await?;
        let mut command = tokio::process::Command::new(binary_path()?);
        command
            .args(["release", service, "2", "--wait", "--interval", "1s", "--timeout", "2m", "--url", &server.url()])
            .kill_on_drop(true);
        let mut child = command.stderr(Stdio::piped()).spawn()?;
        let mut said = BufReader::new(child.stderr.take().context("stderr")?).lines();
        let first = said.next_line().await?.unwrap_or_default();
        ensure!(first.contains("No profile has this version yet"), "{first}");
        push_steady(&client, [service, "2"], -9..1, stacks).await?;
        ensure!(child.wait().await?.code() == Some(code), "{service}");
    }
    let answer = refresh(&client).await?;
    ensure!(
        list(&answer) == ["regression open slow 2 main.check"] && answer["findings"][0]["remedy"] != "",
        "{answer}"
    );
    Ok(())
}
