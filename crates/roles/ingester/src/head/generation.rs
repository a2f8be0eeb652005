//! A generation is the batch of in-memory rows that a flush writes into a block. It has one tenant's rows from the segments `from < seq <=
//! to` of one write-ahead log, grouped by service.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use flamelake_model::row_origin::RowOrigin;
use flamelake_model::rows::ProfileRow;
use flamelake_model::selector::Selector;
use flamelake_model::{LabelInterner, Labels, empty_profile, label_name};
use flamelake_pprof::frame::{ProfileFrame, SameLabelSampleRange};
use flamelake_pprof::{intern_series_labels, series_fingerprint};
use flamelake_symbols::{ProfileFingerprints, SymbolTable, SymbolTableSnapshot};
use hashbrown::HashMap;
use parking_lot::Mutex;

use super::memory::SymbolAccount;
use super::rows::{Chunk, ProfileSamples, SeriesHead, SeriesNumber};

/// Estimated fixed memory for holding the rows of one service, in bytes, not counting series and symbols. Half is for the initial capacity
/// of the maps and vectors. The other half is for the service's metadata in the block that a flush writes.
pub(crate) const PARTITION_BYTES: u64 = 2048;
/// Estimated overhead of a symbol table beyond the size that it reports: the headers of its shared chunks, and its entry in the tenant's
/// map.
const TABLE_BYTES: u64 = 512;

/// The symbol table of one service. It is kept across flushes, so that a recurring stack is interned only once. Its memory is counted until
/// no rows and no query use it any more.
#[derive(Debug)]
pub(crate) struct PartitionSymbols {
    table: Mutex<SymbolTable>,
    counted_bytes: AtomicU64,
    account: Arc<SymbolAccount>,
}

impl Drop for PartitionSymbols {
    fn drop(&mut self) {
        self.account.resize(*self.counted_bytes.get_mut(), 0);
    }
}

impl PartitionSymbols {
    pub(crate) fn new(account: &Arc<SymbolAccount>) -> Arc<Self> {
        Arc::new(Self { table: Mutex::default(), counted_bytes: AtomicU64::new(0), account: Arc::clone(account) })
    }

    pub(crate) fn snapshot(&self) -> SymbolTableSnapshot {
        self.table.lock().snapshot()
    }

    pub(crate) fn stack_count(&self) -> u64 {
        u64::from(self.table.lock().stack_count())
    }

    pub(crate) fn native_build_ids(&self) -> Vec<Arc<str>> {
        self.table.lock().unsymbolised_build_ids().map(Arc::from).collect()
    }

    /// Adds the stacks of a profile to the symbol table, unless they are already in it. Then updates the memory that is counted for the
    /// table.
    fn intern(&self, frame: &ProfileFrame, prints: &ProfileFingerprints, stacks: &mut Vec<u32>) {
        let mut table = self.table.lock();
        table.intern_fingerprinted(frame, prints, stacks);
        // `LiveSymbols` needs one more byte for each stack.
        let bytes = TABLE_BYTES + table.memory_bytes() as u64 + u64::from(table.stack_count());
        self.account.resize(self.counted_bytes.swap(bytes, Ordering::Relaxed), bytes);
    }
}

/// Returns a new number that identifies one state of a service's in-memory rows, for cache keys. It is unique within this process.
fn new_revision() -> u64 {
    static NEXT: AtomicU64 = AtomicU64::new(0);
    NEXT.fetch_add(1, Ordering::Relaxed)
}

