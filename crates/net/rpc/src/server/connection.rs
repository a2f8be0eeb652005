//! The life of one connection: the TLS handshake, the choice between HTTP/1.1 and HTTP/2, and its end.
//!
//! hyper's buffers grow with the requests and never shrink. So an HTTP/1 connection is given to hyper only for the time of a request, and
//! waits for the next one without any buffer. Each stage is boxed, so that the task of a waiting connection stays small too.

use std::future::{pending, poll_fn};
use std::pin::{Pin, pin};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::task::Poll;

use hyper::server::conn::{http1, http2};
use hyper_util::rt::{TokioExecutor, TokioIo, TokioTimer};
use tokio::net::TcpStream;
use tokio::time::Sleep;
use tokio_util::either::Either;
use tracing::debug;

use super::client::{Client, EVICTION_GRACE, Port};
use super::progress::Progress;
use super::reading::ReadLoop;
use super::request::RequestService;
use super::stream::{ClientStream, Transport};
use super::unread_body::close_after_client;
use crate::tls::ListenerTlsAcceptor;

/// The memory that counts for an idle connection, and what TLS and HTTP/2 add to it. `make bench ONLY=agents` measures the real figures.
const IDLE_BYTES: usize = 4 << 10;
const TLS_BYTES: usize = 8 << 10;
const HTTP2_BYTES: usize = 60 << 10;
/// hyper's smallest buffers for HTTP/1, one for each direction.
const HTTP1_BUFFER_BYTES: usize = 16 << 10;

/// The flow-control windows of HTTP/2. They are large enough that a push of a few megabytes does not wait for round trips.
const STREAM_WINDOW_BYTES: u32 = 1 << 20;
const CONNECTION_WINDOW_BYTES: u32 = 4 << 20;

/// The first bytes of every HTTP/2 connection.
const HTTP2_PREFACE: &[u8] = b"PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n";

/// Returns the memory that counts for a new or idle HTTP/1 connection of this port.
pub(super) fn idle_bytes(port: &Port) -> usize {
    IDLE_BYTES + if port.tls.is_some() { TLS_BYTES } else { 0 }
}

/// Serves all requests of one connection.
pub(super) async fn serve(client: Arc<Client>, socket: TcpStream) {
    let _counted = client.port.metrics.connection();
    // With Nagle's algorithm, a small response could wait for the client's delayed acknowledgement.
    if let Err(error) = socket.set_nodelay(true) {
        debug!(%error, "cannot set TCP_NODELAY on a connection");
    }
    let transport: Box<dyn Transport> = match &client.port.tls {
        None => Box::new(socket),
        Some(tls) => match Box::pin(shake_hands(&client, tls, socket)).await {
            Some(transport) => transport,
            None => return,
        },
    };
    let mut stream = ClientStream::new(transport, Arc::clone(&client.progress));
    let timeout = client.port.config.header_read_timeout;
    let mut idle_timeout = pin!(tokio::time::sleep(timeout));
    while stream.ahead().len() < HTTP2_PREFACE.len() && HTTP2_PREFACE.starts_with(stream.ahead()) {
        if !wait_for_bytes(&client, &mut stream, idle_timeout.as_mut()).await {
            return;
        }
    }
    if stream.ahead().starts_with(HTTP2_PREFACE) {
        return Box::pin(serve_http2(&client, stream)).await;
    }
    while let Some(kept) = Box::pin(serve_http1(&client, stream, idle_timeout.as_mut())).await {
        stream = kept;
        idle_timeout.set(tokio::time::sleep(timeout));
        if stream.ahead().is_empty() && !wait_for_bytes(&client, &mut stream, idle_timeout.as_mut()).await {
            return;
        }
    }
}

async fn shake_hands(client: &Client, tls: &ListenerTlsAcceptor, socket: TcpStream) -> Option<Box<dyn Transport>> {
    let has_begun = AtomicBool::new(false);
    let accepted = tokio::select! {
        biased;
        accepted = tls.accept(socket, || has_begun.store(true, Ordering::Relaxed)) => accepted,
        () = client.wait_for_eviction(|| has_begun.load(Ordering::Relaxed)) => return None,
        () = client.port.shutdown.cancelled() => return None,
    };
    match accepted {
        Ok(Either::Left(encrypted)) => Some(Box::new(encrypted)),
        Ok(Either::Right(plain)) => Some(Box::new(plain)),
        Err(error) => {
            debug!(%error, "the TLS handshake with a client failed");
            client.port.metrics.handshakes_failed().inc();
            None
        }
    }
}

/// Waits until the client sends more. Returns false if the connection is to be closed instead.
async fn wait_for_bytes(client: &Client, stream: &mut ClientStream, idle_timeout: Pin<&mut Sleep>) -> bool {
    tokio::select! {
        biased;
        read = stream.read_ahead() => read.is_ok_and(|bytes| bytes > 0),
        () = client.slot.wait_for_eviction(EVICTION_GRACE) => false,
        () = idle_timeout => false,
        () = client.port.shutdown.cancelled() => false,
    }
}

