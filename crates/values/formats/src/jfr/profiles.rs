//! Collects the samples of a recording into one profile per kind, merging them chunk by chunk.

use std::collections::BTreeMap;

use flamelake_model::label_name;
use flamelake_pprof::{DecodeError, LocationId, ProfileHeader, ProfileTablesBuilder};
use hashbrown::HashMap;
use hashbrown::hash_map::Entry;
use xxhash_rust::xxh3::xxh3_128;

use crate::jfr::frames::{write_allocated, write_frame_name};
use crate::jfr::jvm::JvmFacts;
use crate::jfr::kind::Kind;
use crate::jfr::labels_snapshot::{Context, LabelsSnapshot};
use crate::jfr::metadata::Map;
use crate::jfr::pools::{Frame, Pools};
use crate::jfr::settings::Settings;
use crate::jfr::tally::{EventCategory, PresentCategories, Weights};
use crate::jfr::threads::pool_name;
use crate::{DecodeLimits, FormatError, IncomingSeries, IngestQueryParams};

/// Maximum capacity that is reserved in advance for the caches of method names and stack frames. The caches can still grow beyond it.
const NAMES_RESERVED_MAX: usize = 1 << 14;
/// Maximum number of empty profiles that are created per recording. Even a tiny chunk can produce one for each kind of profile, so a small
/// file could otherwise produce very many.
const IDLE_MAX: usize = 4096;
/// Longer names of endpoints are left out, because a small recording can refer to one name many times.
const ENDPOINT_BYTES_MAX: usize = 512;

/// The profiles under construction, and the pending samples of the current chunk.
#[derive(Debug)]
pub(crate) struct Profiles<'a> {
    source: &'a IngestQueryParams,
    labels: &'a LabelsSnapshot,
    limits: DecodeLimits,
    pub(crate) settings: Settings,
    pub(crate) jvm: JvmFacts,
    /// The summed values of the current chunk's events, keyed by event category, stack trace id and sample attributes.
    chunk: HashMap<(EventCategory, i64, Context), [i64; 2], foldhash::fast::RandomState>,
    /// The endpoints of the current chunk's requests, as ids of pooled strings, by the ids of their first spans.
    pub(crate) endpoints: HashMap<i64, i64>,
    present: PresentCategories,
    writers: BTreeMap<Kind, Writer>,
    /// Empty profiles for the kinds that were recorded but had no events.
    pub(crate) idle: Vec<IncomingSeries>,
}

#[derive(Debug)]
struct Writer {
    tables: ProfileTablesBuilder,
    /// Maps the hash of a stack and its labels to the index of the sample that already has them. It avoids duplicate samples, because a
    /// long recording repeats the same stacks in every chunk.
    known: HashMap<u128, usize, foldhash::fast::RandomState>,
    /// The sampling period of the latest chunk.
    period: i64,
}

impl<'a> Profiles<'a> {
    pub(crate) fn new(source: &'a IngestQueryParams, labels: &'a LabelsSnapshot, limits: DecodeLimits) -> Self {
        let chunk = HashMap::default();
        let writers = BTreeMap::new();
        Self {
            source,
            labels,
            limits,
            settings: Settings::default(),
            jvm: JvmFacts::default(),
            chunk,
            endpoints: HashMap::new(),
            present: PresentCategories::default(),
            writers,
            idle: Vec::new(),
        }
    }

    /// Adds the values of one event to the sums of the current chunk.
    #[inline]
    pub(crate) fn add(
        &mut self,
        tally: EventCategory,
        trace: i64,
        mut context: Context,
        values: [i64; 2],
    ) -> Result<(), FormatError> {
        if !self.limits.add_thread_names {
            context.thread = 0;
        }
        if context.class.is_some() && !self.limits.add_allocated_classes && self.source.is_from_agent() {
            context.class = None;
        }
        let count = self.chunk.len();
        let sums = self.chunk.entry((tally, trace, context)).or_default();
        for (sum, value) in sums.iter_mut().zip(values) {
            *sum = sum.saturating_add(value.max(0));
        }
        if self.chunk.len() > count {
            self.present.add(tally);
            if count >= self.limits.samples_max.saturating_mul(Kind::COUNT) {
                return Err(too_many(count + 1, self.limits));
            }
        }
        Ok(())
    }

    /// Discards the samples of a chunk that could not be read to its end.
    pub(crate) fn drop_chunk(&mut self) {
        self.chunk.clear();
        self.present = PresentCategories::default();
    }

