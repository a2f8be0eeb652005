//! An ingester goes on after others have touched its log, and after commits are lost.
#![allow(missing_docs)]

mod process;
mod sealed;
mod lost_commits;
mod watermarks;
