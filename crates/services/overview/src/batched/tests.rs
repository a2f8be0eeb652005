//! Tests the waiting and the splitting against a model of a store. `scripts/check/scorecard.py` compares batched queries of real profiles with
//! single ones.

use std::collections::BTreeSet;
use std::sync::atomic::{AtomicUsize, Ordering};

use flamelake_config::Limits;
use flamelake_model::function_selector::FunctionSelector;
use flamelake_model::label_name::SERVICE_NAME;
use flamelake_model::process::SampleLabelNamesByService;
use flamelake_model::selector::Selector;
use flamelake_model::sender::SenderKind;
use flamelake_model::{Labels, TenantId, TimeRange, TimestampMs};
use flamelake_query_frontend::fixture::api_with_answers;
use flamelake_query_model::coverage::{Coverage, ProcessCoverage};
use flamelake_query_model::function_series::{AllFunctionsTotalSeries, FunctionSeriesResult, FunctionTimeSeries};
use flamelake_query_model::query::{Kind, PartialAnswer, QueryStats, Selection, kind};
use futures::future::join_all;

use super::*;

/// Some names are regular expressions. `threaded` has a sample label, `gauge` has snapshots, and a block of `damaged` cannot be read.
const SERVICES: [&str; 7] = ["a", "a.*", "a|b", "b", "damaged", "gauge", "threaded"];

/// Each service has one pod, which runs `main` and a function that is named like the service.
fn answer_from_model(query: &Query) -> PartialAnswer {
    let selector = &query.selection.selector;
    let services: Vec<_> =
        SERVICES.into_iter().filter(|it| selector.may_match_series_with_label(SERVICE_NAME, it)).collect();
    let labels = |service: &str| Labels::from_pairs([(SERVICE_NAME, service), ("pod", &format!("{service}-0"))]);
    let result = match &query.kind {
        Kind::LabelSets(kind) => {
            let reduce =
                |service: &&str| labels(service).filtered(|label| kind.names.contains(&label.name.to_string()));
            services.iter().map(reduce).filter(|set| !set.is_empty()).collect::<BTreeSet<_>>().into()
        }
        Kind::Coverage(kind) => {
            let mut coverage = Coverage::new(kind.cell_ms);
            if services.contains(&"threaded") && !kind.sample_labels.contains("threaded", "thread") {
                coverage.new_sample_labels.insert("threaded", "thread");
            } else {
                coverage.has_states = services.contains(&"gauge");
                coverage.processes.extend(services.iter().map(|service| ProcessCoverage {
                    labels: labels(service),
                    sender: SenderKind::Process,
                    summaries: Vec::new(),
                    groups: Vec::new(),
                    members: Vec::new(),
                }));
            }
            coverage.into()
        }
        Kind::FunctionSeries(kind) => {
            let mut series = FunctionSeriesResult::default();
            for service in &services {
                let group: Vec<_> =
                    kind.group_by.iter().map(|name| labels(service).get(name).map(str::to_owned)).collect();
                for function in [service, "main"].into_iter().filter(|name| kind.functions.matches(name)) {
                    let function = function.to_owned();
                    series.functions.push(FunctionTimeSeries { group: group.clone(), function, points: Vec::new() });
                }
                series.totals.push(AllFunctionsTotalSeries { group, points: Vec::new() });
            }
            series.into()
        }
        _ => services.iter().map(|service| (*service).to_owned()).collect::<BTreeSet<_>>().into(),
    };
    let excluded: Vec<_> = services.contains(&"damaged").then(|| "block X: cut".to_owned()).into_iter().collect();
    PartialAnswer { result, stats: QueryStats { excluded, ..QueryStats::default() } }
}

fn select(service: Option<&str>, kind: impl Into<Kind>) -> Query {
    let selector = service.map_or_else(Selector::all, |service| Selector::all().with_equal(SERVICE_NAME, service));
    Query::new(Selection { profile_type: None, selector, range: TimeRange::since(TimestampMs(0)) }, kind)
}

fn ask_for_coverage(service: &str, sample_labels: SampleLabelNamesByService) -> Query {
    select(Some(service), kind::Coverage { group_by: Vec::new(), cell_ms: 60_000, sample_labels, may_pool: false })
}

fn ask_for_series(service: &str, function: &str) -> Query {
    let functions = FunctionSelector::Names([function.to_owned()].into());
    select(Some(service), kind::FunctionSeries { functions, group_by: vec!["pod".to_owned()], step_ms: 60_000 })
}

