//! The regular expressions that `role:…` stands for in a stack filter (docs/filters.md).
//!
//! They are also two rows of the table in the crate `frame-kinds`. They are written here, so that a filter can be parsed without that table.

/// Finds the functions with which an HTTP or gRPC server dispatches a request. A word must not be the end of a longer one, as `rack/` is in
/// `track/`.
pub const REQUEST_ENTRY_PATTERN: &str =
    "(?i)(^|[^a-z])(servehttp|grpc.*handle|fasthttp|wsgi_app|get_response|aspnetcore|rack/)|servlet";

/// Finds the frame in which Node.js waits for events.
pub const IDLE_PATTERN: &str = "[(]idle[)]";
