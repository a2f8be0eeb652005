//! Matches anonymous functions, such as closures and the handlers of Express, between builds.
//!
//! Node.js names such a function after its position, as in `(anonymous:L#34:C#20)`, and compilers number it (`numbered.rs`). Code that
//! is added above it changes that name, but not its column, and not its order in its *family*: its file, or the function that contains it.
//! The functions of a family that cannot be matched count as one, because a wrong match would look like a regression.

use std::borrow::Cow;
use std::collections::{BTreeMap, BTreeSet};
use std::hash::BuildHasher as _;

use flamelake_call_tree::tree::Tree;
use foldhash::HashSet;
use foldhash::fast::FixedState;

use super::names::{POSITION_MARK, has_position, stable_name};
use super::numbered::NumberedName;

/// A function with this share of a version's cost is expected to occur in each part of the version's time.
const NOTABLE_SHARE: f64 = 0.01;

/// Where an anonymous function begins. The number that a compiler has given it counts as its line.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
struct Position {
    line: u64,
    column: u32,
}

/// Splits the name of an anonymous function into the name of its family, and its position.
fn split_position(name: &str) -> Option<(String, Position)> {
    if !has_position(name) {
        let NumberedName { family, order } = NumberedName::parse(name)?;
        return Some((stable_name(&family).into_owned(), Position { line: order, column: 0 }));
    }
    let (_, rest) = name.split_once(POSITION_MARK)?;
    let (line, column) = rest.split_once(')')?.0.split_once(":C#")?;
    Some((stable_name(name).into_owned(), Position { line: line.parse().ok()?, column: column.parse().ok()? }))
}

/// Returns the name under which an anonymous function counts as one with others. Returns `None` for any other function.
pub(crate) fn family_of(name: &str) -> Option<String> {
    split_position(name).map(|(family, _)| family)
}

/// The name of an anonymous function, with its parts. Sorting brings the names of a family together.
#[derive(Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct AnonymousName {
    /// Comes first to make sorting fast, because names share long prefixes.
    family_hash: u64,
    family: String,
    position: Position,
    text: String,
    /// Whether the position is the number of a compiler.
    is_numbered: bool,
}

impl AnonymousName {
    /// Returns `None` for any other function.
    pub(super) fn parse(name: &str) -> Option<Self> {
        let (family, position) = split_position(name)?;
        let family_hash = FixedState::default().hash_one(&family);
        Some(Self { family_hash, family, text: name.to_owned(), position, is_numbered: !has_position(name) })
    }

    fn is_of_same_family(&self, other: &Self) -> bool {
        self.family_hash == other.family_hash && self.family == other.family
    }

    /// Returns the memory of the texts in bytes.
    pub(super) fn text_bytes(&self) -> usize {
        self.family.len() + self.text.len()
    }
}

/// Maps each position of one family to the one that stands for its function. `builds` have the positions of each build, the oldest first.
/// Positions that cannot be matched are left out.
fn match_positions(builds: &[BTreeSet<Position>]) -> BTreeMap<Position, Position> {
    let mut matches: BTreeMap<_, _> = builds.iter().flatten().map(|position| (*position, *position)).collect();
    let mut unclear = BTreeSet::new();
    for pair in builds.windows(2) {
        for (old, new) in find_moves(&pair[0], &pair[1], &mut unclear) {
            let [old, new] = [matches[&old], matches[&new]];
            for function in matches.values_mut().filter(|function| **function == old) {
                *function = new;
            }
        }
    }
    // A later build can put one function where another one was. Both then have the same name, so neither can be followed.
    for build in builds {
        let mut functions = BTreeSet::new();
        unclear.extend(build.iter().filter(|position| !functions.insert(matches[*position])));
    }
    let unclear: BTreeSet<_> = unclear.iter().map(|position| matches[position]).collect();
    matches.retain(|_, function| !unclear.contains(function));
    matches
}

