//! An object store that injects faults. It implements the same trait as any store, so every layer above it can be tested against failures.

mod schedule;

use std::fmt;
use std::ops::Range;
use std::sync::{Arc, Mutex, PoisonError};
use std::time::Duration;

use bytes::Bytes;
use futures::stream::{self, BoxStream, StreamExt, TryStreamExt};
use object_store::path::Path;
use object_store::{
    CopyOptions, Error, GetOptions, GetResult, ListResult, MultipartUpload, ObjectMeta, ObjectStore, PutMode,
    PutMultipartOptions, PutOptions, PutPayload, PutResult, Result,
};
use rand::rngs::StdRng;
use rand::{RngExt, SeedableRng};

use crate::failure::STATUS_PREFIX;

/// Maximum number of keys in one delete request, as on S3.
const DELETES_PER_REQUEST: usize = 1000;

/// A fault to inject into a request.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum StorageFault {
    /// The request fails without any effect.
    Fail,
    /// The request takes effect, but returns an error.
    LoseAnswer,
    /// A create gets status 409 and writes nothing, as on S3 in a race.
    Conflict,
    /// The request fails because the disk is full.
    OutOfSpace,
    /// The request runs after this delay.
    Delay(Duration),
    /// The request never returns and has no effect.
    Hang,
    /// The request panics and has no effect.
    Panic,
    /// The process aborts before the request takes effect.
    AbortBefore,
    /// The process aborts after the request has taken effect.
    AbortAfter,
}

/// The kind of request that a fault applies to.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum StorageOperation {
    /// Reads of any kind, HEAD included.
    Get,
    /// Writes that may overwrite.
    Put,
    /// Conditional creates.
    Create,
    /// Deletes.
    Delete,
    /// Listings of any kind.
    List,
}

/// One planned fault.
#[derive(Clone, Debug)]
struct Plan {
    operations: Vec<StorageOperation>,
    key_part: String,
    fault: StorageFault,
    when: When,
    /// Number of matching requests so far.
    matched: usize,
}

#[derive(Clone, Copy, Debug)]
enum When {
    Always,
    Between { skip: usize, times: usize },
    Every(usize),
    Chance(f64),
}

impl Plan {
    /// Whether the fault fires for this request. Call it exactly once for each matching request.
    fn fires(&mut self, rng: &mut StdRng) -> bool {
        self.matched += 1;
        match self.when {
            When::Always => true,
            When::Between { skip, times } => (skip..skip + times).contains(&(self.matched - 1)),
            When::Every(n) => self.matched.is_multiple_of(n),
            When::Chance(share) => rng.random_bool(share),
        }
    }
}

/// The planned faults of a [`FaultyStore`]. Clones share them.
#[derive(Clone, Debug)]
pub struct StorageFaults {
    schedule: Arc<Mutex<Schedule>>,
}

#[derive(Debug)]
struct Schedule {
    plans: Vec<Plan>,
    rng: StdRng,
}

impl Default for StorageFaults {
    fn default() -> Self {
        Self::with_seed(0)
    }
}

impl StorageFaults {
    fn with_seed(seed: u64) -> Self {
        Self { schedule: Arc::new(Mutex::new(Schedule { plans: Vec::new(), rng: StdRng::seed_from_u64(seed) })) }
    }

    fn add(&self, plan: Plan) {
        self.schedule.lock().unwrap_or_else(PoisonError::into_inner).plans.push(plan);
    }

    /// Injects the fault into the next `times` operations of this kind.
    pub fn inject_into_next_requests(&self, operation: StorageOperation, times: usize, fault: StorageFault) {
        self.inject_for_matching_keys(operation, "", 0, times, fault);
    }

