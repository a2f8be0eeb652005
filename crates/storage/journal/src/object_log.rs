//! The write-ahead log in a bucket (docs/design/log.md). Each segment is one object, created with put-if-absent and numbered without gaps.
//! A log is sealed by putting an end marker (a tombstone) under the next number, which makes the writer's next put fail.

mod window;

use std::collections::VecDeque;
use std::sync::Arc;
use std::time::Duration;

use async_trait::async_trait;
use bytes::Bytes;
use flamelake_object_storage::{Bucket, ObjectStoreTimeEstimator, PutOutcome, StorageError, StoredObjectMetadata};
use flamelake_runtime::Backoff;
use flamelake_runtime::clock::SharedClock;
use futures::future::BoxFuture;
use futures::stream::{self, FuturesOrdered};
use futures::{FutureExt, StreamExt};
use parking_lot::Mutex;
use ulid::Ulid;

use self::window::FetchWindow;
use crate::log::{LogId, LogStore, ReplayableLog, SegmentPutError, SegmentStream, WritableLog};
use crate::{JournalError, JournalMetrics, WriteAheadLogSegment};

/// Maximum pause between attempts of a put whose outcome is unknown.
const PUT_PAUSE_MAX: Duration = Duration::from_secs(5);
/// Maximum stored size of the segments that are prefetched during a replay. Each is decompressed only when it is read.
const FETCH_AHEAD_BYTES: u64 = 32 << 20;
/// Maximum number of segments that one request deletes.
const DELETE_AT_ONCE: usize = 1000;

/// Stores write-ahead logs in a bucket below `log/`, with one object per segment.
#[derive(Clone, Debug)]
pub struct BucketLogStore {
    shared: Arc<Shared>,
}

#[derive(Debug)]
struct Shared {
    bucket: Bucket,
    clock: SharedClock,
    metrics: JournalMetrics,
    tombstone_keep: Duration,
    store_time: ObjectStoreTimeEstimator,
}

impl BucketLogStore {
    /// Creates a store for the logs in `bucket`, which must have passed the startup probe for conditional creates.
    /// `keep_tombstones_for` is how long the marker that ends a log stays in the bucket (`log.tombstone-keep`).
    pub fn new(bucket: Bucket, keep_tombstones_for: Duration, clock: SharedClock, metrics: JournalMetrics) -> Self {
        let store_time = ObjectStoreTimeEstimator::new(Arc::clone(&clock));
        Self { shared: Arc::new(Shared { bucket, clock, metrics, tombstone_keep: keep_tombstones_for, store_time }) }
    }
}

#[async_trait]
impl LogStore for BucketLogStore {
    fn clock(&self) -> &SharedClock {
        &self.shared.clock
    }

    fn metrics(&self) -> &JournalMetrics {
        &self.shared.metrics
    }

    fn flush_interval(&self) -> Duration {
        Duration::from_millis(250)
    }

    fn flush_bytes(&self) -> usize {
        8 << 20
    }

    fn is_compressed(&self) -> bool {
        true
    }

    fn can_restart_epoch(&self) -> bool {
        false
    }

    async fn ingesters(&self) -> Result<Vec<String>, JournalError> {
        Ok(self.shared.bucket.list_folders("log/").await?)
    }

    async fn epochs(&self, ingester: &str) -> Result<Vec<Ulid>, JournalError> {
        let folders = self.shared.bucket.list_folders(&format!("log/{ingester}/")).await?;
        let mut epochs: Vec<Ulid> = folders.iter().filter_map(|name| Ulid::from_string(name).ok()).collect();
        epochs.sort_unstable();
        Ok(epochs)
    }

    async fn create(&self, log: &LogId) -> Result<Box<dyn WritableLog>, JournalError> {
        let known = KnownChain { last: 0, at: Moment::now(&self.shared.clock), first: 1 };
        Ok(Box::new(ObjectLog { shared: Arc::clone(&self.shared), id: log.clone(), known: Mutex::new(known) }))
    }

    async fn open_old(&self, log: &LogId) -> Result<Box<dyn ReplayableLog>, JournalError> {
        Ok(Box::new(OldObjectLog { shared: Arc::clone(&self.shared), id: log.clone() }))
    }
}

/// A point in time, read from both the monotonic clock and the wall clock. Neither is enough alone: the monotonic clock may stand still
/// while the machine is suspended, and the wall clock may jump.
#[derive(Clone, Copy, Debug)]
struct Moment {
    monotonic: Duration,
    unix_ns: i64,
}

impl Moment {
    fn now(clock: &SharedClock) -> Self {
        Self { monotonic: clock.monotonic(), unix_ns: clock.unix_nanos() }
    }

