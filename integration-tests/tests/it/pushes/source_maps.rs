//! Tests that an uploaded source map restores the original function names of bundled JavaScript.
//!
//! `testdata/bundle` is a sample program, built with esbuild 0.28 and `--bundle --minify --sourcemap`. The column numbers in these tests
//! are those that Node.js 20 records.

use std::collections::BTreeMap;
use std::process::Command;

use anyhow::{Context as _, ensure};
use base64::Engine as _;
use flamelake_integration_tests::server::binary_path;
use flamelake_integration_tests::{Server, ServerOptions, now_ns, wait_until};
use flamelake_testkit::ProfileBuilder;
use serde_json::{Value, json};

/// Tests run in the folder of their package.
const BUNDLE: &str = "testdata/bundle";
const MAP: &str = include_str!("../../../testdata/bundle/shop.js.map");
const NAMES: [&str; 4] = ["applyDiscount", "checkOut", "computeTax", "total"];
/// The source map that `tsc` writes for a file that contains only type declarations.
const EMPTY_MAP: &str =
    r#"{"version":3,"file":"types.js","sourceRoot":"","sources":["../types.ts"],"names":[],"mappings":""}"#;

/// Runs a subcommand of `debuginfo`. Returns its output, or its errors if it fails.
fn run(server: &Server, verb: &str, arguments: &[&str]) -> anyhow::Result<Result<String, String>> {
    let output =
        Command::new(binary_path()?).args(["debuginfo", verb, "--url", &server.url()]).args(arguments).output()?;
    Ok(match output.status.success() {
        true => Ok(String::from_utf8(output.stdout)?),
        false => Err(String::from_utf8(output.stderr)?),
    })
}

fn upload(server: &Server, arguments: &[&str]) -> anyhow::Result<Result<(), String>> {
    Ok(run(server, "upload", arguments)?.map(drop))
}

/// Uploads a folder with these files for a version of the service `shop`.
fn upload_folder(server: &Server, version: &str, files: &[(&str, &str)]) -> anyhow::Result<Result<String, String>> {
    let folder = tempfile::tempdir()?;
    std::fs::create_dir(folder.path().join("maps"))?;
    for (name, text) in files {
        std::fs::write(folder.path().join(name), text)?;
    }
    run(server, "upload", &[&folder.path().to_string_lossy(), "--service", "shop", "--service-version", version])
}

/// Returns the `used` flag and the note that `flamelake debuginfo list` shows for the upload with this name.
pub(crate) fn upload_status(server: &Server, name: &str) -> anyhow::Result<(bool, String)> {
    let listed = run(server, "list", &["--output", "json"])?.map_err(anyhow::Error::msg)?;
    let rows: Vec<Value> = serde_json::from_str(&listed)?;
    let row = rows.iter().find(|row| row["name"] == name).with_context(|| format!("{name} is not in {listed}"))?;
    Ok((row["used"] == true, row["note"].as_str().unwrap_or_default().to_owned()))
}

/// Pushes a profile of the bundle, and returns the source file and line that the server reports for each function.
async fn push_and_place(server: &Server, version: &str) -> anyhow::Result<BTreeMap<String, String>> {
    let node = |id: u32, name: &str, column: u32, children: &[u32]| {
        let frame =
            json!({"functionName": name, "url": "file:///app/shop.js", "lineNumber": 0, "columnNumber": column});
        json!({"id": id, "callFrame": frame, "hitCount": 10, "children": children})
    };
    let nodes = [node(1, "c", 200, &[2]), node(2, "total", 161, &[3, 4]), node(3, "l", 16, &[]), node(4, "n", 83, &[])];
    let file = json!({"nodes": nodes, "startTime": 0, "endTime": 40_000}).to_string().into_bytes();
    ensure!(server.client().post(&format!("/ingest?name=shop{{version={version}}}"), &[], file).await?.0 == 200);
    let report = server
        .client()
        .get_text(&format!("/api/v1/readings?query=wall{{version=\"{version}\"}}&include=places"))
        .await?;
    let places: BTreeMap<String, Value> =
        serde_json::from_value(serde_json::from_str::<Value>(&report)?["places"].take())?;
    Ok(places
        .into_iter()
        .map(|(name, at)| (name, format!("{}:{}", at["file"].as_str().unwrap_or_default(), at["line"])))
        .collect())
}

