//! What a question is answered with.

use crate::queries::Queries;

/// Where people see the same data, and what ranges mean there.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Site {
    /// Address of the web UI; ends with a slash.
    pub page: String,
    /// What the web UI is told to send as `X-Scope-OrgID`.
    pub tenant: Option<String>,
    /// Start of ranges that name none.
    pub from: &'static str,
    /// Whether profiles were taken all the time, so that a sum over a range is a rate. Those of files were not.
    pub has_rates: bool,
}

impl Default for Site {
    fn default() -> Self {
        Self { page: "/".to_owned(), tenant: None, from: "now-1h", has_rates: true }
    }
}

/// See the module.
pub(crate) struct Context {
    pub(crate) queries: Queries,
    pub(crate) site: Site,
    pub(crate) now_ms: i64,
}
