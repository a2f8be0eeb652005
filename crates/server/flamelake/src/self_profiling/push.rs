//! Pushes a profile of this process to a server after each interval. A profile that cannot be delivered is dropped and counted, so that
//! profiles never accumulate in the process that they describe.

use std::sync::Arc;
use std::time::Duration;

use flamelake_api::push::v1::RawProfileSeries;
use flamelake_client::push::{self, PushClient};
use flamelake_runtime::clock::SharedClock;
use flamelake_runtime::metrics::Metric as _;
use flamelake_telemetry::BuildInfo;
use prometheus::{IntCounterVec, Registry};
use tokio_util::sync::CancellationToken;
use tracing::{info, warn};
use uuid::Uuid;

use super::cpu::CpuProfiler;
use super::heap;
use crate::config::SelfProfilingConfig;

const SERVICE: &str = "flamelake";

/// The labels that identify this process in its profiles.
#[derive(Clone, Debug)]
pub(crate) struct ProcessLabels {
    /// The roles of this process, as the setting `target` names them.
    pub(crate) role: String,
    /// The name of this process in the ring.
    pub(crate) instance: String,
}

/// The task that takes and pushes the profiles.
pub(crate) struct Pusher {
    config: SelfProfilingConfig,
    interval: Duration,
    origin: ProcessLabels,
    cpu: Arc<CpuProfiler>,
    clock: SharedClock,
    pushed: IntCounterVec,
    /// The error of the last push, or empty if it succeeded. An error is logged only if it differs from the previous one.
    last_error: String,
}

impl Pusher {
    /// Returns `None` if `self-profiling.push-url` is not set.
    pub(crate) fn new(
        config: &SelfProfilingConfig,
        origin: ProcessLabels,
        cpu: Arc<CpuProfiler>,
        clock: SharedClock,
        registry: &Registry,
    ) -> anyhow::Result<Option<Self>> {
        if config.push_url.is_empty() {
            return Ok(None);
        }
        let pushed = IntCounterVec::named(
            "flamelake_self_profiles_total",
            "Profiles of this process, by outcome: pushed or failed.",
            &["outcome"],
        )
        .exported_to(registry);
        open_client(config)?;
        let interval = config.interval();
        let last_error = String::new();
        Ok(Some(Self { config: config.clone(), interval, origin, cpu, clock, pushed, last_error }))
    }

    /// Pushes profiles until `stop` is cancelled.
    pub(crate) async fn run(mut self, stop: CancellationToken) {
        while let Some(done) = stop.run_until_cancelled(self.push_interval()).await {
            let outcome = if done.is_ok() { "pushed" } else { "failed" };
            self.pushed.with_label_values(&[outcome]).inc();
            let last_error = done.err().map(|error| format!("{error:#}")).unwrap_or_default();
            if last_error == self.last_error {
                continue;
            }
            if last_error.is_empty() {
                info!("self-profiling pushes succeed again");
            } else {
                warn!(error = last_error, "self-profiling failed to push a profile");
            }
            self.last_error = last_error;
        }
    }

    /// Profiles one interval and pushes the result. If profiling fails, it still waits for the interval, so that the caller's loop does not
    /// spin.
    async fn push_interval(&self) -> anyhow::Result<()> {
        let mut series = Vec::new();
        match self.cpu.slice(self.interval).await {
            Ok(Some(profile)) => series.push(self.series("process_cpu", profile)),
            Ok(None) => {}
            Err(error) => {
                self.clock.sleep(self.interval).await;
                anyhow::bail!("{error}");
            }
        }
        if heap::is_on() {
            series.push(self.series("memory", heap::profile(&self.clock).await?));
        }
        if series.is_empty() {
            return Ok(());
        }
        match tokio::time::timeout(self.interval, open_client(&self.config)?.push(series)).await {
            Ok(answer) => answer,
            Err(_) => anyhow::bail!("the server at self-profiling.push-url did not respond within {:?}", self.interval),
        }
    }

    fn series(&self, name: &str, raw_profile: Vec<u8>) -> RawProfileSeries {
        let labels = [
            ("__name__", name),
            ("service_name", SERVICE),
            ("role", self.origin.role.as_str()),
            ("instance", self.origin.instance.as_str()),
            ("version", BuildInfo::current().version),
        ];
        push::build_push_series(labels, raw_profile, Uuid::from_u128(self.clock.random()))
    }
}

/// Each push has its own client, so that it has the token's newest version.
fn open_client(config: &SelfProfilingConfig) -> anyhow::Result<PushClient> {
    PushClient::new(&config.push_url, &config.push_tenant, &config.push_token.latest())
}
