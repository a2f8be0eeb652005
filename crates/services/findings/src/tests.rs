//! Tests the bookkeeping with two processes on one bucket. `integration-tests/tests/it/causes/findings.rs` tests the background check with
//! real profiles.

mod receiver;
mod life;
mod incidents;
mod sharing;
mod sending;
mod own_receivers;
mod harm;
mod alerts;
mod pages;
mod writer;
mod history;
mod upgrade;
mod model;

use std::collections::{BTreeMap, BTreeSet};
use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering};
use std::sync::{Arc, Weak};
use std::time::Duration;

use async_trait::async_trait;
use bytes::Bytes;
use flamelake_api::roles::broadcast::{ClusterBroadcastHandler as _, ClusterBroadcastTopic, ClusterBroadcaster};
use flamelake_api::roles::{
    DeletedProfiles, ProfileAbsenceQuery, ProfileQueryRunner, ProfileRemovalListener as _, ProfileTotalsQuery,
    ProfileTotalsReader, QueryPriority, SeriesGroupAggregate,
};
use flamelake_catalog::{CatalogConfig, CatalogStore};
use flamelake_config::{ConfigValueType, Limits, Secret};
use flamelake_detection::finding::{
    Dismissal, Ending, Finding, FindingKind, FindingState, Release, ReleaseVerdict, TroubleKind,
};
use flamelake_detection::incident::changes::{Change, ChangeRanking, ChangeWindow};
use flamelake_detection::overview::ProfileQueryDescription;
use flamelake_model::process::SampleLabelNamesByService;
use flamelake_model::selector::Selector;
use flamelake_model::{
    DAY_MS, HOUR_MS, Labels, MINUTE_MS, PossiblyIncompleteAnswer, StatusError, TenantId, TimeRange, TimestampMs,
};
use flamelake_object_storage::faulty::{FaultyStore, StorageFaults};
use flamelake_object_storage::{Bucket, BucketDependencies, RetryPolicy};
use flamelake_query_model::coverage::Coverage;
use flamelake_query_model::query::{PartialResult, Query, Selection};
use flamelake_testkit::FakeClock;
use flamelake_wire::pushes::Arrivals;
use futures::future::join_all;
use parking_lot::Mutex;
use prometheus::Registry;
use serde_json::Value;

use self::receiver::{ALERTS, Mood, TestReceiver};
use crate::service::check::minute::{CheckMinute, MinuteTask, TenantCheckState, TenantVerdicts};
use crate::service::check::round_schedule::WatchState;
use crate::service::keep::change::CheckSummary;
use crate::service::keep::document::{FindingsDocument, StoredRelease, finding_id};
use crate::service::keep::fault::{DetectorState, Fault};
use crate::service::keep::verdict::Verdict;
use crate::service::serve::answers::FindingFilter;
use crate::{FindingsConfig, FindingsPeers, FindingsService, FindingsServiceDeps, MinuteCheck, PeerHandler};

const NOW_MS: i64 = 1_800_000_000_000;
const DAY: Duration = Duration::from_secs(24 * 3600);
const MINUTE: Duration = Duration::from_secs(60);
const EVERYTHING: FindingFilter<'static> =
    FindingFilter { state: None, kind: None, service: None, id: None, key: None, active: None, limit: 1000 };

