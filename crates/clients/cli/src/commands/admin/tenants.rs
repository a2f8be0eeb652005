//! `flamelake admin tenants`: creates, lists, changes, suspends and removes tenants.

use std::collections::BTreeMap;
use std::time::Duration;

use anyhow::{Context as _, bail};
use axum::http::Method;
use clap::{Args, Subcommand};
use flamelake_config::format_duration;
use flamelake_runtime::Backoff;
use flamelake_runtime::clock::SystemClock;
use flamelake_wire::admin::{TenantDetails, TenantPatch, TenantState};
use serde::Deserialize as _;
use serde_json::{Value, json};

use super::api::{Api, ApiArgs};
use crate::exit::ErrorWithExitCode;
use crate::output::rows::CliOutputFormat;
use crate::output::terminal::{print_to_stderr, print_to_stdout};
use crate::time;

const COLUMNS: [&str; 12] = [
    "tenant",
    "state",
    "stored_bytes",
    "max_stored_bytes",
    "profiles_today",
    "refused_today",
    "queries_today",
    "title",
    "refused_now",
    "plan",
    "quota_used_bytes",
    "monthly_quota_bytes",
];
/// The shortest grace period that is accepted without `--yes`. A shorter one leaves too little time to notice a
/// mistake.
const UNCONFIRMED_GRACE_MIN: Duration = Duration::from_secs(3600);
/// Stop waiting after this many consecutive failed polls.
const FAILURES_MAX: u32 = 60;

#[derive(Debug, Args)]
#[command(after_help = "Examples:
  flamelake admin tenants create acme --title 'Acme Ltd' retention_period=90d
  flamelake admin tenants set acme ingestion_rate_mb=20 max_stored_bytes=50GiB")]
pub(crate) struct Tenants {
    #[command(subcommand)]
    command: Option<Command>,
    #[command(flatten)]
    api: ApiArgs,
}

#[derive(Debug, Subcommand)]
enum Command {
    /// List all tenants with today's usage.
    List,
    /// Show a tenant, and where each of its limits comes from.
    Show(Named),
    /// Create a tenant. If it already exists, update the given settings.
    Create(Settings),
    /// Set limits, the plan or the title of a tenant.
    Set(Settings),
    /// Refuse the pushes and queries of a tenant. Its data stays.
    Suspend(Named),
    /// Undo the removal of a tenant during its grace period. If the tenant is not being removed, end its suspension.
    Resume(Named),
    /// Refuse the requests of a tenant now, and erase all its data after a grace period.
    Remove(Remove),
}

#[derive(Debug, Args)]
struct Named {
    /// ID of the tenant.
    name: String,
}

#[derive(Debug, Args)]
struct Settings {
    /// ID of the tenant.
    name: String,
    /// Limits to set, such as retention_period=90d.
    #[arg(value_name = "LIMIT=VALUE")]
    limits: Vec<String>,
    /// Reset a limit to its value in the plan or in runtime-config.file, or else to its default. Can be repeated.
    #[arg(long, value_name = "LIMIT")]
    unset: Vec<String>,
    /// Display name of the tenant.
    #[arg(long)]
    title: Option<String>,
    /// Plan whose limits apply to the tenant. An empty name takes the plan away.
    #[arg(long)]
    plan: Option<String>,
}

#[derive(Debug, Args)]
struct Remove {
    /// ID of the tenant.
    name: String,
    /// How long from now the removal can be undone. Default: 7d, or the remaining grace period if the tenant is already being removed.
    #[arg(long, value_parser = parse_grace)]
    grace: Option<Duration>,
    /// Confirm a grace period of less than an hour, or one that makes a pending removal erase the data sooner.
    #[arg(long, short = 'y')]
    yes: bool,
    /// Wait until the tenant's data is erased. If you stop this command, the removal continues.
    #[arg(long)]
    wait: bool,
}

fn parse_grace(text: &str) -> Result<Duration, &'static str> {
    flamelake_config::parse_duration(text).ok_or("expected a duration, such as 7d or 0s")
}