/// Returns the old and the new position of each function that has moved between two builds. If both builds have positions without a match,
/// any two of them may be the same function, and they are added to `unclear`.
fn find_moves(
    old: &BTreeSet<Position>,
    new: &BTreeSet<Position>,
    unclear: &mut BTreeSet<Position>,
) -> Vec<(Position, Position)> {
    let mut moves = Vec::new();
    let mut vanished = Vec::new();
    let mut appeared = Vec::new();
    for column in old.union(new).map(|position| position.column).collect::<BTreeSet<_>>() {
        let [mut before, mut after] =
            [old, new].map(|build| build.iter().copied().filter(|it| it.column == column).collect::<Vec<_>>());
        if !have_moved_together(&before, &after) {
            before.retain(|position| !new.contains(position));
            after.retain(|position| !old.contains(position));
        }
        if before.len() == after.len() {
            moves.extend(before.into_iter().zip(after).filter(|(old, new)| old != new));
        } else {
            vanished.extend(before);
            appeared.extend(after);
        }
    }
    if !vanished.is_empty() && !appeared.is_empty() {
        unclear.extend(vanished.into_iter().chain(appeared));
    }
    moves
}

/// Whether the functions of a column have either stayed, or moved by the same number of lines. A position that both builds have can then
/// belong to two functions.
fn have_moved_together(before: &[Position], after: &[Position]) -> bool {
    let shifts = before.iter().zip(after).map(|(old, new)| i128::from(new.line) - i128::from(old.line));
    before.len() == after.len() && shifts.filter(|shift| *shift != 0).collect::<BTreeSet<_>>().len() <= 1
}

/// The names of the anonymous functions of one build.
pub type BuildNames = BTreeSet<String>;

/// Lists the anonymous functions of a call tree.
pub fn list_anonymous(tree: &Tree) -> BuildNames {
    let used: HashSet<_> = tree.iter_with_name_ids().map(|(_, name, _)| name).collect();
    used.into_iter().map(|id| tree.name_text(id)).filter(|name| family_of(name).is_some()).map(str::to_owned).collect()
}

/// Whether any of `names` is of Node.js. Such a name changes with nearly every edit of its file, unlike the number of a compiler.
pub fn has_positions(names: &BuildNames) -> bool {
    names.iter().any(|name| name.contains(POSITION_MARK))
}

/// Lists the anonymous functions of Node.js that have a notable share of the cost of a call tree, with their callees.
pub fn list_notable_anonymous(tree: &Tree) -> BuildNames {
    let mut totals = vec![0.0; tree.len() + 1];
    let mut costs = BTreeMap::<&str, f64>::new();
    for (index, (parent, name, value)) in tree.iter_with_name_ids().enumerate().rev() {
        let total = totals[index + 1] + value as f64;
        totals[parent as usize] += total;
        let name = tree.name_text(name);
        if name.contains(POSITION_MARK) {
            *costs.entry(name).or_default() += total;
        }
    }
    costs.into_iter().filter(|(_, cost)| *cost >= NOTABLE_SHARE * totals[0]).map(|(name, _)| name.to_owned()).collect()
}

/// Gives each anonymous function one name for several builds, which is its name in the newest build that has it.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct AnonymousFunctions(BTreeMap<String, String>);

impl AnonymousFunctions {
    /// Matches the functions of `builds`, the oldest first.
    pub fn match_builds(builds: &[BuildNames]) -> Self {
        let all: BTreeSet<_> = builds.iter().flatten().collect();
        let mut names: Vec<_> = all.into_iter().filter_map(|name| AnonymousName::parse(name)).collect();
        names.sort_unstable();
        let names: Vec<_> = names.iter().map(|name| (name, name.text.as_str())).collect();
        Self::match_sorted(&names, builds.len(), |text, build| builds[build].contains(text))
    }

    /// Like [`Self::match_builds`], for sorted names that are already parsed. Each has a key, for which `is_in_build` tells whether the
    /// build with an index has that name.
    pub(super) fn match_sorted<Key: Copy>(
        names: &[(&AnonymousName, Key)],
        build_count: usize,
        is_in_build: impl Fn(Key, usize) -> bool,
    ) -> Self {
        let mut functions = Self::default();
        for family in names.chunk_by(|(left, _), (right, _)| left.is_of_same_family(right)) {
            let has_only_in =
                |one, other| family.iter().any(|(_, key)| is_in_build(*key, one) && !is_in_build(*key, other));
            let may_have_moved = (1..build_count).any(|new| has_only_in(new - 1, new) && has_only_in(new, new - 1));
            // A large program has thousands of families, and most of them keep their numbers.
            if !may_have_moved && family.iter().all(|(name, _)| name.is_numbered) {
                continue;
            }
            let list_names = |build| family.iter().filter(|(_, key)| is_in_build(*key, build)).map(|it| it.0).collect();
            functions.add_family(&(0..build_count).map(list_names).collect::<Vec<_>>());
        }
        functions
    }

