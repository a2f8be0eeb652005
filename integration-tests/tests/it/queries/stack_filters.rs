//! Tests stack filters, the attribution of costs to application code, and costs per line, on real profiles. `go tool pprof` provides the
//! expected results.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
use std::process::Command;

use anyhow::{Context as _, ensure};
use flamelake_api::google::v1::Profile;
use flamelake_integration_tests::answers::CPU;
use flamelake_integration_tests::pushes::{push, push_cpu};
use flamelake_integration_tests::server::flamelake_command;
use flamelake_integration_tests::{Server, ServerOptions, cpu_profile, now_ns, push_request};
use flamelake_testkit::{cargo_package_dir, seeded_rng, shared_test_data_path_or_skip, test_iteration_count, tools};
use prost::Message as _;
use rand::seq::IndexedRandom as _;
use serde_json::{Value, json};

const ACTIONS: [&str; 6] = ["focus", "ignore", "hide", "show", "show_from", "prune_from"];
const SHOP: &str = "../docs/examples/shop.pb.gz";

/// The self and total cost of each function or line, by its name.
type Table = BTreeMap<String, [i64; 2]>;

fn output_of(command: &mut Command) -> anyhow::Result<String> {
    let output = command.output()?;
    ensure!(output.status.success(), "{command:?}: {}", String::from_utf8_lossy(&output.stderr));
    Ok(String::from_utf8(output.stdout)?)
}

/// Runs a command in the folder that has the source of the example profile.
fn run(server: &Server, words: &[&str]) -> anyhow::Result<String> {
    output_of(
        flamelake_command()?
            .args(words)
            .args(["--url", &server.url()])
            .current_dir(cargo_package_dir().join("../scripts/generate")),
    )
}

fn push_file(server: &Server, file: &Path, service: &str) -> anyhow::Result<String> {
    run(server, &["push", &file.to_string_lossy(), "--now", "--label", &format!("service_name={service}")])
}

async fn get(server: &Server, route: &str, pairs: &[(&str, &str)]) -> anyhow::Result<Vec<u8>> {
    let url = reqwest::Url::parse_with_params(&server.url(), pairs)?;
    server.client().get_bytes(&format!("{route}?limit=100000&{}", url.query().unwrap_or_default())).await
}

async fn readings(server: &Server, pairs: &[(&str, &str)]) -> anyhow::Result<Value> {
    Ok(serde_json::from_slice(&get(server, "/api/v1/readings", pairs).await?)?)
}

fn table_of(rows: &Value, name: impl Fn(&Value) -> String) -> Table {
    let costs = |row: &Value| ["self", "total"].map(|cost| row[cost]["sum"].as_i64().unwrap_or(-1));
    rows.as_array().into_iter().flatten().map(|row| (normal(&name(row)), costs(row))).collect()
}

fn text(value: &Value) -> String {
    value.as_str().unwrap_or_default().to_owned()
}

/// Normalises a name for comparison, because pprof simplifies paths and its column output does not preserve spaces.
fn normal(name: &str) -> String {
    let word =
        |word: &str| Path::new(word.trim_start_matches("./")).components().collect::<PathBuf>().display().to_string();
    name.split_whitespace().filter(|word| !word.ends_with("inline)")).map(word).collect::<Vec<_>>().join(" ")
}

fn ask_pprof(pprof: &Path, file: &Path, flags: &[String]) -> anyhow::Result<Table> {
    let fixed = ["-top", "-nodecount=0", "-nodefraction=0", "-symbolize=none", "-unit=ns"];
    let mut table = Table::new();
    for line in output_of(Command::new(pprof).args(fixed).args(flags).arg(file))?
        .lines()
        .skip_while(|line| !line.contains("flat%"))
        .skip(1)
    {
        let words: Vec<&str> = line.split_whitespace().collect();
        let row = table.entry(normal(&words[5..].join(" "))).or_default();
        for (cost, word) in row.iter_mut().zip([words[0], words[3]]) {
            *cost += word.trim_end_matches(char::is_alphabetic).parse::<i64>()?;
        }
    }
    Ok(table)
}

fn ensure_same(ours: &Table, theirs: &Table, what: &str) -> anyhow::Result<()> {
    let names = ours.keys().chain(theirs.keys()).filter(|name| ours.get(*name) != theirs.get(*name));
    let different: Vec<_> = names.take(400).map(|name| (name, ours.get(name), theirs.get(name))).collect();
    ensure!(different.is_empty(), "{what}: {:?} … {:?}", different.first(), different.last());
    Ok(())
}

