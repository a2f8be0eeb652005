//! Checks one service for findings. Each submodule fetches the profiles that one detection rule needs, and turns the rule's result into
//! verdicts.

mod releases;
mod regressions;
mod leaks;
mod outliers;
mod advice;

use flamelake_detection::finding::{Ending, Finding, FindingKind, SelectorWithTimeRange, keep_routing_labels};
use flamelake_detection::watch::{MeasuredResource, ProfileSelection, USAGE_HISTORY_STEP_MS};
use flamelake_model::{DAY_MS, HOUR_MS, StatusError, TimeRange};
use xxhash_rust::xxh3::xxh3_64;

use super::reader::{ProfileReader, ProfiledFleet, ServiceInventory, select_service};
use crate::service::keep::document::{FindingsDocument, finding_id};
use crate::service::keep::life::StoredFinding;
use crate::service::keep::verdict::Verdict;

/// The intervals between checks for outliers, for leaks, and for known patterns of wasteful code (advice).
const OUTLIERS_EVERY_MS: i64 = HOUR_MS;
const LEAKS_EVERY_MS: i64 = 3 * HOUR_MS;
pub(crate) const ADVICE_EVERY_MS: i64 = 6 * HOUR_MS;

/// How often an open regression is measured.
const FOLLOW_EVERY_MS: i64 = HOUR_MS;
/// The pods of a finding are gone if its rule has found nothing to measure for this long. A service can rest for a weekend.
const GONE_AFTER_MS: i64 = 2 * DAY_MS;
/// The same for an outlier, which is a single pod.
const OUTLIER_GONE_AFTER_MS: i64 = 3 * HOUR_MS;

/// The reason why a service is being checked.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum InspectionTrigger {
    /// The first periodic check of the tenant. Every rule runs.
    FirstRound,
    /// A periodic check of the profiles since the previous check. Each detection rule has its own period, and runs only if it is due.
    Round,
    /// A client has requested an immediate check of a time range. Every rule runs, and no rule waits for further profiles.
    Refresh,
}

/// The check of one service.
pub(crate) struct Inspection<'a> {
    pub(crate) reader: &'a ProfileReader,
    /// The tenant's stored findings and releases as they were before the check.
    pub(crate) known: &'a FindingsDocument,
    pub(crate) service: &'a str,
    pub(crate) inventory: &'a ServiceInventory,
    pub(crate) span: TimeRange,
    pub(crate) occasion: InspectionTrigger,
}

