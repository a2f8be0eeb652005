//! The background tasks of the admin API: poll the bucket for changed tenants and tokens, save usage counters, count each day's usage, and
//! erase removed tenants.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use flamelake_model::{StatusError, TenantId, TenantLife};
use flamelake_runtime::boxed;
use flamelake_wire::admin::TenantState;
use futures::future::{BoxFuture, join_all};
use tokio_util::sync::CancellationToken;
use tracing::warn;

use crate::changes::to_status;
use crate::service::AdminService;
use crate::usage::Meters;

pub(crate) const POLL_INTERVAL: Duration = Duration::from_secs(10);
/// The initial pause between attempts while the tenants and tokens cannot be read from the bucket.
const RETRY_INTERVAL: Duration = Duration::from_secs(1);
/// The timeout for requests to the bucket during startup and shutdown.
const BUCKET_TIMEOUT: Duration = Duration::from_secs(3);
/// How often the usage counters are saved. A process that is killed loses the counts after its last save.
const SAVE_INTERVAL: Duration = Duration::from_secs(300);
const MARKER_INTERVAL: Duration = Duration::from_secs(5);
const COUNT_INTERVAL_MIN: Duration = Duration::from_secs(60);
const FORMAT_PAUSE_FIRST: Duration = Duration::from_millis(100);
const TENANTS_AT_ONCE: usize = 4;

impl AdminService {
    /// Reads the tenants and tokens from the bucket for the first time. If that times out, [`run_background_tasks`](Self::run_background_tasks) keeps trying.
    #[boxed]
    pub async fn load_tenants_and_tokens(&self) {
        // The format decides whether the first push is stored with its size. `keep_format` repeats a failed check.
        let format = self.with_timeout(async { self.check_format().await.map(drop) });
        let (read, _) = futures::join!(self.with_timeout(self.deps.directory.refresh()), format);
        if read.is_err() || self.deps.directory.version() == Some(0) {
            self.with_timeout(async {
                self.copy_directory().await;
                Ok(())
            })
            .await
            .ok();
        }
        self.note_readable();
    }

