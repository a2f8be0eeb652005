//! Plans a query at one version of a tenant's catalog. The plan lists the blocks that may hold matching rows.
//!
//! For each write-ahead log, the plan also has the last segment that is stored in blocks, called the watermark. Ingesters answer only for
//! the rows after that segment, and for the blocks that the plan offers them.

mod offer;
mod copies;
mod summarised;

use std::sync::Arc;
use std::time::Duration;

use async_trait::async_trait;
use flamelake_api::roles::{IngesterQuery, StoreGatewayQuery, WalFlushWatermark};
use flamelake_catalog::{BlockMeta, CatalogState, CatalogStore, PartitionList, ServiceNamesInSelector, Ulid};
use flamelake_model::hourly::HourlySumsBlock as _;
use flamelake_model::sample_ids::CorrelationIdMatcher;
use flamelake_model::selector::{MatchOp, Matcher, Selector};
use flamelake_model::{StatusError, TenantId, TimeRange, TimestampNs, label_name};
use flamelake_query_model::query::{Kind, PartialAnswer, PartialResult, Query, QueryStats, Reads, Selection};
use flamelake_runtime::health::Severity;
use flamelake_runtime::query_memory::QueryMemoryAccount;

use crate::marked::MarkedIngesters;

/// The querier's view of the catalog. It is a trait so that tests can control the versions.
#[async_trait]
pub(crate) trait Catalog: Send + Sync {
    /// Returns the newest state of the tenant's catalog. It includes every change that was committed before this call began. A tenant
    /// without any data has an empty catalog.
    async fn load(&self, tenant: &TenantId) -> Result<Arc<CatalogState>, StatusError>;

    /// Like [`load`](Self::load), but cheaper, because it does not check whether the catalog's objects have disappeared from the bucket.
    async fn poll(&self, tenant: &TenantId) -> Result<Arc<CatalogState>, StatusError> {
        self.load(tenant).await
    }

    /// Returns the cached state, which may be outdated. If it is still the newest, [`load`](Self::load) returns the same `Arc`.
    fn cached_state(&self, tenant: &TenantId) -> Option<Arc<CatalogState>>;

    /// Returns the cached state if the bucket has confirmed it within `age_max`.
    fn recent_state(&self, _tenant: &TenantId, _age_max: Duration) -> Option<Arc<CatalogState>> {
        None
    }

    /// Says how badly this process reads the bucket. `None` if reading works.
    fn bucket_sickness(&self) -> Option<Severity> {
        None
    }

    /// Reads the list of a block's partitions. This is needed if the catalog has only a summary of the block. Returns `None` if the list
    /// cannot be read. A store-gateway then reads the block and reports any damage.
    async fn partition_list(&self, _tenant: &TenantId, _block: Ulid) -> Option<PartitionList> {
        None
    }
}

#[async_trait]
impl Catalog for CatalogStore {
    async fn load(&self, tenant: &TenantId) -> Result<Arc<CatalogState>, StatusError> {
        Self::load(self, tenant).await.map_err(|error| StatusError::from_error_with_code(&error))
    }

    async fn poll(&self, tenant: &TenantId) -> Result<Arc<CatalogState>, StatusError> {
        self.load_without_periodic_listing(tenant).await.map_err(|error| StatusError::from_error_with_code(&error))
    }

    fn cached_state(&self, tenant: &TenantId) -> Option<Arc<CatalogState>> {
        self.cached_state(tenant)
    }

    fn recent_state(&self, tenant: &TenantId, age_max: Duration) -> Option<Arc<CatalogState>> {
        self.recent_state(tenant, age_max)
    }

    fn bucket_sickness(&self) -> Option<Severity> {
        self.bucket_sickness()
    }

    async fn partition_list(&self, tenant: &TenantId, block: Ulid) -> Option<PartitionList> {
        Self::partition_list(self, tenant, block).await.ok().flatten()
    }
}

