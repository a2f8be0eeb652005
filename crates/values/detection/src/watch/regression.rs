//! Describes a regression, and tracks in which environments it is visible, until when, and what it costs on average. The code calls this
//! record for one environment the regression's *course*.

use std::collections::{BTreeMap, BTreeSet};

use flamelake_comparison::judge::contrast::{DEGREES_OF_FREEDOM_MIN, SAMPLES_MIN, SHOWN_FRACTION_MIN};
use flamelake_comparison::judge::controls::ExpectedCost;
use flamelake_comparison::judge::explanation::CostGrowthExplanation;
use flamelake_comparison::judge::growth::{CostGrowth, describe_indirect_growth, format_rate};
use flamelake_comparison::judge::kinds::learn_kinds;
use flamelake_comparison::judge::runtime_work::{COLLECTOR, LanguageRuntimeActivity};
use flamelake_comparison::judge::subject::MeasuredResource;
use flamelake_model::{DAY_MS, Labels, TimeRange};
use flamelake_readings::percent::format_percent;
use serde::{Deserialize, Serialize};

use super::builds::Build;
use super::fleet::ProfileSelection;
use super::requests::Requests;
use super::timeline::{SIDE_MS, Slice, Timeline, add_up, span_of};
use crate::finding::CostScope;

/// A drift is a slow, gradual growth in cost. To measure its size, the costs are averaged over this much time, both before the drift and at
/// its end.
pub(super) const DRIFT_SIDE_MS: i64 = 3 * SIDE_MS;
/// A release that accounts for less than this fraction of the service's cost is treated as a canary or a staging deployment.
const CANARY_PART: f64 = 0.25;

/// The event that coincides with the start of a regression.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum RegressionCause {
    /// A new version was deployed.
    #[default]
    Release,
    /// The processes were replaced without a change of the version label.
    Restart,
    /// The profiles show no event at that time.
    Unknown,
    /// The cost grew gradually, without a single start.
    Drift,
}

/// The details of how a regression began. They are stored with the finding that reports the regression, so that later checks can keep
/// measuring it.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(default)]
pub struct RegressionOnset {
    /// The event that coincides with the start of the regression.
    pub cause: RegressionCause,
    /// Other versions that may have caused the regression. They were released just before or just after the version that is reported as the
    /// cause.
    pub other_versions: Vec<String>,
    /// The relative size of the regression: the additional cost, divided by the mean of the costs before and after. For example, a doubling
    /// gives 2/3. It is 0 in findings that older Flamelake versions stored.
    pub rise: f64,
    /// The cost per request before the regression, keyed by environment name, in the unit of the profile type. It has only the environments
    /// in which the regression was detected from request counts.
    pub per_request: BTreeMap<String, f64>,
    /// The function in which the growth in cost was measured, if it differs from the function that is reported as the cause. It can be a
    /// library function, or a caller of the reported function. Empty if the two are the same.
    pub measured_function: String,
    /// The likely cause of the growth.
    pub explanation: CostGrowthExplanation,
}

/// A function that costs more than it did before, even after allowing for changes in traffic.
#[derive(Clone, Debug, Default)]
pub struct Regression {
    /// The function that is reported as the cause. Empty if all code became more expensive by about the same factor.
    pub function: String,
    /// The other functions whose cost also grew, apart from `function`.
    pub others: Vec<String>,
    /// The versions before and after the start of the regression.
    pub versions: [String; 2],
    /// The two sets of profiles that were compared: first the baseline without the regression, then the profiles with it.
    pub sides: [ProfileSelection; 2],
    /// When the regression first appeared in the profiles.
    pub since_ms: i64,
    /// A few sentences with the measurements that show the regression. Empty if all code became more expensive by about the same factor.
    pub basis: String,
    /// How the regression began.
    pub onset: RegressionOnset,
    /// How the regression has developed in each environment in which it could be measured, the costliest environment first.
    pub courses: Vec<RegressionInEnvironment>,
}

/// How a regression has developed in one environment.
#[derive(Clone, Debug, Default)]
pub struct RegressionInEnvironment {
    /// The labels that all processes of the environment share.
    pub labels: Labels,
    /// When the regression was last seen in this environment: the end of the last profiles that show it, in Unix milliseconds. `None` if it
    /// was never seen there.
    pub seen_ms: Option<i64>,
    /// Whether the regression is still present.
    pub is_open: bool,
    /// The actual and the expected cost, in the profile type's unit per second. Their difference is the size of the regression.
    pub(super) growth: CostGrowth,
    /// The total cost of the affected processes, in the profile type's unit per second.
    pub(super) affected: f64,
}

