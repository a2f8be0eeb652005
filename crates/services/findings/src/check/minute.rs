//! Runs the detector for every service of a tenant, for the check that finds incidents each minute (docs/design/findings.md#incidents).
//!
//! The search keeps the records of each service in memory. They are only a cache: a service that does not fit is read in full each time.
//! An incident must be found within minutes, so the queries do not wait for the querier to become idle.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use flamelake_api::roles::QueryPriority;
use flamelake_detection::incident::{RECENT, YOUNG};
use flamelake_detection::overview::trouble::{FindServiceFn, KnownService, ServiceTrouble, TenantTrouble};
use flamelake_model::query::{Query, Selection, kind};
use flamelake_model::selector::Selector;
use flamelake_model::{
    DAY_MS, Labels, MINUTE_MS, StatusError, TenantId, TenantLife, TimeRange, TimestampMs, label_name,
};
use flamelake_runtime::boxed;
use futures::{StreamExt as _, stream};
use parking_lot::Mutex;
use tokio::sync::{OwnedSemaphorePermit, Semaphore};

use super::detection::Look;
use super::history::choose_history;
use super::incident::describe_trouble;
use super::records::{LOOKS_PER_FULL_READ, Records};
use super::source::{KindProfiles, KnownKind};
use crate::QueryApi;
use crate::request::Request;

/// Maximum number of services that are checked concurrently. Each takes one turn in its tenant's queue.
const SERVICES_AT_ONCE: usize = 2;
/// The memory of a service besides its records.
const SERVICE_BYTES: usize = 4 << 10;

/// The profile types that each service has sent.
type TypesByService = BTreeMap<String, BTreeSet<String>>;

/// What is kept from the previous check of a service.
#[derive(Debug, Default)]
struct ServiceMemory {
    kinds: Vec<KnownKind>,
    /// The types that the service was sending when `kinds` were listed. A new one can be the first sign of an incident.
    types: BTreeSet<String>,
    records: Records,
    /// The share of the search's memory. `None` if the service has none, and is not kept.
    bytes: Option<OwnedSemaphorePermit>,
}

#[derive(Debug, Default)]
struct TenantMemory {
    rounds: u64,
    services: BTreeMap<String, ServiceMemory>,
    /// The services that have sent anything since the day before. They are checked even if they send nothing now.
    names: BTreeSet<String>,
    /// The end of the minute for which `names` were last listed in full.
    listed_ms: i64,
}

/// Finds the incidents of all services. Only one task may call it at a time.
#[derive(Debug)]
pub struct IncidentSearch {
    api: QueryApi,
    tenants: Mutex<BTreeMap<TenantLife, TenantMemory>>,
    /// Has one permit for each byte that is left for records.
    free_bytes: Arc<Semaphore>,
}

/// One search of one tenant.
struct Round<'a> {
    api: &'a QueryApi,
    tenant: &'a TenantId,
    until_ms: i64,
    free_bytes: &'a Arc<Semaphore>,
}

/// The check of one service in a round.
struct Check {
    service: String,
    known: KnownService,
    types: BTreeSet<String>,
    memory: ServiceMemory,
    is_full_read: bool,
}

impl IncidentSearch {
    /// Creates a search whose records may take `bytes_max`.
    pub fn new(api: QueryApi, bytes_max: usize) -> Self {
        Self {
            api,
            tenants: Mutex::default(),
            free_bytes: Arc::new(Semaphore::new(bytes_max.min(Semaphore::MAX_PERMITS))),
        }
    }

    /// Frees the memory of the tenants that `keep` refuses.
    pub fn retain_tenants(&self, keep: &dyn Fn(&TenantId) -> bool) {
        self.tenants.lock().retain(|life, _| keep(&life.tenant));
    }

    /// Judges the last whole minute of each service.
    #[boxed]
    pub async fn search<'a>(
        &'a self,
        tenant: &'a TenantId,
        find: FindServiceFn<'a>,
    ) -> Result<TenantTrouble, StatusError> {
        let life = self.api.list_tenant_lives(&self.api.begin_own_request(tenant)).remove(0);
        let until_ms = choose_history(self.api.now().0.0).until_ms;
        let listed_ms = self.tenants.lock().get(&life).map_or(0, |memory| memory.listed_ms);
        let is_list_old = (until_ms - listed_ms).abs() >= LOOKS_PER_FULL_READ as i64 * MINUTE_MS;
        let round = Round { api: &self.api, tenant, until_ms, free_bytes: &self.free_bytes };
        let mut services = round.list_services(until_ms - YOUNG as i64 * MINUTE_MS).await?;
        let is_mute = round.list_services(until_ms - (RECENT - 1) as i64 * MINUTE_MS).await?.is_empty();
        let since_yesterday = match is_list_old {
            true => Some(round.list_services(choose_history(until_ms).from_ms - DAY_MS).await?),
            false => None,
        };

        let mut memory = self.tenants.lock().remove(&life).unwrap_or_default();
        for service in since_yesterday.map_or(memory.names, |services| services.into_keys().collect()) {
            services.entry(service).or_default();
        }
        memory.names = services.keys().cloned().collect();
        memory.listed_ms = if is_list_old { until_ms } else { listed_ms };
        let mut old = std::mem::take(&mut memory.services);
        let mut checks = Vec::new();
        for (place, (service, types)) in (0..).zip(services) {
            let Some(known) = find(&service) else { continue };
            // The services take turns, so that each round has a part of the full reads.
            let is_full_read = (memory.rounds + place).is_multiple_of(LOOKS_PER_FULL_READ);
            checks.push(Check {
                memory: old.remove(&service).unwrap_or_default(),
                service,
                known,
                types,
                is_full_read,
            });
        }
        drop(old);

        let mut found = TenantTrouble { until_ms, services: checks.len(), is_mute, ..TenantTrouble::default() };
        let runs = Vec::from_iter(checks.into_iter().map(|check| round.run(check)));
        let mut results = stream::iter(runs).buffered(SERVICES_AT_ONCE);
        while let Some((check, result)) = results.next().await {
            match result {
                Ok(trouble) => found.troubles.extend(trouble),
                Err(error) => _ = found.failures.insert(check.service.clone(), error.message),
            }
            if check.memory.bytes.is_some() {
                memory.services.insert(check.service, check.memory);
            }
        }
        memory.rounds += 1;
        self.tenants.lock().insert(life, memory);
        Ok(found)
    }
}

