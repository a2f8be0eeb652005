//! The overview blames nothing in healthy services, and names planted faults within five minutes (docs/design/overview.md#leads). Each lead
//! must agree with the comparison that it links to and with the findings, and each mark of the start page with its overview.

mod services;

use std::io::Read as _;
use std::path::Path;

use anyhow::ensure;
use flamelake_integration_tests::{Client, Server, now_ns};
use flamelake_testkit::{seeded_rng, shared_test_data_path_or_skip, test_iteration_count};
use serde_json::{Value, json};

use self::services::{Activity, Moment, SERVE, Story, serve, story};
use crate::durability::retries_elsewhere::options_for_old_profiles;

const MIB: f64 = 1_048_576.0;
const LOOP: &str = "main.main;main.retryLoop";
const JOB: &str = "main.main;main.refreshPrices;encoding/json.Unmarshal";
const COMPILER: &str = "Thread::call_run;CompileBroker::compiler_thread_loop;C2Compiler::compile_method";
const POOL: &str = "database/sql.(*DB).QueryContext;database/sql.(*DB).conn;runtime.selectgo";
/// The kinds of lead that blame code, a pod or a release.
const BLAMING: [&str; 5] = ["spike", "rise", "growth", "waiting", "release"];

/// Returns `value` if `condition` holds, and else 0.
fn only(condition: bool, value: f64) -> f64 {
    if condition { value } else { 0.0 }
}

/// Returns for how many minutes a pod has run. Pods 0 and 1 are replaced by pods 2 and 3, `minutes` before the end of the range.
fn measure_age(at: Moment, minutes: f64) -> Option<f64> {
    (at.is_in_last(minutes) == (at.pod >= 2)).then_some(if at.pod >= 2 { at.minute + minutes } else { 1e3 })
}

/// Returns the activity of a pod whose three handlers each wait for the pool of connections, by `wait` of their index.
fn serve_with_pool(cores: f64, wait: impl Fn(usize) -> f64) -> Activity {
    let add = |activity: Activity, (index, handler): (usize, &str)| {
        activity.with_other("block", &format!("{SERVE};main.{handler};{POOL}"), wait(index))
    };
    ["listOrders", "checkout", "search"].into_iter().enumerate().fold(serve(cores), add)
}

/// Returns the size of a heap that fills for `minutes` and is then collected. Each pod has its own phase.
fn saw(at: Moment, minutes: f64) -> f64 {
    200.0 * MIB + 500.0 * MIB * (at.minute / minutes + at.draw(1e6)).rem_euclid(1.0)
}

