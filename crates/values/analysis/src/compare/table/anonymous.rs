//! Matches the anonymous functions of one JavaScript file between two builds.
//!
//! Node.js names such a function after its position, as in `(anonymous:L#34:C#20)`. A line that is added above it changes that name, but
//! not its column, and not its order among the other functions.

use std::collections::BTreeMap;

use super::{IN_BASELINE, IN_BOTH, IN_CANDIDATE};
use crate::judge::names::POSITION_MARK;

/// Where an anonymous function begins.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Position {
    pub(super) line: u32,
    pub(super) column: u32,
}

impl Position {
    pub(super) fn parse(name: &str) -> Option<Self> {
        let (_, rest) = name.split_once(POSITION_MARK)?;
        let (line, column) = rest.split_once(')')?.0.split_once(":C#")?;
        Some(Self { line: line.parse().ok()?, column: column.parse().ok()? })
    }
}

/// Maps each position to the one that stands for its function. `sides` says on which sides each position occurs.
///
/// If both sides have positions without a match, any two of them may be the same function. These are left out of the result.
pub(super) fn match_positions(sides: &BTreeMap<Position, u8>) -> BTreeMap<Position, Position> {
    let list = |wanted: u8| sides.iter().filter(move |(_, sides)| **sides == wanted).map(|(position, _)| *position);
    let mut matches = BTreeMap::from_iter(list(IN_BOTH).map(|position| (position, position)));

    let mut by_column = BTreeMap::<u32, (Vec<Position>, Vec<Position>)>::new();
    list(IN_BASELINE).for_each(|old| by_column.entry(old.column).or_default().0.push(old));
    list(IN_CANDIDATE).for_each(|new| by_column.entry(new.column).or_default().1.push(new));
    let mut vanished = Vec::new();
    let mut appeared = Vec::new();
    for (old, new) in by_column.into_values() {
        if old.len() == new.len() {
            matches.extend(old.into_iter().zip(new).flat_map(|(old, new)| [(old, new), (new, new)]));
        } else {
            vanished.extend(old);
            appeared.extend(new);
        }
    }
    if vanished.is_empty() || appeared.is_empty() {
        matches.extend(vanished.into_iter().chain(appeared).map(|position| (position, position)));
    }
    matches
}
