//! Writes profile frames, the per-service units that are sent to ingesters. Each gets only the symbols that its service's samples use,
//! renumbered in order of first use.

use std::collections::BTreeMap;

use flamelake_model::text_repair::repair_text;
use flamelake_model::{ProfileId, label_name};
use hashbrown::HashMap;

use super::rebase::Rebase;
use super::{GroupLabel, SERVER_LABELS, SamplesGroupedByLabels};
use crate::demangle::{demangle, may_be_mangled};
use crate::error::DecodeError;
use crate::frame::{
    Function, Line, Location, Mapping, ProfileFrame, SameLabelSampleRange, StringRef, StringTable, UncheckedStrings,
    ValueType,
};
use crate::id_map::ABSENT;
use crate::normalise::{NormalisedSamples, StubLocation, add_values};
use crate::scan::{RawFunction, ScannedProfile};
use crate::texts::StringBuffers;

/// The sorted labels of a stored series, except those that derive from its sample type.
type Labels<'a> = Vec<(&'a str, &'a str)>;

/// Maximum total size of the demangled names in one output profile. Further names stay mangled.
const DEMANGLED_BYTES_MAX: usize = 16 << 20;

/// Room is made in advance for this many label names and values.
const LABEL_STRINGS: usize = 56;

/// Splits an input profile into one normalised profile (`ProfileFrame`) per service. It keeps maps from the input's symbol indexes to the
/// output's, and reuses their memory for each output profile.
#[derive(Clone, Debug, Default)]
pub(crate) struct FrameWriter {
    /// The string table of the output profile that is being written.
    texts: UncheckedStrings,
    strings: Vec<u32>,
    /// Caches demangled names by the string index of the mangled name.
    demangled: HashMap<i64, StringRef, foldhash::fast::RandomState>,
    demangled_bytes: usize,
    /// The output indexes of the input profile's mappings. Each input mapping has two entries, because locations without functions refer to
    /// a separate copy of the mapping.
    mappings: Vec<u32>,
    /// For each input mapping, how to move its addresses to a range that is the same in every process. It is set only for mappings whose
    /// locations have functions.
    rebases: Vec<Option<Rebase>>,
    functions: Vec<u32>,
    locations: Vec<u32>,
    /// The inverse of `locations`: for each output location, its index in the input profile. The array has one spare entry at the end,
    /// which [`translate`] may overwrite.
    first_used: Vec<u32>,
    stacks: Vec<u32>,
    /// The indexes of the input samples, sorted by the series in which they are stored.
    order: Vec<u32>,
}

/// The normalised input profile, which is split into one output profile per service.
#[derive(Debug)]
pub(crate) struct Source<'a> {
    pub(crate) profile: &'a ScannedProfile,
    pub(crate) texts: StringBuffers<'a>,
    pub(crate) normalised: &'a NormalisedSamples,
}

impl<'a> Source<'a> {
    /// The string at an index. Empty if the index is out of range.
    fn text(&self, at: i64) -> &'a [u8] {
        let span = usize::try_from(at).ok().and_then(|at| self.profile.strings.get(at));
        span.map_or(&[], |span| self.texts.get(*span))
    }
}

/// Where the samples of each series are in `FrameWriter::order`, which lists the samples of one service sorted by series.
struct SampleOrder {
    /// For each series, the position of its first sample in `FrameWriter::order`. One more entry marks the end of the last series.
    starts: Vec<usize>,
    /// For each series, the number of distinct sets of sample labels that were combined into it.
    sets: Vec<u32>,
}

/// Which optional id columns the output needs. `spans` is true if any sample has a span id, and `traces` if any has a trace id.
#[derive(Clone, Copy)]
struct IdColumns {
    spans: bool,
    traces: bool,
}

impl IdColumns {
    fn of(split: &SamplesGroupedByLabels<'_>) -> Self {
        Self {
            spans: split.sets.iter().any(|set| set.span != 0),
            traces: split.sets.iter().any(|set| set.trace != [0; 16]),
        }
    }
}

