//! The system under test: a server with tenants and tokens, its backup folders, and helpers that send commands and requests to it.

use std::path::PathBuf;

use anyhow::{Context as _, ensure};
use flamelake_integration_tests::answers::TimeRange;
use flamelake_integration_tests::faults::none_if_not_found;
use flamelake_integration_tests::server::flamelake_command;
use flamelake_integration_tests::{Client, Server, ServerOptions, now_ns};
use serde_json::Value;

use super::model::{Name, Selection};

pub(super) const DAY_MS: i64 = 86_400_000;
pub(super) const HALF_HOUR_MS: i64 = 1_800_000;

/// Flags that shorten the grace periods and delays from days or hours to a few seconds.
const FLAGS: [&str; 10] = [
    "auth.require-created-tenants=true",
    "validation.reject-older-than=0",
    "findings.enabled=false",
    "log.flush-interval=1ms",
    "compactor.retention-grace=0s",
    "compactor.cleanup-interval=300ms",
    "compactor.compaction-interval=300ms",
    "catalog.delete-delay=1s",
    "catalog.orphan-grace=4s",
    "catalog.upgrade-delay=0s",
];

/// A running server with its tokens and backup folders.
pub(super) struct Installation {
    pub(super) server: Server,
    /// Every token that was ever created. The model refers to a token by its index in this list.
    pub(super) tokens: Vec<Token>,
    /// The end time of each backup of all tenants, in Unix milliseconds.
    pub(super) backups_ms: Vec<i64>,
    /// How often the profiles of a push were flushed.
    pub(super) flushes: u64,
    /// The ids of the blocks that the story has damaged. The server may log errors about them.
    pub(super) damaged_blocks: Vec<String>,
    /// The start of the day from which profile ages are counted. It stays the same if midnight passes during the test.
    today_ms: i64,
    operator: String,
    folder: tempfile::TempDir,
}

/// A request token that was created for a tenant.
#[derive(Debug)]
pub(super) struct Token {
    pub(super) tenant: Name,
    pub(super) name: String,
    pub(super) secret: String,
}

/// One of the folders that backups are written to.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum BackupFolder {
    /// The folder for backups of all tenants.
    AllTenants,
    /// The folder for backups of only the tenants that the command lists.
    ListedTenants,
    /// The folder for backups of the tenants that exist only for a mistaken delete.
    Visitors,
}

/// The exit code and the output of a command.
#[derive(Debug)]
pub(super) struct CommandOutput {
    pub(super) code: Option<i32>,
    pub(super) stdout: String,
    pub(super) stderr: String,
}

impl CommandOutput {
    /// Returns stdout if the command exited with 0, and an error otherwise.
    pub(super) fn expect_success(self) -> anyhow::Result<String> {
        ensure!(self.code == Some(0), "the command failed: {self:?}");
        Ok(self.stdout)
    }
}

async fn run(words: &str, flags: &[String], token: &str) -> anyhow::Result<CommandOutput> {
    let mut command = tokio::process::Command::from(flamelake_command()?);
    let output = command.args(words.split_whitespace()).args(flags).env("FLAMELAKE_TOKEN", token).output().await?;
    let [stdout, stderr] = [output.stdout, output.stderr].map(|bytes| String::from_utf8_lossy(&bytes).into_owned());
    Ok(CommandOutput { code: output.status.code(), stdout, stderr })
}

pub(super) async fn get_json(client: &Client, path: &str) -> anyhow::Result<Value> {
    let text = client.get_text(path).await?;
    serde_json::from_str(&text).with_context(|| format!("{path}: {text}"))
}

impl Installation {
    pub(super) async fn start(has_size_limit: bool) -> anyhow::Result<Self> {
        let folder = tempfile::tempdir()?;
        let printed =
            run("token --for * --right admin,push,query,delete --name operator", &[], "").await?.expect_success()?;
        let (operator, line) = printed.lines().next().zip(printed.lines().last()).context("a token and its line")?;
        let file = folder.path().join("tokens");
        std::fs::write(&file, line)?;
        let options = ServerOptions::new()
            .multitenant()
            .high_rate_limits()
            .flags(FLAGS)
            // The story lists what can still be read before it repairs a block.
            .flag("querier.partial-results=true")
            .flags(has_size_limit.then_some(super::history::SIZE_FLAG));
        let server = Server::start(options.flag(&format!("auth.tokens-file={}", file.display()))).await?;
        let today_ms = now_ns() / 1_000_000 / DAY_MS * DAY_MS;
        Ok(Self {
            server,
            tokens: Vec::new(),
            backups_ms: Vec::new(),
            flushes: 0,
            damaged_blocks: Vec::new(),
            today_ms,
            operator: operator.to_owned(),
            folder,
        })
    }

