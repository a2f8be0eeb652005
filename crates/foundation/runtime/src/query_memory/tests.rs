//! Tests with queries that grow by one MiB at a time, on tokio's paused clock.

use futures::future::join_all;

use super::*;
use crate::clock::SystemClock;

const MIB: usize = 1 << 20;

fn budget(pressure: MemoryPressure) -> Arc<QueryMemoryBudget> {
    QueryMemoryBudget::new(128 << 20, pressure, SystemClock::shared())
}

/// Returns whether the attempt that succeeded was a frugal one.
async fn grow(budget: &Arc<QueryMemoryBudget>, mebibytes: usize) -> Result<bool, QueryTooLarge> {
    grow_within(&QueryMemoryAccount::default(), budget, mebibytes).await
}

async fn grow_within(
    outer: &QueryMemoryAccount,
    budget: &Arc<QueryMemoryBudget>,
    mebibytes: usize,
) -> Result<bool, QueryTooLarge> {
    let query = |memory: QueryMemoryAccount| async move {
        let mut charge = memory.reserve_nothing();
        for size in 1..=mebibytes {
            charge.resize_to_bytes(size * MIB).await;
            assert!(budget.reserved_bytes() <= 132 << 20, "only small queries may exceed the budget");
            tokio::time::sleep(Duration::from_millis(1)).await;
        }
        memory.should_minimise_memory_use()
    };
    budget.run_query_with_restarts(outer, query).await
}

#[tokio::test(start_paused = true)]
async fn queries_that_fit_alone_all_succeed() {
    let budget = budget(MemoryPressure::disabled());
    let outcomes = join_all((0..8).map(|_| grow(&budget, 100))).await;
    assert!(outcomes.iter().all(Result::is_ok), "{outcomes:?}");
    assert_eq!(budget.reserved_bytes(), 0);
    assert_eq!(budget.restarted_and_refused_query_counts(), QueryRestartAndRefusalCounts { restarts: 7, refusals: 0 });
}

#[tokio::test(start_paused = true)]
async fn the_largest_query_gives_way() {
    let budget = budget(MemoryPressure::disabled());
    let later = async {
        tokio::time::sleep(Duration::from_millis(100)).await;
        grow(&budget, 30).await
    };
    assert_eq!(tokio::join!(grow(&budget, 125), later), (Ok(true), Ok(false)));
}

#[tokio::test(start_paused = true)]
async fn a_query_that_has_given_way_is_not_starved_by_later_ones() {
    let budget = budget(MemoryPressure::disabled());
    let later = (1..40).map(async |at| {
        tokio::time::sleep(at * Duration::from_millis(60)).await;
        grow(&budget, 40).await
    });
    let (first, later) = tokio::join!(grow(&budget, 125), join_all(later));
    assert!(first == Ok(true) && later.iter().all(Result::is_ok), "{first:?} {later:?}");
}

#[tokio::test(start_paused = true)]
async fn a_query_that_never_fits_is_told_how_to_narrow_it() {
    let budget = budget(MemoryPressure::disabled());
    let error = grow(&budget, 129).await.unwrap_err().to_string();
    assert!(error.contains("128 MiB") && error.contains("Select fewer services"), "{error}");
    assert_eq!(budget.reserved_bytes(), 0);
    assert_eq!(budget.restarted_and_refused_query_counts(), QueryRestartAndRefusalCounts { restarts: 1, refusals: 1 });
}

#[tokio::test(start_paused = true)]
async fn only_small_queries_run_in_a_process_that_is_full() {
    let budget = budget(MemoryPressure::with_limit_and_usage_probe(100, || Some(100)));
    assert_eq!(grow(&budget, 2).await, Ok(false));
    assert!(grow(&budget, 3).await.is_err());
}

#[tokio::test(start_paused = true)]
async fn a_thread_that_cannot_wait_gets_memory_only_if_it_fits() {
    let budget = budget(MemoryPressure::with_limit_and_usage_probe(10 << 20, || Some(0)));
    let budget = &budget;
    let query = |memory: QueryMemoryAccount| async move {
        let mut charge = memory.reserve_nothing();
        let granted = [10, 11].map(|mebibytes| charge.try_reserve_more_bytes(mebibytes * MIB));
        (granted, budget.reserved_bytes())
    };
    assert_eq!(
        (budget.run_query_with_restarts(&QueryMemoryAccount::default(), query).await, budget.reserved_bytes()),
        (Ok(([true, false], 10 << 20)), 0)
    );
}

#[tokio::test(start_paused = true)]
async fn small_queries_do_not_measure_the_process() {
    let budget = budget(MemoryPressure::with_limit_and_usage_probe(100, || panic!("measured")));
    assert_eq!(grow(&budget, 2).await, Ok(false));
}

#[tokio::test(start_paused = true)]
async fn a_query_within_a_query_is_a_part_of_it() {
    let budget = budget(MemoryPressure::disabled());
    let budget = &budget;
    let outer = |memory: QueryMemoryAccount| async move {
        let _held = memory.reserve(100 * MIB).await;
        grow_within(&memory, budget, 30).await
    };
    assert!(budget.run_query_with_restarts(&QueryMemoryAccount::default(), outer).await.is_err());
}
