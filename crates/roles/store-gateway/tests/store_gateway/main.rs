//! The tests of the store-gateway through its public API. They share one test binary, because each binary must be linked.

mod answers;
mod fleet;
mod rounds;
