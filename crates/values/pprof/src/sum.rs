//! Profiles added up, for the mergers of `model`, which cannot read them.

use flamelake_model::merge::ProfileSum;

use crate::PprofBuilder;

/// Samples of profiles, added up.
#[derive(Debug)]
pub struct PprofSum(PprofBuilder);

impl Default for PprofSum {
    fn default() -> Self {
        Self(PprofBuilder::new())
    }
}

impl ProfileSum for PprofSum {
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
