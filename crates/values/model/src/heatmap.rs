//! Heatmaps as lists of dots: the query, its partial results, and how they are merged.
//!
//! The rows of a heatmap span the range from the smallest to the largest dot value, which is not known until all partial results are
//! merged. Partial results therefore carry raw dots, and only the querier bins them into cells. If several partial results contribute to a
//! dot, their values are summed.

use std::collections::BTreeMap;

use crate::selection::Selection;
use crate::{Labels, ProfileId, TimestampNs};

/// Maximum number of dots in one result.
pub const DOTS_MAX: usize = 1_000_000;

/// What one dot represents.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum DotKind {
    /// The total of one profile.
    Profile,
    /// The samples that one profile has for one span, placed at the profile's time.
    Span,
}

/// A validated heatmap query.
#[derive(Clone, Debug)]
pub struct HeatmapQuery {
    /// The profiles to read. `selection.range` is the requested `[start, end]`, not yet widened by one step.
    pub selection: Selection,
    /// Label names to group by, in request order, unique.
    pub group_by: Vec<String>,
    /// Width of a slot in milliseconds, at least 1. Slots are `(t-step, t]` for `t = start, start+step, …`.
    pub step_ms: i64,
    /// Whether dots are profiles or spans.
    pub kind: DotKind,
    /// If true, dots carry the labels of their series, for display in exemplars.
    pub labels: bool,
}

/// Identifies a dot within its group. Dots with equal keys are summed when parts are merged.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, PartialOrd, Ord)]
pub struct DotKey {
    /// When the profile was taken.
    pub time: TimestampNs,
    /// The profile's id. All zero for spans.
    pub profile_id: ProfileId,
    /// The 8 bytes of the span id's hex text read as a little-endian number; 0 for profiles.
    pub span_id: u64,
    /// The 16 bytes of the trace id. All zero if there is no trace.
    pub trace_id: [u8; 16],
}

/// One profile or span in a heatmap.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Dot {
    /// The dot's identity.
    pub key: DotKey,
    /// Wrapping sum of the dot's sample values.
    pub value: i64,
    /// The labels that all series of the dot share, except the group-by labels. Empty unless the query requests labels.
    pub labels: Labels,
}

impl Dot {
    /// Adds another part's contribution to the same dot.
    pub fn add(&mut self, piece: &Self) {
        self.value = self.value.wrapping_add(piece.value);
        if self.labels != piece.labels {
            self.labels = self.labels.intersection(&piece.labels);
        }
    }
}

/// The dots of one group, sorted by key, keys unique.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct HeatmapDots {
    /// Values of the group-by labels, in the order of `group_by`; a missing label is `None`.
    pub group: Vec<Option<String>>,
    /// The dots of the group. Never empty.
    pub dots: Vec<Dot>,
}

/// Merges partial results into one list, sorted by group. The order of the parts does not matter.
pub fn merge_heatmaps(parts: impl IntoIterator<Item = Vec<HeatmapDots>>) -> Vec<HeatmapDots> {
    let mut groups: BTreeMap<Vec<Option<String>>, Vec<Dot>> = BTreeMap::new();
    for part in parts.into_iter().flatten() {
        groups.entry(part.group).or_default().extend(part.dots);
    }
    groups.into_iter().map(|(group, dots)| HeatmapDots { group, dots: sum_by_key(dots) }).collect()
}

/// Number of dots in a result.
pub fn count_dots(parts: &[HeatmapDots]) -> usize {
    parts.iter().map(|part| part.dots.len()).sum()
}

/// Sorts dots by key and sums those with equal keys.
fn sum_by_key(mut dots: Vec<Dot>) -> Vec<Dot> {
    // Each part is already sorted, and the stable sort merges such runs cheaply.
    dots.sort_by_key(|dot| dot.key);
    dots.dedup_by(|piece, dot| {
        let same = piece.key == dot.key;
        if same {
            dot.add(piece);
        }
        same
    });
    dots
}

#[cfg(test)]
mod tests {
    use super::*;

    fn dots(group: &str, dots: &[(i64, u8, i64, &str)]) -> HeatmapDots {
        let dot = |&(at, id, value, pod): &(i64, u8, i64, &str)| Dot {
            key: DotKey { time: TimestampNs(at), profile_id: ProfileId([id; 16]), span_id: 0, trace_id: [0; 16] },
            value,
            labels: Labels::from_pairs([("pod", pod), ("zone", "z")]),
        };
        HeatmapDots { group: vec![Some(group.to_owned())], dots: dots.iter().map(dot).collect() }
    }

    #[test]
    fn pieces_of_a_dot_add_up_in_any_order() {
        let parts = [
            vec![dots("b", &[(1, 1, 5, "p"), (3, 1, 7, "p")])],
            vec![dots("a", &[(1, 1, 2, "p")]), dots("b", &[(1, 1, 6, "q"), (1, 2, 9, "q")])],
            vec![dots("b", &[(2, 1, 1, "p"), (3, 1, -7, "p")])],
        ];
        let mut both = dots("b", &[(1, 1, 11, ""), (1, 2, 9, "q"), (2, 1, 1, "p"), (3, 1, 0, "p")]);
        both.dots[0].labels = Labels::from_pairs([("zone", "z")]);
        let expected = vec![dots("a", &[(1, 1, 2, "p")]), both];
        for order in [[0, 1, 2], [2, 1, 0], [1, 2, 0]] {
            assert_eq!(merge_heatmaps(order.map(|at| parts[at].clone())), expected);
        }
        let [first, second, third] = parts;
        let nested = merge_heatmaps([merge_heatmaps([third, first]), second]);
        assert_eq!(nested, expected);
        assert_eq!(count_dots(&nested), 5);
    }
}
