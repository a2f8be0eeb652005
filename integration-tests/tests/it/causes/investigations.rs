//! Ten investigations with the tools of `/mcp`, as a careful engineer would conduct them. Each starts from a complaint and bases every step
//! on the previous result. It must end at the planted function, using at most 30 KB of responses in total.
//!
//! The planted regression started 25 minutes ago. Version 1.1 of `checkout` in the region `eu` spends ten times as much on applying
//! discount rules, and keeps their results in memory.

use anyhow::{Context as _, ensure};
use flamelake_integration_tests::pushes::push;
use flamelake_integration_tests::{Client, Server, ServerOptions, now_ns, push_request};
use flamelake_testkit::{ProfileBuilder, seeded_rng};
use serde_json::{Value, json};

const PLANTED: &str = "github.com/example/shop/discount.(*Engine).applyRules";
const SERVICES: [&str; 5] = ["billing", "cart", "checkout", "mail", "search"];
const SECOND: i64 = 1_000_000_000;
const MINUTE: i64 = 60 * SECOND;
/// How long ago the new version was deployed. The data also covers the same length of time before that.
const AGO: i64 = 25 * MINUTE;
const PROFILES: i64 = 60;
const BYTES_MAX: usize = 30 * 1024;

/// Generates the stacks of a service: requests that pass through handlers to about forty functions. Every cost has up to 5 % of noise.
fn stacks(service: &str, random: &mut impl rand::RngExt, is_worse: bool) -> Vec<(String, i64)> {
    let mut cost = |whole: i64| (whole as f64 * random.random_range(0.95..1.05)) as i64;
    let root = "runtime.main:250;net/http.(*conn).serve:1995;net/http.HandlerFunc.ServeHTTP:2136";
    let mut stacks = Vec::new();
    for (at, handler) in ["Create", "List", "Update"].into_iter().enumerate() {
        let handler = format!("{root};github.com/example/shop/{service}.(*Server).handle{handler}Order:{}", 40 + at);
        for step in 0..10_i64 {
            let call = format!("{handler};github.com/example/shop/{service}.(*Store).loadPart{step}:{}", 100 + step);
            stacks.push((format!("{call};encoding/json.(*decodeState).object:{}", 600 + step), cost(2_000_000)));
            stacks.push((call, cost(1_000_000 * (step + 1))));
        }
    }
    stacks.push(("runtime.gcBgMarkWorker:1423;runtime.gcDrain:1167".to_owned(), cost(20_000_000)));
    if service == "checkout" {
        let handler = format!("{root};github.com/example/shop/checkout.(*Server).handleCreateOrder:40");
        let planted = format!("{handler};github.com/example/shop/discount.(*Engine).Price:31;{PLANTED}:88");
        stacks.push((planted, cost(if is_worse { 300_000_000 } else { 30_000_000 })));
    }
    stacks
}

async fn fill(client: &Client) -> anyhow::Result<()> {
    let mut random = seeded_rng("investigations");
    let now = now_ns();
    for service in SERVICES {
        for (region, version, is_new) in
            [("eu", "1.0", false), ("us", "1.0", false), ("eu", "1.1", true), ("us", "1.0", true)]
        {
            let start = now - if is_new { AGO } else { 2 * AGO };
            let is_worse = is_new && region == "eu";
            let mut cpu = Vec::new();
            let mut heap = Vec::new();
            for at in 0..PROFILES {
                let time = start + at * (AGO / PROFILES);
                let stacks = stacks(service, &mut random, is_worse);
                let of = |builder: ProfileBuilder| builder.source_file("shop/server.go").time_ns(time);
                let profile =
                    stacks.iter().fold(of(ProfileBuilder::cpu().duration_ns(10 * SECOND)), |all, (stack, cost)| {
                        all.add_sample(stack, &[*cost])
                    });
                cpu.push((profile.gzip(), ""));
                // Everything allocated is still in use, with one byte per nanosecond of CPU time.
                let values = |cost: i64| [cost / 1_000, cost, cost / 1_000, cost];
                let profile = stacks
                    .iter()
                    .fold(of(ProfileBuilder::heap()), |all, (stack, cost)| all.add_sample(stack, &values(*cost)));
                heap.push((profile.gzip(), ""));
            }
            for (name, profiles) in [("process_cpu", cpu), ("memory", heap)] {
                let labels = [("__name__", name), ("service_name", service), ("region", region), ("version", version)];
                push(client, &push_request(&labels, profiles)).await??;
            }
        }
    }
    Ok(())
}

