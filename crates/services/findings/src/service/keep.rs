//! Keeps each tenant's findings. The `writer` stores each `change` in the live `document`, and moves ended episodes to the `history`.
//!
//! The rules do no I/O. `apply` finds the episode of a verdict by its `key`, `life` has the states of one episode, and `dismiss` matches each
//! `silence` with the findings. `coincidence` keeps each `firing` of the team's own alerts.

pub(crate) mod verdict;
pub(crate) mod fault;
pub(crate) mod key;
mod size;
pub(crate) mod life;
mod silence;
mod dismiss;
pub(crate) mod apply;
pub(crate) mod subject;
pub(crate) mod firing;
pub(crate) mod document;
pub(crate) mod coincidence;
pub(crate) mod delivery;
pub(crate) mod change;
mod history;
mod ownership;
mod erase;
mod stored_form;
pub(crate) mod store;
pub(crate) mod request;
pub(crate) mod writer;
mod commit;
mod expiry;