fn list_healthy_stories() -> Vec<Story> {
    vec![
        story("steady", 2, 0, |_| Some(serve(0.3))),
        story("busier", 2, 1, |at| Some(serve(0.3 + only(at.is_in_last(5.0 + 40.0 * at.chance), 0.4)))),
        story("daily-cycle", 2, 1, |at| Some(serve(0.6 + 0.4 * (at.minute / 30.0 + 6.0 * at.chance).sin()))),
        story("daily-job", 2, 1, |at| Some(serve(0.3).with(JOB, only(at.minute >= -4.0 - 30.0 * at.chance, 1.0)))),
        story("cron", 2, 0, |at| {
            Some(serve(0.3).with(JOB, only((at.minute + 15.0 * at.chance).rem_euclid(15.0) < 2.0, 1.0)))
        }),
        story("small-cron", 2, 0, |at| Some(serve(1.0).with(JOB, only(at.minute.rem_euclid(20.0) >= 16.0, 0.25)))),
        story("job-on-any-pod", 3, 0, |at| {
            let is_its_turn = (at.minute / 20.0).floor().rem_euclid(3.0) == at.pod as f64;
            Some(serve(0.3).with(JOB, only(is_its_turn && at.minute.rem_euclid(20.0) >= 16.0, 1.0)))
        }),
        story("sparse", 1, 0, |at| Some(serve(0.001 + only(at.draw(0.5) < 0.06, 0.3 * at.draw(1.0))))),
        story("autoscaled", 5, 0, |at| (at.pod < 2 || at.is_in_last(30.0 - 5.0 * at.pod as f64)).then(|| serve(0.4))),
        story("fewer-pods", 4, 0, |at| {
            measure_age(at, 30.0).filter(|_| at.pod < 3).map(|_| match at.pod {
                2 => serve(0.6).in_version("1.1"),
                _ => serve(0.3),
            })
        }),
        story("redeployed-jvm", 4, 0, |at| {
            let cold = (-measure_age(at, 4.0 + 20.0 * at.chance)? / 2.0).exp();
            let activity =
                serve(0.3).with(COMPILER, 0.002 + cold).with(&format!("{SERVE};main.search;main.rank"), 0.5 * cold);
            Some(activity.in_version(if at.pod >= 2 { "1.1" } else { "1.0" }))
        }),
        story("leader", 3, 1, |at| Some(serve(0.1).with("main.main;main.replicate", only(at.pod == 0, 1.0)))),
        story("sleeps-at-night", 1, 1, |at| (at.minute < -20.0).then(|| serve(0.3))),
        story("incident-yesterday", 1, 1, |at| Some(serve(0.3).with(LOOP, only(at.day == 1, 4.0)))),
        story("always-waits", 2, 0, |_| {
            Some(serve(0.3).with_other("block", &format!("{SERVE};main.query;runtime.selectgo"), 0.4))
        }),
        story("noisy-waits", 3, 0, |at| {
            Some(serve_with_pool(0.3, |index| 0.05 * (2.5 * at.draw(1.0 + index as f64) + at.draw(7.0)).exp()))
        }),
        story("bursty-waits", 2, 0, |at| Some(serve_with_pool(0.3, |_| 0.05 + only(at.draw(1.0) < 0.15, 0.5)))),
        story("waits-follow-traffic", 2, 0, |at| {
            let traffic = 1.0 + only(at.is_in_last(20.0), 1.5);
            Some(serve_with_pool(0.3 * traffic, |_| 0.2 * traffic))
        }),
        story("heap-saws", 3, 0, |at| {
            Some(serve(0.3).with_other("inuse_space", "main.main;main.buffer", saw(at, 2.0 + 10.0 * at.chance)))
        }),
        story("heap-saws-slowly", 2, 0, |at| {
            Some(serve(0.3).with_other("inuse_space", "main.main;main.buffer", saw(at, 15.0 + 20.0 * at.chance)))
        }),
        story("cache-fills", 1, 0, |at| {
            let bytes = 400.0 * MIB * (1.0 - (-(at.minute + 55.0) / 10.0).exp());
            at.is_in_last(55.0)
                .then(|| serve(0.3).with_other("inuse_space", "main.main;main.fillCache", 50.0 * MIB + bytes))
        }),
        story("random-walk", 2, 1, |at| Some(serve(0.1 + 0.2 * (at.draw(3.0) + at.draw(11.0) + at.draw(37.0))))),
    ]
}

/// Returns one service for each real curve of requests per minute in `folder`.
fn list_stories_of_traffic(folder: &Path) -> anyhow::Result<Vec<Story>> {
    let mut stories = Vec::new();
    for name in ["mongo-01", "mongo-02", "mongo-03", "mongo-04"] {
        let mut text = String::new();
        flate2::read::GzDecoder::new(std::fs::File::open(folder.join(format!("{name}.csv.gz")))?)
            .read_to_string(&mut text)?;
        let rates = Vec::from_iter(
            text.lines().filter_map(|line| line.split(',').nth(1)?.trim_matches('"').parse::<f64>().ok()),
        );
        let mean = rates.iter().sum::<f64>() / rates.len() as f64;
        stories.push(story(name, 1, 1, move |at| {
            let minute = 2000.0 + at.chance * (rates.len() - 2001) as f64 + at.minute - 1440.0 * at.day as f64;
            Some(serve(0.5 * rates[minute as usize] / mean))
        }));
    }
    Ok(stories)
}

