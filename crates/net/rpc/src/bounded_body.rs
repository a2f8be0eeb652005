//! Limits how long a request body may stall, how long it may take in total, and how much memory all bodies use, so that one client cannot
//! block the others.

use std::io;
use std::pin::Pin;
use std::sync::{Arc, OnceLock};
use std::task::{Context, Poll, ready};
use std::time::Duration;

use futures::future::BoxFuture;
use http::{HeaderMap, Version, header};
use http_body::{Body, Frame, SizeHint};
use tokio::time::Sleep;

use crate::large_bodies::{LargeBodies, LargeBodyPermit};
use crate::{RequestMemoryAccount, RequestMemoryPool};

/// The memory and time limits for all request bodies of a port.
#[derive(Debug)]
pub(crate) struct BodyBudget {
    pool: RequestMemoryPool,
    large: Arc<LargeBodies>,
    idle_max: Duration,
    total_max: Duration,
}

impl BodyBudget {
    pub(crate) fn new(pool: RequestMemoryPool, idle_max: Duration, total_max: Duration) -> Arc<Self> {
        let large = LargeBodies::new(pool.max());
        Arc::new(Self { pool, large, idle_max, total_max })
    }

    /// Creates the record of how much memory one request uses. The caller must keep it until the request is answered.
    pub(crate) fn share(self: &Arc<Self>) -> Arc<BodyReservation> {
        let permit = OnceLock::new();
        let fault = OnceLock::new();
        Arc::new(BodyReservation { budget: Arc::clone(self), memory: self.pool.new_account(), permit, fault })
    }
}

/// Why a body could not be read to its end. A lack of memory is recorded in [`RequestMemoryAccount`] instead.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum BodyFault {
    /// The body stalled, or took too long in total.
    Slow,
    /// The client disconnected, or the body was malformed.
    Broken,
}

/// The memory that one request has reserved from its port's budget, and any error that occurred while its body was read.
#[derive(Debug)]
pub(crate) struct BodyReservation {
    budget: Arc<BodyBudget>,
    memory: RequestMemoryAccount,
    /// A body with a declared length of 1 MiB or more must reserve memory for its whole length before it is read. This is that reservation.
    permit: OnceLock<LargeBodyPermit>,
    fault: OnceLock<BodyFault>,
}

impl BodyReservation {
    /// The first error that occurred while the body was read, if any.
    pub(crate) fn fault(&self) -> Option<BodyFault> {
        self.fault.get().copied()
    }

    /// Returns the record of all memory that the request has reserved, including the memory for its body.
    pub(crate) fn memory(&self) -> &RequestMemoryAccount {
        &self.memory
    }

    fn record_fault(&self, fault: BodyFault) {
        // Keep only the first fault, because later ones are its consequences.
        let _ = self.fault.set(fault);
    }
}

/// Whether the body may be read yet. A large body first waits until there is memory for all of it.
enum ReadState {
    NotStarted,
    Waiting(BoxFuture<'static, Option<LargeBodyPermit>>),
    Decided,
}

impl std::fmt::Debug for ReadState {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str(match self {
            Self::NotStarted => "NotStarted",
            Self::Waiting(_) => "Waiting",
            Self::Decided => "Decided",
        })
    }
}

/// A request body that enforces the limits of a [`BodyBudget`]. Timers are created only when it has to wait for data.
#[derive(Debug)]
pub(crate) struct BoundedBody<B> {
    body: B,
    share: Arc<BodyReservation>,
    start: ReadState,
    is_timed: bool,
    idle: Option<Pin<Box<Sleep>>>,
    total: Option<Pin<Box<Sleep>>>,
    /// The error, once the body has been refused for lack of memory. Every further read returns it, so that the handler cannot mistake the
    /// part that it has read for the complete body.
    refusal: Option<String>,
}

impl<B> BoundedBody<B> {
    /// Wraps a request body in the port's time and memory limits.
    ///
    /// gRPC bodies on HTTP/2 get no time limits, because a stream may legitimately be idle, and pings detect dead peers. HTTP/1.1 has no
    /// pings, so the time limits apply there even with a gRPC content type.
    pub(crate) fn new(body: B, share: Arc<BodyReservation>, version: Version, headers: &HeaderMap) -> Self {
        let content_type = headers.get(header::CONTENT_TYPE);
        let grpc = content_type.is_some_and(|text| text.as_bytes().starts_with(b"application/grpc"));
        let start = ReadState::NotStarted;
        let is_timed = !grpc || version < Version::HTTP_2;
        Self { body, share, start, is_timed, idle: None, total: None, refusal: None }
    }

    /// Becomes ready when the body may be read or has been refused. `length` is the length that the client declared.
    fn poll_permit(&mut self, context: &mut Context<'_>, length: Option<u64>) -> Poll<()> {
        if matches!(self.start, ReadState::NotStarted) {
            let large = &self.share.budget.large;
            self.start = match LargeBodies::large_length(length) {
                Some(bytes) => ReadState::Waiting(Box::pin(Arc::clone(large).acquire(bytes))),
                None => ReadState::Decided,
            };
        }
        if let ReadState::Waiting(waiting) = &mut self.start {
            match ready!(waiting.as_mut().poll(context)) {
                Some(permit) => drop(self.share.permit.set(permit)),
                None => self.refusal = Some(self.share.memory.refuse().message),
            }
            self.start = ReadState::Decided;
        }
        Poll::Ready(())
    }

