//! How many distributors there are: among them a tenant's rate is divided.

use std::sync::Arc;

/// Counts the distributors that share a tenant's rate now; 0 counts as one.
#[derive(Clone)]
pub struct Distributors(pub Arc<dyn Fn() -> usize + Send + Sync>);

impl Distributors {
    /// This one has all of it.
    pub fn alone() -> Self {
        Self(Arc::new(|| 1))
    }
}

impl std::fmt::Debug for Distributors {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(f, "Distributors({})", (self.0)())
    }
}