/// The requests to send to ingesters and store-gateways for one query.
#[derive(Clone, Debug)]
pub(crate) struct Plan {
    /// The request for the ingesters.
    pub(crate) ingesters: IngesterQuery,
    /// The ingesters that may hold rows of the tenant.
    pub(crate) marked: MarkedIngesters,
    /// The request for the store-gateways, with the blocks that are not offered to ingesters. `None` if there is no such block.
    pub(crate) gateways: Option<StoreGatewayQuery>,
    /// A separate request for the blocks in which old profiles are stored as one sum per hour. Such sums may have lost a label that the
    /// selector uses. This request therefore selects only the series that still have these labels.
    pub(crate) narrowed: Option<StoreGatewayQuery>,
    /// A separate request for the blocks that repeat profiles of other blocks.
    pub(crate) with_copies: Option<StoreGatewayQuery>,
    /// The planned blocks that could repeat each other's profiles, oldest first. Empty if a repeated profile cannot change the answer.
    pub(crate) blocks: Vec<Arc<BlockMeta>>,
    /// The part of the answer that comes from the catalog alone, without reading any block.
    pub(crate) catalog_answer: Option<PartialAnswer>,
    /// Whether a block with a missing file is left out as damaged.
    exclude_missing: bool,
    /// An estimate of the rows in the planned blocks, also in those that ingesters answer for. Unflushed rows are not counted,
    /// because the ingesters' memory already limits their number.
    rows: u64,
    /// The planned blocks for which the catalog has only a summary, without details per service. The estimate `rows` includes these blocks
    /// only after [`complete`](Self::complete) has run.
    summarised: Vec<Arc<BlockMeta>>,
}

impl Plan {
    /// Plans a query at one catalog version. A missing block file normally makes the querier plan again, because the block may have been
    /// merged. If `exclude_missing` is true, the block is treated as damaged and left out instead.
    pub(crate) fn new(
        tenant: &TenantId,
        state: &CatalogState,
        query: &Query,
        exclude_missing: bool,
        memory: &QueryMemoryAccount,
    ) -> Self {
        let filter = BlockFilter::new(query);
        let may_match = state.blocks.iter().filter(|(_, block)| filter.may_match(block));
        let mut summarised = Vec::new();
        let mut blocks = Vec::new();
        let mut offered_blocks = Vec::new();
        let mut catalog_answer = None;
        let mut narrowed = None;
        let mut with_profiles = Vec::new();
        // This query asks only for the times of the first and the last profile. The catalog has these times for each block, so no
        // store-gateway is needed.
        if matches!(query.kind, Kind::TimeSpan(_)) {
            // A block that has only empty profiles lists no type, and does not count as data.
            let with_data = may_match.filter(|(_, block)| match &block.summary {
                Some(summary) => summary.types > 0,
                None => block.partitions.iter().any(|part| !part.profile_types.is_empty()),
            });
            let spans = with_data.map(|(_, block)| {
                Some(TimeRange::covering(TimestampNs(block.min_time_ns), TimestampNs(block.max_time_ns)))
            });
            let result = PartialResult::TimeSpan(spans.fold(None, TimeRange::covering_both));
            catalog_answer = Some(PartialAnswer { result, stats: QueryStats::default() });
        } else {
            for (ulid, block) in may_match {
                // When old profiles are summed per hour, some labels are dropped. The matcher `pod!="a"` would match a sum without the
                // label `pod`, although the sum may include profiles of pod `a`.
                let selector = &query.selection.selector;
                let lost: Vec<_> = selector
                    .matchers()
                    .iter()
                    .filter(|matcher| block.may_have_dropped_matcher_label(matcher))
                    .collect();
                if let Some(offered) = offer::to_offered_block(block, query) {
                    offered_blocks.push(offered);
                } else if lost.is_empty() {
                    blocks.push(ulid.to_string());
                } else if block.hourly_labels.is_none() {
                    let new = || StoreGatewayQuery {
                        tenant: tenant.clone(),
                        blocks: Vec::new(),
                        query: require_labels(query, &lost),
                        exclude_missing,
                        is_background: false,
                        memory: memory.clone(),
                    };
                    narrowed.get_or_insert_with(new).blocks.push(ulid.to_string());
                } else {
                    continue;
                }
                if query.reads().has_values() && !block.is_hourly {
                    with_profiles.push(Arc::clone(block));
                }
                summarised.extend(block.summary.as_ref().map(|_| Arc::clone(block)));
            }
        }
        let watermarks =
            state.covered.iter().map(|(log, through)| WalFlushWatermark { log: log.clone(), through: *through });
        let ingesters = IngesterQuery {
            tenant: tenant.clone(),
            catalog_version: state.version,
            watermarks: watermarks.collect(),
            offered_blocks,
            query: query.clone(),
            is_background: false,
            memory: memory.clone(),
        };
        let gateways = (!blocks.is_empty()).then(|| StoreGatewayQuery {
            tenant: tenant.clone(),
            blocks,
            query: query.clone(),
            exclude_missing,
            is_background: false,
            memory: memory.clone(),
        });
        let rows = filter.estimate_rows(state);
        Self {
            ingesters,
            marked: MarkedIngesters::from_catalog(state),
            gateways,
            narrowed,
            with_copies: None,
            blocks: with_profiles,
            catalog_answer,
            exclude_missing,
            rows,
            summarised,
        }
    }

