//! How each kind of query is sent to another process.

#![deny(clippy::wildcard_enum_match_arm)]

use flamelake_call_tree::top_k::{PartialTopK, TopKDemand};
use flamelake_model::StatusError;
use flamelake_model::function_selector::FunctionRegex;
use flamelake_query_model::heatmap::HeatmapDotKind;
use flamelake_query_model::query::kind::{self, GoPgoOptions};
use flamelake_query_model::query::{ExemplarKind, Kind, Query};

use super::coverage::{decode_sample_labels, encode_sample_labels};
use super::function_series::function_match;
use crate::flamelake::query::v1;
use crate::flamelake::query::v1::partial_query::{self as sent, Kind as Sent};

/// Encodes all of a query but its stack filter.
pub(super) fn encode_with_kind(query: &Query) -> v1::PartialQuery {
    let kind = match &query.kind {
        Kind::LabelNames(_) => Sent::LabelNames(sent::LabelNames {}),
        Kind::LabelValues(kind) => Sent::LabelValues(sent::LabelValues { name: kind.name.clone() }),
        Kind::LabelSets(kind) => Sent::Series(sent::Series { label_names: kind.names.clone() }),
        Kind::TimeSpan(_) => Sent::TimeSpan(sent::TimeSpan {}),
        Kind::FunctionSearch(kind) => Sent::Functions(kind.into()),
        Kind::TimeSeries(kind) => Sent::TimeSeries(sent::TimeSeries {
            group_by: kind.group_by.clone(),
            step_ms: kind.step_ms,
            individual_exemplars: kind.exemplars == ExemplarKind::Individual,
        }),
        Kind::Heatmap(kind) => Sent::Heatmap(encode_dots(kind)),
        Kind::HeatmapCells(kind) => {
            Sent::Heatmap(sent::Heatmap { cells: Some((&kind.rules).into()), ..encode_dots(&kind.dots) })
        }
        Kind::Coverage(kind) => Sent::Coverage(sent::Coverage {
            group_by: kind.group_by.clone(),
            cell_ms: kind.cell_ms,
            may_pool: kind.may_pool,
            sample_labels: encode_sample_labels(&kind.sample_labels),
        }),
        Kind::CallTree(kind::CallTree { demand }) => Sent::Tree(sent::Tree {
            demand: (!demand.requests_all_nodes()).then(|| demand.into()),
            whole: demand.whole.as_ref().map(Into::into),
        }),
        Kind::RowList(kind) => {
            Sent::RowList(sent::RowList { spans: kind.spans.iter().map(Into::into).collect(), with_ids: kind.with_ids })
        }
        Kind::Table(kind) => Sent::Table(kind.into()),
        Kind::FunctionSeries(kind) => Sent::FunctionSeries(kind.into()),
        Kind::Pprof(kind) => Sent::Pprof(sent::Pprof {
            go_pgo: kind.go_pgo.map(|GoPgoOptions { keep_locations, aggregate_callees }| sent::GoPgo {
                keep_locations,
                aggregate_callees,
            }),
            shown: kind.shown.as_deref().map(Into::into),
        }),
    };
    v1::PartialQuery {
        selection: Some((&query.selection).into()),
        filter: Some((&query.filter).into()),
        kind: Some(kind),
    }
}

fn encode_dots(kind: &kind::Heatmap) -> sent::Heatmap {
    sent::Heatmap {
        group_by: kind.group_by.clone(),
        step_ms: kind.step_ms,
        spans: kind.dots == HeatmapDotKind::Span,
        labels: kind.labels,
        cells: None,
    }
}

pub(super) fn decode_kind(sent: Sent) -> Result<Kind, StatusError> {
    Ok(match sent {
        Sent::LabelNames(_) => kind::LabelNames.into(),
        Sent::LabelValues(sent::LabelValues { name }) => kind::LabelValues { name }.into(),
        Sent::Series(sent::Series { label_names }) => kind::LabelSets { names: label_names }.into(),
        Sent::TimeSpan(_) => kind::TimeSpan.into(),
        Sent::Functions(sent::Functions { regex, limit }) => {
            kind::FunctionSearch { functions: FunctionRegex::new(&regex)?, limit: limit as usize }.into()
        }
        Sent::TimeSeries(sent::TimeSeries { group_by, step_ms, individual_exemplars }) => {
            let exemplars = if individual_exemplars { ExemplarKind::Individual } else { ExemplarKind::None };
            kind::TimeSeries { group_by, step_ms: check_step(step_ms)?, exemplars }.into()
        }
        Sent::Heatmap(sent::Heatmap { group_by, step_ms, spans, labels, cells }) => {
            let dots = if spans { HeatmapDotKind::Span } else { HeatmapDotKind::Profile };
            let dots = kind::Heatmap { group_by, step_ms: check_step(step_ms)?, dots, labels };
            match cells {
                Some(rules) => kind::HeatmapCells { dots, rules: rules.into() }.into(),
                None => dots.into(),
            }
        }
        Sent::Coverage(sent::Coverage { group_by, cell_ms, sample_labels, may_pool }) => {
            let sample_labels = decode_sample_labels(&sample_labels);
            kind::Coverage { group_by, cell_ms: check_step(cell_ms)?, sample_labels, may_pool }.into()
        }
        Sent::Tree(sent::Tree { demand, whole }) => {
            let demand = demand.map(TopKDemand::try_from).transpose()?.unwrap_or_default();
            kind::CallTree { demand: TopKDemand { whole: whole.map(Into::into), ..demand } }.into()
        }
        Sent::RowList(sent::RowList { spans, with_ids }) => {
            kind::RowList { spans: spans.iter().map(Into::into).collect(), with_ids }.into()
        }
        Sent::Table(table) => kind::Table::try_from(table)?.into(),
        Sent::FunctionSeries(sent::FunctionSeries { group_by, step_ms, functions }) => {
            kind::FunctionSeries { functions: function_match(functions)?, group_by, step_ms: check_step(step_ms)? }
                .into()
        }
        Sent::Pprof(sent::Pprof { go_pgo, shown }) => {
            let go_pgo = go_pgo.map(|sent::GoPgo { keep_locations, aggregate_callees }| GoPgoOptions {
                keep_locations,
                aggregate_callees,
            });
            let shown = shown.map(PartialTopK::try_from).transpose()?.map(Into::into);
            kind::Pprof { go_pgo, shown }.into()
        }
        Sent::Filtered(_) => return Err(invalid("a stack filter is not a kind of query")),
    })
}

fn check_step(step_ms: i64) -> Result<i64, StatusError> {
    if step_ms < 1 { Err(invalid("step_ms must be at least 1")) } else { Ok(step_ms) }
}

fn invalid(why: &str) -> StatusError {
    StatusError::invalid_argument(format!("the query from another process is invalid: {why}"))
}
