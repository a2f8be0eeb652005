//! Runs the search for regressions, and turns its results into findings.

use flamelake_detection::finding::{
    Finding, FindingEvidence, FindingKind, SelectorWithTimeRange, keep_routing_labels, list_blamed_path,
};
use flamelake_detection::watch::{
    MeasuredResource, NoVerdictReason, ProfileSelection, REGRESSION_LOOKBACK_MS, RateWithUnit, Regression,
    RegressionCause, RegressionImpact, RegressionSearch, RolloutOutcome,
};
use flamelake_model::{DAY_MS, HOUR_MS, StatusError, TimeRange};

use super::releases::{DueRollouts, RolloutResult};
use super::{FOLLOW_EVERY_MS, Inspection, InspectionTrigger, to_scope};
use crate::service::check::reader::{ProfiledFleet, select_service};
use crate::service::keep::fault::{DetectorState, Fault};
use crate::service::keep::verdict::Verdict;

/// How often to search for regressions that did not come with a new release.
const SEARCH_EVERY_MS: i64 = 3 * HOUR_MS;
/// How far into the past the search for regressions reads profiles. It includes the history with which a new version is compared. Two more
/// hours are added, because the previous version may have stopped before the new one began.
const LOOK_BACK_MS: i64 = REGRESSION_LOOKBACK_MS + 2 * HOUR_MS;
/// Once a day, the search for regressions reaches this far back, to find costs that grow gradually.
const DRIFT_LOOK_BACK_MS: i64 = 7 * DAY_MS;

