//! Backs up a tenant while servers delete its blocks. Time is paused, so the test alone decides which of the two is faster.

use std::cell::RefCell;
use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use flamelake_block::meta::BlockMeta;
use flamelake_block::writer::block_folder;
use flamelake_catalog::{CatalogCommitOutcome, CatalogConfig, Commit, RemovalReason};
use flamelake_ingester::BlockBuilder;
use flamelake_model::TenantId;
use flamelake_object_storage::faulty::{FaultyStore, StorageFault, StorageFaults, StorageOperation};
use flamelake_object_storage::{Bucket, BucketDependencies, RetryPolicy};
use flamelake_runtime::clock::SystemClock;
use flamelake_testkit::ProfileFrameBuilder;
use object_store::memory::InMemory;

use crate::history::History;
use crate::stored_block::{BlockAddress, StoredBlock, parse_block_key};
use crate::{BackupRequest, ProgressCounters, ProgressEvent, ProgressReporter, StorageOrBackup};

const LOG: &str = "ingester-0/1";
/// The backup reads one table of a block in a second, and a block has more tables than its lifetime has seconds.
const SLOW_READS: &str = "get .parquet delay:1s";
const SHORT_LIFETIME: Duration = Duration::from_millis(2300);

/// One storage as the servers and the slow backup see it, and the place of the backup.
struct World {
    tenant: TenantId,
    servers: StorageOrBackup,
    slow_storage: StorageOrBackup,
    backup: StorageOrBackup,
    backup_faults: StorageFaults,
}

fn open_place(store: &Arc<InMemory>, faults: StorageFaults) -> StorageOrBackup {
    let store = Arc::new(FaultyStore::new(Arc::clone(store) as _, faults));
    let bucket = Bucket::from_store(store, RetryPolicy::single_attempt(), BucketDependencies::default());
    StorageOrBackup::new("memory".to_owned(), bucket, Vec::new(), CatalogConfig::default(), SystemClock::shared())
}

impl World {
    fn new() -> Self {
        let store = Arc::new(InMemory::new());
        let backup_faults = StorageFaults::default();
        Self {
            tenant: TenantId::parse("acme").unwrap(),
            servers: open_place(&store, StorageFaults::default()),
            slow_storage: open_place(&store, StorageFaults::parse(SLOW_READS, 0).unwrap()),
            backup: open_place(&Arc::new(InMemory::new()), backup_faults.clone()),
            backup_faults,
        }
    }

    /// Adds a block with one profile, as an ingester does.
    async fn flush(&self) -> Arc<BlockMeta> {
        let StorageOrBackup { catalog, bucket, .. } = &self.servers;
        let state = catalog.load(&self.tenant).await.unwrap();
        let flushed = state.last_flushed_segment(LOG);
        let profile = ProfileFrameBuilder::cpu("shop").id_from_number(u128::from(flushed) + 1);
        let mut frame = Vec::new();
        profile.time_ns(1_000_000_000).folded_stacks("main;work 1").build().encode(&mut frame);
        let mut builder = BlockBuilder::new(&self.tenant, &state).unwrap();
        builder.add_log_segment(LOG, flushed + 1, &[frame.into()]).unwrap();
        let block = builder.drain_into_blocks(catalog, &state).unwrap().remove(0);
        for (name, bytes) in block.files {
            bucket.put(&format!("{}{name}", block_folder(&self.tenant, block.meta.ulid)), bytes).await.unwrap();
        }
        let meta = Arc::new(block.meta);
        let covered = [(LOG.to_owned(), (flushed, flushed + 1))].into();
        let commit = Commit { add: vec![Arc::clone(&meta)], covered, ..Commit::default() };
        let outcome = catalog.commit(&self.tenant, commit).await.unwrap();
        assert!(matches!(outcome, CatalogCommitOutcome::Committed(_)), "{outcome:?}");
        meta
    }

