//! Fetches debug information from debuginfod servers (<https://sourceware.org/elfutils/Debuginfod.html>), for binaries that no user has
//! uploaded. It is disabled unless servers are configured. Only those servers are contacted, even if they redirect elsewhere.
//!
//! Queries do not wait for a fetch. They queue the build id, and later queries get the names. A fetched file is stored as if it had been
//! uploaded.

use std::time::Duration;

use bytes::Bytes;
use flamelake_config::mask_url_credentials;
use flamelake_debug_files::dwz::append_dwz_supplement_file;
use flamelake_model::TenantId;
use flamelake_outgoing::{HttpOptions, RedirectPolicy, read_body_within_limit};
use flamelake_runtime::boxed;
use flamelake_runtime::clock::SharedClock;
use tokio::sync::mpsc;

use crate::build_id::BuildId;
use crate::config::SymbolizerConfig;
use crate::convert::{convert_elf_to_symbol_table, supplement_link};
use crate::error::SymbolTableConversionError;
use crate::known::TableListingCache;
use crate::metrics::Metrics;
use crate::store::{FileMetadata, Store};

/// The pause between fetches, which limits the load on public servers. The first query of a whole machine's profiles can queue hundreds of
/// build ids.
const FETCH_PAUSE: Duration = Duration::from_millis(200);
/// The capacity of the fetch queue. Build ids that do not fit are queued again by later queries.
const QUEUE_CAPACITY: usize = 256;
/// Maximum number of recently requested build ids that are remembered, so that they are not fetched again immediately.
const RECENT_MAX: u64 = 100_000;

/// The files to try for a build id, in order. Debug files have the most names, but a Go program has names only in its executable.
const ARTEFACTS: [&str; 2] = ["debuginfo", "executable"];

type FetchRequest = (TenantId, BuildId);

/// The queue to which queries add missing build ids. Cheap to clone.
#[derive(Clone, Debug)]
pub(crate) struct FetchQueue {
    sender: mpsc::Sender<FetchRequest>,
    recent: moka::sync::Cache<FetchRequest, ()>,
}

impl FetchQueue {
    /// Queues a build id without waiting. Does nothing if it was queued recently or the queue is full.
    pub(crate) fn push(&self, tenant: &TenantId, id: &BuildId) {
        let request = (tenant.clone(), id.clone());
        if !self.recent.contains_key(&request) && self.sender.try_send(request.clone()).is_ok() {
            self.recent.insert(request, ());
        }
    }
}

/// The debuginfod client. It does nothing until you call [`run`](Self::run).
#[derive(Debug)]
pub struct DebuginfodClient {
    http: reqwest::Client,
    config: SymbolizerConfig,
    store: Store,
    clock: SharedClock,
    known: TableListingCache,
    metrics: Metrics,
    queue: mpsc::Receiver<FetchRequest>,
}

