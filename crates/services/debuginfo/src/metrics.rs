//! The metrics of symbolisation.

use prometheus::{IntCounter, IntCounterVec, Opts, Registry};

/// Can be registered only once per process.
#[derive(Clone, Debug)]
pub(crate) struct Metrics {
    pub(crate) addresses: IntCounterVec,
    pub(crate) tables_damaged: IntCounter,
    pub(crate) debuginfod: IntCounterVec,
}

impl Metrics {
    pub(crate) fn register(registry: &Registry) -> Self {
        let name = "flamelake_symbolizer_addresses_total";
        let options = Opts::new(name, "Distinct addresses that were looked up, by whether a symbol table had a name.");
        let addresses = IntCounterVec::new(options, &["outcome"]).expect("a literal metric name is valid");
        registry.register(Box::new(addresses.clone())).expect("a process has one symboliser");
        for outcome in ["named", "unknown"] {
            addresses.with_label_values(&[outcome]);
        }
        let name = "flamelake_symbolizer_tables_damaged_total";
        let tables_damaged = IntCounter::new(name, "Reads of damaged symbol tables. Queries leave these tables out.")
            .expect("a literal metric name is valid");
        registry.register(Box::new(tables_damaged.clone())).expect("a process has one symboliser");
        let name = "flamelake_symbolizer_debuginfod_requests_total";
        let options = Opts::new(name, "Build ids requested from debuginfod servers, by outcome.");
        let debuginfod = IntCounterVec::new(options, &["outcome"]).expect("a literal metric name is valid");
        registry.register(Box::new(debuginfod.clone())).expect("a process has one symboliser");
        for outcome in ["found", "absent", "failed"] {
            debuginfod.with_label_values(&[outcome]);
        }
        Self { addresses, tables_damaged, debuginfod }
    }
}
