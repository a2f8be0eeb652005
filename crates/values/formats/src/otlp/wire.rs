//! The protobuf messages of the newest OTLP version (opentelemetry-proto 1.10 to 1.12), with only the fields that Flamelake uses.
//! `UndecodedExportRequest` keeps the parts that differ between versions as undecoded bytes.

use bytes::Bytes;
use prost::Message;
use serde::{Deserialize, Serialize};

use super::json;

/// Declares OTLP message structs that can be decoded from both protobuf and JSON.
macro_rules! messages {
    ($($(#[doc = $doc:literal])* $name:ident { $($(#[$field_attribute:meta])* $field:ident: $kind:ty),* $(,)? })*) => {
        $(
            $(#[doc = $doc])*
            #[derive(Clone, PartialEq, Message, Deserialize)]
            #[prost(prost_path = "flamelake_pprof::repairing_prost")]
            #[serde(default, rename_all = "camelCase")]
            pub(crate) struct $name { $($(#[$field_attribute])* pub(crate) $field: $kind),* }
        )*
    };
}

messages! {
    Resource {
        #[prost(message, repeated, tag = "1")]
        attributes: Vec<KeyValue>,
    }
    Scope {
        #[prost(string, tag = "1")]
        name: String,
        #[prost(message, repeated, tag = "3")]
        attributes: Vec<KeyValue>,
    }
    /// An attribute. Since 1.10, its key and string value may be references into the string table.
    KeyValue {
        #[prost(string, tag = "1")]
        key: String,
        #[prost(message, optional, tag = "2")]
        value: Option<AnyValue>,
        #[prost(int32, tag = "3")]
        #[serde(deserialize_with = "json::number")]
        key_strindex: i32,
    }
    /// The value of an attribute. It is a protobuf `oneof`, so only one field should be set.
    AnyValue {
        #[prost(string, optional, tag = "1")]
        string_value: Option<String>,
        #[prost(bool, optional, tag = "2")]
        bool_value: Option<bool>,
        #[prost(int64, optional, tag = "3")]
        #[serde(deserialize_with = "json::optional_number")]
        int_value: Option<i64>,
        #[prost(double, optional, tag = "4")]
        #[serde(deserialize_with = "json::optional_number")]
        double_value: Option<f64>,
        #[prost(message, optional, tag = "5")]
        array_value: Option<ArrayValue>,
        #[prost(message, optional, tag = "6")]
        kvlist_value: Option<KeyValueList>,
        #[prost(bytes = "vec", optional, tag = "7")]
        #[serde(deserialize_with = "json::optional_bytes")]
        bytes_value: Option<Vec<u8>>,
        #[prost(int32, optional, tag = "8")]
        #[serde(deserialize_with = "json::optional_number")]
        string_value_strindex: Option<i32>,
    }
    ArrayValue {
        #[prost(message, repeated, tag = "1")]
        values: Vec<AnyValue>,
    }
    KeyValueList {
        #[prost(message, repeated, tag = "1")]
        values: Vec<KeyValue>,
    }
    /// A request in JSON is encoded with this. [`super::dictionary`] reads it.
    Dictionary {
        #[prost(message, repeated, tag = "1")]
        mapping_table: Vec<Mapping>,
        #[prost(message, repeated, tag = "2")]
        location_table: Vec<Location>,
        #[prost(message, repeated, tag = "3")]
        function_table: Vec<Function>,
        #[prost(message, repeated, tag = "4")]
        link_table: Vec<Link>,
        #[prost(string, repeated, tag = "5")]
        string_table: Vec<String>,
        #[prost(message, repeated, tag = "6")]
        attribute_table: Vec<Attribute>,
        #[prost(message, repeated, tag = "7")]
        stack_table: Vec<Stack>,
    }
    Mapping {
        #[prost(uint64, tag = "1")]
        #[serde(deserialize_with = "json::number")]
        memory_start: u64,
        #[prost(uint64, tag = "2")]
        #[serde(deserialize_with = "json::number")]
        memory_limit: u64,
        #[prost(uint64, tag = "3")]
        #[serde(deserialize_with = "json::number")]
        file_offset: u64,
        #[prost(int32, tag = "4")]
        #[serde(deserialize_with = "json::number")]
        filename_strindex: i32,
        #[prost(int32, repeated, tag = "5")]
        #[serde(deserialize_with = "json::numbers")]
        attribute_indices: Vec<i32>,
    }
    Location {
        #[prost(int32, tag = "1")]
        #[serde(deserialize_with = "json::number")]
        mapping_index: i32,
        #[prost(uint64, tag = "2")]
        #[serde(deserialize_with = "json::number")]
        address: u64,
        #[prost(message, repeated, tag = "3")]
        #[serde(alias = "line")]
        lines: Vec<Line>,
        #[prost(int32, repeated, tag = "4")]
        #[serde(deserialize_with = "json::numbers")]
        attribute_indices: Vec<i32>,
    }
    Line {
        #[prost(int32, tag = "1")]
        #[serde(deserialize_with = "json::number")]
        function_index: i32,
        #[prost(int64, tag = "2")]
        #[serde(deserialize_with = "json::number")]
        line: i64,
    }
    Function {
        #[prost(int32, tag = "1")]
        #[serde(deserialize_with = "json::number")]
        name_strindex: i32,
        #[prost(int32, tag = "2")]
        #[serde(deserialize_with = "json::number")]
        system_name_strindex: i32,
        #[prost(int32, tag = "3")]
        #[serde(deserialize_with = "json::number")]
        filename_strindex: i32,
        #[prost(int64, tag = "4")]
        #[serde(deserialize_with = "json::number")]
        start_line: i64,
    }
    Link {
        #[prost(bytes = "vec", tag = "1")]
        #[serde(deserialize_with = "json::id")]
        trace_id: Vec<u8>,
        #[prost(bytes = "vec", tag = "2")]
        #[serde(deserialize_with = "json::id")]
        span_id: Vec<u8>,
    }
    /// `KeyValueAndUnit` of the specification, without the unit.
    Attribute {
        #[prost(int32, tag = "1")]
        #[serde(deserialize_with = "json::number")]
        key_strindex: i32,
        #[prost(message, optional, tag = "2")]
        value: Option<AnyValue>,
    }
    Stack {
        #[prost(int32, repeated, tag = "1")]
        #[serde(deserialize_with = "json::numbers")]
        location_indices: Vec<i32>,
    }
    /// A request in JSON is encoded with this. [`super::profile`] reads it.
    Profile {
        #[prost(message, optional, tag = "1")]
        sample_type: Option<ValueType>,
        #[prost(message, repeated, tag = "2")]
        #[serde(alias = "sample")]
        samples: Vec<Sample>,
        #[prost(fixed64, tag = "3")]
        #[serde(deserialize_with = "json::number")]
        time_unix_nano: u64,
        #[prost(uint64, tag = "4")]
        #[serde(deserialize_with = "json::number")]
        duration_nano: u64,
        #[prost(message, optional, tag = "5")]
        period_type: Option<ValueType>,
        #[prost(int64, tag = "6")]
        #[serde(deserialize_with = "json::number")]
        period: i64,
        #[prost(int32, repeated, tag = "11")]
        #[serde(deserialize_with = "json::numbers")]
        attribute_indices: Vec<i32>,
    }
    ValueType {
        #[prost(int32, tag = "1")]
        #[serde(deserialize_with = "json::number")]
        type_strindex: i32,
        #[prost(int32, tag = "2")]
        #[serde(deserialize_with = "json::number")]
        unit_strindex: i32,
        /// Whether values are deltas or cumulative. Only OTLP versions before 1.9 have this field.
        #[prost(int32, tag = "3")]
        #[serde(deserialize_with = "temporality")]
        aggregation_temporality: i32,
    }
    Sample {
        #[prost(int32, tag = "1")]
        #[serde(deserialize_with = "json::number")]
        stack_index: i32,
        #[prost(int32, repeated, tag = "2")]
        #[serde(deserialize_with = "json::numbers")]
        attribute_indices: Vec<i32>,
        #[prost(int32, tag = "3")]
        #[serde(deserialize_with = "json::number")]
        link_index: i32,
        #[prost(int64, repeated, tag = "4")]
        #[serde(deserialize_with = "json::numbers")]
        values: Vec<i64>,
        #[prost(fixed64, repeated, tag = "5")]
        #[serde(deserialize_with = "json::numbers")]
        timestamps_unix_nano: Vec<u64>,
    }
}

/// The value of `aggregation_temporality` for sample values that count from a fixed start instead of from the previous profile.
pub(super) const CUMULATIVE: i32 = 2;

/// Reads the field `aggregation_temporality`, which JSON gives as a number or by name. Only [`CUMULATIVE`] has an effect, so any other
/// value is read as 0.
fn temporality<'de, D: serde::Deserializer<'de>>(from: D) -> Result<i32, D::Error> {
    let value = serde_json::Value::deserialize(from)?;
    let is_cumulative = value == CUMULATIVE || value == "2" || value == "AGGREGATION_TEMPORALITY_CUMULATIVE";
    Ok(if is_cumulative { CUMULATIVE } else { 0 })
}

/// The value of [`UndecodedExportRequest::json_layout`] for JSON with the field names of 1.7.
pub(super) const JSON_LAYOUT_1_7: u32 = 7;
/// The value of [`UndecodedExportRequest::json_layout`] for JSON with the field names of 1.8 or later.
pub(super) const JSON_LAYOUT_1_10: u32 = 10;

/// An OTLP export request whose profiles and dictionary are still undecoded bytes, because their field numbers depend on the OTLP version.
#[derive(Clone, PartialEq, Message)]
pub struct UndecodedExportRequest {
    #[prost(message, repeated, tag = "1")]
    pub(crate) resource_profiles: Vec<RawResourceProfiles>,
    #[prost(bytes = "bytes", optional, tag = "2")]
    pub(crate) dictionary: Option<Bytes>,
    /// For a request that arrived as JSON, the OTLP version that its field names belong to. 0 means that the version must be detected from
    /// the protobuf wire types. This field is not in the specification.
    #[prost(uint32, tag = "1000")]
    pub(crate) json_layout: u32,
}

impl UndecodedExportRequest {
    pub(super) fn dictionary_bytes(&self) -> &Bytes {
        static NONE: Bytes = Bytes::new();
        self.dictionary.as_ref().unwrap_or(&NONE)
    }
}

/// The OTLP message `ResourceProfiles`, with its profiles still as undecoded bytes.
#[derive(Clone, PartialEq, Message)]
pub(crate) struct RawResourceProfiles {
    #[prost(message, optional, tag = "1")]
    pub(crate) resource: Option<Resource>,
    #[prost(message, repeated, tag = "2")]
    pub(crate) scope_profiles: Vec<RawScopeProfiles>,
}

/// The OTLP message `ScopeProfiles`, with its profiles still as undecoded bytes.
#[derive(Clone, PartialEq, Message)]
pub(crate) struct RawScopeProfiles {
    #[prost(message, optional, tag = "1")]
    pub(crate) scope: Option<Scope>,
    #[prost(bytes = "bytes", repeated, tag = "2")]
    pub(crate) profiles: Vec<Bytes>,
}

/// The response to an export. It reports only partial failures, because a request that fails as a whole gets an error instead.
#[derive(Clone, PartialEq, Message, Serialize)]
#[serde(rename_all = "camelCase")]
pub struct OtlpExportResponse {
    /// The rejected part of the request. Absent if every profile was accepted.
    #[prost(message, optional, tag = "1")]
    #[serde(skip_serializing_if = "Option::is_none")]
    pub partial_success: Option<OtlpPartialSuccess>,
}

/// Reports that the server stored some profiles of an OTLP request and rejected the others as invalid. Retrying the request would not help.
#[derive(Clone, PartialEq, Message, Serialize)]
#[serde(rename_all = "camelCase")]
pub struct OtlpPartialSuccess {
    /// Number of profiles that were refused.
    #[prost(int64, tag = "1")]
    #[serde(serialize_with = "json::text")]
    pub rejected_profiles: i64,
    /// Why the profiles were rejected.
    #[prost(string, tag = "2")]
    pub error_message: String,
}