impl Inspection<'_> {
    pub(super) async fn find_regressions(&self, verdicts: &mut Vec<Verdict>) -> Result<(), StatusError> {
        let mut due = self.list_due();
        let result = self.search_all(&mut due, verdicts).await;
        if result.is_ok() || self.occasion != InspectionTrigger::Refresh {
            verdicts.extend(self.give_verdicts(&due, result.as_ref().err()));
        }
        result
    }

    async fn search_all(&self, due: &mut DueRollouts, verdicts: &mut Vec<Verdict>) -> Result<(), StatusError> {
        let is_periodic = self.is_due(SEARCH_EVERY_MS);
        let is_followed = |subject: MeasuredResource| {
            let mut open = self.unresolved(FindingKind::Regression);
            self.is_due(FOLLOW_EVERY_MS)
                && open.any(|stored| MeasuredResource::from_profile_type(&stored.finding.profile_type) == Some(subject))
        };
        let selector = select_service(self.service);
        let until_ms = self.span.until_ms;
        let is_daily = self.occasion == InspectionTrigger::Round && self.is_due(DAY_MS);
        let window = TimeRange::half_open(
            self.find_oldest_pending_ms() - if is_daily { DRIFT_LOOK_BACK_MS } else { LOOK_BACK_MS },
            until_ms,
        );
        // A version that awaits its verdict may no longer be running. It is then missing from the list of recent versions. In that case,
        // query the service's versions again for the whole time range of the search.
        let inventory = match due.keys().all(|rollout| self.inventory.rollouts.contains(rollout)) {
            true => self.inventory.clone(),
            false => self.reader.list_services(&selector, window).await?.remove(self.service).unwrap_or_default(),
        };
        let time = if inventory.types.contains_key(&MeasuredResource::Cpu) {
            MeasuredResource::Cpu
        } else {
            MeasuredResource::Wall
        };
        for subject in [time, MeasuredResource::Allocations] {
            // A rollout is one version in one environment. Its CPU time or wall time is checked first. If that check has found a regression
            // or needs more profiles, do not check the rollout's allocations.
            let is_settled = |it: &RolloutResult| {
                matches!(it.rollout.outcome, RolloutOutcome::Fail(_) | RolloutOutcome::Open(NoVerdictReason::TooYoung))
            };
            let open: Vec<_> =
                due.iter().filter(|(_, judged)| !judged.iter().any(is_settled)).map(|it| it.0.clone()).collect();
            let is_searched = is_periodic && subject == time;
            if open.is_empty() && !is_searched && !is_followed(subject) {
                continue;
            }
            let Some(profiled) = self.reader.read_subject(&selector, &inventory, subject, window).await? else {
                continue;
            };
            let is_known = |it: &Finding| {
                (it.kind, &*it.service, MeasuredResource::from_profile_type(&it.profile_type))
                    == (FindingKind::Regression, self.service, Some(subject))
                    && (it.resolved_ms.is_none() || it.seen_ms > window.from_ms)
            };
            let known: Vec<Fault> =
                self.known.findings.iter().filter(|it| is_known(&it.finding)).map(|it| it.to_fault()).collect();
            let from_ms = if is_searched { self.span.from_ms - SEARCH_EVERY_MS - HOUR_MS } else { until_ms };
            let mut search = RegressionSearch {
                subject,
                span: TimeRange::half_open(from_ms, until_ms),
                due: open,
                may_wait: self.occasion != InspectionTrigger::Refresh,
                requests: if subject == MeasuredResource::Cpu {
                    self.reader.read_requests(self.service, window).await
                } else {
                    Vec::new()
                },
                regressions: known.iter().map(to_regression).collect(),
                rollouts: Vec::new(),
            };
            let fleet = profiled.fleet.clone();
            let search = self.reader.run_rule(&profiled.profile_type, move |stacks, _| {
                search.scan_service(&fleet, stacks);
                search
            });
            let RegressionSearch { mut regressions, rollouts, .. } = search.await?;
            for new in &mut regressions[known.len()..] {
                Box::pin(self.find_place(&profiled, new)).await;
            }
            let describe = |(at, regression)| self.describe(&profiled, regression, known.get(at));
            let found: Vec<Fault> = regressions.iter().enumerate().map(describe).collect();
            for rollout in rollouts {
                let summary = if let RolloutOutcome::Fail(at) = rollout.outcome {
                    found[at].finding.summary.clone()
                } else {
                    String::new()
                };
                let key = (rollout.version.clone(), rollout.environment.clone());
                let profile_type = profiled.profile_type.to_string();
                due.entry(key).or_default().push(RolloutResult { subject, profile_type, rollout, summary });
            }
            verdicts
                .extend(found.into_iter().filter(|new| !known.contains(new)).map(|new| Verdict::Fault(Box::new(new))));
        }
        Ok(())
    }

    /// Adds the file and line of a regression's function. The finding is valid without them, so a failed query is
    /// ignored.
    async fn find_place(&self, profiled: &ProfiledFleet, regression: &mut Regression) {
        let Regression { function, sides: [_, candidate], onset, .. } = regression;
        let focus = onset.explanation.stack_filter_for_costly_callee();
        if !function.is_empty()
            && let Ok(lines) = self.reader.read_lines(&profiled.profile_type, candidate, function, &focus).await
        {
            onset.explanation.set_blamed_line(&lines);
        }
    }

    /// Creates the finding for a new regression, or updates the size and the state of a known one.
    fn describe(&self, profiled: &ProfiledFleet, regression: &Regression, known: Option<&Fault>) -> Fault {
        let mut fault = known.cloned().unwrap_or_else(|| self.begin_finding(profiled, regression));
        let finding = &mut fault.finding;
        let ProfiledFleet { subject, fleet, .. } = profiled;
        // Keep the stored finding if nothing was measured, or if it is more recent than the checked range.
        if regression.courses.is_empty() || finding.seen_ms > self.span.until_ms {
            return fault;
        }
        if let Some(seen_ms) = regression.courses.iter().filter_map(|recovery_status| recovery_status.seen_ms).max() {
            let total = fleet.mean_cost_rate_including_pauses(
                TimeRange::half_open(regression.since_ms, seen_ms).truncate_to_last_ms(DAY_MS),
            );
            let RegressionImpact { growth, change, summary } = regression.estimate_impact(*subject, total);
            let RateWithUnit { value: amount, unit } = subject.to_display_rate(growth.actual_minus_expected());
            finding.summary = summary;
            finding.change = change;
            finding.evidence.process_labels = fleet.distinguishing_label_names();
            finding.place.clone_from(&regression.onset.explanation.place);
            finding.path = list_blamed_path(&finding.function, &regression.onset.explanation);
            finding.amount = amount;
            finding.unit = unit.to_owned();
            finding.cores = if *subject == MeasuredResource::Cpu { amount } else { 0.0 };
            finding.seen_ms = seen_ms.clamp(finding.seen_ms, self.span.until_ms);
        }
        if let Some(recovery_status) = regression.courses.iter().find(|recovery_status| recovery_status.is_open) {
            finding.labels = keep_routing_labels(&recovery_status.labels);
        }
        finding.resolved_ms = (!regression.is_still_present()).then_some(finding.seen_ms);
        fault
    }

    fn begin_finding(&self, profiled: &ProfiledFleet, regression: &Regression) -> Fault {
        let Regression { function, others, versions: [previous, version], sides, since_ms, onset, basis, .. } =
            regression.clone();
        let (subject, title, names) = match onset.cause {
            RegressionCause::Release => {
                (version.clone(), format!("{} {version}", self.service), [&*previous, &version])
            }
            _ => (format!("{function} {}", since_ms / SEARCH_EVERY_MS), self.service.to_owned(), ["before", "after"]),
        };
        let baseline = Some(to_scope(names[0], &sides[0]));
        let candidate = to_scope(names[1], &sides[1]);
        let evidence = FindingEvidence { baseline, candidate, basis, ..FindingEvidence::default() };
        let new = self.new_finding(FindingKind::Regression, &subject, profiled);
        let finding = Finding { version, title, function, other_functions: others, since_ms, evidence, ..new };
        Fault { finding, detector_state: DetectorState { onset, ..DetectorState::default() } }
    }
}

/// Converts a stored finding back to a regression, with the fields that the search needs to track it.
fn to_regression(Fault { finding, detector_state }: &Fault) -> Regression {
    let SelectorWithTimeRange { name, from_ms, until_ms, .. } = finding.evidence.baseline.clone().unwrap_or_default();
    Regression {
        function: finding.function.clone(),
        versions: [name, finding.version.clone()],
        sides: [
            ProfileSelection { span: TimeRange::half_open(from_ms, until_ms), ..ProfileSelection::default() },
            ProfileSelection::default(),
        ],
        since_ms: finding.since_ms,
        onset: detector_state.onset.clone(),
        ..Regression::default()
    }
}