/// The in-memory rows of one service, within one batch that is flushed together (a generation).
#[derive(Debug)]
pub(crate) struct PartitionHead {
    pub(crate) service_name: Arc<str>,
    pub(crate) symbols: Arc<PartitionSymbols>,
    /// Shared with snapshots. A push copies the list only while a query reads it.
    pub(crate) series: Arc<Vec<SeriesHead>>,
    /// Changes whenever a profile is added to these rows. It is part of the key of cached query results, so outdated results are never
    /// reused.
    pub(crate) revision: u64,
    by_number: HashMap<SeriesNumber, u32, foldhash::fast::RandomState>,
    /// The series of a service have most of their label names and values in common.
    label_texts: LabelInterner,
    /// Maps fingerprints to series, so that a known series is found without building its labels.
    by_fingerprint: HashMap<u128, u32, foldhash::fast::RandomState>,
    /// Distinct values of `__profile_type__`.
    pub(crate) profile_types: BTreeSet<Arc<str>>,
    pub(crate) min_time_ns: i64,
    pub(crate) max_time_ns: i64,
    pub(crate) origins: Vec<RowOrigin>,
}

/// Buffers of [`PartitionHead::append`], reused from frame to frame.
#[derive(Debug, Default)]
pub(crate) struct AppendBuffers {
    /// The id in the symbol table of each stack of the last profile.
    pub(super) stacks: Vec<u32>,
    /// The stack id in the upper 32 bits and the sample index in the lower 32 bits, because one integer sorts faster than a pair.
    order: Vec<u64>,
    /// The entries of `order` for the samples that have a non-zero value. It is refilled for each sample type.
    kept: Vec<u64>,
    /// For each sample type of the current profile, whether all its values have been zero so far. It is updated after each group of samples
    /// with equal labels.
    is_empty: Vec<bool>,
    new: ProfileSamples,
}

impl PartitionHead {
    pub(crate) fn new(service_name: Arc<str>, symbols: Arc<PartitionSymbols>) -> Self {
        Self {
            service_name,
            symbols,
            series: Arc::default(),
            revision: new_revision(),
            by_number: HashMap::default(),
            label_texts: LabelInterner::default(),
            by_fingerprint: HashMap::default(),
            profile_types: BTreeSet::new(),
            min_time_ns: i64::MAX,
            max_time_ns: i64::MIN,
            origins: Vec::new(),
        }
    }

    /// Whether any profile comes from a log segment after `above`.
    pub(crate) fn has_rows_above(&self, above: u64) -> bool {
        let newest = |chunk: &Chunk| chunk.seqs.last().copied().unwrap_or(0);
        above == 0 || self.series.iter().any(|series| series.chunks.iter().any(|chunk| newest(chunk) > above))
    }

    /// Appends all series of a profile. Returns the number of bytes by which rows and series grew.
    pub(crate) fn append(
        &mut self,
        seq: u64,
        frame: &ProfileFrame,
        prints: &ProfileFingerprints,
        scratch: &mut AppendBuffers,
    ) -> u64 {
        self.revision = new_revision();
        scratch.stacks.clear();
        self.symbols.intern(frame, prints, &mut scratch.stacks);
        let mut growth = 0;
        self.min_time_ns = self.min_time_ns.min(frame.time_ns);
        self.max_time_ns = self.max_time_ns.max(frame.time_ns);
        scratch.is_empty.clear();
        scratch.is_empty.resize(frame.sample_types.len(), true);
        for group in &frame.groups {
            scratch.order_samples(frame, group);
            for column in 0..frame.sample_types.len() {
                if scratch.gather(frame, column) {
                    scratch.is_empty[column] = false;
                    let fingerprint = series_fingerprint(frame, group, column);
                    let at = self.find_or_add_series(
                        fingerprint,
                        |texts| intern_series_labels(frame, group, column, texts),
                        &mut growth,
                    );
                    growth += Arc::make_mut(&mut self.series)[at as usize].append(seq, &mut scratch.new) as u64;
                }
            }
        }
        if scratch.is_empty.contains(&true) {
            self.append_empty(seq, frame, scratch, &mut growth);
        }
        growth
    }