/// Why hyper no longer serves an HTTP/1 connection.
enum Http1End {
    BetweenRequests,
    Closed(hyper::Result<()>),
}

/// Serves the request that has begun to arrive, and any that follow without a pause. Returns the stream if the connection stays open.
async fn serve_http1(
    client: &Arc<Client>,
    stream: ClientStream,
    idle_timeout: Pin<&mut Sleep>,
) -> Option<ClientStream> {
    let port = &client.port;
    let mut builder = http1::Builder::new();
    // With this timeout, hyper also tries to read right after a response. That shows that it is between requests.
    builder.timer(TokioTimer::new()).header_read_timeout(port.config.header_read_timeout);
    let mut http = builder.serve_connection(TokioIo::new(stream), RequestService(Arc::clone(client)));
    let mut counts_buffers = false;
    let reads = ReadLoop::default();
    let count_read_bytes = || client.progress.lock().read_bytes;
    let served = poll_fn(|context| {
        let polled = reads.poll(context.waker(), count_read_bytes, |context| Pin::new(&mut http).poll(context));
        if let Poll::Ready(result) = polled {
            return Poll::Ready(Http1End::Closed(result));
        }
        let progress = client.progress.lock();
        if progress.is_between_requests() {
            return Poll::Ready(Http1End::BetweenRequests);
        }
        // The memory for requests counts a body, but not headers that are incomplete. Their buffer grows by doubling.
        if !progress.has_begun {
            client.slot.set_bytes(idle_bytes(port) + HTTP1_BUFFER_BYTES + 2 * progress.read_bytes);
            counts_buffers = true;
        }
        Poll::Pending
    });
    let no_request_came = async {
        tokio::select! {
            () = idle_timeout => {}
            () = port.shutdown.cancelled() => {}
        }
        if client.progress.lock().has_begun {
            pending::<()>().await;
        }
    };
    let end = tokio::select! {
        biased;
        end = served => end,
        () = client.wait_for_eviction(|| client.progress.lock().has_begun) => return None,
        () = no_request_came => return None,
    };

    let http1::Parts { io, read_buf, .. } = http.into_parts();
    let mut stream = io.into_inner();
    let Progress { has_unread_body, .. } = std::mem::take(&mut *client.progress.lock());
    if counts_buffers {
        client.slot.set_bytes(idle_bytes(port));
    }
    match end {
        Http1End::BetweenRequests => {
            stream.put_back(&read_buf);
            client.slot.end_work();
            return Some(stream);
        }
        Http1End::Closed(Ok(())) if !has_unread_body => return None,
        Http1End::Closed(Ok(())) => {}
        // hyper responds by itself to headers that are malformed or too long. The client may still be sending then, too.
        Http1End::Closed(Err(error)) => debug!(%error, "a client connection ended with an error"),
    }
    drop(read_buf);
    client.slot.end_work();
    client.slot.set_bytes(idle_bytes(port) + HTTP1_BUFFER_BYTES);
    tokio::select! {
        () = close_after_client(stream) => {}
        () = client.slot.wait_for_eviction(EVICTION_GRACE) => {}
        () = port.shutdown.cancelled() => {}
    }
    None
}

/// Ends the connection with GOAWAY, after which the client finishes its open requests and sends new ones over a new connection.
async fn serve_http2(client: &Arc<Client>, stream: ClientStream) {
    let Port { config, shutdown, .. } = &*client.port;
    client.slot.set_bytes(idle_bytes(&client.port) + HTTP2_BYTES);
    let mut builder = http2::Builder::new(TokioExecutor::new());
    builder
        .timer(TokioTimer::new())
        .max_concurrent_streams(config.streams_max)
        .max_frame_size(config.frame_bytes_max)
        .initial_stream_window_size(STREAM_WINDOW_BYTES)
        .initial_connection_window_size(CONNECTION_WINDOW_BYTES)
        .keep_alive_interval(config.keep_alive_interval)
        .keep_alive_timeout(config.keep_alive_interval);
    let mut http = pin!(builder.serve_connection(TokioIo::new(stream), RequestService(Arc::clone(client))));
    let must_end = async {
        tokio::select! {
            () = client.go_away.notified() => {}
            () = client.slot.wait_for_eviction(EVICTION_GRACE) => {}
            () = shutdown.cancelled() => {}
        }
    };
    let served = tokio::select! {
        // GOAWAY is written before the response to the request that has caused it.
        biased;
        () = must_end => {
            http.as_mut().graceful_shutdown();
            tokio::select! {
                served = http.as_mut() => served,
                () = client.wait_for_eviction(|| client.progress.lock().unanswered > 0) => Ok(()),
            }
        }
        served = http.as_mut() => served,
    };
    if let Err(error) = served {
        debug!(%error, "a client connection ended with an error");
    }
}
