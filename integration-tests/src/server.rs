//! A `flamelake` process on free loopback ports, with a temporary folder. It runs with `--target=all` unless a flag overrides that.

use std::fs::File;
use std::path::{Path, PathBuf};
use std::process::{Child, Command, ExitStatus, Stdio};
use std::sync::OnceLock;
use std::time::{Duration, Instant};

use anyhow::{Context as _, bail, ensure};
use flamelake_testkit::{MissingTestPrerequisite, cargo_package_dir, free_port, report_skipped_test};

use crate::Client;

const READY_WITHIN: Duration = Duration::from_secs(120);
const STOPPED_WITHIN: Duration = Duration::from_secs(60);

/// The flags and environment with which a server is started.
#[derive(Clone, Debug, Default)]
pub struct ServerOptions {
    flags: Vec<String>,
    /// The arguments of the shell's `ulimit`.
    ulimit: Option<String>,
    environment: Vec<(String, String)>,
    authorities: Option<PathBuf>,
    binary: Option<PathBuf>,
}

impl ServerOptions {
    /// Options for a server with a single tenant and the default limits.
    pub fn new() -> Self {
        Self::default()
    }

    /// Adds a flag, written without the leading dashes, such as `retention-period=1d`.
    pub fn flag(mut self, flag: &str) -> Self {
        self.flags.push(format!("--{flag}"));
        self
    }

    /// Returns the flags, each written without the leading dashes.
    pub fn list_flags(&self) -> Vec<String> {
        self.flags.iter().map(|flag| flag.trim_start_matches('-').to_owned()).collect()
    }

    /// Adds a flag with the lowest precedence, so that any other flag for the same key overrides it.
    pub fn default_flag(mut self, flag: &str) -> Self {
        self.flags.insert(0, format!("--{flag}"));
        self
    }

    /// Adds several flags, each written without the leading dashes.
    pub fn flags<'a>(self, flags: impl IntoIterator<Item = &'a str>) -> Self {
        flags.into_iter().fold(self, Self::flag)
    }

    /// Lets ingesters answer for the blocks that they have written, as they do outside of tests.
    pub fn answering_last_hour(self) -> Self {
        self.flag("ingester.retain-after-commit=70m")
    }

    /// Limits the number of files that the process can have open.
    pub fn open_files_max(mut self, max: u32) -> Self {
        self.ulimit = Some(format!("-n {max}"));
        self
    }

    /// Lowers only the soft limit of open files, which the process may raise again.
    pub fn soft_open_files_max(mut self, max: u32) -> Self {
        self.ulimit = Some(format!("-Sn {max}"));
        self
    }

    /// Sets an environment variable for the process.
    pub fn env(mut self, name: &str, value: &str) -> Self {
        self.environment.push((name.to_owned(), value.to_owned()));
        self
    }

    /// Runs this binary instead of the one under test, for example an earlier release.
    pub fn binary(mut self, binary: &Path) -> Self {
        self.binary = Some(binary.to_owned());
        self
    }

    /// Raises the ingestion rate limits high enough that tests do not reach them.
    pub fn high_rate_limits(self) -> Self {
        self.flags(["distributor.ingestion-rate-limit-mb=1000", "distributor.ingestion-burst-size-mb=2000"])
    }

    /// Makes clients use HTTPS and trust the CA certificates in `authorities`. The server's TLS flags must be set separately.
    pub fn https(mut self, authorities: &Path) -> Self {
        self.authorities = Some(authorities.to_owned());
        self
    }

    /// Turns on multi-tenancy, so that every request needs the tenant header.
    pub fn multitenant(self) -> Self {
        self.flag("auth.multitenancy-enabled=true")
    }

    /// Turns on multi-tenancy and lifts the limits on age and rate, which is required to replay the recorded scenarios in
    /// `../shared/golden`.
    pub fn for_golden_scenarios(self) -> Self {
        self.multitenant().high_rate_limits().flags([
            "validation.reject-older-than=0",
            "validation.reject-newer-than=0",
            "querier.max-query-lookback=0",
            "querier.max-query-length=0",
            "retention-period=0",
            // The server from which the scenarios were recorded had this limit, and one recorded push is expected to exceed it.
            "validation.max-profile-stacktrace-samples=16000",
        ])
    }
}

