//! Merges the samples of many profiles into one pprof with a single value column (docs/compatibility/query.md#merged-profiles).
//!
//! Everything is interned by equality, never by hash alone:
//! - functions by start line, name, system name and file
//! - mappings by size in pages, offset, and build id or file
//! - locations and stacks by content
//!
//! If two runs loaded a binary at different addresses, the addresses are rebased with their mapping. Apart from the order of samples, the
//! result does not depend on how the input was divided into parts.

use flamelake_call_tree::tree::Tree;
use flamelake_model::text_repair::repair_text;
use flamelake_model::{ProfileType, TimestampMs};
use hashbrown::HashMap;

use crate::coverage::ProfileTimeMetadata;
use crate::error::DecodeError;
use crate::frame::{Function, Line, Location, Mapping, StringRef, StringTable};
use crate::id_map::{ABSENT, IdMap};
use crate::interner::Interner;
use crate::scan::ScannedProfile;
use crate::stack_tree::StackTree;
use crate::unsymbolised_frame_name;

type State = foldhash::fast::RandomState;

const PAGE: u64 = 4096;

/// The function name that identifies the locations created by [`PprofBuilder::intern_label_as_location`].
pub const LABEL_MARKER_FUNCTION_NAME: &str = "\0label";

/// Options for trimming a pprof result for Go's profile-guided optimisation (PGO), from `StackTraceSelector.go_pgo`.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub struct GoPgoOptions {
    /// Number of locations to keep at the leaf end of each stack; 0 = all.
    pub keep_locations: u32,
    /// If true, clears the line number of each leaf, so that samples in the same callee are merged.
    pub aggregate_callees: bool,
}

impl GoPgoOptions {
    /// The maximum number of locations in a stack.
    pub fn locations_max(self) -> usize {
        if self.keep_locations == 0 { usize::MAX } else { self.keep_locations as usize }
    }
}

/// A mapping to intern. The fields are those of pprof.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
#[allow(missing_docs, reason = "names are pprof's own")]
pub struct MappingDescriptor<'a> {
    pub memory_start: u64,
    pub memory_limit: u64,
    pub file_offset: u64,
    pub filename: &'a str,
    pub build_id: &'a str,
    pub has_functions: bool,
    pub has_filenames: bool,
    pub has_line_numbers: bool,
    pub has_inline_frames: bool,
}

/// A function to intern. The fields are those of pprof.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
#[allow(missing_docs, reason = "names are pprof's own")]
pub struct FunctionToIntern<'a> {
    pub name: &'a str,
    pub system_name: &'a str,
    pub filename: &'a str,
    pub start_line: i64,
}

/// A reference to a mapping that the builder has interned. The caller's process may have loaded the same binary at another address than the
/// interned mapping. The reference therefore includes the offset by which to translate the caller's addresses.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct MappingRef {
    pub(crate) index: u32,
    pub(crate) shift: u64,
}

/// The profile-level fields of a final pprof result.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct PprofMetadata {
    /// Type and unit of the values.
    pub sample_type: (String, String),
    /// Type and unit of the period. Both are empty if there is no period type.
    pub period_type: (String, String),
    /// Sampling period.
    pub period: i64,
    /// Start of the profile, in nanoseconds since the epoch.
    pub time_nanos: i64,
    /// Duration of the profile in nanoseconds.
    pub duration_nanos: i64,
}

impl PprofMetadata {
    /// Creates the profile-level fields for the result of an API query whose time range ends at `query_end`. API clients expect a fixed
    /// sampling period, whatever the data says: 1 s for `process_cpu`, 512 KiB for `memory`, and otherwise 1.
    pub fn with_default_period(profile_type: &ProfileType, query_end: TimestampMs) -> Self {
        let period = match profile_type.name.as_str() {
            "process_cpu" => 1_000_000_000,
            "memory" => 512 * 1024,
            _ => 1,
        };
        Self {
            sample_type: (profile_type.sample_type.clone(), profile_type.sample_unit.clone()),
            period_type: (profile_type.period_type.clone(), profile_type.period_unit.clone()),
            period,
            time_nanos: query_end.to_ns().0,
            duration_nanos: 0,
        }
    }

