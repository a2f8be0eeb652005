//! Builds a profile in memory, sample by sample, for formats other than pprof. The result has the same tables as a parsed pprof message.
//! The decoder uses them directly, which avoids encoding pprof only to parse it again.
//!
//! The builder keeps an estimate of the profile's size as a pprof message and applies the size limit to that. Limits therefore mean the
//! same in every format.

mod encode;

use std::hash::{BuildHasher as _, Hasher as _};

use hashbrown::hash_table::Entry;
use hashbrown::{HashMap, HashTable};
use xxhash_rust::xxh3::Xxh3Default;

use crate::error::DecodeError;
use crate::scan::{
    RawFunction, RawLabel, RawLine, RawLocation, RawMapping, RawSample, RawValueType, ScannedProfile, Span,
};
use crate::texts::StringBuffers;

type Hash = foldhash::fast::RandomState;

/// The pprof id of a location. Ids start at 1, and the size limit of a profile keeps them within 32 bits.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct LocationId(pub u32);

/// The pprof id of a function. Ids start at 1.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash)]
pub struct FunctionId(u64);

/// The pprof id of a mapping. Ids start at 1.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub struct MappingId(u64);

impl LocationId {
    /// Stands for a location that has not been added.
    pub const NONE: Self = Self(0);
}

impl FunctionId {
    /// Stands for a function that has not been added.
    pub const NONE: Self = Self(0);
}

impl MappingId {
    /// The mapping of a location that does not have one.
    pub const NONE: Self = Self(0);
}

/// Hard size limit, which keeps every index and offset within 32 bits.
const BYTES_MAX: usize = 1 << 30;
/// Estimated encoded size of a table row: tag, length, id and two references.
const ROW_BYTES: usize = 8;

/// The profile-level fields, which apply to all samples.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct ProfileHeader {
    /// Type and unit of each column of values.
    pub sample_types: Vec<(String, String)>,
    /// Type and unit of the period. Both are empty if there is no period type.
    pub period_type: (String, String),
    /// Sampling period, in units of the period type.
    pub period: i64,
    /// Start, nanoseconds since the epoch.
    pub time_nanos: i64,
    /// Duration in nanoseconds.
    pub duration_nanos: i64,
    /// If true, all locations without a mapping are assigned to one placeholder mapping, which is marked as having function names.
    pub has_mapping: bool,
}

/// A profile that was built in memory instead of scanned from a pprof message.
#[derive(Clone, Debug, Default)]
pub struct ProfileTables {
    pub(crate) profile: ScannedProfile,
    /// The concatenated strings of the profile, which the tables refer to by offset and length.
    pub(crate) texts: Vec<u8>,
    bytes: usize,
    content_hash: u128,
}

impl ProfileTables {
    /// Creates a profile without samples.
    ///
    /// # Errors
    /// If the strings of the header exceed the size limit of a profile.
    pub fn empty(header: &ProfileHeader) -> Result<Self, DecodeError> {
        ProfileTablesBuilder::new(u32::MAX as usize).finish(header)
    }

    /// Estimated size of the profile as an uncompressed pprof message.
    pub fn estimated_pprof_bytes(&self) -> usize {
        self.bytes
    }

    /// Number of samples.
    pub fn sample_count(&self) -> usize {
        self.profile.samples.len()
    }

    /// When the profile began, in nanoseconds since the epoch.
    pub fn start_time_ns(&self) -> i64 {
        self.profile.time_nanos
    }

    /// Sets the start time of the profile. The time is not part of the content hash.
    pub fn set_time_ns(&mut self, time_ns: i64) {
        self.profile.time_nanos = time_ns;
    }

    /// The profile's duration in nanoseconds; 0 = unknown.
    pub fn duration_ns(&self) -> i64 {
        self.profile.duration_nanos
    }

