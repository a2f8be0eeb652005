//! The number of distributors, among which a tenant's rate limit is divided.

use std::sync::Arc;

/// Returns the current number of distributors. A result of 0 is treated as 1.
#[derive(Clone)]
pub struct Distributors(pub Arc<dyn Fn() -> usize + Send + Sync>);

impl Distributors {
    /// The count for a distributor that is the only one.
    pub fn alone() -> Self {
        Self(Arc::new(|| 1))
    }
}

impl std::fmt::Debug for Distributors {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(f, "Distributors({})", (self.0)())
    }
}
