//! Restores and counts a tenant's uploads: ad hoc profiles, symbols and source maps. Each has its own identity, so newer uploads do not
//! block older ones.

use std::collections::BTreeMap;

use futures::stream::{self, StreamExt as _, TryStreamExt as _};

use super::OBJECTS_AT_ONCE;
use super::plan::Scope;
use super::transfer::Transfer;
use crate::index::IndexEntry;
use crate::layout::key_for_tenant;
use crate::objects::is_missing_or_damaged;

/// The objects of a symbol table (docs/formats/debuginfo.md). The second says that the first is complete.
const SYMBOLS: &str = "symbols.parquet";
const SYMBOLS_MARKER: &str = "object.json";

/// The objects of one upload, in the order in which they must be written.
pub(super) type Upload<'a> = Vec<&'a IndexEntry>;

/// Whether an object belongs to an upload, even to an unfinished one.
pub(super) fn is_part_of_upload(key: &str) -> bool {
    matches!(key.split('/').nth(2), Some("adhoc" | "debuginfo"))
}

impl Transfer<'_> {
    /// Copies the uploads that the target lacks.
    pub(super) async fn add_uploads(&self) -> anyhow::Result<()> {
        let copy = async |upload: Upload<'_>| {
            for object in upload {
                // The marker must not announce a table that could not be copied.
                if !self.copy_document(object).await? {
                    break;
                }
            }
            anyhow::Ok(())
        };
        stream::iter(self.list_missing_uploads().await?).map(copy).buffer_unordered(OBJECTS_AT_ONCE).try_collect().await
    }

    /// Reports how many of the snapshot's uploads the target has. A missing one is a fault.
    pub(super) async fn count_uploads(&self) -> anyhow::Result<()> {
        let expected = self.list_uploads().len();
        if expected == 0 {
            return Ok(());
        }
        let missing = self.list_missing_uploads().await?.len();
        let name = &self.target.tenant;
        let found = expected - missing;
        self.run
            .request
            .report
            .note(format!("{name}: uploaded profiles, symbols and source maps expected: {expected}, found: {found}"));
        if missing > 0 {
            self.faults.add("uploads", &format!("{missing} of {expected} uploaded files are missing"));
        }
        Ok(())
    }

    pub(super) async fn list_missing_uploads(&self) -> anyhow::Result<Vec<Upload<'_>>> {
        let mut checks = stream::iter(self.list_uploads())
            .map(async |upload| (self.has_upload(&upload).await, upload))
            .buffered(OBJECTS_AT_ONCE);
        let mut missing = Vec::new();
        while let Some((is_stored, upload)) = checks.next().await {
            missing.extend((!is_stored?).then_some(upload));
        }
        Ok(missing)
    }

    /// Lists the snapshot's finished uploads.
    fn list_uploads(&self) -> Vec<Upload<'_>> {
        let documents = self.plan.snapshot.documents.iter().filter(|_| self.plan.scope == Scope::All);
        let by_key: BTreeMap<_, _> = documents.map(|document| (document.key.as_str(), document)).collect();
        let to_upload = |document| {
            let document: &IndexEntry = document;
            match document.key.split('/').collect::<Vec<_>>()[..] {
                ["tenants", _, "adhoc", _] => Some(vec![document]),
                ["tenants", _, "debuginfo", _, SYMBOLS_MARKER] => {
                    let symbols = format!("{}{SYMBOLS}", document.key.strip_suffix(SYMBOLS_MARKER)?);
                    Some(vec![*by_key.get(symbols.as_str())?, document])
                }
                _ => None,
            }
        };
        by_key.values().copied().filter_map(to_upload).collect()
    }

    /// Whether the target has the upload intact, or a newer upload for the same binary or script.
    async fn has_upload(&self, upload: &Upload<'_>) -> anyhow::Result<bool> {
        let bucket = &self.run.request.storage.bucket;
        let target_key = |object: &IndexEntry| key_for_tenant(&object.key, &self.target.tenant);
        let is_intact = async |object: &IndexEntry| match object.source_at(bucket, &target_key(object)).verify().await {
            Err(error) if is_missing_or_damaged(&error) => Ok(false),
            verified => verified.map(|_| true),
        };
        match upload[..] {
            [symbols, marker] if !is_intact(marker).await? => {
                let has_own_marker = self.run.request.storage.read_optional(&target_key(marker)).await?;
                let has_own_marker =
                    has_own_marker.is_some_and(|json| serde_json::from_slice::<serde_json::Value>(&json).is_ok());
                Ok(has_own_marker && bucket.get_object_metadata(&target_key(symbols)).await?.is_some())
            }
            [content, ..] => is_intact(content).await,
            [] => Ok(true),
        }
    }
}