/// Calls MCP tools and counts the bytes of their results, both the text and the structured content.
struct Assistant {
    client: Client,
    bytes: usize,
    answers: Vec<String>,
}

impl Assistant {
    async fn call(&mut self, name: &str, arguments: Value) -> anyhow::Result<Value> {
        let message = json!({ "jsonrpc": "2.0", "id": 1, "method": "tools/call", "params": { "name": name, "arguments": arguments } });
        let headers = [
            ("content-type", "application/json"),
            ("accept", "application/json, text/event-stream"),
            ("mcp-protocol-version", "2025-06-18"),
        ];
        let (status, _, body) = self.client.post("/mcp", &headers, message.to_string().into_bytes()).await?;
        let answer: Value = serde_json::from_slice(&body).with_context(|| format!("{status}"))?;
        let result = &answer["result"];
        self.bytes += result.to_string().len();
        let text = result["content"][0]["text"].as_str().unwrap_or_default();
        self.answers.push(format!("{name} {arguments}\n{text}"));
        ensure!(status == 200 && result["isError"] != true, "{name} {arguments}: {answer}");
        Ok(result["structuredContent"].clone())
    }
}

fn text(value: &Value) -> anyhow::Result<String> {
    value.as_str().map(str::to_owned).with_context(|| format!("{value} is no text"))
}

fn list(value: &Value) -> anyhow::Result<Vec<Value>> {
    value.as_array().cloned().with_context(|| format!("{value} is no list"))
}

fn number(value: &Value) -> f64 {
    value.as_f64().unwrap_or_default()
}

/// Returns the element of a JSON array with the highest score.
fn max_by_score(values: &Value, score: impl Fn(&Value) -> f64) -> anyhow::Result<Value> {
    list(values)?.into_iter().max_by(|one, other| score(one).total_cmp(&score(other))).context("an empty list")
}

/// Returns the function at the end of a tree's heaviest path. `frames` lists the nodes depth first, starting with that path.
fn end_of_heaviest_path(frames: &Value) -> anyhow::Result<String> {
    let frames = list(frames)?;
    let path = frames.iter().enumerate().take_while(|(at, frame)| frame["depth"] == *at);
    text(&path.last().context("no frames")?.1["function"])
}

/// The symptom that an investigation starts from.
#[derive(Clone, Copy, Debug)]
enum Complaint {
    TheBillGrew,
    ANewRelease,
    AnAlertRang,
    OrdersAreSlow,
    MemoryGrew,
    OnlyEuropeIsSlow,
    AVersionIsCostlier,
    AStackTraceNamesIt,
    ItWasBetterBefore,
    WhereDoesTheTimeGo,
}

use Complaint::*;