impl Tenants {
    pub(super) async fn run(self) -> anyhow::Result<()> {
        let api = self.api.open()?;
        let shows_defaults = matches!(self.command, Some(Command::Show(_)));
        let tenant = match self.command {
            None | Some(Command::List) => {
                return self.api.print(&api.get(&["tenants"], &[]).await?["tenants"], &COLUMNS);
            }
            Some(Command::Show(it)) => api.get(&["tenants", &it.name], &[]).await?,
            Some(Command::Create(it)) => {
                api.call(Method::PUT, &["tenants", &it.name], &[("keep", Some("true"))], Some(it.to_body()?)).await?
            }
            Some(Command::Set(it)) => api.call(Method::PATCH, &["tenants", &it.name], &[], Some(it.to_body()?)).await?,
            Some(Command::Suspend(it)) => api.call(Method::POST, &["tenants", &it.name, "suspend"], &[], None).await?,
            Some(Command::Resume(it)) => {
                let tenant = api.call(Method::POST, &["tenants", &it.name, "resume"], &[], None).await?;
                if TenantDetails::deserialize(&tenant)?.row.state == TenantState::Suspended {
                    print_to_stderr(
                        "the removal is undone, and the tenant is still suspended: resume it again to end that",
                    );
                }
                tenant
            }
            Some(Command::Remove(it)) => it.run(&api).await?,
        };
        self.api.print(&tenant, &COLUMNS)?;
        let limits = tenant["limits"]
            .as_array()
            .into_iter()
            .flatten()
            .filter(|limit| shows_defaults || limit["source"] != "default");
        let receipt = ["requested_by", "requested_at_ms", "erase_at_ms", "done_at_ms", "objects", "bytes", "kept"];
        for (details, columns) in
            [(&limits.cloned().collect(), &["name", "source", "line", "value"][..]), (&tenant["removal"], &receipt)]
        {
            if self.api.output == CliOutputFormat::Table && ![Value::Null, json!([])].contains(details) {
                print_to_stdout("\n")?;
                self.api.print(details, columns)?;
            }
        }
        Ok(())
    }
}

impl Settings {
    fn to_body(&self) -> anyhow::Result<Value> {
        let limits = parse_limits(&self.limits, &self.unset)?;
        Ok(json!(TenantPatch { title: self.title.clone(), plan: self.plan.clone(), limits }))
    }
}

/// Parses the arguments `LIMIT=VALUE`. The limits in `unset` get the value `null`.
pub(super) fn parse_limits(pairs: &[String], unset: &[String]) -> anyhow::Result<BTreeMap<String, Value>> {
    let mut limits: BTreeMap<_, _> = unset.iter().map(|name| (name.clone(), Value::Null)).collect();
    for pair in pairs {
        let (name, value) = pair
            .split_once('=')
            .ok_or_else(|| ErrorWithExitCode::Usage(format!("{pair} has no value: write LIMIT=VALUE")))?;
        limits.insert(name.trim().to_owned(), value.trim().into());
    }
    let label = limits.get("tenant_from_label").and_then(Value::as_str);
    if let Some(warning) = label.and_then(flamelake_config::Limits::warn_of_tenant_label) {
        print_to_stderr(&format!("warning: {warning}"));
    }
    Ok(limits)
}

impl Remove {
    /// Fails if the grace period is very short, or shortens that of an earlier removal. `--yes` skips this check.
    async fn check_grace(&self, api: &Api, grace: Duration) -> anyhow::Result<()> {
        let erases = format!("this erases all data of {} after {}", self.name, format_duration(grace));
        if grace < UNCONFIRMED_GRACE_MIN {
            bail!(ErrorWithExitCode::Usage(format!(
                "{erases}, permanently: repeat the command with --yes to confirm this short grace period"
            )));
        }
        let TenantDetails { row, grace_left_ms, .. } =
            TenantDetails::deserialize(api.get(&["tenants", &self.name], &[]).await?)?;
        let grace_ms = Some(i64::try_from(grace.as_millis()).unwrap_or(i64::MAX));
        if let Some(earlier) = row.removal.filter(|earlier| earlier.grace_ms != grace_ms && grace_ms < grace_left_ms) {
            bail!(ErrorWithExitCode::Usage(format!(
                "{erases}, but an earlier removal keeps it until {}: repeat the command with --yes to erase the tenant's data sooner",
                time::format_utc(earlier.erase_at_ms)
            )));
        }
        Ok(())
    }

    async fn run(self, api: &Api) -> anyhow::Result<Value> {
        let path = ["tenants", &self.name];
        let grace = self.grace.map(format_duration);
        if let Some(grace) = self.grace.filter(|_| !self.yes) {
            self.check_grace(api, grace).await?;
        }
        let mut tenant = api.call(Method::DELETE, &path, &[("grace", grace.as_deref())], None).await?;
        let row = TenantDetails::deserialize(&tenant)?.row;
        if let Some(removal) =
            row.removal.filter(|_| row.state == TenantState::Removing && self.grace != Some(Duration::ZERO))
        {
            print_to_stderr(&format!(
                "its data is erased at {}; until then, flamelake admin tenants resume undoes the removal",
                time::format_utc(removal.erase_at_ms)
            ));
        }
        let mut backoff = Backoff::new(Duration::from_millis(250), Duration::from_secs(10));
        let mut failures = 0;
        while self.wait && TenantDetails::deserialize(&tenant)?.row.state != TenantState::Removed {
            TenantDetails::deserialize(&tenant)?
                .row
                .removal
                .with_context(|| format!("tenant {} still exists, because another operator cancelled its removal while this command was waiting", self.name))?;
            SystemClock::shared().sleep(backoff.next_pause()).await;
            match api.get(&path, &[]).await {
                // Ignore a limited number of failed polls, because the server may be restarting.
                Err(_) if failures < FAILURES_MAX => failures += 1,
                answer => {
                    tenant = answer?;
                    failures = 0;
                }
            }
        }
        Ok(tenant)
    }
}