/// A server process that may be running or stopped. Dropping it kills the process and deletes its folder.
#[derive(Debug)]
pub struct Server {
    options: ServerOptions,
    /// Flags that are passed after those in `options`. If a flag is repeated, the last one wins.
    more_flags: Vec<String>,
    folder: tempfile::TempDir,
    port: u16,
    internal_port: u16,
    child: Option<Child>,
    starts: u32,
    /// Whether a file system is mounted on the data folder, and must be unmounted on drop.
    is_mounted: bool,
    metrics_client: OnceLock<Client>,
}

impl Server {
    /// Starts a server and waits until it is ready.
    pub async fn start(options: ServerOptions) -> anyhow::Result<Self> {
        let mut server = Self::prepare(options)?;
        server.launch().await?;
        Ok(server)
    }

    /// Starts a server whose data is on a tmpfs of the given size, such as `32m`. If mounting fails, reports a skip and returns `None`.
    pub async fn start_on_tmpfs(options: ServerOptions, size: &str) -> anyhow::Result<Option<Self>> {
        let size = format!("size={size}");
        Self::start_on_mount(options, |_| Ok(vec!["-t", "tmpfs", "-o", &size, "flamelake-it"])).await
    }

    /// Starts a server whose data is on an ext4 image of the given size, such as `48M`. If mounting fails, reports a skip and returns
    /// `None`.
    pub async fn start_on_ext4(options: ServerOptions, size: &str) -> anyhow::Result<Option<Self>> {
        Self::start_on_mount(options, |folder| {
            run("truncate", &["-s", size, "disk"], folder)?;
            run("mkfs.ext4", &["-q", "-F", "-m", "0", "disk"], folder)?;
            Ok(vec!["-o", "loop", "disk"])
        })
        .await
    }

