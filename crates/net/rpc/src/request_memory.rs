//! Accounts for the memory that requests hold: their bodies as received, the decompressed data, and whatever is built from it.
//!
//! A few bytes on the wire can expand to gigabytes, so code must reserve memory here before it builds something large from a request. The
//! reservation is released when the request is answered.

use std::sync::atomic::{AtomicUsize, Ordering};
use std::sync::{Arc, OnceLock};

use flamelake_model::StatusError;
use flamelake_runtime::memory::MemoryPressure;
use flamelake_runtime::query_memory::MemoryReservation;
use parking_lot::Mutex;
use prometheus::{IntCounterVec, IntGauge};

tokio::task_local! {
    static CURRENT: RequestMemoryAccount;
}

/// The memory budget for all requests of one or several ports. Clones share it.
#[derive(Clone, Debug)]
pub struct RequestMemoryPool(Arc<Pool>);

#[derive(Debug)]
struct Pool {
    used: AtomicUsize,
    max: usize,
    pressure: MemoryPressure,
    held: IntGauge,
    refused: IntCounterVec,
}

impl RequestMemoryPool {
    pub(crate) fn new(max: usize, pressure: MemoryPressure, held: IntGauge, refused: IntCounterVec) -> Self {
        Self(Arc::new(Pool { used: AtomicUsize::new(0), max, pressure, held, refused }))
    }

    /// Creates an account that tracks the memory which one request reserves from this pool.
    pub(crate) fn new_account(&self) -> RequestMemoryAccount {
        let share = Share {
            pool: self.clone(),
            bytes: AtomicUsize::new(0),
            refusal: OnceLock::new(),
            charges: Mutex::default(),
        };
        RequestMemoryAccount(Some(Arc::new(share)))
    }

    /// The limit for all requests together.
    pub(crate) fn max(&self) -> usize {
        self.0.max
    }

    fn release(&self, bytes: usize) {
        self.0.used.fetch_sub(bytes, Ordering::Relaxed);
        self.0.held.sub(bytes as i64);
    }
}

/// Why a request is refused memory.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Refusal {
    /// The request alone exceeds the limit, so a retry cannot help.
    TooLarge { max: usize },
    /// Other requests currently hold the memory.
    NoRoom { max: usize },
    /// The whole process is close to its memory limit.
    Pressure { max: u64 },
}

impl Refusal {
    fn bound(self) -> &'static str {
        match self {
            Self::TooLarge { .. } => "request",
            Self::NoRoom { .. } => "requests",
            Self::Pressure { .. } => "process",
        }
    }

    fn status(self) -> StatusError {
        match self {
            Self::TooLarge { max } => StatusError::resource_exhausted(format!(
                "the request needs more than {max} bytes of memory once it is unpacked and decoded \
                 (server.request-bodies-bytes-max): send less at once"
            )),
            Self::NoRoom { max } => StatusError::unavailable(format!(
                "the request was refused, because all requests together would need more than {max} bytes of memory (server.request-bodies-bytes-max): send it again later"
            )),
            Self::Pressure { max } => StatusError::unavailable(format!(
                "the request was refused, because the server holds more than {max} bytes of memory, which is close to its limit (memory.limit): send it again later"
            )),
        }
    }
}

#[derive(Debug)]
struct Share {
    pool: RequestMemoryPool,
    bytes: AtomicUsize,
    refusal: OnceLock<Refusal>,
    charges: Mutex<Vec<MemoryReservation>>,
}

impl Drop for Share {
    fn drop(&mut self) {
        self.pool.release(self.bytes.load(Ordering::Relaxed));
    }
}

/// The memory that one request holds. Clones share the reservations, and the memory is released when the last one is dropped.
#[derive(Clone, Debug)]
pub struct RequestMemoryAccount(Option<Arc<Share>>);

impl RequestMemoryAccount {
    /// Returns an account without a memory limit, for code that does not run on behalf of a request.
    pub(crate) fn unbounded() -> Self {
        Self(None)
    }

    /// Returns the memory account of the request that this task serves. Outside of a request, it returns an account without a limit.
    /// Spawned threads and tasks do not inherit the account, so pass it to them.
    pub fn current() -> Self {
        CURRENT.try_with(Self::clone).unwrap_or_else(|_| Self::unbounded())
    }

    /// Runs `future` with this account as the one that [`current`](Self::current) returns.
    pub fn scope<F: Future>(self, future: F) -> impl Future<Output = F::Output> {
        CURRENT.scope(self, future)
    }

    /// Runs `work` with this account as the one that [`current`](Self::current) returns. Use it to continue a request on another thread.
    pub fn run_as_current_account<T>(self, work: impl FnOnce() -> T) -> T {
        CURRENT.sync_scope(self, work)
    }

    /// Reserves `bytes` until the request is answered.
    ///
    /// # Errors
    /// Fails with `resource_exhausted` if the request alone exceeds the limit, and with `unavailable` if the memory is currently in use.
    pub fn reserve_bytes(&self, bytes: usize) -> Result<(), StatusError> {
        let Some(share) = &self.0 else { return Ok(()) };
        share.take(bytes).map_err(|refusal| share.refuse(refusal))
    }

