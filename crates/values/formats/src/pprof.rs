//! Handles pprof on `/ingest`: derives the profile's name and repairs the quirks of some SDKs (docs/compatibility/ingest.md#post-ingest).
//!
//! A repair overrides a field by appending it again to the encoded message, because in protobuf the last occurrence of a scalar field wins.
//! The message is never fully decoded, and all other bytes stay unchanged.

use std::collections::HashMap;

use flamelake_model::text_repair::repair_text;
use flamelake_model::{is_gauge_profile_type, label_name};
use flamelake_pprof::inflate::GzipDecompressor;
use flamelake_pprof::reader::{ProtobufErrorMessage, ProtobufReader, WIRE_TYPE_LENGTH_DELIMITED, WIRE_TYPE_VARINT};
use flamelake_pprof::{DecodeError, ProtobufFieldValue, append_field, sanitise_profile_type_part};
use serde::Deserialize;

use crate::{DecodeLimits, FormatError, IncomingSeries, IngestQueryParams, ProfileContent};

/// The end of the year 1970, in Unix nanoseconds. A profile with an earlier timestamp is treated as having no timestamp.
const YEAR_1970_NS: i64 = 365 * 24 * 3600 * 1_000_000_000;

/// The value of the label `__delta__` for a profile that may be cumulative, although it has got a duration from its request.
pub const UNDECLARED_DELTA: &str = "undeclared";

/// Whether these are the sample types of Go's heap, mutex or block profile. Without a duration, such a profile counts from the start of
/// its process.
pub fn are_cumulative_in_go(sample_types: &[impl AsRef<str>]) -> bool {
    let all_among = |known: &[&str]| sample_types.iter().all(|kind| known.contains(&kind.as_ref()));
    let is_heap = all_among(&["alloc_objects", "alloc_space", "inuse_objects", "inuse_space"])
        && !all_among(&["inuse_objects", "inuse_space"]);
    is_heap || sample_types.len() == 2 && all_among(&["contentions", "delay"])
}

/// The settings for one sample type, from the `sample_type_config` that a client can send with a profile. Its settings for units and
/// sampling are ignored, because the profile itself states both.
#[derive(Debug, Default, Deserialize)]
pub(crate) struct SampleType {
    #[serde(rename = "display-name", default)]
    display_name: Option<String>,
    #[serde(rename = "units", default)]
    _units: Option<String>,
    #[serde(rename = "aggregation", default)]
    aggregation: Option<String>,
    #[serde(rename = "cumulative", default)]
    cumulative: Option<bool>,
    #[serde(rename = "sampled", default)]
    _sampled: Option<bool>,
}

/// The client's `sample_type_config`, keyed by the name of the sample type.
pub(crate) type SampleTypes = HashMap<String, SampleType>;

/// Reads a `sample_type_config`.
pub(crate) fn sample_types(json: &[u8]) -> Result<SampleTypes, FormatError> {
    serde_json::from_str(&crate::json::text(json)).map_err(|error| {
        FormatError::malformed(format!("the JSON in the form field sample_type_config is not valid: {error}"))
    })
}

/// Whether an `aggregation` setting means that values are averaged over time instead of summed.
pub fn is_average_aggregation(client_aggregation_type: &str) -> bool {
    ["average", "avg"].iter().any(|word| client_aggregation_type.eq_ignore_ascii_case(word))
}

/// Derives the `__name__` of a profile from its sample types, for clients that send no name.
///
/// # Errors
/// If the bytes are not a pprof message. If they are recognised as something else, such as an HTML page, the error says so.
pub fn infer_name_label(uncompressed_pprof: &[u8]) -> Result<String, DecodeError> {
    Ok(parts(uncompressed_pprof)?.name(None))
}

/// Returns the `__name__` of a profile that a user has given as a file. Go's mutex and block profiles look the same, so `hint` decides
/// between them. It is the name of the file, or the kind that the user has stated.
pub fn refine_name_label<'a>(inferred: &'a str, hint: &str) -> &'a str {
    let hint = hint.to_ascii_lowercase();
    match inferred {
        "mutex" if hint.contains("block") && !hint.contains("mutex") => "block",
        "" => "profile",
        name => name,
    }
}

