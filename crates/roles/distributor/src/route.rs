//! Routes frames (encoded profiles) to the ingesters that own their services (docs/design/pushes.md#routing).
//!
//! A frame goes to the next ingester only if it was certainly not stored. After an unclear outcome, it is sent once more to the same
//! ingester, which recognises its id if it has stored it. If that fails too, the client gets an error and may retry.

use std::collections::BTreeMap;
use std::sync::Arc;

use async_trait::async_trait;
use flamelake_api::roles::{AppendRequest, ClusterMemberClient, IngesterAppendApi, ProfileToAppend, PushRouter};
use flamelake_config::ByteSize;
use flamelake_model::{ErrorCode, StatusError, TenantId};
use flamelake_pprof::frame::ProfileFrame;
use flamelake_runtime::clock::SharedClock;
use flamelake_runtime::metrics::Metric as _;
use futures::future::join_all;
use prometheus::{IntCounterVec, IntGauge, Registry};
use tracing::Instrument as _;

use crate::DistributorConfig;
use crate::call_batches::CallBatcher;
use crate::distributors::DistributorCountFn;
use crate::shard_rates::ShardRates;

/// Maximum number of ingesters that are tried for one encoded profile.
const INGESTERS_MAX: usize = 3;

/// The dependencies of [`IngesterRouter`].
pub struct IngesterRouterDeps {
    /// Finds the ingesters for a service in the ring.
    pub members: Arc<dyn PushRouter>,
    /// The source of time for measuring the rates of services, and for the wait of batches.
    pub clock: SharedClock,
    /// The number of distributors that share a service's pushes.
    pub distributors: DistributorCountFn,
    /// Where metrics are registered.
    pub registry: Registry,
}

impl std::fmt::Debug for IngesterRouterDeps {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str("IngesterRouterDeps")
    }
}

/// Accepts encoded profiles through the same API as a single ingester, and routes each to the right ingester of a cluster.
pub struct IngesterRouter {
    members: Arc<dyn PushRouter>,
    batcher: CallBatcher,
    tenant_rates: ShardRates,
    service_rates: ShardRates,
    passed_on: IntCounterVec,
}

impl std::fmt::Debug for IngesterRouter {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str("IngesterRouter")
    }
}

type Outcome = Result<(), StatusError>;
type IngesterClient = ClusterMemberClient<dyn IngesterAppendApi>;

/// An encoded profile (a frame) that has no final outcome yet.
struct PendingFrame {
    /// The position of this encoded profile in the append request.
    at: usize,
    frame: ProfileToAppend,
    candidates: Arc<[IngesterClient]>,
    /// The index of the ingester to try first, in the list of candidate ingesters.
    first: usize,
    /// The number of ingesters that have refused this profile so far.
    refusals: usize,
}

impl PendingFrame {
    /// The next ingester to try, counting from `first` and wrapping around. `None` if no attempts remain.
    fn candidate(&self) -> Option<&IngesterClient> {
        let in_reach = self.refusals < self.candidates.len().min(INGESTERS_MAX);
        in_reach.then(|| &self.candidates[(self.first + self.refusals) % self.candidates.len()])
    }
}

/// The ingesters for a service. The service's series are divided among the first `shards` of them. The others are their neighbours on the
/// hash ring, which serve as fallbacks.
struct Candidates {
    members: Arc<[IngesterClient]>,
    shards: usize,
}

impl Candidates {
    /// Returns the index of the ingester to try first for the series whose labels have this hash.
    fn first(&self, labels_hash: u64) -> usize {
        let shards = self.shards.min(self.members.len()).max(1);
        (labels_hash % shards as u64) as usize
    }
}

