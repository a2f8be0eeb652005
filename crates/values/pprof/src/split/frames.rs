//! Writes frames: renumbers what the samples of one service use, in order of first use, and leaves out the rest.

use std::collections::BTreeMap;

use flamelake_model::{ProfileId, label_name};
use hashbrown::HashMap;

use super::place::Place;
use super::{NOT_THE_CLIENTS, Split};
use crate::error::DecodeError;
use crate::frame::{
    Frame, Function, Group, Line, Location, Mapping, StringRef, StringTable, UncheckedStrings, ValueType,
};
use crate::id_map::ABSENT;
use crate::normalise::{Normalised, Stub, add_values};
use crate::readable::{may_be_encoded, readable};
use crate::scan::{RawFunction, RawProfile};
use crate::texts::Texts;

/// Labels of a stored series but for those of its sample type, sorted.
type Labels<'a> = BTreeMap<&'a str, &'a str>;

/// Bytes of all readable names of a frame. Names beyond it stay encoded.
const READABLE_BYTES_MAX: usize = 16 << 20;

/// Names and values of labels that a frame has room for from the start.
const OWN_STRINGS: usize = 56;

/// Reused maps from indexes of the profile to those of a frame.
#[derive(Clone, Debug, Default)]
pub(crate) struct FrameWriter {
    /// Of the frame at hand.
    texts: UncheckedStrings,
    strings: Vec<u32>,
    /// Readable forms of encoded names, by the index of those.
    readable: HashMap<i64, StringRef, foldhash::fast::RandomState>,
    readable_bytes: usize,
    /// Two for each: as it is sent, and for locations without functions.
    mappings: Vec<u32>,
    /// Of the named code of each mapping that has been written.
    places: Vec<Option<Place>>,
    functions: Vec<u32>,
    locations: Vec<u32>,
    stacks: Vec<u32>,
    /// Samples by group.
    order: Vec<u32>,
}

/// What frames are written from.
#[derive(Debug)]
pub(crate) struct Source<'a> {
    pub(crate) profile: &'a RawProfile,
    pub(crate) texts: Texts<'a>,
    pub(crate) normalised: &'a Normalised,
}

impl<'a> Source<'a> {
    /// A reference out of range is the empty text.
    fn text(&self, at: i64) -> &'a [u8] {
        let span = usize::try_from(at).ok().and_then(|at| self.profile.strings.get(at));
        span.map_or(&[], |span| self.texts.get(*span))
    }
}

/// How the samples of a service lie.
struct Order {
    /// Where each series starts, and the end.
    starts: Vec<usize>,
    /// Label sets of each series.
    sets: Vec<u32>,
}

/// Which ids some sample of the profile has.
#[derive(Clone, Copy)]
struct Ids {
    spans: bool,
    traces: bool,
}

impl Ids {
    fn of(split: &Split) -> Self {
        Self {
            spans: split.sets.iter().any(|set| set.span != 0),
            traces: split.sets.iter().any(|set| set.trace != [0; 16]),
        }
    }
}

impl FrameWriter {
    /// One frame a service, in order of service names.
    pub(crate) fn frames(
        &mut self,
        source: &Source<'_>,
        split: &Split,
        id: ProfileId,
    ) -> Result<Vec<Frame>, DecodeError> {
        let period = source.profile.period_type;
        let [period_type, period_unit] = [period.kind, period.unit].map(|at| String::from_utf8_lossy(source.text(at)));
        let mut services: BTreeMap<&str, BTreeMap<Labels<'_>, Vec<u32>>> = BTreeMap::new();
        for group in &split.groups {
            let labels = stored_labels(&group.labels, &period_type, &period_unit);
            let service = *labels.get(label_name::SERVICE_NAME).ok_or(DecodeError::NoServiceName)?;
            services.entry(service).or_default().entry(labels).or_default().push(group.number);
        }
        services.iter().map(|(service, series)| self.frame(source, split, service, series, id)).collect()
    }

