//! Formats the source locations of functions for answers.

use std::collections::BTreeMap;

use flamelake_readings::report::SourceFileLine;

use crate::quote::{escape, quote};

/// The source file and costliest line of each function, by function name.
#[derive(Debug, Default)]
pub(crate) struct SourceLocations(pub(crate) BTreeMap<String, SourceFileLine>);

impl SourceLocations {
    /// Returns a suffix such as ` at "shop/cart.go:42"`, or an empty string if the location is unknown.
    pub(crate) fn at(&self, function: &str) -> String {
        self.0.get(function).map_or_else(String::new, |place| format!(" at {}", quote(&place.to_string())))
    }

    /// Returns the source file and line of `function` as text for the answer's JSON, or `None` if they are unknown.
    pub(crate) fn json(&self, function: &str) -> Option<String> {
        self.0.get(function).map(|place| escape(&place.to_string()))
    }
}
