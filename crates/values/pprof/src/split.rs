//! Turns sample labels into series (docs/compatibility/ingest.md#sample-labels), and series into one frame per service.
//!
//! There are two steps, so that the caller can relabel and validate each group in between. [`split`] lists the groups. `FrameWriter` then
//! merges groups whose labels have become equal, and writes only the symbols that their samples use.

use std::collections::HashMap;

use flamelake_model::label_name;

use crate::normalise::NormalisedSamples;
use crate::scan::RawProfile;
use crate::texts::Texts;

pub(crate) mod frames;
mod rebase;

/// A profile's samples, grouped by labels. The caller may change labels and remove groups before the frames are written.
#[derive(Clone, Debug, Default)]
pub struct Split {
    /// The groups, in order of first appearance.
    pub groups: Vec<SplitGroup>,
    /// Indexed by label set.
    pub(crate) sets: Vec<SetIds>,
}

/// Samples with equal labels.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct SplitGroup {
    /// The series labels and the samples' string labels, sorted by name. A name occurs twice if the client repeated a series label.
    pub labels: Vec<(String, String)>,
    pub(crate) number: u32,
}

/// The group, span id and trace id of the samples with one label set.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct SetIds {
    pub(crate) group: u32,
    pub(crate) span: u64,
    pub(crate) trace: [u8; 16],
}

const SPAN_ID: &[u8] = b"span_id";
const PROFILE_ID: &[u8] = b"profile_id";
const TRACE_ID: &[u8] = b"trace_id";

/// Groups the label sets by their labels, ignoring span and trace ids.
pub(crate) fn split(
    profile: &RawProfile,
    texts: Texts<'_>,
    normalised: &NormalisedSamples,
    series: &[(String, String)],
) -> Split {
    let text = |at: u32| texts.get(profile.strings.get(at as usize).copied().unwrap_or_default());
    let used = used_sets(normalised);
    let mut split = Split { groups: Vec::new(), sets: vec![SetIds::default(); used.len()] };
    let mut numbers: HashMap<Vec<(u32, u32)>, u32, foldhash::fast::RandomState> = HashMap::default();
    let mut own = Vec::new();
    for (set, _) in used.iter().enumerate().filter(|(_, used)| **used) {
        own.clear();
        let ids = &mut split.sets[set];
        for [key, value] in normalised.label_set_at(set as u32) {
            match text(*key) {
                SPAN_ID | PROFILE_ID => ids.span = span_id(text(*value)).unwrap_or(ids.span),
                TRACE_ID => ids.trace = hex(text(*value)).unwrap_or(ids.trace),
                _ => own.push((*key, *value)),
            }
        }
        ids.group = match numbers.get(&own) {
            Some(number) => *number,
            None => {
                let number = split.groups.len() as u32;
                let pairs = own.iter().map(|(key, value)| (text(*key), text(*value)));
                split.groups.push(SplitGroup { labels: merged_labels(series, pairs), number });
                numbers.insert(own.clone(), number);
                number
            }
        };
    }
    split
}

/// Flags the label sets that at least one remaining sample uses.
fn used_sets(normalised: &NormalisedSamples) -> Vec<bool> {
    let mut used = vec![false; normalised.label_set_ends.len()];
    normalised.sample_sets.iter().for_each(|set| used[*set as usize] = true);
    // An empty profile still gets one group, which has only the series labels.
    if let Some(unlabelled) = used.first_mut() {
        *unlabelled |= normalised.sample_sets.is_empty();
    }
    used
}

/// Combines series labels and sample labels.
///
/// A series label overrides sample labels with the same name. An empty value removes all labels with that name. If a sample has several
/// labels with one name, their values are joined with commas.
fn merged_labels<'a>(
    series: &[(String, String)],
    sample: impl Iterator<Item = (&'a [u8], &'a [u8])>,
) -> Vec<(String, String)> {
    let mut labels = series.to_vec();
    let own = |text: &[u8]| String::from_utf8_lossy(text).into_owned();
    let is_new = |key: &str| !series.iter().any(|(name, _)| name == key);
    let mut of_sample: Vec<(String, String)> =
        sample.map(|(key, value)| (own(key), own(value))).filter(|(key, _)| is_new(key)).collect();
    of_sample.sort();
    of_sample.dedup();
    for (name, value) in of_sample {
        match labels[series.len()..].last_mut() {
            Some((last, values)) if *last == name && !values.is_empty() => {
                values.push(',');
                values.push_str(&value);
            }
            _ => labels.push((name, value)),
        }
    }
    let empty: Vec<String> =
        labels.iter().filter(|(_, value)| value.is_empty()).map(|(name, _)| name.clone()).collect();
    labels.retain(|(name, _)| !empty.contains(name));
    labels.sort();
    labels
}

/// Parses 16 hex digits as the bytes of a little-endian number. An id of 0 means no span.
fn span_id(text: &[u8]) -> Option<u64> {
    hex(text).map(u64::from_le_bytes)
}

fn hex<const N: usize>(text: &[u8]) -> Option<[u8; N]> {
    let digit = |byte: u8| (byte as char).to_digit(16).map(|digit| digit as u8);
    if text.len() != 2 * N {
        return None;
    }
    let mut bytes = [0; N];
    for (byte, pair) in bytes.iter_mut().zip(text.chunks_exact(2)) {
        *byte = digit(pair[0])? << 4 | digit(pair[1])?;
    }
    Some(bytes)
}

/// Labels that the server sets or removes. A client's values for them are not stored.
const SERVER_LABELS: [&str; 9] = [
    label_name::DELTA,
    label_name::EMPTY,
    label_name::ORDER,
    label_name::SERVICE_NAME_PRIVATE,
    label_name::PERIOD_TYPE,
    label_name::PERIOD_UNIT,
    label_name::TYPE,
    label_name::UNIT,
    label_name::PROFILE_TYPE,
];
