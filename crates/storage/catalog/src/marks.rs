//! Catalog entries which say that a write-ahead log may hold rows of the tenant that are not in blocks yet. The design documents call these
//! markers *open marks* (docs/design/pushes.md#open-marks).
//!
//! The catalog has a map from each log's name to its last flushed segment. A marker is stored in that map, under a key that names no real
//! log. It has no field of its own, because earlier releases would drop an unknown field when they write a checkpoint.

use std::collections::BTreeSet;
use std::fmt;

use flamelake_block::meta::Ulid;

use crate::{CatalogState, CatalogStore, Commit};

/// The prefix that distinguishes the key of an [`IngesterMark`] from the name of a real write-ahead log. The two cannot collide,
/// because ingester names contain no colon.
const PREFIX: &str = "open:";
/// The wildcard that stands for the log name in an [`IngesterMark`] that applies to all write-ahead logs.
const ANY_LOG: &str = "*";

/// A catalog entry which says that a write-ahead log may hold rows of the tenant that are not in blocks yet. Commits add and remove these
/// markers. The design documents call them *open marks*.
///
/// Each marker has a unique id. A delayed commit that removes an old marker therefore cannot remove a newer marker of the same log.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct IngesterMark {
    log: String,
    id: Ulid,
}

impl IngesterMark {
    /// Returns the name of the write-ahead log that may hold unflushed rows, as `<ingester>/<epoch>`. Returns `None` if this marker applies
    /// to all logs, which happens after a catalog repair.
    pub fn log_name(&self) -> Option<&str> {
        Some(self.log.as_str()).filter(|log| *log != ANY_LOG)
    }

    /// Returns the name of the ingester whose write-ahead log may hold unflushed rows. Returns `None` if this marker applies to all logs.
    pub fn ingester(&self) -> Option<&str> {
        Some(self.log_name()?.split_once('/')?.0)
    }

    /// Returns the key under which this marker is stored in the catalog. To add the marker, a commit lists the key in its field `covered`.
    /// To remove it, a commit lists the key in `drop_logs`.
    pub(crate) fn key(&self) -> String {
        format!("{PREFIX}{}/{}", self.log, self.id)
    }

    /// Parses a key from the catalog's map of log positions. Returns `None` if the key is the name of a real write-ahead log instead of an
    /// [`IngesterMark`].
    pub fn from_key(catalog_key: &str) -> Option<Self> {
        let (log, id) = catalog_key.strip_prefix(PREFIX)?.rsplit_once('/')?;
        let mark = Self { log: log.to_owned(), id: Ulid::from_string(id).ok()? };
        // Accept the key only if it is spelled exactly as `key()` writes it. Parsing alone would also accept an id in lower case.
        (mark.key() == catalog_key).then_some(mark)
    }
}

impl fmt::Display for IngesterMark {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.log_name().unwrap_or("any log, because marks were lost"))
    }
}

impl Commit {
    /// Creates a commit that adds `marks_to_open`, removes `marks_to_close`, and changes no blocks.
    pub fn from_mark_changes(marks_to_open: &[IngesterMark], marks_to_close: &[IngesterMark]) -> Self {
        let covered = marks_to_open.iter().map(|mark| (mark.key(), (0, 1))).collect();
        Self { covered, drop_logs: marks_to_close.iter().map(IngesterMark::key).collect(), ..Self::default() }
    }
}

/// The ingesters that may hold rows of a tenant that are not in blocks yet.
#[derive(Debug, PartialEq, Eq)]
pub enum IngestersToQuery<'a> {
    /// Any ingester may hold such rows, because a catalog repair has lost the information which ones do.
    All,
    /// The names of the ingesters that the catalog lists as possibly holding such rows.
    Only(BTreeSet<&'a str>),
}

impl CatalogState {
    /// Returns the ingesters whose write-ahead logs may hold rows of this tenant that are not in blocks yet.
    pub fn ingesters_with_unflushed_rows(&self) -> IngestersToQuery<'_> {
        let names: Option<BTreeSet<&str>> = self.marks.iter().map(IngesterMark::ingester).collect();
        names.map_or(IngestersToQuery::All, IngestersToQuery::Only)
    }
}

impl CatalogStore {
    /// Generates a new [`IngesterMark`], which says that the write-ahead log `log_name` may hold unflushed rows. It takes effect only
    /// once a commit has added it to the catalog.
    pub fn generate_mark(&self, log_name: &str) -> IngesterMark {
        IngesterMark { log: log_name.to_owned(), id: self.new_id() }
    }

    /// Generates an [`IngesterMark`] which says that any write-ahead log may hold unflushed rows. A catalog repair replaces all
    /// existing markers with this one, because it cannot know which logs hold such rows.
    pub(crate) fn new_mark_for_all_logs(&self) -> IngesterMark {
        self.generate_mark(ANY_LOG)
    }
}
