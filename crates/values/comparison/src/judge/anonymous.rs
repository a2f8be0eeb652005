//! Matches the anonymous functions of JavaScript files, such as the handlers of Express, between builds.
//!
//! Node.js names such a function after its position, as in `(anonymous:L#34:C#20)`. A line that is added above it changes that name, but
//! not its column, and not its order among the other functions. The functions of a file that cannot be matched count as one, because a
//! wrong match would look like a regression.

use std::borrow::Cow;
use std::collections::{BTreeMap, BTreeSet};

use flamelake_call_tree::tree::Tree;

use super::names::{POSITION_MARK, stable_name};

/// A function with this share of a version's cost is expected to occur in each part of the version's time.
const NOTABLE_SHARE: f64 = 0.01;

/// Where an anonymous function begins.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
struct Position {
    line: u32,
    column: u32,
}

/// Splits the name of an anonymous function into the part that names its file, and its position.
fn split_position(name: &str) -> Option<(&str, Position)> {
    let (file, rest) = name.split_once(POSITION_MARK)?;
    let (line, column) = rest.split_once(')')?.0.split_once(":C#")?;
    Some((file, Position { line: line.parse().ok()?, column: column.parse().ok()? }))
}

/// Maps each position of one file to the one that stands for its function. `builds` have the positions of each build, the oldest first.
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
            moves.extend(before.into_iter().zip(after));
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
    let shifts = before.iter().zip(after).map(|(old, new)| i64::from(new.line) - i64::from(old.line));
    before.len() == after.len() && shifts.filter(|shift| *shift != 0).collect::<BTreeSet<_>>().len() <= 1
}

/// The names of the anonymous functions of one build.
pub type BuildNames = BTreeSet<String>;

/// Lists the anonymous functions of a call tree.
pub fn list_anonymous(tree: &Tree) -> BuildNames {
    tree.iter().map(|(_, name, _)| name).filter(|name| name.contains(POSITION_MARK)).map(str::to_owned).collect()
}

/// Lists the anonymous functions that have a notable share of the cost of a call tree, with their callees.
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
        let mut files = BTreeMap::<&str, Vec<BTreeSet<Position>>>::new();
        for (index, build) in builds.iter().enumerate() {
            for (file, position) in build.iter().filter_map(|name| split_position(name)) {
                files.entry(file).or_insert_with(|| vec![BTreeSet::new(); builds.len()])[index].insert(position);
            }
        }
        let matches: BTreeMap<_, _> =
            files.into_iter().map(|(file, builds)| (file, match_positions(&builds))).collect();
        let mut newest_names = BTreeMap::new();
        let mut names = BTreeMap::new();
        for name in builds.iter().rev().flatten() {
            let Some((file, position)) = split_position(name) else { continue };
            let Some(function) = matches[file].get(&position) else { continue };
            let newest: &String = newest_names.entry((file, *function)).or_insert(name);
            names.insert(name.clone(), newest.clone());
        }
        Self(names)
    }

    /// Lets all anonymous functions in the file of `name` count as one.
    pub fn merge_file_of(&mut self, name: &str) {
        let file = stable_name(name);
        self.0.retain(|other, _| stable_name(other) != file);
    }

    /// Whether `name` is that of an anonymous function that is told apart from the others in its file.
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
    fn match_lines(builds: &[&[u32]]) -> Vec<u32> {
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
    fn functions_that_could_be_mixed_up_count_as_one() {
        assert_eq!(match_lines(&[&[10, 34, 40], &[10, 40, 46]]), [10, 0, 0, 10, 0, 0]);
        assert_eq!(match_lines(&[&[10, 34], &[10, 36, 50]]), [10, 0, 10, 0, 0]);
    }
}
