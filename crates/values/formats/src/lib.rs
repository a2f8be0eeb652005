//! Files of profilers become series of tables: what the push path takes. One decoder a format, for every way in.
//!
//! Decoders judge only what the push path cannot see any more: the shape of the input, and bounds on what it may grow to. Everything
//! else (labels, window, samples, rate) is judged there, once, for all protocols. No I/O, no async.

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
mod stacks;
mod text_type;
mod austin;
mod cpuprofile;
mod flamebearer;
mod folded;
mod jfr;
pub mod otlp;
mod perf_script;
mod pprof;
mod speedscope;
mod stackprof;
mod tree;

use flamelake_model::label_name;
use flamelake_pprof::{DecodeError, RejectReason, Tables};

pub use app_name::{AppName, quoted_value};
pub use body::{decode, stated_format};
pub use detect::Unrecognised;
pub use format::Format;
pub use pprof::pprof_name;
pub use series::{Content, Decoded, PushSeries, RawProfile};
pub use text_type::is_kind;
pub use unpack::{is_packed, unpacked};

/// No profile is older, and no machine has run for so long.
const YEAR_2001_NS: i64 = 1_000_000_000_000_000_000;

/// What a decoder may grow to; no bound is zero.
#[derive(Clone, Copy, Debug)]
pub struct DecodeLimits {
    /// Of a part once it is unpacked, and of the profile that is made of it, as a pprof message.
    pub bytes_max: usize,
    /// Distinct stacks.
    pub samples_max: usize,
    /// Frames of a stack: those beyond, on the leaf side, are cut.
    pub depth_max: usize,
    /// Bytes of a frame's name in the format `tree`.
    pub name_bytes_max: usize,
    /// Of a file that is packed, once it is unpacked: no more than of one that comes as it is.
    pub body_bytes_max: usize,
    /// Profiles older than this are refused, nanoseconds; 0 = any age.
    pub age_max_ns: i64,
    /// As `age_max_ns`, ahead of now.
    pub ahead_max_ns: i64,
}

impl DecodeLimits {
    /// Only the size counts: of a file that its owner looks at.
    pub const fn of_bytes(bytes: usize) -> Self {
        Self {
            bytes_max: bytes,
            samples_max: bytes,
            depth_max: bytes,
            name_bytes_max: bytes,
            body_bytes_max: bytes,
            age_max_ns: 0,
            ahead_max_ns: 0,
        }
    }
}

/// What the query of a request says of its profile.
#[derive(Clone, Debug)]
pub struct Source {
    /// The name of the application, with its labels.
    pub app: AppName,
    /// Nanoseconds since the epoch.
    pub from_ns: i64,
    /// As `from_ns`.
    pub until_ns: i64,
    /// The profile is taken as made at `from_ns`, whatever time its file says.
    pub is_now: bool,
    /// Does the query say when it was made? Otherwise `from_ns` is now, and a file that says its time counts.
    pub has_time: bool,
    /// Samples a second; 0 = values are not scaled.
    pub sample_rate: u32,
    /// The profiler, as the client calls it.
    pub spy: String,
}

impl Source {
    /// Nanoseconds between two samples; `None`: values are not scaled.
    pub(crate) fn period_ns(&self) -> Option<i64> {
        (self.sample_rate > 0).then(|| 1_000_000_000 / i64::from(self.sample_rate))
    }

    pub(crate) fn duration_ns(&self) -> i64 {
        self.until_ns.saturating_sub(self.from_ns).max(0)
    }

    /// Start and length of a profile whose file says when it was taken, first moment and last. The query counts before the file, and a
    /// file that is older than the tenant's profiles may be is taken now, as is one whose clock counts from the start of its machine.
    pub(crate) fn time_of(&self, (start_ns, end_ns): (i64, i64), limits: DecodeLimits) -> (i64, i64) {
        if self.has_time || start_ns < YEAR_2001_NS {
            return (self.from_ns, self.duration_ns());
        }
        // Less than the limit by a little: it is judged a moment later.
        let oldest_ns = self.from_ns.saturating_sub(limits.age_max_ns - limits.age_max_ns / 60);
        let newest_ns = self.from_ns.saturating_add(limits.ahead_max_ns);
        let is_taken = |time_ns: &i64| {
            (limits.age_max_ns == 0 || *time_ns >= oldest_ns) && (limits.ahead_max_ns == 0 || *time_ns <= newest_ns)
        };
        // Of a long recording that has just ended, the end may still be new enough.
        let time_ns = [start_ns, end_ns].into_iter().find(is_taken).unwrap_or(self.from_ns);
        (time_ns, end_ns.saturating_sub(start_ns).max(0))
    }

    /// A series of one profile: `service` names it unless the client does, `more` are labels of the format.
    pub(crate) fn series(&self, service: &str, name: &str, more: &[(&str, &str)], content: Content) -> PushSeries {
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
        if !labels.iter().any(|(name, value)| name == label_name::SERVICE_NAME && !value.is_empty()) {
            labels.retain(|(name, _)| name != label_name::SERVICE_NAME);
            labels.push((label_name::SERVICE_NAME.to_owned(), service.to_owned()));
        }
        PushSeries { labels, profiles: vec![RawProfile { content, id: String::new() }] }
    }

    /// As [`series`](Self::series); where the client names the service, the application's name is kept as `app_name`.
    pub(crate) fn series_of_app(&self, app: &str, name: &str, more: &[(&str, &str)], tables: Tables) -> PushSeries {
        let mut series = self.series(app, name, more, Content::Tables(Box::new(tables)));
        let has = |wanted: &str| self.app.labels.get(wanted).is_some_and(|value| !value.is_empty());
        if has(label_name::SERVICE_NAME) && !has("app_name") {
            series.labels.push(("app_name".to_owned(), app.to_owned()));
        }
        series
    }
}

/// Why a body is refused.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum Refused {
    /// It is not what its format says.
    #[error("{0}")]
    Malformed(String),
    /// Its name does not say what is measured: told apart because the answer differs by format.
    #[error(
        "pyroscopeIngesterAdapter failed to convert metadata: unknown profile type: {0}; end the name in .cpu, .wall, .inuse_space or another of docs/ingest.md"
    )]
    UnknownType(String),
    /// It is an export of OTLP: a protocol with a decoder of its own.
    #[error("OTLP profiles go to /v1development/profiles")]
    Otlp {
        /// Unpacked.
        plain: bytes::Bytes,
        /// Or protobuf.
        is_json: bool,
    },
    /// It parses, and what it holds is too much.
    #[error("{message}")]
    Limit {
        /// Which limit.
        reason: RejectReason,
        /// What to do.
        message: String,
    },
}

impl Refused {
    pub(crate) fn malformed(what: impl Into<String>) -> Self {
        Self::Malformed(what.into())
    }

    /// Under what it is counted.
    pub fn reason(&self) -> RejectReason {
        match self {
            Self::Malformed(_) | Self::UnknownType(_) | Self::Otlp { .. } => RejectReason::MalformedProfile,
            Self::Limit { reason, .. } => *reason,
        }
    }
}

impl From<DecodeError> for Refused {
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
