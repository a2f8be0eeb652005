//! The request and the response of `GET /api/v1/functions`, which finds functions by name.

use flamelake_runtime::boxed;
use serde::Deserialize;
use url::form_urlencoded::Serializer;

use crate::{CallError, Client};

/// The parameters of a search.
#[derive(Clone, Copy, Debug)]
pub struct FunctionSearch<'a> {
    /// A part of the name, or an expression for the whole name.
    pub text: &'a str,
    /// Whether `text` is a regular expression.
    pub is_regex: bool,
    /// Maximum number of functions per profile type.
    pub limit: usize,
    /// The label selector, in braces.
    pub selector: &'a str,
    /// Unix milliseconds, both ends included.
    pub range: [i64; 2],
}

impl Client {
    /// Finds functions by name in some stored profile types, or in all if `types` is empty.
    #[boxed]
    pub async fn functions(&self, search: &FunctionSearch<'_>, types: &[String]) -> Result<FunctionIndex, CallError> {
        let mut found = FunctionIndex::default();
        // A request names one type at most.
        for at in 0..types.len().max(1) {
            found.merge(self.get_json(&search.path(types.get(at).map_or("", String::as_str))).await?);
        }
        Ok(found)
    }
}

impl FunctionSearch<'_> {
    /// The path and query string of the GET request.
    fn path(&self, profile_type: &str) -> String {
        let query = format!("{profile_type}{}", self.selector);
        let path = String::from("api/v1/functions?");
        let begin = path.len();
        let mut parameters = Serializer::for_suffix(path, begin);
        parameters
            .append_pair(if self.is_regex { "regex" } else { "q" }, self.text)
            .append_pair("query", &query)
            .append_pair("from", &self.range[0].to_string())
            .append_pair("until", &self.range[1].to_string())
            .append_pair("limit", &self.limit.to_string());
        parameters.finish()
    }
}

/// The functions that match a search, with the services that run them.
#[derive(Clone, Debug, Default, Deserialize)]
pub struct FunctionIndex {
    /// The matching functions.
    pub functions: Vec<IndexedFunction>,
    /// Whether more functions match than the limit allows.
    pub more: bool,
}

/// A function and the services that run it.
#[derive(Clone, Debug, Deserialize)]
pub struct IndexedFunction {
    /// The full name of the function.
    pub name: String,
    /// The services whose profiles contain the function.
    pub services: Vec<IndexedService>,
}

/// The occurrences of a function in the profiles of one service.
#[derive(Clone, Debug, Deserialize)]
pub struct IndexedService {
    /// The value of the label `service_name`.
    pub service_name: String,
    /// The profile types in which the function occurs.
    pub profile_types: Vec<String>,
    /// The source files that the profiles name for the function.
    pub files: Vec<String>,
    /// The first occurrence in Unix milliseconds. It is only as precise as block boundaries.
    pub first_ms: i64,
    /// The last occurrence, with the same precision.
    pub last_ms: i64,
}

impl FunctionIndex {
    /// Adds the result for another part of the time range.
    pub fn merge(&mut self, other: Self) {
        self.more |= other.more;
        for function in other.functions {
            let Some(known) = self.functions.iter_mut().find(|known| known.name == function.name) else {
                self.functions.push(function);
                continue;
            };
            for service in function.services {
                let Some(known) = known.services.iter_mut().find(|known| known.service_name == service.service_name)
                else {
                    known.services.push(service);
                    continue;
                };
                known.first_ms = known.first_ms.min(service.first_ms);
                known.last_ms = known.last_ms.max(service.last_ms);
                extend_unique(&mut known.files, service.files);
                extend_unique(&mut known.profile_types, service.profile_types);
            }
        }
    }
}

fn extend_unique(known: &mut Vec<String>, others: Vec<String>) {
    for other in others {
        if !known.contains(&other) {
            known.push(other);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn searches_are_paths() {
        let query = FunctionSearch {
            text: "Cart.Add(",
            is_regex: false,
            limit: 5,
            selector: "{}",
            range: [1_795_359_600_000, 1_795_359_600_001],
        };
        let expected = "api/v1/functions?q=Cart.Add%28&query=a%3Ab%3Ac%3Ad%3Ae%7B%7D&from=1795359600000&until=1795359600001&limit=5";
        assert_eq!(query.path("a:b:c:d:e"), expected);
        assert!(FunctionSearch { is_regex: true, ..query }.path("").contains("?regex=Cart.Add%28&query=%7B%7D&"));
    }
}
