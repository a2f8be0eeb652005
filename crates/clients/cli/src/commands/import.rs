//! `flamelake import`: copies profiles from another server that supports the Pyroscope API, such as Grafana Pyroscope.
//!
//! The source server only returns merged profiles, so each series is fetched step by step. Each step with data becomes one profile, stored
//! at the end of the step. Sums over whole steps are preserved. Finer timestamps, span IDs and exemplars are not available through that
//! API.
//!
//! A state file records the progress, so that an interrupted import continues where it stopped.

mod plan;
mod progress_file;

use std::path::{Path, PathBuf};
use std::time::Duration;

use anyhow::{Context as _, bail};
use clap::Args;
use flamelake_api::google::v1::Profile;
use flamelake_api::push::v1::PushRequest;
use flamelake_api::querier::v1::{
    SelectMergeProfileRequest, SelectSeriesRequest, SelectSeriesResponse, SeriesRequest, SeriesResponse,
};
use flamelake_client::push;
use flamelake_client::query::QUERIER;
use flamelake_client::{Client, retry_transient};
use flamelake_config::{Secret, parse_duration, without_passwords};
use futures::{StreamExt as _, TryStreamExt as _, stream};
use indicatif::{ProgressBar, ProgressStyle};
use prost::Message;
use serde_json::Value;
use uuid::Uuid;

use self::plan::{Unit, units, windows};
use self::progress_file::ProgressFile;
use crate::output::terminal::print;
use crate::state_folder::user_state_folder;
use crate::target::Target;
use crate::target::secret;
use crate::target::secret_or_file;
use crate::time::range;

/// Maximum number of points in one request to the source server.
const POINTS_MAX: usize = 1000;
/// Maximum range of one request to the source server, which matches the default limit of servers.
const RANGE_MAX_MS: i64 = 24 * 3600 * 1000;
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
    /// Password of that user. Prefer the variable: other users can see command lines.
    #[arg(long, env = "FLAMELAKE_SOURCE_PASSWORD", hide_env_values = true, value_parser = secret)]
    source_password: Option<Secret>,
    /// File that contains the password.
    #[arg(long, env = "FLAMELAKE_SOURCE_PASSWORD_FILE", value_name = "FILE")]
    source_password_file: Option<PathBuf>,
    /// Series to import: {namespace="shop"}.
    #[arg(long, short = 'q', default_value = "{}", value_name = "SELECTOR")]
    query: String,
    /// Start of the range: 7d, 2026-11-22T15:00:00Z or Unix seconds. Rounded down to a whole step.
    #[arg(long, allow_hyphen_values = true)]
    from: String,
    /// End of the range, in the same formats. A step that ends later is left for the next run.
    #[arg(long, default_value = "now", allow_hyphen_values = true)]
    until: String,
    /// Length of a step. Each series gets one merged profile per step.
    #[arg(long, default_value = "1m", value_parser = step)]
    step: Duration,
    /// Number of series to fetch at the same time.
    #[arg(long, default_value_t = 4, value_name = "N")]
    parallel: usize,
    /// File that records which steps are imported, so that a repeated import continues and counts nothing twice. Default: one file
    /// for each pair of source and target in ~/.local/state/flamelake, or flamelake-import.jsonl in this folder if it belongs to the
    /// same import.
    #[arg(long, value_name = "FILE")]
    state: Option<PathBuf>,
    #[command(flatten)]
    target: Target,
}

/// Parses a step of whole seconds. Responses have only millisecond precision, and the purpose of steps is to produce fewer profiles.
fn step(text: &str) -> Result<Duration, String> {
    let whole = |step: &Duration| step.as_secs() > 0 && step.subsec_nanos() == 0;
    parse_duration(text).filter(whole).ok_or_else(|| "write whole seconds: 15s or 1m".to_owned())
}

/// A running import.
struct Job {
    source: Client,
    target: Client,
    step_ms: i64,
    start: i64,
    end: i64,
    done: ProgressFile,
    bar: ProgressBar,
}

impl Import {
    pub(crate) async fn run(self) -> anyhow::Result<()> {
        let step_ms = i64::try_from(self.step.as_millis()).context("--step is too long")?;
        let [start, end] = range("", &self.from, &self.until)?;
        // Align the steps to multiples of their length. Otherwise, a second run with another start would cut different steps.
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
        let job = Job { source, target, step_ms, start, end, done, bar: bar() };
        let units = job.units(&self.query).await?;
        if units.is_empty() {
            bail!("{} has no profiles from {} to {} for {}", self.source, self.from, self.until, self.query);
        }
        let points = |(first, last): (i64, i64)| ((last - first) / step_ms + 1).unsigned_abs();
        let steps: u64 = job.windows().map(points).sum();
        job.bar.set_length(units.len() as u64 * steps);
        let work = stream::iter(&units).map(|unit| job.import(unit)).buffer_unordered(self.parallel.max(1));
        let stored: u64 = work.try_fold(0, |sum, stored| async move { Ok(sum + stored) }).await?;
        job.bar.finish_and_clear();
        print(&format!("imported {stored} profiles of {} series and types\n", units.len()))
    }
}

