//! Copies what belongs to all tenants: the directory of tenants and tokens, and usage (docs/design/admin.md).

use std::collections::BTreeSet;

use crate::objects::is_gone;
use crate::{Direction, Event, Transfer};

const FOLDER: &str = "admin/";
const CHANGES: &str = "admin/changes/";
const WITNESS: &str = "tenants/@directory";

impl Transfer<'_> {
    pub(crate) async fn copy_directory(&self) -> anyhow::Result<()> {
        if !self.tenants.is_empty() || self.has_other_directory().await? {
            if self.source.bucket.head(WITNESS).await?.is_some() {
                let note = "the tokens and limits of the admin API are not copied: set them, above all the retention, where these tenants are restored";
                (self.report)(Event::Note(note.to_owned()));
            }
            return Ok(());
        }
        match self.copy_folder().await {
            Err(error) if is_gone(&error) => self.copy_folder().await,
            outcome => outcome,
        }
    }

    /// Whether a restore would overwrite changes of another installation.
    async fn has_other_directory(&self) -> anyhow::Result<bool> {
        let Some(last) = self.target.bucket.list(CHANGES).await?.pop().filter(|_| self.direction == Direction::Restore)
        else {
            return Ok(false);
        };
        Ok(self.source.bucket.head(&last.key).await?.is_none()
            || self.source.bucket.get(&last.key).await? != self.target.bucket.get(&last.key).await?)
    }

    async fn copy_folder(&self) -> anyhow::Result<()> {
        // It is read first and written last, so that it names no change that the copy lacks.
        let witness = match self.source.bucket.head(WITNESS).await? {
            Some(_) => Some(self.source.bucket.get(WITNESS).await?),
            None => None,
        };
        let (mut documents, present) = (self.source.bucket.list(FOLDER).await?, self.target.bucket.list(FOLDER).await?);
        let folder_of = |key: &str| key.rsplit_once('/').unwrap_or_default().0.to_owned();
        let kept = BTreeSet::from_iter(documents.iter().flat_map(|entry| [entry.key.clone(), folder_of(&entry.key)]));
        // A change never changes, so one that differs in the source is damaged.
        let changes = BTreeSet::from_iter(
            present
                .iter()
                .map(|entry| &entry.key)
                .filter(|key| key.starts_with(CHANGES) && self.direction == Direction::Backup),
        );
        documents.retain(|entry| !changes.contains(&entry.key));
        self.copy_documents(&documents, &present).await?;
        if let Some(witness) = witness {
            self.target.bucket.put(WITNESS, witness).await?;
        }
        // A folder that the storage has lost as a whole is what the backup is for.
        let is_outdated = |key: &String| {
            self.direction != Direction::Restore
                && !changes.contains(key)
                && !kept.contains(key)
                && kept.contains(&folder_of(key))
        };
        Ok(self
            .target
            .bucket
            .delete_all(&Vec::from_iter(present.iter().map(|entry| entry.key.clone()).filter(is_outdated)))
            .await?)
    }
}
