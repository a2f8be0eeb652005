//! Serves `querier.v1.QuerierService` on the public port. This module only converts requests to inputs and answers to responses.

mod describe;

use std::sync::Arc;

use async_trait::async_trait;
use flamelake_api::querier::v1;
use flamelake_api::roles::StacktraceMerger;
use flamelake_api::types::v1 as types;
use flamelake_api::{FastEncodingDiffResponse, FastEncodingStacktracesResponse, StacktracesResponse};
use flamelake_model::{PossiblyIncompleteAnswer, StatusError, TenantId, TimeRange};
use flamelake_query_frontend::check::{HeatmapInput, SampleFilterInput, SeriesInput, StacktracesInput};
use flamelake_query_frontend::notices::{Notices, PARTIAL_HEADER, partial_header};
use flamelake_query_frontend::request::Request;
use flamelake_query_model::query::kind::GoPgoOptions;
use flamelake_rpc::{MethodIdempotence, RequestContext, ResponseWithHeaders, RpcRouter};

use self::describe::describe;
use crate::exports::Delivery;
use crate::render::ProfileConsumer;
use crate::{PyroscopeApi, about};

/// Wraps an RPC handler so that it waits in the query queue and runs within the timeout. Response headers report excluded data and a
/// shortened range.
macro_rules! in_turn {
    ($api:expr, $name:literal, $handler:expr) => {{
        let api = $api.clone();
        move |context: RequestContext, message| {
            let api = api.clone();
            async move {
                let request = begin_request(&api, &context);
                let description = describe($name, &message);
                let call = Box::pin(api.frontend.run(&request, description, $handler(&api, &request, message)));
                call.await.map(|answer| reply(&request, answer))
            }
        }
    }};
}

/// Registers one method of the query service with the router.
macro_rules! method {
    ($router:expr, $api:expr, $name:literal, $handler:expr) => {{
        let path = concat!("/querier.v1.QuerierService/", $name);
        $router.with_unary_method_returning_headers(path, MethodIdempotence::Yes, in_turn!($api, $name, $handler))
    }};
}

impl PyroscopeApi {
    /// Returns the methods of the public query service.
    ///
    /// `async_query_handler` answers `SelectMergeStacktraces` if asynchronous queries are enabled. `has_recording_rules` is true
    /// if the server also offers recording rules.
    pub fn rpc_routes(
        &self,
        async_query_handler: Option<Arc<dyn StacktraceMerger>>,
        has_recording_rules: bool,
    ) -> RpcRouter {
        let router = about::rpc(has_recording_rules);
        let router = method!(router, self, "ProfileTypes", profile_types);
        let router = method!(router, self, "LabelNames", label_names);
        let router = method!(router, self, "LabelValues", label_values);
        let router = method!(router, self, "Series", series_labels);
        let router = stacktraces(router, self.clone(), async_query_handler.unwrap_or_else(|| Arc::new(self.clone())));
        let router = method!(router, self, "SelectMergeSpanProfile", merge_span_profile);
        let export = in_turn!(self, "SelectMergeProfile", merge_profile);
        let router = router.with_pre_encoded_method(
            "/querier.v1.QuerierService/SelectMergeProfile",
            flamelake_api::profile_to_json,
            export,
        );
        let router = method!(router, self, "SelectSeries", select_series);
        let router = method!(router, self, "SelectHeatmap", select_heatmap);
        let router = method!(router, self, "GetProfileStats", profile_stats);
        let router = method!(router, self, "AnalyzeQuery", analyze_query);
        method!(router, self, "Diff", diff)
    }
}

/// Registers `SelectMergeStacktraces`, which asynchronous queries may answer instead of this API.
fn stacktraces(router: RpcRouter, api: PyroscopeApi, answers: Arc<dyn StacktraceMerger>) -> RpcRouter {
    router.with_unary_method_returning_headers(
        "/querier.v1.QuerierService/SelectMergeStacktraces",
        MethodIdempotence::Yes,
        move |context, message: v1::SelectMergeStacktracesRequest| {
            let api = api.clone();
            let answers = Arc::clone(&answers);
            async move {
                let request = begin_request(&api, &context);
                if message.format == v1::ProfileFormat::Pprof as i32 && message.r#async.is_none() {
                    let description = describe("SelectMergeStacktraces", &message);
                    let export = Box::pin(merge_stacktraces_as_pprof(&api, &request, message));
                    let answer = Box::pin(api.frontend.run(&request, description, export)).await?;
                    return Ok(reply(&request, answer.map(StacktracesResponse::EncodedProfile)));
                }
                let range = (message.start, message.end);
                let selector = message.label_selector.clone();
                let answer = answers.merge_stacktraces(context.tenants.as_slice(), &request.caller, message).await?;
                // The query is a request of its own, because it may run in another task. So the notices of this one are made here.
                api.frontend.range_clamp(&request, range, &selector, &[]);
                let wrap = |message| StacktracesResponse::Message(Box::new(FastEncodingStacktracesResponse(message)));
                Ok(reply(&request, answer.map(wrap)))
            }
        },
    )
}

