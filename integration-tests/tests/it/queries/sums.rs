//! Tests that the precomputed sums in merged day and week blocks give the same results as single profiles. The tests use random fleets,
//! ranges and steps, and include late profiles and deletes.

use std::collections::BTreeMap;

use anyhow::{Context as _, ensure};
use flamelake_api::google::v1::Profile;
use flamelake_integration_tests::faults::list_files;
use flamelake_integration_tests::pushes::push;
use flamelake_integration_tests::{Server, ServerOptions, now_ns, push_request, wait_until};
use flamelake_testkit::profile::gunzip;
use flamelake_testkit::{ProfileBuilder, seeded_rng, test_iteration_count};
use prost::Message as _;
use rand::RngExt;
use rand::rngs::StdRng;
use rand::seq::IndexedRandom;
use serde_json::Value;

const HOUR_MS: i64 = 3_600_000;
const DAY_MS: i64 = 24 * HOUR_MS;

/// The test's own record of a pushed profile, from which it computes the expected results.
#[derive(Clone, Copy)]
struct Pushed {
    service: &'static str,
    pod: i64,
    time_ms: i64,
    duration_ms: i64,
    /// The costs of `parse` and of `save`. Both are 0 in an idle pod.
    costs: [i64; 2],
}

/// Generates random profiles of two services for the four hours around midnight. The pods of `steady` are profiled without gaps. In
/// `mixed`, pod 0 is profiled for 10 s per minute, pod 1 loses some pushes, and `save` has a sample label.
fn draw_fleet(random: &mut StdRng, midnight_ms: i64) -> Vec<Pushed> {
    let mut all = Vec::new();
    for (service, pod) in ["steady", "mixed"].into_iter().flat_map(|service| (0..5).map(move |pod| (service, pod))) {
        let end_ms = midnight_ms + if pod == 4 { HOUR_MS / 3 } else { 2 * HOUR_MS };
        let (step_ms, duration_ms) = if (service, pod) == ("mixed", 0) { (60_000, 10_000) } else { (15_000, 14_900) };
        for time_ms in (midnight_ms - 2 * HOUR_MS + random.random_range(0..15_000)..end_ms).step_by(step_ms) {
            let costs = [(); 2].map(|()| i64::from(random.random_bool(0.8)) * random.random_range(40..60) * 10_000_000);
            let pushed = Pushed { service, pod, time_ms: time_ms + random.random_range(0..100), duration_ms, costs };
            all.extend(((service, pod) != ("mixed", 1) || random.random_bool(0.95)).then_some(pushed));
        }
    }
    all
}

async fn send(servers: &[Server], profiles: &[Pushed], with_states: bool) -> anyhow::Result<()> {
    let encode = |it: &Pushed| {
        let profile = ProfileBuilder::cpu().add_sample("main;parse", &it.costs[..1]).add_sample_with_labels(
            "main;save",
            &it.costs[1..],
            |extras| {
                if it.service == "mixed" {
                    extras.label("route", "save");
                }
            },
        );
        (profile.time_ns(it.time_ms * 1_000_000).duration_ns(it.duration_ms * 1_000_000).encode_uncompressed(), "")
    };
    for own in profiles.chunk_by(|one, next| (one.service, one.pod) == (next.service, next.pod)) {
        let encoded: Vec<_> = own.iter().map(encode).collect();
        for server in servers {
            let labels = [
                ("__name__", "process_cpu"),
                ("service_name", own[0].service),
                ("pod", &own[0].pod.to_string()),
                ("version", ["a", "b"][usize::from(own[0].pod > 2)]),
            ];
            push(&server.client(), &push_request(&labels, encoded.clone())).await??;
            let states = [&[("__name__", "level"), ("__states__", "*")], &labels[1..]].concat();
            if with_states {
                push(&server.client(), &push_request(&states, encoded.clone())).await??;
            }
        }
    }
    servers[0].flush().await
}