/// Why a fetch failed.
#[derive(Debug, thiserror::Error)]
enum FetchError {
    #[error("the download from the debuginfod server at {url} failed")]
    Http {
        url: String,
        #[source]
        source: reqwest::Error,
    },
    #[error("{url} returned status {status}")]
    Status { url: String, status: http::StatusCode },
    #[error("the file at {url} is larger than {max} bytes (symbolizer.max-symbol-size-bytes)")]
    TooLarge { url: String, max: u64 },
    #[error("the task that converts the file from debuginfod to a symbol table failed: {0}")]
    Thread(String),
    #[error(transparent)]
    Convert(#[from] SymbolTableConversionError),
    #[error(transparent)]
    Store(#[from] flamelake_model::StatusError),
}

/// Creates both ends of the fetch queue, or `None` if no server is configured.
pub(crate) fn fetch_queue(config: &SymbolizerConfig) -> Option<(FetchQueue, mpsc::Receiver<FetchRequest>)> {
    if config.debuginfod_urls.is_empty() {
        return None;
    }
    let (sender, receiver) = mpsc::channel(QUEUE_CAPACITY);
    let recent =
        moka::sync::Cache::builder().max_capacity(RECENT_MAX).time_to_live(config.debuginfod_retry_interval).build();
    Some((FetchQueue { sender, recent }, receiver))
}

fn url_of(server: &str, id: &BuildId, artefact: &str) -> String {
    format!("{}/buildid/{id}/{artefact}", server.trim_end_matches('/'))
}

impl DebuginfodClient {
    pub(crate) fn new(
        config: SymbolizerConfig,
        store: Store,
        clock: SharedClock,
        known: TableListingCache,
        metrics: Metrics,
        queue: mpsc::Receiver<FetchRequest>,
    ) -> Self {
        // Follow redirects within the same origin, because a debuginfod server may store a file under another name.
        let options =
            HttpOptions { redirects: RedirectPolicy::SameOrigin, ..HttpOptions::new(config.debuginfod_timeout) };
        let http = options.build_client().expect("a client that does not need TLS can always be built");
        Self { http, config, store, clock, known, metrics, queue }
    }

    /// Fetches the queued build ids one at a time, until all senders have been dropped.
    #[boxed]
    pub async fn run(mut self) {
        while let Some((tenant, id)) = self.queue.recv().await {
            let outcome = match self.fetch(&tenant, &id).await {
                Ok(true) => "found",
                Ok(false) => "absent",
                Err(error) => {
                    tracing::warn!(%tenant, build_id = %id, error = &error as &dyn std::error::Error, "cannot fetch debug information from debuginfod");
                    "failed"
                }
            };
            self.metrics.debuginfod.with_label_values(&[outcome]).inc();
            self.clock.sleep(FETCH_PAUSE).await;
        }
    }

    /// Fetches and stores one binary's debug information. Returns false if no server has it, or if the tenant has reached its limit of
    /// files.
    async fn fetch(&self, tenant: &TenantId, id: &BuildId) -> Result<bool, FetchError> {
        let listed = self.store.list(tenant).await?;
        if listed.get(id).is_some_and(|listed| listed.has_table) || listed.len() >= self.config.files_max {
            return Ok(listed.contains_key(id));
        }
        let mut last = Ok(false);
        for (server, artefact) in self.config.debuginfod_urls.iter().flat_map(|url| ARTEFACTS.map(|what| (url, what))) {
            let url = url_of(server, id, artefact);
            let stored = match self.file(&url).await {
                Ok(None) => continue,
                Ok(Some(file)) => match self.with_supplement(server, file).await {
                    Ok(file) => self.store_table(tenant, id, file).await,
                    Err(error) => Err(error),
                },
                Err(error) => Err(error),
            };
            match stored {
                Ok(()) => {
                    tracing::info!(%tenant, build_id = %id, url = mask_url_credentials(&url), "debug information was fetched");
                    self.known.invalidate(tenant);
                    return Ok(true);
                }
                // Keep trying: another server may work, or the executable instead of the debug file.
                Err(error) => last = Err(error),
            }
        }
        last
    }

    /// Fetches the file's supplementary debug file (from `dwz`), if it refers to one, and attaches it. Servers store such files under their
    /// own build ids.
    async fn with_supplement(&self, server: &str, file: Bytes) -> Result<Bytes, FetchError> {
        let Some(id) = supplement_link(&file).and_then(|link| BuildId::parse(&link.id)) else { return Ok(file) };
        let Some(supplement) = self.file(&url_of(server, &id, "debuginfo")).await? else { return Ok(file) };
        let mut file = Vec::from(file);
        append_dwz_supplement_file(&mut file, &supplement);
        Ok(file.into())
    }

    async fn file(&self, url: &str) -> Result<Option<Bytes>, FetchError> {
        let http =
            |source: reqwest::Error| FetchError::Http { url: mask_url_credentials(url), source: source.without_url() };
        let mut response = self.http.get(url).send().await.map_err(http)?;
        let status = response.status();
        if status == http::StatusCode::NOT_FOUND {
            return Ok(None);
        }
        if status != http::StatusCode::OK {
            return Err(FetchError::Status { url: mask_url_credentials(url), status });
        }
        let max = self.config.file_bytes_max;
        let file = read_body_within_limit(&mut response, max.as_usize()).await.map_err(http)?;
        let file = file.ok_or_else(|| FetchError::TooLarge { url: mask_url_credentials(url), max: max.0 })?;
        Ok(Some(file.into()))
    }

    async fn store_table(&self, tenant: &TenantId, id: &BuildId, file: Bytes) -> Result<(), FetchError> {
        let started_at_ms = self.clock.unix_nanos() / 1_000_000;
        let max = self.config.unpacked_bytes_max();
        let claimed = id.clone();
        let file_bytes = file.len() as u64;
        let work = move || convert_elf_to_symbol_table(&file, claimed.as_str(), max);
        let converted = flamelake_runtime::spawn_blocking(work).await;
        let converted = converted.map_err(|error| FetchError::Thread(error.to_string()))??;
        let finished_at_ms = self.clock.unix_nanos() / 1_000_000;
        let metadata = FileMetadata { name: "debuginfod".to_owned(), ..FileMetadata::default() };
        let (table, bytes) = converted.into_stored(metadata, file_bytes, started_at_ms, finished_at_ms);
        Ok(self.store.finish(tenant, id, &table, bytes).await?)
    }
}
