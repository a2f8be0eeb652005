//! Builds pprof messages from folded stacks, so that a test can state what it pushes in one line.
//!
//! A stack starts at the root, with `;` between frames. A frame has one of these forms:
//! - `name`: a function.
//! - `name:12`: a function with a line number.
//! - `outer > inner`: one location in which `inner` is inlined into `outer`.
//! - `@0x1f`: a location with an address and no symbols.
//! - `name@0x1f`: a function with an address.

use std::collections::HashMap;
use std::io::Write;

use crate::wire;

#[derive(Clone, Debug, PartialEq, Eq)]
enum SampleLabel {
    Text(String, String),
    Number(String, i64),
}

/// The labels of a sample, which the closure passed to [`ProfileBuilder::add_sample_with_labels`] fills in.
#[derive(Clone, Debug, Default)]
pub struct SampleLabelsBuilder {
    labels: Vec<SampleLabel>,
}

impl SampleLabelsBuilder {
    /// Adds a string label.
    pub fn label(&mut self, key: &str, value: &str) -> &mut Self {
        self.labels.push(SampleLabel::Text(key.to_owned(), value.to_owned()));
        self
    }

    /// Adds a numeric label. The server drops such labels at ingestion, but they count towards its limits.
    pub fn numeric_label(&mut self, key: &str, value: i64) -> &mut Self {
        self.labels.push(SampleLabel::Number(key.to_owned(), value));
        self
    }

    /// Adds the label `span_id`: the little-endian bytes of `span_id` as 16 hex characters (docs/compatibility/ingest.md#sample-labels).
    pub fn span_id_label(&mut self, span_id: u64) -> &mut Self {
        let text = hex::encode(span_id.to_le_bytes());
        self.label("span_id", &text)
    }

    /// Adds the label `trace_id`, as 32 hex characters.
    pub fn trace_id_label(&mut self, trace_id: [u8; 16]) -> &mut Self {
        let text = hex::encode(trace_id);
        self.label("trace_id", &text)
    }
}

/// Builds one pprof message. As in the output of real profilers, its samples share strings, functions and locations.
#[derive(Clone, Debug)]
pub struct ProfileBuilder {
    strings: Vec<String>,
    string_ids: HashMap<String, u64>,
    sample_types: Vec<(u64, u64)>,
    period_type: Option<(u64, u64)>,
    period: i64,
    time_ns: i64,
    duration_ns: i64,
    default_sample_type: u64,
    functions: HashMap<(u64, u64), u64>,
    function_bytes: Vec<u8>,
    /// The ids of the locations in the current mapping, by frame.
    locations: HashMap<String, u64>,
    location_count: u64,
    location_bytes: Vec<u8>,
    mapping_bytes: Vec<u8>,
    mappings: u64,
    file: u64,
    sample_bytes: Vec<u8>,
    tail: Vec<u8>,
}

impl Default for ProfileBuilder {
    fn default() -> Self {
        Self::cpu()
    }
}

impl ProfileBuilder {
    /// Starts a profile with these sample types, each as (type, unit). It has no period, time or mapping yet.
    pub fn new(sample_types: &[(&str, &str)]) -> Self {
        let mut builder = Self {
            strings: Vec::new(),
            string_ids: HashMap::new(),
            sample_types: Vec::new(),
            period_type: None,
            period: 0,
            time_ns: 0,
            duration_ns: 0,
            default_sample_type: 0,
            functions: HashMap::new(),
            function_bytes: Vec::new(),
            locations: HashMap::new(),
            location_count: 0,
            location_bytes: Vec::new(),
            mapping_bytes: Vec::new(),
            mappings: 0,
            file: 0,
            sample_bytes: Vec::new(),
            tail: Vec::new(),
        };
        builder.string("");
        builder.file = builder.string("main.go");
        builder.sample_types = sample_types.iter().map(|(t, u)| (builder.string(t), builder.string(u))).collect();
        builder
    }

    /// Starts a CPU profile like Go's, with the single sample type `cpu:nanoseconds` and a period of 10 ms.
    pub fn cpu() -> Self {
        Self::new(&[("cpu", "nanoseconds")]).period("cpu", "nanoseconds", 10_000_000)
    }

    /// Starts a heap profile like Go's, with its four sample types and the period type `space:bytes`.
    pub fn heap() -> Self {
        Self::new(&[
            ("alloc_objects", "count"),
            ("alloc_space", "bytes"),
            ("inuse_objects", "count"),
            ("inuse_space", "bytes"),
        ])
        .period("space", "bytes", 524_288)
    }

    /// Sets the type, unit and value of the period.
    pub fn period(mut self, period_type: &str, unit: &str, period: i64) -> Self {
        self.period_type = Some((self.string(period_type), self.string(unit)));
        self.period = period;
        self
    }

    /// Sets `time_nanos`. 0 omits the field.
    pub fn time_ns(mut self, time_ns: i64) -> Self {
        self.time_ns = time_ns;
        self
    }

