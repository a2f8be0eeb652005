//! The simulated object store: strongly consistent, slow, and faulty at the rates of the current `StoreFaultRates`. A request that was sent
//! can take effect even if its sender dies.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt;
use std::sync::Arc;
use std::time::{Duration, UNIX_EPOCH};

use bytes::Bytes;
use futures::stream::{self, BoxStream, StreamExt, TryStreamExt};
use object_store::path::Path;
use object_store::{
    CopyOptions, Error, GetOptions, GetResult, GetResultPayload, ListResult, MultipartUpload, ObjectMeta, ObjectStore,
    PutMode, PutMultipartOptions, PutOptions, PutPayload, PutResult, Result,
};
use rand::RngExt;

use crate::report::CatalogCommitCounts;
use crate::step::LinkFault;
use crate::world::{Event, ProcessId, STORE, World};

/// How long a request is delayed, in milliseconds, if a fault makes it arrive late or a second time. The delay exceeds the client's
/// timeout, but is far shorter than the grace periods before data is deleted.
const LATE_MS: std::ops::Range<u64> = 1_000..12_000;

/// The contents of the object store.
#[derive(Default)]
pub(crate) struct Objects {
    objects: BTreeMap<String, Object>,
    deleted: BTreeSet<String>,
    pub(crate) written: CatalogCommitCounts,
}

#[derive(Clone)]
struct Object {
    bytes: Bytes,
    modified_ms: i64,
}

impl Objects {
    fn meta(key: &str, object: &Object) -> ObjectMeta {
        ObjectMeta {
            location: Path::from(key),
            last_modified: (UNIX_EPOCH + Duration::from_millis(object.modified_ms.unsigned_abs())).into(),
            size: object.bytes.len() as u64,
            e_tag: None,
            version: None,
        }
    }

    /// Returns the keys of a tenant's catalog objects, ordered by version.
    pub(crate) fn catalog(&self, tenant: &str) -> Vec<String> {
        let mut keys: Vec<String> =
            self.below(&format!("tenants/{tenant}/catalog/")).map(|(key, _)| key.clone()).collect();
        keys.sort_by(|a, b| a.rsplit('/').next().cmp(&b.rsplit('/').next()));
        keys
    }

    /// Whether a tenant's request to delete profiles has an object called `name` in its folder in the bucket. `tag` selects the request: it
    /// is a text that occurs only in that request's `request.json`.
    pub(crate) fn has_delete_object(&self, tenant: &str, tag: &str, name: &str) -> bool {
        self.below(&format!("tenants/{tenant}/deletes/")).any(|(key, object)| {
            key.strip_suffix("request.json").is_some_and(|folder| {
                String::from_utf8_lossy(&object.bytes).contains(tag)
                    && self.objects.contains_key(&format!("{folder}{name}"))
            })
        })
    }

    /// Whether the tenant has a block folder that has files but no `block.json`.
    pub(crate) fn has_unfinished_block(&self, tenant: &str) -> bool {
        self.below(&format!("tenants/{tenant}/blocks/"))
            .filter_map(|(key, _)| key.rsplit_once('/'))
            .any(|(folder, _)| !self.objects.contains_key(&format!("{folder}/block.json")))
    }

    /// Damages the object `key`. If `truncate` is true, only its first 30 bytes are kept. Otherwise the object is deleted.
    pub(crate) fn damage(&mut self, key: &str, truncate: bool) {
        match self.objects.get_mut(key) {
            Some(object) if truncate => object.bytes.truncate(30),
            _ => drop(self.objects.remove(key)),
        }
    }

    /// Iterates over all objects under a folder, at any depth.
    fn below<'a>(&'a self, folder: &'a str) -> impl Iterator<Item = (&'a String, &'a Object)> {
        let rest = self.objects.range(folder.to_owned()..);
        rest.take_while(move |(key, _)| key.starts_with(folder))
    }
}

/// The object store client of one process.
pub(crate) struct SimStore {
    pub(crate) world: Arc<World>,
    pub(crate) process: ProcessId,
    pub(crate) name: String,
    /// Latency that is added to each request, to simulate a slow process.
    pub(crate) extra_latency: Duration,
}

/// How the object store treats one request. The names of the variants appear in the trace.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum RequestFault {
    Done,
    Refused,
    AnswerLost,
    Conflict,
    Late,
    Twice,
    Cut,
}

fn folder_of(prefix: Option<&Path>) -> String {
    match prefix.map(AsRef::<str>::as_ref).unwrap_or_default() {
        "" => String::new(),
        prefix => format!("{prefix}/"),
    }
}

fn broken(what: &'static str) -> Error {
    Error::Generic { store: "sim", source: what.into() }
}

