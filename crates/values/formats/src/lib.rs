//! Decodes the files of profilers into series that can be ingested. All HTTP and gRPC endpoints share one decoder per format.
//!
//! Decoders check only the structure of the input and its decoded size, because ingestion cannot check those later. Ingestion checks the
//! labels, the timestamp, the samples and the rate limit, in the same way for all protocols. The crate has no I/O and no async code.

mod format;
mod series;
mod app_name;
mod body;
mod detect;
mod unpack;
mod multipart;
mod text;
mod json;
mod skipped;
mod window;
mod cpu_time;
mod frame_table;
mod stacks;
mod rows;
mod heap_samples;
mod call_graph;
mod text_type;
mod austin;
mod callgrind;
mod cpuprofile;
mod datadog;
mod firefox;
mod flamebearer;
mod folded;
mod go_text;
mod jemalloc;
mod jfr;
pub mod otlp;
mod perf_script;
mod pprof;
mod pstats;
mod speedscope;
mod stackprof;
mod tree;

use flamelake_model::label_name;
use flamelake_pprof::{DecodeError, ProfileHeader, ProfileTables, RejectReason};

pub use app_name::{AppName, quote_label_value};
pub use body::{decode_profile_body, format_declared_by_request};
pub use detect::{
    FormatDetectionError, UNSUPPORTED_APPLE_INSTRUMENTS_FORMAT_ERROR, detect_unsupported_compressed_profile,
};
pub use flamelake_pprof::Counters;
pub use format::ProfileFileFormat;
pub use pprof::{UNDECLARED_DELTA, are_cumulative_in_go, infer_name_label, is_average_aggregation, refine_name_label};
pub use series::{DecodedRequestBody, IncomingSeries, ProfileContent, RefusedProfiles, UnvalidatedProfile};
pub use text_type::is_short_profile_type_name;
pub use unpack::{decompress, is_compressed};

/// Timestamps below this value are relative to the boot of a machine: no profile predates 2001, and
/// no machine has been up for 31 years.
const YEAR_2001_NS: i64 = 1_000_000_000_000_000_000;

/// Limits and options for decoding one request body. Size and count limits must be above zero.
#[derive(Clone, Copy, Debug)]
pub struct DecodeLimits {
    /// Maximum size of one profile in bytes. It applies to a decompressed part of a multipart form, and to the decoded profile, measured as
    /// a pprof message.
    pub bytes_max: usize,
    /// Maximum number of distinct stacks.
    pub samples_max: usize,
    /// Maximum number of frames per stack. Deeper stacks are cut on the leaf side.
    pub depth_max: usize,
    /// Maximum length of a frame's name in the format `tree`.
    pub name_bytes_max: usize,
    /// Maximum size of an uploaded file after decompression. It equals the size limit of a request body that is sent uncompressed.
    pub body_bytes_max: usize,
    /// Maximum age of a profile. 0 = no limit.
    pub age_max_ns: i64,
    /// How far a profile's time may be in the future. 0 = no limit.
    pub ahead_max_ns: i64,
    /// If true, JFR samples get the name of their thread pool as the label `thread_name`.
    pub add_thread_names: bool,
    /// If true, JFR allocation samples from agents get the allocated class as an extra leaf frame.
    /// Uploaded files always get it.
    pub add_allocated_classes: bool,
}

impl DecodeLimits {
    /// Creates limits that restrict only the size, for a file that is viewed and not stored.
    pub const fn with_size_limit(bytes: usize) -> Self {
        Self {
            bytes_max: bytes,
            samples_max: bytes,
            depth_max: bytes,
            name_bytes_max: bytes,
            body_bytes_max: bytes,
            age_max_ns: 0,
            ahead_max_ns: 0,
            add_thread_names: false,
            add_allocated_classes: true,
        }
    }
}

