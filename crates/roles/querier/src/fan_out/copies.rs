//! Finds the profiles that two sources of a query hold, because a push was retried (docs/design/copies.md). A source is a block or a head.
//!
//! Each step looks only at what the step before has left, and in a calm cluster the first two leave nothing:
//!
//! 1. Compare the origins of whole sources.
//! 2. Compare the origins of their services.
//! 3. Ask the sources for the times of their series.
//! 4. Ask them for the ids of the profiles.

mod overlaps;
mod cache;

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use flamelake_api::roles::{IngesterQuery, StoreGatewayQuery};
use flamelake_catalog::{BlockMeta, Shard, Ulid};
use flamelake_model::row_origin::RowOrigin;
use flamelake_model::selector::Selector;
use flamelake_model::{ErrorCode, HOUR_MS, StatusError, TimeRange, label_name};
use flamelake_query_model::copies::{CopyFilter, HEAD, HeadContents, ListedRows, RowSpan, ServiceHash, SourceRows};
use flamelake_query_model::query::{PartialAnswer, Query, Selection, kind};
use futures::future::try_join_all;
use futures::{StreamExt as _, stream};

use self::cache::Comparison;
pub(crate) use self::cache::CopyCache;
use self::overlaps::{Holding, Overlaps, find_copies, find_overlaps};
use super::FanOut;
use crate::members::{AllIngesters, IngesterAnswer};
use crate::plan::Plan;

/// Maximum number of partition lists that one query reads concurrently.
const LISTS_CONCURRENT: usize = 16;

/// Rows by the number of their source. The plan's blocks come first, and then the heads.
type RowsBySource = BTreeMap<usize, Vec<ListedRows>>;

/// The search for the copies of one query.
pub(crate) struct CopySearch<'a> {
    fan_out: &'a FanOut,
    ingesters: &'a AllIngesters,
    plan: &'a Plan,
    /// The ingesters that have answered from their heads. If there are any, blocks are not compared with each other.
    heads: Vec<(String, HeadContents)>,
    /// The sources that could not be read, if partial results are allowed.
    pub(crate) excluded: Vec<String>,
    is_complete: bool,
}

impl<'a> CopySearch<'a> {
    pub(crate) fn new(fan_out: &'a FanOut, ingesters: &'a AllIngesters, plan: &'a Plan) -> Self {
        Self { fan_out, ingesters, plan, heads: Vec::new(), excluded: Vec::new(), is_complete: true }
    }

    /// Returns the rows of the planned blocks that an older one has too.
    pub(crate) async fn find_in_blocks(&mut self) -> Result<BTreeMap<Ulid, Vec<ListedRows>>, StatusError> {
        let overlaps = self.compare_origins().await;
        if overlaps.spans.is_empty() {
            return Ok(BTreeMap::new());
        }
        let blocks = &self.plan.blocks;
        let comparison = Comparison {
            blocks: overlaps.sources.iter().map(|source| blocks[*source].ulid).collect(),
            profile_type: self.plan.ingesters.query.selection.profile_type.as_ref().map(ToString::to_string),
            spans: overlaps.spans.clone(),
        };
        if let Some(copies) = self.fan_out.copies.get(&comparison) {
            return Ok(copies);
        }
        let copies = Box::pin(self.compare_rows(overlaps)).await?;
        let copies: BTreeMap<_, _> = copies.into_iter().map(|(source, rows)| (blocks[source].ulid, rows)).collect();
        if self.is_complete {
            self.fan_out.copies.insert(&comparison, copies.clone());
        }
        Ok(copies)
    }

    /// Replaces each answer of a head that has counted copies by one without them.
    pub(crate) async fn correct_heads(&mut self, answers: &mut [IngesterAnswer]) -> Result<(), StatusError> {
        let mut with_head = Vec::new();
        for one in answers {
            if let Some(head) = one.answer.stats.head.take() {
                self.heads.push((one.ingester.clone(), head));
                with_head.push(one);
            }
        }
        if self.heads.is_empty() {
            return Ok(());
        }
        let overlaps = self.compare_origins().await;
        if overlaps.spans.is_empty() {
            return Ok(());
        }
        let mut copies = Box::pin(self.compare_rows(overlaps)).await?;
        let mut query = self.plan.ingesters.query.clone();
        query.limit_whole_sums(|bytes| bytes / with_head.len());
        let mut calls = Vec::new();
        for (source, one) in (self.plan.blocks.len()..).zip(with_head) {
            let Some(rows) = copies.remove(&source) else { continue };
            let call = self.query_head(source, query.clone(), vec![SourceRows { source: HEAD.to_owned(), rows }]);
            calls.push(async move {
                let ring_epoch = one.answer.stats.ring_epoch;
                one.answer = call.await?;
                one.answer.stats.ring_epoch = one.answer.stats.ring_epoch.max(ring_epoch);
                Ok::<_, StatusError>(())
            });
        }
        try_join_all(calls).await.map(drop)
    }

