//! The requests that the admin API sends to the other processes of the cluster, and their handlers.

use std::collections::BTreeMap;

use async_trait::async_trait;
use flamelake_api::roles::broadcast::{
    ClusterBroadcastHandler, ClusterBroadcastTopic, decode_cluster_message_from_json, encode_cluster_message_as_json,
};
use flamelake_api::roles::meter::MonthlyBytes;
use flamelake_config::{Limits, LimitsSource as _};
use flamelake_model::{StatusError, TenantId, TenantLife};
use flamelake_telemetry::BuildInfo;
use flamelake_wire::admin::{AccessDenialTally, TenantState};
use flamelake_wire::cluster::{ClusterMemberHealth, RingReport};
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};

use crate::access_tracker::AccessTracker;
use crate::accounts::needs_account;
use crate::changes::to_status;
use crate::directory::State;
use crate::records::{Change, Records};
use crate::service::AdminService;

#[derive(Debug, Serialize, Deserialize)]
pub(crate) enum MemberRequest {
    /// Makes the receiving process update its copy of the tenants and tokens to at least this version. Fails if it cannot.
    CatchUp(Option<u64>),
    /// Requests all tenants and tokens from the receiving process, if its copy is newer than this version.
    Snapshot(Option<u64>),
    /// Requests the member's usage counters for one tenant, or for all tenants.
    Meters(Option<String>),
    TokenUses,
    RefusedSenders,
    Health,
    /// Makes the receiving process drop an erased tenant's in-memory data and cached catalog. Fails if it still has rows of the tenant that
    /// are not in blocks.
    Forget(String),
    /// Requests the tenants of which the member has rows that are not in blocks.
    UnflushedTenants,
    /// Requests the lines of the member's tokens file that apply to a tenant.
    TokenLines(String),
    /// Requests the bytes that the member has received for each tenant with a quota or a storage limit.
    ReceivedBytes,
    /// Requests how much of their quotas the tenants of the member's compactor have used.
    MonthlyBytes,
}

#[async_trait]
impl ClusterBroadcastHandler for AdminService {
    async fn answer(&self, request: &[u8]) -> Result<Vec<u8>, StatusError> {
        let directory = &self.deps.directory;
        Ok(match decode_cluster_message_from_json(request)? {
            MemberRequest::CatchUp(version) => encode_cluster_message_as_json(&self.catch_up(version).await?),
            MemberRequest::Snapshot(known) => {
                directory.state.read().check()?;
                encode_cluster_message_as_json(&(directory.version() > known).then(|| directory.snapshot()))
            }
            MemberRequest::Meters(tenant) => {
                encode_cluster_message_as_json(&(&self.run_id, self.read_own_meters(tenant.as_deref())))
            }
            MemberRequest::ReceivedBytes => encode_cluster_message_as_json(&(&self.run_id, self.list_received_bytes())),
            MemberRequest::MonthlyBytes => {
                encode_cluster_message_as_json(&self.accounts.list_monthly_bytes(self.now_ms()))
            }
            MemberRequest::TokenUses => encode_cluster_message_as_json(&directory.access_tracker.lock().list_uses()),
            MemberRequest::RefusedSenders => {
                encode_cluster_message_as_json(&directory.access_tracker.lock().list_refused(self.now_ms()))
            }
            MemberRequest::Health => {
                let problem = directory.state.read().check().err().map(|error| error.message).unwrap_or_default();
                let version = BuildInfo::current().to_string();
                let runbook = DIRECTORY_RUNBOOK.to_owned();
                let health = ClusterMemberHealth { version, directory_version: directory.version(), problem, runbook };
                encode_cluster_message_as_json(&HealthAnswer { health, knows_lives: true, knows_patterns: true })
            }
            MemberRequest::UnflushedTenants => {
                let tenants = (self.deps.list_unflushed_tenants)();
                encode_cluster_message_as_json(&tenants.iter().map(TenantId::as_str).collect::<Vec<_>>())
            }
            MemberRequest::TokenLines(tenant) => {
                encode_cluster_message_as_json(&self.list_token_lines(&TenantId::parse(&tenant).map_err(to_status)?))
            }
            MemberRequest::Forget(tenant) => {
                encode_cluster_message_as_json(&self.forget(&TenantId::parse(&tenant).map_err(to_status)?)?)
            }
        })
    }
}

