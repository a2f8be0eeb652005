//! Keeps the check from blaming a service for profiles that the server has missed or refused, or that a wrong clock has misplaced
//! (docs/design/overview.md#absence).

use std::collections::BTreeMap;

use flamelake_detection::finding::format_utc_minute;
use flamelake_detection::incident::sentence::join_names;
use flamelake_model::MINUTE_MS;
use flamelake_readings::reading::QueryResultCaveat;
use flamelake_wire::pushes::Arrivals;

use crate::service::keep::document::FindingsDocument;

/// A service is not silent if a push of it has arrived within this time. The detector waits as long for the next profile.
pub(super) const RECENT_PUSH_MS: i64 = 2 * MINUTE_MS;
/// After the server has failed a push, the agent may wait this long before it tries again, and then sends old profiles first.
const RETRY_PAUSE_MS: i64 = 10 * MINUTE_MS;
/// The note about a gap of the server is shown for as long as that gap could have been a part of an incident.
const GAP_NOTED_MS: i64 = 15 * MINUTE_MS;

/// Whether the server has been able to ingest the pushes of one tenant.
#[derive(Clone, Debug, Default)]
pub(crate) struct IngestionHealth {
    /// The end of the minute that is judged.
    until_ms: i64,
    arrivals: Arrivals,
    /// The last start of the server, or the last time that it limited the whole tenant or failed one of its pushes.
    pub(crate) since_ms: Option<i64>,
}

/// Why the silence of a service is not reported: it pushes, but no new profiles are stored.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum SuppressionReason {
    ServerFailure,
    NotStored,
    LateClock,
}

/// Returns since when the server has listened without a gap, if there was one. A process that finds the check of an earlier one has restarted.
pub(super) fn find_listening_start_ms(known: &FindingsDocument, started_ms: i64) -> Option<i64> {
    let check = known.incident_check.as_ref()?;
    check.listening_since_ms.max((check.until_ms < started_ms).then_some(started_ms))
}

impl IngestionHealth {
    pub(super) fn new(until_ms: i64, arrivals: Arrivals, listening_start_ms: Option<i64>) -> Self {
        let failed_ms = arrivals.failed_ms.values().max().copied();
        Self { until_ms, since_ms: listening_start_ms.max(arrivals.limited_ms).max(failed_ms), arrivals }
    }

    /// Returns the time up to which the server may have caused gaps in the profiles of a service.
    pub(super) fn find_start_ms(&self, service: &str) -> Option<i64> {
        self.since_ms.max(self.arrivals.refused_ms.get(service).copied())
    }

    /// Returns the start of the oldest late profile that the check of the minute before `judged_ms` may have missed.
    pub(super) fn find_oldest_late_ms(&self, service: &str, judged_ms: i64) -> Option<i64> {
        // One more minute allows for pushes that were on their way to an ingester, and for the distributors' clocks.
        let new = self.arrivals.late.get(service)?.iter().filter(|late| late.arrived_ms >= judged_ms - MINUTE_MS);
        new.map(|late| late.oldest_ms).min()
    }

    pub(super) fn find_suppression_reason(&self, service: &str) -> Option<SuppressionReason> {
        if self.has_server_failed(service) {
            return Some(SuppressionReason::ServerFailure);
        }
        let Arrivals { accepted_ms, dropped_ms, refused_ms, limited_ms, .. } = &self.arrivals;
        let is_recent = |at_ms: Option<&i64>| at_ms.is_some_and(|at_ms| *at_ms > self.until_ms - RECENT_PUSH_MS);
        if [dropped_ms.get(service), refused_ms.get(service), limited_ms.as_ref()].into_iter().any(is_recent) {
            return Some(SuppressionReason::NotStored);
        }
        is_recent(accepted_ms.get(service)).then_some(SuppressionReason::LateClock)
    }

    fn has_server_failed(&self, service: &str) -> bool {
        let Arrivals { accepted_ms, failed_ms, .. } = &self.arrivals;
        let is_within = |at_ms: Option<&i64>, time_ms| at_ms.is_some_and(|at_ms| *at_ms > self.until_ms - time_ms);
        // An agent that waits to repeat one service's push may hold back those of other services.
        let last_failure = failed_ms.values().max();
        let is_outage = last_failure >= accepted_ms.values().max();
        is_within(failed_ms.get(service), RETRY_PAUSE_MS)
            || is_within(last_failure, if is_outage { RETRY_PAUSE_MS } else { RECENT_PUSH_MS })
    }

