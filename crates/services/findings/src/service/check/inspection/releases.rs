//! Determines which releases of a service are due to be checked for regressions. Combines the results from each environment into a verdict
//! on the release.

use std::collections::BTreeMap;

use flamelake_detection::finding::{FindingEvidence, Release, ReleaseVerdict, ReleaseVerdictInEnvironment};
use flamelake_detection::watch::{
    MeasuredResource, NoVerdictReason, RELEASE_OBSERVATION_MIN_MS, Rollout, RolloutOutcome,
};
use flamelake_model::{MINUTE_MS, StatusError};

use super::{Inspection, InspectionTrigger, to_scope};
use crate::service::keep::document::StoredRelease;
use crate::service::keep::verdict::Verdict;

/// If the queries for a release fail, it is tried up to `ATTEMPTS_MAX` times, with a pause of `RETRY_MS` between
/// attempts.
const ATTEMPTS_MAX: u32 = 4;
const RETRY_MS: i64 = 15 * MINUTE_MS;
/// The verdicts in order of precedence. A release gets the first one in this list that any of its environments has.
const PRECEDENCE: [ReleaseVerdict; 4] =
    [ReleaseVerdict::Fail, ReleaseVerdict::Pending, ReleaseVerdict::Pass, ReleaseVerdict::NotJudged];

/// The results of the regression checks that are due, keyed by version and environment. Each key has one result per measurement, such as
/// CPU time or allocations.
pub(super) type DueRollouts = BTreeMap<(String, String), Vec<RolloutResult>>;

/// The result of checking one version in one environment (a rollout) for one measurement, such as CPU time.
pub(super) struct RolloutResult {
    pub(super) subject: MeasuredResource,
    pub(super) profile_type: String,
    pub(super) rollout: Rollout,
    /// The summary of the regression if this version has one in this environment, and otherwise empty.
    pub(super) summary: String,
}