/// Checks the first server's sums against the pushed profiles in `ledger`, and its rates against those of the second server, if there is
/// one.
async fn check(servers: &[Server], ledger: &[Pushed], random: &mut StdRng, midnight_ms: i64) -> anyhow::Result<()> {
    type Selects = fn(&Pushed) -> bool;
    let selectors: [(&str, Selects); 4] = [
        ("", |_| true),
        (r#"service_name="steady""#, |it| it.service == "steady"),
        (r#"service_name="mixed""#, |it| it.service == "mixed"),
        (r#"pod=~"1|2""#, |it| [1, 2].contains(&it.pod)),
    ];
    for _ in 0..test_iteration_count(60, 600) {
        let mut reach =
            || [random.random_range(HOUR_MS..2 * HOUR_MS), HOUR_MS, DAY_MS / 2, 9 * DAY_MS][random.random_range(0..4)];
        let from_ms = midnight_ms - reach();
        let until_ms = midnight_ms + reach() - 1;
        let (selector, selects) = selectors.choose(random).context("selector")?;
        // Every step divides a week, so that the steps have the same boundaries around `midnight_ms` on any date.
        let step = [300, 360, 1575, 3600, 86_400].choose(random).context("step")?;
        let more = ["", "&groupBy=service_name", "&groupBy=route", ",functions,function_series,tree"]
            .choose(random)
            .context("parts")?;
        let path = format!(
            "/api/v1/readings?query=cpu{{{selector}}}&from={from_ms}&until={until_ms}&step={step}&include=series,sums{more}"
        );
        let text = servers[0].client().get_text(&path).await?;
        let answer: Value = serde_json::from_str(&text).context(text)?;
        let own = || ledger.iter().filter(|it| selects(it) && (from_ms..=until_ms).contains(&it.time_ms));
        let by_step = |functions: std::ops::Range<usize>| {
            let mut sums = vec![0; (until_ms / 1000 / step - from_ms / 1000 / step + 1) as usize];
            for it in own() {
                sums[(it.time_ms / 1000 / step - from_ms / 1000 / step) as usize] +=
                    it.costs[functions.clone()].iter().sum::<i64>()
            }
            sums
        };
        let sums = |list: &Value| {
            list.as_array().into_iter().flatten().map(|sum| sum.as_i64().unwrap_or(0)).collect::<Vec<_>>()
        };
        ensure!(
            answer["total"]["profiles"] == own().count() && sums(&answer["sums"]) == by_step(0..2),
            "{path}: {}",
            answer["total"]
        );
        if more.contains("functions") {
            let parse = answer["functions"]
                .as_array()
                .into_iter()
                .flatten()
                .find(|row| row["function"] == "parse")
                .context("parse")?;
            ensure!(sums(&parse["total_sums"]) == by_step(0..1), "{path}");
            let number = |at: &str| answer.pointer(at).and_then(Value::as_f64).context(at.to_owned());
            let bar = number("/tree/flamebearer/levels/2/1")? * number("/tree/scale")?;
            ensure!(
                (bar / parse["total"]["value"].as_f64().context("value")? - 1.0).abs() < 5e-4,
                "{path}: {}",
                answer["tree"]
            );
        }
        let Some(unmerged) = servers.get(1) else { continue };
        let other: Value = serde_json::from_str(&unmerged.client().get_text(&path).await?)?;
        let totals = ["/total/value", "/total/per_process", "/groups/0/value", "/functions/0/self/value"]
            .map(|at| (at.to_owned(), 0.005));
        let midnight = (format!("/series/{}", midnight_ms / 1000 / step - from_ms / 1000 / step), 0.05);
        for (at, tolerance) in totals.into_iter().chain([midnight]) {
            let [own, expected] = [&answer, &other].map(|it| it.pointer(&at).and_then(Value::as_f64).unwrap_or(0.0));
            ensure!((own - expected).abs() <= tolerance * expected, "{path}: {at} is {own}, not {expected}");
        }
    }
    Ok(())
}

/// Checks that a pprof export of a whole service gives each sample the label of its own pod.
async fn check_exported_labels(server: &Server, ledger: &[Pushed], midnight_ms: i64) -> anyhow::Result<()> {
    let query = r#"process_cpu:cpu:nanoseconds:cpu:nanoseconds{service_name="steady"}"#;
    let range = format!("from={}&until={}", midnight_ms - DAY_MS, midnight_ms + DAY_MS);
    let bytes = server.client().get_bytes(&format!("/api/v1/pprof?query={query}&{range}&label=pod")).await?;
    let profile = Profile::decode(gunzip(&bytes).as_slice())?;
    let mut exported = BTreeMap::new();
    for sample in &profile.sample {
        let pod: i64 = profile.string_table[sample.label[0].str as usize].parse()?;
        *exported.entry(pod).or_insert(0) += sample.value[0];
    }
    let mut pushed = BTreeMap::new();
    for it in ledger.iter().filter(|it| it.service == "steady") {
        *pushed.entry(it.pod).or_insert(0) += it.costs.iter().sum::<i64>();
    }
    ensure!(exported == pushed, "{exported:?} instead of {pushed:?}");
    Ok(())
}

#[tokio::test]
async fn sums_of_days_and_weeks_answer_as_single_profiles_do() -> anyhow::Result<()> {
    let random = &mut seeded_rng("sums_of_days_and_weeks");
    let options =
        || ServerOptions::new().high_rate_limits().flags(["validation.reject-older-than=0", "retention-period=0"]);
    let merging = options().flag("compactor.compaction-interval=100ms").flags(crate::operations::delete::FLAGS);
    let servers =
        [Server::start(merging).await?, Server::start(options().flag("compactor.compaction-interval=1h")).await?];
    let midnight_ms = ((now_ns() / 1_000_000 / DAY_MS / 7 - 3) * 7 + 3) * DAY_MS;
    let (late, mut ledger): (Vec<_>, Vec<_>) =
        draw_fleet(random, midnight_ms).into_iter().partition(|it| it.pod == 3 && random.random_bool(0.05));
    let merged = async |weeks: u32| {
        let line = format!("flamelake_compactor_merges_total{{level=\"3\"}} {weeks}");
        wait_until("a week", async || Ok(servers[0].metrics().await?.contains(&line))).await
    };
    ensure!(!servers[0].log().contains("cannot export a metric"));
    send(&servers, &ledger, false).await?;
    merged(1).await?;
    for table in ["pushes.parquet", "service_samples.parquet"] {
        ensure!(list_files(&servers[0].data_folder())?.iter().any(|file| file.ends_with(table)), "{table}");
    }
    check(&servers, &ledger, random, midnight_ms).await?;
    check_exported_labels(&servers[0], &ledger, midnight_ms).await?;

    send(&servers, &late, false).await?;
    ledger.extend(late);
    check(&servers, &ledger, random, midnight_ms).await?;
    merged(2).await?;
    check(&servers, &ledger, random, midnight_ms).await?;

    let client = servers[0].client();
    crate::operations::delete::wait_for_receipt(
        &client,
        &crate::operations::delete::delete(&client, r#"{pod="2"}"#).await?,
    )
    .await?;
    ledger.retain(|it| it.pod != 2);
    check(&servers[..1], &ledger, random, midnight_ms).await
}

async fn read(server: &Server, path: &str) -> anyhow::Result<Value> {
    let text = server.client().get_text(path).await?;
    serde_json::from_str(&text).context(text)
}

#[tokio::test]
async fn hourly_sums_keep_sums_rates_and_averages() -> anyhow::Result<()> {
    const CPU: &str = "process_cpu:cpu:nanoseconds:cpu:nanoseconds";
    let random = &mut seeded_rng("hourly_sums");
    let options =
        || ServerOptions::new().high_rate_limits().flags(["validation.reject-older-than=0", "retention-period=0"]);
    let merging = options()
        .flags(["compactor.compaction-interval=100ms", "catalog.upgrade-delay=0s"])
        .flags(crate::operations::delete::FLAGS);
    let mut servers =
        [Server::start(merging).await?, Server::start(options().flag("compactor.compaction-interval=1h")).await?];
    let midnight_ms = ((now_ns() / 1_000_000 / DAY_MS / 7 - 50) * 7 + 3) * DAY_MS;
    let ledger = draw_fleet(random, midnight_ms);
    send(&servers, &ledger, true).await?;
    let range =
        |from_ms: i64, until_ms: i64| format!("from={}&until={}", midnight_ms + from_ms, midnight_ms + until_ms);
    let all = format!("/api/v1/readings?query={CPU}{{}}&{}&groupBy=pod", range(-DAY_MS, DAY_MS));

    servers[0].stop().await?;
    let flags = [
        "retention-period=30d",
        "hourly-retention-period=400d",
        "hourly-labels=version,route",
        "compactor.retention-grace=0s",
    ]
    .map(str::to_owned);
    servers[0].set_flags(&flags[..3]);
    servers[0].launch().await?;
    wait_until("the grace period", async || Ok(servers[0].metric("flamelake_compactor_expired_bytes").await? > 0.0))
        .await?;
    ensure!(read(&servers[0], &all).await?["groups_found"] == 5 && !servers[0].log().contains("hourly=true"));
    servers[0].stop().await?;
    servers[0].set_flags(&flags);
    servers[0].launch().await?;
    wait_until("sums", async || Ok(read(&servers[0], &all).await?["groups_found"] == 1)).await?;

    for _ in 0..test_iteration_count(80, 800) {
        let kind = [CPU, "level:cpu:nanoseconds:cpu:nanoseconds"].choose(random).context("type")?;
        let selector = ["", r#"service_name="steady""#, r#"service_name="mixed",route="save""#, r#"version="b""#]
            .choose(random)
            .context("selector")?;
        let by = ["service_name", "version", "route"].choose(random).context("label")?;
        let from_ms = -random.random_range(1..=2) * HOUR_MS;
        let until_ms = random.random_range(0..=2) * HOUR_MS;
        let path = format!("/api/v1/readings?query={kind}{{{selector}}}&groupBy={by}&include=series,sums,functions");
        let inner =
            range(from_ms + random.random_range(0..HOUR_MS / 2), until_ms - random.random_range(0..HOUR_MS / 2));
        let own = read(&servers[0], &format!("{path}&{inner}")).await?;
        let single = read(&servers[1], &format!("{path}&{}&step=3600", range(from_ms, until_ms - 1))).await?;
        ensure!(own["notes"].to_string().contains("sums of whole hours"), "{}", own["notes"]);
        for at in ["/total/sum", "/total/profiles", "/total/measure", "/sums", "/timestamps", "/groups_found"] {
            ensure!(
                own.pointer(at).context(at)? == single.pointer(at).context(at)?,
                "{path}&{inner}: {at} of {own} and {single}"
            );
        }
        for at in [
            "/total/value",
            "/total/per_process",
            "/total/together",
            "/total/processes",
            "/groups/0/value",
            "/functions/0/self/value",
            "/series/0",
        ] {
            let [own, single] = [&own, &single].map(|it| it.pointer(at).and_then(Value::as_f64).unwrap_or(f64::NAN));
            ensure!((own - single).abs() <= 0.015 * single, "{path}&{inner}: {at} is {own}, not {single}");
        }
    }

    let client = servers[0].client();
    let kept = crate::operations::delete::wait_for_receipt(
        &client,
        &crate::operations::delete::delete(&client, r#"{pod!="2"}"#).await?,
    )
    .await?;
    ensure!(kept.to_string().contains("Hourly sums stay"), "{kept}");
    crate::operations::delete::wait_for_receipt(
        &client,
        &crate::operations::delete::delete(&client, r#"{version="a"}"#).await?,
    )
    .await?;
    let total = &read(&servers[0], &all).await?["total"];
    let left = ledger.iter().filter(|it| it.pod > 2);
    ensure!(
        total["profiles"] == left.clone().count() && total["sum"] == left.flat_map(|it| it.costs).sum::<i64>(),
        "{total}"
    );
    Ok(())
}
