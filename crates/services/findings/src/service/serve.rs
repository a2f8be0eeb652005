//! Answers the HTTP API. Lists and marks are views of the stored findings, and decide nothing.

mod http;
pub(crate) mod answers;
mod joined;
mod marks;
mod dismissals;
pub(crate) mod alerts;
mod directory;
