//! The tests that run simulated stories. They share one test binary, because each binary must be linked.

mod planted;
mod seeds;
