//! `label_values`: the labels by which profiles can be filtered and grouped, and the cost of each value.

use std::collections::{BTreeMap, BTreeSet};

use schemars::JsonSchema;
use serde::Deserialize;
use serde_json::json;

use super::ToolCall;
use crate::api::ApiError;
use crate::context::Context;
use crate::link::Link;
use crate::page::{Answer, Page, Row};
use crate::profiles::percent;
use crate::quote::{escape, quote};
use crate::selection::{SelectionArgs, explain_empty};
use crate::times::show_range;

/// Number of example values listed for each label.
const EXAMPLES: usize = 4;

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

    async fn answer(self, context: &Context) -> Result<Answer, ApiError> {
        match self.label.trim() {
            "" => self.labels(context).await,
            label => self.values(label, context).await,
        }
    }
}

impl LabelValues {
    async fn labels(&self, context: &Context) -> Result<Answer, ApiError> {
        let profiles = self.which.profiles(context)?;
        let mut labels: BTreeMap<String, BTreeSet<String>> = BTreeMap::new();
        for (name, value) in context.queries.label_sets(&profiles, &[]).await?.into_iter().flatten() {
            // Labels that start with two underscores only repeat the profile type.
            if !name.starts_with("__") {
                labels.entry(name).or_default().insert(value);
            }
        }
        if labels.is_empty() {
            return Err(explain_empty(&profiles, context).await);
        }
        let mut page = Page::new(self.max_bytes, Link::of("explore", &profiles).at(&context.site));
        page.line(&format!("Labels of {}, {}:", escape(&profiles.selector), show_range(profiles.range)));
        let rows = labels.iter().map(|(name, values)| {
            let examples: Vec<String> = values.iter().take(EXAMPLES).map(|value| quote(value)).collect();
            let dots = if values.len() > EXAMPLES { ", …" } else { "" };
            let text = format!("{}: {} values: {}{dots}", quote(name), values.len(), examples.join(", "));
            let examples: Vec<String> = values.iter().take(EXAMPLES).map(|value| escape(value)).collect();
            Row { weight: 0.0, text, json: json!({ "label": escape(name), "count": values.len(), "values": examples }) }
        });
        if page.rows("labels", rows.collect(), 1.0) > 0 {
            page.line("Further labels are left out: raise max_bytes.");
        }
        page.line("For all values of one with their cost, give label.");
        Ok(page.finish(context.queries.missing()))
    }

    async fn values(&self, label: &str, context: &Context) -> Result<Answer, ApiError> {
        let profiles = self.which.resolve_profiles(context).await?;
        let groups = context.queries.groups(&profiles, Some(label)).await?;
        let measure = profiles.measure(1, context.site.has_rates);
        let whole: f64 = groups.iter().map(|group| group.value).sum();
        let link = Link::of("explore", &profiles).with("group", label);
        let mut page = Page::new(self.max_bytes, link.at(&context.site));
        page.line(&format!("Values of the label {}, {}, the costliest first:", quote(label), profiles.title()));
        page.fact("unit", json!(measure.unit));
        let rows = groups.iter().map(|group| {
            let name = if group.name.is_empty() { "(without this label)".to_owned() } else { quote(&group.name) };
            // The averages of a state do not add up to a total, so they have no share.
            let share = if measure.is_state { String::new() } else { format!(", {}", percent(group.value, whole)) };
            let text = format!("{name}: {}{share}", measure.explain(group.value));
            Row {
                weight: group.value,
                text,
                json: json!({ "value": escape(&group.name), "cost": group.value.round() }),
            }
        });
        let left_out = page.rows("values", rows.collect(), 1.0);
        if left_out > 0 {
            page.line(&format!("{left_out} cheaper values are left out: raise max_bytes, or filter by labels."));
        }
        Ok(page.finish(context.queries.missing()))
    }
}