impl FrameWriter {
    /// Builds one output profile (`ProfileFrame`) per service, sorted by service name.
    pub(crate) fn frames(
        &mut self,
        source: &Source<'_>,
        split: &SamplesGroupedByLabels<'_>,
        id: ProfileId,
    ) -> Result<Vec<ProfileFrame>, DecodeError> {
        let period = source.profile.period_type;
        let [period_type, period_unit] = [period.kind, period.unit].map(|at| repair_text(source.text(at)));
        let mut services: BTreeMap<&str, BTreeMap<Labels<'_>, Vec<u32>>> = BTreeMap::new();
        for group in &split.groups {
            let labels = stored_labels(&group.labels, &period_type, &period_unit);
            let service = find_value(&labels, label_name::SERVICE_NAME).ok_or(DecodeError::NoServiceName)?;
            services.entry(service).or_default().entry(labels).or_default().push(group.number);
        }
        services.values().map(|series| self.frame(source, split, series, id)).collect()
    }

    fn frame(
        &mut self,
        source: &Source<'_>,
        split: &SamplesGroupedByLabels<'_>,
        series: &BTreeMap<Labels<'_>, Vec<u32>>,
        id: ProfileId,
    ) -> Result<ProfileFrame, DecodeError> {
        self.reset(source);
        let profile = source.profile;
        let mut frame = empty_frame(id, profile);
        if covers_all_groups(split, series) {
            reserve(&mut frame, &mut self.texts, source);
        }
        self.texts.push("");
        let first = series.keys().next().map_or(&[][..], |labels| labels);
        let mut label_strings = LabelStrings::new(&mut self.texts, first);
        frame.service_name = label_strings.find_first_value(label_name::SERVICE_NAME);
        frame.name = label_strings.find_first_value(label_name::NAME);
        frame.period_type = self.value_type(source, profile.period_type.kind, profile.period_type.unit);
        for sample_type in &profile.sample_types {
            let value_type = self.value_type(source, sample_type.kind, sample_type.unit);
            frame.sample_types.push(value_type);
        }
        let SampleOrder { starts, sets } = self.order_samples(source.normalised, split, series.values());
        let ids = IdColumns::of(split);
        for (number, labels) in series.keys().enumerate() {
            let samples_start = frame.sample_stacks.len() as u32;
            let samples = starts[number]..starts[number + 1];
            let stacks_start = frame.stack_locations.len();
            self.samples(source, split, samples, sets[number] > 1, ids, &mut frame)?;
            self.renumber(source, stacks_start, &mut frame)?;
            let labels = label_strings.intern_all(&mut self.texts, labels);
            frame.groups.push(SameLabelSampleRange {
                labels,
                samples_start,
                samples_end: frame.sample_stacks.len() as u32,
            });
        }
        drop_empty_ids(&mut frame);
        frame.strings = std::mem::take(&mut self.texts).check();
        Ok(frame)
    }

    fn reset(&mut self, source: &Source<'_>) {
        let profile = source.profile;
        let normalised = source.normalised;
        for (map, len) in [
            (&mut self.strings, profile.strings.len()),
            (&mut self.mappings, 2 * (profile.mappings.len() + 1)),
            (&mut self.functions, profile.functions.len()),
            (&mut self.locations, profile.locations.len() + StubLocation::COUNT),
            (&mut self.first_used, profile.locations.len() + StubLocation::COUNT + 1),
            (&mut self.stacks, normalised.stack_ranges.len()),
        ] {
            map.clear();
            map.resize(len, ABSENT);
        }
        self.texts = UncheckedStrings::default();
        self.rebases.clear();
        self.rebases.resize(profile.mappings.len(), None);
        self.demangled.clear();
        self.demangled_bytes = 0;
    }

