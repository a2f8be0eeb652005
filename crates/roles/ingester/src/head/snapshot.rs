//! An immutable view of the in-memory rows that a query reads, as one [`ProfileSource`]. It leaves out the rows that the query reads from
//! store-gateways.

use std::collections::BTreeSet;
use std::ops::RangeInclusive;
use std::sync::{Arc, OnceLock};

use async_trait::async_trait;
use flamelake_api::roles::IngesterQuery;
use flamelake_model::row_origin::LogHash;
use flamelake_model::rows::{OptionalSampleColumns, ProfileRow, SampleBatch, SeriesLabelsAndTimeRange};
use flamelake_model::{StatusError, TimestampNs};
use flamelake_query_engine::{CacheKey, PartitionContentId, PartitionInfo, ProfileSource, ProfileSourceError};
use flamelake_query_model::copies::{HEAD, HeadContents, LogEnd, ServiceHash};
use flamelake_query_model::query::Query;
use flamelake_runtime::{LOOP_ITERATIONS_BETWEEN_YIELDS, yield_to_other_tasks};
use flamelake_symbols::{SymbolDetailLevel, SymbolSource};
use hashbrown::{HashMap, HashSet};

use super::TenantHead;
use super::generation::{Generation, PartitionHead, PartitionSymbols};
use super::rows::{Chunk, SegmentRange, SeriesHead, prefetch};

/// The rows of this many series are prefetched together. They fit into the cache of a core.
const PREFETCHED_SERIES: usize = 32;

/// The rows of one tenant that a query reads. It shares its chunks with the ingester's live data, and is scanned outside the tenant's lock.
pub(crate) struct HeadSnapshot {
    partitions: Vec<SnapshotPartition>,
    /// No other query of the same catalog version would get a row of the selected services before this time.
    pub(crate) start: TimestampNs,
    /// The ids of the offered blocks whose rows are in this snapshot.
    pub(crate) answered_blocks: Vec<String>,
    /// Describes the rows that are in no block of the query.
    pub(crate) contents: HeadContents,
    descriptions: OnceLock<Vec<PartitionInfo>>,
}

/// Rows of one service that share a symbol table.
struct SnapshotPartition {
    service_name: Arc<str>,
    symbols: Arc<PartitionSymbols>,
    profile_types: BTreeSet<Arc<str>>,
    min_time_ns: i64,
    max_time_ns: i64,
    pieces: Vec<Piece>,
    /// The time span of each series covers only its rows in this range. The key of a cached sum has that span, so the sum stays valid while a
    /// moving range neither gains nor loses a profile.
    times: RangeInclusive<i64>,
    /// The range of the query. Series without rows in it are not listed, so a query of a minute does not pay for those of an hour.
    range: RangeInclusive<i64>,
    /// Whether the query reads samples. Only their sums are cached.
    needs_id: bool,
    /// Built when the query first reads the partition.
    series: OnceLock<JoinedSeries>,
}

/// The series of a partition. Each has rows in one or more pieces.
struct JoinedSeries {
    entries: Arc<[SeriesLabelsAndTimeRange]>,
    /// The first and the last place of each series. The places between them are linked.
    ends: Vec<[u32; 2]>,
    places: Vec<Place>,
}

/// Where a series has rows.
#[derive(Clone, Copy)]
struct Place {
    piece: u32,
    /// The index of the series within the piece.
    within: u32,
    /// The index of the series' place in a later piece.
    next: Option<u32>,
}

/// The rows of one service in one generation.
struct Piece {
    series: Arc<Vec<SeriesHead>>,
    revision: u64,
    segments: SegmentRange,
    listed: OnceLock<Vec<u32>>,
}

impl Piece {
    /// Lists the indexes of the series that overlap the query's `range`.
    fn list_series_in(&self, range: &RangeInclusive<i64>) -> &[u32] {
        let overlapping = (0..).zip(self.series.iter()).filter(|(_, series)| series.overlaps(range));
        self.listed.get_or_init(|| overlapping.map(|(within, _)| within).collect())
    }
}

