//! Everything that a tool needs besides its arguments.

use crate::queries::Queries;

/// Describes the source of the data: where its web UI is, and how time ranges apply to it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Site {
    /// Address of the web UI, with a trailing slash.
    pub page: String,
    /// The tenant in links, which the web UI then sends as `X-Scope-OrgID`.
    pub tenant: Option<String>,
    /// The default start of a time range.
    pub from: &'static str,
    /// Whether profiles are collected continuously, so that gaps in a range are worth a note. This is false for profiles from files.
    pub is_continuous: bool,
}

impl Default for Site {
    fn default() -> Self {
        Self { page: "/".to_owned(), tenant: None, from: "now-1h", is_continuous: true }
    }
}

/// The environment of one tool call.
pub(crate) struct Context {
    pub(crate) queries: Queries,
    pub(crate) site: Site,
    pub(crate) now_ms: i64,
}
