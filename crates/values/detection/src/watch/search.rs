//! Searches each environment of a service for the moments at which a function became more expensive. For each moment, it identifies the
//! coinciding event, such as a release or a restart.
//!
//! The profiled time is divided into slices. At the boundaries between slices, the statistical test of [`Contrast`] compares the profiles
//! before and after. If a new version starts at that boundary, the test also decides whether the release passes.

use flamelake_comparison::judge::call_paths::CostColumn;
use flamelake_comparison::judge::call_paths::intersect;
use flamelake_comparison::judge::contrast::{Contrast, ContrastPurpose, DetectedRegression, PERIOD_COUNT};
use flamelake_comparison::judge::growth::{NoVerdictReason, UNSEEN_MAX, describe_doubt};
use flamelake_comparison::judge::subject::MeasuredResource;
use flamelake_model::{DAY_MS, HOUR_MS, MINUTE_MS, TimeRange};

use super::beside;
use super::fleet::{
    PAUSE_MS, ProfileSelection, ReadCallTreeFn, ServiceUsageHistory, USAGE_HISTORY_STEP_MS, WARM_UP_MS,
};
use super::regression::{DRIFT_SIDE_MS, Regression, RegressionCause, RegressionInEnvironment, RegressionOnset};
use super::requests::{RequestRateSeries, Requests};
use super::timeline::{SIDE_MS, Slice, Timeline, add_up, span_of};
use crate::fading::is_fading;

/// A growth has not begun with a release if the release's first minutes show less than this share of it.
const START_SHARE_MIN: f64 = 0.25;
/// That takes this many additional samples to be due in those minutes. With fewer, they could be missing by chance.
const START_SAMPLES_MIN: f64 = 50.0;
/// How far back profiles are read in order to learn how much a service's costs normally vary.
pub const REGRESSION_LOOKBACK_MS: i64 = DAY_MS;
/// How long a release must run, counted from its first profile, before it can pass the regression check. That is the warm-up time plus the
/// time that is compared.
pub const RELEASE_OBSERVATION_MIN_MS: i64 = WARM_UP_MS + SIDE_MS;
/// Only this many of the costliest environments are searched.
const ENVIRONMENTS_MAX: usize = 32;
/// The baseline of a comparison should have at least this many samples. If it has fewer, it is extended into the past, up to a length of
/// [`BASELINE_MAX_MS`].
const BASELINE_SAMPLES: f64 = 20_000.0;
const BASELINE_MAX_MS: i64 = 8 * HOUR_MS;

/// The result of checking a release in one environment.
#[derive(Clone, Copy, Debug, PartialEq)]
pub enum RolloutOutcome {
    /// No regression was found. The value is the smallest regression that the check would have detected, as a fraction of the service's
    /// cost.
    Pass(f64),
    /// The release caused the regression with this index in [`RegressionSearch::regressions`].
    Fail(usize),
    /// The release has no verdict, for the given reason.
    Open(NoVerdictReason),
}

/// The deployment of a version to one environment.
#[derive(Clone, Debug)]
pub struct Rollout {
    /// The value of the version label.
    pub version: String,
    /// The name of the environment.
    pub environment: String,
    /// When the version's first profile was taken in this environment.
    pub since_ms: i64,
    /// What this version was compared with, or `None` if no comparison took place. The string is the name of the previous version. The
    /// array selects the profiles of the previous version, and then those of this version.
    pub compared: Option<(String, [ProfileSelection; 2])>,
    /// The result of the check.
    pub outcome: RolloutOutcome,
    /// A one-sentence warning for a growth that is inconclusive: all the code that serves one kind of request costs more after the release.
    /// That code may be slower, or it may only receive more requests. Empty if no such growth was found, or if request counts are available
    /// to tell the two causes apart.
    pub doubt: String,
}

