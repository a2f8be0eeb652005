//! Tests the commands against a real server: start it, push, query, and stop it.

mod tasks;
mod output;
mod completions;
mod snapshots;
mod readings;
mod person;
mod json_logs;
mod scrape;
mod networks;
mod redirects;
mod pasted;
mod profilers;
mod gate;

use std::io::{BufRead as _, BufReader, Write as _};
use std::path::Path;
use std::process::{Child, Command, Stdio};

use flamelake_api::google::v1::{Function, Line, Location, Profile, Sample, ValueType};
use flamelake_runtime::clock::SystemClock;
use flamelake_testkit::profile::gzip;
use prost::Message as _;

struct Server {
    process: Child,
    url: String,
}

impl Server {
    /// Starts a server on free ports, with its data in `folder`.
    fn start(folder: &Path) -> Self {
        Self::start_with(folder, &[])
    }

    fn start_with(folder: &Path, flags: &[&str]) -> Self {
        let mut process = Command::new(env!("CARGO_BIN_EXE_flamelake"))
            .args([
                "--server.http-listen-address=127.0.0.1",
                "--server.http-listen-port=0",
                "--server.grpc-listen-port=0",
            ])
            .arg(format!("--storage.filesystem.dir={}", folder.display()))
            .args(flags)
            .stdout(Stdio::piped())
            .stderr(Stdio::null())
            .spawn()
            .unwrap();
        let mut lines = BufReader::new(process.stdout.take().unwrap()).lines();
        let banner = lines.next().unwrap().unwrap();
        let url = banner.split_whitespace().find(|word| word.contains("://")).unwrap().to_owned();
        Self { process, url }
    }

    fn run(&self, arguments: &[&str]) -> String {
        let output =
            Command::new(env!("CARGO_BIN_EXE_flamelake")).args(arguments).args(["--url", &self.url]).output().unwrap();
        assert!(output.status.success(), "{arguments:?}: {}", String::from_utf8_lossy(&output.stderr));
        String::from_utf8(output.stdout).unwrap()
    }

    /// Sends SIGTERM, as an operator would, and checks that the server exits successfully.
    fn stop(mut self) {
        let kill = Command::new("kill").arg("-TERM").arg(self.process.id().to_string()).status().unwrap();
        assert!(kill.success());
        assert!(self.process.wait().unwrap().success());
    }
}

impl Drop for Server {
    /// The process is still running only if the test failed.
    fn drop(&mut self) {
        let _ = self.process.kill();
        let _ = self.process.wait();
    }
}