    /// Sets `duration_nanos`. 0 omits the field.
    pub fn duration_ns(mut self, duration_ns: i64) -> Self {
        self.duration_ns = duration_ns;
        self
    }

    /// Sets `default_sample_type` to the name of a sample type.
    pub fn default_sample_type(mut self, sample_type: &str) -> Self {
        self.default_sample_type = self.string(sample_type);
        self
    }

    /// Sets the source file of the functions that are added from now on. The default is `main.go`.
    pub fn source_file(mut self, name: &str) -> Self {
        self.file = self.string(name);
        self
    }

    /// Adds a mapping (a loaded binary). Locations that are added from now on belong to it. If this is never called, the profile gets one
    /// mapping that has no file name and is marked as symbolised.
    pub fn add_binary_mapping(
        mut self,
        file: &str,
        build_id: &str,
        memory_start: u64,
        memory_limit: u64,
        has_functions: bool,
    ) -> Self {
        let file = self.string(file);
        let build_id = self.string(build_id);
        self.push_mapping(file, build_id, memory_start, memory_limit, has_functions);
        self
    }

    /// Adds a sample with one value per sample type. The [module documentation](self) describes the syntax of `stack`.
    pub fn add_sample(self, stack: &str, values: &[i64]) -> Self {
        self.add_sample_with_labels(stack, values, |_| {})
    }

    /// Adds a sample with labels, for example `.add_sample_with_labels("main;a", &[1], |s| { s.label("k", "v").span(7); })`.
    pub fn add_sample_with_labels(
        mut self,
        stack: &str,
        values: &[i64],
        add_labels: impl FnOnce(&mut SampleLabelsBuilder),
    ) -> Self {
        let mut more = SampleLabelsBuilder::default();
        add_labels(&mut more);
        let frames: Vec<&str> = if stack.is_empty() { Vec::new() } else { stack.split(';').rev().collect() };
        let locations: Vec<u64> = frames.into_iter().map(|frame| self.location(frame)).collect();
        let mut message = wire::packed_varints_field(1, locations);
        message.extend(wire::packed_varints_field(2, values.iter().map(|v| *v as u64)));
        for label in more.labels {
            let label = match label {
                SampleLabel::Text(k, v) => {
                    [wire::varint_field(1, self.string(&k) as i64), wire::varint_field(2, self.string(&v) as i64)]
                        .concat()
                }
                SampleLabel::Number(k, v) => {
                    [wire::varint_field(1, self.string(&k) as i64), wire::varint_field(3, v)].concat()
                }
            };
            message.extend(wire::bytes_field(3, label));
        }
        self.sample_bytes.extend(wire::bytes_field(2, message));
        self
    }

    /// Adds folded stacks, one `stack value…` per line. Empty lines are ignored.
    ///
    /// # Panics
    /// If a value is not a number.
    pub fn folded_stacks(mut self, text: &str) -> Self {
        for line in text.lines().map(str::trim).filter(|line| !line.is_empty()) {
            let columns = self.sample_types.len().max(1);
            let mut parts: Vec<&str> = line.rsplitn(columns + 1, ' ').collect();
            let stack = parts.pop().expect("rsplitn gives at least one part");
            let values: Vec<i64> = parts.iter().rev().map(|v| v.parse().expect("folded line ends in values")).collect();
            self = self.add_sample(stack, &values);
        }
        self
    }

    /// Appends raw bytes to the encoded message. Use this to override a field, since the last occurrence wins, or to corrupt the message.
    pub fn append_raw_bytes(mut self, bytes: &[u8]) -> Self {
        self.tail.extend_from_slice(bytes);
        self
    }

    /// Adds a string that nothing refers to, for example to test language detection.
    pub fn with_unused_string(mut self, text: &str) -> Self {
        self.string(text);
        self
    }

    /// Encodes the message without compression.
    pub fn encode_uncompressed(mut self) -> Vec<u8> {
        if self.mappings == 0 {
            self.push_mapping(0, 0, 0, 0, true);
        }
        let mut out = Vec::new();
        for (kind, unit) in &self.sample_types {
            out.extend(wire::bytes_field(
                1,
                [wire::varint_field(1, *kind as i64), wire::varint_field(2, *unit as i64)].concat(),
            ));
        }
        out.extend_from_slice(&self.sample_bytes);
        out.extend_from_slice(&self.mapping_bytes);
        out.extend_from_slice(&self.location_bytes);
        out.extend_from_slice(&self.function_bytes);
        for text in &self.strings {
            out.extend(wire::bytes_field(6, text));
        }
        if self.time_ns != 0 {
            out.extend(wire::varint_field(9, self.time_ns));
        }
        if self.duration_ns != 0 {
            out.extend(wire::varint_field(10, self.duration_ns));
        }
        if let Some((kind, unit)) = self.period_type {
            out.extend(wire::bytes_field(
                11,
                [wire::varint_field(1, kind as i64), wire::varint_field(2, unit as i64)].concat(),
            ));
            out.extend(wire::varint_field(12, self.period));
        }
        if self.default_sample_type != 0 {
            out.extend(wire::varint_field(14, self.default_sample_type as i64));
        }
        out.extend_from_slice(&self.tail);
        out
    }

