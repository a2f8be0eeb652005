//! Tracks whether this process is ready to receive work.

use std::collections::BTreeMap;

use parking_lot::RwLock;

/// A set of named conditions that must all hold for the process to be ready. Share it in an `Arc`.
#[derive(Debug, Default)]
pub struct Readiness {
    conditions: RwLock<BTreeMap<&'static str, bool>>,
}

impl Readiness {
    /// Adds a condition or updates whether it holds.
    pub fn set_condition(&self, condition: &'static str, holds: bool) {
        self.conditions.write().insert(condition, holds);
    }

    /// Returns `Ok` if all conditions hold, and otherwise the names of those that do not.
    pub fn check_all_conditions(&self) -> Result<(), Vec<&'static str>> {
        let conditions = self.conditions.read();
        let missing: Vec<_> = conditions.iter().filter(|(_, holds)| !**holds).map(|(name, _)| *name).collect();
        if missing.is_empty() { Ok(()) } else { Err(missing) }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_condition_must_hold() {
        let readiness = Readiness::default();
        readiness.set_condition("replay", false);
        assert_eq!(readiness.check_all_conditions(), Err(vec!["replay"]));
        readiness.set_condition("replay", true);
        assert_eq!(readiness.check_all_conditions(), Ok(()));
    }
}
