//! Schedules the evaluation of recording rules. A *window* is the time interval for which each rule produces one value.
//!
//! Each tenant that this process is responsible for has a task that evaluates its windows in order. The task stores each window's results
//! before sending them. Empty windows are not stored, and [`idle`] skips the windows of a tenant without profiles.

mod idle;

use std::collections::{BTreeSet, HashMap};
use std::sync::Arc;
use std::time::Duration;

use flamelake_config::LimitsSource;
use flamelake_model::{StatusError, TenantId};
use flamelake_object_storage::{DocumentVersionId, VersionWriteOutcome};
use flamelake_runtime::Backoff;
use flamelake_runtime::clock::SharedClock;
use flamelake_tenant_rules::recording_rule::is_static_rule_id;
use parking_lot::Mutex;
use tokio::sync::Semaphore;
use tokio::task::{AbortHandle, JoinSet};
use tracing::{info, warn};

use self::idle::IdleTenant;
use crate::config::RecordingRulesConfig;
use crate::evaluate::{Evaluator, RetryState};
use crate::metrics::Metrics;
use crate::remote_write::{EncodedRequest, Receiver, WriteError, encode_requests};
use crate::rule::Rule;
use crate::store::{CachedRules, RuleStore, RulesById};
use crate::window::{NextStep, OpenSeries, RuleOutcome, Schedule, Window};
use crate::{RecordingRuleOwnership, RecordingRulesDeps};

/// The maximum number of tenants whose recording rules are evaluated at the same time.
const WINDOWS_AT_ONCE: usize = 8;
/// The timeout for evaluating one rule is half of `recording-rules.interval`, but at least this long.
const EVALUATE_WITHIN_MIN: Duration = Duration::from_secs(10);
const PAUSE_MIN: Duration = Duration::from_secs(1);
const PAUSE_MAX: Duration = Duration::from_secs(30);
/// How many times the list of all tenants is reused before the bucket is listed again, because that listing is expensive. The list is
/// reused only after two listings in a row were equal.
const LISTING_REUSES: u32 = 3;

/// The last listing of all tenants that have data.
#[derive(Debug, Default)]
struct TenantListing {
    tenants: Vec<TenantId>,
    reuses_left: u32,
}

/// Runs the evaluation tasks of all tenants that this process owns.
#[derive(Debug)]
pub(crate) struct Ruler {
    store: RuleStore,
    receiver: Arc<dyn Receiver>,
    limits: Arc<dyn LimitsSource>,
    ownership: Arc<dyn RecordingRuleOwnership>,
    clock: SharedClock,
    metrics: Metrics,
    evaluator: Evaluator,
    schedule: Schedule,
    interval: Duration,
    permits: Semaphore,
    /// For each tenant, the end of the oldest time window whose results have not been sent, in Unix milliseconds. It may be in the future
    /// if the tenant is waiting for its next window. The metric for the evaluation lag is computed from it.
    unsent: Mutex<HashMap<TenantId, i64>>,
}

/// The newest window that is known to have been sent to the remote write endpoint.
#[derive(Clone, Debug, Default)]
struct DeliveredWindow {
    place: DocumentVersionId,
    /// The end of the newest time window whose evaluation is complete, or `None` if the tenant has none yet.
    ///
    /// The other fields describe the newest window whose results were stored. That can be an earlier window, because empty results are not
    /// stored.
    end_ms: Option<i64>,
    start_ms: i64,
    /// The ids of the recording rules that were evaluated for the newest stored time window.
    rules: BTreeSet<String>,
    open_series: Arc<OpenSeries>,
    /// Whether `end_ms` may be outdated. A process may have evaluated later time windows and not stored them, because they were empty.
    may_be_behind: bool,
}

impl DeliveredWindow {
    fn from_window(place: DocumentVersionId, window: &Window) -> Self {
        let rules = window.rules.iter().map(|outcome| outcome.id.clone()).collect();
        let open_series = Arc::new(window.open_series());
        Self { place, end_ms: Some(window.end_ms), start_ms: window.start_ms, rules, open_series, may_be_behind: false }
    }

    /// Whether `ids` and the newest stored time window list the same configured rules. Only rules that the configuration defines are
    /// compared, not those created through the API.
    fn has_static_rules<'a>(&self, ids: impl Iterator<Item = &'a str>) -> bool {
        let stored = self.rules.iter().map(String::as_str).filter(|id| is_static_rule_id(id));
        ids.filter(|id| is_static_rule_id(id)).collect::<BTreeSet<_>>().into_iter().eq(stored)
    }
}

