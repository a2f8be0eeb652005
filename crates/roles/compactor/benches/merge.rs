//! Measures the CPU time per sample and the peak memory of a merge, including reading, encoding and storing. It compares a base size with
//! ten times as many services, and with one service that sends ten times as much.
//!
//! Each size runs in a child process of this program, so that its peak memory is measured separately. The blocks are stored in a folder.
#![expect(clippy::print_stdout, reason = "the benchmark prints its results as a table")]

use std::path::Path;
use std::process::Command;
use std::sync::Arc;

use flamelake_api::roles::{ClusterMemberClient, IngesterAdminApi, StandaloneIngester};
use flamelake_block::meta::WriteAheadLogRange;
use flamelake_block::partition::InMemoryPartition;
use flamelake_block::writer::{BlockProvenance, block_folder, write_block};
use flamelake_catalog::{CatalogConfig, CatalogStore, Commit};
use flamelake_compactor::{
    Compactor, CompactorConfig, CompactorDeps, MergeInputs, MergeOutcome, SingleCompactorOwnership,
};
use flamelake_config::Limits;
use flamelake_model::rows::{ProfileRow, ProfilesOfOneSeries};
use flamelake_model::{Labels, ProfileId, StatusError, TenantId};
use flamelake_object_storage::{Bucket, BucketDependencies};
use flamelake_runtime::clock::SystemClock;
use flamelake_symbols::SymbolTable;
use flamelake_testkit::ProfileFrameBuilder;
use prometheus::Registry;
use rand::rngs::StdRng;
use rand::{RngExt, SeedableRng};

/// The benchmark uses the same allocator as the server.
#[global_allocator]
static ALLOCATOR: tikv_jemallocator::Jemalloc = tikv_jemallocator::Jemalloc;

const BLOCKS: u64 = 8;
const SERIES: usize = 25;
/// Samples per profile.
const SAMPLES: usize = 500;
const STACKS: usize = 5_000;
const LOG: &str = "one/01ARZ3NDEKTSV4RRFFQ69G5FAV";
const TICKS_PER_SECOND: f64 = 100.0;

/// A placeholder that is never called, because this benchmark runs no deletes.
#[derive(Debug)]
struct NoIngester;

#[async_trait::async_trait]
impl IngesterAdminApi for NoIngester {
    async fn flush(&self, _: Option<TenantId>) -> Result<(), StatusError> {
        Ok(())
    }

    async fn purge_log(&self) -> Result<(), StatusError> {
        Ok(())
    }
}

/// Builds a partition whose stacks follow a power law. One stack in twenty is unique to this block.
fn partition(service: usize, number: u64, profiles: usize) -> InMemoryPartition {
    let mut names = StdRng::seed_from_u64(0);
    let mut frame = ProfileFrameBuilder::cpu("bench").start_series(&[]);
    for stack in 0..STACKS {
        let own = if stack % 20 == 0 { number } else { 0 };
        let depth = names.random_range(5..25);
        let frames: Vec<String> =
            (0..depth).map(|level| format!("package.F{}", level * 9 + names.random_range(0..4_u32))).collect();
        frame = frame.add_sample(&format!("{};leaf{own}_{stack}", frames.join(";")), &[1]);
    }
    let mut table = SymbolTable::new();
    let mut stacks = Vec::new();
    table.intern_profile_symbols(&frame.build(), &mut stacks);
    let mut random = StdRng::seed_from_u64(number);
    let series = (0..SERIES).map(|pod| series(pod, profiles, number, &stacks, &mut random)).collect();
    InMemoryPartition { service_name: format!("bench{service}"), symbols: Arc::new(table.snapshot()), series }
}

fn series(pod: usize, profiles: usize, block: u64, stacks: &[u32], random: &mut StdRng) -> ProfilesOfOneSeries {
    let labels = [("service_name", "bench"), ("pod", &format!("pod-{pod}"))];
    let mut rows = ProfilesOfOneSeries { labels: Labels::from_pairs(labels), ..ProfilesOfOneSeries::default() };
    for profile in 0..profiles {
        let start = rows.stacks.len() as u32;
        let pick = |random: &mut StdRng| stacks[(random.random::<f64>().powi(3) * stacks.len() as f64) as usize];
        let mut used: Vec<u32> = (0..SAMPLES).map(|_| pick(random)).collect();
        used.sort_unstable();
        rows.values.extend(used.iter().map(|_| 10_000_000 * i64::from(random.random_range(1..9_u8))));
        rows.stacks.extend(used);
        rows.profiles.push(ProfileRow {
            time_ns: (block as i64 * profiles as i64 + profile as i64) * 15_000_000_000,
            id: ProfileId(random.random()),
            duration_ns: 15_000_000_000,
            period: 10_000_000,
            received_bytes: 0,
            total: rows.values[start as usize..].iter().sum(),
            samples_start: start,
            samples_end: rows.stacks.len() as u32,
        });
    }
    rows
}

fn bucket(folder: &Path) -> Bucket {
    Bucket::open_filesystem(folder, "", BucketDependencies::default()).expect("the temporary folder is usable")
}

fn catalog(bucket: &Bucket) -> Arc<CatalogStore> {
    let clock = SystemClock::shared();
    let config = CatalogConfig::default();
    Arc::new(CatalogStore::new(bucket.clone(), clock, config, &Registry::new()))
}

