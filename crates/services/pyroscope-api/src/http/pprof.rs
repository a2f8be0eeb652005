//! `/api/v1/pprof` returns a merged profile as a pprof file. On request, it applies a stack filter and keeps the labels of samples.

use std::collections::HashMap;
use std::sync::Arc;

use axum::body::Body;
use axum::extract::{RawQuery, State};
use axum::response::{IntoResponse as _, Response};
use flamelake_api::google::v1::{Label, Profile};
use flamelake_model::HOUR_MS;
use flamelake_pprof::LABEL_MARKER_FUNCTION_NAME;
use flamelake_query_frontend::check::{SampleFilterInput, StacktracesInput};
use flamelake_query_frontend::describe::Describe as _;
use flamelake_query_frontend::http::selector::TypedSelector;
use flamelake_query_frontend::http::{GROUP_BY_MAX, answer, with_form};
use flamelake_query_frontend::notices::RequestHead;
use flamelake_query_frontend::request::Request;
use flamelake_rpc::HttpError;
use flamelake_rpc::large_answers::run_blocking;
use http::header;
use prost::Message as _;

use super::{Routes, stacktraces};
use crate::PyroscopeApi;
use crate::exports::Delivery;
use crate::render::ProfileConsumer;

pub(super) async fn export(
    State(routes): State<Arc<Routes>>,
    head: RequestHead,
    RawQuery(query): RawQuery,
    body: Body,
) -> Result<Response, HttpError> {
    let request = routes.request(&head)?;
    let params = with_form(query, body).await?;
    let api = &routes.api;
    let query = TypedSelector::parse("query", params.get("query"))?;
    let mut input = stacktraces(&query, params.range(["from", "until"], HOUR_MS, api.frontend.now().0)?, &params);
    let labels = params.all("label").take(GROUP_BY_MAX).map(str::to_owned).collect();
    input.filter = SampleFilterInput { labels, ..params.sample_filter() };
    respond(api, &request, &input).await
}

pub(super) async fn respond(
    api: &PyroscopeApi,
    request: &Request,
    input: &StacktracesInput,
) -> Result<Response, HttpError> {
    let description = input.describe("pprof");
    let bytes = if input.filter.labels.is_empty() {
        let export = api.encoded_pprof(request, input, ProfileConsumer::File, Delivery::Encoded);
        api.frontend.run(request, description, Box::pin(export)).await?
    } else {
        let profile = api.frontend.run(request, description, Box::pin(api.pprof(request, input))).await?;
        run_blocking(move || profile.map(|profile| with_labels(profile).encode_to_vec())).await?
    };
    Ok(answer(bytes, |bytes| ([(header::CONTENT_TYPE, "application/octet-stream")], bytes).into_response()))
}

/// Restores the labels of samples. During the merge, each label is encoded as a synthetic frame at the root of the stack; this replaces
/// those frames with pprof labels.
fn with_labels(mut profile: Profile) -> Profile {
    let Some(mark) = profile.string_table.iter().position(|text| text == LABEL_MARKER_FUNCTION_NAME) else {
        return profile;
    };
    let marks = profile.function.extract_if(.., |function| function.name == mark as i64);
    let of_functions: HashMap<u64, Label> = marks
        .map(|function| (function.id, Label { key: function.filename, str: function.system_name, ..Label::default() }))
        .collect();
    let mut labels = HashMap::new();
    profile.location.retain(|location| {
        let label = location.line.iter().find_map(|line| of_functions.get(&line.function_id));
        labels.extend(label.map(|label| (location.id, *label)));
        label.is_none()
    });
    for sample in &mut profile.sample {
        sample.label = sample.location_id.extract_if(.., |id| labels.contains_key(id)).map(|id| labels[&id]).collect();
    }
    profile
}
