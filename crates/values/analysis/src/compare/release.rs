//! Whether a comparison shows a regression, by the rules that releases get.

use serde::{Deserialize, Serialize};

use super::observations::{Observations, Subject};
use super::table::{Row, Table};
use super::verdicts::PROFILES_MIN;
use crate::finding::Verdict;
use crate::judge::call_paths::Column;
use crate::judge::contrast::{Bar, Contrast, Side};
use crate::judge::growth::Usage;
use crate::judge::kinds::History;
use crate::judge::subject::Subject as Watched;
use crate::reading::Measure;

/// A release is judged if each side has this many seconds, and the baseline twice as many with its history.
const RELEASE_SECONDS: f64 = 1800.0;

/// Returns the contrast of the sides, and whether it is as thorough as that of a release.
pub(super) fn prepare_contrast<'a>(
    sides: [&Observations; 2],
    table: &'a Table,
    subject: &Subject,
) -> (Contrast<'a>, bool) {
    let (readings, watched) =
        (sides.map(|side| side.reading.clone().unwrap_or_default()), subject.cost.unwrap_or(Watched::Cpu));
    let is_release = readings.iter().all(|reading| reading.seconds >= RELEASE_SECONDS)
        && subject.history_seconds.is_some_and(|seconds| seconds + readings[0].seconds >= 2.0 * RELEASE_SECONDS);
    let slices: Vec<_> = table.columns_of(Row::History).chain(table.columns_of(Row::Slice(0))).collect();
    let mut history = History::default();
    // The first slice may be a warm-up, in which nothing moves together.
    history.add_run(slices.iter().copied().skip(usize::from(slices.len() > PROFILES_MIN)));
    let side = |side: usize| {
        let per_process = match &readings[side] {
            reading if reading.measure == Measure::Rate => reading.per_process / watched.to_rate(1.0).0,
            reading => reading.sum as f64 / reading.profiles.max(1) as f64,
        };
        let usage = Usage { per_process, processes: readings[side].processes.max(1.0) };
        let processes = move || table.columns_of(Row::Process(side)).map(|it| it.0.clone()).collect();
        Side::new(table.columns[side].clone(), usage, 0.0, processes)
    };
    let after: Vec<&Column> = table.columns_of(Row::Slice(1)).map(|it| it.0).collect();
    let bar = if is_release { Bar::RELEASE } else { Bar::SIDES };
    (Contrast::new(&table.call_paths, watched, [side(0), side(1)], &after, history, bar), is_release)
}

/// What the history of a service says about two of its versions.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(default)]
pub struct ReleaseJudgement {
    /// `pass` or `fail`.
    pub verdict: Verdict,
    /// The function that best explains the regression. Empty after a pass.
    pub function: String,
    /// What it costs, as the rest of a sentence that begins with the function.
    pub detail: String,
    /// Its additional cost as a fraction of what the candidate would cost without it.
    pub growth: f64,
    /// The functions of the comparison whose growth is only moved cost, or another mix of work. They do not fail a gate.
    pub explained: Vec<String>,
}

impl ReleaseJudgement {
    /// States the verdict in a sentence. `quote` marks names as text.
    pub(super) fn summarise(&self, quote: impl Fn(&str) -> String) -> String {
        match (self.verdict, self.explained.first()) {
            (Verdict::Fail, _) => {
                format!("This is a regression: {} {}.", quote(&self.function), self.detail)
            }
            (_, Some(name)) => format!(
                "By the service's history, this is not a regression: the growth of {} is cost that moved there, or a kind of request that became more frequent.",
                quote(name)
            ),
            _ => "By the service's history, no function grew clearly enough to be a regression.".to_owned(),
        }
    }
}