    /// Adds up the values of one sample type. Returns `None` if the profile lacks that type.
    pub fn sum_values_of_type(&self, kind: &str, unit: &str) -> Option<f64> {
        let ScannedProfile { strings, sample_types, samples, values, .. } = &self.profile;
        let has_text = |index: i64, text: &str| {
            let span = strings[index as usize];
            self.texts[span.start as usize..][..span.len as usize] == *text.as_bytes()
        };
        let column = sample_types.iter().position(|own| has_text(own.kind, kind) && has_text(own.unit, unit))?;
        let values = samples.iter().filter_map(|sample| values[sample.values()].get(column));
        Some(values.map(|value| *value as f64).sum())
    }

    /// A hash of the content that is stable across machines and releases.
    pub fn content_hash(&self) -> u128 {
        self.content_hash
    }

    #[inline]
    fn count_bytes(&mut self, bytes: usize, limit: usize) -> Result<(), DecodeError> {
        self.bytes += bytes;
        if self.bytes > limit { Err(DecodeError::TooLarge { limit }) } else { Ok(()) }
    }

    fn hash(&self) -> u128 {
        let ScannedProfile {
            strings,
            mappings,
            functions,
            locations,
            lines,
            samples,
            stack_locations,
            values,
            labels,
            ..
        } = &self.profile;
        let ScannedProfile { sample_types, period_type, period, duration_nanos, .. } = &self.profile;
        let mut hasher = TableHasher { hasher: Xxh3Default::new(), words: Vec::with_capacity(2 * HASHED_WORDS) };
        hasher.table(strings, |span| [span.len]);
        hasher.table(mappings, |m| {
            let [start, start_high] = halves(m.memory_start);
            let [limit, limit_high] = halves(m.memory_limit);
            let [offset, offset_high] = halves(m.file_offset);
            let filename = m.filename as u32;
            let build_id = m.build_id as u32;
            [start, start_high, limit, limit_high, offset, offset_high, filename, build_id, flags(m)]
        });
        hasher.table(functions, |f| {
            let [line, line_high] = halves(f.start_line as u64);
            [f.name as u32, f.system_name as u32, f.filename as u32, line, line_high]
        });
        hasher.table(locations, |l| {
            let [address, address_high] = halves(l.address);
            [l.mapping_id as u32, address, address_high, l.lines_end]
        });
        hasher.table(lines, |line| {
            let [low, high] = halves(line.line as u64);
            [line.function_id as u32, low, high]
        });
        hasher.table(samples, |s| [s.locations_end, s.labels_end]);
        hasher.table(stack_locations, |at| [*at + 1]);
        hasher.table(values, |value| halves(*value as u64));
        hasher.table(labels, |label| [label.key, label.str]);
        hasher.table(sample_types, |own| [own.kind as u32, own.unit as u32]);
        hasher.table(&[period_type], |own| [own.kind as u32, own.unit as u32]);
        hasher.table(&[period, duration_nanos], |value| halves(**value as u64));
        hasher.flush();
        hasher.hasher.update(&self.texts);
        hasher.hasher.digest128()
    }
}

/// Splits a 64-bit number into two 32-bit halves for hashing. Indexes of rows and strings need no splitting, because [`BYTES_MAX`] keeps
/// them within 32 bits.
fn halves(number: u64) -> [u32; 2] {
    [number as u32, (number >> 32) as u32]
}

/// The tables are hashed in pieces of about this many words. Each piece has a fixed cost, and a larger one would not stay in the CPU's cache.
const HASHED_WORDS: usize = 1024;

struct TableHasher {
    hasher: Xxh3Default,
    /// The words that have not been hashed yet.
    words: Vec<[u8; 4]>,
}