impl SimStore {
    fn pick_fault(&self, is_create: bool, is_write: bool) -> RequestFault {
        if !self.world.can_reach(&self.name, STORE) {
            return RequestFault::Cut;
        }
        let fault_rates = self.world.fault_rates();
        let mut left = self.world.draw(|rng| rng.random_range(0..1000_u32));
        let faults = [
            (fault_rates.refuse, RequestFault::Refused),
            (if is_write { fault_rates.lose } else { 0 }, RequestFault::AnswerLost),
            (if is_create { fault_rates.conflict } else { 0 }, RequestFault::Conflict),
            (fault_rates.late, RequestFault::Late),
            (if is_create { fault_rates.twice } else { 0 }, RequestFault::Twice),
        ];
        for (share, fault) in faults {
            if left < share {
                return fault;
            }
            left -= share;
        }
        RequestFault::Done
    }

    /// Sends a request with random latency and faults. `work` applies the request to the store.
    async fn request<T: Send + 'static>(
        &self,
        operation: &'static str,
        key: &str,
        work: impl Fn(&mut Objects, i64) -> Result<T> + Send + Sync + 'static,
    ) -> Result<T> {
        let is_create = operation == "create";
        let is_write = matches!(operation, "create" | "put" | "delete");
        let fault = self.pick_fault(is_create, is_write);
        let world = Arc::clone(&self.world);
        let key = key.to_owned();
        let mut there = world.latency(2, 60) + self.extra_latency + world.link_delay(&self.name, STORE);
        let mut back = Some(world.latency(1, 30));
        if fault == RequestFault::Late {
            there = Duration::from_millis(world.draw(|rng| rng.random_range(LATE_MS)));
        } else if fault == RequestFault::Cut {
            // Either the connection is refused, or the packets are dropped and no response ever arrives.
            let is_refused = match world.link_fault(&self.name, STORE) {
                Some(fault) => fault == LinkFault::Fails,
                None => world.draw(|rng| rng.random_bool(0.5)),
            };
            back = is_refused.then(|| Duration::from_millis(300));
        }
        let name = self.name.clone();
        let work = Arc::new(work);
        let again = (fault == RequestFault::Twice).then(|| {
            let work = Arc::clone(&work);
            let after = world.draw(|rng| rng.random_range(LATE_MS));
            (work, Duration::from_millis(after))
        });
        let response = world.send_request(self.process, there, back, move |world| {
            let outcome = match fault {
                RequestFault::Refused => {
                    Err(broken("the simulated object store refused the request with status 503 (slow down)"))
                }
                RequestFault::Cut => Err(broken("cannot reach the simulated object store: connection refused")),
                RequestFault::Conflict => {
                    Err(Error::AlreadyExists { path: key.clone(), source: "409 conflict".into() })
                }
                _ => work(&mut world.objects.lock(), world.unix_ms()),
            };
            if let Some((work, after)) = again {
                let name = name.clone();
                let key = key.clone();
                let repeat = move |world: &Arc<World>| {
                    let done = work(&mut world.objects.lock(), world.unix_ms()).is_ok();
                    world.trace(&name, || {
                        format!("{operation} {key} a second time: {}", if done { "done" } else { "refused" })
                    });
                };
                world.schedule(after, Event::Do(Box::new(repeat)));
            }
            let result = match &outcome {
                Ok(_) => "done",
                Err(Error::AlreadyExists { .. }) => "exists",
                Err(Error::NotFound { .. }) => "absent",
                Err(_) => "failed",
            };
            world.trace(&name, || match fault {
                RequestFault::Done => format!("{operation} {key}: {result}"),
                fault => format!("{operation} {key}: {result} ({fault:?})"),
            });
            if fault == RequestFault::AnswerLost {
                Err(broken("the simulated object store responded with status 500 (internal error)"))
            } else {
                outcome
            }
        });
        response.await
    }
}

impl fmt::Debug for SimStore {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "SimStore({})", self.name)
    }
}

impl fmt::Display for SimStore {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "SimStore({})", self.name)
    }
}

fn absent(key: &str) -> Error {
    Error::NotFound { path: key.to_owned(), source: "404".into() }
}

#[async_trait::async_trait]
impl ObjectStore for SimStore {
    async fn put_opts(&self, location: &Path, payload: PutPayload, opts: PutOptions) -> Result<PutResult> {
        let key = location.to_string();
        let is_create = opts.mode == PutMode::Create;
        let bytes = self.world.plant.tamper_with_write(&key, payload.into());
        let world = Arc::clone(&self.world);
        let name = self.name.clone();
        self.request(if is_create { "create" } else { "put" }, location.as_ref(), move |objects, modified_ms| {
            if is_create && objects.objects.contains_key(&key) {
                return Err(Error::AlreadyExists { path: key.clone(), source: "412 exists".into() });
            }
            if is_create && objects.deleted.contains(&key) {
                world.trace(&name, || format!("recreates a deleted object: {key}"));
            }
            objects.written.count(&key, &bytes);
            objects.objects.insert(key.clone(), Object { bytes: bytes.clone(), modified_ms });
            Ok(())
        })
        .await?;
        Ok(PutResult { e_tag: None, version: None, extensions: Default::default() })
    }

