//! `flamelake scrape URL…`: fetches the profiles of running Go programs at an interval, and pushes them.
//!
//! [`program`] scrapes one program. All programs queue their profiles in one [`outbox`], so scraping continues while
//! the server is unavailable. Only this command connects to the profiled programs; the server never does.

mod targets;
mod kind;
mod increase;
mod outbox;
mod program;

use std::cell::Cell;
use std::path::PathBuf;
use std::time::Duration;

use anyhow::ensure;
use clap::Args;
use flamelake_runtime::clock::SystemClock;
use futures::future::join_all;

use self::kind::Kind;
use self::outbox::Outbox;
use self::program::{Program, Schedule};
use super::push::label;
use crate::desktop::{open_browser, wait_for_stop_signal};
use crate::exit::ErrorWithExitCode;
use crate::output::terminal::{print_to_stderr, print_to_stdout};
use crate::pprof_endpoint::Credentials;
use crate::target::Target;
use crate::time::duration;

const INTERVAL_DEFAULT: &str = "15s";
/// How long to wait for unfinished requests to the profiled programs after `--duration` has ended.
const GRACE: Duration = Duration::from_secs(5);
/// How long the command keeps trying to send queued profiles before it exits.
const DRAIN_TIMEOUT: Duration = Duration::from_secs(10);

#[derive(Debug, Args)]
#[command(after_help = "Examples:
  flamelake scrape http://localhost:6060
  flamelake scrape shop-1:6060 shop-2:6060 --label service_name=shop
  flamelake scrape --targets targets.yaml      the file is described in docs/agents.md")]
pub(crate) struct Scrape {
    /// Addresses of programs that serve net/http/pprof. Each address must lead to one process.
    #[arg(value_name = "URL", required_unless_present = "targets")]
    addresses: Vec<String>,
    /// YAML file with further programs, each with its own labels, token and CA certificate.
    #[arg(long, value_name = "FILE")]
    targets: Option<PathBuf>,
    /// Label of all series. Can be repeated. By default, service_name is the name of the program, and instance its host and port.
    #[arg(long = "label", short = 'l', value_name = "NAME=VALUE", value_parser = label)]
    labels: Vec<(String, String)>,
    /// Kinds of profile to fetch, separated by commas. Default: all kinds that the program serves.
    #[arg(long, value_delimiter = ',', ignore_case = true, value_name = "KINDS")]
    profiles: Vec<Kind>,
    /// Time between two profiles of a kind, which is also the length of a CPU profile. From 1s to 10m.
    #[arg(long, default_value = INTERVAL_DEFAULT, value_parser = duration)]
    interval: Duration,
    /// End after this time. Default: run until Ctrl-C.
    #[arg(long, value_parser = duration)]
    duration: Option<Duration>,
    #[command(flatten)]
    credentials: Credentials,
    #[command(flatten)]
    target: Target,
}

impl Scrape {
    /// Creates a scrape of these programs with the default settings.
    pub(crate) fn with_defaults(addresses: Vec<String>, credentials: Credentials, target: Target) -> Self {
        let interval = duration(INTERVAL_DEFAULT).expect("the default is a duration");
        Self {
            addresses,
            targets: None,
            labels: Vec::new(),
            profiles: Vec::new(),
            interval,
            duration: None,
            credentials,
            target,
        }
    }

    pub(crate) async fn run(self) -> anyhow::Result<()> {
        self.run_until(wait_for_stop_signal(), false).await
    }

    /// Scrapes until `stop` completes or `--duration` ends. If `opens_browser` is set, opens the first service's flame
    /// graph in a browser.
    pub(crate) async fn run_until(self, stop: impl Future<Output = ()>, opens_browser: bool) -> anyhow::Result<()> {
        let is_usual = (Duration::from_secs(1)..=Duration::from_secs(600)).contains(&self.interval);
        ensure!(is_usual, ErrorWithExitCode::Usage("--interval must be from 1s to 10m".to_owned()));
        let targets = targets::list(&self.addresses, self.targets.as_deref(), &self.labels, &self.credentials)
            .map_err(|error| ErrorWithExitCode::usage_error(format!("{error:#}")))?;
        let client = self.target.client()?;
        let kinds = Kind::ALL.into_iter().filter(|kind| self.profiles.is_empty() || self.profiles.contains(kind));
        let clock = SystemClock::shared();
        let end = self.duration.and_then(|duration| clock.monotonic().checked_add(duration));
        let schedule = Schedule { kinds: kinds.collect(), interval: self.interval, clock: clock.clone(), end };
        let outbox = Outbox::new(clock);
        let opens_browser = Cell::new(opens_browser);
        let announce = |service: &str| {
            let page = self.target.service_link(&client, service);
            // Ignore print errors, so that a closed standard output does not stop the scraping.
            let _ = print_to_stdout(&format!("flame graph of {service}: {page}\n"));
            if opens_browser.take() {
                open_browser(&page);
            }
        };
        let mut sending = std::pin::pin!(outbox.send_forever(&client, announce));
        let programs = join_all(targets.into_iter().map(|target| Program::scrape(target, &schedule, &outbox)));
        let is_stopped = tokio::select! {
            () = stop => true,
            _ = programs => false,
            () = schedule.clock.sleep(self.duration.unwrap_or_default().saturating_add(GRACE)), if end.is_some() => false,
            error = &mut sending => return Err(error),
        };
        tokio::select! {
            _ = tokio::time::timeout(DRAIN_TIMEOUT, outbox.wait_until_empty()) => {}
            () = wait_for_stop_signal() => {}
            error = &mut sending => return Err(error),
        }
        let (stored, lost) = outbox.counts();
        print_to_stderr(&format!("profiles stored: {stored}, not stored: {lost}"));
        ensure!(
            lost == 0 || is_stopped,
            "some profiles were not stored: the server rejected them or could not be reached"
        );
        ensure!(
            stored > 0 || is_stopped,
            "no target returned a profile: check that the programs run and serve net/http/pprof"
        );
        Ok(())
    }
}
