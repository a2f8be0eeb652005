//! Tests that `flamelake diff` finds a function that has become more expensive. It must not report a function if only the load, the number
//! of pods or the profiling interval has changed.

use std::process::Output;

use anyhow::ensure;
use flamelake_integration_tests::answers::CPU;
use flamelake_integration_tests::pushes::push;
use flamelake_integration_tests::server::flamelake_command;
use flamelake_integration_tests::{Server, ServerOptions, cpu_profile, now_ns, push_request};
use flamelake_testkit::{ProfileBuilder, seeded_rng};
use serde_json::{Value, json};

const SECOND: i64 = 1_000_000_000;
const PROFILES: i64 = 60;

/// Folded stacks of ten functions, where the cost of `f0` is multiplied by `factor`. Every cost has up to 5 % of noise.
fn folded(random: &mut impl rand::RngExt, factor: f64) -> String {
    let cost = |number: u32, noise: f64| {
        let factor = if number == 0 { factor } else { 1.0 };
        (1e9 * factor * noise / f64::from(number + 2)) as i64
    };
    let line = |number: u32| format!("main;f{number} {}", cost(number, random.random_range(0.95..1.05)));
    (0..10).map(line).collect::<Vec<_>>().join("\n")
}

fn selector(version: &str) -> String {
    format!("{{service_name=\"shop\",version=\"{version}\"}}")
}

fn diff(server: &Server, before: &str, after: &str, more: &[&str]) -> anyhow::Result<Output> {
    let query = selector(after);
    let base = selector(before);
    let url = server.url();
    let arguments = ["diff", "--url", &url, "--query", &query, "--base-query", &base, "--confidence", "99.9%"];
    Ok(flamelake_command()?.args(arguments).args(more).output()?)
}

fn text(output: &Output) -> String {
    format!("{}{}", String::from_utf8_lossy(&output.stdout), String::from_utf8_lossy(&output.stderr))
}

#[tokio::test]
async fn a_function_that_costs_more_is_found_and_nothing_else() -> anyhow::Result<()> {
    let server = Server::start(ServerOptions::new()).await?;
    let client = server.client();
    let mut random = seeded_rng("a_function_that_costs_more_is_found");
    let start = now_ns() - 300 * SECOND;
    for (version, factor) in [("1", 1.0), ("1b", 1.0), ("2", 1.1)] {
        let labels = [("__name__", "process_cpu"), ("service_name", "shop"), ("version", version)];
        let profiles = (0..PROFILES).map(|at| (cpu_profile(&folded(&mut random, factor), start + at * SECOND), ""));
        push(&client, &push_request(&labels, profiles.collect())).await??;
    }
    for at in ["the head", "blocks"] {
        let changed = diff(&server, "1", "2", &["--output", "json"])?;
        let found: Value = serde_json::from_slice(&changed.stdout)?;
        ensure!(changed.status.success(), "{at}: {}", text(&changed));
        let worst = &found["changed"][0];
        ensure!(worst["function"] == "f0" && found["tested"] == 10, "{at}: {found}");
        // The share of `f0` is 0.5 / 2.02. A 10 % higher cost raises it from 24.8 % to 26.6 %.
        let grew = worst["change"].as_f64().unwrap_or_default();
        ensure!((0.015..0.022).contains(&grew), "{at}: {found}");
        let relative = worst["same_work"]["relative"].as_f64().unwrap_or_default();
        ensure!((0.08..0.12).contains(&relative) && found["changed_count"] == 1, "{at}: {found}");
        ensure!(
            found["baseline"]["profiles"] == PROFILES && found["candidate"]["profiles"] == PROFILES,
            "{at}: {found}"
        );
        let same = diff(&server, "1", "1b", &["--fail-over", "0%"])?;
        ensure!(same.status.success() && text(&same).starts_with("Total "), "{at}: {}", text(&same));
        ensure!(text(&same).contains("\nNone of 10 functions"), "{at}: {}", text(&same));
        let gate = diff(&server, "1", "2", &["--fail-over", "1%", "--output", "markdown"])?;
        ensure!(gate.status.code() == Some(4) && text(&gate).contains("| `f0` |"), "{at}: {}", text(&gate));
        ensure!(text(&gate).contains("the cost of f0 grew by"), "{at}: {}", text(&gate));
        let wide = diff(&server, "1", "2", &["--fail-over", "3%", "--output", "svg"])?;
        ensure!(wide.status.success() && text(&wide).starts_with("<svg "), "{at}: {}", text(&wide));
        server.flush().await?;
    }
    let nobody = diff(&server, "1", "nobody", &["--type", CPU, "--fail-over", "1%"])?;
    ensure!(nobody.status.code() == Some(1) && text(&nobody).contains("has 0 profiles"), "{}", text(&nobody));
    let nobody = diff(&server, "1", "nobody", &["--type", CPU, "--fail-if-empty"])?;
    ensure!(nobody.status.code() == Some(3), "{}", text(&nobody));
    let side = |version: &str| json!({"query": selector(version), "from": "now-1h"});
    let body = json!({"profile_type": CPU, "baseline": side("1"), "candidate": side("2"), "by": "total"});
    let kinds = [("json", "application/json"), ("markdown", "text/markdown"), ("svg", "image/svg+xml")];
    for (format, kind) in kinds {
        let path = format!("/api/v1/compare?format={format}");
        let (status, content_type, _) = client.post(&path, &[], body.to_string().into_bytes()).await?;
        ensure!(status == 200 && content_type.starts_with(kind), "{format}: {status} {content_type}");
    }
    let (status, answer) = client.json("api/v1/compare", &json!({"profile_type": CPU})).await?;
    ensure!(status == 400 && answer["code"] == "invalid_argument", "{status} {answer}");
    Ok(())
}

