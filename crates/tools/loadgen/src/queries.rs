//! The standard queries: their requests, and summaries of their answers by which two servers can be compared.

use anyhow::Context as _;
use flamelake_api::google::v1::Profile;
use flamelake_api::querier::v1::{
    DiffRequest, DiffResponse, ProfileTypesRequest, ProfileTypesResponse, SelectMergeProfileRequest,
    SelectMergeStacktracesRequest, SelectMergeStacktracesResponse, SelectSeriesRequest, SelectSeriesResponse,
    SeriesRequest, SeriesResponse,
};
use flamelake_api::types::v1::{LabelValuesRequest, LabelValuesResponse};
use prost::Message;
use prost::bytes::Bytes;
use serde::Serialize;
use serde::de::DeserializeOwned;

use crate::fleet::{POD, SERVICE, VERSIONS};
use crate::server::{JSON, PROTOBUF};

const CPU: &str = "process_cpu:cpu:nanoseconds:cpu:nanoseconds";
const HEAP: &str = "memory:inuse_space:bytes:space:bytes";
/// The name of the flame graph query over all services. Its total must equal the CPU time of the whole load.
pub(crate) const ALL_SERVICES_QUERY: &str = "flame graph, all services, CPU type";

/// The start and the end of a query, in milliseconds.
pub(crate) type TimeRangeMs = (i64, i64);

/// One benchmark query: how to build its Connect request, and how to summarise the response.
pub(crate) struct Query {
    pub(crate) name: &'static str,
    pub(crate) path: String,
    pub(crate) content_type: &'static str,
    pub(crate) request: Box<dyn Fn(TimeRangeMs) -> Bytes>,
    pub(crate) summarise: Box<dyn Fn(Bytes) -> anyhow::Result<ResponseSummary>>,
}

/// A summary of a query's response, by which two servers can be compared. `text` describes it, such as by its number of items. `total` is
/// the sum of its values, if it has any.
#[derive(Debug)]
pub(crate) struct ResponseSummary {
    pub(crate) text: String,
    pub(crate) total: Option<i64>,
}

/// Returns the standard queries with the given names, or all of them if `names` is empty.
pub(crate) fn select_by_name(names: &[String]) -> anyhow::Result<Vec<Query>> {
    let mut queries = standard();
    let known: Vec<_> = queries.iter().map(|query| query.name).collect();
    for name in names {
        let found = known.iter().find(|known| **known == name.as_str());
        found.with_context(|| format!("unknown query {name:?}; the available queries are {known:#?}"))?;
    }
    queries.retain(|query| names.is_empty() || names.iter().any(|name| name == query.name));
    Ok(queries)
}

