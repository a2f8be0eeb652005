//! Converts OTLP attributes to labels. Keys and strings may be references into the string table, so a few bytes of input can expand into a
//! long label. The size of each value is therefore estimated before it is formatted.
//!
//! Numbers and booleans are formatted as in JSON, and bytes as base64. A list with one element becomes that element. Longer lists and maps
//! become JSON. They are dropped if they are too long to be useful as labels, as command lines and environments often are.

use std::borrow::Cow;
use std::fmt::Write as _;

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;

use super::dictionary::Dictionary;
use super::index::{at, check_index};
use super::wire::{AnyValue, KeyValue};

/// Lists, maps and byte strings above this size do not become labels.
const COMPOSED_BYTES_MAX: usize = 1024;
/// Estimated number of bytes that JSON punctuation, such as quotes and commas, adds to each element of a list or map.
const ELEMENT_BYTES: usize = 4;
/// Maximum total size of the values in a request's attribute table that must be converted to text, such as numbers, lists and byte strings.
/// A request above it is refused.
const WRITTEN_BYTES_MAX: usize = 64 << 20;

/// The name and value of a label.
pub(super) type Label<'a> = (&'a str, Cow<'a, str>);

/// The attribute table, formatted once as labels. Attributes that cannot be labels are `None`.
pub(super) struct Attributes<'a>(Vec<Option<Label<'a>>>);

impl<'a> Attributes<'a> {
    pub(super) fn new(tables: &'a Dictionary<'a>) -> Result<Self, String> {
        let mut written = 0_usize;
        let mut label = |(key, value): (i32, Option<&'a AnyValue>)| {
            let key = Some(tables.text(key)).filter(|key| !key.is_empty());
            let label = key.zip(text(tables, value));
            if let Some((_, Cow::Owned(text))) = &label {
                written += text.len();
            }
            match written > WRITTEN_BYTES_MAX {
                true => Err(format!(
                    "the attribute values in the OTLP request exceed {} MiB when converted to text: send fewer profiles or attributes per request",
                    WRITTEN_BYTES_MAX >> 20
                )),
                false => Ok(label),
            }
        };
        let table = tables.attribute_table.iter().map(|attribute| (attribute.key_strindex, attribute.value.as_ref()));
        table.map(&mut label).collect::<Result<_, _>>().map(Self)
    }

    /// The labels for the attribute indexes of a sample or a mapping.
    pub(super) fn labels_at<'b>(&'b self, indexes: &'b [i32]) -> impl Iterator<Item = &'b Label<'a>> {
        indexes.iter().filter_map(|index| self.label_at(*index))
    }

    pub(super) fn label_at(&self, index: i32) -> Option<&Label<'a>> {
        at(&self.0, index)?.as_ref()
    }
}

/// Converts the inline attributes of a resource or a scope to labels.
pub(super) fn labels<'a>(tables: &'a Dictionary<'a>, attributes: &'a [KeyValue]) -> Vec<Label<'a>> {
    let label = |attribute: &'a KeyValue| {
        let key = key(tables, attribute);
        Some((key, text(tables, attribute.value.as_ref())?)).filter(|(key, _)| !key.is_empty())
    };
    // The caller may add the kind of sender.
    let mut labels = Vec::with_capacity(attributes.len() + 1);
    labels.extend(attributes.iter().filter_map(label));
    labels
}

fn key<'a>(tables: &'a Dictionary<'a>, attribute: &'a KeyValue) -> &'a str {
    match attribute.key.as_str() {
        "" => tables.text(attribute.key_strindex),
        key => key,
    }
}

/// Formats a value for a label. Returns `None` if it is empty or too long.
fn text<'a>(tables: &'a Dictionary<'a>, value: Option<&'a AnyValue>) -> Option<Cow<'a, str>> {
    let value = value?;
    if let Some(text) = plain(tables, value) {
        return Some(Cow::Borrowed(text)).filter(|text| !text.is_empty());
    }
    if let Some([one]) = value.array_value.as_ref().map(|array| array.values.as_slice()) {
        return text(tables, Some(one));
    }
    if let Some(bytes) = &value.bytes_value {
        let fits = !bytes.is_empty() && bytes.len() <= COMPOSED_BYTES_MAX;
        return fits.then(|| Cow::Owned(STANDARD.encode(bytes)));
    }
    let is_empty = value.array_value.as_ref().is_some_and(|array| array.values.is_empty())
        || value.kvlist_value.as_ref().is_some_and(|map| map.values.is_empty());
    if is_empty || value_bytes(tables, value) > COMPOSED_BYTES_MAX {
        return None;
    }
    let mut json = String::new();
    write_json(tables, value, &mut json);
    Some(Cow::Owned(json)).filter(|json| json != "null")
}

