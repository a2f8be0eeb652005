//! Skips the windows of a tenant that has no profiles. No rule can have a value then, so the rules are neither read nor evaluated.
//!
//! Each window gets a check that does not use the bucket. Such windows are only presumed to be empty. From time to time, one check against
//! the newest catalog confirms them all. If any check finds profiles, every window since the last confirmed one is evaluated as usual.

use std::time::Duration;

use flamelake_api::roles::SilenceQuery;
use flamelake_model::TenantId;
use flamelake_model::recording_rule::is_static_id;

use super::{Progress, Ruler};
use crate::window::Outcome;

/// Windows are confirmed after this long, or after half of `recording-rules.catch-up` if that is shorter.
const PRESUMED_MS_MAX: i64 = 15 * 60_000;

/// How far a tenant's windows are empty, in Unix milliseconds.
#[derive(Debug)]
pub(super) struct Silence {
    confirmed_ms: i64,
    presumed_ms: i64,
    /// The number of rules in the last evaluated window.
    rules: u64,
    /// The ids of those that come from the configuration.
    static_ids: Vec<String>,
}

impl Silence {
    /// Begins after an empty window with these outcomes.
    pub(super) fn since(end_ms: i64, outcomes: &[Outcome]) -> Self {
        let static_ids = outcomes.iter().map(|outcome| outcome.id.clone()).filter(|id| is_static_id(id)).collect();
        Self { confirmed_ms: end_ms, presumed_ms: end_ms, rules: outcomes.len() as u64, static_ids }
    }
}

impl Ruler {
    /// Skips the due windows if the tenant is still silent, and returns the pause until the next one. Otherwise it ends the silence.
    pub(super) async fn skip_silence(&self, tenant: &TenantId, progress: &mut Progress) -> Option<Duration> {
        let mut silence = progress.silence.take()?;
        let delivered = progress.delivered.as_mut()?;
        // A new rule from the configuration must be seen and stored now, because it counts from then.
        let limits = self.limits.for_tenant(tenant);
        if !limits.recording_rules.iter().all(|(id, _)| silence.static_ids.iter().any(|known| known == id)) {
            return None;
        }
        let interval_ms = self.schedule.interval_ms;
        let end_ms = self.schedule.newest_due_ms(self.now_ms());
        if end_ms > silence.presumed_ms {
            // The next check must still find these windows within the catch-up period.
            let age_ms = end_ms - silence.confirmed_ms;
            let is_confirmed = age_ms >= PRESUMED_MS_MAX || age_ms + interval_ms >= self.schedule.catch_up_ms / 2;
            let query = SilenceQuery { tenant: tenant.clone(), start_ms: silence.confirmed_ms, end_ms, is_confirmed };
            if !self.is_silent(query).await {
                return None;
            }
            let windows = u64::try_from((end_ms - silence.presumed_ms) / interval_ms).unwrap_or_default();
            self.metrics.evaluations.with_label_values(&["empty"]).inc_by(windows * silence.rules);
            silence.presumed_ms = end_ms;
            if is_confirmed {
                silence.confirmed_ms = end_ms;
                (delivered.end_ms, delivered.may_be_behind) = (Some(end_ms), false);
            }
        }
        self.unsent.lock().remove(tenant);
        let pause = self.pause_until(silence.presumed_ms + interval_ms + self.schedule.delay_ms);
        progress.silence = Some(silence);
        Some(pause)
    }

    async fn is_silent(&self, query: SilenceQuery) -> bool {
        let _turn = self.turns.acquire().await;
        tokio::select! {
            biased;
            is_silent = self.evaluator.querier.is_silent(query) => is_silent,
            () = self.clock.sleep(self.evaluator.within) => false,
        }
    }
}