    /// Runs the background tasks until `stop` is cancelled, and then saves the usage counters.
    pub fn run_background_tasks(self: Arc<Self>, stop: CancellationToken) -> BoxFuture<'static, ()> {
        Box::pin(async move {
            let mut saved = BTreeMap::new();
            let work = async {
                futures::join!(
                    self.keep_following(),
                    self.keep_version_marker(),
                    self.keep_format(),
                    self.keep_sizes(),
                    self.keep_reading_meters(),
                    self.keep_checking_accounts(),
                    self.keep_tenant_list(),
                    self.keep_saving(&mut saved),
                    self.keep_erasing(),
                    self.keep_counting()
                )
            };
            stop.run_until_cancelled(work).await;
            let (meters, marker) = futures::join!(
                self.with_timeout(self.save_meters(&mut saved)),
                self.with_timeout(self.deps.directory.write_version_marker())
            );
            self.record_outcome("meters", meters);
            self.record_outcome("directory", marker);
        })
    }

    async fn sleep(&self, pause: Duration) {
        self.deps.directory.clock.sleep(pause).await;
    }

    async fn with_timeout(&self, work: impl Future<Output = Result<(), StatusError>>) -> Result<(), StatusError> {
        tokio::select! {
            done = work => done,
            () = self.sleep(BUCKET_TIMEOUT) => Err(StatusError::unavailable("the bucket did not answer in time: check the connection to the object store")),
        }
    }

    /// Logs and counts a failure of the background task `work`. Returns whether the task succeeded.
    pub(crate) fn record_outcome(&self, work: &str, outcome: Result<(), StatusError>) -> bool {
        self.metrics.failures.with_label_values(&[work]).inc_by(u64::from(outcome.is_err()));
        outcome
            .inspect_err(|error| {
                warn!(
                    work,
                    error = error.message,
                    "the admin API's background task {work:?} failed, and will be retried automatically"
                )
            })
            .is_ok()
    }

    /// Returns whether the stored tenants and tokens are intact and their last read succeeded. Also updates the gauge that reports this.
    fn note_readable(&self) -> bool {
        let state = self.deps.directory.state.read();
        self.metrics.readable.set(state.check().is_ok().into());
        state.check().is_ok() && !state.is_unconfirmed
    }

    async fn keep_following(&self) {
        let mut pause = RETRY_INTERVAL;
        loop {
            pause = if self.note_readable() { POLL_INTERVAL } else { pause };
            self.sleep(pause).await;
            // Reload the tenants and tokens from the bucket. Even a single server must do so, because a restore command can change them
            // from another process.
            self.record_outcome("directory", self.refresh().await);
            pause = (pause * 2).min(POLL_INTERVAL);
        }
    }

    async fn keep_version_marker(&self) {
        loop {
            self.sleep(MARKER_INTERVAL).await;
            self.record_outcome("directory", self.deps.directory.write_version_marker().await);
        }
    }

    /// Returns whether the installation has switched to storage format 4.
    async fn check_format(&self) -> Result<bool, StatusError> {
        let has_switched = self.deps.catalog.try_format_4(self.deps.writes_blocks).await.map_err(to_status)?;
        self.pass_format_to_meters();
        Ok(has_switched)
    }

    fn pass_format_to_meters(&self) {
        for meter in &self.deps.meters {
            meter.set_stores_sizes(self.deps.catalog.uses_format_4());
        }
    }

    async fn keep_format(&self) {
        // The list of members is often complete only a moment after the start.
        let mut pause = FORMAT_PAUSE_FIRST;
        loop {
            let checked = self.check_format().await;
            if checked == Ok(true) {
                break;
            }
            self.record_outcome("format", checked.map(drop));
            self.sleep(pause).await;
            pause = (pause * 2).min(POLL_INTERVAL);
        }
        // A member with a lower `catalog.format-max` can join or leave at any time.
        loop {
            self.sleep(POLL_INTERVAL).await;
            self.pass_format_to_meters();
        }
    }

    async fn sleep_between_polls(&self) {
        self.sleep(POLL_INTERVAL.min(self.deps.cleanup_interval)).await;
    }

    /// Periodically passes the use of `max_stored_bytes` and `monthly_quota_bytes` to the distributor, which enforces these limits.
    async fn keep_sizes(&self) {
        while !self.deps.meters.is_empty() {
            let mut sizes = BTreeMap::new();
            if self.has_any_tenant(|limits| limits.max_stored_bytes.0 > 0) {
                sizes = self.read_stored_bytes(true).await;
            }
            let monthly = self.read_monthly_bytes().await;
            for meter in &self.deps.meters {
                meter.record_stored_bytes(&sizes);
                meter.record_monthly_bytes(&monthly);
            }
            self.sleep_between_polls().await;
        }
    }

    async fn keep_reading_meters(&self) {
        while self.deps.owns.is_some() {
            Box::pin(self.read_meters_into_accounts()).await;
            self.sleep_between_polls().await;
        }
    }

    /// A count can take long, so it does not share a loop with the meters.
    async fn keep_checking_accounts(&self) {
        while self.deps.owns.is_some() {
            self.sleep_between_polls().await;
            Box::pin(self.check_accounts()).await;
        }
    }

    async fn keep_saving(&self, saved: &mut BTreeMap<String, u64>) {
        loop {
            self.sleep(SAVE_INTERVAL).await;
            self.record_outcome("meters", self.save_meters(saved).await);
            self.meter_sums.lock().await.clear();
        }
    }

    async fn keep_erasing(&self) {
        while self.deps.owns.is_some() {
            let mut pause = POLL_INTERVAL;
            for tenant in self.list_due_removals() {
                // If the erasure fails, wait longer before retrying it, because each attempt makes all ingesters flush.
                if !self.record_outcome("removal", self.erase_tenant(&tenant).await) {
                    pause = SAVE_INTERVAL;
                }
            }
            self.sleep(pause.min(self.deps.cleanup_interval)).await;
        }
    }

    async fn keep_counting(&self) {
        let mut day = None;
        let mut counted = BTreeSet::new();
        while self.deps.owns.is_some() {
            self.sleep(self.deps.cleanup_interval.max(COUNT_INTERVAL_MIN)).await;
            // When a new day begins, delete the saved usage counters that are too old. Calculate their age as of the previous loop
            // iteration (`before`), not as of today. After a long outage, this gives the other compactors one more day to copy the counters
            // into their tenants' usage records.
            if let Some(before) = day.replace(self.first_open_day()).filter(|before| Some(*before) != day) {
                counted.clear();
                self.record_outcome("meters", self.delete_old_meters(before).await);
                self.record_outcome("meters", self.join_old_uses().await);
            }
            self.record_outcome("usage", self.count_tenants(&mut counted).await);
        }
    }

    async fn visit_daily(&self, tenant: &TenantId, meters: &Meters, end_day: i64) -> Result<(), StatusError> {
        // Older Flamelake releases ignore a retention that is set through the admin API. If the tenant has such a retention, upgrade its
        // catalog to a format that those releases refuse to open. Check this daily, because Flamelake 0.2.0 set retentions without
        // upgrading the catalog.
        self.record_outcome(
            "directory",
            self.deps.catalog.protect_retention_against_downgrade(tenant).await.map_err(to_status),
        );
        self.count_days(tenant, meters, end_day).await
    }

    /// Counts the usage of each tenant that this compactor is responsible for, unless the tenant is in `counted`. Adds each counted tenant
    /// to that set.
    pub(crate) async fn count_tenants(&self, counted: &mut BTreeSet<TenantId>) -> Result<(), StatusError> {
        let directory = &self.deps.directory;
        let end_day = self.first_open_day();
        let mut due: BTreeSet<_> = self
            .deps
            .catalog
            .tenants()
            .await
            .map_err(to_status)?
            .into_iter()
            .filter(|tenant| self.owns(tenant))
            .collect();
        // A merge or a suspended process can write objects after the tenant was erased. Delete these too.
        for tenant in due.iter().filter(|tenant| directory.state_of(tenant) == Ok(TenantState::Removed)) {
            self.record_outcome("removal", self.delete_objects(tenant).await.map(drop));
        }
        if !counted.is_empty() && due.is_subset(counted) {
            return Ok(());
        }
        let meters = self.read_meters(0..=end_day - 1, None).await?;
        due.extend(
            meters
                .values()
                .flat_map(|day| day.0.keys())
                .filter_map(|key| Some(TenantLife::parse(key)?.tenant))
                .filter(|tenant| self.owns(tenant)),
        );
        due.retain(|tenant| {
            !counted.contains(tenant) && directory.state_of(tenant).is_ok_and(|state| state != TenantState::Erasing)
        });
        for some in due.into_iter().collect::<Vec<_>>().chunks(TENANTS_AT_ONCE) {
            let outcomes = join_all(some.iter().map(|tenant| self.visit_daily(tenant, &meters, end_day))).await;
            counted.extend(
                some.iter()
                    .zip(outcomes)
                    .filter_map(|(tenant, outcome)| self.record_outcome("usage", outcome).then(|| tenant.clone())),
            );
        }
        Ok(())
    }
}
