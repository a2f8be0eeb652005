//! Runs the checks of docs/compatibility/ingest.md#profile-validation on the profile as sent.
//!
//! The order of the checks matters, because it decides which of several errors is reported. Long strings are truncated rather than
//! rejected, as are deep stacks (in `normalise`). Invalid UTF-8 is replaced when it is read. The size of a profile is that of its
//! uncompressed message.

use std::time::Duration;

use crate::error::DecodeError;
use crate::scan::{ScannedProfile, Span};

/// The label that pprof puts on the samples of the baseline profile in a comparison.
const BASE_LABEL: &[u8] = b"pprof::base";

/// A tenant's limits for one profile. 0 = no limit.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct ProfileLimits {
    /// Maximum size of the uncompressed message.
    pub max_profile_size_bytes: usize,
    /// Maximum number of samples in a profile (`max_profile_stacktrace_samples`).
    pub max_samples: usize,
    /// Maximum number of labels on a sample (`max_profile_stacktrace_sample_labels`).
    pub max_sample_labels: usize,
    /// Maximum number of locations in a stack (`max_profile_stacktrace_depth`). A deeper stack is shortened by removing locations from its
    /// middle.
    pub max_depth: usize,
    /// Maximum length of a string in bytes (`max_profile_symbol_value_length`). A longer string is shortened by removing its start.
    pub max_symbol_length: usize,
    /// Profiles that are at least this old are rejected.
    pub reject_older_than: Duration,
    /// Profiles that are at least this far in the future are rejected.
    pub reject_newer_than: Duration,
    /// The current time in nanoseconds since the epoch. Profiles without a time get this one.
    pub now_ns: i64,
}

impl Default for ProfileLimits {
    /// The defaults of the configuration, with `now_ns` set to 0.
    fn default() -> Self {
        Self {
            max_profile_size_bytes: 32 << 20,
            max_samples: 1_000_000,
            max_sample_labels: 100,
            max_depth: 1000,
            max_symbol_length: 65_535,
            reject_older_than: Duration::from_secs(3600),
            reject_newer_than: Duration::from_secs(600),
            now_ns: 0,
        }
    }
}

/// Validates a profile whose uncompressed size is `bytes`. `message` is the buffer that holds the profile's strings.
pub(crate) fn validate(
    profile: &mut ScannedProfile,
    message: &[u8],
    bytes: usize,
    limits: &ProfileLimits,
) -> Result<(), DecodeError> {
    if profile.sample_types.is_empty() {
        return malformed("empty profile (no sample type)");
    }
    check_time(profile, limits)?;
    if exceeds(bytes, limits.max_profile_size_bytes) {
        return Err(DecodeError::TooLarge { limit: limits.max_profile_size_bytes });
    }
    if exceeds(profile.samples.len(), limits.max_samples) {
        return Err(DecodeError::TooManySamples { samples: profile.samples.len(), limit: limits.max_samples });
    }
    check_sample_labels(profile, limits)?;
    cut_texts(&mut profile.strings, message, limits.max_symbol_length);
    check_ids(profile)?;
    if profile.samples.iter().any(|sample| sample.values().len() != profile.sample_types.len()) {
        return malformed("sample value length mismatch (each sample needs one value per sample type)");
    }
    if profile.strings.first().is_some_and(|span| span.len != 0) {
        return malformed("string 0 should be empty string");
    }
    check_indexes(profile)?;
    // This check comes last, because it uses the string indexes that were just validated.
    check_not_compared(profile, message)
}

/// Refuses a comparison that was saved by `pprof -diff_base`. Such a file holds both profiles, with the values of the baseline negated.
/// Flamelake counts negative values as 0, so the stored result would not be the difference that the user expects.
fn check_not_compared(profile: &ScannedProfile, message: &[u8]) -> Result<(), DecodeError> {
    let is_mark = |span: Span| message.get(span.start as usize..(span.start + span.len) as usize) == Some(BASE_LABEL);
    let has_base = profile.labels.iter().any(|label| is_mark(profile.strings[label.key as usize]));
    if has_base { Err(DecodeError::Comparison) } else { Ok(()) }
}