/// Pushes the profiles of one pod of `shop`. Each profile is given as its start and length in seconds, and the CPU cores used by `parse`,
/// `encode` and `log`.
async fn push_pod(
    server: &Server,
    [version, pod]: [&str; 2],
    start_ns: i64,
    profiles: impl Iterator<Item = (i64, i64, [f64; 3])>,
) -> anyhow::Result<()> {
    let build = |(at, seconds, cores): (i64, i64, [f64; 3])| {
        let mut profile = ProfileBuilder::cpu().time_ns(start_ns + at * SECOND).duration_ns(seconds * SECOND);
        for (name, cores) in ["parse", "encode", "log"].into_iter().zip(cores) {
            profile = profile.folded_stacks(&format!("main;{name} {}", (cores * (seconds * SECOND) as f64).round()));
        }
        (profile.gzip(), "")
    };
    let labels = [("__name__", "process_cpu"), ("service_name", "shop"), ("version", version), ("pod", pod)];
    push(&server.client(), &push_request(&labels, profiles.map(build).collect())).await??;
    Ok(())
}

async fn compare(server: &Server, before: &str, after: &str) -> anyhow::Result<Value> {
    let side = |version: &str| json!({"query": selector(version), "from": "now-1h"});
    let body = json!({"profile_type": "cpu", "baseline": side(before), "candidate": side(after)});
    let (status, found) = server.client().json("api/v1/compare", &body).await?;
    ensure!(status == 200, "{status} {found}");
    Ok(found)
}

/// Removes the confidence interval of the estimated work from a summary, because that interval depends on the numbers of pods and samples.
fn without_interval(summary: &str) -> String {
    let Some((start, rest)) = summary.split_once("Work ") else { return summary.to_owned() };
    let (work, rest) = rest.split_once(" (").unwrap_or((rest, ")"));
    format!("{start}Work {work}{}", rest.split_once(')').unwrap_or_default().1)
}

fn read_summary(found: &Value) -> String {
    without_interval(found["summary"].as_str().unwrap_or_default())
}

const USUAL: [f64; 3] = [0.5, 0.3, 0.2];

/// Describes twenty consecutive profiles of 10 s that all use the given CPU cores.
fn steady(cores: [f64; 3]) -> impl Iterator<Item = (i64, i64, [f64; 3])> {
    (0..20).map(move |at| (at * 10, 10, cores))
}