    /// Metadata for a pprof file, with the real time, duration and period of the merged profiles. If their start is unknown, the
    /// metadata has `fallback_time` instead.
    pub fn for_pprof_file(profile_type: &ProfileType, fallback_time: TimestampMs, timing: ProfileTimeMetadata) -> Self {
        let ProfileTimeMetadata { time_nanos, duration_nanos, period } = timing;
        let time_nanos = if time_nanos == 0 { fallback_time.to_ns().0 } else { time_nanos };
        Self { period, time_nanos, duration_nanos, ..Self::with_default_period(profile_type, fallback_time) }
    }
}

/// Collects and merges samples. Add symbols first, then the samples that refer to them. [`encode`](Self::encode) writes only the symbols
/// that samples use.
#[derive(Clone, Debug, Default)]
pub struct PprofBuilder {
    pub(crate) strings: StringTable,
    pub(crate) mappings: Vec<Mapping>,
    pub(crate) functions: Vec<Function>,
    pub(crate) locations: Vec<Location>,
    pub(crate) lines: Vec<Line>,
    pub(crate) tree: StackTree,
    string_index: Interner,
    mapping_index: HashMap<(u64, u64, StringRef), u32, State>,
    function_index: Interner,
    location_index: Interner,
    go_pgo: Option<GoPgoOptions>,
    /// Maps a leaf location to a copy of it that has no line number. It caches the results of the method `callee`.
    callees: HashMap<u32, u32, State>,
    coverage: ProfileTimeMetadata,
}

impl PprofBuilder {
    /// Returns the earliest start, the total duration and the longest sampling period of the profiles merged so far.
    pub fn merged_timing(&self) -> ProfileTimeMetadata {
        self.coverage
    }

    /// Records the start, duration and sampling period of the profiles whose samples are added through [`add_sample`](Self::add_sample).
    pub fn merge_time_metadata(&mut self, timing: ProfileTimeMetadata) {
        self.coverage.add(timing);
    }

    /// Creates an empty builder.
    pub fn new() -> Self {
        let mut builder = Self::default();
        builder.strings.push("");
        builder
    }

    /// Creates a builder that trims each stack for profile-guided optimisation (PGO), if `go_pgo` is set.
    pub fn with_go_pgo(go_pgo: Option<GoPgoOptions>) -> Self {
        Self { go_pgo, ..Self::new() }
    }

    /// Whether the builder has no samples.
    pub fn is_empty(&self) -> bool {
        self.tree.values.iter().all(|value| *value == 0)
    }

    /// Number of distinct stacks.
    pub fn sample_count(&self) -> usize {
        self.tree.values.iter().filter(|value| **value != 0).count()
    }

    /// Returns the samples as a tree of function names. Inlined functions are frames like any other.
    pub fn to_call_tree(&self) -> Tree {
        let mut tree = Tree::new();
        for (stack, value) in (0..).zip(&self.tree.values).filter(|(_, value)| **value != 0) {
            let locations: Vec<u32> = self.tree.list_locations(stack).collect();
            let lines = locations.iter().rev().flat_map(|location| self.location_lines(*location).iter().rev());
            tree.add(lines.map(|line| self.strings.get(self.functions[line.function as usize].name)), *value);
        }
        tree
    }

    /// The bytes of memory that the builder uses. The spare capacity of its vectors is not counted, because memory that was never written
    /// is not resident.
    pub fn memory_bytes(&self) -> usize {
        let rows = size_of_val(&self.functions[..]) + size_of_val(&self.locations[..]) + size_of_val(&self.lines[..]);
        let indexes = [&self.string_index, &self.function_index, &self.location_index].map(Interner::memory_bytes);
        rows + self.strings.memory_bytes() + self.tree.memory_bytes() + indexes.iter().sum::<usize>()
    }

    /// Interns a mapping.
    pub fn intern_mapping(&mut self, parts: MappingDescriptor<'_>) -> MappingRef {
        let filename = self.string(parts.filename);
        let build_id = self.string(parts.build_id);
        let size = parts.memory_limit.saturating_sub(parts.memory_start);
        let pages = size.div_ceil(PAGE);
        let binary = if build_id == 0 { filename } else { build_id };
        let new = self.mappings.len() as u32;
        let index = *self.mapping_index.entry((pages, parts.file_offset, binary)).or_insert(new);
        if index == new {
            self.mappings.push(Mapping {
                memory_start: parts.memory_start,
                memory_limit: parts.memory_limit,
                file_offset: parts.file_offset,
                filename,
                build_id,
                ..Mapping::default()
            });
        }
        let mapping = &mut self.mappings[index as usize];
        mapping.has_functions |= parts.has_functions;
        mapping.has_filenames |= parts.has_filenames;
        mapping.has_line_numbers |= parts.has_line_numbers;
        mapping.has_inline_frames |= parts.has_inline_frames;
        MappingRef { index, shift: mapping.memory_start.wrapping_sub(parts.memory_start) }
    }