    async fn put_multipart_opts(&self, _: &Path, _: PutMultipartOptions) -> Result<Box<dyn MultipartUpload>> {
        Err(broken("the simulated object store does not support multipart uploads"))
    }

    async fn get_opts(&self, location: &Path, options: GetOptions) -> Result<GetResult> {
        let key = location.to_string();
        let work = move |objects: &mut Objects, _| {
            objects.objects.get(&key).cloned().ok_or_else(|| absent(&key)).map(|object| (key.clone(), object))
        };
        let (key, object) = self.request("get", location.as_ref(), work).await?;
        let size = object.bytes.len() as u64;
        let range = match &options.range {
            Some(range) => range
                .as_range(size)
                .map_err(|_| broken("the requested byte range is outside the simulated object (status 416)"))?,
            None => 0..size,
        };
        let bytes = object.bytes.slice(range.start as usize..range.end as usize);
        Ok(GetResult {
            payload: GetResultPayload::Stream(stream::once(async move { Ok(bytes) }).boxed()),
            meta: Objects::meta(&key, &object),
            range,
            attributes: Default::default(),
            extensions: Default::default(),
        })
    }

    /// Deletes all keys in one request. If the request fails, some of the objects may remain.
    fn delete_stream(&self, locations: BoxStream<'static, Result<Path>>) -> BoxStream<'static, Result<Path>> {
        let store = Self { world: Arc::clone(&self.world), name: self.name.clone(), ..*self };
        let deleted = async move {
            let locations: Vec<Path> = locations.try_collect().await?;
            let Some(first) = locations.first().cloned() else { return Ok::<_, Error>(stream::iter(Vec::new())) };
            let keys: Vec<String> = locations.iter().map(ToString::to_string).collect();
            let left = store.world.draw(|rng| if rng.random_bool(0.1) { rng.random_range(0..=keys.len()) } else { 0 });
            let work = move |objects: &mut Objects, _| {
                // Simulates a bulk delete that fails partway: the keys at positions 0, 2, 4 and so on are not deleted, up to `left` of
                // them. Numbered objects then remain with gaps between them, which would not happen if the delete just stopped early.
                let is_left = |at: usize| keys.len() > 1 && at.is_multiple_of(2) && at / 2 < left;
                for key in keys.iter().enumerate().filter(|(at, _)| !is_left(*at)).map(|(_, key)| key) {
                    if objects.objects.remove(key).is_some() {
                        objects.deleted.insert(key.clone());
                    }
                }
                if left > 0 && keys.len() > 1 {
                    Err(broken("the simulated object store failed to delete some of the objects (status 500)"))
                } else {
                    Ok(())
                }
            };
            store.request("delete", first.as_ref(), work).await?;
            Ok(stream::iter(locations.into_iter().map(Ok).collect::<Vec<_>>()))
        };
        stream::once(deleted).try_flatten().boxed()
    }

    fn list(&self, prefix: Option<&Path>) -> BoxStream<'static, Result<ObjectMeta>> {
        let store = Self { world: Arc::clone(&self.world), name: self.name.clone(), ..*self };
        let folder = folder_of(prefix);
        let listing = async move {
            let below = folder.clone();
            let work = move |objects: &mut Objects, _| {
                Ok(objects.below(&below).map(|(key, object)| Ok(Objects::meta(key, object))).collect::<Vec<_>>())
            };
            store.request("list", &folder, work).await.map(stream::iter)
        };
        stream::once(listing).try_flatten().boxed()
    }

    async fn list_with_delimiter(&self, prefix: Option<&Path>) -> Result<ListResult> {
        let folder = folder_of(prefix);
        let below = folder.clone();
        let work = move |objects: &mut Objects, _| {
            let mut folders = BTreeSet::new();
            let mut found = Vec::new();
            for (key, object) in objects.below(&below) {
                match key[below.len()..].split_once('/') {
                    Some((name, _)) => drop(folders.insert(format!("{below}{name}"))),
                    None => found.push(Objects::meta(key, object)),
                }
            }
            let common_prefixes = folders.iter().map(|folder| Path::from(folder.as_str())).collect();
            Ok(ListResult { common_prefixes, objects: found, extensions: Default::default() })
        };
        self.request("list", &folder, work).await
    }

    async fn copy_opts(&self, _: &Path, _: &Path, _: CopyOptions) -> Result<()> {
        Err(broken("the simulated object store does not support copying"))
    }
}
