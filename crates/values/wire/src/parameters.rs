//! The parameters of query strings and forms. Each is a string or a list of strings, and is empty if it is missing. The
//! server parses the values itself, so that it can return specific error messages.

use schemars::JsonSchema;
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};
use serde_json::{Value, json};

/// Builds parameters from name-value pairs. A string field gets the first value of its name, and a list gets all
/// values. Unknown names are ignored.
pub fn parameters_from_pairs<T: Default + Serialize + DeserializeOwned>(pairs: &[(String, String)]) -> T {
    let mut fields = json!(T::default());
    for (name, field) in fields.as_object_mut().into_iter().flatten() {
        let mut given = pairs.iter().filter(|pair| pair.0 == *name).map(|pair| Value::from(&*pair.1));
        *field = if field.is_array() { given.collect() } else { given.next().unwrap_or_else(|| "".into()) };
    }
    serde_json::from_value(fields).expect("parameters are texts and lists of texts")
}

/// Writes a query string or a form, without the parameters that are empty.
pub fn to_urlencoded_form(parameters: &impl Serialize) -> String {
    let mut form = url::form_urlencoded::Serializer::new(String::new());
    for (name, field) in json!(parameters).as_object().into_iter().flatten().filter(|(_, field)| *field != "") {
        let values = field.as_array().map_or(std::slice::from_ref(field), Vec::as_slice);
        form.extend_pairs(values.iter().filter_map(|value| Some((name, value.as_str()?))));
    }
    form.finish()
}

/// An optional part of a report, which is requested with the parameter `include`.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "snake_case")]
#[schemars(rename = "Part")]
pub enum ProfileReportSection {
    Series,
    PerProcessSeries,
    Sums,
    Functions,
    FunctionSeries,
    Packages,
    Callers,
    Callees,
    Tree,
    InvertedTree,
    CallGraph,
    Lines,
    Places,
}

impl ProfileReportSection {
    /// Returns the string that requests this part in the parameter `include`, such as `callers`.
    pub fn parameter_value(self) -> String {
        json!(self).as_str().unwrap_or_default().to_owned()
    }
}

#[derive(Clone, Debug, Default, Serialize, Deserialize, JsonSchema)]
#[serde(default, rename_all = "camelCase")]
#[schemars(rename = "ReadingsParameters")]
pub struct ProfileReportParameters {
    /// The profiles to read, as `type{selector}`. The type is a profile type ID, a part of such an ID, or a short name such as `memory`. If
    /// you omit the type and only one kind of profile exists, that kind is used. Otherwise the default is `cpu` or `wall`.
    pub query: String,
    /// The start of the range. Default: an hour before `until`.
    pub from: String,
    /// The end of the range. Default: now.
    pub until: String,
    pub group_by: Vec<String>,
    /// The optional parts to include in the report. Repeat the parameter, or separate the parts with commas.
    #[schemars(with = "Vec<ProfileReportSection>")]
    pub include: Vec<String>,
    /// The time between two points, in seconds or as a duration such as `15s`. A series may have at most 11,000 points. The series of all
    /// groups or functions may have at most 2,000,000 values together.
    pub step: String,
    /// Maximum number of rows in each table: 100 by default, at most 100,000.
    #[schemars(with = "u32")]
    pub limit: String,
    /// Whether functions are sorted by their self value (`self`) or their total (`total`).
    pub by: String,
    /// The exact names of the functions to list. You must name a function if you request `callers` or `lines` with `include`. If you
    /// request `callees` without naming a function, you get the whole call tree.
    pub function: Vec<String>,
    /// A regular expression that must match the whole name of a function. Use it instead of `function`.
    pub regex: String,
    /// Maximum number of levels in the trees of callers and callees, which you request with `include`.
    #[schemars(with = "u32")]
    pub depth: String,
    /// Maximum number of nodes in the trees that you request with `include`: `callers`, `callees` and `tree`. Like `depth`, this limit only
    /// omits nodes, and never changes the values of the listed nodes.
    #[schemars(with = "u32")]
    pub max_nodes: String,
    #[serde(flatten)]
    pub samples: SampleFilterParameters,
}

