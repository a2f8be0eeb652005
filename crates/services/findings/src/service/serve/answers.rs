//! Builds the API responses from a tenant's stored findings. The current prices, limits and retention are applied at
//! read time.

use std::cmp::Reverse;

use flamelake_api::roles::QueryPriority;
use flamelake_detection::finding::{
    Finding, FindingEvent, FindingEventKind, FindingKind, FindingList, FindingScanProgress, FindingState, Release,
    ReleaseVerdict, ReleasesResponse, TroubleKind,
};
use flamelake_detection::watch::{LeakDetectionSensitivity, RELEASE_OBSERVATION_MIN_MS};
use flamelake_model::{DAY_MS, StatusError, TenantId, TimeRange};
use flamelake_readings::reading::QueryResultCaveat;

use crate::scope::is_watched;
use crate::service::FindingsService;
use crate::service::check::reader::select_service;
use crate::service::keep::document::{FindingsDocument, finding_id};
use crate::service::keep::life::StoredFinding;

const WEEK_MS: i64 = 7 * DAY_MS;

/// Selects the findings that a client has requested. A field that is `None` matches everything.
#[derive(Clone, Copy, Debug)]
pub(crate) struct FindingFilter<'a> {
    pub(crate) state: Option<FindingState>,
    pub(crate) kind: Option<FindingKind>,
    pub(crate) service: Option<&'a str>,
    /// Selects one finding, and those that are listed as one with it.
    pub(crate) id: Option<&'a str>,
    /// Selects the episodes of one trouble.
    pub(crate) key: Option<&'a str>,
    /// A time in which the trouble must have shown.
    pub(crate) active: Option<TimeRange>,
    pub(crate) limit: usize,
}

impl FindingFilter<'_> {
    /// Whether it may select episodes that have left the `live` document.
    fn needs_history(&self, live: &FindingsDocument) -> bool {
        let Some(history) = &live.history else { return false };
        let is_found = self.id.is_some_and(|id| live.find(id).is_some());
        let reaches_back = self.active.is_none_or(|span| span.from_ms <= history.until_ms);
        let has_ended_state = match self.state {
            Some(FindingState::Open) => false,
            Some(FindingState::Dismissed) => live.has_silence_without_finding(),
            Some(FindingState::Resolved) | None => true,
        };
        has_ended_state && reaches_back && !is_found
    }
}

/// Lists each incident that a regression, a leak or an outlier explains as a part of that finding.
fn fold_incidents(findings: &mut Vec<StoredFinding>) {
    for stored in findings.extract_if(.., |it| it.explained_by.is_some()).collect::<Vec<_>>() {
        let mut all = findings.iter_mut().map(|it| &mut it.finding);
        let Some(finding) = all.find(|it| stored.explained_by.as_ref() == Some(&it.id)) else {
            findings.push(stored);
            continue;
        };
        let Finding { id, function, place, events, harm, resolved_ms, .. } = stored.finding;
        finding.harm = finding.harm.or(harm.filter(|_| resolved_ms.is_none()));
        finding.place = finding.place.take().or(place.filter(|_| function == finding.function));
        finding.replaces.push(id);
        let is_shared = |event: &FindingEvent| {
            matches!(event.kind, FindingEventKind::Sent | FindingEventKind::EndSent | FindingEventKind::Alerted)
        };
        finding.events.extend(events.into_iter().filter(is_shared));
        finding.events.sort_by_key(|event| event.at_ms);
    }
}

/// Merges advice into the open regression that concerns the same function, so that the cost is not counted twice. Advice is a finding that
/// reports a known pattern of wasteful code. The regression takes over its suggested fix.
fn fold_advice(findings: &mut Vec<StoredFinding>) {
    let is_open = |it: &Finding, kind: FindingKind| (it.kind, it.state) == (kind, FindingState::Open);
    for stored in findings.extract_if(.., |it| is_open(&it.finding, FindingKind::Advice)).collect::<Vec<_>>() {
        let advice = &stored.finding;
        let has_brought = |it: &&mut Finding| {
            is_open(it, FindingKind::Regression)
                && it.service == advice.service
                && (it.function == advice.function || it.other_functions.contains(&advice.function))
                && it.cores * 3.0 >= advice.cores
        };
        match findings.iter_mut().map(|stored| &mut stored.finding).find(has_brought) {
            Some(regression) => regression.remedy.clone_from(&advice.remedy),
            None => findings.push(stored),
        }
    }
}

