//! Resolves the function that an assistant names: by its full name, by a name copied from an answer, or by a part of the name.

use flamelake_analysis::call_tree::ends_with_part;
use flamelake_model::function_series::FunctionValue;

use crate::api::ApiError;
use crate::context::Context;
use crate::profiles::Profiles;
use crate::queries::{FunctionCost, FunctionCosts, Functions, Grid};
use crate::quote::{candidate_names, quote, substring_pattern};

/// Maximum number of matching functions to fetch.
const CANDIDATES: usize = 50;
/// Maximum number of other matches to mention besides the chosen one.
const OTHERS: usize = 4;

/// The chosen function with its exact cost.
#[derive(Clone, Debug)]
pub(super) struct FunctionMatch {
    pub(super) cost: FunctionCost,
    /// The total cost of the selected profiles.
    pub(super) whole: i64,
    /// The other functions that match.
    others: Vec<String>,
}

impl FunctionMatch {
    pub(super) fn name(&self) -> &str {
        &self.cost.function
    }

    /// Returns a line that lists the other matches, if there are any.
    pub(super) fn note(&self, text: &str) -> Option<String> {
        let others: Vec<String> = self.others.iter().take(OTHERS).map(|name| quote(name)).collect();
        (!others.is_empty()).then(|| format!("{} also fits {}.", quote(text), others.join(", ")))
    }
}

/// Prefers an exact match, then the most expensive function whose name ends with the text, then the most expensive one that contains it.
pub(super) async fn find(text: &str, profiles: &Profiles, context: &Context) -> Result<FunctionMatch, ApiError> {
    if text.trim().is_empty() {
        return Err(ApiError("say which function: its name, or a part of it that find_hotspots shows".to_owned()));
    }
    let names = candidate_names(text);
    let exact = fetch_costs(Functions::Named(names.iter().map(String::as_str).collect()), profiles, context).await?;
    let whole = exact.total();
    if let Some(cost) = exact.functions.into_iter().next() {
        return Ok(FunctionMatch { cost, whole, others: Vec::new() });
    }
    let mut fitting = fetch_costs(Functions::Matching(&substring_pattern(&names)), profiles, context).await?.functions;
    let ends = |name: &str| names.iter().any(|part| ends_with_part(name, part.trim()));
    let at = fitting.iter().position(|cost| ends(&cost.function)).unwrap_or(0);
    if fitting.is_empty() {
        return Err(ApiError(format!(
            "no function of {} has {} in its name: see find_hotspots, or find_function for other services",
            profiles.title(),
            quote(text)
        )));
    }
    let cost = fitting.remove(at);
    Ok(FunctionMatch { cost, whole, others: fitting.into_iter().map(|cost| cost.function).collect() })
}

async fn fetch_costs(which: Functions<'_>, profiles: &Profiles, context: &Context) -> Result<FunctionCosts, ApiError> {
    let grid = Grid::single_step(profiles.range);
    context.queries.functions(profiles, &which, FunctionValue::Total, CANDIDATES, grid, None).await
}
