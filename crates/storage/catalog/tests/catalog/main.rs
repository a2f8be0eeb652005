//! The tests of the catalog through its public API. They share one test binary, because each binary must be linked.

mod commits;
mod erasure;
mod laws;
mod mistakes;
