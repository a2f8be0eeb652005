//! Validates queries about functions.

use flamelake_model::StatusError;
use flamelake_model::function_selector::{FunctionRegex, FunctionSelector};
use flamelake_query_model::query::{FunctionSeriesQuery, Query, SampleFilter, Selection, kind};

use super::{Checker, SampleFilterInput, parse_type, select, step_ms, unique};

/// The maximum number of function names in one query.
const NAMES_MAX: usize = 10_000;

/// The functions that a request selects, before validation.
#[derive(Clone, Debug, Default)]
pub enum FunctionsInput {
    /// Every function.
    #[default]
    All,
    /// The functions with exactly these names.
    Names(Vec<String>),
    /// The functions whose whole name matches this RE2 expression.
    Regex(String),
}

/// A request for time series of functions, before validation.
#[derive(Clone, Debug, Default)]
pub struct FunctionSeriesInput {
    /// The profile type, as the client wrote it.
    pub profile_type: String,
    /// The selector, as the client wrote it.
    pub label_selector: String,
    /// The start of the range, in Unix milliseconds.
    pub start: i64,
    /// The end of the range, in Unix milliseconds.
    pub end: i64,
    /// The labels by whose values the profiles are grouped.
    pub group_by: Vec<String>,
    /// The step in seconds.
    pub step: f64,
    /// The filters on samples.
    pub filter: SampleFilterInput,
    /// The functions to report.
    pub functions: FunctionsInput,
}

impl Checker<'_> {
    /// Validates a request for one time series per function. It runs the same checks as for an ordinary time series, and then checks the
    /// function names or their regular expression.
    pub fn function_series(&self, input: &FunctionSeriesInput) -> Result<Option<FunctionSeriesQuery>, StatusError> {
        input.filter.check_combination()?;
        let Some(range) = self.range(input.start, input.end)? else { return Ok(None) };
        let profile_type = parse_type(&input.profile_type)?;
        let step_ms = step_ms(input.step)?;
        let selection = select(profile_type, &input.label_selector, range)?;
        let group_by = unique(&input.group_by)?;
        let filter = self.hide_expired(input.filter.check()?, range, step_ms);
        let functions = input.functions.check()?;
        Ok(Some(FunctionSeriesQuery { selection, filter, kind: kind::FunctionSeries { functions, group_by, step_ms } }))
    }
}

/// The search term of a function search.
#[derive(Clone, Debug)]
pub enum NameInput {
    /// The name contains this text, ignoring case.
    Containing(String),
    /// The whole name matches this RE2 expression.
    Regex(String),
}

/// A request to search for functions by name, before validation.
#[derive(Clone, Debug)]
pub struct FunctionIndexInput {
    /// The profile type in which to search. If it is empty, all types are searched.
    pub profile_type: String,
    /// The selector, as the client wrote it.
    pub label_selector: String,
    /// The start of the range, in Unix milliseconds.
    pub start: i64,
    /// The end of the range, in Unix milliseconds.
    pub end: i64,
    /// What to search for.
    pub name: NameInput,
    /// The maximum number of matches to return.
    pub limit: usize,
}

impl Checker<'_> {
    /// Validates a search for functions by name. It first checks the time range and the selector, as for a query of labels. Then it checks
    /// the profile type and the search term.
    pub fn function_index(
        &self,
        input: &FunctionIndexInput,
    ) -> Result<Option<Query<kind::FunctionSearch>>, StatusError> {
        let matchers = std::slice::from_ref(&input.label_selector);
        let Some(selection) = self.labels(input.start, input.end, matchers, || Ok(()))? else { return Ok(None) };
        let profile_type = match input.profile_type.as_str() {
            "" => None,
            id => Some(parse_type(id)?),
        };
        let functions = match &input.name {
            NameInput::Containing(text) => FunctionRegex::containing(text)?,
            NameInput::Regex(text) => FunctionRegex::new(text)?,
        };
        let selection = Selection { profile_type, ..selection };
        Ok(Some(Query {
            selection,
            filter: SampleFilter::default(),
            kind: kind::FunctionSearch { functions, limit: input.limit.max(1) },
        }))
    }
}

impl FunctionsInput {
    fn check(&self) -> Result<FunctionSelector, StatusError> {
        Ok(match self {
            Self::All => FunctionSelector::All,
            Self::Names(names) if names.len() > NAMES_MAX => {
                return Err(StatusError::invalid_argument(format!(
                    "the request names {} functions, but at most {NAMES_MAX} are allowed: use a regular expression",
                    names.len()
                )));
            }
            Self::Names(names) => FunctionSelector::Names(names.iter().cloned().collect()),
            Self::Regex(text) => FunctionSelector::Regex(FunctionRegex::new(text)?),
        })
    }
}
