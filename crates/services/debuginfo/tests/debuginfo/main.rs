//! The tests of debug files through the public API of the crate. They share one test binary, because each binary must be linked.

mod fuzz;
mod moved_names;
