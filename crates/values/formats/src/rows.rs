//! Collects the samples of profiles in which a stack has several values or labels, such as Go's heap and goroutine profiles in text form.
//! Samples with the same stack and labels are merged.

use std::collections::HashMap;

use flamelake_pprof::{DecodeError, LocationId, ProfileHeader, ProfileTables};

use crate::DecodeLimits;
use crate::frame_table::FrameTable;
use crate::stacks::NO_STACK;

/// The interned name and value of a label.
pub(crate) type Label = (u32, u32);

/// Collects the samples of one profile, and merges those with equal stack and labels.
#[derive(Debug)]
pub(crate) struct Rows {
    pub(crate) frames: FrameTable,
    known: HashMap<(Vec<u32>, Vec<Label>), usize>,
    samples_max: usize,
}

impl Rows {
    pub(crate) fn new(limits: DecodeLimits) -> Self {
        Self { frames: FrameTable::new(limits.bytes_max), known: HashMap::new(), samples_max: limits.samples_max }
    }

    /// Interns the name and value of a label.
    pub(crate) fn label(&mut self, name: &str, value: &str) -> Result<Label, DecodeError> {
        Ok((self.frames.tables.intern_string(name.as_bytes())?, self.frames.tables.intern_string(value.as_bytes())?))
    }

    /// Adds a stack, leaf first. All calls must pass the same number of values.
    pub(crate) fn add(&mut self, mut stack: Vec<u32>, labels: Vec<Label>, values: &[i64]) -> Result<(), DecodeError> {
        if values.iter().all(|value| *value == 0) {
            return Ok(());
        }
        if stack.is_empty() {
            stack.push(self.frames.intern_name(NO_STACK.as_bytes())?);
        }
        let key = (stack, labels);
        let samples = self.known.len();
        if let Some(sample) = self.known.get(&key) {
            self.frames.tables.add_to_sample(*sample, values);
            return Ok(());
        }
        if samples >= self.samples_max {
            return Err(DecodeError::TooManySamples { samples: samples + 1, limit: self.samples_max });
        }
        self.frames.tables.add_sample(key.0.iter().copied().map(LocationId), values, key.1.iter().copied())?;
        self.known.insert(key, samples);
        Ok(())
    }

    pub(crate) fn finish(self, head: &ProfileHeader) -> Result<ProfileTables, DecodeError> {
        self.frames.finish(head)
    }
}
