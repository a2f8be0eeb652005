//! The metrics of the ring.

use prometheus::{Gauge, IntCounter, IntGauge, Opts, Registry};

/// The help texts in [`Metrics::new`] describe each metric.
#[derive(Clone, Debug)]
pub(crate) struct Metrics {
    pub(crate) members: IntGauge,
    pub(crate) members_healthy: IntGauge,
    pub(crate) epoch: IntGauge,
    pub(crate) connected: IntGauge,
    pub(crate) last_contact: Gauge,
    pub(crate) relists_total: IntCounter,
    pub(crate) refused_total: IntCounter,
    pub(crate) registrations_total: IntCounter,
    pub(crate) leases_lost_total: IntCounter,
    pub(crate) logs_given_up_total: IntCounter,
}

impl Metrics {
    pub(crate) fn new(registry: &Registry) -> Result<Self, prometheus::Error> {
        let gauge = |name: &str, help: &str| -> Result<IntGauge, prometheus::Error> {
            let gauge = IntGauge::with_opts(Opts::new(name, help))?;
            registry.register(Box::new(gauge.clone()))?;
            Ok(gauge)
        };
        let counter = |name: &str, help: &str| -> Result<IntCounter, prometheus::Error> {
            let counter = IntCounter::new(name, help)?;
            registry.register(Box::new(counter.clone()))?;
            Ok(counter)
        };
        let last_contact =
            Gauge::new("flamelake_ring_last_contact_timestamp_seconds", "When etcd last answered, in Unix seconds.")?;
        registry.register(Box::new(last_contact.clone()))?;
        Ok(Self {
            members: gauge("flamelake_ring_members", "Members of the cluster that this process knows.")?,
            members_healthy: gauge("flamelake_ring_members_healthy", "Members of the cluster that are alive.")?,
            epoch: gauge("flamelake_ring_epoch", "Epoch of the member list that this process uses.")?,
            connected: gauge(
                "flamelake_ring_connected",
                "1 while this process receives changes of the member list from etcd.",
            )?,
            last_contact,
            relists_total: counter(
                "flamelake_ring_relists_total",
                "Complete reads of the member list after a connection to etcd was interrupted.",
            )?,
            refused_total: counter(
                "flamelake_ring_snapshots_refused_total",
                "Member lists that were not used at first because most members were missing.",
            )?,
            registrations_total: counter("flamelake_ring_registrations_total", "Registrations of this process.")?,
            leases_lost_total: counter(
                "flamelake_ring_leases_lost_total",
                "Leases of this process that expired before they were renewed.",
            )?,
            logs_given_up_total: counter(
                "flamelake_ring_logs_given_up_total",
                "Members that an operator removed through this process although their log was on a lost disk (`--accept-loss`).",
            )?,
        })
    }
}
