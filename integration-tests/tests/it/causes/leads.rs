//! Each lead must agree with the comparison that it links to and with the findings, and each mark of the start page with its overview.
//! The scorecard (`scripts/check/scorecard.py`) has the stories of single services.

mod services;

use anyhow::ensure;
use flamelake_integration_tests::{Client, Server, now_ns};
use flamelake_testkit::seeded_rng;
use serde_json::{Value, json};

use self::services::{Activity, Moment, SERVE, serve, story};
use crate::durability::retries_elsewhere::options_for_old_profiles;

const MIB: f64 = 1_048_576.0;
const LOOP: &str = "main.main;main.retryLoop";
const JOB: &str = "main.main;main.refreshPrices;encoding/json.Unmarshal";
const POOL: &str = "database/sql.(*DB).QueryContext;database/sql.(*DB).conn;runtime.selectgo";

/// Returns `value` if `condition` holds, and else 0.
fn only(condition: bool, value: f64) -> f64 {
    if condition { value } else { 0.0 }
}

/// Returns the activity of a pod whose three handlers each wait for the pool of connections, by `wait` of their index.
fn serve_with_pool(cores: f64, wait: impl Fn(usize) -> f64) -> Activity {
    let add = |activity: Activity, (index, handler): (usize, &str)| {
        activity.with_other("block", &format!("{SERVE};main.{handler};{POOL}"), wait(index))
    };
    ["listOrders", "checkout", "search"].into_iter().enumerate().fold(serve(cores), add)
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
async fn the_start_page_marks_each_kind_of_fault_in_a_fleet() -> anyhow::Result<()> {
    let mut random = seeded_rng("the_start_page_marks_each_kind_of_fault_in_a_fleet");
    let fleet = Fleet::start().await?;
    let began = |at: Moment| at.is_in_last(5.0);
    let leak = |at: Moment| {
        let bytes = 200.0 * MIB + 40.0 * MIB * (at.minute + 16.0).max(0.0);
        Some(serve(0.3).with_other("inuse_space", "main.main;main.remember", bytes))
    };
    let wait_among_idle = move |at: Moment| {
        let activity = serve_with_pool(0.3, |_| 0.01 + only(began(at), 0.5));
        Some(activity.with_other("block", "main.worker;runtime.chanrecv1", 100.0))
    };
    let stories = [
        (story("silent", 2, 1, move |at| (!began(at)).then(|| serve(0.3))), "silence"),
        (story("long-silent", 1, 1, |at| (at.day == 1).then(|| serve(0.3))), "silence"),
        (story("hangs", 2, 1, move |at| Some(serve(if began(at) { 0.006 } else { 0.3 }))), "fall"),
        (story("loop", 2, 1, move |at| Some(serve(0.3).with(LOOP, only(began(at), 1.0)))), "rise"),
        (story("endless-loop", 1, 1, |at| Some(serve(0.3).with(LOOP, only(at.day == 0, 1.0)))), "rise"),
        (story("bad-pod", 6, 1, move |at| Some(serve(0.6).with(LOOP, only(at.pod == 1 && began(at), 1.0)))), "pod"),
        (story("wait-among-idle", 2, 1, wait_among_idle), "waiting"),
        (story("young-leak", 2, 0, leak), "growth"),
        (story("spike", 2, 0, |at| Some(serve(0.3).with(LOOP, only(at.minute.floor() == -20.0, 1.0)))), ""),
    ];
    for (story, _) in &stories {
        story.push(&fleet.server.client(), story.name, fleet.end_s, &mut random).await?;
    }
    let path = format!("/api/v1/overview/marks?from={}&until={}", fleet.end_s - 3600, fleet.end_s);
    let marks: Value = serde_json::from_slice(&fleet.server.client().get_bytes(&path).await?)?;
    for (story, kind) in &stories {
        let mark = marks["marks"].as_array().unwrap().iter().find(|mark| mark["service"] == story.name);
        ensure!(mark.and_then(|mark| mark["kind"].as_str()).unwrap_or_default() == *kind, "{}: {marks}", story.name);
    }
    let (leads, is_red) = fleet.read_leads("loop").await?;
    ensure!(is_red && leads[0]["text"].as_str().unwrap().ends_with("It also grew in bad-pod."), "{leads:#?}");
    Ok(())
}

#[tokio::test]
async fn a_ranking_has_the_path_of_a_young_change_and_links_to_its_comparison() -> anyhow::Result<()> {
    let mut random = seeded_rng("a_ranking_has_the_path_of_a_young_change_and_links_to_its_comparison");
    let fleet = Fleet::start().await?;
    let client = fleet.server.client();
    let began = |at: Moment| at.is_in_last(2.0);
    let retry = move |at: Moment| {
        let stack = format!("{SERVE};main.checkout;main.retry;encoding/json.Unmarshal");
        Some(serve(0.3).with(&stack, only(at.pod == 1 && began(at), 1.0)))
    };
    for story in [story("calm", 2, 0, |_| Some(serve(0.3))), story("retries", 6, 0, retry)] {
        story.push(&client, story.name, fleet.end_s, &mut random).await?;
    }
    let rank = async |service: &str, at_s: i64| -> anyhow::Result<Value> {
        let query = format!("query=%7Bservice_name%3D%22{service}%22%7D&since={at_s}&until={at_s}");
        Ok(serde_json::from_slice(&client.get_bytes(&format!("/api/v1/overview/changes?{query}")).await?)?)
    };

    let ranking = rank("retries", fleet.end_s).await?;
    let first = &ranking["changes"][0];
    ensure!(first["path"] == json!(["main.checkout", "main.retry", "encoding/json.Unmarshal"]), "{ranking:#}");
    ensure!(first["pod_count"] == 1 && (first["now"].as_f64().unwrap() - 1.0).abs() < 0.15, "{ranking:#}");
    check_against_comparison(&client, first).await?;
    for (service, at_s) in [("calm", fleet.end_s), ("retries", fleet.end_s - 150)] {
        let ranking = rank(service, at_s).await?;
        ensure!(ranking["summary"].as_str().unwrap().contains("nothing has changed in CPU"), "{ranking:#}");
    }
    let unknown = rank("unknown", fleet.end_s).await?;
    ensure!(unknown["summary"] == "For unknown, there are no profiles that could be compared.", "{unknown:#}");

    let mut command = std::process::Command::new(flamelake_integration_tests::server::binary_path()?);
    let (url, since) = (fleet.server.url(), (fleet.end_s - 140).to_string());
    command.args(["changes", "retries", "--url", &url, "--since", &since]).env("NO_PROXY", "*");
    let output = command.output()?;
    let text = String::from_utf8_lossy(&output.stdout);
    ensure!(text.contains("main.checkout › main.retry") && text.contains("flamelake diff retries"), "{output:?}");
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
