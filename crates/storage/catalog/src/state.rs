//! The state of a catalog at one version, and the checks of whether a commit can be applied to that state.

use std::collections::{BTreeMap, BTreeSet, HashMap};
use std::sync::Arc;

use flamelake_block::meta::{BlockMeta, LogRanges, Ulid, WriteAheadLogRange, add_checksum_to_json};
use serde::{Deserialize, Serialize};

use crate::commit::{CATALOG_FORMAT_WITH_SHARDS, Commit, FORMAT, RemovalReason, StoredCommit, check_format};
use crate::entry::to_catalog_entry;
use crate::marks::IngesterMark;
use crate::ranges::subtract;

/// How many of the newest blocks are compared with a newly added block, to find an equal list of log ranges. Blocks with equal lists share
/// one copy in memory.
const RANGES_COMPARED: usize = 64;

/// The result of all commits up to a version. Version 0 is the empty catalog that every tenant starts with.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct CatalogState {
    /// The version of the catalog's storage format, which never decreases. From format 2, the catalog stores only a summary of each block's
    /// metadata, and a block can hold a subset of the services. From format 3, blocks can be split by time.
    pub format: u32,
    /// The catalog's version number. It increases by one with each commit, and by much more when the catalog is repaired.
    pub version: u64,
    /// The id of the commit or repair that created this version, if it is known. The version alone is not unique,
    /// because its number can be reused after commits were lost.
    pub id: Option<Ulid>,
    /// The live blocks, which queries read, by id.
    pub blocks: BTreeMap<Ulid, Arc<BlockMeta>>,
    /// The watermark of each write-ahead log, by its name `<ingester>/<epoch>`. The rows of all segments up to and including this number
    /// are in blocks. A missing entry means 0.
    pub covered: BTreeMap<String, u64>,
    /// Records which write-ahead logs may hold rows of the tenant that are not in blocks yet.
    pub marks: BTreeSet<IngesterMark>,
    /// No block with this id or a lower one can be added. This keeps a delayed commit from adding a block whose files were already deleted
    /// as garbage.
    pub floor: Ulid,
    /// Recently removed blocks whose files still exist, with the time of removal in Unix milliseconds.
    pub removed: BTreeMap<Ulid, i64>,
    /// The ranges of write-ahead logs whose rows are lost. The catalog counts these rows as flushed, but both their commit and their block
    /// are missing.
    pub lost: Vec<WriteAheadLogRange>,
    /// Why each block in `removed` was removed, if its commit gave a reason.
    pub reasons: BTreeMap<Ulid, RemovalReason>,
    /// Blocks whose folder had no `block.json` when the catalog was repaired. They may have been in the lost catalog, so they must not be
    /// deleted as unfinished uploads.
    pub unexplained: BTreeSet<Ulid>,
}

impl Default for CatalogState {
    fn default() -> Self {
        Self {
            format: FORMAT,
            version: 0,
            id: None,
            marks: BTreeSet::new(),
            blocks: BTreeMap::new(),
            covered: BTreeMap::new(),
            floor: Ulid::nil(),
            removed: BTreeMap::new(),
            lost: Vec::new(),
            reasons: BTreeMap::new(),
            unexplained: BTreeSet::new(),
        }
    }
}

/// Why a commit cannot be applied to a catalog state.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum InvalidCommitError {
    /// The commit removes a block that another commit has already removed.
    #[error("cannot remove block {block} from the catalog, because it was already removed or was never added")]
    NotLive {
        /// Id of the block.
        block: Ulid,
    },
    /// The commit adds a block that is already in the catalog.
    #[error("cannot add block {block} to the catalog, because the catalog already lists it")]
    Live {
        /// Id of the block.
        block: Ulid,
    },
    /// The commit adds a block so late that its files may already have been deleted as garbage. The block must be built again.
    #[error(
        "cannot add block {block} to the catalog: it is too old, so cleanup may already have deleted its files (only blocks newer than id {floor} are accepted). Flamelake automatically writes the data again as a new block"
    )]
    BelowFloor {
        /// Id of the block.
        block: Ulid,
        /// The id at or below which the catalog accepts no new blocks.
        floor: Ulid,
    },
    /// The commit's range of write-ahead log segments is empty, or does not begin right after the last segment that is already in blocks.
    #[error(
        "cannot record new blocks from the write-ahead log {log}, because profiles could be counted twice or skipped. The new data must continue directly after segment {at}, but it starts after segment {from} and ends at segment {to}"
    )]
    Watermark {
        /// Name of the log: `<ingester>/<epoch>`.
        log: String,
        /// The last segment of the log that is already in blocks.
        at: u64,
        /// The number of the segment just before the first one that the commit covers.
        from: u64,
        /// The number of the last segment that the commit covers.
        to: u64,
    },
}

