//! Converts the queries that server processes send to each other to and from the protobuf messages of `flamelake.query.v1`.

use std::sync::Arc;

use flamelake_model::coverage::ProfilingActivityQuery;
use flamelake_model::function_index::FunctionSearchQuery;
use flamelake_model::function_series::FunctionRegex;
use flamelake_model::heatmap::{HeatmapDotKind, HeatmapQuery};
use flamelake_model::query::{
    ExemplarKind, FunctionSeriesQuery, GoPgoOptions, PartialQuery, ProfileSelectionCriteria, SampleFilter,
    TimeSeriesQuery,
};
use flamelake_model::selector::{MatchOp, Matcher, Selector};
use flamelake_model::stack_filter::{FrameGranularity, StackFilter};
use flamelake_model::top_k::HeaviestNodesRequest;
use flamelake_model::{ProfileId, ProfileType, StatusError, TenantId, TimeRange, TimestampMs};

use super::bytes16;
use super::coverage::{decode_sample_labels, encode_sample_labels};
use super::function_series::function_match;
use crate::flamelake::query::v1;
use crate::flamelake::query::v1::partial_query as kind;
use crate::flamelake::query::v1::partial_query::Kind;
use crate::flamelake::{ingester, storegateway};
use crate::roles::{IngesterQuery, StoreGatewayQuery, WalFlushWatermark};