impl Inspection<'_> {
    /// Runs the rules that are due. A failure of one does not keep the others from running, and the first failure is returned.
    pub(crate) async fn run(&self, verdicts: &mut Vec<Verdict>) -> Result<(), StatusError> {
        let mut results = vec![(FindingKind::Regression, Box::pin(self.find_regressions(verdicts)).await)];
        if self.is_due(OUTLIERS_EVERY_MS) {
            results.push((FindingKind::Outlier, Box::pin(self.find_outliers(verdicts)).await));
        }
        if self.is_due(LEAKS_EVERY_MS) || self.awaits_leak_check() {
            results.push((FindingKind::Leak, Box::pin(self.find_leaks(verdicts)).await));
        }
        if self.is_due(ADVICE_EVERY_MS) {
            results.push((FindingKind::Advice, Box::pin(self.give_advice(verdicts)).await));
        }
        for (kind, result) in &results {
            let has_looked = result.is_ok() && (*kind != FindingKind::Regression || self.is_due(FOLLOW_EVERY_MS));
            if has_looked && self.occasion != InspectionTrigger::Refresh {
                verdicts.extend(self.unresolved(*kind).filter_map(|it| judge_unseen(&it.finding, self.span.until_ms)));
            }
        }
        results.into_iter().try_for_each(|(_, result)| result)
    }

    /// Whether a rule with the period `every_ms` must run now. Each service has a fixed offset within the period,
    /// derived from its name. That spreads the work evenly, and needs no stored schedule when another querier takes
    /// over.
    fn is_due(&self, every_ms: i64) -> bool {
        let offset_ms = (xxh3_64(self.service.as_bytes()) % every_ms.unsigned_abs()) as i64;
        let period = |at_ms: i64| (at_ms + offset_ms).div_euclid(every_ms);
        self.occasion != InspectionTrigger::Round || period(self.span.from_ms) != period(self.span.until_ms)
    }

    /// Reads the service's processes that have profiles of `subject`, such as CPU or memory. It reads the checked time range, extended into
    /// the past to at least `length_ms`.
    async fn read_subject(
        &self,
        subject: MeasuredResource,
        length_ms: i64,
    ) -> Result<Option<ProfiledFleet>, StatusError> {
        let span = TimeRange::half_open(self.span.from_ms.min(self.span.until_ms - length_ms), self.span.until_ms);
        self.reader.read_subject(&select_service(self.service), self.inventory, subject, span).await
    }

    /// Returns the service's unresolved findings of one kind.
    fn unresolved(&self, kind: FindingKind) -> impl Iterator<Item = &StoredFinding> {
        let is_own = move |it: &Finding| it.kind == kind && it.service == self.service && it.resolved_ms.is_none();
        self.known.findings.iter().filter(move |stored| is_own(&stored.finding))
    }

    /// Creates a finding with its common fields set. `subject` distinguishes it from the service's other findings of
    /// the same kind.
    fn new_finding(&self, kind: FindingKind, subject: &str, profiled: &ProfiledFleet) -> Finding {
        Finding {
            id: finding_id(kind, self.service, subject),
            kind,
            service: self.service.to_owned(),
            title: self.service.to_owned(),
            profile_type: profiled.profile_type.to_string(),
            labels: keep_routing_labels(&profiled.fleet.labels_common_to_all_processes()),
            found_ms: self.reader.now_ms,
            is_onset_known: true,
            ..Finding::default()
        }
    }

    /// Adds the verdicts that report `findings` and resolve the service's other findings of this `kind`. A finding that was last seen after
    /// `until_ms`, the end of the checked range, is not resolved.
    fn replace(&self, kind: FindingKind, findings: Vec<Finding>, until_ms: i64, verdicts: &mut Vec<Verdict>) {
        let is_gone = |old: &&Finding| old.seen_ms <= until_ms && findings.iter().all(|new| new.id != old.key);
        let gone = self.unresolved(kind).map(|stored| &stored.finding).filter(is_gone);
        verdicts.extend(gone.map(|old| Verdict::recovered(old, until_ms)));
        verdicts.extend(findings.into_iter().map(Verdict::fault));
    }
}

/// Returns the verdict that the pods of an unresolved finding are gone, if it has not been seen for long. The caller has looked for them.
pub(super) fn judge_unseen(finding: &Finding, until_ms: i64) -> Option<Verdict> {
    let Finding { kind, seen_ms, found_ms, .. } = *finding;
    let gone_after_ms = if kind == FindingKind::Outlier { OUTLIER_GONE_AFTER_MS } else { GONE_AFTER_MS };
    let is_gone =
        !kind.is_incident() && finding.resolved_ms.is_none() && seen_ms.max(found_ms) + gone_after_ms < until_ms;
    // A verdict of the same check that has seen the finding makes this one outdated.
    is_gone.then(|| Verdict::Over {
        id: finding.id.clone(),
        at_ms: seen_ms,
        ended_ms: seen_ms,
        ending: Ending::PodsGone,
    })
}

/// Whether a trouble began within the `window_ms` that a rule has read. If it shows from the start of that time, it may be far older.
fn began_within(window_ms: i64, since_ms: i64, until_ms: i64) -> bool {
    until_ms - since_ms < window_ms - USAGE_HISTORY_STEP_MS
}

/// Converts a selection of profiles to the type that the API returns. The selection's end time is exclusive and the API's is inclusive, so
/// 1 ms is subtracted.
fn to_scope(name: &str, part: &ProfileSelection) -> SelectorWithTimeRange {
    let ProfileSelection { selector, span, .. } = part;
    SelectorWithTimeRange {
        name: name.to_owned(),
        selector: selector.to_string(),
        from_ms: span.from_ms,
        until_ms: span.until_ms - 1,
    }
}
