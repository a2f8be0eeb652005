//! The number of distributors, among which a tenant's rate limit is divided.

use std::sync::Arc;

/// A function that returns the current number of distributors. A result of 0 is treated as 1.
#[derive(Clone)]
pub struct DistributorCountFn(pub Arc<dyn Fn() -> usize + Send + Sync>);

impl DistributorCountFn {
    /// Returns a count that is always 1, for a deployment with a single distributor.
    pub fn single() -> Self {
        Self(Arc::new(|| 1))
    }
}

impl std::fmt::Debug for DistributorCountFn {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(f, "Distributors({})", (self.0)())
    }
}
