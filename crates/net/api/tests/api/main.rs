//! The tests of the wire types through their public API. They share one test binary, because each binary must be linked.

mod fuzz;
mod internal;
mod json;