/// Compares the server's filtered results with those of `go tool pprof`. That tool reads only pprof files, so it gets the server's
/// unfiltered export of each file.
async fn compare_with_pprof(who: &str, files: Vec<PathBuf>) -> anyhow::Result<()> {
    if tools::find_program_or_skip_test(who, "go", &["version"]).is_none() {
        return Ok(());
    }
    // `go tool` checks for half a second whether pprof must be built again, so it is asked only once, for the program's path.
    let pprof = PathBuf::from(output_of(Command::new("go").args(["tool", "-n", "pprof"]))?.trim());
    let server = Server::start(ServerOptions::new()).await?;
    let folder = tempfile::tempdir()?;
    let mut rng = seeded_rng(who);
    let whole = folder.path().join("whole.pb");
    let filtered = folder.path().join("filtered.pb");
    let mut rows = 0;
    for (at, file) in files.iter().enumerate() {
        push_file(&server, file, &format!("s{at}"))?;
        let types = run(&server, &["query", "types", &format!("s{at}")])?;
        let id = types.lines().find(|id| id.split(':').nth(2) == Some("nanoseconds")).or_else(|| types.lines().next());
        let query = format!("{}{{service_name=\"s{at}\"}}", id.context("a type")?);
        std::fs::write(&whole, get(&server, "/api/v1/pprof", &[("query", &query)]).await?)?;
        let lines = ask_pprof(&pprof, &whole, &["-lines".to_owned()])?;
        let words: Vec<&str> = lines
            .keys()
            .flat_map(|name| name.split(|char: char| !char.is_ascii_alphabetic()))
            .filter(|word| word.len() > 2)
            .collect();
        for round in 0..test_iteration_count(6, 60) {
            if round == 3 {
                server.flush().await?;
            }
            let actions: Vec<&&str> = ACTIONS.sample(&mut rng, 1 + round as usize % 3).collect();
            let mut terms: Vec<String> = actions
                .iter()
                .map(|action| format!("{action}={}", words.sample(&mut rng, 2).copied().collect::<Vec<_>>().join("|")))
                .collect();
            let stacks = terms.join(" ");
            let granularity = if round % 2 == 0 { "functions" } else { "lines" };
            let what = format!("{} with {stacks} by {granularity}", file.display());
            terms.push(granularity.to_owned());
            let flags: Vec<String> = terms.iter().map(|term| format!("-{term}")).collect();
            let theirs = ask_pprof(&pprof, &whole, &flags)?;
            let pairs = [("query", &*query), ("stacks", &stacks)];
            let report = readings(
                &server,
                &[&pairs[..], &[("granularity", granularity), ("include", "functions,places")]].concat(),
            )
            .await?;
            ensure_same(&table_of(&report["functions"], |row| text(&row["function"])), &theirs, &what)?;
            ensure!(report["total"]["sum"] == theirs.values().map(|costs| costs[0]).sum::<i64>(), "{what}");
            rows += theirs.len();
            if !theirs.is_empty() {
                std::fs::write(&filtered, get(&server, "/api/v1/pprof", &pairs).await?)?;
                ensure_same(
                    &ask_pprof(&pprof, &filtered, &flags[flags.len() - 1..])?,
                    &theirs,
                    &format!("export of {what}"),
                )?;
            }
            let places = report["places"].as_object().into_iter().flatten().filter(|_| granularity == "lines");
            for (function, _) in places.take(3) {
                let listed =
                    readings(&server, &[&pairs[..], &[("function", function), ("include", "lines")]].concat()).await?;
                let name = |row: &Value| {
                    format!("{function} {}:{}", text(&row["file"]), row["line"]).trim_end_matches(":0").to_owned()
                };
                let listed = table_of(&listed["lines"], name);
                ensure!(
                    !listed.is_empty() && listed.iter().all(|(name, costs)| theirs.get(name) == Some(costs)),
                    "{what}: {listed:?}"
                );
            }
        }
    }
    ensure!(rows > 20 * files.len(), "the filters left only {rows} rows to compare");
    Ok(())
}

#[tokio::test]
async fn random_filters_give_what_pprof_gives() -> anyhow::Result<()> {
    let own =
        ["java.jfr.gz", "node.cpuprofile", "py-spy.speedscope.json"].map(|name| format!("testdata/profiles/{name}"));
    let files = own.iter().map(String::as_str).chain([SHOP, "../crates/values/formats/testdata/xdebug.out"]);
    compare_with_pprof(
        "random_filters_give_what_pprof_gives",
        files.map(|file| cargo_package_dir().join(file)).collect(),
    )
    .await
}

#[tokio::test]
async fn random_filters_give_what_pprof_gives_for_the_corpus() -> anyhow::Result<()> {
    let who = "random_filters_give_what_pprof_gives_for_the_corpus";
    let Some(corpus) = shared_test_data_path_or_skip(who, "corpus") else { return Ok(()) };
    let files = [
        "pprof/rust-cpu.pb.gz",
        "more/pprof/dotnet-pprof-211.pb.gz",
        "pprof/python-cpu.pb.gz",
        "pprof/nodejs-wall.pb.gz",
        "more/pprof/profile_ruby",
    ];
    compare_with_pprof(who, files.map(|file| corpus.join(file)).into()).await
}