/// Joins the findings that a list shows as one. With an `id`, it keeps only that trouble, and its parts stay beside it. The link in a
/// message names a part, and must lead to that part's own figures.
fn fold(findings: &mut Vec<StoredFinding>, id: Option<&str>) {
    let named = findings.iter().find(|stored| Some(&*stored.finding.id) == id);
    let listed = named.map(|stored| stored.explained_by.as_ref().unwrap_or(&stored.finding.id).clone());
    let is_part = |it: &&StoredFinding| listed.as_ref() == Some(it.explained_by.as_ref().unwrap_or(&it.finding.id));
    let mut parts: Vec<_> = findings.iter().filter(is_part).cloned().collect();
    fold_incidents(findings);
    fold_advice(findings);
    if id.is_some() {
        findings.retain(|stored| listed.as_ref() == Some(&stored.finding.id));
        parts.retain(|part| findings.iter().all(|stored| stored.finding.id != part.finding.id));
        findings.append(&mut parts);
    }
}

/// Flags the silences of a tenant that sends nothing at all, if there are several, and returns the note about them.
fn mark_stall(findings: &mut [StoredFinding]) -> Option<QueryResultCaveat> {
    let is_silence = |it: &&mut Finding| it.trouble == TroubleKind::Silence && it.state == FindingState::Open;
    let silences: Vec<_> = findings.iter_mut().map(|stored| &mut stored.finding).filter(is_silence).collect();
    if silences.len() < 2 {
        return None;
    }
    for finding in silences {
        finding.is_part_of_stall = true;
    }
    let text = "No service sends profiles. Check the agents, and their way to this server, before the services.";
    Some(QueryResultCaveat::new("all_silent", text.to_owned()))
}

/// Sorts open findings first, then those with harm, then by kind, and then by cost. What is happening now comes first, then leaks, because they end in an
/// outage. Advice comes last.
pub(crate) fn sort_by_urgency(findings: &mut [Finding]) {
    const BY_URGENCY: [FindingKind; 6] = [
        FindingKind::Restarts,
        FindingKind::Incident,
        FindingKind::Leak,
        FindingKind::Regression,
        FindingKind::Outlier,
        FindingKind::Advice,
    ];
    let rank = |it: &Finding| {
        let cents = (it.cost_per_year.unwrap_or_default() * 100.0) as i64;
        let kind = BY_URGENCY.iter().position(|kind| *kind == it.kind);
        (it.state != FindingState::Open, it.harm.is_none(), kind, Reverse(cents))
    };
    let size = |it: &Finding| (Reverse((it.cores * 1e6) as i64), Reverse(it.memory_bytes as i64), Reverse(it.since_ms));
    findings.sort_by(|left, right| (rank(left), size(left), &left.id).cmp(&(rank(right), size(right), &right.id)));
}

impl FindingsService {
    /// Loads a tenant's findings and releases, with current prices. Leaves out expired entries, and services for which findings are
    /// disabled. The history is read only if the `filter` needs it.
    async fn load_shown(
        &self,
        tenant: &TenantId,
        filter: Option<FindingFilter<'_>>,
    ) -> Result<FindingsDocument, StatusError> {
        let limits = self.deps.limits.for_tenant(tenant);
        let prices = self.prices(tenant);
        let mut document = self.load_with_progress(tenant).await?;
        if filter.is_some_and(|filter| filter.needs_history(&document)) {
            self.add_history(tenant, &mut document).await?;
        }
        document.findings.retain(|stored| is_watched(&limits, &stored.finding.service));
        document.releases.retain(|stored| is_watched(&limits, &stored.release.service));
        if let Some(key) = filter.and_then(|filter| filter.key) {
            document.findings.retain(|stored| stored.finding.key == key);
        }
        fold(&mut document.findings, filter.and_then(|filter| filter.id));
        for stored in &mut document.findings {
            stored.finding.present(&prices);
        }
        Ok(document)
    }

