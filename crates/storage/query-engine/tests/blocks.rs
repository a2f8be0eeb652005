//! Tests queries on real blocks: rollups, lists of functions and cached sums save work, and change no result.
#![allow(missing_docs)]

use std::sync::Arc;
use std::time::Duration;

use flamelake_block::meta::Ulid;
use flamelake_block::partition::InMemoryPartition;
use flamelake_block::reader::BlockReader;
use flamelake_block::writer::{BlockProvenance, BlockWriter, block_folder};
use flamelake_call_tree::tree::Tree;
use flamelake_model::function_selector::{FunctionRegex, FunctionSelector};
use flamelake_model::rows::{ProfileRow, ProfilesOfOneSeries};
use flamelake_model::selector::Selector;
use flamelake_model::{Labels, ProfileId, ProfileType, TenantId, TimeRange, TimestampMs};
use flamelake_object_storage::Bucket;
use flamelake_pprof::frame::ProfileFrame;
use flamelake_query_engine::{
    QueryContext, SharedQueryResultCache, execute_query, execute_query_in_context, partitions_with_cached_call_trees,
};
use flamelake_query_model::query::{FunctionSeriesResult, PartialResult, Query, SampleFilter, Selection, kind};
use flamelake_query_model::stack_filter::StackFilter;
use flamelake_symbols::SymbolTable;
use flamelake_testkit::{ProfileFrameBuilder, seeded_rng};
use rand::RngExt;
use rand::rngs::StdRng;

const CPU: &str = "process_cpu:cpu:nanoseconds:cpu:nanoseconds";
const MINUTE_MS: i64 = 60_000;
/// A whole number of days after the epoch, so that the data is aligned with hourly rollups.
const START_MS: i64 = 1_699_920_000_000;
const SERIES: usize = 3;
/// Profiles per series: one every 30 seconds for five hours.
const PROFILES: i64 = 600;

fn partition(random: &mut StdRng) -> InMemoryPartition {
    let mut frame = ProfileFrameBuilder::cpu("shop");
    for _ in 0..30 {
        let depth = random.random_range(1..6);
        let stack: Vec<String> = (0..depth).map(|_| format!("f{}", random.random_range(0..6))).collect();
        frame = frame.add_sample(&stack.join(";"), &[1]);
    }
    fill_partition(&frame.build(), random)
}

/// Gives random values to the stacks of `frame`.
fn fill_partition(frame: &ProfileFrame, random: &mut StdRng) -> InMemoryPartition {
    let mut table = SymbolTable::new();
    let mut stacks = Vec::new();
    table.intern_profile_symbols(frame, &mut stacks);
    stacks.sort_unstable();
    stacks.dedup();
    let series = (0..SERIES).map(|pod| series(pod, &stacks, random)).collect();
    InMemoryPartition { service_name: "shop".to_owned(), symbols: Arc::new(table.snapshot()), series }
}

fn series(pod: usize, stacks: &[u32], random: &mut StdRng) -> ProfilesOfOneSeries {
    let labels = [("service_name", "shop"), ("__profile_type__", CPU), ("pod", &format!("pod-{pod}"))];
    let mut rows = ProfilesOfOneSeries { labels: Labels::from_pairs(labels), ..ProfilesOfOneSeries::default() };
    for profile in 0..PROFILES {
        let start = rows.stacks.len() as u32;
        for &stack in stacks {
            if random.random_bool(0.7) {
                rows.stacks.push(stack);
                rows.values.push(random.random_range(1..100));
            }
        }
        // Every tenth profile is exactly on the edge of a bucket.
        let jitter = if profile % 10 == 0 { 0 } else { random.random_range(0..1_000_000_000) };
        rows.profiles.push(ProfileRow {
            time_ns: (START_MS + profile * 30_000) * 1_000_000 + jitter,
            id: ProfileId(random.random()),
            duration_ns: 0,
            period: 1,
            received_bytes: 0,
            total: rows.values[start as usize..].iter().sum(),
            samples_start: start,
            samples_end: rows.stacks.len() as u32,
        });
    }
    rows
}

async fn reader(rows: InMemoryPartition, with_rollups: bool) -> BlockReader {
    let tenant = TenantId::anonymous();
    let ulid = Ulid(1);
    let mut writer = BlockWriter::new(ulid).unwrap();
    if with_rollups {
        writer = writer.with_rollups().unwrap();
    }
    writer.write_partition(rows).unwrap();
    let log_ranges = Vec::new();
    let sources = Vec::new();
    let block = writer.finish(BlockProvenance { ulid, tenant: tenant.clone(), level: 1, log_ranges, sources }).unwrap();
    let bucket = Bucket::in_memory();
    for (name, bytes) in block.files {
        bucket.put(&format!("{}{name}", block_folder(&tenant, ulid)), bytes).await.unwrap();
    }
    BlockReader::open(bucket, &tenant, ulid).await.unwrap()
}

fn question(start_ms: i64, minutes: i64, step_ms: i64, filter: SampleFilter) -> Query {
    Query::new(
        Selection {
            profile_type: Some(ProfileType::parse(CPU).unwrap()),
            selector: Selector::all(),
            range: TimeRange::new(TimestampMs(start_ms), TimestampMs(start_ms + minutes * MINUTE_MS)).unwrap(),
        },
        kind::FunctionSeries { functions: FunctionSelector::All, group_by: vec!["pod".to_owned()], step_ms },
    )
    .with_filter(filter)
}

