//! Converts validated OTLP profiles to Flamelake's in-memory profile tables. Each combination of an OTLP profile and a service name becomes
//! a separate profile.

use std::collections::BTreeMap;

use bytes::Bytes;
use flamelake_frame_kinds::frame_kind::{FrameKind, KERNEL_FOLDER};
use flamelake_model::sender::SenderKind;
use flamelake_model::{is_gauge_profile_type, label_name};
use flamelake_pprof::{
    DecodeError, FunctionId, FunctionRow, MappingId, MappingRow, ProfileHeader, ProfileTables, ProfileTablesBuilder,
    SymbolFlags,
};
use hashbrown::HashMap;

use super::assemble::{Export, ResourceProfiles};
use super::attributes::{self, Attributes, Label};
use super::copies::{Copies, LocationNumbers};
use super::dictionary::{Dictionary, Location};
use super::index::at;
use super::kind::{CpuProfileTimes, ProfileKind};
use super::named_lines::{NamedLines, find_name};
use super::profile::{Profile, Sample};
use super::wire::CUMULATIVE;
use crate::{DecodedRequestBody, IncomingSeries, ProfileContent, RefusedProfiles, UnvalidatedProfile};

const SERVICE: &str = "service.name";
/// The key of the attribute that holds the allocation size. Go's heap profiles attach it to each sample, and collectors pass it on. As in
/// pprof, it does not become a label.
const ALLOCATION: &str = "bytes";
/// OpenTelemetry's eBPF profiler puts this before the labels that a Go program has set, such as `span_id`.
const PROGRAM_LABEL_PREFIX: &str = "process.context.label.";
const EXECUTABLE: &str = "process.executable.name";
/// The attributes that can hold a mapping's build id, in order of preference. The GNU build id is preferred, because debug symbols are
/// looked up by it. The other ids serve only to distinguish binaries.
const BUILD_IDS: [&str; 4] = [
    "process.executable.build_id.gnu",
    "process.executable.build_id.go",
    "process.executable.build_id.htlhash",
    "process.executable.build_id.profiling",
];
/// The name of a stack frame that has neither a function nor an address. Some profilers send such frames for interpreted code.
const UNKNOWN: &str = "[unknown]";
/// The attribute of a location that says whether it is in the kernel, in native code, or in the code of an interpreter such as `cpython`.
const FRAME_TYPE: &str = "profile.frame.type";
/// Maximum length of the name of a service in the report of a refusal.
const NAME_BYTES_MAX: usize = 256;
/// Maximum total size of the profiles that are converted from one request. The result can be far larger than the request: in OTLP all
/// profiles share one dictionary, whereas each converted profile copies the entries that it uses.
const BYTES_MAX: usize = 256 << 20;
/// The usual length of the names of a location, for which room is made in advance.
const TEXT_BYTES_PER_LOCATION: usize = 64;
/// Even a tiny profile has strings for its types, its labels and its binaries.
const SPARE_ROWS: usize = 16;