/// Lets each service ask its queries in turn, and requires the answers that they would get alone. Returns how many queries have run.
async fn count_queries(services: &[&str], list_queries: impl Fn(&str) -> Vec<Query>) -> usize {
    let count = Arc::new(AtomicUsize::new(0));
    let counted = Arc::clone(&count);
    let api = api_with_answers(Limits::default(), move |query| {
        counted.fetch_add(1, Ordering::Relaxed);
        answer_from_model(query)
    });
    let batched = BatchedQueries::new(&api, BatchOwner::Check(TenantId::anonymous()));
    let ask = async |handle: Arc<BatcherHandle<BatchOwner>>, queries: Vec<Query>| {
        for query in queries {
            let alone = answer_from_model(&query);
            let expected = if alone.stats.excluded.is_empty() { Ok(alone.result) } else { Err(ErrorCode::DataLoss) };
            let answer = handle.ask(query).await.map_err(|error| error.code);
            assert_eq!(format!("{answer:?}"), format!("{expected:?}"));
        }
    };
    let detectors: Vec<_> = services.iter().map(|service| ask(batched.add_handle(), list_queries(service))).collect();
    tokio::join!(join_all(detectors), batched.serve());
    count.load(Ordering::Relaxed)
}

#[tokio::test]
async fn services_that_ask_alike_get_their_own_parts_of_one_answer() {
    let list_queries = |service: &str| {
        vec![
            select(Some(service), kind::LabelSets { names: vec!["pod".to_owned()] }),
            select(Some(service), kind::LabelSets { names: vec!["absent".to_owned()] }),
            ask_for_coverage(service, SampleLabelNamesByService::default()),
            ask_for_series(service, if service == "b" { "main" } else { service }),
        ]
    };
    assert_eq!(count_queries(&SERVICES[1..4], list_queries).await, 4);
    assert_eq!(count_queries(&SERVICES[..1], list_queries).await, 4);
}

#[tokio::test]
async fn services_that_ask_more_catch_up_at_the_next_coverage() {
    let list_queries = |service: &str| {
        let coverage = ask_for_coverage(service, SampleLabelNamesByService::default());
        let series = vec![ask_for_series(service, "main"); service.len() - 1];
        [vec![coverage.clone()], series, vec![coverage]].concat()
    };
    assert_eq!(count_queries(&SERVICES[..4], list_queries).await, 1 + 2 + 1);
}

#[tokio::test]
async fn the_sample_labels_and_snapshots_of_one_service_stay_its_own() {
    let list_queries = |service: &str| {
        let mut known = SampleLabelNamesByService::default();
        let first = ask_for_coverage(service, known.clone());
        known.insert("threaded", "thread");
        [first].into_iter().chain((service == "threaded").then(|| ask_for_coverage(service, known))).collect()
    };
    assert_eq!(count_queries(&["a", "b", "threaded"], list_queries).await, 2);
    assert_eq!(count_queries(&["a", "b", "gauge"], list_queries).await, 1 + 3);
}

#[tokio::test]
async fn a_damaged_service_does_not_fail_the_others() {
    assert_eq!(count_queries(&["a", "b", "damaged"], |service| vec![ask_for_series(service, "main")]).await, 1 + 3);
}

#[tokio::test]
async fn a_request_goes_on_without_damaged_data_and_reports_it() {
    let api = api_with_answers(Limits::default(), answer_from_model);
    let request = api.begin_own_request(&TenantId::anonymous());
    let batched = BatchedQueries::new(&api, BatchOwner::Request(Box::new(request.clone())));
    let ask = async |handle: Arc<BatcherHandle<BatchOwner>>, service: &str| {
        let query = ask_for_series(service, "main");
        let expected = answer_from_model(&query).result;
        let answer = handle.ask(query).await.unwrap();
        assert_eq!(format!("{answer:?}"), format!("{expected:?}"));
    };
    let detectors = ["a", "damaged"].map(|service| ask(batched.add_handle(), service));
    tokio::join!(join_all(detectors), batched.serve());
    assert_eq!(request.notices.list_excluded_by_query(), ["block X: cut"]);
}

#[tokio::test]
async fn a_query_about_the_tenant_runs_once_and_one_that_cannot_be_split_runs_for_each() {
    let mut of_tenant = select(None, kind::LabelNames);
    of_tenant.selection.selector = Selector::parse(r#"{service_name!="damaged"}"#).unwrap();
    assert_eq!(count_queries(&["a", "b"], |_| vec![of_tenant.clone(); 2]).await, 1);
    assert_eq!(count_queries(&["a", "b"], |service| vec![select(Some(service), kind::LabelNames)]).await, 2);
}
