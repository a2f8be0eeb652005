//! Tests that a query costs what it selects, whatever else the server holds.
//!
//! Time is too noisy for a test, so this counts the bytes that a query allocates, and its requests to the bucket. The whole server runs on
//! the test's thread, for which jemalloc has an exact counter.

use std::collections::BTreeMap;
use std::ops::Range;

use anyhow::{Context as _, ensure};
use flamelake_config::{CommandLineFlags, ConfigSection as _};
use flamelake_runtime::clock::SystemClock;
use reqwest::{Method, RequestBuilder};
use serde_json::{Value, json};
use tikv_jemalloc_ctl::{Access as _, AsName as _};

use crate::config::ServerSettings;
use crate::{cli, server};

const FLAGS: [&str; 11] = [
    "--server.http-listen-address=127.0.0.1",
    "--server.grpc-listen-address=127.0.0.1",
    "--server.grpc-listen-port=0",
    "--auth.multitenancy-enabled=true",
    "--validation.reject-older-than=0",
    "--distributor.ingestion-rate-limit-mb=0",
    "--log.flush-interval=1ms",
    "--log.level=warn",
    "--ingester.retain-after-commit=0s",
    "--compactor.compaction-interval=1h",
    "--findings.enabled=false",
];
const HOUR: i64 = 3600;
const STACKS: usize = 400;
const SHOP: &str = r#"{service_name="shop"}"#;
const OTHER_SERVICES: usize = 5;
/// The server's periodic tasks can fall into a measurement. They only add work, so the least of several measurements counts.
const ATTEMPTS: usize = 5;

/// What the server holds beside the last hour of the service `shop`.
#[derive(Clone, Copy, Debug)]
struct Neighbours {
    series: usize,
    earlier_versions: usize,
    tenants: usize,
}

const FEW: Neighbours = Neighbours { series: 20, earlier_versions: 1, tenants: 2 };

#[derive(Clone, Copy, Debug, Default)]
struct Work {
    allocated_bytes: u64,
    bucket_requests: u64,
}

impl Work {
    fn is_within_a_tenth_of(&self, usual: &Self) -> bool {
        10 * self.allocated_bytes <= 11 * usual.allocated_bytes
            && 10 * self.bucket_requests <= 11 * usual.bucket_requests
    }
}

struct Client {
    http: reqwest::Client,
    url: String,
    /// The Unix time at which the queried hour starts.
    start: i64,
}

impl Client {
    fn request(&self, method: Method, tenant: &str, path: &str, parameters: &[(&str, &str)]) -> RequestBuilder {
        let query = url::form_urlencoded::Serializer::new(String::new()).extend_pairs(parameters).finish();
        self.http.request(method, format!("{}{path}?{query}", self.url)).header("X-Scope-OrgID", tenant)
    }

    async fn wait_until_ready(&self) {
        while send(self.request(Method::GET, "any", "/ready", &[])).await.is_err() {
            tokio::task::yield_now().await;
        }
    }

    async fn push(&self, tenant: &str, name: &str, seconds_after_start: i64, folded: &str) -> anyhow::Result<()> {
        let [from, until] = [0, 60].map(|seconds| (self.start + seconds_after_start + seconds).to_string());
        let parameters = [("name", name), ("from", &from), ("until", &until), ("format", "folded")];
        send(self.request(Method::POST, tenant, "/ingest", &parameters).body(folded.to_owned())).await.map(drop)
    }

    async fn flush(&self) -> anyhow::Result<()> {
        send(self.request(Method::POST, "any", "/ingester/flush", &[])).await.map(drop)
    }

    /// The first half of the hour ends up in a block, and the second stays in the head. The other series and tenants are in both.
    async fn fill(&self, tenant: &str, neighbours: Neighbours) -> anyhow::Result<()> {
        for age in (1..=neighbours.earlier_versions).rev() {
            self.push(tenant, &format!("shop.cpu{{version=v{age}}}"), -(age as i64) * HOUR, &list_stacks(age)).await?;
            self.flush().await?;
        }
        self.push_minutes(tenant, neighbours, 0..30).await?;
        self.flush().await?;
        self.push_minutes(tenant, neighbours, 30..60).await
    }

    async fn push_minutes(&self, tenant: &str, neighbours: Neighbours, minutes: Range<i64>) -> anyhow::Result<()> {
        let first = minutes.start * 60;
        for pod in 0..neighbours.series {
            self.push(tenant, &format!("other{}.cpu{{pod=p{pod}}}", pod % OTHER_SERVICES), first, "main;idle 1")
                .await?;
        }
        for other in 0..neighbours.tenants {
            self.push(&format!("{tenant}-other{other}"), "shop.cpu{version=v0}", first, &list_stacks(other)).await?;
        }
        for minute in minutes.step_by(5) {
            self.push(tenant, "shop.cpu{version=v0}", minute * 60, &list_stacks(0)).await?;
        }
        Ok(())
    }

