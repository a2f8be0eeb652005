//! For any tenants, limits and selector, each kind of query over a pattern gives the sum of the tenants' own answers.

use std::collections::{BTreeMap, BTreeSet};

use anyhow::{Context as _, ensure};
use flamelake_integration_tests::answers::{CPU, TimeRange, query_cpu_tree};
use flamelake_integration_tests::pushes::push;
use flamelake_integration_tests::{Client, ServerOptions, now_ns, push_request};
use flamelake_testkit::{ProfileBuilder, seeded_rng, test_iteration_count};
use rand::RngExt as _;
use rand::rngs::StdRng;
use serde_json::{Value, json};

use super::{Platform, SPLIT, get, items, post};

const HOUR_MS: i64 = 3_600_000;
const DAY_MS: i64 = 24 * HOUR_MS;
const DAYS: i64 = 6;
const HEAP: &str = "memory:inuse_space:bytes:space:bytes";
const QUERIES_PER_GROUP: usize = 5;

/// The answers of all kinds of query, in a form that can be added up. Each key begins with its kind.
#[derive(Debug, Default)]
struct Answers {
    sums: BTreeMap<String, f64>,
    names: BTreeSet<String>,
}

impl Answers {
    /// JSON has 64-bit integers and the values of PromQL as text, and leaves out zeros.
    fn add(&mut self, key: String, value: &Value) {
        let number = value.as_f64().or_else(|| value.as_str()?.parse().ok()).unwrap_or_default();
        if number != 0.0 {
            *self.sums.entry(key).or_default() += number;
        }
    }

    fn list_kinds(&self) -> impl Iterator<Item = String> {
        self.sums.keys().chain(&self.names).filter_map(|key| Some(key.split_once(':')?.0.to_owned()))
    }

    fn ensure_equal(&self, expected: &Self) -> anyhow::Result<()> {
        ensure!(self.names == expected.names, "only one side has {:?}", &self.names ^ &expected.names);
        for key in self.sums.keys().chain(expected.sums.keys()) {
            let [found, wanted] = [self, expected].map(|answers| answers.sums.get(key).copied().unwrap_or_default());
            ensure!((found - wanted).abs() <= 1e-9 * wanted, "{key} is {found}, but the tenants have {wanted}");
        }
        Ok(())
    }
}

/// What is selected. Ranges and limits are whole days before the start of the test, and profiles are in the middle of such days. So the
/// time that the test takes changes no answer.
#[derive(Debug)]
struct Selection {
    matchers: String,
    range: TimeRange,
}

fn pick<'a>(random: &mut StdRng, choices: &[&'a str]) -> &'a str {
    choices[random.random_range(0..choices.len())]
}