    /// Moves the chunk's samples into the profiles. It must run before the next chunk is read,
    /// because constant ids are valid only within their chunk.
    pub(crate) fn end_chunk(&mut self, pools: &Pools<'_>) -> Result<(), FormatError> {
        let present = std::mem::take(&mut self.present);
        let weights = Weights::new(&self.settings, present, pools.has_unknown_state(), self.source.period_ns());
        let mut samples = Vec::with_capacity(self.chunk.len());
        for ((tally, trace, context), [first, second]) in self.chunk.drain() {
            for (kind, factor) in weights.shares(tally) {
                samples.push(((kind, trace, context), [first.saturating_mul(factor), second]));
            }
        }
        // Sort, so that equal recordings yield equal profiles.
        samples.sort_unstable();
        samples.dedup_by(|next, sample| {
            let is_same = next.0 == sample.0;
            if is_same {
                sample.1 = [sample.1[0].saturating_add(next.1[0]), sample.1[1].saturating_add(next.1[1])];
            }
            is_same
        });
        // Cache the interned name of each method and the location id of each frame, because formatting a long name for every frame would be
        // slow. Each kind of profile has its own ids, so the caches are cleared when the kind changes.
        let mut names: Map<u32> = Map::default();
        let mut known: HashMap<Frame, LocationId, foldhash::fast::RandomState> = HashMap::default();
        let room = pools.methods.len().min(NAMES_RESERVED_MAX);
        names.reserve(room);
        known.reserve(room);
        let mut name = String::new();
        let mut locations = Vec::new();
        let mut bytes = Vec::new();
        let mut last = None;
        let endpoints = std::mem::take(&mut self.endpoints);
        for ((kind, trace, context), values) in samples {
            let limits = self.limits;
            let writer = self.writers.entry(kind).or_insert_with(|| {
                let mut tables = ProfileTablesBuilder::new(limits.bytes_max);
                tables.reserve(room, 0);
                Writer { tables, known: HashMap::default(), period: 0 }
            });
            writer.period = weights.period(kind);
            let samples = &mut writer.known;
            let writer = &mut writer.tables;
            if last.replace(kind) != Some(kind) {
                names.clear();
                known.clear();
            }
            locations.clear();
            if let Some(class) = context.class.and_then(|class| pools.class_name(class)) {
                name.clear();
                write_allocated(class, &mut name);
                let text = writer.intern_string(name.as_bytes())?;
                locations.push(writer.intern_location_by_string_index(text, 0)?);
            }
            // An event without a stack trace is still added, with an empty stack.
            for frame @ (method, line) in pools.trace(trace).unwrap_or_default() {
                let location = match known.get(frame) {
                    Some(location) => *location,
                    None => {
                        let text = match names.get(method) {
                            Some(text) => *text,
                            None => {
                                name.clear();
                                write_frame_name(pools, *method, &mut name);
                                let text = writer.intern_string(name.as_bytes())?;
                                names.insert(*method, text);
                                text
                            }
                        };
                        let location = writer.intern_location_by_string_index(text, *line)?;
                        known.insert(*frame, location);
                        location
                    }
                };
                locations.push(location);
            }
            let mut labels = Vec::new();
            let thread = limits.add_thread_names.then(|| pools.thread_name(context.thread)).flatten().map(pool_name);
            let thread = thread.map(|name| ("thread_name".to_owned(), name));
            let [_, root_span] = context.datadog_spans;
            let endpoint = endpoints.get(&root_span).and_then(|name| pools.strings.get(name));
            let endpoint = endpoint
                .filter(|name| root_span != 0 && (1..=ENDPOINT_BYTES_MAX).contains(&name.len()))
                .map(|name| ("trace endpoint".to_owned(), name.to_string()));
            for (key, value) in self.labels.labels_for(context).into_iter().chain(thread).chain(endpoint) {
                labels.push((writer.intern_string(key.as_bytes())?, writer.intern_string(value.as_bytes())?));
            }
            let values = &values[..kind.columns()];
            bytes.clear();
            // Build the bytes that identify the sample: its location ids, a 0, and its labels. The 0 is an unambiguous separator, because
            // location ids are never 0.
            bytes.resize(4 * (locations.len() + 1), 0);
            let places = locations.iter().zip(bytes.as_chunks_mut().0);
            for (location, place) in places {
                *place = location.0.to_le_bytes();
            }
            bytes.extend(labels.iter().flat_map(|(key, value)| [key.to_le_bytes(), value.to_le_bytes()]).flatten());
            match samples.entry(xxh3_128(&bytes)) {
                Entry::Occupied(known) => writer.add_to_sample(*known.get(), values),
                Entry::Vacant(new) => {
                    if writer.sample_count() >= limits.samples_max {
                        return Err(too_many(writer.sample_count() + 1, limits));
                    }
                    new.insert(writer.sample_count());
                    writer.add_sample(locations.iter().copied(), values, labels.into_iter())?;
                }
            }
        }
        Ok(())
    }

    /// Returns the profiles that were built from the chunks since the last call, with the given start time and duration. Later chunks go
    /// into new profiles.
    pub(crate) fn take_series(
        &mut self,
        time_nanos: i64,
        duration_nanos: i64,
    ) -> Result<Vec<IncomingSeries>, FormatError> {
        let source = self.source;
        let writers = std::mem::take(&mut self.writers);
        let event = self.settings.event();
        // Uploaded files are often runs of a benchmark, which are not restarts.
        let facts = if source.is_from_agent() { self.jvm.take_labels() } else { Vec::new() };
        let mut more: Vec<_> = facts.iter().map(|(name, value)| (*name, value.as_str())).collect();
        more.extend((!event.is_empty()).then_some((label_name::JFR_EVENT, event)));
        let finish = |kind: Kind, tables: ProfileTablesBuilder, period| -> Result<IncomingSeries, FormatError> {
            let naming = kind.naming(event);
            let owned = |(kind, unit): (&str, &str)| (kind.to_owned(), unit.to_owned());
            let tables = tables.finish(&ProfileHeader {
                sample_types: naming.types[..kind.columns()].iter().map(|pair| owned(*pair)).collect(),
                period_type: owned(naming.period),
                period,
                time_nanos,
                duration_nanos,
                has_mapping: true,
            })?;
            Ok(source.series_from_tables(&source.app.app, naming.name, &more, tables))
        };
        let idle = self.settings.enabled().filter(|kind| !writers.contains_key(kind));
        for kind in idle.take(IDLE_MAX - self.idle.len()) {
            self.idle.push(finish(kind, ProfileTablesBuilder::new(self.limits.bytes_max), 0)?);
        }
        writers.into_iter().map(|(kind, writer)| finish(kind, writer.tables, writer.period)).collect()
    }
}

fn too_many(samples: usize, limits: DecodeLimits) -> FormatError {
    DecodeError::TooManySamples { samples, limit: limits.samples_max }.into()
}
