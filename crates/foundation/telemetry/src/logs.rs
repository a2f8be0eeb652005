//! Sets up structured logs on standard error and, if configured, the export of traces with OTLP.

use opentelemetry::trace::TracerProvider as _;
use opentelemetry_otlp::tonic_types::transport::ClientTlsConfig;
use opentelemetry_otlp::{WithExportConfig as _, WithTonicConfig as _};
use opentelemetry_sdk::trace::{Sampler, SdkTracerProvider};
use tracing_subscriber::filter::filter_fn;
use tracing_subscriber::layer::SubscriberExt as _;
use tracing_subscriber::util::SubscriberInitExt as _;
use tracing_subscriber::{EnvFilter, Layer as _, fmt};

use crate::logfmt::{Logfmt, LogfmtFields};
use crate::{BuildInfo, EXPORTED_SPAN_TARGET, TelemetryConfig};

/// Why logs or traces cannot be set up.
#[derive(Debug, thiserror::Error)]
pub enum TelemetryError {
    /// `log.level` cannot be parsed.
    #[error(
        "log.level {level:?} is neither a level nor a list of module=level: write, for example, `info` or `info,flamelake_journal=debug`"
    )]
    Level {
        /// The configured value of `log.level`.
        level: String,
        /// The parser's error.
        #[source]
        source: tracing_subscriber::filter::ParseError,
    },
    /// `log.format` is unknown.
    #[error("log.format {format:?} is unknown: use logfmt or json")]
    Format {
        /// The configured value of `log.format`.
        format: String,
    },
    /// The OTLP exporter refused its endpoint.
    #[error(
        "tracing.otlp-endpoint {endpoint:?} cannot be used to export traces (expected a URL such as http://collector:4317)"
    )]
    Endpoint {
        /// The configured value of `tracing.otlp-endpoint`.
        endpoint: String,
        /// The exporter's error.
        #[source]
        source: opentelemetry_otlp::ExporterBuildError,
    },
    /// A global subscriber is already installed.
    #[error("cannot set up logging: it is already initialised in this process")]
    AlreadyInitialised,
}

/// Translates level names of other programs, such as `warning`. The filter would treat an unknown word as a module name and log nothing at
/// all.
fn normalise_levels(text: &str) -> String {
    let level = |word: &str| match word.to_ascii_lowercase().as_str() {
        "warning" => "warn".to_owned(),
        "critical" | "fatal" => "error".to_owned(),
        _ => word.to_owned(),
    };
    let directive = |directive: &str| match directive.rsplit_once('=') {
        Some((module, word)) => format!("{module}={}", level(word)),
        None => level(directive.trim()),
    };
    text.split(',').map(directive).collect::<Vec<_>>().join(",")
}

/// Flushes the remaining traces when dropped.
#[derive(Debug)]
pub struct TelemetryGuard(Option<SdkTracerProvider>);

impl Drop for TelemetryGuard {
    fn drop(&mut self) {
        if let Some(provider) = self.0.take() {
            // The process is exiting, so a failure to send the last traces cannot be handled or reported.
            let _ = provider.shutdown();
        }
    }
}