/// The size of a regression, in numbers and in words.
#[derive(Clone, Debug)]
pub struct RegressionImpact {
    /// The actual and the expected cost, in the profile type's unit per second. For a canary, both are projected to a full rollout.
    pub growth: CostGrowth,
    /// The two costs, formatted for the finding's row.
    pub change: String,
    /// A sentence that describes the regression.
    pub summary: String,
}

impl Regression {
    /// Whether the regression is still present in any environment.
    pub fn is_still_present(&self) -> bool {
        self.courses.iter().any(|recovery_status| recovery_status.is_open)
    }

    /// Returns the size of the regression, and a sentence that describes it. `service_cost_per_second` is the cost of the whole service.
    /// Both costs are in the profile type's unit per second.
    pub fn estimate_impact(&self, resource: MeasuredResource, service_cost_per_second: f64) -> RegressionImpact {
        let courses =
            || self.courses.iter().filter(|recovery_status| recovery_status.is_open == self.is_still_present());
        let part = courses().map(|recovery_status| recovery_status.affected).sum::<f64>() / service_cost_per_second;
        // A canary serves only a small part of the traffic, so scale its extra cost up to what a full rollout would cost.
        let is_projected =
            self.is_still_present() && self.onset.cause == RegressionCause::Release && 0.0 < part && part < CANARY_PART;
        let growth =
            courses().map(|recovery_status| recovery_status.growth).fold(CostGrowth::default(), CostGrowth::plus);
        let growth = if is_projected { growth.times(1.0 / part) } else { growth };
        let mut change = CostScope::AllPods.qualify(&resource.describe_change(growth.expected, growth.actual));
        let amount = CostScope::AllPods.qualify(&format_rate(resource, growth.actual_minus_expected()));
        let detail = match self.onset.measured_function.is_empty() {
            true => growth.describe(resource, &amount),
            false => describe_indirect_growth(&amount),
        };
        let mut text = match &*self.function {
            "" if !self.onset.per_request.is_empty() => format!("Per request, all code {detail}"),
            "" => format!("If old and new pods get the same traffic, all code {detail}"),
            function => format!("{function} {detail}"),
        };
        if is_projected {
            change += " once it runs everywhere";
            text += &format!(" once it runs everywhere (so far it has {} of the work)", format_percent(part));
        }
        if !self.onset.other_versions.is_empty() {
            text += &format!(", since this release or {}", self.onset.other_versions.join(" or "));
        }
        text += match self.onset.cause {
            RegressionCause::Release => "",
            RegressionCause::Restart => ", since its pods were replaced",
            RegressionCause::Unknown => ", without a release (a flag, a setting or other input?)",
            RegressionCause::Drift => ", after it grew little by little",
        };
        text += &self.onset.explanation.describe(&self.function, str::to_owned);
        RegressionImpact { growth, change, summary: text }
    }

