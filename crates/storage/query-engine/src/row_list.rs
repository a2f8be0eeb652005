//! Lists the series and profile ids of a source, so that the querier can find the profiles that two sources hold (docs/design/copies.md).

use flamelake_model::TimeRange;
use flamelake_model::rows::ProfileRow;
use flamelake_query_model::copies::{ListedRows, RowSpan, SeriesHash, ServiceHash, SourceRows};
use flamelake_query_model::query::{Query, kind};
use flamelake_runtime::{boxed, yield_to_other_tasks};

use crate::select::{SERIES_PER_CALL, SeriesFilter};
use crate::{ProfileSource, ProfileSourceError};

#[boxed]
pub(crate) async fn list_rows(
    source: &dyn ProfileSource,
    query: &Query,
    kind: &kind::RowList,
) -> Result<Vec<SourceRows>, ProfileSourceError> {
    let filter = SeriesFilter::for_values(query);
    let mut rows = Vec::new();
    for partition in source.partitions().iter().filter(|partition| filter.may_match_partition(partition)) {
        let service = ServiceHash::new(&partition.service_name);
        let spans = find_equal(&kind.spans, service, |span| span.service);
        if spans.is_empty() {
            continue;
        }
        let entries = source.series(partition.part).await?;
        for (at, entry) in (0_u32..).zip(entries.iter()) {
            if (at as usize).is_multiple_of(SERIES_PER_CALL) {
                yield_to_other_tasks().await;
            }
            if !filter.has_type(entry) || entry.min_time > entry.max_time {
                continue;
            }
            let series = Some(SeriesHash::new(&entry.labels));
            let times = TimeRange::covering(entry.min_time, entry.max_time);
            let wanted = [None, series].map(|series| find_equal(spans, series, |span| span.series)).concat();
            for span in wanted.into_iter().filter(|span| span.range.intersects(times)) {
                let range = span.range.intersection(times);
                let mut ids = Vec::new();
                if kind.with_ids {
                    let mut add = |_: u32, rows: &[ProfileRow]| ids.extend(rows.iter().map(|row| row.id));
                    source.profiles(partition.part, &[at], range.start_ns(), range.end_ns(), &mut add).await?;
                    ids.sort_unstable();
                }
                rows.push(ListedRows { span: RowSpan { service, series, range }, ids });
            }
        }
    }
    rows.sort_unstable();
    Ok(if rows.is_empty() { Vec::new() } else { vec![SourceRows { source: source.name(), rows }] })
}

/// Returns the items with this key, from a list that is sorted by it.
pub(crate) fn find_equal<T, K: Ord>(sorted: &[T], wanted: K, key: impl Fn(&T) -> K) -> &[T] {
    let start = sorted.partition_point(|item| key(item) < wanted);
    let end = sorted.partition_point(|item| key(item) <= wanted);
    &sorted[start..end]
}
