//! Converts the queries that server processes send to each other to and from the protobuf messages of `flamelake.query.v1`.

use std::sync::Arc;

use flamelake_model::function_selector::FunctionRegex;
use flamelake_model::selector::{MatchOp, Matcher, Selector};
use flamelake_model::{ProfileId, ProfileType, StatusError, TenantId, TimeRange, TimestampMs};
use flamelake_query_model::copies::CopyFilter;
use flamelake_query_model::query::{self, Query, SampleFilter, Selection};
use flamelake_query_model::stack_filter::{FrameGranularity, StackFilter};
use flamelake_runtime::query_memory::QueryMemoryAccount;

use super::bytes16;
use super::kind::{decode_kind, encode_with_kind};
use crate::flamelake::query::v1;
use crate::flamelake::query::v1::partial_query as kind;
use crate::flamelake::query::v1::partial_query::Kind;
use crate::flamelake::{ingester, storegateway};
use crate::roles::{FlushedBlock, IngesterQuery, StoreGatewayQuery, WalFlushWatermark};

impl From<&Query> for v1::PartialQuery {
    fn from(query: &Query) -> Self {
        let plain = encode_with_kind(query);
        match query.stack_filter() {
            Some(stacks) => encode_filtered(plain, stacks),
            None => plain,
        }
    }
}

fn encode_filtered(query: v1::PartialQuery, stacks: &StackFilter) -> v1::PartialQuery {
    let correction =
        |(service, rules): (&String, &StackFilter)| v1::Label { name: service.clone(), value: rules.to_string() };
    let selection = query.selection.clone();
    let filtered = kind::Filtered {
        query: Some(Box::new(query)),
        stacks: stacks.to_string(),
        positions: stacks.granularity == FrameGranularity::Position,
        corrections: stacks.corrections.iter().map(correction).collect(),
        labels: stacks.labels.clone(),
    };
    v1::PartialQuery { selection, filter: None, kind: Some(Kind::Filtered(Box::new(filtered))) }
}

fn decode_filtered(filtered: kind::Filtered) -> Result<Query, StatusError> {
    let mut stacks = StackFilter { labels: filtered.labels, ..StackFilter::parse(&filtered.stacks)? };
    if filtered.positions {
        stacks.granularity = FrameGranularity::Position;
    }
    for v1::Label { name, value } in filtered.corrections {
        stacks.corrections.insert(name, StackFilter::parse_own_code_setting(&value)?);
    }
    let mut query = Query::try_from(*filtered.query.ok_or_else(|| missing("query"))?)?;
    if !query.reads().has_values() {
        return Err(missing("stacks to filter"));
    }
    query.filter.stacks = Some(Arc::new(stacks));
    Ok(query)
}

impl TryFrom<v1::PartialQuery> for Query {
    type Error = StatusError;

    fn try_from(query: v1::PartialQuery) -> Result<Self, StatusError> {
        if let Some(Kind::Filtered(filtered)) = query.kind {
            return decode_filtered(*filtered);
        }
        let selection = query.selection.ok_or_else(|| missing("selection"))?.try_into()?;
        let filter = query.filter.unwrap_or_default().try_into()?;
        let kind = decode_kind(query.kind.ok_or_else(|| missing("kind"))?)?;
        let mut query = Self { selection, filter, kind };
        // Remove in 0.10.0: a querier of 0.8.0 repeats the range of a table in the filter.
        if matches!(query.kind, query::Kind::Table(_)) {
            query.filter.within = None;
        }
        Ok(query)
    }
}

fn missing(what: &str) -> StatusError {
    StatusError::invalid_argument(format!("the query from another process is incomplete: it has no {what}"))
}

impl From<&Selection> for v1::Selection {
    fn from(selection: &Selection) -> Self {
        let op = |op: MatchOp| match op {
            MatchOp::Equal => v1::matcher::Op::Equal,
            MatchOp::NotEqual => v1::matcher::Op::NotEqual,
            MatchOp::Matches => v1::matcher::Op::Match,
            MatchOp::MatchesNot => v1::matcher::Op::NotMatch,
        };
        let matcher = |matcher: &Matcher| v1::Matcher {
            name: matcher.name().to_owned(),
            op: op(matcher.op()).into(),
            value: matcher.value().to_owned(),
        };
        Self {
            profile_type: selection.profile_type.as_ref().map(ProfileType::to_string).unwrap_or_default(),
            matchers: selection.selector.matchers().iter().map(matcher).collect(),
            start_ms: selection.range.start().0,
            end_ms: selection.range.end().0,
        }
    }
}

impl TryFrom<v1::Selection> for Selection {
    type Error = StatusError;

    fn try_from(selection: v1::Selection) -> Result<Self, StatusError> {
        let profile_type = match selection.profile_type.as_str() {
            "" => None,
            id => Some(ProfileType::parse(id).map_err(|error| StatusError::from_error_with_code(&error))?),
        };
        let matcher = |matcher: &v1::Matcher| {
            let op = match matcher.op() {
                v1::matcher::Op::Equal => MatchOp::Equal,
                v1::matcher::Op::NotEqual => MatchOp::NotEqual,
                v1::matcher::Op::Match => MatchOp::Matches,
                v1::matcher::Op::NotMatch => MatchOp::MatchesNot,
                v1::matcher::Op::Unspecified => {
                    return Err(StatusError::invalid_argument(
                        "another Flamelake process sent a query whose label matcher has an operator that this release does not support: upgrade all processes of the cluster to the same release",
                    ));
                }
            };
            Matcher::new(&matcher.name, op, &matcher.value)
        };
        let matchers = selection.matchers.iter().map(matcher).collect::<Result<Vec<_>, _>>()?;
        let range = TimeRange::new(TimestampMs(selection.start_ms), TimestampMs(selection.end_ms))
            .map_err(|error| StatusError::from_error_with_code(&error))?;
        Ok(Self { profile_type, selector: Selector::from_matchers(matchers), range })
    }
}

