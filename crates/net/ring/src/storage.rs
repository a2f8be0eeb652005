//! Tells the members of this cluster from those of another one that uses the same etcd (`docs/design/members.md`).

use ulid::Ulid;

use crate::error::RingError;
use crate::member::ClusterMemberRecord;
use crate::view::View;

/// The storage by which a cluster is known.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ClusterStorage {
    /// The id that the first member has written to the storage.
    pub cluster_id: Ulid,
    /// The name of the bucket or folder, such as `s3://profiles`.
    pub name: String,
}

impl ClusterStorage {
    /// Fails if a member of another cluster is running, or has left a write-ahead log that its own cluster must recover.
    pub(crate) fn check_no_other_cluster(&self, view: &View) -> Result<(), RingError> {
        let mut members = view.members.values().map(|stored| &*stored.value);
        let matters = |member: &ClusterMemberRecord| view.is_healthy(member) || member.log_url.is_some();
        let Some(other) = members.find(|member| matters(member) && !self.is_used_by(member, view)) else {
            return Ok(());
        };
        let storage = match &other.storage {
            Some(name) if *name != self.name => name.clone(),
            _ => "another storage of the same name".to_owned(),
        };
        Err(RingError::OtherCluster { member: other.id.clone(), storage, own_storage: self.name.clone() })
    }

    /// Removes the members of other clusters from `view`.
    pub(crate) fn retain_own_members(&self, view: &mut View) {
        let others = view.members.values().filter(|stored| !self.is_used_by(&stored.value, view));
        let others: Vec<_> = others.map(|stored| stored.value.id.clone()).collect();
        for id in others {
            view.members.remove(&id);
        }
    }

    fn is_used_by(&self, member: &ClusterMemberRecord, view: &View) -> bool {
        let has_same_name = member.storage.as_ref() == Some(&self.name);
        // Remove in 0.10.0: members of 0.8.0 report no id.
        let Some(cluster_id) = member.cluster_id else { return has_same_name };
        let has_same_id = cluster_id == self.cluster_id;
        // Since a member has stopped, its storage may have been moved, or emptied and restored.
        if view.is_healthy(member) { has_same_id && has_same_name } else { has_same_id || has_same_name }
    }
}
