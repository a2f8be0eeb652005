//! Exports the outcomes of the last backups as metrics. The backup command exits before it could be scraped, so compactors read its status
//! from the storage.

use std::time::Duration;

use flamelake_compactor::CompactorConfig;
use flamelake_object_storage::Bucket;
use flamelake_object_storage::backup_status::{self, BackupStatus};
use flamelake_runtime::clock::SharedClock;
use prometheus::Registry;
use tracing::warn;

/// The default maximum age of a backup: one day between runs, plus half a day for a run to finish.
const NIGHTLY_AGE_MAX: Duration = Duration::from_secs(36 * 3600);

/// The maximum number of series in each per-tenant backup metric. There is one series per backup location and tenant. Above the limit,
/// failed backups are exported first.
const ENTRIES_MAX: usize = 1000;

flamelake_runtime::metrics! {
    struct Gauges {
        success: IntGauge = "flamelake_backup_last_success_timestamp_seconds",
            "When the last successful backup began, in Unix seconds, for the place and tenant where that is longest ago. 0 before the first success.";
        failure: IntGauge = "flamelake_backup_last_failure_timestamp_seconds",
            "When the last backup of any place or tenant ended, in Unix seconds, if it failed. Otherwise 0.";
        tenant_success: IntGaugeVec = "flamelake_backup_tenant_last_success_timestamp_seconds",
            "When the last successful backup of a tenant to a place began, in Unix seconds. The tenant `*` stands for all others.",
            &["place", "tenant"];
        tenant_failure: IntGaugeVec = "flamelake_backup_tenant_last_failure_timestamp_seconds",
            "When the last backup of a tenant to a place ended, in Unix seconds, if it failed. Otherwise 0.", &["place", "tenant"];
        age_max: IntGauge = "flamelake_backup_age_max_seconds",
            "How old the last successful backup may be, by `compactor.backup-age-max`. 0 if no backups are expected.";
    }
}

impl Gauges {
    fn show(&self, status: &BackupStatus) {
        let to_seconds = |time_ms: Option<i64>| time_ms.unwrap_or(0) / 1000;
        self.success.set(to_seconds(status.worst.succeeded_at_ms));
        self.failure.set(to_seconds(status.worst.failed_at_ms));

        let mut entries = Vec::new();
        for (place, tenants) in &status.places {
            entries.extend(tenants.iter().map(|(tenant, times)| ([place, tenant], times)));
        }
        entries.sort_by_key(|(_, times)| (times.failed_at_ms.is_none(), times.succeeded_at_ms));
        self.tenant_success.reset();
        self.tenant_failure.reset();
        for (labels, times) in entries.into_iter().take(ENTRIES_MAX) {
            self.tenant_success.with_label_values(&labels).set(to_seconds(times.succeeded_at_ms));
            self.tenant_failure.with_label_values(&labels).set(to_seconds(times.failed_at_ms));
        }
    }
}

/// Registers the gauges, and returns a task that updates them once per `compactor.cleanup-interval`. The task never ends.
pub(crate) fn export(
    config: &CompactorConfig,
    bucket: Bucket,
    clock: SharedClock,
    registry: &Registry,
) -> impl Future<Output = ()> + use<> {
    let gauges = Gauges::register(registry);
    let interval = config.cleanup_interval;
    let age_max = config.backup_age_max;
    async move {
        let mut shown = BackupStatus::default();
        loop {
            match backup_status::read_backup_status(&bucket).await {
                Ok(status) => {
                    let age_max = if age_max.is_zero() && status.is_some() { NIGHTLY_AGE_MAX } else { age_max };
                    let status = status.unwrap_or_default();
                    // Update the gauges only if the status has changed. An update briefly removes their series, and a scrape at that moment
                    // would wrongly resolve an alert.
                    if status != shown {
                        gauges.show(&status);
                        shown = status;
                    }
                    gauges.age_max.set(i64::try_from(age_max.as_secs()).unwrap_or(i64::MAX));
                }
                Err(error) => warn!(
                    error = &error as &dyn std::error::Error,
                    "cannot read the status of the last backup from the storage; will retry"
                ),
            }
            clock.sleep(interval).await;
        }
    }
}