/// The query parameters of an ingest request, which describe its profile.
#[derive(Clone, Debug)]
pub struct IngestQueryParams {
    /// The name of the application, with its labels.
    pub app: AppName,
    /// Start of the profile, in nanoseconds since the Unix epoch.
    pub from_ns: i64,
    /// End of the profile, in nanoseconds since the Unix epoch.
    pub until_ns: i64,
    /// If true, the profile's start time is set to `from_ns`, even if the uploaded file states another time.
    pub is_now: bool,
    /// Whether the query string states a time. If not, `from_ns` is the current time, and a time in the file takes precedence.
    pub has_time: bool,
    /// The profiler's sampling frequency, in samples per second. 0 = sample counts are not converted to time.
    pub sample_rate: u32,
    /// Whether `sample_rate` is only a default, which gives way to that of a profiler that is recognised by its stacks.
    pub is_default_rate: bool,
    /// The name of the profiler, as the client reports it, such as `pyspy`.
    pub spy: String,
}

/// Returns the start and the end of a recording from those of its threads, in nanoseconds.
///
/// Each thread is stored with this span. With a duration of its own, a thread that lived briefly would get a higher rate and share than it
/// has in the file.
fn join_thread_spans(threads: &[(i64, i64)]) -> (i64, i64) {
    // A thread that counts from 0 beside others that have Unix times tells only its length.
    let has_unix_times = threads.iter().any(|(start, _)| *start >= YEAR_2001_NS);
    let placed = || threads.iter().filter(|(start, end)| end > start && (!has_unix_times || *start >= YEAR_2001_NS));
    let start = placed().map(|(start, _)| *start).min().or(threads.first().map(|(start, _)| *start)).unwrap_or(0);
    let end = placed().map(|(_, end)| *end).max().unwrap_or(start);
    let longest = threads.iter().map(|(start, end)| end.saturating_sub(*start)).max().unwrap_or(0);
    (start, end.max(start.saturating_add(longest)))
}

impl IngestQueryParams {
    /// Returns the service name from the label `service_name`, or else from the application name. It identifies the service in the report
    /// about a body that could not be decoded.
    pub fn service_name(&self) -> &str {
        let stated = self.app.labels.get(label_name::SERVICE_NAME).filter(|name| !name.is_empty());
        stated.map_or_else(|| text_type::SuffixProfileType::split_suffix(&self.app.app).0, String::as_str)
    }

    /// Whether a profiling agent sent the profile, judging by the profiler's name in the request. Otherwise it is a manual upload. Uploads
    /// get extra stack frames, such as the allocated class in JFR. By default, agents' profiles do not, because existing dashboards depend
    /// on their stacks.
    pub(crate) fn is_from_agent(&self) -> bool {
        !["", "unknown", "flamelake-push"].contains(&self.spy.as_str())
    }

    /// Nanoseconds between two samples. `None` if the sample rate is 0, which means that values are
    /// not scaled.
    pub(crate) fn period_ns(&self) -> Option<i64> {
        (self.sample_rate > 0).then(|| 1_000_000_000 / i64::from(self.sample_rate))
    }

    pub(crate) fn duration_ns(&self) -> i64 {
        self.until_ns.saturating_sub(self.from_ns).max(0)
    }

    /// Creates a profile header that has only the time and duration of the request.
    pub(crate) fn head(&self) -> ProfileHeader {
        ProfileHeader { time_nanos: self.from_ns, duration_nanos: self.duration_ns(), ..ProfileHeader::default() }
    }

    /// Returns the start time and the duration to store for a file that covers `start_ns` to `end_ns`. The request's times are used if the
    /// query string states a time, or if `start_ns` is too small to be a Unix time. If the request has no duration, the file's duration is
    /// used.
    pub(crate) fn start_and_duration(&self, start_ns: i64, end_ns: i64) -> (i64, i64) {
        let own_ns = end_ns.saturating_sub(start_ns).max(0);
        if self.has_time || start_ns < YEAR_2001_NS {
            return (self.from_ns, Some(self.duration_ns()).filter(|stated| *stated > 0).unwrap_or(own_ns));
        }
        (start_ns, own_ns)
    }