/// A querier without profiles, which counts its queries.
#[derive(Default)]
struct EmptyQuerier {
    claims_profiles: AtomicBool,
    queries: AtomicUsize,
    label_sets: Mutex<BTreeSet<Labels>>,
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
        Ok(match query.empty_result() {
            PartialResult::LabelSets(_) => PartialResult::LabelSets(self.label_sets.lock().clone()),
            empty => empty,
        })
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

/// A check that finds what a test has prepared, and sees the recovery of all other incidents.
#[derive(Debug, Default)]
struct ScriptedFinder {
    troubles: Mutex<BTreeMap<TenantId, Vec<Fault>>>,
    is_failing: AtomicBool,
    is_stalled: AtomicBool,
    searches: AtomicUsize,
    rankings: AtomicUsize,
    /// While a test holds this lock, no check of the tenant `shop` ends.
    brake: tokio::sync::Mutex<()>,
}

#[async_trait]
impl CheckMinute for ScriptedFinder {
    /// Each fault of the service is a change.
    async fn rank_changes(
        &self,
        tenant: &TenantId,
        selector: &str,
        window: ChangeWindow,
    ) -> Result<ChangeRanking, StatusError> {
        self.rankings.fetch_add(1, Ordering::Relaxed);
        if self.is_failing.load(Ordering::Relaxed) {
            return Err(StatusError::unavailable("down"));
        }
        let to_change = |Fault { finding, .. }: Fault| Change {
            title: "CPU".to_owned(),
            unit: "cores".to_owned(),
            now: 1.0,
            path: vec!["main.handle".to_owned(), finding.function.clone()],
            since_ms: Some(finding.since_ms),
            to: ProfileQueryDescription {
                service: finding.service,
                baseline_from_ms: Some(window.since_ms - 600_000),
                baseline_until_ms: Some(window.since_ms),
                until_ms: window.until_ms,
                ..ProfileQueryDescription::default()
            },
            function: finding.function,
            ..Change::default()
        };
        let faults = self.troubles.lock().get(tenant).cloned().unwrap_or_default();
        let own = faults.into_iter().filter(|fault| selector.contains(&format!("{:?}", fault.finding.service)));
        let ChangeWindow { since_ms, until_ms } = window;
        let compared = vec!["CPU".to_owned()];
        Ok(ChangeRanking {
            since_ms,
            until_ms,
            compared,
            changes: own.map(to_change).collect(),
            ..ChangeRanking::default()
        })
    }

    async fn check(&self, task: MinuteTask<'_>, _: &mut TenantCheckState) -> Result<TenantVerdicts, StatusError> {
        self.searches.fetch_add(1, Ordering::Relaxed);
        let faults = self.troubles.lock().get(task.tenant).cloned().unwrap_or_default();
        if task.tenant.as_str() == "shop" {
            drop(self.brake.lock().await);
        }
        let is_stalled = self.is_stalled.load(Ordering::Relaxed);
        let mut found = TenantVerdicts { services: 300, is_stalled, ..TenantVerdicts::default() };
        if self.is_failing.load(Ordering::Relaxed) {
            found.failures.insert("cart".to_owned(), "down".to_owned());
            return Ok(found);
        }
        found.verdicts.extend(faults.into_iter().map(|fault| Verdict::Fault(Box::new(fault))));
        found.verdicts.extend(task.known.list_incidents().map(|it| Verdict::recovered(&it.finding, task.until_ms)));
        Ok(found)
    }
}

/// The ring of a test. It has each process that checks, until that is dropped.
#[derive(Default)]
struct Queriers {
    members: Mutex<Vec<(String, Weak<PeerHandler>)>>,
    /// The owner of all tenants, as each member that was started by its name sees it.
    owners: Mutex<BTreeMap<String, String>>,
    has_previous_release: AtomicBool,
}

impl Queriers {
    /// Makes all members see the same owner.
    fn hand_over(&self, owner: &str) {
        for seen in self.owners.lock().values_mut() {
            owner.clone_into(seen);
        }
    }
}

/// One querier's view of the ring.
struct Member {
    name: String,
    queriers: Arc<Queriers>,
}

impl Member {
    fn find_other_owner(&self) -> Option<String> {
        self.queriers.owners.lock().get(&self.name).filter(|owner| **owner != self.name).cloned()
    }
}

#[async_trait]
impl FindingsPeers for Member {
    fn own_name(&self) -> &str {
        &self.name
    }

    async fn ask_owner(&self, _: &TenantId, request: Vec<u8>) -> Option<Result<Vec<u8>, StatusError>> {
        let owner = self.find_other_owner()?;
        let members = self.queriers.members.lock().clone();
        Some(match members.iter().filter(|(name, _)| *name == owner).find_map(|(_, handler)| handler.upgrade()) {
            Some(handler) => handler.answer(&request).await,
            None => Err(StatusError::unavailable("the owner is down")),
        })
    }