/// The value as a string, whether it is inline or a reference into the string table.
fn plain<'a>(tables: &'a Dictionary<'a>, value: &'a AnyValue) -> Option<&'a str> {
    let referred = || at(&tables.string_table, value.string_value_strindex?).map(AsRef::as_ref);
    value.string_value.as_deref().or_else(referred)
}

fn write_json(tables: &Dictionary<'_>, value: &AnyValue, out: &mut String) {
    let mut quoted = |text: &str| out.push_str(&serde_json::Value::from(text).to_string());
    if let Some(text) = plain(tables, value) {
        quoted(text);
    } else if let Some(bytes) = &value.bytes_value {
        quoted(&STANDARD.encode(bytes));
    } else if let Some(number) = value.double_value {
        // Use the names that protobuf's JSON mapping has for infinite values.
        let text = match number {
            f64::INFINITY => "Infinity".to_owned(),
            f64::NEG_INFINITY => "-Infinity".to_owned(),
            number => number.to_string(),
        };
        out.push_str(&text);
    } else if let Some(number) = value.int_value {
        let _ = write!(out, "{number}");
    } else if let Some(is) = value.bool_value {
        let _ = write!(out, "{is}");
    } else if let Some(array) = &value.array_value {
        out.push('[');
        for (at, value) in array.values.iter().enumerate() {
            out.push_str(if at == 0 { "" } else { "," });
            write_json(tables, value, out);
        }
        out.push(']');
    } else if let Some(map) = &value.kvlist_value {
        out.push('{');
        for (at, pair) in map.values.iter().enumerate() {
            out.push_str(if at == 0 { "" } else { "," });
            out.push_str(&serde_json::Value::from(key(tables, pair)).to_string());
            out.push(':');
            match &pair.value {
                Some(value) => write_json(tables, value, out),
                None => out.push_str("null"),
            }
        }
        out.push('}');
    } else {
        out.push_str("null");
    }
}

/// Estimates the formatted size of an entry of the attribute table.
pub(super) fn bytes(tables: &Dictionary<'_>, key_strindex: i32, value: Option<&AnyValue>) -> usize {
    tables.text(key_strindex).len() + value.map_or(0, |value| value_bytes(tables, value))
}

fn value_bytes(tables: &Dictionary<'_>, value: &AnyValue) -> usize {
    let array = value.array_value.iter().flat_map(|array| &array.values);
    let array = array.map(|value| ELEMENT_BYTES + value_bytes(tables, value));
    let map = value.kvlist_value.iter().flat_map(|map| &map.values);
    let map = map.map(|pair| {
        ELEMENT_BYTES + key(tables, pair).len() + pair.value.as_ref().map_or(0, |value| value_bytes(tables, value))
    });
    let own = plain(tables, value).map_or(0, str::len) + value.bytes_value.as_ref().map_or(0, Vec::len);
    array.chain(map).fold(own, usize::saturating_add)
}

/// Checks that all string references in these attributes are in range.
pub(super) fn check<'a>(
    tables: &Dictionary<'_>,
    attributes: impl IntoIterator<Item = &'a KeyValue>,
) -> Result<(), String> {
    attributes.into_iter().try_for_each(|attribute| {
        check_index("key_strindex", attribute.key_strindex, tables.string_table.len())?;
        check_value(tables, attribute.value.as_ref())
    })
}

/// Checks that all string references in a value are in range.
pub(super) fn check_value(tables: &Dictionary<'_>, value: Option<&AnyValue>) -> Result<(), String> {
    let Some(value) = value else { return Ok(()) };
    let index = value.string_value_strindex.unwrap_or_default();
    check_index("string_value_strindex", index, tables.string_table.len())?;
    let elements = value.array_value.iter().flat_map(|array| &array.values);
    for value in elements.map(Some) {
        check_value(tables, value)?;
    }
    check(tables, value.kvlist_value.iter().flat_map(|map| &map.values))
}

/// The total size of the names and values, in bytes.
pub(super) fn label_bytes(labels: &[Label<'_>]) -> usize {
    labels.iter().map(|(key, value)| key.len() + value.len()).sum()
}
