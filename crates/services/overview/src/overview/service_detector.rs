//! Offers the detector of the overviews to the background check in `flamelake_findings`, which decides what is judged and when.

use std::collections::{BTreeMap, BTreeSet};
use std::hash::{BuildHasher as _, BuildHasherDefault, DefaultHasher};
use std::sync::Arc;

use flamelake_api::roles::QueryPriority;
use flamelake_detection::finding::{Finding, FindingsOverview};
use flamelake_detection::incident::RECENT;
use flamelake_detection::incident::grid::Grid;
use flamelake_detection::incident::ranking::{group_by_trouble, list_current, rank_verdicts, split_by_location};
use flamelake_detection::incident::recovery::{RECOVERY_WINDOW_MS, RecoveryTest};
use flamelake_detection::overview::Badge;
use flamelake_model::selector::Selector;
use flamelake_model::{Labels, StatusError, TenantId, TimeRange, TimestampMs, label_name};
use flamelake_query_frontend::batcher::BatcherHandle;
use flamelake_query_frontend::request::{BatchOwner, Request};
use flamelake_query_model::query::{Query, Selection, kind};
use flamelake_runtime::boxed;

use super::detection::Evaluation;
use super::history::{EvaluationPoint, choose_history};
use super::incident::write_finding;
use super::records::{Reading, Records};
use super::source::{KindProfiles, KnownKind};
use crate::Overviews;
use crate::batched::BatchedQueries;

/// One minute of one tenant.
#[derive(Debug)]
pub struct TenantMinute<'a> {
    api: &'a Overviews,
    tenant: &'a TenantId,
    until_ms: i64,
    /// All services read up to this time, so that their queries can be joined.
    now_ms: i64,
    queries: BatchedQueries,
}

/// One minute of a service that is judged together with others. Their queries wait for those of this one until it is dropped.
#[derive(Debug)]
pub struct ServiceMinute<'a> {
    minute: &'a TenantMinute<'a>,
    batcher: Arc<BatcherHandle<BatchOwner>>,
}

/// Judges one service minute by minute, and keeps what it has read.
#[derive(Debug)]
pub struct ServiceDetector {
    service: String,
    kinds: Vec<KnownKind>,
    records: Records,
}

/// What the detector has found in one service.
#[derive(Clone, Debug, Default)]
pub struct MinuteVerdicts {
    /// One verdict for each location and trouble. Within a location, the most telling one comes first.
    pub incidents: Vec<IncidentVerdict>,
    /// The harmless reason for a higher cost, if there is no incident.
    pub note: Option<Badge>,
    /// A failed query, which may have hidden a fault.
    pub failure: Option<StatusError>,
}

/// The verdict that a service has one trouble.
#[derive(Clone, Debug)]
pub struct IncidentVerdict {
    /// The figures, without an id.
    pub finding: Finding,
    /// The kind of its badge.
    pub badge: String,
    /// What would show that it is over.
    pub recovery: RecoveryTest,
}

impl<'a> TenantMinute<'a> {
    /// Begins the minute that ends at `until_ms`.
    pub fn new(api: &'a Overviews, tenant: &'a TenantId, until_ms: i64) -> Self {
        Self {
            api,
            tenant,
            until_ms,
            now_ms: api.frontend.now().0.0,
            queries: BatchedQueries::new(&api.frontend, BatchOwner::Check(tenant.clone())),
        }
    }

    /// Adds a service to the next batch.
    pub fn add_service(&'a self) -> ServiceMinute<'a> {
        ServiceMinute { minute: self, batcher: self.queries.add_handle() }
    }

    /// Runs the queries of the services that were added, until all of them are dropped.
    #[boxed]
    pub async fn serve_batch(&self) {
        self.queries.serve().await;
    }

    /// Lists the services that have sent profiles since `from_ms`, each with its profile types.
    #[boxed]
    pub async fn list_services(&self, from_ms: i64) -> Result<BTreeMap<String, BTreeSet<String>>, StatusError> {
        let request = &self.api.frontend.begin_background_request(self.tenant);
        let names = [label_name::SERVICE_NAME, label_name::PROFILE_TYPE].map(str::to_owned).to_vec();
        let query = Query::new(self.select(request, Selector::all(), from_ms), kind::LabelSets { names });
        let read = self.api.frontend.execute::<BTreeSet<Labels>>(request, query);
        let mut services = BTreeMap::<String, BTreeSet<String>>::new();
        for set in Box::pin(self.api.frontend.run_complete(request, QueryPriority::Interactive, read)).await? {
            let types = services.entry(set.value_or_empty(label_name::SERVICE_NAME).to_owned()).or_default();
            types.extend(set.get(label_name::PROFILE_TYPE).map(str::to_owned));
        }
        Ok(services)
    }

    fn select(&self, request: &Request, selector: Selector, from_ms: i64) -> Selection {
        let all = Selection { profile_type: None, selector, range: TimeRange::since(TimestampMs(from_ms)) };
        self.api.move_range(request, &all, from_ms, self.now_ms)
    }

    fn select_service(&self, request: &Request, service: &str) -> Selection {
        let selector = Selector::all().with_equal(label_name::SERVICE_NAME, service);
        self.select(request, selector, choose_history(self.until_ms).from_ms)
    }
}

impl ServiceMinute<'_> {
    fn begin_request(&self) -> Request {
        let TenantMinute { api, tenant, .. } = self.minute;
        Request { batcher: Some(Arc::clone(&self.batcher)), ..api.frontend.begin_background_request(tenant) }
    }
}

