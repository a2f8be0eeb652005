//! The member store in etcd, built on `etcd-client`. Keys and values are described in `docs/design/ring.md#format-version-1`.

mod connect;
mod endpoints;
mod keys;
mod names;
mod space;

use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use async_trait::async_trait;
use etcd_client::{
    Client, Compare, CompareOp, Error, EventType, GetOptions, PutOptions, Txn, TxnOp, WatchOptions, WatchStream,
};
use flamelake_runtime::clock::SharedClock;
use futures::StreamExt as _;

use crate::config::RingConfig;
use crate::error::MemberStoreError;
use crate::store::{
    LeaseId, MemberStore, MemberStoreChangeBatch, MemberStoreChangeStream, MemberStoreSnapshot, MemberStoreTransaction,
    MemberStoreWrite, RevisionPrecondition,
};
use endpoints::Endpoints;
use keys::Keys;
pub use names::EtcdUniqueNameRegistry;
pub use space::EtcdSpaceWatch;

/// Maximum size of a response from etcd. It must fit a listing of thousands of members with a thousand hash-ring positions each.
const RESPONSE_BYTES_MAX: usize = 64 << 20;

/// A [`MemberStore`] in etcd. Connects on the first call, and reconnects after a failed call.
pub struct EtcdMemberStore {
    endpoints: Endpoints,
    keys: Keys,
    /// The time to live, in seconds, of the lease that etcd granted most recently; 0 before the first lease.
    granted_seconds: AtomicU64,
}

impl EtcdMemberStore {
    /// Creates the store and loads the TLS files, without connecting yet. If the configuration is invalid, the error states which key is
    /// wrong.
    pub fn new(config: &RingConfig, clock: SharedClock) -> Result<Self, MemberStoreError> {
        let endpoints = Endpoints::new(connect::Settings::new(&config.etcd)?, clock);
        Ok(Self { endpoints, keys: Keys::new(&config.etcd.prefix), granted_seconds: AtomicU64::new(0) })
    }

    /// Sends one request, with failover between endpoints.
    async fn call<T, Reply: Future<Output = Result<T, Error>>>(
        &self,
        action: &'static str,
        call: impl Fn(Client) -> Reply,
    ) -> Result<T, MemberStoreError> {
        self.endpoints.call(action, call).await
    }
}

/// The messages of temporary etcd errors whose status code suggests a permanent refusal. The first comes from a new etcd node that is still
/// catching up. The others mean that this client logged in before etcd restarted or its users changed. A retry on another endpoint or with
/// a new login succeeds.
const TRANSIENT_ERRORS: [&str; 3] =
    ["rpc not supported for learner", "revision of auth store is old", "invalid auth token"];

fn has_message(error: &Error, text: &str) -> bool {
    matches!(error, Error::GRpcStatus(status) if status.message().contains(text))
}

fn store_error(action: &'static str, error: &Error) -> MemberStoreError {
    let message = error.to_string();
    match error {
        Error::GRpcStatus(status) if TRANSIENT_ERRORS.iter().any(|text| has_message(error, text)) => {
            MemberStoreError::Unavailable { action, message: status.message().to_owned() }
        }
        Error::GRpcStatus(_) if has_message(error, "database space exceeded") => {
            let message =
                "etcd has reached its quota, and refuses all writes (docs/runbooks/members.md#flamelakeetcdfilling)";
            MemberStoreError::Unavailable { action, message: message.to_owned() }
        }
        // These gRPC status codes mean that access is denied: 3 InvalidArgument (wrong password), 7 PermissionDenied, 9 FailedPrecondition
        // (authentication is disabled) and 16 Unauthenticated.
        Error::GRpcStatus(status) if matches!(i32::from(status.code()), 3 | 7 | 9 | 16) => {
            MemberStoreError::Denied { action, message: status.message().to_owned() }
        }
        Error::GRpcStatus(status) => MemberStoreError::Unavailable { action, message: status.message().to_owned() },
        _ => MemberStoreError::Unavailable { action, message },
    }
}