    /// Matches the functions of one family. `builds` have the names of each build, the oldest first.
    fn add_family(&mut self, builds: &[Vec<&AnonymousName>]) {
        let positions: Vec<_> = builds.iter().map(|names| names.iter().map(|name| name.position).collect()).collect();
        let matches = match_positions(&positions);
        let mut newest_names = BTreeMap::<Position, Cow<'_, str>>::new();
        for name in builds.iter().rev().flatten() {
            let stable = stable_name(&name.text);
            let own = || if name.is_numbered { stable.clone() } else { Cow::Borrowed(name.text.as_str()) };
            let common: &str = match matches.get(&name.position) {
                Some(function) => newest_names.entry(*function).or_insert_with(own),
                None => &name.family,
            };
            // Without an entry, a numbered function keeps its number, and a function of Node.js loses its position.
            if common != stable {
                self.0.insert(name.text.clone(), common.to_owned());
            }
        }
    }

    /// Lets all anonymous functions in the file of `name` count as one.
    pub fn merge_file_of(&mut self, name: &str) {
        let file = stable_name(name);
        self.0.retain(|other, _| stable_name(other) != file);
    }

    /// Whether `name` is that of a renumbered function, or of a function of Node.js that is told apart from the others in its file.
    pub(crate) fn contains(&self, name: &str) -> bool {
        self.0.contains_key(name)
    }

    /// Returns the name that any function has in all builds.
    pub fn stabilise<'a>(&'a self, name: &'a str) -> Cow<'a, str> {
        self.0.get(name).map_or_else(|| stable_name(name), |newest| Cow::Borrowed(newest.as_str()))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Returns for each line of the builds the line that stands for it, or 0 if it is not told apart. All functions have the same column.
    fn match_lines(builds: &[&[u32]]) -> Vec<u64> {
        let name = |line: &u32| format!("./app.js:(anonymous:L#{line}:C#20):{line}");
        let names: Vec<_> = builds.iter().map(|lines| lines.iter().map(name).collect::<BuildNames>()).collect();
        let functions = AnonymousFunctions::match_builds(&names);
        let find = |line: &u32| split_position(&functions.stabilise(&name(line))).map_or(0, |(_, it)| it.line);
        builds.concat().iter().map(find).collect()
    }

    #[test]
    fn functions_are_followed_through_several_builds() {
        assert_eq!(match_lines(&[&[10, 34], &[10, 37], &[12, 41]]), [12, 41, 12, 41, 12, 41]);
        assert_eq!(match_lines(&[&[10, 34], &[10, 34, 50]]), [10, 34, 10, 34, 50]);
    }

    #[test]
    fn numbered_functions_keep_their_names_unless_the_numbers_change() {
        let check = |builds: [&[u32]; 2], expected: &str| {
            let name = |number: &u32| format!("main.serve.func{number}");
            let functions = AnonymousFunctions::match_builds(&builds.map(|it| it.iter().map(name).collect()));
            let end = |number: &u32| functions.stabilise(&name(number)).replace("main.serve.func", "");
            assert_eq!(builds.concat().iter().map(end).collect::<String>(), expected, "{builds:?}");
        };
        check([&[1, 2], &[1, 2, 3]], "12123");
        check([&[1, 3], &[1, 4]], "1414");
        check([&[1, 2, 3], &[1, 3, 4]], "1**1**");
    }

    #[test]
    fn functions_that_could_be_mixed_up_count_as_one() {
        assert_eq!(match_lines(&[&[10, 34, 40], &[10, 40, 46]]), [10, 0, 0, 10, 0, 0]);
        assert_eq!(match_lines(&[&[10, 34], &[10, 36, 50]]), [10, 0, 10, 0, 0]);
    }
}
