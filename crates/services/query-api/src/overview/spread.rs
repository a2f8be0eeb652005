//! Finds out how far the trouble of a lead reaches: whether one value of a label holds it, and whether other services have it too.

use std::collections::BTreeMap;

use flamelake_analysis::compare::NamedGrowth;
use flamelake_analysis::overview::culprit::{find_value_with_excess, has_share_grown};
use flamelake_analysis::overview::topic::ENDPOINT_LABELS;
use flamelake_model::label_meaning::WellKnownLabelKind;
use flamelake_model::{MINUTE_MS, StatusError, label_name};

use super::judgement::{Judgement, Sides};
use super::source::{KindProfiles, keep_matchers, service_of};
use crate::selection::join_first_names;

/// At most so many labels are searched for the value that holds a growth, and at most `VALUES_MAX` values are named.
const LABELS_MAX: usize = 8;
const VALUES_MAX: usize = 2;
/// The time that is read of all other services, for each side.
const OTHER_SERVICES_MS: i64 = 5 * MINUTE_MS;

/// Returns the sentences on how far the trouble that a comparison has judged reaches.
pub(super) async fn describe_spread(judgement: &Judgement<'_>) -> Result<Vec<String>, StatusError> {
    let mut sentences = Vec::from_iter(Box::pin(describe_labels_with_excess(&judgement.sides)).await?);
    if let Some(culprit) = &judgement.culprit {
        sentences.extend(Box::pin(describe_other_services(&judgement.sides, culprit)).await?);
    }
    Ok(sentences)
}

/// Returns a sentence that names the endpoint, the customer or another value of a label that holds the growth, if there is one.
async fn describe_labels_with_excess(sides: &Sides<'_>) -> Result<Option<String>, StatusError> {
    // Pods and versions have comparisons of their own.
    let has_own_rule = |name: &str| {
        let mut kinds = WellKnownLabelKind::PROCESS_IDENTITY
            .into_iter()
            .chain([WellKnownLabelKind::Version, WellKnownLabelKind::Profiler]);
        name.starts_with("__") || name == label_name::SERVICE_NAME || kinds.any(|kind| kind.includes_label_name(name))
    };
    let mut names =
        Vec::from_iter(sides.candidate.label_names.iter().map(String::as_str).filter(|name| !has_own_rule(name)));
    names.sort_by_key(|name| !ENDPOINT_LABELS.contains(name));
    let mut named = Vec::new();
    for name in names.into_iter().take(LABELS_MAX) {
        let after = read_costs(&sides.candidate, name).await?;
        if after.len() > 1 && named.len() < VALUES_MAX {
            let before = read_costs(&sides.baseline, name).await?;
            named.extend(find_value_with_excess(&before, &after).map(|value| format!("{name}={value}")));
        }
    }
    Ok((!named.is_empty()).then(|| format!("Most of the growth has the label {}.", named.join(" and "))))
}

/// Returns a sentence that names the other services in which the function `culprit` grew at the same time, if there are any.
async fn describe_other_services(sides: &Sides<'_>, culprit: &NamedGrowth) -> Result<Option<String>, StatusError> {
    let KindProfiles { api, request, kind, selection, .. } = &sides.candidate;
    let all_services = keep_matchers(selection, |matcher| matcher.name() == label_name::TENANT_ID);
    let fleet = Box::pin(api.open_source(request, kind.clone(), &all_services)).await?;
    let mut shares = Vec::new();
    for (from_ms, until_ms) in [sides.baseline.range(), sides.candidate.range()] {
        let profiles = fleet.within(from_ms.max(until_ms - OTHER_SERVICES_MS), until_ms);
        let own = read_costs(&profiles.with_term(&culprit.to_filter_term("focus")), label_name::SERVICE_NAME).await?;
        let mut costs = read_costs(&profiles, label_name::SERVICE_NAME).await?;
        costs.iter_mut().for_each(|(service, cost)| *cost = own.get(service).map_or(0.0, |own| own / *cost));
        shares.push(costs);
    }
    let own_service = service_of(&selection.selector);
    let has_grown = |service: &&String| {
        Some(*service) != own_service.as_ref()
            && shares[0].get(*service).is_some_and(|before| has_share_grown(*before, shares[1][*service]))
    };
    let others = Vec::from_iter(shares[1].keys().filter(has_grown));
    Ok((!others.is_empty()).then(|| format!("It also grew in {}.", join_first_names(&others))))
}

/// Reads the cost of each value of a label. The cost without that label is listed under the empty value.
async fn read_costs(profiles: &KindProfiles<'_>, label: &str) -> Result<BTreeMap<String, f64>, StatusError> {
    let rows = Box::pin(profiles.read_groups(label)).await?;
    Ok(rows.into_iter().map(|mut row| (row.labels.remove(label).unwrap_or_default(), row.reading.together)).collect())
}
