//! Every change of a tenant's findings, as a value that can travel to the tenant's owner.
//!
//! A change may be applied twice, if the owner's answer is lost. A change that is refused leaves the document as it was.

use std::collections::BTreeSet;

use flamelake_detection::finding::Dismissal;
use flamelake_model::StatusError;
use flamelake_wire::alerts::AlertReceipt;
use serde::{Deserialize, Serialize};

use super::delivery::Receipt;
use super::document::{FindingsDocument, IncidentCheck, ServiceCounts};
use super::firing::{FiringAlert, RankedFiring};
use super::life::StoredFinding;
use super::verdict::Verdict;

/// One change of a tenant's findings.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub(crate) enum Change {
    /// The results of a check. `last_delete` is that of the document with which the check began.
    Check {
        last_delete: Option<String>,
        verdicts: Vec<Verdict>,
        summary: Box<CheckSummary>,
    },
    /// It has the whole episode, because that may be in the history.
    Dismiss {
        episode: Box<StoredFinding>,
        dismissal: Dismissal,
    },
    Restore {
        episode: Box<StoredFinding>,
        by: String,
    },
    DismissService {
        service: String,
        dismissal: Dismissal,
    },
    RestoreService {
        service: String,
        environment: String,
        by: String,
    },
    /// The team's own alerts.
    Firings(Vec<FiringAlert>),
    /// What has changed at the time of these alerts.
    Rankings(Vec<RankedFiring>),
    Receipt(Receipt),
    /// A test message has shown that only the receivers with these titles still fail.
    StillFailing(BTreeSet<String>),
    /// The entries with these timestamps have been expired for the whole grace period.
    Expire(BTreeSet<i64>),
    /// Changes nothing itself, so the owner only takes over and moves ended episodes to the history.
    Upkeep,
}

/// What the sender of a [`Change`] gets back.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub(crate) enum Outcome {
    Done,
    /// The service that was to be restored had no dismissal.
    NotDismissed,
    Alerts(AlertReceipt),
}

/// What a check stores besides its verdicts.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub(crate) struct CheckSummary {
    /// The check for incidents of all queriers.
    pub(crate) incident_check: Option<IncidentCheck>,
    /// The end of a round.
    pub(crate) watched_ms: Option<i64>,
    /// The counts of all services, and the hashed names of those whose profiles can show leaks.
    pub(crate) service_counts: Option<(ServiceCounts, BTreeSet<String>)>,
}

impl Outcome {
    /// Returns the answer to [`Change::Firings`].
    pub(crate) fn into_alert_receipt(self) -> AlertReceipt {
        if let Self::Alerts(receipt) = self { receipt } else { AlertReceipt::default() }
    }
}

impl FindingsDocument {
    pub(super) fn apply_change(&mut self, change: &Change, now_ms: i64) -> Result<Outcome, StatusError> {
        match change {
            Change::Check { last_delete, verdicts, summary } => {
                // Profiles were deleted after this check began. Its results may contain names from those profiles, so they must not be stored.
                if self.erased.last() != last_delete.as_ref() {
                    return Err(StatusError::unavailable(
                        "the results of the analysis for problems such as regressions and leaks were discarded, because some of the tenant's profiles were deleted while it ran. Try again",
                    ));
                }
                self.apply(verdicts, now_ms);
                self.apply_summary(summary, now_ms);
            }
            Change::Dismiss { episode, dismissal } => self.dismiss(episode, dismissal, now_ms)?,
            Change::Restore { episode, by } => self.restore(episode, by, now_ms)?,
            Change::DismissService { service, dismissal } => self.dismiss_service(service, dismissal, now_ms)?,
            Change::RestoreService { service, environment, by } => {
                if !self.restore_service(service, environment, by, now_ms)? {
                    return Ok(Outcome::NotDismissed);
                }
            }
            Change::Firings(firings) => return Ok(Outcome::Alerts(self.add_firings(firings, now_ms))),
            Change::Rankings(ranked) => self.add_rankings(ranked, now_ms),
            Change::Receipt(receipt) => receipt.note_in(self),
            Change::StillFailing(titles) => self.failures.retain(|title, _| titles.contains(title)),
            Change::Expire(times) => self.drop_by_time(|time_ms| times.contains(&time_ms)),
            Change::Upkeep => {}
        }
        Ok(Outcome::Done)
    }

    /// A concurrent check may have got further, so no time moves backwards.
    pub(crate) fn apply_summary(&mut self, summary: &CheckSummary, now_ms: i64) {
        if let Some(new) = &summary.incident_check
            && self.find_current_check(new.until_ms).is_none_or(|old| old.until_ms <= new.until_ms)
        {
            self.incident_check = Some(new.clone());
        }
        if summary.watched_ms.is_some() {
            // The clock of an earlier writer may have been ahead.
            self.watched_ms = self.watched_ms.max(summary.watched_ms).min(Some(now_ms));
        }
        if let Some((new, with_memory)) = &summary.service_counts
            && self.service_counts.is_none_or(|old| old.until_ms <= new.until_ms || old.until_ms > now_ms)
        {
            self.set_service_counts(*new, with_memory);
        }
    }
}
