//! Normalises and validates series labels (docs/compatibility/ingest.md#label-rules).

use std::fmt::Write as _;

use flamelake_model::{LabelText, label_name};

use crate::error::{DiscardReason, PushError};

/// Labels sorted by name. A name may still occur with several values, which [`check`] refuses.
pub(crate) type LabelPairs = Vec<(String, String)>;

/// One tenant's limits on the number and the length of series labels.
#[derive(Clone, Copy, Debug)]
pub(crate) struct LabelLimits {
    /// Maximum number of labels per series. 0 allows none.
    pub(crate) names_max: usize,
    /// Maximum length of a name, in bytes.
    pub(crate) name_bytes_max: usize,
    /// Maximum length of a value, in bytes.
    pub(crate) value_bytes_max: usize,
    /// Whether names are converted to the legacy Prometheus syntax, and refused if that is not possible.
    pub(crate) sanitizes: bool,
}

/// Sorts the labels and removes exact duplicates. A label with an empty value is removed, together with all others of the same name. Sets
/// `service_name` if it is absent or empty.
pub(crate) fn normalise(mut labels: LabelPairs, sessions_max: u64) -> LabelPairs {
    let empty: Vec<String> =
        labels.iter().filter(|(_, value)| value.is_empty()).map(|(name, _)| name.clone()).collect();
    labels.retain(|(name, _)| !empty.contains(name));
    cap_sessions(&mut labels, sessions_max);
    if !labels.iter().any(|(name, _)| name == label_name::SERVICE_NAME) {
        labels.push((label_name::SERVICE_NAME.to_owned(), label_name::UNKNOWN_SERVICE.to_owned()));
    }
    labels.sort();
    labels.dedup();
    labels
}

/// Returns a copy of normalised labels in which the label `__session_id__` has the original value that the client sent.
pub(crate) fn with_session(labels: &LabelPairs, session: (String, String)) -> LabelPairs {
    let others = labels.iter().filter(|(name, _)| name != label_name::SESSION_ID);
    let mut labels: LabelPairs = others.cloned().chain([session]).collect();
    labels.sort();
    labels
}

/// Maps session ids to at most `sessions_max` distinct values. Removes the label if `sessions_max` is 0 or the id is not 16 hex digits.
fn cap_sessions(labels: &mut LabelPairs, sessions_max: u64) {
    labels.retain_mut(|(name, value)| {
        if name != label_name::SESSION_ID {
            return true;
        }
        let capped = session(value).filter(|_| sessions_max > 0).map(|id| hex(id % sessions_max));
        capped.is_some_and(|text| {
            *value = text;
            true
        })
    });
}

/// Parses 16 hex digits as the eight bytes of a little-endian number.
fn session(text: &str) -> Option<u64> {
    let valid = text.len() == 16 && text.bytes().all(|b| b.is_ascii_hexdigit());
    valid.then(|| u64::from_str_radix(text, 16).ok().map(u64::swap_bytes)).flatten()
}

fn hex(session: u64) -> String {
    format!("{:016x}", session.swap_bytes())
}

/// The value of the first label with this name, or an empty string.
pub(crate) fn get<'a, T: LabelText>(labels: &'a [(T, T)], name: &str) -> &'a str {
    labels.iter().find(|(n, _)| n == name).map_or("", |(_, value)| value)
}

/// Returns the total length of all label names and values, in bytes.
pub(crate) fn total_bytes(labels: &[(String, String)]) -> usize {
    labels.iter().map(|(name, value)| name.len() + value.len()).sum()
}

/// A hash of the series that is the same on every distributor.
pub(crate) fn hash<T: LabelText>(labels: &[(T, T)]) -> u64 {
    hash_each(labels.iter())
}

/// Hashes the labels that an iterator yields, in the same way as [`hash`].
pub(crate) fn hash_each<'a, T: LabelText + 'a>(labels: impl Iterator<Item = &'a (T, T)>) -> u64 {
    // One call hashes many short strings quicker than a stream does.
    let mut bytes = Vec::with_capacity(1024);
    for text in labels.flat_map(|(name, value)| [name, value]) {
        bytes.extend_from_slice(text.as_bytes());
        bytes.push(0xFF);
    }
    xxhash_rust::xxh3::xxh3_64(&bytes)
}

/// Replaces `.` with `_` in names, and merges labels that become equal. Returns the number of changed names.
pub(crate) fn sanitize<T: LabelText>(labels: &mut Vec<(T, T)>) -> Result<usize, PushError> {
    let is_start = |byte: u8| byte.is_ascii_alphabetic() || byte == b'_' || byte == b'.';
    let is_valid =
        |name: &str| name.bytes().enumerate().all(|(at, byte)| is_start(byte) || (at > 0 && byte.is_ascii_digit()));
    if let Some((name, _)) = labels.iter().find(|(name, _)| !is_valid(name)) {
        let text = format!("invalid labels '{}' with error: invalid label name '{name}'", show(labels));
        refuse(DiscardReason::InvalidLabels, text)?;
    }
    let mut changed = 0;
    for (name, _) in labels.iter_mut().filter(|(name, _)| name.contains('.')) {
        *name = name.replace('.', "_").into();
        changed += 1;
    }
    if changed > 0 {
        labels.sort();
        labels.dedup();
    }
    Ok(changed)
}

