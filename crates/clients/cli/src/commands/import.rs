//! `flamelake import`: copies profiles from another server that supports the Pyroscope API, such as Grafana Pyroscope.
//!
//! The source server only returns merged profiles, so each series is fetched in time steps. Each step of a process
//! becomes one profile, with the time of the step's first push and the total duration of its pushes. Values such as CPU
//! time are summed, and values such as memory in use are averaged. Span IDs and individual profiles are not available
//! through that API.
//!
//! A state file records the progress, so that an interrupted import continues where it stopped.

mod plan;
mod progress_file;
mod cadence;
mod source;
mod join;
mod job;

use std::path::{Path, PathBuf};
use std::time::Duration;

use anyhow::{Context as _, bail};
use clap::Args;
use flamelake_config::{Secret, mask_url_credentials, parse_duration};
use indicatif::{ProgressBar, ProgressStyle};
use serde_json::Value;

use self::job::Job;
use self::plan::units;
use self::progress_file::ProgressFile;
use self::source::Source;
use crate::output::terminal::{print_to_stderr, print_to_stdout};
use crate::state_folder::user_state_folder;
use crate::target::Target;
use crate::target::secret;
use crate::target::secret_or_file;
use crate::time::range;

/// The state file of earlier releases, in the current folder. It is still used if it belongs to the same import.
const LEGACY_STATE_FILE: &str = "flamelake-import.jsonl";

#[derive(Debug, Args)]
pub(crate) struct Import {
    /// Address of the source server.
    #[arg(long, value_name = "URL")]
    source: String,
    /// Tenant on the source server.
    #[arg(long, value_name = "TENANT")]
    source_tenant: Option<String>,
    /// User for basic authentication at the source server.
    #[arg(long, value_name = "USER")]
    source_user: Option<String>,
    /// Password of --source-user. Prefer the environment variable, because other users of this machine can see command lines.
    #[arg(long, env = "FLAMELAKE_SOURCE_PASSWORD", hide_env_values = true, value_parser = secret)]
    source_password: Option<Secret>,
    /// File that contains the password.
    #[arg(long, env = "FLAMELAKE_SOURCE_PASSWORD_FILE", value_name = "FILE")]
    source_password_file: Option<PathBuf>,
    /// Series to import: {namespace="shop"}.
    #[arg(long, short = 'q', default_value = "{}", value_name = "SELECTOR")]
    query: String,
    /// Start of the range: 7d, 2026-11-22T15:00:00Z or Unix seconds. Rounded down to a multiple of --step.
    #[arg(long, allow_hyphen_values = true)]
    from: String,
    /// End of the range, in the same formats. A step that ends later is left for the next run.
    #[arg(long, default_value = "now", allow_hyphen_values = true)]
    until: String,
    /// Length of the time steps in which profiles are copied. The profiles of one process and type within a step are merged into one.
    #[arg(long, default_value = "1m", value_parser = step)]
    step: Duration,
    /// Maximum number of requests to the source server at the same time.
    #[arg(long, default_value_t = 4, value_name = "N")]
    parallel: usize,
    /// File that records which time steps are imported, so that a repeated import continues and counts nothing twice. Default: a file in
    /// ~/.local/state/flamelake for each pair of source and target server. If the current folder has a flamelake-import.jsonl of the same
    /// import, that file is used instead.
    #[arg(long, value_name = "FILE")]
    state: Option<PathBuf>,
    #[command(flatten)]
    target: Target,
}

/// Parses `--step`, which must be a whole number of seconds, at least 1. Shorter steps would not be useful, because the purpose of a step
/// is to merge many profiles into one.
fn step(text: &str) -> Result<Duration, String> {
    let whole = |step: &Duration| step.as_secs() > 0 && step.subsec_nanos() == 0;
    parse_duration(text)
        .filter(whole)
        .ok_or_else(|| "expected a duration in whole seconds, such as 15s or 1m".to_owned())
}

