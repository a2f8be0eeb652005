//! The *profile frame*: one normalised profile of one service in flat arrays, as the distributor sends it to an ingester. It is unrelated
//! to a stack frame.
//!
//! All code after the distributor works on profile frames, so no profile is decompressed, parsed or validated twice.
//!
//! The module `split`, which builds them, guarantees these invariants:
//! - Every index is in range.
//! - `strings[0]` is empty, and all strings are UTF-8.
//! - Stacks are distinct and list the leaf first.
//! - Values are not negative, and no sample is all zero.
//! - Groups of samples are distinct and sorted by their labels, and their sample ranges are consecutive.
//!
//! `decode` checks again only the invariants whose violation could make a reader panic: index ranges, UTF-8 and the signs of values.

mod codec;
mod cumulative;
mod deltas;
mod encode;
mod unchecked;

use flamelake_model::ProfileId;

pub use codec::{ProfileFrameError, ProfileFrameHeader};
pub(crate) use unchecked::UncheckedStrings;

/// Index into [`ProfileFrame::strings`]; 0 is the empty string.
pub type StringRef = u32;

/// Strings stored in one contiguous buffer and addressed by index.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct StringTable {
    text: String,
    /// End of each string in `text`.
    ends: Vec<u32>,
}

impl StringTable {
    pub(crate) fn memory_bytes(&self) -> usize {
        self.text.len() + size_of_val(&self.ends[..])
    }

    /// Appends a string and returns its index.
    pub fn push(&mut self, text: &str) -> StringRef {
        self.text.push_str(text);
        self.ends.push(self.text.len() as u32);
        (self.ends.len() - 1) as u32
    }

    /// The string at an index, which must be in range.
    #[inline]
    pub fn get(&self, at: StringRef) -> &str {
        let at = at as usize;
        let start = if at == 0 { 0 } else { self.ends[at - 1] as usize };
        &self.text[start..self.ends[at] as usize]
    }

    /// Number of strings.
    pub fn len(&self) -> usize {
        self.ends.len()
    }

    /// Whether the table has no strings.
    pub fn is_empty(&self) -> bool {
        self.ends.is_empty()
    }

    /// All strings in order.
    pub fn iter(&self) -> impl Iterator<Item = &str> {
        (0..self.ends.len()).map(|at| self.get(at as u32))
    }

    /// The bytes of all strings in order. Faster than [`iter`](Self::iter), which checks that each is cut between two characters.
    pub fn iter_bytes(&self) -> impl Iterator<Item = &[u8]> {
        let mut start = 0;
        self.ends
            .iter()
            .map(move |end| &self.text.as_bytes()[std::mem::replace(&mut start, *end as usize)..*end as usize])
    }

    /// Total length of all strings in bytes.
    pub(crate) fn total_len_bytes(&self) -> usize {
        self.text.len()
    }
}

/// A sample type or period type, with its unit.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash)]
pub struct ValueType {
    /// The quantity that is measured, such as `cpu`.
    pub kind: StringRef,
    /// The unit of the quantity, such as `nanoseconds`.
    pub unit: StringRef,
}

/// A binary that was mapped into the process.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash)]
pub struct Mapping {
    /// Start address of the mapping in the process's memory.
    pub memory_start: u64,
    /// End address of the mapping, exclusive.
    pub memory_limit: u64,
    /// Offset of the mapping in the binary file.
    pub file_offset: u64,
    /// Path of the binary.
    pub filename: StringRef,
    /// Build id of the binary.
    pub build_id: StringRef,
    /// Whether the locations in this binary have functions.
    pub has_functions: bool,
    /// Whether the functions in this binary have file names.
    pub has_filenames: bool,
    /// Whether the locations in this binary have line numbers.
    pub has_line_numbers: bool,
    /// Whether the locations in this binary list inlined functions.
    pub has_inline_frames: bool,
}

/// A function of the profiled program.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash)]
pub struct Function {
    /// Human-readable name.
    pub name: StringRef,
    /// Mangled name.
    pub system_name: StringRef,
    /// Source file.
    pub filename: StringRef,
    /// First line of the function.
    pub start_line: i64,
}

