//! The common form into which every ingest protocol converts its request: a list of series with their unvalidated profiles.

use flamelake_formats::IncomingSeries;

/// The profiles of one push request, which all belong to one tenant.
#[derive(Clone, Debug, Default)]
pub struct PushBatch {
    /// The series in request order. Error messages refer to them by index, starting at 0.
    pub series: Vec<IncomingSeries>,
}