impl CatalogState {
    /// Whether the catalog has storage format 2 or later. Such a catalog shows that every process of the cluster can read block format 2,
    /// so only then may the compactor write that format.
    pub fn supports_sharded_blocks(&self) -> bool {
        self.format >= CATALOG_FORMAT_WITH_SHARDS
    }

    /// Upgrades the state to `format`, unless its format is already at least that high.
    pub(crate) fn raise_format(&mut self, format: u32) {
        if format > self.format {
            self.format = format;
            for meta in self.blocks.values_mut() {
                *meta = to_catalog_entry(meta);
            }
        }
    }

    /// Adds a block to the set that queries read. From catalog format 2 on, only a shortened form of its metadata is kept.
    pub(crate) fn insert(&mut self, meta: &Arc<BlockMeta>) {
        let mut entry = if self.supports_sharded_blocks() { to_catalog_entry(meta) } else { Arc::clone(meta) };
        // If the data of one time range is split by service into several blocks, these blocks have equal lists of log ranges. The lists can
        // be long, so sharing one copy saves most of the memory of their catalog entries.
        let mut newest =
            self.blocks.values().rev().take(if meta.shard.has_all_services() { 0 } else { RANGES_COMPARED });
        if let Some(other) = newest.find(|other| other.log_ranges == meta.log_ranges) {
            Arc::make_mut(&mut entry).log_ranges = other.log_ranges.clone();
        }
        self.blocks.insert(meta.ulid, entry);
    }

    /// Returns the number of the last segment of a write-ahead log whose rows are in blocks (the watermark), or 0 for an unknown log.
    pub fn last_flushed_segment(&self, log_name: &str) -> u64 {
        self.covered.get(log_name).copied().unwrap_or(0)
    }

    /// Returns the value that the catalog currently has for a key of [`Commit::covered`]. For the name of a write-ahead log, that is the
    /// log's last flushed segment. For the key of an [`IngesterMark`], it is 1 if the catalog contains that mark, and 0 otherwise.
    pub(crate) fn position(&self, key: &str) -> u64 {
        IngesterMark::from_key(key)
            .map_or_else(|| self.last_flushed_segment(key), |mark| u64::from(self.marks.contains(&mark)))
    }

    fn set_position(&mut self, key: &str, to: u64) {
        match IngesterMark::from_key(key) {
            Some(mark) => drop(self.marks.insert(mark)),
            None => drop(self.covered.insert(key.to_owned(), to)),
        }
    }

    /// Checks that a commit is valid on this state.
    pub fn check_commit(&self, commit: &Commit) -> Result<(), InvalidCommitError> {
        for (log, (from, to)) in &commit.covered {
            let at = self.position(log);
            if at != *from || from >= to {
                return Err(InvalidCommitError::Watermark { log: log.clone(), at, from: *from, to: *to });
            }
        }
        for block in &commit.remove {
            if !self.blocks.contains_key(block) {
                return Err(InvalidCommitError::NotLive { block: *block });
            }
        }
        let floor = self.floor.max(commit.floor.unwrap_or(Ulid::nil()));
        for block in commit.add.iter().map(|meta| meta.ulid) {
            if block <= floor {
                return Err(InvalidCommitError::BelowFloor { block, floor });
            }
            if self.blocks.contains_key(&block) {
                return Err(InvalidCommitError::Live { block });
            }
        }
        Ok(())
    }

