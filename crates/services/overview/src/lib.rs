//! The overview of a service, the badges of the start page, and the search for a trace (docs/design/overview.md).
//!
//! This crate drives the detector: it runs the queries that the rules of the crate `detection` need. It does so for a request, and each
//! minute for the background check of the crate `findings`.

mod http;
mod overview;
mod batched;

use flamelake_query_frontend::QueryFrontend;

pub use self::overview::{
    IncidentVerdict, MinuteVerdicts, Reading, ServiceDetector, ServiceMinute, StoredFindings, TenantMinute,
};

/// Builds overviews, and reads profiles for the detector. Cheap to clone.
#[derive(Clone, Debug)]
pub struct Overviews {
    frontend: QueryFrontend,
}

impl Overviews {
    /// Creates overviews whose queries run through `frontend`.
    pub fn new(frontend: QueryFrontend) -> Self {
        Self { frontend }
    }
}
