//! Judges new versions, and checks whether the cost of a regression is still there.

use std::collections::BTreeSet;
use std::sync::Arc;

use flamelake_analysis::finding::{Evidence, Finding, FindingKind, FindingState, Release, Verdict};
use flamelake_analysis::watch::{
    Fleet, HISTORY_MS, JUDGED_AFTER_MS, Judgement, LaterCheck, Obstacle, ReleasePlan, Span, Subject, Trial, Version,
    plan_later_checks,
};
use flamelake_model::{HOUR_MS, MINUTE_MS, StatusError};

use super::{Inspection, Occasion, hold_trial, to_scope};
use crate::document::{Change, StoredFinding, StoredRelease};
use crate::reader::{ProfiledFleet, compute, select_service};

/// The history before a release, and the time in which its predecessor may have ended.
const LOOK_BACK_MS: i64 = HISTORY_MS + 2 * HOUR_MS;
/// One check judges at most this many versions of a service, the newest ones.
const VERSIONS_MAX: usize = 500;
/// A release whose queries fail is tried this often, with this pause.
const ATTEMPTS_MAX: u32 = 4;
const RETRY_MS: i64 = 15 * MINUTE_MS;
/// A regression is measured again after this long, or as soon as another version runs.
const MEASURED_EVERY_MS: i64 = 12 * HOUR_MS;