/// Runs one investigation and returns the function that it blames.
async fn investigate(complaint: Complaint, assistant: &mut Assistant) -> anyhow::Result<String> {
    let recent = "now-25m";
    Ok(match complaint {
        TheBillGrew => {
            let services = assistant.call("list_services", json!({ "from": recent })).await?;
            let grown =
                max_by_score(&services["services"], |one| number(&one["reading"]) / number(&one["reading_before"]))?;
            let found = assistant.call("find_hotspots", json!({ "service": grown["service"], "from": recent })).await?;
            text(&found["functions"][0]["function"])?
        }
        ANewRelease => {
            let labels = assistant.call("label_values", json!({ "service": "checkout" })).await?;
            ensure!(list(&labels["labels"])?.iter().any(|one| one["label"] == "version"), "{labels}");
            let versions = assistant.call("label_values", json!({ "service": "checkout", "label": "version" })).await?;
            let mut versions: Vec<String> =
                list(&versions["values"])?.iter().map(|one| text(&one["value"])).collect::<Result<_, _>>()?;
            versions.sort();
            let [old, new] = &versions[..] else { anyhow::bail!("{versions:?}") };
            let sides = json!({ "service": "checkout", "labels": format!("version=\"{new}\""), "against": format!("version=\"{old}\"") });
            let changes = assistant.call("compare", sides).await?;
            let grown =
                max_by_score(&changes["changed"], |one| number(&one["share_after"]) - number(&one["share_before"]))?;
            let callers = assistant
                .call("callers_and_callees", json!({ "service": "checkout", "function": grown["function"] }))
                .await?;
            ensure!(
                callers["callers"][0]["function"] == "github.com/example/shop/discount.(*Engine).Price",
                "{callers}"
            );
            text(&grown["function"])?
        }
        AnAlertRang => {
            let series = assistant
                .call("cost_over_time", json!({ "service": "checkout", "from": "now-50m", "points": 10 }))
                .await?;
            let points = list(&series["points"])?;
            let points: Vec<Value> = points.into_iter().filter(|point| point[2][0].is_number()).collect();
            let jump = |pair: &[Value]| number(&pair[1][2][0]) - number(&pair[0][2][0]);
            let at = points.windows(2).max_by(|one, other| jump(one).total_cmp(&jump(other))).context("points")?;
            let changes = assistant.call("compare", json!({ "service": "checkout", "from": at[1][0] })).await?;
            text(&changes["changed"][0]["function"])?
        }
        OrdersAreSlow => {
            let found = assistant
                .call("find_hotspots", json!({ "service": "checkout", "sort_by": "total", "from": recent }))
                .await?;
            let is_handler = |one: &&Value| one["function"].as_str().is_some_and(|name| name.contains("CreateOrder"));
            let all = list(&found["functions"])?;
            let handler = all.iter().find(is_handler).with_context(|| format!("{found}"))?;
            let tree =
                json!({ "service": "checkout", "function": handler["function"], "from": recent, "min_percent": 5 });
            end_of_heaviest_path(&assistant.call("explore_flame_graph", tree).await?["frames"])?
        }
        MemoryGrew => {
            let arguments = json!({ "service": "checkout", "profile_type": "memory", "from": recent });
            let changes = assistant.call("compare", arguments.clone()).await?;
            let hotspots = assistant.call("find_hotspots", arguments).await?;
            ensure!(hotspots["functions"][0]["function"] == changes["changed"][0]["function"], "{hotspots} {changes}");
            text(&changes["changed"][0]["function"])?
        }
        OnlyEuropeIsSlow => {
            let regions = assistant
                .call("label_values", json!({ "service": "checkout", "label": "region", "from": recent }))
                .await?;
            ensure!(regions["values"][0]["value"] == "eu", "the costliest comes first: {regions}");
            let sides =
                json!({ "service": "checkout", "labels": "region=\"eu\"", "against": "region=\"us\"", "from": recent });
            text(&assistant.call("compare", sides).await?["changed"][0]["function"])?
        }
        AVersionIsCostlier => {
            let series = json!({ "service": "checkout", "group_by": "version", "from": recent, "points": 5 });
            let series = assistant.call("cost_over_time", series).await?;
            let labels = format!("version=\"{}\"", text(&series["groups"][0])?);
            let found =
                assistant.call("find_hotspots", json!({ "service": "checkout", "labels": labels, "limit": 5 })).await?;
            text(&found["functions"][0]["function"])?
        }
        AStackTraceNamesIt => {
            let found = assistant.call("find_function", json!({ "name": "engine).applyrules" })).await?;
            let one = &found["functions"][0];
            ensure!(one["service"] == "checkout" && one["file"] == "shop/server.go", "{found}");
            let series = json!({ "service": one["service"], "function": one["function"], "from": "now-50m" });
            let points = list(&assistant.call("cost_over_time", series).await?["points"])?;
            let first = &points[1][1][0];
            let last = &points[points.len() - 2][1][0];
            // One of the two regions became ten times worse, so their sum grew about fivefold.
            ensure!(number(last) > 4.0 * number(first), "{points:?}");
            text(&one["function"])?
        }
        ItWasBetterBefore => {
            let sides = json!({ "service": "checkout", "from": "now-20m", "against": "25m", "by": "own" });
            let changes = assistant.call("compare", sides).await?;
            let callers =
                json!({ "service": "checkout", "function": changes["changed"][0]["function"], "from": recent });
            text(&assistant.call("callers_and_callees", callers).await?["function"])?
        }
        WhereDoesTheTimeGo => {
            let tree = json!({ "service": "checkout", "from": recent, "min_percent": 20, "depth": 5 });
            let deep = end_of_heaviest_path(&assistant.call("explore_flame_graph", tree).await?["frames"])?;
            let tree = json!({ "service": "checkout", "from": recent, "min_percent": 20, "function": deep });
            end_of_heaviest_path(&assistant.call("explore_flame_graph", tree).await?["frames"])?
        }
    })
}