/// A CPU profile with 300 ms in `main;work` and 100 ms in `main`.
fn profile() -> Vec<u8> {
    let string_table = ["", "cpu", "nanoseconds", "main", "work"].map(str::to_owned).into();
    let cpu = ValueType { r#type: 1, unit: 2 };
    let function = |id: u64, name| Function { id, name, ..Function::default() };
    let location = |id| Location { id, line: vec![Line { function_id: id, line: 1 }], ..Location::default() };
    let sample = |stack: &[u64], value| Sample { location_id: stack.to_vec(), value: vec![value], ..Sample::default() };
    Profile {
        string_table,
        sample_type: vec![cpu],
        period_type: Some(cpu),
        period: 10_000_000,
        function: vec![function(1, 3), function(2, 4)],
        location: vec![location(1), location(2)],
        sample: vec![sample(&[2, 1], 300_000_000), sample(&[1], 100_000_000)],
        ..Profile::default()
    }
    .encode_to_vec()
}

const TYPE: &str = "process_cpu:cpu:nanoseconds:cpu:nanoseconds";

#[test]
fn what_is_pushed_can_be_seen_before_and_after_a_restart() {
    let folder = tempfile::tempdir().unwrap();
    let data = folder.path().join("data");
    let file = folder.path().join("cpu.pb");
    std::fs::write(&file, profile()).unwrap();
    let file = file.to_str().unwrap();

    let server = Server::start(&data);
    assert_eq!(server.run(&["query", "types"]), "");
    server.run(&["push", file, "--label", "service_name=shop", "--now"]);
    let each = format!("pushed {file} (pprof)\n");
    let both = server.run(&["push", file, file, "--label", "service_name=shop", "--now"]);
    assert_eq!(both, format!("{each}{each}pushed 2 profiles\n"));
    check(&server, folder.path());
    server.stop();

    let server = Server::start(&data);
    check(&server, folder.path());
    server.stop();
}

#[test]
fn a_machine_without_authorities_reaches_its_own_server() {
    let folder = tempfile::tempdir().unwrap();
    let server = Server::start(&folder.path().join("data"));
    let types = |url: &str| {
        let mut command = Command::new(env!("CARGO_BIN_EXE_flamelake"));
        command
            .args(["query", "types", "--url", url])
            .env("SSL_CERT_FILE", "/dev/null")
            .env("SSL_CERT_DIR", folder.path());
        command.output().unwrap()
    };
    assert!(types(&server.url).status.success());
    let refused = types(&server.url.replace("http://", "https://"));
    assert!(!refused.status.success());
    let said = String::from_utf8(refused.stderr).unwrap();
    assert!(said.contains("ca-certificates") && said.contains("--tls-ca"), "{said}");
    server.stop();
}

const SPEEDSCOPE: &str = r#"{"$schema":"https://www.speedscope.app/file-format-schema.json","shared":{"frames":[{"name":"in_speedscope"}]},
"profiles":[{"type":"sampled","name":"p","unit":"none","startValue":0,"endValue":3,"samples":[[0]],"weights":[3]}]}"#;
const OTLP: &str = r#"{"resourceProfiles":[{"resource":{"attributes":[{"key":"service.name","value":{"stringValue":"otlp"}}]},
"scopeProfiles":[{"profiles":[{"sampleType":{"typeStrindex":1,"unitStrindex":2},"periodType":{"typeStrindex":3,"unitStrindex":4},
"period":"10000000","samples":[{"stackIndex":1,"values":["5"]}]}]}]}],"dictionary":{"mappingTable":[{}],"linkTable":[{}],
"stringTable":["","samples","count","cpu","nanoseconds","in_otlp"],"functionTable":[{},{"nameStrindex":5}],"attributeTable":[{}],
"locationTable":[{},{"lines":[{"functionIndex":1}]}],"stackTable":[{},{"locationIndices":[1]}]}}"#;

#[test]
fn each_format_is_recognised_and_stored() {
    let folder = tempfile::tempdir().unwrap();
    let server = Server::start(&folder.path().join("data"));
    for (name, body, format) in [
        ("folded", "main;in_folded 3\n".as_bytes(), "folded"),
        ("lines", b"main;in_lines\n", "lines"),
        ("tree", b"\x00\x00\x01\x07in_tree\x05\x00", "tree"),
        ("trie", b"\x00\x00\x01\x0cmain;in_trie\x05\x00", "trie"),
        ("speedscope", SPEEDSCOPE.as_bytes(), "speedscope"),
        ("otlp", OTLP.as_bytes(), "otlp-json"),
    ] {
        let file = folder.path().join(name);
        std::fs::write(&file, body).unwrap();
        let file = file.to_str().unwrap();
        let label = format!("--label=service_name={name}");
        let said = if name == "otlp" { server.run(&["push", file]) } else { server.run(&["push", file, &label]) };
        assert_eq!(said, format!("pushed {file} ({format})\n"));
        let top = server.run(&["query", "top", "--query", &format!("{{service_name=\"{name}\"}}")]);
        assert!(top.contains(&format!("in_{name}")), "{name}: {top}");
    }
    standard_input(&server);
    server.stop();
}

