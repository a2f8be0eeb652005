//! The tests of the ingester through its public API. They share one test binary, because each binary must be linked.

mod layout;
mod marks;
mod remote;
mod restart;
mod stand_in;
