//! The metrics of findings. They name no service and no function, because `/metrics` needs no token.

use flamelake_analysis::finding::FindingKind;
use flamelake_model::TenantId;
use prometheus::core::Collector;
use prometheus::{IntCounterVec, IntGaugeVec, Opts, Registry};

/// The number of open findings of each kind, in the order of [`FindingKind::ALL`].
pub(crate) type OpenCounts = [usize; FindingKind::ALL.len()];

#[derive(Clone, Debug)]
pub(crate) struct Metrics {
    open: IntGaugeVec,
    /// Labelled by outcome.
    pub(crate) checks: IntCounterVec,
    /// Labelled by outcome.
    pub(crate) notifications: IntCounterVec,
}

impl Metrics {
    pub(crate) fn register(registry: &Registry) -> Result<Self, prometheus::Error> {
        fn add<C: Collector + Clone + 'static>(registry: &Registry, metric: C) -> Result<C, prometheus::Error> {
            registry.register(Box::new(metric.clone())).map(|()| metric)
        }
        let open = IntGaugeVec::new(
            Opts::new("flamelake_findings_open", "Open findings of the tenants that this querier watches, by kind."),
            &["tenant", "kind"],
        )?;
        let checks =
            Opts::new("flamelake_findings_checks_total", "Checks of one service for findings, by outcome: ok, failed.");
        let notifications = Opts::new(
            "flamelake_findings_notifications_total",
            "Findings posted to the webhook, by outcome: sent, failed, unknown.",
        );
        let metrics = Self {
            open: add(registry, open)?,
            checks: add(registry, IntCounterVec::new(checks, &["outcome"])?)?,
            notifications: add(registry, IntCounterVec::new(notifications, &["outcome"])?)?,
        };
        // A counter that starts at 0 shows its first increase.
        for (counters, outcomes) in
            [(&metrics.checks, &["ok", "failed"][..]), (&metrics.notifications, &["sent", "failed", "unknown"])]
        {
            outcomes.iter().for_each(|outcome| counters.with_label_values(&[outcome]).reset());
        }
        Ok(metrics)
    }

    /// A count of 0 removes the series, so that tenants without findings cost none.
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