    /// Builds a series with one profile, and gives it the labels of the request. `name` becomes the label `__name__`, and `service` becomes
    /// `service_name` unless the client has set that label. `more` holds additional labels that the file format provides.
    pub(crate) fn series(
        &self,
        service: &str,
        name: &str,
        more: &[(&str, &str)],
        content: ProfileContent,
    ) -> IncomingSeries {
        let mut labels: Vec<(String, String)> = self
            .app
            .labels
            .iter()
            .filter(|(name, _)| !name.starts_with("__") || *name == label_name::SESSION_ID)
            .map(|(name, value)| (name.clone(), value.clone()))
            .collect();
        let own = [(label_name::NAME, name), (label_name::PYROSCOPE_SPY, self.spy.as_str())];
        for (name, value) in own.iter().chain(more) {
            labels.retain(|(other, _)| other != name);
            labels.push(((*name).to_owned(), (*value).to_owned()));
        }
        // The client knows better than the format whether its values are differences.
        if self.app.labels.get(label_name::CONVERT_TO_DELTAS_LABEL).is_some_and(|delta| delta == "false") {
            labels.retain(|(name, _)| name != label_name::CONVERT_TO_DELTAS_LABEL);
            labels.push((label_name::CONVERT_TO_DELTAS_LABEL.to_owned(), "false".to_owned()));
        }
        if !labels.iter().any(|(name, value)| name == label_name::SERVICE_NAME && !value.is_empty()) {
            labels.retain(|(name, _)| name != label_name::SERVICE_NAME);
            labels.push((label_name::SERVICE_NAME.to_owned(), service.to_owned()));
        }
        IncomingSeries { labels, profiles: vec![UnvalidatedProfile { content, id: String::new() }] }
    }

    /// Builds a series with one profile from its decoded `tables` of stacks and samples, and labels it as [`series`](Self::series) does. If
    /// the client sets `service_name`, the application name is kept in the label `app_name`.
    pub(crate) fn series_from_tables(
        &self,
        app: &str,
        name: &str,
        more: &[(&str, &str)],
        tables: ProfileTables,
    ) -> IncomingSeries {
        let mut series = self.series(app, name, more, ProfileContent::Tables(Box::new(tables)));
        let has = |wanted: &str| self.app.labels.get(wanted).is_some_and(|value| !value.is_empty());
        if has(label_name::SERVICE_NAME) && !has("app_name") {
            series.labels.push(("app_name".to_owned(), app.to_owned()));
        }
        series
    }
}

/// Why a request body could not be decoded.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum FormatError {
    /// The body does not match its format.
    #[error("{0}")]
    Malformed(String),
    /// The suffix of the application name, such as `.cpu` in `app.cpu`, is not a known profile type. This is a separate variant because the
    /// server's response to this error depends on the body's format.
    #[error(
        "pyroscopeIngesterAdapter failed to convert metadata: unknown profile type: {0}; the suffix of the application name must say what was measured, as in `myapp.cpu`. Use `.cpu`, `.wall`, `.inuse_space` or another suffix listed in docs/ingest.md"
    )]
    UnknownType(String),
    /// The body is an OTLP export. The caller passes it to [`otlp::decode_export_request`] with its memory budget.
    #[error(
        "the body is an OpenTelemetry (OTLP) export, which is not accepted here: send it to /v1development/profiles"
    )]
    Otlp {
        /// The decompressed body.
        plain: bytes::Bytes,
        /// True for JSON, false for protobuf.
        is_json: bool,
    },
    /// The body is well formed, but exceeds a limit.
    #[error("{message}")]
    Limit {
        /// The limit that is exceeded.
        reason: RejectReason,
        /// A message for the client that explains what to change.
        message: String,
    },
}

impl FormatError {
    pub(crate) fn malformed(what: impl Into<String>) -> Self {
        Self::Malformed(what.into())
    }

    /// The value of the `reason` label in the discard metrics.
    pub fn reason(&self) -> RejectReason {
        match self {
            Self::Malformed(_) | Self::UnknownType(_) | Self::Otlp { .. } => RejectReason::MalformedProfile,
            Self::Limit { reason, .. } => *reason,
        }
    }
}

impl From<DecodeError> for FormatError {
    fn from(error: DecodeError) -> Self {
        match error.reason() {
            RejectReason::MalformedProfile => Self::Malformed(error.to_string()),
            reason => Self::Limit { reason, message: error.to_string() },
        }
    }
}

#[cfg(test)]
mod shown;
#[cfg(test)]
mod tests;
#[cfg(test)]
mod real_files;
#[cfg(test)]
mod recorded;
