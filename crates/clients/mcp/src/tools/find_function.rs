//! `find_function`: which services run a function, and what it costs each of them.

use std::collections::BTreeMap;

use flamelake_client::functions::IndexedService;
use flamelake_model::function_series::FunctionValue;
use flamelake_model::label_name;
use schemars::JsonSchema;
use serde::Deserialize;
use serde_json::json;

use super::{ToolCall, limit};
use crate::api::ApiError;
use crate::context::Context;
use crate::link::Link;
use crate::page::{Answer, Page, Row};
use crate::profiles::percent;
use crate::queries::{Functions, Grid};
use crate::quote::{candidate_names, escape, quote, substring_pattern};
use crate::selection::SelectionArgs;

const FUNCTIONS: usize = 20;
const FUNCTIONS_MAX: usize = 200;

#[derive(Debug, Default, Deserialize, JsonSchema)]
#[serde(default)]
pub(super) struct FindFunction {
    /// The function's name, or a part of it, in any case.
    name: String,
    #[serde(flatten)]
    which: SelectionArgs,
    /// How many functions of services (default 20).
    limit: usize,
    /// Longest answer in bytes (default 8000).
    max_bytes: usize,
}

impl ToolCall for FindFunction {
    const NAME: &'static str = "find_function";
    const TITLE: &'static str = "Find a function";
    const ABOUT: &'static str = "\
        Which services run a function, and what it costs each of them. Use it for a name from source code, a stack \
        trace or a review, and before you change shared code.";
    const REQUIRED: &'static [&'static str] = &["name"];

    async fn answer(self, context: &Context) -> Result<Answer, ApiError> {
        let text = self.name.trim();
        if text.is_empty() {
            return Err(ApiError("name is the function's name, or a part of it".to_owned()));
        }
        let profiles = self.which.resolve_profiles(context).await?;
        let (limit, pattern) = (limit(self.limit, FUNCTIONS, FUNCTIONS_MAX), substring_pattern(&candidate_names(text)));
        let (queries, grid, which) =
            (&context.queries, Grid::single_step(profiles.range), Functions::Matching(&pattern));
        let by_service = Some(label_name::SERVICE_NAME);
        let (index, costs, groups) = futures::try_join!(
            queries.index(&profiles, &pattern, limit),
            queries.functions(&profiles, &which, FunctionValue::Total, limit, grid, by_service),
            queries.groups(&profiles, by_service)
        )?;
        let link = Link::of("functions", &profiles).with("find", text);
        let mut page = Page::new(self.max_bytes, link.at(&context.site));
        page.line(&format!("Functions with {} in their names, {}:", quote(text), profiles.title()));
        let locations: BTreeMap<(&str, &str), &IndexedService> = index
            .functions
            .iter()
            .flat_map(|one| {
                one.services.iter().map(|service| ((one.name.as_str(), service.service_name.as_str()), service))
            })
            .collect();
        let file =
            |function: &str, service: &str| locations.get(&(function, service)).and_then(|place| place.files.first());
        let service =
            |group: &BTreeMap<String, String>| group.get(label_name::SERVICE_NAME).cloned().unwrap_or_default();
        let mut with_cost: Vec<(String, String)> = Vec::new();
        let mut rows: Vec<Row> = Vec::new();
        for cost in &costs.functions {
            let service = service(&cost.group);
            let whole: i64 =
                costs.groups.iter().filter(|one| one.group == cost.group).flat_map(|one| &one.totals).sum();
            let count = groups.iter().find(|group| group.name == service).map_or(1, |group| group.profiles);
            let measure = profiles.measure(count, context.site.has_rates);
            let (own, total) = (measure.of(cost.own()), measure.of(cost.total()));
            let share = percent(cost.total() as f64, whole as f64);
            let at = file(&cost.function, &service);
            let text = format!(
                "{}: {} with all that it calls ({share} of the service), {} by itself; {}{}",
                quote(&service),
                measure.show(total),
                measure.show(own),
                quote(&cost.function),
                at.map_or_else(String::new, |file| format!(" in {}", quote(file)))
            );
            let json = json!({
                "service": escape(&service), "function": escape(&cost.function), "own": own.round(), "total": total.round(),
                "file": at.map(|file| escape(file)),
            });
            rows.push(Row { weight: -(rows.len() as f64), text, json });
            with_cost.push((cost.function.clone(), service));
        }
        for (function, service) in locations.keys() {
            if !with_cost.iter().any(|(one, of)| one == function && of == service) && rows.len() < limit {
                let text = format!("{}: too little to be measured; {}", quote(service), quote(function));
                let json = json!({ "service": escape(service), "function": escape(function), "own": 0, "total": 0 });
                rows.push(Row { weight: -(rows.len() as f64), text, json });
            }
        }
        if rows.is_empty() {
            page.line("None. Look further back with from, or use a shorter part of the name.");
        }
        let left_out = page.rows("functions", rows, 1.0) + costs.found.saturating_sub(costs.functions.len());
        if left_out > 0 || index.more {
            page.line("Cheaper ones are left out: give more of the name or a service, or raise limit or max_bytes.");
        }
        Ok(page.finish(queries.missing()))
    }
}
