//! A log folder outside the storage. It has an ID, because the same path on another machine is a different disk.

use std::fs::File;
use std::io::Write as _;
use std::path::{Path, PathBuf};

use anyhow::{Context as _, ensure};
use flamelake_runtime::clock::SharedClock;
use serde::{Deserialize, Serialize};

/// The name of the file that holds a log folder's ID. It cannot collide with an ingester's write-ahead log in that folder, because ingester
/// names do not start with a dot.
const ID_FILE: &str = ".id";

/// A folder that `log.url` names now or named earlier.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct LogDisk {
    pub(super) folder: PathBuf,
    pub(super) id: String,
}

impl LogDisk {
    /// Reads the ID of the folder, or generates and stores one.
    pub(super) fn mark(folder: PathBuf, clock: &SharedClock) -> anyhow::Result<Self> {
        if let Some(id) = read_id(&folder) {
            return Ok(Self { folder, id });
        }
        let id = format!("{:032x}", clock.random());
        let path = folder.join(ID_FILE);
        let write = || {
            let mut file = File::create(&path)?;
            file.write_all(id.as_bytes())?;
            file.sync_all()?;
            File::open(&folder)?.sync_all()
        };
        write().with_context(|| format!("write {}", path.display()))?;
        Ok(Self { folder, id })
    }

    /// Fails if this machine does not have the folder, with a message that lists the remedies.
    pub(super) fn require_reachable(&self) -> anyhow::Result<()> {
        ensure!(
            read_id(&self.folder).as_ref() == Some(&self.id),
            "the previous server did not stop cleanly, and this server cannot reach the disk with its write-ahead log, {}. \
             Stop the previous server if it still runs. Otherwise mount the disk at the same path to recover the profiles. \
             If the disk is lost, run `flamelake admin log abandon` with this server's --storage.* flags",
            self.folder.display()
        );
        Ok(())
    }
}

fn read_id(folder: &Path) -> Option<String> {
    std::fs::read_to_string(folder.join(ID_FILE)).ok().filter(|id| !id.is_empty())
}
