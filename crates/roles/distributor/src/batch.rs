//! The form into which every ingest protocol converts its request: series of profiles that are not yet validated.

use flamelake_formats::PushSeries;

/// One request of one tenant.
#[derive(Clone, Debug, Default)]
pub struct PushBatch {
    /// The series in request order. Error messages refer to them by index, starting at 0.
    pub series: Vec<PushSeries>,
}