    /// Fills `order` with the samples sorted by series. Within a series, they keep their original order.
    fn order_samples<'a>(
        &mut self,
        normalised: &NormalisedSamples,
        split: &SamplesGroupedByLabels<'_>,
        series: impl Iterator<Item = &'a Vec<u32>> + Clone,
    ) -> SampleOrder {
        let most = split.sets.iter().map(|set| set.group as usize + 1).max().unwrap_or(0);
        let mut series_of_group = vec![ABSENT; most];
        for (number, groups) in series.clone().enumerate() {
            for group in groups {
                series_of_group[*group as usize] = number as u32;
            }
        }
        let series_of = |set: &u32| series_of_group[split.sets[*set as usize].group as usize];
        let series = series.count();
        let mut starts = vec![0; series + 1];
        let mut sets = vec![0; series];
        let known = split.sets.iter().map(|set| series_of_group[set.group as usize]);
        for at in known.filter(|at| *at != ABSENT) {
            sets[at as usize] += 1;
        }
        self.order.clear();
        // Fast path for the usual case that all samples belong to one series.
        if sets == [split.sets.len() as u32] {
            self.order.extend(0..normalised.sample_count() as u32);
            return SampleOrder { starts: vec![0, self.order.len()], sets };
        }
        for at in normalised.sample_sets.iter().map(series_of).filter(|at| *at != ABSENT) {
            starts[at as usize + 1] += 1;
        }
        for at in 1..starts.len() {
            starts[at] += starts[at - 1];
        }
        let mut next = starts.clone();
        self.order.resize(starts.last().copied().unwrap_or(0), 0);
        for (sample, set) in normalised.sample_sets.iter().enumerate() {
            let at = series_of(set);
            if at != ABSENT {
                self.order[next[at as usize]] = sample as u32;
                next[at as usize] += 1;
            }
        }
        SampleOrder { starts, sets }
    }

    /// Writes the samples of one series, and merges those with the same stack, span id and trace id. `has_sets` is true if the series
    /// combines samples that had different labels in the input. Only then can there be samples to merge.
    #[inline(never)]
    fn samples(
        &mut self,
        source: &Source<'_>,
        split: &SamplesGroupedByLabels<'_>,
        samples: std::ops::Range<usize>,
        has_sets: bool,
        IdColumns { spans, traces }: IdColumns,
        frame: &mut ProfileFrame,
    ) -> Result<(), DecodeError> {
        let normalised = source.normalised;
        let columns = frame.sample_types.len();
        let mut known: HashMap<(u32, u64, [u8; 16]), usize, foldhash::fast::RandomState> = HashMap::default();
        known.reserve(if has_sets { samples.len() } else { 0 });
        for at in samples {
            let sample = self.order[at] as usize;
            let stack = normalised.sample_stacks[sample];
            let set = normalised.sample_sets[sample];
            let ids = &split.sets[set as usize];
            let values = &normalised.sample_values[sample * columns..(sample + 1) * columns];
            if has_sets {
                let new = frame.sample_stacks.len();
                let first = *known.entry((stack, ids.span, ids.trace)).or_insert(new);
                if first != new {
                    add_values(&mut frame.sample_values[first * columns..(first + 1) * columns], values);
                    continue;
                }
            }
            let stack = self.stack(source, stack, frame)?;
            frame.sample_stacks.push(stack);
            frame.sample_values.extend_from_slice(values);
            if spans {
                frame.sample_spans.push(ids.span);
            }
            if traces {
                frame.sample_traces.push(ids.trace);
            }
        }
        Ok(())
    }

    /// Translates `stack_locations[start..]` from the location indexes of the input profile to those of the output. Locations that the
    /// output does not have yet are written in order of first use.
    #[inline(never)]
    fn renumber(&mut self, source: &Source<'_>, start: usize, frame: &mut ProfileFrame) -> Result<(), DecodeError> {
        let written = frame.locations.len();
        let used = translate(&mut frame.stack_locations[start..], &mut self.locations, &mut self.first_used, written);
        (written..used).try_for_each(|new| self.location(source, self.first_used[new] as usize, frame))
    }

    /// Returns the output index of a stack, and writes the stack if it is new. A new stack holds the input profile's location indexes until
    /// [`renumber`](Self::renumber) translates them.
    fn stack(&mut self, source: &Source<'_>, stack: u32, frame: &mut ProfileFrame) -> Result<u32, DecodeError> {
        let known = self.stacks[stack as usize];
        if known != ABSENT {
            return Ok(known);
        }
        let (start, end) = source.normalised.stack_ranges[stack as usize];
        let locations = &source.profile.stack_locations[start as usize..end as usize];
        frame.stack_locations.extend_from_slice(locations);
        let end = u32::try_from(frame.stack_locations.len()).map_err(|_| DecodeError::TooMany("stack locations"))?;
        let new = frame.stack_ends.len() as u32;
        frame.stack_ends.push(end);
        self.stacks[stack as usize] = new;
        Ok(new)
    }

    fn location(&mut self, source: &Source<'_>, at: usize, frame: &mut ProfileFrame) -> Result<(), DecodeError> {
        if let Some(stub) = StubLocation::from_index(at, source.profile.locations.len()) {
            self.stub(source, stub, frame);
            return Ok(());
        }
        let raw = &source.profile.locations[at];
        let lines_start = frame.lines.len() as u32;
        for line in raw.lines() {
            let function = source.normalised.line_functions[line];
            // Skip the line if its function is unknown or empty.
            let Some(&written) = self.functions.get(function as usize) else { continue };
            let written =
                if written == ABSENT { self.function(source, function as usize, frame) } else { Some(written) };
            let Some(function) = written else { continue };
            frame.lines.push(Line { function, line: source.profile.lines[line].line });
        }
        let lines_end = u32::try_from(frame.lines.len()).map_err(|_| DecodeError::TooMany("lines"))?;
        let is_named = lines_end > lines_start;
        let sent_mapping = source.normalised.location_mappings[at] as usize;
        let mapping = self.mapping(source, sent_mapping, is_named, frame);
        // Move a location to a process-independent address only if it has function names. The others need their original address, so that
        // debug information that is uploaded later can resolve them.
        let address = if frame.mappings[mapping as usize].has_functions {
            self.rebases.get(sent_mapping).copied().flatten().map_or(0, |rebase| rebase.address(raw.address))
        } else {
            raw.address
        };
        frame.locations.push(Location { mapping, address, is_folded: raw.is_folded, lines_start, lines_end });
        Ok(())
    }

    fn stub(&mut self, source: &Source<'_>, stub: StubLocation, frame: &mut ProfileFrame) {
        let lines_start = frame.lines.len() as u32;
        let name = match stub {
            StubLocation::Unknown => None,
            StubLocation::NoStack => Some("[no stack]"),
            StubLocation::Truncated => Some("[truncated]"),
        };
        if let Some(name) = name {
            let name = self.texts.push(name);
            frame.lines.push(Line { function: frame.functions.len() as u32, line: 0 });
            frame.functions.push(Function { name, ..Function::default() });
        }
        let mapping = self.mapping(source, source.profile.mappings.len(), true, frame);
        let lines_end = frame.lines.len() as u32;
        frame.locations.push(Location { mapping, lines_start, lines_end, ..Location::default() });
    }

    /// Returns the output index of the mapping for a location. `is_named` is true if the location has functions.
    ///
    /// Locations without functions get a separate copy of the mapping. The copy has the original address range, and `has_functions` is
    /// false even if the client set it. Debug information that is uploaded later needs this copy to resolve those locations.
    #[inline(always)]
    fn mapping(&mut self, source: &Source<'_>, at: usize, is_named: bool, frame: &mut ProfileFrame) -> u32 {
        let raw = source.profile.mappings.get(at);
        let is_unnamed = !is_named && raw.is_some_and(|raw| raw.has_functions);
        let known = 2 * at + usize::from(is_unnamed);
        if self.mappings[known] != ABSENT {
            return self.mappings[known];
        }
        let mapping = raw.map_or_else(Mapping::default, |raw| {
            let has_functions = raw.has_functions && !is_unnamed;
            let [memory_start, memory_limit, file_offset] = if has_functions {
                self.rebases[at] = Rebase::for_mapping(raw, source.text(raw.filename), source.text(raw.build_id));
                self.rebases[at].map_or([0; 3], |rebase| [rebase.start, rebase.limit, raw.file_offset])
            } else {
                [raw.memory_start, raw.memory_limit, raw.file_offset]
            };
            Mapping {
                memory_start,
                memory_limit,
                file_offset,
                filename: self.string(source, raw.filename),
                build_id: self.string(source, raw.build_id),
                has_functions,
                has_filenames: raw.has_filenames && !is_unnamed,
                has_line_numbers: raw.has_line_numbers && !is_unnamed,
                has_inline_frames: raw.has_inline_frames && !is_unnamed,
            }
        });
        self.mappings[known] = frame.mappings.len() as u32;
        frame.mappings.push(mapping);
        self.mappings[known]
    }

    /// Writes a function and returns its output index. `None` if it has no name, system name or file name.
    #[inline(always)]
    fn function(&mut self, source: &Source<'_>, at: usize, frame: &mut ProfileFrame) -> Option<u32> {
        let raw = &source.profile.functions[at];
        let (name, system_name) = self.names(source, raw)?;
        let function =
            Function { name, system_name, filename: self.string(source, raw.filename), start_line: raw.start_line };
        let index = frame.functions.len() as u32;
        self.functions[at] = index;
        frame.functions.push(function);
        Some(index)
    }

    /// Returns a function's name and system name. The name is demangled for searching and display, and the system name keeps the mangled
    /// form. `None` if the function has not even a file name.
    fn names(&mut self, source: &Source<'_>, raw: &RawFunction) -> Option<(StringRef, StringRef)> {
        let name = self.string(source, raw.name);
        let system_name = if raw.system_name == raw.name { name } else { self.string(source, raw.system_name) };
        let (sent, shown) = if name == 0 { (raw.system_name, system_name) } else { (raw.name, name) };
        if shown == 0 {
            return (!source.text(raw.filename).is_empty()).then(|| (self.texts.push("[unknown]"), 0));
        }
        if !may_be_mangled(source.text(sent)) {
            return Some((shown, system_name));
        }
        let known = match self.demangled.get(&sent) {
            Some(known) => *known,
            None => {
                let known = self.add_demangled(source.text(sent)).unwrap_or(shown);
                self.demangled.insert(sent, known);
                known
            }
        };
        let system_name = if system_name == 0 && known != shown { shown } else { system_name };
        Some((known, system_name))
    }

    /// Adds the demangled form of a name to the output and returns its string index. `None` if the name is not mangled, or if the size
    /// limit for demangled names has been reached.
    fn add_demangled(&mut self, name: &[u8]) -> Option<StringRef> {
        let text = demangle(name).filter(|text| self.demangled_bytes + text.len() <= DEMANGLED_BYTES_MAX)?;
        self.demangled_bytes += text.len();
        Some(self.texts.push(text))
    }

    /// Returns the output index for a string index of the input profile. An index that is out of range becomes the empty string.
    #[inline(always)]
    fn string(&mut self, source: &Source<'_>, at: i64) -> StringRef {
        let Some((at, span)) = usize::try_from(at).ok().and_then(|at| Some((at, source.profile.strings.get(at)?)))
        else {
            return 0;
        };
        if self.strings[at] == ABSENT {
            self.strings[at] = if span.len == 0 { 0 } else { self.texts.push(source.texts.get(*span)) };
        }
        self.strings[at]
    }

    fn value_type(&mut self, source: &Source<'_>, kind: i64, unit: i64) -> ValueType {
        ValueType { kind: self.string(source, kind), unit: self.string(source, unit) }
    }
}