impl TableHasher {
    /// Hashes a table, prefixed with its length so that different profiles never produce the same input.
    fn table<T, const FIELDS: usize>(&mut self, rows: &[T], fields: impl Fn(&T) -> [u32; FIELDS]) {
        self.words.extend(halves(rows.len() as u64).map(u32::to_le_bytes));
        for rows in rows.chunks(HASHED_WORDS / FIELDS) {
            let start = self.words.len();
            self.words.resize(start + rows.len() * FIELDS, [0; 4]);
            // The buffer was resized above, so this loop needs no capacity check per field. Speed matters, because the loop hashes every
            // profile that is converted from another format.
            for (row, out) in rows.iter().zip(self.words[start..].as_chunks_mut::<FIELDS>().0) {
                for (field, out) in fields(row).into_iter().zip(out) {
                    *out = field.to_le_bytes();
                }
            }
            if self.words.len() >= HASHED_WORDS {
                self.flush();
            }
        }
    }

    fn flush(&mut self) {
        self.hasher.update(self.words.as_flattened());
        self.words.clear();
    }
}

fn flags(mapping: &RawMapping) -> u32 {
    let flags = [mapping.has_functions, mapping.has_filenames, mapping.has_line_numbers, mapping.has_inline_frames];
    flags.iter().fold(0, |bits, flag| bits << 1 | u32::from(*flag))
}

/// A function. Its strings are indexes from [`ProfileTablesBuilder::intern_string`].
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct FunctionRow {
    /// Human-readable name.
    pub name: u32,
    /// Mangled name.
    pub system_name: u32,
    /// Source file.
    pub filename: u32,
    /// First line of the function; 0 = unknown.
    pub start_line: i64,
}

/// A mapped file. Its strings are indexes from [`ProfileTablesBuilder::intern_string`].
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct MappingRow {
    /// Start address of the mapping in the process's memory.
    pub memory_start: u64,
    /// End address, exclusive.
    pub memory_limit: u64,
    /// Offset of the mapping in the file.
    pub file_offset: u64,
    /// Path of the file.
    pub filename: u32,
    /// Build id, as the agent sent it.
    pub build_id: u32,
}

/// Which symbol information the locations of a mapping have.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct SymbolFlags {
    /// All locations have functions.
    pub functions: bool,
    /// All functions have file names.
    pub filenames: bool,
    /// All lines have line numbers.
    pub line_numbers: bool,
    /// At least one location has inlined functions.
    pub inline_frames: bool,
}

/// Builds [`ProfileTables`]. Ids start at 1.
#[derive(Clone, Debug)]
pub struct ProfileTablesBuilder {
    tables: ProfileTables,
    bytes_max: usize,
    hash: Hash,
    /// The hash and index of each interned string.
    known: HashTable<(u64, u32)>,
    /// For each string that is used as a function name, the ids of its function and of its location without a line number. Indexed by
    /// string index.
    frames: Vec<NameIds>,
    /// Maps a function id and a line number to the id of their location. Locations without a line number are in the field `frames` instead.
    locations: HashMap<(FunctionId, i64), LocationId, Hash>,
}

/// The ids that [`ProfileTablesBuilder::intern_location_for_line`] created for a function name. `NONE` = not created yet.
#[derive(Clone, Copy, Debug, Default)]
struct NameIds {
    function: FunctionId,
    /// The id of the function's location that has no line number.
    location: LocationId,
}

impl ProfileTablesBuilder {
    /// Creates empty tables for a profile of at most `bytes_max` bytes, capped at 1 GiB.
    pub fn new(bytes_max: usize) -> Self {
        Self::with_capacity(bytes_max, 0, 0)
    }

    /// Like [`Self::new`] followed by [`Self::reserve`], but allocates each table only once.
    pub fn with_capacity(bytes_max: usize, stack_frame_count: usize, text_bytes: usize) -> Self {
        let mut builder = Self {
            tables: ProfileTables::default(),
            bytes_max: bytes_max.min(BYTES_MAX),
            hash: Hash::default(),
            known: HashTable::new(),
            frames: Vec::new(),
            locations: HashMap::default(),
        };
        builder.reserve(stack_frame_count, text_bytes);
        // String 0 is always the empty string.
        builder.tables.profile.strings.push(Span::default());
        builder.frames.push(NameIds::default());
        builder
    }

