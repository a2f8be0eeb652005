//! The Prometheus metrics of cluster membership.

flamelake_runtime::metrics! {
    pub(crate) struct Metrics {
        members: IntGauge = "flamelake_ring_members", "Members of the cluster that this process knows.";
        members_healthy: IntGauge = "flamelake_ring_members_healthy", "Members of the cluster that are alive.";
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
