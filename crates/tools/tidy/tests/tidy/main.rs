//! The tests that check the conventions of the repository. They share one test binary, because each binary must be linked.

mod arrows;
mod builds;
mod circles;
mod citations;
mod files;
mod removals;
