//! Finds the badges that the background check has not stored (docs/design/overview.md#badges). Short samples of all services show the
//! suspects, and the detector then judges each of them, as it does for an overview.

use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet};

use flamelake_detection::finding::{FindingState, TroubleKind};
use flamelake_detection::incident::RECENT;
use flamelake_detection::overview::BadgeList;
use flamelake_detection::overview::suspects::{FleetSamples, ProbeKind, SampleTime, Suspect, list_sample_times};
use flamelake_model::label_meaning::WellKnownLabelKind;
use flamelake_model::{Labels, StatusError, label_name};
use flamelake_query_frontend::request::{BatchOwner, Request};
use flamelake_query_frontend::selection::{join_first_names, missing_data_notes};
use flamelake_query_model::query::{Query, Selection, kind};
use flamelake_readings::kind::EquivalentProfileTypes;
use flamelake_readings::reading::QueryResultCaveat;
use flamelake_readings::topic::{
    OWN_CODE_IN_HANDLERS_FILTER, ProfileCategory, group_types_for_overview, includes_idle_thread_time,
};
use flamelake_rpc::large_answers::run_blocking;
use futures::future::{join_all, try_join_all};

use super::detection::Evaluation;
use super::incident::{BadgedService, find_service_badge};
use super::records::Records;
use super::source::KindProfiles;
use super::tenant_service::{list_key_labels, split_service_key, to_service_key};
use super::{KINDS_MAX, StoredFindings};
use crate::Overviews;
use crate::batched::BatchedQueries;

/// At most so many services are examined, `SERVICES_AT_ONCE` of them in one batch.
const SERVICES_MAX: usize = 50;
const SERVICES_AT_ONCE: usize = 8;
/// At most so many kinds of measurement are sampled. The services of a fleet do not all send the same kinds.
const FLEET_KINDS_MAX: usize = 2 * KINDS_MAX;

impl Overviews {
    /// Lists the selected services that have a lead at the end of the range.
    pub(crate) async fn list_badges(
        &self,
        request: &Request,
        selector: &str,
        (start, end): (i64, i64),
        findings: &dyn StoredFindings,
    ) -> Result<BadgeList, StatusError> {
        let mut list = BadgeList::default();
        let Some(selection) = self.check_selection(request, selector, start, end).await? else { return Ok(list) };
        let selection = self.select_history(request, &selection);
        let mut kinds = self.list_fleet_kinds(request, &selection).await?;
        if kinds.len() > FLEET_KINDS_MAX {
            let names: Vec<_> = kinds.drain(FLEET_KINDS_MAX..).map(|kind| kind.name).collect();
            let text =
                format!("These kinds of measurement were not searched for trouble: {}.", join_first_names(&names));
            list.notes.push(QueryResultCaveat::new("kinds_left_out", text));
        }
        let mut probes = Vec::new();
        for kind in kinds {
            probes.extend(list_probes(Box::pin(self.open_source(request, kind, &selection)).await?));
        }

        let mut suspects = Box::pin(list_suspects(&probes)).await?;
        if suspects.len() > SERVICES_MAX {
            let count = suspects.len();
            let text = format!(
                "The last minutes of {count} services may differ from usual, but only the {SERVICES_MAX} with the largest change were examined."
            );
            list.notes.push(QueryResultCaveat::new("services_left_out", text));
            suspects.truncate(SERVICES_MAX);
        }
        let search = BadgeSearch { api: self, request, selection: &selection, probes: &probes, findings };
        for some in suspects.chunks(SERVICES_AT_ONCE) {
            for (badged, note) in Box::pin(search.search_batch(some)).await? {
                if let Some(BadgedService { badge, incident }) = badged {
                    list.badges.push(badge);
                    list.findings.extend(incident);
                }
                list.notes.extend(note.filter(|note| list.notes.iter().all(|known| known.kind != note.kind)));
            }
        }
        list.sort_by_urgency();
        list.notes.extend(missing_data_notes(None, &request.list_excluded()));
        Ok(list)
    }