/// Wall time is stored as wall time without `--kind`, and a profile may be compressed more than once.
#[test]
fn the_file_decides_what_is_stored() {
    let folder = tempfile::tempdir().unwrap();
    let server = Server::start(&folder.path().join("data"));
    let push = |service: &str, body: &[u8]| {
        let file = folder.path().join(service);
        std::fs::write(&file, body).unwrap();
        server.run(&["push", file.to_str().unwrap(), "--now", "-l", &format!("service_name={service}")])
    };
    push("page", SPEEDSCOPE.replace("\"none\"", "\"milliseconds\"").as_bytes());
    assert_eq!(server.run(&["query", "types", "page"]), "wall:wall:nanoseconds:cpu:nanoseconds\n");
    // The file has 3 ms of samples, and does not say how long it lasts.
    let top = server.run(&["query", "top", "page"]);
    assert!(top.starts_with("total 3.00ms") && !top.contains("threads"), "{top}");
    push("shop", &gzip(&gzip(&profile(), 1), 1));
    assert!(server.run(&["query", "top", "shop"]).contains("300.0ms  75.0%"));
    server.stop();
}

/// Pushes from a pipe, with detected and with explicit formats. Invalid input must give an error that says what to do.
fn standard_input(server: &Server) {
    let push = |arguments: &[&str], input: &[u8]| {
        let mut command = Command::new(env!("CARGO_BIN_EXE_flamelake"));
        command.args(["push", "-", "--url", &server.url]).args(arguments).stdin(Stdio::piped());
        let mut child = command.stdout(Stdio::piped()).stderr(Stdio::piped()).spawn().unwrap();
        child.stdin.take().unwrap().write_all(input).unwrap();
        let output = child.wait_with_output().unwrap();
        let said = [output.stdout, output.stderr].concat();
        (output.status.code(), String::from_utf8(said).unwrap())
    };
    let done = (Some(0), "pushed standard input (pprof)\n".to_owned());
    assert_eq!(push(&["--label=service_name=piped", "--now"], &profile()), done);
    let done = (Some(0), "pushed standard input (lines)\n".to_owned());
    assert_eq!(push(&["--label=service_name=piped", "--format=lines", "--kind=wall"], b"main;x 3\n"), done);
    let (code, said) = push(&[], b"\x07\x07");
    assert!(code == Some(1) && said.contains("specify it with --format"), "{code:?} {said}");
    let (code, said) = push(&["--format=jfr", "--label=service_name=a"], b"\x07\x07");
    assert!(code == Some(1) && said.contains("as jfr"), "{code:?} {said}");
    assert_eq!(push(&["--format=none"], b"").0, Some(2), "wrong usage");
}

fn check(server: &Server, folder: &Path) {
    assert_eq!(server.run(&["query", "types"]), format!("{TYPE}\n"));
    assert_eq!(server.run(&["query", "labels", "service_name"]), "shop\n");
    assert!(server.run(&["query", "labels"]).lines().any(|name| name == "service_name"));
    let flamegraph = "\
100.0%    1.20s ████████████████████ total
100.0%    1.20s ████████████████████  main
 75.0%  900.0ms ███████████████        work
";
    let shown = server.run(&["query", "flamegraph", "--query", "{service_name=\"shop\"}", "--type", TYPE]);
    let trimmed = |text: &str| text.lines().map(|line| line.trim_end().to_owned()).collect::<Vec<_>>();
    assert_eq!(trimmed(&shown), trimmed(flamegraph));
    assert!(server.run(&["query", "top"]).contains("900.0ms  75.0%   900.0ms  75.0%  work"));
    programs_read_too(server);
    assert!(server.run(&["query", "series", "--group-by", "service_name"]).contains("1.20s  {service_name=\"shop\"}"));
    let output = folder.join("merged.pb");
    server.run(&["query", "pprof", "-o", output.to_str().unwrap()]);
    let merged = Profile::decode(std::fs::read(output).unwrap().as_slice()).unwrap();
    assert_eq!(merged.sample.iter().flat_map(|sample| &sample.value).sum::<i64>(), 1_200_000_000);
}

