//! The manifest, which is the stored description of a snapshot (docs/design/backup.md#format).
//!
//! A manifest has one entry, called a part, for each tenant and one for the list of tenants and tokens. Each entry refers to a separate
//! index file, which lists its objects. So no single file has to list the blocks of all tenants.

use std::collections::{BTreeMap, BTreeSet};

use anyhow::{Context as _, ensure};
use flamelake_admin::TenantSettings;
use flamelake_block::meta::{add_checksum_to_json, has_valid_json_checksum};
use flamelake_catalog::CatalogState;
use flamelake_model::TenantId;
use flamelake_object_storage::{Bucket, StoredObjectMetadata};
use serde::{Deserialize, Serialize};

use crate::index::write_and_compare;
use crate::objects::DamagedObject;

const FORMAT: u32 = 1;
pub(crate) const MANIFESTS: &str = "snapshots/";
/// The name that identifies the directory of tenants, tokens and usage in a snapshot. It is not a valid tenant name.
pub(crate) const DIRECTORY: &str = "@directory";
/// The key under which failures to read the write-ahead logs are recorded in a manifest.
pub(crate) const LOGS: &str = "@logs";

/// The description of one snapshot, as it is stored in the backup.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub(crate) struct Manifest {
    pub(crate) format: u32,
    /// The sequence number, which orders snapshots independently of clocks.
    pub(crate) number: u64,
    /// When the backup run began, in Unix milliseconds.
    pub(crate) at_ms: i64,
    /// The location of the storage that was backed up.
    pub(crate) source: String,
    /// A random id of the installation. It changes only when `--replace` lets a different installation overwrite the backup.
    pub(crate) installation: String,
    /// The default for `--keep`, in milliseconds: how long old snapshots are kept. It applies to a tenant that has no value from an earlier
    /// backup run.
    pub(crate) keep_ms: u64,
    pub(crate) directory: Option<Part>,
    pub(crate) tenants: BTreeMap<String, Part>,
    /// The error for each tenant, or other item, that the backup run could not copy. If this snapshot still has a copy of it, an earlier
    /// run made that copy.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub(crate) failures: BTreeMap<String, String>,
    /// The names of erased tenants, each with the number of earlier tenants that had the same name. A backup of selected tenants needs
    /// this, because it does not copy the list of tenants and tokens, which normally records erasures.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub(crate) erased: BTreeMap<String, u64>,
    /// The tenants whose copies were removed from this snapshot because they were older than `--keep` allows. It can also contain
    /// `@directory`, the list of tenants and tokens.
    #[serde(default, skip_serializing_if = "BTreeSet::is_empty")]
    pub(crate) expired: BTreeSet<String>,
    /// Whether `at_ms` is out of order with the times of the other snapshots, which indicates a wrong clock.
    #[serde(skip)]
    pub(crate) is_misdated: bool,
}

/// A manifest's entry for one tenant, or for the directory of tenants and tokens.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub(crate) struct Part {
    /// The checksum of the [`Index`](crate::index::Index), which lists the objects of this copy. Empty if the backup has no manifests, as
    /// in a file-by-file copy of a bucket.
    pub(crate) index: String,
    /// This copy of the tenant contains all profiles that were acknowledged before this time. If an earlier backup run made the copy, this
    /// time is earlier than the snapshot's.
    pub(crate) at_ms: i64,
    /// Objects in the backup that were last modified before this time have had their checksums verified.
    ///
    /// The time is when the object store saved the first manifest that contains this entry. A manifest cannot contain the time of its own
    /// upload, so the field is filled in when the manifest is read.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) verified_ms: Option<i64>,
    /// The retention (`--keep`) of the backup run that made this copy. Release 0.3.0 did not record it, so it defaults to the manifest's
    /// `keep_ms`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) keep_ms: Option<u64>,
    /// When the tenant was last restored before this copy was made, or 0 if it never was. Release 0.3.0 did not record it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) restored_ms: Option<i64>,
    pub(crate) profiles: u64,
    pub(crate) bytes: u64,
    pub(crate) settings: TenantSettings,
}

impl Manifest {
    pub(crate) fn key(&self) -> String {
        format!("{MANIFESTS}{:020}.json", self.number)
    }

    pub(crate) async fn read(bucket: &Bucket, entry: &StoredObjectMetadata) -> anyhow::Result<Self> {
        let key = &entry.key;
        let bytes = bucket.get(key).await?;
        ensure!(
            has_valid_json_checksum(&bytes),
            DamagedObject(format!("{key}: the checksum differs from the recorded value"))
        );
        let known = serde_json::from_slice::<Self>(&bytes).ok().filter(|manifest| manifest.format == FORMAT);
        let mut manifest = known.with_context(|| {
            format!("the manifest {key} was written by a newer release of Flamelake: use that release")
        })?;
        for part in manifest.tenants.values_mut().chain(&mut manifest.directory) {
            part.verified_ms.get_or_insert(entry.last_modified_ms);
            part.keep_ms.get_or_insert(manifest.keep_ms);
        }
        Ok(manifest)
    }

    /// Stores a new manifest, which completes the snapshot. Fails if a manifest with the same number exists.
    pub(crate) async fn create(&mut self, bucket: &Bucket) -> anyhow::Result<()> {
        self.format = FORMAT;
        ensure!(
            bucket.get_object_metadata(&self.key()).await?.is_none(),
            "cannot save the snapshot, because another backup run has already written the manifest {}: run the backup again",
            self.key()
        );
        self.write(bucket).await
    }

    pub(crate) async fn write(&self, bucket: &Bucket) -> anyhow::Result<()> {
        write_and_compare(bucket, &self.key(), add_checksum_to_json(&serde_json::to_vec(self)?).into()).await
    }

    /// Returns this snapshot's entry for the tenant named `owner`. For [`DIRECTORY`], it returns the entry for the list of tenants and
    /// tokens.
    pub(crate) fn part(&self, owner: &str) -> Option<&Part> {
        if owner == DIRECTORY { self.directory.as_ref() } else { self.tenants.get(owner) }
    }

    pub(crate) fn list_owners(&self) -> impl Iterator<Item = &str> {
        self.tenants.keys().map(String::as_str).chain(self.directory.is_some().then_some(DIRECTORY))
    }

    pub(crate) fn tenant_ids(&self) -> impl Iterator<Item = TenantId> {
        self.tenants.keys().flat_map(|name| TenantId::parse(name))
    }

    pub(crate) fn expire_part(&mut self, owner: &str) {
        if owner == DIRECTORY {
            self.directory = None;
        }
        self.tenants.remove(owner);
        self.failures.remove(owner);
        self.expired.insert(owner.to_owned());
    }
}

impl Part {
    /// Returns a manifest entry with the total number of profiles and bytes in the blocks of the catalog `state`. All other fields have
    /// their defaults.
    pub(crate) fn measure(state: &CatalogState) -> Self {
        Self {
            profiles: state.blocks.values().map(|meta| meta.profile_count()).sum(),
            bytes: state.blocks.values().map(|meta| meta.bytes).sum(),
            ..Self::default()
        }
    }

    /// Whether both entries describe the same copy. If a backup run does not copy a tenant, its snapshot repeats the tenant's last entry.
    pub(crate) fn is_same_as(&self, other: &Self) -> bool {
        self.at_ms == other.at_ms && self.index == other.index
    }
}