#[async_trait]
impl StacktraceMerger for PyroscopeApi {
    async fn merge_stacktraces(
        &self,
        tenants: &[TenantId],
        caller: &str,
        message: v1::SelectMergeStacktracesRequest,
    ) -> Result<PossiblyIncompleteAnswer<v1::SelectMergeStacktracesResponse>, StatusError> {
        if message.r#async.as_ref().is_some_and(|wanted| wanted.r#type == v1::AsyncQueryType::Force as i32) {
            return Err(StatusError::unimplemented(
                "asynchronous queries are disabled: send the request without the field async, or ask the operator to set query-frontend.async-queries-enabled",
            ));
        }
        // Support for UTF-8 label names does not matter here, because the response contains no label names.
        let request =
            Request { caller: caller.into(), ..self.frontend.begin_request(tenants, false, Notices::default()) };
        let description = describe("SelectMergeStacktraces", &message);
        let call = merge_stacktraces(self, &request, message);
        Box::pin(self.frontend.run(&request, description, call)).await
    }
}

fn begin_request(api: &PyroscopeApi, context: &RequestContext) -> Request {
    api.frontend.begin_labelled_request(
        &context.tenants,
        &context.headers,
        context.utf8_label_names,
        Notices::default(),
    )
}

fn reply<T>(request: &Request, answer: PossiblyIncompleteAnswer<T>) -> ResponseWithHeaders<T> {
    let mut headers = request.notices.to_headers();
    if let Some(value) = partial_header(&answer.excluded) {
        headers.insert(PARTIAL_HEADER, value);
    }
    ResponseWithHeaders { message: answer.value, headers }
}

async fn profile_types(
    api: &PyroscopeApi,
    request: &Request,
    message: v1::ProfileTypesRequest,
) -> Result<v1::ProfileTypesResponse, StatusError> {
    let found = api.profile_types(request, message.start, message.end).await?;
    Ok(v1::ProfileTypesResponse { profile_types: found.iter().map(Into::into).collect() })
}

async fn label_names(
    api: &PyroscopeApi,
    request: &Request,
    message: types::LabelNamesRequest,
) -> Result<types::LabelNamesResponse, StatusError> {
    Ok(types::LabelNamesResponse { names: api.label_names(request, message).await? })
}

async fn label_values(
    api: &PyroscopeApi,
    request: &Request,
    message: types::LabelValuesRequest,
) -> Result<types::LabelValuesResponse, StatusError> {
    Ok(types::LabelValuesResponse { names: api.label_values(request, message).await? })
}

async fn series_labels(
    api: &PyroscopeApi,
    request: &Request,
    message: v1::SeriesRequest,
) -> Result<v1::SeriesResponse, StatusError> {
    let labels_set = api.series_labels(request, message).await?;
    Ok(v1::SeriesResponse { labels_set })
}

async fn merge_stacktraces(
    api: &PyroscopeApi,
    request: &Request,
    message: v1::SelectMergeStacktracesRequest,
) -> Result<v1::SelectMergeStacktracesResponse, StatusError> {
    use v1::ProfileFormat;
    let format = ProfileFormat::try_from(message.format).unwrap_or(ProfileFormat::Flamegraph);
    let input = stacktraces_input(message)?;
    let mut response = v1::SelectMergeStacktracesResponse::default();
    match format {
        ProfileFormat::Unspecified | ProfileFormat::Flamegraph => {
            response.flamegraph = Some(api.flamegraph(request, &input).await?)
        }
        ProfileFormat::Tree => response.tree = api.tree_bytes(request, &input).await?.into(),
        ProfileFormat::Dot => response.dot = api.dot(request, &input).await?,
        ProfileFormat::Pprof => {
            response.pprof = Some(v1::PprofProfile { profile: Some(api.pprof(request, &input).await?) })
        }
    }
    Ok(response)
}

/// Returns the field `pprof.profile` of [`merge_stacktraces`] without decoding it. Only an asynchronous query needs the message, to store it.
async fn merge_stacktraces_as_pprof(
    api: &PyroscopeApi,
    request: &Request,
    message: v1::SelectMergeStacktracesRequest,
) -> Result<Vec<u8>, StatusError> {
    api.encoded_pprof(request, &stacktraces_input(message)?, ProfileConsumer::File, Delivery::Json).await
}

async fn merge_span_profile(
    api: &PyroscopeApi,
    request: &Request,
    message: v1::SelectMergeSpanProfileRequest,
) -> Result<v1::SelectMergeSpanProfileResponse, StatusError> {
    let wants_tree = message.format == v1::ProfileFormat::Tree as i32;
    let input = StacktracesInput {
        profile_type: message.profile_type_id,
        label_selector: message.label_selector,
        start: message.start,
        end: message.end,
        max_nodes: message.max_nodes.unwrap_or_default(),
        filter: SampleFilterInput { span_ids: message.span_selector, ..SampleFilterInput::default() },
    };
    let empty = v1::SelectMergeSpanProfileResponse::default;
    if wants_tree {
        let tree = api.tree_bytes(request, &input).await?;
        return Ok(v1::SelectMergeSpanProfileResponse { tree: tree.into(), ..empty() });
    }
    let graph = api.flamegraph(request, &input).await?;
    Ok(v1::SelectMergeSpanProfileResponse { flamegraph: Some(graph), ..empty() })
}