impl From<&PartialQuery> for v1::PartialQuery {
    fn from(query: &PartialQuery) -> Self {
        let (by_id, in_one_bucket);
        let mut sent_selection = query.selection();
        let (filter, kind) = match query {
            PartialQuery::LabelNames(_) => (None, Kind::LabelNames(kind::LabelNames {})),
            PartialQuery::LabelValues { name, .. } => {
                (None, Kind::LabelValues(kind::LabelValues { name: name.clone() }))
            }
            PartialQuery::Series { label_names, .. } => {
                (None, Kind::Series(kind::Series { label_names: label_names.clone() }))
            }
            PartialQuery::Tree { filter, .. } => (Some(filter), Kind::Tree(kind::Tree::default())),
            PartialQuery::TreeSet { filter, demand, .. } => {
                // `demand` says which call tree nodes the querier wants. If the querier wants all nodes, leave `demand` out of the message,
                // because older releases answer faster without it.
                let is_all = demand.heaviest == usize::MAX && demand.whole.is_some();
                let whole = demand.whole.as_ref().map(Into::into);
                (Some(filter), Kind::Tree(kind::Tree { demand: (!is_all).then(|| demand.into()), whole }))
            }
            PartialQuery::FunctionSums { selection, filter, functions, is_by_service, may_defer: _ } => {
                let selection = selection.clone();
                let filter = filter.clone();
                let functions = functions.clone();
                let group_by =
                    Vec::from_iter(is_by_service.then(|| flamelake_model::label_name::SERVICE_NAME.to_owned()));
                let series = FunctionSeriesQuery { selection, filter, functions, group_by, step_ms: 1 };
                in_one_bucket = series.with_one_step_covering_range();
                sent_selection = &in_one_bucket.selection;
                let details = kind::FunctionSeries {
                    as_sums: !is_by_service,
                    as_sums_by_service: *is_by_service,
                    packs_sums: true,
                    ..(&in_one_bucket).into()
                };
                (Some(&in_one_bucket.filter), Kind::FunctionSeries(details))
            }
            PartialQuery::Pprof { filter, go_pgo, shown, .. } => {
                let go_pgo = go_pgo.map(|pgo| kind::GoPgo {
                    keep_locations: pgo.keep_locations,
                    aggregate_callees: pgo.aggregate_callees,
                });
                (Some(filter), Kind::Pprof(kind::Pprof { go_pgo, shown: shown.as_deref().map(Into::into) }))
            }
            PartialQuery::TimeSeries(query) => {
                let details = kind::TimeSeries {
                    group_by: query.group_by.clone(),
                    step_ms: query.step_ms,
                    individual_exemplars: query.exemplars == ExemplarKind::Individual,
                };
                (Some(&query.filter), Kind::TimeSeries(details))
            }
            PartialQuery::FunctionSeries(query) => {
                (Some(&query.filter), Kind::FunctionSeries(kind::FunctionSeries::from(query)))
            }
            PartialQuery::Functions(query) => (None, Kind::Functions(kind::Functions::from(query))),
            PartialQuery::Heatmap(query) => {
                let details = kind::Heatmap {
                    group_by: query.group_by.clone(),
                    step_ms: query.step_ms,
                    spans: query.kind == HeatmapDotKind::Span,
                    labels: query.labels,
                };
                (None, Kind::Heatmap(details))
            }
            PartialQuery::Coverage(query) => {
                by_id = SampleFilter { profile_ids: query.profile_ids.clone(), ..SampleFilter::default() };
                let details = kind::Coverage {
                    group_by: query.group_by.clone(),
                    cell_ms: query.cell_ms,
                    may_pool: query.may_pool,
                    sample_labels: encode_sample_labels(&query.sample_labels),
                };
                (Some(&by_id), Kind::Coverage(details))
            }
            PartialQuery::TimeSpan(_) => (None, Kind::TimeSpan(kind::TimeSpan {})),
        };
        let plain = Self {
            selection: Some(sent_selection.into()),
            filter: filter.map(v1::SampleFilter::from),
            kind: Some(kind),
        };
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

fn decode_filtered(filtered: kind::Filtered) -> Result<PartialQuery, StatusError> {
    let mut stacks = StackFilter { labels: filtered.labels, ..StackFilter::parse(&filtered.stacks)? };
    if filtered.positions {
        stacks.granularity = FrameGranularity::Position;
    }
    for v1::Label { name, value } in filtered.corrections {
        stacks.corrections.insert(name, StackFilter::parse_own_code_setting(&value)?);
    }
    let mut query = PartialQuery::try_from(*filtered.query.ok_or_else(|| missing("query"))?)?;
    query.sample_filter_mut().ok_or_else(|| missing("stacks to filter"))?.stacks = Some(Arc::new(stacks));
    Ok(query)
}

impl TryFrom<v1::PartialQuery> for PartialQuery {
    type Error = StatusError;

    fn try_from(query: v1::PartialQuery) -> Result<Self, StatusError> {
        let selection = ProfileSelectionCriteria::try_from(query.selection.ok_or_else(|| missing("selection"))?)?;
        let filter = SampleFilter::try_from(query.filter.unwrap_or_default())?;
        Ok(match query.kind.ok_or_else(|| missing("kind"))? {
            Kind::LabelNames(_) => Self::LabelNames(selection),
            Kind::LabelValues(kind::LabelValues { name }) => Self::LabelValues { selection, name },
            Kind::Series(kind::Series { label_names }) => Self::Series { selection, label_names },
            Kind::Tree(kind::Tree { demand: None, whole: None }) => Self::Tree { selection, filter },
            Kind::Tree(kind::Tree { demand, whole }) => {
                let demand = demand.map(HeaviestNodesRequest::try_from).transpose()?.unwrap_or_default();
                Self::TreeSet {
                    selection,
                    filter,
                    demand: HeaviestNodesRequest { whole: whole.map(Into::into), ..demand },
                }
            }
            Kind::Pprof(kind::Pprof { go_pgo, shown }) => {
                let go_pgo = go_pgo.map(|pgo| GoPgoOptions {
                    keep_locations: pgo.keep_locations,
                    aggregate_callees: pgo.aggregate_callees,
                });
                let shown = shown.map(flamelake_model::top_k::PrunedCallTree::try_from).transpose()?.map(Into::into);
                Self::Pprof { selection, filter, go_pgo, shown }
            }
            Kind::TimeSeries(series) => {
                check_step(series.step_ms)?;
                let exemplars = if series.individual_exemplars { ExemplarKind::Individual } else { ExemplarKind::None };
                let group_by = series.group_by;
                let step_ms = series.step_ms;
                Self::TimeSeries(TimeSeriesQuery { selection, filter, group_by, step_ms, exemplars })
            }
            Kind::FunctionSeries(kind::FunctionSeries { functions, as_sums, as_sums_by_service, .. })
                if as_sums || as_sums_by_service =>
            {
                Self::FunctionSums {
                    selection: ProfileSelectionCriteria {
                        range: filter.within.ok_or_else(|| missing("range"))?,
                        ..selection
                    },
                    filter: SampleFilter { within: None, ..filter },
                    functions: function_match(functions)?,
                    is_by_service: as_sums_by_service,
                    may_defer: false,
                }
            }
            Kind::FunctionSeries(kind::FunctionSeries { group_by, step_ms, functions, .. }) => {
                check_step(step_ms)?;
                let functions = function_match(functions)?;
                Self::FunctionSeries(FunctionSeriesQuery { selection, filter, functions, group_by, step_ms })
            }
            Kind::Functions(kind::Functions { regex, limit }) => {
                let functions = FunctionRegex::new(&regex)?;
                Self::Functions(FunctionSearchQuery { selection, functions, limit: limit as usize })
            }
            Kind::Heatmap(kind::Heatmap { group_by, step_ms, spans, labels }) => {
                check_step(step_ms)?;
                let kind = if spans { HeatmapDotKind::Span } else { HeatmapDotKind::Profile };
                Self::Heatmap(HeatmapQuery { selection, group_by, step_ms, kind, labels })
            }
            Kind::Coverage(kind::Coverage { group_by, cell_ms, sample_labels, may_pool }) => {
                check_step(cell_ms)?;
                let profile_ids = filter.profile_ids;
                let sample_labels = decode_sample_labels(&sample_labels);
                Self::Coverage(ProfilingActivityQuery {
                    selection,
                    profile_ids,
                    group_by,
                    cell_ms,
                    sample_labels,
                    may_pool,
                })
            }
            Kind::TimeSpan(_) => Self::TimeSpan(selection),
            Kind::Filtered(filtered) => decode_filtered(*filtered)?,
        })
    }
}

fn check_step(step_ms: i64) -> Result<(), StatusError> {
    if step_ms < 1 {
        Err(StatusError::invalid_argument("the query from another process is invalid: step_ms must be at least 1"))
    } else {
        Ok(())
    }
}

fn missing(what: &str) -> StatusError {
    StatusError::invalid_argument(format!("the query from another process is incomplete: it has no {what}"))
}

impl From<&ProfileSelectionCriteria> for v1::Selection {
    fn from(selection: &ProfileSelectionCriteria) -> Self {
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

impl TryFrom<v1::Selection> for ProfileSelectionCriteria {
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
            processes: filter.processes.map(|processes| Arc::new(processes.into())),
            within: within.transpose().map_err(|error| StatusError::from_error_with_code(&error))?,
            through: filter.through.clone(),
            leaf_skips: filter.leaf_skips.iter().map(|text| FunctionRegex::new(text)).collect::<Result<_, _>>()?,
        })
    }
}

impl From<&IngesterQuery> for ingester::v1::QueryRequest {
    fn from(request: &IngesterQuery) -> Self {
        let mark = |mark: &WalFlushWatermark| ingester::v1::Watermark { log: mark.log.clone(), through: mark.through };
        Self {
            tenant: request.tenant.to_string(),
            catalog_version: request.catalog_version,
            watermarks: request.watermarks.iter().map(mark).collect(),
            query: Some((&request.query).into()),
        }
    }
}

impl TryFrom<ingester::v1::QueryRequest> for IngesterQuery {
    type Error = StatusError;

    fn try_from(request: ingester::v1::QueryRequest) -> Result<Self, StatusError> {
        let mark = |mark: ingester::v1::Watermark| WalFlushWatermark { log: mark.log, through: mark.through };
        Ok(Self {
            tenant: parse_tenant_id(&request.tenant)?,
            catalog_version: request.catalog_version,
            watermarks: request.watermarks.into_iter().map(mark).collect(),
            query: request.query.ok_or_else(|| missing("query"))?.try_into()?,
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
            exclude_missing: request.exclude_missing,
        })
    }
}

/// Parses the tenant ID in a request from another server process.
pub fn parse_tenant_id(text: &str) -> Result<TenantId, StatusError> {
    TenantId::parse(text).map_err(|error| StatusError::from_error_with_code(&error))
}
