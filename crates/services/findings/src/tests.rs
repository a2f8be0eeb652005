//! Tests the bookkeeping with two processes on one bucket. `integration-tests/tests/it/causes/findings.rs` tests the background check with
//! real profiles.

mod incidents;

use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering};
use std::time::Duration;

use async_trait::async_trait;
use axum::Json;
use axum::http::StatusCode;
use bytes::Bytes;
use flamelake_api::roles::{
    ProfileAbsenceQuery, ProfileQueryRunner, ProfileRemovalListener as _, ProfileTotalsQuery, ProfileTotalsReader,
    QueryPriority, SeriesGroupAggregate,
};
use flamelake_catalog::{CatalogConfig, CatalogStore};
use flamelake_config::{Limits, Secret};
use flamelake_detection::finding::{Finding, FindingKind, FindingState, Release, ReleaseVerdict};
use flamelake_detection::overview::trouble::{FindServiceFn, TenantTrouble};
use flamelake_detection::watch::TimeSpan;
use flamelake_model::coverage::Coverage;
use flamelake_model::process::SampleLabelNamesByService;
use flamelake_model::query::{PartialResult, Query, Selection};
use flamelake_model::selector::Selector;
use flamelake_model::{DAY_MS, HOUR_MS, PossiblyIncompleteAnswer, StatusError, TenantId, TimeRange, TimestampMs};
use flamelake_object_storage::Bucket;
use flamelake_testkit::FakeClock;
use parking_lot::Mutex;
use prometheus::Registry;
use serde_json::Value;

use crate::document::{DocumentChange, FindingsDocument, StoredFinding, StoredRelease, finding_id};
use crate::watch::WatchState;
use crate::{FindingsConfig, FindingsService, FindingsServiceDeps, IncidentFinder};

const NOW_MS: i64 = 1_800_000_000_000;
const DAY: Duration = Duration::from_secs(24 * 3600);

/// A querier without profiles, which counts its queries.
#[derive(Default)]
struct EmptyQuerier {
    claims_profiles: AtomicBool,
    queries: AtomicUsize,
}

#[async_trait]
impl ProfileTotalsReader for EmptyQuerier {
    async fn window_totals(
        &self,
        _: ProfileTotalsQuery,
    ) -> Result<PossiblyIncompleteAnswer<Vec<SeriesGroupAggregate>>, StatusError> {
        Ok(PossiblyIncompleteAnswer::default())
    }

    async fn is_silent(&self, _: ProfileAbsenceQuery) -> bool {
        !self.claims_profiles.load(Ordering::Relaxed)
    }
}

#[async_trait]
impl ProfileQueryRunner for EmptyQuerier {
    async fn read(&self, _: &TenantId, query: Query, _: QueryPriority) -> Result<PartialResult, StatusError> {
        self.queries.fetch_add(1, Ordering::Relaxed);
        Ok(query.empty_result())
    }

    async fn read_pushes(
        &self,
        _: &TenantId,
        _: Selection,
        cell_ms: i64,
        _: QueryPriority,
    ) -> Result<(Coverage, SampleLabelNamesByService), StatusError> {
        Ok((Coverage::new(cell_ms), SampleLabelNamesByService::default()))
    }
}

/// A detector that finds what a test has prepared, and counts its searches.
#[derive(Default)]
struct ScriptedFinder {
    troubles: Mutex<BTreeMap<TenantId, TenantTrouble>>,
    searches: AtomicUsize,
    /// While a test holds this lock, no search ends.
    brake: tokio::sync::Mutex<()>,
}

#[async_trait]
impl IncidentFinder for ScriptedFinder {
    async fn search(&self, tenant: &TenantId, _: FindServiceFn<'_>) -> Result<TenantTrouble, StatusError> {
        self.searches.fetch_add(1, Ordering::Relaxed);
        let _released = self.brake.lock().await;
        Ok(self.troubles.lock().get(tenant).cloned().unwrap_or_default())
    }

    fn retain_tenants(&self, _: &dyn Fn(&TenantId) -> bool) {}
}

struct World {
    finder: Arc<ScriptedFinder>,
    bucket: Bucket,
    clock: FakeClock,
    querier: Arc<EmptyQuerier>,
    tenant: TenantId,
}

impl World {
    fn new() -> Self {
        let clock = FakeClock::at_unix_nanos(NOW_MS * 1_000_000);
        let tenant = TenantId::parse("shop").unwrap();
        Self { finder: Arc::default(), bucket: Bucket::in_memory(), clock, querier: Arc::default(), tenant }
    }

