//! Resolves the arguments of a tool call to a selector, a time range and a profile type that exists.

use flamelake_client::overview::filters_by_trace_or_span;
use flamelake_config::find_most_similar;
use flamelake_model::label_name;
use flamelake_model::selector::{MatchOp, Matcher, Selector};
use flamelake_query_model::stack_filter::StackFilter;
use flamelake_readings::kind::{
    AmbiguousProfileType, allocation_fallback_warning, group_equivalent_profile_types, is_well_known_kind,
    resolve_profile_types,
};
use flamelake_readings::type_name::short_profile_type_name;
use schemars::JsonSchema;
use serde::Deserialize;

use crate::context::Context;
use crate::destination::write_reason;
use crate::error::ToolError;
use crate::profiles::Profiles;
use crate::quote::{escape, quote};
use crate::times::{range, show_range};

/// Maximum number of services listed in a hint.
const SERVICES_LISTED_MAX: usize = 12;

/// The arguments that select profiles, which all tools share.
#[derive(Clone, Debug, Default, Deserialize, JsonSchema)]
#[serde(default)]
pub(crate) struct SelectionArgs {
    /// Exact name of one service, as list_services shows it. Leave out for all services.
    pub(crate) service: String,
    /// Only profiles with these labels, for example version="1.4.2", pod=~"api-.*"
    pub(crate) labels: String,
    /// What is measured: cpu (default), memory (in use), alloc, goroutines, mutex, block, wall, or a type that list_services shows.
    pub(crate) profile_type: String,
    /// Start of the time range: now-1h (default), now-7d, or 2026-11-22T15:00:00Z.
    pub(crate) from: String,
    /// End of the time range: now (default), now-30m, or 2026-11-22T16:00:00Z.
    pub(crate) until: String,
}

impl SelectionArgs {
    /// Combines the service and the labels into a selector in braces.
    pub(crate) fn selector(&self) -> Result<String, ToolError> {
        selector(&self.service, &self.labels).map(|(selector, _)| selector)
    }

    /// Converts the tool's arguments to a label selector and a time range, without restricting the profile type. It does not check whether
    /// any profiles match.
    pub(crate) fn profiles(&self, context: &Context) -> Result<Profiles, ToolError> {
        let range = range([&self.from, &self.until], context.site.from, context.now_ms)?;
        let (selector, labels) = selector(&self.service, &self.labels)?;
        Ok(Profiles { selector, service: self.service.trim().to_owned(), labels, range, ..Profiles::default() })
    }

    /// Returns the selection for one kind of measurement that has data. The default is CPU time, or the only kind that exists.
    pub(crate) async fn resolve_profiles(&self, context: &Context) -> Result<Profiles, ToolError> {
        let profiles = self.profiles(context)?;
        let sets = context.label_sets(&profiles, &[label_name::PROFILE_TYPE]).await?;
        let mut types: Vec<String> = sets.into_iter().flat_map(std::collections::BTreeMap::into_values).collect();
        types.sort();
        let resolved = match types.is_empty() {
            true => Err(explain_empty(&profiles, context).await),
            false => with_types(profiles.clone(), &self.profile_type, &types),
        };
        if resolved.is_ok() && !filters_by_trace_or_span(&profiles.selector) {
            return resolved;
        }
        match (
            context
                .client
                .fetch_reason_for_empty_result(self.profile_type.trim(), &profiles.selector, profiles.range)
                .await,
            resolved,
        ) {
            (None, resolved) => resolved,
            (Some(found), Err(ToolError(text))) if types.is_empty() || found.reason == "no_type" => {
                Err(ToolError(format!("{text}\n{}", write_reason(&found))))
            }
            (Some(found), _) => Err(ToolError(write_reason(&found))),
        }
    }
}

/// The arguments of the tools that read stacks.
#[derive(Clone, Debug, Default, Deserialize, JsonSchema)]
#[serde(default)]
pub(crate) struct FilteredArgs {
    #[serde(flatten)]
    which: SelectionArgs,
    /// Filter, terms with spaces between: own (only the service's code), granularity=package|file|line, and as in pprof focus=REGEX,
    /// ignore=, hide=, show=, show_from=, prune_from=
    stacks: String,
}

impl FilteredArgs {
    /// Returns the name of what `profiles` measure. Unlike their type ID, it also finds the types of other profilers.
    pub(crate) fn name_kind(&self, profiles: &Profiles) -> String {
        let given = self.which.profile_type.trim();
        let default = group_equivalent_profile_types(&profiles.stored_types).pop().filter(|_| given.is_empty());
        let name = default.map_or_else(|| given.to_owned(), |kind| kind.name);
        if is_well_known_kind(&name) { name } else { profiles.type_id.clone() }
    }

