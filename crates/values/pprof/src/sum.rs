//! Implements `PprofAccumulator` for the merge code in `query-model`, which cannot parse pprof itself.

use flamelake_query_model::merge::PprofAccumulator;

use crate::PprofBuilder;

/// The running sum of encoded pprof profiles.
#[derive(Debug)]
pub struct PprofMerger(PprofBuilder);

impl Default for PprofMerger {
    fn default() -> Self {
        Self(PprofBuilder::new())
    }
}

impl PprofAccumulator for PprofMerger {
    fn add(&mut self, profile: &[u8]) -> Result<(), String> {
        self.0.merge_encoded(profile).map_err(|error| error.to_string())
    }

    fn encode(&self) -> Vec<u8> {
        self.0.encode(None)
    }

    fn memory_bytes(&self) -> usize {
        self.0.memory_bytes()
    }
}
