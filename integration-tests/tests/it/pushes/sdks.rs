//! The unmodified public SDKs for Node, Java and Go push every profile type that they support, and the totals are plausible. So do
//! exporters that use OpenTelemetry's own messages, in each layout. The manual's advice for Java and Python is tested too.
//!
//! Each test runs a program in `clients/` until its functions appear in queries. It reports a skip if the SDK or its language is not
//! installed.
#![expect(clippy::disallowed_methods, reason = "it waits for a real process")]

use std::fs::File;
use std::path::{Path, PathBuf};
use std::process::{Child, Command, Stdio};
use std::time::{Duration, Instant};

use anyhow::{Context as _, ensure};
use flamelake_integration_tests::answers::{CPU, TimeRange, query_tree};
use flamelake_integration_tests::server::clients_dir;
use flamelake_integration_tests::{Server, ServerOptions};
use flamelake_testkit::{MissingTestPrerequisite, report_skipped_test, tools};
use serde_json::json;

/// The longest that a sender may run. It is killed as soon as all its profiles have arrived.
const SECONDS_MAX: u64 = 60;
const MS: i64 = 1_000_000;

/// A process that pushes profiles. It is killed on drop.
struct Sender {
    child: Child,
    begun: Instant,
    folder: tempfile::TempDir,
}

impl Sender {
    /// Starts `command` with two more arguments: the server's URL and the number of seconds to run.
    fn start(mut command: Command, server: &Server) -> anyhow::Result<Self> {
        let folder = tempfile::tempdir()?;
        let log = File::create(folder.path().join("log"))?;
        let child = command
            .args([server.url(), SECONDS_MAX.to_string()])
            .current_dir(folder.path())
            .stdin(Stdio::null())
            .stdout(log.try_clone()?)
            .stderr(log)
            .spawn()?;
        Ok(Self { child, begun: Instant::now(), folder })
    }

    fn log(&self) -> String {
        std::fs::read_to_string(self.folder.path().join("log")).unwrap_or_default()
    }

    /// The time since the sender started, in nanoseconds.
    fn age(&self) -> i64 {
        i64::try_from(self.begun.elapsed().as_nanos()).unwrap_or(i64::MAX)
    }

    /// Polls until `function` appears in the flame graph of this profile type. Returns the function's total and the total of the graph.
    async fn wait_for(&self, server: &Server, service: &str, kind: &str, function: &str) -> anyhow::Result<(i64, i64)> {
        self.wait_until(server, service, kind, function, |own, _| own > 0).await
    }

    /// Like [`wait_for`](Self::wait_for), but waits until the function has more than half of the total. On a busy machine, the program's
    /// startup dominates at first.
    async fn wait_for_majority(
        &self,
        server: &Server,
        service: &str,
        kind: &str,
        function: &str,
    ) -> anyhow::Result<(i64, i64)> {
        self.wait_until(server, service, kind, function, |own, all| own * 2 > all).await
    }

