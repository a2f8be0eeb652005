//! The MCP tools. A tool's arguments, its description for the model and its implementation are together in one file.

mod function_name;
mod list_findings;
mod list_services;
mod overview;
mod find_hotspots;
mod flame_graph;
mod callers;
mod compare;
mod find_function;
mod label_values;
mod cost_over_time;

use std::future::Future;

use flamelake_config::find_most_similar;
use flamelake_query_model::function_series::SelfOrTotal;
use rmcp::handler::server::tool::schema_for_input;
use rmcp::model::{JsonObject, Tool, ToolAnnotations};
use schemars::JsonSchema;
use serde::Deserialize;
use serde::de::DeserializeOwned;
use serde_json::Value;

use crate::context::Context;
use crate::error::ToolError;
use crate::page::{Answer, output_schema};
use crate::quote::quote;

/// An MCP tool. The implementing type holds the arguments of one call.
trait ToolCall: DeserializeOwned + JsonSchema + Send + 'static {
    const NAME: &'static str;
    const TITLE: &'static str;
    /// The description by which a model decides when to use the tool.
    const ABOUT: &'static str;
    /// Names of the required arguments.
    const REQUIRED: &'static [&'static str] = &[];

    fn answer(self, context: &Context) -> impl Future<Output = Result<Answer, ToolError>> + Send;
}

macro_rules! tools {
    ($($tool_call:ty,)*) => {
        /// Describes every tool for `tools/list`.
        pub(crate) fn list() -> Vec<Tool> {
            vec![$(describe::<$tool_call>()),*]
        }

        /// Runs a tool. Returns `None` if no tool has this name.
        pub(crate) async fn call(
            name: &str,
            arguments: JsonObject,
            context: &Context,
        ) -> Option<Result<Answer, ToolError>> {
            match name {
                $(<$tool_call as ToolCall>::NAME => Some(Box::pin(run::<$tool_call>(arguments, context)).await),)*
                _ => None,
            }
        }
    };
}

tools! {
    list_services::ListServices,
    overview::ServiceOverview,
    overview::RankChanges,
    overview::FindTrace,
    find_hotspots::FindHotspots,
    flame_graph::ExploreFlameGraph,
    callers::CallersAndCallees,
    compare::Compare,
    find_function::FindFunction,
    label_values::LabelValues,
    cost_over_time::CostOverTime,
    list_findings::ListFindings,
}

fn describe<Q: ToolCall>() -> Tool {
    let mut schema = schema_for_input::<Q>().map(|schema| (*schema).clone()).unwrap_or_default();
    if let Some(Value::Object(properties)) = schema.get_mut("properties") {
        for property in properties.values_mut().filter_map(Value::as_object_mut) {
            // Remove JSON Schema keywords that tell the language model nothing new. The model reads the whole schema with every request, so
            // it should be short.
            for noise in ["default", "format", "minimum"] {
                property.remove(noise);
            }
            // Reduce `["number", "null"]` to its first type, because some clients do not support lists of types.
            if let Some(one) = property.get("type").and_then(Value::as_array).and_then(|types| types.first()).cloned() {
                property.insert("type".to_owned(), one);
            }
        }
    }
    schema.remove("$schema");
    schema.insert("additionalProperties".to_owned(), Value::Bool(false));
    schema.insert("required".to_owned(), Q::REQUIRED.into());
    let hints = ToolAnnotations::with_title(Q::TITLE).read_only(true).idempotent(true).open_world(false);
    let mut tool = Tool::new(Q::NAME, Q::ABOUT, schema).with_title(Q::TITLE).with_annotations(hints);
    tool.output_schema = Some(output_schema().into());
    tool
}

async fn run<Q: ToolCall>(mut arguments: JsonObject, context: &Context) -> Result<Answer, ToolError> {
    arguments.retain(|_, value| !value.is_null());
    let schema = describe::<Q>().input_schema;
    let known: Vec<&str> = schema
        .get("properties")
        .and_then(Value::as_object)
        .into_iter()
        .flat_map(|all| all.keys())
        .map(String::as_str)
        .collect();
    // Reject unknown arguments. Ignoring a misspelt filter would silently return the wrong data.
    if let Some(unknown) = arguments.keys().find(|name| !known.contains(&name.as_str())) {
        let near = find_most_similar(unknown, known.iter().copied());
        let near = near.map_or_else(|| ".".to_owned(), |near| format!("; did you mean {near}?"));
        return Err(ToolError(format!(
            "{} has no argument {}{near} It has: {}",
            Q::NAME,
            quote(unknown),
            known.join(", ")
        )));
    }
    let tool_call: Q = serde_json::from_value(Value::Object(arguments))
        .map_err(|error| ToolError(format!("the arguments of {} cannot be read: {error}", Q::NAME)))?;
    tool_call.answer(context).await
}

/// Selects a function's own cost, or its total cost including the functions that it calls.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Deserialize, JsonSchema)]
#[serde(rename_all = "lowercase")]
#[schemars(inline)]
enum By {
    #[default]
    Own,
    Total,
}

impl From<By> for SelfOrTotal {
    fn from(by: By) -> Self {
        match by {
            By::Own => Self::Own,
            By::Total => Self::Total,
        }
    }
}

/// Returns the value of a numeric tool argument, such as a number of rows: `default` if `asked` is 0, and otherwise `asked` capped at
/// `max`.
fn limit(asked: usize, default: usize, max: usize) -> usize {
    if asked == 0 { default } else { asked.min(max) }
}

#[cfg(test)]
mod tests;