/// Translates indexes in place through `map`. An index that is not in `map` yet gets the next free
/// number, starting at `used`, and is recorded in `inverse`. Returns the next free number.
#[inline(never)]
fn translate(indexes: &mut [u32], map: &mut [u32], inverse: &mut [u32], mut used: usize) -> usize {
    // The loop has no branches, because the CPU cannot predict whether an index is new.
    for index in indexes {
        let known = &mut map[*index as usize];
        let is_new = *known == ABSENT;
        inverse[used] = *index;
        // Assign `used` to the entry only if it has no number yet. `min` does that without a branch, because assigned numbers are below
        // `used` and `ABSENT` is above it.
        *known = (*known).min(used as u32);
        *index = *known;
        used += usize::from(is_new);
    }
    used
}

/// Interns the label names and values of the output profile that is being written. A label that all series have gets the same strings in
/// all of them.
struct LabelStrings<'a> {
    /// The labels of the first series, and their strings. The other series share most of them, so these need no hashing.
    first: &'a [(&'a str, &'a str)],
    first_interned: Vec<(StringRef, StringRef)>,
    known: HashMap<&'a str, StringRef, foldhash::fast::RandomState>,
}

impl<'a> LabelStrings<'a> {
    fn new(strings: &mut UncheckedStrings, first: &'a [(&'a str, &'a str)]) -> Self {
        let first_interned = first.iter().map(|(name, value)| (strings.push(name), strings.push(value))).collect();
        Self { first, first_interned, known: HashMap::default() }
    }

