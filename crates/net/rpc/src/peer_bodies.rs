//! Changes the pieces in which tonic sends and receives a request between members, so that a push takes one write and one copy.
//!
//! The bytes on the wire stay the same, so members of other releases notice nothing.

use std::pin::Pin;
use std::task::{Context, Poll, ready};

use bytes::Bytes;
use http_body::{Body, Frame};

/// The length of the prefix of a gRPC message, which has a flag and the message's length.
const PREFIX_BYTES: usize = 5;

type NextFrame<B> = Option<Result<Frame<Bytes>, <B as Body>::Error>>;

/// A body to send, which knows that it has ended as soon as it returns its last frame.
///
/// tonic's own body knows that only when it is polled again. The end of a request would then take a write of its own, and wake the server
/// once more.
pub(crate) struct SentBody<B: Body> {
    body: B,
    /// The result of a poll that has been made ahead of time.
    next: Option<NextFrame<B>>,
}

impl<B: Body> SentBody<B> {
    pub(crate) fn new(body: B) -> Self {
        Self { body, next: None }
    }
}

impl<B: Body<Data = Bytes, Error: Unpin> + Unpin> Body for SentBody<B> {
    type Data = Bytes;
    type Error = B::Error;

    fn poll_frame(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<NextFrame<B>> {
        let frame = match self.next.take() {
            Some(frame) => frame,
            None => ready!(Pin::new(&mut self.body).poll_frame(context)),
        };
        if matches!(frame, Some(Ok(_)))
            && let Poll::Ready(next) = Pin::new(&mut self.body).poll_frame(context)
        {
            self.next = Some(next);
        }
        Poll::Ready(frame)
    }

    fn is_end_stream(&self) -> bool {
        self.next.as_ref().map_or_else(|| self.body.is_end_stream(), Option::is_none)
    }
}

/// A received body, which returns the prefix of its first message as a frame of its own.
///
/// tonic copies a frame into its buffer before it reads the prefix, and then makes room for the whole message once more. A push that came in
/// one frame would be copied twice, and take twice its size.
pub(crate) struct ReceivedBody<B> {
    body: B,
    has_begun: bool,
    after_prefix: Option<Bytes>,
}

impl<B> ReceivedBody<B> {
    pub(crate) fn new(body: B) -> Self {
        Self { body, has_begun: false, after_prefix: None }
    }
}

impl<B: Body<Data = Bytes> + Unpin> Body for ReceivedBody<B> {
    type Data = Bytes;
    type Error = B::Error;

    fn poll_frame(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<NextFrame<B>> {
        if let Some(rest) = self.after_prefix.take() {
            return Poll::Ready(Some(Ok(Frame::data(rest))));
        }
        let mut frame = ready!(Pin::new(&mut self.body).poll_frame(context));
        let is_first = !std::mem::replace(&mut self.has_begun, true);
        if is_first
            && let Some(Ok(frame)) = &mut frame
            && let Some(data) = frame.data_mut().filter(|data| data.len() > PREFIX_BYTES)
        {
            self.after_prefix = Some(data.split_off(PREFIX_BYTES));
        }
        Poll::Ready(frame)
    }

    fn is_end_stream(&self) -> bool {
        self.after_prefix.is_none() && self.body.is_end_stream()
    }
}

#[cfg(test)]
mod tests {
    use futures::stream;
    use http_body_util::{BodyExt as _, Full, StreamBody};

    use super::*;

    type Piece = Result<&'static str, &'static str>;

    fn body_of(pieces: &[Piece]) -> impl Body<Data = Bytes, Error = &'static str> + Unpin {
        StreamBody::new(stream::iter(pieces.iter().map(|piece| piece.map(|text| Frame::data(Bytes::from(text))))))
    }

    /// Returns each frame as text. `$` follows it if the body then says that it has ended.
    async fn read(mut body: impl Body<Data = Bytes, Error: ToString> + Unpin) -> Vec<String> {
        let mut frames = Vec::new();
        while let Some(frame) = body.frame().await {
            let text = match frame {
                Ok(frame) => String::from_utf8_lossy(frame.data_ref().unwrap()).into_owned(),
                Err(error) => error.to_string(),
            };
            frames.push(text + if body.is_end_stream() { "$" } else { "" });
        }
        frames
    }

    #[tokio::test]
    async fn a_sent_body_ends_with_its_last_frame() {
        assert_eq!(read(SentBody::new(body_of(&[Ok("a")]))).await, ["a$"]);
        assert_eq!(read(SentBody::new(body_of(&[Ok("a"), Ok("b"), Ok("c")]))).await, ["a", "b", "c$"]);
        assert_eq!(read(SentBody::new(body_of(&[Ok("a"), Err("failed")]))).await, ["a", "failed"]);
    }

    #[tokio::test]
    async fn a_received_body_begins_with_the_prefix_alone() {
        assert_eq!(read(ReceivedBody::new(Full::from("12345abc"))).await, ["12345", "abc$"]);
        assert_eq!(read(ReceivedBody::new(Full::from("12345"))).await, ["12345$"]);
        assert_eq!(read(ReceivedBody::new(body_of(&[Ok("12"), Ok("345abcde")]))).await, ["12", "345abcde"]);
    }
}