async fn merge_profile(
    api: &PyroscopeApi,
    request: &Request,
    message: v1::SelectMergeProfileRequest,
) -> Result<Vec<u8>, StatusError> {
    let filter = SampleFilterInput {
        profile_ids: message.profile_id_selector,
        trace_ids: message.trace_id_selector,
        ..stack_trace_selector(message.stack_trace_selector)?
    };
    let input = StacktracesInput {
        profile_type: message.profile_type_id,
        label_selector: message.label_selector,
        start: message.start,
        end: message.end,
        max_nodes: message.max_nodes.unwrap_or_default(),
        filter,
    };
    api.encoded_pprof(request, &input, ProfileConsumer::Program, Delivery::Json).await
}

async fn select_series(
    api: &PyroscopeApi,
    request: &Request,
    message: v1::SelectSeriesRequest,
) -> Result<v1::SelectSeriesResponse, StatusError> {
    let input = SeriesInput {
        profile_type: message.profile_type_id,
        label_selector: message.label_selector,
        start: message.start,
        end: message.end,
        group_by: message.group_by,
        step: message.step,
        average: message.aggregation == Some(types::TimeSeriesAggregationType::Average as i32),
        filter: stack_trace_selector(message.stack_trace_selector)?,
        limit: message.limit.unwrap_or_default(),
        exemplar_type: message.exemplar_type,
    };
    Ok(v1::SelectSeriesResponse { series: api.series(request, &input).await? })
}

async fn select_heatmap(
    api: &PyroscopeApi,
    request: &Request,
    message: v1::SelectHeatmapRequest,
) -> Result<v1::SelectHeatmapResponse, StatusError> {
    let input = HeatmapInput {
        profile_type: message.profile_type_id,
        label_selector: message.label_selector,
        start: message.start,
        end: message.end,
        step: message.step,
        group_by: message.group_by,
        query_type: message.query_type,
        exemplar_type: message.exemplar_type,
        limit: message.limit.unwrap_or_default(),
    };
    Ok(v1::SelectHeatmapResponse { series: api.heatmap(request, &input).await? })
}

async fn profile_stats(
    api: &PyroscopeApi,
    request: &Request,
    _message: types::GetProfileStatsRequest,
) -> Result<types::GetProfileStatsResponse, StatusError> {
    let stats = |span: TimeRange| types::GetProfileStatsResponse {
        data_ingested: true,
        oldest_profile_time: span.start().0,
        newest_profile_time: span.end().0,
    };
    Ok(api.time_span(request).await?.map(stats).unwrap_or_default())
}

/// Always returns an empty response. The method `AnalyzeQuery` compares storage tiers, and clients expect an empty response from a server
/// that has only one.
async fn analyze_query(
    _api: &PyroscopeApi,
    _request: &Request,
    _message: v1::AnalyzeQueryRequest,
) -> Result<v1::AnalyzeQueryResponse, StatusError> {
    Ok(Default::default())
}

async fn diff(
    api: &PyroscopeApi,
    request: &Request,
    message: v1::DiffRequest,
) -> Result<FastEncodingDiffResponse, StatusError> {
    let left = stacktraces_input(message.left.unwrap_or_default())?;
    let right = stacktraces_input(message.right.unwrap_or_default())?;
    let graph = api.diff(request, &left, &right).await?;
    Ok(FastEncodingDiffResponse(v1::DiffResponse { flamegraph: Some(graph) }))
}

fn stacktraces_input(message: v1::SelectMergeStacktracesRequest) -> Result<StacktracesInput, StatusError> {
    let filter = SampleFilterInput {
        profile_ids: message.profile_id_selector,
        span_ids: message.span_selector,
        trace_ids: message.trace_id_selector,
        ..stack_trace_selector(message.stack_trace_selector)?
    };
    Ok(StacktracesInput {
        profile_type: message.profile_type_id,
        label_selector: message.label_selector,
        start: message.start,
        end: message.end,
        max_nodes: message.max_nodes.unwrap_or_default(),
        filter,
    })
}

fn stack_trace_selector(selector: Option<types::StackTraceSelector>) -> Result<SampleFilterInput, StatusError> {
    let selector = selector.unwrap_or_default();
    // A newer client may send a filter that this server does not know. Ignoring it would give a wrong answer.
    if let Some(field) = selector.unknown_field {
        return Err(StatusError::unimplemented(format!(
            "stack_trace_selector has the field {field:.100}, which this server does not support and so cannot filter by: remove the field, or upgrade the server"
        )));
    }
    let call_site = selector.call_site.into_iter().map(|location| location.name).collect();
    let go_pgo = selector
        .go_pgo
        .map(|pgo| GoPgoOptions { keep_locations: pgo.keep_locations, aggregate_callees: pgo.aggregate_callees });
    Ok(SampleFilterInput { call_site, go_pgo, ..SampleFilterInput::default() })
}

#[cfg(test)]
mod tests;