    /// Finds out how long the regression lasted in one environment, and what it cost there. To do so, it measures each short period (time
    /// slice) of profiles since `since_ms`.
    ///
    /// `baseline` holds the environment's slices from before the regression, for comparison. If it is `None`, the profiles before the
    /// regression's start are queried instead.
    pub(super) fn follow(
        &self,
        timeline: &Timeline<'_>,
        requests: &Requests,
        baseline: Option<&[&Slice]>,
        since_ms: i64,
    ) -> Option<RegressionInEnvironment> {
        let mut later: Vec<&Slice> = timeline.slices.iter().filter(|slice| slice.span.from_ms >= since_ms).collect();
        later.sort_by_key(|slice| slice.span);
        let usual = self.onset.per_request.get(&timeline.name);
        let by_requests = |slice: &&Slice| {
            Some(
                CostGrowth { actual: 1.0, expected: usual? / requests.cost_in(slice.span)? }
                    .times(slice.column.total()),
            )
        };
        // If all code became slower by the same factor, there is no single function to measure. A time slice then counts as affected if it
        // belongs to the version that introduced the regression.
        let by_version = |slice: &&Slice| {
            let side = self.versions.iter().position(|version| *version == timeline.stages[slice.stage].version)?;
            let growth = CostGrowth { actual: 1.0, expected: (2.0 - self.onset.rise) / (2.0 + self.onset.rise) };
            Some(growth.times(side as f64 * slice.column.total()))
        };
        let growths = match &*self.function {
            _ if !self.onset.per_request.is_empty() => later.iter().map(by_requests).collect(),
            "" => later.iter().map(by_version).collect(),
            _ => self.measure(timeline, baseline, &later)?,
        };
        let mut affected = Vec::new();
        let mut seen_ms = None;
        let mut clear_ms = 0;
        for (slice, growth) in later.into_iter().zip(growths).filter_map(|(slice, growth)| Some((slice, growth?))) {
            let matters = growth.actual_minus_expected()
                >= SHOWN_FRACTION_MIN * SHOWN_FRACTION_MIN * timeline.subject.share_min() * slice.column.total();
            if matters
                && growth.rise()
                    >= (self.onset.rise / 2.0).max(SHOWN_FRACTION_MIN * SHOWN_FRACTION_MIN * f64::from(usual.is_none()))
            {
                seen_ms = seen_ms.max(Some(slice.span.until_ms));
                clear_ms = 0;
                affected.push((slice, growth));
            } else {
                clear_ms +=
                    slice.span.intersection(TimeRange::half_open(seen_ms.unwrap_or(since_ms), i64::MAX)).length_ms();
            }
            // Stop once the extra cost has been absent for two hours. If it returns after that, it is a new regression.
            if seen_ms.is_some() && clear_ms >= 2 * SIDE_MS && self.onset.cause != RegressionCause::Drift {
                break;
            }
        }
        let is_open = clear_ms * 2 < SIDE_MS;
        let fleet = &timeline.fleet;
        let Some(until_ms) = seen_ms else { return (!is_open).then(RegressionInEnvironment::default) };
        let length_ms = if self.onset.cause == RegressionCause::Drift { DRIFT_SIDE_MS } else { DAY_MS };
        affected.retain(|(slice, _)| slice.span.until_ms + length_ms > until_ms);
        let (slices, growths): (Vec<&Slice>, Vec<CostGrowth>) = affected.into_iter().unzip();
        let versions: BTreeSet<_> = slices.iter().map(|slice| &timeline.stages[slice.stage].version).collect();
        // Measure which share of the environment's cost comes from the affected versions. Use only the last affected hour, so that an
        // earlier canary phase does not lower that share.
        let end = span_of(&slices).truncate_to_last_ms(SIDE_MS);
        let reach = versions.iter().map(|version| fleet.filter_by_version(version).amount_in(end)).sum::<f64>()
            / fleet.amount_in(end).max(1.0);
        let affected = reach * fleet.mean_cost_rate_including_pauses(span_of(&slices));
        let growth =
            growths.into_iter().fold(CostGrowth::default(), CostGrowth::plus).times(affected / add_up(&slices).total());
        Some(RegressionInEnvironment {
            labels: fleet.labels_common_to_all_processes(),
            seen_ms,
            is_open,
            growth,
            affected,
        })
    }

    fn time_before(&self) -> TimeRange {
        TimeRange::half_open(self.sides[0].span.from_ms.min(self.since_ms - SIDE_MS), self.since_ms)
    }

    /// Returns the versions before and after the start of the regression, each with a time in which it ran.
    pub(super) fn list_builds(&self) -> [Build; 2] {
        let [old, new] = self.versions.clone();
        let first_hour = TimeRange::half_open(self.since_ms, self.since_ms + SIDE_MS);
        [Build { span: self.time_before(), version: old }, Build { span: first_hour, version: new }]
    }

    /// Returns the regressed function's actual and expected cost, counted in samples, for each time slice in `later`. The expected cost is
    /// estimated separately for each call path of the function. An entry is `None` if the paths with an estimate make up less than a third
    /// of the function's cost.
    fn measure(
        &self,
        timeline: &Timeline<'_>,
        baseline: Option<&[&Slice]>,
        later: &[&Slice],
    ) -> Option<Vec<Option<CostGrowth>>> {
        let Timeline { call_paths, fleet, .. } = timeline;
        let before =
            baseline.map_or_else(|| timeline.read_column(&fleet.select_profiles_in(self.time_before())), add_up);
        if before.total() < SAMPLES_MIN || later.is_empty() {
            return None;
        }
        let mut history = timeline.history(later[0].span.from_ms, &[self.since_ms]);
        if self.onset.cause == RegressionCause::Drift {
            history = timeline.history_for_drift();
        } else if history.count_freedom() < 3 * DEGREES_OF_FREEDOM_MIN {
            history = timeline.history(later[later.len() / 2].span.until_ms, &[self.since_ms]);
        }
        let name = if self.onset.measured_function.is_empty() { &self.function } else { &self.onset.measured_function };
        let collects =
            LanguageRuntimeActivity::from_function_name(name) == Some(LanguageRuntimeActivity::GarbageCollection);
        let collector = call_paths.find(COLLECTOR).filter(|_| collects);
        let kinds = learn_kinds(call_paths, &history);
        let paths = &collector.map_or_else(|| call_paths.find_paths(name), |collector| collector.paths.clone());
        let of_slice = |slice: &&Slice| {
            let expectation = ExpectedCost::new(paths, &kinds, [&before, &slice.column], true);
            let is_judged = slice.column.cost_of_paths(&expectation.judged) * 3.0 >= slice.column.cost_of_paths(paths);
            is_judged.then(|| expectation.growth_in(paths, &slice.column))
        };
        Some(later.iter().map(of_slice).collect())
    }
}