    /// Whether two sources can have a profile in common that this search is to find.
    fn is_compared(&self, one: usize, other: usize) -> bool {
        match (self.plan.blocks.get(one), self.plan.blocks.get(other)) {
            (Some(one), Some(other)) => self.heads.is_empty() && share_services(one.shard, other.shard),
            _ => true,
        }
    }

    fn numbered_heads(&self) -> impl Iterator<Item = (usize, &HeadContents)> {
        (self.plan.blocks.len()..).zip(self.heads.iter().map(|(_, head)| head))
    }

    /// Steps 1 and 2.
    async fn compare_origins(&self) -> Overlaps {
        if self.plan.blocks.len() + self.heads.len() < 2 {
            return Overlaps::default();
        }
        let sources = find_overlaps(self.list_whole_sources(), |one, other| self.is_compared(one, other)).sources;
        if sources.is_empty() {
            return Overlaps::default();
        }
        let services = Box::pin(self.list_services(&sources)).await;
        let mut overlaps = find_overlaps(services, |one, other| self.is_compared(one, other));
        // Whole hours keep the key of the cache the same while the range of a dashboard moves.
        let TimeRange { from_ms, until_ms } = self.plan.scan_time_range();
        let from_ms = from_ms.saturating_sub(from_ms.rem_euclid(HOUR_MS));
        let until_ms = until_ms.saturating_add(HOUR_MS - until_ms.rem_euclid(HOUR_MS));
        let hours = TimeRange::half_open(from_ms, until_ms);
        overlaps.spans.retain(|span| span.range.intersects(self.plan.scan_time_range()));
        for span in &mut overlaps.spans {
            span.range = span.range.intersection(hours);
        }
        overlaps
    }

    /// Describes each source as if it had one service.
    fn list_whole_sources(&self) -> Vec<Holding> {
        let mut holdings = Vec::new();
        for (source, block) in self.plan.blocks.iter().enumerate() {
            holdings.extend(to_holdings(source, ServiceHash::default(), &block.list_origins()));
        }
        for (source, head) in self.numbered_heads() {
            let mut origins = Vec::new();
            for (_, origin) in &head.origins {
                origin.add_to(&mut origins);
            }
            holdings.extend(to_holdings(source, ServiceHash::default(), &origins));
        }
        holdings
    }

    /// Describes the selected services of some sources.
    async fn list_services(&self, sources: &BTreeSet<usize>) -> Vec<Holding> {
        let mut holdings = Vec::new();
        for (source, head) in self.numbered_heads().filter(|(source, _)| sources.contains(source)) {
            let to_holding = |&(service, origin): &_| Holding { source, service, series: None, origin };
            holdings.extend(head.origins.iter().map(to_holding));
        }
        let blocks: Vec<usize> = sources.range(..self.plan.blocks.len()).copied().collect();
        let read = |source: usize| async move {
            (source, self.plan.list_selected_origins(&*self.fan_out.catalog, &self.plan.blocks[source]).await)
        };
        let mut unlisted = Vec::new();
        let mut lists = stream::iter(blocks).map(read).buffered(LISTS_CONCURRENT);
        while let Some((source, list)) = lists.next().await {
            match list {
                Some(list) => {
                    let to_holding = |(service, origin)| Holding { source, service, series: None, origin };
                    holdings.extend(list.into_iter().map(to_holding));
                }
                None => unlisted.push(source),
            }
        }
        // A block whose list cannot be read may have any service.
        if !unlisted.is_empty() {
            let services: BTreeSet<ServiceHash> = holdings.iter().map(|holding| holding.service).collect();
            for source in unlisted {
                let origins = BlockMeta::list_origins(&self.plan.blocks[source]);
                for service in &services {
                    holdings.extend(to_holdings(source, *service, &origins));
                }
            }
        }
        holdings
    }