    /// Returns the requests of a service's page and of a comparison, for an hour that has moved on by `shift` seconds.
    fn list_requests(&self, tenant: &str, shift: i64) -> [(&'static str, RequestBuilder); 4] {
        let [from, middle, until] = [0, HOUR / 2, HOUR].map(|seconds| (self.start + shift + seconds).to_string());
        let query = format!("cpu{SHOP}");
        let read = |include: &str, stacks: &str| {
            let parameters =
                [("query", &*query), ("from", &from), ("until", &until), ("include", include), ("stacks", stacks)];
            self.request(Method::GET, tenant, "/api/v1/readings", &parameters)
        };
        let side = |from: &str, until: &str| json!({ "query": SHOP, "from": from, "until": until });
        let sides =
            json!({ "profile_type": "cpu", "baseline": side(&from, &middle), "candidate": side(&middle, &until) });
        [
            ("chart", read("series", "")),
            ("graph and table", read("tree,functions", "")),
            ("own code", read("functions", "own")),
            ("comparison", self.request(Method::POST, tenant, "/api/v1/compare", &[]).json(&sides)),
        ]
    }

    async fn count_bucket_requests(&self) -> anyhow::Result<u64> {
        let metrics = send(self.request(Method::GET, "any", "/metrics", &[])).await?;
        let counters =
            metrics.lines().filter(|line| line.starts_with("flamelake_object_storage_request_seconds_count"));
        counters.map(|line| Ok(line.rsplit(' ').next().unwrap_or_default().parse::<u64>()?)).sum()
    }

    async fn measure(&self, request: RequestBuilder) -> anyhow::Result<Work> {
        let requests_before = self.count_bucket_requests().await?;
        let bytes_before = count_allocated_bytes()?;
        let answer = send(request).await?;
        let allocated_bytes = count_allocated_bytes()? - bytes_before;
        let answer: Value = serde_json::from_str(&answer)?;
        let profiles = answer["total"]["profiles"].as_u64().or(answer["candidate"]["profiles"].as_u64());
        ensure!(profiles >= Some(5), "the query has missed its profiles: {answer}");
        Ok(Work { allocated_bytes, bucket_requests: self.count_bucket_requests().await? - requests_before })
    }

    /// Fills a new tenant, and returns the work of each request at first and in a refresh.
    async fn measure_beside(&self, tenant: &str, neighbours: Neighbours) -> anyhow::Result<Vec<(String, Work)>> {
        self.fill(tenant, neighbours).await?;
        let mut all = Vec::new();
        for (round, shift) in [("first", 0), ("refresh", 15)] {
            for (name, request) in self.list_requests(tenant, shift) {
                all.push((format!("{name}, {round}"), self.measure(request).await?));
            }
        }
        Ok(all)
    }
}

async fn send(request: RequestBuilder) -> anyhow::Result<String> {
    let response = request.send().await?;
    let status = response.status();
    let text = response.text().await?;
    ensure!(status.is_success(), "{status}: {text}");
    Ok(text)
}

fn count_allocated_bytes() -> anyhow::Result<u64> {
    b"thread.allocated\0".name().read().map_err(|error| anyhow::anyhow!("jemalloc: {error}"))
}

/// Each version renames the function in the middle of every stack.
fn list_stacks(version: usize) -> String {
    let stack =
        |at: usize| format!("main.main;main.route{};main.step{at}v{version};runtime.work{} {at}\n", at % 20, at % 7);
    (1..=STACKS).map(stack).collect()
}

async fn compare_neighbourhoods(client: &Client) -> anyhow::Result<()> {
    client.wait_until_ready().await;
    // The first queries of a process also build its static tables.
    client.measure_beside("warm-up", FEW).await?;
    let usual = client.measure_beside("few", FEW).await?;
    ensure!(usual.iter().all(|(_, work)| work.bucket_requests > 0), "the requests are not counted: {usual:?}");
    let mut faults = Vec::new();
    for (tenant, many) in [
        ("series", Neighbours { series: 10 * FEW.series, ..FEW }),
        ("versions", Neighbours { earlier_versions: 10 * FEW.earlier_versions, ..FEW }),
        // The tenants of the earlier rounds are still there.
        ("tenants", Neighbours { tenants: 10 * 2 * (1 + FEW.tenants), ..FEW }),
    ] {
        let mut exceeded: BTreeMap<_, _> = usual.iter().map(|(request, _)| (request.clone(), Vec::new())).collect();
        for attempt in 0..ATTEMPTS {
            let measured = client.measure_beside(&format!("{tenant}{attempt}"), many).await?;
            for ((request, usual), (_, work)) in usual.iter().zip(measured) {
                if work.is_within_a_tenth_of(usual) {
                    exceeded.remove(request);
                } else if let Some(attempts) = exceeded.get_mut(request) {
                    attempts.push(format!("{request}, with more {tenant}: {work:?} instead of {usual:?}"));
                }
            }
            if exceeded.is_empty() {
                break;
            }
        }
        faults.extend(exceeded.into_values().flatten());
    }
    ensure!(faults.is_empty(), "{}", faults.join("\n"));
    Ok(())
}

#[tokio::test]
async fn ten_times_the_neighbours_add_at_most_a_tenth_to_the_work_of_a_query() -> anyhow::Result<()> {
    let folder = tempfile::tempdir()?;
    let port = flamelake_testkit::free_port();
    let mut flags = Vec::from(FLAGS.map(str::to_owned));
    flags.push(format!("--server.http-listen-port={port}"));
    flags.push(format!("--storage.filesystem.dir={}", folder.path().display()));
    let (settings, values) = cli::load(CommandLineFlags::parse(&flags, &ServerSettings::keys())?)?;
    let start = (SystemClock::shared().unix_nanos() / 1_000_000_000 / HOUR - 2) * HOUR;
    let http = reqwest::Client::builder().no_proxy().tls_certs_only([]).build()?;
    let client = Client { http, url: format!("http://127.0.0.1:{port}"), start };
    tokio::select! {
        stopped = Box::pin(server::run(settings, &values)) => stopped.and(None.context("the server stopped")),
        compared = Box::pin(compare_neighbourhoods(&client)) => compared,
    }
}