#[tokio::test]
async fn a_map_names_the_functions_of_its_version_only() -> anyhow::Result<()> {
    let server = Server::start(ServerOptions::new()).await?;
    for _ in 0..2 {
        ensure!(upload(&server, &[BUNDLE, "--service", "shop", "--service-version", "2"])? == Ok(()));
    }
    let expected = [
        ("applyDiscount", "src/prices.js:7"),
        ("checkOut", "src/main.js:9"),
        ("computeTax", "src/prices.js:1"),
        ("total", "src/main.js:4"),
    ];
    let places = push_and_place(&server, "2").await?;
    ensure!(places.iter().map(|(name, place)| (&**name, &**place)).eq(expected), "{places:?}");
    ensure!(push_and_place(&server, "3").await?.keys().eq(["c", "l", "n", "total"]));
    Ok(())
}

#[tokio::test]
async fn a_map_is_not_applied_to_another_script_of_the_same_name() -> anyhow::Result<()> {
    let server = Server::start(ServerOptions::new()).await?;
    let node = |id: u32, name: &str, folder: &str, column: u32, children: &[u32]| {
        let url = format!("file:///repo/{folder}/shop.js");
        let frame = json!({"functionName": name, "url": url, "lineNumber": 0, "columnNumber": column});
        json!({"id": id, "callFrame": frame, "hitCount": 10, "children": children})
    };
    // The map has a name before the column 16, and none before the column 12. So in version 2, it fits both scripts.
    for (version, column, expected) in [("1", 12, ["checkOut", "x"]), ("2", 16, ["c", "x"])] {
        ensure!(upload(&server, &[BUNDLE, "--service", "shop", "--service-version", version])? == Ok(()));
        let nodes = [node(1, "c", "apps/shop", 200, &[2]), node(2, "x", "packages/utils", column, &[])];
        let file = json!({"nodes": nodes, "startTime": 0, "endTime": 40_000}).to_string().into_bytes();
        ensure!(server.client().post(&format!("/ingest?name=shop{{version={version}}}"), &[], file).await?.0 == 200);
        let path = format!("/api/v1/readings?query=wall{{version=\"{version}\"}}&include=places");
        let report: Value = serde_json::from_str(&server.client().get_text(&path).await?)?;
        ensure!(report["places"].as_object().is_some_and(|places| places.keys().eq(expected)), "{}", report["places"]);
    }
    ensure!(server.client().get_text("/api/v1/discarded").await?.contains("its name fits both"));
    Ok(())
}

#[tokio::test]
async fn a_corrected_map_replaces_the_wrong_one() -> anyhow::Result<()> {
    let server = Server::start(ServerOptions::new()).await?;
    let folder = tempfile::tempdir()?;
    let map = std::fs::read_to_string(format!("{BUNDLE}/shop.js.map"))?;
    let upload_map = |text: &str| {
        std::fs::write(folder.path().join("shop.js.map"), text)?;
        upload(&server, &[&folder.path().to_string_lossy(), "--service", "shop", "--service-version", "2"])
    };
    // The names have equal length, so the two symbol tables have about the same size. The server must still notice that the map was
    // replaced.
    for name in ["computeOne", "computeTwo"] {
        ensure!(upload_map(&map.replace("computeTax", name))? == Ok(()));
        ensure!(push_and_place(&server, "2").await?.contains_key(name), "{name}");
    }
    ensure!(upload_map("{")?.is_err());
    ensure!(!push_and_place(&server, "2").await?.contains_key("l"), "a refused map has removed the stored one");
    let (_, listed) = server.client().json("debuginfo.v1alpha1.DebuginfoService/ListDebuginfo", &json!({})).await?;
    let id = json!({"gnuBuildId": listed["object"][0]["file"]["gnuBuildId"]});
    ensure!(server.client().json("debuginfo.v1alpha1.DebuginfoService/DeleteDebuginfo", &id).await?.0 == 200);
    ensure!(push_and_place(&server, "2").await?.contains_key("l"));
    ensure!(upload_map(&map)? == Ok(()));
    ensure!(push_and_place(&server, "2").await?.contains_key("computeTax"));
    Ok(())
}