    fn start(&self, webhook_url: &str, is_owner: bool) -> FindingsService {
        self.start_with_limits(webhook_url, is_owner, Limits::default())
    }

    fn start_with_limits(&self, webhook_url: &str, is_owner: bool, limits: Limits) -> FindingsService {
        let clock = self.clock.to_shared_clock();
        let catalog = CatalogStore::new(self.bucket.clone(), clock, CatalogConfig::default(), &Registry::new());
        let finder = Arc::clone(&self.finder);
        let deps = FindingsServiceDeps {
            incidents: Arc::clone(&finder) as Arc<dyn IncidentFinder>,
            list_unflushed_tenants: Arc::new(move || {
                Box::pin(std::future::ready(finder.troubles.lock().keys().cloned().collect()))
            }),
            querier: Arc::clone(&self.querier) as Arc<dyn ProfileQueryRunner>,
            bucket: self.bucket.clone(),
            limits: Arc::new(Arc::new(limits)),
            catalog: Arc::new(catalog),
            retention_grace: 2 * DAY,
            owns: Arc::new(move |_| is_owner),
            clock: self.clock.to_shared_clock(),
            registry: Registry::new(),
        };
        FindingsService::new(
            &FindingsConfig { webhook_url: Secret::new(webhook_url), ..FindingsConfig::default() },
            deps,
        )
        .unwrap()
    }

    async fn store(&self, findings: &FindingsService, changes: &[DocumentChange]) -> FindingsDocument {
        let known = findings.store.load(&self.tenant).await.unwrap();
        findings.commit(&self.tenant, &known, changes, |_| ()).await.unwrap()
    }

    async fn has_stored(&self, text: &str) -> bool {
        let mut all = Vec::new();
        for entry in self.bucket.list("tenants/").await.unwrap() {
            all.extend(self.bucket.get(&entry.key).await.unwrap());
        }
        String::from_utf8_lossy(&all).contains(text)
    }
}

fn found(kind: FindingKind, service: &str, function: &str, seen_ms: i64) -> DocumentChange {
    let finding = Finding {
        id: finding_id(kind, service, function),
        kind,
        service: service.to_owned(),
        title: service.to_owned(),
        function: function.to_owned(),
        summary: format!("keeps more in {function}"),
        since_ms: seen_ms - HOUR_MS,
        seen_ms,
        found_ms: seen_ms,
        ..Finding::default()
    };
    DocumentChange::Found(Box::new(StoredFinding { finding, ..StoredFinding::default() }))
}

/// Starts a receiver that refuses its first request. Returns its URL and the bodies that it has accepted.
async fn start_receiver() -> (String, Arc<Mutex<Vec<Value>>>) {
    let bodies = Arc::<Mutex<Vec<Value>>>::default();
    let is_up = Arc::new(AtomicBool::new(false));
    let own = Arc::clone(&bodies);
    let receive = move |Json(body): Json<Value>| {
        let is_accepted = is_up.swap(true, Ordering::Relaxed);
        own.lock().extend(is_accepted.then_some(body));
        std::future::ready(if is_accepted { StatusCode::OK } else { StatusCode::SERVICE_UNAVAILABLE })
    };
    let listener = tokio::net::TcpListener::bind("127.0.0.1:0").await.unwrap();
    let url = format!("http://{}", listener.local_addr().unwrap());
    tokio::spawn(async move { axum::serve(listener, axum::Router::new().fallback(receive)).await });
    (url, bodies)
}

#[tokio::test]
async fn two_owners_tell_a_finding_once_and_names_stay_text() {
    let world = World::new();
    let (url, bodies) = start_receiver().await;
    let one = world.start(&url, true);
    let other = world.start(&url, true);
    let changes = [
        found(FindingKind::Leak, "cart", "<!channel>\n&", NOW_MS),
        found(FindingKind::Advice, "cart", "advised", NOW_MS),
        found(FindingKind::Leak, "cart", "imported", NOW_MS - 2 * DAY_MS),
    ];
    for _ in 0..3 {
        tokio::join!(world.store(&one, &changes), world.store(&other, &changes));
        let (first, second) = tokio::join!(one.watch_tenant(&world.tenant), other.watch_tenant(&world.tenant));
        assert_eq!([first.unwrap().findings.len(), second.unwrap().findings.len()], [3, 3]);
    }
    let texts: Vec<Value> = bodies.lock().iter().map(|body| body["text"].clone()).collect();
    assert_eq!(texts, ["Flamelake found something in tenant shop:\n• cart: keeps more in &lt;!channel&gt; &amp;"]);
}