/// Remove in 0.10.0: a member of 0.8.0 refuses patterns and the reuse of a tenant's name unless all members send these flags.
#[derive(Serialize)]
struct HealthAnswer {
    #[serde(flatten)]
    health: ClusterMemberHealth,
    knows_lives: bool,
    knows_patterns: bool,
}

const DIRECTORY_RUNBOOK: &str = "storage.md#flamelakedirectoryunreadable";

impl AdminService {
    /// Sends a request to all members, and returns the successful responses.
    pub(crate) async fn query_members<A: DeserializeOwned>(&self, request: MemberRequest) -> Vec<A> {
        self.deps
            .members
            .broadcast(ClusterBroadcastTopic::Admin, &request)
            .await
            .into_iter()
            .filter_map(|answer| answer.result.ok())
            .collect()
    }

    /// Sends a request to all healthy members, and fails if any of them returns an error.
    pub(crate) async fn require_of_members(&self, request: MemberRequest) -> Result<(), StatusError> {
        self.deps
            .members
            .broadcast(ClusterBroadcastTopic::Admin, &request)
            .await
            .into_iter()
            .try_for_each(|answer| answer.result)
    }

    /// Reloads the tenants and tokens from the bucket. If that fails, requests them from other cluster members.
    pub(crate) async fn refresh(&self) -> Result<(), StatusError> {
        let read = self.deps.directory.refresh().await;
        if read.is_err() {
            self.copy_directory().await;
        }
        read
    }

    pub(crate) async fn copy_directory(&self) {
        let directory = &self.deps.directory;
        for snapshot in self
            .query_members::<Option<Change>>(MemberRequest::Snapshot(directory.version()))
            .await
            .into_iter()
            .flatten()
        {
            directory.apply(&mut directory.state.write(), snapshot);
            directory.limits.lives().mark_tenant_removal_history_loaded();
        }
    }

    async fn catch_up(&self, version: Option<u64>) -> Result<(), StatusError> {
        let is_behind = || self.deps.directory.version() < version;
        if is_behind() && (self.deps.directory.refresh().await.is_err() || is_behind()) {
            self.copy_directory().await;
        }
        if is_behind() {
            Err(StatusError::unavailable(
                "this cluster member cannot read the latest tenants and tokens: check its access to the bucket",
            ))
        } else {
            Ok(())
        }
    }

    /// Changes the tenants and tokens, and notifies all cluster members. A member that misses the notification finds the change when it
    /// next polls the bucket.
    pub(crate) async fn change(
        &self,
        by: &str,
        action: &str,
        decide: &(dyn Fn(&State) -> Result<Records, StatusError> + Sync),
    ) -> Result<(), StatusError> {
        self.deps.directory.change(by, action, decide).await?;
        self.query_members::<()>(MemberRequest::CatchUp(self.deps.directory.version())).await;
        Ok(())
    }

    /// Drops an erased tenant's in-memory rows and cached catalog, which could otherwise be written to the bucket while its objects are
    /// deleted. Other caches need not be cleared here, because they distinguish the erased tenant from a later one with the same name.
    fn forget(&self, tenant: &TenantId) -> Result<(), StatusError> {
        if self.deps.directory.state_of(tenant)? < TenantState::Erasing || !(self.deps.forget_head)(tenant) {
            return Err(StatusError::unavailable(format!(
                "cannot erase the data of the removed tenant {tenant} yet, because a server still has its profiles in memory \
                 or an outdated list of tenants. Flamelake retries automatically"
            )));
        }
        self.deps.catalog.clear_in_memory_tenant_state(tenant);
        Ok(())
    }

