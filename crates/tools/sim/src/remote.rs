//! The simulated network between processes. Messages have latency and can be lost, and the receiver can be dead, frozen or unreachable.

use std::fmt;
use std::sync::Arc;
use std::time::Duration;

use async_trait::async_trait;
use flamelake_api::roles::{
    AppendRequest, IngesterAdminApi, IngesterApi, IngesterAppendApi, IngesterQuery, IngesterQueryApi, StoreGatewayApi,
};
use flamelake_cluster::{KnownIngester, MemberConnector, VersionedIngesterList};
use flamelake_model::{StatusError, TenantId};
use flamelake_query_model::query::PartialAnswer;
use flamelake_ring::ClusterMemberRecord;
use flamelake_runtime::clock::SharedClock;
use flamelake_runtime::health::Sickness;
use tokio::sync::oneshot;

use crate::endpoints::PeerApis;
use crate::world::{Event, ProcessId, World};

/// The timeout of a call to another process.
const TIMEOUT: Duration = Duration::from_secs(8);
/// How long the receiver of a call waits for its list of cluster members to become as recent as the caller's. After that, it reports the
/// version of the list that it has. The real server waits in the same way.
const NOTE_WITHIN: Duration = Duration::from_secs(1);

/// The simulated implementation of [`MemberConnector`], through which one process calls the others in place of gRPC. Cheap to clone.
#[derive(Clone)]
pub(crate) struct SimRemote {
    pub(crate) world: Arc<World>,
    pub(crate) process: ProcessId,
    pub(crate) name: String,
    pub(crate) clock: SharedClock,
}

impl fmt::Debug for SimRemote {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "SimRemote of {}", self.name)
    }
}

#[async_trait]
impl MemberConnector for SimRemote {
    fn ingester(&self, name: &str, address: &str) -> Arc<dyn IngesterApi> {
        let ingester = RemoteIngester { remote: self.clone(), to: name.to_owned(), address: address.to_owned() };
        self.world.plant.wrap_ingester(Arc::new(ingester))
    }

    /// Never called, because each simulated querier reads blocks through a store-gateway in its own process.
    fn gateway(&self, _: &ClusterMemberRecord) -> Arc<dyn StoreGatewayApi> {
        unreachable!("no member of a simulation registers as a store-gateway")
    }

    async fn wait_for_epoch(&self, member: &ClusterMemberRecord, epoch: u64) -> Result<u64, StatusError> {
        let noted = move |service: PeerApis| async move {
            let Some((ring, clock)) = service.ring else {
                return Err(StatusError::unavailable(
                    "the simulated process that received this request is still starting: try again",
                ));
            };
            tokio::select! {
                biased;
                _ = ring.wait_for_snapshot(|snapshot| snapshot.member_list_version() >= epoch) => {}
                () = clock.sleep(NOTE_WITHIN) => {}
            }
            Ok(ring.member_list_version())
        };
        self.call("note", member.id.as_str(), &member.address, noted).await
    }

    async fn health(&self, member: &ClusterMemberRecord) -> Result<Option<Sickness>, StatusError> {
        let report = |service: PeerApis| async move {
            let health = service.health.ok_or_else(|| StatusError::unavailable("the simulated process is starting"))?;
            Ok(health.sickness())
        };
        self.call("health", member.id.as_str(), &member.address, report).await
    }

    async fn view(&self, of: &KnownIngester) -> Result<VersionedIngesterList, StatusError> {
        let view = |service: PeerApis| async move {
            let (ring, _) = service.ring.ok_or_else(|| {
                StatusError::unavailable(
                    "the simulated process that received this request is still starting: try again",
                )
            })?;
            Ok(VersionedIngesterList::from_snapshot(&ring.snapshot()))
        };
        self.call("view", &of.name, &of.address, view).await
    }

    fn keep_only(&self, _: &dyn Fn(&str) -> bool) {}
}