    /// Interns a function and returns its index for [`Line::function`].
    pub fn intern_function(&mut self, parts: FunctionToIntern<'_>) -> u32 {
        let name = self.string(parts.name);
        // Most functions have no separate system name, and then both fields are the same slice.
        let is_plain = std::ptr::eq(parts.name, parts.system_name);
        let system_name = if is_plain { name } else { self.string(parts.system_name) };
        let filename = self.string(parts.filename);
        self.intern_numbered_function(Function { name, system_name, filename, start_line: parts.start_line })
    }

    /// Interns a location. `lines` starts with the innermost inlined function.
    ///
    /// # Panics
    /// If a line refers to a function that is not from this builder.
    pub fn intern_location(&mut self, mapping: MappingRef, address: u64, is_folded: bool, lines: &[Line]) -> u32 {
        assert!(
            lines.iter().all(|line| (line.function as usize) < self.functions.len()),
            "functions come from this builder"
        );
        let address = if address == 0 { 0 } else { address.wrapping_add(mapping.shift) };
        self.intern_numbered_location(mapping.index, address, is_folded, lines)
    }

    /// Interns a location that has only a function, with no address, mapping or line.
    pub fn intern_location_for_function(&mut self, function: FunctionToIntern<'_>) -> u32 {
        let mapping = self.intern_mapping(MappingDescriptor::default());
        let function = self.intern_function(function);
        self.intern_location(mapping, 0, false, &[Line { function, line: 0 }])
    }

    /// Interns a pseudo-location that encodes a label. Its file name is the label's name, and its system name is the label's value.
    ///
    /// Put it at the root of a stack to prevent samples with different labels from being merged. The final query result converts it to a
    /// real label.
    pub fn intern_label_as_location(&mut self, label_name: &str, label_value: &str) -> u32 {
        self.intern_location_for_function(FunctionToIntern {
            name: LABEL_MARKER_FUNCTION_NAME,
            system_name: label_value,
            filename: label_name,
            start_line: 0,
        })
    }

    /// Adds a sample. `stack` holds location indexes, leaf first. If a sample with the same stack exists, `value` is added to it. A value
    /// of 0 is ignored.
    ///
    /// # Panics
    /// If a location is not from this builder.
    pub fn add_sample(&mut self, stack: &[u32], value: i64) {
        if value == 0 {
            return;
        }
        assert!(stack.iter().all(|at| (*at as usize) < self.locations.len()), "locations come from this builder");
        let stack = match self.go_pgo {
            Some(go_pgo) => self.intern_stack_for_pgo(stack, go_pgo),
            None => self.tree.intern_path(stack),
        };
        self.tree.add_value(stack, value);
    }

    /// Returns the id of the stack that extends `parent` by one location at its leaf end. Start with
    /// [`EMPTY_STACK`](crate::EMPTY_STACK). Such stacks are not trimmed for profile-guided optimisation.
    #[inline]
    pub fn intern_stack(&mut self, parent: u32, location: u32) -> u32 {
        self.tree.intern_child(parent, location)
    }

    /// Adds to the value of a stack from [`intern_stack`](Self::intern_stack).
    #[inline]
    pub fn add_to_stack(&mut self, stack: u32, value: i64) {
        self.tree.add_value(stack, value);
    }

    /// Adds the samples of another builder, without trimming them again. Each of its symbols and stacks is looked up once.
    pub fn merge(&mut self, other: &Self) {
        self.coverage.add(other.coverage);
        let strings: Vec<StringRef> = other.strings.iter().map(|text| self.string(text)).collect();
        let mut functions = Vec::with_capacity(other.functions.len());
        for function in &other.functions {
            functions.push(self.intern_numbered_function(Function {
                name: strings[function.name as usize],
                system_name: strings[function.system_name as usize],
                filename: strings[function.filename as usize],
                start_line: function.start_line,
            }));
        }
        let mappings: Vec<MappingRef> =
            other.mappings.iter().map(|mapping| self.intern_mapping(other.describe_mapping(mapping))).collect();
        let mut locations = Vec::with_capacity(other.locations.len());
        let mut lines = Vec::new();
        for (id, location) in (0..).zip(&other.locations) {
            let translate = |line: &Line| Line { function: functions[line.function as usize], line: line.line };
            lines.clear();
            lines.extend(other.location_lines(id).iter().map(translate));
            let mapping = mappings[location.mapping as usize];
            locations.push(self.intern_location(mapping, location.address, location.is_folded, &lines));
        }
        self.tree.merge(&other.tree, &locations);
    }