impl ServiceDetector {
    /// Creates a detector that has read nothing yet.
    pub fn new(service: &str) -> Self {
        let seed = BuildHasherDefault::<DefaultHasher>::default().hash_one(service) as u32;
        Self { service: service.to_owned(), kinds: Vec::new(), records: Records::with_seed(seed) }
    }

    /// Whether it knows no profiles of its service, or not all of their labels.
    pub fn needs_full_read(&self) -> bool {
        self.kinds.is_empty() || self.records.has_new_label()
    }

    /// Returns the size of what it has read.
    pub fn memory_bytes(&self) -> usize {
        self.records.memory_bytes()
    }

    /// Judges a minute.
    #[boxed]
    pub async fn judge<'a>(
        &'a mut self,
        own: &'a ServiceMinute<'a>,
        known: &'a FindingsOverview,
        reading: Reading,
    ) -> Result<MinuteVerdicts, StatusError> {
        let TenantMinute { api, until_ms, .. } = *own.minute;
        let request = &own.begin_request();
        let selection = own.minute.select_service(request, &self.service);
        if reading == Reading::Full {
            let sources = Box::pin(api.list_overview_sources(request, &selection)).await?;
            self.kinds = sources.kinds.into_iter().map(KindProfiles::into_known).collect();
        }
        let kinds: Vec<_> = self.kinds.iter().map(|kind| kind.open(api, request, &selection)).collect();
        self.records.begin_evaluation(reading);
        let listening_since_ms = known.listening_since_ms;
        let evaluation =
            Evaluation { kinds: &kinds, records: &self.records, until_ms, lasting: RECENT, listening_since_ms };
        Box::pin(write_verdicts(&self.service, evaluation, known)).await
    }

    /// Reads the costs that a `test` needs. Returns `None` if the service no longer has that kind of measurement.
    #[boxed]
    pub async fn read_for_recovery<'a>(
        &'a self,
        own: &'a ServiceMinute<'a>,
        test: &'a RecoveryTest,
    ) -> Result<Option<Grid>, StatusError> {
        let TenantMinute { api, until_ms, .. } = *own.minute;
        let request = &own.begin_request();
        let selection = own.minute.select_service(request, &self.service);
        let kinds: Vec<_> = self.kinds.iter().map(|kind| kind.open(api, request, &selection)).collect();
        let Some(kind) = kinds.iter().find(|it| it.kind.name == test.measurement) else { return Ok(None) };
        let moment = EvaluationPoint { until_ms, records: &Records::default() };
        let span = TimeRange::half_open(until_ms - RECOVERY_WINDOW_MS, until_ms);
        let Some(grid) = Box::pin(kind.read_grid(moment, span)).await? else { return Ok(None) };
        Box::pin(kind.add_functions(moment, grid, &test.function.clone().into_iter().collect::<BTreeSet<_>>()))
            .await
            .map(Some)
    }
}

async fn write_verdicts(
    service: &str,
    evaluation: Evaluation<'_, '_>,
    known: &FindingsOverview,
) -> Result<MinuteVerdicts, StatusError> {
    let found = Box::pin(evaluation.detect(&|_| true)).await?;
    let mut incidents = Vec::new();
    let mut note = None;
    for verdicts in split_by_location(found.verdicts) {
        let ranked = rank_verdicts(verdicts, &known.newest_releases);
        let current = list_current(&ranked, &known.findings);
        for group in group_by_trouble(&current) {
            let badge = Badge::from_trouble(service, &group);
            let finding = Box::pin(write_finding(evaluation.kinds, &badge, group[0])).await?;
            // The sentences state a duration, so they are written whenever the stored finding is read.
            let figures = group.iter().take(2).map(|verdict| verdict.to_figures()).collect();
            let enclosing = group[0].cause.enclosing.clone();
            let finding = Finding { summary: String::new(), figures, enclosing, ..finding };
            incidents.push(IncidentVerdict { finding, badge: badge.kind, recovery: RecoveryTest::new(group[0]) });
        }
        note = note.or_else(|| current.first().map(|first| Badge::from_trouble(service, &[first])));
    }
    let note = note.filter(|_| incidents.is_empty());
    Ok(MinuteVerdicts { incidents, note, failure: found.failure })
}
