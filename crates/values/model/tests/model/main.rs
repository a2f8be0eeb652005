//! The property tests and fuzz tests of selectors. They share one test binary, because each binary must be linked.

mod fuzz;
mod laws;
