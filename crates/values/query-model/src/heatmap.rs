//! Lists of dots, and how they are merged. A *dot* is one profile or span, with its time and value. If several partial results contribute
//! to a dot, their values are summed.
//!
//! A list suits a few dots, such as those of one trace. A heatmap [counts](crate::heatmap_cells) its dots instead.

use std::collections::BTreeMap;

use flamelake_model::{Labels, ProfileId, TimestampNs};

/// Maximum number of dots (individual profiles or spans) in one list.
pub const HEATMAP_DOTS_MAX: usize = 1_000_000;

/// Whether each dot of a heatmap represents a profile or a span.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub enum HeatmapDotKind {
    /// Each dot of the heatmap shows the total of one profile.
    Profile,
    /// A dot is the sum of one span's samples in the profiles that were taken at one time. It is placed at that time.
    Span,
}

/// Identifies one profile or span in a heatmap, among those with the same group-by label values. When partial results are merged, the
/// values of entries with equal keys are summed.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, PartialOrd, Ord)]
pub struct HeatmapProfileOrSpanKey {
    /// When the profile was taken.
    pub time: TimestampNs,
    /// The profile's id. All zero if the dot represents a span.
    pub profile_id: ProfileId,
    /// The span id, or 0 if the dot represents a profile. The id's hex text is decoded to 8 bytes, which are read as a little-endian
    /// number.
    pub span_id: u64,
    /// The 16 bytes of the trace id. All zero if there is no trace.
    pub trace_id: [u8; 16],
}

/// One profile or span in a heatmap.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct HeatmapDot {
    /// The time and the ids that identify this profile or span.
    pub key: HeatmapProfileOrSpanKey,
    /// The sum of the sample values of this profile or span. It wraps on overflow.
    pub value: i64,
    /// The labels that are the same in all series that contribute to this profile or span, except the group-by labels. Empty unless the
    /// query requests labels.
    pub labels: Labels,
}

impl HeatmapDot {
    /// Adds the value that another partial result has for the same profile or span.
    pub fn merge(&mut self, other: &Self) {
        self.value = self.value.wrapping_add(other.value);
        if self.labels != other.labels {
            self.labels = self.labels.intersection(&other.labels);
        }
    }
}

/// The profiles or spans of a heatmap that have one combination of group-by label values. They are sorted by key, and no key is repeated.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct HeatmapDotGroup {
    /// Values of the group-by labels, in the order of `group_by`; a missing label is `None`.
    pub group: Vec<Option<String>>,
    /// The dots of the group. Never empty.
    pub dots: Vec<HeatmapDot>,
}

/// Merges partial results into one list, sorted by group. The order of the parts does not matter.
pub(crate) fn merge_heatmaps(parts: impl IntoIterator<Item = Vec<HeatmapDotGroup>>) -> Vec<HeatmapDotGroup> {
    let mut groups: BTreeMap<Vec<Option<String>>, Vec<HeatmapDot>> = BTreeMap::new();
    for part in parts.into_iter().flatten() {
        groups.entry(part.group).or_default().extend(part.dots);
    }
    groups.into_iter().map(|(group, dots)| HeatmapDotGroup { group, dots: sum_by_key(dots) }).collect()
}

/// Counts the dots in a heatmap result. Each dot is one profile or span.
pub(crate) fn count_dots(parts: &[HeatmapDotGroup]) -> usize {
    parts.iter().map(|part| part.dots.len()).sum()
}

/// Sorts dots by key and sums those with equal keys.
pub(crate) fn sum_by_key(mut dots: Vec<HeatmapDot>) -> Vec<HeatmapDot> {
    // The dots of each partial result are already sorted, and the stable sort is fast on a concatenation of sorted lists.
    dots.sort_by_key(|dot| dot.key);
    dots.dedup_by(|piece, dot| {
        let same = piece.key == dot.key;
        if same {
            dot.merge(piece);
        }
        same
    });
    dots
}

#[cfg(test)]
mod tests {
    use super::*;

    fn dots(group: &str, dots: &[(i64, u8, i64, &str)]) -> HeatmapDotGroup {
        let dot = |&(at, id, value, pod): &(i64, u8, i64, &str)| HeatmapDot {
            key: HeatmapProfileOrSpanKey {
                time: TimestampNs(at),
                profile_id: ProfileId([id; 16]),
                span_id: 0,
                trace_id: [0; 16],
            },
            value,
            labels: Labels::from_pairs([("pod", pod), ("zone", "z")]),
        };
        HeatmapDotGroup { group: vec![Some(group.to_owned())], dots: dots.iter().map(dot).collect() }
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
