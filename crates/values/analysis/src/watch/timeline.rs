//! The stacks of one environment over time: each version's time is a stage, and each stage is cut into slices.

use std::cell::LazyCell;

use flamelake_model::{HOUR_MS, MINUTE_MS};

use super::fleet::{CELL_MS, Fleet, ProfileSelection, StackReader, TimeSpan, WARM_UP_MS};
use crate::judge::call_paths::{CallPaths, CostColumn};
use crate::judge::contrast::{Contrast, ContrastPurpose, ContrastSide, PERIOD_COUNT};
use crate::judge::growth::FleetUsage;
use crate::judge::kinds::CostHistory;
use crate::judge::subject::Subject;

/// The preferred length of each side of a comparison. A release needs at least half of this time to pass.
pub(super) const SIDE_MS: i64 = HOUR_MS;
/// The number of slices in a day, and in the history that a comparison uses. A timeline has at most about four times as
/// many.
const SLICES: usize = 48;
/// Only the newest stages are read, which limits the memory.
const STAGES_MAX: usize = 200;
/// Maximum number of individual processes that are read per side.
const PROCESSES_MAX: usize = 4;
/// The error that one starting process adds to a function's measured time, because the process behaves differently
/// while it warms up.
const WARM_UP_ERROR_MS: f64 = 3.0 * MINUTE_MS as f64;

/// The time in which one version ran, until another version started. A version that comes back begins a new stage.
#[derive(Debug)]
pub(super) struct Stage {
    pub(super) version: String,
    pub(super) fleet: Fleet,
    /// The spans in which the version had running processes. Ascending, and never empty. A periodic job has many.
    pub(super) runs: Vec<TimeSpan>,
    pub(super) warm_up_ms: i64,
}

impl Stage {
    /// Lists the stages of a fleet by their start.
    fn list(fleet: &Fleet) -> Vec<Self> {
        let versions = fleet.versions();
        let mut runs: Vec<(TimeSpan, &str)> =
            versions.iter().flat_map(|version| version.runs.iter().map(|run| (*run, &*version.name))).collect();
        runs.sort_unstable();
        let stage = |own: &[(TimeSpan, &str)]| {
            let runs: Vec<TimeSpan> = own.iter().map(|run| run.0).collect();
            let warm_up_ms = WARM_UP_MS.min(runs.iter().map(|run| run.length_ms()).sum::<i64>() / 3);
            Self { version: own[0].1.to_owned(), fleet: fleet.filter_by_version(own[0].1), runs, warm_up_ms }
        };
        let chunks: Vec<_> = runs.chunk_by(|left, right| left.1 == right.1).collect();
        chunks[chunks.len().saturating_sub(STAGES_MAX)..].iter().copied().map(stage).collect()
    }

    pub(super) fn span(&self) -> TimeSpan {
        self.runs[0].join(self.runs[self.runs.len() - 1])
    }

    fn running_ms(&self) -> i64 {
        self.runs.iter().map(|run| run.length_ms()).sum()
    }

    /// Returns the Unix time at which the stage had been running for `running_ms`, not counting pauses.
    fn moment(&self, mut running_ms: i64) -> i64 {
        for run in &self.runs {
            if running_ms < run.length_ms() {
                return run.from_ms + running_ms;
            }
            running_ms -= run.length_ms();
        }
        self.span().until_ms
    }

    /// Cuts the time after the warm-up into slices. The first hour gets at least one slice per period of a contrast. A short stage is
    /// exempt if a later stage follows, because they are judged together.
    fn cut(&self, slice_ms: i64, is_newest: bool) -> Vec<TimeSpan> {
        let push_ms = (self.fleet.time_in(self.span()) / self.fleet.count_pushes(self.span()).max(1) as i64).max(1);
        let warm_ms = self.running_ms() - self.warm_up_ms;
        let head_ms = if warm_ms < SIDE_MS + CELL_MS { warm_ms } else { SIDE_MS };
        let least = if is_newest || head_ms * 2 >= SIDE_MS { PERIOD_COUNT as i64 } else { 1 };
        let parts = [(0, head_ms, least), (head_ms, warm_ms - head_ms, 1)].into_iter().filter(|part| part.1 > 0);
        let cut = |(from_ms, length_ms, least): (i64, i64, i64)| {
            let count = (length_ms / slice_ms).max(least).min((length_ms + push_ms / 2) / push_ms).max(1);
            let edge = move |at: i64| self.warm_up_ms + from_ms + length_ms * at / count;
            (0..count).map(move |at| TimeSpan::new(self.moment(edge(at)), self.moment(edge(at + 1) - 1) + 1))
        };
        parts.flat_map(cut).collect()
    }
}

