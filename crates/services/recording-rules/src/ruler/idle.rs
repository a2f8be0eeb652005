//! Skips the evaluation of recording rules for a tenant that has no profiles. No rule can have a value then, so the rules are neither read
//! nor evaluated.
//!
//! For each time window, a cheap check looks for profiles without using the bucket. That check can miss profiles, so the window is only
//! *presumed* to be empty. From time to time, one check against the newest catalog *confirms* all these windows. If any check finds
//! profiles, every window since the last confirmed one is evaluated as usual.

use std::time::Duration;

use flamelake_api::roles::ProfileAbsenceQuery;
use flamelake_model::TenantId;
use flamelake_tenant_rules::recording_rule::is_static_rule_id;

use super::{Progress, Ruler};
use crate::window::RuleOutcome;

/// How long the recording rules of a tenant that seems to have no profiles may be skipped on the basis of a cheap check alone. That check
/// can miss profiles, so after this time the catalog is read to confirm it. If half of `recording-rules.catch-up` is shorter, that is the
/// limit instead.
const PRESUMED_MS_MAX: i64 = 15 * 60_000;

/// Tracks a tenant that has no profiles, so that its recording rules can be skipped. Up to `confirmed_ms`, the catalog has confirmed that
/// there are no profiles. Up to `presumed_ms`, only a cheap check has found none. Both times are in Unix milliseconds.
#[derive(Debug)]
pub(super) struct IdleTenant {
    confirmed_ms: i64,
    presumed_ms: i64,
    /// The number of recording rules that the tenant had when they were last evaluated.
    rules: u64,
    /// The ids of the recording rules that the configuration defined when the tenant's rules were last evaluated.
    static_ids: Vec<String>,
}

impl IdleTenant {
    /// Starts tracking a tenant without profiles. Its last time window was empty and ended at `end_ms`, and `outcomes` are the results of
    /// its rules.
    pub(super) fn since(end_ms: i64, outcomes: &[RuleOutcome]) -> Self {
        let static_ids = outcomes.iter().map(|outcome| outcome.id.clone()).filter(|id| is_static_rule_id(id)).collect();
        Self { confirmed_ms: end_ms, presumed_ms: end_ms, rules: outcomes.len() as u64, static_ids }
    }
}

impl Ruler {
    /// Skips the evaluation of the recording rules if the tenant still has no profiles, and returns how long to wait until the next time
    /// window is due. Otherwise returns `None`, and normal evaluation resumes.
    pub(super) async fn skip_idle_windows(&self, tenant: &TenantId, progress: &mut Progress) -> Option<Duration> {
        let mut idle = progress.idle.take()?;
        let delivered = progress.delivered.as_mut()?;
        // Resume normal evaluation if the configuration has a new rule. Such a rule starts to apply only when an evaluation first sees it,
        // so skipping would delay its start.
        let limits = self.limits.for_tenant(tenant);
        if !limits.recording_rules.iter().all(|(id, _)| idle.static_ids.iter().any(|known| known == id)) {
            return None;
        }
        let interval_ms = self.schedule.interval_ms;
        let end_ms = self.schedule.newest_due_ms(self.now_ms());
        if end_ms > idle.presumed_ms {
            // Check the catalog early enough. If the skipped time windows turn out to have profiles, they must still be within
            // `recording-rules.catch-up`, so that they can be evaluated.
            let age_ms = end_ms - idle.confirmed_ms;
            let is_confirmed = age_ms >= PRESUMED_MS_MAX || age_ms + interval_ms >= self.schedule.catch_up_ms / 2;
            let query =
                ProfileAbsenceQuery { tenant: tenant.clone(), start_ms: idle.confirmed_ms, end_ms, is_confirmed };
            if !self.is_silent(query).await {
                return None;
            }
            let windows = u64::try_from((end_ms - idle.presumed_ms) / interval_ms).unwrap_or_default();
            self.metrics.evaluations.with_label_values(&["empty"]).inc_by(windows * idle.rules);
            idle.presumed_ms = end_ms;
            if is_confirmed {
                idle.confirmed_ms = end_ms;
                delivered.end_ms = Some(end_ms);
                delivered.may_be_behind = false;
            }
        }
        self.unsent.lock().remove(tenant);
        let pause = self.pause_until(idle.presumed_ms + interval_ms + self.schedule.delay_ms);
        progress.idle = Some(idle);
        Some(pause)
    }

    async fn is_silent(&self, query: ProfileAbsenceQuery) -> bool {
        let _permit = self.permits.acquire().await;
        tokio::select! {
            biased;
            is_silent = self.evaluator.querier.is_silent(query) => is_silent,
            () = self.clock.sleep(self.evaluator.timeout) => false,
        }
    }
}
