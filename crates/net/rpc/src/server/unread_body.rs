//! Reads and discards what a handler has left of a request body (docs/design/connections.md#refusals).
//!
//! Closing a socket with unread bytes resets the connection. A client or proxy that is still sending then sees an error instead of the
//! response. This is the only place that prevents that, so a handler can refuse a request at any point.

use std::pin::Pin;
use std::task::{Context, Poll, ready};
use std::time::Duration;

use bytes::Bytes;
use http::{HeaderMap, header};
use http_body::{Body, Frame, SizeHint};
use http_body_util::BodyExt as _;
use hyper::body::Incoming;
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::sync::oneshot;

use super::stream::ClientStream;

/// How much of a body is discarded before the response is sent, and for how long. Within these limits, the connection stays usable.
const BEFORE_RESPONSE_BYTES_MAX: usize = 16 << 20;
const BEFORE_RESPONSE_TIME_MAX: Duration = Duration::from_secs(1);
/// How much is discarded between the last response and closing the socket, and for how long.
const BEFORE_CLOSE_BYTES_MAX: usize = 64 << 20;
const BEFORE_CLOSE_TIME_MAX: Duration = Duration::from_secs(30);
/// After this time without data, the client has stopped sending and can read the response.
const BEFORE_CLOSE_PAUSE_MAX: Duration = Duration::from_secs(5);
const DISCARD_BUFFER_BYTES: usize = 8 << 10;

/// A request body that is handed back to its [`UnreadBody`] if the handler drops it before its end.
#[derive(Debug)]
pub(super) struct LentBody {
    /// `None` once the body has been read to its end.
    loan: Option<Loan>,
}

#[derive(Debug)]
struct Loan {
    rest: Rest,
    owner: oneshot::Sender<Rest>,
}

#[derive(Debug)]
struct Rest {
    body: Incoming,
    /// False while the client waits for `100 Continue`, which the first read sends. Also false after an error.
    is_arriving: bool,
}

/// The part of a request body that its handler does not read.
#[derive(Debug)]
pub(super) struct UnreadBody(Option<oneshot::Receiver<Rest>>);

impl LentBody {
    pub(super) fn new(body: Incoming, headers: &HeaderMap) -> (Self, UnreadBody) {
        if body.is_end_stream() {
            return (Self { loan: None }, UnreadBody(None));
        }
        let (owner, returned) = oneshot::channel();
        let rest = Rest { body, is_arriving: !headers.contains_key(header::EXPECT) };
        (Self { loan: Some(Loan { rest, owner }) }, UnreadBody(Some(returned)))
    }
}

impl Body for LentBody {
    type Data = Bytes;
    type Error = hyper::Error;

    fn poll_frame(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
    ) -> Poll<Option<Result<Frame<Bytes>, hyper::Error>>> {
        let Some(Loan { rest, .. }) = &mut self.loan else { return Poll::Ready(None) };
        rest.is_arriving = true;
        let frame = ready!(Pin::new(&mut rest.body).poll_frame(context));
        match &frame {
            Some(Err(_)) => rest.is_arriving = false,
            Some(Ok(_)) if !rest.body.is_end_stream() => {}
            Some(Ok(_)) | None => self.loan = None,
        }
        Poll::Ready(frame)
    }

    fn is_end_stream(&self) -> bool {
        self.loan.is_none()
    }

    fn size_hint(&self) -> SizeHint {
        self.loan.as_ref().map_or(SizeHint::with_exact(0), |loan| loan.rest.body.size_hint())
    }
}

impl Drop for LentBody {
    fn drop(&mut self) {
        if let Some(Loan { rest, owner }) = self.loan.take() {
            // This fails if the response has been sent already.
            let _ = owner.send(rest);
        }
    }
}

impl UnreadBody {
    /// Discards the rest of the body, within limits and until `give_up` completes. Call it when the handler has returned its response.
    /// Returns whether the whole request has now been read.
    pub(super) async fn discard(self, give_up: impl Future<Output = ()>) -> bool {
        let Some(mut returned) = self.0 else { return true };
        let rest = match returned.try_recv() {
            Ok(rest) => rest,
            Err(oneshot::error::TryRecvError::Closed) => return true,
            // A streaming call goes on reading its request while it responds.
            Err(oneshot::error::TryRecvError::Empty) => return false,
        };
        if !rest.is_arriving || rest.body.size_hint().lower() > BEFORE_RESPONSE_BYTES_MAX as u64 {
            return false;
        }
        tokio::select! {
            biased;
            has_ended = discard_frames(rest.body) => has_ended,
            () = tokio::time::sleep(BEFORE_RESPONSE_TIME_MAX) => false,
            () = give_up => false,
        }
    }
}

/// Returns whether the body has ended within the limit.
async fn discard_frames(mut body: Incoming) -> bool {
    let mut discarded = 0;
    while discarded <= BEFORE_RESPONSE_BYTES_MAX {
        match body.frame().await {
            Some(Ok(frame)) => discarded += frame.data_ref().map_or(0, Bytes::len),
            Some(Err(_)) => return false,
            None => return true,
        }
    }
    false
}

/// Ends the sending side of an HTTP/1 connection, and discards what the client still sends until it closes its side too, within limits.
pub(super) async fn close_after_client(mut stream: ClientStream) {
    let discard = async {
        stream.shutdown().await.ok()?;
        let mut buffer = vec![0; DISCARD_BUFFER_BYTES];
        let mut left = BEFORE_CLOSE_BYTES_MAX;
        loop {
            let read = tokio::time::timeout(BEFORE_CLOSE_PAUSE_MAX, stream.read(&mut buffer)).await.ok()?.ok()?;
            if read == 0 {
                return Some(());
            }
            left = left.checked_sub(read)?;
        }
    };
    // However this ends, the socket is closed next.
    let _ = tokio::time::timeout(BEFORE_CLOSE_TIME_MAX, discard).await;
}