impl Inspection<'_> {
    fn list_known(&self) -> impl Iterator<Item = &StoredRelease> {
        self.known.releases.iter().filter(|stored| stored.release.service == self.service)
    }

    pub(super) fn list_due(&self) -> DueRollouts {
        let is_refresh = self.occasion == InspectionTrigger::Refresh;
        let is_due =
            |stored: &StoredRelease| stored.next_ms.is_some_and(|next_ms| is_refresh || next_ms <= self.span.until_ms);
        let is_open = |(version, name): &&(String, String)| {
            let Some(stored @ StoredRelease { release, .. }) = self.known.find_release(self.service, version) else {
                return true;
            };
            // If a client has requested this check, judge a release again only if the release began within the requested time range. For an
            // earlier release, the profiles to compare it with are not read.
            let is_again = |verdict: ReleaseVerdict, since_ms: i64| {
                is_due(stored) && !verdict.is_conclusive() || is_refresh && since_ms >= self.span.from_ms
            };
            match release.environments.iter().find(|it| it.name == *name) {
                Some(here) => is_again(here.verdict, here.since_ms),
                // The release has no verdict for this environment, so check it. The exception is a release with no verdicts per environment
                // at all, as stored by Flamelake 0.1.3: its overall verdict decides.
                None => !release.environments.is_empty() || is_again(release.verdict, release.since_ms),
            }
        };
        let mut due: Vec<(String, String)> = self.inventory.rollouts.iter().filter(is_open).cloned().collect();
        for StoredRelease { release, .. } in self.list_known().filter(|stored| is_due(stored)) {
            let waiting = release.environments.iter().filter(|it| it.verdict == ReleaseVerdict::Pending);
            due.extend(waiting.map(|it| (release.version.clone(), it.name.clone())));
            if release.verdict == ReleaseVerdict::Pending && due.iter().all(|it| it.0 != release.version) {
                due.push((release.version.clone(), String::new()));
            }
        }
        due.into_iter().map(|rollout| (rollout, Vec::new())).collect()
    }

    /// Returns the earliest start time of the service's releases that still await a verdict in some environment. The result is never later
    /// than the start of the checked time range.
    pub(super) fn find_oldest_pending_ms(&self) -> i64 {
        let environments = self.list_known().flat_map(|stored| &stored.release.environments);
        environments
            .filter(|it| it.verdict == ReleaseVerdict::Pending)
            .map(|it| it.since_ms)
            .fold(self.span.from_ms, i64::min)
    }

    /// Converts the regression results in `due` into changes to the stored releases. `failure` is the query error that interrupted the
    /// check, if any. In that case, a release in which no regression was found is checked again later, up to a limit of attempts.
    pub(super) fn give_verdicts(&self, due: &DueRollouts, failure: Option<&StatusError>) -> Vec<Verdict> {
        let mut releases: BTreeMap<&str, StoredRelease> = BTreeMap::new();
        for ((version, name), judged) in due {
            let stored = releases.entry(version).or_insert_with(|| self.begin_release(version, failure.is_some()));
            let release = &mut stored.release;
            let old = release.environments.extract_if(.., |it| it.name == *name).next();
            let since_ms = judged.iter().map(|it| it.rollout.since_ms).min().or(old.as_ref().map(|it| it.since_ms));
            let mut new = ReleaseVerdictInEnvironment {
                name: name.clone(),
                since_ms: since_ms.unwrap_or(self.span.from_ms),
                ..to_verdict(judged)
            };
            let now_ms = self.span.until_ms;
            let is_aborted =
                judged.iter().any(|it| it.rollout.outcome == RolloutOutcome::Open(NoVerdictReason::TooShort));
            // Schedule the next check after half of the release's current age, so that checks become less frequent. For example, a release
            // that is 20 minutes old is checked again in 10 minutes. Never schedule it later than the moment at which the release has run
            // long enough to pass.
            let mut next_ms = (now_ms + (now_ms - new.since_ms) / 2).min(new.since_ms + RELEASE_OBSERVATION_MIN_MS);
            if let Some(error) = failure.filter(|_| new.verdict != ReleaseVerdict::Fail) {
                // Show clients only the error code. The full message may name blocks and servers of the cluster, so it is only logged.
                new.reason =
                    format!("Its profiles could not be read ({}). The server logs have the cause.", error.code.name());
                new.verdict =
                    if stored.failures < ATTEMPTS_MAX { ReleaseVerdict::Pending } else { ReleaseVerdict::NotJudged };
            }
            if failure.is_some() || is_aborted {
                next_ms = now_ms + RETRY_MS;
            }
            if new.verdict == ReleaseVerdict::Pending || is_aborted {
                stored.next_ms = Some(next_ms.min(stored.next_ms.unwrap_or(i64::MAX)));
            }
            if release.environments.iter().all(|it| it.verdict != ReleaseVerdict::Fail) {
                set_evidence(release, judged);
            }
            // Keep an earlier final verdict if the new one is undecided, because the profiles behind it may have
            // expired.
            release
                .environments
                .push(old.filter(|old| old.verdict.is_conclusive() && !new.verdict.is_conclusive()).unwrap_or(new));
            sum_up(release);
        }
        releases.into_values().map(|stored| Verdict::Release(Box::new(stored))).collect()
    }

    fn begin_release(&self, version: &str, has_failed: bool) -> StoredRelease {
        let mut stored = self.known.find_release(self.service, version).cloned().unwrap_or_default();
        stored.release.service = self.service.to_owned();
        stored.release.version = version.to_owned();
        stored.release.version_label = self.inventory.version_label.clone().unwrap_or(stored.release.version_label);
        stored.next_ms = stored.next_ms.filter(|next_ms| *next_ms > self.span.until_ms);
        stored.failures = if has_failed { stored.failures + 1 } else { 0 };
        stored
    }
}

