//! The `flamelake admin` commands that talk to a server. The admin commands that access storage directly are in the
//! `flamelake` crate.

mod api;
mod changes;
mod delete;
mod plans;
mod queries;
mod tenants;
mod tokens;
mod usage;

use axum::http::Method;
use clap::Subcommand;

use self::api::ApiArgs;
use crate::output::terminal::print_to_stdout;

#[derive(Debug, Subcommand)]
pub(crate) enum Admin {
    /// Create, list, show, suspend, resume and remove tenants, and set their limits.
    #[command(alias = "tenant")]
    Tenants(tenants::Tenants),
    /// Create, list, change and remove plans, which are named sets of limits.
    #[command(alias = "plan")]
    Plans(plans::Plans),
    /// Create, list and revoke tokens.
    #[command(alias = "token")]
    Tokens(tokens::Tokens),
    /// Show what each tenant has used in a month, or close a month.
    Usage(usage::Usage),
    /// List the running and the recently slow queries of the cluster, or cancel one.
    #[command(alias = "query")]
    Queries(queries::Queries),
    /// List the clients whose requests were rejected in the last hour, because of their token or because their tenant is suspended or
    /// removed.
    Refused(ApiArgs),
    /// Show who has changed tenants, limits and tokens, the newest 50 changes first.
    Changes(changes::Changes),
    /// Restore lost tenants and tokens in the bucket, using the copies in the memory of running servers.
    Repair(ApiArgs),
    /// Delete profiles permanently. A final report says whether any matching profiles are left.
    #[command(subcommand)]
    Delete(delete::Delete),
}

impl Admin {
    pub(crate) async fn run(self) -> anyhow::Result<()> {
        match self {
            Self::Tenants(tenants) => tenants.run().await,
            Self::Plans(plans) => plans.run().await,
            Self::Tokens(tokens) => tokens.run().await,
            Self::Usage(usage) => usage.run().await,
            Self::Queries(queries) => queries.run().await,
            Self::Delete(delete) => delete.run().await,
            Self::Refused(args) => {
                let senders = &args.open()?.get(&["refused"], &[]).await?["senders"];
                args.print(senders, &["last_at_ms", "requests", "token", "tenant", "address", "reason"])
            }
            Self::Changes(changes) => changes.run().await,
            Self::Repair(args) => {
                match args.open()?.call(Method::POST, &["repair"], &[], None).await?["repaired"].as_str() {
                    Some(damage) => print_to_stdout(&format!(
                        "repaired, because {damage}: check the tenants, their retention and the tokens\n"
                    )),
                    None => print_to_stdout("the tenants and tokens are stored whole\n"),
                }
            }
        }
    }
}