    async fn start_on_mount<'a>(
        options: ServerOptions,
        what: impl FnOnce(&Path) -> anyhow::Result<Vec<&'a str>>,
    ) -> anyhow::Result<Option<Self>> {
        let mut server = Self::prepare(options)?;
        std::fs::create_dir(server.data_folder())?;
        let mounted = what(server.folder.path()).and_then(|what| {
            let arguments = [what, vec!["data"]].concat();
            run("mount", &arguments, server.folder.path())
        });
        if let Err(error) = mounted {
            report_skipped_test(
                "a test on a file system of its own",
                MissingTestPrerequisite::Machine,
                format!("cannot mount a file system\n{error}"),
            );
            return Ok(None);
        }
        server.is_mounted = true;
        server.launch().await?;
        Ok(Some(server))
    }

    /// Reserves a folder and ports for a server, without starting it.
    pub fn prepare(options: ServerOptions) -> anyhow::Result<Self> {
        let folder = tempfile::Builder::new().prefix("flamelake-it-").tempdir().context("create a temporary folder")?;
        let port = free_port();
        let internal_port = free_port();
        let more_flags = Vec::new();
        let child = None;
        let starts = 0;
        let is_mounted = false;
        let metrics_client = OnceLock::new();
        Ok(Self { options, more_flags, folder, port, internal_port, child, starts, is_mounted, metrics_client })
    }

    /// Starts the process and returns how long it took to become ready. After [`kill`](Self::kill) or [`stop`](Self::stop), it gets the
    /// same folder and ports again.
    pub async fn launch(&mut self) -> anyhow::Result<Duration> {
        self.launch_without_waiting()?;
        self.wait_until_ready().await
    }

    /// Like [`launch`](Self::launch), but the standard output goes to `stdout` instead of the log.
    pub async fn launch_with_stdout(&mut self, stdout: Stdio) -> anyhow::Result<Duration> {
        ensure!(self.child.is_none(), "the server is already running");
        self.child = Some(self.prepare_command(self.port, self.internal_port)?.stdout(stdout).spawn()?);
        self.wait_until_ready().await
    }

    /// Starts the process without waiting until it is ready.
    pub fn launch_without_waiting(&mut self) -> anyhow::Result<()> {
        ensure!(self.child.is_none(), "the server is already running");
        self.child = Some(self.spawn(self.port, self.internal_port)?);
        Ok(())
    }

    /// Waits until the server is ready, and returns how long that took.
    pub async fn wait_until_ready(&mut self) -> anyhow::Result<Duration> {
        let begun = Instant::now();
        let client = self.client();
        loop {
            if client.get_status("/ready").await.is_ok_and(|status| status == 200) {
                return Ok(begun.elapsed());
            }
            if let Some(status) = self.child_mut()?.try_wait()? {
                self.child = None;
                bail!("the server ended with {status} before it was ready:\n{}", self.log_tail());
            }
            if begun.elapsed() >= READY_WITHIN {
                let waits_for = client.get_text("/ready").await.unwrap_or_else(|error| error.to_string());
                bail!("the server was not ready within {READY_WITHIN:?}: {waits_for}\n{}", self.log_tail());
            }
            tokio::time::sleep(Duration::from_millis(20)).await;
        }
    }

    /// The `host:port` at which other cluster members reach this server.
    pub fn internal_endpoint(&self) -> String {
        format!("127.0.0.1:{}", self.internal_port)
    }

    /// Sets extra flags for all later starts. They replace the flags of any earlier call.
    pub fn set_flags(&mut self, flags: &[String]) {
        self.more_flags = flags.iter().map(|flag| format!("--{flag}")).collect();
    }

    /// Starts the process and waits until it exits by itself, whether or not it became ready first.
    pub async fn launch_and_wait_for_exit(&mut self, within: Duration) -> anyhow::Result<ExitStatus> {
        ensure!(self.child.is_none(), "the server is already running");
        self.child = Some(self.spawn(self.port, self.internal_port)?);
        let begun = Instant::now();
        loop {
            if let Some(status) = self.child_mut()?.try_wait()? {
                self.child = None;
                return Ok(status);
            }
            ensure!(begun.elapsed() < within, "the server did not exit within {within:?}:\n{}", self.log_tail());
            tokio::time::sleep(Duration::from_millis(10)).await;
        }
    }

    /// Starts a second process on the same folder, with different ports. The caller must wait for it to exit.
    pub fn spawn_second_process(&mut self) -> anyhow::Result<Child> {
        let port = free_port();
        let internal_port = free_port();
        self.spawn(port, internal_port)
    }

    fn spawn(&mut self, port: u16, internal_port: u16) -> anyhow::Result<Child> {
        let mut command = self.prepare_command(port, internal_port)?;
        command.spawn().with_context(|| format!("start {}", command.get_program().display()))
    }

    fn prepare_command(&mut self, port: u16, internal_port: u16) -> anyhow::Result<Command> {
        self.starts += 1;
        let log = File::create(self.folder.path().join(format!("server-{:03}.log", self.starts)))?;
        let binary = self.options.binary.clone().map_or_else(binary_path, Ok)?;
        let mut command = match &self.options.ulimit {
            None => Command::new(&binary),
            Some(arguments) => {
                let mut command = Command::new("sh");
                command.args(["-c", &format!("ulimit {arguments}; exec \"$0\" \"$@\"")]).arg(&binary);
                command
            }
        };
        replace_system_ca_certificates(&mut command);
        command
            .args(base_flags(port, internal_port))
            .args(&self.options.flags)
            .args(&self.more_flags)
            .envs(self.options.environment.iter().map(|(name, value)| (name, value)))
            .current_dir(self.folder.path())
            .stdin(Stdio::null())
            .stdout(Stdio::from(log.try_clone()?))
            .stderr(Stdio::from(log));
        Ok(command)
    }

    /// Sends SIGKILL and waits for the process to exit.
    pub fn kill(&mut self) -> anyhow::Result<()> {
        let mut child = self.child.take().context("the server is not running")?;
        child.kill()?;
        child.wait()?;
        Ok(())
    }

    /// Sends SIGSTOP. Connections stay open, but requests get no response.
    pub fn pause(&self) -> anyhow::Result<()> {
        self.signal("-STOP")
    }

    /// Sends SIGCONT, which undoes [`pause`](Self::pause).
    pub fn resume(&self) -> anyhow::Result<()> {
        self.signal("-CONT")
    }

    fn signal(&self, signal: &str) -> anyhow::Result<()> {
        let sent = Command::new("kill").args([signal, &self.pid()?.to_string()]).status()?;
        ensure!(sent.success(), "kill {signal} failed");
        Ok(())
    }

    /// Sends SIGTERM and waits for the process to exit.
    pub async fn stop(&mut self) -> anyhow::Result<ExitStatus> {
        let mut child = self.child.take().context("the server is not running")?;
        let sent = Command::new("kill").args(["-TERM", &child.id().to_string()]).status()?;
        ensure!(sent.success(), "kill -TERM failed");
        let begun = Instant::now();
        loop {
            if let Some(status) = child.try_wait()? {
                return Ok(status);
            }
            if begun.elapsed() > STOPPED_WITHIN {
                child.kill()?;
                bail!("the server did not exit within {STOPPED_WITHIN:?} of SIGTERM:\n{}", self.log_tail());
            }
            tokio::time::sleep(Duration::from_millis(20)).await;
        }
    }

    /// Stops the server with SIGTERM, checks that it exited cleanly, and starts it again.
    pub async fn restart(&mut self) -> anyhow::Result<()> {
        let status = self.stop().await?;
        ensure!(status.success(), "after SIGTERM, the server exited with {status}:\n{}", self.log_tail());
        self.launch().await.map(drop)
    }

    /// Kills the server with SIGKILL and starts it again. Returns how long it took to become ready.
    pub async fn kill_and_restart(&mut self) -> anyhow::Result<Duration> {
        self.kill()?;
        self.launch().await
    }

    /// Makes the ingester write all profiles that it holds in memory as blocks, and commit those blocks.
    pub async fn flush(&self) -> anyhow::Result<()> {
        let status = self.client().post_status("/ingester/flush").await?;
        ensure!((200..300).contains(&status), "POST /ingester/flush: {status}\n{}", self.log_tail());
        Ok(())
    }

    /// The text of `/metrics`. Tests poll it, and the server searches all sockets of the machine for the user of each new connection. So
    /// this keeps its connection.
    pub async fn metrics(&self) -> anyhow::Result<String> {
        match self.metrics_client.get_or_init(|| self.client()).get_text("/metrics").await {
            Ok(text) => Ok(text),
            // The server may have just closed the connection.
            Err(_) => self.client().get_text("/metrics").await,
        }
    }

    /// The sum of a metric over all its label sets, or 0 if the server does not export it yet.
    pub async fn metric(&self, name: &str) -> anyhow::Result<f64> {
        let text = self.metrics().await?;
        let value = |line: &str| {
            let rest = line.strip_prefix(name)?;
            let rest = if rest.starts_with('{') { rest.split_once('}')?.1 } else { rest };
            rest.strip_prefix(' ')?.trim().parse::<f64>().ok()
        };
        Ok(text.lines().filter_map(value).sum())
    }

    /// A client that sends no tenant header.
    pub fn client(&self) -> Client {
        match &self.options.authorities {
            None => Client::new(&self.url()),
            Some(file) => {
                Client::with_ca_certificates(&self.url(), file).expect("the test's CA certificate file is readable")
            }
        }
    }

    /// A client for the given tenant. The server needs [`ServerOptions::multitenant`].
    pub fn tenant(&self, tenant: &str) -> Client {
        self.client().with_tenant(tenant)
    }

    /// The base URL of the public port.
    pub fn url(&self) -> String {
        let scheme = if self.options.authorities.is_some() { "https" } else { "http" };
        format!("{scheme}://127.0.0.1:{}", self.port)
    }

    /// The server's default data folder: `data` in its working directory.
    pub fn data_folder(&self) -> PathBuf {
        self.folder.path().join("data")
    }

    /// The process id. Fails if the server is not running.
    pub fn pid(&self) -> anyhow::Result<u32> {
        Ok(self.child.as_ref().context("the server is not running")?.id())
    }

    /// The number of files and sockets that the process has open.
    pub fn open_files(&self) -> anyhow::Result<usize> {
        Ok(std::fs::read_dir(format!("/proc/{}/fd", self.pid()?))?.count())
    }

    /// The resident memory of the process.
    pub fn memory_bytes(&self) -> anyhow::Result<u64> {
        self.status_bytes("VmRSS:")
    }

    /// The highest value that [`memory_bytes`](Self::memory_bytes) has reached.
    pub fn peak_memory_bytes(&self) -> anyhow::Result<u64> {
        self.status_bytes("VmHWM:")
    }

    /// The number of minor page faults of the process, which counts the pages of newly allocated memory that it has touched. Unlike elapsed
    /// time, this measure of work does not depend on the machine's load.
    pub fn page_faults(&self) -> anyhow::Result<u64> {
        let stat = std::fs::read_to_string(format!("/proc/{}/stat", self.pid()?))?;
        let minor_faults = stat.rsplit(')').next().and_then(|fields| fields.split_whitespace().nth(7));
        Ok(minor_faults.context("no page faults in /proc")?.parse()?)
    }

    fn status_bytes(&self, name: &str) -> anyhow::Result<u64> {
        let status = std::fs::read_to_string(format!("/proc/{}/status", self.pid()?))?;
        let line = status.lines().find_map(|line| line.strip_prefix(name)).with_context(|| name.to_owned())?;
        Ok(line.trim().trim_end_matches(" kB").trim().parse::<u64>()? * 1024)
    }

    /// The server logs of all starts, concatenated.
    pub fn log(&self) -> String {
        (1..=self.starts)
            .filter_map(|n| std::fs::read_to_string(self.folder.path().join(format!("server-{n:03}.log"))).ok())
            .collect()
    }

    /// The log lines that report a panic or have the level ERROR. A test should fail on any that it does not expect.
    pub fn logged_errors(&self) -> Vec<String> {
        let bad = |line: &&str| {
            line.contains("panicked at") || line.contains(" ERROR ") || line.contains("\"level\":\"ERROR\"")
        };
        self.log().lines().filter(bad).map(str::to_owned).collect()
    }

    /// The last lines of the log, for the message of a failure.
    pub fn log_tail(&self) -> String {
        let log = self.log();
        let lines: Vec<&str> = log.lines().collect();
        lines[lines.len().saturating_sub(40)..].join("\n")
    }

    fn child_mut(&mut self) -> anyhow::Result<&mut Child> {
        self.child.as_mut().context("the server is not running")
    }
}

