//! Tests that an ingester continues after peers have sealed or recovered its log, and after commits are lost.

mod process;
mod sealed;
mod lost_commits;
mod watermarks;