    /// Whether an ingester's flush wrote the block, and a commit that adds it would be valid now. Among other things, the block must
    /// continue each write-ahead log exactly where the catalog's blocks end.
    pub fn can_commit_flushed_block(&self, meta: &BlockMeta) -> bool {
        let continues = |range: &WriteAheadLogRange| range.from == self.last_flushed_segment(&range.log);
        meta.sources.is_empty()
            && meta.ulid > self.floor
            && !self.lists_block(meta.ulid)
            && meta.log_ranges.iter().all(continues)
    }

    /// Returns, for each write-ahead log, the last segment whose rows are in blocks. The catalog normally stores this number in `covered`.
    /// If a log has no entry there, the number is the log's highest segment in the log ranges of the live blocks.
    pub fn last_flushed_segments(&self) -> BTreeMap<String, u64> {
        let mut logs = self.covered.clone();
        for range in self.blocks.values().flat_map(|meta| &meta.log_ranges) {
            let through = logs.entry(range.log.clone()).or_default();
            *through = range.to.max(*through);
        }
        logs
    }

    /// Advances to the next version. Fails unless the commit is valid and has the next version number.
    pub(crate) fn apply(&mut self, stored: &StoredCommit) -> Result<(), String> {
        if stored.version != self.version + 1 {
            return Err(format!(
                "the catalog commit is out of sequence: it has version {}, but the next version of the catalog is {}",
                stored.version,
                self.version + 1
            ));
        }
        if let Some((after, id)) = stored.after.zip(self.id).filter(|(after, id)| after != id) {
            return Err(format!(
                "the stored changes to the tenant's list of blocks do not fit together: this change expects version {} to have the id {after}, but it has the id {id}. See docs/runbooks/storage.md#flamelakecatalogdamaged",
                self.version
            ));
        }
        self.check_commit(&stored.commit).map_err(|invalid| invalid.to_string())?;
        self.apply_unchecked(stored);
        Ok(())
    }

    /// Applies a commit without checking it, because an earlier commit was lost. Blocks are added and removed as usual. The last flushed
    /// segment of a write-ahead log never moves backwards. Rows that the lost commit had flushed are recorded as lost, until a block that
    /// holds them is found.
    pub(crate) fn apply_after_damage(&mut self, stored: &StoredCommit) {
        let mut stored = stored.clone();
        for (log, (from, to)) in &mut stored.commit.covered {
            let at = self.position(log);
            if *from > at {
                self.lost.push(WriteAheadLogRange::new(log.clone(), at, *from));
            }
            *to = at.max(*to);
        }
        self.apply_unchecked(&stored);
    }

    /// Returns why a block in `removed` was removed.
    pub(crate) fn removal_reason(&self, block: Ulid) -> RemovalReason {
        self.reasons.get(&block).copied().unwrap_or(RemovalReason::Unknown)
    }

    /// Whether the catalog knows the block: either queries read it, or it was removed and its files are not deleted yet.
    pub(crate) fn lists_block(&self, block: Ulid) -> bool {
        self.blocks.contains_key(&block) || self.removed.contains_key(&block)
    }

    fn apply_unchecked(&mut self, stored: &StoredCommit) {
        let commit = &stored.commit;
        self.raise_format(stored.format);
        for block in &commit.remove {
            self.blocks.remove(block);
            self.removed.insert(*block, stored.at_ms);
            self.reasons.extend(commit.reason.map(|reason| (*block, reason)));
        }
        for meta in &commit.add {
            // If the added block holds all services, the rows in its log ranges no longer count as lost. A block with a subset of the
            // services has only some of those rows, so they stay lost here. A repair checks whether other blocks hold the rest.
            if meta.shard.has_all_services() {
                self.lost = subtract(&self.lost, &meta.log_ranges);
            }
            self.insert(meta);
        }
        for (key, (_, to)) in &commit.covered {
            self.set_position(key, *to);
        }
        self.floor = self.floor.max(commit.floor.unwrap_or(Ulid::nil()));
        for block in &commit.forget {
            self.removed.remove(block);
            self.reasons.remove(block);
        }
        for log in &commit.drop_logs {
            match IngesterMark::from_key(log) {
                Some(mark) => drop(self.marks.remove(&mark)),
                None => drop(self.covered.remove(log)),
            }
        }
        self.version = stored.version;
        self.id = Some(stored.id);
    }

