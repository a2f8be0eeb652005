//! Why a profile is rejected, with the reason codes of docs/compatibility/ingest.md#refusals.

use std::fmt;

use flamelake_model::{ErrorCode, HasErrorCode};

/// The value of the `reason` label in the discard metrics.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub enum RejectReason {
    /// Not a pprof profile, or an inconsistent one.
    MalformedProfile,
    /// The profile's time is too far in the past or in the future.
    NotInIngestionWindow,
    /// The profile is too large after decompression.
    ProfileSizeLimit,
    /// The profile has too many samples.
    SamplesLimit,
    /// Too many labels on one sample, or on all samples together.
    SampleLabelsLimit,
}

impl RejectReason {
    /// Returns the reason as the value of the metric label.
    pub fn as_str(self) -> &'static str {
        match self {
            Self::MalformedProfile => "malformed_profile",
            Self::NotInIngestionWindow => "not_in_ingestion_window",
            Self::ProfileSizeLimit => "profile_size_limit",
            Self::SamplesLimit => "samples_limit",
            Self::SampleLabelsLimit => "sample_labels_limit",
        }
    }
}

impl fmt::Display for RejectReason {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.as_str())
    }
}

/// Why a profile was rejected. All variants are client errors.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum DecodeError {
    /// The gzip stream is broken.
    #[error("profile is not valid gzip: {0}; send the complete file, gzipped or uncompressed")]
    Gzip(&'static str),
    /// The bytes are not a valid protobuf encoding of a profile.
    #[error("profile is not a pprof message: {what} at byte {at}")]
    Wire {
        /// A description of the encoding error.
        what: &'static str,
        /// Byte offset in the uncompressed message.
        at: usize,
    },
    /// The bytes were recognised as something else, such as an HTML page.
    #[error("this is {0}, not a pprof profile; check the address that the data was downloaded from")]
    Foreign(String),
    /// The message is valid protobuf, but its content is inconsistent. The text describes the problem.
    #[error("profile is malformed: {0}")]
    Malformed(String),
    /// The profile is a saved comparison of two profiles, made with `pprof -diff_base`.
    #[error(
        "this is a comparison that pprof has saved with -diff_base, not a profile: send each of the two compared profiles separately"
    )]
    Comparison,
    /// The uncompressed profile exceeds the size limit.
    #[error(
        "uncompressed profile exceeds the size limit of {limit} bytes (max_profile_size_bytes); send fewer samples per profile"
    )]
    TooLarge {
        /// The limit in bytes.
        limit: usize,
    },
    /// The profile's time is older or further in the future than the tenant's limits allow.
    #[error(
        "{}", describe_age(*time_ns, *now_ns, *older_s, *newer_s)
    )]
    NotInIngestionWindow {
        /// The profile's timestamp, in Unix nanoseconds.
        time_ns: i64,
        /// The server's current time, in Unix nanoseconds.
        now_ns: i64,
        /// The maximum age of a profile in seconds, from the limit `reject_older_than`.
        older_s: u64,
        /// How many seconds a profile may be in the future, from the limit `reject_newer_than`.
        newer_s: u64,
    },
    /// More samples than allowed.
    #[error(
        "profile has {samples} samples, the limit is {limit} (max_profile_stacktrace_samples); send shorter profiles, or ask the operator for a higher limit"
    )]
    TooManySamples {
        /// Number of samples in the profile.
        samples: usize,
        /// The maximum number of samples.
        limit: usize,
    },
    /// More labels on a sample than allowed.
    #[error(
        "a sample of the profile has {labels} labels, the limit is {limit} (max_profile_stacktrace_sample_labels); send fewer labels per sample"
    )]
    TooManySampleLabels {
        /// Number of labels on the sample.
        labels: usize,
        /// The maximum number of labels per sample.
        limit: usize,
    },
    /// The labels of all series of the profile are too large together.
    #[error(
        "the profile's sample labels split it into series whose labels together exceed the limit of {} MiB. Remove the sample label that has the most distinct values", limit >> 20
    )]
    TooManyLabelBytes {
        /// The limit in bytes.
        limit: usize,
    },
    /// A group of samples has no `service_name` label, for example because a relabel rule removed
    /// it.
    #[error("some samples of the profile have no label service_name; check that no relabel rule removes it")]
    NoServiceName,
    /// The profile has more items than a 32-bit index can address. The text says which kind of item, such as `lines`.
    #[error("profile is too large: it has more {0} than a 32-bit index can address; send smaller profiles")]
    TooMany(&'static str),
}