impl TenantHead {
    /// Takes a snapshot of the rows after the request's watermarks, and of the offered blocks that are still in memory. Returns `None` if
    /// the watermarks are outdated, or if the head lacks rows that it had for an earlier answer.
    pub(crate) fn snapshot(&self, request: &IngesterQuery) -> Option<HeadSnapshot> {
        let watermarks: HashMap<_, _> = request.watermarks.iter().map(|mark| (&mark.log, mark.through)).collect();
        let through = |log: &String| watermarks.get(log).copied().unwrap_or_default();
        let offered: HashSet<_> = request.offered_blocks.iter().map(|block| &block.id).collect();
        let mut builder = SnapshotBuilder::new(&request.query);

        let state = self.state.lock();
        let is_outdated = state.oldest_watermarks.iter().any(|(log, oldest)| through(log) < *oldest);
        if request.catalog_version < state.first_version || is_outdated {
            return None;
        }
        for generation in state.open.values() {
            builder.add_unflushed_rows(generation, through(&generation.log));
        }
        let flushing = state.flushing.clone();
        let retained = state.retained.clone();
        // The other generations no longer change, and pushes need the lock.
        drop(state);

        for generation in &flushing {
            builder.add_unflushed_rows(generation, through(&generation.log));
        }
        for flush in retained {
            let answered = flush.block.as_ref().filter(|block| offered.contains(block));
            builder.snapshot.answered_blocks.extend(answered.cloned());
            for generation in &flush.generations {
                if answered.is_some() {
                    builder.add_rows(generation, SegmentRange { above: 0, last: None });
                } else {
                    builder.add_unflushed_rows(generation, through(&generation.log));
                }
                if flush.block.is_some() && answered.is_none() {
                    builder.lower_start(generation);
                }
            }
        }
        builder.finish()
    }
}

/// Collects the services and times that a query selects.
struct SnapshotBuilder<'a> {
    query: &'a Query,
    /// Whether the generations of a service become one partition, so that their samples add up into one tree. A query of labels
    /// goes by the time span of each series, so it gets the same partitions as from blocks.
    joins_generations: bool,
    /// The index of the partition for the address of each symbol table.
    by_symbols: HashMap<usize, usize>,
    snapshot: HeadSnapshot,
}

impl<'a> SnapshotBuilder<'a> {
    fn new(query: &'a Query) -> Self {
        let joins_generations = query.reads().has_values();
        Self { query, joins_generations, by_symbols: HashMap::new(), snapshot: HeadSnapshot::empty() }
    }

    /// Records that another query could get rows of this generation.
    fn lower_start(&mut self, generation: &Generation) {
        let times = generation.select(&self.query.selection.selector).map(|head| TimestampNs(head.min_time_ns));
        self.snapshot.start = times.fold(self.snapshot.start, TimestampNs::min);
    }

