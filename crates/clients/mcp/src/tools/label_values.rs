//! `label_values`: the labels by which profiles can be filtered and grouped, and the cost of each value.

use std::collections::{BTreeMap, BTreeSet};

use flamelake_client::readings::ProfileReportRequest;
use flamelake_readings::reading::{AggregationMethod, QueryResultCaveat};
use schemars::JsonSchema;
use serde::Deserialize;
use serde_json::json;

use super::ToolCall;
use crate::context::Context;
use crate::error::ToolError;
use crate::link::Link;
use crate::page::{Answer, Page, Row};
use crate::profiles::percent;
use crate::quote::{escape, quote};
use crate::readings::{cost, explain, qualify_row, reading, write_facts};
use crate::selection::{SelectionArgs, explain_empty};
use crate::times::show_range;

/// Number of example values listed for each label.
const EXAMPLES: usize = 4;
/// Maximum number of label values to request. More would not fit into the largest allowed answer.
const VALUES_MAX: usize = 2_000;

#[derive(Debug, Default, Deserialize, JsonSchema)]
#[serde(default)]
pub(super) struct LabelValues {
    /// The label whose values to list with their cost, for example version. Leave out to list all labels.
    label: String,
    #[serde(flatten)]
    which: SelectionArgs,
    /// Longest answer in bytes (default 8000).
    max_bytes: usize,
}

impl ToolCall for LabelValues {
    const NAME: &'static str = "label_values";
    const TITLE: &'static str = "Labels and their values";
    const ABOUT: &'static str = "\
        Labels of a service's profiles (version, pod, region and others) to filter, group and compare by. With \
        label, the values of that label and what each costs.";

    async fn answer(self, context: &Context) -> Result<Answer, ToolError> {
        match self.label.trim() {
            "" => self.labels(context).await,
            label => self.values(label, context).await,
        }
    }
}

impl LabelValues {
    async fn labels(&self, context: &Context) -> Result<Answer, ToolError> {
        let profiles = self.which.profiles(context)?;
        let mut labels: BTreeMap<String, BTreeSet<String>> = BTreeMap::new();
        for (name, value) in context.label_sets(&profiles, &[]).await?.into_iter().flatten() {
            // Labels that start with two underscores only repeat the profile type.
            if !name.starts_with("__") {
                labels.entry(name).or_default().insert(value);
            }
        }
        if labels.is_empty() {
            return Err(explain_empty(&profiles, context).await);
        }
        let mut page = Page::new(self.max_bytes, Link::for_profiles("explore", &profiles).to_url(&context.site));
        page.line(&format!("Labels of {}, {}:", escape(&profiles.selector), show_range(profiles.range)));
        if let Some(cut) = context.client.shortened_range_warning() {
            page.notes(&[QueryResultCaveat::new("range_cut", cut)]);
        }
        let rows = labels.iter().map(|(name, values)| {
            let examples: Vec<String> = values.iter().take(EXAMPLES).map(|value| quote(value)).collect();
            let dots = if values.len() > EXAMPLES { ", …" } else { "" };
            let text = format!("{}: {} values: {}{dots}", quote(name), values.len(), examples.join(", "));
            let examples: Vec<String> = values.iter().take(EXAMPLES).map(|value| escape(value)).collect();
            Row { weight: 0.0, text, json: json!({ "label": escape(name), "count": values.len(), "values": examples }) }
        });
        let left_out = page.rows("labels", rows.collect(), 1.0);
        page.left_out("labels", left_out, "further labels are left out: raise max_bytes.");
        page.note(&format!(
            "At most {EXAMPLES} values of each label are listed. For all values of one with their cost, give label."
        ));
        Ok(page.finish(context.client.missing_data_warning()))
    }

    async fn values(&self, label: &str, context: &Context) -> Result<Answer, ToolError> {
        let profiles = self.which.resolve_profiles(context).await?;
        let request =
            ProfileReportRequest { group_by: vec![label.to_owned()], limit: Some(VALUES_MAX), ..profiles.request() };
        let report = context.report(&request).await?;
        let link = Link::for_profiles("explore", &profiles).with("group", label);
        let mut page = Page::new(self.max_bytes, link.to_url(&context.site));
        page.line(&format!(
            "Values of the label {}, {}, the costliest first:",
            quote(label),
            profiles.title_of(&report)
        ));
        write_facts(&mut page, &report, &context.site);
        let rows = report.groups.iter().map(|group| {
            let value = group.labels.get(label).map_or("", String::as_str);
            let of = &group.reading;
            let name = if value.is_empty() { "(without this label)".to_owned() } else { quote(value) };
            // Show a percentage only for rates and sums. Averages, such as memory in use per process, do not add up to the total.
            let share = if of.measure == AggregationMethod::Average {
                String::new()
            } else {
                format!(", {}", percent(group.share, 1.0))
            };
            let mut json = json!({
                "value": escape(value), "cost": cost(of.measure, of.sum, of.value), "reading": reading(of.value),
            });
            qualify_row(&mut json, of, &report.total);
            Row { weight: of.value, text: format!("{name}: {}{share}", explain(of, &report.unit)), json }
        });
        let shown = report.groups.len() - page.rows("values", rows.collect(), 1.0);
        let left_out = report.groups_found.saturating_sub(shown);
        page.left_out("values", left_out, "cheaper values are left out: raise max_bytes, or filter by labels.");
        Ok(page.finish(context.client.missing_data_warning()))
    }
}