#[tokio::test]
async fn every_alertmanager_gets_an_alert_until_it_ends() {
    let world = World::new();
    let (url, bodies) = start_receiver().await;
    let (replica, of_replica) = start_receiver().await;
    let findings = world.start(&format!("{url}/api/v2/alerts, {replica}/api/v2/alerts"), true);
    world.store(&findings, &[found(FindingKind::Outlier, "cart", "f", NOW_MS)]).await;
    // The tenant sends no profiles, but the background check keeps posting until the receiver has been notified that the alert
    // ended.
    let mut agenda = WatchState::default();
    let id = finding_id(FindingKind::Outlier, "cart", "f");
    findings.visit_owned_tenants(&mut agenda).await.unwrap();
    for round in 0..6 {
        findings.set_dismissed(&world.tenant, &id, round >= 3).await.unwrap();
        findings.visit_owned_tenants(&mut agenda).await.unwrap();
        world.clock.advance(Duration::from_secs(300));
    }
    let bodies = bodies.lock();
    assert_eq!(*bodies, *of_replica.lock());
    let alert = &bodies[0][0];
    assert_eq!(
        [&alert["labels"]["kind"], &alert["labels"]["service"], &alert["startsAt"]],
        ["outlier", "cart", "2027-01-15T08:00:00Z"]
    );
    let ends: Vec<&Value> = bodies.iter().map(|body| &body[0]["endsAt"]).collect();
    assert_eq!(ends, ["2027-01-15T09:05:00Z", "2027-01-15T09:10:00Z", "2027-01-15T08:15:00Z"]);
}

#[tokio::test]
async fn a_finding_keeps_what_people_did_and_is_news_again_only_after_a_day() {
    let world = World::new();
    let findings = world.start("", true);
    let id = finding_id(FindingKind::Leak, "cart", "f");
    let seen = |hours: i64| found(FindingKind::Leak, "cart", "f", NOW_MS + hours * HOUR_MS);
    let state = |document: FindingsDocument| {
        (document.findings[0].finding.state, (document.findings[0].finding.found_ms - NOW_MS) / HOUR_MS)
    };
    world.store(&findings, &[seen(0), DocumentChange::Gone(id.clone(), NOW_MS)]).await;
    assert_eq!(state(world.store(&findings, &[seen(-5)]).await), (FindingState::Resolved, 0));
    assert_eq!(state(world.store(&findings, &[seen(5)]).await), (FindingState::Open, 0));
    assert_eq!(
        state(world.store(&findings, &[DocumentChange::Gone(id.clone(), NOW_MS), seen(30)]).await),
        (FindingState::Open, 30)
    );
    findings.set_dismissed(&world.tenant, &id, true).await.unwrap();
    assert_eq!(
        state(world.store(&findings, &[seen(31), DocumentChange::Gone(id.clone(), NOW_MS)]).await),
        (FindingState::Dismissed, 30)
    );
    assert_eq!(findings.set_dismissed(&world.tenant, &id, false).await.unwrap().state, FindingState::Resolved);
}