/// The parameters that restrict a query to some of the samples.
#[derive(Clone, Debug, Default, Serialize, Deserialize, JsonSchema)]
#[serde(default, rename_all = "camelCase")]
#[schemars(rename = "SampleParameters")]
pub struct SampleFilterParameters {
    pub profile_id: Vec<String>,
    /// Keeps only the samples of these spans. If you select spans or traces, the response has sums instead of rates.
    pub span_id: Vec<String>,
    pub trace_id: Vec<String>,
    /// Keeps only the stacks that begin with these functions, starting at the root.
    pub call_site: Vec<String>,
    /// Filters that select stacks or hide stack frames, such as `focus=MATCH` or `hide=MATCH`. The response repeats them, so that a client
    /// can verify that they were applied.
    pub stacks: Vec<String>,
}

#[derive(Clone, Debug, Default, Serialize, Deserialize, JsonSchema)]
#[serde(default)]
pub struct FunctionSearchParameters {
    /// A substring of the function name. Case is ignored.
    pub q: String,
    /// A regular expression that must match the whole name. Use it instead of `q`.
    pub regex: String,
    /// The profiles to search, as `{selector}` or `type{selector}`.
    pub query: String,
    /// The start of the range. Default: a day before `until`.
    pub from: String,
    /// The end of the range. Default: now.
    pub until: String,
    /// Maximum number of functions: 100 by default, at most 10,000.
    #[schemars(with = "u32")]
    pub limit: String,
    /// If true, the response also has each function's share of its service's total over time. This requires a profile type in `query`, and
    /// a `limit` of at most 200.
    #[schemars(with = "bool")]
    pub shares: String,
    /// The time between two points in the time series of function shares. It applies only if `shares` is set.
    pub step: String,
}

#[derive(Clone, Debug, Default, Serialize, Deserialize, JsonSchema)]
#[serde(default)]
#[schemars(rename = "FindingParameters")]
pub struct FindingsApiParameters {
    /// Lists only findings in this state: `open` (the default), `resolved`, `dismissed` or `all`.
    pub state: String,
    /// Lists only findings of this kind: `incident`, `restarts`, `regression`, `leak`, `outlier` or `advice`.
    pub kind: String,
    pub service: String,
    /// The version of a deployed service. Together with `service`, it selects one release. The response then includes the verdict on that
    /// release in the field `markdown`, for a comment on a pull request.
    pub version: String,
    /// Maximum number of entries. Default: 100.
    #[schemars(with = "u32")]
    pub limit: String,
    /// For a request to refresh the findings (the problems that the server detects by itself): the start of the time range to analyse.
    /// Default: a day before `until`.
    pub from: String,
    /// For a request to refresh the findings (the problems that the server detects by itself): the end of the time range to analyse.
    /// Default: now.
    pub until: String,
    /// If `true`, a refresh also checks the last minute for incidents, even just after the server has started. In a cluster, that covers
    /// only the services of the querier that answers.
    pub incidents: String,
    /// The id of a finding. A list then has only that finding, and those that are otherwise listed as one with it.
    pub id: String,
    /// The key of a finding. A list then has only the episodes of that problem.
    pub key: String,
    /// Lists only findings whose trouble showed at this time or later.
    pub active_from: String,
    /// Lists only findings whose trouble showed at this time or earlier.
    pub active_until: String,
    /// How long a dismissal lasts, such as `2h`. Default: until the finding is over, or for a service until it is undone.
    pub duration: String,
    /// If `true`, the dismissal of a finding covers all its later episodes, until it is undone. It excludes `duration`.
    pub for_good: String,
    /// Limits the dismissal of a service to one environment: the value of an environment label such as `namespace`, or several joined by `/`.
    pub environment: String,
    /// Why the finding or the service is dismissed, in at most 1,000 characters.
    pub reason: String,
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn lists_repeat_and_other_parameters_take_their_first_value() {
        let pairs = url::form_urlencoded::parse(b"limit=3&function=a%26b&limit=4&function=&spanId=7&other=1");
        let parameters: ProfileReportParameters = parameters_from_pairs(&pairs.into_owned().collect::<Vec<_>>());
        assert_eq!(to_urlencoded_form(&parameters), "function=a%26b&function=&limit=3&spanId=7");
    }
}