    /// Reserves capacity for `stack_frame_count` distinct stack frames with `text_bytes` of names in total. Growing incrementally costs as
    /// much as filling the tables.
    pub fn reserve(&mut self, stack_frame_count: usize, text_bytes: usize) {
        let stack_frame_count = stack_frame_count.min(self.bytes_max / ROW_BYTES);
        let text_bytes = text_bytes.min(self.bytes_max);
        self.tables.texts.reserve(text_bytes);
        self.known.reserve(stack_frame_count, |known| known.0);
        self.frames.reserve(stack_frame_count);
        let profile = &mut self.tables.profile;
        profile.strings.reserve(stack_frame_count);
        profile.functions.reserve(stack_frame_count);
        profile.locations.reserve(stack_frame_count);
        profile.lines.reserve(stack_frame_count);
    }

    /// Reserves capacity for `samples` samples of one value, which have `locations` entries of stacks and `labels` labels in total.
    pub fn reserve_samples(&mut self, samples: usize, locations: usize, labels: usize) {
        let samples = samples.min(self.bytes_max / 4);
        let locations = locations.min(self.bytes_max);
        self.tables.profile.samples.reserve(samples);
        self.tables.profile.values.reserve(samples);
        self.tables.profile.stack_locations.reserve(locations);
        self.tables.profile.labels.reserve(labels.min(self.bytes_max / ROW_BYTES));
    }

    /// Number of samples added so far.
    pub fn sample_count(&self) -> usize {
        self.tables.sample_count()
    }

    /// Interns a string and returns its index. The empty string has index 0.
    ///
    /// # Errors
    /// [`DecodeError::TooLarge`].
    pub fn intern_string(&mut self, text: &[u8]) -> Result<u32, DecodeError> {
        if text.is_empty() {
            return Ok(0);
        }
        let hash = self.hash_of(text);
        let texts = StringBuffers { message: &self.tables.texts, rewritten: &[] };
        let strings = &self.tables.profile.strings;
        let is_same = |(own, at): &(u64, u32)| *own == hash && texts.get(strings[*at as usize]) == text;
        let new = match self.known.entry(hash, is_same, |known| known.0) {
            Entry::Occupied(known) => return Ok(known.get().1),
            Entry::Vacant(new) => new,
        };
        self.tables.count_bytes(text.len() + 2, self.bytes_max)?;
        let at = self.frames.len() as u32;
        let span = Span { start: self.tables.texts.len() as u32, len: text.len() as u32 };
        new.insert((hash, at));
        self.tables.texts.extend_from_slice(text);
        self.tables.profile.strings.push(span);
        self.frames.push(NameIds::default());
        Ok(at)
    }

    /// Interns the location of a function name and line, and returns its id for [`add_sample`](Self::add_sample). Line 0 means
    /// that the line is unknown.
    ///
    /// # Errors
    /// [`DecodeError::TooLarge`].
    pub fn intern_location_for_line(&mut self, function_name: &[u8], line: i64) -> Result<LocationId, DecodeError> {
        let name = self.intern_string(function_name)?;
        self.intern_location_by_string_index(name, line)
    }

