//! The tests of the symbol tables through their public API. They share one test binary, because each binary must be linked.

mod fuzz;
mod intern;