/// Returns each story with the kind of its first lead, and the words that this lead must have.
fn list_faults() -> Vec<(Story, &'static str, Vec<&'static str>)> {
    let rank = || format!("{SERVE};main.search;main.rank");
    let began = |at: Moment| at.is_in_last(5.0);
    vec![
        (
            story("loop", 2, 0, move |at| Some(serve(0.3).with(LOOP, only(began(at), 1.0)))),
            "rise",
            vec!["main.retryLoop", "5 minutes so far"],
        ),
        (
            story("long-loop", 1, 0, |at| Some(serve(0.3).with(LOOP, only(at.is_in_last(55.0), 1.0)))),
            "rise",
            vec!["main.retryLoop"],
        ),
        (
            story("endless-loop", 1, 1, |at| Some(serve(0.3).with(LOOP, only(at.day == 0, 1.0)))),
            "rise",
            vec!["main.retryLoop", "at least"],
        ),
        (
            story("as-yesterday", 1, 3, |at| Some(serve(0.3).with(LOOP, only(at.day < 2 && at.minute >= -5.0, 1.0)))),
            "rise",
            vec!["main.retryLoop"],
        ),
        (
            story("slower", 2, 0, move |at| Some(serve(1.0).with(&rank(), only(began(at), 0.25)))),
            "rise",
            vec!["main.rank"],
        ),
        (
            story("behind-a-job", 2, 1, move |at| {
                Some(serve(0.3).with(JOB, only(at.minute >= -5.0, 0.5)).with(&rank(), only(began(at), 0.45)))
            }),
            "rise",
            vec!["main.rank"],
        ),
        (
            story("bad-pod", 6, 0, move |at| Some(serve(0.6).with(LOOP, only(at.pod == 1 && began(at), 1.0)))),
            "rise",
            vec!["on pod-1", "main.retryLoop"],
        ),
        (
            story("follower", 2, 0, move |at| {
                Some(serve([2.0, 0.02][at.pod]).with(LOOP, only(at.pod == 1 && began(at), 0.8)))
            }),
            "rise",
            vec!["on pod-1", "main.retryLoop"],
        ),
        (
            story("spike", 2, 0, |at| {
                Some(serve(0.3).with(LOOP, only(at.is_in_last(20.0) && !at.is_in_last(19.0), 1.0)))
            }),
            "spike",
            vec!["main.retryLoop"],
        ),
        (
            story("customer", 2, 0, move |at| Some(serve(0.3).with_customer("large", &rank(), only(began(at), 0.5)))),
            "rise",
            vec!["main.rank", "customer=large"],
        ),
        (
            story("release", 4, 0, move |at| {
                measure_age(at, 5.0)
                    .map(|_| if at.pod >= 2 { serve(0.5).with(&rank(), 0.15).in_version("1.1") } else { serve(0.5) })
            }),
            "release",
            vec!["1.1", "main.rank"],
        ),
        (
            story("silent", 2, 1, move |at| (!began(at)).then(|| serve(0.3))),
            "silence",
            vec!["no profiles for 5 minutes"],
        ),
        (story("long-silent", 1, 1, |at| (at.day == 1).then(|| serve(0.3))), "silence", vec!["at least"]),
        (story("hangs", 2, 0, move |at| Some(serve(if began(at) { 0.006 } else { 0.3 }))), "fall", vec![]),
        (
            story("lock", 2, 0, move |at| {
                let waiting = 0.01 + only(began(at), 3.0);
                let activity = serve(0.3).with_other("block", &format!("{SERVE};main.query;runtime.selectgo"), 0.4);
                let activity =
                    activity.with_other("block", &format!("{SERVE};main.reserve;sync.(*Mutex).Lock"), waiting);
                Some(activity.with_other("mutex", &format!("{SERVE};main.release;sync.(*Mutex).Unlock"), waiting))
            }),
            "waiting",
            vec!["main.reserve", "locks"],
        ),
        (
            story("pool", 2, 0, move |at| Some(serve_with_pool(0.3, |_| 0.01 + only(began(at), 2.0)))),
            "waiting",
            vec!["database/sql.(*DB).QueryContext", "called by", "main.checkout"],
        ),
        (
            story("first-wait", 2, 0, move |at| Some(serve_with_pool(0.3, |index| only(index == 1 && began(at), 2.0)))),
            "waiting",
            vec!["main.checkout", "database/sql.(*DB).QueryContext"],
        ),
        (
            story("wait-among-idle", 2, 0, move |at| {
                let activity = serve_with_pool(0.3, |_| 0.01 + only(began(at), 0.5));
                Some(activity.with_other("block", "main.worker;runtime.chanrecv1", 100.0))
            }),
            "waiting",
            vec!["database/sql.(*DB).QueryContext"],
        ),
        (
            story("young-leak", 2, 0, |at| {
                let bytes = 200.0 * MIB + 40.0 * MIB * (at.minute + 16.0).max(0.0);
                Some(serve(0.3).with_other("inuse_space", "main.main;main.remember", bytes))
            }),
            "growth",
            vec!["main.remember"],
        ),
        (
            story("leak", 3, 0, |at| {
                let activity = serve(0.3).with_other("inuse_space", "main.main;main.loadCatalog", 60.0 * MIB);
                Some(activity.with_other(
                    "inuse_space",
                    "main.main;main.remember",
                    only(at.pod == 1, 5.0 * MIB * (at.minute + 100.0)),
                ))
            }),
            "growth",
            vec!["on pod-1", "main.remember"],
        ),
        (
            story("garbage", 1, 0, move |at| {
                let activity = serve(0.5).with("runtime.gcBgMarkWorker;runtime.gcDrain", 0.03 + only(began(at), 0.6));
                let activity = activity.with_other(
                    "alloc_space",
                    &format!("{SERVE};main.listOrders;encoding/json.Marshal"),
                    20.0 * MIB,
                );
                let activity =
                    activity.with_other("alloc_space", &format!("{SERVE};main.checkout;main.price"), 10.0 * MIB);
                Some(activity.with_other(
                    "alloc_space",
                    &format!("{SERVE};main.copyAll;bytes.Clone"),
                    only(began(at), 300.0 * MIB),
                ))
            }),
            "rise",
            vec!["garbage collector", "main.copyAll"],
        ),
    ]
}