    /// Serialises the state as a checkpoint.
    pub fn to_checkpoint(&self) -> Vec<u8> {
        let Self { format, version, id, blocks, mut covered, marks, floor, removed, lost, reasons, unexplained } =
            self.clone();
        covered.extend(marks.iter().map(|mark| (mark.key(), 1)));
        let (blocks, shards): (Vec<_>, Vec<_>) = blocks.into_values().partition(|meta| meta.shard.has_all_services());
        let shards = ShardGroup::of(&shards);
        let checkpoint =
            Checkpoint { format, version, id, blocks, shards, covered, floor, removed, lost, reasons, unexplained };
        add_checksum_to_json(&serde_json::to_vec(&checkpoint).expect("strings and numbers only"))
    }

    /// Parses a checkpoint. Never panics, whatever the input.
    pub fn from_checkpoint(bytes: &[u8]) -> Result<Self, String> {
        check_format(bytes)?;
        let checkpoint: Checkpoint = serde_json::from_slice(bytes).map_err(|error| error.to_string())?;
        let Checkpoint { format, version, id, blocks, shards, covered, floor, removed, lost, reasons, unexplained } =
            checkpoint;
        let blocks = blocks.into_iter().chain(shards.into_iter().flat_map(ShardGroup::into_entries));
        let blocks = blocks.map(|meta| (meta.ulid, meta)).collect();
        let mut state =
            Self { format, version, id, blocks, floor, removed, lost, reasons, unexplained, ..Self::default() };
        for (key, to) in &covered {
            state.set_position(key, *to);
        }
        Ok(state)
    }
}

#[derive(Serialize, Deserialize)]
struct Checkpoint {
    format: u32,
    version: u64,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    id: Option<Ulid>,
    blocks: Vec<Arc<BlockMeta>>,
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    shards: Vec<ShardGroup>,
    covered: BTreeMap<String, u64>,
    floor: Ulid,
    removed: BTreeMap<Ulid, i64>,
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    lost: Vec<WriteAheadLogRange>,
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    reasons: BTreeMap<Ulid, RemovalReason>,
    #[serde(default, skip_serializing_if = "BTreeSet::is_empty")]
    unexplained: BTreeSet<Ulid>,
}

/// A group of blocks that have the same ranges of write-ahead logs, but different subsets of the services. A checkpoint stores the ranges
/// once per group. With hundreds of ingesters, the ranges would otherwise be most of each block's entry.
#[derive(Serialize, Deserialize)]
struct ShardGroup {
    log_ranges: LogRanges,
    /// The catalog entries of the blocks in this group. Their own `log_ranges` are left empty, because the group stores the ranges once for
    /// all of them.
    blocks: Vec<BlockMeta>,
}

impl ShardGroup {
    fn of(shards: &[Arc<BlockMeta>]) -> Vec<Self> {
        let mut groups = Vec::new();
        let mut by_address = HashMap::new();
        let mut by_content = HashMap::new();
        for meta in shards {
            // Find the group by the memory address of its list of log ranges first. Most equal lists share one allocation, and comparing
            // addresses is cheaper than comparing content.
            let at = *by_address.entry(meta.log_ranges.as_ptr()).or_insert_with(|| {
                *by_content.entry(&meta.log_ranges).or_insert_with(|| {
                    groups.push(Self { log_ranges: meta.log_ranges.clone(), blocks: Vec::new() });
                    groups.len() - 1
                })
            });
            groups[at].blocks.push(BlockMeta { log_ranges: LogRanges::default(), ..BlockMeta::clone(meta) });
        }
        groups
    }

    fn into_entries(self) -> impl Iterator<Item = Arc<BlockMeta>> {
        let Self { log_ranges, blocks } = self;
        blocks.into_iter().map(move |meta| Arc::new(BlockMeta { log_ranges: log_ranges.clone(), ..meta }))
    }
}