    /// Lists the kinds of measurement that the services sent in the range or in the day before it, because they may be silent now.
    async fn list_fleet_kinds(
        &self,
        request: &Request,
        selection: &Selection,
    ) -> Result<Vec<EquivalentProfileTypes>, StatusError> {
        let selection = self.extend_to_day_before(request, selection);
        let query = Query::new(selection, kind::LabelSets { names: vec![label_name::PROFILE_TYPE.to_owned()] });
        let sets: BTreeSet<Labels> = self.frontend.execute(request, query).await?;
        let types = sets.iter().filter_map(|set| set.get(label_name::PROFILE_TYPE)).map(str::to_owned);
        Ok(group_types_for_overview(&types.into_iter().collect::<Vec<_>>()))
    }
}

/// The profiles of all selected services in one kind of measurement, with the stack filter under which they are sampled.
type Probe<'a> = KindProfiles<'a>;

/// Returns the probes for one kind of measurement. Idle threads can hide a wait, so a kind that has them is also sampled in requests,
/// and in own code.
fn list_probes(fleet: KindProfiles<'_>) -> Vec<Probe<'_>> {
    if !includes_idle_thread_time(&fleet.kind) {
        return vec![fleet];
    }
    let in_requests = fleet.with_stacks(OWN_CODE_IN_HANDLERS_FILTER);
    let in_own_code = fleet.with_stacks("own");
    let whole = if fleet.kind.name == "wall" { fleet.into_cpu_time() } else { fleet };
    vec![whole, in_requests, in_own_code]
}

fn classify(probe: &Probe<'_>) -> ProbeKind {
    if probe.is_cpu_time {
        ProbeKind::CpuTime
    } else if probe.stacks == "own" {
        ProbeKind::OwnWaits
    } else if ProfileCategory::from_profile_types(&probe.kind) == ProfileCategory::Goroutines {
        ProbeKind::Goroutines
    } else {
        ProbeKind::Other
    }
}

async fn list_suspects(probes: &[Probe<'_>]) -> Result<Vec<Suspect>, StatusError> {
    let mut samples = FleetSamples::new(probes.iter().map(classify).collect());
    let mut reads = Vec::new();
    for (index, probe) in probes.iter().enumerate() {
        // A service may have run only between two samples, and be silent now.
        if probe.is_cpu_time {
            for service in list_services(probe).await? {
                samples.add_service(service, index);
            }
        }
        let times = list_sample_times(probe.find_end_ms()).into_iter().filter(|(_, span)| probe.can_read(span.from_ms));
        reads.extend(times.map(|(time, span)| (index, time, span)));
    }
    // The samples of one time come from the same blocks. A small cache still has them if these reads follow each other.
    reads.sort_by_key(|(_, _, span)| Reverse(span.from_ms));
    for (index, time, span) in reads {
        let probe = &probes[index];
        for row in Box::pin(probe.during(span).read_rows(&list_group_labels(probe, time))).await? {
            if let Some(service) = to_service_key(|name| row.labels.get(name).map(String::as_str)) {
                samples.add_sample(service, index, time, &row.reading);
            }
        }
    }
    run_blocking(move || samples.list_suspects()).await
}

/// Lists the keys of the services that have profiles in the whole range of a probe.
async fn list_services(probe: &Probe<'_>) -> Result<Vec<String>, StatusError> {
    let mut services = Vec::new();
    for selection in probe.selections() {
        let names = list_key_labels(probe.request).iter().map(|name| (*name).to_owned()).collect();
        let query = Query::new(selection, kind::LabelSets { names });
        let sets: BTreeSet<Labels> = probe.api.frontend.execute(probe.request, query).await?;
        services.extend(sets.iter().filter_map(|set| to_service_key(|name| set.get(name))));
    }
    Ok(services)
}

/// Lists the labels by which a sample is grouped. Pods are compared only in the present.
fn list_group_labels(probe: &Probe<'_>, time: SampleTime) -> Vec<&'static str> {
    let mut labels = list_key_labels(probe.request).to_vec();
    if time == SampleTime::Now {
        let kinds = WellKnownLabelKind::PROCESS_IDENTITY.iter();
        labels.extend(kinds.filter_map(|kind| probe.find_label(kind.label_names().iter().copied())));
    }
    labels
}

/// Examines the suspects of one request.
struct BadgeSearch<'a> {
    api: &'a Overviews,
    request: &'a Request,
    selection: &'a Selection,
    probes: &'a [Probe<'a>],
    findings: &'a dyn StoredFindings,
}

impl<'a> BadgeSearch<'a> {
    /// Examines some suspects side by side. Their queries are small and alike, so those of one tenant are joined.
    async fn search_batch(
        &self,
        suspects: &[Suspect],
    ) -> Result<Vec<(Option<BadgedService>, Option<QueryResultCaveat>)>, StatusError> {
        let mut batches = BTreeMap::new();
        let mut searches = Vec::new();
        for suspect in suspects {
            let (tenant, _) = split_service_key(&suspect.service);
            let request = tenant.map_or_else(|| self.request.clone(), |tenant| self.request.of_tenant(tenant));
            let begin = || BatchedQueries::new(&self.api.frontend, BatchOwner::Request(Box::new(request.clone())));
            let batcher = Some(batches.entry(tenant).or_insert_with(begin).add_handle());
            searches.push(Box::pin(self.search_in_own_tenant(Request { batcher, ..request }, suspect)));
        }
        let servers: Vec<_> = batches.values().map(BatchedQueries::serve).collect();
        let (found, _) = futures::join!(try_join_all(searches), join_all(servers));
        found
    }

    /// Like [`Self::find_badge`], for a suspect that is named by its key. It is examined with the `request` of its own tenant. The rest of
    /// the batch waits until that request is dropped.
    async fn search_in_own_tenant(
        &self,
        request: Request,
        keyed: &Suspect,
    ) -> Result<(Option<BadgedService>, Option<QueryResultCaveat>), StatusError> {
        let (tenant, service) = split_service_key(&keyed.service);
        let suspect = Suspect { service: service.to_owned(), ..keyed.clone() };
        let request = &request;
        let search = BadgeSearch { request, ..*self };
        let Some(tenant) = tenant else { return Box::pin(search.find_badge(&suspect)).await };
        let asked = self.selection.range;
        let Some(range) = self.api.frontend.checked_range(request, asked.start().0, asked.end().0).await? else {
            return Ok((None, None));
        };
        let selection = &Selection { range, ..self.selection.clone() };
        let search = BadgeSearch { selection, ..search };
        let (mut badged, note) = Box::pin(search.find_badge(&suspect)).await?;
        if let Some(BadgedService { badge, incident }) = &mut badged {
            badge.tenant = Some(tenant.to_owned());
            for finding in incident.iter_mut() {
                tenant.clone_into(&mut finding.tenant);
            }
        }
        Ok((badged, note))
    }

    /// Returns the badge of a suspect, if it deserves one, and a note if a query failed.
    async fn find_badge(
        &self,
        suspect: &Suspect,
    ) -> Result<(Option<BadgedService>, Option<QueryResultCaveat>), StatusError> {
        let selector = self.selection.selector.clone().with_equal(label_name::SERVICE_NAME, &suspect.service);
        let selection = Selection { selector, ..self.selection.clone() };
        let kinds = Box::pin(self.api.list_overview_sources(self.request, &selection)).await?.kinds;
        let is_suspect = |kind: &KindProfiles<'_>| {
            suspect.probes.iter().any(|probe| self.probes[*probe].kind.name == kind.kind.name)
        };
        let until_ms = selection.range.end().0;
        let records = &Records::default();
        let evaluation = Evaluation { kinds: &kinds, records, until_ms, lasting: RECENT, listening_since_ms: None };
        let mut found = Box::pin(evaluation.detect(&is_suspect)).await?;
        if found.verdicts.is_empty() {
            return Ok((None, found.to_note()));
        }
        // The overview also goes on without findings that cannot be read, and says so.
        let read = self.findings.read_service(&self.request.tenants, &suspect.service, selection.range);
        let mut known = read.await.unwrap_or_default();
        known.findings.retain(|finding| finding.state == FindingState::Open);
        // Another kind can explain a fault, or show its cause. The server's own gaps can explain restarts.
        let has_restarts = found.verdicts.iter().any(|verdict| verdict.trouble_kind() == TroubleKind::Restarts);
        let has_fault = found.verdicts.iter().any(|verdict| verdict.kind().is_fault());
        if has_fault && !kinds.iter().all(is_suspect) || has_restarts && known.listening_since_ms.is_some() {
            let evaluation = Evaluation { listening_since_ms: known.listening_since_ms, ..evaluation };
            found = Box::pin(evaluation.detect(&|_| true)).await?;
        }
        let note = found.to_note();
        Ok((Box::pin(find_service_badge(&suspect.service, &kinds, found.verdicts, &known)).await?, note))
    }
}
