//! Draws time series as sparklines.

use std::fmt::Write as _;

use flamelake_api::types::v1::Series;
use flamelake_client::query::sum;
use serde_json::json;

use super::canvas::Canvas;
use super::rows::Rows;
use super::terminal::Screen;

const SPARKS: [char; 8] = ['▁', '▂', '▃', '▄', '▅', '▆', '▇', '█'];
const SPARKS_ASCII: [char; 8] = ['_', '.', ':', '-', '=', '+', '*', '#'];

/// The time steps of a series. Each point covers the step that ends at its timestamp.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Grid {
    pub(crate) start: i64,
    pub(crate) end: i64,
    pub(crate) step_ms: i64,
    /// Maximum number of bars in a sparkline.
    pub(crate) columns: usize,
}

impl Grid {
    fn steps(&self) -> usize {
        usize::try_from((self.end - self.start + self.step_ms - 1) / self.step_ms).unwrap_or(0).max(1)
    }

    /// Number of steps that share one bar. The bar shows the highest of their values.
    fn steps_per_bar(&self) -> usize {
        self.steps().div_ceil(self.columns.max(1))
    }

    fn bars(&self) -> usize {
        self.steps().div_ceil(self.steps_per_bar())
    }

    fn bar_of(&self, timestamp: i64) -> usize {
        let step = (timestamp - self.start - 1).max(0) / self.step_ms;
        usize::try_from(step).unwrap_or(0) / self.steps_per_bar()
    }
}

/// The mean of a series' points.
pub(crate) fn mean(series: &Series) -> f64 {
    sum(series) / series.points.len().max(1) as f64
}

/// Draws one line per series, with its sparkline, its sum (its mean for a state) and its labels. `head` is the heading.
pub(crate) fn series(series: &[Series], grid: &Grid, head: &str, is_state: bool, canvas: &Canvas<'_>) -> String {
    if series.is_empty() {
        return "no samples\n".to_owned();
    }
    let peak = series.iter().flat_map(|one| &one.points).map(|point| point.value).fold(0.0, f64::max);
    let of_step = Canvas { cpu_ms: canvas.cpu_ms.map(|_| grid.step_ms), ..*canvas };
    let mut out = format!("{head}, peak {}{}\n", canvas.value(peak), of_step.cores(peak));
    for one in series {
        let whole = if is_state { mean(one) } else { sum(one) };
        let labels: Vec<String> = one.labels.iter().map(|label| format!("{}={:?}", label.name, label.value)).collect();
        let labels = format!("{{{}}}", labels.join(", "));
        let labels = canvas.screen.fit_name(&labels, grid.bars() + 12);
        let _ = writeln!(out, "{} {:>9}  {labels}", spark(one, grid, peak, &canvas.screen), canvas.value(whole));
    }
    out
}

/// Returns one row per point, for JSON and CSV.
pub(crate) fn series_rows(series: &[Series]) -> Rows {
    let mut rows = Rows::new(&["timestamp_ms", "value", "labels"]);
    for one in series {
        let labels = one.labels.iter().map(|label| (label.name.clone(), json!(label.value)));
        let labels = serde_json::Value::Object(labels.collect());
        one.points.iter().for_each(|point| rows.push(vec![json!(point.timestamp), json!(point.value), labels.clone()]));
    }
    rows
}

fn spark(series: &Series, grid: &Grid, peak: f64, screen: &Screen) -> String {
    let mut columns = vec![None; grid.bars()];
    for point in &series.points {
        if let Some(column) = columns.get_mut(grid.bar_of(point.timestamp)) {
            *column = Some(column.map_or(point.value, |known: f64| known.max(point.value)));
        }
    }
    let sparks = if screen.has_unicode { SPARKS } else { SPARKS_ASCII };
    columns.into_iter().map(|value| value.map_or(' ', |value| sparks[level(value, peak)])).collect()
}

fn level(value: f64, peak: f64) -> usize {
    let level = if peak > 0.0 { (value / peak * (SPARKS.len() - 1) as f64).round() } else { 0.0 };
    (level.max(0.0) as usize).min(SPARKS.len() - 1)
}
