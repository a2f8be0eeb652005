//! Small documents that a tenant keeps in the bucket: settings, ad hoc profiles, and results of asynchronous queries.
//!
//! Each document belongs to one tenant, whose name is part of the key. The number and size of documents are limited. This crate does not depend on
//! the querier: asynchronous queries run through [`MergeStacktraces`](flamelake_api::roles::MergeStacktraces).

mod settings;
mod adhoc;
mod async_queries;

pub use adhoc::{AdHocFormats, AdHocPprof, AdHocProfiles};
pub use async_queries::{AsyncQueries, AsyncQueriesDeps};
pub use settings::Settings;
