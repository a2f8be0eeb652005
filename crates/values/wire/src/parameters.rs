//! The parameters of query strings and forms. Each is a text or a list of texts, and empty if it is missing, so that a server can say
//! what is wrong with one in its own words.

use schemars::JsonSchema;
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};
use serde_json::{Value, json};

/// Takes the first value of each parameter, or all values for a list. Unknown names are ignored.
pub fn from_pairs<T: Default + Serialize + DeserializeOwned>(pairs: &[(String, String)]) -> T {
    let mut fields = json!(T::default());
    for (name, field) in fields.as_object_mut().into_iter().flatten() {
        let mut given = pairs.iter().filter(|pair| pair.0 == *name).map(|pair| Value::from(&*pair.1));
        *field = if field.is_array() { given.collect() } else { given.next().unwrap_or_else(|| "".into()) };
    }
    serde_json::from_value(fields).expect("parameters are texts and lists of texts")
}

/// Writes a query string or a form, without the parameters that are empty.
pub fn to_form(parameters: &impl Serialize) -> String {
    let mut form = url::form_urlencoded::Serializer::new(String::new());
    for (name, field) in json!(parameters).as_object().into_iter().flatten().filter(|(_, field)| *field != "") {
        let values = field.as_array().map_or(std::slice::from_ref(field), Vec::as_slice);
        form.extend_pairs(values.iter().filter_map(|value| Some((name, value.as_str()?))));
    }
    form.finish()
}

/// A part that a report has only on request.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "snake_case")]
pub enum Part {
    Series,
    Sums,
    Functions,
    FunctionSeries,
    Packages,
    Callers,
    Callees,
    Tree,
    Lines,
    Places,
}

impl Part {
    /// The value of the parameter `include`.
    pub fn name(self) -> String {
        json!(self).as_str().unwrap_or_default().to_owned()
    }
}

#[derive(Clone, Debug, Default, Serialize, Deserialize, JsonSchema)]
#[serde(default, rename_all = "camelCase")]
pub struct ReadingsParameters {
    /// `type{selector}`. The type is an id, the name of a kind, or a part of an id. Without a type: the only kind, or else `cpu` or `wall`.
    pub query: String,
    /// An hour before `until` by default.
    pub from: String,
    /// Now by default.
    pub until: String,
    pub group_by: Vec<String>,
    /// The parts of the report. They can also be separated by commas.
    #[schemars(with = "Vec<Part>")]
    pub include: Vec<String>,
    /// Seconds, or a duration such as `15s`. At most 11,000 steps, and 2,000,000 values in the series of groups or functions.
    pub step: String,
    /// The rows of each table: 100 by default, at most 100,000.
    #[schemars(with = "u32")]
    pub limit: String,
    /// The order of functions: `self` or `total`.
    pub by: String,
    /// The exact names of the functions to list. `callers` and `lines` require one. Without one, `callees` is the whole tree.
    pub function: Vec<String>,
    /// An expression for their whole names, instead of `function`.
    pub regex: String,
    /// The levels of `callers` and `callees`.
    #[schemars(with = "u32")]
    pub depth: String,
    /// The nodes of `callers`, `callees` and `tree`. Like `depth`, it never changes a listed number.
    #[schemars(with = "u32")]
    pub max_nodes: String,
    #[serde(flatten)]
    pub samples: SampleParameters,
}

/// Which samples count.
#[derive(Clone, Debug, Default, Serialize, Deserialize, JsonSchema)]
#[serde(default, rename_all = "camelCase")]
pub struct SampleParameters {
    pub profile_id: Vec<String>,
    /// Spans and traces give sums.
    pub span_id: Vec<String>,
    pub trace_id: Vec<String>,
    /// Functions from the root on.
    pub call_site: Vec<String>,
    /// Terms of a filter of stacks. The answer repeats it, so that a client can tell that it was applied.
    pub stacks: Vec<String>,
}

#[derive(Clone, Debug, Default, Serialize, Deserialize, JsonSchema)]
#[serde(default)]
pub struct FunctionSearchParameters {
    /// A part of the name, in any case.
    pub q: String,
    /// An expression for the whole name, instead of `q`.
    pub regex: String,
    /// `{selector}` or `type{selector}`.
    pub query: String,
    /// A day before `until` by default.
    pub from: String,
    /// Now by default.
    pub until: String,
    /// 100 by default, at most 10,000.
    #[schemars(with = "u32")]
    pub limit: String,
    /// Also returns the shares over time. It requires a type in `query`, and a limit of at most 200.
    #[schemars(with = "bool")]
    pub shares: String,
    /// The step of the shares.
    pub step: String,
}

#[derive(Clone, Debug, Default, Serialize, Deserialize, JsonSchema)]
#[serde(default)]
pub struct FindingParameters {
    /// `open` (the default), `resolved`, `dismissed` or `all`.
    pub state: String,
    /// `regression`, `leak`, `outlier` or `advice`.
    pub kind: String,
    pub service: String,
    /// With `service`, the list has exactly one release, with `markdown`.
    pub version: String,
    /// 100 by default.
    #[schemars(with = "u32")]
    pub limit: String,
    /// A day before `until` by default.
    pub from: String,
    /// Now by default.
    pub until: String,
    /// The finding.
    pub id: String,
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn lists_repeat_and_other_parameters_take_their_first_value() {
        let pairs = url::form_urlencoded::parse(b"limit=3&function=a%26b&limit=4&function=&spanId=7&other=1");
        let parameters: ReadingsParameters = from_pairs(&Vec::from_iter(pairs.into_owned()));
        assert_eq!(to_form(&parameters), "function=a%26b&function=&limit=3&spanId=7");
    }
}
