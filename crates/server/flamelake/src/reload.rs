//! Reloads files while the server runs: tenant limits, tokens, certificates and the bucket's credentials. An invalid file changes nothing.
//! Its error is logged once, and a metric shows it until the file is valid again.

use std::error::Error;
use std::sync::Arc;
use std::time::Duration;

use flamelake_auth::TokensFile;
use flamelake_config::TenantLimits;
use flamelake_object_storage::Bucket;
use flamelake_rpc::tls::{ListenerTlsAcceptor, PeerTlsConnector};
use flamelake_runtime::clock::SharedClock;
use flamelake_runtime::format_error_chain;
use flamelake_runtime::metrics::Metric as _;
use prometheus::{IntGaugeVec, Registry};
use tokio_util::sync::CancellationToken;
use tracing::{error, info, warn};

use crate::contribution::Contribution;
use crate::tls::Tls;

/// How often the files with tenant limits, tokens and certificates are checked for changes.
const RELOAD_INTERVAL: Duration = Duration::from_secs(10);

/// A file, or a group of related files, that can be reloaded.
trait Reloadable: Send + Sync {
    /// Returns whether the content has changed. On an error, the previous content stays in use.
    fn reload(&self) -> Result<bool, Box<dyn Error + Send + Sync>>;

    /// Describes what is valid in the content, but probably a mistake.
    fn list_warnings(&self) -> Vec<String> {
        Vec::new()
    }
}

impl Reloadable for TenantLimits {
    fn list_warnings(&self) -> Vec<String> {
        Self::list_warnings(self)
    }

    fn reload(&self) -> Result<bool, Box<dyn Error + Send + Sync>> {
        Ok(Self::reload_if_changed(self)?)
    }
}

impl Reloadable for TokensFile {
    fn list_warnings(&self) -> Vec<String> {
        Self::list_warnings(self)
    }

    fn reload(&self) -> Result<bool, Box<dyn Error + Send + Sync>> {
        Ok(Self::reload_if_changed(self)?)
    }
}

impl Reloadable for ListenerTlsAcceptor {
    fn reload(&self) -> Result<bool, Box<dyn Error + Send + Sync>> {
        Ok(Self::reload_if_changed(self)?)
    }
}

impl Reloadable for PeerTlsConnector {
    fn reload(&self) -> Result<bool, Box<dyn Error + Send + Sync>> {
        Ok(Self::reload_if_changed(self)?)
    }
}

impl Reloadable for Bucket {
    fn reload(&self) -> Result<bool, Box<dyn Error + Send + Sync>> {
        // Files are reloaded on a blocking thread, which may wait.
        Ok(tokio::runtime::Handle::current().block_on(self.reload_credentials())?)
    }
}

/// Periodically reloads all registered files.
pub(crate) struct Reloader {
    files: Vec<File>,
    good: IntGaugeVec,
}

struct File {
    /// Identifies the file in the label `file` of the metric `flamelake_reloaded_file_good`.
    name: &'static str,
    file: Arc<dyn Reloadable>,
    /// The error that was logged last, so that it is not repeated. Empty while the file is valid.
    last_error: String,
}

impl Reloader {
    /// Creates a reloader without files, and registers its metric.
    pub(crate) fn new(registry: &Registry) -> Self {
        let good = IntGaugeVec::named(
            "flamelake_reloaded_file_good",
            "1 if the file is valid and in use; 0 if it is invalid and the last valid version stays in use.",
            &["file"],
        )
        .exported_to(registry);
        Self { files: Vec::new(), good }
    }

    pub(crate) fn watch_limits(&mut self, limits: &Arc<TenantLimits>) {
        self.add("limits", Arc::clone(limits) as _);
    }

    pub(crate) fn watch_tokens(&mut self, tokens: &Arc<TokensFile>) {
        self.add("tokens", Arc::clone(tokens) as _);
    }

    pub(crate) fn watch_bucket(&mut self, bucket: &Bucket) {
        self.add("bucket", Arc::new(bucket.clone()));
    }

    pub(crate) fn watch_tls(&mut self, tls: &Tls) {
        for (name, port) in tls.ports_with_files() {
            self.add(name, port);
        }
        if let Some(connector) = tls.connector_with_files() {
            self.add("tls-peers", connector);
        }
    }

    fn add(&mut self, name: &'static str, file: Arc<dyn Reloadable>) {
        self.good.with_label_values(&[name]).set(1);
        self.files.push(File { name, file, last_error: String::new() });
    }

    /// Returns the task that reloads the files while the process runs.
    pub(crate) fn contribution(self, clock: SharedClock) -> Contribution {
        Contribution::default().with_task("reloader", |stop| self.run(clock, stop))
    }

    /// Checks the files periodically until `stop` is cancelled.
    async fn run(mut self, clock: SharedClock, stop: CancellationToken) {
        loop {
            tokio::select! {
                () = stop.cancelled() => return,
                () = clock.sleep(RELOAD_INTERVAL) => {}
            }
            let work = flamelake_runtime::spawn_blocking(move || {
                self.reload_all();
                self
            });
            match work.await {
                Ok(reloader) => self = reloader,
                Err(panic) => {
                    error!(%panic, "the task that reloads limits, tokens and certificates failed, so changes to these files are ignored until a restart");
                    return;
                }
            }
        }
    }

    fn reload_all(&mut self) {
        for File { name, file, last_error } in &mut self.files {
            let good = self.good.with_label_values(&[*name]);
            match file.reload() {
                Ok(changed) => {
                    good.set(1);
                    if changed || !last_error.is_empty() {
                        info!(file = *name, "a changed file was loaded");
                        for warning in &file.list_warnings() {
                            warn!(file = *name, "{warning}");
                        }
                        last_error.clear();
                    }
                }
                Err(error) => {
                    good.set(0);
                    let text = format_error_chain(&*error);
                    if *last_error != text {
                        error!(
                            file = *name,
                            error = text,
                            "cannot reload a configuration file ({name}); its last valid version stays in use until you fix the file"
                        );
                        *last_error = text;
                    }
                }
            }
        }
    }
}
