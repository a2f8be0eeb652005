//! Shows source code beside profiles (`vcs.v1.VCSService`). Users log in at GitHub, and files and commits are read on
//! their behalf (`docs/vcs.md`).
//!
//! A user's token is stored only in that user's encrypted session cookie. This crate stores nothing, does not depend on
//! any server role, and calls only the configured hosts.

mod config;
mod session;
mod repository;
mod source_path;
mod github;
mod service;
mod error;

pub use config::VcsConfig;
pub use error::VcsError;
pub use service::{SourceCodeService, SourceCodeServiceDeps};
