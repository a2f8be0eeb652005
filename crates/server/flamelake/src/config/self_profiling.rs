//! The configuration keys of self-profiling.

use std::time::Duration;

use flamelake_config::Secret;

flamelake_config::section! {
    /// Self-profiling: profiles of the server itself. Operators can always record them at `/debug/pprof/`.
    pub struct SelfProfilingConfig {
        /// Server to which this process continuously pushes profiles of itself. These are CPU profiles, and heap profiles if jemalloc
        /// records them (`_RJEM_MALLOC_CONF=prof:true`). Can be the public port of this process. Empty: no profiles are pushed.
        "self-profiling.push-url" => pub push_url: String = String::new(),
        /// Duration of each pushed profile, from 1 s to 5 min.
        "self-profiling.push-interval" => pub push_interval: Duration = Duration::from_secs(15),
        /// Tenant of these profiles on that server. Empty: the request does not name a tenant.
        "self-profiling.push-tenant" => pub push_tenant: String = String::new(),
        /// Request token for that server, if it requires one. The token needs the permission `push`.
        "self-profiling.push-token" => pub push_token: Secret = Secret::default(),
    }
}

impl SelfProfilingConfig {
    /// The push interval, clamped to the range from 1 second to 5 minutes.
    pub(crate) fn interval(&self) -> Duration {
        self.push_interval.clamp(Duration::from_secs(1), Duration::from_secs(300))
    }
}
