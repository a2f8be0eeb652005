//! Tests old profiles that have been reduced to hourly sums. Query responses and delete receipts must describe the sums that are actually
//! stored, even if the retention settings have changed since.

use std::process::Command;

use anyhow::{Context as _, ensure};
use flamelake_integration_tests::client::plain_http_builder;
use flamelake_integration_tests::pushes::push;
use flamelake_integration_tests::server::binary_path;
use flamelake_integration_tests::{Server, ServerOptions, now_ns, push_request, wait_until};
use flamelake_testkit::ProfileBuilder;
use serde_json::{Value, json};

const CPU: &str = "process_cpu:cpu:nanoseconds:cpu:nanoseconds";
const MINUTE_MS: i64 = 60_000;
const HOUR_MS: i64 = 60 * MINUTE_MS;
const DAY_MS: i64 = 24 * HOUR_MS;
const YEAR: &str = "retention-period=30d hourly-retention-period=400d";

fn options() -> ServerOptions {
    ServerOptions::new().high_rate_limits().flags(crate::operations::delete::FLAGS).flags([
        "validation.reject-older-than=0",
        "retention-period=0",
        "findings.enabled=false",
        "compactor.compaction-interval=100ms",
        "catalog.upgrade-delay=0s",
    ])
}

/// Returns 10:00 UTC of a past day in Unix milliseconds. The result stays the same if midnight passes during a test.
fn days_ago(days: i64) -> i64 {
    static TODAY: std::sync::LazyLock<i64> = std::sync::LazyLock::new(|| now_ns() / 1_000_000 / DAY_MS);
    (*TODAY - days) * DAY_MS + 10 * HOUR_MS
}

/// Pushes one profile per minute and pod for `hours` hours. Pod `a` uses one core, and pod `b` three. In every second hour, the profiles
/// start 1 ms after the full minute.
async fn run_shop(server: &Server, start_ms: i64, hours: i64) -> anyhow::Result<()> {
    for (pod, region, version, cores) in [("a", "eu", "1", 1), ("b", "us", "", 3)] {
        let profile = |minute: i64| {
            let time_ms = start_ms + minute * MINUTE_MS + minute / 60 % 2;
            let profile = ProfileBuilder::cpu().add_sample("main;work", &[cores * 60_000_000_000]);
            (profile.time_ns(time_ms * 1_000_000).duration_ns(60_000_000_000).encode_uncompressed(), "")
        };
        let labels = [
            ("__name__", "process_cpu"),
            ("service_name", "shop"),
            ("pod", pod),
            ("region", region),
            ("version", version),
        ];
        let labels: Vec<_> = labels.into_iter().filter(|label| !label.1.is_empty()).collect();
        push(&server.client(), &push_request(&labels, (0..hours * 60).map(profile).collect())).await??;
    }
    server.flush().await
}

async fn restart(server: &mut Server, flags: &str) -> anyhow::Result<()> {
    server.set_flags(&flags.split_whitespace().map(str::to_owned).collect::<Vec<_>>());
    server.restart().await
}

async fn get(server: &Server, path: &str) -> anyhow::Result<Value> {
    let text = server.client().get_text(path).await?;
    serde_json::from_str(&text).context(text)
}

async fn reading(server: &Server, selector: &str, from_ms: i64, until_ms: i64) -> anyhow::Result<Value> {
    get(server, &format!("/api/v1/readings?query=cpu{{{selector}}}&from={from_ms}&until={until_ms}&groupBy=pod")).await
}

fn has_cores(reading: &Value, cores: f64) -> bool {
    reading["total"]["value"].as_f64().is_some_and(|value| (value / cores - 1.0).abs() < 0.02)
}

fn says(answer: &Value, words: &str) -> bool {
    answer["notes"]
        .as_array()
        .into_iter()
        .flatten()
        .any(|note| note["text"].as_str().is_some_and(|it| it.contains(words)))
}

/// Waits until the profiles that start at `at_ms` have been replaced by hourly sums. Sums have no `pod` label, so they form a single group.
async fn until_summed(server: &Server, at_ms: i64) -> anyhow::Result<()> {
    wait_until("sums", async || Ok(reading(server, "", at_ms, at_ms + 12 * HOUR_MS).await?["groups_found"] == 1)).await
}

/// Starts a server on which six hours of profiles from 40 days ago are stored as hourly sums. Returns the server and the start of those
/// hours.
async fn start_with_sums() -> anyhow::Result<(Server, i64)> {
    let mut server = Server::start(options()).await?;
    let old = days_ago(40);
    run_shop(&server, old, 6).await?;
    restart(&mut server, &format!("{YEAR} compactor.retention-grace=0s")).await?;
    until_summed(&server, old).await?;
    Ok((server, old))
}

