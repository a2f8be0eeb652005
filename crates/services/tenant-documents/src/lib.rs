//! Small documents that a tenant keeps in the bucket: settings, ad hoc profiles, and results of asynchronous queries.
//!
//! Each document belongs to one tenant, whose name is part of the key. The number and size of documents are limited. This crate does not
//! depend on the querier: asynchronous queries run through [`StacktraceMerger`](flamelake_api::roles::StacktraceMerger).

mod settings;
mod adhoc;
mod async_queries;

pub use adhoc::{AdHocProfiles, UploadToPprofConverter, UploadedPprofProfile};
pub use async_queries::{AsyncQueries, AsyncQueriesDeps};
pub use settings::TenantSettingsService;
