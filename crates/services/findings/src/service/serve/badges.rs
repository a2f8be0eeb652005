//! Gives the overviews of the query API what is stored: a service's findings, and the badges of the start page.

use std::cmp::Reverse;

use async_trait::async_trait;
use flamelake_detection::finding::{Finding, FindingState, FindingsOverview};
use flamelake_detection::overview::{Badge, BadgeList};
use flamelake_model::{StatusError, TenantId, TimeRange};
use flamelake_overview::StoredFindings;
use flamelake_readings::amount::format_count_with_noun;
use flamelake_readings::reading::QueryResultCaveat;

use crate::scope::is_watched;
use crate::service::FindingsService;
use crate::service::keep::document::FindingsDocument;
use crate::service::keep::life::StoredFinding;

#[async_trait]
impl StoredFindings for FindingsService {
    async fn read_service(
        &self,
        tenants: &[TenantId],
        service: &str,
        within: TimeRange,
    ) -> Result<FindingsOverview, StatusError> {
        self.list_findings_and_newest_releases(tenants, service, within).await
    }

    async fn read_badges(&self, tenant: &TenantId) -> Result<Option<BadgeList>, StatusError> {
        let limits = self.deps.limits.for_tenant(tenant);
        if !limits.findings_enabled {
            return Ok(None);
        }
        let document = self.load_with_progress(tenant).await?;
        let Some(check) = document.find_current_check(self.now_ms()) else { return Ok(None) };
        let mut badges = list_incident_badges(&document, |finding| self.present(tenant, finding));
        let has_no_badge = |note: &&Badge| badges.binary_search_by(|badge| badge.service.cmp(&note.service)).is_err();
        let harmless: Vec<_> = check.notes.iter().filter(has_no_badge).cloned().collect();
        badges.extend(harmless);
        badges.retain(|badge| is_watched(&limits, &badge.service));
        let note = || {
            let services = format_count_with_noun(check.failed, "service");
            QueryResultCaveat::new("leads_left_out", format!("The last check for incidents failed for {services}."))
        };
        Ok(Some(BadgeList { badges, findings: Vec::new(), notes: (check.failed > 0).then(note).into_iter().collect() }))
    }
}

/// Returns one badge for each service with open incidents, sorted by service.
fn list_incident_badges(document: &FindingsDocument, present: impl Fn(&Finding) -> Finding) -> Vec<Badge> {
    let mut open: Vec<_> = document.list_incidents().filter(|it| it.finding.state == FindingState::Open).collect();
    open.sort_by_key(|it| {
        (&it.finding.service, Reverse(it.finding.seen_ms), it.detector_state.rank.unwrap_or(usize::MAX))
    });
    let to_badge = |incidents: &[&StoredFinding]| {
        let Finding { service, change, function, .. } = present(&incidents[0].finding);
        // Profiles do not show which of two faults has caused the other.
        let text = incidents.iter().take(2).map(|it| present(&it.finding).summary).collect::<Vec<_>>().join(" ");
        Badge {
            service,
            tenant: None,
            kind: incidents[0].detector_state.badge.clone(),
            is_fault: true,
            harm: incidents.iter().find_map(|it| it.finding.harm),
            text,
            change,
            function,
        }
    };
    open.chunk_by(|left, right| left.finding.service == right.finding.service).map(to_badge).collect()
}