impl IngesterRouter {
    /// Creates the router.
    pub fn new(config: &DistributorConfig, deps: IngesterRouterDeps) -> Self {
        let IngesterRouterDeps { members, clock, distributors, registry } = deps;
        let passed_on = IntCounterVec::named(
            "flamelake_distributor_frames_passed_on_total",
            "Frames sent to another ingester because the first one refused them, by the reason.",
            &["code"],
        )
        .exported_to(&registry);
        let rates = |per_shard: ByteSize, name: &str, help: &str| {
            let spread = IntGauge::named(name, help, &[]).exported_to(&registry);
            ShardRates::new(Arc::clone(&clock), distributors.clone(), per_shard.0, spread)
        };
        let tenant_rates = rates(
            config.tenant_rate_per_shard,
            "flamelake_distributor_spread_tenants",
            "Tenants that are spread over several ingesters because of their rate.",
        );
        let service_rates = rates(
            config.service_rate_per_shard,
            "flamelake_distributor_spread_services",
            "Services that are spread over several ingesters because their rate is too high for one.",
        );
        Self { members, batcher: CallBatcher::new(clock), tenant_rates, service_rates, passed_on }
    }

    /// Chooses the candidate ingesters for each frame. Also returns one slot per frame for its outcome, which is already filled if the
    /// frame's header is invalid.
    fn pending(&self, request: AppendRequest) -> (Vec<PendingFrame>, Vec<Option<Outcome>>) {
        let AppendRequest { tenant, frames } = request;
        let mut outcomes = vec![None; frames.len()];
        let bytes = frames.iter().map(|frame| frame.encoded.len() as u64).sum();
        let tenant_needs = self.tenant_rates.tenant_shards(&tenant, bytes);
        // Cache the ring lookups, because profiles of one service usually go to the same ingesters. The key has three parts: the service
        // name, the tenant's number of ingesters, and the service's number of ingesters.
        let mut known: BTreeMap<(String, usize, usize), Candidates> = BTreeMap::new();
        let mut pending = Vec::with_capacity(frames.len());
        for (at, mut frame) in frames.into_iter().enumerate() {
            frame.decoded = None;
            let (service, time_ns) = match ProfileFrame::peek_header(&frame.encoded) {
                Ok(header) => (header.service_name.to_owned(), header.time_ns),
                Err(error) => {
                    outcomes[at] = Some(Err(StatusError::from_error_with_code(&error)));
                    continue;
                }
            };
            let tenant_shards =
                tenant_needs.map_or(usize::MAX, |needed| self.members.agree_on_shards(&tenant, None, needed, time_ns));
            let needed = self.service_rates.shards(&tenant, &service, frame.encoded.len() as u64);
            let shards = self.members.agree_on_shards(&tenant, Some(&service), needed, time_ns);
            // The service is spread over `shards` ingesters. Look up `INGESTERS_MAX - 1` more, so that even the last of the service's
            // ingesters has enough fallbacks after it in the list.
            let candidates =
                known.entry((service, tenant_shards, shards)).or_insert_with_key(|(service, ..)| Candidates {
                    members: self
                        .members
                        .for_service(&tenant, service, tenant_shards, shards + INGESTERS_MAX - 1)
                        .into(),
                    shards,
                });
            let first = candidates.first(frame.shard_key);
            pending.push(PendingFrame { at, frame, candidates: Arc::clone(&candidates.members), first, refusals: 0 });
        }
        (pending, outcomes)
    }

    /// Makes one call per ingester, concurrently, and returns each frame (an encoded profile) with its outcome. A frame for which no
    /// ingester is available gets `unavailable`.
    async fn send_round(&self, tenant: &TenantId, pending: Vec<PendingFrame>) -> Vec<(PendingFrame, Outcome)> {
        let mut settled = Vec::new();
        let mut groups: BTreeMap<String, (IngesterClient, Vec<PendingFrame>)> = BTreeMap::new();
        for one in pending {
            match one.candidate() {
                Some(member) => {
                    let group = groups.entry(member.name.clone());
                    let (_, frames) = group.or_insert_with(|| (member.clone(), Vec::new()));
                    frames.push(one);
                }
                None => settled.push((one, Err(no_ingester_error()))),
            }
        }
        let calls = groups.into_iter().map(|(ingester, (client, frames))| {
            let span = tracing::trace_span!(target: "flamelake::span", "send", ingester, frames = frames.len());
            let call = async move {
                let copies = frames.iter().map(|one| one.frame.clone()).collect();
                let outcomes = append_with_retry(&self.batcher, &client, tenant, copies).await;
                frames.into_iter().zip(outcomes).collect::<Vec<_>>()
            };
            call.instrument(span)
        });
        settled.extend(join_all(calls).await.into_iter().flatten());
        settled
    }
}

