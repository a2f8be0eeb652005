//! Tests that `/api/v1/readings` returns the correct values for known loads, from the head, from blocks and from a cluster.

use anyhow::{Context as _, ensure};
use flamelake_integration_tests::cluster::Cluster;
use flamelake_integration_tests::pushes::push;
use flamelake_integration_tests::{Client, Server, ServerOptions, now_ns, push_request};
use flamelake_testkit::ProfileBuilder;
use serde_json::{Value, json};

const SECOND: i64 = 1_000_000_000;
const MIB: i64 = 1 << 20;
const SDK_GOROUTINES: &str = "goroutines:goroutine:count:goroutine:count";
const ALLOY_GOROUTINES: &str = "goroutine:goroutine:count:goroutine:count";

/// A client that pushes and queries profiles within the four minutes that begin at `start`.
struct Minutes {
    client: Client,
    /// The start of the four minutes, in Unix seconds.
    start: i64,
}

impl Minutes {
    fn of(client: Client) -> Self {
        Self { client, start: now_ns() / SECOND / 60 * 60 - 600 }
    }

    /// Pushes a profile that begins `second` seconds after the start and lasts `length` seconds.
    async fn push(&self, labels: [&str; 3], second: i64, length: i64, profile: ProfileBuilder) -> anyhow::Result<()> {
        let profile = profile.time_ns((self.start + second) * SECOND).duration_ns(length * SECOND).gzip();
        let labels = [("__name__", labels[0]), ("service_name", labels[1]), ("pod", labels[2])];
        Ok(push(&self.client, &push_request(&labels, vec![(profile, "")])).await??)
    }

    /// Queries `/api/v1/readings` for the four minutes. `rest` is appended to that path, and contains an optional subpath and the query
    /// string.
    async fn get(&self, rest: &str) -> anyhow::Result<Value> {
        let path = format!("/api/v1/readings{rest}&from={}&until={}", self.start, (self.start + 240) * 1000 - 1);
        let text = self.client.get_text(&path).await?;
        serde_json::from_str(&text).with_context(|| format!("{path}: {text}"))
    }
}

fn list(value: &Value) -> impl Iterator<Item = &Value> {
    value.as_array().into_iter().flatten()
}

/// Formats each row as one line, with the values at the JSON pointers in `fields`. Numbers are rounded to two decimals.
fn lines(rows: &Value, fields: &[&str]) -> Vec<String> {
    let line =
        |row: &Value| fields.iter().filter_map(|field| row.pointer(field)).map(text).collect::<Vec<_>>().join(" ");
    list(rows).map(line).collect()
}

fn text(value: &Value) -> String {
    match value {
        Value::String(text) => text.clone(),
        Value::Array(values) => values.iter().map(text).collect::<Vec<_>>().join(","),
        other => {
            other.as_f64().map_or_else(|| other.to_string(), |number| ((number * 100.0).round() / 100.0).to_string())
        }
    }
}

fn note<'a>(report: &'a Value, kind: &str) -> &'a str {
    list(&report["notes"]).find(|note| note["kind"] == kind).and_then(|note| note["text"].as_str()).unwrap_or_default()
}

/// Pushes two services with different profiling intervals. `shop` uses one core and is profiled all the time. `bank` uses two cores and is
/// profiled for 10 s of each minute.
async fn push_rhythms(minutes: &Minutes) -> anyhow::Result<()> {
    for at in 0..16 {
        let shop = ProfileBuilder::cpu().add_sample("main.run;json.Encode", &[9 * SECOND]);
        let shop = shop.add_sample_with_labels("main.run;main.cart", &[6 * SECOND], |sample| {
            _ = sample.span_id_label(1 + u64::from(at > 1))
        });
        minutes.push(["process_cpu", "shop", "a"], at * 15, 15, shop).await?;
    }
    for at in 0..4 {
        let bank = ProfileBuilder::cpu().add_sample("main.run;json.Encode", &[5 * SECOND]);
        minutes
            .push(["process_cpu", "bank", "b"], at * 60, 10, bank.add_sample("main.run;main.pay", &[15 * SECOND]))
            .await?;
    }
    Ok(())
}