fn is_not_found(error: &Error) -> bool {
    matches!(error, Error::GRpcStatus(status) if i32::from(status.code()) == 5)
}

#[async_trait]
impl MemberStore for EtcdMemberStore {
    async fn list(&self) -> Result<MemberStoreSnapshot, MemberStoreError> {
        let answer = self.call("list members", |client| {
            let root = self.keys.root();
            async move {
                let mut kv = client.kv_client().max_decoding_message_size(RESPONSE_BYTES_MAX);
                kv.get(root, Some(GetOptions::new().with_prefix())).await
            }
        });
        let answer = answer.await?;
        let revision = answer.header().map_or(0, etcd_client::ResponseHeader::revision);
        let keys = answer.kvs().iter().filter_map(|kv| self.keys.read(kv.key(), Some((kv.value(), kv.mod_revision()))));
        Ok(MemberStoreSnapshot { revision, keys: keys.collect() })
    }

    async fn watch(&self, after: i64) -> Result<MemberStoreChangeStream, MemberStoreError> {
        let stream = self.call("watch members", |client| {
            let root = self.keys.root();
            async move {
                let mut watches = client.watch_client().max_decoding_message_size(RESPONSE_BYTES_MAX);
                let options = WatchOptions::new().with_prefix().with_start_revision(after + 1).with_progress_notify();
                watches.watch(root, Some(options)).await
            }
        });
        let state = Some((stream.await?, self.keys.clone()));
        let changes = futures::stream::unfold(state, move |state| async move {
            let (mut stream, keys) = state?;
            match next_batch(&mut stream, &keys, after).await {
                Ok(batch) => Some((Ok(batch), Some((stream, keys)))),
                Err(error) => Some((Err(error), None)),
            }
        });
        Ok(changes.boxed())
    }

    async fn grant(&self, ttl: Duration) -> Result<LeaseId, MemberStoreError> {
        let seconds = i64::try_from(ttl.as_millis().div_ceil(1000)).unwrap_or(i64::MAX);
        let grant = |mut client: Client| async move { client.lease_grant(seconds, None).await };
        let lease = self.call("grant a lease", grant).await?;
        self.granted_seconds.store(u64::try_from(lease.ttl()).unwrap_or_default(), Ordering::Relaxed);
        Ok(LeaseId(lease.id()))
    }

    fn granted_ttl(&self, requested: Duration) -> Duration {
        requested.max(Duration::from_secs(self.granted_seconds.load(Ordering::Relaxed)))
    }

    async fn renew(&self, lease: LeaseId) -> Result<bool, MemberStoreError> {
        let renew = |mut client: Client| async move {
            match client.lease_keep_alive(lease.0).await {
                // `lease_keep_alive` reads the first response before it returns, so the lease has been renewed.
                Ok(_) => Ok(true),
                Err(Error::LeaseKeepAliveError(_)) => Ok(false),
                Err(error) if is_not_found(&error) => Ok(false),
                Err(error) => Err(error),
            }
        };
        self.call("renew the lease", renew).await
    }

    async fn revoke(&self, lease: LeaseId) -> Result<(), MemberStoreError> {
        let revoke = |mut client: Client| async move {
            match client.lease_revoke(lease.0).await {
                Err(error) if !is_not_found(&error) => Err(error),
                _ => Ok(()),
            }
        };
        self.call("revoke the lease", revoke).await
    }

    async fn commit(&self, transaction: MemberStoreTransaction) -> Result<bool, MemberStoreError> {
        let guards: Vec<Compare> = transaction.guards.iter().map(|guard| self.guard(guard)).collect();
        let writes: Vec<TxnOp> = transaction.writes.into_iter().map(|write| self.write(write)).collect();
        let transaction = Txn::new().when(guards).and_then(writes);
        let commit = |mut client: Client| {
            let transaction = transaction.clone();
            async move {
                match client.txn(transaction).await {
                    Ok(answer) => Ok(answer.succeeded()),
                    // The transaction refers to a lease that has expired.
                    Err(error) if is_not_found(&error) => Ok(false),
                    Err(error) => Err(error),
                }
            }
        };
        self.call("commit a change to the member list", commit).await
    }
}

