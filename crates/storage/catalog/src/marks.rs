//! Open marks record which write-ahead logs may hold rows of a tenant that are not in blocks yet
//! (docs/design/tenants.md#open-marks).
//!
//! A mark is stored as the watermark of a log that does not exist. Earlier releases preserve such entries in their
//! checkpoints, whereas they would drop a new field.

use std::collections::BTreeSet;
use std::fmt;

use flamelake_block::meta::Ulid;

use crate::{CatalogState, CatalogStore, Commit};

/// The prefix of a mark's key. It cannot collide with a real log, because ingester names contain no colon.
const PREFIX: &str = "open:";
/// The log name in a mark that applies to all logs.
const ANY_LOG: &str = "*";

/// A catalog entry which records that a write-ahead log may hold rows of the tenant above its watermark. Each mark has
/// a unique id, so a late commit that closes an earlier mark cannot close a newer one.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct OpenMark {
    log: String,
    id: Ulid,
}

impl OpenMark {
    /// Returns the marked log as `<ingester>/<epoch>`, or `None` if marks were lost and any log may hold rows.
    pub fn log(&self) -> Option<&str> {
        Some(self.log.as_str()).filter(|log| *log != ANY_LOG)
    }

    /// Returns the name of the ingester that writes the marked [`log`](Self::log).
    pub fn ingester(&self) -> Option<&str> {
        Some(self.log()?.split_once('/')?.0)
    }

    /// Returns the key under which the mark is stored in a commit's `covered` and `drop_logs`.
    pub(crate) fn key(&self) -> String {
        format!("{PREFIX}{}/{}", self.log, self.id)
    }

    /// Parses the stored key of a mark. Returns `None` if the key names a real log.
    pub fn from_key(key: &str) -> Option<Self> {
        let (log, id) = key.strip_prefix(PREFIX)?.rsplit_once('/')?;
        let mark = Self { log: log.to_owned(), id: Ulid::from_string(id).ok()? };
        // Ids are parsed case-insensitively, so accept only the canonical spelling of the key.
        (mark.key() == key).then_some(mark)
    }
}

impl fmt::Display for OpenMark {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.log().unwrap_or("any log, because marks were lost"))
    }
}

impl Commit {
    /// Creates a commit that only opens and closes marks.
    pub fn for_marks(open: &[OpenMark], close: &[OpenMark]) -> Self {
        let covered = open.iter().map(|mark| (mark.key(), (0, 1))).collect();
        Self { covered, drop_logs: close.iter().map(OpenMark::key).collect(), ..Self::default() }
    }
}

impl CatalogState {
    /// Returns the ingesters that have an open mark, or `None` if marks were lost and any ingester may hold rows.
    pub fn marked_ingesters(&self) -> Option<BTreeSet<&str>> {
        self.marks.iter().map(OpenMark::ingester).collect()
    }
}

impl CatalogStore {
    /// Generates a new mark for a log. The mark takes effect only once a commit has opened it.
    pub fn new_mark(&self, log: &str) -> OpenMark {
        OpenMark { log: log.to_owned(), id: self.new_id() }
    }

    /// Generates a mark that applies to all logs. A repair replaces all other marks with it.
    pub(crate) fn new_mark_for_all_logs(&self) -> OpenMark {
        self.new_mark(ANY_LOG)
    }
}