    /// Returns the elapsed time according to the clock that advanced more.
    fn elapsed(self, clock: &SharedClock) -> Duration {
        let by_unix = clock.unix_nanos().saturating_sub(self.unix_ns);
        let by_unix = Duration::from_nanos(u64::try_from(by_unix).unwrap_or(0));
        clock.monotonic().saturating_sub(self.monotonic).max(by_unix)
    }
}

/// The first and last segment number of the current write-ahead log, as this process knows them. It also records when this process last
/// confirmed that no other process had appended to the log.
#[derive(Clone, Copy, Debug)]
struct KnownChain {
    /// The last segment that is known to be durable.
    last: u64,
    at: Moment,
    /// The lowest segment that has not been deleted.
    first: u64,
}

fn folder_of(log: &LogId) -> String {
    format!("log/{}/{}/", log.ingester, log.epoch)
}

fn key_of(log: &LogId, seq: u64) -> String {
    format!("log/{}/{}/{seq:020}", log.ingester, log.epoch)
}

fn seq_of(entry: &StoredObjectMetadata) -> Option<u64> {
    entry.key.rsplit('/').next().filter(|name| name.len() == 20).and_then(|name| name.parse().ok())
}

impl Shared {
    /// Lists the log's objects with their segment numbers, ascending.
    async fn list(&self, log: &LogId) -> Result<Vec<(u64, StoredObjectMetadata)>, JournalError> {
        self.list_after(log, None).await
    }

    async fn list_after(
        &self,
        log: &LogId,
        after: Option<&str>,
    ) -> Result<Vec<(u64, StoredObjectMetadata)>, JournalError> {
        let entries = self.bucket.list_after(&folder_of(log), after).await?;
        self.store_time.update_from_modification_times(&entries);
        Ok(entries.into_iter().filter_map(|entry| seq_of(&entry).map(|seq| (seq, entry))).collect())
    }

    /// Lists the log's objects from the segment `seq` onwards, which takes fewer requests than a full listing. If that segment does not
    /// exist, it lists the whole log instead, so that the caller can detect a gap.
    async fn list_from(&self, log: &LogId, seq: u64) -> Result<Vec<(u64, StoredObjectMetadata)>, JournalError> {
        if seq > 0 {
            let rest = self.list_after(log, Some(&key_of(log, seq - 1))).await?;
            if rest.first().is_some_and(|(first, _)| *first == seq) {
                return Ok(rest);
            }
        }
        self.list(log).await
    }

    /// Deletes segments in ascending order, so that the remaining ones have no gaps and a gap indicates damage. A bulk delete that fails
    /// halfway can still leave a gap. That one is harmless, because its rows are in blocks.
    async fn delete(&self, log: &LogId, seqs: &[u64]) -> Result<(), JournalError> {
        for some in seqs.chunks(DELETE_AT_ONCE) {
            let keys: Vec<String> = some.iter().map(|seq| key_of(log, *seq)).collect();
            self.bucket.delete_all(&keys).await?;
        }
        Ok(())
    }

    /// Reads a segment's object. Returns `None` if it does not exist.
    async fn read(&self, log: &LogId, seq: u64) -> Result<Option<Bytes>, JournalError> {
        match self.bucket.get(&key_of(log, seq)).await {
            Ok(bytes) => Ok(Some(bytes)),
            Err(StorageError::NotFound { .. }) => Ok(None),
            Err(error) => Err(error.into()),
        }
    }
}

struct ObjectLog {
    shared: Arc<Shared>,
    id: LogId,
    known: Mutex<KnownChain>,
}

/// The outcome of one attempt to put a segment.
enum PutAttempt {
    Durable,
    Sealed,
    Retry,
    NotWritten(JournalError),
}

impl ObjectLog {
    fn sealed(&self) -> JournalError {
        JournalError::Sealed { log: self.id.name() }
    }

    /// Checks that no other process has sealed or deleted the log while this process was idle. It lists the log, which must still end just
    /// before the segment `seq`.
    ///
    /// A write is trusted only if the log's end was confirmed less than half of `log.tombstone-keep` ago. So this check runs when the last
    /// confirmation is a quarter of that time old. With 30 days, it runs after 7.5 idle days, which leaves another 7.5 days for the write.
    async fn confirm_chain_end(&self, seq: u64) -> Result<(), SegmentPutError> {
        let Shared { clock, tombstone_keep, .. } = &*self.shared;
        let stale = self.known.lock().at.elapsed(clock) >= *tombstone_keep / 4;
        if seq == 1 || !stale {
            return Ok(());
        }
        let at = Moment::now(clock);
        let listed = self.shared.list(&self.id).await.map_err(SegmentPutError::NotWritten)?;
        if listed.last().map(|(last, _)| *last) != Some(seq - 1) {
            return Err(SegmentPutError::Ended(self.sealed()));
        }
        self.known.lock().at = at;
        Ok(())
    }

