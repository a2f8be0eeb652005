//! `flamelake ring`: lists the members of the cluster, or removes a dead one.

use anyhow::Context as _;
use clap::Args;
use flamelake_wire::cluster::RingReport;

use crate::output::ring::{rows, table};
use crate::output::rows::CliOutputFormat;
use crate::output::terminal::print_to_stdout;
use crate::target::Target;

#[derive(Debug, Args)]
pub(crate) struct Ring {
    /// Remove a dead server process from the cluster. If it has a write-ahead log, another process recovers that log first.
    #[arg(long, value_name = "ID")]
    forget: Option<String>,
    /// With --forget: remove the member although its log was on its own disk and is lost. Profiles that it had acknowledged but not yet
    /// written to blocks are then lost.
    #[arg(long, requires = "forget")]
    accept_loss: bool,
    /// Output format.
    #[arg(long, value_enum, ignore_case = true, default_value_t, value_name = "FORMAT")]
    output: CliOutputFormat,
    #[command(flatten)]
    target: Target,
}

impl Ring {
    pub(crate) async fn run(self) -> anyhow::Result<()> {
        let client = self.target.client()?;
        if let Some(id) = &self.forget {
            let accept_loss = self.accept_loss;
            let answer = client.post_form("ring/forget", &format!("id={id}&accept_loss={accept_loss}")).await;
            return print_to_stdout(&answer.map_err(suggest_admin_port)?);
        }
        let text = client.get_text("ring?format=json").await.map_err(suggest_admin_port)?;
        let report: RingReport = serde_json::from_str(&text).context("cannot read the server's response")?;
        print_to_stdout(&rows(&report).text(self.output).unwrap_or_else(|| table(&report)))
    }
}

/// Adds a hint to a 404 error. If a server has an admin port, it lists the members of the cluster only there, and not on its public port.
fn suggest_admin_port(error: anyhow::Error) -> anyhow::Error {
    if error.to_string().starts_with("404 page not found") {
        error.context("the list of cluster members is not available at this address. Set --url to the server's admin port (4041 in Kubernetes)")
    } else {
        error
    }
}
