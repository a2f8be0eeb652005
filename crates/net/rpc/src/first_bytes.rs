//! A timeout for the first bytes of a connection.
//!
//! The first bytes decide between HTTP/1.1 and HTTP/2, and the timeouts of both protocols start only after that. Without this timeout, a
//! client that sends nothing could hold a connection for ever.

use std::io;
use std::pin::Pin;
use std::task::{Context, Poll, ready};
use std::time::Duration;

use tokio::io::{AsyncRead, AsyncWrite, ReadBuf};
use tokio::time::Sleep;

/// The length of the HTTP/2 preface. After this many bytes, the protocol is known.
const PREFACE_BYTES: usize = 24;

/// A stream whose reads fail if its first bytes do not arrive in time.
#[derive(Debug)]
pub(crate) struct FirstBytesTimeout<S> {
    stream: S,
    read: usize,
    /// The timer by which the first bytes of the connection must arrive. `None` once they have arrived.
    deadline: Option<Pin<Box<Sleep>>>,
}

impl<S> FirstBytesTimeout<S> {
    pub(crate) fn new(stream: S, time: Duration) -> Self {
        Self { stream, read: 0, deadline: Some(Box::pin(tokio::time::sleep(time))) }
    }
}

impl<S: AsyncRead + Unpin> AsyncRead for FirstBytesTimeout<S> {
    fn poll_read(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
        buffer: &mut ReadBuf<'_>,
    ) -> Poll<io::Result<()>> {
        let before = buffer.filled().len();
        let read = Pin::new(&mut self.stream).poll_read(context, buffer);
        let Some(deadline) = &mut self.deadline else { return read };
        match read {
            Poll::Ready(result) => {
                self.read += buffer.filled().len() - before;
                if self.read >= PREFACE_BYTES {
                    self.deadline = None;
                }
                Poll::Ready(result)
            }
            Poll::Pending => {
                ready!(deadline.as_mut().poll(context));
                Poll::Ready(Err(io::Error::new(
                    io::ErrorKind::TimedOut,
                    "timed out: the client opened a connection but did not send a request",
                )))
            }
        }
    }
}

impl<S: AsyncWrite + Unpin> AsyncWrite for FirstBytesTimeout<S> {
    fn poll_write(mut self: Pin<&mut Self>, context: &mut Context<'_>, bytes: &[u8]) -> Poll<io::Result<usize>> {
        Pin::new(&mut self.stream).poll_write(context, bytes)
    }

    fn poll_flush(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.stream).poll_flush(context)
    }

    fn poll_shutdown(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.stream).poll_shutdown(context)
    }

    fn poll_write_vectored(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
        slices: &[io::IoSlice<'_>],
    ) -> Poll<io::Result<usize>> {
        Pin::new(&mut self.stream).poll_write_vectored(context, slices)
    }

    fn is_write_vectored(&self) -> bool {
        self.stream.is_write_vectored()
    }
}

#[cfg(test)]
mod tests {
    use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};

    use super::*;

    /// Reads from a client that sends `pieces` one second apart and then stays silent for a minute.
    async fn read_of(pieces: &'static [&'static [u8]]) -> io::Result<usize> {
        let (mut client, server) = tokio::io::duplex(1024);
        let mut server = FirstBytesTimeout::new(server, Duration::from_secs(5));
        let client = async {
            for piece in pieces {
                client.write_all(piece).await.unwrap();
                tokio::time::sleep(Duration::from_secs(1)).await;
            }
            tokio::time::sleep(Duration::from_secs(60)).await;
            drop(client);
        };
        let mut all = Vec::new();
        let ((), read) = tokio::join!(client, server.read_to_end(&mut all));
        read
    }

    #[tokio::test(start_paused = true)]
    async fn only_who_says_too_little_runs_out_of_time() {
        let too_little: [&[&[u8]]; 3] = [&[], &[b"P"], &[b"GET", b" ", b"/"]];
        for too_little in too_little {
            assert_eq!(read_of(too_little).await.unwrap_err().kind(), io::ErrorKind::TimedOut, "{too_little:?}");
        }
        // After these bytes, only the protocol's own timeouts apply.
        assert_eq!(read_of(&[b"GET /ready HTTP/1.1\r\n", b"Host: x\r\n"]).await.unwrap(), 30);
    }
}
