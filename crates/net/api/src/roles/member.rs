//! A named process of the cluster, and the handle through which it is called.

use std::sync::Arc;

/// A handle for calling one process of the cluster, such as an ingester, together with that process's name.
pub struct ClusterMemberClient<Api: ?Sized> {
    /// The instance id of the process.
    pub name: String,
    /// The handle through which the process is called.
    pub api: Arc<Api>,
}

impl<Api: ?Sized> Clone for ClusterMemberClient<Api> {
    fn clone(&self) -> Self {
        Self { name: self.name.clone(), api: Arc::clone(&self.api) }
    }
}

impl<Api: ?Sized> std::fmt::Debug for ClusterMemberClient<Api> {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(f, "Member({})", self.name)
    }
}
