//! Answers the HTTP API. Lists and badges are views of the stored findings, and decide nothing.

mod http;
mod receivers;
pub(crate) mod answers;
pub(crate) mod joined;
mod badges;
mod dismissal_parameters;
mod dismissals;
mod unknown_service;
pub(crate) mod alerts;
mod clues;
mod directory;
pub(crate) mod directories;