#[tokio::test]
async fn a_delete_removes_names_and_voids_a_check_that_is_under_way() {
    let world = World::new();
    let findings = world.start("", true);
    let changes =
        [found(FindingKind::Leak, "cart", "secret", NOW_MS), found(FindingKind::Leak, "search", "other", NOW_MS)];
    let before = world.store(&findings, &changes).await;
    let cart = Selector::parse(r#"{service_name="cart",pod="a"}"#).unwrap();
    let always = TimeRange::since(TimestampMs(i64::MIN));
    findings.store.erase(&world.tenant, "later", &cart, TimeRange::since(TimestampMs(NOW_MS + 1))).await.unwrap();
    assert!(world.has_stored("secret").await);
    findings.store.erase(&world.tenant, "all", &cart, always).await.unwrap();
    assert!(findings.commit(&world.tenant, &before, &changes, |_| ()).await.is_err());
    assert!(!world.has_stored("secret").await && world.has_stored("other").await);
    // Applying the same delete again does not remove findings that were stored after it.
    world.store(&findings, &changes).await;
    findings.store.erase(&world.tenant, "all", &cart, always).await.unwrap();
    assert!(world.has_stored("secret").await);
    // A damaged document does not hold up a delete.
    world.bucket.put(&format!("tenants/shop/findings/{:020}.json", 99), Bytes::from("secret")).await.unwrap();
    findings.store.erase(&world.tenant, "again", &cart, always).await.unwrap();
    assert!(!world.has_stored("secret").await);
}

#[tokio::test]
async fn an_idle_tenant_gets_no_queries_but_its_findings_expire() {
    let world = World::new();
    let findings = world.start("", true);
    let stranger = world.start("", false);
    let mut agenda = WatchState::default();
    world.store(&findings, &[found(FindingKind::Leak, "cart", "secret", NOW_MS)]).await;
    // The retention is 30 days, and the grace period two more.
    for _ in 0..33 {
        assert!(world.has_stored("secret").await);
        findings.visit_owned_tenants(&mut agenda).await.unwrap();
        world.clock.advance(DAY);
    }
    findings.visit_owned_tenants(&mut agenda).await.unwrap();
    assert!(!world.has_stored("secret").await);
    world.querier.claims_profiles.store(true, Ordering::Relaxed);
    stranger.visit_owned_tenants(&mut WatchState::default()).await.unwrap();
    assert_eq!(world.querier.queries.load(Ordering::Relaxed), 0);
    world.clock.advance(Duration::from_secs(900));
    findings.visit_owned_tenants(&mut agenda).await.unwrap();
    assert_eq!(world.querier.queries.load(Ordering::Relaxed), 1);
}

#[tokio::test]
async fn a_retention_that_is_corrected_within_the_grace_period_erases_nothing() {
    let world = World::new();
    world.querier.claims_profiles.store(true, Ordering::Relaxed);
    let findings = world.start("", true);
    let since_ms = NOW_MS - 10 * DAY_MS;
    let release = Release { service: "cart".to_owned(), verdict: ReleaseVerdict::Fail, since_ms, ..Release::default() };
    let judged = DocumentChange::Judged(Box::new(StoredRelease { release, ..StoredRelease::default() }));
    world.store(&findings, &[found(FindingKind::Leak, "cart", "secret", since_ms), judged]).await;
    let id = finding_id(FindingKind::Leak, "cart", "secret");
    findings.set_dismissed(&world.tenant, &id, true).await.unwrap();

    // Each run is a new process. It returns the states of the findings and the verdicts that are shown at its end.
    let run = async |retention_days: u32, hours: u32| {
        let limits = Limits { retention_period: retention_days * DAY, ..Limits::default() };
        let findings = world.start_with_limits("", true, limits);
        let mut agenda = WatchState::default();
        for _ in 0..hours {
            findings.visit_owned_tenants(&mut agenda).await.unwrap();
            world.clock.advance(DAY / 24);
        }
        let shown = findings.load_retained(&world.tenant).await.unwrap();
        let states = Vec::from_iter(shown.findings.iter().map(|stored| stored.finding.state));
        (states, Vec::from_iter(shown.releases.iter().map(|stored| stored.release.verdict)))
    };
    // The wait begins again after each correction.
    for _ in 0..2 {
        assert_eq!(run(2, 40).await, (vec![], vec![]));
        assert_eq!(run(30, 1).await, (vec![FindingState::Dismissed], vec![ReleaseVerdict::Fail]));
    }
    // It goes on across restarts.
    for _ in 0..2 {
        assert!(world.has_stored("secret").await);
        run(2, 35).await;
    }
    assert!(!world.has_stored("cart").await);
}

#[tokio::test]
async fn mistakes_are_named() {
    let config = |url: &str, format: &str| {
        let config = FindingsConfig {
            webhook_url: Secret::new(url),
            webhook_format: format.to_owned(),
            ..FindingsConfig::default()
        };
        FindingsService::validate_config(&config).unwrap_err().to_string()
    };
    assert_eq!(
        config("hooks.example/secret", ""),
        "findings.webhook-url is not a URL: it must begin with http:// or https://"
    );
    assert!(config("", "teams").contains("slack or alertmanager"));
    let world = World::new();
    let findings = world.start("", true);
    findings.refreshing.lock().insert(world.tenant.clone());
    let error = findings.refresh(&world.tenant, None, TimeSpan::new(0, NOW_MS)).await.unwrap_err();
    assert!(error.message.contains("already running"), "{error}");
}
