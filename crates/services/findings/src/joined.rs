//! Merges the findings and releases of several tenants into one list.

use flamelake_analysis::finding::{FindingList, FindingScanProgress, FindingState, FindingsOverview, ReleasesResponse};
use flamelake_model::{StatusError, TenantId};

use crate::answers::{FindingFilter, sort_by_urgency};
use crate::service::FindingsService;

/// The number of findings and of releases in the overview of a service.
const OVERVIEW_FINDINGS: usize = 20;
const OVERVIEW_RELEASES: usize = 3;

impl FindingsService {
    /// Returns the open findings and the newest releases of a service, for its overview.
    pub async fn list_open_findings_and_newest_releases(
        &self,
        tenants: &[TenantId],
        service: &str,
    ) -> Result<FindingsOverview, StatusError> {
        let filter = FindingFilter {
            state: Some(FindingState::Open),
            kind: None,
            service: Some(service),
            limit: OVERVIEW_FINDINGS,
        };
        let mut findings = Vec::new();
        let mut releases = Vec::new();
        for tenant in tenants {
            self.advise_new_services(tenant, Some(service)).await;
            findings.push(self.list_findings(tenant, filter).await?);
            releases.push(self.list_releases(tenant, Some(service), None, OVERVIEW_RELEASES).await?);
        }
        let mut releases = join_releases(tenants, releases, OVERVIEW_RELEASES).releases;
        // Drop the entries that were not compared with a previous version, such as placeholders that explain why there
        // is no release.
        releases.retain(|release| !release.previous_version.is_empty());
        let open_findings = join_findings(tenants, findings, OVERVIEW_FINDINGS).findings;
        Ok(FindingsOverview { open_findings, newest_releases: releases })
    }
}

pub(crate) fn join_findings(tenants: &[TenantId], mut lists: Vec<FindingList>, limit: usize) -> FindingList {
    for (tenant, list) in tenants.iter().zip(&mut lists).filter(|_| tenants.len() > 1) {
        list.findings.iter_mut().for_each(|finding| finding.tenant = tenant.to_string());
    }
    let mut all = lists.remove(0);
    for FindingList { findings, total, checked, price_note, .. } in lists {
        let sum = |of: fn(&FindingScanProgress) -> usize| of(&all.checked) + of(&checked);
        all.checked = FindingScanProgress {
            enabled: all.checked.enabled || checked.enabled,
            until_ms: all.checked.until_ms.into_iter().chain(checked.until_ms).min(),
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
            summary: String::new(),
        };
        all.checked.summary = all.checked.summarise();
        all.total += total;
        all.findings.extend(findings);
        if all.price_note != price_note {
            "Each cost assumes the prices of its tenant.".clone_into(&mut all.price_note);
        }
    }
    sort_by_urgency(&mut all.findings);
    all.findings.truncate(limit);
    all
}

pub(crate) fn join_releases(tenants: &[TenantId], mut lists: Vec<ReleasesResponse>, limit: usize) -> ReleasesResponse {
    if lists.len() == 1 {
        return lists.remove(0);
    }
    let mut all = ReleasesResponse { total: lists.iter().map(|list| list.total).sum(), releases: Vec::new() };
    for (tenant, list) in tenants.iter().zip(lists) {
        for mut release in list.releases {
            release.tenant = tenant.to_string();
            release.finding.iter_mut().for_each(|finding| finding.tenant = tenant.to_string());
            all.releases.push(release);
        }
    }
    all.releases.sort_by_key(|release| -release.since_ms);
    all.releases.truncate(limit);
    all
}
