//! The call stacks of one environment over time. The period in which one version ran is called a *stage*. Each stage is divided into time
//! *slices*, whose stacks are read and compared.

use std::cell::LazyCell;
use std::collections::BTreeMap;

use flamelake_comparison::judge::anonymous::{BuildNames, has_positions, list_anonymous};
use flamelake_comparison::judge::call_paths::{CallPaths, CostColumn};
use flamelake_comparison::judge::contrast::{Contrast, ContrastPurpose, ContrastSide, PERIOD_COUNT};
use flamelake_comparison::judge::growth::AverageProcessUsage;
use flamelake_comparison::judge::kinds::CostHistory;
use flamelake_comparison::judge::subject::MeasuredResource;
use flamelake_model::{HOUR_MS, MINUTE_MS, TimeRange};

use super::builds::{Build, MatchedBuilds};
use super::fleet::{ProfileSelection, ReadCallTreeFn, ServiceUsageHistory, USAGE_HISTORY_STEP_MS};
use super::release::{VersionPeriod, find_predecessor};

/// The preferred length of each of the two periods that are compared: the baseline, and the time after a change. A release must run for at
/// least half of this time to pass.
pub(super) const SIDE_MS: i64 = HOUR_MS;
/// The number of time slices into which a day of profiles is divided, so that each slice lasts half an hour. A statistical test also uses
/// about this many earlier slices to learn how much costs normally vary. For long time ranges, the slices are made longer, so that there
/// are at most about four times this many.
const SLICES: usize = 48;
/// Maximum number of processes whose stacks are read individually, for each of the two periods that are compared.
const PROCESSES_MAX: usize = 4;
/// How much noise the start of one process adds to a comparison, expressed as running time. While a process warms up, the costs of its
/// functions are untypical. The comparison assumes that this affects about three minutes' worth of the process's samples.
const WARM_UP_ERROR_MS: f64 = 3.0 * MINUTE_MS as f64;

impl VersionPeriod {
    /// Divides the time in which this version ran, after its warm-up, into slices of about `slice_ms`.
    ///
    /// The first hour gets at least [`PERIOD_COUNT`] slices, because the regression test needs that many. This minimum does not apply to a
    /// version that was replaced less than half an hour after its warm-up. Such a version is tested together with the next one.
    fn cut(&self, slice_ms: i64, is_newest: bool) -> Vec<TimeRange> {
        let push_ms =
            (self.fleet.time_in(self.span()) / self.fleet.count_profiles_in(self.span()).max(1) as i64).max(1);
        let warm_ms = self.running_ms() - self.warm_up_ms;
        let head_ms = if warm_ms < SIDE_MS + USAGE_HISTORY_STEP_MS { warm_ms } else { SIDE_MS };
        let least = if is_newest || head_ms * 2 >= SIDE_MS { PERIOD_COUNT as i64 } else { 1 };
        let parts = [(0, head_ms, least), (head_ms, warm_ms - head_ms, 1)].into_iter().filter(|part| part.1 > 0);
        let cut = |(from_ms, length_ms, least): (i64, i64, i64)| {
            let count = (length_ms / slice_ms).max(least).min((length_ms + push_ms / 2) / push_ms).max(1);
            let edge = move |at: i64| self.warm_up_ms + from_ms + length_ms * at / count;
            (0..count).map(move |at| TimeRange::half_open(self.moment(edge(at)), self.moment(edge(at + 1) - 1) + 1))
        };
        parts.flat_map(cut).collect()
    }
}

/// The samples of one version of a service within one short time span. Regression checks compare these slices with each other.
#[derive(Debug)]
pub(super) struct Slice {
    pub(super) stage: usize,
    pub(super) span: TimeRange,
    pub(super) column: CostColumn,
    /// The total running time of all processes in the slice.
    process_ms: i64,
}

/// Returns the span from the start of the first slice to the end of the last.
pub(super) fn span_of(slices: &[&Slice]) -> TimeRange {
    slices.iter().map(|slice| slice.span).reduce(TimeRange::join).unwrap_or_default()
}

pub(super) fn add_up(slices: &[&Slice]) -> CostColumn {
    CostColumn::sum(slices.iter().map(|slice| &slice.column))
}

/// The costs of one environment over time, divided into time slices. All slices count their samples on the same set of call paths, so that
/// they can be compared.
pub(super) struct Timeline<'a> {
    pub(super) subject: MeasuredResource,
    /// The name of the environment.
    pub(super) name: String,
    pub(super) fleet: ServiceUsageHistory,
    pub(super) stages: Vec<VersionPeriod>,
    /// The time slices, sorted by stage (the period in which one version ran) and then by time. Slices without samples are left out.
    pub(super) slices: Vec<Slice>,
    pub(super) call_paths: CallPaths,
    /// The names of the anonymous functions in each version.
    anonymous_names: BTreeMap<String, BuildNames>,
    stacks: ReadCallTreeFn<'a>,
}

