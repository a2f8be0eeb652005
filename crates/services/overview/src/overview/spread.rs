//! Finds out how far the trouble of a lead reaches: whether one value of a label holds it, and whether other services have it too.

use std::collections::BTreeMap;

use flamelake_detection::incident::RECENT;
use flamelake_detection::overview::spread::{find_value_with_excess, has_share_grown};
use flamelake_model::label_meaning::WellKnownLabelKind;
use flamelake_model::{MINUTE_MS, StatusError, label_name};
use flamelake_query_model::stack_filter::format_filter_term;
use flamelake_readings::topic::ENDPOINT_LABELS;

use super::sides::Sides;
use super::source::{KindProfiles, keep_matchers, service_of};

/// Maximum number of labels that are searched for the value that accounts for a growth.
const LABELS_MAX: usize = 8;

/// Lists the endpoint, the customer or other values of labels that hold the growth, as `name=value`.
pub(super) async fn list_labels_with_excess(sides: &Sides<'_>) -> Result<Vec<String>, StatusError> {
    // Pods and versions have comparisons of their own.
    let has_own_rule = |name: &str| {
        let mut kinds = WellKnownLabelKind::PROCESS_IDENTITY
            .into_iter()
            .chain([WellKnownLabelKind::Version, WellKnownLabelKind::Profiler]);
        name.starts_with("__") || name == label_name::SERVICE_NAME || kinds.any(|kind| kind.includes_label_name(name))
    };
    let mut names: Vec<_> =
        sides.candidate.label_names.iter().map(String::as_str).filter(|name| !has_own_rule(name)).collect();
    names.sort_by_key(|name| !ENDPOINT_LABELS.contains(name));
    let mut named = Vec::new();
    for name in names.into_iter().take(LABELS_MAX) {
        let after = read_costs(&sides.candidate, name).await?;
        if after.len() > 1 {
            let before = read_costs(&sides.baseline, name).await?;
            named.extend(find_value_with_excess(&before, &after).map(|value| format!("{name}={value}")));
        }
    }
    Ok(named)
}

/// Lists the other services in which `function` grew at the same time.
pub(super) async fn list_other_services(sides: &Sides<'_>, function: &str) -> Result<Vec<String>, StatusError> {
    let focus = format_filter_term("focus", &format!("name:{function}"));
    let KindProfiles { api, request, kind, selection, .. } = &sides.candidate;
    let all_services = keep_matchers(selection, |matcher| matcher.name() == label_name::TENANT_ID);
    let fleet = Box::pin(api.open_source(request, kind.clone(), &all_services)).await?;
    let mut shares = Vec::new();
    for (from_ms, until_ms) in [sides.baseline.range(), sides.candidate.range()] {
        let profiles = fleet.within(from_ms.max(until_ms - RECENT as i64 * MINUTE_MS), until_ms);
        let own = read_costs(&profiles.with_term(&focus), label_name::SERVICE_NAME).await?;
        let mut costs = read_costs(&profiles, label_name::SERVICE_NAME).await?;
        for (service, cost) in &mut costs {
            *cost = own.get(service).map_or(0.0, |own| own / *cost);
        }
        shares.push(costs);
    }
    let own_service = service_of(&selection.selector);
    let has_grown = |service: &&String| {
        Some(*service) != own_service.as_ref()
            && shares[0].get(*service).is_some_and(|before| has_share_grown(*before, shares[1][*service]))
    };
    Ok(shares[1].keys().filter(has_grown).cloned().collect())
}

/// Reads the cost of each value of a label. The cost without that label is listed under the empty value.
async fn read_costs(profiles: &KindProfiles<'_>, label: &str) -> Result<BTreeMap<String, f64>, StatusError> {
    let rows = Box::pin(profiles.read_groups(label)).await?;
    Ok(rows.into_iter().map(|mut row| (row.labels.remove(label).unwrap_or_default(), row.reading.together)).collect())
}
