//! Keeps the encoding and compression of large answers off the async threads, which serve the connections of all tenants.
//!
//! Small responses are encoded on the async thread, because switching to another thread and back costs more than encoding them. The
//! responses of RPC methods that query a tenant's data always use a blocking thread, whatever their size.

use std::cell::Cell;
use std::future::poll_fn;
use std::io::Write as _;
use std::task::Poll;

use axum::body::Body;
use axum::extract::Request;
use axum::middleware::Next;
use axum::response::{IntoResponse as _, Response};
use flamelake_model::StatusError;
use flamelake_runtime::boxed;
use flate2::Compression;
use flate2::write::GzEncoder;
use futures::FutureExt as _;
use http::{HeaderMap, HeaderValue, header};
use http_body::Body as _;

use crate::{HttpError, RequestMemoryAccount};

/// Answers up to this size are handled on the calling thread.
pub(crate) const INLINE_BYTES_MAX: usize = 32 << 10;

tokio::task_local! {
    /// Set by an RPC handler to request that it continues on a blocking thread. [`drive`] reads it after each poll of the call.
    static WANTS_THREAD: Cell<bool>;
}

/// Runs `work`, which encodes or decodes about `bytes` bytes. Above 32 KiB, it runs on a blocking thread.
///
/// # Errors
/// Fails with `internal` if the work panics on that thread, or if the process stops.
pub async fn offload_to_thread_if_large<T: Send + 'static>(
    bytes: usize,
    work: impl FnOnce() -> T + Send + 'static,
) -> Result<T, StatusError> {
    if bytes <= INLINE_BYTES_MAX { Ok(work()) } else { run_blocking(work).await }
}

/// Runs work that may take longer than a millisecond on a blocking thread, so that it does not delay other connections.
///
/// # Errors
/// Fails with `internal` if the work panics, or if the process stops.
pub async fn run_blocking<T: Send + 'static>(work: impl FnOnce() -> T + Send + 'static) -> Result<T, StatusError> {
    // The request's memory stays reserved until the work ends, even if the client has gone.
    let memory = RequestMemoryAccount::current();
    flamelake_runtime::spawn_blocking(move || memory.run_as_current_account(work)).await.map_err(|error| {
        StatusError::internal(format!(
            "internal error: a background task ended unexpectedly ({error}); please report this"
        ))
    })
}

/// Awaits a call into the `connectrpc` library. After the handler has called [`leave_async_thread`], the next poll of the call runs on a
/// blocking thread.
///
/// The library compresses a response in the same poll in which the handler returns it, and has no hook in between. Moving that whole poll
/// to another thread covers encoding and compression in every protocol.
pub(crate) async fn drive<F>(mut call: F) -> Result<F::Output, StatusError>
where
    F: Future<Output: Send> + Send + Unpin + 'static,
{
    let early = poll_fn(|context| {
        WANTS_THREAD.sync_scope(Cell::new(false), || match call.poll_unpin(context) {
            Poll::Pending if WANTS_THREAD.with(Cell::get) => Poll::Ready(None),
            polled => polled.map(Some),
        })
    });
    if let Some(output) = early.await {
        return Ok(output);
    }
    Ok(match run_blocking(move || (&mut call).now_or_never().ok_or(call)).await? {
        Ok(output) => output,
        Err(call) => call.await,
    })
}

/// Moves the calling RPC handler to a blocking thread until the handler next has to wait. This works only if [`drive`] is polling the
/// handler. Otherwise it does nothing.
pub(crate) async fn leave_async_thread() {
    let mut is_waiting = WANTS_THREAD.try_with(|wants| wants.set(true)).is_ok();
    poll_fn(|context| {
        if !std::mem::take(&mut is_waiting) {
            return Poll::Ready(());
        }
        context.waker().wake_by_ref();
        Poll::Pending
    })
    .await;
}

/// A middleware that compresses large responses of plain routes with gzip on a blocking thread. It leaves all others as they are.
#[boxed]
pub async fn compress_large_responses(request: Request, next: Next) -> Response {
    let wants_gzip = accepts_gzip(request.headers());
    let response = next.run(request).await;
    let is_large = response.body().size_hint().exact().is_some_and(|bytes| bytes > INLINE_BYTES_MAX as u64);
    if !wants_gzip || !is_large || response.headers().contains_key(header::CONTENT_ENCODING) {
        return response;
    }
    gzip(response).await.unwrap_or_else(|error| HttpError::from(error).into_response())
}

async fn gzip(response: Response) -> Result<Response, StatusError> {
    let failed = |error: &dyn std::error::Error| {
        StatusError::internal(format!("internal error: the response could not be compressed: {error}"))
    };
    let (mut parts, body) = response.into_parts();
    let plain = axum::body::to_bytes(body, usize::MAX).await.map_err(|error| failed(&error))?;
    let pack = move || {
        let mut packed = GzEncoder::new(Vec::new(), Compression::default());
        packed.write_all(&plain).and_then(|()| packed.finish())
    };
    let packed = run_blocking(pack).await?.map_err(|error| failed(&error))?;
    parts.headers.remove(header::CONTENT_LENGTH);
    parts.headers.insert(header::CONTENT_ENCODING, HeaderValue::from_static("gzip"));
    parts.headers.append(header::VARY, HeaderValue::from_static("accept-encoding"));
    Ok(Response::from_parts(parts, Body::from(packed)))
}