fn programs_read_too(server: &Server) {
    let top = server.run(&["query", "top", "--output", "json"]);
    assert!(top.starts_with("[\n") && top.contains("\"function\": \"work\"") && top.contains("900000000"), "{top}");
    let top = server.run(&["query", "top", "--output=csv", "-n", "1"]);
    let columns = "function,self,total,self_reading,total_reading,reading_unit,measure,self_share,total_share,\
        self_cost_per_year,total_cost_per_year,currency";
    assert_eq!(
        top,
        format!("{columns}\r\nwork,900000000,900000000,900000000.0,900000000.0,nanoseconds,sum,0.75,0.75,,,\r\n")
    );
    assert!(server.run(&["watch", "--window", "1h", "--times", "1"]).contains("900.0ms  75.0%"));
    let code = |arguments: &[&str]| {
        let mut command = Command::new(env!("CARGO_BIN_EXE_flamelake"));
        command.args(arguments).args(["--url", &server.url]).output().unwrap().status.code()
    };
    assert_eq!(code(&["query", "top", "--query", "{service_name=\"nobody\"}", "--fail-if-empty"]), Some(3));
    assert_eq!(code(&["query", "top", "--query", "{service_name=\"nobody\"}"]), Some(0));
    // The baseline has no profiles, so the check cannot run.
    assert_eq!(code(&["query", "diff", "--fail-over", "76%"]), Some(1));
    assert!(server.run(&["query", "diff"]).contains("+75.00%    0.00%   75.00%"));
}

/// Runs a command, and returns its exit code and its standard error.
fn failure(server: &Server, arguments: &[&str]) -> (Option<i32>, String) {
    let mut command = Command::new(env!("CARGO_BIN_EXE_flamelake"));
    let output = command.args(arguments).args(["--url", &server.url]).stdin(Stdio::null()).output().unwrap();
    (output.status.code(), String::from_utf8(output.stderr).unwrap())
}

/// Pushes folded stacks.
fn push(server: &Server, service: &str, kind: &str, stacks: &str) {
    let folder = tempfile::tempdir().unwrap();
    let file = folder.path().join("stacks");
    std::fs::write(&file, stacks).unwrap();
    let label = format!("--label=service_name={service}");
    let kind = format!("--kind={kind}");
    server.run(&["push", file.to_str().unwrap(), "--format=folded", &label, &kind]);
}

#[test]
fn answers_are_about_what_was_asked() {
    let folder = tempfile::tempdir().unwrap();
    let server = Server::start(&folder.path().join("data"));
    push(&server, "shop", "cpu", "main;work 3\nmain 1\n");
    push(&server, "till", "cpu", "main;work 1\nmain 1\n");
    let diff = |query: &str, base: &str, most: &str| {
        let selector = |service: &str| format!("{{service_name=\"{service}\"}}");
        failure(
            &server,
            &["query", "diff", "-q", &selector(query), "--base-query", &selector(base), "--fail-over", most],
        )
    };
    // `work` grew from 1 to 3 samples, which is as much as the baseline's total.
    assert_eq!(diff("shop", "till", "101").0, Some(0));
    assert_eq!(diff("shop", "till", "99").0, Some(4));
    assert_eq!(diff("till", "shop", "0").0, Some(0), "the share of `main` grew only because `work` became faster");
    for (query, base, empty) in [("shop", "nobody", "baseline"), ("nobody", "shop", "candidate")] {
        let (code, said) = diff(query, base, "100");
        assert!(code == Some(1) && said.contains(&format!("the {empty} has no profiles")), "{code:?} {said}");
    }

    for _ in 0..3 {
        push(&server, "heap", "inuse_space", "main;cache 2048\n");
    }
    let memory = "memory:inuse_space:bytes::";
    assert!(
        server.run(&["query", "top", "-t", memory]).starts_with("total 2.00 KiB on average\n"),
        "one profile, not the sum"
    );
    assert!(server.run(&["query", "series", "-t", memory]).contains(" 2.00 KiB  {"));
    assert_eq!(server.run(&["query", "types", "-q", "{service_name=\"shop\"}"]), format!("{TYPE}\n"));
    assert_eq!(server.run(&["query", "types", "-q", "{service_name=\"nobody\"}"]), "");
    assert_eq!(server.run(&["query", "labels", "service_name", "-t", memory]), "heap\n");

    let file = folder.path().join("default.pgo");
    let (code, said) = failure(&server, &["query", "go-pgo", "-t", memory, "-o", file.to_str().unwrap()]);
    assert!(code == Some(1) && said.contains("CPU profiles only") && !file.exists(), "{said}");
    let (_, said) = failure(&server, &["query", "go-pgo", "-o", file.to_str().unwrap()]);
    assert!(!said.contains("--type"), "the CPU profile is found without its type: {said}");

    let (code, said) = failure(&server, &["admin", "delete", "create", "--query", "{}"]);
    assert!(code == Some(1) && said.contains("--yes"), "{said}");
    assert!(server.run(&["query", "labels", "service_name"]).contains("shop"));
    server.stop();
}