async fn ask(reader: &BlockReader, query: &Query) -> (FunctionSeriesResult, u64) {
    let answer = execute_query(reader, query).await.unwrap();
    let PartialResult::FunctionSeries(series) = answer.result else { panic!("functions") };
    (series, answer.stats.samples)
}

#[tokio::test]
async fn a_block_lists_its_functions_without_reading_samples() {
    let reader = reader(partition(&mut seeded_rng("a_block_lists_its_functions")), false).await;
    let query = Query::new(
        Selection {
            profile_type: None,
            selector: Selector::all(),
            range: TimeRange::new(TimestampMs(START_MS), TimestampMs(START_MS + MINUTE_MS)).unwrap(),
        },
        kind::FunctionSearch { functions: FunctionRegex::containing("F").unwrap(), limit: 4 },
    );
    let answer = execute_query(&reader, &query).await.unwrap();
    let PartialResult::Functions(index) = answer.result else { panic!("functions") };
    assert_eq!(index.occurrences_by_function().keys().collect::<Vec<_>>(), ["f0", "f1", "f2", "f3"]);
    let place = &index.occurrences_by_function()["f0"]["shop"];
    assert_eq!(place.profile_types.iter().collect::<Vec<_>>(), [CPU]);
    assert_eq!(place.first.to_ms().0, START_MS);
    assert!(index.more && answer.stats.samples == 0);
}

#[tokio::test]
async fn rollups_change_no_bucket() {
    let name = "rollups_change_no_bucket";
    let rows = || partition(&mut seeded_rng(name));
    let with = reader(rows(), true).await;
    let without = reader(rows(), false).await;
    let call_site = SampleFilter { call_site: vec!["f1".to_owned()], ..SampleFilter::default() };
    for (shift_ms, minutes, step_minutes) in [
        (0, 300, 60),
        (0, 300, 10),
        (1, 200, 15),
        (7 * MINUTE_MS, 290, 47),
        (0, 400, 400),
        (60_000, 100, 1),
        (0, 290, 5),
    ] {
        for filter in [SampleFilter::default(), call_site.clone()] {
            let query = question(START_MS + shift_ms, minutes, step_minutes * MINUTE_MS, filter);
            let (with, few) = ask(&with, &query).await;
            let (without, many) = ask(&without, &query).await;
            assert_eq!(with, without, "step of {step_minutes} minutes");
            assert!(with.count_points() > 0 && few <= many);
            assert!(step_minutes < 60 || few * 3 < many, "{few} of {many} samples at {step_minutes} minutes");
        }
    }
}

#[tokio::test]
async fn a_background_query_joins_addresses_alike_and_caches_nothing() {
    let frame = ProfileFrameBuilder::cpu("shop")
        .add_sample("main;shop!0x10;shop!0x20;work", &[1])
        .add_sample("main;shop!0x30", &[2])
        .add_sample("other;libc!0x10", &[4])
        .build();
    let block = reader(fill_partition(&frame, &mut seeded_rng("background")), false).await;
    // Only some of the block's stacks have a value in the result.
    let stacks = Some(Arc::new(StackFilter::parse("focus=main").unwrap()));
    for stacks in [None, stacks] {
        let series = question(
            START_MS,
            300,
            MINUTE_MS,
            SampleFilter { joins_addresses: true, stacks, ..SampleFilter::default() },
        );
        let table = kind::Table { functions: FunctionSelector::All, is_by_service: false };
        for query in [Query::new(series.selection.clone(), table).with_filter(series.filter.clone()), series] {
            let cache = SharedQueryResultCache::new(64 << 20);
            let handle = cache.begin_query(&TenantId::anonymous(), Duration::ZERO).in_background(true);
            let context = QueryContext { cache: handle, ..QueryContext::default() };
            let answer = execute_query_in_context(&block, &query, &context).await.unwrap();
            let expected = execute_query(&block, &query).await.unwrap();
            assert!(expected.stats.samples > 0);
            assert_eq!(format!("{:?}", answer.result), format!("{:?}", expected.result));
            assert_eq!(cache.memory_bytes(), 0);
        }
    }
}

#[tokio::test]
async fn a_query_that_joins_addresses_reuses_the_plain_sum_only_of_a_block_without_any() {
    for (stored, joined, is_reused) in [("main;work", "main;work", true), ("main;shop!0x10", "main;[shop]", false)] {
        let frame = ProfileFrameBuilder::cpu("shop").add_sample(stored, &[1]).build();
        let block = reader(fill_partition(&frame, &mut seeded_rng("plain_sum")), false).await;
        let cache = SharedQueryResultCache::new(64 << 20);
        let selection = question(START_MS, 300, MINUTE_MS, SampleFilter::default()).selection;
        for (joins_addresses, stack, is_cached) in
            [(false, stored, false), (true, joined, is_reused), (true, joined, true), (false, stored, true)]
        {
            let filter = SampleFilter { joins_addresses, ..SampleFilter::default() };
            let query = Query::new(selection.clone(), kind::CallTree::default()).with_filter(filter);
            let context = QueryContext {
                cache: cache.begin_query(&TenantId::anonymous(), Duration::ZERO),
                ..QueryContext::default()
            };
            let cached = partitions_with_cached_call_trees(&block, &query, &context).await.unwrap();
            assert_eq!(cached.len(), usize::from(is_cached), "{stored}, joins addresses: {joins_addresses}");
            let answer = execute_query_in_context(&block, &query, &context).await.unwrap();
            let stacks = Tree::try_from(answer.result).unwrap().folded_stacks();
            assert_eq!(stacks.into_keys().collect::<Vec<_>>(), [stack]);
        }
    }
}