    /// Makes this the plan of a background request, whose catalog may come from the cache.
    pub(crate) fn into_background(mut self) -> Self {
        self.ingesters.is_background = true;
        for request in self.gateways.iter_mut().chain(&mut self.narrowed) {
            request.is_background = true;
        }
        self.into_unconfirmed()
    }

    /// Sends this plan to all ingesters, because its catalog may lack the newest marks.
    pub(crate) fn into_unconfirmed(self) -> Self {
        Self { marked: MarkedIngesters::Unknown, ..self }
    }

    /// Builds a further request of this plan for store-gateways.
    pub(crate) fn request_blocks(&self, blocks: Vec<String>, query: Query) -> StoreGatewayQuery {
        StoreGatewayQuery {
            tenant: self.ingesters.tenant.clone(),
            blocks,
            query,
            exclude_missing: self.exclude_missing,
            is_background: self.ingesters.is_background,
            memory: self.ingesters.memory.clone(),
        }
    }

    /// Refuses the plan if it covers more rows than `samples_max`; 0 = no limit.
    pub(crate) fn check_size(self, samples_max: u64) -> Result<Self, StatusError> {
        if samples_max == 0 || self.rows <= samples_max {
            return Ok(self);
        }
        Err(StatusError::invalid_argument(format!(
            "the query is too large: the selected services have about {} samples in this range, and the limit is {samples_max} \
             (max_query_samples); shorten the range, or select fewer services by service_name",
            self.rows
        )))
    }
}

/// Restricts a query to the series that have a non-empty value for every label that `matchers` mention.
fn require_labels(query: &Query, matchers: &[&Matcher]) -> Query {
    let present = matchers.iter().filter_map(|matcher| Matcher::new(matcher.name(), MatchOp::NotEqual, "").ok());
    let mut query = query.clone();
    let selector = &mut query.selection.selector;
    *selector = selector.clone().and(Selector::from_matchers(present.collect()));
    query
}

/// Whether a query reads samples, only the totals of profiles, or neither. This decides which rows count towards the limit
/// `max_query_samples`.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Work {
    Nothing,
    Profiles,
    Samples,
}

impl Work {
    fn of(query: &Query) -> Self {
        let reads = query.reads();
        let selects_ids = !CorrelationIdMatcher::from_selector(&query.selection.selector).is_empty();
        if !reads.has_values() {
            Self::Nothing
        } else if reads.has_samples() || selects_ids {
            Self::Samples
        } else {
            Self::Profiles
        }
    }

    fn rows(self, profiles: u64, samples: u64) -> u64 {
        match self {
            Self::Nothing => 0,
            Self::Profiles => profiles,
            Self::Samples => samples,
        }
    }
}

/// The conditions under which a block may hold rows that match the query.
struct BlockFilter<'a> {
    from: TimestampNs,
    to: TimestampNs,
    type_id: Option<String>,
    selection: &'a Selection,
    services: ServiceNamesInSelector<'a>,
    work: Work,
}

impl<'a> BlockFilter<'a> {
    fn new(query: &'a Query) -> Self {
        let (from, to) = query.scan_time_range();
        let selection = &query.selection;
        // A coverage query asks when each process pushed profiles, so it must also find profiles without samples. The catalog does not list
        // the types of those profiles, so do not filter blocks by type.
        let profile_type = selection.profile_type.as_ref().filter(|_| !matches!(query.reads(), Reads::Pushes(_)));
        let services = ServiceNamesInSelector::from_selector(&selection.selector);
        let work = Work::of(query);
        Self { from, to, type_id: profile_type.map(ToString::to_string), selection, services, work }
    }

    fn may_match(&self, block: &BlockMeta) -> bool {
        if !self.overlaps(block.min_time_ns, block.max_time_ns) || !self.services.any_may_be_in_block(block) {
            return false;
        }
        match &block.summary {
            Some(summary) => self.type_id.as_ref().is_none_or(|id| summary.filter.may_have_profile_type(id)),
            None => block
                .partitions
                .iter()
                .any(|part| self.selects(&part.service_name, &part.profile_types, part.min_time_ns, part.max_time_ns)),
        }
    }

    /// Whether a partition with this service, these profile types and this time range can have matching rows.
    fn selects(&self, service: &str, types: &[String], min_ns: i64, max_ns: i64) -> bool {
        self.overlaps(min_ns, max_ns)
            && self.has_type(types)
            && self.selection.selector.may_match_series_with_label(label_name::SERVICE_NAME, service)
    }