fn standard() -> Vec<Query> {
    let service = format!(r#"{{service_name="{SERVICE}"}}"#);
    vec![
        flame_graph(ALL_SERVICES_QUERY, PROTOBUF, stacktraces(CPU, "{}".to_owned(), None)),
        flame_graph("flame graph, one service", PROTOBUF, stacktraces(CPU, service.clone(), None)),
        flame_graph("flame graph, one service, JSON", JSON, stacktraces(CPU, service.clone(), None)),
        flame_graph("flame graph, one service, 2,048 nodes", PROTOBUF, stacktraces(CPU, service.clone(), Some(2048))),
        flame_graph("flame graph, one pod", PROTOBUF, stacktraces(CPU, format!(r#"{{pod="{POD}"}}"#), None)),
        flame_graph("flame graph, heap, 2,048 nodes", PROTOBUF, stacktraces(HEAP, "{}".to_owned(), Some(2048))),
        comparison("Diff of two versions"),
        time_series("SelectSeries by pod, step 15 s", vec!["pod".to_owned()]),
        time_series("SelectSeries total", Vec::new()),
        export("SelectMergeProfile, one service", PROTOBUF, service.clone()),
        export("SelectMergeProfile, one service, JSON", JSON, service),
        query(
            "ProfileTypes",
            "ProfileTypes",
            PROTOBUF,
            |(start, end)| ProfileTypesRequest { start, end },
            |answer: ProfileTypesResponse| counted(format!("{} types", answer.profile_types.len())),
        ),
        query(
            "LabelValues",
            "LabelValues",
            PROTOBUF,
            |(start, end)| LabelValuesRequest { name: "pod".to_owned(), start, end, ..Default::default() },
            |answer: LabelValuesResponse| counted(format!("{} values", answer.names.len())),
        ),
        query(
            "Series",
            "Series",
            PROTOBUF,
            |(start, end)| {
                let label_names = vec!["service_name".to_owned(), "__profile_type__".to_owned()];
                SeriesRequest { label_names, start, end, ..Default::default() }
            },
            |answer: SeriesResponse| counted(format!("{} sets", answer.labels_set.len())),
        ),
    ]
}

fn stacktraces(profile_type: &str, label_selector: String, max_nodes: Option<i64>) -> SelectMergeStacktracesRequest {
    let profile_type_id = profile_type.to_owned();
    SelectMergeStacktracesRequest { profile_type_id, label_selector, max_nodes, ..Default::default() }
}

fn flame_graph(name: &'static str, content_type: &'static str, request: SelectMergeStacktracesRequest) -> Query {
    query(
        name,
        "SelectMergeStacktraces",
        content_type,
        move |(start, end)| SelectMergeStacktracesRequest { start, end, ..request.clone() },
        |answer: SelectMergeStacktracesResponse| {
            let graph = answer.flamegraph.unwrap_or_default();
            summed(graph.total, graph.levels.iter().map(|level| level.values.len() / 4).sum(), "bars")
        },
    )
}

fn comparison(name: &'static str) -> Query {
    query(
        name,
        "Diff",
        PROTOBUF,
        |(start, end)| {
            let [left, right] = VERSIONS.map(|version| {
                let selector = format!(r#"{{service_name="{SERVICE}",version="{version}"}}"#);
                Some(SelectMergeStacktracesRequest { start, end, ..stacktraces(CPU, selector, None) })
            });
            DiffRequest { left, right }
        },
        |answer: DiffResponse| {
            let graph = answer.flamegraph.unwrap_or_default();
            summed(graph.total, graph.levels.iter().map(|level| level.values.len() / 7).sum(), "bars")
        },
    )
}

fn time_series(name: &'static str, group_by: Vec<String>) -> Query {
    let profile_type_id = CPU.to_owned();
    let label_selector = "{}".to_owned();
    let request = SelectSeriesRequest { profile_type_id, label_selector, group_by, step: 15.0, ..Default::default() };
    query(
        name,
        "SelectSeries",
        PROTOBUF,
        move |(start, end)| SelectSeriesRequest { start, end, ..request.clone() },
        |answer: SelectSeriesResponse| {
            let points: usize = answer.series.iter().map(|series| series.points.len()).sum();
            counted(format!("{} series, {points} points", answer.series.len()))
        },
    )
}

fn export(name: &'static str, content_type: &'static str, label_selector: String) -> Query {
    let request = SelectMergeProfileRequest { profile_type_id: CPU.to_owned(), label_selector, ..Default::default() };
    query(
        name,
        "SelectMergeProfile",
        content_type,
        move |(start, end)| SelectMergeProfileRequest { start, end, ..request.clone() },
        |profile: Profile| {
            summed(
                profile.sample.iter().filter_map(|sample| sample.value.first()).sum(),
                profile.sample.len(),
                "samples",
            )
        },
    )
}

fn query<Request: Message + Serialize + 'static, Answer: Message + DeserializeOwned + Default + 'static>(
    name: &'static str,
    method: &str,
    content_type: &'static str,
    request: impl Fn(TimeRangeMs) -> Request + 'static,
    summarise: fn(Answer) -> ResponseSummary,
) -> Query {
    let is_json = content_type == JSON;
    let encode = move |request: Request| {
        if is_json {
            serde_json::to_vec(&request).expect("API messages can be serialised as JSON")
        } else {
            request.encode_to_vec()
        }
    };
    Query {
        name,
        path: format!("/querier.v1.QuerierService/{method}"),
        content_type,
        request: Box::new(move |range| encode(request(range)).into()),
        summarise: Box::new(move |bytes: Bytes| {
            Ok(summarise(if is_json { serde_json::from_slice(&bytes)? } else { Answer::decode(bytes)? }))
        }),
    }
}

fn counted(text: String) -> ResponseSummary {
    ResponseSummary { text, total: None }
}

fn summed(total: i64, count: usize, things: &str) -> ResponseSummary {
    ResponseSummary { text: format!("total {total}, {count} {things}"), total: Some(total) }
}
