//! `flamelake release`: shows whether the server found a regression in a release. Its exit code can fail a CI pipeline.

use std::time::Duration;

use anyhow::{Context as _, bail};
use clap::{Args, ValueEnum};
use flamelake_client::findings::FindingsRequest;
use flamelake_client::{CallError, Client};
use flamelake_config::format_duration;
use flamelake_detection::finding::{self, ReleaseVerdict};
use flamelake_runtime::clock::SystemClock;

use crate::exit::ErrorWithExitCode;
use crate::output::findings::release;
use crate::output::terminal::{Screen, print_drawn, print_to_stderr, print_to_stdout};
use crate::target::Target;
use crate::time::{Zone, duration};

#[derive(Debug, Args)]
#[command(after_help = "Examples:
  flamelake release shop                 list the releases of a service
  flamelake release shop 1.4.2 --wait --output markdown > comment.md

Exit codes with a version: 0 pass, 4 fail, 3 not judged or still pending")]
pub(crate) struct Release {
    /// Name of the service.
    service: String,
    /// Value of the service's version label. Without it, all releases of the service are listed.
    version: Option<String>,
    /// Wait until the server has judged the release, which usually takes 70 to 90 minutes from its first profile.
    #[arg(long, requires = "version")]
    wait: bool,
    /// Maximum time that --wait waits for the verdict.
    #[arg(long, default_value = "3h", value_name = "DURATION", value_parser = duration, requires = "wait")]
    timeout: Duration,
    /// How often --wait queries the server.
    #[arg(long, default_value = "30s", value_name = "DURATION", value_parser = duration, requires = "wait")]
    interval: Duration,
    /// Output format.
    #[arg(
        long,
        value_enum,
        ignore_case = true,
        default_value_t,
        value_name = "FORMAT",
        requires_if("markdown", "version")
    )]
    output: ReleaseFormat,
    #[command(flatten)]
    target: Target,
}

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, ValueEnum)]
enum ReleaseFormat {
    /// Text for the terminal.
    #[default]
    Table,
    /// The release as one object. Without a version, the server's whole list.
    Json,
    /// A comment for a pull request.
    Markdown,
}

impl Release {
    pub(crate) async fn run(self) -> anyhow::Result<()> {
        let client = self.target.client()?;
        let screen = Screen::for_stdout();
        // Reject empty arguments. They usually come from an unset CI variable, and would make the command list releases
        // and always succeed.
        if self.service.trim().is_empty() || self.version.as_ref().is_some_and(|version| version.trim().is_empty()) {
            bail!(ErrorWithExitCode::Usage("the service and version arguments must not be empty".to_owned()));
        }
        let Some(version) = &self.version else { return self.list(&client, &screen).await };
        let found = self.await_verdict(&client, version).await?;
        match self.output {
            ReleaseFormat::Table => {
                let link = |one| format!("  {}\n", self.target.finding_link(&client, one));
                let link = found.finding.as_ref().map(link).unwrap_or_default();
                let prices = self.price_note(&client, std::slice::from_ref(&found), &screen).await?;
                print_drawn(&(release(&found, Zone::local(), &screen) + &link + &prices))?;
            }
            ReleaseFormat::Json => print_to_stdout(&(serde_json::to_string_pretty(&found)? + "\n"))?,
            ReleaseFormat::Markdown => print_to_stdout(&format!("{}\n", found.markdown.trim_end()))?,
        }
        let name = format!("{} {version}", self.service);
        match found.verdict {
            ReleaseVerdict::Pass => Ok(()),
            ReleaseVerdict::Fail => bail!(ErrorWithExitCode::Check(format!("the release {name} has a regression"))),
            ReleaseVerdict::NotJudged => bail!(ErrorWithExitCode::Empty(format!(
                "the release {name} was not judged: the server could not check it for regressions"
            ))),
            ReleaseVerdict::Pending if self.wait => {
                bail!(ErrorWithExitCode::Empty(format!(
                    "the release {name} was not judged within --timeout {}: the server is still checking it for regressions",
                    format_duration(self.timeout)
                )))
            }
            ReleaseVerdict::Pending => {
                bail!(ErrorWithExitCode::Empty(format!(
                    "the release {name} has no verdict yet on whether it has a regression: add --wait to wait for it"
                )))
            }
        }
    }

    async fn list(&self, client: &Client, screen: &Screen) -> anyhow::Result<()> {
        let list = client.fetch_releases(&self.service, None).await?;
        if self.output == ReleaseFormat::Json {
            return print_to_stdout(&(serde_json::to_string_pretty(&list)? + "\n"));
        }
        if list.releases.is_empty() {
            print_to_stderr(&format!(
                "flamelake: the server has seen no release of {}: check its name and its version label",
                self.service
            ));
        }
        let shown = list.releases.iter().filter(|one| !one.is_first_version || list.releases.len() == 1);
        let mut text: String = shown.map(|one| release(one, Zone::local(), screen)).collect();
        if list.total > list.releases.len() {
            text += &screen.more_rows(list.total - list.releases.len());
        }
        print_drawn(&(text + &self.price_note(client, &list.releases, screen).await?))
    }

    /// Returns the line that states the assumed resource prices, or an empty string if no release has a cost estimate.
    async fn price_note(
        &self,
        client: &Client,
        releases: &[finding::Release],
        screen: &Screen,
    ) -> anyhow::Result<String> {
        if releases.iter().all(|one| one.finding.as_ref().is_none_or(|finding| finding.cost_per_year.is_none())) {
            return Ok(String::new());
        }
        let request = FindingsRequest { service: self.service.clone(), ..FindingsRequest::default() };
        Ok(screen.paragraph(&client.list_findings(&request).await?.price_note, 0))
    }

    /// Fetches the release. With `--wait`, polls until it has a verdict or the timeout expires.
    async fn await_verdict(&self, client: &Client, version: &str) -> anyhow::Result<finding::Release> {
        let fetch = async || -> Result<finding::Release, CallError> {
            let list = client.fetch_releases(&self.service, Some(version)).await?;
            Ok(list
                .releases
                .into_iter()
                .next()
                .context("the server's response does not contain the requested release")?)
        };
        let clock = SystemClock::shared();
        let mut told = String::new();
        let start_ns = clock.unix_nanos();
        // Do not retry the first request, so that a wrong address or token fails at once. Later requests are retried, so that `--wait`
        // survives a server restart.
        let mut latest: Result<_, CallError> = Ok(fetch().await?);
        loop {
            let left = self.timeout.saturating_sub(Duration::from_nanos((clock.unix_nanos() - start_ns).max(0) as u64));
            let state = match &latest {
                _ if !self.wait || left.is_zero() => return Ok(latest?),
                Ok(found) if found.verdict == ReleaseVerdict::Pending => found.reason.clone(),
                Err(error) if error.is_transient() || matches!(error, CallError::Other(_)) => error.to_string(),
                _ => return Ok(latest?),
            };
            if state != told {
                print_to_stderr(&format!("waiting: {state}"));
                told = state;
            }
            clock.sleep(self.interval.min(left)).await;
            latest = fetch().await;
        }
    }
}
