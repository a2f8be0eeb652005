//! What any ingest protocol turns its request into: series of profiles, nothing judged yet.

use flamelake_formats::PushSeries;

/// One request of one tenant.
#[derive(Clone, Debug, Default)]
pub struct PushBatch {
    /// In the order of the request: error texts count from 0.
    pub series: Vec<PushSeries>,
}