impl Drop for Server {
    #[expect(clippy::print_stderr, reason = "a failing test shows what the server logged")]
    fn drop(&mut self) {
        if let Some(mut child) = self.child.take() {
            let _ = child.kill();
            let _ = child.wait();
        }
        if self.is_mounted {
            let _ = Command::new("umount").arg("-l").arg(self.data_folder()).status();
        }
        if std::thread::panicking() {
            eprintln!("the end of the server's log:\n{}", self.log_tail());
        }
    }
}

fn run(program: &str, arguments: &[&str], folder: &Path) -> anyhow::Result<()> {
    let output = Command::new(program).args(arguments).current_dir(folder).output().context(program.to_owned())?;
    ensure!(output.status.success(), "{program}: {}", String::from_utf8_lossy(&output.stderr).trim());
    Ok(())
}

/// The flags that every test server gets. Later flags can override them.
fn base_flags(port: u16, internal_port: u16) -> Vec<String> {
    vec![
        "--target=all".to_owned(),
        "--server.http-listen-address=127.0.0.1".to_owned(),
        format!("--server.http-listen-port={port}"),
        "--server.grpc-listen-address=127.0.0.1".to_owned(),
        format!("--server.grpc-listen-port={internal_port}"),
        // Most tests flush in order to read blocks. By default, the ingester would answer in their place.
        "--ingester.retain-after-commit=30s".to_owned(),
    ]
}

