//! Tests of the head: its state after a panic in the middle of a segment, and very many services.

use std::collections::BTreeMap;
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::time::Duration;

use flamelake_api::roles::IngesterQuery;
use flamelake_model::selector::Selector;
use flamelake_model::{TenantId, TimeRange, TimestampMs};
use flamelake_pprof::frame::ProfileFrame;
use flamelake_query_engine::ProfileSource;
use flamelake_query_model::query::{Query, Selection, kind};
use flamelake_runtime::query_memory::QueryMemoryAccount;
use flamelake_testkit::ProfileFrameBuilder;

use super::generation::AppendBuffers;
use super::memory::MemoryAccount;
use super::{Arc, Head, TenantHead};
use crate::decoded_frames::FingerprintedFrame;

const LOG: &str = "one/01JD00000000000000000000AA";

fn head() -> (Head, Arc<TenantHead>) {
    let head = Head::new(MemoryAccount::new(1 << 30), 10, 1 << 20);
    let tenant = head.open_tenant(&TenantId::anonymous(), 0, &BTreeMap::new()).unwrap();
    (head, tenant)
}

fn frame(service: &str, number: u128) -> ProfileFrame {
    ProfileFrameBuilder::cpu(service)
        .id_from_number(number)
        .time_ns(1)
        .start_series(&[])
        .add_sample("main;work", &[1])
        .build()
}

fn apply(head: &Head, tenant: &TenantHead, seq: u64, frames: &[ProfileFrame]) {
    let frames = frames.iter().cloned().map(FingerprintedFrame::new);
    tenant.apply(head, LOG, seq, frames, Duration::ZERO, &mut AppendBuffers::default());
}

/// A panic while rows are applied must neither lose rows that were acknowledged earlier nor allow their log to be deleted (promise P1).
#[test]
fn a_panic_amid_a_segment_leaves_earlier_rows_and_keeps_the_log() {
    let (head, tenant) = head();
    apply(&head, &tenant, 2, &[frame("api", 1)]);
    let mut poisoned = frame("api", 2);
    poisoned.sample_stacks[0] = 1_000;
    catch_unwind(AssertUnwindSafe(|| apply(&head, &tenant, 3, &[poisoned]))).unwrap_err();

    assert_eq!(tenant.first_uncovered_segment(LOG), Some(2));
    let cut = tenant.close_generations();
    assert_eq!(cut.iter().map(|generation| (generation.from, generation.to)).collect::<Vec<_>>(), [(0, 3)]);
    assert_eq!(cut[0].partitions.values().map(|partition| partition.series.len()).sum::<usize>(), 1);
}

#[test]
fn a_first_segment_that_panics_keeps_its_log() {
    let (head, tenant) = head();
    let mut poisoned = frame("api", 1);
    poisoned.sample_stacks[0] = 1_000;
    catch_unwind(AssertUnwindSafe(|| apply(&head, &tenant, 2, &[poisoned]))).unwrap_err();
    assert_eq!(tenant.first_uncovered_segment(LOG), Some(2));
}

#[test]
fn the_symbols_of_earlier_versions_leave_memory() {
    const STACKS: u64 = 3000;
    // Returns the most stacks that the service's table has at one of twelve flushes, and how often it had been replaced by then. Each
    // flush has other stacks than those with another number.
    let count_most_stacks = |number_at: fn(u64) -> u64, retained_flushes: u64| {
        let (head, tenant) = head();
        let flush = |seq: u64| {
            let stacks = (0..STACKS).map(|stack| format!("v{}_{stack}", number_at(seq)));
            let empty = ProfileFrameBuilder::cpu("api").id_from_number(seq.into()).time_ns(1).start_series(&[]);
            apply(&head, &tenant, seq, &[stacks.fold(empty, |frame, stack| frame.add_sample(&stack, &[1])).build()]);
            let generations = tenant.close_generations();
            tenant.mark_committed(&head.memory, &generations, None, seq, Duration::from_secs(seq));
            tenant.drop_retained(&head.memory, Duration::from_secs(seq.saturating_sub(retained_flushes)));
            let ((_, rollovers), partition) = generations[0].partitions.first_key_value().unwrap();
            (partition.symbols.stack_count(), *rollovers)
        };
        (1..=12).map(flush).max().unwrap()
    };
    assert_eq!(count_most_stacks(|_| 0, 0), (STACKS + 1, 0), "a service without deploys keeps its table");
    assert_eq!(count_most_stacks(|seq| seq, 0).0, 2 * STACKS + 1);
    assert_eq!(count_most_stacks(|seq| seq, 4).0, 8 * STACKS + 1, "five of eight versions have rows in memory");
    assert_eq!(count_most_stacks(|seq| seq % 4, 4), (4 * STACKS + 1, 0), "rare stacks are no deploy");
}

