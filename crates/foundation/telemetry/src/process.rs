//! Metrics for the memory, CPU time, files and threads of this process, under the standard names of Prometheus clients.
//!
//! They are measured at each scrape. If the system does not report a value, its metric keeps the previous value, which is 0 at first.

use flamelake_runtime::metrics::Metric as _;
use flamelake_runtime::system;
use prometheus::core::{Collector, Desc};
use prometheus::proto::MetricFamily;
use prometheus::{Counter, Gauge};

/// Reads the values from the kernel at every scrape.
pub(crate) struct ProcessCollector {
    cpu_seconds: Counter,
    resident_bytes: Gauge,
    virtual_bytes: Gauge,
    open_fds: Gauge,
    max_fds: Gauge,
    threads: Gauge,
    start_seconds: Gauge,
}

impl ProcessCollector {
    pub(crate) fn new() -> Self {
        let collector = Self {
            cpu_seconds: Counter::named("process_cpu_seconds_total", "User and system CPU time in seconds.", &[]),
            resident_bytes: Gauge::named("process_resident_memory_bytes", "Resident memory in bytes.", &[]),
            virtual_bytes: Gauge::named("process_virtual_memory_bytes", "Virtual memory in bytes.", &[]),
            open_fds: Gauge::named("process_open_fds", "Open file descriptors.", &[]),
            max_fds: Gauge::named("process_max_fds", "Maximum number of open file descriptors.", &[]),
            threads: Gauge::named("process_threads", "Threads.", &[]),
            start_seconds: Gauge::named(
                "process_start_time_seconds",
                "Start time of the process, in Unix seconds.",
                &[],
            ),
        };
        if let Some(seconds) = system::usage().start_seconds {
            collector.start_seconds.set(seconds);
        }
        collector
    }

    fn refresh(&self) {
        let usage = system::usage();
        if let Some(seconds) = usage.cpu_seconds {
            // Counters can only increase, so ignore a negative difference caused by rounding.
            self.cpu_seconds.inc_by((seconds - self.cpu_seconds.get()).max(0.0));
        }
        set(&self.resident_bytes, usage.resident_bytes.map(|bytes| bytes as f64));
        set(&self.virtual_bytes, usage.virtual_bytes.map(|bytes| bytes as f64));
        set(&self.threads, usage.threads.map(|count| count as f64));
        set(&self.open_fds, usage.open_files.map(|count| count as f64));
        set(&self.max_fds, system::open_files_limit().map(|count| count as f64));
    }

    fn gauges(&self) -> [&Gauge; 6] {
        let Self { resident_bytes, virtual_bytes, open_fds, max_fds, threads, start_seconds, .. } = self;
        [resident_bytes, virtual_bytes, open_fds, max_fds, threads, start_seconds]
    }
}

impl Collector for ProcessCollector {
    fn desc(&self) -> Vec<&Desc> {
        self.gauges().into_iter().flat_map(Collector::desc).chain(self.cpu_seconds.desc()).collect()
    }

    fn collect(&self) -> Vec<MetricFamily> {
        self.refresh();
        self.gauges().into_iter().flat_map(Collector::collect).chain(self.cpu_seconds.collect()).collect()
    }
}

fn set(gauge: &Gauge, value: Option<f64>) {
    if let Some(value) = value {
        gauge.set(value);
    }
}
