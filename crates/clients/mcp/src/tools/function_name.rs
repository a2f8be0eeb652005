//! Resolves the function that an assistant names: by its full name, by a name copied from an answer, or by a part of the name.

use flamelake_client::function_name::ends_with_name_segment;
use flamelake_client::readings::{ProfileReportRequest, ProfileReportSection};
use flamelake_query_model::function_series::SelfOrTotal;

use crate::context::Context;
use crate::error::ToolError;
use crate::profiles::Profiles;
use crate::quote::{candidate_names, quote, substring_pattern};

/// Maximum number of matching functions to fetch.
const CANDIDATES: usize = 50;
/// Maximum number of other matches to mention besides the chosen one.
const OTHERS: usize = 4;

/// The function that best matches an assistant's argument, and the other matches.
#[derive(Clone, Debug)]
pub(super) struct FunctionMatch {
    pub(super) name: String,
    /// The other functions that match.
    others: Vec<String>,
}

impl FunctionMatch {
    /// The match for a function's full name.
    pub(super) fn exact(name: String) -> Self {
        Self { name, others: Vec::new() }
    }

    /// Returns a line that names the other functions that match the assistant's argument `text`, if there are any.
    pub(super) fn note(&self, text: &str) -> Option<String> {
        let others: Vec<String> = self.others.iter().take(OTHERS).map(|name| quote(name)).collect();
        (!others.is_empty()).then(|| format!("{} also fits {}.", quote(text), others.join(", ")))
    }
}

/// Finds the function that `text` refers to. Prefers an exact match, then the most expensive function whose name ends
/// with the text, then the most expensive one that contains it.
pub(super) async fn find(text: &str, profiles: &Profiles, context: &Context) -> Result<FunctionMatch, ToolError> {
    if text.trim().is_empty() {
        return Err(ToolError(
            "the argument function is missing: give its name, or a part of it that find_hotspots shows".to_owned(),
        ));
    }
    let names = candidate_names(text);
    let request = ProfileReportRequest {
        include: vec![ProfileReportSection::Functions],
        by: SelfOrTotal::Total,
        limit: Some(CANDIDATES),
        ..profiles.request()
    };
    let exact = fetch_names(ProfileReportRequest { functions: names.clone(), ..request.clone() }, context).await?;
    if let Some(name) = exact.into_iter().next() {
        return Ok(FunctionMatch::exact(name));
    }
    let mut fitting =
        fetch_names(ProfileReportRequest { regex: Some(substring_pattern(&names)), ..request }, context).await?;
    let ends = |name: &String| names.iter().any(|part| ends_with_name_segment(name, part.trim()));
    let at = fitting.iter().position(ends).unwrap_or(0);
    if fitting.is_empty() {
        return Err(ToolError(format!(
            "no function of {} has {} in its name: see find_hotspots, or find_function for other services",
            profiles.title(),
            quote(text)
        )));
    }
    Ok(FunctionMatch { name: fitting.remove(at), others: fitting })
}

async fn fetch_names(request: ProfileReportRequest, context: &Context) -> Result<Vec<String>, ToolError> {
    let rows = context.report(&request).await?.functions.into_iter();
    Ok(rows.filter(|row| row.total.sum != 0).map(|row| row.function).collect())
}