impl SimRemote {
    async fn call<T: Send + 'static, F: Future<Output = Result<T, StatusError>> + Send + 'static>(
        &self,
        what: &'static str,
        to: &str,
        address: &str,
        handle: impl FnOnce(PeerApis) -> F + Send + 'static,
    ) -> Result<T, StatusError> {
        let world = Arc::clone(&self.world);
        let process = self.process;
        let (reply, outcome) = oneshot::channel();
        let there = world.latency(1, 25);
        let back = world.latency(1, 25);
        let from = self.name.clone();
        let peer = to.to_owned();
        if world.can_reach(&from, &peer) {
            let job_world = Arc::clone(&world);
            let names = (from.clone(), peer.clone());
            let job = move |service: PeerApis| {
                let handled = handle(service);
                let work = async move {
                    let result = handled.await;
                    if !job_world.can_reach(&names.0, &names.1) {
                        // The response is lost, so the caller has to run into its timeout.
                        job_world.trace(&names.1, || format!("answer to {what} of {} is lost", names.0));
                        hold(&job_world, reply);
                        return;
                    }
                    let answer = move |world: &Arc<World>| {
                        if reply.send(result).is_ok() {
                            world.wake(process);
                        }
                    };
                    job_world.schedule(back, Event::Do(Box::new(answer)));
                };
                Box::pin(work) as _
            };
            world.schedule(there, Event::Deliver(address.to_owned(), Box::new(job)));
        } else {
            hold(&world, reply);
        }
        tokio::select! {
            biased;
            outcome = outcome => outcome.unwrap_or_else(|_| Err(StatusError::unavailable(format!("the simulated connection to the process {peer} was reset")))),
            () = self.clock.sleep(TIMEOUT) => Err(StatusError::unavailable(format!("the simulated request to the process {peer} timed out"))),
        }
    }
}

/// Keeps `reply` alive until the caller has timed out. Dropping it earlier would look like a connection reset.
fn hold<T: Send + 'static>(world: &Arc<World>, reply: oneshot::Sender<T>) {
    world.schedule(TIMEOUT * 2, Event::Do(Box::new(move |_| drop(reply))));
}

struct RemoteIngester {
    remote: SimRemote,
    to: String,
    address: String,
}

impl RemoteIngester {
    async fn call<T: Send + 'static, F: Future<Output = Result<T, StatusError>> + Send + 'static>(
        &self,
        what: &'static str,
        handle: impl FnOnce(Arc<dyn IngesterApi>) -> F + Send + 'static,
    ) -> Result<T, StatusError> {
        let handle = move |service: PeerApis| async move {
            let (Some(ingester), Some((_, clock))) = (service.ingester, service.ring) else {
                return Err(StatusError::unavailable(
                    "the simulated process that received this request is still starting: try again",
                ));
            };
            // The real server also gives up after the caller's timeout. A write to the log that has begun still goes on.
            tokio::select! {
                biased;
                () = clock.sleep(TIMEOUT) => Err(StatusError::unavailable(format!("the simulated {what} timed out"))),
                answer = handle(ingester) => answer,
            }
        };
        self.remote.call(what, &self.to, &self.address, handle).await
    }
}

#[async_trait]
impl IngesterAppendApi for RemoteIngester {
    async fn append(&self, request: AppendRequest) -> Result<Vec<Result<(), StatusError>>, StatusError> {
        self.call("append", |ingester| async move { ingester.append(request).await }).await
    }
}

#[async_trait]
impl IngesterQueryApi for RemoteIngester {
    async fn query(&self, request: IngesterQuery) -> Result<PartialAnswer, StatusError> {
        let world = &self.remote.world;
        let answer = self.call("query", |ingester| async move { ingester.query(request).await }).await?;
        world.record_answered_blocks(answer.stats.answered_blocks.len());
        Ok(answer)
    }

    async fn query_for(&self, missing: &str, request: IngesterQuery) -> Result<PartialAnswer, StatusError> {
        let world = &self.remote.world;
        let name = missing.to_owned();
        let call = self.call("query for another", |ingester| async move { ingester.query_for(&name, request).await });
        let answer = call.await;
        if answer.is_ok() {
            world.record_stand_in_answer(&self.to, missing);
        }
        answer
    }
}

#[async_trait]
impl IngesterAdminApi for RemoteIngester {
    async fn flush(&self, tenant: Option<TenantId>) -> Result<(), StatusError> {
        self.call("flush", |ingester| async move { ingester.flush(tenant).await }).await
    }

    async fn purge_log(&self) -> Result<(), StatusError> {
        self.call("purge log", |ingester| async move { ingester.purge_log().await }).await
    }
}