    /// Writes one note for each cause, however many services it concerns.
    pub(super) fn write_notes(&self, suppressed: &BTreeMap<SuppressionReason, Vec<String>>) -> Vec<QueryResultCaveat> {
        let mut notes: Vec<_> =
            suppressed.iter().map(|(suppression, services)| suppression.to_note(&join_names(services))).collect();
        if let Some(since_ms) = self.since_ms.filter(|since_ms| self.until_ms < since_ms + GAP_NOTED_MS) {
            let text = format!(
                "The server restarted or refused pushes at {}, so earlier gaps in the profiles are not reported.",
                format_utc_minute(since_ms)
            );
            notes.push(QueryResultCaveat::new("own_gap", text));
        }
        notes
    }
}

impl SuppressionReason {
    fn to_note(self, services: &str) -> QueryResultCaveat {
        match self {
            Self::ServerFailure => QueryResultCaveat::new(
                "server_failure",
                format!(
                    "Incidents of {services} cannot be found, because the server has failed to store profiles. The fault is not the sender's."
                ),
            ),
            Self::NotStored => QueryResultCaveat::new(
                "profiles_not_stored",
                format!(
                    "Incidents of {services} cannot be found, because the server refuses or drops profiles. /api/v1/discarded has the reason."
                ),
            ),
            Self::LateClock => QueryResultCaveat::new(
                "late_clock",
                format!(
                    "Incidents of {services} cannot be found, because the profiles that arrive are minutes old. Check the clock of the sender."
                ),
            ),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::service::keep::document::IncidentCheck;

    const NOW_MS: i64 = 100 * MINUTE_MS;

    #[test]
    fn a_silence_is_excused_only_while_pushes_arrive() {
        let at = |service: &str, minutes_ago: i64| (service.to_owned(), NOW_MS - minutes_ago * MINUTE_MS);
        let arrivals = Arrivals {
            accepted_ms: [at("late", 0), at("dead", 3), at("refused", 9)].into(),
            refused_ms: [at("refused", 1)].into(),
            ..Arrivals::default()
        };
        let suppression = |limited_ms| {
            let ingestion_health = IngestionHealth::new(NOW_MS, Arrivals { limited_ms, ..arrivals.clone() }, None);
            ["late", "dead", "refused"].map(|service| ingestion_health.find_suppression_reason(service))
        };
        assert_eq!(
            suppression(Some(0)),
            [Some(SuppressionReason::LateClock), None, Some(SuppressionReason::NotStored)]
        );
        assert_eq!(suppression(Some(NOW_MS)), [Some(SuppressionReason::NotStored); 3]);
    }

    #[test]
    fn a_failure_of_the_server_explains_a_silence_while_agents_may_be_waiting() {
        let find = |failed_minutes_ago: i64, other_accepted_minutes_ago: i64| {
            let arrivals = Arrivals {
                accepted_ms: [("other".to_owned(), NOW_MS - other_accepted_minutes_ago * MINUTE_MS)].into(),
                failed_ms: [("failed".to_owned(), NOW_MS - failed_minutes_ago * MINUTE_MS)].into(),
                ..Arrivals::default()
            };
            let ingestion_health = IngestionHealth::new(NOW_MS, arrivals, None);
            ["failed", "quiet"].map(|service| {
                ingestion_health.find_suppression_reason(service) == Some(SuppressionReason::ServerFailure)
            })
        };
        assert_eq!(find(5, 6), [true, true], "nothing has been stored since");
        assert_eq!(find(5, 0), [true, false]);
        assert_eq!(find(11, 12), [false, false]);
    }

    #[test]
    fn only_a_start_after_an_earlier_check_is_a_gap() {
        let checked_at = |until_ms: i64, listening_since_ms| {
            let incident_check = Some(IncidentCheck { until_ms, listening_since_ms, ..IncidentCheck::default() });
            FindingsDocument { incident_check, ..FindingsDocument::default() }
        };
        assert_eq!(find_listening_start_ms(&FindingsDocument::default(), NOW_MS), None);
        assert_eq!(find_listening_start_ms(&checked_at(0, Some(5)), NOW_MS), Some(NOW_MS));
        assert_eq!(find_listening_start_ms(&checked_at(2 * NOW_MS, Some(5)), NOW_MS), Some(5));
    }
}