/// Moves a profile's timestamp from the end of the profiled interval to its start, if `is_late(time_ns, duration_ns)` returns true.
pub(crate) fn move_to_start(message: &mut Vec<u8>, is_late: impl Fn(i64, i64) -> bool) -> Result<(), DecodeError> {
    let ProfileFields { time_ns, duration_ns, .. } = parts(message)?;
    if is_late(time_ns, duration_ns) {
        append_field(message, 9, ProtobufFieldValue::Int(time_ns.saturating_sub(duration_ns) as u64));
    }
    Ok(())
}

fn parts(message: &[u8]) -> Result<ProfileFields<'_>, DecodeError> {
    ProfileFields::read(message).map_err(|what| DecodeError::Wire { what, at: 0 }.clarify_if_input_not_pprof(message))
}

/// Turns a pprof, gzip or plain, into a series. `None` if the body is empty.
pub(crate) fn series(
    body: &[u8],
    types: Option<&SampleTypes>,
    source: &IngestQueryParams,
    limits: DecodeLimits,
) -> Result<Option<IncomingSeries>, FormatError> {
    if body.is_empty() {
        return Ok(None);
    }
    let mut inflater = GzipDecompressor::default();
    let message = inflater.decompress(body, limits.bytes_max)?;
    let parts = parts(message)?;
    let name = parts.name(types);
    let mut message =
        parts.repair_message(message, types, &source.spy, limits.bytes_max).map_err(FormatError::malformed)?;
    if source.is_now || parts.time_ns < YEAR_1970_NS {
        append_field(&mut message, 9, ProtobufFieldValue::Int(source.from_ns as u64));
    }
    let Declarations { states, is_cumulative } = parts.declarations(&name, types, source);
    // The heap and lock profiles of SDKs have no duration, so use the duration of the request's time range. Do not do this for cumulative
    // values, because they cover an unknown, longer time.
    if parts.duration_ns <= 0 && source.duration_ns() > 0 && !is_cumulative {
        append_field(&mut message, 10, ProtobufFieldValue::Int(source.duration_ns() as u64));
    }
    let kinds: Vec<_> = parts.sample_types.iter().map(|at| repair_text(parts.text(*at))).collect();
    let looks_cumulative = parts.duration_ns <= 0 && are_cumulative_in_go(&kinds);
    // The SDKs send differences that look like Go's own profiles. They also send a `sample_type_config`, which says so.
    let delta = match (types, source.duration_ns() > 0) {
        _ if is_cumulative => "true",
        (None, true) if looks_cumulative => UNDECLARED_DELTA,
        (Some(_), false) if looks_cumulative => "false",
        _ => "",
    };
    let mut declared =
        vec![(label_name::GAUGE_SAMPLE_TYPES_LABEL, states.as_str()), (label_name::CONVERT_TO_DELTAS_LABEL, delta)];
    declared.retain(|(_, value)| !value.is_empty());
    Ok(Some(source.series(&source.app.app, &name, &declared, ProfileContent::Pprof(message.into()))))
}

/// How the values of a profile must be aggregated, as declared by the client.
struct Declarations {
    /// The value for the label `__states__`. It lists the sample types whose values are averaged over time instead of summed.
    states: String,
    /// Whether any values count from the start of the process.
    is_cumulative: bool,
}

/// The fields of a pprof message that are needed to derive the profile's name and to repair the quirks of SDKs.
#[derive(Debug, Default)]
struct ProfileFields<'a> {
    texts: Vec<&'a [u8]>,
    /// The string index of each sample type's name.
    sample_types: Vec<u64>,
    functions: Vec<Function>,
    location_ids: Vec<u64>,
    period_type: u64,
    time_ns: i64,
    duration_ns: i64,
}

#[derive(Clone, Copy, Debug, Default)]
struct Function {
    id: u64,
    name: u64,
    filename: u64,
}

/// Reads the varint fields 1 to 4 of a message, indexed by field number.
fn numbers(mut message: ProtobufReader<'_>) -> Result<[u64; 5], ProtobufErrorMessage> {
    let mut numbers = [0; 5];
    while !message.is_empty() {
        match message.read_tag()? {
            (field @ 1..=4, WIRE_TYPE_VARINT) => numbers[field as usize] = message.varint()?,
            (field, wire) => message.skip(field, wire)?,
        }
    }
    Ok(numbers)
}

