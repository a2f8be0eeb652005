//! Tests that PromQL and `/federate` return the correct rates and gauge values for simple, known loads.

use std::collections::BTreeMap;

use flamelake_testkit::ProfileBuilder;

use super::*;

const HEAP: &str = "memory:inuse_space:bytes:space:bytes";

/// The values of a query result by series and time. The key of a series consists of its label values, without the service and the profile
/// type.
type Rows = BTreeMap<String, BTreeMap<i64, f64>>;

/// A service whose profile times are given relative to `base`, a whole minute about 40 minutes ago.
struct Load {
    client: Client,
    service: &'static str,
    base: i64,
}

impl Load {
    fn new(server: &Server, service: &'static str) -> Self {
        Self { client: server.client(), service, base: base_s() - 1800 }
    }

    async fn push(
        &self,
        name: &str,
        pod: &str,
        profiles: impl Iterator<Item = (i64, ProfileBuilder)>,
    ) -> anyhow::Result<()> {
        let labels = [("__name__", name), ("service_name", self.service), ("pod", pod), ("__delta__", "false")];
        let dated = profiles.map(|(at, profile)| (profile.time_ns((self.base + at) * SECOND_NS).gzip(), ""));
        Ok(push(&self.client, &push_request(&labels, dated.collect())).await??)
    }

    /// Pushes profiles of one busy core, a quarter of which is spent in `work`. A profile starts every `interval` seconds and lasts
    /// `duration` seconds.
    async fn one_core(
        &self,
        pod: &str,
        time: std::ops::Range<i64>,
        interval: i64,
        duration: i64,
    ) -> anyhow::Result<()> {
        let quarter = duration * SECOND_NS / 4;
        let profile = || {
            let work = ProfileBuilder::cpu().add_sample_with_labels("main;work", &[quarter], |sample| {
                sample.label("handler", "cart");
            });
            work.add_sample("main;rest", &[3 * quarter]).duration_ns(duration * SECOND_NS)
        };
        self.push("process_cpu", pod, time.step_by(interval as usize).map(|at| (at, profile()))).await
    }

