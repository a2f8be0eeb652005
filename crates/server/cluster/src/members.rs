//! Uses the ring to find the members that the roles of this process call. Local roles are called in memory, and all others over gRPC.

use std::fmt;
use std::sync::{Arc, OnceLock};
use std::time::Duration;

use async_trait::async_trait;
use flamelake_api::roles::{
    ClusterMemberClient, IngesterAdminApi, IngesterApi, IngesterAppendApi, IngesterDiscoveryForDeletes,
    IngesterMembershipSnapshot, IngesterQueryApi, PushRouter, QueryIngesterLocator, StoreGatewayApi,
    StoreGatewayLocator,
};
use flamelake_model::{StatusError, TenantId};
use flamelake_ring::{
    self as ring, ClusterRole, HashRingPosition, MemberId, MemberStatus, PositionAmongCompactors, RingHandle,
};
use flamelake_runtime::clock::SharedClock;
use futures::future::try_join_all;
use futures::stream::FuturesUnordered;
use futures::{StreamExt as _, TryFutureExt as _};
use parking_lot::Mutex;
use tracing::info;
use ulid::Ulid;

use crate::announcements::Announcements;
use crate::remote::MemberConnector;
use crate::ring_view::VersionedIngesterList;

/// The maximum number of members that a query tries for one piece of data. It limits the store-gateways that are tried for a block, and the
/// ingesters that are asked to answer in place of an unreachable one.
const CANDIDATES: usize = 3;
/// How long a query waits for this process's member list to be updated, after an ingester has reported a newer version of that list.
const CATCH_UP_TIMEOUT: Duration = Duration::from_secs(5);
/// How long a request waits for a cluster member with the required role to become available. It is shorter than the default
/// `distributor.push.timeout`, so that a push reports the missing role instead of a timeout.
const AVAILABLE_TIMEOUT: Duration = Duration::from_secs(3);
/// An ingester that does not return its view of the ring within this time is considered unreachable.
const PROBE_TIMEOUT: Duration = Duration::from_secs(1);
/// How long to wait for etcd before fetching the ring from the ingesters. Updates from etcd usually arrive much sooner.
const ETCD_WAIT: Duration = Duration::from_millis(300);

/// Returns the ingesters that can take over the log of a missing ingester, in order of preference. Ingesters whose own log is on a local
/// disk are excluded, because they cannot read a log in the bucket.
pub(crate) fn takeover_candidates(snapshot: &ring::RingSnapshot, missing: &str) -> Vec<Arc<ring::ClusterMemberRecord>> {
    let mut members = snapshot
        .ingesters_for_ring_position(HashRingPosition::for_choosing_log_recoverer(missing), snapshot.members().len());
    members.retain(|member| member.has_wal_in_object_store() && member.id.as_str() != missing);
    members
}

/// Resolves members of the ring to the APIs of their roles. The local ingester and store-gateway are added once they are built.
pub struct LocalRingView {
    ring: RingHandle,
    own: MemberId,
    remote: Arc<dyn MemberConnector>,
    clock: SharedClock,
    /// The list of ingesters that was fetched from an ingester because updates from etcd were late. It is used as long as it is newer than
    /// the list from etcd.
    fetched_view: Mutex<Option<VersionedIngesterList>>,
    ingester: OnceLock<Arc<dyn IngesterApi>>,
    gateway: OnceLock<Arc<dyn StoreGatewayApi>>,
    pub(crate) announcements: Announcements,
}

impl fmt::Debug for LocalRingView {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "LocalRingView of {}", self.own)
    }
}

impl LocalRingView {
    pub(crate) fn new(ring: RingHandle, own: MemberId, remote: Arc<dyn MemberConnector>, clock: SharedClock) -> Self {
        Self {
            ring,
            own,
            remote,
            clock,
            fetched_view: Mutex::new(None),
            ingester: OnceLock::new(),
            gateway: OnceLock::new(),
            announcements: Announcements::default(),
        }
    }

    /// Sets the local ingester, which is then called in memory.
    pub(crate) fn set_ingester(&self, ingester: Arc<dyn IngesterApi>) {
        // Ignore the result: `set` fails only on a second call, and this method is called once, when the ingester is built.
        let _ = self.ingester.set(ingester);
    }

    /// Sets the local store-gateway, which is then called in memory.
    pub fn set_local_store_gateway(&self, gateway: Arc<dyn StoreGatewayApi>) {
        let _ = self.gateway.set(gateway);
    }

    /// Whether this process evaluates the tenant's recording rules. While the ring changes, this may be true in two processes.
    pub fn is_rule_evaluator_for(&self, tenant: &TenantId) -> bool {
        self.ring.snapshot().querier_for_recording_rules(tenant).is_some_and(|member| member.id == self.own)
    }

