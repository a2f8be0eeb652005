//! Says what to do about a key that does not exist.
//!
//! People follow such advice, and a key that is only similar can delete their data or turn a protection off. So a key is suggested only if
//! the table of Pyroscope's keys names it, or if the unknown key is clearly a typo of it.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt;

use crate::normalise_key;
use crate::pyroscope::{Equivalent, find_counterpart};

/// A typo has at most this many wrong, missing or swapped characters.
const TYPO_EDITS_MAX: usize = 2;
/// A typo also has at least this many characters for each of them.
const CHARS_PER_EDIT_MIN: usize = 5;
const LIMITS: &str = "limits.";

/// Maps every accepted name, normalised, to its key.
pub(crate) type KeysByName = BTreeMap<String, &'static str>;

/// What to do about a key that does not exist.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum KeyAdvice {
    /// It is probably a typo of this key.
    Typo(String),
    /// It is a key of Pyroscope, and this key does its job.
    Replace(String),
    /// It is a key of Pyroscope that can be removed, for this reason.
    NotNeeded(&'static str),
    /// It is a key of Pyroscope for something that works differently here, as the text explains.
    Unsupported(&'static str),
}

impl KeyAdvice {
    /// Finds advice for the key `written`. A suggested key has underscores if `written` has them.
    pub(crate) fn find(written: &str, names: &KeysByName) -> Option<Self> {
        let name = normalise_key(written);
        let respell = |key: &str| if written.contains('_') { key.replace('-', "_") } else { key.to_owned() };
        Some(match find_counterpart(&name) {
            Some(Equivalent::Key(key)) => Self::Replace(respell(fit_to_place(key, &name, names))),
            Some(Equivalent::NotNeeded(reason)) => Self::NotNeeded(reason),
            Some(Equivalent::Unsupported(difference)) => Self::Unsupported(difference),
            None => Self::Typo(respell(find_mistyped(&name, names).or_else(|| find_misplaced(&name, names))?)),
        })
    }
}

impl fmt::Display for KeyAdvice {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Typo(key) => write!(f, "did you mean {key}?"),
            Self::Replace(key) => write!(f, "use {key} instead"),
            Self::NotNeeded(reason) => write!(f, "it is not needed, so remove it: {reason}"),
            Self::Unsupported(difference) => write!(f, "it is not supported: {difference}"),
        }
    }
}

/// A limit has three names: one below `limits`, one as a flag, and one in a tenant's overrides. Returns the one that fits where the user
/// wrote `unknown`. Other keys stay as they are.
fn fit_to_place(key: &'static str, unknown: &str, names: &KeysByName) -> &'static str {
    match (key.strip_prefix(LIMITS), names.get(key)) {
        (Some(in_overrides), None) => in_overrides,
        (Some(_), Some(flag)) if !unknown.starts_with(LIMITS) => flag,
        _ => key,
    }
}

/// Finds the name that differs in the fewest characters. A dash in place of a dot does not count.
fn find_mistyped<'a>(unknown: &str, names: &'a KeysByName) -> Option<&'a str> {
    let flatten = |name: &str| name.replace('.', "-");
    let unknown = flatten(unknown);
    let edits_max = TYPO_EDITS_MAX.min(unknown.len() / CHARS_PER_EDIT_MIN);
    let of_similar_length = names.keys().filter(|name| name.len().abs_diff(unknown.len()) <= edits_max);
    let edits: Vec<_> = of_similar_length.map(|name| (strsim::osa_distance(&unknown, &flatten(name)), name)).collect();
    let fewest = edits.iter().map(|(count, _)| *count).min().filter(|count| *count <= edits_max)?;
    choose_unambiguous(edits.into_iter().filter(|(count, _)| *count == fewest).map(|(_, name)| name), names)
}

/// Finds the name that only has other levels in front, as after a mistake in the indentation of YAML.
fn find_misplaced<'a>(unknown: &str, names: &'a KeysByName) -> Option<&'a str> {
    let ends_with_levels = |long: &str, short: &str| long.strip_suffix(short).is_some_and(|rest| rest.ends_with('.'));
    // One word, such as `target`, can mean something else in another section.
    let is_too_deep = |name: &str| name.contains('.') && ends_with_levels(unknown, name);
    choose_unambiguous(names.keys().filter(|name| ends_with_levels(name, unknown) || is_too_deep(name)), names)
}

/// Returns the first of `candidates`, if all of them are names of one key.
fn choose_unambiguous<'a>(candidates: impl Iterator<Item = &'a String>, names: &KeysByName) -> Option<&'a str> {
    let candidates: Vec<_> = candidates.into_iter().collect();
    let keys: BTreeSet<_> = candidates.iter().map(|name| names[*name]).collect();
    candidates.first().filter(|_| keys.len() == 1).map(|name| name.as_str())
}
