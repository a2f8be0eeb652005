//! `flamelake admin usage`: reports how much each tenant has ingested, stored and queried in a month.

use anyhow::Context as _;
use axum::http::Method;
use clap::Args;
use flamelake_config::ByteSize;
use flamelake_model::{NamePattern, TenantSelector};
use flamelake_wire::billing::{MonthClosing, Quota, QuotaState};
use futures::stream::{self, StreamExt as _};
use serde::Deserialize as _;
use serde_json::Value;

use super::api::{Api, ApiArgs};
use crate::output::rows::CliOutputFormat;
use crate::output::terminal::print_to_stderr;
use crate::time::format_utc;

const FIGURES: [&str; 16] = [
    "profiles",
    "bytes",
    "stored_bytes",
    "stored_byte_days",
    "queries",
    "query_ms",
    "query_rows",
    "is_estimate",
    "refused_profiles",
    "refused",
    "life",
    "is_earlier_life",
    "is_bytes_estimate",
    "late_profiles",
    "late_bytes",
    "is_closed",
];
const RECOUNTS_AT_ONCE: usize = 8;

#[derive(Debug, Args)]
#[command(after_help = "Examples:
  flamelake admin usage --month last --output csv
  flamelake admin usage --month last --close     make the month final
  flamelake admin usage --tenant acme --by day,service
  flamelake admin usage --tenant '~ns-pr-*'      add up the tenants of a pattern")]
pub(crate) struct Usage {
    /// Month to report, in UTC: a month such as 2026-12, or one of the words `this` and `last`.
    #[arg(long, num_args = 0..=1, default_value = "this", default_missing_value = "this")]
    month: String,
    /// Break down each tenant's usage by day, by service, or both. With `tenant`, list the tenants of a pattern one by one.
    #[arg(long, value_delimiter = ',', value_parser = ["day", "service", "tenant"], ignore_case = true)]
    by: Vec<String>,
    /// Skip the exact count of the newest profiles, which takes time. Their number and their bytes are then estimates.
    #[arg(long)]
    quick: bool,
    /// Close the month for all tenants first, so that its report never changes. This cannot be undone. Profiles that arrive later are
    /// billed in the next open month.
    #[arg(long, conflicts_with = "quick")]
    close: bool,
    #[command(flatten)]
    api: ApiArgs,
}

impl Usage {
    pub(super) async fn run(self) -> anyhow::Result<()> {
        let api = self.api.open()?;
        let by = self.by.join(",").to_ascii_lowercase();
        let tenant = self.api.target.tenant.as_deref();
        let params = [("month", Some(&*self.month)), ("by", Some(&*by)), ("tenant", tenant)];
        if self.close {
            close(&api, &self.month, tenant).await?;
        }
        // Request the usage report once before the slow count of the newest profiles, so that an invalid month fails early.
        let mut report = api.get(&["usage"], &params).await?;
        let mut counted = Ok(());
        let is_closed = !report["closed_at_ms"].is_null();
        // A server of release 0.8.0 does not send the field, and answers only operators.
        if !self.quick && !is_closed && report["may_recount"] != false {
            counted = recount(&api, tenant).await;
            report = api.get(&["usage"], &params).await?;
        }
        let month = report["month"].take();
        for row in report["rows"].as_array_mut().into_iter().flatten() {
            row["refused_profiles"] = row["refused"]
                .as_object()
                .into_iter()
                .flatten()
                .filter_map(|(_, count)| count.as_u64())
                .sum::<u64>()
                .into();
            row["month"] = month.clone();
            row["is_closed"] = is_closed.into();
        }
        if let Ok(quota) = Quota::deserialize(&report["quota"]) {
            print_to_stderr(&describe_quota(quota));
        }
        if report["rows"].as_array().is_some_and(Vec::is_empty) && self.api.output == CliOutputFormat::Table {
            print_to_stderr(&format!("no usage is recorded for {}", month.as_str().unwrap_or_default()));
        }
        let keys = [
            Some("tenant"),
            Some(if by.contains("day") { "day" } else { "month" }),
            by.contains("service").then_some("service"),
        ];
        self.api.print(&report["rows"], &keys.into_iter().flatten().chain(FIGURES).collect::<Vec<_>>())?;
        // If the count of the newest profiles failed, report that only after printing the rows. A failure for one tenant then does not
        // block billing for the others.
        counted.context(
            "some rows of the usage report are estimates, because the exact count of the newest profiles failed. Try again, or use --quick to accept estimates",
        )
    }
}

async fn close(api: &Api, month: &str, tenant: Option<&str>) -> anyhow::Result<()> {
    let mut month = month.to_owned();
    loop {
        let answer =
            api.call(Method::POST, &["usage", "close"], &[("month", Some(&month)), ("tenant", tenant)], None).await?;
        let progress = MonthClosing::deserialize(answer)?;
        if let Some(at_ms) = progress.closed_at_ms {
            print_to_stderr(&format!("{} was closed at {}", progress.month, format_utc(at_ms)));
            return Ok(());
        }
        print_to_stderr(&format!("tenants left to count: {}", progress.tenants_left));
        month = progress.month;
    }
}

fn describe_quota(quota: Quota) -> String {
    let [used, limit] = [quota.used_bytes, quota.limit_bytes].map(|bytes| ByteSize(bytes).to_rounded_text());
    let reset = format_utc(quota.resets_at_ms);
    match quota.state {
        QuotaState::Ok => format!("{used} of the monthly quota of {limit} are used"),
        QuotaState::Warning => {
            format!("warning: {used} of the monthly quota of {limit} are used, and it resets at {reset}")
        }
        QuotaState::Exhausted => {
            format!("the monthly quota of {limit} is used up, and pushes are refused until {reset}")
        }
    }
}

/// Lists the tenants that the flag `--tenant` stands for. Without the flag, these are all tenants.
async fn list_tenants(api: &Api, flag: Option<&str>) -> anyhow::Result<Vec<String>> {
    let pattern = match flag.map(TenantSelector::parse).transpose()? {
        Some(TenantSelector::Name(name)) => return Ok(vec![name.to_string()]),
        Some(TenantSelector::Pattern(pattern)) => pattern,
        None => NamePattern::any(),
    };
    let listed: Value = api.get(&["tenants"], &[]).await?;
    let names = listed["tenants"].as_array().into_iter().flatten().filter_map(|row| row["tenant"].as_str());
    Ok(names.filter(|name| pattern.matches(name)).map(str::to_owned).collect())
}

async fn recount(api: &Api, tenant: Option<&str>) -> anyhow::Result<()> {
    let names = list_tenants(api, tenant).await?;
    let count = async |name: &str| {
        let counted = api.call(Method::POST, &["tenants", name, "recount"], &[], None).await;
        counted.map(drop).with_context(|| format!("cannot count the profiles of tenant {name}"))
    };
    stream::iter(names.iter().map(String::as_str))
        .map(count)
        .buffer_unordered(RECOUNTS_AT_ONCE)
        .collect::<Vec<_>>()
        .await
        .into_iter()
        .collect()
}
