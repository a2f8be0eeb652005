//! Tests of which connection makes room, and of who is served when the port is full.

use flamelake_model::ErrorCode;
use flamelake_runtime::clock::SystemClock;
use futures::FutureExt as _;

use super::*;

const BYTES: usize = 10;

/// Creates a port with 32 slots, of which 28 can be busy and 30 can stay open.
fn port() -> Arc<ConnectionLimit> {
    let config = ServerConfig { connections_max: 32, connections_bytes_max: 1600, ..ServerConfig::default() };
    ConnectionLimit::new(&config, &ServerMetrics::register(&prometheus::Registry::new(), SystemClock::shared()))
}

fn client(tenant: &'static str) -> Requester {
    Requester::Client(Some(HeaderValue::from_static(tenant)))
}

async fn open_busy(limit: &Arc<ConnectionLimit>, tenant: &'static str, count: usize) -> Vec<Slot> {
    let mut slots = Vec::new();
    for _ in 0..count {
        let slot = limit.acquire(BYTES).await;
        slot.begin_work(&client(tenant)).await.unwrap();
        slots.push(slot);
    }
    slots
}

async fn open_idle(limit: &Arc<ConnectionLimit>, tenant: &'static str, count: usize) -> Vec<Slot> {
    let slots = open_busy(limit, tenant, count).await;
    for slot in slots.iter() {
        slot.end_work();
    }
    slots
}

/// Returns the positions of the evicted slots.
fn evicted(slots: &[Slot]) -> Vec<usize> {
    (0..slots.len()).filter(|at| *slots[*at].is_evicted.borrow()).collect()
}

#[tokio::test]
async fn the_longest_idle_connection_of_the_largest_tenant_makes_room() {
    let limit = port();
    let quiet = open_idle(&limit, "quiet", 3).await;
    let mut leaked = open_idle(&limit, "leaking", 27).await;
    leaked[0].end_work();
    assert!(evicted(&leaked).is_empty());

    let new = open_busy(&limit, "quiet", 2).await;
    assert_eq!(evicted(&leaked), [1, 2], "the first was used again");
    assert!(evicted(&quiet).is_empty() && evicted(&new).is_empty());

    let mut waiting = Box::pin(limit.acquire(BYTES));
    assert!((&mut waiting).now_or_never().is_none(), "the evicted connections are still open");
    leaked.remove(1);
    waiting.await;
    assert_eq!((limit.metrics.waited.get(), limit.metrics.evicted.get()), (1, 3));
}

#[tokio::test]
async fn among_equal_tenants_the_longest_idle_connection_makes_room() {
    let limit = port();
    let first = open_idle(&limit, "a", 15).await;
    let second = open_idle(&limit, "b", 15).await;
    let _new = open_busy(&limit, "c", 2).await;
    assert_eq!([evicted(&first), evicted(&second)], [[0], [0]]);
}

#[tokio::test]
async fn a_request_withdraws_the_eviction_of_its_connection() {
    let limit = port();
    let idle = open_idle(&limit, "a", 28).await;
    let _new = open_busy(&limit, "a", 3).await;
    assert_eq!(evicted(&idle), [0]);
    idle[0].begin_work(&client("a")).await.unwrap();
    assert_eq!(evicted(&idle), [1]);
    assert!(idle[0].wait_for_eviction(Duration::ZERO).now_or_never().is_none());
    assert!(idle[1].wait_for_eviction(Duration::ZERO).now_or_never().is_some());
    assert!(idle[1].wait_for_eviction(Duration::from_secs(3600)).now_or_never().is_none());
}

#[tokio::test]
async fn memory_is_limited_like_the_number() {
    let limit = port();
    let idle = open_idle(&limit, "a", 5).await;
    idle[4].set_bytes(1480);
    assert_eq!(evicted(&idle), [0, 1]);
    assert_eq!(limit.metrics.memory_bytes.get(), 1520);
    drop(idle);
    assert_eq!(limit.metrics.memory_bytes.get(), 0);
}

#[tokio::test]
async fn in_a_crowded_port_only_the_smaller_tenant_keeps_a_new_connection() {
    let limit = port();
    let _idle = open_idle(&limit, "large", 27).await;
    let last = open_busy(&limit, "large", 1).await;
    assert!(last[0].may_stay_open());
    let large = open_busy(&limit, "large", 1).await;
    let small = open_busy(&limit, "small", 1).await;
    assert_eq!([large[0].may_stay_open(), small[0].may_stay_open()], [false, true]);
}

#[tokio::test(start_paused = true)]
async fn busy_connections_make_clients_wait_but_not_operators() {
    let limit = port();
    let busy = open_busy(&limit, "a", 28).await;
    let tenant = client("b");
    let next = limit.acquire(BYTES).await;
    let mut waiting = Box::pin(next.begin_work(&tenant));
    assert!((&mut waiting).now_or_never().is_none());
    busy[0].end_work();
    waiting.await.unwrap();

    let late = limit.acquire(BYTES).await;
    assert_eq!(late.begin_work(&tenant).await.unwrap_err().code, ErrorCode::Unavailable);
    assert_eq!(busy[1].begin_work(&tenant).now_or_never(), Some(Ok(())), "another stream needs no further slot");
    assert_eq!(late.begin_work(&Requester::Operator).now_or_never(), Some(Ok(())));
    assert_eq!((limit.metrics.waited.get(), limit.metrics.refused.get()), (2, 1));
}
