//! The bytes of a connection, with or without TLS. It can wait for a request without a buffer, and reports what hyper does with it.

use std::future::poll_fn;
use std::io;
use std::mem::MaybeUninit;
use std::pin::Pin;
use std::task::{Context, Poll, ready};

use bytes::{Buf as _, Bytes};
use tokio::io::{AsyncRead, AsyncWrite, ReadBuf};

use super::progress::SharedProgress;

/// The size of the first read of a request.
const READ_AHEAD_BYTES: usize = 16 << 10;

/// A TCP or TLS stream. It is boxed, so that the HTTP stack is compiled only once.
pub(super) trait Transport: AsyncRead + AsyncWrite + Unpin + Send {}

impl<T: AsyncRead + AsyncWrite + Unpin + Send> Transport for T {}

pub(super) struct ClientStream {
    transport: Box<dyn Transport>,
    /// The bytes that have arrived, and that the next read returns.
    ahead: Bytes,
    progress: SharedProgress,
}

impl ClientStream {
    pub(super) fn new(transport: Box<dyn Transport>, progress: SharedProgress) -> Self {
        Self { transport, ahead: Bytes::new(), progress }
    }

    pub(super) fn ahead(&self) -> &[u8] {
        &self.ahead
    }

    /// Waits for more bytes, and adds them to [`ahead`](Self::ahead). Returns their number, which is 0 at the end of the stream.
    pub(super) fn read_ahead(&mut self) -> impl Future<Output = io::Result<usize>> {
        poll_fn(|context| {
            // The buffer is on the stack of this one call, so a waiting connection does not hold it.
            let mut space = [MaybeUninit::uninit(); READ_AHEAD_BYTES];
            let mut buffer = ReadBuf::uninit(&mut space);
            ready!(Pin::new(&mut self.transport).poll_read(context, &mut buffer))?;
            self.ahead = [&self.ahead[..], buffer.filled()].concat().into();
            Poll::Ready(Ok(buffer.filled().len()))
        })
    }

    /// Makes the next read return `bytes` first. They are copied, so that their buffer can be freed.
    pub(super) fn put_back(&mut self, bytes: &[u8]) {
        self.ahead = [bytes, &self.ahead[..]].concat().into();
    }

    fn read_from_ahead(&mut self, buffer: &mut ReadBuf<'_>) {
        let count = self.ahead.len().min(buffer.remaining());
        buffer.put_slice(&self.ahead[..count]);
        self.ahead.advance(count);
        if self.ahead.is_empty() {
            // An emptied `Bytes` still holds its memory.
            self.ahead = Bytes::new();
        }
    }
}

impl AsyncRead for ClientStream {
    fn poll_read(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
        buffer: &mut ReadBuf<'_>,
    ) -> Poll<io::Result<()>> {
        let before = buffer.filled().len();
        let read = if self.ahead.is_empty() {
            Pin::new(&mut self.transport).poll_read(context, buffer)
        } else {
            self.read_from_ahead(buffer);
            Poll::Ready(Ok(()))
        };
        match read {
            Poll::Ready(_) => self.progress.lock().record_read(buffer.filled().len() - before),
            Poll::Pending => self.progress.lock().record_blocked_read(),
        }
        read
    }
}

impl AsyncWrite for ClientStream {
    fn poll_write(mut self: Pin<&mut Self>, context: &mut Context<'_>, bytes: &[u8]) -> Poll<io::Result<usize>> {
        self.progress.lock().record_write();
        Pin::new(&mut self.transport).poll_write(context, bytes)
    }

    fn poll_write_vectored(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
        slices: &[io::IoSlice<'_>],
    ) -> Poll<io::Result<usize>> {
        self.progress.lock().record_write();
        Pin::new(&mut self.transport).poll_write_vectored(context, slices)
    }

    fn is_write_vectored(&self) -> bool {
        self.transport.is_write_vectored()
    }

    fn poll_flush(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        ready!(Pin::new(&mut self.transport).poll_flush(context))?;
        self.progress.lock().record_flush();
        Poll::Ready(Ok(()))
    }

    fn poll_shutdown(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        self.progress.lock().record_write();
        Pin::new(&mut self.transport).poll_shutdown(context)
    }
}