    fn has_previous_member(&self) -> bool {
        self.queriers.has_previous_release.load(Ordering::Relaxed)
    }

    fn has_previous_querier(&self) -> bool {
        self.has_previous_member()
    }
}

#[async_trait]
impl ClusterBroadcaster for Queriers {
    async fn ask_in_json(
        &self,
        _: ClusterBroadcastTopic,
        request: Vec<u8>,
    ) -> Vec<(String, Result<Vec<u8>, StatusError>)> {
        let members = self.members.lock().clone();
        let mut answers = Vec::new();
        for (number, member) in members.iter().enumerate().filter_map(|(number, it)| Some((number, it.1.upgrade()?))) {
            answers.push((number.to_string(), member.answer(&request).await));
        }
        answers
    }
}

struct World {
    queriers: Arc<Queriers>,
    finder: Arc<ScriptedFinder>,
    bucket: Bucket,
    faults: StorageFaults,
    /// Has the counts of the requests to the bucket.
    bucket_metrics: Registry,
    clock: FakeClock,
    querier: Arc<EmptyQuerier>,
    tenant: TenantId,
}

impl World {
    fn new() -> Self {
        let clock = FakeClock::at_unix_nanos(NOW_MS * 1_000_000);
        let tenant = TenantId::parse("shop").unwrap();
        let faults = StorageFaults::default();
        let bucket_metrics = Registry::new();
        let store = FaultyStore::new(Arc::new(object_store::memory::InMemory::new()), faults.clone());
        let bucket = Bucket::from_store(
            Arc::new(store),
            RetryPolicy::single_attempt(),
            BucketDependencies { registry: bucket_metrics.clone(), ..BucketDependencies::default() },
        );
        Self {
            queriers: Arc::default(),
            bucket_metrics,
            finder: Arc::default(),
            bucket,
            faults,
            clock,
            querier: Arc::default(),
            tenant,
        }
    }

    fn start(&self, webhook_url: &str, is_owner: bool) -> FindingsService {
        self.start_with_limits(webhook_url, is_owner, Limits::default())
    }

    fn start_with_limits(&self, webhook_url: &str, is_owner: bool, limits: Limits) -> FindingsService {
        self.start_as("querier", webhook_url, is_owner, limits)
    }

    /// Starts one of several queriers. The first one is the owner.
    fn start_member(&self, name: &str, webhook_url: &str) -> FindingsService {
        let mut owners = self.queriers.owners.lock();
        let owner = owners.values().next().cloned().unwrap_or_else(|| name.to_owned());
        owners.entry(name.to_owned()).or_insert(owner);
        drop(owners);
        self.start_as(name, webhook_url, true, asking_for_incidents())
    }

    fn start_as(&self, name: &str, webhook_url: &str, is_owner: bool, limits: Limits) -> FindingsService {
        let member = Arc::new(Member { name: name.to_owned(), queriers: Arc::clone(&self.queriers) });
        let clock = self.clock.to_shared_clock();
        let catalog = CatalogStore::new(self.bucket.clone(), clock, CatalogConfig::default(), &Registry::new());
        let finder = Arc::clone(&self.finder);
        let deps = FindingsServiceDeps {
            incidents: MinuteCheck(Arc::clone(&finder) as Arc<dyn CheckMinute>),
            list_unflushed_tenants: Arc::new(move || {
                Box::pin(std::future::ready(finder.troubles.lock().keys().cloned().collect()))
            }),
            read_arrivals: Arc::new(|_| Box::pin(std::future::ready(Arrivals::default()))),
            querier: Arc::clone(&self.querier) as Arc<dyn ProfileQueryRunner>,
            bucket: self.bucket.clone(),
            limits: Arc::new(Arc::new(limits)),
            catalog: Arc::new(catalog),
            retention_grace: 2 * DAY,
            has_tenants: true,
            peers: Arc::clone(&member) as _,
            owns: Arc::new(move |_| is_owner && member.find_other_owner().is_none()),
            is_active: Arc::new(move |_| is_owner),
            owns_service: Arc::new(move |_, _| is_owner),
            members: Arc::clone(&self.queriers) as _,
            clock: self.clock.to_shared_clock(),
            registry: Registry::new(),
        };
        let config = FindingsConfig { webhook_url: Secret::new(webhook_url), ..FindingsConfig::default() };
        let findings = FindingsService::new(&config, deps).unwrap();
        let handler = Arc::downgrade(findings.peer_handler().unwrap());
        self.queriers.members.lock().extend(is_owner.then(|| (name.to_owned(), handler)));
        findings
    }

