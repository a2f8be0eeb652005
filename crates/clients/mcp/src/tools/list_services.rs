//! `list_services`: the services that have profiles, their cost, and how it changed.

use std::collections::BTreeMap;

use flamelake_client::readings::{ProfileReportRequest, TABLE_ROWS_MAX};
use flamelake_model::label_name::{PROFILE_TYPE, SERVICE_NAME, TENANT_ID};
use flamelake_readings::kind::group_equivalent_profile_types;
use flamelake_readings::reading::{AggregatedProfileValue, QueryResultCaveat};
use flamelake_readings::report::AggregatedProfileReport;
use flamelake_readings::type_name::short_profile_type_name;
use futures::future::try_join_all;
use schemars::JsonSchema;
use serde::Deserialize;
use serde_json::json;

use super::ToolCall;
use crate::context::Context;
use crate::error::ToolError;
use crate::link::Link;
use crate::page::{Answer, Page, Row};
use crate::profiles::Profiles;
use crate::quote::{escape, quote};
use crate::readings::{cost, explain, qualify_row, reading, write_facts, write_notes};
use crate::selection::{SelectionArgs, explain_empty, with_types};
use crate::times::show_range;

/// Maximum number of kinds of measurement whose costs are queried.
const KINDS_MAX: usize = 8;

#[derive(Debug, Default, Deserialize, JsonSchema)]
#[serde(default)]
pub(super) struct ListServices {
    #[serde(flatten)]
    which: SelectionArgs,
    /// Longest answer in bytes (default 8000).
    max_bytes: usize,
}

/// Two tenants can have services of the same name.
#[derive(Debug, PartialEq, Eq, PartialOrd, Ord)]
struct Service {
    name: String,
    /// `None` if all listed services are of one tenant.
    tenant: Option<String>,
}

impl Service {
    fn from_labels(labels: &BTreeMap<String, String>) -> Self {
        Self { name: labels.get(SERVICE_NAME).cloned().unwrap_or_default(), tenant: labels.get(TENANT_ID).cloned() }
    }

    fn has_labels(&self, labels: &BTreeMap<String, String>) -> bool {
        labels.get(SERVICE_NAME).map_or("", String::as_str) == self.name
            && labels.get(TENANT_ID) == self.tenant.as_ref()
    }
}

/// The profile types of each service.
type ServiceTypes = BTreeMap<Service, Vec<String>>;

/// A list of services that are ranked by the same measurement, such as CPU time. Each measurement needs its own list, because their values
/// cannot be compared.
struct Ranking<'a> {
    profiles: Profiles,
    services: Vec<&'a Service>,
}

/// The cost of each service in one measurement, such as CPU time. It is fetched for the requested time range and for the range before it.
struct Costs {
    now: AggregatedProfileReport,
    /// The costs in the preceding period of the same length. A failure here does not fail the tool call.
    before: Result<AggregatedProfileReport, ToolError>,
}

impl ToolCall for ListServices {
    const NAME: &'static str = "list_services";
    const TITLE: &'static str = "List services";
    const ABOUT: &'static str = "\
        Start here. Lists the services that have profiles, the costliest first, with the profile types of each, \
        its cost in the time range, and how that changed against the time just before.";

