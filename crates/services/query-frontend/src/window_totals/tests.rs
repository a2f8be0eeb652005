//! Tests the queries of recording rules. A window excludes its start and includes its end.

use flamelake_config::Limits;
use flamelake_model::function_selector::FunctionSelector;
use flamelake_model::selector::Selector;
use flamelake_model::{ProfileType, TenantId};
use flamelake_query_model::function_series::{FunctionSeriesPoint, FunctionSeriesResult};
use flamelake_query_model::query::{Kind, PartialResult, PartialTimeSeriesPoint, Query};

use super::*;
use crate::fixture::api_with_results;

/// Returns the value 1 at the start of a range and 40 at its end. The values of functions are higher by 2.
fn result(query: &Query) -> PartialResult {
    let range = query.selection.range;
    let values = [(range.start(), 1), (range.end(), 40)];
    match &query.kind {
        Kind::TimeSeries(query) => {
            assert_eq!(query.step_ms, range.end().0 - range.start().0);
            let point = |(timestamp, sum)| PartialTimeSeriesPoint {
                timestamp,
                sum,
                profiles: 1,
                exemplar: None,
                annotations: Vec::new(),
            };
            let group = query.group_by.iter().map(|name| Some(format!("a {name}"))).collect();
            PartialResult::TimeSeries(vec![PartialTimeSeries { group, points: values.map(point).to_vec() }])
        }
        Kind::FunctionSeries(query) => {
            let FunctionSelector::Names(names) = &query.functions else { panic!("one function") };
            let point = |(timestamp, total)| FunctionSeriesPoint { timestamp, self_value: 7, total: total + 2 };
            let functions = names.iter().map(|name| FunctionTimeSeries {
                group: vec![Some(name.clone())],
                function: name.clone(),
                points: values.map(point).to_vec(),
            });
            PartialResult::FunctionSeries(FunctionSeriesResult { functions: functions.collect(), totals: Vec::new() })
        }
        other => panic!("unexpected {other:?}"),
    }
}

async fn check(function: Option<&str>, group: &str, total: i64) {
    let api = api_with_results(Limits::default(), result);
    let now_ms = api.now().0.0;
    let query = ProfileTotalsQuery {
        tenant: TenantId::parse("a").unwrap(),
        profile_type: ProfileType::parse("a:b:c:d:e").unwrap(),
        selector: Selector::all(),
        function: function.map(str::to_owned),
        group_by: vec!["pod".to_owned()],
        value: RecordingRuleAggregation::Sum,
        start_ms: now_ms - 60_000,
        end_ms: now_ms,
    };
    let expected = SeriesGroupAggregate { group: vec![Some(group.to_owned())], total };
    let answer = api.window_totals(query).await.unwrap();
    assert_eq!(answer, PossiblyIncompleteAnswer { value: vec![expected], excluded: vec!["block X: cut".to_owned()] });
}

#[tokio::test]
async fn what_came_at_the_start_belongs_to_the_window_before() {
    check(None, "a pod", 40).await;
    check(Some("main.work"), "main.work", 42).await;
}