impl EtcdMemberStore {
    fn guard(&self, guard: &RevisionPrecondition) -> Compare {
        let (key, revision) = match guard {
            RevisionPrecondition::Member(id, revision) => (self.keys.member(id), revision),
            RevisionPrecondition::Alive(id, revision) => (self.keys.alive(id), revision),
            RevisionPrecondition::Epoch(revision) => (self.keys.epoch(), revision),
        };
        Compare::mod_revision(key, CompareOp::Equal, *revision)
    }

    fn write(&self, write: MemberStoreWrite) -> TxnOp {
        match write {
            MemberStoreWrite::Member(member) => TxnOp::put(self.keys.member(&member.id), member.to_json(), None),
            MemberStoreWrite::DropMember(id) => TxnOp::delete(self.keys.member(&id), None),
            MemberStoreWrite::Alive(id, alive, lease) => {
                TxnOp::put(self.keys.alive(&id), keys::json(&alive), Some(PutOptions::new().with_lease(lease.0)))
            }
            MemberStoreWrite::DropAlive(id) => TxnOp::delete(self.keys.alive(&id), None),
            MemberStoreWrite::Forget(id) => TxnOp::put(self.keys.forget(&id), "{}", None),
            MemberStoreWrite::DropForget(id) => TxnOp::delete(self.keys.forget(&id), None),
            MemberStoreWrite::Epoch(epoch) => TxnOp::put(self.keys.epoch(), epoch.to_string(), None),
            MemberStoreWrite::Origin(origin) => TxnOp::put(self.keys.origin(), origin.to_string(), None),
        }
    }
}

async fn next_batch(
    stream: &mut WatchStream,
    keys: &Keys,
    after: i64,
) -> Result<MemberStoreChangeBatch, MemberStoreError> {
    let cut = |message: &str| MemberStoreError::Unavailable { action: "watch members", message: message.to_owned() };
    let answer = loop {
        let answer = stream.message().await.map_err(|error| store_error("watch members", &error))?;
        let answer = answer.ok_or_else(|| cut("etcd closed the watch stream"))?;
        if !answer.created() || answer.canceled() {
            break answer;
        }
    };
    if answer.compact_revision() > 0 {
        return Err(MemberStoreError::Compacted { after });
    }
    if answer.canceled() {
        let message = answer.cancel_reason().to_owned();
        return Err(MemberStoreError::Denied { action: "watch members", message });
    }
    let revision = answer.header().map_or(0, etcd_client::ResponseHeader::revision);
    let change = |event: &etcd_client::Event| {
        let kv = event.kv()?;
        let value = (event.event_type() == EventType::Put).then(|| (kv.value(), kv.mod_revision()));
        keys.read(kv.key(), value)
    };
    Ok(MemberStoreChangeBatch { revision, changes: answer.events().iter().filter_map(change).collect() })
}

impl std::fmt::Debug for EtcdMemberStore {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("EtcdMemberStore").field("endpoints", &self.endpoints).field("keys", &self.keys).finish()
    }
}

/// Opens the configured member store: etcd if there are endpoints, and otherwise an in-memory store.
///
/// # Errors
/// Fails if the etcd settings are invalid or a TLS file cannot be read.
pub fn open_member_store(config: &RingConfig, clock: &SharedClock) -> Result<Arc<dyn MemberStore>, MemberStoreError> {
    if config.etcd.endpoints.is_empty() {
        return Ok(Arc::new(crate::memory::InMemoryMemberStore::new()));
    }
    Ok(Arc::new(EtcdMemberStore::new(config, Arc::clone(clock))?))
}