    fn frame(
        &mut self,
        source: &Source<'_>,
        split: &Split,
        service: &str,
        series: &BTreeMap<Labels<'_>, Vec<u32>>,
        id: ProfileId,
    ) -> Result<Frame, DecodeError> {
        self.reset(source);
        let profile = source.profile;
        let mut frame = empty_frame(id, profile);
        if series_are_all(split, series) {
            reserve(&mut frame, &mut self.texts, source);
        }
        self.texts.push("");
        let mut own = OwnStrings(HashMap::with_capacity_and_hasher(OWN_STRINGS, Default::default()));
        frame.service_name = own.get(&mut self.texts, service);
        let name = series.keys().next().and_then(|labels| labels.get(label_name::NAME));
        frame.name = own.get(&mut self.texts, name.copied().unwrap_or_default());
        frame.period_type = self.value_type(source, profile.period_type.kind, profile.period_type.unit);
        for sample_type in &profile.sample_types {
            let value_type = self.value_type(source, sample_type.kind, sample_type.unit);
            frame.sample_types.push(value_type);
        }
        let Order { starts, sets } = self.order_samples(source.normalised, split, series.values());
        let ids = Ids::of(split);
        for (number, labels) in series.keys().enumerate() {
            let samples_start = frame.sample_stacks.len() as u32;
            let samples = starts[number]..starts[number + 1];
            let stacks_start = frame.stack_locations.len();
            self.samples(source, split, samples, sets[number] > 1, ids, &mut frame)?;
            self.renumber(source, stacks_start, &mut frame)?;
            let labels = labels.iter();
            let labels = labels.map(|(n, v)| (own.get(&mut self.texts, n), own.get(&mut self.texts, v))).collect();
            frame.groups.push(Group { labels, samples_start, samples_end: frame.sample_stacks.len() as u32 });
        }
        drop_empty_ids(&mut frame);
        frame.strings = std::mem::take(&mut self.texts).check();
        Ok(frame)
    }

    fn reset(&mut self, source: &Source<'_>) {
        let (profile, normalised) = (source.profile, source.normalised);
        for (map, len) in [
            (&mut self.strings, profile.strings.len()),
            (&mut self.mappings, 2 * (profile.mappings.len() + 1)),
            (&mut self.functions, profile.functions.len()),
            (&mut self.locations, profile.locations.len() + Stub::COUNT),
            (&mut self.stacks, normalised.stack_ranges.len()),
        ] {
            map.clear();
            map.resize(len, ABSENT);
        }
        self.texts = UncheckedStrings::default();
        self.places.clear();
        self.places.resize(profile.mappings.len(), None);
        self.readable.clear();
        self.readable_bytes = 0;
    }