/// Converts the profiles of all valid resources, in request order, and lists the other resources.
pub(super) fn series(export: &Export<'_>, now_ns: i64) -> Result<DecodedRequestBody, String> {
    let tables = &export.dictionary;
    let known = Attributes::new(tables)?;
    let mut decoded = DecodedRequestBody::default();
    let mut copies = Copies::new(tables);
    let mut numbers = LocationNumbers::new(tables);
    decoded.series.reserve(export.resources.len());
    let mut bytes = 0_usize;
    let mut take = |more: usize| {
        bytes = bytes.saturating_add(more);
        match bytes > BYTES_MAX {
            true => {
                Err(format!("the profiles exceed {BYTES_MAX} bytes in total after conversion: send smaller requests"))
            }
            false => Ok(()),
        }
    };
    for resource in &export.resources {
        let scopes = match &resource.scopes {
            Ok(scopes) => scopes,
            Err(message) => {
                decoded.refused.push(describe_refusal(tables, resource, message));
                continue;
            }
        };
        for scope in scopes {
            let mut more = attributes::labels(tables, resource.attributes());
            let default = service_name(&more);
            more.extend(attributes::labels(tables, scope.attributes()));
            if scope.scope.is_some_and(|scope| SenderKind::from_profiler_name(&scope.name) == SenderKind::Machine) {
                more.push((label_name::MACHINE_PROFILER_LABEL, "true".into()));
            }
            let cpu_times = CpuProfileTimes::from_profiles(tables, &scope.profiles);
            for profile in &scope.profiles {
                let kind = ProfileKind::from_profile(tables, &profile.header, &cpu_times);
                let temporality = profile.header.sample_type.as_ref().map(|of| of.aggregation_temporality);
                let is_cumulative = temporality == Some(CUMULATIVE)
                    && !is_gauge_profile_type(&format!("{}:{}", kind.name, kind.sample.0));
                for (service, samples) in by_service(&known, profile, &default) {
                    take(attributes::label_bytes(&more) + service.len())?;
                    numbers.assign(samples.iter().map(|sample| tables.stack(sample.stack_index)));
                    let profile = ProfileConverter::new(tables, &known, &kind, &mut copies, numbers.count())
                        .build(profile, &samples, &numbers, now_ns)?;
                    take(profile.estimated_pprof_bytes())?;
                    let content = ProfileContent::Tables(Box::new(profile));
                    let profiles = vec![UnvalidatedProfile { content, id: String::new() }];
                    let series = if samples.is_empty() { &mut decoded.idle } else { &mut decoded.series };
                    series.push(IncomingSeries { labels: labels(&kind.name, &more, service, is_cumulative), profiles });
                }
            }
        }
    }
    Ok(decoded)
}

fn describe_refusal(tables: &Dictionary<'_>, resource: &ResourceProfiles<'_>, message: &str) -> RefusedProfiles {
    let profiles = || resource.raw.scope_profiles.iter().flat_map(|scope| &scope.profiles);
    let mut labels = attributes::labels(tables, resource.attributes());
    // Many resources can refer to one long string, which must not be copied for each of them.
    labels.retain(|(_, value)| value.len() <= NAME_BYTES_MAX);
    RefusedProfiles {
        service: service_name(&labels),
        profiles: profiles().count(),
        bytes: profiles().map(Bytes::len).sum(),
        message: message.to_owned(),
    }
}

fn by_service<'a>(
    known: &'a Attributes<'_>,
    profile: &'a Profile,
    default: &'a str,
) -> BTreeMap<&'a str, Vec<&'a Sample>> {
    let mut groups: BTreeMap<&str, Vec<&Sample>> = BTreeMap::new();
    let mut of_default = Vec::with_capacity(profile.samples.len());
    for sample in &profile.samples {
        match known.labels_at(profile.attributes_of(sample)).find(|(key, _)| *key == SERVICE) {
            Some((_, own)) if own != default => groups.entry(own).or_default().push(sample),
            _ => of_default.push(sample),
        }
    }
    if groups.is_empty() || !of_default.is_empty() {
        groups.insert(default, of_default);
    }
    groups
}