/// A server, and the end of the hour that is examined.
struct Fleet {
    server: Server,
    end_s: i64,
}

impl Fleet {
    async fn start() -> anyhow::Result<Self> {
        Self::start_with("findings.enabled=false").await
    }

    async fn start_with(flag: &str) -> anyhow::Result<Self> {
        let server =
            Server::start(options_for_old_profiles().flags([flag, "compactor.compaction-interval=1h"])).await?;
        Ok(Self { server, end_s: now_ns() / 60_000_000_000 * 60 - 600 })
    }

    async fn ask(&self, route: &str, service: &str) -> anyhow::Result<Value> {
        let path = format!(
            "/api/v1/{route}?query=%7Bservice_name%3D%22{service}%22%7D&from={}&until={}",
            self.end_s - 3600,
            self.end_s
        );
        Ok(serde_json::from_slice(&self.server.client().get_bytes(&path).await?)?)
    }

    /// Returns the leads of a service and whether its mark is red, after checking the leads against their comparisons and against the mark.
    async fn read_leads(&self, service: &str) -> anyhow::Result<(Vec<Value>, bool)> {
        let overview = self.ask("overview", service).await?;
        let leads = overview["leads"].as_array().unwrap().clone();
        ensure!(
            overview["compared"].as_str().unwrap().starts_with("Compared CPU"),
            "{service}: {}",
            overview["compared"]
        );
        ensure!(!overview["notes"].to_string().contains("leads_left_out"), "{service}: {}", overview["notes"]);
        for lead in &leads {
            check_against_comparison(&self.server.client(), lead).await?;
        }
        check_against_findings(&overview)?;
        let marks = self.ask("overview/marks", service).await?["marks"].clone();
        let has_lead = |text: &str| {
            overview["findings"] != json!([])
                || leads.iter().any(|lead| lead["text"].as_str().unwrap().starts_with(text))
        };
        ensure!(marks[0]["text"].as_str().is_none_or(has_lead), "{marks} disagrees with {leads:#?}");
        Ok((leads, marks[0]["is_fault"] == true))
    }
}

