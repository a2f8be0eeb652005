//! `flamelake admin usage`: reports how much each tenant has ingested, stored and queried in a month.

use anyhow::Context as _;
use axum::http::Method;
use clap::Args;
use flamelake_model::{NamePattern, TenantSelector};
use futures::stream::{self, StreamExt as _};
use serde_json::Value;

use super::api::{Api, ApiArgs};
use crate::output::rows::CliOutputFormat;
use crate::output::terminal::print_to_stderr;

const FIGURES: [&str; 12] = [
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
];
const RECOUNTS_AT_ONCE: usize = 8;

#[derive(Debug, Args)]
#[command(after_help = "Examples:
  flamelake admin usage --month last --output csv
  flamelake admin usage --tenant acme --by day,service
  flamelake admin usage --tenant '~ns-pr-*'      add up the tenants of a pattern")]
pub(crate) struct Usage {
    /// Month to report, in UTC: a month such as 2026-12, or one of the words `this` and `last`.
    #[arg(long, num_args = 0..=1, default_value = "this", default_missing_value = "this")]
    month: String,
    /// Break down each tenant's usage by day, by service, or both. With `tenant`, list the tenants of a pattern one by one.
    #[arg(long, value_delimiter = ',', value_parser = ["day", "service", "tenant"], ignore_case = true)]
    by: Vec<String>,
    /// Skip the exact count of the newest profiles, which takes time. Their number is then an estimate.
    #[arg(long)]
    quick: bool,
    #[command(flatten)]
    api: ApiArgs,
}

impl Usage {
    pub(super) async fn run(self) -> anyhow::Result<()> {
        let api = self.api.open()?;
        let by = self.by.join(",").to_ascii_lowercase();
        let tenant = self.api.target.tenant.as_deref();
        let params = [("month", Some(&*self.month)), ("by", Some(&*by)), ("tenant", tenant)];
        // Request the usage report once before the slow count of the newest profiles, so that an invalid month fails early.
        let mut report = api.get(&["usage"], &params).await?;
        let mut counted = Ok(());
        if !self.quick {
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