    /// Returns the string of a label's value in the first series.
    fn find_first_value(&self, name: &str) -> StringRef {
        self.first.iter().position(|(known, _)| *known == name).map_or(0, |at| self.first_interned[at].1)
    }

    fn intern_all(
        &mut self,
        strings: &mut UncheckedStrings,
        labels: &[(&'a str, &'a str)],
    ) -> Vec<(StringRef, StringRef)> {
        let intern = |(at, &(name, value)): (usize, &(&'a str, &'a str))| {
            // Most labels are borrowed from the push, and are at the same place in each series.
            let is_same = |first: &(&str, &str)| std::ptr::eq(first.0, name) && std::ptr::eq(first.1, value);
            if self.first.get(at).is_some_and(is_same) {
                return self.first_interned[at];
            }
            match self.first.binary_search_by_key(&name, |(known, _)| known) {
                Ok(at) if self.first[at].1 == value => self.first_interned[at],
                Ok(at) => (self.first_interned[at].0, self.get(strings, value)),
                Err(_) => (self.get(strings, name), self.get(strings, value)),
            }
        };
        labels.iter().enumerate().map(intern).collect()
    }

    fn get(&mut self, strings: &mut UncheckedStrings, text: &'a str) -> StringRef {
        if text.is_empty() { 0 } else { *self.known.entry(text).or_insert_with(|| strings.push(text)) }
    }
}