    /// Injects `fault` into requests of the kind `operation` whose key contains `key_substring`. The first `requests_to_skip` such
    /// requests are spared, and the next `requests_to_affect` get the fault.
    pub fn inject_for_matching_keys(
        &self,
        operation: StorageOperation,
        key_substring: &str,
        requests_to_skip: usize,
        requests_to_affect: usize,
        fault: StorageFault,
    ) {
        let when = When::Between { skip: requests_to_skip, times: requests_to_affect };
        self.add(Plan { operations: vec![operation], key_part: key_substring.to_owned(), fault, when, matched: 0 });
    }

    /// Removes all planned faults.
    pub fn clear(&self) {
        self.schedule.lock().unwrap_or_else(PoisonError::into_inner).plans.clear();
    }

    /// Returns the total delay for a request, and the first other fault that fires.
    fn take(&self, operation: StorageOperation, key: &str) -> (Duration, Option<StorageFault>) {
        let mut schedule = self.schedule.lock().unwrap_or_else(PoisonError::into_inner);
        let Schedule { plans, rng } = &mut *schedule;
        let mut delay = Duration::ZERO;
        for plan in plans {
            if !plan.operations.contains(&operation) || !key.contains(&plan.key_part) || !plan.fires(rng) {
                continue;
            }
            match &plan.fault {
                StorageFault::Delay(time) => delay += *time,
                fault => return (delay, Some(fault.clone())),
            }
        }
        (delay, None)
    }

    /// Runs a request, and injects the faults that are planned for it.
    async fn run<T>(
        &self,
        operation: StorageOperation,
        key: &str,
        request: impl Future<Output = Result<T>>,
    ) -> Result<T> {
        let (delay, fault) = self.take(operation, key);
        if !delay.is_zero() {
            tokio::time::sleep(delay).await;
        }
        Self::inject(fault, operation, key, request).await
    }

    async fn inject<T>(
        fault: Option<StorageFault>,
        operation: StorageOperation,
        key: &str,
        request: impl Future<Output = Result<T>>,
    ) -> Result<T> {
        match fault {
            None | Some(StorageFault::Delay(_)) => request.await,
            Some(StorageFault::Fail) => Err(injected("failed on purpose")),
            Some(StorageFault::LoseAnswer) => {
                request.await?;
                Err(injected("answer lost on purpose"))
            }
            Some(StorageFault::Conflict) => Err(Error::AlreadyExists {
                path: key.to_owned(),
                source: format!("{STATUS_PREFIX}409 Conflict").into(),
            }),
            Some(StorageFault::OutOfSpace) => {
                let source = Box::new(std::io::Error::from(std::io::ErrorKind::StorageFull));
                Err(Error::Generic { store: "faulty", source })
            }
            Some(StorageFault::Hang) => std::future::pending().await,
            Some(StorageFault::Panic) => panic!("panics on purpose: {operation:?} {key}"),
            Some(StorageFault::AbortBefore) => abort(operation, key),
            Some(StorageFault::AbortAfter) => {
                let _ = request.await;
                abort(operation, key)
            }
        }
    }
}

/// Ends the process like a kill, without closing or flushing anything.
fn abort(operation: StorageOperation, key: &str) -> ! {
    tracing::warn!(
        ?operation,
        key,
        "aborting the process on purpose, because a rule in the setting testing.storage-faults injects this fault"
    );
    std::process::abort()
}

/// Wraps an object store and injects the planned [`StorageFaults`] into its requests.
pub struct FaultyStore {
    inner: Arc<dyn ObjectStore>,
    faults: StorageFaults,
}

impl FaultyStore {
    /// Wraps `inner`. Keep a clone of `faults` to add or clear faults while the store is in use.
    pub fn new(inner: Arc<dyn ObjectStore>, faults: StorageFaults) -> Self {
        Self { inner, faults }
    }
}