    /// Counts the samples or profiles of the matching partitions that the catalog lists.
    fn estimate_rows(&self, state: &CatalogState) -> u64 {
        if self.work == Work::Nothing {
            return 0;
        }
        let blocks = state.blocks.values().filter(|block| self.overlaps(block.min_time_ns, block.max_time_ns));
        let rows = blocks.flat_map(|block| &block.partitions).map(|part| {
            let rows = self.work.rows(part.profiles, part.samples);
            self.rows_in(&part.service_name, &part.profile_types, part.min_time_ns, part.max_time_ns, rows)
        });
        rows.sum::<f64>().round() as u64
    }

    /// Estimates how many `rows` of one service's data in a block the query reads. For example, if a quarter of the data's time range is
    /// within the query's range, it counts a quarter of the rows. The estimate thus stays about the same when blocks are merged.
    fn rows_in(&self, service: &str, types: &[String], min_ns: i64, max_ns: i64, rows: u64) -> f64 {
        if !self.selects(service, types, min_ns, max_ns) {
            return 0.0;
        }
        // Both ends are inclusive. Adding 1 also avoids a division by zero for a partition with a single timestamp.
        let length = |from: i64, to: i64| to.abs_diff(from) as f64 + 1.0;
        let overlap_ns = length(min_ns.max(self.from.0), max_ns.min(self.to.0));
        overlap_ns / length(min_ns, max_ns) * rows as f64
    }

    fn overlaps(&self, min_ns: i64, max_ns: i64) -> bool {
        self.from.0 <= max_ns && min_ns <= self.to.0
    }

    fn has_type(&self, sorted_ids: &[String]) -> bool {
        self.type_id.as_ref().is_none_or(|id| sorted_ids.binary_search(id).is_ok())
    }
}

#[cfg(test)]
mod tests {
    use flamelake_model::{ErrorCode, TimestampMs};
    use flamelake_query_model::query::{ExemplarKind, SampleFilter, kind};

    use super::*;

    /// Plans a query on one block of 100 s, in which the services `a` and `b` have 1,000 samples in 10 profiles each.
    fn plan(selector: &str, until_s: i64, query: fn(Selection) -> Query) -> Plan {
        let partition = |part, service| {
            serde_json::json!({"part": part, "service_name": service, "profile_types": ["x:y:z:p:q"], "min_time_ns": 0,
                "max_time_ns": 100_000_000_000_i64, "series": 1, "profiles": 10, "samples": 1000})
        };
        let ulid = "00000000000000000000000001";
        let block = serde_json::json!({"version": 1, "ulid": ulid, "tenant": "t", "min_time_ns": 0,
            "max_time_ns": 100_000_000_000_i64, "bytes": 1, "level": 0, "log_ranges": [], "sources": [],
            "partitions": [partition(0, "a"), partition(1, "b")]});
        let mut state = CatalogState::default();
        state.blocks.insert(ulid.parse().unwrap(), Arc::new(serde_json::from_str(&block.to_string()).unwrap()));
        let range = TimeRange::new(TimestampMs(0), TimestampMs(until_s * 1000)).unwrap();
        let selection = Selection { profile_type: None, selector: Selector::parse(selector).unwrap(), range };
        Plan::new(&TenantId::anonymous(), &state, &query(selection), false, &QueryMemoryAccount::default())
    }

    fn tree(selection: Selection) -> Query {
        Query::new(selection, kind::CallTree::default())
    }

    fn totals(selection: Selection) -> Query {
        let filter = SampleFilter::default();
        let exemplars = ExemplarKind::None;
        Query::new(selection, kind::TimeSeries { group_by: Vec::new(), step_ms: 1000, exemplars }).with_filter(filter)
    }

    #[test]
    fn work_follows_services_range_and_what_is_read() {
        assert_eq!(plan("{}", 999, tree).rows, 2000);
        assert_eq!(plan(r#"{service_name="a"}"#, 999, tree).rows, 1000);
        assert_eq!(plan(r#"{service_name="a"}"#, 25, tree).rows, 250);
        assert_eq!(plan("{}", 999, totals).rows, 20);
        assert_eq!(plan(r#"{span_id!=""}"#, 999, totals).rows, 2000);
        assert_eq!(plan("{}", 999, |selection| Query::new(selection, kind::LabelNames)).rows, 0);
    }

    #[test]
    fn too_much_work_is_refused() {
        assert!(plan("{}", 999, tree).check_size(2000).is_ok() && plan("{}", 999, tree).check_size(0).is_ok());
        let error = plan("{}", 999, tree).check_size(1999).unwrap_err();
        assert_eq!(error.code, ErrorCode::InvalidArgument);
        assert!(error.message.contains("about 2000 samples in this range, and the limit is 1999 (max_query_samples)"));
    }
}