/// Checks that no lead repeats or contradicts a finding or a verdict on the same page.
fn check_against_findings(overview: &Value) -> anyhow::Result<()> {
    let list = |name: &str| overview[name].as_array().unwrap();
    for lead in list("leads") {
        let text = lead["text"].as_str().unwrap();
        for release in list("releases").iter().filter(|release| release["verdict"] == "pass") {
            let blame = format!("{} costs more", release["version"].as_str().unwrap());
            ensure!(!text.contains(&blame), "{lead} contradicts {release}");
        }
        for finding in list("findings").iter().filter(|finding| finding["kind"] != "advice") {
            let is_repeated = lead["kind"] != "spike" && lead["to"]["function"] == finding["function"];
            // In these stories, a service with a finding has no other trouble, and its traffic is steady.
            let is_denied = lead["kind"] == "work" || lead["kind"] == "warm_up" || lead["kind"] == "release";
            ensure!(!is_repeated && !is_denied, "{lead} repeats or contradicts {finding}");
        }
    }
    Ok(())
}

/// Repeats the comparison to which a lead links. It must name the lead's function, and a lead about more work must have no large regression.
async fn check_against_comparison(client: &Client, lead: &Value) -> anyhow::Result<()> {
    let to = &lead["to"];
    if to["baseline"] == "" && to["baseline_from_ms"].is_null() {
        ensure!(to["function"] == "", "no comparison stands behind {lead}");
        return Ok(());
    }
    let side = |labels: &Value, from: &Value, until: &Value| json!({"query": format!("{{service_name={},{}}}", to["service"], labels.as_str().unwrap()), "from": from, "until": until});
    let baseline = match to["baseline_from_ms"].is_null() {
        true => side(&to["baseline"], &to["from_ms"], &to["until_ms"]),
        false => side(&to["labels"], &to["baseline_from_ms"], &to["baseline_until_ms"]),
    };
    let candidate = side(&to["labels"], &to["from_ms"], &to["until_ms"]);
    let request =
        json!({"profile_type": to["kind"], "stacks": to["stacks"], "baseline": baseline, "candidate": candidate});
    let (status, found) = client.json("api/v1/compare", &request).await?;
    let agrees = match lead["kind"].as_str() {
        Some("work") => found["regressions"][0]["growth"].as_f64().is_none_or(|growth| growth < 0.1),
        _ => found["summary"].as_str().is_some_and(|summary| summary.contains(to["function"].as_str().unwrap())),
    };
    ensure!(status == 200 && agrees, "{lead} disagrees with {found}");
    Ok(())
}

#[tokio::test]
async fn healthy_services_get_no_blame() -> anyhow::Result<()> {
    expect_no_blame("healthy_services_get_no_blame", &list_healthy_stories()).await
}

#[tokio::test]
async fn real_curves_of_traffic_get_no_blame() -> anyhow::Result<()> {
    let test_name = "real_curves_of_traffic_get_no_blame";
    let Some(folder) = shared_test_data_path_or_skip(test_name, "fleet/traffic") else { return Ok(()) };
    expect_no_blame(test_name, &list_stories_of_traffic(&folder)?).await
}

