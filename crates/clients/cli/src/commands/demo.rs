//! `flamelake demo`: starts a temporary server with three days of generated profiles. The profiles contain performance
//! problems, which the server detects as it would in real data.

mod checks;
mod fleet;
mod profiles;

use std::time::Duration;

use anyhow::bail;
use bytes::Bytes;
use clap::Args;
use flamelake_api::push::v1::PushRequest;
use flamelake_client::{Client, ClientOptions, retry_transient};
use flamelake_detection::finding::FindingList;
use flamelake_model::{DAY_MS, HOUR_MS, MINUTE_MS};
use flamelake_runtime::clock::{SharedClock, SystemClock};
use futures::future::try_join;
use futures::{StreamExt as _, TryStreamExt as _, stream};
use serde_json::json;

use self::checks::PausedChecks;
use self::fleet::SLOW_TRACE;
use self::profiles::Generator;
use super::ui::{FileServer, ServerCommandBuilder};
use crate::desktop::{open_browser, wait_for_stop_signal};
use crate::output::terminal::print_to_stdout;

const HISTORY_MS: i64 = 3 * DAY_MS;
/// Length of the most recent part of the history, which has one profile per minute. Older data has one profile per five
/// minutes, so that the demo starts faster.
const DETAILED_MS: i64 = 6 * HOUR_MS;
const BANNER: &str = "This is generated example data. It is removed when flamelake demo ends.";

#[derive(Debug, Args)]
pub(crate) struct Demo {
    /// Port of the web UI. 0 = a free port.
    #[arg(long, default_value_t = 0)]
    port: u16,
    /// Only print the address.
    #[arg(long)]
    no_browser: bool,
}

impl Demo {
    pub(crate) async fn run(self, server: ServerCommandBuilder) -> anyhow::Result<()> {
        tokio::select! {
            biased;
            () = wait_for_stop_signal() => Ok(()),
            ended = self.serve(server) => ended,
        }
    }

    async fn serve(self, server: ServerCommandBuilder) -> anyhow::Result<()> {
        print_to_stdout(&format!("{BANNER}\nWriting three days of a small shop…\n"))?;
        let checks = PausedChecks::new()?;
        let mut server = FileServer::start_with_flags(server, self.port, &[checks.to_flag()]).await?;
        let clock = SystemClock::shared();
        let client = Client::new(&ClientOptions { url: server.url.clone(), ..ClientOptions::default() })?;
        let banner = json!({"setting": {"name": "banner", "value": format!("{BANNER} A slow trace: {SLOW_TRACE}")}});
        client.post_json("settings.v1.SettingsService/Set", banner.to_string()).await?;
        let start_ms = this_minute(&clock);
        let generator = Generator::new(start_ms);
        // The history takes minutes on a busy machine. Without new profiles meanwhile, every service would seem to have stopped.
        let work = try_join(
            async {
                write_history(&client, &generator, start_ms).await?;
                checks.resume(&client, &clock).await?;
                self.show_findings(&client, start_ms, &server.url).await
            },
            keep_pushing(&client, &generator, start_ms, &clock),
        );
        tokio::select! {
            ended = work => ended.map(drop),
            status = server.process.wait() => bail!("the server stopped unexpectedly: {}", status?),
        }
    }

    /// Shows what there is to find in the history that ends at `end_ms`.
    async fn show_findings(&self, client: &Client, end_ms: i64, url: &str) -> anyhow::Result<()> {
        // A server that has just started would wait some minutes before it checks for incidents.
        let refresh = format!("api/v1/findings/refresh?from={}&incidents=true", end_ms - HISTORY_MS);
        let answer = client.post_body(&refresh, "application/json", Bytes::new()).await?;
        for finding in serde_json::from_slice::<FindingList>(&answer)?.findings {
            print_to_stdout(&format!("  {}: {} {}\n", finding.kind.name(), finding.title, finding.summary))?;
        }
        print_to_stdout(&format!("  slow trace: search for {SLOW_TRACE}\n"))?;
        let page = format!("{url}/?from=now-6h");
        print_to_stdout(&format!("{page}\nPress Ctrl-C to stop.\n"))?;
        if !self.no_browser {
            open_browser(&page);
        }
        Ok(())
    }
}

async fn write_history(client: &Client, generator: &Generator, end_ms: i64) -> anyhow::Result<()> {
    push(client, generator, [end_ms - HISTORY_MS, end_ms - DETAILED_MS], 5 * MINUTE_MS).await?;
    push(client, generator, [end_ms - DETAILED_MS, end_ms], MINUTE_MS).await
}

fn this_minute(clock: &SharedClock) -> i64 {
    clock.unix_nanos() / 1_000_000 / MINUTE_MS * MINUTE_MS
}

/// Pushes each minute after `end_ms` once it has passed.
async fn keep_pushing(
    client: &Client,
    generator: &Generator,
    mut end_ms: i64,
    clock: &SharedClock,
) -> anyhow::Result<()> {
    loop {
        clock.sleep(Duration::from_secs(20)).await;
        // Fill the gap since the last push, but at most a day, because the machine may have been suspended.
        let from_ms = std::mem::replace(&mut end_ms, this_minute(clock));
        push(client, generator, [from_ms.max(end_ms - DAY_MS), end_ms], MINUTE_MS).await?;
    }
}

async fn push(
    client: &Client,
    generator: &Generator,
    [from_ms, until_ms]: [i64; 2],
    length_ms: i64,
) -> anyhow::Result<()> {
    let starts: Vec<_> = (from_ms..until_ms).step_by(length_ms as usize).collect();
    let send = async |starts: &[i64]| {
        let request = PushRequest {
            series: starts.iter().flat_map(|at_ms| generator.profile_fleet(*at_ms, length_ms)).collect(),
        };
        retry_transient(async || client.push(&request).await).await
    };
    Ok(stream::iter(starts.chunks(12)).map(send).buffered(3).try_collect().await?)
}