/// Combines the outcomes of all measurements in one environment into a verdict.
fn to_verdict(judged: &[RolloutResult]) -> ReleaseVerdictInEnvironment {
    let verdict =
        |verdict, reason| ReleaseVerdictInEnvironment { verdict, reason, ..ReleaseVerdictInEnvironment::default() };
    let mut passed = Vec::new();
    let mut open = None;
    for RolloutResult { subject, rollout, summary, .. } in judged {
        let name = match subject {
            MeasuredResource::Cpu => "CPU time",
            MeasuredResource::Wall => "wall time",
            _ => "allocations",
        };
        match rollout.outcome {
            RolloutOutcome::Fail(_) => return verdict(ReleaseVerdict::Fail, format!("{summary}.")),
            RolloutOutcome::Pass(detectable) => passed.push((name, detectable)),
            RolloutOutcome::Open(obstacle) => open = open.or(Some((name, obstacle))),
        }
    }
    match (passed.first(), open) {
        (Some((first, detectable)), _) => {
            let names = passed.iter().map(|it| it.0).collect::<Vec<_>>().join(" or ");
            let caveat = open.map(|(name, obstacle)| format!(" Not judged: {name}. {obstacle}")).unwrap_or_default();
            let doubt = judged.iter().map(|it| &it.rollout.doubt).find(|doubt| !doubt.is_empty());
            let doubt = doubt.map(|doubt| format!("{doubt} Apart from that, no")).unwrap_or_else(|| "No".to_owned());
            let reason = format!(
                "{doubt} function costs clearly more {names} for the same work. In most functions, this check can detect \
                 an increase as small as {} % of the service's total {first}.{caveat}",
                (detectable * 100.0).ceil()
            );
            ReleaseVerdictInEnvironment { detectable: Some(*detectable), ..verdict(ReleaseVerdict::Pass, reason) }
        }
        (None, Some((_, obstacle @ NoVerdictReason::TooYoung))) => {
            verdict(ReleaseVerdict::Pending, obstacle.to_string())
        }
        (None, Some((_, obstacle))) => verdict(ReleaseVerdict::NotJudged, obstacle.to_string()),
        (None, None) => {
            let reason = "This version of the service was not checked for regressions. Either it has no CPU, wall time or allocation profiles, \
             or the service has more versions or environments than Flamelake can compare.";
            verdict(ReleaseVerdict::NotJudged, reason.to_owned())
        }
    }
}

/// Stores in the release which two sets of profiles were compared: those of the previous version and those of this version. If a
/// measurement such as CPU time has regressed, its profiles are used. Otherwise those of the first compared measurement are used.
fn set_evidence(release: &mut Release, judged: &[RolloutResult]) {
    let mut compared: Vec<_> = judged.iter().filter_map(|it| Some((it, it.rollout.compared.as_ref()?))).collect();
    compared.sort_by_key(|(it, _)| !matches!(it.rollout.outcome, RolloutOutcome::Fail(_)));
    let Some((_, (previous, sides))) = compared.first() else { return };
    let baseline = Some(to_scope(previous, &sides[0]));
    let candidate = to_scope(&release.version, &sides[1]);
    release.previous_version = previous.clone();
    release.evidence = Some(FindingEvidence { baseline, candidate, ..FindingEvidence::default() });
    release.profile_types = compared.iter().map(|(it, _)| it.profile_type.clone()).collect();
}

/// Combines the verdicts of a release's environments into one verdict, in the order of `PRECEDENCE`. If several environments have the
/// chosen verdict, the explanation comes from the one where the release started last.
fn sum_up(release: &mut Release) {
    release.environments.sort_by_key(|it| it.since_ms);
    let find = |verdict| release.environments.iter().rfind(|it| it.verdict == verdict);
    let Some(ReleaseVerdictInEnvironment { name, verdict, reason, .. }) = PRECEDENCE.into_iter().find_map(find) else {
        return;
    };
    release.reason = if name.is_empty() || *verdict == ReleaseVerdict::Fail {
        reason.clone()
    } else {
        format!("In {name}: {reason}")
    };
    release.verdict = *verdict;
    release.since_ms = release.environments[0].since_ms;
}