impl<'a> Timeline<'a> {
    /// Builds the timeline of the processes in `fleet` by reading their stacks for each time slice. Returns `None` if they have no
    /// profiles.
    ///
    /// All slices count their samples on the same call paths. Those paths are chosen from the stacks of the whole time range, and from
    /// those of the newest version's last three hours. `known` are the builds with which known regressions are measured.
    pub(super) fn read(
        subject: MeasuredResource,
        name: String,
        fleet: ServiceUsageHistory,
        known: Vec<Build>,
        stacks: ReadCallTreeFn<'a>,
    ) -> Option<Self> {
        let stages = VersionPeriod::list(&fleet);
        let parts = [
            fleet.select_profiles_in(fleet.span()?),
            stages.last().map(|stage| stage.fleet.select_profiles_in(stage.span().truncate_to_last_ms(3 * SIDE_MS)))?,
        ];
        let trees = parts.each_ref().map(stacks);
        let mut builds = MatchedBuilds::default();
        let anonymous = list_anonymous(&trees[0]);
        // Numbers change only from one version to another, so most services need no further queries.
        let has_other_version = stages.len() > 1 || known.iter().any(|build| build.version != stages[0].version);
        if has_positions(&anonymous) || (has_other_version && !anonymous.is_empty()) {
            let earlier = known.into_iter().filter(|build| build.span.from_ms < parts[0].span.from_ms);
            let current = stages.iter().map(|stage| Build { span: stage.span(), version: stage.version.clone() });
            builds = MatchedBuilds::read(earlier.chain(current).collect(), &fleet, stacks);
        }
        let call_paths = CallPaths::new(subject.usual_sample(), trees.each_ref(), builds.functions);
        drop(trees);
        let even_ms = stages.iter().map(VersionPeriod::running_ms).sum::<i64>() / SLICES as i64;
        let slice_ms = (2 * even_ms).clamp(1, SIDE_MS / 2).max(even_ms / 4);
        let mut slices = Vec::new();
        for (at, stage) in stages.iter().enumerate() {
            let slice = |span| Slice {
                stage: at,
                span,
                process_ms: stage.fleet.time_in(span),
                column: call_paths.map_tree(&stacks(&stage.fleet.select_profiles_in(span))),
            };
            slices.extend(stage.cut(slice_ms, at + 1 == stages.len()).into_iter().map(slice));
        }
        slices.retain(|slice| slice.column.total() > 0.0);
        Some(Self {
            subject,
            name,
            fleet,
            stages,
            slices,
            call_paths,
            anonymous_names: builds.names_by_version,
            stacks,
        })
    }

    pub(super) fn read_column(&self, part: &ProfileSelection) -> CostColumn {
        self.call_paths.map_tree(&(self.stacks)(part))
    }

    pub(super) fn slices_of_stage(&self, stage: usize) -> Vec<&Slice> {
        self.slices.iter().filter(|slice| slice.stage == stage).collect()
    }

    /// Selects the profiles of one version within the time that its entries in `slices` cover. `stage` is the index in `stages` of the
    /// period in which that version ran.
    pub(super) fn part(&self, stage: usize, slices: &[&Slice]) -> ProfileSelection {
        let own: Vec<&Slice> = slices.iter().copied().filter(|slice| slice.stage == stage).collect();
        self.stages[stage].fleet.select_profiles_in(span_of(&own))
    }

    /// Finds the version that a release replaced, among those that have samples. `stage` and the result are indexes into `stages`.
    pub(super) fn find_predecessor(&self, stage: usize) -> Option<usize> {
        let since_ms = self.stages[stage].span().from_ms;
        let has_samples =
            |earlier: usize| self.slices.iter().any(|slice| slice.stage == earlier && slice.span.from_ms < since_ms);
        find_predecessor(&self.stages, stage, has_samples)
    }

    /// Returns the name that a function of `call_paths` has in the profiles of a stage. It differs if an anonymous function has moved.
    pub(super) fn name_in_stage(&self, function: &str, stage: usize) -> String {
        let names = self.anonymous_names.get(&self.stages[stage].version);
        let name = names.and_then(|names| self.call_paths.find_name_among(function, names));
        name.map_or(function, String::as_str).to_owned()
    }

