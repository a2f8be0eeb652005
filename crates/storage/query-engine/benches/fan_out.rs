//! Compares the cost of merging in the querier with the cost of reading, for 1, 4 and 16 store-gateways with one block of a million samples
//! each.
//!
//! It measures the CPU time of one thread that runs all steps in sequence: reading each block, encoding and decoding each partial tree, and
//! merging the trees.
#![expect(clippy::print_stdout, reason = "the benchmark prints its results as a table")]
#![expect(clippy::disallowed_methods, reason = "the benchmark measures real time")]

use std::sync::Arc;
use std::time::{Duration, Instant};

use flamelake_block::meta::Ulid;
use flamelake_block::partition::InMemoryPartition;
use flamelake_block::reader::BlockReader;
use flamelake_block::writer::{BlockProvenance, block_folder, write_block};
use flamelake_call_tree::tree::Tree;
use flamelake_model::rows::{ProfileRow, ProfilesOfOneSeries};
use flamelake_model::selector::Selector;
use flamelake_model::{Labels, ProfileId, ProfileType, TenantId, TimeRange, TimestampMs};
use flamelake_object_storage::Bucket;
use flamelake_query_engine::{PartialAnswerMerger, execute_query};
use flamelake_query_model::query::{PartialAnswer, PartialResult, Query, Selection, kind};
use flamelake_symbols::SymbolTable;
use flamelake_testkit::ProfileFrameBuilder;
use rand::rngs::StdRng;
use rand::{RngExt, SeedableRng};

const CPU: &str = "process_cpu:cpu:nanoseconds:cpu:nanoseconds";
const SERIES: usize = 50;
const PROFILES: usize = 200;
/// Samples per profile. With `SERIES` and `PROFILES`, this gives a million samples per block.
const SAMPLES: usize = 100;
const STACKS: usize = 10_000;
const RUNS: usize = 5;

/// Builds a block of one service. Most of its stacks also occur in the other blocks.
fn block(runtime: &tokio::runtime::Runtime, number: u64) -> BlockReader {
    let mut random = StdRng::seed_from_u64(number);
    let mut frame = ProfileFrameBuilder::cpu("bench");
    let mut names = StdRng::seed_from_u64(0);
    for stack in 0..STACKS {
        let own = if stack % 20 == 0 { number } else { 0 };
        let frames: Vec<String> =
            (0..20).map(|level| format!("F{}", level * 9 + names.random_range(0..4_u32))).collect();
        frame = frame.add_sample(&format!("{};leaf{own}_{stack}", frames.join(";")), &[1]);
    }
    let mut table = SymbolTable::new();
    let mut stacks = Vec::new();
    table.intern_profile_symbols(&frame.build(), &mut stacks);
    let series = (0..SERIES).map(|pod| series(pod, &stacks, &mut random)).collect();
    let rows = InMemoryPartition { service_name: "bench".to_owned(), symbols: Arc::new(table.snapshot()), series };
    let tenant = TenantId::anonymous();
    let ulid = Ulid(u128::from(number));
    let log_ranges = Vec::new();
    let sources = Vec::new();
    let identity = BlockProvenance { ulid, tenant: tenant.clone(), level: 0, log_ranges, sources };
    let block = write_block(identity, std::iter::once(rows)).expect("rows are valid");
    let bucket = Bucket::in_memory();
    for (name, bytes) in block.files {
        let key = format!("{}{name}", block_folder(&tenant, ulid));
        runtime.block_on(bucket.put(&key, bytes)).expect("memory does not fail");
    }
    runtime.block_on(BlockReader::open(bucket, &tenant, ulid)).expect("the block was just written")
}

fn series(pod: usize, stacks: &[u32], random: &mut StdRng) -> ProfilesOfOneSeries {
    let labels = [("service_name", "bench"), ("__profile_type__", CPU), ("pod", &format!("pod-{pod}"))];
    let mut rows = ProfilesOfOneSeries { labels: Labels::from_pairs(labels), ..ProfilesOfOneSeries::default() };
    for profile in 0..PROFILES {
        let start = rows.stacks.len() as u32;
        let mut used: Vec<u32> = (0..SAMPLES).map(|_| stacks[random.random_range(0..stacks.len())]).collect();
        used.sort_unstable();
        rows.values.extend(used.iter().map(|_| i64::from(random.random_range(1..9_u8))));
        rows.stacks.extend(used);
        rows.profiles.push(ProfileRow {
            time_ns: profile as i64 * 15_000_000_000,
            id: ProfileId(random.random()),
            duration_ns: 15_000_000_000,
            period: 1,
            received_bytes: 0,
            total: rows.values[start as usize..].iter().sum(),
            samples_start: start,
            samples_end: rows.stacks.len() as u32,
        });
    }
    rows
}

fn main() {
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build().expect("a runtime");
    let query = Query::new(
        Selection {
            profile_type: Some(ProfileType::parse(CPU).expect("a literal")),
            selector: Selector::all(),
            range: TimeRange::new(TimestampMs(0), TimestampMs(15_000 * PROFILES as i64)).expect("a literal"),
        },
        kind::CallTree::default(),
    );
    println!("| store-gateways | samples | reading | travel | merging | merging, of all |\n|---|---|---|---|---|---|");
    for gateways in [1, 4, 16] {
        let blocks: Vec<BlockReader> = (0..gateways).map(|number| block(&runtime, number + 1)).collect();
        let mut best = [Duration::MAX; 3];
        for _ in 0..RUNS {
            let times = run_once(&runtime, &query, &blocks);
            for (best, time) in best.iter_mut().zip(times) {
                *best = (*best).min(time);
            }
        }
        let [reading, round_trip, merging] = best.map(|time| time.as_secs_f64() * 1e3);
        println!(
            "| {gateways} | {} M | {reading:.1} ms | {round_trip:.1} ms | {merging:.1} ms | {:.0} % |",
            gateways as usize * SERIES * PROFILES * SAMPLES / 1_000_000,
            merging / (reading + round_trip + merging) * 100.0
        );
    }
}

/// Runs the query once. Returns the time for reading, for encoding and decoding, and for merging.
fn run_once(runtime: &tokio::runtime::Runtime, query: &Query, blocks: &[BlockReader]) -> [Duration; 3] {
    let started = Instant::now();
    let answers: Vec<PartialAnswer> =
        blocks.iter().map(|block| runtime.block_on(execute_query(block, query)).expect("an answer")).collect();
    let read = Instant::now();
    let travelled: Vec<PartialAnswer> = answers.into_iter().map(round_trip).collect();
    let arrived = Instant::now();
    let mut merger = PartialAnswerMerger::new(query, u64::MAX);
    for answer in travelled {
        merger.add(answer).expect("within bounds");
    }
    merger.finish().expect("an answer");
    [read - started, arrived - read, arrived.elapsed()]
}

fn round_trip(answer: PartialAnswer) -> PartialAnswer {
    let PartialResult::Sums(sums) = answer.result else { return answer };
    let tree = sums.into_merged_tree();
    let tree = Tree::decode(&tree.encode()).expect("the tree was just encoded");
    PartialAnswer { result: PartialResult::from(tree), ..answer }
}
