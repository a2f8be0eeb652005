//! Answers the HTTP API. Lists and badges are views of the stored findings, and decide nothing.

mod http;
pub(crate) mod answers;
mod joined;
mod badges;
mod dismissals;
pub(crate) mod alerts;
mod directory;
