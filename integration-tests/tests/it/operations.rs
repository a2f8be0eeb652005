//! An operator sees what the server does, and data goes only when it is meant to (promises P9 and P10 of `ARCHITECTURE.md`).

pub(crate) mod admin;
pub(crate) mod backup;
pub(crate) mod delete;
pub(crate) mod mistakes;
pub(crate) mod operators;
mod retention;
mod self_profiling;
pub(crate) mod size_limit;
mod traces;