    /// Merges a pprof with one value column, such as the output of another builder. Empty input is an empty profile.
    ///
    /// # Errors
    /// If the bytes are not a pprof message.
    pub fn merge_encoded(&mut self, bytes: &[u8]) -> Result<(), DecodeError> {
        let mut profile = ScannedProfile::default();
        profile.scan(bytes)?;
        self.coverage.add(ProfileTimeMetadata::from_profile(&profile));
        Merge::new(&profile, bytes, self).run(self);
        Ok(())
    }

    /// Gives a name to each location that has no function, so that every viewer shows it. The name is made from the location's address.
    ///
    /// The address and the mapping stay unchanged, and the mapping is still marked as lacking functions. `go tool pprof` can therefore
    /// still symbolise the location.
    pub fn name_unsymbolised_locations(&mut self) {
        for at in 0..self.locations.len() {
            let Location { mapping, address, lines_start, lines_end, .. } = self.locations[at];
            if lines_start < lines_end {
                continue;
            }
            let name = unsymbolised_frame_name(self.strings.get(self.mappings[mapping as usize].filename), address);
            let function = self.intern_function(FunctionToIntern {
                name: &name,
                system_name: &name,
                ..FunctionToIntern::default()
            });
            let lines_start = self.lines.len() as u32;
            self.lines.push(Line { function, line: 0 });
            let location = &mut self.locations[at];
            location.lines_start = lines_start;
            location.lines_end = lines_start + 1;
        }
    }

    /// Whether any location lacks a function.
    pub fn has_unsymbolised_locations(&self) -> bool {
        self.locations.iter().any(|location| location.lines_start == location.lines_end)
    }

    /// Lines of a location, innermost first.
    pub(crate) fn location_lines(&self, location: u32) -> &[Line] {
        let location = &self.locations[location as usize];
        &self.lines[location.lines_start as usize..location.lines_end as usize]
    }

    /// Interns a string and returns its index.
    pub(crate) fn string(&mut self, text: &str) -> StringRef {
        if text.is_empty() {
            return 0;
        }
        let hash = self.string_index.hash(text);
        self.string_index.find(hash, |at| self.strings.get(at) == text).unwrap_or_else(|| {
            let new = self.strings.push(text);
            self.string_index.insert(hash, new);
            new
        })
    }

    fn describe_mapping(&self, mapping: &Mapping) -> MappingDescriptor<'_> {
        MappingDescriptor {
            memory_start: mapping.memory_start,
            memory_limit: mapping.memory_limit,
            file_offset: mapping.file_offset,
            filename: self.strings.get(mapping.filename),
            build_id: self.strings.get(mapping.build_id),
            has_functions: mapping.has_functions,
            has_filenames: mapping.has_filenames,
            has_line_numbers: mapping.has_line_numbers,
            has_inline_frames: mapping.has_inline_frames,
        }
    }

    fn intern_stack_for_pgo(&mut self, stack: &[u32], go_pgo: GoPgoOptions) -> u32 {
        let mut trimmed = stack[..go_pgo.locations_max().min(stack.len())].to_vec();
        if let Some(leaf) = trimmed.first_mut().filter(|_| go_pgo.aggregate_callees) {
            *leaf = self.callee(*leaf);
        }
        self.tree.intern_path(&trimmed)
    }

    fn intern_numbered_function(&mut self, function: Function) -> u32 {
        let hash = self.function_index.hash(function);
        self.function_index.find(hash, |at| self.functions[at as usize] == function).unwrap_or_else(|| {
            let new = self.functions.len() as u32;
            self.functions.push(function);
            self.function_index.insert(hash, new);
            new
        })
    }

    fn intern_numbered_location(&mut self, mapping: u32, address: u64, is_folded: bool, lines: &[Line]) -> u32 {
        let hash = self.location_index.hash((mapping, address, is_folded, lines));
        let is_same = |at: u32| {
            let known = &self.locations[at as usize];
            (known.mapping, known.address, known.is_folded) == (mapping, address, is_folded)
                && self.location_lines(at) == lines
        };
        self.location_index.find(hash, is_same).unwrap_or_else(|| {
            let new = self.locations.len() as u32;
            let lines_start = self.lines.len() as u32;
            self.lines.extend_from_slice(lines);
            let lines_end = self.lines.len() as u32;
            self.locations.push(Location { mapping, address, is_folded, lines_start, lines_end });
            self.location_index.insert(hash, new);
            new
        })
    }

    /// Returns a copy of a location that identifies its innermost function, but not the line in that function. The line number and the
    /// address are set to 0. Profile-guided optimisation uses this to merge all samples that end in the same callee.
    fn callee(&mut self, location: u32) -> u32 {
        if let Some(callee) = self.callees.get(&location) {
            return *callee;
        }
        let mut lines = self.location_lines(location).to_vec();
        let Location { mapping, mut address, is_folded, .. } = self.locations[location as usize];
        if let Some(line) = lines.first_mut() {
            line.line = 0;
            address = 0;
        }
        let callee = self.intern_numbered_location(mapping, address, is_folded, &lines);
        self.callees.insert(location, callee);
        callee
    }
}