async fn delete_some(inner: Arc<dyn ObjectStore>, faults: StorageFaults, some: Vec<Path>) -> Result<Vec<Result<Path>>> {
    let matched: Vec<_> =
        some.iter().map(|location| faults.take(StorageOperation::Delete, location.as_ref())).collect();
    let delay = matched.iter().map(|(delay, _)| *delay).max().unwrap_or_default();
    if !delay.is_zero() {
        tokio::time::sleep(delay).await;
    }
    if matched.iter().all(|(_, fault)| fault.is_none()) {
        return Ok(inner.delete_stream(stream::iter(some.into_iter().map(Ok)).boxed()).collect().await);
    }
    let mut outcomes = Vec::with_capacity(some.len());
    for (location, (_, fault)) in some.into_iter().zip(matched) {
        let mut deleted = inner.delete_stream(stream::iter([Ok(location.clone())]).boxed());
        let request = async { deleted.next().await.unwrap_or_else(|| Ok(location.clone())) };
        outcomes.push(StorageFaults::inject(fault, StorageOperation::Delete, location.as_ref(), request).await);
    }
    Ok(outcomes)
}

fn injected(what: &'static str) -> Error {
    Error::Generic { store: "faulty", source: what.into() }
}

impl fmt::Debug for FaultyStore {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "FaultyStore({})", self.inner)
    }
}

impl fmt::Display for FaultyStore {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "FaultyStore({})", self.inner)
    }
}

#[async_trait::async_trait]
impl ObjectStore for FaultyStore {
    async fn put_opts(&self, location: &Path, payload: PutPayload, opts: PutOptions) -> Result<PutResult> {
        let operation = if opts.mode == PutMode::Create { StorageOperation::Create } else { StorageOperation::Put };
        self.faults.run(operation, location.as_ref(), self.inner.put_opts(location, payload, opts)).await
    }

    async fn put_multipart_opts(&self, location: &Path, opts: PutMultipartOptions) -> Result<Box<dyn MultipartUpload>> {
        self.faults.run(StorageOperation::Put, location.as_ref(), self.inner.put_multipart_opts(location, opts)).await
    }

    async fn get_opts(&self, location: &Path, options: GetOptions) -> Result<GetResult> {
        self.faults.run(StorageOperation::Get, location.as_ref(), self.inner.get_opts(location, options)).await
    }

    async fn get_ranges(&self, location: &Path, ranges: &[Range<u64>]) -> Result<Vec<Bytes>> {
        self.faults.run(StorageOperation::Get, location.as_ref(), self.inner.get_ranges(location, ranges)).await
    }

    /// A bulk delete is delayed by the longest delay among its keys. Other faults apply to each key separately.
    fn delete_stream(&self, locations: BoxStream<'static, Result<Path>>) -> BoxStream<'static, Result<Path>> {
        let inner = Arc::clone(&self.inner);
        let faults = self.faults.clone();
        locations
            .try_chunks(DELETES_PER_REQUEST)
            .map_err(|error| error.1)
            .and_then(move |some| delete_some(Arc::clone(&inner), faults.clone(), some))
            .map_ok(stream::iter)
            .try_flatten()
            .boxed()
    }

    fn list(&self, prefix: Option<&Path>) -> BoxStream<'static, Result<ObjectMeta>> {
        let listing = self.inner.list(prefix);
        let faults = self.faults.clone();
        let key = prefix.map(|path| path.as_ref().to_owned()).unwrap_or_default();
        let listing = async move { faults.run(StorageOperation::List, &key, async { Ok(listing) }).await };
        stream::once(listing).try_flatten().boxed()
    }

    async fn list_with_delimiter(&self, prefix: Option<&Path>) -> Result<ListResult> {
        let key = prefix.map(|path| path.as_ref().to_owned()).unwrap_or_default();
        self.faults.run(StorageOperation::List, &key, self.inner.list_with_delimiter(prefix)).await
    }

    async fn copy_opts(&self, from: &Path, to: &Path, options: CopyOptions) -> Result<()> {
        self.faults.run(StorageOperation::Put, to.as_ref(), self.inner.copy_opts(from, to, options)).await
    }
}
