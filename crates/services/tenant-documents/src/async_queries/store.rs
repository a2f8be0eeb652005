//! Stores asynchronous queries in the bucket. A query has a `.run` object with its heartbeat, and gets an `.end` object with its outcome
//! when it ends.

use std::collections::BTreeMap;
use std::fmt;
use std::time::Duration;

use flamelake_api::querier::v1;
use flamelake_model::{PossiblyIncompleteAnswer, StatusError, TenantId};
use flamelake_object_storage::{Bucket, StorageError, StoredObjectMetadata};
use flamelake_runtime::clock::SharedClock;
use prost::Message as _;
use serde::{Deserialize, Serialize};
use ulid::Ulid;

const FORMAT: u32 = 1;
pub(super) const ROOT: &str = "async-queries/";
const RUN: &str = ".run";
const END: &str = ".end";

/// The id of an asynchronous query.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Id(Ulid);

impl Id {
    /// Returns `None` unless the text is an id in canonical form.
    pub(super) fn parse(text: &str) -> Option<Self> {
        let id = Self(Ulid::from_string(text).ok()?);
        (id.to_string() == text).then_some(id)
    }
}

impl fmt::Display for Id {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        fmt::Display::fmt(&self.0, f)
    }
}

/// The outcome of a query.
#[derive(Clone, Debug, PartialEq)]
pub(super) enum Outcome {
    /// The query returned an answer.
    Success(Box<PossiblyIncompleteAnswer<v1::SelectMergeStacktracesResponse>>),
    /// The query failed.
    Failure { error: String },
}

impl Outcome {
    pub(super) fn name(&self) -> &'static str {
        match self {
            Self::Success(_) => "success",
            Self::Failure { .. } => "failure",
        }
    }
}

/// A query that has objects in the bucket.
#[derive(Clone, Copy, Debug)]
pub(super) struct StoredQuery {
    pub(super) id: Id,
    pub(super) has_ended: bool,
    /// When one of the query's objects was last written, in Unix milliseconds by the object store's clock.
    modified_ms: i64,
}

#[derive(Debug, Serialize, Deserialize)]
struct Heartbeat {
    format: u32,
    beat_at_ms: i64,
}

/// The first line of the `.end` object, which stores the outcome of a finished query in the bucket. It says whether the query succeeded.
#[derive(Debug, Serialize, Deserialize)]
struct OutcomeHeader {
    format: u32,
    status: Status,
    #[serde(default, skip_serializing_if = "String::is_empty")]
    error: String,
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    #[serde(rename = "set_aside")]
    excluded: Vec<String>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
enum Status {
    Success,
    Failure,
}

/// Reads and writes the heartbeats and outcomes of queries.
#[derive(Clone, Debug)]
pub(super) struct Store {
    bucket: Bucket,
    clock: SharedClock,
}

impl Store {
    pub(super) fn new(bucket: Bucket, clock: SharedClock) -> Self {
        Self { bucket, clock }
    }

    /// Registers a new running query and returns its id.
    pub(super) async fn begin(&self, tenant: &TenantId) -> Result<Id, StatusError> {
        let now_ms = u64::try_from(self.now_ms()).unwrap_or_default();
        let id = Id(Ulid::from_parts(now_ms, self.clock.random()));
        self.put_heartbeat(tenant, &id).await?;
        Ok(id)
    }

    /// Records that the query is still running.
    pub(super) async fn put_heartbeat(&self, tenant: &TenantId, id: &Id) -> Result<(), StatusError> {
        let heartbeat = json(&Heartbeat { format: FORMAT, beat_at_ms: self.now_ms() })?;
        self.bucket.put(&key(tenant, id, RUN), heartbeat.into()).await.map_err(status)
    }

    /// The time of the query's last heartbeat, or `None` if the id is unknown.
    pub(super) async fn heartbeat(&self, tenant: &TenantId, id: &Id) -> Result<Option<i64>, StatusError> {
        let key = key(tenant, id, RUN);
        let Some(bytes) = self.get(&key).await? else { return Ok(None) };
        let heartbeat: Heartbeat = serde_json::from_slice(&bytes).map_err(|error| damaged(&key, &error))?;
        check_format(&key, heartbeat.format)?;
        Ok(Some(heartbeat.beat_at_ms))
    }

    /// Deletes a query that was registered in the bucket, but then rejected by the tenant's limits.
    pub(super) async fn withdraw(&self, tenant: &TenantId, id: &Id) {
        if let Err(error) = self.bucket.delete(&key(tenant, id, RUN)).await {
            let error = &error as &dyn std::error::Error;
            tracing::info!(%tenant, %id, error, "cannot delete the record of a refused asynchronous query; it will be deleted when it expires");
        }
    }

    /// Stores the outcome, unless the query already has one.
    pub(super) async fn end(&self, tenant: &TenantId, id: &Id, ended: Outcome) -> Result<(), StatusError> {
        let (head, body) = match ended {
            Outcome::Success(answer) => {
                let PossiblyIncompleteAnswer { value, excluded } = *answer;
                let head = OutcomeHeader { format: FORMAT, status: Status::Success, error: String::new(), excluded };
                (head, flamelake_rpc::large_answers::run_blocking(move || value.encode_to_vec()).await?)
            }
            Outcome::Failure { error } => {
                (OutcomeHeader { format: FORMAT, status: Status::Failure, error, excluded: Vec::new() }, Vec::new())
            }
        };
        let mut bytes = json(&head)?;
        bytes.push(b'\n');
        bytes.extend(body);
        // The first writer wins, so that all polls see the same outcome.
        self.bucket.put_if_absent(&key(tenant, id, END), bytes.into()).await.map(drop).map_err(status)
    }