#[expect(clippy::print_stdout, reason = "observed rates are worth a line")]
async fn expect_no_blame(test_name: &str, stories: &[Story]) -> anyhow::Result<()> {
    let mut random = seeded_rng(test_name);
    let fleet = Fleet::start().await?;
    let rounds = test_iteration_count(1, 6);
    let mut blamed = Vec::new();
    let mut red = Vec::new();
    for (round, story) in (0..rounds).flat_map(|round| stories.iter().map(move |story| (round, story))) {
        let service = format!("{}-{round}", story.name);
        story.push(&fleet.server.client(), &service, fleet.end_s, &mut random).await?;
        let (leads, is_red) = fleet.read_leads(&service).await?;
        red.extend(is_red.then(|| service.clone()));
        let is_blame = |lead: &&Value| lead["kind"] == "silence" || BLAMING.iter().any(|kind| lead["kind"] == *kind);
        blamed.extend(leads.iter().find(is_blame).map(|lead| format!("{service}: {}", lead["text"])));
    }
    let count = rounds as usize * stories.len();
    println!("{} of {count} healthy services get blame: {blamed:#?}", blamed.len());
    println!("{} are red on the start page: {red:?}", red.len());
    ensure!(red.len() <= (count / 20).max(1), "{red:?}: {blamed:#?}");
    ensure!(blamed.len() <= (count / 20).max(1), "{blamed:#?}");
    Ok(())
}

#[tokio::test]
#[expect(clippy::print_stdout, reason = "observed rates are worth a line")]
async fn planted_faults_get_the_right_lead_and_mark() -> anyhow::Result<()> {
    let mut random = seeded_rng("planted_faults_get_the_right_lead_and_mark");
    let fleet = Fleet::start().await?;
    let faults = list_faults();
    let rounds = test_iteration_count(1, 6);
    let mut missed = Vec::new();
    let mut not_red = Vec::new();
    for (round, (story, kind, words)) in (0..rounds).flat_map(|round| faults.iter().map(move |fault| (round, fault))) {
        let service = format!("{}-{round}", story.name);
        story.push(&fleet.server.client(), &service, fleet.end_s, &mut random).await?;
        let (leads, is_red) = fleet.read_leads(&service).await?;
        // The spike has ended, so it gets no mark.
        not_red.extend((!is_red && *kind != "spike").then(|| service.clone()));
        let is_right = |lead: &Value| {
            lead["kind"] == *kind && words.iter().all(|word| lead["text"].as_str().unwrap().contains(word))
        };
        if !matches!(&leads[..], [lead] if is_right(lead)) {
            missed.push(format!(
                "{service}: {:?}",
                Vec::from_iter(leads.iter().map(|lead| format!("{} {}", lead["kind"], lead["text"])))
            ));
        }
    }
    let count = rounds as usize * faults.len();
    println!("{} of {count} faults do not get the right lead alone: {missed:#?}", missed.len());
    println!("{} are not red on the start page: {not_red:?}", not_red.len());
    ensure!(missed.len() <= (count / 20).max(1), "{missed:#?}");
    ensure!(not_red.len() <= (count / 20).max(1), "{not_red:?}: {missed:#?}");

    let path = format!("/api/v1/overview/marks?from={}&until={}", fleet.end_s - 3600, fleet.end_s);
    let marks: Value = serde_json::from_slice(&fleet.server.client().get_bytes(&path).await?)?;
    let kind_of = |service: &str| {
        marks["marks"]
            .as_array()
            .unwrap()
            .iter()
            .find(|mark| mark["service"] == service)
            .map(|mark| mark["kind"].clone())
    };
    for (service, kind) in [
        ("silent-0", "silence"),
        ("long-silent-0", "silence"),
        ("hangs-0", "fall"),
        ("endless-loop-0", "rise"),
        ("bad-pod-0", "pod"),
        ("wait-among-idle-0", "waiting"),
        ("young-leak-0", "growth"),
    ] {
        ensure!(
            kind_of(service) == Some(json!(kind)) || rounds > 1 && marks["notes"] != json!([]),
            "{service}: {marks}"
        );
    }
    ensure!(kind_of("spike-0").is_none(), "a spike that has ended is marked");
    let (leads, _) = fleet.read_leads("loop-0").await?;
    ensure!(leads[0]["text"].as_str().unwrap().contains("It also grew in as-yesterday-0"), "{leads:#?}");
    Ok(())
}