    async fn answer(self, context: &Context) -> Result<Answer, ToolError> {
        let all = self.which.profiles(context)?;
        let types = service_types(&all, context).await?;
        let rankings = rankings(&self.which.profile_type, &all, &types)?;
        let costs = try_join_all(rankings.iter().take(KINDS_MAX).map(|one| fetch_costs(one, context))).await?;
        let listed: Vec<&Service> = rankings.iter().flat_map(|ranking| ranking.services.iter().copied()).collect();
        let common = common_types(listed.iter().map(|name| &types[*name][..]));
        let mut page =
            Page::new(self.max_bytes, Link::for_profiles("services", &rankings[0].profiles).to_url(&context.site));
        let first = &costs[0].now;
        page.line(&format!(
            "{} services with profiles, {}.",
            listed.len(),
            show_range([first.from_ms, first.until_ms])
        ));
        write_facts(&mut page, first, &context.site);
        for (ranking, costs) in rankings.iter().zip(&costs).skip(1) {
            let name = quote(&short_profile_type_name(&ranking.profiles.type_id));
            let about =
                |note: &QueryResultCaveat| QueryResultCaveat::new(&note.kind, format!("About {name}: {}", note.text));
            let notes = costs.now.notes.iter().filter(|note| note.kind != "range_cut").map(about).collect();
            write_notes(&mut page, &AggregatedProfileReport { notes, ..costs.now.clone() }, &context.site);
        }
        if let Some(problem) = costs.iter().find_map(|costs| costs.before.as_ref().err()) {
            page.notes(&[QueryResultCaveat::new(
                "data_left_out",
                format!("Changes are unknown. About the time before: {}", problem.0),
            )]);
        }
        let advice = "services are left out because they do not have this profile type: leave out profile_type.";
        page.left_out("services_without_type", types.len() - listed.len(), advice);
        page.line(&format!("Profile types, unless a line names others: {}", short_names(common)));
        page.line("Cost; change against the time just before, equally long; service:");
        page.fact(
            "profile_types",
            json!(common.iter().map(|id| escape(&short_profile_type_name(id))).collect::<Vec<_>>()),
        );
        let mut rows = Vec::new();
        for (ranking, costs) in rankings.iter().zip(&costs) {
            for group in &costs.now.groups {
                let service = &Service::from_labels(&group.labels);
                if ranking.services.contains(&service) {
                    let own_types = Some(&types[service][..]).filter(|own| *own != common);
                    let mut row = row(rows.len(), service, &group.reading, costs, own_types);
                    if ranking.profiles != rankings[0].profiles {
                        let kind = short_profile_type_name(&ranking.profiles.type_id);
                        row.text += &format!("; the cost is that of {}", quote(&kind));
                        row.json["profile_type"] = json!(escape(&kind));
                    }
                    qualify_row(&mut row.json, &group.reading, &first.total);
                    rows.push(row);
                }
            }
        }
        let shown = rows.len() - page.rows("services", rows, 1.0);
        page.left_out(
            "services",
            listed.len() - shown,
            "more services are left out: raise max_bytes, or filter by labels.",
        );
        Ok(page.finish(context.client.missing_data_warning()))
    }
}

async fn service_types(all: &Profiles, context: &Context) -> Result<ServiceTypes, ToolError> {
    let mut types = ServiceTypes::new();
    let sets = context.label_sets(all, &[SERVICE_NAME, PROFILE_TYPE, TENANT_ID]).await?;
    let has_one_tenant = sets.iter().all(|set| set.get(TENANT_ID) == sets[0].get(TENANT_ID));
    for mut set in sets {
        let Some(id) = set.remove(PROFILE_TYPE) else { continue };
        if has_one_tenant {
            set.remove(TENANT_ID);
        }
        types.entry(Service::from_labels(&set)).or_default().push(id);
    }
    if types.is_empty() { Err(explain_empty(all, context).await) } else { Ok(types) }
}

/// Divides the services into ranked lists, with one list per measurement such as CPU time or memory. Returns at least one list. If `wanted`
/// is empty, each service goes into the list of the first measurement that it has, usually CPU time.
fn rankings<'a>(wanted: &str, all: &Profiles, types: &'a ServiceTypes) -> Result<Vec<Ranking<'a>>, ToolError> {
    let mut stored: Vec<String> = types.values().flatten().cloned().collect();
    stored.sort();
    stored.dedup();
    let mut names: Vec<String> = group_equivalent_profile_types(&stored).into_iter().map(|kind| kind.name).collect();
    if !wanted.trim().is_empty() {
        names = vec![wanted.to_owned()];
    } else if with_types(all.clone(), "cpu", &stored).is_ok() {
        // Rank by CPU time first. `group_equivalent_profile_types` would not list CPU time first if it is stored only as sample counts.
        names.insert(0, "cpu".to_owned());
    }
    let mut unranked: Vec<&Service> = types.keys().collect();
    let mut rankings = Vec::new();
    for name in names {
        let profiles = with_types(all.clone(), &name, &stored)?;
        let has_kind = |service: &&Service| types[*service].iter().any(|id| profiles.stored_types.contains(id));
        let services: Vec<&Service>;
        (services, unranked) = unranked.into_iter().partition(has_kind);
        if !services.is_empty() {
            rankings.push(Ranking { profiles, services });
        }
    }
    Ok(rankings)
}

