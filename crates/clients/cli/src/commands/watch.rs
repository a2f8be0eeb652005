//! `flamelake watch`: continuously redraws the most expensive functions of a recent window, like the Unix tool `top`.

use std::time::Duration;

use clap::Args;
use flamelake_client::InvalidQueryError;
use flamelake_runtime::clock::SystemClock;

use super::top::draw_top;
use crate::arguments::SeriesArgs;
use crate::arguments::stacks::StackArgs;
use crate::hints::open_queries;
use crate::output::terminal::{Screen, escape_controls, print_drawn};
use crate::target::Target;
use crate::time::duration;

/// Moves the cursor to the top left corner and clears the screen.
const CLEAR: &str = "\x1b[H\x1b[J";

#[derive(Debug, Args)]
#[command(after_help = "Examples:
  flamelake watch shop
  flamelake watch shop -t memory --window 5m")]
pub(crate) struct Watch {
    #[command(flatten)]
    which: SeriesArgs,
    /// Series to select: shop, pod=a or {service_name="x"}.
    #[arg(long, short = 'q', default_value = "{}", value_name = "SELECTOR")]
    query: String,
    /// Profile type: cpu, memory, goroutines, or a part of the name that matches only one type. Default: CPU time.
    #[arg(long = "type", short = 't', value_name = "TYPE")]
    profile_type: Option<String>,
    /// Length of the range shown, which ends now.
    #[arg(long, default_value = "1m", value_parser = duration)]
    window: Duration,
    /// Time between updates.
    #[arg(long, default_value = "5s", value_parser = duration)]
    every: Duration,
    /// Maximum number of rows. Default: what fits on the terminal, 30 in a pipe.
    #[arg(long, short = 'n')]
    rows: Option<usize>,
    /// Sort by the cost including called functions, not by own cost.
    #[arg(long)]
    cumulative: bool,
    /// End after this number of updates. Default: run until Ctrl-C.
    #[arg(long, value_name = "N")]
    times: Option<u64>,
    #[command(flatten)]
    stacks: StackArgs,
    #[command(flatten)]
    target: Target,
}

impl Watch {
    pub(crate) async fn run(self) -> anyhow::Result<()> {
        let clock = SystemClock::shared();
        let client = self.target.client()?;
        let query = self.which.selector(&self.query)?;
        let mut drawn = 0;
        loop {
            let now = clock.unix_nanos() / 1_000_000;
            let start = now.saturating_sub(i64::try_from(self.window.as_millis()).unwrap_or(i64::MAX));
            let queries = open_queries(client.clone(), query.clone(), self.profile_type.clone(), [start, now])
                .await
                .with_stack_filter(self.stacks.filter()?);
            // Only usage errors end the command. Other errors are shown, because the server may be unavailable only
            // briefly.
            let text = draw_top(&queries, self.rows, self.cumulative).await;
            let screen = Screen::for_stdout();
            let text = match text {
                Err(error) if error.is::<InvalidQueryError>() => return Err(error),
                Err(error) => escape_controls(&format!("{error:#}\n")).into_owned(),
                Ok(text) => text,
            };
            print_drawn(&if screen.has_cursor { format!("{CLEAR}{text}") } else { text })?;
            drawn += 1;
            if self.times.is_some_and(|times| drawn >= times) {
                return Ok(());
            }
            clock.sleep(self.every).await;
        }
    }
}
