//! The configuration keys for server logs and traces.

use flamelake_config::CaseInsensitiveKeyword;

flamelake_config::section! {
    /// Telemetry: logs and traces of the server itself.
    pub struct TelemetryConfig {
        /// Minimum level of log messages: `error`, `warn`, `info`, `debug` or `trace`. It can be set for single modules, for example
        /// `info,flamelake_journal=debug`.
        "log.level" => pub log_level: String = "info".to_owned(),
        /// Format of the server logs on standard error, with one line per message: `logfmt` (`key=value`; `text` is the same) or `json`.
        "log.format" => pub log_format: CaseInsensitiveKeyword = "logfmt".into(),
        /// Collector that receives the server's own traces with OTLP over gRPC, for example `http://collector:4317`. With `https://`, the
        /// CA certificates of the machine are used. Empty: no traces.
        "tracing.otlp-endpoint" => pub otlp_endpoint: String = String::new(),
        /// Share of traces to record, from 0 to 1. It applies only if the request's trace headers do not already say whether to record the
        /// trace.
        "tracing.sampling-ratio" => pub sampling_ratio: f64 = 1.0,
    }
}