#[test]
fn what_is_looked_at_is_not_created() {
    let folder = tempfile::tempdir().unwrap();
    let missing = folder.path().join("dta");
    for command in [&["admin", "blocks", "list", "anonymous"][..], &["admin", "log", "list"], &["sql", "select 1"]] {
        let output = Command::new(env!("CARGO_BIN_EXE_flamelake"))
            .args(command)
            .arg(format!("--storage.filesystem.dir={}", missing.display()))
            .output()
            .unwrap();
        let said = String::from_utf8(output.stderr).unwrap();
        assert!(!output.status.success() && said.contains("does not exist"), "{command:?}: {said}");
        assert!(!missing.exists(), "{command:?}");
    }
}

#[test]
fn names_do_not_steer_a_terminal() {
    let Some(script) =
        flamelake_testkit::tools::find_program_or_skip_test("names_do_not_steer_a_terminal", "script", &["--version"])
    else {
        return;
    };
    let folder = tempfile::tempdir().unwrap();
    let server = Server::start(&folder.path().join("data"));
    push(&server, "shop", "cpu", "main;\x1b[2Jgone 3\n");
    for question in ["top", "flamegraph"] {
        let command = format!("{} query {question} --url {}", env!("CARGO_BIN_EXE_flamelake"), server.url);
        let seen = Command::new(&script).args(["-qec", &command, "/dev/null"]).stdin(Stdio::null()).output().unwrap();
        let seen = String::from_utf8(seen.stdout).unwrap();
        assert!(seen.contains("\\u001b[2Jgone") && !seen.contains("\x1b[2J"), "{seen:?}");
        assert!(server.run(&["query", question]).contains("\x1b[2Jgone"), "a pipe gets the bytes");
    }
    server.stop();
}

#[test]
fn an_import_copies_another_server_once() {
    let folder = tempfile::tempdir().unwrap();
    let file = folder.path().join("cpu.pb");
    let state = folder.path().join("state.jsonl");
    std::fs::write(&file, profile()).unwrap();
    let from = Server::start(&folder.path().join("from"));
    let to = Server::start(&folder.path().join("to"));
    for service in ["shop", "shop", "till"] {
        let label = format!("service_name={service}");
        from.run(&["push", file.to_str().unwrap(), "--label", &label, "--now"]);
    }
    let now = SystemClock::shared().unix_nanos() / 1_000_000_000;
    let until = (now + 2).to_string();
    let import = || {
        to.run(&[
            "import",
            "--source",
            &from.url,
            "--from=now-1h",
            "--until",
            &until,
            "--step=1s",
            "--state",
            state.to_str().unwrap(),
        ])
    };
    assert!(import().ends_with(" profiles of 2 series and types\n"));
    let seen = |server: &Server| {
        ["shop", "till"].map(|service| {
            let query = format!("{{service_name=\"{service}\"}}");
            server.run(&["query", "flamegraph", "--output=csv", "--query", &query, "--until", &until])
        })
    };
    assert_eq!(seen(&to), seen(&from));
    assert!(seen(&to)[0].contains("work,600000000,600000000"));
    assert_eq!(import(), "imported 0 profiles of 2 series and types\n");
    assert_eq!(seen(&to), seen(&from));
    from.stop();
    to.stop();
}

