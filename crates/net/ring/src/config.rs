//! The configuration keys `ring.*`.

use std::time::Duration;

use flamelake_config::Secret;

flamelake_config::section! {
    /// The ring: the list of the members of a cluster. Without etcd, this process is the only member.
    pub struct RingConfig {
        /// Name of this process: unique in the cluster, and the same after a restart. It can contain letters, digits, `-`, `_` and `.`.
        /// Empty: the host name, or `all` without etcd.
        "ring.instance-id" => pub instance_id: String = String::new(),
        /// Host name or address under which other processes reach this one. Use a name that does not change. Empty: the host name.
        "ring.instance-addr" => pub instance_addr: String = String::new(),
        /// gRPC port under which other processes reach this one. 0 = `server.grpc-listen-port`.
        "ring.instance-port" => pub instance_port: u16 = 0,
        /// Zone of this process. Members of one zone can fail together. Empty: no zone.
        "ring.instance-zone" => pub instance_zone: String = String::new(),
        /// Number of tokens (positions on the hash ring) of a new member, from 1 to 4096. More tokens divide tenants, services and blocks
        /// more evenly among the members.
        "ring.tokens" => pub tokens: u64 = 128,
        /// Lifetime of a member's lease in etcd, which the member renews three times in this period. When the lease expires, the member
        /// gets no new pushes, blocks or tenants to work on. Minimum: 2s.
        "ring.lease-ttl" => pub lease_ttl: Duration = Duration::from_secs(5),
        /// How long after its etcd lease has expired a cluster member counts as lost. Another ingester then recovers the member's
        /// write-ahead log, if that log is in the bucket. A member without a log is removed. A short time can cause some unnecessary work,
        /// but no data loss.
        "ring.forget-after" => pub forget_after: Duration = Duration::from_secs(5),
        /// How long to keep using the previous member list when most members disappear from etcd at once.
        "ring.drop-grace" => pub drop_grace: Duration = Duration::from_secs(120),
        /// If true, an ingester whose write-ahead log is in the bucket writes all its rows into blocks at SIGTERM and leaves the ring, so
        /// that queries continue without it. If false, it stays a member, and queries may have to wait until it is back or recovered.
        "ring.unregister-on-shutdown" => pub unregister_on_shutdown: bool = true,
        nested {
            /// The connection to etcd, which stores the member list.
            pub etcd: EtcdConfig,
        }
    }
}

flamelake_config::section! {
    /// etcd: stores the members of the cluster. Requires etcd 3.4 or newer.
    pub struct EtcdConfig {
        /// Addresses of etcd, as `host:port` or URLs. Empty: no etcd, and therefore no cluster.
        "ring.etcd.endpoints" => pub endpoints: Vec<String> = Vec::new(),
        /// Prefix of all keys in etcd. Two clusters that share one etcd need different prefixes.
        "ring.etcd.prefix" => pub prefix: String = "flamelake/ring/".to_owned(),
        /// User name. Empty: no authentication.
        "ring.etcd.username" => pub username: String = String::new(),
        /// Password of the user.
        "ring.etcd.password" => pub password: Secret = Secret::default(),
        /// Timeout of one request, and of connecting.
        "ring.etcd.timeout" => pub timeout: Duration = Duration::from_secs(5),
        /// If true, use TLS. TLS is also used if an endpoint starts with `https://` or one of the files below is set.
        "ring.etcd.tls-enabled" => pub tls_enabled: bool = false,
        /// PEM file with the CA certificate of etcd. Empty: the CA certificates of the machine.
        "ring.etcd.tls-ca-path" => pub tls_ca_path: String = String::new(),
        /// PEM file with the client certificate. Empty: no client certificate.
        "ring.etcd.tls-cert-path" => pub tls_cert_path: String = String::new(),
        /// PEM file with the key of the client certificate.
        "ring.etcd.tls-key-path" => pub tls_key_path: String = String::new(),
        /// Name that the certificate of etcd must contain. Empty: the host of the endpoint.
        "ring.etcd.tls-server-name" => pub tls_server_name: String = String::new(),
    }
}
