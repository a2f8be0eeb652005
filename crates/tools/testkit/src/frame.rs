//! Builds valid profile frames from folded stacks, without going through pprof.

use std::collections::{BTreeMap, HashMap};

use flamelake_model::{ProfileId, label_name};
use flamelake_pprof::frame::{
    Function, Line, Location, Mapping, ProfileFrame, SameLabelSampleRange, StringTable, ValueType,
};

/// Builds a profile frame, the server's internal encoding of one profile, for one service. Each call of
/// [`start_series`](Self::start_series) starts a new group of samples with its own labels.
#[derive(Clone, Debug)]
pub struct ProfileFrameBuilder {
    service: String,
    name: String,
    id: ProfileId,
    time_ns: i64,
    duration_ns: i64,
    period: i64,
    types: Vec<(String, String)>,
    period_type: (String, String),
    groups: Vec<GroupSpec>,
}

#[derive(Clone, Debug, Default)]
struct GroupSpec {
    labels: BTreeMap<String, String>,
    samples: Vec<Sample>,
}

#[derive(Clone, Debug)]
struct Sample {
    stack: Vec<String>,
    values: Vec<i64>,
    span: u64,
    trace: [u8; 16],
}

impl ProfileFrameBuilder {
    /// Starts a profile of `service` whose label `__name__` is `profile_name`. Its only sample type and its period type are
    /// `cpu:nanoseconds`, and its id and time are zero.
    pub fn new(service: &str, profile_name: &str) -> Self {
        let own = |(a, b): (&str, &str)| (a.to_owned(), b.to_owned());
        Self {
            service: service.to_owned(),
            name: profile_name.to_owned(),
            id: ProfileId([0; 16]),
            time_ns: 0,
            duration_ns: 0,
            period: 1,
            types: vec![own(("cpu", "nanoseconds"))],
            period_type: own(("cpu", "nanoseconds")),
            groups: Vec::new(),
        }
    }

    /// Starts a `process_cpu` profile of `service`.
    pub fn cpu(service: &str) -> Self {
        Self::new(service, "process_cpu")
    }

    /// Sets the profile id. To derive it from a number, use [`id_from_number`](Self::id_from_number).
    pub fn profile_id(mut self, id: [u8; 16]) -> Self {
        self.id = ProfileId(id);
        self
    }

    /// Sets the profile id to the big-endian bytes of `number`.
    pub fn id_from_number(self, number: u128) -> Self {
        self.profile_id(number.to_be_bytes())
    }

    /// Sets the time at which the profile was taken, in Unix nanoseconds.
    pub fn time_ns(mut self, time_ns: i64) -> Self {
        self.time_ns = time_ns;
        self
    }

    /// Sets the length of time that the profile covers, in nanoseconds.
    pub fn duration_ns(mut self, duration_ns: i64) -> Self {
        self.duration_ns = duration_ns;
        self
    }

    /// Sets the sample types as (type, unit), one per value column.
    pub fn sample_types(mut self, types: &[(&str, &str)]) -> Self {
        self.types = types.iter().map(|(t, u)| ((*t).to_owned(), (*u).to_owned())).collect();
        self
    }

    /// Sets the type, unit and value of the period. Pass empty strings for a profile without a period type.
    pub fn period(mut self, period_type: &str, unit: &str, period: i64) -> Self {
        self.period_type = (period_type.to_owned(), unit.to_owned());
        self.period = period;
        self
    }

    /// Starts a new group of samples, which form one series with these labels. The labels for the service, the profile name and the period
    /// are added automatically.
    pub fn start_series(mut self, labels: &[(&str, &str)]) -> Self {
        let labels = labels.iter().map(|(n, v)| ((*n).to_owned(), (*v).to_owned())).collect();
        self.groups.push(GroupSpec { labels, samples: Vec::new() });
        self
    }

    /// Adds a sample to the current group. If no group was started, it starts one without extra labels. `stack` starts at the root, with
    /// `;` between frames.
    pub fn add_sample(self, stack: &str, values: &[i64]) -> Self {
        self.add_sample_with_span(stack, values, 0, [0; 16])
    }