    /// Like [`intern_location_for_line`](Self::intern_location_for_line), for a name that [`intern_string`](Self::intern_string) has already interned.
    ///
    /// # Errors
    /// [`DecodeError::TooLarge`].
    pub fn intern_location_by_string_index(
        &mut self,
        function_name: u32,
        line: i64,
    ) -> Result<LocationId, DecodeError> {
        let NameIds { function, location } = self.frames[function_name as usize];
        if line == 0 && location != LocationId::NONE {
            return Ok(location);
        }
        let function = match function {
            FunctionId::NONE => self.add_function(FunctionRow { name: function_name, ..FunctionRow::default() })?,
            known => known,
        };
        if line == 0 {
            let location = self.add_location(MappingId::NONE, 0, std::iter::once((function, line)))?;
            self.frames[function_name as usize] = NameIds { function, location };
            return Ok(location);
        }
        self.frames[function_name as usize].function = function;
        if let Some(location) = self.locations.get(&(function, line)) {
            return Ok(*location);
        }
        let location = self.add_location(MappingId::NONE, 0, std::iter::once((function, line)))?;
        self.locations.insert((function, line), location);
        Ok(location)
    }

    /// Adds a function and returns its id.
    ///
    /// # Errors
    /// [`DecodeError::TooLarge`].
    #[inline]
    pub fn add_function(&mut self, row: FunctionRow) -> Result<FunctionId, DecodeError> {
        self.count_bytes(ROW_BYTES)?;
        let id = self.tables.profile.functions.len() as u64 + 1;
        self.tables.profile.functions.push(RawFunction {
            id,
            name: row.name.into(),
            system_name: row.system_name.into(),
            filename: row.filename.into(),
            start_line: row.start_line,
        });
        Ok(FunctionId(id))
    }

    /// Adds a mapping and returns its id.
    ///
    /// # Errors
    /// [`DecodeError::TooLarge`].
    pub fn add_mapping(&mut self, row: MappingRow, symbol_flags: SymbolFlags) -> Result<MappingId, DecodeError> {
        self.count_bytes(4 * ROW_BYTES)?;
        let id = self.tables.profile.mappings.len() as u64 + 1;
        self.tables.profile.mappings.push(RawMapping {
            id,
            memory_start: row.memory_start,
            memory_limit: row.memory_limit,
            file_offset: row.file_offset,
            filename: row.filename.into(),
            build_id: row.build_id.into(),
            has_functions: symbol_flags.functions,
            has_filenames: symbol_flags.filenames,
            has_line_numbers: symbol_flags.line_numbers,
            has_inline_frames: symbol_flags.inline_frames,
        });
        Ok(MappingId(id))
    }

    /// Combines the symbol flags of a new location into the flags of its mapping. The mapping keeps a flag only if all its locations have
    /// it. The exception is `inline_frames`, which is set if any location has it.
    #[inline]
    pub fn update_mapping_flags(&mut self, mapping: MappingId, symbol_flags: SymbolFlags) {
        let at = usize::try_from(mapping.0).ok().and_then(|id| id.checked_sub(1));
        if let Some(mapping) = at.and_then(|at| self.tables.profile.mappings.get_mut(at)) {
            mapping.has_functions &= symbol_flags.functions;
            mapping.has_filenames &= symbol_flags.filenames;
            mapping.has_line_numbers &= symbol_flags.line_numbers;
            mapping.has_inline_frames |= symbol_flags.inline_frames;
        }
    }

    /// Adds a location and returns its id. `lines` holds pairs of function id and line number, innermost first.
    ///
    /// # Errors
    /// [`DecodeError::TooLarge`].
    pub fn add_location(
        &mut self,
        MappingId(mapping_id): MappingId,
        address: u64,
        lines: impl Iterator<Item = (FunctionId, i64)>,
    ) -> Result<LocationId, DecodeError> {
        let profile = &mut self.tables.profile;
        let id = profile.locations.len() as u64 + 1;
        let lines_start = profile.lines.len() as u32;
        profile.lines.extend(lines.map(|(FunctionId(function_id), line)| RawLine { function_id, line }));
        let lines_end = profile.lines.len() as u32;
        profile.locations.push(RawLocation { id, mapping_id, address, is_folded: false, lines_start, lines_end });
        self.count_bytes(ROW_BYTES + (lines_end - lines_start) as usize * ROW_BYTES)?;
        Ok(LocationId(id as u32))
    }

