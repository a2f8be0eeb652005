//! The client for `GET /api/v1/functions`, which finds functions by name.

use flamelake_runtime::boxed;
pub use flamelake_wire::functions::{FunctionOccurrenceInService, FunctionSearchResponse};
use flamelake_wire::parameters::{FunctionSearchParameters, to_urlencoded_form};

use crate::{CallError, Client};

/// The parameters of a search for functions by name.
#[derive(Clone, Copy, Debug)]
pub struct FunctionSearch<'a> {
    /// A substring of the function name, or a regular expression for the whole name.
    pub text: &'a str,
    /// Whether `text` is a regular expression.
    pub is_regex: bool,
    /// Maximum number of functions per profile type.
    pub limit: usize,
    /// The label selector, in braces.
    pub selector: &'a str,
    /// The time range in Unix milliseconds, both ends included.
    pub range: [i64; 2],
}

impl Client {
    /// Finds functions by name in the given profile types, or in all types if `profile_types` is empty.
    #[boxed]
    pub async fn search_functions(
        &self,
        search: &FunctionSearch<'_>,
        profile_types: &[String],
    ) -> Result<FunctionSearchResponse, CallError> {
        let mut found = FunctionSearchResponse::default();
        // The route accepts at most one profile type, so send one request per type.
        for at in 0..profile_types.len().max(1) {
            found.merge(self.get_json(&search.path(profile_types.get(at).map_or("", String::as_str))).await?);
        }
        Ok(found)
    }
}

impl FunctionSearch<'_> {
    /// The path and query string of the GET request.
    fn path(&self, profile_type: &str) -> String {
        let query = format!("{profile_type}{}", self.selector);
        let limit = self.limit.to_string();
        let [from, until] = self.range.map(|ms| ms.to_string());
        let [q, regex] = if self.is_regex { ["", self.text] } else { [self.text, ""] }.map(str::to_owned);
        let parameters = FunctionSearchParameters { q, regex, query, from, until, limit, ..Default::default() };
        format!("api/v1/functions?{}", to_urlencoded_form(&parameters))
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
        let expected = "api/v1/functions?from=1795359600000&limit=5&q=Cart.Add%28&query=a%3Ab%3Ac%3Ad%3Ae%7B%7D&until=1795359600001";
        assert_eq!(query.path("a:b:c:d:e"), expected);
        assert!(FunctionSearch { is_regex: true, ..query }.path("").contains("=5&query=%7B%7D&regex=Cart.Add%28&"));
    }
}