#[tokio::test]
async fn ten_investigations_end_at_the_planted_function() -> anyhow::Result<()> {
    let server = Server::start(ServerOptions::new().high_rate_limits()).await?;
    fill(&server.client()).await?;
    for complaint in [
        TheBillGrew,
        ANewRelease,
        AnAlertRang,
        OrdersAreSlow,
        MemoryGrew,
        OnlyEuropeIsSlow,
        AVersionIsCostlier,
        AStackTraceNamesIt,
        ItWasBetterBefore,
        WhereDoesTheTimeGo,
    ] {
        let mut assistant = Assistant { client: server.client(), bytes: 0, answers: Vec::new() };
        let found = investigate(complaint, &mut assistant).await;
        let answers = assistant.answers.join("\n\n");
        let found = found.with_context(|| format!("{complaint:?}:\n{answers}"))?;
        ensure!(found == PLANTED, "{complaint:?} ended at {found}:\n{answers}");
        ensure!(assistant.bytes <= BYTES_MAX, "{complaint:?} took {} bytes:\n{answers}", assistant.bytes);
    }
    Ok(())
}

/// One busy core is profiled for 10 s of each minute: for five minutes today, and for as long six and twenty-nine days ago.
#[tokio::test]
async fn every_tool_reads_one_core_in_a_week_and_in_a_month() -> anyhow::Result<()> {
    const DAY: i64 = 24 * 60 * MINUTE;
    let server = Server::start(ServerOptions::new().high_rate_limits().flag("validation.reject-older-than=0")).await?;
    let now = now_ns();
    let profile =
        |time| ProfileBuilder::cpu().duration_ns(10 * SECOND).time_ns(time).add_sample("main;work", &[10 * SECOND]);
    for days in [29, 6, 0] {
        let profiles = (1..=5).map(|minutes| (profile(now - days * DAY - minutes * MINUTE).gzip(), ""));
        let labels = [("__name__", "process_cpu"), ("service_name", "shop"), ("pod", "a")];
        push(&server.client(), &push_request(&labels, profiles.collect::<Vec<_>>())).await??;
    }
    let mut assistant = Assistant { client: server.client(), bytes: 0, answers: Vec::new() };
    for (from, profiles) in [("now-7d", 10), ("now-30d", 15), ("now-45d", 15)] {
        for (tool, mut arguments, pointer) in [
            ("list_services", json!({}), "/services/0/reading"),
            ("find_hotspots", json!({}), "/functions/0/own_reading"),
            ("explore_flame_graph", json!({}), "/frames/1/reading"),
            ("callers_and_callees", json!({ "function": "work" }), "/callers/0/reading"),
            ("find_function", json!({ "name": "wor" }), "/functions/0/total_reading"),
            ("label_values", json!({ "label": "pod" }), "/values/0/reading"),
            ("cost_over_time", json!({ "function": "work", "group_by": "pod" }), "/selection/reading"),
        ] {
            arguments["from"] = json!(from);
            let found = assistant.call(tool, arguments).await?;
            ensure!(found.pointer(pointer) == Some(&json!(1.0)) && found["reading_unit"] == "cores", "{tool}: {found}");
            ensure!(found["selection"]["profiles"] == profiles, "{tool} {from}: {found}");
            let points = list(&found["points"]).unwrap_or_default();
            ensure!(points.iter().all(|point| point[2][0].is_null() || point[2][0] == 1.0), "{found}");
            let has_note =
                |kind: &str| found["notes"].as_array().is_some_and(|all| all.iter().any(|note| note["kind"] == kind));
            ensure!(
                has_note("partial_coverage") && has_note("range_cut") == (from == "now-45d"),
                "{tool} {from}: {found}"
            );
        }
    }
    let month = assistant.call("list_services", json!({ "from": "now-30d" })).await?;
    ensure!(month["notes"].to_string().contains("Changes are unknown"), "the month before has expired: {month}");
    let labels = assistant.call("label_values", json!({ "from": "now-45d" })).await?;
    ensure!(labels["notes"][0]["kind"] == "range_cut", "{labels}");
    Ok(())
}