    /// Sets the source column, counted from 1, of the most recently added location. Source maps need the column to resolve a JavaScript
    /// stack frame.
    pub fn set_last_location_column(&mut self, column: u32) {
        let profile = &mut self.tables.profile;
        profile.line_columns.extend(profile.lines.len().checked_sub(1).map(|line| (line as u32, column)));
    }

    /// Adds a sample with its locations (leaf first), one value per sample type, and the string indexes of its label keys and values.
    ///
    /// # Errors
    /// [`DecodeError::TooLarge`].
    pub fn add_sample(
        &mut self,
        locations: impl Iterator<Item = LocationId>,
        values: &[i64],
        label_keys_and_values: impl Iterator<Item = (u32, u32)>,
    ) -> Result<(), DecodeError> {
        let profile = &mut self.tables.profile;
        let mut sample = RawSample {
            locations_start: profile.stack_locations.len() as u32,
            values_start: profile.values.len() as u32,
            labels_start: profile.labels.len() as u32,
            ..RawSample::default()
        };
        profile.stack_locations.extend(locations.map(|id| id.0.wrapping_sub(1)));
        profile.values.extend_from_slice(values);
        profile.labels.extend(label_keys_and_values.map(|(key, str)| RawLabel { key, str }));
        sample.locations_end = profile.stack_locations.len() as u32;
        sample.values_end = profile.values.len() as u32;
        sample.labels_end = profile.labels.len() as u32;
        profile.samples.push(sample);
        // Estimate the sample's size as pprof, where most location ids take two bytes and most values three.
        let locations = sample.locations().len() * 2;
        let labels = sample.labels().len() * ROW_BYTES;
        self.count_bytes(4 + locations + values.len() * 3 + labels)
    }

    /// Adds to the values of an earlier sample, given by its index from 0.
    pub fn add_to_sample(&mut self, sample: usize, values: &[i64]) {
        let profile = &mut self.tables.profile;
        if let Some(sample) = profile.samples.get(sample) {
            for (sum, value) in profile.values[sample.values()].iter_mut().zip(values) {
                *sum = sum.saturating_add(*value);
            }
        }
    }

    /// Adds the profile-level fields and returns the finished tables.
    ///
    /// # Errors
    /// [`DecodeError::TooLarge`].
    pub fn finish(mut self, header: &ProfileHeader) -> Result<ProfileTables, DecodeError> {
        for (kind, unit) in &header.sample_types {
            let value_type = self.value_type(kind, unit)?;
            self.tables.profile.sample_types.push(value_type);
        }
        self.tables.profile.period_type = self.value_type(&header.period_type.0, &header.period_type.1)?;
        if header.has_mapping {
            let known = SymbolFlags { functions: true, ..SymbolFlags::default() };
            let mapping = self.add_mapping(MappingRow::default(), known)?;
            let nowhere = self.tables.profile.locations.iter_mut().filter(|location| location.mapping_id == 0);
            for location in nowhere {
                location.mapping_id = mapping.0;
            }
        }
        let mut tables = self.tables;
        tables.profile.time_nanos = header.time_nanos;
        tables.profile.duration_nanos = header.duration_nanos;
        tables.profile.period = header.period;
        tables.content_hash = tables.hash();
        Ok(tables)
    }

    fn value_type(&mut self, kind: &str, unit: &str) -> Result<RawValueType, DecodeError> {
        Ok(RawValueType {
            kind: self.intern_string(kind.as_bytes())?.into(),
            unit: self.intern_string(unit.as_bytes())?.into(),
        })
    }

    fn hash_of(&self, text: &[u8]) -> u64 {
        let mut hasher = self.hash.build_hasher();
        hasher.write(text);
        hasher.finish()
    }

