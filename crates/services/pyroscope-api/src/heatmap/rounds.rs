//! Runs the queries of a heatmap (docs/design/queries.md#heatmaps-and-exemplars). One is enough, unless its result shows that there are too
//! many different values, or that several sources have spans of the same time.

use std::collections::BTreeMap;

use flamelake_model::{StatusError, TimeRange, TimestampNs};
use flamelake_query_frontend::QueryFrontend;
use flamelake_query_frontend::request::Request;
use flamelake_query_model::heatmap::HeatmapDotGroup;
use flamelake_query_model::heatmap_cells::{CellCounter, CellDetail, CellRules, HeatmapCounts};
use flamelake_query_model::merge::ResultSizeLimits;
use flamelake_query_model::query::{HeatmapCellsQuery, Query};
use flamelake_rpc::large_answers::run_blocking;

/// The number of dots that one query should list at most. It is below the limit of a process with little memory.
const LISTED_DOTS_MAX: u64 = 100_000;
/// How often shared times are added. Only pushes that arrive during the request bring further ones, so the search must end somewhere.
const SEARCHES_MAX: usize = 3;

/// The number of dots at each shared time.
type SharedTimes = BTreeMap<TimestampNs, u64>;

/// Counts all dots. The result has cells of values or of rows.
pub(crate) async fn count_dots(
    frontend: &QueryFrontend,
    request: &Request,
    mut query: HeatmapCellsQuery,
) -> Result<HeatmapCounts, StatusError> {
    let mut shared = SharedTimes::new();
    let mut searches = 0;
    loop {
        let counts = count_once(frontend, request, &query, &shared).await?;
        let found = find_shared_times(&counts);
        if !found.is_empty() && searches < SEARCHES_MAX {
            shared.extend(found);
            searches += 1;
        } else if counts.detail == CellDetail::Omitted && query.kind.rules.rows.is_none() && counts.values.is_some() {
            query.kind.rules.rows = counts.values;
        } else {
            // Profiles may have arrived since the rows were chosen.
            return Ok(HeatmapCounts { values: query.kind.rules.rows.or(counts.values), ..counts });
        }
    }
}

/// Counts the whole range, in as many queries as the dots at the shared times need.
async fn count_once(
    frontend: &QueryFrontend,
    request: &Request,
    query: &HeatmapCellsQuery,
    shared: &SharedTimes,
) -> Result<HeatmapCounts, StatusError> {
    if shared.is_empty() {
        return frontend.execute(request, Query::from(query.clone())).await;
    }
    let limits = ResultSizeLimits::for_memory_limit(flamelake_runtime::memory::memory_limit_bytes());
    let mut all = HeatmapCounts::new(&query.kind.rules);
    let mut charge = request.memory.reserve_nothing();
    for window in split_by_time(query, shared) {
        let part: HeatmapCounts = frontend.execute(request, Query::from(window)).await?;
        charge.resize_to_bytes(all.size().memory_bytes() + part.size().memory_bytes()).await;
        let rules = query.kind.rules.clone();
        let step_ms = query.kind.dots.step_ms;
        let add = move || {
            all.merge(count_listed_dots(part, &rules, step_ms));
            all
        };
        all = run_blocking(add).await?;
        all.size().check(&limits)?;
    }
    Ok(all)
}

/// Moves the listed dots into cells. They are complete, because the results of all sources have been merged.
fn count_listed_dots(mut counts: HeatmapCounts, rules: &CellRules, step_ms: i64) -> HeatmapCounts {
    let lists = counts
        .groups
        .iter_mut()
        .map(|counted| HeatmapDotGroup { group: counted.group.clone(), dots: std::mem::take(&mut counted.dots) });
    let listed = CellCounter::new(rules, step_ms).count_lists(lists.collect());
    counts.merge(listed);
    counts
}

/// A time that is shared within one group is listed for all groups, so the dots of all count.
fn find_shared_times(counts: &HeatmapCounts) -> SharedTimes {
    let times = || counts.groups.iter().flat_map(|group| &group.times);
    let mut shared: SharedTimes = times().filter(|it| it.is_shared).map(|it| (it.time, 0)).collect();
    for counted in times() {
        if let Some(dots) = shared.get_mut(&counted.time) {
            *dots += counted.dots;
        }
    }
    shared
}

/// Divides a query into consecutive ranges of time, each with its shared times.
fn split_by_time(query: &HeatmapCellsQuery, shared: &SharedTimes) -> Vec<HeatmapCellsQuery> {
    let (from, to) = Query::from(query.clone()).scan_time_range();
    let mut rest = TimeRange::covering(from, to);
    let mut windows = Vec::new();
    let mut add_window = |within: TimeRange, times: Vec<TimestampNs>| {
        let mut window = query.clone();
        window.filter.within = Some(within);
        window.kind.rules.shared_times = times;
        windows.push(window);
    };
    let mut times = Vec::<TimestampNs>::new();
    let mut listed = 0;
    for (&time, &dots) in shared {
        // Ranges are whole milliseconds.
        let time_ms = time.to_ms().0;
        if listed + dots > LISTED_DOTS_MAX && times.last().is_some_and(|last| last.to_ms().0 < time_ms) {
            add_window(TimeRange { until_ms: time_ms, ..rest }, std::mem::take(&mut times));
            rest.from_ms = time_ms;
            listed = 0;
        }
        times.push(time);
        listed += dots;
    }
    add_window(rest, times);
    windows
}