/// The inputs and results of searching one service for regressions.
#[derive(Debug)]
pub struct RegressionSearch {
    /// The measurement that is searched, such as CPU time.
    pub subject: MeasuredResource,
    /// The time span that is searched for regressions that did not come with a release. Its end is treated as the current time.
    pub span: TimeRange,
    /// The releases to check, as pairs of a version and an environment name.
    pub due: Vec<(String, String)>,
    /// If true, the check of a release that is still running waits for a full hour of profiles before the release can pass. If false, half
    /// an hour is enough.
    pub may_wait: bool,
    /// The service's request rates over time. Empty if no request counts are available.
    pub requests: Vec<RequestRateSeries>,
    /// Both input and output. Before the search, it holds the regressions that are already known. The search appends new ones, and records
    /// for every regression how it has developed in each environment.
    pub regressions: Vec<Regression>,
    /// The output of the search: the result of the regression check for each release in the field `due`. Releases without profiles are left
    /// out.
    pub rollouts: Vec<Rollout>,
}

impl RegressionSearch {
    /// Searches all environments of the service, and stores the results in `regressions` and `rollouts`. It handles one environment at a
    /// time, so that only that environment's stacks are in memory.
    pub fn scan_service(&mut self, service: &ServiceUsageHistory, read_call_tree: ReadCallTreeFn<'_>) {
        for (name, fleet) in service.split_by_environment().into_iter().take(ENVIRONMENTS_MAX) {
            let is_due =
                self.span.length_ms() > 0 || !self.regressions.is_empty() || self.due.iter().any(|due| due.1 == name);
            let known = self.regressions.iter().flat_map(Regression::list_builds).collect();
            let read = is_due.then(|| Timeline::read(self.subject, name, fleet, known, read_call_tree));
            let Some(timeline) = &read.flatten() else { continue };
            let requests = Requests::new(&self.requests, &timeline.fleet, service);
            let courses =
                self.regressions.iter().map(|known| known.follow(timeline, &requests, None, known.since_ms)).collect();
            let cuts_ms = self.regressions.iter().map(|regression| regression.since_ms).collect();
            let mut scan = Scan { search: self, timeline, requests, courses, cuts_ms };
            for stage in 0..timeline.stages.len() {
                scan.judge_release(stage);
                scan.find_steps(stage);
            }
            scan.find_drift();
            let courses = scan.courses;
            for (regression, recovery_status) in self.regressions.iter_mut().zip(courses) {
                regression.courses.extend(recovery_status);
            }
        }
    }
}

/// The state of the search within one environment.
struct Scan<'a> {
    search: &'a mut RegressionSearch,
    timeline: &'a Timeline<'a>,
    requests: Requests,
    /// For each entry of [`RegressionSearch::regressions`], at the same index: until when it was visible in this environment, and what it
    /// cost here.
    courses: Vec<Option<RegressionInEnvironment>>,
    /// The start times of known regressions. The baseline of a comparison never extends across one of these times, because it would mix
    /// costs from before and after.
    cuts_ms: Vec<i64>,
}

impl<'a> Scan<'a> {
    fn judge_release(&mut self, stage: usize) {
        let own = &self.timeline.stages[stage];
        let version = own.version.clone();
        let environment = self.timeline.name.clone();
        let is_same = |rollout: &Rollout| rollout.version == version && rollout.environment == environment;
        // A version that returns after a rollback keeps its earlier result. The exception is a version whose first deployment was too short
        // to be checked: discard that result, and check the new attempt.
        self.search
            .rollouts
            .retain(|rollout| !is_same(rollout) || rollout.outcome != RolloutOutcome::Open(NoVerdictReason::TooShort));
        let is_due = self.search.due.iter().any(|due| due.0 == version && due.1 == environment);
        if !is_due || self.search.rollouts.iter().any(is_same) {
            return;
        }
        let since_ms = own.span().from_ms;
        let outcome = RolloutOutcome::Open(NoVerdictReason::TooYoung);
        let mut rollout = Rollout { version, environment, since_ms, compared: None, outcome, doubt: String::new() };
        rollout.outcome = self.try_release(stage, &mut rollout).unwrap_or_else(RolloutOutcome::Open);
        self.search.rollouts.push(rollout);
    }