/// Calls a method of the querier. Returns the status, the `x-flamelake-range-cut` header and the response body.
async fn ask(server: &Server, method: &str, mut request: Value) -> anyhow::Result<(u16, String, Value)> {
    if method != "Diff" {
        request["profileTypeID"] = CPU.into();
        request["labelSelector"] = "{}".into();
    }
    let url = format!("{}/querier.v1.QuerierService/{method}", server.url());
    let post = plain_http_builder().build()?.post(url).header("content-type", "application/json");
    let response = post.body(request.to_string()).send().await?;
    let note = response
        .headers()
        .get("x-flamelake-range-cut")
        .map(|it| it.to_str())
        .transpose()?
        .unwrap_or_default()
        .to_owned();
    Ok((response.status().as_u16(), note, serde_json::from_str(&response.text().await?)?))
}

async fn compare(server: &Server, selector: &str, times: [i64; 4]) -> anyhow::Result<(u16, Value)> {
    let side = |at: usize| json!({"query": format!("{{{selector}}}"), "from": times[at], "until": times[at + 1]});
    server
        .client()
        .json("api/v1/compare", &json!({"profile_type": CPU, "baseline": side(0), "candidate": side(2)}))
        .await
}

#[tokio::test]
async fn sums_are_known_as_sums_after_any_change_of_the_settings() -> anyhow::Result<()> {
    let (mut server, old) = start_with_sums().await?;
    let recent = days_ago(2);
    run_shop(&server, recent, 2).await?;
    for flags in [
        YEAR,
        "retention-period=90d hourly-retention-period=400d",
        "retention-period=90d",
        "retention-period=0",
        "retention-period=7d hourly-retention-period=400d hourly-labels=region",
    ] {
        restart(&mut server, flags).await?;
        let (_, note, tree) =
            ask(&server, "SelectMergeStacktraces", json!({"start": old + 1, "end": old + 5 * MINUTE_MS})).await?;
        ensure!(
            tree["flamegraph"]["total"] == "14400000000000" && note.contains("whole hours"),
            "{flags}: {note} {tree}"
        );
        for (from, until) in [(10, 50), (55, 65)] {
            let read = reading(&server, "", old + from * MINUTE_MS, old + until * MINUTE_MS).await?;
            ensure!(has_cores(&read, 4.0) && says(&read, r#""pod" are in the group"#), "{flags}: {read}");
        }

        // This range covers both hourly sums and single profiles. Only the single profiles have a `region` label, and the rate must be
        // computed from them alone.
        for selector in [r#"region="eu""#, r#"region!="us""#] {
            let read = reading(&server, selector, old, recent + DAY_MS).await?;
            ensure!(has_cores(&read, 1.0) && read["total"]["profiles"] == 120, "{flags}: {read}");
            ensure!(says(&read, r#"without the label "region" (hourly_labels) are left out"#), "{flags}: {read}");
            let (status, found) = compare(&server, selector, [old, old + DAY_MS, recent, recent + DAY_MS]).await?;
            ensure!(status == 200 && says(&found, "are left out"), "{flags}: {found}");
            ensure!(found["changed"] == json!([]) && found["total_change"].is_null(), "{flags}: {found}");
        }
        for (selector, cores) in [(r#"version="1""#, 1.0), (r#"version!="1""#, 3.0), (r#"pod=~".*""#, 4.0)] {
            let read = reading(&server, selector, old, old + DAY_MS).await?;
            ensure!(has_cores(&read, cores) && !says(&read, "left out"), "{flags}: {read}");
        }

        for (step, hours) in [(15, 1.0), (3600, 1.0), (5400, 2.0)] {
            let (_, note, series) =
                ask(&server, "SelectSeries", json!({"start": old + MINUTE_MS, "end": old + 6 * HOUR_MS, "step": step}))
                    .await?;
            let points = series["series"][0]["points"].as_array().context(series.to_string())?;
            ensure!(
                points.len() as f64 == 6.0 / hours && note.contains("steps are widened"),
                "{flags}: {note} {series}"
            );
            ensure!(points.iter().all(|point| point["value"] == hours * 14_400e9), "{flags}: {series}");
            ensure!(points[0]["timestamp"] == json!((old + hours as i64 * HOUR_MS).to_string()), "{flags}: {series}");
        }

        let (status, found) = compare(&server, "", [0, 20, 30, 50].map(|minute| old + minute * MINUTE_MS)).await?;
        ensure!(status == 400 && found.to_string().contains("is stored as one sum"), "{flags}: {found}");
        let side = |from: i64| json!({"profileTypeID": CPU, "labelSelector": "{}", "start": old + from * MINUTE_MS, "end": old + (from + 150) * MINUTE_MS});
        let (_, _, diff) = ask(&server, "Diff", json!({"left": side(0), "right": side(150)})).await?;
        for ticks in ["leftTicks", "rightTicks"] {
            ensure!(diff["flamegraph"][ticks] == "28800000000000", "{flags}: the shared hour is on no side: {diff}");
        }

        let query = format!(r#"sum(increase(flamelake_profile_value{{profile_type="{CPU}"}}[5m]))"#);
        let start = old / 1000;
        let end = old / 1000 + 7200;
        let found =
            get(&server, &format!("/prometheus/api/v1/query_range?query={query}&start={start}&end={end}&step=300"))
                .await?;
        ensure!(found["data"]["result"] == json!([]) && found["warnings"][0].is_string(), "{flags}: {found}");
        let request = json!({"start": old, "end": old + HOUR_MS, "step": 60, "queryType": 1});
        let (status, note, heatmap) = ask(&server, "SelectHeatmap", request).await?;
        ensure!(status == 200 && heatmap["series"][0].is_null() && !note.is_empty(), "{flags}: {heatmap}");

        let single = reading(&server, "", recent + 10 * MINUTE_MS, recent + 20 * MINUTE_MS - 1).await?;
        ensure!(single["total"]["profiles"] == 20 && !says(&single, "sums"), "{flags}: {single}");
    }
    Ok(())
}

#[tokio::test]
async fn a_week_of_sums_with_different_labels_answers_from_those_that_have_the_label() -> anyhow::Result<()> {
    let mut server = Server::start(options()).await?;
    let first = (now_ns() / 1_000_000 / DAY_MS / 7 - 10) * 7 * DAY_MS + 2 * DAY_MS;
    for (day, labels) in [(first, "version"), (first + DAY_MS, "region")] {
        run_shop(&server, day, 2).await?;
        restart(&mut server, &format!("{YEAR} compactor.retention-grace=0s hourly-labels={labels}")).await?;
        until_summed(&server, day).await?;
        restart(&mut server, "").await?;
    }
    let list = server.data_folder().join("tenants/anonymous/live/blocks.json");
    wait_until("one block", async || Ok(std::fs::read_to_string(&list)?.lines().count() == 1)).await?;
    for selector in [r#"region="eu""#, r#"region!="us""#] {
        let read = reading(&server, selector, first, first + 2 * DAY_MS).await?;
        ensure!(has_cores(&read, 1.0) && read["total"]["profiles"] == 120 && says(&read, "are left out"), "{read}");
    }
    Ok(())
}

#[tokio::test]
async fn a_year_of_sums_does_not_expire_unseen() -> anyhow::Result<()> {
    let (mut server, old) = start_with_sums().await?;
    let check = ["--retention-period=30d", "--hourly-retention-period=13m", "--config.check"];
    let checked = Command::new(binary_path()?).args(check).current_dir(server.data_folder()).output()?;
    ensure!(!checked.status.success() && String::from_utf8(checked.stderr)?.contains("`m` means minutes"));

    // Push one recent profile that is far larger than all sums, so that the sums are only a small share of the stored bytes.
    let stacks = (0..40_000_u64).map(|at| format!("main;{:x}", at.wrapping_mul(0x9e37_79b9_7f4a_7c15)));
    let large = stacks.fold(ProfileBuilder::cpu(), |profile, stack| profile.add_sample(&stack, &[1])).time_ns(now_ns());
    let labels = [("__name__", "process_cpu"), ("service_name", "large")];
    push(&server.client(), &push_request(&labels, vec![(large.encode_uncompressed(), "")])).await??;
    server.flush().await?;
    for flags in ["retention-period=30d", "retention-period=30d hourly-retention-period=35d"] {
        restart(&mut server, flags).await?;
        wait_until("the alert", async || Ok(server.metric("flamelake_compactor_sudden_expiry_tenants").await? == 1.0))
            .await?;
        ensure!(server.log().contains("span=6h history=7h"), "{}", server.log());
    }
    restart(&mut server, YEAR).await?;
    ensure!(reading(&server, "", old, old + DAY_MS).await?["total"]["profiles"] == 720);
    Ok(())
}

#[tokio::test]
async fn a_full_disk_is_freed_by_sums_that_keep_every_value() -> anyhow::Result<()> {
    let options = options().flags(["compactor.compaction-interval=1h", "catalog.delete-delay=2h"]);
    let Some(mut server) = Server::start_on_tmpfs(options, "16m").await? else { return Ok(()) };
    let mut total = 0;
    for day in 10..14 {
        for pod in 0..40_u64 {
            let mut profile = ProfileBuilder::cpu().time_ns(days_ago(day) * 1_000_000).duration_ns(1_000_000_000);
            for at in 0..2000_u64 {
                let value = ((pod * 2000 + at + 1).pow(2).wrapping_mul(0x9e37_79b9_7f4a_7c15) >> 24) as i64;
                profile = profile.add_sample(&format!("main;f{at}"), &[value]);
                total += value;
            }
            let labels = [("__name__", "process_cpu"), ("service_name", "shop"), ("pod", &pod.to_string())];
            push(&server.client(), &push_request(&labels, vec![(profile.encode_uncompressed(), "")])).await??;
        }
        server.flush().await?;
    }
    server.stop().await?;
    // Fill the disk, then free 400 KiB, which is about half of the disk reserve.
    let ballast =
        std::fs::File::options().write(true).open(crate::durability::disk_full::fill_disk(&server, "ballast")?)?;
    ballast.set_len(ballast.metadata()?.len() - (400 << 10))?;
    server.set_flags(&["retention-period=2d", "hourly-retention-period=400d"].map(str::to_owned));
    server.launch().await?;
    let labels = [("__name__", "process_cpu"), ("service_name", "new")];
    let request = push_request(
        &labels,
        vec![(ProfileBuilder::cpu().add_sample("main", &[1]).time_ns(now_ns()).encode_uncompressed(), "")],
    );
    wait_until("room for a push", async || Ok(push(&server.client(), &request).await?.is_ok())).await?;
    let read = reading(&server, "", days_ago(15), days_ago(5)).await?;
    ensure!(read["total"]["sum"] == total && read["total"]["profiles"] == 160 && says(&read, "whole hours"), "{read}");
    Ok(())
}

/// Runs `flamelake` with these arguments in a shell, as a user who pastes a command would. Returns the exit code, stderr, and stdout parsed
/// as JSON.
fn run(line: &str) -> anyhow::Result<(Option<i32>, String, Value)> {
    let mut shell = Command::new("sh");
    let output = shell.args(["-c", &format!("\"$0\" {line}")]).arg(binary_path()?).output()?;
    let remarks = String::from_utf8(output.stderr)?;
    let document = serde_json::from_slice(&output.stdout).context(remarks.clone())?;
    Ok((output.status.code(), remarks, document))
}

#[tokio::test]
async fn a_receipt_names_the_sums_that_stay_and_offers_to_delete_them() -> anyhow::Result<()> {
    let (server, old) = start_with_sums().await?;
    let recent = days_ago(2);
    run_shop(&server, recent, 1).await?;
    let delete = |words: &str| run(&format!("admin delete create --url {} --yes --wait {words}", server.url()));
    let left = async |from_ms: i64| {
        anyhow::Ok(reading(&server, "", from_ms, from_ms + DAY_MS).await?["total"]["profiles"].clone())
    };
    let accept_offer = |remarks: &str| {
        let offer = remarks
            .lines()
            .last()
            .and_then(|line| line.trim().strip_prefix("flamelake "))
            .context(remarks.to_owned())?;
        let (code, remarks, done) = run(&format!("{offer} --wait"))?;
        ensure!(code == Some(0) && remarks.contains("no stored byte is left"), "{remarks}");
        Ok(done["receipt"]["profiles"].clone())
    };

    // This range starts in the middle of the last summed hour, so the delete cannot remove that hour's sums.
    let (code, remarks, done) =
        delete(&format!("shop --from {} --until {}", old + 310 * MINUTE_MS, old + 7 * HOUR_MS))?;
    ensure!(remarks.starts_with("waiting until about 2") && !remarks.contains("no stored byte"), "{remarks}");
    ensure!(
        code == Some(5) && remarks.contains("120 profiles") && remarks.contains("only a part of their hour"),
        "{remarks}"
    );
    ensure!(done["receipt"]["kept"] == done["receipt"]["remaining"]["reason"] && left(old).await? == 720, "{done}");
    ensure!(run(&format!("admin delete show {} --url {}", done["id"], server.url()))?.0 == Some(5));
    ensure!(accept_offer(&remarks)? == 120 && left(old).await? == 600);

    // Hourly sums keep the `version` label, so the delete can determine that the sums without a version match.
    let (code, remarks, done) = delete(&format!("-q '{{version!=\"1\"}}' --until {}", old + DAY_MS))?;
    ensure!(code == Some(0) && done["receipt"]["kept"].is_null() && left(old).await? == 300, "{remarks} {done}");
    let (code, remarks, _) = delete("other pod=a")?;
    ensure!(code == Some(0), "no sum has this service: {remarks}");

    let (code, remarks, done) = delete("pod=a")?;
    ensure!(
        code == Some(5) && remarks.contains(r#"without the label "pod""#) && done["receipt"]["profiles"] == 60,
        "{remarks}"
    );
    ensure!(accept_offer(&remarks)? == 300 && left(old).await? == 0 && left(recent).await? == 60);

    let (code, remarks, _) = delete("span_id=00000000000000ab")?;
    ensure!(code == Some(5) && remarks.contains("matches only labels, not ids"), "{remarks}");
    Ok(())
}