    /// Collects the newest time slices up to `until_ms`. A statistical test learns from them how much costs normally vary.
    ///
    /// Only slices that ran the same code may be compared with each other. So the slices are split into separate sequences wherever the
    /// version changes. They are also split at the times in `cuts_ms`, at which known regressions began.
    pub(super) fn history(&self, until_ms: i64, cuts_ms: &[i64]) -> CostHistory<'_> {
        let is_whole =
            |slice: &&Slice| slice.span.until_ms <= until_ms && !cuts_ms.iter().any(|cut| slice.span.contains_ms(*cut));
        let slices: Vec<&Slice> = self.slices.iter().filter(is_whole).collect();
        let code = |slice: &Slice| (slice.stage, cuts_ms.iter().filter(|cut| **cut < slice.span.from_ms).count());
        let mut freedom = 0;
        CostHistory::from_runs(slices.chunk_by(|left, right| code(left) == code(right)).rev().map_while(|run| {
            // `run` is a sequence of slices with the same code. Variation is measured only within such a sequence, so n slices give n − 1
            // independent differences (degrees of freedom). Stop once `SLICES` differences have been collected.
            let count = (freedom < SLICES).then(|| run.len().min(SLICES - freedom + 1))?;
            freedom += count - 1;
            Some(run.iter().rev().take(count).map(|slice| (&slice.column, slice.process_ms)).collect())
        }))
    }

    /// Collects the first day's time slices, from which the test for slow growth learns how much costs normally vary.
    ///
    /// The day is split into four periods of six hours, and slices are compared only within a period. Over a longer time, the slow growth
    /// would show in these slices too. The test would learn it as a normal change in traffic, and would not report it.
    pub(super) fn history_for_drift(&self) -> CostHistory<'_> {
        let from_ms = self.slices.first().map_or(0, |slice| slice.span.from_ms);
        self.history(from_ms + 24 * HOUR_MS, &[6, 12, 18].map(|hours| from_ms + hours * HOUR_MS))
    }

    /// Prepares the statistical comparison of the baseline's time slices, `sides[0]`, with the later slices in `sides[1]`. Neither list may
    /// be empty.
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
        let mut usage = AverageProcessUsage::default();
        let mut starts = 0;
        let process_ms: i64 = slices.iter().map(|slice| slice.process_ms).sum();
        for Slice { stage, span, .. } in slices {
            let VersionPeriod { fleet, runs, .. } = &self.stages[*stage];
            let own = fleet.average_resource_usage_in(*span);
            usage.per_process += own.per_process / slices.len() as f64;
            usage.processes += own.processes / slices.len() as f64;
            // Count the processes that started in this slice, because their warm-up adds noise. Leave out those that started when no other
            // process of the version was running. That is how each run of a periodic job starts, and all its runs warm up alike.
            let is_late = |at_ms: &i64| span.contains_ms(*at_ms) && runs.iter().all(|run| run.from_ms != *at_ms);
            starts +=
                fleet.processes.iter().map(|process| process.observed_time_range().from_ms).filter(is_late).count();
        }
        let warm_up_variance = starts as f64 * (WARM_UP_ERROR_MS / process_ms.max(1) as f64).powi(2);
        let read = Box::new(move || self.read_processes(slices));
        let read_own_code = move || self.fleet.select_profiles_in(span_of(slices)).read_own_code(self.stacks);
        ContrastSide {
            warm_up_variance,
            processes: LazyCell::new(read),
            ..ContrastSide::new(&add_up(slices), usage, read_own_code)
        }
    }

    /// Reads the costs of a few individual processes, using the version that ran longest within `slices`. It chooses the oldest processes,
    /// which are the least likely to be warming up.
    fn read_processes(&self, slices: &[&Slice]) -> Vec<CostColumn> {
        let stages = slices.chunk_by(|left, right| left.stage == right.stage);
        let own = stages.max_by_key(|own| span_of(own).length_ms()).unwrap_or(slices);
        let fleet = &self.stages[own[0].stage].fleet;
        let span = span_of(own);
        let mut running: Vec<_> =
            fleet.processes.iter().filter(|process| process.time_in(span) * 3 >= span.length_ms()).collect();
        running.sort_by_key(|process| process.observed_time_range().from_ms);
        running.truncate(if running.len() > 1 { PROCESSES_MAX } else { 0 });
        let labels = fleet.distinguishing_label_names();
        let read = |process| self.read_column(&ProfileSelection::new(fleet.select(process, &labels), span));
        running.into_iter().map(read).filter(|column| column.total() > 0.0).collect()
    }
}