#[tokio::test]
async fn rhythms_and_numbers_of_pods_are_not_changes() -> anyhow::Result<()> {
    let server = Server::start(ServerOptions::new().high_rate_limits()).await?;
    let start = now_ns() - 1800 * SECOND;
    // This version has more pods than the server samples when it estimates the variation between pods.
    for pod in 0..70 {
        push_pod(&server, ["many", &format!("p{pod}")], start, steady(USUAL).take(6)).await?;
    }
    let slower = (0..10).map(|at| (200 + at * 60, 60, USUAL));
    push_pod(&server, ["interval", "a"], start, steady(USUAL).chain(slower)).await?;
    push_pod(&server, ["scraped", "a"], start, (0..10).map(|at| (at * 60, 10, USUAL))).await?;
    push_pod(&server, ["odd", "a"], start, steady([1.3, 0.3, 0.2])).await?;
    // In the first half of the time, `log` is in many short profiles. In the second half, it is absent from a few long ones.
    let halves =
        (0..30).map(|at| (at * 10, 10, [0.5, 0.3, 0.4])).chain((0..5).map(|at| (300 + at * 60, 60, [0.5, 0.3, 0.0])));
    push_pod(&server, ["halves", "a"], start, halves).await?;
    for pod in 0..3 {
        let cores = [0.5, 0.3, if pod == 0 { 2.0 } else { 0.2 }];
        push_pod(&server, ["uneven", &format!("p{pod}")], start, steady(cores)).await?;
        push_pod(&server, ["even", &format!("p{pod}")], start, steady(USUAL)).await?;
    }
    for at in ["the head", "blocks"] {
        let unchanged = "Work 0 %. For the same work, no function changed beyond the noise.";
        for (before, after, total) in [
            ("interval", "scraped", "Total 0 %."),
            ("scraped", "halves", "Total 0 %."),
            ("many", "scraped", "Total 0 % per pod (1 against 70)."),
        ] {
            let found = compare(&server, before, after).await?;
            ensure!(read_summary(&found) == format!("{total} {unchanged}"), "{at}: {before} {after}: {found}");
            ensure!(found["candidate"]["text"] == "1.00 cores", "{at}: {found}");
        }
        let found = compare(&server, "many", "odd").await?;
        let expected = "Total +80 % per pod (1 against 70). Work 0 %. For the same work, odd costs 80 % more: parse +160 % (+0.800 cores per pod). For parse, see main.go.";
        ensure!(read_summary(&found) == expected, "{at}: {found}");
        let found = compare(&server, "even", "uneven").await?;
        ensure!(
            found["changed_count"] == 0 && found["uncertain"][0]["function"] == "log",
            "one pod is no release, {at}: {found}"
        );
        server.flush().await?;
    }
    Ok(())
}

#[tokio::test]
async fn both_gates_fail_for_regressions_only() -> anyhow::Result<()> {
    let server = Server::start(ServerOptions::new().high_rate_limits().flag("retention-period=30d")).await?;
    let start = now_ns() - 600 * SECOND;
    for (version, cores) in
        [("usual", USUAL), ("faster", [0.25, 0.3, 0.2]), ("twice", [1.0, 0.6, 0.4]), ("slower", [0.5, 0.36, 0.2])]
    {
        push_pod(&server, [version, "a"], start, steady(cores)).await?;
        push_pod(&server, [&format!("{version} once"), "a"], start, steady(cores).take(1)).await?;
    }
    for (command, suffix) in [(&["diff"][..], ""), (&["query", "diff"], " once")] {
        // A single profile has too few samples to estimate how much the load has changed, so the summary differs.
        let said_of = |total: &str, work: &str| match suffix {
            "" => format!("Total {total}. Work {work} ("),
            _ => format!("Total {total}. The change of work is too uncertain"),
        };
        for (version, flags, code, said) in [
            ("faster", &[][..], 0, &*said_of("−25 %", "0 %")),
            ("faster", &["--same-load"], 0, "Total −25 %."),
            ("twice", &[], 0, &*said_of("+100 %", "+100 %")),
            ("twice", &["--same-load"], 4, "the total grew by 100.00 %"),
            ("slower", &[], 4, "the cost of encode grew by 6.00 %"),
        ] {
            let query = selector(&format!("{version}{suffix}"));
            let base = selector(&format!("usual{suffix}"));
            let arguments = ["--url", &server.url(), "--query", &query, "--base-query", &base, "--fail-over", "2%"];
            let output = flamelake_command()?.args(command).args(arguments).args(flags).output()?;
            let text = text(&output).replace('-', "−");
            ensure!(
                output.status.code() == Some(code) && text.contains(said),
                "{command:?} {version} {flags:?}: {text}"
            );
        }
    }
    let (status, answer) = {
        let side = |version: &str, from: &str| json!({"query": selector(version), "from": from});
        let body =
            json!({"profile_type": "cpu", "baseline": side("usual", "now-400d"), "candidate": side("twice", "now-1h")});
        server.client().json("api/v1/compare", &body).await?
    };
    let is_told = answer["notes"][0]["text"].as_str().is_some_and(|text| text.starts_with("Baseline: "));
    ensure!(status == 200 && answer["notes"][0]["kind"] == "range_cut" && is_told, "{status} {answer}");
    Ok(())
}