async fn expect_rhythms(minutes: &Minutes) -> anyhow::Result<()> {
    let all = minutes
        .get("?query=cpu&groupBy=service_name&step=1m&include=series,sums,function_series,packages,tree")
        .await?;
    ensure!(all["total"]["text"] == "3.00 cores" && all["total"]["sum"] == 320 * SECOND, "{all}");
    ensure!(text(&all["series"]) == "3,3,3,3" && all["sums"][0] == 80 * SECOND, "{all}");
    let groups = lines(&all["groups"], &["/labels/service_name", "/value", "/share", "/series"]);
    ensure!(groups == ["bank 2 0.67 2,2,2,2", "shop 1 0.33 1,1,1,1"], "{groups:?}");
    let functions =
        lines(&all["functions"], &["/function", "/self/value", "/total/share", "/services", "/self_series"]);
    let expected = [
        "main.pay 1.5 0.5 1 1.5,1.5,1.5,1.5",
        "json.Encode 1.1 0.37 2 1.1,1.1,1.1,1.1",
        "main.cart 0.4 0.13 1 0.4,0.4,0.4,0.4",
        "main.run 0 1 2 0,0,0,0",
    ];
    ensure!(functions == expected && all["functions"][0]["self"]["sum"] == 60 * SECOND, "{functions:?}");
    let packages = lines(&all["packages"], &["/package", "/self/text", "/services"]);
    ensure!(packages == ["main 1.90 cores 2", "json 1.10 cores 2"], "{packages:?}");
    let ticks = all["tree"]["flamebearer"]["numTicks"].as_f64();
    let scale = all["tree"]["scale"].as_f64();
    ensure!(text(&json!(ticks.zip(scale).map(|(ticks, scale)| ticks * scale))) == "3", "{}", all["tree"]);

    let site = "callSite=main.run&callSite=json.Encode&groupBy=pod&step=2m&include=series,functions";
    let site = minutes.get(&format!("?query=cpu&{site}")).await?;
    ensure!(site["total"]["text"] == "1.10 cores" && site["total"]["sum"] == 164 * SECOND, "{site}");
    ensure!(lines(&site["groups"], &["/labels/pod", "/value"]) == ["a 0.6", "b 0.5"], "{site}");
    ensure!(
        list(&site["series"]).all(|value| text(value) == "1.1") && text(&site["functions"][0]["self"]["share"]) == "1",
        "{site}"
    );

    for span in ["query=cpu&spanId=0100000000000000", "query=cpu%7Bspan_id%3D%220100000000000000%22%7D"] {
        let span = minutes.get(&format!("?{span}&step=1m&include=series,functions")).await?;
        ensure!(span["total"]["measure"] == "sum" && span["total"]["text"] == "12.0s", "{span}");
        ensure!(
            text(&span["series"]) == "12000000000,0,0,0" && span["functions"][0]["self"]["text"] == "12.0s",
            "{span}"
        );
    }
    Ok(())
}

#[tokio::test]
async fn functions_of_two_rhythms_add_up_to_the_total() -> anyhow::Result<()> {
    let server = Server::start(ServerOptions::new().multitenant()).await?;
    let minutes = Minutes::of(server.tenant("one"));
    push_rhythms(&minutes).await?;
    expect_rhythms(&minutes).await?;
    server.flush().await?;
    expect_rhythms(&minutes).await?;

    let other = Minutes { client: server.tenant("two"), ..minutes };
    let nothing = other.get("?query=cpu&include=series,functions,tree").await?;
    ensure!(nothing["profile_types"] == json!([]) && nothing["total"]["profiles"] == 0, "{nothing}");
    other
        .push(["process_cpu", "mail", "c"], 0, 240, ProfileBuilder::cpu().add_sample("json.Encode", &[240 * SECOND]))
        .await?;
    let both =
        Minutes { client: server.tenant("one|two"), ..other }.get("?query=cpu&include=functions&limit=1").await?;
    ensure!(lines(&both["functions"], &["/function", "/self/value", "/services"]) == ["json.Encode 2.1 3"], "{both}");
    ensure!(note(&both, "rows_left_out").contains("1 of 4 functions"), "{both}");
    Ok(())
}