/// Makes the process trust a single unused CA certificate instead of those of the machine. No test needs the latter, and reading them for
/// each HTTP client takes about half of the CPU time of a short command.
fn replace_system_ca_certificates(command: &mut Command) {
    command.env("SSL_CERT_FILE", cargo_package_dir().join("testdata/unused-ca.pem")).env_remove("SSL_CERT_DIR");
}

/// A command that runs the binary under test without the CA certificates of the machine. Use it in tests that run many commands.
pub fn flamelake_command() -> anyhow::Result<Command> {
    let mut command = Command::new(binary_path()?);
    replace_system_ca_certificates(&mut command);
    Ok(command)
}

/// The folder `<target>/<profile>` of the running test.
fn profile_dir() -> anyhow::Result<PathBuf> {
    let test = std::env::current_exe()?;
    let build = test.ancestors().find(|folder| folder.ends_with("build"));
    let profile = build.and_then(Path::parent).context("the test binary is not below <target>/<profile>/build")?;
    Ok(profile.to_owned())
}

/// The folder `<target>/clients`, where `scripts/lib/install-tools.sh test` installs the SDKs and other clients.
pub fn clients_dir() -> anyhow::Result<PathBuf> {
    Ok(profile_dir()?.with_file_name("clients"))
}

/// The path of the `flamelake` binary under test.
pub fn binary_path() -> anyhow::Result<PathBuf> {
    if let Some(path) = std::env::var_os("FLAMELAKE_BIN") {
        return Ok(PathBuf::from(path));
    }
    let path = profile_dir()?.join("flamelake");
    ensure!(path.is_file(), "{} does not exist: build it with `make test`, or set FLAMELAKE_BIN", path.display());
    Ok(path)
}