    /// Like [`add_sample`](Self::add_sample), with a span id and a trace id.
    pub fn add_sample_with_span(mut self, stack: &str, values: &[i64], span_id: u64, trace_id: [u8; 16]) -> Self {
        if self.groups.is_empty() {
            self.groups.push(GroupSpec::default());
        }
        let stack = stack.split(';').filter(|f| !f.is_empty()).rev().map(str::to_owned).collect();
        let group = self.groups.last_mut().expect("pushed above");
        group.samples.push(Sample { stack, values: values.to_vec(), span: span_id, trace: trace_id });
        self
    }

    /// Adds folded stacks to the current group, one `stack value…` per line.
    ///
    /// # Panics
    /// If a line does not end in one number per value column.
    pub fn folded_stacks(mut self, text: &str) -> Self {
        for line in text.lines().map(str::trim).filter(|line| !line.is_empty()) {
            let mut parts: Vec<&str> = line.rsplitn(self.types.len() + 1, ' ').collect();
            let stack = parts.pop().expect("rsplitn gives at least one part");
            let values: Vec<i64> = parts.iter().rev().map(|v| v.parse().expect("folded line ends in values")).collect();
            self = self.add_sample(stack, &values);
        }
        self
    }

    /// Builds the encoded profile (the frame). Groups of samples are sorted by their labels, and groups with equal labels are merged.
    /// Within a group, equal samples are summed, and samples whose values are all zero are dropped.
    ///
    /// # Panics
    /// If a sample does not have one value per sample type.
    pub fn build(self) -> ProfileFrame {
        Assembler::default().assemble(self)
    }
}

/// Stack, span id and trace id. Samples of a group with the same key are summed.
type SampleKey = (u32, u64, [u8; 16]);

#[derive(Default)]
struct Assembler {
    strings: StringTable,
    string_ids: HashMap<String, u32>,
    functions: Vec<Function>,
    function_ids: HashMap<String, u32>,
    stacks: HashMap<Vec<u32>, u32>,
    stack_locations: Vec<u32>,
    stack_ends: Vec<u32>,
}

impl Assembler {
    fn assemble(mut self, spec: ProfileFrameBuilder) -> ProfileFrame {
        self.string("");
        let mut merged: BTreeMap<BTreeMap<String, String>, BTreeMap<SampleKey, Vec<i64>>> = BTreeMap::new();
        for group in &spec.groups {
            let samples = merged.entry(full_labels(&spec, &group.labels)).or_default();
            for sample in &group.samples {
                assert_eq!(sample.values.len(), spec.types.len(), "a sample must have one value per sample type");
                let key = (self.stack(&sample.stack), sample.span, sample.trace);
                let sums = samples.entry(key).or_insert_with(|| vec![0; spec.types.len()]);
                for (sum, value) in sums.iter_mut().zip(&sample.values) {
                    *sum += value;
                }
            }
        }
        let mut groups = Vec::new();
        let mut stacks = Vec::new();
        let mut values = Vec::new();
        let mut spans = Vec::new();
        let mut traces = Vec::new();
        for (labels, samples) in merged {
            let samples_start = stacks.len() as u32;
            for ((stack, span, trace), sums) in samples.into_iter().filter(|(_, sums)| sums.iter().any(|v| *v != 0)) {
                stacks.push(stack);
                values.extend(sums);
                spans.push(span);
                traces.push(trace);
            }
            let labels = labels.iter().map(|(n, v)| (self.string(n), self.string(v))).collect();
            groups.push(SameLabelSampleRange { labels, samples_start, samples_end: stacks.len() as u32 });
        }
        if spans.iter().all(|span| *span == 0) {
            spans.clear();
        }
        if traces.iter().all(|trace| *trace == [0; 16]) {
            traces.clear();
        }
        let service_name = self.string(&spec.service);
        let name = self.string(&spec.name);
        let period_type = self.value_type(&spec.period_type);
        let sample_types = spec.types.iter().map(|t| self.value_type(t)).collect();
        let lines: Vec<Line> = (0..self.functions.len() as u32).map(|function| Line { function, line: 1 }).collect();
        let locations = (0..lines.len() as u32)
            .map(|at| Location { mapping: 0, address: 0, is_folded: false, lines_start: at, lines_end: at + 1 })
            .collect();
        ProfileFrame {
            id: spec.id,
            time_ns: spec.time_ns,
            duration_ns: spec.duration_ns,
            period: spec.period,
            received_bytes: 0,
            strings: self.strings,
            service_name,
            name,
            period_type,
            sample_types,
            mappings: vec![Mapping { has_functions: true, ..Mapping::default() }],
            functions: self.functions,
            locations,
            lines,
            stack_locations: self.stack_locations,
            stack_ends: self.stack_ends,
            groups,
            sample_stacks: stacks,
            sample_values: values,
            sample_spans: spans,
            sample_traces: traces,
        }
    }

