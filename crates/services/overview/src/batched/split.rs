//! Joins queries that differ only in their service, and splits the result. Each part is exactly what its query alone would have got.

use std::collections::{BTreeMap, BTreeSet};

use flamelake_call_tree::table::FunctionTable;
use flamelake_model::function_selector::FunctionSelector;
use flamelake_model::label_name::SERVICE_NAME;
use flamelake_model::process::SampleLabelNamesByService;
use flamelake_model::selector::{MatchOp, Selector};
use flamelake_model::{Labels, StatusError, is_gauge_profile_type};
use flamelake_query_frontend::restrict::restrict_to_services;
use flamelake_query_model::coverage::Coverage;
use flamelake_query_model::function_series::FunctionSeriesResult;
use flamelake_query_model::query::{Kind, PartialResult, Query};

/// What a batched result means for one of its queries.
#[derive(Clone, Debug)]
pub(super) enum Part {
    Answer(Result<PartialResult, StatusError>),
    /// Another service has spoilt the result, but will not do so again.
    AskAgain,
    /// The result does not say which part is this query's.
    AskAlone,
}

/// Returns the one service that a query selects.
pub(super) fn find_service(query: &Query) -> Option<&str> {
    query.selection.selector.find_required_value(SERVICE_NAME)
}

/// Returns a query without what is particular to its service. Queries can be joined if they have the same such form.
pub(super) fn to_common_form(query: &Query) -> Query {
    let mut common = query.clone();
    let Some(service) = find_service(query) else { return common };
    let matchers = query.selection.selector.matchers().iter();
    let others = matchers.filter(|it| (it.name(), it.op(), it.value()) != (SERVICE_NAME, MatchOp::Equal, service));
    common.selection.selector = Selector::from_matchers(others.cloned().collect());
    match &mut common.kind {
        Kind::Coverage(kind) => kind.sample_labels = SampleLabelNamesByService::default(),
        // A query for no function needs no names, and is cheaper apart from the others.
        Kind::FunctionSeries(kind) if find_function_names(query).is_some_and(|names| !names.is_empty()) => {
            kind.functions = FunctionSelector::Names([String::new()].into());
        }
        _ => {}
    }
    common
}

/// The `queries` must have the same common form. Returns `None` if their result could not be split.
pub(super) fn join_queries(queries: &[&Query]) -> Option<Query> {
    let services: Vec<_> = queries.iter().filter_map(|query| find_service(query)).collect();
    let mut batched =
        to_common_form(queries.first().filter(|_| services.iter().collect::<BTreeSet<_>>().len() == queries.len())?);
    batched.selection = restrict_to_services(&batched.selection, MatchOp::Matches, &services).ok()?;
    let lacks_service = |names: &[String]| names.iter().all(|name| name != SERVICE_NAME);
    match &mut batched.kind {
        Kind::Coverage(kind) => {
            for query in queries {
                kind.sample_labels.merge(list_sample_labels(query));
            }
        }
        Kind::Table(kind) if !kind.is_by_service => kind.is_by_service = true,
        Kind::FunctionSeries(kind) if lacks_service(&kind.group_by) => {
            kind.group_by.insert(0, SERVICE_NAME.to_owned());
            if let FunctionSelector::Names(names) = &mut kind.functions {
                *names = queries.iter().filter_map(|query| find_function_names(query)).flatten().cloned().collect();
            }
        }
        Kind::LabelSets(kind) if kind.names.is_empty() || !lacks_service(&kind.names) => {}
        Kind::LabelSets(kind) => kind.names.push(SERVICE_NAME.to_owned()),
        _ => return None,
    }
    Some(batched)
}

fn list_sample_labels(query: &Query) -> SampleLabelNamesByService {
    if let Kind::Coverage(kind) = &query.kind {
        kind.sample_labels.clone()
    } else {
        SampleLabelNamesByService::default()
    }
}

fn find_function_names(query: &Query) -> Option<&BTreeSet<String>> {
    let Kind::FunctionSeries(kind) = &query.kind else { return None };
    if let FunctionSelector::Names(names) = &kind.functions { Some(names) } else { None }
}