    /// Fills `order` with the samples of each series, in their order.
    fn order_samples<'a>(
        &mut self,
        normalised: &Normalised,
        split: &Split,
        series: impl Iterator<Item = &'a Vec<u32>> + Clone,
    ) -> Order {
        let most = split.sets.iter().map(|set| set.group as usize + 1).max().unwrap_or(0);
        let mut series_of_group = vec![ABSENT; most];
        for (number, groups) in series.clone().enumerate() {
            groups.iter().for_each(|group| series_of_group[*group as usize] = number as u32);
        }
        let series_of = |set: &u32| series_of_group[split.sets[*set as usize].group as usize];
        let series = series.count();
        let (mut starts, mut sets) = (vec![0; series + 1], vec![0; series]);
        let known = split.sets.iter().map(|set| series_of_group[set.group as usize]);
        known.filter(|at| *at != ABSENT).for_each(|at| sets[at as usize] += 1);
        self.order.clear();
        // As nearly always, one series takes all samples.
        if sets == [split.sets.len() as u32] {
            self.order.extend(0..normalised.sample_count() as u32);
            return Order { starts: vec![0, self.order.len()], sets };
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
        Order { starts, sets }
    }

    /// Writes samples of one series; those with equal stack, span and trace become one. Only where the series has several label sets, with equal ids,
    /// can there be any.
    #[inline(never)]
    fn samples(
        &mut self,
        source: &Source<'_>,
        split: &Split,
        samples: std::ops::Range<usize>,
        has_sets: bool,
        Ids { spans, traces }: Ids,
        frame: &mut Frame,
    ) -> Result<(), DecodeError> {
        let normalised = source.normalised;
        let columns = frame.sample_types.len();
        let mut known: HashMap<(u32, u64, [u8; 16]), usize, foldhash::fast::RandomState> = HashMap::default();
        for at in samples {
            let sample = self.order[at] as usize;
            let (stack, set) = (normalised.sample_stacks[sample], normalised.sample_sets[sample]);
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

    /// Gives the stacks the frame's indexes from position `next` on, and writes each location at its first use.
    #[inline(never)]
    fn renumber(&mut self, source: &Source<'_>, mut next: usize, frame: &mut Frame) -> Result<(), DecodeError> {
        while let Some(new) = translate(&mut frame.stack_locations[next..], &self.locations) {
            next += new;
            self.location(source, frame.stack_locations[next] as usize, frame)?;
        }
        Ok(())
    }

    /// A new stack has the profile's indexes until [`renumber`](Self::renumber).
    fn stack(&mut self, source: &Source<'_>, stack: u32, frame: &mut Frame) -> Result<u32, DecodeError> {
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

    fn location(&mut self, source: &Source<'_>, at: usize, frame: &mut Frame) -> Result<(), DecodeError> {
        if let Some(stub) = Stub::of(at, source.profile.locations.len()) {
            self.locations[at] = self.stub(source, stub, frame);
            return Ok(());
        }
        let raw = &source.profile.locations[at];
        let lines_start = frame.lines.len() as u32;
        for line in raw.lines() {
            let function = source.normalised.line_functions[line];
            // A function that is not there, or says nothing, is none.
            if function == ABSENT || is_empty(source, &source.profile.functions[function as usize]) {
                continue;
            }
            let function = self.function(source, function as usize, frame);
            frame.lines.push(Line { function, line: source.profile.lines[line].line });
        }
        let lines_end = u32::try_from(frame.lines.len()).map_err(|_| DecodeError::TooMany("lines"))?;
        let is_named = lines_end > lines_start;
        let sent_mapping = source.normalised.location_mappings[at] as usize;
        let mapping = self.mapping(source, sent_mapping, is_named, frame);
        // Without a name the address is all there is, and symbols that are uploaded later need it as it was sent.
        let address = if frame.mappings[mapping as usize].has_functions {
            self.places.get(sent_mapping).copied().flatten().map_or(0, |place| place.address(raw.address))
        } else {
            raw.address
        };
        let new = frame.locations.len() as u32;
        frame.locations.push(Location { mapping, address, is_folded: raw.is_folded, lines_start, lines_end });
        self.locations[at] = new;
        Ok(())
    }

    fn stub(&mut self, source: &Source<'_>, stub: Stub, frame: &mut Frame) -> u32 {
        let lines_start = frame.lines.len() as u32;
        let name = match stub {
            Stub::Unknown => None,
            Stub::NoStack => Some("[no stack]"),
            Stub::Truncated => Some("[truncated]"),
        };
        if let Some(name) = name {
            let name = self.texts.push(name);
            frame.lines.push(Line { function: frame.functions.len() as u32, line: 0 });
            frame.functions.push(Function { name, ..Function::default() });
        }
        let mapping = self.mapping(source, source.profile.mappings.len(), true, frame);
        let lines_end = frame.lines.len() as u32;
        frame.locations.push(Location { mapping, lines_start, lines_end, ..Location::default() });
        frame.locations.len() as u32 - 1
    }

    /// `is_named`: for a location with functions. The others take the place of the binary with them, even where the mapping says that it
    /// has functions: symbols that are uploaded later find them by it.
    #[inline(always)]
    fn mapping(&mut self, source: &Source<'_>, at: usize, is_named: bool, frame: &mut Frame) -> u32 {
        let raw = source.profile.mappings.get(at);
        let is_unnamed = !is_named && raw.is_some_and(|raw| raw.has_functions);
        let known = 2 * at + usize::from(is_unnamed);
        if self.mappings[known] != ABSENT {
            return self.mappings[known];
        }
        let mapping = raw.map_or_else(Mapping::default, |raw| {
            let has_functions = raw.has_functions && !is_unnamed;
            let [memory_start, memory_limit, file_offset] = if has_functions {
                self.places[at] = Place::of(raw, source.text(raw.filename), source.text(raw.build_id));
                self.places[at].map_or([0; 3], |place| [place.start, place.limit, raw.file_offset])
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

    fn function(&mut self, source: &Source<'_>, at: usize, frame: &mut Frame) -> u32 {
        if self.functions[at] != ABSENT {
            return self.functions[at];
        }
        let raw = &source.profile.functions[at];
        let (name, system_name) = self.names(source, raw);
        let function =
            Function { name, system_name, filename: self.string(source, raw.filename), start_line: raw.start_line };
        self.functions[at] = frame.functions.len() as u32;
        frame.functions.push(function);
        self.functions[at]
    }

    /// Name and system name. People search and read the first; the linker's form of it stays in the second.
    fn names(&mut self, source: &Source<'_>, raw: &RawFunction) -> (StringRef, StringRef) {
        let (name, system_name) = (self.string(source, raw.name), self.string(source, raw.system_name));
        let (sent, shown) = if name == 0 { (raw.system_name, system_name) } else { (raw.name, name) };
        if shown == 0 {
            return (self.texts.push("[unknown]"), 0);
        }
        if !may_be_encoded(source.text(sent)) {
            return (shown, system_name);
        }
        let known = match self.readable.get(&sent) {
            Some(known) => *known,
            None => {
                let known = self.readable_name(source.text(sent)).unwrap_or(shown);
                self.readable.insert(sent, known);
                known
            }
        };
        let system_name = if system_name == 0 && known != shown { shown } else { system_name };
        (known, system_name)
    }

    /// The number of a name's readable form, if it has one and there is room for it.
    fn readable_name(&mut self, name: &[u8]) -> Option<StringRef> {
        let text = readable(name).filter(|text| self.readable_bytes + text.len() <= READABLE_BYTES_MAX)?;
        self.readable_bytes += text.len();
        Some(self.texts.push(text))
    }

    /// A reference out of range is the empty string (rule 6).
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

/// Replaces indexes up to the first one that the map lacks, and returns its position.
#[inline(always)]
fn translate(indexes: &mut [u32], map: &[u32]) -> Option<usize> {
    // Four at a time, because the compiler does not unroll a loop that can end early.
    let mut done = 0;
    for four in indexes.as_chunks_mut::<4>().0 {
        let known = four.map(|index| map[index as usize]);
        if known.contains(&ABSENT) {
            break;
        }
        *four = known;
        done += 4;
    }
    for (at, index) in (done..).zip(&mut indexes[done..]) {
        match map[*index as usize] {
            ABSENT => return Some(at),
            known => *index = known,
        }
    }
    None
}

/// Does a function say nothing at all?
fn is_empty(source: &Source<'_>, function: &RawFunction) -> bool {
    let is_none = |at: i64| {
        let span = usize::try_from(at).ok().and_then(|at| source.profile.strings.get(at));
        span.is_none_or(|span| span.len == 0)
    };
    is_none(function.name) && is_none(function.system_name) && is_none(function.filename)
}

/// Texts of labels, each once.
struct OwnStrings<'a>(HashMap<&'a str, StringRef, foldhash::fast::RandomState>);

impl<'a> OwnStrings<'a> {
    fn get(&mut self, strings: &mut UncheckedStrings, text: &'a str) -> StringRef {
        if text.is_empty() { 0 } else { *self.0.entry(text).or_insert_with(|| strings.push(text)) }
    }
}

/// What is stored of a group's labels: the server's own replace the client's.
fn stored_labels<'a>(labels: &'a [(String, String)], period_type: &'a str, period_unit: &'a str) -> Labels<'a> {
    let kept = labels.iter().filter(|(name, value)| !value.is_empty() && !NOT_THE_CLIENTS.contains(&name.as_str()));
    let mut stored: Labels<'a> = kept.map(|(name, value)| (name.as_str(), value.as_str())).collect();
    for (name, value) in [
        (label_name::SERVICE_NAME_PRIVATE, stored.get(label_name::SERVICE_NAME).copied().unwrap_or_default()),
        (label_name::PERIOD_TYPE, period_type),
        (label_name::PERIOD_UNIT, period_unit),
    ] {
        if !value.is_empty() {
            stored.insert(name, value);
        }
    }
    stored
}

/// Does one service take all samples, as nearly always?
fn series_are_all(split: &Split, series: &BTreeMap<Labels<'_>, Vec<u32>>) -> bool {
    series.values().map(Vec::len).sum::<usize>() == split.groups.len()
}

/// Room for all that a frame with all samples may hold: growing step by step would copy most of it again.
fn reserve(frame: &mut Frame, texts: &mut UncheckedStrings, source: &Source<'_>) {
    let (profile, normalised) = (source.profile, source.normalised);
    let text = profile.strings.iter().map(|span| span.len as usize).sum::<usize>();
    texts.reserve(profile.strings.len() + OWN_STRINGS, text + 1024);
    frame.functions.reserve(profile.functions.len());
    frame.locations.reserve(profile.locations.len());
    frame.lines.reserve(profile.lines.len());
    let locations = normalised.stack_ranges.iter().map(|(start, end)| (end - start) as usize).sum();
    frame.stack_locations.reserve(locations);
    frame.stack_ends.reserve(normalised.stack_ranges.len());
    frame.sample_stacks.reserve(normalised.sample_stacks.len());
    frame.sample_values.reserve(normalised.sample_values.len());
}

/// Columns of ids that no sample of the service has are left out.
fn drop_empty_ids(frame: &mut Frame) {
    if frame.sample_spans.iter().all(|span| *span == 0) {
        frame.sample_spans = Vec::new();
    }
    if frame.sample_traces.iter().all(|trace| *trace == [0; 16]) {
        frame.sample_traces = Vec::new();
    }
}

fn empty_frame(id: ProfileId, profile: &RawProfile) -> Frame {
    Frame {
        id,
        time_ns: profile.time_nanos,
        duration_ns: profile.duration_nanos,
        period: profile.period,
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