/// Prefixes of OpenTelemetry attributes that describe a machine or a build, the least useful first. SDKs and collectors add these
/// attributes by default, and users rarely select profiles by them.
const DESCRIPTIVE_PREFIXES: [&str; 16] = [
    "telemetry.",
    "process.command",
    "process.executable.path",
    "process.owner",
    "process.parent",
    "process.runtime.",
    "os.",
    "host.cpu.",
    "host.image.",
    "host.ip",
    "host.mac",
    "host.arch",
    "container.image.",
    "container.runtime",
    "cloud.resource",
    "cloud.account",
];

/// Removes labels that match [`DESCRIPTIVE_PREFIXES`] from an OpenTelemetry series, as many as needed to meet the label limit. Returns the
/// number removed.
pub(crate) fn drop_descriptive<T: LabelText>(labels: &mut Vec<(T, T)>, names_max: usize) -> usize {
    let before = labels.len();
    if before <= names_max || get(labels, label_name::LABEL_MARKING_OTLP_ORIGIN).is_empty() {
        return 0;
    }
    for description in DESCRIPTIVE_PREFIXES {
        let mut over = labels.len().saturating_sub(names_max);
        labels.retain(|(name, _)| {
            let is_removed = over > 0 && name.replace('_', ".").starts_with(description);
            over -= usize::from(is_removed);
            !is_removed
        });
    }
    before - labels.len()
}

/// Checks sorted labels against the rules of docs/compatibility/ingest.md#label-rules.
pub(crate) fn check<T: LabelText>(labels: &[(T, T)], limits: LabelLimits) -> Result<(), PushError> {
    if labels.is_empty() {
        return refuse(
            DiscardReason::MissingLabels,
            "error at least one label pair is required per profile".to_owned(),
        );
    }
    if labels.len() > limits.names_max {
        let text =
            format!("profile series '{}' has {} label names; limit {}", show(labels), labels.len(), limits.names_max);
        return refuse(DiscardReason::MaxLabelNamesPerSeries, text);
    }
    if get(labels, label_name::NAME).is_empty() {
        let text = format!("invalid labels '{}' with error: invalid metric name", show(labels));
        return refuse(DiscardReason::InvalidLabels, text);
    }
    if get(labels, label_name::SERVICE_NAME).is_empty() {
        let text = format!("invalid labels '{}' with error: service name is not provided", show(labels));
        return refuse(DiscardReason::MissingLabels, text);
    }
    let mut previous = None;
    for (name, value) in labels {
        check_one(labels, name, value, previous, limits)?;
        previous = Some(&**name);
    }
    Ok(())
}

fn check_one<T: LabelText>(
    all: &[(T, T)],
    name: &str,
    value: &str,
    previous: Option<&str>,
    limits: LabelLimits,
) -> Result<(), PushError> {
    if name.len() > limits.name_bytes_max {
        let text = format!("profile with labels '{}' has label name too long: '{name}'", show(all));
        return refuse(DiscardReason::LabelNameTooLong, text);
    }
    if value.len() > limits.value_bytes_max {
        let text = format!("profile with labels '{}' has label value too long: '{value}'", show(all));
        return refuse(DiscardReason::LabelValueTooLong, text);
    }
    if name.is_empty() {
        let text = format!("invalid labels '{}' with error: invalid label name '{name}'", show(all));
        return refuse(DiscardReason::InvalidLabels, text);
    }
    if previous == Some(name) {
        let text = format!("profile with labels '{}' has duplicate label name: '{name}'", show(all));
        return refuse(DiscardReason::DuplicateLabelNames, text);
    }
    Ok(())
}

fn refuse(reason: DiscardReason, message: String) -> Result<(), PushError> {
    Err(PushError::Rejected { reason, message: shorten(message) })
}

/// Truncates an error message. It is sent to the client and logged, so a hostile label must not make it huge.
fn shorten(mut message: String) -> String {
    const BYTES_MAX: usize = 8192;
    if message.len() > BYTES_MAX {
        message.truncate(message.floor_char_boundary(BYTES_MAX));
        message.push('…');
    }
    message
}

/// Formats labels as `{a="b", c="d"}`.
fn show<T: LabelText>(labels: &[(T, T)]) -> String {
    let mut text = String::from("{");
    for (at, (name, value)) in labels.iter().enumerate() {
        let separator = if at > 0 { ", " } else { "" };
        write!(text, "{separator}{name}={value:?}").expect("writing to a String");
    }
    text.push('}');
    text
}

#[cfg(test)]
mod tests;