#[tokio::test]
async fn leads_agree_with_the_findings_on_their_page() -> anyhow::Result<()> {
    let mut random = seeded_rng("leads_agree_with_the_findings_on_their_page");
    let mut fleet = Fleet::start_with("findings.enabled=true").await?;
    // The background check reads whole periods of ten minutes.
    fleet.end_s = fleet.end_s / 600 * 600;
    let rank = || format!("{SERVE};main.search;main.rank");
    // A release passes only after an hour of the version before it, so that version also ran yesterday.
    let release = |name, activity: fn(Moment) -> Activity| {
        story(name, 6, 1, move |at| {
            let is_new = at.pod >= 3;
            (is_new == at.is_in_last(50.0)).then(|| if is_new { activity(at).in_version("1.1") } else { serve(0.5) })
        })
    };
    // Each story has the kind of its finding, and the kinds of its leads.
    let stories = [
        (
            release("regressed", |_| serve(0.5).with(&format!("{SERVE};main.search;main.rank"), 0.3)),
            "regression",
            vec![],
        ),
        (release("passed-with-more-work", |_| serve(1.1)), "", vec!["work"]),
        (
            release("passed-with-a-later-loop", |at| serve(0.5).with(LOOP, only(at.is_in_last(5.0), 1.0))),
            "",
            vec!["rise"],
        ),
        (story("odd-pod", 4, 0, move |at| Some(serve(0.5).with(&rank(), only(at.pod == 1, 1.0)))), "outlier", vec![]),
    ];
    for (story, ..) in &stories {
        story.push(&fleet.server.client(), story.name, fleet.end_s, &mut random).await?;
    }
    let (status, answer) = fleet.server.client().json("api/v1/findings/refresh?from=now-2d", &json!({})).await?;
    ensure!(status == 200, "{answer}");
    for (story, finding, leads) in &stories {
        let (found, _) = fleet.read_leads(story.name).await?;
        let overview = fleet.ask("overview", story.name).await?;
        ensure!(
            overview["findings"][0]["kind"].as_str().unwrap_or_default() == *finding,
            "{}: {overview:#}",
            story.name
        );
        ensure!(found.iter().map(|lead| &lead["kind"]).eq(leads), "{}: {found:#?}", story.name);
        let has_passed = overview["releases"][0]["verdict"] == "pass";
        ensure!(has_passed == story.name.starts_with("passed"), "{}: {:#}", story.name, overview["releases"]);
    }
    Ok(())
}

#[tokio::test]
async fn a_kind_in_trouble_lists_what_grew_and_a_wait_keeps_the_frames_of_libraries() -> anyhow::Result<()> {
    let mut random = seeded_rng("a_kind_in_trouble_lists_what_grew_and_a_wait_keeps_the_frames_of_libraries");
    let fleet = Fleet::start().await?;
    let shop = story("shop", 2, 0, |at| {
        let wait = |handler| if handler == 0 { 3.0 } else { 0.01 };
        Some(serve_with_pool(1.0, wait).with(JOB, 1.5).with(LOOP, only(at.is_in_last(10.0), 1.5)))
    });
    shop.push(&fleet.server.client(), shop.name, fleet.end_s, &mut random).await?;
    let overview = fleet.ask("overview", shop.name).await?;
    let [cpu, waits] = [0, 1].map(|kind| &overview["kinds"][kind]);
    let grown = &cpu["grown"][0];
    ensure!(cpu["functions"][0]["function"] == "main.refreshPrices", "{cpu}");
    ensure!(grown["function"] == "main.retryLoop" && grown["before"] == 0.0, "{cpu}");
    ensure!((grown["value"].as_f64().unwrap() - 3.0).abs() < 0.3, "{cpu}");
    ensure!(waits["grown"] == json!([]) && waits["to"]["stacks"] == "focus=origin:own focus=role:request", "{waits}");
    let pod_cost = overview["pods"][0]["costs"][0]["value"].as_f64().unwrap();
    ensure!((pod_cost - 2.75).abs() < 0.2, "{}", overview["pods"]);
    Ok(())
}