/// Returns the labels to store for a group of samples. Labels with empty values are dropped. Labels that the server sets replace any client
/// labels of the same name.
fn stored_labels<'a>(labels: &'a [GroupLabel<'_>], period_type: &'a str, period_unit: &'a str) -> Labels<'a> {
    let mut stored = Labels::with_capacity(labels.len() + 3);
    let is_of_server = |name: &str| name.starts_with("__") && SERVER_LABELS.contains(&name);
    for (name, value) in labels.iter().filter(|(name, _)| !is_of_server(name)) {
        insert_label(&mut stored, name, value);
    }
    let service = find_value(&stored, label_name::SERVICE_NAME).unwrap_or_default();
    insert_label(&mut stored, label_name::SERVICE_NAME_COPY_LABEL, service);
    insert_label(&mut stored, label_name::PERIOD_TYPE, period_type);
    insert_label(&mut stored, label_name::PERIOD_UNIT, period_unit);
    stored
}

/// Sets a label unless its value is empty. Labels that come in the order of their names need no search.
fn insert_label<'a>(labels: &mut Labels<'a>, name: &'a str, value: &'a str) {
    let is_last = labels.last().is_none_or(|(last, _)| *last < name);
    let found = if is_last { Err(labels.len()) } else { labels.binary_search_by_key(&name, |(known, _)| known) };
    match found {
        _ if value.is_empty() => {}
        Ok(at) => labels[at].1 = value,
        Err(at) => labels.insert(at, (name, value)),
    }
}