/// Blocks number their partitions with 16 bits. A head may have more partitions, and each index must still find the right one.
#[tokio::test]
async fn more_partitions_than_a_block_can_number() {
    const SERVICES: u32 = 70_000;
    let (head, tenant) = head();
    let frames: Vec<ProfileFrame> =
        (0..SERVICES).map(|number| frame(&format!("s{number}"), u128::from(number) + 1)).collect();
    apply(&head, &tenant, 2, &frames);
    let range = TimeRange::new(TimestampMs(0), TimestampMs(1)).unwrap();
    let request = IngesterQuery {
        tenant: TenantId::anonymous(),
        catalog_version: u64::MAX,
        watermarks: Vec::new(),
        offered_blocks: Vec::new(),
        query: Query::new(Selection { profile_type: None, selector: Selector::all(), range }, kind::LabelNames),
        is_background: false,
        memory: QueryMemoryAccount::default(),
    };
    let snapshot = tenant.snapshot(&request).unwrap();
    let partitions = snapshot.partitions();
    assert_eq!(partitions.len(), SERVICES as usize);
    for partition in partitions {
        let series = snapshot.series(partition.part).await.unwrap();
        assert_eq!(series[0].labels.get("service_name"), Some(&*partition.service_name));
    }
}

/// Commits all rows, and drops them and their symbols.
fn flush_and_drop(head: &Head, tenant: &TenantHead) {
    tenant.mark_committed(&head.memory, &tenant.close_generations(), None, 1, Duration::ZERO);
    tenant.drop_retained(&head.memory, Duration::ZERO);
    tenant.drop_idle_symbols(Duration::ZERO);
}

#[test]
fn a_service_counts_with_its_fixed_costs_and_gives_back_the_same() {
    let (head, tenant) = head();
    // Add a base amount. The account stops at zero, so without it the test would not notice if too much were released.
    head.memory.grow(1 << 20);
    let frames: Vec<ProfileFrame> = (1..=100).map(|number| frame(&format!("s{number}"), number)).collect();
    apply(&head, &tenant, 2, &frames);
    let per_service = (head.memory.used_bytes() - (1 << 20)) / 100;
    assert!((4_000..10_000).contains(&per_service), "{per_service} bytes");
    flush_and_drop(&head, &tenant);
    assert_eq!(head.memory.used_bytes(), 1 << 20);
}

#[test]
fn a_replaced_symbol_table_is_released_with_its_rows() {
    let head = Head::new(MemoryAccount::new(1 << 30), 10, 2);
    let tenant = head.open_tenant(&TenantId::anonymous(), 0, &BTreeMap::new()).unwrap();
    apply(&head, &tenant, 2, &[frame("api", 1), frame("api", 2), frame("api", 3)]);
    assert_eq!(tenant.close_generations()[0].partitions.len(), 3);
    flush_and_drop(&head, &tenant);
    assert_eq!(head.memory.used_bytes(), 0);
}

#[test]
fn a_service_that_never_pauses_releases_its_old_symbols_when_memory_is_short() {
    let (head, tenant) = head();
    let stacks: Vec<String> = (0..1000).map(|number| format!("main;f{number} 1")).collect();
    apply(
        &head,
        &tenant,
        2,
        &[ProfileFrameBuilder::cpu("api").folded_stacks(&stacks.join("\n")).id_from_number(1).time_ns(1).build()],
    );
    let before = tenant.symbol_account.bytes();
    for seq in [3, 4] {
        let flushed = tenant.close_generations();
        apply(&head, &tenant, seq, &[frame("api", u128::from(seq))]);
        tenant.mark_committed(&head.memory, &flushed, None, seq, Duration::ZERO);
        drop(flushed);
        tenant.release_memory(&head.memory);
    }
    assert!((1..before / 10).contains(&tenant.symbol_account.bytes()));
    assert_eq!(tenant.first_uncovered_segment(LOG), Some(4));
}