#[tokio::test]
async fn own_code_leads_to_the_line_and_a_tenant_can_correct_it() -> anyhow::Result<()> {
    let server = Server::start(ServerOptions::new()).await?;
    push_file(&server, &cargo_package_dir().join(SHOP), "shop")?;
    let own = || run(&server, &["top", "shop", "--own", "--output=csv"]);
    ensure!(own()?.lines().count() > 3 && own()?.lines().skip(1).all(|row| row.starts_with("main.")), "{}", own()?);
    let listing = run(&server, &["list", "shop", "search"])?;
    ensure!(listing.lines().any(|line| line.contains("cores") && line.contains("regexp.MustCompile")), "{listing}");

    let set = async |value: &str| {
        let setting = json!({ "setting": { "name": "own-code/shop", "value": value } });
        anyhow::Ok(server.client().json("settings.v1.SettingsService/Set", &setting).await?.0)
    };
    ensure!(set("hide=main").await? == 400 && set("as_own=package:regexp as_library=name:main.search").await? == 200);
    ensure!(own()?.contains("\nregexp.") && !own()?.contains("\nmain.search,"), "{}", own()?);
    Ok(())
}

#[tokio::test]
async fn each_tenant_of_a_query_has_its_own_corrections() -> anyhow::Result<()> {
    let server = Server::start(ServerOptions::new().multitenant()).await?;
    for (tenant, cost) in [("a", 100), ("b", 7)] {
        let folded = format!("main.run;github.com/acme/orm.Query {cost}");
        push_cpu(&server.tenant(tenant), "shop", &folded, now_ns() - 60_000_000_000).await?;
    }
    let setting = json!({"setting": {"name": "own-code/shop", "value": "as_library=package:github.com/acme/orm"}});
    ensure!(server.tenant("a").json("settings.v1.SettingsService/Set", &setting).await?.0 == 200);
    let report = server.tenant("a|b").get_text("/api/v1/readings?query=cpu{}&include=functions&stacks=own").await?;
    let report: Value = serde_json::from_str(&report)?;
    let rows = report["functions"].as_array().context("functions")?.iter();
    let own: Vec<_> = rows.map(|row| json!([row["function"], row["self"]["sum"]])).collect();
    ensure!(own == [json!(["main.run", 100]), json!(["github.com/acme/orm.Query", 7])], "{own:?}");
    Ok(())
}

#[tokio::test]
async fn every_route_filters_or_refuses() -> anyhow::Result<()> {
    let server = Server::start(ServerOptions::new()).await?;
    // The second push adds a stack after the first query has cached the filtered tree. The next query must include the new stack.
    for (team, folded, sum) in [("a", "main;work 10\nmain;idle 90", 10), ("b", "main;work;more 5", 15)] {
        let labels = [("__name__", "process_cpu"), ("service_name", "shop"), ("team", team)];
        push(&server.client(), &push_request(&labels, vec![(cpu_profile(folded, now_ns() - 60_000_000_000), "")]))
            .await??;
        ensure!(readings(&server, &[("focus", "work")]).await?["total"]["sum"] == sum);
    }
    let pairs = [("query", CPU), ("leftQuery", CPU), ("rightQuery", CPU), ("stacks", "focus=work"), ("label", "team")];
    for (route, field) in [("/pyroscope/render", "numTicks"), ("/pyroscope/render-diff", "leftTicks")] {
        let document = String::from_utf8(get(&server, route, &pairs).await?)?;
        ensure!(document.contains(&format!("\"{field}\":15")) && !document.contains("idle"), "{document}");
    }
    let export = Profile::decode(&get(&server, "/api/v1/pprof", &pairs).await?[..])?;
    let teams = export
        .sample
        .iter()
        .map(|it| (&*export.string_table[it.label[0].str as usize], (it.location_id.len(), it.value[0])));
    ensure!(teams.collect::<BTreeMap<_, _>>() == [("a", (2, 10)), ("b", (3, 5))].into(), "{export:?}");
    let diff = run(&server, &["query", "diff", "shop", "team=b", "--against=team=a", "--focus=work"])?;
    ensure!(diff.contains("more") && !diff.contains("idle"), "{diff}");

    let method = "querier.v1.QuerierService/SelectMergeStacktraces";
    let (status, answer) =
        server.client().json(method, &json!({ "stackTraceSelector": { "frameFilter": {} } })).await?;
    ensure!(status == 501 && answer.to_string().contains("frameFilter"), "{answer}");
    // This protobuf message sets only field 3 (`frame_filter`) within field 7 (the stack trace selector).
    let (status, _, answer) = server
        .client()
        .post(&format!("/{method}"), &[("content-type", "application/proto")], vec![0x3a, 2, 0x1a, 0])
        .await?;
    ensure!(status == 501 && String::from_utf8(answer)?.contains("frame_filter"));
    Ok(())
}