    async fn attempt(&self, seq: u64, bytes: &Bytes, first: bool) -> Result<PutAttempt, JournalError> {
        let key = key_of(&self.id, seq);
        match self.shared.bucket.put_if_absent(&key, bytes.clone()).await {
            Ok(PutOutcome::Created) => Ok(PutAttempt::Durable),
            Ok(PutOutcome::AlreadyExists) => match self.shared.read(&self.id, seq).await? {
                // An earlier attempt succeeded, but its response was lost.
                Some(found) if found == *bytes => Ok(PutAttempt::Durable),
                // The object exists, but with different bytes. Either another process has written the log's end marker there, or an earlier
                // write of this process reported an error but took effect. In both cases the log accepts no more writes.
                Some(_) => Ok(PutAttempt::Sealed),
                None => Ok(PutAttempt::Retry),
            },
            // On the first attempt, "out of space" proves that nothing was written. On a retry it does not, because an earlier attempt may
            // still take effect.
            Err(StorageError::OutOfSpace { .. }) if first => {
                Ok(PutAttempt::NotWritten(JournalError::OutOfSpace { log: self.id.name() }))
            }
            Err(error) => Err(error.into()),
        }
    }

    /// Retries until the outcome of the put is known, because a segment number must never be skipped.
    async fn put_until_resolved(&self, seq: u64, bytes: &Bytes) -> Result<(), SegmentPutError> {
        let mut backoff = Backoff::new(Duration::from_millis(50), PUT_PAUSE_MAX);
        loop {
            match self.attempt(seq, bytes, backoff.retry_count() == 0).await {
                Ok(PutAttempt::Durable) => return Ok(()),
                Ok(PutAttempt::Sealed) => return Err(SegmentPutError::Ended(self.sealed())),
                Ok(PutAttempt::NotWritten(error)) => return Err(SegmentPutError::NotWritten(error)),
                Ok(PutAttempt::Retry) if !backoff.is_at_max() => {}
                Ok(PutAttempt::Retry) => {
                    let error = JournalError::Contradiction { key: key_of(&self.id, seq) };
                    tracing::warn!(
                        error = &error as &dyn std::error::Error,
                        "cannot write to the write-ahead log; pushes wait until the object store accepts the write"
                    );
                }
                Err(error) => {
                    tracing::warn!(log = %self.id.name(), seq, error = &error as &dyn std::error::Error, "writing a segment of the write-ahead log failed with an unknown outcome; retrying");
                }
            }
            self.shared.clock.sleep(backoff.next_pause()).await;
        }
    }
}

#[async_trait]
impl WritableLog for ObjectLog {
    async fn put(&self, seq: u64, bytes: Bytes) -> Result<(), SegmentPutError> {
        self.confirm_chain_end(seq).await?;
        let Shared { clock, tombstone_keep, .. } = &*self.shared;
        let known_at = self.known.lock().at;
        let put_at = Moment::now(clock);
        self.put_until_resolved(seq, &bytes).await?;
        // If this process was suspended for a long time, another process may have ended and deleted the log meanwhile. This write would
        // then have created a segment that is never read, so it must not count as durable (docs/design/log.md#suspended-processes).
        if known_at.elapsed(clock) >= *tombstone_keep / 2 {
            return Err(SegmentPutError::TooLate(self.sealed()));
        }
        let mut known = self.known.lock();
        known.last = seq;
        known.at = put_at;
        Ok(())
    }

    async fn delete_through(&self, seq: u64) -> Result<(), JournalError> {
        let KnownChain { last, first, .. } = *self.known.lock();
        // Keep the newest segment, so that another process that takes over the log can see where it ends.
        let gone: Vec<u64> = (first..=seq.min(last.saturating_sub(1))).collect();
        for some in gone.chunks(DELETE_AT_ONCE) {
            self.shared.delete(&self.id, some).await?;
            self.known.lock().first = some[some.len() - 1] + 1;
        }
        Ok(())
    }

    /// Does nothing, because each segment already has its own object.
    async fn cut(&self) -> Result<(), JournalError> {
        Ok(())
    }