    /// Returns a stored finding as its readers get it.
    pub(crate) fn present(&self, tenant: &TenantId, stored: &Finding) -> Finding {
        let mut finding = stored.clone();
        finding.present(&self.prices(tenant));
        finding
    }

    pub(crate) async fn list_findings(
        &self,
        tenant: &TenantId,
        filter: FindingFilter<'_>,
    ) -> Result<FindingList, StatusError> {
        let mut document = self.load_shown(tenant, Some(filter)).await?;
        let prices = self.prices(tenant);
        let checked = self.describe_checks(tenant, &document);
        let mut notes = self.describe_failing_receivers(tenant, &document).await;
        notes.extend(document.delay.take());
        if let Some(check) = document.find_current_check(self.now_ms()).cloned() {
            notes.extend(check.suppressions);
            notes.extend(check.is_stalled.then(|| mark_stall(&mut document.findings)).flatten());
        }
        let mut dismissals: Vec<_> = document.list_service_dismissals().cloned().collect();
        dismissals.retain(|dismissal| filter.service.is_none() || filter.service == dismissal.service.as_deref());
        let matches = |finding: &Finding| {
            filter.state.is_none_or(|state| state == finding.state)
                && filter.kind.is_none_or(|kind| kind == finding.kind)
                && filter.service.is_none_or(|service| service == finding.service)
                && filter.active.is_none_or(|span| finding.has_shown_within(span.from_ms, span.until_ms))
        };
        let mut findings: Vec<Finding> =
            document.findings.into_iter().map(|stored| stored.finding).filter(matches).collect();
        sort_by_urgency(&mut findings);
        let total = findings.len();
        findings.truncate(filter.limit);
        Ok(FindingList {
            findings,
            total,
            checked,
            price_note: prices.describe_assumed_prices(),
            prices,
            dismissals,
            notes,
        })
    }

    fn describe_checks(&self, tenant: &TenantId, document: &FindingsDocument) -> FindingScanProgress {
        let service_counts = document.service_counts.unwrap_or_default();
        let since_ms = self.now_ms() - WEEK_MS;
        // The first version of a service that the periodic checks see does not count as a release, because it has no predecessor to compare
        // with.
        let first_ms = document.find_first_release_times();
        let is_first = |release: &Release| first_ms.get(release.service.as_str()) == Some(&release.since_ms);
        let recent = || document.releases.iter().map(|stored| &stored.release).filter(|it| it.since_ms >= since_ms);
        let pending = || recent().filter(|release| release.verdict == ReleaseVerdict::Pending);
        // A release can start in several environments at different times. Its verdict has to wait until the release has run long enough in
        // the environment where it started last.
        let newest_start_ms =
            |release: &Release| release.environments.last().map_or(release.since_ms, |it| it.since_ms);
        let coverages = || document.leak_coverage.values().copied();
        let leaks_ready_ms = || {
            coverages().filter_map(|coverage| match coverage {
                LeakDetectionSensitivity::TooEarly(ready_ms) => Some(ready_ms),
                _ => None,
            })
        };
        let enabled = self.deps.limits.for_tenant(tenant).findings_enabled;
        let incident_check = document.find_current_check(self.now_ms()).filter(|_| enabled);
        let mut checked = FindingScanProgress {
            enabled,
            listening_since_ms: self.find_listening_start_ms(document),
            services_for_incidents: incident_check.map_or(0, |check| check.services),
            services_for_incidents_failed: incident_check.map_or(0, |check| check.failed),
            until_ms: document.service_counts.map(|service_counts| service_counts.until_ms),
            services: service_counts.services,
            services_with_versions: service_counts.with_versions,
            services_with_memory: service_counts.with_memory,
            releases_judged: recent()
                .filter(|it| matches!(it.verdict, ReleaseVerdict::Pass | ReleaseVerdict::Fail))
                .count(),
            releases_not_judged: recent().filter(|it| it.verdict == ReleaseVerdict::NotJudged && !is_first(it)).count(),
            releases_too_early: pending().count(),
            releases_ready_ms: pending().map(|release| newest_start_ms(release) + RELEASE_OBSERVATION_MIN_MS).max(),
            leaks_checked: coverages().filter(|coverage| *coverage >= LeakDetectionSensitivity::Steep).count(),
            leaks_only_steep: coverages().filter(|coverage| *coverage == LeakDetectionSensitivity::Steep).count(),
            leaks_too_early: leaks_ready_ms().count(),
            leaks_ready_ms: leaks_ready_ms().max(),
            ..FindingScanProgress::default()
        };
        checked.write_summary();
        checked
    }

