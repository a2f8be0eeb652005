//! Computes the id by which an ingester recognises a retried profile (docs/design/pushes.md#retried-profiles).
//!
//! A retry sends the same bytes again and must get the same id. Any other two profiles must get different ids, or one of them is lost. The
//! id is therefore a 128-bit hash of everything that the client sent: tenant, labels, time, content and the client's own id. It also
//! includes the number of equal profiles earlier in the request. If a request has the same profile twice, both count, and a retry gets the
//! same two ids.
//!
//! The hash is used only if the client sent a non-nil UUID or a time. Otherwise equal content does not indicate a retry, and the id is
//! random.
//!
//! The client's UUID is hashed rather than used directly, so that an SDK that always sends the same UUID does not lose profiles.

use flamelake_model::{ProfileId, TenantId};
use xxhash_rust::xxh3::Xxh3Default;

/// The data that the client sent for one profile, from which the profile's id is computed.
#[derive(Clone, Copy, Debug)]
pub(crate) struct ProfileIdentity<'a> {
    pub(crate) tenant: &'a TenantId,
    /// The series labels, sorted by name.
    pub(crate) labels: &'a [(String, String)],
    /// The client's id for the profile. It is ignored unless it is a non-nil UUID.
    pub(crate) client_id: &'a str,
    /// The time of the profile in Unix nanoseconds, or 0 or less if it has no time.
    pub(crate) time_ns: i64,
    /// The uncompressed pprof, or the hash of a profile that came in another format.
    pub(crate) content: &'a [u8],
    /// The number of equal profiles earlier in the request.
    pub(crate) repeat: u64,
}

impl ProfileIdentity<'_> {
    /// Returns the hash of all fields, or a random id if the client sent neither a UUID nor a time.
    pub(crate) fn id(&self) -> ProfileId {
        let client_id = ProfileId::parse(self.client_id).filter(|id| id.0 != [0; 16]);
        if client_id.is_none() && self.time_ns <= 0 {
            return ProfileId(*uuid::Uuid::new_v4().as_bytes());
        }
        // One call hashes many short strings quicker than a stream does.
        let mut head = Vec::with_capacity(1024);
        // Prefix each part with its length, so that different profiles never produce the same hash input.
        let mut part = |bytes: &[u8]| {
            head.extend_from_slice(&(bytes.len() as u64).to_le_bytes());
            head.extend_from_slice(bytes);
        };
        part(self.tenant.as_str().as_bytes());
        part(&(self.labels.len() as u64).to_le_bytes());
        for (name, value) in self.labels {
            part(name.as_bytes());
            part(value.as_bytes());
        }
        part(client_id.as_ref().map_or(&[][..], |id| &id.0));
        part(&self.time_ns.to_le_bytes());
        part(&self.repeat.to_le_bytes());
        head.extend_from_slice(&(self.content.len() as u64).to_le_bytes());
        let mut hasher = Xxh3Default::new();
        hasher.update(&head);
        hasher.update(self.content);
        let id = ProfileId(hasher.digest128().to_be_bytes());
        if self.time_ns > 0 { id } else { id.without_timestamp() }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const UUID: &str = "0f5ac8f2-4d9c-4b1a-9d41-2f6d3c0f0001";

    fn nth(repeat: u64, tenant: &str, label: &str, client_id: &str, time_ns: i64, content: &str) -> ProfileId {
        let labels = [("__name__".to_owned(), label.to_owned())];
        let tenant = TenantId::parse(tenant).unwrap();
        ProfileIdentity { tenant: &tenant, labels: &labels, client_id, time_ns, content: content.as_bytes(), repeat }
            .id()
    }

    fn id(tenant: &str, label: &str, client_id: &str, time_ns: i64, content: &str) -> ProfileId {
        nth(0, tenant, label, client_id, time_ns, content)
    }

    #[test]
    fn a_retry_gets_the_same_id() {
        assert_eq!(id("t", "cpu", "", 5, "x"), id("t", "cpu", "", 5, "x"));
        assert_eq!(id("t", "cpu", UUID, 0, "x"), id("t", "cpu", UUID, 0, "x"));
    }

    #[test]
    fn ids_never_change_between_releases() {
        // The id must be stable across releases, because a retry may reach a distributor of another version.
        assert_eq!(id("t", "cpu", UUID, 5, "x").to_string(), "7bd0abc9-4b4e-2649-083a-1af76f675af6");
    }

    #[test]
    fn every_part_counts() {
        let all = [
            id("t", "cpu", "", 5, "x"),
            id("u", "cpu", "", 5, "x"),
            id("t", "wall", "", 5, "x"),
            id("t", "cpu", UUID, 5, "x"),
            id("t", "cpu", "", 6, "x"),
            id("t", "cpu", "", 5, "y"),
            nth(1, "t", "cpu", "", 5, "x"),
        ];
        let distinct: std::collections::HashSet<_> = all.iter().collect();
        assert_eq!(distinct.len(), all.len());
    }

    #[test]
    fn one_constant_uuid_loses_nothing() {
        assert_ne!(id("t", "cpu", UUID, 0, "x"), id("t", "cpu", UUID, 0, "y"));
    }

    #[test]
    fn without_time_and_uuid_ids_are_random() {
        for client_id in ["", "not a uuid", "00000000-0000-0000-0000-000000000000"] {
            assert_ne!(id("t", "cpu", client_id, 0, "x"), id("t", "cpu", client_id, 0, "x"));
        }
    }
}