#[tokio::test]
async fn tables_are_exact_whatever_the_limit_on_nodes() -> anyhow::Result<()> {
    let server = Server::start(ServerOptions::new()).await?;
    let minutes = Minutes::of(server.client());
    let small = (0..600).map(|at| format!("main;h{};g{};malloc 10\n", at / 6, at % 6));
    let folded = small.collect::<String>()
        + "main;big 4500\nmain;walk;walk;walk 30\nmain;walk;visit;walk;leaf 7\nmain;walk;visit 2";
    minutes.push(["process_cpu", "wide", "a"], 0, 10, ProfileBuilder::cpu().folded_stacks(&folded)).await?;
    let top = minutes.get("?query=cpu&include=functions,tree&maxNodes=3&limit=3").await?;
    ensure!(lines(&top["functions"], &["/function", "/self/sum"]) == ["malloc 6000", "big 4500", "walk 30"], "{top}");
    ensure!(
        top["functions_found"] == 112 && list(&top["tree"]["flamebearer"]["names"]).any(|name| name == "other"),
        "{top}"
    );

    let fields = ["/depth", "/function", "/self/sum", "/total/sum", "/other"];
    let cut = minutes.get("?query=cpu&include=callers&function=malloc&depth=1&maxNodes=2").await?;
    let expected = ["0 malloc 6000 6000", "1 g0 1000 1000", "1 g1 1000 1000", "1 other 4000 4000 true"];
    ensure!(lines(&cut["callers"], &fields) == expected, "{cut}");
    let walk = minutes.get("?query=cpu&include=functions,callers,callees&function=walk&depth=1").await?;
    ensure!(lines(&walk["functions"], &fields) == ["walk 30 39"], "{walk}");
    ensure!(lines(&walk["callers"], &fields) == ["0 walk 30 39", "1 main 30 32", "1 visit 0 7"], "{walk}");
    ensure!(lines(&walk["callees"], &fields) == ["0 walk 30 39", "1 leaf 7 7", "1 visit 2 2"], "{walk}");

    let form = format!("query=cpu&include=callees&depth=1&from={}", minutes.start).into_bytes();
    let (status, _, body) = minutes.client.post("/api/v1/readings", &[], form).await?;
    let posted: Value = serde_json::from_slice(&body)?;
    ensure!(status == 200 && lines(&posted["callees"], &fields) == ["0 total 0 10539", "1 main 0 10539"], "{posted}");
    for (wrong, message) in [
        ("include=colours", "does not exist: unknown variant `colours`, expected one of `series`"),
        ("include=callers", "give function= once"),
        ("depth=-1", "depth must be a whole number"),
        ("limit=100001", "from 1 to 100000"),
        ("include=series&step=0.001", "at most 11000"),
        ("spanId=xyz", "16 hex characters"),
    ] {
        let answer = minutes.get(&format!("?query=cpu&{wrong}")).await?;
        ensure!(answer["message"].as_str().is_some_and(|text| text.contains(message)), "{wrong}: {answer}");
    }
    let old = minutes
        .client
        .get_text("/api/v1/readings?query=memory&from=now-400d&until=now-399d&include=series,tree")
        .await?;
    let old: Value = serde_json::from_str(&old)?;
    ensure!(note(&old, "range_cut").contains("whole range") && old["total"]["profiles"] == 0, "{old}");
    Ok(())
}

fn goroutines() -> ProfileBuilder {
    ProfileBuilder::new(&[("goroutine", "count")]).period("goroutine", "count", 1)
}

/// Pushes goroutine and heap profiles. The service `sdk` has 25 goroutines on average, and `alloy` has 9000. The service `twice` has 5, and
/// reports them under both the SDK's and Alloy's profile type.
async fn push_states(minutes: &Minutes) -> anyhow::Result<()> {
    for at in 0..4 {
        let cart = "main.serve;runtime.chanrecv1;runtime.gopark";
        let sdk = goroutines().add_sample_with_labels(cart, &[12], |sample| _ = sample.label("handler", "cart"));
        let mut sdk = sdk.add_sample("runtime.bgsweep;runtime.goparkunlock;runtime.gopark", &[3]);
        if at == 0 {
            let export = "main.export;sync.runtime_Semacquire;runtime.gopark";
            sdk = sdk.add_sample_with_labels(export, &[40], |sample| _ = sample.label("handler", "export"));
        }
        let second = at * 60;
        minutes.push(["goroutines", "sdk", "a"], second, 0, sdk).await?;
        minutes
            .push(["goroutine", "alloy", "b"], second, 0, goroutines().add_sample("main.leak;runtime.gopark", &[9000]))
            .await?;
        for name in ["goroutines", "goroutine"] {
            minutes.push([name, "twice", "c"], second, 0, goroutines().add_sample("main.serve", &[5])).await?;
        }
        let heap = ProfileBuilder::new(&[("inuse_space", "bytes")]);
        let heap =
            heap.period(if at < 2 { "space" } else { "inuse_space" }, "bytes", 1).add_sample("main.cache", &[64 * MIB]);
        minutes.push(["memory", "moved", "d"], second, 0, heap).await?;
    }
    Ok(())
}