    /// Whether this process checks a service for incidents. While the ring changes, this may be true in two processes.
    pub fn is_checker_of(&self, tenant: &TenantId, service: &str) -> bool {
        self.ring.snapshot().querier_for_service(tenant, service).is_some_and(|member| member.id == self.own)
    }

    /// Whether the cluster can assign the work of `role` to this process.
    pub fn can_be_assigned_work(&self, role: ClusterRole) -> bool {
        self.ring.snapshot().members().iter().any(|seen| seen.member.id == self.own && seen.accepts_work(role))
    }

    /// Whether this process merges the tenant's blocks. While the ring changes, this may be true in two processes.
    pub fn is_compactor_for(&self, tenant: &TenantId) -> bool {
        self.ring.snapshot().compactor_for_tenant(tenant).is_some_and(|member| member.id == self.own)
    }

    /// Returns the index of this process among the compactors that can be assigned work, and the number of these compactors. `None` if this
    /// process is not one of them.
    pub fn own_position_among_compactors(&self) -> Option<PositionAmongCompactors> {
        self.ring.snapshot().compactor_index_and_count(&self.own)
    }

    /// The highest format version of catalogs and blocks that all members of the cluster can read. It is `None` while this process's member
    /// list may be incomplete.
    pub fn highest_mutually_readable_format(&self) -> Option<u32> {
        self.ring.up_to_date_snapshot().map(|snapshot| snapshot.common_storage_format_version())
    }

    /// Announces that a catalog with this format version exists. Members that cannot read the format get no more work.
    pub fn announce_catalog_format_version(&self, catalog_format_version: u32) {
        self.announcements.raise_format(catalog_format_version);
    }

    /// Closes the connections to processes that are no longer members.
    pub(crate) fn close_old_connections(&self) {
        let snapshot = self.ring.snapshot();
        let view = self.view();
        self.remote.keep_only(&|address| {
            snapshot.members().iter().any(|seen| seen.member.address == address)
                || view.ingesters.iter().any(|known| known.address == address)
        });
    }

    /// The newest known list of ingesters, from etcd or from an ingester.
    fn view(&self) -> VersionedIngesterList {
        let snapshot = self.ring.snapshot();
        let fetched_view =
            self.fetched_view.lock().clone().filter(|fetched_view| fetched_view.epoch > snapshot.member_list_version());
        fetched_view.unwrap_or_else(|| VersionedIngesterList::from_snapshot(&snapshot))
    }

    /// Fetches the list of ingesters from any ingester whose version of it is at least `epoch`. Returns whether one had such a version.
    async fn fetch_view(&self, epoch: u64) -> bool {
        let known = self.view().ingesters;
        let mut requests: FuturesUnordered<_> = known.iter().map(|ingester| self.remote.view(ingester)).collect();
        while let Some(answer) = requests.next().await {
            if let Ok(view) = answer
                && view.epoch >= epoch
            {
                info!(
                    epoch = view.epoch,
                    "fetched the list of ingesters from another ingester, because updates from etcd are delayed"
                );
                *self.fetched_view.lock() = Some(view);
                return true;
            }
        }
        false
    }

    /// Waits briefly until some cluster member with this role is available. A short wait often helps: this process learns of a new member
    /// with a small delay, and a member whose etcd lease has expired usually returns at once.
    async fn until_any(&self, role: ClusterRole, is_available: fn(&MemberStatus) -> bool) {
        let has_one = |snapshot: &ring::RingSnapshot| snapshot.members_with_role(role).any(is_available);
        if has_one(&self.ring.snapshot()) {
            return;
        }
        tokio::select! {
            biased;
            _ = self.ring.wait_for_snapshot(has_one) => {}
            () = self.clock.sleep(AVAILABLE_TIMEOUT) => {}
        }
    }

    /// Returns a handle for calling the ingester `name`: in memory if it runs in this process, and otherwise at `address`. `narrow` casts
    /// the ingester to the part of its API that the caller needs.
    fn ingester<T: ?Sized>(
        &self,
        name: &str,
        address: &str,
        narrow: fn(Arc<dyn IngesterApi>) -> Arc<T>,
    ) -> ClusterMemberClient<T> {
        let api = match self.ingester.get() {
            Some(own) if name == self.own.as_str() => Arc::clone(own),
            _ => self.remote.ingester(name, address),
        };
        ClusterMemberClient { name: name.to_owned(), api: narrow(api) }
    }

    fn gateway(&self, member: &ring::ClusterMemberRecord) -> ClusterMemberClient<dyn StoreGatewayApi> {
        let api: Arc<dyn StoreGatewayApi> = match self.gateway.get() {
            Some(own) if member.id == self.own => Arc::clone(own),
            _ => self.remote.gateway(member),
        };
        ClusterMemberClient { name: member.id.to_string(), api }
    }
}