impl Round<'_> {
    fn select(&self, request: &Request, selector: Selector, from_ms: i64) -> Selection {
        let all = Selection { profile_type: None, selector, range: TimeRange::since(TimestampMs(from_ms)) };
        self.api.move_range(request, &all, from_ms, self.api.now().0.0)
    }

    async fn list_services(&self, from_ms: i64) -> Result<TypesByService, StatusError> {
        let request = &self.api.begin_own_request(self.tenant);
        let names = [label_name::SERVICE_NAME, label_name::PROFILE_TYPE].map(str::to_owned).to_vec();
        let query = Query::new(self.select(request, Selector::all(), from_ms), kind::LabelSets { names });
        let read = self.api.execute::<BTreeSet<Labels>>(request, query);
        let mut services = TypesByService::new();
        for set in Box::pin(self.api.run_complete(request, QueryPriority::Interactive, read)).await? {
            let types = services.entry(set.value_or_empty(label_name::SERVICE_NAME).to_owned()).or_default();
            types.extend(set.get(label_name::PROFILE_TYPE).map(str::to_owned));
        }
        Ok(services)
    }

    async fn run(&self, mut check: Check) -> (Check, Result<Option<ServiceTrouble>, StatusError>) {
        let request = &self.api.begin_own_request(self.tenant);
        let judge = Box::pin(self.judge(request, &mut check));
        let result = Box::pin(self.api.run_complete(request, QueryPriority::Interactive, judge)).await;

        let memory = &mut check.memory;
        memory.bytes = None;
        let bytes = u32::try_from(SERVICE_BYTES + memory.records.memory_bytes()).ok();
        memory.bytes = bytes.and_then(|bytes| Arc::clone(self.free_bytes).try_acquire_many_owned(bytes).ok());
        // Records that were read while some data was missing must not be used again.
        if result.is_err() || memory.bytes.is_none() {
            *memory = ServiceMemory::default();
        }
        (check, result)
    }

    /// New trouble is confirmed by a full read, so that the cache cannot cause a false alarm.
    async fn judge(&self, request: &Request, check: &mut Check) -> Result<Option<ServiceTrouble>, StatusError> {
        check.is_full_read |= check.memory.kinds.is_empty() || !check.types.is_subset(&check.memory.types);
        let trouble = Box::pin(self.look(request, check)).await?;
        let is_known =
            |it: &ServiceTrouble| if it.mark.is_fault { check.known.has_incident } else { check.known.has_note };
        if check.is_full_read || trouble.as_ref().is_none_or(is_known) {
            return Ok(trouble);
        }
        check.is_full_read = true;
        Box::pin(self.look(request, check)).await
    }

    async fn look(&self, request: &Request, check: &mut Check) -> Result<Option<ServiceTrouble>, StatusError> {
        let Check { service, known, types, memory, is_full_read } = check;
        let selector = Selector::all().with_equal(label_name::SERVICE_NAME, service);
        let selection = self.select(request, selector, choose_history(self.until_ms).from_ms);
        if *is_full_read {
            let sources = Box::pin(self.api.list_overview_sources(request, &selection)).await?;
            memory.kinds = sources.kinds.into_iter().map(KindProfiles::into_known).collect();
            memory.types.clone_from(types);
        }
        let kinds = Vec::from_iter(memory.kinds.iter().map(|kind| kind.open(self.api, request, &selection)));
        memory.records.begin_look(*is_full_read);
        let look = Look { kinds: &kinds, records: &memory.records, until_ms: self.until_ms, lasting: RECENT };
        let found = Box::pin(look.detect(&|_| true)).await?;
        let trouble = Box::pin(describe_trouble(service, &kinds, found.verdicts, &known.findings)).await?;
        // A failed query may have hidden a fault, so the service must not count as calm.
        match found.failure {
            Some(failure) if trouble.as_ref().is_none_or(|it| !it.mark.is_fault) => Err(failure),
            _ => Ok(trouble),
        }
    }
}