    /// The ends that an earlier answer has reported, if the query must read the same rows.
    fn wanted_ends(&self) -> &'a [LogEnd] {
        self.query.filter.copies.as_ref().map_or(&[], |copies| &copies.head_ends)
    }

    /// Adds the rows of the log segments after `through`, and describes them for the querier's search for copies.
    fn add_unflushed_rows(&mut self, generation: &Generation, through: u64) {
        if generation.to <= through {
            return;
        }
        let log = LogHash::new(&generation.log);
        let ends = &mut self.snapshot.contents.ends;
        match ends.iter_mut().find(|end| end.log == log) {
            Some(end) => end.segment = end.segment.max(generation.to),
            None => ends.push(LogEnd { log, segment: generation.to }),
        }
        let wanted = self.wanted_ends();
        let last = (!wanted.is_empty()).then(|| wanted.iter().find(|end| end.log == log).map_or(0, |end| end.segment));
        let above = if through <= generation.from { 0 } else { through };
        let added = self.add_rows(generation, SegmentRange { above, last });
        if self.query.reads().has_values() && wanted.is_empty() {
            for head in added {
                let service = ServiceHash::new(&head.service_name);
                self.snapshot.contents.origins.extend(head.origins.iter().map(|origin| (service, *origin)));
            }
        }
    }

    /// Returns the partitions from which it has added rows.
    fn add_rows<'g>(&mut self, generation: &'g Generation, segments: SegmentRange) -> Vec<&'g PartitionHead>
    where
        'a: 'g,
    {
        let query = self.query;
        let (from, to) = query.scan_time_range();
        let mut added = Vec::new();
        for head in generation.select(&query.selection.selector) {
            self.snapshot.start = self.snapshot.start.min(TimestampNs(head.min_time_ns));
            let is_in_range = from.0 <= head.max_time_ns && head.min_time_ns <= to.0;
            if is_in_range && head.has_rows_above(segments.above) {
                self.find_or_add_partition(head).add_piece(head, segments);
                added.push(head);
            }
        }
        added
    }

    /// A stand-in reads all that is durable, so it can have reported rows that the ingester itself has not added yet.
    fn finish(self) -> Option<HeadSnapshot> {
        let ends = &self.snapshot.contents.ends;
        let is_reached =
            |wanted: &LogEnd| ends.iter().any(|end| end.log == wanted.log && end.segment >= wanted.segment);
        let has_all_rows = self.wanted_ends().iter().all(is_reached);
        has_all_rows.then_some(self.snapshot)
    }

    fn find_or_add_partition(&mut self, head: &PartitionHead) -> &mut SnapshotPartition {
        let partitions = &mut self.snapshot.partitions;
        let mut at = partitions.len();
        if self.joins_generations {
            at = *self.by_symbols.entry(Arc::as_ptr(&head.symbols).addr()).or_insert(at);
        }
        if at == partitions.len() {
            partitions.push(SnapshotPartition::new(head, self.query));
        }
        &mut partitions[at]
    }
}

impl HeadSnapshot {
    /// Returns a snapshot without rows, for a tenant that this ingester has never seen.
    pub(crate) fn empty() -> Self {
        Self {
            partitions: Vec::new(),
            start: TimestampNs(i64::MAX),
            answered_blocks: Vec::new(),
            contents: HeadContents::default(),
            descriptions: OnceLock::new(),
        }
    }

    fn partition(&self, part: u32) -> Result<&SnapshotPartition, ProfileSourceError> {
        self.partitions.get(part as usize).ok_or_else(|| StatusError::internal("internal error: the query refers to a partition that is not in the ingester's memory; please report this").into())
    }
}

#[async_trait]
impl ProfileSource for HeadSnapshot {
    fn name(&self) -> String {
        HEAD.to_owned()
    }

    fn partitions(&self) -> Vec<PartitionInfo> {
        let describe = || self.partitions.iter().zip(0..).map(|(partition, part)| partition.describe(part)).collect();
        self.descriptions.get_or_init(describe).clone()
    }

    async fn series(&self, part: u32) -> Result<Arc<[SeriesLabelsAndTimeRange]>, ProfileSourceError> {
        Ok(Arc::clone(&self.partition(part)?.series().entries))
    }