    async fn wait_until(
        &self,
        server: &Server,
        service: &str,
        kind: &str,
        function: &str,
        is_enough: impl Fn(i64, i64) -> bool,
    ) -> anyhow::Result<(i64, i64)> {
        let mut last = (0, 0);
        let selector = format!(r#"{{service_name="{service}", region="eu"}}"#);
        while self.begun.elapsed() < Duration::from_secs(SECONDS_MAX) {
            let tree = query_tree(&server.client(), kind, &selector, TimeRange::around_now()).await?;
            let has = |path: &str| path.split(';').any(|frame| frame.contains(function));
            let own: i64 = tree.iter().filter(|(path, _)| has(path)).map(|(_, (_, own))| own).sum();
            last = (own, tree.values().map(|(_, own)| own).sum());
            if is_enough(last.0, last.1) {
                return Ok(last);
            }
            tokio::time::sleep(Duration::from_millis(100)).await;
        }
        let (own, all) = last;
        let logs = format!("it said: {}; server: {}", self.log(), server.log());
        anyhow::bail!("{service} sent {own} of {all} {kind} with {function}; {logs}")
    }
}

impl Drop for Sender {
    fn drop(&mut self) {
        // Errors are ignored, because the process may already have exited.
        let _ = self.child.kill();
        let _ = self.child.wait();
    }
}

fn client(path: &str) -> PathBuf {
    flamelake_testkit::cargo_package_dir().join("clients").join(path)
}

/// Returns whether `program` can be run and the SDK at `sdk` exists, and otherwise reports a skip. `make test` installs the SDK with
/// `installer`.
fn has_sdk(who: &str, program: &str, installer: &str, sdk: &Path) -> bool {
    if tools::find_program_or_skip_test(who, program, &["--version"]).is_none() {
        return false;
    }
    let is_installed = sdk.exists();
    if !is_installed {
        tools::skip_test_for_missing_tool(who, installer, format!("the SDK is not installed in {}", sdk.display()));
    }
    is_installed
}

/// Checks that a time is plausible for one thread: at least 10 ms, and at most about the sender's `age`.
fn check_thread_time(what: &str, nanos: i64, age: i64) -> anyhow::Result<()> {
    ensure!((10 * MS..=age + 100 * MS).contains(&nanos), "{what}: {nanos} ns of {age}");
    Ok(())
}

#[tokio::test]
async fn the_node_sdk_pushes() -> anyhow::Result<()> {
    let modules = clients_dir()?.join("node/node_modules");
    if !has_sdk("the_node_sdk_pushes", "node", "npm", &modules.join("@pyroscope/nodejs")) {
        return Ok(());
    }
    let server = Server::start(ServerOptions::new()).await?;
    let mut node = Command::new("node");
    node.arg(client("node/sender.js")).env("NODE_PATH", modules);
    let sender = Sender::start(node, &server)?;
    let wait_for = |kind, function| sender.wait_for(&server, "nodebusy", kind, function);

    let (cpu, _) = wait_for("wall:cpu:nanoseconds:wall:nanoseconds", "nodeSpinHere").await?;
    let kind = "wall:wall:nanoseconds:wall:nanoseconds";
    let (wall, _) = sender.wait_for_majority(&server, "nodebusy", kind, "nodeSpinHere").await?;
    check_thread_time("cpu", cpu, sender.age())?;
    check_thread_time("wall", wall, sender.age())?;
    // The samples cover only roughly the same time as `wall`, because profiles keep arriving between the queries.
    let (samples, _) = wait_for("wall:samples:count:wall:nanoseconds", "nodeSpinHere").await?;
    let each = wall / samples;
    ensure!((MS..=200 * MS).contains(&each), "a sample stands for about 10 ms: {each} ns");

    let (objects, _) = wait_for("memory:inuse_objects:count:inuse_space:bytes", "nodeAllocatesHere").await?;
    let (bytes, _) = wait_for("memory:inuse_space:bytes:inuse_space:bytes", "nodeAllocatesHere").await?;
    ensure!((100..=5000).contains(&(bytes / objects)), "arrays of 100 numbers: {bytes} bytes of {objects}");
    Ok(())
}

#[tokio::test]
async fn the_java_agent_pushes() -> anyhow::Result<()> {
    let agent = clients_dir()?.join("java/agent-2.9.2.jar");
    // Check for `javac`, because running a program from its source file needs a full JDK.
    if !has_sdk("the_java_agent_pushes", "javac", "mvn", &agent) {
        return Ok(());
    }
    let server = Server::start(ServerOptions::new()).await?;
    let mut java = Command::new("java");
    java.arg("-cp").arg(agent).arg(client("java/Sender.java"));
    let sender = Sender::start(java, &server)?;
    let wait_for = |kind, function| sender.wait_for(&server, "javabusy", kind, function);

    let (cpu, all) = wait_for(CPU, "Sender.javaSpinHere").await?;
    check_thread_time("cpu", cpu, sender.age())?;
    ensure!(cpu % (10 * MS) == 0 && all < 16 * sender.age(), "100 samples a second: {cpu} of {all}");

    let (objects, _) =
        wait_for("memory:alloc_in_new_tlab_objects:count:space:bytes", "Sender.javaAllocatesHere").await?;
    let (bytes, _) = wait_for("memory:alloc_in_new_tlab_bytes:bytes:space:bytes", "Sender.javaAllocatesHere").await?;
    ensure!((4096..64 << 20).contains(&(bytes / objects)), "buffers for arrays of 4 KiB: {bytes} of {objects}");

    let (contentions, _) = wait_for("mutex:contentions:count:mutex:count", "Sender.javaWaitsHere").await?;
    let (delay, _) = wait_for("mutex:delay:nanoseconds:mutex:count", "Sender.javaWaitsHere").await?;
    ensure!(delay / contentions >= MS, "only waits of 1 ms and more are counted: {delay} ns in {contentions}");
    ensure!(delay <= 3 * sender.age(), "three threads wait: {delay} ns");
    Ok(())
}

/// Returns the line of docs/agents.md that contains `words`.
fn read_advice(words: &str) -> anyhow::Result<String> {
    let page = std::fs::read_to_string(flamelake_testkit::cargo_package_dir().join("../docs/agents.md"))?;
    Ok(page.lines().find(|line| line.contains(words)).with_context(|| format!("the manual lacks {words}"))?.to_owned())
}

#[tokio::test]
async fn java_with_the_event_wall_gets_a_note_until_it_follows_the_manual() -> anyhow::Result<()> {
    let agent = clients_dir()?.join("java/agent-2.9.2.jar");
    if !has_sdk("java_with_the_event_wall_gets_a_note", "javac", "mvn", &agent) {
        return Ok(());
    }
    for advice in [String::new(), read_advice("PYROSCOPE_AP_EXTRA_ARGUMENTS=")?] {
        let server = Server::start(ServerOptions::new()).await?;
        let mut java = Command::new("java");
        java.arg("-cp").arg(&agent).arg(client("java/Sender.java"));
        java.envs([("PYROSCOPE_FORMAT", "jfr"), ("PYROSCOPE_PROFILER_EVENT", "wall")]);
        java.envs(advice.split(' ').filter_map(|variable| variable.split_once('=')));
        let sender = Sender::start(java, &server)?;
        sender.wait_for(&server, "javabusy", CPU, "Sender.javaSpinHere").await?;
        sender.wait_for(&server, "javabusy", "wall:wall:nanoseconds:wall:nanoseconds", "Sender.javaWaitsHere").await?;
        for kind in ["cpu", "wall"] {
            let path = format!("/api/v1/readings?query={kind}{{service_name=\"javabusy\"}}");
            let report = server.client().get_text(&path).await?;
            ensure!(report.contains("estimated_cpu") == (kind == "cpu" && advice.is_empty()), "{advice}: {report}");
        }
    }
    Ok(())
}

#[tokio::test]
async fn python_shows_native_work_with_the_settings_of_the_manual() -> anyhow::Result<()> {
    let Some(python) = tools::find_python_with_module("python_shows_native_work", "pyroscope") else { return Ok(()) };
    let server = Server::start(ServerOptions::new()).await?;
    let configure = read_advice("pyroscope.configure(")?.replace("http://localhost:4040", &server.url());
    let advice = read_advice("include native code")?;
    let option = advice.split('`').nth(1).context("the advice names no option")?;
    let configure = configure.replace("})", &format!("}}, {option})"));
    // Python releases its lock while it derives a key.
    let program = format!(
        "import hashlib, pyroscope, sys, time\n{configure}\n\
         def derive_key(): hashlib.pbkdf2_hmac('sha256', b'a', b'b', 1_000_000)\n\
         end = time.monotonic() + int(sys.argv[2])\n\
         while time.monotonic() < end: derive_key()"
    );
    let mut command = Command::new(python);
    command.args(["-c", &program]);
    let sender = Sender::start(command, &server)?;
    sender.wait_until(&server, "shop", CPU, "derive_key", |own, _| own >= 500 * MS).await?;
    Ok(())
}

/// Builds the program in `clients/go`. If Go is missing or the build fails, reports a skip and returns `None`.
fn go_client() -> anyhow::Result<Option<PathBuf>> {
    let who = "the_go_sdk_pushes";
    let Some(go) = tools::find_program_or_skip_test(who, "go", &["version"]) else { return Ok(None) };
    let binary = clients_dir()?.join("goclient");
    let built = Command::new(go).args(["build", "-o"]).arg(&binary).arg(".").current_dir(client("go")).output()?;
    if !built.status.success() {
        let errors = String::from_utf8_lossy(&built.stderr);
        report_skipped_test(
            who,
            MissingTestPrerequisite::Tool,
            format!("the client with the Go SDK does not build\n{errors}"),
        );
        return Ok(None);
    }
    Ok(Some(binary))
}

#[tokio::test]
async fn the_go_sdk_pushes() -> anyhow::Result<()> {
    let Some(binary) = tokio::task::spawn_blocking(go_client).await?? else { return Ok(()) };
    let server = Server::start(ServerOptions::new()).await?;
    let sender = Sender::start(Command::new(binary), &server)?;
    let sender = &sender;
    let server = &server;
    let wait_for = |kind: String, function| async move { sender.wait_for(server, "gobusy", &kind, function).await };

    let (samples, _) = wait_for("process_cpu:samples:count:cpu:nanoseconds".to_owned(), "main.goSpinHere").await?;
    let (cpu, _) = wait_for(CPU.to_owned(), "main.goSpinHere").await?;
    check_thread_time("cpu", cpu, sender.age())?;
    ensure!(cpu >= samples * 10 * MS && cpu % (10 * MS) == 0, "100 samples a second: {cpu} ns of {samples}");

    for name in ["alloc", "inuse"] {
        let kind = |value: &str| format!("memory:{name}_{value}:space:bytes");
        let (objects, _) = wait_for(kind("objects:count"), "main.goAllocatesHere").await?;
        let (bytes, _) = wait_for(kind("space:bytes"), "main.goAllocatesHere").await?;
        // The bounds are wide: growing the slice also allocates objects, and more profiles may arrive between the two queries.
        ensure!((512 << 10..8 << 20).contains(&(bytes / objects)), "{name}: {bytes} bytes of {objects} megabytes");
    }

    let (goroutines, _) =
        wait_for("goroutine:goroutine:count:goroutine:count".to_owned(), "main.goContendsHere").await?;
    ensure!((goroutines - 6) * 1000 * MS <= 3 * sender.age(), "three run it, asked once a second: {goroutines}");
    for name in ["mutex", "block"] {
        let kind = |value: &str| format!("{name}:{value}:contentions:count");
        let (contentions, _) = wait_for(kind("contentions:count"), "main.goContendsHere").await?;
        let (delay, _) = wait_for(kind("delay:nanoseconds"), "main.goContendsHere").await?;
        ensure!(contentions > 0 && delay <= 4 * sender.age(), "{name}: {delay} ns in {contentions}");
    }
    Ok(())
}

/// Uses the messages that OpenTelemetry publishes for Python. Package versions 1.38, 1.40 and 1.45 contain opentelemetry-proto 1.7, 1.9 and
/// 1.10.
#[tokio::test]
async fn opentelemetry_exports_in_every_layout() -> anyhow::Result<()> {
    let who = "opentelemetry_exports_in_every_layout";
    let installed = clients_dir()?.join("otlp");
    if !has_sdk(who, "python3", "python3", &installed.join("common/grpc")) {
        return Ok(());
    }
    let server = Server::start(ServerOptions::new()).await?;
    for layout in ["1.7", "1.9", "1.10"] {
        let path = std::env::join_paths([installed.join(layout), installed.join("common")])?;
        let mut python = Command::new("python3");
        python.arg(client("otlp/exporter.py")).arg(layout).env("PYTHONPATH", path);
        let sender = Sender::start(python, &server)?;
        for way in ["grpc", "http", "json", "base64"] {
            let service = format!("otlp-{layout}-{way}");
            let (own, _) = sender.wait_for_majority(&server, &service, CPU, "otlp_spin_here").await?;
            check_thread_time(&service, own, sender.age())?;
            // The exporter links every sample to the same span.
            let selector = format!(r#"{{service_name="{service}"}}"#);
            let of_span = total_of_span(&server, &selector, "0102030405060708").await?;
            ensure!(of_span >= own, "{service}: {of_span} of {own} in its span");
        }
    }
    Ok(())
}

/// Queries the total of the samples that belong to a span.
async fn total_of_span(server: &Server, selector: &str, span: &str) -> anyhow::Result<i64> {
    let TimeRange { start_ms, end_ms } = TimeRange::around_now();
    let request = json!({
        "profileTypeID": CPU, "labelSelector": selector, "spanSelector": [span], "start": start_ms, "end": end_ms,
    });
    let (status, answer) = server.client().json("querier.v1.QuerierService/SelectMergeSpanProfile", &request).await?;
    ensure!(status == 200, "SelectMergeSpanProfile: {status} {answer}");
    let total = answer["flamegraph"]["total"].as_str().context("a total")?;
    Ok(total.parse()?)
}