#[tokio::test]
async fn the_overview_finds_releases_by_the_labels_of_the_background_check() -> anyhow::Result<()> {
    let mut random = seeded_rng("the_overview_finds_releases_by_the_labels_of_the_background_check");
    let flags = ["findings.enabled=false", "findings.version-labels=pod"];
    let server = Server::start(options_for_old_profiles().flags(flags)).await?;
    let fleet = Fleet { server, end_s: now_ns() / 60_000_000_000 * 60 - 600 };
    let shop = story("shop", 2, 0, |at| {
        let activity = serve(0.5).with(&format!("{SERVE};main.search;main.rank"), only(at.pod == 1, 0.5));
        (at.is_in_last(15.0) == (at.pod == 1)).then_some(activity)
    });
    shop.push(&fleet.server.client(), shop.name, fleet.end_s, &mut random).await?;
    let (leads, _) = fleet.read_leads(shop.name).await?;
    let is_release = |lead: &Value| lead["text"].as_str().unwrap().starts_with("CPU: pod-1 costs more than pod-0.");
    ensure!(leads.first().is_some_and(is_release), "{leads:#?}");
    Ok(())
}

#[tokio::test]
async fn the_wall_clock_of_node_is_judged_as_cpu_time() -> anyhow::Result<()> {
    let mut random = seeded_rng("the_wall_clock_of_node_is_judged_as_cpu_time");
    let fleet = Fleet::start().await?;
    let spins = story("spins", 2, 0, |at| Some(serve(0.05).with(LOOP, only(at.is_in_last(10.0), 0.05)).on_node()));
    let busier = story("busier", 2, 0, |at| Some(serve(0.2 + only(at.is_in_last(20.0), 0.2)).on_node()));
    let dead = story("dead", 2, 0, |at| (!at.is_in_last(10.0)).then(|| serve(0.2).on_node()));
    for (story, kind, is_fault) in [(spins, "rise", true), (busier, "work", false), (dead, "silence", true)] {
        story.push(&fleet.server.client(), story.name, fleet.end_s, &mut random).await?;
        let marks = fleet.ask("overview/marks", story.name).await?;
        let mark = &marks["marks"][0];
        ensure!(mark["kind"] == kind && mark["is_fault"] == is_fault, "{}: {marks}", story.name);
    }
    Ok(())
}

#[tokio::test]
async fn silent_services_do_not_hide_one_that_rose() -> anyhow::Result<()> {
    let mut random = seeded_rng("silent_services_do_not_hide_one_that_rose");
    let fleet = Fleet::start().await?;
    let ended = story("ended", 1, 0, |at| (at.is_in_last(60.0) && at.minute < -59.0).then(|| serve(0.3)));
    for number in 0..51 {
        ended.push(&fleet.server.client(), &format!("job-{number}"), fleet.end_s, &mut random).await?;
    }
    let looping = story("loop", 1, 0, |at| Some(serve(0.3).with(LOOP, only(at.is_in_last(5.0), 1.0))));
    looping.push(&fleet.server.client(), "shop", fleet.end_s, &mut random).await?;
    let path = format!("/api/v1/overview/marks?from={}&until={}", fleet.end_s - 3600, fleet.end_s);
    let marks: Value = serde_json::from_slice(&fleet.server.client().get_bytes(&path).await?)?;
    ensure!(marks["marks"].as_array().unwrap().iter().any(|mark| mark["service"] == "shop"), "{marks}");
    Ok(())
}
