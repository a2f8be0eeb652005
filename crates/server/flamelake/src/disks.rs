//! Metrics for the size and the free space of the disks that this process uses. They are read from the system at every scrape.

use std::path::PathBuf;

use flamelake_runtime::metrics::{Metric as _, register_metrics_collector};
use prometheus::core::{Collector, Desc};
use prometheus::proto::MetricFamily;
use prometheus::{GaugeVec, Registry};

use crate::config::ServerSettings;
use crate::wiring::log_url;

/// The purpose of a folder (`blocks`, `log` or `cache`) and its path.
type Folder = (&'static str, PathBuf);

struct Disks {
    folders: Vec<Folder>,
    available: GaugeVec,
    size: GaugeVec,
}

/// Registers the metrics of every folder that this process uses. They have no series if everything is in a bucket.
pub(crate) fn register(settings: &ServerSettings, registry: &Registry) {
    let gauge = |name: &str, help: &str| GaugeVec::named(name, help, &["use"]);
    let disks = Disks {
        folders: folders(settings),
        available: gauge(
            "flamelake_disk_available_bytes",
            "Free space on the disk of a folder, by what the folder contains (blocks, log, cache).",
        ),
        size: gauge(
            "flamelake_disk_size_bytes",
            "Size of the disk of a folder, by what the folder contains (blocks, log, cache).",
        ),
    };
    register_metrics_collector(registry, Box::new(disks));
}

/// Returns the local folders in which this process stores blocks, the write-ahead log and the cache. The folder of blocks comes first,
/// because the log may be inside it.
pub(crate) fn folders(settings: &ServerSettings) -> Vec<Folder> {
    let mut folders = Vec::new();
    if settings.storage.backend == "filesystem" {
        folders.push(("blocks", settings.storage.filesystem.dir.clone().into()));
    }
    if let Some(log) = log_url(settings).strip_prefix("file://") {
        folders.push(("log", log.into()));
    }
    let cache = &settings.store_gateway.local_cache_dir;
    if !cache.is_empty() {
        folders.push(("cache", cache.into()));
    }
    folders
}

impl Collector for Disks {
    fn desc(&self) -> Vec<&Desc> {
        self.available.desc().into_iter().chain(self.size.desc()).collect()
    }

    fn collect(&self) -> Vec<MetricFamily> {
        for (what, folder) in &self.folders {
            // Reading the disk space fails if the folder does not exist yet. The gauges are then not set for that folder.
            for (gauge, bytes) in
                [(&self.available, fs4::available_space(folder)), (&self.size, fs4::total_space(folder))]
            {
                let _ = bytes.map(|bytes| gauge.with_label_values(&[what]).set(bytes as f64));
            }
        }
        self.available.collect().into_iter().chain(self.size.collect()).collect()
    }
}
