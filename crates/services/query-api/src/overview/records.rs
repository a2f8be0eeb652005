//! Keeps what the detector has read of one service. A request uses it for one *look*, which is one run of the detector. The background
//! check keeps it from minute to minute, and then reads only what is new.

use std::collections::BTreeMap;

use flamelake_detection::incident::record::Record;
use flamelake_detection::watch::TimeSpan;
use flamelake_model::MINUTE_MS;
use parking_lot::Mutex;

/// The background check reads all totals again after this many looks. That finds profiles which have arrived very late.
pub const LOOKS_PER_FULL_READ: u64 = 15;
/// Each look reads the totals of this time again, because profiles arrive after their start.
const LATE_MS: i64 = 5 * MINUTE_MS;
/// The rate of a minute depends on the profiles before it, so this much more is read.
const CONTEXT_MS: i64 = 5 * MINUTE_MS;

/// Names a record of a service.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct RecordKey {
    /// The kind of measurement and the selector.
    pub(super) profiles: (String, String),
    /// How long before the moment that is judged the record's grid ends.
    pub(super) age_ms: i64,
}

#[derive(Debug)]
struct Entry {
    /// `None` if the profiles have no levels by the minute.
    record: Option<Record>,
    /// The number of the last look that has used the record.
    look: u64,
}

/// What must be read so that a record covers a span.
#[derive(Clone, Copy, Debug)]
pub(super) enum Plan {
    /// The record is up to date.
    Nothing,
    /// A new record of this time.
    Whole(TimeSpan),
    /// The time `read`, from which the record takes the minutes since `from_ms`.
    Newest { read: TimeSpan, from_ms: i64 },
}

/// The records of one service.
#[derive(Debug, Default)]
pub(super) struct Records {
    entries: Mutex<BTreeMap<RecordKey, Entry>>,
    look: u64,
    is_full_read: bool,
    /// Earlier days do not change, so the background check reads them for several looks at once.
    ahead_ms: i64,
}

impl Records {
    /// Prepares the records for a new look of the background check.
    pub(super) fn begin_look(&mut self, is_full_read: bool) {
        let last = self.look;
        self.entries.get_mut().retain(|_, entry| entry.look == last);
        self.look += 1;
        self.is_full_read = is_full_read;
        self.ahead_ms = LOOKS_PER_FULL_READ as i64 * MINUTE_MS;
    }

    /// Decides what must be read for `span`.
    pub(super) fn plan(&self, key: &RecordKey, span: TimeSpan) -> Plan {
        let is_today = key.age_ms == 0;
        let whole = Plan::Whole(TimeSpan::new(span.from_ms, span.until_ms + if is_today { 0 } else { self.ahead_ms }));
        let mut entries = self.entries.lock();
        let Some(entry) = entries.get_mut(key) else { return whole };
        let is_current = std::mem::replace(&mut entry.look, self.look) == self.look;
        let is_trusted = is_current || !self.is_full_read;
        let Some(known) = entry.record.as_ref().map(Record::span) else {
            return if is_trusted { Plan::Nothing } else { whole };
        };
        let is_covered = known.from_ms <= span.from_ms && span.until_ms <= known.until_ms;
        let can_advance = is_today && known.from_ms <= span.from_ms && known.until_ms <= span.until_ms;
        if is_covered && (is_current || !is_today && is_trusted) {
            return Plan::Nothing;
        }
        if !can_advance {
            return whole;
        }
        let from_ms = if is_trusted { span.from_ms.max(known.until_ms - LATE_MS) } else { span.from_ms };
        Plan::Newest { read: TimeSpan::new(span.from_ms.max(from_ms - CONTEXT_MS), span.until_ms), from_ms }
    }

    /// Takes a record out, so that it can be changed on another thread. If it is not put back, the next look reads it in full.
    pub(super) fn take(&self, key: &RecordKey) -> Option<Record> {
        self.entries.lock().remove(key)?.record
    }

    pub(super) fn put(&self, key: RecordKey, record: Option<Record>) {
        self.entries.lock().insert(key, Entry { record, look: self.look });
    }

    pub(super) fn memory_bytes(&self) -> usize {
        self.entries.lock().values().filter_map(|entry| entry.record.as_ref()).map(Record::memory_bytes).sum()
    }
}