/// Sets up logs and traces for the whole process. Call it once. `resource_attributes` are added to all traces. Requires a tokio runtime if
/// tracing is enabled.
pub fn init_logs_and_traces(
    config: &TelemetryConfig,
    resource_attributes: &[(&'static str, &str)],
) -> Result<TelemetryGuard, TelemetryError> {
    let filter = filter(config)?;
    let lines = match is_json(config)? {
        false => fmt::layer().event_format(Logfmt).fmt_fields(LogfmtFields).with_writer(std::io::stderr).boxed(),
        true => fmt::layer().with_writer(std::io::stderr).json().flatten_event(true).boxed(),
    };
    let provider = tracer_provider(config, resource_attributes)?;
    // Export only the spans whose `tracing` target is `EXPORTED_SPAN_TARGET`. This leaves out the spans of libraries, and keeps log
    // messages from being exported as span events.
    let ours = filter_fn(|metadata| metadata.is_span() && metadata.target() == EXPORTED_SPAN_TARGET);
    let spans = provider.as_ref().map(|provider| {
        let layer = tracing_opentelemetry::layer().with_tracer(provider.tracer("flamelake"));
        layer.with_location(false).with_threads(false).with_tracked_inactivity(false).with_filter(ours)
    });
    tracing_subscriber::registry()
        .with(lines.with_filter(filter))
        .with(spans)
        .try_init()
        .map_err(|_| TelemetryError::AlreadyInitialised)?;
    Ok(TelemetryGuard(provider))
}

/// Validates the configuration as [`init_logs_and_traces`] would. Requires a runtime if tracing is enabled, but sends no traces.
pub fn check_config(config: &TelemetryConfig) -> Result<(), TelemetryError> {
    filter(config)?;
    is_json(config)?;
    tracer_provider(config, &[]).map(drop)
}

fn filter(config: &TelemetryConfig) -> Result<EnvFilter, TelemetryError> {
    EnvFilter::try_new(normalise_levels(&config.log_level))
        .map_err(|source| TelemetryError::Level { level: config.log_level.clone(), source })
}

impl TelemetryConfig {
    /// Whether every line of the server's output must be a JSON object.
    pub fn has_json_logs(&self) -> bool {
        matches!(is_json(self), Ok(true))
    }
}

fn is_json(config: &TelemetryConfig) -> Result<bool, TelemetryError> {
    match config.log_format.as_str() {
        "logfmt" | "text" => Ok(false),
        "json" => Ok(true),
        other => Err(TelemetryError::Format { format: other.to_owned() }),
    }
}

fn tracer_provider(
    config: &TelemetryConfig,
    attributes: &[(&'static str, &str)],
) -> Result<Option<SdkTracerProvider>, TelemetryError> {
    let endpoint = &config.otlp_endpoint;
    if endpoint.is_empty() {
        return Ok(None);
    }
    let url = with_scheme(endpoint);
    let mut builder = opentelemetry_otlp::SpanExporter::builder().with_tonic().with_endpoint(&url);
    if url.starts_with("https://") {
        builder = builder.with_tls_config(ClientTlsConfig::new().with_native_roots());
    }
    let exporter = builder.build().map_err(|source| TelemetryError::Endpoint { endpoint: endpoint.clone(), source })?;
    let resource = opentelemetry_sdk::Resource::builder()
        .with_service_name("flamelake")
        .with_attribute(opentelemetry::KeyValue::new("service.version", BuildInfo::current().version))
        .with_attributes(
            attributes.iter().map(|(name, value)| opentelemetry::KeyValue::new(*name, (*value).to_owned())),
        )
        .build();
    let sampler = Sampler::ParentBased(Box::new(Sampler::TraceIdRatioBased(config.sampling_ratio)));
    Ok(Some(
        SdkTracerProvider::builder()
            .with_batch_exporter(exporter)
            .with_sampler(sampler)
            .with_resource(resource)
            .build(),
    ))
}

/// Defaults to `http://` for an endpoint such as `collector:4317`, as the exporters of other programs do.
fn with_scheme(endpoint: &str) -> String {
    if endpoint.contains("://") { endpoint.to_owned() } else { format!("http://{endpoint}") }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn levels_of_other_programs_are_understood() {
        assert_eq!(normalise_levels("WARNING"), "warn");
        assert_eq!(normalise_levels("fatal,flamelake_ring=warning,h2=debug"), "error,flamelake_ring=warn,h2=debug");
    }

    #[tokio::test]
    async fn traces_go_to_collectors_with_tls_and_to_those_without_a_scheme() {
        for endpoint in ["https://collector:4317", "http://collector:4317", "collector:4317", "10.0.0.1:4317"] {
            let config = TelemetryConfig { otlp_endpoint: endpoint.to_owned(), ..TelemetryConfig::default() };
            assert!(tracer_provider(&config, &[]).is_ok_and(|provider| provider.is_some()), "{endpoint}");
        }
        assert_eq!(with_scheme("collector:4317"), "http://collector:4317");
    }

    #[test]
    fn wrong_settings_are_named() {
        let error = |level: &str, format: &str| {
            let log_level = level.to_owned();
            let log_format = format.into();
            init_logs_and_traces(&TelemetryConfig { log_level, log_format, ..TelemetryConfig::default() }, &[])
                .unwrap_err()
                .to_string()
        };
        assert!(error("loud=very=much", "logfmt").starts_with("log.level \"loud=very=much\" is neither a level"));
        assert_eq!(error("info", "xml"), "log.format \"xml\" is unknown: use logfmt or json");
    }
}
