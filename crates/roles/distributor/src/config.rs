//! Configuration keys of the distributor. Per-tenant limits are in `flamelake_config::Limits`.

use std::time::Duration;

use flamelake_config::ByteSize;

flamelake_config::section! {
    /// Distributor: accepts profiles and sends them to ingesters.
    pub struct DistributorConfig {
        /// Maximum size of all profiles that are processed at the same time, uncompressed, over all tenants. Above it, pushes fail with
        /// `resource_exhausted`. 0 = no limit.
        "distributor.inflight-bytes-max" => pub inflight_bytes_max: ByteSize = ByteSize(256 << 20),
        /// Maximum number of tenants that get their own value of the label `tenant` in the distributor's metrics. The first tenants to push
        /// after a start get one. Further tenants are counted together as `other`.
        "distributor.tenant-metrics-max" => pub tenant_metrics_max: usize = 1000,
        /// Number of profiles that are decoded at the same time, over all tenants. 0 = one per CPU.
        "distributor.decode-threads" => pub decode_threads: usize = 0,
        /// How long to wait for the ingester to store a push of up to 4 MiB. A larger push gets the same time again for each further 4 MiB.
        /// After that, the push fails with `deadline_exceeded`. 0 = no limit.
        "distributor.push.timeout" => pub push_timeout: Duration = Duration::from_secs(5),
        /// Maximum push rate at which a tenant uses only one ingester of a cluster. The rate is in bytes per second, summed over all
        /// distributors. The services of a busier tenant are spread over 2, 4, 8 or more ingesters. 0 = every tenant uses all ingesters.
        "distributor.tenant-rate-per-shard" => pub tenant_rate_per_shard: ByteSize = ByteSize(64 << 10),
        /// Maximum push rate at which a service uses only one ingester of a cluster. The rate is in bytes per second, summed over all
        /// distributors. The series of a busier service are spread over 2, 4, 8 or more ingesters. 0 = services are never spread.
        "distributor.service-rate-per-shard" => pub service_rate_per_shard: ByteSize = ByteSize(4 << 20),
    }
}
