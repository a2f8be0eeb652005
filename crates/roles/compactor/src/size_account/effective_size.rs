//! The size in force is the largest that was configured within the grace period. This module does no I/O.

use std::time::Duration;

use flamelake_object_storage::SizeLimit;
use serde::{Deserialize, Serialize};

/// The configured size, and a larger one that still applies in its place.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct EffectiveSize {
    configured_bytes: u64,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    earlier: Option<EarlierSize>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
struct EarlierSize {
    bytes: u64,
    /// How long a server has run since the size was last lowered.
    waited_ms: u64,
}

impl EffectiveSize {
    /// Returns a size that applies at once.
    pub(super) fn new(configured: SizeLimit) -> Self {
        Self { configured_bytes: configured.bytes_max, earlier: None }
    }

    /// Returns the size of a server that had no limit before.
    pub(super) fn first(configured: SizeLimit) -> Self {
        Self::new(SizeLimit::UNLIMITED).change_to(configured)
    }

    /// Returns the state after a start with `configured`.
    pub(super) fn change_to(self, configured: SizeLimit) -> Self {
        let in_force = self.limit();
        if configured >= in_force {
            return Self::new(configured);
        }
        // There is one timer, so each lowering starts it again.
        let running = self.earlier.filter(|_| configured >= self.configured());
        let earlier = running.unwrap_or(EarlierSize { bytes: in_force.bytes_max, waited_ms: 0 });
        Self { configured_bytes: configured.bytes_max, earlier: Some(earlier) }
    }

    /// Puts a larger size in force for one grace period, as if it had been configured until now.
    pub(crate) fn raise_for_a_while(&mut self, larger: SizeLimit) {
        *self = Self::new(larger).change_to(self.configured());
    }

    /// The size that applies now.
    pub(crate) fn limit(self) -> SizeLimit {
        SizeLimit { bytes_max: self.earlier.map_or(self.configured_bytes, |earlier| earlier.bytes) }
    }

    pub(crate) fn configured(self) -> SizeLimit {
        SizeLimit { bytes_max: self.configured_bytes }
    }

    /// How long the configured size has waited, or `None` if it is in force.
    pub(crate) fn waited(self) -> Option<Duration> {
        self.earlier.map(|earlier| Duration::from_millis(earlier.waited_ms))
    }

    pub(super) fn add_wait(&mut self, passed: Duration) {
        if let Some(earlier) = &mut self.earlier {
            earlier.waited_ms = earlier.waited_ms.saturating_add(u64::try_from(passed.as_millis()).unwrap_or(0));
        }
    }

    /// Puts the configured size in force if it has waited for `grace`. Returns whether this call has done so.
    pub(crate) fn end_wait_after(&mut self, grace: Duration) -> bool {
        self.earlier.take_if(|earlier| Duration::from_millis(earlier.waited_ms) >= grace).is_some()
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    const HOUR: Duration = Duration::from_secs(3600);
    const GRACE_HOURS: usize = 48;

    proptest! {
        /// Each run has a size and lasts some hours. The model is the list of the sizes of all hours.
        #[test]
        fn a_size_applies_after_the_grace_period_and_never_sooner(
            runs in prop::collection::vec((1_u64..6, 1_usize..70), 1..12),
        ) {
            let mut size = EffectiveSize::new(SizeLimit { bytes_max: runs[0].0 });
            let mut hours = Vec::new();
            for (bytes_max, length) in runs {
                size = size.change_to(SizeLimit { bytes_max });
                for _ in 0..length {
                    hours.push(bytes_max);
                    size.add_wait(HOUR);
                    size.end_wait_after(HOUR * GRACE_HOURS as u32);

                    let recent = &hours[hours.len().saturating_sub(GRACE_HOURS)..];
                    prop_assert!(recent.iter().all(|configured| *configured <= size.limit().bytes_max));
                    if recent.is_sorted() && recent.len() == GRACE_HOURS {
                        prop_assert_eq!(size.limit().bytes_max, bytes_max, "nothing was lowered for a grace period");
                    }
                }
            }
        }
    }
}