    fn poll_timeout(&mut self, context: &mut Context<'_>) -> Poll<io::Error> {
        if !self.is_timed {
            return Poll::Pending;
        }
        let BodyBudget { idle_max, total_max, .. } = &*self.share.budget;
        let idle = self.idle.get_or_insert_with(|| Box::pin(tokio::time::sleep(*idle_max)));
        let total = self.total.get_or_insert_with(|| Box::pin(tokio::time::sleep(*total_max)));
        let error = |text| io::Error::new(io::ErrorKind::TimedOut, text);
        if idle.as_mut().poll(context).is_ready() {
            return Poll::Ready(error(format!(
                "timed out: the client sent no more of the request body for {} s",
                idle_max.as_secs()
            )));
        }
        total.as_mut().poll(context).map(|()| {
            error(format!(
                "timed out: the client did not finish sending the request body within {} s",
                total_max.as_secs()
            ))
        })
    }
}

impl<B: Body + Unpin> Body for BoundedBody<B>
where
    B::Error: Into<axum::BoxError>,
{
    type Data = B::Data;
    type Error = axum::BoxError;

    fn poll_frame(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
    ) -> Poll<Option<Result<Frame<Self::Data>, Self::Error>>> {
        let length = self.body.size_hint().exact();
        ready!(self.poll_permit(context, length));
        if let Some(refusal) = &self.refusal {
            return Poll::Ready(Some(Err(refusal.clone().into())));
        }
        match Pin::new(&mut self.body).poll_frame(context) {
            Poll::Ready(Some(Ok(frame))) => {
                // Data has arrived, so the idle timer restarts at the next wait. The timer for the whole body keeps running.
                self.idle = None;
                let bytes = frame.data_ref().map_or(0, bytes::Buf::remaining);
                if let Err(error) = self.share.memory.reserve_bytes(bytes) {
                    self.refusal = Some(error.message.clone());
                    return Poll::Ready(Some(Err(error.message.into())));
                }
                Poll::Ready(Some(Ok(frame)))
            }
            Poll::Ready(Some(Err(error))) => {
                self.share.record_fault(BodyFault::Broken);
                Poll::Ready(Some(Err(error.into())))
            }
            Poll::Ready(None) => Poll::Ready(None),
            Poll::Pending => self.poll_timeout(context).map(|error| {
                self.share.record_fault(BodyFault::Slow);
                Some(Err(error.into()))
            }),
        }
    }

    fn is_end_stream(&self) -> bool {
        self.refusal.is_none() && self.body.is_end_stream()
    }

    fn size_hint(&self) -> SizeHint {
        self.body.size_hint()
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use bytes::Bytes;
    use futures::stream::{self, BoxStream};
    use http_body_util::{BodyExt as _, StreamBody};
    use std::convert::Infallible;

    use crate::request_memory::tests::pool;

    type Pieces = BoxStream<'static, Result<Frame<Bytes>, Infallible>>;

    /// A body of `count` one-byte frames, with a pause of `pause_s` seconds before each.
    fn body(budget: &Arc<BodyBudget>, count: u64, pause_s: u64) -> BoundedBody<StreamBody<Pieces>> {
        body_of(budget, count, pause_s, Version::HTTP_2, "application/proto")
    }

    fn body_of(
        budget: &Arc<BodyBudget>,
        count: u64,
        pause_s: u64,
        version: Version,
        content_type: &'static str,
    ) -> BoundedBody<StreamBody<Pieces>> {
        let pieces = stream::unfold(0, move |piece| async move {
            tokio::time::sleep(Duration::from_secs(pause_s)).await;
            (piece < count).then(|| (Ok(Frame::data(Bytes::from_static(b"x"))), piece + 1))
        });
        let headers = HeaderMap::from_iter([(header::CONTENT_TYPE, http::HeaderValue::from_static(content_type))]);
        BoundedBody::new(StreamBody::new(Box::pin(pieces)), budget.share(), version, &headers)
    }

    #[tokio::test(start_paused = true)]
    async fn a_stalled_body_fails_and_a_slow_one_does_not() {
        let budget = BodyBudget::new(pool(100), Duration::from_secs(30), Duration::from_secs(300));
        assert_eq!(body(&budget, 3, 29).collect().await.unwrap().to_bytes(), "xxx");
        assert!(body(&budget, 3, 31).collect().await.is_err());
        let slow = body(&budget, 20, 29);
        let share = Arc::clone(&slow.share);
        let error = slow.collect().await.unwrap_err();
        assert_eq!(share.fault(), Some(BodyFault::Slow));
        assert_eq!(error.to_string(), "timed out: the client did not finish sending the request body within 300 s");
    }

    #[tokio::test(start_paused = true)]
    async fn only_grpc_over_http_2_may_be_silent() {
        let budget = BodyBudget::new(pool(100), Duration::from_secs(30), Duration::from_secs(300));
        for (version, content_type, is_taken) in [
            (Version::HTTP_2, "application/grpc+proto", true),
            (Version::HTTP_11, "application/grpc+proto", false),
            (Version::HTTP_2, "application/proto", false),
        ] {
            let body = body_of(&budget, 1, 400, version, content_type).collect().await;
            assert_eq!(body.is_ok(), is_taken, "{version:?} {content_type}");
        }
    }

    #[tokio::test(start_paused = true)]
    async fn bodies_share_a_bound_until_they_are_answered() {
        let budget = BodyBudget::new(pool(5), Duration::from_secs(30), Duration::from_secs(300));
        let first = body(&budget, 4, 0);
        let second = body(&budget, 4, 0);
        let held = Arc::clone(&first.share);
        let refused = Arc::clone(&second.share);
        assert_eq!(first.collect().await.unwrap().to_bytes(), "xxxx");
        assert!(second.collect().await.is_err());
        assert!(
            refused.memory().first_reservation_error().is_some() && held.memory().first_reservation_error().is_none()
        );
        drop((held, refused));
        assert_eq!(body(&budget, 5, 0).collect().await.unwrap().to_bytes(), "xxxxx");
        assert_eq!(budget.pool.used(), 0);
    }
}
