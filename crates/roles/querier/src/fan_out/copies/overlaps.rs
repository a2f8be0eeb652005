//! Works out where sources may hold the same profile, and which of their rows are copies. It sends no requests.

use std::collections::{BTreeMap, BTreeSet, HashSet};

use flamelake_model::row_origin::RowOrigin;
use flamelake_query_model::copies::{ListedRows, RowSpan, SeriesHash, ServiceHash};

/// Says that a source has rows of a service, or of one series.
#[derive(Clone, Copy, Debug)]
pub(super) struct Holding {
    /// The number of the source. A profile counts in the source with the lowest number that has it.
    pub(super) source: usize,
    pub(super) service: ServiceHash,
    pub(super) series: Option<SeriesHash>,
    pub(super) origin: RowOrigin,
}

/// Where sources may hold the same profile.
#[derive(Debug, Default, PartialEq, Eq)]
pub(super) struct Overlaps {
    /// In ascending order. The spans of one series do not overlap.
    pub(super) spans: Vec<RowSpan>,
    /// The sources that have rows there.
    pub(super) sources: BTreeSet<usize>,
    /// How far the times of two copies can differ.
    pub(super) margin_ms: i64,
}

/// Finds the overlaps between those pairs of sources that `is_compared` accepts.
pub(super) fn find_overlaps(mut holdings: Vec<Holding>, is_compared: impl Fn(usize, usize) -> bool) -> Overlaps {
    holdings.sort_unstable_by_key(|one| (one.service, one.series, one.origin.reach(), one.source));
    let mut found = Overlaps::default();
    for alike in holdings.chunk_by(|one, other| (one.service, one.series) == (other.service, other.series)) {
        for (at, earlier) in alike.iter().enumerate() {
            let until_ms = earlier.origin.reach().until_ms;
            for later in alike[at + 1..].iter().take_while(|later| later.origin.reach().from_ms < until_ms) {
                if earlier.source != later.source
                    && let Some(range) = earlier.origin.overlap(later.origin)
                    && is_compared(earlier.source, later.source)
                {
                    found.spans.push(RowSpan { service: later.service, series: later.series, range });
                    found.sources.extend([earlier.source, later.source]);
                    found.margin_ms = found.margin_ms.max(earlier.origin.margin_ms.min(later.origin.margin_ms));
                }
            }
        }
    }
    join_spans(&mut found.spans);
    found
}

/// Sorts the spans, and joins those that overlap.
fn join_spans(spans: &mut Vec<RowSpan>) {
    spans.sort_unstable();
    spans.dedup_by(|later, earlier| {
        let is_alike = (later.service, later.series) == (earlier.service, earlier.series);
        let joins = is_alike && later.range.from_ms <= earlier.range.until_ms;
        if joins {
            earlier.range = earlier.range.join(later.range);
        }
        joins
    });
}

/// Returns, for each source, its rows that a source with a lower number has too.
///
/// A row is a profile within one series. A delete can remove some series of a push, so two copies need not have the same series.
pub(super) fn find_copies(listed: BTreeMap<usize, Vec<ListedRows>>) -> BTreeMap<usize, Vec<ListedRows>> {
    let mut seen = HashSet::new();
    let mut copies = BTreeMap::new();
    for (source, all) in listed {
        let mut own = Vec::new();
        for &ListedRows { span, ref ids } in &all {
            let ids: Vec<_> = ids.iter().copied().filter(|id| seen.contains(&(span.series, *id))).collect();
            if !ids.is_empty() {
                own.push(ListedRows { span, ids });
            }
        }
        // Rows with the same id within one source are parts of one profile, so they are added only now.
        seen.extend(all.iter().flat_map(|rows| rows.ids.iter().map(|id| (rows.span.series, *id))));
        if !own.is_empty() {
            copies.insert(source, own);
        }
    }
    copies
}

#[cfg(test)]
mod tests {
    use flamelake_model::{ProfileId, TimeRange};

    use super::*;

    fn holding(source: usize, service: u32, from_ms: i64, until_ms: i64) -> Holding {
        let origin = RowOrigin::unknown(TimeRange::half_open(from_ms, until_ms));
        Holding { source, service: ServiceHash(service), series: None, origin }
    }

    fn rows(series: u64, ids: &[u8]) -> ListedRows {
        let span = RowSpan { service: ServiceHash(1), series: Some(SeriesHash(series)), range: TimeRange::default() };
        ListedRows { span, ids: ids.iter().map(|id| ProfileId([*id; 16])).collect() }
    }

    #[test]
    fn only_the_common_times_of_a_service_in_two_sources_overlap() {
        let long = holding(0, 1, 0, 100);
        let others = [holding(0, 1, 90, 95), holding(1, 1, 10, 20), holding(2, 1, 15, 30), holding(3, 1, 50, 60)];
        let apart = [holding(4, 1, 100, 200), holding(5, 2, 0, 100)];
        let found = find_overlaps([&[long][..], &others, &apart].concat(), |_, _| true);
        let ranges: Vec<_> = found.spans.iter().map(|span| (span.range.from_ms, span.range.until_ms)).collect();
        assert_eq!((ranges, found.sources), (vec![(10, 30), (50, 60)], BTreeSet::from([0, 1, 2, 3])));
    }

    #[test]
    fn each_row_stays_in_the_first_source_that_has_it() {
        let listed = BTreeMap::from([
            (0, vec![rows(1, &[1, 1]), rows(1, &[1])]),
            (1, vec![rows(1, &[1, 2]), rows(2, &[1])]),
            (2, vec![rows(1, &[1, 2, 3])]),
        ]);
        assert_eq!(find_copies(listed), BTreeMap::from([(1, vec![rows(1, &[1])]), (2, vec![rows(1, &[1, 2])])]));
    }
}
