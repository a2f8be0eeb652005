//! `flamelake admin plans`: creates, lists, changes and removes plans.

use axum::http::Method;
use clap::{Args, Subcommand};
use flamelake_wire::billing::PlanPatch;
use serde_json::{Value, json};

use super::api::ApiArgs;
use super::tenants::parse_limits;

#[derive(Debug, Args)]
#[command(after_help = "Examples:
  flamelake admin plans create gold monthly_quota_bytes=500GiB retention_period=90d
  flamelake admin tenants set acme --plan gold")]
pub(crate) struct Plans {
    #[command(subcommand)]
    command: Option<Command>,
    #[command(flatten)]
    api: ApiArgs,
}

#[derive(Debug, Subcommand)]
enum Command {
    /// List all plans with their limits.
    List,
    /// Create a plan. If it already exists, update the given limits.
    Create(Settings),
    /// Set limits of a plan, and so of all its tenants.
    Set(Settings),
    /// Remove a plan that no tenant has.
    Remove {
        /// Name of the plan.
        name: String,
    },
}

#[derive(Debug, Args)]
struct Settings {
    /// Name of the plan.
    name: String,
    /// Limits to set, such as monthly_quota_bytes=500GiB.
    #[arg(value_name = "LIMIT=VALUE")]
    limits: Vec<String>,
    /// Take a limit out of the plan. Can be repeated.
    #[arg(long, value_name = "LIMIT")]
    unset: Vec<String>,
}

impl Plans {
    pub(super) async fn run(self) -> anyhow::Result<()> {
        let api = self.api.open()?;
        let answer = match &self.command {
            None | Some(Command::List) => api.get(&["plans"], &[]).await?["plans"].take(),
            Some(Command::Create(plan)) => {
                api.call(Method::PUT, &["plans", &plan.name], &[("keep", Some("true"))], Some(plan.to_body()?)).await?
            }
            Some(Command::Set(plan)) => {
                api.call(Method::PATCH, &["plans", &plan.name], &[], Some(plan.to_body()?)).await?
            }
            Some(Command::Remove { name }) => {
                api.call(Method::DELETE, &["plans", name], &[], None).await?["plans"].take()
            }
        };
        self.api.print(&answer, &["name", "tenants", "limits"])
    }
}

impl Settings {
    fn to_body(&self) -> anyhow::Result<Value> {
        Ok(json!(PlanPatch { limits: parse_limits(&self.limits, &self.unset)? }))
    }
}