    /// If all values of a sample type are zero, appends a profile without samples for that type (see [`empty_profile`]). Such a profile
    /// describes the whole process. So it gets only the labels that all samples of the pushed profile have in common.
    #[cold]
    fn append_empty(&mut self, seq: u64, frame: &ProfileFrame, scratch: &mut AppendBuffers, growth: &mut u64) {
        let Some((first, others)) = frame.groups.split_first() else { return };
        let mut shared = first.clone();
        shared.labels.retain(|label| others.iter().all(|group| group.labels.contains(label)));
        scratch.new.clear();
        scratch.new.row = Some(profile_row(frame, 0));
        for column in (0..frame.sample_types.len()).filter(|column| scratch.is_empty[*column]) {
            // Empty profiles are kept in a series of their own. Invert the bits of the label hash, so that this series is not confused with
            // the normal series that has the same labels.
            let fingerprint = !series_fingerprint(frame, &shared, column);
            let at = self.find_or_add_series(
                fingerprint,
                |texts| empty_profile::with_empty_profile_marker(&intern_series_labels(frame, &shared, column, texts)),
                growth,
            );
            *growth += Arc::make_mut(&mut self.series)[at as usize].append(seq, &mut scratch.new) as u64;
        }
    }

    /// Returns the index of the series with this `fingerprint` (a hash of its labels), and adds the series if it is new. `labels` is called
    /// only for an unknown fingerprint. The memory of a new series is added to `growth`.
    fn find_or_add_series(
        &mut self,
        fingerprint: u128,
        labels: impl FnOnce(&mut LabelInterner) -> Labels,
        growth: &mut u64,
    ) -> u32 {
        if let Some(at) = self.by_fingerprint.get(&fingerprint) {
            return *at;
        }
        let text_bytes = self.label_texts.memory_bytes();
        let series = SeriesHead::new(labels(&mut self.label_texts));
        *growth += (self.label_texts.memory_bytes() - text_bytes) as u64;
        let at = *self.by_number.entry(series.number).or_insert_with(|| {
            if let Some(label) = series.labels.iter().find(|label| &*label.name == label_name::PROFILE_TYPE) {
                self.profile_types.insert(Arc::clone(&label.value));
            }
            *growth += series.base_bytes() as u64;
            Arc::make_mut(&mut self.series).push(series);
            self.series.len() as u32 - 1
        });
        self.by_fingerprint.insert(fingerprint, at);
        *growth += size_of::<(u128, u32)>() as u64;
        at
    }
}

impl AppendBuffers {
    /// Sorts a group of samples that have the same labels, by their stack ids in the service's symbol table.
    fn order_samples(&mut self, frame: &ProfileFrame, group: &SameLabelSampleRange) {
        self.order.clear();
        let samples = group.samples_start..group.samples_end;
        let stack = |sample: u32| self.stacks[frame.sample_stacks[sample as usize] as usize];
        self.order.extend(samples.map(|sample| u64::from(stack(sample)) << 32 | u64::from(sample)));
        self.order.sort_unstable();
    }

    /// Collects the non-zero values of the sample type with index `column` from the current group of samples. Returns `false` if all are
    /// zero. In that case, no profile of this sample type is stored for the group (docs/compatibility/ingest.md#series-and-their-types).
    fn gather(&mut self, frame: &ProfileFrame, column: usize) -> bool {
        let columns = frame.sample_types.len();
        let new = &mut self.new;
        new.clear();
        let sample = |at: &u64| *at as u32 as usize;
        let value = |at: &u64| frame.sample_values[sample(at) * columns + column];
        // Keep the samples with a non-zero value. The loop avoids an `if`, because zeros occur at random in heap profiles, so the CPU would
        // often mispredict the branch.
        self.kept.resize(self.order.len(), 0);
        let kept = &mut self.kept[..];
        let mut count = 0;
        for at in &self.order {
            kept[count] = *at;
            count += usize::from(value(at) != 0);
        }
        self.kept.truncate(count);
        new.stacks.extend(self.kept.iter().map(|at| (at >> 32) as u32));
        new.values.extend(self.kept.iter().map(value));
        if !frame.sample_spans.is_empty() {
            new.spans.extend(self.kept.iter().map(|at| frame.sample_spans[sample(at)]));
        }
        if !frame.sample_traces.is_empty() {
            new.traces.extend(self.kept.iter().map(|at| frame.sample_traces[sample(at)]));
        }
        let total = new.values.iter().fold(0i64, |total, value| total.wrapping_add(*value));
        new.row = (!new.stacks.is_empty()).then(|| profile_row(frame, total));
        new.row.is_some()
    }
}