    /// Encodes the message and compresses it with gzip at level 1, as most agents do.
    pub fn gzip(self) -> Vec<u8> {
        gzip(&self.encode_uncompressed(), 1)
    }

    fn string(&mut self, text: &str) -> u64 {
        if let Some(id) = self.string_ids.get(text) {
            return *id;
        }
        let id = self.strings.len() as u64;
        self.strings.push(text.to_owned());
        self.string_ids.insert(text.to_owned(), id);
        id
    }

    fn push_mapping(&mut self, file: u64, build_id: u64, start: u64, limit: u64, has_functions: bool) {
        // Locations that were added before the first mapping belong to that mapping.
        if self.mappings > 0 {
            self.locations.clear();
        }
        self.mappings += 1;
        let message = [
            wire::varint_field(1, self.mappings as i64),
            wire::varint_field(2, start as i64),
            wire::varint_field(3, limit as i64),
            wire::varint_field(5, file as i64),
            wire::varint_field(6, build_id as i64),
            wire::varint_field(7, i64::from(has_functions)),
        ];
        self.mapping_bytes.extend(wire::bytes_field(3, message.concat()));
    }

    fn function(&mut self, name: &str) -> u64 {
        let name = self.string(name);
        let key = (name, self.file);
        if let Some(id) = self.functions.get(&key) {
            return *id;
        }
        let id = self.functions.len() as u64 + 1;
        self.functions.insert(key, id);
        let fields = [(1, id), (2, name), (3, name), (4, self.file)];
        let message = fields.map(|(n, v)| wire::varint_field(n, v as i64)).concat();
        self.function_bytes.extend(wire::bytes_field(5, message));
        id
    }

    fn location(&mut self, frame: &str) -> u64 {
        let mapping = self.mappings.max(1);
        if let Some(id) = self.locations.get(frame) {
            return *id;
        }
        self.location_count += 1;
        let id = self.location_count;
        self.locations.insert(frame.to_owned(), id);
        let (names, address) = split_address(frame);
        let mut message = [wire::varint_field(1, id as i64), wire::varint_field(2, mapping as i64)].concat();
        if address != 0 {
            message.extend(wire::varint_field(3, address as i64));
        }
        // pprof lists the innermost function first, whereas the text starts with the outermost.
        for name in names.split(" > ").filter(|n| !n.is_empty()).collect::<Vec<_>>().into_iter().rev() {
            let (name, line) = split_line(name);
            let function = self.function(name);
            message.extend(wire::bytes_field(
                4,
                [wire::varint_field(1, function as i64), wire::varint_field(2, line)].concat(),
            ));
        }
        self.location_bytes.extend(wire::bytes_field(4, message));
        id
    }
}

fn split_address(frame: &str) -> (&str, u64) {
    frame
        .rsplit_once("@0x")
        .and_then(|(names, hex)| Some((names, u64::from_str_radix(hex, 16).ok()?)))
        .unwrap_or((frame, 0))
}

fn split_line(name: &str) -> (&str, i64) {
    name.rsplit_once(':')
        .filter(|(name, _)| !name.is_empty() && !name.ends_with(':'))
        .and_then(|(name, line)| Some((name, line.parse().ok()?)))
        .unwrap_or((name, 1))
}

/// Compresses with gzip at a level from 0 to 9.
pub fn gzip(bytes: &[u8], level: u32) -> Vec<u8> {
    let mut encoder = flate2::write::GzEncoder::new(Vec::new(), flate2::Compression::new(level));
    encoder.write_all(bytes).expect("writing to a Vec cannot fail");
    encoder.finish().expect("writing to a Vec cannot fail")
}

/// Decompresses gzip. Other bytes are returned unchanged.
///
/// # Panics
/// If the gzip data is corrupt.
pub fn gunzip(bytes: &[u8]) -> Vec<u8> {
    if !bytes.starts_with(&[0x1f, 0x8b]) {
        return bytes.to_vec();
    }
    let mut out = Vec::new();
    std::io::Read::read_to_end(&mut flate2::read::MultiGzDecoder::new(bytes), &mut out)
        .expect("the gzip data is valid");
    out
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn frames_have_lines_addresses_and_inlined_names() {
        assert_eq!(split_address("a > b@0x1f"), ("a > b", 0x1f));
        assert_eq!(split_address("@0x1f"), ("", 0x1f));
        assert_eq!(split_line("std::f:12"), ("std::f", 12));
        assert_eq!(split_line("std::f"), ("std::f", 1));
    }

    #[test]
    fn gzip_and_plain_hold_the_same() {
        let profile = ProfileBuilder::cpu().folded_stacks("main;a 1\nmain;b 2").time_ns(5);
        assert_eq!(gunzip(&profile.clone().gzip()), profile.encode_uncompressed());
    }
}