/// Returns one part for each of the `queries`, from the result of their batched query.
pub(super) fn split_result(queries: &[&Query], result: PartialResult) -> Vec<Part> {
    let places = Places { queries, by_service: queries.iter().filter_map(|it| find_service(it)).zip(0..).collect() };
    match result {
        PartialResult::Coverage(all) if !all.new_sample_labels.is_empty() => places.split_sample_labels(&all),
        PartialResult::Coverage(all) if all.has_states && !is_of_snapshots(queries[0]) => {
            vec![Part::AskAlone; queries.len()]
        }
        PartialResult::Coverage(all) => to_answers(places.split_coverage(all)),
        PartialResult::Table(all) => to_answers(places.split_table(all)),
        PartialResult::FunctionSeries(all) => to_answers(places.split_series(all)),
        PartialResult::LabelSets(all) => to_answers(places.split_label_sets(all)),
        _ => vec![Part::AskAlone; queries.len()],
    }
}

/// Whether all profiles of the type are snapshots. Of other types, a service may declare that for itself.
fn is_of_snapshots(query: &Query) -> bool {
    query.selection.profile_type.as_ref().is_some_and(|id| is_gauge_profile_type(&id.to_string()))
}

fn to_answers(results: Vec<impl Into<PartialResult>>) -> Vec<Part> {
    results.into_iter().map(|result| Part::Answer(Ok(result.into()))).collect()
}

/// Finds the query of each service.
struct Places<'a> {
    queries: &'a [&'a Query],
    by_service: BTreeMap<&'a str, usize>,
}

impl Places<'_> {
    fn find(&self, service: Option<&str>) -> Option<usize> {
        self.by_service.get(service?).copied()
    }

    /// A coverage with new sample labels has no processes. The services that have such labels ask again by themselves.
    fn split_sample_labels(&self, all: &Coverage) -> Vec<Part> {
        let mut parts = vec![Part::AskAgain; self.queries.len()];
        for new in all.new_sample_labels.iter() {
            let Some(at) = self.find(Some(new.service)) else { return vec![Part::AskAlone; self.queries.len()] };
            let mut own = Coverage::new(all.cell_ms);
            for name in new.label_names {
                own.new_sample_labels.insert(new.service, name);
            }
            parts[at] = Part::Answer(Ok(own.into()));
        }
        parts
    }

    fn split_coverage(&self, all: Coverage) -> Vec<Coverage> {
        let mut parts = vec![Coverage::new(all.cell_ms); self.queries.len()];
        for process in all.processes {
            let Some(at) = self.find(process.labels.get(SERVICE_NAME)) else { continue };
            parts[at].has_states |= all.has_states && !process.groups.is_empty();
            parts[at].processes.push(process);
        }
        parts
    }

    fn split_table(&self, all: FunctionTable) -> Vec<FunctionTable> {
        let mut parts = vec![FunctionTable::default(); self.queries.len()];
        for (service, rows) in all.into_rows() {
            let Some(at) = self.find(service.as_deref()) else { continue };
            parts[at] = rows.into();
        }
        parts
    }

    fn split_series(&self, all: FunctionSeriesResult) -> Vec<FunctionSeriesResult> {
        let mut parts = vec![FunctionSeriesResult::default(); self.queries.len()];
        let take_place =
            |group: &mut Vec<Option<String>>| self.find(group.drain(..group.len().min(1)).next()?.as_deref());
        for mut series in all.functions {
            let Some(at) = take_place(&mut series.group) else { continue };
            if find_function_names(self.queries[at]).is_none_or(|names| names.contains(&series.function)) {
                parts[at].functions.push(series);
            }
        }
        for mut totals in all.totals {
            let Some(at) = take_place(&mut totals.group) else { continue };
            parts[at].totals.push(totals);
        }
        parts
    }

    fn split_label_sets(&self, all: BTreeSet<Labels>) -> Vec<BTreeSet<Labels>> {
        let mut parts = vec![BTreeSet::new(); self.queries.len()];
        for set in all {
            let Some(at) = self.find(set.get(SERVICE_NAME)) else { continue };
            let Kind::LabelSets(kind) = &self.queries[at].kind else { continue };
            let own =
                set.filtered(|label| kind.names.is_empty() || kind.names.iter().any(|name| **name == *label.name));
            parts[at].extend((!own.is_empty()).then_some(own));
        }
        parts
    }
}