    async fn profiles(
        &self,
        part: u32,
        series: &[u32],
        from: TimestampNs,
        to: TimestampNs,
        sink: &mut (dyn for<'r> FnMut(u32, &'r [ProfileRow]) + Send),
    ) -> Result<(), ProfileSourceError> {
        let partition = self.partition(part)?;
        for some in series.chunks(PREFETCHED_SERIES) {
            partition.prefetch(some, &(from.0..=to.0), false);
            partition.runs(some, from, to, |series, chunk, run| sink(series, &chunk.profiles[run]));
        }
        Ok(())
    }

    async fn samples(
        &self,
        part: u32,
        series: &[u32],
        from: TimestampNs,
        to: TimestampNs,
        columns: OptionalSampleColumns,
        sink: &mut (dyn for<'r> FnMut(SampleBatch<'r>) + Send),
    ) -> Result<(), ProfileSourceError> {
        let partition = self.partition(part)?;
        let mut unpacked = UnpackBuffers::default();
        let mut since_pause = 0;
        for (at, one) in series.chunks(1).enumerate() {
            if at % PREFETCHED_SERIES == 0 {
                partition.prefetch(&series[at..series.len().min(at + PREFETCHED_SERIES)], &(from.0..=to.0), true);
            }
            partition.runs(one, from, to, |series, chunk, run| {
                let batch = batch(series, chunk, run, columns, &mut unpacked);
                since_pause += batch.stacks.len();
                sink(batch);
            });
            if since_pause >= LOOP_ITERATIONS_BETWEEN_YIELDS {
                yield_to_other_tasks().await;
                since_pause = 0;
            }
        }
        Ok(())
    }

    async fn symbols(
        &self,
        part: u32,
        _detail: SymbolDetailLevel,
    ) -> Result<Arc<dyn SymbolSource>, ProfileSourceError> {
        Ok(Arc::new(self.partition(part)?.symbols.snapshot()))
    }
}

impl JoinedSeries {
    fn new(SnapshotPartition { pieces, times, range, .. }: &SnapshotPartition) -> Self {
        let counts = || pieces.iter().map(|piece| piece.list_series_in(range).len());
        let most = counts().max().unwrap_or_default();
        let mut entries: Vec<SeriesLabelsAndTimeRange> = Vec::with_capacity(most);
        let mut ends: Vec<[u32; 2]> = Vec::with_capacity(most);
        let mut places: Vec<Place> = Vec::with_capacity(counts().sum());
        let mut by_number = HashMap::with_capacity(most);
        for (piece, own) in (0..).zip(pieces) {
            let listed = own.list_series_in(range).iter().map(|within| (*within, &own.series[*within as usize]));
            prefetch(listed.clone().map(|(_, series)| series).filter(|series| !series.is_within(times)), false);
            for (within, series) in listed {
                let [min_time, max_time] = series.time_span_within(times).map(TimestampNs);
                let place = places.len() as u32;
                places.push(Place { piece, within, next: None });
                let at = *by_number.entry(series.number).or_insert(entries.len());
                if let Some(entry) = entries.get_mut(at) {
                    entry.min_time = entry.min_time.min(min_time);
                    entry.max_time = entry.max_time.max(max_time);
                    places[std::mem::replace(&mut ends[at][1], place) as usize].next = Some(place);
                } else {
                    let (labels, properties) = (series.labels.clone(), series.properties);
                    entries.push(SeriesLabelsAndTimeRange { labels, properties, min_time, max_time });
                    ends.push([place; 2]);
                }
            }
        }
        Self { entries: entries.into(), ends, places }
    }

    /// Lists the places of a series, oldest first.
    fn places_of(&self, series: u32) -> impl Iterator<Item = Place> {
        let first = self.ends.get(series as usize).map(|[first, _]| self.places[*first as usize]);
        std::iter::successors(first, |place| Some(self.places[place.next? as usize]))
    }
}

impl SnapshotPartition {
    fn new(head: &PartitionHead, query: &Query) -> Self {
        let (from, to) = query.scan_time_range();
        Self {
            service_name: Arc::clone(&head.service_name),
            symbols: Arc::clone(&head.symbols),
            profile_types: BTreeSet::new(),
            min_time_ns: i64::MAX,
            max_time_ns: i64::MIN,
            pieces: Vec::new(),
            times: if query.reads().has_values() { from.0..=to.0 } else { i64::MIN..=i64::MAX },
            range: from.0..=to.0,
            needs_id: query.reads().has_samples(),
            series: OnceLock::new(),
        }
    }