    /// Resolves the tool's arguments to a selection of profiles with [`SelectionArgs::resolve_profiles`], and adds the stack filter from
    /// the argument `stacks`.
    pub(crate) async fn resolve_profiles(&self, context: &Context) -> Result<Profiles, ToolError> {
        let stacks = StackFilter::parse(&self.stacks).map_err(|error| ToolError(escape(&error.message)))?.to_string();
        Ok(Profiles { stacks, ..self.which.resolve_profiles(context).await? })
    }
}

/// Restricts `profiles` to the profile types that a short name such as `memory` refers to. `types` lists the stored types to choose from.
/// The error lists the valid choices.
pub(crate) fn with_types(profiles: Profiles, name: &str, types: &[String]) -> Result<Profiles, ToolError> {
    let name = name.trim();
    let (problem, choices) = match resolve_profile_types(name, types) {
        Ok(stored_types) if stored_types.iter().any(|id| types.contains(id)) => {
            let type_id = match &stored_types[..] {
                // The assistant asked for `memory`, but that matched allocation profiles and not memory in use. The server warns about this
                // only if it resolves the name itself, so send the name instead of the type ID.
                _ if allocation_fallback_warning(name, &stored_types).is_some() => name.to_owned(),
                [one] => one.clone(),
                several if name.is_empty() => group_equivalent_profile_types(several).remove(0).name,
                _ => name.to_owned(),
            };
            return Ok(Profiles { type_id, stored_types, ..profiles });
        }
        _ if name.is_empty() => ("the selected series have no CPU time profiles".to_owned(), types.to_vec()),
        Ok(_) => (format!("the selected series have no profile type called {}", quote(name)), types.to_vec()),
        Err(AmbiguousProfileType { candidates: kinds }) => (
            format!("several profile types are called {}", quote(name)),
            kinds.into_iter().flat_map(|kind| kind.types).collect(),
        ),
    };
    let choices: Vec<String> = choices.iter().map(|id| quote(&short_profile_type_name(id))).collect();
    Err(ToolError(format!("{problem}: set profile_type to one of {}", choices.join(", "))))
}

/// Builds the error for a selection without profiles, with a hint at the likely cause.
pub(crate) async fn explain_empty(profiles: &Profiles, context: &Context) -> ToolError {
    let all = Profiles { selector: "{}".to_owned(), ..profiles.clone() };
    let found = context.label_sets(&all, &[label_name::SERVICE_NAME]).await.unwrap_or_default();
    let services: Vec<String> = found.into_iter().flat_map(std::collections::BTreeMap::into_values).collect();
    let hint = if services.is_empty() {
        "no service has profiles in this range; try an earlier from".to_owned()
    } else if services.contains(&profiles.service) {
        "the service has other profiles in this range: check labels with label_values, and profile_type".to_owned()
    } else if let Some(near) = find_most_similar(&profiles.service, services.iter().map(String::as_str)) {
        format!("did you mean the service {}?", quote(near))
    } else {
        let names: Vec<String> = services.iter().take(SERVICES_LISTED_MAX).map(|name| quote(name)).collect();
        format!("services with profiles in this range: {}", names.join(", "))
    };
    let cut = context.client.shortened_range_warning().map_or_else(String::new, |cut| format!(" ({cut})"));
    let wanted: Vec<_> =
        service_of(profiles.selector.trim_start_matches('{').trim_end_matches('}')).into_iter().collect();
    let refused = context.client.fetch_refused_pushes().await.describe_unstored_profiles(&wanted, quote);
    let refused = refused.map_or_else(String::new, |text| format!("\n{text}"));
    let selector = escape(&profiles.selector);
    let range = show_range(profiles.range);
    ToolError(format!("no profiles for {selector}, {range}; {hint}{cut}{refused}"))
}

