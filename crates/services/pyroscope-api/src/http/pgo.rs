//! `GET /api/v1/pgo/go` merges the CPU profiles of a service into a `default.pgo` for `go build -pgo`.

use std::io::Write as _;
use std::sync::Arc;

use axum::extract::{RawQuery, State};
use axum::response::{IntoResponse as _, Response};
use flamelake_api::go_pgo_rejection_reason;
use flamelake_api::google::v1::Profile;
use flamelake_model::selector::{MatchOp, Matcher, Selector};
use flamelake_model::{ErrorCode, HOUR_MS, StatusError, label_name};
use flamelake_query_frontend::check::{SampleFilterInput, StacktracesInput};
use flamelake_query_frontend::describe::Describe as _;
use flamelake_query_frontend::http::{Params, answer};
use flamelake_query_frontend::notices::RequestHead;
use flamelake_query_model::query::kind::GoPgoOptions;
use flamelake_rpc::HttpError;
use flamelake_rpc::large_answers::run_blocking;
use flate2::Compression;
use flate2::write::GzEncoder;
use http::header;
use prost::Message as _;

use super::Routes;

/// The profile type under which Go's CPU profiles are stored.
const CPU: &str = "process_cpu:cpu:nanoseconds:cpu:nanoseconds";
/// The default length of the range. One day is enough to show where a service spends its time.
const LENGTH_MS: i64 = 24 * HOUR_MS;
/// The number of stack frames to keep, counted from the leaf. The Go compiler uses only the innermost call of each stack. The further
/// frames serve to distinguish recursive calls.
const KEEP_LOCATIONS: u32 = 5;

pub(super) async fn go(
    State(routes): State<Arc<Routes>>,
    head: RequestHead,
    RawQuery(query): RawQuery,
) -> Result<Response, HttpError> {
    let request = routes.request(&head)?;
    let params = Params::new(query);
    let api = &routes.api;
    let (start, end) = params.range(["from", "until"], LENGTH_MS, api.frontend.now().0)?;
    if !params.stack_filter().stacks.is_empty() {
        return Err(StatusError::invalid_argument(
            "a profile for profile-guided optimisation must have unfiltered stacks: remove the stack filter",
        )
        .into());
    }
    let given = |name: &str, default: &str| match params.get(name) {
        "" => default.to_owned(),
        given => given.to_owned(),
    };
    let input = StacktracesInput {
        profile_type: given("type", CPU),
        label_selector: selector(params.get("service"), params.get("query"))?,
        start: start.0,
        end: end.0,
        max_nodes: 0,
        filter: SampleFilterInput {
            go_pgo: Some(GoPgoOptions { keep_locations: KEEP_LOCATIONS, aggregate_callees: true }),
            ..SampleFilterInput::default()
        },
    };
    let profile = api.frontend.run(&request, input.describe("pgo"), api.pprof(&request, &input)).await?;
    if profile.value.sample.is_empty() {
        let why = format!("no {} profile matches {} in this time range", input.profile_type, input.label_selector);
        return Err(StatusError::new(ErrorCode::NotFound, why).into());
    }
    if let Some(why) = go_pgo_rejection_reason(&profile.value) {
        return Err(StatusError::new(ErrorCode::FailedPrecondition, why).into());
    }
    let excluded = profile.excluded;
    let packed = run_blocking(move || pack(&profile.value)).await??;
    let headers = [
        (header::CONTENT_TYPE, "application/octet-stream"),
        (header::CONTENT_DISPOSITION, r#"attachment; filename="default.pgo""#),
    ];
    Ok(answer(flamelake_model::PossiblyIncompleteAnswer { value: packed, excluded }, |packed| {
        (headers, packed).into_response()
    }))
}

/// Combines the parameters `service` and `query` into one selector. At least one of them is required.
fn selector(service: &str, query: &str) -> Result<String, StatusError> {
    let mut matchers = match query {
        "" => Vec::new(),
        query => {
            let parsed = Selector::parse(query).map_err(|error| StatusError::invalid_argument(error.message))?;
            parsed.matchers().to_vec()
        }
    };
    if !service.is_empty() {
        matchers.push(Matcher::new(label_name::SERVICE_NAME, MatchOp::Equal, service)?);
    }
    if matchers.is_empty() {
        return Err(StatusError::invalid_argument("a service is required: set service=NAME or query={…}"));
    }
    Ok(Selector::from_matchers(matchers).to_string())
}

fn pack(profile: &Profile) -> Result<Vec<u8>, StatusError> {
    let mut packed = GzEncoder::new(Vec::new(), Compression::default());
    packed
        .write_all(&profile.encode_to_vec())
        .and_then(|()| packed.finish())
        .map_err(|error| StatusError::new(ErrorCode::Internal, error.to_string()))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn service_and_query_narrow_each_other() {
        assert_eq!(selector("shop", "").unwrap(), r#"{service_name="shop"}"#);
        assert_eq!(selector("shop", r#"{version="2"}"#).unwrap(), r#"{version="2",service_name="shop"}"#);
        assert_eq!(selector("", r#"{version="2"}"#).unwrap(), r#"{version="2"}"#);
        assert_eq!(selector("", "").unwrap_err().code, ErrorCode::InvalidArgument);
        assert_eq!(selector("", "{").unwrap_err().code, ErrorCode::InvalidArgument);
    }
}