fn find_value<'a>(labels: &Labels<'a>, name: &str) -> Option<&'a str> {
    labels.iter().find(|(known, _)| *known == name).map(|(_, value)| *value)
}

/// Whether these series include all samples of the profile. That is usual, because most profiles have only one service.
fn covers_all_groups(split: &SamplesGroupedByLabels<'_>, series: &BTreeMap<Labels<'_>, Vec<u32>>) -> bool {
    series.values().map(Vec::len).sum::<usize>() == split.groups.len()
}

/// Reserves capacity in the output for all samples of the profile. Growing incrementally would copy most of the data again.
fn reserve(frame: &mut ProfileFrame, texts: &mut UncheckedStrings, source: &Source<'_>) {
    let profile = source.profile;
    let normalised = source.normalised;
    let text = profile.strings.iter().map(|span| span.len as usize).sum::<usize>();
    texts.reserve(profile.strings.len() + LABEL_STRINGS, text + 1024);
    frame.mappings.reserve(profile.mappings.len());
    frame.functions.reserve(profile.functions.len());
    frame.locations.reserve(profile.locations.len());
    frame.lines.reserve(profile.lines.len());
    let locations = normalised.stack_ranges.iter().map(|(start, end)| (end - start) as usize).sum();
    frame.stack_locations.reserve(locations);
    frame.stack_ends.reserve(normalised.stack_ranges.len());
    frame.sample_stacks.reserve(normalised.sample_stacks.len());
    frame.sample_values.reserve(normalised.sample_values.len());
}

/// Drops the span or trace column if no sample of this service has such an id.
fn drop_empty_ids(frame: &mut ProfileFrame) {
    if frame.sample_spans.iter().all(|span| *span == 0) {
        frame.sample_spans = Vec::new();
    }
    if frame.sample_traces.iter().all(|trace| *trace == [0; 16]) {
        frame.sample_traces = Vec::new();
    }
}

fn empty_frame(id: ProfileId, profile: &ScannedProfile) -> ProfileFrame {
    ProfileFrame {
        id,
        time_ns: profile.time_nanos,
        duration_ns: profile.duration_nanos,
        period: profile.period,
        received_bytes: 0,
        strings: StringTable::default(),
        service_name: 0,
        name: 0,
        period_type: ValueType::default(),
        sample_types: Vec::new(),
        mappings: Vec::new(),
        functions: Vec::new(),
        locations: Vec::new(),
        lines: Vec::new(),
        stack_locations: Vec::new(),
        stack_ends: Vec::new(),
        groups: Vec::new(),
        sample_stacks: Vec::new(),
        sample_values: Vec::new(),
        sample_spans: Vec::new(),
        sample_traces: Vec::new(),
    }
}

#[cfg(test)]
mod tests {
    use proptest::collection::vec;
    use proptest::prelude::*;

    use super::*;

    proptest! {
        #[test]
        fn indexes_are_numbered_in_order_of_first_use(series in vec(vec(0..8_u32, 0..20), 0..4)) {
            let mut map = [ABSENT; 8];
            let mut inverse = [ABSENT; 9];
            let mut seen = Vec::new();
            for sent in series {
                let mut translated = sent.clone();
                let used = translate(&mut translated, &mut map, &mut inverse, seen.len());
                for (sent, translated) in sent.into_iter().zip(translated) {
                    if !seen.contains(&sent) {
                        seen.push(sent);
                    }
                    prop_assert_eq!(seen[translated as usize], sent);
                }
                prop_assert_eq!(&inverse[..used], &seen[..]);
            }
        }
    }
}
