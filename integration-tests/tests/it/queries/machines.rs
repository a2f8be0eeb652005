//! Tests what users see of the profiles of a whole machine, as Alloy's eBPF component sends them: without a duration, and only for the
//! processes that ran.

use anyhow::{Context as _, ensure};
use flamelake_integration_tests::pushes::{now_ns, push};
use flamelake_integration_tests::{Client, Server, ServerOptions, push_request};
use flamelake_testkit::ProfileBuilder;
use prost::Message as _;
use serde_json::{Value, json};

const SECOND: i64 = 1_000_000_000;
const ALLOY: (&str, &str) = ("otel.scope.name", "com.grafana.alloy/pyroscope.ebpf");

/// A machine whose reports are 15 seconds long.
struct Machine {
    server: Server,
    client: Client,
    /// The Unix second of the first report.
    start: i64,
}

impl Machine {
    /// Starts a server for a machine that has run for `minutes`.
    async fn start(minutes: i64) -> anyhow::Result<Self> {
        let options = ServerOptions::new().flag("validation.reject-older-than=0").high_rate_limits();
        let server = Server::start(options).await?;
        Ok(Self { client: server.client(), server, start: now_ns() / SECOND - 60 * (minutes + 1) })
    }

    /// Pushes a process that used `cores` in the reports with these numbers.
    async fn push(
        &self,
        labels: &[(&str, &str)],
        cores: f64,
        reports: impl Iterator<Item = i64>,
    ) -> anyhow::Result<()> {
        let profile = |report: i64| {
            let binary = ProfileBuilder::cpu().add_binary_mapping("/usr/bin/python3.11", "", 0, 1 << 20, false);
            let stack = format!("app.serve;@{:#x};@0x20", 0x10 + report % 3);
            let cpu = binary.add_sample(&stack, &[(cores * 15e9) as i64]).duration_ns(0);
            (cpu.time_ns((self.start + 15 * report) * SECOND).gzip(), "")
        };
        let labels = [&[("__name__", "process_cpu"), ALLOY], labels].concat();
        Ok(push(&self.client, &push_request(&labels, reports.map(profile).collect())).await??)
    }

    /// Gets a route for the time between two minutes of the machine.
    async fn get(&self, path: &str, [from, until]: [i64; 2]) -> anyhow::Result<Value> {
        let [from, until] = [from, until].map(|minute| self.start + 60 * minute);
        let text = self.client.get_text(&format!("/api/v1/{path}&from={from}&until={until}")).await?;
        serde_json::from_str(&text).context(text)
    }

    async fn expect_cores(&self, service: &str, minutes: [i64; 2], expected: f64) -> anyhow::Result<()> {
        let report = self.get(&format!("readings?query=cpu{{service_name%3D%22{service}%22}}"), minutes).await?;
        let cores = report["total"]["value"].as_f64().unwrap_or_default();
        ensure!((cores / expected - 1.0).abs() < 0.02, "{service} in {minutes:?} has not {expected} cores: {report}");
        Ok(())
    }
}

#[tokio::test]
async fn a_gap_is_zero_since_the_profiler_started() -> anyhow::Result<()> {
    let machine = Machine::start(60).await?;
    machine.push(&[("service_name", "busy")], 0.5, 0..240).await?;
    machine.push(&[("service_name", "job")], 1.0, 100..104).await?;
    for _ in ["in memory", "in a block"] {
        machine.expect_cores("busy", [0, 60], 0.5).await?;
        machine.expect_cores("job", [0, 60], 1.0 / 60.0).await?;
        machine.expect_cores("job", [20, 30], 0.1).await?;
        machine.expect_cores("busy", [-600, 60], 0.5).await?;
        machine.expect_cores("job", [-600, 60], 1.0 / 60.0).await?;
        machine.server.flush().await?;
    }
    let range = json!({ "start": machine.start * 1000, "end": (machine.start + 3600) * 1000 });
    let (_, names) = machine.client.json("querier.v1.QuerierService/LabelNames", &range).await?;
    ensure!(names.to_string().contains("service_name") && !names.to_string().contains("__machine__"), "{names}");
    Ok(())
}

#[tokio::test]
async fn two_versions_are_compared_by_the_time_in_which_each_ran() -> anyhow::Result<()> {
    let machine = Machine::start(60).await?;
    machine.push(&[("service_name", "shop"), ("version", "1")], 0.5, 0..200).await?;
    machine.push(&[("service_name", "shop"), ("version", "2")], 0.5, 200..240).await?;
    let [from, until] = [machine.start, machine.start + 3600].map(|second| second.to_string());
    let side = |version: &str| json!({ "query": format!("{{version=\"{version}\"}}"), "from": from, "until": until });
    let request = json!({ "profile_type": "cpu", "baseline": side("1"), "candidate": side("2") });
    let (_, comparison) = machine.client.json("api/v1/compare", &request).await?;
    let cores = ["baseline", "candidate"].map(|side| comparison[side]["reading"]["value"].as_f64().unwrap_or_default());
    ensure!(cores.iter().all(|cores| (cores - 0.5).abs() < 0.01), "{comparison}");
    Ok(())
}