fn exceeds(count: usize, limit: usize) -> bool {
    limit > 0 && count > limit
}

fn malformed<T>(what: impl Into<String>) -> Result<T, DecodeError> {
    Err(DecodeError::Malformed(what.into()))
}

/// Checks that the profile's time is neither older nor further in the future than the limits allow. A profile without a time gets the
/// current one.
fn check_time(profile: &mut ScannedProfile, limits: &ProfileLimits) -> Result<(), DecodeError> {
    if profile.time_nanos <= 0 {
        profile.time_nanos = limits.now_ns;
        return Ok(());
    }
    // 128 bits keep the sums below from overflowing, whatever the limits are.
    let time = i128::from(profile.time_nanos);
    let now = i128::from(limits.now_ns);
    let older = limits.reject_older_than;
    let newer = limits.reject_newer_than;
    let too_old = !older.is_zero() && time <= now - older.as_nanos() as i128;
    let too_new = !newer.is_zero() && time >= now + newer.as_nanos() as i128;
    if too_old || too_new {
        return Err(DecodeError::NotInIngestionWindow {
            time_ns: profile.time_nanos,
            now_ns: limits.now_ns,
            older_s: older.as_secs(),
            newer_s: newer.as_secs(),
        });
    }
    Ok(())
}

fn check_sample_labels(profile: &ScannedProfile, limits: &ProfileLimits) -> Result<(), DecodeError> {
    let most = profile.samples.iter().map(|sample| sample.labels().len()).max().unwrap_or(0);
    if exceeds(most, limits.max_sample_labels) {
        return Err(DecodeError::TooManySampleLabels { labels: most, limit: limits.max_sample_labels });
    }
    Ok(())
}

/// Keeps only the end of each long string, starting at a character boundary.
fn cut_texts(strings: &mut [Span], message: &[u8], max: usize) {
    for span in strings.iter_mut().filter(|span| exceeds(span.len as usize, max)) {
        let end = (span.start + span.len) as usize;
        let mut start = end - max;
        // In UTF-8, bytes of the form 10xxxxxx continue a character.
        while start < end && message[start] & 0xc0 == 0x80 {
            start += 1;
        }
        *span = Span { start: start as u32, len: (end - start) as u32 };
    }
}

fn check_ids(profile: &ScannedProfile) -> Result<(), DecodeError> {
    if profile.locations.iter().any(|location| location.id == 0) {
        return malformed("location id is 0");
    }
    if profile.functions.iter().any(|function| function.id == 0) {
        return malformed("function id is 0");
    }
    Ok(())
}

fn check_indexes(profile: &ScannedProfile) -> Result<(), DecodeError> {
    let count = profile.strings.len() as u64;
    // The cast turns a negative index into a huge one, so one comparison catches both.
    let is_off = |at: i64| at as u64 >= count;
    let check = |off: bool, what: &str| {
        if off { malformed(format!("{what} is outside the string table of {count} strings")) } else { Ok(()) }
    };
    check(profile.sample_types.iter().any(|t| is_off(t.kind)), "a sample type's type")?;
    check(profile.sample_types.iter().any(|t| is_off(t.unit)), "a sample type's unit")?;
    let samples_labels = profile.labels.iter().any(|label| is_off(label.key.into()) || is_off(label.str.into()));
    check(samples_labels, "a sample label's key or value")?;
    let functions = profile.functions.iter().any(|f| is_off(f.name) || is_off(f.system_name) || is_off(f.filename));
    check(functions, "a function's name, system name or file name")?;
    let mappings = profile.mappings.iter().any(|m| is_off(m.filename) || is_off(m.build_id));
    check(mappings, "a mapping's file name or build id")
}
