//! People and assistants are led to the cause of an incident, and nothing is blamed in a healthy service.

mod compare;
pub(crate) mod findings;
mod investigations;
mod leads;
mod mcp;
mod web_page;