    /// Steps 3 and 4.
    async fn compare_rows(&mut self, services: Overlaps) -> Result<RowsBySource, StatusError> {
        self.fan_out.metrics.overlaps.inc();
        let margin_ms = services.margin_ms;
        let mut holdings = Vec::new();
        for (source, listed) in self.list_rows(services, false).await? {
            for RowSpan { service, series, range } in listed.into_iter().map(|rows| rows.span) {
                let origin = RowOrigin { margin_ms, ..RowOrigin::unknown(range) };
                holdings.push(Holding { source, service, series, origin });
            }
        }
        let series = find_overlaps(holdings, |one, other| self.is_compared(one, other));
        let copies = find_copies(self.list_rows(series, true).await?);
        let count = copies.values().flatten().map(|rows| rows.ids.len() as u64).sum();
        self.fan_out.metrics.copies.inc_by(count);
        Ok(copies)
    }

    /// Asks the sources for their series within the overlaps.
    async fn list_rows(&mut self, overlaps: Overlaps, with_ids: bool) -> Result<RowsBySource, StatusError> {
        let Some(range) = overlaps.spans.iter().map(|span| span.range).reduce(TimeRange::join) else {
            return Ok(RowsBySource::new());
        };
        let Selection { profile_type, selector, .. } = &self.plan.ingesters.query.selection;
        let on_service = selector.matchers().iter().filter(|matcher| matcher.name() == label_name::SERVICE_NAME);
        let selector = Selector::from_matchers(on_service.cloned().collect());
        let selection = Selection { profile_type: profile_type.clone(), selector, range };
        let query = Query::new(selection, kind::RowList { spans: overlaps.spans, with_ids });

        let first_head = self.plan.blocks.len();
        let name_block = |source: &usize| (self.plan.blocks[*source].ulid.to_string(), *source);
        let blocks: BTreeMap<String, usize> = overlaps.sources.range(..first_head).map(name_block).collect();
        let heads: Vec<usize> = overlaps.sources.range(first_head..).copied().collect();
        let of_blocks = self.query_blocks(self.plan.request_blocks(blocks.keys().cloned().collect(), query.clone()));
        let of_heads: Vec<_> = heads.iter().map(|head| self.query_head(*head, query.clone(), Vec::new())).collect();
        let (of_blocks, of_heads) = match futures::try_join!(of_blocks, try_join_all(of_heads)) {
            // Remove in 0.10.0: a member of 0.8.0 does not know this kind of query. Copies then count twice, as they did in that release.
            Err(error) if error.code == ErrorCode::InvalidArgument => {
                self.is_complete = false;
                return Ok(RowsBySource::new());
            }
            answers => answers?,
        };

        let mut listed = RowsBySource::new();
        let of_heads = heads.into_iter().map(Some).zip(of_heads);
        for (head, answer) in of_heads.chain(of_blocks.map(|answer| (None, answer))) {
            self.is_complete &= answer.stats.excluded.is_empty();
            self.excluded.extend(answer.stats.excluded);
            for SourceRows { source, rows } in Vec::<SourceRows>::try_from(answer.result)? {
                listed.extend(head.or_else(|| blocks.get(&source).copied()).map(|source| (source, rows)));
            }
        }
        Ok(listed)
    }

    async fn query_blocks(&self, request: StoreGatewayQuery) -> Result<Option<PartialAnswer>, StatusError> {
        if request.blocks.is_empty() {
            return Ok(None);
        }
        let (answer, _charge) = Box::pin(self.fan_out.query_gateways(request)).await?;
        Ok(Some(answer))
    }

    /// Runs a query on the rows that a head had for its first answer, except for `copies`.
    async fn query_head(
        &self,
        source: usize,
        mut query: Query,
        copies: Vec<SourceRows>,
    ) -> Result<PartialAnswer, StatusError> {
        let (ingester, head) = &self.heads[source - self.plan.blocks.len()];
        query.filter.copies = Some(Arc::new(CopyFilter { head_ends: head.ends.clone(), copies }));
        // The rows of an offered block would become a part of the head, and be hidden together with their copies.
        let request = IngesterQuery { query, offered_blocks: Vec::new(), ..self.plan.ingesters.clone() };
        Box::pin(self.ingesters.query_one(ingester, &request)).await
    }
}

fn to_holdings(source: usize, service: ServiceHash, origins: &[RowOrigin]) -> impl Iterator<Item = Holding> {
    origins.iter().map(move |origin| Holding { source, service, series: None, origin: *origin })
}

fn share_services(one: Shard, other: Shard) -> bool {
    one.contains(other) || other.contains(one)
}
