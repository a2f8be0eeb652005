//! Repairs for Go profiles (docs/compatibility/ingest.md#go-profiles): removes type arguments from names and completes truncated stacks.

pub(crate) mod truncated;

use hashbrown::{HashMap, HashSet};
use memchr::{memchr, memmem};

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
    let finder = memmem::Finder::new(OPEN);
    let mut originals: HashMap<i64, Span, State> = HashMap::default();
    let mut generic_names = TextFilter::default();
    for (at, span) in (0..).zip(&mut profile.strings) {
        let text = StringBuffers { message, rewritten }.get(*span);
        if memchr(b'[', text).is_none() {
            continue;
        }
        let Some(clean) = without_type_parameters(&finder, text) else { continue };
        let start = message.len() + rewritten.len();
        let Ok(start) = u32::try_from(start) else { return };
        originals.insert(at, std::mem::replace(span, Span { start, len: clean.len() as u32 }));
        generic_names.insert(&clean);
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
    let merged = merge_functions(profile, texts, &generic_names);
    if !merged.is_empty() {
        merge_locations(profile, &merged);
    }
}

/// A set of texts that can report a text which it does not have. It reads only a few bytes of each, so it is much cheaper than hashing.
struct TextFilter([bool; 4096]);

impl Default for TextFilter {
    fn default() -> Self {
        Self([false; 4096])
    }
}

impl TextFilter {
    fn insert(&mut self, text: &[u8]) {
        self.0[Self::find_slot(text)] = true;
    }

    fn may_contain(&self, text: &[u8]) -> bool {
        self.0[Self::find_slot(text)]
    }

    fn find_slot(text: &[u8]) -> usize {
        let end = text.last_chunk().map_or(0, |end| u32::from_le_bytes(*end));
        (end.wrapping_add(text.len() as u32).wrapping_mul(0x9e37_79b1) >> 20) as usize
    }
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
fn without_type_parameters(finder: &memmem::Finder<'_>, text: &[u8]) -> Option<Vec<u8>> {
    let mut clean: Option<Vec<u8>> = None;
    let mut rest = text;
    while let Some(open) = finder.find(rest) {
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

/// Merges the functions with one of `generic_names` that have become equal. Returns the ids of the functions that others were merged into.
fn merge_functions(
    profile: &mut ScannedProfile,
    texts: StringBuffers<'_>,
    generic_names: &TextFilter,
) -> HashSet<u64, State> {
    let text = |at: i64| profile.strings.get(at as usize).map_or(&[][..], |span| texts.get(*span));
    let mut first: HashMap<([&[u8]; 3], i64), u64, State> = HashMap::default();
    let mut moved: HashMap<u64, u64, State> = HashMap::default();
    profile.functions.retain(|function| {
        // A function without a name is shown with its system name.
        let shown = if function.name == 0 { function.system_name } else { function.name };
        if !generic_names.may_contain(text(shown)) {
            return true;
        }
        let key = ([function.name, function.system_name, function.filename].map(text), function.start_line);
        let kept = *first.entry(key).or_insert(function.id);
        if kept != function.id {
            moved.insert(function.id, kept);
        }
        kept == function.id
    });
    if !moved.is_empty() {
        for line in &mut profile.lines {
            line.function_id = *moved.get(&line.function_id).unwrap_or(&line.function_id);
        }
    }
    moved.into_values().collect()
}

/// Redirects each reference to a location in one of `functions` to the first location that is equal to it.
fn merge_locations(profile: &mut ScannedProfile, functions: &HashSet<u64, State>) {
    let mut first: HashMap<_, u32, State> = HashMap::default();
    let mut moved: HashMap<u32, u32, State> = HashMap::default();
    for (at, location) in (0..).zip(&profile.locations) {
        let lines = &profile.lines[location.lines()];
        if lines.iter().any(|line| functions.contains(&line.function_id)) {
            let kept = *first.entry((location.mapping_id, location.address, location.is_folded, lines)).or_insert(at);
            moved.extend((kept != at).then_some((at, kept)));
        }
    }
    if !moved.is_empty() {
        for at in &mut profile.stack_locations {
            *at = *moved.get(at).unwrap_or(at);
        }
    }
}
