//! Records whether a symbol table has resolved any frames, so that `flamelake debuginfo list` can show whether an upload is used, and why
//! not.
//!
//! Each outcome is stored as an empty object beside the table, so one listing shows the outcomes of all processes. The object's name
//! contains the table's checksum, so that it does not apply to a table that replaces it.

use std::sync::Once;

use flamelake_model::TenantId;

use crate::build_id::BuildId;
use crate::store::{Store, StoredObjects, StoredTable};

/// The outcome of applying a symbol table to a profile.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum UseOutcome {
    /// The table resolved at least one frame.
    Named,
    /// The table has none of the profile's addresses or positions.
    NoMatch,
    /// The table is a source map, but the profile has no column numbers for the script, so positions cannot be looked up.
    NoColumns,
}

impl UseOutcome {
    fn object_name(self, crc32c: &str) -> String {
        let word = match self {
            Self::Named => "named",
            Self::NoMatch => "no-match",
            Self::NoColumns => "no-columns",
        };
        format!("{crc32c}-{word}")
    }

    /// Returns the reason why a source map had no effect, or `None` if it resolved a frame.
    pub(crate) fn explain_for_map(self) -> Option<&'static str> {
        match self {
            Self::Named => None,
            Self::NoMatch => Some(
                "the map has none of the positions in the profile: they are in code of the bundler, or of another build",
            ),
            Self::NoColumns => Some("the profile has no columns, which a source map requires"),
        }
    }
}

/// Records in the bucket whether a symbol table has resolved frames, or why not. Each kind of outcome is written at most once while the
/// table is cached.
#[derive(Debug)]
pub(crate) struct UseRecorder {
    store: Store,
    tenant: TenantId,
    id: BuildId,
    crc32c: String,
    written: [Once; 3],
}

impl UseRecorder {
    pub(crate) fn new(store: &Store, tenant: &TenantId, id: &BuildId, table: &StoredTable) -> Self {
        Self {
            store: store.clone(),
            tenant: tenant.clone(),
            id: id.clone(),
            crc32c: table.crc32c.clone(),
            written: [const { Once::new() }; 3],
        }
    }

    /// Writes the outcome in the background, so that the write can neither delay nor fail a push or a query.
    pub(crate) fn record(&self, outcome: UseOutcome) {
        self.written[outcome as usize].call_once(|| {
            let store = self.store.clone();
            let tenant = self.tenant.clone();
            let id = self.id.clone();
            let name = outcome.object_name(&self.crc32c);
            tokio::spawn(async move {
                if let Err(error) = store.put_use(&tenant, &id, &name).await {
                    tracing::info!(%tenant, build_id = %id, error = &error as &dyn std::error::Error, "cannot record whether uploaded debug information was used");
                }
            });
        });
    }
}

/// Returns whether a table has resolved any frame, and a note on why names are missing. The note is empty if there is no problem.
pub(crate) fn describe_use(table: &StoredTable, listed: &StoredObjects) -> (bool, String) {
    let has = |outcome: &UseOutcome| listed.uses.contains(&outcome.object_name(&table.crc32c));
    let is_used = has(&UseOutcome::Named);
    let problem = [UseOutcome::NoColumns, UseOutcome::NoMatch].into_iter().find(has);
    let note = match (table.layout.is_from_source_map(), problem) {
        _ if !table.missing_supplement.is_empty() => {
            return (
                is_used,
                format!("inlined functions are missing: their names are in {}", table.missing_supplement),
            );
        }
        _ if is_used => "",
        _ if table.rows == 0 => "the map has no positions, as for a file that has only types",
        (true, Some(problem)) => problem.explain_for_map().unwrap_or_default(),
        (true, None) => "no profile with this service, version label and script has arrived since the upload",
        (false, Some(_)) => "the file has no names for the addresses in the profiles",
        (false, None) => "no query has read unnamed addresses of this build ID since the upload",
    };
    (is_used, note.to_owned())
}