    fn add_piece(&mut self, head: &PartitionHead, segments: SegmentRange) {
        self.profile_types.extend(head.profile_types.iter().cloned());
        self.min_time_ns = self.min_time_ns.min(head.min_time_ns);
        self.max_time_ns = self.max_time_ns.max(head.max_time_ns);
        // Older rows come first, because queries are quicker with profiles in the order of time.
        let at = self.pieces.partition_point(|piece| piece.revision < head.revision);
        self.pieces.insert(
            at,
            Piece { series: Arc::clone(&head.series), revision: head.revision, segments, listed: OnceLock::new() },
        );
    }

    fn series(&self) -> &JoinedSeries {
        self.series.get_or_init(|| JoinedSeries::new(self))
    }

    fn describe(&self, part: u32) -> PartitionInfo {
        // The key of a sum names series by their places in the list, so the id must say which series are listed.
        let contents =
            self.pieces.iter().map(|piece| (piece.revision, piece.segments, piece.list_series_in(&self.range)));
        PartitionInfo {
            part,
            rows_id: self
                .needs_id
                .then(|| PartitionContentId::Head(CacheKey::from_inputs(&contents.into_iter().collect::<Vec<_>>()))),
            service_name: Arc::clone(&self.service_name),
            profile_types: self.profile_types.iter().cloned().collect(),
            native_build_ids: self.symbols.native_build_ids(),
            min_time: TimestampNs(self.min_time_ns),
            max_time: TimestampNs(self.max_time_ns),
        }
    }

    fn prefetch(&self, series: &[u32], times: &RangeInclusive<i64>, reads_samples: bool) {
        let joined = self.series();
        let places = series.iter().flat_map(|series| joined.places_of(*series));
        let heads: Vec<_> =
            places.map(|place| &self.pieces[place.piece as usize].series[place.within as usize]).collect();
        prefetch(heads.iter().copied().filter(|head| head.overlaps(times)), reads_samples);
    }

    /// Finds the profiles that the query needs: those in the time range that it does not already read from blocks. Calls `run` once for
    /// each stretch of such profiles that are adjacent in a chunk.
    fn runs(
        &self,
        series: &[u32],
        from: TimestampNs,
        to: TimestampNs,
        mut run: impl FnMut(u32, &Chunk, std::ops::Range<usize>),
    ) {
        let joined = self.series();
        for &series in series {
            for Place { piece, within, .. } in joined.places_of(series) {
                let piece = &self.pieces[piece as usize];
                let head = &piece.series[within as usize];
                head.for_each_run(from.0..=to.0, piece.segments, |chunk, rows| run(series, chunk, rows));
            }
        }
    }
}

/// Reusable buffers for the decoded samples of a batch.
#[derive(Default)]
struct UnpackBuffers {
    rows: Vec<ProfileRow>,
    stacks: Vec<u32>,
    values: Vec<i64>,
}

/// Decodes the adjacent profiles `run` of `chunk` into a batch of samples for a query. The sample indexes in the batch start at 0 for the
/// first of these profiles.
fn batch<'a>(
    series: u32,
    chunk: &'a Chunk,
    run: std::ops::Range<usize>,
    columns: OptionalSampleColumns,
    UnpackBuffers { rows, stacks, values }: &'a mut UnpackBuffers,
) -> SampleBatch<'a> {
    stacks.clear();
    values.clear();
    chunk.unpack(run.clone(), stacks, values);
    let samples = chunk.samples_of(run.clone());
    let first = samples.start as u32;
    let mut profiles = &chunk.profiles[run];
    if first > 0 {
        rows.clear();
        rows.extend(profiles.iter().map(|row| ProfileRow {
            samples_start: row.samples_start - first,
            samples_end: row.samples_end - first,
            ..*row
        }));
        profiles = &rows[..];
    }
    SampleBatch {
        series,
        profiles,
        stacks,
        values,
        spans: if columns.spans && !chunk.spans.is_empty() { &chunk.spans[samples.clone()] } else { &[] },
        traces: if columns.traces && !chunk.traces.is_empty() { &chunk.traces[samples] } else { &[] },
    }
}