    /// Checks whether there is enough data for a release to pass. `after` holds the time slices since the release. Returns the reason if
    /// the data is not enough, for example because the release is too recent.
    fn find_obstacle(&self, stage: usize, after: &[&Slice]) -> Option<NoVerdictReason> {
        let Timeline { stages, slices, .. } = self.timeline;
        let now_ms = self.search.span.until_ms;
        let since_ms = stages[stage].span().from_ms;
        let last = after.last().map_or(stage, |slice| slice.stage);
        let is_running = stages[last].span().until_ms + PAUSE_MS > now_ms;
        let is_young = is_running && now_ms < since_ms + RELEASE_OBSERVATION_MIN_MS;
        match span_of(after).length_ms() * 2 < SIDE_MS {
            is_short if is_young && (is_short || self.search.may_wait) => Some(NoVerdictReason::TooYoung),
            true if after.is_empty() && is_running => Some(NoVerdictReason::TooFewSamples),
            true => Some(NoVerdictReason::TooShort),
            false => (since_ms - slices[0].span.from_ms < SIDE_MS).then_some(NoVerdictReason::TooLittleHistory),
        }
    }

    fn try_release(&mut self, stage: usize, rollout: &mut Rollout) -> Result<RolloutOutcome, NoVerdictReason> {
        let timeline = self.timeline;
        let since_ms = rollout.since_ms;
        let after = self.choose_candidate(stage);
        let previous = timeline.find_predecessor(stage).ok_or(NoVerdictReason::NoPredecessor)?;
        // A release can fail the regression check after a few minutes, even though it has too few profiles to pass yet. Such an early check
        // reports only larger regressions.
        let span = span_of(&after);
        let obstacle = self.find_obstacle(stage, &after);
        if let Some(obstacle) = obstacle.filter(|_| after.len() < PERIOD_COUNT || span.length_ms() * 2 < WARM_UP_MS) {
            return Err(obstacle);
        }
        // Check whether the old version keeps running beside the new one, as in a canary deployment. Both then serve the same mix of
        // requests, so the old version's current profiles are the best baseline. Require at least a quarter of the old version's earlier
        // process count, so that a few leftover pods do not qualify.
        let old = &timeline.stages[previous];
        let new = &timeline.stages[stage];
        let is_beside = old.span().until_ms + USAGE_HISTORY_STEP_MS / 2 >= span.until_ms
            && old.fleet.time_in(span) * 4
                >= old.fleet.time_in(TimeRange::half_open(since_ms - span.length_ms(), since_ms));
        let before = self.choose_baseline(previous, if is_beside { span.until_ms } else { since_ms });
        let sides = [&before[..], &after];
        let until_ms = span_of(&before).until_ms;
        let is_early = obstacle.is_some();
        let is_close = span.from_ms - until_ms < BASELINE_MAX_MS;
        let occasion = ContrastPurpose::Release { is_early, is_close, is_beside };
        let contrast = timeline.prepare(sides, timeline.history(until_ms, &self.cuts_ms), occasion);
        let judged = contrast.judge().map_err(|own| obstacle.unwrap_or(own))?;
        let judged = judged.filter(|judged| self.began_and_stays(&contrast, &judged.measured, &after));
        let mut found = judged.and_then(|judged| self.blame_release(&contrast, judged, sides));
        // No single function stood out, but all code may have become slower by the same factor. To detect that, compare the total cost with
        // that of old processes that are still running, or check the cost per request.
        if found.is_none() && !is_early {
            let growth = is_beside.then(|| beside::compare_processes([&old.fleet, &new.fleet], since_ms, span));
            let of_all = |growth| {
                self.describe(
                    DetectedRegression { growth, ..DetectedRegression::default() },
                    sides,
                    RegressionCause::Release,
                )
            };
            found = growth.flatten().map(of_all).or_else(|| self.compare_requests(sides, RegressionCause::Release));
        }
        // An earlier search may have found from request counts that this release is slower. If those counts are now unavailable, this
        // search cannot confirm it, so keep the earlier verdict and fail the release.
        let is_counted = |known: &Regression| {
            (known.onset.cause, &known.versions[1]) == (RegressionCause::Release, &new.version)
                && known.onset.per_request.contains_key(&timeline.name)
                && self.requests.cost_in(span).is_none()
        };
        let outcome = match (found, obstacle) {
            (None, _) if let Some(at) = self.search.regressions.iter().position(is_counted) => RolloutOutcome::Fail(at),
            (Some(found), _) => RolloutOutcome::Fail(self.add(Regression { since_ms, ..found }, &before)),
            (None, Some(obstacle)) => return Err(obstacle),
            (None, None) if contrast.has_unexplained_growth() => {
                RolloutOutcome::Open(NoVerdictReason::UnexplainedGrowth)
            }
            (None, None) => RolloutOutcome::Pass(
                contrast
                    .estimate_detectable_growth()
                    .filter(|unseen| *unseen <= UNSEEN_MAX)
                    .ok_or(NoVerdictReason::TooNoisy)?,
            ),
        };
        if let Some((function, growth)) = contrast.find_doubt().filter(|_| self.requests.cost_in(span).is_none()) {
            rollout.doubt = describe_doubt(function, growth.actual / growth.expected - 1.0);
        }
        rollout.compared =
            Some((old.version.clone(), [timeline.part(previous, &before), timeline.part(stage, &after)]));
        Ok(outcome)
    }

