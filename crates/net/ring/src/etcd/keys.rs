//! Encodes and decodes the ring's keys and values in etcd.

use std::sync::Arc;

use serde::Serialize;
use tracing::warn;
use ulid::Ulid;

use crate::member::{ClusterMemberRecord, MemberId};
use crate::store::{MemberStoreKeyChange, ValueWithRevision};

/// Builds and parses the keys below a prefix.
#[derive(Clone, Debug)]
pub(super) struct Keys {
    root: String,
}

impl Keys {
    /// Appends a missing slash to the prefix, so that the prefix `flame` does not match the keys of `flamelake`.
    pub(super) fn new(prefix: &str) -> Self {
        let slash = if prefix.is_empty() || prefix.ends_with('/') { "" } else { "/" };
        Self { root: format!("{prefix}{slash}v1/") }
    }

    pub(super) fn root(&self) -> String {
        self.root.clone()
    }

    pub(super) fn member(&self, id: &MemberId) -> String {
        format!("{}members/{id}", self.root)
    }

    pub(super) fn alive(&self, id: &MemberId) -> String {
        format!("{}alive/{id}", self.root)
    }

    pub(super) fn forget(&self, id: &MemberId) -> String {
        format!("{}forget/{id}", self.root)
    }

    pub(super) fn epoch(&self) -> String {
        format!("{}epoch", self.root)
    }

    pub(super) fn origin(&self) -> String {
        format!("{}origin", self.root)
    }

    /// Decodes a key with its value and revision; `None` means that the key was deleted. Unknown or invalid keys are logged and skipped.
    pub(super) fn read(&self, key: &[u8], value: Option<(&[u8], i64)>) -> Option<MemberStoreKeyChange> {
        let change = self.parse(key, value);
        if let Err(error) = &change {
            warn!(key = %String::from_utf8_lossy(key), %error, "ignoring an invalid etcd key in the cluster's member list");
        }
        change.ok()
    }

    fn parse(&self, key: &[u8], value: Option<(&[u8], i64)>) -> Result<MemberStoreKeyChange, String> {
        let key = std::str::from_utf8(key).map_err(|error| error.to_string())?;
        let name = key
            .strip_prefix(&self.root)
            .ok_or("the key is outside ring.etcd.prefix, so it does not belong to this cluster")?;
        match name.split_once('/') {
            None if name == "epoch" => Ok(MemberStoreKeyChange::Epoch(stored(value, number)?)),
            None if name == "origin" => Ok(MemberStoreKeyChange::Origin(stored(value, ulid)?)),
            Some(("members", id)) => {
                let id = MemberId::parse(id)?;
                let member = stored(value, |bytes| ClusterMemberRecord::from_json(&id, bytes).map(Arc::new))?;
                Ok(MemberStoreKeyChange::Member(id, member))
            }
            Some(("alive", id)) => {
                let alive = stored(value, |bytes| serde_json::from_slice(bytes).map_err(|error| error.to_string()))?;
                Ok(MemberStoreKeyChange::Alive(MemberId::parse(id)?, alive))
            }
            Some(("forget", id)) => Ok(MemberStoreKeyChange::Forget(MemberId::parse(id)?, value.is_some())),
            _ => Err("this Flamelake release does not know this key. Check whether a newer release or another program writes under ring.etcd.prefix".to_owned()),
        }
    }
}

fn stored<T>(
    value: Option<(&[u8], i64)>,
    read: impl FnOnce(&[u8]) -> Result<T, String>,
) -> Result<Option<ValueWithRevision<T>>, String> {
    value.map(|(bytes, revision)| Ok(ValueWithRevision { value: read(bytes)?, revision })).transpose()
}

fn number(bytes: &[u8]) -> Result<u64, String> {
    let text = std::str::from_utf8(bytes).map_err(|error| error.to_string())?;
    text.parse().map_err(|_| format!("{text:?} is not a number"))
}

fn ulid(bytes: &[u8]) -> Result<Ulid, String> {
    let text = std::str::from_utf8(bytes).map_err(|error| error.to_string())?;
    Ulid::from_string(text).map_err(|error| format!("{text:?} is not a ULID: {error}"))
}

pub(super) fn json(value: &impl Serialize) -> Vec<u8> {
    serde_json::to_vec(value).expect("a struct of strings and numbers always serialises to JSON")
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::fixtures::member;
    use crate::member::{ClusterRole, MemberLeaseRecord};

    #[test]
    fn keys_and_values_read_back() {
        let keys = Keys::new("flame");
        let one = member("a.b-0", &[ClusterRole::Ingester]);
        let alive = MemberLeaseRecord { incarnation: Ulid::from_parts(1, 2), started_at_ms: 3 };
        let read = |key: String, value: &[u8]| keys.read(key.as_bytes(), Some((value, 9)));
        assert_eq!(keys.member(&one.id), "flame/v1/members/a.b-0");
        let stored = Some(ValueWithRevision { value: Arc::new(one.clone()), revision: 9 });
        assert_eq!(
            read(keys.member(&one.id), &one.to_json()),
            Some(MemberStoreKeyChange::Member(one.id.clone(), stored))
        );
        let stored = Some(ValueWithRevision { value: alive, revision: 9 });
        assert_eq!(read(keys.alive(&one.id), &json(&alive)), Some(MemberStoreKeyChange::Alive(one.id.clone(), stored)));
        assert_eq!(
            read(keys.epoch(), b"17"),
            Some(MemberStoreKeyChange::Epoch(Some(ValueWithRevision { value: 17, revision: 9 })))
        );
        let origin = Ulid::from_parts(3, 4);
        let stored = Some(ValueWithRevision { value: origin, revision: 9 });
        assert_eq!(read(keys.origin(), origin.to_string().as_bytes()), Some(MemberStoreKeyChange::Origin(stored)));
        assert_eq!(read(keys.forget(&one.id), b"{}"), Some(MemberStoreKeyChange::Forget(one.id.clone(), true)));
        assert_eq!(keys.read(keys.member(&one.id).as_bytes(), None), Some(MemberStoreKeyChange::Member(one.id, None)));
    }

    #[test]
    fn what_is_not_ours_is_passed_over() {
        let keys = Keys::new("");
        for (key, value) in [
            ("v1/epoch", "x"),
            ("v1/origin", "x"),
            ("v1/members/a", "{}"),
            ("v1/members/a/b", "{}"),
            ("v1/alive/a", "[]"),
            ("v1/else", ""),
            ("v2/epoch", "1"),
        ] {
            assert_eq!(keys.read(key.as_bytes(), Some((value.as_bytes(), 1))), None, "{key}");
        }
        assert_eq!(keys.read(&[0xff], None), None);
    }
}