    /// Waits for [`SHORT_LIFETIME`]. Then moves the rows of `old` into a new block, as a compactor does, and deletes `old`.
    async fn replace_soon(&self, old: &BlockMeta) -> Arc<BlockMeta> {
        tokio::time::sleep(SHORT_LIFETIME).await;
        let StorageOrBackup { catalog, bucket, .. } = &self.servers;
        let tenant = &self.tenant;
        let id = catalog.generate_replacement_block_id(&catalog.load(tenant).await.unwrap(), &[old.ulid]);
        let progress = ProgressCounters::default();
        let report = ProgressReporter::silent(&progress);
        let source = StoredBlock::open(bucket, tenant, old.ulid).await.unwrap();
        source.copy_tables(bucket, &block_folder(tenant, id), report).await.unwrap();
        let new = source.to_rewrite_of(BlockAddress { bucket, tenant, id }, old).unwrap();
        new.write_description(report).await.unwrap();
        let meta = Arc::new(new.meta);
        let outcome = catalog.replace_blocks(tenant, &[old.ulid], vec![Arc::clone(&meta)], RemovalReason::Merged).await;
        assert!(matches!(outcome, Ok(CatalogCommitOutcome::Committed(_))), "{outcome:?}");
        catalog.delete_obsolete_block_files_now(tenant).await.unwrap();
        meta
    }

    /// Runs a backup, and returns the faults that it has reported.
    async fn back_up(&self) -> Vec<String> {
        let faults = RefCell::new(Vec::new());
        let listener = |event: ProgressEvent| {
            if let ProgressEvent::Fault(text) = event {
                faults.borrow_mut().push(text);
            }
        };
        let progress = ProgressCounters::default();
        let request = BackupRequest {
            storage: &self.slow_storage,
            backup: &self.backup,
            tenants: BTreeSet::from([self.tenant.clone()]),
            keep: None,
            force_replace: false,
            verify_all: false,
            report: ProgressReporter { progress: &progress, listener: &listener },
        };
        request.run().await.unwrap();
        faults.take()
    }
}

#[tokio::test(start_paused = true)]
async fn a_backup_that_outlasts_its_blocks_goes_on_and_reads_no_block_twice() {
    const REPLACEMENTS: u64 = 60;
    let world = World::new();
    let mut short_lived = world.flush().await;
    let lasting = world.flush().await;
    // The run verifies its copy of this block once. A second read would fail the tenant.
    let key = format!("{}/{}", lasting.ulid, lasting.files[0].name);
    world.backup_faults.inject_for_matching_keys(StorageOperation::Get, &key, 1, 1, StorageFault::Fail);
    let servers = async {
        for round in 0..REPLACEMENTS {
            if round % 2 == 0 {
                world.flush().await;
            }
            short_lived = world.replace_soon(&short_lived).await;
        }
    };

    let (faults, ()) = tokio::join!(world.back_up(), Box::pin(servers));

    assert!(faults.is_empty(), "{faults:?}");
    let progress = ProgressCounters::default();
    let history = History::read(&world.backup, ProgressReporter::silent(&progress)).await.unwrap();
    assert_eq!(history.manifests[0].tenants["acme"].profiles, 2 + REPLACEMENTS / 2);
    let objects = world.backup.bucket.list("tenants/").await.unwrap();
    let copied: BTreeSet<_> = objects.iter().filter_map(|object| parse_block_key(&object.key)).collect();
    let newest = world.servers.catalog.load(&world.tenant).await.unwrap();
    assert_eq!(copied, newest.blocks.keys().copied().collect::<BTreeSet<_>>());
}

#[tokio::test(start_paused = true)]
async fn a_backup_that_makes_no_progress_ends_and_names_the_setting() {
    let world = World::new();
    let mut short_lived = world.flush().await;
    let servers = async {
        for _ in 0..30 {
            short_lived = world.replace_soon(&short_lived).await;
        }
    };

    let (faults, ()) = tokio::join!(world.back_up(), Box::pin(servers));

    assert!(matches!(&faults[..], [fault] if fault.contains("raise catalog.delete-delay")), "{faults:?}");
    assert!(world.back_up().await.is_empty());
}