    pub(crate) async fn list_releases(
        &self,
        tenant: &TenantId,
        service: Option<&str>,
        version: Option<&str>,
        limit: usize,
    ) -> Result<ReleasesResponse, StatusError> {
        let document = self.load_shown(tenant, None).await?;
        let matches = |it: &&Release| {
            service.is_none_or(|name| name == it.service) && version.is_none_or(|name| name == it.version)
        };
        let matching = || document.releases.iter().map(|stored| &stored.release).filter(matches);
        let first_ms = document.find_first_release_times();
        let with_finding = |release: &Release| {
            let id = finding_id(FindingKind::Regression, &release.service, &release.version);
            let is_first_version = release.verdict == ReleaseVerdict::NotJudged
                && release.previous_version.is_empty()
                && first_ms.get(release.service.as_str()) == Some(&release.since_ms);
            let finding = document.find(&id).map(|stored| stored.finding.clone());
            Release { finding, is_first_version, ..release.clone() }
        };
        let mut releases: Vec<Release> = matching().take(limit).map(with_finding).collect();
        if let Some(service) = service.filter(|_| releases.is_empty()) {
            releases.extend(self.explain_absence(tenant, service, version).await?);
        }
        let note = self.prices(tenant).describe_assumed_prices();
        for release in releases.iter_mut().filter(|_| version.is_some()) {
            let link = release.finding.as_ref().and_then(|finding| self.outbox.link_to(tenant, finding));
            release.markdown =
                release.to_markdown(&note) + &link.map(|link| format!("\n[Evidence](<{link}>)\n")).unwrap_or_default();
        }
        Ok(ReleasesResponse { total: matching().count().max(releases.len()), releases })
    }

    /// Returns a placeholder entry for a requested release that is not listed. The entry explains why the release is missing, and whether
    /// it may still appear.
    async fn explain_absence(
        &self,
        tenant: &TenantId,
        service: &str,
        version: Option<&str>,
    ) -> Result<Option<Release>, StatusError> {
        let reader = self.reader(tenant, QueryPriority::Interactive);
        let release = |verdict, reason: &str| Release {
            service: service.to_owned(),
            version: version.unwrap_or_default().to_owned(),
            verdict,
            reason: reason.to_owned(),
            ..Release::default()
        };
        if !is_watched(&reader.limits, service) {
            let reason = "The service is not checked for findings, because findings.enabled is false or findings.ignored-services excludes it.";
            return Ok(Some(release(ReleaseVerdict::NotJudged, reason)));
        }
        let week = TimeRange::half_open(reader.now_ms - WEEK_MS, reader.now_ms);
        let labels = reader.limits.findings_version_labels.join(", ");
        let found = match reader.list_services(&select_service(service), week).await?.remove(service) {
            None => release(ReleaseVerdict::Pending, "The service has no profiles in the last seven days."),
            Some(inventory) if inventory.version_label.is_none() => release(
                ReleaseVerdict::NotJudged,
                &format!("The service has no version label: add one of {labels} to its profiles."),
            ),
            Some(inventory) if inventory.rollouts.is_empty() => release(
                ReleaseVerdict::NotJudged,
                "The service has no profiles of CPU time or allocations with a version.",
            ),
            Some(inventory) if version.is_some_and(|version| inventory.rollouts.iter().any(|it| it.0 == version)) => {
                release(
                    ReleaseVerdict::Pending,
                    "This version has not been checked yet. If it no longer runs, request a refresh.",
                )
            }
            Some(_) => release(ReleaseVerdict::Pending, "No profile has this version yet."),
        };
        Ok(Some(found).filter(|found| version.is_some() || found.verdict == ReleaseVerdict::NotJudged))
    }
}
