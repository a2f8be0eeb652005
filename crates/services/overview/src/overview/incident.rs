//! Turns what the detector has found in a service into its badge and, for a fault, into a finding.

use std::collections::BTreeSet;

use flamelake_detection::finding::{
    Finding, FindingEvidence, FindingKind, FindingsOverview, SelectorWithTimeRange, keep_routing_labels,
    list_routing_label_names,
};
use flamelake_detection::incident::extent::Extent;
use flamelake_detection::incident::ranking::rank_verdicts;
use flamelake_detection::incident::sentence::join_names;
use flamelake_detection::incident::verdict::{Symptom, Verdict};
use flamelake_detection::overview::Badge;
use flamelake_model::{Labels, StatusError, TimeRange};
use flamelake_query_model::query::{Query, kind};

use super::leads::Evidence;
use super::source::KindProfiles;

/// The badge of a service that a request has judged.
pub(super) struct BadgedService {
    pub(super) badge: Badge,
    /// The same as a finding without an id, if it is a fault.
    pub(super) incident: Option<Finding>,
}

/// Returns what goes on in a service. `kinds` are its kinds of measurement, and `known` is what is stored of it.
pub(super) async fn find_service_badge(
    service: &str,
    kinds: &[KindProfiles<'_>],
    verdicts: Vec<Verdict>,
    known: &FindingsOverview,
) -> Result<Option<BadgedService>, StatusError> {
    let verdicts = rank_verdicts(verdicts, &known.newest_releases);
    let Some((badge, verdict)) = Badge::choose(service, &verdicts, &known.findings) else { return Ok(None) };
    let incident = if badge.is_fault { Some(Box::pin(write_finding(kinds, &badge, verdict)).await?) } else { None };
    let incident = incident.map(|finding| Finding { scope: Some(finding.find_scope()), ..finding });
    Ok(Some(BadgedService { badge, incident }))
}

pub(super) async fn write_finding(
    kinds: &[KindProfiles<'_>],
    badge: &Badge,
    verdict: &Verdict,
) -> Result<Finding, StatusError> {
    let evidence = Evidence::find(kinds, verdict)?;
    let chart = TimeRange::half_open(verdict.chart.from_ms, verdict.span.until_ms);
    let Extent { location, name: location_name, pod_count } = &verdict.extent;
    let names = evidence.kind.find_pod_labels().location;
    let located: Vec<_> = names.into_iter().zip(location.iter().flatten().cloned()).collect();
    let here = located.iter().fold(evidence.kind.clone(), |profiles, (name, value)| profiles.with_label(name, value));
    let timeline = if location_name.is_empty() { evidence.kind.during(chart) } else { here.during(chart) };
    let candidate = evidence.sides.as_ref().map_or(&timeline, |sides| &sides.candidate);
    let place = Box::pin(evidence.read_place()).await?;
    let affected = here.during(TimeRange::half_open(chart.from_ms.min(verdict.span.from_ms), chart.until_ms));
    Ok(Finding {
        kind: if matches!(verdict.symptom, Symptom::Breaks(_)) { FindingKind::Restarts } else { FindingKind::Incident },
        trouble: verdict.trouble_kind(),
        harm: badge.harm,
        service: badge.service.clone(),
        environment: located.into_iter().filter(|(_, value)| !value.is_empty()).collect(),
        pods: *pod_count,
        title: match location_name.as_str() {
            "" => badge.service.clone(),
            name => format!("{} in {name}", badge.service),
        },
        version: verdict.compared.as_ref().map(|(_, [_, now])| now.pod.version.clone()).unwrap_or_default(),
        profile_type: evidence.kind.kind.types[0].clone(),
        labels: keep_routing_labels(
            &read_common_labels(evidence.sides.as_ref().map_or(&affected, |_| candidate)).await?,
        ),
        function: badge.function.clone(),
        path: verdict.cause.path.clone(),
        other_functions: verdict.cause.callees.clone(),
        place,
        process: join_names(&verdict.pods),
        summary: badge.text.clone(),
        change: badge.change.clone(),
        chart: Some(verdict.chart.clone()),
        amount: verdict.now - verdict.before,
        usual: Some(verdict.before),
        unit: verdict.measure.unit.clone(),
        since_ms: verdict.span.from_ms,
        is_onset_known: verdict.is_onset_known,
        seen_ms: verdict.span.until_ms,
        found_ms: verdict.span.until_ms,
        evidence: FindingEvidence {
            baseline: evidence
                .sides
                .as_ref()
                .filter(|_| !evidence.is_all_new())
                .map(|it| to_scope("before", &it.baseline)),
            candidate: to_scope("now", candidate),
            timeline: Some(to_scope(&badge.service, &timeline)),
            stacks: candidate.destination().stacks,
            process_labels: timeline.find_pod_label().map(str::to_owned).into_iter().collect(),
            ..FindingEvidence::default()
        },
        ..Finding::default()
    })
}

fn to_scope(name: &str, profiles: &KindProfiles<'_>) -> SelectorWithTimeRange {
    let (from_ms, until_ms) = profiles.range();
    SelectorWithTimeRange {
        name: name.to_owned(),
        selector: profiles.selection.selector.to_string(),
        from_ms,
        until_ms,
    }
}

/// Reads the labels for routing alerts that all selected profiles share.
async fn read_common_labels(profiles: &KindProfiles<'_>) -> Result<Labels, StatusError> {
    let names = list_routing_label_names().filter(|name| profiles.label_names.contains(*name));
    let names: Vec<_> = names.map(str::to_owned).collect();
    let mut sets = BTreeSet::<Labels>::new();
    for selection in profiles.selections().into_iter().filter(|_| !names.is_empty()) {
        let query = Query::new(selection, kind::LabelSets { names: names.clone() });
        sets.append(&mut profiles.api.frontend.execute(profiles.request, query).await?);
    }
    let keep_common = |all: Labels, set: Labels| all.filtered(|label| set.get(&label.name) == Some(&*label.value));
    Ok(sets.into_iter().reduce(keep_common).unwrap_or_default())
}