/// Builds the profile row for one sample type of a pushed profile. The range of samples is filled in later, by the chunk that stores the
/// row.
fn profile_row(frame: &ProfileFrame, total: i64) -> ProfileRow {
    let ProfileFrame { time_ns, id, duration_ns, period, received_bytes, .. } = *frame;
    ProfileRow { time_ns, id, duration_ns, period, received_bytes, total, samples_start: 0, samples_end: 0 }
}

/// The rows of one tenant from a contiguous range of segments of one log.
#[derive(Debug)]
pub(crate) struct Generation {
    /// The name of the log, `<ingester>/<epoch>`. The epoch is the id of one log of that ingester.
    pub(crate) log: String,
    /// The exclusive start of this batch's range of log segments. For example, it is 7 if the previous flush stored the log up to segment
    /// 7. When this batch is committed, the catalog should record exactly this segment as the last one in blocks.
    pub(crate) from: u64,
    /// Inclusive end of the range of log segments: the last segment from which rows of this tenant were added.
    pub(crate) to: u64,
    /// The first log segment that has rows in this batch. It and later segments must be kept until the batch is in a committed block.
    pub(crate) first_seq: Option<u64>,
    /// Monotonic time at which the first row arrived.
    pub(crate) opened_at: Option<Duration>,
    /// Bytes of rows, without symbols.
    pub(crate) bytes: u64,
    /// Keyed by service name and by the number of times that the service's symbol table has been replaced.
    pub(crate) partitions: BTreeMap<(Arc<str>, u32), PartitionHead>,
}

impl Generation {
    pub(crate) fn new(log: &str, from: u64) -> Self {
        Self {
            log: log.to_owned(),
            from,
            to: from,
            first_seq: None,
            opened_at: None,
            bytes: 0,
            partitions: BTreeMap::new(),
        }
    }

    /// Lists the partitions of the services that `selector` can match.
    pub(crate) fn select<'a>(&'a self, selector: &'a Selector) -> impl Iterator<Item = &'a PartitionHead> {
        // The check for incidents sends queries for each service, so these must not walk through all the others.
        let only = selector.find_required_value(label_name::SERVICE_NAME);
        let heads = self.partitions.range((Arc::from(only.unwrap_or_default()), 0)..).map(|(_, head)| head);
        let heads = heads.take_while(move |head| only.is_none_or(|only| only == &*head.service_name));
        heads.filter(|head| selector.may_match_series_with_label(label_name::SERVICE_NAME, &head.service_name))
    }

    /// Lists the partitions of one service.
    pub(crate) fn partitions_of<'a>(&'a self, service: &'a str) -> impl Iterator<Item = &'a PartitionHead> {
        let heads = self.partitions.range((Arc::from(service), 0)..).map(|(_, head)| head);
        heads.take_while(move |head| &*head.service_name == service)
    }

    pub(crate) fn count_rows(&self) -> u64 {
        let series = self.partitions.values().flat_map(|partition| partition.series.iter());
        series.flat_map(|series| &series.chunks).map(|chunk| chunk.profiles.len() as u64).sum()
    }

    /// Whether any row has the size in which its profile was pushed.
    pub(crate) fn has_sizes(&self) -> bool {
        let series = self.partitions.values().flat_map(|partition| partition.series.iter());
        let mut chunks = series.flat_map(|series| &series.chunks);
        chunks.any(|chunk| chunk.profiles.iter().any(|row| row.received_bytes > 0))
    }

    pub(crate) fn is_empty(&self) -> bool {
        self.first_seq.is_none()
    }
}