impl<'a> ProfileFields<'a> {
    fn read(message: &'a [u8]) -> Result<Self, ProtobufErrorMessage> {
        let mut parts = Self::default();
        let mut reader = ProtobufReader::new(message);
        while !reader.is_empty() {
            match reader.read_tag()? {
                (1, WIRE_TYPE_LENGTH_DELIMITED) => {
                    parts.sample_types.push(numbers(reader.nested_message(WIRE_TYPE_LENGTH_DELIMITED)?)?[1])
                }
                (4, WIRE_TYPE_LENGTH_DELIMITED) => {
                    parts.location_ids.push(numbers(reader.nested_message(WIRE_TYPE_LENGTH_DELIMITED)?)?[1])
                }
                (5, WIRE_TYPE_LENGTH_DELIMITED) => {
                    let [_, id, name, _, filename] = numbers(reader.nested_message(WIRE_TYPE_LENGTH_DELIMITED)?)?;
                    parts.functions.push(Function { id, name, filename });
                }
                (6, WIRE_TYPE_LENGTH_DELIMITED) => parts.texts.push(reader.bytes()?),
                (11, WIRE_TYPE_LENGTH_DELIMITED) => {
                    parts.period_type = numbers(reader.nested_message(WIRE_TYPE_LENGTH_DELIMITED)?)?[1]
                }
                (9, WIRE_TYPE_VARINT) => parts.time_ns = reader.varint()? as i64,
                (10, WIRE_TYPE_VARINT) => parts.duration_ns = reader.varint()? as i64,
                (field, wire) => reader.skip(field, wire)?,
            }
        }
        Ok(parts)
    }

    fn text(&self, at: u64) -> &'a [u8] {
        usize::try_from(at).ok().and_then(|at| self.texts.get(at)).copied().unwrap_or_default()
    }

    /// Derives `__name__` from the display names of the sample types.
    fn name(&self, types: Option<&SampleTypes>) -> String {
        let texts: Vec<_> = self.sample_types.iter().map(|at| repair_text(self.text(*at))).collect();
        if texts.iter().any(|text| text == "wall") || self.text(self.period_type) == b"wallclock" {
            return "wall".to_owned();
        }
        let shown: Vec<&str> = texts.iter().map(|text| display_name(text, types)).collect();
        let known = shown.iter().find_map(|text| known_name(text));
        known.or(shown.last().copied()).unwrap_or_default().replace('-', "_")
    }

    fn declarations(&self, name: &str, types: Option<&SampleTypes>, source: &IngestQueryParams) -> Declarations {
        let mut is_cumulative =
            source.app.labels.get(label_name::CONVERT_TO_DELTAS_LABEL).is_some_and(|delta| delta == "true");
        let mut states = Vec::new();
        for kind in self.sample_types.iter().map(|at| repair_text(self.text(*at))) {
            let Some(declared) = types.and_then(|types| types.get(&*kind)) else { continue };
            if declared.aggregation.as_deref().is_some_and(is_average_aggregation) {
                states.push(sanitise_profile_type_part(&kind).into_owned());
            } else {
                is_cumulative |= declared.cumulative == Some(true) && !is_gauge_profile_type(&format!("{name}:{kind}"));
            }
        }
        Declarations { states: states.join(":"), is_cumulative }
    }

    fn repair_message(
        &self,
        message: &[u8],
        types: Option<&SampleTypes>,
        spy: &str,
        bytes_max: usize,
    ) -> Result<Vec<u8>, ProtobufErrorMessage> {
        let dotnet = spy == "dotnetspy" || (spy == "unknown" && types.is_some_and(|t| t.contains_key("inuse-space")));
        let ids = dotnet
            && self.functions.len() == self.location_ids.len()
            && self.functions.iter().all(|function| function.id == 0);
        let repair = Repair {
            parts: self,
            files: matches!(spy, "pyspy" | "rbspy" | "scripting"),
            absolute_files: spy != "pyspy",
            ids,
            dashes: dotnet,
        };
        if !repair.files && !repair.dashes {
            return Ok(message.to_vec());
        }
        repair.run(message, bytes_max)
    }
}

fn display_name<'a>(text: &'a str, types: Option<&'a SampleTypes>) -> &'a str {
    if let Some(types) = types {
        return types.get(text).and_then(|t| t.display_name.as_deref()).filter(|name| !name.is_empty()).unwrap_or(text);
    }
    match text {
        "samples" => "cpu",
        "goroutine" => "goroutines",
        "contentions" => "mutex_count",
        "delay" => "mutex_duration",
        other => other,
    }
}

fn known_name(text: &str) -> Option<&'static str> {
    let has = |part| text.contains(part);
    match text {
        _ if has("cpu") => Some("process_cpu"),
        "space" | "objects" => Some("memory"),
        _ if has("alloc_") || has("inuse_") => Some("memory"),
        _ if has("mutex_") => Some("mutex"),
        _ if has("block_") => Some("block"),
        _ if has("goroutines") => Some("goroutines"),
        _ => None,
    }
}