async fn fetch_costs(ranking: &Ranking<'_>, context: &Context) -> Result<Costs, ToolError> {
    let profiles = &ranking.profiles;
    let mut group_by = vec![SERVICE_NAME.to_owned()];
    if ranking.services.iter().any(|service| service.tenant.is_some()) {
        group_by.push(TENANT_ID.to_owned());
    }
    let now = ProfileReportRequest { group_by, limit: Some(TABLE_ROWS_MAX), ..profiles.request() };
    let start = profiles.range[0];
    let before = ProfileReportRequest { range: [start - profiles.length_ms(), start - 1], ..now.clone() };
    let (now, before) = futures::join!(context.report(&now), context.report(&before));
    // If the server shortened the earlier time range because of a limit, treat the earlier costs as unknown. Otherwise, a service that ran
    // only in the part that was cut off would look new.
    let before = before.and_then(|report| match report.notes.iter().find(|note| note.kind == "range_cut") {
        Some(cut) => Err(ToolError(cut.text.clone())),
        None => Ok(report),
    });
    Ok(Costs { now: now?, before })
}

/// The most common set of profile types among the services.
fn common_types<'a>(sets: impl Iterator<Item = &'a [String]>) -> &'a [String] {
    let mut count: BTreeMap<&[String], usize> = BTreeMap::new();
    for types in sets {
        *count.entry(types).or_default() += 1;
    }
    count.into_iter().max_by_key(|(_, count)| *count).map(|(types, _)| types).unwrap_or_default()
}

fn short_names(types: &[String]) -> String {
    types.iter().map(|id| quote(&short_profile_type_name(id))).collect::<Vec<_>>().join(", ")
}

/// Builds the row of one service. `own_types` are the service's profile types if they differ from the most common set.
fn row(
    place: usize,
    service: &Service,
    now: &AggregatedProfileValue,
    costs: &Costs,
    own_types: Option<&[String]>,
) -> Row {
    let mut groups = costs.before.iter().flat_map(|report| &report.groups);
    let before = groups.find(|group| service.has_labels(&group.labels));
    let before = before.map(|group| &group.reading);
    // Compare only values of the same kind. For example, a rate per second cannot be compared with a plain sum, which profiles without a
    // duration give.
    let comparable = before.filter(|before| before.measure == now.measure);
    let change = match (comparable, before) {
        (Some(before), _) if before.value > 0.0 => format!("{:+.0} %", (now.value / before.value - 1.0) * 100.0),
        (Some(_), _) => "0 before".to_owned(),
        (None, None) if costs.before.is_ok() => "none before".to_owned(),
        (None, _) => "change unknown".to_owned(),
    };
    let unit = &costs.now.unit;
    let mut text = format!("{}; {change}; {}", explain(now, unit), quote(&service.name));
    let mut json = json!({
        "service": escape(&service.name), "cost": cost(now.measure, now.sum, now.value), "unit": escape(unit),
        "before": before.map_or(json!(0.0), |before| cost(before.measure, before.sum, before.value)),
        "reading": reading(now.value), "reading_before": comparable.map(|before| reading(before.value)),
    });
    if let Some(tenant) = &service.tenant {
        text += &format!(" with the label {TENANT_ID}={}", quote(tenant));
        json["tenant"] = json!(escape(tenant));
    }
    if let Some(types) = own_types {
        text += &format!("; types: {}", short_names(types));
        json["profile_types"] = json!(types.iter().map(|id| escape(&short_profile_type_name(id))).collect::<Vec<_>>());
    }
    Row { weight: -(place as f64), text, json }
}
