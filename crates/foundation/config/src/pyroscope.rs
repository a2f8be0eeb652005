//! What to do with the keys of Grafana Pyroscope that Flamelake does not have. The names come from Pyroscope's public documentation.
//!
//! Such keys are refused, not translated, because few of them mean exactly the same as their counterpart.

use self::Equivalent::{Key, NotNeeded, Unsupported};

/// What Flamelake has in place of a key of Pyroscope.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Equivalent {
    /// This key does the job. A limit of tenants has the form `limits.NAME`.
    Key(&'static str),
    /// The key can be removed, for this reason.
    NotNeeded(&'static str),
    /// Removing the key changes what the user relies on. The text says how.
    Unsupported(&'static str),
}

/// Names in YAML and names of flags, normalised and separated by spaces. A `*` stands for any text. The first match counts. A
/// `*` must not cover a key that the user could need, because the advice would be to remove it.
#[rustfmt::skip]
const TABLE: &[(&str, Equivalent)] = &[
    // Retention and disks.
    ("limits.compactor-blocks-retention-period compactor.blocks-retention-period compactor.retention-period retention limits.retention",
        Key("limits.retention-period")),
    ("pyroscopedb.data-path storage-path", Key("storage.filesystem.dir")),
    ("pyroscopedb.max-block-duration", Key("ingester.flush-interval")),
    ("pyroscopedb.min-free-disk-* pyroscopedb.min-disk-available-* pyroscopedb.enforcement-interval pyroscopedb.disable-enforcement \
      pyroscopedb.retention-*",
        Unsupported("a full disk refuses new profiles, unless compactor.retention-size lets them displace the oldest ones")),
    ("pyroscopedb.*", NotNeeded("Flamelake sizes its blocks itself")),
    ("compactor.deletion-delay", Key("catalog.delete-delay")),
    ("compactor.data-dir blocks-storage.bucket-store.sync-dir store-gateway.bucket-store.sync-dir",
        NotNeeded("blocks are read directly from the bucket")),
    ("limits.compactor-downsampler-enabled compactor.compactor-downsampler-enabled compactor.downsampler-enabled",
        NotNeeded("blocks have sums over time without a setting")),
    ("compactor.enabled-tenants compactor.disabled-tenants", Unsupported("the compactor works on all tenants")),
    ("limits.compactor-split-* limits.compactor-tenant-shard-size limits.compactor-partial-block-* \
      compactor.block-ranges compactor.split-* compactor.compactor-tenant-shard-size compactor.max-* \
      compactor.block-sync-concurrency compactor.meta-sync-concurrency compactor.cleanup-concurrency compactor.compaction-jobs-order \
      compactor.compaction-retries compactor.compaction-split-by compactor.first-level-compaction-wait-period compactor.partial-block-*",
        NotNeeded("the compactor plans and divides its work itself")),

    // Object stores.
    ("storage.storage-prefix", Key("storage.prefix")),
    ("storage.s3.bucket", Key("storage.s3.bucket-name")),
    ("storage.gcs.bucket", Key("storage.gcs.bucket-name")),
    ("storage.s3.bucket-lookup-type", NotNeeded("the first request finds out where the bucket's name belongs")),
    ("storage.s3.native-aws-auth-enabled", NotNeeded("without an access key, Flamelake uses the credentials of the environment")),
    ("storage.s3.signature-version", NotNeeded("Flamelake always signs with version 4")),
    ("storage.s3.sse.kms-encryption-context limits.s3-sse-kms-encryption-context",
        Unsupported("objects are encrypted with the default context")),
    ("storage.s3.http.insecure-skip-verify",
        Unsupported("certificates are always checked, so give the CA certificate in storage.s3.tls-ca-path")),
    ("storage.s3.http.tls-ca-path storage.s3.http.tls-config.ca-file", Key("storage.s3.tls-ca-path")),
    ("storage.s3.http.tls-cert-path storage.s3.http.tls-key-path storage.s3.http.tls-server-name storage.s3.http.tls-config.* \
      storage.gcs.http.insecure-skip-verify",
        Unsupported("the bucket's certificate is always checked against its host name, and Flamelake sends no client certificate")),
    ("storage.s3.http.* storage.gcs.http.* storage.s3.max-* storage.s3.expect-continue-timeout storage.s3.tls-handshake-timeout",
        NotNeeded("Flamelake manages its connections to the bucket itself")),
    ("storage.azure.max-retries", Key("storage.attempts-max")),
    ("storage.azure.endpoint-suffix", Unsupported("give the whole URL in storage.azure.endpoint")),
    ("storage.azure.connection-string", Unsupported("give its parts in storage.azure.account-name and storage.azure.account-key")),
    ("storage.azure.user-assigned-id", Unsupported("give the identity in the environment variable AZURE_CLIENT_ID")),
    ("storage.azure.az-tenant-id storage.azure.client-id storage.azure.client-secret",
        Unsupported("use the environment variables AZURE_TENANT_ID, AZURE_CLIENT_ID and AZURE_CLIENT_SECRET")),
    ("storage.swift.* storage.cos.*", Unsupported("use the S3 interface of this object store, with storage.backend=s3")),

    // Ports and processes.
    ("server.log-level", Key("log.level")),
    ("server.log-format", Key("log.format")),
    ("api.base-url server.http-path-prefix", Key("server.path-prefix")),
    ("server.http-server-idle-timeout", Key("server.http-idle-timeout")),
    ("server.http-tls-config.cert-file", Key("server.http-tls-cert-path")),
    ("server.http-tls-config.key-file", Key("server.http-tls-key-path")),
    ("server.http-tls-config.client-ca-file", Key("server.http-tls-client-ca")),
    ("server.http-tls-config.client-auth-type", Key("server.http-tls-client-auth")),
    ("server.grpc-tls-config.cert-file", Key("server.grpc-tls-cert-path")),
    ("server.grpc-tls-config.key-file", Key("server.grpc-tls-key-path")),
    ("server.grpc-tls-config.client-ca-file", Key("server.grpc-tls-client-ca")),
    ("server.grpc-tls-config.client-auth-type", Key("server.grpc-tls-client-auth")),
    ("server.tls-min-version server.tls-cipher-suites", Unsupported("the ports always accept TLS 1.2 and 1.3")),
    ("server.http-server-read-timeout server.http-server-write-timeout server.http-read-timeout server.http-write-timeout",
        NotNeeded("each route has its own deadline, which is querier.timeout for queries")),
    ("server.grpc-server-max-recv-msg-size server.grpc-server-max-send-msg-size server.grpc-max-recv-msg-size-bytes \
      server.grpc-max-send-msg-size-bytes",
        NotNeeded("pushes have the limit max_profile_size_bytes, and calls between processes rpc.message-bytes-max")),
    ("server.grpc-server-* server.grpc.* server.grpc-max-concurrent-streams server.http-listen-conn-limit server.http-conn-limit \
      server.grpc-listen-conn-limit server.grpc-conn-limit distributor.pool-config.* distributor.client-cleanup-period \
      distributor.health-check-* querier.pool-config.* querier.client-cleanup-period querier.health-check-*",
        NotNeeded("Flamelake manages its connections itself")),
    ("server.graceful-shutdown-timeout", NotNeeded("a process that stops waits for its requests, for at most querier.timeout")),
    ("shutdown-delay", Unsupported("delay the signal instead, as the chart does with preStopSleepSeconds")),
    ("admin-server.*", Unsupported("server.admin-listen-port gives operators a port of their own")),
    ("runtime-config.period runtime-config.reload-period", NotNeeded("the file is reloaded when it changes")),
    ("show-banner config.show-banner", NotNeeded("Flamelake does not print a banner")),
    ("analytics.* usage-stats.*", NotNeeded("Flamelake never sends usage reports")),
    ("tracing.enabled tracing.profiling-enabled", NotNeeded("Flamelake sends traces only if tracing.otlp-endpoint is set")),
    ("self-profiling.disable-push self-profiling.mutex-profile-fraction self-profiling.block-profile-rate self-profiling.use-k6-*",
        NotNeeded("Flamelake profiles itself only if self-profiling.push-url is set")),
    ("self-profiling.tenant-id", Key("self-profiling.push-tenant")),
    ("embedded-grafana.*", NotNeeded("Flamelake has its own web UI")),
    ("scrape-configs scrape-configs.*", Unsupported("the server does not scrape, so run `flamelake scrape` or Grafana Alloy")),

    // TLS between processes. Pyroscope has these keys once for each of its clients.
    ("*grpc-client-config.tls-enabled querier.frontend-client.tls-enabled", Key("rpc.tls-enabled")),
    ("*grpc-client-config.tls-ca-path querier.frontend-client.tls-ca-path", Key("rpc.tls-ca-path")),
    ("*grpc-client-config.tls-cert-path querier.frontend-client.tls-cert-path", Key("rpc.tls-cert-path")),
    ("*grpc-client-config.tls-key-path querier.frontend-client.tls-key-path", Key("rpc.tls-key-path")),
    ("*grpc-client-config.tls-server-name querier.frontend-client.tls-server-name", Key("rpc.tls-server-name")),
    ("*grpc-client-config.tls-* querier.frontend-client.tls-*",
        Unsupported("with rpc.tls-enabled, processes always check certificates, and use TLS 1.2 or 1.3")),
    ("memberlist.tls-*", Unsupported("members find each other through etcd, so use ring.etcd.tls-enabled and the keys beside it")),

    // Recording rules.
    ("compaction-worker.metrics-exporter.remote-write-address", Key("recording-rules.remote-write-url")),
    ("compaction-worker.metrics-exporter.rules-source.static", Key("limits.recording-rules")),
    ("compaction-worker.metrics-exporter.enabled", Key("tenant-settings.recording-rules.enabled")),
    ("compaction-worker.metrics-exporter.*",
        Unsupported("queriers evaluate the rules if tenant-settings.recording-rules.enabled and recording-rules.remote-write-url are set")),

    // The cluster.
    ("*.etcd.endpoints etcd.endpoints", Key("ring.etcd.endpoints")),
    ("*.kvstore.etcd.* distributor.ring.etcd.* compactor.ring.etcd.* store-gateway.sharding-ring.etcd.* segment-writer.*etcd.* etcd.*",
        Unsupported("the keys below ring.etcd configure the connection to etcd")),
    ("*.availability-zone *.instance-availability-zone", Key("ring.instance-zone")),
    ("*.lifecycler.address *.lifecycler.addr *.ring.instance-addr *.sharding-ring.instance-addr frontend.instance-addr \
      query-frontend.instance-addr memberlist.advertise-addr",
        Key("ring.instance-addr")),
    ("*.lifecycler.id *.ring.instance-id *.sharding-ring.instance-id", Key("ring.instance-id")),
    ("ingester.lifecycler.ring.replication-factor distributor.replication-factor store-gateway.sharding-ring.replication-factor",
        NotNeeded("the write-ahead log keeps each profile safe, so profiles are not replicated")),
    ("ingester.lifecycler.min-ready-duration ingester.min-ready-duration ingester.lifecycler.final-sleep ingester.final-sleep",
        NotNeeded("an ingester is ready as soon as the other members know it")),
    ("memberlist.* consul.* multi.* ring.store ring.prefix ring.heartbeat-timeout ingester.lifecycler.* ingester.num-tokens \
      ingester.heartbeat-* ingester.join-after ingester.tokens-file-path ingester.unregister-on-shutdown \
      ingester.readiness-check-ring-health distributor.ring.* distributor.zone-awareness-enabled compactor.ring.* \
      compactor.sharding-ring.* store-gateway.sharding-ring.*",
        NotNeeded("the members of a cluster find each other through ring.etcd.endpoints")),
    ("distributor.pushtimeout distributor.push-timeout", Key("distributor.push.timeout")),
    ("limits.ingestion-tenant-shard-size distributor.ingestion-tenant-shard-size limits.store-gateway-tenant-shard-size \
      store-gateway.tenant-shard-size limits.adaptive-placement-* adaptive-placement.*",
        NotNeeded("a tenant is spread over as many processes as its load requires")),
    ("architecture.* architecture-storage write-path write-path.* limits.write-path* enable-query-backend* \
      limits.enable-query-backend* segment-writer.* metastore.* query-backend.* compaction-worker.*",
        NotNeeded("Flamelake has one storage design, whose roles are in docs/operations/cluster.md")),

    // Limits and queries.
    ("limits.max-local-series-per-tenant ingester.max-local-series-per-tenant",
        NotNeeded("the limit max_global_series_per_tenant applies to the whole cluster")),
    ("limits.distributor-aggregation-* distributor.aggregation-*", Unsupported("each pushed profile is stored by itself")),
    ("limits.enforce-labels-order validation.enforce-labels-order", NotNeeded("Flamelake sorts labels itself")),
    ("limits.ingestion-artificial-delay distributor.ingestion-artificial-delay",
        NotNeeded("a push is acknowledged as soon as it is stored")),
    ("limits.max-query-parallelism querier.max-query-parallelism limits.split-queries-by-interval \
      querier.split-queries-by-interval",
        NotNeeded("a query is divided by blocks")),
    ("limits.query-analysis-* querier.query-analysis-*", NotNeeded("the analysis of queries has no settings")),
    ("querier.query-store-after blocks-storage.bucket-store.* store-gateway.bucket-store.*",
        NotNeeded("each query finds its blocks in the catalog")),
    ("frontend.async-queries-enabled", Key("query-frontend.async-queries-enabled")),
    ("frontend-worker.max-concurrent", Key("querier.max-concurrent")),
    ("query-scheduler.max-outstanding-requests-per-tenant", Key("querier.max-queued")),
    ("frontend.* frontend-worker.* query-scheduler.* query-frontend.grpc-client-config.* query-frontend.instance-* \
      query-frontend.scheduler-* querier.frontend-client.*",
        NotNeeded("queriers queue and divide their queries themselves")),
    ("limits.symbolizer.enabled", Key("symbolizer.enabled")),
    ("symbolizer.debuginfod-url", Key("symbolizer.debuginfod-urls")),
    ("server.register-instrumentation", NotNeeded("every process serves /metrics")),
    ("overrides-exporter.*", NotNeeded("every process exports the limits as metrics")),
];

/// Looks up a normalised name. Limits are also found without `limits.`, as they are written in the overrides of a tenant.
pub(crate) fn find_counterpart(name: &str) -> Option<Equivalent> {
    let find = |name: &str| {
        let row = TABLE.iter().find(|(patterns, _)| patterns.split(' ').any(|pattern| is_match(pattern, name)));
        row.map(|(_, equivalent)| *equivalent)
    };
    find(name).or_else(|| find(&format!("limits.{name}")))
}

fn is_match(pattern: &str, name: &str) -> bool {
    let Some((start, rest_of_pattern)) = pattern.split_once('*') else { return pattern == name };
    let Some(rest) = name.strip_prefix(start) else { return false };
    (0..=rest.len()).filter_map(|skipped| rest.get(skipped..)).any(|end| is_match(rest_of_pattern, end))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn no_row_is_hidden_by_an_earlier_one() {
        for (patterns, equivalent) in TABLE {
            for pattern in patterns.split(' ') {
                assert_eq!(find_counterpart(&pattern.replace('*', "x")), Some(*equivalent), "{pattern}");
            }
        }
    }

    #[test]
    fn typos_of_our_keys_are_not_taken_for_keys_of_pyroscope() {
        for name in ["ring.etcd.endponts", "ring.instance-adr", "rpc.tls-enable", "recording-rules.remote-write-ur"] {
            assert_eq!(find_counterpart(name), None, "{name}");
        }
    }

    #[test]
    fn no_key_that_protects_a_connection_is_called_unneeded() {
        let clients = [
            "frontend.grpc-client-config",
            "frontend-worker.grpc-client-config",
            "query-frontend.grpc-client-config",
            "query-scheduler.grpc-client-config",
            "query-backend.grpc-client-config",
            "metastore.grpc-client-config",
            "segment-writer.grpc-client-config",
            "querier.frontend-client",
            "memberlist",
            "distributor.ring.etcd",
            "compactor.sharding-ring.kvstore.etcd",
            "store-gateway.sharding-ring.etcd",
            "segment-writer.lifecycler.ring.kvstore.etcd",
        ];
        for client in clients {
            for key in ["enabled", "ca-path", "cert-path", "key-path", "server-name", "min-version", "cipher-suites"] {
                let name = format!("{client}.tls-{key}");
                assert!(matches!(find_counterpart(&name), Some(Key(_) | Unsupported(_))), "{name}");
            }
        }
    }
}