    async fn close(&self, seq: u64) -> Result<(), JournalError> {
        let tombstone = WriteAheadLogSegment::encode_end_of_log_marker(&self.id.ingester, self.id.epoch, seq);
        match self.put(seq, tombstone).await {
            Ok(()) => Ok(()),
            // If another process has already written an end marker, the log is closed as intended.
            Err(SegmentPutError::Ended(JournalError::Sealed { .. }) | SegmentPutError::TooLate(_)) => Ok(()),
            Err(error) => Err(error.into()),
        }
    }
}

/// A faulty store can refuse to create an object because it exists, and yet report it as missing on a read. `ABSENT_PAUSE` is the pause
/// between attempts in that case, and `ABSENT_MAX` is the number of attempts. Together they allow 30 seconds.
const ABSENT_PAUSE: Duration = Duration::from_millis(50);
const ABSENT_MAX: u32 = 600;

struct OldObjectLog {
    shared: Arc<Shared>,
    id: LogId,
}

impl OldObjectLog {
    /// Puts the log's end marker after the segment `highest`. If new segments have taken the next numbers meanwhile, it goes after them.
    /// Returns the marker's number.
    async fn put_tombstone(&self, highest: u64) -> Result<u64, JournalError> {
        let mut at = highest + 1;
        let mut absent = 0;
        while absent < ABSENT_MAX {
            let tombstone = WriteAheadLogSegment::encode_end_of_log_marker(&self.id.ingester, self.id.epoch, at);
            let put = self.shared.bucket.put_if_absent(&key_of(&self.id, at), tombstone).await?;
            if put == PutOutcome::Created {
                return Ok(at);
            }
            match self.shared.read(&self.id, at).await? {
                Some(found) if WriteAheadLogSegment::is_end_of_log_marker(&found) => return Ok(at),
                // The log's ingester is still writing, and has used this number for a segment.
                Some(_) => {
                    at += 1;
                    absent = 0;
                }
                // The object was deleted meanwhile, or the store contradicts itself.
                None => {
                    absent += 1;
                    self.shared.clock.sleep(ABSENT_PAUSE).await;
                }
            }
        }
        // Fail instead of writing the end marker under a higher number. If the log's ingester is still alive, it may yet create a segment
        // with this number.
        Err(JournalError::Contradiction { key: key_of(&self.id, at) })
    }

    /// Returns the highest segment number of the log, and whether that object is the end marker.
    async fn end(&self) -> Result<(u64, bool), JournalError> {
        let Some((highest, _)) = self.shared.list(&self.id).await?.pop() else { return Ok((0, false)) };
        let sealed = self
            .shared
            .read(&self.id, highest)
            .await?
            .is_some_and(|bytes| WriteAheadLogSegment::is_end_of_log_marker(&bytes));
        Ok((highest, sealed))
    }

    fn damage(&self, seq: u64, reason: impl Into<String>) -> JournalError {
        self.shared.metrics.damaged_records.inc();
        JournalError::Damaged { place: key_of(&self.id, seq), offset: 0, reason: reason.into() }
    }

    /// Whether the object with the number `seq` is an end-of-log marker. If it is, a gap in the segment numbers right after it is harmless.
    ///
    /// For example, segments 1 to 9 are flushed to blocks and deleted, and a delayed write then stores a marker as number 3. Segments 4 to
    /// 9 seem to be missing, but their rows are in blocks.
    async fn is_void_tombstone(&self, seq: u64) -> bool {
        matches!(self.shared.read(&self.id, seq).await, Ok(Some(bytes)) if WriteAheadLogSegment::is_end_of_log_marker(&bytes))
    }

    /// Fetches a segment without decoding it, and checks for a gap before it.
    async fn fetch(&self, seq: u64, previous: Option<u64>) -> FetchedSegment {
        let mut missing = None;
        if let Some(previous) = previous.filter(|previous| previous + 1 < seq)
            && !self.is_void_tombstone(previous).await
        {
            missing = Some(JournalError::Missing { log: self.id.name(), from: previous + 1, to: seq - 1 });
        }
        let started = self.shared.clock.monotonic();
        let stored = self.shared.read(&self.id, seq).await;
        FetchedSegment { seq, missing, stored, took: self.shared.clock.monotonic().saturating_sub(started) }
    }

