//! Turns a response into a JSON value that can be recorded, writes such values, and finds the first difference between two of them.
//!
//! An answer keeps all that a client can rely on, including the order of lists. It leaves out only the numbering within a pprof profile.

use std::collections::{BTreeMap, BTreeSet};

use flamelake_api::google::v1::{Location, Profile, Sample, ValueType};
use flamelake_testkit::profile::gunzip;
use prost::Message as _;
use serde_json::{Value, json};

/// The relative difference up to which two fractions are equal. Sums of fractions depend on the order in which they are added.
const TOLERANCE: f64 = 1e-7;
/// The length up to which a value is written on one line.
const LINE_LENGTH: usize = 200;

/// Reads a response into an object with the fields `status` and `body`, and one for each header that has a notice.
pub(super) async fn read(response: reqwest::Response) -> anyhow::Result<Value> {
    let mut answer = json!({"status": response.status().as_u16()});
    for (name, value) in response.headers() {
        if name.as_str().starts_with("x-flamelake-") {
            answer[name.as_str()] = value.to_str()?.into();
        }
    }
    let bytes = response.bytes().await?;
    answer["body"] = match std::str::from_utf8(&bytes) {
        Ok(text) => simplify(serde_json::from_str(text).unwrap_or_else(|_| text.into()))?,
        Err(_) => describe_profile(&Profile::decode(gunzip(&bytes).as_slice())?),
    };
    Ok(answer)
}

/// Replaces each pprof profile with its description, and each text of several lines with a list of these lines.
fn simplify(value: Value) -> anyhow::Result<Value> {
    Ok(match value {
        Value::Object(fields) if fields.contains_key("stringTable") => {
            describe_profile(&serde_json::from_str(&Value::Object(fields).to_string())?)
        }
        Value::Object(fields) => {
            let fields = fields.into_iter().map(|(name, field)| Ok((name, simplify(field)?)));
            Value::Object(fields.collect::<anyhow::Result<_>>()?)
        }
        Value::Array(items) => Value::Array(items.into_iter().map(simplify).collect::<anyhow::Result<_>>()?),
        Value::String(text) if text.contains('\n') => text.split('\n').collect(),
        other => other,
    })
}

