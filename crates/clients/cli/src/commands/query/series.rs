//! `flamelake query series`: rates, averages or sums over time.

use flamelake_client::query::QueryClient;
use flamelake_client::readings::{ProfileReportRequest, ProfileReportSection, TABLE_ROWS_MAX};
use flamelake_config::parse_duration;

use crate::arguments::canonical_label;
use crate::exit::ErrorWithExitCode;
use crate::hints::explain_missing_label;
use crate::output::rows::CliOutputFormat;
use crate::output::series::{series, series_rows};
use crate::output::terminal::print_to_stderr;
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
    let [start, end] = queries.range;
    // Leave room for the value and the labels.
    let columns = view.screen.size.map_or(BARS, |(columns, _)| columns.saturating_sub(40).max(POINTS_MIN));
    let step_ms = match step {
        Some(text) => {
            parse_duration(text).and_then(|step| i64::try_from(step.as_millis()).ok()).filter(|ms| *ms > 0).ok_or_else(
                || ErrorWithExitCode::usage_error(format!("--step {text:?} is not a duration: write 15s or 1m")),
            )?
        }
        None => (end - start).unsigned_abs().div_ceil(columns.min(POINTS) as u64 * 1000).max(1) as i64 * 1000,
    };
    let is_table = view.format == CliOutputFormat::Table;
    let request = ProfileReportRequest {
        group_by: group_by.clone(),
        step_ms: Some(step_ms),
        limit: Some(limit.unwrap_or(if is_table { GROUPS } else { TABLE_ROWS_MAX })),
        include: if is_table {
            vec![ProfileReportSection::Series]
        } else {
            vec![ProfileReportSection::Series, ProfileReportSection::Sums]
        },
        ..queries.new_cost_report_request()
    };
    let report = view.fetch_report(queries, &request).await?;
    let head = if view.has_heading {
        view.report_head(queries, &report)
    } else {
        show_range([report.from_ms, report.until_ms])
    };
    // Allow one extra column in the sparkline, because the range may not be aligned with the time buckets. For example, the 60 minutes from
    // 10:00:30 overlap 61 one-minute buckets.
    let table = || series(&report, columns + 1, &head, &view.screen);
    view.show_report(queries, &request, &report, &series_rows(&report), table).await?;
    let is_absent = |label: &&String| !report.groups.iter().any(|group| group.labels.contains_key(*label));
    for label in group_by.iter().filter(is_absent).filter(|_| report.total.profiles > 0) {
        print_to_stderr(&format!("flamelake: {}", explain_missing_label(queries, label).await));
    }
    Ok(())
}