impl Inspection<'_> {
    pub(super) async fn judge_releases(&self, changes: &mut Vec<Change>) -> Result<(), StatusError> {
        let due = self.list_due();
        let judged = self.judge_all(&due, changes).await;
        if let Err(error) = &judged
            && self.occasion != Occasion::Refresh
        {
            let is_done = |version: &&String| {
                changes.iter().any(|change| matches!(change, Change::Judged(it) if it.release.service == self.service && it.release.version == **version))
            };
            let postponed: Vec<Change> =
                due.iter().filter(|it| !is_done(it)).map(|it| self.postpone(it, error)).collect();
            changes.extend(postponed);
        }
        judged
    }

    fn list_due(&self) -> BTreeSet<String> {
        let is_due = |stored: &StoredRelease| stored.next_ms.is_some_and(|next_ms| next_ms <= self.span.until_ms);
        let is_open = |version: &&String| {
            // The history of a release that began before a refreshed range is not read.
            let is_again = |stored: &StoredRelease| {
                self.occasion == Occasion::Refresh
                    && (stored.next_ms.is_some() || stored.release.since_ms >= self.span.from_ms)
            };
            self.known.find_release(self.service, version).is_none_or(|stored| is_due(stored) || is_again(stored))
        };
        let waiting =
            self.known.releases.iter().filter(|it| {
                it.release.service == self.service && it.release.verdict == Verdict::Pending && is_due(it)
            });
        self.inventory
            .versions
            .iter()
            .filter(is_open)
            .chain(waiting.map(|stored| &stored.release.version))
            .cloned()
            .collect()
    }

    async fn judge_all(&self, due: &BTreeSet<String>, changes: &mut Vec<Change>) -> Result<(), StatusError> {
        if due.is_empty() {
            return Ok(());
        }
        let known = due.iter().filter_map(|version| self.known.find_release(self.service, version));
        let pending = known.filter(|stored| stored.release.verdict == Verdict::Pending);
        let since_ms = pending.map(|stored| stored.release.since_ms).fold(self.span.from_ms, i64::min);
        let (selector, span) = (select_service(self.service), Span::new(since_ms - LOOK_BACK_MS, self.span.until_ms));
        // A version that waits for its verdict may have stopped, and its whole service too.
        let inventory = match self.inventory.versions.is_superset(due) {
            true => self.inventory.clone(),
            false => self.reader.list_services(&selector, span).await?.remove(self.service).unwrap_or_default(),
        };
        let mut fleets = Vec::new();
        for subject in Subject::COSTS {
            if let Some(profiled) = self.reader.read_subject(&selector, &inventory, subject, span).await? {
                fleets.push((profiled.fleet.versions(), Arc::new(profiled)));
            }
        }
        let runs_of = |name: &String| -> Vec<(Version, Arc<ProfiledFleet>)> {
            let find = |(versions, profiled): &(Vec<Version>, _)| {
                Some((versions.iter().find(|it| it.name == *name)?.clone(), Arc::clone(profiled)))
            };
            fleets.iter().filter_map(find).collect()
        };
        let mut cases: Vec<_> = due.iter().map(|name| (name, runs_of(name))).collect();
        cases.sort_by_key(|(_, runs)| std::cmp::Reverse(runs.first().map(|(version, _)| version.span())));
        for (at, (name, runs)) in cases.into_iter().enumerate() {
            let mut stored = self.new_release(name);
            stored.release.version_label = inventory.version_label.clone().unwrap_or_default();
            stored.release.since_ms =
                runs.iter().map(|(it, _)| it.span().from_ms).min().unwrap_or(stored.release.since_ms);
            match runs.len() {
                0 => {
                    stored.release.reason =
                        "No process has this version in its profiles of CPU time or allocations.".to_owned()
                }
                _ if at >= VERSIONS_MAX => {
                    stored.release.reason = format!("The service has more than {VERSIONS_MAX} newer versions.")
                }
                _ => Box::pin(self.judge(&mut stored, runs, changes)).await?,
            }
            changes.push(Change::Judged(Box::new(stored)));
        }
        Ok(())
    }

    /// A release that is not judged, until something better is known.
    fn new_release(&self, version: &str) -> StoredRelease {
        let known = self.known.find_release(self.service, version);
        let release = Release {
            service: self.service.to_owned(),
            version: version.to_owned(),
            since_ms: known.map_or(self.span.from_ms, |stored| stored.release.since_ms),
            verdict: Verdict::NotJudged,
            ..Release::default()
        };
        StoredRelease { release, next_ms: None, failures: known.map_or(0, |stored| stored.failures) }
    }

    fn postpone(&self, version: &str, error: &StatusError) -> Change {
        let mut stored = self.new_release(version);
        stored.failures += 1;
        // The message of the error may name blocks and members, so it is only logged.
        stored.release.reason =
            format!("Its profiles could not be read ({}). The server logs have the cause.", error.code.name());
        if stored.failures < ATTEMPTS_MAX {
            (stored.release.verdict, stored.next_ms) = (Verdict::Pending, Some(self.span.until_ms + RETRY_MS));
        }
        Change::Judged(Box::new(stored))
    }

    /// Judges a version in each subject until one shows a regression.
    async fn judge(
        &self,
        stored: &mut StoredRelease,
        runs: Vec<(Version, Arc<ProfiledFleet>)>,
        changes: &mut Vec<Change>,
    ) -> Result<(), StatusError> {
        let (now_ms, may_wait) = (self.span.until_ms, self.occasion != Occasion::Refresh);
        let (mut obstacles, mut passed) = (Vec::new(), Vec::new());
        let newest_ms =
            runs.iter().filter_map(|(version, _)| version.runs.last()).map(|run| run.from_ms).min().unwrap_or(now_ms);
        for (version, profiled) in runs {
            let own = Arc::clone(&profiled);
            let plan = compute(move || ReleasePlan::new(own.subject, &own.fleet, &version, now_ms, may_wait)).await?;
            let (plan, trial, judgement) = match Box::pin(self.try_plan(&profiled, plan)).await? {
                Ok(judged) => judged,
                // CPU time comes first, and a verdict without it would be premature.
                Err(Obstacle::TooYoung) if passed.is_empty() => {
                    obstacles.insert(0, Obstacle::TooYoung);
                    break;
                }
                Err(obstacle) => {
                    obstacles.push(obstacle);
                    continue;
                }
            };
            let release = &mut stored.release;
            let finding = self.to_finding(release, &profiled, &plan, judgement);
            if passed.is_empty() || finding.is_some() {
                (release.previous_version, release.evidence) =
                    (plan.previous.clone(), Some(to_evidence(&plan, &release.version)));
            }
            release
                .profile_types
                .insert(if finding.is_some() { 0 } else { passed.len() }, profiled.profile_type.to_string());
            if let Some(finding) = finding {
                (release.verdict, release.reason) = (Verdict::Fail, format!("{}.", finding.summary));
                let mut found = StoredFinding { finding, is_told: false, versions: [release.version.clone()].into() };
                let fleet = profiled.fleet.matching(&plan.environment);
                let checks = self.plan_checks(&found, &fleet);
                self.measure(&mut found, &profiled, &trial, checks).await?;
                changes.push(Change::Found(Box::new(found)));
                return Ok(());
            }
            passed.push(if profiled.subject == Subject::Cpu { "CPU time" } else { "allocations" });
        }
        let obstacle = obstacles.first().filter(|_| passed.is_empty());
        (stored.release.verdict, stored.next_ms) = match obstacle {
            None => (Verdict::Pass, None),
            Some(Obstacle::TooYoung) => (Verdict::Pending, Some(newest_ms + JUDGED_AFTER_MS)),
            Some(Obstacle::TooShort) => (Verdict::NotJudged, Some(now_ms + RETRY_MS)),
            Some(_) => (Verdict::NotJudged, None),
        };
        let pass = || {
            let other = if passed == ["allocations"] { "CPU time was" } else { "Allocations were" };
            let caveat =
                obstacles.first().map(|obstacle| format!(" {other} not judged. {obstacle}")).unwrap_or_default();
            format!("No function costs clearly more {} for the same work.{caveat}", passed.join(" or "))
        };
        stored.release.reason = obstacle.map_or_else(pass, ToString::to_string);
        Ok(())
    }

    async fn try_plan(
        &self,
        profiled: &ProfiledFleet,
        plan: Result<ReleasePlan, Obstacle>,
    ) -> Result<Result<(ReleasePlan, Arc<Trial>, Judgement), Obstacle>, StatusError> {
        let plan = match plan {
            Ok(plan) => plan,
            Err(obstacle) => return Ok(Err(obstacle)),
        };
        let trial = hold_trial(self.reader, profiled, &plan).await?;
        compute(move || trial.and_then(|trial| trial.judge().map(|judgement| (plan, Arc::new(trial), judgement)))).await
    }

    fn to_finding(
        &self,
        release: &Release,
        profiled: &ProfiledFleet,
        plan: &ReleasePlan,
        judgement: Judgement,
    ) -> Option<Finding> {
        let (lead, together) = (judgement.lead?, plan.usage[1].together());
        let (amount, unit) = profiled.subject.to_rate(lead.share * together);
        Some(Finding {
            version: release.version.clone(),
            title: format!("{} {}", self.service, release.version),
            summary: format!("{} {}", lead.function, lead.describe(profiled.subject, together)),
            function: lead.function,
            other_functions: judgement.others,
            amount,
            unit: unit.to_owned(),
            cores: if profiled.subject == Subject::Cpu { amount } else { 0.0 },
            since_ms: release.since_ms,
            seen_ms: plan.sides[1].span.until_ms,
            evidence: to_evidence(plan, &release.version),
            ..self.new_finding(FindingKind::Regression, &release.version, profiled)
        })
    }

    /// Measures the open regressions of the service again, if other versions run now or the last measurement is old.
    pub(super) async fn follow_regressions(&self, changes: &mut Vec<Change>) -> Result<(), StatusError> {
        let is_due = |stored: &&StoredFinding| {
            let is_judged =
                |change: &Change| matches!(change, Change::Found(new) if new.finding.id == stored.finding.id);
            let is_stale = stored.versions != self.inventory.versions
                || stored.finding.seen_ms + MEASURED_EVERY_MS <= self.span.until_ms;
            is_stale && self.is_due(HOUR_MS) && !self.inventory.versions.is_empty() && !changes.iter().any(is_judged)
        };
        let due: Vec<StoredFinding> = self.unresolved(FindingKind::Regression).filter(is_due).cloned().collect();
        for mut stored in due {
            if Box::pin(self.follow(&mut stored)).await? {
                changes.push(Change::Found(Box::new(stored)));
            }
        }
        Ok(())
    }

    /// Repeats the trial of a regression, and measures its function in newer profiles. Returns whether there were any.
    async fn follow(&self, stored: &mut StoredFinding) -> Result<bool, StatusError> {
        let Finding { profile_type, version, since_ms, seen_ms, evidence, .. } = stored.finding.clone();
        let (selector, judged_ms) = (select_service(self.service), evidence.candidate.until_ms + 1);
        let Some(subject) = Subject::of(&profile_type) else { return Ok(false) };
        let since = Span::new(seen_ms.max(self.span.from_ms - HISTORY_MS) - 2 * HOUR_MS, self.span.until_ms);
        let Some(later) = self.reader.read_subject(&selector, self.inventory, subject, since).await? else {
            return Ok(false);
        };
        if self.plan_checks(stored, &later.fleet).is_empty() {
            return Ok(false);
        }
        let span = Span::new(since_ms - LOOK_BACK_MS, judged_ms);
        let Some(profiled) = self.reader.read_subject(&selector, self.inventory, subject, span).await? else {
            return Ok(false);
        };
        let own = profiled.fleet.versions().into_iter().find(|own| own.name == version);
        let Some(plan) = own.and_then(|own| ReleasePlan::new(subject, &profiled.fleet, &own, judged_ms, false).ok())
        else {
            return Ok(false);
        };
        let checks = self.plan_checks(stored, &later.fleet.matching(&plan.environment));
        if checks.is_empty() {
            return Ok(false);
        }
        let Ok(trial) = hold_trial(self.reader, &profiled, &plan).await? else { return Ok(false) };
        self.measure(stored, &later, &Arc::new(trial), checks).await.map(|()| true)
    }

    fn plan_checks(&self, stored: &StoredFinding, fleet: &Fleet) -> Vec<LaterCheck> {
        let Finding { version, seen_ms, .. } = &stored.finding;
        let mut checks = plan_later_checks(fleet, version, *seen_ms, self.span.until_ms);
        checks.retain(|check| {
            !stored.versions.contains(&check.version) || seen_ms + MEASURED_EVERY_MS <= check.part.span.until_ms
        });
        checks
    }

    /// Resolves a regression at the first check that does not show it, and otherwise renews its cost.
    async fn measure(
        &self,
        stored: &mut StoredFinding,
        profiled: &ProfiledFleet,
        trial: &Arc<Trial>,
        checks: Vec<LaterCheck>,
    ) -> Result<(), StatusError> {
        let StoredFinding { finding, versions, .. } = stored;
        for LaterCheck { version, since_ms, part, usage } in checks {
            let tree = self.reader.read_tree(&profiled.profile_type, &part).await?;
            let (trial, function) = (Arc::clone(trial), finding.function.clone());
            let Some(growth) = compute(move || trial.measure(&function, &tree)).await? else { continue };
            if growth.share == 0.0 {
                (finding.state, finding.resolved_ms) = (FindingState::Resolved, Some(since_ms));
                break;
            }
            finding.summary = format!("{} {}", growth.function, growth.describe(profiled.subject, usage.together()));
            (finding.amount, finding.seen_ms) =
                (profiled.subject.to_rate(growth.share * usage.together()).0, part.span.until_ms);
            finding.cores = if profiled.subject == Subject::Cpu { finding.amount } else { 0.0 };
            versions.retain(|known| self.inventory.versions.contains(known));
            versions.insert(version);
        }
        Ok(())
    }
}

fn to_evidence(plan: &ReleasePlan, version: &str) -> Evidence {
    let (baseline, candidate) = (to_scope(&plan.previous, &plan.sides[0]), to_scope(version, &plan.sides[1]));
    Evidence { baseline: Some(baseline), candidate, ..Evidence::default() }
}