    /// Replaces `TOTAL{` and `FUNCTION{` by the start of a selector for this service and a profile type.
    fn query(&self, kind: &str, text: &str) -> String {
        let start = |metric: &str| format!(r#"{metric}{{profile_type="{kind}",service_name="{}","#, self.service);
        text.replace("TOTAL{", &start("flamelake_profile_value"))
            .replace("FUNCTION{", &start("flamelake_function_value"))
    }

    async fn answer(&self, kind: &str, text: &str, at: i64) -> anyhow::Result<Value> {
        get(&self.client, "query", &[("query", &self.query(kind, text)), ("time", &(self.base + at).to_string())]).await
    }

    async fn instant(&self, kind: &str, text: &str, at: i64) -> anyhow::Result<Vec<(String, f64)>> {
        let rows = self.rows(&self.answer(kind, text, at).await?)?;
        Ok(rows.into_iter().map(|(name, values)| (name, values[&at])).collect())
    }

    async fn range(&self, kind: &str, text: &str, start: i64, end: i64, step: i64) -> anyhow::Result<Rows> {
        let [start, end, step] = [self.base + start, self.base + end, step].map(|number| number.to_string());
        let query = self.query(kind, text);
        let pairs = [("query", query.as_str()), ("start", &start), ("end", &end), ("step", &step)];
        self.rows(&get(&self.client, "query_range", &pairs).await?)
    }

    fn rows(&self, answer: &Value) -> anyhow::Result<Rows> {
        let mut rows = Rows::new();
        for row in data(answer)?["result"].as_array().context("a result")? {
            let name: Vec<&str> =
                ["pod", "function", "handler"].iter().filter_map(|name| row["metric"][name].as_str()).collect();
            for point in row["values"].as_array().cloned().unwrap_or_else(|| vec![row["value"].clone()]) {
                let at = point[0].as_i64().context("a time")?;
                let value = point[1].as_str().context("a value")?.parse()?;
                rows.entry(name.join(" ")).or_default().insert(at - self.base, value);
            }
        }
        Ok(rows)
    }

    async fn expect(&self, kind: &str, text: &str, at: i64, expected: &[(&str, f64)]) -> anyhow::Result<()> {
        let found = self.instant(kind, text, at).await?;
        let is_same = |(one, other): (&(String, f64), &(&str, f64))| one.0 == other.0 && is_near(one.1, other.1);
        let is_expected = found.len() == expected.len() && found.iter().zip(expected).all(is_same);
        ensure!(is_expected, "{}: {text} at {at} is {found:?}, not {expected:?}", self.service);
        Ok(())
    }

    /// Checks that each step of a range query has the result of an instant query.
    async fn expect_agreement(&self, kind: &str, text: &str, end: i64, step: i64) -> anyhow::Result<()> {
        let mut instants = Rows::new();
        for at in (0..=end).step_by(step as usize) {
            for (name, value) in self.instant(kind, text, at).await? {
                instants.entry(name).or_default().insert(at, value);
            }
        }
        let range = self.range(kind, text, 0, end, step).await?;
        ensure!(!range.is_empty() && range == instants, "{text}: range {range:?}, instants {instants:?}");
        Ok(())
    }
}

fn is_near(found: f64, expected: f64) -> bool {
    (found - expected).abs() <= expected.abs() * 1e-9
}

#[tokio::test]
async fn one_core_has_the_rate_of_one_core_in_every_rhythm() -> anyhow::Result<()> {
    let server = Server::start(ServerOptions::new()).await?;
    let mut loads = Vec::new();
    for (service, interval, duration) in [("ten", 10, 10), ("fifteen", 15, 15), ("minute", 60, 60), ("scrape", 60, 10)]
    {
        let load = Load::new(&server, service);
        load.one_core("a", 3..1203, interval, duration).await?;
        loads.push(load);
    }
    let changed = Load::new(&server, "changed");
    let replaced = Load::new(&server, "replaced");
    changed.one_core("a", 0..600, 60, 60).await?;
    changed.one_core("a", 600..1200, 10, 10).await?;
    replaced.one_core("a", 0..630, 15, 15).await?;
    replaced.one_core("b", 630..1230, 60, 10).await?;
    loads.extend([changed, replaced]);
    for place in ["the head", "blocks"] {
        for load in &loads {
            for (text, cores) in [
                ("sum(rate(TOTAL{}[5m]))", 1.0),
                ("sum(rate(TOTAL{}[47s]))", 1.0),
                (r#"sum(rate(TOTAL{handler="cart"}[95s]))"#, 0.25),
                (r#"sum by (handler) (rate(TOTAL{handler!=""}[5m]))"#, 0.25),
                (r#"sum(rate(FUNCTION{function="work"}[95s]))"#, 0.25),
                (r#"sum(0 + rate(FUNCTION{function=~"work|rest"}[5m]))"#, 1.0),
            ] {
                let rows = load.range(CPU, text, 400, 1190, 79).await?;
                let values: Vec<f64> = rows.values().flat_map(|values| values.values().copied()).collect();
                let is_true = values.len() == 11 && values.iter().all(|value| is_near(*value, cores * 1e9));
                ensure!(is_true, "{place}, {}: {text}: {rows:?}", load.service);
            }
            // The server reads such a long range as sums per time bucket instead of single profiles. The rate must be the same.
            let long = load.range(CPU, r#"sum(rate(FUNCTION{function="work"}[5m]))"#, 900 - 86_400, 900, 900).await?;
            ensure!(is_near(long[""][&900], 0.25e9), "{place}, {}: {long:?}", load.service);
            let range = format!("from={}&until={}", load.base + 300, load.base + 900);
            let query = form(&[("query", &format!(r#"cpu{{service_name="{}"}}"#, load.service))]);
            let reading: Value =
                serde_json::from_str(&load.client.get_text(&format!("/api/v1/readings?{query}&{range}")).await?)?;
            let cores = reading["total"]["value"].as_f64().with_context(|| reading.to_string())?;
            load.expect(CPU, "sum(rate(TOTAL{}[10m])) / 1e9", 900, &[("", cores)]).await?;
        }
        server.flush().await?;
    }
    let [ten, _, _, scrape, _, replaced] = &loads[..] else { bail!("six loads") };
    replaced.expect(CPU, "sum by (pod) (rate(TOTAL{}[5m])) / 1e9", 900, &[("a", 0.1), ("b", 0.9)]).await?;
    replaced.expect(CPU, r#"sum(rate(TOTAL{pod="a"}[5m])) / 1e9"#, 900, &[("", 0.1)]).await?;
    replaced.expect_agreement(CPU, r#"rate(FUNCTION{function="work"}[5m])"#, 1700, 85).await?;
    for function in ["sum_over_time", "increase"] {
        scrape.expect(CPU, &format!("sum({function}(TOTAL{{}}[5m])) / 1e9"), 900, &[("", 50.0)]).await?;
    }
    let partial = scrape.answer(CPU, "increase(TOTAL{}[5m])", 900).await?;
    ensure!(partial["warnings"][0].as_str().is_some_and(|text| text.contains("only 17 % of the time")), "{partial}");
    let whole = ten.answer(CPU, "increase(TOTAL{}[5m])", 900).await?;
    ensure!(whole["status"] == "success" && whole["warnings"].is_null(), "{whole}");

    let idle = Load::new(&server, "idle");
    idle.one_core("a", 0..300, 60, 60).await?;
    let empty = |at| (at, ProfileBuilder::cpu().duration_ns(60 * SECOND_NS));
    idle.push("process_cpu", "a", (300..900).step_by(60).map(empty)).await?;
    idle.expect(CPU, "sum(rate(TOTAL{}[5m])) / 1e9", 450, &[("", 0.5)]).await?;
    idle.expect(CPU, "rate(TOTAL{}[5m])", 800, &[("a", 0.0)]).await
}

/// Builds a heap profile in which the function `cache` holds `cache` bytes, and the function `load` holds `load` bytes for the handler
/// `export`.
fn heap(cache: i64, load: i64) -> ProfileBuilder {
    let profile = ProfileBuilder::heap().add_sample("main;cache", &[1, 1, cache.min(1), cache]);
    profile.add_sample_with_labels("main;load", &[0, 0, load.min(1), load], |sample| {
        sample.label("handler", "export");
    })
}

#[tokio::test]
async fn what_is_absent_from_a_push_of_a_state_is_zero() -> anyhow::Result<()> {
    let server = Server::start(ServerOptions::new()).await?;
    let shop = Load::new(&server, "shop");
    let times = |end: i64| (1..end).step_by(60);
    // Pod a calls `load` once, at 121 s. Pod b never calls it, and stops early. Pod c frees all of its memory.
    shop.push("memory", "a", times(1200).map(|at| (at, heap(10, if at == 121 { 500 } else { 0 })))).await?;
    shop.push("memory", "b", times(300).map(|at| (at, heap(20, 0)))).await?;
    shop.push("memory", "c", times(1200).map(|at| (at, heap(if at < 100 { 40 } else { 0 }, 0)))).await?;
    let named = r#"FUNCTION{function="load"}"#;
    for _ in ["the head", "blocks"] {
        shop.expect(HEAP, named, 130, &[("a load export", 500.0), ("b load", 0.0), ("c load", 0.0)]).await?;
        shop.expect(HEAP, named, 190, &[("a load export", 0.0), ("b load", 0.0), ("c load", 0.0)]).await?;
        shop.expect(HEAP, named, 900, &[("a load", 0.0), ("c load", 0.0)]).await?;
        shop.expect(HEAP, named, 1500, &[]).await?;
        for (text, expected) in [
            (r#"avg_over_time(FUNCTION{function=~"lo.*"}[5m])"#, &[("a load export", 100.0)][..]),
            (r#"avg_over_time(TOTAL{handler="export"}[5m])"#, &[("a export", 100.0)]),
            (r#"min_over_time(TOTAL{handler="export"}[5m])"#, &[("a export", 0.0)]),
            (r#"avg(avg_over_time(FUNCTION{function="load"}[5m]))"#, &[("", 100.0 / 3.0)]),
            (r#"sum by (pod) (sum_over_time(FUNCTION{function="load"}[5m]))"#, &[("a", 500.0), ("b", 0.0), ("c", 0.0)]),
            ("sum by (pod) (TOTAL{})", &[("a", 10.0), ("b", 20.0), ("c", 0.0)]),
            (r#"avg_over_time(TOTAL{pod="c"}[5m])"#, &[("c", 16.0)]),
        ] {
            shop.expect(HEAP, text, 300, expected).await?;
        }
        shop.expect(HEAP, r#"TOTAL{pod="c"}"#, 900, &[("c", 0.0)]).await?;
        shop.expect(HEAP, r#"avg_over_time(sum(TOTAL{handler="export"})[20m:1m])"#, 1200, &[("", 25.0)]).await?;
        server.flush().await?;
    }
    for text in [named, "TOTAL{}", r#"TOTAL{handler="export"}"#, r#"avg_over_time(FUNCTION{function=~".+"}[150s])"#] {
        shop.expect_agreement(HEAP, text, 1600, 100).await?;
    }

    let waiting =
        ProfileBuilder::new(&[("goroutine", "count")]).add_sample("main.serve;runtime.selectgo;runtime.gopark", &[7]);
    shop.push("goroutine", "a", [(1, waiting)].into_iter()).await?;
    let own = r#"flamelake_function_self_value{profile_type=~"goroutine:.+",function=~".+"}"#;
    shop.expect("", own, 10, &[("a main.serve", 7.0)]).await?;

    let recent = Load { base: now_ns() / SECOND_NS - 60, ..Load::new(&server, "recent") };
    recent.push("memory", "a", [(0, heap(10, 500)), (15, heap(10, 0))].into_iter()).await?;
    let path = format!("/prometheus/federate?{}", form(&[("match[]", &recent.query(HEAP, named))]));
    let text = recent.client.get_text(&path).await?;
    ensure!(text.lines().count() == 2 && text.ends_with(&format!("}} 0 {}000\n", recent.base + 15)), "{text}");
    Ok(())
}

#[tokio::test]
async fn trends_are_for_states_and_rates_for_amounts() -> anyhow::Result<()> {
    let server = Server::start(ServerOptions::new()).await?;
    let shop = Load::new(&server, "shop");
    shop.push("memory", "a", (1..600).step_by(15).map(|at| (at, heap(1000 + 2 * at, 0)))).await?;
    shop.one_core("a", 0..600, 15, 15).await?;
    for (text, expected) in [
        ("deriv(TOTAL{}[5m])", 2.0),
        (r#"sum by (pod) (delta(FUNCTION{function="cache"}[5m]))"#, 600.0),
        ("idelta(TOTAL{}[5m])", 30.0),
        ("predict_linear(TOTAL{}[5m], 3600)", 9400.0),
        ("deriv(sum by (pod) (TOTAL{})[5m:15s])", 2.0),
    ] {
        shop.expect(HEAP, text, 600, &[("a", expected)]).await?;
    }
    shop.expect(CPU, "deriv(sum(rate(TOTAL{}[1m]))[5m:1m])", 600, &[("", 0.0)]).await?;

    let declared = [("__name__", "pool"), ("service_name", "shop"), ("pod", "a"), ("__states__", "open")];
    let pool = |at: i64| {
        let profile = ProfileBuilder::new(&[("open", "count"), ("opened", "count")]).add_sample("main", &[at, 60]);
        (profile.time_ns((shop.base + at) * SECOND_NS).gzip(), "")
    };
    push(&shop.client, &push_request(&declared, vec![pool(540), pool(600)])).await??;
    shop.expect("pool:open:count::", "deriv(TOTAL{}[5m])", 600, &[("a", 1.0)]).await?;
    shop.expect("pool:opened:count::", "rate(TOTAL{}[2m])", 600, &[("a", 1.0)]).await?;

    for (kind, text, advice) in [
        (CPU, "deriv(TOTAL{}[5m])", "use rate() or increase()"),
        (CPU, r#"predict_linear(FUNCTION{function="work"}[5m], 60)"#, "use rate() or increase()"),
    ] {
        let answer = shop.answer(kind, text, 600).await?;
        let is_refused = answer["error"].as_str().is_some_and(|error| error.contains(advice));
        ensure!(is_refused && answer["errorType"] == "execution", "{text}: {answer}");
    }
    for (kind, text) in [
        (HEAP, "sum(rate(TOTAL{}[5m]))"),
        (HEAP, "increase(sum(TOTAL{})[5m:1m])"),
        ("pool:open:count::", "rate(TOTAL{}[5m])"),
    ] {
        let answer = shop.answer(kind, text, 600).await?;
        let warns = answer["warnings"][0].as_str().is_some_and(|text| text.contains("use avg_over_time()"));
        ensure!(warns && answer["data"]["result"][0].is_object(), "{text}: {answer}");
    }
    let both =
        format!(r#"count(deriv(flamelake_profile_value{{profile_type=~"{CPU}|{HEAP}"}}[5m])) by (profile_type)"#);
    let both = shop.answer("", &both, 600).await?;
    let kinds = both["data"]["result"]
        .as_array()
        .map(|all| all.iter().map(|one| &one["metric"]["profile_type"]).collect::<Vec<_>>());
    ensure!(kinds.is_some_and(|kinds| kinds == [HEAP]), "{both}");
    ensure!(both["warnings"][0].as_str().is_some_and(|text| text.contains("leaves out amounts")), "{both}");
    Ok(())
}