#[tokio::test]
async fn only_a_service_that_was_steadily_busy_is_silent() -> anyhow::Result<()> {
    let machine = Machine::start(120).await?;
    machine.push(&[("service_name", "busy")], 0.5, 0..480).await?;
    machine.push(&[("service_name", "stopped")], 0.5, 0..440).await?;
    machine.push(&[("service_name", "new")], 0.5, 400..480).await?;
    machine.push(&[("service_name", "job")], 1.0, (0..480).filter(|report| report % 60 < 4)).await?;
    machine.push(&[("service_name", "idle")], 0.003, 0..420).await?;
    let list = machine.get("overview/marks?query=", [60, 120]).await?;
    let faults = list["marks"].as_array().into_iter().flatten().filter(|mark| mark["is_fault"] == true);
    let faults: Vec<_> = faults.map(|mark| [&mark["service"], &mark["kind"]]).collect();
    ensure!(faults == [["stopped", "silence"]], "{list}");
    Ok(())
}

#[tokio::test]
async fn our_views_join_the_addresses_of_a_binary_and_the_other_routes_keep_them() -> anyhow::Result<()> {
    let machine = Machine::start(1).await?;
    machine.push(&[("service_name", "shop")], 1.0, 0..4).await?;
    let names = |report: &Value| report["tree"]["flamebearer"]["names"].to_string();
    for _ in ["in memory", "in a block"] {
        let report = machine.get("readings?query=cpu{}&include=tree,functions", [0, 1]).await?;
        let first = &report["functions"][0];
        ensure!(first["function"] == "[python3.11]" && first["total"]["sum"] == 60 * SECOND, "{report}");
        ensure!(names(&report).contains("[python3.11]") && !names(&report).contains("0x"), "{report}");
        let binary = &report["unnamed_binaries"][0];
        ensure!(binary["binary"] == "python3.11" && binary["is_from_distribution"] == true, "{report}");

        let report = machine.get("readings?query=cpu{}&include=tree&granularity=address", [0, 1]).await?;
        ensure!(names(&report).contains("python3.11!0x20"), "{report}");
        let report = machine.get("readings?query=cpu{}&include=tree&hide=name:[python3.11]", [0, 1]).await?;
        ensure!(names(&report).contains("app.serve") && !names(&report).contains("python"), "{report}");
        let request = json!({
            "profileTypeID": "process_cpu:cpu:nanoseconds:cpu:nanoseconds", "labelSelector": "{}",
            "start": machine.start * 1000, "end": (machine.start + 60) * 1000,
        });
        let (_, graph) = machine.client.json("querier.v1.QuerierService/SelectMergeStacktraces", &request).await?;
        ensure!(graph.to_string().contains("python3.11!0x20"), "{graph}");
        machine.server.flush().await?;
    }
    Ok(())
}

#[tokio::test]
async fn a_label_that_is_cut_inside_a_character_is_repaired() -> anyhow::Result<()> {
    let machine = Machine::start(1).await?;
    let profile = ProfileBuilder::cpu().add_sample("main", &[1]).time_ns(machine.start * SECOND).gzip();
    let labels = [("__name__", "process_cpu"), ("service_name", "shop"), ("comm", "pool-CUT")];
    let mut body = push_request(&labels, vec![(profile, "")]).encode_to_vec();
    let at = body.windows(3).position(|window| window == b"CUT").context("the label")?;
    body[at..at + 3].copy_from_slice(b"a\xe8\xae");
    let headers = [("content-type", "application/proto")];
    let (status, _, answer) = machine.client.post("/push.v1.PusherService/Push", &headers, body).await?;
    ensure!(status == 200, "{}", String::from_utf8_lossy(&answer));
    let report = machine.get("readings?query=cpu{}&groupBy=comm", [0, 1]).await?;
    ensure!(report["groups"][0]["labels"]["comm"] == "pool-a\u{fffd}", "{report}");
    Ok(())
}

#[tokio::test]
async fn an_alloy_that_only_its_chart_names_has_cores() -> anyhow::Result<()> {
    let machine = Machine::start(10).await?;
    // An empty value removes the label with which newer versions name themselves.
    let labels = [("service_name", "shop"), (ALLOY.0, ""), ("source", "alloy/pyroscope.ebpf")];
    machine.push(&labels, 0.5, 0..40).await?;
    machine.expect_cores("shop", [0, 10], 0.5).await
}
