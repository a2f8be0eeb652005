//! The Prometheus metrics of cluster membership.

use flamelake_runtime::health::Severity;

use crate::member::MemberId;
use crate::snapshot::health::HealthByMember;

flamelake_runtime::metrics! {
    pub(crate) struct Metrics {
        members: IntGauge = "flamelake_ring_members", "Members of the cluster that this process knows.";
        members_healthy: IntGauge = "flamelake_ring_members_healthy", "Members of the cluster that are alive.";
        member_sick: IntGaugeVec = "flamelake_ring_member_sick",
            "1 if this process is sick (cause `bucket`, `log` or `etcd`), or cannot reach another live member (`unreachable`). 0 if this process is healthy.",
            &["member", "cause"];
        epoch: IntGauge = "flamelake_ring_epoch", "Epoch of the member list that this process uses.";
        connected: IntGauge = "flamelake_ring_connected", "1 while this process receives changes of the member list from etcd.";
        last_contact: Gauge = "flamelake_ring_last_contact_timestamp_seconds", "When etcd last answered, in Unix seconds.";
        relists_total: IntCounter = "flamelake_ring_relists_total",
            "Complete reads of the member list after a connection to etcd was interrupted.";
        refused_total: IntCounter = "flamelake_ring_snapshots_refused_total",
            "Member lists that were not used at first because most members were missing.";
        registrations_total: IntCounter = "flamelake_ring_registrations_total", "Registrations of this process.";
        leases_lost_total: IntCounter = "flamelake_ring_leases_lost_total",
            "Leases of this process that expired before they were renewed.";
        logs_given_up_total: IntCounter = "flamelake_ring_logs_given_up_total",
            "Members that an operator removed through this process although their log was on a lost disk (`--accept-loss`).";
    }
}

impl Metrics {
    /// Each process exports its own health, and that of the members which cannot export theirs.
    pub(crate) fn export_health(&self, own: Option<&MemberId>, health: &HealthByMember) {
        self.member_sick.reset();
        for ((id, _), health) in health {
            let sickness = health.sickness.as_ref();
            if Some(id) == own || sickness.is_some_and(|sickness| sickness.severity == Severity::Unreachable) {
                let cause = sickness.map_or("none", |sickness| &sickness.cause);
                self.member_sick.with_label_values(&[id.as_str(), cause]).set(sickness.is_some().into());
            }
        }
    }
}