    /// Runs `flamelake admin WORDS` against the server.
    pub(super) async fn admin(&self, words: &str) -> anyhow::Result<CommandOutput> {
        self.admin_with(&self.operator, words).await
    }

    /// Runs `flamelake admin WORDS` against the server, authenticated with `token`.
    pub(super) async fn admin_with(&self, token: &str, words: &str) -> anyhow::Result<CommandOutput> {
        run(&format!("admin {words}"), &[format!("--url={}", self.server.url())], token).await
    }

    /// Runs `flamelake admin WORDS` on the storage and one of its backups.
    pub(super) async fn admin_on_backup(&self, place: BackupFolder, words: &str) -> anyhow::Result<CommandOutput> {
        run(&format!("admin {words}"), &self.list_place_flags(place), "").await
    }

    /// Runs a backup or a restore that aborts after `writes` writes to its destination, unless it finishes before that.
    pub(super) async fn run_interrupted(&self, place: BackupFolder, words: &str, writes: u32) -> anyhow::Result<()> {
        let faults = self
            .write_file("faults.yaml", &format!("testing: {{storage-faults: 'write * abort-after nth:{writes}'}}"))?;
        let side = if words.starts_with("backup") { "backup." } else { "" };
        self.admin_on_backup(place, &format!("{words} --{side}config.file={}", faults.display())).await?;
        // Delete the leases of the aborted run, because the next run would otherwise wait until they expire.
        for leases in ["running", "removing", "reading"] {
            none_if_not_found(std::fs::remove_dir_all(self.backup_path(place).join(leases)))?;
        }
        Ok(())
    }

    fn list_place_flags(&self, place: BackupFolder) -> [String; 2] {
        let flag = |side: &str, folder: PathBuf| format!("--{side}.filesystem.dir={}", folder.display());
        [flag("storage", self.server.data_folder()), flag("backup", self.backup_path(place))]
    }

    pub(super) fn backup_path(&self, place: BackupFolder) -> PathBuf {
        self.folder.path().join(format!("{place:?}"))
    }

    pub(super) fn write_file(&self, name: &str, content: &str) -> anyhow::Result<PathBuf> {
        let file = self.folder.path().join(name);
        std::fs::write(&file, content)?;
        Ok(file)
    }

    /// Runs `flamelake admin WORDS` directly on the server's data folder.
    pub(super) async fn admin_on_storage(&self, words: &str) -> anyhow::Result<CommandOutput> {
        run(
            &format!("admin {words}"),
            &[format!("--storage.filesystem.dir={}", self.server.data_folder().display())],
            "",
        )
        .await
    }

    /// Returns a client that sends the operator's token.
    pub(super) fn operator(&self) -> Client {
        self.server.client().with_authorization(&format!("Bearer {}", self.operator))
    }

    /// Returns a client that sends the operator's token and the given tenant.
    pub(super) fn as_tenant(&self, name: &str) -> Client {
        self.operator().with_tenant(name)
    }

    /// Returns the start of the hour that contains all test profiles of this age, in Unix milliseconds.
    pub(super) fn hour_ms(&self, age_days: i64) -> i64 {
        self.today_ms - age_days * DAY_MS + DAY_MS / 2
    }

    pub(super) fn age_days(&self, time_ms: i64) -> i64 {
        self.today_ms / DAY_MS - time_ms / DAY_MS
    }

    /// Returns a time range that covers the profiles of all ages.
    pub(super) fn all_time(&self) -> TimeRange {
        TimeRange { start_ms: self.today_ms - 60 * DAY_MS, end_ms: self.today_ms }
    }

    /// Converts a selection to a label selector and a time range.
    pub(super) fn to_query(&self, selection: Selection) -> (String, TimeRange) {
        match selection {
            Selection::Service(service) => (format!(r#"{{service_name="{service}"}}"#), self.all_time()),
            Selection::Pod(pod) => (format!(r#"{{pod="{pod}"}}"#), self.all_time()),
            Selection::HalfHour(age_days) => {
                let start_ms = self.hour_ms(age_days);
                ("{}".to_owned(), TimeRange { start_ms, end_ms: start_ms + HALF_HOUR_MS })
            }
        }
    }
}