#[async_trait]
impl PushRouter for LocalRingView {
    fn for_service(
        &self,
        tenant: &TenantId,
        service_name: &str,
        tenant_shards: usize,
        count: usize,
    ) -> Vec<ClusterMemberClient<dyn IngesterAppendApi>> {
        let members = self.ring.snapshot().ingesters_for_service(tenant, service_name, tenant_shards, count);
        members.iter().map(|member| self.ingester(member.id.as_str(), &member.address, |api| api as _)).collect()
    }

    fn agree_on_shards(&self, tenant: &TenantId, service: Option<&str>, needed: usize, time_ns: i64) -> usize {
        let key = service.map_or_else(
            || HashRingPosition::for_ingester_placement(tenant),
            |service| HashRingPosition::for_service(tenant, service),
        );
        self.announcements.shards(key, u32::try_from(needed).unwrap_or(u32::MAX), time_ns, self.clock.unix_nanos())
            as usize
    }

    async fn wait_until_writable(&self) {
        self.until_any(ClusterRole::Ingester, MemberStatus::accepts_pushes).await;
    }
}

#[async_trait]
impl IngesterDiscoveryForDeletes for LocalRingView {
    async fn confirm(&self) -> Result<(), (String, StatusError)> {
        // Make sure that this process knows every ingester, by asking the known ingesters for their member lists. A new ingester waits for
        // the other ingesters to know it before it accepts pushes, but does not wait for compactors. So a compactor's own list may lack an
        // ingester that already holds rows.
        loop {
            let VersionedIngesterList { epoch, ingesters } = self.view();
            let others = ingesters.iter().filter(|known| known.name != self.own.as_str());
            let views = others.map(|known| self.remote.view(known).map_err(|error| (known.name.clone(), error)));
            match try_join_all(views).await?.into_iter().max_by_key(|view| view.epoch) {
                Some(newest) if newest.epoch > self.view().epoch => *self.fetched_view.lock() = Some(newest),
                _ if self.view().epoch == epoch => return Ok(()),
                _ => {}
            }
        }
    }

    fn all_ingesters(&self) -> Vec<ClusterMemberClient<dyn IngesterAdminApi>> {
        self.view().ingesters.iter().map(|known| self.ingester(&known.name, &known.address, |api| api as _)).collect()
    }
}

#[async_trait]
impl QueryIngesterLocator for LocalRingView {
    fn all(&self) -> IngesterMembershipSnapshot {
        let VersionedIngesterList { epoch, ingesters } = self.view();
        let members =
            ingesters.iter().map(|known| self.ingester(&known.name, &known.address, |api| api as _)).collect();
        // Some ingesters register in a tenant's catalog before they accept the tenant's rows. The field `marking` lists these ingesters,
        // and a query skips those that are not registered for its tenant. Skipping is safe only if this process's member list is complete.
        // Otherwise leave `marking` empty, so that all ingesters are queried and can report a newer list.
        let complete = self.ring.up_to_date_snapshot().filter(|snapshot| snapshot.member_list_version() == epoch);
        let marking = complete.iter().flat_map(|snapshot| snapshot.members()).filter(|seen| seen.member.opens_marks);
        IngesterMembershipSnapshot { epoch, members, marking: marking.map(|seen| seen.member.id.to_string()).collect() }
    }

    async fn catch_up(&self, epoch: u64) -> Result<(), StatusError> {
        let from_ingesters = async {
            self.clock.sleep(ETCD_WAIT).await;
            if !self.fetch_view(epoch).await {
                std::future::pending::<()>().await;
            }
        };
        tokio::select! {
            biased;
            _ = self.ring.wait_for_snapshot(|snapshot| snapshot.member_list_version() >= epoch) => Ok(()),
            () = from_ingesters => Ok(()),
            () = self.clock.sleep(CATCH_UP_TIMEOUT) => Err(StatusError::unavailable(format!(
                "cannot refresh this process's list of cluster members: its copy (revision {}) is older than an ingester's (revision {epoch}). Check this process's connection to etcd",
                self.view().epoch
            ))),
        }
    }

    async fn changed(&self, epoch: u64) {
        self.ring.wait_for_snapshot(|snapshot| snapshot.member_list_version() > epoch).await;
    }

    fn stand_ins(&self, missing: &str) -> Vec<ClusterMemberClient<dyn IngesterQueryApi>> {
        let members = takeover_candidates(&self.ring.snapshot(), missing);
        members
            .iter()
            .take(CANDIDATES)
            .map(|member| self.ingester(member.id.as_str(), &member.address, |api| api as _))
            .collect()
    }