/// Builds a label selector from a service name and further label matchers. Returns the complete selector, and also the matchers alone,
/// without the service and without braces.
fn selector(service: &str, labels: &str) -> Result<(String, String), ToolError> {
    let labels = labels.trim();
    let braced = if labels.starts_with('{') { labels.to_owned() } else { format!("{{{labels}}}") };
    // Accept label values without quotes, as the command line and the web UI do.
    let braced = flamelake_client::selector::build_label_selector([braced.as_str()]).unwrap_or(braced);
    let parsed = Selector::parse(&braced).map_err(|error| {
        let wrong = escape(labels);
        ToolError(format!(
            "labels {wrong} cannot be read ({}): write version=\"1.4.2\", pod=~\"api-.*\"",
            error.message
        ))
    })?;
    let without_braces = |selector: &Selector| {
        let text = selector.to_string();
        text[1..text.len() - 1].to_owned()
    };
    let labels = without_braces(&parsed);
    Ok(match service.trim() {
        "" => (parsed.to_string(), labels),
        service => (parsed.with_equal(label_name::SERVICE_NAME, service).to_string(), labels),
    })
}

/// Adds the matchers of `other` to `labels`, replacing those for the same label.
pub(crate) fn replace_matchers(labels: &str, other: &str) -> Result<String, ToolError> {
    let [(own, _), (other, _)] = [selector("", labels)?, selector("", other)?];
    let parse = |text: &str| Selector::parse(text).map_err(|error| ToolError(error.message));
    let own = parse(&own)?;
    let other = parse(&other)?;
    let is_replaced = |matcher: &&Matcher| other.matchers().iter().any(|one| one.name() == matcher.name());
    let kept = own.matchers().iter().filter(|matcher| !is_replaced(matcher));
    let all = Selector::from_matchers(kept.chain(other.matchers()).cloned().collect()).to_string();
    Ok(all[1..all.len() - 1].to_owned())
}

/// Whether the `against` argument of the `compare` tool holds label matchers, such as `version="1.4.1"`, and not a time, such as `1d`.
pub(crate) fn is_labels(text: &str) -> bool {
    text.contains(['=', '~'])
}

/// Returns the service name from the first `service_name="…"` matcher in `labels`, if there is one. Other operators, such as `=~`, do not
/// count.
pub(crate) fn service_of(labels: &str) -> Option<String> {
    let selector = Selector::parse(&format!("{{{labels}}}")).ok()?;
    let named = |matcher: &&Matcher| matcher.name() == label_name::SERVICE_NAME && matcher.op() == MatchOp::Equal;
    selector.matchers().iter().find(named).map(|matcher| matcher.value().to_owned())
}

#[cfg(test)]
mod tests {
    use super::*;

    const CPU: &str = "process_cpu:cpu:nanoseconds:cpu:nanoseconds";
    const IN_USE: &str = "memory:inuse_space:bytes:space:bytes";
    const ALLOCATED: &str = "memory:alloc_space:bytes:space:bytes";

    #[test]
    fn labels_become_selectors() {
        let of = |service, labels| selector(service, labels).unwrap().0;
        assert_eq!(of("", ""), "{}");
        assert_eq!(of("shop", ""), r#"{service_name="shop"}"#);
        assert!(of("shop", r#"version="2", pod=~"a.*""#).contains(r#"pod=~"a.*""#));
        assert_eq!(of("", r#"{version="2"}"#), r#"{version="2"}"#);
        assert_eq!(of("", "pod=a version=1.4"), r#"{pod="a",version="1.4"}"#);
        assert!(selector("", "version 2").unwrap_err().0.contains("write version="));
        assert_eq!(replace_matchers(r#"version="2",pod="a""#, r#"version="1""#).unwrap(), r#"pod="a",version="1""#);
        assert_eq!(service_of(r#"service_name="cart""#).as_deref(), Some("cart"));
        assert!(is_labels("version=\"1\"") && !is_labels("now-1d"));
    }

    #[test]
    fn types_are_found_or_listed() {
        let types = [IN_USE, ALLOCATED, CPU].map(str::to_owned);
        let choose_type =
            |name: &str, types: &[String]| with_types(Profiles::default(), name, types).map(|found| found.type_id);
        for (name, expected) in
            [("", CPU), ("cpu", CPU), ("memory", IN_USE), ("memory:alloc_space", ALLOCATED), (CPU, CPU)]
        {
            assert_eq!(choose_type(name, &types).as_deref(), Ok(expected), "{name}");
        }
        assert!(choose_type("space", &types).unwrap_err().0.contains("\"memory:alloc_space\""));
        assert!(choose_type("", &types[..2]).unwrap_err().0.contains("no CPU time"));
        let goroutines = ["goroutine", "goroutines"].map(|name| format!("{name}:goroutine:count:goroutine:count"));
        for name in ["", "goroutines"] {
            let found = with_types(Profiles::default(), name, &goroutines).unwrap();
            assert_eq!((found.type_id.as_str(), &found.stored_types[..]), ("goroutines", &goroutines[..]));
        }
    }
}
