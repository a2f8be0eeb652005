//! The metrics of symbolisation.

flamelake_runtime::metrics! {
    pub(crate) struct Metrics {
        addresses: IntCounterVec = "flamelake_symbolizer_addresses_total",
            "Distinct addresses that were looked up, by whether a symbol table had a name.", &["outcome"];
        tables_damaged: IntCounter = "flamelake_symbolizer_tables_damaged_total",
            "Reads of damaged symbol tables. Queries leave these tables out.";
        debuginfod: IntCounterVec = "flamelake_symbolizer_debuginfod_requests_total",
            "Build ids requested from debuginfod servers, by outcome.", &["outcome"];
    }
}