    /// The query's outcome, or `None` if it is still running or the id is unknown.
    pub(super) async fn outcome(&self, tenant: &TenantId, id: &Id) -> Result<Option<Outcome>, StatusError> {
        let key = key(tenant, id, END);
        let Some(bytes) = self.get(&key).await? else { return Ok(None) };
        flamelake_rpc::large_answers::offload_to_thread_if_large(bytes.len(), move || parse_end(&key, &bytes))
            .await?
            .map(Some)
    }

    /// Lists a tenant's queries, oldest first.
    pub(super) async fn list(&self, tenant: &TenantId) -> Result<Vec<StoredQuery>, StatusError> {
        let folder = folder(tenant);
        let mut kept: BTreeMap<Id, StoredQuery> = BTreeMap::new();
        for StoredObjectMetadata { key, last_modified_ms, .. } in self.bucket.list(&folder).await.map_err(status)? {
            let Some((id, is_end)) = key.strip_prefix(&folder).and_then(parse_name) else { continue };
            let one = kept.entry(id).or_insert(StoredQuery { id, has_ended: false, modified_ms: i64::MIN });
            one.has_ended |= is_end;
            one.modified_ms = one.modified_ms.max(last_modified_ms);
        }
        Ok(kept.into_values().collect())
    }

    /// Deletes the queries of all tenants that were last written more than `keep` ago.
    pub(super) async fn sweep(&self, keep: Duration) -> Result<(), StatusError> {
        let before_ms = self.now_ms().saturating_sub(keep.as_millis() as i64);
        for name in self.bucket.list_folders(ROOT).await.map_err(status)? {
            let Ok(tenant) = TenantId::parse(&name) else { continue };
            let old = self.list(&tenant).await?.into_iter().filter(|kept| kept.modified_ms < before_ms);
            let old: Vec<Id> = old.map(|kept| kept.id).collect();
            // Delete the heartbeat (`.run`) before the outcome (`.end`). An outcome alone is still a valid result, but a heartbeat alone
            // would look like an abandoned query.
            for suffix in [RUN, END] {
                let keys: Vec<String> = old.iter().map(|id| key(&tenant, id, suffix)).collect();
                self.bucket.delete_all(&keys).await.map_err(status)?;
            }
        }
        Ok(())
    }

    fn now_ms(&self) -> i64 {
        self.clock.unix_nanos() / 1_000_000
    }

    async fn get(&self, key: &str) -> Result<Option<bytes::Bytes>, StatusError> {
        match self.bucket.get(key).await {
            Ok(bytes) => Ok(Some(bytes)),
            Err(StorageError::NotFound { .. }) => Ok(None),
            Err(error) => Err(status(error)),
        }
    }
}

fn parse_end(key: &str, bytes: &[u8]) -> Result<Outcome, StatusError> {
    let at = bytes.iter().position(|byte| *byte == b'\n').ok_or_else(|| damaged(key, &"the header line is missing"))?;
    let head: OutcomeHeader = serde_json::from_slice(&bytes[..at]).map_err(|error| damaged(key, &error))?;
    check_format(key, head.format)?;
    if head.status == Status::Failure {
        return Ok(Outcome::Failure { error: head.error });
    }
    let value = v1::SelectMergeStacktracesResponse::decode(&bytes[at + 1..]).map_err(|error| damaged(key, &error))?;
    Ok(Outcome::Success(Box::new(PossiblyIncompleteAnswer { value, excluded: head.excluded })))
}

/// Parses an object's name. Returns the id of its query, and whether the object holds the outcome (`.end`) instead of the heartbeat
/// (`.run`).
fn parse_name(name: &str) -> Option<(Id, bool)> {
    match name.strip_suffix(END) {
        Some(id) => Some((Id::parse(id)?, true)),
        None => Some((Id::parse(name.strip_suffix(RUN)?)?, false)),
    }
}

fn folder(tenant: &TenantId) -> String {
    format!("{ROOT}{tenant}/")
}

fn key(tenant: &TenantId, id: &Id, suffix: &str) -> String {
    format!("{}{id}{suffix}", folder(tenant))
}

fn json(value: &impl Serialize) -> Result<Vec<u8>, StatusError> {
    serde_json::to_vec(value).map_err(|error| StatusError::internal(error.to_string()))
}

fn check_format(key: &str, format: u32) -> Result<(), StatusError> {
    if format == FORMAT {
        Ok(())
    } else {
        Err(damaged(key, &format!("unsupported format {format}: a newer version of Flamelake wrote this object")))
    }
}

fn damaged(key: &str, why: &dyn fmt::Display) -> StatusError {
    StatusError::damaged_object(key, why)
}

fn status(error: StorageError) -> StatusError {
    StatusError::from_error_with_code(&error)
}