async fn prepare(folder: &Path, services: usize, profiles: usize) {
    let bucket = bucket(folder);
    let tenant = TenantId::anonymous();
    let catalog = catalog(&bucket);
    for number in 1..=BLOCKS {
        let state = catalog.load(&tenant).await.expect("the catalog can be loaded");
        let range = WriteAheadLogRange::new(LOG, number * 10, number * 10 + 10);
        let identity = BlockProvenance {
            ulid: catalog.generate_block_id(&state),
            tenant: tenant.clone(),
            level: 0,
            log_ranges: vec![range.clone()],
            sources: Vec::new(),
        };
        let block = write_block(identity, (0..services).map(|service| partition(service, number, profiles)))
            .expect("rows are valid");
        for (name, bytes) in block.files {
            let key = format!("{}{name}", block_folder(&tenant, block.meta.ulid));
            bucket.put(&key, bytes).await.expect("the block file can be written");
        }
        let covered = [(range.log, (if number == 1 { 0 } else { range.from }, range.to))].into();
        let commit = Commit { add: vec![Arc::new(block.meta)], covered, ..Commit::default() };
        catalog.commit(&tenant, commit).await.expect("the commit succeeds");
    }
}

/// Runs the merge, and returns its CPU seconds and its peak memory in bytes.
async fn merge(folder: &Path) -> (f64, u64) {
    let bucket = bucket(folder);
    let catalog = catalog(&bucket);
    let deps = CompactorDeps {
        bucket,
        catalog: Arc::clone(&catalog),
        ownership: Arc::new(SingleCompactorOwnership),
        ingesters: Arc::new(StandaloneIngester::<dyn IngesterAdminApi>(ClusterMemberClient {
            name: "one".to_owned(),
            api: Arc::new(NoIngester) as _,
        })),
        limits: Arc::new(Arc::new(Limits::default())),
        clock: SystemClock::shared(),
        registry: Registry::new(),
    };
    let compactor = Compactor::new(CompactorConfig::default(), deps);
    let tenant = TenantId::anonymous();
    let state = catalog.load(&tenant).await.expect("the catalog can be loaded");
    let job = MergeInputs { level: 1, blocks: state.blocks.keys().copied().collect() };
    assert_eq!(job.blocks.len(), BLOCKS as usize, "the blocks were prepared");
    let cpu = cpu_seconds();
    let memory = peak_bytes();
    assert_eq!(
        compactor.try_merge_into_one_block(&tenant, &state, &job).await.expect("the merge succeeds"),
        MergeOutcome::Committed,
        "the merge was not committed"
    );
    (cpu_seconds() - cpu, peak_bytes() - memory)
}

fn proc(file: &str) -> String {
    std::fs::read_to_string(format!("/proc/self/{file}")).expect("Linux")
}

fn cpu_seconds() -> f64 {
    let stat = proc("stat");
    let fields: Vec<&str> = stat.rsplit(") ").next().unwrap_or_default().split(' ').collect();
    fields[11..13].iter().filter_map(|ticks| ticks.parse::<f64>().ok()).sum::<f64>() / TICKS_PER_SECOND
}

fn peak_bytes() -> u64 {
    let status = proc("status");
    let peak = status.lines().find_map(|line| line.strip_prefix("VmHWM:"));
    peak.and_then(|line| line.split_whitespace().next()?.parse::<u64>().ok()).unwrap_or_default() * 1024
}

fn run(step: &str, folder: &Path, services: usize, profiles: usize, allocator: &str) -> String {
    let this = std::env::current_exe().expect("the path of the benchmark is known");
    let mut command = Command::new(this);
    command.args([step, &folder.display().to_string(), &services.to_string(), &profiles.to_string()]);
    command.env("_RJEM_MALLOC_CONF", allocator);
    let output = command.output().expect("the child process starts");
    assert!(output.status.success(), "{}", String::from_utf8_lossy(&output.stderr));
    String::from_utf8_lossy(&output.stdout).trim().to_owned()
}

fn main() {
    let runtime =
        tokio::runtime::Builder::new_multi_thread().worker_threads(2).enable_all().build().expect("a runtime");
    let arguments: Vec<String> = std::env::args().skip(1).collect();
    match arguments.iter().map(String::as_str).collect::<Vec<_>>()[..] {
        ["prepare", folder, services, profiles] => {
            let [services, profiles] = [services, profiles].map(|number| number.parse().expect("the text is a number"));
            runtime.block_on(prepare(Path::new(folder), services, profiles));
        }
        ["merge", folder, ..] => {
            let (seconds, bytes) = runtime.block_on(merge(Path::new(folder)));
            println!("{seconds} {bytes}");
        }
        _ => table(),
    }
}

fn table() {
    println!(
        "| services | samples merged | CPU per sample | CPU | peak memory in use | with what the allocator keeps |\n|---|---|---|---|---|---|"
    );
    for size in [(3, 40), (30, 40), (1, 400)] {
        let (services, profiles) = size;
        let (seconds, kept) = measure(size, "");
        // Make the allocator return free pages at once, so that only memory in use is measured.
        let (_, used) = measure(size, "dirty_decay_ms:0,muzzy_decay_ms:0");
        let samples = BLOCKS as usize * services * SERIES * SAMPLES * profiles;
        println!(
            "| {services} | {} M | {:.0} ns | {seconds:.2} s | {:.0} MB | {:.0} MB |",
            samples / 1_000_000,
            seconds * 1e9 / samples as f64,
            used / 1e6,
            kept / 1e6
        );
    }
}

/// The CPU seconds and peak bytes of one merge, measured in a child process.
fn measure(size: (usize, usize), allocator: &str) -> (f64, f64) {
    let folder = tempfile::tempdir().expect("the temporary folder is usable");
    let (services, profiles) = size;
    run("prepare", folder.path(), services, profiles, "");
    let output = run("merge", folder.path(), services, profiles, allocator);
    let (seconds, bytes) = output.split_once(' ').expect("two numbers");
    (seconds.parse().expect("the text is a number"), bytes.parse().expect("the text is a number"))
}