#[tokio::test]
async fn a_map_whose_bytes_are_not_those_announced_is_refused() -> anyhow::Result<()> {
    let server = Server::start(ServerOptions::new()).await?;
    let client = server.client();
    let service = "debuginfo.v1alpha1.DebuginfoService";
    let file = json!({"file": {"gnuBuildId": "ab12", "name": "shop.js.map", "otelFileId": "0".repeat(32)}});
    ensure!(client.json(&format!("{service}/ShouldInitiateUpload"), &file).await?.0 == 200);
    client.post(&format!("/{service}/Upload/ab12"), &[], std::fs::read(format!("{BUNDLE}/shop.js.map"))?).await?;
    let (_, answer) = client.json(&format!("{service}/UploadFinished"), &json!({"gnuBuildId": "ab12"})).await?;
    ensure!(answer["code"] == "failed_precondition", "{answer}");
    Ok(())
}

#[tokio::test]
async fn a_wrong_upload_says_what_is_wrong() -> anyhow::Result<()> {
    let server = Server::start(ServerOptions::new()).await?;
    let folder = tempfile::tempdir()?;
    let refusal = upload(&server, &[&format!("{BUNDLE}/shop.js.map")])?;
    ensure!(refusal.as_ref().is_err_and(|why| why.contains("needs --service")), "{refusal:?}");
    let path = folder.path().to_string_lossy();
    let arguments = [&*path, "--service", "shop", "--service-version", "2"];
    for (file, text, why) in
        [("a.txt", "", "no source map"), ("a.js.map", "{\"version\": ", "not a readable source map")]
    {
        std::fs::write(folder.path().join(file), text)?;
        let refusal = upload(&server, &arguments)?;
        ensure!(refusal.as_ref().is_err_and(|text| text.contains(why)), "{refusal:?}");
    }
    Ok(())
}