/// The samples of one stage within one time span.
#[derive(Debug)]
pub(super) struct Slice {
    pub(super) stage: usize,
    pub(super) span: TimeSpan,
    pub(super) column: CostColumn,
    /// The total running time of all processes in the slice.
    process_ms: i64,
}

/// Returns the span from the start of the first slice to the end of the last.
pub(super) fn span_of(slices: &[&Slice]) -> TimeSpan {
    slices.iter().map(|slice| slice.span).reduce(TimeSpan::join).unwrap_or_default()
}

pub(super) fn add_up(slices: &[&Slice]) -> CostColumn {
    CostColumn::sum(slices.iter().map(|slice| &slice.column))
}

/// All slices of one environment, as sample counts on one shared set of call paths.
pub(super) struct Timeline<'a> {
    pub(super) subject: Subject,
    /// The name of the environment.
    pub(super) name: String,
    pub(super) fleet: Fleet,
    pub(super) stages: Vec<Stage>,
    /// The slices, sorted by stage and then by time. Slices without samples are left out.
    pub(super) slices: Vec<Slice>,
    pub(super) call_paths: CallPaths,
    stacks: StackReader<'a>,
}

impl<'a> Timeline<'a> {
    /// Reads the timeline of a fleet, or returns `None` if it has no profiles. The call paths are chosen from the whole
    /// time and from the newest hours.
    pub(super) fn read(subject: Subject, name: String, fleet: Fleet, stacks: StackReader<'a>) -> Option<Self> {
        let stages = Stage::list(&fleet);
        let parts =
            [fleet.part(fleet.span()?), stages.last().map(|stage| stage.fleet.part(stage.span().last(3 * SIDE_MS)))?];
        let call_paths = CallPaths::new(subject.usual_sample(), parts.each_ref().map(stacks).each_ref());
        let even_ms = stages.iter().map(Stage::running_ms).sum::<i64>() / SLICES as i64;
        let slice_ms = (2 * even_ms).clamp(1, SIDE_MS / 2).max(even_ms / 4);
        let mut slices = Vec::new();
        for (at, stage) in stages.iter().enumerate() {
            let slice = |span| Slice {
                stage: at,
                span,
                process_ms: stage.fleet.time_in(span),
                column: call_paths.map_tree(&stacks(&stage.fleet.part(span))),
            };
            slices.extend(stage.cut(slice_ms, at + 1 == stages.len()).into_iter().map(slice));
        }
        slices.retain(|slice| slice.column.total() > 0.0);
        Some(Self { subject, name, fleet, stages, slices, call_paths, stacks })
    }

    pub(super) fn read_column(&self, part: &ProfileSelection) -> CostColumn {
        self.call_paths.map_tree(&(self.stacks)(part))
    }

    pub(super) fn slices_of_stage(&self, stage: usize) -> Vec<&Slice> {
        self.slices.iter().filter(|slice| slice.stage == stage).collect()
    }

    /// Selects the profiles of those `slices` that belong to `stage`.
    pub(super) fn part(&self, stage: usize, slices: &[&Slice]) -> ProfileSelection {
        let own: Vec<&Slice> = slices.iter().copied().filter(|slice| slice.stage == stage).collect();
        self.stages[stage].fleet.part(span_of(&own))
    }

    /// Returns the stage that had the most running processes when `stage` began, or else the stage that ended last.
    pub(super) fn find_predecessor(&self, stage: usize) -> Option<usize> {
        let since_ms = self.stages[stage].span().from_ms;
        let earlier = self.slices.iter().filter(|slice| slice.stage < stage && slice.span.from_ms < since_ms);
        let mut stages: Vec<usize> = earlier.map(|slice| slice.stage).collect();
        stages.dedup();
        stages.into_iter().max_by_key(|at| {
            let own = &self.stages[*at];
            let moment = TimeSpan::new(since_ms - MINUTE_MS, since_ms);
            (own.fleet.time_in(moment.within(own.span())), own.span().until_ms)
        })
    }