/// Sends the frames to one ingester, and retries once each frame whose outcome is unknown. Returns one outcome per frame.
async fn append_with_retry(
    batcher: &CallBatcher,
    ingester: &IngesterClient,
    tenant: &TenantId,
    frames: Vec<ProfileToAppend>,
) -> Vec<Outcome> {
    let first = batcher.append(ingester, tenant, frames.clone()).await;
    if first.iter().all(|outcome| outcome.as_ref().err().is_none_or(is_definite)) {
        return first;
    }
    let again: Vec<usize> =
        (0..first.len()).filter(|at| first[*at].as_ref().is_err_and(|error| !is_definite(error))).collect();
    let second = batcher.append(ingester, tenant, again.iter().map(|at| frames[*at].clone()).collect()).await;
    let mut outcomes = first;
    for (at, outcome) in again.into_iter().zip(second) {
        // The first attempt may have stored the profile. So report a failed retry as `unavailable`, which keeps the profile from going to
        // another ingester.
        outcomes[at] = outcome.map_err(|error| StatusError::unavailable(error.message));
    }
    outcomes
}

/// Whether the ingester declined the profile without storing it, so that another ingester may be tried.
fn is_refusal(error: &StatusError) -> bool {
    matches!(error.code, ErrorCode::ResourceExhausted | ErrorCode::FailedPrecondition)
}

/// Whether the error guarantees that the profile was not stored, because it was refused or is invalid.
fn is_definite(error: &StatusError) -> bool {
    is_refusal(error) || matches!(error.code, ErrorCode::InvalidArgument | ErrorCode::DataLoss)
}

fn no_ingester_error() -> StatusError {
    StatusError::unavailable("no ingester is accepting pushes at the moment: try again")
}

/// Converts `failed_precondition` to `unavailable`, because it is not the client's fault if no ingester accepted the profile.
pub(crate) fn to_client_error(outcome: Outcome) -> Outcome {
    outcome.map_err(|error| match error.code {
        ErrorCode::FailedPrecondition => StatusError::unavailable(error.message),
        _ => error,
    })
}

#[async_trait]
impl IngesterAppendApi for IngesterRouter {
    async fn append(&self, request: AppendRequest) -> Result<Vec<Outcome>, StatusError> {
        self.members.wait_until_writable().await;
        let tenant = request.tenant.clone();
        let (mut pending, mut outcomes) = self.pending(request);
        // In each round, a profile either gets its final outcome or moves on to its next ingester. So there are at most `INGESTERS_MAX`
        // rounds.
        while !pending.is_empty() {
            let settled = self.send_round(&tenant, std::mem::take(&mut pending)).await;
            for (mut one, outcome) in settled {
                match outcome {
                    Err(error) if is_refusal(&error) => {
                        one.refusals += 1;
                        if one.candidate().is_some() {
                            self.passed_on.with_label_values(&[error.code.name()]).inc();
                            pending.push(one);
                        } else {
                            outcomes[one.at] = Some(Err(error));
                        }
                    }
                    outcome => outcomes[one.at] = Some(outcome),
                }
            }
        }
        Ok(outcomes.into_iter().map(|outcome| outcome.unwrap_or_else(|| Err(no_ingester_error()))).collect())
    }
}

#[cfg(test)]
mod tests;