/// The state that the task for one tenant keeps from one evaluation of the recording rules to the next.
#[derive(Debug, Default)]
struct Progress {
    delivered: Option<DeliveredWindow>,
    retries: RetryState,
    failures: u32,
    /// When this process first saw each rule from the configuration, in Unix milliseconds.
    first_seen: HashMap<String, i64>,
    known_rules: Option<CachedRules>,
    /// Set while the tenant seems to have no profiles, because its newest time window had no results. Later windows then get a cheap check
    /// for profiles instead of a full evaluation.
    idle: Option<IdleTenant>,
}

/// Why the recording rules could not be evaluated for a time window, or why their results could not be stored or sent.
#[derive(Debug, thiserror::Error)]
enum StepError {
    #[error(transparent)]
    Status(#[from] StatusError),
    #[error("{why}")]
    Refused { why: String, after: Option<Duration> },
}

impl Ruler {
    pub(crate) fn new(
        config: RecordingRulesConfig,
        deps: RecordingRulesDeps,
        store: RuleStore,
        receiver: Arc<dyn Receiver>,
        metrics: Metrics,
    ) -> Self {
        let RecordingRulesDeps { querier, limits, ownership, clock, .. } = deps;
        let evaluator = Evaluator {
            querier,
            clock: SharedClock::clone(&clock),
            tenant_label: config.tenant_label,
            series_max: config.series_max,
            timeout: (config.interval / 2).max(EVALUATE_WITHIN_MIN),
        };
        Self {
            store,
            receiver,
            limits,
            ownership,
            clock,
            metrics,
            evaluator,
            schedule: Schedule::new(config.interval, config.delay, config.catch_up),
            interval: config.interval,
            permits: Semaphore::new(WINDOWS_AT_ONCE),
            unsent: Mutex::default(),
        }
    }

    /// Periodically discovers tenants, and runs a task for each one that this process owns. Dropping the future stops all tasks.
    pub(crate) async fn run(self: &Arc<Self>) {
        let mut tasks = JoinSet::new();
        let mut running: HashMap<TenantId, AbortHandle> = HashMap::new();
        let mut listing = TenantListing::default();
        loop {
            while let Some(ended) = tasks.try_join_next() {
                if let Err(error) = ended {
                    warn!(%error, "the task that evaluates a tenant's recording rules panicked; restarting it");
                }
            }
            running.retain(|_, task| !task.is_finished());
            match self.tenants(&mut listing).await {
                Ok(tenants) => {
                    for tenant in tenants.into_iter().filter(|tenant| self.ownership.owns(tenant)) {
                        let task = || tasks.spawn(Arc::clone(self).tenant(tenant.clone()));
                        running.entry(tenant.clone()).or_insert_with(task);
                    }
                }
                Err(error) => info!(%error, "cannot list the tenants that have recording rules; will retry"),
            }
            self.update_lag();
            self.clock.sleep(self.interval.min(PAUSE_MAX)).await;
        }
    }

    /// The tenants that have rules or once had any.
    async fn tenants(&self, listing: &mut TenantListing) -> Result<BTreeSet<TenantId>, StatusError> {
        let mut tenants: BTreeSet<TenantId> = self.store.tenants().await?.into_iter().collect();
        let mut others = self.limits.tenants_with_overrides();
        if self.limits.limits_of_unlisted_tenants().iter().any(|shared| !shared.recording_rules.is_empty()) {
            if listing.reuses_left == 0 {
                let tenants = self.store.tenants_with_data().await?;
                let is_unchanged = !tenants.is_empty() && tenants == listing.tenants;
                *listing = TenantListing { tenants, reuses_left: if is_unchanged { LISTING_REUSES } else { 0 } };
            } else {
                listing.reuses_left -= 1;
            }
            others.extend(listing.tenants.iter().cloned());
        }
        tenants.extend(others.into_iter().filter(|tenant| !self.limits.for_tenant(tenant).recording_rules.is_empty()));
        Ok(tenants)
    }

    async fn tenant(self: Arc<Self>, tenant: TenantId) {
        let mut progress = Progress::default();
        let lives = self.limits.lives();
        let life = lives.current_life_number(&tenant);
        // End the task if the tenant is removed, so that its progress does not carry over to a new tenant of the same name.
        while self.ownership.owns(&tenant) && lives.current_life_number(&tenant) == life {
            let pause = match self.step(&tenant, &mut progress).await {
                Ok(pause) => {
                    progress.failures = 0;
                    pause
                }
                Err(error) => {
                    self.metrics.retries.inc();
                    progress.failures += 1;
                    let pause = pause_after(&error, progress.failures);
                    warn!(%tenant, %error, failures = progress.failures, ?pause, "cannot evaluate the recording rules for one interval, or cannot send their results; will retry");
                    pause
                }
            };
            self.update_lag();
            self.clock.sleep(pause).await;
        }
        self.unsent.lock().remove(&tenant);
    }