    /// Returns the time slices in which a release is tested: the first hour of its stage (the period in which its version ran). If the
    /// stage is short, slices of the following versions are added, because they contain the release's code too.
    fn choose_candidate(&self, stage: usize) -> Vec<&'a Slice> {
        let mut slices = Vec::new();
        let mut last = stage;
        for slice in self.timeline.slices.iter().filter(|slice| slice.stage >= stage) {
            let length_ms = span_of(&slices).length_ms();
            let stages = &self.timeline.stages;
            let is_successor = || {
                stages[..stage].iter().all(|old| old.version != stages[slice.stage].version)
                    && self.timeline.find_predecessor(slice.stage) == Some(last)
            };
            if length_ms >= SIDE_MS && slices.len() >= PERIOD_COUNT
                || slice.stage != last && (length_ms * 2 >= SIDE_MS || !is_successor())
            {
                break;
            }
            last = slice.stage;
            slices.push(slice);
        }
        slices
    }

    /// Returns the time slices that serve as the baseline of a comparison. They cover the last hour before `until_ms` within `stage`, the
    /// period in which one version ran. More time is used if that hour has few samples. If that version ran only briefly, slices of earlier
    /// versions are added.
    fn choose_baseline(&self, stage: usize, until_ms: i64) -> Vec<&'a Slice> {
        let cut_ms = self
            .cuts_ms
            .iter()
            .copied()
            .filter(|cut| *cut < until_ms - USAGE_HISTORY_STEP_MS / 2)
            .max()
            .unwrap_or(i64::MIN);
        let mut slices = Vec::new();
        let mut samples = 0.0;
        let mut next = Some(stage);
        while let Some(stage) = next.filter(|_| span_of(&slices).length_ms() * 2 < SIDE_MS) {
            for slice in
                self.timeline.slices_of_stage(stage).into_iter().rev().filter(|slice| slice.span.from_ms < until_ms)
            {
                let length_ms = span_of(&slices).length_ms();
                if length_ms >= if samples < BASELINE_SAMPLES { BASELINE_MAX_MS } else { SIDE_MS }
                    || length_ms > 0 && slice.span.from_ms < cut_ms
                {
                    return slices;
                }
                samples += slice.column.total();
                slices.insert(0, slice);
            }
            next = self.timeline.find_predecessor(stage);
        }
        slices
    }

    /// Whether the growth of `function` in the slices `after` a release was there from the start, and is not fading.
    fn began_and_stays(&self, contrast: &Contrast<'_>, function: &str, after: &[&Slice]) -> bool {
        let excess_share =
            |column: &CostColumn| contrast.measure(function, column).actual_minus_expected() / column.total().max(1.0);
        let shares: Vec<_> = after.iter().map(|slice| excess_share(&slice.column)).collect();
        let slice_minutes = span_of(after).length_ms() as f64 / (after.len() as i64 * MINUTE_MS) as f64;

        // The first half of the warm-up is too busy to show the absence of a cost.
        let stage = &self.timeline.stages[after[0].stage];
        let first_minutes = TimeRange::half_open(stage.moment(stage.warm_up_ms / 2), stage.moment(stage.warm_up_ms));
        let start = self.timeline.read_column(&stage.fleet.select_profiles_in(first_minutes));
        let at_start = contrast.measure(function, &start);
        let due = excess_share(&add_up(after)) * start.total();
        // A small growth can hide in the noise of these few minutes.
        let is_large = due >= at_start.expected.max(START_SAMPLES_MIN);
        let came_later = is_large && at_start.actual_minus_expected() < START_SHARE_MIN * due;
        !came_later && !is_fading(&shares, slice_minutes)
    }

    /// Decides whether the release under test caused a detected growth in cost, and returns the regression if so.
    ///
    /// The compared periods, before and after the release, can each include several short-lived versions. So the released version itself
    /// must show at least half of the growth. The result also lists the versions just before or after it that may be the cause instead.
    fn blame_release(
        &self,
        contrast: &Contrast<'_>,
        judged: DetectedRegression,
        sides: [&[&Slice]; 2],
    ) -> Option<Regression> {
        let [before, after] =
            sides.map(|side| side.chunk_by(|left, right| left.stage == right.stage).collect::<Vec<_>>());
        let rise = |slices: &[&Slice]| contrast.measure(&judged.measured, &add_up(slices)).rise();
        let full = rise(after[after.len() - 1]);
        let previous = before[before.len() - 1];
        let part = rise(after[0]) / full;
        let doubtful = [(rise(previous) > full / 4.0).then_some(&previous), after.get(1).filter(|_| part < 0.75)];
        let mut found = self.describe(judged, sides, RegressionCause::Release);
        found.onset.other_versions =
            doubtful.iter().flatten().map(|own| self.timeline.stages[own[0].stage].version.clone()).collect();
        (part >= 0.5).then_some(found)
    }

    /// Searches the period in which one version ran (`stage`) for sudden increases in cost that did not come with a release. It tries each
    /// time slice of that period as the start of an increase.
    fn find_steps(&mut self, stage: usize) {
        let timeline = self.timeline;
        let slices = self.timeline.slices_of_stage(stage);
        for (at, slice) in slices.iter().enumerate().skip(1) {
            let mut longer = (at + PERIOD_COUNT..slices.len()).map(|last| &slices[at + 1..=last]);
            let Some(after) = longer.find(|after| span_of(after).length_ms() >= SIDE_MS) else { break };
            if span_of(after).until_ms <= self.search.span.from_ms
                || slice.span.from_ms - timeline.slices[0].span.from_ms < REGRESSION_LOOKBACK_MS / 4
            {
                continue;
            }
            let mut before = self.choose_baseline(stage, slice.span.from_ms);
            before.retain(|slice| slice.stage == stage);
            let sides = [&before[..], after];
            let contrast =
                timeline.prepare(sides, timeline.history(slice.span.from_ms, &self.cuts_ms), ContrastPurpose::Step);
            let Ok(Some(judged)) = contrast.judge() else {
                if let Some(found) = self.compare_requests(sides, RegressionCause::Unknown) {
                    self.add(Regression { since_ms: after[0].span.from_ms, ..found }, &before);
                }
                continue;
            };
            // Rule out that the mix of requests changed, rather than the speed of the code. The test learns from its history which
            // functions serve the same requests, because their costs rise and fall together. Repeat it with a history that includes the
            // profiles after the change, so that it knows the new mix too. Only slower code is then still reported.
            let cuts_ms = [&self.cuts_ms[..], &[slice.span.from_ms, after[0].span.from_ms]].concat();
            let until_ms =
                (span_of(after).until_ms + SIDE_MS).max(timeline.slices[0].span.from_ms + REGRESSION_LOOKBACK_MS / 2);
            let again = timeline.prepare(sides, timeline.history(until_ms, &cuts_ms), ContrastPurpose::Step);
            if !matches!(again.judge(), Ok(Some(_))) {
                continue;
            }
            // Estimate when the change began within a time slice. For example, if a slice shows a third of the full growth, the change
            // began a third of the slice's length before its end.
            let share = |slices: &[&Slice]| {
                contrast.measure(&judged.measured, &add_up(slices)).actual_minus_expected() / add_up(slices).total()
            };
            let changed_ms = |slice: &Slice| {
                ((share(&[slice]) / share(&after[1..])).clamp(0.0, 1.0) * slice.span.length_ms() as f64) as i64
            };
            let since_ms = after[0].span.until_ms - changed_ms(after[0]) - changed_ms(slice);
            let restart_ms = timeline.fleet.find_replacement(slice.span.join(after[0].span));
            let (cause, since_ms) =
                restart_ms.map_or((RegressionCause::Unknown, since_ms), |at_ms| (RegressionCause::Restart, at_ms));
            self.add(Regression { since_ms, ..self.describe(judged, sides, cause) }, &before);
        }
    }

    /// Looks for a *drift*, a slow growth without a single start, by comparing the last hours of the profiles with the first. The growth
    /// must be gradual. To check that, the time is split into quarters, and each quarter must contribute less than 75 % of the growth.
    fn find_drift(&mut self) {
        let timeline = self.timeline;
        let all = span_of(&timeline.slices.iter().collect::<Vec<_>>());
        let stations = [0, 1, 2, 3, 4].map(|at| {
            let from_ms = all.from_ms + (all.length_ms() - DRIFT_SIDE_MS) * at / 4;
            let is_inside = |slice: &&Slice| {
                slice.span.intersection(TimeRange::half_open(from_ms, from_ms + DRIFT_SIDE_MS)).length_ms() > 0
            };
            timeline.slices.iter().filter(is_inside).collect::<Vec<_>>()
        });
        // With less than two days of profiles, the daily traffic cycle could be mistaken for a drift.
        if all.length_ms() < 2 * DAY_MS || self.search.span.length_ms() == 0 || stations.iter().any(Vec::is_empty) {
            return;
        }
        let sides = [&stations[0][..], &stations[4]];
        let history = timeline.history_for_drift();
        let contrast = timeline.prepare(sides, history, ContrastPurpose::Drift);
        let Ok(Some(judged)) = contrast.judge() else { return };
        let parts = stations
            .each_ref()
            .map(|own| contrast.measure(&judged.measured, &add_up(own)).rise() / judged.growth.rise());
        if parts.windows(2).all(|pair| (-0.25..0.75).contains(&(pair[1] - pair[0]))) {
            let since_ms = span_of(sides[0]).until_ms;
            self.add(Regression { since_ms, ..self.describe(judged, sides, RegressionCause::Drift) }, sides[0]);
        }
    }

    /// Uses request counts to check whether the total cost per request grew. This detects a uniform slowdown of all code, which a
    /// comparison between functions cannot show.
    fn compare_requests(&self, sides: [&[&Slice]; 2], cause: RegressionCause) -> Option<Regression> {
        let (growth, usual) = self.requests.compare(sides, &self.timeline.slices)?;
        let found = self.describe(DetectedRegression { growth, ..DetectedRegression::default() }, sides, cause);
        let per_request = [(self.timeline.name.clone(), usual)].into();
        Some(Regression { onset: RegressionOnset { per_request, ..found.onset }, ..found })
    }

    fn describe(&self, judged: DetectedRegression, sides: [&[&Slice]; 2], cause: RegressionCause) -> Regression {
        let stages = [sides[0][sides[0].len() - 1].stage, sides[1][0].stage];
        let [function, measured] =
            [&judged.function, &judged.measured].map(|name| self.timeline.name_in_stage(name, stages[1]));
        let basis =
            if judged.measured.is_empty() { judged.basis } else { judged.basis.replace(&judged.measured, &measured) };
        let measured_function = if measured == function { String::new() } else { measured };
        let rise = judged.growth.rise();
        Regression {
            onset: RegressionOnset {
                cause,
                rise,
                measured_function,
                explanation: judged.explanation,
                ..RegressionOnset::default()
            },
            basis,
            courses: vec![RegressionInEnvironment {
                labels: self.timeline.fleet.labels_common_to_all_processes(),
                seen_ms: Some(span_of(sides[1]).until_ms),
                is_open: span_of(sides[1]).until_ms + SIDE_MS > self.search.span.until_ms,
                growth: judged.growth,
                affected: 0.0,
            }],
            function,
            others: judged.others,
            versions: stages.map(|stage| self.timeline.stages[stage].version.clone()),
            sides: [0, 1].map(|side| self.timeline.part(stages[side], sides[side])),
            ..Regression::default()
        }
    }

    /// Adds a regression, unless it is already known from an earlier search or another environment. Returns its index in
    /// [`RegressionSearch::regressions`].
    fn add(&mut self, mut new: Regression, baseline: &[&Slice]) -> usize {
        let of_contrast = new.courses.pop();
        let paths = |regression: &Regression| self.timeline.call_paths.find_paths(&regression.function);
        // Decide whether `new` is already known. Two regressions from releases are the same if they name the same version. A regression
        // without a release matches a known one in the same code. The known one must have begun at about the same time, or still have been
        // present when `new` began.
        let is_same = |(old, here): (&Regression, &Option<RegressionInEnvironment>)| {
            let lasts =
                old.courses.iter().chain(here).any(|recovery_status| recovery_status.seen_ms > Some(new.since_ms));
            let is_near = (old.since_ms - new.since_ms).abs() < SIDE_MS;
            let is_related = new.function.is_empty() || !intersect(&paths(old), &paths(&new)).is_empty();
            match (old.onset.cause, new.onset.cause) {
                (RegressionCause::Release, RegressionCause::Release) => old.versions[1] == new.versions[1],
                (_, RegressionCause::Release) => false,
                (_, cause) => {
                    is_related
                        && (is_near
                            || lasts && (cause == RegressionCause::Drift || old.since_ms < new.since_ms + DAY_MS))
                }
            }
        };
        let known = self.search.regressions.iter().zip(&self.courses).position(is_same);
        let at = known.unwrap_or(self.courses.len());
        let since_ms = new.since_ms;
        let cause = new.onset.cause;
        self.cuts_ms.push(since_ms);
        if known.is_none() {
            self.search.regressions.push(new);
            self.courses.push(None);
        } else if self.search.regressions[at].function.is_empty() {
            new.onset.per_request.append(&mut self.search.regressions[at].onset.per_request);
            self.search.regressions[at].onset.per_request = new.onset.per_request;
        }
        let regression = &mut self.search.regressions[at];
        if cause == RegressionCause::Release
            || cause == regression.onset.cause
                && self.courses[at].as_ref().is_none_or(|recovery_status| recovery_status.seen_ms.is_none())
        {
            regression.since_ms = regression.since_ms.min(since_ms);
            let recovery_status = regression.follow(self.timeline, &self.requests, Some(baseline), since_ms);
            self.courses[at] =
                recovery_status.filter(|recovery_status| recovery_status.seen_ms.is_some()).or(of_contrast);
        }
        at
    }
}