    fn string(&mut self, text: &str) -> u32 {
        if let Some(id) = self.string_ids.get(text) {
            return *id;
        }
        let id = self.strings.push(text);
        self.string_ids.insert(text.to_owned(), id);
        id
    }

    fn value_type(&mut self, (kind, unit): &(String, String)) -> ValueType {
        ValueType { kind: self.string(kind), unit: self.string(unit) }
    }

    /// Returns the id of the location for the function `name`, adding the function if it is new. Each function name has exactly one
    /// location.
    fn location(&mut self, name: &str) -> u32 {
        if let Some(id) = self.function_ids.get(name) {
            return *id;
        }
        let id = self.functions.len() as u32;
        let text = self.string(name);
        let filename = self.string("main.go");
        self.functions.push(Function { name: text, system_name: text, filename, start_line: 0 });
        self.function_ids.insert(name.to_owned(), id);
        id
    }

    fn stack(&mut self, leaf_first: &[String]) -> u32 {
        let locations: Vec<u32> = leaf_first.iter().map(|name| self.location(name)).collect();
        if let Some(id) = self.stacks.get(&locations) {
            return *id;
        }
        let id = self.stack_ends.len() as u32;
        self.stack_locations.extend_from_slice(&locations);
        self.stack_ends.push(self.stack_locations.len() as u32);
        self.stacks.insert(locations, id);
        id
    }
}

fn full_labels(spec: &ProfileFrameBuilder, own: &BTreeMap<String, String>) -> BTreeMap<String, String> {
    let mut labels = own.clone();
    for (name, value) in [
        (label_name::NAME, &spec.name),
        (label_name::SERVICE_NAME, &spec.service),
        (label_name::SERVICE_NAME_COPY_LABEL, &spec.service),
        (label_name::PERIOD_TYPE, &spec.period_type.0),
        (label_name::PERIOD_UNIT, &spec.period_type.1),
    ] {
        if !value.is_empty() {
            labels.insert(name.to_owned(), value.clone());
        }
    }
    labels
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn equal_stacks_of_a_group_are_summed() {
        let frame = ProfileFrameBuilder::cpu("s")
            .start_series(&[("pod", "b")])
            .folded_stacks("a;b 1\na;b 2\na 3")
            .start_series(&[("pod", "a")])
            .folded_stacks("a;b 4")
            .build();
        assert_eq!(frame.groups.len(), 2);
        let pod = |group: &SameLabelSampleRange| {
            let (_, value) = group.labels.iter().find(|(n, _)| frame.strings.get(*n) == "pod").unwrap();
            frame.strings.get(*value).to_owned()
        };
        assert_eq!(frame.groups.iter().map(pod).collect::<Vec<_>>(), ["a", "b"]);
        assert_eq!(frame.sample_values, [4, 3, 3]);
        assert_eq!(frame.stack_ends.len(), 2);
        assert!(frame.sample_spans.is_empty());
    }
}