#[tokio::test]
async fn a_bad_file_does_not_stop_its_folder() -> anyhow::Result<()> {
    let server = Server::start(ServerOptions::new()).await?;
    let files = [
        ("a.js.map", "{\"version\": "),
        ("b.js.map", ""),
        ("c.js.map", EMPTY_MAP),
        ("d.js.map", r#"{"version":3,"sources":[],"sections":[]}"#),
        ("e.css.map", MAP),
        ("e.d.ts.map", MAP),
        ("shop.js.map", MAP),
    ];
    let printed = upload_folder(&server, "1", &files)?.err().context("the command must fail")?;
    ensure!(printed.contains("a.js.map: refused") && printed.contains("b.js.map: refused"), "{printed}");
    ensure!(printed.ends_with("3 stored, 2 skipped, 2 refused\n"), "{printed}");
    ensure!(push_and_place(&server, "1").await?.keys().eq(NAMES));
    let printed = upload_folder(&server, "1", &files[2..])?;
    ensure!(printed.as_ref().is_ok_and(|it| it.ends_with("0 stored, 5 skipped, 0 refused\n")), "{printed:?}");
    Ok(())
}

#[tokio::test]
async fn a_map_is_found_where_its_script_says() -> anyhow::Result<()> {
    let server = Server::start(ServerOptions::new()).await?;
    let base64 = base64::engine::general_purpose::STANDARD.encode(MAP);
    let escaped: String = MAP.bytes().map(|byte| format!("%{byte:02X}")).collect();
    let urls = [
        format!("data:application/json;base64,{base64}"),
        format!("data:application/json;charset=utf-8;base64,{base64}\r\n//# debugId=1"),
        format!("data:application/json,{escaped}"),
        "maps/other%20name.map?v=2".to_owned(),
    ];
    for (version, url) in urls.iter().enumerate() {
        let version = version.to_string();
        let script = format!("run();\n//# sourceMappingURL={url}\n\n");
        let printed = upload_folder(&server, &version, &[("shop.js", &script), ("maps/other name.map", MAP)])?;
        ensure!(printed.as_ref().is_ok_and(|it| it.contains("1 stored")), "{printed:?}");
        ensure!(push_and_place(&server, &version).await?.keys().eq(NAMES), "{url}");
    }
    Ok(())
}

#[tokio::test]
async fn the_list_says_whether_a_map_is_used_and_why_not() -> anyhow::Result<()> {
    let server = Server::start(ServerOptions::new()).await?;
    let of_another_build = r#"{"version":3,"sources":["a.js"],"names":[],"mappings":";;;AAAA"}"#;
    for (version, map) in [("1", MAP), ("2", MAP), ("3", MAP), ("4", EMPTY_MAP), ("5", of_another_build)] {
        upload_folder(&server, version, &[("shop.js.map", map)])?.map_err(anyhow::Error::msg)?;
    }
    for version in ["1", "4", "5"] {
        push_and_place(&server, version).await?;
    }
    // The Node.js SDK of Pyroscope sends names of this form, and no columns.
    let path = "/ingest?name=shop{version=2}&spyName=nodespy&format=pprof";
    let profile =
        ProfileBuilder::cpu().source_file("/app/shop.js").folded_stacks("/app/shop.js:c:1 1").time_ns(now_ns()).gzip();
    ensure!(server.client().post(path, &[], profile).await?.0 == 200);
    let expected = [
        (1, true, ""),
        (2, false, "no columns"),
        (3, false, "no profile"),
        (4, false, "only types"),
        (5, false, "another build"),
    ];
    for (version, is_used, words) in expected {
        let name = format!("shop {version} shop.js.map");
        let is_reported = async || upload_status(&server, &name).map(|it| it.0 == is_used && it.1.contains(words));
        wait_until(&format!("{name}: {words}"), is_reported).await?;
    }
    Ok(())
}

/// The minifier of Next.js drops the names of functions that are used only once, and writes `[function(a){…},a=>{…}]`.
#[tokio::test]
async fn a_name_that_the_minifier_dropped_comes_from_the_source_text() -> anyhow::Result<()> {
    let server = Server::start(ServerOptions::new()).await?;
    let source = "export function computeTax(item) {}\nexport const applyDiscount = (item) => {};\n";
    // In the bundle, column 8 is the `function` keyword, column 17 is its parameter, and column 83 is the arrow function.
    let map = json!({"version": 3, "sources": ["prices.js"], "sourcesContent": [source], "names": [], "mappings": "QAAO,SAAoB,kEACE"});
    upload_folder(&server, "1", &[("shop.js.map", &map.to_string())])?.map_err(anyhow::Error::msg)?;
    let places = push_and_place(&server, "1").await?;
    ensure!(places["computeTax"] == "prices.js:1" && places["applyDiscount"] == "prices.js:2", "{places:?}");
    Ok(())
}

#[tokio::test]
async fn a_large_map_is_converted_or_refused_within_the_memory_limit() -> anyhow::Result<()> {
    let server = Server::start(ServerOptions::new().flag("memory.limit=128MiB")).await?;
    let positions = format!("AAAA{}", ",EAAE,GAAGA,CACA,IAAI".repeat(50_000));
    let ordinary = json!({"version": 3, "sources": ["src/a.ts"], "names": ["total"], "mappings": positions});
    let outcome = upload_folder(&server, "1", &[("main.js.map", &ordinary.to_string())])?;
    ensure!(outcome.is_ok(), "{outcome:?}");
    let many_sources =
        json!({"version": 3, "sourceRoot": "src/".repeat(125), "sources": vec!["a"; 750_000], "mappings": "AAAA"});
    let outcome = upload_folder(&server, "2", &[("main.js.map", &many_sources.to_string())])?;
    ensure!(outcome.as_ref().is_err_and(|error| error.contains("memory")), "{outcome:?}");
    let peak_mib = server.peak_memory_bytes()? >> 20;
    ensure!(peak_mib < 128, "the server held {peak_mib} MiB");
    Ok(())
}
