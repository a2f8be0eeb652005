//! Tracks how many bytes of the write-ahead log have not been flushed to blocks yet.

use std::collections::{BTreeMap, VecDeque};

/// Size at which a step is always closed. A step is a group of consecutive unflushed segments that are tracked as one entry, to avoid one
/// entry per segment.
const STEP_BYTES_MAX: u64 = 1 << 20;
/// Approximate minimum number of steps in a full log (`log.bytes-max`). A step is a group of consecutive unflushed segments that are
/// tracked as one entry. Small steps let the ingester flush only the oldest part of the log.
const STEPS_MIN: u64 = 64;

#[derive(Debug)]
pub(super) struct UncoveredBytes {
    steps: VecDeque<Step>,
    step_bytes: u64,
    bytes: u64,
}

#[derive(Debug)]
struct Step {
    log: String,
    last: u64,
    bytes: u64,
}

impl UncoveredBytes {
    pub(super) fn new(bytes_max: u64) -> Self {
        Self { steps: VecDeque::new(), step_bytes: (bytes_max / STEPS_MIN).min(STEP_BYTES_MAX), bytes: 0 }
    }

    pub(super) fn bytes(&self) -> u64 {
        self.bytes
    }

    pub(super) fn add(&mut self, log: &str, seq: u64, bytes: u64) {
        self.bytes += bytes;
        match self.steps.back_mut() {
            Some(step) if step.log == log && step.bytes < self.step_bytes => {
                step.last = seq;
                step.bytes += bytes;
            }
            _ => self.steps.push_back(Step { log: log.to_owned(), last: seq, bytes }),
        }
    }

    /// Returns, for each log, the last segment that must be flushed to blocks so that at most `keep_bytes` remain unflushed.
    pub(super) fn oldest(&self, keep_bytes: u64) -> BTreeMap<String, u64> {
        let mut oldest = BTreeMap::new();
        let mut bytes = self.bytes;
        for step in &self.steps {
            if bytes <= keep_bytes {
                break;
            }
            bytes -= step.bytes;
            oldest.insert(step.log.clone(), step.last);
        }
        oldest
    }

    pub(super) fn cover(&mut self, log: &str, through: u64) {
        self.steps.retain(|step| step.log != log || step.last > through);
        self.bytes = self.steps.iter().map(|step| step.bytes).sum();
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn covering_the_oldest_segments_leaves_what_may_be_kept() {
        let mut uncovered = UncoveredBytes::new(640);
        for (log, seq) in [("a", 2), ("a", 3), ("b", 2), ("b", 3), ("b", 4)] {
            uncovered.add(log, seq, 100);
        }
        assert!(uncovered.oldest(500).is_empty());
        let oldest = uncovered.oldest(250);
        assert_eq!(oldest, BTreeMap::from([("a".to_owned(), 3), ("b".to_owned(), 2)]));
        for (log, last) in &oldest {
            uncovered.cover(log, *last);
        }
        assert_eq!(uncovered.bytes(), 200);
    }
}
