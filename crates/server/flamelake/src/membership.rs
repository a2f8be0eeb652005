//! Derives this process's identity in the ring from its settings.

use std::sync::Arc;

use anyhow::{Context as _, ensure};
use flamelake_cluster::{Cluster, ClusterConfig, ClusterDeps, GrpcMemberConnector};
use flamelake_ring::{ClusterRole, MemberId, MemberIdentity, Ring, RingConfig, RingDeps};
use flamelake_runtime::clock::SharedClock;
use ulid::Ulid;

use crate::config::ServerSettings;
use crate::process::Process;
use crate::wiring::log_url;

/// The member ID of a process without a ring.
const SINGLE_SERVER_ID: &str = "all";

/// Reads the members of the ring. Waits for etcd without a timeout.
pub(crate) async fn open_ring(process: &Process) -> anyhow::Result<Ring> {
    let deps = RingDeps { clock: SharedClock::clone(&process.clock), registry: process.registry.clone() };
    Ok(Ring::open(process.settings.ring.clone(), deps).await?)
}

/// Returns this process as a member that has not joined yet.
pub(crate) fn create(process: &Process, ring: Ring) -> anyhow::Result<Cluster> {
    let Process { settings, roles, tls, clock, .. } = process;
    let log_url = log_url(settings);
    let config = ClusterConfig {
        is_alone: !settings.has_peers(),
        // An ingester with its write-ahead log on a local disk stays in the ring at shutdown, because it keeps that log for its next start.
        leaves_at_stop: settings.has_peers() && settings.ring.unregister_on_shutdown && !log_url.starts_with("file:"),
        commit_within: settings.ingester.shutdown_timeout,
        lease_ttl: settings.ring.lease_ttl,
    };
    let instance = MemberIdentity {
        id: member_id(&settings.ring)?,
        incarnation: Ulid::generate(),
        roles: roles.to_vec(),
        address: address(settings)?,
        zone: settings.ring.instance_zone.clone(),
        // A mark is a catalog entry which tells queriers that this ingester holds rows of a tenant. An ingester with its log on a disk
        // writes none. It must accept pushes while the bucket is down, and could not write a mark then.
        opens_marks: roles.has(ClusterRole::Ingester) && settings.has_peers() && !log_url.starts_with("file:"),
        storage_format: Some(settings.catalog.format_max),
        reads_format: Some(flamelake_catalog::CATALOG_FORMAT_MAX),
        log_url: roles.has(ClusterRole::Ingester).then_some(log_url),
    };
    let remote = GrpcMemberConnector::new(tls.peer_channels(settings));
    Ok(Cluster::new(config, instance, ClusterDeps { ring, remote: Arc::new(remote), clock: SharedClock::clone(clock) }))
}

/// Refuses settings with which this process cannot be a member.
pub(crate) fn check(settings: &ServerSettings) -> anyhow::Result<()> {
    ensure!(
        !settings.has_peers() || settings.grpc_listen_port != 0,
        "server.grpc-listen-port is 0, so other cluster members would be unable to reach this process: set a port number"
    );
    member_id(&settings.ring).map(drop)
}

/// Returns this process's member id, which also names its ingester and its write-ahead log. It is `ring.instance-id` if that is set. The
/// default is the host name in a cluster, and `all` without etcd, as in earlier releases.
fn member_id(config: &RingConfig) -> anyhow::Result<MemberId> {
    let id = match config.instance_id.as_str() {
        "" if config.etcd.endpoints.is_empty() => SINGLE_SERVER_ID.to_owned(),
        "" => host_name()?,
        id => id.to_owned(),
    };
    MemberId::parse(&id)
        .map_err(|error| anyhow::anyhow!("this process's name in the cluster (ring.instance-id, by default the host name) is invalid: {error}. To choose a valid name, set ring.instance-id"))
}

fn address(settings: &ServerSettings) -> anyhow::Result<String> {
    let host = match settings.ring.instance_addr.as_str() {
        "" if settings.ring.etcd.endpoints.is_empty() => "127.0.0.1".to_owned(),
        "" => host_name()?,
        host if host.contains(':') && !host.starts_with('[') => format!("[{host}]"),
        host => host.to_owned(),
    };
    let port = if settings.ring.instance_port == 0 { settings.grpc_listen_port } else { settings.ring.instance_port };
    Ok(format!("{host}:{port}"))
}

fn host_name() -> anyhow::Result<String> {
    let name = flamelake_runtime::system::host_name();
    name.context("cannot determine the host name of this machine: set ring.instance-id and ring.instance-addr")
}

#[cfg(test)]
mod tests {
    use flamelake_ring::EtcdConfig;

    use super::*;

    #[test]
    fn a_process_alone_keeps_its_name() {
        assert_eq!(member_id(&RingConfig::default()).unwrap().as_str(), "all");
        let named = RingConfig { instance_id: "a-1".to_owned(), ..RingConfig::default() };
        assert_eq!(member_id(&named).unwrap().as_str(), "a-1");
        let bad = RingConfig { instance_id: "a/1".to_owned(), ..RingConfig::default() };
        assert!(member_id(&bad).unwrap_err().to_string().ends_with("set ring.instance-id"));
    }

    #[test]
    fn addresses_are_host_and_port() {
        let ring = |addr: &str, port| RingConfig {
            instance_addr: addr.to_owned(),
            instance_port: port,
            etcd: EtcdConfig { endpoints: vec!["e:1".to_owned()], ..EtcdConfig::default() },
            ..RingConfig::default()
        };
        let of = |ring| address(&ServerSettings { ring, ..ServerSettings::default() }).unwrap();
        assert_eq!(of(ring("a.b", 0)), "a.b:9095");
        assert_eq!(of(ring("::1", 7)), "[::1]:7");
        assert_eq!(of(RingConfig::default()), "127.0.0.1:9095");
    }
}
