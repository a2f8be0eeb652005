//! The metrics of findings. They name no service and no function, because `/metrics` needs no token.

use flamelake_detection::finding::FindingKind;
use flamelake_model::TenantId;
use flamelake_runtime::metrics::init_counters_to_zero;

/// The number of open findings of each kind, in the order of [`FindingKind::ALL`].
pub(crate) type OpenCounts = [usize; FindingKind::ALL.len()];

flamelake_runtime::metrics! {
    pub(crate) struct Metrics {
        open: IntGaugeVec = "flamelake_findings_open", "Open findings of the tenants that this querier watches, by kind.",
            &["tenant", "kind"];
        checks: IntCounterVec = "flamelake_findings_checks_total", "Checks of one service for findings, by outcome: ok, failed.",
            &["outcome"];
        incident_checks: IntCounterVec = "flamelake_findings_incident_checks_total",
            "Checks of one service for incidents, by outcome: ok, failed.", &["outcome"];
        incidents_checked: IntGauge = "flamelake_findings_incidents_checked_timestamp_seconds",
            "End of the last minute that this querier has checked for incidents, as a Unix time. 0 before the first check.";
        incidents_lag: IntGauge = "flamelake_findings_incidents_lag_seconds",
            "Time since the end of the oldest minute that this querier has yet to check for incidents. 0 if none is due.";
        notifications: IntCounterVec = "flamelake_findings_notifications_total",
            "Findings posted to receivers, by outcome: sent, failed, unknown.", &["outcome"];
        receivers_failing: IntGauge = "flamelake_findings_receivers_failing",
            "Chats and replicas of Alertmanager for which this querier has findings, and whose last request failed.";
    }
}

impl Metrics {
    pub(crate) fn started_at_zero(self) -> Self {
        init_counters_to_zero(&self.checks, &["ok", "failed"]);
        init_counters_to_zero(&self.incident_checks, &["ok", "failed"]);
        init_counters_to_zero(&self.notifications, &["sent", "failed", "unknown"]);
        self
    }

    /// Sets the gauge of open findings for a tenant. A count of 0 removes the series, so that tenants without findings
    /// add no series.
    pub(crate) fn set_open(&self, tenant: &TenantId, counts: OpenCounts) {
        let tenant = tenant.to_string();
        for (kind, count) in FindingKind::ALL.into_iter().zip(counts) {
            match count {
                0 => drop(self.open.remove_label_values(&[&*tenant, kind.name()])),
                _ => self.open.with_label_values(&[&*tenant, kind.name()]).set(count as i64),
            }
        }
    }
}