/// Whether the client accepts gzip. `gzip;q=0` counts as a refusal. Grafana Pyroscope does not support such `q` weights, but HTTP libraries
/// send them.
pub(crate) fn accepts_gzip(headers: &HeaderMap) -> bool {
    let values = headers.get_all(header::ACCEPT_ENCODING).iter().filter_map(|value| value.to_str().ok());
    values.flat_map(|value| value.split([',', ' '])).any(|offer| {
        let (name, weight) = offer.split_once(';').unwrap_or((offer, "q=1"));
        let weight = weight.trim().strip_prefix("q=").and_then(|q| q.parse::<f32>().ok());
        name.trim() == "gzip" && weight.is_none_or(|q| q > 0.0)
    })
}

#[cfg(test)]
mod tests {
    use std::thread;

    use axum::Router;
    use axum::routing::get;
    use flamelake_testkit::FakeClock;
    use tower::Service as _;

    use super::*;
    use crate::connect::Engine;
    use crate::content_encoding::decompress_body;
    use crate::{MethodIdempotence, RpcRouter, ServerMetrics, TenancyMode};

    /// A message whose JSON is the id of the thread that wrote it.
    #[derive(Clone, prost::Message, serde::Deserialize)]
    struct Probe {
        #[prost(string, tag = "1")]
        padding: String,
    }

    impl serde::Serialize for Probe {
        fn serialize<S: serde::Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
            serializer.serialize_str(&format!("{:?}", thread::current().id()))
        }
    }

    async fn body(response: Response) -> bytes::Bytes {
        let (parts, body) = response.into_parts();
        decompress_body(&parts.headers, axum::body::to_bytes(body, usize::MAX).await.unwrap(), usize::MAX).unwrap()
    }

    #[tokio::test(flavor = "multi_thread", worker_threads = 1)]
    async fn only_small_answers_of_writes_are_encoded_on_the_calling_thread() {
        let echo = |_, probe: Probe| async { Ok(probe) };
        let router = RpcRouter::new().with_unary_method("/t.T/Write", MethodIdempotence::No, echo).with_unary_method(
            "/t.T/Read",
            MethodIdempotence::Yes,
            echo,
        );
        let metrics = ServerMetrics::register(&prometheus::Registry::new(), FakeClock::default().to_shared_clock());
        let engine = Engine::new(router, TenancyMode::Single, 1 << 20, metrics);
        let here = format!("\"{:?}\"", thread::current().id());
        for (path, bytes, stays) in [("/t.T/Write", 1, true), ("/t.T/Write", 1 << 16, false), ("/t.T/Read", 1, false)] {
            let request = http::Request::post(path)
                .header(header::CONTENT_TYPE, "application/json")
                .header(header::ACCEPT_ENCODING, "gzip")
                .body(Body::from(format!(r#"{{"padding":"{}"}}"#, "x".repeat(bytes))));
            let writer = body(engine.call(request.unwrap()).await).await;
            assert!(writer.starts_with(b"\"ThreadId"), "{writer:?}");
            assert_eq!(writer == here, stays, "{path} with {bytes} bytes");
        }
    }

    #[tokio::test(flavor = "multi_thread", worker_threads = 1)]
    async fn a_call_may_wait_again_after_it_has_left_the_async_thread() {
        let call = async {
            leave_async_thread().await;
            let between = thread::current().id();
            tokio::task::yield_now().await;
            [between, thread::current().id()]
        };
        let here = thread::current().id();
        assert_eq!(drive(Box::pin(call)).await.unwrap().map(|id| id == here), [false, true]);
        assert_eq!(offload_to_thread_if_large(INLINE_BYTES_MAX, || thread::current().id()).await.unwrap(), here);
        assert_ne!(offload_to_thread_if_large(INLINE_BYTES_MAX + 1, || thread::current().id()).await.unwrap(), here);
    }

    #[tokio::test]
    async fn large_plain_answers_are_compressed_if_the_client_accepts_it() {
        for (bytes, accepted, is_packed) in
            [(1 << 16, "br, gzip", true), (1 << 16, "gzip;q=0", false), (9, "gzip", false)]
        {
            let route = get(move || async move { "x".repeat(bytes) });
            let mut router = Router::new().route("/", route).layer(axum::middleware::from_fn(compress_large_responses));
            let request = http::Request::get("/").header(header::ACCEPT_ENCODING, accepted).body(Body::empty());
            let response = router.call(request.unwrap()).await.unwrap();
            assert_eq!(response.headers().contains_key(header::CONTENT_ENCODING), is_packed);
            assert_eq!(body(response).await, "x".repeat(bytes));
        }
    }
}
