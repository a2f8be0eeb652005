//! Formats the server's suggestions of what to look at next as MCP tool calls for the assistant. Each suggestion is a `ProfileQueryDescription`,
//! which selects a set of profiles.

use flamelake_detection::overview::{EmptyResultReason, ProfileQueryDescription};
use serde_json::{Map, Value, json};

use crate::quote::escape;
use crate::times::show;

/// Lists the arguments of a tool call that selects the suggested profiles `to`, leaving out empty arguments. The values are not shortened,
/// because the assistant copies them into its next call.
fn list_arguments(to: &ProfileQueryDescription) -> impl Iterator<Item = (&'static str, String)> {
    let texts = [
        ("service", &to.service),
        ("labels", &to.labels),
        ("against", &to.baseline),
        ("profile_type", &to.kind),
        ("stacks", &to.stacks),
    ];
    let texts = texts.into_iter().filter(|(_, text)| !text.is_empty()).map(|(name, text)| (name, escape(text)));
    // The tool compares equally long times. The part of the baseline that is nearest to the candidate stands for all of it.
    let against = to.baseline_until_ms.map(|until_ms| ("against", show(until_ms - (to.until_ms - to.from_ms))));
    texts.chain(against).chain([("from", show(to.from_ms)), ("until", show(to.until_ms + 999))])
}

fn tool_of(to: &ProfileQueryDescription) -> &'static str {
    if to.is_comparison() { "compare" } else { "find_hotspots" }
}

/// Formats a suggestion from the server as the text of an MCP tool call, `tool(name: value; …)`. The call shows the profiles that `to`
/// selects.
pub(crate) fn write_call(to: &ProfileQueryDescription) -> String {
    let arguments: Vec<_> = list_arguments(to).map(|(name, value)| format!("{name}: {value}")).collect();
    format!("{}({})", tool_of(to), arguments.join("; "))
}

/// Formats a suggestion from the server as an MCP tool call in JSON, for the answer's structured content. The call shows the profiles that
/// `to` selects.
pub(crate) fn call_json(to: &ProfileQueryDescription) -> Value {
    let arguments: Map<_, _> =
        list_arguments(to).map(|(name, value)| (name.to_owned(), Value::String(value))).collect();
    json!({ "tool": tool_of(to), "arguments": arguments })
}

/// Formats the reason for an empty result, with a tool call for each suggested alternative.
pub(crate) fn write_reason(found: &EmptyResultReason) -> String {
    let steps = found.steps.iter().map(|step| format!("\n{}: {}", escape(&step.text), write_call(&step.to)));
    write_advice(&found.text) + &steps.into_iter().collect::<String>()
}

/// Prepares advice from the server for the answer of a tool. It removes the backticks that mark code, and escapes the remaining text.
pub(crate) fn write_advice(text: &str) -> String {
    escape(&text.replace('`', ""))
}