    async fn is_reachable(&self, name: &str) -> bool {
        let known = self.view().ingesters.into_iter().find(|known| known.name == name);
        let Some(known) = known.filter(|known| known.name != self.own.as_str()) else { return true };
        tokio::select! {
            biased;
            answer = self.remote.view(&known) => answer.is_ok(),
            () = self.clock.sleep(PROBE_TIMEOUT) => false,
        }
    }

    fn is_recoverable(&self, name: &str) -> bool {
        let snapshot = self.ring.snapshot();
        MemberId::parse(name)
            .is_ok_and(|id| snapshot.get(&id).is_some_and(|seen| seen.member.has_wal_in_object_store()))
    }
}

#[async_trait]
impl StoreGatewayLocator for LocalRingView {
    fn for_block(&self, block: &str) -> Vec<ClusterMemberClient<dyn StoreGatewayApi>> {
        let Ok(block) = Ulid::from_string(block) else { return Vec::new() };
        let mut members = self.ring.snapshot().store_gateways_for_block(block, CANDIDATES);
        // Skip the store-gateways that cannot read the newest storage format. The member list may still show them as usable, if this
        // process has only just found a catalog in that format.
        members.retain(|member| member.newest_readable_format_version() >= self.announcements.stored_format());
        members.iter().map(|member| self.gateway(member)).collect()
    }

    async fn wait_until_readable(&self) {
        self.until_any(ClusterRole::StoreGateway, |seen| seen.accepts_work(ClusterRole::StoreGateway)).await;
    }

    async fn ping(&self, name: &str) {
        let snapshot = self.ring.snapshot();
        match MemberId::parse(name).ok().and_then(|id| snapshot.get(&id)) {
            Some(seen) if seen.member.id == self.own => {}
            // Use `wait_for_epoch` as a ping: waiting for version 0 of the member list returns at once. Ignore errors, because the query
            // itself reports a broken connection.
            Some(seen) => drop(self.remote.wait_for_epoch(&seen.member, 0).await),
            // A process that has left the ring is treated like one that never answers.
            None => std::future::pending().await,
        }
    }
}

#[cfg(test)]
mod tests {
    use flamelake_ring::{InMemoryMemberStore, MemberIdentity, MemberLifecycleState, Ring, RingConfig, RingDeps};
    use flamelake_rpc::peer::{PeerChannels, PeerConfig};
    use flamelake_runtime::clock::SystemClock;
    use prometheus::Registry;
    use tokio::time::Instant;

    use super::*;
    use crate::GrpcMemberConnector;

    #[tokio::test(start_paused = true)]
    #[expect(clippy::disallowed_methods, reason = "the clock of the runtime is paused")]
    async fn requests_wait_a_moment_for_a_member_at_work() {
        let clock = SystemClock::shared();
        let deps = RingDeps { clock: Arc::clone(&clock), registry: Registry::new() };
        let ring = Ring::open_with_member_store(Arc::new(InMemoryMemberStore::new()), RingConfig::default(), deps)
            .await
            .unwrap();
        let remote = Arc::new(GrpcMemberConnector::new(PeerChannels::new(PeerConfig::default())));
        let members = LocalRingView::new(ring.handle(), MemberId::parse("front").unwrap(), remote, Arc::clone(&clock));
        let seconds_waited = async || {
            let begun = Instant::now();
            let timed = async |wait: futures::future::BoxFuture<'_, ()>| {
                wait.await;
                begun.elapsed().as_secs()
            };
            tokio::join!(timed(members.wait_until_writable()), timed(members.wait_until_readable()))
        };
        assert_eq!(seconds_waited().await, (3, 3), "no member");

        let instance = MemberIdentity {
            id: MemberId::parse("back").unwrap(),
            incarnation: Ulid::generate(),
            roles: vec![ClusterRole::Ingester, ClusterRole::StoreGateway],
            address: "127.0.0.1:1".to_owned(),
            zone: String::new(),
            log_url: None,
            opens_marks: false,
            storage_format: None,
            reads_format: None,
        };
        let membership = ring.join(instance, MemberLifecycleState::Joining).await.unwrap();
        let activate = async {
            clock.sleep(Duration::from_secs(1)).await;
            membership.set_state(MemberLifecycleState::Active).await.unwrap();
        };
        assert_eq!(tokio::join!(seconds_waited(), activate).0, (1, 1), "joining");
        assert_eq!(seconds_waited().await, (0, 0), "active");

        membership.set_read_only(true).await.unwrap();
        ring.handle().wait_for_snapshot(|snapshot| !snapshot.members()[0].accepts_pushes()).await;
        assert_eq!(seconds_waited().await, (3, 0), "read-only");
    }
}