fn describe_age(time_ns: i64, now_ns: i64, older_s: u64, newer_s: u64) -> String {
    let (side, limit_s, key) = if time_ns < now_ns {
        ("old", older_s, "reject_older_than")
    } else {
        ("in the future", newer_s, "reject_newer_than")
    };
    let [age, limit] =
        [now_ns.saturating_sub(time_ns).saturating_abs(), (limit_s as i64).saturating_mul(1_000_000_000)]
            .map(flamelake_model::format_duration_in_words);
    format!(
        "the profile is {age} {side}, which is outside the ingestion window of {limit} ({key}): check the sender's clock"
    )
}

impl DecodeError {
    /// The reason code for the discard metrics.
    pub fn reason(&self) -> RejectReason {
        match self {
            Self::TooLarge { .. } => RejectReason::ProfileSizeLimit,
            Self::NotInIngestionWindow { .. } => RejectReason::NotInIngestionWindow,
            Self::TooManySamples { .. } => RejectReason::SamplesLimit,
            Self::TooManySampleLabels { .. } | Self::TooManyLabelBytes { .. } => RejectReason::SampleLabelsLimit,
            Self::Gzip(_)
            | Self::Wire { .. }
            | Self::Foreign(_)
            | Self::Malformed(_)
            | Self::Comparison
            | Self::NoServiceName
            | Self::TooMany(_) => RejectReason::MalformedProfile,
        }
    }

    /// Replaces the error with [`Self::Foreign`] if the bytes are recognisably something other than pprof, such as an HTML page. Naming
    /// what was sent helps the user more than a byte offset.
    pub fn clarify_if_input_not_pprof(self, bytes: &[u8]) -> Self {
        describe_foreign(bytes).map_or(self, Self::Foreign)
    }
}

/// Describes data that is often sent by mistake, such as the error page of a server that did not return a profile.
fn describe_foreign(bytes: &[u8]) -> Option<String> {
    const INSPECTED_BYTES: usize = 512;
    const QUOTED_BYTES: usize = 80;
    /// If the bytes start with this many bytes of valid UTF-8, they count as text even if invalid bytes follow. The text is then probably
    /// in another encoding.
    const TEXT_MIN: usize = 16;
    if bytes.starts_with(b"FLR\0") {
        return Some("a JFR recording".to_owned());
    }
    let start = &bytes[..bytes.len().min(INSPECTED_BYTES)];
    let start = match std::str::from_utf8(start) {
        Ok(text) => text,
        Err(error) if error.valid_up_to() >= TEXT_MIN => std::str::from_utf8(&start[..error.valid_up_to()]).ok()?,
        Err(_) => return None,
    };
    let text = start.trim_start_matches('\u{feff}').trim_start();
    if text.is_empty() || start.chars().any(|char| char.is_control() && !char.is_whitespace()) {
        return None;
    }
    let lower = text.to_ascii_lowercase();
    if lower.starts_with("<!doctype html") || lower.starts_with("<html") {
        return Some("an HTML page".to_owned());
    }
    let line = text.lines().next().unwrap_or_default();
    let shown = &line[..line.floor_char_boundary(QUOTED_BYTES)];
    let kind = match text.as_bytes()[0] {
        b'<' => "XML",
        b'{' | b'[' => "JSON",
        _ => "text",
    };
    Some(format!("{kind} ({shown:?})"))
}

impl HasErrorCode for DecodeError {
    fn code(&self) -> ErrorCode {
        ErrorCode::InvalidArgument
    }
}