    /// Keeps a reservation in the separate memory budget for queries until the request is answered.
    pub fn hold_until_response(&self, reservation: MemoryReservation) {
        if let Some(share) = &self.0 {
            share.charges.lock().push(reservation);
        }
    }

    /// Marks the request as refused because it timed out waiting for memory. Returns the error for the client.
    pub(crate) fn refuse(&self) -> StatusError {
        let Some(share) = &self.0 else {
            return StatusError::unavailable("the server has no free memory for the request: send it again later");
        };
        share.refuse(Refusal::NoRoom { max: share.pool.max() })
    }

    /// Releases `bytes` before the request is answered, for example after a part of a streamed body has been stored.
    pub fn release_bytes(&self, bytes: usize) {
        let Some(share) = &self.0 else { return };
        let left = |held: usize| Some(held.saturating_sub(bytes));
        let held = share.bytes.try_update(Ordering::Relaxed, Ordering::Relaxed, left).unwrap_or_default();
        share.pool.release(held.min(bytes));
    }

    /// Why the request was refused memory, if it was.
    pub fn first_reservation_error(&self) -> Option<StatusError> {
        Some(self.0.as_ref()?.refusal.get()?.status())
    }
}

impl Share {
    fn refuse(&self, refusal: Refusal) -> StatusError {
        // Record and count only the first refusal, because later ones are its consequences.
        if self.refusal.set(refusal).is_ok() {
            self.pool.0.refused.with_label_values(&[refusal.bound()]).inc();
        }
        refusal.status()
    }

    fn take(&self, bytes: usize) -> Result<(), Refusal> {
        let Pool { used, max, pressure, held, .. } = &*self.pool.0;
        let own = self.bytes.load(Ordering::Relaxed).saturating_add(bytes);
        if own > *max {
            return Err(Refusal::TooLarge { max: *max });
        }
        if let Err(exceeded) = pressure.check_process_limit(bytes as u64) {
            return Err(Refusal::Pressure { max: exceeded.limit_bytes });
        }
        let fits = |used: usize| used.checked_add(bytes).filter(|used| used <= max);
        used.try_update(Ordering::Relaxed, Ordering::Relaxed, fits).map_err(|_| Refusal::NoRoom { max: *max })?;
        self.bytes.fetch_add(bytes, Ordering::Relaxed);
        held.add(bytes as i64);
        Ok(())
    }
}

#[cfg(test)]
pub(crate) mod tests {
    use flamelake_model::ErrorCode;
    use prometheus::Opts;

    use super::*;

    pub(crate) fn pool(max: usize) -> RequestMemoryPool {
        let refused = IntCounterVec::new(Opts::new("refused", "help"), &["bound"]).unwrap();
        RequestMemoryPool::new(max, MemoryPressure::disabled(), IntGauge::new("held", "help").unwrap(), refused)
    }

    impl RequestMemoryPool {
        pub(crate) fn used(&self) -> usize {
            self.0.used.load(Ordering::Relaxed)
        }
    }

    #[test]
    fn what_never_fits_is_told_from_what_fits_later() {
        let pool = pool(100);
        let first = pool.new_account();
        let second = pool.new_account();
        first.reserve_bytes(60).unwrap();
        assert_eq!(second.reserve_bytes(60).unwrap_err().code, ErrorCode::Unavailable);
        assert_eq!(second.reserve_bytes(101).unwrap_err().code, ErrorCode::ResourceExhausted);
        assert_eq!(pool.used(), 60, "what is refused is not held");
        assert_eq!(second.first_reservation_error().map(|error| error.code), Some(ErrorCode::Unavailable), "the first");
        first.release_bytes(10);
        assert_eq!(pool.used(), 50);
        first.release_bytes(1000);
        assert_eq!(pool.used(), 0);
        first.reserve_bytes(60).unwrap();
        let clone = first.clone();
        drop(first);
        assert!(second.reserve_bytes(60).is_err());
        drop(clone);
        second.reserve_bytes(60).unwrap();
        assert_eq!(pool.0.refused.with_label_values(&["requests"]).get(), 1, "a request is counted once");
        drop(second);
        assert_eq!((pool.used(), pool.0.held.get()), (0, 0));
    }

    #[tokio::test]
    #[expect(clippy::disallowed_methods, reason = "it must be another thread")]
    async fn work_finds_the_memory_of_its_request() {
        let pool = pool(10);
        let taken = pool.new_account().scope(async {
            let memory = RequestMemoryAccount::current();
            std::thread::spawn(|| memory.run_as_current_account(|| RequestMemoryAccount::current().reserve_bytes(11)))
                .join()
                .unwrap()
        });
        assert!(taken.await.is_err());
        assert!(RequestMemoryAccount::current().reserve_bytes(usize::MAX).is_ok(), "no request asks");
    }
}