    #[inline]
    fn count_bytes(&mut self, bytes: usize) -> Result<(), DecodeError> {
        self.tables.count_bytes(bytes, self.bytes_max)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{ProfileDecoder, ProfileLimits};
    use flamelake_model::ProfileId;

    fn head() -> ProfileHeader {
        let sample_types = vec![("cpu".into(), "nanoseconds".into())];
        ProfileHeader { sample_types, time_nanos: 5, has_mapping: true, ..ProfileHeader::default() }
    }

    fn tables() -> ProfileTables {
        let mut builder = ProfileTablesBuilder::new(1 << 20);
        let main = builder.intern_location_for_line(b"main", 0).unwrap();
        let work = builder.intern_location_for_line(b"work", 7).unwrap();
        assert_eq!((main.0, work.0, builder.intern_location_for_line(b"main", 0).unwrap().0), (1, 2, 1));
        let label = (builder.intern_string(b"thread").unwrap(), builder.intern_string(b"a").unwrap());
        builder.add_sample([work, main].into_iter(), &[3], std::iter::once(label)).unwrap();
        builder.add_sample([main].into_iter(), &[4], std::iter::empty()).unwrap();
        builder.finish(&head()).unwrap()
    }

    #[test]
    fn tables_and_their_message_make_the_same_frames() {
        let labels = [("__name__".to_owned(), "process_cpu".to_owned()), ("service_name".to_owned(), "s".to_owned())];
        let limits = ProfileLimits { now_ns: 5, ..ProfileLimits::default() };
        let id = ProfileId([1; 16]);
        let of_message =
            ProfileDecoder::new().decode_to_profile_frames(&tables().encode(), &labels, &limits, id).unwrap();
        let mut decoder = ProfileDecoder::new();
        let stats = decoder.load_tables(tables(), 0).unwrap();
        decoder.validate(&limits).unwrap();
        decoder.normalise_samples();
        assert_eq!((stats.samples, decoder.sample_count_after_normalising()), (2, 2));
        let split = decoder.group_samples_by_labels(&labels).unwrap();
        assert_eq!(decoder.build_profile_frames_for_ingesters(&split, id).unwrap(), of_message);
        assert_eq!(of_message.len(), 1);
    }

    #[test]
    fn the_size_is_about_that_of_the_message() {
        let tables = tables();
        let mut builder = ProfileTablesBuilder::new(1 << 20);
        assert!(
            tables.estimated_pprof_bytes().abs_diff(tables.encode().len()) < 60,
            "{} {}",
            tables.estimated_pprof_bytes(),
            tables.encode().len()
        );
        for at in 0..1000_u64 {
            let ids: Vec<LocationId> = (0..20)
                .map(|depth| {
                    builder.intern_location_for_line(format!("function.{}", at * depth % 991).as_bytes(), 0).unwrap()
                })
                .collect();
            builder.add_sample(ids.into_iter(), &[10_000_000], std::iter::empty()).unwrap();
        }
        let tables = builder.finish(&head()).unwrap();
        let counted = tables.estimated_pprof_bytes() as f64;
        let written = tables.encode().len() as f64;
        assert!((0.8..1.25).contains(&(counted / written)), "{counted} {written}");
    }

    #[test]
    fn contents_differ_in_their_hashes() {
        let mut builder = ProfileTablesBuilder::new(1 << 20);
        let main = builder.intern_location_for_line(b"main", 0).unwrap();
        builder.add_sample([main].into_iter(), &[4], std::iter::empty()).unwrap();
        let other = builder.finish(&head()).unwrap();
        assert_eq!(tables().content_hash(), tables().content_hash());
        assert_ne!(tables().content_hash(), other.content_hash());
        // The hash must never change, because a retry may reach a distributor of another release.
        assert_eq!(format!("{:032x}", other.content_hash()), "d33303add8ec14a8ccf2141c6637f24e");
    }

    #[test]
    fn the_bound_holds() {
        assert!(ProfileTablesBuilder::new(64).intern_location_for_line(&[b'x'; 65], 0).is_err());
    }
}