/// The changes to make to an encoded pprof message, to correct the quirks of the SDK that sent it.
struct Repair<'a> {
    parts: &'a ProfileFields<'a>,
    /// If true, each function's name is prefixed with its source file: `<file> <function>`.
    files: bool,
    /// If true, a function whose source file has an absolute path is also renamed to `<file> <function>`.
    absolute_files: bool,
    /// If true, give the n-th function the id of the n-th location. This repairs .NET profiles in which every function has the id 0.
    ids: bool,
    /// Replace dashes in sample type names with underscores.
    dashes: bool,
}

impl Repair<'_> {
    fn run(&self, message: &[u8], bytes_max: usize) -> Result<Vec<u8>, ProtobufErrorMessage> {
        let mut out = Vec::with_capacity(message.len() + message.len() / 4);
        let mut texts = AppendedStrings::after(self.parts.texts.len());
        let mut functions = 0;
        let mut reader = ProtobufReader::new(message);
        while !reader.is_empty() {
            let start = reader.rest;
            match reader.read_tag()? {
                (1, WIRE_TYPE_LENGTH_DELIMITED) if self.dashes => {
                    let part = reader.bytes()?;
                    let text = self.parts.text(numbers(ProtobufReader::new(part))?[1]);
                    let text: Vec<u8> = text.iter().map(|byte| if *byte == b'-' { b'_' } else { *byte }).collect();
                    append_field(&mut out, 1, ProtobufFieldValue::Bytes(&with_field(part, 1, texts.number(text))));
                }
                (5, WIRE_TYPE_LENGTH_DELIMITED) => {
                    let part = reader.bytes()?;
                    let part = self.function(part, functions, &mut texts);
                    if texts.bytes > bytes_max {
                        return Err(
                            "the profile exceeds the size limit once each function name is prefixed with its source file, as the server does for this profiler: send a profile with fewer functions",
                        );
                    }
                    append_field(&mut out, 5, ProtobufFieldValue::Bytes(&part));
                    functions += 1;
                }
                (field, wire) => {
                    reader.skip(field, wire)?;
                    out.extend_from_slice(&start[..start.len() - reader.rest.len()]);
                }
            }
        }
        for text in &texts.order {
            append_field(&mut out, 6, ProtobufFieldValue::Bytes(text));
        }
        Ok(out)
    }

    fn function(&self, part: &[u8], at: usize, texts: &mut AppendedStrings) -> Vec<u8> {
        let mut part = part.to_vec();
        let function = self.parts.functions.get(at).copied().unwrap_or_default();
        if let Some(id) = self.parts.location_ids.get(at).filter(|_| self.ids) {
            append_field(&mut part, 1, ProtobufFieldValue::Int(*id));
        }
        let name = self.parts.text(function.name);
        let file = self.parts.text(function.filename);
        if self.files && !file.is_empty() && (self.absolute_files || !file.starts_with(b"/")) {
            let key = (function.filename, function.name);
            let known = texts.functions.get(&key).copied();
            let number = known.unwrap_or_else(|| texts.number([file, b" ", name].concat()));
            texts.functions.insert(key, number);
            append_field(&mut part, 2, ProtobufFieldValue::Int(number));
        }
        part
    }
}

fn with_field(part: &[u8], field: u32, number: u64) -> Vec<u8> {
    let mut part = part.to_vec();
    append_field(&mut part, field, ProtobufFieldValue::Int(number));
    part
}

/// Strings to append to the message's string table.
struct AppendedStrings {
    texts: HashMap<Vec<u8>, u64>,
    /// Maps the string indexes of a function's file and old name to the string index of its new name.
    functions: HashMap<(u64, u64), u64>,
    first: u64,
    order: Vec<Vec<u8>>,
    bytes: usize,
}

impl AppendedStrings {
    fn after(texts: usize) -> Self {
        Self { texts: HashMap::new(), functions: HashMap::new(), first: texts as u64, order: Vec::new(), bytes: 0 }
    }

    fn number(&mut self, text: Vec<u8>) -> u64 {
        let next = self.first + self.order.len() as u64;
        let number = *self.texts.entry(text.clone()).or_insert(next);
        if number == next {
            self.bytes += text.len();
            self.order.push(text);
        }
        number
    }
}
