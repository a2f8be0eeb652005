//! Lets processes claim unique names in etcd, so that exactly one of several competing processes wins. A caller claims a name with a string
//! that identifies its claim, called the *claimant*. The first claimant is stored as the holder of the name, and later callers get it back.
//! To release a name, the caller must know its holder.
//!
//! This module does not interpret the names. The stored keys and values are described in `docs/design/ring.md#format-version-1`.

use etcd_client::{Compare, CompareOp, GetOptions, Txn, TxnOp, TxnOpResponse};
use flamelake_runtime::boxed;
use flamelake_runtime::clock::SharedClock;

use super::{EtcdMemberStore, RESPONSE_BYTES_MAX};
use crate::config::RingConfig;
use crate::error::MemberStoreError;

/// Maximum number of names in one listing. Names are normally released soon, and remain only after a crash.
const LISTED_MAX: i64 = 10_000;

/// Lets processes claim unique names in etcd. The first claim of a name wins. Connects on the first call.
#[derive(Debug)]
pub struct EtcdUniqueNameRegistry {
    store: EtcdMemberStore,
    root: String,
}

impl EtcdUniqueNameRegistry {
    /// Creates a registry in the etcd that the ring uses, without connecting yet. If the configuration is invalid, the error states which
    /// key is wrong.
    pub fn new(config: &RingConfig, clock: SharedClock) -> Result<Self, MemberStoreError> {
        let prefix = &config.etcd.prefix;
        let slash = if prefix.is_empty() || prefix.ends_with('/') { "" } else { "/" };
        Ok(Self { store: EtcdMemberStore::new(config, clock)?, root: format!("{prefix}{slash}names/v1/") })
    }

    /// Claims `name` for `claimant`, unless the name is already claimed. Returns the claimant that won. After an error, the claim may or
    /// may not have been stored.
    #[boxed]
    pub async fn claim_or_get_owner(&self, name: &str, claimant: &str) -> Result<String, MemberStoreError> {
        let key = format!("{}{name}", self.root);
        let transaction = Txn::new()
            .when([Compare::create_revision(key.clone(), CompareOp::Equal, 0)])
            .and_then([TxnOp::put(key.clone(), claimant, None)])
            .or_else([TxnOp::get(key, None)]);
        let answer = self.store.call("bind a name", |mut client| {
            let transaction = transaction.clone();
            async move { client.txn(transaction).await }
        });
        let answer = answer.await?;
        if answer.succeeded() {
            return Ok(claimant.to_owned());
        }
        let broken = || MemberStoreError::Unavailable {
            action: "bind a name",
            message: "etcd reported that the name is taken, but did not return its holder".to_owned(),
        };
        let responses = answer.op_responses();
        let Some(TxnOpResponse::Get(found)) = responses.first() else { return Err(broken()) };
        let found = found.kvs().first().ok_or_else(broken)?;
        found.value_str().map(str::to_owned).map_err(|_| broken())
    }

    /// Frees `name` for new claims, but only if `claimant` is the one that has claimed it.
    #[boxed]
    pub async fn release_name(&self, name: &str, claimant: &str) -> Result<(), MemberStoreError> {
        let key = format!("{}{name}", self.root);
        let transaction = Txn::new()
            .when([Compare::value(key.clone(), CompareOp::Equal, claimant)])
            .and_then([TxnOp::delete(key, None)]);
        let release = |mut client: etcd_client::Client| {
            let transaction = transaction.clone();
            async move { client.txn(transaction).await }
        };
        self.store.call("free a name", release).await.map(drop)
    }

    /// Returns up to 10,000 claimed names, each with its claimant.
    #[boxed]
    pub async fn list_names_and_claimants(&self) -> Result<Vec<(String, String)>, MemberStoreError> {
        let answer = self.store.call("list names", |client| {
            let root = self.root.clone();
            async move {
                let mut kv = client.kv_client().max_decoding_message_size(RESPONSE_BYTES_MAX);
                kv.get(root, Some(GetOptions::new().with_prefix().with_limit(LISTED_MAX))).await
            }
        });
        let answer = answer.await?;
        let text = |kv: &etcd_client::KeyValue| {
            let name = kv.key_str().ok()?.strip_prefix(&self.root)?.to_owned();
            Some((name, kv.value_str().ok()?.to_owned()))
        };
        Ok(answer.kvs().iter().filter_map(text).collect())
    }
}