#[test]
fn an_import_from_another_folder_counts_nothing_twice() {
    let folder = tempfile::tempdir().unwrap();
    let from = Server::start(&folder.path().join("from"));
    let to = Server::start(&folder.path().join("to"));
    push(&from, "shop", "cpu", "main;work 3\n");
    let until = (SystemClock::shared().unix_nanos() / 1_000_000_000 + 2).to_string();
    let import = |here: &str| {
        let here = folder.path().join(here);
        std::fs::create_dir_all(&here).unwrap();
        let mut command = Command::new(env!("CARGO_BIN_EXE_flamelake"));
        command.args([
            "import",
            "--source",
            &from.url,
            "--url",
            &to.url,
            "--from=now-1h",
            "--until",
            &until,
            "--step=1s",
        ]);
        let output =
            command.current_dir(here).env("HOME", folder.path()).env_remove("XDG_STATE_HOME").output().unwrap();
        String::from_utf8(output.stdout).unwrap()
    };
    assert_eq!(import("here"), "imported 1 profiles of 1 series and types\n");
    assert_eq!(import("there"), "imported 0 profiles of 1 series and types\n");
    from.stop();
    to.stop();
}

#[test]
fn the_page_opens_on_a_file() {
    let folder = tempfile::tempdir().unwrap();
    let file = folder.path().join("my shop.pb");
    std::fs::write(&file, profile()).unwrap();
    let mut process = Command::new(env!("CARGO_BIN_EXE_flamelake"))
        .args(["ui", "--no-browser"])
        .arg(&file)
        .env("TMPDIR", folder.path())
        .stdout(Stdio::piped())
        .spawn()
        .unwrap();
    let lines = BufReader::new(process.stdout.take().unwrap()).lines();
    let page = lines.map_while(Result::ok).find(|line| line.starts_with("http://")).unwrap();
    let (url, query) = page.split_once("/?").unwrap();
    assert_eq!(query, "service=my_shop");
    let server = Server { process, url: url.to_owned() };
    assert_eq!(server.run(&["query", "labels", "service_name"]), "my_shop\n");
    assert!(server.run(&["query", "top"]).contains("300.0ms  75.0%   300.0ms  75.0%  work"));
    server.stop();
    let left = std::fs::read_dir(folder.path()).unwrap().count();
    assert_eq!(left, 1, "nothing but the profile is left");
}

#[test]
fn shells_can_complete_the_commands() {
    let output = Command::new(env!("CARGO_BIN_EXE_flamelake")).args(["completions", "bash"]).output().unwrap();
    assert!(output.status.success() && String::from_utf8_lossy(&output.stdout).contains("flamegraph"));
}

#[test]
fn refusals_are_told() {
    let folder = tempfile::tempdir().unwrap();
    let file = folder.path().join("notes.txt");
    std::fs::write(&file, "not a profile").unwrap();
    let push = |url: &str| {
        let output =
            Command::new(env!("CARGO_BIN_EXE_flamelake")).arg("push").arg(&file).args(["--url", url]).output().unwrap();
        assert!(!output.status.success());
        String::from_utf8(output.stderr).unwrap()
    };
    assert!(push("http://127.0.0.1:1").contains("unrecognised profile format"));
    std::fs::write(&file, profile()).unwrap();
    let text = push("http://127.0.0.1:1");
    assert!(text.contains("cannot reach http://127.0.0.1:1") && text.contains("--url"), "{text}");
}
