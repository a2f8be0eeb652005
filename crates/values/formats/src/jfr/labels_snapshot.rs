//! Parses the form part `labels`: a string table, and the label sets that events refer to by context id.

use std::collections::HashMap;

use flamelake_model::text_repair::repair_text;
use flamelake_pprof::reader::{ProtobufErrorMessage, ProtobufReader, WIRE_TYPE_LENGTH_DELIMITED, WIRE_TYPE_VARINT};

use crate::FormatError;

/// Maximum length of a label name or value. Longer strings are truncated, because no tenant's label
/// limit is expected to be higher.
const TEXT_BYTES_MAX: usize = 4096;

/// The attributes that distinguish JFR samples with the same stack trace. Most are ids from which the sample's labels are derived, such as
/// the ids of its span and its thread. An allocation sample also has the class of the allocated object.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash, PartialOrd, Ord)]
pub(crate) struct Context {
    pub(crate) id: i64,
    pub(crate) span: i64,
    pub(crate) span_name: i64,
    /// The upper and the lower half of the trace id, which Pyroscope's agent records from version 2.6 on.
    pub(crate) trace_id: [i64; 2],
    /// Two ids from Datadog's tracer: that of the current span, and that of the trace's outermost span in this process (the local root
    /// span).
    pub(crate) datadog_spans: [i64; 2],
    /// The thread's id in the constant pool.
    pub(crate) thread: i64,
    /// The constant pool id of the allocated class. `None` if the event is not an allocation.
    pub(crate) class: Option<i64>,
}

/// The label sets of a recording, by context id.
#[derive(Clone, Debug, Default)]
pub(crate) struct LabelsSnapshot {
    /// Maps each context id to its labels. A label is a pair of ids in `strings`, for its name and its value.
    contexts: HashMap<i64, Vec<(i64, i64)>>,
    strings: HashMap<i64, String>,
}

impl LabelsSnapshot {
    pub(crate) fn parse(message: &[u8]) -> Result<Self, FormatError> {
        Self::read(message).map_err(|what| {
            FormatError::malformed(format!("the form part `labels` is not a valid labels snapshot (the protobuf message with the JFR labels): {what}"))
        })
    }

    /// Returns the labels for a JFR sample, by resolving the ids in `context`, such as those of its label set and its span.
    pub(crate) fn labels_for(&self, context: Context) -> Vec<(String, String)> {
        let text = |at: &i64| self.strings.get(at).cloned().unwrap_or_default();
        let pairs = self.contexts.get(&context.id).map_or(&[][..], Vec::as_slice);
        let mut labels: Vec<_> = pairs.iter().map(|(key, value)| (text(key), text(value))).collect();
        if context.span != 0 {
            labels.push(("profile_id".to_owned(), format!("{:016x}", context.span)));
        }
        if context.trace_id != [0; 2] {
            labels.push(("trace_id".to_owned(), format!("{:016x}{:016x}", context.trace_id[0], context.trace_id[1])));
        }
        let span_name = text(&context.span_name);
        if context.span_name != 0 && !span_name.is_empty() {
            labels.push(("span_name".to_owned(), span_name));
        }
        let spans = ["span id", "local root span id"].into_iter().zip(context.datadog_spans).filter(|(_, id)| *id != 0);
        labels.extend(spans.map(|(name, id)| (name.to_owned(), id.cast_unsigned().to_string())));
        labels.retain(|(key, value)| !key.is_empty() && !value.is_empty());
        labels
    }

    fn read(message: &[u8]) -> Result<Self, ProtobufErrorMessage> {
        let mut snapshot = Self::default();
        let mut reader = ProtobufReader::new(message);
        while !reader.is_empty() {
            match reader.read_tag()? {
                (1, WIRE_TYPE_LENGTH_DELIMITED) => {
                    let (key, context) = entry(reader.bytes()?)?;
                    snapshot.contexts.insert(key, pairs(context)?);
                }
                (2, WIRE_TYPE_LENGTH_DELIMITED) => {
                    let (key, text) = entry(reader.bytes()?)?;
                    let mut text = repair_text(&text[..text.len().min(TEXT_BYTES_MAX)]).into_owned();
                    text.truncate(text.floor_char_boundary(TEXT_BYTES_MAX));
                    snapshot.strings.insert(key, text);
                }
                (field, wire) => reader.skip(field, wire)?,
            }
        }
        Ok(snapshot)
    }
}

/// Reads a protobuf map entry with an integer key and a length-delimited value.
fn entry(message: &[u8]) -> Result<(i64, &[u8]), ProtobufErrorMessage> {
    let mut key = 0;
    let mut value = &[][..];
    let mut reader = ProtobufReader::new(message);
    while !reader.is_empty() {
        match reader.read_tag()? {
            (1, WIRE_TYPE_VARINT) => key = reader.varint()? as i64,
            (2, WIRE_TYPE_LENGTH_DELIMITED) => value = reader.bytes()?,
            (field, wire) => reader.skip(field, wire)?,
        }
    }
    Ok((key, value))
}

/// Reads the key-value map of a context.
fn pairs(message: &[u8]) -> Result<Vec<(i64, i64)>, ProtobufErrorMessage> {
    let mut pairs = Vec::new();
    let mut reader = ProtobufReader::new(message);
    while !reader.is_empty() {
        match reader.read_tag()? {
            (1, WIRE_TYPE_LENGTH_DELIMITED) => {
                let mut pair = (0, 0);
                let mut entry = ProtobufReader::new(reader.bytes()?);
                while !entry.is_empty() {
                    match entry.read_tag()? {
                        (1, WIRE_TYPE_VARINT) => pair.0 = entry.varint()? as i64,
                        (2, WIRE_TYPE_VARINT) => pair.1 = entry.varint()? as i64,
                        (field, wire) => entry.skip(field, wire)?,
                    }
                }
                pairs.push(pair);
            }
            (field, wire) => reader.skip(field, wire)?,
        }
    }
    Ok(pairs)
}