/// Describes a profile by names instead of ids. Samples are sorted, because their order has no meaning.
fn describe_profile(profile: &Profile) -> Value {
    let text = |index: i64| profile.string_table[index as usize].as_str();
    let value_type = |it: &ValueType| format!("{}:{}", text(it.r#type), text(it.unit));
    let names: BTreeMap<_, _> = profile.function.iter().map(|it| (it.id, text(it.name))).collect();
    let binaries: BTreeMap<_, _> = profile.mapping.iter().map(|it| (it.id, text(it.filename))).collect();
    let describe_location = |location: &Location| {
        let lines = location.line.iter().rev().map(|line| format!("{}:{}", names[&line.function_id], line.line));
        let lines = lines.collect::<Vec<_>>().join(" > ");
        let binary = binaries.get(&location.mapping_id).copied().unwrap_or_default();
        if location.address == 0 { lines } else { format!("{lines}@{binary}+{:#x}", location.address) }
    };
    let locations: BTreeMap<_, _> = profile.location.iter().map(|it| (it.id, describe_location(it))).collect();
    let describe_sample = |sample: &Sample| {
        let stack: Vec<_> = sample.location_id.iter().rev().map(|id| locations[id].as_str()).collect();
        let labels: String = sample.label.iter().map(|it| format!(" {}={}", text(it.key), text(it.str))).collect();
        format!("{}{labels} {:?}", stack.join(";"), sample.value)
    };
    let mut samples: Vec<_> = profile.sample.iter().map(describe_sample).collect();
    samples.sort();
    let functions =
        profile.function.iter().map(|it| format!("{} {}:{}", text(it.name), text(it.filename), it.start_line));
    json!({
        "sample_types": profile.sample_type.iter().map(value_type).collect::<Vec<_>>(),
        "default_sample_type": text(profile.default_sample_type),
        "period_type": profile.period_type.as_ref().map(value_type),
        "period": profile.period,
        "time_ns": profile.time_nanos,
        "duration_ns": profile.duration_nanos,
        "comments": profile.comment.iter().map(|index| text(*index)).collect::<Vec<_>>(),
        "functions": functions.collect::<BTreeSet<_>>(),
        "samples": samples,
    })
}

/// Replaces the value of each field that has one of these names, at any depth.
pub(super) fn hide_fields(value: &mut Value, names: &[&str]) {
    match value {
        Value::Object(fields) => {
            for (name, field) in fields {
                if names.contains(&name.as_str()) {
                    *field = "(varies)".into();
                } else {
                    hide_fields(field, names);
                }
            }
        }
        Value::Array(items) => {
            for item in items.iter_mut() {
                hide_fields(item, names);
            }
        }
        _ => {}
    }
}

/// Replaces the digits in all texts that have several words.
pub(super) fn hide_digits(value: &mut Value) {
    match value {
        Value::Object(fields) => {
            for value in fields.values_mut() {
                hide_digits(value);
            }
        }
        Value::Array(items) => {
            for value in items.iter_mut() {
                hide_digits(value);
            }
        }
        Value::String(text) if text.contains(' ') => *text = text.replace(|it: char| it.is_ascii_digit(), "#"),
        _ => {}
    }
}

/// Describes the first place where two values differ. `path` is the place of the values themselves.
pub(super) fn first_difference(path: &str, expected: &Value, actual: &Value) -> Option<String> {
    let compare = |step: &dyn std::fmt::Display, expected: Option<&Value>, actual: Option<&Value>| {
        let path = format!("{path}/{step}");
        match (expected, actual) {
            (Some(expected), Some(actual)) => first_difference(&path, expected, actual),
            _ => Some(describe_difference(&path, expected, actual)),
        }
    };
    match (expected, actual) {
        _ if expected == actual || are_close(expected, actual) => None,
        (Value::Object(left), Value::Object(right)) => {
            let names: BTreeSet<_> = left.keys().chain(right.keys()).collect();
            names.into_iter().find_map(|name| compare(name, left.get(name), right.get(name)))
        }
        (Value::Array(left), Value::Array(right)) => {
            (0..left.len().max(right.len())).find_map(|index| compare(&index, left.get(index), right.get(index)))
        }
        _ => Some(describe_difference(path, Some(expected), Some(actual))),
    }
}

fn describe_difference(path: &str, expected: Option<&Value>, actual: Option<&Value>) -> String {
    let show =
        |value: Option<&Value>| value.map_or_else(|| "nothing".to_owned(), |it| format!("{:.400}", one_line(it)));
    format!("at {path}: expected {}, got {}", show(expected), show(actual))
}

/// Whether both values are nearly the same number, and at least one is a fraction. Whole numbers must be equal.
fn are_close(left: &Value, right: &Value) -> bool {
    // PromQL returns numbers as strings.
    let number = |value: &Value| value.as_f64().or_else(|| value.as_str()?.parse().ok());
    let is_fraction = |value: &Value| value.is_f64() || value.as_str().is_some_and(|text| text.contains('.'));
    let (Some(one), Some(other)) = (number(left), number(right)) else { return false };
    left.is_string() == right.is_string()
        && (is_fraction(left) || is_fraction(right))
        && (one - other).abs() <= TOLERANCE * one.abs().max(1e-5)
}

/// Writes a value as JSON with sorted fields. A long value gets one line per field or item, unless it is a list of numbers.
pub(super) fn write(value: &Value, indent: &str) -> String {
    let line = one_line(value);
    let inner = format!("{indent} ");
    let (open, parts, close): (_, Vec<_>, _) = match value {
        _ if line.len() <= LINE_LENGTH => return line,
        Value::Object(fields) => {
            let fields: BTreeMap<_, _> = fields.iter().collect();
            ('{', fields.iter().map(|(name, field)| format!("{}:{}", json!(name), write(field, &inner))).collect(), '}')
        }
        Value::Array(items) if !items.iter().any(Value::is_number) => {
            ('[', items.iter().map(|item| write(item, &inner)).collect(), ']')
        }
        _ => return line,
    };
    format!("{open}\n{inner}{}{close}", parts.join(&format!(",\n{inner}")))
}

fn one_line(value: &Value) -> String {
    match value {
        Value::Object(fields) => {
            let fields: BTreeMap<_, _> = fields.iter().collect();
            let fields: Vec<_> =
                fields.iter().map(|(name, field)| format!("{}:{}", json!(name), one_line(field))).collect();
            format!("{{{}}}", fields.join(","))
        }
        Value::Array(items) => format!("[{}]", items.iter().map(one_line).collect::<Vec<_>>().join(",")),
        Value::Number(number) if number.is_f64() => {
            // Further digits are beyond the tolerance, and would only clutter the differences between two recordings.
            let rounded = number.as_f64().and_then(|exact| format!("{exact:.8e}").parse::<f64>().ok());
            json!(rounded).to_string()
        }
        other => other.to_string(),
    }
}

#[test]
fn the_first_difference_is_named() {
    let differ = |expected, actual| first_difference("", &expected, &actual);
    assert_eq!(differ(json!({"a": [0.1, "0.3"]}), json!({"a": [0.100_000_000_1, "0.30000000000000004"]})), None);
    assert_eq!(differ(json!({"a": [1, 0.1]}), json!({"a": [1, 0.1001]})).unwrap(), "at /a/1: expected 0.1, got 0.1001");
    assert_eq!(differ(json!([1]), json!([1, 2])).unwrap(), "at /1: expected nothing, got 2");
    assert_eq!(differ(json!({"a": null}), json!({})).unwrap(), "at /a: expected null, got nothing");
    assert!(differ(json!(1_000_000_000_000_u64), json!(1_000_000_000_001_u64)).is_some());
    assert!(differ(json!("1000000000000"), json!("1000000000001")).is_some());
    assert!(differ(json!("0.5"), json!(0.5)).is_some());
}
