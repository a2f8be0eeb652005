//! The tests of the ingester through its public API. They share one test binary, because each binary must be linked.

mod head_queries;
mod layout;
mod marks;
mod remote;
mod restart;
mod stand_in;