/// The state of merging one pprof into a builder.
struct Merge<'a> {
    profile: &'a ScannedProfile,
    /// The builder's index of each location. [`ABSENT`] if the location refers to an unknown function or mapping.
    locations: Vec<u32>,
}

impl<'a> Merge<'a> {
    fn new(profile: &'a ScannedProfile, bytes: &'a [u8], into: &mut PprofBuilder) -> Self {
        let text = |at: i64| {
            let span = usize::try_from(at).ok().and_then(|at| profile.strings.get(at)).copied().unwrap_or_default();
            repair_text(&bytes[span.start as usize..(span.start + span.len) as usize])
        };
        let functions: Vec<u32> = profile
            .functions
            .iter()
            .map(|f| {
                let name = text(f.name);
                let system_name = text(f.system_name);
                let filename = text(f.filename);
                let name = name.as_ref();
                let system_name = system_name.as_ref();
                let filename = filename.as_ref();
                into.intern_function(FunctionToIntern { name, system_name, filename, start_line: f.start_line })
            })
            .collect();
        let mappings: Vec<MappingRef> = profile
            .mappings
            .iter()
            .map(|m| {
                into.intern_mapping(MappingDescriptor {
                    memory_start: m.memory_start,
                    memory_limit: m.memory_limit,
                    file_offset: m.file_offset,
                    filename: &text(m.filename),
                    build_id: &text(m.build_id),
                    has_functions: m.has_functions,
                    has_filenames: m.has_filenames,
                    has_line_numbers: m.has_line_numbers,
                    has_inline_frames: m.has_inline_frames,
                })
            })
            .collect();
        let mut merge = Self { profile, locations: Vec::new() };
        merge.locations(&functions, &mappings, into);
        merge
    }

    fn locations(&mut self, functions: &[u32], mappings: &[MappingRef], into: &mut PprofBuilder) {
        let profile = self.profile;
        let mut function_ids = IdMap::default();
        let mut mapping_ids = IdMap::default();
        function_ids.build(profile.functions.iter().map(|function| function.id));
        mapping_ids.build(profile.mappings.iter().map(|mapping| mapping.id));
        let function_of = |id: u64| functions.get(function_ids.get(id) as usize).copied();
        for raw in &profile.locations {
            let lines = profile.lines[raw.lines()].iter();
            let lines: Option<Vec<Line>> =
                lines.map(|line| Some(Line { function: function_of(line.function_id)?, line: line.line })).collect();
            let mapping = match raw.mapping_id {
                0 => Some(into.intern_mapping(MappingDescriptor::default())),
                id => mappings.get(mapping_ids.get(id) as usize).copied(),
            };
            let location = lines.zip(mapping);
            let location =
                location.map(|(lines, mapping)| into.intern_location(mapping, raw.address, raw.is_folded, &lines));
            self.locations.push(location.unwrap_or(ABSENT));
        }
    }

    /// Adds the samples, skipping those that refer to an invalid location.
    fn run(self, into: &mut PprofBuilder) {
        let mut stack = Vec::new();
        for sample in &self.profile.samples {
            let locations = self.profile.stack_locations[sample.locations()].iter();
            stack.clear();
            stack.extend(locations.map(|at| self.locations.get(*at as usize).copied().unwrap_or(ABSENT)));
            if let Some(value) = self.profile.values[sample.values()].first().filter(|_| !stack.contains(&ABSENT)) {
                into.add_sample(&stack, *value);
            }
        }
    }
}
