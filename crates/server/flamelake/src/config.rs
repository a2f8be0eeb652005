//! Combines all configuration sections. This is the only place that knows every key.

mod self_profiling;

use std::path::{Path, PathBuf};
use std::time::Duration;

use flamelake_auth::SignOnConfig;
use flamelake_config::{ByteSize, CaseInsensitiveKeyword};
use flamelake_rpc::TenancyMode;

pub(crate) use self::self_profiling::SelfProfilingConfig;

flamelake_config::section! {
    /// Server: roles, ports, tenants and tokens.
    pub struct ServerSettings {
        /// Roles of this process, separated by commas: `all`, `distributor`, `ingester`, `store-gateway`, `querier`, `compactor`, or the
        /// groups `write` (distributor, ingester), `read` (querier) and `backend` (store-gateway, compactor). Anything other than all roles
        /// requires `ring.etcd.endpoints`.
        "target" => pub target: CaseInsensitiveKeyword = "all".into(),
        /// Address of the public port, which serves Connect, gRPC, gRPC-Web and HTTP. `::` or empty: all interfaces. Default:
        /// the environment variable `FLAMELAKE_LISTEN_ADDRESS`, or else all interfaces with `auth.tokens-file`, and `localhost` without it.
        "server.http-listen-address" => pub http_listen_address: String = String::new(),
        /// Number of the public port.
        "server.http-listen-port" => pub http_listen_port: u16 = 4040,
        /// Address of the internal gRPC port. Empty: all interfaces.
        "server.grpc-listen-address" => pub grpc_listen_address: String = String::new(),
        /// Number of the internal gRPC port, on which the members of a cluster call each other. It is only open if `ring.etcd.endpoints` is
        /// set.
        "server.grpc-listen-port" => pub grpc_listen_port: u16 = 9095,
        /// Address of the admin port. `::` or empty: all interfaces. Default: `localhost` if the public port is on loopback and there is no
        /// `auth.tokens-file`, and otherwise all interfaces.
        "server.admin-listen-address" => pub admin_listen_address: String = String::new(),
        /// Number of the admin port, which serves requests that users must not make: `/ring`, `/ingester/…`, `/config`, `/debug/pprof/` and
        /// `/api/v1/delete`. Its `/metrics` contains the names of all tenants. 0 = the public port serves these requests.
        "server.admin-listen-port" => pub admin_listen_port: u16 = 0,
        /// Memory that this process may use. The limits for requests, recent rows, caches, merges and queries are derived from it unless
        /// you set them (`docs/operations/memory.md`). Close to the limit, requests fail with `unavailable`. 0 = the limit of the container
        /// or service, or else the memory of the machine, less one sixteenth.
        "memory.limit" => pub memory_limit: ByteSize = ByteSize(0),
        /// Maximum memory for all requests together: their bodies, decompressed data and decoded messages. Further requests fail with
        /// `unavailable`. A request that needs more on its own fails with `resource_exhausted`. If you set this key, it applies to each
        /// port separately. Default: a quarter of `memory.limit`.
        "server.request-bodies-bytes-max" => pub request_bodies_bytes_max: ByteSize = ByteSize(1 << 30),
        /// How long a connection may be idle before the headers of its next request have arrived. After that, it is closed. Applies to all
        /// ports.
        "server.http-idle-timeout" => pub http_idle_timeout: Duration = Duration::from_secs(120),
        /// Maximum age of a connection to the public port. A connection is closed with its first response after a random time between half
        /// of this age and all of it. Its client then reconnects, so a load balancer can give it to a new process. 0 = no limit.
        "server.http-connection-age-max" => pub http_connection_age_max: Duration = Duration::from_secs(300),
        /// How long the body of a request may stall. After that, the request is refused. Does not apply to gRPC streams.
        "server.http-body-idle-timeout" => pub http_body_idle_timeout: Duration = Duration::from_secs(30),
        /// Host names under which clients call the public and the admin port; `*.example.org` includes all names below it. Requests for
        /// other hosts fail with status 403. This prevents a web page from reaching a server in a private network through a host name of
        /// its own. IP addresses and `localhost` are always allowed. Behind a proxy, list the names that the proxy sends. Empty: a port that
        /// listens on loopback allows no other name, and any other port allows every name.
        "server.allowed-hosts" => pub allowed_hosts: Vec<String> = Vec::new(),
        /// If true, every request must name its tenant in the `X-Scope-OrgID` header; otherwise it gets 401. If false, all data belongs to
        /// the tenant `anonymous`.
        "auth.multitenancy-enabled" | "multitenancy-enabled" => pub multitenancy_enabled: bool = false,
        /// File with request tokens, one per line. If it is set, requests to the public and the admin port need a token
        /// (`docs/security.md`). `flamelake token` generates tokens. The file is reloaded when it changes. Empty: everyone can push and
        /// query, and the server's own user and root can also operate the server from its machine.
        "auth.tokens-file" => pub auth_tokens_file: String = String::new(),
        /// If true, a server without `auth.tokens-file` lets everyone who reaches it delete data, flush, shut down ingesters, read the
        /// configuration and record profiles of the server. If false, only the server's own user and root can do this, from its machine.
        "auth.open-admin" => pub auth_open_admin: bool = false,
        /// If true, only tenants that were created with `flamelake admin tenants create` can push and query. If false, a tenant also begins
        /// with its first push.
        "auth.require-created-tenants" => pub require_created_tenants: bool = false,
        /// YAML file with limits of single tenants: `overrides: {tenant: {limit: value}}`. It is reloaded when it changes. Empty: all
        /// tenants have the same limits.
        "runtime-config.file" => pub runtime_config_file: String = String::new(),
        /// For tests: name of a background task that panics when it starts, which ends the process. Empty: no task.
        "testing.panic" => pub testing_panic: String = String::new(),
        nested {
            /// TLS of the public port.
            pub http_tls: flamelake_rpc::tls::HttpTlsConfig,
            /// TLS of the internal port.
            pub grpc_tls: flamelake_rpc::tls::GrpcTlsConfig,
            /// TLS of the admin port.
            pub admin_tls: flamelake_rpc::tls::AdminTlsConfig,
            /// Single sign-on.
            pub sign_on: SignOnConfig,
            /// Logs and traces.
            pub telemetry: flamelake_telemetry::TelemetryConfig,
            /// The object store.
            pub storage: flamelake_object_storage::StorageConfig,
            /// The write path.
            pub distributor: flamelake_distributor::DistributorConfig,
            /// The ingester, which holds recent profiles in memory until it writes them to blocks.
            pub ingester: flamelake_ingester::IngesterConfig,
            /// The write-ahead log.
            pub journal: flamelake_journal::JournalConfig,
            /// Calls between members of the cluster.
            pub peers: flamelake_rpc::peer::PeerConfig,
            /// Cluster membership.
            pub ring: flamelake_ring::RingConfig,
            /// The catalogs of blocks.
            pub catalog: flamelake_catalog::CatalogConfig,
            /// Reading of blocks.
            pub store_gateway: flamelake_store_gateway::StoreGatewayConfig,
            /// Symbolisation of native code.
            pub symbolizer: flamelake_debuginfo::SymbolizerConfig,
            /// The query API.
            pub querier: flamelake_querier::QuerierConfig,
            /// Access to source code, which is shown next to profiles.
            pub vcs: flamelake_vcs::VcsConfig,
            /// Recording rules, which turn profiles into metrics.
            pub recording_rules: flamelake_recording_rules::RecordingRulesConfig,
            /// The automatic search for findings, such as regressions and leaks.
            pub findings: flamelake_findings::FindingsConfig,
            /// Compaction and retention.
            pub compactor: flamelake_compactor::CompactorConfig,
            /// Profiles of the server itself.
            pub self_profiling: SelfProfilingConfig,
            /// The default limits per tenant.
            pub limits: flamelake_config::Limits,
        }
    }
}

impl ServerSettings {
    /// Whether this process is a member of a cluster.
    pub(crate) fn has_peers(&self) -> bool {
        !self.ring.etcd.endpoints.is_empty()
    }

    /// The default folder of the write-ahead log with the `filesystem` backend. It is inside the storage folder, so that one folder holds
    /// all state.
    pub(crate) fn log_folder_beside_blocks(&self) -> Option<PathBuf> {
        let storage = &self.storage;
        (storage.backend == "filesystem").then(|| Path::new(&storage.filesystem.dir).join(&storage.prefix).join("log"))
    }

    /// Whether requests name their tenant.
    pub(crate) fn tenancy(&self) -> TenancyMode {
        if self.multitenancy_enabled { TenancyMode::Multi } else { TenancyMode::Single }
    }
}
