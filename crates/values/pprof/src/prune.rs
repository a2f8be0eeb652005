//! Applies the pprof fields `drop_frames` and `keep_frames`: removes the stack frames that the profile marks as uninteresting, and all
//! their callees.
//!
//! This follows how `go tool pprof` interprets `profile.proto`. Both fields are regular expressions that must match a whole function name,
//! without its arguments. Matching frames at the root of a stack stay, up to the first frame that does not match, so no stack becomes
//! empty. Values never change.

use std::borrow::Cow;

use flamelake_model::function_selector::FunctionRegex;
use flamelake_model::text_repair::repair_text;
use hashbrown::HashMap;

use crate::demangle::demangle;
use crate::id_map::IdMap;
use crate::scan::ScannedProfile;
use crate::texts::StringBuffers;

/// How pruning changes a location.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum PruneAction {
    Keep,
    /// The location contains an inlined function that must be dropped. The location keeps only the callers of that function, and becomes
    /// the leaf of the stack.
    KeepAsLeaf,
    Remove,
}

/// Prunes the stacks of a profile that sets `drop_frames`. An invalid expression drops nothing.
pub(crate) fn prune(profile: &mut ScannedProfile, texts: StringBuffers<'_>) {
    let regex = |at: i64| {
        let text = texts.str(*profile.strings.get(usize::try_from(at).ok()?)?);
        (!text.is_empty()).then(|| FunctionRegex::new(&text).ok())?
    };
    let Some(drop) = regex(profile.drop_frames) else { return };
    let keep = regex(profile.keep_frames);
    let is_dropped = |name: &str| drop.is_match(name) && !keep.as_ref().is_some_and(|keep| keep.is_match(name));
    let actions = cut_locations(profile, texts, is_dropped);
    if actions.iter().any(|action| *action != PruneAction::Keep) {
        cut_samples(profile, &actions);
    }
}

fn cut_locations(
    profile: &mut ScannedProfile,
    texts: StringBuffers<'_>,
    is_dropped: impl Fn(&str) -> bool,
) -> Vec<PruneAction> {
    let mut functions = IdMap::default();
    functions.build(profile.functions.iter().map(|function| function.id));
    let mut known: HashMap<i64, bool, foldhash::fast::RandomState> = HashMap::default();
    let ScannedProfile { functions: rows, lines, locations, strings, .. } = profile;
    let mut is_dropped = |function: u64| {
        let Some(row) = rows.get(functions.get(function) as usize) else { return false };
        *known.entry(row.name).or_insert_with(|| {
            let span = usize::try_from(row.name).ok().and_then(|at| strings.get(at)).copied().unwrap_or_default();
            let text = texts.get(span);
            let name = demangle(text).map_or_else(|| repair_text(text), Cow::Owned);
            !name.is_empty() && is_dropped(without_arguments(&name))
        })
    };
    let mut action = |location: &mut crate::scan::RawLocation| {
        // A location with inlined calls lists several functions, innermost first. Search from the end to find the outermost function that
        // must be dropped.
        let of_location = &lines[location.lines()];
        match of_location.iter().rposition(|line| is_dropped(line.function_id)) {
            None => PruneAction::Keep,
            Some(at) if at + 1 == of_location.len() => PruneAction::Remove,
            Some(at) => {
                location.lines_start += at as u32 + 1;
                PruneAction::KeepAsLeaf
            }
        }
    };
    locations.iter_mut().map(&mut action).collect()
}

fn cut_samples(profile: &mut ScannedProfile, actions: &[PruneAction]) {
    // Unknown locations are kept.
    let action_of = |at: u32| actions.get(at as usize).copied().unwrap_or(PruneAction::Keep);
    for sample in &mut profile.samples {
        let stack = &profile.stack_locations[sample.locations()];
        let Some(first_kept) = stack.iter().rposition(|at| action_of(*at) == PruneAction::Keep) else { continue };
        let Some(cut) = stack[..first_kept].iter().rposition(|at| action_of(*at) != PruneAction::Keep) else {
            continue;
        };
        let gone = if action_of(stack[cut]) == PruneAction::Remove { cut + 1 } else { cut };
        sample.locations_start += gone as u32;
    }
}

/// Strips the arguments: `std::sort(int*, int*)` becomes `std::sort`. Parentheses that are part of the name stay.
fn without_arguments(name: &str) -> &str {
    const NAME_PARTS: [&str; 2] = ["(anonymous namespace)", "operator()"];
    let name = name.strip_prefix('.').unwrap_or(name);
    let mut from = 0;
    while let Some(at) = name[from..].find('(').map(|at| from + at) {
        let own = NAME_PARTS.iter().find_map(|own| {
            let start = at.checked_sub(own.find('(')?)?;
            name.get(start..)?.starts_with(own).then_some(start + own.len())
        });
        match own {
            Some(end) => from = end,
            None => return &name[..at],
        }
    }
    name
}

#[cfg(test)]
mod tests {
    use super::without_arguments;

    #[test]
    fn arguments_go() {
        for (name, short) in [
            ("main", "main"),
            (".main", "main"),
            ("std::sort(int*, int*)", "std::sort"),
            ("(anonymous namespace)::f(int)", "(anonymous namespace)::f"),
            ("A::operator()(int) const", "A::operator()"),
            ("github.com/x.(*T).f", "github.com/x."),
            ("(", ""),
        ] {
            assert_eq!(without_arguments(name), short);
        }
    }
}
