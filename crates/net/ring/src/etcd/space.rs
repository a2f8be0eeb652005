//! Watches how much of its quota etcd uses. At the quota, etcd refuses all writes until an operator steps in.
//!
//! Flamelake does not compact etcd itself, because that would also discard the history of other programs that share it.

use std::time::Duration;

use flamelake_config::ByteSize;
use flamelake_outgoing::{HttpOptions, read_body_within_limit};
use flamelake_runtime::boxed;
use flamelake_runtime::clock::SharedClock;
use prometheus::Registry;
use tracing::{debug, info, warn};

use super::EtcdMemberStore;
use super::connect::Settings;
use crate::config::RingConfig;
use crate::error::MemberStoreError;

/// The quota of an etcd without `--quota-backend-bytes`.
const DEFAULT_QUOTA_BYTES: i64 = 2 << 30;
const QUOTA_METRIC: &str = "etcd_server_quota_backend_bytes ";
/// The metrics of etcd are large, and its quota changes only when it restarts.
const READ_QUOTA_EVERY: Duration = Duration::from_secs(60);
const METRICS_BYTES_MAX: usize = 4 << 20;
const WARN_EVERY: Duration = Duration::from_secs(3600);

flamelake_runtime::metrics! {
    pub(crate) struct SpaceMetrics {
        used_bytes: IntGauge = "flamelake_ring_etcd_used_bytes",
            "Space that the keys in etcd and their history take. Only compactors measure it. 0 = not measured.";
        quota_bytes: IntGauge = "flamelake_ring_etcd_quota_bytes",
            "Size at which etcd refuses writes. Its default of 2 GiB is assumed if etcd does not report it. 0 = not measured.";
    }
}

/// Reports the space that etcd uses as metrics, and warns when it is more than half of the quota.
#[derive(Debug)]
pub struct EtcdSpaceWatch {
    metrics: SpaceMetrics,
    clock: SharedClock,
}

impl EtcdSpaceWatch {
    /// Registers the metrics, which stay at 0 until [`run`](Self::run) is called.
    pub fn new(clock: SharedClock, registry: &Registry) -> Self {
        Self { metrics: SpaceMetrics::register(registry), clock }
    }

    /// Measures once per `ring.lease-ttl`, until the future is dropped. Returns at once if `config` does not lead to an etcd.
    #[boxed]
    pub async fn run(self, config: RingConfig) {
        let Ok(settings) = Settings::new(&config.etcd) else { return };
        let Ok(store) = EtcdMemberStore::new(&config, SharedClock::clone(&self.clock)) else { return };
        let mut quota_of_metrics = None;
        let mut read_quota_at = Duration::ZERO;
        let mut warn_at = Duration::ZERO;
        loop {
            let now = self.clock.monotonic();
            if now >= read_quota_at {
                quota_of_metrics = read_quota_from_metrics(&settings).await.or(quota_of_metrics);
                read_quota_at = now + READ_QUOTA_EVERY;
            }
            match self.measure(&store, quota_of_metrics).await {
                Ok((used, quota)) if used > quota / 2 && now >= warn_at => {
                    warn_of_filling(used, quota);
                    warn_at = now + WARN_EVERY;
                }
                Ok(_) => {}
                Err(error @ MemberStoreError::Denied { .. }) if now >= warn_at => {
                    info!(%error, "the alert FlamelakeEtcdFilling cannot fire: monitor the size of etcd yourself");
                    warn_at = now + WARN_EVERY;
                }
                // The ring reports an etcd that does not respond.
                Err(error) => debug!(%error, "the size of etcd is unknown"),
            }
            self.clock.sleep(config.lease_ttl).await;
        }
    }

    /// Sets the metrics, and returns the used bytes and the quota.
    async fn measure(
        &self,
        store: &EtcdMemberStore,
        quota_of_metrics: Option<i64>,
    ) -> Result<(i64, i64), MemberStoreError> {
        let status = store.call("read the size of etcd", |mut client| async move { client.status().await }).await?;
        // The file does not shrink when etcd compacts, but its free pages are used again, unless etcd has already stopped writing.
        let is_full = status.errors().iter().any(|alarm| alarm.contains("NOSPACE"));
        let used = if is_full { status.db_size() } else { status.raft_used_db_size() };
        // Only etcd 3.6 and newer have the quota in their status.
        let reported = Some(status.db_size_quota()).filter(|quota| *quota > 0);
        let quota = reported.or(quota_of_metrics).unwrap_or(DEFAULT_QUOTA_BYTES);
        self.metrics.used_bytes.set(used);
        self.metrics.quota_bytes.set(quota);
        Ok((used, quota))
    }
}

fn warn_of_filling(used: i64, quota: i64) {
    warn!(
        used = %ByteSize(used.unsigned_abs()),
        quota = %ByteSize(quota.unsigned_abs()),
        "etcd uses more than half of its quota, at which it refuses all writes: start it with --auto-compaction-retention=1m (docs/runbooks/members.md#flamelakeetcdfilling)"
    );
}

/// Returns the quota from the first endpoint that serves its metrics.
async fn read_quota_from_metrics(settings: &Settings) -> Option<i64> {
    let options = HttpOptions { certificates: settings.http_certificates()?, ..HttpOptions::new(settings.timeout()) };
    let client = options.build_client().ok()?;
    for url in settings.endpoint_urls() {
        let Ok(mut response) = client.get(format!("{url}/metrics")).send().await else { continue };
        let Ok(Some(body)) = read_body_within_limit(&mut response, METRICS_BYTES_MAX).await else { continue };
        if let Some(quota) = parse_quota(&String::from_utf8_lossy(&body)) {
            return Some(quota);
        }
    }
    None
}

fn parse_quota(metrics: &str) -> Option<i64> {
    let quota: f64 = metrics.lines().find_map(|line| line.strip_prefix(QUOTA_METRIC))?.trim().parse().ok()?;
    // A negative quota turns the limit off.
    Some(if quota < 0.0 { i64::MAX } else { quota as i64 }).filter(|quota| *quota > 0)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_quota_is_read_as_prometheus_writes_numbers() {
        let parse = |value: &str| parse_quota(&format!("# HELP {QUOTA_METRIC}Size.\n{QUOTA_METRIC}{value}\n"));
        assert_eq!(parse("2.147483648e+09"), Some(DEFAULT_QUOTA_BYTES));
        assert_eq!(parse("262144"), Some(262_144));
        assert_eq!(parse("-1"), Some(i64::MAX));
        assert_eq!(parse("0"), None);
        assert_eq!(parse_quota("404 page not found"), None);
    }
}