impl Import {
    /// Opens the state file, so that this run continues earlier runs from any folder. `what` identifies the import.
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
        std::fs::create_dir_all(&folder).with_context(|| format!("create {}", folder.display()))?;
        let file = folder.join(self.state_name());
        // Progress is recorded per series, so an import with another selector can share the file.
        what.as_object_mut().and_then(|what| what.remove("query"));
        ProgressFile::open(&file, &what)
    }

    fn state_name(&self) -> String {
        let place = |url: &str, tenant: &Option<String>| {
            let url = without_passwords(url);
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

impl Job {
    /// Lists every combination of series and profile type on the source server.
    async fn units(&self, query: &str) -> anyhow::Result<Vec<Unit>> {
        let mut sets = Vec::new();
        let mut start = self.start;
        while start <= self.end {
            let end = self.end.min(start.saturating_add(RANGE_MAX_MS - 1));
            let request = SeriesRequest { matchers: vec![query.to_owned()], label_names: Vec::new(), start, end };
            let answer: SeriesResponse = call(&self.source, &format!("{QUERIER}/Series"), &request).await?;
            sets.extend(answer.labels_set);
            start = end + 1;
        }
        units(sets)
    }

    /// Splits the range into windows that each fit into one request.
    fn windows(&self) -> impl Iterator<Item = (i64, i64)> + use<> {
        let points_of_range = usize::try_from(RANGE_MAX_MS / self.step_ms).unwrap_or(POINTS_MAX);
        windows(self.start, self.end, self.step_ms, points_of_range.clamp(1, POINTS_MAX))
    }

    /// Copies one unit step by step, and returns the number of profiles stored.
    async fn import(&self, unit: &Unit) -> anyhow::Result<u64> {
        let mut stored = 0;
        for window in self.windows() {
            for at in self.steps_with_data(unit, window).await? {
                if self.done.is_done(unit, at) {
                    continue;
                }
                // An earlier run may have been killed after its push but before it recorded the result, so check the target.
                if !(self.done.is_begun(unit, at) && self.is_stored(unit, at).await?) {
                    self.done.begin(unit, at)?;
                    self.copy(unit, at).await.with_context(|| format!("{unit} at {}", crate::time::show(at)))?;
                    stored += 1;
                }
                self.done.finish(unit, at)?;
            }
            self.bar.inc(((window.1 - window.0) / self.step_ms + 1).unsigned_abs());
        }
        Ok(stored)
    }

    async fn steps_with_data(&self, unit: &Unit, window: (i64, i64)) -> anyhow::Result<Vec<i64>> {
        Ok(self.points(&self.source, unit, window).await?.into_iter().map(|(at, _)| at).collect())
    }

    async fn is_stored(&self, unit: &Unit, at: i64) -> anyhow::Result<bool> {
        Ok(!self.points(&self.target, unit, (at, at)).await?.is_empty())
    }

    /// Returns the end time and the sum of each step that has data.
    async fn points(&self, server: &Client, unit: &Unit, (start, end): (i64, i64)) -> anyhow::Result<Vec<(i64, f64)>> {
        let request = SelectSeriesRequest {
            profile_type_id: unit.profile_type.clone(),
            label_selector: unit.selector(),
            start,
            end,
            step: self.step_ms as f64 / 1000.0,
            ..SelectSeriesRequest::default()
        };
        let answer: SelectSeriesResponse = call(server, &format!("{QUERIER}/SelectSeries"), &request).await?;
        let points = answer.series.into_iter().flat_map(|series| series.points);
        // The response can include the point of the step before the first one.
        Ok(points.map(|point| (point.timestamp, point.value)).filter(|(at, _)| (start..=end).contains(at)).collect())
    }

    /// Copies the merged profile of the interval `(at - step, at]`, and stores it at `at`.
    async fn copy(&self, unit: &Unit, at: i64) -> anyhow::Result<()> {
        let request = SelectMergeProfileRequest {
            profile_type_id: unit.profile_type.clone(),
            label_selector: unit.selector(),
            start: at - self.step_ms + 1,
            end: at,
            ..SelectMergeProfileRequest::default()
        };
        let merged: Profile = call(&self.source, &format!("{QUERIER}/SelectMergeProfile"), &request).await?;
        let profile = unit.restore(merged, at.saturating_mul(1_000_000))?;
        let request =
            PushRequest { series: vec![push::series(unit.push_labels(), profile.encode_to_vec(), Uuid::new_v4())] };
        let pushed = retry_transient(async || self.target.push(&request).await).await;
        pushed.map_err(|error| match error.to_string() {
            text if text.contains("too old") || text.contains("window") => anyhow::Error::from(error).context(
                "the target server rejects old profiles: set reject_older_than: 0 for the tenant during the import",
            ),
            _ => error.into(),
        })
    }
}

/// Calls a method, and retries transient errors.
async fn call<Answer: Message + Default>(
    server: &Client,
    method: &str,
    request: &impl Message,
) -> anyhow::Result<Answer> {
    Ok(retry_transient(async || server.call(method, request).await).await?)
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