fn service_name(resource: &[Label<'_>]) -> String {
    let get = |name: &str| resource.iter().find(|(key, _)| *key == name).map(|(_, value)| value);
    match (get(SERVICE), get(EXECUTABLE)) {
        (Some(name), _) => name.to_string(),
        (None, Some(name)) => format!("{}:{name}", label_name::UNKNOWN_SERVICE),
        (None, None) => label_name::UNKNOWN_SERVICE.to_owned(),
    }
}

/// Builds the series labels. If a key occurs more than once, the first value wins.
fn labels(name: &str, more: &[Label<'_>], service: &str, is_cumulative: bool) -> Vec<(String, String)> {
    let pair = |name: &str, value: &str| (name.to_owned(), value.to_owned());
    let mut labels = Vec::with_capacity(more.len() + 4);
    labels.push(pair(label_name::CONVERT_TO_DELTAS_LABEL, if is_cumulative { "true" } else { "false" }));
    labels.push(pair(label_name::LABEL_MARKING_OTLP_ORIGIN, "true"));
    labels.push(pair(label_name::NAME, name));
    for (key, value) in more {
        if *key != label_name::SERVICE_NAME && labels.iter().all(|(name, _)| name.as_str() != *key) {
            labels.push(pair(key, value));
        }
    }
    labels.push(pair(label_name::SERVICE_NAME, service));
    labels
}

/// Builds one profile by copying the entries that it uses from the request's dictionary.
struct ProfileConverter<'a> {
    tables: &'a Dictionary<'a>,
    attributes: &'a Attributes<'a>,
    kind: &'a ProfileKind,
    out: ProfileTablesBuilder,
    copies: &'a mut Copies,
    /// The mappings for the frames that each interpreter adds by itself.
    interpreters: HashMap<&'a str, MappingId, foldhash::fast::RandomState>,
    unknown: FunctionId,
}

impl<'a> ProfileConverter<'a> {
    fn new(
        tables: &'a Dictionary<'a>,
        attributes: &'a Attributes<'a>,
        kind: &'a ProfileKind,
        copies: &'a mut Copies,
        location_count: usize,
    ) -> Self {
        copies.clear();
        // Growing the tables step by step costs as much as filling them.
        let rows = location_count + SPARE_ROWS;
        Self {
            tables,
            attributes,
            kind,
            out: ProfileTablesBuilder::with_capacity(BYTES_MAX, rows, rows * TEXT_BYTES_PER_LOCATION),
            copies,
            interpreters: HashMap::default(),
            unknown: FunctionId::NONE,
        }
    }

    #[inline(never)]
    fn build(
        mut self,
        profile: &Profile,
        samples: &[&Sample],
        numbers: &LocationNumbers,
        now_ns: i64,
    ) -> Result<ProfileTables, String> {
        let tables = self.tables;
        let depths = samples.iter().map(|sample| tables.stack(sample.stack_index).len());
        let attributes = samples.iter().map(|sample| profile.attributes_of(sample).len()).sum();
        self.out.reserve_samples(samples.len(), depths.sum(), attributes);
        let mut labels = Vec::new();
        for (position, sample) in samples.iter().enumerate() {
            let value = self.kind.value(sample);
            for &index in profile.attributes_of(sample) {
                labels.extend(self.label(index).map_err(text_of)?);
            }
            self.add_link(sample, &mut labels).map_err(text_of)?;
            for location in numbers.list_new(position).iter().filter_map(|index| tables.location(*index)) {
                self.copy_location(location).map_err(text_of)?;
            }
            let locations = numbers.translate(tables.stack(sample.stack_index));
            self.out.add_sample(locations, &[value], labels.drain(..)).map_err(text_of)?;
        }
        let positive = |number: u64| i64::try_from(number).ok().filter(|number| *number > 0);
        let (kind, unit, period) = self.kind.period.clone();
        let head = ProfileHeader {
            sample_types: vec![self.kind.sample.clone()],
            period_type: (kind, unit),
            period,
            time_nanos: positive(profile.header.time_unix_nano).or_else(|| first_timestamp(samples)).unwrap_or(now_ns),
            duration_nanos: positive(profile.header.duration_nano).unwrap_or_default(),
            has_mapping: false,
        };
        self.out.finish(&head).map_err(text_of)
    }

    #[inline]
    fn text(&mut self, index: i32) -> Result<u32, DecodeError> {
        if let Some(known) = self.copies.strings.get(index) {
            return Ok(known);
        }
        let id = self.out.intern_string(self.tables.text(index).as_bytes())?;
        self.copies.strings.insert(index, id);
        Ok(id)
    }

    /// Returns the strings of the label that an attribute of a sample becomes, or `None` if it is left out.
    fn label(&mut self, index: i32) -> Result<Option<(u32, u32)>, DecodeError> {
        if let Some(known) = self.copies.attributes.get(index) {
            return Ok(known);
        }
        let Some((key, value)) = self.attributes.label_at(index) else { return Ok(None) };
        let key = key.strip_prefix(PROGRAM_LABEL_PREFIX).unwrap_or(key);
        let is_size = key == ALLOCATION && value.bytes().all(|byte| byte.is_ascii_digit());
        let label = match key == SERVICE || is_size {
            true => None,
            false => Some((self.out.intern_string(key.as_bytes())?, self.out.intern_string(value.as_bytes())?)),
        };
        self.copies.attributes.insert(index, label);
        Ok(label)
    }

    /// Adds the labels for the span and the trace of a sample.
    fn add_link(&mut self, sample: &Sample, labels: &mut Vec<(u32, u32)>) -> Result<(), DecodeError> {
        let tables = self.tables;
        let mut add = |key: &str, value: &str| -> Result<(), DecodeError> {
            labels.push((self.out.intern_string(key.as_bytes())?, self.out.intern_string(value.as_bytes())?));
            Ok(())
        };
        if let Some(link) = at(&tables.link_table, sample.link_index).filter(|_| sample.link_index != 0) {
            if link.span_id.len() == 8 {
                add("span_id", &hex::encode(&link.span_id))?;
            }
            if link.trace_id.len() == 16 {
                add("trace_id", &hex::encode(&link.trace_id))?;
            }
        }
        Ok(())
    }

    /// Copies a location from the request's dictionary into the new profile.
    fn copy_location(&mut self, location: Location<'a>) -> Result<(), DecodeError> {
        let named = NamedLines::from_location(self.tables, &location);
        if named.count == 0 && location.address == 0 {
            let unknown = self.unknown()?;
            self.out.add_location(MappingId::NONE, 0, std::iter::once((unknown, 0)))?;
        } else {
            let mapping = match self.find_interpreter_of_stub(&location, named) {
                Some(interpreter) => self.interpreter_mapping(interpreter, named.count > 0)?,
                None => self.mapping(&location, named.flags)?,
            };
            for line in location.lines {
                self.copy_function(line.function_index)?;
            }
            let functions = &self.copies.functions;
            let lines = location.lines.iter().filter_map(|line| Some((functions.get(line.function_index)?, line.line)));
            self.out.add_location(mapping, location.address, lines)?;
        }
        Ok(())
    }

    fn frame_type(&self, location: &Location<'a>) -> Option<&'a str> {
        let mut attributes = self.attributes.labels_at(location.attribute_indices);
        attributes.find(|(key, _)| *key == FRAME_TYPE).map(|(_, value)| &**value)
    }

    /// Returns the type of a frame that an interpreter has added by itself, such as `V8::EntryFrame`. Unlike the program's functions, it has
    /// no source file.
    fn find_interpreter_of_stub(&self, location: &Location<'a>, lines: NamedLines) -> Option<&'a str> {
        let tables = self.tables;
        let has_text = |index: i32| !tables.text(index).is_empty();
        let has_binary =
            at(&tables.mapping_table, location.mapping_index).is_some_and(|it| has_text(it.filename_strindex));
        if lines.has_any_file || has_binary {
            return None;
        }
        // The profilers of these runtimes may not know the file of any method.
        self.frame_type(location)
            .filter(|kind| !matches!(*kind, "native" | "kernel" | "go" | "jvm" | "dotnet" | "beam"))
    }

    /// Returns a mapping such as `[v8js]`. As for `[vdso]`, the brackets say that it has no file, and is not the service's own code.
    fn interpreter_mapping(&mut self, interpreter: &'a str, has_functions: bool) -> Result<MappingId, DecodeError> {
        let flags =
            SymbolFlags { functions: has_functions, filenames: false, line_numbers: false, inline_frames: false };
        if let Some(&id) = self.interpreters.get(interpreter) {
            self.out.update_mapping_flags(id, flags);
            return Ok(id);
        }
        let filename = self.out.intern_string(format!("[{interpreter}]").as_bytes())?;
        let row = MappingRow { memory_start: 0, memory_limit: 0, file_offset: 0, filename, build_id: 0 };
        let id = self.out.add_mapping(row, flags)?;
        self.interpreters.insert(interpreter, id);
        Ok(id)
    }

    /// Copies a function, unless it has no name, or has been copied before.
    fn copy_function(&mut self, index: i32) -> Result<(), DecodeError> {
        if self.copies.functions.get(index).is_some() {
            return Ok(());
        }
        let Some((function, name)) = find_name(self.tables, index) else { return Ok(()) };
        let row = FunctionRow {
            name: self.text(name)?,
            system_name: self.text(function.system_name_strindex)?,
            filename: self.text(function.filename_strindex)?,
            start_line: function.start_line,
        };
        let id = self.out.add_function(row)?;
        self.copies.functions.insert(index, id);
        Ok(())
    }

    /// Returns the placeholder function for unknown stack frames. Such frames are kept, so that the
    /// stack keeps its depth and the sample still counts.
    fn unknown(&mut self) -> Result<FunctionId, DecodeError> {
        if self.unknown == FunctionId::NONE {
            let name = self.out.intern_string(UNKNOWN.as_bytes())?;
            self.unknown =
                self.out.add_function(FunctionRow { name, system_name: name, filename: 0, start_line: 0 })?;
        }
        Ok(self.unknown)
    }

    /// Returns the id of the location's mapping in the new profile, or `NONE` if the location has no mapping. A mapping flag such as
    /// `has_functions` stays set only if it is true for every location in that mapping.
    fn mapping(&mut self, location: &Location<'a>, known: SymbolFlags) -> Result<MappingId, DecodeError> {
        let tables = self.tables;
        let Some(source) = at(&tables.mapping_table, location.mapping_index) else { return Ok(MappingId::NONE) };
        if let Some(id) = self.copies.mappings.get(location.mapping_index) {
            self.out.update_mapping_flags(id, known);
            return Ok(id);
        }
        let of_mapping = |id: &str| self.attributes.labels_at(&source.attribute_indices).find(|label| label.0 == id);
        let build_id = BUILD_IDS.into_iter().find_map(of_mapping);
        // The name of a kernel module, such as `9pnet`, looks like that of a program.
        let binary = tables.text(source.filename_strindex);
        let filename = match self.frame_type(location) {
            Some("kernel") if !FrameKind::Kernel.includes_binary(binary) => {
                self.out.intern_string(format!("{KERNEL_FOLDER}{binary}").as_bytes())?
            }
            _ => self.text(source.filename_strindex)?,
        };
        let row = MappingRow {
            memory_start: source.memory_start,
            memory_limit: source.memory_limit,
            file_offset: source.file_offset,
            filename,
            build_id: build_id.map_or(Ok(0), |(_, value)| self.out.intern_string(value.as_bytes()))?,
        };
        let id = self.out.add_mapping(row, known)?;
        self.copies.mappings.insert(location.mapping_index, id);
        Ok(id)
    }
}

/// The earliest timestamp of the samples, for a profile that does not declare a start time.
fn first_timestamp(samples: &[&Sample]) -> Option<i64> {
    /// The start of the year 2000, in Unix nanoseconds. An earlier timestamp is assumed to count from the moment that the sender started,
    /// not from the Unix epoch.
    const CLOCK_MIN: i64 = 946_684_800_000_000_000;
    let timestamps = samples.iter().filter_map(|sample| sample.events.first_unix_nano);
    timestamps.filter_map(|timestamp| i64::try_from(timestamp).ok()).min().filter(|timestamp| *timestamp >= CLOCK_MIN)
}

#[expect(clippy::needless_pass_by_value, reason = "for map_err")]
fn text_of(error: DecodeError) -> String {
    error.to_string()
}