/// A function and a line in it.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash)]
pub struct Line {
    /// Index into [`ProfileFrame::functions`].
    pub function: u32,
    /// Line number.
    pub line: i64,
}

/// A code location: an address, a source line, or both.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash)]
pub struct Location {
    /// Index into [`ProfileFrame::mappings`].
    pub mapping: u32,
    /// The address, or 0 if it is unknown. If the mapping has function names, this need not be the original address. A relocatable binary
    /// is moved to an address range that is the same in every process, and code without a file gets 0.
    pub address: u64,
    /// Whether several symbols share this address, for example after identical code folding by the linker.
    pub is_folded: bool,
    /// Index of the location's first line in [`ProfileFrame::lines`]. The innermost inlined function comes
    /// first.
    pub lines_start: u32,
    /// End of the location's lines in [`ProfileFrame::lines`], exclusive.
    pub lines_end: u32,
}

/// The samples of a profile that have the same labels. They are stored as one series per sample type.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct SameLabelSampleRange {
    /// The labels of these samples, sorted by name. They include `service_name`, `__service_name__` and `__name__`, and also
    /// `__period_type__` and `__period_unit__` unless those are empty. They exclude `__type__`, `__unit__` and `__profile_type__`, which
    /// depend on the sample type.
    pub labels: Vec<(StringRef, StringRef)>,
    /// Index of the group's first sample.
    pub samples_start: u32,
    /// End of the group's samples, exclusive.
    pub samples_end: u32,
}

/// One normalised profile of one service. The `sample_*` vectors run in parallel; the others are tables that are referenced by index.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ProfileFrame {
    /// The profile's id. A retried push has the same id, which is how duplicates are detected.
    pub id: ProfileId,
    /// When the profile was taken, in nanoseconds since the epoch.
    pub time_ns: i64,
    /// Duration of the profile in nanoseconds.
    pub duration_ns: i64,
    /// Sampling period in units of the period type.
    pub period: i64,
    /// The uncompressed size in which the profile was pushed, for billing. 0 if it is unknown, or if the cluster cannot store it yet.
    pub received_bytes: u32,
    /// The table that every [`StringRef`] points into.
    pub strings: StringTable,
    /// The value of the label `service_name`, by which stored data is partitioned. It is the same for all samples of this profile.
    pub service_name: StringRef,
    /// Value of label `__name__`.
    pub name: StringRef,
    /// Period type. Both indexes are 0 if the profile has none.
    pub period_type: ValueType,
    /// The type and unit of each value column.
    pub sample_types: Vec<ValueType>,
    /// The mapped binaries, indexed by [`Location::mapping`].
    pub mappings: Vec<Mapping>,
    /// The functions, indexed by [`Line::function`].
    pub functions: Vec<Function>,
    /// The locations, indexed by the entries of `stack_locations`.
    pub locations: Vec<Location>,
    /// Lines of all locations.
    pub lines: Vec<Line>,
    /// Location indexes of all stacks, leaf first.
    pub stack_locations: Vec<u32>,
    /// End of each stack in `stack_locations`.
    pub stack_ends: Vec<u32>,
    /// The distinct label sets of the profile, each with the range of samples that have those labels.
    pub groups: Vec<SameLabelSampleRange>,
    /// The stack index of each sample.
    pub sample_stacks: Vec<u32>,
    /// The values in row-major order: `sample_types.len()` values per sample.
    pub sample_values: Vec<i64>,
    /// The span id of each sample, or 0 for a sample without one. Empty if no sample has a span id.
    pub sample_spans: Vec<u64>,
    /// The trace id of each sample, or all zeros for a sample without one. Empty if no sample has a trace id.
    pub sample_traces: Vec<[u8; 16]>,
}

impl ProfileFrame {
    /// Location indexes of a stack, leaf first.
    pub fn locations_of_stack(&self, stack: u32) -> &[u32] {
        let stack = stack as usize;
        let start = if stack == 0 { 0 } else { self.stack_ends[stack - 1] as usize };
        &self.stack_locations[start..self.stack_ends[stack] as usize]
    }

    /// Lines of a location, innermost first.
    #[inline]
    pub fn location_lines(&self, location: &Location) -> &[Line] {
        &self.lines[location.lines_start as usize..location.lines_end as usize]
    }
}
