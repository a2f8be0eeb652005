//! Repairs for Go profiles (docs/compatibility/ingest.md#go-profiles): removes type arguments from names and completes truncated stacks.

pub(crate) mod truncated;

use hashbrown::{HashMap, HashTable};
use memchr::{memchr, memmem};

use crate::id_map::ABSENT;
use crate::scan::{ScannedProfile, Span};
use crate::texts::StringBuffers;

type State = foldhash::fast::RandomState;

const OPEN: &[u8] = b"[go.shape.";

/// Whether a stored function is an instantiation of a generic Go function. If so, the type arguments were removed from `name`, but are
/// still in `system_name`.
pub fn is_go_generic_instantiation(name: &str, system_name: &str) -> bool {
    name != system_name && system_name.contains("[go.shape.")
}

/// Removes every list of type arguments, `[go.shape.…]`, from all strings. Then merges the functions and locations that have become equal.
/// Changed strings are appended to `rewritten`.
///
/// In a CPU profile, the full name of a function is kept as its system name, because profile-guided optimisation needs it.
pub(crate) fn remove_type_parameters(profile: &mut ScannedProfile, message: &[u8], rewritten: &mut Vec<u8>) {
    if !may_have_groups(&profile.strings, message) {
        return;
    }
    let mut originals: HashMap<i64, Span, State> = HashMap::default();
    for (at, span) in (0..).zip(&mut profile.strings) {
        let text = StringBuffers { message, rewritten }.get(*span);
        if memchr(b'[', text).is_none() {
            continue;
        }
        let Some(clean) = without_type_parameters(text) else { continue };
        let start = message.len() + rewritten.len();
        let Ok(start) = u32::try_from(start) else { return };
        originals.insert(at, std::mem::replace(span, Span { start, len: clean.len() as u32 }));
        rewritten.extend_from_slice(&clean);
    }
    if originals.is_empty() {
        return;
    }
    let texts = StringBuffers { message, rewritten };
    let text = |at: i64| profile.strings.get(at as usize).map(|span| texts.get(*span));
    if profile.sample_types.iter().any(|column| text(column.kind) == Some(b"cpu")) {
        keep_full_names(profile, &originals);
    }
    merge_equal(profile, texts);
}

/// Stores each function's full name, with type arguments, as its system name. `originals` holds the
/// full names by string index.
fn keep_full_names(profile: &mut ScannedProfile, originals: &HashMap<i64, Span, State>) {
    let mut kept: HashMap<i64, i64, State> = HashMap::default();
    for function in &mut profile.functions {
        let Some(original) = originals.get(&function.name) else { continue };
        // Do not store the full name if the function's name consisted only of type arguments and is now empty. Flame graphs would fall back
        // to the system name, and so show the type arguments again.
        if profile.strings[function.name as usize].len == 0 {
            continue;
        }
        function.system_name = *kept.entry(function.name).or_insert_with(|| {
            profile.strings.push(*original);
            profile.strings.len() as i64 - 1
        });
    }
}

/// Whether any string may contain Go type arguments. This quick check rules out most profiles. The strings are adjacent in the message, so
/// a single search covers them all.
fn may_have_groups(strings: &[Span], message: &[u8]) -> bool {
    let start = strings.iter().map(|span| span.start).min().unwrap_or(0);
    let end = strings.iter().map(|span| span.start + span.len).max().unwrap_or(0);
    let texts = message.get(start as usize..end as usize);
    texts.is_none_or(|texts| memmem::find(texts, OPEN).is_some())
}

/// Removes the lists of type arguments, `[go.shape.…]`, from a string. `None` if there is nothing to remove. If a list lacks its closing
/// bracket, it and everything after it are left unchanged.
fn without_type_parameters(text: &[u8]) -> Option<Vec<u8>> {
    let mut clean: Option<Vec<u8>> = None;
    let mut rest = text;
    while let Some(open) = memmem::find(rest, OPEN) {
        let Some(len) = group_len(&rest[open..]) else { break };
        clean.get_or_insert_default().extend_from_slice(&rest[..open]);
        rest = &rest[open + len..];
    }
    let mut clean = clean?;
    clean.extend_from_slice(rest);
    Some(clean)
}

/// Length of the bracketed group at the start of `text`. `None` if it is unbalanced.
fn group_len(text: &[u8]) -> Option<usize> {
    let mut depth = 0usize;
    for (at, byte) in text.iter().enumerate() {
        match byte {
            b'[' => depth += 1,
            b']' => depth -= 1,
            _ => {}
        }
        if depth == 0 {
            return Some(at + 1);
        }
    }
    None
}

/// Deduplicates strings, then functions, then locations. References to a duplicate are redirected to its first occurrence.
fn merge_equal(profile: &mut ScannedProfile, texts: StringBuffers<'_>) {
    let canonical = equal_strings(profile, texts);
    profile
        .remap_strings(|at| usize::try_from(at).ok().and_then(|at| canonical.get(at)).map_or(at, |at| i64::from(*at)));
    merge_functions(profile);
    merge_locations(profile);
}

/// For each string, the index of its first occurrence.
fn equal_strings(profile: &ScannedProfile, texts: StringBuffers<'_>) -> Vec<u32> {
    let state = State::default();
    let text = |at: u32| texts.get(profile.strings[at as usize]);
    let hash = |text: &[u8]| std::hash::BuildHasher::hash_one(&state, text);
    let mut table: HashTable<u32> = HashTable::with_capacity(profile.strings.len());
    (0..profile.strings.len() as u32)
        .map(|at| {
            *table.entry(hash(text(at)), |other| text(*other) == text(at), |at| hash(text(*at))).or_insert(at).get()
        })
        .collect()
}

fn merge_functions(profile: &mut ScannedProfile) {
    let mut first: HashMap<(i64, i64, i64, i64), u64, State> =
        HashMap::with_capacity_and_hasher(profile.functions.len(), State::default());
    let mut moved: HashMap<u64, u64, State> = HashMap::default();
    profile.functions.retain(|f| {
        let kept = *first.entry((f.name, f.system_name, f.filename, f.start_line)).or_insert(f.id);
        if kept != f.id {
            moved.insert(f.id, kept);
        }
        kept == f.id
    });
    if !moved.is_empty() {
        for line in &mut profile.lines {
            line.function_id = *moved.get(&line.function_id).unwrap_or(&line.function_id);
        }
    }
}

fn merge_locations(profile: &mut ScannedProfile) {
    let state = State::default();
    let locations = &profile.locations;
    let lines = &profile.lines;
    let key = |at: u32| {
        let l = &locations[at as usize];
        (l.mapping_id, l.address, l.is_folded, &lines[l.lines()])
    };
    let hash = |at: u32| std::hash::BuildHasher::hash_one(&state, key(at));
    let mut table: HashTable<u32> = HashTable::with_capacity(locations.len());
    let canonical: Vec<u32> = (0..locations.len() as u32)
        .map(|at| *table.entry(hash(at), |other| key(*other) == key(at), |at| hash(*at)).or_insert(at).get())
        .collect();
    profile.stack_locations.iter_mut().for_each(|at| *at = canonical.get(*at as usize).copied().unwrap_or(ABSENT));
}
