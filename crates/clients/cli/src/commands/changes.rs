//! `flamelake changes`: ranks what has changed in a service, as the answer to an alert does.

use anyhow::{bail, ensure};
use clap::Args;
use flamelake_client::selector::selected_service_names;
use flamelake_detection::incident::changes::ChangeWindow;
use flamelake_runtime::clock::SystemClock;

use super::overview::DocumentFormat;
use crate::arguments::SeriesArgs;
use crate::exit::ErrorWithExitCode;
use crate::hints::{explain_empty, open_queries};
use crate::output::overview::draw_changes;
use crate::target::Target;
use crate::time::{Zone, parse_time_ms};

#[derive(Debug, Args)]
#[command(after_help = "Examples:
  flamelake changes shop
  flamelake changes shop env=production --since 'yesterday 14:05'")]
pub(crate) struct Changes {
    #[command(flatten)]
    which: SeriesArgs,
    /// When the trouble was noticed: 10m, 14:05, 2026-11-22T15:00:00Z or Unix seconds. The baseline is the hour before. Default: now.
    #[arg(long, alias = "from", alias = "at", allow_hyphen_values = true, value_name = "TIME")]
    since: Option<String>,
    /// End of the minutes that are compared, at most two hours after --since. Default: 150 seconds after it.
    #[arg(long, allow_hyphen_values = true, value_name = "TIME")]
    until: Option<String>,
    /// Output format.
    #[arg(long, value_enum, ignore_case = true, default_value_t, value_name = "FORMAT")]
    output: DocumentFormat,
    #[command(flatten)]
    target: Target,
}

impl Changes {
    pub(crate) async fn run(self) -> anyhow::Result<()> {
        let selector = self.which.selector("{}")?;
        ensure!(
            selected_service_names(&selector).len() == 1,
            ErrorWithExitCode::Usage("name exactly one service: flamelake changes shop".to_owned())
        );
        let now_ms = SystemClock::shared().unix_nanos() / 1_000_000;
        let parse = |flag: &str, text: Option<&str>| {
            let parsed = text.map(|text| parse_time_ms(text, now_ms)).transpose();
            parsed.map_err(|cause| ErrorWithExitCode::Usage(format!("--{flag}: {cause}")))
        };
        let since_ms = parse("since", self.since.as_deref())?;
        let until_ms = parse("until", self.until.as_deref())?;

        let client = self.target.client()?;
        let ranking = client.rank_changes(&selector, since_ms, until_ms).await?;
        if !ranking.has_profiles() {
            let span = ChangeWindow { since_ms: ranking.since_ms, until_ms: ranking.until_ms }.span();
            let queries = open_queries(client, selector, None, [span.from_ms, ranking.until_ms]).await;
            bail!(ErrorWithExitCode::Empty(explain_empty(&queries).await));
        }
        self.output.print(&ranking, |screen| draw_changes(&ranking, Zone::local(), screen))
    }
}