    /// Builds a history from the newest slices up to `until_ms`. Slices are never compared across stages, or across the
    /// known changes at `cuts_ms`.
    pub(super) fn history(&self, until_ms: i64, cuts_ms: &[i64]) -> CostHistory<'_> {
        let is_whole =
            |slice: &&Slice| slice.span.until_ms <= until_ms && !cuts_ms.iter().any(|cut| slice.span.contains(*cut));
        let slices: Vec<&Slice> = self.slices.iter().filter(is_whole).collect();
        let code = |slice: &Slice| (slice.stage, cuts_ms.iter().filter(|cut| **cut < slice.span.from_ms).count());
        let mut freedom = 0;
        CostHistory::from_runs(slices.chunk_by(|left, right| code(left) == code(right)).rev().map_while(|run| {
            // The first slice of a run serves only as a reference, so it adds no degree of freedom.
            let count = (freedom < SLICES).then(|| run.len().min(SLICES - freedom + 1))?;
            freedom += count - 1;
            Some(run.iter().rev().take(count).map(|slice| (&slice.column, slice.process_ms)).collect())
        }))
    }

    /// Builds a history from the first day. It is split into runs of six hours, so that slow growth is not mistaken for
    /// a separate kind of work.
    pub(super) fn history_for_drift(&self) -> CostHistory<'_> {
        let from_ms = self.slices.first().map_or(0, |slice| slice.span.from_ms);
        self.history(from_ms + 24 * HOUR_MS, &[6, 12, 18].map(|hours| from_ms + hours * HOUR_MS))
    }

    /// Prepares the contrast of two lists of slices, neither of which is empty.
    pub(super) fn prepare<'b>(
        &'b self,
        sides: [&'b [&'b Slice]; 2],
        history: CostHistory<'b>,
        why: ContrastPurpose,
    ) -> Contrast<'b> {
        let after: Vec<&CostColumn> = sides[1].iter().map(|slice| &slice.column).collect();
        let sides = sides.map(|slices| self.to_side(slices));
        Contrast::new(&self.call_paths, self.subject, sides, &after, history, why)
    }

    fn to_side<'b>(&'b self, slices: &'b [&'b Slice]) -> ContrastSide<'b> {
        let mut usage = FleetUsage::default();
        let mut starts = 0;
        let process_ms: i64 = slices.iter().map(|slice| slice.process_ms).sum();
        for Slice { stage, span, .. } in slices {
            let Stage { fleet, runs, .. } = &self.stages[*stage];
            let own = fleet.usage(*span);
            usage.per_process += own.per_process / slices.len() as f64;
            usage.processes += own.processes / slices.len() as f64;
            // Count only the processes that start in the middle of a run. Every run of a job warms up in the same way, which adds no noise.
            let is_late = |at_ms: &i64| span.contains(*at_ms) && runs.iter().all(|run| run.from_ms != *at_ms);
            starts += fleet.processes.iter().map(|process| process.span().from_ms).filter(is_late).count();
        }
        let warm_up_variance = starts as f64 * (WARM_UP_ERROR_MS / process_ms.max(1) as f64).powi(2);
        let read = Box::new(move || self.read_processes(slices));
        let read_own_code = move || self.fleet.part(span_of(slices)).read_own_code(self.stacks);
        ContrastSide {
            warm_up_variance,
            processes: LazyCell::new(read),
            ..ContrastSide::new(&add_up(slices), usage, read_own_code)
        }
    }

    /// Reads the oldest processes of the longest stage, which are the least likely to be warming up.
    fn read_processes(&self, slices: &[&Slice]) -> Vec<CostColumn> {
        let stages = slices.chunk_by(|left, right| left.stage == right.stage);
        let own = stages.max_by_key(|own| span_of(own).length_ms()).unwrap_or(slices);
        let fleet = &self.stages[own[0].stage].fleet;
        let span = span_of(own);
        let mut running: Vec<_> =
            fleet.processes.iter().filter(|process| process.time_in(span) * 3 >= span.length_ms()).collect();
        running.sort_by_key(|process| process.span().from_ms);
        running.truncate(if running.len() > 1 { PROCESSES_MAX } else { 0 });
        let labels = fleet.process_labels();
        let read = |process| self.read_column(&ProfileSelection::new(fleet.select(process, &labels), span));
        running.into_iter().map(read).filter(|column| column.total() > 0.0).collect()
    }
}
