//! Writes samples as the pprof file that one version of one service would send.
//!
//! Like the profile of a real agent, the file contains only the locations, functions and strings that it uses, numbered in the order of
//! their first use. The same function therefore has a different number in every profile.

use std::collections::HashMap;
use std::io::Write as _;

use flamelake_api::google::v1::{Function, Line, Location, Mapping, Profile, Sample, ValueType};
use prost::Message as _;

use crate::population::{CPU_PERIOD_NS, HEAP_PERIOD_BYTES, Samples};
use crate::recording::Recording;

/// Functions with these prefixes belong to a runtime or a standard library, so they have the same name in all services.
const SHARED_CODE: [&str; 10] =
    ["runtime", "internal/", "sync", "syscall", "net/", "encoding/", "crypto/", "java", "std::", "core::"];
/// The offset by which each new version of a service shifts all code addresses.
const ADDRESS_SHIFT: u64 = 0x1_2340;
/// Simulates source edits: each new version of a service shifts the line numbers of some functions. With 10, every tenth function is
/// affected.
const EDITED_EVERY: usize = 10;
/// The gzip level of the generated profiles. Go's profiler compresses with dynamic Huffman codes, and this is the fastest level that also
/// uses them.
const GZIP_LEVEL: u32 = 2;

/// The sample types, period and duration of one kind of profile (CPU or heap).
#[derive(Debug)]
pub(crate) struct ProfileKind {
    sample_types: &'static [(&'static str, &'static str)],
    period_type: (&'static str, &'static str),
    period: i64,
    duration_ns: i64,
}

pub(crate) const CPU: ProfileKind = ProfileKind {
    sample_types: &[("samples", "count"), ("cpu", "nanoseconds")],
    period_type: ("cpu", "nanoseconds"),
    period: CPU_PERIOD_NS,
    duration_ns: 15_000_000_000,
};

pub(crate) const HEAP: ProfileKind = ProfileKind {
    sample_types: &[
        ("alloc_objects", "count"),
        ("alloc_space", "bytes"),
        ("inuse_objects", "count"),
        ("inuse_space", "bytes"),
    ],
    period_type: ("space", "bytes"),
    period: HEAP_PERIOD_BYTES,
    duration_ns: 60_000_000_000,
};

/// One version of one simulated service. It is the recorded program, with function names that are specific to the service and addresses
/// that are specific to the version.
#[derive(Debug)]
pub(crate) struct ServiceBuild<'a> {
    pub(crate) recording: &'a Recording,
    pub(crate) service: usize,
    pub(crate) version: u8,
}

impl ServiceBuild<'_> {
    /// Encodes samples as a gzip-compressed pprof profile.
    pub(crate) fn encode_pprof(&self, kind: &ProfileKind, samples: Samples<'_>, time_ns: i64) -> Vec<u8> {
        let mut encoder = flate2::write::GzEncoder::new(Vec::new(), flate2::Compression::new(GZIP_LEVEL));
        encoder.write_all(&self.profile(kind, samples, time_ns).encode_to_vec()).expect("writing to a Vec cannot fail");
        encoder.finish().expect("writing to a Vec cannot fail")
    }

    fn profile(&self, kind: &ProfileKind, samples: Samples<'_>, time_ns: i64) -> Profile {
        let mut strings = Strings::default();
        let mut locations = Numbering::new(self.recording.locations.len());
        let mut functions = Numbering::new(self.recording.functions.len());
        let sample = samples
            .into_iter()
            .map(|(stack, value)| Sample {
                location_id: stack.iter().map(|at| locations.id(*at)).collect(),
                value,
                label: Vec::new(),
            })
            .collect();
        let location = (1..).zip(&locations.used).map(|(id, at)| self.location(id, *at, &mut functions)).collect();
        Profile {
            sample_type: kind.sample_types.iter().map(|names| strings.value_type(*names)).collect(),
            period_type: Some(strings.value_type(kind.period_type)),
            period: kind.period,
            time_nanos: time_ns,
            duration_nanos: kind.duration_ns,
            sample,
            mapping: vec![self.mapping(&mut strings)],
            location,
            function: (1..).zip(&functions.used).map(|(id, at)| self.function(id, *at, &mut strings)).collect(),
            string_table: strings.into_table(),
            ..Default::default()
        }
    }

    fn mapping(&self, strings: &mut Strings) -> Mapping {
        Mapping {
            id: 1,
            memory_start: 0x40_0000,
            memory_limit: 0x900_0000,
            filename: strings.index("/bin/app"),
            build_id: strings.index(&format!("{:032x}{:08x}", self.service, self.version)),
            has_functions: true,
            ..Default::default()
        }
    }

    fn location(&self, id: u64, at: usize, functions: &mut Numbering) -> Location {
        let recorded = &self.recording.locations[at];
        let shift = if recorded.address == 0 { 0 } else { u64::from(self.version) * ADDRESS_SHIFT };
        let line = recorded.lines.iter().map(|(function, line)| Line {
            function_id: functions.id(*function),
            line: self.move_line(*function, *line),
        });
        let address = recorded.address.wrapping_add(shift);
        Location { id, mapping_id: 1, address, line: line.collect(), is_folded: false }
    }

    fn function(&self, id: u64, at: usize, strings: &mut Strings) -> Function {
        let recorded = &self.recording.functions[at];
        let name = if SHARED_CODE.iter().any(|prefix| recorded.name.starts_with(prefix)) {
            strings.index(&recorded.name)
        } else {
            strings.index(&format!("{}_s{}", recorded.name, self.service))
        };
        let filename = strings.index(&recorded.file);
        let start_line = self.move_line(at, recorded.start_line);
        Function { id, name, system_name: name, filename, start_line }
    }

    fn move_line(&self, function: usize, line: i64) -> i64 {
        let is_edited = line > 0 && function.is_multiple_of(EDITED_EVERY);
        if is_edited { line.saturating_add(i64::from(self.version)) } else { line }
    }
}

/// Assigns pprof ids to the locations or the functions of a recorded profile. The ids start at 1, in the order of first use.
struct Numbering {
    /// The id of each table entry, or 0 if the entry has not been used yet.
    ids: Vec<u64>,
    used: Vec<usize>,
}

impl Numbering {
    fn new(entries: usize) -> Self {
        Self { ids: vec![0; entries], used: Vec::new() }
    }

    fn id(&mut self, at: usize) -> u64 {
        if self.ids[at] == 0 {
            self.used.push(at);
            self.ids[at] = self.used.len() as u64;
        }
        self.ids[at]
    }
}

/// The string table of one profile.
struct Strings(HashMap<String, usize>);

impl Default for Strings {
    fn default() -> Self {
        Self(HashMap::from([(String::new(), 0)]))
    }
}

impl Strings {
    fn index(&mut self, text: &str) -> i64 {
        let next = self.0.len();
        *self.0.entry(text.to_owned()).or_insert(next) as i64
    }

    fn value_type(&mut self, (name, unit): (&str, &str)) -> ValueType {
        ValueType { r#type: self.index(name), unit: self.index(unit) }
    }

    fn into_table(self) -> Vec<String> {
        let mut table = vec![String::new(); self.0.len()];
        for (text, at) in self.0 {
            table[at] = text;
        }
        table
    }
}
