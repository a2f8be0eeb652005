//! The stored form of a snapshot (docs/design/backup.md#format). A manifest has one part for each tenant and one for the directory. A
//! part names an index, which names the objects. So no file grows with both the tenants and their blocks.

use std::collections::{BTreeMap, BTreeSet};

use anyhow::{Context as _, ensure};
use flamelake_admin::TenantSettings;
use flamelake_block::meta::{check_checksum, with_checksum};
use flamelake_catalog::CatalogState;
use flamelake_model::TenantId;
use flamelake_object_storage::{Bucket, ObjectEntry};
use serde::{Deserialize, Serialize};

use crate::index::write_and_compare;
use crate::objects::Damage;

const FORMAT: u32 = 1;
pub(crate) const MANIFESTS: &str = "snapshots/";
/// The owner of the part with the tenants, tokens and usage. No tenant can have this name.
pub(crate) const DIRECTORY: &str = "@directory";
/// Stands for the write-ahead logs among the failures of a run.
pub(crate) const LOGS: &str = "@logs";

/// One snapshot.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub(crate) struct Manifest {
    pub(crate) format: u32,
    /// Orders the snapshots, whatever the clocks say.
    pub(crate) number: u64,
    /// When its run began, in Unix milliseconds.
    pub(crate) at_ms: i64,
    /// The name of the storage.
    pub(crate) source: String,
    /// A random id of the installation. It changes only when `--replace` lets a different installation overwrite the backup.
    pub(crate) installation: String,
    /// The `--keep` for a new tenant in a run without that flag.
    pub(crate) keep_ms: u64,
    pub(crate) directory: Option<Part>,
    pub(crate) tenants: BTreeMap<String, Part>,
    /// Why its run could not copy an owner. The part of that owner, if there is one, is that of an earlier run.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub(crate) failures: BTreeMap<String, String>,
    /// The lives that were erased, by the name of their tenant. A backup of named tenants has no directory that would say so.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub(crate) erased: BTreeMap<String, u64>,
    /// The owners whose parts were taken out, because `--keep` no longer kept them.
    #[serde(default, skip_serializing_if = "BTreeSet::is_empty")]
    pub(crate) expired: BTreeSet<String>,
    /// Whether its time is out of order with those of the other snapshots.
    #[serde(skip)]
    pub(crate) is_misdated: bool,
}

/// What a snapshot has of one owner.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub(crate) struct Part {
    /// The checksum of the [`Index`](crate::index::Index). Empty if the place has no manifests.
    pub(crate) index: String,
    /// The part has all that was acknowledged before this time. It is earlier than the manifest's if an earlier run took the part.
    pub(crate) at_ms: i64,
    /// An object that the store shows as modified before this time is unchanged since it was verified. It is the store's own time of the
    /// first manifest with this part, so it is filled in when that manifest is read.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) verified_ms: Option<i64>,
    /// The `--keep` of the run that took it. Release 0.3.0 had only that of the manifest, which is filled in when it is read.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) keep_ms: Option<u64>,
    /// The time of the tenant's last restore that the run saw, or 0 if it saw none. Release 0.3.0 did not record it.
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

    pub(crate) async fn read(bucket: &Bucket, entry: &ObjectEntry) -> anyhow::Result<Self> {
        let key = &entry.key;
        let bytes = bucket.get(key).await?;
        ensure!(check_checksum(&bytes) == Some(true), Damage(format!("{key}: checksum differs")));
        let known = serde_json::from_slice::<Self>(&bytes).ok().filter(|manifest| manifest.format == FORMAT);
        let mut manifest = known.with_context(|| format!("a later release has written {key}: use that release"))?;
        for part in manifest.tenants.values_mut().chain(&mut manifest.directory) {
            part.verified_ms.get_or_insert(entry.last_modified_ms);
            part.keep_ms.get_or_insert(manifest.keep_ms);
        }
        Ok(manifest)
    }

    /// The snapshot exists once this succeeds.
    pub(crate) async fn create(&mut self, bucket: &Bucket) -> anyhow::Result<()> {
        self.format = FORMAT;
        ensure!(bucket.head(&self.key()).await?.is_none(), "another backup has written {} meanwhile", self.key());
        self.write(bucket).await
    }

    pub(crate) async fn write(&self, bucket: &Bucket) -> anyhow::Result<()> {
        write_and_compare(bucket, &self.key(), with_checksum(&serde_json::to_vec(self)?).into()).await
    }

    /// Returns the part of a tenant, or of [`DIRECTORY`].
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
    /// Returns a part that has only the number of profiles and the bytes of a catalog.
    pub(crate) fn measure(state: &CatalogState) -> Self {
        Self {
            profiles: state.blocks.values().map(|meta| meta.profiles()).sum(),
            bytes: state.blocks.values().map(|meta| meta.bytes).sum(),
            ..Self::default()
        }
    }

    /// Whether one run took both. A run that does not copy an owner repeats its last part.
    pub(crate) fn is_same_as(&self, other: &Self) -> bool {
        self.at_ms == other.at_ms && self.index == other.index
    }
}