    async fn store(&self, findings: &FindingsService, changes: &[Verdict]) -> FindingsDocument {
        let known = findings.store.load(&self.tenant).await.unwrap();
        findings.commit(&self.tenant, &known, changes, CheckSummary::default()).await.unwrap();
        findings.store.load(&self.tenant).await.unwrap()
    }

    async fn has_stored(&self, text: &str) -> bool {
        let mut all = Vec::new();
        for entry in self.bucket.list("tenants/").await.unwrap() {
            all.extend(self.bucket.get(&entry.key).await.unwrap());
        }
        String::from_utf8_lossy(&all).contains(text)
    }
}

fn found(kind: FindingKind, service: &str, function: &str, seen_ms: i64) -> Verdict {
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
    Verdict::fault(finding)
}

/// Returns a rise in `function`, or a silence if that is empty.
fn incident(service: &str, function: &str, since_ms: i64, seen_ms: i64) -> Fault {
    let finding = Finding {
        kind: FindingKind::Incident,
        trouble: if function.is_empty() { TroubleKind::Silence } else { TroubleKind::Cost },
        service: service.to_owned(),
        title: service.to_owned(),
        function: function.to_owned(),
        change: "CPU 1 → 2 cores".to_owned(),
        summary: "It rose.".to_owned(),
        amount: 1.0,
        pods: 1,
        since_ms,
        is_onset_known: true,
        seen_ms,
        found_ms: seen_ms,
        ..Finding::default()
    };
    let badge = if function.is_empty() { "silence" } else { "rise" }.to_owned();
    Fault { finding, detector_state: DetectorState { badge, ..DetectorState::default() } }
}

/// Returns a delete whose selector could match any service, and which has removed rows of one.
fn delete_from(id: &str, service: &str) -> DeletedProfiles {
    DeletedProfiles {
        id: id.to_owned(),
        selector: Selector::parse(r#"{customer="acme"}"#).unwrap(),
        range: TimeRange::since(TimestampMs(i64::MIN)),
        services: Some([DeletedProfiles::hash_service(service)].into()),
    }
}

/// Runs a round of each queue that is due.
async fn send(findings: &FindingsService) {
    while let Some(tenant) = findings.rankings.take_due(&BTreeSet::new(), findings.now_ms()) {
        findings.rank_due_firings(&tenant).await;
    }
    join_all(findings.begin_rounds()).await;
}

fn for_good() -> Dismissal {
    Dismissal { for_good: true, ..Dismissal::default() }
}

fn with_receivers(yaml: &str) -> Limits {
    Limits { findings_receivers: ConfigValueType::from_text(yaml).unwrap(), ..Limits::default() }
}

fn asking_for_incidents() -> Limits {
    Limits { findings_notify_incidents: true, ..Limits::default() }
}

#[tokio::test]
async fn two_owners_tell_a_finding_once_and_names_stay_text() {
    let world = World::new();
    let chat = TestReceiver::start().await;
    chat.set(Mood::Down);
    let [one, other] = ["one", "other"].map(|name| world.start_as(name, &chat.url, true, Limits::default()));
    let changes = [
        found(FindingKind::Leak, "cart", "<!channel>\n& @all [a](b)", NOW_MS),
        found(FindingKind::Advice, "cart", "advised", NOW_MS),
        found(FindingKind::Leak, "cart", "imported", NOW_MS - 2 * DAY_MS),
    ];
    for _ in 0..3 {
        tokio::join!(world.store(&one, &changes), world.store(&other, &changes));
        let (first, second) = tokio::join!(one.watch_tenant(&world.tenant), other.watch_tenant(&world.tenant));
        assert_eq!([first.unwrap().findings.len(), second.unwrap().findings.len()], [3, 3]);
        world.clock.advance(MINUTE);
        tokio::join!(send(&one), send(&other));
        chat.set(Mood::Up);
    }
    assert_eq!(
        chat.list_messages(),
        [
            "Flamelake found something in tenant shop:\n• cart: keeps more in &lt;!channel&gt; &amp; @\u{200b}all [a]\u{200b}(b)"
        ]
    );
}

#[tokio::test]
async fn every_alertmanager_gets_an_alert_until_it_ends() {
    let world = World::new();
    let replicas = [TestReceiver::start().await, TestReceiver::start().await];
    let urls = format!("{}{ALERTS}, {}{ALERTS}", replicas[0].url, replicas[1].url);
    world.store(&world.start("", false), &[found(FindingKind::Outlier, "cart", "f", NOW_MS)]).await;
    // The tenant sends no profiles, and another querier has stored the finding.
    let findings = world.start(&urls, true);
    findings.visit_owned_tenants(&mut WatchState::default()).await.unwrap();
    for round in 0..9 {
        if round == 2 {
            let id = finding_id(FindingKind::Outlier, "cart", "f");
            world.start("", false).dismiss(&world.tenant, &id, &Dismissal::default()).await.unwrap();
        }
        send(&findings).await;
        world.clock.advance(5 * MINUTE);
    }
    let bodies = replicas[0].list_bodies();
    assert_eq!(bodies, replicas[1].list_bodies());
    let alert = &bodies[0][0];
    assert_eq!(
        [&alert["labels"]["kind"], &alert["labels"]["service"], &alert["startsAt"]],
        ["outlier", "cart", "2027-01-15T08:00:00Z"]
    );
    let ends: Vec<&Value> = bodies.iter().map(|body| &body[0]["endsAt"]).collect();
    assert_eq!(ends[..2], ["2027-01-15T09:00:00Z", "2027-01-15T09:05:00Z"]);
    assert_eq!(ends[2..], ["2027-01-15T08:10:00Z"; 4]);
}

#[tokio::test]
async fn a_leak_that_returns_is_a_new_episode_and_keeps_a_dismissal_for_good() {
    let world = World::new();
    let findings = world.start("", true);
    let key = finding_id(FindingKind::Leak, "cart", "f");
    let seen = |hours: i64| found(FindingKind::Leak, "cart", "f", NOW_MS + hours * HOUR_MS);
    let store = async |verdict: Verdict| {
        let all = world.store(&findings, &[verdict]).await.findings;
        (all.iter().map(|stored| stored.finding.clone()).max_by_key(|it| it.seen_ms).unwrap(), all.len())
    };
    let over = |finding: &Finding, hours: i64| Verdict::recovered(finding, NOW_MS + hours * HOUR_MS);
    let (first, _) = store(seen(0)).await;
    store(over(&first, 0)).await;
    let (newest, count) = store(seen(-5)).await;
    assert_eq!((newest.state, count), (FindingState::Resolved, 1));

    let (second, count) = store(seen(5)).await;
    assert_eq!(
        (second.state, second.found_ms, &second.key, count),
        (FindingState::Open, NOW_MS + 5 * HOUR_MS, &key, 2)
    );
    findings.dismiss(&world.tenant, &second.id, &for_good()).await.unwrap();
    store(over(&second, 5)).await;
    let (third, count) = store(seen(30)).await;
    assert_eq!((third.state, count), (FindingState::Dismissed, 3));
    assert_eq!(store(over(&third, 31)).await.0.state, FindingState::Dismissed);
    assert_eq!(findings.restore(&world.tenant, &third.id, "").await.unwrap().state, FindingState::Resolved);
}

#[tokio::test]
async fn a_delete_removes_names_and_voids_a_check_that_is_under_way() {
    let world = World::new();
    let findings = world.start("", true);
    let changes =
        [found(FindingKind::Leak, "cart", "secret", NOW_MS), found(FindingKind::Leak, "search", "other", NOW_MS)];
    let before = world.store(&findings, &changes).await;
    let later = DeletedProfiles { range: TimeRange::since(TimestampMs(NOW_MS + 1)), ..delete_from("later", "cart") };
    findings.store.erase(&world.tenant, &later).await.unwrap();
    assert!(world.has_stored("secret").await);
    findings.store.erase(&world.tenant, &delete_from("all", "cart")).await.unwrap();
    assert!(findings.commit(&world.tenant, &before, &changes, CheckSummary::default()).await.is_err());
    assert!(!world.has_stored("secret").await && world.has_stored("other").await);
    // Applying the same delete again does not remove findings that were stored after it.
    world.store(&findings, &changes).await;
    findings.store.erase(&world.tenant, &delete_from("all", "cart")).await.unwrap();
    assert!(world.has_stored("secret").await);
    // A damaged document does not hold up a delete.
    world.bucket.put(&format!("tenants/shop/findings/{:020}.json", 99), Bytes::from("secret")).await.unwrap();
    findings.store.erase(&world.tenant, &delete_from("again", "cart")).await.unwrap();
    assert!(!world.has_stored("secret").await);
}

#[tokio::test]
async fn an_idle_tenant_gets_no_queries_but_its_findings_expire() {
    let world = World::new();
    let findings = world.start("", true);
    let stranger = world.start("", false);
    let mut schedule = WatchState::default();
    world.store(&findings, &[found(FindingKind::Leak, "cart", "secret", NOW_MS)]).await;
    // The retention is 30 days, and the grace period two more.
    for _ in 0..33 {
        assert!(world.has_stored("secret").await);
        findings.visit_owned_tenants(&mut schedule).await.unwrap();
        world.clock.advance(DAY);
    }
    findings.visit_owned_tenants(&mut schedule).await.unwrap();
    assert!(!world.has_stored("secret").await);
    world.querier.claims_profiles.store(true, Ordering::Relaxed);
    stranger.visit_owned_tenants(&mut WatchState::default()).await.unwrap();
    assert_eq!(world.querier.queries.load(Ordering::Relaxed), 0);
    world.clock.advance(Duration::from_secs(900));
    findings.visit_owned_tenants(&mut schedule).await.unwrap();
    assert_eq!(world.querier.queries.load(Ordering::Relaxed), 1);
}

#[tokio::test]
async fn a_retention_that_is_corrected_within_the_grace_period_erases_nothing() {
    let world = World::new();
    world.querier.claims_profiles.store(true, Ordering::Relaxed);
    let findings = world.start("", true);
    let since_ms = NOW_MS - 10 * DAY_MS;
    let release = Release { service: "cart".to_owned(), verdict: ReleaseVerdict::Fail, since_ms, ..Release::default() };
    let judged = Verdict::Release(Box::new(StoredRelease { release, ..StoredRelease::default() }));
    world.store(&findings, &[found(FindingKind::Leak, "cart", "secret", since_ms), judged]).await;
    let id = finding_id(FindingKind::Leak, "cart", "secret");
    findings.dismiss(&world.tenant, &id, &for_good()).await.unwrap();

    // Each run is a new process. It returns the states of the findings and the verdicts that are shown at its end.
    let run = async |retention_days: u32, hours: u32| {
        let limits = Limits { retention_period: retention_days * DAY, ..Limits::default() };
        let findings = world.start_with_limits("", true, limits);
        let mut schedule = WatchState::default();
        for _ in 0..hours {
            findings.visit_owned_tenants(&mut schedule).await.unwrap();
            world.clock.advance(DAY / 24);
        }
        let shown = findings.load_retained(&world.tenant).await.unwrap();
        let states: Vec<_> = shown.findings.iter().map(|stored| stored.finding.state).collect();
        (states, shown.releases.iter().map(|stored| stored.release.verdict).collect::<Vec<_>>())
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
    let error = findings.refresh(&world.tenant, None, TimeRange::half_open(0, NOW_MS)).await.unwrap_err();
    assert!(error.message.contains("already running"), "{error}");
}