    /// Evaluates the next time window if it is due, and stores and sends the results. Returns how long to wait before the next call.
    async fn step(&self, tenant: &TenantId, progress: &mut Progress) -> Result<Duration, StepError> {
        let delivered = match progress.delivered.clone() {
            Some(delivered) => delivered,
            None => self.resend_newest(tenant, progress.failures > 0).await?,
        };
        progress.delivered = Some(delivered.clone());
        if let Some(pause) = self.skip_idle_windows(tenant, progress).await {
            return Ok(pause);
        }
        let rules = self.rules(tenant, &delivered, progress).await?;
        // After the tenant's last rule is deleted, evaluate one more time window. That window tells Prometheus that the rule's series have
        // ended, by sending stale markers.
        let to_end = delivered.end_ms.filter(|end_ms| {
            !delivered.open_series.is_empty() && self.schedule.is_within_catch_up(*end_ms, self.now_ms())
        });
        let Some(created_at_ms) = rules.values().map(|rule| rule.created_at_ms).min().or(to_end) else {
            self.unsent.lock().remove(tenant);
            // A tenant without rules has nothing to evaluate, so treat all time windows up to now as completed.
            let end_ms = self.schedule.newest_due_ms(self.now_ms()).max(delivered.end_ms.unwrap_or(i64::MIN));
            progress.idle = Some(IdleTenant::since(end_ms, &[]));
            return Ok(self.interval);
        };
        let (span, skipped_ms) = match self.schedule.next(delivered.end_ms, created_at_ms, self.now_ms()) {
            NextStep::Due { span, skipped_ms } => (span, skipped_ms),
            NextStep::At { ms, end_ms } => {
                self.unsent.lock().insert(tenant.clone(), end_ms);
                return Ok(self.pause_until(ms));
            }
        };
        self.unsent.lock().insert(tenant.clone(), span.end().0);
        if skipped_ms > 0 && !delivered.may_be_behind {
            let windows = skipped_ms / self.schedule.interval_ms;
            self.metrics.skipped_windows.inc_by(u64::try_from(windows).unwrap_or_default());
            warn!(%tenant, windows, "the metrics of recording rules will have a gap: evaluation fell too far behind, so the oldest intervals are skipped. To catch up after longer outages in future, raise recording-rules.catch-up");
        }
        let due: Vec<Rule> = rules.into_values().filter(|rule| rule.created_at_ms < span.end().0).collect();
        let window = {
            let _permit = self.permits.acquire().await;
            self.evaluator
                .evaluate_window(tenant, due, span, &mut progress.retries)
                .await?
                .end_missing_series(&delivered.open_series)
        };
        // A time window without results is normally not stored. Store it anyway if a recording rule was added to or removed from the
        // configuration. A rule from the configuration has no creation time, so only the newest stored window shows that the rule existed
        // before a restart. Without that record, the rule would not be evaluated for the windows that were missed during the downtime.
        let idle = window.is_empty().then(|| IdleTenant::since(window.end_ms, &window.rules));
        if idle.is_some() && delivered.has_static_rules(window.rules.iter().map(|outcome| outcome.id.as_str())) {
            self.count(&window);
            progress.delivered =
                Some(DeliveredWindow { end_ms: Some(window.end_ms), may_be_behind: false, ..delivered });
            progress.idle = idle;
            return Ok(Duration::ZERO);
        }
        // From here on, this or another process may have stored the window's results. Forget the cached state, so that after an error the
        // newest results are reloaded from the bucket.
        progress.delivered = None;
        // Only one process can store the results of the next time window, and they are stored before they are sent. So even if they are
        // sent twice, the values are the same.
        let outcome = self.store.windows.write_next_version(&delivered.place, tenant, &window).await?;
        let VersionWriteOutcome::Written(place) = outcome else {
            info!(%tenant, "another process has already stored this window of recording rules; using its result");
            return Ok(Duration::ZERO);
        };
        self.count(&window);
        self.send(tenant, &window).await?;
        progress.delivered = Some(DeliveredWindow::from_window(place, &window));
        progress.idle = idle;
        Ok(Duration::ZERO)
    }

    /// The pause until the Unix time `ms`. It is at most one interval, so that clock jumps and new rules are noticed in time.
    fn pause_until(&self, ms: i64) -> Duration {
        let wait = Duration::from_millis(u64::try_from(ms - self.now_ms()).unwrap_or_default());
        wait.clamp(Duration::from_millis(1), self.interval)
    }

