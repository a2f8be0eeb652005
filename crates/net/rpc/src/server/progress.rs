//! What is happening on a connection, as its stream and its requests report it. hyper does not say when a connection is between requests.

use std::sync::Arc;

use parking_lot::Mutex;

/// The state of a connection since it last released its buffers.
#[derive(Debug, Default)]
pub(super) struct Progress {
    /// Whether the headers of a request have arrived completely.
    pub(super) has_begun: bool,
    /// The number of requests whose response has not been handed to hyper completely.
    pub(super) unanswered: usize,
    /// The number of bytes that hyper has read.
    pub(super) read_bytes: usize,
    /// Whether a response was sent before the end of its request. The next bytes are then not the start of another request.
    pub(super) has_unread_body: bool,
    /// Whether hyper has written everything that it was given.
    is_flushed: bool,
    /// Whether hyper tried to read after it had answered all requests, and has found nothing.
    is_waiting: bool,
}

pub(super) type SharedProgress = Arc<Mutex<Progress>>;

impl Progress {
    /// Whether hyper holds no state that the next request needs, apart from the bytes that it has not parsed. hyper does not read from a
    /// connection that it means to close, so this is never true of such a connection.
    pub(super) fn is_between_requests(&self) -> bool {
        self.has_begun && self.is_waiting && !self.has_unread_body
    }

    pub(super) fn begin_request(&mut self) {
        self.has_begun = true;
        self.unanswered += 1;
        self.is_waiting = false;
    }

    pub(super) fn end_request(&mut self) {
        self.unanswered -= 1;
        self.is_flushed = false;
    }

    pub(super) fn record_read(&mut self, bytes: usize) {
        self.read_bytes = self.read_bytes.saturating_add(bytes);
        self.is_waiting = false;
    }

    pub(super) fn record_blocked_read(&mut self) {
        self.is_waiting = self.unanswered == 0 && self.is_flushed;
    }

    pub(super) fn record_write(&mut self) {
        self.is_flushed = false;
        self.is_waiting = false;
    }

    pub(super) fn record_flush(&mut self) {
        self.is_flushed = true;
    }
}
