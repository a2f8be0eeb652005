//! One request on a connection: the limits of its body, its path, and whether the connection stays open after it.

use std::convert::Infallible;
use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll};

use axum::body::Body;
use bytes::Bytes;
use futures::future::BoxFuture;
use http::{HeaderMap, HeaderValue, Request, Response, StatusCode, Version, header};
use http_body::{Frame, SizeHint};
use hyper::body::Incoming;
use tower::ServiceExt as _;

use super::client::{Client, EVICTION_GRACE};
use super::unread_body::LentBody;
use crate::bounded_body::BoundedBody;
use crate::browser;
use crate::request_path::{PrefixMatch, collapse_slashes};

/// The trailers of a gRPC response. Over HTTP/1.1, only the trailers that the `Trailer` header declares are sent.
const GRPC_TRAILERS: HeaderValue = HeaderValue::from_static("grpc-status, grpc-message, grpc-status-details-bin");

/// The beginnings of the `User-Agent` of HTTP/2 clients that fail their open requests at a GOAWAY, although these are still answered.
const CLIENTS_THAT_FAIL_AT_GOAWAY: [&str; 2] = ["Java-http-client/", "python-httpx/"];

/// Serves the requests of one connection.
pub(super) struct RequestService(pub(super) Arc<Client>);

impl hyper::service::Service<Request<Incoming>> for RequestService {
    type Response = Response<ResponseBody>;
    type Error = Infallible;
    type Future = BoxFuture<'static, Result<Self::Response, Infallible>>;

    fn call(&self, request: Request<Incoming>) -> Self::Future {
        // The request must count before hyper reads on, which it does before it polls the future.
        let open = OpenRequest::begin(Arc::clone(&self.0), request.version());
        Box::pin(async move {
            let response = serve(&open.client, request).await;
            Ok(response.map(|body| ResponseBody { body, _request: open }))
        })
    }
}

/// Counts a request as unanswered until it is dropped.
struct OpenRequest {
    client: Arc<Client>,
    version: Version,
}

impl OpenRequest {
    fn begin(client: Arc<Client>, version: Version) -> Self {
        client.progress.lock().begin_request();
        Self { client, version }
    }
}

impl Drop for OpenRequest {
    fn drop(&mut self) {
        let mut progress = self.client.progress.lock();
        progress.end_request();
        // An HTTP/1 connection becomes idle later, when the response has been written.
        if self.version >= Version::HTTP_2 && progress.unanswered == 0 {
            self.client.slot.end_work();
        }
    }
}

/// The body of a response, which keeps its request open until hyper has taken all of it.
pub(super) struct ResponseBody {
    body: Body,
    _request: OpenRequest,
}

impl http_body::Body for ResponseBody {
    type Data = Bytes;
    type Error = axum::Error;

    fn poll_frame(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
    ) -> Poll<Option<Result<Frame<Bytes>, axum::Error>>> {
        Pin::new(&mut self.body).poll_frame(context)
    }

    fn is_end_stream(&self) -> bool {
        self.body.is_end_stream()
    }

    fn size_hint(&self) -> SizeHint {
        self.body.size_hint()
    }
}

/// A connection is renewed only together with a request, when its client is waiting for the response and not about to send another.
async fn serve(client: &Client, request: Request<Incoming>) -> Response<Body> {
    let is_http1 = request.version() < Version::HTTP_2;
    if !is_http1 && client.is_due_for_renewal() && !fails_at_goaway(request.headers()) {
        client.go_away.notify_one();
    }
    let (head, body) = request.into_parts();
    let (body, unread) = LentBody::new(body, &head.headers);
    let mut response = route(client, Request::from_parts(head, body)).await;
    browser::add_security_headers(response.headers_mut());
    let is_request_read = unread.discard(client.slot.wait_for_eviction(EVICTION_GRACE)).await;
    if !is_http1 {
        return response;
    }
    if has_grpc_trailers(&response) {
        response.headers_mut().insert(header::TRAILER, GRPC_TRAILERS);
    }
    client.progress.lock().has_unread_body |= !is_request_read;
    let is_last = !is_request_read
        || client.port.shutdown.is_cancelled()
        || client.is_due_for_renewal()
        || !client.slot.may_stay_open();
    if is_last {
        response.headers_mut().insert(header::CONNECTION, HeaderValue::from_static("close"));
    }
    response
}

fn fails_at_goaway(headers: &HeaderMap) -> bool {
    let user_agent = headers.get(header::USER_AGENT).map_or(&b""[..], HeaderValue::as_bytes);
    CLIENTS_THAT_FAIL_AT_GOAWAY.iter().any(|name| user_agent.starts_with(name.as_bytes()))
}

/// Passes a request to the port's routes. Its body counts against the memory limit until they have answered.
async fn route(client: &Client, request: Request<LentBody>) -> Response<Body> {
    let port = &client.port;
    let share = port.bodies.share();
    let memory = share.memory().clone();
    let (mut head, body) = request.into_parts();
    let body = BoundedBody::new(body, Arc::clone(&share), head.version, &head.headers);
    // Attach the state of the body to the request, so that the metrics middleware (`measure`) can see whether reading the body failed.
    head.extensions.insert(share);
    head.extensions.insert(client.address);
    if let Some(connection) = &client.loopback {
        head.extensions.insert(Arc::clone(connection));
    }
    head.extensions.insert(Arc::clone(&client.slot));
    if let Some(uri) = collapse_slashes(&head.uri) {
        head.uri = uri;
    }
    // Remove the path prefix before routing and authorisation, so that both see the same path.
    match port.config.path_prefix.strip(&head.uri) {
        PrefixMatch::Stripped(uri) => head.uri = uri,
        PrefixMatch::Redirect(location) => return permanent_redirect(location),
        PrefixMatch::NoMatch => {}
    }
    let Ok(response) = memory.scope(port.routes.clone().oneshot(Request::from_parts(head, body))).await;
    response
}

/// Builds a 308 redirect to `location`. It sends a browser from a path prefix such as `/profiles` to `/profiles/`, which the relative URLs
/// of the web UI require.
fn permanent_redirect(location: HeaderValue) -> Response<Body> {
    let mut response = Response::new(Body::empty());
    *response.status_mut() = StatusCode::PERMANENT_REDIRECT;
    response.headers_mut().insert(header::LOCATION, location);
    response
}

/// Whether the response ends with HTTP trailers. gRPC-Web sends its trailers in the body instead.
fn has_grpc_trailers(response: &Response<Body>) -> bool {
    let content_type = response.headers().get(header::CONTENT_TYPE).map_or(&b""[..], HeaderValue::as_bytes);
    content_type.starts_with(b"application/grpc") && !content_type.starts_with(b"application/grpc-web")
}
