//! Keeps each tenant's findings. `life` has the states of one finding, and `apply` finds the findings that an input concerns. Both are pure.
//! So is `coincidence`, which keeps each `firing` of the team's own alerts.

pub(crate) mod verdict;
pub(crate) mod fault;
pub(crate) mod life;
pub(crate) mod apply;
pub(crate) mod firing;
pub(crate) mod document;
pub(crate) mod coincidence;
mod erase;
mod stored_form;
pub(crate) mod store;
mod commit;
mod expiry;
