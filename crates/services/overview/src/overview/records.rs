//! Keeps what the detector has read of one service. A request uses it for one *evaluation*, which is one run of the detector. The background
//! check keeps it from minute to minute, and then reads only what is new (docs/design/findings.md#records).

use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use flamelake_detection::incident::record::Record;
use flamelake_model::{DAY_MS, HOUR_MS, MINUTE_MS, TimeRange};
use flamelake_query_frontend::request::KnownSenders;
use flamelake_wire::pushes::LateProfiles;
use parking_lot::Mutex;

/// A profile of a process counts until the next one, which can be this much later. So each evaluation reads this time again, and as much before
/// it.
const PROFILE_GAP_MS: i64 = 5 * MINUTE_MS;
/// Yesterday is read in pieces of this length.
const YESTERDAY_PIECE_MS: i64 = 2 * HOUR_MS;
/// The days before it are needed only while something has risen, so they are read only this far ahead.
const AHEAD_MS: i64 = 15 * MINUTE_MS;
/// Profiles that have no levels by the minute are tried again after this many evaluations.
const EVALUATIONS_PER_RETRY: u64 = 15;

/// What an evaluation of the background check reads.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Reading {
    /// All that a request would read.
    Full,
    /// The minutes since the last evaluation.
    New {
        /// The start of the oldest profile that has arrived late in those minutes.
        late_ms: Option<i64>,
    },
}

/// Names a record of a service.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct RecordKey {
    /// The kind of measurement and the selector.
    pub(super) profiles: (String, String),
    /// How long before the moment that is judged the record's grid ends.
    pub(super) age_ms: i64,
}

/// A record, with what helps to read its next minutes.
#[derive(Debug)]
pub(super) struct KeptRecord {
    pub(super) record: Record,
    pub(super) senders: Arc<KnownSenders>,
}

#[derive(Debug)]
struct Entry {
    /// `None` if the profiles have no levels by the minute.
    kept: Option<KeptRecord>,
    /// The number of the last evaluation that has used the record.
    evaluation: u64,
    /// The number of the last evaluation that has read profiles for it.
    read_evaluation: u64,
}

/// What must be read so that a record covers a span.
#[derive(Clone, Copy, Debug)]
pub(super) enum Plan {
    /// The record is up to date.
    Nothing,
    /// A new record of this time.
    Whole(TimeRange),
    /// The time `read`, from which the record takes the minutes since `from_ms`.
    Newest { read: TimeRange, from_ms: i64 },
}

/// The records of one service.
#[derive(Debug, Default)]
pub(super) struct Records {
    entries: Mutex<BTreeMap<RecordKey, Entry>>,
    evaluation: u64,
    /// `None` in a request.
    reading: Option<Reading>,
    /// Spreads the services' reads of yesterday over time.
    seed: u32,
    /// Whether the profiles have a label that was not there when their kinds were listed. It may name their pods or versions.
    has_new_label: AtomicBool,
}

impl Records {
    pub(super) fn with_seed(seed: u32) -> Self {
        Self { seed, ..Self::default() }
    }

    /// Prepares the records for a new evaluation of the background check.
    pub(super) fn begin_evaluation(&mut self, reading: Reading) {
        let last = self.evaluation;
        self.entries.get_mut().retain(|_, entry| entry.evaluation == last);
        self.evaluation += 1;
        self.reading = Some(reading);
        *self.has_new_label.get_mut() &= reading != Reading::Full;
    }

    pub(super) fn reads_only_news(&self) -> bool {
        matches!(self.reading, Some(Reading::New { .. }))
    }

    pub(super) fn note_new_label(&self) {
        // A full read has just listed the labels, so listing them again would not help.
        if self.reads_only_news() {
            self.has_new_label.store(true, Ordering::Relaxed);
        }
    }

    pub(super) fn has_new_label(&self) -> bool {
        self.has_new_label.load(Ordering::Relaxed)
    }

    /// Decides what must be read for `span`.
    pub(super) fn plan(&self, key: &RecordKey, span: TimeRange) -> Plan {
        let whole = Plan::Whole(TimeRange::half_open(span.from_ms, span.until_ms + self.choose_ahead_ms(key, span)));
        let mut entries = self.entries.lock();
        let Some(entry) = entries.get_mut(key) else { return whole };
        let is_current = std::mem::replace(&mut entry.evaluation, self.evaluation) == self.evaluation;
        // The minutes before this time are as the record has them.
        let trusted_ms = match self.reading {
            _ if is_current => i64::MAX,
            Some(Reading::New { late_ms }) => late_ms.map_or(i64::MAX, |at_ms| at_ms - at_ms.rem_euclid(MINUTE_MS)),
            Some(Reading::Full) | None => i64::MIN,
        };
        let Some(KeptRecord { record, .. }) = &entry.kept else {
            let is_due = trusted_ms == i64::MIN || self.evaluation >= entry.read_evaluation + EVALUATIONS_PER_RETRY;
            return if is_due { whole } else { Plan::Nothing };
        };
        let known = record.span();
        let is_today = key.age_ms == 0;
        let is_covered = known.from_ms <= span.from_ms && span.until_ms <= known.until_ms;
        if is_covered && (is_current || !is_today && known.until_ms <= trusted_ms) {
            return Plan::Nothing;
        }
        if !(is_today && known.from_ms <= span.from_ms && known.until_ms <= span.until_ms) {
            return whole;
        }
        // The reports of machines need no weights. So only those that began in the last minute can be missing, and a minute depends only
        // on the reports that reach into it.
        let (again_ms, context_ms) = match record.find_longest_report_minutes() {
            Some(minutes) => (LateProfiles::AFTER_MS, minutes * MINUTE_MS),
            None => (PROFILE_GAP_MS, PROFILE_GAP_MS),
        };
        let from_ms = (known.until_ms - again_ms).min(trusted_ms).max(span.from_ms);
        Plan::Newest { read: TimeRange::half_open(span.from_ms.max(from_ms - context_ms), span.until_ms), from_ms }
    }

    /// Earlier days do not change, so the background check reads them for many evaluations at once.
    fn choose_ahead_ms(&self, key: &RecordKey, span: TimeRange) -> i64 {
        if self.reading.is_none() || key.age_ms == 0 {
            return 0;
        }
        if key.age_ms >= DAY_MS {
            return AHEAD_MS;
        }
        // The pieces of the services end at a few different times. So no minute reads them all, and those that it reads can be joined.
        (i64::from(self.seed) * AHEAD_MS - span.until_ms).rem_euclid(YESTERDAY_PIECE_MS)
    }

    /// Takes a record out, so that it can be changed on another thread. If it is not put back, the next evaluation reads it in full.
    pub(super) fn take(&self, key: &RecordKey) -> Option<KeptRecord> {
        let mut entries = self.entries.lock();
        entries.get(key)?.kept.as_ref()?;
        entries.remove(key)?.kept
    }

    pub(super) fn put(&self, key: RecordKey, kept: Option<KeptRecord>) {
        self.entries.lock().insert(key, Entry { kept, evaluation: self.evaluation, read_evaluation: self.evaluation });
    }

    pub(super) fn memory_bytes(&self) -> usize {
        let entries = self.entries.lock();
        entries.values().filter_map(|entry| entry.kept.as_ref()).map(|kept| kept.record.memory_bytes()).sum()
    }
}
