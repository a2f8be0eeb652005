//! The property tests and fuzz tests of call trees. They share one test binary, because each binary must be linked.

mod fuzz;
mod laws;
