//! `list_services`: the services that have profiles, their cost, and how it changed.

use std::collections::BTreeMap;

use flamelake_analysis::type_name::{is_state, short_name};
use flamelake_model::label_name;
use futures::future::try_join_all;
use schemars::JsonSchema;
use serde::Deserialize;
use serde_json::json;

use super::ToolCall;
use crate::api::ApiError;
use crate::context::Context;
use crate::link::Link;
use crate::page::{Answer, Page, Row};
use crate::profiles::Profiles;
use crate::queries::Grid;
use crate::quote::{escape, quote};
use crate::selection::{SelectionArgs, choose_type, explain_empty};
use crate::times::show_range;

/// Maximum number of profile types whose costs are queried.
const TYPES_MAX: usize = 8;

#[derive(Debug, Default, Deserialize, JsonSchema)]
#[serde(default)]
pub(super) struct ListServices {
    #[serde(flatten)]
    which: SelectionArgs,
    /// Longest answer in bytes (default 8000).
    max_bytes: usize,
}

/// A service, with the profile type by which it is ranked.
struct Service {
    name: String,
    types: Vec<String>,
    type_id: String,
    cost: f64,
    before: f64,
}

impl ToolCall for ListServices {
    const NAME: &'static str = "list_services";
    const TITLE: &'static str = "List services";
    const ABOUT: &'static str = "\
        Start here. Lists the services that have profiles, the costliest first, with the profile types of each, \
        its cost in the time range, and how that changed against the time just before.";

    async fn answer(self, context: &Context) -> Result<Answer, ApiError> {
        let all = self.which.profiles(context)?;
        let mut services = services(&self.which, &all, context).await?;
        add_costs(&mut services, &all, context).await?;
        // Values of different types cannot be compared, so group the services by type, starting with the most common one.
        let mut count: BTreeMap<String, usize> = BTreeMap::new();
        services.iter().for_each(|service| *count.entry(service.type_id.clone()).or_default() += 1);
        services.sort_by(|one, other| {
            let rank = |service: &Service| (std::cmp::Reverse(count[&service.type_id]), service.type_id.clone());
            rank(one).cmp(&rank(other)).then_with(|| other.cost.total_cmp(&one.cost))
        });
        let common = common_types(&services);
        let link = Link::of("services", &Profiles { type_id: services[0].type_id.clone(), ..all.clone() });
        let mut page = Page::new(self.max_bytes, link.at(&context.site));
        page.line(&format!("{} services with profiles, {}.", services.len(), show_range(all.range)));
        page.line(&format!("Profile types, unless a line names others: {}", short_names(&common)));
        page.line("Cost; change against the time just before, equally long; service:");
        page.fact("profile_types", json!(common.iter().map(|id| escape(&short_name(id))).collect::<Vec<_>>()));
        let rows = services.iter().enumerate().map(|(place, service)| row(place, service, &common, &all, context));
        let left_out = page.rows("services", rows.collect(), 1.0);
        if left_out > 0 {
            page.line(&format!("{left_out} cheaper services are left out: raise max_bytes, or filter by labels."));
        }
        Ok(page.finish(context.queries.missing()))
    }
}

async fn services(which: &SelectionArgs, all: &Profiles, context: &Context) -> Result<Vec<Service>, ApiError> {
    let sets = context.queries.label_sets(all, &[label_name::SERVICE_NAME, label_name::PROFILE_TYPE]).await?;
    let mut types: BTreeMap<String, Vec<String>> = BTreeMap::new();
    for mut set in sets {
        let Some(id) = set.remove(label_name::PROFILE_TYPE) else { continue };
        types.entry(set.remove(label_name::SERVICE_NAME).unwrap_or_default()).or_default().push(id);
    }
    if types.is_empty() {
        return Err(explain_empty(all, context).await);
    }
    let is_open = which.profile_type.trim().is_empty();
    let mut services = Vec::new();
    let mut last_error = None;
    for (name, types) in types {
        match choose_type(&which.profile_type, &types) {
            Ok(type_id) => services.push(Service { name, types, type_id, cost: 0.0, before: 0.0 }),
            // A service without CPU time is ranked by its first profile type.
            Err(_) if is_open => {
                services.push(Service { name, type_id: types[0].clone(), types, cost: 0.0, before: 0.0 })
            }
            Err(error) => last_error = Some(error),
        }
    }
    match (services.is_empty(), last_error) {
        (true, Some(error)) => Err(error),
        _ => Ok(services),
    }
}

/// Fetches the cost of each service in two steps: the range itself, and an equally long period before it.
async fn add_costs(services: &mut [Service], all: &Profiles, context: &Context) -> Result<(), ApiError> {
    let mut types: Vec<String> = services.iter().map(|service| service.type_id.clone()).collect();
    types.sort();
    types.dedup();
    let [start, end] = all.range;
    let grid = Grid { first: start, last: end, step_ms: end - start };
    let asked = types.iter().take(TYPES_MAX).map(|type_id| async move {
        let profiles = Profiles { type_id: type_id.clone(), ..all.clone() };
        let series = context.queries.series(&profiles, Some(label_name::SERVICE_NAME), grid, is_state(type_id)).await?;
        Ok::<_, ApiError>((type_id.clone(), series))
    });
    for (type_id, series) in try_join_all(asked).await? {
        for one in series {
            let name = one.labels.first().map_or("", |label| label.value.as_str());
            let Some(service) = services.iter_mut().find(|service| service.name == name && service.type_id == type_id)
            else {
                continue;
            };
            for point in one.points {
                let side = if point.timestamp >= end { &mut service.cost } else { &mut service.before };
                *side += point.value;
            }
        }
    }
    Ok(())
}

/// The most common set of profile types among the services.
fn common_types(services: &[Service]) -> Vec<String> {
    let mut count: BTreeMap<&[String], usize> = BTreeMap::new();
    services.iter().for_each(|service| *count.entry(&service.types).or_default() += 1);
    count.into_iter().max_by_key(|(_, count)| *count).map(|(types, _)| types.to_vec()).unwrap_or_default()
}

fn short_names(types: &[String]) -> String {
    types.iter().map(|id| quote(&short_name(id))).collect::<Vec<_>>().join(", ")
}

fn row(place: usize, service: &Service, common: &[String], all: &Profiles, context: &Context) -> Row {
    let profiles = Profiles { type_id: service.type_id.clone(), ..all.clone() };
    let measure = profiles.measure(1, context.site.has_rates);
    let change = match service.before {
        before if before > 0.0 => format!("{:+.0} %", (service.cost / before - 1.0) * 100.0),
        _ => "none before".to_owned(),
    };
    let mut text = format!("{}; {change}; {}", measure.explain(service.cost), quote(&service.name));
    let mut json = json!({ "service": escape(&service.name), "cost": service.cost, "before": service.before, "unit": measure.unit });
    if service.types != common {
        text += &format!("; types: {}", short_names(&service.types));
        json["profile_types"] = json!(service.types.iter().map(|id| escape(&short_name(id))).collect::<Vec<_>>());
    }
    Row { weight: -(place as f64), text, json }
}
