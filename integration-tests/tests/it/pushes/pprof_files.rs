//! pprof files as real profilers write them keep their data, both in flame graphs and in the pprof files that the server returns.

use anyhow::{Context as _, ensure};
use flamelake_api::google::v1::Profile;
use flamelake_api::querier::v1::{ProfileFormat, SelectMergeStacktracesRequest, SelectMergeStacktracesResponse};
use flamelake_integration_tests::answers::{CPU, TimeRange, query_cpu_tree, query_tree, tree_total};
use flamelake_integration_tests::pushes::push;
use flamelake_integration_tests::{Protocol, Server, ServerOptions, now_ns, push_request};
use flamelake_testkit::ProfileBuilder;
use flamelake_testkit::profile::gunzip;
use flamelake_testkit::wire;

const SECOND: i64 = 1_000_000_000;

async fn store(server: &Server, service: &str, name: &str, pprof: Vec<u8>) -> anyhow::Result<()> {
    let labels = [("__name__", name), ("service_name", service)];
    Ok(push(&server.client(), &push_request(&labels, vec![(pprof, "")])).await??)
}

/// Queries a merged pprof in the same way as `flamelake query pprof` and the web UI.
async fn file(server: &Server, service: &str) -> anyhow::Result<Profile> {
    let TimeRange { start_ms, end_ms } = TimeRange::around_now();
    let request = SelectMergeStacktracesRequest {
        profile_type_id: CPU.to_owned(),
        label_selector: format!("{{service_name={service:?}}}"),
        start: start_ms,
        end: end_ms,
        format: ProfileFormat::Pprof as i32,
        ..Default::default()
    };
    let method = "querier.v1.QuerierService/SelectMergeStacktraces";
    let answer: SelectMergeStacktracesResponse =
        server.client().call(Protocol::ConnectProto, method, &request).await??;
    answer.pprof.and_then(|pprof| pprof.profile).context("no profile")
}

#[tokio::test]
async fn a_file_says_when_its_data_were_taken() -> anyhow::Result<()> {
    let server = Server::start(ServerOptions::new()).await?;
    let start = now_ns() - 60 * SECOND;
    for at in [start, start + 10 * SECOND] {
        let profile =
            ProfileBuilder::cpu().time_ns(at).duration_ns(10 * SECOND).add_sample_with_labels("main;a", &[1], |s| {
                s.label("thread", "1");
            });
        store(&server, "shop", "process_cpu", profile.folded_stacks("main;b 2").gzip()).await?;
    }
    for _ in ["head", "block"] {
        let file = file(&server, "shop").await?;
        let found = (file.time_nanos, file.duration_nanos, file.period);
        ensure!(found == (start, 20 * SECOND, 10_000_000), "{found:?}");
        server.flush().await?;
    }
    Ok(())
}

#[tokio::test]
async fn addresses_without_functions_are_seen_everywhere() -> anyhow::Result<()> {
    let server = Server::start(ServerOptions::new()).await?;
    // The mapping claims to have functions, but its locations have none.
    let native = ProfileBuilder::cpu().add_binary_mapping("/usr/bin/shop", "", 0x1000, 0x9000, true).time_ns(now_ns());
    store(&server, "native", "process_cpu", native.folded_stacks("@0x1100;@0x1200 3\n@0x1100 1").gzip()).await?;
    let mixed = ProfileBuilder::cpu().add_binary_mapping("/usr/bin/shop", "", 0x1000, 0x9000, false).time_ns(now_ns());
    store(&server, "mixed", "process_cpu", mixed.folded_stacks("@0x1100;main;@0x1200 5").gzip()).await?;
    for place in ["head", "block"] {
        let client = server.client();
        let tree = query_cpu_tree(&client, r#"{service_name="native"}"#, TimeRange::around_now()).await?;
        ensure!(tree["shop!0x1100"] == (4, 1) && tree["shop!0x1100;shop!0x1200"] == (3, 3), "{place}: {tree:?}");
        let tree = query_cpu_tree(&client, r#"{service_name="mixed"}"#, TimeRange::around_now()).await?;
        ensure!(tree.len() == 2 && tree["main;shop!0x1200"] == (5, 5), "{place}: {tree:?}");
        let file = file(&server, "native").await?;
        let has = |name: &str| file.string_table.iter().any(|text| text == name);
        ensure!(has("shop!0x1100") && has("shop!0x1200"), "{place}: {:?}", file.string_table);
        let mut addresses: Vec<u64> = file.location.iter().map(|location| location.address).collect();
        addresses.sort_unstable();
        ensure!(addresses == [0x1100, 0x1200] && !file.mapping[0].has_functions, "{place}: {addresses:x?}");
        server.flush().await?;
    }
    Ok(())
}

/// Uses files from public repositories. The expected totals were computed from the files themselves.
#[tokio::test]
async fn real_files_have_their_true_totals() -> anyhow::Result<()> {
    let Some(files) =
        flamelake_testkit::shared_test_data_path_or_skip("real_files_have_their_true_totals", "field/files")
    else {
        return Ok(());
    };
    let index = std::fs::read_to_string(files.join("INDEX.tsv"))?;
    let flags = ["validation.max-profile-stacktrace-samples=0", "validation.max-profile-size-bytes=67108864"];
    let server =
        Server::start(ServerOptions::new().flags(flags.into_iter().chain(["distributor.ingestion-rate-limit-mb=0"])))
            .await?;
    let mut seen = 0;
    for (number, row) in index.lines().filter(|row| row.starts_with("pprof/")).enumerate() {
        let columns: Vec<&str> = row.split('\t').collect();
        let name = columns[0];
        let expected = columns.last().copied().unwrap_or_default();
        let plain = gunzip(&std::fs::read(files.join(name))?);
        let service = format!("file{number}");
        store(&server, &service, "n", [plain, wire::varint_field(9, now_ns())].concat())
            .await
            .context(name.to_owned())?;
        let totals = expected.trim_start_matches("totals: ").split(';').next().unwrap_or_default();
        let selector = format!("{{service_name={service:?}}}");
        for total in totals.split(", ") {
            let (kind, total) = total.split_once('=').with_context(|| format!("{name}: {total}"))?;
            // The server drops negative values, so the totals of such columns differ.
            if expected.contains("negative") && kind.starts_with("inuse") {
                continue;
            }
            let profile_type = of_kind(&server, &selector, kind).await?.with_context(|| format!("{name}: {kind}"))?;
            let found =
                tree_total(&query_tree(&server.client(), &profile_type, &selector, TimeRange::around_now()).await?);
            ensure!(found == total.parse::<i64>()?, "{name}: {kind} is {found}, not {total}");
            seen += 1;
        }
    }
    ensure!(seen > 40, "{seen}");
    Ok(())
}

/// Finds the id of the selected service's profile type whose sample type and unit are `kind`.
async fn of_kind(server: &Server, selector: &str, kind: &str) -> anyhow::Result<Option<String>> {
    let TimeRange { start_ms, end_ms } = TimeRange::around_now();
    let request = serde_json::json!({
        "matchers": [selector], "labelNames": ["__profile_type__"], "start": start_ms, "end": end_ms,
    });
    let (status, answer) = server.client().json("querier.v1.QuerierService/Series", &request).await?;
    ensure!(status == 200, "{answer}");
    let sets = answer["labelsSet"].as_array().cloned().unwrap_or_default();
    let ids = sets.iter().filter_map(|set| set["labels"][0]["value"].as_str());
    Ok(ids.filter(|id| id.starts_with(&format!("n:{kind}:"))).map(str::to_owned).next())
}
