//! Merges the findings and releases of several tenants into one list.

use flamelake_detection::finding::{FindingList, FindingScanProgress, FindingsOverview, ReleasesResponse};
use flamelake_model::{StatusError, TenantId, TimeRange};
use futures::future::try_join_all;

use super::answers::{FindingFilter, sort_by_urgency};
use crate::service::FindingsService;
use crate::service::check::new_services::NEW_SERVICES_MAX;

/// The number of findings and of releases in the overview of a service.
const OVERVIEW_FINDINGS: usize = 20;
const OVERVIEW_RELEASES: usize = 3;
/// Maximum number of tenants whose documents are read concurrently.
const TENANTS_AT_ONCE: usize = 16;

/// The tenants of a list.
#[derive(Clone, Copy, Debug)]
pub(crate) struct ListedTenants<'a> {
    /// Never empty.
    pub(crate) names: &'a [TenantId],
    /// Whether each entry names its tenant.
    pub(crate) are_shown: bool,
}

impl FindingsService {
    pub(crate) async fn list_findings_of_all(
        &self,
        tenants: ListedTenants<'_>,
        filter: FindingFilter<'_>,
    ) -> Result<FindingList, StatusError> {
        let stored = self.list_stored_findings(tenants, filter).await?;
        // In a large fleet, even the search for new services would cost far more than the list.
        let is_few = filter.service.is_some() || stored.checked.services_for_incidents <= NEW_SERVICES_MAX;
        if is_few && self.advise_new_services(tenants.names, filter.service).await {
            return self.list_stored_findings(tenants, filter).await;
        }
        Ok(stored)
    }

    async fn list_stored_findings(
        &self,
        tenants: ListedTenants<'_>,
        filter: FindingFilter<'_>,
    ) -> Result<FindingList, StatusError> {
        let mut lists = Vec::new();
        for some in tenants.names.chunks(TENANTS_AT_ONCE) {
            let reads: Vec<_> = some.iter().map(|tenant| self.list_findings(tenant, filter)).collect();
            lists.extend(try_join_all(reads).await?);
        }
        Ok(join_findings(tenants, lists, filter.limit))
    }

    pub(crate) async fn list_releases_of_all(
        &self,
        tenants: ListedTenants<'_>,
        service: Option<&str>,
        version: Option<&str>,
        limit: usize,
    ) -> Result<ReleasesResponse, StatusError> {
        let mut lists = Vec::new();
        for some in tenants.names.chunks(TENANTS_AT_ONCE) {
            let reads: Vec<_> = some.iter().map(|tenant| self.list_releases(tenant, service, version, limit)).collect();
            lists.extend(try_join_all(reads).await?);
        }
        Ok(join_releases(tenants, lists, limit))
    }

    /// Returns the findings that a service has had `within` a time, and its newest releases, for its overview.
    pub(super) async fn list_findings_and_newest_releases(
        &self,
        tenants: &[TenantId],
        service: &str,
        within: TimeRange,
    ) -> Result<FindingsOverview, StatusError> {
        let filter = FindingFilter {
            state: None,
            kind: None,
            service: Some(service),
            id: None,
            key: None,
            active: Some(within),
            limit: OVERVIEW_FINDINGS,
        };
        let tenants = ListedTenants { names: tenants, are_shown: tenants.len() > 1 };
        let FindingList { findings, checked, .. } = self.list_findings_of_all(tenants, filter).await?;
        let listening_since_ms = checked.listening_since_ms;
        let mut releases = self.list_releases_of_all(tenants, Some(service), None, OVERVIEW_RELEASES).await?.releases;
        // Drop the entries that were not compared with a previous version, such as placeholders that explain why there
        // is no release.
        releases.retain(|release| !release.previous_version.is_empty());
        Ok(FindingsOverview { findings, newest_releases: releases, listening_since_ms })
    }
}

fn join_findings(tenants: ListedTenants<'_>, mut lists: Vec<FindingList>, limit: usize) -> FindingList {
    for (tenant, list) in tenants.names.iter().zip(&mut lists).filter(|_| tenants.are_shown) {
        for finding in &mut list.findings {
            finding.tenant = tenant.to_string();
        }
        for dismissal in &mut list.dismissals {
            dismissal.tenant = tenant.to_string();
        }
    }
    let mut all = lists.remove(0);
    for FindingList { findings, total, checked, price_note, dismissals, notes, .. } in lists {
        let sum = |of: fn(&FindingScanProgress) -> usize| of(&all.checked) + of(&checked);
        all.checked = FindingScanProgress {
            enabled: all.checked.enabled || checked.enabled,
            listening_since_ms: all.checked.listening_since_ms.max(checked.listening_since_ms),
            until_ms: all.checked.until_ms.into_iter().chain(checked.until_ms).min(),
            services_for_incidents: sum(|it| it.services_for_incidents),
            services_for_incidents_failed: sum(|it| it.services_for_incidents_failed),
            services: sum(|it| it.services),
            services_with_versions: sum(|it| it.services_with_versions),
            services_with_memory: sum(|it| it.services_with_memory),
            releases_judged: sum(|it| it.releases_judged),
            releases_not_judged: sum(|it| it.releases_not_judged),
            releases_too_early: sum(|it| it.releases_too_early),
            releases_ready_ms: all.checked.releases_ready_ms.max(checked.releases_ready_ms),
            leaks_checked: sum(|it| it.leaks_checked),
            leaks_only_steep: sum(|it| it.leaks_only_steep),
            leaks_too_early: sum(|it| it.leaks_too_early),
            leaks_ready_ms: all.checked.leaks_ready_ms.max(checked.leaks_ready_ms),
            ..FindingScanProgress::default()
        };
        all.total += total;
        all.findings.extend(findings);
        all.dismissals.extend(dismissals);
        all.notes.extend(notes);
        if all.price_note != price_note {
            "Each cost assumes the prices of its tenant.".clone_into(&mut all.price_note);
        }
    }
    all.checked.write_summary();
    // Tenants that share a receiver have the same note.
    all.notes.sort_by(|left, right| left.text.cmp(&right.text));
    all.notes.dedup();
    sort_by_urgency(&mut all.findings);
    all.findings.truncate(limit);
    all
}

fn join_releases(tenants: ListedTenants<'_>, mut lists: Vec<ReleasesResponse>, limit: usize) -> ReleasesResponse {
    if !tenants.are_shown {
        return lists.remove(0);
    }
    let mut all = ReleasesResponse { total: lists.iter().map(|list| list.total).sum(), releases: Vec::new() };
    for (tenant, list) in tenants.names.iter().zip(lists) {
        for mut release in list.releases {
            release.set_tenant(tenant.as_str());
            all.releases.push(release);
        }
    }
    all.releases.sort_by_key(|release| -release.since_ms);
    all.releases.truncate(limit);
    all
}