impl From<&SampleFilter> for v1::SampleFilter {
    fn from(filter: &SampleFilter) -> Self {
        Self {
            profile_ids: filter.profile_ids.iter().map(|id| id.0.to_vec().into()).collect(),
            span_ids: filter.span_ids.clone(),
            trace_ids: filter.trace_ids.iter().map(|id| id.to_vec().into()).collect(),
            call_site: filter.call_site.clone(),
            processes: filter.processes.as_deref().map(v1::ProcessFilter::from),
            within: filter
                .within
                .map(|range| v1::sample_filter::Within { start_ms: range.start().0, end_ms: range.end().0 }),
            through: filter.through.clone(),
            leaf_skips: filter.leaf_skips.iter().map(|regex| regex.as_str().to_owned()).collect(),
            joins_addresses: filter.joins_addresses,
            copies: filter.copies.as_deref().map(v1::CopyFilter::from),
        }
    }
}

impl TryFrom<v1::SampleFilter> for SampleFilter {
    type Error = StatusError;

    fn try_from(filter: v1::SampleFilter) -> Result<Self, StatusError> {
        let within = filter.within.map(|range| TimeRange::new(TimestampMs(range.start_ms), TimestampMs(range.end_ms)));
        Ok(Self {
            profile_ids: filter.profile_ids.iter().map(|id| bytes16(id).map(ProfileId)).collect::<Result<_, _>>()?,
            span_ids: filter.span_ids,
            trace_ids: filter.trace_ids.iter().map(|id| bytes16(id)).collect::<Result<_, _>>()?,
            call_site: filter.call_site,
            stacks: None,
            copies: filter.copies.map(CopyFilter::try_from).transpose()?.map(Arc::new),
            joins_addresses: filter.joins_addresses,
            processes: filter.processes.map(|processes| Arc::new(processes.into())),
            within: within.transpose().map_err(|error| StatusError::from_error_with_code(&error))?,
            through: filter.through.clone(),
            leaf_skips: filter.leaf_skips.iter().map(|text| FunctionRegex::new(text)).collect::<Result<_, _>>()?,
        })
    }
}

impl From<&IngesterQuery> for ingester::v1::QueryRequest {
    fn from(request: &IngesterQuery) -> Self {
        let watermark = |watermark: &WalFlushWatermark| ingester::v1::Watermark {
            log: watermark.log.clone(),
            through: watermark.through,
        };
        let block = |block: &FlushedBlock| ingester::v1::FlushedBlock { id: block.id.clone(), log: block.log.clone() };
        Self {
            tenant: request.tenant.to_string(),
            catalog_version: request.catalog_version,
            watermarks: request.watermarks.iter().map(watermark).collect(),
            offered_blocks: request.offered_blocks.iter().map(block).collect(),
            query: Some((&request.query).into()),
            is_background: request.is_background,
        }
    }
}

impl TryFrom<ingester::v1::QueryRequest> for IngesterQuery {
    type Error = StatusError;

    fn try_from(request: ingester::v1::QueryRequest) -> Result<Self, StatusError> {
        let watermark =
            |watermark: ingester::v1::Watermark| WalFlushWatermark { log: watermark.log, through: watermark.through };
        let block = |block: ingester::v1::FlushedBlock| FlushedBlock { id: block.id, log: block.log };
        Ok(Self {
            tenant: parse_tenant_id(&request.tenant)?,
            catalog_version: request.catalog_version,
            watermarks: request.watermarks.into_iter().map(watermark).collect(),
            offered_blocks: request.offered_blocks.into_iter().map(block).collect(),
            query: request.query.ok_or_else(|| missing("query"))?.try_into()?,
            is_background: request.is_background,
            memory: QueryMemoryAccount::default(),
        })
    }
}

impl From<&StoreGatewayQuery> for storegateway::v1::QueryRequest {
    fn from(request: &StoreGatewayQuery) -> Self {
        Self {
            tenant: request.tenant.to_string(),
            blocks: request.blocks.clone(),
            query: Some((&request.query).into()),
            exclude_missing: request.exclude_missing,
            is_background: request.is_background,
        }
    }
}

impl TryFrom<storegateway::v1::QueryRequest> for StoreGatewayQuery {
    type Error = StatusError;

    fn try_from(request: storegateway::v1::QueryRequest) -> Result<Self, StatusError> {
        Ok(Self {
            tenant: parse_tenant_id(&request.tenant)?,
            blocks: request.blocks,
            query: request.query.ok_or_else(|| missing("query"))?.try_into()?,
            memory: QueryMemoryAccount::default(),
            exclude_missing: request.exclude_missing,
            is_background: request.is_background,
        })
    }
}

/// Parses the tenant ID in a request from another server process.
pub fn parse_tenant_id(text: &str) -> Result<TenantId, StatusError> {
    TenantId::parse(text).map_err(|error| StatusError::from_error_with_code(&error))
}