impl Import {
    pub(crate) async fn run(self) -> anyhow::Result<()> {
        let step_ms = i64::try_from(self.step.as_millis())
            .context("the duration in --step is too large: use one such as 15s or 1m")?;
        let [start, end] = range("", &self.from, &self.until)?;
        // Round the start down to a multiple of `--step`. A repeated import with another `--from` then divides time at the same boundaries.
        let start = start - start.rem_euclid(step_ms);
        let what = serde_json::json!({
            "source": self.source, "tenant": self.source_tenant, "query": self.query, "step_ms": step_ms,
            "target": self.target.url, "target_tenant": self.target.tenant,
        });
        let done = self.progress(what)?;
        let source = Target { url: self.source.clone(), tenant: self.source_tenant.clone(), ..Target::default() };
        let mut source = source.client()?;
        let password =
            secret_or_file(self.source_password, self.source_password_file.as_deref(), "--source-password-file")?;
        if let Some(user) = self.source_user {
            let password = password.context("--source-user requires --source-password or --source-password-file")?;
            source = source.with_basic_auth(user, password);
        }
        let target = self.target.client()?;
        let parallel = self.parallel.max(1);
        let source = Source::new(source, parallel);
        let units = units(source.series(&self.query, [start, end]).await?)?;
        let Some(first) = units.first() else {
            bail!(
                "nothing was imported: the source server {} has no profiles between {} and {} that match the selector {}. Check `--from`, `--until`, `--query` and `--source-tenant`",
                self.source,
                self.from,
                self.until,
                self.query
            );
        };
        let has_readings = source.has_readings(first, end).await;
        if !has_readings {
            print_to_stderr(
                "The source server does not report durations. Rates assume that each profile lasted until the next one of its process.",
            );
        }
        let job = Job { source, has_readings, target, parallel, step_ms, range: [start, end], done, bar: bar() };
        let stored = job.run(&units).await?;
        print_to_stdout(&format!("imported {stored} profiles of {} series and types\n", units.len()))
    }
}

impl Import {
    /// Opens the file that records the progress of the import. By default, the file is in the user's state folder, so an interrupted import
    /// can be continued from any working folder. `what` holds the arguments that identify the import.
    fn progress(&self, mut what: Value) -> anyhow::Result<ProgressFile> {
        if let Some(file) = &self.state {
            return ProgressFile::open(file, &what);
        }
        let here = Path::new(LEGACY_STATE_FILE);
        if here.is_file()
            && let Ok(file) = ProgressFile::open(here, &what)
        {
            return Ok(file);
        }
        let Some(folder) = user_state_folder() else { return ProgressFile::open(here, &what) };
        std::fs::create_dir_all(&folder).with_context(|| format!("cannot create {}", folder.display()))?;
        let file = folder.join(self.state_name());
        // The progress file stores the import's arguments, and rejects an import with different ones. Leave the selector out of them:
        // progress is recorded per series, so imports with different selectors can share the file.
        what.as_object_mut().and_then(|what| what.remove("query"));
        ProgressFile::open(&file, &what)
    }

    fn state_name(&self) -> String {
        let place = |url: &str, tenant: &Option<String>| {
            let url = mask_url_credentials(url);
            let url = url.split_once("://").map_or(url.as_str(), |(_, host)| host).trim_end_matches('/');
            tenant.iter().fold(url.to_owned(), |place, tenant| place + "@" + tenant)
        };
        let name = format!(
            "import-{}-to-{}.jsonl",
            place(&self.source, &self.source_tenant),
            place(&self.target.url, &self.target.tenant)
        );
        name.chars().map(|c| if c.is_ascii_alphanumeric() || "-_.@".contains(c) { c } else { '_' }).collect()
    }
}

fn bar() -> ProgressBar {
    let style = ProgressStyle::with_template("{bar:40} {percent}% of steps, {per_sec}, {eta} left")
        .unwrap_or_else(|_| ProgressStyle::default_bar());
    ProgressBar::new(0).with_style(style)
}

#[cfg(test)]
mod tests {
    use clap::Parser;

    use super::*;

    #[derive(Debug, Parser)]
    struct Line {
        #[command(flatten)]
        import: Import,
    }

    #[test]
    fn the_state_is_named_after_both_servers() {
        let name = |arguments: &[&str]| {
            let all = [&["import", "--from", "now-1h"], arguments].concat();
            Line::parse_from(all).import.state_name()
        };
        let to = ["--url", "https://b/x", "--tenant", "t/u"];
        let one = name(&[&["--source", "http://a:4040/"][..], &to].concat());
        assert_eq!(one, "import-a_4040-to-b_x@t_u.jsonl");
        assert_eq!(name(&[&["--source", "http://a:4040", "-q", "{a=\"b\"}"][..], &to].concat()), one);
        assert!(!name(&[&["--source", "http://user:secret@a"][..], &to].concat()).contains("secret"));
    }
}