    /// Loads the stored recording rules, and adds the rules from the configuration.
    ///
    /// A rule from the configuration has no creation time, so this function chooses one. If the newest stored time window lists the rule,
    /// the start of that window is used. Otherwise the rule counts as created when this process first saw it.
    async fn rules(
        &self,
        tenant: &TenantId,
        delivered: &DeliveredWindow,
        progress: &mut Progress,
    ) -> Result<RulesById, StatusError> {
        let Progress { first_seen, known_rules, .. } = progress;
        let mut rules = self.store.reload(tenant, known_rules, self.clock.monotonic()).await?;
        let provisioned = &self.limits.for_tenant(tenant).recording_rules;
        first_seen.retain(|id, _| provisioned.iter().any(|(known, _)| known == id));
        let now_ms = self.now_ms();
        for (id, spec) in provisioned.iter() {
            let first_seen_ms = *first_seen.entry(id.to_owned()).or_insert(now_ms);
            let created_at_ms = if delivered.rules.contains(id) { delivered.start_ms } else { first_seen_ms };
            rules.insert(id.to_owned(), Rule::provisioned(id, spec, created_at_ms));
        }
        Ok(rules)
    }

    /// Loads the newest stored window and sends it again, because the process that stored it may have crashed before delivering it.
    async fn resend_newest(&self, tenant: &TenantId, is_retry: bool) -> Result<DeliveredWindow, StepError> {
        let Some((place, window)) = self.store.windows.read_newest(tenant).await? else {
            return Ok(DeliveredWindow { may_be_behind: true, ..DeliveredWindow::default() });
        };
        self.unsent.lock().insert(tenant.clone(), window.end_ms);
        if self.schedule.is_within_catch_up(window.end_ms, self.now_ms()) {
            self.send(tenant, &window).await?;
        } else if is_retry {
            self.metrics.skipped_windows.inc();
            warn!(%tenant, "the metrics of recording rules will have a gap: one interval's results could not be sent before the time limit (recording-rules.catch-up), and are dropped. Check the receiver at recording-rules.remote-write-url");
        }
        let delivered = DeliveredWindow::from_window(place, &window);
        Ok(DeliveredWindow { may_be_behind: delivered.open_series.is_empty(), ..delivered })
    }

    async fn send(&self, tenant: &TenantId, window: &Window) -> Result<(), StepError> {
        for EncodedRequest { rule, samples, body } in encode_requests(window) {
            let outcome = match self.receiver.write(tenant, body).await {
                Ok(()) => "sent",
                Err(WriteError::Permanent { why }) => {
                    warn!(%tenant, rule, samples, why, "dropping samples of a recording rule, because the remote write endpoint rejected them");
                    "refused"
                }
                Err(WriteError::Retryable { why, after }) => return Err(StepError::Refused { why, after }),
            };
            self.metrics.samples.with_label_values(&[outcome]).inc_by(samples as u64);
        }
        Ok(())
    }

    fn count(&self, window: &Window) {
        for RuleOutcome { id, series, failed, .. } in &window.rules {
            let outcome = match (failed, series.is_empty()) {
                (Some(why), _) => {
                    info!(rule = id, why, "a recording rule failed, so it has no value for this window");
                    "failed"
                }
                (None, true) => "empty",
                (None, false) => "samples",
            };
            self.metrics.evaluations.with_label_values(&[outcome]).inc();
        }
    }

    fn update_lag(&self) {
        let due_ms = self.now_ms() - self.schedule.delay_ms;
        let oldest = self.unsent.lock().values().min().copied();
        let lag_ms = oldest.map_or(0, |end_ms| (due_ms - end_ms).max(0));
        self.metrics.lag_seconds.set(lag_ms as f64 / 1000.0);
    }

    #[cfg(test)]
    pub(super) fn lag_seconds(&self) -> f64 {
        self.metrics.lag_seconds.get()
    }

    #[cfg(test)]
    pub(super) fn skipped_windows(&self) -> u64 {
        self.metrics.skipped_windows.get()
    }

    fn now_ms(&self) -> i64 {
        self.clock.unix_nanos() / 1_000_000
    }
}

fn pause_after(error: &StepError, failures: u32) -> Duration {
    let doubled = Backoff::new(PAUSE_MIN, PAUSE_MAX).pause_after_retries(failures.saturating_sub(1));
    match error {
        StepError::Refused { after: Some(after), .. } => doubled.max(*after),
        _ => doubled,
    }
}
