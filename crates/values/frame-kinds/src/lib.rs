//! The knowledge of languages, runtimes and libraries: the package of a function, and whether it is a service's own code.
//!
//! The facts are in `frame_kind/table.rs`, which changes often. So the crates that only store or carry profiles do not depend on this one.

pub mod frame_kind;
pub mod package;