impl Selection {
    fn generate(random: &mut StdRng, now_ms: i64) -> Self {
        let of_series = pick(random, &[r#"pod!="""#, r#"service_name="web""#, r#"pod="a""#]);
        let of_tenants = pick(random, &["", "", r#",__tenant_id__=~".*0""#, r#",__tenant_id__!~".*1""#]);
        let first_day = random.random_range(1..=DAYS);
        let last_day = random.random_range(0..first_day);
        let range = TimeRange { start_ms: now_ms - first_day * DAY_MS, end_ms: now_ms - last_day * DAY_MS };
        Self { matchers: format!("{of_series}{of_tenants}"), range }
    }

    fn selector(&self) -> String {
        format!("{{{}}}", self.matchers)
    }

    async fn call(&self, client: &Client, method: &str, mut body: Value) -> anyhow::Result<Value> {
        body["start"] = self.range.start_ms.into();
        body["end"] = self.range.end_ms.into();
        body["matchers"] = json!([self.selector()]);
        body["labelSelector"] = self.selector().into();
        body["profileTypeID"] = CPU.into();
        post(client, &format!("querier.v1.QuerierService/{method}"), &body).await
    }

    async fn get(&self, client: &Client, path: &str, more: &[(&str, &str)]) -> anyhow::Result<Value> {
        let query = format!("{CPU}{}", self.selector());
        let from = self.range.start_ms.to_string();
        let until = self.range.end_ms.to_string();
        get(client, path, &[&[("query", &*query), ("from", &from), ("until", &until)], more].concat()).await
    }

    async fn read_all(&self, client: &Client, answers: &mut Answers) -> anyhow::Result<()> {
        self.read_names(client, answers).await?;
        self.read_samples(client, answers).await?;
        self.read_over_time(client, answers).await?;
        self.read_promql(client, answers).await
    }

    async fn read_names(&self, client: &Client, answers: &mut Answers) -> anyhow::Result<()> {
        let names = self.call(client, "LabelNames", json!({})).await?;
        let stored = items(&names["names"]).filter(|name| *name != "__tenant_id__");
        answers.names.extend(stored.map(|name| format!("label names: {name}")));
        let values = self.call(client, "LabelValues", json!({"name": "day"})).await?;
        answers.names.extend(items(&values["names"]).map(|value| format!("label values: {value}")));
        let sets = self.call(client, "Series", json!({"labelNames": ["__tenant_id__", "day", "pod"]})).await?;
        answers.names.extend(items(&sets["labelsSet"]).map(|set| format!("label sets: {set}")));
        let found = self.get(client, "/api/v1/functions", &[("q", "work")]).await?;
        answers.names.extend(items(&found["functions"]).map(|function| format!("search: {}", function["name"])));
        Ok(())
    }

    async fn read_samples(&self, client: &Client, answers: &mut Answers) -> anyhow::Result<()> {
        for (path, (_, own)) in query_cpu_tree(client, &self.selector(), self.range).await? {
            answers.add(format!("tree: {path:?}"), &own.into());
        }
        for sample in items(&self.call(client, "SelectMergeProfile", json!({})).await?["sample"]) {
            answers.add("pprof: total".to_owned(), &sample["value"][0]);
        }
        let report = self
            .get(
                client,
                "/api/v1/readings",
                &[("groupBy", "__tenant_id__"), ("include", "functions,function_series,sums")],
            )
            .await?;
        for group in items(&report["groups"]) {
            answers.add(format!("coverage: sum of {}", group["labels"]), &group["sum"]);
            answers.add(format!("coverage: profiles of {}", group["labels"]), &group["profiles"]);
        }
        for row in items(&report["functions"]) {
            for sum in items(&row["total_sums"]) {
                answers.add(format!("table: {}", row["function"]), sum);
            }
        }
        Ok(())
    }

    /// A tenant's own points begin where its range is cut, so they are compared by the label `day` and not by their time.
    async fn read_over_time(&self, client: &Client, answers: &mut Answers) -> anyhow::Result<()> {
        let chart = json!({"step": 3600, "groupBy": ["__tenant_id__", "day"], "queryType": 1});
        for series in items(&self.call(client, "SelectSeries", chart.clone()).await?["series"]) {
            for point in items(&series["points"]) {
                answers.add(format!("series: {}", series["labels"]), &point["value"]);
            }
        }
        for series in items(&self.call(client, "SelectHeatmap", chart).await?["series"]) {
            let counts = items(&series["slots"]).flat_map(|slot| items(&slot["counts"]));
            for count in counts {
                answers.add(format!("heatmap: {}", series["labels"]), count);
            }
        }
        for row in items(&self.get(client, "/api/v1/functions/series", &[("step", "1h")]).await?["functions"]) {
            for value in items(&row["total"]) {
                answers.add(format!("function series: {}", row["function"]), value);
            }
        }
        Ok(())
    }

    async fn read_promql(&self, client: &Client, answers: &mut Answers) -> anyhow::Result<()> {
        let [start, end] = [self.range.start_ms, self.range.end_ms].map(|ms| (ms / 1000).to_string());
        for (function, profile_type) in [("sum_over_time", CPU), ("rate", CPU), ("last_over_time", HEAP)] {
            let series = format!(r#"flamelake_profile_value{{profile_type="{profile_type}",{}}}"#, self.matchers);
            let query = format!("sum by (pod) ({function}({series}[6h]))");
            let parameters = [("query", &*query), ("start", &start), ("end", &end), ("step", "6h")];
            for series in items(&get(client, "/prometheus/api/v1/query_range", &parameters).await?["data"]["result"]) {
                for point in items(&series["values"]) {
                    answers.add(format!("{function}: {} at {}", series["metric"], point[0]), &point[1]);
                }
            }
        }
        Ok(())
    }
}

/// All tenants get series with the same labels.
async fn push_days(client: &Client, random: &mut StdRng, now_ms: i64) -> anyhow::Result<()> {
    for day in 0..DAYS {
        let time_ns = (now_ms - day * DAY_MS - random.random_range(8 * HOUR_MS..16 * HOUR_MS)) * 1_000_000;
        let day = day.to_string();
        let service = pick(random, &["web", "web", "db"]);
        let pod = pick(random, &["a", "b"]);
        let cpu = ProfileBuilder::cpu().duration_ns(10_000_000_000);
        let heap = ProfileBuilder::new(&[("inuse_space", "bytes")]).period("space", "bytes", 1);
        for (name, profile) in [("process_cpu", cpu), ("memory", heap)] {
            let profile =
                profile.time_ns(time_ns).add_sample(&format!("main;work{day}"), &[random.random_range(1..1000)]);
            let labels = [("__name__", name), ("service_name", service), ("pod", pod), ("day", &day)];
            push(client, &push_request(&labels, vec![(profile.gzip(), "")])).await??;
        }
    }
    Ok(())
}

/// Generates limits that hide some of the stored profiles.
fn generate_limits(random: &mut StdRng) -> String {
    let retention = pick(random, &["1d", "2d", "4d", "30d", "0s"]);
    let lookback = pick(random, &["0s", "0s", "1d", "3d"]);
    let hourly = if retention == "0s" { "0s" } else { pick(random, &["0s", "0s", "400d"]) };
    format!("retention_period={retention} max_query_lookback={lookback} hourly_retention_period={hourly}")
}

#[tokio::test]
async fn a_pattern_gives_the_sum_of_the_tenants_own_answers() -> anyhow::Result<()> {
    let mut random = seeded_rng("a_pattern_gives_the_sum_of_the_tenants_own_answers");
    // Names are listed for whole blocks, so a merge of blocks between two queries could change them.
    let options = ServerOptions::new().flag("compactor.compaction-interval=1d");
    let platform = Platform::start_with(options, &[SPLIT], &[]).await?;
    let now_ms = now_ns() / 1_000_000;
    let mut groups = Vec::new();
    for group in 0..test_iteration_count(6, 40) {
        let tenants: Vec<_> = (0..random.random_range(1..=4)).map(|number| format!("g{group}-{number}")).collect();
        for tenant in &tenants {
            let client = platform.client("operator", tenant);
            push_days(&client, &mut random, now_ms).await?;
            if random.random_bool(0.5) {
                ensure!(client.post_status(&format!("/ingester/flush?tenant={tenant}")).await? < 300);
                push_days(&client, &mut random, now_ms).await?;
            }
            platform.admin("operator", &format!("tenants create {tenant} {}", generate_limits(&mut random)))?;
        }
        groups.push((format!("~g{group}-*"), tenants));
    }

    let mut kinds = BTreeSet::new();
    for (pattern, tenants) in &groups {
        for _ in 0..QUERIES_PER_GROUP {
            let selection = Selection::generate(&mut random, now_ms);
            let mut added_up = Answers::default();
            for tenant in tenants {
                selection.read_all(&platform.client("operator", tenant), &mut added_up).await?;
            }
            let mut whole = Answers::default();
            selection.read_all(&platform.client("operator", pattern), &mut whole).await?;
            whole.ensure_equal(&added_up).with_context(|| format!("{pattern} with {selection:?}"))?;
            kinds.extend(whole.list_kinds());
        }
    }
    ensure!(kinds.len() == 14, "some kinds of query never had a result: only {kinds:?} had one");
    Ok(())
}
