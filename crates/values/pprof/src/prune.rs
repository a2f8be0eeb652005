//! `drop_frames` and `keep_frames`: what the sender calls uninteresting goes, with all that it calls.
//!
//! As `go tool pprof` reads `profile.proto`: both are regular expressions over whole names of functions, without their arguments. The frames
//! on the root side of the first function that is kept always stay, so that no stack is lost. Values never change.

use std::borrow::Cow;

use flamelake_model::function_series::FunctionRegex;
use hashbrown::HashMap;

use crate::id_map::IdMap;
use crate::readable::readable;
use crate::scan::RawProfile;
use crate::texts::Texts;

/// What becomes of a location.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Fate {
    Stays,
    /// Only what called the dropped function is left of it, and nothing of what it calls.
    Last,
    Goes,
}

/// Cuts the stacks of a profile that says what to drop. An expression that does not compile drops nothing.
pub(crate) fn prune(profile: &mut RawProfile, texts: Texts<'_>) {
    let regex = |at: i64| {
        let text = texts.str(*profile.strings.get(usize::try_from(at).ok()?)?);
        (!text.is_empty()).then(|| FunctionRegex::new(&text).ok())?
    };
    let Some(drop) = regex(profile.drop_frames) else { return };
    let keep = regex(profile.keep_frames);
    let is_dropped = |name: &str| drop.is_match(name) && !keep.as_ref().is_some_and(|keep| keep.is_match(name));
    let fates = cut_locations(profile, texts, is_dropped);
    if fates.iter().any(|fate| *fate != Fate::Stays) {
        cut_samples(profile, &fates);
    }
}

fn cut_locations(profile: &mut RawProfile, texts: Texts<'_>, is_dropped: impl Fn(&str) -> bool) -> Vec<Fate> {
    let mut functions = IdMap::default();
    functions.build(profile.functions.iter().map(|function| function.id));
    let mut known: HashMap<i64, bool, foldhash::fast::RandomState> = HashMap::default();
    let RawProfile { functions: rows, lines, locations, strings, .. } = profile;
    let mut is_dropped = |function: u64| {
        let Some(row) = rows.get(functions.get(function) as usize) else { return false };
        *known.entry(row.name).or_insert_with(|| {
            let span = usize::try_from(row.name).ok().and_then(|at| strings.get(at)).copied().unwrap_or_default();
            let text = texts.get(span);
            let name = readable(text).map_or_else(|| String::from_utf8_lossy(text), Cow::Owned);
            !name.is_empty() && is_dropped(without_arguments(&name))
        })
    };
    let mut fate = |location: &mut crate::scan::RawLocation| {
        // The innermost inlined function comes first: of several to drop, the outermost counts.
        let of_location = &lines[location.lines()];
        match of_location.iter().rposition(|line| is_dropped(line.function_id)) {
            None => Fate::Stays,
            Some(at) if at + 1 == of_location.len() => Fate::Goes,
            Some(at) => {
                location.lines_start += at as u32 + 1;
                Fate::Last
            }
        }
    };
    locations.iter_mut().map(&mut fate).collect()
}

fn cut_samples(profile: &mut RawProfile, fates: &[Fate]) {
    // A location that is not there stays.
    let fate_of = |at: u32| fates.get(at as usize).copied().unwrap_or(Fate::Stays);
    for sample in &mut profile.samples {
        let stack = &profile.stack_locations[sample.locations()];
        let Some(first_kept) = stack.iter().rposition(|at| fate_of(*at) == Fate::Stays) else { continue };
        let Some(cut) = stack[..first_kept].iter().rposition(|at| fate_of(*at) != Fate::Stays) else { continue };
        let gone = if fate_of(stack[cut]) == Fate::Goes { cut + 1 } else { cut };
        sample.locations_start += gone as u32;
    }
}

/// `std::sort(int*, int*)` is `std::sort`; parentheses that belong to the name stay.
fn without_arguments(name: &str) -> &str {
    const OWN: [&str; 2] = ["(anonymous namespace)", "operator()"];
    let name = name.strip_prefix('.').unwrap_or(name);
    let mut from = 0;
    while let Some(at) = name[from..].find('(').map(|at| from + at) {
        let own = OWN.iter().find_map(|own| {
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