    /// Decodes a fetched segment into items of the stream. If segments are missing before it, an error comes first. The segment itself
    /// follows, unless it is only the log's end marker.
    fn unpack(&self, fetched: FetchedSegment) -> Vec<Result<WriteAheadLogSegment, JournalError>> {
        let FetchedSegment { seq, missing, stored, .. } = fetched;
        let mut found: Vec<_> = missing.map(Err).into_iter().collect();
        let segment = match stored {
            Ok(Some(bytes)) => match WriteAheadLogSegment::decode(&bytes) {
                Ok(segment) if segment.tombstone => return found,
                Ok(segment) if (segment.seq, segment.epoch) != (seq, self.id.epoch) => Err(self.damage(
                    seq,
                    format!(
                        "the object contains segment {} of epoch {}, which does not match its name",
                        segment.seq, segment.epoch
                    ),
                )),
                Ok(segment) => Ok(segment),
                Err(error) => Err(self.damage(seq, error.to_string())),
            },
            Ok(None) => Err(JournalError::Vanished { log: self.id.name(), seq }),
            Err(error) => Err(error),
        };
        found.push(segment);
        found
    }
}

/// A segment that was fetched but not yet decoded.
struct FetchedSegment {
    seq: u64,
    missing: Option<JournalError>,
    stored: Result<Option<Bytes>, JournalError>,
    took: Duration,
}

/// Prefetches segments in order, up to the limits on their number and size, but always at least one.
struct Prefetcher {
    log: Arc<OldObjectLog>,
    /// For each segment still to fetch: its number, the number of the segment before it in the listing, and its size in bytes. The previous
    /// number reveals gaps in the log.
    wanted: VecDeque<(u64, Option<u64>, u64)>,
    in_flight: FuturesOrdered<BoxFuture<'static, (FetchedSegment, u64)>>,
    bytes: u64,
    window: FetchWindow,
}

impl Prefetcher {
    fn fill(&mut self) {
        while let Some((seq, previous, bytes)) = self.wanted.front().copied() {
            let is_full = self.in_flight.len() >= self.window.size() || self.bytes + bytes > FETCH_AHEAD_BYTES;
            if is_full && !self.in_flight.is_empty() {
                return;
            }
            self.wanted.pop_front();
            self.bytes += bytes;
            let log = Arc::clone(&self.log);
            self.in_flight.push_back(async move { (log.fetch(seq, previous).await, bytes) }.boxed());
        }
    }

    async fn next(mut self) -> Option<(Vec<Result<WriteAheadLogSegment, JournalError>>, Self)> {
        self.fill();
        let started = self.log.shared.clock.monotonic();
        let (fetched, bytes) = self.in_flight.next().await?;
        let now = self.log.shared.clock.monotonic();
        self.window.record(fetched.took, now.saturating_sub(started), now);
        self.bytes -= bytes;
        Some((self.log.unpack(fetched), self))
    }
}

#[async_trait]
impl ReplayableLog for OldObjectLog {
    async fn seal(&self) -> Result<u64, JournalError> {
        loop {
            let (highest, sealed) = self.end().await?;
            if highest == 0 {
                // The log has no objects, so its ingester never wrote even the empty first segment. There is no data to protect, and an end
                // marker would only create a log where none exists.
                return Ok(0);
            }
            if sealed {
                return Ok(highest - 1);
            }
            // After this write, the loop lists the log again. The end marker stops the log's ingester only if it has the highest number in
            // the log.
            self.put_tombstone(highest).await?;
        }
    }

    async fn segments(&self, after: u64) -> Result<SegmentStream, JournalError> {
        let mut previous = None;
        let listed = self.shared.list_from(&self.id, after).await?.into_iter();
        let wanted =
            listed.map(|(seq, entry)| (seq, previous.replace(seq), entry.bytes)).filter(|(seq, ..)| *seq > after);
        let log = Arc::new(Self { shared: Arc::clone(&self.shared), id: self.id.clone() });
        let wanted: VecDeque<_> = wanted.collect();
        let window = FetchWindow::new(wanted.len());
        let ahead = Prefetcher { log, wanted, in_flight: FuturesOrdered::new(), bytes: 0, window };
        Ok(stream::unfold(ahead, Prefetcher::next).flat_map(stream::iter).boxed())
    }

    async fn bytes(&self) -> Result<u64, JournalError> {
        Ok(self.shared.list(&self.id).await?.iter().map(|(_, entry)| entry.bytes).sum())
    }

    async fn delete(&self) -> Result<bool, JournalError> {
        let mut listed = self.shared.list(&self.id).await?;
        let Some((highest, tombstone)) = listed.pop() else { return Ok(true) };
        let covered: Vec<u64> = listed.into_iter().map(|(seq, _)| seq).collect();
        self.shared.delete(&self.id, &covered).await?;
        // Keep the end marker for longer than the log's ingester can be suspended. Without the marker, that ingester could wake up and
        // append again.
        if !self.shared.store_time.is_object_older_than(&tombstone, self.shared.tombstone_keep) {
            return Ok(false);
        }
        self.shared.bucket.delete(&key_of(&self.id, highest)).await?;
        Ok(true)
    }
}
