//! `flamelake query series`: totals over time.

use std::time::Duration;

use flamelake_analysis::type_name::{is_state, unit_of};
use flamelake_client::query::QueryClient;
use flamelake_config::parse_duration;

use crate::arguments::canonical_label;
use crate::exit::Exit;
use crate::hints::explain_missing_label;
use crate::output::rows::Format;
use crate::output::series::{self, Grid, mean};
use crate::output::terminal::remark;
use crate::time::show_range;
use crate::view::View;

/// Default number of groups in a table.
const GROUPS: usize = 20;
/// Number of points if `--step` is not given. A narrow terminal gets fewer, down to `POINTS_MIN`.
const POINTS: usize = 60;
const POINTS_MIN: usize = 20;
/// Maximum width of a sparkline when the output is not a terminal.
const BARS: usize = 200;

pub(super) async fn show(
    view: &View,
    queries: &QueryClient,
    group_by: &[String],
    step: Option<&str>,
    limit: Option<usize>,
) -> anyhow::Result<()> {
    let group_by: Vec<String> = group_by.iter().map(|label| canonical_label(label)).collect();
    let found = view.profile_type(queries).await?;
    let profile_type = found.clone().unwrap_or_default();
    let unit = unit_of(&profile_type);
    let [start, end] = queries.range;
    // Leave room for the sum and the labels.
    let columns = view.screen.size.map_or(BARS, |(columns, _)| columns.saturating_sub(40).max(POINTS_MIN));
    let step = match step {
        Some(text) => parse_duration(text)
            .filter(|step| !step.is_zero())
            .ok_or_else(|| Exit::usage(format!("--step {text:?} is not a duration: write 15s or 1m")))?,
        None => Duration::from_millis((end - start).unsigned_abs().div_ceil(columns.min(POINTS) as u64).max(1000)),
    };
    let limit = limit.or((view.format == Format::Table).then_some(GROUPS));
    let is_state = is_state(&profile_type);
    // The server's limit keeps the groups with the largest sums, which are meaningless for states. Rank those here instead.
    let kept = limit.filter(|_| !is_state);
    let mut series = match found {
        Some(_) => queries.points(&profile_type, &group_by, step, kept, is_state).await?,
        None => Vec::new(),
    };
    if is_state {
        series.sort_by(|one, other| mean(other).total_cmp(&mean(one)));
        series.truncate(limit.unwrap_or(usize::MAX));
    }
    let grid = Grid { start, end, step_ms: (step.as_millis() as i64).max(1), columns };
    let head = if view.has_heading { view.head(queries, &profile_type) } else { show_range(queries.range) };
    let canvas = view.canvas(queries, &profile_type, &unit);
    let table = || series::series(&series, &grid, &head, is_state, &canvas);
    view.show(queries, &series::series_rows(&series), table).await?;
    let is_absent = |label: &&String| !series.iter().any(|one| one.labels.iter().any(|own| own.name == **label));
    for label in group_by.iter().filter(is_absent).filter(|_| !series.is_empty()) {
        remark(&format!("flamelake: {}", explain_missing_label(queries, label).await));
    }
    Ok(())
}