async fn expect_states(minutes: &Minutes) -> anyhow::Result<()> {
    let sdk = "?query=goroutines%7Bservice_name%3D%22sdk%22%7D&groupBy=handler&step=1m&include=function_series,callees";
    let sdk = minutes.get(sdk).await?;
    ensure!(sdk["total"]["measure"] == "average" && sdk["total"]["text"] == "25", "{sdk}");
    ensure!(
        lines(&sdk["groups"], &["/labels/handler", "/text", "/share"]) == ["cart 12 0.48", "export 10 0.4", "3 0.12"],
        "{sdk}"
    );
    let functions = lines(&sdk["functions"], &["/function", "/self/text", "/self_series"]);
    ensure!(
        functions == ["main.serve 12 12,12,12,12", "main.export 10 40,0,0,0", "runtime.bgsweep 3 3,3,3,3"],
        "{sdk}"
    );
    let tree = lines(&sdk["callees"], &["/function", "/total/text"]);
    ensure!(tree == ["total 25", "main.serve 12", "main.export 10", "runtime.bgsweep 3"], "{sdk}");

    let fleet = minutes.get("?query=goroutines&groupBy=service_name&include=functions&function=main.serve").await?;
    ensure!(fleet["profile_types"] == json!([ALLOY_GOROUTINES, SDK_GOROUTINES]), "{fleet}");
    ensure!(
        lines(&fleet["groups"], &["/labels/service_name", "/text"]) == ["alloy 9000", "sdk 25", "twice 5"],
        "{fleet}"
    );
    ensure!(text(&fleet["total"]["together"]) == "9030" && fleet["functions"][0]["services"] == 2, "{fleet}");
    ensure!(note(&fleet, "other_types").contains("left out for twice"), "{fleet}");
    let one = minutes.get(&format!("?query={SDK_GOROUTINES}")).await?;
    ensure!(
        one["profile_types"] == json!([SDK_GOROUTINES]) && note(&one, "other_types").contains(ALLOY_GOROUTINES),
        "{one}"
    );
    let moved = minutes.get("?query=memory").await?;
    ensure!(
        moved["total"]["text"] == "64.0 MiB" && moved["total"]["profiles"] == 4,
        "a change of agent loses nothing: {moved}"
    );
    Ok(())
}

#[tokio::test]
async fn a_kind_covers_the_states_of_all_agents_once() -> anyhow::Result<()> {
    let server = Server::start(ServerOptions::new()).await?;
    let minutes = Minutes::of(server.client());
    push_states(&minutes).await?;
    expect_states(&minutes).await?;
    server.flush().await?;
    expect_states(&minutes).await?;
    let kinds = minutes.get("/types?query=").await?;
    ensure!(
        lines(&kinds["kinds"], &["/name", "/unit", "/measure"]) == ["memory bytes average", "goroutines count average"],
        "{kinds}"
    );
    let unknown = minutes.get("?query=bananas").await?;
    ensure!(
        unknown["profile_types"] == json!([]) && note(&unknown, "other_types").contains(SDK_GOROUTINES),
        "{unknown}"
    );
    for name in ["", "e"] {
        let ambiguous = minutes.get(&format!("?query={name}")).await?;
        ensure!(
            ambiguous["code"] == "invalid_argument" && text(&ambiguous["message"]).contains("memory ("),
            "{ambiguous}"
        );
    }
    minutes
        .push(["memory", "freed", "e"], 0, 15, ProfileBuilder::heap().add_sample("main.load", &[1, MIB, 0, 0]))
        .await?;
    let freed = minutes.get("?query=memory%7Bservice_name%3D%22freed%22%7D").await?;
    ensure!(freed["total"]["text"] == "0 B" && freed["total"]["profiles"] == 1, "{freed}");
    Ok(())
}

#[tokio::test]
async fn a_cluster_gives_the_same_readings() -> anyhow::Result<()> {
    let roles = [
        ("ingester-0", "ingester"),
        ("ingester-1", "ingester"),
        ("gateway-0", "store-gateway"),
        ("distributor-0", "distributor"),
        ("querier-0", "querier"),
    ];
    let Some(cluster) = Cluster::start("same_readings", ServerOptions::new(), &roles).await? else { return Ok(()) };
    let pushes = Minutes::of(cluster.client("distributor-0"));
    push_rhythms(&pushes).await?;
    cluster.flush(&["ingester-0", "ingester-1"]).await?;
    push_states(&pushes).await?;
    let queries = Minutes { client: cluster.client("querier-0"), ..pushes };
    expect_rhythms(&queries).await?;
    expect_states(&queries).await?;
    cluster.expect_no_errors()
}
