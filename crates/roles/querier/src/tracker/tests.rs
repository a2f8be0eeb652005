//! Tests of the lists and the metrics of requests, on a clock that moves only on request.

use flamelake_api::roles::meter::UsageMeter;
use flamelake_telemetry::encode_metrics_as_text;
use flamelake_testkit::FakeClock;
use futures::FutureExt as _;

use super::*;
use crate::metering::RequestMeter;

struct World {
    clock: FakeClock,
    registry: Registry,
    tracker: QueryTracker,
}

impl World {
    fn new() -> Self {
        let clock = FakeClock::at_unix_nanos(0);
        let registry = Registry::new();
        let tracker = QueryTracker::new(clock.to_shared_clock(), TenantLives::default(), &registry);
        Self { clock, registry, tracker }
    }

    fn begin(&self, tenants: &str, selector: &str) -> TrackedQuery<'_> {
        let meter = RequestMeter::new(Arc::new(UsageMeter::new(TenantLives::default())), 0);
        let tenants = TenantId::parse_list(tenants).unwrap().into();
        let request = RequestState { tenants, meter: Some(Arc::new(meter)), ..RequestState::default() };
        self.tracker.begin(&request, &QueryDescription::new("render", selector, (1, 2)), "grafana")
    }

    fn list_states(&self) -> Vec<(String, u64, u64)> {
        self.tracker.list(None).into_iter().map(|query| (query.state, query.queued_ms, query.running_ms)).collect()
    }

    fn list_series(&self, name: &str) -> Vec<String> {
        let text = encode_metrics_as_text(&self.registry).unwrap();
        text.lines().filter_map(|line| line.strip_prefix(name)).map(str::to_owned).collect()
    }
}

#[test]
fn a_query_is_listed_while_it_waits_and_runs_and_afterwards_if_it_was_slow() {
    let world = World::new();
    world.begin("a", "quick").end("ok");
    let query = world.begin("a", "slow");
    world.clock.advance(Duration::from_millis(300));
    assert_eq!(world.list_states(), [("queued".to_owned(), 300, 0)]);
    query.admit();
    world.clock.advance(Duration::from_millis(700));
    assert_eq!(world.list_states(), [("running".to_owned(), 300, 700)]);
    drop(query);
    world.clock.advance(Duration::from_millis(50));
    assert_eq!(world.list_states(), [("abandoned".to_owned(), 300, 700)]);
    assert_eq!(
        world.list_series("flamelake_querier_tenant_queries_total"),
        [r#"{outcome="abandoned",tenant="a"} 1"#, r#"{outcome="ok",tenant="a"} 1"#]
    );
    world.tracker.forget(&TenantId::parse("a").unwrap());
    assert_eq!(world.list_states(), []);
}

#[test]
fn a_cancel_reaches_only_its_query() {
    let world = World::new();
    let first = world.begin("a|b", "{}");
    let second = world.begin("c", "{}");
    let listed = world.tracker.list(Some("b"));
    assert_eq!(listed.iter().map(|query| query.tenant.as_str()).collect::<Vec<_>>(), ["a|b"]);
    assert_eq!(world.tracker.cancel("unknown"), None);
    assert_eq!(world.tracker.cancel(&listed[0].id).as_ref(), listed.first());
    assert_eq!(first.cancelled().now_or_never(), Some(()));
    assert_eq!(second.cancelled().now_or_never(), None);
}

#[test]
fn the_servers_own_queries_are_counted_apart_and_not_listed() {
    let world = World::new();
    let own = world.tracker.begin(&RequestState::default(), &QueryDescription::of_method("Findings"), "");
    world.clock.advance(SLOW_FROM);
    assert_eq!(world.list_states(), []);
    own.end("ok");
    assert_eq!(world.list_states(), []);
    let counts = world.list_series("flamelake_querier_query_seconds_count");
    assert_eq!(counts, [r#"{method="Findings",origin="server",outcome="ok"} 1"#]);
    assert!(world.list_series("flamelake_querier_tenant").is_empty());
}

#[test]
fn lists_texts_and_series_are_bounded() {
    let world = World::new();
    let selector = "é".repeat(TEXT_BYTES_MAX);
    for number in 0..metrics::TENANTS_MAX + 5 {
        let query = world.begin(&format!("t{number}"), &selector);
        world.clock.advance(SLOW_FROM);
        query.end("ok");
    }
    let slow = world.tracker.list(None);
    assert_eq!(slow.len(), SLOW_QUERIES_MAX);
    assert_eq!(slow.last().unwrap().tenant, format!("t{}", metrics::TENANTS_MAX + 4));
    assert_eq!(slow[0].selector, "é".repeat(TEXT_BYTES_MAX / 2) + "…");
    let series = world.list_series("flamelake_querier_tenant_queries_total");
    assert_eq!(series.len(), metrics::TENANTS_MAX + 1);
    assert!(series.contains(&r#"{outcome="ok",tenant="other"} 5"#.to_owned()));
}