    /// Returns the size of each tenant's blocks, as far as compactors know it. With `only_limited`, tenants without a size limit are left
    /// out.
    pub(crate) async fn read_stored_bytes(&self, only_limited: bool) -> BTreeMap<String, u64> {
        let answers = self
            .deps
            .members
            .broadcast::<BTreeMap<String, u64>>(ClusterBroadcastTopic::StoredBytes, &only_limited)
            .await;
        answers.into_iter().flat_map(|answer| answer.result.unwrap_or_default()).collect()
    }

    /// Returns how much of its quota each tenant has used, as far as compactors know it.
    pub(crate) async fn read_monthly_bytes(&self) -> BTreeMap<TenantLife, MonthlyBytes> {
        if !self.has_any_tenant(|limits| limits.monthly_quota_bytes.0 > 0) {
            return BTreeMap::new();
        }
        let answers = self.query_members::<BTreeMap<String, MonthlyBytes>>(MemberRequest::MonthlyBytes).await;
        answers.into_iter().flatten().filter_map(|(life, used)| Some((TenantLife::parse(&life)?, used))).collect()
    }

    /// Whether the limits of any tenant, including a future one, can fulfil the condition.
    pub(crate) fn has_any_tenant(&self, condition: fn(&Limits) -> bool) -> bool {
        let limits = &self.deps.directory.limits;
        limits.limits_of_unlisted_tenants().iter().any(|shared| condition(shared))
            || limits.overrides().values().any(|own| condition(own))
    }

    fn list_received_bytes(&self) -> Vec<(String, i64, u64)> {
        let is_limited = |life: TenantLife| needs_account(&self.deps.directory.limits.for_tenant(&life.tenant));
        let mut sums = BTreeMap::<_, u64>::new();
        for (life, day, bytes) in self.deps.meters.iter().flat_map(|meter| meter.list_received_bytes()) {
            if TenantLife::parse(&life).is_some_and(is_limited) {
                *sums.entry((life, day)).or_default() += bytes;
            }
        }
        sums.into_iter().map(|((life, day), bytes)| (life, day, bytes)).collect()
    }

    pub(crate) async fn list_refused_senders(&self) -> Vec<AccessDenialTally> {
        let mut all = AccessTracker::default();
        for sender in
            self.query_members::<Vec<AccessDenialTally>>(MemberRequest::RefusedSenders).await.into_iter().flatten()
        {
            all.add(sender);
        }
        all.list_refused(self.now_ms())
    }

    /// Adds each member's self-reported health to the ring's report.
    pub(crate) async fn describe_members(&self, mut ring: RingReport) -> RingReport {
        let version = self.deps.directory.version();
        let answers = self
            .deps
            .members
            .broadcast::<ClusterMemberHealth>(ClusterBroadcastTopic::Admin, &MemberRequest::Health)
            .await;
        let mut answers: BTreeMap<_, _> = answers.into_iter().map(|answer| (answer.member, answer.result)).collect();
        let unwell = |problem: String| ClusterMemberHealth {
            problem,
            runbook: "members.md#flamelakememberunhealthy".to_owned(),
            ..ClusterMemberHealth::default()
        };
        for member in &mut ring.members {
            member.health = Some(match answers.remove(&member.id) {
                Some(Ok(own)) if own.problem.is_empty() && own.directory_version < version => ClusterMemberHealth {
                    problem: "the member's tenants and tokens are outdated: check that it uses the cluster's bucket"
                        .to_owned(),
                    ..own
                },
                Some(Ok(own)) => own,
                Some(Err(error)) => unwell(error.message),
                None => unwell("the member has stopped, or cannot reach etcd".to_owned()),
            });
            // Other problems, such as outdated tenants, usually follow from a sickness.
            if let (Some(sickness), Some(health)) = (&member.sickness, &mut member.health) {
                let work = if member.relieved_roles.is_empty() { "" } else { ", and others do its work" };
                health.problem = format!("the member is sick{work} ({sickness})");
                health.runbook = "members.md#flamelakemembersick".to_owned();
            }
        }
        ring
    }
}
