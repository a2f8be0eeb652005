//! Treats a body that a user has uploaded as `flamelake push` treats a file (docs/ingest.md). The parameter `fileName` marks such a body.

use flamelake_formats::{DecodedRequestBody, FormatDetectionError, refine_name_label};
use flamelake_model::label_name;

pub(super) fn apply_file_rules(decoded: &mut DecodedRequestBody, file_name: &str) {
    // From an agent, a body without samples means that its process was idle. A user has chosen the wrong file.
    decoded.idle.clear();
    if decoded.series.is_empty() && decoded.skipped.is_empty() {
        decoded.skipped.push(FormatDetectionError::Empty.to_string());
    }
    let labels = decoded.series.iter_mut().flat_map(|series| &mut series.labels);
    for (_, value) in labels.filter(|(name, _)| name == label_name::NAME) {
        *value = refine_name_label(value, file_name).to_owned();
    }
}
